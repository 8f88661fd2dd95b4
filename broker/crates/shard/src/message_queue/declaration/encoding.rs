//! The encodings of declarations. A queue or a group without the options of cluster versions 5 and 9 has the bytes of version 4.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Declaration, GroupDeclaration, Order, ReceiptsDeclaration};
use crate::queue_policy::Overflow;

/// In postcard only an enum can grow, so the options of a group are a variant of its order.
#[derive(Serialize, Deserialize)]
#[serde(rename = "Order", rename_all = "snake_case")]
enum OrderRecord {
    Topic,
    None,
    WithOptions { order: Order, metadata: bool, adaptive_prefetch: bool },
    Discarding { order: Order, metadata: bool, adaptive_prefetch: bool },
}

/// The receipts of a queue are a variant of its overflow.
#[derive(Serialize, Deserialize)]
enum OverflowRecord {
    DropOldest,
    DropNewest,
    Refuse,
    WithReceipts { overflow: Overflow, receipts: ReceiptsDeclaration },
}

impl Serialize for Declaration {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return Declaration::serialize(self, serializer);
        }
        let overflow = match (self.overflow, self.receipts.clone()) {
            (overflow, Some(receipts)) => OverflowRecord::WithReceipts { overflow, receipts },
            (Overflow::DropOldest, None) => OverflowRecord::DropOldest,
            (Overflow::DropNewest, None) => OverflowRecord::DropNewest,
            (Overflow::Refuse, None) => OverflowRecord::Refuse,
        };
        let content = (&self.name, &self.owner, &self.filters, self.dead_letters, self.partitions, self.store_qos0);
        let limits = (self.messages_max, self.bytes_max, overflow, self.keep_seconds, self.keep_bytes);
        (content, limits, &self.groups).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Declaration {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Declaration, D::Error> {
        if deserializer.is_human_readable() {
            return Declaration::deserialize(deserializer);
        }
        let (content, limits, groups) = Deserialize::deserialize(deserializer)?;
        let (name, owner, filters, dead_letters, partitions, store_qos0) = content;
        let (messages_max, bytes_max, overflow, keep_seconds, keep_bytes) = limits;
        let (overflow, receipts) = match overflow {
            OverflowRecord::DropOldest => (Overflow::DropOldest, None),
            OverflowRecord::DropNewest => (Overflow::DropNewest, None),
            OverflowRecord::Refuse => (Overflow::Refuse, None),
            OverflowRecord::WithReceipts { overflow, receipts } => (overflow, Some(receipts)),
        };
        Ok(Declaration {
            name,
            owner,
            filters,
            dead_letters,
            partitions,
            store_qos0,
            messages_max,
            bytes_max,
            overflow,
            keep_seconds,
            keep_bytes,
            groups,
            receipts,
        })
    }
}

impl Serialize for GroupDeclaration {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return GroupDeclaration::serialize(self, serializer);
        }
        let GroupDeclaration { order, metadata, adaptive_prefetch, discard_rejected, .. } = *self;
        let order = match order {
            _ if discard_rejected => OrderRecord::Discarding { order, metadata, adaptive_prefetch },
            _ if metadata || adaptive_prefetch => OrderRecord::WithOptions { order, metadata, adaptive_prefetch },
            Order::Topic => OrderRecord::Topic,
            Order::None => OrderRecord::None,
        };
        let limits = (self.ack_timeout_seconds, self.prefetch, self.deliveries_max);
        (&self.name, order, limits, &self.dead_letter_queue).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for GroupDeclaration {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<GroupDeclaration, D::Error> {
        if deserializer.is_human_readable() {
            return GroupDeclaration::deserialize(deserializer);
        }
        let (name, order, limits, dead_letter_queue): (_, OrderRecord, _, _) = Deserialize::deserialize(deserializer)?;
        let (ack_timeout_seconds, prefetch, deliveries_max) = limits;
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
