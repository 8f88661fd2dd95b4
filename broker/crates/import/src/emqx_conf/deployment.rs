//! What an `EMQX` resource says about its pods, their volumes and the Service of its listeners.

use serde_json::{Value, json};

use super::Emqx;
use super::container::place_of;
use crate::effects::Effect::{self, Tuning};
use crate::effects::{Table, lookup};

/// The fields of a Service that an `MqttBroker` has too.
const OF_SERVICE: &str = "type externalTrafficPolicy ipFamilies ipFamilyPolicy loadBalancerClass loadBalancerIP loadBalancerSourceRanges \
    sessionAffinity trafficDistribution";

/// The fields of the resource and of its pods that are not carried over. Those without a row can be set in `podTemplate`.
const FIELDS: &Table = &[
    (
        "image imagePullPolicy imagePullSecrets clusterDomain revisionHistoryLimit updateStrategy command args ports lifecycle \
         livenessProbe readinessProbe startupProbe podSecurityContext containerSecurityContext serviceAccountName minAvailable \
         maxUnavailable",
        Tuning("the operator chooses that for the brokers"),
    ),
    ("bootstrapAPIKeys dashboardServiceTemplate", Tuning("the broker has its own console and admin API")),
];
const OF_PODS: Effect = Tuning("if the brokers' pods need it too, write it into podTemplate");

/// The `spec` of an `EMQX` resource, and the text of its file.
pub(super) struct Resource {
    pub spec: Value,
    pub text: String,
}

/// Adds the sizes and the Service to the `spec` of the broker, and names the other fields.
pub(super) fn translate(Resource { spec: mut original, text }: Resource, spec: &mut Value, emqx: &mut Emqx<'_>) {
    let place = |key: &str| place_of(key, &text, &emqx.wanted.file);
    if emqx.translation.writes_folder() {
        let what = "gives only its configuration: pods, volumes and Services need Kubernetes";
        return emqx.translation.note(&place("spec"), what);
    }
    let mut cores = take(&mut take(&mut original, "coreTemplate"), "spec");
    let replicants = take(&mut original, "replicantTemplate")["spec"]["replicas"].as_u64().unwrap_or(0);
    let replicas = take(&mut cores, "replicas").as_u64().map(|cores| cores.saturating_add(replicants));
    if replicants > 0 {
        let what = "adds its replicas to the brokers, which all have the sizes of the core nodes";
        emqx.translation.note(&place("replicantTemplate"), what);
    }
    if replicas.is_some_and(|replicas| replicas < 3) {
        emqx.translation.note(&place("replicas"), "is below three, so clients are refused while a broker is away");
    }
    spec["replicas"] = json!(replicas);
    let resources = take(&mut cores, "resources");
    for kind in ["limits", "requests"] {
        for (name, amount) in resources[kind].as_object().into_iter().flatten() {
            spec["resources"][kind][name] = quantity(amount);
        }
    }
    for claim in ["volumeClaimTemplates", "persistentVolumeClaimSpec"].map(|key| take(&mut cores, key)) {
        if claim.is_object() {
            let size = quantity(&claim["resources"]["requests"]["storage"]);
            spec["persistence"] = json!({ "size": size, "storageClassName": claim["storageClassName"] });
        }
    }
    service(&take(&mut original, "listenersServiceTemplate"), spec);

    let fields = [&original, &cores].into_iter().filter_map(Value::as_object).flat_map(|fields| fields.keys());
    // `container` has read these.
    for key in fields.filter(|key| !["config", "bootstrapConfig", "env", "envFrom"].contains(&key.as_str())) {
        lookup(FIELDS, key, |_| false).unwrap_or(OF_PODS).tell(&place(key), &mut emqx.translation);
    }
}

fn service(template: &Value, spec: &mut Value) {
    if template["enabled"] == false {
        return;
    }
    let (metadata, original) = (&template["metadata"], &template["spec"]);
    spec["service"] = json!({ "annotations": metadata["annotations"], "labels": metadata["labels"] });
    OF_SERVICE.split(' ').for_each(|key| spec["service"][key] = original[key].clone());
    let ports = original["ports"].as_array().into_iter().flatten();
    for listener in spec["listeners"].as_array_mut().into_iter().flatten().filter(|one| one["service"].is_null()) {
        let leads_here = |port: &&Value| *port.get("targetPort").unwrap_or(&port["port"]) == listener["port"];
        if let Some(port) = ports.clone().find(leads_here) {
            (listener["port"], listener["nodePort"]) = (port["port"].clone(), port["nodePort"].clone());
        }
    }
}

fn take(object: &mut Value, key: &str) -> Value {
    object.as_object_mut().and_then(|fields| fields.remove(key)).unwrap_or_default()
}

/// YAML may have a quantity as a number, such as `cpu: 0.5`.
fn quantity(amount: &Value) -> Value {
    if amount.is_number() { json!(amount.to_string()) } else { amount.clone() }
}
