//! A run of `mqtt-broker ctl`, with what it has used.

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use super::outcome::{self, Taken};
use crate::backlog::usage::Memory;

const POLL: Duration = Duration::from_millis(20);

/// The process; it is killed when this is dropped.
pub(super) struct Ctl {
    process: Child,
    begun: Instant,
    highest: Memory,
    /// How long it ran, and its CPU time.
    ended: Option<(Duration, Duration)>,
}

impl Ctl {
    pub(super) fn start(program: &Path, arguments: &[&str], file: &Path, input: Stdio) -> Result<Ctl> {
        let mut command = Command::new(program);
        command.args(["ctl", "-o", "json"]).args(arguments).arg(file).stdin(input).stdout(Stdio::piped());
        let process = command.spawn().with_context(|| format!("starting {}", program.display()))?;
        Ok(Ctl { process, begun: Instant::now(), highest: Memory::default(), ended: None })
    }

    /// Notes its memory too. Fails if it has failed.
    pub(super) fn has_ended(&mut self) -> Result<bool> {
        // A process that has just ended has no memory.
        self.highest = self.highest.max(Memory::of(self.process.id()).unwrap_or_default());
        let (id, mut status) = (self.process.id().try_into()?, 0);
        // SAFETY: `status` and `usage` are plain data, and outlive the call.
        let (result, usage) = unsafe {
            let mut usage: libc::rusage = std::mem::zeroed();
            (libc::wait4(id, &mut status, libc::WNOHANG, &mut usage), usage)
        };
        ensure!(result >= 0, "waiting for ctl: {}", io::Error::last_os_error());
        if result == 0 {
            return Ok(false);
        }
        let time = |time: libc::timeval| Duration::new(time.tv_sec as u64, time.tv_usec as u32 * 1000);
        self.ended = Some((self.begun.elapsed(), time(usage.ru_utime) + time(usage.ru_stime)));
        self.highest.total = self.highest.total.max((usage.ru_maxrss as u64) << 10);
        let status = ExitStatus::from_raw(status);
        ensure!(status.success(), "ctl has failed, {status}");
        Ok(true)
    }

    pub(super) fn wait(mut self, patience: Duration) -> Result<()> {
        while !self.has_ended()? {
            ensure!(self.begun.elapsed() < patience, "ctl has not ended within the --deadline of {patience:?}");
            std::thread::sleep(POLL);
        }
        Ok(())
    }

    pub(super) fn describe(&self) -> String {
        format!("ctl runs with {} MiB", outcome::mebibytes(&[self.highest]))
    }

    /// The figures of the backup that it has taken.
    pub(super) fn taken(mut self) -> Result<Taken> {
        let (took, cpu) = self.ended.context("ctl still runs")?;
        let summary = io::read_to_string(self.process.stdout.take().context("ctl has no output")?)?;
        let number = |field: &str| {
            let rest = summary.split(&format!("\"{field}\":")).nth(1);
            let number = rest.and_then(|rest| rest.split([',', '}']).next()?.trim().parse().ok());
            number.with_context(|| format!("no {field} in {summary:?}"))
        };
        let (bytes, sessions, messages) = (number("bytes")?, number("sessions")?, number("queued_messages")?);
        Ok(Taken { took, cpu, memory: self.highest, bytes, sessions, messages })
    }
}

impl Drop for Ctl {
    fn drop(&mut self) {
        // After its end, its id may be that of another process.
        if self.ended.is_none() {
            let _ = self.process.kill().and_then(|()| self.process.wait());
        }
    }
}
