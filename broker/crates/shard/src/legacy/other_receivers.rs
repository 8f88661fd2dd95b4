//! Dropping for other receivers, in cluster version 7: a queue that may drop, and may not grow, makes room for a message that another
//! receiver takes. Only nodes of release 0.6 name such a receiver in their commands, and only their leaders turn this rule on.

use std::sync::Arc;

use mqtt_model::cluster_version::ClusterVersion;
use serde::{Deserialize, Serialize};

use crate::legacy::Capabilities;
use crate::queue_policy::Overflow;
use crate::space::{NoRoom, Space};
use crate::state_machine::Shard;

/// A receiver in another shard that takes a message at QoS 1 or 2. The default is one that no limit stops.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtherReceiver {
    /// The size of its queue with the message.
    queue_bytes: u64,
    user: Option<Arc<str>>,
}

/// What the sessions of a shard that were checked so far will do with a message.
pub(crate) struct ReceiverSearch {
    /// One of them takes it, or a receiver in another shard does.
    has_receiver: bool,
    /// One that may not drop has no room for it, so its publisher is refused in any case.
    is_refused: bool,
    /// The policy of some sessions is to refuse.
    may_be_refused: bool,
    /// The message is of QoS 2, and has several receivers.
    pub is_all_or_none: bool,
}

impl ReceiverSearch {
    /// `None` unless the shard drops for other receivers.
    pub(crate) fn begin(shard: &Shard, others_receive: bool, is_all_or_none: bool) -> Option<ReceiverSearch> {
        let policy = shard.queues.policy();
        shard.space.drops_for_others(Overflow::DropOldest, shard.step.version).then(|| {
            let mut overflows = policy.classes.iter().filter_map(|class| class.overflow).chain([policy.overflow]);
            let may_be_refused = overflows.any(|overflow| overflow == Overflow::Refuse);
            ReceiverSearch { has_receiver: others_receive, is_refused: false, may_be_refused, is_all_or_none }
        })
    }

    /// Checks a session for a message of this size. Nobody loses a message for the sake of a forgotten one.
    pub(crate) fn add(&mut self, shard: &Shard, client_id: &str, bytes: usize) {
        let Some(session) = shard.sessions.get(client_id).filter(|of| shard.forgotten_since_ms(of).is_none()) else {
            return;
        };
        let policy = shard.queues.policy().limits(session.class);
        match shard.find_room(client_id, bytes) {
            Err((NoRoom::Refused, _)) => self.is_refused |= policy.overflow == Overflow::Refuse,
            Err((NoRoom::Overflow(_), _)) => {}
            Ok(_) => self.has_receiver |= policy.overflow == Overflow::DropOldest || !policy.is_full(session, bytes),
        }
    }

    /// Whether no further session can change the result.
    pub(crate) fn is_over(&self) -> bool {
        self.is_refused || (self.has_receiver && !self.may_be_refused)
    }

    pub(crate) fn is_refused(&self) -> bool {
        self.is_refused
    }

    pub(crate) fn is_received(&self) -> bool {
        self.has_receiver && !self.is_refused
    }
}

impl Space {
    /// Whether a queue that may not grow loses messages itself, instead of failing one that others receive.
    pub(crate) fn drops_for_others(&self, overflow: Overflow, version: ClusterVersion) -> bool {
        let is_on = version.has_other_receivers()
            && self.absences.settings.is_none_or(|settings| settings.drops_for_other_receivers);
        overflow != Overflow::Refuse && is_on
    }

    /// Whether a receiver in another shard has room, as far as the limits of this one tell.
    pub(crate) fn has_room_elsewhere(&self, other: &OtherReceiver) -> bool {
        self.limits().zip(self.holder_limits(None)).is_none_or(|(limits, holders)| {
            other.queue_bytes <= limits.protected_bytes_max
                && other.user.as_ref().is_none_or(|user| !holders.full_users.contains(user))
        })
    }
}
