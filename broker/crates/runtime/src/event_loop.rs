//! A thread with an event loop of its own, for tasks that are not `Send`: each worker, and the cluster's thread.

use std::future::Future;
use std::sync::mpsc;
use std::time::Duration;
use std::{io, thread};

use tokio::runtime::{Builder, LocalOptions};

use crate::steps;

/// The interval at which workers and the cluster's thread call [`steps::tick`].
const TICK_INTERVAL: Duration = Duration::from_millis(100);

/// Starts a thread that runs the future which `begin` makes there, and ends with it.
///
/// A `LocalSet` on an ordinary runtime would be a second scheduler, which costs a system call whenever a socket wakes one of its tasks.
pub fn spawn<F: Future<Output = ()>>(name: String, begin: impl FnOnce() -> F + Send + 'static) -> io::Result<()> {
    let (report, started) = mpsc::sync_channel(1);
    thread::Builder::new().name(name.clone()).spawn(move || {
        // The caller waits for the report, so it cannot be lost.
        match Builder::new_current_thread().enable_all().build_local(LocalOptions::default()) {
            Ok(runtime) => {
                let _ = report.send(Ok(()));
                runtime.spawn_local(steps::watch(name, TICK_INTERVAL));
                runtime.block_on(begin());
            }
            Err(error) => drop(report.send(Err(error))),
        }
    })?;
    started.recv().map_err(io::Error::other)?
}

/// How a thread has spent the time in which it was runnable, since it began.
#[derive(Clone, Copy, Debug, Default)]
pub struct ThreadTimes {
    /// On a processor.
    pub running: Duration,
    /// Waiting for one.
    pub waiting: Duration,
}

/// The times of the calling thread; `None` if the kernel does not tell.
pub fn thread_times() -> Option<ThreadTimes> {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    let mut fields = text.split_whitespace().map(|field| field.parse().ok().map(Duration::from_nanos));
    Some(ThreadTimes { running: fields.next()??, waiting: fields.next()?? })
}
