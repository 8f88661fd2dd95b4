//! Foresees what becomes of a message while space is short: full queues that may drop make room for one that others receive, and
//! lose nothing for one that is refused.

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::ShardId;
use mqtt_model::message::{EncodedMessage, Message, QoS};
use mqtt_shard::bus::{Recipient, RouteOwner};
use mqtt_shard::refusal_cause::Refuser;
use mqtt_shard::space::prospect::{OtherReceiver, Prospect};

use super::Origin;

/// What the replicas of this node say of a message.
#[derive(Default)]
pub(super) struct Forecast {
    /// `None` also while there is room, and if one shard has all receivers.
    pub other_receiver: Option<OtherReceiver>,
    /// The message will be refused, so each repetition would only cost absent sessions in these shards an acknowledged one.
    pub spared: Vec<ShardId>,
}

impl Origin {
    /// `has_marked_receiver` is what the publisher's worker knows.
    #[inline]
    pub(super) fn forecast(
        &self,
        message: &Message,
        targets: &[RouteOwner],
        members: &[Recipient],
        has_marked_receiver: bool,
    ) -> Forecast {
        let is_needed =
            self.io.is_space_short.get() && message.qos > QoS::AtMostOnce && !faults::has(Bug::IgnoreOtherReceivers);
        if is_needed { self.ask_replicas(message, targets, members, has_marked_receiver) } else { Forecast::default() }
    }

    #[cold]
    fn ask_replicas(
        &self,
        message: &Message,
        targets: &[RouteOwner],
        members: &[Recipient],
        has_marked_receiver: bool,
    ) -> Forecast {
        let of_sessions = targets.iter().filter_map(|target| Some((shard_of(*target)?, Refuser::Sessions)));
        let of_members =
            members.iter().filter_map(|member| Some((shard_of(member.owner)?, Refuser::Recipient(&member.text))));
        let holders = Vec::from_iter(of_sessions.chain(of_members));
        if holders.len() + usize::from(has_marked_receiver) < 2 {
            return Forecast::default();
        }
        let retained =
            self.io.shard_of_topic(&message.topic).filter(|_| message.retain).map(|shard| (shard, Refuser::Retained));
        let encoded = EncodedMessage::from(message);
        let mut prospect = if has_marked_receiver { Prospect::received() } else { Prospect::default() };
        let mut spared = Vec::new();
        for (shard, holders) in holders.into_iter().chain(retained) {
            let bytes_in_flight = self.streams.get(&shard).map_or(0, |stream| stream.message_bytes());
            let is_of_sessions = matches!(holders, Refuser::Sessions);
            let of_holders = match (self.replicas.group(shard), holders) {
                (Some(group), _) => group.with(|state| state.prospect(holders, &encoded, bytes_in_flight)),
                (None, Refuser::Retained) => Prospect::default(),
                // Without a replica, nothing rules out a reader.
                (None, _) => Prospect::received(),
            };
            spared.extend((is_of_sessions && of_holders.only_displaces()).then_some(shard));
            prospect.add(of_holders);
        }
        spared.retain(|_| prospect.is_refused());
        Forecast { other_receiver: prospect.into_receiver(), spared }
    }
}

fn shard_of(owner: RouteOwner) -> Option<ShardId> {
    if let RouteOwner::Shard(shard) = owner { Some(shard) } else { None }
}
