//! The names in a data directory. It is measured many times a second, and may have too many queue segments to be listed that often.

use std::collections::{BTreeMap, BTreeSet};

use crate::disk::FileName;

/// The files that were there at the start or were made since, and were not removed.
#[derive(Default)]
pub(super) struct Inventory {
    /// The queue segments that were measured, with their lengths, which never change.
    measured: BTreeMap<FileName, u64>,
    measured_bytes: u64,
    others: BTreeSet<FileName>,
}

impl Inventory {
    pub(super) fn add(&mut self, file: FileName) {
        self.remove(file);
        self.others.insert(file);
    }

    pub(super) fn remove(&mut self, file: FileName) {
        self.measured_bytes -= self.measured.remove(&file).unwrap_or(0);
        self.others.remove(&file);
    }

    /// The bytes that are known, and the files that have to be measured.
    pub(super) fn to_measure(&self) -> (u64, Vec<FileName>) {
        (self.measured_bytes, self.others.iter().copied().collect())
    }

    /// Remembers the length of a file that keeps it.
    pub(super) fn measured(&mut self, file: FileName, length: u64) {
        if matches!(file, FileName::QueueSegment(..)) && self.others.remove(&file) {
            self.measured.insert(file, length);
            self.measured_bytes += length;
        }
    }
}
