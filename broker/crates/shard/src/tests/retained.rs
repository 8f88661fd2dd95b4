//! Retained messages: which ones are stored, and which ones a persistent session still has to receive.

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::message::MessageFields;

use super::*;

fn retained(topic: &str, payload: &str) -> Message {
    Message::new(MessageFields { retain: true, ..message(topic, payload).into_fields() })
}

impl Given {
    fn retain(&mut self, topic: &str, payload: &str) -> Outcome {
        self.say(NODE_B, Command::Retain { message: retained(topic, payload), publisher_epoch: 0 })
    }

    fn matching(&self, filter: &str) -> Vec<String> {
        let page = self.shard.retained(filter, None);
        assert_eq!(page.next, None);
        page.messages.iter().map(|message| String::from_utf8_lossy(&message.payload).into_owned()).collect()
    }

    fn enqueue(&mut self, epoch: u64, messages: Vec<Message>, next: Option<RetainedPosition>) -> Outcome {
        self.say(NODE_A, Command::Enqueue { client_id: "c".into(), epoch, filter: "#".into(), messages, next })
    }
}

fn place(after: &str) -> Option<RetainedPosition> {
    Some(RetainedPosition { shard: mqtt_model::identity::ShardId(0), after: Some(after.into()) })
}

#[test]
fn the_last_one_of_a_topic_is_kept_and_an_empty_one_ends_it() {
    let mut given = Given::default();
    given.retain("a/b", "1");
    given.retain("a/c", "2");
    given.retain("$SYS/x", "3");
    assert_eq!(given.retain("a/b", "4"), Outcome::Stored(0));
    assert_eq!(given.matching("#"), ["4", "2"], "[MQTT-4.7.2-1]");
    assert_eq!(given.matching("$SYS/#"), ["3"]);
    assert_eq!(given.matching("+/b"), ["4"]);
    given.retain("a/b", "");
    given.retain("never/there", "");
    assert_eq!(given.matching("a/+"), ["2"]);
    assert_eq!((given.shard.totals().retained_items, given.shard.totals().retained_bytes), (2, 4 + 7));
}

#[test]
fn a_retained_message_expires_and_a_newer_one_counts_anew() {
    let mut given = Given::default();
    for (topic, payload, expires_at_ms) in [("a", "1", Some(50)), ("b", "2", Some(100)), ("a", "3", Some(70))] {
        given.say(
            NODE_B,
            Command::Retain {
                message: Message::new(MessageFields { expires_at_ms, ..retained(topic, payload).into_fields() }),
                publisher_epoch: 0,
            },
        );
    }
    assert_eq!(given.shard.next_due_ms(), Some(70));
    given.now_ms = 69;
    given.say(NODE_A, Command::Tick);
    assert_eq!(given.matching("#"), ["3", "2"]);
    given.now_ms = 70;
    given.say(NODE_A, Command::Tick);
    assert_eq!(given.matching("#"), ["2"]);
    assert_eq!(given.shard.next_due_ms(), Some(100));
}

#[test]
fn at_the_bound_in_bytes_a_new_one_is_refused_as_often_as_it_comes_and_a_smaller_one_taken() {
    let mut given = Given::default();
    let quarter = "x".repeat(limits::SHARD_RETAINED_BYTES_MAX / 4);
    assert_eq!(given.retain("a", &quarter), Outcome::Stored(0));
    let command = Command::Retain { message: retained("b", &quarter.repeat(3)), publisher_epoch: 0 };
    for _ in 0..2 {
        assert_eq!(given.say_numbered(NODE_B, 2, command.clone()), Some(Outcome::Refused(Refusal::Quota)));
    }
    assert_eq!(given.retain("a", "small"), Outcome::Stored(0));
    assert_eq!(given.retain("b", &quarter), Outcome::Stored(0));
    assert_eq!(given.shard.totals().refused_retained_full, 1);
}

#[test]
fn k13_no_user_has_more_retained_messages_than_remain_for_others() {
    let mut given = Given::default();
    let quarter = "x".repeat(limits::SHARD_RETAINED_BYTES_MAX / 4);
    let mut retain = |user: &str, topic: &str, payload: &str| {
        let message =
            Message::new(MessageFields { author: Some(user.into()), ..retained(topic, payload).into_fields() });
        given.say(NODE_B, Command::Retain { message, publisher_epoch: 0 })
    };
    assert_eq!(retain("ann", "a", &quarter), Outcome::Stored(0));
    assert_eq!(retain("ann", "b", &quarter), Outcome::Refused(Refusal::Quota));
    assert_eq!(retain("ann", "a", &quarter), Outcome::Stored(0), "in place of the one before");
    assert_eq!(retain("bob", "b", &quarter), Outcome::Stored(0));
    assert_eq!(retain("cem", "c", &quarter), Outcome::Refused(Refusal::Quota));
    assert_eq!(retain("cem", "c", "small"), Outcome::Stored(0));
    let mut restored = Shard::default();
    restored.restore(&given.shard.snapshot().to_bytes()).unwrap();
    given.shard = restored;
    let message = Message::new(MessageFields { author: Some("ann".into()), ..retained("d", &quarter).into_fields() });
    let refused = given.say(NODE_B, Command::Retain { message, publisher_epoch: 0 });
    assert_eq!(refused, Outcome::Refused(Refusal::Quota));
    let totals = given.shard.totals();
    assert_eq!((totals.refused_retained_full, totals.refused_retained_share), (0, 1), "since it was restored");
}

#[test]
fn a_conditional_message_is_stored_from_version_9_on_and_replaces_only_an_expired_one() {
    let mut given = Given::default();
    let import = |given: &mut Given, topic| given.say(NODE_A, Command::RetainIfAbsent(retained(topic, "imported")));
    upgrade_to(&mut given.shard, ClusterVersion::V8);
    assert_eq!(import(&mut given, "a"), Outcome::Refused(Refusal::Unavailable));
    assert!(given.matching("#").is_empty());

    upgrade_to(&mut given.shard, ClusterVersion::V9);
    given.retain("b", "newer");
    let message = Message::new(MessageFields { expires_at_ms: Some(0), ..retained("c", "expired").into_fields() });
    given.say(NODE_B, Command::Retain { message, publisher_epoch: 0 });
    let outcomes = ["a", "b", "c"].map(|topic| import(&mut given, topic));
    assert_eq!(outcomes, [Outcome::Stored(0), Outcome::Done, Outcome::Stored(0)]);
    assert_eq!(given.matching("#"), ["imported", "newer", "imported"]);
}

#[test]
fn a_page_ends_at_its_bounds_and_the_next_resumes_after_it() {
    let mut given = Given::default();
    let count = limits::RETAINED_PAGE_ITEMS_MAX * 2 + 10;
    for number in 0..count {
        given.retain(&format!("t/{number:05}"), "x");
    }
    let (mut sizes, mut after) = (Vec::new(), None);
    loop {
        let page = given.shard.retained("t/#", after.as_deref());
        sizes.push(page.messages.len());
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    assert_eq!(sizes, [limits::RETAINED_PAGE_ITEMS_MAX, limits::RETAINED_PAGE_ITEMS_MAX, 10]);
    let large = "x".repeat(limits::RETAINED_PAGE_BYTES_MAX);
    given.retain("u/1", &large);
    given.retain("u/2", &large);
    let page = given.shard.retained("u/#", None);
    assert_eq!((page.messages.len(), page.next.as_deref()), (1, Some("u/1")));
}

#[test]
fn what_a_subscription_is_owed_comes_into_the_queue_piece_by_piece() {
    let mut given = Given::default();
    let (epoch, _) = given.open(NODE_A, durable("c", 1));
    given.subscribe("c", epoch, "#", QoS::AtLeastOnce);
    assert_eq!(given.enqueue(epoch, vec![retained("a", "1")], place("a")), Outcome::Pending(place("a")));
    let qos_0 = Message::new(MessageFields { qos: QoS::AtMostOnce, ..retained("b", "2").into_fields() });
    // The client continues on another node.
    given.say(NODE_A, close("c", epoch, CloseCause::WithWill));
    let Outcome::Opened { epoch, retained_backlog, .. } = given.say(NODE_B, Command::Open(durable("c", 2))) else {
        panic!()
    };
    assert_eq!(retained_backlog, [("#".into(), place("a").unwrap())]);
    assert_eq!(given.enqueue(epoch - 1, vec![retained("a", "1")], None), Outcome::Stale);
    assert_eq!(given.enqueue(epoch, vec![qos_0, retained("c", "3")], None), Outcome::Pending(None));
    assert_eq!(
        given.enqueue(epoch, vec![retained("d", "4")], None),
        Outcome::Pending(None),
        "nothing is retained_backlog"
    );
    assert_eq!(given.queue("c"), [(1, "1".to_owned()), (2, "3".to_owned())]);
    assert!(given.shard.deliveries("c", 1, 9, 9999).iter().all(|delivery| delivery.retain));
}

#[test]
fn a_newer_message_is_not_followed_by_the_one_of_before() {
    let mut given = Given::default();
    let (epoch, _) = given.open(NODE_A, durable("c", 1));
    given.subscribe("c", epoch, "#", QoS::AtLeastOnce);
    given.say(NODE_B, Command::Publish(retained("a", "newer").into()));
    given.publish("b", "not retained");
    given.enqueue(epoch, vec![retained("a", "older"), retained("b", "kept")], None);
    let payloads: Vec<String> = given.queue("c").into_iter().map(|(_, payload)| payload).collect();
    assert_eq!(payloads, ["newer", "not retained", "kept"]);
    // The next subscription starts from the beginning.
    given.subscribe("c", epoch, "#", QoS::AtLeastOnce);
    given.enqueue(epoch, vec![retained("a", "newer")], None);
    assert_eq!(given.queue("c").len(), 4);
}

#[test]
fn from_version_9_a_change_during_an_absence_does_not_hide_the_retained_message_from_the_next_subscribe() {
    for (version, queued) in [(ClusterVersion::V8, 1), (ClusterVersion::V9, 2)] {
        let mut given = Given::default();
        given.say(NODE_A, Command::SetVersion(version));
        let (epoch, _) = given.open(NODE_A, durable("c", 1));
        given.subscribe("c", epoch, "#", QoS::AtLeastOnce);
        given.say(NODE_A, close("c", epoch, CloseCause::Normal));
        given.say(NODE_B, Command::Publish(retained("a", "newer").into()));
        let (epoch, _) = given.open(NODE_A, durable("c", 2));
        given.subscribe("c", epoch, "#", QoS::AtLeastOnce);
        given.enqueue(epoch, vec![retained("a", "newer")], None);
        assert_eq!(given.queue("c").len(), queued, "{version}");
    }
}

#[test]
fn a_message_that_was_retained_during_an_absence_is_not_owed_as_well() {
    let mut given = Given::default();
    upgrade_to(&mut given.shard, ClusterVersion::V9);
    let (epoch, _) = given.open(NODE_A, durable("c", 1));
    given.subscribe("c", epoch, "#", QoS::AtLeastOnce);
    given.say(NODE_A, close("c", epoch, CloseCause::WithWill));
    given.say(NODE_B, Command::Publish(retained("a", "newer").into()));
    let (epoch, _) = given.open(NODE_A, durable("c", 2));
    given.enqueue(epoch, vec![retained("a", "newer")], None);
    assert_eq!(given.queue("c"), [(1, "newer".to_owned())]);
}

#[test]
fn another_subscribe_does_not_let_an_older_page_follow_a_live_message() {
    let mut given = Given::default();
    upgrade_to(&mut given.shard, ClusterVersion::V9);
    let (epoch, _) = given.open(NODE_A, durable("c", 1));
    given.subscribe("c", epoch, "#", QoS::AtLeastOnce);
    given.say(NODE_B, Command::Publish(retained("a", "newer").into()));
    given.subscribe("c", epoch, "other", QoS::AtLeastOnce);
    given.enqueue(epoch, vec![retained("a", "older")], None);
    given.say(NODE_A, close("c", epoch, CloseCause::Normal));
    given.open(NODE_A, durable("c", 2));
    assert_eq!(given.queue("c"), [(1, "newer".to_owned())]);
}

#[test]
fn from_version_5_a_subscription_that_falls_to_qos_0_is_no_longer_owed_retained_messages() {
    for (version, owed) in [(ClusterVersion::V4, 1), (ClusterVersion::V5, 0)] {
        let mut given = Given::default();
        given.say(NODE_A, Command::SetVersion(version));
        let (epoch, _) = given.open(NODE_A, durable("c", 1));
        given.subscribe("c", epoch, "#", QoS::AtLeastOnce);
        given.subscribe("c", epoch, "#", QoS::AtMostOnce);
        given.say(NODE_A, close("c", epoch, CloseCause::Normal));
        let Outcome::Opened { retained_backlog, .. } = given.say(NODE_B, Command::Open(durable("c", 2))) else {
            panic!("the session is not resumed")
        };
        assert_eq!(retained_backlog.len(), owed, "{version}");
    }
}

#[test]
fn only_what_wants_retained_messages_above_qos_0_is_owed_them() {
    let mut given = Given::default();
    let (epoch, _) = given.open(NODE_A, durable("c", 1));
    let mut subscribe = |qos, retain_handling| {
        let options = SubscriptionOptions { qos, retain_handling, ..Default::default() };
        let subscriptions = vec![Subscription { filter: "#".into(), options }];
        given.say(NODE_A, Command::Subscribe { client_id: "c".into(), epoch, subscriptions });
        given.enqueue(epoch, vec![retained("a", "x")], None);
        given.queue("c").len()
    };
    assert_eq!(subscribe(QoS::AtMostOnce, 0), 0);
    assert_eq!(subscribe(QoS::AtLeastOnce, 2), 0);
    assert_eq!(subscribe(QoS::AtLeastOnce, 1), 0, "it is not new");
    assert_eq!(subscribe(QoS::AtLeastOnce, 0), 1);
}

#[test]
fn a_queue_that_is_half_full_takes_no_retained_messages_and_says_where_it_stands() {
    let mut given = Given::default();
    let (epoch, _) = given.open(NODE_A, durable("c", 1));
    given.subscribe("c", epoch, "#", QoS::AtLeastOnce);
    let large = "x".repeat(limits::SESSION_QUEUE_BYTES_MAX / 2 + 1);
    given.publish("a", &large);
    let begin = Some(RetainedPosition::default());
    assert_eq!(given.enqueue(epoch, vec![retained("b", "y")], None), Outcome::Pending(begin));
    given.say(NODE_A, ack("c", epoch, vec![Ack::Done(1)]));
    assert_eq!(given.enqueue(epoch, vec![retained("b", "y")], None), Outcome::Pending(None));
    assert_eq!(given.queue("c"), [(2, "y".to_owned())]);
}

#[test]
fn k13_an_empty_queue_gets_retained_messages_although_others_fill_most_of_the_shard() {
    let mut given = Given::default();
    let policy = serde_yaml::from_str("per_shard: {queue_bytes_max: 10000000}").unwrap();
    given.say(NODE_A, Command::SetQueues(policy));
    let (epoch, _) = given.open(NODE_A, durable("forgotten", 2));
    given.subscribe("forgotten", epoch, "much", QoS::AtLeastOnce);
    given.publish("much", &"x".repeat(8_000_000));
    let (epoch, _) = given.open(NODE_A, durable("c", 1));
    given.subscribe("c", epoch, "#", QoS::AtLeastOnce);
    let large = retained("a", &"x".repeat(1_000_000));
    assert_eq!(given.enqueue(epoch, vec![large], place("a")), Outcome::Pending(Some(RetainedPosition::default())));
    assert_eq!(given.enqueue(epoch, vec![retained("a", "1")], place("a")), Outcome::Pending(place("a")));
    assert_eq!(
        given.enqueue(epoch, vec![retained("b", "2")], None),
        Outcome::Pending(place("a")),
        "one page at a time"
    );
    given.say(NODE_A, ack("c", epoch, vec![Ack::Done(1)]));
    assert_eq!(given.enqueue(epoch, vec![retained("b", "2")], None), Outcome::Pending(None));
}

#[test]
fn retained_messages_wait_while_the_user_of_their_queue_has_used_up_its_share() {
    let mut given = Given::default();
    let policy = serde_yaml::from_str("{overflow: refuse, per_shard: {queue_bytes_max: 10000000}}").unwrap();
    given.say(NODE_A, Command::SetQueues(policy));
    let of_fleet = |client_id, slot| Open { owner: Some(Owner::of(Some(&"fleet".into()))), ..durable(client_id, slot) };
    for (slot, name) in (2..).zip(["a", "b", "d", "e"]) {
        let (epoch, _) = given.open(NODE_A, of_fleet(name, slot));
        given.subscribe(name, epoch, name, QoS::AtLeastOnce);
        (0..100).for_each(|_| drop(given.publish(name, &"x".repeat(50_000))));
    }
    let (epoch, _) = given.open(NODE_A, of_fleet("c", 1));
    given.subscribe("c", epoch, "#", QoS::AtLeastOnce);
    let page = vec![retained("a", &"x".repeat(100_000))];
    assert_eq!(given.enqueue(epoch, page, None), Outcome::Pending(Some(RetainedPosition::default())));
}

#[test]
fn a_snapshot_has_what_is_retained_and_what_is_owed() {
    let mut given = Given::default();
    let (epoch, _) = given.open(NODE_A, durable("c", 1));
    given.subscribe("c", epoch, "#", QoS::AtLeastOnce);
    given.say(
        NODE_B,
        Command::Retain {
            message: Message::new(MessageFields { expires_at_ms: Some(99), ..retained("a", "1").into_fields() }),
            publisher_epoch: 0,
        },
    );
    given.retain("b/c", "2");
    given.say(NODE_B, Command::Publish(retained("d", "newer").into()));
    let mut other = Shard::default();
    other.restore(&given.shard.snapshot().to_bytes()).unwrap();
    assert_eq!(other.totals(), given.shard.totals());
    assert_eq!(other.next_due_ms(), Some(99));
    assert_eq!(other.snapshot(), given.shard.snapshot());
    given.shard = other;
    assert_eq!(given.matching("b/#"), ["2"]);
    given.enqueue(epoch, vec![retained("d", "older")], None);
    assert_eq!(given.queue("c"), [(1, "newer".to_owned())]);
}

impl Given {
    /// A retained message of the client `p`, from its connection with this epoch.
    fn keep(&mut self, origin: NodeIncarnation, epoch: u64, topic: &str, payload: &str) -> Outcome {
        let message = Message::new(MessageFields { publisher: "p".into(), ..retained(topic, payload).into_fields() });
        self.say(origin, Command::Retain { message, publisher_epoch: epoch })
    }
}

const LATE: Outcome = Outcome::Refused(Refusal::Unavailable);

#[test]
fn k8_what_an_older_connection_left_on_its_way_brings_nothing_back() {
    let mut given = Given::default();
    assert_eq!(given.keep(NODE_A, 1, "t", "1"), Outcome::Stored(0));
    // Node A is suspended with a second and a third message; the publisher continues on node B.
    assert_eq!(given.keep(NODE_B, 2, "t", "4"), Outcome::Stored(0));
    assert_eq!(given.keep(NODE_A, 1, "t", "2"), LATE);
    assert_eq!(given.matching("t"), ["4"]);
    assert_eq!(given.keep(NODE_B, 2, "t", ""), Outcome::Stored(0));
    let Expected::Next(seq) = given.shard.expected(NODE_A) else { panic!() };
    let third = Message::new(MessageFields { publisher: "p".into(), ..retained("t", "3").into_fields() });
    let third = Command::Retain { message: third, publisher_epoch: 1 };
    for _ in 0..2 {
        let outcome = given.say_numbered(NODE_A, seq, third.clone());
        assert!(matches!(outcome, Some(Outcome::Refused(_))), "never said to be stored: {outcome:?}");
    }
    assert_eq!(given.matching("t"), [""; 0], "it was ended");
    assert_eq!(given.keep(NODE_B, 2, "t", "5"), Outcome::Stored(0));
    // Messages of other clients are independent of the publisher's connections.
    assert_eq!(given.retain("t", "6"), Outcome::Stored(0));
    assert_eq!(given.keep(NODE_A, 1, "t", "7"), LATE);
    assert_eq!(given.matching("t"), ["6"]);
}

#[test]
fn k8_a_publisher_that_continues_through_an_outbox_is_fenced_off_alike() {
    let mut given = Given::default();
    let (older, _) = given.open(NODE_A, durable("p", 1));
    let (newer, _) = given.open(NODE_B, durable("p", 2));
    let message = Message::new(MessageFields {
        publisher: "p".into(),
        qos: QoS::ExactlyOnce,
        ..retained("t", "2").into_fields()
    });
    let fanout = Fanout { destinations: vec![Destination::RetainedShard(ShardId(1))], ..Fanout::default() };
    let publish = PublishOnce { client_id: "p".into(), epoch: newer, packet_id: 1, message, fanout };
    let Expected::Next(seq) = given.shard.expected(NODE_B) else { panic!() };
    assert_eq!(given.say_numbered(NODE_B, seq, Command::PublishOnce(publish)), None);
    let retained_shard = Destination::RetainedShard(ShardId(1));
    assert_eq!(given.shard.sender(retained_shard, 1), Sender::Waits(newer));
    assert_eq!(given.shard.sender(retained_shard, 2), Sender::Unknown);
    assert_eq!(given.keep(NODE_A, older, "t", "0"), Outcome::Stored(0), "nothing newer is here");
    assert_eq!(given.keep_relayed(1, Sender::Waits(newer), "t", "2"), Outcome::Stored(0));
    assert_eq!(given.keep(NODE_A, older, "t", "1"), LATE);
    assert_eq!(given.matching("t"), ["2"]);
}

impl Given {
    /// The same, and its topic remembers the epoch.
    fn keep_as(&mut self, epoch: u64, topic: &str, payload: &str) -> Outcome {
        let message = Message::new(MessageFields { publisher: "p".into(), ..retained(topic, payload).into_fields() });
        self.say(NODE_B, Command::Retain { message, publisher_epoch: epoch })
    }

    /// A retained message of the client `p` arrives from the outbox of another shard.
    fn keep_relayed(&mut self, number: u64, sender: Sender, topic: &str, payload: &str) -> Outcome {
        let message = Message::new(MessageFields { publisher: "p".into(), ..retained(topic, payload).into_fields() });
        self.say(NODE_A, Command::RetainRelayed { from: ShardId(9), number, message, sender })
    }
}

#[test]
fn k8_a_will_that_comes_late_gives_way_to_what_its_client_has_published_since() {
    let mut given = Given::default();
    assert_eq!(given.keep_as(1, "t", "online"), Outcome::Stored(0));
    assert_eq!(given.keep_as(1, "u", "online"), Outcome::Stored(0));
    assert_eq!(given.keep_as(2, "t", "back"), Outcome::Stored(0));
    for (number, topic) in (1..).zip(["t", "u"]) {
        assert_eq!(given.keep_relayed(number, Sender::Over(1), topic, "gone"), Outcome::Stored(0));
    }
    assert_eq!(given.matching("t"), ["back"]);
    assert_eq!(given.matching("u"), ["gone"], "of this topic the newer connection has said nothing");
    assert_eq!(given.keep_relayed(1, Sender::Over(1), "t", "gone"), Outcome::Stored(1), "it came before");
    // A deleted message does not return; messages of other clients are independent of its connections.
    given.keep_as(2, "t", "");
    given.keep_relayed(3, Sender::Over(1), "t", "gone");
    assert_eq!(given.matching("t"), [""; 0]);
    given.retain("t", "somebody else's");
    given.keep_relayed(4, Sender::Over(1), "t", "gone");
    assert_eq!(given.matching("t"), ["gone"]);
}

#[test]
fn k8_what_a_connection_left_on_its_way_does_not_replace_its_will() {
    let mut given = Given::default();
    assert_eq!(given.keep_as(1, "t", "online"), Outcome::Stored(0));
    assert_eq!(given.keep_relayed(1, Sender::Over(1), "t", "gone"), Outcome::Stored(0));
    assert_eq!(given.keep_as(1, "t", "late"), LATE);
    assert_eq!(given.matching("t"), ["gone"]);
    assert_eq!(given.keep_as(2, "t", "back"), Outcome::Stored(0));
    // A client of which nothing else is known.
    given.keep_relayed(2, Sender::Over(3), "u", "gone");
    assert_eq!(given.keep_as(3, "u", "late"), LATE);
    assert_eq!(given.matching("u"), ["gone"]);
}

#[test]
fn k8_what_a_session_that_has_ended_left_on_its_way_gives_way() {
    let mut given = Given::default();
    let (older, _) = given.open(NODE_B, durable("p", 1));
    let message = Message::new(MessageFields {
        publisher: "p".into(),
        qos: QoS::ExactlyOnce,
        ..retained("t", "1").into_fields()
    });
    let retained_shard = Destination::RetainedShard(ShardId(1));
    let fanout = Fanout { destinations: vec![retained_shard], ..Fanout::default() };
    let publish = PublishOnce { client_id: "p".into(), epoch: older, packet_id: 1, message, fanout };
    let Expected::Next(seq) = given.shard.expected(NODE_B) else { panic!() };
    assert_eq!(given.say_numbered(NODE_B, seq, Command::PublishOnce(publish)), None);
    let (newer, _) = given.open(NODE_B, durable("p", 2));
    assert_eq!(given.shard.sender(retained_shard, 1), Sender::Waits(newer), "the session continues");
    given.open(NODE_B, Open { clean_start: true, ..durable("p", 3) });
    assert_eq!(given.shard.sender(retained_shard, 1), Sender::Over(0));
    // The shard that stores the message.
    let mut other = Given::default();
    other.keep_relayed(1, Sender::Waits(2), "t", "2");
    other.keep_relayed(2, Sender::Over(0), "t", "1");
    assert_eq!(other.matching("t"), ["2"]);
    assert_eq!(other.keep_as(1, "t", "0"), LATE);
    other.keep_relayed(3, Sender::Waits(1), "t", "acknowledged when it is here");
    other.keep_relayed(4, Sender::Unknown, "t", "of nobody known");
    assert_eq!(other.matching("t"), ["of nobody known"]);
}

#[test]
fn k8_a_snapshot_has_the_publishers_epochs() {
    let mut given = Given::default();
    given.keep_as(2, "t", "2");
    given.retain("u", "unknown");
    let snapshot = given.shard.snapshot().to_bytes();
    let mut given = Given::default();
    given.shard.restore(&snapshot).unwrap();
    assert_eq!(given.keep(NODE_A, 1, "t", "1"), LATE);
    given.keep_relayed(1, Sender::Over(1), "t", "gone");
    given.keep_relayed(2, Sender::Over(1), "u", "gone");
    assert_eq!((given.matching("t"), given.matching("u")), (vec!["2".into()], vec!["gone".into()]));
}

#[test]
fn a_snapshot_of_an_unknown_version_is_refused_with_its_number() {
    let mut snapshot = Given::default().shard.snapshot().to_bytes().to_vec();
    snapshot[0] += 1;
    let words = format!("version {} is not known", snapshot[0]);
    let error = Shard::default().restore(&snapshot.into()).unwrap_err();
    assert!(error.to_string().contains(&words), "{error}");
}

#[test]
fn the_unread_filters_of_an_absent_client_are_kept_whether_they_are_packed_or_not() {
    for (count, is_packed) in [(3, true), (32, true), (33, false)] {
        let mut given = Given::default();
        let (epoch, _) = given.open(NODE_A, durable("c", 1));
        let filters: Vec<String> = (0..count).map(device).collect();
        filters.iter().for_each(|filter| _ = given.subscribe("c", epoch, filter, QoS::AtLeastOnce));
        let (client_id, filter) = ("c".into(), device(1).into());
        given.say(NODE_A, Command::Enqueue { client_id, epoch, filter, messages: Vec::new(), next: None });
        given.say(NODE_A, close("c", epoch, CloseCause::Normal));
        let snapshot = given.shard.snapshot().to_bytes();
        given.shard.restore(&snapshot).unwrap();
        assert_eq!(given.shard.sessions.get("c").unwrap().durable.unread_subscriptions != 0, is_packed);

        // A new first subscription moves all others.
        let (epoch, _) = given.open(NODE_A, durable("c", 2));
        given.subscribe("c", epoch, "a", QoS::AtMostOnce);
        given.say(NODE_A, close("c", epoch, CloseCause::Normal));
        let Outcome::Opened { retained_backlog, .. } = given.say(NODE_B, Command::Open(durable("c", 3))) else {
            panic!("not opened")
        };
        let unread = filters.iter().filter(|filter| **filter != device(1));
        assert!(retained_backlog.iter().map(|(filter, _)| &**filter).eq(unread), "{count}: {retained_backlog:?}");
    }
}
