//! Lists of the admin API as tables for people.

use std::time::{SystemTime, UNIX_EPOCH};

use mqtt_runtime::terminal::printable;

/// A cell widens its column up to twice the median, which is kept within this range.
const ORDINARY_WIDTHS: std::ops::RangeInclusive<usize> = 60..=160;

/// Characters of a payload in a cell.
const PAYLOAD_CHARACTERS_MAX: usize = 60;

/// A table with a row for each item. A column is its heading and its [`Cell`].
macro_rules! table {
    ($items:expr, |$item:pat_param| [$(($heading:literal, $cell:expr $(,)?)),+ $(,)?]) => {{
        let rows = IntoIterator::into_iter($items).map(|$item| vec![$($crate::table::Cell::text(&$cell)),+]);
        $crate::table::lay_out(&[$($heading),+], rows)
    }};
}

/// A value in a table. An empty one is shown as `-`.
pub(crate) trait Cell {
    fn text(&self) -> String;
}

macro_rules! displayed_cells {
    ($($type:ty),+) => {$(
        impl Cell for $type {
            fn text(&self) -> String {
                self.to_string()
            }
        }
    )+};
}

displayed_cells!(str, String, bool, u8, u16, u32, u64, usize);

/// With a decimal point, as in JSON.
impl Cell for f64 {
    fn text(&self) -> String {
        format!("{self:?}")
    }
}

impl<T: Cell> Cell for Option<T> {
    fn text(&self) -> String {
        self.as_ref().map(T::text).unwrap_or_default()
    }
}

impl<T: Cell + ?Sized> Cell for &T {
    fn text(&self) -> String {
        T::text(self)
    }
}

/// Aligns the columns, and makes hidden characters visible.
pub(crate) fn lay_out(headings: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    let shown = |cell: &String| if cell.is_empty() { "-".to_owned() } else { printable(cell) };
    let first = headings.iter().map(|heading| (*heading).to_owned()).collect();
    let rows: Vec<Vec<String>> =
        std::iter::once(first).chain(rows.map(|row| row.iter().map(shown).collect())).collect();
    let widths: Vec<usize> =
        (0..headings.len()).map(|at| width(rows.iter().map(|row| row[at].chars().count()).collect())).collect();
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

/// The beginning of a payload, with `…` if it goes on or `is_cut` already.
pub(crate) fn beginning(payload: &str, is_cut: bool) -> String {
    let is_cut = is_cut || payload.chars().count() > PAYLOAD_CHARACTERS_MAX;
    payload.chars().take(PAYLOAD_CHARACTERS_MAX).chain(is_cut.then_some('…')).collect()
}

/// How long ago that was.
pub(super) fn ago(at_ms: u64) -> String {
    duration(now_ms().saturating_sub(at_ms) / 1000)
}

#[expect(clippy::disallowed_methods, reason = "the API gives wall time, which is only shown")]
pub(super) fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

/// So many seconds, roughly.
pub(super) fn duration(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..3_600_000 => format!("{} h", seconds / 3600),
        _ => format!("{} d", seconds / 86_400),
    }
}

/// The time of day (UTC).
pub(super) fn time_of_day(at_ms: u64) -> String {
    let seconds = at_ms / 1000;
    format!("{:02}:{:02}:{:02}.{:03}", seconds / 3600 % 24, seconds / 60 % 60, seconds % 60, at_ms % 1000)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_table_is_aligned_and_harmless_to_terminals() {
        let items = [("a\u{1b}[2J", true, 12_u64), ("ü", false, 0)];
        let shown =
            table!(items, |(id, on, queued)| [("CLIENT", id), ("ON", on), ("QUEUED", queued), ("X", None::<u8>)]);
        let expected = "CLIENT      ON     QUEUED  X\na\\u{1b}[2J  true   12      -\nü           false  0       -\n";
        assert_eq!(shown, expected);
    }

    #[test]
    fn one_long_id_pads_no_other_row() {
        let long = "x".repeat(600);
        let shown = table!([("a", 1_u8), (&*long, 2)], |(id, n)| [("ID", id), ("N", n)]);
        assert_eq!(shown, format!("ID  N\na   1\n{long}  2\n"));
    }
}
