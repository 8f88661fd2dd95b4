//! Classes of sessions with limits of their own, and limits of the shard that change while it is in use.

use mqtt_model::message::MessageFields;
use mqtt_model::shared_subscription::{Kind, Member};

use super::*;

const MIB: usize = 1 << 20;
const REFUSED: Outcome = Outcome::Refused(Refusal::Quota);

impl Given {
    fn policy(&mut self, yaml: &str) {
        let policy: QueuePolicy = serde_yaml::from_str(yaml).unwrap();
        assert_eq!(self.say(NODE_A, Command::SetQueues(policy)), Outcome::Done);
    }

    /// A session of a user that subscribes to the topic of its name and disconnects.
    fn absent(&mut self, client_id: &str, user: &str) {
        let owner = Some(Owner::of(Some(&user.into())));
        let (epoch, _) = self.open(NODE_A, Open { owner, ..durable(client_id, 1) });
        self.subscribe(client_id, epoch, client_id, QoS::AtLeastOnce);
        self.say(NODE_A, close(client_id, epoch, CloseCause::Normal));
    }

    fn class(&self, client_id: &str) -> String {
        self.shard.stored_session(client_id).unwrap().queue_class.unwrap_or_default()
    }

    /// Publishes messages of 16 KiB, and counts those that were stored.
    fn fill(&mut self, topic: &str, count: usize) -> usize {
        let payload = "x".repeat(16 << 10);
        (0..count).filter(|_| self.publish(topic, &payload) == Outcome::Stored(1)).count()
    }

    /// Resumes from a snapshot, which must lead to the same counts.
    fn restart(&mut self) {
        let mut restored = Shard::default();
        restored.restore(&self.shard.snapshot().to_bytes()).unwrap();
        assert_eq!(restored.queues.totals(), self.shard.queues.totals());
        self.shard = restored;
    }
}

#[test]
fn the_first_matching_class_applies_and_inherits_the_limits_of_the_cluster() {
    let mut given = Given::default();
    given.absent("meter-1", "billing");
    given.policy(
        "{messages_max: 2, classes: [{name: both, user: 'bill*', client_id: 'meter-*', overflow: refuse},
          {name: meters, client_id: 'meter-*', messages_max: 1}, {name: users, user: '*', bytes_max: 1}]}",
    );
    given.absent("meter-2", "ann");
    given.absent("phone", "billing");
    given.absent("anonymous", "");
    let sessions = ["meter-1", "meter-2", "phone", "anonymous"];
    assert_eq!(sessions.map(|client_id| given.fill(client_id, 3)), [2, 3, 0, 3]);
    given.restart();
    assert_eq!(sessions.map(|client_id| given.class(client_id)), ["both", "meters", "users", ""]);
    assert_eq!(sessions.map(|client_id| given.queue(client_id).len()), [2, 1, 0, 2]);
    assert_eq!([given.publish("meter-1", "x"), given.publish("phone", "x")], [REFUSED, Outcome::Stored(0)]);
    given.policy("{}");
    assert_eq!((given.class("meter-1"), given.fill("meter-1", 1)), (String::new(), 1));
}

#[test]
fn a_session_without_an_owner_has_the_class_of_its_latest_user() {
    let mut given = Given::default();
    given.policy("classes: [{name: billing, user: ann, overflow: refuse}]");
    for (user, class) in [(Some("ann"), "billing"), (Some("bob"), ""), (Some("ann"), "billing"), (None, "")] {
        let (epoch, _) = given.open(NODE_A, Open { user: user.map(Arc::from), ..durable("c", 1) });
        given.subscribe("c", epoch, "c", QoS::AtLeastOnce);
        given.fill("c", 1);
        given.restart();
        assert_eq!(given.class("c"), class);
    }
}

#[test]
fn new_classes_reach_every_session_of_a_large_shard() {
    let mut given = Given::default();
    for client_id in (0..5_000).map(|number| number.to_string()) {
        given.absent(&client_id, "ann");
        given.publish(&client_id, "x");
    }
    given.policy("classes: [{name: tenth, client_id: '*0', overflow: refuse}]");
    assert_eq!((0..5_000).filter(|number| given.class(&number.to_string()) == "tenth").count(), 500);
    given.say(NODE_A, Command::DeleteSession { client_id: "10".into() });
    given.restart();
}

#[test]
fn shared_subscriptions_and_retained_messages_follow_the_class() {
    let mut given = Given::default();
    given.policy("classes: [{name: one, client_id: c, overflow: refuse, messages_max: 1}]");
    let (epoch, _) = given.open(NODE_A, durable("c", 1));
    given.subscribe("c", epoch, "$share/g/t", QoS::AtLeastOnce);
    let recipient = Some(Member { subscription: "$share/g/t", kind: Kind::Connected, client_id: "c" }.text());
    let publish = Command::Publish(Message::new(MessageFields { recipient, ..message("t", "x").into_fields() }).into());
    assert_eq!([(); 2].map(|()| given.say(NODE_B, publish.clone())), [Outcome::Stored(1), REFUSED]);
    given.subscribe("c", epoch, "r", QoS::AtLeastOnce);
    let messages = vec![message("r", "x")];
    let enqueue = Command::Enqueue { client_id: "c".into(), epoch, filter: "r".into(), messages, next: None };
    assert!(matches!(given.say(NODE_A, enqueue), Outcome::Pending(Some(_))), "it waits for room");
}

#[test]
fn k13_in_a_full_shard_a_protected_queue_gets_its_share_and_loses_nothing() {
    for policy in [
        "classes: [{name: a, client_id: safe, overflow: refuse}]",
        "overflow: drop_newest, classes: [{name: a, client_id: 'lossy*', overflow: drop_oldest}]",
    ] {
        let mut given = Given::default();
        given.policy(&format!("{{{policy}, per_shard: {{queue_bytes_max: {}}}}}", 2 * MIB));
        let lossy = ["lossy 1", "lossy 2", "lossy 3", "lossy 4"];
        for client_id in lossy {
            given.absent(client_id, "ann");
            given.fill(client_id, 40);
        }
        given.absent("safe", "ann");
        assert_eq!(given.fill("safe", 60), 42, "a third of the shard, as without the other queues");
        given.restart();
        assert_eq!(lossy.map(|client_id| given.fill(client_id, 40)), [40; 4]);
        assert_eq!(given.queue("safe").len(), 42, "though it is the largest");
        assert!(given.shard.stored_bytes() <= 2 * MIB);
    }
}

#[test]
fn a_lower_limit_of_the_shard_shrinks_the_queues_with_the_next_message() {
    let mut given = Given::default();
    for client_id in ["a", "b", "c"] {
        given.absent(client_id, client_id);
        given.fill(client_id, 100);
    }
    given.policy(&format!("per_shard: {{queue_bytes_max: {MIB}}}"));
    assert_eq!(given.fill("a", 1), 1);
    assert!(given.shard.stored_bytes() <= MIB);
}

#[test]
fn k13_a_full_shard_with_nothing_to_drop_does_not_search_its_sessions_for_every_message() {
    let mut given = Given::default();
    (0..200).for_each(|number| given.absent(&number.to_string(), "ann"));
    given.fill("0", 80);
    // A message in the middle of a QoS 2 exchange is never dropped.
    let (epoch, _) = given.open(NODE_A, durable("c", 1));
    given.subscribe("c", epoch, "c", QoS::ExactlyOnce);
    given.say(
        NODE_B,
        Command::Publish(
            Message::new(MessageFields { qos: QoS::ExactlyOnce, ..message("c", "x").into_fields() }).into(),
        ),
    );
    given.say(NODE_A, ack("c", epoch, vec![Ack::Received(1)]));
    let classes = "classes: [{name: a, user: ann, overflow: refuse}]";
    given.policy(&format!("{{{classes}, per_shard: {{queue_bytes_max: {MIB}}}}}"));
    for (now_ms, searches) in [(0, true), (1, false), (limits::RELIEF_PAUSE_MS, true)] {
        given.now_ms = now_ms;
        assert_eq!(given.publish("1", "x"), REFUSED);
        assert_eq!(given.shard.step.work > SessionPlace::WORK, searches, "{now_ms}");
        given.restart();
    }
    assert_eq!(given.queue("0").len(), 80);
    given.say(NODE_A, Command::DeleteSession { client_id: "0".into() });
    assert_eq!(given.publish("1", "x"), Outcome::Stored(1));
}

#[test]
fn above_a_lowered_limit_retained_messages_are_replaced_and_deleted_but_not_added() {
    for limit in ["retained_messages_max: 2", "retained_bytes_max: 4"] {
        let mut given = Given::default();
        let retain = |given: &mut Given, topic: &str, payload: &str| {
            given.say(NODE_A, Command::Retain { message: message(topic, payload), publisher_epoch: 0 }) != REFUSED
        };
        assert_eq!(["a", "b", "c", "d"].map(|topic| retain(&mut given, topic, "x")), [true; 4]);
        given.policy(&format!("per_shard: {{{limit}}}"));
        given.restart();
        let tried = [("e", "x"), ("a", "y"), ("b", "")].map(|(topic, payload)| retain(&mut given, topic, payload));
        assert_eq!((tried, given.shard.totals().retained_items), ([false, true, true], 3), "{limit}");
        given.policy("{}");
        assert!(retain(&mut given, "e", "x"));
    }
}

#[test]
fn above_a_lowered_limit_sessions_stay_and_new_ones_are_refused() {
    for (limit, code) in [("sessions_max: 2", 1), ("sessions_bytes_max: 2000", 0x97)] {
        let mut given = Given::default();
        (0..3).for_each(|number| given.absent(&number.to_string(), "ann"));
        given.policy(&format!("per_shard: {{{limit}}}"));
        assert!(matches!(given.connect(NODE_A, durable("new", 1)), Some(Outcome::Refused(_))), "{limit}");
        let (epoch, present) = given.open(NODE_A, durable("0", 2));
        assert!(present);
        assert_eq!(given.subscribe("0", epoch, "more", QoS::AtLeastOnce), Outcome::Codes(vec![code]));
        given.policy("{}");
        given.open(NODE_A, durable("new", 3));
    }
}

#[test]
fn expired_messages_do_not_count_towards_the_share_of_their_queue() {
    let mut given = Given::default();
    given.policy(&format!("{{overflow: refuse, per_shard: {{queue_bytes_max: {MIB}}}}}"));
    given.absent("c", "ann");
    let large = Message::new(MessageFields {
        expires_at_ms: Some(1_000),
        ..message("c", &"x".repeat(400 << 10)).into_fields()
    });
    assert_eq!(given.say(NODE_B, Command::Publish(large.into())), Outcome::Stored(1));
    assert_eq!(given.publish("c", "x"), REFUSED);
    given.now_ms = 5_000;
    assert_eq!(given.publish("c", "x"), Outcome::Stored(1));
}

#[test]
fn expired_messages_of_forgotten_sessions_take_no_room_from_others() {
    let mut given = Given::default();
    given.policy(&format!("{{overflow: refuse, per_shard: {{queue_bytes_max: {MIB}}}}}"));
    let payload = "x".repeat(300 << 10);
    for (client_id, expires_at_ms) in [("soon", Some(5_000)), ("later", Some(60_000))] {
        given.absent(client_id, client_id);
        let large = Message::new(MessageFields { expires_at_ms, ..message(client_id, &payload).into_fields() });
        assert_eq!(given.say(NODE_B, Command::Publish(large.into())), Outcome::Stored(1));
    }
    given.absent("c", "ann");
    assert_eq!(given.publish("c", &payload), REFUSED);
    given.restart();
    assert_eq!(given.shard.next_due_ms(), Some(5_000));
    given.now_ms = 5_000;
    given.say(NODE_A, Command::Tick);
    assert_eq!(given.publish("c", &payload), Outcome::Stored(1));
    assert_eq!(["soon", "later"].map(|client_id| given.queue(client_id).len()), [0, 1]);
    assert_eq!(given.shard.sweep_due_ms(), Some(60_000));
}
