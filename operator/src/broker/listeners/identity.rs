//! Which earlier listener each listener of the resource continues, and so which pod port and which Service it has.
//!
//! A resource does not say that a listener was renamed. A new name continues one that is gone if the rest is similar enough that its
//! clients lose no protection on older pods.

use std::collections::BTreeSet;

use kube::ResourceExt;

use super::{PodPorts, Served};
use crate::{
    broker::{
        names::{Names, SERVICE_NAME_MAX},
        observe::Observed,
    },
    resources::{ClientService, Listener, ListenerType, MqttBrokerSpec},
};

/// A sign that a listener continues an earlier one.
type Likeness<'a> = &'a dyn Fn(&Listener, &Served) -> bool;

/// The recorded listeners, and those that are known only from pods and Services, as after an upgrade of the operator.
pub(super) fn with_unrecorded(
    recorded: &[Served],
    pods: &[PodPorts],
    names: &Names,
    observed: &Observed,
) -> Vec<Served> {
    let mut known = recorded.to_vec();
    for (name, pod_port) in pods.iter().flat_map(|pod| &pod.ports) {
        let is_known = known.iter().any(|one| one.pod_port == *pod_port);
        let Some(type_) = ListenerType::of_pod_port(*pod_port).filter(|_| !is_known) else { continue };
        let published = observed.client_services.values().find_map(|service| {
            let port = service.spec.as_ref()?.ports.as_ref()?.iter().find(|port| port.name.as_ref() == Some(name))?;
            Some((service.name_any(), port.port))
        });
        let (service, port) = published.unzip();
        let service = service.unwrap_or_else(|| names.client_service());
        let own = (service != names.client_service()).then(ClientService::default);
        known.push(Served {
            listener: Listener { port, service: own, ..Listener::new(name, type_) },
            pod_port: *pod_port,
            service,
            former_names: BTreeSet::new(),
            is_published: port.is_some(),
            is_removed: false,
        });
    }
    known
}

/// The listeners of the resource, each with what it inherits.
pub(super) fn assign(
    spec: &MqttBrokerSpec,
    known: &[Served],
    pods: &[PodPorts],
    names: &Names,
    observed: &Observed,
) -> Vec<Served> {
    let explicit = |one: &Listener| Listener { allow_anonymous: Some(spec.is_anonymous(one)), ..one.clone() };
    let listeners: Vec<Listener> = spec.listeners.iter().map(explicit).collect();
    let mut taken: BTreeSet<i32> = known.iter().map(|one| one.pod_port).collect();
    let mut assigned = Vec::new();
    for (listener, earlier) in listeners.iter().zip(predecessors(&listeners, known, pods)) {
        let mut free = listener.type_.pod_ports().filter(|port| !taken.contains(port));
        let pod_port = earlier.map(|one| one.pod_port).or_else(|| free.next()).unwrap_or_default();
        taken.insert(pod_port);
        let former_names = earlier.into_iter().flat_map(|one| one.former_names.iter().chain([&one.listener.name]));
        assigned.push(Served {
            listener: listener.clone(),
            pod_port,
            service: names.client_service(),
            former_names: former_names.filter(|name| **name != listener.name).cloned().collect(),
            is_published: earlier.is_some_and(|one| one.is_published),
            is_removed: false,
        });
    }
    name_services(&mut assigned, known, names, observed);
    assigned
}

/// For each listener, the one whose pod port it keeps.
fn predecessors<'a>(listeners: &[Listener], known: &'a [Served], pods: &[PodPorts]) -> Vec<Option<&'a Served>> {
    // Pods that were made from the same resource, as before a reverted edit, are not replaced. So their ports hold.
    let same = pods.iter().find(|pod| pod.is_made_for(listeners));
    let has_name = |new: &Listener, old: &Served| new.name == old.listener.name;
    let has_settings =
        |new: &Listener, old: &Served| Listener { name: old.listener.name.clone(), ..new.clone() } == old.listener;
    let is_on_address = |new: &Listener, Served { listener: old, .. }: &Served| {
        new.service_port() == old.service_port()
            && new.service.is_some() == old.service.is_some()
            && old.allow_anonymous.is_none_or(|allowed| Some(allowed) == new.allow_anonymous)
    };
    let signs: [Likeness<'_>; 6] = [
        &|new, old| same.and_then(|pod| pod.port_of(&new.name)) == Some(old.pod_port),
        &|new, old| has_name(new, old) && has_settings(new, old),
        &|new, old| has_settings(new, old) && !old.is_removed,
        &|new, old| has_name(new, old) && new.type_ == old.listener.type_,
        &|new, old| handling(new) == handling(&old.listener),
        &|new, old| is_on_address(new, old) && new.type_ == old.listener.type_,
    ];
    pair(listeners, known.iter().collect(), &signs)
}

/// How a broker treats the clients of a listener.
fn handling(listener: &Listener) -> Listener {
    Listener { name: String::new(), port: None, node_port: None, from: None, service: None, ..listener.clone() }
}

/// Names the Services of the listeners that have their own. One that exists is kept, since its address goes with it.
fn name_services(assigned: &mut [Served], known: &[Served], names: &Names, observed: &Observed) {
    let mut own: Vec<&mut Served> = assigned.iter_mut().filter(|one| one.listener.service.is_some()).collect();
    let mut seen = BTreeSet::new();
    let existing = known.iter().filter(|one| {
        one.listener.service.is_some()
            && observed.client_services.contains_key(&one.service)
            && seen.insert(&one.service)
    });
    let listeners: Vec<Listener> = own.iter().map(|one| one.listener.clone()).collect();
    let signs: [Likeness<'_>; 3] = [
        &|new, old| new.name == old.listener.name,
        &|new, old| own.iter().any(|one| one.listener.name == new.name && one.pod_port == old.pod_port),
        &|new, old| new.service_port() == old.listener.service_port() && new.service == old.listener.service,
    ];
    let kept = pair(&listeners, existing.collect(), &signs);
    let mut taken: BTreeSet<String> = kept.iter().flatten().map(|one| one.service.clone()).collect();
    for (one, kept) in own.iter_mut().zip(kept) {
        let usual = names.listener_service(&one.listener);
        one.service = kept.map_or_else(|| unused_name(&usual, &taken), |kept| kept.service.clone());
        taken.insert(one.service.clone());
    }
}

/// The usual name, with a number if a renamed listener has kept that Service.
fn unused_name(usual: &str, taken: &BTreeSet<String>) -> String {
    let numbered = (2..=taken.len() + 1).map(|number| {
        let suffix = format!("-{number}");
        usual.chars().take(SERVICE_NAME_MAX - suffix.len()).chain(suffix.chars()).collect()
    });
    std::iter::once(usual.to_owned()).chain(numbered).find(|name| !taken.contains(name)).unwrap_or_default()
}

/// Gives each listener at most one of the `earlier` ones, by the strongest of the `signs` first.
fn pair<'a>(listeners: &[Listener], mut earlier: Vec<&'a Served>, signs: &[Likeness<'_>]) -> Vec<Option<&'a Served>> {
    let mut pairs = vec![None; listeners.len()];
    for is_like in signs {
        for (listener, found) in listeners.iter().zip(&mut pairs).filter(|(_, found)| found.is_none()) {
            *found = earlier.iter().position(|old| is_like(listener, old)).map(|index| earlier.remove(index));
        }
    }
    pairs
}
