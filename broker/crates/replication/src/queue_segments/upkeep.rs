//! The background work on a replica's files: removes those that nobody names, verifies the others, and repairs them.
//!
//! None of it begins before the replica has had a segment.

use std::io;
use std::rc::{Rc, Weak};
use std::time::Duration;

use futures_util::future::join3;
use mqtt_model::queue_segment::SegmentId;
use mqtt_storage::{Fill, Pressure};
use tokio::time::{Instant, sleep, timeout_at};

use super::fetching::FetchError;
use super::{QueueSegments, is_damage};
use crate::limits::{SCRUB_INTERVAL, SCRUB_PAUSE, STALE_SEGMENT_BYTES_MAX, STALE_SEGMENTS_KEPT_FOR};
use crate::replica::Replica;
use crate::{Group, StateMachine};

/// Files that are removed on one decision. Other groups write in between.
const REMOVALS_MAX: usize = 64;
/// The shortest pause between two sweeps.
const SWEEP_PAUSE: Duration = Duration::from_millis(100);
/// The same on a store that is nearly full, where a flood fills what is left sooner than that.
const TIGHT_SWEEP_PAUSE: Duration = Duration::from_millis(10);
/// A sweep looks at every segment, so the pause grows by so much for each.
const SWEEP_PAUSE_PER_SEGMENT: Duration = Duration::from_micros(20);
/// The pause before an early snapshot is asked for again.
const SNAPSHOT_PAUSE: Duration = Duration::from_secs(1);
/// The pause after a removal or a repair has failed.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// On a tight store, a snapshot may write so many times the bytes that it frees.
const TIGHT_SNAPSHOT_COST: u64 = 8;
/// The consumed segments of a replica are a burden from one part in so many of the store on.
const CONSUMED_PARTS: u64 = 32;

/// Runs until the segments are closed.
pub(crate) async fn keep_up<S: StateMachine>(replica: Weak<Replica<S>>, segments: Rc<QueueSegments>) {
    let work = async {
        segments.changed.notified().await;
        // Boxed, since most replicas never get here.
        Box::pin(join3(sweep(replica, &segments), segments.scrub(), segments.repair())).await;
        Ok(())
    };
    // The only error is that they were closed.
    let _ = segments.while_open(work).await;
}

/// What one sweep has found.
#[derive(Default)]
struct Sweep {
    garbage: Vec<SegmentId>,
    /// Number of segments of the state.
    segments: usize,
    /// When to look again if nothing changes.
    again: Option<Instant>,
}

impl Sweep {
    fn again_at(&mut self, time: Instant) {
        self.again = Some(self.again.map_or(time, |again| again.min(time)));
    }
}

async fn sweep<S: StateMachine>(replica: Weak<Replica<S>>, segments: &QueueSegments) {
    let mut stale_since = None;
    while let Some(sweep) = replica.upgrade().map(|replica| replica.sweep(&mut stale_since)) {
        if !sweep.garbage.is_empty() {
            // Nothing may run between the decision and this call: the log could seal one of them again.
            if let Err(error) = segments.files.remove(&sweep.garbage).await {
                tracing::warn!(group = %segments.log.id(), %error, "cannot remove a queue segment; trying again");
                sleep(RETRY_PAUSE).await;
            }
            tokio::task::yield_now().await;
            if sweep.garbage.len() == REMOVALS_MAX {
                continue;
            }
            segments.changed.notify_one();
        }
        let usual_end = Instant::now() + SWEEP_PAUSE;
        sleep(TIGHT_SWEEP_PAUSE + SWEEP_PAUSE_PER_SEGMENT * sweep.segments as u32).await;
        // The store can become tight during the pause.
        while !segments.is_tight() && Instant::now() < usual_end {
            sleep(TIGHT_SWEEP_PAUSE).await;
        }
        match sweep.again {
            Some(again) => drop(timeout_at(again, segments.changed.notified()).await),
            None => segments.changed.notified().await,
        }
    }
}

impl<S: StateMachine> Replica<S> {
    /// Finds the files to remove, and makes a snapshot if that frees enough more. `stale_since` is since when it would.
    fn sweep(self: &Rc<Self>, stale_since: &mut Option<Instant>) -> Sweep {
        let segments = &self.parts.snapshots.segments;
        if !segments.is_known.get() {
            return Sweep::default();
        }
        let mut in_state: Vec<SegmentId> = {
            let state = self.parts.state.borrow();
            let awaited = state.awaited_read().map(|read| read.segment);
            state.segments().iter().chain(&awaited).map(|segment| segment.id()).collect()
        };
        in_state.sort_unstable();
        let mut sweep = Sweep { segments: in_state.len(), ..Sweep::default() };
        let (now, applied) = (Instant::now(), self.parts.applied.borrow().last);
        match segments.offer() {
            Some(offer) if offer.displaces(applied) => {
                // The group has committed more than this replica has, so nobody counts on its state. If it should need one of
                // these segments after all, it fetches that or is rebuilt.
                let outdated = segments.files.list().into_iter().filter(|id| !offer.segments.has(*id));
                return Sweep {
                    garbage: outdated.take(REMOVALS_MAX).collect(),
                    again: Some(now + RETRY_PAUSE),
                    ..sweep
                };
            }
            Some(offer) if offer.expiry(applied) <= now => segments.end_staging(),
            Some(offer) => sweep.again_at(offer.expiry(applied)),
            None => {}
        }
        segments.find_garbage(&in_state, &mut sweep);

        let in_snapshot = self.parts.snapshots.newest().map(|(_, stored)| stored.segments).unwrap_or_default();
        let stale = in_snapshot.ids().iter().filter(|id| in_state.binary_search(id).is_err());
        let stale_bytes: u64 = stale.map(|id| u64::from(id.bytes)).sum();
        let worth_bytes = self.parts.snapshots.bytes() / if segments.is_tight() { TIGHT_SNAPSHOT_COST } else { 1 };
        *stale_since = (stale_bytes > worth_bytes).then(|| stale_since.unwrap_or(now));
        if let Some(since) = *stale_since {
            if stale_bytes >= STALE_SEGMENT_BYTES_MAX || now >= since + STALE_SEGMENTS_KEPT_FOR || segments.is_tight() {
                self.snapshot_early();
            }
            sweep.again_at(now + SNAPSHOT_PAUSE);
        }
        sweep
    }
}

impl<S: StateMachine> Group<S> {
    /// Whether this replica needs queue segments that are missing or damaged, and of which no other member has a copy.
    pub fn has_lost_segments(&self) -> bool {
        let mut lost = self.segments().lost.borrow_mut();
        lost.retain(|id| self.segments().is_needed(*id));
        !lost.is_empty()
    }

    /// Whether many consumed queue segments on a tight store wait for a write or a snapshot that is under way, and so will soon be removed.
    pub fn is_freeing_segments(&self) -> bool {
        let segments = self.segments();
        let unwritten_bytes = segments.unwritten_bytes().unwrap_or(0);
        let is_burdened = |fill: Fill| {
            let file_bytes: u64 = segments.files.list().iter().map(|id| u64::from(id.bytes)).sum();
            (file_bytes + unwritten_bytes).saturating_sub(segments.state_bytes.get()) > fill.size_bytes / CONSUMED_PARTS
        };
        (unwritten_bytes > 0 || self.replica.compactor.is_running())
            && segments.is_tight()
            && segments.log.fill().is_some_and(is_burdened)
    }
}

impl QueueSegments {
    fn is_tight(&self) -> bool {
        self.files.pressure() >= Pressure::Tight
    }

    fn find_garbage(&self, in_state: &[SegmentId], sweep: &mut Sweep) {
        let (pins, spared_until) = (self.pins(), self.spared_until.get());
        let is_unnamed = |id: &SegmentId| in_state.binary_search(id).is_err() && !pins.iter().any(|pin| pin.has(*id));
        let (loans, pressure) = (self.loans(), self.files.pressure());
        let spares = Instant::now() < spared_until;
        for id in self.files.list().into_iter().filter(is_unnamed) {
            if spares && id.number > self.last_number.get() {
                sweep.again_at(spared_until);
            } else if loans.iter().any(|loan| loan.keeps(id, pressure)) {
                // The loan may end, or another group may fill the store.
                sweep.again_at(Instant::now() + SWEEP_PAUSE);
            } else if sweep.garbage.len() < REMOVALS_MAX {
                sweep.garbage.push(id);
            }
        }
    }

    /// Verifies one file after the other, so that damage is found while other members still have a copy.
    async fn scrub(&self) {
        loop {
            sleep(SCRUB_PAUSE).await;
            let (mut verified, last) = (None, self.files.last());
            while let Some(id) = self.files.next_after(verified).filter(|id| Some(*id) <= last) {
                if let Err(error) = self.verify(id).await
                    && is_damage(&error)
                    && self.files.has(id)
                {
                    tracing::warn!(group = %self.log.id(), %error, "a queue segment is unreadable; asking the other members for it");
                    self.suspect(id);
                }
                verified = Some(id);
                sleep(SCRUB_PAUSE).await;
            }
            sleep(SCRUB_INTERVAL).await;
            for pin in self.pins() {
                self.suspect_missing(&pin);
            }
        }
    }

    /// Replaces the suspect files. It never condemns the replica: the messages of a segment may expire unread.
    async fn repair(&self) {
        loop {
            self.suspected.notified().await;
            let suspects: Vec<SegmentId> = self.suspects.borrow().iter().copied().collect();
            let mut lost = Vec::new();
            for id in suspects {
                match self.repair_file(id).await {
                    Ok(is_lost) => {
                        self.suspects.borrow_mut().remove(&id);
                        lost.extend(is_lost.then_some(id.number));
                        self.lost.borrow_mut().retain(|other| *other != id);
                        self.lost.borrow_mut().extend(is_lost.then_some(id));
                    }
                    Err(error) => tracing::debug!(group = %self.log.id(), %error, "cannot repair a queue segment yet"),
                }
                tokio::task::yield_now().await;
            }
            if let Some(first) = lost.first() {
                tracing::error!(
                    group = %self.log.id(),
                    segments = lost.len(),
                    first,
                    "queue segments are missing or damaged, and no other member has a copy: this replica stops as damaged when it \
                     needs their messages; put the files back from a backup and restart, or purge the queues"
                );
            }
            if !self.suspects.borrow().is_empty() {
                sleep(RETRY_PAUSE).await;
                self.suspected.notify_one();
            }
        }
    }

    fn is_needed(&self, id: SegmentId) -> bool {
        self.files.has(id) || self.pins().iter().any(|pin| pin.has(id))
    }

    /// Returns whether the segment is needed and lost.
    async fn repair_file(&self, id: SegmentId) -> io::Result<bool> {
        if !self.suspects.borrow().contains(&id) || !self.is_needed(id) {
            return Ok(false);
        }
        match self.fetch(id, &self.members(true).map_err(io::Error::other)?).await {
            Ok(content) => self.replace_file(id, &content).await.map(|()| false),
            Err(FetchError::Absent) => Ok(self.is_needed(id)),
            Err(error) => Err(io::Error::other(error)),
        }
    }
}
