//! The limits of the queues of sessions (`spec.queues`), which the brokers are told through their admin API. Deliberately absent: declared
//! queues (`queues`).

use kube::ResourceExt;
use serde_json::Value;

use crate::{
    broker::{cluster_record::ClusterRecord, observe::Observed},
    broker_client::{AdminAccess, QueueLimits},
    controller::Context,
    kubernetes::event::Event,
    resources::{MqttBroker, UNLIMITED},
};

/// The manifest of the last `kubectl apply`, which has no defaults.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The fields that have the default which the definition of release 0.2 stored in each resource. They count as unset.
///
/// Such a resource has all three limits, or at least that of a shard. One without a record may be a saved copy or a new one, so it needs
/// all three defaults. A field is chosen for good once it has had another value, or a manifest is known to have it.
pub(crate) fn stored_defaults(broker: &MqttBroker, observed: &Observed) -> Vec<String> {
    let (queues, record) = (&broker.spec.queues, observed.record());
    let mut fields = QueueLimits::from(queues).former_defaults();
    let limits = [queues.messages_max, queues.bytes_max, queues.per_shard.queue_bytes_max];
    match record.map(|record| record.stored_defaults) {
        Some(Some(known)) => fields.retain(|field| known.iter().any(|known| known == field)),
        Some(None) if limits.iter().all(Option::is_some) || fields.iter().any(|field| field.contains("perShard")) => {}
        None if fields.len() == limits.len() => {}
        Some(None) | None => fields.clear(),
    }
    let manifest = broker.annotations().get(LAST_APPLIED).and_then(|text| serde_json::from_str::<Value>(text).ok());
    let manifest = manifest.unwrap_or_default();
    fields.retain(|field| field.split('.').fold(&manifest, |above, name| &above[name]).is_null());
    fields.into_iter().map(str::to_owned).collect()
}

/// Has the brokers hold the limits of the resource.
pub(crate) async fn keep(
    broker: &MqttBroker,
    record: &ClusterRecord,
    observed: &Observed,
    access: &AdminAccess,
    context: &Context,
) -> Result<(), String> {
    if observed.known_cluster().is_err() {
        return Ok(());
    }
    let stored_defaults = record.stored_defaults.as_deref().unwrap_or_default();
    let wanted = QueueLimits::new(&broker.spec.queues, stored_defaults);
    let told = context.brokers.keep_queues(&observed.brokers(), access, &wanted).await;
    let is_news = told.map_err(|error| format!("the brokers can't be told what queues may hold: {error}"))?;
    for event in is_news.then(|| change(&wanted)).into_iter().chain(advice(stored_defaults)) {
        context.record(broker, event).await;
    }
    Ok(())
}

fn change(limits: &QueueLimits) -> Event {
    let amount = |limit: Option<i64>, unit: &str| match limit.filter(|limit| *limit < UNLIMITED) {
        Some(limit) => format!("up to {limit} {unit}"),
        None => format!("as many {unit} as the disk has room for"),
    };
    let (messages, bytes) = (amount(limits.messages_max, "messages"), amount(limits.bytes_max, "bytes"));
    let (overflow, classes) = (&limits.overflow, limits.classes.len());
    Event::normal(
        "QueuesChanged",
        format!("queues hold {messages} and {bytes}, at the limit: {overflow}; classes: {classes}"),
    )
}

/// Why the cluster has other limits than its resource.
fn advice(stored_defaults: &[String]) -> Option<Event> {
    let note = format!(
        "the defaults of release 0.2 in {} are lifted: remove these fields, and set them again only if you want a limit",
        stored_defaults.join(", ")
    );
    (!stored_defaults.is_empty()).then(|| Event::normal("QueuesLimited", note))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_has_other_limits_than_the_resource_is_told_why() {
        assert!(advice(&[]).is_none());
        let note = advice(&["spec.queues.messagesMax".to_owned()]).unwrap().note;
        assert!(note.contains("in spec.queues.messagesMax are lifted"), "{note}");
    }
}
