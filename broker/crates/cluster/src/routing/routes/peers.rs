//! What one linked node is told, and what it has told and is not gone through yet. Both are in order, and done in steps.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use mqtt_model::encoding::encoded_bytes;
use mqtt_model::filter_set::Digest;
use mqtt_shard::limits::ROUTE_CHANGES_MAX;

use super::exemption::Exemption;
use super::lists::filter_work;
use crate::limits::{LIST_BYTES_MAX, ROUTE_PAGES_IN_FLIGHT_MAX};
use crate::links::frames::{RouteFrame, RouteSource};

/// A linked node.
#[derive(Default)]
pub(super) struct PeerRoutes {
    pub outgoing: Outgoing,
    pub incoming: Incoming,
    /// It is starting, and no request waits for it.
    pub is_exempt: bool,
    /// The same of this node, at the peer.
    pub own_exemption: Exemption,
}

/// The announcements to a peer. Changes go first; a list is sent only while none waits, so each of its pages includes all earlier changes.
#[derive(Default)]
pub(super) struct Outgoing {
    changes: VecDeque<RouteFrame>,
    /// Bytes of changes that the last of these has room for.
    room: usize,
    /// At most one for each source.
    pub transfers: Vec<Transfer>,
    /// The number of the last announcement on this link.
    pub sent: u64,
    /// The last announcement that its workers have applied.
    pub applied: u64,
    /// The last large frame of changes that it was sent.
    last_large: u64,
    /// The numbers of the last pages of lists.
    pages: VecDeque<u64>,
    /// The version of its [`RouteFrame::Sync`], until this node counts it as a member.
    pub sync: Option<u64>,
    /// The same from then on, until the transfers have ended.
    pub synced: Option<u64>,
}

/// A list that a peer does not have for certain.
pub(super) struct Transfer {
    pub source: RouteSource,
    pub stage: Stage,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Stage {
    /// Its digest is to be offered.
    New,
    Offered,
    /// The filters after this one are to be sent.
    Sending(Option<Arc<str>>),
}

/// The announcements of a peer.
#[derive(Default)]
pub(super) struct Incoming {
    /// Those that this node has not gone through.
    pub received: VecDeque<Received>,
    /// Those that some workers have not applied yet.
    pub unapplied: VecDeque<(Announced, Vec<u64>)>,
    /// The lists that it has begun, and whose end is not applied.
    pub lists: BTreeSet<RouteSource>,
}

pub(super) enum Received {
    Frame(RouteFrame),
    Offer { number: u64, source: RouteSource, digest: Digest },
}

#[derive(Clone, Copy)]
pub(super) enum Announced {
    Number(u64),
    /// With this number, the transfer of a list has ended.
    End(u64, RouteSource),
    Synced(u64),
}

impl PeerRoutes {
    /// Begins the transfer of a list, unless that is in progress.
    pub(super) fn announce_list(&mut self, source: RouteSource) {
        if self.outgoing.is_transferring(source) {
            return;
        }
        if source != RouteSource::Node {
            // This tells who leads the shard; the filters may take a while.
            self.outgoing.changes.push_back(RouteFrame::Part { source, filters: Vec::new() });
        }
        self.outgoing.transfers.push(Transfer { source, stage: Stage::New });
    }
}

impl Outgoing {
    pub(super) fn is_transferring(&self, source: RouteSource) -> bool {
        self.transfers.iter().any(|transfer| transfer.source == source)
    }

    pub(super) fn set_stage(&mut self, source: RouteSource, stage: Stage) {
        if let Some(transfer) = self.transfers.iter_mut().find(|transfer| transfer.source == source) {
            transfer.stage = stage;
        }
    }

    pub(super) fn next_number(&mut self) -> u64 {
        self.sent += 1;
        self.sent
    }

    /// The number for another page of a list; `None` until the peer has applied more of the earlier ones.
    pub(super) fn next_page_number(&mut self) -> Option<u64> {
        self.pages.retain(|number| *number > self.applied);
        let number = (self.pages.len() < ROUTE_PAGES_IN_FLIGHT_MAX).then(|| self.next_number())?;
        self.pages.push_back(number);
        Some(number)
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    /// The next frame of changes. A large one waits until the last one is applied: messages on the same link would wait for all of them.
    pub(super) fn next_changes(&mut self) -> Option<RouteFrame> {
        if let RouteFrame::Changes { number, changes, .. } = self.changes.front()?
            && is_large(changes)
        {
            if self.applied < self.last_large {
                return None;
            }
            self.last_large = *number;
        }
        self.changes.pop_front()
    }

    pub(super) fn announce_change(&mut self, source: RouteSource, filter: Arc<str>, wanted: bool) {
        let change = (filter, wanted);
        let bytes = encoded_bytes(&change);
        if let Some(RouteFrame::Changes { source: last, changes, .. }) = self.changes.back_mut()
            && *last == source
            && bytes <= self.room
        {
            self.room -= bytes;
            changes.push(change);
            return;
        }
        self.room = LIST_BYTES_MAX.saturating_sub(bytes);
        let number = self.next_number();
        self.changes.push_back(RouteFrame::Changes { number, source, changes: vec![change] });
    }
}

/// Whether changes take a good part of a turn to apply.
fn is_large(changes: &[(Arc<str>, bool)]) -> bool {
    let mut work = 0;
    changes.iter().any(|(filter, _)| {
        work += filter_work(filter);
        work >= ROUTE_CHANGES_MAX / 4
    })
}
