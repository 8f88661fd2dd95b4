//! Errors in a configuration: each names the file, the line, the key, the value and the remedy.

use std::fmt::Display;
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;

use mqtt_runtime::upgrade_steps::Outdated;
use mqtt_runtime::yaml_limits::Excess;
use mqtt_runtime::yaml_lines::{line_of, repeated_key};

/// An error in a configuration.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read the configuration file {path}: {error}; check --config")]
    Unreadable {
        /// Path of the file.
        path: String,
        /// The error of the system.
        error: io::Error,
    },
    /// The file is not valid YAML, or has an unknown key, lacks a required one, or has a value of the wrong type.
    #[error("{place}{what}")]
    Malformed {
        /// File and line.
        place: String,
        /// The error, with the allowed names.
        what: String,
    },
    /// It was written for the previous release; the error lists all steps that it needs.
    #[error(transparent)]
    Outdated(Outdated),
    /// The value of a key is invalid.
    #[error("{place}{key}: {value}: {remedy}")]
    Value {
        /// File and line; empty for a flag.
        place: String,
        /// The full path of the key, or the flag.
        key: String,
        /// The value as written.
        value: String,
        /// What to write instead.
        remedy: String,
    },
}

impl ConfigError {
    pub(super) fn value(key: &str, value: impl Display, remedy: &str) -> ConfigError {
        let (key, value) = (key.to_owned(), value.to_string());
        ConfigError::Value { place: String::new(), key, value, remedy: remedy.to_owned() }
    }

    /// A secret cannot be read; `error` has the remedy.
    pub(super) fn of_secret(key: &str, error: &anyhow::Error) -> ConfigError {
        ConfigError::Malformed { place: String::new(), what: format!("{key}: {error}") }
    }

    /// Adds the larger value that the wrong one is part of.
    pub(super) fn about(mut self, whole: &str) -> ConfigError {
        if let ConfigError::Value { value, .. } = &mut self {
            *value = whole.to_owned();
        }
        self
    }

    /// Adds the place in the file, unless a flag has the wrong value.
    pub(super) fn at(mut self, path: &Path, text: &str) -> ConfigError {
        if let ConfigError::Value { place, key, .. } = &mut self
            && !key.starts_with("--")
        {
            *place = written_at(path, line_of(text, key));
        }
        self
    }

    /// The file is too large or too deeply nested to be parsed.
    pub(super) fn excessive(path: &Path, Excess { line, what }: Excess) -> ConfigError {
        ConfigError::Malformed { place: written_at(path, line), what }
    }

    /// Converts an error of the YAML parser.
    pub(super) fn malformed(path: &Path, text: &str, error: &serde_yaml::Error) -> ConfigError {
        let said = error.to_string();
        if let Some((line, what)) = repeated_key(text, &said) {
            return ConfigError::Malformed { place: written_at(path, Some(line)), what };
        }
        // If the message names a second place, which tells what is not closed, keep both.
        let said = match said.split_once(" at line ") {
            Some((what, place)) if !place.contains(" at line ") => what,
            _ => &said,
        };
        // The message begins with the keys above the wrong one, if there are any.
        let above = said.split_once(": ").map(|(above, _)| above).filter(|above| !above.contains([' ', '`']));
        let mut key = above.unwrap_or_default().to_owned();
        let mut what = said.replace("expected u64", "expected a whole number");
        let mut names = said.split('`').skip(1).step_by(2);
        if said.contains("unknown field `")
            && let Some(unknown) = names.next()
        {
            if !key.is_empty() {
                key.push('.');
            }
            key.push_str(unknown);
            if let Some(known) = nearest(unknown, names) {
                what.push_str(&format!("; did you mean `{known}`?"));
            }
        } else if said.starts_with("invalid type") {
            // The parser quotes the whole text, and this may be the wrong file, with secrets in it.
            what = "this is not a configuration, which has lines like `listeners:`; check --config".to_owned();
        } else if said.contains("missing field `") {
            what.push_str("; add it");
        }
        let line = line_of(text, &key).or(error.location().map(|location| location.line()));
        ConfigError::Malformed { place: written_at(path, line), what }
    }
}

/// The number that is `written` for a key, if there is one; an error if it is outside of `range`.
pub(super) fn within<T>(key: &str, written: Option<u64>, range: RangeInclusive<T>) -> Result<Option<T>, ConfigError>
where
    T: TryFrom<u64> + PartialOrd + Display,
{
    let Some(value) = written else { return Ok(None) };
    match T::try_from(value) {
        Ok(number) if range.contains(&number) => Ok(Some(number)),
        _ => Err(ConfigError::value(key, value, &format!("choose from {} to {}", range.start(), range.end()))),
    }
}

fn written_at(path: &Path, line: Option<usize>) -> String {
    match line {
        Some(line) => format!("{}:{line}: ", path.display()),
        None => format!("{}: ", path.display()),
    }
}

/// The known name that is most similar to `unknown`, if one is similar enough.
fn nearest<'a>(unknown: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let (distance, name) = known.map(|name| (strsim::levenshtein(unknown, name), name)).min()?;
    (distance <= 2.max(name.len() / 3)).then_some(name)
}
