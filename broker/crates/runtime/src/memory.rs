//! The memory use of the process against its limit, so that it refuses work long before the kernel ends it.
//!
//! One task polls it a few times a second, and more often when half of it is used. What counts is memory that the kernel cannot take
//! back by reading a file again: the pages of mapped files are not among it, and socket buffers are. The workers count the large send
//! buffers. A control group knows all buffers, but also those of other processes in it, so it is asked only if its limit is the broker's.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::limits::{
    MEMORY_HARD_PERCENT, MEMORY_POLL_INTERVAL, MEMORY_SHARES_PERCENT, MEMORY_SOFT_PERCENT, MEMORY_WATCH,
    MEMORY_WATCH_PERCENT,
};

/// How scarce memory is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pressure {
    /// There is enough.
    #[default]
    None,
    /// Nothing new is stored, and nothing large is taken.
    Soft,
    /// Nothing is taken that could be refused.
    Hard,
}

/// The last measurement of the process's memory.
#[derive(Debug, Default)]
pub struct MemoryUse {
    pressure: AtomicU8,
    used_bytes: AtomicU64,
    limit_bytes: AtomicU64,
    /// The sum of the large send buffers of all workers.
    send_buffer_bytes: AtomicU64,
    was_scarce_lately: AtomicBool,
}

impl MemoryUse {
    /// How scarce memory is.
    pub fn pressure(&self) -> Pressure {
        match self.pressure.load(Ordering::Relaxed) {
            0 => Pressure::None,
            1 => Pressure::Soft,
            _ => Pressure::Hard,
        }
    }

    /// Whether memory was scarce within the last minute: pressure comes and goes too quickly for an occasional query.
    pub fn was_scarce_lately(&self) -> bool {
        self.was_scarce_lately.load(Ordering::Relaxed)
    }

    /// Whether the remaining memory must be shared between the users.
    pub fn is_shared_out(&self) -> bool {
        is_above(self.used_bytes(), self.limit_bytes(), MEMORY_SHARES_PERCENT)
    }

    /// Bytes in use.
    pub fn used_bytes(&self) -> u64 {
        self.used_bytes.load(Ordering::Relaxed)
    }

    /// Bytes that the process may use; 0 if nothing bounds it.
    pub fn limit_bytes(&self) -> u64 {
        self.limit_bytes.load(Ordering::Relaxed)
    }

    /// A send buffer has changed its size.
    pub fn count_send_buffer(&self, bytes_before: usize, bytes: usize) {
        self.send_buffer_bytes.fetch_add((bytes as u64).wrapping_sub(bytes_before as u64), Ordering::Relaxed);
    }

    /// Whether send buffers take more than this part of the limit.
    pub fn send_buffers_exceed(&self, percent: u64) -> bool {
        is_above(self.send_buffer_bytes.load(Ordering::Relaxed), self.limit_bytes(), percent)
    }

    /// Records a measurement, and returns the pressure that follows from it.
    pub fn set(&self, used_bytes: u64, limit_bytes: u64) -> Pressure {
        let pressure = pressure(used_bytes, limit_bytes);
        self.used_bytes.store(used_bytes, Ordering::Relaxed);
        self.limit_bytes.store(limit_bytes, Ordering::Relaxed);
        self.pressure.store(pressure as u8, Ordering::Relaxed);
        pressure
    }

    /// Polls the process at intervals, for ever. `asked` gives the limit that is set now; 0: the available memory.
    pub async fn follow(&self, asked: impl Fn() -> u64) {
        if used_bytes().is_none() {
            tracing::warn!(
                "this system does not tell how much memory the broker uses, so it cannot keep within a limit; on Linux, mount /proc"
            );
        }
        let mut told: Option<Instant> = None;
        let (mut available, mut read_at) = (read_available(), Instant::now());
        let (mut kernel_bytes, mut kernel_read_at) = (0, Instant::now());
        loop {
            if read_at.elapsed() >= READ_LIMIT_AFTER {
                (available, read_at) = (read_available(), Instant::now());
            }
            let limit_bytes = match asked() {
                0 => available.bytes,
                bytes => bytes,
            };
            if kernel_read_at.elapsed() >= MEMORY_POLL_INTERVAL {
                let group = available.group.as_deref().filter(|_| limit_bytes >= available.bytes);
                (kernel_bytes, kernel_read_at) = (group.and_then(kernel_bytes_of).unwrap_or(0), Instant::now());
            }
            let socket_bytes = kernel_bytes.max(self.send_buffer_bytes.load(Ordering::Relaxed));
            let used_bytes = used_bytes().unwrap_or(0) + socket_bytes;
            let pressure = self.set(used_bytes, limit_bytes);
            if pressure > Pressure::None && told.is_none_or(|told| told.elapsed() >= WARNING_INTERVAL) {
                told = Some(Instant::now());
                tracing::warn!(
                    used_bytes,
                    socket_bytes,
                    limit_bytes,
                    "memory is scarce: publishes that would be stored, large ones and subscriptions are refused; \
                     find out what grew (GET /metrics), or give the broker more memory"
                );
            }
            self.was_scarce_lately.store(told.is_some_and(|told| told.elapsed() < WARNING_INTERVAL), Ordering::Relaxed);
            sleep(poll_interval(used_bytes, limit_bytes)).await;
            crate::steps::tick();
        }
    }
}

fn poll_interval(used_bytes: u64, limit_bytes: u64) -> Duration {
    if is_above(used_bytes, limit_bytes, MEMORY_WATCH_PERCENT) { MEMORY_WATCH } else { MEMORY_POLL_INTERVAL }
}

/// The limit of the control group changes only when a pod is resized, and reading it takes several files.
const READ_LIMIT_AFTER: Duration = Duration::from_secs(3);
/// Between two lines in the log.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

fn pressure(used_bytes: u64, limit_bytes: u64) -> Pressure {
    let above = |percent| is_above(used_bytes, limit_bytes, percent);
    match (above(MEMORY_SOFT_PERCENT), above(MEMORY_HARD_PERCENT)) {
        (_, true) => Pressure::Hard,
        (true, false) => Pressure::Soft,
        (false, false) => Pressure::None,
    }
}

fn is_above(used_bytes: u64, limit_bytes: u64, percent: u64) -> bool {
    limit_bytes > 0 && used_bytes > limit_bytes / 100 * percent
}

/// Memory of this process that no file backs.
fn used_bytes() -> Option<u64> {
    anonymous_bytes(&fs::read_to_string("/proc/self/status").ok()?, || read_bytes("/proc/meminfo", "AnonPages:"))
}

/// gVisor tells only all that a process has resident, with the queues that it has mapped. That of the whole sandbox leaves them out, but
/// counts other processes. Neither is too low, so the lesser is nearer.
fn anonymous_bytes(status: &str, of_machine: impl FnOnce() -> Option<u64>) -> Option<u64> {
    bytes_in(status, "RssAnon:").or_else(|| Some(bytes_in(status, "VmRSS:")?.min(of_machine().unwrap_or(u64::MAX))))
}

/// The memory that the process may use.
#[derive(Debug, PartialEq, Eq)]
struct Available {
    /// 0 if it is not known.
    bytes: u64,
    /// The folder of the control group that has this limit.
    group: Option<PathBuf>,
}

/// The limit of the control group, or else the memory of the machine.
fn read_available() -> Available {
    let machine = || Available { bytes: read_bytes("/proc/meminfo", "MemTotal:").unwrap_or(0), group: None };
    control_group_limit().unwrap_or_else(machine)
}

/// Socket buffers of a control group, and in version 2 the kernel's other memory that cannot be reclaimed. Version 1 counts the buffers
/// only if they have a limit of their own.
fn kernel_bytes_of(group: &Path) -> Option<u64> {
    if let Ok(text) = fs::read_to_string(group.join("memory.kmem.tcp.usage_in_bytes")) {
        return text.trim().parse().ok();
    }
    let text = fs::read_to_string(group.join("memory.stat")).ok()?;
    let lines = text.lines().filter_map(|line| line.split_once(' '));
    let counted = lines.filter(|(name, _)| matches!(*name, "sock" | "slab_unreclaimable"));
    counted.map(|(_, bytes)| bytes.parse::<u64>().ok()).sum()
}

fn read_bytes(file: &str, name: &str) -> Option<u64> {
    bytes_in(&fs::read_to_string(file).ok()?, name)
}

/// The value of a line such as `MemTotal: 4096 kB`. None of those that are read can be 0, unless the kernel does not count it.
fn bytes_in(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    Some(line.trim().strip_suffix(" kB")?.parse::<u64>().ok()? * 1024).filter(|bytes| *bytes > 0)
}

/// The least that a control group of this process, or one above it, may use.
fn control_group_limit() -> Option<Available> {
    limit_of(&fs::read_to_string("/proc/self/cgroup").unwrap_or_default(), Path::new("/sys/fs/cgroup"))
}

/// `groups` are the lines of `/proc/self/cgroup`. In a container they may name what is not mounted there; its own group is
/// the root then. A sandbox may name none.
fn limit_of(groups: &str, root: &Path) -> Option<Available> {
    let groups = if groups.trim().is_empty() { "0::/\n1:memory:/" } else { groups };
    let limits = groups.lines().flat_map(|line| {
        let mut fields = line.splitn(3, ':').skip(1);
        let (root, file) = match fields.next() {
            Some("") => (root.to_owned(), "memory.max"),
            Some(names) if names.split(',').any(|name| name == "memory") => {
                (root.join("memory"), "memory.limit_in_bytes")
            }
            _ => return Vec::new(),
        };
        let group = fields.next().unwrap_or_default().trim_start_matches('/');
        let groups = Path::new(group).ancestors().map(|group| root.join(group));
        let limit = |group: PathBuf| {
            let bytes = fs::read_to_string(group.join(file)).ok()?.trim().parse().ok()?;
            Some(Available { bytes, group: Some(group) })
        };
        groups.filter_map(limit).collect()
    });
    // Without a limit the first version says a number that no machine has, the second `max`. No process runs within 0.
    limits.filter(|limit| (1..1 << 60).contains(&limit.bytes)).min_by_key(|limit| limit.bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
    fn memory_is_scarce_from_three_quarters_of_the_limit_on() {
        assert_eq!(pressure(u64::MAX, 0), Pressure::None, "nothing bounds it");
        assert_eq!([700, 760, 910].map(|used| pressure(used, 1000)), [Pressure::None, Pressure::Soft, Pressure::Hard]);
        assert_eq!([490, 510].map(|used| poll_interval(used, 1000)), [MEMORY_POLL_INTERVAL, MEMORY_WATCH]);
        let memory = MemoryUse::default();
        assert_eq!((memory.set(760, 1000), memory.pressure()), (Pressure::Soft, Pressure::Soft));
        assert_eq!([690, 710].map(|used| (memory.set(used, 1000), memory.is_shared_out()).1), [false, true]);
        assert!(used_bytes().is_some_and(|bytes| bytes > 4096));
    }

    #[test]
    fn memory_that_the_kernel_does_not_itemize_is_estimated_from_above() {
        for (status, of_machine, expected) in [
            ("VmRSS:\t 9 kB\nRssAnon:\t 4 kB\n", Some(1024), Some(4096)),
            ("VmRSS:\t 9 kB\nRssAnon:\t 0 kB\n", None, Some(9216)),
            ("VmRSS:\t 9 kB\n", Some(5000), Some(5000)),
            ("VmRSS:\t 9 kB\n", Some(1 << 30), Some(9216)),
            ("VmRSS:\t 0 kB\n", Some(1 << 30), None),
        ] {
            assert_eq!(anonymous_bytes(status, || of_machine), expected, "{status}");
        }
    }

    #[test]
    fn the_limit_is_the_least_of_the_control_groups() {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        let limit = |groups: &str| limit_of(groups, root.path()).map(|limit| limit.bytes);
        assert_eq!(limit("0::/pod/container\n"), None);
        write("pod/memory.max", "2000\n");
        write("pod/container/memory.max", "max\n");
        assert_eq!(limit("0::/pod/container\n"), Some(2000));
        write("memory.max", "1000\n");
        assert_eq!(limit("0::/../elsewhere\n"), Some(1000), "the container's own is the root");
        assert_eq!(limit(""), Some(1000), "a sandbox names no group");
        write("pod/container/memory.max", "0\n");
        assert_eq!(limit("0::/pod/container\n"), Some(1000));
        write("memory/a/memory.limit_in_bytes", "500\n");
        write("memory/memory.limit_in_bytes", "9223372036854771712\n");
        assert_eq!(limit("5:cpu,cpuacct:/\n4:memory:/a\n"), Some(500));
        assert_eq!(limit("4:memory:/b\n"), None);

        let kernel_bytes = |groups: &str| kernel_bytes_of(&limit_of(groups, root.path())?.group?);
        write("memory.stat", "anon 500\nsock 300\nsock_throttled 7\nslab_reclaimable 90\nslab_unreclaimable 20\n");
        assert_eq!(kernel_bytes("0::/pod/container\n"), Some(320));
        write("memory/a/memory.kmem.tcp.usage_in_bytes", "40\n");
        assert_eq!(kernel_bytes("4:memory:/a\n"), Some(40));
    }
}
