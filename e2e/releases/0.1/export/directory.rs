//! A node's data directory, opened as a copy: opening a log cuts off a torn end and begins a segment.

use std::fs::{self, File, TryLockError};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use anyhow::{Context as _, Result, bail, ensure};

use crate::cluster::control::Control;
use crate::identity::{GroupId, NodeId};
use crate::replication::replay::{Voters, other_format, replay};
use crate::storage::disk::FileName;
use crate::storage::{FileDisk, Limits, Log, Options, register_start};

const NODE_FILE: &str = "node";
const LOCK_FILE: &str = "lock";
const LEAVE_OUT: &str = "leave it out if the other nodes are a majority";

/// What one node has stored.
pub(super) struct Directory {
    /// Of the original, for messages.
    pub path: PathBuf,
    pub node: NodeId,
    pub log: Log,
    /// What its own log of the control group gives.
    pub control: Control,
    pub control_voters: Voters,
}

/// Copies the directories into `scratch`, and opens the copies.
pub(super) async fn open_all(paths: &[PathBuf], scratch: &Path) -> Result<Vec<Directory>> {
    // No node may start until all are copied, or the copies would be of different moments.
    let _locks = paths.iter().map(|path| lock(path)).collect::<Result<Vec<_>>>()?;
    let mut directories = Vec::new();
    for (number, path) in paths.iter().enumerate() {
        let copy = scratch.join(number.to_string());
        copy_files(path, &copy)?;
        directories.push(Directory::open(path, &copy).await?);
    }
    Ok(directories)
}

/// Takes the lock that a running node holds. A copy of a directory may lack its file.
fn lock(path: &Path) -> Result<Option<File>> {
    let shown = path.display();
    fs::read_dir(path).with_context(|| format!("the data directory {shown} cannot be read"))?;
    ensure!(
        path.join(NODE_FILE).is_file(),
        "{shown} is not a data directory, since it has no file '{NODE_FILE}': give the `data_dir` of a node"
    );
    let file = match File::open(path.join(LOCK_FILE)) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => opened.with_context(|| format!("{shown}/{LOCK_FILE} cannot be read; run this as its owner"))?,
    };
    match file.try_lock_shared() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => bail!("{shown} is in use by a running broker: stop all nodes first"),
        Err(TryLockError::Error(error)) => {
            Err(error).with_context(|| format!("{shown} cannot be locked; give a copy of it"))
        }
    }
}

fn copy_files(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir(to).with_context(|| format!("{} cannot be made", to.display()))?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        if name == NODE_FILE || name.to_str().and_then(FileName::parse).is_some() {
            let (from, to) = (from.join(&name), to.join(&name));
            // Not `fs::copy`, which would make the copy of a read-only file read-only.
            let copy = || std::io::copy(&mut File::open(&from)?, &mut File::create(&to)?);
            copy().with_context(|| format!("{} cannot be copied to {}", from.display(), to.display()))?;
        }
    }
    Ok(())
}

impl Directory {
    async fn open(path: &Path, copy: &Path) -> Result<Directory> {
        let shown = path.display();
        let unreadable = || format!("{shown} is damaged, or not of release 0.1; {LEAVE_OUT}");
        let node = match register_start(copy, NodeId::default()) {
            // Its message names the copy, and advises to empty the directory.
            Err(error) if error.kind() == ErrorKind::InvalidData => {
                bail!("{}: its file '{NODE_FILE}' is unreadable", unreadable())
            }
            started => started.with_context(|| format!("{} cannot be written to", copy.display()))?.node,
        };
        let options = Options { identity: node.0, limits: Limits::default() };
        let (log, recovered) = Log::open(Rc::new(FileDisk::open(copy)?), options).await.with_context(unreadable)?;
        if let Some(format) = other_format(&log.group(GroupId::CONTROL)) {
            bail!(
                "{shown} has log format {format} of a later release, not format 1 of release 0.1: start the current broker on it, \
                 and use `mqtt-broker ctl backup`"
            );
        }
        let mut directory =
            Directory { path: path.to_owned(), node, log, control: Control::default(), control_voters: Voters::new() };
        if let Some(damage) = recovered.damaged.first() {
            bail!("{}: {}", directory.damaged(damage.group), damage.reason);
        }
        let replayed = replay(&directory.log.group(GroupId::CONTROL), &mut directory.control).await;
        directory.control_voters = replayed.with_context(|| directory.damaged(GroupId::CONTROL))?;
        if directory.control.cluster == 0 {
            let reason = recovered.stray.as_deref().unwrap_or("it has no log, or its node has never joined");
            bail!("{shown} does not say which cluster it belongs to; {LEAVE_OUT}: {reason}");
        }
        Ok(directory)
    }

    /// What is said before the reason why a group's log cannot be read.
    pub(super) fn damaged(&self, group: GroupId) -> String {
        format!("{} is damaged in the log of {group}; {LEAVE_OUT}", self.path.display())
    }
}
