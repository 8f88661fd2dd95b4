//! The declaration of a message queue. Logs and snapshots hold these types, so their bytes never change.

mod encoding;
mod receipts;

use std::ops::{Not, RangeInclusive};
use std::sync::Arc;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::protocol::parse_filter;
use serde::{Deserialize, Serialize};

pub use self::receipts::ReceiptsDeclaration;
use crate::legacy::Capabilities;
use crate::limits;
use crate::queue_policy::{Overflow, PolicyError};

/// Begins the topic under which a member gets a dead letter: `$dead/QUEUE/GROUP/TOPIC`.
pub const DEAD_LETTER_PREFIX: &str = "$dead/";

/// Follows the name of a queue in that of its default dead-letter queue. No other name has a colon, and the prefixes of quotas and
/// confinements match both.
const DEFAULT_DEAD_LETTERS_SUFFIX: &str = ":dead";

/// A message queue as its author wants it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Declaration {
    /// Unique in the cluster.
    pub name: Arc<str>,
    /// Who manages the queue, such as a Kubernetes resource. A declaration with another owner does not replace it.
    pub owner: Option<Arc<str>>,
    /// The queue stores each message that matches one of these topic filters.
    pub filters: Vec<Arc<str>>,
    /// It has no filters, and stores the dead letters of other queues. Cannot change.
    pub dead_letters: bool,
    /// Number of partitions. Cannot change.
    pub partitions: u16,
    /// Whether it also stores messages of QoS 0.
    pub store_qos0: bool,
    /// Most messages; each partition gets an equal share. `None`: the disk is the limit.
    pub messages_max: Option<u64>,
    /// The same in bytes.
    pub bytes_max: Option<u64>,
    /// What happens at a limit.
    pub overflow: Overflow,
    /// For how long messages stay after all groups have acknowledged them.
    pub keep_seconds: Option<u64>,
    /// How many bytes of such messages stay. With both, the smaller history holds; with neither, none stays.
    pub keep_bytes: Option<u64>,
    /// The readers. Each gets every message.
    pub groups: Vec<GroupDeclaration>,
    /// It also stores the receipts of these commands. From cluster version 9 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receipts: Option<ReceiptsDeclaration>,
}

/// A group of a message queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct GroupDeclaration {
    /// Its members subscribe to `$share/NAME/FILTER`.
    pub name: Arc<str>,
    /// Which messages keep their order.
    pub order: Order,
    /// For how long a message may be the oldest that a member has not acknowledged.
    pub ack_timeout_seconds: u32,
    /// Most messages in flight from each partition to one member. From cluster version 6 on, 0 reserves the group for a bridge.
    pub prefetch: u16,
    /// After so many failed deliveries a message moves to the dead-letter queue, if there is one.
    pub deliveries_max: u16,
    /// Name of a queue with [`Declaration::dead_letters`]. From cluster version 9 on, the catalog has one unless the group discards.
    pub dead_letter_queue: Option<Arc<str>>,
    /// Members get the id, time, publisher and attempt of each message as user properties. From cluster version 5 on.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub metadata: bool,
    /// The author has not set `prefetch`, so it follows the pace of each member. From cluster version 5 on.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub adaptive_prefetch: bool,
    /// It has no dead-letter queue: rejected messages are discarded, and failed ones are retried forever. From cluster version 9 on.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub discard_rejected: bool,
}

/// The order in which a group gets its messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Order {
    /// The messages of a topic come in order, and are at one member at a time.
    #[default]
    Topic,
    /// Any member with room gets the next message.
    None,
}

impl Declaration {
    /// A queue with the defaults, and without filters and groups.
    pub fn named(name: &str) -> Declaration {
        Declaration {
            name: name.into(),
            owner: None,
            filters: Vec::new(),
            dead_letters: false,
            partitions: 4,
            store_qos0: true,
            messages_max: None,
            bytes_max: None,
            overflow: Overflow::Refuse,
            keep_seconds: None,
            keep_bytes: None,
            groups: Vec::new(),
            receipts: None,
        }
    }

    /// The group of this name.
    pub fn group(&self, name: &str) -> Option<&GroupDeclaration> {
        self.groups.iter().find(|group| *group.name == *name)
    }

    /// The default dead-letter queue of this one. It has no limit, and no group by which a client could read it.
    pub fn default_dead_letters(&self) -> Declaration {
        let name = format!("{}{DEFAULT_DEAD_LETTERS_SUFFIX}", self.name);
        Declaration { dead_letters: true, partitions: 1, ..Declaration::named(&name) }
    }

    /// If this is a default dead-letter queue, the name of the queue to which it belongs.
    pub fn source(&self) -> Option<&str> {
        self.name.strip_suffix(DEFAULT_DEAD_LETTERS_SUFFIX)
    }

    /// Whether it gets messages that have no publisher to refuse.
    pub(super) fn cannot_refuse(&self) -> bool {
        self.dead_letters || self.receipts.is_some()
    }

    /// Sorts declarations so that each comes after those that it needs.
    pub fn rank(&self) -> impl Ord + use<> {
        (self.source().is_some(), !self.dead_letters)
    }

    /// The declaration as the catalog stores it: each group that keeps its rejected messages names a queue for them.
    pub fn with_default_dead_letters(mut self) -> Declaration {
        let default = self.default_dead_letters().name;
        for group in self.groups.iter_mut().filter(|group| !group.discard_rejected) {
            group.dead_letter_queue.get_or_insert_with(|| default.clone());
        }
        self
    }

    /// The declaration as a control log of this version stores it.
    ///
    /// # Errors
    /// If it needs a later version. A log also has the declarations that were refused, and a replica has to refuse them again.
    pub fn at_version(self, version: ClusterVersion) -> Result<Declaration, PolicyError> {
        if version.has_default_dead_letters() {
            return Ok(self.with_default_dead_letters());
        }
        let default = self.default_dead_letters().name;
        let is_new =
            |group: &GroupDeclaration| group.discard_rejected || group.dead_letter_queue.as_ref() == Some(&default);
        if self.receipts.is_some() || self.source().is_some() || self.groups.iter().any(is_new) {
            wrong("name", &self.name, format!("cluster version {version} has no such queue"))?;
        }
        Ok(self)
    }

    /// Checks all values that do not depend on other queues.
    ///
    /// # Errors
    /// The first wrong value, by its key in the admin API.
    pub fn check(&self) -> Result<(), PolicyError> {
        if let Some(source) = self.source() {
            let remedy = "the broker declares this queue; for limits or groups, declare another one with dead_letters";
            let is_unchanged = *self == Declaration::named(source).default_dead_letters();
            return if is_unchanged { Ok(()) } else { wrong("name", &self.name, remedy) };
        }
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
        let starts_plainly = self.name.starts_with(|letter: char| letter.is_ascii_alphanumeric());
        if self.name.len() > limits::QUEUE_NAME_BYTES_MAX || !starts_plainly || !self.name.chars().all(is_plain) {
            let most = limits::QUEUE_NAME_BYTES_MAX;
            let remedy = format!("use 1 to {most} letters, digits, '-', '_' and '.', with a letter or digit first");
            return wrong("name", &self.name, remedy);
        }
        within("owner", self.owner.as_ref().map(|owner| owner.len() as u64), 1..=limits::QUEUE_OWNER_BYTES_MAX)?;
        self.check_filters()?;
        self.receipts.iter().try_for_each(ReceiptsDeclaration::check)?;
        within("partitions", Some(self.partitions.into()), 1..=limits::QUEUE_PARTITIONS_MAX.into())?;
        within("messages_max", self.messages_max, self.partitions.into()..=limits::UNLIMITED)?;
        within("bytes_max", self.bytes_max, 1..=limits::UNLIMITED)?;
        if self.cannot_refuse() && self.overflow == Overflow::Refuse && self.messages_max.or(self.bytes_max).is_some() {
            let what = if self.dead_letters { "a dead letter" } else { "a receipt" };
            let remedy = format!("{what} cannot be refused; choose drop_oldest or drop_newest, or set no limit");
            return wrong("overflow", "refuse", remedy);
        }
        within("keep.seconds", self.keep_seconds, 0..=u32::MAX.into())?;
        within("keep.bytes", self.keep_bytes, 0..=limits::UNLIMITED)?;
        if self.groups.len() > limits::QUEUE_GROUPS_MAX {
            return wrong("groups", self.groups.len(), format!("list at most {} groups", limits::QUEUE_GROUPS_MAX));
        }
        let default = self.default_dead_letters().name;
        for (index, group) in self.groups.iter().enumerate() {
            let key = |name: &str| format!("groups[{index}].{name}");
            group.check(key)?;
            if self.groups.iter().take(index).any(|earlier| earlier.name == group.name) {
                return wrong(&key("name"), &group.name, "give each group a name of its own");
            }
            if let Some(name) = group.dead_letter_queue.as_ref().filter(|name| self.dead_letters && **name != default) {
                let remedy = "a dead-letter queue has only its default one; remove it";
                return wrong(&key("dead_letter_queue"), name, remedy);
            }
        }
        Ok(())
    }

    fn check_filters(&self) -> Result<(), PolicyError> {
        let count = self.filters.len();
        match (self.dead_letters, count) {
            (true, 1..) => return wrong("filters", count, "a queue with dead_letters has no filters; remove them"),
            (true, _) if self.receipts.is_some() => {
                return wrong("dead_letters", true, "a queue with receipts gets no dead letters; declare one for each");
            }
            (false, 0) if self.receipts.is_none() => {
                return wrong("filters", "none", "list a topic filter, or set dead_letters or receipts");
            }
            _ if count > limits::QUEUE_FILTERS_MAX => {
                return wrong("filters", count, format!("list at most {} filters", limits::QUEUE_FILTERS_MAX));
            }
            _ => {}
        }
        self.filters
            .iter()
            .enumerate()
            .try_for_each(|(index, filter)| check_filter(&format!("filters[{index}]"), filter))
    }
}

fn check_filter(key: &str, filter: &str) -> Result<(), PolicyError> {
    let remedy = if filter.len() > limits::QUEUE_FILTER_BYTES_MAX {
        format!("use at most {} bytes", limits::QUEUE_FILTER_BYTES_MAX)
    } else if filter.starts_with("$share/") {
        "leave out $share/GROUP/, and name the group in groups".to_owned()
    } else if filter.starts_with(DEAD_LETTER_PREFIX) {
        "dead letters reach a queue by a group's dead_letter_queue, not by a filter".to_owned()
    } else if parse_filter(filter).is_none() || filter.contains(char::is_control) {
        "use a topic filter without control characters, with + as a whole level and # as the last".to_owned()
    } else {
        return Ok(());
    };
    wrong(key, filter, remedy)
}

impl GroupDeclaration {
    /// A group with the defaults.
    pub fn named(name: &str) -> GroupDeclaration {
        GroupDeclaration {
            name: name.into(),
            order: Order::Topic,
            ack_timeout_seconds: 30,
            prefetch: 32,
            deliveries_max: 5,
            dead_letter_queue: None,
            metadata: false,
            adaptive_prefetch: false,
            discard_rejected: false,
        }
    }

    fn check(&self, key: impl Fn(&str) -> String) -> Result<(), PolicyError> {
        let is_forbidden = |letter: char| "/+#".contains(letter) || letter.is_control();
        if !(1..=limits::GROUP_NAME_BYTES_MAX).contains(&self.name.len()) || self.name.contains(is_forbidden) {
            let remedy =
                format!("use 1 to {} bytes without /, +, # and control characters", limits::GROUP_NAME_BYTES_MAX);
            return wrong(&key("name"), &self.name, remedy);
        }
        if let Some(name) = self.dead_letter_queue.as_ref().filter(|_| self.discard_rejected) {
            let remedy = "a group with discard_rejected has none; remove one of them";
            return wrong(&key("dead_letter_queue"), name, remedy);
        }
        within(
            &key("ack_timeout_seconds"),
            Some(self.ack_timeout_seconds.into()),
            1..=limits::ACK_TIMEOUT_SECONDS_MAX,
        )?;
        within(&key("prefetch"), Some(self.prefetch.into()), 0..=limits::GROUP_PREFETCH_MAX)?;
        within(&key("deliveries_max"), Some(self.deliveries_max.into()), 1..=limits::GROUP_DELIVERIES_MAX)
    }
}

/// Whether a group is declared to take no members.
pub fn is_for_bridge(group: &GroupDeclaration) -> bool {
    group.prefetch == 0
}

fn within(key: &str, value: Option<u64>, range: RangeInclusive<u64>) -> Result<(), PolicyError> {
    match value.filter(|value| !range.contains(value)) {
        Some(value) => wrong(key, value, format!("choose from {} to {}", range.start(), range.end())),
        None => Ok(()),
    }
}

/// The error for a wrong value, of which it shows the beginning, with control characters escaped.
pub(super) fn wrong(key: &str, value: impl ToString, remedy: impl Into<String>) -> Result<(), PolicyError> {
    let value = value.to_string().chars().take(100).flat_map(char::escape_debug).collect();
    Err(PolicyError { key: key.to_owned(), value, remedy: remedy.into() })
}
