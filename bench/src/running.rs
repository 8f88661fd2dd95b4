//! The processes of a broker under measurement, their CPU time and their memory.

use std::fs;
use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use tempfile::TempDir;

use crate::{client, wire};

/// How long a broker, or all nodes of a cluster, may take to start.
const START_MAX: Duration = Duration::from_secs(180);
/// How long a broker may take to answer a CONNECT of [`Running::wait_until_all_accept`].
pub(crate) const CONNACK_MAX: Duration = Duration::from_secs(2);
/// How long a broker may take to end after SIGKILL.
const STOP_MAX: Duration = Duration::from_secs(5);

/// A running broker, or all nodes of a cluster; stopped when dropped.
pub struct Running {
    commands: Vec<Command>,
    processes: Vec<Child>,
    /// The address of each node's listener.
    pub nodes: Vec<SocketAddr>,
    folder: TempDir,
}

impl Running {
    /// Runs the commands in `folder`, and waits until all nodes accept a client.
    pub(crate) fn start(
        name: &str,
        commands: Vec<Command>,
        nodes: Vec<SocketAddr>,
        folder: TempDir,
    ) -> Result<Running> {
        let mut running = Running::spawn(name, commands, nodes, folder)?;
        running.wait_until_all_accept(name, try_connect)?;
        Ok(running)
    }

    /// The same without waiting.
    pub(crate) fn spawn(
        name: &str,
        commands: Vec<Command>,
        nodes: Vec<SocketAddr>,
        folder: TempDir,
    ) -> Result<Running> {
        let mut running = Running { commands: Vec::new(), processes: Vec::new(), nodes, folder };
        for (number, mut command) in commands.into_iter().enumerate() {
            let process = command
                .current_dir(running.folder.path())
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(fs::File::options().create(true).append(true).open(running.log_file(number))?)
                .spawn()
                .with_context(|| format!("starting {name}"))?;
            running.processes.push(process);
            running.commands.push(command);
        }
        Ok(running)
    }

    /// SIGKILL of the process with this number, which starts again.
    pub fn restart(&mut self, number: usize) -> Result<()> {
        self.stop(number)?;
        self.start_again(number)
    }

    /// SIGKILL of the process with this number.
    pub fn stop(&mut self, number: usize) -> Result<()> {
        let process = &mut self.processes[number];
        process.kill()?;
        process.wait()?;
        Ok(())
    }

    /// Starts it after [`Running::stop`].
    pub fn start_again(&mut self, number: usize) -> Result<()> {
        self.processes[number] = self.commands[number].spawn()?;
        Ok(())
    }

    /// SIGSTOP of the process with this number; returns when all its threads stand still.
    pub fn freeze(&mut self, number: usize) -> Result<()> {
        let id = self.signal(number, libc::SIGSTOP)?;
        let mut status = 0;
        // SAFETY: `status` outlives the call.
        let result = unsafe { libc::waitpid(id, &mut status, libc::WUNTRACED) };
        ensure!(result == id && libc::WIFSTOPPED(status), "process {id} did not freeze: {}", self.last_words());
        Ok(())
    }

    /// Lets it go on after [`Running::freeze`].
    pub fn thaw(&mut self, number: usize) -> Result<()> {
        self.signal(number, libc::SIGCONT).map(drop)
    }

    /// Sends a signal to the process with this number, and returns its process id.
    fn signal(&self, number: usize, signal: libc::c_int) -> Result<libc::pid_t> {
        let id = self.processes[number].id().try_into()?;
        // SAFETY: the call takes nothing but numbers.
        let result = unsafe { libc::kill(id, signal) };
        ensure!(result == 0, "sending signal {signal} to process {id}: {}", std::io::Error::last_os_error());
        Ok(id)
    }

    /// Waits until `try_connect` succeeds at every node.
    pub(crate) fn wait_until_all_accept(
        &mut self,
        name: &str,
        try_connect: impl Fn(SocketAddr) -> Result<()>,
    ) -> Result<()> {
        let deadline = Instant::now() + START_MAX;
        for address in self.nodes.clone() {
            while let Err(why) = try_connect(address) {
                if let Some(status) = self.ended()? {
                    bail!("{name} ended at start, {status}: {}", self.last_words());
                }
                if Instant::now() > deadline {
                    bail!("{name} let no client in on {address} within {START_MAX:?}: {why:#}");
                }
                std::thread::sleep(Duration::from_millis(20));
            }
        }
        Ok(())
    }

    /// Fails if one of its processes has ended.
    pub(crate) fn ensure_alive(&mut self) -> Result<()> {
        match self.ended()? {
            Some(status) => bail!("it has ended, {status}: {}", self.last_words()),
            None => Ok(()),
        }
    }

    fn ended(&mut self) -> std::io::Result<Option<ExitStatus>> {
        self.processes.iter_mut().find_map(|process| process.try_wait().transpose()).transpose()
    }

    /// The id of the process with this number.
    pub(crate) fn process_id(&self, number: usize) -> u32 {
        self.processes[number].id()
    }

    /// The ids of all its processes.
    pub(crate) fn process_ids(&self) -> impl Iterator<Item = u32> {
        self.processes.iter().map(Child::id)
    }

    /// The folder that has its data.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// The log of each process.
    pub(crate) fn log_files(&self) -> impl Iterator<Item = PathBuf> {
        (0..self.processes.len()).map(|number| self.log_file(number))
    }

    fn log_file(&self, number: usize) -> PathBuf {
        self.folder.path().join(format!("stderr-{number}"))
    }

    /// What all nodes have logged so far, one after the other.
    pub(crate) fn log(&self) -> String {
        self.log_files().filter_map(|file| fs::read_to_string(file).ok()).collect()
    }

    /// The last line that any node has logged.
    pub(crate) fn last_words(&self) -> String {
        let newest = self.log_files().max_by_key(|file| file.metadata().and_then(|metadata| metadata.modified()).ok());
        let log = newest.and_then(|file| fs::read_to_string(file).ok()).unwrap_or_default();
        log.lines().last().unwrap_or("it said nothing").to_owned()
    }

    /// CPU time of all its threads so far, from `/proc/PID/task/*/schedstat` (nanoseconds on a core). A thread that
    /// ends is no longer counted, so this may decrease.
    pub fn cpu_time(&self) -> Result<Duration> {
        self.process_ids().map(cpu_time_of).sum()
    }

    /// Its anonymous memory in bytes.
    pub fn memory(&self) -> Result<u64> {
        self.processes.iter().map(|process| memory_of(&format!("/proc/{}/status", process.id()))).sum()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // `taskset` replaces itself with the broker, so these are the brokers' process ids.
        for process in &mut self.processes {
            let _ = process.kill();
        }
        let deadline = Instant::now() + STOP_MAX;
        for process in &mut self.processes {
            while matches!(process.try_wait(), Ok(None)) && Instant::now() < deadline {
                std::thread::sleep(Duration::from_millis(5));
            }
        }
    }
}

/// [`Running::cpu_time`] of any one process.
pub(crate) fn cpu_time_of(process: u32) -> Result<Duration> {
    let mut total_ns = 0;
    for task in fs::read_dir(format!("/proc/{process}/task"))? {
        // The thread may have ended since the directory was read.
        if let Ok(text) = fs::read_to_string(task?.path().join("schedstat")) {
            total_ns += text.split(' ').next().unwrap_or("0").trim().parse::<u64>()?;
        }
    }
    Ok(Duration::from_nanos(total_ns))
}

/// The anonymous memory of this process in bytes.
pub fn own_memory() -> Result<u64> {
    memory_of("/proc/self/status")
}

fn memory_of(path: &str) -> Result<u64> {
    anonymous_bytes(&fs::read_to_string(path)?).with_context(|| format!("no RssAnon in {path}"))
}

/// Anonymous resident memory, from the text of `/proc/PID/status`.
fn anonymous_bytes(status: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"))?;
    Some(line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()? * 1024)
}

/// Sends CONNECT and expects a successful CONNACK: a broker may listen before it accepts clients.
pub(crate) fn try_connect(address: SocketAddr) -> Result<()> {
    try_connect_with(address, &wire::connect("bench-start", false))
}

/// The same with this CONNECT.
pub(crate) fn try_connect_with(address: SocketAddr, connect: &[u8]) -> Result<()> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(CONNACK_MAX))?;
    stream.write_all(connect)?;
    client::connack(&mut stream)?;
    Ok(stream.write_all(&wire::DISCONNECT)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_what_the_status_calls_anonymous() {
        let status = "Name:\tmqtt\nVmRSS:\t  900 kB\nRssAnon:\t  123 kB\nRssFile:\t 7 kB\n";
        assert_eq!(anonymous_bytes(status), Some(123 * 1024));
        assert_eq!(anonymous_bytes("VmRSS:\t 900 kB\n"), None);
        assert_eq!(anonymous_bytes("RssAnon:\t many kB\n"), None);
        assert!(own_memory().expect("linux") > 0);
    }
}
