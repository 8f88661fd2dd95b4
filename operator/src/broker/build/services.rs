//! The Services: those for clients, and a headless one that gives each pod a DNS name.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::core::v1::{Service, ServicePort, ServiceSpec},
    apimachinery::pkg::util::intstr::IntOrString,
};

use super::{BuildInput, metadata, word};
use crate::{
    broker::{
        listeners::{PodPorts, Served},
        names::{ADMIN_PORT, ADMIN_TLS_PORT, PEER_PORT},
    },
    resources::{ListenerType, ServiceType},
};

/// Publishes pods that are not ready too, since brokers must find each other to become ready.
pub(super) fn peers(input: &BuildInput<'_>) -> Service {
    let names = &input.broker.names;
    Service {
        metadata: metadata(input.broker, names.peers_service()),
        spec: Some(ServiceSpec {
            cluster_ip: Some("None".to_owned()),
            publish_not_ready_addresses: Some(true),
            selector: Some(names.selector_labels()),
            ports: Some(vec![port("peers", PEER_PORT, "peers"), port("admin", ADMIN_PORT, "admin")]),
            ..ServiceSpec::default()
        }),
        ..Service::default()
    }
}

/// One for the listeners that share it, if any do, one for each other listener, and one for users of the admin API.
pub(super) fn clients(input: &BuildInput<'_>) -> Vec<Service> {
    let mut by_service: BTreeMap<&str, Vec<&Served>> = BTreeMap::new();
    for one in input.listeners().published() {
        by_service.entry(&one.service).or_default().push(one);
    }
    let pods = PodPorts::all(input.observed);
    let services = by_service.into_iter().map(|(name, listeners)| for_clients(input, name, &listeners, &pods));
    services.chain(admin(input)).collect()
}

/// Unlike the headless Service, it leads only to ready brokers.
fn admin(input: &BuildInput<'_>) -> Option<Service> {
    let (names, spec) = (&input.broker.names, &input.broker.spec);
    let plain = spec.monitoring.has_api_readers().then(|| port("admin", ADMIN_PORT, "admin"));
    // Pods have no name for this port, since a listener may have any.
    let tls = ServicePort { target_port: Some(IntOrString::Int(ADMIN_TLS_PORT)), ..port("https", ADMIN_TLS_PORT, "") };
    let ports: Vec<_> = plain.into_iter().chain(spec.auth.provisioning.as_ref().map(|_| tls)).collect();
    (!ports.is_empty()).then(|| Service {
        metadata: metadata(input.broker, names.admin_service()),
        spec: Some(ServiceSpec {
            selector: Some(names.selector_labels()),
            ports: Some(ports),
            ..ServiceSpec::default()
        }),
        ..Service::default()
    })
}

fn for_clients(input: &BuildInput<'_>, name: &str, listeners: &[&Served], pods: &[PodPorts]) -> Service {
    let own = listeners.first().and_then(|one| one.listener.service.as_ref());
    let wanted = own.unwrap_or(&input.broker.spec.service);
    let mut metadata = metadata(input.broker, name.to_owned());
    metadata.annotations = (!wanted.annotations.is_empty()).then(|| wanted.annotations.clone());
    // The operator's labels take precedence, since it finds the object by them.
    let labels = metadata.labels.take().into_iter().flatten();
    metadata.labels = Some(wanted.labels.clone().into_iter().chain(labels).collect());
    let ports = listeners.iter().map(|one| ServicePort {
        name: Some(one.listener.name.clone()),
        port: one.listener.service_port(),
        target_port: Some(one.target(pods)),
        app_protocol: Some(app_protocol(one.listener.type_).to_owned()),
        node_port: node_port(input, one).filter(|_| wanted.type_ != ServiceType::ClusterIP),
        ..ServicePort::default()
    });
    Service {
        metadata,
        spec: Some(ServiceSpec {
            type_: word(&wanted.type_),
            selector: Some(input.broker.names.selector_labels()),
            ports: Some(ports.collect()),
            external_traffic_policy: wanted.external_traffic_policy.as_ref().and_then(word),
            load_balancer_class: wanted.load_balancer_class.clone(),
            load_balancer_ip: wanted.load_balancer_ip.clone(),
            load_balancer_source_ranges: wanted.load_balancer_source_ranges.clone(),
            ip_families: wanted.ip_families.as_ref().map(|families| families.iter().filter_map(word).collect()),
            ip_family_policy: wanted.ip_family_policy.as_ref().and_then(word),
            traffic_distribution: wanted.traffic_distribution.as_ref().and_then(word),
            session_affinity: wanted.session_affinity.as_ref().and_then(word),
            ..ServiceSpec::default()
        }),
        ..Service::default()
    }
}

/// Kubernetes keeps the node port that it has chosen while the name or the number of a port stays. It is asked to when both change.
fn node_port(input: &BuildInput<'_>, served: &Served) -> Option<i32> {
    let chosen = || {
        let present = input.observed.client_services.get(&served.service)?.spec.as_ref()?.ports.as_ref()?;
        let named = |name: &String| present.iter().find(|port| port.name.as_ref() == Some(name));
        let before = named(&served.listener.name).is_none().then(|| served.former_names.iter().find_map(named))??;
        before.node_port.filter(|_| before.port != served.listener.service_port())
    };
    served.listener.node_port.or_else(chosen)
}

/// What Kubernetes and the IANA call the protocol; gateways and meshes go by it.
fn app_protocol(listener: ListenerType) -> &'static str {
    match listener {
        ListenerType::Mqtt => "mqtt",
        ListenerType::Mqtts => "secure-mqtt",
        ListenerType::Ws => "kubernetes.io/ws",
        ListenerType::Wss => "kubernetes.io/wss",
    }
}

fn port(name: &str, port: i32, target: &str) -> ServicePort {
    ServicePort {
        name: Some(name.to_owned()),
        port,
        target_port: Some(IntOrString::String(target.to_owned())),
        ..ServicePort::default()
    }
}
