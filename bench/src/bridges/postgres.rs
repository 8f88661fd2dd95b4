//! Debian's PostgreSQL with its default settings, under which a commit waits for the disk.

use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tokio::runtime::Runtime;
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

use super::contender::Destination;
use super::drain::Target;
use super::readings::{Counts, DEVICES, FIRST_MS};
use crate::backlog::usage;
use crate::broker;
use crate::running::Running;

/// The server refuses to run as root.
const NOBODY: u32 = 65_534;
const ANSWER_MAX: Duration = Duration::from_secs(120);

/// The running server; it stops when this is dropped.
pub(super) struct Postgres {
    connection: Connection,
    running: Running,
}

/// The table of one contender.
pub(super) struct Table<'a> {
    server: &'a Postgres,
    name: String,
}

/// A table with a row for each topic.
pub(super) struct LatestValues<'a>(Table<'a>);

struct Connection {
    client: Client,
    runtime: Runtime,
}

impl Postgres {
    pub(super) fn start() -> Result<Postgres> {
        let (folder, address) = (tempfile::tempdir()?, SocketAddr::from(([127, 0, 0, 1], broker::free_port()?)));
        let made = command("initdb", folder.path())?
            .args(["--pgdata=data", "--username=bench", "--auth=trust", "--encoding=UTF8", "--no-sync"])
            .output()?;
        ensure!(made.status.success(), "initdb: {}", String::from_utf8_lossy(&made.stderr));
        let mut server = command("postgres", folder.path())?;
        server.args(["-D", "data", "-h", "127.0.0.1", "-k", "", "-p", &address.port().to_string()]);
        // Its transactions would look like progress, and it would work on one contender's table in the other's turn.
        server.arg("--autovacuum=off");
        let mut running = Running::spawn("PostgreSQL", vec![server], vec![address], folder)?;
        running.wait_until_all_accept("PostgreSQL", |address| Connection::open(address).map(drop))?;
        Ok(Postgres { connection: Connection::open(address)?, running })
    }

    /// Creates a table without an index, and writes out what an earlier contender has left in memory.
    pub(super) fn create_table(&self, name: &str) -> Result<Table<'_>> {
        self.connection.ask(&format!(
            "CREATE TABLE {name} (time timestamptz, topic text, seq float8, temp float8, humidity float8, pressure float8, \
             status text, trace text)"
        ))?;
        self.connection.ask("CHECKPOINT")?;
        Ok(Table { server: self, name: name.into() })
    }

    /// The same with the topic as the primary key.
    pub(super) fn create_latest_values(&self, name: &str) -> Result<LatestValues<'_>> {
        let table = self.create_table(name)?;
        self.connection.ask(&format!("ALTER TABLE {name} ADD PRIMARY KEY (topic)"))?;
        Ok(LatestValues(table))
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // After SIGKILL, its shared memory would stay.
        if let Ok(mut stop) = command("pg_ctl", self.running.folder()) {
            let _ = stop.args(["stop", "--pgdata=data", "--mode=immediate"]).output();
        }
    }
}

impl Table<'_> {
    /// The numbers of its messages, from `first` on.
    pub(super) fn numbers_from(&self, first: usize) -> Result<Vec<u64>> {
        self.server.connection.ask(&format!("SELECT seq::bigint FROM {} WHERE seq >= {first}", self.name))
    }
}

impl Target for Table<'_> {
    fn destination(&self) -> Destination {
        Destination::Postgres(url(self.server.running.nodes[0]))
    }

    fn cpu_time(&self) -> Result<Duration> {
        usage::cpu_time(self.server.running.process_id(0))
    }

    /// The transactions that have written and ended.
    fn progress(&self) -> Result<u64> {
        let ended = self.server.connection.ask(
            "SELECT pg_snapshot_xmax(now)::text::bigint - (SELECT count(*) FROM pg_snapshot_xip(now)) FROM pg_current_snapshot() now",
        )?;
        ended.first().copied().context("no snapshot")
    }

    fn count(&self, messages: u32) -> Result<Counts> {
        let is_right = format!(
            "readings IS NOT NULL AND seq >= 0 AND seq < {messages} AND topic = 'backlog/' || seq::bigint % {DEVICES} \
             AND time = to_timestamp({} + seq / 1000)",
            FIRST_MS / 1000
        );
        let counted = self.server.connection.ask(&format!(
            "SELECT count(*), count(*) FILTER (WHERE {is_right}), count(DISTINCT seq) FROM {} readings",
            self.name
        ))?;
        let [rows, right, different] = counted[..].try_into()?;
        ensure!(rows == right, "{} of {rows} rows lack a value, or have a wrong number, topic or time", rows - right);
        Ok(Counts { lost: u64::from(messages) - different, repeated: rows - different })
    }
}

impl Target for LatestValues<'_> {
    fn destination(&self) -> Destination {
        self.0.destination()
    }

    fn cpu_time(&self) -> Result<Duration> {
        self.0.cpu_time()
    }

    fn progress(&self) -> Result<u64> {
        self.0.progress()
    }

    /// A row stands for its message and for the earlier ones of its topic.
    fn count(&self, messages: u32) -> Result<Counts> {
        let Table { server, name } = &self.0;
        let Counts { repeated, .. } = self.0.count(messages)?;
        let passed: u64 =
            server.connection.ask(&format!("SELECT seq::bigint / {DEVICES} + 1 FROM {name}"))?.iter().sum();
        Ok(Counts { lost: u64::from(messages) - passed, repeated })
    }
}

impl Connection {
    fn open(address: SocketAddr) -> Result<Connection> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (client, socket) = runtime.block_on(tokio_postgres::connect(&url(address), NoTls))?;
        runtime.spawn(socket);
        Ok(Connection { client, runtime })
    }

    /// All values of the answer, row by row.
    fn ask(&self, statement: &str) -> Result<Vec<u64>> {
        let answer = async { tokio::time::timeout(ANSWER_MAX, self.client.simple_query(statement)).await };
        let mut numbers = Vec::new();
        for message in self.runtime.block_on(answer)?.with_context(|| statement.to_owned())? {
            if let SimpleQueryMessage::Row(row) = message {
                for column in 0..row.len() {
                    numbers.push(row.get(column).context("a value is NULL")?.parse()?);
                }
            }
        }
        Ok(numbers)
    }
}

fn url(address: SocketAddr) -> String {
    format!("postgres://bench@{address}/postgres?sslmode=disable")
}

/// A program of the newest server, which runs in `folder` as an ordinary user.
fn command(program: &str, folder: &Path) -> Result<Command> {
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let paths = versions.map(|version| version.path().join("bin").join(program));
    let path: PathBuf =
        paths.filter(|path| path.exists()).max().context("not installed: apt-get install postgresql")?;
    let mut command = Command::new(path);
    if std::fs::metadata("/proc/self")?.uid() == 0 {
        chown(folder, Some(NOBODY), Some(NOBODY))?;
        command.uid(NOBODY).gid(NOBODY);
    }
    command.current_dir(folder).env("LC_ALL", "C");
    Ok(command)
}
