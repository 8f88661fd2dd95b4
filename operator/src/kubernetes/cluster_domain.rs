//! The DNS domain of the Kubernetes cluster, where the user has not set it.

/// The kubelet writes the cluster's search domains into this file of each pod.
const RESOLVER_FILE: &str = "/etc/resolv.conf";
/// The domain of most clusters.
const DEFAULT: &str = "cluster.local";

/// The domain that the user has set, else the one that this pod searches, else the usual one.
pub fn choose(set: Option<&str>) -> String {
    let set = set.map(|domain| domain.trim_matches('.')).filter(|domain| !domain.is_empty()).map(str::to_owned);
    let detected = || searched(&std::fs::read_to_string(RESOLVER_FILE).ok()?);
    set.or_else(detected).unwrap_or_else(|| DEFAULT.to_owned())
}

/// A pod searches `NAMESPACE.svc.DOMAIN`, and then `svc.DOMAIN`. Of several `search` lines, the last one counts.
fn searched(resolver_file: &str) -> Option<String> {
    let line = resolver_file.lines().rfind(|line| line.split_whitespace().next() == Some("search"))?;
    let names: Vec<&str> = line.split_whitespace().skip(1).map(|name| name.trim_end_matches('.')).collect();
    names.iter().zip(names.iter().skip(1)).find_map(|(of_namespace, of_services)| {
        let domain = of_services.strip_prefix("svc.")?;
        (of_namespace.split_once('.')?.1 == *of_services).then(|| domain.to_owned())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_domain_is_read_from_the_search_list_of_a_pod_and_of_nothing_else() {
        for (file, domain) in [
            ("search ns.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5", Some("cluster.local")),
            ("nameserver 10.0.0.1\nsearch\tns.svc.cozy.local. svc.cozy.local. cozy.local. lan", Some("cozy.local")),
            ("search svc.svc.k8s.example svc.k8s.example k8s.example", Some("k8s.example")),
            ("search svc.corp.example ns.svc.k8s.example svc.k8s.example k8s.example", Some("k8s.example")),
            ("search ns.svc.a svc.a a\nsearch ns.svc.b svc.b b", Some("b")),
            ("# search ns.svc.a svc.a a", None),
            ("search svc.corp.example corp.example", None),
            ("search", None),
            ("", None),
        ] {
            assert_eq!(searched(file).as_deref(), domain, "{file}");
        }
    }

    #[test]
    fn a_domain_that_is_set_has_precedence_and_an_empty_one_is_not_set() {
        assert_eq!(choose(Some("k8s.example.")), "k8s.example");
        assert_eq!(choose(Some("")), choose(None));
        assert!(!choose(None).is_empty());
    }
}
