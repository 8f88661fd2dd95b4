//! The limits of the queues of sessions (`spec.queues`). The configuration file has them when a cluster is founded; later the brokers
//! are told. Deliberately absent: declared queues (`queues`).

use kube::Resource;

use crate::{
    broker::{cluster_record::ClusterRecord, observe::Observed},
    broker_client::{self, QueueLimits},
    controller::Context,
    kubernetes::event::Event,
    resources::{MqttBroker, Queues, UNLIMITED},
};

/// Whether limits that the resource leaves unset stand for the disk.
///
/// The definition of release 0.2 stored its defaults in each resource, so removing one is a request. A resource that has none
/// although its cluster is from then has asked for nothing: it keeps those defaults until it has had all three. A cluster whose record
/// is lost gets the disk, since lower limits would drop messages.
pub(crate) fn unset_is_unlimited(queues: &Queues, record: &ClusterRecord, observed: &Observed) -> bool {
    let before = observed.cluster_record.as_deref().and_then(ClusterRecord::read);
    let is_from_then = before.is_some_and(|before| before.token == record.token && !before.unlimited_queues);
    !is_from_then
        || [queues.messages_max, queues.bytes_max, queues.per_shard.queue_bytes_max].iter().all(Option::is_some)
}

/// Has the brokers hold the limits of the resource, as far as their cluster version can.
pub(crate) async fn keep(
    broker: &MqttBroker,
    record: &ClusterRecord,
    observed: &Observed,
    token: &str,
    context: &Context,
) -> Result<(), String> {
    let Ok(cluster) = observed.known_cluster() else { return Ok(()) };
    let asked = QueueLimits::new(&broker.spec.queues, record.unlimited_queues);
    let wanted = asked.clone().for_version(cluster.cluster_version);
    let told = context.brokers.keep_queues(&observed.brokers(), token, &wanted).await;
    let is_news = told.map_err(|error| format!("the brokers can't be told what queues may hold: {error}"))?;
    let advice = advice(asked, cluster.cluster_version, record.unlimited_queues);
    for event in is_news.then(|| change(&wanted)).into_iter().chain(advice) {
        context.recorder.tell(&broker.object_ref(&()), event, &context.metrics, (context.now)()).await;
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

/// What to do for longer queues, if the cluster has lower limits than its user may expect.
fn advice(asked: QueueLimits, cluster_version: u32, unset_is_unlimited: bool) -> Option<Event> {
    if !broker_client::cluster_version(cluster_version).has_long_queues() {
        let note = format!(
            "spec.queues has limits above those of cluster version {cluster_version}, whose greatest apply: upgrade the brokers, and \
             finalize the upgrade"
        );
        return (asked.clone().for_file() != asked).then(|| Event::warning("QueuesLimited", note));
    }
    let kept = asked.former_defaults().join(", ");
    let remedy = match unset_is_unlimited {
        true => "remove these fields from the MqttBroker".to_owned(),
        false => format!("set these fields of the MqttBroker to {UNLIMITED}"),
    };
    let note = format!(
        "queues of sessions keep the former defaults of {kept}: to let them grow as large as the disk, {remedy}"
    );
    (!kept.is_empty()).then(|| Event::normal("QueuesLimited", note))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_has_lower_limits_than_need_be_is_told_how_to_raise_them() {
        let rows = [
            ("{}", 4, true, ""),
            ("{messagesMax: 5}", 4, true, ""),
            (
                "{messagesMax: 100000}",
                4,
                true,
                "of queues.messagesMax (100000): to let them grow as large as the disk, remove",
            ),
            ("{}", 4, false, "queueBytesMax (268435456): to let them grow as large as the disk, set these"),
            ("{messagesMax: 100000}", 3, true, ""),
            ("{classes: [{name: a, user: u, bytesMax: 200000000}]}", 3, true, "above those of cluster version 3"),
        ];
        for (queues, version, unlimited, words) in rows {
            let asked = QueueLimits::new(&serde_yaml::from_str(queues).unwrap(), unlimited);
            let note = advice(asked, version, unlimited).map(|event| event.note).unwrap_or_default();
            assert!(note.contains(words) && note.is_empty() == words.is_empty(), "{queues} at {version}: {note}");
        }
    }
}
