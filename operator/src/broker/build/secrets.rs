//! The Secrets: authority, keys and certificates of the peers, token of the admin API, record of the cluster. The authority's key is
//! in a Secret of its own that no pod mounts.

use aws_lc_rs::hmac;
use k8s_openapi::{ByteString, api::core::v1::Secret, apimachinery::pkg::apis::meta::v1::ObjectMeta};

use super::{BuildInput, annotation, metadata};
use crate::{
    broker::{
        names::{NOT_AFTER_ANNOTATION, READ_TOKEN_KEY},
        peer_pki::KEY_SUFFIX,
        validate::ValidBroker,
    },
    resources::DeletionPolicy,
};

const TLS_TYPE: &str = "kubernetes.io/tls";

pub(super) fn peer_ca(input: &BuildInput<'_>) -> Secret {
    let ca = &input.credentials.ca;
    let mut secret = secret(input, input.broker.names.peer_ca_secret(), input.credentials.authority_files());
    secret.metadata.annotations = annotation(NOT_AFTER_ANNOTATION, ca.not_after.to_string());
    secret
}

pub(super) fn peer_keys(input: &BuildInput<'_>) -> Secret {
    let files = input.credentials.peer_keys.iter().map(|(pod, key)| (format!("{pod}{KEY_SUFFIX}"), key.clone()));
    secret(input, input.broker.names.peer_keys_secret(), files)
}

pub(super) fn peer_tls(input: &BuildInput<'_>) -> Secret {
    let mut secret = secret(input, input.broker.names.peer_tls_secret(), input.credentials.certificate_files());
    secret.metadata.annotations = annotation(NOT_AFTER_ANNOTATION, input.credentials.peers.not_after.to_string());
    // Release 0.1 made the Secret with this type, which can't be changed and requires two keys.
    if input.observed.peer_tls.as_ref().is_some_and(|present| present.type_.as_deref() == Some(TLS_TYPE)) {
        secret.type_ = Some(TLS_TYPE.to_owned());
        secret
            .data
            .get_or_insert_default()
            .extend(["tls.crt", "tls.key"].map(|key| (key.to_owned(), ByteString::default())));
    }
    secret
}

pub(super) fn admin_token(input: &BuildInput<'_>) -> Secret {
    let token = input.credentials.admin_token.clone();
    // It follows from the other, so that both are replaced together, and tells nothing about it.
    let read_token = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, token.as_bytes()), READ_TOKEN_KEY.as_bytes());
    let read_token = read_token.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    let files = [("token".to_owned(), token), (READ_TOKEN_KEY.to_owned(), read_token)];
    secret(input, input.broker.names.admin_token_secret(), files)
}

pub(super) fn cluster_record(input: &BuildInput<'_>) -> Secret {
    let metadata = with_the_volumes(input.broker, input.broker.names.cluster_secret());
    let data = input.plan.record.data_over(input.observed.cluster_record.as_deref());
    Secret { metadata, type_: Some("Opaque".to_owned()), data: Some(data), ..Secret::default() }
}

/// The metadata of a Secret that goes with the MqttBroker only if the volumes do.
pub(super) fn with_the_volumes(broker: &ValidBroker, name: String) -> ObjectMeta {
    let mut metadata = metadata(broker, name);
    if broker.spec.persistence.deletion_policy == DeletionPolicy::Retain {
        metadata.owner_references = None;
        metadata.labels = Some(broker.names.selector_labels());
    }
    metadata
}

fn secret(input: &BuildInput<'_>, name: String, files: impl IntoIterator<Item = (String, String)>) -> Secret {
    opaque(metadata(input.broker, name), files)
}

/// A Secret with these texts.
pub(super) fn opaque(metadata: ObjectMeta, files: impl IntoIterator<Item = (impl Into<String>, String)>) -> Secret {
    let data = files.into_iter().map(|(name, text)| (name.into(), ByteString(text.into_bytes()))).collect();
    Secret { metadata, type_: Some("Opaque".to_owned()), data: Some(data), ..Secret::default() }
}
