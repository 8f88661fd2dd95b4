//! The metrics of what takes the space of a store, and of the publishers that wait for it. An alert names the time left, the
//! largest holders and the remedy with them.

use std::collections::BTreeMap;
use std::fmt;

use mqtt_admin_api::node::{Contents, HolderKind, LargeHolder, Outlook, Waiting};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType::Gauge;
use prometheus_client::metrics::gauge::ConstGauge;

use super::label_value;
use crate::Shared;

#[derive(Debug)]
pub(super) struct Metrics {
    outlook: Outlook,
    /// The largest of many short queues change all the time, and each name is a new series. So names appear only with a warning.
    is_filling: bool,
    waiting: Waiting,
    names_clients: bool,
}

impl Metrics {
    pub(super) fn of(shared: &Shared, names_clients: bool) -> Metrics {
        let status = shared.node.cluster.status.borrow();
        let outlook = shared.node.monitor.outlook(&status, shared.node.cluster.contents.borrow().as_ref());
        let waiting = shared.node.monitor.waiting(&status).unwrap_or_default();
        Metrics { is_filling: outlook.is_filling(status.fill.percent), outlook, waiting, names_clients }
    }
}

impl Collector for Metrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let gauge = |value: u64| ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX));
        let help = "Time until the store is 100 % full at its recent rate; absent unless its queues grow";
        let metric = encoder.encode_descriptor("storage_seconds_until_full", help, None, Gauge)?;
        if let Some(seconds) = self.outlook.seconds_until_full {
            gauge(seconds).encode(metric)?;
        }
        let holders = self.outlook.largest_holders().into_iter().enumerate().rev().filter(|_| self.is_filling);
        let holders = BTreeMap::from_iter(holders.map(|(index, LargeHolder { kind, name, bytes })| {
            let is_shown = self.names_clients || kind == HolderKind::MessageQueue || name.is_empty();
            ((kind.words(), if is_shown { label_value(&name) } else { format!("no. {}", index + 1) }), bytes)
        }));
        let help = "Size of the five largest holders by kind and name, while health warns that the store fills; without a token, sessions and users have their rank for a name";
        let mut family = encoder.encode_descriptor("storage_largest_queue_bytes", help, None, Gauge)?;
        for ((kind, name), bytes) in &holders {
            gauge(*bytes).encode(family.encode_family(&[("kind", kind.as_str()), ("name", name.as_str())])?)?;
        }
        let help = "1 while health warns that the store fills; the label has the arguments of ctl that free it or show what to delete";
        let mut family = encoder.encode_descriptor("storage_remedy", help, None, Gauge)?;
        if self.is_filling {
            let (_, command) = self.outlook.remedy_for(self.names_clients);
            gauge(1).encode(family.encode_family(&[("command", command.as_str())])?)?;
        }
        let help =
            "Publishers of this node that wait for room, by cause: store, or limit for a quota or the limit of a queue";
        let mut family = encoder.encode_descriptor("publishers_waiting", help, None, Gauge)?;
        for (cause, count) in
            [("store", self.waiting.publishers_for_store), ("limit", self.waiting.publishers_at_limit())]
        {
            gauge(count).encode(family.encode_family(&[("cause", cause)])?)?;
        }
        for (name, help, value) in [
            ("publishers_waiting_seconds", "How long the first of those publishers has waited", self.waiting.seconds),
            ("publishers_waiting_bytes", "Memory that their unacknowledged messages take", self.waiting.bytes),
        ] {
            gauge(value).encode(encoder.encode_descriptor(name, help, None, Gauge)?)?;
        }
        let contents = self.outlook.contents.as_ref();
        let metric = encoder.encode_descriptor(
            "storage_room_bytes",
            "The room of the store for messages and sessions",
            None,
            Gauge,
        )?;
        if let Some(contents) = contents {
            gauge(contents.room_bytes).encode(metric)?;
        }
        let mut family =
            encoder.encode_descriptor("storage_held_bytes", "What takes that room, by kind", None, Gauge)?;
        for (kind, bytes) in contents.into_iter().flat_map(Contents::by_kind) {
            gauge(bytes).encode(family.encode_family(&[("kind", kind)])?)?;
        }
        Ok(())
    }
}
