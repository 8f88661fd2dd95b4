//! SIGTERM works from the start of the process: the first process in a container ignores the signal unless it has a
//! handler.

use std::fs;
use std::io::Write as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

use mqtt_test_support::broker::program;
use mqtt_test_support::process::Process;
use mqtt_test_support::timing::bound;

use crate::access::broker::PATIENCE;

/// SIGTERM's bit in the masks of `/proc/PID/status`.
const SIGTERM_BIT: u64 = 1 << (libc::SIGTERM - 1);

/// Whether the process has a handler for SIGTERM.
fn listens(process: &Process) -> bool {
    let status = fs::read_to_string(format!("/proc/{}/status", process.process_id().unwrap())).unwrap_or_default();
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
    caught.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).is_some_and(|mask| mask & SIGTERM_BIT != 0)
}

fn until<T>(what: &str, mut is_so: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        if let Some(found) = is_so() {
            return found;
        }
        assert!(Instant::now() < deadline, "not within {PATIENCE:?}: {what}");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Starts a broker, and waits until it has a handler for SIGTERM.
fn start(config: &Path) -> Process {
    let mut command = Command::new(program());
    command.arg("--config").arg(config).env("MQTT_BROKER_DEFAULT_DATA_DIR", config.with_file_name("data"));
    let mut process = Process::new(command, config.with_file_name("log"));
    process.start().unwrap();
    until("it listens", || listens(&process).then_some(()));
    process
}

fn ended(process: &mut Process) -> ExitStatus {
    until("it ends", || process.try_wait().unwrap())
}

#[test]
#[ignore = "e2e/test processes"]
fn sigterm_is_heard_before_the_configuration_is_read() {
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("broker.yaml");
    assert!(Command::new("mkfifo").arg(&config).status().unwrap().success());
    let mut process = start(&config);
    process.signal(libc::SIGTERM).unwrap();
    // Only now can it read its configuration.
    let mut writer = fs::OpenOptions::new().write(true).open(&config).unwrap();
    writer.write_all(b"listeners:\n  - url: mqtt://127.0.0.1:0\n    allow_anonymous: true\n").unwrap();
    drop(writer);
    let status = ended(&mut process);
    assert_eq!((status.code(), status.signal()), (Some(0), None));
}

#[test]
#[ignore = "e2e/test processes"]
fn sigterm_at_any_moment_of_the_start_ends_the_process_at_once() {
    for round in 0..20 {
        let folder = tempfile::tempdir().unwrap();
        let config = folder.path().join("broker.yaml");
        let text = "data_dir: FOLDER/data\nlisteners:\n  - url: mqtt://127.0.0.1:0\n    allow_anonymous: true\n";
        fs::write(&config, text.replace("FOLDER", folder.path().to_str().unwrap())).unwrap();
        let mut process = start(&config);
        // A little later in each round.
        std::thread::sleep(Duration::from_millis(round * 5));
        process.signal(libc::SIGTERM).unwrap();
        let told = Instant::now();
        let status = ended(&mut process);
        assert_eq!((status.code(), status.signal()), (Some(0), None), "in round {round}");
        assert!(told.elapsed() < bound(10_000, 18_000), "{:?} in round {round}", told.elapsed());
    }
}
