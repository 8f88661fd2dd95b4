//! The launcher of every broker: a command that can be started, signalled, killed and started again.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::{Context as _, Result, bail, ensure};

/// A command, and its process while it runs; the process is killed when this is dropped.
pub struct Process {
    command: Command,
    log: PathBuf,
    child: Option<Child>,
}

/// A child that is killed when this is dropped, for a test that chooses its input and output itself.
pub struct KilledOnDrop(pub Child);

impl Process {
    /// Starts nothing yet. The output of every run is appended to `log`.
    pub fn new(command: Command, log: PathBuf) -> Process {
        Process { command, log, child: None }
    }

    pub fn start(&mut self) -> Result<()> {
        ensure!(self.child.is_none(), "{:?} runs already", self.command);
        let log = File::options().create(true).append(true).open(&self.log)?;
        let child = self.command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn();
        self.child = Some(child.with_context(|| format!("starting {:?}", self.command))?);
        Ok(())
    }

    /// SIGKILL: nothing is flushed or sent.
    pub fn kill(&mut self) -> Result<()> {
        if let Some(mut child) = self.child.take() {
            child.kill()?;
            child.wait()?;
        }
        Ok(())
    }

    pub fn signal(&self, signal: libc::c_int) -> Result<()> {
        Ok(send(self.process_id().context("the process does not run")?.cast_signed(), signal)?)
    }

    pub fn process_id(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// The status, if the process has ended since the last call.
    pub fn try_wait(&mut self) -> Result<Option<ExitStatus>> {
        let Some(child) = &mut self.child else { return Ok(None) };
        Ok(child.try_wait()?.inspect(|_| self.child = None))
    }

    /// Fails with the end of the log if the process has ended by itself.
    pub fn check(&mut self) -> Result<()> {
        let Some(status) = self.try_wait()? else { return Ok(()) };
        let log = fs::read(&self.log)?;
        let tail = String::from_utf8_lossy(&log[log.len().saturating_sub(4000)..]);
        bail!("{:?} ended by itself: {status}\n{tail}", self.command)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.kill();
    }
}

impl Drop for KilledOnDrop {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

/// Kills what is left of the process group of a child that was started as its leader.
pub fn kill_group(leader: u32) {
    let _ = send(-leader.cast_signed(), libc::SIGKILL);
}

fn send(target: libc::pid_t, signal: libc::c_int) -> std::io::Result<()> {
    // SAFETY: `kill` takes no pointer.
    if unsafe { libc::kill(target, signal) } == 0 { Ok(()) } else { Err(std::io::Error::last_os_error()) }
}
