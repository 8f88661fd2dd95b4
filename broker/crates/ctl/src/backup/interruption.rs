//! Ends the program on a signal, and removes what it has begun. A thread of its own does so, since the main thread may be waiting for a
//! pipe, a broker or S3.

use std::io::{self, Read as _};
use std::os::fd::IntoRawFd as _;
use std::path::PathBuf;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;
use std::{mem, thread};

use anyhow::{Result, anyhow};
use libc::c_int;
use mqtt_runtime::mutex::lock;
use mqtt_runtime::note;

use super::report;

/// Docker kills a container 10 seconds after SIGTERM.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(8);
const SIGNALS: [(c_int, &str); 3] = [(libc::SIGTERM, "SIGTERM"), (libc::SIGINT, "SIGINT"), (libc::SIGHUP, "SIGHUP")];

type Action = Arc<dyn Fn() + Send + Sync>;

/// After a signal it stays locked, so the main thread neither begins nor reports anything more.
static CLEANUPS: Mutex<Vec<Action>> = Mutex::new(Vec::new());
/// The pipe from the signal handler to the thread.
static PIPE: AtomicI32 = AtomicI32::new(-1);

/// Something that is done if a signal arrives while this value exists.
pub(super) struct Cleanup(Action);

impl Cleanup {
    /// Makes something that `remove` removes. A signal meanwhile waits until it is made.
    pub(super) fn of<T: Clone + Send + Sync + 'static>(
        make: impl FnOnce() -> Result<T>,
        remove: impl Fn(&T) + Send + Sync + 'static,
    ) -> Result<(T, Cleanup)> {
        let mut cleanups = lock(&CLEANUPS);
        let made = make()?;
        let copy = made.clone();
        let action: Action = Arc::new(move || remove(&copy));
        cleanups.push(action.clone());
        Ok((made, Cleanup(action)))
    }

    /// Does it without a signal.
    pub(super) fn run(&self) {
        (self.0)();
    }
}

impl Drop for Cleanup {
    fn drop(&mut self) {
        lock(&CLEANUPS).retain(|action| !Arc::ptr_eq(action, &self.0));
    }
}

/// Handles the signals while `work` runs. After one, it does not return, and the file `summary` says so.
pub(super) fn during<T>(summary: Option<PathBuf>, work: impl FnOnce() -> Result<T>) -> Result<T> {
    let (mut reader, writer) = io::pipe()?;
    PIPE.store(writer.into_raw_fd(), Ordering::SeqCst);
    thread::Builder::new().name("signals".into()).spawn(move || {
        let mut signal = [0];
        if reader.read_exact(&mut signal).is_ok() {
            end(signal[0].into(), summary);
        }
    })?;
    // SAFETY: `tell` does only what a handler may do, and every other handler was set before.
    let set = |signal, handler| unsafe { libc::signal(signal, handler) };
    let before = SIGNALS.map(|(signal, _)| (signal, set(signal, tell as extern "C" fn(c_int) as libc::sighandler_t)));
    // What `nohup` has set stays.
    for (signal, handler) in before.into_iter().filter(|(_, handler)| *handler == libc::SIG_IGN) {
        set(signal, handler);
    }
    let done = work();
    let _uninterrupted = lock(&CLEANUPS);
    for (signal, handler) in before {
        set(signal, handler);
    }
    done
}

extern "C" fn tell(signal: c_int) {
    let byte = signal as u8;
    // SAFETY: `write` may be called in a handler, the byte outlives the call, and the pipe is never closed.
    unsafe { libc::write(PIPE.load(Ordering::SeqCst), (&raw const byte).cast(), 1) };
}

fn end(signal: c_int, summary: Option<PathBuf>) -> ! {
    let (done, cleaned) = mpsc::channel();
    thread::spawn(move || {
        let cleanups = lock(&CLEANUPS);
        // Side by side, so that a server that does not answer holds up nothing else.
        thread::scope(|scope| {
            for action in cleanups.iter() {
                scope.spawn(action.as_ref());
            }
        });
        mem::forget(cleanups);
        done.send(())
    });
    let name = SIGNALS.iter().find(|(number, _)| *number == signal).map_or("a signal", |(_, name)| name);
    let error = match cleaned.recv_timeout(CLEANUP_TIMEOUT) {
        Ok(()) => anyhow!("interrupted by {name}; run it again"),
        Err(_) => {
            anyhow!("interrupted by {name}, and not all was cleaned up in time; run it again, or `backup delete`")
        }
    };
    note!("error: {error}");
    if let Some(file) = summary {
        // The signal is the error that counts.
        let _ = report::save(&file, &Err(error));
    }
    // SAFETY: it runs no code of this process, whose other threads are still at work.
    unsafe { libc::_exit(128 + signal) }
}
