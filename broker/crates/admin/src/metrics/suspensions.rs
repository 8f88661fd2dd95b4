//! The metrics with which an alert names the users, the rule and the time left of suspended subscriptions.

use std::collections::BTreeMap;
use std::fmt;

use mqtt_cluster::node::api::SuspensionSummary;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType::{Counter, Gauge};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

use super::label_value;
use crate::Shared;
use crate::monitoring::suspensions::{rule_of, users_of};

#[derive(Debug)]
pub(super) struct Metrics {
    summary: SuspensionSummary,
    cluster_ms: u64,
    names_clients: bool,
}

impl Metrics {
    pub(super) fn of(shared: &Shared, names_clients: bool) -> Metrics {
        Metrics {
            summary: shared.node.monitor.suspensions(),
            cluster_ms: shared.node.clock.cluster_ms(),
            names_clients,
        }
    }
}

impl Collector for Metrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let (mut counts, mut seconds_left) = (BTreeMap::<_, u64>::new(), BTreeMap::new());
        for group in &self.summary.groups {
            // A rule may have the name of a user, too.
            let (users, rule) = match self.names_clients {
                true => (label_value(&users_of(group)), label_value(rule_of(group))),
                false => ("some users".to_owned(), "`ctl suspensions` has their names and the rule".to_owned()),
            };
            let labels = [("users", users), ("rule", rule), ("collecting", (!group.first.has_stopped).to_string())];
            if let Some(at_ms) = group.first.ends_at_ms.filter(|_| !group.first.has_stopped) {
                let least = seconds_left.entry(labels.clone()).or_insert(u64::MAX);
                *least = (at_ms.saturating_sub(self.cluster_ms) / 1000).min(*least);
            }
            *counts.entry(labels).or_default() += group.subscriptions;
        }
        let of_counts = "Suspended subscriptions in the shards that this node leads, by users, rule, and whether they still collect messages; users and rules are named only to a token";
        let of_seconds = "Time until the first of those stops collecting";
        for (name, help, values) in
            [("suspended_subscriptions", of_counts, counts), ("suspension_seconds_left", of_seconds, seconds_left)]
        {
            let mut family = encoder.encode_descriptor(name, help, None, Gauge)?;
            for (labels, value) in values {
                ConstGauge::new(value.cast_signed()).encode(family.encode_family(&labels)?)?;
            }
        }
        let of_dropped = "Messages that the shards which this node leads have dropped, because a client unsubscribed while it could not read them";
        let of_missed = "Messages that suspended subscriptions in those shards have not collected, after the grace period or in a half-full store";
        for (name, help, value) in [
            ("withheld_messages_dropped", of_dropped, self.summary.dropped_messages),
            ("withheld_messages_missed", of_missed, self.summary.missed_messages),
        ] {
            ConstCounter::new(value).encode(encoder.encode_descriptor(name, help, None, Counter)?)?;
        }
        Ok(())
    }
}
