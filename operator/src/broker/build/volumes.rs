//! What pods mount: the volume of the broker, its configuration, and files from Secrets.
//!
//! All are mounted as directories, since single files are never updated. The exception is a broker's key: it must not see the others.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::{
    api::core::v1::{
        DownwardAPIVolumeFile, DownwardAPIVolumeSource, KeyToPath, ObjectFieldSelector, PersistentVolumeClaim,
        PersistentVolumeClaimSpec, ProjectedVolumeSource, SecretProjection, SecretVolumeSource, Volume, VolumeMount,
        VolumeProjection, VolumeResourceRequirements,
    },
    apimachinery::pkg::{api::resource::Quantity, apis::meta::v1::ObjectMeta},
};

use super::{
    BuildInput, annotation,
    config_map::{
        ACLS_DIR, ADMIN_DIR, CONFIG_DIR, DATA_DIR, PASSWORDS_DIR, PEER_KEY_FILE, PEER_TLS_DIR, SECRETS_DIR, TLS_DIR,
        USERS_DIR,
    },
    devices,
    user_files::{ACLS_KEY, PASSWORDS_KEY},
};
use crate::{
    broker::{
        config_files::{self, CONFIG_VOLUME},
        names::{DATA_VOLUME, LINEAGE_ANNOTATION, USER_FILES_MAX, ZONE_ANNOTATION, ZONE_VOLUME},
        peer_pki::KEY_SUFFIX,
        plan::storage,
    },
    resources::{InheritedMetadata, MqttBrokerSpec},
    users::KEYS_KEY,
};

/// Mode of files from Secrets: only the broker's group can read them.
pub(super) const SECRET_MODE: i32 = 0o440;

/// Name of the volume with the files of the users that the operator makes.
const USERS_VOLUME: &str = "users";
/// Name of the volume with the keys of all brokers.
const PEER_KEYS_VOLUME: &str = "peer-keys";

/// Mount path of the volume with the zone.
pub(super) const ZONE_DIR: &str = "/etc/mqtt-broker/topology";
/// The file in it.
pub(super) const ZONE_FILE: &str = "zone";

/// The volumes of a pod besides that of its claim.
pub(super) fn build(input: &BuildInput<'_>) -> Vec<Volume> {
    let config = config_files::volume(&input.broker.names, &input.plan.restart_hash);
    let users = input.broker.spec.auth.makes_users().then(|| users(input));
    let secrets = secrets(input).into_iter().map(|(name, secret, _)| secret_volume(&name, secret));
    let keys = secret_volume(PEER_KEYS_VOLUME, input.broker.names.peer_keys_secret());
    let folders = input.broker.spec.secret_folders().map(devices::volume);
    [config, keys].into_iter().chain(users).chain(secrets).chain(folders).chain([zone()]).collect()
}

/// Where the broker finds them.
pub(super) fn mounts(input: &BuildInput<'_>) -> Vec<VolumeMount> {
    let spec = &input.broker.spec;
    let data = input.plan.volumes.then(|| mount(DATA_VOLUME, DATA_DIR, false));
    let users = spec.auth.makes_users().then(|| mount(USERS_VOLUME, USERS_DIR, true));
    let secrets = secrets(input).into_iter().map(|(name, _, path)| mount(&name, &path, true));
    let own_key = VolumeMount {
        sub_path_expr: Some(format!("$(MQTT_BROKER_NODE_NAME){KEY_SUFFIX}")),
        ..mount(PEER_KEYS_VOLUME, PEER_KEY_FILE, true)
    };
    let (config, zone) = (mount(CONFIG_VOLUME, CONFIG_DIR, true), mount(ZONE_VOLUME, ZONE_DIR, true));
    let folders = spec.secret_folders().map(|folder| mount(&folder.name, &devices::path(&folder), true));
    data.into_iter().chain([config, own_key]).chain(users).chain(secrets).chain(folders).chain([zone]).collect()
}

/// The annotation with the zone as a file. Unlike a variable, it also gets a value that is set after the container has started.
fn zone() -> Volume {
    let field_path = format!("metadata.annotations['{ZONE_ANNOTATION}']");
    let file = DownwardAPIVolumeFile {
        path: ZONE_FILE.to_owned(),
        field_ref: Some(ObjectFieldSelector { field_path, ..ObjectFieldSelector::default() }),
        ..DownwardAPIVolumeFile::default()
    };
    Volume {
        name: ZONE_VOLUME.to_owned(),
        downward_api: Some(DownwardAPIVolumeSource { items: Some(vec![file]), ..DownwardAPIVolumeSource::default() }),
        ..Volume::default()
    }
}

/// The Secrets for the brokers: name of the volume, name of the Secret, mount path.
fn secrets(input: &BuildInput<'_>) -> Vec<(String, String, String)> {
    let names = &input.broker.names;
    let spec = &input.broker.spec;
    let secret = |volume: &str, secret: String, path: &str| (volume.to_owned(), secret, path.to_owned());
    let named = [
        spec.auth.passwords.as_ref().map(|given| secret("passwords", given.secret_name.clone(), PASSWORDS_DIR)),
        spec.auth.acls.as_ref().map(|given| secret("acls", given.secret_name.clone(), ACLS_DIR)),
    ];
    // Names of Secrets may be longer than those of volumes.
    let numbered = |volume: &str, folder: &str, names: BTreeSet<&str>| -> Vec<_> {
        let named =
            |(index, name): (usize, &str)| (format!("{volume}-{index}"), name.to_owned(), format!("{folder}/{name}"));
        names.into_iter().enumerate().map(named).collect()
    };
    [secret("admin", names.admin_token_secret(), ADMIN_DIR), secret("peer-tls", names.peer_tls_secret(), PEER_TLS_DIR)]
        .into_iter()
        .chain(named.into_iter().flatten())
        .chain(numbered("tls", TLS_DIR, certificates(spec)))
        .chain(numbered("secret", SECRETS_DIR, spec.mounted_secrets().iter().map(|(name, _)| name.as_str()).collect()))
        .collect()
}

/// The Secrets that the listeners name, each once.
fn certificates(spec: &MqttBrokerSpec) -> BTreeSet<&str> {
    let tls = spec.listeners.iter().filter_map(|listener| listener.tls.as_ref());
    tls.flat_map(|tls| tls.secret_names().chain(tls.client_ca.as_ref().map(|ca| &ca.secret_name)))
        .map(String::as_str)
        .collect()
}

/// The files of all users, each in a folder with its parts. Pods name all Secrets that there may ever be, so that further users restart
/// nobody.
fn users(input: &BuildInput<'_>) -> Volume {
    let source = |index: usize| {
        let item = |key: &str, path: String| KeyToPath { key: key.to_owned(), path, mode: None };
        let part = |key: &str| item(key, format!("{key}/{index}"));
        let keys = (index == 0).then(|| item(KEYS_KEY, KEYS_KEY.to_owned()));
        VolumeProjection {
            secret: Some(SecretProjection {
                name: input.broker.names.users_secret(index),
                items: Some([part(PASSWORDS_KEY), part(ACLS_KEY)].into_iter().chain(keys).collect()),
                optional: Some(true),
            }),
            ..VolumeProjection::default()
        }
    };
    Volume {
        name: USERS_VOLUME.to_owned(),
        projected: Some(ProjectedVolumeSource {
            default_mode: Some(SECRET_MODE),
            sources: Some((0..USER_FILES_MAX).map(source).collect()),
        }),
        ..Volume::default()
    }
}

fn secret_volume(name: &str, secret: String) -> Volume {
    Volume {
        name: name.to_owned(),
        secret: Some(SecretVolumeSource {
            secret_name: Some(secret),
            default_mode: Some(SECRET_MODE),
            ..SecretVolumeSource::default()
        }),
        ..Volume::default()
    }
}

fn mount(name: &str, path: &str, read_only: bool) -> VolumeMount {
    VolumeMount {
        name: name.to_owned(),
        mount_path: path.to_owned(),
        read_only: read_only.then_some(true),
        ..VolumeMount::default()
    }
}

/// The volume claim template. It cannot be changed after creation, so the existing one is kept. For another size, class or metadata, `apply`
/// replaces the StatefulSet.
pub(super) fn claim(input: &BuildInput<'_>) -> PersistentVolumeClaim {
    let stateful_set = input.observed.stateful_set.as_deref();
    let present = stateful_set.and_then(storage::template);
    let size = input.plan.claim_size.as_str();
    let is_for_size = stateful_set.is_some_and(|set| storage::template_size(set) == Some(size));
    let size = present.filter(|_| is_for_size).and_then(storage::asked).unwrap_or(size);
    let class = input.plan.claim_class.as_deref();
    let is_for_class = stateful_set.is_some_and(|set| storage::template_class(set, class) == class);
    let class = present.filter(|_| is_for_class).map_or(class, storage::class).map(str::to_owned);
    PersistentVolumeClaim {
        metadata: claim_metadata(input, present),
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
            storage_class_name: class,
            resources: Some(VolumeResourceRequirements {
                requests: Some(BTreeMap::from([("storage".to_owned(), Quantity(size.to_owned()))])),
                ..VolumeResourceRequirements::default()
            }),
            ..PersistentVolumeClaimSpec::default()
        }),
        ..PersistentVolumeClaim::default()
    }
}

fn claim_metadata(input: &BuildInput<'_>, present: Option<&PersistentVolumeClaim>) -> ObjectMeta {
    let mut wanted = ObjectMeta {
        name: Some(DATA_VOLUME.to_owned()),
        labels: Some(input.broker.names.selector_labels()),
        annotations: annotation(LINEAGE_ANNOTATION, input.plan.record.token.clone()),
        ..ObjectMeta::default()
    };
    input.broker.spec.inherited_metadata.add_to(&mut wanted);
    let stays = |present: &&ObjectMeta| !input.plan.may_replace_set || InheritedMetadata::is_same_in(present, &wanted);
    match present.map(|claim| &claim.metadata).filter(stays) {
        Some(present) => {
            ObjectMeta { labels: present.labels.clone(), annotations: present.annotations.clone(), ..wanted }
        }
        None => wanted,
    }
}
