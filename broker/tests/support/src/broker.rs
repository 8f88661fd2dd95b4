//! A `mqtt-broker` process on loopback with its own folder; it is killed when dropped.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

/// The maximum duration of any step.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// A host that looks like any DNS name to the broker, and that the C library reads as 127.0.0.1 without asking a server.
pub const DISGUISED_LOOPBACK: &str = "0x7f.0x1";

/// The process and its folder.
pub struct Broker {
    pub folder: tempfile::TempDir,
    pub admin: SocketAddr,
    process: Child,
}

/// An address that is free, and that neither a later call in this process nor the kernel gives to anybody else: its port is below
/// the range from which the kernel takes the ports of outgoing connections and of listeners on port 0.
pub fn free_address() -> SocketAddr {
    const PORTS: std::ops::Range<u32> = 25_000..32_000;
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    // Programs that run at the same time begin at different places.
    let begin = std::process::id().wrapping_mul(211);
    loop {
        let step = TAKEN.fetch_add(1, Ordering::Relaxed);
        assert!(step < PORTS.end - PORTS.start, "no free port in {PORTS:?}");
        let port = PORTS.start + begin.wrapping_add(step) % (PORTS.end - PORTS.start);
        let address = SocketAddr::from(([127, 0, 0, 1], port as u16));
        if TcpListener::bind(address).is_ok() {
            return address;
        }
    }
}

/// The program to test: the one in `BROKER`, such as a release build, or the one that was built with the running test, which
/// Cargo puts one folder above the test programs.
pub fn program() -> PathBuf {
    std::env::var_os("BROKER")
        .map_or_else(|| std::env::current_exe().unwrap().parent().unwrap().with_file_name("mqtt-broker"), PathBuf::from)
}

impl Broker {
    /// Starts a broker with this configuration, in which `FOLDER` stands for its folder, and waits until it is ready.
    pub fn start(folder: tempfile::TempDir, config: &str) -> Broker {
        let broker = Broker::spawn(folder, config);
        broker.until("it is ready", || broker.ask("GET /readyz").contains(" 200 "));
        broker
    }

    /// The same with further arguments.
    pub fn start_with(folder: tempfile::TempDir, config: &str, arguments: &[&str]) -> Broker {
        let mut command = Command::new(program());
        command.args(arguments);
        let broker = Broker::spawn_by(command, folder, config);
        broker.until("it is ready", || broker.ask("GET /readyz").contains(" 200 "));
        broker
    }

    /// The same with these environment variables, and without the proxies and the telemetry of this process's environment.
    pub fn start_with_variables(folder: tempfile::TempDir, config: &str, variables: &[(&str, &str)]) -> Broker {
        let mut command = Command::new(program());
        let is_kept = |name: &str| !name.starts_with("OTEL_") && !name.to_ascii_uppercase().ends_with("_PROXY");
        command.env_clear().envs(std::env::vars_os().filter(|(name, _)| is_kept(&name.to_string_lossy())));
        command.envs(variables.iter().copied());
        let broker = Broker::spawn_by(command, folder, config);
        broker.until("it is ready", || broker.ask("GET /readyz").contains(" 200 "));
        broker
    }

    /// The same with a hard limit of file descriptors, and a lower soft one that the broker has to raise.
    pub fn start_limited(folder: tempfile::TempDir, config: &str, descriptors: u32) -> Broker {
        let mut command = Command::new("prlimit");
        command.arg(format!("--nofile={}:{descriptors}", descriptors / 2)).arg(program());
        let broker = Broker::spawn_by(command, folder, config);
        broker.until("it is ready", || broker.ask("GET /readyz").contains(" 200 "));
        broker
    }

    /// Starts a broker without waiting.
    pub fn spawn(folder: tempfile::TempDir, config: &str) -> Broker {
        Broker::spawn_program(&program(), folder, config)
    }

    /// The same with another program, such as that of a release.
    pub fn spawn_program(program: &Path, folder: tempfile::TempDir, config: &str) -> Broker {
        Broker::spawn_by(Command::new(program), folder, config)
    }

    fn spawn_by(mut command: Command, folder: tempfile::TempDir, config: &str) -> Broker {
        let admin = free_address();
        // A last line `admin: { … }` adds its keys.
        let (config, keys) = config
            .split_once("\nadmin: {")
            .map_or((config, " }".to_owned()), |(config, keys)| (config, format!(",{keys}")));
        let config = format!("{config}\nadmin: {{ listen: \"{admin}\"{keys}\nsys_interval_seconds: 1\n");
        let config = config.replace("FOLDER", folder.path().to_str().unwrap());
        std::fs::write(folder.path().join("broker.yaml"), config).unwrap();
        let log = std::fs::File::create(folder.path().join("log")).unwrap();
        let process = command
            .arg("--config")
            .arg(folder.path().join("broker.yaml"))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::from(log))
            .spawn()
            .unwrap();
        Broker { folder, admin, process }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub fn process_id(&self) -> u32 {
        self.process.id()
    }

    /// The complete answer of the admin server; empty if there is none.
    pub fn ask(&self, what: &str) -> String {
        self.ask_with(what, "")
    }

    /// The same for a request with a body.
    pub fn ask_with(&self, request: &str, body: &str) -> String {
        let mut answer = String::new();
        if let Ok(mut stream) = TcpStream::connect(self.admin) {
            let headers = format!("host: x\r\nconnection: close\r\ncontent-length: {}", body.len());
            let _ = write!(stream, "{request} HTTP/1.1\r\n{headers}\r\n\r\n{body}");
            let _ = stream.read_to_string(&mut answer);
        }
        answer
    }

    /// The status of the answer to such a request, or 0, and its body as JSON, or null.
    pub fn call(&self, request: &str, body: &str) -> (u16, serde_json::Value) {
        let answer = self.ask_with(request, body);
        let (head, body) = answer.split_once("\r\n\r\n").unwrap_or_default();
        let status = head.split(' ').nth(1).map_or(0, |status| status.parse().unwrap());
        (status, serde_json::from_str(body).unwrap_or_default())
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
        self.process.wait().unwrap();
        std::mem::replace(&mut self.folder, tempfile::tempdir().unwrap())
    }

    /// Stops it (SIGTERM), and [waits](Broker::wait).
    pub fn terminate(self) -> (ExitStatus, tempfile::TempDir) {
        assert!(Command::new("kill").args(["-TERM", &self.process.id().to_string()]).status().unwrap().success());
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

    pub fn hang_up(&self) {
        assert!(Command::new("kill").args(["-HUP", &self.process.id().to_string()]).status().unwrap().success());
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

impl Drop for Broker {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        if std::thread::panicking() {
            eprintln!("the broker's log:\n{}", std::fs::read_to_string(self.path("log")).unwrap_or_default());
        }
    }
}
