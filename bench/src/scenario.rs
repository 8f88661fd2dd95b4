//! The scenarios that can be measured.

use crate::idle::Idle;
use crate::latency::Rate;
use crate::load::{Load, Shape};

/// Default size of a payload in bytes.
const PAYLOAD: usize = 64;
const LARGE_PAYLOAD: usize = 64 * 1024;
/// Messages of one pair that wait for the same sync to disk.
const DURABLE_WINDOW: usize = 64;
const WINDOW: usize = 16;

/// A scenario.
#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    /// Name on the command line and in files.
    pub name: &'static str,
    /// Title for people.
    pub title: &'static str,
    /// Three nodes with data directories, whose CPU time is counted together, instead of one.
    pub cluster: bool,
    /// The kind of measurement.
    pub kind: Kind,
}

/// The kind of measurement.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// [`crate::load`].
    Closed(Load),
    /// [`crate::latency`].
    Rate(Rate),
    /// [`crate::idle`].
    Idle(Idle),
    /// [`crate::idle::rest`].
    Rest,
    /// [`crate::trie`].
    Trie {
        /// Some filters have wildcards.
        wildcards: bool,
    },
}

impl Kind {
    /// Whether messages are synced to disk before they are acknowledged.
    pub fn is_durable(&self) -> bool {
        match self {
            Kind::Closed(load) => load.persistent,
            Kind::Rate(rate) => rate.persistent,
            Kind::Idle(_) | Kind::Rest | Kind::Trie { .. } => false,
        }
    }
}

/// All scenarios, with this number of idle connections.
pub fn all(idle_connections: usize) -> Vec<Scenario> {
    let idle = Idle { before: idle_connections / 5, connections: idle_connections, qos: 0, persistent: false };
    let mut all = single(idle);
    all.extend(clusters(idle));
    all
}

fn scenario(name: &'static str, title: &'static str, kind: Kind) -> Scenario {
    Scenario { name, title, cluster: false, kind }
}

/// Closed-loop load of small messages.
fn small(shape: Shape, window: usize, qos: u8) -> Load {
    Load { shape, payload: PAYLOAD, window, qos, persistent: false, apart: false, without_wildcards: false }
}

/// 100 pairs whose subscribers have persistent sessions.
fn durable(window: usize, qos: u8) -> Load {
    Load { persistent: true, ..small(Shape::Pairs(100), window, qos) }
}

fn rate(per_second: u32, persistent: bool) -> Kind {
    Kind::Rate(Rate { per_second, payload: PAYLOAD, qos: 1, persistent })
}

/// The scenarios of a single node.
fn single(idle: Idle) -> Vec<Scenario> {
    let closed = |name, title, shape, window, qos| scenario(name, title, Kind::Closed(small(shape, window, qos)));
    let scattered = Shape::Scattered { publishers: 100, subscribers: 2000 };
    let large = Load { payload: LARGE_PAYLOAD, ..small(Shape::Pairs(10), 4, 0) };
    vec![
        closed("pairs-qos0", "100 pairs, QoS 0", Shape::Pairs(100), WINDOW, 0),
        closed("pairs-qos1", "100 pairs, QoS 1", Shape::Pairs(100), WINDOW, 1),
        closed("pairs-qos2", "100 pairs, QoS 2", Shape::Pairs(100), WINDOW, 2),
        closed("fan-out-qos0", "1 to 500, QoS 0", Shape::FanOut(500), 32, 0),
        closed("fan-out-qos1", "1 to 500, QoS 1", Shape::FanOut(500), 32, 1),
        closed("fan-in-qos0", "100 to 1, QoS 0", Shape::FanIn(100), 8, 0),
        closed("fan-in-qos1", "100 to 1, QoS 1", Shape::FanIn(100), 8, 1),
        closed("wildcards", "2,000 pairs, a wildcard filter each, QoS 0", Shape::Wildcards(2000), WINDOW, 0),
        closed("scattered", "100 to 2,000 wildcard filters in turn, QoS 0", scattered, WINDOW, 0),
        scenario("large", "10 pairs, 64 KiB, QoS 0", Kind::Closed(large)),
        scenario("durable", "100 persistent sessions, synced, QoS 1", Kind::Closed(durable(DURABLE_WINDOW, 1))),
        scenario("durable-16", "the same, window of 16 instead of 64", Kind::Closed(durable(WINDOW, 1))),
        scenario("latency", "5,000 a second, QoS 1", rate(5000, false)),
        scenario("rate", "1,000 a second, synced, QoS 1", rate(1000, true)),
        scenario("idle", "idle connections with a subscription", Kind::Idle(idle)),
        scenario("trie", "topic trie", Kind::Trie { wildcards: false }),
        scenario("trie-wildcards", "topic trie, one filter in ten with a wildcard", Kind::Trie { wildcards: true }),
    ]
}

/// The scenarios of a cluster.
fn clusters(idle: Idle) -> Vec<Scenario> {
    let closed = |name, title, load| scenario(name, title, Kind::Closed(load));
    let apart = |load| Load { apart: true, ..load };
    let passing = |qos| small(Shape::Pairs(100), WINDOW, qos);
    let all = [
        scenario("cluster-rest", "3 nodes without clients", Kind::Rest),
        scenario(
            "cluster-idle",
            "3 nodes, idle, persistent sessions, QoS 1",
            Kind::Idle(Idle { qos: 1, persistent: true, ..idle }),
        ),
        scenario("cluster-rate", "3 nodes, 1,000 a second, synced, QoS 1, to another node", rate(1000, true)),
        closed(
            "cluster-durable",
            "3 nodes, synced, QoS 1, window of 64, to another node",
            apart(durable(DURABLE_WINDOW, 1)),
        ),
        closed(
            "cluster-durable-16",
            "3 nodes, synced, QoS 1, window of 16, to another node",
            apart(durable(WINDOW, 1)),
        ),
        closed(
            "cluster-durable-qos2",
            "3 nodes, synced, QoS 2, window of 16, to another node",
            apart(durable(WINDOW, 2)),
        ),
        closed("cluster-near-qos0", "3 nodes, 100 pairs, QoS 0, on the same node", passing(0)),
        closed("cluster-far-qos0", "3 nodes, 100 pairs, QoS 0, to another node", apart(passing(0))),
        closed("cluster-near-qos1", "3 nodes, 100 pairs, QoS 1, on the same node", passing(1)),
        closed("cluster-far-qos1", "3 nodes, 100 pairs, QoS 1, to another node", apart(passing(1))),
    ];
    all.into_iter().map(|scenario| Scenario { cluster: true, ..scenario }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_distinct() {
        let mut names: Vec<_> = all(1).iter().map(|scenario| scenario.name).collect();
        names.sort_unstable();
        let count = names.len();
        names.dedup();
        assert_eq!(names.len(), count);
    }
}
