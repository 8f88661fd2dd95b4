//! Decides which publishers wait for a client with a long backlog, and until when.
//!
//! A publisher waits only if it has a real share of the backlog. The share that is allowed shrinks as the backlog grows, so any number
//! of publishers together stay within a budget. A delayed acknowledgement is released when the client has taken twice as much as its
//! message has added: publishers continue at the client's pace while the backlog shrinks, and do not wait until all of it is taken.

use std::rc::Rc;
use std::sync::Arc;

use mqtt_model::flow::{Amount, FairShare};
use mqtt_model::message::Message;
use mqtt_runtime::pacing::PacingAccount;

use super::{BacklogBounds, Held, Waiting, waiting_bytes};

/// Messages that are acknowledged before the client has them may take so many times the limits: half of the stretched limits, whose
/// other half is for the messages in the windows of waiting publishers.
const BUDGET_FACTOR: usize = BacklogBounds::STRETCH / 2;
/// A publisher waits if it has one of so many parts of the unused budget: at first about a quarter of the limits.
const SHARE_PARTS: usize = 32;

/// The account of the messages above QoS 0 in one backlog.
#[derive(Debug, Default)]
pub(super) struct Pacing {
    /// The waiting messages of each publisher.
    shares: FairShare<Arc<str>>,
    /// The client takes what leaves the backlog, and owes what is published while acknowledgements are delayed.
    account: PacingAccount<Delayed>,
    /// The messages of the delayed acknowledgements together.
    delayed_total: Amount,
}

#[derive(Debug)]
struct Delayed {
    message: Message,
    size: Amount,
    _held: Rc<Held>,
}

impl Pacing {
    /// The account of a backlog that has these messages.
    pub(super) fn of<'w>(waiting: impl Iterator<Item = &'w Waiting>) -> Pacing {
        let mut pacing = Pacing::default();
        waiting.for_each(|waiting| pacing.add(waiting));
        pacing
    }

    /// Counts a message that enters the backlog.
    pub(super) fn add(&mut self, waiting: &Waiting) {
        self.shares.add(waiting.message.publisher.clone(), Amount::item(waiting.bytes()));
    }

    /// Counts a message that leaves the backlog, and releases the acknowledgements that are due.
    pub(super) fn take(&mut self, waiting: &Waiting) {
        let size = Amount::item(waiting.bytes());
        self.shares.subtract(&waiting.message.publisher, size);
        self.account.take(size);
        while let Some(released) = self.account.next_due() {
            self.delayed_total -= released.size;
        }
    }

    /// Charges a message that is about to be added, and keeps `held` if its publisher must wait. A placeholder has the
    /// mean size of its publisher's. With `may_grow`, the budget limits each publisher, but not their sum.
    pub(super) fn charge(
        &mut self,
        message: &Message,
        bounds: BacklogBounds,
        may_grow: bool,
        held: impl FnOnce() -> Rc<Held>,
    ) {
        let (share, waiting) = (self.shares.of(&message.publisher), self.shares.total());
        let size = Amount::item(if message.is_placeholder() {
            share.bytes / share.items.max(1)
        } else {
            waiting_bytes(message)
        });
        let budget = times(Amount { items: bounds.items_max, bytes: bounds.bytes_max }, BUDGET_FACTOR);
        let mut unused = budget;
        if !may_grow {
            let mut acknowledged = waiting;
            acknowledged -= self.delayed_total;
            unused -= acknowledged;
        }
        if !self.account.is_delaying() {
            self.account.settle();
        }
        let weighted = times(share, SHARE_PARTS);
        let is_small = weighted.items < unused.items && weighted.bytes < unused.bytes;
        // A placeholder whose message never enters the backlog takes no room in it, so their number needs a limit of its own.
        if is_small || self.delayed_total.items > waiting.items + 2 * budget.items {
            // The publishers that wait make room for it.
            self.account.owe(size);
            return;
        }
        self.account.owe(times(size, 2));
        // At the latest, the acknowledgement is due when its own message leaves.
        self.account.limit_debt(Amount { items: waiting.items + size.items, bytes: waiting.bytes + size.bytes });
        self.delayed_total += size;
        self.account.delay(Delayed { message: message.clone(), size, _held: held() });
    }

    /// Size of a publisher's waiting messages.
    pub(super) fn share_bytes(&self, publisher: &str) -> usize {
        self.shares.of(publisher).bytes
    }

    /// The messages whose acknowledgements are delayed.
    pub(super) fn delayed(&self) -> impl Iterator<Item = &Message> {
        self.account.delayed().map(|delayed| &delayed.message)
    }

    /// Releases the acknowledgements of some messages.
    pub(super) fn release(&mut self, is_released: impl Fn(&Message) -> bool) {
        self.account.retain(|delayed| {
            let is_released = is_released(&delayed.message);
            if is_released {
                self.delayed_total -= delayed.size;
            }
            !is_released
        });
    }

    /// Releases all acknowledgements.
    pub(super) fn release_all(&mut self) {
        self.account.release_all().for_each(drop);
        self.delayed_total = Amount::default();
    }
}

fn times(amount: Amount, factor: usize) -> Amount {
    Amount { items: amount.items.saturating_mul(factor), bytes: amount.bytes.saturating_mul(factor) }
}

#[cfg(test)]
mod tests {
    use mqtt_model::identity::ConnectionId;
    use mqtt_model::message::{MessageFields, QoS};
    use mqtt_shard::bus::AwaitsTaking;

    use super::super::{Backlog, Identifiers, TakenList};
    use super::*;

    const BOUNDS: BacklogBounds = BacklogBounds { items_max: 1000, bytes_max: 1 << 20 };

    #[derive(Default)]
    struct Subscriber {
        backlog: Backlog,
        released: TakenList,
        may_grow: bool,
    }

    impl Subscriber {
        /// True if the acknowledgement is delayed.
        fn publish(&mut self, publisher: &str, bytes: usize) -> bool {
            let (publisher, payload, qos) = (publisher.into(), vec![0; bytes].into(), QoS::AtLeastOnce);
            let message = Message::new(MessageFields { publisher, payload, qos, ..Default::default() });
            let mut is_delayed = false;
            self.backlog.charge(&message, BOUNDS, self.may_grow, || {
                is_delayed = true;
                Held::new(AwaitsTaking::Worker { connection: ConnectionId::default(), token: 0 }, self.released.clone())
            });
            let waiting = Waiting { message, qos, retain: false, identifiers: Identifiers::new(), lease: None };
            assert!(self.backlog.push(waiting, BOUNDS, &mut 0).1.is_none());
            is_delayed
        }

        /// Returns the number of acknowledgements that this releases.
        fn take(&mut self, count: usize) -> usize {
            (0..count).for_each(|_| drop(self.backlog.pop(true).unwrap()));
            self.released.take().len()
        }
    }

    #[test]
    fn k13_only_a_publisher_with_a_share_of_the_backlog_waits() {
        for (bytes, allowed) in [(1, 243), (100_000, 3)] {
            let mut subscriber = Subscriber::default();
            assert_eq!((0..).take_while(|_| !subscriber.publish("bulk", bytes)).count(), allowed);
            assert!((0..100).all(|_| subscriber.publish("bulk", bytes)));
            assert!(!subscriber.publish("door", 1) && !subscriber.publish("camera", 500_000));
        }
    }

    #[test]
    fn a_publisher_continues_at_half_of_the_pace_of_the_client_and_makes_room_for_the_others() {
        let mut subscriber = Subscriber::default();
        while !subscriber.publish("bulk", 1) {}
        assert!(!subscriber.publish("door", 1) && subscriber.publish("bulk", 1));
        assert_eq!([1, 1, 2, 1].map(|count| subscriber.take(count)), [0, 1, 0, 1]);
    }

    #[test]
    fn an_acknowledgement_waits_no_longer_than_its_message() {
        let mut subscriber = Subscriber::default();
        let delayed = (0..1000).filter(|_| subscriber.publish("bulk", 1)).count();
        assert_eq!(subscriber.take(999), delayed - 1);
        assert_eq!(subscriber.take(1), 1);
    }

    #[test]
    fn k9_any_number_of_publishers_stay_within_the_budget() {
        for (bytes, most) in [(1, 8000), (100_000, 84)] {
            let mut subscriber = Subscriber::default();
            assert_eq!((0..).take_while(|number| !subscriber.publish(&number.to_string(), bytes)).count(), most);
            subscriber.may_grow = true;
            assert!(!subscriber.publish("one more", bytes));
        }
    }
}
