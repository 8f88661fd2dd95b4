//! The recorded interface, `interface.txt`, may lose an entry only if this release's page in `docs/src/upgrading` lists it under "Removed
//! names". `UPDATE_INTERFACE=1` adds new entries, and removes the listed ones.

mod plugin;
mod programs;
mod running;
mod schemas;

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::Command;

use mqtt_test_support::interface::{
    Interface, RECORD, assert_listed_as_removed, in_repository, is_of_bridge, read, removed_names, unnamed,
};
use mqtt_test_support::releases::{Release, check_version};

#[test]
fn the_recorded_interface_loses_only_what_is_listed_as_removed() {
    let mut interface = Interface::default();
    programs::add(&mut interface);
    plugin::add(&mut interface);
    schemas::add(&mut interface);
    running::add(&mut interface);
    interface.check(|entry| !is_of_bridge(entry));
}

/// The test above would not notice an entry that is removed from both the product and the record.
#[test]
#[ignore = "e2e/test upgrade"]
fn the_record_has_every_entry_of_the_last_release_unless_it_is_listed_as_removed() {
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
    assert_listed_as_removed(&gone);
}

#[test]
fn the_list_names_an_entry_by_its_last_words_in_backticks() {
    let list = "- `spec.tls`, `ctl top --sort`, `mqtt_old`, `limits` or `seconds`, plain, `a.b: 1`";
    let named =
        ["resource K v1 spec.tls", "resource K v1 spec.tls.name", "flag p ctl top --sort", "metric mqtt_old gauge"];
    let others =
        ["resource K v1 spec.tls2", "flag p ctl list --sort", "key limits.stall_seconds", "key plain", "key a.b"];
    assert_eq!(unnamed(&[&named[..], &others].concat(), list), others);
}

#[test]
fn the_list_names_a_counter_as_its_samples_do() {
    let gone = ["metric mqtt_a counter", "metric mqtt_b_total counter", "metric mqtt_c gauge"];
    assert_eq!(unnamed(&gone, "`mqtt_a_total`, `mqtt_b_total`, `mqtt_c_total`"), ["metric mqtt_c gauge"]);
}

#[test]
fn a_name_elsewhere_on_the_page_excuses_no_removal() {
    let gone = ["key before", "key listed", "key after"];
    let page = "# Page\n\n`before`\n\n## Removed names\n\n- `listed`\n\n## Other\n\n`after`\n";
    assert_eq!(unnamed(&gone, removed_names(page)), ["key before", "key after"]);
    assert_eq!(unnamed(&gone, removed_names(&page.replace("Removed names", "Clients"))), gone);
}

#[test]
fn the_version_names_the_release_and_the_commit() {
    check_version(env!("CARGO_BIN_EXE_mqtt-broker"), "mqtt-broker", option_env!("MQTT_COMMIT"));
}

#[test]
fn an_undeclared_field_counts_only_directly_below_an_open_one() {
    let mut interface = Interface::default();
    for entry in ["spec", "spec.open", "spec.open.*", "spec.open.closed"] {
        interface.add(entry.to_owned());
    }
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
