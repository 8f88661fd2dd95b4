//! Reads files that a process needs more than once, such as passwords, rules, tokens and certificates, within the limits of
//! [`bounded_file`].
//!
//! A pipe or a terminal gives its content only once. So that content is kept, and is returned again unless the pipe has a new writer.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _, Seek as _};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use crate::bounded_file::{self, STREAM_TIMEOUT, read_within};
use crate::mutex::lock;

/// The inode and the last content of each stream.
static CONSUMED: Mutex<BTreeMap<PathBuf, (u64, Vec<u8>)>> = Mutex::new(BTreeMap::new());

/// Reads a whole file.
///
/// # Errors
/// Like [`bounded_file::read`].
pub fn read(path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut file = bounded_file::open(path)?;
    let metadata = file.metadata()?;
    if metadata.is_file() {
        // On macOS, `/dev/stdin` shares its position with earlier readers. A file that cannot seek is at its start.
        let _ = file.rewind();
        return read_within(&file, bytes_max, STREAM_TIMEOUT);
    }
    let known = lock(&CONSUMED).get(path).filter(|(inode, _)| *inode == metadata.ino()).cloned();
    let bytes = match known {
        None => read_within(&file, bytes_max, STREAM_TIMEOUT)?,
        Some((_, last)) if metadata.file_type().is_fifo() => read_from_new_writer(&file, bytes_max)?.unwrap_or(last),
        Some((_, last)) => last,
    };
    lock(&CONSUMED).insert(path.to_owned(), (metadata.ino(), bytes.clone()));
    Ok(bytes)
}

/// Reads a whole text.
///
/// # Errors
/// Like [`bounded_file::read_to_string`].
pub fn read_to_string(path: &Path, bytes_max: u64) -> io::Result<String> {
    bounded_file::text(&read(path, bytes_max)?)
}

/// Whether a path leads to a pipe or a device.
pub fn is_stream(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir())
}

/// Returns `None` without waiting if the pipe has no writer.
fn read_from_new_writer(mut pipe: &File, bytes_max: u64) -> io::Result<Option<Vec<u8>>> {
    let mut first = [0];
    let count = match pipe.read(&mut first) {
        Ok(0) => return Ok(None),
        Err(error) if error.kind() == ErrorKind::WouldBlock => 0,
        read => read?,
    };
    let rest = read_within(pipe, bytes_max.saturating_sub(count as u64), STREAM_TIMEOUT)?;
    Ok(Some([&first[..count], &rest].concat()).filter(|bytes| !bytes.is_empty()))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_pipe_keeps_its_content_until_a_writer_gives_another() {
        let folder = tempfile::tempdir().unwrap();
        let fifo = folder.path().join("fifo");
        assert!(Command::new("mkfifo").arg(&fifo).status().unwrap().success());
        // With a reader, the writer does not block.
        let _reader = bounded_file::open(&fifo).unwrap();
        for text in ["first", "second"] {
            fs::write(&fifo, text).unwrap();
            assert_eq!([(); 2].map(|()| read_to_string(&fifo, 6).unwrap()), [text; 2]);
        }
        fs::write(&fifo, "seventh").unwrap();
        assert_eq!(read(&fifo, 6).unwrap_err().kind(), ErrorKind::FileTooLarge);
    }
}
