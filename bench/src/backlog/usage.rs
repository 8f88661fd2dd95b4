//! What a node uses, as the kernel counts it: memory, writes and disk space.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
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
