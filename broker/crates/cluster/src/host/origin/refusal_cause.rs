//! Finds out why a shard has refused a command: a session or a subscription for memory, or a message for a full queue.

use std::collections::BTreeSet;

use mqtt_model::identity::ShardId;
use mqtt_model::message::{EncodedMessage, MessageView};
use mqtt_model::protocol::ReasonCode;
use mqtt_shard::refusal_cause::{NO_MEMORY, RefusalNote, Refuser, describe, refuses_only_for_memory};
use mqtt_shard::{Command, Destination, Fanout, Outcome, Refusal};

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

/// Why a shard has refused the message of a command with [`Refusal::Quota`]; `None` on a node without replicas.
pub(super) fn note(command: &Command, shard: ShardId, replicas: &Replicas) -> Option<RefusalNote> {
    let ask = |shard, refuser: Refuser<'_>, message: &MessageView<'_>| {
        let group = replicas.group(shard).or_else(|| replicas.groups().pop())?;
        Some(group.with(|state| describe(state, refuser, message)))
    };
    let encoded = match command {
        Command::Retain { message, .. } => EncodedMessage::from(message),
        _ if let Some(publish) = command.as_publish_once() => EncodedMessage::from(&publish.message),
        _ => command.as_publish()?.clone(),
    };
    let message = encoded.view();
    let cause = match command {
        Command::Retain { .. } => ask(shard, Refuser::Retained, &message)?.0,
        _ if let Some(publish) = command.as_publish_once() => {
            // The answer does not say which copy was refused.
            let causes =
                Vec::from_iter(copies(&publish.fanout, shard).filter_map(|(to, refuser)| ask(to, refuser, &message)));
            match causes.iter().find(|(_, is_short)| *is_short) {
                Some((cause, _)) => cause.clone(),
                None => Vec::from_iter(BTreeSet::from_iter(causes.into_iter().map(|(cause, _)| cause))).join(", or "),
            }
        }
        _ => ask(shard, message.recipient.map_or(Refuser::Sessions, Refuser::Recipient), &message)?.0,
    };
    (!cause.is_empty()).then(|| RefusalNote { topic: message.topic.into(), cause })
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
