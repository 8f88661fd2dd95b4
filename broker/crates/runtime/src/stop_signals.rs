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
        Ok(StopSignals { terminate: signal(SignalKind::terminate())?, interrupt: signal(SignalKind::interrupt())? })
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
