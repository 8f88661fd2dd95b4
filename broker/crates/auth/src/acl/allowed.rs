//! The filters that sources have allowed to one connection, as read rules.

use std::sync::Arc;

use super::rule::{covers, overlaps};

/// The filters, sorted, so that one without wildcards is found at once.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AllowedFilters(Vec<Allowed>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Allowed {
    filter: Box<str>,
    is_topic: bool,
    exceptions: Box<[Exception]>,
}

/// A rule about a part of a filter, which stands before the rule that allows all of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Exception {
    pub allows: bool,
    pub filter: Box<str>,
    /// Names the source and the rule for administrators.
    pub source: Option<Arc<str>>,
    pub rule: Arc<str>,
}

impl AllowedFilters {
    pub(crate) fn insert(&mut self, filter: &str, exceptions: &[Exception]) {
        let allowed =
            Allowed { filter: filter.into(), is_topic: !filter.contains(['+', '#']), exceptions: exceptions.into() };
        match self.position(allowed.is_topic, filter) {
            Ok(at) => self.0[at] = allowed,
            Err(at) => self.0.insert(at, allowed),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a source has allowed this very filter.
    pub(super) fn contains(&self, filter: &str) -> bool {
        self.position(!filter.contains(['+', '#']), filter).is_ok()
    }

    /// Whether all that a topic or filter matches may be read.
    pub(super) fn cover(&self, asked: &str) -> bool {
        let wide =
            self.0.iter().take_while(|allowed| !allowed.is_topic).filter(|allowed| covers(&allowed.filter, asked));
        let applies =
            |rule: &&Exception| if rule.allows { covers(&rule.filter, asked) } else { overlaps(&rule.filter, asked) };
        let exact = self.position(true, asked).ok().map(|at| &self.0[at]);
        exact
            .into_iter()
            .chain(wide)
            .any(|allowed| allowed.exceptions.iter().find(applies).is_none_or(|rule| rule.allows))
    }

    fn position(&self, is_topic: bool, filter: &str) -> Result<usize, usize> {
        self.0.binary_search_by(|allowed| (allowed.is_topic, &*allowed.filter).cmp(&(is_topic, filter)))
    }
}
