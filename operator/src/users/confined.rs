//! What a confinement leaves of a user. Pure.

use kube::ResourceExt;

use super::{
    Account, Refusal,
    judge::{rules, split_share},
};
use crate::{
    bridges::is_of_bridge,
    confinement::{Confinement, OUTSIDE},
    resources::{Access, MqttUser, MqttUserSpec, Permission},
};

/// The account with the rules that are inside. The brokers confine a user by its name, so a name is inside exactly if its resource is.
pub(super) fn confine(all: &[Confinement<'_>], user: &MqttUser, account: Account) -> Result<Account, Refusal> {
    let (namespace, name) = (user.namespace().unwrap_or_default(), &account.name);
    let Some(confinement) = all.iter().find(|one| one.spec.name == namespace) else {
        let Some(other) = all.iter().find(|one| one.has_user(name)) else { return Ok(account) };
        let message =
            format!("{name:?} has a prefix of the confined namespace {}: set another username", other.spec.name);
        return Err(Refusal { reason: "UsernameTaken", message });
    };
    if !confinement.has_user(name) {
        let message = format!("username {}: set one such as \"{namespace}.{name}\"", confinement.excludes_name(name));
        return Err(Refusal { reason: OUTSIDE, message });
    }
    let mut outside = user.spec.allow.iter().filter(|rule| !confinement.has_filter(split_share(&rule.topic).1));
    let Some(first) = outside.clone().next() else { return Ok(account) };
    // A bridge that can't log in leaves its messages at the other side. One that may not publish them would reject them.
    if let Some(rule) = outside.find(|rule| rule.access != Access::Subscribe).filter(|_| is_of_bridge(user)) {
        let message = format!("the inbound {}: set addPrefix in the MqttBridge", confinement.exceeded_by(&rule.topic));
        return Err(Refusal { reason: OUTSIDE, message });
    }
    let narrow = |Permission { topic, access }: &Permission| {
        let (group, filter) = split_share(topic);
        let parts = confinement.narrow(&[filter.to_owned()]);
        Vec::from_iter(parts.iter().map(|part| Permission { topic: format!("{group}{part}"), access: *access }))
    };
    let spec = MqttUserSpec { allow: user.spec.allow.iter().flat_map(narrow).collect(), ..user.spec.clone() };
    let narrowing = format!("the rules apply only inside: {}", confinement.exceeded_by(&first.topic));
    Ok(Account { rules: rules(&spec)?, narrowing: Some(narrowing), ..account })
}
