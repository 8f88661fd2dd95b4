//! The fields that releases have removed from the `spec` of an `MqttBroker`. Each is also under "Removed names" on its release's page in
//! `docs/src/upgrading`.
//!
//! The API server prunes a field that the definition lacks, also from a stored resource, and a listener would then lose its TLS without a
//! word. So the definition keeps these fields and refuses to set them, and the operator leaves a resource alone while it has one.

use serde_json::{Value, json};

const NO_DROPS: &str = "delete it, since a full store drops nothing and makes publishers wait (to lose old messages instead, set \
    sessions.absenceSecondsMax, or queues.messagesMax or queues.bytesMax with queues.overflow)";

/// Each field with the type that it had, and with what to do. `VALUE` stands for its value.
const FIELDS: [(&str, &str, &str); 23] = [
    ("tls", "object", "write `tls: VALUE` in each element of listeners that has the type mqtts or wss"),
    ("sessions.dropForOtherReceivers", "boolean", "delete it, since it had no effect"),
    ("config.sessions.drop_for_other_receivers", "boolean", "delete it, since it had no effect"),
    ("sessions.forgottenAfterSeconds", "integer", NO_DROPS),
    ("config.sessions.forgotten_after_seconds", "integer", NO_DROPS),
    ("queues.dropFloorPercent", "number", NO_DROPS),
    ("config.queues.drop_floor_percent", "number", NO_DROPS),
    ("config.drop_floor_percent", "number", NO_DROPS),
    ("limits.packet_bytes_max", "integer", "write `packetBytesMax: VALUE` instead, with at most 16777216"),
    ("limits.receive_maximum", "integer", "write `receiveMaximum: VALUE` instead"),
    ("limits.in_flight_max", "integer", "write `inFlightMax: VALUE` instead"),
    ("limits.waiting_items_max", "integer", "write `waitingItemsMax: VALUE` instead"),
    ("limits.waiting_bytes_max", "integer", "write `waitingBytesMax: VALUE` instead"),
    ("limits.output_bytes_max", "integer", "write `outputBytesMax: VALUE` instead"),
    ("limits.subscriptions_max", "integer", "write `subscriptionsMax: VALUE` instead"),
    ("limits.awaited_max", "integer", "write `awaitedMax: VALUE` instead"),
    ("limits.topic_aliases_max", "integer", "write `topicAliasesMax: VALUE` instead"),
    ("limits.keep_alive_seconds_max", "integer", "write `keepAliveSecondsMax: VALUE` instead"),
    ("limits.connections_max", "integer", "write `connectionsMax: VALUE` instead"),
    ("limits.connect_ms", "integer", "write `connectMs: VALUE` instead"),
    ("limits.linger_ms", "integer", "write `lingerMs: VALUE` instead"),
    ("limits.congestion_ms", "integer", "write `congestionMs: VALUE` instead"),
    ("limits.peer_batches_max", "integer", "write `peerBatchesMax: VALUE` instead"),
];

/// The refusal of `listeners` as an object. The CEL of the definition can't see that field, so the admission policy has the rule.
pub(super) const LISTENERS_AS_OBJECT: &str = "listeners must be a list: in place of `{mqtt: {port: 1883}, mqtts: {}}`, write \
    `[{name: mqtt, type: mqtt, port: 1883}, {name: mqtts, type: mqtts, tls: {secretName: NAME}}]`, and move `listeners.service` to `service`";

/// Every removed field that a `spec` has, with what to write instead; `None` if it has none.
pub(crate) fn steps(spec: &Value) -> Option<String> {
    let of_listeners = spec["listeners"].is_object().then(|| format!("spec.{LISTENERS_AS_OBJECT}"));
    let of_fields = FIELDS.iter().filter_map(|(path, _, remedy)| {
        let value = path.split('.').try_fold(spec, |above, name| above.get(name))?;
        Some(refusal(path, &remedy.replace("VALUE", &value.to_string())))
    });
    let steps: Vec<String> = of_listeners.into_iter().chain(of_fields).collect();
    (!steps.is_empty()).then(|| steps.join("; "))
}

/// Adds the fields to the schema of `spec`. A resource that was stored with one still gets its status, and can be labelled and deleted.
pub(super) fn declare(spec: &mut Value) {
    for (path, type_, remedy) in FIELDS {
        let field = path.split('.').fold(&mut *spec, property);
        if type_ != "object" {
            *field = json!({ "type": type_ });
        }
        field["description"] = json!(format!("Removed: {remedy}."));
        field["x-kubernetes-validations"] =
            json!([{ "rule": "oldSelf.hasValue()", "optionalOldSelf": true, "message": refusal(path, remedy) }]);
    }
}

/// The schema of a field. One that was not declared becomes an object that keeps all its keys.
fn property<'s>(above: &'s mut Value, name: &str) -> &'s mut Value {
    let field = &mut above["properties"][name];
    if field.is_null() {
        *field = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    }
    field
}

fn refusal(path: &str, remedy: &str) -> String {
    format!("spec.{path} has been removed: {remedy}")
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use kube::core::cel::Validator;

    use super::*;
    use crate::resources::{Limits, crds};

    fn spec_with(path: &str, type_: &str) -> Value {
        let value = match type_ {
            "object" => json!({ "secretName": "a" }),
            "integer" | "number" => json!(2000),
            _ => json!(false),
        };
        path.rsplit('.').fold(value, |value, name| json!({ name: value }))
    }

    /// What the installed definition says of the removed fields.
    fn verdict(spec: &Value, before: Option<&Value>) -> String {
        static SCHEMA: LazyLock<Value> = LazyLock::new(|| {
            // Unlike the API server, the validator of `kube` has null for an `oldSelf` that is absent.
            let text = crds().unwrap()[0].1.replace("rule: oldSelf.hasValue()", "rule: oldSelf != null");
            let mut definition: Value = serde_yaml::from_str(&text).unwrap();
            definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"].take()
        });
        let errors = Validator::new().validate(&SCHEMA, spec, before).err();
        errors.map(|errors| format!("{errors:?}")).unwrap_or_default()
    }

    #[test]
    fn the_definition_refuses_to_set_a_removed_field_and_lets_a_stored_one_stay() {
        for (path, type_, remedy) in FIELDS {
            let (spec, message) = (spec_with(path, type_), refusal(path, remedy));
            assert!(verdict(&spec, None).contains(&message), "a new resource has {path}");
            assert!(verdict(&spec, Some(&json!({}))).contains(&message), "an edit sets {path}");
            assert!(!verdict(&spec, Some(&spec)).contains(&message), "{path} holds up the status");
            assert!(!verdict(&json!({}), Some(&spec)).contains(&message), "{path} can't be deleted");
        }
    }

    #[test]
    fn the_line_to_write_sets_the_same_limit() {
        for (path, type_, _) in FIELDS {
            let Some(key) = path.strip_prefix("limits.") else { continue };
            let step = steps(&spec_with(path, type_)).unwrap();
            let limits: Limits = serde_yaml::from_str(step.split('`').nth(1).unwrap()).unwrap();
            assert_eq!(limits.set().collect::<Vec<_>>(), [(key, 2000)]);
        }
    }
}
