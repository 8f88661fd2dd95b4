//! What a file is, from its beginning and its end alone. Only [`verify`](crate::verify) finds all damage in between.

use std::io::{BufRead, Read, Seek, SeekFrom};

use anyhow::{Result, ensure};

use crate::blocks::{begins_like_backup, cut_short};
use crate::encryption::{Keys, Locked, is_encrypted};
use crate::file::{Header, Reader, scan};

/// About so much of the beginning of a file is read. A backup that is no larger has all its checksums checked.
pub const PROBE_BYTES: u64 = 128 << 10;
/// More than the last block has.
const END_BYTES: u64 = 1024;

/// What is known of a file.
#[derive(Debug)]
pub struct Probe {
    /// What it is.
    pub state: FileState,
    /// Whether it is an age file.
    pub is_encrypted: bool,
    /// The header of the backup, if it can be read.
    pub header: Option<Header>,
}

/// What a file is.
#[derive(Debug, PartialEq, Eq)]
pub enum FileState {
    /// A backup with its header and its end.
    Complete,
    /// An age file that the keys do not open, and why.
    Locked(String),
    /// A backup that cannot be restored, and why.
    Damaged(String),
    /// No backup.
    Foreign,
}

impl Probe {
    /// Looks at a file.
    ///
    /// # Errors
    /// If not even its first bytes can be read.
    pub fn of(mut input: impl BufRead + Seek, keys: &Keys) -> Result<Probe> {
        let (is_encrypted, mut header) = (is_encrypted(&mut input)?, None);
        input.rewind()?;
        let state = match is_encrypted {
            true => keys.open_seekable(input).and_then(|content| examine(content, &mut header)),
            false => examine(input, &mut header),
        };
        let state = state.unwrap_or_else(|error| match error.is::<Locked>() {
            true => FileState::Locked(error.to_string()),
            false => FileState::Damaged(format!("{error:#}")),
        });
        Ok(Probe { state, is_encrypted, header })
    }
}

fn examine(mut content: impl Read + Seek, header: &mut Option<Header>) -> Result<FileState> {
    if !begins_like_backup(&mut content)? {
        return Ok(FileState::Foreign);
    }
    content.rewind()?;
    *header = Some(Reader::open(&mut content)?.summary().header);
    let bytes = content.seek(SeekFrom::End(0))?;
    if bytes <= PROBE_BYTES {
        content.rewind()?;
        return scan(content, drop).map(|_| FileState::Complete);
    }
    let mut tail = [0; END_BYTES as usize];
    content.seek(SeekFrom::Start(bytes - END_BYTES))?;
    content.read_exact(&mut tail)?;
    ensure!((0..tail.len()).any(|start| is_end(&tail[start..])), cut_short(bytes));
    Ok(FileState::Complete)
}

/// Whether these bytes are the last block of a backup. Its checksum depends on all others.
fn is_end(block: &[u8]) -> bool {
    matches!(begins_like_backup(block), Ok(true))
        && zstd::bulk::decompress(block, END_BYTES as usize).is_ok_and(|line| line.starts_with(br#"{"end":"#))
}
