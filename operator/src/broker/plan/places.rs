//! Where each broker has its state while brokers move between volumes and a database, one at a time.
//!
//! A broker that moves begins with nothing at its new place and copies everything from the others. So until all have moved, pods can
//! reach both places, and a list says who uses the database: a pod that is made again for another reason comes back to what it had.
//! What brokers say of themselves goes before that list. Deliberately absent: when a broker may move (see `rollout`).

use std::{borrow::Cow, collections::BTreeSet};

use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{PersistentVolumeClaim, Pod},
};
use kube::ResourceExt;

use crate::{
    broker::{
        cluster_record::ClusterRecord,
        names::{CLUSTER_ID_ANNOTATION, DATA_VOLUME},
        observe::{Observed, is_ready},
        pod_life::has_been_ready,
        validate::{Invalid, ValidBroker, ValidationError},
    },
    broker_client::Engine,
    resources::REPLICAS_MAX,
};

/// Where the brokers have their state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Places {
    /// The ordinals of those that have it in the database.
    pub in_database: BTreeSet<i32>,
    /// The ordinals of those that have it elsewhere than the resource says.
    pub to_move: BTreeSet<i32>,
}

impl Places {
    pub(crate) fn find(broker: &ValidBroker, observed: &Observed, record: Option<&ClusterRecord>) -> Self {
        let wants_database = broker.wants_database();
        let told = record.map(|record| record.in_database.clone()).unwrap_or_default();
        let knows = record.is_some_and(|record| record.database.is_some());
        let size = |set: &StatefulSet| set.spec.as_ref()?.replicas;
        // One without pods says nothing of the brokers that will resume.
        let stateful_set = observed.stateful_set.as_deref().filter(|set| size(set) != Some(0));
        let claims = observed.claims.iter().filter(|(_, claim)| claim.metadata.deletion_timestamp.is_none());
        let kept = observed.pods.iter().map(|(ordinal, _)| ordinal + 1).chain(claims.map(|(ordinal, _)| ordinal + 1));
        let replicas =
            stateful_set.and_then(size).unwrap_or_else(|| kept.fold(broker.spec.replicas, i32::max).min(REPLICAS_MAX));
        let returns = record.and_then(|record| arriving(observed, record)).filter(|_| !wants_database);
        let is_in_database = |ordinal: i32| match engine(broker, observed, ordinal) {
            _ if returns == Some(ordinal) => false,
            Engine::Files => false,
            _ if is_needed_on_volume(broker, observed, ordinal) => false,
            Engine::Database => true,
            Engine::Unknown if told.contains(&ordinal) || gets_no_volume(observed, &told, ordinal) => true,
            Engine::Unknown => match stateful_set {
                // A new one begins where all are to be.
                None => wants_database && observed.claims.iter().all(|(of, _)| *of != ordinal),
                // Nobody has ever had a volume, and the record is lost.
                Some(stateful_set) => wants_database && !knows && !gives_volumes(stateful_set),
            },
        };
        let in_database: BTreeSet<i32> =
            (0..replicas).chain(told.iter().copied()).filter(|ordinal| is_in_database(*ordinal)).collect();
        let to_move = match wants_database {
            true => (0..replicas).filter(|ordinal| !in_database.contains(ordinal)).collect(),
            false => in_database.clone(),
        };
        Self { in_database, to_move }
    }

    /// Whether the StatefulSet is to give volumes to its `replicas` pods. Brokers that move need both places.
    pub(crate) fn need_volumes(&self, broker: &ValidBroker, observed: &Observed, replicas: i32) -> bool {
        let wanted = !broker.wants_database() || !self.to_move.is_empty();
        let stateful_set = observed.stateful_set.as_deref();
        let missing = stateful_set.map_or_else(|| observed.missing_pods_of(replicas), |_| observed.missing_pods());
        let lacking: Vec<i32> =
            observed.pods.iter().filter(|(_, pod)| !has_volume(pod)).map(|(ordinal, _)| *ordinal).collect();
        let is_in_database = |ordinal: &i32| self.in_database.contains(ordinal);
        // Kubernetes makes no pod while one before it lacks a volume that the StatefulSet gives. That also holds for the next
        // StatefulSet, after this rule has deleted one.
        if !missing.is_empty() && missing.iter().all(is_in_database) && lacking.iter().any(is_in_database) {
            return false;
        }
        let Some(stateful_set) = stateful_set else { return wanted };
        // A change takes the StatefulSet from its pods for a moment: only while none of them starts or ends, unless one waits for it.
        let is_calm = missing.is_empty() && observed.pods.iter().all(|(_, pod)| is_ready(pod));
        let is_awaited = wanted && !lacking.iter().all(is_in_database);
        match is_calm || is_awaited {
            true => wanted,
            false => gives_volumes(stateful_set),
        }
    }
}

/// The broker that was told to move to the database, while it has not been ready since. Its volume has its state, so a revert takes it
/// back there.
pub(crate) fn arriving(observed: &Observed, record: &ClusterRecord) -> Option<i32> {
    let ordinal = record.arriving?;
    let mut staying = observed.pods.iter().filter(|(_, pod)| pod.metadata.deletion_timestamp.is_none());
    // A pod that does not answer may be its predecessor, which an outdated cache still shows.
    let has_arrived = staying.any(|(of, pod)| {
        *of == ordinal && has_been_ready(pod, observed.at) && observed.nodes.contains_key(&pod.name_any())
    });
    (!has_arrived && old_volume(observed, ordinal).is_some()).then_some(ordinal)
}

/// The claim of a broker, if it has data of the cluster.
pub(crate) fn old_volume(observed: &Observed, ordinal: i32) -> Option<&PersistentVolumeClaim> {
    let (_, claim) = observed.claims.iter().find(|(of, _)| *of == ordinal)?;
    let holds_data =
        claim.metadata.deletion_timestamp.is_none() && claim.annotations().contains_key(CLUSTER_ID_ANNOTATION);
    holds_data.then_some(claim)
}

/// Whether a new broker must begin in the database, and move after the others. Kubernetes gives it no volume while a pod before it has none,
/// and that pod does not move before all brokers run.
pub(crate) fn gets_no_volume(observed: &Observed, in_database: &BTreeSet<i32>, ordinal: i32) -> bool {
    let has_one = observed.claims.iter().any(|(of, _)| *of == ordinal)
        || observed.pods.iter().any(|(of, pod)| *of == ordinal && has_volume(pod));
    !has_one && observed.pods.iter().any(|(of, pod)| *of < ordinal && in_database.contains(of) && !has_volume(pod))
}

/// Where a broker that runs says that it has its state.
fn engine(broker: &ValidBroker, observed: &Observed, ordinal: i32) -> Engine {
    let pod = observed.pods.iter().find(|(of, _)| *of == ordinal);
    // What one that ends says is no word about its successor.
    let stays = pod.is_some_and(|(_, pod)| pod.metadata.deletion_timestamp.is_none());
    let node = observed.nodes.get(&broker.names.pod(ordinal)).filter(|_| stays);
    node.map(Engine::of).unwrap_or_default()
}

/// Whether a broker that has only begun in the database must go back to its volume: without it, too few have what the cluster knows.
pub(crate) fn is_needed_on_volume(broker: &ValidBroker, observed: &Observed, ordinal: i32) -> bool {
    let node = observed.nodes.get(&broker.names.pod(ordinal));
    let has_nothing = node.is_some_and(|node| node.empty == Some(true) && Engine::of(node) == Engine::Database);
    has_nothing && old_volume(observed, ordinal).is_some() && observed.known_cluster().is_err()
}

/// Whether the pods of a StatefulSet get volumes.
pub(crate) fn gives_volumes(stateful_set: &StatefulSet) -> bool {
    let templates = stateful_set.spec.as_ref().and_then(|spec| spec.volume_claim_templates.as_ref());
    templates.is_some_and(|templates| !templates.is_empty())
}

/// Whether a pod has a volume for the state of its broker.
pub(crate) fn has_volume(pod: &Pod) -> bool {
    let volumes = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
    volumes.into_iter().any(|volume| volume.name == DATA_VOLUME && volume.persistent_volume_claim.is_some())
}

/// The resource with the database that its brokers are leaving: until the last has moved, they need it as if it were asked for.
pub(crate) fn with_the_one_they_leave<'a>(
    broker: &'a ValidBroker,
    observed: &Observed,
    record: Option<&ClusterRecord>,
) -> Result<Cow<'a, ValidBroker>, Invalid> {
    let Some(left) = record.and_then(|record| record.database.as_ref()) else { return Ok(Cow::Borrowed(broker)) };
    if let Some(wanted) = &broker.spec.storage {
        let names = |storage: &crate::resources::Storage| {
            storage.database().map(|(database, engine)| (engine, database.schema.clone()))
        };
        let is_used = observed.nodes.values().any(|node| Engine::of(node) == Engine::Database);
        if names(wanted) != names(left) && is_used {
            let message = "names another database than the one that brokers still have their state in: name that one again, or remove \
                           spec.storage and wait until all brokers have moved to volumes";
            let field = "spec.storage".to_owned();
            return Err(Invalid(vec![ValidationError { field, message: message.to_owned() }]));
        }
        return Ok(Cow::Borrowed(broker));
    }
    if Places::find(broker, observed, record).in_database.is_empty() {
        return Ok(Cow::Borrowed(broker));
    }
    let mut leaving = broker.clone();
    leaving.spec.storage = Some(left.clone());
    leaving.leaves_database = true;
    Ok(Cow::Owned(leaving))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;

    use super::*;
    use crate::{
        broker_client::Node,
        fixtures::{healthy_node, nothing, pod, record, valid},
    };

    const IN_DATABASE: &str = "{image: i, replicas: 3, storage: {postgres: {urlSecret: {name: db}}}}";
    const ON_VOLUMES: &str = "{image: i, replicas: 3}";

    /// Pods by what their brokers say of their place: f, files; d, database; -, nothing; x: there is none. In capitals, the pod has a
    /// volume. `gives`: so do new ones.
    fn world(pods: &str, gives: bool) -> Observed {
        let mut observed = nothing();
        let templates = if gives { json!([{"metadata": {"name": "data"}}]) } else { json!([]) };
        let set = json!({"spec": {
            "replicas": pods.len(), "serviceName": "s", "selector": {}, "template": {}, "volumeClaimTemplates": templates,
        }});
        observed.stateful_set = Some(Arc::new(serde_json::from_value(set).unwrap()));
        for (letter, ordinal) in pods.chars().zip(0..) {
            let engine = match letter.to_ascii_lowercase() {
                'f' => "files",
                'd' => "postgres",
                'x' => continue,
                _ => "",
            };
            let mut pod = pod(ordinal, true, "");
            if letter.is_ascii_uppercase() {
                let volume = json!({"name": "data", "persistentVolumeClaim": {"claimName": "data-mqtt"}});
                Arc::make_mut(&mut pod).spec.as_mut().unwrap().volumes =
                    Some(vec![serde_json::from_value(volume).unwrap()]);
            }
            observed.pods.push((ordinal, pod));
            if !engine.is_empty() {
                observed.nodes.insert(format!("mqtt-{ordinal}"), Node { engine: engine.to_owned(), ..healthy_node() });
            }
        }
        observed
    }

    fn told(in_database: &[i32]) -> ClusterRecord {
        let database = valid(IN_DATABASE).spec.storage;
        ClusterRecord { in_database: in_database.iter().copied().collect(), database, ..record() }
    }

    #[test]
    fn what_brokers_say_of_their_place_goes_before_what_they_were_told() {
        let found = |spec: &str, observed: &Observed, told: &ClusterRecord| {
            let Places { in_database, to_move } = Places::find(&valid(spec), observed, Some(told));
            (in_database.into_iter().collect::<Vec<_>>(), to_move.into_iter().collect::<Vec<_>>())
        };
        assert_eq!(found(IN_DATABASE, &world("FD-", true), &told(&[0, 2])), (vec![1, 2], vec![0]));
        assert_eq!(found(ON_VOLUMES, &world("FD-", true), &told(&[0, 2])), (vec![1, 2], vec![1, 2]));
        // Silent ones with a volume have not moved, and new ones begin where all are to be.
        assert_eq!(found(IN_DATABASE, &world("F--", true), &record()), (vec![], vec![0, 1, 2]));
        assert_eq!(found(IN_DATABASE, &world("---", false), &record()), (vec![0, 1, 2], vec![]));
        let mut observed = Observed { stateful_set: None, ..world("F-x", true) };
        let claim: k8s_openapi::api::core::v1::PersistentVolumeClaim = serde_json::from_value(json!({})).unwrap();
        observed.claims = vec![(0, Arc::new(claim.clone())), (1, Arc::new(claim))];
        assert_eq!(found(IN_DATABASE, &observed, &record()), (vec![2], vec![0, 1]));
        assert_eq!(found(ON_VOLUMES, &observed, &record()), (vec![], vec![]));
        // One that ends says nothing of its successor.
        let mut observed = world("FFF", true);
        let ending = Arc::make_mut(&mut observed.pods[0].1);
        ending.metadata.deletion_timestamp = serde_json::from_value(json!("2026-03-01T12:00:00Z")).unwrap();
        assert_eq!(found(IN_DATABASE, &observed, &told(&[0])), (vec![0], vec![1, 2]));
    }

    #[test]
    fn a_new_broker_behind_a_pod_without_a_volume_begins_in_the_database() {
        let is_last_in_database = |observed: &Observed, in_database: &[i32]| {
            Places::find(&valid(ON_VOLUMES), observed, Some(&told(in_database))).in_database.contains(&3)
        };
        assert!(is_last_in_database(&world("Fddx", true), &[1, 2]));
        assert!(is_last_in_database(&world("ddd-", false), &[0, 1, 2]));
        assert!(!is_last_in_database(&world("FDDx", true), &[1, 2]), "Kubernetes makes it with a volume");
        assert!(!is_last_in_database(&world("FFFxd", true), &[4]), "it is the one that moves");
        let with_claim = Observed { claims: vec![(3, Arc::default())], ..world("Fddx", true) };
        assert!(!is_last_in_database(&with_claim, &[1, 2]), "its claim may have data");
    }

    #[test]
    fn a_move_that_was_stopped_resumes_where_each_broker_was() {
        let mut observed = world("", true);
        observed.claims = (0..5).map(|ordinal| (ordinal, Arc::default())).collect();
        for replicas in ["replicas: 0", "replicas: 3"] {
            let broker = valid(&IN_DATABASE.replace("replicas: 3", replicas));
            let places = Places::find(&broker, &observed, Some(&told(&[0, 1, 2])));
            assert_eq!(places, Places { in_database: [0, 1, 2].into(), to_move: [3, 4].into() }, "{replicas}");
        }
    }

    #[test]
    fn pods_get_volumes_as_long_as_a_broker_needs_one() {
        // (what, spec, pods, whether the StatefulSet gives volumes, whether it is to)
        let rows = [
            ("nobody moves", ON_VOLUMES, "FFF", true, true),
            ("nor here", IN_DATABASE, "ddd", false, false),
            ("two are still on volumes", IN_DATABASE, "DFF", true, true),
            ("all have moved", IN_DATABASE, "DDD", true, false),
            ("but one starts", IN_DATABASE, "DDx", true, true),
            ("to volumes", ON_VOLUMES, "ddd", false, true),
            ("one is gone, which Kubernetes would not make", ON_VOLUMES, "dxd", true, false),
            ("one that moves is made", ON_VOLUMES, "Fdd", true, true),
            ("not while one is gone", ON_VOLUMES, "ddx", false, false),
            ("one on a volume got none", ON_VOLUMES, "fdd", false, true),
        ];
        for (what, spec, pods, gives, wanted) in rows {
            let (broker, observed) = (valid(spec), world(pods, gives));
            let record = told(&[0, 1, 2]);
            let needs = Places::find(&broker, &observed, Some(&record)).need_volumes(&broker, &observed, 3);
            assert_eq!(needs, wanted, "{what}");
        }
    }

    #[test]
    fn a_stateful_set_that_was_deleted_for_giving_volumes_is_not_made_with_them_again() {
        let (broker, mut observed) = (valid(IN_DATABASE), world("Fdx", true));
        for stateful_set in [observed.stateful_set.clone(), None] {
            observed.stateful_set = stateful_set;
            assert!(!Places::find(&broker, &observed, Some(&told(&[1, 2]))).need_volumes(&broker, &observed, 3));
        }
    }
}
