//! Full queues, for each overflow policy.

use mqtt_model::message::MessageFields;

use super::*;

/// A session that subscribes to everything and disconnects.
fn forgotten(given: &mut Given, client_id: &str, number: u32) -> u64 {
    let (epoch, _) = given.open(NODE_A, durable(client_id, number));
    given.subscribe(client_id, epoch, "#", QoS::AtLeastOnce);
    given.say(NODE_A, close(client_id, epoch, CloseCause::Normal));
    epoch
}

fn payloads(given: &Given, client_id: &str) -> Vec<String> {
    given.queue(client_id).into_iter().map(|(_, payload)| payload).collect()
}

#[test]
fn k9_a_full_queue_drops_its_oldest_its_newest_or_refuses_as_it_is_told_and_counts_it() {
    let of = [
        (Overflow::DropOldest, ["3", "4", "5"], Outcome::Stored(1)),
        (Overflow::DropNewest, ["1", "2", "3"], Outcome::Stored(0)),
        (Overflow::Refuse, ["1", "2", "3"], Outcome::Refused(Refusal::Quota)),
    ];
    for (overflow, left, answer) in of {
        let mut given = Given::default();
        given.queues(overflow, 3, 1 << 20);
        forgotten(&mut given, "c", 1);
        for number in 1..=3 {
            assert_eq!(given.publish("t", &number.to_string()), Outcome::Stored(1));
        }
        for number in 4..=5 {
            assert_eq!(given.publish("t", &number.to_string()), answer, "{overflow:?}");
            assert!(given.has(|effect| matches!(effect, Effect::Overflowed(client_id) if **client_id == *"c")));
        }
        assert_eq!(payloads(&given, "c"), left, "{overflow:?}");
        let totals = given.shard.totals();
        assert_eq!((totals.queued_items, totals.dropped_queue_full), (3, 2));
        assert_eq!(given.shard.stored_session("c").unwrap().dropped_messages, 2);
        // A connected one gets the message, whatever happens to the other.
        let (epoch, _) = given.open(NODE_A, durable("d", 2));
        given.subscribe("d", epoch, "#", QoS::AtLeastOnce);
        assert!(matches!(given.publish("t", "6"), Outcome::Stored(1..)));
        let mut other = Shard::default();
        other.restore(&given.shard.snapshot().to_bytes()).unwrap();
        assert_eq!((other.queue_policy(), other.totals()), (given.shard.queue_policy(), given.shard.totals()));
        assert_eq!(other.snapshot(), given.shard.snapshot());
    }
}

#[test]
fn k9_the_bound_in_bytes_holds_and_one_that_is_too_large_empties_nothing() {
    let mut given = Given::default();
    given.queues(Overflow::DropOldest, 100, 40 + 3 * limits::QUEUE_ENTRY_BYTES as u64);
    forgotten(&mut given, "c", 1);
    for payload in ["0123456789", "1123456789", "2123456789", "3123456789"] {
        given.publish("t", payload);
    }
    assert_eq!(payloads(&given, "c"), ["1123456789", "2123456789", "3123456789"]);
    given.publish("t", &"x".repeat(300));
    assert_eq!(given.queue("c").len(), 3);
    assert_eq!(given.shard.totals().dropped_queue_full, 2);
}

#[test]
fn what_has_expired_counts_for_nothing() {
    for overflow in [Overflow::DropOldest, Overflow::DropNewest, Overflow::Refuse] {
        let mut given = Given::default();
        given.queues(overflow, 4, 1 << 20);
        forgotten(&mut given, "c", 1);
        given.publish("t", "stays");
        for number in 0..3 {
            let message = Message::new(MessageFields {
                expires_at_ms: Some(1_000 + number),
                ..message("t", "expires").into_fields()
            });
            given.say(NODE_B, Command::Publish(message.into()));
        }
        given.now_ms = 5_000;
        for number in 1..=3 {
            assert_eq!(given.publish("t", &number.to_string()), Outcome::Stored(1), "{overflow:?}");
        }
        assert_eq!(payloads(&given, "c"), ["stays", "1", "2", "3"]);
        let totals = given.shard.totals();
        assert_eq!((totals.dropped_queue_full, totals.dropped_queue_expired), (0, 3));
    }
}

#[test]
fn k13_a_full_queue_is_searched_only_when_a_message_may_have_expired() {
    const COUNT: u64 = 3_200;
    let mut given = Given::default();
    given.queues(Overflow::DropOldest, COUNT, 1 << 20);
    forgotten(&mut given, "c", 1);
    for expires_at_ms in std::iter::repeat_n(None, COUNT as usize).chain([Some(9_000), Some(5_000)]) {
        let message = Message::new(MessageFields { expires_at_ms, ..message("t", "x").into_fields() });
        given.say(NODE_B, Command::Publish(message.into()));
    }
    for (now_ms, searches, expired) in [(2_000, false, 0), (5_000, true, 1), (7_000, false, 1), (9_000, true, 2)] {
        given.now_ms = now_ms;
        given.publish("t", "x");
        let seen = (given.shard.step.work > 100, given.shard.totals().dropped_queue_expired);
        assert_eq!(seen, (searches, expired), "at {now_ms}");
    }
}

#[test]
fn what_may_be_in_flight_stays_and_is_not_counted_while_the_client_is_connected() {
    let mut given = Given::default();
    given.queues(Overflow::DropOldest, 3, 1 << 20);
    let (epoch, _) = given.open(NODE_A, durable("c", 1));
    given.subscribe("c", epoch, "#", QoS::AtLeastOnce);
    let window = given.shard.attached("c").unwrap().send_bound - 1;
    let count = window + 4;
    for number in 1..=count {
        assert_eq!(given.publish("t", &number.to_string()), Outcome::Stored(1));
    }
    let left = payloads(&given, "c");
    assert_eq!(left[..window as usize], (1..=window).map(|number| number.to_string()).collect::<Vec<_>>());
    assert_eq!(left.last(), Some(&count.to_string()), "and the newest");
    assert!(given.shard.totals().dropped_queue_full > 0);
    given.say(NODE_A, close("c", epoch, CloseCause::Normal));
    given.publish("t", "last");
    assert_eq!(payloads(&given, "c").last().map(String::as_str), Some("last"));
    assert_eq!(given.queue("c").len(), 3);
}

/// Sessions with a topic of their own; every other one is connected, and acknowledges nothing.
fn with_much(given: &mut Given) -> Vec<String> {
    let topics: Vec<String> = (0..5).map(|number| format!("much {number}")).collect();
    for (number, topic) in topics.iter().enumerate() {
        let (epoch, _) = given.open(NODE_A, durable(topic, 10 + number as u32));
        given.subscribe(topic, epoch, topic, QoS::AtLeastOnce);
        if number % 2 == 0 {
            given.say(NODE_A, close(topic, epoch, CloseCause::Normal));
        }
    }
    topics
}

/// Publishes so many mebibytes to these topics, in turn; gives the last answer.
fn publish_much(given: &mut Given, topics: &[String], count: usize) -> Outcome {
    let payload = Bytes::from(vec![0; 1 << 20]);
    let mut last = Outcome::Done;
    for topic in topics.iter().cycle().take(count) {
        let Expected::Next(seq) = given.shard.expected(NODE_B) else { panic!("expected no more") };
        let command = Command::Publish(
            Message::new(MessageFields { payload: payload.clone(), ..message(topic, "").into_fields() }).into(),
        );
        let mut effects = Vec::new();
        // Not by way of bytes, which takes long.
        given
            .shard
            .apply_entry(Entry { now_ms: 0, commands: vec![Numbered { origin: NODE_B, seq, command }] }, &mut effects);
        if let Some(Effect::Reply { outcome, .. }) = effects.pop() {
            last = outcome;
        }
    }
    last
}

#[test]
fn k9_a_full_shard_makes_room_where_most_is_also_if_clients_acknowledge_nothing() {
    let mut given = Given::default();
    given.queues(Overflow::DropOldest, 1 << 20, limits::QUEUES_BYTES_MAX);
    for client_id in ["a", "b"] {
        forgotten_by(&mut given, client_id);
    }
    given.publish("a", "small");
    let topics = with_much(&mut given);
    publish_much(&mut given, &topics, (limits::SHARD_QUEUE_BYTES_MAX >> 20) + 20);
    assert!(given.shard.totals().queued_bytes <= limits::SHARD_QUEUE_BYTES_MAX + (1 << 20));
    assert_eq!(given.publish("b", "small"), Outcome::Stored(1));
    assert_eq!((given.queue("a").len(), given.queue("b").len()), (1, 1), "they have the least");
}

#[test]
fn k13_many_sessions_of_one_user_are_not_many_shares() {
    let mut given = Given::default();
    given.queues(Overflow::DropOldest, 1 << 20, limits::QUEUES_BYTES_MAX);
    let subscribed = |given: &mut Given, client_id: &str, user: &str| {
        let owner = Some(crate::Owner::of(Some(&user.into())));
        let (epoch, _) = given.open(NODE_A, Open { owner, ..durable(client_id, 1) });
        given.subscribe(client_id, epoch, client_id, QoS::AtLeastOnce);
        given.say(NODE_A, close(client_id, epoch, CloseCause::Normal));
    };
    subscribed(&mut given, "one", "modest");
    publish_much(&mut given, &["one".into()], 20);
    let many: Vec<String> = (0..80).map(|number| format!("many {number}")).collect();
    many.iter().for_each(|client_id| subscribed(&mut given, client_id, "greedy"));
    publish_much(&mut given, &many, (limits::SHARD_QUEUE_BYTES_MAX >> 20) + 100);
    assert_eq!(given.queue("one").len(), 20, "the largest queue, but of the user who has least");
}

#[test]
fn k13_queues_that_may_lose_nothing_leave_room_for_those_of_others() {
    let mut given = Given::default();
    given.queues(Overflow::Refuse, 1 << 20, limits::QUEUES_BYTES_MAX);
    forgotten_by(&mut given, "small");
    let topics = with_much(&mut given);
    assert_eq!(publish_much(&mut given, &topics, 200), Outcome::Refused(Refusal::Quota));
    assert_eq!(given.publish("small", "x"), Outcome::Stored(1));
    given.queues(Overflow::DropNewest, 1 << 20, limits::QUEUES_BYTES_MAX);
    assert_eq!(publish_much(&mut given, &topics, 1), Outcome::Stored(0));
    assert_eq!(given.publish("small", "y"), Outcome::Stored(1));
}

#[test]
fn a_message_in_many_queues_is_counted_once_in_the_shard_and_what_each_takes_is_counted() {
    let mut given = Given::default();
    for number in 0..10 {
        forgotten(&mut given, &format!("c{number}"), number);
    }
    assert_eq!(given.publish("t", &"x".repeat(999)), Outcome::Stored(10));
    let entry = limits::QUEUE_ENTRY_BYTES;
    assert_eq!(given.shard.totals().queued_bytes, 10 * (1000 + entry));
    assert_eq!(given.shard.stored_bytes(), 1000 + 11 * entry);
    let mut other = Shard::default();
    other.restore(&given.shard.snapshot().to_bytes()).unwrap();
    assert_eq!(other.stored_bytes(), given.shard.stored_bytes());
    for number in 0..10 {
        given.say(NODE_A, Command::DeleteSession { client_id: format!("c{number}").into() });
    }
    assert_eq!((given.shard.stored_bytes(), given.shard.totals().queued_bytes), (0, 0));
}

/// A session that subscribes to the topic of its name and goes away.
fn forgotten_by(given: &mut Given, client_id: &str) {
    let (epoch, _) = given.open(NODE_A, durable(client_id, 1));
    given.subscribe(client_id, epoch, client_id, QoS::AtLeastOnce);
    given.say(NODE_A, close(client_id, epoch, CloseCause::Normal));
}

#[test]
fn k13_where_nothing_may_be_dropped_a_user_has_one_share_however_many_sessions_he_has() {
    const MIB: usize = 1 << 20;
    let large = "x".repeat(MIB);
    for overflow in [Overflow::DropNewest, Overflow::Refuse] {
        let mut given = Given::default();
        // What was queued before counts too.
        let topics: Vec<String> = (0..10).map(|number| format!("mallory {number}")).collect();
        for (number, topic) in topics.iter().enumerate() {
            given.owned(topic, number as u32, "mallory");
            given.publish(topic, &large);
        }
        given.queues(overflow, 1_000_000, limits::QUEUES_BYTES_MAX);
        for round in 0..20 {
            for topic in &topics {
                let stored = given.publish(topic, &large) == Outcome::Stored(1);
                assert!(stored || round > 8, "{round}");
            }
        }
        let taken = given.shard.stored_bytes();
        assert!(taken <= limits::SHARD_QUEUE_BYTES_MAX / 2 + MIB, "{taken}");
        let mut restored = Shard::default();
        restored.restore(&given.shard.snapshot().to_bytes()).unwrap();
        given.shard = restored;
        given.owned("ann", 100, "ann");
        for _ in 0..40 {
            assert_eq!(given.publish("ann", &large), Outcome::Stored(1));
            assert_ne!(given.publish("mallory 0", &large), Outcome::Stored(1));
        }
        // The client has left: there is room again.
        for (number, topic) in topics.iter().enumerate() {
            let open = Open { clean_start: true, ..owned_by(topic, 200 + number as u32, "mallory") };
            given.open(NODE_A, open);
        }
        given.owned("mallory", 300, "mallory");
        assert_eq!(given.publish("mallory", &large), Outcome::Stored(1));
    }
}

fn owned_by(client_id: &str, number: u32, user: &str) -> Open {
    Open { owner: Some(Owner::of(Some(&user.into()))), ..durable(client_id, number) }
}

impl Given {
    /// A session of a user that subscribes to the topic of its name and is left.
    fn owned(&mut self, client_id: &str, number: u32, user: &str) {
        let (epoch, _) = self.open(NODE_A, owned_by(client_id, number, user));
        self.subscribe(client_id, epoch, client_id, QoS::AtLeastOnce);
        self.say(NODE_A, close(client_id, epoch, CloseCause::Normal));
    }
}
