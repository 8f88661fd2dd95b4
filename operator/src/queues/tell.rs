//! What the status and the Events of each queue say.

use std::sync::Arc;

use futures_util::{StreamExt, stream};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use mqtt_admin_api::message_queues::{GroupFigures, MessageQueue};

use super::judge::FULL;
use crate::{
    broker_client::backlog_path,
    controller::Context,
    kubernetes::{
        event::Event,
        readiness::{self, CONSUMER_REASONS},
        verdict::Verdict,
    },
    resources::{GroupStatus, MqttQueue, MqttQueueStatus, QueueColumns, condition::READY},
};

/// How many statuses are written at the same time.
const CONCURRENCY: usize = 16;
/// The most that one round writes: more than a broker has queues, but anybody may make resources that name it.
const WRITES_MAX: usize = 500;

/// What is to be said of a resource.
pub(super) struct QueueState {
    pub queue: Arc<MqttQueue>,
    pub verdict: Verdict,
    /// Its queue, if the brokers are known to have it.
    pub held: Option<MessageQueue>,
}

/// Writes the statuses that say something else. `admin_url` is where readers reach the admin API.
pub(super) async fn tell(mut states: Vec<QueueState>, admin_url: Option<&str>, context: &Context) {
    let now = (context.now)();
    states.sort_by_key(|state| state.held.is_none());
    let statuses = states.into_iter().map(|state| (status(&state, admin_url, now), state));
    let changes: Vec<_> =
        statuses.filter(|(status, state)| state.queue.status.as_ref() != Some(status)).take(WRITES_MAX).collect();
    stream::iter(changes).for_each_concurrent(CONCURRENCY, |(status, state)| publish(state, status, context)).await;
}

fn status(
    QueueState { queue, verdict, held }: &QueueState,
    admin_url: Option<&str>,
    now: Timestamp,
) -> MqttQueueStatus {
    let (held, before) = (held.as_ref(), queue.status.as_ref());
    let (backlog, members) = (signed(held.and_then(|held| held.backlog)), signed(held.and_then(|held| held.members)));
    let column = |figure: Option<i64>| figure.map_or("unknown".to_owned(), |figure| figure.to_string());
    let group = |GroupFigures { name, backlog, members, .. }| GroupStatus {
        name,
        backlog: signed(backlog),
        members: signed(members),
    };
    let oldest_before = before.and_then(|before| before.oldest_message_time.as_ref());
    // Names and addresses stay true while the brokers can't be asked.
    let known_before = before.filter(|_| verdict.holds.is_none());
    MqttQueueStatus {
        conditions: vec![verdict.condition(READY, conditions(queue), queue.metadata.generation, now)],
        observed_generation: queue.metadata.generation,
        queue_name: held.map(|held| held.name.clone()).or_else(|| known_before?.queue_name.clone()),
        backlog,
        oldest_message_time: held
            .and_then(|held| readiness::oldest_message_time(held.oldest_age_seconds, held.backlog, oldest_before, now)),
        members,
        groups: held.into_iter().flat_map(|held| held.groups.clone()).map(group).collect(),
        backlog_url: admin_url.and_then(|url| {
            held.map(|held| format!("{url}{}", backlog_path(&held.name))).or_else(|| known_before?.backlog_url.clone())
        }),
        columns: Some(QueueColumns { backlog: column(backlog), members: column(members) }),
    }
}

fn signed(figure: Option<u64>) -> Option<i64> {
    figure.map(u64::cast_signed)
}

fn conditions(queue: &MqttQueue) -> &[Condition] {
    queue.status.as_ref().map_or(&[][..], |status| &status.conditions)
}

/// Writes a status, and an Event if it has another reason.
async fn publish(QueueState { queue, verdict, .. }: QueueState, status: MqttQueueStatus, context: &Context) {
    let before = readiness::ready(conditions(&queue));
    let is_news = !verdict.passes && before.is_none_or(|before| before.reason != verdict.reason);
    if context.write_status(&*queue, &status).await && is_news {
        let event = match verdict.holds {
            _ if verdict.reason == FULL => Event::warning("QueueFull", verdict.message),
            _ if CONSUMER_REASONS.iter().any(|(_, reason)| *reason == verdict.reason) => {
                Event::warning("ConsumerFailing", format!("{}: {}", verdict.reason, verdict.message))
            }
            Some(true) => Event::normal("QueueReady", verdict.message),
            _ => Event::warning("QueueNotReady", format!("{}: {}", verdict.reason, verdict.message)),
        };
        context.record(&*queue, event).await;
    }
}
