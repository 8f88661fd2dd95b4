//! Takes a backup. Captures end with their node, so after such a loss it begins again, with a new cut.

use std::cell::Cell;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;

use anyhow::Result;
use mqtt_backup::{Keys, Summary};
use mqtt_runtime::note;
use mqtt_shard::backup::{BackupRequest, Failure};

use super::bar::Bar;
use super::brokers::Brokers;
use super::captures::Captures;
use super::pipe::PartlySent;
use super::place::{Place, Stored};
use crate::brokers::runtime;
use crate::locator::Locator;

/// Enough for each of three nodes to restart in turn.
const ATTEMPTS_MAX: usize = 5;

pub(super) fn run(locator: &Locator, place: &Place, keys: &Keys) -> Result<Stored> {
    let brokers = Arc::new(Brokers::new(locator)?);
    let (folder, has_begun, mut attempts) = (place.spool_folder(keys), Cell::new(false), 1);
    loop {
        let error = match place.write(keys, |output| attempt(&brokers, &has_begun, &folder, output)) {
            Ok(stored) => return Ok(stored),
            Err(error) => error,
        };
        let is_of_a_node = has_begun.get() && error.is::<Failure>() && !error.is::<PartlySent>();
        let may_succeed = is_of_a_node || matches!(place, Place::S3(object) if object.enlarge_parts());
        if !may_succeed || attempts == ATTEMPTS_MAX {
            return Err(error);
        }
        attempts += 1;
        note!("beginning again, attempt {attempts} of {ATTEMPTS_MAX}, after this: {error:#}");
    }
}

/// Sets `has_begun` once the cluster has carried out a request.
#[expect(clippy::disallowed_methods, reason = "what is random in a process begins here")]
fn attempt(brokers: &Arc<Brokers>, has_begun: &Cell<bool>, folder: &Path, output: &mut dyn Write) -> Result<Summary> {
    if !has_begun.get() {
        brokers.check()?;
    }
    let (number, mut bar) = (rand::random(), Bar::default());
    let captures = Captures::keep(brokers.clone(), number)?;
    let ask = async |request: BackupRequest| captures.ask(&request).inspect(|_| has_begun.set(true));
    runtime()?.block_on(mqtt_backup::take(&ask, number, folder, output, |done, all| bar.show(done, all)))
}
