//! The longest step of each thread.

use std::fmt;

use mqtt_runtime::steps;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType::Gauge;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

pub(super) fn registry() -> Registry {
    let mut registry = Registry::with_prefix("mqtt_thread");
    registry.register_collector(Box::new(Threads));
    registry
}

#[derive(Debug)]
struct Threads;

impl Collector for Threads {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let help = "The longest time for which an event loop was held up within about the last minute, by thread";
        let mut family = encoder.encode_descriptor("step_max_seconds", help, None, Gauge)?;
        for (thread, step) in steps::longest() {
            ConstGauge::new(step.as_secs_f64()).encode(family.encode_family(&[("thread", thread.as_str())])?)?;
        }
        Ok(())
    }
}
