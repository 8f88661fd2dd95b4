//! Certificates of users, which cert-manager makes and renews.

use kube::{ResourceExt, runtime::reflector::ObjectRef};

use super::{
    Account, Refusal, WriteBudget,
    children::{self, Owner},
};
use crate::{
    broker::validate::ValidBroker,
    controller::Context,
    kubernetes::certificate::{CLIENT_USAGE, Certificate, CertificateSpec},
    resources::{IssuerRef, MqttUser},
};

/// Has cert-manager keep a certificate for the user in the Secret that is called like it.
pub(super) async fn ask_for(
    user: &MqttUser,
    account: &Account,
    issuer: &IssuerRef,
    broker: &ValidBroker,
    budget: &WriteBudget,
    context: &Context,
) -> Result<(), Refusal> {
    if !context.caches.certificate_kind.is_known() {
        return Err(Refusal::not_issued("it is not installed; install it, or remove certificate.issuerRef"));
    }
    let (name, namespace) = (user.name_any(), user.namespace().unwrap_or_default());
    let wanted = CertificateSpec {
        secret_name: name.clone(),
        common_name: Some(account.name.clone()),
        dns_names: Vec::new(),
        usages: vec!["digital signature".to_owned(), CLIENT_USAGE.to_owned()],
        issuer_ref: issuer.clone(),
        further: Default::default(),
    };
    let present = context.caches.certificates.get(&ObjectRef::new(&name).within(&namespace));
    if let Some(present) = present.as_deref() {
        let is_orphan = match children::owner(present, user, broker) {
            Owner::User => false,
            Owner::Nobody if present.spec.is_for_client() && present.spec.common_name == wanted.common_name => true,
            _ => {
                let why = format!("Certificate {name} belongs to something else: rename one of them");
                return Err(Refusal::not_issued(&why));
            }
        };
        let is_as_wanted = CertificateSpec { further: Default::default(), ..present.spec.clone() } == wanted;
        let needs_metadata = is_orphan && children::may_adopt::<Certificate>(user, broker, context)
            || !children::has_inherited(present, broker);
        if is_as_wanted && !(needs_metadata && budget.take()) {
            return Ok(());
        }
    }
    match children::write(Certificate::new(&name, wanted), present.as_deref(), user, broker, context).await {
        // It has changed since it was read, which causes another reconcile. The user keeps its rights meanwhile.
        Err(error) if error.is_conflict() && present.is_some() => Ok(()),
        written => written.map_err(|error| Refusal::not_issued(&error.to_string())),
    }
}

/// Why a user who has asked for a certificate has no valid one. The brokers know such a user all the same.
pub(super) fn lack(user: &MqttUser, context: &Context) -> Option<Refusal> {
    user.spec.certificate.as_ref()?.issuer_ref.as_ref()?;
    let (name, namespace) = (user.name_any(), user.namespace().unwrap_or_default());
    let certificate = context.caches.certificates.get(&ObjectRef::new(&name).within(&namespace));
    let (reason, what) = match certificate.and_then(|certificate| certificate.status.as_ref()?.not_after.clone()) {
        Some(end) if end.0 > (context.now)() => return None,
        Some(end) => ("CertificateExpired", format!("the certificate has expired ({})", end.0)),
        None => ("Issuing", "cert-manager has not issued the certificate yet".to_owned()),
    };
    Some(Refusal { reason, message: format!("{what}: `kubectl describe certificate {name}` says why") })
}
