//! How often something has happened, by its reason.

use std::collections::BTreeMap;
use std::fmt;

#[derive(Default)]
pub(super) struct Reasons(BTreeMap<String, u32>);

impl Reasons {
    pub(super) fn count(&mut self, reason: &str) {
        *self.0.entry(reason.to_owned()).or_default() += 1;
    }

    pub(super) fn total(&self) -> u32 {
        self.0.values().sum()
    }
}

impl fmt::Display for Reasons {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let each = Vec::from_iter(self.0.iter().map(|(reason, count)| format!("{count} {reason}")));
        if each.is_empty() { f.write_str("0") } else { write!(f, "{} ({})", self.total(), each.join("; ")) }
    }
}
