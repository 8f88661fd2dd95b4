//! How namespaces share a bound of the broker, such as its number of queues. Pure.
//!
//! Half of the bound is reserved, in equal parts for each confined namespace and for all others together. A confined namespace may take
//! anything but what the others have not used of their parts.

use std::collections::BTreeMap;

use crate::resources::Auth;

/// A bound, and who uses how much of it.
pub(crate) struct Shares<'a> {
    bound: usize,
    used: usize,
    /// By confined namespace; `None` stands for all others.
    used_by: BTreeMap<Option<&'a str>, usize>,
}

/// Why something does not fit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shortage {
    /// The broker has no room.
    Bound,
    /// The rest is reserved for other namespaces.
    Share,
}

impl<'a> Shares<'a> {
    pub(crate) fn new(bound: usize, auth: &'a Auth) -> Self {
        let confined = auth.confined_namespaces.iter().map(|confined| Some(confined.name.as_str()));
        Self { bound, used: 0, used_by: confined.chain([None]).map(|namespace| (namespace, 0)).collect() }
    }

    /// Counts what a namespace has, also beyond its share.
    pub(crate) fn add(&mut self, namespace: &str, amount: usize) {
        self.used += amount;
        *self.used_by.entry(self.holder(namespace)).or_default() += amount;
    }

    pub(crate) fn is_within_bound(&self, amount: usize) -> bool {
        self.used + amount <= self.bound
    }

    /// Fails unless a namespace may take so much more.
    pub(crate) fn admit(&self, namespace: &str, amount: usize) -> Result<(), Shortage> {
        if !self.is_within_bound(amount) {
            return Err(Shortage::Bound);
        }
        let holder = self.holder(namespace);
        // Amounts are multiplied by the number of parts, since a part need not be a whole number.
        let parts = 2 * self.used_by.len();
        let others = self.used_by.iter().filter(|(other, _)| **other != holder);
        let reserved: usize = others.map(|(_, used)| self.bound.saturating_sub(used * parts)).sum();
        let is_reserved_for_it = self.used_by[&holder] + amount <= self.bound.div_ceil(parts);
        let fits = holder.is_none()
            || amount == 0
            || is_reserved_for_it
            || (self.used + amount) * parts + reserved <= self.bound * parts;
        if fits { Ok(()) } else { Err(Shortage::Share) }
    }

    fn holder(&self, namespace: &str) -> Option<&'a str> {
        self.used_by.keys().copied().flatten().find(|confined| *confined == namespace)
    }
}

/// Says that a namespace has its share of these things of a broker.
pub(crate) fn used_up(namespace: &str, things: &str, broker: &str) -> String {
    format!(
        "namespace {namespace} has used up its share of the {things} of {broker}, and the rest is reserved for others"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resources::ConfinedNamespace;

    /// How many of 128 each namespace gets when they take all that they can, in turn.
    fn taken(confined: usize, takers: &[&str]) -> Vec<usize> {
        let team = |number| ConfinedNamespace { name: format!("t{number}"), ..ConfinedNamespace::default() };
        let auth = Auth { confined_namespaces: (0..confined).map(team).collect(), ..Auth::default() };
        let mut shares = Shares::new(128, &auth);
        let take_all = |namespace: &&str| {
            std::iter::from_fn(|| shares.admit(namespace, 1).ok().map(|()| shares.add(namespace, 1))).count()
        };
        takers.iter().map(take_all).collect()
    }

    #[test]
    fn a_greedy_namespace_leaves_each_other_one_its_part() {
        assert_eq!(taken(0, &["platform"]), [128]);
        assert_eq!(taken(1, &["t0", "platform"]), [96, 32]);
        assert_eq!(taken(3, &["t0", "t1", "t2", "platform"]), [80, 16, 16, 16]);
        assert_eq!(taken(100, &["t0", "t1", "t2", "t99"]), [64, 1, 1, 1]);
    }
}
