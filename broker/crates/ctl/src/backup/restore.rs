//! Sends a backup to a cluster that awaits one.

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use mqtt_backup::{Keys, Limits};
use mqtt_shard::backup::{Failure, RestoreAnswer, RestoreRequest};
use tokio::time::Instant;

use super::brokers::Brokers;
use super::place::Place;
use super::report::Report;
use crate::brokers::runtime;
use crate::locator::Locator;

/// A restore fails once no broker has carried out a request for so long.
const OUTAGE_MAX: Duration = Duration::from_secs(600);

pub(super) fn run(locator: &Locator, place: &Place, keys: &Keys) -> Result<Report> {
    // What is wrong with the place, the key or the cluster is told before the waiting and the reading, which may both take long.
    place.read(keys, |input, _| Ok(mqtt_backup::Reader::open(input)?.summary()))?;
    let (brokers, runtime, failing_since) = (Brokers::new(locator)?, runtime()?, Cell::default());
    let ask = async |request: RestoreRequest| ask(&brokers, &failing_since, &request);
    let answer = runtime.block_on(mqtt_backup::insist(&ask, RestoreRequest::Restored))?;
    let RestoreAnswer::Restored(restored) = answer else { bail!("the node has answered {answer:?}") };
    if let Some(restored) = restored {
        let stored = place.scan(keys)?;
        let other = "this cluster has been restored from another backup; only a new one can take";
        ensure!(stored.summary.fingerprint == restored, "{other} {place}");
        let line = "the cluster has been restored from it before; nothing was changed";
        return Ok(Report::of(&stored).with("restored_before", line));
    }
    let summary = place.verify(keys)?.summary;
    let stored = place.read(keys, |input, progress| {
        // The cluster keeps limits that it has of its own.
        runtime.block_on(mqtt_backup::restore(&ask, input, &summary, Limits::OfBackup, progress))?;
        Ok(summary)
    })?;
    Ok(Report::of(&stored).with("restored", "the cluster is restored from it"))
}

fn ask(
    brokers: &Brokers,
    failing_since: &Cell<Option<Instant>>,
    request: &RestoreRequest,
) -> Result<RestoreAnswer, Failure> {
    let since = failing_since.take().unwrap_or_else(Instant::now);
    match brokers.restore(request) {
        Err(Failure::Temporary(why)) if since.elapsed() >= OUTAGE_MAX => Err(Failure::Final(format!(
            "the restore has stood still for {} minutes: {why}; it resumes if it is run again",
            OUTAGE_MAX.as_secs() / 60
        ))),
        Err(failure) => {
            failing_since.set(Some(since));
            Err(failure)
        }
        answer => answer,
    }
}
