//! What the status and the Events of each bridge say.

use std::sync::Arc;

use futures_util::{StreamExt, stream};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use mqtt_admin_api::bridges::Bridge;

use super::{
    CONCURRENCY,
    names::{BridgeNames, replaced_suffix},
};
use crate::{
    broker::{
        names::Names,
        status::{one_line, whole_seconds},
    },
    controller::Context,
    kubernetes::{event::Event, readiness, verdict::Verdict},
    references,
    resources::{BridgeColumns, MqttBridge, MqttBridgeStatus, condition::READY},
};

/// The most statuses that one round writes: more than a broker has bridges, but anybody may make resources that name it.
const WRITES_MAX: usize = 500;

/// What is to be said of a resource.
pub(super) struct BridgeState {
    pub bridge: Arc<MqttBridge>,
    pub verdict: Verdict,
    /// What it has told the brokers, if that is known.
    pub report: Option<Bridge>,
}

/// Writes the statuses that say something else.
pub(super) async fn tell(mut states: Vec<BridgeState>, broker: &Names, cluster_id: Option<&str>, context: &Context) {
    let now = (context.now)();
    states.sort_by_key(|state| state.report.is_none());
    let statuses = states.into_iter().map(|state| (status(&state, broker, cluster_id, now), state));
    let changes: Vec<_> =
        statuses.filter(|(status, state)| state.bridge.status.as_ref() != Some(status)).take(WRITES_MAX).collect();
    stream::iter(changes).for_each_concurrent(CONCURRENCY, |(status, state)| publish(state, status, context)).await;
}

fn status(
    BridgeState { bridge, verdict, report }: &BridgeState,
    broker: &Names,
    cluster_id: Option<&str>,
    now: Timestamp,
) -> MqttBridgeStatus {
    let names = BridgeNames::of(bridge, broker, cluster_id);
    let (report, before) = (report.as_ref(), bridge.status.as_ref());
    let reported = report.map(|report| &report.status);
    let backlog = report.and_then(|report| report.backlog);
    // The target stays true while the brokers can't be asked.
    let target = reported.map(|status| one_line(&status.target)).filter(|target| !target.is_empty());
    let target = target.or_else(|| before.filter(|_| verdict.holds.is_none())?.target.clone());
    let error_time =
        reported.and_then(|status| Timestamp::from_millisecond(status.last_error_at_ms?.cast_signed()).ok());
    let oldest_before = before.and_then(|before| before.oldest_message_time.as_ref());
    let oldest_age = report.and_then(|report| report.oldest_age_seconds);
    let column = |text: Option<String>| text.unwrap_or_else(|| "unknown".to_owned());
    MqttBridgeStatus {
        conditions: vec![verdict.condition(READY, conditions(bridge), bridge.metadata.generation, now)],
        observed_generation: bridge.metadata.generation,
        status_topic: Some(names.status_topic()),
        remote_id: names.remote_id,
        default_id_suffix: replaced_suffix(bridge),
        backlog: backlog.map(u64::cast_signed),
        oldest_message_time: readiness::oldest_message_time(oldest_age, backlog, oldest_before, now),
        last_error: reported.and_then(|status| status.last_error.as_deref()).map(one_line),
        last_error_time: error_time.map(|time| Time(whole_seconds(time))),
        columns: Some(BridgeColumns {
            target: column(target.clone()),
            backlog: match bridge.spec.is_inbound() {
                true => "n/a".to_owned(),
                false => column(backlog.map(|count| count.to_string())),
            },
        }),
        target,
        references: references::of_bridge(&bridge.spec),
    }
}

fn conditions(bridge: &MqttBridge) -> &[Condition] {
    bridge.status.as_ref().map_or(&[][..], |status| &status.conditions)
}

/// Writes a status, and an Event if it has another reason.
async fn publish(BridgeState { bridge, verdict, .. }: BridgeState, status: MqttBridgeStatus, context: &Context) {
    let before = readiness::ready(conditions(&bridge));
    let is_news = !verdict.passes && before.is_none_or(|before| before.reason != verdict.reason);
    if context.write_status(&*bridge, &status).await && is_news {
        let event = match verdict.holds {
            Some(true) => Event::normal("BridgeReady", verdict.message),
            _ => Event::warning("BridgeNotReady", format!("{}: {}", verdict.reason, verdict.message)),
        };
        context.record(&*bridge, event).await;
    }
}
