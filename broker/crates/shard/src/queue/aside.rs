//! The messages of a session that are set aside, because its client may not read them: `docs/internals/suspensions.md`.
//!
//! Within one topic, the messages in the head of the queue are the oldest, those here come next, and those in the backlog are the newest.
//! Unless a [return](Aside::is_returning) is under way, none of those here is readable.
//!
//! Deliberately absent: the rights. `sorting` gets them from its caller.

pub(crate) mod discarding;
pub(crate) mod sorting;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use mqtt_model::flow::Amount;
use mqtt_model::message::QoS;
use mqtt_model::sparse::EmptyValue;
use serde::{Deserialize, Serialize};

use crate::backlog::{Backlog, BacklogRecord};
use crate::command::Delivery;
use crate::limits;
use crate::queue::stored::Stored;
use crate::queue::{Queued, QueuedRecord};

/// Each message has a *place*. Those of the front spread from here in both directions, far above all queue numbers and offsets.
const FRONT_PLACE: u64 = 3 << 58;
/// The first offset of the backlog, above all places of the front.
const BACKLOG_PLACE: u64 = 1 << 60;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Aside {
    /// The oldest messages, in memory: those that have had a number, commands, and those that other members of a shared subscription may get next.
    front: BTreeMap<u64, Held>,
    /// The places that the front has used.
    used: Range<u64>,
    front_amount: Amount,
    /// The part of the front that [may move](Held::may_move).
    movable: Amount,
    /// The packet ids in the front, which no other message gets.
    reserved: BTreeSet<u16>,
    pub(super) backlog: Backlog,
    /// The place from which the search for readable messages goes on.
    returning: Option<u64>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Held {
    pub queued: Queued,
    /// Set if it may have been sent. It is sent again with DUP, under this packet id ([MQTT-4.4.0-1]).
    pub packet_id: Option<u16>,
}

/// The messages in a snapshot.
#[derive(Serialize, Deserialize)]
pub(crate) struct AsideRecord {
    front: Vec<(u64, QueuedRecord, Option<u16>)>,
    used: Range<u64>,
    backlog: BacklogRecord,
    returning: Option<u64>,
}

impl Default for Aside {
    fn default() -> Aside {
        Aside::new()
    }
}

impl EmptyValue for Aside {
    const EMPTY: &'static Self = &Aside::new();
}

impl Held {
    /// Whether another member of a shared subscription may get it ([MQTT-4.8.2-5]).
    fn may_move(&self) -> bool {
        self.queued.message.is_for_one() && !self.needs_release()
    }

    /// Whether the client may be waiting for its PUBREL.
    fn needs_release(&self) -> bool {
        self.packet_id.is_some() && self.queued.qos == QoS::ExactlyOnce
    }
}

impl Aside {
    const fn new() -> Aside {
        Aside {
            front: BTreeMap::new(),
            used: FRONT_PLACE..FRONT_PLACE,
            front_amount: Amount { items: 0, bytes: 0 },
            movable: Amount { items: 0, bytes: 0 },
            reserved: BTreeSet::new(),
            backlog: Backlog::at(BACKLOG_PLACE),
            returning: None,
        }
    }

    #[inline]
    pub(crate) fn amount(&self) -> Amount {
        self.front_amount + self.backlog.amount()
    }

    /// The same without stubs.
    pub(crate) fn waiting(&self) -> Amount {
        let mut waiting = self.amount();
        if self.has_reserved() {
            self.front(0)
                .filter(|(_, held)| held.queued.is_stub())
                .for_each(|(_, stub)| waiting -= stub.queued.amount());
        }
        waiting
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.amount().items == 0
    }

    /// Whether readable messages may be here. Newer ones stay out of the head meanwhile.
    #[inline]
    pub(crate) fn is_returning(&self) -> bool {
        self.returning.is_some()
    }

    /// The messages of the front from a place on.
    pub(crate) fn front(&self, from: u64) -> impl Iterator<Item = (u64, &Held)> {
        self.front.range(from..).map(|(place, held)| (*place, held))
    }

    pub(super) fn front_len(&self) -> usize {
        self.front.len()
    }

    /// Those that other members of a shared subscription may get.
    pub(crate) fn movable(&self) -> impl Iterator<Item = (u64, &Queued)> {
        self.front(0).filter(|(_, held)| held.may_move()).take(self.movable.items).map(|(at, held)| (at, &held.queued))
    }

    pub(crate) fn is_movable(&self, place: u64) -> bool {
        self.front.get(&place).is_some_and(Held::may_move)
    }

    /// Whether it may have a message of a shared subscription.
    pub(crate) fn has_shared(&self) -> bool {
        self.movable.items > 0 || self.backlog.has_addressed()
    }

    pub(super) fn has_reserved(&self) -> bool {
        !self.reserved.is_empty()
    }

    /// Whether the packet id of a queue number is taken.
    #[inline]
    pub(super) fn reserves(&self, number: u64) -> bool {
        self.has_reserved() && self.reserved.contains(&Delivery::packet_id(number))
    }

    /// Whether the front has room for messages of shared subscriptions that are in the backlog. A return would miss them there.
    pub(super) fn wants_movable(&self) -> bool {
        self.backlog.has_addressed()
            && !self.is_returning()
            && self.movable.items < limits::ABSENT_HEAD_ITEMS_MAX
            && self.movable.bytes < limits::RUN_BYTES_MAX
    }

    fn prepend(&mut self, held: Held) {
        self.used.start -= 1;
        self.insert(self.used.start, held);
    }

    fn append_to_front(&mut self, queued: Queued) {
        self.insert(self.used.end, Held { queued, packet_id: None });
        self.used.end += 1;
    }

    pub(super) fn insert(&mut self, place: u64, held: Held) {
        self.front_amount += held.queued.amount();
        if held.may_move() {
            self.movable += held.queued.amount();
        }
        self.reserved.extend(held.packet_id);
        self.front.insert(place, held);
    }

    pub(super) fn remove(&mut self, place: u64) -> Option<Held> {
        let held = self.front.remove(&place)?;
        self.front_amount -= held.queued.amount();
        if held.may_move() {
            self.movable -= held.queued.amount();
        }
        if let Some(packet_id) = held.packet_id {
            self.reserved.remove(&packet_id);
        }
        Some(held)
    }

    /// `place` returns the index of a message. `None` if nothing was ever set aside.
    pub(crate) fn record(&self, place: &mut impl FnMut(&Stored) -> usize) -> Option<AsideRecord> {
        (self.used.start < self.used.end
            || self.backlog.end() > BACKLOG_PLACE
            || !self.is_empty()
            || self.is_returning())
        .then(|| AsideRecord {
            front: self.front(0).map(|(at, held)| (at, held.queued.record(place), held.packet_id)).collect(),
            used: self.used.clone(),
            backlog: self.backlog.record(place),
            returning: self.returning,
        })
    }

    /// Restores the messages of a snapshot; `None` if one is missing.
    pub(crate) fn restored(record: AsideRecord, messages: &[Stored]) -> Option<Aside> {
        let AsideRecord { front, used, backlog, returning } = record;
        let mut aside = Aside { used, backlog: Backlog::restored(backlog, messages)?, returning, ..Aside::new() };
        for (place, queued, packet_id) in front {
            aside.insert(place, Held { queued: Queued::restored(queued, messages)?, packet_id });
        }
        Some(aside)
    }
}
