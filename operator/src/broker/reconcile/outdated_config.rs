//! Passes reloadable settings on to outdated pods, so that a stopped roll holds up neither a limit nor the removal of an issuer.
//!
//! Their brokers may be of another version, so a section reaches them only after one of them has accepted it.

use std::{collections::BTreeMap, path::Path};

use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::ResourceExt;
use serde_json::Value;

use crate::{
    broker::{build::BuildInput, config_files, names::BROKER_CONTAINER},
    broker_client::BrokerClient,
};

/// The sections that can change without a new pod template.
const RELOADABLE: [&str; 9] =
    ["auth", "awaits_restore", "limits", "log", "presence", "queues", "quotas", "sessions", "shared_subscriptions"];
/// The folder of everything that pods mount from Secrets.
const MOUNTS_DIR: &str = "/etc/mqtt-broker/";

type Sections = BTreeMap<String, Value>;

/// Updates the files of outdated pods in the ConfigMap that was built.
pub(super) async fn update(map: &mut ConfigMap, input: &BuildInput<'_>, brokers: &BrokerClient) {
    let BuildInput { plan, observed, credentials, .. } = input;
    let parse = |text: Option<&String>| serde_yaml::from_str::<Sections>(text?).ok();
    for key in config_files::outdated_keys(plan, observed) {
        let mut pods = observed.pods.iter().map(|(_, pod)| pod).filter(|pod| {
            config_files::key_of_pod(pod).as_ref() == Some(&key) && observed.nodes.contains_key(&pod.name_any())
        });
        let Some((pod, address)) = pods.find_map(|pod| Some((pod, observed.broker(&pod.name_any())?))) else {
            continue;
        };
        let files =
            parse(config_files::of_pod(map, pod)).zip(parse(config_files::of_template(map, &plan.restart_hash)));
        let Some((mut file, wanted)) = files else { continue };
        let takes_auth = observed.missing_secrets.is_empty() && can_take_auth(pod, &file, &wanted);
        for section in RELOADABLE {
            if file.get(section) == wanted.get(section) || section == "auth" && !takes_auth {
                continue;
            }
            let mut changed = file.clone();
            changed.remove(section);
            changed.extend(wanted.get(section).map(|value| (section.to_owned(), value.clone())));
            let text = serde_yaml::to_string(&changed).expect("JSON can always be written as YAML");
            if brokers.accepts_config(address, &observed.access_with(&credentials.admin_token), &text).await {
                map.data.get_or_insert_default().insert(key.clone(), text);
                file = changed;
            }
        }
    }
}

/// A broker's check opens no file. Another password file or access control list comes only with the listeners that it was meant for.
fn can_take_auth(pod: &Pod, present: &Sections, wanted: &Sections) -> bool {
    let [present, wanted] = [present, wanted].map(|file| file.get("auth").unwrap_or(&Value::Null));
    ["password_file", "acl_file"].into_iter().all(|key| present[key] == wanted[key]) && mounts_files(pod, wanted)
}

fn mounts_files(pod: &Pod, settings: &Value) -> bool {
    match settings {
        Value::String(path) if path.starts_with(MOUNTS_DIR) => {
            let broker = pod.spec.iter().flat_map(|spec| &spec.containers).filter(|one| one.name == BROKER_CONTAINER);
            let mut mounts = broker.flat_map(|broker| broker.volume_mounts.iter().flatten());
            mounts.any(|mount| Path::new(path).starts_with(&mount.mount_path))
        }
        Value::Array(list) => list.iter().all(|one| mounts_files(pod, one)),
        Value::Object(map) => map.values().all(|one| mounts_files(pod, one)),
        _ => true,
    }
}
