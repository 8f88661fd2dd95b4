//! Whether a column that the import does not know may say who is disabled.

use super::cells;
use super::header::plain;

/// The headings of a column that numbers the rows. Its only values may be 0 and 1.
const NUMBERING: [&str; 6] = ["no", "nr", "id", "number", "row", "index"];
/// The headings under which a single refusal is enough, however many other values there are.
const OF_STATES: [&str; 6] = ["status", "state", "enabled", "isenabled", "active", "isactive"];

/// What the cells of a column have, apart from the blank ones.
#[derive(Default)]
pub(super) struct Tally {
    values: usize,
    /// The values such as yes and no.
    states: usize,
    has_refusal: bool,
    has_zero: bool,
    /// A number such as 2 shows that 0 is a number too.
    has_other_number: bool,
}

impl Tally {
    pub(super) fn add(&mut self, cell: &str) {
        if cells::is_blank(cell) {
            return;
        }
        let (is_state, number) = (cells::is_state(cell), cell.parse::<f64>().ok().filter(|number| number.is_finite()));
        self.values += 1;
        self.states += usize::from(is_state);
        self.has_refusal |= number.is_none() && cells::is_refusal(cell);
        self.has_zero |= number == Some(0.0);
        self.has_other_number |= number.is_some() && !is_state;
    }

    pub(super) fn may_disable(&self, heading: &str) -> bool {
        let name = plain(heading);
        if self.values == 0 || heading == "#" || NUMBERING.contains(&&*name) {
            return false;
        }
        let refuses = self.has_refusal || self.has_zero && !self.has_other_number;
        self.states == self.values
            || refuses && (self.states * 2 >= self.values || OF_STATES.contains(&&*name))
            || cells::BARRED.split(' ').any(|word| name.contains(word))
    }
}
