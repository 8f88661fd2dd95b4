//! Operators of different releases may be told to look after the same namespace. The one that has made a StatefulSet keeps it as long as its
//! Lease is renewed; the other says so and leaves the resource alone.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::{apps::v1::StatefulSet, coordination::v1::Lease};
use kube::{Api, Client, ResourceExt};

use crate::broker::names::OPERATOR_ANNOTATION;

/// An operator that has not renewed its Lease for so long is gone. Clocks may differ by less.
const GONE_AFTER: SignedDuration = SignedDuration::from_mins(1);

/// Another release that looked after a StatefulSet last.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Rival {
    /// There is none, or it is gone.
    None,
    /// It runs.
    Runs(String),
    /// This operator may not look at its Lease.
    Unknown(String),
}

/// Looks for one. That costs a request only where there is another name than that of the own release.
pub(crate) async fn of(
    set: Option<&StatefulSet>,
    release: &str,
    client: &Client,
    now: Timestamp,
) -> Result<Rival, kube::Error> {
    let named = set.and_then(|set| set.annotations().get(OPERATOR_ANNOTATION)).filter(|named| *named != release);
    let Some((named, (namespace, lease))) = named.and_then(|named| Some((named, named.split_once('/')?))) else {
        return Ok(Rival::None);
    };
    let api: Api<Lease> = Api::namespaced(client.clone(), namespace);
    match api.get_opt(lease).await {
        Ok(lease) if lease.as_ref().is_some_and(|lease| is_held(lease, now)) => Ok(Rival::Runs(named.clone())),
        Ok(_) => Ok(Rival::None),
        Err(kube::Error::Api(status)) if status.code == 403 => Ok(Rival::Unknown(named.clone())),
        Err(error) => Err(error),
    }
}

fn is_held(lease: &Lease, now: Timestamp) -> bool {
    let Some(spec) = &lease.spec else { return false };
    let is_held = spec.holder_identity.as_ref().is_some_and(|holder| !holder.is_empty());
    is_held && spec.renew_time.as_ref().is_some_and(|renewed| now.duration_since(renewed.0) < GONE_AFTER)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixtures::{ApiServer, now};

    #[tokio::test]
    async fn the_first_operator_keeps_what_it_has_made_until_it_is_gone() {
        let (server, client) = ApiServer::start();
        let set = |release: &str| -> StatefulSet {
            serde_json::from_value(json!({"metadata": {"name": "mqtt", "annotations": {OPERATOR_ANNOTATION: release}}}))
                .unwrap()
        };
        let look = async |set: Option<&StatefulSet>| of(set, "a/one", &client, now()).await.unwrap();
        assert_eq!(look(None).await, Rival::None);
        assert_eq!(look(Some(&set("a/one"))).await, Rival::None);
        assert_eq!(look(Some(&set("b/two"))).await, Rival::None, "its Lease is gone");
        for (holder, renewed, rival) in [
            ("x", "2026-03-01T11:59:30.000000Z", Rival::Runs("b/two".to_owned())),
            ("x", "2026-03-01T11:59:00.000000Z", Rival::None),
            ("", "2026-03-01T11:59:30.000000Z", Rival::None),
        ] {
            let lease = json!({
                "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "two", "namespace": "b"},
                "spec": {"holderIdentity": holder, "renewTime": renewed},
            });
            server.insert("/apis/coordination.k8s.io/v1/namespaces/b/leases/two", lease);
            assert_eq!(look(Some(&set("b/two"))).await, rival, "held by {holder:?}, renewed {renewed}");
        }
    }
}
