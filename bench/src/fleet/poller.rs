//! Waits for input on many sockets, until a moment that is exact to microseconds. Tokio's timers have milliseconds, and would send
//! messages in bunches.

use std::io;
use std::net::TcpStream;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};
use std::time::Duration;

/// Sockets that one wait reports, so that messages that are due are not held up.
const READY_MAX: usize = 64;

/// An epoll instance. While it exists, the timers of this thread have no slack.
pub(super) struct Poller {
    epoll: OwnedFd,
}

impl Poller {
    pub(super) fn new() -> io::Result<Poller> {
        // SAFETY: the call takes nothing but a number.
        let epoll = check(unsafe { libc::epoll_create1(libc::EPOLL_CLOEXEC) })?;
        set_timer_slack_ns(1);
        // SAFETY: the descriptor is new, and nothing else owns it.
        Ok(Poller { epoll: unsafe { OwnedFd::from_raw_fd(epoll) } })
    }

    pub(super) fn add(&self, stream: &TcpStream, number: usize) -> io::Result<()> {
        let mut event = libc::epoll_event { events: libc::EPOLLIN as u32, u64: number as u64 };
        // SAFETY: `event` outlives the call.
        check(unsafe { libc::epoll_ctl(self.epoll.as_raw_fd(), libc::EPOLL_CTL_ADD, stream.as_raw_fd(), &mut event) })
            .map(drop)
    }

    /// The numbers of sockets with input; none if `wait` has passed.
    pub(super) fn wait(&self, wait: Duration) -> io::Result<impl Iterator<Item = usize> + use<>> {
        let mut events = [libc::epoll_event { events: 0, u64: 0 }; READY_MAX];
        let mut count = 0;
        if wait.is_zero() || readable(&self.epoll, wait)? {
            // SAFETY: `events` has room for so many, and outlives the call.
            count =
                check(unsafe { libc::epoll_wait(self.epoll.as_raw_fd(), events.as_mut_ptr(), READY_MAX as i32, 0) })?;
        }
        Ok(events.into_iter().take(count as usize).map(|event| event.u64 as usize))
    }
}

impl Drop for Poller {
    fn drop(&mut self) {
        // Zero restores the default, which the next broker inherits.
        set_timer_slack_ns(0);
    }
}

/// Whether there is something to read within `wait`.
pub(super) fn readable(descriptor: &OwnedFd, wait: Duration) -> io::Result<bool> {
    let mut wanted = libc::pollfd { fd: descriptor.as_raw_fd(), events: libc::POLLIN, revents: 0 };
    let timeout = libc::timespec { tv_sec: wait.as_secs() as _, tv_nsec: wait.subsec_nanos().into() };
    // SAFETY: `wanted` and `timeout` outlive the call.
    match check(unsafe { libc::ppoll(&mut wanted, 1, &timeout, std::ptr::null()) }) {
        Err(error) if error.kind() != io::ErrorKind::Interrupted => Err(error),
        _ => Ok(wanted.revents & libc::POLLIN != 0),
    }
}

/// Sets how late the timers of this thread may be.
pub(super) fn set_timer_slack_ns(slack_ns: libc::c_ulong) {
    // SAFETY: the call takes nothing but numbers.
    unsafe { libc::prctl(libc::PR_SET_TIMERSLACK, slack_ns) };
}

/// The result of a system call.
pub(super) fn check(result: libc::c_int) -> io::Result<libc::c_int> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}
