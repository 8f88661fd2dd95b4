//! The recorded interface, `interface.txt`, may only grow. `UPDATE_INTERFACE=1` adds new entries and never removes one.

mod programs;
mod running;
mod schemas;

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use mqtt_test_support::releases::{Release, check_version};

const RECORD: &str = "broker/tests/compatibility/interface.txt";

/// What this tree offers.
#[derive(Default)]
struct Interface {
    entries: BTreeSet<String>,
}

impl Interface {
    fn add(&mut self, entry: String) {
        self.entries.insert(entry);
    }

    /// Whether an entry is declared, or the nearest declared field above it is open: `FIELD.*` takes undeclared fields.
    fn has(&self, entry: &str) -> bool {
        let mut above = entry.rmatch_indices(['.', '[', '=']).map(|(at, _)| &entry[..at]);
        let nearest = above.find(|above| self.entries.contains(*above));
        self.entries.contains(entry) || nearest.is_some_and(|nearest| self.entries.contains(&format!("{nearest}.*")))
    }
}

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

fn read(path: &str) -> String {
    std::fs::read_to_string(in_repository(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

#[test]
fn the_recorded_interface_only_grows() {
    let mut interface = Interface::default();
    programs::add(&mut interface);
    schemas::add(&mut interface);
    running::add(&mut interface);

    let record = read(RECORD);
    let (comments, entries): (Vec<&str>, Vec<&str>) = record.lines().partition(|line| line.starts_with('#'));
    let recorded: BTreeSet<&str> = entries.into_iter().collect();
    let mut new: Vec<&str> =
        interface.entries.iter().map(String::as_str).filter(|entry| !recorded.contains(entry)).collect();
    if std::env::var_os("UPDATE_INTERFACE").is_some() {
        let all: BTreeSet<&str> = recorded.iter().copied().chain(new.drain(..)).collect();
        let text: String = comments.into_iter().chain(all).map(|line| format!("{line}\n")).collect();
        std::fs::write(in_repository(RECORD), text).unwrap();
    }
    let gone: Vec<&str> = recorded.into_iter().filter(|entry| !interface.has(entry)).collect();
    assert!(gone.is_empty(), "users rely on these entries of {RECORD}; restore them:\n{}", gone.join("\n"));
    assert!(new.is_empty(), "{RECORD} lacks these entries; run this test with UPDATE_INTERFACE=1:\n{}", new.join("\n"));
}

/// The test above would not notice an entry that is removed from both the product and the record.
#[test]
#[ignore = "e2e/test upgrade"]
fn the_record_has_every_entry_of_the_last_release() {
    let (release, record) = (Release::last(), read(RECORD));
    let history = std::env::var_os("MQTT_HISTORY").map_or_else(|| in_repository("."), PathBuf::from);
    let git = |arguments: [&str; 2]| Command::new("git").current_dir(&history).args(arguments).output().unwrap();
    if !git(["ls-tree", release.commit]).status.success() {
        // Not by `eprintln`, whose output is hidden when a test passes.
        let notice = format!("SKIPPED: the interface of release {}, which the history lacks\n", release.name);
        std::io::stderr().write_all(notice.as_bytes()).unwrap();
        return;
    }
    let released = String::from_utf8(git(["show", &format!("{}:{RECORD}", release.commit)]).stdout).unwrap();
    assert!(!released.is_empty(), "release {} has no {RECORD}", release.name);
    let recorded: BTreeSet<&str> = record.lines().collect();
    let gone: Vec<&str> = released.lines().filter(|line| !line.starts_with('#') && !recorded.contains(line)).collect();
    assert!(gone.is_empty(), "{RECORD} has lost these entries of release {}:\n{}", release.name, gone.join("\n"));
}

#[test]
fn the_version_names_the_release_and_the_commit() {
    check_version(env!("CARGO_BIN_EXE_mqtt-broker"), "mqtt-broker", option_env!("MQTT_COMMIT"));
}

#[test]
fn an_undeclared_field_counts_only_directly_below_an_open_one() {
    let entries = ["spec", "spec.open", "spec.open.*", "spec.open.closed"].map(str::to_owned).into();
    let interface = Interface { entries };
    for (entry, is_there) in [
        ("spec.open.closed", true),
        ("spec.open.any.thing", true),
        ("spec.open[].name", true),
        ("spec.open.closed.any", false),
        ("spec.opener", false),
        ("spec.gone", false),
    ] {
        assert_eq!(interface.has(entry), is_there, "{entry}");
    }
}
