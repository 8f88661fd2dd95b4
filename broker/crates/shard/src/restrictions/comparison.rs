//! Tells whether a client's right has been narrowed, by comparing two ordered lists of rules.

use std::collections::BTreeSet;

use mqtt_model::filters::intersection;
use mqtt_model::read_rules::RuleList;

/// A level that no filter names ([MQTT-4.7.3-2]).
const OTHER_LEVEL: &str = "\0";

/// The bytes of rules that the comparisons of one report may still read.
pub(crate) struct Budget(pub usize);

impl Budget {
    /// `None` if there are not so many left.
    fn spend(&mut self, bytes: usize) -> Option<()> {
        let left = self.0.checked_sub(bytes);
        self.0 = left.unwrap_or(0);
        left.map(drop)
    }
}

/// Whether `earlier` allows a topic that `later` does not. It is also true if the budget runs out, since a suspension loses nothing.
pub(crate) fn is_narrowed(earlier: &RuleList, later: &RuleList, budget: &mut Budget) -> bool {
    earlier != later && find_lost_topic(earlier, later, budget).unwrap_or(true)
}

/// A lost topic matches a rule that allows it in `earlier`, and either a rule that denies it in `later` or no rule there. If its levels
/// that neither of these names are replaced, it matches no further rule, and so is lost too. Only such topics need to be tried.
fn find_lost_topic(earlier: &RuleList, later: &RuleList, budget: &mut Budget) -> Option<bool> {
    let both_bytes = earlier.as_text().len() + later.as_text().len();
    let levels = earlier.rules().chain(later.rules()).map(|(_, filter)| filter.split('/').count());
    let levels_max = levels.max().unwrap_or(0) + 1;
    let allowed = BTreeSet::from_iter(filters(later, true));
    let denied = Vec::from_iter(filters(later, false));
    for filter in filters(earlier, true) {
        let mut suspects = Vec::from_iter((!allowed.contains(filter)).then(|| filter.to_owned()));
        for denial in &denied {
            budget.spend(filter.len() + denial.len())?;
            suspects.extend(intersection(filter, denial));
        }
        for topic in suspects.iter().flat_map(|suspect| general_topics(suspect, levels_max)) {
            budget.spend(both_bytes)?;
            if earlier.allows(&topic) && !later.allows(&topic) {
                return Some(true);
            }
        }
    }
    Some(false)
}

fn filters(list: &RuleList, allowing: bool) -> impl Iterator<Item = &str> {
    list.rules().filter(move |(allows, _)| *allows == allowing).map(|(_, filter)| filter)
}

/// For each number of levels, the topic of a filter that has [`OTHER_LEVEL`] in place of the wildcards.
fn general_topics(filter: &str, levels_max: usize) -> impl Iterator<Item = String> {
    let mut levels = Vec::from_iter(filter.split('/').map(|level| if level == "+" { OTHER_LEVEL } else { level }));
    let is_open = levels.pop_if(|last| *last == "#").is_some();
    let counts = levels.len()..=if is_open { levels_max } else { levels.len() };
    let topic = move |count| {
        levels.resize(count, OTHER_LEVEL);
        levels.join("/")
    };
    counts.map(topic).filter(|topic| !topic.is_empty())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::limits::COMPARISON_BYTES_MAX;

    fn list() -> impl Strategy<Value = RuleList> {
        let rule = (prop::bool::weighted(0.7), "([ab+]|\\$s)(/[ab+]){0,2}(/#)?|#");
        prop::collection::vec(rule, 0..5).prop_map(|rules| RuleList::of(rules.into_iter()).unwrap())
    }

    /// Every topic that those lists can tell from another.
    fn all_topics() -> Vec<String> {
        let mut topics = Vec::from_iter(["a", "b", "c", "$s"].map(String::from));
        let mut next = 0;
        while let Some(topic) = topics.get(next).filter(|topic| topic.split('/').count() < 5).cloned() {
            topics.extend(["a", "b", "c"].map(|level| format!("{topic}/{level}")));
            next += 1;
        }
        topics
    }

    proptest! {
        #[test]
        fn a_right_is_narrowed_exactly_if_a_topic_is_lost(earlier in list(), before in list(), after in list(), keeps: bool) {
            // Two lists without anything in common nearly always lose a topic.
            let kept = earlier.rules().skip(usize::from(!keeps));
            let later = RuleList::of(before.rules().take(2).chain(kept).chain(after.rules())).unwrap();
            let is_lost = all_topics().iter().any(|topic| earlier.allows(topic) && !later.allows(topic));
            prop_assert_eq!(is_narrowed(&earlier, &later, &mut Budget(COMPARISON_BYTES_MAX)), is_lost);
        }
    }

    #[test]
    fn a_long_list_may_grow_but_one_with_too_many_exceptions_counts_as_narrowed() {
        let rules = |allows, count| (0..count).map(move |number| (allows, format!("plant/{allows}/{number}/#")));
        let is_narrowed = |denied| {
            let [earlier, later] =
                [400, 401].map(|count| RuleList::of(rules(false, denied).chain(rules(true, count))).unwrap());
            is_narrowed(&earlier, &later, &mut Budget(COMPARISON_BYTES_MAX))
        };
        assert_eq!([is_narrowed(20), is_narrowed(400)], [false, true]);
    }
}
