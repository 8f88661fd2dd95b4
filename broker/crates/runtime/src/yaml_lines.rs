//! Finds the line of a key in a configuration file, for errors that show up after parsing.
//!
//! The YAML library does not keep the positions of values, but its errors have one. So the file is parsed again, with
//! an error at the wanted key.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};

/// The line of the key at `path` (`listeners[1].url`), or of the closest key above it in the file.
pub fn line_of(text: &str, path: &str) -> Option<usize> {
    let steps = steps_of(path);
    (1..=steps.len()).rev().find_map(|count| Find { steps: &steps[..count], passes_first: false }.line_in(text))
}

/// If the parser has `said` that a key is there twice: the line of the second, and words for it. The parser gives the line of their section.
pub fn repeated_key(text: &str, said: &str) -> Option<(usize, String)> {
    let (above, rest) = said.split_once("duplicate field `")?;
    let path = above.replace(": ", ".") + rest.split_once('`')?.0;
    let (first, second) = (line_of(text, &path)?, Find { steps: &steps_of(&path), passes_first: true }.line_in(text)?);
    Some((second, format!("duplicate key `{path}`, which line {first} has already; merge the two")))
}

fn steps_of(path: &str) -> Vec<&str> {
    path.split(['.', '[']).map(|step| step.trim_end_matches(']')).collect()
}

/// Follows the steps of a path, and ends with an error at the last one.
#[derive(Clone, Copy)]
struct Find<'a> {
    steps: &'a [&'a str],
    /// The last step is the second key of its name.
    passes_first: bool,
}

impl Find<'_> {
    fn line_in(self, text: &str) -> Option<usize> {
        Some(self.deserialize(serde_yaml::Deserializer::from_str(text)).err()?.location()?.line())
    }
}

impl<'de> DeserializeSeed<'de> for Find<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Find<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("what the path names")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<(), A::Error> {
        let Some((name, rest)) = self.steps.split_first() else { return Err(A::Error::custom("found")) };
        while let Some(matches) = map.next_key_seed(Key { name, last: rest.is_empty() && !self.passes_first })? {
            self.passes_first &= !(matches && rest.is_empty());
            match matches && !rest.is_empty() {
                true => map.next_value_seed(Find { steps: rest, ..self })?,
                false => map.next_value().map(|IgnoredAny| ())?,
            }
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut sequence: A) -> Result<(), A::Error> {
        let Some((index, rest)) = self.steps.split_first() else { return Err(A::Error::custom("found")) };
        for at in 0_usize.. {
            let found = index.parse() == Ok(at);
            let more = match found {
                true => sequence.next_element_seed(Find { steps: rest, ..self })?,
                false => sequence.next_element()?.map(|IgnoredAny| ()),
            };
            if more.is_none() {
                break;
            }
        }
        Ok(())
    }
}

/// Compares a key with this name; fails if it is the wanted one.
struct Key<'a> {
    name: &'a str,
    last: bool,
}

impl<'de> DeserializeSeed<'de> for Key<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<bool, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl Visitor<'_> for Key<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a key")
    }

    fn visit_str<E: serde::de::Error>(self, key: &str) -> Result<bool, E> {
        match (key == self.name, self.last) {
            (true, true) => Err(E::custom("found")),
            (matches, _) => Ok(matches),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_found_where_it_stands() {
        let text =
            "# first\nnode:\n  name: a\nlisteners:\n  - url: a\n  - { url: b,\n      extra: c }\nadmin: {listen: x}\n";
        for (path, line) in [
            ("node", 2),
            ("node.name", 3),
            ("listeners[0].url", 5),
            ("listeners[1].url", 6),
            ("listeners[1].extra", 7),
            ("admin.listen", 8),
            // Not written: what is above it.
            ("node.workers", 2),
            ("listeners[7].url", 4),
        ] {
            assert_eq!(line_of(text, path), Some(line), "{path}");
        }
        assert_eq!(line_of(text, "nothing"), None);
    }
}
