//! The encodings of a group's declaration. A group without the options of cluster versions 5 and 9 has the bytes of version 4.

use std::ops::Not;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{GroupDeclaration, Order};

/// In the JSON of a backup, the options are optional keys.
#[derive(Serialize, Deserialize)]
#[serde(remote = "GroupDeclaration")]
struct GroupObject {
    name: Arc<str>,
    order: Order,
    ack_timeout_seconds: u32,
    prefetch: u16,
    deliveries_max: u16,
    dead_letter_queue: Option<Arc<str>>,
    #[serde(default, skip_serializing_if = "Not::not")]
    metadata: bool,
    #[serde(default, skip_serializing_if = "Not::not")]
    adaptive_prefetch: bool,
    #[serde(default, skip_serializing_if = "Not::not")]
    discard_rejected: bool,
}

/// In postcard only an enum can grow, so the options are a variant of the order.
#[derive(Serialize, Deserialize)]
struct GroupRecord {
    name: Arc<str>,
    order: OrderRecord,
    ack_timeout_seconds: u32,
    prefetch: u16,
    deliveries_max: u16,
    dead_letter_queue: Option<Arc<str>>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename = "Order", rename_all = "snake_case")]
enum OrderRecord {
    Topic,
    None,
    WithOptions { order: Order, metadata: bool, adaptive_prefetch: bool },
    Discarding { order: Order, metadata: bool, adaptive_prefetch: bool },
}

impl Serialize for GroupDeclaration {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return GroupObject::serialize(self, serializer);
        }
        let GroupDeclaration {
            name,
            order,
            ack_timeout_seconds,
            prefetch,
            deliveries_max,
            dead_letter_queue,
            metadata,
            adaptive_prefetch,
            discard_rejected,
        } = self.clone();
        let order = match order {
            _ if discard_rejected => OrderRecord::Discarding { order, metadata, adaptive_prefetch },
            _ if metadata || adaptive_prefetch => OrderRecord::WithOptions { order, metadata, adaptive_prefetch },
            Order::Topic => OrderRecord::Topic,
            Order::None => OrderRecord::None,
        };
        GroupRecord { name, order, ack_timeout_seconds, prefetch, deliveries_max, dead_letter_queue }
            .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for GroupDeclaration {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<GroupDeclaration, D::Error> {
        if deserializer.is_human_readable() {
            return GroupObject::deserialize(deserializer);
        }
        let GroupRecord { name, order, ack_timeout_seconds, prefetch, deliveries_max, dead_letter_queue } =
            GroupRecord::deserialize(deserializer)?;
        let discard_rejected = matches!(order, OrderRecord::Discarding { .. });
        let (order, metadata, adaptive_prefetch) = match order {
            OrderRecord::Topic => (Order::Topic, false, false),
            OrderRecord::None => (Order::None, false, false),
            OrderRecord::WithOptions { order, metadata, adaptive_prefetch }
            | OrderRecord::Discarding { order, metadata, adaptive_prefetch } => (order, metadata, adaptive_prefetch),
        };
        Ok(GroupDeclaration {
            name,
            order,
            ack_timeout_seconds,
            prefetch,
            deliveries_max,
            dead_letter_queue,
            metadata,
            adaptive_prefetch,
            discard_rejected,
        })
    }
}
