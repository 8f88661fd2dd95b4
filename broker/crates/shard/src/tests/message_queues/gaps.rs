//! Finished and expired messages leave wherever they lie, and no topic holds up the others.

use super::version_5::*;
use super::*;
use crate::space::{Limits, SpaceCommand};

/// A queue whose member has finished 2,000 messages behind one that it does not match.
fn behind_one(declaration: Declaration) -> Queues {
    let mut queues = Queues::of(&[declaration]).upgraded();
    queues.join(1, "$share/a/jobs/+", 100);
    queues.send([numbered("jobs/too/deep", 0)]);
    for first in (1..2_001).step_by(100) {
        assert_eq!(queues.send((first..first + 100).map(|number| numbered("jobs/a", number))), [STORED; 100]);
        assert_eq!(queues.drain(), Vec::from_iter(first..first + 100));
    }
    queues.wait(1_000);
    queues
}

#[test]
fn finished_messages_behind_an_unfinished_one_take_no_room_and_do_not_come_back() {
    let mut queues = behind_one(jobs(&[group("a")]));
    let status = queues.status("jobs");
    assert_eq!((status.messages(), status.backlog, status.bytes / 1_000, queues.browse(None)), (1, 1, 4, vec![0]));
    assert_eq!((queues.sealed_live_bytes() / 1_000, queues.replicas.leader.next_due_ms()), (4, None));
    let answer = QueryAnswer::Status(status);
    assert_eq!(postcard::from_bytes(&postcard::to_stdvec(&answer).unwrap()), Ok(answer));
    queues.publish(2_001..2_005, 1);
    queues.drain();
    assert_eq!(queues.change("jobs", Change::Seek("a".into(), Start::Offset(0))), Outcome::Stored(0));
    assert!(queues.drain().is_empty());
    assert_eq!(queues.change("jobs", Change::Purge(None)), Outcome::Stored(1));
}

#[test]
fn k14_finished_messages_in_the_tail_do_not_count_for_the_size_of_a_queue() {
    let mut queues = behind_one(jobs(&[group("a")]));
    queues.send((0..100).map(|number| numbered("jobs/a", number)));
    queues.drain();
    queues.wait(1_000);
    let usage = &queues.replicas.leader.usage(0).partitions[0];
    assert_eq!((usage.unread_bytes / 1_000, usage.live_bytes > 400_000), (4, true));
}

#[test]
fn finished_messages_count_for_no_limit() {
    for (overflow, keep_seconds) in
        [(Overflow::Refuse, None), (Overflow::DropOldest, None), (Overflow::Refuse, Some(99))]
    {
        let mut queues =
            behind_one(Declaration { messages_max: Some(101), overflow, keep_seconds, ..jobs(&[group("a")]) });
        assert_eq!(queues.browse(Some("a")), [0]);
        queues.publish(0..101, 1);
        let status = queues.status("jobs");
        assert_eq!((status.backlog, status.refused + status.dropped, status.room_bytes), (101, 1, 0));
    }
}

#[test]
fn history_behind_an_unfinished_message_obeys_its_size_its_time_and_the_store() {
    let queues = behind_one(Declaration { keep_bytes: Some(41_000), ..jobs(&[group("a")]) });
    assert_eq!(queues.browse(None), Vec::from_iter([0].into_iter().chain(1_991..2_001)));

    let mut queues = behind_one(Declaration { keep_seconds: Some(60), ..jobs(&[group("a")]) });
    queues.wait(59_000);
    assert_eq!(queues.status("jobs").messages(), 2_001);
    let (partition, mut copy) = (queues.partition("jobs"), queues.restored(60_000));
    queues.wait(1_000);
    assert_eq!((queues.browse(None), queues.sealed_live_bytes() / 1_000), (vec![0], 4));

    copy.replicas.say(NODE_A, Command::Space(SpaceCommand::DropHistory { partition, bytes: 1_500_000 }));
    copy.wait(0);
    assert_eq!((copy.status("jobs").bytes / 100_000, copy.browse(Some("a"))), (15, vec![0]));
    assert!(copy.sealed_live_bytes() < 1_510_000);
}

#[test]
fn a_partition_that_has_to_shrink_loses_its_finished_messages_first() {
    let mut queues = behind_one(Declaration { overflow: Overflow::DropOldest, ..jobs(&[group("a")]) });
    let partition = queues.partition("jobs");
    queues.publish(0..10, 1);
    queues.work();
    for (bytes, dropped) in [(5_000, 0), (0, 1)] {
        queues.replicas.say(NODE_A, Command::Space(SpaceCommand::ShrinkPartition { partition, bytes }));
        assert_eq!((queues.status("jobs").backlog, queues.status("jobs").dropped), (1 - dropped, dropped));
    }
}

#[test]
fn thousands_of_unmatched_messages_hold_up_no_others_and_wait_for_their_member() {
    let mut queues = Queues::of(&[jobs(&[group("a")])]).upgraded();
    queues.join(1, "$share/a/jobs/+", 100);
    let topic = |number| if number % 10 == 9 { "jobs/a".to_owned() } else { format!("jobs/deep/{number}") };
    queues.send((0..4_000).map(|number| numbered(&topic(number), number)));
    let (matched, unmatched): (Vec<_>, Vec<_>) = (0..4_000).partition(|number| number % 10 == 9);
    assert_eq!(queues.drain(), matched);
    queues.wait(1_000);
    assert_eq!((queues.status("jobs").backlog, &queues.browse(None)), (3_600, &unmatched));
    queues.join(2, "$share/a/jobs/#", 100);
    assert_eq!(BTreeSet::from_iter(queues.drain()), BTreeSet::from_iter(unmatched));
    assert_eq!(queues.replicas.leader.stored_bytes(), 0);
}

#[test]
fn a_group_parks_no_more_than_its_memory_allows() {
    let mut queues = Queues::of(&[jobs(&[group("a")])]).upgraded();
    queues.join(1, "$share/a/jobs/+", 100);
    queues.send((0..600).map(|number| numbered(&format!("jobs/deep/{number:60000}"), number)));
    queues.publish(600..601, 1);
    assert!(queues.drain().is_empty());
    queues.join(2, "$share/a/jobs/#", 100);
    assert_eq!(queues.drain().len(), 601);
}

#[test]
fn an_idle_member_gets_the_quiet_topics_behind_a_hot_one_from_version_5_on() {
    let mut queues = Queues::of(&[jobs(&[group("a")])]);
    (1..=2).for_each(|member| queues.join(member, "$share/a/#", 100));
    queues.send((0..4_000).map(|number| numbered("jobs/hot", number)));
    let held = queues.leases();
    queues.publish(4_000..4_100, 100);
    assert!(queues.drain().is_empty());
    let mut queues = queues.upgraded();
    let resident_bytes = |shard: &Shard| shard.stored_bytes() - shard.sealed_bytes();
    let before = resident_bytes(&queues.replicas.leader);
    assert!(queues.wait(0) > 5, "it reads a few runs at a time");
    assert_eq!(queues.drain(), Vec::from_iter(4_000..4_100));
    assert_eq!(resident_bytes(&queues.replicas.leader), before);
    queues.settle(&held, Verdict::Done);
    assert_eq!(queues.drain(), Vec::from_iter(held.len()..4_000));
}

#[test]
fn members_that_drain_many_topics_read_no_more_runs_than_at_version_4() {
    let declared = || Queues::of(&[jobs(&[group("a")])]);
    let [before, after] = [declared(), declared().upgraded()].map(|mut queues| {
        queues.send((0..3_000).map(|number| numbered(&format!("jobs/{}", number % 50), number)));
        (1..=3).for_each(|member| queues.join(member, "$share/a/#", 100));
        assert_eq!(queues.drain().len(), 3_000);
        queues.replicas.reads
    });
    assert_eq!(before, after);
}

#[test]
fn expired_messages_leave_without_a_member_and_are_counted_once() {
    for (stays_every, stay) in [(3_000, 1), (10, 300)] {
        let declaration = Declaration { messages_max: Some(3_000), ..jobs(&[group("a"), group("b")]) };
        let mut queues = Queues::of(&[declaration]).upgraded();
        let at_ms = |number| if number % stays_every == 0 { 99_000 } else { 5_000 };
        queues.send((0..3_000).map(|number| expiring(numbered("jobs/a", number), at_ms(number))));
        queues.wait(0);
        assert_eq!((queues.wait(4_999), queues.publish(0..1, 1)), (0, vec![REFUSED]));
        assert_eq!(
            [4_999, 5_000].map(|now_ms| queues.replicas.leader.message_queues.has_garbage(now_ms)),
            [false, true]
        );
        assert_eq!(queues.wait(1) > 1, stay > 1, "only mixed runs are read, a few at a time");
        let status = queues.status("jobs");
        assert_eq!((status.backlog, status.messages(), status.expired), (stay, stay, 3_000 - stay));
        assert!(queues.sealed_live_bytes() < 5_000 * stay as usize);
        queues.publish(3_000..3_001, 1);
        queues.join(1, "$share/a/#", 100);
        assert_eq!(queues.drain(), Vec::from_iter((0..=3_000).step_by(stays_every)));
        assert_eq!(queues.replicas.leader.totals().dropped_queue_expired, 3_000 - stay);
    }
}

#[test]
fn a_message_does_not_expire_at_a_member_but_as_a_dead_letter() {
    for is_redriven in [false, true] {
        let mut queues = Queues::of(&with_dead_letters(group("a"))).upgraded();
        queues.join(1, "$share/a/#", 1);
        queues.send((0..2).map(|number| expiring(numbered("jobs/a", number), 5_000)));
        let held = queues.leases();
        queues.wait(5_000);
        assert_eq!((queues.browse(None), queues.status("jobs").expired), (vec![0], 1));
        queues.settle(&held, Verdict::Rejected);
        queues.relay();
        if is_redriven {
            assert_eq!(queues.change("failed", Change::Redrive(1)), Outcome::Stored(0));
        }
        queues.wait(1_000);
        assert_eq!((queues.status("failed").messages(), queues.status("failed").expired), (0, 1));
    }
}

#[test]
fn a_restore_keeps_the_ids_around_gaps_and_gives_none_again() {
    let mut queues = Queues::of(&[jobs(&[group("a")])]).upgraded();
    queues.join(1, "$share/a/jobs/+", 100);
    let topic = |number| if [0, 3].contains(&(number % 40)) { "jobs/too/deep" } else { "jobs/a" };
    queues.send((0..1_000).map(|number| numbered(topic(number), number)));
    queues.drain();
    let mut restored = queues.restored(0);
    assert_eq!(restored.read(Start::Offset(0), None), queues.read(Start::Offset(0), None));
    assert_eq!((restored.status("jobs").backlog, restored.replicas.leader.segments().len()), (50, 1));
    restored.publish(0..1, 1);
    assert_eq!(restored.read(Start::Offset(0), None)[50].id.history, 107);
}

#[test]
fn a_queue_for_which_the_store_has_no_room_meets_its_policy_and_says_that_it_is_full() {
    let mut queues = Queues::of(&[jobs(&[group("a")])]).upgraded();
    let id = queues.partition("jobs").queue;
    for (overflow, outcome) in
        [(Some(Overflow::Refuse), REFUSED), (Some(Overflow::DropNewest), Outcome::Stored(0)), (None, STORED)]
    {
        let limits = Limits {
            store_bytes: 1 << 30,
            is_filling: true,
            share_bytes: None,
            protected_bytes_max: 0,
            droppable_bytes_max: None,
            full_queues: overflow.map(|overflow| (id, overflow)).into_iter().collect(),
        };
        queues.replicas.say(NODE_A, Command::Space(SpaceCommand::SetLimits(Box::new(limits))));
        assert_eq!(
            (queues.publish(0..1, 1), queues.status("jobs").room_bytes == 0),
            (vec![outcome], overflow.is_some())
        );
    }
    assert_eq!((queues.status("jobs").refused, queues.status("jobs").dropped), (1, 1));
}
