//! Events: the main steps of the operator, for `kubectl describe`.
//!
//! They report changes, so there are none at rest, and an Event that each reconcile repeats is written once. `kube`'s own
//! recorder cannot suppress repetitions. An Event that cannot be written is logged and dropped, since nothing depends
//! on it.

use jiff::Timestamp;
use k8s_openapi::{
    api::{core::v1::ObjectReference, events::v1},
    apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta},
};
use kube::{Api, Client, api::PostParams};

use crate::{broker::names::OPERATOR, recent::RecentMap, telemetry::Metrics};

/// Longest note that the API server accepts.
const NOTE_BYTES_MAX: usize = 1024;

/// An Event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Event {
    /// The Event is a warning.
    pub warning: bool,
    /// A short reason in CamelCase.
    pub reason: &'static str,
    /// A sentence for people.
    pub note: String,
}

impl Event {
    /// Reports a step.
    pub(crate) fn normal(reason: &'static str, note: impl Into<String>) -> Self {
        Self { warning: false, reason, note: note.into() }
    }

    /// Reports a problem.
    pub(crate) fn warning(reason: &'static str, note: impl Into<String>) -> Self {
        Self { warning: true, reason, note: note.into() }
    }
}

/// Writes Events.
pub(crate) struct Recorder {
    client: Client,
    instance: String,
    /// The last Event, by the uid of its resource and its subject.
    last: RecentMap<Content>,
}

/// The reason and the note of an Event.
type Content = (&'static str, String);

impl Recorder {
    /// A recorder that signs with the name of this instance of the operator.
    pub(crate) fn new(client: Client, instance: String) -> Self {
        Self { client, instance, last: RecentMap::default() }
    }

    /// Writes an Event, unless it repeats the last one of its subject.
    pub(crate) async fn tell(&self, about: &ObjectReference, event: Event, metrics: &Metrics, now: Timestamp) {
        if !self.is_news(about, &event) {
            return;
        }
        let Event { warning, reason, mut note } = event;
        note.truncate(note.floor_char_boundary(NOTE_BYTES_MAX));
        tracing::info!(reason, note, name = about.name, namespace = about.namespace, "event");
        let namespace = about.namespace.clone().unwrap_or_default();
        let object = v1::Event {
            metadata: ObjectMeta {
                name: Some(format!("{}.{:x}", about.name.as_deref().unwrap_or(OPERATOR), now.as_nanosecond())),
                namespace: Some(namespace.clone()),
                ..ObjectMeta::default()
            },
            event_time: Some(MicroTime(now)),
            reporting_controller: Some(OPERATOR.to_owned()),
            reporting_instance: Some(self.instance.clone()),
            action: Some("Reconcile".to_owned()),
            reason: Some(reason.to_owned()),
            note: Some(note),
            type_: Some(if warning { "Warning" } else { "Normal" }.to_owned()),
            regarding: Some(about.clone()),
            ..v1::Event::default()
        };
        let events: Api<v1::Event> = Api::namespaced(self.client.clone(), &namespace);
        match events.create(&PostParams::default(), &object).await {
            Ok(_) => metrics.wrote("Event"),
            Err(error) => tracing::warn!(%error, reason, "cannot write an Event"),
        }
    }

    fn is_news(&self, about: &ObjectReference, event: &Event) -> bool {
        let key = format!("{}/{}", about.uid.as_deref().unwrap_or_default(), subject(event.reason));
        let content = (event.reason, event.note.clone());
        self.last.insert(key, content.clone()) != Some(content)
    }
}

/// Reasons that report a problem and its end have the same subject, so that the same problem is reported again when it
/// returns.
fn subject(reason: &'static str) -> &'static str {
    match reason {
        "Recovered" => "Degraded",
        "Unavailable" => "Available",
        "QueueNotReady" | "QueueFull" => "QueueReady",
        "BridgeNotReady" => "BridgeReady",
        "FailoverNotReady" => "FailoverReady",
        "Rebalanced" | "RebalanceStopped" | "RebalanceFailed" => "Rebalancing",
        reason => reason,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_trouble_is_told_once_and_again_when_it_comes_back() {
        let (_, client) = crate::fixtures::ApiServer::start();
        let recorder = Recorder::new(client, "test".to_owned());
        let about = |uid: &str| ObjectReference { uid: Some(uid.to_owned()), ..ObjectReference::default() };
        let full = || Event::warning("Degraded", "the volume is full");
        let over = || Event::normal("Recovered", "nothing is wrong any more");
        for (event, news) in [(full(), true), (full(), false), (over(), true), (over(), false), (full(), true)] {
            assert_eq!(recorder.is_news(&about("a"), &event), news, "{}", event.reason);
        }
        assert!(recorder.is_news(&about("a"), &Event::warning("Degraded", "another trouble")));
        assert!(recorder.is_news(&about("b"), &full()), "another resource");
    }
}
