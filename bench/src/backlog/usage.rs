//! What a process uses, as the kernel counts it: CPU time, memory, writes and disk space.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use anyhow::{Context as _, Result};

/// Resident memory in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Memory {
    pub(crate) anonymous: u64,
    /// With the program and other mapped files.
    pub(crate) total: u64,
}

/// Bytes that a process has written.
#[derive(Clone, Copy, Debug)]
pub(super) struct Written {
    /// Handed to files: `wchar`, without that of the threads that write to sockets.
    pub(super) to_files: u64,
    /// `write_bytes`: whole pages, each again after every sync.
    pub(super) to_device: u64,
}

impl Memory {
    pub(crate) fn of(process: u32) -> Result<Memory> {
        let status = fs::read_to_string(format!("/proc/{process}/status"))?;
        Ok(Memory { anonymous: field(&status, "RssAnon:")? << 10, total: field(&status, "VmRSS:")? << 10 })
    }

    pub(crate) fn max(self, other: Memory) -> Memory {
        Memory { anonymous: self.anonymous.max(other.anonymous), total: self.total.max(other.total) }
    }
}

impl Written {
    pub(super) fn of(process: u32) -> Result<Written> {
        let mut to_sockets = 0;
        for thread in fs::read_dir(format!("/proc/{process}/task"))? {
            let thread = thread?.path();
            // A thread that has just ended is none of these.
            let name = fs::read_to_string(thread.join("comm")).unwrap_or_default();
            if ["cluster", "worker-", "peer-tls"].iter().any(|start| name.starts_with(start)) {
                to_sockets += field(&fs::read_to_string(thread.join("io"))?, "wchar:")?;
            }
        }
        let all = fs::read_to_string(format!("/proc/{process}/io"))?;
        Ok(Written {
            to_files: field(&all, "wchar:")?.saturating_sub(to_sockets),
            to_device: field(&all, "write_bytes:")?,
        })
    }

    pub(super) fn since(self, before: Written) -> Written {
        Written {
            to_files: self.to_files.saturating_sub(before.to_files),
            to_device: self.to_device.saturating_sub(before.to_device),
        }
    }
}

/// The CPU time of a process and its descendants, with the threads and the children that have ended. It grows in steps of 10 ms.
pub(crate) fn cpu_time(process: u32) -> Result<Duration> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat"))?;
    // The name may have spaces. Behind it, `utime`, `stime`, `cutime` and `cstime` follow eleven other fields.
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
    let ticks: u64 = fields.skip(11).take(4).map(str::parse::<u64>).sum::<Result<_, _>>()?;
    let children = fs::read_to_string(format!("/proc/{process}/task/{process}/children"))?;
    // A child may have ended since the list was read.
    let of_children = children.split_whitespace().filter_map(|child| cpu_time(child.parse().ok()?).ok());
    Ok(Duration::from_millis(ticks * 10) + of_children.sum::<Duration>())
}

/// The most resident memory that a process has had, with its program and other mapped files.
pub(crate) fn peak_bytes(process: u32) -> Result<u64> {
    Ok(field(&fs::read_to_string(format!("/proc/{process}/status"))?, "VmHWM:")? << 10)
}

/// The bytes of memory that the machine could still give to processes.
pub(crate) fn available_memory() -> Result<u64> {
    Ok(field(&fs::read_to_string("/proc/meminfo")?, "MemAvailable:")? << 10)
}

/// The space of all files below `folder`, which may come and go meanwhile.
pub(super) fn disk_bytes(folder: &Path) -> io::Result<u64> {
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => disk_bytes(&entry.path()).unwrap_or(0),
        metadata => metadata.map_or(0, |metadata| metadata.blocks() * 512),
    };
    fs::read_dir(folder)?.map(|entry| entry.map(size)).sum()
}

/// The number on the line that begins with `name`.
fn field(text: &str, name: &str) -> Result<u64> {
    let number = text.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse().ok());
    number.with_context(|| format!("the kernel reports no {name}"))
}
