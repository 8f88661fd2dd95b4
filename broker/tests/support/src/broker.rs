//! A `mqtt-broker` process on loopback with its own folder; it is killed when dropped.

use std::io::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use mqtt_admin_api::cluster::{Cluster, get_cluster};

use crate::http::{Request, Response};
pub use crate::ports::free_address;
use crate::process::Process;

/// The maximum duration of any step.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// A host that looks like any DNS name to the broker, and that the C library reads as 127.0.0.1 without asking a server.
pub const DISGUISED_LOOPBACK: &str = "0x7f.0x1";

/// The process and its folder.
pub struct Broker {
    pub folder: tempfile::TempDir,
    pub admin: SocketAddr,
    process: Process,
    /// The file of the admin token that it has generated, if it has one.
    token_file: OnceLock<Option<PathBuf>>,
}

/// The program to test: the one in `BROKER`, such as a release build, or the one that was built with the running test, which
/// Cargo puts into a folder above the test programs.
pub fn program() -> PathBuf {
    if let Some(named) = std::env::var_os("BROKER") {
        return named.into();
    }
    let test = std::env::current_exe().unwrap();
    let built = test.ancestors().map(|folder| folder.join("mqtt-broker")).find(|path| path.is_file());
    built.expect("mqtt-broker is not built: run `cargo test` for the whole workspace, or name a program in BROKER")
}

/// Sets a user's password with `mqtt-broker passwd` and these flags.
pub fn passwd(file: &Path, user: &str, password: &str, flags: &[&str]) {
    let mut command = Command::new(program());
    let mut child = command.arg("passwd").args(flags).arg(file).arg(user).stdin(Stdio::piped()).spawn().unwrap();
    writeln!(child.stdin.take().unwrap(), "{password}").unwrap();
    assert!(child.wait().unwrap().success());
}

impl Broker {
    /// Starts a broker with this configuration, in which `FOLDER` stands for its folder, and waits until it is ready. It keeps its state in
    /// memory unless the test names a store.
    pub fn start(folder: tempfile::TempDir, config: &str) -> Broker {
        Broker::spawn(folder, config).ready()
    }

    /// The same with further arguments.
    pub fn start_with(folder: tempfile::TempDir, config: &str, arguments: &[&str]) -> Broker {
        let mut command = Command::new(program());
        command.args(arguments);
        Broker::spawn_by(command, folder, config).ready()
    }

    /// The same with these environment variables, and without the proxies and the telemetry of this process's environment.
    pub fn start_with_variables(folder: tempfile::TempDir, config: &str, variables: &[(&str, &str)]) -> Broker {
        let mut command = Command::new(program());
        let is_kept = |name: &str| !name.starts_with("OTEL_") && !name.to_ascii_uppercase().ends_with("_PROXY");
        command.env_clear().envs(std::env::vars_os().filter(|(name, _)| is_kept(&name.to_string_lossy())));
        command.envs(variables.iter().copied());
        Broker::spawn_by(command, folder, config).ready()
    }

    /// The same for a broker that founds its cluster at the version of the previous release.
    pub fn start_at_version(folder: tempfile::TempDir, config: &str, version: u8) -> Broker {
        let broker = Broker::spawn_at_version(&program(), folder, config, version).ready();
        broker.until_version(version);
        broker
    }

    /// The same with a hard limit of file descriptors, and a lower soft one that the broker has to raise.
    pub fn start_limited(folder: tempfile::TempDir, config: &str, descriptors: u32) -> Broker {
        let mut command = Command::new("prlimit");
        command.arg(format!("--nofile={}:{descriptors}", descriptors / 2)).arg(program());
        Broker::spawn_by(command, folder, config).ready()
    }

    /// Starts a broker without waiting.
    pub fn spawn(folder: tempfile::TempDir, config: &str) -> Broker {
        Broker::spawn_program(&program(), folder, config)
    }

    /// The same with another program, such as that of a release.
    pub fn spawn_program(program: &Path, folder: tempfile::TempDir, config: &str) -> Broker {
        Broker::spawn_by(Command::new(program), folder, config)
    }

    /// The same for a node that may found its cluster at this version. Only a build with debug assertions obeys, and any other program
    /// founds the newest version that it knows.
    pub fn spawn_at_version(program: &Path, folder: tempfile::TempDir, config: &str, version: u8) -> Broker {
        let mut command = Command::new(program);
        command.env("MQTT_TEST_CLUSTER_VERSION", version.to_string());
        Broker::spawn_by(command, folder, config)
    }

    fn spawn_by(mut command: Command, folder: tempfile::TempDir, config: &str) -> Broker {
        let admin = free_address();
        // A last line `admin: { … }` adds its keys.
        let (config, keys) = config
            .split_once("\nadmin: {")
            .map_or((config, " }".to_owned()), |(config, keys)| (config, format!(",{keys}")));
        let interval = if config.contains("sys_interval_seconds:") { "" } else { "sys_interval_seconds: 1\n" };
        let config = format!("{config}\nadmin: {{ listen: \"{admin}\"{keys}\n{interval}");
        let config = config.replace("FOLDER", folder.path().to_str().unwrap());
        if !names_a_store(&command, &config) {
            command.env("MQTT_BROKER_STORAGE_URL", "memory:");
        }
        // A broker without a directory generates its admin token there.
        if !format!("{command:?}").contains("DEFAULT_DATA_DIR") {
            command.env("MQTT_BROKER_DEFAULT_DATA_DIR", folder.path());
        }
        std::fs::write(folder.path().join("broker.yaml"), config).unwrap();
        std::fs::write(folder.path().join("log"), "").unwrap();
        command.arg("--config").arg(folder.path().join("broker.yaml"));
        let mut process = Process::new(command, folder.path().join("log"));
        process.start().unwrap();
        Broker { folder, admin, process, token_file: OnceLock::new() }
    }

    fn ready(self) -> Broker {
        self.until_ready();
        self
    }

    #[track_caller]
    pub fn until_ready(&self) {
        self.until("it is ready", || self.request("GET /readyz", "").status == 200);
    }

    /// `mqtt-broker ctl` with this broker's configuration.
    pub fn ctl<'a>(&self, arguments: impl IntoIterator<Item = &'a str>) -> Command {
        let mut command = Command::new(program());
        command.args(["ctl", "--config"]).arg(self.path("broker.yaml")).args(arguments);
        command
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub fn process_id(&self) -> u32 {
        self.process.process_id().unwrap()
    }

    /// Its memory that no file backs.
    pub fn memory_bytes(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.process_id())).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
        line.trim().strip_suffix(" kB").unwrap().parse::<u64>().unwrap() * 1024
    }

    /// The complete answer of the admin server; empty if there is none.
    pub fn ask(&self, what: &str) -> String {
        self.ask_with(what, "")
    }

    /// The same for a request with a body.
    pub fn ask_with(&self, request: &str, body: &str) -> String {
        self.request(request, body).text
    }

    /// The status of the answer to such a request, or 0, and its body as JSON, or null.
    pub fn call(&self, request: &str, body: &str) -> (u16, serde_json::Value) {
        let response = self.request(request, body);
        (response.status, response.json())
    }

    /// The answer to an operation of the admin API; `None` if it is refused, or the broker does not answer. Tests of the JSON itself
    /// use [`Broker::call`], which shares no type with the server.
    pub fn answer<A: serde::de::DeserializeOwned>(&self, request: mqtt_admin_api::Request<A>) -> Option<A> {
        let line = format!("{} {}", request.method, request.target);
        let response = self.authorized(&line).body(&request.body).send(self.admin).ok()?;
        // A broker that is killed may cut its answer short.
        (200..300).contains(&response.status).then(|| serde_json::from_value(response.json()).ok())?
    }

    /// Publishes at QoS 1, and returns whether the message had room. The admin API says so at once, where a client would wait.
    #[track_caller]
    pub fn offer(&self, topic: &str, payload: &str, retain: bool) -> bool {
        let message = serde_json::json!({ "topic": topic, "payload": payload, "qos": 1, "retain": retain });
        let (status, answer) = self.call("POST /api/v1/publish", &message.to_string());
        assert!(matches!(status, 200 | 429 | 503), "{status} {answer}");
        status == 200
    }

    /// Waits until the cluster, as this broker describes it, meets a condition.
    #[track_caller]
    pub fn until_cluster(&self, what: &str, is_met: impl Fn(&Cluster) -> bool) {
        self.until(what, || self.answer(get_cluster()).is_some_and(|cluster| is_met(&cluster)));
    }

    /// Keeps a test of an older cluster version from passing at the newest.
    #[track_caller]
    pub fn until_version(&self, version: u8) {
        let what =
            format!("the cluster has version {version}; a build without debug assertions founds only the newest");
        self.until(&what, || self.call("GET /api/v1/cluster", "").1["cluster_version"] == version);
    }

    /// A request with the admin token that this broker has generated, if it has one. A test that sets a token sends it itself.
    pub fn authorized(&self, line: &str) -> Request {
        if self.token_file.get().is_none()
            && !["GET /healthz", "GET /readyz"].contains(&line)
            && let Ok(response) = Request::new("GET /token-file").send(self.admin)
        {
            let _ = self.token_file.set((response.status == 200).then(|| response.body.into()));
        }
        let token = self.token_file.get().and_then(|file| std::fs::read_to_string(file.as_ref()?).ok());
        Request::new(line)
            .header("authorization", &token.map(|token| format!("Bearer {}", token.trim())).unwrap_or_default())
    }

    fn request(&self, line: &str, body: &str) -> Response {
        self.authorized(line).body(body).send(self.admin).unwrap_or_default()
    }

    /// The names of the queue segments in `FOLDER/data`, sorted.
    pub fn queue_segments(&self) -> Vec<String> {
        let entries = std::fs::read_dir(self.path("data")).into_iter().flatten().flatten();
        let names = entries.map(|entry| entry.file_name().into_string().unwrap());
        let mut names: Vec<String> = names.filter(|name| name.starts_with("queue-")).collect();
        names.sort();
        names
    }

    /// Kills it (SIGKILL), and returns its folder for the next broker.
    pub fn kill(mut self) -> tempfile::TempDir {
        self.process.kill().unwrap();
        std::mem::replace(&mut self.folder, tempfile::tempdir().unwrap())
    }

    /// Stops it (SIGTERM), and [waits](Broker::wait).
    pub fn terminate(self) -> (ExitStatus, tempfile::TempDir) {
        self.signal(libc::SIGTERM);
        self.wait()
    }

    /// Waits until it has ended, and returns its status and its folder.
    pub fn wait(mut self) -> (ExitStatus, tempfile::TempDir) {
        let deadline = Instant::now() + PATIENCE;
        loop {
            if let Some(status) = self.process.try_wait().unwrap() {
                return (status, std::mem::replace(&mut self.folder, tempfile::tempdir().unwrap()));
            }
            assert!(Instant::now() < deadline, "it has not ended within {PATIENCE:?}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    pub fn signal(&self, signal: libc::c_int) {
        self.process.signal(signal).unwrap();
    }

    pub fn hang_up(&self) {
        self.signal(libc::SIGHUP);
    }

    #[track_caller]
    pub fn until(&self, what: &str, mut is_so: impl FnMut() -> bool) {
        let deadline = Instant::now() + PATIENCE;
        while !is_so() {
            let log = || std::fs::read_to_string(self.path("log")).unwrap();
            assert!(Instant::now() < deadline, "not within {PATIENCE:?}: {what}\n{}", log());
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

fn names_a_store(command: &Command, config: &str) -> bool {
    let file: serde_yaml::Value = serde_yaml::from_str(config).unwrap_or_default();
    let started_with = format!("{command:?}").to_lowercase().replace('-', "_");
    !file["data_dir"].is_null()
        || !file["storage"]["url"].is_null()
        || ["data_dir", "storage_url"].iter().any(|name| started_with.contains(name))
}

impl Drop for Broker {
    fn drop(&mut self) {
        let _ = self.process.kill();
        if std::thread::panicking() {
            eprintln!("the broker's log:\n{}", std::fs::read_to_string(self.path("log")).unwrap_or_default());
        }
    }
}
