//! Who loses messages first when space is short, and who is served all the same, in cluster versions 7 and 8.

use mqtt_model::cluster_version::ClusterVersion;

use super::holders::{as_will, limit, roomy, short};
use super::replicas::{Replicas, numbered};
use super::*;
use crate::legacy::other_receivers::OtherReceiver;
use crate::legacy::payers::{Collect, Payers};
use crate::space::holders::Scope;
use crate::space::reserve::Reserves;

const MINUTE_MS: u64 = 60_000;
const REFUSED: Outcome = Outcome::Refused(Refusal::Quota);

/// Sessions are forgotten after a day, so the heartbeat comes every five minutes.
const SETTINGS_OF_0_6: DropSettings = DropSettings { forgotten_after_seconds: 86_400, drops_for_other_receivers: true };

fn replicas() -> Replicas {
    replicas_of(ClusterVersion::V8)
}

fn replicas_of(version: ClusterVersion) -> Replicas {
    let mut replicas = Replicas::new();
    limit(&mut replicas, roomy());
    replicas.upgrade_to(version);
    replicas.say(NODE_A, Command::SetDropSettings(SETTINGS_OF_0_6));
    replicas
}

/// An absent session with ten messages, which subscribes to its client id.
fn leave(replicas: &mut Replicas, client_id: &str) {
    replicas.leave_subscribed(client_id, client_id);
    replicas.publish(client_id, 0..10);
}

fn run_for_hours(replicas: &mut Replicas, hours: u64) {
    for _ in 0..hours * 12 {
        replicas.now_ms += 5 * MINUTE_MS;
        replicas.say(NODE_A, Command::Tick);
    }
}

fn collect(replicas: &mut Replicas, payers: Payers, live_bytes: u64) {
    let order = Collect { scope: Scope::Store, payers, until_ms: u64::MAX, live_bytes };
    replicas.say(NODE_A, Command::Collect(order.into()));
    replicas.restart();
}

fn set_reserves(replicas: &mut Replicas, reserves: Reserves) {
    limit(replicas, short(1));
    replicas.say(NODE_A, Command::SetReserves(Scope::Store, reserves.into()));
}

#[test]
fn k14_forgotten_sessions_pay_the_longest_absent_first_and_keep_their_subscriptions() {
    let mut replicas = replicas();
    for (client_id, hours) in [("second", 0), ("first", 1), ("second", 25), ("recent", 1)] {
        leave(&mut replicas, client_id);
        run_for_hours(&mut replicas, hours);
    }
    let lengths = |replicas: &Replicas| ["first", "second", "recent"].map(|client_id| replicas.queued(client_id));
    assert_eq!(lengths(&replicas), [10, 20, 10]);
    let live_bytes = replicas.leader.queues.live_bytes(replicas.leader.step.version);
    collect(&mut replicas, Payers::Forgotten, live_bytes - 50_000);
    assert_eq!(lengths(&replicas), [0, 17, 10]);
    collect(&mut replicas, Payers::Forgotten, 0);
    assert_eq!(lengths(&replicas), [0, 0, 10]);
    replicas.publish("first", 7..8);
    assert_eq!(replicas.drain("first"), [7]);
}

#[test]
fn k14_time_in_which_the_cluster_was_down_is_no_absence() {
    let mut replicas = replicas();
    leave(&mut replicas, "c");
    run_for_hours(&mut replicas, 20);
    replicas.now_ms += 72 * 60 * MINUTE_MS;
    for (hours, kept) in [(3, 10), (2, 0)] {
        run_for_hours(&mut replicas, hours);
        collect(&mut replicas, Payers::Forgotten, 0);
        assert_eq!(replicas.queued("c"), kept);
    }
}

#[test]
fn k14_no_session_is_forgotten_that_keeps_its_oldest_messages_or_with_a_setting_of_0() {
    for (overflow, forgotten_after_seconds) in
        [(Overflow::Refuse, 86_400), (Overflow::DropNewest, 86_400), (Overflow::DropOldest, 0)]
    {
        let mut replicas = replicas();
        replicas.say(NODE_A, Command::SetQueues(QueuePolicy { overflow, ..QueuePolicy::unlimited() }));
        replicas.say(NODE_A, Command::SetDropSettings(DropSettings { forgotten_after_seconds, ..SETTINGS_OF_0_6 }));
        leave(&mut replicas, "c");
        run_for_hours(&mut replicas, 25);
        collect(&mut replicas, Payers::Forgotten, 0);
        assert_eq!(replicas.queued("c"), 10, "{overflow:?}");
    }
}

#[test]
fn k14_a_full_session_drops_for_a_message_that_another_receives_only_in_version_7() {
    for (version, overflow, drops_for_other_receivers, kept) in [
        (ClusterVersion::V7, Overflow::DropOldest, true, Some(1..11)),
        (ClusterVersion::V7, Overflow::DropNewest, true, Some(0..10)),
        (ClusterVersion::V7, Overflow::Refuse, true, None),
        (ClusterVersion::V7, Overflow::DropOldest, false, None),
        (ClusterVersion::V8, Overflow::DropOldest, true, None),
        (ClusterVersion::V8, Overflow::DropNewest, true, None),
    ] {
        let mut replicas = replicas_of(version);
        replicas.say(NODE_A, Command::SetQueues(QueuePolicy { overflow, ..QueuePolicy::unlimited() }));
        replicas.say(NODE_A, Command::SetDropSettings(DropSettings { drops_for_other_receivers, ..SETTINGS_OF_0_6 }));
        leave(&mut replicas, "c");
        limit(&mut replicas, short(10_000));
        assert_eq!(replicas.publish("c", 99..100), 1, "nobody else receives it");
        let beside = Command::PublishBeside(numbered("c", 10).into(), OtherReceiver::default().into());
        assert_eq!(replicas.say(NODE_A, beside) == REFUSED, kept.is_none(), "{overflow:?}");
        assert_eq!(replicas.leader.stored_session("c").unwrap().dropped_messages, u64::from(kept.is_some()));
        assert_eq!(replicas.drain("c"), Vec::from_iter(kept.unwrap_or(0..10)));
    }
}

#[test]
fn k14_a_full_session_drops_for_a_receiver_in_its_shard_or_for_a_will_only_in_version_7() {
    for (version, refused, kept) in [(ClusterVersion::V7, 0, 2..12), (ClusterVersion::V8, 1, 0..10)] {
        let mut replicas = replicas_of(version);
        leave(&mut replicas, "c");
        replicas.leave_subscribed("empty", "c");
        limit(&mut replicas, short(10_000));
        replicas.say(NODE_A, Command::SetReserves(Scope::Store, Reserves::default().into()));
        assert_eq!(replicas.publish("c", 10..11), refused, "{version}");
        replicas.publish_with(11..12, |number| as_will(numbered("c", number)));
        assert_eq!(replicas.drain("c"), Vec::from_iter(kept), "{version}");
    }
}

#[test]
fn k14_a_reader_borrows_and_only_version_7_takes_back_what_a_client_that_has_gone_owes() {
    for (version, kept) in [(ClusterVersion::V7, 10), (ClusterVersion::V8, 13)] {
        let mut replicas = replicas_of(version);
        ["gone", "stays"].into_iter().for_each(|client_id| leave(&mut replicas, client_id));
        set_reserves(&mut replicas, Reserves { loan_bytes_max: 10_000, ..Reserves::default() });
        assert_eq!(replicas.publish("gone", 10..11), 1, "an absent session borrows nothing");
        let epochs = ["gone", "stays"].map(|client_id| replicas.connect(client_id));
        assert_eq!(["gone", "stays"].map(|topic| replicas.publish(topic, 10..15)), [2, 2]);
        replicas.say(NODE_A, close("gone", epochs[0], CloseCause::Normal));
        collect(&mut replicas, Payers::Borrowers, 0);
        assert_eq!(["gone", "stays"].map(|client_id| replicas.queued(client_id)), [kept, 13], "{version}");

        replicas.say(NODE_A, ack("stays", epochs[1], vec![Ack::Done(1), Ack::Done(2)]));
        assert_eq!(replicas.publish("stays", 13..18), 3, "it has repaid two");
    }
}

#[test]
fn k7_wills_are_stored_up_to_the_ceiling_however_small_the_share_of_a_holder_is() {
    let mut replicas = replicas();
    replicas.say(NODE_A, Command::SetQueues(QueuePolicy { overflow: Overflow::Refuse, ..QueuePolicy::unlimited() }));
    leave(&mut replicas, "c");
    let will_ceiling_bytes = replicas.leader.live_bytes() + 100_000;
    set_reserves(&mut replicas, Reserves { will_ceiling_bytes, ..Reserves::default() });
    assert_eq!(replicas.publish_with(0..40, |number| as_will(numbered("c", number))), 15);
}

#[test]
fn k5_the_messages_behind_a_refused_one_are_refused_until_its_node_has_heard() {
    let mut replicas = replicas();
    ["t", "other"].into_iter().for_each(|client_id| replicas.leave_subscribed(client_id, client_id));
    limit(&mut replicas, short(1_000));
    let small = |topic| Command::Publish(message(topic, "small").into());
    let large = Command::Publish(numbered("t", 0).into());
    let outcomes = replicas.say_all(NODE_B, vec![small("t"), large.clone(), small("t"), small("other")]);
    assert_eq!(outcomes, [Outcome::Stored(1), REFUSED, REFUSED, Outcome::Stored(1)]);
    replicas.restart();
    assert_eq!(replicas.say(NODE_B, small("t")), REFUSED);
    replicas.say(NODE_B, Command::HeardRefusal(Flow::of_command(&large).unwrap(), 2));
    assert_eq!(replicas.say(NODE_B, small("t")), Outcome::Stored(1));
}
