//! Keeps a second run out of a cluster's folder, where it would rewrite the files of running nodes.

use std::fs::{self, File, TryLockError};
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use tokio::time::{Instant, sleep};

use super::note;
use super::process::{END_POLL_INTERVAL, STOP_TIMEOUT};

/// Whether a node runs on this data directory. One that was started by hand holds only the lock of its store.
pub(super) fn is_running(data_dir: &Path) -> bool {
    File::open(data_dir.join("lock")).is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// Locks the folder until the returned empty file and all its copies are closed. Waits for a run that may be stopping.
pub(super) async fn acquire(folder: &Path) -> Result<File> {
    let shown = folder.display();
    fs::create_dir_all(folder).with_context(|| format!("creating {shown}"))?;
    let file = File::options().read(true).append(true).create(true).open(folder.join("lock"));
    let file = file.with_context(|| format!("writing to {shown}"))?;
    let mut deadline = None;
    loop {
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => {}
            locked => return locked.map(|()| file).with_context(|| format!("locking {shown}")),
        }
        let deadline = *deadline.get_or_insert_with(|| {
            note(&format!("waiting for the cluster that runs in {shown} to stop"));
            Instant::now() + STOP_TIMEOUT
        });
        ensure!(
            Instant::now() < deadline,
            "a cluster runs in {shown}: stop it, or choose another --data-dir and --port"
        );
        sleep(END_POLL_INTERVAL).await;
    }
}
