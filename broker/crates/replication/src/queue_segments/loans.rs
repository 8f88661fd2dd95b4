//! Loans: the segments of a snapshot that a backup or another member is reading. The replica itself may need them no longer, so unlike
//! a pin, a loan gives way before the store refuses publishers.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};

use mqtt_model::queue_segment::SegmentId;
use mqtt_storage::Pressure;

use super::{Pinned, QueueSegments};

/// Segments whose files stay as long as this value does, if the store has room for them.
pub(crate) struct Loan {
    unread_bytes: RefCell<BTreeMap<SegmentId, usize>>,
}

impl Loan {
    pub(crate) fn ids(&self) -> Vec<SegmentId> {
        self.unread_bytes.borrow().keys().copied().collect()
    }

    pub(crate) fn count_read(&self, id: SegmentId, bytes: usize) {
        self.unread_bytes.borrow_mut().entry(id).and_modify(|unread| *unread = unread.saturating_sub(bytes));
    }

    /// A segment is seldom read twice, so those that were read give way first.
    pub(super) fn keeps(&self, id: SegmentId, pressure: Pressure) -> bool {
        self.unread_bytes.borrow().get(&id).is_some_and(|unread| match pressure {
            Pressure::Low | Pressure::Tight => true,
            Pressure::High => *unread > 0,
            Pressure::Critical => false,
        })
    }
}

impl QueueSegments {
    /// Exchanges a reader's handle of a pin for a loan.
    pub(crate) fn lend(&self, pinned: Rc<Pinned>) -> Rc<Loan> {
        let unread_bytes = RefCell::new(pinned.ids().iter().map(|id| (*id, id.bytes as usize)).collect());
        drop(pinned);
        let (loan, mut loans) = (Rc::new(Loan { unread_bytes }), self.loans.borrow_mut());
        loans.retain(|loan| loan.strong_count() > 0);
        loans.push(Rc::downgrade(&loan));
        loan
    }

    pub(super) fn loans(&self) -> Vec<Rc<Loan>> {
        self.loans.borrow().iter().filter_map(Weak::upgrade).collect()
    }

    /// Whether a segment has no file, and the replica needs none.
    pub(crate) fn is_removed(&self, id: SegmentId) -> bool {
        !self.files.has(id) && !self.pins().iter().any(|pin| pin.has(id))
    }
}
