//! The tasks of one node on the cluster thread, which end together.

use std::cell::Cell;
use std::future::Future;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::{CancellationToken, DropGuard};

/// Spawns tasks on the current thread; [`Tasks::end`] ends all of them. Clones share the same tasks.
#[derive(Clone, Debug, Default)]
pub struct Tasks {
    token: CancellationToken,
}

impl Tasks {
    /// Runs `future` until it is ready or the group ends.
    pub fn spawn(&self, future: impl Future<Output = ()> + 'static) {
        let token = self.token.clone();
        // Each layer around a future has room for a copy of it, and those that call `openraft` have kilobytes.
        let future = Box::pin(future);
        tokio::task::spawn_local(async move {
            token.run_until_cancelled(future).await;
        });
    }

    /// Drops all tasks at their next turn.
    pub fn end(&self) {
        self.token.cancel();
    }

    /// Ends the tasks when the result is dropped.
    pub(crate) fn end_on_drop(&self) -> DropGuard {
        self.token.clone().drop_guard()
    }
}

/// Wakes a task once at the end of a turn, however many others have work for it.
#[derive(Debug, Default)]
pub struct EndOfTurn {
    asked: Cell<bool>,
    wake: Notify,
}

impl EndOfTurn {
    /// There is work for the end of this turn.
    pub fn ask(&self) {
        if !self.asked.replace(true) {
            self.wake.notify_one();
        }
    }

    /// Waits until there is work, and everything that was ready to run has run. For one task.
    pub async fn reached(&self) {
        self.reached_by(None).await;
    }

    /// The same, but a `deadline` counts as work.
    pub(crate) async fn reached_by(&self, deadline: Option<Instant>) {
        match deadline {
            Some(deadline) => _ = timeout_at(deadline, self.wake.notified()).await,
            None => self.wake.notified().await,
        }
        tokio::task::yield_now().await;
        self.asked.set(false);
    }
}
