//! Takeovers from cluster version 9 on: the older connection ends first, and what it has sent until then counts.

use mqtt_model::cluster_version::ClusterVersion;

use super::*;

/// A connection of `c` on the first node, with a will and two queued messages. A CONNECT on the second node waits for its end.
fn taken_over() -> (Given, u64) {
    let mut given = Given::fleet(0);
    let will = Will { message: message("w", ""), delay_seconds: 0, expiry_seconds: None, author: Principal::default() };
    let (old, _) = given.open(NODE_A, Open { will: Some(will.into()), ..durable("c", 1) });
    let options = SubscriptionOptions { qos: QoS::AtLeastOnce, retain_handling: 2, ..Default::default() };
    let subscriptions = vec![Subscription { filter: "t".into(), options }];
    given.say(NODE_A, Command::Subscribe { client_id: "c".into(), epoch: old, subscriptions });
    given.publish("t", "first");
    given.publish("t", "second");
    assert_eq!(given.connect(NODE_B, durable("c", 2)), None);
    assert_eq!(given.wills(), 0);
    let bytes = given.shard.snapshot().to_bytes();
    given.shard = Shard::default();
    given.shard.restore(&bytes).unwrap();
    assert_eq!(given.shard.step.version, ClusterVersion::NEWEST);
    (given, old)
}

#[test]
fn the_acknowledgements_and_the_disconnect_of_the_older_connection_count() {
    let (mut given, old) = taken_over();
    assert_eq!(given.say(NODE_A, ack("c", old, vec![Ack::Done(1)])), Outcome::Done);
    assert_eq!(given.say(NODE_A, close("c", old, CloseCause::Normal)), Outcome::Done);
    assert_eq!(given.wills(), 0);
    assert!(matches!(given.answered(NODE_B), Some(Outcome::Opened { session_present: true, .. })));
    assert_eq!(given.queue("c"), [(2, "second".to_owned())]);
    given.say(NODE_A, Command::Released { client_id: "c".into(), epoch: old });
    assert_eq!((given.wills(), given.shard.connected()), (0, 1));
}

#[test]
fn a_disconnect_that_ends_the_session_counts() {
    let (mut given, epoch) = taken_over();
    let cause = CloseCause::Normal;
    let close = Close { client_id: "c".into(), epoch, cause, session_expiry_seconds: Some(0), sent_to: 0 };
    given.say(NODE_A, Command::Close(close));
    assert!(matches!(given.answered(NODE_B), Some(Outcome::Opened { session_present: false, .. })));
}

#[test]
fn without_a_disconnect_the_will_comes_before_the_newer_connection() {
    for way in ["closed", "released", "node gone"] {
        let (mut given, epoch) = taken_over();
        match way {
            "closed" => given.say(NODE_A, close("c", epoch, CloseCause::WithWill)),
            "released" => given.say(NODE_A, Command::Released { client_id: "c".into(), epoch }),
            _ => given.say(NODE_B, Command::NodeGone(NODE_A)),
        };
        assert_eq!((given.wills(), given.answered(NODE_B)), (1, None), "{way}");
        given.say(NODE_B, Command::FireWill { client_id: "c".into(), epoch, fanout: Fanout::default() });
        assert!(matches!(given.answered(NODE_B), Some(Outcome::Opened { .. })), "{way}");
    }
}

#[test]
fn a_connect_that_waits_is_not_answered_twice_and_gives_way_to_a_newer_one() {
    let (mut given, old) = taken_over();
    assert_eq!(given.say_numbered(NODE_B, 3, Command::Open(durable("c", 2))), None);
    assert_eq!(given.connect(NODE_A, durable("c", 3)), None);
    assert_eq!(given.answered(NODE_B), Some(Outcome::Stale));
    given.say(NODE_A, close("c", old, CloseCause::Normal));
    assert!(matches!(given.answered(NODE_A), Some(Outcome::Opened { .. })));
}

#[test]
fn a_connect_that_waits_ends_with_its_node() {
    let (mut given, old) = taken_over();
    given.say(NODE_A, Command::NodeGone(NODE_B));
    given.say(NODE_A, close("c", old, CloseCause::Normal));
    assert_eq!((given.answered(NODE_B), given.shard.connected()), (None, 0));
}
