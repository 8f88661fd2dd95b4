//! Which configuration file each pod reads, so that an outdated pod can restart with the one that fits its image, ports and mounts. Pure.
//!
//! At rest the ConfigMap has only `config.yaml`. A pod mounts the key `config-RESTART_HASH.yaml` over that file whenever there is such a
//! key.

use std::collections::{BTreeMap, BTreeSet};

use aws_lc_rs::digest::{SHA256, digest};
use k8s_openapi::{
    api::core::v1::{ConfigMap, ConfigMapProjection, KeyToPath, Pod, ProjectedVolumeSource, Volume, VolumeProjection},
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};

use crate::broker::{
    build::{CONFIG_FILE, config_text},
    names::{Names, RESTART_HASH_ANNOTATION},
    observe::Observed,
    plan::Plan,
};

pub(crate) const CONFIG_VOLUME: &str = "config";

/// The volume of a pod template. Where two sources have the same path, the kubelet takes the later one.
pub(crate) fn volume(names: &Names, restart_hash: &str) -> Volume {
    let all = ConfigMapProjection { name: names.config_map(), items: None, optional: None };
    let item = KeyToPath { key: key(restart_hash), path: CONFIG_FILE.to_owned(), mode: None };
    let own = ConfigMapProjection { items: Some(vec![item]), optional: Some(true), ..all.clone() };
    let sources = [all, own].map(|source| VolumeProjection { config_map: Some(source), ..VolumeProjection::default() });
    Volume {
        name: CONFIG_VOLUME.to_owned(),
        projected: Some(ProjectedVolumeSource { sources: Some(sources.into()), default_mode: None }),
        ..Volume::default()
    }
}

/// The files by key: the `wanted` one for pods of the plan's template, and for all others the one that they have.
pub(crate) fn all(wanted: String, plan: &Plan, observed: &Observed) -> BTreeMap<String, String> {
    let present = |key: String| Some((key.clone(), text(observed.config_map.as_deref()?, &key)?.clone()));
    let mut files: BTreeMap<_, _> = outdated_keys(plan, observed).into_iter().filter_map(present).collect();
    files.insert(CONFIG_FILE.to_owned(), wanted);
    files
}

/// The keys that only outdated pods read. The StatefulSet counts as a pod, since it makes such pods until it has the new template. So
/// does the template to which a roll may go back.
pub(crate) fn outdated_keys(plan: &Plan, observed: &Observed) -> BTreeSet<String> {
    let template = observed.stateful_set.as_ref().and_then(|set| Some(&set.spec.as_ref()?.template));
    let fallback = plan.record.trial.as_ref().map(|trial| &trial.fallback);
    let templates = template.into_iter().chain(fallback).filter_map(|template| template.metadata.as_ref());
    let hashes = observed.pods.iter().map(|(_, pod)| &pod.metadata).chain(templates).filter_map(restart_hash);
    hashes.filter(|hash| **hash != plan.restart_hash).map(|hash| key(hash)).collect()
}

/// The file for new pods with this restart hash.
pub(crate) fn of_template<'a>(map: &'a ConfigMap, restart_hash: &str) -> Option<&'a String> {
    text(map, &key(restart_hash))
}

/// The file that a pod finds.
pub(crate) fn of_pod<'a>(map: &'a ConfigMap, pod: &Pod) -> Option<&'a String> {
    text(map, key_of_pod(pod).as_deref().unwrap_or(CONFIG_FILE))
}

/// The key that a pod prefers.
pub(crate) fn key_of_pod(pod: &Pod) -> Option<String> {
    restart_hash(&pod.metadata).map(|hash| key(hash))
}

/// By which brokers tell which file they have read.
pub(crate) fn sha256(text: Option<&String>) -> String {
    let bytes = text.map(String::as_bytes).unwrap_or_default();
    digest(&SHA256, bytes).as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

fn text<'a>(map: &'a ConfigMap, key: &str) -> Option<&'a String> {
    map.data.as_ref()?.get(key).or_else(|| config_text(map))
}

fn key(restart_hash: &str) -> String {
    format!("config-{restart_hash}.yaml")
}

fn restart_hash(metadata: &ObjectMeta) -> Option<&String> {
    metadata.annotations.as_ref()?.get(RESTART_HASH_ANNOTATION)
}
