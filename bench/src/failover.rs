//! Measures the time from the loss of one of three nodes until every shard acknowledges a stored message again.
//! A PUBACK also waits for the node of a subscriber with a clean session, so one case has such a subscriber on the lost node.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use clap::ValueEnum;

use crate::bars::Bar;
use crate::client::{self, Client};
use crate::figure::percentile;
use crate::publisher::{self, Publisher};
use crate::running::Running;
use crate::{cluster, wire};

/// The cluster rests before each fault; for a random time, so that faults come at any moment between two heartbeats.
const REST_MS: std::ops::Range<u64> = 1_000..2_000;
/// The topic of the subscriber on the lost node. It has no retained message.
const WATCHED: &str = "bench/watched";

/// What happens to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Case {
    /// SIGKILL
    Kill,
    /// SIGKILL of a node that has a subscriber with a clean session at QoS 0, such as a dashboard
    KillSubscriber,
    /// SIGSTOP
    Stop,
}

/// A way to lose a node and to get it back, and the targets for it.
struct Fault {
    name: &'static str,
    /// What the publisher waits for.
    awaited: &'static str,
    /// The lost node has a subscriber to one of the publisher's messages.
    has_subscriber: bool,
    begin: fn(&mut Running, usize) -> Result<()>,
    end: fn(&mut Running, usize) -> Result<()>,
    median_ms_max: f64,
    worst_ms_max: f64,
}

const KILL: Fault = Fault {
    name: "SIGKILL",
    awaited: "every shard stores again",
    has_subscriber: false,
    begin: Running::stop,
    end: Running::start_again,
    median_ms_max: 50.0,
    worst_ms_max: 200.0,
};
const KILL_SUBSCRIBER: Fault = Fault {
    name: "SIGKILL with a clean subscriber",
    awaited: "the publisher has its last PUBACK",
    has_subscriber: true,
    median_ms_max: 100.0,
    worst_ms_max: 300.0,
    ..KILL
};
const STOP: Fault = Fault {
    name: "SIGSTOP",
    begin: Running::freeze,
    end: Running::thaw,
    median_ms_max: 1_200.0,
    worst_ms_max: 2_000.0,
    ..KILL
};

/// Measures each case so many times, with each node in turn.
pub fn run(cluster: &mut Running, cases: &[Case], rounds: usize) -> Result<Vec<Bar>> {
    ensure!(rounds > 0, "no rounds, no result");
    let mut bars = Vec::new();
    for case in cases {
        let fault = match case {
            Case::Kill => KILL,
            Case::KillSubscriber => KILL_SUBSCRIBER,
            Case::Stop => STOP,
        };
        let mut taken_ns = Vec::with_capacity(rounds);
        for round in 0..rounds {
            let (lost, survivor) = parts(round, cluster.nodes.len());
            let name = format!("{}, node {lost}, round {} of {rounds}", fault.name, round + 1);
            let (taken, disconnected) = fault.measure(cluster, lost, survivor).with_context(|| name.clone())?;
            eprintln!("{name}: {taken:.1?}{}", if disconnected { ", and the client was disconnected" } else { "" });
            taken_ns.push(taken.as_nanos() as u64);
        }
        taken_ns.sort_unstable();
        for (which, share, wanted) in [("median", 0.5, fault.median_ms_max), ("worst", 1.0, fault.worst_ms_max)] {
            bars.push(Bar {
                what: format!("{}: ms until {}, {which} of {rounds}", fault.name, fault.awaited),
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
        let mut publishes = publisher::one_for_each_shard(cluster.nodes[survivor])?;
        let mut subscribers = Vec::new();
        if self.has_subscriber {
            publishes.push(wire::publish(WATCHED, 1, b"watched"));
            subscribers.push(Client::subscriber("bench-dashboard".into(), WATCHED.into(), 0));
        }
        let _connected = client::open(&[cluster.nodes[lost]], &subscribers)?;
        let mut publisher = Publisher::connect(cluster.nodes[survivor])?;
        publisher.store(&publishes)?;
        std::thread::sleep(Duration::from_millis(rand::random_range(REST_MS)));
        // What the nodes said at first may have been from before the last fault.
        cluster::wait_until_all_lead(&cluster.nodes)?;

        let begun = Instant::now();
        (self.begin)(cluster, lost)?;
        let disconnected = publisher.insist(&publishes)?;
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
