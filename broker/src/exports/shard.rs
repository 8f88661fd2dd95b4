//! The replicated state machine of one shard.

pub mod bus;

#[doc(hidden)]
pub use mqtt_shard::{AbsentSessions, AbsentWanted, WillPlace, WillTopic};
pub use mqtt_shard::{
    Ack, Attached, ClientEpoch, Close, CloseCause, Delivery, Destination, Effect, Evicted, Expected, Fanout, Holder,
    ListedSession, LongQueue, NewOwner, NewerTopics, Open, Outcome, Overflow, Owner, PROBE_TOPIC, Page, PeekedMessage,
    PolicyError, PublishOnce, QueueClass, QueueLimits, QueuePlace, QueuePolicy, QueueRead, QueueUsage, QueuedId,
    Redistribute, Refusal, Relayed, Removal, RetainedLevel, RetainedPosition, Sender, SessionList, SessionOrder,
    SessionPlace, SessionRanking, SessionsWanted, ShardLimits, SharedGroup, SharedGroups, StoredSession, Subscribed,
    Subscribers, Subscriptions, SubscriptionsOf, Totals, Unassigned, Will,
};

pub use crate::released::shard::command::{Command, Entry, Numbered};
#[doc(hidden)]
pub use crate::released::shard::state_machine::ProposedPages;
pub use crate::released::shard::state_machine::Shard;

/// A shard's part in backups and restores.
pub mod backup {
    pub use mqtt_shard::backup::{
        BackupAnswer, BackupRequest, CaptureAnswer, CaptureRequest, Cut, Failure, InTransit, Obstacle, OutboxPositions,
        PartitionRecord, QueuedRecord, RestoreAnswer, Restored, SessionRecord, ShardPosition, in_transit,
        is_consistent,
    };
    #[doc(hidden)]
    pub use mqtt_shard::backup::{BroadcastRecord, GROUPED_FIRST, ProgressRecord, Receiver};

    #[doc(hidden)]
    pub use crate::released::shard::backup::Export;
    pub use crate::released::shard::backup::{Piece, Record, RestoreBatch, RestoreRequest, StoredRecord};
}

/// Bans.
pub mod ban {
    pub use mqtt_shard::ban::{Ban, BanChange, BanError, BanKind, Bans, Network};
}

/// Limits of a shard.
pub mod limits {
    pub use mqtt_shard::limits::{
        ABSENT_HEAD_ITEMS_MAX, ACK_TIMEOUT_SECONDS_MAX, ADMIN_GROUP_MEMBERS_MAX, ANSWER_WITHIN, APPLY_WORK_MAX,
        BAN_REASON_CHARS_MAX, BAN_VALUE_CHARS_MAX, BANS_BYTES_MAX, BANS_MAX, CLIENT_ID_BYTES_MAX, EXCHANGES_KEPT_BYTES,
        FILTER_BYTES_MAX, GROUP_CREDIT_FIRST, GROUP_DELIVERIES_MAX, GROUP_NAME_BYTES_MAX, GROUP_PREFETCH_MAX,
        GROUP_WAITING_MAX, GROUP_WINDOW_BYTES_MAX, HEAD_BYTES_MAX, HEADS_BYTES_PLENTY, MEMBER_LEASES_BYTES_MAX,
        MEMBER_LEASES_ITEMS_MAX, MEMBER_REDISTRIBUTED_BYTES_MAX, MEMBER_REDISTRIBUTED_ITEMS_MAX, MESSAGE_QUEUES_MAX,
        QUEUE_CLASS_NAME_LENGTH_MAX, QUEUE_CLASS_PATTERN_LENGTH_MAX, QUEUE_CLASSES_MAX, QUEUE_ENTRY_BYTES,
        QUEUE_FILTER_BYTES_MAX, QUEUE_FILTERS_MAX, QUEUE_GROUPS_MAX, QUEUE_NAME_BYTES_MAX, QUEUE_OWNER_BYTES_MAX,
        QUEUE_PARTITIONS_MAX, QUEUE_SHARE_BYTES_MIN, QUEUE_SWEEP_MS, QUEUES_BYTES_MAX, QUEUES_MESSAGES_MAX,
        RELIEF_BYTES_MAX, RELIEF_PAUSE_MS, RESTORED_BANS_MAX, RETAINED_PAGE_BYTES_MAX, RETAINED_PAGE_ITEMS_MAX,
        RETAINED_PAGE_STEPS_MAX, RETAINED_SEEN_MAX, ROUTE_CHANGES_MAX, RUN_BYTES_MAX, RUN_BYTES_MIN, SEGMENT_BYTES,
        SEGMENT_ITEMS_MAX, SESSION_ACKS_AHEAD_MAX, SESSION_BYTES, SESSION_EXCHANGES_MAX, SESSION_QUEUE_BYTES_MAX,
        SESSION_QUEUE_ITEMS_MAX, SESSION_SPAN_MAX, SESSION_SUBSCRIPTIONS_MAX, SESSIONS_SHARE_BYTES_MIN,
        SHARD_EVICTIONS_MAX, SHARD_LEASES_BYTES_MAX, SHARD_OUTBOX_BYTES_MAX, SHARD_PUBLISHERS_BYTES_MAX,
        SHARD_PUBLISHERS_MAX, SHARD_QUEUE_BYTES_MAX, SHARD_QUEUE_BYTES_RANGE, SHARD_RESIDENT_BYTES_MAX,
        SHARD_RETAINED_BYTES_MAX, SHARD_RETAINED_BYTES_RANGE, SHARD_RETAINED_ITEMS_MAX, SHARD_RETAINED_ITEMS_RANGE,
        SHARD_SESSIONS_BYTES_MAX, SHARD_SESSIONS_BYTES_RANGE, SHARD_SESSIONS_MAX, SHARD_SESSIONS_RANGE,
        SHARD_WILLS_BYTES_MAX, SHARING_SESSIONS_PER_LOOK_MAX, STREAM_REFUSALS_MAX, SUBSCRIPTION_BYTES,
        SWEPT_ITEMS_PER_MS, TICK_DUE_MAX, UNFINISHED_PAGE_ITEMS, UNLIMITED, WILL_MEMBERS_MIN, WILL_WAIT_MS,
    };
}

/// Message queues.
pub mod message_queue {
    pub use mqtt_shard::message_queue::{
        Catalog, CatalogError, Declaration, DeclaredQueue, GroupDeclaration, GroupStatus, LeaseAddress, MemberCommand,
        Membership, MessageId, MessagePage, Order, PageRead, PartitionAddress, PartitionId, PartitionStatus,
        QueryAnswer, QueueId, QueueRoute, QueuedMessage, Start, Verdict,
    };
    #[doc(hidden)]
    pub use mqtt_shard::message_queue::{LeaseKind, Origin};

    pub use crate::released::shard::message_queue::{Change, Query, QueueCommand};

    #[doc(hidden)]
    pub mod pages {
        pub use mqtt_shard::message_queue::pages::{
            NextPage, Opened, PageAnswer, PageQuery, Progress, Reader, ReaderAnswer, Span, Surplus, UnreadPage,
        };

        pub use crate::released::shard::pages::{ReaderCommand, ReaderRequest};
    }
}

/// A `QueuePolicy` as logs, snapshots and frames hold it; for `#[serde(with)]`.
pub mod policy_record {
    pub use mqtt_shard::policy_record::{deserialize, serialize};
}

#[doc(hidden)]
pub mod presence {
    pub use mqtt_shard::presence::{Event, Listing, Payload, Peer, PresenceCommand, Reason, Routed, State, Wanted};
}

#[doc(hidden)]
pub mod space {
    pub use mqtt_shard::space::{
        Histogram, LargeQueue, Limits, Outlook, PartitionUsage, QueueName, SessionSizes, SpaceCommand, Usage,
    };

    /// A shard's part in the quotas of `docs/internals/space.md`.
    pub mod quota {
        pub use mqtt_shard::space::quota::{
            Quota, QuotaCommand, QuotaLimits, QuotaOrder, QuotaOutlook, QuotaUsage, Quotas,
        };
    }
}

/// The unacknowledged QoS 1 and 2 messages to a client, by packet id.
pub mod window {
    pub use mqtt_shard::window::Window;
}
