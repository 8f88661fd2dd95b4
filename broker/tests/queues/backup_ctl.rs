//! Runs `mqtt-broker ctl backup` beside a test, and makes the lines that it packs.

use std::fs::{self, File};
use std::process::{Child, Command};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};

use super::*;

/// A running `ctl backup`; it is killed when dropped.
pub(crate) struct Ctl {
    process: Child,
    folder: tempfile::TempDir,
}

impl Ctl {
    /// Starts it with only these variables.
    pub(crate) fn start(admin: SocketAddr, arguments: &[&str], variables: &[(&str, &str)], input: &str) -> Ctl {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        fs::write(path("input"), input).unwrap();
        let mut command = Command::new(broker::program());
        command.env_clear().envs(variables.iter().copied()).env("TMPDIR", folder.path());
        command.args(["ctl", "-o", "json", "--admin", &admin.to_string(), "backup"]).args(arguments);
        command.arg("--summary").arg(path("summary")).stdin(File::open(path("input")).unwrap());
        command.stdout(File::create(path("output")).unwrap()).stderr(File::create(path("errors")).unwrap());
        Ctl { process: command.spawn().unwrap(), folder }
    }

    pub(crate) fn signal(&self, signal: libc::c_int) {
        // SAFETY: `kill` takes no pointer, and the id is that of a child that has not been waited for.
        assert_eq!(unsafe { libc::kill(self.process.id() as libc::pid_t, signal) }, 0);
    }

    fn errors(&self) -> String {
        self.text("errors")
    }

    /// What it has printed, or why it has failed. The file of `--summary` must say the same.
    #[track_caller]
    pub(crate) fn wait(mut self) -> Result<Value, String> {
        let deadline = Instant::now() + 4 * PATIENCE;
        while self.process.try_wait().unwrap().is_none() {
            assert!(Instant::now() < deadline, "it does not end: {}", self.errors());
            std::thread::sleep(Duration::from_millis(20));
        }
        let (summary, errors) = (self.text("summary"), self.errors());
        if !self.process.wait().unwrap().success() {
            assert!(!summary.is_empty() && errors.contains(&summary), "{summary} is not in {errors}");
            return Err(errors);
        }
        let printed: Value = serde_json::from_str(&self.text("output")).unwrap();
        assert_eq!(serde_json::from_str::<Value>(&summary).unwrap(), printed);
        Ok(printed)
    }

    fn text(&self, name: &str) -> String {
        fs::read_to_string(self.folder.path().join(name)).unwrap_or_default()
    }
}

impl Drop for Ctl {
    fn drop(&mut self) {
        let _ = (self.process.kill(), self.process.wait());
    }
}

/// The lines of a backup whose session `back-end` has so many messages that cannot be compressed. Its queues hold 4321.
pub(crate) fn lines(messages: usize, payload_bytes: usize) -> String {
    let mut payload = vec![0; payload_bytes];
    let mut text = json!({"header": {"release": "0.1.0", "time_ms": 1, "queues": {"messages_max": 4321}}}).to_string();
    text += "\n{\"session\":{\"client_id\":\"back-end\",\"expiry_seconds\":3600}}\n";
    for number in 0..messages {
        aws_lc_rs::rand::fill(&mut payload).unwrap();
        let message = format!(r#"{{"topic":"{number}","qos":1,"payload":"{}"}}"#, BASE64_STANDARD.encode(&payload));
        text += &format!("{{\"queued\":{{\"qos\":1,\"message\":{message}}}}}\n");
    }
    text + &json!({"end": {"records": messages + 1}}).to_string()
}

/// Starts a single broker with `awaits_restore`, and waits until it knows whether a restore is open.
pub(crate) fn awaiting(folder: tempfile::TempDir, more: &str) -> (Broker, SocketAddr) {
    let address = free_address();
    let config = format!(
        "data_dir: FOLDER/data\nawaits_restore: true\nreplication: {{ shards: 2 }}\nlisteners: [{{ url: \"mqtt://{address}\" }}]\n{more}"
    );
    let broker = Broker::spawn(folder, &config);
    broker.until("it has a cluster", || {
        [" 200 ", "restore"].iter().any(|words| broker.ask("GET /readyz").contains(words))
    });
    (broker, address)
}

pub(crate) fn until_ready(broker: &Broker) {
    broker.until_ready();
}

#[track_caller]
pub(crate) fn fails_with(done: Result<Value, String>, words: &[&str]) -> String {
    let refusal = done.unwrap_err();
    assert!(words.iter().all(|words| refusal.contains(words)), "{words:?} are not all in {refusal}");
    refusal
}
