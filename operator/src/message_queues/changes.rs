//! The changes of a round: declarations, deletions, and the finalizer, which a resource has from before its queue is declared until
//! after it is deleted.

use std::{net::IpAddr, sync::Arc, time::Duration};

use hyper::StatusCode;
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::json;
use tokio::time::Instant;

use super::{
    Held, is_deleted,
    judge::{Host, Verdict},
    tell::Told,
};
use crate::{
    api::{MqttQueue, QueueDeletionPolicy},
    api_error,
    broker_client::{BrokerError, Declaration, HeldQueue},
    names::OPERATOR,
    reconcile::Context,
};

const FINALIZER: &str = "mqttbroker.dev/queue";
/// After this time a round begins no further change: the broker's own next step waits for it.
const CHANGES_TIME: Duration = Duration::from_secs(5);

/// A round with a broker that has answered.
pub(super) struct Round<'a> {
    host: &'a Host<'a>,
    address: IpAddr,
    token: String,
    /// Follows the changes.
    held: Held,
    /// Why nothing may change.
    frozen: Option<Verdict>,
    began: Instant,
    context: &'a Context,
}

impl<'a> Round<'a> {
    pub(super) fn new(
        host: &'a Host<'a>,
        address: IpAddr,
        token: String,
        held: Held,
        frozen: Option<Verdict>,
        context: &'a Context,
    ) -> Self {
        Self { host, address, token, held, frozen, began: Instant::now(), context }
    }

    /// Stops the queues whose authors may not read any more.
    pub(super) async fn suspend_those_without_right(&mut self) {
        let due = self.held.values().filter_map(|held| Some((held.name.clone(), self.host.suspension(held)?)));
        for (name, declaration) in due.collect::<Vec<_>>() {
            let broker = &self.host.names.broker;
            match self.declare(&name, &declaration, false).await {
                Ok(_) => tracing::info!(broker, queue = name, "a queue stops storing: its namespace is not allowed"),
                Err(why) => tracing::warn!(broker, queue = name, why = why.message, "a queue can't be stopped yet"),
            }
        }
    }

    /// Does what a resource asks for. Returns what to say of it, unless it is gone.
    pub(super) async fn look_after(&mut self, queue: &Arc<MqttQueue>) -> Option<Told> {
        let verdict = match is_deleted(queue) {
            true => self.delete(queue).await.err()?,
            false => self.keep(queue).await.unwrap_or_else(|verdict| verdict),
        };
        Some(Told { queue: queue.clone(), verdict, held: self.host.own(queue, &self.held).cloned() })
    }

    async fn keep(&mut self, queue: &MqttQueue) -> Result<Verdict, Verdict> {
        let wanted = self.host.judge(queue, &self.held)?;
        if !has_finalizer(queue) {
            self.may_change()?;
            let finalizers = queue.finalizers().iter().map(String::as_str).chain([FINALIZER]);
            set_finalizers(queue, finalizers.collect(), self.context).await?;
        }
        match self.host.own(queue, &self.held) {
            Some(held) if held.declaration == wanted => Ok(Verdict::of(held)),
            _ => self.declare(&self.host.name_of(queue), &wanted, discards(queue)).await.map(Verdict::of),
        }
    }

    async fn declare(&mut self, name: &str, wanted: &Declaration, discard: bool) -> Result<&HeldQueue, Verdict> {
        self.may_change()?;
        match self.context.brokers.declare_queue(self.address, &self.token, name, wanted, discard).await {
            Ok(held) => {
                self.held.remove(name);
                Ok(self.held.entry(name.to_owned()).or_insert(held))
            }
            Err(error @ BrokerError::Refused(_, StatusCode::BAD_REQUEST | StatusCode::UNPROCESSABLE_ENTITY, _)) => {
                Err(Verdict::no("Invalid", format!("nothing has changed: {}", error.words())))
            }
            Err(error @ BrokerError::Refused(_, StatusCode::CONFLICT, _)) => {
                let groups = self.held.get(name).into_iter().flat_map(|held| &held.declaration.groups);
                let removed = groups.filter(|old| wanted.groups.iter().all(|new| new.name != old.name)).count();
                let remedy = match removed > 0 && !discard {
                    true => "; to remove a group with its backlog, set deletionPolicy to Discard",
                    false => "",
                };
                Err(Verdict::no("Conflict", format!("nothing has changed: {}{remedy}", error.words())))
            }
            Err(error) => Err(Verdict { passes: true, ..Verdict::unknown(&error.words()) }),
        }
    }

    async fn delete(&mut self, queue: &MqttQueue) -> Result<(), Verdict> {
        if self.host.own(queue, &self.held).is_some() && queue.spec.deletion_policy != QueueDeletionPolicy::Retain {
            self.may_change()?;
            let name = self.host.name_of(queue);
            let deleted = self.context.brokers.delete_queue(self.address, &self.token, &name, discards(queue)).await;
            deleted.map_err(|error| {
                let remedy = match discards(queue) {
                    true => "to leave the queue in the broker, set deletionPolicy to Retain",
                    false => "set deletionPolicy to Discard to delete it with its messages, or to Retain to leave it in the broker",
                };
                Verdict::no("DeletionWaits", format!("the queue is not deleted yet: {}; {remedy}", error.words()))
            })?;
            self.held.remove(&name);
        }
        release(queue, self.context).await
    }

    fn may_change(&self) -> Result<(), Verdict> {
        match &self.frozen {
            Some(frozen) => Err(frozen.clone()),
            None if self.began.elapsed() < CHANGES_TIME => Ok(()),
            None => Err(Verdict::not_yet("Pending", "other queues of the broker are changed first")),
        }
    }
}

pub(super) fn has_finalizer(queue: &MqttQueue) -> bool {
    queue.finalizers().iter().any(|one| one == FINALIZER)
}

/// Lets a resource go.
pub(super) async fn release(queue: &MqttQueue, context: &Context) -> Result<(), Verdict> {
    let others = queue.finalizers().iter().map(String::as_str).filter(|one| *one != FINALIZER);
    set_finalizers(queue, others.collect(), context).await
}

/// Fails if the resource has changed since it was read.
async fn set_finalizers(queue: &MqttQueue, finalizers: Vec<&str>, context: &Context) -> Result<(), Verdict> {
    let api: Api<MqttQueue> = Api::namespaced(context.client.clone(), &queue.namespace().unwrap_or_default());
    let patch = json!({ "metadata": { "resourceVersion": queue.resource_version(), "finalizers": finalizers } });
    let parameters = PatchParams { field_manager: Some(OPERATOR.to_owned()), ..PatchParams::default() };
    match api.patch(&queue.name_any(), &parameters, &Patch::Merge(&patch)).await {
        Ok(_) => {
            context.metrics.wrote("MqttQueue");
            Ok(())
        }
        Err(kube::Error::Api(status)) if status.code == 404 || status.code == 409 => {
            Err(Verdict::not_yet("Pending", "the resource has changed meanwhile, and is read again"))
        }
        Err(error) => {
            let message = format!("the finalizer {FINALIZER} can't be written: {}", api_error::in_words(&error));
            Err(Verdict::no("FinalizerNotWritten", message))
        }
    }
}

fn discards(queue: &MqttQueue) -> bool {
    queue.spec.deletion_policy == QueueDeletionPolicy::Discard
}
