//! Database servers of a test's own, on loopback, which are killed when they are dropped.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use crate::authority::Authority;
use crate::broker::{PATIENCE, free_address};
use crate::process::kill_group;

/// The servers refuse to run as root: `nobody` runs them.
const NOBODY: u32 = 65_534;

/// What the tests do to every server.
pub trait Server: Send + 'static {
    fn start() -> Self;

    fn address(&self) -> SocketAddr;

    /// The URL of the server that is reached at this address.
    fn url(address: SocketAddr) -> String;

    /// SIGKILL to all of its processes at once.
    fn kill(&mut self);

    /// Starts it again on the same data and address, and waits until it answers.
    fn run(&mut self);

    /// One that also takes encrypted connections, with a certificate for `localhost`.
    fn start_with_tls() -> Self;

    /// The URL for encrypted connections to this host, which must be the server under one of its names.
    fn tls_url(&self, host: &str) -> String;

    /// The file with the authority of its certificate.
    fn ca_file(&self) -> PathBuf;

    /// Whether it has no space for more.
    fn set_full(&self, is_full: bool);
}

/// Writes the certificate of a server, and the authority's, into the folder.
fn certify(folder: &Path) {
    Authority::new(folder, "authority").sign("server", &["localhost"]);
}

/// Waits until a server answers.
#[track_caller]
pub fn until_it_answers(folder: &Path, mut answers: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !answers() {
        let log = || std::fs::read_to_string(folder.join("log")).unwrap_or_default();
        assert!(Instant::now() < deadline, "the server does not answer\n{}", log());
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
}

pub fn log(folder: &Path) -> std::fs::File {
    std::fs::File::options().create(true).append(true).open(folder.join("log")).expect("a log")
}

pub struct Postgres {
    folder: tempfile::TempDir,
    address: SocketAddr,
    process: Option<Child>,
    settings: Vec<String>,
}

/// Where Debian has the programs of the newest server.
pub fn programs() -> PathBuf {
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let folders = versions.map(|version| version.path().join("bin"));
    let newest = folders.filter(|folder| folder.join("initdb").exists()).max();
    newest.expect("a PostgreSQL server in /usr/lib/postgresql: install Debian's package `postgresql`")
}

/// A command that runs as an ordinary user in `folder`.
pub fn unprivileged(program: &Path, folder: &Path) -> Command {
    let is_root = std::fs::metadata("/proc/self").is_ok_and(|own| own.uid() == 0);
    let mut command = Command::new(if is_root { Path::new("setpriv") } else { program });
    if is_root {
        chown(folder, Some(NOBODY), Some(NOBODY)).expect("a folder to give away");
        command.args([format!("--reuid={NOBODY}"), format!("--regid={NOBODY}"), "--clear-groups".to_owned()]);
        command.arg(program);
    }
    command.current_dir(folder).env("LC_ALL", "C").stdin(Stdio::null());
    command
}

impl Server for Postgres {
    fn start() -> Postgres {
        let folder = tempfile::tempdir().expect("a folder");
        let made = unprivileged(&programs().join("initdb"), folder.path())
            .args(["--pgdata=data", "--username=mqtt", "--auth=trust", "--encoding=UTF8", "--no-sync"])
            .output()
            .expect("initdb");
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        let mut server = Postgres { folder, address: free_address(), process: None, settings: Vec::new() };
        server.run();
        server
    }

    fn address(&self) -> SocketAddr {
        self.address
    }

    fn url(address: SocketAddr) -> String {
        format!("postgres://mqtt@{address}/postgres?sslmode=disable")
    }

    fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            kill_group(process.id());
            let _ = process.wait();
        }
    }

    fn run(&mut self) {
        let folder = self.folder.path().to_owned();
        let mut command = unprivileged(&programs().join("postgres"), &folder);
        command
            .args(["-D", "data", "-h", "127.0.0.1", "-p", &self.address.port().to_string(), "-k", ""])
            .args(["-c", "max_connections=60", "-c", "shared_buffers=16MB"])
            .args(self.settings.iter().map(|setting| format!("--{setting}")))
            .stdout(Stdio::null())
            .stderr(log(self.folder.path()))
            .process_group(0);
        until_it_answers(&folder, || {
            // The processes of a killed server leave its group and end a moment later. Until then, a new server refuses to start.
            if self.process.as_mut().is_none_or(|process| matches!(process.try_wait(), Ok(Some(_)))) {
                self.process = Some(command.spawn().expect("postgres"));
            }
            self.try_ask("SELECT 1").is_some()
        });
    }

    fn start_with_tls() -> Postgres {
        let mut server = Postgres::start();
        certify(server.folder());
        server.restart_with_certificate("server", &[]);
        server
    }

    fn tls_url(&self, host: &str) -> String {
        format!("postgres://mqtt@{host}:{}/postgres?sslmode=verify-full", self.address.port())
    }

    fn ca_file(&self) -> PathBuf {
        self.folder.path().join("authority.crt")
    }

    fn set_full(&self, is_full: bool) {
        // What the server says when its disk is full.
        self.ask(match is_full {
            true => {
                "CREATE FUNCTION mqtt_broker.refuse() RETURNS trigger LANGUAGE plpgsql AS
                     $$ BEGIN RAISE 'could not extend file' USING ERRCODE = 'disk_full'; END $$;
                 CREATE TRIGGER refuse BEFORE INSERT ON mqtt_broker.pieces
                     FOR EACH ROW EXECUTE FUNCTION mqtt_broker.refuse()"
            }
            false => "DROP FUNCTION mqtt_broker.refuse() CASCADE",
        });
    }
}

impl Postgres {
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Starts it again with TLS, by `NAME.crt` and `NAME.key` in its folder, and with further settings.
    pub fn restart_with_certificate(&mut self, name: &str, more: &[&str]) {
        self.kill();
        let key = self.folder().join(format!("{name}.key"));
        std::fs::set_permissions(&key, std::fs::Permissions::from_mode(0o600)).expect("a private key");
        let owner = std::fs::metadata(self.folder().join("data")).expect("its data");
        chown(&key, Some(owner.uid()), Some(owner.gid())).expect("a key to give away");
        self.settings =
            vec!["ssl=on".to_owned(), format!("ssl_cert_file=../{name}.crt"), format!("ssl_key_file=../{name}.key")];
        self.settings.extend(more.iter().map(ToString::to_string));
        self.run();
    }

    /// Copies the data of the running server.
    pub fn back_up(&self) {
        let mut command = unprivileged(&programs().join("pg_basebackup"), self.folder());
        let copied =
            command.args(["--pgdata=backup", "--checkpoint=fast", "--no-sync", "-d", &self.own_url()]).output();
        let copied = copied.expect("pg_basebackup");
        assert!(copied.status.success(), "{}", String::from_utf8_lossy(&copied.stderr));
    }

    /// Starts a server that follows this one.
    pub fn start_standby(&self) -> Postgres {
        let folder = tempfile::tempdir().expect("a folder");
        let mut command = unprivileged(&programs().join("pg_basebackup"), folder.path());
        let copied = command.args(["-D", "data", "-R", "-N", "-c", "fast", "-d", &self.own_url()]).output();
        assert!(copied.as_ref().is_ok_and(|copied| copied.status.success()), "{copied:?}");
        let mut standby = Postgres { folder, address: free_address(), process: None, settings: Vec::new() };
        standby.run();
        standby
    }

    /// Kills the server, and starts it with that copy.
    pub fn restore(&mut self) {
        self.kill();
        let lost = tempfile::tempdir_in(self.folder()).expect("a folder");
        std::fs::rename(self.folder().join("data"), lost.path().join("data")).expect("its data");
        std::fs::rename(self.folder().join("backup"), self.folder().join("data")).expect("a backup");
        self.run();
    }

    /// Changes a setting of the running server, and waits until new connections have it.
    pub fn set(&self, name: &str, value: &str) {
        self.ask(&format!("ALTER SYSTEM SET {name} = '{value}'"));
        self.ask("SELECT pg_reload_conf()");
        until_it_answers(self.folder(), || self.ask(&format!("SHOW {name}")) == value);
    }

    pub fn own_url(&self) -> String {
        <Postgres as Server>::url(self.address)
    }

    /// The answer to a statement, as text.
    #[track_caller]
    pub fn ask(&self, statement: &str) -> String {
        self.try_ask(statement).unwrap_or_else(|| panic!("refused: {statement}"))
    }

    fn try_ask(&self, statement: &str) -> Option<String> {
        psql(&self.own_url(), statement)
    }
}

/// The answer to a statement; `None` if it fails.
pub fn psql(url: &str, statement: &str) -> Option<String> {
    // The `psql` in `PATH` is a script in Perl, which takes longer than the statement.
    let asked = Command::new(programs().join("psql"))
        .args(["-XAtq", "-v", "ON_ERROR_STOP=1", "-d", url, "-c", statement])
        .output();
    let asked = asked.expect("psql");
    asked.status.success().then(|| String::from_utf8_lossy(&asked.stdout).trim().to_owned())
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.kill();
    }
}

pub struct Redis {
    folder: tempfile::TempDir,
    address: SocketAddr,
    /// The address for encrypted connections.
    tls: Option<SocketAddr>,
    process: Option<Child>,
}

impl Redis {
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// With a setting that weakens what it promises, or none.
    pub fn start_with(weaker: &[&str]) -> Redis {
        let folder = tempfile::tempdir().expect("a folder");
        let mut server = Redis { folder, address: free_address(), tls: None, process: None };
        server.run_with(weaker);
        server
    }

    /// Sets `maxmemory` a little below the memory that the server uses.
    pub fn limit_to_what_it_uses(&self) {
        let mut stream = TcpStream::connect(self.address).expect("a connection");
        stream.write_all(b"INFO memory\r\n").expect("a request");
        let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
        let used: Option<u64> = lines.find_map(|line| line.strip_prefix("used_memory:")?.trim().parse().ok());
        let limit = used.expect("used_memory") / 100 * 97;
        assert_eq!(self.ask(&format!("CONFIG SET maxmemory {limit}")).as_deref(), Some("+OK"));
    }

    /// What it answers to a command.
    pub fn ask(&self, command: &str) -> Option<String> {
        let mut stream = TcpStream::connect(self.address).ok()?;
        stream.write_all(format!("{command}\r\n").as_bytes()).ok()?;
        let mut answer = String::new();
        BufReader::new(stream).read_line(&mut answer).ok()?;
        Some(answer.trim_end().to_owned())
    }

    pub fn run_with(&mut self, weaker: &[&str]) {
        let process = Command::new("redis-server")
            .args(["--bind", "127.0.0.1", "--port", &self.address.port().to_string(), "--save", ""])
            .args(["--appendonly", "yes", "--appendfsync", "always"])
            .args(weaker)
            .args(self.tls.iter().flat_map(|tls| {
                let files =
                    ["--tls-cert-file", "server.crt", "--tls-key-file", "server.key", "--tls-auth-clients", "no"];
                let port = ["--tls-port".to_owned(), tls.port().to_string()];
                files.into_iter().map(str::to_owned).chain(port)
            }))
            .current_dir(self.folder.path())
            .stdin(Stdio::null())
            .stdout(log(self.folder.path()))
            .spawn();
        self.process = Some(process.expect("redis-server: install Debian's package of that name"));
        until_it_answers(self.folder.path(), || self.ask("PING").as_deref() == Some("+PONG"));
    }
}

impl Server for Redis {
    fn start() -> Redis {
        Redis::start_with(&[])
    }

    fn address(&self) -> SocketAddr {
        self.address
    }

    fn url(address: SocketAddr) -> String {
        format!("redis://{address}")
    }

    fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }

    fn run(&mut self) {
        self.run_with(&[]);
    }

    fn start_with_tls() -> Redis {
        let mut server = Redis::start();
        server.kill();
        certify(server.folder.path());
        server.tls = Some(free_address());
        server.run();
        server
    }

    fn tls_url(&self, host: &str) -> String {
        format!("rediss://{host}:{}", self.tls.expect("one with TLS").port())
    }

    fn ca_file(&self) -> PathBuf {
        self.folder.path().join("authority.crt")
    }

    fn set_full(&self, is_full: bool) {
        let bytes_max = if is_full { 1 } else { 0 };
        assert_eq!(self.ask(&format!("CONFIG SET maxmemory {bytes_max}")).as_deref(), Some("+OK"));
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        self.kill();
    }
}
