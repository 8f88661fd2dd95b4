//! The queues that have no resource, and what the status of their broker says of them.

use std::{collections::BTreeSet, sync::Arc};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{Api, Client, ResourceExt, api::ListParams};
use mqtt_admin_api::message_queues::MessageQueue;

use super::{
    Held, is_managed,
    judge::{Host, stores},
};
use crate::{
    broker::names::Names,
    controller::Context,
    kubernetes::{verdict::Verdict, watched::named_broker},
    resources::{MqttBroker, MqttQueue},
};

/// The type of the condition, and the reason of its Event.
pub(super) const ORPHANED: &str = "OrphanedQueues";
/// The most queues that a message names.
const NAMED_MAX: usize = 10;

/// The condition of a broker, while it has such queues. It stays as it was until a round knows better.
pub(crate) fn condition(broker: &MqttBroker, context: &Context) -> Option<Condition> {
    let before = broker.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let message = match context.queue_schedule.findings(&broker.uid()?).orphans {
        Some(orphans) => report(&orphans, &Names::of(broker))?,
        None => before.iter().find(|one| one.type_ == ORPHANED)?.message.clone(),
    };
    let verdict = Verdict::yes("ResourceMissing", message);
    Some(verdict.condition(ORPHANED, before, broker.metadata.generation, (context.now)()))
}

/// Their names, unless that is unknown. The API server confirms them, since the cache is empty while its watch fails.
pub(super) async fn find(
    host: &Host<'_>,
    held: &Held,
    cached: &[Arc<MqttQueue>],
    client: &Client,
) -> Option<BTreeSet<String>> {
    let mut orphans: BTreeSet<String> = held.keys().cloned().collect();
    for own in cached.iter().filter_map(|queue| host.own(queue, held)) {
        orphans.remove(&own.name);
    }
    let namespaces: BTreeSet<&str> = orphans.iter().map(|name| host.author(&held[name])).collect();
    for namespace in namespaces {
        let queues = match Api::<MqttQueue>::namespaced(client.clone(), namespace).list(&ListParams::default()).await {
            Err(kube::Error::Api(status)) if status.code == 403 || status.code == 404 => continue,
            answer => answer.ok()?.items,
        };
        let queues = queues.iter().filter(|queue| is_managed(queue) && named_broker(*queue) == host.names);
        for own in queues.filter_map(|queue| host.own(queue, held)) {
            orphans.remove(&own.name);
        }
    }
    Some(orphans)
}

/// A queue in a report. It has no figures, with which the status would be written again and again.
pub(super) fn describe(held: &MessageQueue) -> String {
    let state = match stores(held) {
        true => "still stores",
        false if held.declaration.dead_letters == Some(true) => "dead letters",
        false => "stores nothing new",
    };
    format!("{} ({state})", held.name)
}

fn report(orphans: &[String], Names { broker, namespace }: &Names) -> Option<String> {
    let named = match orphans.len() {
        0 => return None,
        1..=NAMED_MAX => orphans.join(", "),
        all => format!("{} and {} more", orphans[..NAMED_MAX].join(", "), all - NAMED_MAX),
    };
    Some(format!(
        "these queues have no MqttQueue, and keep their messages: {named}. Apply an MqttQueue to manage one, or delete it with its \
         messages: kubectl mqtt -n {namespace} -b {broker} queue delete NAME --discard"
    ))
}
