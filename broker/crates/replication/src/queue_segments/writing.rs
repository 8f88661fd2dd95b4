//! Stores the segments that the state has sealed, in order and in the background.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::queue_segment::{Segment, SegmentId};
use tokio::sync::Notify;

use super::QueueSegments;
use crate::limits::UNWRITTEN_SEGMENT_BYTES_MAX;

/// The pause before a failed write is tried again, times the failures in a row. No snapshot frees space meanwhile.
const RETRY_PAUSE: Duration = Duration::from_millis(25);
/// After so many failures in a row, whatever waits for the writer fails and stops the replica, so that another one leads.
const FAILURES_MAX: u32 = 20;

/// The segments that are only in memory. A task writes them as long as there are any.
#[derive(Default)]
pub(super) struct Unwritten {
    queue: RefCell<VecDeque<Rc<Segment>>>,
    bytes: Cell<u64>,
    /// How often the first has failed to be written, and why.
    failure: RefCell<Option<(u32, io::Error)>>,
    progress: Notify,
}

impl Unwritten {
    pub(super) fn content(&self, id: SegmentId) -> Option<Bytes> {
        self.queue.borrow().iter().filter(|segment| segment.id() == id).find_map(|segment| segment.content())
    }

    /// The next segment to write. Those that neither the state nor a snapshot has any more are passed over.
    fn next(&self) -> Option<Rc<Segment>> {
        while self.queue.borrow().front().is_some_and(|first| Rc::strong_count(first) == 1) {
            self.finish_first();
        }
        self.queue.borrow().front().cloned()
    }

    fn finish_first(&self) {
        let bytes = self.queue.borrow_mut().pop_front().map_or(0, |first| first.id().bytes);
        self.bytes.set(self.bytes.get() - u64::from(bytes));
        self.failure.take();
        self.progress.notify_waiters();
    }

    /// Waits until `is_done`, unless writes keep failing.
    async fn until(&self, is_done: impl Fn() -> bool) -> io::Result<()> {
        while !is_done() {
            if let Some((FAILURES_MAX.., error)) = &*self.failure.borrow() {
                return Err(io::Error::new(error.kind(), format!("a queue segment cannot be written: {error}")));
            }
            self.progress.notified().await;
        }
        Ok(())
    }
}

impl QueueSegments {
    pub(super) fn store(self: &Rc<Self>, segment: Rc<Segment>) {
        let Unwritten { queue, bytes, .. } = &self.unwritten;
        bytes.set(bytes.get() + u64::from(segment.id().bytes));
        queue.borrow_mut().push_back(segment);
        if queue.borrow().len() == 1 {
            let segments = self.clone();
            tokio::task::spawn_local(async move { segments.while_open(segments.write_all()).await });
        }
    }

    /// The room that the segments in memory need on the store; `None` while they cannot be written.
    pub(crate) fn unwritten_bytes(&self) -> Option<u64> {
        self.unwritten.failure.borrow().is_none().then(|| self.unwritten.bytes.get())
    }

    /// Whether the next entry has to [wait](QueueSegments::until_caught_up) for the writer.
    pub(crate) fn is_behind(&self) -> bool {
        self.unwritten.bytes.get() > UNWRITTEN_SEGMENT_BYTES_MAX
    }

    pub(crate) async fn until_caught_up(&self) -> io::Result<()> {
        self.while_open(self.unwritten.until(|| !self.is_behind())).await
    }

    /// Waits until these segments of the state are durable.
    pub(crate) async fn until_stored(&self, segments: &[Rc<Segment>]) -> io::Result<()> {
        self.while_open(self.unwritten.until(|| segments.iter().all(|segment| segment.content().is_none()))).await
    }

    async fn write_all(&self) -> io::Result<()> {
        while let Some(segment) = self.unwritten.next() {
            let Err(error) = self.write(&segment).await else {
                segment.mark_stored();
                self.unwritten.finish_first();
                self.changed.notify_one();
                continue;
            };
            // Only the queue and this loop have it: it was consumed meanwhile, and its file removed.
            if Rc::strong_count(&segment) == 2 {
                continue;
            }
            let failures = self.unwritten.failure.take().map_or(0, |(failures, _)| failures);
            if failures == 0 {
                let (group, number) = (self.log.id(), segment.id().number);
                tracing::warn!(%group, segment = number, %error, "cannot write a queue segment; trying again");
            }
            self.unwritten.failure.replace(Some((failures.saturating_add(1), error)));
            self.unwritten.progress.notify_waiters();
            tokio::time::sleep(RETRY_PAUSE * (failures.min(FAILURES_MAX) + 1)).await;
        }
        Ok(())
    }

    async fn write(&self, segment: &Segment) -> io::Result<()> {
        let (id, Some(content)) = (segment.id(), segment.content()) else { return Ok(()) };
        // The log is applied again after a restart. For an only replica, that is the last chance to mend the file.
        if self.files.has(id) && self.verify(id).await.is_ok() {
            return Ok(());
        }
        self.files.write(id, &content).await
    }
}
