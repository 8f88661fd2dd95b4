//! SIGTERM and SIGINT, from the first moment of the process on.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

/// The two signals that ask a process to end. While this value exists, neither ends the process by itself, and neither
/// is lost, even in the first process of a container: each is remembered until [`StopSignals::received`].
#[derive(Debug)]
pub struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
}

impl StopSignals {
    /// Starts to listen. Must be called within a runtime.
    ///
    /// # Errors
    /// If the system accepts no signal handler.
    pub fn listen() -> io::Result<StopSignals> {
        // The handler is installed before it knows what to do, and loses a signal that arrives in between.
        while_blocked(|| {
            Ok(StopSignals { terminate: signal(SignalKind::terminate())?, interrupt: signal(SignalKind::interrupt())? })
        })
    }

    /// Waits for either signal since the last call.
    pub async fn received(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }

    /// Restores the default: both signals end the process at once.
    pub fn give_back(self) {
        extern "C" fn exit(signal: libc::c_int) {
            // SAFETY: `_exit` may be called in a handler.
            unsafe { libc::_exit(128 + signal) }
        }
        // For the first process of a container, the default is to ignore them.
        let handler = match std::process::id() {
            1 => exit as extern "C" fn(libc::c_int) as libc::sighandler_t,
            _ => libc::SIG_DFL,
        };
        for number in [libc::SIGTERM, libc::SIGINT] {
            // SAFETY: either handler only ends the process.
            unsafe { libc::signal(number, handler) };
        }
    }
}

/// Runs `act` with both signals blocked on this thread. One that arrives meanwhile is delivered afterwards.
fn while_blocked<T>(act: impl FnOnce() -> T) -> T {
    // SAFETY: all zeros are a valid `sigset_t`, and the calls only read and write these two sets.
    let before = unsafe {
        let (mut blocked, mut before): (libc::sigset_t, libc::sigset_t) = std::mem::zeroed();
        libc::sigemptyset(&raw mut blocked);
        libc::sigaddset(&raw mut blocked, libc::SIGTERM);
        libc::sigaddset(&raw mut blocked, libc::SIGINT);
        libc::pthread_sigmask(libc::SIG_BLOCK, &raw const blocked, &raw mut before);
        before
    };
    let result = act();
    // SAFETY: `before` is the mask that this thread had.
    unsafe { libc::pthread_sigmask(libc::SIG_SETMASK, &raw const before, std::ptr::null_mut()) };
    result
}
