//! The space of a data directory, and the file that keeps some of it for the day when something else fills the file system.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use crate::disk::Space;

/// A file without content. It is removed when the file system is full: freeing the log needs some writes first.
const RESERVE_FILE: &str = "reserve";
/// It takes one part in so many of the file system.
const RESERVE_PARTS: u64 = 64;
/// Its greatest size.
const RESERVE_BYTES_MAX: u64 = 4 << 20;
/// It is made again when so many times its size is free.
const RESERVE_AGAIN_FACTOR: u64 = 8;

/// Measures the file system of `directory`, in which the node's files have `own_bytes`. Makes or removes the reserve.
pub(super) fn measure(directory: &File, path: &Path, own_bytes: u64) -> io::Result<Space> {
    let (size_bytes, mut free_bytes) = file_system(directory)?;
    if size_bytes == 0 {
        return Ok(Space::unlimited(own_bytes));
    }
    let (reserve, reserve_bytes) = (path.join(RESERVE_FILE), (size_bytes / RESERVE_PARTS).min(RESERVE_BYTES_MAX));
    if free_bytes < reserve_bytes && fs::remove_file(&reserve).is_ok() {
        directory.sync_all()?;
        free_bytes = file_system(directory)?.1;
    } else if free_bytes > RESERVE_AGAIN_FACTOR * reserve_bytes
        && !reserve.exists()
        && let Err(error) = allocate(&reserve, reserve_bytes)
    {
        tracing::debug!(%error, "cannot reserve space in the data directory");
    }
    Ok(Space { size_bytes, free_bytes, own_bytes, reserve_bytes: 0 })
}

/// Size and free bytes, both without the blocks that are reserved for the superuser. The size is 0 if the file system does not tell.
#[allow(clippy::unnecessary_cast, reason = "the fields are narrower on some systems")]
fn file_system(directory: &File) -> io::Result<(u64, u64)> {
    let mut status = MaybeUninit::<libc::statvfs>::uninit();
    // SAFETY: the descriptor is open, and `status` has room for the answer.
    if unsafe { libc::fstatvfs(directory.as_raw_fd(), status.as_mut_ptr()) } != 0 {
        let error = io::Error::last_os_error();
        return if error.kind() == io::ErrorKind::Unsupported { Ok((0, 0)) } else { Err(error) };
    }
    // SAFETY: the call has succeeded, so it has filled `status`.
    let status = unsafe { status.assume_init() };
    let bytes = |blocks: u64| blocks.saturating_mul(status.f_frsize as u64).min(Space::UNLIMITED_BYTES / 2);
    let (used, free) = (bytes(status.f_blocks.saturating_sub(status.f_bfree) as u64), bytes(status.f_bavail as u64));
    Ok((used + free, free))
}

fn allocate(path: &Path, bytes: u64) -> io::Result<()> {
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    mqtt_platform::allocate(&file, bytes)
}
