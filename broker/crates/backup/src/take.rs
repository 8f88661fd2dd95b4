//! Takes a backup. The nodes only hand over bytes that they have anyway; the state of each shard at the cut is computed here.
//!
//! 1. A replica of each shard is captured.
//! 2. A node finds the cut.
//! 3. The logs up to the cut are fetched at once, so that the nodes can purge them again.
//! 4. The messages that are between two shards at the cut are taken from their outboxes.
//! 5. One shard after the other is loaded, gets those messages, and is exported.
//! 6. The queues that share messages follow, grouped by message.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bytes::{Buf as _, Bytes};
use mqtt_model::encoding::encoded;
use mqtt_model::identity::{NodeId, ShardId};
use mqtt_model::queue_segment::SegmentRead;
use mqtt_model::state_machine::StateMachine as _;
use mqtt_shard::backup::{
    BackupAnswer, BackupRequest, CaptureAnswer, CaptureRequest, Cut, Export, Failure, Record, ShardPosition, in_transit,
};
use mqtt_shard::ban::Ban;
use mqtt_shard::message_queue::QueueCommand;
use mqtt_shard::{Command, Effect, Outcome, Shard};
use tokio::time::{Instant, sleep};

use crate::file::{Header, Summary, Writer};
use crate::grouping::Grouping;
use crate::segment_cache::SegmentCache;
use crate::shared_queues::{Part, SharedQueues};
use crate::spool::Spool;

/// For how long a request is repeated.
const OUTAGE_MAX: Duration = Duration::from_secs(20);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A captured replica.
struct Source {
    node: NodeId,
    snapshot_bytes: u64,
    /// The index of the first entry after the snapshot.
    next_index: u64,
    /// The entries from there to the cut, each after its length.
    log: Bytes,
}

struct Backup<'b, A> {
    ask: &'b A,
    number: u64,
    folder: &'b Path,
    /// By shard.
    sources: Vec<Source>,
    /// The number of shards whose captures are released.
    released: Cell<u16>,
}

/// Writes a backup of the cluster whose nodes answer `ask`. `number` is random; `folder` takes temporary files; `progress` is told the
/// records that are written, and about how many there are. Captures expire without requests, so a caller whose output may block renews them.
///
/// # Errors
/// If the cluster does not answer for a while, a node with captures restarts, or the output refuses. The output is no backup then.
/// After a [`Failure`], another attempt may succeed.
pub async fn take<A: AsyncFn(BackupRequest) -> Result<BackupAnswer, Failure>>(
    ask: &A,
    number: u64,
    folder: &Path,
    output: impl Write,
    progress: impl FnMut(u64, u64),
) -> Result<Summary> {
    let mut backup = Backup { ask, number, folder, sources: Vec::new(), released: Cell::default() };
    let taken = backup.write(output, progress).await;
    backup.release(u16::MAX).await;
    taken
}

impl<A: AsyncFn(BackupRequest) -> Result<BackupAnswer, Failure>> Backup<'_, A> {
    async fn write(&mut self, output: impl Write, progress: impl FnMut(u64, u64)) -> Result<Summary> {
        let BackupAnswer::Positions(here, positions) = self.insist(BackupRequest::Positions).await? else { bail!(ODD) };
        let caught_up_at = Instant::now() + FOLLOWER_LAG;
        for (shard, position) in (0..).map(ShardId).zip(&positions) {
            let source = self.capture(shard, here, position, caught_up_at).await?;
            self.sources.push(source);
        }
        let (cut, bans) = match self.insist(BackupRequest::Cut).await? {
            BackupAnswer::Cut(cut) => (cut, Vec::new()),
            BackupAnswer::CutWithBans(cut, bans) => (cut, bans),
            _ => bail!(ODD),
        };
        ensure!(cut.shards.len() == positions.len(), ODD);
        self.fetch_logs(&cut).await?;
        self.export(&cut, header(&cut, bans), output, progress).await
    }

    async fn export<W: Write>(
        &self,
        cut: &Cut,
        header: Header,
        output: W,
        mut progress: impl FnMut(u64, u64),
    ) -> Result<Summary> {
        let mut arrivals = self.arrivals(cut).await?;
        let mut writer = Writer::new(output, Header { format: Some(2), ..header })?;
        let expected = cut.shards.iter().map(|shard| shard.records).sum();
        let mut tell =
            |writer: &Writer<W>| progress(writer.counts().records() - writer.counts().subscriptions, expected);
        let (mut queues, mut cache, shards) =
            (SharedQueues::default(), SegmentCache::default(), cut.shards.len() as u16);
        for shard in (0..shards).map(ShardId) {
            let mut state = self.load(shard).await?;
            let refused = self.close(shard, &mut state, cut, arrivals.remove(&shard).unwrap_or_default()).await?;
            refused.into_iter().try_for_each(|record| writer.write(record))?;
            let Export { pieces, shared } = state.export_with(&cut.catalog, true);
            for piece in pieces {
                let parts = self.read(shard, piece.needs()).await?;
                let records = piece.finish(&parts).with_context(|| damaged(shard))?;
                records.into_iter().try_for_each(|record| writer.write(record))?;
                tell(&writer);
            }
            for queue in shared {
                queues.add(shard, queue);
            }
            if !queues.is_empty() {
                cache.spool(shard, state.segments(), self.folder)?;
            }
            drop(state);
            if queues.is_empty() || queues.is_full() || shard.0 + 1 == shards {
                let write = |record| writer.write(record).map(|()| tell(&writer));
                self.export_shared(std::mem::take(&mut queues), std::mem::take(&mut cache), write).await?;
                self.release(shard.0 + 1).await;
            }
        }
        writer.finish()
    }

    /// Writes each message of these queues with all sessions that have it.
    async fn export_shared(
        &self,
        queues: SharedQueues,
        mut cache: SegmentCache,
        mut write: impl FnMut(Record) -> Result<()>,
    ) -> Result<()> {
        let (mut grouping, mut parts) = (Grouping::default(), queues.into_parts().peekable());
        loop {
            if let Some(broadcast) = if parts.peek().is_some() { grouping.pop_excess() } else { grouping.pop() } {
                write(Record::Broadcast(broadcast))?;
                continue;
            }
            match parts.next() {
                None => return Ok(()),
                Some(Part::Message(queued)) => grouping.push(queued),
                Some(Part::Run(shard, piece)) => {
                    if let Some(missing) = piece.needs().and_then(|read| cache.missing(shard, read)) {
                        cache.add(shard, &missing, self.read(shard, Some(&missing)).await?);
                    }
                    let bytes = piece.needs().and_then(|read| cache.read(shard, read));
                    for record in bytes.and_then(|bytes| piece.finish(&bytes)).with_context(|| damaged(shard))? {
                        let Record::Queued(queued) = record else { continue };
                        grouping.push(queued);
                    }
                }
            }
        }
    }

    /// Captures the replica on the node that is asked, which spares the links; or else the leader's.
    async fn capture(
        &self,
        shard: ShardId,
        here: NodeId,
        position: &ShardPosition,
        caught_up_at: Instant,
    ) -> Result<Source> {
        let begin = |node| self.addressed(node, CaptureRequest::Begin(shard, position.next_index));
        let (node, answer) = loop {
            match (self.ask)(begin(here)).await {
                Ok(answer) => break (here, answer),
                Err(Failure::Temporary(_)) if Instant::now() < caught_up_at => sleep(FOLLOWER_LAG / 20).await,
                Err(_) => break (position.leader, self.insist(begin(position.leader)).await?),
            }
        };
        let BackupAnswer::Capture(CaptureAnswer::Begun { snapshot_bytes, next_index }) = answer else { bail!(ODD) };
        Ok(Source { node, snapshot_bytes, next_index, log: Bytes::new() })
    }

    async fn fetch_logs(&mut self, cut: &Cut) -> Result<()> {
        let (mut spool, mut places) = (Spool::new(self.folder)?, Vec::new());
        for (shard, position) in (0..).map(ShardId).zip(&cut.shards) {
            let (start, first) = (spool.bytes(), self.source(shard).next_index);
            ensure!(first <= position.next_index, lost(shard, "was recovered meanwhile"));
            self.fetch_log(shard, first..position.next_index, &mut spool).await?;
            places.push(start..spool.bytes());
        }
        let logs = spool.finish()?;
        self.sources.iter_mut().zip(places).for_each(|(source, place)| source.log = logs.slice(place));
        self.release(0).await;
        Ok(())
    }

    async fn fetch_log(&self, shard: ShardId, mut wanted: Range<u64>, spool: &mut Spool<'_>) -> Result<()> {
        let mut progress_at = Instant::now();
        while !wanted.is_empty() {
            let answer = self.ask_source(shard, CaptureRequest::Entries(shard, wanted.clone())).await?;
            let CaptureAnswer::Entries(entries, next) = answer else { bail!(ODD) };
            let framed = entries.iter().map(|entry| [&(entry.len() as u32).to_le_bytes()[..], entry].concat());
            spool.append(&framed.collect::<Vec<_>>().concat())?;
            spool.sync()?;
            if std::mem::replace(&mut wanted.start, next) < next {
                progress_at = Instant::now();
                continue;
            }
            ensure!(progress_at.elapsed() < OUTAGE_MAX, lost(shard, "does not catch up"));
            sleep(RETRY_PAUSE).await;
        }
        Ok(())
    }

    /// The commands that bring each shard the messages that are on their way to it.
    async fn arrivals(&self, cut: &Cut) -> Result<BTreeMap<ShardId, Vec<Command>>> {
        let mut arrivals = BTreeMap::<_, Vec<_>>::new();
        for outboxes in in_transit(&cut.shards).chunk_by(|one, next| one.from == next.from) {
            let state = self.load(outboxes[0].from).await?;
            outboxes.iter().for_each(|transit| arrivals.entry(transit.to).or_default().extend(state.relays(*transit)));
        }
        Ok(arrivals)
    }

    /// The state of a shard at the cut.
    async fn load(&self, shard: ShardId) -> Result<Shard> {
        let (source, mut spool, mut state) = (self.source(shard), Spool::new(self.folder)?, Shard::default());
        while (spool.bytes() as u64) < source.snapshot_bytes {
            let parts = self.parts(shard, CaptureRequest::Snapshot(shard, spool.bytes() as u64)).await?;
            spool.append(parts.first().filter(|part| !part.is_empty()).context(ODD)?)?;
        }
        if source.snapshot_bytes > 0 {
            state.restore(&spool.finish()?).with_context(|| unreadable(shard))?;
        }
        let (mut log, mut effects) = (source.log.clone(), Vec::new());
        while let Ok(length) = log.try_get_u32_le() {
            self.apply(shard, &mut state, &log.split_to(length as usize), &mut effects).await?;
            effects.clear();
        }
        Ok(state)
    }

    /// Prepares a shard for its export. Returns the messages of shared subscriptions for which it had no room.
    async fn close(&self, shard: ShardId, state: &mut Shard, cut: &Cut, arrivals: Vec<Command>) -> Result<Vec<Record>> {
        let declare = QueueCommand::Declare { catalog: cut.catalog.clone(), shard, shards: cut.shards.len() as u16 };
        let commands = std::iter::once(Command::MessageQueues(declare)).chain(arrivals).collect();
        let (entry, mut effects) = (state.closing_entry(commands, cut.time_ms), Vec::new());
        self.apply(shard, state, &encoded(&entry), &mut effects).await?;
        let refused = effects.into_iter().filter_map(|effect| {
            let Effect::Reply { origin, seq, outcome: Outcome::Refused(_) } = effect else { return None };
            match &entry.commands.get(seq as usize - 1).filter(|numbered| numbered.origin == origin)?.command {
                Command::Relay { message, .. } => Record::unassigned(message.clone()),
                _ => None,
            }
        });
        Ok(refused.collect())
    }

    async fn apply(&self, shard: ShardId, state: &mut Shard, entry: &[u8], effects: &mut Vec<Effect>) -> Result<()> {
        state.apply(0, entry, effects).with_context(|| unreadable(shard))?;
        while state.is_applying() {
            if let Some(read) = state.awaited_read() {
                state.supply(self.read(shard, Some(&read)).await?)?;
            }
            state.go_on(effects);
        }
        // New segments stay in memory for as long as the state names them.
        state.take_sealed();
        Ok(())
    }

    async fn read(&self, shard: ShardId, read: Option<&SegmentRead>) -> Result<Vec<Bytes>> {
        let Some(read) = read else { return Ok(Vec::new()) };
        match read.in_memory() {
            Some(parts) => Ok(parts),
            None => self.parts(shard, CaptureRequest::Segment(shard, read.segment.id(), read.ranges.clone())).await,
        }
    }

    async fn parts(&self, shard: ShardId, request: CaptureRequest) -> Result<Vec<Bytes>> {
        let CaptureAnswer::Parts(parts) = self.ask_source(shard, request).await? else { bail!(ODD) };
        Ok(parts)
    }

    async fn ask_source(&self, shard: ShardId, request: CaptureRequest) -> Result<CaptureAnswer> {
        let answer = self.insist(self.addressed(self.source(shard).node, request)).await?;
        let BackupAnswer::Capture(answer) = answer else { bail!(ODD) };
        Ok(answer)
    }

    /// Tells the nodes that they need not keep the logs and these shards. One that misses it gives its captures up by itself later.
    async fn release(&self, shards_below: u16) {
        let before = self.released.replace(shards_below);
        for node in self.sources.iter().skip(before.into()).map(|source| source.node).collect::<BTreeSet<_>>() {
            let _ = (self.ask)(self.addressed(node, CaptureRequest::Release { logs: true, shards_below })).await;
        }
    }

    async fn insist(&self, request: BackupRequest) -> Result<BackupAnswer> {
        let deadline = Instant::now() + OUTAGE_MAX;
        loop {
            match (self.ask)(request.clone()).await {
                Err(Failure::Temporary(_)) if Instant::now() < deadline => sleep(RETRY_PAUSE).await,
                answer => return Ok(answer?),
            }
        }
    }

    fn addressed(&self, node: NodeId, request: CaptureRequest) -> BackupRequest {
        BackupRequest::Capture { node, backup: self.number, request }
    }

    fn source(&self, shard: ShardId) -> &Source {
        &self.sources[usize::from(shard.0)]
    }
}

/// Within this time a healthy follower applies what its leader has. The backup reads a slower one's shard from the leader.
const FOLLOWER_LAG: Duration = Duration::from_millis(200);
const ODD: &str = "the answer of the broker does not fit the request; ask the nodes of one cluster, with the program of their release";

fn lost(shard: ShardId, how: &str) -> Failure {
    Failure::Final(format!("the replica of shard {} {how}; take the backup again", shard.0))
}

fn unreadable(shard: ShardId) -> String {
    format!("shard {} cannot be read; use the program of the brokers' release", shard.0)
}

fn damaged(shard: ShardId) -> String {
    format!("a queue segment of shard {} is damaged", shard.0)
}

fn header(cut: &Cut, bans: Vec<Ban>) -> Header {
    Header {
        format: None,
        release: cut.release.clone(),
        time_ms: cut.time_ms,
        cluster: Some(format!("{:016x}", cut.cluster)),
        shards: Some(cut.shards.len() as u16),
        replication_factor: cut.factor,
        queues: Some(cut.queues.clone()),
        message_queues: cut.catalog.queues.values().map(|queue| queue.declaration.clone()).collect(),
        bans,
    }
}
