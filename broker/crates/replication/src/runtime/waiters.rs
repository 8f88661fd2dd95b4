//! The tasks of one thread that wait for a channel.

use std::cell::RefCell;
use std::future::poll_fn;
use std::task::{Poll, Waker};

use slab::Slab;
use tokio::task::coop::cooperative;

#[derive(Default)]
pub(super) struct Waiters(RefCell<Slab<Waker>>);

/// The place of one task among them, which it leaves when its future is dropped.
struct Place<'w> {
    waiters: &'w Waiters,
    key: Option<usize>,
}

impl Waiters {
    /// Waits until `poll` is ready. It is called again after each [`Waiters::wake`].
    pub(super) fn until<T>(&self, mut poll: impl FnMut() -> Poll<T>) -> impl Future<Output = T> {
        let mut place = Place { waiters: self, key: None };
        cooperative(poll_fn(move |context| {
            let outcome = poll();
            if outcome.is_pending() {
                place.take(context.waker());
            }
            outcome
        }))
    }

    pub(super) fn wake(&self) {
        self.0.borrow().iter().for_each(|(_, waker)| waker.wake_by_ref());
    }
}

impl Place<'_> {
    fn take(&mut self, waker: &Waker) {
        let mut wakers = self.waiters.0.borrow_mut();
        match self.key {
            Some(key) => wakers[key].clone_from(waker),
            None => self.key = Some(wakers.insert(waker.clone())),
        }
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        if let Some(key) = self.key {
            self.waiters.0.borrow_mut().remove(key);
        }
    }
}
