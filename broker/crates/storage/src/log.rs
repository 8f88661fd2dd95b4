//! The interface of the write-ahead log.
//!
//! `record` defines the bytes, `state` holds the log in memory, `writer` writes it, and `recovery` reads it back.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::io;
use std::ops::Range;
use std::rc::{Rc, Weak};

use bytes::Bytes;
use mqtt_model::identity::GroupId;
use mqtt_model::spill_buffer::SpillBuffer;
use mqtt_runtime::latency::Latencies;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::account::Reservation;
use super::budget::{Budget, Demand, Fill, QueueRoom};
use super::disk::{Disk, Durability, FileName};
use super::queue_segment::{SegmentFiles, SegmentIndex};
use super::record::ChecksumSeed;
use super::recovery::{Foreign, Replay};
use super::size_limit::SizeLimit;
use super::snapshot::{SnapshotReader, SnapshotWriter, Snapshots, StoredSnapshot};
use super::state::{Piece, State, damaged};
use super::writer::{self, Shared};
use super::{identity_record, spill};

/// The limits of a log.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// A segment is closed before it would exceed this size. A larger entry gets its own segment.
    pub segment_bytes_max: u64,
    /// Most bytes of one write before a sync.
    pub batch_bytes_max: usize,
    /// [`GroupLog::ready`] waits while more than this is queued for writing.
    pub queue_bytes_max: usize,
    /// Recent entries cached in memory, for all groups together. Entries that are not durable yet are kept in addition;
    /// on a disk that does not [keep segments](Disk::keeps_segments), all entries are.
    pub cache_bytes_max: usize,
    /// The same as a number of entries: a small entry takes several times its size in the cache.
    pub cache_entries_max: usize,
    /// The largest entry.
    pub entry_bytes_max: usize,
    /// The largest value of [`GroupLog::save`].
    pub value_bytes_max: usize,
    /// Bytes in the [spill buffer](Log::spill_buffer) that stay in memory. More is moved to files, if the disk supports
    /// that.
    pub kept_bytes_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            segment_bytes_max: 16 << 20,
            batch_bytes_max: 4 << 20,
            queue_bytes_max: 32 << 20,
            cache_bytes_max: 16 << 20,
            cache_entries_max: 2_048,
            entry_bytes_max: 64 << 20,
            value_bytes_max: 4 << 10,
            kept_bytes_max: crate::limits::QUEUE_MEMORY_BYTES_MAX,
        }
    }
}

/// Entries whose bytes are added up at once.
const MEASURED_ENTRIES_MAX: u64 = 1_024;

/// How to open a log.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// A number that is unique to this node and unknown to clients (the node's id). It seeds every checksum, so that a
    /// record of another node, or one copied into a client's payload, is never mistaken for one of this log.
    pub identity: u64,
    /// The limits.
    pub limits: Limits,
}

/// The result of opening a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// Groups that have entries or values.
    pub groups: Vec<GroupId>,
    /// The end of the log was torn, for example by a power failure during a write, and was truncated. None of it was
    /// ever reported durable.
    pub torn: Option<Torn>,
    /// Groups that have lost durable data. Their [`GroupLog`]s refuse everything except [`GroupLog::erase`]: the
    /// replica must be stopped and rebuilt.
    pub damaged: Vec<Damage>,
    /// Damage that may have destroyed all traces of a group: a group that is not in `groups` counts as damaged until it
    /// is erased.
    pub unattributed: Option<String>,
    /// Number of unreadable places, whether or not a group lost data there.
    pub unreadable: u64,
    /// Number of segments that were read.
    pub segments: u64,
    /// Number of bytes that were read.
    pub bytes: u64,
}

/// A torn end that was truncated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Torn {
    /// The segment.
    pub segment: u64,
    /// The new end of the segment.
    pub offset: u64,
    /// Number of bytes that were removed.
    pub bytes: u64,
}

/// The damage of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The group.
    pub group: GroupId,
    /// Describes the place and what is missing.
    pub reason: String,
}

/// Whether the log accepts appends.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Health {
    /// Appends are accepted.
    #[default]
    Healthy,
    /// The last write failed because the disk is full; the queued entries were refused. Appends are tried again.
    Full,
    /// The last write failed for another temporary reason, such as missing descriptors or memory, or writes wait for a database
    /// that does not answer. Appends are tried again.
    Short(String),
    /// A sync failed, or the end could not be repaired after a failed write. The process must be restarted.
    Failed(String),
}

/// The space that a log uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Bytes that wait to be written.
    pub queued_bytes: usize,
    /// Bytes of cached entries.
    pub cached_bytes: usize,
    /// Number of segment files.
    pub segments: usize,
    /// Size of the segment files.
    pub log_bytes: u64,
    /// Size of the entries that are neither purged nor truncated.
    pub live_bytes: u64,
}

/// The node's write-ahead log. Clones share the same log; the writer ends when the last one is dropped.
#[derive(Clone)]
pub struct Log {
    hold: Rc<LogInner>,
}

/// See [`GroupLog::hold`].
pub struct PurgeHold {
    _shared: Rc<()>,
}

/// Keeps the writer running.
pub(super) struct LogInner {
    pub shared: Rc<Shared>,
    claims: RefCell<BTreeSet<GroupId>>,
    purge_holds: RefCell<BTreeMap<GroupId, Weak<()>>>,
    spill_buffer: SpillBuffer,
    spilling: AbortHandle,
    node: u64,
    identity: RefCell<Option<Bytes>>,
    was_closed: bool,
}

impl Drop for LogInner {
    fn drop(&mut self) {
        self.spilling.abort();
        self.shared.abandon();
    }
}

impl Log {
    /// Recovers the log on `disk`, or creates one, and starts its writer on the current thread. A full disk is no
    /// error: the existing data can be read, and [`Log::health`] reports the problem.
    pub async fn open(disk: Rc<dyn Disk>, options: Options) -> io::Result<(Log, Recovered)> {
        Log::open_telling(disk, options, &mut |_, _| ()).await
    }

    /// The same; `tell` is called with the number of bytes that were read and that there are, after each segment.
    pub async fn open_telling(
        disk: Rc<dyn Disk>,
        options: Options,
        tell: &mut dyn FnMut(u64, u64),
    ) -> io::Result<(Log, Recovered)> {
        let mut limits = options.limits;
        if !disk.keeps_segments() {
            limits.cache_bytes_max = usize::MAX;
        }
        if limits.segment_bytes_max.saturating_add(limits.entry_bytes_max as u64) > 1 << 31 {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "segment_bytes_max and entry_bytes_max must be below 2 GiB together",
            ));
        }
        let seal = ChecksumSeed::new(options.identity);
        let files = disk.list().await?;
        let identity = RefCell::new(identity_record::read(&disk, &files, options.identity).await?);
        let snapshots = Snapshots::recover(&disk, &files).await?;
        let (replay, recovered) = replay(&disk, seal, &files, tell).await?;
        let was_closed = !replay.has_changes_in_last_segment;
        let shared = Shared::new(disk, State::new(replay, seal, limits), snapshots, SegmentIndex::of(&files));
        if let Err(error) = writer::write_next(&shared).await
            && matches!(shared.state.borrow().health, Health::Failed(_))
        {
            return Err(error);
        }
        tokio::task::spawn_local(writer::run(shared.clone()));
        let spill_buffer = SpillBuffer::bounded(limits.kept_bytes_max);
        let spilling = spill::run(shared.disk.clone(), shared.account.clone(), spill_buffer.clone());
        let spilling = tokio::task::spawn_local(spilling).abort_handle();
        let (claims, node) = (RefCell::default(), options.identity);
        let hold = Rc::new(LogInner {
            shared,
            claims,
            purge_holds: RefCell::default(),
            spill_buffer,
            spilling,
            node,
            identity,
            was_closed,
        });
        Ok((Log { hold }, recovered))
    }

    /// The part of the log that belongs to `group`.
    pub fn group(&self, group: GroupId) -> GroupLog {
        GroupLog { id: group, hold: self.hold.clone() }
    }

    /// The node's [identity record](Log::save_identity).
    pub fn identity(&self) -> Option<Bytes> {
        self.hold.identity.borrow().clone()
    }

    /// Replaces the node's identity record, a small checksummed file that damage to the log does not affect. Durable
    /// when this returns. Calls must not overlap.
    pub async fn save_identity(&self, record: Bytes) -> io::Result<()> {
        identity_record::write(&self.hold.shared.disk, self.hold.node, &record).await?;
        *self.hold.identity.borrow_mut() = Some(record);
        Ok(())
    }

    /// A buffer for data that need not stay in memory and must be readable without reading the log.
    pub fn spill_buffer(&self) -> SpillBuffer {
        self.hold.spill_buffer.clone()
    }

    /// Reads data of the [spill buffer](Log::spill_buffer) into memory on a thread of the disk, because it is needed
    /// soon. Returns at once.
    pub fn read_ahead(&self, pieces: Vec<Bytes>) {
        drop(self.hold.shared.disk.touch(pieces));
    }

    /// Whether appends are accepted.
    pub fn health(&self) -> Health {
        let shared = &self.hold.shared;
        let health = shared.state.borrow().health.clone();
        match shared.disk.trouble() {
            Some(reason) if health == Health::Healthy => Health::Short(reason),
            _ => health,
        }
    }

    /// See [`Disk::weak_standbys`].
    pub fn weak_standbys(&self) -> Option<crate::Weakness> {
        self.hold.shared.disk.weak_standbys()
    }

    /// Number of writes that have failed since the log was opened because the disk was full. If small writes succeed
    /// and large ones fail, [`Log::health`] alternates; this number only grows.
    pub fn writes_without_space(&self) -> u64 {
        self.hold.shared.state.borrow().writes_without_space
    }

    /// Bytes that were appended since the log was opened, for all groups.
    pub fn appended_bytes(&self) -> u64 {
        self.hold.shared.state.borrow().queue.accepted_bytes()
    }

    /// How long writes took until they were synced, since the log was opened.
    pub fn sync_latencies(&self) -> Latencies {
        self.hold.shared.state.borrow().syncs
    }

    /// The groups that have entries.
    pub fn groups(&self) -> BTreeSet<GroupId> {
        let state = self.hold.shared.state.borrow();
        state.groups.iter().filter(|(_, group)| group.next() > 0).map(|(id, _)| *id).collect()
    }

    /// The known groups that are [damaged](GroupLog::damage).
    pub fn damaged(&self) -> BTreeSet<GroupId> {
        let state = self.hold.shared.state.borrow();
        let damaged = state.groups.iter().filter(|(_, group)| group.damage.is_some()).map(|(id, _)| *id);
        damaged.chain(self.hold.shared.snapshots.damaged()).collect()
    }

    /// The space that the log uses now.
    pub fn usage(&self) -> Usage {
        self.hold.shared.state.borrow().usage()
    }

    /// Gives the log a [`Budget`] within its disk and `size_limit`. From now on its user has to [plan](Log::plan) at intervals and
    /// whenever the [space has changed](Log::space_changed), and to purge entries accordingly.
    pub async fn keep_within(&self, size_limit: SizeLimit) {
        self.hold.shared.account.limit_to(size_limit);
        self.plan(Demand::default).await;
    }

    /// Measures the disk and renews the budget.
    pub async fn plan(&self, demand: impl FnOnce() -> Demand) -> Budget {
        let shared = &self.hold.shared;
        let budget = shared.account.plan(&*shared.disk, || (demand(), shared.queue_segments.bytes())).await;
        shared.follow(budget);
        budget
    }

    /// Waits until a segment or a snapshot was added or removed, or a write has failed. For one caller.
    pub async fn space_changed(&self) {
        self.hold.shared.account.changed.notified().await;
    }

    /// How full the store was at the last measurement; `None` without a budget.
    pub fn fill(&self) -> Option<Fill> {
        self.hold.shared.account.budget().map(|budget| budget.fill)
    }

    /// The dead rows of a database among the used bytes of [`Log::fill`].
    pub fn dead_bytes(&self) -> u64 {
        self.hold.shared.account.dead_bytes()
    }

    /// The room for snapshots and queue segments at the last measurement; `None` without a budget, and for a store in memory.
    pub fn queue_room(&self) -> Option<QueueRoom> {
        let shared = &self.hold.shared;
        shared.account.budget().filter(|_| shared.disk.keeps_segments()).map(|budget| budget.queue_room)
    }

    /// Whether new data must be refused, so that there stays room to deliver and delete what is stored.
    pub fn is_full(&self) -> bool {
        self.hold.shared.account.is_full()
    }

    /// Whether some of the free space is [reserved](GroupLog::reserve_snapshot).
    pub fn writes_snapshots(&self) -> bool {
        self.hold.shared.account.has_reservations()
    }

    /// Writes something that means nothing, durably: whether this process may still write to the place of its log.
    pub async fn confirm(&self) -> io::Result<()> {
        self.hold.shared.change(State::confirm).await
    }

    /// Writes everything queued, and records that the log ends there. Later changes fail.
    pub async fn close(&self) -> io::Result<()> {
        let closed = self.hold.shared.change(|state| {
            state.close();
            Ok(())
        });
        closed.await
    }
}

/// Whether the previous process has [closed](Log::close) the log, or has written nothing to it.
pub fn was_closed(log: &Log) -> bool {
    log.hold.was_closed
}

/// Whether this process has [closed](Log::close) the log.
pub fn is_closed(log: &GroupLog) -> bool {
    log.shared().state.borrow().closed
}

/// Like [`GroupLog::save`], but the value causes no write or sync of its own. It goes with the next one, so a crash may lose it.
pub fn save_later(log: &GroupLog, key: u8, value: Bytes) {
    let deferred = &mut log.shared().state.borrow_mut().deferred;
    deferred.retain(|(group, other, _)| (*group, *other) != (log.id, key));
    deferred.push((log.id, key, value));
}

/// Has a log in a file system write into space that it has filled before, which makes small syncs cheaper.
pub fn pad_small_writes(log: &Log) {
    log.hold.shared.pads.set(true);
}

/// [`Log::queue_room`] if the largest snapshot has grown to this size since the last measurement.
pub fn queue_room_beside(log: &Log, largest_bytes: u64) -> Option<QueueRoom> {
    let growth = largest_bytes.saturating_sub(log.hold.shared.account.largest_bytes.get());
    let QueueRoom { now_bytes, alone_bytes } = log.queue_room()?;
    Some(QueueRoom { now_bytes: now_bytes.saturating_sub(growth), alone_bytes: alone_bytes.saturating_sub(growth) })
}

/// [`Log::queue_room`] of an empty store of the same size.
pub fn nominal_queue_room(log: &Log) -> Option<u64> {
    log.queue_room().and(log.hold.shared.account.budget()).map(|budget| budget.nominal_room_bytes)
}

/// Removes the snapshot of a group that has no log, and forgets its damage.
///
/// # Errors
/// If the disk refuses; then the next start finds the snapshot again.
pub async fn remove_snapshot(log: &GroupLog) -> io::Result<()> {
    let snapshots = &log.shared().snapshots;
    snapshots.forget_damage(log.id);
    snapshots.remove_all(log.id).await
}

/// Reads all segments and truncates a torn end.
async fn replay(
    disk: &Rc<dyn Disk>,
    seal: ChecksumSeed,
    files: &[(FileName, u64)],
    tell: &mut dyn FnMut(u64, u64),
) -> io::Result<(Replay, Recovered)> {
    let segments = files.iter().filter_map(|(file, length)| match file {
        FileName::Segment(number) => Some((*number, *length)),
        _ => None,
    });
    let segments: Vec<(u64, u64)> = segments.collect();
    let total = segments.iter().map(|(_, length)| length).sum();
    let mut replay = Replay::new(seal);
    let mut recovered = Recovered::default();
    for (position, (number, length)) in segments.iter().enumerate() {
        let file = FileName::Segment(*number);
        let last = position + 1 == segments.len();
        // Earlier segments were synced before the next one began. Of the last one, a failed sync may have left in the kernel's
        // cache what is not on the disk.
        let bytes = match last {
            true => disk.read_from_disk(file, *length).await?,
            false => super::disk::read_file(disk, file, *length).await?,
        };
        replay.segment(*number, &bytes, last).map_err(|Foreign| {
            io::Error::new(io::ErrorKind::InvalidData, format!("{} belongs to another node", file.to_file_name()))
        })?;
        recovered.segments += 1;
        recovered.bytes += length;
        tell(recovered.bytes, total);
    }
    replay.finish();
    // Data of a killed process was read, but may never have been synced. It counts as durable from now on, so sync it.
    if let Some((number, length)) = segments.last() {
        let sync = disk.write(FileName::Segment(*number), *length, Vec::new(), Durability::DataAndName);
        sync.await.map_err(io::Error::other)?;
    }
    if let Some(torn) = replay.torn {
        let file = FileName::Segment(torn.segment);
        match torn.offset {
            0 => disk.remove(file).await?,
            offset => disk.truncate(file, offset).await?,
        }
    }
    recovered.torn = replay.torn.filter(|_| !replay.is_torn_end_blank);
    recovered.unattributed = replay.unattributed.clone();
    recovered.unreadable = replay.unreadable;
    for (id, group) in &replay.groups {
        if let Some(reason) = &group.damage {
            recovered.damaged.push(Damage { group: *id, reason: reason.clone() });
        } else if !group.is_empty() {
            recovered.groups.push(*id);
        }
    }
    Ok((replay, recovered))
}

/// The exclusive right to use a group, see [`GroupLog::claim`].
pub struct ExclusiveGroup {
    group: GroupLog,
}

impl Drop for ExclusiveGroup {
    fn drop(&mut self) {
        self.group.hold.claims.borrow_mut().remove(&self.group.id);
    }
}

/// The entries, values and snapshot of one group.
///
/// Entries are numbered without gaps. The existing ones are `first_index()..next_index()`, which is `0..0` in a new
/// group. Callbacks are called by a task of the log in the order of the calls, never within the call itself. If a write
/// fails, it and everything queued after it, for any group, is undone, so that memory always matches the disk. Clones
/// share the same group.
#[derive(Clone)]
pub struct GroupLog {
    id: GroupId,
    hold: Rc<LogInner>,
}

impl GroupLog {
    /// Id of the group.
    pub fn id(&self) -> GroupId {
        self.id
    }

    /// Reserves the group for one user until the returned value is dropped: two users that append to one group would
    /// each break the other's promises.
    ///
    /// # Errors
    /// [`io::ErrorKind::ResourceBusy`] if the group is already reserved.
    pub fn claim(&self) -> io::Result<ExclusiveGroup> {
        if !self.hold.claims.borrow_mut().insert(self.id) {
            let reason = format!("group {} is in use", self.id);
            return Err(io::Error::new(io::ErrorKind::ResourceBusy, reason));
        }
        Ok(ExclusiveGroup { group: self.clone() })
    }

    /// Appends entries, the first at [`GroupLog::next_index`]; a group without entries may start at any index. They are
    /// readable at once; `done` is called when they are durable. Never blocks: await [`GroupLog::ready`] before.
    ///
    /// The bytes stay in memory while they are cached: do not pass a small slice of a large buffer.
    pub fn append(&self, entries: impl IntoIterator<Item = (u64, Bytes)>, done: impl FnOnce(io::Result<()>) + 'static) {
        let entries = entries.into_iter().collect();
        self.shared().accept(|state| state.append(self.id, entries), done);
    }

    /// Waits while too much is queued for writing ([`Limits::queue_bytes_max`]).
    pub fn ready(&self) -> impl Future<Output = ()> + 'static {
        let shared = self.hold.shared.clone();
        async move { shared.ready().await }
    }

    /// The entries of `range` in order: at least one if there is any, and more up to `bytes_max`. Entries that were
    /// purged or do not exist yet are left out.
    pub async fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<(u64, Bytes)>> {
        let shared = self.shared();
        loop {
            let pieces = {
                let mut state = shared.state.borrow_mut();
                if let Some(damage) = state.damage(self.id) {
                    return Err(damaged(self.id, damage));
                }
                state.pieces(self.id, range.clone(), bytes_max)
            };
            match self.fetch(&pieces).await {
                Ok(entries) => return Ok(entries),
                Err(error) => {
                    // An entry that was moved or removed while it was read is no damage: try again.
                    let mut state = shared.state.borrow_mut();
                    let moved = pieces.iter().any(|piece| match piece {
                        Piece::Cached(..) => false,
                        Piece::Stored(index, place) => !state.is_at(self.id, *index, *place),
                    });
                    if !moved {
                        let gone = [io::ErrorKind::InvalidData, io::ErrorKind::UnexpectedEof, io::ErrorKind::NotFound];
                        if gone.contains(&error.kind()) {
                            let damage = &mut state.group(self.id).damage;
                            damage.get_or_insert_with(|| error.to_string());
                        }
                        return Err(error);
                    }
                }
            }
        }
    }

    async fn fetch(&self, pieces: &[Piece]) -> io::Result<Vec<(u64, Bytes)>> {
        let stored = pieces.iter().filter_map(|piece| match piece {
            Piece::Cached(..) => None,
            Piece::Stored(index, place) => Some((self.id, *index, *place)),
        });
        let stored: Vec<_> = stored.collect();
        let mut stored = self.shared().read_entries(&stored).await?.into_iter();
        let mut entries = Vec::with_capacity(pieces.len());
        for piece in pieces {
            match piece {
                Piece::Cached(index, bytes) => entries.push((*index, bytes.clone())),
                Piece::Stored(index, _) => entries.extend(stored.next().map(|bytes| (*index, bytes))),
            }
        }
        Ok(entries)
    }

    /// Removes the entries from `index` on.
    pub fn truncate_from(&self, index: u64, done: impl FnOnce(io::Result<()>) + 'static) {
        self.shared().accept(|state| state.truncate_from(self.id, index), done);
    }

    /// Removes the entries up to and including `index`. If `index` is beyond the end, the next entry is `index + 1`. A
    /// power failure may bring the entries back. Does nothing during a [hold](GroupLog::hold), unless `index` is beyond the end.
    pub fn purge_to(&self, index: u64) {
        let is_held = self.hold.purge_holds.borrow().get(&self.id).is_some_and(|hold| hold.strong_count() > 0);
        if is_held && index < self.next_index() {
            return;
        }
        self.shared().accept(|state| state.purge_below(self.id, index + 1), |_| {});
    }

    /// Keeps the entries from being purged while the result exists. The first purge after that removes them too.
    pub fn hold(&self) -> PurgeHold {
        let mut holds = self.hold.purge_holds.borrow_mut();
        let hold = holds.get(&self.id).and_then(Weak::upgrade).unwrap_or_default();
        holds.insert(self.id, Rc::downgrade(&hold));
        PurgeHold { _shared: hold }
    }

    /// Removes all entries, values, snapshots, queue segments and any damage: the group starts again at index 0. The value in `keep`
    /// replaces the others in the same step, so a crash leaves either the old data or this value. An empty value is not
    /// kept.
    ///
    /// # Errors
    /// If the disk refuses the write; then the group is unchanged, or without its snapshot and damaged.
    pub async fn erase(&self, keep: Option<(u8, Bytes)>) -> io::Result<()> {
        let keep = keep.filter(|(_, value)| !value.is_empty());
        let snapshots = &self.shared().snapshots;
        // In this order, a crash in between leaves a damaged group damaged.
        snapshots.remove_all(self.id).await?;
        self.queue_segments().erase().await?;
        self.shared().change(|state| state.erase(self.id, keep)).await?;
        snapshots.forget_damage(self.id);
        Ok(())
    }

    /// The index of the first entry, or [`GroupLog::next_index`] if there is none.
    pub fn first_index(&self) -> u64 {
        self.shared().state.borrow_mut().group(self.id).first
    }

    /// The index after the last entry.
    pub fn next_index(&self) -> u64 {
        self.shared().state.borrow_mut().group(self.id).next()
    }

    /// Whether the log has an entry, and has synced it.
    pub fn is_durable(&self, index: u64) -> bool {
        let mut state = self.shared().state.borrow_mut();
        let place = state.group(self.id).slot(index).map(|slot| slot.place);
        place.is_some_and(|place| state.queue.is_durable(place))
    }

    /// How many bytes the entries of `range` have, about: of many, the first are measured.
    pub fn bytes_in(&self, range: Range<u64>) -> u64 {
        let mut state = self.shared().state.borrow_mut();
        let group = state.group(self.id);
        let (from, to) = (range.start.max(group.first), range.end.min(group.next()));
        let measured = to.saturating_sub(from).min(MEASURED_ENTRIES_MAX);
        let bytes: u64 =
            (from..from + measured).filter_map(|index| group.slot(index)).map(|slot| slot.place.bytes()).sum();
        (bytes * to.saturating_sub(from)).checked_div(measured).unwrap_or(0)
    }

    /// The exact bytes of the entries of `range`, and whether one of them keeps a segment that is beyond the budget.
    pub fn weigh(&self, range: Range<u64>) -> (u64, bool) {
        let mut state = self.shared().state.borrow_mut();
        let within = self.shared().account.budget().map_or(0, |budget| state.segments.first_within(budget.log_bytes));
        let group = state.group(self.id);
        let slots = (range.start.max(group.first)..range.end.min(group.next())).filter_map(|index| group.slot(index));
        slots.fold((0, false), |(bytes, is_old), slot| {
            (bytes + slot.place.bytes(), is_old || slot.place.segment < within)
        })
    }

    /// Whether the node's log is clearly larger than its budget.
    pub fn exceeds_budget(&self) -> bool {
        self.shared().account.is_exceeded()
    }

    /// Whether appends should [wait](GroupLog::until_relieved) for compaction.
    pub fn is_congested(&self) -> bool {
        self.shared().account.is_congested()
    }

    /// Waits until the node's log is no longer [congested](GroupLog::is_congested), or until `deadline`.
    pub async fn until_relieved(&self, deadline: Instant) {
        self.shared().account.until_relieved(deadline).await;
    }

    /// Room for a snapshot of `bytes`; `None` if it does not fit beside those that are being written.
    pub fn reserve_snapshot(&self, bytes: u64) -> Option<Reservation> {
        self.shared().account.reserve(bytes)
    }

    /// The damage of this group's log or, as far as it was read, of its snapshot. A damaged group refuses everything
    /// except [`GroupLog::erase`], and must not be used.
    pub fn damage(&self) -> Option<Damage> {
        let damage = self.shared().state.borrow().damage(self.id).cloned();
        let reason = damage.or_else(|| self.shared().snapshots.damage(self.id))?;
        Some(Damage { group: self.id, reason })
    }

    /// Whether the readable data matches the disk: nothing is damaged, and no write has failed with an unknown result.
    pub fn is_sound(&self) -> bool {
        self.damage().is_none() && !matches!(self.shared().state.borrow().health, Health::Failed(_))
    }

    /// Marks the group as damaged, because its user has found that data is missing.
    pub fn condemn(&self, reason: String) {
        self.shared().state.borrow_mut().group(self.id).damage.get_or_insert(reason);
    }

    /// Stores a small value under `key`; durable when this returns. It keeps its order among the appends.
    pub fn save(&self, key: u8, value: Bytes) -> impl Future<Output = io::Result<()>> + 'static {
        self.shared().change(|state| state.save(self.id, key, value))
    }

    /// The last value of `key` from [`GroupLog::save`].
    pub fn load(&self, key: u8) -> Option<Bytes> {
        self.shared().state.borrow_mut().group(self.id).values.get(&key).cloned()
    }

    /// Starts a snapshot that replaces the group's current one when it is finished. `meta` is a small description.
    pub fn begin_snapshot(&self, meta: Bytes) -> io::Result<SnapshotWriter> {
        SnapshotWriter::begin(self.shared().snapshots.clone(), self.id, meta)
    }

    /// Writes a whole snapshot, piece by piece, and returns it like [`SnapshotWriter::finish`].
    pub async fn write_snapshot(
        &self,
        meta: Bytes,
        pieces: impl IntoIterator<Item = Bytes>,
    ) -> io::Result<StoredSnapshot> {
        let mut snapshot = self.begin_snapshot(meta)?;
        for piece in pieces {
            snapshot.write(vec![piece]).await?;
        }
        snapshot.finish().await
    }

    /// The group's finished snapshot, if there is one. It stays readable when a newer one replaces it.
    pub async fn read_snapshot(&self) -> io::Result<Option<SnapshotReader>> {
        SnapshotReader::open(self.shared().snapshots.clone(), self.id).await
    }

    /// The files of the group's queue segments.
    pub fn queue_segments(&self) -> SegmentFiles {
        SegmentFiles(self.clone())
    }

    /// How full the node's store was at the last measurement; `None` without a budget.
    pub fn fill(&self) -> Option<Fill> {
        self.shared().account.budget().map(|budget| budget.fill)
    }

    pub(super) fn shared(&self) -> &Rc<Shared> {
        &self.hold.shared
    }
}
