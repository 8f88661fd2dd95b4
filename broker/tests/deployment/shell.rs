//! A folder in which commands are typed, with the broker on the `PATH`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use mqtt_test_support::broker::program;
use mqtt_test_support::process::KilledOnDrop;

const DEADLINE: Duration = Duration::from_secs(90);

pub(crate) struct Shell {
    started: Vec<KilledOnDrop>,
    folder: tempfile::TempDir,
}

impl Shell {
    pub(crate) fn new() -> Shell {
        Shell { started: Vec::new(), folder: tempfile::tempdir().unwrap() }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    fn command(&self, script: &str) -> Command {
        let broker = std::path::absolute(program()).unwrap();
        let programs = broker.parent().unwrap();
        // To search a changed `PATH` for a program, Rust would fork this large process.
        let mut command = Command::new("/bin/bash");
        command.args(["-euc", script]).current_dir(self.folder.path()).stdin(Stdio::null());
        // The program in `BROKER` may have no bridge beside it.
        let others = Path::new(env!("CARGO_BIN_EXE_mqtt-broker")).parent().unwrap();
        command.env("PATH", format!("{}:{}:{}", programs.display(), others.display(), std::env::var("PATH").unwrap()));
        command.env("MQTT_PASSWORD", "secret").env("MQTT_ADMIN_TOKEN", "token").env("MQTT_BROKER_WORKERS", "1");
        command
    }

    /// The output of a script, as an error if it fails.
    pub(crate) fn attempt(&self, script: &str) -> Result<String, String> {
        let output = self.command(script).output().unwrap();
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if output.status.success() { Ok(said) } else { Err(said) }
    }

    #[track_caller]
    pub(crate) fn run(&self, script: &str) -> String {
        self.attempt(script).unwrap_or_else(|said| panic!("{script}\nfailed:\n{said}"))
    }

    #[track_caller]
    pub(crate) fn fails(&self, script: &str, words: &str) {
        let said = self.attempt(script).expect_err(script);
        assert!(said.contains(words), "{script}\ndoes not say {words:?}:\n{said}");
    }

    /// Starts a program that runs until the end of the test, with its output in the file `log`.
    pub(crate) fn start(&mut self, command: &str) {
        self.started.push(KilledOnDrop(self.command(&format!("exec env {command} >>log 2>&1")).spawn().unwrap()));
    }

    /// Kills the programs that were started.
    pub(crate) fn kill(&mut self) {
        self.started.clear();
    }

    /// Repeats a script until it succeeds; returns its output.
    #[track_caller]
    pub(crate) fn until(&self, script: &str) -> String {
        let deadline = Instant::now() + DEADLINE;
        loop {
            match self.attempt(script) {
                Ok(said) => return said,
                Err(said) => assert!(Instant::now() < deadline, "{script}\nfailed:\n{said}\n{}", self.read("log")),
            }
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}
