//! The replicated state machine of one shard: persistent sessions with their queues and QoS 2 exchanges, retained
//! messages, the holders of client ids, wills and presence.
//!
//! Commands in, effects out. Deliberately absent: sockets, files, clocks, randomness, a runtime. Each entry carries the
//! time, set by the shard's leader.

mod apply;
mod backlog;
pub mod backup;
pub mod ban;
mod broadcasts;
pub mod bus;
mod command;
mod inspection;
mod legacy;
pub mod limits;
mod matching;
pub mod message_queue;
mod outbox;
pub mod policy_record;
pub mod presence;
mod publish;
mod queue;
mod queue_policy;
pub mod receipts;
mod receivers;
mod recovery;
pub mod refusal_cause;
mod refusals;
mod restrictions;
mod retained;
mod session;
mod shares;
mod small_map;
mod snapshot;
pub mod space;
mod state_machine;
mod steps;
mod streams;
pub mod users;
pub mod window;
pub mod wire;

#[cfg(test)]
mod tests;

pub use broadcasts::{is_broadcast, pending_broadcasts};
pub use command::{
    Ack, ClientEpoch, Close, CloseCause, Command, Delivery, Destination, Effect, Entry, Evicted, Fanout, Holder,
    NewOwner, Numbered, Open, Outcome, Owner, PublishOnce, Redistribute, Refusal, RelayKind, Relayed, RetainedPosition,
    Sender, Skip, Will,
};
pub use inspection::reading::{SessionRights, SubscriptionChoice, has_topic, session_rights};
pub use inspection::{
    SharedGroup, SharedGroups, StoredSession, Subscribed, Subscribers, Subscriptions, SubscriptionsOf,
    find_absent_subscribers, find_shared_groups,
};
pub use legacy::forgotten::DropSettings;
pub use outbox::member_of;
pub use outbox::relay::encoded_leaving;
pub use queue::long_queues::LongQueue;
pub use queue::peek::{PeekedMessage, QueuePlace, QueueRead, QueuedId};
pub use queue::removal::Removal;
pub use queue_policy::{Overflow, PolicyError, QueueClass, QueueLimits, QueuePolicy, ShardLimits};
pub use refusal_cause::{FullHolder, Limit};
pub use refusals::Flow;
pub use restrictions::{
    RightsChange, RightsCommand, RightsReport, SuspendedSubscription, Suspension, dropped_withheld_messages,
    missed_messages, sessions_with_suspensions, suspended_subscriptions, suspended_subscriptions_of, withholding,
};
pub use retained::Page;
pub use retained::inspection::{PROBE_TOPIC, RetainedLevel};
pub use retained::newer_topics::NewerTopics;
pub use retained::recent_pages::ProposedPages;
pub use session::absence::{AbsentSessions, AbsentWanted};
pub use session::ranking::{ListedSession, SessionOrder, SessionRanking, SessionsWanted};
pub use session::shared_subscriptions::Unassigned;
pub use session::will_index::{WillPlace, WillTopic};
pub use session::{Attached, SessionPlace};
pub use snapshot::STEPWISE;
pub use state_machine::{Shard, Totals, routes_digest};
pub use streams::Expected;
