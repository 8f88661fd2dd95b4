//! The metric with which alerts say the same as health about groups, bridges and connected clients.

use std::collections::BTreeMap;
use std::fmt;

use mqtt_admin_api::monitoring::Finding;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType::Gauge;
use prometheus_client::metrics::gauge::ConstGauge;

use crate::Shared;

#[derive(Debug)]
pub(super) struct Metrics(Vec<Finding>);

impl Metrics {
    pub(super) fn of(shared: &Shared) -> Metrics {
        Metrics(shared.node.monitor.consumer_verdict().findings.clone())
    }
}

impl Collector for Metrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let help = "Findings about consumers, by kind, queue, group and bridge; those about connected clients have only a kind";
        let mut family = encoder.encode_descriptor("consumer_findings", help, None, Gauge)?;
        let mut counts = BTreeMap::<_, i64>::new();
        for Finding { kind, queue, group, bridge, .. } in &self.0 {
            let [queue, group, bridge] = [queue, group, bridge].map(|name| name.as_deref().unwrap_or_default());
            *counts
                .entry([("kind", kind.as_str()), ("queue", queue), ("group", group), ("bridge", bridge)])
                .or_default() += 1;
        }
        counts.into_iter().try_for_each(|(labels, count)| ConstGauge::new(count).encode(family.encode_family(&labels)?))
    }
}
