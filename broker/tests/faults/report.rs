//! The results of the rounds: a table and a plot of the time without service for each kind of fault.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;

use crate::faults::history::{At, History, MessageId, Violation};

/// One fault, from its start until the cluster has recovered.
#[derive(Clone, Debug)]
pub(crate) struct Round {
    pub kind: &'static str,
    pub from: At,
    pub to: At,
}

/// The results of one kind with one broker.
#[derive(Debug, Default)]
struct Row {
    /// For each round: the longest time in which no publisher received an acknowledgement.
    without_service: Vec<Duration>,
    /// For each round: the same for the publisher that waited longest.
    one_client: Vec<Duration>,
    /// For each round: from the beginning of the fault until any one node could fail again.
    until_whole: Vec<Duration>,
    messages: usize,
    /// Acknowledged messages that a persistent session never received.
    lost: usize,
    /// Messages that a persistent session received more than once, which QoS 1 allows.
    twice: usize,
    /// Violations of other kinds.
    others: usize,
}

/// All rounds so far.
#[derive(Debug, Default)]
pub(crate) struct Report {
    /// By kind and broker.
    rows: BTreeMap<(&'static str, &'static str), Row>,
    /// Violations outside of all rounds, by broker.
    violations_elsewhere: BTreeMap<&'static str, usize>,
    notes: Vec<String>,
}

impl Report {
    /// Adds a line below the table.
    pub(crate) fn note(&mut self, note: String) {
        self.notes.push(note);
    }

    /// Adds the rounds of one cluster.
    pub(crate) fn add(&mut self, broker: &'static str, rounds: &[Round], history: &History, violations: &[Violation]) {
        let mut acknowledged: Vec<(At, u32)> =
            history.published.iter().filter_map(|(id, p)| Some((p.acknowledged?, id.publisher))).collect();
        acknowledged.sort_unstable();
        for round in rounds {
            let within: Vec<_> =
                acknowledged.iter().filter(|(at, _)| (round.from..round.to).contains(at)).copied().collect();
            let publishers: BTreeSet<u32> = acknowledged.iter().map(|(_, who)| *who).collect();
            let row = self.rows.entry((round.kind, broker)).or_default();
            row.messages += within.len();
            row.without_service.push(longest_gap(round, within.iter().map(|(at, _)| *at)));
            let each = publishers.iter().map(|publisher| {
                longest_gap(round, within.iter().filter(|(_, who)| who == publisher).map(|(at, _)| *at))
            });
            row.one_client.push(each.max().unwrap_or_default());
            row.until_whole.push(round.to.saturating_sub(round.from));
        }
        let round_at = |at: Option<At>| rounds.iter().rev().find(|round| at.is_some_and(|at| at >= round.from));
        let mut lost = BTreeSet::new();
        for violation in violations {
            let Some(round) = round_at(happened(violation, history)) else {
                *self.violations_elsewhere.entry(broker).or_default() += 1;
                continue;
            };
            let row = self.rows.entry((round.kind, broker)).or_default();
            match violation {
                // A message that several sessions miss is one.
                Violation::Lost { message, .. } => row.lost += usize::from(lost.insert(*message)),
                _ => row.others += 1,
            }
        }
        for message in history.repeated() {
            if let Some(round) = round_at(first_sent(&message, history)) {
                self.rows.entry((round.kind, broker)).or_default().twice += 1;
            }
        }
    }

    /// The table in Markdown.
    pub(crate) fn table(&self) -> String {
        let mut out = String::from(
            "| kind | broker | rounds | acknowledged | of these lost | received twice | other violations | no publisher served: median | worst | one publisher not served: median | worst | fault and recovery: median | worst |\n\
             | --- | --- | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: |\n",
        );
        for ((kind, broker), row) in &self.rows {
            let times = [&row.without_service, &row.one_client, &row.until_whole].map(|times| {
                let (median, worst) = spread(times);
                format!("{:.2} s | {:.2} s", median.as_secs_f64(), worst.as_secs_f64())
            });
            let (rounds, times) = (row.without_service.len(), times.join(" | "));
            let Row { messages, lost, twice, others, .. } = row;
            let _ =
                writeln!(out, "| {kind} | {broker} | {rounds} | {messages} | {lost} | {twice} | {others} | {times} |");
        }
        for (broker, count) in &self.violations_elsewhere {
            let _ = writeln!(out, "\nViolations of {broker} that belong to no round: {count}");
        }
        for note in &self.notes {
            let _ = writeln!(out, "\n{note}");
        }
        out
    }

    /// A bar per kind, as SVG: dark to the median, light to the worst time in which no publisher was served.
    pub(crate) fn plot(&self) -> String {
        let scale = self.rows.values().map(|row| spread(&row.without_service).1.as_secs_f64()).fold(0.1, f64::max);
        let height = 24 * self.rows.len() + 40;
        let mut out = format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"720\" height=\"{height}\" font-family=\"sans-serif\" \
             font-size=\"12\">\n<text x=\"8\" y=\"18\">Seconds without service by kind of fault: median (dark), worst \
             (light)</text>\n"
        );
        for (place, ((kind, broker), row)) in self.rows.iter().enumerate() {
            let (median, worst) = spread(&row.without_service);
            let (y, width) = (32 + 24 * place, |time: Duration| time.as_secs_f64() / scale * 420.0);
            let _ = writeln!(
                out,
                "<text x=\"8\" y=\"{0}\">{kind}, {broker}</text><rect x=\"200\" y=\"{y}\" width=\"{1:.1}\" height=\"16\" \
                 fill=\"#9ecae1\"/><rect x=\"200\" y=\"{y}\" width=\"{2:.1}\" height=\"16\" fill=\"#3182bd\"/><text \
                 x=\"{3:.1}\" y=\"{0}\">{4:.2} / {5:.2}</text>",
                y + 13,
                width(worst),
                width(median),
                206.0 + width(worst),
                median.as_secs_f64(),
                worst.as_secs_f64()
            );
        }
        out + "</svg>\n"
    }

    /// Writes `faults.md` and `faults.svg`.
    pub(crate) fn write(&self, directory: &Path) -> Result<()> {
        std::fs::create_dir_all(directory)?;
        let variables = std::env::vars().filter(|(name, _)| name.starts_with("FAULTS_") && name != "FAULTS_INSIDE");
        let asked: BTreeSet<String> = variables.map(|(name, value)| format!("{name}={value}")).collect();
        let asked: Vec<String> = asked.into_iter().collect();
        let text = format!(
            "# Faults\n\n{}\n![Time without service](faults.svg)\n\n```sh\n{} e2e/soak faults\n```\n",
            self.table(),
            asked.join(" ")
        );
        std::fs::write(directory.join("faults.md"), text)?;
        Ok(std::fs::write(directory.join("faults.svg"), self.plot())?)
    }
}

/// The longest time within the round without one of these, which are in order.
fn longest_gap(round: &Round, times: impl Iterator<Item = At>) -> Duration {
    let (mut longest, mut last) = (Duration::ZERO, round.from);
    for at in times.chain([round.to]) {
        longest = longest.max(at.saturating_sub(last));
        last = at;
    }
    longest
}

/// The median and the longest.
fn spread(times: &[Duration]) -> (Duration, Duration) {
    let mut sorted = times.to_vec();
    sorted.sort_unstable();
    (sorted.get(sorted.len() / 2).copied().unwrap_or_default(), sorted.last().copied().unwrap_or_default())
}

/// When the message was first sent, or the client connected.
fn happened(violation: &Violation, history: &History) -> Option<At> {
    match violation {
        Violation::SessionLost { connection, .. } | Violation::NotEvicted { connection, .. } => {
            history.connected.iter().find(|connected| connected.connection == *connection).map(|c| c.from)
        }
        Violation::Lost { message, .. }
        | Violation::TwoHolders { message, .. }
        | Violation::OutOfOrder { message, .. }
        | Violation::Duplicate { message, .. }
        | Violation::Doubled { message, .. }
        | Violation::NotRouted { message, .. }
        | Violation::Invented { message, .. } => first_sent(message, history),
    }
}

fn first_sent(message: &MessageId, history: &History) -> Option<At> {
    history.published.get(message)?.attempts.first().copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::history::{Delivered, Published, Subscribed};

    fn at(seconds: u64) -> At {
        Duration::from_secs(seconds)
    }

    #[test]
    fn a_violation_counts_for_the_round_in_which_its_message_was_sent_and_gaps_are_the_longest() {
        let mut history = History::default();
        for (publisher, sequence, time) in [(1, 1, 1), (1, 2, 4), (2, 1, 9)] {
            let published =
                Published { attempts: vec![at(time)], acknowledged: Some(at(time)), ..Published::default() };
            history.published.insert(MessageId { publisher, sequence }, published);
        }
        history.subscribed.push(Subscribed {
            client: "kept".to_owned(),
            persistent: true,
            connection: 1,
            filter: "#".to_owned(),
            from: at(0),
            to: None,
        });
        for _ in 0..2 {
            history.delivered.push(Delivered {
                client: "kept".to_owned(),
                connection: 1,
                message: MessageId { publisher: 1, sequence: 1 },
                topic: String::new(),
                exactly_once: false,
                dup: true,
            });
        }
        let rounds = [Round { kind: "kill", from: at(0), to: at(5) }, Round { kind: "stop", from: at(5), to: at(11) }];
        let lost = |client: &str| Violation::Lost {
            message: MessageId { publisher: 2, sequence: 1 },
            client: client.to_owned(),
        };
        let mut report = Report::default();
        report.add("one", &rounds, &history, &[lost("kept"), lost("too")]);
        report.add("other", &rounds[..1], &History::default(), &[]);
        let (kill, stop) = (&report.rows[&("kill", "one")], &report.rows[&("stop", "one")]);
        assert_eq!((kill.messages, kill.lost, kill.twice), (2, 0, 1));
        assert_eq!(
            (stop.messages, stop.lost, stop.twice, stop.others),
            (1, 1, 0, 0),
            "one message, however many miss it"
        );
        assert_eq!((kill.without_service[0], kill.one_client[0]), (at(3), at(5)), "publisher 2 had nothing");
        assert_eq!(stop.without_service[0], at(4));
        let (table, plot) = (report.table(), report.plot());
        assert!(table.contains("| stop | one | 1 | 1 | 1 | 0 | 0 | 4.00 s |"), "{table}");
        assert!(table.contains("| kill | other | 1 | 0 | 0 |") && plot.contains("kill, other"), "{table}{plot}");
    }
}
