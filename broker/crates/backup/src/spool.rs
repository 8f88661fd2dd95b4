//! A temporary file without a name, for bytes that are too many for memory.

use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context as _, Result};
use bytes::Bytes;
use memmap2::Mmap;

/// A temporary file without a name.
pub struct Spool<'f> {
    folder: &'f Path,
    file: File,
    bytes: usize,
}

impl<'f> Spool<'f> {
    /// An empty one on the disk of this folder.
    pub fn new(folder: &'f Path) -> Result<Spool<'f>> {
        static MADE: AtomicU64 = AtomicU64::new(0);
        let file = loop {
            let path =
                folder.join(format!(".mqtt-backup-{}-{}", std::process::id(), MADE.fetch_add(1, Ordering::Relaxed)));
            match File::options().read(true).write(true).create_new(true).mode(0o600).open(&path) {
                // The first processes of all containers have the same id.
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                file => break file.and_then(|file| fs::remove_file(&path).map(|()| file)),
            }
        };
        let file = file.with_context(|| unwritable(folder))?;
        Ok(Spool { folder, file, bytes: 0 })
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds bytes at the end.
    pub fn append(&mut self, bytes: &[u8]) -> Result<()> {
        self.bytes += bytes.len();
        self.file.write_all(bytes).with_context(|| unwritable(self.folder))
    }

    /// For a file that lives long. The kernel would write all of it at once, and hold up a broker on the same disk.
    pub(crate) fn sync(&self) -> Result<()> {
        self.file.sync_data().with_context(|| unwritable(self.folder))
    }

    /// The content, which the kernel reads when it is used.
    pub fn finish(self) -> Result<Bytes> {
        // SAFETY: the file has no name and this is its only descriptor, so nobody changes it.
        Ok(Bytes::from_owner(unsafe { Mmap::map(&self.file) }.with_context(|| unwritable(self.folder))?))
    }
}

fn unwritable(folder: &Path) -> String {
    format!(
        "cannot write a temporary file in {}; it needs room for twice a node's log and one shard's snapshot",
        folder.display()
    )
}
