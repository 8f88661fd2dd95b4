//! The results as Markdown. Each row also goes to the standard error as soon as it is known.

use super::contender::{Contender, Turn};
use super::drain::Drained;
use super::options::Case;
use crate::figure::percentile;

const DRAINS: &str = "\
| backlog | program | messages a second | seconds | CPU µs per message: program | source | target | peak MiB | lost | repeated |
| --- | --- | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: |
";
const DELAYS: &str = "\
| PUBACK to a visible row | messages | median, ms | p99, ms |
| --- | ---: | ---: | ---: |
";

#[derive(Default)]
pub(super) struct Tables {
    drains: Vec<(Turn, Drained)>,
    delays: String,
    failures: String,
}

impl Tables {
    pub(super) fn add_drain(&mut self, turn: Turn, drained: Drained) {
        eprint!("{}{}", if self.drains.is_empty() { DRAINS } else { "" }, row(turn, &drained));
        self.drains.push((turn, drained));
    }

    /// `delays_ns` are sorted.
    pub(super) fn add_delays(&mut self, contender: Contender, delays_ns: &[u64]) {
        let [median, p99] = [0.5, 0.99].map(|share| percentile(delays_ns, share) as f64 / 1e6);
        let row = format!("| {} | {} | {median:.1} | {p99:.1} |\n", contender.name(), delays_ns.len());
        eprint!("{}{row}", if self.delays.is_empty() { DELAYS } else { "" });
        self.delays.push_str(&row);
    }

    pub(super) fn add_failure(&mut self, what: &str, error: &anyhow::Error) {
        let line = format!("Not measured: {what}: {error:#}\n");
        eprint!("{line}");
        self.failures.push_str(&line);
    }

    /// Whether every turn was measured, and has delivered all messages.
    pub(super) fn is_complete(&self) -> bool {
        self.failures.is_empty() && self.drains.iter().all(|(_, drained)| drained.counts.lost == 0)
    }

    pub(super) fn markdown(&self) -> String {
        let drains: String = self.drains.iter().map(|(turn, drained)| row(*turn, drained)).collect();
        let ratios: String = self.drains.iter().filter_map(|(turn, drained)| self.ratio(*turn, drained)).collect();
        let parts = [(DRAINS, &drains), ("", &ratios), (DELAYS, &self.delays), ("", &self.failures)];
        parts.iter().filter(|(_, rows)| !rows.is_empty()).map(|(head, rows)| format!("\n{head}{rows}")).collect()
    }

    /// A line that compares this project's bridge with a peer, or its updates with its inserts, if both have delivered something.
    fn ratio(&self, turn: Turn, drained: &Drained) -> Option<String> {
        let (ours, other, name) = match (turn.case, turn.contender) {
            (Case::Updates, _) => (drained, self.ours(Case::Postgres)?, "inserts"),
            (_, Contender::Bridge) => return None,
            (case, peer) => (self.ours(case)?, drained, peer.name()),
        };
        let case = turn.case.title();
        (other.delivered > 0).then(|| format!("- {case}: {:.2} times as fast as {name}\n", rate(ours) / rate(other)))
    }

    fn ours(&self, case: Case) -> Option<&Drained> {
        let found = self.drains.iter().find(|(turn, _)| turn.case == case && turn.contender == Contender::Bridge);
        found.map(|(_, drained)| drained)
    }
}

fn rate(drained: &Drained) -> f64 {
    if drained.delivered == 0 { 0.0 } else { drained.delivered as f64 / drained.elapsed.as_secs_f64() }
}

fn row(turn: Turn, drained: &Drained) -> String {
    let [program, source, target] = drained.cpu.map(|cpu| cpu.as_secs_f64() * 1e6 / drained.delivered.max(1) as f64);
    let lost = match drained.counts.lost {
        missing if missing > 0 && drained.is_late => format!("unknown; {missing} were left at the deadline"),
        lost => lost.to_string(),
    };
    format!(
        "| {} | {} | {:.0} | {:.1} | {program:.1} | {source:.1} | {target:.1} | {:.0} | {lost} | {} |\n",
        turn.case.title(),
        turn.contender.name(),
        rate(drained),
        drained.elapsed.as_secs_f64(),
        drained.peak_bytes as f64 / f64::from(1 << 20),
        drained.counts.repeated
    )
}
