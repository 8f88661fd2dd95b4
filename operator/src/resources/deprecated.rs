//! The fields of release 0.1 that have another form now: `listeners` as an object, `tls`, and `limits` in snake_case.
//!
//! They are translated when a resource is read, and the stored resource keeps its form. Deliberately absent: the objects that this
//! release has left in a Kubernetes cluster (`legacy`).

use serde::Deserialize;
use serde_json::{Map, Value, json};

/// The keys of `listeners` as an object.
pub(super) const LISTENER_KEYS: [&str; 5] = ["mqtt", "mqtts", "ws", "wss", "service"];

/// The keys of `limits`, each with its successor.
pub(super) const LIMITS: [(&str, &str); 15] = [
    ("packet_bytes_max", "packetBytesMax"),
    ("receive_maximum", "receiveMaximum"),
    ("in_flight_max", "inFlightMax"),
    ("waiting_items_max", "waitingItemsMax"),
    ("waiting_bytes_max", "waitingBytesMax"),
    ("output_bytes_max", "outputBytesMax"),
    ("subscriptions_max", "subscriptionsMax"),
    ("awaited_max", "awaitedMax"),
    ("topic_aliases_max", "topicAliasesMax"),
    ("keep_alive_seconds_max", "keepAliveSecondsMax"),
    ("connections_max", "connectionsMax"),
    ("connect_ms", "connectMs"),
    ("linger_ms", "lingerMs"),
    ("congestion_ms", "congestionMs"),
    ("peer_batches_max", "peerBatchesMax"),
];

/// `packet_bytes_max` went up to 256 MiB, but brokers of 0.2 do not start with more than this.
const PACKET_BYTES_MAX: i64 = 16 << 20;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Listeners {
    mqtt: Option<Listener>,
    mqtts: Option<Listener>,
    ws: Option<Listener>,
    wss: Option<Listener>,
    service: Option<Service>,
}

#[derive(Default, Deserialize)]
struct Listener {
    enabled: Option<bool>,
    port: Option<i32>,
}

#[derive(Deserialize)]
struct Service {
    #[serde(rename = "type")]
    type_: Option<String>,
    #[serde(default)]
    annotations: Map<String, Value>,
}

/// Rewrites the deprecated fields of a `spec`. Where a field and its successor are both set, the successor takes precedence.
pub(crate) fn translate(spec: &mut Value) -> Result<(), serde_json::Error> {
    let Some(spec) = spec.as_object_mut() else { return Ok(()) };
    if let Some(limits) = spec.get_mut("limits").and_then(Value::as_object_mut) {
        translate_limits(limits);
    }
    let Some(object) = spec.get("listeners").filter(|listeners| listeners.is_object()) else { return Ok(()) };
    let Listeners { mqtt, mqtts, ws, wss, service } = Listeners::deserialize(object)?;
    let tls = spec.get("tls");
    let by_type = [
        ("mqtt", mqtt.or(Some(Listener::default())), None),
        ("mqtts", mqtts, tls),
        ("ws", ws, None),
        ("wss", wss, tls),
    ];
    let list = by_type.into_iter().filter_map(|(type_, listener, tls)| {
        let listener = listener.filter(|listener| listener.enabled != Some(false))?;
        Some(json!({ "name": type_, "type": type_, "port": listener.port, "tls": tls }))
    });
    let list = list.collect();
    spec.insert("listeners".to_owned(), list);
    if let (Some(service), Value::Object(successor)) = (service, spec.entry("service").or_insert(json!({}))) {
        translate_service(service, successor);
    }
    Ok(())
}

fn translate_limits(limits: &mut Map<String, Value>) {
    if let Some(bytes) = limits.get_mut("packet_bytes_max").filter(|bytes| bytes.as_i64() > Some(PACKET_BYTES_MAX)) {
        *bytes = json!(PACKET_BYTES_MAX);
    }
    for (key, successor) in LIMITS {
        if let Some(value) = limits.remove(key) {
            limits.entry(successor).or_insert(value);
        }
    }
}

fn translate_service(service: Service, successor: &mut Map<String, Value>) {
    // The API server sets this default in every resource, so it is no choice of the user.
    if let Some(type_) = service.type_.filter(|_| successor.get("type").is_none_or(|type_| type_ == "ClusterIP")) {
        successor.insert("type".to_owned(), type_.into());
    }
    if let Value::Object(annotations) = successor.entry("annotations").or_insert(json!({})) {
        for (key, value) in service.annotations {
            annotations.entry(key).or_insert(value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resources::MqttBrokerSpec;

    fn read(yaml: &str) -> Result<MqttBrokerSpec, serde_json::Error> {
        let mut spec: Value = serde_yaml::from_str(yaml).unwrap();
        translate(&mut spec)?;
        serde_json::from_value(spec)
    }

    #[test]
    fn each_deprecated_field_means_what_its_successor_means() {
        let rows = [
            ("{listeners: {}}", "{}"),
            ("{tls: {secretName: unused}}", "{}"),
            (
                "{listeners: {mqtt: {enabled: true, port: 1}, service: {type: ClusterIP}}}",
                "{listeners: [{name: mqtt, type: mqtt, port: 1}]}",
            ),
            (
                "{listeners: {mqtt: {enabled: false, port: 1}, wss: {port: 443}, ws: {}, mqtts: {}}, tls: {secretName: a}}",
                "{listeners: [{name: mqtts, type: mqtts, tls: {secretName: a}}, {name: ws, type: ws},
                              {name: wss, type: wss, port: 443, tls: {secretName: a}}]}",
            ),
            (
                "{listeners: {service: {type: NodePort, annotations: {a: b, c: d}}}, service: {type: ClusterIP, annotations: {c: e}}}",
                "{service: {type: NodePort, annotations: {a: b, c: e}}}",
            ),
            ("{listeners: {service: {type: ClusterIP}}, service: {type: NodePort}}", "{service: {type: NodePort}}"),
            ("{limits: {packet_bytes_max: 268435455}}", "{limits: {packetBytesMax: 16777216}}"),
            ("{limits: {linger_ms: 100, lingerMs: 200}}", "{limits: {lingerMs: 200}}"),
        ];
        for (deprecated, current) in rows {
            assert_eq!(read(deprecated).unwrap(), serde_yaml::from_str(current).unwrap(), "{deprecated}");
        }
    }

    #[test]
    fn every_limit_reaches_the_brokers_under_its_name() {
        for (key, _) in LIMITS {
            let limits = read(&format!("{{limits: {{{key}: 2000}}}}")).unwrap().limits;
            assert_eq!(limits.set().collect::<Vec<_>>(), [(key, 2000)]);
        }
    }

    #[test]
    fn a_listener_without_its_dash_is_not_taken_for_the_object() {
        let error = read("{listeners: {name: a, type: ws}}").unwrap_err().to_string();
        assert!(error.starts_with("unknown field `name`"), "{error}");
    }
}
