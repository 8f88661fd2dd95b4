//! The wills and the open QoS 2 exchanges in a backup.

use mqtt_model::cluster_version::ClusterVersion::{self, V5, V8, V9};

use super::*;
use crate::backup::{Obstacle, Record, RestoreBatch, Restored};
use crate::message_queue::Catalog;

const ANSWERED: u16 = 1;
const IN_TRANSIT: u16 = 2;
const REFUSED: u16 = 3;

fn at(version: ClusterVersion) -> Given {
    let mut given = Given::default();
    given.say(NODE_A, Command::SetVersion(V5));
    upgrade_to(&mut given.shard, version);
    given
}

fn once(epoch: u64, packet_id: u16, payload: &str, to: ShardId) -> Command {
    let (message, fanout) =
        (message("t", payload), Fanout { destinations: vec![Destination::Shard(to)], ..Fanout::default() });
    Command::PublishOnce(PublishOnce { client_id: "c".into(), epoch, packet_id, message, fanout })
}

/// Sends a command; `None` if it is answered later.
fn ask(given: &mut Given, command: Command) -> Option<Outcome> {
    let Expected::Next(seq) = given.shard.expected(NODE_A) else { panic!("the node has ended") };
    given.say_numbered(NODE_A, seq, command)
}

/// The records of a session with three exchanges, whose will has waited for 10 of its 30 seconds.
fn exported(version: ClusterVersion) -> Vec<Record> {
    let mut given = at(version);
    let will = Will {
        message: message("w", "will"),
        delay_seconds: 30,
        expiry_seconds: Some(5),
        author: Principal::default(),
    };
    let (epoch, _) = given.open(NODE_A, Open { will: Some(will.into()), ..durable("c", 1) });
    for packet_id in [ANSWERED, IN_TRANSIT, REFUSED] {
        assert_eq!(ask(&mut given, once(epoch, packet_id, "first", ShardId(packet_id))), None);
    }
    for (packet_id, refused) in [(ANSWERED, None), (REFUSED, Some(Refusal::Quota))] {
        let to = Destination::Shard(ShardId(packet_id));
        given.say(NODE_A, Command::Relayed(vec![Relayed { to, number: 1, refused }]));
    }
    given.say(NODE_A, close("c", epoch, CloseCause::WithWill));
    given.now_ms = 10_000;
    given.say(NODE_A, Command::Tick);
    given.shard.export(&Catalog::default()).flat_map(|piece| piece.finish(&[]).unwrap()).collect()
}

fn restore(given: &mut Given, records: Vec<Record>) -> Restored {
    let batch = RestoreBatch { records: [records, vec![Record::Complete]].concat(), ..RestoreBatch::default() };
    let Outcome::Restored(restored) = given.say(NODE_A, Command::Restore(batch)) else { panic!("no restore") };
    restored
}

/// A shard that has restored [`exported`] at second 100, and has then loaded its own snapshot.
fn restored() -> Given {
    let mut given = Given { now_ms: 100_000, ..at(V9) };
    assert_eq!(restore(&mut given, exported(V9)).obstacle, None);
    let snapshot = std::mem::take(&mut given.shard).snapshot().to_bytes();
    given.shard.restore(&snapshot).unwrap();
    given
}

#[test]
fn k16_a_restored_will_waits_for_the_rest_of_its_delay() {
    let mut given = restored();
    for (now_ms, wills) in [(119_999, 0), (120_000, 1)] {
        given.now_ms = now_ms;
        given.say(NODE_A, Command::Tick);
        assert_eq!(given.wills(), wills, "at {now_ms}");
    }
    assert!(
        given.has(|effect| matches!(effect, Effect::Will { message, .. } if message.expires_at_ms == Some(125_000)))
    );
}

#[test]
fn a_client_that_returns_in_time_cancels_its_restored_will() {
    let mut given = restored();
    given.open(NODE_A, durable("c", 1));
    given.now_ms = 120_000;
    given.say(NODE_A, Command::Tick);
    assert_eq!((given.wills(), given.shard.wills.bytes()), (0, 0));
}

#[test]
fn k16_only_the_same_message_of_an_answered_exchange_is_not_delivered_again() {
    let mut given = restored();
    let (epoch, _) = given.open(NODE_A, durable("c", 1));
    let mut is_delivered = |packet_id, payload| ask(&mut given, once(epoch, packet_id, payload, ShardId(9))).is_none();
    let again = [ANSWERED, IN_TRANSIT, REFUSED].map(|packet_id| is_delivered(packet_id, "first"));
    assert_eq!(again, [false, true, true]);
    assert!(is_delivered(ANSWERED, "another"));
}

#[test]
fn a_shard_of_version_8_neither_exports_nor_restores_them() {
    assert!(matches!(exported(V8)[..], [Record::Session(_)]));
    for record in exported(V9).into_iter().skip(1) {
        assert_eq!(restore(&mut at(V8), vec![record]), Restored { records: 0, obstacle: Some(Obstacle::Settings) });
    }
}
