//! Long commands take many steps, and the state does not depend on where those end.

use mqtt_model::shared_subscription::{Kind, Member};

use super::*;
use crate::session::shared_subscriptions::Strays;

const GROUP: &str = "$share/g/t";
const CLIENTS: [&str; 4] = ["a", "b", "c", "d"];

fn member(kind: Kind, client_id: &str) -> Arc<str> {
    Member { subscription: GROUP, kind, client_id }.text()
}

fn small_shard(overflow: Overflow, queue_bytes_max: u64) -> Command {
    let per_shard = ShardLimits { queue_bytes_max, ..ShardLimits::default() };
    Command::SetQueues(QueuePolicy { overflow, per_shard, ..QueuePolicy::default() })
}

impl Given {
    /// Sessions that subscribe to `all`, each of another user.
    fn crowd(&mut self, count: u32) {
        for number in 0..count {
            let client_id = format!("c{number}");
            let owner = Some(Owner::of(Some(&client_id.as_str().into())));
            let (epoch, _) = self.open(NODE_A, Open { owner, ..durable(&client_id, number) });
            self.subscribe(&client_id, epoch, "all", QoS::AtLeastOnce);
        }
    }

    /// Applies a command; returns its outcome, and by how much a figure has changed in the step in which it changed most.
    fn most_in_a_step(&mut self, command: Command, figure: impl Fn(&Shard) -> u64) -> (Outcome, u64) {
        let Expected::Next(seq) = self.shard.expected(NODE_B) else { panic!("expected no more") };
        self.shard
            .begin_entry(Entry { now_ms: self.now_ms, commands: vec![Numbered { origin: NODE_B, seq, command }] });
        let (mut most, mut effects) = (0, Vec::new());
        while self.shard.is_applying() {
            let before = figure(&self.shard);
            self.shard.apply_some(&mut effects);
            most = most.max(figure(&self.shard).abs_diff(before));
            assert!(self.shard.step.work < limits::APPLY_WORK_MAX * 5 / 4, "a step of {}", self.shard.step.work);
        }
        let outcome = effects.into_iter().find_map(|effect| match effect {
            Effect::Reply { outcome, .. } => Some(outcome),
            _ => None,
        });
        (outcome.expect("answered"), most)
    }
}

#[test]
fn k13_thousands_of_full_queues_are_tried_in_steps() {
    let mut given = Given::default();
    given.queues(Overflow::Refuse, 1, 1 << 20);
    given.crowd(6_000);
    assert_eq!(given.publish("all", "first"), Outcome::Stored(6_000));
    let publish = Command::Publish(message("all", "second").into());
    let (outcome, tried) = given.most_in_a_step(publish, |shard| shard.queues.totals().ends.full());
    assert_eq!((outcome, given.shard.queues.totals().ends.full()), (Outcome::Refused(Refusal::Quota), 6_000));
    assert!(tried < 600, "{tried} in one step");
}

#[test]
fn k13_a_full_shard_finds_and_shrinks_the_largest_of_thousands_of_queues_in_steps() {
    let mut given = Given::default();
    given.crowd(6_000);
    given.publish("all", "x");
    let (epoch, _) = given.open(NODE_A, durable("long", 1));
    given.subscribe("long", epoch, "long", QoS::AtLeastOnce);
    for _ in 0..20_000 {
        given.publish("long", "x");
    }
    given.say(NODE_A, small_shard(Overflow::DropOldest, given.shard.stored_bytes() as u64 / 2));
    let publish = Command::Publish(message("long", "last").into());
    let (outcome, dropped) = given.most_in_a_step(publish, |shard| shard.queues.totals().ends.full());
    assert_eq!(outcome, Outcome::Stored(1));
    assert!(dropped <= limits::APPLY_WORK_MAX as u64, "{dropped} in one step");
    assert!(given.queue("long").len() < 10_000);
    assert!((0..6_000).all(|number| given.queue(&format!("c{number}")).len() == 1), "they have the least");
}

#[test]
fn k13_the_queue_of_a_deleted_member_is_handed_on_in_steps_and_in_order() {
    let mut given = Given::default();
    let (epoch, _) = given.open(NODE_A, durable("c", 1));
    given.subscribe("c", epoch, GROUP, QoS::AtLeastOnce);
    given.say(NODE_A, close("c", epoch, CloseCause::Normal));
    let payloads: Vec<String> = (10_000..20_000).map(|number| number.to_string()).collect();
    for payload in &payloads {
        given.say(NODE_B, Command::Publish(message("t", payload).with_recipient(member(Kind::Offline, "c")).into()));
    }
    let handed_on = |shard: &Shard| (shard.unassigned.bytes() / Strays::bytes_of(&message("t", "10000"))) as u64;
    let (_, most) = given.most_in_a_step(Command::DeleteSession { client_id: "c".into() }, handed_on);
    assert!(most < 1_000, "{most} in one step");
    let (unassigned, _) = given.shard.unassigned_messages(None, usize::MAX);
    assert!(unassigned.iter().map(|one| &one.message.payload).eq(&payloads));
    assert_snapshot_takes_steps(&given, 4);
}

#[test]
fn k13_a_snapshot_of_waiting_wills_is_written_in_steps() {
    let mut given = Given::default();
    for number in 0..20 {
        let (message, delay_seconds) = (message("t", &"x".repeat(200_000)), number % 2 * 30);
        let will = Will { message, delay_seconds, expiry_seconds: None, author: Principal::default() };
        let client_id = number.to_string();
        let (epoch, _) = given.open(NODE_A, Open { will: Some(Box::new(will)), ..durable(&client_id, number) });
        given.say(NODE_A, close(&client_id, epoch, CloseCause::WithWill));
    }
    assert_snapshot_takes_steps(&given, 20);
    let mut restored = Shard::default();
    restored.restore(&given.shard.snapshot().to_bytes()).unwrap();
    assert_eq!(restored.wills, given.shard.wills);
}

#[test]
fn each_of_very_many_receivers_gets_one_copy_by_all_of_its_subscriptions() {
    let mut given = Given::default();
    let filters = [(1, "t"), (2, "+"), (3, "t/#"), (7, "#")];
    let filters_of = |number: u32| filters.into_iter().filter(move |(divisor, _)| number.is_multiple_of(*divisor));
    for number in 0..1_500 {
        let client_id: ClientId = format!("c{number}").into();
        let (epoch, _) = given.open(NODE_A, durable(&client_id, number));
        let subscription = |(divisor, filter): (u32, &str)| {
            let qos = if divisor == 3 { QoS::ExactlyOnce } else { QoS::AtLeastOnce };
            let options =
                SubscriptionOptions { qos, identifier: Some(divisor), no_local: divisor < 3, ..Default::default() };
            Subscription { filter: filter.into(), options }
        };
        let subscriptions = filters_of(number).map(subscription).collect();
        given.say(NODE_A, Command::Subscribe { client_id, epoch, subscriptions });
    }
    let fields = MessageFields { qos: QoS::ExactlyOnce, publisher: "c42".into(), ..message("t", "x").into_fields() };
    given.say(NODE_B, Command::Publish(Message::new(fields).into()));
    for number in 0..1_500 {
        let deliveries = given.shard.deliveries(&format!("c{number}"), 1, 10, usize::MAX);
        let got: Vec<_> = deliveries.into_iter().map(|delivery| (delivery.qos, delivery.identifiers)).collect();
        let identifiers =
            filters_of(number).map(|(divisor, _)| divisor).filter(|divisor| number != 42 || *divisor >= 3);
        let qos = if number % 3 == 0 { QoS::ExactlyOnce } else { QoS::AtLeastOnce };
        assert_eq!(got, [(qos, identifiers.collect())], "c{number}");
    }
}

#[test]
fn a_full_shard_makes_room_for_each_copy_of_an_exchange() {
    let mut given = Given::default();
    given.say(NODE_A, small_shard(Overflow::DropOldest, 10_000));
    let [epoch, ..] = [("a", GROUP), ("b", "t"), ("long", "long")].map(|(client_id, filter)| {
        let (epoch, _) = given.open(NODE_A, durable(client_id, 1));
        given.subscribe(client_id, epoch, filter, QoS::AtLeastOnce);
        epoch
    });
    // There is room for the bytes of both copies, but not for what each takes beside them.
    given.publish("long", &"x".repeat(10_000 - 4 - 2 * limits::QUEUE_ENTRY_BYTES - 100));
    let fanout = Fanout { here: true, recipients: vec![(None, member(Kind::Connected, "a"))], ..Fanout::default() };
    let publish = PublishOnce { client_id: "a".into(), epoch, packet_id: 1, message: message("t", "x"), fanout };
    assert_eq!(given.say(NODE_A, Command::PublishOnce(publish)), Outcome::Stored(2));
    assert_eq!(["a", "b", "long"].map(|client_id| given.queue(client_id).len()), [1, 1, 0]);
}

#[test]
fn k13_exchanges_that_are_never_finished_leave_room_for_the_queues_of_others() {
    let mut given = Given::default();
    given.say(NODE_A, small_shard(Overflow::DropOldest, 1 << 20));
    given.crowd(1);
    given.publish("all", "before");
    for number in 0..12 {
        let client_id = format!("hostile {number}");
        let (epoch, _) = given.open(NODE_A, durable(&client_id, 1));
        given.subscribe(&client_id, epoch, &client_id, QoS::ExactlyOnce);
        let fields = MessageFields { qos: QoS::ExactlyOnce, ..message(&client_id, &"x".repeat(100_000)).into_fields() };
        given.say(NODE_B, Command::Publish(Message::new(fields).into()));
        given.say(NODE_A, ack(&client_id, epoch, vec![Ack::Received(1)]));
    }
    assert_eq!(given.publish("all", "after"), Outcome::Stored(1));
    assert_eq!(given.queue("c0"), [(1, "before".into()), (2, "after".into())]);
    for number in 0..12 {
        let left = given.shard.deliveries(&format!("hostile {number}"), 1, 10, usize::MAX);
        assert!(matches!(&left[..], [exchange] if exchange.received), "PUBREL is still to be sent");
    }
    assert_snapshot_takes_steps(&given, 1);
}

#[test]
fn k13_a_large_will_for_thousands_of_shared_subscriptions_is_not_copied_for_all() {
    let mut given = Given::default();
    let message = message("t", &"x".repeat(250_000));
    let will = Will { message, delay_seconds: 0, expiry_seconds: None, author: Principal::default() };
    let (epoch, _) = given.open(NODE_A, Open { will: Some(Box::new(will)), ..durable("c", 1) });
    given.say(NODE_A, close("c", epoch, CloseCause::WithWill));
    let recipient = |number: u32| (Some(Destination::Shard(ShardId(9))), member(Kind::Offline, &number.to_string()));
    let fanout = Fanout { recipients: (0..1_000).map(recipient).collect(), ..Fanout::default() };
    given.say(NODE_A, Command::FireWill { client_id: "c".into(), epoch, fanout });
    assert!(given.shard.traffic.bytes() <= limits::SHARD_OUTBOX_BYTES_MAX);
    assert_eq!(given.shard.queues.totals().ends.full(), 1_000 - (limits::SHARD_OUTBOX_BYTES_MAX / 250_001) as u64);
}

#[test]
fn k13_each_takeover_of_a_session_with_thousands_of_shared_subscriptions_has_its_own_step() {
    let mut given = Given::default();
    let (epoch, _) = given.open(NODE_A, durable("c", 0));
    for number in 0..2_000 {
        given.subscribe("c", epoch, &format!("{GROUP}{number}"), QoS::AtLeastOnce);
    }
    let open = |slot: u32| Numbered { origin: NODE_B, seq: slot.into(), command: Command::Open(durable("c", slot)) };
    given.shard.begin_entry(Entry { now_ms: 0, commands: (1..10).map(open).collect() });
    while given.shard.is_applying() {
        let mut effects = Vec::new();
        given.shard.apply_some(&mut effects);
        assert!(effects.len() < 10_000, "{} effects in one step", effects.len());
    }
}

#[test]
fn k13_long_names_count_for_the_size_of_a_message() {
    let mut given = Given::default();
    given.crowd(1);
    let fields = MessageFields { publisher: "p".repeat(1_000).into(), ..message("all", "x").into_fields() };
    given.say(NODE_B, Command::Publish(Message::new(fields.clone()).into()));
    let message = Message::new(MessageFields { author: Some("a".repeat(1_000).into()), ..fields });
    given.say(NODE_B, Command::Retain { message, publisher_epoch: 0 });
    let Totals { queued_bytes, retained_bytes, .. } = given.shard.totals();
    assert!(queued_bytes > 900 && retained_bytes > 1_800, "{queued_bytes}, {retained_bytes}");
}

/// A command of one of the clients, or for it. `kind` chooses which.
fn command_of(shard: &Shard, kind: u8, client_id: &str, number: u16) -> Command {
    let epoch = shard.sessions.get(client_id).map_or(0, |session| session.epoch);
    let message = message("t", &format!("{number:100}"));
    let (client_id, connected): (ClientId, _) = (client_id.into(), member(Kind::Connected, client_id));
    let subscribe = |filter: &str| {
        let options = SubscriptionOptions { qos: QoS::AtLeastOnce, ..Default::default() };
        let subscriptions = vec![Subscription { filter: filter.into(), options }];
        Command::Subscribe { client_id: client_id.clone(), epoch, subscriptions }
    };
    match kind {
        // The session is left to end with its connection, or after a few seconds.
        0 | 1 => Command::Open(Open { session_expiry_seconds: u32::from(kind) * 5, ..durable(&client_id, 1) }),
        2 => close(&client_id, epoch, CloseCause::Normal),
        3 => subscribe("t"),
        4 | 5 => subscribe(GROUP),
        6 if number.is_multiple_of(2) => Command::Tick,
        6 => {
            let next = shard.sessions.get(&client_id).map_or(0, |session| session.durable.queue.next());
            ack(&client_id, epoch, vec![Ack::Done(next.saturating_sub(u64::from(number % 3)))])
        }
        7 => Command::Publish(message.into()),
        8 | 9 => Command::Publish(message.with_recipient(connected).into()),
        10 | 11 => {
            let message = message.with_recipient(member(Kind::Ephemeral, "e"));
            Command::LeaseOut { message, to: incarnation(shard, 0), fallback: connected }
        }
        _ => {
            let fanout = Fanout { here: true, recipients: vec![(None, connected)], ..Fanout::default() };
            Command::PublishOnce(PublishOnce { client_id, epoch, packet_id: number + 1, message, fanout })
        }
    }
}

/// The incarnation of a node that has not ended.
fn incarnation(shard: &Shard, node: u64) -> NodeIncarnation {
    let mut all = (1..).map(|number| NodeIncarnation { node: NodeId(node + 1), incarnation: Incarnation(number) });
    all.find(|origin| shard.may_act(*origin)).expect("there is always a later one")
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn k13_a_replica_with_the_shortest_steps_has_the_same_effects_and_state(
        steps in prop::collection::vec((0..14_u8, 0..CLIENTS.len(), 0..2_u64), 1..120),
    ) {
        let (mut whole, mut stepping) = (Shard::default(), Shard::default());
        for (number, (kind, client, node)) in (0_u16..).zip(steps) {
            let origin = incarnation(&whole, node);
            let Expected::Next(seq) = whole.expected(origin) else { panic!("expected no more") };
            let command = match kind {
                _ if number == 0 => small_shard(Overflow::DropOldest, 1_500),
                13 => Command::NodeGone(incarnation(&whole, 1 - node)),
                kind => command_of(&whole, kind, CLIENTS[client], number),
            };
            let entry = Entry { now_ms: u64::from(number) * 500, commands: vec![Numbered { origin, seq, command }] };
            let (mut effects, mut stepped) = (Vec::new(), Vec::new());
            whole.apply_entry(entry.clone(), &mut effects);
            stepping.begin_entry(entry);
            while stepping.is_applying() {
                stepping.step.work = limits::APPLY_WORK_MAX - 2;
                stepping.finish_step(&mut stepped);
            }
            prop_assert_eq!(effects, stepped);
        }
        prop_assert_eq!(whole.snapshot().to_bytes(), stepping.snapshot().to_bytes());
    }

    #[test]
    fn the_messages_below_a_number_are_counted_whatever_was_acknowledged_or_dropped(
        steps in prop::collection::vec(prop::option::of(1..30_u64), 1..60),
    ) {
        let mut given = Given::default();
        let (epoch, _) = given.open(NODE_A, durable("c", 1));
        given.subscribe("c", epoch, "t", QoS::AtLeastOnce);
        (0..10).for_each(|_| _ = given.publish("t", "x"));
        for step in steps {
            match step {
                Some(number) if number % 5 == 0 => {
                    given.shard.edit_queue("c").unwrap().drop_from_head(number, crate::queue::Cause::OwnLimit);
                }
                Some(number) => _ = given.say(NODE_A, ack("c", epoch, vec![Ack::Done(number)])),
                None => _ = given.publish("t", "x"),
            }
            let queue = &given.shard.sessions.get("c").unwrap().durable.queue;
            for number in 0..queue.next() + 2 {
                prop_assert_eq!(queue.count_below(number), (0..number).filter(|below| queue.get(*below).is_some()).count());
            }
        }
    }
}
