//! Runs the operator for hundreds of steps against a simulated cluster with random faults: requests fail, answers are
//! lost, caches are outdated, watches end, brokers do not answer, pods die, and the resource changes. The invariants
//! are checked after every step. When the faults end, the operator must reach the desired state and then write nothing
//! more.

mod brokers;
mod by_watches;
mod deletions;
mod edits;
mod manual;
mod queues;
mod world;

use std::ops::Range;

/// Steps with faults.
const STEPS: u32 = 150;

/// The seeds to run.
fn seeds(unasked: Range<u64>) -> Range<u64> {
    mqtt_test_support::seeds::asked().unwrap_or(unasked)
}

/// Prints the command that repeats this seed, if the test fails.
struct Repeatable {
    test: &'static str,
    seed: u64,
}

impl Drop for Repeatable {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let Self { test, seed } = self;
            eprintln!("seed {seed} failed, repeat it: SIMULATION_SEED={seed} ONLY={test} e2e/test reconciles");
        }
    }
}
