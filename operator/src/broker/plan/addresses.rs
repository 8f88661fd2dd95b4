//! The DNS names of the brokers, which change with the cluster domain and with a restore into another namespace.
//!
//! A broker reads its own address, and the names that it demands of its peers, when it starts. So pods with another address are
//! replaced, and until the last one is, certificates have both names: otherwise the first new pod would find no peer, and the roll
//! would stop. Deliberately absent: the certificates (`peer_pki`).

use std::collections::BTreeSet;

use k8s_openapi::{api::core::v1::PodSpec, apimachinery::pkg::apis::meta::v1::ObjectMeta};
use serde_json::json;

use crate::{
    broker::{
        names::{Names, PEER_PORT, RESTART_HASH_ANNOTATION},
        observe::Observed,
    },
    kubernetes::content_hash,
};

/// The environment variable with the address of a broker.
const ADVERTISE: &str = "MQTT_BROKER_ADVERTISE";

/// The cluster domains for which the brokers need certificates. Names of another namespace are never among them: a restored copy must
/// not be able to link with its original.
pub(crate) fn certified_domains(names: &Names, observed: &Observed, domain: &str) -> BTreeSet<String> {
    let advertised = observed.pods.iter().filter_map(|(_, pod)| advertised(names, pod.spec.as_ref()?));
    let in_use = advertised.filter(|(namespace, _)| *namespace == names.namespace).map(|(_, domain)| domain);
    in_use.chain([domain]).map(str::to_owned).collect()
}

/// The restart hash for pods with the present address. The address is a part of it only where `hash` would not tell old pods from new
/// ones, so that clusters keep the hashes that they have from earlier releases.
pub(super) fn restart_hash(hash: String, names: &Names, observed: &Observed, domain: &str) -> String {
    let with_address = content_hash::of(&json!([hash, names.namespace, domain]));
    let needs_address = |(metadata, spec): (&ObjectMeta, &PodSpec)| {
        let carried = metadata.annotations.as_ref().and_then(|annotations| annotations.get(RESTART_HASH_ANNOTATION));
        let is_elsewhere = advertised(names, spec).is_some_and(|place| place != (names.namespace.as_str(), domain));
        carried == Some(&with_address) || carried == Some(&hash) && is_elsewhere
    };
    let template = observed.stateful_set.as_ref().and_then(|set| {
        let template = &set.spec.as_ref()?.template;
        template.metadata.as_ref().zip(template.spec.as_ref())
    });
    let pods = observed.pods.iter().filter_map(|(_, pod)| Some((&pod.metadata, pod.spec.as_ref()?)));
    if pods.chain(template).any(needs_address) { with_address } else { hash }
}

/// The namespace and the cluster domain in the address of a pod's broker.
fn advertised<'a>(names: &Names, pod: &'a PodSpec) -> Option<(&'a str, &'a str)> {
    let mut variables = pod.containers.iter().flat_map(|container| container.env.iter().flatten());
    let address = variables.find(|variable| variable.name == ADVERTISE)?.value.as_deref()?;
    let (_pod, service) = address.strip_suffix(&format!(":{PEER_PORT}"))?.split_once('.')?;
    let (namespace, rest) = service.strip_prefix(&names.peers_service())?.strip_prefix('.')?.split_once('.')?;
    Some((namespace, rest.strip_prefix("svc.")?))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use k8s_openapi::api::core::v1::Pod;

    use super::*;
    use crate::{
        broker::plan::{founding::FoundingStep, plan},
        fixtures::{Draft, record},
    };

    /// Plans and applies the StatefulSet; returns its restart hash.
    fn reconcile(draft: &mut Draft) -> String {
        let foundation = (record(), FoundingStep::None);
        draft.plan = plan(&draft.broker, &draft.observed, None, foundation, "keys", &draft.settings);
        draft.observed.stateful_set = Some(Arc::new(draft.build().stateful_set));
        draft.plan.restart_hash.clone()
    }

    /// Makes the pod of an ordinal from the present template.
    fn replace(draft: &mut Draft, ordinal: i32) {
        let template = draft.build().stateful_set.spec.unwrap().template;
        let pod = Pod { metadata: template.metadata.unwrap(), spec: template.spec, status: None };
        draft.observed.pods.retain(|(of, _)| *of != ordinal);
        draft.observed.pods.push((ordinal, Arc::new(pod)));
    }

    fn domains(draft: &Draft) -> Vec<String> {
        certified_domains(&draft.broker.names, &draft.observed, &draft.settings.cluster_domain).into_iter().collect()
    }

    fn running(domain: &str) -> (Draft, String) {
        let mut draft = Draft::of("{image: i, replicas: 2}");
        domain.clone_into(&mut draft.settings.cluster_domain);
        let hash = reconcile(&mut draft);
        (0..2).for_each(|ordinal| replace(&mut draft, ordinal));
        assert_eq!(reconcile(&mut draft), hash);
        (draft, hash)
    }

    #[test]
    fn a_cluster_with_a_domain_of_its_own_keeps_the_hash_of_earlier_releases() {
        assert_eq!(running("k8s.example").1, running("cluster.local").1);
    }

    #[test]
    fn each_change_of_the_domain_replaces_the_pods_once_and_both_names_are_certified_meanwhile() {
        let (mut draft, mut before) = running("a");
        for (domain, both) in [("b", ["a", "b"]), ("c", ["b", "c"]), ("a", ["a", "c"])] {
            domain.clone_into(&mut draft.settings.cluster_domain);
            let hash = reconcile(&mut draft);
            assert_ne!(hash, before, "{domain}");
            for ordinal in 0..2 {
                assert_eq!(domains(&draft), both);
                replace(&mut draft, ordinal);
                assert_eq!(reconcile(&mut draft), hash, "{domain}");
            }
            assert_eq!(domains(&draft), [domain]);
            before = hash;
        }
    }

    #[test]
    fn pods_that_were_restored_into_another_namespace_are_replaced_and_their_names_not_certified() {
        let (mut draft, before) = running("a");
        draft.observed.stateful_set = None;
        "other".clone_into(&mut draft.broker.names.namespace);
        "b".clone_into(&mut draft.settings.cluster_domain);
        assert_ne!(reconcile(&mut draft), before);
        assert_eq!(domains(&draft), ["b"]);
    }
}
