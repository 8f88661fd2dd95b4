//! Broker processes, each in a network namespace and on a small disk of its own, and everything that can be done to them.

use std::fs::{self, File};
use std::io::Write as _;
use std::net::SocketAddr;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use mqtt_test_support::process::Process;

use crate::faults::admin::{Admin, Broker};
use crate::faults::world::{ip, shell};

/// The port of every node for MQTT clients.
pub(crate) const MQTT_PORT: u16 = 1883;

/// Compiles the library that is preloaded into the brokers to change their clocks and disks.
pub(crate) fn compile_shim(directory: &Path) -> Result<PathBuf> {
    let (source, library) = (directory.join("shim.c"), directory.join("shim.so"));
    fs::write(&source, include_str!("shim.c"))?;
    let output = Command::new("cc").args(["-O1", "-shared", "-fPIC", "-o"]).arg(&library).arg(&source).output();
    let output = output.context("a C compiler is needed: install cc")?;
    ensure!(output.status.success(), "cc: {}", String::from_utf8_lossy(&output.stderr));
    Ok(library)
}

/// One node: how to start it, and its process while it runs.
pub(crate) struct Node {
    /// The address for clients.
    pub address: SocketAddr,
    /// The name in the cluster.
    pub name: String,
    /// What it says about itself.
    pub admin: Admin,
    data_dir: PathBuf,
    control: PathBuf,
    process: Process,
}

/// The directory of a node's disk.
pub(crate) fn data_dir(directory: &Path, number: usize) -> PathBuf {
    directory.join(format!("node-{number}"))
}

/// Ends the disks of all nodes, which must not run.
pub(crate) fn unmount(directory: &Path) -> Result<()> {
    shell(&format!(
        "for disk in '{}'/node-?; do ! mountpoint -q \"$disk\" || umount \"$disk\" || exit; done",
        directory.display()
    ))
}

impl Node {
    /// Makes the node's disk, and keeps the command that will run in its namespace.
    pub(crate) fn prepare(
        directory: &Path,
        number: usize,
        broker: Broker,
        command: Vec<String>,
        shim: &Path,
    ) -> Result<Node> {
        let data_dir = data_dir(directory, number);
        fs::create_dir_all(&data_dir)?;
        shell(&format!("mount -t tmpfs -o size={}m disk '{}'", broker.disk_mebibytes(), data_dir.display()))?;
        let control = directory.join(format!("node-{number}.control"));
        fs::write(&control, [0; 16])?;
        let mut enter = Command::new("nsenter");
        enter.arg(format!("--net=/run/netns/node{number}")).args(command);
        enter.env("LD_PRELOAD", shim).env("FAULTS_CONTROL", &control);
        let address = format!("{}:{MQTT_PORT}", ip(number)).parse()?;
        Ok(Node {
            address,
            name: format!("node-{number}"),
            admin: Admin::new(broker, address),
            process: Process::new(enter, data_dir.with_extension("output")),
            data_dir,
            control,
        })
    }

    /// Sets the offset of its wall clock.
    pub(crate) fn set_clock(&self, off_ms: i64) -> Result<()> {
        Ok(File::options().write(true).open(&self.control)?.write_all_at(&off_ms.to_ne_bytes(), 0)?)
    }

    /// Delays each sync.
    pub(crate) fn set_sync_delay(&self, delay_ms: i64) -> Result<()> {
        Ok(File::options().write(true).open(&self.control)?.write_all_at(&delay_ms.to_ne_bytes(), 8)?)
    }

    /// Fills its disk completely.
    pub(crate) fn fill_disk(&self) -> Result<()> {
        let mut filler = File::create(self.data_dir.join("filler"))?;
        let mut block = vec![0; 64 << 10];
        while !block.is_empty() {
            if filler.write_all(&block).is_err() {
                block.truncate(block.len() / 2);
            }
        }
        Ok(())
    }

    /// Ends [`Node::fill_disk`].
    pub(crate) fn empty_disk(&self) -> Result<()> {
        Ok(fs::remove_file(self.data_dir.join("filler"))?)
    }

    /// Deletes everything on its disk; the node must not run.
    pub(crate) fn wipe_disk(&self) -> Result<()> {
        ensure!(!self.is_running(), "{} runs", self.name);
        shell(&format!("find '{}' -mindepth 1 -delete", self.data_dir.display()))
    }

    /// Copies its disk; the node must not run.
    pub(crate) fn copy_disk(&self) -> Result<()> {
        ensure!(!self.is_running(), "{} runs", self.name);
        let copy = self.data_dir.with_extension("copy");
        shell(&format!("rm -rf '{0}' && cp -a '{1}' '{0}'", copy.display(), self.data_dir.display()))
    }

    /// Restores the copy of [`Node::copy_disk`].
    pub(crate) fn restore_disk(&self) -> Result<()> {
        self.wipe_disk()?;
        let copy = self.data_dir.with_extension("copy");
        shell(&format!("cp -a '{}/.' '{}'", copy.display(), self.data_dir.display()))
    }
}

impl std::ops::Deref for Node {
    type Target = Process;

    fn deref(&self) -> &Process {
        &self.process
    }
}

impl std::ops::DerefMut for Node {
    fn deref_mut(&mut self) -> &mut Process {
        &mut self.process
    }
}

/// Waits until all running nodes are ready and report that any one of them may fail; otherwise returns why not.
pub(crate) async fn until_whole(nodes: &mut [Node], limit: Duration) -> Result<Duration> {
    let begun = Instant::now();
    loop {
        let mut why = None;
        for node in nodes.iter_mut() {
            node.check()?;
            if !node.is_running() {
                continue;
            }
            if let Some(trouble) = node.admin.trouble().await {
                why = Some(format!("{}: {trouble}", node.name));
                break;
            }
        }
        let Some(why) = why else { return Ok(begun.elapsed()) };
        ensure!(begun.elapsed() < limit, "not whole after {limit:?}: {why}");
        tokio::time::sleep(Duration::from_millis(30)).await;
    }
}
