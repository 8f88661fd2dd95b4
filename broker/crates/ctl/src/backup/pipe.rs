//! A backup on standard output or input, which can neither be taken back nor read twice.

use std::io::{self, BufRead as _, IsTerminal as _, Write};

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use mqtt_backup::Spool;

/// So much of a backup is held back, so that it can still begin again.
const HELD_BYTES_MAX: usize = 32 << 20;

#[derive(Debug, thiserror::Error)]
#[error("standard output has only a part of the backup")]
pub(super) struct PartlySent;

/// Standard output, with what is held back; `None` once that is sent.
struct Output(Option<Vec<u8>>);

/// Has `fill` write to standard output. After an error without [`PartlySent`], nothing is written.
pub(super) fn write<T>(fill: impl FnOnce(&mut dyn Write) -> Result<T>) -> Result<T> {
    ensure!(!io::stdout().is_terminal(), "a backup is not text; redirect the output, or name a file");
    let mut output = Output(Some(Vec::new()));
    let filled =
        fill(&mut output).map_err(|error| if output.0.is_none() { error.context(PartlySent) } else { error })?;
    output.send_held().and_then(|()| output.flush()).context("cannot write the backup")?;
    Ok(filled)
}

/// All of standard input, in a temporary file.
pub(super) fn spool_input() -> Result<Bytes> {
    let (folder, mut input) = (std::env::temp_dir(), io::stdin().lock());
    ensure!(!input.is_terminal(), "a backup is not text; redirect the input, or name a file");
    let no_room = "cannot keep standard input; set TMPDIR to a folder with room for the backup, or name a file";
    let mut spool = Spool::new(&folder).context(no_room)?;
    loop {
        let bytes = input.fill_buf().context("cannot read standard input")?;
        let length @ 1.. = bytes.len() else { return spool.finish() };
        spool.append(bytes).context(no_room)?;
        input.consume(length);
    }
}

impl Output {
    fn send_held(&mut self) -> io::Result<()> {
        self.0.take().map_or(Ok(()), |held| io::stdout().write_all(&held))
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.0 {
            Some(held) if held.len() + bytes.len() <= HELD_BYTES_MAX => held.write(bytes),
            _ => self.send_held().and_then(|()| io::stdout().write(bytes)),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stdout().flush()
    }
}
