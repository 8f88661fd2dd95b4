//! The setting `quotas`, and the search for the quota of a name. The doc comments of [`Quota`] are text of the configuration reference.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::limits::{QUOTA_NAME_BYTES_MAX, QUOTA_PREFIX_BYTES_MAX, QUOTA_PREFIXES_MAX, QUOTAS_MAX, UNLIMITED};
use crate::queue_policy::{PolicyError, wrong};

/// A limit on what some sessions, message queues and retained messages store together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Quota {
    /// Name of the quota in metrics, findings and the log: up to 63 letters, digits, `-`, `_` and `.`.
    /// Default: required.
    /// Reload: yes.
    pub name: String,
    /// What it may store in the whole cluster, counted for one replica.
    /// Default: required.
    /// Range: 1 to 1000000000000000.
    /// Reload: yes.
    pub bytes_max: u64,
    /// The queues of the persistent sessions whose client id begins with one of these count.
    /// Default: none.
    /// Reload: yes.
    #[serde(default)]
    pub client_id_prefixes: Vec<String>,
    /// The message queues whose name begins with one of these count, with their history.
    /// Default: none.
    /// Reload: yes.
    #[serde(default)]
    pub queue_prefixes: Vec<String>,
    /// The retained messages whose topic begins with one of these count. A prefix is plain text, without wildcards.
    /// Default: none.
    /// Reload: yes.
    #[serde(default)]
    pub topic_prefixes: Vec<String>,
}

/// All quotas. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, derive_more::Deref)]
#[deref(forward)]
pub struct Quotas(Arc<[Quota]>);

/// The prefixes of one kind with the numbers of their quotas, in order. None begins with another.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Prefixes(Vec<(Box<str>, usize)>);

/// Selects the prefixes of one kind.
type Kind = fn(&Quota) -> &Vec<String>;

const KINDS: [(&str, Kind); 3] = [
    ("client_id_prefixes", |quota| &quota.client_id_prefixes),
    ("queue_prefixes", |quota| &quota.queue_prefixes),
    ("topic_prefixes", |quota| &quota.topic_prefixes),
];

impl Quotas {
    /// Checks all values.
    ///
    /// # Errors
    /// The first wrong value.
    pub fn new(quotas: Vec<Quota>) -> Result<Quotas, PolicyError> {
        let too_many = |value, remedy| Err(PolicyError { key: "quotas".into(), value, remedy });
        if quotas.len() > QUOTAS_MAX {
            return too_many(quotas.len().to_string(), format!("list at most {QUOTAS_MAX} quotas"));
        }
        let prefixes: usize = quotas.iter().map(Quota::prefixes).sum();
        if prefixes > QUOTA_PREFIXES_MAX {
            return too_many(format!("{prefixes} prefixes"), format!("list at most {QUOTA_PREFIXES_MAX} in all"));
        }
        for (number, quota) in quotas.iter().enumerate() {
            let path = format!("quotas[{number}]");
            quota.check(&path)?;
            if quotas.iter().take(number).any(|earlier| earlier.name == quota.name) {
                wrong(&path, "name", &quota.name, "give each quota a name of its own")?;
            }
        }
        KINDS.into_iter().try_for_each(|(key, kind)| check_overlap(&quotas, key, kind))?;
        Ok(Quotas(quotas.into()))
    }

    /// Whether one is a clone of the other.
    pub fn is_same(&self, other: &Quotas) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// The index of the quota with this name.
    pub fn number_of(&self, name: &str) -> Option<usize> {
        self.iter().position(|quota| quota.name == name)
    }

    /// Whether everything counts for the same number under both.
    pub(super) fn counts_like(&self, other: &Quotas) -> bool {
        let is_alike = |(one, other)| KINDS.iter().all(|(_, kind)| kind(one) == kind(other));
        self.len() == other.len() && self.iter().zip(other.iter()).all(is_alike)
    }
}

impl Quota {
    fn prefixes(&self) -> usize {
        KINDS.iter().map(|(_, kind)| kind(self).len()).sum()
    }

    fn check(&self, path: &str) -> Result<(), PolicyError> {
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
        if !(1..=QUOTA_NAME_BYTES_MAX).contains(&self.name.len()) || !self.name.chars().all(is_plain) {
            let remedy = format!("use 1 to {QUOTA_NAME_BYTES_MAX} letters, digits, '-', '_' and '.'");
            return wrong(path, "name", &self.name, &remedy);
        }
        if !(1..=UNLIMITED).contains(&self.bytes_max) {
            return wrong(path, "bytes_max", self.bytes_max, &format!("choose from 1 to {UNLIMITED}"));
        }
        if self.prefixes() == 0 {
            let remedy = "the quota has no prefix; set client_id_prefixes, queue_prefixes or topic_prefixes";
            return wrong(path, "name", &self.name, remedy);
        }
        for (key, kind) in KINDS {
            if let Some(prefix) = kind(self).iter().find(|prefix| !(1..=QUOTA_PREFIX_BYTES_MAX).contains(&prefix.len()))
            {
                return wrong(path, key, format!("{prefix:?}"), &format!("use 1 to {QUOTA_PREFIX_BYTES_MAX} bytes"));
            }
        }
        match self.topic_prefixes.iter().find(|prefix| prefix.contains(['+', '#'])) {
            Some(prefix) => {
                wrong(path, "topic_prefixes", prefix, "write the beginning of the topics without wildcards")
            }
            None => Ok(()),
        }
    }
}

impl Prefixes {
    pub(super) fn of(quotas: &[Quota], kind: Kind) -> Prefixes {
        let mut all = sorted(quotas, kind);
        all.dedup_by(|(longer, _), (shorter, _)| longer.starts_with(*shorter));
        Prefixes(all.into_iter().map(|(prefix, number)| (prefix.into(), number)).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of the quota to which a name belongs.
    #[inline]
    pub(super) fn number_of(&self, name: &str) -> Option<usize> {
        let (prefix, number) = self.0.get(self.0.partition_point(|(prefix, _)| **prefix <= *name).checked_sub(1)?)?;
        name.starts_with(&**prefix).then_some(*number)
    }
}

/// The prefixes of a kind with the numbers of their quotas. Those that begin with one follow it directly.
fn sorted(quotas: &[Quota], kind: Kind) -> Vec<(&str, usize)> {
    let numbered = quotas.iter().enumerate();
    let mut all: Vec<_> =
        numbered.flat_map(|(number, quota)| kind(quota).iter().map(move |prefix| (prefix.as_str(), number))).collect();
    all.sort_unstable();
    all
}

fn check_overlap(quotas: &[Quota], key: &str, kind: Kind) -> Result<(), PolicyError> {
    let mut outer: Option<(&str, usize)> = None;
    for (prefix, number) in sorted(quotas, kind) {
        match outer.filter(|(outer, _)| prefix.starts_with(outer)) {
            None => outer = Some((prefix, number)),
            Some((_, other)) if other == number => {}
            Some((outer, other)) => {
                let name = &quotas[other].name;
                let remedy = format!("it overlaps {outer} of the quota {name}; nothing may count for two quotas");
                return wrong(&format!("quotas[{number}]"), key, prefix, &remedy);
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quota(name: &str, topics: &[&str]) -> Quota {
        let topic_prefixes = topics.iter().map(ToString::to_string).collect();
        Quota { name: name.into(), bytes_max: 1, topic_prefixes, ..Quota::default() }
    }

    #[test]
    fn a_name_belongs_to_the_quota_with_its_prefix() {
        let quotas = Quotas::new(vec![quota("one", &["b/x/", "b/", "d"]), quota("two", &["c/"])]).unwrap();
        let prefixes = Prefixes::of(&quotas, |quota| &quota.topic_prefixes);
        let numbers = ["a", "b", "b/", "b/y", "c/1", "c0", "dd", "e"].map(|topic| prefixes.number_of(topic));
        assert_eq!(numbers, [None, None, Some(0), Some(0), Some(1), None, Some(0), None]);
    }

    #[test]
    fn a_wrong_quota_is_named_with_its_remedy() {
        let many = |count: usize| Vec::from_iter((0..count).map(|at| quota(&at.to_string(), &[&format!("{at}/")])));
        assert!(Quotas::new(many(QUOTAS_MAX)).is_ok());
        for (quotas, words) in [
            (many(QUOTAS_MAX + 1), "quotas: 257: list at most 256"),
            (vec![quota("a", &["a"; QUOTA_PREFIXES_MAX + 1])], "quotas: 4097 prefixes: list at most 4096"),
            (vec![quota("a", &["a"]), quota("a", &["b"])], "quotas[1].name: a: give each"),
            (vec![quota("a b", &["a"])], "letters"),
            (vec![quota("a", &[])], "no prefix"),
            (vec![quota("a", &[""])], "quotas[0].topic_prefixes: \"\": use 1 to 256"),
            (vec![quota("a", &["a/#"])], "without wildcards"),
            (vec![Quota { bytes_max: 0, ..quota("a", &["a"]) }], "bytes_max: 0: choose"),
            (
                vec![quota("a", &["t/", "t/a"]), quota("b", &["t/b"])],
                "[1].topic_prefixes: t/b: it overlaps t/ of the quota a",
            ),
            (vec![quota("a", &["t/"]), quota("b", &["t/"])], "overlaps"),
        ] {
            let error = Quotas::new(quotas).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
