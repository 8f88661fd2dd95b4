//! Finds out whether an ephemeral session gets a message at QoS 1 or 2 while space is short. Persistent sessions then drop messages of
//! their own for it, which they never do for a subscriber at QoS 0.
//!
//! A route does not tell the QoS of its subscribers, so each worker marks the filters of such receivers for as long as space is short.

use std::sync::Arc;

use mqtt_model::message::{Message, QoS};
use mqtt_model::shared_subscription::shared_filter;

use crate::limits::RECEIVER_MARKS_MAX;
use crate::router::{Mark, Subscriber};
use crate::worker::Core;

impl Core {
    /// Whether an ephemeral session gets this message above QoS 0; false while there is room.
    #[inline]
    pub(crate) fn has_ephemeral_receiver(&mut self, message: &Message) -> bool {
        self.is_space_short && message.qos > QoS::AtMostOnce && self.router.has_marked_receiver(&message.topic)
    }

    /// The marks for this worker's receivers. With too many filters, all of its routes count.
    pub(super) fn marks_of_receivers(&self) -> Vec<Mark> {
        if !self.is_space_short {
            return Vec::new();
        }
        let filters = self.router.filters_with(is_receiver, RECEIVER_MARKS_MAX).unwrap_or_else(|| vec!["#".into()]);
        filters.into_iter().map(Mark::Receiver).collect()
    }

    /// Marks a new subscription ahead of the next tick, so that it counts once its client has the SUBACK.
    pub(crate) fn mark_receiver(&mut self, filter: &Arc<str>, subscriber: &Subscriber) {
        if self.is_space_short && is_receiver(subscriber) && self.router.filter_count() <= RECEIVER_MARKS_MAX {
            self.add_mark(Mark::Receiver(shared_filter(filter).map_or_else(|| filter.clone(), Arc::from)));
        }
    }

    pub(crate) fn set_space_short(&mut self, is_short: bool) {
        self.is_space_short = is_short;
        self.marks_of_receivers().into_iter().for_each(|mark| self.add_mark(mark));
    }
}

fn is_receiver(subscriber: &Subscriber) -> bool {
    !subscriber.persistent && subscriber.qos > QoS::AtMostOnce
}
