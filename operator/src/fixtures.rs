//! Resources, pods, brokers and an API server for tests, built from the few settings that a test is about.

use std::{collections::BTreeMap, sync::Arc};

use jiff::Timestamp;
use k8s_openapi::api::{core::v1::Pod, core::v1::Secret};
use kube::{
    Resource,
    runtime::{reflector::store::Writer, watcher},
};
use mqtt_admin_api::cluster::{Cluster, Member, MemberState, ShardCounts, Survives};
use mqtt_admin_api::node::{Node, Storage, StorageState};
use serde_json::json;

mod api_server;
mod brokers;

pub(crate) use self::{
    api_server::{ApiServer, End, Fate, Fault, merge},
    brokers::serve_brokers,
};
use crate::{
    broker::{
        build::{Applied, BuildInput, Prepared, Resources, build},
        cluster_record::ClusterRecord,
        names::RESTART_HASH_ANNOTATION,
        observe::{Caches, Fallback, Observed, Since, Traffic},
        peer_pki::{Credentials, Identity, PeerCertificates},
        plan::{Plan, founding::FoundingStep, plan},
        validate::{ValidBroker, validate},
    },
    kubernetes::{certificate::Certificate, kind::Kind, pod_monitor::PodMonitor, watched::Watched},
    resources::{MqttBridge, MqttBroker, MqttQueue, MqttUser},
    settings::{ListenOn, Settings},
    users::Account,
};

/// The time in all tests.
pub(crate) fn now() -> Timestamp {
    "2026-03-01T12:00:00Z".parse().unwrap()
}

/// A broker that says only that its store accepts writes.
pub(crate) fn healthy_node() -> Node {
    Node { storage: Storage { state: StorageState::Healthy, reason: String::new() }, ..Node::default() }
}

/// An `MqttBroker` named `mqtt` in namespace `ns`, with this spec.
pub(crate) fn broker(spec: &str) -> Arc<MqttBroker> {
    let mut broker = MqttBroker::new("mqtt", serde_yaml::from_str(spec).unwrap());
    broker.metadata.namespace = Some("ns".to_owned());
    broker.metadata.uid = Some("uid-mqtt".to_owned());
    broker.metadata.generation = Some(1);
    broker.metadata.resource_version = Some("1".to_owned());
    Arc::new(broker)
}

/// An `MqttUser` of that broker in the same namespace, with this spec.
pub(crate) fn user(name: &str, spec: &str) -> Arc<MqttUser> {
    let mut spec: serde_json::Value = serde_yaml::from_str(spec).unwrap();
    spec["brokerRef"] = json!({"name": "mqtt"});
    let mut user = MqttUser::new(name, serde_json::from_value(spec).unwrap());
    user.metadata.namespace = Some("ns".to_owned());
    user.metadata.uid = Some(format!("uid-{name}"));
    user.metadata.generation = Some(1);
    Arc::new(user)
}

/// The same resource, validated.
pub(crate) fn valid(spec: &str) -> ValidBroker {
    validate(&broker(spec)).unwrap()
}

/// Credentials with recognizable values.
pub(crate) fn credentials() -> Credentials {
    let not_after = "2027-01-01T00:00:00Z".parse().unwrap();
    let by_pod = |what: &str| ["mqtt-0", "mqtt-1"].map(|pod| (pod.to_owned(), format!("{what} of {pod}"))).into();
    Credentials {
        ca: Identity { certificate: "ca certificate".to_owned(), key: "ca key".to_owned(), not_after },
        previous_cas: String::new(),
        peer_keys: by_pod("key"),
        peers: PeerCertificates { by_pod: by_pod("certificate"), not_after },
        admin_token: "token".to_owned(),
        user_password: "password".to_owned(),
    }
}

/// What is remembered of a cluster that nobody has founded yet.
pub(crate) fn record() -> ClusterRecord {
    ClusterRecord {
        token: "token".to_owned(),
        resource: "uid-mqtt".to_owned(),
        stored_defaults: Some(Vec::new()),
        ..ClusterRecord::default()
    }
}

pub(crate) fn settings() -> Settings {
    Settings {
        release: "mqtt-operator/mqtt-operator".to_owned(),
        cluster_domain: "cluster.local".to_owned(),
        broker_image: "localhost/mqtt-broker:dev".to_owned(),
        unrestricted_pod_template: false,
        allowed_images: Vec::new(),
        namespace: Some("mqtt-operator".to_owned()),
        serve_own_namespace: false,
        metrics_from: vec!["monitoring".to_owned()],
        listen_on: ListenOn::Ipv4,
    }
}

/// No existing objects.
pub(crate) fn nothing() -> Observed {
    Observed {
        stateful_set: None,
        peers_service: None,
        client_services: BTreeMap::new(),
        config_map: None,
        peer_ca: None,
        peer_keys: None,
        peer_tls: None,
        admin_token: None,
        cluster_record: None,
        user: None,
        users: Vec::new(),
        token_issuer: Err("nobody has asked".to_owned()),
        server_certificates: BTreeMap::new(),
        certificates: BTreeMap::new(),
        disruption_budget: None,
        surplus_budget: None,
        network_policy: None,
        service_account: None,
        pod_monitor: None,
        knows_pod_monitors: true,
        issued: BTreeMap::new(),
        knows_certificates: false,
        missing_secrets: Vec::new(),
        secret_versions: BTreeMap::new(),
        fallback: Fallback::default(),
        reloads: BTreeMap::new(),
        nodes: BTreeMap::new(),
        unanswered: BTreeMap::new(),
        traffic: Ok(Traffic::default()),
        warnings: BTreeMap::new(),
        since: Since::default(),
        users_wait: false,
        restore: None,
        newest_backup: Ok(None),
        other_release: None,
        pods: Vec::new(),
        taken: Vec::new(),
        database_url: None,
        at: now(),
        claims: Vec::new(),
        resizes: Vec::new(),
        cluster: Err("no broker is running".to_owned()),
    }
}

/// A resource with everything that its objects are built from, for tests to change.
pub(crate) struct Draft {
    pub(crate) broker: ValidBroker,
    pub(crate) plan: Plan,
    pub(crate) observed: Observed,
    pub(crate) settings: Settings,
    pub(crate) accounts: Vec<Account>,
}

impl Draft {
    /// A resource without existing objects.
    pub(crate) fn of(spec: &str) -> Self {
        let broker = valid(spec);
        let (observed, settings) = (nothing(), settings());
        let plan = plan(&broker, &observed, None, (record(), FoundingStep::None), "keys", &settings);
        Self { broker, plan, observed, settings, accounts: Vec::new() }
    }

    /// Builds the objects.
    pub(crate) fn build(&self) -> Resources<Prepared> {
        build(&BuildInput {
            broker: &self.broker,
            plan: &self.plan,
            credentials: &credentials(),
            observed: &self.observed,
            settings: &self.settings,
            accounts: &self.accounts,
        })
    }

    /// The objects, as if the API server had accepted them unchanged.
    pub(crate) fn applied(&self) -> Resources<Applied> {
        self.build().into_state()
    }
}

/// A pod of the broker `mqtt` at 127.0.0.1.
pub(crate) fn pod(ordinal: i32, ready: bool, restart_hash: &str) -> Arc<Pod> {
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": format!("mqtt-{ordinal}"), "namespace": "ns", "uid": format!("uid-mqtt-{ordinal}"),
            "labels": {"mqttbroker.dev/broker": "mqtt"},
            "annotations": {RESTART_HASH_ANNOTATION: restart_hash},
        },
        "spec": {"containers": [{"name": "mqtt-broker", "image": "i"}]},
        "status": {
            "phase": "Running", "podIP": "127.0.0.1",
            "conditions": [{"type": "Ready", "status": if ready { "True" } else { "False" }}],
        },
    });
    Arc::new(serde_json::from_value(pod).unwrap())
}

/// A healthy cluster with this number of members.
pub(crate) fn healthy_cluster(members: i32) -> Cluster {
    Cluster {
        cluster_id: "c1".to_owned(),
        initialised: true,
        by_majority: true,
        version: "0.1.0".to_owned(),
        cluster_version: 9,
        cluster_version_max: 9,
        failover_ready: members > 2,
        failover_reason: if members > 2 { String::new() } else { "there are fewer than three members".to_owned() },
        survives: Some(Survives { nodes: u32::from(members > 2), zones: None }),
        replication_factor: Some(if members > 2 { 3 } else { 1 }),
        replication_factor_wanted: Some(3),
        members: (0..members)
            .map(|ordinal| Member {
                name: format!("mqtt-{ordinal}"),
                state: MemberState::Active,
                replicas: 16,
                shards_led: 5,
                version: "0.1.0".to_owned(),
                ..Member::default()
            })
            .collect(),
        shards: ShardCounts { total: 16, under_replicated: 0, without_leader: 0 },
        connections: 12,
        sessions: 4,
        ..Cluster::default()
    }
}

/// The write ends of the caches.
pub(crate) struct CacheWriters {
    pub(crate) stateful_sets: Writer<k8s_openapi::api::apps::v1::StatefulSet>,
    pub(crate) services: Writer<k8s_openapi::api::core::v1::Service>,
    pub(crate) config_maps: Writer<k8s_openapi::api::core::v1::ConfigMap>,
    pub(crate) secrets: Writer<Secret>,
    pub(crate) disruption_budgets: Writer<k8s_openapi::api::policy::v1::PodDisruptionBudget>,
    pub(crate) network_policies: Writer<k8s_openapi::api::networking::v1::NetworkPolicy>,
    pub(crate) service_accounts: Writer<k8s_openapi::api::core::v1::ServiceAccount>,
    pub(crate) pod_monitors: Writer<PodMonitor>,
    pub(crate) certificates: Writer<Certificate>,
    pub(crate) mqtt_users: Writer<MqttUser>,
    pub(crate) mqtt_queues: Writer<MqttQueue>,
    pub(crate) mqtt_bridges: Writer<MqttBridge>,
    pub(crate) pods: Writer<Pod>,
    pub(crate) claims: Writer<k8s_openapi::api::core::v1::PersistentVolumeClaim>,
}

impl CacheWriters {
    pub(crate) fn new() -> (Self, Caches) {
        let writers = Self {
            stateful_sets: Writer::new(()),
            services: Writer::new(()),
            config_maps: Writer::new(()),
            secrets: Writer::new(()),
            disruption_budgets: Writer::new(()),
            network_policies: Writer::new(()),
            service_accounts: Writer::new(()),
            pod_monitors: Writer::new(()),
            certificates: Writer::new(()),
            mqtt_users: Writer::new(()),
            mqtt_queues: Writer::new(()),
            mqtt_bridges: Writer::new(()),
            pods: Writer::new(()),
            claims: Writer::new(()),
        };
        let caches = Caches {
            stateful_sets: writers.stateful_sets.as_reader(),
            services: writers.services.as_reader(),
            config_maps: writers.config_maps.as_reader(),
            secrets: writers.secrets.as_reader(),
            disruption_budgets: writers.disruption_budgets.as_reader(),
            network_policies: writers.network_policies.as_reader(),
            service_accounts: writers.service_accounts.as_reader(),
            pod_monitors: writers.pod_monitors.as_reader(),
            pod_monitor_kind: Kind::optional("PodMonitor"),
            certificates: writers.certificates.as_reader(),
            certificate_kind: Kind::optional("Certificate"),
            mqtt_users: Watched::of(writers.mqtt_users.as_reader()),
            mqtt_queues: Watched::of(writers.mqtt_queues.as_reader()),
            mqtt_bridges: Watched::of(writers.mqtt_bridges.as_reader()),
            pods: writers.pods.as_reader(),
            claims: writers.claims.as_reader(),
        };
        caches.pod_monitor_kind.note(true);
        (writers, caches)
    }

    /// Copies the API server's objects to the caches.
    pub(crate) fn sync(&mut self, server: &ApiServer) {
        fill(&mut self.stateful_sets, server);
        fill(&mut self.services, server);
        fill(&mut self.config_maps, server);
        fill(&mut self.secrets, server);
        fill(&mut self.disruption_budgets, server);
        fill(&mut self.network_policies, server);
        fill(&mut self.service_accounts, server);
        fill(&mut self.pod_monitors, server);
        fill(&mut self.certificates, server);
        fill(&mut self.mqtt_users, server);
        fill(&mut self.mqtt_queues, server);
        fill(&mut self.mqtt_bridges, server);
    }

    /// Copies the API server's pods and claims to the caches.
    pub(crate) fn sync_pods(&mut self, server: &ApiServer) {
        fill(&mut self.pods, server);
        fill(&mut self.claims, server);
    }
}

fn fill<K>(writer: &mut Writer<K>, server: &ApiServer)
where
    K: Resource<DynamicType = ()> + Clone + serde::de::DeserializeOwned + std::fmt::Debug + Send + Sync + 'static,
{
    writer.apply_watcher_event(&watcher::Event::Init);
    for object in server.all::<K>() {
        writer.apply_watcher_event(&watcher::Event::InitApply(object));
    }
    writer.apply_watcher_event(&watcher::Event::InitDone);
}

/// Adds one object to a cache.
pub(crate) fn put<K>(writer: &mut Writer<K>, object: &Arc<K>)
where
    K: Resource<DynamicType = ()> + Clone + 'static,
{
    writer.apply_watcher_event(&watcher::Event::Apply((**object).clone()));
}
