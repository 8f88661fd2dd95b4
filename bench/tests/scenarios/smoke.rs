//! Every scenario for a moment with this project's broker alone: that the benchmark works, not how fast anything is.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use mqtt_bench::scenario::{self, Kind, Scenario};
use tempfile::TempDir;

/// What `mqtt-bench` has printed, and the folder that it ran in.
struct Run {
    succeeded: bool,
    stdout: String,
    stderr: String,
    folder: TempDir,
}

/// Runs `mqtt-bench` with these arguments, which are separated by spaces.
fn run(broker: &Path, arguments: &str) -> Run {
    // On the disk of the build, not in a /tmp that may be in memory.
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a folder");
    let output = Command::new(env!("CARGO_BIN_EXE_mqtt-bench"))
        .args(arguments.split_whitespace())
        .arg("--broker")
        .arg(broker)
        .current_dir(folder.path())
        .env("TMPDIR", folder.path())
        .output()
        .expect("mqtt-bench runs");
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    Run { succeeded: output.status.success(), stdout, stderr, folder }
}

/// A run that must succeed, and print only figures that are numbers.
fn measure(arguments: &str) -> Run {
    let run = run(&broker(), arguments);
    assert!(run.succeeded && !run.stdout.contains("NaN"), "{}{}", run.stdout, run.stderr);
    run
}

/// The whole numbers in the row of a table that has this heading.
fn row(table: &str, heading: &str) -> Vec<u64> {
    let line = table.lines().find_map(|line| line.strip_prefix(&format!("| {heading} |")));
    let cells = line.unwrap_or_else(|| panic!("no row {heading:?} in {table}")).split('|');
    cells.filter_map(|cell| cell.trim().parse().ok()).collect()
}

/// The program in `BROKER`, or `mqtt-broker` of the same build, built if it isn't there.
fn broker() -> PathBuf {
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
    let names = scenarios().iter().map(|scenario| scenario.name).collect::<Vec<_>>().join(",");
    let Run { stdout, stderr, folder, .. } = measure(&format!(
        "run --alone --bars --rounds 1 --seconds 1 --warm-up 0.2 --only {names} --idle 500 --filters 20000 --out ."
    ));
    assert!(!stdout.contains("Not measured:"), "{stdout}");
    assert!(!stderr.contains("was refused"), "{stderr}");
    for scenario in scenarios() {
        assert!(stdout.contains(&format!("| {} | mqtt-broker |", scenario.title)), "{}: {stdout}", scenario.name);
    }
    assert!(stdout.contains("| bar | wanted | measured |"), "{stdout}");
    for file in ["report.md", "cpu.svg", "latency.svg", "memory.svg"] {
        assert!(folder.path().join(file).exists(), "{file}");
    }
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn a_small_backlog_is_measured_and_loses_nothing() {
    let Run { stdout, .. } =
        measure("backlog --queue --devices 30 --messages 600 --fill-rate 600 --warm-up 0 --seconds 1 --restarts 1");
    assert!(stdout.contains(" 0 lost") && !stdout.contains("did not catch up"), "{stdout}");
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn a_small_broadcast_is_measured_and_loses_nothing() {
    let Run { stdout, .. } = measure("broadcast --devices 40 --messages 5 --handling-ms 10 --rounds 1");
    for row in ["| lost of 200 broadcast messages | 0 | 0 |", "| lost of 320 messages to single devices | 0 | 0 |"] {
        assert!(stdout.contains(row), "{stdout}");
    }
}

#[test]
#[ignore = "e2e/soak bridge-benchmark"]
fn every_bridge_delivers_a_small_backlog_and_loses_nothing() {
    let bridge = std::env::var("BRIDGE").expect("BRIDGE names a bridge with the feature kafka");
    // PostgreSQL runs as another user, who may not reach a folder in the checkout.
    let output = Command::new(env!("CARGO_BIN_EXE_mqtt-bench"))
        .args(["bridges", "--messages", "20000", "--seconds", "1", "--bridge", &bridge, "--broker"])
        .arg(broker())
        .output()
        .expect("mqtt-bench runs");
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    println!("{stdout}");
    assert!(output.status.success(), "{stderr}");
    for (target, peer) in [("PostgreSQL", "Telegraf"), ("Kafka", "Telegraf"), ("another broker", "Mosquitto")] {
        for program in ["mqtt-bridge", peer] {
            let figures = row(&stdout, &format!("into {target} | {program}"));
            assert!(
                matches!(figures[..], [rate, .., 0, _] if rate > 0),
                "{program} has no rate, or has lost messages: {figures:?}"
            );
        }
    }
    for target in ["to HTTP", "to HTTP as JSON lines"] {
        let figures = row(&stdout, &format!("{target} | mqtt-bridge"));
        assert!(matches!(figures[..], [rate, .., 0, _] if rate > 0), "{target}: {figures:?}");
    }
    assert!(stdout.contains("times as fast as inserts"), "the updates were not measured");
    for program in ["mqtt-bridge", "Telegraf"] {
        assert_eq!(row(&stdout, program), [100], "the messages whose delay was measured");
    }
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn a_small_backup_is_measured_and_its_restore_compared() {
    let Run { stdout, .. } = measure(
        "backup --no-tenth --sessions 50 --queues 7 --messages 300 --devices 30 --warm-up 0 --seconds 1 --deadline 120",
    );
    assert!(stdout.contains("were compared |  | 300 |"), "{stdout}");
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn a_small_fleet_is_measured_on_a_slow_disk_and_loses_nothing() {
    let Run { stdout, folder, .. } = measure(
        "fleet --only fan-in,retained,sparse-wildcards,storm --devices 6 --retained-topics 600 --storm-devices 6 \
         --rates 10,20 --sync-delay-ms 1 --rounds 1 --warm-up 0 --seconds 1 --out .",
    );
    for load in
        ["10 a second", "20 a second", "one SUBSCRIBE for all", "one SUBSCRIBE for each", "60 filters", "reconnect"]
    {
        assert!(stdout.contains(&format!("| {load} | mqtt-broker |")), "{load}: {stdout}");
    }
    let picture = fs::read_to_string(folder.path().join("fan-in-sync-1ms.svg")).expect("a chart");
    assert!(picture.contains("<polyline") && !picture.contains("NaN"), "{stdout}{picture}");
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn alternating_brokers_take_turns_after_each_sample() {
    let Run { stderr, .. } = measure(
        "fleet --only fan-in --devices 6 --rates 20 --commit-delay-ms 0,1 --alternate 3 --rounds 1 --warm-up 0 --seconds 0.5",
    );
    let brokers: Vec<_> = stderr.lines().filter_map(|line| Some(line.split_once(": 20 a second;")?.0)).collect();
    assert_eq!(brokers.len(), 6, "{stderr}");
    assert!(stderr.rfind("started in") < stderr.find("20 a second"), "{stderr}");
    assert!(brokers.windows(2).all(|pair| pair[0] != pair[1]), "{stderr}");
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn every_habit_is_measured_beside_mosquitto_and_a_baseline() {
    let Run { stdout, .. } = measure(&format!(
        "habits --contenders mosquitto,one --clients 2 --seconds 0.02 --baseline {}",
        broker().display()
    ));
    assert!(stdout.contains("| operation | Mosquitto | one node, baseline | one node | ÷ baseline |"), "{stdout}");
    for (operation, cells) in [("visit", 4), ("ws-echo", 4), ("post-picture", 3), ("acl-echo", 4)] {
        let line = stdout.lines().find(|line| line.starts_with(&format!("| {operation} |")));
        assert_eq!(line.map(|line| line.matches(" / ").count()), Some(cells), "{operation}: {stdout}");
    }
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn a_contender_that_fails_shows_its_error_and_the_habits_of_the_others_are_measured() {
    let Run { succeeded, stdout, stderr, .. } = run(
        &broker(),
        "habits --contenders three --only wake,will-drop --clients 3 --seconds 0.02 --baseline /bin/false",
    );
    assert!(!succeeded, "{stdout}{stderr}");
    for operation in ["wake", "will-drop"] {
        let line = stdout.lines().find(|line| line.starts_with(&format!("| {operation} | FAILED: ")));
        assert!(line.is_some_and(|line| line.contains(" / ")), "{operation}: {stdout}{stderr}");
    }
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn the_wait_for_a_clean_subscriber_on_a_killed_node_is_measured() {
    let Run { stdout, .. } = measure("failover --only kill-subscriber --rounds 1");
    assert_eq!(stdout.matches("| SIGKILL with a clean subscriber: ").count(), 2, "{stdout}");
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn a_small_storm_with_tls_and_passwords_is_followed_through_each_fault() {
    let Run { stdout, folder, .. } = measure(
        "storm --devices 12 --devices-per-process 5 --bystanders 3 --tls --passwords --presence --rounds 1 \
         --faults kill,stop-all,cut --logs .",
    );
    assert_eq!(row(&stdout, "devices in"), [12; 4], "{stdout}");
    assert_eq!(row(&stdout, "ms until all are shown online").len(), 4, "{stdout}");
    let [back_ms, puback_ms] =
        ["are back", "have a PUBACK"].map(|end| row(&stdout, &format!("ms until those {end}"))[0]);
    assert!(0 < back_ms && back_ms <= puback_ms, "{stdout}");
    assert!(row(&stdout, "wills")[3] > 0, "{stdout}");
    assert!(row(&stdout, "their longest PUBACK ms").iter().any(|wait_ms| *wait_ms >= 1000), "{stdout}");
    let log = fs::read_to_string(folder.path().join("round-1-node-2.log")).expect("a log");
    assert!(log.contains("mqtts://"), "{log}");
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn a_storm_counts_the_eviction_of_a_node_that_is_stopped_for_long() {
    let Run { stdout, .. } = measure("storm --devices 12 --rounds 1 --faults stop-one --stop-ms 8000");
    assert_eq!(row(&stdout, "evictions of running nodes"), [0, 1], "{stdout}");
    assert!(row(&stdout, "disconnects of devices")[1] > 0, "{stdout}");
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn a_storm_that_times_out_fails_and_still_has_its_table() {
    let Run { succeeded, stdout, stderr, .. } =
        run(&broker(), "storm --devices 500 --passwords --bystanders 0 --timeout 0");
    assert!(!succeeded && stderr.contains("within --timeout 0"), "{stderr}");
    assert!(stdout.contains("| ms until all have SUBACK | timeout |"), "{stdout}");
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn a_few_devices_are_kept_and_lose_nothing_in_any_round() {
    let small = "devices --devices 60 --awake 6 --rate 50 --seconds 0 --port 18400";
    let filled = measure(&format!("{small} --data . --rounds fill"));
    assert!(filled.stdout.contains("60 devices fitted"), "{}", filled.stdout);
    let Run { stdout, .. } = measure(&format!("{small} --data {}", filled.folder.path().display()));
    let rounds: Vec<_> = stdout.lines().filter_map(|line| line.split(':').next()).collect();
    assert_eq!(rounds.join(" "), "start calm roll kill empty scale backup pause power-cut commands verify");
    assert!(stdout.contains("60 of 60 devices have everything"), "{stdout}");
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn a_small_fan_out_reaches_the_sessions_of_every_load_process() {
    let Run { stdout, .. } = measure("fan-out --sessions 12 --sessions-per-process 5 --messages 2 --port 18410");
    assert!(stdout.contains("24 of 24 delivered"), "{stdout}");
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn a_few_devices_of_a_back_end_get_in_within_its_bound_and_return_after_its_outages() {
    let Run { stdout, .. } =
        measure("sources --devices 90 --requests-max 4 --interval 2 --outage-seconds 8 --port 18420");
    assert!([3, 4].iter().any(|most| stdout.contains(&format!("at most {most} requests at once"))), "{stdout}");
    assert_eq!(stdout.matches("acknowledged messages have arrived").count(), 3, "{stdout}");
    assert!(stdout.contains("server unavailable"), "{stdout}");
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn a_back_end_that_checks_one_password_at_a_time_is_not_overrun() {
    let Run { stdout, .. } = measure("sources --devices 150 --password-ms 100 --port 18420");
    assert!(stdout.contains("has checked 150 passwords"), "{stdout}");
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn the_sessions_of_a_narrowed_role_get_their_message_after_the_revert() {
    let Run { stdout, .. } = measure("narrowing --sessions 60 --wait-ms-max 30000 --port 18420");
    assert!(stdout.contains("60 are suspended") && stdout.contains("60 have the message"), "{stdout}");
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn devices_wait_for_a_full_store_and_continue_when_it_grows() {
    let Run { stdout, .. } = measure("waiting --devices 60 --seconds 1 --wait-ms-max 30000 --port 18420");
    assert!(stdout.contains("60 are acknowledged") && stdout.contains("once and in order"), "{stdout}");
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn commands_to_a_few_sessions_have_all_their_receipts() {
    let Run { stdout, .. } = measure("receipts --sessions 60 --wait-ms-max 30000 --port 18420");
    for outcome in ["delivered", "queued", "replaced", "cancelled", "expired"] {
        assert!(stdout.contains(&format!("60 are {outcome}")), "{outcome}: {stdout}");
    }
    let Run { stdout, .. } = measure("receipts-rate --devices 10 --commands 400 --rounds 1 --port 18420");
    assert!(stdout.contains("of the rate without"), "{stdout}");
}

#[test]
fn a_broker_that_is_not_there_is_an_error_that_says_what_to_do() {
    for command in ["run", "habits", "storm", "devices", "fan-out", "sources", "sources-cost"] {
        let Run { succeeded, stderr, .. } = run(Path::new("/nowhere/mqtt-broker"), command);
        assert!(!succeeded && stderr.contains("cargo build --release -p mqtt-broker"), "{stderr}");
    }
}

#[test]
#[ignore = "e2e/soak benchmark"]
fn stored_users_are_measured_beside_a_file_and_beside_mosquitto() {
    let Run { stdout, .. } = measure("enrolment --users 2000 --mosquitto-users 500 --settle-seconds 0 --port 18420");
    for figure in [
        "import: 2000 users",
        "bystanders: 0 disconnects",
        "bytes for a user",
        "beside 3000",
        "beside 1500",
        "batch: 1000 createClient",
    ] {
        assert!(stdout.contains(figure), "{figure}: {stdout}");
    }
    for users in ["file", "stored"] {
        let Run { stdout, .. } = measure(&format!("storm --devices 12 --bystanders 3 --rounds 1 --users {users}"));
        assert_eq!(row(&stdout, "devices in"), [12], "{stdout}");
    }
}
