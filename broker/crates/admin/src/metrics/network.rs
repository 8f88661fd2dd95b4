//! The metrics of this node's links to the other members, and of the members that are unfit.

use std::fmt;

use mqtt_cluster::node::network::{LinkStatus, NetworkStatus};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType::{Counter, Gauge};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

use crate::Shared;

#[derive(Debug)]
pub(super) struct Metrics(NetworkStatus);

/// Reads one counter of a link.
type CountOf = fn(&LinkStatus) -> u64;

impl Metrics {
    pub(super) fn of(shared: &Shared) -> Metrics {
        Metrics(shared.node.cluster.network.borrow().clone())
    }
}

impl Collector for Metrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let NetworkStatus { links, probations, .. } = &self.0;
        let help = "1 while this node hears the other member";
        let mut family = encoder.encode_descriptor("peer_up", help, None, Gauge)?;
        for link in links {
            ConstGauge::new(i64::from(link.is_up)).encode(family.encode_family(&[("peer", &*link.peer)])?)?;
        }
        let help = "The shortest round trip to the other member within the last three seconds";
        let mut family = encoder.encode_descriptor("peer_round_trip_seconds", help, None, Gauge)?;
        for (link, round_trip) in links.iter().filter_map(|link| Some((link, link.round_trip?))) {
            ConstGauge::new(round_trip.as_secs_f64()).encode(family.encode_family(&[("peer", &*link.peer)])?)?;
        }
        let counters: [(&str, &str, CountOf); 2] = [
            ("peer_sent_bytes", "Bytes sent to the other member on the present link, without TLS and TCP", |link| {
                link.sent_bytes
            }),
            (
                "peer_received_bytes",
                "Bytes received from the other member on the present link, without TLS and TCP",
                |link| link.received_bytes,
            ),
        ];
        for (name, help, count) in counters {
            let mut family = encoder.encode_descriptor(name, help, None, Counter)?;
            for link in links {
                ConstCounter::new(count(link)).encode(family.encode_family(&[("peer", &*link.peer)])?)?;
            }
        }
        let help = "For how long a member that has failed must still be well before it gets shards to lead";
        let mut family = encoder.encode_descriptor("member_probation_seconds", help, None, Gauge)?;
        for (member, left) in probations {
            ConstGauge::new(left.as_secs_f64()).encode(family.encode_family(&[("member", member.as_str())])?)?;
        }
        Ok(())
    }
}
