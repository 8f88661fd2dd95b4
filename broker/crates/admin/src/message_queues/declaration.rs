//! A declaration as the API reads and shows it. The stored type can never change, and has no defaults.

use std::sync::Arc;

use mqtt_shard::Overflow;
use mqtt_shard::message_queue::{Declaration, GroupDeclaration, Order};
use serde::{Deserialize, Serialize};

/// The body of `PUT /api/v1/message-queues/NAME`. A key that is `null` counts as left out.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields, expecting = "an object with filters")]
pub(super) struct QueueBody {
    filters: Option<Vec<Arc<str>>>,
    dead_letters: Option<bool>,
    owner: Option<Arc<str>>,
    partitions: Option<u16>,
    store_qos0: Option<bool>,
    messages_max: Option<u64>,
    bytes_max: Option<u64>,
    overflow: Option<Overflow>,
    keep: Option<Keep>,
    groups: Option<Vec<GroupBody>>,
}

#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, expecting = "an object with seconds or bytes")]
struct Keep {
    seconds: Option<u64>,
    bytes: Option<u64>,
}

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields, expecting = "an object with a name")]
struct GroupBody {
    name: Arc<str>,
    order: Option<Order>,
    ack_timeout_seconds: Option<u32>,
    prefetch: Option<u16>,
    deliveries_max: Option<u16>,
    dead_letter_queue: Option<Arc<str>>,
    // These two are shown only if true, so that during an upgrade a node of the older release accepts what a newer one shows.
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    adaptive_prefetch: Option<bool>,
}

impl QueueBody {
    /// Fills in the defaults. `known` is the declaration that this one replaces.
    pub(super) fn into_declaration(self, name: &str, known: Option<&Declaration>) -> Declaration {
        let (default, keep) = (Declaration::named(name), self.keep.unwrap_or_default());
        Declaration {
            partitions: self.partitions.unwrap_or(known.unwrap_or(&default).partitions),
            name: default.name,
            owner: self.owner,
            filters: self.filters.unwrap_or_default(),
            dead_letters: self.dead_letters.unwrap_or(default.dead_letters),
            store_qos0: self.store_qos0.unwrap_or(default.store_qos0),
            messages_max: self.messages_max,
            bytes_max: self.bytes_max,
            overflow: self.overflow.unwrap_or(default.overflow),
            keep_seconds: keep.seconds,
            keep_bytes: keep.bytes,
            groups: self.groups.into_iter().flatten().map(GroupBody::into_declaration).collect(),
        }
    }

    pub(super) fn of(declaration: &Declaration) -> QueueBody {
        QueueBody {
            filters: Some(declaration.filters.clone()),
            dead_letters: Some(declaration.dead_letters),
            owner: declaration.owner.clone(),
            partitions: Some(declaration.partitions),
            store_qos0: Some(declaration.store_qos0),
            messages_max: declaration.messages_max,
            bytes_max: declaration.bytes_max,
            overflow: Some(declaration.overflow),
            keep: Some(Keep { seconds: declaration.keep_seconds, bytes: declaration.keep_bytes }),
            groups: Some(declaration.groups.iter().map(GroupBody::of).collect()),
        }
    }
}

impl GroupBody {
    fn into_declaration(self) -> GroupDeclaration {
        let default = GroupDeclaration::named(&self.name);
        // An answer has a number as the prefetch of every group. Sent back, an adaptive one stays so unless that number was changed.
        let has_default_prefetch = self.prefetch.is_none_or(|prefetch| prefetch == default.prefetch);
        GroupDeclaration {
            name: self.name,
            order: self.order.unwrap_or(default.order),
            ack_timeout_seconds: self.ack_timeout_seconds.unwrap_or(default.ack_timeout_seconds),
            prefetch: self.prefetch.unwrap_or(default.prefetch),
            deliveries_max: self.deliveries_max.unwrap_or(default.deliveries_max),
            dead_letter_queue: self.dead_letter_queue,
            metadata: self.metadata.unwrap_or(default.metadata),
            adaptive_prefetch: has_default_prefetch && self.adaptive_prefetch.unwrap_or(self.prefetch.is_none()),
        }
    }

    fn of(group: &GroupDeclaration) -> GroupBody {
        GroupBody {
            name: group.name.clone(),
            order: Some(group.order),
            ack_timeout_seconds: Some(group.ack_timeout_seconds),
            prefetch: Some(group.prefetch),
            deliveries_max: Some(group.deliveries_max),
            dead_letter_queue: group.dead_letter_queue.clone(),
            metadata: group.metadata.then_some(true),
            adaptive_prefetch: group.adaptive_prefetch.then_some(true),
        }
    }
}
