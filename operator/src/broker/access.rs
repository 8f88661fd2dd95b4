//! The part of the last applied spec that the files of `MqttUser`s are made from. With it, users follow their resources while the
//! `MqttBroker` can't be carried out. It is a part of the cluster's record. Pure.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::{
    broker::{
        auth_needs::AuthNeeds,
        cluster_record::ClusterRecord,
        observe::Observed,
        validate::{ValidBroker, validate},
    },
    resources::{MqttBroker, MqttBrokerSpec},
};

/// What to store for a spec that is applied. One that ends all `MqttUser`s counts only when no pod reads their files any more, and
/// when it is no longer on trial, since a rollback brings such pods back.
pub(crate) fn to_store(spec: &MqttBrokerSpec, stored: Option<Value>, is_on_trial: bool, observed: &Observed) -> Value {
    stored
        .filter(|_| is_on_trial && !spec.auth.makes_users() || outlives_users(spec, observed))
        .unwrap_or_else(|| part_of(spec))
}

/// Whether old pods still read the files of `MqttUser`s, although the spec has none.
pub(crate) fn outlives_users(spec: &MqttBrokerSpec, observed: &Observed) -> bool {
    !spec.auth.makes_users() && AuthNeeds::of(observed).acls
}

/// The resource with the stored part as its spec. An operator of 0.6 has stored none, so then it is that part of the `written` spec.
pub(crate) fn last_applied(
    broker: &MqttBroker,
    written: Option<&MqttBrokerSpec>,
    record: &ClusterRecord,
) -> Option<ValidBroker> {
    let part = record.access.clone().or_else(|| written.map(part_of))?;
    let spec = serde_json::from_value(part).ok()?;
    let valid = validate(&Arc::new(MqttBroker { metadata: broker.metadata.clone(), spec, status: None })).ok()?;
    (valid.uid == record.resource).then_some(valid)
}

fn part_of(spec: &MqttBrokerSpec) -> Value {
    json!({
        "auth": spec.auth,
        "listeners": spec.listeners,
        "service": spec.service,
        "inheritedMetadata": spec.inherited_metadata,
        "persistence": { "deletionPolicy": spec.persistence.deletion_policy },
    })
}
