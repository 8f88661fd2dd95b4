//! What keeps clients out although the pods are ready: invalid certificates, refusals, shards that store nothing, and bad links.
//!
//! These turn `Degraded` and `Ready`, but never `Available`. They stop a roll only if old pods lack them (`plan::serving`).

use std::collections::BTreeSet;

use jiff::Timestamp;
use mqtt_admin_api::{
    monitoring::Severity,
    node::{Fault, SUBSCRIPTIONS_SUSPENDED},
};

use super::diagnosis::Diagnosis;
use crate::broker::observe::Observed;

const EXPIRED: &str = "CertificateExpired";
const EXPIRING: &str = "CertificateExpiring";
const SOURCE_UNAVAILABLE: &str = "AuthSourceUnavailable";
const REFUSED: &str = "ConnectionsRefused";

/// The reason for each kind of fault, causes before their effects.
const REASONS: [(&str, &str); 6] = [
    ("certificate_expired", EXPIRED),
    ("certificate_not_yet_valid", "CertificateNotYetValid"),
    ("auth_source_unavailable", SOURCE_UNAVAILABLE),
    ("connections_refused", REFUSED),
    ("probe_unanswered", "ProbeUnanswered"),
    ("certificate_expiring", EXPIRING),
];

/// The same for the members that the cluster has found unfit.
const UNFIT_REASONS: [(&str, &str); 3] =
    [("link_down", "LinkDown"), ("link_slow", "LinkSlow"), ("node_unstable", "NodeUnstable")];

/// Adds why a member is unfit, in place of the diagnosis that it is not ready.
pub(super) fn with_unfit_member(observed: &Observed, mut diagnoses: Vec<Diagnosis>) -> Vec<Diagnosis> {
    if let Some(unfit) = first(observed, &UNFIT_REASONS, |_, _| true) {
        diagnoses.retain(|diagnosis| diagnosis.reason != "NotReady");
        diagnoses.push(unfit);
    }
    diagnoses
}

/// Why new connections fail.
pub(super) fn critical(observed: &Observed, now: Timestamp) -> Option<Diagnosis> {
    // A broker calls a fault critical only if it serves nobody, but one that every broker has leaves its clients no way in.
    let is_everywhere = |fault: &Fault| {
        let mut serving = observed.nodes.values().filter(|node| node.not_ready.is_empty());
        serving.all(|node| node.faults.iter().any(|own| own.kind == fault.kind))
    };
    let keeps_out = |fault: &Fault, reason: &str| {
        fault.severity == Severity::Critical || [SOURCE_UNAVAILABLE, REFUSED].contains(&reason) && is_everywhere(fault)
    };
    expired_secrets(observed, now).or_else(|| first(observed, &REASONS, keeps_out))
}

/// Anything that is wrong already.
pub(super) fn present(observed: &Observed) -> Option<Diagnosis> {
    first(observed, &REASONS, |_, reason| reason != EXPIRING)
}

/// A certificate that still works. With short-lived ones that is always so, so it degrades nothing.
pub(super) fn expiring(observed: &Observed) -> Option<Diagnosis> {
    first(observed, &REASONS, |_, reason| reason == EXPIRING)
}

/// The suspended subscriptions of all shards, each rule once. Taking a right away may be intended, so this degrades nothing.
pub(super) fn suspensions(observed: &Observed) -> Option<String> {
    let faults = observed.nodes.values().flat_map(|node| &node.faults);
    let faults = Vec::from_iter(faults.filter(|fault| fault.kind == SUBSCRIPTIONS_SUSPENDED));
    let sentences = BTreeSet::from_iter(faults.iter().map(|fault| fault.what.as_str()));
    Some(format!("{} {}", Vec::from_iter(sentences).join(" "), faults.first()?.next_step))
}

/// The ready brokers that cannot be asked, and whose faults and settings are therefore unknown.
pub(super) fn unknown(observed: &Observed) -> Option<String> {
    let words: Vec<_> = observed.silent_brokers().map(|(pod, error)| format!("{pod} is ready, but {error}")).collect();
    (!words.is_empty()).then(|| words.join("; "))
}

/// No broker knows the name of the Secret.
fn expired_secrets(observed: &Observed, now: Timestamp) -> Option<Diagnosis> {
    let expired = observed.certificates.iter().filter(|(_, end)| **end <= now);
    let words: Vec<String> = expired
        .map(|(secret, end)| {
            format!("the certificate in Secret {secret} has expired ({end}), clients refuse it: renew it")
        })
        .collect();
    (!words.is_empty()).then(|| Diagnosis { reason: EXPIRED, message: words.join("; ") })
}

/// One fault stands for all of its kind, since the brokers share their files.
fn first(
    observed: &Observed,
    reasons: &[(&str, &'static str)],
    is_wanted: impl Fn(&Fault, &str) -> bool,
) -> Option<Diagnosis> {
    reasons.iter().find_map(|&(kind, reason)| {
        let mut faults = observed.nodes.values().flat_map(|node| &node.faults);
        let fault = faults.find(|fault| fault.kind == kind && is_wanted(fault, reason))?;
        Some(Diagnosis { reason, message: format!("{} {}", fault.what, fault.next_step) })
    })
}
