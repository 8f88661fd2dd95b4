//! Parts of the broker execute as many instructions for a message as `record.txt` says.
//!
//! Each part is a test in [`parts`]. This program runs itself under callgrind for each, which counts only within [`counted`].

#![allow(clippy::unwrap_used, missing_docs)]

mod parts;
#[path = "../../../bench/src/instructions/record.rs"]
pub mod record;

use std::process::Command;
use std::{env, fs};

const PARTS: [&str; 5] = ["codec", "trie", "shard_apply", "log_append", "link_frame"];
/// Messages that each part handles: so many that the luck of hash tables with their random seeds evens out.
const MESSAGES: usize = 4096;
/// A count may be so many times the recorded one.
const GROWTH_MAX: f64 = 1.03;

const RECORD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/instructions/record.txt");
const RENEW: &str = "UPDATE_INSTRUCTIONS=1 ONLY=no_part_costs e2e/soak instructions";

#[test]
#[ignore = "e2e/soak instructions"]
fn no_part_costs_more_instructions_than_recorded() {
    let counts: record::Counts = PARTS.into_iter().map(|part| (part.to_owned(), count(part))).collect();
    let text = record::to_text(&counts);
    print!("{text}");
    if env::var_os("UPDATE_INSTRUCTIONS").is_some() {
        fs::write(RECORD, format!("# Instructions for each message.\n# Renew: {RENEW}\n{text}")).unwrap();
    }
    let recorded = record::from_text(&fs::read_to_string(RECORD).unwrap()).unwrap();
    let wrong = record::judge(&counts, &recorded, |_| GROWTH_MAX);
    assert!(wrong.is_empty(), "{}\nif this is meant: {RENEW}", wrong.join("\n"));
}

/// The instructions of a part for each message.
fn count(part: &str) -> u64 {
    let folder = tempfile::tempdir().unwrap();
    let run = Command::new("valgrind")
        .args(["--tool=callgrind", "--toggle-collect=counted_by_callgrind", "--callgrind-out-file=counts"])
        .arg(env::current_exe().unwrap())
        .args(["--exact", &format!("parts::{part}"), "--nocapture"])
        .current_dir(folder.path())
        .output()
        .expect("valgrind starts; Debian's package has the same name");
    assert!(run.status.success(), "{part}: {}", String::from_utf8_lossy(&run.stderr));
    let total = record::total(&fs::read_to_string(folder.path().join("counts")).unwrap()).unwrap();
    assert!(total > 0, "{part}: there is no such test, or callgrind saw no call of `counted` in it");
    total / MESSAGES as u64
}

/// Callgrind finds this function by its name, which the optimizer must leave as it is.
#[inline(never)]
#[unsafe(export_name = "counted_by_callgrind")]
fn counted(work: &mut dyn FnMut()) {
    work();
    // Otherwise the call would become a jump out of this function.
    std::hint::black_box(work);
}
