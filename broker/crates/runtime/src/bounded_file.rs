//! Reads the files that users name, with a limit for their size. A path may also lead to a pipe (`<(command)`, `/dev/stdin`) or to a
//! device, which need not end, so the time is limited too. Deliberately absent: the limit of each kind of file.

use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind, Read as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use mqtt_model::text::decode_file;

/// How long a pipe or a device may take to reach its end.
pub(crate) const STREAM_TIMEOUT: Duration = Duration::from_secs(5);

/// Reads a whole file. Like those of the system, the errors leave it to the caller to name the file.
///
/// # Errors
/// If it cannot be read, has more than `bytes_max` bytes ([`ErrorKind::FileTooLarge`]), or does not end ([`ErrorKind::TimedOut`]).
pub fn read(path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
    read_within(&open(path)?, bytes_max, STREAM_TIMEOUT)
}

/// The same for a text in UTF-8, or in UTF-16 with a byte order mark, which PowerShell writes. The mark is removed.
///
/// # Errors
/// Like [`read`], and if the file has another encoding.
pub fn read_to_string(path: &Path, bytes_max: u64) -> io::Result<String> {
    text(&read(path, bytes_max)?)
}

pub(crate) fn text(bytes: &[u8]) -> io::Result<String> {
    decode_file(bytes).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
}

/// The file at `path`, or those in the folder of this name, in the order of their names. Hidden files are not counted; Kubernetes has its
/// own there.
///
/// # Errors
/// If the folder cannot be read, or has more than `files_max` files.
pub fn parts(path: &Path, files_max: usize) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in std::fs::read_dir(path)? {
        let entry = entry?;
        if !entry.file_name().as_encoded_bytes().starts_with(b".") {
            files.push(entry.path());
        }
        if files.len() > files_max {
            let what = format!("has more files than the limit of {files_max}; check that it is the right folder");
            return Err(io::Error::other(what));
        }
    }
    files.sort();
    Ok(files)
}

pub(crate) fn open(path: &Path) -> io::Result<File> {
    // Without the flag, opening a FIFO waits for a writer.
    OpenOptions::new().read(true).custom_flags(libc::O_NONBLOCK).open(path)
}

#[expect(clippy::disallowed_methods, reason = "the kernel waits for the pipe, whatever the clock of a simulation says")]
pub(crate) fn read_within(file: &File, bytes_max: u64, timeout: Duration) -> io::Result<Vec<u8>> {
    let metadata = file.metadata()?;
    if metadata.is_file() && metadata.len() > bytes_max {
        return Err(too_large(&format!("has {} bytes, more than", metadata.len()), bytes_max));
    }
    let deadline = Instant::now() + timeout;
    let (mut bytes, mut rest) = (Vec::new(), file.take(bytes_max.saturating_add(1)));
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        if metadata.is_file() || is_readable(file, left)? {
            match rest.read_to_end(&mut bytes) {
                Ok(_) if rest.limit() == 0 => return Err(too_large("goes on beyond", bytes_max)),
                Ok(_) => return Ok(bytes),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }
        if left.is_zero() {
            let what = format!("is a pipe or device that has not ended within {timeout:?}; name a regular file");
            return Err(io::Error::new(ErrorKind::TimedOut, what));
        }
    }
}

fn too_large(size: &str, bytes_max: u64) -> io::Error {
    let what = format!("{size} the limit of {bytes_max} bytes; check that it is the right file, or make it smaller");
    io::Error::new(ErrorKind::FileTooLarge, what)
}

/// Waits for data or for the end. A FIFO that has had no writer yet has neither, although a read would report its end.
fn is_readable(file: &File, timeout: Duration) -> io::Result<bool> {
    let mut wanted = libc::pollfd { fd: file.as_raw_fd(), events: libc::POLLIN, revents: 0 };
    let timeout_ms = i32::try_from(timeout.as_micros().div_ceil(1000)).unwrap_or(i32::MAX);
    // SAFETY: the pointer is to one `pollfd`, which outlives the call.
    match unsafe { libc::poll(&raw mut wanted, 1, timeout_ms) } {
        -1 => match io::Error::last_os_error() {
            error if error.kind() == ErrorKind::Interrupted => Ok(false),
            error => Err(error),
        },
        ready => Ok(ready > 0),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::path::PathBuf;
    use std::process::Command;

    use super::*;

    const SHORT: Duration = Duration::from_millis(20);

    #[test]
    fn a_file_is_read_up_to_its_limit_and_an_endless_one_is_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "12345").unwrap();
        assert_eq!(read(file.path(), 5).unwrap(), b"12345");
        let error = read(file.path(), 4).unwrap_err().to_string();
        assert!(error.starts_with("has 5 bytes, more than the limit of 4 bytes"), "{error}");
        assert_eq!(read(Path::new("/dev/zero"), 4).unwrap_err().kind(), ErrorKind::FileTooLarge);
        assert_eq!(read(Path::new("/dev/null"), 4).unwrap(), b"");
    }

    #[test]
    fn a_pipe_is_read_only_if_it_ends_in_time() {
        let (reader, mut writer) = io::pipe().unwrap();
        let path = PathBuf::from(format!("/dev/fd/{}", reader.as_raw_fd()));
        assert_eq!(read_within(&open(&path).unwrap(), 9, SHORT).unwrap_err().kind(), ErrorKind::TimedOut);
        writer.write_all(b"12345").unwrap();
        drop(writer);
        assert_eq!(read(&path, 9).unwrap(), b"12345");

        let folder = tempfile::tempdir().unwrap();
        let fifo = folder.path().join("fifo");
        assert!(Command::new("mkfifo").arg(&fifo).status().unwrap().success());
        assert_eq!(
            read_within(&open(&fifo).unwrap(), 9, SHORT).unwrap_err().kind(),
            ErrorKind::TimedOut,
            "it has no writer"
        );
    }
}
