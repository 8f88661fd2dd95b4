//! The metrics with which an alert names the users, the rule and the time left of suspended subscriptions.

use std::collections::BTreeMap;

use super::families::Families;
use super::label_value;
use crate::AdminState;
use crate::monitoring::suspensions::{rule_of, users_of};

pub(super) fn add(metrics: &mut Families, node: &AdminState, names_clients: bool) {
    let (summary, cluster_ms) = (node.monitor.suspensions(), node.clock.cluster_ms());
    let (mut counts, mut seconds_left) = (BTreeMap::<_, u64>::new(), BTreeMap::<_, u64>::new());
    for group in &summary.groups {
        // A rule may have the name of a user, too.
        let (users, rule) = match names_clients {
            true => (label_value(&users_of(group)), label_value(rule_of(group))),
            false => ("some users".to_owned(), "`ctl suspensions` has their names and the rule".to_owned()),
        };
        let labels = [users, rule, (!group.first.has_stopped).to_string()];
        if !group.first.has_stopped {
            let least = seconds_left.entry(labels.clone()).or_insert(u64::MAX);
            *least = (group.first.ends_at_ms.saturating_sub(cluster_ms) / 1000).min(*least);
        }
        *counts.entry(labels).or_default() += group.subscriptions;
    }
    let of_counts = "Suspended subscriptions in the shards that this node leads, by users, rule, and whether they still collect messages; users and rules are named only to a token";
    let of_seconds = "Time until the first of those stops collecting";
    for (name, help, values) in
        [("suspended_subscriptions", of_counts, counts), ("suspension_seconds_left", of_seconds, seconds_left)]
    {
        let family = metrics.gauge(name, help);
        for ([users, rule, collecting], value) in values {
            family.set_for(&[("users", &*users), ("rule", &*rule), ("collecting", &*collecting)], value);
        }
    }
    let help = "Messages that the shards which this node leads have dropped, because a client unsubscribed while it could not read them";
    metrics.counter("withheld_messages_dropped", help).set(summary.dropped_messages);
    let help = "Messages that suspended subscriptions in those shards have not collected, after the grace period or in a half-full store";
    metrics.counter("withheld_messages_missed", help).set(summary.missed_messages);
}
