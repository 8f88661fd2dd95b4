//! The results, as one table of Markdown.

use super::contender::Contender;
use super::options::Options;
use super::turn::Sample;
use crate::figure::middle;

/// An operation, with a cell for each contender.
pub(super) struct Row {
    pub(super) operation: &'static str,
    pub(super) cells: Vec<Cell>,
}

pub(super) enum Cell {
    /// The contender does not take part.
    Absent,
    Failed(String),
    /// A sample for each round.
    Measured(Vec<Sample>),
}

pub(super) fn legend(options: &Options) -> String {
    format!(
        "A cell has the CPU time of all nodes for one operation in µs / its median time in ms. Below 1, \"÷ baseline\" says that this \
         build is better. Clients: {}. Rounds: {} of {:?}, whose median counts.\n",
        options.clients, options.rounds, options.seconds
    )
}

pub(super) fn markdown(contenders: &[Contender], rows: &[Row]) -> String {
    let (mut headings, mut lines) = (Vec::new(), vec![Vec::new(); rows.len()]);
    for (place, contender) in contenders.iter().enumerate() {
        let baseline = place.checked_sub(1).filter(|before| contenders[*before].is_baseline());
        headings.push(contender.name());
        headings.extend(baseline.map(|_| "÷ baseline".to_owned()));
        for (row, line) in rows.iter().zip(&mut lines) {
            line.push(row.cells[place].text());
            line.extend(baseline.map(|before| row.cells[place].ratio_to(&row.cells[before]).unwrap_or_default()));
        }
    }
    let mut out = format!("| operation | {} |\n| --- |{}\n", headings.join(" | "), " ---: |".repeat(headings.len()));
    for (row, line) in rows.iter().zip(lines) {
        out += &format!("| {} | {} |\n", row.operation, line.join(" | "));
    }
    out
}

impl Row {
    pub(super) fn has_failure(&self) -> bool {
        self.cells.iter().any(|cell| matches!(cell, Cell::Failed(_)))
    }
}

impl Cell {
    fn text(&self) -> String {
        match self {
            Cell::Absent => String::new(),
            Cell::Failed(why) => format!("FAILED: {}", why.trim().replace(['|', '\n'], " ")),
            Cell::Measured(samples) => {
                let cpu_us = middle(samples.iter().map(|sample| sample.cpu_us)).unwrap_or(f64::NAN);
                let median_ms = middle(samples.iter().map(|sample| sample.median_ms)).unwrap_or(f64::NAN);
                format!("{cpu_us:.0} / {median_ms:.2}")
            }
        }
    }

    /// The medians of the ratios of each round. Its turns are close in time, so a change of the machine's speed cancels out.
    fn ratio_to(&self, baseline: &Cell) -> Option<String> {
        let (Cell::Measured(own), Cell::Measured(baseline)) = (self, baseline) else { return None };
        let cpu = middle(own.iter().zip(baseline).map(|(own, baseline)| own.cpu_us / baseline.cpu_us))?;
        let time = middle(own.iter().zip(baseline).map(|(own, baseline)| own.median_ms / baseline.median_ms))?;
        Some(format!("{cpu:.2} / {time:.2}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(cpu_us: [f64; 3]) -> Cell {
        Cell::Measured(cpu_us.into_iter().map(|cpu_us| Sample { cpu_us, median_ms: 1.5, count: 1 }).collect())
    }

    #[test]
    fn a_build_is_compared_with_its_baseline_round_by_round_unless_one_has_failed() {
        let ours = |is_baseline| Contender::Ours { program: "x".into(), nodes: 1, is_baseline };
        let (before, now) = (|| measured([100.0, 400.0, 200.0]), || measured([50.0, 200.0, 180.0]));
        let rows = [
            Row { operation: "a", cells: vec![Cell::Absent, before(), now()] },
            Row { operation: "b", cells: vec![before(), Cell::Failed("x|y\n".into()), now()] },
        ];
        let expected = "\
| operation | Mosquitto | one node, baseline | one node | ÷ baseline |
| --- | ---: | ---: | ---: | ---: |
| a |  | 200 / 1.50 | 180 / 1.50 | 0.50 / 1.00 |
| b | 200 / 1.50 | FAILED: x y | 180 / 1.50 |  |
";
        assert_eq!(markdown(&[Contender::Mosquitto, ours(true), ours(false)], &rows), expected);
        assert!(!rows[0].has_failure() && rows[1].has_failure());
    }
}
