//! Messages that are set aside in queue segments.

use proptest::prelude::*;

use super::*;
use crate::tests::replicas::{number_of, numbered};

impl Reader {
    /// Publishes a message of 4 KB for each number, on the topic that `topic_of` gives it.
    fn publish_numbers(&mut self, numbers: std::ops::Range<usize>, topic_of: impl Fn(usize) -> &'static str) {
        for some in Vec::from_iter(numbers).chunks(100) {
            let publish = |number: &usize| Command::Publish(numbered(topic_of(*number), *number).into());
            self.replicas.say_all(NODE_A, some.iter().map(publish).collect());
        }
    }

    fn numbers(&mut self, batches: usize) -> Vec<usize> {
        Vec::from_iter(self.take(batches).iter().map(|delivery| number_of(delivery.message.view().payload)))
    }
}

#[test]
fn k21_a_long_queue_is_set_aside_over_several_entries_without_a_copy_and_returns_topic_by_topic() {
    const COUNT: usize = 4_000;
    let topic_of = |number| if number == COUNT - 1 { "c" } else { ["a", "b"][number % 2] };
    let mut reader = Reader::of(&["a", "b", "c"]);
    reader.leave(0);
    reader.publish_numbers(0..COUNT, topic_of);
    reader.connect();
    reader.report(&[("a", ""), ("b", "")]);
    let (sealed, reads) = (reader.replicas.leader.step.segment_io.sealed, reader.replicas.reads);
    assert_eq!((reader.numbers(usize::MAX), reader.stops > 2), (vec![COUNT - 1], true));
    assert!(reader.replicas.leader.step.segment_io.sealed <= sealed + 1 && reader.replicas.reads < reads + 80);

    // Neither a connection with the same rights nor a readable message looks at them again.
    let reads = reader.replicas.reads;
    reader.leave(0);
    reader.connect();
    reader.report(&[("a", ""), ("b", "")]);
    reader.subscribe("c");
    reader.publish("c");
    assert_eq!((reader.receive(), reader.replicas.reads), ("c".into(), reads));

    reader.report(&[("a", "")]);
    assert_eq!(reader.numbers(usize::MAX), Vec::from_iter((1..COUNT - 1).step_by(2)));
    reader.report(&[]);
    assert_eq!(reader.numbers(usize::MAX), Vec::from_iter((0..COUNT - 1).step_by(2)));
    assert_eq!((reader.replicas.leader.totals().queued_bytes, reader.replicas.leader.segments().len()), (0, 0));
}

#[test]
fn ending_the_suspensions_of_an_absent_client_frees_their_space_and_keeps_the_readable_messages() {
    let mut reader = Reader::of(&["a", "b"]);
    reader.publish_numbers(0..3, |_| "a");
    reader.report(&[("a", "")]);
    reader.leave(1);
    reader.publish_numbers(3..2_000, |number| if number >= 1_000 && number % 100 == 0 { "b" } else { "a" });
    assert_eq!([reader.end(), reader.end()], [Outcome::Stored(1_990), Outcome::NotFound]);
    assert_eq!(reader.replicas.leader.totals().queued_items, 10);
    assert!(reader.replicas.leader.live_bytes() < 100_000 && !reader.replicas.leader.is_subscribed("c", "a"));
    reader.connect();
    assert_eq!(reader.numbers(usize::MAX), Vec::from_iter((1_000..2_000).step_by(100)));
}

#[test]
fn messages_that_are_set_aside_expire_are_purged_and_end_with_their_session() {
    for end in [
        Command::Tick,
        Command::DropQueued { client_id: "c".into(), removal: Removal::All },
        Command::DeleteSession { client_id: "c".into() },
    ] {
        let mut reader = Reader::of(&["a"]);
        let publish = |reader: &mut Reader, count| {
            let fields = MessageFields { expires_at_ms: Some(5_000), ..numbered("a", 0).into_fields() };
            reader.replicas.say_all(NODE_A, vec![Command::Publish(Message::new(fields).into()); count]);
        };
        publish(&mut reader, 5);
        reader.report(&[("a", "")]);
        assert_eq!(reader.receive(), "");
        (0..12).for_each(|_| publish(&mut reader, 100));
        reader.replicas.now_ms = if end == Command::Tick { 5_000 } else { 0 };
        (0..3).for_each(|_| _ = reader.say(end.clone()));
        let totals = reader.replicas.leader.totals();
        assert_eq!((totals.queued_bytes, reader.replicas.leader.segments().len()), (0, 0), "{end:?}");
        assert_eq!(totals.dropped_queue_expired, if end == Command::Tick { 1_205 } else { 0 });
    }
}

#[test]
fn k21_other_members_get_all_that_a_suspended_one_has_set_aside_in_order() {
    let mut reader = Reader::of(&[SHARED, "a"]);
    reader.report(&[(SHARED, ""), ("a", "")]);
    for first in (0..1_500).step_by(50) {
        let both = |number| [numbered("t", number).with_recipient(member(Kind::Offline)), numbered("a", number)];
        reader
            .replicas
            .say_all(NODE_A, (first..first + 50).flat_map(both).map(|one| Command::Publish(one.into())).collect());
    }
    let (to, mut moved) = (NewOwner::To(Destination::Shard(ShardId(3)), member(Kind::Connected)), Vec::new());
    while let (found, _) = reader.replicas.leader.unassigned_messages(None, 100)
        && !found.is_empty()
    {
        moved.extend(found.iter().map(|one| number_of(&one.message.payload)));
        let moves = found.into_iter().map(|one| Redistribute { from: one.from, number: one.number, to: to.clone() });
        reader.replicas.say(NODE_A, Command::Redistribute(moves.collect()));
    }
    reader.report(&[]);
    assert_eq!([moved, reader.numbers(usize::MAX)], [(); 2].map(|()| Vec::from_iter(0..1_500)));
}

#[test]
fn ending_the_suspension_of_a_member_leaves_its_jobs_to_the_others_in_order_and_a_run_at_a_time() {
    for is_set_aside in [false, true] {
        let mut reader = Reader::of(&[SHARED, "a", "b"]);
        reader.leave(0);
        for first in (0..1_500).step_by(50) {
            let job = |number| numbered("t", number).with_recipient(member(Kind::Offline));
            let both = |number| [job(number), numbered(if number % 100 == 0 { "b" } else { "a" }, number)];
            let commands = (first..first + 50).flat_map(both).map(|one| Command::Publish(one.into()));
            reader.replicas.say_all(NODE_A, commands.collect());
        }
        reader.connect();
        reader.report(&[(SHARED, ""), ("a", "")]);
        let mut read = if is_set_aside { reader.numbers(usize::MAX) } else { Vec::new() };
        reader.leave(0);
        assert_eq!(reader.end(), Outcome::Stored(2_985));
        assert!(reader.replicas.leader.unassigned.bytes() < 3 * limits::RUN_BYTES_MAX);

        let (to, mut moved) = (NewOwner::To(Destination::Shard(ShardId(3)), member(Kind::Offline)), Vec::new());
        while let (found, _) = reader.replicas.leader.unassigned_messages(None, 100)
            && !found.is_empty()
        {
            assert!(found.iter().all(|one| one.from.is_none()), "a member that is away may get them");
            moved.extend(found.iter().map(|one| number_of(&one.message.payload)));
            let moves = found.into_iter().map(|one| Redistribute { from: None, number: one.number, to: to.clone() });
            reader.replicas.say(NODE_A, Command::Redistribute(moves.collect()));
        }
        assert_eq!(moved, Vec::from_iter(0..1_500));
        reader.connect();
        read.extend(reader.numbers(usize::MAX));
        assert_eq!(read, Vec::from_iter((0..1_500).step_by(100)));
        assert_eq!((reader.replicas.leader.totals().queued_bytes, reader.replicas.leader.segments().len()), (0, 0));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn k21_each_topic_arrives_whole_and_in_order_however_rights_and_connections_change(
        steps in prop::collection::vec((0..8_usize, 0..400_usize, 0..4_usize, any::<bool>()), 1..8),
    ) {
        const TOPICS: [&str; 3] = ["a", "b", "c"];
        let (mut reader, mut published, mut got) = (Reader::of(&TOPICS), 0, Vec::new());
        for (denied, count, batches, leaves) in steps {
            let is_denied = |index: usize| denied >> index & 1 == 1;
            reader.report(&Vec::from_iter((0..3).filter(|index| is_denied(*index)).map(|index| (TOPICS[index], ""))));
            let some = reader.numbers(batches);
            prop_assert!(some.iter().all(|number| !is_denied(number % 3)));
            got.extend(some);
            if leaves {
                // It was sent the next few messages, and has not acknowledged them.
                let sent = reader.replicas.leader.deliveries("c", 1, 5, usize::MAX);
                reader.leave(sent.last().map_or(0, |last| last.seq));
            }
            reader.publish_numbers(published..published + count, |number| TOPICS[number % 3]);
            published += count;
            if leaves {
                reader.connect();
            }
        }
        reader.report(&[]);
        got.extend(reader.numbers(usize::MAX));
        got.sort_by_key(|number| number % 3);
        prop_assert_eq!(got, Vec::from_iter((0..3).flat_map(|first| (first..published).step_by(3))));
    }
}
