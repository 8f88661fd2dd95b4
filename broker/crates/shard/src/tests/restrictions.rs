//! Suspended subscriptions (K21), on two replicas of which one restarts after every command.

mod long_queues;
mod version_8;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::read_rules::{ReadRules, Restriction, RuleList};
use mqtt_model::shared_subscription::{Kind, Member};

use super::replicas::Replicas;
use super::*;
use crate::backup::{Record, RestoreBatch};
use crate::message_queue::Catalog;
use crate::withholding::{Stop, readable_run, review_suspensions, rights_revision, stop_at, unreported};

const GRACE_MS: u64 = 10_000;
const SHARED: &str = "$share/g/t";

/// A connected session `c`.
#[derive(Default)]
struct Reader {
    replicas: Replicas,
    epoch: u64,
    /// The stops that its leader has ordered.
    stops: usize,
}

/// A list such as `-a/b +a/#`.
fn list(rules: &str) -> RuleList {
    RuleList::of(rules.split_whitespace().map(|rule| (rule.starts_with('+'), &rule[1..]))).unwrap()
}

impl Reader {
    fn of(filters: &[&str]) -> Reader {
        Reader::at(ClusterVersion::NEWEST, filters)
    }

    fn at(version: ClusterVersion, filters: &[&str]) -> Reader {
        let mut reader = Reader { replicas: Replicas::new(), ..Reader::default() };
        reader.say(Command::SetVersion(ClusterVersion::V5));
        reader.replicas.upgrade_to(version);
        reader.connect();
        filters.iter().for_each(|filter| reader.subscribe(filter));
        reader
    }

    fn say(&mut self, command: impl Into<Command>) -> Outcome {
        let outcome = self.replicas.say(NODE_A, command.into());
        self.replicas.restart();
        outcome
    }

    fn connect(&mut self) {
        let Outcome::Opened { epoch, .. } = self.say(Command::Open(durable("c", 1))) else { panic!("it is refused") };
        self.epoch = epoch;
    }

    fn leave(&mut self, sent_to: u64) {
        let (client_id, epoch, cause) = ("c".into(), self.epoch, CloseCause::Normal);
        self.say(Command::Close(Close { client_id, epoch, cause, session_expiry_seconds: None, sent_to }));
    }

    fn subscribe(&mut self, filter: &str) {
        let options = SubscriptionOptions { qos: QoS::ExactlyOnce, retain_handling: 2, ..Default::default() };
        let subscriptions = vec![Subscription { filter: filter.into(), options }];
        self.say(Command::Subscribe { client_id: "c".into(), epoch: self.epoch, subscriptions });
    }

    fn refuse(&mut self) {
        self.say(Command::SetQueues(QueuePolicy { overflow: Overflow::Refuse, ..QueuePolicy::unlimited() }));
    }

    /// A whole report of these restrictions.
    fn report(&mut self, restrictions: &[(&str, &str)]) {
        self.report_with(GRACE_MS, restrictions);
    }

    fn report_with(&mut self, grace_ms: u64, restrictions: &[(&str, &str)]) {
        let change = |(filter, rules): &(&str, &str)| RightsChange {
            filter: (*filter).into(),
            restriction: Some(Restriction { reads: list(rules), why: "a rule".into() }),
        };
        let (client_id, epoch, changes) = ("c".into(), self.epoch, restrictions.iter().map(change).collect());
        let report = RightsReport { client_id, epoch, is_whole: true, grace_ms, changes };
        assert_eq!(self.say(RightsCommand::Report(report)), Outcome::Done);
    }

    fn publish(&mut self, topics: &str) {
        topics.split(' ').for_each(|topic| _ = self.say(Command::Publish(message(topic, "x").into())));
    }

    fn publish_at(&mut self, qos: QoS, topic: &str, recipient: Option<Arc<str>>) {
        let fields = MessageFields { topic: topic.into(), qos, recipient, ..Default::default() };
        self.say(Command::Publish(Message::new(fields).into()));
    }

    /// The topics in the queue.
    fn queue(&self) -> String {
        let deliveries = self.replicas.leader.deliveries("c", 1, usize::MAX, usize::MAX);
        Vec::from_iter(deliveries.iter().map(|delivery| delivery.message.view().topic)).join(" ")
    }

    /// The number of the first message that is not sent.
    fn stops_at(&self) -> Option<u64> {
        readable_run(&self.replicas.leader, "c", 1, 100, self.replicas.now_ms).1
    }

    /// Acts as the leader and the client for up to so many batches, and returns what is sent.
    fn take(&mut self, batches: usize) -> Vec<Delivery> {
        let mut all = Vec::new();
        for _ in 0..batches {
            let leader = &self.replicas.leader;
            let (count, stop) = readable_run(leader, "c", 1, 100, self.replicas.now_ms);
            let sent = leader.deliveries("c", 1, count, usize::MAX);
            let command = match stop.and_then(|number| stop_at(leader, "c", number)) {
                _ if !sent.is_empty() => {
                    let acks = sent.iter().map(|delivery| Ack::Done(delivery.seq)).collect();
                    Command::Acknowledge { client_id: "c".into(), epoch: self.epoch, acks }
                }
                Some(stop) => RightsCommand::Stop(stop).into(),
                None => break,
            };
            self.stops += usize::from(sent.is_empty());
            self.replicas.say(NODE_A, command);
            all.extend(sent);
        }
        self.replicas.restart();
        all
    }

    /// The topics of all that is sent.
    fn receive(&mut self) -> String {
        Vec::from_iter(self.take(1_000).iter().map(|delivery| delivery.message.view().topic)).join(" ")
    }

    fn end(&mut self) -> Outcome {
        self.say(RightsCommand::EndSuspensions { client_id: "c".into() })
    }

    /// Each suspended filter, and since when it is.
    fn suspended(&self) -> Vec<(String, u64)> {
        let (all, _) = suspended_subscriptions(&self.replicas.leader, None, 10, self.replicas.now_ms);
        assert_eq!(sessions_with_suspensions(&self.replicas.leader), all.len().min(1));
        all.into_iter().map(|one| (one.filter.to_string(), one.since_ms)).collect()
    }

    fn review(&self) -> Option<RightsCommand> {
        review_suspensions(&self.replicas.leader, None, 10, self.replicas.now_ms).pop()?.1
    }
}

fn member(kind: Kind) -> Arc<str> {
    Member { subscription: SHARED, kind, client_id: "c" }.text()
}

#[test]
fn k21_a_denied_subscription_goes_on_collecting_until_its_right_returns() {
    let mut reader = Reader::of(&["a/#"]);
    reader.publish("a/1");
    reader.replicas.now_ms = 5;
    reader.report(&[("a/#", "")]);
    reader.publish("a/2");
    reader.leave(0);
    reader.publish("a/3");
    reader.connect();
    assert!(unreported(&reader.replicas.leader, "c").is_some());
    assert_eq!(stop_at(&reader.replicas.leader, "c", 1), None, "the right may be back");
    reader.replicas.now_ms = 9;
    reader.report(&[("a/#", "")]);
    assert_eq!((reader.suspended(), reader.receive()), (vec![("a/#".into(), 5)], String::new()));
    reader.report(&[]);
    assert_eq!((reader.suspended(), reader.stops_at(), reader.queue()), (vec![], None, "a/1 a/2 a/3".into()));
    reader.leave(0);
    assert_eq!(reader.replicas.leader.restrictions.of("c"), None);
}

#[test]
fn k21_what_was_denied_at_subscribe_stays_out_and_what_is_denied_later_is_collected() {
    let mut reader = Reader::of(&[]);
    reader.report(&[("a/#", "-a/secret +a/#")]);
    reader.subscribe("a/#");
    reader.publish("a/secret a/1");
    assert_eq!((reader.suspended(), reader.queue()), (vec![], "a/1".into()));
    for rules in ["+a/1 +a/secret", "+a/1"] {
        reader.report(&[("a/#", rules)]);
        reader.subscribe("a/#");
    }
    reader.publish("a/2");
    assert_eq!((reader.suspended().len(), reader.receive()), (1, "a/1".into()));
    reader.report(&[("a/#", "-a/secret +a/#")]);
    assert_eq!(reader.receive(), "a/2");
}

#[test]
fn k21_an_unreadable_message_holds_up_nothing_and_comes_with_its_right() {
    for (refuses, grace_ms) in [(false, GRACE_MS), (true, GRACE_MS), (false, 0)] {
        let mut reader = Reader::of(&["a/#", "b"]);
        if refuses {
            reader.refuse();
        }
        reader.publish("a/1 b a/2 b a/3");
        reader.report_with(grace_ms, &[("a/#", "")]);
        let outdated = stop_at(&reader.replicas.leader, "c", 1).unwrap();
        reader.report_with(grace_ms, &[("a/#", "")]);
        assert_eq!((reader.say(RightsCommand::Stop(outdated)), reader.receive()), (Outcome::Stale, "b b".into()));
        reader.replicas.now_ms = 100 * GRACE_MS;
        reader.publish("a/4 b");
        assert_eq!((reader.review(), reader.receive()), (None, "b".into()));
        reader.report(&[]);
        reader.publish("a/5");
        assert_eq!(reader.receive(), "a/1 a/2 a/3 a/5");
        assert_eq!([dropped_withheld_messages, missed_messages].map(|count| count(&reader.replicas.leader)), [0, 1]);
    }
}

#[test]
fn k21_each_narrowing_has_its_own_grace_period() {
    let mut reader = Reader::of(&[]);
    reader.report(&[("a/#", "-a/opened -a/never +a/#")]);
    reader.subscribe("a/#");
    reader.report(&[("a/#", "-a/safe -a/never +a/#")]);
    reader.replicas.now_ms = GRACE_MS - 1;
    reader.report(&[("a/#", "")]);
    reader.publish("a/safe a/never");
    reader.replicas.now_ms = 2 * GRACE_MS - 2;
    reader.publish("a/safe a/opened a/oven");
    reader.replicas.now_ms += 1;
    reader.publish("a/oven");
    reader.report(&[]);
    assert_eq!((reader.receive(), reader.suspended()), ("a/safe a/opened a/oven".into(), vec![]));
}

#[test]
fn k21_more_narrowings_than_are_remembered_lose_nothing() {
    let (mut reader, mut rules) = (Reader::of(&["a/#"]), "+a/#".to_owned());
    for number in 0..limits::SUSPENSIONS_MAX + 3 {
        rules = format!("-a/{number} {rules}");
        reader.report(&[("a/#", &rules)]);
    }
    assert_eq!(reader.replicas.leader.restrictions.export(&"c".into()).len(), limits::SUSPENSIONS_MAX);
    reader.publish("a/0");
    reader.report(&[]);
    assert_eq!(reader.receive(), "a/0");
}

#[test]
fn k21_a_list_that_is_cut_withholds_the_rest_of_its_filter_and_loses_none_of_it() {
    for is_inherited in [false, true] {
        let mut reader = Reader::at(if is_inherited { ClusterVersion::V7 } else { ClusterVersion::NEWEST }, &[]);
        if !is_inherited {
            reader.report(&[("a/#", "+a/1")]);
        }
        reader.subscribe("a/#");
        reader.replicas.upgrade();
        reader.report(&[("a/#", "+a/1 -#")]);
        reader.publish("a/2 a/1");
        assert_eq!((reader.suspended().len(), reader.receive()), (1, "a/1".into()));
        reader.subscribe("a/2");
        assert_eq!(reader.receive(), "a/2");
    }
}

#[test]
fn long_rules_make_the_steps_of_judging_short() {
    let mut reader = Reader::of(&["a/#"]);
    reader.report(&[("a/#", &("-a/a/topic/of/the/usual/length ".repeat(8_000) + "+a/#"))]);
    reader.replicas.say_all(NODE_A, vec![Command::Publish(message("a/1", "x").into()); 20]);
    assert_eq!(readable_run(&reader.replicas.leader, "c", 1, 100, 0), (8, None));
    assert_eq!(reader.take(9).len(), 20);
}

#[test]
fn k21_the_grace_period_is_over_only_if_the_client_was_seen_without_its_right_after_it() {
    for (left_at_ms, received) in [(GRACE_MS - 1, "a"), (GRACE_MS, "")] {
        let mut reader = Reader::of(&["a"]);
        reader.report(&[("a", "")]);
        reader.replicas.now_ms = left_at_ms;
        reader.leave(0);
        reader.replicas.now_ms = 2 * GRACE_MS;
        reader.publish("a");
        reader.connect();
        reader.report(&[]);
        assert_eq!(reader.receive(), received);
    }
}

#[test]
fn k21_in_a_half_full_store_only_readable_messages_are_collected_and_a_suspended_member_is_withdrawn() {
    let mut reader = Reader::of(&["a/#", SHARED]);
    reader.report(&[("a/#", "+a/readable"), (SHARED, "")]);
    for (is_half_full, topic) in [(true, "a/missed"), (false, "a/kept")] {
        reader.say(RightsCommand::SetHalfFull(is_half_full));
        reader.say(reader.review().unwrap());
        assert_eq!(reader.replicas.leader.routes(None).0.contains(&member(Kind::Offline)), !is_half_full);
        reader.publish(&format!("{topic} a/readable"));
        assert_eq!((reader.review(), reader.receive()), (None, "a/readable".into()));
    }
    reader.report(&[]);
    assert_eq!(reader.receive(), "a/kept");
}

#[test]
fn k21_a_message_that_may_have_been_sent_keeps_its_packet_id_while_it_is_set_aside() {
    let mut reader = Reader::of(&["a", "b"]);
    [QoS::ExactlyOnce, QoS::AtLeastOnce, QoS::ExactlyOnce]
        .into_iter()
        .for_each(|qos| reader.publish_at(qos, "a", None));
    reader.leave(2);
    reader.connect();
    reader.report(&[("a", "")]);
    let ids = [1, 2, 3].map(Delivery::packet_id);
    for _ in 0..66 {
        reader.replicas.say_all(NODE_A, vec![Command::Publish(message("b", "x").into()); 1_000]);
        let sent = reader.take(usize::MAX);
        assert!(
            sent.len() == 1_000 && sent.iter().all(|delivery| !ids[..2].contains(&Delivery::packet_id(delivery.seq)))
        );
    }
    reader.report(&[]);
    let sent = Vec::from_iter(reader.take(9).iter().map(|one| (Delivery::packet_id(one.seq), one.dup)));
    assert_eq!(sent, [(ids[0], true), (ids[1], true), (ids[2], false)]);
}

#[test]
fn an_administrator_ends_a_subscription_without_a_disconnect_and_the_client_gets_its_pubrel() {
    let mut reader = Reader::of(&["a", "b"]);
    (0..2).for_each(|_| reader.publish_at(QoS::ExactlyOnce, "a", None));
    reader.leave(1);
    reader.connect();
    reader.report(&[("a", "")]);
    assert_eq!((reader.receive(), reader.end()), (String::new(), Outcome::Stored(2)));
    let effects = &reader.replicas.effects;
    assert!(effects.iter().any(|effect| matches!(effect, Effect::Unsubscribed { .. })));
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::Evict { .. })));
    assert_eq!(
        reader.replicas.leader.stored_session("c").map(|one| (one.subscriptions, one.queued_messages)),
        Some((1, 0))
    );
    assert_eq!(
        Vec::from_iter(reader.take(9).iter().map(|one| (Delivery::packet_id(one.seq), one.received))),
        [(Delivery::packet_id(1), true)]
    );
}

#[test]
fn k13_messages_that_are_set_aside_meet_the_limit_of_their_queue_but_leave_it_to_the_readable_ones() {
    for (overflow, kept) in
        [(Overflow::Refuse, "a/1 a/2"), (Overflow::DropNewest, "a/1 a/2"), (Overflow::DropOldest, "a/2 a/3")]
    {
        let mut reader = Reader::of(&["a/#", "b"]);
        reader.say(Command::SetQueues(QueuePolicy { overflow, messages_max: 2, ..QueuePolicy::unlimited() }));
        reader.report(&[("a/#", "")]);
        reader.publish("a/1 a/2");
        let outcome = reader.say(Command::Publish(message("a/3", "x").into()));
        assert_eq!(
            (matches!(outcome, Outcome::Refused(_)), reader.replicas.leader.long_queue("c")),
            (overflow == Overflow::Refuse, None)
        );
        reader.publish("b b");
        assert_eq!(reader.receive(), "b b");
        reader.report(&[]);
        assert_eq!(reader.receive(), kept);
    }
}

#[test]
fn k21_a_suspended_member_is_offline_and_hands_on_what_it_was_not_sent() {
    let mut reader = Reader::of(&[SHARED, "b"]);
    (0..3).for_each(|_| reader.publish_at(QoS::ExactlyOnce, "t", Some(member(Kind::Connected))));
    reader.publish("b");
    reader.leave(1);
    reader.connect();
    reader.report(&[(SHARED, "")]);
    assert_eq!(reader.replicas.leader.routes(None).0, [member(Kind::Offline), "b".into()]);
    assert_eq!(reader.receive(), "b");
    let (movable, _) = reader.replicas.leader.unassigned_messages(None, 9);
    let [first, second] = &movable[..] else { panic!("one of three may have been sent: {movable:?}") };
    let to = NewOwner::To(Destination::Shard(ShardId(3)), member(Kind::Connected));
    let moving = |number| Command::Redistribute(vec![Redistribute { from: Some("c".into()), number, to: to.clone() }]);
    assert_eq!(reader.say(moving(first.number)), Outcome::Stored(1));
    reader.report(&[]);
    assert_eq!((reader.say(moving(second.number)), reader.receive()), (Outcome::Stored(0), "t t".into()));
    assert_eq!(reader.replicas.leader.routes(None).0, [member(Kind::Connected), "b".into()]);
}

#[test]
fn the_first_partial_right_of_a_session_from_before_the_upgrade_suspends_nothing() {
    for stays in [true, false] {
        let mut reader = Reader::at(ClusterVersion::V7, &["a/#", "b"]);
        let rules = Some(ReadRules { of_acl: list("+a/1 +b"), of_login: list("") });
        reader.say(Command::SetReadRules { client_id: "c".into(), epoch: reader.epoch, rules });
        reader.replicas.upgrade();
        reader.publish("a/1 a/2");
        if !stays {
            reader.leave(0);
            reader.connect();
        }
        assert!(unreported(&reader.replicas.leader, "c").is_some());
        reader.report(&[("a/#", "+a/1 +a/3"), ("b", "")]);
        reader.publish("a/2 a/3");
        assert_eq!((reader.suspended(), reader.queue()), (vec![("b".into(), 0)], "a/1 a/3".into()));
        reader.report(&[]);
        reader.leave(0);
        reader.connect();
        assert_eq!(unreported(&reader.replicas.leader, "c"), None);
        reader.report(&[("a/#", "+a/1")]);
        assert_eq!(reader.suspended().len(), 1, "only the first report is taken so");
    }
}

#[test]
fn k16_a_restored_subscription_is_still_suspended_and_has_its_messages() {
    let mut reader = Reader::of(&["a/#"]);
    reader.replicas.now_ms = 7;
    reader.report(&[("a/#", "+a/1")]);
    reader.publish("a/3");
    reader.leave(0);
    let catalog = Catalog::default();
    let exported = reader.replicas.leader.export(&catalog).flat_map(|piece| piece.finish(&[]).unwrap());
    let records = exported.chain([Record::Complete]).collect();
    let mut restored = Reader { replicas: Replicas::new(), ..Reader::default() };
    restored.say(Command::SetVersion(ClusterVersion::V5));
    restored.replicas.upgrade();
    restored.say(Command::Restore(RestoreBatch { records, ..RestoreBatch::default() }));
    restored.publish("a/2");
    assert_eq!((restored.suspended(), restored.stops_at()), (vec![("a/#".into(), 7)], Some(1)));
    restored.connect();
    restored.report(&[("a/#", "+a/1")]);
    assert_eq!(restored.receive(), "");
    restored.report(&[]);
    assert_eq!(restored.receive(), "a/3 a/2");
}

#[test]
fn the_owner_of_an_absent_session_can_be_renamed() {
    let mut reader = Reader::of(&[]);
    reader.refuse();
    reader.leave(0);
    let [old, new] = ["old", "new"].map(|name| Owner::of(Some(&name.into())));
    let open = |owner: &Owner| Command::Open(Open { owner: Some(owner.clone()), ..durable("c", 1) });
    let rename = || RightsCommand::RenameOwner { client_id: "c".into(), from: old.clone(), to: new.clone() };
    reader.say(open(&old));
    reader.epoch += 1;
    reader.subscribe("a");
    reader.publish("a");
    assert_eq!(reader.say(rename()), Outcome::NotFound);
    reader.leave(0);
    assert_eq!([reader.say(open(&new)), reader.say(rename())], [Outcome::OwnedBy(old.clone()), Outcome::Done]);
    assert!(matches!(reader.say(open(&new)), Outcome::Opened { session_present: true, .. }));
}
