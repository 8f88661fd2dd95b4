//! The bytes and texts of the protocol. Those of a released format never change.

use mqtt_test_support::golden::check_lines;

use crate::*;

fn page() -> Page<'static> {
    let full = Entry {
        place: Id { history: 0xab, partition: 3, offset: 300 },
        origin: Some(Id { history: 0xcd, partition: 1, offset: 7 }),
        stored_at_ms: 1_798_329_600_000,
        topic: "a/b",
        client_id: "scale",
        user: Some("ann"),
        qos: 2,
        retain: true,
        expires_at_ms: Some(1_798_329_660_000),
        properties: &[1, 1],
        payload: b"21.5",
    };
    Page { sought_at_ms: 5, committed: 290, next: 302, history: 0xab, end: 400, entries: vec![full, Entry::default()] }
}

#[test]
fn golden_bytes_of_pages() {
    check_lines("page-1", vec![("Page".to_owned(), page().encode())], |bytes| {
        let page = Page::decode(bytes)?;
        Ok((page.encode(), format!("{page:?}")))
    });
}

#[test]
fn a_page_is_read_as_it_was_written_and_other_bytes_are_refused() {
    let bytes = page().encode();
    assert_eq!(Page::decode(&bytes), Ok(page()));
    assert!((0..bytes.len()).all(|end| Page::decode(&bytes[..end]) == Err(PageError::Damaged)));
    assert_eq!(Page::decode(&[2]), Err(PageError::Format(2)));
    assert_eq!(page().entries[0].id().to_string(), "00000000000000cd-1-7");
}

#[test]
fn the_time_follows_the_released_bytes_and_may_be_absent() {
    let (released, timed) = (page().encode(), page().encode_at(1_798_329_608_000));
    assert!(timed.starts_with(&released) && Page::decode(&timed) == Ok(page()));
    assert_eq!(Page::decode_with_time(&released), Ok((page(), None)));
    assert_eq!(Page::decode_with_time(&timed), Ok((page(), Some(1_798_329_608_000))));
}

#[test]
fn a_partition_has_one_topic() {
    assert_eq!(Partition::parse("$pages/q/g/12"), Some(Partition { queue: "q", group: "g", index: 12 }));
    for topic in ["$pages/q/g", "$pages/q/g/01", "$pages/q/g/+1", "$pages/q/g/1/", "$pages/q/g/#", "pages/q/g/1"] {
        assert_eq!(Partition::parse(topic), None, "{topic}");
    }
}

#[test]
fn properties_have_these_values() {
    let after = Resume::After { sought_at_ms: 5, histories: vec![(0xab, 9), (1, 7)] };
    for (resume, value) in [(Resume::Empty, "empty"), (after, "5 00000000000000ab-9 0000000000000001-7")] {
        assert_eq!((resume.value().as_str(), Resume::parse(value)), (value, Some(resume)));
    }
    let rejection = Rejection { offsets: vec![4, 7], reason: "no number".into() };
    assert_eq!((rejection.value().as_str(), Rejection::parse("4,7 no number")), ("4,7 no number", Some(rejection)));
    assert!(["", "5-9", "5 ", "5 a", "5 a-", "5 x-1", "a 1-1"].iter().all(|value| Resume::parse(value).is_none()));
    let is_read = |count| Resume::parse(&format!("5{}", " a-1".repeat(count))).is_some();
    assert!(is_read(HISTORIES_MAX) && !is_read(HISTORIES_MAX + 1));
    assert!(["", "4", " why", "4,x why"].iter().all(|value| Rejection::parse(value).is_none()));
}

#[test]
fn a_reason_is_cut_and_has_no_control_character() {
    let reason = Rejection::parse(&format!("1 a\0{}", "€".repeat(REASON_BYTES_MAX))).unwrap().reason;
    assert_eq!(reason, format!("a {}", "€".repeat((REASON_BYTES_MAX - 2) / 3)));
}
