//! Why Kubernetes does not make a pod, from the words of its StatefulSet's last Event: who refuses it, and what to change.

use super::diagnosis::{Diagnosis, one_line};

/// What each kind of refusal contains, its reason, and the remedy.
const REFUSALS: [(&str, &str, &str); 8] = [
    ("exceeded quota", "QuotaExceeded", "raise the ResourceQuota or lower replicas or resources"),
    ("failed quota", "QuotaExceeded", "set in resources what the ResourceQuota asks for"),
    ("violates PodSecurity", "PodSecurity", "correct podTemplate, or allow such pods in the namespace"),
    ("usage per", "LimitRange", "correct resources, or the LimitRange of the namespace"),
    ("limit to request ratio", "LimitRange", "correct resources, or the LimitRange of the namespace"),
    ("admission webhook", "AdmissionDenied", "correct the resource, or the policy that refuses it"),
    ("ValidatingAdmissionPolicy", "AdmissionDenied", "correct the resource, or the policy that refuses it"),
    ("", "PodRefused", "correct what it names"),
];

/// The diagnosis of a pod that is missing.
pub(super) fn of(pod: &str, said: &str) -> Diagnosis {
    let why = said.split_once("failed error: ").map_or(said, |(_, why)| why);
    let why = why.split_once(" is forbidden: ").map_or(why, |(_, why)| why);
    let (_, reason, remedy) = REFUSALS.into_iter().find(|(words, ..)| why.contains(words)).unwrap_or(REFUSALS[7]);
    Diagnosis { reason, message: format!("Kubernetes does not make {pod}: {}; {remedy}", one_line(why)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_names_the_pod_the_cause_and_the_remedy() {
        let rows = [
            (
                r#"create Pod mqtt-3 in StatefulSet mqtt failed error: pods "mqtt-3" is forbidden: exceeded quota: few, requested: pods=1, used: pods=3, limited: pods=3"#,
                "QuotaExceeded",
                "Kubernetes does not make mqtt-3: exceeded quota: few, requested: pods=1, used: pods=3, limited: pods=3; raise the ResourceQuota or lower replicas or resources",
            ),
            (
                r#"create Pod mqtt-3 in StatefulSet mqtt failed error: pods "mqtt-3" is forbidden: violates PodSecurity "restricted:latest": host namespaces (hostNetwork=true)"#,
                "PodSecurity",
                r#"Kubernetes does not make mqtt-3: violates PodSecurity "restricted:latest": host namespaces (hostNetwork=true); correct podTemplate, or allow such pods in the namespace"#,
            ),
            (
                r#"create Pod mqtt-3 in StatefulSet mqtt failed error: pods "mqtt-3" is forbidden: maximum memory usage per Container is 10Mi, but limit is 64Mi"#,
                "LimitRange",
                "Kubernetes does not make mqtt-3: maximum memory usage per Container is 10Mi, but limit is 64Mi; correct resources, or the LimitRange of the namespace",
            ),
            (
                r#"create Pod mqtt-3 in StatefulSet mqtt failed error: admission webhook "images.example" denied the request: not signed"#,
                "AdmissionDenied",
                r#"Kubernetes does not make mqtt-3: admission webhook "images.example" denied the request: not signed; correct the resource, or the policy that refuses it"#,
            ),
            (
                r#"create Claim data-mqtt-3 Pod mqtt-3 in StatefulSet mqtt failed error: persistentvolumeclaims "data-mqtt-3" is forbidden: exceeded quota: disks, requested: persistentvolumeclaims=1, used: persistentvolumeclaims=3, limited: persistentvolumeclaims=3"#,
                "QuotaExceeded",
                "Kubernetes does not make mqtt-3: exceeded quota: disks, requested: persistentvolumeclaims=1, used: persistentvolumeclaims=3, limited: persistentvolumeclaims=3; raise the ResourceQuota or lower replicas or resources",
            ),
            ("something new", "PodRefused", "Kubernetes does not make mqtt-3: something new; correct what it names"),
        ];
        for (said, reason, message) in rows {
            assert_eq!(of("mqtt-3", said), Diagnosis { reason, message: message.to_owned() });
        }
    }
}
