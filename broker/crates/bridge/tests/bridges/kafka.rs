//! The bridge between a broker and a real Kafka on loopback. It needs the feature `kafka`. `kcat` is the other client.

mod cluster;
mod inbound;
mod logins;
mod manual;
mod proof;
mod records;

use std::io::Write as _;
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use mqtt_test_support::ports::free_local_port;
use mqtt_test_support::process::Process;

use crate::scene::{Bridge, Scene, program, until};

const SERVER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../e2e/kafka-server");

struct Kafka {
    process: Process,
    /// Of the listener without a login. The next is the controller's, and eighteen more are free.
    port: u16,
    folder: tempfile::TempDir,
}

impl Kafka {
    fn start() -> Kafka {
        Kafka::with(tempfile::tempdir().unwrap(), free_local_port(), &[])
    }

    fn with(folder: tempfile::TempDir, port: u16, settings: &[String]) -> Kafka {
        let mut kafka = Kafka::stopped(folder, port, settings);
        kafka.run();
        kafka
    }

    fn stopped(folder: tempfile::TempDir, port: u16, settings: &[String]) -> Kafka {
        let mut command = Command::new(SERVER);
        command.arg(folder.path()).arg(port.to_string()).arg("num.partitions=3").args(settings);
        Kafka { process: Process::new(command, folder.path().join("log")), port, folder }
    }

    fn run(&mut self) {
        self.process.start().unwrap();
        let port = self.port;
        until(|| self.process.check().map(|()| TcpStream::connect(("127.0.0.1", port)).is_ok()).unwrap(), |is| *is);
        _ = until(|| self.kcat("-L", b""), |said| said.as_ref().is_ok_and(|said| said.contains(" 1 brokers")));
    }

    fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn kill_and_start(&mut self) {
        self.process.kill().unwrap();
        self.run();
    }

    /// Like a snapshot of its disk.
    fn back_up(&self) {
        self.process.signal(libc::SIGSTOP).unwrap();
        // Its threads stop one by one, and a copy from different moments may have a transaction that never ends.
        let threads = format!("/proc/{}/task", self.process.process_id().unwrap());
        let runs = |thread: std::fs::DirEntry| {
            std::fs::read_to_string(thread.path().join("stat")).is_ok_and(|stat| !stat.contains(") T "))
        };
        until(|| std::fs::read_dir(&threads).unwrap().flatten().any(runs), |runs| !runs);
        assert!(
            Command::new("cp").arg("-a").args([self.path("data"), self.path("backup")]).status().unwrap().success()
        );
        self.process.signal(libc::SIGCONT).unwrap();
    }

    fn restore(&mut self) {
        self.process.kill().unwrap();
        std::fs::remove_dir_all(self.path("data")).unwrap();
        std::fs::rename(self.path("backup"), self.path("data")).unwrap();
        self.run();
    }

    /// One of Kafka's own programs.
    #[track_caller]
    fn tool(&self, class: &str, line: &str) {
        let mut command = Command::new(SERVER);
        command.args(["--tool", &format!("org.apache.kafka.tools.{class}"), "--bootstrap-server", &self.address()]);
        let ran = command.args(line.split_whitespace()).output().unwrap();
        assert!(ran.status.success(), "{line}: {}", String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()));
    }

    fn kcat(&self, line: &str, input: &[u8]) -> Result<String, String> {
        let mut command = Command::new("timeout");
        command.args(["60", "kcat", "-b", &self.address(), "-X", "fetch.wait.max.ms=10"]).args(line.split_whitespace());
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(input).unwrap();
        let ran = child.wait_with_output().unwrap();
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        if ran.status.success() { Ok(text(&ran.stdout)) } else { Err(text(&ran.stderr)) }
    }

    /// With three partitions. Kafka creates a topic for any client that asks for that, which the bridge must not.
    fn create(&self, topic: &str) {
        let ask = || self.kcat(&format!("-L -t {topic} -X allow.auto.create.topics=true"), b"");
        _ = until(ask, |said| said.as_ref().is_ok_and(|said| said.matches("leader 1").count() == 3));
    }

    fn topics(&self) -> String {
        self.kcat("-L", b"").unwrap()
    }

    /// A line in this format of `kcat` for each committed record.
    fn read(&self, topic: &str, format: &str) -> Vec<String> {
        let line = format!("-C -e -q -t {topic} -X isolation.level=read_committed -f {format}\\n");
        until(|| self.kcat(&line, b""), Result::is_ok).unwrap().lines().map(str::to_owned).collect()
    }

    /// The numbers that [`Scene::publish_numbers`] has published, in the order of each partition.
    fn numbers(&self, topic: &str) -> Vec<u32> {
        let number = |value: &String| value.trim_matches(|letter: char| !letter.is_ascii_digit()).parse().unwrap();
        self.read(topic, "%s").iter().map(number).collect()
    }

    /// Waits until the topic has the numbers up to `end`, each once.
    #[track_caller]
    fn until_numbers(&self, topic: &str, end: u32) {
        let mut numbers = until(|| self.numbers(topic), |numbers| numbers.len() >= end as usize);
        numbers.sort_unstable();
        assert_eq!(numbers, Vec::from_iter(0..end));
    }
}

impl Scene<Kafka> {
    /// A configuration with further keys of `to.kafka`.
    fn to_kafka(&self, keys: &str) -> String {
        format!(
            "broker: {{ url: \"mqtt://{}\" }}\nfrom: {{ queue: readings, group: sql }}\n\
             to: {{ kafka: {{ brokers: [\"{}\"], {keys} }} }}\n",
            self.address,
            self.database.address()
        )
    }

    fn outbound(&self, keys: &str) -> Bridge {
        Bridge::start(&self.to_kafka(keys), "")
    }
}

/// Whether `--check` or `--dry-run` succeeds, and all that it prints.
fn trial(flag: &str, config: &str) -> (bool, String) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, config).unwrap();
    let mut command = Command::new(program());
    let ran = command.arg(flag).arg("--config").arg(file.path()).env("MQTT_BRIDGE_LOG", "debug").output().unwrap();
    (ran.status.success(), String::from_utf8([ran.stdout, ran.stderr].concat()).unwrap())
}

#[test]
#[cfg(not(feature = "kafka"))]
fn a_program_without_kafka_names_the_remedy() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let config = "broker: { url: \"mqtt://127.0.0.1:1\" }\nfrom: { queue: q, group: g }\nto: { kafka: { brokers: [\"127.0.0.1:1\"] } }";
    std::fs::write(&file, config).unwrap();
    let ran = Command::new(env!("CARGO_BIN_EXE_mqtt-bridge"))
        .arg("--check")
        .arg("--config")
        .arg(file.path())
        .output()
        .unwrap();
    assert!(!ran.status.success() && String::from_utf8_lossy(&ran.stderr).contains("--features kafka"), "{ran:?}");
}
