//! The captures of this node's replicas, for the backups that are being taken.

use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;

use mqtt_model::identity::ShardId;
use mqtt_replication::{Capture, LocalFuture};
use mqtt_shard::backup::{CaptureAnswer, CaptureRequest, Failure};
use tokio::time::Instant;

use crate::host::replicas::Replicas;
use crate::limits::{BACKUPS_MAX, CAPTURE_IDLE_MAX, CAPTURE_LAG_ENTRIES_MAX, CAPTURE_PART_BYTES};

/// The backups by their numbers.
#[derive(Default)]
pub(super) struct Captures(BTreeMap<u64, Backup>);

struct Backup {
    shards: BTreeMap<ShardId, Rc<Capture>>,
    asked_at: Instant,
}

type Answer = Result<CaptureAnswer, Failure>;

impl Captures {
    /// Called at intervals: ends the captures of a program that has gone.
    pub(super) fn tick(&mut self) {
        self.0.retain(|_, backup| backup.asked_at.elapsed() < CAPTURE_IDLE_MAX && !backup.shards.is_empty());
    }

    pub(super) fn answer(&mut self, replicas: &Replicas, number: u64, request: CaptureRequest) -> LocalFuture<Answer> {
        self.0.entry(number).and_modify(|backup| backup.asked_at = Instant::now());
        let answer = match request {
            CaptureRequest::Begin(shard, next_index) => self.begin(replicas, number, shard, next_index),
            CaptureRequest::Snapshot(shard, offset) => {
                let capture = self.of(number, shard);
                return Box::pin(async move {
                    Ok(CaptureAnswer::Parts(vec![capture?.snapshot_from(offset).await.map_err(unreadable(shard))?]))
                });
            }
            CaptureRequest::Entries(shard, range) => {
                let capture = self.of(number, shard);
                return Box::pin(async move {
                    let (commands, next) =
                        capture?.entries(range, CAPTURE_PART_BYTES).await.map_err(unreadable(shard))?;
                    Ok(CaptureAnswer::Entries(commands, next))
                });
            }
            CaptureRequest::Segment(shard, id, ranges) => {
                let capture = self.of(number, shard);
                return Box::pin(async move {
                    if ranges.iter().map(|range| range.len() as u64).sum::<u64>() > u64::from(id.bytes) {
                        return Err(Failure::Final(format!(
                            "the ranges are more than the {} bytes of the segment",
                            id.bytes
                        )));
                    }
                    capture?.segment(id, ranges).await.map(CaptureAnswer::Parts).map_err(unreadable(shard))
                });
            }
            CaptureRequest::Release { logs, shards_below } => {
                if let Some(backup) = self.0.get_mut(&number) {
                    backup.shards.retain(|shard, _| shard.0 >= shards_below);
                    backup.shards.values().filter(|_| logs).for_each(|capture| capture.release_log());
                }
                Ok(CaptureAnswer::Parts(Vec::new()))
            }
        };
        Box::pin(std::future::ready(answer))
    }

    fn begin(&mut self, replicas: &Replicas, number: u64, shard: ShardId, next_index: u64) -> Answer {
        self.tick();
        if self.0.len() >= BACKUPS_MAX && !self.0.contains_key(&number) {
            // Those of a killed program expire soon.
            return Err(Failure::Temporary(format!("{BACKUPS_MAX} backups are being taken; wait until one has ended")));
        }
        let group = replicas.group(shard).filter(|group| {
            // A snapshot from the leader would replace the captured log.
            !group.has_failed()
                && group.arriving().total == 0
                && group.next_to_apply().saturating_add(CAPTURE_LAG_ENTRIES_MAX) >= next_index
        });
        let missing = || Failure::Temporary(format!("the node has no replica of shard {} that is in sync", shard.0));
        let capture = group.ok_or_else(missing)?.capture();
        let backup = self.0.entry(number).or_insert(Backup { shards: BTreeMap::new(), asked_at: Instant::now() });
        // The first one stays: the answer to a repeated request must not outdate an earlier answer.
        let capture = backup.shards.entry(shard).or_insert(Rc::new(capture));
        Ok(CaptureAnswer::Begun { snapshot_bytes: capture.snapshot_bytes(), next_index: capture.next_index() })
    }

    fn of(&self, number: u64, shard: ShardId) -> Result<Rc<Capture>, Failure> {
        self.0.get(&number).and_then(|backup| backup.shards.get(&shard)).cloned().ok_or_else(|| {
            let (shard, seconds) = (shard.0, CAPTURE_IDLE_MAX.as_secs());
            Failure::Final(format!(
                "the node that had shard {shard} for this backup has restarted, or was not asked for {seconds} s; take the backup again"
            ))
        })
    }
}

fn unreadable(shard: ShardId) -> impl Fn(io::Error) -> Failure {
    move |error| Failure::Final(format!("shard {} cannot be read: {error}; take the backup again", shard.0))
}
