//! `mqtt-broker ctl backup`: takes a backup through the admin API, reads one, restores one, or removes one.

mod bar;
mod brokers;
mod place;
mod report;
mod s3;

use std::io::{self, Write};
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use mqtt_backup::Summary;

use self::place::Place;
use self::report::Report;
use super::{answer, say};
use crate::cli::{BackupAction, BackupArguments, CtlArguments};

pub(super) fn run(asked: &CtlArguments, arguments: &BackupArguments) -> Result<()> {
    let done = act(asked, arguments);
    let saved = arguments.summary.as_ref().map_or(Ok(()), |file| report::save(file, &done));
    let report = done?;
    let text = answer(asked, &report.json, |_| report.text.clone());
    let said = if report.is_beside_backup { Ok(io::stderr().write_all(text.as_bytes())?) } else { say(&text) };
    saved.and(said)
}

fn act(asked: &CtlArguments, arguments: &BackupArguments) -> Result<Report> {
    let writes = matches!(arguments.action, None | Some(BackupAction::Pack { .. }));
    ensure!(writes || !arguments.verify, "--verify is for a backup that is being written; use `backup verify`");
    match &arguments.action {
        None => {
            let place = Place::parse(arguments.file.as_ref().context("name a file for the backup")?)?;
            write(&place, arguments.verify, |output, folder| brokers::take(&asked.broker, output, folder))
        }
        Some(BackupAction::Pack { file }) => {
            write(&Place::parse(file)?, arguments.verify, |output, _| mqtt_backup::pack(io::stdin().lock(), output))
        }
        Some(BackupAction::Inspect { file }) => {
            Ok(Report::of(&Place::parse(file)?.read(|input, progress| mqtt_backup::scan(input, progress))?))
        }
        Some(BackupAction::Verify { file }) => Ok(Report::of(&Place::parse(file)?.verify()?)),
        Some(BackupAction::Restore { file }) => brokers::restore(&asked.broker, &Place::parse(file)?),
        Some(BackupAction::Delete { file }) => {
            let place = Place::parse(file)?;
            Ok(Report::of_deletion(&place.to_string(), place.delete()?))
        }
    }
}

fn write(place: &Place, verify: bool, fill: impl FnOnce(&mut dyn Write, &Path) -> Result<Summary>) -> Result<Report> {
    let is_beside_backup = matches!(place, Place::Standard);
    ensure!(!(verify && is_beside_backup), "--verify cannot read standard output again; name a file");
    let written = place.write(fill)?;
    let report = Report { is_beside_backup, ..Report::of(&written) };
    if !verify {
        return Ok(report);
    }
    let read = place.verify().context("the backup is written, but not verified")?;
    ensure!(
        read.fingerprint == written.fingerprint,
        "{place} has been replaced meanwhile; give each backup its own name"
    );
    Ok(report.with("verified", "it was read again and verified"))
}
