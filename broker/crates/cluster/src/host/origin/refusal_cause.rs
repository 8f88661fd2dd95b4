//! Finds out why a shard has refused a command: a session or a subscription for memory, or a message for a full queue.

use std::collections::BTreeSet;

use mqtt_model::identity::ShardId;
use mqtt_model::message::EncodedMessage;
use mqtt_model::protocol::ReasonCode;
use mqtt_shard::refusal_cause::{NO_MEMORY, RefusalNote, Refuser, describe, find_full_holder, refuses_only_for_memory};
use mqtt_shard::{Command, Destination, Fanout, FullHolder, Outcome, Refusal};

use super::ReplyTo;
use crate::host::replicas::Replicas;

/// Marks what was refused for memory with [`NO_MEMORY`].
pub(super) fn mark(outcome: &mut Outcome, reply_to: &ReplyTo, shard: ShardId, replicas: &Replicas) {
    let refused = ReasonCode::QUOTA_EXCEEDED.0;
    match (reply_to, &mut *outcome) {
        (ReplyTo::Open(_), Outcome::Refused(Refusal::Share)) if is_memory(shard, replicas) => {
            *outcome = Outcome::Codes(vec![NO_MEMORY]);
        }
        (ReplyTo::Subscribe { .. }, Outcome::Codes(codes))
            if codes.contains(&refused) && is_memory(shard, replicas) =>
        {
            codes.iter_mut().filter(|code| **code == refused).for_each(|code| *code = NO_MEMORY);
        }
        _ => {}
    }
}

fn is_memory(shard: ShardId, replicas: &Replicas) -> bool {
    match replicas.group(shard) {
        Some(group) => group.with(|state| state.is_memory_scarce() || refuses_only_for_memory(state)),
        // Client ids spread evenly, so the shards of this node stand for the others.
        None => {
            let groups = replicas.groups();
            groups.iter().filter(|group| group.with(refuses_only_for_memory)).count() > groups.len() / 2
        }
    }
}

/// Why a shard has no room for the message of a command; `None` on a node without replicas.
pub(super) fn note(command: &Command, shard: ShardId, replicas: &Replicas) -> Option<RefusalNote> {
    let message = message_of(command)?;
    let ask = |(shard, refuser)| {
        let group = replicas.group(shard).or_else(|| replicas.groups().pop())?;
        Some(group.with(|state| describe(state, refuser, &message)))
    };
    // The answer to an exchange does not say which copy was refused.
    let causes = Vec::from_iter(refusers(command, shard).into_iter().filter_map(ask));
    let cause = match causes.iter().find(|(_, is_short)| *is_short) {
        Some((cause, _)) => cause.clone(),
        None => Vec::from_iter(BTreeSet::from_iter(causes.into_iter().map(|(cause, _)| cause))).join(", or "),
    };
    (!cause.is_empty()).then(|| RefusalNote { topic: message.view().topic.into(), cause })
}

/// The holders that have no room for that message in their store or quota, as far as the working replicas of this node tell.
pub(super) fn full_holders(command: &Command, shard: ShardId, replicas: &Replicas) -> Vec<FullHolder> {
    let Some(message) = message_of(command) else { return Vec::new() };
    let ask = |(shard, refuser)| {
        let group = replicas.group(shard).filter(|group| !group.has_failed())?;
        group.with(|state| find_full_holder(state, refuser, &message))
    };
    refusers(command, shard).into_iter().filter_map(ask).collect()
}

/// The message that a command of its publisher's node brings.
pub(super) fn message_of(command: &Command) -> Option<EncodedMessage> {
    match command {
        Command::Retain { message, .. } | Command::LeaseOut { message, .. } => Some(message.into()),
        _ if let Some(publish) = command.as_publish_once() => Some((&publish.message).into()),
        _ => command.as_publish().cloned(),
    }
}

/// The shards that store that message if the command goes to `own`, and for whom.
fn refusers(command: &Command, own: ShardId) -> Vec<(ShardId, Refuser<'_>)> {
    let refuser = match command {
        Command::Retain { .. } => Refuser::Retained,
        _ if let Some(publish) = command.as_publish_once() => return copies(&publish.fanout, own).collect(),
        _ if let Some(message) = command.as_publish() => {
            message.view().recipient.map_or(Refuser::Sessions, Refuser::Recipient)
        }
        // A member that takes messages on lease needs no room, and its fallback only sometimes.
        _ => return Vec::new(),
    };
    vec![(own, refuser)]
}

/// The shards that store a message from the outboxes of `own`, and for whom.
fn copies(fanout: &Fanout, own: ShardId) -> impl Iterator<Item = (ShardId, Refuser<'_>)> {
    let here = fanout.here.then_some((own, Refuser::Sessions));
    let elsewhere = fanout.destinations.iter().filter_map(|to| match *to {
        Destination::Shard(shard) => Some((shard, Refuser::Sessions)),
        Destination::RetainedShard(shard) => Some((shard, Refuser::Retained)),
        Destination::Node(_) | Destination::LeaseHolder(_) => None,
    });
    let recipients =
        fanout.recipients.iter().filter_map(move |(to, recipient)| match to.unwrap_or(Destination::Shard(own)) {
            Destination::Shard(shard) => Some((shard, Refuser::Recipient(recipient))),
            _ => None,
        });
    recipients.chain(here).chain(elsewhere)
}
