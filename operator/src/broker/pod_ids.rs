//! The user and group ids of the brokers' pods. Kubernetes needs an `fsGroup` to make volumes writable and Secrets readable, while
//! OpenShift admits only ids from a range that it gives each namespace.
//!
//! They are kept in the cluster record, and are no part of the restart hash.

use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client, ResourceExt};
use serde::{Deserialize, Serialize};

use crate::broker::{observe::Observed, validate::ValidBroker};

const UID_RANGE_ANNOTATION: &str = "openshift.io/sa.scc.uid-range";
const GROUP_RANGE_ANNOTATION: &str = "openshift.io/sa.scc.supplemental-groups";
/// The API group of OpenShift's security context constraints.
const SECURITY_GROUP: &str = "security.openshift.io";
/// One of these is in the refusal of a pod for its ids.
const REFUSAL_WORDS: [&str; 3] = ["security context constraint", "runAsUser", "fsGroup"];

/// The ids of the pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum PodIds {
    /// Those of the image.
    #[default]
    Image,
    /// The first ones of the namespace's ranges.
    Range { user: i64, group: i64 },
    /// The ranges are unknown, and OpenShift sets the ids when it admits a pod.
    Assigned,
}

/// The ids for the next pods. The API server is asked only while there is no pod, or one is refused for its ids.
pub(crate) async fn find(broker: &ValidBroker, observed: &Observed, client: &Client) -> Result<PodIds, kube::Error> {
    let record = observed.record().unwrap_or_default();
    let is_refused = observed.warnings.values().any(|said| REFUSAL_WORDS.iter().any(|words| said.contains(words)));
    // An administrator may have allowed the image's ids, and not every kind of volume follows a new `fsGroup`.
    let owns_data = record.pod_ids == PodIds::Image && record.cluster_id.is_some();
    let is_starting = observed.pods.is_empty() && broker.spec.replicas > 0;
    match is_refused || is_starting && !owns_data {
        true => of_namespace(&broker.names.namespace, client).await,
        false => Ok(record.pod_ids),
    }
}

async fn of_namespace(namespace: &str, client: &Client) -> Result<PodIds, kube::Error> {
    let namespace = if_readable(Api::<Namespace>::all(client.clone()).get_metadata(namespace).await)?;
    let first = |annotation: &str| first_id(namespace.as_ref()?.annotations().get(annotation)?);
    if let Some(user) = first(UID_RANGE_ANNOTATION) {
        return Ok(PodIds::Range { user, group: first(GROUP_RANGE_ANNOTATION).unwrap_or(user) });
    }
    let groups = if_readable(client.list_api_groups().await)?.unwrap_or_default().groups;
    Ok(if groups.iter().any(|group| group.name == SECURITY_GROUP) { PodIds::Assigned } else { PodIds::Image })
}

fn if_readable<T>(answer: Result<T, kube::Error>) -> Result<Option<T>, kube::Error> {
    match answer {
        Err(kube::Error::Api(status)) if status.code == 403 || status.code == 404 => Ok(None),
        answer => answer.map(Some),
    }
}

/// The start of `START/SIZE` or `START-END`, or of the first of several such blocks.
fn first_id(ranges: &str) -> Option<i64> {
    let start: i32 = ranges.split(['/', '-']).next()?.trim().parse().ok()?;
    (start > 0).then_some(start.into())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use k8s_openapi::api::core::v1::Secret;
    use serde_json::{Value, json};

    use super::*;
    use crate::{
        broker::cluster_record::ClusterRecord,
        fixtures::{ApiServer, Fault, nothing, pod, record, valid},
    };

    const NAMESPACE: &str = "/api/v1/namespaces/ns";
    const RANGE: PodIds = PodIds::Range { user: 1000620000, group: 1000620000 };

    fn server(annotations: Value) -> (ApiServer, Client) {
        let (server, client) = ApiServer::start();
        let metadata = json!({"name": "ns", "annotations": annotations});
        server.insert(NAMESPACE, json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}));
        (server, client)
    }

    #[tokio::test]
    async fn the_namespace_or_the_api_of_openshift_decides() {
        let both = json!({UID_RANGE_ANNOTATION: "1000-1999", GROUP_RANGE_ANNOTATION: "5000/10,7000/10"});
        for (annotations, ids) in [
            (json!({}), PodIds::Image),
            (json!({UID_RANGE_ANNOTATION: "0/10"}), PodIds::Image),
            (json!({UID_RANGE_ANNOTATION: "1000620000/10000"}), RANGE),
            (both, PodIds::Range { user: 1000, group: 5000 }),
        ] {
            assert_eq!(of_namespace("ns", &server(annotations).1).await.unwrap(), ids);
        }

        let (server, client) = server(json!({}));
        server.hide(NAMESPACE);
        assert_eq!(of_namespace("ns", &client).await.unwrap(), PodIds::Image);
        let groups = json!([{"name": SECURITY_GROUP, "versions": []}]);
        server.insert("/apis", json!({"apiVersion": "v1", "kind": "APIGroupList", "groups": groups}));
        assert_eq!(of_namespace("ns", &client).await.unwrap(), PodIds::Assigned);
        server.fail_when(|| Some(Fault::Refused));
        assert!(of_namespace("ns", &client).await.is_err(), "a failure is not taken for plain Kubernetes");
    }

    #[tokio::test]
    async fn brokers_keep_the_ids_that_own_their_data_unless_those_are_refused() {
        let (_server, client) = server(json!({UID_RANGE_ANNOTATION: "1000620000/10000"}));
        let found = async |pod_ids, is_founded: bool, change: fn(&mut Observed)| {
            let record = ClusterRecord { pod_ids, cluster_id: is_founded.then(|| "c1".to_owned()), ..record() };
            let mut observed = nothing();
            observed.cluster_record = Some(Arc::new(Secret { data: Some(record.data()), ..Secret::default() }));
            change(&mut observed);
            find(&valid("{}"), &observed, &client).await.unwrap()
        };
        let runs = |observed: &mut Observed| observed.pods.push((0, pod(0, true, "")));
        let is_refused = |observed: &mut Observed| {
            let said = "unable to validate against any security context constraint";
            observed.warnings.insert("mqtt-0".to_owned(), said.to_owned());
        };
        assert_eq!(found(PodIds::Image, false, |_| {}).await, RANGE, "an earlier operator's pods never started");
        assert_eq!(found(PodIds::Image, false, runs).await, PodIds::Image);
        assert_eq!(found(PodIds::Image, true, |_| {}).await, PodIds::Image, "it was stopped");
        assert_eq!(found(PodIds::Image, true, is_refused).await, RANGE);
        let elsewhere = PodIds::Range { user: 1, group: 1 };
        assert_eq!(found(elsewhere, true, |_| {}).await, RANGE, "it was restored into another namespace");
    }
}
