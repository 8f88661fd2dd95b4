//! A disk that takes longer to sync, the same for programs in any language.
//!
//! The brokers inherit a seccomp filter that stops each `fsync` and `fdatasync`. A thread of the load generator lets the call go on after
//! the delay; any number may wait at once. A preloaded library would miss Go, which calls the kernel itself. Needs Linux 5.19.

use std::collections::VecDeque;
use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};

use super::poller::{check, readable, set_timer_slack_ns};

/// How soon the thread notices that it shall end.
const IDLE: Duration = Duration::from_millis(50);
/// `SECCOMP_IOCTL_NOTIF_RECV` and `SECCOMP_IOCTL_NOTIF_SEND`.
const RECEIVE: libc::Ioctl = libc::_IOWR::<libc::seccomp_notif>(b'!' as u32, 0);
const SEND: libc::Ioctl = libc::_IOWR::<libc::seccomp_notif_resp>(b'!' as u32, 1);

/// Delays syncs while it exists; afterwards they fail.
pub(crate) struct SlowDisk {
    syncs: Arc<AtomicU64>,
}

impl SlowDisk {
    /// Calls `spawn` on a thread of its own, whose children get the slow disk.
    pub(crate) fn under<T: Send>(delay: Duration, spawn: impl FnOnce() -> Result<T> + Send) -> Result<(T, SlowDisk)> {
        let filtered = || -> Result<_> {
            let listener =
                filter_this_thread().context("--sync-delay-ms needs seccomp with notifications, from Linux 5.19")?;
            Ok((listener, spawn()?))
        };
        let Ok(result) = std::thread::scope(|scope| scope.spawn(filtered).join()) else {
            bail!("the start has panicked")
        };
        let (listener, spawned) = result?;
        let disk = SlowDisk { syncs: Arc::default() };
        let syncs = disk.syncs.clone();
        std::thread::Builder::new().name("slow-disk".into()).spawn(move || {
            if let Err(error) = serve(&listener, delay, &syncs) {
                eprintln!("the slow disk has failed, and so will every sync: {error}");
            }
        })?;
        Ok((spawned, disk))
    }

    /// The number of syncs so far.
    pub(super) fn syncs(&self) -> u64 {
        self.syncs.load(Relaxed)
    }
}

/// Returns the descriptor that reports the stopped calls.
fn filter_this_thread() -> io::Result<OwnedFd> {
    let step = |code: u32, k: u32, jt: u8| libc::sock_filter { code: code as u16, jt, jf: 0, k };
    let if_equal = libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K;
    let mut steps = [
        // The number of the call.
        step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0),
        step(if_equal, libc::SYS_fsync as u32, 2),
        step(if_equal, libc::SYS_fdatasync as u32, 1),
        step(libc::BPF_RET | libc::BPF_K, libc::SECCOMP_RET_ALLOW, 0),
        step(libc::BPF_RET | libc::BPF_K, libc::SECCOMP_RET_USER_NOTIF, 0),
    ];
    let program = libc::sock_fprog { len: steps.len() as u16, filter: steps.as_mut_ptr() };
    // Without the second flag, each of Go's signals would begin the delay anew.
    let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
    let [yes, unused]: [libc::c_ulong; 2] = [1, 0];
    // SAFETY: `program` and `steps` outlive the calls, and nothing else owns the new descriptor.
    unsafe {
        check(libc::prctl(libc::PR_SET_NO_NEW_PRIVS, yes, unused, unused, unused))?;
        let listener = libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, flags, &raw const program);
        Ok(OwnedFd::from_raw_fd(check(listener as libc::c_int)?))
    }
}

fn serve(listener: &OwnedFd, delay: Duration, syncs: &Arc<AtomicU64>) -> io::Result<()> {
    set_timer_slack_ns(1);
    let mut stopped = VecDeque::<(Instant, u64)>::new();
    while Arc::strong_count(syncs) > 1 {
        if readable(listener, stopped.front().map_or(IDLE, |(due, _)| due.saturating_duration_since(Instant::now())))? {
            // SAFETY: it is plain data, which the kernel wants zeroed.
            let mut call: libc::seccomp_notif = unsafe { std::mem::zeroed() };
            // SAFETY: `call` is what this request writes, and outlives the call.
            if is_still_there(unsafe { libc::ioctl(listener.as_raw_fd(), RECEIVE, &raw mut call) })? {
                stopped.push_back((Instant::now() + delay, call.id));
                syncs.fetch_add(1, Relaxed);
            }
        }
        while let Some(&(_, id)) = stopped.front().filter(|(due, _)| *due <= Instant::now()) {
            stopped.pop_front();
            let mut answer =
                libc::seccomp_notif_resp { id, val: 0, error: 0, flags: libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32 };
            // SAFETY: `answer` is what this request reads, and outlives the call.
            is_still_there(unsafe { libc::ioctl(listener.as_raw_fd(), SEND, &raw mut answer) })?;
        }
    }
    Ok(())
}

/// The caller of a stopped sync may have been interrupted or killed.
fn is_still_there(result: libc::c_int) -> io::Result<bool> {
    match check(result) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        other => other.map(|_| true),
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn the_sync_of_a_child_is_delayed_and_succeeds() -> Result<()> {
        let (file, delay, begun) = (tempfile::NamedTempFile::new()?, Duration::from_millis(200), Instant::now());
        let (mut child, disk) = SlowDisk::under(delay, || Ok(Command::new("sync").arg(file.path()).spawn()?))?;
        assert!(child.wait()?.success());
        assert!(begun.elapsed() >= delay);
        file.as_file().sync_all()?;
        assert_eq!(disk.syncs(), 1, "this thread has the real disk");
        Ok(())
    }
}
