//! The scenarios of a fleet: who connects, and what is measured.
//!
//! Those named `suite-…` are the basic set of the Open MQTT Benchmark Suite (github.com/emqx/mqttbs), at its sizes unless `--devices`
//! says otherwise.

use std::cell::RefCell;
use std::iter::repeat_n;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use clap::ValueEnum;

use super::contender::Cluster;
use super::cost::Reading;
use super::options::{Offer, Options};
use super::sample::{Column, Sample};
use super::traffic::{Layout, Traffic};
use super::{retained, storm};
use crate::backlog::back_end;
use crate::client::Client;
use crate::load;
use crate::scenario::Kind;

const PAYLOAD_BYTES: usize = 200;
const SUITE_PAYLOAD_BYTES: usize = 16;
/// Matches the topics of all devices.
const FILTER: &str = "fleet/#";
/// Members of the suite's shared group.
const SUITE_MEMBERS: u32 = 5;
/// The suite has so many times more connections in its scenario of connections than publishers in the others.
const SUITE_CONNECTIONS: u32 = 10;
/// The loads of [`Scenario::Hop`], and their names in `mqtt-bench run`.
const HOPS: [(&str, &str); 2] = [("on the same node", "cluster-near-qos1"), ("to another node", "cluster-far-qos1")];

/// A scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Scenario {
    /// Devices to one persistent back end
    FanIn,
    /// Devices to a shared group
    FanInShared,
    /// Devices to a declared message queue
    FanInQueue,
    /// Persistent pairs at one message a second
    Pairs,
    /// One client subscribes to many topics with retained values
    Retained,
    /// Clients subscribe to wildcard filters that each match one of many retained topics
    SparseWildcards,
    /// All devices connect at once with TLS and passwords, and then again
    Storm,
    /// QoS 1 on the same node, and to another
    Hop,
    /// The suite's point-to-point
    SuitePairs,
    /// The suite's fan-out
    SuiteFanOut,
    /// The suite's fan-in to a shared subscription
    SuiteFanIn,
    /// The suite's concurrent connections
    SuiteConnections,
}

impl Scenario {
    pub(super) fn title(self, options: &Options) -> String {
        let Options { devices, pairs, storm_devices, connect_rate, members, .. } = options;
        let fan_in = |to: &str| {
            format!(
                "{devices} devices on all nodes, QoS 1, {PAYLOAD_BYTES} bytes, one message in flight each, to {to}."
            )
        };
        let suite = |name: &str, what: String| {
            format!("After `{name}` of the Open MQTT Benchmark Suite, but on all nodes and for seconds: {what}.")
        };
        let small = format!("one message a second, QoS 1, {SUITE_PAYLOAD_BYTES} bytes, clean sessions");
        match self {
            Scenario::FanIn => fan_in("one persistent back end"),
            Scenario::FanInShared => fan_in(&format!("a shared group of {members} persistent sessions")),
            Scenario::FanInQueue => {
                let partitions = options.partitions.map(|count| format!("{count} partitions, ")).unwrap_or_default();
                let prefetch = match options.prefetch {
                    0 => "no prefetch".to_owned(),
                    prefetch => format!("a prefetch of {prefetch}"),
                };
                fan_in(&format!("a declared queue with {partitions}{members} members and {prefetch}"))
            }
            Scenario::Pairs => format!(
                "{pairs} devices each send one message a second, QoS 1, {PAYLOAD_BYTES} bytes, to a persistent session of their own \
                 on another node."
            ),
            Scenario::Retained => {
                format!(
                    "A client with a clean session subscribes at QoS 0 to {devices} exact topics, and waits for their retained values."
                )
            }
            Scenario::SparseWildcards => format!(
                "Among {} retained topics, {} clients on all nodes each subscribe at once to a filter `dev/+/NAME` that matches one, \
                 and wait for its value.",
                options.retained_topics,
                retained::SPARSE_CLIENTS
            ),
            Scenario::Storm => format!(
                "{storm_devices} devices connect at once with a full TLS handshake (ECDSA P-256), a password and a persistent session \
                 without subscriptions; then all connections end, and they do so again. Each has a user of its own, hashed as by \
                 `mosquitto_passwd`; but NATS has the passwords in clear, and RabbitMQ one user for all."
            ),
            Scenario::SuiteConnections => suite(
                "conn-tcp-10k-100",
                format!("{} connections, {connect_rate} a second", devices * SUITE_CONNECTIONS),
            ),
            Scenario::Hop => {
                "100 pairs with clean sessions and full windows, QoS 1, 64 bytes, as in `mqtt-bench run`.".into()
            }
            Scenario::SuitePairs => suite("p2p-1K-1K-1K-1K", format!("{devices} pairs, each with {small}")),
            Scenario::SuiteFanOut => {
                suite("fanout-1-1k-1-1K", format!("one publisher to {devices} subscribers, {small}"))
            }
            Scenario::SuiteFanIn => suite(
                "sharedsub-1K-5-1K-1K",
                format!("{devices} publishers to a shared group of {SUITE_MEMBERS}, each with {small}"),
            ),
        }
    }

    /// One turn of a broker. Its loads follow each other on the same cluster.
    pub(super) fn measure(self, cluster: &Cluster, options: &Options, record: &mut dyn FnMut(Sample)) -> Result<()> {
        let (devices, shared) = (options.devices, format!("$share/back-end/{FILTER}"));
        let times = usize::from(options.alternate.unwrap_or(1));
        let layout = match self {
            Scenario::Retained => return retained::measure(cluster, devices, record),
            Scenario::SparseWildcards => return retained::measure_sparse(cluster, options).map(record),
            Scenario::Storm => return storm::measure(cluster, options, record),
            Scenario::SuiteConnections => {
                let devices = devices * SUITE_CONNECTIONS;
                return (0..times).try_for_each(|_| storm::ramp(cluster, devices, options).map(&mut *record));
            }
            Scenario::Hop => return (0..times).try_for_each(|_| hop(cluster, options, record)),
            Scenario::FanIn => Layout::fan_in(devices, 1, FILTER),
            Scenario::FanInShared => Layout::fan_in(devices, options.members, &shared),
            Scenario::FanInQueue => {
                let prefetch = Some(options.prefetch).filter(|prefetch| *prefetch > 0);
                let group = back_end::declare_queue(cluster.running.nodes[0], FILTER, prefetch, options.partitions)?;
                Layout::fan_in(devices, options.members, &group)
            }
            Scenario::Pairs => Layout::pairs(options.pairs),
            Scenario::SuitePairs => Layout::pairs(devices).of_suite(),
            Scenario::SuiteFanOut => Layout { to_all: true, ..Layout::fan_in(1, devices, &topic(0)).of_suite() },
            Scenario::SuiteFanIn => Layout::fan_in(devices, SUITE_MEMBERS, &shared).of_suite(),
        };
        let offers = match self {
            Scenario::FanIn | Scenario::FanInShared | Scenario::FanInQueue => options.rates.clone(),
            _ => vec![Offer::one_each(layout.topics.len() as u32)],
        };
        let mut traffic = Traffic::connect(&cluster.running.nodes, &layout, options.deadline)?;
        cluster.apply_quotas()?;
        for offer in offers.into_iter().flat_map(|offer| repeat_n(offer, times)) {
            record(traffic.measure(cluster, offer, options.warm_up, options.seconds)?);
        }
        Ok(())
    }
}

impl Layout {
    fn fan_in(devices: u32, receivers: u32, filter: &str) -> Layout {
        Layout::new(devices, (0..receivers).map(|_| filter.to_owned()))
    }

    fn pairs(pairs: u32) -> Layout {
        Layout::new(pairs, (0..pairs).map(topic))
    }

    fn new(devices: u32, filters: impl Iterator<Item = String>) -> Layout {
        let receiver = |(number, filter)| Client {
            persistent: true,
            ..Client::subscriber(format!("receiver-{number}"), filter, 1)
        };
        let (topics, receivers) = ((0..devices).map(topic).collect(), filters.enumerate().map(receiver).collect());
        Layout { topics, receivers, to_all: false, payload_bytes: PAYLOAD_BYTES }
    }

    fn of_suite(mut self) -> Layout {
        self.receivers.iter_mut().for_each(|receiver| receiver.persistent = false);
        Layout { payload_bytes: SUITE_PAYLOAD_BYTES, ..self }
    }
}

fn topic(device: u32) -> String {
    format!("fleet/{device}")
}

fn hop(cluster: &Cluster, options: &Options, record: &mut dyn FnMut(Sample)) -> Result<()> {
    for (title, name) in HOPS {
        let kind = crate::scenario::all(0).into_iter().find(|known| known.name == name).map(|known| known.kind);
        let Some(Kind::Closed(load)) = kind else { bail!("{name} is not a closed-loop load") };
        // The load asks for the CPU time when its window begins, and when it ends.
        let (before, cost) = (RefCell::new(None::<Reading>), RefCell::new(None));
        let measured = load::run(&cluster.running.nodes, load, options.warm_up, options.seconds, || {
            match before.take() {
                None => *before.borrow_mut() = Some(Reading::of(cluster)?),
                Some(before) => *cost.borrow_mut() = Some(before.until_now(cluster)?),
            }
            Ok(Duration::ZERO)
        })?;
        let mut sample = Sample::new(title.into());
        cost.take().context("the load has not read the CPU time")?.record(&mut sample, measured.delivered);
        sample.set(Column::Delivered, measured.rate());
        record(sample);
    }
    Ok(())
}
