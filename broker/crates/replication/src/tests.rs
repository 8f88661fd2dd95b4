//! Raft groups on disks in memory with an in-memory transport, in one thread on paused time.

mod appends;
mod queue_segments;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::encoding::encoded;
use mqtt_model::identity::{GroupId, NodeId};
use mqtt_model::spill_buffer::{Blob, SpillBuffer};
use mqtt_storage::{Crash, Faults, Limits, Log, MemoryDisk, Options, SimulatedDisk};
use tokio::task::LocalSet;

use super::*;

const GROUP: GroupId = GroupId(3);
/// How much of the state stays in memory: little, so that the rest is in files.
const KEPT_BYTES_MAX: usize = 300;

/// An entry that [`History`] cannot read.
const UNREADABLE: &[u8] = b"\xff of a later version";

/// A state machine that remembers every entry, in the node's spill buffer.
struct History {
    spill_buffer: SpillBuffer,
    entries: Vec<Rc<Blob>>,
}

impl StateMachine for History {
    type Effect = Vec<u8>;
    type Draft = ();

    fn apply(&mut self, _index: u64, entry: &[u8], effects: &mut Vec<Vec<u8>>) -> io::Result<()> {
        if entry == UNREADABLE {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "an entry of a later version"));
        }
        self.entries.push(self.spill_buffer.keep(Default::default(), encoded(&Bytes::copy_from_slice(entry))));
        effects.push(entry.to_vec());
        Ok(())
    }

    fn snapshot(&self) -> Image {
        let lengths: Vec<usize> = self.entries.iter().map(|entry| entry.len()).collect();
        Image { head: vec![postcard::to_stdvec(&lengths).unwrap().into()], kept: self.entries.clone() }
    }

    fn restore(&mut self, bytes: &Bytes) -> io::Result<()> {
        let (lengths, rest) = postcard::take_from_bytes::<Vec<usize>>(bytes).map_err(io::Error::other)?;
        let mut rest = bytes.slice_ref(rest);
        self.entries = lengths
            .iter()
            .map(|length| self.spill_buffer.add_stored(Default::default(), rest.split_to(*length)))
            .collect();
        assert!(rest.is_empty());
        Ok(())
    }
}

/// Nodes that reach each other, except for those that are cut off.
#[derive(Clone, Default)]
struct Nodes {
    groups: Rc<RefCell<BTreeMap<NodeId, Group<History>>>>,
    disks: Rc<RefCell<BTreeMap<NodeId, SimulatedDisk>>>,
    cut: Rc<RefCell<BTreeSet<NodeId>>>,
    effects: Rc<Cell<u64>>,
    /// See [`Nodes::watch`].
    watched: Rc<Cell<bool>>,
    /// How often one node has called another.
    calls: Rc<Cell<u64>>,
    /// The urgency of each call that was no heartbeat.
    urgencies: Rc<RefCell<Vec<Urgency>>>,
    /// Bytes that were paced, by receiver.
    paced: Rc<RefCell<BTreeMap<NodeId, usize>>>,
    /// How much longer than a millisecond a call takes to arrive, by receiver.
    delays: Rc<RefCell<BTreeMap<NodeId, Duration>>>,
    /// Calls that were no heartbeats, by receiver.
    appends: Rc<RefCell<BTreeMap<NodeId, usize>>>,
}

struct Wire {
    from: NodeId,
    nodes: Nodes,
}

impl Transport for Wire {
    fn pace(&self, to: NodeId, _group: GroupId, bytes: usize) -> LocalFuture<()> {
        *self.nodes.paced.borrow_mut().entry(to).or_default() += bytes;
        Box::pin(std::future::ready(()))
    }

    fn log_went_back(&self, member: NodeId, _group: GroupId, index: u64) {
        panic!("{member} has lost entry {index}");
    }

    fn call(
        &self,
        to: NodeId,
        group: GroupId,
        urgency: Urgency,
        request: Bytes,
        _deadline: Duration,
    ) -> LocalFuture<Result<Bytes, TransportError>> {
        let (nodes, from) = (self.nodes.clone(), self.from);
        nodes.calls.set(nodes.calls.get() + 1);
        nodes.urgencies.borrow_mut().extend((urgency != Urgency::Heartbeat).then_some(urgency));
        *nodes.appends.borrow_mut().entry(to).or_default() += usize::from(urgency != Urgency::Heartbeat);
        let delay = nodes.delays.borrow().get(&to).copied().unwrap_or_default();
        let (answer, wait) = tokio::sync::oneshot::channel();
        tokio::task::spawn_local(async move {
            tokio::time::sleep(Duration::from_millis(1) + delay).await;
            let target = nodes.reach(from, to);
            let result = match target {
                None => Err(TransportError::Unreachable(to)),
                Some(target) => {
                    assert_eq!(target.id(), group);
                    let bytes = target.receive(request).await;
                    if nodes.reach(from, to).is_some() { Ok(bytes) } else { Err(TransportError::Closed(to)) }
                }
            };
            let _ = answer.send(result);
        });
        Box::pin(async move { wait.await.unwrap_or(Err(TransportError::Closed(to))) })
    }
}

impl Nodes {
    fn reach(&self, from: NodeId, to: NodeId) -> Option<Group<History>> {
        let cut = self.cut.borrow();
        if cut.contains(&from) || cut.contains(&to) {
            return None;
        }
        self.groups.borrow().get(&to).cloned()
    }

    async fn start(&self, node: u64) -> Group<History> {
        let node = NodeId(node);
        let disk = || SimulatedDisk::new(node.0, Faults { delay_max: Duration::from_millis(2), ..Faults::default() });
        let disk = self.disks.borrow_mut().entry(node).or_insert_with(disk).clone();
        let limits = Limits { kept_bytes_max: KEPT_BYTES_MAX, ..Limits::default() };
        let options = Options { identity: node.0, limits };
        let (log, _) = Log::open(Rc::new(disk), options).await.unwrap();
        let effects = self.effects.clone();
        let settings = Settings {
            snapshot_entries: 50,
            snapshot_log_bytes: 20_000,
            kept_entries: 5,
            snapshot_entries_max: 800,
            ..Settings::default()
        };
        let settings = if self.watched.get() { settings.quiet() } else { settings };
        let group = Group::start(
            node,
            GROUP,
            History { spill_buffer: log.spill_buffer(), entries: Vec::new() },
            log.group(GROUP),
            Rc::new(Wire { from: node, nodes: self.clone() }),
            settings,
            Rc::new(move |_, given| effects.set(effects.get() + given.map_or(0, |given| given.len() as u64))),
        )
        .await
        .unwrap();
        self.groups.borrow_mut().insert(node, group.clone());
        group
    }

    /// Checks the leaders from now on, as nodes do. `hears` tells whether the first node hears the second one.
    fn watch(&self, hears: impl Fn(NodeId, NodeId) -> bool + 'static) {
        self.watched.set(true);
        let nodes = self.clone();
        tokio::task::spawn_local(async move {
            for round in 0..u64::MAX {
                tokio::time::sleep(LOOK).await;
                for (node, group) in nodes.groups.borrow().iter() {
                    group.watch_leader(round, &|other| hears(*node, other));
                }
            }
        });
    }

    async fn kill(&self, node: u64) {
        let group = self.groups.borrow_mut().remove(&NodeId(node)).unwrap();
        group.shutdown().await;
    }

    /// Erases a node's replica, which does not run from then on.
    async fn erase(&self, node: u64, removal: Removal) {
        self.kill(node).await;
        let disk = self.disks.borrow()[&NodeId(node)].crash(Crash::Kill);
        self.disks.borrow_mut().insert(NodeId(node), disk.clone());
        let options =
            Options { identity: node, limits: Limits { kept_bytes_max: KEPT_BYTES_MAX, ..Limits::default() } };
        let (log, _) = Log::open(Rc::new(disk.clone()), options).await.unwrap();
        erase(&log.group(GROUP), removal).await.unwrap();
        log.close().await.unwrap();
    }

    /// Simulates a power failure: unsynced data is lost, and the old incarnation writes nothing any more.
    async fn cut_power(&self, node: u64) {
        let disk = self.disks.borrow()[&NodeId(node)].crash(Crash::PowerCut);
        self.disks.borrow_mut().insert(NodeId(node), disk);
        let group = self.groups.borrow_mut().remove(&NodeId(node)).unwrap();
        // It waits for a disk that never answers again.
        tokio::task::spawn_local(async move { group.shutdown().await });
    }

    async fn leader(&self) -> Group<History> {
        within(10, || {
            let groups = self.groups.borrow();
            let cut = self.cut.borrow();
            groups
                .iter()
                .find(|(node, group)| !cut.contains(node) && group.leadership().borrow().ready)
                .map(|(_, g)| g.clone())
        })
        .await
    }

    /// Proposes to the current leader until the entry is committed.
    async fn write(&self, text: &str) {
        for _ in 0..200 {
            if self.leader().await.propose(Bytes::copy_from_slice(text.as_bytes())).await.is_ok() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        panic!("{text} was never committed");
    }
}

impl Group<History> {
    fn inner_node(&self) -> NodeId {
        self.leadership().borrow().leader.expect("a leader")
    }
}

async fn within<T>(seconds: u64, mut poll: impl FnMut() -> Option<T>) -> T {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(seconds);
    loop {
        if let Some(found) = poll() {
            return found;
        }
        assert!(tokio::time::Instant::now() < deadline, "not within {seconds} s");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

fn history(group: &Group<History>) -> Vec<String> {
    let text = |kept: &Rc<Blob>| {
        let entry: Bytes = postcard::from_bytes(&kept.bytes()).unwrap();
        String::from_utf8(entry.to_vec()).unwrap()
    };
    group.with(|state| state.entries.iter().map(text).collect())
}

fn simulate<F: Future<Output = T>, T>(seed_value: u64, run: impl FnOnce(Nodes) -> F) -> T {
    seed(seed_value);
    let mut builder = tokio::runtime::Builder::new_current_thread();
    #[cfg(tokio_unstable)]
    builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed_value.to_le_bytes()));
    let runtime = builder.enable_all().start_paused(true).build().unwrap();
    LocalSet::new().block_on(&runtime, run(Nodes::default()))
}

fn set(nodes: impl IntoIterator<Item = u64>) -> BTreeSet<NodeId> {
    nodes.into_iter().map(NodeId).collect()
}

async fn three(nodes: &Nodes) -> Group<History> {
    let first = nodes.start(1).await;
    nodes.start(2).await;
    nodes.start(3).await;
    first.initialize(&set([1, 2, 3])).await.unwrap();
    nodes.leader().await
}

#[test]
fn a_replica_alone_in_memory_keeps_few_of_the_entries_that_it_has_applied() {
    simulate(1, async |nodes| {
        let disk = Rc::new(MemoryDisk::without_segments());
        let (log, _) = Log::open(disk, Options { identity: 1, limits: Limits::default() }).await.unwrap();
        let group = Group::start(
            NodeId(1),
            GROUP,
            History { spill_buffer: log.spill_buffer(), entries: Vec::new() },
            log.group(GROUP),
            Rc::new(Wire { from: NodeId(1), nodes: nodes.clone() }),
            Settings::alone_in_memory(),
            Rc::new(|_, _| {}),
        );
        let group = group.await.unwrap();
        nodes.groups.borrow_mut().insert(NodeId(1), group.clone());
        group.initialize(&BTreeSet::from([NodeId(1)])).await.unwrap();
        for number in 0..2_000 {
            nodes.write(&number.to_string()).await;
        }
        assert_eq!(history(&group), (0..2_000).map(|number| number.to_string()).collect::<Vec<_>>());
        // For a state that grows, the log may become as large as the last snapshot.
        let entries = || log.group(GROUP).next_index() - log.group(GROUP).first_index();
        within(10, || (entries() < 1_500).then_some(())).await;
        assert!(log.group(GROUP).first_index() > 0);
    });
}

#[test]
fn what_a_majority_has_survives_its_leader() {
    simulate(1, async |nodes| {
        let leader = three(&nodes).await;
        nodes.write("a").await;
        let dead = leader.leadership().borrow().leader.unwrap();
        nodes.kill(dead.0).await;
        nodes.write("b").await;
        let back = nodes.start(dead.0).await;
        within(5, || (history(&back) == ["a", "b"]).then_some(())).await;
    });
}

#[test]
fn followers_learn_what_is_committed_with_the_next_entry_or_soon() {
    simulate(1, async |nodes| {
        nodes.watch(|_, _| true);
        three(&nodes).await;
        nodes.write("first").await;
        let everybody_has = |count: usize| {
            let nodes = nodes.clone();
            move || nodes.groups.borrow().values().all(|group| history(group).len() == count).then_some(())
        };
        within(1, everybody_has(1)).await;
        let before = nodes.calls.get();
        for number in 0..100 {
            nodes.write(&number.to_string()).await;
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let calls = nodes.calls.get() - before;
        assert!(calls < 2 * 100 + 30, "{calls} calls for 100 entries and two followers");
        within(1, everybody_has(101)).await;
    });
}

#[test]
fn survivors_elect_at_once_when_the_stream_of_the_leader_closes() {
    simulate(2, async |nodes| {
        let leader = three(&nodes).await;
        nodes.write("a").await;
        let dead = leader.leadership().borrow().leader.unwrap();
        nodes.kill(dead.0).await;
        let start = tokio::time::Instant::now();
        let survivors: Vec<_> = nodes.groups.borrow().values().cloned().collect();
        futures_util::future::join_all(survivors.iter().map(|survivor| survivor.peer_closed(dead))).await;
        nodes.leader().await;
        let took = start.elapsed();
        assert!(took < Duration::from_millis(Settings::default().election_timeout_min_ms), "took {took:?}");
    });
}

#[test]
fn a_silent_node_leads_no_longer_although_its_groups_are_quiet() {
    for seed in 0..10 {
        simulate(seed, async |nodes| {
            let cut = nodes.cut.clone();
            nodes.watch(move |_, other| !cut.borrow().contains(&other));
            let leader = three(&nodes).await;
            nodes.write("a").await;
            let silent = leader.leadership().borrow().leader.unwrap();
            let start = tokio::time::Instant::now();
            nodes.cut.borrow_mut().insert(silent);
            nodes.write("b").await;
            let took = start.elapsed();
            assert!(took < Duration::from_millis(1_500), "took {took:?}");
            nodes.cut.borrow_mut().clear();
            within(5, || (history(&leader) == ["a", "b"]).then_some(())).await;
        });
    }
}

#[test]
fn a_watched_group_has_no_election_timer_of_its_own() {
    simulate(5, async |nodes| {
        nodes.watched.set(true);
        let leader = three(&nodes).await;
        nodes.write("a").await;
        let term = leader.leadership().borrow().term;
        nodes.cut.borrow_mut().insert(leader.inner_node());
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert!(nodes.groups.borrow().values().all(|group| group.leadership().borrow().term == term));
    });
}

#[test]
fn a_leader_whose_replica_stops_says_so() {
    simulate(5, async |nodes| {
        nodes.watch(|_, _| true);
        let leader = three(&nodes).await;
        nodes.write("a").await;
        let start = tokio::time::Instant::now();
        let stopped = leader.leadership().borrow().leader.unwrap();
        nodes.kill(stopped.0).await;
        nodes.write("b").await;
        let took = start.elapsed();
        assert!(took < Duration::from_millis(500), "took {took:?}");
    });
}

#[test]
fn a_member_that_alone_misses_the_leader_deposes_nobody() {
    simulate(6, async |nodes| {
        let leading = Rc::new(Cell::new(None));
        let missed = leading.clone();
        nodes.watch(move |node, other| node != NodeId(2) || missed.get() != Some(other));
        let leader = three(&nodes).await;
        if leader.inner_node() == NodeId(2) {
            leader.transfer_leader(NodeId(1)).await.unwrap();
            within(5, || nodes.groups.borrow()[&NodeId(1)].leadership().borrow().ready.then_some(())).await;
        }
        nodes.write("a").await;
        let before = nodes.leader().await.leadership().borrow().clone();
        leading.set(before.leader);
        for number in 0..50 {
            nodes.write(&number.to_string()).await;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        assert_eq!(nodes.leader().await.leadership().borrow().term, before.term);
    });
}

#[test]
fn a_minority_commits_nothing_and_heals() {
    simulate(3, async |nodes| {
        let old = three(&nodes).await;
        let cut = old.leadership().borrow().leader.unwrap();
        nodes.cut.borrow_mut().insert(cut);
        let lost =
            async || tokio::time::timeout(Duration::from_secs(3), old.propose(Bytes::from_static(b"lost"))).await;
        let (one, two, three) = tokio::join!(lost(), lost(), lost());
        assert!([one, two, three].iter().all(|lost| !matches!(lost, Ok(Ok(())))), "a minority committed");
        assert!(
            !matches!(tokio::time::timeout(Duration::from_secs(2), old.linearizable()).await, Ok(Ok(()))),
            "a minority gave a current read"
        );
        nodes.write("kept").await;
        let new = nodes.leader().await;
        let kept = new.replication_status().applied_index.unwrap();
        assert!(old.replication_status().last_index >= Some(kept), "it has other entries of that number");
        assert_eq!(old.committed_term(kept).await, None, "nobody else has this one");
        nodes.cut.borrow_mut().clear();
        within(5, || (history(&old) == ["kept"]).then_some(())).await;
        assert_eq!(old.committed_term(kept).await, new.committed_term(kept).await);
    });
}

#[test]
fn members_come_and_go_and_a_new_one_catches_up_from_a_snapshot() {
    simulate(4, async |nodes| {
        three(&nodes).await;
        for number in 0..120 {
            nodes.write(&number.to_string()).await;
        }
        let leader = nodes.leader().await;
        for node in [4, 5] {
            nodes.start(node).await;
            leader.add_learner(NodeId(node)).await.unwrap();
        }
        within(5, || [4, 5].iter().all(|node| leader.replication_status().in_sync(NodeId(*node), 0)).then_some(()))
            .await;
        leader.change_voters(&set(1..=5)).await.unwrap();
        nodes.write("five").await;
        let fifth = nodes.groups.borrow()[&NodeId(5)].clone();
        within(5, || (history(&fifth).len() == 121).then_some(())).await;

        nodes.leader().await.change_voters(&set([3, 4, 5])).await.unwrap();
        nodes.kill(1).await;
        nodes.kill(2).await;
        nodes.write("three").await;
        assert_eq!(nodes.leader().await.replication_status().voters, set([3, 4, 5]));
    });
}

#[test]
fn an_erased_replica_elects_nobody_who_was_away_while_it_was_removed() {
    simulate(40, async |nodes| {
        three(&nodes).await;
        nodes.write("before").await;
        let leader = nodes.leader().await;
        let me = leader.inner_node();
        let others: Vec<u64> = (1..=3).filter(|node| NodeId(*node) != me).collect();
        let (away, removed) = (others[0], others[1]);
        nodes.cut.borrow_mut().insert(NodeId(away));
        nodes.start(4).await;
        leader.add_learner(NodeId(4)).await.unwrap();
        within(5, || leader.replication_status().in_sync(NodeId(4), 0).then_some(())).await;
        assert_eq!(leader.has_removed(NodeId(removed)).await, Ok(None));
        leader.change_voters(&set([me.0, away, 4])).await.unwrap();
        nodes.write("acknowledged without it").await;
        let removal = leader.has_removed(NodeId(removed)).await.unwrap().expect("it is removed");
        nodes.erase(removed, removal).await;
        // Restarted, as on a node that gets a replica again. The other members cannot be reached.
        let erased = nodes.start(removed).await;
        nodes.cut.borrow_mut().extend([me, NodeId(4)]);
        nodes.cut.borrow_mut().remove(&NodeId(away));
        let stale = nodes.groups.borrow()[&NodeId(away)].clone();
        stale.peer_closed(me).await;
        for _ in 0..100 {
            tokio::time::sleep(Duration::from_millis(100)).await;
            assert!(!stale.leadership().borrow().is_leader, "elected by a replica that has forgotten what it had");
        }
        nodes.cut.borrow_mut().clear();
        nodes.write("after").await;
        within(5, || (history(&stale) == ["before", "acknowledged without it", "after"]).then_some(())).await;
        // As a member it has a vote again.
        let leader = nodes.leader().await;
        leader.add_learner(NodeId(removed)).await.unwrap();
        within(5, || leader.replication_status().in_sync(NodeId(removed), 0).then_some(())).await;
        leader.change_voters(&set([me.0, away, removed])).await.unwrap();
        within(5, || (history(&erased).len() == 3).then_some(())).await;
        let leading = nodes.leader().await.inner_node();
        let gone = [me.0, away].into_iter().find(|node| NodeId(*node) == leading).unwrap_or(me.0);
        nodes.kill(gone).await;
        nodes.write("with its vote").await;
    });
}

#[test]
fn after_a_power_failure_the_member_with_the_latest_log_leads() {
    for late in [0, 500] {
        simulate(44 + late, async |nodes| {
            let running = nodes.groups.clone();
            nodes.watch(move |_, other| running.borrow().contains_key(&other));
            three(&nodes).await;
            nodes.write("before").await;
            within(5, || nodes.groups.borrow().values().all(|group| history(group).len() == 1).then_some(())).await;
            // The disks of two members will have lost what comes now, although they said that it was durable.
            let older = [1, 2].map(|node| nodes.disks.borrow()[&NodeId(node)].files());
            nodes.write("in the last second").await;
            let third = nodes.groups.borrow()[&NodeId(3)].clone();
            within(5, || (history(&third).len() == 2).then_some(())).await;
            for node in 1..=3 {
                nodes.kill(node).await;
            }
            for (node, files) in (1..).zip(older) {
                let disk = SimulatedDisk::new(node, Faults::default());
                files.into_iter().for_each(|(file, data)| disk.put(file, data));
                nodes.disks.borrow_mut().insert(NodeId(node), disk);
                nodes.start(node).await;
            }
            tokio::time::sleep(Duration::from_millis(late)).await;
            nodes.start(3).await;
            nodes.write("after").await;
            let groups: Vec<_> = nodes.groups.borrow().values().cloned().collect();
            within(5, || {
                groups.iter().all(|group| history(group).last().is_some_and(|last| last == "after")).then_some(())
            })
            .await;
            for group in groups {
                assert_eq!(history(&group), ["before", "in the last second", "after"]);
            }
        });
    }
}

#[test]
fn an_empty_replica_votes_for_nobody() {
    simulate(41, async |nodes| {
        let first = nodes.start(1).await;
        first.initialize(&set([1])).await.unwrap();
        nodes.write("one").await;
        let empty = nodes.start(2).await;
        let last = super::raft::LogId::new_term_index(9, 7);
        let vote =
            super::wire::Candidacy::of(openraft::raft::VoteRequest::new(super::raft::Vote::new(9, 1), Some(last)));
        for request in [super::network::Request::PreVote(vote), super::network::Request::Vote(vote)] {
            let answer = empty.receive(super::wire::encode(&request)).await;
            let answer: super::network::Answer = super::wire::decode("answer", &answer).unwrap();
            assert!(matches!(answer, super::network::Answer::Failed(_)));
        }
        first.add_learner(NodeId(2)).await.unwrap();
        within(5, || (history(&empty) == ["one"]).then_some(())).await;
    });
}

#[test]
fn an_entry_that_cannot_be_read_stops_the_replica_and_is_not_passed_over() {
    simulate(42, async |nodes| {
        three(&nodes).await;
        nodes.write("one").await;
        let leader = nodes.leader().await;
        let proposed =
            tokio::time::timeout(Duration::from_secs(2), leader.propose(Bytes::from_static(UNREADABLE))).await;
        assert!(!matches!(proposed, Ok(Ok(()))));
        let failed = || {
            let groups = nodes.groups.borrow();
            let stopped = |group: &Group<History>| group.leadership().borrow().failed.is_some();
            groups.values().any(stopped).then_some(())
        };
        within(10, failed).await;
        for group in nodes.groups.borrow().values() {
            assert!(history(group).len() <= 1, "nothing after it was applied");
        }
    });
}

#[test]
fn a_leadership_that_nobody_took_is_not_lost() {
    simulate(43, async |nodes| {
        three(&nodes).await;
        nodes.write("one").await;
        let leader = nodes.leader().await;
        let me = leader.inner_node();
        let successor = NodeId((1..=3).find(|node| NodeId(*node) != me).unwrap());
        let third = NodeId((1..=3).find(|node| ![me, successor].contains(&NodeId(*node))).unwrap());
        // The third one is behind, so without the old leader there can be no new one.
        nodes.cut.borrow_mut().insert(third);
        nodes.write("two").await;
        within(5, || leader.replication_status().in_sync(successor, 0).then_some(())).await;
        leader.transfer_leader(successor).await.unwrap();
        nodes.kill(successor.0).await;
        nodes.cut.borrow_mut().remove(&third);
        let written = tokio::time::timeout(Duration::from_secs(20), nodes.write("three")).await;
        assert!(written.is_ok(), "nobody leads any more");
    });
}

#[test]
fn a_transfer_to_a_node_that_has_ended_goes_to_another_voter() {
    simulate(43, async |nodes| {
        let running = nodes.clone();
        nodes.watch(move |_, other| running.groups.borrow().contains_key(&other));
        let leader = three(&nodes).await;
        assert_eq!(leader.inner_node(), NodeId(1));
        let (successor, third) = (NodeId(2), NodeId(3));
        nodes.write("one").await;
        // The third one gets the last entry after the transfer has begun, and so takes the leader for active.
        nodes.cut.borrow_mut().insert(third);
        nodes.write("two").await;
        nodes.kill(successor.0).await;
        leader.transfer_leader(successor).await.unwrap();
        nodes.cut.borrow_mut().remove(&third);
        tokio::time::timeout(Duration::from_secs(1), nodes.write("three")).await.expect("a leader within a second");
        assert_eq!(history(&nodes.leader().await), ["one", "two", "three"]);
    });
}

#[test]
fn who_leads_alone_sleeps_until_there_is_somebody_else() {
    simulate(8, async |nodes| {
        let first = nodes.start(1).await;
        first.initialize(&set([1])).await.unwrap();
        nodes.write("alone").await;
        // Until the log has marked its last write.
        tokio::time::sleep(Duration::from_secs(5)).await;
        let metrics = tokio::runtime::Handle::current().metrics();
        let before = metrics.worker_park_count(0);
        tokio::time::sleep(Duration::from_secs(60)).await;
        let parked = metrics.worker_park_count(0) - before;
        assert!(parked < 10, "woke up {parked} times in a minute");

        nodes.write("still").await;
        for node in [2, 3] {
            nodes.start(node).await;
            first.add_learner(NodeId(node)).await.unwrap();
        }
        within(5, || [2, 3].iter().all(|node| first.replication_status().in_sync(NodeId(*node), 0)).then_some(()))
            .await;
        first.change_voters(&set([1, 2, 3])).await.unwrap();
        let second = nodes.groups.borrow()[&NodeId(2)].clone();
        let term = second.leadership().borrow().term;
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(second.leadership().borrow().term, term, "a follower heard nothing of its leader");
        nodes.kill(1).await;
        nodes.write("without it").await;
    });
}

#[test]
fn a_learner_hears_the_only_voter() {
    simulate(9, async |nodes| {
        nodes.watch(|_, _| true);
        let first = nodes.start(1).await;
        first.initialize(&set([1])).await.unwrap();
        nodes.write("one").await;
        nodes.start(2).await;
        first.add_learner(NodeId(2)).await.unwrap();
        within(5, || first.replication_status().in_sync(NodeId(2), 0).then_some(())).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        let heartbeats = calls_while_confirming(&nodes, &first).await;
        assert!((8..=12).contains(&heartbeats), "{heartbeats} heartbeats in ten seconds");
    });
}

#[test]
fn a_leader_that_confirms_its_leadership_often_sends_no_other_heartbeats() {
    simulate(9, async |nodes| {
        nodes.watch(|_, _| true);
        let leader = three(&nodes).await;
        nodes.write("one").await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        let calls = calls_while_confirming(&nodes, &leader).await;
        assert!((100..=104).contains(&calls), "{calls} calls to two followers for 50 confirmations");
    });
}

/// Counts the calls of ten seconds in which a leader confirms its leadership 50 times.
async fn calls_while_confirming(nodes: &Nodes, leader: &Group<History>) -> u64 {
    let before = nodes.calls.get();
    for _ in 0..50 {
        leader.linearizable().await.unwrap();
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    nodes.calls.get() - before
}

#[test]
fn leadership_is_given_to_a_member_in_sync_and_to_nobody_else() {
    simulate(5, async |nodes| {
        let leader = three(&nodes).await;
        nodes.write("a").await;
        let me = leader.leadership().borrow().leader.unwrap();
        let to = set([1, 2, 3]).into_iter().find(|node| *node != me).unwrap();
        assert!(leader.transfer_leader(NodeId(9)).await.is_err());
        within(5, || leader.replication_status().in_sync(to, 0).then_some(())).await;
        leader.transfer_leader(to).await.unwrap();
        let target = nodes.groups.borrow()[&to].clone();
        within(1, || target.leadership().borrow().ready.then_some(())).await;
    });
}

#[test]
fn a_whole_group_restarts_from_its_disks() {
    simulate(6, async |nodes| {
        three(&nodes).await;
        for number in 0..70 {
            nodes.write(&number.to_string()).await;
        }
        for node in 1..=3 {
            nodes.kill(node).await;
        }
        for node in 1..=3 {
            nodes.start(node).await;
        }
        nodes.write("after").await;
        let expected: Vec<String> = (0..70).map(|number| number.to_string()).chain(["after".into()]).collect();
        assert_eq!(history(&nodes.leader().await), expected);
    });
}

#[test]
fn a_leader_with_a_full_disk_acknowledges_nothing_and_resumes_when_there_is_space() {
    simulate(8, async |nodes| {
        // Alone, so that no other node can lead.
        let group = nodes.start(1).await;
        group.initialize(&set([1])).await.unwrap();
        nodes.write("a").await;
        let disk = nodes.disks.borrow()[&NodeId(1)].clone();
        disk.set_capacity_bytes(disk.used_bytes());
        let refused = group.propose(Bytes::from(vec![b'x'; 10_000])).await;
        assert!(matches!(refused, Err(ProposeError::Unavailable(_))), "{refused:?}");
        within(5, || group.leadership().borrow().failed.clone()).await;
        tokio::time::sleep(Duration::from_secs(20)).await;
        assert!(!group.leadership().borrow().is_leader);

        disk.set_capacity_bytes(u64::MAX);
        within(20, || group.leadership().borrow().ready.then_some(())).await;
        group.propose(Bytes::from_static(b"b")).await.unwrap();
        assert_eq!(history(&group), ["a", "b"]);
    });
}

#[test]
fn a_sole_voter_with_hardly_any_space_knows_what_it_has() {
    simulate(11, async |nodes| {
        let group = nodes.start(1).await;
        group.initialize(&set([1])).await.unwrap();
        nodes.write("a").await;
        let disk = nodes.disks.borrow()[&NodeId(1)].clone();
        // Free bytes for nothing, for a small record, or for a part of what an election needs.
        for room in (0..=600).step_by(50) {
            disk.set_capacity_bytes(disk.used_bytes() + room);
            let refused = group.propose(Bytes::from(vec![b'x'; 10_000])).await;
            assert!(refused.is_err(), "{room} bytes");
            let end = tokio::time::Instant::now() + Duration::from_secs(12);
            while tokio::time::Instant::now() < end {
                assert_eq!(history(&group), ["a"], "{room} bytes");
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            within(10, || group.is_settled().then_some(())).await;
        }
        disk.set_capacity_bytes(u64::MAX);
        within(20, || group.leadership().borrow().ready.then_some(())).await;
        group.propose(Bytes::from_static(b"b")).await.unwrap();
        assert_eq!(history(&group), ["a", "b"]);
    });
}

#[test]
fn a_follower_with_a_full_disk_holds_nobody_up_and_catches_up_later() {
    simulate(9, async |nodes| {
        let leader = three(&nodes).await;
        nodes.write("a").await;
        let me = leader.leadership().borrow().leader.unwrap();
        let full = set([1, 2, 3]).into_iter().find(|node| *node != me).unwrap();
        let disk = nodes.disks.borrow()[&full].clone();
        disk.set_capacity_bytes(disk.used_bytes());
        let expected: Vec<String> = std::iter::once("a".into()).chain((0..150).map(|n: u32| n.to_string())).collect();
        for text in &expected[1..] {
            nodes.write(text).await;
        }
        disk.set_capacity_bytes(u64::MAX);
        let follower = nodes.groups.borrow()[&full].clone();
        within(20, || (history(&follower) == expected).then_some(())).await;
    });
}

#[test]
fn a_power_cut_at_any_moment_loses_nothing_committed() {
    for seed in 20..32 {
        simulate(seed, async |nodes| {
            three(&nodes).await;
            let mut expected = Vec::new();
            for round in 0..6_u64 {
                for number in 0..25 {
                    let text = format!("{round}/{number}");
                    nodes.write(&text).await;
                    expected.push(text);
                }
                let victim = 1 + (seed + round) % 3;
                nodes.cut_power(victim).await;
                let text = format!("{round}/cut");
                nodes.write(&text).await;
                expected.push(text);
                nodes.start(victim).await;
            }
            for node in 1..=3 {
                let group = nodes.groups.borrow()[&NodeId(node)].clone();
                // A write whose answer was lost is repeated.
                within(10, || (unrepeated(history(&group)) == expected).then_some(())).await;
            }
        });
    }
}

#[test]
fn a_node_that_is_not_in_sync_is_not_made_a_voter() {
    simulate(10, async |nodes| {
        let leader = three(&nodes).await;
        nodes.write("a").await;
        // The new learner does not exist.
        leader.add_learner(NodeId(4)).await.unwrap();
        assert!(leader.change_voters(&set(1..=4)).await.is_err());
        leader.remove_learner(NodeId(4)).await.unwrap();
        assert_eq!(leader.replication_status().learners, set([]));
        nodes.write("b").await;
    });
}

#[test]
fn large_entries_are_snapshotted_and_purged_by_their_bytes() {
    simulate(11, async |nodes| {
        let group = nodes.start(1).await;
        group.initialize(&set([1])).await.unwrap();
        nodes.leader().await;
        for _ in 0..200 {
            group.propose(Bytes::from(vec![b'x'; 1_000])).await.unwrap();
        }
        let files = nodes.disks.borrow()[&NodeId(1)].files();
        assert!(files.iter().any(|(file, _)| matches!(file, mqtt_storage::disk::FileName::Snapshot(..))));
        assert_eq!(history(&group).len(), 200);
    });
}

#[test]
fn a_large_state_reaches_a_new_member_and_is_on_disk_there_and_here() {
    simulate(12, async |nodes| {
        let group = nodes.start(1).await;
        group.initialize(&set([1])).await.unwrap();
        nodes.leader().await;
        for number in 0..120_u32 {
            group.propose(Bytes::from(format!("{number:010000}"))).await.unwrap();
        }
        let second = nodes.start(2).await;
        group.add_learner(NodeId(2)).await.unwrap();
        let arriving = within(60, || Some(second.arriving()).filter(|arriving| arriving.total > 0)).await;
        assert!((1..arriving.total).contains(&arriving.received), "{arriving:?}");
        within(60, || (history(&second).len() == 120).then_some(())).await;
        assert_eq!(second.arriving(), Arriving { ever: arriving.total, ..Arriving::default() });
        assert_eq!(history(&second), history(&group));
        for group in [&group, &second] {
            within(60, || group.with(|state| state.spill_buffer.in_memory_bytes() <= KEPT_BYTES_MAX).then_some(()))
                .await;
        }
        // Several blocks.
        let files = nodes.disks.borrow()[&NodeId(2)].files();
        let snapshot = files.iter().find(|(file, _)| matches!(file, mqtt_storage::disk::FileName::Snapshot(..)));
        assert!(snapshot.unwrap().1.len() > mqtt_storage::snapshot::BLOCK_BYTES);
        // Another start continues from it.
        let before = history(&second);
        nodes.kill(2).await;
        let second = nodes.start(2).await;
        within(60, || (history(&second) == before).then_some(())).await;
    });
}

#[test]
fn the_same_seed_gives_the_same_history_and_another_one_another() {
    let run = |seed| {
        simulate(seed, async |nodes| {
            let start = tokio::time::Instant::now();
            let mut seen = Vec::new();
            three(&nodes).await;
            for round in 0..5 {
                let leader = nodes.leader().await;
                let me = leader.leadership().borrow().leader.unwrap();
                nodes.write(&format!("{round}")).await;
                // A leader that cannot name its successor is replaced after a random timeout.
                nodes.cut.borrow_mut().insert(me);
                nodes.cut_power(me.0).await;
                nodes.write(&format!("{round} without {me}")).await;
                nodes.cut.borrow_mut().clear();
                seen.push((me, nodes.leader().await.leadership().borrow().clone(), start.elapsed()));
                nodes.start(me.0).await;
            }
            let histories: Vec<_> = nodes.groups.borrow().values().map(history).collect();
            (seen, histories, nodes.effects.get())
        })
    };
    assert_eq!(run(7), run(7));
    assert_ne!(run(7), run(8));
}

fn unrepeated(mut history: Vec<String>) -> Vec<String> {
    history.dedup();
    history
}

#[test]
fn missed_entries_are_paced_and_new_ones_are_not() {
    simulate(60, async |nodes| {
        let leader = three(&nodes).await;
        let away = set(1..=3).into_iter().find(|node| *node != leader.inner_node()).unwrap();
        nodes.kill(away.0).await;
        for _ in 0..4 {
            nodes.write(&"x".repeat(100_000)).await;
        }
        assert!(nodes.paced.take().keys().all(|node| *node == away));
        let status = leader.replication_status();
        assert!(status.has_majority_of(|node| node != away));
        assert!(!status.has_majority_of(|node| node == away || node == leader.inner_node()), "it is behind");
        let back = nodes.start(away.0).await;
        within(5, || (history(&back).len() == 4).then_some(())).await;
        assert!(nodes.paced.borrow()[&away] >= 200_000);
    });
}

#[test]
fn a_small_entry_does_not_overtake_a_large_one() {
    simulate(61, async |nodes| {
        let leader = three(&nodes).await;
        nodes.write("first").await;
        within(5, || set(1..=3).iter().all(|node| leader.replication_status().in_sync(*node, 0)).then_some(())).await;
        nodes.urgencies.take();
        let (large, small) = (leader.propose(vec![b'x'; 300_000].into()), leader.propose("small".into()));
        assert_eq!(tokio::join!(biased; large, small), (Ok(()), Ok(())));
        assert_eq!(nodes.urgencies.take()[..4], [Urgency::Bulk; 4], "two entries for two followers");
    });
}
