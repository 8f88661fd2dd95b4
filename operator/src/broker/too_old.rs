//! Recognizes a cluster that this operator does not run, because its cluster version is from before release 0.8. Pure.
//!
//! Its brokers may refuse today's files, and newer brokers do not join them. So nothing is made for it until it is stopped and has a new
//! image, whose brokers raise the cluster version when they start. Deliberately absent: a roll to 0.8, which that release's operator does.

use std::collections::BTreeSet;

use kube::ResourceExt;
use mqtt_admin_api::cluster::CLUSTER_VERSION_MIN;

use crate::{
    broker::{cluster_record::ClusterRecord, image, names::BROKER_LABEL, observe::Observed, plan::version},
    resources::{MqttBroker, MqttBrokerStatus},
    settings::Settings,
};

/// The reason in the conditions of such a cluster, and of the resources that name it.
pub(crate) const BROKERS_TOO_OLD: &str = "BrokersTooOld";
/// The key of a cluster record under which earlier operators kept the pods of release 0.1.
const LEGACY_PODS: &str = "legacy-pods";

/// A cluster that is too old.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TooOld {
    /// No newer broker opens its data.
    FirstRelease,
    /// It has this cluster version.
    ClusterVersion(u32),
}

impl TooOld {
    /// Judges by what the brokers say, or else by what was last known of them.
    pub(crate) fn find(broker: &MqttBroker, observed: &Observed) -> Option<Self> {
        let record = observed.record().unwrap_or_default();
        if observed.stateful_set.is_none() && observed.claims.is_empty() && record.in_database.is_empty() {
            return None;
        }
        if is_first_release(observed) {
            return Some(Self::FirstRelease);
        }
        // A new image may turn out to be old too. Then the plan notes that in the record first, so that it outlasts the brokers' silence.
        if record.history.cluster_version >= CLUSTER_VERSION_MIN {
            return None;
        }
        let told = observed.known_cluster().ok().map(|cluster| cluster.cluster_version);
        let version = told.or_else(|| last_known(&record, broker.status.as_ref()))?;
        (version < CLUSTER_VERSION_MIN).then_some(Self::ClusterVersion(version))
    }

    /// Whether all its brokers have ended, and the resource names an image that they have not run.
    pub(crate) fn can_be_raised(self, broker: &MqttBroker, observed: &Observed, settings: &Settings) -> bool {
        let record = observed.record().unwrap_or_default();
        let (wanted, _) = version::decide(&broker.spec, observed, &record, &settings.broker_image);
        let has_run = match record.history.latest_image() {
            Some(_) => record.history.cluster_version_max(&wanted).is_some_and(|max| max <= CLUSTER_VERSION_MIN),
            None => observed.stateful_set.as_deref().and_then(image::of_stateful_set) == Some(&wanted),
        };
        self != Self::FirstRelease && is_stopped(observed) && version::names_image(&broker.spec) && !has_run
    }

    /// What a person can do.
    pub(crate) fn advice(self, broker: &MqttBroker, observed: &Observed, settings: &Settings) -> String {
        let Self::ClusterVersion(version) = self else {
            return "the brokers are of release 0.1, whose data no newer broker opens, so only replicas: 0 is obeyed: stop them, turn \
                    their data into a backup with e2e/releases/export-0.1, and restore that into a new MqttBroker"
                .to_owned();
        };
        let lack = format!("the cluster has version {version}, and this operator needs {CLUSTER_VERSION_MIN}");
        let start = format!(
            "name a new image such as {} and raise replicas: its brokers migrate the data when all have started",
            settings.broker_image
        );
        if is_stopped(observed) {
            let (name, namespace) = (broker.name_any(), broker.namespace().unwrap_or_default());
            return format!(
                "{lack}, so it stays stopped. Either {start}. Or raise replicas and start the old brokers again with `kubectl scale \
                 statefulset/{name} -n {namespace} --replicas=NUMBER`"
            );
        }
        format!(
            "{lack}, so it is left as it is and only replicas: 0 is obeyed. Either {}. Or take a backup and set replicas to 0, and when \
             all pods have ended, {start}",
            way_without_stop(version, observed)
        )
    }
}

/// The cluster version for the record of a cluster that is not left alone, while no broker tells it. An old cluster gets this far only
/// to be raised. That may happen at any moment from now on, so no rollback must bring its old image back.
pub(crate) fn presumed_version(record: &ClusterRecord, status: Option<&MqttBrokerStatus>) -> u32 {
    last_known(record, status).map_or(0, |version| version.max(CLUSTER_VERSION_MIN))
}

/// Whether the brokers are of release 0.1, whose operator did not label its objects with the resource's name.
pub(crate) fn is_first_release(observed: &Observed) -> bool {
    let record = observed.cluster_record.as_ref().and_then(|secret| secret.data.as_ref()?.get(LEGACY_PODS));
    record.is_some_and(|pods| !pods.0.is_empty())
        || observed.stateful_set.as_ref().is_some_and(|set| !set.labels().contains_key(BROKER_LABEL))
}

/// How a cluster of this `version` gets one that this operator runs while it serves.
fn way_without_stop(version: u32, observed: &Observed) -> &'static str {
    if version + 1 < CLUSTER_VERSION_MIN {
        return "roll the brokers to 0.7 and then to 0.8, each time with the operator of that release, finalize each upgrade, and \
                upgrade the operator again";
    }
    // A broker tells only what it supports itself.
    let is_supported = observed.known_cluster().is_ok_and(|cluster| cluster.cluster_version_max >= CLUSTER_VERSION_MIN);
    let images: BTreeSet<_> =
        observed.pods.iter().map(|(_, pod)| image::of_pod(pod, observed.stateful_set.as_deref())).collect();
    if is_supported && images.len() == 1 {
        "run `kubectl mqtt finalize`, since all brokers support a newer version"
    } else {
        "install the operator of 0.8, roll the brokers to 0.8 and finalize, and upgrade the operator again"
    }
}

/// Early operators kept the cluster version only in the status. That of 0.2 told just the release of its brokers, which had version 2.
fn last_known(record: &ClusterRecord, status: Option<&MqttBrokerStatus>) -> Option<u32> {
    let of_status = || u32::try_from(status?.cluster_version.or(status?.version.as_ref().and(Some(2)))?).ok();
    Some(record.history.cluster_version).filter(|version| *version > 0).or_else(of_status)
}

fn is_stopped(observed: &Observed) -> bool {
    observed.pods.is_empty() && observed.missing_pods().is_empty()
}
