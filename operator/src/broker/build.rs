//! Step three, second half: builds the desired state of every object of a resource. Pure; one file per kind of object.
//!
//! Only fields that matter are set. The API server adds its defaults to the others, which never count as differences.
//! Deliberately absent: the API client, and the existing objects, except where a field cannot be changed
//! (`stateful_set`) or must suit older pods (`config_map`, `services`, `network_policy`).

mod auth_section;
mod certificates;
mod config_map;
mod devices;
mod disruption_budget;
mod network_policy;
mod pod_monitor;
mod pod_patch;
mod resources;
mod secrets;
mod service_account;
mod services;
mod spread;
mod stateful_set;
pub(crate) mod user_files;
mod users;
mod volumes;

use std::{collections::BTreeMap, marker::PhantomData};

use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{ConfigMap, Secret, Service, ServiceAccount},
        networking::v1::NetworkPolicy,
        policy::v1::PodDisruptionBudget,
    },
    apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta, OwnerReference},
};
use kube::Resource;
use serde::Serialize;

pub(crate) use self::{
    config_map::{CONFIG_DIR, CONFIG_FILE, SIZE_FILE, USERS_DIR, names_in_database},
    disruption_budget::{Budgets, without_plan as budgets_without_plan},
    pod_patch::drop_deletions,
    spread::ZONES_MIN,
    user_files::{
        BYTES_MAX as USERS_BYTES_MAX, PREVIOUS_SEPARATOR, StoredUser, UsersInput, stored_rules, stored_users,
        users_sha256,
    },
    users::{BINDING_TYPE, binding_data, binding_text},
};
use crate::{
    broker::{listeners::Listeners, observe::Observed, peer_pki::Credentials, plan::Plan, validate::ValidBroker},
    kubernetes::{certificate::Certificate, pod_monitor::PodMonitor},
    resources::MqttBroker,
    settings::Settings,
    users::Account,
};

/// The input for building the objects.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BuildInput<'a> {
    /// The resource.
    pub broker: &'a ValidBroker,
    /// The plan of this reconcile.
    pub plan: &'a Plan,
    /// The content of the Secrets.
    pub credentials: &'a Credentials,
    /// The existing objects.
    pub observed: &'a Observed,
    /// The settings of the operator.
    pub settings: &'a Settings,
    /// The users besides the first one.
    pub accounts: &'a [Account],
}

impl BuildInput<'_> {
    fn listeners(&self) -> &Listeners {
        &self.plan.record.listeners
    }
}

/// Built, but not applied yet.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Prepared {}

/// Applied: the objects are as the API server has them.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Applied {}

/// All objects of a resource. Only applying them creates a `Resources<Applied>`.
#[derive(Clone, Debug)]
pub(crate) struct Resources<State> {
    /// The ServiceAccount of the pods, which has no permissions.
    pub service_account: ServiceAccount,
    /// The CA of the brokers.
    pub peer_ca: Secret,
    /// The key of each broker for connections to the others.
    pub peer_keys: Secret,
    /// Their certificates, and the authorities that the brokers trust.
    pub peer_tls: Secret,
    /// The Secret with the token of the admin API.
    pub admin_token: Secret,
    /// What is remembered of the cluster as long as its volumes remain.
    pub cluster_record: Secret,
    /// A user for clients, with the address; none if people make the users or nobody needs one.
    pub user: Option<Secret>,
    /// The files of the users that the operator makes.
    pub users: Vec<Secret>,
    /// The configuration file of the brokers.
    pub config_map: ConfigMap,
    /// The headless Service, which gives each pod a DNS name.
    pub peers_service: Service,
    /// The Services for clients.
    pub client_services: Vec<Service>,
    /// The PodDisruptionBudget; none for a single broker.
    pub disruption_budget: Option<PodDisruptionBudget>,
    /// That of the surplus pods, while there are any.
    pub surplus_budget: Option<PodDisruptionBudget>,
    /// The NetworkPolicy of the pods; none if it is turned off.
    pub network_policy: Option<NetworkPolicy>,
    /// The PodMonitor; none if it is turned off or its CRD is not installed.
    pub pod_monitor: Option<PodMonitor>,
    /// The Certificates that cert-manager is to make for listeners.
    pub certificates: Vec<Certificate>,
    /// The StatefulSet of the pods.
    pub stateful_set: StatefulSet,
    pub(crate) state: PhantomData<State>,
}

#[cfg(test)]
impl<State> Resources<State> {
    /// Changes the state of the objects' type.
    pub(crate) fn into_state<Other>(self) -> Resources<Other> {
        let Self {
            service_account,
            peer_ca,
            peer_keys,
            peer_tls,
            admin_token,
            cluster_record,
            user,
            users,
            config_map,
            peers_service,
            client_services,
            disruption_budget,
            surplus_budget,
            network_policy,
            pod_monitor,
            certificates,
            stateful_set,
            state: PhantomData,
        } = self;
        Resources {
            service_account,
            peer_ca,
            peer_keys,
            peer_tls,
            admin_token,
            cluster_record,
            user,
            users,
            config_map,
            peers_service,
            client_services,
            disruption_budget,
            surplus_budget,
            network_policy,
            pod_monitor,
            certificates,
            stateful_set,
            state: PhantomData,
        }
    }
}

/// Builds all objects.
pub(crate) fn build(input: &BuildInput<'_>) -> Resources<Prepared> {
    let BuildInput { broker, observed, accounts, credentials, .. } = *input;
    let password = Some(credentials.user_password.as_str());
    let Budgets { members, surplus } = disruption_budget::build(input);
    Resources {
        service_account: service_account::build(input),
        peer_ca: secrets::peer_ca(input),
        peer_keys: secrets::peer_keys(input),
        peer_tls: secrets::peer_tls(input),
        admin_token: secrets::admin_token(input),
        cluster_record: secrets::cluster_record(input),
        user: users::binding(input),
        users: user_files::build(&UsersInput { broker, listeners: input.listeners(), observed, password, accounts }),
        config_map: config_map::build(input),
        peers_service: services::peers(input),
        client_services: services::clients(input),
        disruption_budget: members,
        surplus_budget: surplus,
        network_policy: network_policy::build(input),
        pod_monitor: pod_monitor::build(input),
        certificates: certificates::build(input),
        stateful_set: stateful_set::build(input),
        state: PhantomData,
    }
}

/// The configuration file of all pods that have none of their own; see `config_files`.
pub(crate) fn config_text(config_map: &ConfigMap) -> Option<&String> {
    config_map.data.as_ref()?.get(CONFIG_FILE)
}

/// The brokers whose state is in the database, as the pods read it from a ConfigMap.
pub(crate) fn nodes_in_database(config_map: &ConfigMap) -> Option<&String> {
    config_map.data.as_ref()?.get(config_map::NODES_FILE)
}

/// The metadata of an object.
fn metadata(broker: &ValidBroker, name: String) -> ObjectMeta {
    ObjectMeta {
        name: Some(name),
        namespace: Some(broker.names.namespace.clone()),
        labels: Some(broker.names.labels()),
        owner_references: Some(vec![OwnerReference {
            api_version: MqttBroker::api_version(&()).into_owned(),
            kind: MqttBroker::kind(&()).into_owned(),
            name: broker.names.broker.clone(),
            uid: broker.uid.clone(),
            controller: Some(true),
            block_owner_deletion: Some(true),
        }]),
        ..ObjectMeta::default()
    }
}

/// Selects the pods of the brokers.
fn selector(broker: &ValidBroker) -> LabelSelector {
    LabelSelector { match_labels: Some(broker.names.selector_labels()), ..LabelSelector::default() }
}

/// The resource has the same words as Kubernetes' API.
fn word(value: &impl Serialize) -> Option<String> {
    serde_json::to_value(value).ok()?.as_str().map(str::to_owned)
}

/// A map with one annotation.
fn annotation(key: &str, value: String) -> Option<BTreeMap<String, String>> {
    Some(BTreeMap::from([(key.to_owned(), value)]))
}

#[cfg(test)]
mod tests;
