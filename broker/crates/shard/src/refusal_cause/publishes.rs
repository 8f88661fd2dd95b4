//! The holder that has refused a message, and the limit that it has reached. These are read-only queries of any replica.

use std::sync::Arc;

use mqtt_model::message::MessageView;
use mqtt_model::shared_subscription::Member;
use serde::{Deserialize, Serialize};

use crate::command::Outcome;
use crate::limits::{BROADCAST_BATCH, QUEUE_ENTRY_BYTES};
use crate::message_queue::PartitionAddress;
use crate::receivers::Receivers;
use crate::space::holders::holder_limits;
use crate::state_machine::Shard;

/// What a node tells its own worker before a publish is refused with 0x97 Quota exceeded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusalNote {
    /// The topic of the message.
    pub topic: Arc<str>,
    /// A clause that names the holder and the limit. It names no subscriber, since the publisher gets to read it.
    pub cause: String,
}

/// Who was to store a message.
#[derive(Clone, Copy)]
pub enum Refuser<'r> {
    /// The sessions of a shard.
    Sessions,
    /// A partition, or a member of a shared subscription, as the recipient of a message names it.
    Recipient(&'r str),
    /// The retained messages.
    Retained,
}

/// The limit that is reached.
enum Limit {
    /// One that is set on the holder itself, or one that this replica does not know.
    Own,
    Store,
    Quota(usize),
}

impl RefusalNote {
    /// The form in which it takes the place of an answer.
    pub fn to_outcome(&self) -> Outcome {
        Outcome::Codes(postcard::to_stdvec(self).unwrap_or_default())
    }

    /// The note in the answer to a publish, if it is one.
    pub fn of(outcome: &Outcome) -> Option<RefusalNote> {
        if let Outcome::Codes(bytes) = outcome { postcard::from_bytes(bytes).ok() } else { None }
    }
}

/// The [cause](RefusalNote::cause) of a refusal, and whether a store or a quota is known to be short. Any shard knows that of a message
/// queue, and only their own that of sessions.
pub fn describe(shard: &Shard, refuser: Refuser<'_>, message: &MessageView<'_>) -> (String, bool) {
    let of_session = |client_id: &str| {
        let (_, quota) = shard.find_room(client_id, message.size() + QUEUE_ENTRY_BYTES).err()?;
        Some(quota.map_or(Limit::Store, Limit::Quota))
    };
    let subscriber = || "the queue of a subscriber is full".to_owned();
    let (holder, limit) = match refuser {
        Refuser::Retained => ("the retained messages are full".to_owned(), limit_of_retained(shard, message.topic)),
        Refuser::Recipient(recipient) if let Some(address) = PartitionAddress::parse(recipient) => {
            let queue = address.partition.queue;
            let name = shard.message_queues.name_of(queue).unwrap_or_default();
            let limit = match (
                shard.space.quotas.number_of_queue(name),
                shard.store_overflow(address.partition, message.size() + QUEUE_ENTRY_BYTES),
            ) {
                (Some(number), _) if shard.space.quotas.overflow_of(queue, name).is_some() => Limit::Quota(number),
                (_, Some(_)) => Limit::Store,
                _ => shard
                    .quota_overflow(address.partition, crate::limits::QUEUE_SHARE_BYTES_MIN)
                    .map_or(Limit::Own, |(number, _)| Limit::Quota(number)),
            };
            (format!("message queue {name} is full"), limit)
        }
        Refuser::Recipient(recipient) => (
            subscriber(),
            Member::parse(recipient).and_then(|member| of_session(member.client_id)).unwrap_or(Limit::Own),
        ),
        Refuser::Sessions => {
            let mut receivers = Receivers::after(None, message, &shard.matching, &mut 0);
            let some = std::iter::from_fn(|| receivers.next(&shard.matching, &mut 0));
            let limit = some.take(BROADCAST_BATCH).find_map(|receiver| of_session(&receiver.client_id));
            (subscriber(), limit.unwrap_or(Limit::Own))
        }
    };
    match limit {
        Limit::Own => (holder, false),
        Limit::Store => (format!("{holder}, because the store is short of space"), true),
        Limit::Quota(number) => {
            let name = shard.quotas().get(number).map_or("", |quota| &quota.name);
            (format!("{holder}, because quota {name} is used up"), true)
        }
    }
}

fn limit_of_retained(shard: &Shard, topic: &str) -> Limit {
    let is_used_up = |number: &usize| {
        shard
            .quota_limits(*number)
            .is_some_and(|limits| shard.retained.quotas.bytes(*number) >= limits.retained_bytes_max)
    };
    match (shard.retained.quotas.number_of(topic).filter(is_used_up), holder_limits(shard, None)) {
        (Some(number), _) => Limit::Quota(number),
        (_, Some(limits)) if shard.retained.lasting_bytes() as u64 >= limits.retained_bytes_max => Limit::Store,
        _ => Limit::Own,
    }
}
