//! What the programs offer to their users, and its comparison with the record.

mod help;
mod variables;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::releases::Release;

pub const RECORD: &str = "broker/tests/compatibility/interface.txt";
/// The folder with a page of upgrade steps for each release.
const UPGRADE_PAGES: &str = "docs/src/upgrading";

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
        let mut gone: Vec<&str> = recorded.iter().copied().filter(|entry| is_own(entry) && !self.has(entry)).collect();
        assert_listed_as_removed(&gone);
        if std::env::var_os("UPDATE_INTERFACE").is_some() {
            let all: BTreeSet<&str> =
                recorded.into_iter().filter(|entry| !gone.contains(entry)).chain(new.drain(..)).collect();
            let text: String = comments.into_iter().chain(all).map(|line| format!("{line}\n")).collect();
            std::fs::write(in_repository(RECORD), text).unwrap();
            gone.clear();
        }
        assert!(
            gone.is_empty(),
            "{RECORD} still has these entries; run this test with UPDATE_INTERFACE=1:\n{}",
            gone.join("\n")
        );
        assert!(
            new.is_empty(),
            "{RECORD} lacks these entries; run this test with UPDATE_INTERFACE=1:\n{}",
            new.join("\n")
        );
    }
}

/// Fails unless the upgrade page of a release after the last one lists each of these entries, which are gone.
#[track_caller]
pub fn assert_listed_as_removed(gone: &[&str]) {
    let files = std::fs::read_dir(in_repository(UPGRADE_PAGES)).unwrap();
    let files = files.map(|file| file.unwrap().file_name().into_string().unwrap());
    let is_unreleased = |file: &String| {
        file.strip_suffix(".md").is_some_and(|number| Release::all().all(|release| release.name != number))
    };
    let pages: Vec<String> = files.filter(is_unreleased).map(|file| read(&format!("{UPGRADE_PAGES}/{file}"))).collect();
    let unnamed = unnamed(gone, &pages.iter().map(|page| removed_names(page)).collect::<String>());
    assert!(
        unnamed.is_empty(),
        "users rely on these entries of {RECORD}; restore them, or name each in backticks under \"Removed names\" \
         on this release's page in {UPGRADE_PAGES}:\n{}",
        unnamed.join("\n")
    );
}

/// The section "Removed names" of an upgrade page; empty if it has none. The steps elsewhere on the page also name what stays.
pub fn removed_names(page: &str) -> &str {
    let rest = page.split_once("\n## Removed names\n").map_or("", |(_, rest)| rest);
    rest.split_once("\n## ").map_or(rest, |(section, _)| section)
}

/// The entries that `list` does not name. Code in backticks names an entry that ends with its words, and all that was below that entry.
pub fn unnamed<'e>(gone: &[&'e str], list: &str) -> Vec<&'e str> {
    let code: Vec<String> = list.split('`').skip(1).step_by(2).map(|words| format!(" {words}")).collect();
    let is_in_code = |name: &str| code.iter().any(|words| name.ends_with(words));
    let is_named = |entry: &&str| match entry.rsplit_once(' ').filter(|_| entry.starts_with("metric ")) {
        // The last word of a metric is its type. Users know a counter by the name of its samples.
        Some((name, "counter")) => is_in_code(name) || is_in_code(&format!("{name}_total")),
        Some((name, _)) => is_in_code(name),
        None => is_in_code(entry),
    };
    let named: Vec<&str> = gone.iter().copied().filter(is_named).collect();
    let covers = |above: &str, entry: &str| {
        entry.strip_prefix(above).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[', '=', ' ']))
    };
    gone.iter().copied().filter(|entry| !named.iter().any(|above| covers(above, entry))).collect()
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
