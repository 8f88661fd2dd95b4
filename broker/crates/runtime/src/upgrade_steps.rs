//! The steps that a configuration of the previous release needs. All are found in one run, so that a user learns them before stopping
//! anything.
//!
//! Deliberately absent: the [`Changes`] themselves, which each program lists beside its configuration, and any way to run without a step.

use std::path::Path;

use serde_yaml::Value;

use crate::yaml_limits;
use crate::yaml_lines::line_of;

/// What this release has changed in the configuration of a program.
pub struct Changes<Context: ?Sized + 'static> {
    /// Each removed key, as in `sessions.name`, with what to do. `VALUE` stands for the value that the file has.
    pub removed_keys: &'static [(&'static str, &'static str)],
    /// The changes that no single key shows, such as a default that needs a line.
    pub rules: &'static [Rule<Context>],
}

/// Finds steps in the text of a file, which has none of the removed keys. A text that it cannot parse needs no step.
pub type Rule<Context> = fn(&str, &Context) -> Vec<Step>;

/// One edit of a configuration.
pub struct Step {
    /// The full path of the key, which the file need not have.
    pub key: String,
    /// What is wrong, and the line to write.
    pub remedy: String,
}

/// A file that needs steps.
#[derive(Debug, thiserror::Error)]
#[error("the configuration needs these steps for this release:\n{}", steps.join("\n"))]
pub struct Outdated {
    /// A line for each, with its place.
    pub steps: Vec<String>,
    /// The file without its removed keys, for further checks. Its lines are not those of the file.
    pub rest: String,
}

impl<Context: ?Sized> Changes<Context> {
    /// Checks the `text` of the file at `path`. Other mistakes are left to the program's parser.
    ///
    /// # Errors
    /// If the file needs any step. The message has a line for each.
    pub fn check(&self, path: &Path, text: &str, context: &Context) -> Result<(), Outdated> {
        if yaml_limits::check(text).is_err() {
            return Ok(());
        }
        let mut file: Value = serde_yaml::from_str(text).unwrap_or_default();
        let mut steps = Vec::new();
        for (key, remedy) in self.removed_keys {
            if let Some(value) = remove(&mut file, key) {
                let remedy = remedy.replace("VALUE", &serde_json::to_string(&value).unwrap_or_default());
                steps.push(Step { key: (*key).to_owned(), remedy: format!("this key has been removed; {remedy}") });
            }
        }
        let rest = if steps.is_empty() { text.to_owned() } else { serde_yaml::to_string(&file).unwrap_or_default() };
        steps.extend(self.rules.iter().flat_map(|rule| rule(&rest, context)));
        if steps.is_empty() {
            return Ok(());
        }
        Err(Outdated { steps: steps.iter().map(|step| step.describe(path, text)).collect(), rest })
    }
}

impl Step {
    fn describe(&self, path: &Path, text: &str) -> String {
        let line = line_of(text, &self.key).map(|line| format!(":{line}")).unwrap_or_default();
        format!("{}{line}: {}: {}", path.display(), self.key, self.remedy)
    }
}

fn remove(section: &mut Value, key: &str) -> Option<Value> {
    match key.split_once('.') {
        Some((above, rest)) => remove(section.get_mut(above)?, rest),
        None => section.as_mapping_mut()?.shift_remove(key),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHANGES: Changes<bool> = Changes {
        removed_keys: &[("old", "write `new: VALUE`"), ("section.old", "delete it")],
        rules: &[needs_a_mode],
    };

    /// Like a program's parser, it understands no file with a removed key.
    fn needs_a_mode(text: &str, has_flag: &bool) -> Vec<Step> {
        let is_needed = !has_flag && !text.contains("old") && !text.contains("mode");
        Vec::from_iter(is_needed.then(|| Step { key: "mode".to_owned(), remedy: "write `mode: a`".to_owned() }))
    }

    fn steps(text: &str, has_flag: bool) -> Vec<String> {
        let said = CHANGES.check(Path::new("file"), text, &has_flag).err().map(|error| error.to_string());
        said.unwrap_or_default().lines().skip(1).map(str::to_owned).collect()
    }

    #[test]
    fn removed_keys_hide_neither_each_other_nor_a_rule() {
        assert_eq!(
            steps("old: [1, a]\nsection:\n  kept: 1\n  old:\n", false),
            [
                "file:1: old: this key has been removed; write `new: [1,\"a\"]`",
                "file:4: section.old: this key has been removed; delete it",
                "file: mode: write `mode: a`",
            ]
        );
    }

    #[test]
    fn a_rule_sees_an_empty_file_and_its_context() {
        assert_eq!([steps("", false).len(), steps("", true).len(), steps("mode: a", false).len()], [1, 0, 0]);
    }

    #[test]
    fn other_mistakes_are_left_to_the_parser() {
        let deep = format!("old: {}", "[".repeat(100_000));
        for text in ["other: {old: 1}", "section: [old]", "old", "old: [", &deep] {
            assert_eq!(steps(text, true), [""; 0]);
        }
    }
}
