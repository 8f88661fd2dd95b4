//! Reads the Secrets of the template to which a failing roll would go back. A tool that prunes may have deleted them with the edit.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{PodSpec, Secret, SecretKeySelector};
use kube::Api;

use super::{Observed, lacks_key};
use crate::broker::config_files;

const STORAGE_URL_VARIABLE: &str = "MQTT_BROKER_STORAGE_URL";

/// What a pod of that template would find.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fallback {
    /// Problems with its Secrets.
    pub missing_secrets: Vec<String>,
    /// The URL of its database.
    pub database_url: Option<String>,
}

pub(super) async fn look_for(observed: &mut Observed, api: &Api<Secret>) -> Result<(), kube::Error> {
    let trial = observed.record().and_then(|record| record.trial);
    let Some(trial) = trial.filter(|trial| trial.failing_since.is_some()) else { return Ok(()) };
    let Some(pod) = &trial.fallback.spec else { return Ok(()) };
    let config = observed.config_map.as_deref().and_then(|map| config_files::of_template(map, trial.restart_hash()));
    let url = from_secrets(pod).find(|(variable, _)| *variable == STORAGE_URL_VARIABLE).map(|(_, url)| url);
    let mut found = Fallback::default();
    for (name, keys) in needed(pod, config.map_or("", String::as_str)) {
        // The lists of a fleet may have tens of megabytes.
        let data = match keys.is_empty() {
            true => api.get_metadata_opt(name).await?.map(|_| BTreeMap::new()),
            false => api.get_opt(name).await?.map(|secret| secret.data.unwrap_or_default()),
        };
        let Some(data) = data else {
            found
                .missing_secrets
                .push(format!("Secret {name} is missing: make it again, the previous template names it"));
            continue;
        };
        found
            .missing_secrets
            .extend(keys.iter().filter(|key| !data.contains_key(**key)).map(|key| lacks_key(name, key)));
        if let Some(url) = url.filter(|url| url.name == name) {
            found.database_url = data.get(&url.key).and_then(|url| String::from_utf8(url.0.clone()).ok());
        }
    }
    observed.fallback = found;
    Ok(())
}

/// The Secrets without which the pod does not start, each with the keys that its configuration file or a variable names.
fn needed<'a>(pod: &'a PodSpec, config: &'a str) -> BTreeMap<&'a str, BTreeSet<&'a str>> {
    let mut needed: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    // The operator keeps its own.
    for volume in pod.volumes.iter().flatten().filter(|one| one.name != "admin" && !one.name.starts_with("peer-")) {
        let sources = volume.projected.iter().flat_map(|projected| projected.sources.iter().flatten());
        for secret in sources.filter_map(|source| source.secret.as_ref()).filter(|one| one.optional != Some(true)) {
            needed.entry(&secret.name).or_default();
        }
        let whole = volume.secret.as_ref().filter(|secret| secret.optional != Some(true));
        let Some(name) = whole.and_then(|secret| secret.secret_name.as_deref()) else { continue };
        let mounts = pod.containers.iter().flat_map(|container| container.volume_mounts.iter().flatten());
        let keys = needed.entry(name).or_default();
        for mount in mounts.filter(|mount| mount.name == volume.name) {
            let files = config.split(mount.mount_path.as_str()).skip(1).filter_map(|rest| rest.strip_prefix('/'));
            keys.extend(files.filter_map(|file| file.split([' ', '\n', '"', '\'', ',']).next()));
        }
    }
    for (_, secret) in from_secrets(pod).filter(|(_, secret)| secret.optional != Some(true)) {
        needed.entry(&secret.name).or_default().insert(&secret.key);
    }
    needed
}

/// The variables that come from Secrets.
fn from_secrets(pod: &PodSpec) -> impl Iterator<Item = (&str, &SecretKeySelector)> {
    let variables = pod.containers.iter().flat_map(|container| container.env.iter().flatten());
    variables
        .filter_map(|variable| Some((variable.name.as_str(), variable.value_from.as_ref()?.secret_key_ref.as_ref()?)))
}
