//! `mqtt-broker ctl backup`: takes a backup through the admin API, or reads, restores, lists or removes backups.

pub(crate) mod bar;
mod brokers;
mod captures;
mod interruption;
mod list;
mod partial;
mod pipe;
mod place;
mod report;
mod restore;
mod s3;
mod take;

use std::io::{self, Write as _};
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use mqtt_backup::Keys;
use mqtt_backup::identity_file;

use self::place::{Place, Stored};
use self::report::Report;
use crate::flags::{BackupAction, BackupArguments, CtlArguments};
use crate::locator::Locator;
use crate::output::{answer, say};

pub(super) fn run(asked: &CtlArguments, locator: &Locator, arguments: &BackupArguments) -> Result<()> {
    let done = interruption::during(arguments.summary.clone(), || act(locator, arguments));
    let saved = arguments.summary.as_ref().map_or(Ok(()), |file| report::save(file, &done));
    let report = done?;
    let text = answer(asked, &report.json, || report.text.clone());
    let said = if report.is_beside_backup { Ok(io::stderr().write_all(text.as_bytes())?) } else { say(&text) };
    saved.and(said)
}

fn act(locator: &Locator, arguments: &BackupArguments) -> Result<Report> {
    let writes = matches!(arguments.action, None | Some(BackupAction::Pack { .. }));
    ensure!(writes || !arguments.verify, "--verify is for a backup that is being written; use `backup verify`");
    let keys = identity_file::read(arguments.identity.as_deref())?;
    match &arguments.action {
        None => {
            let file = arguments.file.as_ref().context("name a file for the backup")?;
            write(file, arguments, keys, |place, keys| take::run(locator, place, keys))
        }
        Some(BackupAction::Pack { file }) => write(file, arguments, keys, |place, keys| {
            place.write(keys, |output| mqtt_backup::pack(io::stdin().lock(), output))
        }),
        Some(BackupAction::Inspect { file }) => Ok(Report::of(&Place::parse(file)?.scan(&keys)?)),
        Some(BackupAction::Verify { file }) => Ok(Report::of(&Place::parse(file)?.verify(&keys)?)),
        Some(BackupAction::Restore { file }) => restore::run(locator, &Place::parse(file)?.lasting()?, &keys),
        Some(BackupAction::Delete { file }) => {
            let place = Place::parse(file)?;
            Ok(Report::of_deletion(&place.to_string(), place.delete(&keys)?))
        }
        Some(BackupAction::List { place }) => list::run(place, &keys),
    }
}

fn write(
    file: &Path,
    arguments: &BackupArguments,
    mut keys: Keys,
    fill: impl FnOnce(&Place, &Keys) -> Result<Stored>,
) -> Result<Report> {
    let place = Place::parse(file)?;
    let is_beside_backup = matches!(place, Place::Standard);
    ensure!(!(arguments.verify && is_beside_backup), "--verify cannot read standard output again; name a file");
    for (number, recipient) in (1..).zip(&arguments.recipient) {
        keys.add_recipient(recipient).with_context(|| format!("recipient {number}"))?;
    }
    if arguments.verify {
        keys.add_own_identity();
    }
    let written = fill(&place, &keys)?;
    let report = Report { is_beside_backup, ..Report::of(&written) };
    if !arguments.verify {
        return Ok(report);
    }
    let read = place.verify(&keys).context("the backup is written, but not verified")?;
    ensure!(
        read.summary.fingerprint == written.summary.fingerprint,
        "{place} has been replaced meanwhile; give each backup its own name"
    );
    Ok(report.with("verified", "it was read again and verified"))
}
