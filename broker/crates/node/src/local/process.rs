//! The process of a local node.

use std::fs::File;
use std::io::BufReader;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context as _, Result};

use super::files::Node;
use super::node_log::NodeLog;
use super::{NO_BUILD_WARNING, note};

/// How long to wait for the nodes to end after SIGTERM, before SIGKILL.
pub(super) const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// How often to look whether they have.
pub(super) const END_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A running node, and the thread that reads its log.
pub(super) struct Process {
    child: Child,
    log_reader: JoinHandle<()>,
}

impl Process {
    pub(super) fn start(program: &Path, node: &Node, lock: &File, is_first: bool) -> Result<Process> {
        let path = node.log_file();
        let log = NodeLog::open(&path).with_context(|| format!("opening {}", path.display()))?;
        let (output, input) = std::io::pipe()?;
        let mut command = Command::new(program);
        // With the lock as its standard input, a node holds it too: the nodes of a run that was killed outlive it for a moment.
        command.arg("--config").arg(&node.file).stdin(lock.try_clone()?).stderr(input);
        if !is_first {
            command.env(NO_BUILD_WARNING, "1");
        }
        // A separate process group: Ctrl-C then reaches only this process, which ends the nodes itself.
        command.process_group(0);
        mqtt_platform::end_with_parent(&mut command);
        let (child, name) = (command.spawn()?, node.name.clone());
        let read = move || log.copy(BufReader::new(output), |line| note(&format!("{name}: {line}")));
        Ok(Process { child, log_reader: std::thread::Builder::new().spawn(read)? })
    }

    pub(super) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Its exit status, once it has ended and its last lines are written.
    pub(super) fn status(&mut self) -> Result<Option<ExitStatus>> {
        Ok(if self.log_reader.is_finished() { self.child.try_wait()? } else { None })
    }
}

/// Stops the nodes together. None of them may have given its [status](Process::status) before.
pub(super) async fn stop_all(mut processes: Vec<Process>) -> Result<()> {
    for process in &processes {
        // SAFETY: `kill` takes no pointer. The child has not been waited for, so its process id is still its own.
        unsafe { libc::kill(process.id() as libc::pid_t, libc::SIGTERM) };
    }
    let deadline = tokio::time::Instant::now() + STOP_TIMEOUT;
    for process in &mut processes {
        while process.status()?.is_none() {
            if tokio::time::Instant::now() > deadline {
                process.child.kill()?;
            }
            tokio::time::sleep(END_POLL_INTERVAL).await;
        }
    }
    Ok(())
}
