//! The figures of a backlog, and their tables.

use std::time::Duration;

use super::Plan;
use super::tally::{self, Counts, PAYLOAD_BYTES};
use super::usage::{Memory, Written};
use crate::bars::{self, Bar};
use crate::wire;

const MIB: f64 = (1 << 20) as f64;

/// All that was measured.
pub struct Outcome {
    pub(super) plan: Plan,
    pub(super) counts: Counts,
    pub(super) disconnects: u64,
    pub(super) empty: State,
    /// The highest memory of each node between the windows.
    pub(super) filling: Vec<Memory>,
    pub(super) full: State,
    pub(super) drain: Drain,
    /// The writes of the undisturbed node while the back end was away, and the messages that were acknowledged meanwhile.
    pub(super) written_away: (Written, u64),
    /// The same until the back end had caught up.
    pub(super) written_all: (Written, u64),
    pub(super) disk_bytes_max: u64,
    pub(super) disk_bytes_after: u64,
    pub(super) phases: Vec<(&'static str, Duration)>,
}

/// The cluster, empty or full.
pub(super) struct State {
    /// The highest of each node in the window.
    pub(super) memory: Vec<Memory>,
    /// PUBACKs a second, and the waits for them.
    pub(super) rate: f64,
    pub(super) median: Duration,
    pub(super) p99: Duration,
    pub(super) restart: Duration,
}

/// The return of the back end.
pub(super) struct Drain {
    pub(super) queued: u64,
    pub(super) caught_up: bool,
    pub(super) rate: f64,
    pub(super) publish_rate: f64,
    pub(super) memory: Vec<Memory>,
}

impl Outcome {
    /// Acknowledged messages that never arrived.
    pub fn lost(&self) -> u64 {
        self.counts.lost
    }

    /// The targets, and then the figures behind them.
    pub fn markdown(&self) -> String {
        let phases: String =
            self.phases.iter().map(|(name, took)| format!("| {name} | {:.1} |\n", took.as_secs_f64())).collect();
        let phases = format!("| phase | seconds |\n| --- | ---: |\n{phases}");
        [self.summary(), bars::markdown(&self.bars()), self.states(), self.memory(), self.writes(), phases].join("\n")
    }

    fn bars(&self) -> Vec<Bar> {
        let Outcome { empty, full, drain, .. } = self;
        let at_most = |what: &str, wanted, measured| Bar {
            what: what.into(),
            at_least: false,
            wanted: Some(wanted),
            measured: Some(measured),
        };
        let growth = |of: fn(&Memory) -> u64| {
            let nodes = full.memory.iter().zip(&empty.memory);
            nodes.map(|(full, empty)| (of(full) as f64 - of(empty) as f64) / MIB).fold(f64::MIN, f64::max)
        };
        let (written, messages) = self.written_away;
        let to_payloads = |bytes: u64| bytes as f64 / (messages as f64 * PAYLOAD_BYTES as f64);
        // Devices that are slowed down must not flatter the ratio.
        let drain_ratio = drain.rate / drain.publish_rate.max(self.plan.devices.into());
        vec![
            at_most("acknowledged messages lost", 0.0, self.counts.lost as f64),
            at_most("anonymous memory, full less empty, worst node, MiB", 64.0, growth(|memory| memory.anonymous)),
            at_most("resident memory, full less empty, worst node, MiB", 64.0, growth(|memory| memory.total)),
            at_most("PUBACK p99, full to empty", 2.0, full.p99.div_duration_f64(empty.p99)),
            at_most("restart to ready, full to empty", 2.0, full.restart.div_duration_f64(empty.restart)),
            Bar { at_least: true, ..at_most("drain rate to the devices' rate", 3.0, drain_ratio) },
            at_most("bytes handed to files to bytes of payloads", 2.5, to_payloads(written.to_files)),
            at_most("write_bytes to bytes of payloads", 2.5, to_payloads(written.to_device)),
        ]
    }

    fn summary(&self) -> String {
        let Counts { acknowledged, lost, repeated, overtaken } = self.counts;
        let Drain { queued, caught_up, rate, publish_rate, .. } = self.drain;
        let reader = match self.plan.prefetch {
            None => "a persistent session".to_owned(),
            Some(prefetch) => format!("a member of a message queue, with a prefetch of {prefetch}"),
        };
        format!(
            "Three nodes with one worker each, and {} devices; the back end is {reader}.\n\
             Messages: {acknowledged} acknowledged, {lost} lost, {repeated} repeated, {overtaken} out of order. Disconnects of devices: {}.\n\
             Draining {queued} messages: {rate:.0} a second, while the devices published {publish_rate:.0} a second{}.\n\
             Disk of node 0: {:.0} MiB at the peak, {:.0} MiB after draining.\n",
            self.plan.devices,
            self.disconnects,
            if caught_up { "" } else { "; the back end did not catch up until they stopped" },
            self.disk_bytes_max as f64 / MIB,
            self.disk_bytes_after as f64 / MIB,
        )
    }

    fn states(&self) -> String {
        let row = |name: &str, state: &State| {
            let [median, p99, restart] = [state.median, state.p99, state.restart].map(|time| time.as_secs_f64() * 1e3);
            format!("| {name} | {:.0} | {median:.1} | {p99:.1} | {restart:.0} |\n", state.rate)
        };
        format!(
            "| | PUBACKs a second | median, ms | p99, ms | restart to ready, ms |\n| --- | ---: | ---: | ---: | ---: |\n{}{}",
            row("empty", &self.empty),
            row("full", &self.full)
        )
    }

    fn memory(&self) -> String {
        let cell = |node: &Memory| format!(" {:.0} / {:.0} |", node.anonymous as f64 / MIB, node.total as f64 / MIB);
        let row =
            |(name, nodes): (&str, &Vec<Memory>)| format!("| {name} |{}\n", nodes.iter().map(cell).collect::<String>());
        let rows = [
            ("empty", &self.empty.memory),
            ("filling", &self.filling),
            ("full", &self.full.memory),
            ("draining", &self.drain.memory),
        ];
        format!(
            "| highest memory, anonymous / resident, MiB | node 0 | node 1, killed | node 2, new disk |\n| --- | ---: | ---: | ---: |\n{}",
            rows.map(row).concat()
        )
    }

    fn writes(&self) -> String {
        let packet_bytes = wire::publish(&tally::topic(self.plan.devices - 1), 1, &tally::payload(0, 0)).len();
        let row = |name: &str, bytes: u64, messages: u64| {
            let each = bytes as f64 / messages as f64;
            format!("| {name} | {each:.0} | {:.2} | {:.2} |\n", each / PAYLOAD_BYTES as f64, each / packet_bytes as f64)
        };
        let rows = |(time, (written, messages)): (&str, (Written, u64))| {
            row(&format!("handed to files, {time}"), written.to_files, messages)
                + &row(&format!("write_bytes, {time}"), written.to_device, messages)
        };
        format!(
            "| writes of node 0 | bytes a message | to its payload of {PAYLOAD_BYTES} | to its PUBLISH packet of {packet_bytes} |\n\
             | --- | ---: | ---: | ---: |\n{}",
            [("back end away", self.written_away), ("with draining", self.written_all)].map(rows).concat()
        )
    }
}
