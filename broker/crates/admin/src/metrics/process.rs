//! What Prometheus' client libraries tell of every process, under the same names: dashboards look for them.

use std::fs;
use std::mem::MaybeUninit;

use super::families::Families;

/// Position of the start time in `/proc/self/stat`, behind the name of the program, which may contain anything.
const STARTED_TICKS: usize = 19;

/// The figures of this process now.
pub(super) fn metrics() -> Families {
    let (process, mut metrics) = (Process::read(), Families::default());
    if let Some(seconds) = process.cpu_seconds {
        metrics.counter("cpu_seconds", "Seconds of processor time that the process has used").set(seconds);
    }
    let whole = |value: Option<i64>| value.map(|value| value as f64);
    let gauges = [
        ("start_time_seconds", "When the process has started, in seconds since 1970", process.started_at),
        ("resident_memory_bytes", "Memory of the process, with files that are mapped", whole(process.resident_bytes)),
        ("open_fds", "Open file descriptors", whole(process.open_fds)),
        ("max_fds", "The most file descriptors that may be open", whole(process.max_fds)),
    ];
    for (name, help, value) in gauges.into_iter().filter(|(.., value)| value.is_some()) {
        metrics.gauge(name, help).set_known(value);
    }
    metrics
}

/// What could be read. Sandboxes and emulators leave files of `/proc` out, or fill them with zeros, so system calls go first.
#[derive(Debug, Default)]
struct Process {
    cpu_seconds: Option<f64>,
    started_at: Option<f64>,
    resident_bytes: Option<i64>,
    open_fds: Option<i64>,
    max_fds: Option<i64>,
}

impl Process {
    fn read() -> Process {
        let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
        let fields: Vec<&str> =
            stat.rsplit_once(')').map(|(_, rest)| rest.split_whitespace().collect()).unwrap_or_default();
        let ticks = fields.get(STARTED_TICKS).and_then(|ticks| ticks.parse::<f64>().ok()).filter(|ticks| *ticks > 0.0);
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        let resident = status
            .lines()
            .find_map(|line| line.strip_prefix("VmRSS:")?.trim().strip_suffix(" kB")?.parse::<i64>().ok());
        Process {
            cpu_seconds: cpu_seconds(),
            started_at: ticks.and_then(|ticks| Some(booted_at()? + ticks / ticks_per_second()?)),
            resident_bytes: resident.filter(|kilobytes| *kilobytes > 0).map(|kilobytes| kilobytes * 1024),
            // Without the one that reads the directory.
            open_fds: fs::read_dir("/proc/self/fd").ok().map(|entries| entries.count() as i64 - 1),
            max_fds: descriptors_max(),
        }
    }
}

fn cpu_seconds() -> Option<f64> {
    let mut usage = MaybeUninit::<libc::rusage>::zeroed();
    // SAFETY: the call writes only to `usage`, which has only integers, for which zero is a value.
    let (result, usage) = unsafe { (libc::getrusage(libc::RUSAGE_SELF, usage.as_mut_ptr()), usage.assume_init()) };
    let seconds = |time: libc::timeval| time.tv_sec as f64 + time.tv_usec as f64 / 1e6;
    (result == 0).then(|| seconds(usage.ru_utime) + seconds(usage.ru_stime))
}

fn descriptors_max() -> Option<i64> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the call only writes to `limit`, which lives long enough.
    let result = unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) };
    i64::try_from(limit.rlim_cur).ok().filter(|_| result == 0)
}

fn ticks_per_second() -> Option<f64> {
    // SAFETY: it takes a number and returns one.
    let ticks = unsafe { libc::sysconf(libc::_SC_CLK_TCK) };
    (ticks > 0).then_some(ticks as f64)
}

/// When the machine has started, in seconds since 1970.
fn booted_at() -> Option<f64> {
    let stat = fs::read_to_string("/proc/stat").ok()?;
    stat.lines().find_map(|line| line.strip_prefix("btime ")?.trim().parse().ok()).filter(|seconds| *seconds > 0.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
    fn a_process_knows_itself() {
        let process = Process::read();
        assert!(process.started_at > Some(1e9) && process.cpu_seconds >= Some(0.0), "{process:?}");
        assert!(process.resident_bytes > Some(1 << 20), "{process:?}");
        assert!(process.open_fds > Some(2) && process.open_fds <= process.max_fds, "{process:?}");
    }
}
