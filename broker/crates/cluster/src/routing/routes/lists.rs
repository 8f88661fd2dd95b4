//! The filters of one node or shard, as this node knows them. When their owner announces all of them, they are replaced part by
//! part, in the order of the filters: what has not changed is never withdrawn, and no list is too long for one turn.

use std::sync::Arc;

use mqtt_model::filter_set::{Digest, FilterSet};
use mqtt_shard::limits::ROUTE_CHANGES_MAX;

#[derive(Default)]
pub(super) struct RouteList {
    filters: FilterSet,
    extent: Extent,
}

/// How much of a list its owner has announced.
#[derive(Default)]
enum Extent {
    #[default]
    Whole,
    /// Filters up to this one; those behind it are what was known before.
    To(Option<Arc<str>>),
}

impl RouteList {
    /// The owner is about to announce the list from its beginning.
    pub(super) fn begin(&mut self) {
        self.extent = Extent::To(None);
    }

    /// Takes the digest of the owner's list. True if this is the same list; otherwise the owner has to announce it.
    pub(super) fn confirm(&mut self, digest: Digest) -> bool {
        self.extent = if self.digest() == digest { Extent::Whole } else { Extent::To(None) };
        self.is_whole()
    }

    pub(super) fn digest(&self) -> Digest {
        self.filters.digest()
    }

    /// Whether no announcement is in flight.
    pub(super) fn is_whole(&self) -> bool {
        matches!(self.extent, Extent::Whole)
    }

    /// Whether some filters of an announcement have come, and more have to follow.
    pub(super) fn is_begun(&self) -> bool {
        matches!(self.extent, Extent::To(Some(_)))
    }

    /// Removes some of the filters; whether they were the last.
    pub(super) fn forget_some(&mut self, tell: impl FnMut(&Arc<str>, bool)) -> bool {
        self.begin();
        self.replace(&[], true, tell)
    }

    /// Adds or removes a filter; whether that is a change.
    pub(super) fn change(&mut self, filter: &str, wanted: bool) -> bool {
        if wanted { self.filters.insert(filter) } else { self.filters.remove(filter) }
    }

    /// Replaces what follows the last part, up to the last of `filters`, or to the end of the list. False if there was so much to remove
    /// that the same part has to be replaced again.
    pub(super) fn replace(&mut self, filters: &[Arc<str>], ends: bool, mut tell: impl FnMut(&Arc<str>, bool)) -> bool {
        let after = match &self.extent {
            Extent::Whole => None,
            Extent::To(after) => after.clone(),
        };
        let last = filters.last().cloned().max(after.clone());
        let (mut announced, mut added) = (filters.iter().peekable(), Vec::new());
        let known = self.filters.after(after.as_deref()).take_while(|known| ends || Some(*known) <= last.as_deref());
        let (removed, is_done) = page(known.filter(|known| {
            added.extend(std::iter::from_fn(|| announced.next_if(|filter| ***filter < **known)));
            announced.next_if(|filter| ***filter == **known).is_none()
        }));
        for filter in &removed {
            self.filters.remove(filter);
            tell(filter, false);
        }
        if !is_done {
            self.extent = Extent::To(after);
            return false;
        }
        for filter in added.into_iter().chain(announced).filter(|filter| self.filters.insert(filter)) {
            tell(filter, true);
        }
        self.extent = if ends { Extent::Whole } else { Extent::To(last) };
        true
    }

    /// The next filters after one of them, as many as one frame should have; whether they are the last.
    pub(super) fn page(&self, after: Option<&str>) -> (Vec<Arc<str>>, bool) {
        page(self.filters.after(after))
    }
}

/// As many of these filters as one frame should have, and whether they are all.
pub(super) fn page<'f>(filters: impl Iterator<Item = &'f str>) -> (Vec<Arc<str>>, bool) {
    let (mut page, mut work) = (Vec::new(), 0);
    for filter in filters {
        if work >= ROUTE_CHANGES_MAX {
            return (page, false);
        }
        work += filter_work(filter);
        page.push(filter.into());
    }
    (page, true)
}

/// What a filter counts for in [`ROUTE_CHANGES_MAX`].
pub(super) fn filter_work(filter: &str) -> usize {
    1 + filter.len() / 64
}
