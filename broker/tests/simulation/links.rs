//! One bad link harms only those behind it: while a majority is well connected, the clients of its nodes are served (K2, K12).

mod service;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Result, ensure};
use mqtt_cluster::control::fitness::Defect;
use mqtt_cluster::control::state::MemberState;
use mqtt_cluster::links::net::memory::Shape;
use mqtt_model::identity::NodeId;
use mqtt_model::message::QoS;
use mqtt_storage::Crash;
use mqtt_test_support::ledger::pauses::Device;
use tokio::time::{Instant, sleep};

use self::service::Clients;
use crate::brokers::{Brokers, HOSTS, SPARES};
use crate::client::{Event, connect};
use crate::seeds::seeds;
use crate::world::{World, simulate};
use crate::{identity, spoilt};

/// From this time after the beginning of a fault, nobody else is disconnected or refused.
const SETTLED_AFTER: Duration = Duration::from_secs(10);
const WATCHED_FOR: Duration = Duration::from_secs(12);
/// The longest PUBACK of a node with good links.
const PUBACK_MAX: Duration = Duration::from_millis(100);
/// The longest probation, and the time to hand over.
const RETURN_WITHIN: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug)]
enum Trouble {
    Cut,
    OneWay,
    Flaps {
        down_ms: u64,
        up_ms: u64,
    },
    Shaped(Shape),
    /// Only towards the node.
    ShapedInbound(Shape),
}

/// What the cluster makes of a trouble.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Outcome {
    /// One end is not ready.
    Withdraws,
    /// One end leads nothing. It may serve, if only until its next failure.
    Resigns,
}

fn far(round_trip_ms: u64) -> Shape {
    Shape { delay: Duration::from_millis(round_trip_ms / 2), ..Shape::default() }
}

const SMALL_PACKETS: Shape = Shape { write_bytes_max: Some(1_400), delay: Duration::ZERO, bytes_per_second: None };
const BLACK_HOLE: Trouble = Trouble::Shaped(SMALL_PACKETS);

struct Scene {
    world: Rc<World>,
    brokers: Rc<Brokers>,
    hosts: Vec<&'static str>,
}

impl Scene {
    async fn of(world: Rc<World>, nodes: usize) -> Result<Scene> {
        let (brokers, hosts) = (Brokers::prepare(&world, spoilt::honest, false), [&HOSTS[..], &SPARES].concat());
        brokers.shards.set(nodes as u16);
        let scene = Scene { world, brokers, hosts: hosts[..nodes].to_vec() };
        scene.hosts.iter().for_each(|host| scene.brokers.boot(host));
        scene.brokers.until_whole().await;
        // Replicas, leaders and the voters of the control group move one after the other.
        sleep(Duration::from_secs(nodes as u64)).await;
        scene.brokers.until_whole().await;
        Ok(scene)
    }

    fn leaders(&self) -> Vec<NodeId> {
        self.brokers.status(self.hosts[0]).expect("it runs").leaders.values().map(|(leader, _)| *leader).collect()
    }

    async fn until_led_by(&self, leaders: &[NodeId]) -> Result<()> {
        self.brokers.until_whole().await;
        let deadline = Instant::now() + RETURN_WITHIN;
        while self.leaders() != leaders {
            ensure!(Instant::now() < deadline, "leadership does not return: {:?}", self.brokers.network(self.hosts[0]));
            sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    }

    /// The members that a host names as unfit, or else as unreachable.
    fn named_by(&self, witness: &str) -> BTreeMap<String, Option<Defect>> {
        let unfit = self.brokers.network(witness).expect("it runs").unfit;
        let mut named: BTreeMap<_, _> = unfit.into_iter().map(|member| (member.name, Some(member.defect))).collect();
        for member in self.brokers.status(witness).expect("it runs").members {
            if member.state == MemberState::Unreachable {
                named.entry(member.name).or_default();
            }
        }
        named
    }

    fn shards_led(&self, witness: &str, host: &str) -> usize {
        let members = self.brokers.status(witness).expect("it runs").members;
        members.iter().find(|member| member.name == host).map_or(0, |member| member.shards_led)
    }

    fn terms(&self, witness: &str) -> Vec<u64> {
        self.brokers.status(witness).expect("it runs").leaders.values().map(|(_, report)| report.term).collect()
    }

    /// Troubles the links between `host` and `peers` until it is dropped.
    async fn trouble(&self, trouble: Trouble, host: &str, peers: &[&str]) -> std::convert::Infallible {
        let part = |cut| peers.iter().for_each(|peer| self.world.part(host, peer, cut));
        match trouble {
            Trouble::Cut => part(true),
            Trouble::OneWay => peers.iter().for_each(|peer| self.world.part_one_way(host, peer, true)),
            Trouble::Shaped(shape) => peers.iter().for_each(|peer| self.world.shape(host, peer, shape)),
            Trouble::ShapedInbound(shape) => peers.iter().for_each(|peer| self.world.shape_one_way(peer, host, shape)),
            Trouble::Flaps { down_ms, up_ms } => loop {
                for (cut, ms) in [(true, down_ms), (false, up_ms)] {
                    part(cut);
                    sleep(Duration::from_millis(ms)).await;
                }
            },
        }
        std::future::pending().await
    }

    /// The links between `host` and `peers` are bad for a while. With several peers, `host` is the one to blame.
    async fn judge(
        &self,
        trouble: Trouble,
        host: &'static str,
        peers: &[&'static str],
        outcome: Outcome,
    ) -> Result<()> {
        self.world.note(format_args!("{trouble:?} between {host} and {peers:?}"));
        let (clients, leaders) = (Clients::start(&self.brokers, &self.hosts).await?, self.leaders());
        let suspects = if let [peer] = peers { vec![host, *peer] } else { vec![host] };
        let witness = *self.hosts.iter().find(|host| !suspects.contains(host)).expect("a third");
        let watch = async {
            sleep(SETTLED_AFTER).await;
            let (_, terms, end) = (clients.take(), self.terms(witness), Instant::now() + WATCHED_FOR);
            let mut named = BTreeMap::new();
            while Instant::now() < end {
                named.extend(self.named_by(witness));
                sleep(Duration::from_millis(200)).await;
            }
            ensure!(
                terms == self.terms(witness),
                "leaders have changed: terms {terms:?}, then {:?}",
                self.terms(witness)
            );
            anyhow::Ok((clients.take(), Vec::from_iter(named)))
        };
        let (service, named) = tokio::select! {
            biased;
            watched = watch => watched?,
            never = self.trouble(trouble, host, peers) => match never {},
        };
        let [(unfit, defect)] = &named[..] else { anyhow::bail!("exactly one has to be named: {named:?}") };
        ensure!(suspects.contains(&unfit.as_str()), "a node with good links is named: {named:?}");
        ensure!(self.shards_led(witness, unfit) == 0, "{unfit} still leads");
        for (name, service) in service {
            if name == unfit && outcome == Outcome::Withdraws {
                ensure!(service.ready == 0 && service.not_ready > 0, "{name} is ready: {service:?}");
            } else if name != unfit || *defect == Some(Defect::Slow) {
                ensure!(service.failures.is_empty() && service.not_ready == 0, "{name}: {service:?}");
                ensure!(
                    service.pubacks > 0 && (service.puback_max < PUBACK_MAX || name == unfit),
                    "{name}: {service:?}"
                );
            }
        }
        drop(clients);
        for peer in peers {
            self.world.part(host, peer, false);
            self.world.shape(host, peer, Shape::default());
        }
        self.until_led_by(&leaders).await
    }
}

fn run(seed: u64, nodes: usize, scenario: impl AsyncFnOnce(&Scene) -> Result<()>) {
    println!("SIMULATION_SEED={seed}");
    let _ = simulate(seed, async |world| {
        let scene = Scene::of(world, nodes).await.expect("a cluster");
        scenario(&scene).await.expect("the others are served");
    });
}

/// The seed chooses the node. The first leads the control group.
fn all_links_of_a_node(seed: u64, nodes: usize, trouble: Trouble, outcome: Outcome) {
    run(seed, nodes, async |scene| {
        let mut peers = scene.hosts.clone();
        let host = peers.remove((seed as usize - 1) % nodes);
        scene.judge(trouble, host, &peers, outcome).await
    });
}

fn one_link(seed: u64, nodes: usize, trouble: Trouble, outcome: Outcome) {
    run(seed, nodes, async |scene| {
        let [host, peer] = [nodes - 1, 0].map(|step| scene.hosts[(seed as usize + step) % nodes]);
        scene.judge(trouble, host, &[peer], outcome).await
    });
}

/// Three nodes with each seed, and five with every second.
fn for_each_cluster(scenario: impl Fn(u64, usize)) {
    for seed in seeds(2) {
        [3, 5]
            .into_iter()
            .filter(|nodes| *nodes == 3 || seed.is_multiple_of(2))
            .for_each(|nodes| scenario(seed, nodes));
    }
}

pub(crate) fn a_node_that_flaps(seed: u64) {
    all_links_of_a_node(seed, 3, Trouble::Flaps { down_ms: 3_000, up_ms: 1_500 }, Outcome::Resigns);
}

#[test]
#[ignore = "e2e/test simulation"]
fn k2_a_node_that_flaps_deposes_nobody_and_leads_nothing() {
    seeds(1).for_each(a_node_that_flaps);
    for_each_cluster(|seed, nodes| {
        all_links_of_a_node(seed, nodes, Trouble::Flaps { down_ms: 3_000, up_ms: 300 }, Outcome::Resigns)
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn k2_a_node_that_loses_large_packets_withdraws() {
    for_each_cluster(|seed, nodes| all_links_of_a_node(seed, nodes, BLACK_HOLE, Outcome::Withdraws));
    for_each_cluster(|seed, nodes| {
        all_links_of_a_node(seed, nodes, Trouble::ShapedInbound(SMALL_PACKETS), Outcome::Withdraws)
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn k2_a_control_leader_that_is_heard_but_too_late_costs_the_others_no_connection() {
    for seed in seeds(1) {
        run(seed, 3, async |scene| {
            let mut devices = Vec::new();
            for host in &HOSTS[1..] {
                devices.push(Device::connect(&scene.brokers.dial(host), host, true).await?);
            }
            for round_trip_ms in (200..=2_400).step_by(200) {
                HOSTS[1..].iter().for_each(|peer| scene.world.shape(HOSTS[0], peer, far(round_trip_ms)));
                sleep(Duration::from_millis(100)).await;
            }
            sleep(SETTLED_AFTER).await;
            for device in &mut devices {
                device.subscribe(&["still/connected"]).await?;
            }
            Ok(())
        });
    }
}

#[test]
#[ignore = "e2e/test simulation"]
fn k2_of_two_that_do_not_reach_each_other_exactly_one_withdraws() {
    for_each_cluster(|seed, nodes| one_link(seed, nodes, Trouble::Cut, Outcome::Withdraws));
    for trouble in [Trouble::OneWay, BLACK_HOLE, Trouble::Flaps { down_ms: 1_800, up_ms: 1_200 }] {
        seeds(2).for_each(|seed| one_link(seed, 3, trouble, Outcome::Withdraws));
    }
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_far_node_leads_nothing_and_one_that_is_too_far_withdraws() {
    for_each_cluster(|seed, nodes| all_links_of_a_node(seed, nodes, Trouble::Shaped(far(300)), Outcome::Resigns));
    for seed in seeds(2) {
        one_link(seed, 3, Trouble::Shaped(far(300)), Outcome::Resigns);
        all_links_of_a_node(seed, 3, Trouble::Shaped(far(900)), Outcome::Withdraws);
    }
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_cluster_that_is_evenly_slow_loses_nobody() {
    for seed in seeds(1) {
        run(seed, 3, async |scene| {
            let (clients, terms) = (Clients::start(&scene.brokers, &HOSTS).await?, scene.terms(HOSTS[0]));
            (0..3).for_each(|at| scene.world.shape(HOSTS[at], HOSTS[(at + 1) % 3], far(250)));
            sleep(SETTLED_AFTER + WATCHED_FOR).await;
            for (host, service) in clients.take() {
                ensure!(
                    service.failures.is_empty() && service.not_ready == 0 && service.pubacks > 0,
                    "{host}: {service:?}"
                );
                let network = scene.brokers.network(host).expect("it runs");
                ensure!(
                    network.unfit.is_empty()
                        && network.links.iter().all(|link| link.round_trip >= Some(Duration::from_millis(250))),
                    "{network:?}"
                );
            }
            ensure!(terms == scene.terms(HOSTS[0]), "leaders have changed");
            Ok(())
        });
    }
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_node_that_catches_up_over_a_narrow_link_gets_each_byte_once() {
    const MESSAGES: usize = 300;
    const MESSAGE_BYTES: usize = 10_000;
    for (seed, snapshot_entries) in seeds(1).flat_map(|seed| [(seed, 100_000), (seed, 50)]) {
        println!("SIMULATION_SEED={seed}");
        let _ = simulate(seed, async |world| {
            let brokers = Brokers::prepare(&world, spoilt::honest, false);
            brokers.shards.set(3);
            brokers.snapshot_entries.set(snapshot_entries);
            HOSTS.iter().for_each(|host| brokers.boot(host));
            brokers.until_whole().await;
            brokers.kill(HOSTS[2], Crash::Kill);
            sleep(Duration::from_secs(2)).await;
            for number in 0..6 {
                let mut device =
                    Device::connect(&brokers.dial(HOSTS[0]), &format!("away-{number}"), true).await.unwrap();
                device.subscribe(&[&number.to_string()]).await.unwrap();
            }
            let (mut sender, mut receiver, _) =
                connect(&brokers.dial(HOSTS[0]), &identity("feeder", false)).await.unwrap();
            for number in 0..MESSAGES {
                let payload: Vec<u8> =
                    (0..MESSAGE_BYTES / 8).flat_map(|_| world.draw(0..u64::MAX).to_le_bytes()).collect();
                sender.publish(QoS::AtLeastOnce, false, 1, &(number % 6).to_string(), &payload).await.unwrap();
                assert!(matches!(receiver.next().await, Ok(Event::PubAck { reason, .. }) if !reason.is_error()));
            }
            let narrow = Shape { bytes_per_second: Some(150_000), ..Shape::default() };
            HOSTS[..2].iter().for_each(|peer| world.shape(HOSTS[2], peer, narrow));
            brokers.boot(HOSTS[2]);
            brokers.until_whole().await;
            let links = brokers.network(HOSTS[2]).expect("it runs").links;
            let received = links.iter().map(|link| link.received_bytes as usize).sum::<usize>();
            assert!((100..125).contains(&(100 * received / (MESSAGES * MESSAGE_BYTES))), "{links:?}");
        });
    }
}
