//! Renews the certificates of the brokers while their resource is not carried out. With expired ones, no link could be made again, and
//! nobody could use the admin API. Deliberately absent: new keys, which need a roll.

use std::collections::BTreeMap;

use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::ResourceExt;
use serde_json::json;

use super::Error;
use crate::{
    broker::{
        apply::ApplyError,
        names::{APPLIED_HASH_ANNOTATION, NOT_AFTER_ANNOTATION, Names},
        observe::Observed,
        peer_pki::{Credentials, ends_soon},
        plan::addresses,
    },
    controller::Context,
    kubernetes::event::Event,
    resources::MqttBroker,
};

/// The status is about the resource, so a failure becomes an Event.
pub(super) async fn follow_time(broker: &MqttBroker, observed: &Observed, context: &Context) {
    let event = match renew(&Names::of(broker), observed, context).await {
        Ok(true) => Event::normal("CertificateRenewed", "the brokers get new certificates for each other"),
        Err(error) if !error.is_conflict() => Event::warning(error.reason(), error.to_string()),
        _ => return,
    };
    context.record(broker, event).await;
}

/// Returns whether the pods have new certificates. Those end no later than their authority, so they tell when either is due.
async fn renew(names: &Names, observed: &Observed, context: &Context) -> Result<bool, Error> {
    let (kept, now) = (observed.credentials(names), (context.now)());
    let ending = kept.peers.clone().filter(|peers| ends_soon(peers.not_after, now));
    let (Some(ending), Some(ca), Some(tls), Some(_)) = (ending, &observed.peer_ca, &observed.peer_tls, &kept.peer_keys)
    else {
        return Ok(false);
    };
    let domains = addresses::certified_domains(names, observed, &context.settings.cluster_domain);
    let renewed = Credentials::complete(kept, names, &domains, now)?;
    for (present, files, not_after) in [
        (ca, renewed.authority_files(), renewed.ca.not_after),
        (tls, renewed.certificate_files(), renewed.peers.not_after),
    ] {
        let data: BTreeMap<_, _> = files.into_iter().map(|(name, pem)| (name, ByteString(pem.into_bytes()))).collect();
        if data.iter().all(|(name, pem)| present.data.as_ref().and_then(|data| data.get(name)) == Some(pem)) {
            continue;
        }
        // Without its hash, the Secret is applied in full when the resource is valid again.
        let annotations = json!({ APPLIED_HASH_ANNOTATION: null, NOT_AFTER_ANNOTATION: not_after.to_string() });
        let metadata = json!({ "resourceVersion": present.resource_version(), "annotations": annotations });
        let patched = context.merge(&**present, json!({ "metadata": metadata, "data": data })).await;
        patched.map_err(|source| ApplyError::api::<Secret>(&present.name_any(), source))?;
    }
    Ok(renewed.peers != ending)
}
