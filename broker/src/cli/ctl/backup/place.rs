//! Where a backup is: in a file, in S3, or in a pipe. It gets its name only when it is complete and durable.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, IsTerminal as _, Read, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use mqtt_backup::Summary;

use super::bar::Bar;
use super::s3::{Download, Object, Upload};

pub(super) enum Place {
    /// Standard input or output.
    Standard,
    File(PathBuf),
    S3(Box<Object>),
}

/// A file is synced after so many bytes.
const SYNC_BYTES: usize = 256 << 10;

/// A file that is synced in small steps. One sync at the end would hold up the log of a broker on the same disk.
struct SyncedFile {
    file: File,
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

/// The content of a place, and its size if that is known.
type Input<'p> = (Box<dyn Read + 'p>, Option<u64>);

impl Place {
    pub(super) fn parse(name: &Path) -> Result<Place> {
        let text = name.to_string_lossy();
        match text.split_once("://") {
            None if text == "-" => Ok(Place::Standard),
            None => Ok(Place::File(name.to_owned())),
            Some(("s3", address)) => Ok(Place::S3(Box::new(Object::new(address)?))),
            Some((scheme, _)) => {
                bail!("{scheme}:// is unknown; name a file or s3://BUCKET/KEY, or pipe the backup with -")
            }
        }
    }

    /// Has `fill` write a backup, and gives it a folder for temporary files.
    pub(super) fn write(&self, fill: impl FnOnce(&mut dyn Write, &Path) -> Result<Summary>) -> Result<Summary> {
        match self {
            Place::Standard => {
                ensure!(!io::stdout().is_terminal(), "a backup is no text; redirect the output, or name a file");
                fill(&mut io::stdout().lock(), &std::env::temp_dir())
            }
            Place::File(file) => write_file(file, fill),
            Place::S3(object) => {
                let unwritable = || format!("cannot write {self}");
                let mut upload = Upload::begin(object).with_context(unwritable)?;
                let summary =
                    fill(&mut upload, &std::env::temp_dir()).with_context(|| format!("{self} is not written"))?;
                upload.complete().with_context(unwritable).map(|()| summary)
            }
        }
    }

    /// Has `reader` read the backup, and tell how many bytes it has read.
    pub(super) fn read<T>(&self, reader: impl FnOnce(&mut dyn Read, &mut dyn FnMut(u64)) -> Result<T>) -> Result<T> {
        let read = self.open().and_then(|input| {
            let ((mut input, bytes), mut bar) = (input.context("it does not exist; check the name")?, Bar::default());
            reader(&mut input, &mut |done| bytes.into_iter().for_each(|bytes| bar.show(done, bytes)))
        });
        read.with_context(|| self.to_string())
    }

    /// Reads and checks every record.
    pub(super) fn verify(&self) -> Result<Summary> {
        self.read(|input, progress| mqtt_backup::verify(input, progress))
    }

    /// Removes the backup. False if there is none.
    pub(super) fn delete(&self) -> Result<bool> {
        let remove: &dyn Fn() -> Result<()> = match self {
            Place::Standard => bail!("- cannot be deleted; name a file or s3://BUCKET/KEY"),
            Place::File(file) => &move || Ok(fs::remove_file(file)?),
            Place::S3(object) => &move || object.delete(),
        };
        let deleted = self.check_lasting().and_then(|()| self.open()).and_then(|input| {
            let Some((input, _)) = input else { return Ok(false) };
            ensure!(mqtt_backup::begins_like_backup(input)?, "it is no backup; check the name, or remove it otherwise");
            remove().map(|()| true)
        });
        deleted.with_context(|| format!("cannot delete {self}"))
    }

    /// Fails for what cannot be read twice, such as a pipe.
    pub(super) fn check_lasting(&self) -> Result<()> {
        let is_lasting = match self {
            Place::Standard => false,
            Place::File(file) => is_ordinary_or_missing(file),
            Place::S3(_) => true,
        };
        ensure!(is_lasting, "{self} is no ordinary file; name one, or s3://BUCKET/KEY");
        Ok(())
    }

    /// `None` if it does not exist.
    fn open(&self) -> Result<Option<Input<'_>>> {
        Ok(match self {
            Place::Standard => Some((Box::new(io::stdin().lock()), None)),
            Place::File(file) => match File::open(file) {
                Err(error) if error.kind() == ErrorKind::NotFound => None,
                opened => {
                    let file = opened?;
                    let bytes = file.metadata()?.len();
                    Some((Box::new(BufReader::new(file)), Some(bytes)))
                }
            },
            Place::S3(object) => {
                let Some(download) = Download::begin(object)? else { return Ok(None) };
                let bytes = download.size();
                Some((Box::new(download), Some(bytes)))
            }
        })
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Standard => f.write_str("standard input"),
            Place::File(file) => file.display().fmt(f),
            Place::S3(object) => object.fmt(f),
        }
    }
}

fn is_ordinary_or_missing(file: &Path) -> bool {
    fs::metadata(file).map_or(true, |known| known.is_file())
}

fn write_file(file: &Path, fill: impl FnOnce(&mut dyn Write, &Path) -> Result<Summary>) -> Result<Summary> {
    ensure!(is_ordinary_or_missing(file), "{} is no ordinary file; name one, or - for standard output", file.display());
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut partial = file.as_os_str().to_owned();
    partial.push(format!(".{}.partial", std::process::id()));
    let (partial, unwritable) = (PathBuf::from(partial), || format!("cannot write {}", file.display()));
    let created = File::options().write(true).create_new(true).mode(0o600).open(&partial).with_context(unwritable)?;
    let mut output = SyncedFile { file: created, unsynced_bytes: 0 };
    let written = fill(&mut output, folder).and_then(|summary| {
        let named = output.file.sync_all().and_then(|()| fs::rename(&partial, file));
        named.and_then(|()| File::open(folder)?.sync_all()).with_context(unwritable).map(|()| summary)
    });
    if written.is_err() {
        // The first error is the one that counts.
        let _ = fs::remove_file(&partial);
    }
    written
}
