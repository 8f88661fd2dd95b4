//! Who may reach the pods: clients the ports of the listeners, the brokers' own pods the peer port, the operator and whoever collects
//! metrics the admin port. On request, also what the pods may reach.
//!
//! One policy covers old and new pods. So while an outdated pod has a listener's port, the rule for that port is only ever narrowed.

mod sources;

use std::collections::BTreeMap;

use k8s_openapi::{
    api::networking::v1::{
        NetworkPolicy, NetworkPolicyEgressRule, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort,
        NetworkPolicySpec,
    },
    apimachinery::pkg::{
        apis::meta::v1::{LabelSelector, ObjectMeta},
        util::intstr::IntOrString,
    },
};
use kube::ResourceExt;
use serde_json::json;

use self::sources::{Sources, intersection};
use super::{BuildInput, annotation, metadata, selector};
use crate::{
    broker::{
        listeners::PodPorts,
        names::{ADMIN_PORT, ADMIN_TLS_PORT, OPERATOR, PEER_PORT, PROBE_PORT, RESTART_HASH_ANNOTATION},
    },
    settings::{ALL_NAMESPACES, Settings},
};

/// On the policy: whom it admits to each pod port of a listener. Its rules do not tell which of them are those of `extraIngress`.
const SOURCES_ANNOTATION: &str = "mqttbroker.dev/listener-sources";
/// Where Linkerd and Istio's ambient mode send all traffic of a pod. Outside of a mesh nothing listens there.
const MESH_PORTS: [i32; 2] = [4143, 15008];
/// A policy sees the port of the pod behind a Service, which is 5353 for OpenShift's DNS.
const DNS_PORTS: [i32; 2] = [53, 5353];

pub(super) fn build(input: &BuildInput<'_>) -> Option<NetworkPolicy> {
    let (names, wanted) = (&input.broker.names, &input.broker.spec.network_policy);
    let protects_old_pods = input.listeners().published().any(|one| allowed_by_old_pods(input, one.pod_port).is_some());
    if !wanted.enabled && !protects_old_pods {
        return None;
    }
    let own_pods = selector(input.broker);
    let brokers = NetworkPolicyPeer { pod_selector: Some(own_pods.clone()), ..NetworkPolicyPeer::default() };
    let egress = wanted.extra_egress.as_ref().map(|extra| [&egress(&brokers)[..], extra].concat());
    let types = std::iter::once("Ingress").chain(egress.as_ref().map(|_| "Egress"));
    let annotations = annotation(SOURCES_ANNOTATION, json!(BTreeMap::from_iter(listener_sources(input))).to_string());
    Some(NetworkPolicy {
        metadata: ObjectMeta { annotations, ..metadata(input.broker, names.network_policy()) },
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(own_pods),
            policy_types: Some(types.map(str::to_owned).collect()),
            ingress: Some(ingress(input, brokers)),
            egress,
        }),
    })
}

fn ingress(input: &BuildInput<'_>, brokers: NetworkPolicyPeer) -> Vec<NetworkPolicyIngressRule> {
    let spec = &input.broker.spec;
    let rule = |ports: &[i32], from| NetworkPolicyIngressRule { from, ports: Some(with_protocol("TCP", ports)) };
    let mut rules: Vec<_> = listener_sources(input).map(|(port, from)| rule(&[port], from)).collect();
    rules.extend([
        rule(&[PEER_PORT], Some(vec![brokers])),
        rule(&[ADMIN_PORT], administrators(input.settings, &spec.monitoring.api_readers)),
    ]);
    if let Some(provisioning) = &spec.auth.provisioning {
        let neighbours =
            NetworkPolicyPeer { pod_selector: Some(LabelSelector::default()), ..NetworkPolicyPeer::default() };
        rules.push(rule(&[ADMIN_TLS_PORT], Some(provisioning.from.clone().unwrap_or_else(|| vec![neighbours]))));
    }
    rules.push(rule(&MESH_PORTS, all_sources(&rules)));
    // In Istio's ambient mode, probes come from a link-local address instead of the node's.
    rules.push(rule(&[PROBE_PORT], None));
    rules.extend(spec.network_policy.extra_ingress.iter().cloned());
    rules
}

/// The pod ports of listeners that admit anybody, and whom. A removed listener is open only to the clients of its successor. It stays
/// so after its Service was told to change, since that write may fail and the roll may go back.
fn listener_sources<'a>(input: &'a BuildInput<'a>) -> impl Iterator<Item = (i32, Sources)> + 'a {
    let listeners = input.listeners();
    let replaced = listeners.removed().filter_map(|one| Some((one.pod_port, listeners.successor(one)?)));
    let ports = listeners.wanted().map(|one| (one.pod_port, one)).chain(replaced);
    let sources = ports.map(|(port, one)| {
        (port, intersection(&allowed_by_old_pods(input, port), &one.listener.from, &input.broker.names.namespace))
    });
    // To Kubernetes, an empty list means everybody.
    sources.filter(|(_, from)| from.as_ref().is_none_or(|from| !from.is_empty()))
}

/// Whom the present policy admits to a port, if an outdated pod or a removed listener has that port. Otherwise everybody.
fn allowed_by_old_pods(input: &BuildInput<'_>, port: i32) -> Sources {
    let pods = input.observed.pods.iter().map(|(_, pod)| pod);
    let mut outdated =
        pods.filter(|pod| pod.annotations().get(RESTART_HASH_ANNOTATION) != Some(&input.plan.restart_hash));
    let is_old =
        outdated.any(|pod| PodPorts::of(pod).has(port)) || input.listeners().removed().any(|one| one.pod_port == port);
    let policy = input.observed.network_policy.as_ref().filter(|_| is_old)?;
    let recorded = policy.annotations().get(SOURCES_ANNOTATION);
    let sources = match recorded.and_then(|text| serde_json::from_str::<BTreeMap<i32, Sources>>(text).ok()) {
        Some(mut recorded) => recorded.remove(&port),
        None => unrecorded_sources(input, policy, port),
    };
    sources.unwrap_or(Some(Vec::new()))
}

/// For the policy of an earlier operator: whom all rules for a port admit, other than those of `extraIngress`.
fn unrecorded_sources(input: &BuildInput<'_>, policy: &NetworkPolicy, port: i32) -> Option<Sources> {
    let is_for_port = |rule: &&NetworkPolicyIngressRule| {
        rule.ports.iter().flatten().any(|one| one.port == Some(IntOrString::Int(port)))
    };
    let rules = policy.spec.iter().flat_map(|spec| spec.ingress.iter().flatten());
    let mut sources: Vec<Sources> = rules.filter(is_for_port).map(|rule| rule.from.clone()).collect();
    for extra in input.broker.spec.network_policy.extra_ingress.iter().filter(is_for_port) {
        if let Some(index) = sources.iter().position(|from| *from == extra.from) {
            sources.remove(index);
        }
    }
    sources.into_iter().reduce(|one, other| intersection(&one, &other, &input.broker.names.namespace))
}

/// Everybody whom one of the rules admits; `None` stands for all. A mesh hides from the policy which port a connection is for.
fn all_sources(rules: &[NetworkPolicyIngressRule]) -> Option<Vec<NetworkPolicyPeer>> {
    let sources: Option<Vec<_>> = rules.iter().map(|rule| rule.from.clone()).collect();
    sources.map(|sources| sources.concat())
}

/// The operator's pods, and all pods of the namespaces that may read metrics or the admin API. An operator outside of the Kubernetes
/// cluster could come from anywhere.
fn administrators(settings: &Settings, api_readers: &[String]) -> Option<Vec<NetworkPolicyPeer>> {
    let namespace = |name: &str| NetworkPolicyPeer {
        namespace_selector: Some(match name {
            ALL_NAMESPACES => LabelSelector::default(),
            name => named_namespace(name),
        }),
        ..NetworkPolicyPeer::default()
    };
    let operator = NetworkPolicyPeer {
        pod_selector: Some(labelled("app.kubernetes.io/name", OPERATOR)),
        ..namespace(settings.namespace.as_deref()?)
    };
    let readers = settings.metrics_from.iter().chain(api_readers);
    Some(std::iter::once(operator).chain(readers.map(|name| namespace(name))).collect())
}

fn named_namespace(name: &str) -> LabelSelector {
    labelled("kubernetes.io/metadata.name", name)
}

fn labelled(key: &str, value: &str) -> LabelSelector {
    LabelSelector {
        match_labels: Some(BTreeMap::from([(key.to_owned(), value.to_owned())])),
        ..LabelSelector::default()
    }
}

/// The other brokers, and DNS at any address: it may be a cache on the node.
fn egress(brokers: &NetworkPolicyPeer) -> [NetworkPolicyEgressRule; 2] {
    let peers = with_protocol("TCP", &[&[PEER_PORT][..], &MESH_PORTS].concat());
    let dns = ["UDP", "TCP"].map(|protocol| with_protocol(protocol, &DNS_PORTS)).concat();
    [
        NetworkPolicyEgressRule { to: Some(vec![brokers.clone()]), ports: Some(peers) },
        NetworkPolicyEgressRule { to: None, ports: Some(dns) },
    ]
}

fn with_protocol(protocol: &str, ports: &[i32]) -> Vec<NetworkPolicyPort> {
    let port = |port: &i32| NetworkPolicyPort {
        port: Some(IntOrString::Int(*port)),
        protocol: Some(protocol.to_owned()),
        end_port: None,
    };
    ports.iter().map(port).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::{broker::build::config_text, fixtures::Draft, resources::ListenerType};

    fn policy(spec: &str) -> Value {
        json!(Draft::of(spec).build().network_policy)["spec"].take()
    }

    /// The only rule with this port.
    fn rule(rules: &Value, port: i32) -> Value {
        let has_port = |rule: &&Value| rule["ports"].as_array().unwrap().iter().any(|one| one["port"] == port);
        let found: Vec<&Value> = rules.as_array().unwrap().iter().filter(has_port).collect();
        assert_eq!(found.len(), 1, "port {port} in {rules}");
        found[0].clone()
    }

    #[test]
    fn meshes_and_probes_get_through_by_default_and_egress_is_not_restricted() {
        let policy = policy("{}");
        for port in [1883, 4143, 15008, 8081] {
            assert_eq!(rule(&policy["ingress"], port).get("from"), None, "{port}");
        }
        assert_eq!((&policy["policyTypes"], policy.get("egress")), (&json!(["Ingress"]), None));
    }

    #[test]
    fn the_sources_of_a_listener_also_narrow_the_ports_of_meshes() {
        let spec = "{listeners: [{name: a, type: mqtt, from: [{podSelector: {matchLabels: {app: a}}}]}]}";
        let ingress = policy(spec)["ingress"].take();
        let from = |port| rule(&ingress, port)["from"].as_array().unwrap().clone();
        assert_eq!(from(1883), [json!({"podSelector": {"matchLabels": {"app": "a"}}})]);
        assert_eq!(from(15008), [from(1883), from(7883), from(8080)].concat());
        assert_eq!(Draft::of(spec).plan.restart_hash, Draft::of(&spec.replace("app: a", "app: b")).plan.restart_hash);
    }

    #[test]
    fn readers_of_the_admin_api_get_a_way_to_it_and_a_token_of_their_own() {
        let spec = "{monitoring: {apiReaders: [keda]}}";
        let keda = json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "keda"}}});
        for (spec, has_readers) in [(spec, true), ("{}", false)] {
            assert_eq!(rule(&policy(spec)["ingress"], 8080)["from"].as_array().unwrap().contains(&keda), has_readers);
            let built = Draft::of(spec).build();
            assert_eq!(json!(built.client_services).to_string().contains("mqtt-admin"), has_readers);
            assert_eq!(json!(built.config_map).to_string().contains("/admin/read-token"), has_readers);
            let tokens = built.admin_token.data.unwrap();
            assert_ne!(tokens["read-token"], tokens["token"]);
        }
        let hash = |spec: &str| Draft::of(spec).plan.restart_hash;
        assert_ne!(hash(spec), hash("{}"), "brokers take a second token only when they start");
        assert_eq!(hash(spec), hash(&spec.replace("keda", "keda, other")));
    }

    #[test]
    fn a_provisioning_service_gets_its_token_and_a_way_to_the_port_with_tls_alone() {
        let from = "from: [{podSelector: {matchLabels: {app: factory}}}],";
        let spec = "{auth: {storedUsers: true, provisioning: {tlsSecretName: api, FROM
            provisioners: [{name: factory, token: {secretName: tokens, key: a}, roles: [pump]},
                {name: shop, token: {secretName: tokens, key: b}, roles: [pump], namePrefixes: [shop-]}]}}}";
        let (spec, of_namespace) = (&spec.replace("FROM", from), &spec.replace("FROM", ""));
        let ingress = |spec: &str, port| rule(&policy(spec)["ingress"], port)["from"].take();
        assert_eq!(ingress(spec, 8082), json!([{"podSelector": {"matchLabels": {"app": "factory"}}}]));
        assert_eq!(ingress(of_namespace, 8082), json!([{"podSelector": {}}]));
        assert_eq!(ingress(spec, 8080), ingress("{}", 8080));
        assert_eq!(ListenerType::of_pod_port(8082), None);

        let built = Draft::of(spec).build();
        let ports = &json!(built.client_services.last())["spec"]["ports"];
        assert_eq!(*ports, json!([{"name": "https", "port": 8082, "targetPort": 8082}]));
        let config: Value = serde_yaml::from_str(config_text(&built.config_map).unwrap()).unwrap();
        let provisioner =
            json!({"name": "factory", "token_file": "/etc/mqtt-broker/secrets/tokens/a", "roles": ["pump"]});
        assert_eq!(config["admin"]["provisioners"][0], provisioner);
        assert_eq!(config["admin"]["provisioners"][1]["name_prefixes"], json!(["shop-"]));
        assert_eq!(config["admin"]["tls"]["key_file"], "/etc/mqtt-broker/secrets/api/tls.key");
        assert_eq!(config["auth"]["stored_users"], true);
        let set = json!(built.stateful_set).to_string();
        assert!(set.contains("/secrets/api") && set.contains("/secrets/tokens"), "{set}");

        let hash = |spec: &str| Draft::of(spec).plan.restart_hash;
        assert_eq!(hash(spec), hash(&of_namespace.replace("pump", "valve")));
        assert_eq!(hash("{}"), hash("{auth: {storedUsers: false}}"));
        assert_ne!(hash("{}"), hash("{auth: {storedUsers: true}}"));
    }

    #[test]
    fn extra_rules_are_added_and_egress_includes_dns_and_peers() {
        let policy = policy(
            "{networkPolicy: {extraIngress: [{ports: [{port: 4191}]}], extraEgress: [{ports: [{port: 5432}]}]}}",
        );
        assert_eq!(policy["policyTypes"], json!(["Ingress", "Egress"]));
        assert_eq!(rule(&policy["ingress"], 4191), json!({"ports": [{"port": 4191}]}));
        assert_eq!(rule(&policy["egress"], 5432), json!({"ports": [{"port": 5432}]}));
        assert_eq!(rule(&policy["egress"], 7883)["to"], json!([{ "podSelector": policy["podSelector"] }]));
        assert_eq!(rule(&policy["egress"], 53)["ports"][0], json!({"port": 53, "protocol": "UDP"}));
    }
}
