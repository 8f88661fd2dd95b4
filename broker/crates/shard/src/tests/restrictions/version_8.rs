//! The suspensions of cluster version 8, as a replica applies the log of release 0.7.

use super::*;

impl Reader {
    /// The stop that a leader of that release would order.
    fn old_stop(&self, blocking_below: u64) -> RightsCommand {
        let (client_id, revision) = ("c".into(), rights_revision(&self.replicas.leader, "c"));
        RightsCommand::Stop(Stop {
            client_id,
            epoch: self.epoch,
            revision,
            number: self.stops_at().unwrap(),
            blocking_below,
        })
    }
}

#[test]
fn only_messages_that_block_a_readable_one_are_dropped_and_none_of_a_session_that_refuses() {
    for (refuses, left) in [(false, "b b a"), (true, "a b a b a")] {
        let mut reader = Reader::at(ClusterVersion::V8, &["a", "b"]);
        if refuses {
            reader.refuse();
        }
        reader.publish("a b a b a");
        reader.report(&[("a", "")]);
        let outdated = reader.old_stop(6);
        reader.report(&[("a", "")]);
        assert_eq!(reader.say(outdated), Outcome::Stale);
        reader.say(reader.old_stop(4));
        assert_eq!(reader.queue(), left);
    }
}

#[test]
fn a_dropped_message_that_may_have_been_sent_at_qos_2_is_released() {
    let mut reader = Reader::at(ClusterVersion::V8, &["a", "b"]);
    ["a", "a", "b"].into_iter().for_each(|topic| reader.publish_at(QoS::ExactlyOnce, topic, None));
    reader.leave(1);
    reader.connect();
    reader.report(&[("a", "")]);
    reader.say(reader.old_stop(3));
    let deliveries = reader.replicas.leader.deliveries("c", 1, 9, usize::MAX);
    assert_eq!(Vec::from_iter(deliveries.iter().map(|one| (one.seq, one.received))), [(1, true), (3, false)]);
    assert_eq!((reader.stops_at(), dropped_withheld_messages(&reader.replicas.leader)), (None, 2));
}

#[test]
fn the_grace_period_ends_only_what_a_connected_client_has_reported() {
    let mut reader = Reader::at(ClusterVersion::V8, &["a", "b/#"]);
    let (restrictions, end) = ([("a", ""), ("b/#", "+b/1")], || RightsCommand::Review { client_id: "c".into() });
    reader.report(&restrictions);
    reader.replicas.now_ms = GRACE_MS - 1;
    assert_eq!(reader.say(end()), Outcome::NotFound);
    reader.leave(0);
    reader.replicas.now_ms = GRACE_MS;
    assert_eq!(reader.say(end()), Outcome::NotFound);
    reader.connect();
    assert_eq!(reader.say(end()), Outcome::NotFound);
    reader.report(&restrictions);
    assert_eq!(reader.review(), None, "a leader of this release does not order it");
    assert_eq!(reader.say(end()), Outcome::Done);
    assert!(reader.replicas.effects.iter().any(|effect| matches!(effect, Effect::Evict { .. })));
    reader.publish("a b/1 b/2");
    assert_eq!((reader.suspended(), reader.queue()), (vec![], "b/1".into()));
    assert!(!reader.replicas.leader.is_subscribed("c", "a"));
}

#[test]
fn k21_raising_the_version_drops_nothing_and_lets_the_readable_messages_pass() {
    for grace_ms in [0, GRACE_MS] {
        let mut reader = Reader::at(ClusterVersion::V8, &["a/#"]);
        reader.publish("a/2 a/1 a/2");
        reader.report_with(grace_ms, &[("a/#", "+a/1")]);
        assert_eq!(reader.queue(), "a/2 a/1 a/2");
        reader.replicas.upgrade();
        assert_eq!(reader.receive(), "a/1");
        reader.report(&[]);
        assert_eq!(reader.receive(), "a/2 a/2");
    }
}
