//! A cgroup that limits the CPU time of one node, as the limit of a container does.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::{fs, process};

use anyhow::{Context as _, Result};

/// Where cgroups of version 2 are mounted; the CPU controller of version 1 is in `cpu` below.
pub(crate) const CGROUPS: &str = "/sys/fs/cgroup";
/// The default of the kernel.
const PERIOD_US: u32 = 100_000;

/// Removed when dropped; its process must have ended by then.
#[derive(Debug)]
pub(crate) struct Quota(PathBuf);

impl Quota {
    pub(crate) fn create(cgroups: &Path, node: u16, percent: u8) -> Result<Quota> {
        let (parent, file) = if cgroups.join("cgroup.controllers").exists() {
            (cgroups.to_owned(), "cpu.max")
        } else {
            (cgroups.join("cpu"), "cpu.cfs_quota_us")
        };
        let folder = parent.join(format!("mqtt-bench-{}-node-{node}", process::id()));
        let remedy = || {
            format!("making the cgroup {}: --cpu-percent needs root, and the CPU controller there", folder.display())
        };
        fs::create_dir(&folder).with_context(remedy)?;
        let quota = Quota(folder.clone());
        quota.set(file, PERIOD_US / 100 * u32::from(percent)).with_context(remedy)?;
        Ok(quota)
    }

    pub(crate) fn add(&self, process: u32) -> Result<()> {
        self.set("cgroup.procs", process).with_context(|| format!("moving process {process} to {}", self.0.display()))
    }

    /// Creates no file: in a folder that is no cgroup, that would succeed and limit nothing.
    fn set(&self, file: &str, value: u32) -> io::Result<()> {
        fs::File::options().write(true).open(self.0.join(file))?.write_all(value.to_string().as_bytes())
    }
}

impl Drop for Quota {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir(&self.0) {
            eprintln!("the cgroup {} stays: {error}; remove it with rmdir", self.0.display());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_the_controller_the_error_says_what_is_needed_and_nothing_stays() {
        let cgroups = tempfile::tempdir().unwrap();
        fs::create_dir(cgroups.path().join("cpu")).unwrap();
        let error = Quota::create(cgroups.path(), 0, 10).unwrap_err();
        assert!(error.to_string().contains("needs root, and the CPU controller"), "{error}");
        assert_eq!(fs::read_dir(cgroups.path().join("cpu")).unwrap().count(), 0);
    }
}
