//! The paths of the demo that need no Kubernetes.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::Result;
use mqtt_test_support::broker;

fn script(path: &Path, body: &str) -> Result<()> {
    std::fs::write(path, format!("#!/bin/sh\n{body}\n"))?;
    Ok(std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755))?)
}

/// Runs the demo as a user who is not root and whose Docker engine is down. The programs are compiled already, so cargo only
/// names their folder.
fn demo_without_root_or_docker(arguments: &[&str]) -> Result<(bool, String)> {
    let folder = tempfile::tempdir()?;
    let tools = folder.path();
    std::fs::create_dir(tools.join("demo"))?;
    std::os::unix::fs::symlink(broker::program(), tools.join("demo/mqtt-broker"))?;
    let bridge = Path::new(env!("CARGO_BIN_EXE_e2e")).with_file_name("mqtt-bridge");
    std::os::unix::fs::symlink(bridge, tools.join("demo/mqtt-bridge"))?;
    script(&tools.join("id"), "echo 1000")?;
    script(&tools.join("docker"), "echo 'Cannot connect to the Docker daemon' >&2; exit 1")?;
    let metadata = serde_json::json!({ "target_directory": tools });
    script(&tools.join("cargo"), &format!("[ \"$1\" = build ] || echo '{metadata}'"))?;
    let ran = Command::new(env!("CARGO_BIN_EXE_e2e")).arg("demo").args(arguments).env("PATH", tools).output()?;
    Ok((ran.status.success(), String::from_utf8([ran.stdout, ran.stderr].concat())?))
}

#[test]
#[ignore = "e2e/test processes"]
fn without_root_or_docker_three_processes_show_the_ledger_and_the_demo_says_why() -> Result<()> {
    let (passed, printed) = demo_without_root_or_docker(&[])?;
    assert!(passed, "{printed}");
    for words in [
        "left out: a local Kubernetes of three nodes, made of namespaces of this machine, because it needs",
        "left out: a cluster made by kind, because it needs a running Docker engine",
        "killing node-0",
        "lost 0",
        "the back end is back, and has received all 20000",
        "the bridge has carried all 1000 messages",
        "Left out without Kubernetes: the operator",
    ] {
        assert!(printed.contains(words), "no {words:?} in\n{printed}");
    }
    let counts = printed.lines().filter_map(|line| line.trim().strip_prefix("ledger, a broker killed"));
    let counts: Vec<u32> = counts.flat_map(str::split_whitespace).map(str::parse).collect::<Result<_, _>>()?;
    assert!(counts.len() == 6 && counts[0] >= 1000 && counts.iter().all(|count| *count == counts[0]), "{printed}");
    assert!(!printed.contains(" 0 reconnections"), "no client was on the broker that was killed:\n{printed}");
    Ok(())
}

#[test]
#[ignore = "e2e/test processes"]
fn a_cluster_that_was_asked_for_is_not_replaced_by_another() -> Result<()> {
    let (passed, printed) = demo_without_root_or_docker(&["--on", "kind"])?;
    assert!(!passed && printed.contains("it needs a running Docker engine"), "{printed}");
    assert!(!printed.contains("node-0"), "{printed}");
    Ok(())
}
