//! Runs every scenario with every available broker, round by round, with one broker at a time on its core.

use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use crate::broker::Broker;
use crate::figure::{Figure, median};
use crate::load::Load;
use crate::report::{Line, Report};
use crate::scenario::{Kind, Scenario};
use crate::{idle, latency, load, trie};

/// The core of the broker.
pub const BROKER_CORE: usize = 0;
/// The core of the load generator.
pub const LOAD_CORE: usize = 1;
/// Makes the allocator return memory at once, so that resident memory equals used memory.
const GIVE_BACK_AT_ONCE: (&str, &str) = ("_RJEM_MALLOC_CONF", "dirty_decay_ms:0,muzzy_decay_ms:0");

/// The parameters of a run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The brokers.
    pub brokers: Vec<Broker>,
    /// The scenarios.
    pub scenarios: Vec<Scenario>,
    /// Duration of the warm-up.
    pub warm_up: Duration,
    /// Duration of each measurement.
    pub measure: Duration,
    /// Number of rounds; the median counts.
    pub rounds: usize,
    /// Number of filters in the trie.
    pub filters: u64,
}

/// Runs all measurements. The report names brokers that are missing or have failed.
pub fn run(plan: &Plan) -> Report {
    let (mut there, mut missing) = (Vec::new(), Vec::new());
    for broker in &plan.brokers {
        match broker.missing() {
            None => there.push(broker),
            Some(why) => missing.push((broker.name(), why)),
        }
    }
    let mut lines = Vec::new();
    for scenario in &plan.scenarios {
        let part: Vec<&Broker> = there.iter().copied().filter(|broker| broker.takes_part(scenario)).collect();
        let able: Vec<&Broker> = part.iter().copied().filter(|broker| broker.cannot(scenario).is_none()).collect();
        let mut results: Vec<Vec<Result<Figure>>> = able.iter().map(|_| Vec::new()).collect();
        // Round by round, so that a slow moment of the machine affects all brokers alike.
        for round in 1..=plan.rounds {
            for (broker, results) in able.iter().zip(&mut results) {
                eprintln!("{}: {}, round {round} of {}", scenario.name, broker.name(), plan.rounds);
                results.push(measure(broker, scenario, plan));
            }
        }
        for (broker, results) in able.iter().zip(results) {
            lines.push(Line { scenario: *scenario, broker: broker.name(), result: settle(results) });
        }
        for broker in &part {
            if let Some(why) = broker.cannot(scenario) {
                lines.push(Line { scenario: *scenario, broker: broker.name(), result: Err(why.into()) });
            }
        }
    }
    Report { lines, missing, rounds: plan.rounds, measure: plan.measure }
}

/// Measures one scenario with a newly started broker.
fn measure(broker: &Broker, scenario: &Scenario, plan: &Plan) -> Result<Figure> {
    let start = || broker.start(BROKER_CORE, scenario);
    let warm_up = plan.warm_up + broker.extra_warm_up();
    Ok(match scenario.kind {
        Kind::Closed(load) => {
            let running = start()?;
            let load = Load { without_wildcards: *broker == Broker::Floor, ..load };
            let cpu_time = || running.cpu_time();
            Figure::Throughput(load::run(&running.nodes, load, warm_up, plan.measure, cpu_time)?)
        }
        Kind::Rate(rate) => {
            let running = start()?;
            latency::run(&running.nodes, running.folder(), rate, warm_up, plan.measure, || running.cpu_time())?
        }
        Kind::Idle(connections) => {
            let running = start()?;
            idle::run(&running.nodes, connections, warm_up, || running.memory())?
        }
        Kind::Rest => {
            let running = start()?;
            idle::rest(warm_up, plan.measure, || running.cpu_time())?
        }
        Kind::Trie { wildcards } => Figure::Trie(trie_of_its_own_process(plan.filters, wildcards)?),
    })
}

/// Measures the trie in a separate process, whose memory is only the trie's.
fn trie_of_its_own_process(filters: u64, wildcards: bool) -> Result<crate::figure::Trie> {
    let output = Command::new("taskset")
        .arg("-c")
        .arg(BROKER_CORE.to_string())
        .arg(std::env::current_exe()?)
        .args(["trie", "--filters"])
        .arg(filters.to_string())
        .args(wildcards.then_some("--wildcards"))
        .env(GIVE_BACK_AT_ONCE.0, GIVE_BACK_AT_ONCE.1)
        .stdin(Stdio::null())
        .stderr(Stdio::inherit())
        .output()
        .context("starting this program again")?;
    ensure!(output.status.success(), "the trie's process: {}", output.status);
    trie::from_line(&String::from_utf8_lossy(&output.stdout))
}

/// The median; if any round has failed, so has the measurement.
fn settle(results: Vec<Result<Figure>>) -> Result<Figure, String> {
    let figures = results.into_iter().collect::<Result<Vec<_>>>().map_err(|error| format!("{error:#}"))?;
    median(&figures).ok_or_else(|| "no rounds".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_failed_round_fails_the_whole() {
        let good = || Ok(Figure::Memory(1.0));
        assert_eq!(settle(vec![good(), good()]), Ok(Figure::Memory(1.0)));
        assert_eq!(settle(vec![good(), Err(anyhow::anyhow!("gone"))]), Err("gone".into()));
        assert!(settle(Vec::new()).is_err());
    }
}
