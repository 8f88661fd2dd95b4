//! A message for a whole fleet reaches its queues between other commands, and no client can tell.

use mqtt_model::read_rules::{ReadRules, RuleList};

use super::*;
use crate::limits::{BROADCAST_BATCH, BROADCASTS_PENDING_MAX};

const DEVICES: usize = BROADCAST_BATCH + 500;

impl Given {
    pub(super) fn tick_through_broadcasts(&mut self) {
        while pending_broadcasts(&self.shard) > 0 {
            assert!(self.shard.next_due_ms().is_some_and(|at_ms| at_ms <= self.now_ms));
            let before = self.shard.totals().queued_items;
            self.say(NODE_A, Command::Tick);
            assert!(self.shard.totals().queued_items - before <= BROADCAST_BATCH);
        }
    }

    fn joined_payloads(&self, client_id: &str) -> String {
        self.queue(client_id).into_iter().map(|(_, payload)| payload).collect()
    }
}

#[test]
fn k1_k5_each_session_gets_the_broadcasts_of_its_time_once_and_in_order() {
    let mut given = Given::fleet(DEVICES);
    let [wakes, leaves, addressed, renewed] = [1, 2, 3, 4].map(|back| device(DEVICES - back));
    let (leaves_epoch, _) = given.open(NODE_A, durable(&leaves, 1));
    let (joins_epoch, _) = given.open(NODE_A, durable("joins", 2));
    assert_eq!(given.publish("all", "1"), Outcome::Stored(DEVICES as u32));
    assert_eq!(given.shard.totals().queued_items, 1, "the next command does not wait for the others");

    given.open(NODE_A, durable(&wakes, 3));
    assert_eq!(given.joined_payloads(&wakes), "1");
    given.say(
        NODE_A,
        Command::Unsubscribe { client_id: leaves.as_str().into(), epoch: leaves_epoch, filters: vec!["all".into()] },
    );
    given.subscribe("joins", joins_epoch, "#", QoS::AtLeastOnce);
    given.say(NODE_A, Command::DeleteSession { client_id: renewed.as_str().into() });
    given.add_device(&renewed);
    given.publish(&addressed, "x");
    given.say(NODE_A, Command::Tick);
    given.publish("all", "2");
    given.open(NODE_A, durable(&device(9), 4));

    let snapshot = given.shard.snapshot().to_bytes();
    let mut restarted = Given::default();
    restarted.shard.restore(&snapshot).unwrap();
    for replica in [&mut given, &mut restarted] {
        replica.tick_through_broadcasts();
        // Nobody reads the retained messages of the connected ones.
        replica.now_ms += mqtt_model::limits::RETAINED_FIRST_MS;
        replica.say(NODE_A, Command::Tick);
        let special =
            [&wakes, &leaves, &addressed, &renewed, "joins"].map(|client_id| replica.joined_payloads(client_id));
        assert_eq!(special, ["12", "1", "1x2", "2", "x2"]);
        assert!((0..DEVICES - 4).all(|number| replica.joined_payloads(&device(number)) == "12"));
    }
    assert!(given.shard.snapshot().to_bytes() == restarted.shard.snapshot().to_bytes());
}

#[test]
fn k9_beyond_the_limit_the_oldest_broadcast_ends_at_once() {
    let mut given = Given::fleet(DEVICES);
    (0..BROADCASTS_PENDING_MAX).for_each(|number| _ = given.publish("all", &number.to_string()));
    assert_eq!(given.joined_payloads(&device(DEVICES - 1)), "");
    assert!(is_broadcast(&given.shard, "all") && !is_broadcast(&given.shard, &device(1)));
    given.publish("all", "one more");
    assert_eq!(given.joined_payloads(&device(DEVICES - 1)), "0");
}

#[test]
fn k16_a_backup_has_the_pending_broadcasts_in_all_queues() {
    let mut given = Given::fleet(DEVICES);
    ["1", "2"].into_iter().for_each(|payload| _ = given.publish("all", payload));
    given.shard.apply_entry(given.shard.closing_entry(Vec::new(), 0), &mut Vec::new());
    assert_eq!(given.shard.totals().queued_items, 2 * DEVICES);
}

#[test]
fn before_cluster_version_6_a_broadcast_ends_within_its_entry() {
    let mut given = Given::default();
    given.say(NODE_A, Command::SetVersion(mqtt_model::cluster_version::ClusterVersion::V5));
    (0..DEVICES).for_each(|number| given.add_device(&device(number)));
    given.publish("all", "1");
    assert_eq!(given.shard.totals().queued_items, DEVICES);
}

#[test]
fn read_rules_do_not_apply_to_an_earlier_broadcast_and_their_repetition_changes_nothing() {
    let (mut given, last) = (Given::fleet(DEVICES), device(DEVICES - 1));
    let (epoch, _) = given.open(NODE_A, durable(&last, 1));
    let set = |epoch, rules| Command::SetReadRules { client_id: last.as_str().into(), epoch, rules };
    let nothing = ReadRules { of_acl: RuleList::default(), of_login: RuleList::default() };
    given.publish("all", "1");
    assert_eq!(given.say(NODE_A, set(epoch, Some(nothing))), Outcome::Done);
    let repeated = [epoch, epoch + 1].map(|epoch| given.say_numbered(NODE_A, 1, set(epoch, None)));
    assert_eq!(repeated, [Some(Outcome::Codes(vec![0x97])), Some(Outcome::Stale)]);
    given.publish("all", "2");
    given.tick_through_broadcasts();
    // Live messages wait so long for retained ones.
    given.now_ms += mqtt_model::limits::RETAINED_FIRST_MS;
    given.say(NODE_A, Command::Tick);
    assert_eq!(given.joined_payloads(&last), "1");
}
