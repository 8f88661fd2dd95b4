//! Nodes that are nothing but three Raft groups over real links, and publishers that keep them busy.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::rc::{Rc, Weak};
use std::time::Duration;

use bytes::Bytes;
use mqtt_cluster::links::dialer::{CallError, LinkEvents, Links};
use mqtt_cluster::links::frames::{Frame, Hello, PROTOCOL, PROTOCOL_MIN, Peer};
use mqtt_cluster::links::link::Lane;
use mqtt_cluster::links::tasks::Tasks;
use mqtt_model::identity::{GroupId, Incarnation, NodeId, NodeIncarnation};
use mqtt_replication::{Group, Image, LocalFuture, Settings, StateMachine, Transport, TransportError, Urgency};
use mqtt_storage::{Crash, Limits, Log, Options};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

use crate::assert_same;
use crate::seeds::{seeds, try_all};
use crate::world::{Place, World, simulate};

pub(crate) const HOSTS: [&str; 3] = ["n1", "n2", "n3"];
const GROUPS: u16 = 3;
const PUBLISHERS: u32 = 6;
/// A publisher that waits longer for an answer asks again, perhaps another node.
const PATIENCE: Duration = Duration::from_secs(2);

/// The number of a message, and who published it.
type Entry = (u32, u64);

/// Everything that was ever applied, in order.
#[derive(Default)]
struct Ledger(Vec<Entry>);

impl StateMachine for Ledger {
    type Effect = ();
    type Draft = ();

    fn apply(&mut self, _index: u64, entry: &[u8], _effects: &mut Vec<()>) -> io::Result<()> {
        self.0.push(postcard::from_bytes::<Entry>(entry).map_err(io::Error::other)?);
        Ok(())
    }

    fn snapshot(&self) -> Image {
        postcard::to_stdvec(&self.0).expect("numbers encode").into()
    }

    fn restore(&mut self, bytes: &Bytes) -> io::Result<()> {
        self.0 = postcard::from_bytes(bytes).map_err(io::Error::other)?;
        Ok(())
    }
}

type Groups = Rc<RefCell<BTreeMap<GroupId, Group<Ledger>>>>;

/// The groups of each node that runs, for the publishers.
#[derive(Clone, Default)]
pub(crate) struct Nodes {
    running: Rc<RefCell<BTreeMap<String, Groups>>>,
}

fn node_id(host: &str) -> NodeId {
    NodeId(HOSTS.iter().position(|name| *name == host).map_or(0, |at| at as u64 + 1))
}

struct Node {
    links: Links,
    groups: Groups,
}

impl LinkEvents for Node {
    fn up(&self, _peer: &Peer) {}

    fn down(&self, peer: &Peer) {
        let node = peer.node();
        for group in self.groups.borrow().values() {
            let group = group.clone();
            spawn_local(async move { group.peer_closed(node).await });
        }
    }

    fn frame(&self, peer: &Peer, frame: Frame) {
        let Frame::Raft { call, group, request } = frame else { return };
        let (links, node, group) = (self.links.clone(), peer.node(), self.groups.borrow().get(&group).cloned());
        spawn_local(async move {
            let answer = match group {
                Some(group) => Some(group.receive(request).await),
                None => None,
            };
            links.send(node, &Frame::Answer { call, answer });
        });
    }

    fn has_room(&self, _peer: &Peer) {}
}

struct Calls(Links);

impl Transport for Calls {
    fn pace(&self, _to: NodeId, _group: GroupId, _bytes: usize) -> LocalFuture<()> {
        Box::pin(std::future::ready(()))
    }

    /// With a disk that lies, this is what the checks must find out by themselves.
    fn log_went_back(&self, _member: NodeId, _group: GroupId, _index: u64) {}

    fn call(
        &self,
        to: NodeId,
        group: GroupId,
        urgency: Urgency,
        request: Bytes,
        deadline: Duration,
    ) -> LocalFuture<Result<Bytes, TransportError>> {
        let lane = match urgency {
            Urgency::Heartbeat => Lane::Control,
            Urgency::Entries => Lane::Usual,
            Urgency::Bulk => Lane::Bulk,
        };
        let call = self.0.call(to, lane, deadline, |call| Frame::Raft { call, group, request });
        Box::pin(async move {
            call.await.map_err(|error| match error {
                CallError::NotLinked => TransportError::Unreachable(to),
                CallError::Late => TransportError::Timeout(to),
                CallError::Refused => TransportError::NoReplica(to),
            })
        })
    }
}

/// The process.
async fn run(place: Place, nodes: Nodes) {
    let me = node_id(&place.host);
    let options = Options { identity: me.0, limits: Limits { segment_bytes_max: 64 << 10, ..Limits::default() } };
    let (log, _) = Log::open(Rc::new(place.disk.clone()), options).await.expect("the log opens");
    let groups = Groups::default();
    let hello = Hello {
        protocol: PROTOCOL,
        protocol_min: PROTOCOL_MIN,
        cluster: Some(1),
        origin: NodeIncarnation { node: me, incarnation: Incarnation(place.run) },
        process: place.seed,
        name: place.host.clone(),
        address: format!("{}:7000", place.host),
        version: String::new(),
    };
    let peers = HOSTS.iter().filter(|host| **host != place.host).map(|host| format!("{host}:7000")).collect();
    let node = Rc::new_cyclic(|node: &Weak<Node>| {
        let rng = SmallRng::seed_from_u64(place.seed);
        let links = Links::new(place.net.clone(), hello, peers, node.clone(), Tasks::default(), rng);
        Node { links, groups: groups.clone() }
    });
    let settings = Settings { snapshot_entries: 200, kept_entries: 20, ..Settings::default() };
    for id in (0..GROUPS).map(GroupId) {
        let transport = Rc::new(Calls(node.links.clone()));
        let group =
            Group::start(me, id, Ledger::default(), log.group(id), transport, settings, Rc::new(|_, _| {})).await;
        groups.borrow_mut().insert(id, group.expect("the group starts"));
    }
    node.links.start(&format!("{}:7000", place.host)).await.expect("the address is free");
    nodes.running.borrow_mut().insert(place.host.clone(), groups.clone());
    let own: Vec<_> = groups.borrow().values().cloned().collect();
    for group in own {
        if me == NodeId(1) && !group.is_initialized().await {
            let voters = HOSTS.iter().map(|host| node_id(host)).collect();
            group.initialize(&voters).await.expect("a new group");
        }
    }
    // Holds everything until the process is killed.
    std::future::pending::<()>().await;
    drop((log, node));
}

/// Publishers, what was acknowledged to them, and the check.
pub(crate) struct Load {
    world: Rc<World>,
    nodes: Nodes,
    go_on: Cell<bool>,
    acknowledged: RefCell<Vec<(GroupId, Entry)>>,
}

impl Load {
    pub(crate) fn boot(&self, host: &str) {
        let nodes = self.nodes.clone();
        self.world.boot(host, |place| run(place, nodes));
    }

    pub(crate) fn gone(&self, host: &str) {
        self.nodes.running.borrow_mut().remove(host);
    }

    pub(crate) fn acknowledged(&self) -> usize {
        self.acknowledged.borrow().len()
    }

    /// Starts all nodes and the publishers.
    pub(crate) fn start(world: &Rc<World>) -> Rc<Load> {
        let load = Rc::new(Load {
            world: world.clone(),
            nodes: Nodes::default(),
            go_on: Cell::new(true),
            acknowledged: RefCell::default(),
        });
        for host in HOSTS {
            load.boot(host);
        }
        for publisher in 1..=PUBLISHERS {
            spawn_local(load.clone().publish(publisher));
        }
        load
    }

    /// One message after the other, each again until it is acknowledged.
    async fn publish(self: Rc<Self>, publisher: u32) {
        let group = GroupId(publisher as u16 % GROUPS);
        let mut sequence = 1;
        let mut host = publisher as usize;
        while self.go_on.get() {
            let entry = Bytes::from(postcard::to_stdvec(&(publisher, sequence)).expect("numbers encode"));
            let running = self.nodes.running.borrow().get(HOSTS[host % HOSTS.len()]).cloned();
            let found = running.and_then(|groups| groups.borrow().get(&group).cloned());
            let answer = match found {
                Some(group) => timeout(PATIENCE, group.propose(entry)).await.ok(),
                None => None,
            };
            if let Some(Ok(())) = answer {
                self.acknowledged.borrow_mut().push((group, (publisher, sequence)));
                self.world.note(format_args!("{publisher}:{sequence} acknowledged"));
                sequence += 1;
            } else {
                host += 1;
            }
            self.world.wait_ms(20..120).await;
        }
    }

    /// Waits until every node has applied the same, and checks it against what was acknowledged (K1, K5).
    pub(crate) async fn check(&self) {
        self.go_on.set(false);
        sleep(PATIENCE).await;
        for group in (0..GROUPS).map(GroupId) {
            let mut states = self.states(group);
            for _ in 0..100 {
                if states.len() == HOSTS.len() && states.windows(2).all(|pair| pair[0] == pair[1]) {
                    break;
                }
                sleep(Duration::from_millis(200)).await;
                states = self.states(group);
            }
            assert_eq!(states.len(), HOSTS.len(), "not every node runs");
            assert!(states.windows(2).all(|pair| pair[0] == pair[1]), "{group}: the nodes did not come to agree");
            let applied = &states[0];
            for (of, entry) in self.acknowledged.borrow().iter().filter(|(of, _)| *of == group) {
                assert!(applied.contains(entry), "{of}: {entry:?} was acknowledged and is lost");
            }
            let mut last: BTreeMap<u32, u64> = BTreeMap::new();
            for (publisher, sequence) in applied {
                let last = last.entry(*publisher).or_default();
                assert!(*sequence <= *last + 1, "{group}: {publisher}:{sequence} came after {last}");
                *last = (*last).max(*sequence);
            }
            self.world.note(format_args!("{group}: {applied:?}"));
        }
    }

    /// In which terms a host leads its groups.
    fn terms_led(&self, host: &str) -> Vec<u64> {
        let running = self.nodes.running.borrow();
        let groups = running.get(host).map(|groups| groups.borrow()).into_iter();
        let leads = groups
            .flat_map(|groups| groups.values().map(|group| group.leadership().borrow().clone()).collect::<Vec<_>>());
        leads.filter(|leadership| leadership.is_leader).map(|leadership| leadership.term).collect()
    }

    fn states(&self, group: GroupId) -> Vec<Vec<Entry>> {
        let running = self.nodes.running.borrow();
        running
            .values()
            .filter_map(|groups| Some(groups.borrow().get(&group)?.with(|ledger| ledger.0.clone())))
            .collect()
    }
}

/// Faults of one run.
const FAULTS: u32 = 8;

/// Kills, power cuts and cuts of the network under load; then K1 and K5 are checked.
fn faults_on_groups(seed: u64) -> Vec<String> {
    let ((), history) = simulate(seed, async |world| {
        let load = Load::start(&world);
        sleep(Duration::from_secs(3)).await;
        for _ in 0..FAULTS {
            let host = HOSTS[world.draw(0..3) as usize];
            match world.draw(0..4) {
                0 => {
                    world.isolate(host, true);
                    world.wait_ms(50..4_000).await;
                    world.isolate(host, false);
                }
                1 => {
                    // Everybody at once (K10).
                    for host in HOSTS {
                        world.kill(host, Crash::PowerCut);
                        load.gone(host);
                    }
                    world.wait_ms(0..500).await;
                    HOSTS.iter().for_each(|host| load.boot(host));
                }
                kind => {
                    world.kill(host, if kind == 2 { Crash::Kill } else { Crash::PowerCut });
                    load.gone(host);
                    world.wait_ms(0..3_000).await;
                    load.boot(host);
                }
            }
            world.wait_ms(0..3_000).await;
        }
        load.check().await;
        assert!(load.acknowledged() > 300, "hardly any load: {}", load.acknowledged());
    });
    history
}

/// So often a node is elected by a voter that dies.
const ELECTIONS: u32 = 10;

/// Two nodes do not reach each other, and the third reaches one of them at a time. As soon as it has elected that one it is killed, comes
/// back, and is asked by the other: it must remember for whom it voted.
pub(crate) fn votes_of_a_node_that_dies(seed: u64) {
    println!("SIMULATION_SEED={seed}");
    let _ = simulate(seed, async |world| {
        let load = Load::start(&world);
        sleep(Duration::from_secs(3)).await;
        let at = world.draw(0..3) as usize;
        let [voter, mut one, mut other] = [0, 1, 2].map(|step| HOSTS[(at + step) % 3]);
        world.part(one, other, true);
        // What a new leader sends first comes after the death.
        world.slow_network(50_000);
        for _ in 0..ELECTIONS {
            world.kill(voter, Crash::Kill);
            load.gone(voter);
            world.part(voter, one, false);
            world.part(voter, other, true);
            let before = load.terms_led(one);
            load.boot(voter);
            for _ in 0..5_000 {
                if load.terms_led(one) != before {
                    break;
                }
                sleep(Duration::from_millis(1)).await;
            }
            (one, other) = (other, one);
        }
        world.repair_network();
        for [one, other] in [[one, other], [other, voter], [voter, one]] {
            world.part(one, other, false);
        }
        load.check().await;
    });
}

/// One node was cut off while others acknowledged entries. One of these loses its disk, and the other is down: the first two are two of
/// three, and still may not decide anything.
pub(crate) fn vote_of_a_node_without_its_disk(seed: u64) {
    let _ = simulate(seed, async |world| {
        let load = Load::start(&world);
        sleep(Duration::from_secs(3)).await;
        // The first one would found the groups again.
        let wiped = world.draw(1..3) as usize;
        let others = [0, 3 - wiped];
        let cut_off = world.draw(0..2) as usize;
        let [wiped, behind, newest] = [wiped, others[cut_off], others[1 - cut_off]].map(|at| HOSTS[at]);
        world.isolate(behind, true);
        let before = load.acknowledged();
        while load.acknowledged() < before + 20 {
            sleep(Duration::from_millis(10)).await;
        }
        for host in [wiped, newest] {
            world.kill(host, Crash::Kill);
            load.gone(host);
        }
        world.replace_volume(wiped, None);
        world.isolate(behind, false);
        load.boot(wiped);
        world.wait_ms(2_000..6_000).await;
        load.boot(newest);
        load.check().await;
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_node_votes_once_in_a_term_however_often_it_dies() {
    seeds(2).for_each(votes_of_a_node_that_dies);
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_node_that_lost_its_disk_does_not_help_another_to_lead() {
    seeds(2).for_each(vote_of_a_node_without_its_disk);
}

#[test]
#[ignore = "e2e/test simulation"]
fn groups_keep_what_they_acknowledged() {
    try_all("groups::groups_keep_what_they_acknowledged", 3, |seed| {
        faults_on_groups(seed);
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn the_same_seed_gives_groups_the_same_history_twice() {
    let first = faults_on_groups(7);
    assert_same(&first, &faults_on_groups(7));
    assert_ne!(first, faults_on_groups(8));
}
