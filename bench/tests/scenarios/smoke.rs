//! Every scenario for a moment with this project's broker alone: that the benchmark works, not how fast anything is.

use std::fs;
use std::path::Path;
use std::process::Command;

use mqtt_bench::scenario::{self, Kind, Scenario};

/// The program in `BROKER`, or `mqtt-broker` of the same build, built if it isn't there.
fn broker() -> std::path::PathBuf {
    if let Some(named) = std::env::var_os("BROKER") {
        return named.into();
    }
    let path = Path::new(env!("CARGO_BIN_EXE_mqtt-bench")).with_file_name("mqtt-broker");
    if !path.exists() {
        let built = Command::new(env!("CARGO")).args(["build", "-p", "mqtt-broker"]).status().expect("cargo runs");
        assert!(built.success(), "cargo build -p mqtt-broker: {built}");
    }
    path
}

/// All but closed-loop load on clusters: three debug builds on one core may lose their majority under it, and refuse clients.
fn scenarios() -> Vec<Scenario> {
    let all = scenario::all(500).into_iter();
    all.filter(|scenario| !scenario.cluster || !matches!(scenario.kind, Kind::Closed(_))).collect()
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn every_scenario_gives_a_figure_and_every_figure_a_line() {
    let out = Path::new(env!("CARGO_TARGET_TMPDIR")).join("smoke");
    let _ = fs::remove_dir_all(&out);
    let run = Command::new(env!("CARGO_BIN_EXE_mqtt-bench"))
        .args(["run", "--alone", "--bars", "--rounds", "1", "--seconds", "1", "--warm-up", "0.2"])
        .args(["--only", &scenarios().iter().map(|scenario| scenario.name).collect::<Vec<_>>().join(",")])
        .args(["--idle", "500", "--filters", "20000", "--broker"])
        .arg(broker())
        .arg("--out")
        .arg(&out)
        // On the disk of the build, not in a /tmp that may be in memory.
        .env("TMPDIR", env!("CARGO_TARGET_TMPDIR"))
        .output()
        .expect("mqtt-bench runs");
    let (stdout, stderr) = (String::from_utf8_lossy(&run.stdout), String::from_utf8_lossy(&run.stderr));
    assert!(run.status.success(), "{}: {stderr}", run.status);
    assert!(!stdout.contains("Not measured:"), "{stdout}");
    assert!(!stderr.contains("was refused"), "{stderr}");
    for scenario in scenarios() {
        assert!(stdout.contains(&format!("| {} | mqtt-broker |", scenario.title)), "{}: {stdout}", scenario.name);
    }
    assert!(stdout.contains("| bar | wanted | measured |"), "{stdout}");
    for file in ["report.md", "cpu.svg", "latency.svg", "memory.svg"] {
        assert!(out.join(file).exists(), "{file}");
    }
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn a_small_backlog_is_measured_and_loses_nothing() {
    let run = Command::new(env!("CARGO_BIN_EXE_mqtt-bench"))
        .args(["backlog", "--queue", "--devices", "30", "--messages", "600", "--fill-rate", "600"])
        .args(["--warm-up", "0", "--seconds", "1", "--restarts", "1", "--broker"])
        .arg(broker())
        .env("TMPDIR", env!("CARGO_TARGET_TMPDIR"))
        .output()
        .expect("mqtt-bench runs");
    let (stdout, stderr) = (String::from_utf8_lossy(&run.stdout), String::from_utf8_lossy(&run.stderr));
    assert!(run.status.success(), "{}: {stderr}", run.status);
    assert!(stdout.contains(" 0 lost") && !stdout.contains("NaN") && !stdout.contains("did not catch up"), "{stdout}");
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn a_small_broadcast_is_measured_and_loses_nothing() {
    let run = Command::new(env!("CARGO_BIN_EXE_mqtt-bench"))
        .args(["broadcast", "--devices", "40", "--messages", "5", "--handling-ms", "10", "--rounds", "1", "--broker"])
        .arg(broker())
        .env("TMPDIR", env!("CARGO_TARGET_TMPDIR"))
        .output()
        .expect("mqtt-bench runs");
    let (stdout, stderr) = (String::from_utf8_lossy(&run.stdout), String::from_utf8_lossy(&run.stderr));
    assert!(run.status.success(), "{}: {stderr}", run.status);
    for row in ["| lost of 200 broadcast messages | 0 | 0 |", "| lost of 320 messages to single devices | 0 | 0 |"] {
        assert!(stdout.contains(row), "{stdout}");
    }
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn a_small_backup_is_measured_and_its_restore_compared() {
    let run = Command::new(env!("CARGO_BIN_EXE_mqtt-bench"))
        .args(["backup", "--no-tenth", "--sessions", "50", "--queues", "7", "--messages", "300", "--devices", "30"])
        .args(["--warm-up", "0", "--seconds", "1", "--deadline", "120", "--broker"])
        .arg(broker())
        .env("TMPDIR", env!("CARGO_TARGET_TMPDIR"))
        .output()
        .expect("mqtt-bench runs");
    let (stdout, stderr) = (String::from_utf8_lossy(&run.stdout), String::from_utf8_lossy(&run.stderr));
    assert!(run.status.success(), "{}: {stderr}", run.status);
    assert!(stdout.contains("were compared |  | 300 |") && !stdout.contains("NaN"), "{stdout}");
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn a_small_fleet_is_measured_on_a_slow_disk_and_loses_nothing() {
    let out = Path::new(env!("CARGO_TARGET_TMPDIR")).join("fleet");
    let _ = fs::remove_dir_all(&out);
    let run = Command::new(env!("CARGO_BIN_EXE_mqtt-bench"))
        .args([
            "fleet",
            "--only",
            "fan-in,retained,storm",
            "--devices",
            "6",
            "--storm-devices",
            "6",
            "--rates",
            "10,20",
        ])
        .args(["--sync-delay-ms", "1", "--rounds", "1", "--warm-up", "0", "--seconds", "1", "--broker"])
        .arg(broker())
        .arg("--out")
        .arg(&out)
        .env("TMPDIR", env!("CARGO_TARGET_TMPDIR"))
        .output()
        .expect("mqtt-bench runs");
    let (stdout, stderr) = (String::from_utf8_lossy(&run.stdout), String::from_utf8_lossy(&run.stderr));
    assert!(run.status.success(), "{}: {stderr}", run.status);
    for load in ["10 a second", "20 a second", "one SUBSCRIBE for all", "one SUBSCRIBE for each", "reconnect"] {
        assert!(stdout.contains(&format!("| {load} | mqtt-broker |")), "{load}: {stdout}");
    }
    let picture = fs::read_to_string(out.join("fan-in-sync-1ms.svg")).expect("a chart");
    assert!(picture.contains("<polyline") && !picture.contains("NaN") && !stdout.contains("NaN"), "{stdout}{picture}");
}

#[test]
fn a_broker_that_is_not_there_is_an_error_that_says_what_to_do() {
    let run = Command::new(env!("CARGO_BIN_EXE_mqtt-bench"))
        .args(["run", "--broker", "/nowhere/mqtt-broker"])
        .output()
        .expect("mqtt-bench runs");
    assert!(!run.status.success());
    let stderr = String::from_utf8_lossy(&run.stderr);
    assert!(stderr.contains("cargo build --release -p mqtt-broker"), "{stderr}");
}
