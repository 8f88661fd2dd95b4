//! A file is written as `NAME.RANDOM.partial` and then renamed. Its writer holds a lock on it, so one without a lock is a leftover.

use std::fs::{self, File, TryLockError};
use std::io::{self, BufReader, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, Result};
use mqtt_backup::{FileState, Keys, Probe};

use super::interruption::Cleanup;

const RANDOM_DIGITS: usize = 16;
/// A file is synced after so many bytes.
const SYNC_BYTES: usize = 256 << 10;

/// A file that is synced in small steps. One sync at the end would hold up the log of a broker on the same disk.
struct SyncedFile {
    file: Arc<File>,
    unsynced_bytes: usize,
}

impl Write for SyncedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced_bytes == SYNC_BYTES {
            self.flush()?;
        }
        let written = self.file.write(&bytes[..bytes.len().min(SYNC_BYTES - self.unsynced_bytes)])?;
        self.unsynced_bytes += written;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.sync_data().map(|()| self.unsynced_bytes = 0)
    }
}

/// Has `fill` write a file, which gets its name once it is complete and durable.
#[expect(clippy::disallowed_methods, reason = "what is random in a process begins here")]
pub(super) fn write<T>(file: &Path, fill: impl FnOnce(&mut dyn Write) -> Result<T>) -> Result<T> {
    remove_leftovers_of(file);
    let mut partial = file.as_os_str().to_owned();
    partial.push(format!(".{:0RANDOM_DIGITS$x}.partial", rand::random::<u64>()));
    let (copy, unwritable) = (partial.clone(), || format!("cannot write {}", file.display()));
    let (created, cleanup) =
        Cleanup::of(|| create(partial.as_ref()).with_context(unwritable), move |_| remove(copy.as_ref()))?;
    let mut output = SyncedFile { file: created, unsynced_bytes: 0 };
    let written = fill(&mut output).and_then(|filled| {
        let named = output.file.sync_all().and_then(|()| fs::rename(&partial, file));
        named.and_then(|()| File::open(folder_of(file))?.sync_all()).with_context(unwritable).map(|()| filled)
    });
    cleanup.run();
    // Only now: where locks do not reach other machines, two backups must not end each other in turn.
    files_beside(file).filter(|other| is_leftover(other).unwrap_or(false)).for_each(|other| remove(&other));
    written
}

/// Removes what killed writers of this file have left.
pub(super) fn remove_leftovers_of(file: &Path) {
    let is_of_file =
        |other: &Path| split(other).is_some_and(|(name, _)| file.file_name().is_some_and(|own| own == name));
    let is_written = |other: &Path| {
        File::open(other).is_ok_and(|open| matches!(open.try_lock_shared(), Err(TryLockError::WouldBlock)))
    };
    files_beside(file).filter(|other| is_of_file(other) && !is_written(other)).for_each(|other| remove(&other));
}

pub(super) fn is_partial(file: &Path) -> bool {
    split(file).is_some()
}

pub(super) fn folder_of(file: &Path) -> &Path {
    file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn create(partial: &Path) -> io::Result<Arc<File>> {
    loop {
        let file = File::options().write(true).create_new(true).mode(0o600).open(partial)?;
        // Some file systems have no locks. On the others, it may have been taken for a leftover before it was locked.
        if file.lock().is_err() || partial.try_exists()? {
            return Ok(Arc::new(file));
        }
    }
}

/// Whether a file of any name is certainly left by a killed backup. Other programs also write `.partial` files.
fn is_leftover(path: &Path) -> Result<bool> {
    if split(path).is_none_or(|(_, digits)| digits.len() != RANDOM_DIGITS) {
        return Ok(false);
    }
    let file = File::open(path)?;
    file.try_lock_shared()?;
    Ok(file.metadata()?.len() == 0 || Probe::of(BufReader::new(file), &Keys::default())?.state != FileState::Foreign)
}

/// The final name of a partial file, and its digits, which are a process id if release 0.3 wrote it.
fn split(file: &Path) -> Option<(&str, &str)> {
    let (name, digits) = file.file_name()?.to_str()?.strip_suffix(".partial")?.rsplit_once('.')?;
    u64::from_str_radix(digits, 16).is_ok().then_some((name, digits))
}

fn files_beside(file: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(folder_of(file)).into_iter().flatten().flatten();
    entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file())).map(|entry| entry.path())
}

fn remove(file: &Path) {
    // A file that stays blocks nothing.
    let _ = fs::remove_file(file);
}
