//! The listeners as the network has them: each with the pod port and the Service that it keeps through edits of the resource.
//!
//! Pods outlive the resource that they were made from, so a pod port means one listener for as long as any pod has it. A new listener
//! joins its Service when a pod serves it. A removed one leaves when a pod works without it, so that reverting a failed edit finds the
//! load balancer unchanged. It returns if the pods of its successor fail or are rolled back. Pure. Deliberately absent: the objects
//! (`build::services`, `build::network_policy`).

mod identity;
mod pod_ports;

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::{Deserialize, Serialize};

pub(crate) use self::pod_ports::PodPorts;
use crate::{
    broker::{names::Names, observe::Observed},
    resources::{Listener, MqttBrokerSpec},
};

/// The listeners of the resource in its order, followed by removed ones that pods, Services or the fallback of a roll still have.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Listeners(Vec<Served>);

/// A listener with its place in the network.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Served {
    /// Its settings. `allow_anonymous` is unset only if they are unknown, because an earlier release has made the pods.
    pub listener: Listener,
    /// Its port in the pods.
    pub pod_port: i32,
    /// The name of its Service.
    pub service: String,
    /// What older pods call its port.
    pub former_names: BTreeSet<String>,
    /// Its Service has a port for it.
    pub is_published: bool,
    /// The resource no longer has it.
    pub is_removed: bool,
}

impl Listeners {
    /// The listeners of a resource, from those in the stored cluster record.
    pub(crate) fn find(names: &Names, spec: &MqttBrokerSpec, observed: &Observed) -> Self {
        observed.record().unwrap_or_default().listeners.follow(names, spec, observed)
    }

    /// What becomes of these listeners with the present resource and pods.
    pub(crate) fn follow(&self, names: &Names, spec: &MqttBrokerSpec, observed: &Observed) -> Self {
        let all = PodPorts::all(observed);
        let known = identity::with_unrecorded(&self.0, &all, names, observed);
        let serving: Vec<&PodPorts> = all.iter().filter(|pod| pod.is_serving).collect();
        let trial = observed.record().and_then(|record| record.trial);
        let fallback = trial.as_ref().map(|trial| PodPorts::of_fallback(&trial.fallback));

        let mut wanted = identity::assign(spec, &known, &all, names, observed);
        for one in &mut wanted {
            one.former_names.retain(|name| all.iter().any(|pod| pod.name_of(one.pod_port) == Some(name)));
            one.is_published |= serving.is_empty() || serving.iter().any(|pod| pod.has(one.pod_port));
        }

        let removed = known.into_iter().filter(|one| wanted.iter().all(|other| other.pod_port != one.pod_port));
        let removed = removed.filter_map(|one| {
            let is_in_pods = all.iter().chain(&fallback).any(|pod| pod.has(one.pod_port));
            let works_without =
                |pod: &&PodPorts| !pod.has(one.pod_port) && wanted.iter().all(|other| pod.has(other.pod_port));
            // A single broker's old pod is gone before the new one has proved itself.
            let has_pods = all.iter().any(|pod| !pod.is_template && pod.has(one.pod_port));
            let is_published = one.is_published
                && one.is_known()
                && (has_pods || one.is_removed && spec.replicas > 0)
                && !serving.iter().any(works_without)
                && !wanted.iter().any(|other| other.is_published && other.displaces(&one));
            (is_in_pods || is_published).then_some(Served { is_published, is_removed: true, ..one })
        });
        let removed: Vec<Served> = removed.collect();
        let mut listeners = Self([wanted, removed].concat());
        let is_rolled_back = trial.is_some_and(|trial| trial.failure.is_some());
        listeners.bring_back(&serving, fallback.as_ref().filter(|_| is_rolled_back));
        listeners
    }

    /// Publishes a removed listener again that pods serve, if those that took its place are served by no pod or are about to go, because
    /// the pods are `rolled_back` to other ports.
    fn bring_back(&mut self, serving: &[&PodPorts], rolled_back: Option<&PodPorts>) {
        let is_served = |one: &Served| serving.iter().any(|pod| pod.has(one.pod_port));
        for index in 0..self.0.len() {
            let old = self.0[index].clone();
            let took_over = |new: &&Served| new.displaces(&old) || new.listener.name == old.listener.name;
            let gives_way = |new: &Served| {
                let goes = rolled_back.is_some_and(|ports| ports.has(old.pod_port) && !ports.has(new.pod_port));
                // Another Service would keep the node port that both want.
                (goes || !is_served(new)) && (new.service == old.service || !new.displaces(&old))
            };
            let heirs: Vec<&Served> = self.published().filter(took_over).collect();
            let may_return = old.is_removed && !old.is_published && old.is_known() && is_served(&old);
            if may_return && !heirs.is_empty() && heirs.into_iter().all(gives_way) {
                self.0.iter_mut().filter(|new| new.displaces(&old)).for_each(|new| new.is_published = false);
                self.0[index].is_published = true;
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Those of the resource.
    pub(crate) fn wanted(&self) -> impl Iterator<Item = &Served> + Clone {
        self.0.iter().filter(|one| !one.is_removed)
    }

    /// The removed ones to which a Service leads, or may lead again.
    pub(crate) fn removed(&self) -> impl Iterator<Item = &Served> {
        self.0.iter().filter(|one| one.is_removed && one.is_known())
    }

    /// Those that have a port in a Service.
    pub(crate) fn published(&self) -> impl Iterator<Item = &Served> + Clone {
        self.0.iter().filter(|one| one.is_published)
    }

    /// The same with each name once, since the name is the key of `status.listeners`.
    pub(crate) fn for_status(&self) -> impl Iterator<Item = &Served> {
        let mut names = BTreeSet::new();
        self.published().filter(move |one| names.insert(one.listener.name.clone()))
    }

    /// Those from which the operator chooses for a client. No client is moved to a listener that no pod serves yet, if there is another.
    pub(crate) fn for_clients(&self) -> impl Iterator<Item = &Served> + Clone {
        let has_published = self.wanted().any(|one| one.is_published);
        self.wanted().filter(move |one| one.is_published || !has_published)
    }

    /// The listener of the resource that takes over the name or the address of a removed one.
    pub(crate) fn successor(&self, removed: &Served) -> Option<&Served> {
        self.wanted().find(|one| one.listener.name == removed.listener.name || one.has_address_of(removed))
    }
}

impl Served {
    /// The `targetPort` of its Service. A name leads only to pods that have the listener; the number is for the time in which pods
    /// disagree on the name.
    pub(crate) fn target(&self, pods: &[PodPorts]) -> IntOrString {
        let name = &self.listener.name;
        let is_name_ambiguous = !self.former_names.is_empty()
            || pods.iter().any(|pod| pod.port_of(name).is_some_and(|port| port != self.pod_port));
        if is_name_ambiguous { IntOrString::Int(self.pod_port) } else { IntOrString::String(name.clone()) }
    }

    /// The DNS name of its Service.
    pub(crate) fn host(&self, names: &Names, cluster_domain: &str) -> String {
        format!("{}.{}.svc.{cluster_domain}", self.service, names.namespace)
    }

    /// Whether its settings are known.
    fn is_known(&self) -> bool {
        self.listener.allow_anonymous.is_some()
    }

    fn has_address_of(&self, other: &Self) -> bool {
        self.service == other.service && self.listener.service_port() == other.listener.service_port()
    }

    /// Whether Kubernetes would refuse Services with the ports of both.
    fn displaces(&self, other: &Self) -> bool {
        self.has_address_of(other)
            || self.service == other.service && self.listener.name == other.listener.name
            || self.listener.node_port.is_some() && self.listener.node_port == other.listener.node_port
    }
}

#[cfg(test)]
mod tests;
