//! Step five: reports the state in conditions and numbers, and writes the status only if it has changed.
//!
//! Pure except for the write at the end. Deliberately absent: times that change by themselves. The time of a condition
//! changes only with its status, so the status of a resource at rest stays equal.

mod conditions;
mod diagnosis;
mod faults;
mod load_balancers;
mod outage;
mod placement;
mod refusal;
mod space;
mod survival;
pub(crate) mod unreadable;
mod volumes;
mod warnings;

use jiff::Timestamp;
use k8s_openapi::{
    api::core::v1::{PodTemplateSpec, Service},
    apimachinery::pkg::apis::meta::v1::Time,
};
use kube::{Api, Client, ResourceExt};
use mqtt_admin_api::cluster::MemberState;
use mqtt_admin_api::node::StorageState;

use crate::{
    broker::{
        apply::ApplyError,
        build::{Applied, Resources},
        listeners::{Listeners, Served},
        names::Names,
        observe::{Observed, is_ready},
        plan::{Plan, storage},
        stored::Stored,
        too_old::{BROKERS_TOO_OLD, is_first_release},
        validate::Invalid,
    },
    broker_client::Engine,
    kubernetes::{self, verdict::Verdict},
    references,
    resources::{Binding, ListenerStatus, MqttBroker, MqttBrokerStatus},
    settings::Settings,
};

pub(crate) use self::{
    conditions::{Course, course, news, whole_seconds},
    diagnosis::{last_lines, one_line},
    space::{FILL_WARNING_PERCENT, is_hindered, overflow},
    warnings::warnings,
};

/// Reasons in the statuses of the resources that name a broker.
pub(crate) const BROKER_PAUSED: &str = "BrokerPaused";
pub(crate) const BROKER_INVALID: &str = "BrokerInvalid";

/// The result of a reconcile.
#[derive(Debug)]
pub(crate) enum Outcome {
    /// The resource is invalid, and nothing was changed.
    Invalid(Invalid),
    /// The resource is paused, and nothing was changed.
    Paused,
    /// The cluster is too old, and nothing was made for it. The text says what a person can do.
    TooOld(String),
    /// Credentials or objects could not be created.
    Failed {
        /// A short reason in CamelCase.
        reason: &'static str,
        /// A sentence for people.
        message: String,
    },
    /// All objects were applied.
    Applied {
        /// The plan.
        plan: Box<Plan>,
        /// The objects, as the API server has them.
        resources: Box<Resources<Applied>>,
        /// Of the configuration file that the brokers are to have read.
        config_sha256: String,
        /// Objects that could not be written, and that brokers do without for now.
        failures: Vec<ApplyError>,
        /// Why the step of the plan has failed, if it has.
        step_failure: Option<String>,
    },
}

/// Why the users, queues or bridges of a broker can't change.
#[derive(Clone, Copy)]
pub(crate) enum Frozen {
    Paused,
    /// For users, only if no earlier spec is known.
    Invalid,
    /// Its brokers may refuse the files of this operator.
    TooOld,
}

impl Outcome {
    /// Why nothing that names the broker may change, if that is so.
    pub(crate) fn frozen(&self) -> Option<Frozen> {
        match self {
            Self::Paused => Some(Frozen::Paused),
            Self::Invalid(_) => Some(Frozen::Invalid),
            Self::TooOld(_) => Some(Frozen::TooOld),
            Self::Failed { .. } | Self::Applied { .. } => None,
        }
    }
}

impl Frozen {
    /// What to say to a `thing` that names the broker.
    pub(crate) fn verdict(self, thing: &str, broker: &Names) -> Verdict {
        let (reason, state) = match self {
            Self::Paused => (BROKER_PAUSED, "paused: resume it"),
            Self::Invalid => (BROKER_INVALID, "invalid: correct what its status names"),
            Self::TooOld => (BROKERS_TOO_OLD, "too old for this operator: upgrade it as its status says"),
        };
        Verdict::no(reason, format!("no {thing} changes while MqttBroker {} is {state}", broker.broker))
    }
}

/// Computes the status.
pub(crate) fn status_of(
    broker: &MqttBroker,
    observed: &Observed,
    outcome: &Outcome,
    settings: &Settings,
    now: Timestamp,
) -> MqttBrokerStatus {
    let names = Names { broker: broker.name_any(), namespace: broker.namespace().unwrap_or_default() };
    let before = broker.status.as_ref();
    let cluster = observed.known_cluster().ok();
    let count = |count: usize| i32::try_from(count).unwrap_or(i32::MAX);
    let services: Vec<&Service> = match outcome {
        Outcome::Applied { resources, .. } => resources.client_services.iter().collect(),
        _ => observed.client_services.values().map(|service| &**service).collect(),
    };
    let listeners = Listeners::find(&names, &broker.spec, observed);
    let address = |served| address(&names, served, &services, settings);
    let listener = |served| listener(broker, served, address(served), observed);

    MqttBrokerStatus {
        conditions: conditions::conditions(broker, observed, outcome, now),
        observed_generation: broker.metadata.generation,
        initialised: before.is_some_and(|status| status.initialised)
            || observed.cluster.as_ref().is_ok_and(|cluster| cluster.initialised),
        leaving: match outcome {
            Outcome::Applied { plan, .. } => plan.leaving.clone(),
            _ => before.and_then(|status| status.leaving.clone()),
        },
        replicas: count(observed.pods.len()),
        ready_replicas: count(observed.pods.iter().filter(|(_, pod)| is_ready(pod)).count()),
        members: cluster.map(|cluster| count(cluster.members.len())),
        shards_under_replicated: cluster
            .map(|cluster| i32::try_from(cluster.shards.under_replicated).unwrap_or(i32::MAX)),
        survives: survival::survives(observed).map(|survives| survives.to_string()),
        connections: cluster.map(|cluster| cluster.connections.cast_signed()),
        sessions: cluster.map(|cluster| cluster.sessions.cast_signed()),
        version: versions(observed).or_else(|| before.and_then(|status| status.version.clone())),
        cluster_version: cluster_version(observed).or_else(|| before?.cluster_version),
        volume_size: storage::largest(observed.claims.iter().map(|(_, claim)| claim.as_ref())).map(str::to_owned),
        storage: storage_words(broker, observed),
        stores: space::stores(broker, observed, &names),
        binding: broker.spec.auth.makes_users().then(|| Binding { name: names.user_secret() }),
        endpoint: listeners.for_status().next().map(address),
        listeners: listeners.for_status().map(listener).collect(),
        selector: Some(names.selector()),
        references: referred_to(broker, &names, observed),
    }
}

/// What the resource refers to, and what it did while pods or the last good template still need that. Their own lists would also have
/// what the operator makes.
fn referred_to(broker: &MqttBroker, names: &Names, observed: &Observed) -> Vec<String> {
    let mut listed = references::of_broker(names, &broker.spec);
    let before = broker.status.iter().flat_map(|status| &status.references);
    let earlier: Vec<&String> = before.filter(|one| !listed.contains(one)).collect();
    if !earlier.is_empty() {
        let trial = observed.record().and_then(|record| record.trial);
        let of_pods = observed.pods.iter().map(|(_, pod)| PodTemplateSpec { metadata: None, spec: pod.spec.clone() });
        let templates = of_pods.chain(trial.map(|trial| trial.fallback));
        let needed: Vec<String> = templates.flat_map(|template| references::of_pod(&template)).collect();
        listed.extend(earlier.into_iter().filter(|one| needed.contains(one)).cloned());
        listed.sort();
    }
    listed
}

/// Writes the status if it has changed.
pub(crate) async fn publish(
    client: &Client,
    broker: &MqttBroker,
    status: &MqttBrokerStatus,
) -> Result<bool, kube::Error> {
    if broker.status.as_ref() == Some(status) {
        return Ok(false);
    }
    let api: Api<Stored> = Api::namespaced(client.clone(), &broker.namespace().unwrap_or_default());
    kubernetes::status::apply(&api, &broker.name_any(), None, status).await?;
    Ok(true)
}

/// Brokers of release 0.1 have none.
fn cluster_version(observed: &Observed) -> Option<i64> {
    observed.known_cluster().ok().filter(|_| !is_first_release(observed)).map(|cluster| cluster.cluster_version.into())
}

/// The versions of the members that answer; a single one unless an update is in progress.
fn versions(observed: &Observed) -> Option<String> {
    let cluster = observed.known_cluster().ok()?;
    let mut versions: Vec<&str> = cluster
        .members
        .iter()
        .filter(|member| member.state != MemberState::Unreachable && !member.version.is_empty())
        .map(|member| member.version.as_str())
        .collect();
    versions.sort_unstable();
    versions.dedup();
    let versions = versions.join(",");
    (!versions.is_empty()).then_some(versions).or_else(|| Some(cluster.version.clone()).filter(|one| !one.is_empty()))
}

/// The database that keeps the state, and whether brokers can write to it; or one that they have left. What stops them is in the
/// condition `Degraded`.
fn storage_words(broker: &MqttBroker, observed: &Observed) -> Option<String> {
    let Some((_, engine)) = broker.spec.database() else {
        let record = observed.record()?;
        let (database, engine) = record.database.as_ref()?.database()?;
        if !record.in_database.is_empty() {
            return Some(format!("{engine}, from which the brokers move to volumes"));
        }
        let names = Names { broker: broker.name_any(), namespace: broker.namespace().unwrap_or_default() };
        let schema = database.schema.clone().unwrap_or_else(|| names.schema());
        return Some(format!("volumes; {engine} keeps what was there before, in {schema}, until you remove it"));
    };
    let to_move = observed.nodes.values().filter(|node| Engine::of(node) == Engine::Files).count();
    if to_move > 0 {
        return Some(format!("{engine}, to which {to_move} of the brokers have yet to move"));
    }
    let hindered = observed.nodes.iter().filter(|(_, node)| node.storage.state != StorageState::Healthy);
    let hindered: Vec<&str> = hindered.map(|(name, _)| name.as_str()).collect();
    Some(match (observed.nodes.is_empty(), hindered.is_empty()) {
        (true, _) => format!("{engine}, and no broker answers that could tell whether it works"),
        (false, true) => format!("{engine}, and all brokers can write to it"),
        (false, false) => format!("{engine}, which does not store what these brokers write: {}", hindered.join(", ")),
    })
}

/// Where clients reach a listener: at the load balancer if there is one, otherwise by the name of the Service.
fn address(names: &Names, served: &Served, services: &[&Service], settings: &Settings) -> String {
    let balancer =
        services.iter().find(|one| one.name_any() == served.service).and_then(|one| load_balancers::host(one));
    let host = balancer.unwrap_or_else(|| served.host(names, &settings.cluster_domain));
    format!("{host}:{}", served.listener.service_port())
}

fn listener(broker: &MqttBroker, served: &Served, address: String, observed: &Observed) -> ListenerStatus {
    let listener = &served.listener;
    let (scheme, path) = (listener.type_.scheme(), listener.type_.path());
    let ends =
        listener.tls.iter().flat_map(|tls| tls.secret_names()).filter_map(|name| observed.certificates.get(name));
    let before = broker.status.iter().flat_map(|status| &status.listeners).find(|before| before.name == listener.name);
    // They are not read while the resource is paused or wrong.
    let known_before = || before.filter(|_| listener.tls.is_some())?.certificate_expires.clone();
    ListenerStatus {
        name: listener.name.clone(),
        url: format!("{scheme}://{address}{path}"),
        certificate_expires: ends.min().map(|end| Time(*end)).or_else(known_before),
    }
}

#[cfg(test)]
mod tests;
