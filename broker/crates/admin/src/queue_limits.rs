//! `/api/v1/queues`: the limits of the queues of persistent sessions, and of shards.

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use mqtt_admin_api::settings::{self, OverflowPolicy, Queues, QueuesWanted, ShardLimitsWanted};
use mqtt_admin_api::strict;
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_shard::{Overflow, QueueClass, QueuePolicy, ShardLimits};

use super::members::ask_cluster;
use super::message_queues::Failure;
use super::{Answer, SharedState, refuse, unavailable};

pub(super) async fn get(State(shared): SharedState) -> Answer<Queues> {
    let policy = ask_cluster(&shared, ClusterRequest::Queues).await?;
    Ok(Json(shown(policy.map_err(|error| unavailable(&error.to_string()))?)))
}

/// Sets the limits for the whole cluster. Missing keys get their defaults.
pub(super) async fn set(State(shared): SharedState, body: Bytes) -> Answer<Queues> {
    let policy = strict(&body).map_err(|error| error.to_string()).and_then(with_defaults).map_err(|error| {
        let what = format!(
            "the body is not what queues hold: {error}; send {{\"overflow\": \"drop_oldest\", \"messages_max\": 100000, \"bytes_max\": 67108864}}, where overflow is drop_oldest, drop_newest or refuse"
        );
        refuse(StatusCode::UNPROCESSABLE_ENTITY, &what)
    })?;
    policy.check().map_err(|error| refuse(StatusCode::UNPROCESSABLE_ENTITY, &error.to_string()))?;
    let policy = ask_cluster(&shared, |answer| ClusterRequest::SetQueues { policy, answer }).await?;
    Ok(Json(shown(policy.map_err(|error| Failure::from(error).into_response())?)))
}

pub(super) fn shown_overflow(overflow: Overflow) -> OverflowPolicy {
    match overflow {
        Overflow::DropOldest => OverflowPolicy::DropOldest,
        Overflow::DropNewest => OverflowPolicy::DropNewest,
        Overflow::Refuse => OverflowPolicy::Refuse,
    }
}

pub(super) fn read_overflow(overflow: Option<OverflowPolicy>) -> Result<Option<Overflow>, String> {
    match overflow {
        None => Ok(None),
        Some(OverflowPolicy::DropOldest) => Ok(Some(Overflow::DropOldest)),
        Some(OverflowPolicy::DropNewest) => Ok(Some(Overflow::DropNewest)),
        Some(OverflowPolicy::Refuse) => Ok(Some(Overflow::Refuse)),
        Some(OverflowPolicy::Unknown) => Err("overflow: choose drop_oldest, drop_newest or refuse".to_owned()),
    }
}

fn shown(QueuePolicy { overflow, messages_max, bytes_max, classes, per_shard }: QueuePolicy) -> Queues {
    let class = |QueueClass { name, user, client_id, overflow, messages_max, bytes_max }| settings::QueueClass {
        name,
        user,
        client_id,
        overflow: overflow.map(shown_overflow),
        messages_max,
        bytes_max,
    };
    let ShardLimits { sessions_max, sessions_bytes_max, retained_messages_max, retained_bytes_max, queue_bytes_max } =
        per_shard;
    Queues {
        overflow: shown_overflow(overflow),
        messages_max,
        bytes_max,
        classes: classes.iter().cloned().map(class).collect(),
        per_shard: settings::ShardLimits {
            sessions_max,
            sessions_bytes_max,
            retained_messages_max,
            retained_bytes_max,
            queue_bytes_max,
        },
    }
}

fn with_defaults(
    QueuesWanted { overflow, messages_max, bytes_max, classes, per_shard }: QueuesWanted,
) -> Result<QueuePolicy, String> {
    let class = |settings::QueueClass { name, user, client_id, overflow, messages_max, bytes_max }| {
        read_overflow(overflow).map(|overflow| QueueClass { name, user, client_id, overflow, messages_max, bytes_max })
    };
    let ShardLimitsWanted {
        sessions_max,
        sessions_bytes_max,
        retained_messages_max,
        retained_bytes_max,
        queue_bytes_max,
    } = per_shard;
    let default = QueuePolicy::unlimited();
    Ok(QueuePolicy {
        overflow: read_overflow(overflow)?.unwrap_or(default.overflow),
        messages_max: messages_max.unwrap_or(default.messages_max),
        bytes_max: bytes_max.unwrap_or(default.bytes_max),
        classes: classes.into_iter().map(class).collect::<Result<_, _>>()?,
        per_shard: ShardLimits {
            sessions_max: sessions_max.unwrap_or(default.per_shard.sessions_max),
            sessions_bytes_max: sessions_bytes_max.unwrap_or(default.per_shard.sessions_bytes_max),
            retained_messages_max: retained_messages_max.unwrap_or(default.per_shard.retained_messages_max),
            retained_bytes_max: retained_bytes_max.unwrap_or(default.per_shard.retained_bytes_max),
            queue_bytes_max: queue_bytes_max.unwrap_or(default.per_shard.queue_bytes_max),
        },
    })
}
