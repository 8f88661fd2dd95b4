//! `kubectl mqtt replace-volumes`, against the stand-in for kubectl in `plugin_volumes`.

use std::fs;
use std::io::Write as _;
use std::process::{Command, Stdio};

use mqtt_e2e::installation::root;
use tempfile::TempDir;

/// The class, the replicas and the replication factor.
const REPLICATED: &str = "fast|3|";
const COMMAND: &str = "kubectl-mqtt replace-volumes -b mqtt";

struct Cluster(TempDir);

impl Cluster {
    fn with_claims(classes: [&str; 3]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("log"), "").unwrap();
        for (ordinal, class) in classes.iter().enumerate() {
            fs::write(folder.path().join(format!("data-mqtt-{ordinal}")), format!("{class}|")).unwrap();
        }
        Self(folder)
    }

    fn shell(&self, resource: &str, fault: &str, line: &str) -> Command {
        let (root, path) = (root(), std::env::var("PATH").unwrap());
        let path = format!("{0}/e2e/tests/repository/plugin_volumes:{0}/charts:{path}", root.display());
        let mut command = Command::new("sh");
        command.args(["-c", line]).env_clear().env("PATH", path).env("CLUSTER", self.0.path());
        command.env("RESOURCE", resource).env("FAULT", fault);
        command
    }

    /// The errors of the plugin, if it fails.
    fn replace(&self, resource: &str, fault: &str, flags: &str) -> Result<(), String> {
        let output = self.shell(resource, fault, &format!("{COMMAND} {flags}")).output().unwrap();
        output.status.success().then_some(()).ok_or_else(|| String::from_utf8_lossy(&output.stderr).into_owned())
    }

    fn log(&self) -> String {
        fs::read_to_string(self.0.path().join("log")).unwrap().trim().replace('\n', ", ")
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn claims_of_another_class_are_replaced_each_after_the_last_has_caught_up() {
    for resource in [REPLICATED, "|3|3"] {
        let cluster = Cluster::with_claims(["slow", "fast", "slow"]);
        for _ in 0..2 {
            cluster.replace(resource, "", "").unwrap();
            assert_eq!(cluster.log(), "delete data-mqtt-0, mqtt-0 catches up, delete data-mqtt-2, mqtt-2 catches up");
        }
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn an_interrupted_replacement_is_finished_first() {
    let cluster = Cluster::with_claims(["fast", "slow", "fast"]);
    cluster.replace(REPLICATED, "interrupted-at-mqtt-1", "").unwrap_err();
    fs::write(cluster.0.path().join("data-mqtt-0"), "slow|").unwrap();
    cluster.replace(REPLICATED, "", "--yes").unwrap();
    let again = "delete data-mqtt-1, mqtt-1 catches up, delete data-mqtt-0, mqtt-0 catches up";
    assert_eq!(cluster.log(), format!("delete data-mqtt-1, {again}"));
}

#[test]
#[ignore = "e2e/test processes"]
fn no_claim_goes_that_is_needed_or_cannot_be_replaced() {
    for (resource, fault, flags, words, log) in [
        ("fast|1|", "", "--yes", "is the only copy", ""),
        ("fast|2|", "", "--yes", "is the only copy", ""),
        ("fast|3|1", "", "--yes", "is the only copy", ""),
        ("fast|0|", "", "--yes", "is stopped", ""),
        ("typo|3|", "", "--yes", "there is no storage class typo", ""),
        (REPLICATED, "behind", "--timeout 1", "waited 1 s for mqtt-0 to report failover_ready", ""),
        (REPLICATED, "", "--timeout soon", "give a number of seconds", ""),
        (REPLICATED, "", "data-mqtt-1", "replace-volumes takes", ""),
        (REPLICATED, "policy", "", "whether a policy changes claims", "delete data-mqtt-0, mqtt-0 catches up"),
    ] {
        let cluster = Cluster::with_claims(["slow"; 3]);
        let error = cluster.replace(resource, fault, flags).unwrap_err();
        assert!(error.contains(words), "{resource}: {error}");
        assert_eq!(cluster.log(), log, "{error}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn at_a_terminal_it_asks_first() {
    for (answer, log) in [("n", ""), ("y", "delete data-mqtt-0, mqtt-0 catches up")] {
        let cluster = Cluster::with_claims(["slow", "fast", "fast"]);
        let mut terminal = cluster.shell(REPLICATED, "", &format!("script -qec '{COMMAND}' /dev/null"));
        let mut terminal = terminal.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        writeln!(terminal.stdin.as_mut().unwrap(), "{answer}").unwrap();
        let shown = String::from_utf8(terminal.wait_with_output().unwrap().stdout).unwrap();
        assert!(shown.contains("Go on?"), "{shown}");
        assert_eq!(cluster.log(), log);
    }
}
