//! Topics with values, searched by topic filter, a part at a time. This is the opposite of the trie.
//!
//! The topics are in a sorted map in which `/` is less than any other byte, so all topics below a level are next to
//! each other. When a search finds a topic that does not match, it knows the next one that could, and continues there.
//! It also skips the `blocks` of topics that lack a level of the filter, so a `+` with many branches costs little. A search can
//! continue after any topic that it has returned.

mod blocks;

use std::cell::LazyCell;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

use self::blocks::{Bits, Blocks};
use crate::trie::levels::{literal_run, matches, split_level};

/// A topic counts for one more step of a search for every so many bytes.
const STEP_BYTES: usize = 256;
/// Reading the next topic is much cheaper than a seek, so a step passes so many bytes of topics that do not match before it seeks.
const SCAN_BYTES: usize = 512;
/// A shorter topic counts for so many of these bytes.
const TOPIC_BYTES_MIN: usize = 16;

/// Topic names and their values.
#[derive(Clone, Debug)]
pub struct LevelMap<T> {
    topics: BTreeMap<Topic, T>,
    blocks: Blocks,
}

/// A topic name, ordered level by level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic(pub Arc<str>);

impl<T> Default for LevelMap<T> {
    fn default() -> Self {
        LevelMap { topics: BTreeMap::new(), blocks: Blocks::default() }
    }
}

impl<T> LevelMap<T> {
    /// Number of topics.
    pub fn len(&self) -> usize {
        self.topics.len()
    }

    /// Whether there are no topics.
    pub fn is_empty(&self) -> bool {
        self.topics.is_empty()
    }

    /// The value of `topic`.
    pub fn get(&self, topic: &str) -> Option<&T> {
        self.topics.get(&Topic(topic.into()))
    }

    /// Sets the value of `topic`; returns the previous one.
    pub fn insert(&mut self, topic: Arc<str>, value: T) -> Option<T> {
        let topic = Topic(topic);
        match self.topics.entry(topic.clone()) {
            Entry::Vacant(vacant) => {
                vacant.insert(value);
                self.blocks.insert(&topic, &self.topics);
                None
            }
            // The key is replaced too, since the new value may share its memory.
            Entry::Occupied(occupied) => {
                let previous = occupied.remove();
                self.topics.insert(topic, value);
                Some(previous)
            }
        }
    }

    /// Removes `topic`; returns its value.
    pub fn remove(&mut self, topic: &str) -> Option<T> {
        let (topic, value) = self.topics.remove_entry(&Topic(topic.into()))?;
        self.blocks.remove(&topic, &self.topics);
        Some(value)
    }

    /// The values of the topics after this one, or all, ordered by topic.
    pub fn after(&self, topic: Option<&str>) -> impl Iterator<Item = &T> {
        let from = topic.map_or(Bound::Unbounded, |topic| Bound::Excluded(Topic(topic.into())));
        self.topics.range((from, Bound::Unbounded)).map(|(_, value)| value)
    }

    /// Visits the values of the topics after `after` (or from the start) that match `filter`, in order, until `visit`
    /// stops the search or `steps_max` steps were taken. A step is a match or a seek; at a long topic it counts several times.
    /// Returns the topic after which to continue; `None` at the end.
    pub fn search<'t>(
        &'t self,
        filter: &str,
        after: Option<&str>,
        steps_max: usize,
        mut visit: impl FnMut(&'t T) -> ControlFlow<()>,
    ) -> Option<Arc<str>> {
        let prefix = literal_levels(filter);
        let from =
            after.map_or_else(|| Bound::Included(Topic(prefix.into())), |topic| Bound::Excluded(Topic(topic.into())));
        let mut rest = self.topics.range((from, Bound::Unbounded));
        let wanted = LazyCell::new(|| Bits::of(filter));
        let (mut last, mut steps, mut scanned_bytes) = (None, 0, SCAN_BYTES);
        while steps < steps_max {
            let (Topic(topic), value) = rest.next()?;
            last = Some(topic);
            if matches(filter.as_bytes(), topic.as_bytes()) {
                if visit(value).is_break() {
                    break;
                }
            } else {
                scanned_bytes += topic.len().max(TOPIC_BYTES_MIN);
                if scanned_bytes < SCAN_BYTES {
                    continue;
                }
                let next = Topic(next_candidate(filter, topic)?.into());
                let (from, may_match) = self.blocks.skip(&next, &wanted)?;
                rest = self.topics.range(from..);
                scanned_bytes = if may_match { 0 } else { SCAN_BYTES };
            }
            steps += 1 + topic.len() / STEP_BYTES;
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
            let (Topic(topic), value) = self.topics.range((from, Bound::Unbounded)).next()?;
            match is_below(topic, hidden) {
                true => {
                    self.topics.range(Topic(beyond(hidden).into())..).next().map(|(topic, value)| (&topic.0, value))
                }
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

/// The values of a map, which is freed as they are taken.
pub fn into_values<T>(map: LevelMap<T>) -> impl Iterator<Item = T> {
    map.topics.into_values()
}

fn is_below(topic: &str, parent: &str) -> bool {
    topic.strip_prefix(parent).is_some_and(|rest| rest.starts_with('/'))
}

/// The first string after `topic`, which does not match `filter`, that could match; `None` if there is none.
fn next_candidate(filter: &str, topic: &str) -> Option<String> {
    // [MQTT-4.7.2-1]
    if topic.starts_with('$') && (filter.starts_with('+') || filter.starts_with('#')) {
        return Some(beyond("$"));
    }
    // The end of the level in `topic` that corresponds to the last `+` so far.
    let mut plus_end = None;
    let mut at = 0;
    let (mut wanted, mut found) = (Some(filter), Some(topic));
    loop {
        let Some(text) = wanted else {
            // The topic has too many levels, and so do all topics below it.
            return past(topic, plus_end);
        };
        let (level, after) = split_level(text);
        let Some(rest) = found else {
            // The topic has too few levels. Topics below it may match, and come next.
            return Some(format!("{topic}/{}", literal_levels(text)));
        };
        let (present, below) = split_level(rest);
        let end = at + present.len();
        if level == "+" {
            plus_end = Some(end);
        } else {
            match level.cmp(present) {
                Ordering::Equal => {}
                Ordering::Greater => return Some(format!("{}{}", &topic[..at], literal_levels(text))),
                Ordering::Less => return past(topic, plus_end),
            }
        }
        at = end + 1;
        (wanted, found) = (after, below);
    }
}

/// Continues with the next value for the last `+`; without one, the search ends.
fn past(topic: &str, plus_end: Option<usize>) -> Option<String> {
    plus_end.map(|end| beyond(&topic[..end]))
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
        // Topics may agree in tens of thousands of bytes, and those of a fleet agree in most of theirs.
        let same = equal_chunks_bytes::<32>(left, right);
        let same = same + equal_chunks_bytes::<8>(&left[same..], &right[same..]);
        match left[same..].iter().zip(&right[same..]).find(|(left, right)| left != right) {
            None => left.len().cmp(&right.len()),
            Some((b'/', _)) => Ordering::Less,
            Some((_, b'/')) => Ordering::Greater,
            Some((left, right)) => left.cmp(right),
        }
    }
}

/// The length of a common prefix, in whole chunks of `N` bytes.
fn equal_chunks_bytes<const N: usize>(left: &[u8], right: &[u8]) -> usize {
    let chunks = left.as_chunks::<N>().0.iter().zip(right.as_chunks::<N>().0);
    N * chunks.take_while(|(left, right)| left == right).count()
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
        // Without a match in the block, none of its topics would be checked.
        topics.insert("z/x".into(), 20);
        let next = topics.search("+/x", None, 1024, |_| panic!("the match is the last topic")).unwrap();
        assert_eq!(topics.get(&next), Some(&4));
    }
}
