//! A replica's snapshot and log, applied to their end without a group.

use std::collections::BTreeSet;
use std::io;

use openraft::EntryPayload;

use super::log::{RaftLog, VOTE};
use super::machine::{Position, StateMachine, position};
use super::raft::{Entry, FORMAT, LogId, SnapshotMeta, decode};
use crate::identity::NodeId;
use crate::storage::GroupLog;

const READ_BYTES_MAX: usize = 1 << 20;

/// The voters of a group: one set, or two during a change of members.
pub type Voters = Vec<BTreeSet<NodeId>>;

/// The format of a log that this release has not written.
pub fn other_format(log: &GroupLog) -> Option<u8> {
    log.load(VOTE)?.first().copied().filter(|format| *format != FORMAT)
}

/// Of the last entry that [`replay`] takes into account; `None` if there is no replica.
pub async fn last_position(log: &GroupLog) -> io::Result<Option<Position>> {
    let snapshot = log.read_snapshot().await?;
    let meta = snapshot.map(|reader| decode::<SnapshotMeta>("snapshot meta", reader.meta())).transpose()?;
    let in_snapshot = meta.and_then(|meta| meta.last_log_id);
    let last = match after_snapshot(log, in_snapshot).await?.next_back() {
        Some(index) => id_at(log, index).await?,
        None => in_snapshot,
    };
    Ok(last.as_ref().map(position))
}

/// Brings an empty `state` to the end of the log, and gives the voters there.
pub async fn replay(log: &GroupLog, state: &mut impl StateMachine) -> io::Result<Voters> {
    let (mut in_snapshot, mut voters) = (None, Vec::new());
    if let Some(reader) = log.read_snapshot().await? {
        let meta: SnapshotMeta = decode("snapshot meta", reader.meta())?;
        state.restore(&reader.map().await?.data)?;
        (in_snapshot, voters) = (meta.last_log_id, meta.last_membership.membership().get_joint_config().clone());
    }
    let mut indexes = after_snapshot(log, in_snapshot).await?;
    while !indexes.is_empty() {
        let entries = log.read(indexes.clone(), READ_BYTES_MAX).await?;
        if entries.is_empty() {
            return Err(io::Error::other(format!("log entry {} is missing", indexes.start)));
        }
        for (index, bytes) in entries {
            match decode::<Entry>(&format!("log entry {index}"), &bytes)?.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(command) => state.apply(index, &command.0, &mut Vec::new()),
                EntryPayload::Membership(membership) => voters = membership.get_joint_config().clone(),
            }
            indexes.start = index + 1;
        }
    }
    Ok(voters.into_iter().map(|voters| voters.into_iter().map(NodeId).collect()).collect())
}

/// The indexes of the entries that follow a snapshot.
async fn after_snapshot(log: &GroupLog, in_snapshot: Option<LogId>) -> io::Result<std::ops::Range<u64>> {
    let from = in_snapshot.map_or(0, |id| id.index() + 1);
    let purged = RaftLog::new(log.clone()).purged()?;
    let first = log.first_index().max(purged.map_or(0, |id| id.index() + 1));
    if first > from {
        return Err(io::Error::other(format!("the snapshot that has the entries up to {} is missing", first - 1)));
    }
    // A node may have been killed after it stored its leader's snapshot, and before it removed a log that contradicts it.
    let contradicts = match in_snapshot {
        Some(last) => id_at(log, last.index()).await?.is_some_and(|id| id != last),
        None => false,
    };
    Ok(from..if contradicts { from } else { log.next_index() })
}

async fn id_at(log: &GroupLog, index: u64) -> io::Result<Option<LogId>> {
    if !(log.first_index()..log.next_index()).contains(&index) {
        return Ok(None);
    }
    let entry = log.read(index..index + 1, usize::MAX).await?.pop();
    entry.map(|(_, bytes)| Ok(decode::<Entry>(&format!("log entry {index}"), &bytes)?.log_id)).transpose()
}
