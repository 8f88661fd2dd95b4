//! A state machine that is a queue of segments, and nodes that run it.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::encoding::encoded;
use mqtt_model::identity::{GroupId, NodeId};
use mqtt_model::queue_segment::{Segment, SegmentId, SegmentRead};
use mqtt_storage::disk::FileName;
use mqtt_storage::{Crash, Demand, Faults, Limits, Log, Options, SimulatedDisk, SizeLimit};
use serde::{Deserialize, Serialize};

use crate::tests::{GROUP, set, within};
use crate::{Compaction, Group, Image, LocalFuture, Settings, StateMachine, Transport, TransportError, Urgency};

/// Two pieces.
pub(super) const SEGMENT_BYTES: u32 = 300_000;

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum Command {
    /// Seals a segment of so many bytes.
    Push(u32),
    /// Reads the oldest segment, and drops it.
    Pop,
}

/// Bytes that do not compress, so that a place in them is about the same place in the file.
pub(super) fn content(number: u64, bytes: u32) -> Bytes {
    let mut content = vec![0; bytes as usize];
    fastrand::Rng::with_seed(number).fill(&mut content);
    content.into()
}

#[derive(Default)]
pub(super) struct Backlog {
    pub pushed: u64,
    /// Counted when a [`Command::Pop`] begins.
    pub popped: u64,
    segments: VecDeque<Rc<Segment>>,
    sealed: Vec<Rc<Segment>>,
    is_popping: bool,
    is_supplied: bool,
}

impl Backlog {
    pub(super) fn oldest(&self) -> Option<SegmentRead> {
        let segment = self.segments.front()?.clone();
        let bytes = segment.id().bytes;
        Some(SegmentRead { segment, ranges: vec![0..10, 10..bytes] })
    }
}

impl StateMachine for Backlog {
    type Effect = ();
    type Draft = ();

    fn apply(&mut self, _index: u64, entry: &[u8], _effects: &mut Vec<()>) -> io::Result<()> {
        assert!(!self.is_popping, "an entry begins in a half-applied state");
        match postcard::from_bytes(entry).unwrap() {
            Command::Push(bytes) => {
                self.pushed += 1;
                let segment = Segment::sealed(self.pushed, content(self.pushed, bytes));
                self.segments.push_back(segment.clone());
                self.sealed.push(segment);
            }
            Command::Pop => (self.popped, self.is_popping) = (self.popped + 1, true),
        }
        Ok(())
    }

    fn is_applying(&self) -> bool {
        self.is_popping
    }

    fn go_on(&mut self, _effects: &mut Vec<()>) {
        if std::mem::take(&mut self.is_supplied) {
            self.segments.pop_front();
            self.is_popping = false;
        }
    }

    fn segments(&self) -> Vec<Rc<Segment>> {
        self.segments.iter().cloned().collect()
    }

    fn segment_bytes(&self) -> u64 {
        self.segments.iter().map(|segment| u64::from(segment.id().bytes)).sum()
    }

    fn take_sealed(&mut self) -> Vec<Rc<Segment>> {
        std::mem::take(&mut self.sealed)
    }

    fn awaited_read(&self) -> Option<SegmentRead> {
        self.oldest().filter(|_| self.is_popping && !self.is_supplied)
    }

    fn supply(&mut self, parts: Vec<Bytes>) -> io::Result<()> {
        assert!(parts.concat() == content(self.popped, self.segments[0].id().bytes), "segment {}", self.popped);
        self.is_supplied = true;
        Ok(())
    }

    fn snapshot(&self) -> Image {
        let ids: Vec<SegmentId> = self.segments.iter().map(|segment| segment.id()).collect();
        encoded(&(self.pushed, self.popped, ids)).to_vec().into()
    }

    fn restore(&mut self, bytes: &Bytes) -> io::Result<()> {
        let (pushed, popped, ids): (u64, u64, Vec<SegmentId>) = postcard::from_bytes(bytes).unwrap();
        let segments = ids.into_iter().map(Segment::stored).collect();
        *self = Backlog { pushed, popped, segments, ..Backlog::default() };
        Ok(())
    }
}

#[derive(Clone)]
pub(super) struct Node {
    pub group: Group<Backlog>,
    pub log: Log,
    pub disk: SimulatedDisk,
}

impl Node {
    pub(super) async fn propose(&self, command: Command, times: usize) {
        for _ in 0..times {
            self.group.propose(encoded(&command)).await.unwrap();
        }
    }

    pub(super) async fn push(&self, times: usize) {
        self.propose(Command::Push(SEGMENT_BYTES), times).await;
    }

    /// Makes a snapshot, and purges the whole log.
    pub(super) async fn compact(&self) {
        let log = self.log.group(GROUP);
        within(30, || {
            self.group.compact(Compaction::Snapshot);
            (log.first_index() == log.next_index()).then_some(())
        })
        .await;
    }

    /// The numbers of the segments that have a file.
    pub(super) fn files(&self) -> Vec<u64> {
        self.log.group(GROUP).queue_segments().list().iter().map(|id| id.number).collect()
    }

    pub(super) async fn until_files(&self, seconds: u64, numbers: impl IntoIterator<Item = u64>) {
        let numbers: Vec<u64> = numbers.into_iter().collect();
        let is_stored = || self.group.with(|state| state.segments.iter().all(|segment| segment.content().is_none()));
        within(seconds, || (self.files() == numbers && is_stored()).then_some(())).await;
    }

    pub(super) async fn until_counts(&self, seconds: u64, pushed: u64, popped: u64) {
        let counts = || self.group.with(|state| (state.pushed, state.popped, state.is_popping));
        within(seconds, || (counts() == (pushed, popped, false)).then_some(())).await;
    }

    pub(super) async fn is_intact(&self, number: u64) -> bool {
        let files = self.log.group(GROUP).queue_segments();
        files.read(id(number), &[0..1, 1..SEGMENT_BYTES]).await.is_ok()
    }

    pub(super) fn is_damaged(&self) -> bool {
        self.log.group(GROUP).damage().is_some()
    }
}

pub(super) fn id(number: u64) -> SegmentId {
    SegmentId::of(number, &content(number, SEGMENT_BYTES))
}

pub(super) fn file(number: u64) -> FileName {
    FileName::QueueSegment(GROUP, id(number))
}

#[derive(Clone, Default)]
pub(super) struct Cluster {
    running: Rc<RefCell<BTreeMap<u64, Node>>>,
    disks: Rc<RefCell<BTreeMap<u64, SimulatedDisk>>>,
    pub cut: Rc<RefCell<BTreeSet<u64>>>,
    /// Bytes of the large answers.
    pub fetched_bytes: Rc<Cell<usize>>,
    pub paced_bytes: Rc<Cell<usize>>,
    /// How long each paced piece waits.
    pub pace: Rc<Cell<Duration>>,
}

struct Wire {
    from: u64,
    cluster: Cluster,
}

impl Transport for Wire {
    fn pace(&self, _to: NodeId, _group: GroupId, bytes: usize) -> LocalFuture<()> {
        self.cluster.paced_bytes.set(self.cluster.paced_bytes.get() + bytes);
        Box::pin(tokio::time::sleep(self.cluster.pace.get()))
    }

    fn log_went_back(&self, member: NodeId, _group: GroupId, index: u64) {
        panic!("{member} has lost entry {index}");
    }

    fn call(
        &self,
        to: NodeId,
        _group: GroupId,
        _urgency: Urgency,
        request: Bytes,
        deadline: Duration,
    ) -> LocalFuture<Result<Bytes, TransportError>> {
        let (cluster, from) = (self.cluster.clone(), self.from);
        let call = tokio::task::spawn_local(tokio::time::timeout(deadline, async move {
            tokio::time::sleep(Duration::from_millis(1)).await;
            let is_cut = [from, to.0].iter().any(|node| cluster.cut.borrow().contains(node));
            let target = cluster.running.borrow().get(&to.0).filter(|_| !is_cut).map(|node| node.group.clone());
            let answer = target.ok_or(TransportError::Unreachable(to))?.receive(request).await;
            if answer.len() > 10_000 {
                cluster.fetched_bytes.set(cluster.fetched_bytes.get() + answer.len());
            }
            Ok(answer)
        }));
        Box::pin(async move { call.await.unwrap().unwrap_or(Err(TransportError::Timeout(to))) })
    }
}

impl Cluster {
    /// A group of so many voters, led by node 1.
    pub(super) async fn of(voters: u64) -> (Cluster, Node) {
        let cluster = Cluster::default();
        for node in 1..=voters {
            cluster.start(node).await;
        }
        let first = cluster.node(1);
        first.group.initialize(&set(1..=voters)).await.unwrap();
        cluster.until_led().await;
        (cluster, first)
    }

    pub(super) async fn until_led(&self) {
        within(30, || self.node(1).group.leadership().borrow().ready.then_some(())).await;
    }

    pub(super) fn node(&self, node: u64) -> Node {
        self.running.borrow()[&node].clone()
    }

    pub(super) fn disk(&self, node: u64) -> SimulatedDisk {
        let seed = crate::runtime::between(0, u32::MAX.into()).as_millis() as u64;
        let disk = || SimulatedDisk::new(seed, Faults { delay_max: Duration::from_millis(2), ..Faults::default() });
        self.disks.borrow_mut().entry(node).or_insert_with(disk).clone()
    }

    pub(super) async fn open(&self, node: u64) -> Log {
        Log::open(Rc::new(self.disk(node)), Options { identity: node, limits: Limits::default() }).await.unwrap().0
    }

    pub(super) async fn start(&self, node: u64) -> Node {
        let log = self.open(node).await;
        // Only node 1 campaigns.
        let election_timeout_min_ms = if node == 1 { 500 } else { 3_000_000 };
        let election_timeout_max_ms = election_timeout_min_ms + 300;
        let settings = Settings { election_timeout_min_ms, election_timeout_max_ms, ..Settings::default() };
        let wire = Rc::new(Wire { from: node, cluster: self.clone() });
        let (state, sink) = (Backlog::default(), Rc::new(|_, _| {}));
        let group = Group::start(NodeId(node), GROUP, state, log.group(GROUP), wire, settings, sink).await.unwrap();
        self.running.borrow_mut().insert(node, Node { group, log, disk: self.disk(node) });
        self.node(node)
    }

    /// Limits the store of a running node, and measures it from now on.
    pub(super) async fn limit(&self, node: u64, capacity_bytes: u64) {
        let Node { log, disk, .. } = self.node(node);
        disk.set_capacity_bytes(capacity_bytes);
        log.keep_within(SizeLimit::default()).await;
        tokio::task::spawn_local(async move {
            loop {
                tokio::time::sleep(Duration::from_millis(50)).await;
                log.plan(Demand::default).await;
            }
        });
    }

    pub(super) fn crash(&self, node: u64, crash: Crash) {
        let Node { group, disk, .. } = self.running.borrow_mut().remove(&node).unwrap();
        self.disks.borrow_mut().insert(node, disk.crash(crash));
        // It waits for a disk that never answers again.
        tokio::task::spawn_local(async move { group.shutdown().await });
    }
}
