//! The labels and annotations that a broker passes on to every object that the operator makes for it.
//!
//! An object lists the keys that it has inherited in an annotation, so that they can be removed from objects that are patched instead
//! of applied, and so that the keys of others stay. Pure.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::KubeSchema;
use mqtt_settings_macro::api_fields;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::kubernetes::content_hash;

/// On an object: what it has inherited, as [`Keys`].
const INHERITED_ANNOTATION: &str = "mqttbroker.dev/inherited";

/// Beginnings of the keys that only the operator or Kubernetes may set.
const RESERVED_PREFIXES: [&str; 4] =
    ["mqttbroker.dev/", "statefulset.kubernetes.io/", "apps.kubernetes.io/", "batch.kubernetes.io/"];
/// Further keys by which objects are selected, pruned, placed or restarted.
const RESERVED_KEYS: [&str; 10] = [
    "app.kubernetes.io/name",
    "app.kubernetes.io/instance",
    "app.kubernetes.io/managed-by",
    "controller-revision-hash",
    "controller-uid",
    "job-name",
    "pod-template-hash",
    "topology.kubernetes.io/zone",
    "kubectl.kubernetes.io/restartedAt",
    "kubectl.kubernetes.io/last-applied-configuration",
];

/// Labels and annotations for every object that the operator makes for a broker, and for its users, bridges and backups.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct InheritedMetadata {
    /// Up to 64 labels.
    pub labels: BTreeMap<String, String>,

    /// Up to 64 annotations, of 64 KiB together.
    pub annotations: BTreeMap<String, String>,
}

#[derive(Default, Serialize, Deserialize)]
struct Keys {
    labels: Vec<String>,
    annotations: Vec<String>,
    /// Of their values, which a webhook may rewrite.
    hash: String,
}

impl InheritedMetadata {
    /// What an object has inherited.
    pub(crate) fn of(object: &ObjectMeta) -> Self {
        let keys = Keys::of(object);
        let values = |keys: Vec<String>, all: &Option<BTreeMap<String, String>>| {
            keys.into_iter().filter_map(|key| Some((key.clone(), all.as_ref()?.get(&key)?.clone()))).collect()
        };
        Self { labels: values(keys.labels, &object.labels), annotations: values(keys.annotations, &object.annotations) }
    }

    /// Whether two objects were given the same.
    pub(crate) fn is_same_in(one: &ObjectMeta, other: &ObjectMeta) -> bool {
        Keys::of(one).hash == Keys::of(other).hash
    }

    /// Adds to the metadata of an object that is being built. What that has already takes precedence.
    pub(crate) fn add_to(&self, object: &mut ObjectMeta) {
        let added = Self {
            labels: add(&self.labels, &mut object.labels),
            annotations: add(&self.annotations, &mut object.annotations),
        };
        if added != Self::default() {
            let hash = content_hash::of(&json!(added));
            let (labels, annotations) = (added.labels.into_keys().collect(), added.annotations.into_keys().collect());
            let keys = json!(Keys { labels, annotations, hash }).to_string();
            object.annotations.get_or_insert_default().insert(INHERITED_ANNOTATION.to_owned(), keys);
        }
    }

    /// The same for an object or a pod template in JSON.
    pub(crate) fn add_to_json(&self, object: &mut Value) {
        if let Ok(mut metadata) = ObjectMeta::deserialize(&object["metadata"]) {
            self.add_to(&mut metadata);
            object["metadata"] = json!(metadata);
        }
    }

    /// The merge patch of `metadata` after which an existing object has inherited this and nothing else; empty if it has.
    pub(crate) fn changes_for(&self, present: &ObjectMeta) -> Map<String, Value> {
        let (mut wanted, mut before) = (ObjectMeta::default(), Keys::of(present));
        self.add_to(&mut wanted);
        before.annotations.push(INHERITED_ANNOTATION.to_owned());
        let kinds = [
            ("labels", changes(wanted.labels, &present.labels, before.labels)),
            ("annotations", changes(wanted.annotations, &present.annotations, before.annotations)),
        ];
        kinds
            .into_iter()
            .filter(|(_, changes)| !changes.is_empty())
            .map(|(kind, changes)| (kind.to_owned(), changes.into()))
            .collect()
    }
}

impl Keys {
    fn of(object: &ObjectMeta) -> Self {
        let text = object.annotations.as_ref().and_then(|all| all.get(INHERITED_ANNOTATION));
        let mut keys: Self = text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        keys.labels.retain(|key| !is_reserved(key));
        keys.annotations.retain(|key| !is_reserved(key));
        keys
    }
}

/// Returns what it has added.
fn add(inherited: &BTreeMap<String, String>, own: &mut Option<BTreeMap<String, String>>) -> BTreeMap<String, String> {
    let mut added = inherited.clone();
    added.retain(|key, _| !is_reserved(key) && own.as_ref().is_none_or(|own| !own.contains_key(key)));
    if !added.is_empty() {
        own.get_or_insert_default().extend(added.clone());
    }
    added
}

fn changes(
    wanted: Option<BTreeMap<String, String>>,
    present: &Option<BTreeMap<String, String>>,
    inherited_before: Vec<String>,
) -> Map<String, Value> {
    let mut values: BTreeMap<String, Option<String>> = inherited_before.into_iter().map(|key| (key, None)).collect();
    values.extend(wanted.into_iter().flatten().map(|(key, value)| (key, Some(value))));
    values.retain(|key, value| present.as_ref().and_then(|present| present.get(key)) != value.as_ref());
    values.into_iter().map(|(key, value)| (key, json!(value))).collect()
}

fn is_reserved(key: &str) -> bool {
    RESERVED_KEYS.contains(&key) || RESERVED_PREFIXES.iter().any(|prefix| key.starts_with(prefix))
}
