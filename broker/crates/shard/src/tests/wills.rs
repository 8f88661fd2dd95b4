//! Wills: each is published once, to all its receivers.

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::message::MessageFields;

use super::*;

const TO_SHARD: Destination = Destination::Shard(ShardId(2));
const TO_NODE: Destination = Destination::Node(NODE_B);
const TO_KEEPER: Destination = Destination::RetainedShard(ShardId(3));

fn will(delay_seconds: u32, expiry_seconds: Option<u32>) -> Option<Box<Will>> {
    let message = Message::new(MessageFields { retain: true, ..message("t", "w").into_fields() });
    Some(Box::new(Will { message, delay_seconds, expiry_seconds, author: Principal::default() }))
}

fn fire(epoch: u64, fanout: Fanout) -> Command {
    Command::FireWill { client_id: "c".into(), epoch, fanout }
}

fn everywhere() -> Fanout {
    Fanout { here: true, destinations: vec![TO_SHARD, TO_NODE, TO_KEEPER], recipients: Vec::new() }
}

#[test]
fn a_will_leaves_once_however_often_it_is_fired_and_whoever_leads() {
    let mut given = Given::default();
    let (reader, _) = given.open(NODE_A, durable("reader", 2));
    given.subscribe("reader", reader, "t", QoS::AtLeastOnce);
    let (epoch, _) = given.open(NODE_A, Open { will: will(0, None), ..durable("c", 1) });
    assert_eq!(given.say(NODE_A, fire(epoch, everywhere())), Outcome::NotFound, "its client lives");
    given.say(NODE_A, close("c", epoch, CloseCause::WithWill));
    assert_eq!(given.wills(), 1);
    assert_eq!(given.say(NODE_A, fire(epoch, everywhere())), Outcome::Done);
    let bytes = given.shard.snapshot();
    given.shard = Shard::default();
    given.shard.restore(&bytes.to_bytes()).unwrap();
    assert!(given.shard.due_wills(None).is_empty());
    assert_eq!(given.shard.sender(TO_KEEPER, 1), Sender::Over(epoch), "K8");
    assert_eq!(given.shard.sender(TO_SHARD, 1), Sender::Over(epoch));
    assert_eq!(given.say(NODE_B, fire(epoch, everywhere())), Outcome::NotFound);
    for to in [TO_SHARD, TO_NODE, TO_KEEPER] {
        assert_eq!(given.shard.leaving(to, 0, usize::MAX).len(), 1, "{to:?}");
    }
    assert_eq!(given.queue("reader").len(), 1);
    given.say(NODE_A, Command::Relayed(vec![Relayed { to: TO_SHARD, number: 1, refused: Some(Refusal::Quota) }]));
    assert_eq!(given.shard.destinations(), [TO_NODE, TO_KEEPER]);
}

#[test]
fn k7_the_next_connection_waits_until_the_will_of_the_last_is_with_everybody() {
    // For persistent and ephemeral sessions, taken over or already closed.
    for (clean_start, taken_over) in [(true, true), (false, true), (true, false), (false, false)] {
        let mut given = Given::default();
        let (old, _) = given.open(NODE_A, Open { will: will(0, None), clean_start, ..durable("c", 1) });
        if !taken_over {
            given.say(NODE_A, close("c", old, CloseCause::WithWill));
        }
        assert_eq!(given.connect(NODE_A, Open { clean_start, ..durable("c", 2) }), None, "its will is due");
        if taken_over {
            given.say(NODE_A, Command::Released { client_id: "c".into(), epoch: old });
            assert_eq!(given.answered(NODE_A), None, "it has let go, and its will is due");
        }
        assert_eq!(given.say(NODE_B, fire(old, everywhere())), Outcome::Done);
        assert_eq!(given.answered(NODE_A), None, "the will is in flight");
        for to in [TO_NODE, TO_KEEPER] {
            given.say(NODE_B, Command::Relayed(vec![Relayed { to, number: 1, refused: None }]));
            assert_eq!(given.answered(NODE_A), None, "in flight to {TO_SHARD:?}");
            let bytes = given.shard.snapshot();
            given.shard = Shard::default();
            given.shard.restore(&bytes.to_bytes()).unwrap();
        }
        given.say(NODE_B, Command::Relayed(vec![Relayed { to: TO_SHARD, number: 1, refused: None }]));
        assert!(matches!(given.answered(NODE_A), Some(Outcome::Opened { .. })));
    }
}

#[test]
fn k9_a_connection_waits_for_a_will_no_longer_than_it_may_and_not_for_a_node_that_has_gone() {
    for gone in [true, false] {
        let mut given = Given::default();
        let (old, _) = given.open(NODE_A, Open { will: will(0, None), ..durable("c", 1) });
        given.say(NODE_A, close("c", old, CloseCause::WithWill));
        let fanout = Fanout { destinations: vec![TO_NODE], ..Fanout::default() };
        given.say(NODE_A, fire(old, fanout));
        assert_eq!(given.connect(NODE_A, durable("c", 2)), None);
        if gone {
            given.say(NODE_A, Command::NodeGone(NODE_B));
        } else {
            assert_eq!(given.shard.next_due_ms(), Some(limits::WILL_WAIT_MS));
            given.now_ms = limits::WILL_WAIT_MS;
            given.say(NODE_A, Command::Tick);
        }
        assert!(matches!(given.answered(NODE_A), Some(Outcome::Opened { .. })));
        assert_eq!(given.shard.next_due_ms(), None);
    }
}

#[test]
fn a_will_expires_so_long_after_it_was_published() {
    let mut given = Given::default();
    let (epoch, _) = given.open(NODE_A, Open { will: will(5, Some(10)), ..durable("c", 1) });
    given.now_ms = 1_000;
    given.say(NODE_A, close("c", epoch, CloseCause::WithWill));
    assert_eq!(given.wills(), 0, "its delay");
    given.now_ms = 7_000;
    given.say(NODE_B, Command::Tick);
    let Some(Effect::Will { message, .. }) = given.shard.due_wills(None).pop() else { panic!("it is due") };
    assert_eq!(message.expires_at_ms, Some(17_000));
}

#[test]
fn what_is_to_be_kept_is_taken_from_an_outbox_of_its_own() {
    let mut given = Given::default();
    let relay = |number, payload, keep| {
        let message = Message::new(MessageFields { retain: true, ..message("t", payload).into_fields() });
        match keep {
            false => Command::Relay { from: ShardId(9), number, message },
            true => Command::RetainRelayed { from: ShardId(9), number, message, sender: Sender::Unknown },
        }
    };
    assert_eq!(given.say(NODE_A, relay(1, "to sessions", false)), Outcome::Stored(0));
    assert_eq!(given.say(NODE_A, relay(1, "kept", true)), Outcome::Stored(0));
    assert_eq!(given.say(NODE_A, relay(2, "newer", true)), Outcome::Stored(0));
    assert_eq!(given.say(NODE_B, relay(1, "kept", true)), Outcome::Stored(1), "it came before");
    let page = given.shard.retained("t", None);
    assert_eq!(page.messages.len(), 1);
    assert_eq!(&page.messages[0].payload[..], b"newer");
}

#[test]
fn k13_wills_have_a_bound_and_no_user_has_more_than_remains_for_others() {
    let mut given = Given::default();
    let quarter = "x".repeat(limits::SHARD_WILLS_BYTES_MAX / 4);
    let open = |client_id: &str, number: u32, user: &str| {
        let author = Principal { user: Some(user.into()), ..Principal::default() };
        let will = Will { message: message("t", &quarter), delay_seconds: 30, expiry_seconds: None, author };
        Open { will: Some(Box::new(will)), ..durable(client_id, number) }
    };
    let refused = Some(Outcome::Refused(Refusal::Quota));
    let (epoch, _) = given.open(NODE_A, open("a", 1, "ann"));
    given.say(NODE_A, close("a", epoch, CloseCause::WithWill));
    assert_eq!(given.connect(NODE_A, open("b", 2, "ann")), refused, "one waits for its delay");
    given.open(NODE_A, open("b", 2, "bob"));
    let bytes = given.shard.snapshot().to_bytes();
    given.shard = Shard::default();
    given.shard.restore(&bytes).unwrap();
    assert_eq!(given.connect(NODE_A, open("c", 3, "cem")), refused);
    let (epoch, _) = given.open(NODE_A, open("a", 4, "ann"));
    given.say(NODE_A, close("a", epoch, CloseCause::Normal));
    given.open(NODE_A, open("c", 3, "cem"));
}

fn restored(shard: &Shard) -> Shard {
    let mut restored = Shard::default();
    restored.restore(&shard.snapshot().to_bytes()).unwrap();
    restored
}

#[test]
fn k7_a_will_is_found_by_its_topic_until_all_receivers_have_it() {
    let expect = |given: &Given, expected: &[WillPlace]| {
        for shard in [&given.shard, &restored(&given.shard)] {
            assert_eq!(shard.will_places(WillTopic::of("t"), u64::MAX).collect::<Vec<_>>(), expected);
            assert_eq!(shard.will_places(WillTopic::of("other"), u64::MAX).count(), 0);
        }
    };
    let mut given = Given::default();
    for (delay_seconds, cause) in [(0, CloseCause::Normal), (5, CloseCause::WithWill)] {
        let (epoch, _) = given.open(NODE_A, Open { will: will(delay_seconds, None), ..durable("c", 1) });
        given.say(NODE_A, close("c", epoch, cause));
        expect(&given, &[]);
    }
    let (epoch, _) = given.open(NODE_A, Open { will: will(0, None), ..durable("c", 1) });
    expect(&given, &[WillPlace::Connected(NODE_A)]);
    assert_eq!(given.shard.will_places(WillTopic::of("t"), epoch).count(), 0, "nobody waits for its own will");
    given.say(NODE_B, Command::NodeGone(NODE_A));
    expect(&given, &[WillPlace::InFlight]);
    given.say(NODE_B, fire(epoch, everywhere()));
    assert_eq!(given.shard.node_of_will(epoch), Some(NODE_A));
    for to in [TO_SHARD, TO_NODE, TO_KEEPER] {
        expect(&given, &[WillPlace::InFlight]);
        given.say(NODE_B, Command::Relayed(vec![Relayed { to, number: 1, refused: None }]));
    }
    expect(&given, &[]);
}

#[test]
fn k8_the_will_of_a_lost_node_gives_way_to_what_another_client_has_retained_since() {
    let by = |publisher: &str, payload| {
        Message::new(MessageFields { retain: true, publisher: publisher.into(), ..message("t", payload).into_fields() })
    };
    for (publisher, now_ms, expected) in [("new", 101, "online"), ("new", 99, "offline"), ("old", 101, "offline")] {
        let mut given = Given { now_ms, ..Given::default() };
        given.say(NODE_A, Command::SetVersion(ClusterVersion::V5));
        given.say(NODE_A, Command::Retain { message: by(publisher, "online"), publisher_epoch: 1 });
        given.shard = restored(&given.shard);
        let (message, sender) = (by("old", "offline"), Sender::Lost { epoch: 1, at_ms: 100 });
        given.say(NODE_A, Command::RetainRelayed { from: ShardId(9), number: 1, message, sender });
        assert_eq!(given.shard.retained("t", None).messages[0].payload, expected, "{publisher} at {now_ms}");
    }
}

#[test]
fn a_connect_that_is_taken_over_while_it_waits_has_no_will_from_version_5_on() {
    for (version, wills) in [(ClusterVersion::V4, 1), (ClusterVersion::V5, 0)] {
        let mut given = Given::default();
        given.say(NODE_A, Command::SetVersion(version));
        given.open(NODE_A, durable("c", 1));
        assert_eq!(given.connect(NODE_B, Open { will: will(0, None), ..durable("c", 2) }), None);
        given.connect(NODE_B, durable("c", 3));
        assert_eq!(given.wills(), wills);
    }
}
