//! Messages that many sessions have: their lines, their grouping, and their restore.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use futures_util::FutureExt as _;
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{ClientId, Incarnation, NodeId, NodeIncarnation, stable_hash};
use mqtt_model::message::{Message, MessageFields, QoS};
use mqtt_shard::backup::{Failure, QueuedRecord, Record, RestoreAnswer, RestoreRequest, SessionRecord};
use mqtt_shard::message_queue::Catalog;
use mqtt_shard::{Command, Effect, Entry, Expected, Numbered, Outcome, Shard};

use super::{packed, unpacked};
use crate::grouping::Grouping;
use crate::{Header, Limits, Writer, restore, scan};

const LINES: &str = include_str!("../../../../tests/upgrades/golden/backup-2.jsonl");
const SESSIONS: usize = 120;
const MESSAGES: usize = 30;
const MESSAGE_BYTES: usize = 2_000;

fn queued(session: usize, topic: &str, bytes: usize, stored_at_ms: u64) -> QueuedRecord {
    let qos = QoS::AtLeastOnce;
    let message = MessageFields { topic: topic.into(), payload: vec![7; bytes].into(), qos, ..Default::default() };
    let (client_id, message) = (session.to_string().into(), Message::new(message));
    let (retain, identifiers, shared, number, received) = Default::default();
    QueuedRecord { client_id, message, qos, retain, identifiers, stored_at_ms, shared, number, received }
}

fn by_session(records: impl IntoIterator<Item = QueuedRecord>) -> BTreeMap<ClientId, Vec<QueuedRecord>> {
    let mut queues = BTreeMap::<_, Vec<_>>::new();
    records.into_iter().for_each(|record| queues.entry(record.client_id.clone()).or_default().push(record));
    queues
}

/// Checks that every session keeps its messages in their order.
fn grouped(records: &[QueuedRecord]) -> Vec<Record> {
    let (mut grouping, mut broadcasts) = (Grouping::default(), Vec::new());
    for record in records {
        grouping.push(record.clone());
        broadcasts.extend(std::iter::from_fn(|| grouping.pop_excess()));
    }
    broadcasts.extend(std::iter::from_fn(|| grouping.pop()));
    let copies = broadcasts.iter().flat_map(|one| one.receivers.iter().map(|to| to.clone().with(one.message.clone())));
    assert!(by_session(copies) == by_session(records.to_vec()));
    broadcasts.into_iter().map(Record::Broadcast).collect()
}

/// A broadcast, amid which each session has a command of its own. All have the same time.
fn fleet() -> Vec<QueuedRecord> {
    let of_session = |session| {
        let mut queue: Vec<_> =
            (0..MESSAGES).map(|at| queued(session, &format!("all/{at}"), MESSAGE_BYTES, 0)).collect();
        queue.insert(session % MESSAGES, queued(session, &format!("own/{session}"), 1, 0));
        queue
    };
    (0..SESSIONS).flat_map(of_session).collect()
}

fn file_of_fleet(format: Option<u8>) -> Vec<u8> {
    let mut file = Vec::new();
    let mut writer = Writer::new(&mut file, Header { format, ..Header::default() }).unwrap();
    for (client_id, queue) in by_session(fleet()) {
        let session = SessionRecord { client_id, expiry_seconds: u32::MAX, owner: None, user: None, first_number: 1 };
        writer.write(Record::Session(session)).unwrap();
        queue.into_iter().filter(|_| format.is_none()).for_each(|one| writer.write(Record::Queued(one)).unwrap());
    }
    if format.is_some() {
        grouped(&fleet()).into_iter().for_each(|record| writer.write(record).unwrap());
    }
    writer.finish().unwrap();
    file
}

fn say(shard: &mut Shard, command: Command) -> Outcome {
    let (origin, mut effects) = (NodeIncarnation { node: NodeId(1), incarnation: Incarnation(1) }, Vec::new());
    let Expected::Next(seq) = shard.expected(origin) else { panic!("expected no more") };
    shard.apply_entry(Entry { now_ms: 0, commands: vec![Numbered { origin, seq, command }] }, &mut effects);
    let reply = |effect| if let Effect::Reply { outcome, .. } = effect { Some(outcome) } else { None };
    effects.into_iter().find_map(reply).unwrap()
}

/// Restores at this version, and fails after so many batches.
fn attempt(shards: &mut [Shard], version: ClusterVersion, file: &[u8], batches: usize) -> bool {
    shards.iter_mut().for_each(|shard| drop(say(shard, Command::SetVersion(version))));
    let (shards, left) = (RefCell::new(shards), Cell::new(batches));
    let ask = async |request| match request {
        RestoreRequest::Begin { .. } => Ok(RestoreAnswer::Begun(shards.borrow().len() as u16, Catalog::default())),
        RestoreRequest::Store(..) if left.get() == 0 => Err(Failure::Final("killed".into())),
        RestoreRequest::Store(shard, batch) => {
            left.set(left.get() - usize::from(!batch.records.is_empty()));
            let has_broadcast = batch.records.iter().any(|record| matches!(record, Record::Broadcast(_)));
            assert!(version == ClusterVersion::V5 || !has_broadcast);
            match say(&mut shards.borrow_mut()[usize::from(shard.0)], Command::Restore(batch)) {
                Outcome::Restored(restored) => Ok(RestoreAnswer::Stored(restored)),
                other => panic!("{other:?}"),
            }
        }
        _ => Ok(RestoreAnswer::Completed),
    };
    restore(&ask, file, &scan(file, drop).unwrap(), Limits::OfCluster, drop).now_or_never().unwrap().is_ok()
}

#[test]
fn format_2_is_written_as_it_was_read_and_only_it_has_broadcasts() {
    let file = packed(LINES).unwrap();
    assert_eq!((&file[8..16], unpacked(&file).as_str()), (&b"MQTTBAK2"[..], LINES));
    for (right, wrong, error) in [
        (r#""format":2,"#, "", "line 4 is invalid: a broadcast needs \"format\":2"),
        (r#""format":2"#, r#""format":3"#, "format 3 is not 1 or 2"),
        (r#""number":7,"#, "", "line 4 is invalid: received needs a number"),
    ] {
        let refused = packed(&LINES.replacen(right, wrong, 1)).unwrap_err();
        assert!(refused.contains(error), "{refused}");
    }
}

#[test]
fn a_broadcast_between_messages_of_single_sessions_is_one_record() {
    assert_eq!(grouped(&fleet()).len(), MESSAGES + SESSIONS);
}

#[test]
fn k5_sessions_keep_their_order_if_they_disagree_or_have_a_message_twice() {
    for seed in 0..100_u8 {
        let record = |number| {
            let [session, topic, time, ..] = stable_hash(&[seed, number]).to_le_bytes();
            queued(usize::from(session % 7), &(topic % (seed + 1)).to_string(), 0, time.into())
        };
        grouped(&(0..100).map(record).collect::<Vec<_>>());
    }
}

#[test]
fn k9_the_window_gives_up_the_oldest_messages_and_a_record_has_a_limit() {
    let (mut grouping, mut popped) = (Grouping::default(), Vec::new());
    for time in 0..32 {
        grouping.push(queued(time % 3, &time.to_string(), 1 << 20, time as u64));
        popped.extend(std::iter::from_fn(|| grouping.pop_excess()).map(|one| one.receivers[0].stored_at_ms));
    }
    assert_eq!(popped, Vec::from_iter(0..17));
    let wide = |session| QueuedRecord { identifiers: vec![1; 10_000], ..queued(session, "all", 0, 0) };
    let records = grouped(&(0..100).map(wide).collect::<Vec<_>>());
    assert_eq!(records.into_iter().map(|record| crate::checked(record).is_ok()).collect::<Vec<_>>(), [true; 2]);
}

#[test]
fn k16_a_restore_resumes_at_any_version_and_from_version_5_on_a_shard_has_one_copy() {
    use ClusterVersion::{V4, V5};
    for file in [None, Some(2)].map(file_of_fleet) {
        for (before, after) in [(V5, V5), (V4, V4), (V4, V5)] {
            let (mut shards, catalog) = (<[Shard; 3]>::default(), Catalog::default());
            assert!(!attempt(&mut shards, before, &file, 2));
            assert!(attempt(&mut shards, after, &file, usize::MAX));
            let records = shards.iter().flat_map(|shard| shard.export(&catalog)).flat_map(|piece| {
                let parts = piece.needs().and_then(|read| read.in_memory()).unwrap_or_default();
                piece.finish(&parts).unwrap()
            });
            let queued = records.filter_map(|record| if let Record::Queued(one) = record { Some(one) } else { None });
            assert!(by_session(queued) == by_session(fleet()), "from {before} to {after}");
            let bytes: u64 = shards.iter().map(|shard| shard.stored_bytes() as u64).sum();
            let of_one_copy = 3 * MESSAGES * MESSAGE_BYTES + SESSIONS * MESSAGES * 80;
            assert!(before == V4 || bytes < of_one_copy as u64, "{bytes} bytes");
        }
    }
}
