//! A broker with the queue `readings`, a database, and bridges between them.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use mqtt_test_support::broker::{Broker, free_address};
use mqtt_test_support::client::Client;
use mqtt_test_support::http::Request;
use mqtt_test_support::numbered::connected;
use mqtt_test_support::process::Process;
use mqtt_test_support::servers::{Postgres, Server as _, psql};
use mqtt_test_support::wire::{Connect, PUBACK, V5, answer, publish};
use serde_json::Value;

const PATIENCE: Duration = Duration::from_secs(90);

/// A table for the payloads of [`Scene::publish_numbers`], and the keys that fill it.
pub(crate) const TABLE: &str = "CREATE TABLE readings (row bigserial, topic text, n integer)";
pub(crate) const COLUMNS: &str = "columns: { topic: topic, n: json.n }";

pub(crate) struct Scene<D = Postgres> {
    /// `None` only while it is started again.
    broker: Option<Broker>,
    pub address: SocketAddr,
    /// The lines of the broker's configuration that admit clients.
    pub listener: String,
    pub packet_bytes_max: u32,
    pub database: D,
    /// The bridges' way to the database.
    pub url: String,
}

pub(crate) struct Bridge {
    pub process: Process,
    metrics: SocketAddr,
    folder: tempfile::TempDir,
}

/// The program in `BRIDGE`, or the one that was built with the tests.
pub(crate) fn program() -> PathBuf {
    std::env::var_os("BRIDGE").map_or(env!("CARGO_BIN_EXE_mqtt-bridge").into(), PathBuf::from)
}

/// A number from the environment.
pub(crate) fn variable(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

#[track_caller]
pub(crate) fn until<T: std::fmt::Debug>(mut look: impl FnMut() -> T, is_wanted: impl Fn(&T) -> bool) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let seen = look();
        if is_wanted(&seen) {
            return seen;
        }
        assert!(Instant::now() < deadline, "after {PATIENCE:?} it is still {seen:?}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

impl Scene {
    /// `flags` are further ones of `ctl queue declare`.
    pub(crate) fn new(flags: &str) -> Scene {
        let database = Postgres::start();
        Scene { url: database.own_url(), ..Scene::with(database, flags) }
    }

    #[track_caller]
    pub(crate) fn until_answer(&self, statement: &str, expected: &str) {
        until(|| psql(&self.database.own_url(), statement), |said| said.as_deref() == Some(expected));
    }

    /// Waits until the table has the numbers up to `end`, each once.
    #[track_caller]
    pub(crate) fn until_numbers(&self, end: u32) {
        self.until_answer(
            "SELECT count(*), count(DISTINCT n), max(n) + 1 FROM readings",
            &format!("{end}|{end}|{end}"),
        );
    }

    /// A configuration with further keys of `to.postgres`, and further lines.
    pub(crate) fn config(&self, keys: &str, lines: &str) -> String {
        let Scene { address, url, .. } = self;
        format!(
            "broker: {{ url: \"mqtt://{address}\" }}\nfrom: {{ queue: readings, group: sql }}\n\
             to: {{ postgres: {{ url: \"{url}\", {keys} }} }}\n{lines}\n"
        )
    }

    pub(crate) fn bridge(&self, keys: &str) -> Bridge {
        Bridge::start(&self.config(keys, ""), "")
    }
}

impl<D> Scene<D> {
    /// With another target than a database, or with none.
    pub(crate) fn with(database: D, flags: &str) -> Scene<D> {
        let address = free_address();
        let listener = format!("listeners: [{{ url: \"mqtt://{address}\", allow_anonymous: true }}]");
        let mut scene =
            Scene { broker: None, address, listener, packet_bytes_max: 16 << 20, url: String::new(), database };
        scene.start_broker(tempfile::tempdir().unwrap(), "");
        scene.ctl("queue declare failed --dead-letters --partitions 1 --group alarm --group later --metadata");
        scene.declare(flags);
        scene
    }

    pub(crate) fn declare(&self, flags: &str) {
        let line = format!("queue declare readings --filter plant/# --group sql --dead-letter-queue failed {flags}");
        // It gives up after five seconds, which a busy machine may need.
        until(|| self.broker().ctl(line.split_whitespace()).output().unwrap(), |ran| ran.status.success());
    }

    fn start_broker(&mut self, folder: tempfile::TempDir, more: &str) {
        let config = format!(
            "node: {{ name: only, workers: 1 }}\ndata_dir: FOLDER/data\nreplication: {{ shards: 2 }}\nlimits: {{ packet_bytes_max: {} }}\n\
             {}\n{more}",
            self.packet_bytes_max, self.listener
        );
        self.broker = Some(Broker::start(folder, &config));
    }

    pub(crate) fn broker(&self) -> &Broker {
        self.broker.as_ref().unwrap()
    }

    pub(crate) fn kill_and_start_broker(&mut self) {
        let folder = self.broker.take().unwrap().kill();
        self.start_broker(folder, "");
    }

    /// Replaces the broker by an empty one at the same address.
    pub(crate) fn replace_broker(&mut self) {
        drop(self.broker.take().unwrap().kill());
        self.start_broker(tempfile::tempdir().unwrap(), "");
    }

    pub(crate) fn back_up_broker(&self) {
        self.ctl(&format!("backup {}", self.broker().path("backup").display()));
    }

    /// Replaces the broker by a new one that has only the backup.
    pub(crate) fn restore_broker(&mut self) {
        let (lost, folder) = (self.broker.take().unwrap().kill(), tempfile::tempdir().unwrap());
        std::fs::copy(lost.path().join("backup"), folder.path().join("restored")).unwrap();
        self.start_broker(folder, "restore_from: FOLDER/restored");
    }

    #[track_caller]
    pub(crate) fn ctl(&self, line: &str) -> String {
        let ran = self.broker().ctl(line.split_whitespace()).output().unwrap();
        assert!(ran.status.success(), "{line}: {}", String::from_utf8_lossy(&ran.stderr));
        String::from_utf8(ran.stdout).unwrap()
    }

    /// A number of the group, as the table of `ctl queue show` has it in this column.
    pub(crate) fn of_group(&self, column: usize) -> String {
        let shown = self.broker().ctl(["queue", "show", "readings"]).output().unwrap().stdout;
        let line = String::from_utf8(shown).unwrap().lines().find(|line| line.starts_with("sql ")).map(str::to_owned);
        line.unwrap_or_default().split_whitespace().nth(column).unwrap_or_default().to_owned()
    }

    pub(crate) fn backlog(&self) -> String {
        self.of_group(1)
    }

    #[track_caller]
    pub(crate) fn until_drained(&self) {
        until(|| self.backlog(), |waiting| waiting == "0");
    }

    /// Waits for so many dead letters, and returns their properties, which have the reasons.
    #[track_caller]
    pub(crate) fn dead_letters(&self, count: usize) -> String {
        let peek = || self.ctl("queue peek failed --limit 1000 --output json");
        until(peek, |letters| letters.matches("\"topic\"").count() == count);
        let mut member = connected(self.address, &Connect::clean(V5, "alarm")).0;
        assert_eq!(member.subscribe("$share/alarm/$dead/#", 1), 1);
        let letters = (0..count).map(|_| {
            let letter = member.message();
            member.send(&answer(PUBACK, letter.id));
            String::from_utf8_lossy(&letter.properties).into_owned()
        });
        letters.collect()
    }

    pub(crate) fn client(&self) -> Client {
        connected(self.address, &Connect::clean(V5, "oven")).0
    }

    /// Publishes the messages, and waits for their acknowledgements.
    pub(crate) fn publish(&self, messages: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<[u8]>)>) {
        let (mut client, mut messages) = (self.client(), messages.into_iter().peekable());
        while messages.peek().is_some() {
            let window = (1..=100)
                .zip(&mut messages)
                .map(|(id, (topic, payload))| publish(V5, 0x32, topic.as_ref(), id, &[], payload));
            let window: Vec<Vec<u8>> = window.collect();
            client.send(&window.concat());
            (1..=window.len()).for_each(|id| assert_eq!(client.answered(PUBACK, id as u16), 0));
        }
    }

    pub(crate) fn publish_numbers(&self, numbers: std::ops::Range<u32>) {
        self.publish(numbers.map(|n| (format!("plant/{}", n % 16), format!("{{\"n\":{n}}}"))));
    }

    /// Waits until the retained status has this state, and returns it.
    #[track_caller]
    pub(crate) fn until_state(&self, state: &str) -> Value {
        let mut client = connected(self.address, &Connect::clean(V5, "console")).0;
        client.subscribe("$bridges/readings.sql", 0);
        until(|| serde_json::from_slice::<Value>(&client.message().payload).unwrap(), |status| status["state"] == state)
    }
}

impl Bridge {
    /// `bug` is planted, unless it is empty.
    pub(crate) fn start(config: &str, bug: &str) -> Bridge {
        let (folder, metrics) = (tempfile::tempdir().unwrap(), free_address());
        let file = folder.path().join("bridge.yaml");
        std::fs::write(&file, format!("{config}metrics: {{ listen: \"{metrics}\" }}\n")).unwrap();
        // Only a debug build has bugs to plant.
        let mut command =
            Command::new(if bug.is_empty() { program() } else { env!("CARGO_BIN_EXE_mqtt-bridge").into() });
        command.arg("--config").arg(file).env("MQTT_BRIDGE_BREAK", bug);
        let mut process = Process::new(command, folder.path().join("log"));
        process.start().unwrap();
        Bridge { process, metrics, folder }
    }

    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(self.folder.path().join("log")).unwrap()
    }

    pub(crate) fn get(&self, path: &str) -> String {
        Request::new(&format!("GET {path}")).send(self.metrics).unwrap_or_default().body
    }

    #[track_caller]
    pub(crate) fn until_metric(&self, line: &str) {
        until(|| self.get("/metrics"), |metrics| metrics.contains(&format!("\nmqtt_bridge_{line}\n")));
    }

    #[track_caller]
    pub(crate) fn until_logged(&self, words: &str) {
        until(|| self.log(), |log| log.contains(words));
    }

    pub(crate) fn kill_and_start(&mut self) {
        self.process.kill().unwrap();
        self.process.start().unwrap();
    }

    /// SIGTERM, after which it must end with success.
    pub(crate) fn stop(mut self) {
        self.process.signal(libc::SIGTERM).unwrap();
        assert!(until(|| self.process.try_wait().unwrap(), Option::is_some).unwrap().success());
    }
}

impl Drop for Bridge {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the bridge's log:\n{}", self.log());
        }
    }
}
