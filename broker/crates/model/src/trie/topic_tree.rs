//! Topics with values, searched by topic filter, a part at a time. This is the opposite of the trie.
//!
//! The topics are in a sorted map in which `/` is less than any other byte, so all topics below a level are next to
//! each other. When a search finds a topic that does not match, it knows the next one that could, and continues there.
//! So its cost depends on the number of matches and of `+` branches, not on the number of topics. A search can continue
//! after any topic that it has returned.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

use crate::trie::levels::{literal_run, split_level};

/// A topic counts for one more step of a search for every so many bytes.
const STEP_BYTES: usize = 256;

/// Topic names and their values.
#[derive(Clone, Debug)]
pub struct LevelMap<T>(BTreeMap<Topic, T>);

/// A topic name, ordered level by level.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Topic(Arc<str>);

impl<T> Default for LevelMap<T> {
    fn default() -> Self {
        LevelMap(BTreeMap::new())
    }
}

impl<T> LevelMap<T> {
    /// Number of topics.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there are no topics.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The value of `topic`.
    pub fn get(&self, topic: &str) -> Option<&T> {
        self.0.get(&Topic(topic.into()))
    }

    /// Sets the value of `topic`; returns the previous one.
    pub fn insert(&mut self, topic: Arc<str>, value: T) -> Option<T> {
        self.0.insert(Topic(topic), value)
    }

    /// Removes `topic`; returns its value.
    pub fn remove(&mut self, topic: &str) -> Option<T> {
        self.0.remove(&Topic(topic.into()))
    }

    /// The values of the topics after this one, or all, ordered by topic.
    pub fn after(&self, topic: Option<&str>) -> impl Iterator<Item = &T> {
        let from = topic.map_or(Bound::Unbounded, |topic| Bound::Excluded(Topic(topic.into())));
        self.0.range((from, Bound::Unbounded)).map(|(_, value)| value)
    }

    /// Visits the values of the topics after `after` (or from the start) that match `filter`, in order, until `visit`
    /// stops the search or `steps_max` topics were checked, long ones counting several times. Returns the topic after which to continue; `None` at the
    /// end.
    pub fn search<'t>(
        &'t self,
        filter: &str,
        after: Option<&str>,
        steps_max: usize,
        mut visit: impl FnMut(&'t T) -> ControlFlow<()>,
    ) -> Option<Arc<str>> {
        let from = after.map_or(Bound::Unbounded, |topic| Bound::Excluded(Topic(topic.into())));
        let mut rest = self.0.range((from, Bound::Unbounded));
        let mut last = None;
        let mut steps = 0;
        while steps < steps_max {
            let (Topic(topic), value) = rest.next()?;
            last = Some(topic);
            steps += 1 + topic.len() / STEP_BYTES;
            match compare(filter, topic) {
                Verdict::Matches => {
                    if visit(value).is_break() {
                        break;
                    }
                }
                Verdict::NotBefore(next) => rest = self.0.range(Topic(next.into())..),
                Verdict::NoMore => return None,
            }
        }
        last.cloned()
    }

    /// The levels that follow `prefix`, which is empty or ends with `/`, in order and after the one named `after`: each with the value
    /// of its topic, and whether there are topics below it. It seeks past those, so their number costs nothing. The topics below
    /// `hidden` are treated as absent.
    pub fn levels<'t>(
        &'t self,
        prefix: &'t str,
        after: Option<&str>,
        hidden: &'t str,
    ) -> impl Iterator<Item = (&'t str, Option<&'t T>, bool)> + use<'t, T> {
        let seek = move |from: Bound<Topic>| {
            let (Topic(topic), value) = self.0.range((from, Bound::Unbounded)).next()?;
            match is_below(topic, hidden) {
                true => self.0.range(Topic(beyond(hidden).into())..).next().map(|(topic, value)| (&topic.0, value)),
                false => Some((topic, value)),
            }
        };
        let past = move |level: &str| Bound::Included(Topic(format!("{prefix}{level}\0").into()));
        let mut next = seek(after.map_or_else(|| Bound::Included(Topic(prefix.into())), past));
        std::iter::from_fn(move || {
            let (topic, value) = next?;
            let (name, below) = split_level(topic.strip_prefix(prefix)?);
            let mut has_children = below.is_some();
            if !has_children {
                next = seek(Bound::Excluded(Topic(topic.clone())));
                has_children = next.is_some_and(|(next, _)| is_below(next, topic));
            }
            if has_children {
                next = seek(past(name));
            }
            Some((name, below.is_none().then_some(value), has_children))
        })
    }
}

fn is_below(topic: &str, parent: &str) -> bool {
    topic.strip_prefix(parent).is_some_and(|rest| rest.starts_with('/'))
}

/// The result of comparing a topic with a filter.
enum Verdict {
    Matches,
    /// The topic does not match, nor does any other topic before this string.
    NotBefore(String),
    /// Neither this topic nor any later one matches.
    NoMore,
}

fn compare(filter: &str, topic: &str) -> Verdict {
    // [MQTT-4.7.2-1]
    if topic.starts_with('$') && (filter.starts_with('+') || filter.starts_with('#')) {
        return Verdict::NotBefore(beyond("$"));
    }
    // The end of the level in `topic` that corresponds to the last `+` so far.
    let mut plus_end = None;
    let mut at = 0;
    let (mut wanted, mut found) = (Some(filter), Some(topic));
    loop {
        let Some(text) = wanted else {
            return match found {
                None => Verdict::Matches,
                // The topic has too many levels, and so do all topics below it.
                Some(_) => past(topic, plus_end),
            };
        };
        let (level, after) = split_level(text);
        if level == "#" {
            return Verdict::Matches;
        }
        let Some(rest) = found else {
            // The topic has too few levels. Topics below it may match, and come next.
            return Verdict::NotBefore(format!("{topic}/{}", literal_levels(text)));
        };
        let (present, below) = split_level(rest);
        let end = at + present.len();
        if level == "+" {
            plus_end = Some(end);
        } else {
            match level.cmp(present) {
                Ordering::Equal => {}
                Ordering::Greater => return Verdict::NotBefore(format!("{}{}", &topic[..at], literal_levels(text))),
                Ordering::Less => return past(topic, plus_end),
            }
        }
        at = end + 1;
        (wanted, found) = (after, below);
    }
}

/// Continues with the next value for the last `+`; without one, the search ends.
fn past(topic: &str, plus_end: Option<usize>) -> Verdict {
    plus_end.map_or(Verdict::NoMore, |end| Verdict::NotBefore(beyond(&topic[..end])))
}

/// Continues after `prefix` and all topics below it.
fn beyond(prefix: &str) -> String {
    match prefix {
        // Skip every topic that begins with `$`, not only those with this level.
        "$" => "%".to_owned(),
        _ => format!("{prefix}\0"),
    }
}

/// The first string that agrees with the levels of `filter` before its first wildcard.
fn literal_levels(filter: &str) -> &str {
    literal_run(filter).0.unwrap_or("")
}

impl Ord for Topic {
    fn cmp(&self, other: &Self) -> Ordering {
        let (left, right) = (self.0.as_bytes(), other.0.as_bytes());
        // Topics may agree in tens of thousands of bytes.
        let chunks = left.as_chunks::<32>().0.iter().zip(right.as_chunks::<32>().0);
        let same = 32 * chunks.take_while(|(left, right)| left == right).count();
        match left[same..].iter().zip(&right[same..]).find(|(left, right)| left != right) {
            None => left.len().cmp(&right.len()),
            Some((b'/', _)) => Ordering::Less,
            Some((_, b'/')) => Ordering::Greater,
            Some((left, right)) => left.cmp(right),
        }
    }
}

impl PartialOrd for Topic {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_level_is_found_once_whatever_sorts_next_to_the_slash() {
        let mut topics = LevelMap::default();
        for topic in ["a", "a!", "a/b", "a/b/c", "a//d", "a/", "a0", "/", "/x", "$/y", "$z", "$S/p/1", "$S/p/2", "b/c"]
        {
            topics.insert(topic.into(), ());
        }
        let levels = |prefix, after| {
            let shown = |(name, value, has_children): (&str, Option<&()>, bool)| {
                format!("{name}{}{}", if value.is_some() { "=" } else { "" }, if has_children { "/" } else { "" })
            };
            topics.levels(prefix, after, "$S/p").map(shown).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(levels("", None), "/ $/ $z= a=/ a!= a0= b/");
        assert_eq!(levels("", Some("")), "$/ $z= a=/ a!= a0= b/");
        assert_eq!(levels("", Some("a")), "a!= a0= b/");
        assert_eq!(levels("a/", None), "=/ b=/");
        assert_eq!(levels("/", None), "= x=");
        assert_eq!(levels("$S/", None) + &levels("c/", None) + &levels("a0/", None), "");
    }

    #[test]
    fn k13_a_search_checks_few_topics_at_a_time_if_they_are_long() {
        let mut topics = LevelMap::default();
        for number in (0..20).rev() {
            topics.insert(format!("{}{number:02}/y", "a".repeat(65_000)).into(), number);
        }
        assert!(topics.after(None).copied().eq(0..20));
        let next = topics.search("+/x", None, 1024, |_| panic!("nothing matches")).unwrap();
        assert_eq!(topics.get(&next), Some(&4));
    }
}
