//! Validates a resource: a [`ValidBroker`] exists only if all rules hold.
//!
//! The rules repeat those of the schema, for resources that were stored before a rule existed, and add a few that CEL
//! cannot express. Deliberately absent: rules about changes, since only the API server sees both versions.

mod auth_sources;
mod bounds;
mod config;
mod confinement;
mod devices;
mod inherited_metadata;
mod listeners;
mod login;
mod network;
mod pod_template;
mod queues;
mod rights;
mod storage;

use std::sync::Arc;

use kube::ResourceExt;

pub(crate) use self::rights::check_acl;
use crate::{
    broker::names::Names,
    kubernetes::quantity,
    resources::{
        BEGIN_ANEW_ANNOTATION, MqttBroker, MqttBrokerSpec, NAME_LENGTH_MAX, PAUSED_ANNOTATION, REPLICAS_ACCEPTED_MAX,
        REPLICAS_MAX,
    },
    settings::Settings,
};

/// Greatest number of shards.
const SHARDS_MAX: i32 = 256;
/// No container starts with a lower limit of memory.
const MEMORY_LIMIT_BYTES_MIN: i128 = 1 << 20;

/// A valid `MqttBroker`.
#[derive(Clone, Debug)]
pub(crate) struct ValidBroker {
    /// The names of its objects.
    pub names: Names,
    /// The uid of the resource; a new resource with the same name has another.
    pub uid: String,
    /// The specification.
    pub spec: MqttBrokerSpec,
    /// The resource names no database any more, but brokers have yet to leave the one that `spec` has here; see `plan::places`.
    pub leaves_database: bool,
    /// The operator may only write the status.
    pub paused: bool,
    /// The token of the cluster that a person gives up.
    pub begin_anew: Option<String>,
}

impl ValidBroker {
    /// Whether the brokers are to have their state in a database.
    pub(crate) fn wants_database(&self) -> bool {
        self.spec.database().is_some() && !self.leaves_database
    }
}

/// A violated rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ValidationError {
    /// Path of the field.
    pub field: String,
    /// The problem and the remedy.
    pub message: String,
}

/// All violated rules of a resource.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.0.iter().map(|error| format!("{}: {}", error.field, error.message)).collect::<Vec<_>>().join("; "))]
pub(crate) struct Invalid(pub Vec<ValidationError>);

/// Validates a resource.
pub(crate) fn validate(broker: &Arc<MqttBroker>) -> Result<ValidBroker, Invalid> {
    let spec = &broker.spec;
    let name = broker.name_any();
    let mut errors = bounds::exceeded(spec);
    if !errors.is_empty() {
        return Err(Invalid(errors));
    }
    let mut report = |field: &str, message: String| errors.push(ValidationError { field: field.to_owned(), message });

    if name.len() > NAME_LENGTH_MAX {
        report("metadata.name", format!("has {} characters, at most {NAME_LENGTH_MAX} are possible", name.len()));
    }
    if !name.starts_with(|first: char| first.is_ascii_lowercase()) || name.contains('.') {
        report("metadata.name", "must begin with a letter and hold no dot: Services are named after it".to_owned());
    }
    if !(0..=REPLICAS_ACCEPTED_MAX).contains(&spec.replicas) {
        report("spec.replicas", format!("is {}, must be from 0 to {REPLICAS_ACCEPTED_MAX}", spec.replicas));
    }
    match spec.replication.factor {
        Some(factor) if ![1, 3, 5].contains(&factor) => {
            report("spec.replication.factor", format!("is {factor}, must be 1, 3 or 5"));
        }
        Some(factor) if factor > spec.replicas && spec.replicas > 0 => report(
            "spec.replication.factor",
            format!("is {factor}, above the {} replicas: raise replicas or lower the factor", spec.replicas),
        ),
        _ => {}
    }
    if !(1..=SHARDS_MAX).contains(&spec.replication.shards) {
        report("spec.replication.shards", format!("is {}, must be from 1 to {SHARDS_MAX}", spec.replication.shards));
    }
    if quantity::milli(&spec.persistence.size).is_none_or(|size| size <= 0) {
        report(
            "spec.persistence.size",
            format!("is {}, must be a positive quantity such as 1Gi", spec.persistence.size),
        );
    }
    check_image(spec, &mut report);
    listeners::check(&name, spec, &mut report);
    devices::check(spec, &mut report);
    inherited_metadata::check(&spec.inherited_metadata, &mut report);
    network::check(spec, &mut report);
    storage::check(spec, &mut report);
    queues::check(&spec.queues, &mut report);
    login::check(&spec.auth, &mut report);
    auth_sources::check(&spec.auth, &mut report);
    confinement::check(&Names::of(&**broker), &spec.auth, &mut report);
    let auth = &spec.auth;
    if auth.service_accounts.is_some() && (auth.anonymous() || auth.passwords.is_some() || auth.acls.is_some()) {
        let message = "needs MqttUsers: remove auth.passwords, auth.acls and auth.allowAnonymous";
        report("spec.auth.serviceAccounts", message.to_owned());
    }
    check_monitoring(spec, &mut report);
    config::check(spec, &mut report);
    check_amounts(spec, &mut report);
    check_rebalance(spec, &mut report);
    errors.extend(pod_template::unknown(&spec.pod_template));

    let (Some(namespace), Some(uid)) = (broker.namespace(), broker.uid()) else {
        let message = "has no namespace or uid: this is not a stored resource".to_owned();
        errors.push(ValidationError { field: "metadata".to_owned(), message });
        return Err(Invalid(errors));
    };
    if !errors.is_empty() {
        return Err(Invalid(errors));
    }
    Ok(ValidBroker {
        names: Names { broker: name, namespace },
        uid,
        spec: MqttBrokerSpec { replicas: spec.replicas.min(REPLICAS_MAX), ..spec.clone() },
        leaves_database: false,
        paused: is_paused(broker),
        begin_anew: broker.annotations().get(BEGIN_ANEW_ANNOTATION).cloned(),
    })
}

/// Whether the operator may only write the status of a resource, valid or not.
pub(crate) fn is_paused(broker: &MqttBroker) -> bool {
    broker.annotations().get(PAUSED_ANNOTATION).is_some_and(|value| value == "true")
}

/// Checks what depends on the operator: what its settings let a resource ask for. Whoever may write an `MqttBroker` shall get no other
/// right by it. The rights of clients are checked here too, so that `MqttUser`s go on following a last applied spec that lacks a line.
pub(crate) fn permit(broker: &ValidBroker, settings: &Settings) -> Result<(), Invalid> {
    let mut errors = Vec::new();
    let mut refuse = |field: &str, message: String| errors.push(ValidationError { field: field.to_owned(), message });
    if settings.namespace.as_ref() == Some(&broker.names.namespace) && !settings.serve_own_namespace {
        refuse(
            "metadata.namespace",
            "is the operator's own, where a pod could come near its rights: make the resource in another namespace, or set \
             the chart's serveOwnNamespace (--serve-own-namespace)"
                .to_owned(),
        );
    }
    let allowed = &settings.allowed_images;
    let spec = &broker.spec;
    let containers = ["containers", "initContainers"].into_iter().filter_map(|list| {
        let pod = spec.pod_template.get("spec")?;
        pod.get(list)?.as_array()
    });
    let further = containers.flatten().filter_map(|container| container.get("image")?.as_str());
    for image in spec.image.as_deref().into_iter().chain(further) {
        if !allowed.is_empty() && !allowed.iter().any(|repository| is_of(image, repository)) {
            refuse("spec.image", format!("is {image}, and the operator allows images of {} only", allowed.join(", ")));
        }
    }
    rights::check(spec, &mut refuse);
    if !settings.unrestricted_pod_template {
        errors.extend(pod_template::refused(&spec.pod_template));
    }
    if errors.is_empty() { Ok(()) } else { Err(Invalid(errors)) }
}

/// Whether an image is of a repository, or of one below it.
fn is_of(image: &str, repository: &str) -> bool {
    let rest = image.strip_prefix(repository);
    rest.is_some_and(|rest| rest.is_empty() || repository.ends_with('/') || rest.starts_with(['/', ':', '@']))
}

fn check_amounts(spec: &MqttBrokerSpec, report: &mut impl FnMut(&str, String)) {
    for (list, amounts) in [("requests", &spec.resources.requests), ("limits", &spec.resources.limits)] {
        for (name, amount) in amounts {
            if quantity::milli(&amount.to_string()).is_none_or(|amount| amount < 0) {
                let message = format!("is {amount}, must be a quantity such as 500m or 1Gi");
                report(&format!("spec.resources.{list}.{name}"), message);
            }
        }
    }
    // A limit of 0 is none, and a request may be as small as it likes.
    if let Some(limit) = spec.resources.limits.get("memory").map(ToString::to_string)
        && quantity::milli(&limit).is_some_and(|milli| (1..MEMORY_LIMIT_BYTES_MIN * 1000).contains(&milli))
    {
        let message = format!(
            "is {limit}, with which no broker starts: a plain number means bytes and m thousandths of a byte, so write mebibytes \
             as in 512Mi"
        );
        report("spec.resources.limits.memory", message);
    }
}

fn check_rebalance(spec: &MqttBrokerSpec, report: &mut impl FnMut(&str, String)) {
    for (field, value, min, max) in [
        ("thresholdPercent", spec.rebalance.threshold_percent, 10, 99),
        ("rate", spec.rebalance.rate, 1, 10_000),
        ("returnSeconds", spec.rebalance.return_seconds, 1, 3600),
    ] {
        if let Some(value) = value.filter(|value| !(min..=max).contains(value)) {
            report(&format!("spec.rebalance.{field}"), format!("is {value}, must be from {min} to {max}"));
        }
    }
}

fn check_image(spec: &MqttBrokerSpec, report: &mut impl FnMut(&str, String)) {
    if spec.image.as_ref().is_some_and(|image| image.trim().is_empty()) {
        report("spec.image", "is empty: name the image of the broker, or leave it out".to_owned());
    }
    let Some(version) = &spec.version else {
        return;
    };
    let is_tag_character = |letter: char| letter.is_ascii_alphanumeric() || "_.-".contains(letter);
    if version.is_empty() || version.starts_with(['.', '-']) || !version.chars().all(is_tag_character) {
        report("spec.version", format!("is {version:?}, must be the tag of an image, such as 0.5.0"));
    }
    if spec.image.as_deref().is_some_and(names_tag_or_digest) {
        report(
            "spec.version",
            "is also named by the image: leave the tag out of image, or leave version out".to_owned(),
        );
    }
}

/// Whether an image has a tag or digest. A colon before the last slash belongs to the port of the registry.
fn names_tag_or_digest(image: &str) -> bool {
    image.contains('@') || image.rsplit('/').next().is_some_and(|last| last.contains(':'))
}

fn check_monitoring(spec: &MqttBrokerSpec, report: &mut impl FnMut(&str, String)) {
    if let Some(interval) = &spec.monitoring.interval
        && !is_duration(interval)
    {
        report("spec.monitoring.interval", format!("is {interval:?}, must be a duration such as 30s"));
    }
}

/// Whether the text is a Prometheus duration, such as `1m30s`.
fn is_duration(text: &str) -> bool {
    let mut rest = text;
    while !rest.is_empty() {
        let unit = rest.trim_start_matches(|letter: char| letter.is_ascii_digit());
        let Some(after) = ["ms", "s", "m", "h"].iter().find_map(|name| unit.strip_prefix(name)) else {
            return false;
        };
        if unit.len() == rest.len() {
            return false;
        }
        rest = after;
    }
    !text.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{broker, settings, valid};

    fn refusals(spec: &str, settings: &Settings) -> Vec<String> {
        let refused = permit(&valid(spec), settings).err();
        refused.into_iter().flat_map(|invalid| invalid.0).map(|error| error.field).collect()
    }

    #[test]
    fn the_listeners_of_the_documentation_are_valid() {
        let page = include_str!("../../../docs/src/operating/listeners.md");
        let example = page.split("```yaml\n").nth(1).and_then(|rest| rest.split("```").next()).unwrap();
        let mut example: serde_json::Value = serde_yaml::from_str(example).unwrap();
        example["spec"]["image"] = "i".into();
        assert_eq!(valid(&example["spec"].to_string()).spec.listeners.len(), 3);
    }

    #[test]
    fn a_memory_limit_in_the_wrong_unit_is_refused_and_what_runs_is_not() {
        let refusal = |resources: &str| validate(&broker(&format!("{{resources: {resources}}}"))).err();
        for limit in ["512m", "512"] {
            let refusal = refusal(&format!("{{limits: {{memory: {limit}}}}}")).unwrap().to_string();
            let names_it = refusal.starts_with(&format!("spec.resources.limits.memory: is {limit},"));
            assert!(names_it && refusal.ends_with("512Mi"), "{refusal}");
        }
        for runs in ["{limits: {memory: 1288490188800m}}", "{limits: {memory: 0}}", "{requests: {memory: 512m}}"] {
            assert_eq!(refusal(runs), None, "{runs}");
        }
    }

    #[test]
    fn an_operator_decides_what_a_resource_may_ask_for() {
        let host = "{podTemplate: {spec: {hostNetwork: true}}}";
        assert_eq!(refusals(host, &settings()), ["spec.podTemplate.spec.hostNetwork"]);
        let unrestricted = Settings { unrestricted_pod_template: true, ..settings() };
        assert!(refusals(host, &unrestricted).is_empty());

        let own = Settings { namespace: Some("ns".to_owned()), ..settings() };
        assert_eq!(refusals("{}", &own), ["metadata.namespace"]);
        assert!(refusals("{}", &Settings { serve_own_namespace: true, ..own }).is_empty());

        let ours = Settings { allowed_images: vec!["registry.example:5000/mqtt".to_owned()], ..settings() };
        for (image, allowed) in [
            ("registry.example:5000/mqtt", true),
            ("registry.example:5000/mqtt/broker:1", true),
            ("registry.example:5000/mqtt@sha256:0", true),
            ("registry.example:5000/mqtt-other", false),
            ("elsewhere/mqtt", false),
        ] {
            assert_eq!(refusals(&format!("{{image: '{image}'}}"), &ours).is_empty(), allowed, "{image}");
        }
        let sidecar = "{podTemplate: {spec: {containers: [{name: a, image: elsewhere/tool}]}}}";
        assert_eq!(refusals(sidecar, &ours), ["spec.image"]);
    }
}
