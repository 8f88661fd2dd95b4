//! The names in a data directory. It is measured many times a second, and may have too many queue segments to be listed that often.

use std::collections::BTreeSet;

use crate::disk::FileName;

/// The files that were there at the start or were made since, and were not removed.
#[derive(Default)]
pub(super) struct Inventory {
    /// The files whose [names tell their lengths](FileName::length).
    fixed: BTreeSet<FileName>,
    fixed_bytes: u64,
    others: BTreeSet<FileName>,
}

impl Inventory {
    pub(super) fn add(&mut self, file: FileName) {
        match file.length() {
            Some(length) => self.fixed_bytes += if self.fixed.insert(file) { length } else { 0 },
            None => drop(self.others.insert(file)),
        }
    }

    pub(super) fn remove(&mut self, file: FileName) {
        match file.length() {
            Some(length) => self.fixed_bytes -= if self.fixed.remove(&file) { length } else { 0 },
            None => drop(self.others.remove(&file)),
        }
    }

    /// The bytes that are known, and the files that have to be measured.
    pub(super) fn to_measure(&self) -> (u64, Vec<FileName>) {
        (self.fixed_bytes, self.others.iter().copied().collect())
    }
}
