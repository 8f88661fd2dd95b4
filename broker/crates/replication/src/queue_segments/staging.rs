//! Gets the segments of a snapshot before the snapshot itself is sent.
//!
//! The leader offers their list, and asks until the member has fetched those that it lacks. The member pins them from the offer on, so
//! what it has fetched also serves the next offer.

use std::cell::{Cell, RefCell};
use std::io;
use std::iter;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use mqtt_model::identity::NodeId;
use mqtt_model::queue_segment::SegmentId;
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};

use super::fetching::Sources;
use super::{Pinned, QueueSegments};
use crate::group::{ARRIVING_FOR, Arriving};
use crate::limits::STAGED_SEGMENTS_KEPT_FOR;
use crate::network::Answer;
use crate::raft::{LogId, SnapshotMeta};

/// How long the leader's question waits for the last segment.
const ANSWER_AFTER: Duration = Duration::from_secs(1);
/// A failure is reported after this pause, since the leader then sends the whole list again.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);
/// Segments in progress: one is written while the next is fetched.
const OVERLAP: usize = 2;

/// The last offer. Dropping it ends the fetching.
pub(super) struct Staging {
    offer: Rc<Offer>,
    task: AbortHandle,
}

impl Drop for Staging {
    fn drop(&mut self) {
        self.task.abort();
    }
}

pub(super) struct Offer {
    meta: SnapshotMeta,
    pub segments: Rc<Pinned>,
    /// Bytes that were lacking when it came, and those of them that are stored.
    total: u64,
    received: Cell<u64>,
    /// When the leader has last asked or sent something.
    heard: Cell<Instant>,
    /// The store had no room for a segment of this offer or of an earlier one.
    lacks_room: Cell<bool>,
    outcome: RefCell<Option<Result<(), String>>>,
    ended: Notify,
}

impl Offer {
    /// When its files need be kept no longer, for a state that has the entries up to `applied`.
    pub(super) fn expiry(&self, applied: Option<LogId>) -> Instant {
        self.heard.get() + if applied < self.meta.last_log_id { STAGED_SEGMENTS_KEPT_FOR } else { ARRIVING_FOR }
    }

    /// Whether the segments of an outdated state must make room for those of this offer.
    pub(super) fn displaces(&self, applied: Option<LogId>) -> bool {
        self.lacks_room.get() && applied < self.meta.last_log_id && self.is_wanted()
    }

    fn is_wanted(&self) -> bool {
        self.heard.get().elapsed() < ARRIVING_FOR
    }

    fn has_failed(&self) -> bool {
        matches!(*self.outcome.borrow(), Some(Err(_)))
    }
}

impl QueueSegments {
    /// Begins to fetch the segments of a snapshot of `leader`, unless that is under way.
    pub(crate) fn stage(self: &Rc<Self>, leader: NodeId, meta: &SnapshotMeta, ids: Vec<SegmentId>) {
        let earlier = self.offer();
        if self.check_open().is_err()
            || earlier.as_ref().is_some_and(|offer| offer.meta == *meta && !offer.has_failed())
        {
            return;
        }
        let segments = self.pin(ids);
        // The newest first: the oldest may be consumed before their turn comes.
        let lacking: Vec<SegmentId> = segments.ids().iter().rev().copied().filter(|id| !self.files.has(*id)).collect();
        let offer = Rc::new(Offer {
            meta: meta.clone(),
            segments,
            total: lacking.iter().map(|id| u64::from(id.bytes)).sum(),
            received: Cell::new(0),
            heard: Cell::new(Instant::now()),
            lacks_room: Cell::new(earlier.is_some_and(|earlier| earlier.lacks_room.get())),
            outcome: RefCell::default(),
            ended: Notify::new(),
        });
        let task = tokio::task::spawn_local(self.clone().fetch_offer(leader, offer.clone(), lacking)).abort_handle();
        self.staging.replace(Some(Staging { offer, task }));
        self.changed.notify_one();
    }

    /// Tells the leader how much is lacking, as soon as nothing is or after a while.
    pub(crate) async fn staging_progress(&self, meta: &SnapshotMeta) -> Answer {
        let Some(offer) = self.asked_for(meta) else {
            return Answer::Failed("the queue segments of this snapshot were not offered".to_owned());
        };
        if offer.outcome.borrow().is_none() {
            // A timeout is the other reason to answer.
            let _ = timeout(ANSWER_AFTER, offer.ended.notified()).await;
        }
        match offer.outcome.borrow().clone() {
            None => Answer::SegmentsLacking { bytes: (offer.total - offer.received.get()).max(1) },
            Some(Ok(())) => Answer::SegmentsLacking { bytes: 0 },
            Some(Err(why)) => Answer::Failed(format!("a queue segment cannot be fetched: {why}")),
        }
    }

    /// The segments of a snapshot that is arriving, if all of them are durable.
    pub(crate) fn staged(&self, meta: &SnapshotMeta) -> Option<Rc<Pinned>> {
        let offer = self.asked_for(meta)?;
        matches!(*offer.outcome.borrow(), Some(Ok(()))).then(|| offer.segments.clone())
    }

    /// A snapshot was installed, or the offer has expired.
    pub(crate) fn end_staging(&self) {
        self.staging.take();
    }

    /// The segments that are being fetched for a snapshot.
    pub(crate) fn arriving(&self) -> Arriving {
        let offer = self.offer().filter(|offer| offer.is_wanted() && offer.outcome.borrow().is_none());
        let (received, total) = offer.map_or((0, 0), |offer| (offer.received.get(), offer.total));
        Arriving { received, total, ever: self.staged_bytes.get() }
    }

    pub(super) fn offer(&self) -> Option<Rc<Offer>> {
        self.staging.borrow().as_ref().map(|staging| staging.offer.clone())
    }

    fn asked_for(&self, meta: &SnapshotMeta) -> Option<Rc<Offer>> {
        self.offer().filter(|offer| offer.meta == *meta).inspect(|offer| offer.heard.set(Instant::now()))
    }

    async fn fetch_offer(self: Rc<Self>, leader: NodeId, offer: Rc<Offer>, lacking: Vec<SegmentId>) {
        let fetched = self.fetch_lacking(leader, &offer, lacking).await;
        if let Err(error) = &fetched {
            tracing::warn!(group = %self.log.id(), %error, "cannot fetch the queue segments of a snapshot; trying again");
            if error.kind() == io::ErrorKind::StorageFull {
                if !offer.lacks_room.replace(true) {
                    tracing::warn!(
                        group = %self.log.id(),
                        lacking_bytes = offer.total - offer.received.get(),
                        "no room for the queue segments of a snapshot: removing this replica's outdated ones; enlarge the store if \
                         that is not enough"
                    );
                }
                self.changed.notify_one();
            }
            sleep(FAILURE_PAUSE).await;
        }
        offer.outcome.replace(Some(fetched.map_err(|error| error.to_string())));
        offer.ended.notify_waiters();
    }

    async fn fetch_lacking(&self, leader: NodeId, offer: &Offer, lacking: Vec<SegmentId>) -> io::Result<()> {
        let me = self.peers().map_err(io::Error::other)?.node;
        let members = offer.meta.last_membership.nodes().map(|(member, ())| NodeId(*member));
        let others = members.filter(|member| ![me, leader].contains(member));
        let sources = &Sources::new(iter::once(leader).chain(others).collect(), true);
        let fetched = stream::iter(lacking).then(async |id| (id, self.fetch(id, sources).await));
        let stored = fetched.map(async |(id, content)| {
            let content = content.map_err(|error| io::Error::other(format!("segment {}: {error}", id.number)))?;
            self.files.write(id, &content).await.map(|()| u64::from(id.bytes))
        });
        let mut stored = pin!(stored.buffered(OVERLAP));
        while let Some(bytes) = stored.try_next().await? {
            offer.received.set(offer.received.get() + bytes);
            self.staged_bytes.set(self.staged_bytes.get() + bytes);
            if !offer.is_wanted() {
                return Err(io::Error::other("the leader asks no more"));
            }
        }
        Ok(())
    }
}
