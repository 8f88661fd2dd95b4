//! What the programs offer to their users, and its comparison with the record.

mod help;
mod variables;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

pub const RECORD: &str = "broker/tests/compatibility/interface.txt";

/// What this tree offers.
#[derive(Default)]
pub struct Interface {
    entries: BTreeSet<String>,
}

impl Interface {
    pub fn add(&mut self, entry: String) {
        self.entries.insert(entry);
    }

    /// Whether an entry is declared, or the nearest declared field above it is open: `FIELD.*` takes undeclared fields.
    pub fn has(&self, entry: &str) -> bool {
        let mut above = entry.rmatch_indices(['.', '[', '=']).map(|(at, _)| &entry[..at]);
        let nearest = above.find(|above| self.entries.contains(*above));
        self.entries.contains(entry) || nearest.is_some_and(|nearest| self.entries.contains(&format!("{nearest}.*")))
    }

    /// Fails if an entry is not recorded, or if one is missing among the recorded ones that `is_own` selects.
    pub fn check(&self, is_own: impl Fn(&str) -> bool) {
        let record = read(RECORD);
        let (comments, entries): (Vec<&str>, Vec<&str>) = record.lines().partition(|line| line.starts_with('#'));
        let recorded: BTreeSet<&str> = entries.into_iter().collect();
        let mut new: Vec<&str> =
            self.entries.iter().map(String::as_str).filter(|entry| !recorded.contains(entry)).collect();
        if std::env::var_os("UPDATE_INTERFACE").is_some() {
            let all: BTreeSet<&str> = recorded.iter().copied().chain(new.drain(..)).collect();
            let text: String = comments.into_iter().chain(all).map(|line| format!("{line}\n")).collect();
            std::fs::write(in_repository(RECORD), text).unwrap();
        }
        let gone: Vec<&str> = recorded.into_iter().filter(|entry| is_own(entry) && !self.has(entry)).collect();
        assert!(gone.is_empty(), "users rely on these entries of {RECORD}; restore them:\n{}", gone.join("\n"));
        assert!(
            new.is_empty(),
            "{RECORD} lacks these entries; run this test with UPDATE_INTERFACE=1:\n{}",
            new.join("\n")
        );
    }
}

/// Whether the tests of the bridge check this entry. Cargo builds that program only for them.
pub fn is_of_bridge(entry: &str) -> bool {
    entry.split(' ').nth(1).is_some_and(|name| name == "mqtt-bridge" || name.starts_with("mqtt_bridge_"))
}

pub fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(path)
}

pub fn read(path: &str) -> String {
    std::fs::read_to_string(in_repository(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}
