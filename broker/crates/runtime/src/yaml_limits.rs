//! Refuses YAML that would take too long or too much memory to load, before it is loaded.
//!
//! The library collects all events of a document before it looks at one, in a time that is quadratic in their depth, and it copies
//! what an alias names. Here the events of the same scanner are only counted, up to the first limit, so brackets in strings and
//! comments count for exactly as little as they do there. Deliberately absent: errors of syntax, which the library describes.

mod events;

use std::collections::BTreeMap;

use self::events::{Event, Events};
use crate::limits::{CONFIG_BYTES_MAX, CONFIG_DEPTH_MAX, CONFIG_TAG_DIRECTIVES_MAX, CONFIG_VALUES_MAX};

/// Bytes of all keys, values and tags, with aliases expanded. Escapes can make a value longer than it is written.
const EXPANDED_BYTES_MAX: u64 = 2 * CONFIG_BYTES_MAX;

/// A limit that a text exceeds.
#[derive(Debug)]
pub struct Excess {
    /// The line at which it is exceeded.
    pub line: Option<usize>,
    /// The limit and the remedy.
    pub what: String,
}

/// Checks a text.
pub fn check(text: &str) -> Result<(), Excess> {
    let of_whole = |what| Err(Excess { line: None, what });
    if text.len() as u64 > CONFIG_BYTES_MAX {
        return of_whole(format!("has {} bytes, more than the limit of {CONFIG_BYTES_MAX}; shorten it", text.len()));
    }
    // The scanner compares each with all others before it returns an event.
    let lines = text.split(['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}']);
    if lines.filter(|line| line.starts_with("%TAG")).count() > CONFIG_TAG_DIRECTIVES_MAX {
        return of_whole(format!(
            "has more %TAG directives than the limit of {CONFIG_TAG_DIRECTIVES_MAX}; remove them"
        ));
    }
    let mut count = Count::default();
    Events::of(text).try_for_each(|(line, event)| count.add(event).map_err(|what| Excess { line: Some(line), what }))
}

#[derive(Clone, Copy, Default, derive_more::AddAssign, derive_more::Sub)]
struct Size {
    values: u64,
    bytes: u64,
}

#[derive(Default)]
struct Count {
    total: Size,
    /// The anchor of each open collection, and the total before it.
    open: Vec<(Option<String>, Size)>,
    /// The size of what each anchor names; `None` while that is open.
    anchors: BTreeMap<String, Option<Size>>,
    /// An anchor that was defined twice.
    redefined: Option<String>,
}

impl Count {
    fn add(&mut self, event: Event) -> Result<(), String> {
        match event {
            Event::Scalar { anchor, bytes } => {
                self.begin(anchor, bytes)?;
                self.end();
            }
            Event::CollectionStart { .. } if self.open.len() >= CONFIG_DEPTH_MAX => {
                return Err(format!(
                    "the nesting is deeper than the limit of {CONFIG_DEPTH_MAX} levels; check the brackets and the indentation"
                ));
            }
            Event::CollectionStart { anchor, bytes } => self.begin(anchor, bytes)?,
            Event::CollectionEnd => self.end(),
            Event::Alias(anchor) => match self.anchors.get(&anchor) {
                Some(Some(size)) => self.total += *size,
                Some(None) => return Err(format!("the alias *{anchor} is nested in what it names; remove it")),
                None => self.total.values += 1,
            },
            Event::Other => {}
        }
        let (limit, unit) = match self.total {
            Size { values, .. } if values > CONFIG_VALUES_MAX => (CONFIG_VALUES_MAX, "keys and values"),
            Size { bytes, .. } if bytes > EXPANDED_BYTES_MAX => (EXPANDED_BYTES_MAX, "bytes"),
            _ => return Ok(()),
        };
        Err(format!("with its aliases expanded, the file exceeds the limit of {limit} {unit} here; shorten it"))
    }

    fn begin(&mut self, anchor: Option<String>, bytes: u64) -> Result<(), String> {
        if let Some(anchor) = &anchor {
            // The library gives this anchor the number of that one, whose aliases would then name what was not counted for them.
            if let Some(redefined) = &self.redefined {
                return Err(format!("the anchor &{redefined} is defined twice above; give each its own name"));
            }
            self.redefined = self.anchors.insert(anchor.clone(), None).map(|_| anchor.clone());
        }
        self.open.push((anchor, self.total));
        self.total += Size { values: 1, bytes };
        Ok(())
    }

    fn end(&mut self) {
        if let Some((Some(anchor), before)) = self.open.pop() {
            self.anchors.insert(anchor, Some(self.total - before));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_is_reached() {
        let times = |part: &str, count: usize| part.repeat(count);
        let indented: String = (0..100).map(|depth| format!("{}a:\n", times(" ", depth))).collect();
        let doubled: String = (1..40).map(|at| format!("a{at}: &a{at} [*a{0}, *a{0}]\n", at - 1)).collect();
        let long = times("x", 100_000);
        for (text, line, words) in [
            (format!("\nlog: {}", times("[", 200_000)), Some(2), "32 levels"),
            (times("{a: ", 200_000), Some(1), "32 levels"),
            (times("- ", 200_000), Some(1), "32 levels"),
            (times("? ", 200_000), Some(1), "32 levels"),
            (format!("it's: \"a\" # \"\nb: {}", times("[\"]\", ", 1_000)), Some(2), "32 levels"),
            (format!("a: 1\n---\n{}", times("[", 1_000)), Some(3), "32 levels"),
            (indented, Some(33), "32 levels"),
            (format!("[{}]", times("a,", 50_000)), Some(1), "50000 keys and values"),
            (format!("a0: &a0 x\n{doubled}"), Some(15), "50000 keys and values"),
            (format!("[&a {long}, {}]", times("*a,", 30)), Some(1), "2097152 bytes"),
            (format!("%TAG !a! {long}\n---\n[{}]", times("!a!b c,", 30)), Some(3), "2097152 bytes"),
            ("&a [*a]".to_owned(), Some(1), "nested in what it names"),
            ("[&a b, &a c, *a, &d e]".to_owned(), Some(1), "&a is defined twice"),
            (times("%TAG !a! b\r", 17), None, "%TAG"),
            (times("#", (1 << 20) + 1), None, "has 1048577 bytes"),
        ] {
            let excess = check(&text).expect_err(words);
            assert!(excess.line == line && excess.what.contains(words), "{words}: {excess:?}");
        }
    }

    #[test]
    fn brackets_in_strings_and_comments_are_no_nesting() {
        let brackets = "[{".repeat(1_000);
        for form in ["# B", "a: 'it''s B'", "a: \"\\\" B\"", "a: plain B\n  B", "a: |\n  B\n  - - B\nb: >\n  B"] {
            check(&form.replace('B', &brackets)).unwrap();
        }
        check(&format!("{}{}", "[".repeat(CONFIG_DEPTH_MAX), "]".repeat(CONFIG_DEPTH_MAX))).unwrap();
        for text in ["", "a: &a {b: c}\nd: *a\ne: &a f\ng: *a", "not: [closed", "a: *unknown", "\0"] {
            check(text).unwrap();
        }
    }
}
