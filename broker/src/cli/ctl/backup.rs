//! `mqtt-broker ctl backup`: takes a backup through the admin API, or reads one.

use std::fs::{self, File};
use std::io::{self, BufReader, IsTerminal as _, Read, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use mqtt_backup::Summary;
use mqtt_model::encoding::encoded;
use mqtt_runtime::progress::size;
use mqtt_shard::backup::{BackupAnswer, BackupRequest, Failure};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::table::printable;
use super::{answer, one_that_answers, say};
use crate::cli::admin_client::Refusal;
use crate::cli::{AdminClient, BackupAction, BackupArguments, CtlArguments};

/// Stands for standard input or output.
const STANDARD: &str = "-";
const BAR_WIDTH: usize = 30;

pub(super) fn run(asked: &CtlArguments, arguments: &BackupArguments) -> Result<()> {
    let (file, summary) = match &arguments.action {
        None => {
            let file = arguments.file.as_ref().context("name a file for the backup")?;
            (file, write(file, |output, folder| take(asked, output, folder))?)
        }
        Some(BackupAction::Pack { file }) => {
            (file, write(file, |output, _| mqtt_backup::pack(io::stdin().lock(), output))?)
        }
        Some(BackupAction::Inspect { file }) => {
            return say(&show(asked, &read(file, |input, read| mqtt_backup::scan(input, read))?));
        }
        Some(BackupAction::Verify { file }) => {
            return say(&show(asked, &read(file, |input, read| mqtt_backup::verify(input, read))?));
        }
    };
    match file == Path::new(STANDARD) {
        true => Ok(io::stderr().write_all(show(asked, &summary).as_bytes())?),
        false => say(&show(asked, &summary)),
    }
}

#[expect(clippy::disallowed_methods, reason = "what is random in a process begins here")]
fn take(asked: &CtlArguments, output: &mut dyn Write, folder: &Path) -> Result<Summary> {
    let broker = one_that_answers(AdminClient::all(&asked.broker)?)?;
    // A wrong address or token is told at once; later failures are waited out.
    broker.ask("GET", "/api/v1/node", &Value::Null)?;
    let (ask, mut bar) = (async |request| ask(&broker, &request), Bar::default());
    let taken = mqtt_backup::take(&ask, rand::random(), folder, output, |done, all| bar.show(done, all));
    tokio::runtime::Builder::new_current_thread().enable_time().build()?.block_on(taken)
}

fn ask(broker: &AdminClient, request: &BackupRequest) -> Result<BackupAnswer, Failure> {
    let path = if matches!(request, BackupRequest::Capture { .. }) { "/api/v1/backup/parts" } else { "/api/v1/backup" };
    let answer = broker.post_bytes(path, &encoded(request)).map_err(|error| match error.downcast_ref() {
        Some(Refusal { is_temporary: false, what }) => Failure::Final(what.clone()),
        _ => Failure::Temporary(format!("{error:#}")),
    })?;
    let unknown =
        |_| format!("the answer of {} is unknown to this release; use the program of the brokers", broker.address);
    postcard::from_bytes(&answer).map_err(unknown).map_err(Failure::Final)
}

/// Has `fill` write a backup, and gives it a folder for temporary files. A file gets its name only when it is complete and durable.
fn write(file: &Path, fill: impl FnOnce(&mut dyn Write, &Path) -> Result<Summary>) -> Result<Summary> {
    if file == Path::new(STANDARD) {
        ensure!(!io::stdout().is_terminal(), "a backup is no text; redirect the output, or name a file");
        return fill(&mut io::stdout().lock(), &std::env::temp_dir());
    }
    check_path(file)?;
    let is_replaceable = fs::metadata(file).map_or(true, |known| known.is_file());
    ensure!(is_replaceable, "{} is no ordinary file; name one, or - for standard output", file.display());
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut partial = file.as_os_str().to_owned();
    partial.push(format!(".{}.partial", std::process::id()));
    let (partial, unwritable) = (PathBuf::from(partial), || format!("cannot write {}", file.display()));
    let mut output =
        File::options().write(true).create_new(true).mode(0o600).open(&partial).with_context(unwritable)?;
    let written = fill(&mut output, folder).and_then(|summary| {
        let named = output.sync_all().and_then(|()| fs::rename(&partial, file));
        named.and_then(|()| File::open(folder)?.sync_all()).with_context(unwritable).map(|()| summary)
    });
    if written.is_err() {
        // The first error is the one that counts.
        let _ = fs::remove_file(&partial);
    }
    written
}

fn read(file: &Path, check: impl FnOnce(&mut dyn Read, &mut dyn FnMut(u64)) -> Result<Summary>) -> Result<Summary> {
    if file == Path::new(STANDARD) {
        return check(&mut io::stdin().lock(), &mut drop).context("standard input");
    }
    check_path(file)?;
    let (input, mut bar) = (File::open(file).with_context(|| file.display().to_string())?, Bar::default());
    let bytes = input.metadata()?.len();
    check(&mut BufReader::new(input), &mut |done| bar.show(done, bytes)).with_context(|| file.display().to_string())
}

fn check_path(file: &Path) -> Result<()> {
    let is_url = file.to_string_lossy().contains("://");
    ensure!(!is_url, "{}: a backup is a file; with -, pipe it to or from a program for that storage", file.display());
    Ok(())
}

fn show(asked: &CtlArguments, Summary { header, counts, bytes, .. }: &Summary) -> String {
    let time =
        jiff::Timestamp::from_second((header.time_ms / 1000) as i64).map(|time| time.to_string()).unwrap_or_default();
    let queues: Vec<&str> = header.message_queues.iter().map(|queue| &*queue.name).collect();
    let shown = json!({
        "time": time, "release": header.release, "cluster": header.cluster, "shards": header.shards, "bytes": bytes,
        "sessions": counts.sessions, "subscriptions": counts.subscriptions, "queued_messages": counts.queued_messages,
        "retained_messages": counts.retained_messages, "message_queues": queues, "stored_messages": counts.stored_messages,
    });
    answer(asked, &shown, |_| {
        format!(
            "a complete backup of {}, taken at {time} from cluster {} of release {}\n\
             sessions {}, subscriptions {}, queued messages {}, retained messages {}\n\
             message queues {}, with {} messages\n",
            size(*bytes),
            printable(header.cluster.as_deref().unwrap_or("unknown")),
            printable(&header.release),
            counts.sessions,
            counts.subscriptions,
            counts.queued_messages,
            counts.retained_messages,
            queues.len(),
            counts.stored_messages,
        )
    })
}

/// A progress bar on standard error, if that is a terminal.
#[derive(Default)]
struct Bar {
    next_at: Option<Instant>,
}

impl Bar {
    fn show(&mut self, done: u64, all: u64) {
        let now = Instant::now();
        if self.next_at.is_some_and(|at| now < at) {
            return;
        }
        self.next_at = Some(now + Duration::from_millis(100));
        let percent = (done.saturating_mul(100) / all.max(1)).min(100) as usize;
        self.draw(&format!("[{:BAR_WIDTH$}] {percent:3} %", "#".repeat(percent * BAR_WIDTH / 100)));
    }

    fn draw(&self, line: &str) {
        if self.next_at.is_some() && io::stderr().is_terminal() {
            // Nobody needs the bar.
            let _ = write!(io::stderr(), "\r\x1b[K{line}");
        }
    }
}

impl Drop for Bar {
    fn drop(&mut self) {
        self.draw("");
    }
}
