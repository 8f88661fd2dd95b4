//! Live messages of a persistent session wait for its retained ones before they get their numbers (K8, [MQTT-4.6.0-1]).

use mqtt_model::limits::RETAINED_FIRST_MS;

use super::*;

/// The session `c`, which has all retained messages of `other`, and none of `t/#` yet.
fn subscribed() -> (Given, u64) {
    let mut given = Given::fleet(0);
    let (epoch, _) = given.open(NODE_A, durable("c", 1));
    given.subscribe("c", epoch, "other", QoS::AtLeastOnce);
    given.say(NODE_A, page(epoch, "other", &[], true));
    given.subscribe("c", epoch, "t/#", QoS::AtLeastOnce);
    (given, epoch)
}

fn page(epoch: u64, filter: &str, payloads: &[&str], is_last: bool) -> Command {
    let retained = |payload: &&str| {
        Message::new(MessageFields { retain: true, ..message(&format!("t/{payload}"), payload).into_fields() })
    };
    let next = (!is_last).then(|| RetainedPosition { shard: ShardId(0), after: Some(payloads.concat().into()) });
    let messages = payloads.iter().map(retained).collect();
    Command::Enqueue { client_id: "c".into(), epoch, filter: filter.into(), messages, next }
}

/// The numbered messages of `c` on a replica that comes from a snapshot.
fn numbered(given: &mut Given) -> String {
    let snapshot = given.shard.snapshot().to_bytes();
    given.shard.restore(&snapshot).unwrap();
    given.queue("c").into_iter().map(|(_, payload)| payload).collect::<Vec<_>>().join(" ")
}

#[test]
fn k8_retained_messages_get_their_numbers_before_the_live_ones_of_their_subscription() {
    let (mut given, epoch) = subscribed();
    given.publish("other", "unrelated");
    assert_eq!(given.publish("t/live", "live"), Outcome::Stored(1));
    given.publish("other", "later");
    given.say(NODE_A, page(epoch, "t/#", &["a"], false));
    assert_eq!(numbered(&mut given), "unrelated a");
    given.say(NODE_A, page(epoch, "t/#", &["b"], true));
    assert!(given.has(|effect| matches!(effect, Effect::Deliverable(_))));
    assert_eq!(numbered(&mut given), "unrelated a b live later");
    assert!(given.shard.queues.postponements().until_ms.is_empty());
}

#[test]
fn live_messages_wait_once_and_not_beyond_the_timeout() {
    let (mut given, epoch) = subscribed();
    given.publish("t/live", "first");
    assert_eq!((numbered(&mut given).as_str(), given.shard.next_due_ms()), ("", Some(RETAINED_FIRST_MS)));
    given.now_ms = RETAINED_FIRST_MS;
    given.say(NODE_A, Command::Tick);
    assert!(given.has(|effect| matches!(effect, Effect::Deliverable(_))));
    assert_eq!(numbered(&mut given), "first");
    given.publish("t/live", "second");
    given.say(NODE_A, page(epoch, "t/#", &["a"], true));
    assert_eq!(numbered(&mut given), "first second a");
}

#[test]
fn the_wait_ends_with_the_subscription_with_the_connection_and_at_half_of_the_queue() {
    let ends: [fn(&mut Given, u64); 4] = [
        |given, epoch| {
            given.say(NODE_A, Command::Unsubscribe { client_id: "c".into(), epoch, filters: vec!["t/#".into()] });
        },
        |given, epoch| drop(given.subscribe("c", epoch, "t/#", QoS::AtMostOnce)),
        |given, _| _ = given.open(NODE_B, durable("c", 2)),
        |given, _| (0..4).for_each(|_| drop(given.publish("t/live", "more"))),
    ];
    for end in ends {
        let (mut given, epoch) = subscribed();
        given.queues(Overflow::DropNewest, 8, 1 << 20);
        given.publish("t/live", "live");
        assert_eq!(numbered(&mut given), "");
        end(&mut given, epoch);
        assert!(numbered(&mut given).starts_with("live"));
        assert_eq!(given.shard.queues.postponements().next_due_ms(), None);
    }
}
