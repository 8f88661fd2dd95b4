//! The simulation finds bugs that are planted: a judge that finds nothing proves nothing.
//!
//! `bugs.txt` has the bugs that were found, each with the seed that found it last. The test looks for these, and begins with that
//! seed: it finds the bug at once, unless the histories have changed since. `BUGS=all` looks for every bug that can be planted,
//! `BUGS=name,…` for those of these names. `UPDATE_BUGS=1` writes what they find into the file.

use std::panic::catch_unwind;
use std::sync::Mutex;

use mqtt_model::faults::{self, Bug};

use crate::{chaos, clocks, groups, k1, k3, k6, k10, k14, k16, k19, k20, k21, links, pauses, space};

/// Each bug is found within so many seeds.
const SEEDS: u64 = 200;

/// Histories that are made for one bug: chaos seldom gets there. Each panics if something is wrong.
const STAGED: [(Bug, fn(u64)); 29] = [
    (Bug::ForgetVote, groups::votes_of_a_node_that_dies),
    (Bug::VoteFromEmptyReplica, groups::vote_of_a_node_without_its_disk),
    (Bug::ForgetLeases, k1::deaths_of_borrowers),
    (Bug::ForgetForwards, k6::messages_for_brokers_out_of_reach),
    (Bug::SubackBeforeRoutes, k6::messages_right_after_a_suback),
    (Bug::IgnoreLease, k3::brokers_that_stood_still),
    (Bug::ServeRevoked, pauses::takeovers_during_pauses),
    (Bug::IgnoreChecksums, k10::damage_to_a_log),
    (Bug::TrustWallClock, clocks::jumps_of_clocks),
    (Bug::LoseSegment, k14::blackout_with_a_backlog),
    (Bug::RepeatSegment, k14::blackout_with_a_backlog),
    (Bug::SkipSegmentSync, k14::blackout_with_a_backlog),
    (Bug::ForgetGroupLeases, k14::blackout_with_a_backlog),
    (Bug::CutAnywhere, k16::cuts_between_busy_shards),
    (Bug::LosePresence, k19::devices_under_faults),
    (Bug::ReadStaleUsers, k20::users_under_faults),
    (Bug::RevokeLocally, k20::users_under_faults),
    (Bug::ForgetWithheld, k21::rights_under_faults),
    (Bug::SendWithheld, k21::rights_under_faults),
    (Bug::CountEveryCopy, space::everything_in_one_store),
    (Bug::KeepHistory, space::everything_in_one_store),
    (Bug::SkipPreVote, links::a_node_that_flaps),
    (Bug::SkipProbation, links::a_node_that_flaps),
    (Bug::OverfillDeadLetters, space::dead_letters_beyond_the_store),
    (Bug::RefuseReplacements, space::holders_of_every_kind),
    (Bug::HideCopies, space::live_clients_beside_absent_ones),
    (Bug::DropWhenFull, space::queues_that_overflow_by_dropping),
    (Bug::NeverResume, space::queues_that_overflow_by_dropping),
    (Bug::OvertakeHeld, space::queues_that_overflow_by_dropping),
];

fn chaos(seed: u64) {
    assert_eq!(chaos::run(seed).0.violations(), []);
}

/// Whether a history shows that something is wrong.
fn shows(history: fn(u64), bug: Option<Bug>, seed: u64) -> bool {
    faults::plant(bug);
    let wrong = catch_unwind(|| history(seed)).is_err();
    faults::plant(None);
    wrong
}

/// The seed that found each bug last.
fn found_by(bug: Bug) -> Option<u64> {
    let lines = include_str!("bugs.txt").lines().filter_map(|line| line.split_once(' '));
    lines.into_iter().find(|(name, _)| *name == bug.name())?.1.trim().parse().ok()
}

/// The first seed that finds a bug, and finds nothing without it.
fn search(bug: Bug) -> Option<u64> {
    let history = STAGED.into_iter().find(|(other, _)| *other == bug).map_or(chaos as fn(u64), |(_, history)| history);
    let mut seeds = found_by(bug).into_iter().chain(1..=SEEDS);
    seeds.find(|seed| shows(history, Some(bug), *seed) && !shows(history, None, *seed))
}

#[test]
#[ignore = "e2e/soak bugs"]
fn planted_bugs_are_found() {
    let asked = std::env::var("BUGS").ok();
    let is_asked = |bug: &Bug| match asked.as_deref() {
        None => found_by(*bug).is_some(),
        Some(names) => names == "all" || names.split(',').any(|name| name == bug.name()),
    };
    let left = Mutex::new(Bug::ALL.iter().copied().filter(is_asked).collect::<Vec<_>>());
    let results = Mutex::new(Vec::new());
    let threads = std::thread::available_parallelism().map_or(1, |threads| threads.get());
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                loop {
                    let Some(bug) = left.lock().expect("nobody panics with it").pop() else { return };
                    let seed = search(bug);
                    println!("{}: {seed:?}", bug.name());
                    results.lock().expect("nobody panics with it").push((bug, seed));
                }
            });
        }
    });
    let results = results.into_inner().expect("nobody panics with it");
    if std::env::var_os("UPDATE_BUGS").is_some() {
        write(&results);
    }
    let missed: Vec<_> = results.iter().filter(|(_, seed)| seed.is_none()).map(|(bug, _)| bug.name()).collect();
    assert!(missed.is_empty(), "not found within {SEEDS} seeds: {missed:?}");
}

fn write(results: &[(Bug, Option<u64>)]) {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/simulation/bugs.txt");
    let seed = |bug: Bug| match results.iter().find(|(other, _)| *other == bug) {
        Some((_, seed)) => *seed,
        None => found_by(bug),
    };
    let lines = Bug::ALL.iter().copied().filter_map(|bug| Some(format!("{} {}\n", bug.name(), seed(bug)?)));
    std::fs::write(path, lines.collect::<String>()).expect("tests/simulation/bugs.txt is written");
}
