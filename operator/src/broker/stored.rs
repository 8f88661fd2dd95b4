//! An `MqttBroker` as the API server holds it. This operator may be unable to read it: the schema of a newer version allows other
//! values, that of an older one had fields that are removed, and `spec.config` may be nested deeper than a JSON parser follows.
//!
//! Reading never fails, so that one such resource does not end the watch on all others. Deliberately absent: what is done about a
//! resource that can't be read (see `reconcile`).

use std::{borrow::Cow, collections::BTreeMap, sync::Arc};

use k8s_openapi::{
    NamespaceResourceScope,
    apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, Time},
};
use kube::Resource;
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json, value::RawValue};

use crate::resources::{MqttBroker, MqttBrokerSpec, removed};

/// A resource that was read, or why it can't be.
#[derive(Clone, Debug)]
pub(crate) enum Stored {
    /// It was read.
    Readable(Arc<MqttBroker>),
    /// It can't be read.
    Unreadable(Arc<Unreadable>),
}

/// What is known of a resource that can't be read.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unreadable {
    /// Its identity.
    pub metadata: ObjectMeta,
    /// What its status says.
    pub conditions: Vec<Condition>,
    /// The field, what is wrong with it, and the remedy.
    pub why: String,
}

impl<'de> Deserialize<'de> for Stored {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // The text is only scanned for its end, which takes no recursion.
        let text = Box::<RawValue>::deserialize(deserializer)?;
        Ok(match read(text.get()) {
            Ok(broker) => Self::Readable(Arc::new(broker)),
            Err(why) => Self::Unreadable(Arc::new(Unreadable::read(text.get(), why))),
        })
    }
}

/// The resource, or why it can't be read. Parsing alone would ignore a removed field.
fn read(text: &str) -> Result<MqttBroker, String> {
    let explain = |error| {
        let spec = serde_json::from_str::<Parts<'_>>(text).unwrap_or_default().spec;
        spec.and_then(|spec| fault(spec.get())).unwrap_or_else(|| in_words("the resource", &error))
    };
    let resource: Value = serde_json::from_str(text).map_err(explain)?;
    match removed::steps(&resource["spec"]) {
        Some(steps) => Err(steps),
        None => serde_json::from_value(resource).map_err(explain),
    }
}

impl Unreadable {
    fn read(text: &str, why: String) -> Self {
        let parts: Parts<'_> = serde_json::from_str(text).unwrap_or_default();
        let identity = parts.metadata;
        let conditions = parts.status.and_then(|status| serde_json::from_str::<StatusConditions>(status.get()).ok());
        Self {
            metadata: ObjectMeta {
                name: Some(identity.name),
                namespace: identity.namespace,
                uid: identity.uid,
                resource_version: identity.resource_version,
                generation: identity.generation,
                creation_timestamp: identity.creation_timestamp,
                deletion_timestamp: identity.deletion_timestamp,
                annotations: identity.annotations,
                ..ObjectMeta::default()
            },
            conditions: conditions.unwrap_or_default().conditions,
            why,
        }
    }
}

/// The parts of a resource; what is not named here is skipped, however deep it is.
#[derive(Default, Deserialize)]
struct Parts<'a> {
    #[serde(default)]
    metadata: Identity,
    #[serde(borrow)]
    spec: Option<&'a RawValue>,
    #[serde(borrow)]
    status: Option<&'a RawValue>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Identity {
    #[serde(default)]
    name: String,
    namespace: Option<String>,
    uid: Option<String>,
    resource_version: Option<String>,
    generation: Option<i64>,
    creation_timestamp: Option<Time>,
    deletion_timestamp: Option<Time>,
    annotations: Option<BTreeMap<String, String>>,
}

#[derive(Default, Deserialize)]
struct StatusConditions {
    #[serde(default)]
    conditions: Vec<Condition>,
}

/// The first field of a spec that can't be read, with the reason. Every field has a default, so each can be tried alone.
fn fault(spec: &str) -> Option<String> {
    let fields: BTreeMap<Cow<'_, str>, &RawValue> = serde_json::from_str(spec).ok()?;
    fields.iter().find_map(|(name, text)| {
        let field = format!("spec.{name}");
        let value: Value = match serde_json::from_str(text.get()) {
            Ok(value) => value,
            Err(error) => return Some(in_words(&field, &error)),
        };
        let read = serde_json::from_value::<MqttBrokerSpec>(json!({ name.as_ref(): value }));
        read.err().map(|error| in_words(&field, &error))
    })
}

fn in_words(what: &str, error: &serde_json::Error) -> String {
    let error = error.to_string();
    if error.contains("recursion limit") {
        return format!("{what} is nested too deep to be read: write it with fewer levels");
    }
    let error = error.split(" at line ").next().unwrap_or_default();
    format!("{what} can't be read by this version of the operator ({error}): correct it, or upgrade the operator")
}

impl Resource for Stored {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind(_: &()) -> Cow<'_, str> {
        MqttBroker::kind(&())
    }

    fn group(_: &()) -> Cow<'_, str> {
        MqttBroker::group(&())
    }

    fn version(_: &()) -> Cow<'_, str> {
        MqttBroker::version(&())
    }

    fn plural(_: &()) -> Cow<'_, str> {
        MqttBroker::plural(&())
    }

    fn meta(&self) -> &ObjectMeta {
        match self {
            Self::Readable(broker) => &broker.metadata,
            Self::Unreadable(unreadable) => &unreadable.metadata,
        }
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        match self {
            Self::Readable(broker) => &mut Arc::make_mut(broker).metadata,
            Self::Unreadable(unreadable) => &mut Arc::make_mut(unreadable).metadata,
        }
    }
}

#[cfg(test)]
mod tests {
    use kube::{ResourceExt, api::ObjectList, core::WatchEvent};

    use super::*;

    fn resource(name: &str, spec: &str) -> String {
        let fields = "\"generation\":3,\"namespace\":\"ns\",\"uid\":\"u\",\"resourceVersion\":\"7\"";
        format!(
            r#"{{"apiVersion":"mqttbroker.dev/v1alpha1","kind":"MqttBroker","metadata":{{"name":"{name}",{fields}}},"spec":{spec},"status":{{"conditions":[]}}}}"#
        )
    }

    /// What a list and a watch make of it.
    fn read(spec: &str) -> [Stored; 2] {
        let list = format!(
            r#"{{"apiVersion":"v1","kind":"List","metadata":{{}},"items":[{},{}]}}"#,
            resource("odd", spec),
            resource("good", "{}")
        );
        let mut list: ObjectList<Stored> = serde_json::from_str(&list).unwrap();
        assert!(matches!(&list.items[1], Stored::Readable(broker) if broker.name_any() == "good"));
        let event = format!(r#"{{"type":"ADDED","object":{}}}"#, resource("odd", spec));
        let WatchEvent::Added(watched) = serde_json::from_str(&event).unwrap() else { panic!("another event") };
        [list.items.remove(0), watched]
    }

    #[test]
    fn a_resource_that_cannot_be_read_is_known_by_name_and_fault_and_spoils_no_other() {
        let deep = format!(r#"{{"config":{}1{}}}"#, r#"{"a":"#.repeat(5_000), "}".repeat(5_000));
        let rows = [
            (deep.as_str(), "spec.config is nested too deep to be read: write it with fewer levels"),
            (
                r#"{"replicas":3,"imagePullPolicy":"Sometimes"}"#,
                "spec.imagePullPolicy can't be read by this version of the operator (unknown variant `Sometimes`, expected one of `Always`, `IfNotPresent`, `Never`): correct it, or upgrade the operator",
            ),
            (
                r#"{"limits":{"linger_ms":100},"sessions":{"dropForOtherReceivers":false},"tls":{"secretName":"a"}}"#,
                "spec.tls has been removed: write `tls: {\"secretName\":\"a\"}` in each element of listeners that has the type mqtts or wss; \
                 spec.sessions.dropForOtherReceivers has been removed: delete it, since it had no effect; \
                 spec.limits.linger_ms has been removed: write `lingerMs: 100` instead",
            ),
        ];
        for (spec, why) in rows {
            for stored in read(spec) {
                let Stored::Unreadable(unreadable) = &stored else { panic!("it was read: {why}") };
                assert_eq!(unreadable.why, why);
                assert_eq!((stored.name_any().as_str(), stored.resource_version().as_deref()), ("odd", Some("7")));
                assert_eq!(stored.meta().generation, Some(3));
            }
        }
    }
}
