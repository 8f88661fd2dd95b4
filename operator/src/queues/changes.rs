//! The changes of a round in the brokers: queues are declared, suspended and deleted.

use std::{collections::BTreeSet, net::IpAddr, sync::Arc, time::Duration};

use http::StatusCode;
use kube::ResourceExt;
use mqtt_admin_api::message_queues::{Declaration, Discard, MessageQueue, declare_message_queue};
use tokio::time::Instant;

use super::{
    Held, confined,
    deletions::{self, Deletion},
    finalizer, is_deleted,
    judge::{Host, as_written, groups, stores, suspension},
    leave_queue,
    namespaces::{Namespaces, Phase},
    orphans,
    tell::QueueState,
};
use crate::{
    bridges::is_of_bridge,
    broker::observe::Observed,
    broker_client::{AdminAccess, BrokerError},
    controller::Context,
    kubernetes::verdict::Verdict,
    resources::{MqttQueue, QueueDeletionPolicy},
};

/// After this time a round begins no further change: the broker's own next step waits for it.
const CHANGES_TIME: Duration = Duration::from_secs(5);

/// A round with a broker that has answered.
pub(super) struct Round<'a> {
    host: &'a Host<'a>,
    address: IpAddr,
    access: AdminAccess,
    /// Follows the changes.
    held: Held,
    /// Why nothing may change.
    frozen: Option<Verdict>,
    namespaces: Namespaces,
    began: Instant,
    context: &'a Context,
}

impl<'a> Round<'a> {
    pub(super) fn new(
        host: &'a Host<'a>,
        address: IpAddr,
        access: AdminAccess,
        held: Held,
        frozen: Option<Verdict>,
        context: &'a Context,
    ) -> Self {
        let namespaces = Namespaces::new(&host.names, &context.client);
        Self { host, address, access, held, frozen, namespaces, began: Instant::now(), context }
    }

    /// Stops the queues whose authors may not read any more, or are being deleted, and narrows those of confined authors, with or
    /// without a valid resource. Kubernetes deletes the resources of a namespace only after its pods, which can take any time.
    pub(super) async fn suspend_those_without_right(&mut self) {
        let storing = self.held.values().filter(|held| stores(held));
        let storing: Vec<_> = storing.map(|held| (held.name.clone(), self.host.author(held).to_owned())).collect();
        for (name, author) in storing {
            if self.host.admit(&author).is_err() {
                self.suspend(&name, "its namespace is not allowed").await;
            } else if self.namespaces.phase(&author).await == Phase::Terminating {
                self.suspend(&name, "its namespace is being deleted").await;
            } else {
                self.narrow(&name).await;
            }
        }
    }

    /// Carries out the recorded deletions. Returns the queues that remain without a resource, in words, unless they are unknown.
    pub(super) async fn reconcile_orphans(
        &mut self,
        queues: &[Arc<MqttQueue>],
        observed: &Observed,
    ) -> Option<Vec<String>> {
        let pending = match self.pending_deletions(queues, observed).await {
            Ok(pending) => pending,
            // No queue may be declared while an outdated `Discard` could remain on record for it.
            Err(verdict) => {
                self.frozen.get_or_insert(verdict);
                return None;
            }
        };
        let orphans = orphans::find(self.host, &self.held, queues, &self.context.client).await?;
        for deletion in &pending {
            let name = self.host.queue_of(&deletion.resource, &self.held).map(|held| held.name.clone());
            if let Some(name) = name.filter(|name| orphans.contains(name)) {
                self.carry_out(&name, deletion).await;
            }
        }
        Some(orphans.iter().filter_map(|name| self.held.get(name)).map(orphans::describe).collect())
    }

    /// A deletion is forgotten when its queue is gone, or has a resource again.
    async fn pending_deletions(
        &self,
        queues: &[Arc<MqttQueue>],
        observed: &Observed,
    ) -> Result<Vec<Deletion>, Verdict> {
        // The cache may not show a deletion yet that a new resource takes back.
        let is_any_new = queues.iter().any(|queue| !finalizer::is_on(queue));
        if !is_any_new && observed.cluster_record.as_deref().is_none_or(|secret| deletions::of(secret).is_empty()) {
            return Ok(Vec::new());
        }
        let cluster = observed.known_cluster().map_err(Verdict::unasked)?;
        let wanted: BTreeSet<&String> = queues
            .iter()
            .filter(|queue| !is_deleted(queue))
            .filter_map(|queue| Some(&self.host.own(queue, &self.held)?.name))
            .collect();
        let is_pending = |deletion: &Deletion| {
            let held = self.host.queue_of(&deletion.resource, &self.held);
            deletion.cluster_id == cluster.cluster_id && held.is_some_and(|held| !wanted.contains(&held.name))
        };
        deletions::retain(&self.host.names, &self.context.client, is_pending).await
    }

    async fn carry_out(&mut self, name: &str, Deletion { resource, policy, .. }: &Deletion) {
        let is_to_stop = match policy {
            QueueDeletionPolicy::Retain => self.namespaces.phase(&resource.namespace).await.is_deleted(),
            // Asking in vain for many such queues would leave no time for the changes of the others.
            QueueDeletionPolicy::WhenEmpty if self.held[name].backlog != Some(0) => true,
            QueueDeletionPolicy::WhenEmpty => self.delete_queue(name, false).await.is_err(),
            QueueDeletionPolicy::Discard => self.delete_queue(name, true).await.is_err(),
        };
        if is_to_stop {
            self.suspend(name, "its resource is deleted").await;
        }
    }

    /// Stops a queue from storing. If that fails, the next round has the same cause to try it.
    async fn suspend(&mut self, name: &str, cause: &str) {
        let Some(declaration) = self.held.get(name).and_then(suspension) else { return };
        let broker = &self.host.names.broker;
        match self.restrict(name, &declaration).await {
            Ok(()) => tracing::info!(broker, queue = name, cause, "a queue stops storing"),
            Err(why) => tracing::warn!(broker, queue = name, cause, why = why.message, "a queue can't be stopped yet"),
        }
    }

    /// Stops a queue from storing what is outside of its confinement. The next round repeats what fails.
    async fn narrow(&mut self, name: &str) {
        let correction = |held| confined::correction(&self.host.confinement_of(held)?, held);
        let Some(declaration) = self.held.get(name).and_then(correction) else { return };
        let broker = &self.host.names.broker;
        match self.restrict(name, &declaration).await {
            Ok(()) => tracing::info!(broker, queue = name, "a queue is narrowed to its confinement"),
            Err(why) => tracing::warn!(broker, queue = name, why = why.message, "a queue can't be narrowed yet"),
        }
    }

    /// Has a queue store less. One that may collect no receipts any more must not get the outcomes of waiting commands either.
    async fn restrict(&mut self, name: &str, less: &Declaration) -> Result<(), Verdict> {
        let discard = self.ends_receipts(name, less);
        self.declare(name, less, discard).await.map(drop)
    }

    fn ends_receipts(&self, name: &str, new: &Declaration) -> bool {
        new.receipts.is_none() && self.held.get(name).is_some_and(|held| held.declaration.receipts.is_some())
    }

    /// Does what a resource asks for. Returns what to say of it, unless it is gone.
    pub(super) async fn reconcile(&mut self, queue: &Arc<MqttQueue>) -> Option<QueueState> {
        let verdict = match is_deleted(queue) {
            true => self.delete(queue).await.err()?,
            false => self.keep(queue).await.unwrap_or_else(|verdict| verdict),
        };
        Some(QueueState { queue: queue.clone(), verdict, held: self.host.own(queue, &self.held).cloned() })
    }

    async fn keep(&mut self, queue: &MqttQueue) -> Result<Verdict, Verdict> {
        let wanted = self.host.judge(queue, &self.held)?;
        let namespace = queue.namespace().unwrap_or_default();
        let is_declared = self.host.own(queue, &self.held).is_some_and(|held| held.declaration == wanted);
        match self.namespaces.phase(&namespace).await {
            Phase::Terminating => {
                let message = format!("namespace {namespace} is being deleted, so the queue stores no new messages");
                return Err(Verdict::no("NamespaceTerminating", message));
            }
            Phase::Gone | Phase::Unknown if !is_declared => {
                let message = format!("the operator can't read namespace {namespace}: check its rights if this lasts");
                return Err(Verdict::not_yet("Pending", message));
            }
            Phase::Active | Phase::Gone | Phase::Unknown => {}
        }
        if !finalizer::is_on(queue) {
            self.may_change()?;
            finalizer::add(queue, self.context).await?;
        } else if !finalizer::is_explained(queue) && self.may_change().is_ok() {
            // The queue works without the annotation, and the next round tries again.
            let _ = finalizer::add(queue, self.context).await;
        }
        let host = self.host;
        match host.own(queue, &self.held) {
            Some(held) if is_declared => Ok(host.verdict(queue, held)),
            _ => {
                self.declare(&host.name_of(queue), &wanted, discards(queue)).await.map(|held| host.verdict(queue, held))
            }
        }
    }

    async fn declare(&mut self, name: &str, wanted: &Declaration, discard: bool) -> Result<&MessageQueue, Verdict> {
        self.may_change()?;
        let request = declare_message_queue(name, &Discard { discard }, wanted);
        match self.context.brokers.patient().ask(self.address, &self.access, &request).await {
            Ok(held) => {
                self.held.remove(name);
                Ok(self.held.entry(name.to_owned()).or_insert(as_written(held)))
            }
            Err(error @ BrokerError::Refused(_, StatusCode::BAD_REQUEST | StatusCode::UNPROCESSABLE_ENTITY, _)) => {
                Err(Verdict::no("Invalid", format!("nothing has changed: {}", error.words())))
            }
            Err(error @ BrokerError::Refused(_, StatusCode::CONFLICT, _)) => {
                let before = self.held.get(name).into_iter().flat_map(|held| groups(&held.declaration));
                let removed = before.filter(|old| groups(wanted).iter().all(|new| new.name != old.name)).count();
                let remedy = match (self.ends_receipts(name, wanted), removed) {
                    _ if discard => "",
                    (true, _) => "; to remove receipts with those outcomes, set deletionPolicy to Discard",
                    (false, 1..) => "; to remove a group with its backlog, set deletionPolicy to Discard",
                    (false, 0) => "",
                };
                Err(Verdict::no("Conflict", format!("nothing has changed: {}{remedy}", error.words())))
            }
            Err(error) => Err(Verdict { passes: true, ..Verdict::unasked(&error.words()) }),
        }
    }

    /// A namespace does not wait for its queues: its workers are gone, and its admin has lost the right to set another policy. Nor does
    /// the queue of a bridge wait, since nobody is left to empty it.
    async fn delete(&mut self, queue: &MqttQueue) -> Result<(), Verdict> {
        let Some(name) = self.host.own(queue, &self.held).map(|held| held.name.clone()) else {
            return finalizer::release(queue, self.context).await;
        };
        let ends =
            is_of_bridge(queue) || self.namespaces.phase(&queue.namespace().unwrap_or_default()).await.is_deleted();
        if queue.spec.deletion_policy != QueueDeletionPolicy::Retain {
            match self.delete_queue(&name, discards(queue)).await {
                Ok(()) => return finalizer::release(queue, self.context).await,
                Err(verdict) if !ends => return Err(verdict),
                Err(_) => {}
            }
        }
        if ends {
            self.suspend(&name, "its namespace or its bridge is being deleted").await;
        }
        leave_queue(queue, self.context).await
    }

    async fn delete_queue(&mut self, name: &str, discard: bool) -> Result<(), Verdict> {
        self.may_change()?;
        self.context.brokers.delete_queue(self.address, &self.access, name, discard).await.map_err(|error| {
            let remedy = match discard {
                true => "to leave the queue in the broker, set deletionPolicy to Retain",
                false => "set deletionPolicy to Discard to delete it with its messages, or to Retain to leave it in the broker",
            };
            Verdict::no("DeletionWaits", format!("the queue is not deleted yet: {}; {remedy}", error.words()))
        })?;
        tracing::info!(broker = self.host.names.broker, queue = name, discard, "a queue is deleted");
        self.held.remove(name);
        Ok(())
    }

    fn may_change(&self) -> Result<(), Verdict> {
        match &self.frozen {
            Some(frozen) => Err(frozen.clone()),
            None if self.began.elapsed() < CHANGES_TIME => Ok(()),
            None => Err(Verdict::not_yet("Pending", "other queues of the broker are changed first")),
        }
    }
}

fn discards(queue: &MqttQueue) -> bool {
    queue.spec.deletion_policy == QueueDeletionPolicy::Discard
}
