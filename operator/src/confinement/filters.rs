//! How a topic filter relates to a prefix of topics. A prefix has a `/` and no wildcard, and `a/` includes the topic `a`, as `a/#` does.

/// Whether every topic that the filter matches has the prefix.
pub(super) fn is_inside(filter: &str, prefix: &str) -> bool {
    filter.starts_with(prefix) || prefix.strip_suffix('/') == Some(filter)
}

/// The narrowest filter for the topics that match the filter and have the prefix, if there are such.
pub(super) fn part(filter: &str, prefix: &str) -> Option<String> {
    // [MQTT-4.7.2-1]
    if prefix.starts_with('$') && filter.starts_with(['+', '#']) {
        return None;
    }
    let (whole_levels, beginning) = prefix.rsplit_once('/')?;
    let mut levels = filter.split('/').peekable();
    for wanted in whole_levels.split('/') {
        if levels.peek() != Some(&"#") {
            levels.next().filter(|level| *level == "+" || *level == wanted)?;
        }
    }
    let fits = match levels.peek() {
        None => beginning.is_empty(),
        Some(level) => level.starts_with(beginning) || matches!(*level, "+" | "#"),
    };
    fits.then(|| std::iter::once(whole_levels).chain(levels).collect::<Vec<_>>().join("/"))
}

#[cfg(test)]
mod tests {
    use mqtt_auth::{Acl, Client};
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_prefix_that_ends_within_a_level_leaves_its_wildcard() {
        for (filter, narrowed) in [
            ("$dead/a.jobs/#", Some("$dead/a.jobs/#")),
            ("$dead/#", Some("$dead/#")),
            ("$dead/+/g", Some("$dead/+/g")),
            ("$dead/b.jobs/#", None),
            ("$dead", None),
            ("#", None),
            ("+/a.jobs", None),
        ] {
            assert_eq!(part(filter, "$dead/a.").as_deref(), narrowed, "{filter}");
        }
        assert!(!is_inside("$dead/#", "$dead/a."));
    }

    proptest! {
        /// The brokers' rules say what a filter matches.
        #[test]
        fn a_part_matches_exactly_the_topics_inside(
            filter in "((a|b|[+]|)/){0,3}(a|b|[+]|#)",
            prefix in "[ab]/((a|b|)/)?",
        ) {
            let part = part(&filter, &prefix);
            prop_assert!(part.as_ref().is_none_or(|part| is_inside(part, &prefix)), "{part:?}");
            prop_assert_eq!(is_inside(&filter, &prefix), part.as_ref() == Some(&filter));
            let rule = |filter: &String| Acl::parse(&format!("topic read {filter}")).unwrap();
            let (wide, narrow) = (rule(&filter), part.as_ref().map(rule).unwrap_or_default());
            let anyone = Client { user: None, client_id: "", granted: None };
            let longer = |topics: &Vec<String>| Some(topics.iter().flat_map(|one| ["a", "b", "/"].map(|end| format!("{one}{end}"))).collect());
            for topic in std::iter::successors(Some(vec![String::new()]), longer).skip(1).take(5).flatten() {
                let is_wanted = wide.may_receive(anyone, &topic) && format!("{topic}/").starts_with(&prefix);
                prop_assert_eq!(narrow.may_receive(anyone, &topic), is_wanted, "{} {:?}", topic, part);
            }
        }
    }
}
