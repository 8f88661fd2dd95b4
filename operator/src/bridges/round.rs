//! What a round does for one bridge. The queue comes first, so that messages are stored while anything else is still wrong.

use std::sync::Arc;

use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{ConfigMap, Pod, Secret},
};
use kube::{Api, ResourceExt, api::ListParams};
use mqtt_admin_api::bridges::Bridge;

use super::{
    brokers_pod::BrokersPod,
    build::{self, METRICS_PORT, Program},
    children::{Children, unreadable},
    config::{self, Config, SecretFile},
    connection::{self, Connection, Login},
    names::{BRIDGE_LABEL, BridgeNames},
    state,
};
use crate::{
    broker::{listeners::Listeners, names::Names, observe::Observed},
    confinement::{Confinement, RECEIPT_PREFIX},
    controller::Context,
    kubernetes::{verdict::Verdict, watched::named_broker},
    resources::{CA_KEY, MqttBridge, MqttBroker, MqttQueue, MqttUser, Side},
};

/// A round with brokers that have answered.
pub(super) struct Round<'a> {
    pub broker: &'a MqttBroker,
    pub observed: &'a Observed,
    pub listeners: Listeners,
    pub cluster_id: Option<&'a str>,
    /// Why nothing may change.
    pub frozen: Option<Verdict>,
    pub context: &'a Context,
}

impl Round<'_> {
    /// Makes the objects of a bridge as far as they can be made, and says how it is. `report` is what it has told the brokers.
    pub(super) async fn reconcile(&self, bridge: &MqttBridge, report: Option<&Bridge>) -> Result<Verdict, Verdict> {
        let (spec, settings, host) = (&bridge.spec, &self.context.settings, Names::of(self.broker));
        let side = side_of(bridge)?;
        let names = &BridgeNames::of(bridge, &host, self.cluster_id);
        let inherited = &self.broker.spec.inherited_metadata;
        let children = &Children { bridge, names, inherited, frozen: self.frozen.as_ref(), context: self.context };

        let queue = match spec.from.queue {
            _ if side.is_inbound() => None,
            Some(_) => Some(self.named_queue(children)?),
            None => Some(self.own_queue(children).await?),
        };
        let connection = &connection::choose(self.broker, &self.listeners, &spec.broker, &settings.cluster_domain)?;
        let user = match connection.login {
            Login::Made => Some(self.user(children, queue.as_ref()).await?),
            Login::Given | Login::Anonymous => None,
        };
        let queue_name = queue.as_ref().map(name_in_broker).transpose()?;
        // A pod that starts before its Secrets are there waits for them with growing pauses.
        user.as_ref().map_or(Ok(()), state::of_user)?;
        let broker_ca = self.broker_ca(connection).await?;
        let config = Config::of(&config::Input {
            spec,
            side,
            names,
            connection,
            queue: queue_name,
            has_broker_ca: broker_ca.is_some(),
            metrics_address: settings.listen_on.at(METRICS_PORT),
        });
        check_secrets(children, &config.secret_files).await?;
        let deployment = self.run(children, Program { spec, names, config, broker_ca }).await?;

        match state::of_program(&deployment, report, side.is_inbound()) {
            Some(running @ Verdict { holds: Some(true), .. }) => {
                queue.as_ref().map_or(Ok(()), state::of_queue)?;
                Ok(queue.as_ref().and_then(state::of_narrowed).unwrap_or(running))
            }
            Some(verdict) => Ok(verdict),
            None => {
                let labelled = ListParams::default().labels(&format!("{BRIDGE_LABEL}={}", names.resource));
                let pods =
                    children.api::<Pod>().list(&labelled).await.map_err(|error| unreadable("its pod", &error))?;
                Ok(state::of_pods(&deployment, &pods.items, report, connection, (self.context.now)()))
            }
        }
    }

    fn named_queue(&self, Children { bridge, names, .. }: &Children<'_>) -> Result<MqttQueue, Verdict> {
        let (host, BridgeNames { queue: name, group, .. }) = (Names::of(self.broker), names);
        let queue = self.context.caches.mqtt_queues.beside(*bridge, name).filter(|queue| named_broker(queue) == host);
        let Some(queue) = queue else {
            let message = format!("from.queue: this namespace has no MqttQueue {name} on {}: make it", host.broker);
            return Err(Verdict::no("QueueMissing", message));
        };
        if queue.spec.groups.iter().all(|one| one.name != *group) {
            return Err(Verdict::no(
                "GroupMissing",
                format!("from.group: MqttQueue {name} has no group {group:?}: add it"),
            ));
        }
        Ok(queue)
    }

    async fn own_queue(&self, children: &Children<'_>) -> Result<MqttQueue, Verdict> {
        let (Children { bridge, names, .. }, cache) = (children, &self.context.caches.mqtt_queues);
        let (name, for_dead) = (&names.queue, &names.dead_letter_queue());
        let queue = children.get(name, cache.beside(*bridge, name)).await?;
        // Earlier operators made this queue. A bridge keeps it until somebody deletes it, since it may have messages and readers.
        let dead = cache.beside(*bridge, for_dead);
        let is_kept = |dead: &MqttQueue| {
            dead.metadata.deletion_timestamp.is_none() && dead.labels().get(BRIDGE_LABEL) == Some(&names.resource)
        };
        let has_own = dead.as_ref().is_some_and(is_kept);
        if has_own {
            let dead = children.get(for_dead, dead).await?;
            children.put(for_dead, dead, build::dead_letter_queue(&bridge.spec)).await?;
        }
        children.put(name, queue, build::queue(&bridge.spec, names, has_own.then_some(for_dead.as_str()))).await
    }

    async fn user(&self, children: &Children<'_>, queue: Option<&MqttQueue>) -> Result<MqttUser, Verdict> {
        let (Children { bridge, names, .. }, name) = (children, &children.names.child());
        let present = children.get(name, self.context.caches.mqtt_users.beside(*bridge, name)).await?;
        let filters = queue.map(|queue| self.filters_of(queue)).unwrap_or_default();
        let user = build::user(&bridge.spec, names, &filters, present.as_ref());
        children.put(name, present, user).await
    }

    /// The topics of a queue's messages. Dead letters have the name of the queue where they have failed.
    fn filters_of(&self, queue: &MqttQueue) -> Vec<String> {
        if !queue.spec.dead_letters {
            let namespace = queue.namespace().unwrap_or_default();
            let receipts =
                queue.spec.receipts.as_ref().map(|_| match Confinement::of(&self.broker.spec.auth, &namespace) {
                    Some(_) => format!("{RECEIPT_PREFIX}{namespace}.{}/#", queue.name_any()),
                    None => format!("{RECEIPT_PREFIX}#"),
                });
            return queue.spec.filters.iter().cloned().chain(receipts).collect();
        }
        let sends_here = |other: &Arc<MqttQueue>| {
            other.namespace() == queue.namespace()
                && other.spec.groups.iter().any(|group| group.dead_letter_queue == queue.metadata.name)
        };
        let senders = self.context.caches.mqtt_queues.of_broker(&Names::of(self.broker)).into_iter().filter(sends_here);
        let mut filters: Vec<_> = senders
            .filter_map(|other| Some(format!("$dead/{}/#", other.status.as_ref()?.queue_name.as_ref()?)))
            .collect();
        filters.sort();
        filters
    }

    async fn broker_ca(&self, connection: &Connection) -> Result<Option<String>, Verdict> {
        let Some(name) = &connection.listener_secret else { return Ok(None) };
        let secrets: Api<Secret> = Api::namespaced(self.context.client.clone(), &Names::of(self.broker).namespace);
        let secret = secrets.get(name).await.map_err(|error| unreadable("the certificate of the listener", &error))?;
        let authority = secret.data.and_then(|mut data| String::from_utf8(data.remove(CA_KEY)?.0).ok());
        Ok(authority.filter(|pem| !pem.is_empty()))
    }

    /// Writes the configuration and the Deployment.
    async fn run(&self, children: &Children<'_>, program: Program<'_>) -> Result<Deployment, Verdict> {
        let name = &children.names.child();
        let config_map = children.get::<ConfigMap>(name, None).await?;
        let deployment = children.get::<Deployment>(name, None).await?;
        let brokers = BrokersPod::find(self.observed, deployment.as_ref());
        let brokers = brokers.ok_or_else(|| Verdict::unasked("they have no StatefulSet"))?;
        let desired = program.deployment(&brokers, children.bridge.namespace() == self.broker.namespace());
        let mut desired = desired.map_err(|message| Verdict::no("Invalid", message))?;
        children.inherited.add_to_json(&mut desired["spec"]["template"]);
        children.put(name, config_map, program.config_map()).await?;
        children.put(name, deployment, desired).await
    }
}

/// The other side of a bridge. This repeats the rules of the definition on which the pod's safety rests.
fn side_of(bridge: &MqttBridge) -> Result<Side<'_>, Verdict> {
    let invalid = |message: &str| Verdict::no("Invalid", message);
    let side = bridge.spec.side();
    let side =
        side.ok_or_else(|| invalid("set either one target in to, or from.mqtt or from.kafka without a queue"))?;
    match side.forbidden_option() {
        Some(name) => Err(invalid(&format!("options: a resource may not set {name:.100}: remove it"))),
        None => Ok(side),
    }
}

/// Only a queue that is the resource's own has its name in the status.
fn name_in_broker(queue: &MqttQueue) -> Result<&str, Verdict> {
    let name = queue.status.as_ref().and_then(|status| status.queue_name.as_deref());
    name.ok_or_else(|| {
        state::of_queue(queue).err().unwrap_or_else(|| Verdict::not_yet("Pending", "the queue is declared"))
    })
}

/// A pod would wait for a missing Secret without a word, after it has replaced one that works. So does the next pod of a bridge
/// that runs.
async fn check_secrets(children: &Children<'_>, files: &[SecretFile]) -> Result<(), Verdict> {
    for SecretFile { secret: name, key, .. } in files {
        let secret = children.api::<Secret>().get_opt(name).await;
        let secret = secret.map_err(|error| unreadable(&format!("Secret {name}"), &error))?;
        if !secret.and_then(|secret| secret.data).is_some_and(|data| data.contains_key(key)) {
            return Err(Verdict::no("SecretMissing", format!("Secret {name} is missing or has no key {key}: add it")));
        }
    }
    Ok(())
}
