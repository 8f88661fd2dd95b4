//! Runs a future on whichever thread wakes it, for released functions that work without a runtime.

use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Wake, Waker};

use mqtt_runtime::mutex::lock;

/// The future must not block, since it runs within the call that wakes it.
pub(super) fn spawn(future: impl Future<Output = ()> + Send + 'static) {
    // The budget belongs to the task that wakes.
    let future = Box::pin(tokio::task::unconstrained(future));
    Arc::new(Task { future: Mutex::new(Some(future)), wakes: AtomicUsize::new(0) }).wake();
}

struct Task {
    future: Mutex<Option<Pin<Box<dyn Future<Output = ()> + Send>>>>,
    /// Wakes that no poll has followed yet. The thread that raises it from 0 polls for all of them.
    wakes: AtomicUsize,
}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        let mut has_work = self.wakes.fetch_add(1, Ordering::AcqRel) == 0;
        let waker = Waker::from(self.clone());
        while has_work {
            lock(&self.future).take_if(|future| future.as_mut().poll(&mut Context::from_waker(&waker)).is_ready());
            has_work = self.wakes.fetch_sub(1, Ordering::AcqRel) > 1;
        }
    }
}
