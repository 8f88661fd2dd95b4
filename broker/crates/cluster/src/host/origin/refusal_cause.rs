//! Finds out whether a shard has refused a session or a subscription because the memory of its leader is full.

use mqtt_model::identity::ShardId;
use mqtt_model::protocol::ReasonCode;
use mqtt_shard::refusal_cause::{NO_MEMORY, refuses_only_for_memory};
use mqtt_shard::{Outcome, Refusal};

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
