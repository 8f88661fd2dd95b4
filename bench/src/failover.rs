//! Measures the time from the loss of one of three nodes until every shard acknowledges a stored message again.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use crate::bars::Bar;
use crate::cluster;
use crate::figure::percentile;
use crate::publisher::{self, Publisher};
use crate::running::Running;

/// The cluster rests before each fault; for a random time, so that faults come at any moment between two heartbeats.
const REST_MS: std::ops::Range<u64> = 1_000..2_000;

/// A way to lose a node and to get it back, and the targets for it.
struct Fault {
    signal: &'static str,
    begin: fn(&mut Running, usize) -> Result<()>,
    end: fn(&mut Running, usize) -> Result<()>,
    median_ms_max: f64,
    worst_ms_max: f64,
}

const FAULTS: [Fault; 2] = [
    Fault {
        signal: "SIGKILL",
        begin: Running::stop,
        end: Running::start_again,
        median_ms_max: 50.0,
        worst_ms_max: 200.0,
    },
    Fault {
        signal: "SIGSTOP",
        begin: Running::freeze,
        end: Running::thaw,
        median_ms_max: 1_200.0,
        worst_ms_max: 2_000.0,
    },
];

/// Kills a node so many times, then freezes one as often, each node in turn.
pub fn run(cluster: &mut Running, rounds: usize) -> Result<Vec<Bar>> {
    ensure!(rounds > 0, "no rounds, no result");
    let mut bars = Vec::new();
    for fault in FAULTS {
        let mut taken_ns = Vec::with_capacity(rounds);
        for round in 0..rounds {
            let (lost, survivor) = parts(round, cluster.nodes.len());
            let name = format!("{} of node {lost}, round {} of {rounds}", fault.signal, round + 1);
            let (taken, disconnected) = fault.measure(cluster, lost, survivor).with_context(|| name.clone())?;
            eprintln!("{name}: {taken:.1?}{}", if disconnected { ", and the client was disconnected" } else { "" });
            taken_ns.push(taken.as_nanos() as u64);
        }
        taken_ns.sort_unstable();
        for (which, share, wanted) in [("median", 0.5, fault.median_ms_max), ("worst", 1.0, fault.worst_ms_max)] {
            bars.push(Bar {
                what: format!("{}: ms until every shard stores again, {which} of {rounds}", fault.signal),
                at_least: false,
                wanted: Some(wanted),
                measured: Some(percentile(&taken_ns, share) as f64 / 1e6),
            });
        }
    }
    Ok(bars)
}

/// The node that is lost in a round, and the one that has the client.
fn parts(round: usize, nodes: usize) -> (usize, usize) {
    (round % nodes, (round + 1 + round / nodes % (nodes - 1)) % nodes)
}

impl Fault {
    /// How long a client of `survivor` waits, and whether it is disconnected meanwhile.
    fn measure(&self, cluster: &mut Running, lost: usize, survivor: usize) -> Result<(Duration, bool)> {
        cluster::wait_until_all_lead(&cluster.nodes)?;
        let to_all_shards = publisher::one_for_each_shard(cluster.nodes[survivor])?;
        let mut publisher = Publisher::connect(cluster.nodes[survivor])?;
        publisher.store(&to_all_shards)?;
        std::thread::sleep(Duration::from_millis(rand::random_range(REST_MS)));
        // What the nodes said at first may have been from before the last fault.
        cluster::wait_until_all_lead(&cluster.nodes)?;

        let begun = Instant::now();
        (self.begin)(cluster, lost)?;
        let disconnected = publisher.insist(&to_all_shards)?;
        let taken = begun.elapsed();
        (self.end)(cluster, lost)?;
        Ok((taken, disconnected))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_loss_of_each_node_is_seen_from_each_other() {
        let all: Vec<_> = (0..6).map(|round| parts(round, 3)).collect();
        assert_eq!(all, [(0, 1), (1, 2), (2, 0), (0, 2), (1, 0), (2, 1)]);
    }
}
