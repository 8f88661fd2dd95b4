//! Names the rule that the `MqttUser` of a worker lacks. The right to read the topics of a group does not let a client join it.

use kube::ResourceExt;
use mqtt_model::filters::covers;

use super::tell::QueueState;
use crate::{
    bridges::is_of_bridge,
    broker::names::Names,
    controller::Context,
    kubernetes::readiness::CONSUMER_REASONS,
    resources::{Access, MqttUser},
};

/// Adds the rule to the verdict of each queue with a group that no `MqttUser` may join, although one may read its topics.
pub(super) fn advise(states: &mut [QueueState], broker: &Names, context: &Context) {
    let users = context.caches.mqtt_users.of_broker(broker);
    let users: Vec<&MqttUser> = users.iter().map(|user| &**user).filter(|user| !is_of_bridge(*user)).collect();
    let of_bridges = crate::bridges::groups(broker, context);
    for QueueState { queue, verdict, held } in states {
        let stores =
            verdict.holds == Some(true) || CONSUMER_REASONS.iter().any(|(_, reason)| *reason == verdict.reason);
        let Some(held) = held.as_ref().filter(|_| stores && !queue.spec.groups.is_empty()) else { continue };
        let namespace = queue.namespace().unwrap_or_default();
        let of_workers = queue.spec.groups.iter().map(|group| &group.name);
        let mut of_workers =
            of_workers.filter(|group| !of_bridges.contains(&[namespace.clone(), queue.name_any(), (*group).clone()]));
        let advice = of_workers.find_map(|group| {
            // The groups of another namespace have its name before theirs.
            let is_it = |name: &&String| *name == group || **name == format!("{namespace}.{group}");
            let group = held.groups.iter().map(|held| &held.name).find(is_it)?;
            missing_rule(group, &queue.spec.filters, &namespace, &users)
        });
        verdict.message.extend(advice);
    }
}

fn missing_rule(group: &str, filters: &[String], namespace: &str, users: &[&MqttUser]) -> Option<String> {
    let may_read = |user: &MqttUser, fits: &dyn Fn(&str) -> bool| {
        user.spec.allow.iter().any(|rule| rule.access != Access::Publish && fits(&rule.topic))
    };
    let shares = [group, "+"].map(|name| format!("$share/{name}/"));
    if users.iter().any(|user| may_read(user, &|rule| shares.iter().any(|share| rule.starts_with(share)))) {
        return None;
    }
    let neighbours = users.iter().filter(|user| user.namespace().as_deref() == Some(namespace));
    let pairs = neighbours.flat_map(|user| filters.iter().map(move |filter| (user, filter)));
    let readers = pairs.filter(|(user, filter)| may_read(user, &|rule| covers(rule, filter)));
    let (user, filter) = readers.map(|(user, filter)| (user.name_any(), filter)).min()?;
    Some(format!(
        "; no MqttUser may join the group {group}: if {user} is its worker, add {{topic: \"$share/{group}/{filter}\", access: Subscribe}} \
         to its spec.allow"
    ))
}
