//! Long computations that their caller runs one step at a time.
//!
//! They are written as `async` functions, for the sake of loops that resume, but they need no runtime and wait for nothing.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

/// A computation that yields a `T` after its last step.
pub struct Steps<T>(Pin<Box<dyn Future<Output = T>>>);

/// The work that is left to the current step.
pub struct StepBudget {
    work: usize,
    work_max: usize,
}

impl<T: 'static> Steps<T> {
    /// A computation whose steps end after `work_max`. It may await only its budget.
    pub fn new(work_max: usize, compute: impl AsyncFnOnce(StepBudget) -> T + 'static) -> Steps<T> {
        Steps(Box::pin(async move { compute(StepBudget { work: 0, work_max }).await }))
    }

    /// Takes one step. Must not be called again once it has returned the result.
    pub fn step(&mut self) -> Option<T> {
        match self.0.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => Some(result),
            Poll::Pending => None,
        }
    }

    /// Takes all remaining steps.
    pub fn finish(mut self) -> T {
        loop {
            if let Some(result) = self.step() {
                return result;
            }
        }
    }
}

impl StepBudget {
    /// Counts work that was done, and ends the step if its budget is used up.
    pub fn spend(&mut self, work: usize) -> impl Future<Output = ()> {
        self.work += work;
        poll_fn(|_| {
            if self.work < self.work_max {
                return Poll::Ready(());
            }
            self.work = 0;
            Poll::Pending
        })
    }

    /// Drops items, at one unit of work each.
    pub async fn drop_all(&mut self, items: impl IntoIterator) {
        for _ in items {
            self.spend(1).await;
        }
    }
}
