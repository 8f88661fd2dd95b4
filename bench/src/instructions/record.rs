//! Counts of callgrind, and their record. `broker/tests/instructions` includes this file, so it uses nothing else of this crate.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};

/// From this much fewer on, the record has to be renewed, or the next growth would go unnoticed.
const RECORD_IS_OLD: f64 = 0.9;

/// Instructions per message, by the name of what was counted.
pub type Counts = BTreeMap<String, u64>;

/// The counts as lines of `NAME COUNT`.
pub fn to_text(counts: &Counts) -> String {
    counts.iter().map(|(name, count)| format!("{name} {count}\n")).collect()
}

/// Reads what [`to_text`] wrote; lines that begin with `#` are ignored.
pub fn from_text(text: &str) -> Result<Counts> {
    let lines = text.lines().filter(|line| !line.starts_with('#') && !line.is_empty());
    let pair = |line: &str| {
        let (name, count) = line.split_once(' ')?;
        Some((name.to_owned(), count.parse().ok()?))
    };
    lines.map(|line| pair(line).with_context(|| format!("expected 'NAME COUNT', found {line:?}"))).collect()
}

/// What is wrong with `counted`, one line for each name that costs more than recorded, or so much less that the record is of no use.
/// A count may be `growth_max` of its name times the recorded one.
pub(crate) fn judge(counted: &Counts, recorded: &Counts, growth_max: impl Fn(&str) -> f64) -> Vec<String> {
    let judged = counted.iter().filter_map(|(name, now)| {
        let Some(before) = recorded.get(name) else {
            return Some(format!("{name}: {now} instructions, and no record"));
        };
        let times = *now as f64 / *before as f64;
        let what = match times {
            _ if times > growth_max(name) => "more than recorded: find out what was added to each message",
            _ if times < RECORD_IS_OLD => "fewer than recorded: renew the record",
            _ => return None,
        };
        Some(format!("{name}: {now} instructions, {before} recorded, {what}"))
    });
    judged.collect()
}

/// The total of one of callgrind's files.
pub(crate) fn total(text: &str) -> Option<u64> {
    text.lines().rev().find_map(|line| line.strip_prefix("totals: "))?.trim().parse().ok()
}
