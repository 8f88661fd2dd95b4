//! The receivers of a message that leaves a shard through its outboxes: a will, a QoS 2 message of a persistent session, or one
//! whose member of a shared subscription has gone.

use std::sync::Arc;

use mqtt_model::identity::ShardId;
use mqtt_model::message::{Message, QoS};
use mqtt_model::shared_subscription::Member;
use mqtt_shard::bus::{Recipient, Recipients, RouteOwner, SelectionRequest, Targets};
use mqtt_shard::{Destination, Fanout};

use crate::host::io::Io;

/// The receivers of a message, as destinations in the outboxes of shard `own`.
pub(super) fn fanout(io: &Io, own: ShardId, message: &Message, targets: &Targets, members: Recipients) -> Fanout {
    let (mut here, mut destinations) = (false, Vec::new());
    for target in targets {
        match *target {
            // Shards store only messages above QoS 0.
            RouteOwner::Shard(_) if message.qos == QoS::AtMostOnce => {}
            RouteOwner::Shard(shard) if shard == own => here = true,
            // The routes of a node without a link are unknown anyway.
            owner => destinations.extend(destination(io, owner)),
        }
    }
    if message.retain {
        // From the outbox, even to its own shard, the message carries its connection's epoch.
        destinations.extend(io.shard_of_topic(&message.topic).map(Destination::RetainedShard));
    }
    let recipients = members.into_iter().map(|member| member_copy(io, own, member)).collect();
    Fanout { here, destinations, recipients }
}

/// The entry of [`Fanout::recipients`] for a member. If the member has gone, its shard finds another.
pub(super) fn member_copy(io: &Io, own: ShardId, member: Recipient) -> (Option<Destination>, Arc<str>) {
    (member_destination(io, &member).filter(|_| member.owner != RouteOwner::Shard(own)), member.text)
}

/// The destination in an outbox for the owner of a route.
pub(super) fn destination(io: &Io, owner: RouteOwner) -> Option<Destination> {
    match owner {
        RouteOwner::Shard(shard) => Some(Destination::Shard(shard)),
        RouteOwner::Node(node) => io.last_linked(node).map(Destination::Node),
        RouteOwner::Worker(_) => None,
    }
}

/// The destination in an outbox for a member of a shared subscription.
pub(super) fn member_destination(io: &Io, member: &Recipient) -> Option<Destination> {
    let to = destination(io, member.owner)?;
    if member.fallback.is_some() { to.run().map(Destination::LeaseHolder) } else { Some(to) }
}

/// The request for another member for a message. A worker chooses, since workers know all members.
pub(super) fn selection_request(message: &Message, connected_only: bool) -> SelectionRequest {
    let recipient = message.recipient.as_deref().unwrap_or_default();
    SelectionRequest {
        subscription: Member::parse(recipient).map_or("", |member| member.subscription).into(),
        topic: message.topic.clone(),
        publisher: message.publisher.clone(),
        qos: message.qos,
        connected_only,
        unless_connected: None,
    }
}
