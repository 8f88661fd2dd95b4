use mqtt_pages::Entry;

use super::*;

fn place(history: u64, offset: u64) -> Id {
    Id { history, partition: 0, offset }
}

fn page(history: u64, offsets: std::ops::Range<u64>) -> Page<'static> {
    let entries = offsets.clone().map(|offset| Entry { place: place(history, offset), ..Entry::default() }).collect();
    Page { sought_at_ms: 0, committed: 0, next: offsets.end, history, end: 1000, entries }
}

/// The offsets that are new to the position.
fn pass(position: &mut Position, mut page: Page<'_>) -> Vec<u64> {
    position.pass(&mut page);
    page.entries.iter().map(|entry| entry.place.offset).collect()
}

#[test]
fn what_is_written_is_skipped_and_does_not_take_the_position_back() {
    let mut position = Position::default();
    assert_eq!(pass(&mut position, page(1, 0..4)), [0, 1, 2, 3]);
    assert_eq!((pass(&mut position, page(1, 0..2)), position.next), (vec![], 4));
    assert_eq!((pass(&mut position, page(1, 2..6)), position.next), (vec![4, 5], 6));
}

#[test]
fn a_restored_broker_repeats_its_old_history_and_reuses_offsets_in_a_new_one() {
    let mut position = Position::default();
    pass(&mut position, page(1, 0..10));
    assert_eq!((pass(&mut position, Page { end: 5, ..page(1, 3..5) }), position.next), (vec![], 5));
    assert_eq!((pass(&mut position, page(2, 5..7)), position.next), (vec![5, 6], 7));
    assert_eq!(pass(&mut position, page(1, 3..5)), [0; 0]);
}

#[test]
fn only_a_later_seek_brings_messages_again() {
    let mut position = Position::default();
    pass(&mut position, page(1, 0..3));
    position.reject(place(1, 1), place(1, 1), "bad".into());
    assert_eq!(pass(&mut position, Page { sought_at_ms: 5, ..page(1, 1..3) }), [1, 2]);
    assert_eq!(position.rejection(place(1, 1)), None);
    assert_eq!(pass(&mut position, Page { sought_at_ms: 5, ..page(1, 1..3) }), [0; 0]);
    assert_eq!(pass(&mut position, page(1, 0..3)), [0; 0], "a broker that is restored to before the seek");
}

#[test]
fn the_broker_is_told_of_each_history_also_of_a_page_without_messages_and_below_a_seek() {
    let mut position = Position::default();
    let resume = |sought_at_ms, histories: &[(u64, u64)]| Resume::After { sought_at_ms, histories: histories.to_vec() };
    pass(&mut position, page(1, 0..10));
    pass(&mut position, Page { entries: Vec::new(), ..page(2, 5..20) });
    assert_eq!(Position::resume(Some(&position)), resume(0, &[(1, 10), (2, 20)]));
    assert_eq!(pass(&mut position, Page { sought_at_ms: 5, committed: 8, ..page(2, 8..10) }), [8, 9]);
    assert_eq!(Position::resume(Some(&position)), resume(5, &[(1, 8), (2, 10)]));
}

#[test]
fn a_message_is_written_by_one_redrive_unless_that_is_rejected_too() {
    let mut position = Position::default();
    pass(&mut position, page(1, 0..1));
    let redrive = |position: &mut Position, origin, offset| {
        let mut page = page(1, offset..offset + 1);
        page.entries[0].origin = Some(origin);
        pass(position, page).len()
    };
    assert_eq!(redrive(&mut position, place(1, 0), 1), 1);
    position.reject(place(1, 1), place(1, 0), "bad".into());
    assert_eq!([2, 3].map(|offset| redrive(&mut position, place(1, 0), offset)), [1, 0]);
    assert_eq!(position.rejection(place(1, 0)), None);
    assert_eq!([4, 5].map(|offset| redrive(&mut position, place(9, 0), offset)), [1, 1], "of another queue");
    assert_eq!(redrive(&mut position, Id { partition: 1, ..place(1, 0) }, 6), 1, "of another partition");
}

#[test]
fn histories_and_committed_rejections_are_bounded() {
    let mut position = Position::default();
    pass(&mut position, page(0, 0..1_900));
    (0..1_900).for_each(|offset| position.reject(place(0, offset), place(0, offset), "bad".into()));
    pass(&mut position, Page { committed: 1_500, ..page(0, 1_900..1_901) });
    assert_eq!(position.rejected.keys().next(), Some(&(1_500 - COMMITTED_REJECTIONS_MAX as u64, 0)));
    (1..=HISTORIES_MAX as u64).for_each(|history| drop(pass(&mut position, page(history, 0..1))));
    assert_eq!((position.histories.len(), position.rejected.len()), (HISTORIES_MAX, 0));
}
