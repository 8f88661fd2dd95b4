//! Finds out whether a connected client gets a message at QoS 1 or 2 while space is short. Persistent sessions then drop messages of
//! their own for it, which they never do for a subscriber at QoS 0.
//!
//! A route does not tell the QoS of its subscribers, so each worker marks the filters of its ephemeral receivers for as long as space is
//! short. Replicas tell of persistent ones, but may lag, so a new one is marked for some seconds too.

use std::collections::VecDeque;
use std::sync::Arc;

use mqtt_model::message::{Message, QoS};
use mqtt_model::shared_subscription::shared_filter;

use crate::limits::{NEW_RECEIVER_MS, RECEIVER_MARKS_MAX};
use crate::router::{Mark, Subscriber};
use crate::worker::{Core, ticks};

/// What a worker keeps while the queues of a store or a quota may soon have no room.
#[derive(Default)]
pub(crate) struct SpaceShortage {
    /// The filters of new persistent receivers, each with the tick at which its mark ends.
    new_receivers: VecDeque<(u32, Arc<str>)>,
}

impl Core {
    /// Whether a marked receiver gets this message above QoS 0; false while there is room.
    #[inline]
    pub(crate) fn has_marked_receiver(&mut self, message: &Message) -> bool {
        self.space_shortage.is_some()
            && message.qos > QoS::AtMostOnce
            && self.router.has_marked_receiver(&message.topic)
    }

    /// The marks for this worker's receivers. With too many filters, all of its routes count.
    pub(super) fn marks_of_receivers(&mut self) -> Vec<Mark> {
        let now = self.now();
        let Some(SpaceShortage { new_receivers }) = &mut self.space_shortage else { return Vec::new() };
        new_receivers.retain(|(until, _)| now < *until);
        let is_ephemeral_receiver =
            |subscriber: &Subscriber| !subscriber.persistent && subscriber.qos > QoS::AtMostOnce;
        let mut filters =
            self.router.filters_with(is_ephemeral_receiver, RECEIVER_MARKS_MAX).unwrap_or_else(|| vec!["#".into()]);
        filters.extend(new_receivers.iter().map(|(_, filter)| filter.clone()));
        filters.into_iter().map(Mark::Receiver).collect()
    }

    /// Marks a new subscription ahead of the next tick, so that it counts once its client has the SUBACK.
    pub(crate) fn mark_receiver(&mut self, filter: &Arc<str>, subscriber: &Subscriber) {
        let (until, shared) = (self.now() + ticks(NEW_RECEIVER_MS), shared_filter(filter));
        let Some(SpaceShortage { new_receivers }) = &mut self.space_shortage else { return };
        if subscriber.qos == QoS::AtMostOnce || self.router.filter_count().max(new_receivers.len()) > RECEIVER_MARKS_MAX
        {
            return;
        }
        match (subscriber.persistent, shared) {
            // The message may be for another member.
            (true, Some(_)) => return,
            (true, None) => new_receivers.push_back((until, filter.clone())),
            (false, _) => {}
        }
        self.add_mark(Mark::Receiver(shared.map_or_else(|| filter.clone(), Arc::from)));
    }

    pub(crate) fn set_space_short(&mut self, is_short: bool) {
        self.space_shortage = is_short.then(SpaceShortage::default);
        self.marks_of_receivers().into_iter().for_each(|mark| self.add_mark(mark));
    }
}
