//! Where a backup is: in a file, in S3, or in a pipe. It gets its name only when it is complete and durable.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use mqtt_backup::{FileState, Keys, Opened, Probe, Summary};

use super::bar::Bar;
use super::s3::{Download, Object, Upload};
use super::{partial, pipe};

pub(super) enum Place {
    /// Standard input or output.
    Standard,
    /// A copy of standard input.
    Spooled(Bytes),
    File(PathBuf),
    S3(Object),
}

/// A backup as it lies in its place.
pub(super) struct Stored {
    pub summary: Summary,
    /// With the encryption.
    pub bytes: u64,
    pub is_encrypted: bool,
}

/// The content of a place, and its size if that is known.
type Input<'p> = (Box<dyn Read + 'p>, Option<u64>);

/// An input or output, and the bytes that have passed.
struct Counted<T>(T, u64);

impl Place {
    pub(super) fn parse(name: &Path) -> Result<Place> {
        let text = name.to_string_lossy();
        match text.split_once("://") {
            None if text == "-" => Ok(Place::Standard),
            None => Ok(Place::File(name.to_owned())),
            Some(("s3", address)) => Ok(Place::S3(Object::new(address)?)),
            Some((scheme, _)) => {
                bail!("{scheme}:// is unknown; name a file or s3://BUCKET/KEY, or pipe the backup with -")
            }
        }
    }

    /// The same backup in a place that can be read more than once.
    pub(super) fn lasting(self) -> Result<Place> {
        match &self {
            Place::Standard => pipe::spool_input().map(Place::Spooled),
            Place::File(file) => check_ordinary(file).map(|()| self),
            Place::Spooled(_) | Place::S3(_) => Ok(self),
        }
    }

    /// The folder for temporary files. They are not encrypted, so they stay away from the disk of a backup that is.
    pub(super) fn spool_folder(&self, keys: &Keys) -> PathBuf {
        match self {
            Place::File(file) if !keys.encrypts() => partial::folder_of(file).to_owned(),
            _ => std::env::temp_dir(),
        }
    }

    /// Has `fill` write a backup.
    pub(super) fn write(&self, keys: &Keys, fill: impl FnOnce(&mut dyn Write) -> Result<Summary>) -> Result<Stored> {
        let store = |output: &mut dyn Write| -> Result<Stored> {
            let mut output = Counted(output, 0);
            let summary = keys.write(&mut output, fill)?;
            Ok(Stored { summary, bytes: output.1, is_encrypted: keys.encrypts() })
        };
        match self {
            Place::Standard | Place::Spooled(_) => pipe::write(store),
            Place::File(file) => check_ordinary(file).and_then(|()| partial::write(file, store)),
            Place::S3(object) => {
                let (unwritable, leftovers) = (|| format!("cannot write {self}"), object.open_uploads());
                let mut upload = Upload::begin(object).with_context(unwritable)?;
                let stored = store(&mut upload).with_context(|| format!("{self} is not written"))?;
                upload.complete().with_context(unwritable)?;
                // Only now: one of them may still be running, and this backup might have failed.
                leftovers.iter().for_each(|id| object.abort(id));
                Ok(stored)
            }
        }
    }

    /// Has `reader` read the backup, and tell how many bytes it has read.
    pub(super) fn read(
        &self,
        keys: &Keys,
        reader: impl FnOnce(&mut dyn Read, &mut dyn FnMut(u64)) -> Result<Summary>,
    ) -> Result<Stored> {
        let read = self.open().and_then(|input| {
            let (input, bytes) = input.context("it does not exist; check the name")?;
            let (mut input, mut bar) = (Counted(input, 0), Bar::default());
            let Opened { mut content, is_encrypted } = keys.open(&mut input)?;
            let summary = reader(&mut content, &mut |done| bytes.into_iter().for_each(|bytes| bar.show(done, bytes)))?;
            drop(content);
            Ok(Stored { summary, bytes: input.1, is_encrypted })
        });
        read.with_context(|| self.to_string())
    }

    /// Checks every checksum.
    pub(super) fn scan(&self, keys: &Keys) -> Result<Stored> {
        self.read(keys, |input, progress| mqtt_backup::scan(input, progress))
    }

    /// Reads and checks every record.
    pub(super) fn verify(&self, keys: &Keys) -> Result<Stored> {
        self.read(keys, |input, progress| mqtt_backup::verify(input, progress))
    }

    /// Reads the beginning and the end. `None` if it does not exist.
    pub(super) fn probe(&self, keys: &Keys) -> Result<Option<Probe>> {
        let probe = match self {
            Place::Standard | Place::Spooled(_) => bail!("it is not an ordinary file; name one, or s3://BUCKET/KEY"),
            Place::File(file) => {
                check_ordinary(file)?;
                open_file(file)?.map(|file| Probe::of(BufReader::new(file), keys))
            }
            Place::S3(object) => Download::begin(object)?.map(|download| Probe::of(BufReader::new(download), keys)),
        };
        probe.transpose()
    }

    /// Removes the backup, and what killed writers of it have left. False if there is no backup.
    pub(super) fn delete(&self, keys: &Keys) -> Result<bool> {
        let delete = || -> Result<bool> {
            let state = self.probe(keys)?.map(|probe| probe.state);
            ensure!(state != Some(FileState::Foreign), "it is not a backup; check the name, or remove it otherwise");
            let removed = match self {
                Place::Standard | Place::Spooled(_) => None,
                Place::File(file) => {
                    partial::remove_leftovers_of(file);
                    state.map(|_| fs::remove_file(file)).transpose()?
                }
                Place::S3(object) => {
                    object.open_uploads().iter().for_each(|id| object.abort(id));
                    state.map(|_| object.delete()).transpose()?
                }
            };
            Ok(removed.is_some())
        };
        delete().with_context(|| format!("cannot delete {self}"))
    }

    /// `None` if it does not exist.
    fn open(&self) -> Result<Option<Input<'_>>> {
        Ok(match self {
            Place::Standard => Some((Box::new(io::stdin().lock()), None)),
            Place::Spooled(bytes) => Some((Box::new(&bytes[..]), Some(bytes.len() as u64))),
            Place::File(file) => {
                let Some(file) = open_file(file)? else { return Ok(None) };
                let bytes = file.metadata()?.len();
                Some((Box::new(file), Some(bytes)))
            }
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
            Place::Standard | Place::Spooled(_) => f.write_str("standard input"),
            Place::File(file) => file.display().fmt(f),
            Place::S3(object) => object.fmt(f),
        }
    }
}

impl<R: Read> Read for Counted<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|bytes| self.1 += *bytes as u64)
    }
}

impl<W: Write> Write for Counted<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes).inspect(|bytes| self.1 += *bytes as u64)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

fn check_ordinary(file: &Path) -> Result<()> {
    let is_other = fs::metadata(file).is_ok_and(|known| !known.is_file());
    ensure!(!is_other, "{} is not an ordinary file; name one, s3://BUCKET/KEY, or - for a pipe", file.display());
    Ok(())
}

fn open_file(file: &Path) -> io::Result<Option<File>> {
    match File::open(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        opened => opened.map(Some),
    }
}
