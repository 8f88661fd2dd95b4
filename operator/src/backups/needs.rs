//! Whether what a task names is there and may be used. A pod would wait for it without a word.
//!
//! Whoever may write an `MqttBackup` chooses the server that its Job talks to, and need not be one who may read Secrets. So a Secret
//! becomes variables only with a label, and no variable may turn the Job against the admin token that it holds.

use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Secret, ServiceAccount};
use kube::{Resource, ResourceExt, api::ListParams};

use super::pod::{S3_KEYS, Task};
use crate::{
    controller::{Child, Context},
    kubernetes::api_error,
    resources::{BackupStorage, CA_KEY, CONSENT_LABEL, IDENTITY_KEY, JobSettings, loads_code},
};

/// The error says what is lacking, and the remedy.
pub(super) async fn check(owner: &impl Resource, task: Task<'_>, context: &Context) -> Result<(), String> {
    check_storage(owner, task.storage, context).await?;
    if let Some(identity) = task.identity {
        check_key(owner, identity.or(IDENTITY_KEY), context).await?;
    }
    match task.job {
        Some(settings) => check_variables(owner, settings, context).await,
        None => Ok(()),
    }
}

async fn check_storage(owner: &impl Resource, storage: &BackupStorage, context: &Context) -> Result<(), String> {
    let s3 = match (&storage.s3, &storage.volume) {
        (Some(s3), None) => s3,
        (None, Some(volume)) => {
            let labelled = ListParams::default().labels(&format!("{CONSENT_LABEL}=true"));
            let claims = context.beside::<PersistentVolumeClaim>(owner).list(&labelled).await.map_err(unreadable)?;
            let is_there = claims.iter().any(|claim| claim.name_any() == volume.claim_name);
            return if is_there { Ok(()) } else { Err(lacks_consent("pvc", &volume.claim_name)) };
        }
        _ => return Err("the storage must have exactly one of s3 and volume".to_owned()),
    };
    if let Some(name) = &s3.service_account_name {
        with_consent::<ServiceAccount>(owner, name, context).await?;
    }
    if let Some(name) = &s3.secret_name {
        for key in S3_KEYS {
            check_key(owner, (name, key), context).await?;
        }
    }
    match &s3.ca_secret {
        Some(ca) => check_key(owner, ca.or(CA_KEY), context).await,
        None => Ok(()),
    }
}

async fn check_variables(owner: &impl Resource, settings: &JobSettings, context: &Context) -> Result<(), String> {
    for variable in &settings.env {
        check_name(&variable.name)?;
        if let Some(secret) = variable.value_from.as_ref().and_then(|from| from.secret_key_ref.as_ref()) {
            with_consent::<Secret>(owner, &secret.name, context).await?;
            check_key(owner, (&secret.name, &secret.key), context).await?;
        }
    }
    for source in &settings.env_from {
        if let Some(named) = &source.secret_ref {
            let secret = with_consent::<Secret>(owner, &named.name, context).await?;
            secret.data.iter().flatten().try_for_each(|(name, _)| check_name(name))?;
        }
        if let Some(named) = &source.config_map_ref {
            let map = context.beside::<ConfigMap>(owner).get_opt(&named.name).await.map_err(unreadable)?;
            let map = map.ok_or_else(|| format!("ConfigMap {} is missing: make it", named.name))?;
            map.data.iter().flatten().try_for_each(|(name, _)| check_name(name))?;
        }
    }
    Ok(())
}

fn check_name(name: &str) -> Result<(), String> {
    let upper = name.to_ascii_uppercase();
    // An image without encryption would ignore these, and write plain text.
    if upper.starts_with("MQTT_BACKUP_") {
        return Err(format!("the variable {name} is not for Jobs: use spec.encryption or restoreFrom.identity"));
    }
    let sends_file = upper.ends_with("_TOKEN_FILE") || upper == "AWS_SECRET_ACCESS_KEY_FILE";
    let redirects = ["HOSTALIASES", "LOCALDOMAIN", "RES_OPTIONS"].contains(&upper.as_str());
    let configures = upper.starts_with("MQTT_BROKER_") && !upper.starts_with("MQTT_BROKER_LOG");
    if sends_file || loads_code(name) || redirects || configures {
        return Err(format!("the variable {name} could give away the admin token of the Job: remove it"));
    }
    Ok(())
}

async fn check_key(owner: &impl Resource, (name, key): (&str, &str), context: &Context) -> Result<(), String> {
    let secret = context.beside::<Secret>(owner).get_opt(name).await.map_err(unreadable)?;
    let has_key = secret.and_then(|secret| secret.data).is_some_and(|data| data.contains_key(key));
    if has_key { Ok(()) } else { Err(format!("Secret {name} is missing or has no key {key}: add it")) }
}

async fn with_consent<K: Child>(owner: &impl Resource, name: &str, context: &Context) -> Result<K, String> {
    let object = context.beside::<K>(owner).get_opt(name).await.map_err(unreadable)?;
    let object = object.filter(|object| object.labels().get(CONSENT_LABEL).is_some_and(|value| value == "true"));
    object.ok_or_else(|| lacks_consent(&K::kind(&()).to_lowercase(), name))
}

fn lacks_consent(kind: &str, name: &str) -> String {
    format!(
        "{kind} {name} is missing or not meant for backups: make it, and run `kubectl label {kind} {name} {CONSENT_LABEL}=true`"
    )
}

fn unreadable(error: kube::Error) -> String {
    format!("what the Job needs can't be read: {}", api_error::in_words(&error))
}
