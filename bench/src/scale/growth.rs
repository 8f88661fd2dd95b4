//! What was measured of one thing at several sizes, and its table.

use std::ops::Range;

use anyhow::{Context as _, Result};

/// The heading of a column, and a value in it.
pub(super) type Cell = (&'static str, f64);

/// How one thing grows.
pub struct Growth {
    /// What the sizes count.
    pub what: &'static str,
    /// The sizes, from the smallest.
    pub sizes: Vec<usize>,
    /// Headings, each with its value at every size.
    pub columns: Vec<(&'static str, Vec<f64>)>,
}

impl Growth {
    /// Measures each step from one size to the next, and prints its line at once: the next may take long, or fail.
    pub(super) fn measure(
        what: &'static str,
        sizes: Vec<usize>,
        mut step: impl FnMut(Range<usize>) -> Result<Vec<Cell>>,
    ) -> Result<Growth> {
        let (mut columns, mut before) = (Vec::new(), 0);
        for &size in &sizes {
            let cells = step(before..size).with_context(|| format!("{size} {what}"))?;
            let (headings, values): (Vec<_>, Vec<_>) = cells.into_iter().unzip();
            if columns.is_empty() {
                println!("\n| {what} | {} |\n|{}", headings.join(" | "), " ---: |".repeat(headings.len() + 1));
                columns.extend(headings.into_iter().map(|heading| (heading, Vec::new())));
            }
            println!("| {size} | {} |", values.iter().copied().map(rounded).collect::<Vec<_>>().join(" | "));
            for ((_, column), value) in columns.iter_mut().zip(values) {
                column.push(value);
            }
            before = size;
        }
        Ok(Growth { what, sizes, columns })
    }
}

/// A value with no more decimals than three digits need.
pub(super) fn rounded(value: f64) -> String {
    let decimals = usize::from(value < 100.0) + usize::from(value < 10.0);
    format!("{value:.decimals$}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_step_begins_where_the_last_has_ended() -> Result<()> {
        let growth = Growth::measure("things", vec![1, 10, 100], |step| Ok(vec![("added", step.len() as f64)]))?;
        assert_eq!(growth.columns, [("added", vec![1.0, 9.0, 90.0])]);
        Ok(())
    }
}
