//! What the status and the Events of each queue say.

use std::sync::Arc;

use futures_util::{StreamExt, stream};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{
    Api, Resource, ResourceExt,
    api::{Patch, PatchParams},
};
use mqtt_admin_api::message_queues::{GroupFigures, MessageQueue};
use serde_json::json;

use super::judge::{FULL, Verdict};
use crate::{
    api::{GroupStatus, MqttQueue, MqttQueueStatus, QueueColumns, condition},
    broker::{names::OPERATOR, status::whole_seconds},
    broker_client::backlog_path,
    controller::Context,
    kubernetes::{api_error, event::Event},
};

/// How many statuses are written at the same time.
const CONCURRENCY: usize = 16;
/// The most that one round writes: more than a broker has queues, but anybody may make resources that name it.
const WRITES_MAX: usize = 500;
/// The time of the oldest message is computed from its age, some time after a broker has told that. Nearer times are the same.
const TIME_TOLERANCE: SignedDuration = SignedDuration::from_secs(5);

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
    // Names and addresses stay true while the brokers can't be asked.
    let known_before = before.filter(|_| verdict.ready.is_none());
    MqttQueueStatus {
        conditions: vec![ready(queue, verdict, now)],
        observed_generation: queue.metadata.generation,
        queue_name: held.map(|held| held.name.clone()).or_else(|| known_before?.queue_name.clone()),
        backlog,
        oldest_message_time: held.and_then(|held| oldest_message_time(held, before, now)),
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

fn ready(queue: &MqttQueue, verdict: &Verdict, now: Timestamp) -> Condition {
    let status = match verdict.ready {
        Some(true) => "True",
        Some(false) => "False",
        None => "Unknown",
    };
    let since = said(queue).filter(|before| before.status == status).map(|before| before.last_transition_time.clone());
    Condition {
        type_: condition::READY.to_owned(),
        status: status.to_owned(),
        reason: verdict.reason.to_owned(),
        message: verdict.message.clone(),
        observed_generation: queue.metadata.generation,
        last_transition_time: since.unwrap_or_else(|| Time(whole_seconds(now))),
    }
}

fn said(queue: &MqttQueue) -> Option<&Condition> {
    queue.status.as_ref()?.conditions.iter().find(|one| one.type_ == condition::READY)
}

/// A time instead of an age, which would have to be written again and again.
fn oldest_message_time(held: &MessageQueue, before: Option<&MqttQueueStatus>, now: Timestamp) -> Option<Time> {
    let age = held.oldest_age_seconds.filter(|age| *age > 0 || held.backlog > Some(0))?;
    let time = whole_seconds(now.checked_sub(SignedDuration::from_secs(age.cast_signed())).ok()?);
    let before = before.and_then(|before| before.oldest_message_time.clone());
    Some(before.filter(|before| before.0.duration_since(time).abs() <= TIME_TOLERANCE).unwrap_or(Time(time)))
}

/// Writes a status, and an Event if it has another reason. A failure is told in the log only: the next round tries again.
async fn publish(QueueState { queue, verdict, .. }: QueueState, status: MqttQueueStatus, context: &Context) {
    let (name, namespace) = (queue.name_any(), queue.namespace().unwrap_or_default());
    let api: Api<MqttQueue> = Api::namespaced(context.client.clone(), &namespace);
    let patch = json!({ "apiVersion": MqttQueue::api_version(&()), "kind": MqttQueue::kind(&()), "status": status });
    match api.patch_status(&name, &PatchParams::apply(OPERATOR).force(), &Patch::Apply(&patch)).await {
        Ok(_) => context.metrics.wrote("MqttQueue"),
        // It was deleted meanwhile.
        Err(kube::Error::Api(status)) if status.code == 404 => return,
        Err(error) => {
            let error = api_error::in_words(&error);
            return tracing::warn!(name, namespace, error, "the status of a queue can't be written");
        }
    }
    if !verdict.passes && said(&queue).is_none_or(|before| before.reason != verdict.reason) {
        let event = match verdict.ready {
            _ if verdict.reason == FULL => Event::warning("QueueFull", verdict.message),
            Some(true) => Event::normal("QueueReady", verdict.message),
            _ => Event::warning("QueueNotReady", format!("{}: {}", verdict.reason, verdict.message)),
        };
        context.recorder.tell(&queue.object_ref(&()), event, &context.metrics, (context.now)()).await;
    }
}
