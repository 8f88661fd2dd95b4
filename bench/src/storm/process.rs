//! The load processes. Each reads orders from its standard input, one a line, and answers each with its tally.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::SocketAddr;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use anyhow::{Context as _, Result, bail, ensure};

use super::client::Role;
use super::crowd::Crowd;
use super::options::Share;
use super::tally::{Count, Tally};

/// All devices; their processes end when it is dropped.
pub(super) struct Devices(Vec<Process>);

struct Process {
    child: Child,
    orders: ChildStdin,
    answers: BufReader<ChildStdout>,
}

/// Runs a load process until its standard input ends.
pub fn serve(share: Share) -> Result<()> {
    let crowd = Crowd::new(share)?;
    for line in io::stdin().lines() {
        let line = line?;
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["start"] => crowd.start(|_| Role::Device),
            ["cut"] => crowd.cut(),
            ["expect-kill", node] => crowd.state().expect_kill(node.parse()?),
            ["tally"] => {}
            _ => bail!("unknown order {line:?}"),
        }
        let tally = crowd.state().tally();
        writeln!(io::stdout(), "{}", tally.to_line())?;
    }
    Ok(())
}

impl Devices {
    /// Starts the processes, and waits until they take orders. No device connects yet.
    pub(super) fn spawn(all: &Share, per_process: u32) -> Result<Devices> {
        let end = all.first + all.count;
        let spawn = |first| Process::spawn(&Share { first, count: per_process.min(end - first), ..all.clone() });
        let mut devices = Devices((all.first..end).step_by(per_process as usize).map(spawn).collect::<Result<_>>()?);
        devices.tally()?;
        Ok(devices)
    }

    pub(super) fn start(&mut self) -> Result<()> {
        self.order("start").map(drop)
    }

    pub(super) fn cut(&mut self) -> Result<()> {
        self.order("cut").map(drop)
    }

    pub(super) fn expect_kill(&mut self, node: SocketAddr) -> Result<()> {
        self.order(&format!("expect-kill {node}")).map(drop)
    }

    pub(super) fn tally(&mut self) -> Result<Tally> {
        self.order("tally")
    }

    pub(super) fn process_ids(&self) -> Vec<u32> {
        self.0.iter().map(|process| process.child.id()).collect()
    }

    fn order(&mut self, order: &str) -> Result<Tally> {
        for process in &mut self.0 {
            process.orders.write_all(format!("{order}\n").as_bytes()).context("a load process has ended")?;
        }
        let mut all = Tally::default();
        for process in &mut self.0 {
            let mut line = String::new();
            ensure!(process.answers.read_line(&mut line)? > 0, "a load process has ended");
            all = all.merge(Tally::from_line(&line)?);
        }
        ensure!(
            all[Count::NoSocket] == 0,
            "a load process got no socket: set --devices-per-process below `ulimit -Hn`"
        );
        Ok(all)
    }
}

impl Process {
    fn spawn(share: &Share) -> Result<Process> {
        // Unlike its path, this is still the same program after a new build.
        let mut command = Command::new("/proc/self/exe");
        command.arg("storm-load").args(share.to_arguments()).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().context("starting a load process")?;
        let (orders, answers) = child.stdin.take().zip(child.stdout.take()).context("a load process has no pipes")?;
        Ok(Process { child, orders, answers: BufReader::new(answers) })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
