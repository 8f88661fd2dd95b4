//! Which seeds a scenario runs with: first those that ever failed, which `seeds.txt` keeps, then new ones.
//!
//! [`mqtt_test_support::seeds`] has the variables that ask for others. With `SIMULATION_MINUTES`, no new seed begins after so long,
//! and without `SIMULATION_SEEDS` they are seeds that nobody has tried.
//!
//! Simulated nodes die in the middle of everything, and leave some megabytes behind each time. So each [`PART`] of many seeds has a
//! process of its own: a night needs no more memory than a minute.

use std::ops::Range;
use std::panic::catch_unwind;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use mqtt_test_support::seeds::asked;

/// A run that finds so many failures has said enough.
const FAILURES_MAX: usize = 10;

/// How many seeds one process tries, if there are more.
const PART: u64 = 25;
/// Set for a process that tries a part.
const IS_PART: &str = "SIMULATION_PART";

/// The seeds to run; unless others are asked for, `count`.
pub(crate) fn seeds(count: u64) -> Range<u64> {
    asked().unwrap_or(1..1 + count)
}

/// The seeds with which `test` has failed before.
fn failed_before(test: &str) -> Vec<u64> {
    let lines = include_str!("seeds.txt").lines().filter_map(|line| line.split('#').next()?.split_once(' '));
    lines.filter(|(name, _)| *name == test).map(|(_, seed)| seed.trim().parse().expect("a seed")).collect()
}

/// Seeds that are tried on all processors.
struct Trial {
    test: &'static str,
    until: Option<Instant>,
    failed: Mutex<Vec<u64>>,
}

impl Trial {
    fn has_failed(&self, seed: u64) {
        self.failed.lock().expect("nobody panics with it").push(seed);
    }

    /// Gives each of so many numbers to `attempt`; returns how many there were when it was over.
    #[expect(clippy::disallowed_methods, reason = "it is people who wait for it")]
    fn on_all_processors(&self, numbers: u64, attempt: impl Fn(u64) + Sync) -> u64 {
        let (next, tried) = (AtomicU64::new(0), AtomicU64::new(0));
        let threads = match std::env::var_os(IS_PART) {
            Some(_) => 1,
            None => std::thread::available_parallelism().map_or(1, |threads| threads.get()),
        };
        let goes_on = || {
            let failures = self.failed.lock().map_or(0, |failed| failed.len());
            failures < FAILURES_MAX && self.until.is_none_or(|until| Instant::now() < until)
        };
        std::thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(|| {
                    while goes_on() {
                        let number = next.fetch_add(1, Ordering::Relaxed);
                        if number >= numbers {
                            return;
                        }
                        attempt(number);
                        tried.fetch_add(1, Ordering::Relaxed);
                    }
                });
            }
        });
        tried.into_inner()
    }

    /// Tries seeds in another process. What it prints is shown if one fails.
    fn try_part(&self, seeds: Range<u64>) {
        let program = std::env::current_exe().expect("the path of this program");
        let tried = Command::new(program)
            .args(["--exact", self.test, "--include-ignored", "--nocapture"])
            .env("SIMULATION_SEEDS", format!("{}..{}", seeds.start, seeds.end))
            .env(IS_PART, "1")
            .env_remove("SIMULATION_MINUTES")
            .stdin(Stdio::null())
            .output()
            .expect("this program starts again");
        // A program that runs no test succeeds too.
        let (output, summary) =
            (String::from_utf8_lossy(&tried.stdout), format!("{}: {} seeds", self.test, seeds.end - seeds.start));
        if !tried.status.success() || !output.contains(&summary) {
            println!("{output}{}", String::from_utf8_lossy(&tried.stderr));
            self.has_failed(seeds.start);
        }
    }
}

/// Runs a scenario with each seed, on all processors; it panics where something is wrong.
#[expect(clippy::disallowed_methods, reason = "it is people who wait for it")]
pub(crate) fn try_all(test: &'static str, count: u64, scenario: impl Fn(u64) + Sync + std::panic::RefUnwindSafe) {
    let alone = [IS_PART, "SIMULATION_SEED"].into_iter().any(|name| std::env::var_os(name).is_some());
    let again = if alone { Vec::new() } else { failed_before(test) };
    let minutes =
        std::env::var("SIMULATION_MINUTES").ok().map(|minutes| minutes.parse::<u64>().expect("SIMULATION_MINUTES"));
    let until = minutes.map(|minutes| Instant::now() + Duration::from_secs(60 * minutes));
    let range = match until {
        Some(_) if !alone && std::env::var_os("SIMULATION_SEEDS").is_none() => rand::random::<u32>().into()..u64::MAX,
        _ => seeds(count),
    };
    let begun = Instant::now();
    let trial = Trial { test, until, failed: Mutex::default() };
    let attempt = |seed| {
        if catch_unwind(|| scenario(seed)).is_err() {
            let tier = if minutes.is_some() || std::env::var_os(IS_PART).is_some() { "e2e/soak" } else { "e2e/test" };
            eprintln!("seed {seed} failed, repeat it: SIMULATION_SEED={seed} ONLY={test} {tier} simulation");
            trial.has_failed(seed);
        }
    };
    let mut tried = trial.on_all_processors(again.len() as u64, |at| attempt(again[at as usize]));
    let new = range.end - range.start;
    tried += if new <= PART {
        trial.on_all_processors(new, |at| attempt(range.start + at))
    } else {
        let part = |at: u64| range.start + at * PART..range.end.min(range.start.saturating_add((at + 1) * PART));
        PART * trial.on_all_processors(new.div_ceil(PART), |at| trial.try_part(part(at)))
    };
    let failed = trial.failed.into_inner().expect("nobody panics with it");
    let per_minute = tried as f64 / begun.elapsed().as_secs_f64() * 60.0;
    println!("{test}: {tried} seeds, {per_minute:.0} a minute");
    if minutes.is_some() && range.end < u64::MAX && tried < new {
        println!("The time was up: {} of {new} seeds were NOT tried.", new - tried);
    }
    let what = if new <= PART { "seeds" } else { "parts that begin with these seeds" };
    assert!(failed.is_empty(), "{what} failed: {failed:?}; add each seed to tests/simulation/seeds.txt with its fix");
}
