//! What the brokers are to have for an `MqttQueue`, or why not. Pure: everybody who may write one anywhere can name any broker.

use std::collections::BTreeSet;

use kube::ResourceExt;
use mqtt_admin_api::{
    message_queues::{self, Declaration, GroupDeclaration, GroupFigures, MessageQueue, ReceiptsDeclaration},
    monitoring::{BRIDGE_DOWN, CONSUMER_STALLED},
    settings::OverflowPolicy,
};
use serde::{Deserialize, Serialize};

use super::{Held, confined};
use crate::{
    broker::names::Names,
    confinement::{
        Confinement,
        shares::{Shares, Shortage, used_up},
    },
    kubernetes::verdict::Verdict,
    resources::{Auth, Group, Keep, MqttQueue, MqttQueueSpec, OWNER_ANNOTATION, Order, Overflow, Receipts},
    users::{self, Refusal},
};

/// The only filter of a queue that is to store nothing new. A queue needs one, and keeps its messages when they change.
const SUSPENDED_FILTER: &str = "$suspended";

/// Ends the name of a dead-letter queue that the brokers declare and delete with its queue.
const DEFAULT_DEAD_LETTERS_SUFFIX: &str = ":dead";

/// The most queues that the brokers take.
const QUEUES_MAX: usize = 128;

/// The number that the brokers show for a prefetch that is left out.
const UNSET_PREFETCH: i32 = 32;

/// The reason of a queue that stores every matching message.
const STORING: &str = "Storing";
/// The reason of a queue that has no room.
pub(super) const FULL: &str = "Full";

/// The broker that queues name.
pub(super) struct Host<'a> {
    pub names: Names,
    pub auth: &'a Auth,
    /// The namespace, the queue and the group of each bridge.
    pub groups_of_bridges: BTreeSet<[String; 3]>,
}

/// The parts of a resource that say which queue is its own.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Identity {
    pub namespace: String,
    pub name: String,
    /// The owner in its annotation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    owner: Option<String>,
}

impl Identity {
    /// Only the broker's own namespace may manage a queue of another owner.
    pub(super) fn of(queue: &MqttQueue, broker: &Names) -> Self {
        let namespace = queue.namespace().unwrap_or_default();
        let owner = queue.annotations().get(OWNER_ANNOTATION).filter(|_| namespace == broker.namespace).cloned();
        Self { namespace, name: queue.name_any(), owner }
    }
}

impl Verdict {
    /// That of a queue which is declared as its resource says.
    fn of(held: &MessageQueue) -> Self {
        match held.ready {
            true if held.full == Some(true) => Self::full(held),
            true => (held.groups.iter().filter_map(Self::of_group).min_by_key(|verdict| verdict.holds))
                .unwrap_or_else(|| Self::yes(STORING, "the queue stores every matching message")),
            false => Self::not_yet("PartitionsNotReady", held.reason.as_deref().unwrap_or("a partition is not ready")),
        }
    }

    /// The queue stays ready while a group only lacks its workers or its bridge, whose deployment may be waiting for that.
    fn of_group(group: &GroupFigures) -> Option<Self> {
        let finding = group.finding.as_ref()?;
        let is_absent = finding.kind == BRIDGE_DOWN
            || (finding.kind == CONSUMER_STALLED && group.members == Some(0) && group.bridge.is_none());
        Some(Self { holds: Some(is_absent), ..Self::of_consumer(finding)? })
    }

    /// A queue that drops its oldest messages still stores every new one, and may be meant to be full.
    fn full(MessageQueue { declaration, quota, .. }: &MessageQueue) -> Self {
        let limit = declaration.messages_max.or(declaration.bytes_max);
        let (ready, effect) = match limit.and(declaration.overflow) {
            Some(OverflowPolicy::DropOldest) => (true, "at its own limit its oldest messages are dropped"),
            Some(OverflowPolicy::DropNewest) => (false, "at its own limit new messages are dropped"),
            _ => (false, "new messages wait or are refused"),
        };
        let room = match (limit, quota) {
            (Some(_), None) => "raise messagesMax, bytesMax or the size of the brokers' stores",
            (None, None) => "enlarge the brokers' stores",
            (Some(_), Some(_)) => "raise messagesMax, bytesMax or the namespace's storedBytesMax",
            (None, Some(_)) => "have the namespace's storedBytesMax raised, or the brokers' stores if that has room",
        };
        let message =
            format!("a partition of the queue is full, and {effect}: add members to its groups, purge it, or {room}");
        Self { holds: Some(ready), ..Self::no(FULL, message) }
    }
}

impl Host<'_> {
    /// What the brokers call the queue of a resource. No namespace has a dot, so two other namespaces never share a name.
    fn queue_name(&self, namespace: &str, name: &str) -> String {
        if namespace == self.names.namespace { name.to_owned() } else { format!("{namespace}.{name}") }
    }

    pub(super) fn name_of(&self, queue: &MqttQueue) -> String {
        self.queue_name(&queue.namespace().unwrap_or_default(), &queue.name_any())
    }

    /// The owner of a queue can't change, so one that has moved to another namespace with its broker keeps it. Only a resource beside
    /// the broker has the same name as its queue, so no other namespace takes a queue in this way, or loses one.
    fn owner_of(&self, Identity { namespace, name, owner }: &Identity, held: &Held) -> Option<String> {
        if let Some(owner) = owner {
            return Some(owner.clone()).filter(|owner| !owner.is_empty());
        }
        let present = held.get(name).filter(|_| *namespace == self.names.namespace);
        let present = present.and_then(|held| held.declaration.owner.clone());
        let moved = present.filter(|owner| owner.split_once('/').is_some_and(|(_, resource)| resource == name));
        moved.or_else(|| Some(format!("{namespace}/{name}")))
    }

    /// The queue of a resource, if the brokers have it.
    pub(super) fn own<'a>(&self, queue: &MqttQueue, held: &'a Held) -> Option<&'a MessageQueue> {
        self.queue_of(&Identity::of(queue, &self.names), held)
    }

    /// The same for a resource that may be gone.
    pub(super) fn queue_of<'a>(&self, resource: &Identity, held: &'a Held) -> Option<&'a MessageQueue> {
        let named = held.get(&self.queue_name(&resource.namespace, &resource.name));
        named.filter(|named| named.declaration.owner == self.owner_of(resource, held))
    }

    /// The namespace whose resource has declared a queue. All other queues count as the broker's own.
    pub(super) fn author<'a>(&'a self, held: &'a MessageQueue) -> &'a str {
        let owner = held.declaration.owner.as_deref().and_then(|owner| owner.split_once('/'));
        let of_resource = owner.filter(|(namespace, name)| held.name == format!("{namespace}.{name}"));
        of_resource.map_or(&self.names.namespace, |(namespace, _)| namespace)
    }

    /// Another namespace may read by a queue exactly when it may by a user. The broker's own also has its files of users.
    pub(super) fn admit(&self, namespace: &str) -> Result<(), Refusal> {
        if namespace == self.names.namespace {
            return Ok(());
        }
        users::admit(&self.names, self.auth, namespace)
    }

    /// The confinement of a queue's author, which holds also while a resource beside the broker manages the queue.
    pub(super) fn confinement_of(&self, held: &MessageQueue) -> Option<Confinement<'_>> {
        Confinement::of(self.auth, self.author(held))
    }

    /// What to say of a resource whose queue is declared as [`Self::judge`] wants it.
    pub(super) fn verdict(&self, queue: &MqttQueue, held: &MessageQueue) -> Verdict {
        let verdict = Verdict::of(held);
        let confinement = self.confinement_of(held).filter(|_| verdict.reason == STORING);
        confinement.and_then(|confinement| confined::narrowing(&confinement, &queue.spec)).unwrap_or(verdict)
    }

    /// What the brokers are to have for a resource.
    pub(super) fn judge(&self, queue: &MqttQueue, held: &Held) -> Result<Declaration, Verdict> {
        let namespace = queue.namespace().unwrap_or_default();
        let own = self.own(queue, held);
        self.admit(&namespace).map_err(|Refusal { reason, message }| {
            let state = match own.map(stores) {
                None => "a queue reads what users of its namespace may",
                Some(true) => "the queue is about to stop storing",
                Some(false) => "the queue keeps its messages, but stores no new ones",
            };
            Verdict::no(reason, format!("{state}: {message}"))
        })?;
        if let Some(other) = held.get(&self.name_of(queue)).filter(|_| own.is_none()) {
            return Err(self.name_taken(&namespace, other));
        }
        if let Some((index, filter)) = queue.spec.filters.iter().enumerate().find(|(_, one)| !users::is_filter(one)) {
            let message =
                format!("filters[{index}]: {filter:?} is not a topic filter that a user could be allowed: correct it");
            return Err(Verdict::no("Invalid", message));
        }
        if own.is_none() {
            self.check_share(&namespace, held)?;
        }
        let mut declaration = self.declaration(queue, &namespace, held);
        if let Some(confinement) = Confinement::of(self.auth, own.map_or(&namespace, |own| self.author(own))) {
            declaration = confined::confine(&confinement, declaration, own)?;
        }
        for (index, group) in queue.spec.groups.iter().enumerate() {
            self.check_group(index, group, &namespace, own, held)?;
        }
        Ok(declaration)
    }

    /// Fails if a new queue would take what is reserved for other namespaces. The brokers refuse one beyond their bound.
    fn check_share(&self, namespace: &str, held: &Held) -> Result<(), Verdict> {
        let mut shares = Shares::new(QUEUES_MAX, self.auth);
        held.values().for_each(|queue| shares.add(self.author(queue), 1));
        match shares.admit(namespace, 1) {
            Err(Shortage::Share) => Err(Verdict::no(
                "TooManyQueues",
                format!("{}: delete one", used_up(namespace, "queues", &self.names.broker)),
            )),
            Ok(()) | Err(Shortage::Bound) => Ok(()),
        }
    }

    fn name_taken(&self, namespace: &str, other: &MessageQueue) -> Verdict {
        let mut message =
            format!("{} has a queue {} of another owner: choose another name", self.names.broker, other.name);
        if namespace == self.names.namespace {
            let owner = other.declaration.owner.as_deref().unwrap_or_default();
            message
                .push_str(&format!(", or manage that queue by setting the annotation {OWNER_ANNOTATION} to {owner:?}"));
        }
        Verdict::no("NameTaken", message)
    }

    /// A member gets the messages of every queue with its group's name, so two namespaces never share one.
    fn check_group(
        &self,
        index: usize,
        group: &Group,
        namespace: &str,
        own: Option<&MessageQueue>,
        held: &Held,
    ) -> Result<(), Verdict> {
        let has_group = |held: &MessageQueue| groups(&held.declaration).iter().any(|one| one.name == group.name);
        if !own.is_some_and(has_group) && held.values().any(|other| has_group(other) && self.author(other) != namespace)
        {
            let message = format!(
                "groups[{index}].name: a queue of another namespace has the group {:?}: choose another name, such as {:?}",
                group.name,
                format!("{namespace}.{}", group.name)
            );
            return Err(Verdict::no("GroupTaken", message));
        }
        let Some(name) = &group.dead_letter_queue else { return Ok(()) };
        match held.get(&self.queue_name(namespace, name)) {
            Some(target) if target.declaration.dead_letters == Some(true) && self.author(target) == namespace => Ok(()),
            _ => {
                let message = format!(
                    "groups[{index}].deadLetterQueue: namespace {namespace} has no MqttQueue {name:?} with deadLetters on {}: make it",
                    self.names.broker
                );
                Err(Verdict::no("DeadLetterQueueMissing", message))
            }
        }
    }

    fn declaration(&self, queue: &MqttQueue, namespace: &str, held: &Held) -> Declaration {
        // No `..`: a field that does not reach the brokers does not compile.
        let MqttQueueSpec {
            broker_ref: _,
            filters,
            dead_letters,
            receipts,
            partitions,
            store_qos0,
            messages_max,
            bytes_max,
            overflow,
            keep: Keep { seconds, bytes },
            groups,
            deletion_policy: _,
        } = queue.spec.clone();
        // The schema bounds all numbers, and the brokers refuse the greatest.
        let narrow = |number: i32| Some(u16::try_from(number).unwrap_or(u16::MAX));
        // A bridge that names a group which is in use must not lock its workers out.
        let is_reserved = |name: &String| {
            let own = self
                .own(queue, held)
                .and_then(|own| self::groups(&own.declaration).iter().find(|one| one.name == *name));
            self.groups_of_bridges.contains(&[namespace.to_owned(), queue.name_any(), name.clone()])
                && own.is_none_or(|own| own.prefetch == Some(0))
        };
        let group = |Group {
                         name,
                         order,
                         ack_timeout_seconds,
                         prefetch,
                         deliveries_max,
                         dead_letter_queue,
                         discard_rejected,
                         metadata,
                     }| {
            let (prefetch, is_adaptive) = match prefetch {
                _ if is_reserved(&name) => (0, false),
                0 => (UNSET_PREFETCH, true),
                _ => (prefetch, false),
            };
            GroupDeclaration {
                name,
                order: Some(match order {
                    Order::Topic => message_queues::Order::Topic,
                    Order::None => message_queues::Order::None,
                }),
                ack_timeout_seconds: Some(ack_timeout_seconds.cast_unsigned()),
                prefetch: narrow(prefetch),
                adaptive_prefetch: is_adaptive.then_some(true),
                discard_rejected: discard_rejected.then_some(true),
                metadata: metadata.then_some(true),
                deliveries_max: narrow(deliveries_max),
                dead_letter_queue: dead_letter_queue.map(|name| self.queue_name(namespace, &name)),
            }
        };
        let [messages_max, bytes_max, seconds, bytes] =
            [messages_max, bytes_max, seconds, bytes].map(|limit| limit.map(i64::cast_unsigned));
        // Each key has the value that the brokers answer with, so that the two can be compared.
        Declaration {
            owner: self.owner_of(&Identity::of(queue, &self.names), held),
            filters: Some(filters),
            dead_letters: Some(dead_letters),
            receipts: receipts.map(|Receipts { of, latest_only }| ReceiptsDeclaration {
                of,
                latest_only,
                clients: Vec::new(),
            }),
            partitions: narrow(partitions),
            store_qos0: Some(store_qos0),
            messages_max,
            bytes_max,
            overflow: Some(match overflow {
                Overflow::DropOldest => OverflowPolicy::DropOldest,
                Overflow::DropNewest => OverflowPolicy::DropNewest,
                Overflow::Refuse => OverflowPolicy::Refuse,
            }),
            keep: Some(message_queues::Keep { seconds, bytes }),
            groups: Some(groups.into_iter().map(group).collect()),
        }
    }
}

/// The groups of a queue.
pub(super) fn groups(declaration: &Declaration) -> &[GroupDeclaration] {
    declaration.groups.as_deref().unwrap_or_default()
}

/// Whether the brokers have declared the queue of this name. It has no resource, and counts for no share.
pub(super) fn is_default_dead_letters(name: &str) -> bool {
    name.ends_with(DEFAULT_DEAD_LETTERS_SUFFIX)
}

/// A queue whose groups leave out the default dead-letter queue, as those of its resource do.
pub(super) fn as_written(mut held: MessageQueue) -> MessageQueue {
    for group in held.declaration.groups.iter_mut().flatten() {
        group.dead_letter_queue.take_if(|name| is_default_dead_letters(name));
    }
    held
}

/// The declaration that stops a queue from storing, if it stores.
pub(super) fn suspension(held: &MessageQueue) -> Option<Declaration> {
    let filters = Some(vec![SUSPENDED_FILTER.to_owned()]);
    stores(held).then(|| Declaration { filters, receipts: None, ..held.declaration.clone() })
}

/// Whether a queue takes messages from publishers, or the receipts of their commands.
pub(super) fn stores(held: &MessageQueue) -> bool {
    held.declaration.receipts.is_some()
        || held.declaration.filters.iter().flatten().any(|filter| filter != SUSPENDED_FILTER)
}
