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
}

impl Metrics {
    pub(super) fn of(shared: &Shared) -> Metrics {
        Metrics { summary: shared.node.monitor.suspensions(), cluster_ms: shared.node.clock.cluster_ms() }
    }
}

impl Collector for Metrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let (mut counts, mut seconds_left) = (BTreeMap::<_, u64>::new(), BTreeMap::new());
        for group in &self.summary.groups {
            let labels = [
                ("users", label_value(&users_of(group))),
                ("rule", label_value(rule_of(group))),
                ("collecting", (!group.first.has_stopped).to_string()),
            ];
            if let Some(at_ms) = group.first.ends_at_ms.filter(|_| !group.first.has_stopped) {
                seconds_left.insert(labels.clone(), at_ms.saturating_sub(self.cluster_ms) / 1000);
            }
            *counts.entry(labels).or_default() += group.subscriptions;
        }
        let of_counts = "Suspended subscriptions in the shards that this node leads, by users, rule, and whether they still collect messages";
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
