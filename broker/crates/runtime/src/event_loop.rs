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

/// For how long the calling thread has run or waited for a processor; `None` if the kernel does not tell.
pub fn runnable_time() -> Option<Duration> {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    let nanoseconds = text.split_whitespace().take(2).map(|field| field.parse::<u64>().ok());
    nanoseconds.sum::<Option<u64>>().map(Duration::from_nanos)
}
