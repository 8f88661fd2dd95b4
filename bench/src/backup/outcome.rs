//! The figures of a backup and its restore, and their table.

use std::time::Duration;

use super::Plan;
use crate::backlog::usage::Memory;

const MIB: f64 = (1 << 20) as f64;

/// All that was measured at one size.
pub struct Outcome {
    pub(super) plan: Plan,
    pub(super) publishing: Duration,
    /// Messages that were sent again after a disconnect.
    pub(super) repeated: u64,
    pub(super) calm: Window,
    pub(super) during: Window,
    pub(super) after: Window,
    pub(super) taken: Taken,
    pub(super) restore: Restore,
}

/// A time under the load of the devices: their waits for PUBACKs, and the highest memory of each node.
pub(super) struct Window {
    pub(super) median: Duration,
    pub(super) p99: Duration,
    pub(super) longest: Duration,
    pub(super) disconnects: u64,
    pub(super) memory: Vec<Memory>,
}

/// What `ctl backup` has used, and what it says of the backup.
#[derive(Debug)]
pub(super) struct Taken {
    pub(super) took: Duration,
    pub(super) cpu: Duration,
    pub(super) memory: Memory,
    pub(super) bytes: u64,
    pub(super) sessions: u64,
    pub(super) messages: u64,
}

/// The new cluster; its times count from the start of the nodes.
pub(super) struct Restore {
    pub(super) ready: Duration,
    pub(super) whole: Duration,
    pub(super) memory: Vec<Memory>,
    /// Messages that were received and compared.
    pub(super) compared: u64,
}

/// What a row is about, its target, and its value.
type Row = (String, &'static str, String);

/// A table with a column for each size; the first rows have targets, and compare with the `full` size.
pub fn markdown(tenth: Option<&Outcome>, full: &Outcome) -> String {
    let columns: Vec<_> = tenth.into_iter().chain([full]).map(|outcome| outcome.rows(full)).collect();
    let mut table = match tenth {
        Some(_) => String::from("| | target | a tenth | full size |\n| --- | ---: | ---: | ---: |\n"),
        None => String::from("| | target | full size |\n| --- | ---: | ---: |\n"),
    };
    for (place, (what, target, _)) in columns[0].iter().enumerate() {
        let cells: String = columns.iter().map(|rows| format!(" {} |", rows[place].2)).collect();
        table.push_str(&format!("| {what} | {target} |{cells}\n"));
    }
    table
}

/// Anonymous and resident memory of each process.
pub(super) fn mebibytes(processes: &[Memory]) -> String {
    let both = |memory: &Memory| format!("{} / {}", memory.anonymous >> 20, memory.total >> 20);
    processes.iter().map(both).collect::<Vec<_>>().join(", ")
}

impl Outcome {
    fn rows(&self, full: &Outcome) -> Vec<Row> {
        let with_target = self.ratios(full).into_iter().map(|(what, target, value)| (what.to_owned(), target, value));
        with_target.chain(self.figures().into_iter().map(|(what, value)| (what, "", value))).collect()
    }

    fn ratios(&self, full: &Outcome) -> Vec<(&'static str, &'static str, String)> {
        let Outcome { calm, during, after, taken, restore, publishing, .. } = self;
        let ratio = |one: Duration, other: Duration| format!("{:.2}", one.div_duration_f64(other));
        let growth = |of: fn(&Memory) -> u64| {
            let nodes = during.memory.iter().zip(&calm.memory);
            let growths = nodes.map(|(during, calm)| (of(during) as f64 - of(calm) as f64) / MIB);
            (growths.fold(f64::MIN, f64::max).round() as i64).to_string()
        };
        vec![
            ("PUBACK p99, backup to the calm before", "≤ 2", ratio(during.p99, calm.p99)),
            ("PUBACK p99, backup to the calm after", "≤ 2", ratio(during.p99, after.p99)),
            ("anonymous memory, backup less calm, worst node, MiB", "≤ 128", growth(|memory| memory.anonymous)),
            ("resident memory, backup less calm, worst node, MiB", "≤ 128", growth(|memory| memory.total)),
            ("time of the restore until ready, to publishing", "≤ 1", ratio(restore.ready, *publishing)),
            ("the same until all replicas are in sync", "≤ 1", ratio(restore.whole, *publishing)),
            ("time of the backup, to that at full size", "a tenth: 0.1", ratio(taken.took, full.taken.took)),
            ("time of the restore, to that at full size", "a tenth: 0.1", ratio(restore.ready, full.restore.ready)),
        ]
    }

    fn figures(&self) -> Vec<(String, String)> {
        let Outcome { plan, taken, restore, .. } = self;
        let seconds = |time: Duration| format!("{:.1}", time.as_secs_f64());
        let mut rows: Vec<_> = [
            ("sessions, of them with messages", format!("{}, {}", plan.sessions, plan.queues.min(plan.messages))),
            ("messages, bytes of each", format!("{}, {}", plan.messages, plan.payload_bytes)),
            ("publishing, s", seconds(self.publishing)),
            ("messages sent again", self.repeated.to_string()),
            ("backup, s", seconds(taken.took)),
            ("its size, MiB", format!("{:.1}", taken.bytes as f64 / MIB)),
            ("its sessions and messages, with the back end's", format!("{}, {}", taken.sessions, taken.messages)),
            ("CPU time of ctl, s", seconds(taken.cpu)),
            ("memory of ctl, anonymous / resident, MiB", mebibytes(&[taken.memory])),
            ("restore until ready, until in sync, s", [restore.ready, restore.whole].map(seconds).join(", ")),
            ("memory of the nodes in the restore, MiB", mebibytes(&restore.memory)),
            ("restored messages that were compared", restore.compared.to_string()),
            ("devices, each with a message a second", plan.devices.to_string()),
        ]
        .map(|(what, value)| (what.to_owned(), value))
        .into();
        for (name, window) in [("calm", &self.calm), ("backup", &self.during), ("calm again", &self.after)] {
            let waits = [window.median, window.p99, window.longest].map(|wait| seconds(wait * 1000));
            rows.push((format!("{name}: PUBACK median, p99, longest, ms"), waits.join(", ")));
            rows.push((format!("{name}: memory of the nodes, MiB"), mebibytes(&window.memory)));
            rows.push((format!("{name}: disconnects"), window.disconnects.to_string()));
        }
        rows
    }
}
