//! The metrics with which an alert about a filling store names the time left and the largest queues.

use std::collections::BTreeMap;
use std::fmt;

use mqtt_admin_api::node::Outlook;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType::Gauge;
use prometheus_client::metrics::gauge::ConstGauge;

use crate::Shared;
use crate::monitoring::{FILL_WARNING_PERCENT, queue_words};

#[derive(Debug)]
pub(super) struct Metrics(Outlook);

impl Metrics {
    pub(super) fn of(shared: &Shared) -> Metrics {
        let status = shared.node.cluster.status.borrow();
        let mut outlook = shared.node.monitor.outlook(&status);
        // The largest of many short queues change all the time, and each name is a new series.
        if status.fill.percent < FILL_WARNING_PERCENT {
            outlook.largest_queues.clear();
        }
        Metrics(outlook)
    }
}

impl Collector for Metrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let gauge = |value: u64| ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX));
        let help = "Time until the store is 100 % full at its recent rate; absent unless its queues grow";
        let metric = encoder.encode_descriptor("storage_seconds_until_full", help, None, Gauge)?;
        if let Some(seconds) = self.0.seconds_until_full {
            gauge(seconds).encode(metric)?;
        }
        // Clients choose their ids, and a series that is malformed or repeated would fail the whole scrape.
        let plain = |name: &str| name.replace(|letter: char| letter.is_control() || matches!(letter, '"' | '\\'), "?");
        let queues = self.0.largest_queues.iter().rev();
        let queues: BTreeMap<_, _> =
            queues.map(|queue| ((queue_words(queue.kind), plain(&queue.name)), queue.bytes)).collect();
        let help = "Size of the five largest queues by kind and name, while the store is at least 80 % full";
        let mut family = encoder.encode_descriptor("storage_largest_queue_bytes", help, None, Gauge)?;
        for ((kind, name), bytes) in &queues {
            gauge(*bytes).encode(family.encode_family(&[("kind", *kind), ("name", name.as_str())])?)?;
        }
        Ok(())
    }
}
