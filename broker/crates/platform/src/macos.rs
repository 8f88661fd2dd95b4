//! The system calls of macOS.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd as _, BorrowedFd};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rustix::fs::{FallocateFlags, fallocate, fcntl_nocache};

use crate::TcpInfo;

/// The clock that cannot be set, and continues while the machine is suspended.
pub const STEADY_CLOCK: libc::clockid_t = libc::CLOCK_MONOTONIC;
/// The highest soft limit of file descriptors that every version accepts: `OPEN_MAX`. The hard limit is usually infinite.
pub const DESCRIPTORS_MAX: Option<u64> = Some(10_240);
/// Whether jemalloc can have background threads.
pub const HAS_ALLOCATOR_THREADS: bool = false;

/// Opens a file for reads that leave nothing in the kernel's cache.
pub fn open_uncached(path: &Path) -> io::Result<File> {
    let file = File::open(path)?;
    fcntl_nocache(&file, true)?;
    Ok(file)
}

/// Does nothing.
pub fn forget_cached(_file: &File, _offset: u64, _bytes: u64) {}

/// Gives an empty file so many bytes of the disk.
pub fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    Ok(fallocate(file, FallocateFlags::empty(), 0, bytes)?)
}

/// Does nothing: the kernel takes no such advice.
pub fn prefer_huge_pages<T>(_items: &Vec<T>) {}

/// Does nothing: the C library has no arenas to limit.
pub fn limit_malloc_arenas(_arenas_max: i32) {}

/// Does nothing: a niceness would hold for the whole process.
pub fn set_thread_niceness(_niceness: i32) {}

/// Does nothing, so the command's process outlives a SIGKILL of this one.
pub fn end_with_parent(_command: &mut Command) {}

/// Always `None`: the kernel does not tell when data last moved.
pub fn tcp_info(_socket: BorrowedFd<'_>) -> Option<TcpInfo> {
    None
}

/// The bytes of a socket that are not sent yet, or not acknowledged by the peer.
pub fn send_queue_bytes(socket: BorrowedFd<'_>) -> Option<usize> {
    let mut bytes: libc::c_int = 0;
    let mut length = size_of_val(&bytes) as libc::socklen_t;
    let (socket, place) = (socket.as_raw_fd(), (&raw mut bytes).cast());
    // SAFETY: the socket is open, and the call writes at most `length` bytes to `bytes`.
    let result = unsafe { libc::getsockopt(socket, libc::SOL_SOCKET, libc::SO_NWRITE, place, &raw mut length) };
    usize::try_from(bytes).ok().filter(|_| result == 0)
}

/// Does nothing, so the whole send buffer fills.
pub fn limit_unsent(_socket: BorrowedFd<'_>, _bytes: u32) {}

/// Does nothing, so the system's own timeout holds.
pub fn set_unacknowledged_timeout(_socket: BorrowedFd<'_>, _timeout: Duration) -> io::Result<()> {
    Ok(())
}
