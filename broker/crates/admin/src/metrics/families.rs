//! Metrics with their values at the time of a request, and their text.

use std::fmt;

use mqtt_runtime::latency::Latencies;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;

/// Metrics with the same prefix. The manual lists them in the order in which they are added.
#[derive(Debug, Default)]
pub(super) struct Families(Vec<Family>);

/// A metric, which is described even if it has no series.
#[derive(Debug)]
pub(super) struct Family {
    name: &'static str,
    kind: MetricType,
    help: &'static str,
    series: Vec<(Labels, Value)>,
}

type Labels = Vec<(&'static str, String)>;

#[derive(Debug)]
pub(super) enum Value {
    Whole(u64),
    Fraction(f64),
    Histogram(Latencies),
}

impl Families {
    pub(super) fn add(&mut self, name: &'static str, kind: MetricType, help: &'static str) -> &mut Family {
        self.0.push_mut(Family { name, kind, help, series: Vec::new() })
    }

    pub(super) fn gauge(&mut self, name: &'static str, help: &'static str) -> &mut Family {
        self.add(name, MetricType::Gauge, help)
    }

    pub(super) fn counter(&mut self, name: &'static str, help: &'static str) -> &mut Family {
        self.add(name, MetricType::Counter, help)
    }

    pub(super) fn histogram(&mut self, name: &'static str, help: &'static str, latencies: Latencies) {
        self.add(name, MetricType::Histogram, help).set(Value::Histogram(latencies));
    }

    pub(super) fn write(self, prefix: &'static str, out: &mut String) -> fmt::Result {
        let mut registry = Registry::with_prefix(prefix);
        registry.register_collector(Box::new(self));
        text::encode_registry(out, &registry)
    }
}

impl Family {
    /// Gives it its only series, which has no labels.
    pub(super) fn set(&mut self, value: impl Into<Value>) {
        self.set_for(&[], value);
    }

    /// The same, if the value is known.
    pub(super) fn set_known(&mut self, value: Option<impl Into<Value>>) {
        value.into_iter().for_each(|value| self.set(value));
    }

    /// Adds a series.
    pub(super) fn set_for(&mut self, labels: &[(&'static str, &str)], value: impl Into<Value>) {
        self.series.push((labels.iter().map(|&(key, text)| (key, text.to_owned())).collect(), value.into()));
    }

    /// Adds a series for each text of one label.
    pub(super) fn set_by<L: ToString, V: Into<Value>>(
        &mut self,
        key: &'static str,
        all: impl IntoIterator<Item = (L, V)>,
    ) {
        self.series.extend(all.into_iter().map(|(text, value)| (vec![(key, text.to_string())], value.into())));
    }
}

impl Collector for Families {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for Family { name, kind, help, series } in &self.0 {
            let mut family = encoder.encode_descriptor(name, help, None, *kind)?;
            for (labels, value) in series {
                let mut one = family.encode_family(labels)?;
                match (value, kind) {
                    (Value::Whole(count), MetricType::Counter) => one.encode_counter::<NoLabelSet, _, u64>(count, None),
                    (Value::Fraction(sum), MetricType::Counter) => one.encode_counter::<NoLabelSet, _, u64>(sum, None),
                    (Value::Whole(level), _) => one.encode_gauge(&i64::try_from(*level).unwrap_or(i64::MAX)),
                    (Value::Fraction(level), _) => one.encode_gauge(level),
                    (Value::Histogram(all), _) => {
                        one.encode_histogram::<NoLabelSet>(all.sum_seconds(), all.count(), &all.buckets(), None)
                    }
                }?;
            }
        }
        Ok(())
    }
}

impl From<u64> for Value {
    fn from(whole: u64) -> Value {
        Value::Whole(whole)
    }
}

impl From<usize> for Value {
    fn from(count: usize) -> Value {
        Value::Whole(count as u64)
    }
}

impl From<bool> for Value {
    fn from(is_so: bool) -> Value {
        Value::Whole(is_so.into())
    }
}

impl From<f64> for Value {
    fn from(fraction: f64) -> Value {
        Value::Fraction(fraction)
    }
}
