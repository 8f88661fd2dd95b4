//! Moves a group whose only voter is gone from that node's log to the log of another node.
//!
//! At each moment one of the two logs has the group: the old one until it has a [tombstone](super::tombstone), with which no replica leads
//! or votes, and the new one from then on. The copy is complete and durable before. It is marked until its node knows that the tombstone is there, and
//! nobody may start a replica from a marked copy.

use std::collections::BTreeSet;
use std::io;

use bytes::Bytes;
use mqtt_model::identity::{NodeId, NodeIncarnation};
use mqtt_storage::GroupLog;
use openraft::EntryPayload;
use serde::{Deserialize, Serialize};

use super::log::{PURGED, VOTE, decode_entry, durably};
use super::queue_segments::is_damage;
use super::raft::SnapshotMeta;
use super::state_machine::Position;
use super::survivor::{RECOVERY, be_sole_voter, last_position, read_next};
use super::tombstone::{Removal, TOMBSTONE, Tombstone, bury, erase};
use super::wire::{decode, encode};

/// Key of the mark.
const COPY: u8 = 6;

/// The mark of a copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Copy {
    /// The node that had the group, in its last incarnation.
    pub from: NodeIncarnation,
    /// The name of that node.
    pub name: String,
    /// The position of the configuration that makes the new node the only voter; `None` while the copy is not complete.
    pub configuration: Option<Position>,
    /// The tombstone that the new log had before.
    tombstone: Bytes,
}

/// The mark of this log, if it has one.
///
/// # Errors
/// When the mark can't be read.
pub fn marked_copy(log: &GroupLog) -> io::Result<Option<Copy>> {
    log.load(COPY).filter(|bytes| !bytes.is_empty()).map(|bytes| decode("mark of a copy", &bytes)).transpose()
}

/// Whether the log ends with a configuration of which `node` is the only voter: then it has everything that was ever committed.
///
/// # Errors
/// When the log or the snapshot can't be read.
pub async fn is_only_voter(log: &GroupLog, node: NodeId) -> io::Result<bool> {
    if last_position(log).await?.is_none() {
        return Ok(false);
    }
    let mut voters: Vec<BTreeSet<u64>> = Vec::new();
    if let Some(reader) = log.read_snapshot().await? {
        let meta: SnapshotMeta = decode("snapshot meta", reader.meta())?;
        voters.clone_from(meta.last_membership.membership().get_joint_config());
    }
    let mut next = log.first_index();
    while let Some(read) = read_next(log, &mut next).await? {
        for (index, bytes) in &read {
            if let EntryPayload::Membership(membership) = decode_entry(*index, bytes)?.payload {
                voters.clone_from(membership.get_joint_config());
            }
        }
    }
    Ok(voters == [BTreeSet::from([node.0])])
}

/// Moves the group to the log of `heir`, which becomes its only voter. No replica may run on either log, and the old one must have
/// been [the only voter's](is_only_voter).
///
/// # Errors
/// When a log can't be read or written. The copy may then be marked: see [`has_handed_over`].
pub async fn hand_over(
    old: &GroupLog,
    new: &GroupLog,
    heir: NodeId,
    from: NodeIncarnation,
    name: &str,
) -> io::Result<()> {
    let tombstone = new.load(TOMBSTONE).unwrap_or_default();
    let mut copy = Copy { from, name: name.to_owned(), configuration: None, tombstone };
    new.erase(Some((COPY, encode(&copy)))).await?;
    if let Some(mut reader) = old.read_snapshot().await? {
        copy_segments(old, new).await?;
        let mut writer = new.begin_snapshot(reader.meta().clone())?;
        while let Some(block) = reader.next().await? {
            writer.write(vec![block]).await?;
        }
        writer.finish().await?;
    }
    for key in [VOTE, PURGED, RECOVERY] {
        if let Some(value) = old.load(key) {
            new.save(key, value).await?;
        }
    }
    let mut next = old.first_index();
    while let Some(read) = read_next(old, &mut next).await? {
        durably(|done| new.append(read, done)).await?;
    }
    let configuration = be_sole_voter(new, heir, 0).await?;
    copy.configuration = Some(configuration);
    new.save(COPY, encode(&copy)).await?;
    let removal = Removal { configuration, term: configuration.term, leader: heir };
    bury(old, removal).await?;
    keep_copy(new).await?;
    if let Err(error) = erase(old, removal).await {
        // The node does it when it is back, as with any replica that has moved away.
        tracing::debug!(group = %old.id(), %error, "the old log of a group that was taken over is not erased yet");
    }
    Ok(())
}

/// Copies all queue segments, since only the state knows which of them its snapshot names.
async fn copy_segments(old: &GroupLog, new: &GroupLog) -> io::Result<()> {
    let (from, to) = (old.queue_segments(), new.queue_segments());
    for id in from.list() {
        match from.read(id, std::slice::from_ref(&(0..id.bytes))).await {
            Ok(content) => to.write(id, &content.concat()).await?,
            // The group is no worse off than it was: it stops if it ever needs this one.
            Err(error) if is_damage(&error) => {
                tracing::error!(group = %old.id(), %error, "a queue segment of a group that is taken over is lost");
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Whether the log has the tombstone of a group that was copied from it and given this configuration.
///
/// # Errors
/// When the tombstone can't be read.
pub fn has_handed_over(log: &GroupLog, configuration: Position) -> io::Result<bool> {
    Ok(Tombstone::read(log)?.is_some_and(|tombstone| tombstone.removed_at == configuration))
}

/// The old log [has handed over](has_handed_over) the group: the copy is the group now.
///
/// # Errors
/// When the log can't be written.
pub async fn keep_copy(log: &GroupLog) -> io::Result<()> {
    log.save(COPY, Bytes::new()).await
}

/// The old log still has the group, and may have advanced since.
///
/// # Errors
/// When the log can't be written.
pub async fn drop_copy(log: &GroupLog, copy: Copy) -> io::Result<()> {
    log.erase(Some((TOMBSTONE, copy.tombstone))).await
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;
    use std::time::Duration;

    use mqtt_model::identity::{GroupId, Incarnation};
    use mqtt_storage::{Crash, Faults, Log, Options, SimulatedDisk};
    use openraft::entry::RaftEntry as _;

    use super::*;
    use crate::raft::{Command, Entry, LogId, Membership};

    const OLD: NodeId = NodeId(1);
    const HEIR: NodeId = NodeId(2);
    const COMMANDS: std::ops::RangeInclusive<u64> = 1..=30;

    async fn open(disk: &SimulatedDisk, node: NodeId) -> GroupLog {
        let options = Options { identity: node.0, limits: Default::default() };
        let (log, recovered) = Log::open(Rc::new(disk.clone()), options).await.expect("a log");
        assert_eq!((&recovered.damaged[..], recovered.unattributed), (&[][..], None));
        log.group(GroupId(3))
    }

    /// A group of one voter with a snapshot and entries after it.
    async fn fill(log: &GroupLog) {
        let configuration = be_sole_voter(log, OLD, 0).await.expect("a configuration");
        let id = |index| LogId::new_term_index(configuration.term, index);
        let command = |index: u64| encode(&Entry::new(id(index), EntryPayload::Normal(Command(vec![7; 99].into()))));
        durably(|done| log.append(COMMANDS.map(|index| (index, command(index))), done)).await.expect("entries");
        let alone = openraft::Membership::new_with_defaults(vec![BTreeSet::from([OLD.0])], [OLD.0]);
        let meta = SnapshotMeta { last_log_id: Some(id(9)), last_membership: Membership::new(Some(id(0)), alone) };
        let meta = encode(&meta);
        log.write_snapshot(meta, [Bytes::from_static(b"the state")]).await.expect("a snapshot");
        log.save(PURGED, encode(&id(5))).await.expect("a value");
        log.purge_to(5);
    }

    /// Whether everything is in this log.
    async fn has_all(log: &GroupLog) -> bool {
        let snapshot = log.read_snapshot().await.expect("no damage").expect("a snapshot").map().await.expect("sound");
        let read = log.read(0..log.next_index(), usize::MAX).await.expect("entries");
        snapshot.data == b"the state"[..] && (6..=*COMMANDS.end()).all(|index| read.iter().any(|(at, _)| *at == index))
    }

    /// Ends one of the two nodes after so many operations of its disk. Whether the group had moved by then.
    async fn is_ended_after(operations: u64, ends_heir: bool) -> bool {
        let disks = [1, 2].map(|seed| SimulatedDisk::new(seed, Faults::default()));
        let (old, new) = (open(&disks[0], OLD).await, open(&disks[1], HEIR).await);
        fill(&old).await;
        assert!(is_only_voter(&old, OLD).await.expect("a log") && !is_only_voter(&old, HEIR).await.expect("a log"));
        disks[usize::from(ends_heir)].halt_after(operations);
        let from = NodeIncarnation { node: OLD, incarnation: Incarnation(1) };
        let moved = hand_over(&old, &new, HEIR, from, "old");
        let moved = tokio::time::timeout(Duration::from_secs(9), moved).await.is_ok_and(|moved| moved.is_ok());

        let (old, new) =
            (open(&disks[0].crash(Crash::Kill), OLD).await, open(&disks[1].crash(Crash::Kill), HEIR).await);
        let mark = marked_copy(&new).expect("a mark");
        let has_moved = match &mark {
            None => last_position(&new).await.expect("a log").is_some(),
            Some(copy) => copy.configuration.is_some_and(|at| has_handed_over(&old, at).expect("a tombstone")),
        };
        let old_leads = last_position(&old).await.expect("a log").is_some();
        assert!(old_leads != has_moved, "after {operations} operations: one of the two has the group; {mark:?}");
        assert!(has_all(if has_moved { &new } else { &old }).await, "after {operations} operations: {mark:?}");
        if let Some(copy) = mark.filter(|_| !has_moved) {
            drop_copy(&new, copy).await.expect("dropped");
            assert!(marked_copy(&new).expect("no mark").is_none() && new.next_index() == 0);
        }
        moved
    }

    #[test]
    fn k1_whenever_a_node_ends_one_of_the_two_logs_has_the_whole_group() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
        tokio::task::LocalSet::new().block_on(&runtime.expect("a runtime"), async {
            for ends_heir in [true, false] {
                let mut operations = 1;
                while !is_ended_after(operations, ends_heir).await {
                    operations += 1;
                }
                assert!(operations > 3, "it was ended in between: {operations}");
            }
        });
    }
}
