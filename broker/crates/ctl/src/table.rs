//! Lists of the admin API as tables for people.

use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::Value;

pub(super) use mqtt_runtime::terminal::printable;

/// A cell widens its column up to twice the median, which is kept within this range.
const ORDINARY_WIDTHS: std::ops::RangeInclusive<usize> = 60..=160;

/// The columns of a table: heading and key.
pub(super) type Columns = &'static [(&'static str, &'static str)];

/// A table of these columns.
pub(super) fn table(columns: Columns, items: &Value) -> String {
    let cell = |item: &Value, key: &str| match &item[key] {
        Value::Null => "-".to_owned(),
        Value::String(text) if text.is_empty() => "-".to_owned(),
        Value::String(text) => printable(text),
        Value::Number(at_ms) if key.ends_with("at_ms") => ago(at_ms.as_u64().unwrap_or_default()),
        Value::Number(seconds) if matches!(key, "oldest_age_seconds" | "seconds_until_full") => {
            duration(seconds.as_u64().unwrap_or_default())
        }
        other => other.to_string(),
    };
    let heads = columns.iter().map(|(head, _)| (*head).to_owned()).collect();
    let rows = items.as_array().into_iter().flatten();
    let rows = rows.map(|item| columns.iter().map(|(_, key)| cell(item, key)).collect());
    let rows: Vec<Vec<String>> = std::iter::once(heads).chain(rows).collect();
    let widths: Vec<usize> =
        (0..columns.len()).map(|at| width(rows.iter().map(|row| row[at].chars().count()).collect())).collect();
    let mut text = String::new();
    for row in &rows {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}"));
        text.push_str(cells.collect::<Vec<_>>().join("  ").trim_end());
        text.push('\n');
    }
    text
}

/// The width of the widest cell that is not out of the ordinary. A longer one stays whole, and shifts only the rest of its own row.
fn width(mut widths: Vec<usize>) -> usize {
    widths.sort_unstable();
    let median = widths.get(widths.len() / 2).copied().unwrap_or_default();
    let ordinary = (2 * median).clamp(*ORDINARY_WIDTHS.start(), *ORDINARY_WIDTHS.end());
    widths.into_iter().rfind(|width| *width <= ordinary).unwrap_or_default()
}

/// How long ago that was.
#[expect(clippy::disallowed_methods, reason = "the time is only shown")]
pub(super) fn ago(at_ms: u64) -> String {
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
    duration(now_ms.saturating_sub(at_ms) / 1000)
}

/// So many seconds, roughly.
pub(super) fn duration(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        _ => format!("{} h", seconds / 3600),
    }
}

/// The time of day (UTC).
pub(super) fn time_of_day(at_ms: u64) -> String {
    let seconds = at_ms / 1000;
    format!("{:02}:{:02}:{:02}.{:03}", seconds / 3600 % 24, seconds / 60 % 60, seconds % 60, at_ms % 1000)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_table_is_aligned_and_harmless_to_terminals() {
        let items = json!([
            { "client_id": "a\u{1b}[2J", "connected": true, "queued_messages": 12 },
            { "client_id": "ü", "connected": false, "queued_messages": 0 },
        ]);
        let columns: Columns =
            &[("CLIENT", "client_id"), ("ON", "connected"), ("QUEUED", "queued_messages"), ("X", "x")];
        let expected = "CLIENT      ON     QUEUED  X\na\\u{1b}[2J  true   12      -\nü           false  0       -\n";
        assert_eq!(table(columns, &items), expected);
    }

    #[test]
    fn one_long_id_pads_no_other_row() {
        let long = "x".repeat(600);
        let items = json!([{ "id": "a", "n": 1 }, { "id": long, "n": 2 }]);
        assert_eq!(table(&[("ID", "id"), ("N", "n")], &items), format!("ID  N\na   1\n{long}  2\n"));
    }
}
