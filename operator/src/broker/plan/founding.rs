//! Whether the first broker may found a cluster now (K11).
//!
//! A cluster is founded once. The right to do so hangs on a record that lives as long as the volumes, never on time or on a
//! status: where a volume may hold data of an earlier cluster, the brokers join that one. Deliberately absent: the members of a
//! cluster that is known (see `scale`).

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use mqtt_admin_api::cluster::Cluster;

use crate::{
    backups::advice::Advice,
    broker::{
        cluster_record::ClusterRecord,
        names::{CLUSTER_ID_ANNOTATION, LINEAGE_ANNOTATION, Names},
    },
    broker_client::Node,
};

/// Where a broker keeps its state: its volume, or its part of a database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Home {
    /// The ordinal of the broker.
    pub ordinal: i32,
    /// The volume claim; none in a database.
    pub claim: Option<ClaimId>,
    /// The token that the claim has from birth.
    lineage: Option<String>,
    /// The cluster whose data is there, as the claim says.
    cluster_id: Option<String>,
    /// Whether something may be there. A claim that has never had a volume holds nothing.
    may_hold_data: bool,
}

/// A volume claim that is not to be taken for a later one of the same name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClaimId {
    /// Its name.
    pub name: String,
    /// Its uid.
    pub uid: String,
}

impl Home {
    /// A volume.
    pub(crate) fn of_claim(ordinal: i32, claim: &PersistentVolumeClaim) -> Self {
        let phase = claim.status.as_ref().and_then(|status| status.phase.as_deref());
        Self {
            ordinal,
            claim: Some(ClaimId { name: claim.name_any(), uid: claim.uid().unwrap_or_default() }),
            lineage: claim.annotations().get(LINEAGE_ANNOTATION).cloned(),
            cluster_id: claim.annotations().get(CLUSTER_ID_ANNOTATION).cloned(),
            may_hold_data: phase != Some("Pending"),
        }
    }

    /// Part of a database. Nothing tells when it was begun, so only its broker knows whether it is empty.
    pub(crate) fn in_database(ordinal: i32) -> Self {
        Self { ordinal, may_hold_data: true, ..Self::default() }
    }

    /// Whether it is of the cluster of this record: by the id that it was marked with, else by its birth.
    pub(crate) fn is_of(&self, record: &ClusterRecord) -> bool {
        match &self.cluster_id {
            Some(id) => Some(id) == record.cluster_id.as_ref(),
            None => self.lineage.as_ref() == Some(&record.token),
        }
    }

    /// What the record calls the one that was told to found a cluster.
    fn founder(&self, names: &Names) -> String {
        self.claim.as_ref().map_or_else(|| names.pod(self.ordinal), |claim| claim.uid.clone())
    }
}

/// What the decision is made from.
#[derive(Clone, Debug)]
pub(crate) struct FoundingView<'a> {
    /// Names of the broker.
    pub names: &'a Names,
    /// The uid of the MqttBroker.
    pub resource: &'a str,
    /// Where brokers of this name keep their state; volumes that are being deleted are left out.
    pub homes: &'a [Home],
    /// What each running broker says of its volume, by the name of its pod.
    pub nodes: &'a BTreeMap<String, Node>,
    /// A founded cluster that a running broker belongs to.
    pub cluster: Option<&'a Cluster>,
    /// The token of the cluster that a person gives up.
    pub begin_anew: Option<&'a str>,
    /// The backups that a new cluster could begin with.
    pub advice: Advice<'a>,
}

/// What to do now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FoundingStep {
    /// Nothing: there is a cluster, or its brokers have yet to start.
    None,
    /// Have this broker found the cluster.
    Found {
        /// Its pod.
        pod: String,
        /// Its volume claim, if it has one.
        claim: Option<ClaimId>,
    },
    /// Brokers have to answer first.
    Wait {
        /// For what, in words.
        message: String,
    },
    /// No volume with data is left, and only a person may decide to begin anew.
    Lost {
        /// What is lost and what to do.
        message: String,
    },
}

/// Brings the record up to date and decides; `draw` gives a new token.
pub(crate) fn decide<E>(
    kept: Option<ClusterRecord>,
    view: &FoundingView<'_>,
    draw: impl FnOnce() -> Result<String, E>,
) -> Result<(ClusterRecord, FoundingStep), E> {
    let given_up = |record: &ClusterRecord| {
        let is_annotated = view.begin_anew.is_some_and(|value| view.advice.gives_up(value, &record.token));
        // A resource that is made to restore a backup does so on empty volumes as it does on none.
        let is_made_to_restore = record.inherited && view.advice.names_newest();
        (is_annotated || is_made_to_restore) && matches!(step(record, view), FoundingStep::Lost { .. })
    };
    // Made again where no volume is left, it has nothing to come back to.
    let is_over = |record: &ClusterRecord| record.resource != view.resource && view.homes.is_empty();
    let is_new = view.nodes.is_empty() && view.homes.iter().all(|home| home.claim.is_none());
    let kept = kept.map(|record| ClusterRecord {
        inherited: (record.inherited || record.resource != view.resource) && view.cluster.is_none(),
        ..record
    });
    let mut record = match kept {
        Some(record) if !is_over(&record) && !given_up(&record) => record,
        Some(before) => {
            let default_resources = is_new || before.default_resources;
            ClusterRecord { token: draw()?, default_resources, ..ClusterRecord::default() }
        }
        None => ClusterRecord {
            token: draw()?,
            cluster_id: marked(view),
            default_resources: is_new,
            ..ClusterRecord::default()
        },
    };
    if record.resource != view.resource {
        // A resource that is made again and names no image gets the operator's.
        (record.image, record.restarted_at, record.history, record.trial) = Default::default();
    }
    view.resource.clone_into(&mut record.resource);
    if let Some(cluster) = view.cluster
        && (record.cluster_id.is_none() || cluster.by_majority)
    {
        record.cluster_id = Some(cluster.cluster_id.clone());
    }
    let step = step(&record, view);
    if let (FoundingStep::Found { .. }, Some(first)) = (&step, first(view)) {
        record.founder = Some(first.founder(view.names));
    }
    Ok((record, step))
}

/// The home of the first broker, which founds the cluster.
fn first<'a>(view: &FoundingView<'a>) -> Option<&'a Home> {
    view.homes.iter().find(|home| home.ordinal == 0)
}

fn step(record: &ClusterRecord, view: &FoundingView<'_>) -> FoundingStep {
    if view.cluster.is_some() {
        return FoundingStep::None;
    }
    let is_empty = |ordinal: i32| view.nodes.get(&view.names.pod(ordinal)).and_then(|node| node.empty);
    let first = first(view);
    let founder = first.map(|home| home.founder(view.names));
    let founded = record.cluster_id.is_some() || record.founder.is_some() && record.founder != founder;
    if founded {
        let all_empty = view.homes.iter().all(|home| is_empty(home.ordinal) == Some(true));
        return match all_empty && !view.homes.is_empty() {
            true => FoundingStep::Lost { message: lost(record, view) },
            // Those that have data wait for each other, and the others join them.
            false => FoundingStep::None,
        };
    }
    let silent: Vec<&Home> = view
        .homes
        .iter()
        .filter(|home| !home.is_of(record) && home.may_hold_data && is_empty(home.ordinal) != Some(true))
        .collect();
    if let Some(one) = silent.first() {
        let all: Vec<String> = silent.iter().map(|home| view.names.pod(home.ordinal)).collect();
        return FoundingStep::Wait { message: unheard(&all.join(", "), one) };
    }
    match first {
        Some(home) if is_empty(0) == Some(true) => {
            FoundingStep::Found { pod: view.names.pod(0), claim: home.claim.clone() }
        }
        _ => FoundingStep::None,
    }
}

fn unheard(all: &str, one: &Home) -> String {
    match &one.claim {
        Some(claim) => format!(
            "volumes of this name existed before: {all} must start and say whether they hold data of an earlier cluster; if the volume \
             of one is lost for good, delete its claim (such as {}) and its pod",
            claim.name
        ),
        None => format!("{all} must start and say whether the database holds data of an earlier cluster"),
    }
}

fn lost(record: &ClusterRecord, view: &FoundingView<'_>) -> String {
    let cluster = record.cluster_id.as_deref().unwrap_or("that was founded last");
    let lost = match view.homes.iter().any(|home| home.claim.is_some()) {
        true => format!(
            "the volumes with the data of cluster {cluster} are gone, and all brokers have empty ones. Put a volume back"
        ),
        false => format!(
            "the database has no data of cluster {cluster}. Correct the URL in its Secret, or restore the database"
        ),
    };
    format!("{lost}, or begin anew.\n{}", view.advice.after_total_loss(view.names, &record.token))
}

/// The cluster whose data is on volumes, as their claims say: the record may be lost while they are not.
fn marked(view: &FoundingView<'_>) -> Option<String> {
    view.homes.iter().find_map(|home| home.cluster_id.clone())
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use serde_json::json;

    use super::*;
    use crate::fixtures::healthy_node;

    /// In the place of the uid of a claim where there is none.
    const DATABASE: &str = "database";

    /// A case: claims and what their brokers say.
    struct Case {
        record: Option<ClusterRecord>,
        /// Ordinal, uid, and the token that it carries.
        claims: Vec<(i32, &'static str, &'static str)>,
        /// Ordinal and whether its volume is empty.
        answers: Vec<(i32, bool)>,
        begin_anew: Option<&'static str>,
        founded: bool,
    }

    fn record(founder: Option<&str>, cluster_id: Option<&str>) -> ClusterRecord {
        ClusterRecord {
            token: "old".to_owned(),
            resource: "uid".to_owned(),
            founder: founder.map(str::to_owned),
            cluster_id: cluster_id.map(str::to_owned),
            ..ClusterRecord::default()
        }
    }

    fn decided(case: &Case) -> (ClusterRecord, FoundingStep) {
        let names = Names { broker: "mqtt".to_owned(), namespace: "ns".to_owned() };
        let homes: Vec<Home> = case
            .claims
            .iter()
            .map(|(ordinal, uid, token)| {
                let metadata = json!({"uid": uid, "annotations": {LINEAGE_ANNOTATION: token}});
                match *uid {
                    DATABASE => Home::in_database(*ordinal),
                    _ => Home::of_claim(*ordinal, &serde_json::from_value(json!({ "metadata": metadata })).unwrap()),
                }
            })
            .collect();
        let node = |empty| Node { empty: Some(empty), ..healthy_node() };
        let nodes = case.answers.iter().map(|(ordinal, empty)| (names.pod(*ordinal), node(*empty))).collect();
        let cluster = Cluster { cluster_id: "c1".to_owned(), initialised: true, ..Cluster::default() };
        let view = FoundingView {
            names: &names,
            resource: "uid",
            homes: &homes,
            nodes: &nodes,
            cluster: case.founded.then_some(&cluster),
            begin_anew: case.begin_anew,
            advice: Advice { named: None, newest: &Ok(None) },
        };
        decide::<Infallible>(case.record.clone(), &view, || Ok("new".to_owned())).unwrap()
    }

    #[test]
    fn k11_a_cluster_is_founded_once_whatever_volumes_come_back_and_when() {
        let case = || Case { record: None, claims: vec![], answers: vec![], begin_anew: None, founded: false };
        // (what it shows, the case, how the step begins in its Debug form)
        let rows = [
            ("new, nothing runs", Case { claims: vec![(0, "a", "new")], ..case() }, "None"),
            (
                "new, the first runs and the others are late",
                Case { claims: vec![(0, "a", "new"), (1, "b", "new")], answers: vec![(0, true)], ..case() },
                "Found",
            ),
            (
                "volumes without a record: the others are late",
                Case { claims: vec![(0, "a", "x"), (1, "b", "x")], answers: vec![(0, true)], ..case() },
                "Wait",
            ),
            (
                "volumes without a record: all are empty",
                Case { claims: vec![(0, "a", "x"), (1, "b", "x")], answers: vec![(0, true), (1, true)], ..case() },
                "Found",
            ),
            (
                "made again with the first volume lost, the others late",
                Case {
                    record: Some(ClusterRecord { resource: "before".to_owned(), ..record(Some("a"), Some("c1")) }),
                    claims: vec![(0, "a2", "old"), (1, "b", "old")],
                    answers: vec![(0, true)],
                    ..case()
                },
                "None",
            ),
            (
                "the founder's volume is lost before anybody knew the cluster",
                Case {
                    record: Some(record(Some("a"), None)),
                    claims: vec![(0, "a2", "old"), (1, "b", "old")],
                    answers: vec![(0, true)],
                    ..case()
                },
                "None",
            ),
            (
                "the founder did not hear it",
                Case {
                    record: Some(record(Some("a"), None)),
                    claims: vec![(0, "a", "old")],
                    answers: vec![(0, true)],
                    ..case()
                },
                "Found",
            ),
            (
                "the only volume is lost",
                Case {
                    record: Some(record(Some("a"), Some("c1"))),
                    claims: vec![(0, "a2", "old")],
                    answers: vec![(0, true)],
                    ..case()
                },
                "Lost",
            ),
            (
                "another cluster was given up, not this one",
                Case {
                    record: Some(record(Some("a"), Some("c1"))),
                    claims: vec![(0, "a2", "old")],
                    answers: vec![(0, true)],
                    begin_anew: Some("older"),
                    ..case()
                },
                "Lost",
            ),
            (
                "this cluster was given up",
                Case {
                    record: Some(record(Some("a"), Some("c1"))),
                    claims: vec![(0, "a2", "old")],
                    answers: vec![(0, true)],
                    begin_anew: Some("old"),
                    ..case()
                },
                "Found",
            ),
            (
                "this cluster was given up, but a volume has its data",
                Case {
                    record: Some(record(Some("a"), Some("c1"))),
                    claims: vec![(0, "a2", "old"), (1, "b", "old")],
                    answers: vec![(0, true), (1, false)],
                    begin_anew: Some("old"),
                    ..case()
                },
                "None",
            ),
            (
                "a database, of which one broker has not said whether it holds anything",
                Case { claims: vec![(0, DATABASE, ""), (1, DATABASE, "")], answers: vec![(0, true)], ..case() },
                "Wait",
            ),
            (
                "an empty database",
                Case {
                    claims: vec![(0, DATABASE, ""), (1, DATABASE, "")],
                    answers: vec![(0, true), (1, true)],
                    ..case()
                },
                "Found",
            ),
            (
                "a database from which somebody has removed the first broker",
                Case {
                    claims: vec![(0, DATABASE, ""), (1, DATABASE, "")],
                    answers: vec![(0, true), (1, false)],
                    ..case()
                },
                "Wait",
            ),
            (
                "a URL that leads to another database",
                Case {
                    record: Some(record(Some("mqtt-0"), Some("c1"))),
                    claims: vec![(0, DATABASE, ""), (1, DATABASE, "")],
                    answers: vec![(0, true), (1, true)],
                    ..case()
                },
                "Lost",
            ),
            (
                "there is a cluster",
                Case { claims: vec![(0, "a", "x")], answers: vec![(0, false)], founded: true, ..case() },
                "None",
            ),
        ];
        for (what, case, begins) in rows {
            let (record, step) = decided(&case);
            assert!(format!("{step:?}").starts_with(begins), "{what}: {step:?}");
            assert_eq!(record.resource, "uid", "{what}");
            if let FoundingStep::Found { pod, claim } = step {
                let told = claim.map_or(pod, |claim| claim.uid);
                assert_eq!(record.founder, Some(told), "{what}: the record says who was told");
            }
        }
    }

    #[test]
    fn a_record_lives_as_long_as_a_volume() {
        let made_again = Some(ClusterRecord { resource: "before".to_owned(), ..record(Some("a"), Some("c1")) });
        let case = Case { record: made_again, claims: vec![], answers: vec![], begin_anew: None, founded: false };
        assert_eq!(decided(&case).0.token, "new");
        assert!(decided(&case).0.default_resources);
        let with_a_volume = Case { claims: vec![(2, "c", "old")], ..case };
        let (record, _) = decided(&with_a_volume);
        assert_eq!((record.token.as_str(), record.cluster_id.as_deref()), ("old", Some("c1")));
        // The Secret was deleted while the cluster runs.
        let (record, _) = decided(&Case { record: None, founded: true, ..with_a_volume });
        assert_eq!((record.token.as_str(), record.cluster_id.as_deref()), ("new", Some("c1")));
        assert!(!record.default_resources, "a cluster that runs gets no memory limit");
    }
}
