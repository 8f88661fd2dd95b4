//! The bytes of release 0.5 for each translation, in both directions.

use std::fmt::Debug;

use mqtt_model::cluster_version::ClusterVersion::{self, V4, V5, V6, V7, V8, V9, V10};
use mqtt_model::encoding::encoded;
use mqtt_model::message::{Message, MessageFields, SubscriptionOptions};
use mqtt_model::read_rules::{ReadRules, RuleList};
use mqtt_pages::{HISTORIES_MAX, Resume};
use mqtt_test_support::golden::{check_golden_bytes, samples};
use serde::de::DeserializeOwned;

use super::entry::Trailing;
use super::*;
use crate::backup::Record;
use crate::message_queue::pages::{ReaderCommand, Terms};
use crate::message_queue::{MessageId, Origin, Start};
use crate::steps::Step;
use crate::{Entry, Shard};

const ENTRY: Entry = Entry { now_ms: 9, commands: Vec::new() };

#[track_caller]
fn check<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T, parts: &[&[u8]]) {
    assert_eq!(encoded(&value), parts.concat());
    assert_eq!(postcard::from_bytes(&parts.concat()), Ok(value));
}

fn shard_at(version: ClusterVersion) -> Shard {
    Shard { step: Step { version, ..Step::default() }, ..Shard::default() }
}

#[test]
fn golden_bytes_of_unnumbered_commands() {
    check_golden_bytes::<Trailing>("shard-added-command");
    for (name, trailing) in samples::<Trailing>() {
        let bytes = [&[9, 0, 4, 1][..], &encoded(&trailing)].concat();
        let (entry, mut commands) = decode_entry(&bytes).unwrap();
        assert_eq!(format!("{commands:?}"), format!("[SetVersion(V6), {trailing:?}]"));
        assert_eq!(encode_entry(&shard_at(V6), &entry, V6, commands.split_off(1)), bytes, "{name}");
    }
}

#[test]
fn a_version_after_5_and_unnumbered_commands_follow_an_entry() {
    let cases: [(_, _, &[u8], &[u8]); 9] = [
        (V4, V8, &[6], &[6, 1, 1, 7]),
        (V5, V6, &[4], &[4, 1, 1, 7]),
        (V6, V5, &[], &[4, 1, 1, 7]),
        (V6, V6, &[], &[4, 1, 1, 7]),
        (V6, V7, &[5], &[5, 1, 1, 7]),
        (V7, V8, &[6], &[6, 1, 1, 7]),
        (V8, V9, &[7], &[7, 1, 1, 7]),
        (V4, V9, &[7], &[7, 1, 1, 7]),
        (V9, V10, &[8], &[8, 1, 1, 7]),
    ];
    for (of_shard, of_cluster, alone, with_command) in cases {
        for (commands, tail) in [(vec![], alone), (vec![Command::DropOfflineStates { bytes: 7 }], with_command)] {
            let bytes = encode_entry(&shard_at(of_shard), &ENTRY, of_cluster, commands);
            assert_eq!(bytes, [&[9, 0], tail].concat(), "shard {of_shard}, cluster {of_cluster}");
        }
    }
    assert_eq!(decode_entry(&[9, 0]), Ok((ENTRY, vec![])));
    assert_eq!(decode_entry(&[9, 0, 4]), Ok((ENTRY, vec![Command::SetVersion(V6)])));
}

#[test]
fn read_rules_are_written_as_subscriptions() {
    let of_acl = RuleList::of([(false, "a/b"), (true, "a/#")].into_iter()).unwrap();
    let set = |rules| Command::SetReadRules { client_id: "c".into(), epoch: 7, rules };
    let options = encoded(&SubscriptionOptions::default());
    let rules = ReadRules { of_acl, of_login: RuleList::default() };
    check(set(Some(rules)), &[b"\x02\x01c\x07\x02", b"\x0b\0\0-a/b\0+a/#", &options, b"\x01\0", &options]);
    check(set(None), &[b"\x02\x01c\x07\x01", b"\x01\0", &options]);
}

#[test]
fn a_rejection_is_written_as_a_seek() {
    let reject = |is_deferred| Change::Reject { group: "a".into(), offset: 7, is_deferred };
    check(reject(false), &[b"\x01\x0aa/rejected\0\x07"]);
    check(reject(true), &[b"\x01\x13a/deferred/rejected\0\x07"]);
    check(Change::Seek("rejected".into(), Start::Offset(7)), &[b"\x01\x08rejected\0\x07"]);
    check(Change::Seek("a/rejected".into(), Start::Time(7)), &[b"\x01\x0aa/rejected\x01\x07"]);
}

#[test]
fn the_question_about_a_message_is_written_as_a_read() {
    check(Query::MessageStatus { offset: 7 }, &[&[1, 0, 7, 1, 0, 0]]);
    check(Query::Read { from: Start::Offset(7), group: None, count: 0 }, &[&[1, 0, 7, 0, 0]]);
}

fn after(histories: usize) -> Option<Resume> {
    Some(Resume::After { sought_at_ms: 5, histories: vec![(7, 9); histories] })
}

#[test]
fn the_flags_of_terms_are_written_as_a_ninth_history() {
    let (open, of) = (ReaderCommand::Open, |resume| Terms { resume, ..Terms::default() });
    check(open(Terms { is_transient: true, ..of(None) }), &[&[0, 1, 1, 0, 9], &[0; 16], &[2, 0]]);
    check(open(Terms { is_check: true, ..of(Some(Resume::Empty)) }), &[&[0, 1, 1, 0, 9], &[0; 16], &[20, 0]]);
    check(open(Terms { is_strict: true, ..of(after(1)) }), &[&[0, 1, 1, 5, 9, 7, 9], &[0; 14], &[13, 1]]);
}

#[test]
fn all_terms_survive_their_encoding_and_those_of_version_5_keep_their_form() {
    for resume in [None, Some(Resume::Empty), after(0), after(1), after(HISTORIES_MAX)] {
        check(Terms { resume: resume.clone(), ..Terms::default() }, &[&encoded(&resume)]);
        for bits in 0..8 {
            let [is_strict, is_transient, is_check] = [1, 2, 4].map(|bit| bits & bit != 0);
            let terms = Terms { resume: resume.clone(), is_strict, is_transient, is_check };
            assert_eq!(postcard::from_bytes(&encoded(&terms)), Ok(terms));
        }
    }
}

#[test]
fn a_stored_record_is_written_with_marked_groups_and_a_recipient_which_counts_for_its_size() {
    let message = Message::new(MessageFields { publisher: "p".repeat(2_000).into(), ..MessageFields::default() });
    let origin = Origin { id: MessageId::parse("5f0c6e1a9b3d7c42-1-7").unwrap(), stored_at_ms: 3 };
    let record = StoredRecord {
        queue: "q".into(),
        message: message.clone(),
        finished_by: vec!["a".into()],
        rejected_by: vec!["b".into()],
        offset: Some(12),
        origin: Some(origin),
        reason: Some("why".into()),
        ..StoredRecord::default()
    };
    let written = message.clone().with_recipient("12\0wwhy\0o5f0c6e1a9b3d7c42-1-7/3".into());
    check(record.clone(), &[b"\x01q\0", &encoded(&written), b"\0\0\x02\x01a\x0ab/rejected\0"]);
    assert!(written.size() > message.size());
    assert_eq!(Record::Stored(record).size(), written.size());
}
