use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mqtt_test_support::topics::{filter, matches_naively, topic};
use proptest::prelude::*;

use super::{LevelMap, Trie};

fn matched<T: Clone + Ord>(trie: &Trie<T>, topic: &str) -> Vec<T> {
    let mut found = Vec::new();
    trie.for_each_match(topic, |_, value| found.push(value.clone()));
    found.sort();
    found
}

#[test]
fn the_examples_of_the_standard_hold() {
    let cases = [
        ("sport/tennis/player1/#", "sport/tennis/player1", true),
        ("sport/tennis/player1/#", "sport/tennis/player1/score/wimbledon", true),
        ("sport/#", "sport", true),
        ("sport/tennis/+", "sport/tennis/player1", true),
        ("sport/tennis/+", "sport/tennis/player1/ranking", false),
        ("sport/+", "sport", false),
        ("sport/+", "sport/", true),
        ("+/+", "/finance", true),
        ("/+", "/finance", true),
        ("+", "/finance", false),
        ("#", "$SYS/monitor", false),
        ("+/monitor/Clients", "$SYS/monitor/Clients", false),
        ("$SYS/#", "$SYS/monitor/Clients", true),
        ("$SYS/monitor/+", "$SYS/monitor/Clients", true),
        ("ACCOUNTS", "Accounts", false),
    ];
    for (filter, topic, expected) in cases {
        let mut trie = Trie::new();
        trie.insert(filter, ());
        assert_eq!(matched(&trie, topic).len() == 1, expected, "{filter} {topic}");
        assert_eq!(matches_naively(filter, topic), expected, "{filter} {topic}");
    }
}

#[test]
fn removing_every_filter_leaves_nothing_behind() {
    let mut trie = Trie::new();
    let filters = ["a/b/c/d", "a/b", "a/b/#", "a/+/c", "#", "+", "$x/y", "/", ""];
    for (number, filter) in filters.iter().enumerate() {
        assert_eq!(trie.insert(filter, number), None);
        assert_eq!(trie.insert(filter, number), Some(number));
    }
    for (number, filter) in filters.iter().enumerate() {
        assert_eq!(trie.remove(filter), Some(number), "{filter}");
        assert_eq!(trie.remove(filter), None, "{filter}");
    }
    assert!(trie.is_empty());
    assert_eq!(trie.index.prefixes_used(), 0);
}

#[test]
fn the_tables_grow_and_shrink_with_the_filters() {
    let mut trie = Trie::new();
    let filters: Vec<String> = (0..20_000).map(|number| format!("{}/+/{number}", number % 100)).collect();
    for (number, filter) in filters.iter().enumerate() {
        trie.insert(filter, number);
    }
    assert_eq!(trie.index.prefixes_used(), 1 + 100 + 100 + filters.len());
    for (number, filter) in filters.iter().enumerate() {
        assert_eq!(matched(&trie, &filter.replace('+', "x")), [number]);
        assert_eq!(trie.remove(filter), Some(number));
        assert!(matched(&trie, &filter.replace('+', "x")).is_empty());
        assert_eq!(trie.get(&filters[filters.len() - 1]).is_some(), number + 1 < filters.len());
    }
    assert_eq!((trie.index.prefixes_used(), trie.index.prefix_places()), (0, 0));
    assert!(trie.index.filter_places() < 100, "{}", trie.index.filter_places());
}

#[test]
fn no_filter_that_comes_moves_more_than_a_segment() {
    let mut trie = Trie { index: super::FilterIndex::with_few_keys(u64::MAX, 1000) };
    let mut most = 0;
    for number in 0..200_000_u32 {
        let before = trie.moves();
        trie.insert(&format!("{}/{number}", number % 10), ());
        most = most.max(trie.moves() - before);
    }
    assert!((500..=1000).contains(&most), "{most}");
    for number in 0..200_000_u32 {
        assert_eq!(trie.get(&format!("{}/{number}", number % 10)), Some(&()));
    }
}

#[test]
fn what_led_somewhere_once_is_forgotten() {
    let mut trie = Trie { index: super::FilterIndex::with_few_keys(u64::MAX, 1000) };
    for number in 0..50_000 {
        trie.insert(&format!("{number}/+"), ());
        trie.remove(&format!("{}/+", number - 100));
    }
    let others = (50_000..100_000).filter(|number| trie.index.leads(&number.to_string())).count();
    assert!(others < 5_000, "{others}");
    assert!((49_900..50_000).all(|number| trie.index.leads(&number.to_string())));
}

#[test]
fn every_combination_of_levels_and_wildcards_is_found() {
    let mut trie = Trie::new();
    // Each level is either itself or a wildcard: all possible filters, and one more that does not match.
    for number in 0..1 << 8 {
        let levels = (0..8).map(|level| if number >> level & 1 == 1 { "+" } else { "a" });
        trie.insert(&levels.collect::<Vec<_>>().join("/"), number);
    }
    trie.insert("b/#", 1 << 8);
    assert_eq!(matched(&trie, "a/a/a/a/a/a/a/a"), (0..1 << 8).collect::<Vec<_>>());
    assert_eq!(matched(&trie, "b/a/a/a/a/a/a/a").len(), (1 << 7) + 1);
}

#[test]
fn a_topic_of_the_greatest_depth_is_walked() {
    let mut trie = Trie::new();
    trie.insert(&vec!["+"; 32_768].join("/"), 1);
    trie.insert("#", 2);
    assert_eq!(matched(&trie, &"/".repeat(32_767)), vec![1, 2]);
}

proptest! {
    #[test]
    fn the_trie_agrees_with_the_naive_matcher(
        steps in prop::collection::vec((filter(), any::<bool>()), 1..60),
        topics in prop::collection::vec(topic(), 1..20),
        keys in prop_oneof![Just(u64::MAX), 1_u64..40],
        segment_max in 1_usize..20,
    ) {
        let mut trie = Trie { index: super::FilterIndex::with_few_keys(keys, segment_max) };
        let mut model = BTreeMap::new();
        for (number, (filter, insert)) in steps.into_iter().enumerate() {
            if insert {
                prop_assert_eq!(trie.insert(&filter, number), model.insert(filter, number));
            } else {
                prop_assert_eq!(trie.remove(&filter), model.remove(&filter));
            }
            for (filter, value) in &model {
                prop_assert_eq!(trie.get(filter), Some(value));
            }
        }
        for topic in topics {
            let mut expected: Vec<usize> = model
                .iter()
                .filter(|(filter, _)| matches_naively(filter, &topic))
                .map(|(_, value)| *value)
                .collect();
            expected.sort();
            prop_assert_eq!(matched(&trie, &topic), expected, "{}", topic);
        }
        let mut listed = BTreeMap::new();
        trie.for_each(|filter, value| { listed.insert(filter.to_owned(), *value); });
        prop_assert_eq!(&listed, &model);
        for filter in model.keys() {
            trie.remove(filter);
        }
        prop_assert_eq!(trie.index.prefixes_used(), 0);
    }
}

proptest! {
    #[test]
    fn a_search_finds_what_a_naive_one_finds_however_it_is_cut_up(
        topics in prop::collection::btree_set(topic(), 0..60),
        filter in filter(),
        (steps, matches) in (1_usize..6, 1_usize..4),
    ) {
        let mut map = LevelMap::default();
        for topic in &topics {
            map.insert(topic.as_str().into(), topic.clone());
        }
        let naive: BTreeSet<&String> = topics.iter().filter(|topic| matches_naively(&filter, topic)).collect();
        let mut found = Vec::new();
        let mut after: Option<Arc<str>> = None;
        loop {
            let mut taken = 0;
            after = map.search(&filter, after.as_deref(), steps, |topic| {
                found.push(topic);
                taken += 1;
                if taken == matches { std::ops::ControlFlow::Break(()) } else { std::ops::ControlFlow::Continue(()) }
            });
            if after.is_none() {
                break;
            }
        }
        prop_assert_eq!(found.len(), naive.len());
        prop_assert_eq!(found.into_iter().collect::<BTreeSet<_>>(), naive);
    }
}

#[test]
fn a_search_visits_no_branch_that_cannot_match() {
    let mut map = LevelMap::default();
    for device in 0..100 {
        for value in 0..100 {
            map.insert(format!("device{device}/value{value}").into(), ());
        }
    }
    let mut found = 0;
    let more = map.search("+/value50", None, 3 * 100 + 1, |()| {
        found += 1;
        std::ops::ControlFlow::Continue(())
    });
    assert_eq!((found, more), (100, None));
}
