//! The system calls of Linux.

use std::fs::{File, OpenOptions};
use std::io;
use std::mem::offset_of;
use std::os::fd::{AsRawFd as _, BorrowedFd};
use std::os::unix::fs::OpenOptionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rustix::process::{Signal, set_parent_process_death_signal, setpriority_process};
use socket2::SockRef;

use crate::TcpInfo;

/// The clock that cannot be set, and continues while the machine is suspended.
pub const STEADY_CLOCK: libc::clockid_t = libc::CLOCK_BOOTTIME;
/// The highest soft limit of file descriptors, if that is not the hard limit.
pub const DESCRIPTORS_MAX: Option<u64> = None;
/// Whether jemalloc can have background threads.
pub const HAS_ALLOCATOR_THREADS: bool = true;

const PAGE_BYTES: usize = 4096;

/// Opens a file for reads past the kernel's cache, which must be aligned. A file system that cannot do that answers `InvalidInput`.
pub fn open_uncached(path: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).custom_flags(libc::O_DIRECT).open(path)
}

/// Frees the pages of the kernel's cache that lie within these bytes of a file, if they are synced.
pub fn forget_cached(file: &File, offset: u64, bytes: u64) {
    // After an error they only stay.
    let _ = rustix::fs::fadvise(file, offset, bytes.try_into().ok(), rustix::fs::Advice::DontNeed);
}

/// Gives an empty file so many bytes of the disk.
pub fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    // SAFETY: the descriptor is open. Unlike the system call, this function also works on file systems without `fallocate`.
    match unsafe { libc::posix_fallocate(file.as_raw_fd(), 0, bytes as libc::off_t) } {
        0 => Ok(()),
        error => Err(io::Error::from_raw_os_error(error)),
    }
}

/// Asks for huge pages for the whole capacity of a vector.
pub fn prefer_huge_pages<T>(items: &Vec<T>) {
    let start = (items.as_ptr() as usize).next_multiple_of(PAGE_BYTES);
    let end = (items.as_ptr() as usize + items.capacity() * size_of::<T>()) & !(PAGE_BYTES - 1);
    // SAFETY: these pages belong to the vector's allocation, and the advice does not change their content. An error is harmless: the
    // kernel then has no huge pages.
    unsafe { libc::madvise(start as *mut libc::c_void, end.saturating_sub(start), libc::MADV_HUGEPAGE) };
}

/// Limits the arenas of the C library's allocator.
pub fn limit_malloc_arenas(#[cfg_attr(not(target_env = "gnu"), expect(unused_variables))] arenas_max: i32) {
    #[cfg(target_env = "gnu")]
    // SAFETY: it takes two numbers, and locks what it changes.
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, arenas_max);
    }
}

/// Sets the niceness of the calling thread alone. If that fails, the priority stays.
pub fn set_thread_niceness(niceness: i32) {
    let _ = setpriority_process(None, niceness);
}

/// Makes the kernel send SIGTERM to the command's process if this one is killed. Where it cannot, the process starts all the same.
pub fn end_with_parent(command: &mut Command) {
    let ask = || {
        let _ = set_parent_process_death_signal(Some(Signal::TERM));
        Ok(())
    };
    // SAFETY: only `prctl` is called between fork and exec, and it is async-signal-safe.
    unsafe { command.pre_exec(ask) };
}

/// The state of an open connection in `tcp_info`, which `libc` does not name.
const TCP_ESTABLISHED: u8 = 1;

/// `None` if the kernel does not tell.
pub fn tcp_info(socket: BorrowedFd<'_>) -> Option<TcpInfo> {
    // SAFETY: the structure has only integers, for which zero is a value.
    let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
    let mut bytes = size_of_val(&info) as libc::socklen_t;
    let (socket, place) = (socket.as_raw_fd(), (&raw mut info).cast());
    // SAFETY: the socket is open, and the call writes at most `bytes` to `info`.
    let result = unsafe { libc::getsockopt(socket, libc::IPPROTO_TCP, libc::TCP_INFO, place, &raw mut bytes) };
    // QEMU answers with the first four bytes. gVisor leaves the times at zero, and also the segment size, which every connection has.
    let is_complete = bytes as usize >= offset_of!(libc::tcp_info, tcpi_advmss) && info.tcpi_snd_mss > 0;
    (result == 0 && is_complete).then(|| TcpInfo {
        is_established: info.tcpi_state == TCP_ESTABLISHED,
        window_bytes: u64::from(info.tcpi_snd_cwnd) * u64::from(info.tcpi_snd_mss),
        round_trip_us: info.tcpi_rtt.into(),
        since_received: Duration::from_millis(info.tcpi_last_data_recv.into()),
        since_sent: Duration::from_millis(info.tcpi_last_data_sent.into()),
        since_acknowledged: Duration::from_millis(info.tcpi_last_ack_recv.into()),
        retransmissions: info.tcpi_retransmits,
        probes: info.tcpi_probes,
    })
}

/// The bytes of a socket that are not sent yet, or not acknowledged by the peer; `None` if the kernel does not tell.
pub fn send_queue_bytes(socket: BorrowedFd<'_>) -> Option<usize> {
    let mut bytes: libc::c_int = -1;
    // SAFETY: the socket is open, and the call writes one integer or fails.
    let result = unsafe { libc::ioctl(socket.as_raw_fd(), libc::TIOCOUTQ as _, &raw mut bytes) };
    usize::try_from(bytes).ok().filter(|_| result == 0)
}

/// Makes a socket take no more while so many bytes are unsent; 0 restores the system's default.
pub fn limit_unsent(socket: BorrowedFd<'_>, bytes: u32) {
    let _ = SockRef::from(&socket).set_tcp_notsent_lowat(bytes);
}

/// Ends a connection whose data stays unacknowledged for so long.
pub fn set_unacknowledged_timeout(socket: BorrowedFd<'_>, timeout: Duration) -> io::Result<()> {
    SockRef::from(&socket).set_tcp_user_timeout(Some(timeout))
}
