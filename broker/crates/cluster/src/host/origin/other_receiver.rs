//! Finds a receiver that takes a message while space is short, so that full queues which may drop do not have it refused.

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::ShardId;
use mqtt_model::message::{EncodedMessage, Message, QoS};
use mqtt_shard::bus::{Recipient, RouteOwner};
use mqtt_shard::refusal_cause::Refuser;
use mqtt_shard::space::prospect::{OtherReceiver, Prospect};

use super::Origin;

impl Origin {
    /// `None` also while there is room, and if one shard has all receivers. `has_marked_receiver` is what the publisher's
    /// worker knows.
    #[inline]
    pub(super) fn other_receiver(
        &self,
        message: &Message,
        targets: &[RouteOwner],
        members: &[Recipient],
        has_marked_receiver: bool,
    ) -> Option<OtherReceiver> {
        let is_needed =
            self.io.is_space_short.get() && message.qos > QoS::AtMostOnce && !faults::has(Bug::IgnoreOtherReceivers);
        if is_needed { self.ask_replicas(message, targets, members, has_marked_receiver) } else { None }
    }

    #[cold]
    fn ask_replicas(
        &self,
        message: &Message,
        targets: &[RouteOwner],
        members: &[Recipient],
        has_marked_receiver: bool,
    ) -> Option<OtherReceiver> {
        let of_sessions = targets.iter().filter_map(|target| Some((shard_of(*target)?, Refuser::Sessions)));
        let of_members =
            members.iter().filter_map(|member| Some((shard_of(member.owner)?, Refuser::Recipient(&member.text))));
        let holders = Vec::from_iter(of_sessions.chain(of_members));
        if holders.len() + usize::from(has_marked_receiver) < 2 {
            return None;
        }
        let retained =
            self.io.shard_of_topic(&message.topic).filter(|_| message.retain).map(|shard| (shard, Refuser::Retained));
        let encoded = EncodedMessage::from(message);
        let mut prospect = if has_marked_receiver { Prospect::received() } else { Prospect::default() };
        for (shard, holders) in holders.into_iter().chain(retained) {
            let bytes_in_flight = self.streams.get(&shard).map_or(0, |stream| stream.message_bytes());
            prospect.add(match (self.replicas.group(shard), holders) {
                (Some(group), _) => group.with(|state| state.prospect(holders, &encoded, bytes_in_flight)),
                (None, Refuser::Retained) => Prospect::default(),
                // Without a replica, nothing rules out a reader.
                (None, _) => Prospect::received(),
            });
        }
        prospect.into_receiver()
    }
}

fn shard_of(owner: RouteOwner) -> Option<ShardId> {
    if let RouteOwner::Shard(shard) = owner { Some(shard) } else { None }
}
