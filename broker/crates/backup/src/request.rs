//! A request of a restore, as a node receives it. Its records go into the logs of shards, so they are checked like those of a file.

use anyhow::{Result, ensure};
use mqtt_shard::backup::{Record, RestoreRequest};
use mqtt_shard::ban::Ban;
use mqtt_shard::limits::{MESSAGE_QUEUES_MAX, RESTORED_BANS_MAX};

use crate::lines::{BOUNDS, checked};
use crate::restore::BATCH_RECORDS;

/// Decodes and checks a request in postcard.
///
/// # Errors
/// If no restore would send it.
pub fn decode_request(body: &[u8]) -> Result<RestoreRequest> {
    let mut request: RestoreRequest = BOUNDS.postcard(body)?;
    match &mut request {
        RestoreRequest::Begin { queues, message_queues, .. } => {
            let count = message_queues.iter().filter(|queue| queue.source().is_none()).count();
            ensure!(count <= MESSAGE_QUEUES_MAX, "it has more than {MESSAGE_QUEUES_MAX} message queues");
            queues.as_ref().map(|queues| queues.check()).transpose()?;
        }
        RestoreRequest::Store(_, batch) => {
            ensure!(batch.records.len() <= BATCH_RECORDS, "it has more than {BATCH_RECORDS} records");
            ensure!(!batch.records.iter().any(multiplies), "a broadcast names a shared subscription");
            batch.records = batch.records.drain(..).map(checked).collect::<Result<_>>()?;
        }
        RestoreRequest::Bans(bans) => {
            ensure!(bans.len() <= RESTORED_BANS_MAX, "it has more than {RESTORED_BANS_MAX} bans");
            *bans = bans.drain(..).map(Ban::checked).collect::<Result<_, _>>()?;
        }
        RestoreRequest::Complete(_) | RestoreRequest::Restored => {}
    }
    Ok(request)
}

/// Whether a shard would copy the record's message for several of its receivers.
fn multiplies(record: &Record) -> bool {
    matches!(record, Record::Broadcast(broadcast) if broadcast.receivers.iter().any(|to| to.shared.is_some()))
}
