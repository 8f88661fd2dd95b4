//! Watches the suspended subscriptions of the shards that this node leads, and has the words for them.
//!
//! Health joins the summaries of all nodes. The operator and the metrics get that of each node.

use std::time::Duration;

use jiff::Timestamp;
use mqtt_admin_api::monitoring::Finding;
use mqtt_admin_api::monitoring::Severity::Warning;
use mqtt_admin_api::node::{Fault, SUBSCRIPTIONS_SUSPENDED};
use mqtt_cluster::node::api::{SuspensionGroup, SuspensionRequest, SuspensionSummary};
use tokio::time::{Instant, sleep, timeout};

use super::facts::Facts;
use super::journal::shortened;
use super::limits::{
    SUSPENSION_INTERVAL_MAX, SUSPENSION_INTERVAL_MIN, SUSPENSION_RECOUNT_WAIT, SUSPENSION_REST_FACTOR,
};
use super::wording::{counted, duration, users};
use crate::Shared;
use crate::sessions::ask_about_suspensions;

const NEXT_STEP: &str = "If that is a mistake, give the right back, and delivery resumes; a client that is away is checked when it \
                         connects. Otherwise end them and delete their messages with `mqtt-broker ctl suspensions end --user NAME`. `mqtt-broker ctl \
                         suspensions` lists them.";
const HAS_STOPPED: &str = "collects no more, since the grace period is over or the store is half full.";
const KEPT: &str = "What it has collected is kept.";

/// Runs until the process ends.
pub(super) async fn watch(shared: &Shared) {
    let mut took = Duration::ZERO;
    loop {
        sleep((took * SUSPENSION_REST_FACTOR).clamp(SUSPENSION_INTERVAL_MIN, SUSPENSION_INTERVAL_MAX)).await;
        let (began, now_ms) = (Instant::now(), shared.node.clock.cluster_ms());
        if let Ok(summary) = ask_about_suspensions(shared, |answer| SuspensionRequest::Summarize(now_ms, answer)).await
        {
            shared.node.monitor.memory().suspensions = summary;
        }
        took = began.elapsed();
    }
}

/// Reads again how many messages the sessions have that the findings name, since the summary may be many seconds old.
pub(super) async fn recount(shared: &Shared) {
    let monitor = &shared.node.monitor;
    let named = Vec::from_iter(monitor.suspensions().groups.into_iter().map(|group| group.first.client_id));
    if named.is_empty() {
        return;
    }
    let asked = ask_about_suspensions(shared, |answer| SuspensionRequest::OfSessions(named, answer));
    let Ok(Ok(found)) = timeout(SUSPENSION_RECOUNT_WAIT, asked).await else { return };
    let mut memory = monitor.memory();
    for group in &mut memory.suspensions.groups {
        if let Some((_, now)) = found.iter().find(|(_, now)| now.client_id == group.first.client_id) {
            group.first.queued_messages = now.queued_messages;
        }
    }
}

/// One finding for each rule, about the whole cluster.
pub(super) fn findings(facts: &Facts) -> impl Iterator<Item = Finding> {
    let mut all = SuspensionSummary::default();
    facts.nodes.values().flat_map(|node| &node.suspensions).for_each(|group| all.add(group.clone()));
    all.groups.into_iter().map(|group| {
        let SuspensionGroup { subscriptions, first, .. } = &group;
        let end = match first.ends_at_ms.saturating_sub(facts.cluster_ms) / 1000 {
            _ if first.has_stopped => HAS_STOPPED.to_owned(),
            0 => "goes on collecting until its rights are checked again.".to_owned(),
            seconds => format!("stops collecting in {}.", duration(seconds)),
        };
        let what = format!(
            "{} of {} {} suspended ({}). Session {} has {} in its queue. Its subscription {} {end} {KEPT}",
            counted(*subscriptions, "subscription"),
            users_of(&group),
            if *subscriptions == 1 { "is" } else { "are" },
            rule_of(&group),
            shortened(&first.client_id),
            counted(first.queued_messages, "message"),
            shortened(&first.filter),
        );
        let client_id = Some(first.client_id.to_string());
        Finding { client_id, ..Finding::new(SUBSCRIPTIONS_SUSPENDED, Warning, what, NEXT_STEP) }
    })
}

/// The same about this node, without running figures.
pub(super) fn faults(shared: &Shared) -> Vec<Fault> {
    let fault = |group: &SuspensionGroup| {
        let end = if group.first.has_stopped {
            format!("The first {HAS_STOPPED}")
        } else {
            let at = Timestamp::from_millisecond(shared.node.clock.wall_at_ms(group.first.ends_at_ms).cast_signed());
            format!("The first stops collecting at {}.", at.unwrap_or(Timestamp::MAX).strftime("%Y-%m-%d %H:%M UTC"))
        };
        let what = format!("Subscriptions of {} are suspended ({}). {end} {KEPT}", users_of(group), rule_of(group));
        Fault { kind: SUBSCRIPTIONS_SUSPENDED.to_owned(), severity: Warning, what, next_step: NEXT_STEP.to_owned() }
    };
    shared.node.monitor.suspensions().groups.iter().map(fault).collect()
}

pub(crate) fn users_of(group: &SuspensionGroup) -> String {
    users(group.users.iter().map(|user| &**user), group.has_more_users)
}

pub(crate) fn rule_of(group: &SuspensionGroup) -> &str {
    group.why.as_deref().unwrap_or("denied by further rules")
}

#[cfg(test)]
mod tests {
    use mqtt_shard::SuspendedSubscription;

    use super::*;
    use crate::monitoring::facts::NodeFacts;

    /// Without an end, it has stopped collecting.
    fn suspended(number: u64, why: &str, ends_at_ms: Option<u64>) -> SuspensionGroup {
        SuspensionGroup::of(SuspendedSubscription {
            client_id: format!("c{number}").into(),
            user: Some(format!("u{number}").into()),
            filter: "plant/#".into(),
            why: why.into(),
            is_partial: false,
            is_connected: true,
            since_ms: 0,
            ends_at_ms: ends_at_ms.unwrap_or(0),
            queued_messages: 7,
            withheld_messages: 7,
            has_stopped: ends_at_ms.is_none(),
        })
    }

    /// Each group is from another node.
    fn said(groups: impl Iterator<Item = SuspensionGroup>) -> Vec<String> {
        let node = |group| NodeFacts { suspensions: vec![group], ..NodeFacts::default() };
        let nodes = groups.enumerate().map(|(index, group)| (format!("{index:03}"), node(group))).collect();
        findings(&Facts { nodes, cluster_ms: 60_000, ..Facts::default() }).map(|finding| finding.what).collect()
    }

    #[test]
    fn one_rule_is_one_finding_with_its_first_users_and_the_least_time_left() {
        let groups = (1..=5).map(|number| suspended(number, "role a", Some(960_000 - number * 60_000)));
        let said = said(groups.chain([suspended(6, "role a", None)]));
        let expected = [
            "5 subscriptions of the users u1, u2, u3 and others are suspended (role a). Session c5 has 7 messages in its queue. Its \
             subscription plant/# stops collecting in 10 minutes.",
            "1 subscription of the user u6 is suspended (role a). Session c6 has 7 messages in its queue. Its subscription plant/# collects no more",
        ];
        assert!(said.len() == 2 && said.iter().zip(expected).all(|(said, start)| said.starts_with(start)), "{said:?}");
    }

    #[test]
    fn the_subscriptions_of_very_many_rules_count_together() {
        let said = said((0..100).map(|number| suspended(number, &format!("rule {number}"), None)));
        assert!(said.len() == 11 && said[10].starts_with("90 subscriptions"), "{said:?}");
    }
}
