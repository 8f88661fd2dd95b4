//! Takes and restores backups through the admin API.

use std::cell::{Cell, RefCell};
use std::io::{self, ErrorKind, Write};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use mqtt_backup::{Limits, Summary};
use mqtt_model::encoding::encoded;
use mqtt_runtime::bounded_file;
use mqtt_shard::backup::{BackupRequest, Failure, RestoreAnswer, RestoreRequest};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::runtime::Runtime;
use tokio::time::Instant;

use super::bar::Bar;
use super::place::Place;
use super::report::Report;
use crate::cli::admin_client::Refusal;
use crate::cli::ctl::one_that_answers;
use crate::cli::{AdminAccess, AdminClient};
use crate::limits::VALUE_FILE_BYTES_MAX;

/// A restore fails once no broker has carried out a request for so long.
const RESTORE_OUTAGE_MAX: Duration = Duration::from_secs(600);

#[expect(clippy::disallowed_methods, reason = "what is random in a process begins here")]
pub(super) fn take(access: &AdminAccess, output: &mut dyn Write, folder: &Path) -> Result<Summary> {
    let broker = one_that_answers(AdminClient::all(access)?)?;
    // A wrong address or token is told at once; later failures are waited out.
    broker.ask("GET", "/api/v1/node", &Value::Null)?;
    let ask = async |request: BackupRequest| {
        let is_part = matches!(request, BackupRequest::Capture { .. });
        post(&broker, if is_part { "/api/v1/backup/parts" } else { "/api/v1/backup" }, &request)
    };
    let mut bar = Bar::default();
    runtime()?.block_on(mqtt_backup::take(&ask, rand::random(), folder, output, |done, all| bar.show(done, all)))
}

pub(super) fn restore(access: &AdminAccess, place: &Place) -> Result<Report> {
    // What is wrong with the place or the cluster is told before the waiting and the reading, which may both take long.
    place.check_lasting()?;
    place.read(|input, _| mqtt_backup::Reader::open(input).map(drop))?;
    let (brokers, runtime) = (Brokers::new(access)?, runtime()?);
    let ask = async |request: RestoreRequest| brokers.ask(&request);
    let answer = runtime.block_on(mqtt_backup::insist(&ask, RestoreRequest::Restored))?;
    let RestoreAnswer::Restored(restored) = answer else { bail!("the node has answered {answer:?}") };
    if let Some(restored) = restored {
        let summary = place.read(|input, progress| mqtt_backup::scan(input, progress))?;
        let other = "this cluster has been restored from another backup; only a new one can take";
        ensure!(summary.fingerprint == restored, "{other} {place}");
        let line = "the cluster has been restored from it before; nothing was changed";
        return Ok(Report::of(&summary).with("restored_before", line));
    }
    let summary = place.verify()?;
    // The cluster keeps limits that it has of its own.
    place.read(|input, progress| {
        runtime.block_on(mqtt_backup::restore(&ask, input, &summary, Limits::OfBackup, progress))
    })?;
    Ok(Report::of(&summary).with("restored", "the cluster is restored from it"))
}

/// The brokers of a restore. They may not be up yet, or come back at other addresses.
struct Brokers<'a> {
    access: &'a AdminAccess,
    /// The last is asked until it fails. Without any, the names are looked up again.
    known: RefCell<Vec<AdminClient>>,
    failing_since: Cell<Option<Instant>>,
}

impl Brokers<'_> {
    fn new(access: &AdminAccess) -> Result<Brokers<'_>> {
        if let Some(file) = &access.token_file {
            bounded_file::read_to_string(file, VALUE_FILE_BYTES_MAX).with_context(|| file.display().to_string())?;
        }
        Ok(Brokers { access, known: RefCell::default(), failing_since: Cell::default() })
    }

    fn ask(&self, request: &RestoreRequest) -> Result<RestoreAnswer, Failure> {
        let since = self.failing_since.take().unwrap_or_else(Instant::now);
        match self.ask_one(request) {
            Err(Failure::Temporary(why)) if since.elapsed() >= RESTORE_OUTAGE_MAX => Err(Failure::Final(format!(
                "the restore has stood still for {} minutes: {why}; it resumes if it is run again",
                RESTORE_OUTAGE_MAX.as_secs() / 60
            ))),
            Err(failure) => {
                self.failing_since.set(Some(since));
                Err(failure)
            }
            answer => answer,
        }
    }

    fn ask_one(&self, request: &RestoreRequest) -> Result<RestoreAnswer, Failure> {
        let mut known = self.known.borrow_mut();
        if known.is_empty() {
            *known = self.look_up()?;
        }
        let broker = known.pop().ok_or_else(|| Failure::Temporary("no broker has an address".to_owned()))?;
        let answer = post(&broker, "/api/v1/restore", request)?;
        known.push(broker);
        Ok(answer)
    }

    /// The brokers whose names have an address now.
    fn look_up(&self) -> Result<Vec<AdminClient>, Failure> {
        let one = |name: &String| AdminAccess { admin: vec![name.clone()], ..self.access.clone() };
        let mut each: Vec<AdminAccess> = self.access.admin.iter().map(one).collect();
        if each.is_empty() {
            each.push(self.access.clone());
        }
        let (mut found, mut unknown) = (Vec::new(), None);
        for access in &each {
            match AdminClient::all(access) {
                Ok(brokers) => found.extend(brokers),
                Err(error)
                    if error.downcast_ref().is_some_and(|io: &io::Error| io.kind() != ErrorKind::InvalidInput) =>
                {
                    unknown = Some(Failure::Temporary(format!("{error:#}")));
                }
                Err(error) => return Err(Failure::Final(format!("{error:#}"))),
            }
        }
        unknown.filter(|_| found.is_empty()).map_or(Ok(found), Err)
    }
}

fn post<A: DeserializeOwned>(broker: &AdminClient, path: &str, request: &impl Serialize) -> Result<A, Failure> {
    let answer = broker.post_bytes(path, &encoded(request)).map_err(|error| match error.downcast_ref() {
        Some(Refusal { is_temporary: false, what }) => Failure::Final(what.clone()),
        _ => Failure::Temporary(format!("{error:#}")),
    })?;
    let unknown =
        |_| format!("the answer of {} is unknown to this release; use the program of the brokers", broker.address);
    postcard::from_bytes(&answer).map_err(unknown).map_err(Failure::Final)
}

fn runtime() -> io::Result<Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_time().build()
}
