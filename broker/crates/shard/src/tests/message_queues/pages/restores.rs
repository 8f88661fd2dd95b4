//! A broker and a target that are restored, in any order.

use super::*;

/// A target that skips the messages that it has, as a bridge does.
#[derive(Clone, Default)]
struct Target {
    rows: Vec<usize>,
    histories: Vec<(u64, u64)>,
}

#[derive(Clone, Copy, Debug)]
enum Event {
    BackUpBroker,
    RestoreBroker,
    BackUpTarget,
    RestoreTarget,
}

impl Target {
    /// Opens the group and reads to its end, unless that is refused.
    fn catch_up(&mut self, queues: &mut Queues, reader: u64) -> Result<(), Outcome> {
        let resume = if self.histories.is_empty() { Some(Resume::Empty) } else { having(0, &self.histories) };
        let opened = queues.open(reader, resume);
        let Outcome::Reading(Opened::At(mut from)) = opened else { return Err(opened) };
        while let Some(PageAnswer::Page(span, payload)) = queues.ask(reader, from, u32::MAX) {
            for Entry { place, payload, .. } in Page::decode(&payload).unwrap().entries {
                if !self.histories.iter().any(|(history, next)| *history == place.history && place.offset < *next) {
                    self.histories.retain(|(history, _)| *history != place.history);
                    self.histories.push((place.history, place.offset + 1));
                    self.rows.push(number_of(payload));
                }
            }
            assert_eq!(queues.commit(reader, span, Vec::new()), Outcome::Done);
            from = span.next;
        }
        Ok(())
    }
}

fn lost(history: u64, from: u64, next: u64) -> Outcome {
    Outcome::Reading(Opened::LostSurplus { history, from, next })
}

/// Whether the events lead to a stop. Before each of them, the target gets two new messages.
fn stops(events: [Event; 4], keep_seconds: Option<u64>) -> bool {
    let (mut queues, mut target) = (keeping(keep_seconds), Target::default());
    let (mut backup, mut saved) = (None, Target::default());
    for (step, event) in (1..).zip([Event::BackUpBroker].into_iter().chain(events)) {
        queues.publish(2 * step - 2..2 * step, 1);
        target.catch_up(&mut queues, 1).unwrap();
        match event {
            Event::BackUpBroker => backup = Some(queues.restored(0)),
            Event::RestoreBroker => queues = backup.as_ref().unwrap().restored_as(0, 1_000 << step),
            Event::BackUpTarget => saved = target.clone(),
            Event::RestoreTarget => target = saved.clone(),
        }
        let kept = Vec::from_iter(queues.read(Start::Offset(0), None).iter().map(|it| number_of(&it.message.payload)));
        let has_gap = (0..2 * step).any(|number| !target.rows.contains(&number) && !kept.contains(&number));
        assert_eq!(target.catch_up(&mut queues, 2).is_err(), has_gap, "step {step} of {events:?}");
        if has_gap {
            return true;
        }
        assert_eq!(target.rows, Vec::from_iter(0..2 * step), "step {step} of {events:?}");
    }
    false
}

#[test]
fn k18_every_order_of_restores_leads_to_a_replay_or_to_a_stop_at_a_real_gap() {
    let kinds = [Event::BackUpBroker, Event::RestoreBroker, Event::BackUpTarget, Event::RestoreTarget];
    let orders = (0..256).map(|number: usize| [0, 2, 4, 6].map(|shift| kinds[(number >> shift) % 4]));
    let [kept, not_kept] = [Some(60), None].map(|keep| orders.clone().filter(|events| stops(*events, keep)).count());
    assert!(0 < kept && kept < not_kept && not_kept < 256, "{kept} and {not_kept} stops");
}

/// The broker had ten messages, and is restored to five. It has then stored fifteen more, in the history 107.
fn forked() -> Queues {
    let mut queues = keeping(Some(60));
    queues.publish(0..5, 1);
    queues.open(1, None);
    queues.read_all(1, 0);
    let mut queues = queues.restored(0);
    queues.publish(10..25, 1);
    assert_eq!((queues.open(1, after(10)), queues.read_all(1, 5).len()), (at(5), 15));
    queues
}

#[test]
fn k18_a_target_in_an_earlier_history_resumes_where_the_partition_has_left_it() {
    let mut queues = forked();
    assert_eq!(queues.open(1, having(0, &[(7, 10), (107, 12)])), at(12));
    assert_eq!((queues.open(1, after(10)), queues.read_all(1, 5)), (at(5), Vec::from_iter(10..25)));
    assert_eq!(queues.open(1, having(0, &[(107, 20)])), at(20), "it has forgotten the first history");
}

#[test]
fn k18_what_only_the_target_had_is_a_gap_until_a_seek_also_after_a_further_restore() {
    let mut queues = forked();
    queues.replicas.restart();
    let mut queues = queues.restored(0);
    assert_eq!(queues.open(1, None), at(20), "a target without positions");
    assert_eq!(
        [after(7), after(2), Some(Resume::Empty)].map(|resume| queues.open(2, resume)),
        [lost(7, 7, 10), lost(7, 2, 10), lost(7, 0, 10)]
    );
    queues.change("jobs", Change::Seek("a".into(), Start::Offset(5)));
    assert_eq!(queues.open(1, after(7)), at(5));
}

#[test]
fn k18_a_target_of_a_deleted_queue_gets_all_of_the_new_one() {
    let (mut queues, of_deleted) = (keeping(Some(60)), |next| having(900, &[(3, next)]));
    queues.publish(0..5, 1);
    for _ in 0..2 {
        assert_eq!((queues.open(1, of_deleted(50)), queues.read_all(1, 0).len()), (at(0), 5));
    }
    assert_eq!(queues.open(2, of_deleted(40)), lost(3, 40, 50));
}

#[test]
fn k18_a_recovery_is_a_new_history_too() {
    let mut queues = keeping(Some(60));
    queues.publish(0..5, 1);
    queues.replicas.say(NODE_A, Command::Recovered(1));
    queues.publish(10..20, 1);
    assert_eq!((queues.open(1, after(10)), queues.read_all(1, 0).len()), (at(0), 15));
    assert_eq!([after(9), after(10)].map(|resume| queues.open(2, resume)), [lost(7, 9, 10), at(5)]);
}

#[test]
fn k18_finished_messages_behind_an_unfinished_one_are_a_gap_also_after_a_restore() {
    let mut queues = Queues::of(&[jobs(&[group("a"), group("b")])]).upgraded();
    queues.publish(0..10, 1);
    queues.join(1, "$share/b/#", 10);
    let got = queues.leases();
    queues.settle(&got[1..], Verdict::Done);
    queues.open(2, None);
    queues.read_all(2, 0);
    // The restored partition ends with its only message, so offsets repeat.
    for new in [10..10, 10..12] {
        let mut restored = queues.restored(0);
        restored.publish(new.clone(), 1);
        assert_eq!([after(5), after(10)].map(|resume| restored.open(2, resume)), [lost(7, 5, 10), at(1)]);
        assert_eq!(restored.read_all(2, 1), Vec::from_iter(new));
    }
    assert_eq!(queues.open(3, after(5)), gap(5, 10));
}

#[test]
fn a_backup_names_a_bounded_number_of_histories_without_messages() {
    let mut queues = keeping(None);
    for offset in 0..=limits::PAST_HISTORIES_MAX {
        queues.publish(offset..offset + 1, 1);
        queues.open(1, None);
        queues.read_all(1, offset as u64);
        queues = queues.restored(0);
    }
    let end = limits::PAST_HISTORIES_MAX as u64 + 1;
    assert_eq!([after(1), having(0, &[(107, 2)])].map(|resume| queues.open(1, resume)), [gap(0, end), gap(2, end)]);
}
