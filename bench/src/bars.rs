//! The performance targets of this project, and whether its broker meets them.

use std::fmt::Write as _;

use crate::figure::Figure;
use crate::report::Report;

const OURS: &str = "mqtt-broker";
/// For each scenario, by what factor the broker should need less CPU per delivered message than Mosquitto.
const TIMES_LESS_CPU: [(&str, f64); 9] = [
    ("pairs-qos0", 12.0),
    ("pairs-qos1", 12.0),
    ("pairs-qos2", 14.0),
    ("fan-out-qos0", 22.0),
    ("fan-out-qos1", 24.0),
    ("fan-in-qos0", 12.0),
    ("fan-in-qos1", 12.0),
    // A single target that does not say how the messages are spread: compared with both scenarios.
    ("wildcards", 10.0),
    ("scattered", 10.0),
];
const BYTES_PER_CONNECTION_MAX: f64 = 1536.0;
const DURABLE_PER_CPU_SECOND_MIN: f64 = 30_000.0;
/// For each scenario, the most CPU microseconds per message.
const CPU_US_MAX: [(&str, f64); 1] = [("durable-16", 6.0)];
/// For each scenario of a cluster, the fewest messages per CPU second of all nodes.
const PER_CPU_SECOND_MIN: [(&str, f64); 3] =
    [("cluster-durable-16", 60_000.0), ("cluster-durable", 90_000.0), ("cluster-durable-qos2", 40_000.0)];
/// By what factor a message to another node may cost more than one on the same node.
const FAR_TIMES_MAX: [(&str, &str, f64); 2] =
    [("cluster-far-qos0", "cluster-near-qos0", 2.0), ("cluster-far-qos1", "cluster-near-qos1", 2.2)];
const REST_PERCENT_MAX: f64 = 3.0;
const TRIE_TIMES_MAX: f64 = 5.0;
const TRIE_BYTES_MAX: f64 = 120.0;

/// A target: a value to reach, or not to exceed.
#[derive(Clone, Debug, PartialEq)]
pub struct Bar {
    /// What is measured.
    pub what: String,
    /// Whether more is better.
    pub at_least: bool,
    /// The target; `None` if it depends on another broker that was not measured.
    pub wanted: Option<f64>,
    /// What was measured.
    pub measured: Option<f64>,
}

impl Bar {
    /// Whether the target is met; `None` if that is unknown.
    pub fn met(&self) -> Option<bool> {
        let (wanted, measured) = (self.wanted?, self.measured?);
        Some(if self.at_least { measured >= wanted } else { measured <= wanted })
    }

    /// The result in words.
    fn verdict(&self) -> String {
        let (Some(met), Some(wanted), Some(measured)) = (self.met(), self.wanted, self.measured) else {
            return "not measured".into();
        };
        if wanted == 0.0 {
            return if met { "met" } else { "**missed**" }.into();
        }
        let percent = 100.0 * (measured - wanted).abs() / wanted;
        if met { format!("met, {percent:.0} % to spare") } else { format!("**missed by {percent:.0} %**") }
    }
}

/// All targets, compared with a report.
pub fn all(report: &Report) -> Vec<Bar> {
    let mut bars: Vec<Bar> = TIMES_LESS_CPU
        .iter()
        .map(|(scenario, wanted)| Bar {
            what: format!("{scenario}: times less CPU than mosquitto"),
            at_least: true,
            wanted: Some(*wanted),
            measured: report.times_less_than_the_peer(scenario, OURS),
        })
        .collect();
    let latency = |broker| match report.figure("latency", broker) {
        Some(Figure::Latency { median_ns, p99_ns, .. }) => (Some(median_ns / 1e3), Some(p99_ns / 1e3)),
        _ => (None, None),
    };
    let ((median, p99), (median_max, p99_max)) = (latency(OURS), latency("mosquitto"));
    let at_most = |what: &str, wanted, measured| Bar { what: what.into(), at_least: false, wanted, measured };
    bars.push(at_most("latency: median µs, mosquitto's", median_max, median));
    bars.push(at_most("latency: 99 of 100 within µs, mosquitto's", p99_max, p99));
    let memory = match report.figure("idle", OURS) {
        Some(Figure::Memory(bytes)) => Some(*bytes),
        _ => None,
    };
    bars.push(at_most("idle: bytes per connection", Some(BYTES_PER_CONNECTION_MAX), memory));
    for scenario in ["trie", "trie-wildcards"] {
        let trie = match report.figure(scenario, OURS) {
            Some(Figure::Trie(trie)) => Some(*trie),
            _ => None,
        };
        let times = trie.map(|trie| trie.many_ns / trie.few_ns);
        bars.push(at_most(&format!("{scenario}: times the cost among 1,000 filters"), Some(TRIE_TIMES_MAX), times));
        let bytes = trie.map(|trie| trie.bytes_per_filter);
        bars.push(at_most(&format!("{scenario}: bytes per filter beyond its text"), Some(TRIE_BYTES_MAX), bytes));
    }
    let durable = match report.figure("durable", OURS) {
        Some(Figure::Throughput(throughput)) => Some(throughput.messages_per_cpu_second()),
        _ => None,
    };
    bars.push(Bar {
        what: "durable: messages per second of a core".into(),
        at_least: true,
        wanted: Some(DURABLE_PER_CPU_SECOND_MIN),
        measured: durable,
    });
    bars.extend(clusters(report));
    bars
}

/// The targets of clusters, and of single nodes in the same scenarios.
fn clusters(report: &Report) -> Vec<Bar> {
    let cpu_ns = |scenario| report.figure(scenario, OURS).and_then(Figure::cpu_ns_per_message);
    let at_most = |what, wanted, measured| Bar { what, at_least: false, wanted: Some(wanted), measured };
    let rest = match report.figure("cluster-rest", OURS) {
        Some(Figure::Rest(share)) => Some(100.0 * share),
        _ => None,
    };
    let mut bars = vec![at_most("cluster-rest: % of a core".into(), REST_PERCENT_MAX, rest)];
    bars.extend(CPU_US_MAX.map(|(scenario, wanted)| {
        at_most(format!("{scenario}: CPU µs per message"), wanted, cpu_ns(scenario).map(|ns| ns / 1e3))
    }));
    bars.extend(PER_CPU_SECOND_MIN.map(|(scenario, wanted)| Bar {
        what: format!("{scenario}: messages per CPU second"),
        at_least: true,
        wanted: Some(wanted),
        measured: cpu_ns(scenario).map(|ns| 1e9 / ns),
    }));
    bars.extend(FAR_TIMES_MAX.map(|(far, near, wanted)| {
        let times = cpu_ns(far).zip(cpu_ns(near)).map(|(far, near)| far / near);
        at_most(format!("{far}: times the CPU of {near}"), wanted, times)
    }));
    bars
}

/// The targets as Markdown.
pub fn markdown(bars: &[Bar]) -> String {
    let mut out = String::from("| bar | wanted | measured | |\n| --- | ---: | ---: | --- |\n");
    for bar in bars {
        let sign = if bar.at_least { '≥' } else { '≤' };
        let wanted = bar.wanted.map_or("–".into(), |wanted| format!("{sign} {}", number(wanted)));
        let measured = bar.measured.map_or("–".into(), number);
        let _ = writeln!(out, "| {} | {wanted} | {measured} | {} |", bar.what, bar.verdict());
    }
    out
}

/// Formats a number with a useful precision.
fn number(number: f64) -> String {
    if number < 100.0 { format!("{number:.1}") } else { format!("{number:.0}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::tests::{cpu, report};

    fn bar(at_least: bool, wanted: f64, measured: f64) -> Bar {
        Bar { what: "x".into(), at_least, wanted: Some(wanted), measured: Some(measured) }
    }

    #[test]
    fn a_bar_is_met_on_its_right_side() {
        assert_eq!(bar(true, 12.0, 12.0).met(), Some(true));
        assert_eq!(bar(true, 12.0, 11.9).met(), Some(false));
        assert_eq!(bar(false, 1536.0, 1536.0).met(), Some(true));
        assert_eq!(bar(false, 1536.0, 1537.0).met(), Some(false));
        assert_eq!(Bar { measured: None, ..bar(true, 1.0, 1.0) }.met(), None);
    }

    #[test]
    fn a_missed_bar_says_by_how_much() {
        let text = markdown(&[bar(true, 12.0, 9.0), bar(false, 200.0, 100.0)]);
        assert!(text.contains("| x | ≥ 12.0 | 9.0 | **missed by 25 %** |"), "{text}");
        assert!(text.contains("| x | ≤ 200 | 100 | met, 50 % to spare |"), "{text}");
    }

    #[test]
    fn bars_read_the_report() {
        let latency = |median_ns, p99_ns| Ok(Figure::Latency { median_ns, p99_ns, cpu_ns: 1e3, sync_ns: None });
        let report = report(&[
            ("pairs-qos0", "mosquitto", cpu(13_000)),
            ("pairs-qos0", "mqtt-broker", cpu(1_000)),
            ("durable", "mqtt-broker", cpu(20_000)),
            ("cluster-durable", "mqtt-broker", cpu(10_000)),
            ("cluster-far-qos0", "mqtt-broker", cpu(3_000)),
            ("cluster-near-qos0", "mqtt-broker", cpu(1_000)),
            ("cluster-rest", "mqtt-broker", Ok(Figure::Rest(0.031))),
            ("latency", "mqtt-broker", latency(20e3, 50e3)),
            ("latency", "mosquitto", latency(19e3, 60e3)),
        ]);
        let bars = all(&report);
        let met = |what: &str| bars.iter().find(|bar| bar.what.starts_with(what)).expect("a bar").met();
        assert_eq!(met("pairs-qos0"), Some(true));
        assert_eq!(met("pairs-qos1"), None);
        assert_eq!(met("latency: median"), Some(false));
        assert_eq!(met("latency: 99"), Some(true));
        assert_eq!(met("durable"), Some(true));
        assert_eq!(met("idle"), None);
        assert_eq!(met("cluster-durable: messages"), Some(true));
        assert_eq!(met("cluster-far-qos0"), Some(false));
        assert_eq!(met("cluster-rest"), Some(false));
    }
}
