//! The directory of a run: `running/` has the nodes' data, `filled/` a copy from after the fill, and `node-N.log` their logs.

use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::{Context as _, Result};
use tempfile::TempDir;

/// Has the number of devices. It is written last, so an interrupted copy does not count.
const COUNT_FILE: &str = "devices";

pub(super) struct Folder {
    path: PathBuf,
    _lock: fs::File,
    _temporary: Option<TempDir>,
}

impl Folder {
    pub(super) fn open(asked: Option<&Path>) -> Result<Folder> {
        let (path, temporary) = match asked {
            Some(path) => (path.to_owned(), None),
            None => tempfile::tempdir().map(|folder| (folder.path().to_owned(), Some(folder)))?,
        };
        fs::create_dir_all(&path).with_context(|| format!("creating {}", path.display()))?;
        let lock = fs::File::open(&path)?;
        lock.try_lock().with_context(|| format!("another run uses {}: choose another --data", path.display()))?;
        Ok(Folder { path: path.canonicalize()?, _lock: lock, _temporary: temporary })
    }

    pub(super) fn running(&self) -> PathBuf {
        self.path.join("running")
    }

    pub(super) fn data(&self, node: u16) -> PathBuf {
        self.running().join(format!("node-{node}"))
    }

    pub(super) fn config(&self, node: u16) -> PathBuf {
        self.data(node).with_extension("yaml")
    }

    pub(super) fn log(&self, node: u16) -> PathBuf {
        self.path.join(format!("node-{node}.log"))
    }

    pub(super) fn kept_devices(&self) -> Result<Option<u32>> {
        let file = self.filled().join(COUNT_FILE);
        let read = || anyhow::Ok(fs::read_to_string(&file)?.trim().parse()?);
        file.exists().then(read).transpose().with_context(|| format!("reading {}", file.display()))
    }

    /// No node may run meanwhile.
    pub(super) fn keep(&self, devices: u32) -> Result<()> {
        replace(&self.running(), &self.filled())?;
        Ok(fs::write(self.filled().join(COUNT_FILE), devices.to_string())?)
    }

    pub(super) fn restore(&self) -> Result<()> {
        replace(&self.filled(), &self.running())
    }

    pub(super) fn clear(&self) -> Result<()> {
        remove(&self.running())
    }

    fn filled(&self) -> PathBuf {
        self.path.join("filled")
    }
}

/// Removes a file or a directory, if it exists.
pub(super) fn remove(path: &Path) -> Result<()> {
    match if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) } {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.with_context(|| format!("removing {}", path.display())),
    }
}

fn replace(from: &Path, to: &Path) -> Result<()> {
    remove(to)?;
    copy(from, to).with_context(|| format!("copying {} to {}", from.display(), to.display()))
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if !from.is_dir() {
        fs::copy(from, to)?;
        // Otherwise the nodes' first syncs would wait for the copy.
        return fs::File::open(to)?.sync_all();
    }
    fs::create_dir(to)?;
    fs::set_permissions(to, from.metadata()?.permissions())?;
    fs::read_dir(from)?.try_for_each(|entry| entry.and_then(|entry| copy(&entry.path(), &to.join(entry.file_name()))))
}
