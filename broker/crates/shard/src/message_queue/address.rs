//! The names of partitions, members and messages, and their texts in routes and in the recipient of a message.
//!
//! Each of these texts begins with a null character, which no topic filter has ([MQTT-4.7.3-2]), and a letter for its kind.

use std::str::FromStr;
use std::sync::Arc;

use mqtt_model::filters::overlaps;
use mqtt_model::identity::stable_hash;
use mqtt_model::presence::order_key;
use serde::{Deserialize, Serialize};

use super::command::Membership;
use super::declaration::DEAD_LETTER_PREFIX;

/// The id of a queue: the revision of the catalog that added it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct QueueId(pub u64);

/// A partition of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PartitionId {
    /// The queue.
    pub queue: QueueId,
    /// From 0.
    pub index: u16,
}

/// The id of a message in a queue. No other message ever gets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[display("{history:016x}-{partition}-{offset}")]
pub struct MessageId {
    /// Differs between queues, and changes whenever offsets may have gone back.
    pub history: u64,
    /// Index of the partition.
    pub partition: u16,
    /// Position in the partition: from 0, in the order of storing.
    pub offset: u64,
}

/// The route of a partition for one filter of its queue. The partition's shard announces it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueRoute<'r> {
    /// The partition.
    pub partition: PartitionId,
    /// Number of partitions of the queue.
    pub partitions: u16,
    /// Whether the queue stores messages of QoS 0.
    pub store_qos0: bool,
    /// Names of its groups.
    pub groups: Vec<&'r str>,
    /// The topic filter; `None` for a dead-letter queue, whose route only announces its groups.
    pub filter: Option<&'r str>,
}

/// The recipient of a message that is to be stored in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionAddress<'a> {
    /// The partition.
    pub partition: PartitionId,
    /// In a dead-letter queue: the queue and the group where the message has failed. In any other: the only group that gets it.
    pub group: Option<(&'a str, &'a str)>,
}

/// The recipient of a message that a partition leases to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseAddress {
    /// The member, on the node that gets the lease.
    pub membership: Membership,
    /// The timeout of its group.
    pub ack_timeout_seconds: u32,
}

/// What limits the leases in flight. It follows the [`LeaseAddress`] in a recipient.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LeaseKind {
    /// The `prefetch` of the group.
    #[default]
    Fixed,
    /// The pace of the member.
    Paced,
    /// The same, and a delivery of the message has failed.
    PacedRetry,
}

impl PartitionId {
    /// The index of the partition that stores a topic, among so many.
    pub fn index_of(topic: &str, partitions: u16) -> u16 {
        (stable_hash(order_key(topic).as_bytes()) % u64::from(partitions.max(1))) as u16
    }

    fn parse<'t>(fields: &mut impl Iterator<Item = &'t str>) -> Option<PartitionId> {
        Some(PartitionId { queue: QueueId(number(fields)?), index: number(fields)? })
    }
}

impl<'r> QueueRoute<'r> {
    /// Decodes a route; `None` if it is of another kind.
    pub fn parse(text: &'r str) -> Option<QueueRoute<'r>> {
        let (head, filter) = text.strip_prefix("\0r")?.split_once('\0')?;
        let mut fields = head.split('/');
        let (partition, partitions) = (PartitionId::parse(&mut fields)?, number(&mut fields)?);
        let store_qos0 = fields.next()? == "1";
        let filter = filter.strip_prefix('f');
        Some(QueueRoute { partition, partitions, store_qos0, groups: fields.collect(), filter })
    }

    /// The further name that the groups of a route have for one that is read in pages. No group has a `+` in its name.
    pub fn paged_mark(group: &str) -> String {
        format!("+{group}")
    }

    /// Whether a subscription with this filter may match messages of the route's partition.
    pub fn concerns(&self, filter: &str) -> bool {
        self.filter.map_or(filter.starts_with(DEAD_LETTER_PREFIX), |stored| overlaps(filter, stored))
    }

    /// The text that is announced.
    pub fn text(&self) -> Arc<str> {
        let QueueRoute { partition: PartitionId { queue, index }, partitions, store_qos0, .. } = *self;
        let groups: String = self.groups.iter().flat_map(|group| ["/", group]).collect();
        let filter = self.filter.map_or("-".to_owned(), |filter| format!("f{filter}"));
        format!("\0r{}/{index}/{partitions}/{}{groups}\0{filter}", queue.0, u8::from(store_qos0)).into()
    }
}

impl<'a> PartitionAddress<'a> {
    /// Decodes a recipient; `None` if it is of another kind.
    pub fn parse(text: &'a str) -> Option<PartitionAddress<'a>> {
        // A reason and an origin may follow.
        let address = text.strip_prefix("\0p")?;
        let mut fields = fields(&address[..address.bytes().position(|byte| byte == 0).unwrap_or(address.len())]);
        Some(PartitionAddress { partition: PartitionId::parse(&mut fields)?, group: fields.next().zip(fields.next()) })
    }

    /// The recipient.
    pub fn text(&self) -> Arc<str> {
        let PartitionId { queue: QueueId(id), index } = self.partition;
        match self.group {
            None => format!("\0p{id}/{index}").into(),
            Some((queue, group)) => format!("\0p{id}/{index}/{queue}/{group}").into(),
        }
    }
}

impl LeaseAddress {
    /// Decodes a recipient; `None` if it is of another kind.
    pub fn parse(text: &str) -> Option<LeaseAddress> {
        let fields = &mut fields(text.strip_prefix("\0l")?);
        let membership = Membership { worker: number(fields)?, number: number(fields)? };
        Some(LeaseAddress { membership, ack_timeout_seconds: number(fields)? })
    }

    /// The recipient.
    pub fn text(&self) -> Arc<str> {
        self.text_of(LeaseKind::Fixed)
    }

    /// The recipient of a lease of this kind.
    pub fn text_of(&self, kind: LeaseKind) -> Arc<str> {
        let Membership { worker, number } = self.membership;
        format!("\0l{worker}/{number}/{}{}", self.ack_timeout_seconds, kind.suffix()).into()
    }
}

impl LeaseKind {
    /// The kind in the recipient of a lease.
    pub fn parse(text: &str) -> LeaseKind {
        [LeaseKind::Paced, LeaseKind::PacedRetry]
            .into_iter()
            .find(|kind| text.ends_with(kind.suffix()))
            .unwrap_or_default()
    }

    fn suffix(self) -> &'static str {
        match self {
            LeaseKind::Fixed => "",
            LeaseKind::Paced => "/p",
            LeaseKind::PacedRetry => "/r",
        }
    }
}

impl MessageId {
    /// Reads an id as it is displayed.
    pub fn parse(text: &str) -> Option<MessageId> {
        let fields = &mut text.split('-');
        let history = u64::from_str_radix(fields.next()?, 16).ok()?;
        let id = MessageId { history, partition: number(fields)?, offset: number(fields)? };
        fields.next().is_none().then_some(id)
    }
}

/// The parts between slashes. They are too short for the search that `str::split` prepares.
fn fields(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = Some(text);
    std::iter::from_fn(move || {
        let text = rest?;
        let end = text.bytes().position(|byte| byte == b'/').unwrap_or(text.len());
        rest = text.get(end + 1..);
        Some(&text[..end])
    })
}

fn number<'t, T: FromStr>(fields: &mut impl Iterator<Item = &'t str>) -> Option<T> {
    fields.next()?.parse().ok()
}
