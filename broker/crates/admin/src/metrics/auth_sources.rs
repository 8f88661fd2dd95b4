//! The metrics of those sources of logins and rights that ask a server.

use std::fmt;

use mqtt_auth::sources::SourceStatus;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType::{self, Counter, Gauge};

use crate::Shared;

/// Name, help, type and value.
type Family = (&'static str, &'static str, MetricType, fn(&SourceStatus) -> u64);

const FAMILIES: [Family; 4] = [
    ("auth_source_requests", "Requests to a source of logins or rights that have ended", Counter, |one| one.requests),
    ("auth_source_failures", "Requests to a source that have ended without an answer", Counter, |one| one.failures),
    ("auth_source_waiting", "Requests to a source that wait because of its requests_max", Gauge, |one| {
        one.waiting as u64
    }),
    ("auth_source_up", "1 while a source answers", Gauge, |one| one.outage.is_none().into()),
];

#[derive(Debug)]
pub(super) struct Metrics(Vec<(String, SourceStatus)>);

impl Metrics {
    pub(super) fn of(shared: &Shared) -> Metrics {
        let entries = shared.node.auth.sources().entries;
        let remote = entries.iter().filter(|entry| entry.role().is_remote);
        Metrics(remote.map(|entry| (entry.settings.name.replace(['"', '\\', '\n'], "_"), entry.status())).collect())
    }
}

impl Collector for Metrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for (name, help, kind, value) in FAMILIES {
            let mut family = encoder.encode_descriptor(name, help, None, kind)?;
            for (source, status) in &self.0 {
                let labels = [("source", source.as_str())];
                let mut metric = family.encode_family(&labels)?;
                match kind {
                    Counter => metric
                        .encode_counter::<prometheus_client::encoding::NoLabelSet, _, u64>(&value(status), None)?,
                    _ => metric.encode_gauge(&value(status).cast_signed())?,
                }
            }
        }
        Ok(())
    }
}
