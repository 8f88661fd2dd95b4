//! Edits of listeners against a model of pods: the real plan and objects, and what clients would reach through them.

mod random_edits;

use std::{collections::BTreeMap, sync::Arc};

use k8s_openapi::api::core::v1::{Pod, ServicePort};
use kube::ResourceExt;
use serde_json::{Value, json};

use super::*;
use crate::{
    broker::{
        config_files,
        names::RESTART_HASH_ANNOTATION,
        plan::{founding::FoundingStep, plan},
    },
    fixtures::{Draft, record, valid},
};

const INNER: &str = "{name: inner, type: mqtt, allowAnonymous: true, from: [{podSelector: {}}]}";

/// Brokers whose objects are applied as they are built. The operator remembers nothing else between reconciles.
struct Brokers {
    draft: Draft,
}

impl Brokers {
    /// Three ready pods with these listeners.
    fn with(listeners: &str) -> Self {
        let mut brokers = Self { draft: Draft::of("{}") };
        brokers.edit(listeners);
        brokers.roll();
        brokers
    }

    fn edit(&mut self, listeners: &str) {
        self.draft.broker = valid(&format!("{{listeners: {listeners}}}"));
        self.reconcile();
    }

    fn reconcile(&mut self) {
        let Draft { broker, observed, settings, .. } = &self.draft;
        let stored = observed.record().unwrap_or_else(record);
        self.draft.plan = plan(broker, observed, None, (stored, FoundingStep::None), "keys", settings);
        let (built, observed) = (self.draft.build(), &mut self.draft.observed);
        observed.cluster_record = Some(Arc::new(built.cluster_record));
        observed.config_map = Some(Arc::new(built.config_map));
        observed.stateful_set = Some(Arc::new(built.stateful_set));
        observed.network_policy = built.network_policy.map(Arc::new);
        observed.client_services =
            built.client_services.into_iter().map(|one| (one.name_any(), Arc::new(one))).collect();
    }

    /// Release 0.5 has no listeners in the record.
    fn forget_listeners(&mut self) {
        let secret = Arc::make_mut(self.draft.observed.cluster_record.as_mut().unwrap());
        secret.data.as_mut().unwrap().remove("listeners").unwrap();
    }

    /// Makes a pod from the present template.
    fn replace(&mut self, ordinal: i32, is_ready: bool) {
        let observed = &mut self.draft.observed;
        let mut pod = json!(observed.stateful_set.as_ref().unwrap().spec.as_ref().unwrap().template);
        pod["metadata"]["name"] = json!(format!("mqtt-{ordinal}"));
        pod["status"] = json!({"conditions": [{"type": "Ready", "status": if is_ready { "True" } else { "False" }}]});
        observed.pods.retain(|(other, _)| *other != ordinal);
        observed.pods.push((ordinal, Arc::new(serde_json::from_value(pod).unwrap())));
        self.reconcile();
    }

    fn roll(&mut self) {
        (0..3).for_each(|ordinal| self.replace(ordinal, true));
    }

    fn is_current(&self, pod: &Pod) -> bool {
        pod.annotations()[RESTART_HASH_ANNOTATION] == self.draft.plan.restart_hash
    }

    /// The ports of the template by name, which must be those of the configuration file.
    fn pod_ports(&self) -> BTreeMap<String, i32> {
        let ports = PodPorts::all(&self.draft.observed).remove(0).ports;
        let config =
            config_files::of_template(self.draft.observed.config_map.as_ref().unwrap(), &self.draft.plan.restart_hash)
                .unwrap();
        let config: Value = serde_yaml::from_str(config).unwrap();
        for ((_, port), listener) in ports.iter().zip(config["listeners"].as_array().unwrap()) {
            assert!(listener["url"].as_str().unwrap().contains(&format!(":{port}")), "{port} in {listener}");
        }
        ports.into_iter().collect()
    }

    fn service_ports(&self) -> Vec<(String, ServicePort)> {
        let services = self.draft.observed.client_services.iter();
        let ports = services.map(|(name, service)| (name, service.spec.clone().unwrap().ports.unwrap()));
        ports.flat_map(|(name, ports)| ports.into_iter().map(|port| (name.clone(), port))).collect()
    }

    /// Each port of a Service as `SERVICE:PORT>TARGET`.
    fn routes(&self) -> String {
        let route = |(service, port): (String, ServicePort)| {
            format!("{service}:{}>{}", port.port, json!(port.target_port)).replace('"', "")
        };
        self.service_ports().into_iter().map(route).collect::<Vec<_>>().join(" ")
    }

    /// Whom the policy admits to a pod port: `null` for everybody, `[]` for nobody.
    fn admitted(&self, port: i32) -> Value {
        let policy = json!(self.draft.observed.network_policy.as_deref());
        let rule = policy["spec"]["ingress"].as_array().unwrap().iter().find(|rule| rule["ports"][0]["port"] == port);
        assert!(rule.is_none_or(|rule| rule["from"] != json!([])), "an empty list admits everybody");
        rule.map_or(json!([]), |rule| rule["from"].clone())
    }
}

fn own_namespace() -> Value {
    json!([{"podSelector": {}}])
}

#[test]
fn an_inserted_listener_takes_no_port_and_joins_the_service_when_a_pod_serves_it() {
    for is_upgraded in [false, true] {
        let mut brokers = Brokers::with(&format!("[{INNER}]"));
        if is_upgraded {
            brokers.forget_listeners();
        }
        brokers.edit(&format!("[{{name: public, type: mqtt, port: 1884}}, {INNER}]"));
        brokers.replace(2, false);
        assert_eq!(json!(brokers.pod_ports()), json!({"inner": 1883, "public": 1893}));
        assert_eq!((brokers.admitted(1883), brokers.routes().as_str()), (own_namespace(), "mqtt:1883>inner"));
        brokers.replace(2, true);
        assert_eq!(
            (brokers.admitted(1893), brokers.routes().as_str()),
            (json!(null), "mqtt:1884>public mqtt:1883>inner")
        );
    }
}

#[test]
fn renamed_listeners_keep_their_ports_and_services() {
    let listeners = |inner: &str, outer: &str| {
        format!("[{{name: {inner}, type: mqtt}}, {{name: {outer}, type: mqtt, service: {{type: LoadBalancer}}}}]")
    };
    for is_upgraded in [false, true] {
        let mut brokers = Brokers::with(&listeners("mqtt", "devices"));
        if is_upgraded {
            brokers.forget_listeners();
        }
        brokers.edit(&listeners("internal", "things"));
        assert_eq!(brokers.routes(), "mqtt:1883>1883 mqtt-devices:1883>1893");
        brokers.roll();
        assert_eq!(brokers.routes(), "mqtt:1883>internal mqtt-devices:1883>things");

        brokers.edit(&listeners("internal", "things").replace('[', "[{name: devices, type: ws, service: {}}, "));
        brokers.roll();
        assert_eq!(brokers.routes(), "mqtt:1883>internal mqtt-devices:1883>things mqtt-devices-2:8083>devices");
    }
}

#[test]
fn a_node_port_stays_when_name_and_port_change_together() {
    let mut brokers = Brokers::with("[{name: a, type: mqtt, service: {type: NodePort}}]");
    let service = Arc::make_mut(brokers.draft.observed.client_services.get_mut("mqtt-a").unwrap());
    service.spec.as_mut().unwrap().ports.as_mut().unwrap()[0].node_port = Some(31000);
    brokers.edit("[{name: b, type: mqtt, port: 2000, service: {type: NodePort}}]");
    assert_eq!((brokers.routes().as_str(), brokers.service_ports()[0].1.node_port), ("mqtt-a:2000>1883", Some(31000)));
}

#[test]
fn an_upgrade_of_the_operator_changes_no_pod_service_or_policy() {
    let mut brokers =
        Brokers::with(&format!("[{{name: a, type: mqtt, service: {{}}}}, {{name: w, type: ws}}, {INNER}]"));
    assert_eq!(json!(brokers.pod_ports()), json!({"a": 1883, "w": 8083, "inner": 1893}));
    let before = brokers.draft.observed.clone();
    brokers.forget_listeners();
    brokers.reconcile();
    let after = brokers.draft.observed;
    assert_eq!((after.stateful_set, after.config_map), (before.stateful_set, before.config_map));
    assert_eq!((after.client_services, after.network_policy), (before.client_services, before.network_policy));
}

#[test]
fn sources_widen_at_once_unless_older_pods_have_the_port() {
    let mut brokers = Brokers::with(&format!("[{INNER}]"));
    brokers.edit("[{name: inner, type: mqtt, allowAnonymous: true}]");
    assert_eq!(brokers.admitted(1883), json!(null));
    brokers.edit(&format!("[{INNER}]"));
    brokers.edit("[{name: inner, type: mqtt}]");
    for ordinal in 0..3 {
        assert_eq!(brokers.admitted(1883), own_namespace());
        brokers.replace(ordinal, true);
    }
    assert_eq!(brokers.admitted(1883), json!(null));
}

#[test]
fn a_policy_that_is_turned_off_stays_while_it_protects_older_pods() {
    let mut brokers = Brokers::with(&format!("[{INNER}]"));
    brokers.edit("[{name: inner, type: mqtt}], networkPolicy: {enabled: false}");
    assert_eq!(brokers.admitted(1883), own_namespace());
    brokers.roll();
    assert_eq!(brokers.draft.observed.network_policy, None);
}

#[test]
fn a_successor_with_other_rules_gets_another_port_and_the_address_when_a_pod_serves_it() {
    for (successor, port, route) in
        [("{name: public, type: mqtt}", 1893, "mqtt:1883>public"), ("{name: inner, type: ws}", 8083, "mqtt:8083>8083")]
    {
        let mut brokers = Brokers::with(&format!("[{INNER}]"));
        brokers.edit(&format!("[{successor}]"));
        brokers.replace(2, false);
        assert_eq!(brokers.pod_ports().into_values().collect::<Vec<_>>(), [port]);
        assert_eq!((brokers.service_ports()[0].1.port, brokers.admitted(1883)), (1883, own_namespace()));
        brokers.replace(2, true);
        assert_eq!((brokers.routes().as_str(), brokers.admitted(1883)), (route, own_namespace()));
        brokers.roll();
        assert_eq!(brokers.admitted(1883), json!([]));
    }
}

#[test]
fn a_removed_listener_is_closed_at_once_and_keeps_its_load_balancer_until_a_pod_works_without_it() {
    let both = format!("[{{name: devices, type: mqtt, service: {{type: LoadBalancer}}}}, {INNER}]");
    let mut brokers = Brokers::with(&both);
    let before = brokers.draft.observed.clone();
    brokers.edit(&format!("[{INNER}]"));
    brokers.replace(2, false);
    assert_eq!((&brokers.draft.observed.client_services, brokers.admitted(1883)), (&before.client_services, json!([])));
    brokers.edit(&both);
    assert_eq!(brokers.draft.observed.stateful_set, before.stateful_set);
    assert_eq!(brokers.admitted(1883), json!(null));

    brokers.edit(&format!("[{INNER}]"));
    brokers.replace(2, true);
    assert_eq!((brokers.routes().as_str(), brokers.pod_ports()["inner"]), ("mqtt:1883>inner", 1893));
}
