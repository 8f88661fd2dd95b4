//! What `kubectl wait`, Helm, Flux and Argo CD make of a status.

use std::{path::Path, process::Command};

use serde_json::Value;

use super::*;

#[test]
fn a_wait_after_scaling_ends_only_when_the_members_are_those_asked_for() {
    for (wanted, members) in [(5, 3), (3, 5)] {
        let mut situation = Situation::at_rest().waiting("Scaling");
        let hash = situation.observed.pods[0].1.annotations()[crate::broker::names::RESTART_HASH_ANNOTATION].clone();
        situation.broker.spec.replicas = wanted;
        situation.observed.pods = (0..members).map(|ordinal| (ordinal, pod(ordinal, true, &hash))).collect();
        situation.observed.cluster = Ok(healthy_cluster(members));
        assert_eq!(situation.letters(), "rAPdfch", "from {members} to {wanted}");
        let events = news(Some(&Situation::at_rest().status()), &situation.status(), Course::default());
        assert_eq!(
            events.iter().map(|event| (event.reason, event.warning)).collect::<Vec<_>>(),
            [("FailoverNotReady", false)]
        );
    }
}

#[test]
fn kstatus_waits_during_every_change_and_gives_up_where_only_the_user_can_help() {
    let rest = Situation::at_rest;
    for (situation, further) in [
        (rest(), None),
        (rest().waiting("Growing"), Some(condition::RECONCILING)),
        (rest().outcome(Outcome::Invalid(crate::broker::validate::Invalid(Vec::new()))), Some(condition::STALLED)),
        (rest().waiting(VOLUMES_LOST).silent(), Some(condition::STALLED)),
    ] {
        let status = situation.status();
        let listed: Vec<_> = status.conditions[condition::ALL.len()..].iter().map(|one| one.type_.as_str()).collect();
        assert_eq!(listed, Vec::from_iter(further));
        assert!(further.is_none_or(|type_| status.is_true(type_)));
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn argo_cd_waits_until_a_resource_is_ready() {
    let unseen = json!({"observedGeneration": -1, "conditions": []});
    for kind in ["MqttBroker", "MqttUser", "MqttBridge", "MqttBackupSchedule"] {
        assert_eq!([health(kind, 1, &Value::Null), health(kind, 1, &unseen)], ["Progressing"; 2], "{kind}");
    }

    let rest = Situation::at_rest;
    let mut paused = rest().outcome(Outcome::Paused);
    paused.broker.annotations_mut().insert(crate::resources::PAUSED_ANNOTATION.to_owned(), "true".to_owned());
    for (what, situation, generation, expected) in [
        ("at rest", rest(), 1, "Healthy"),
        ("changed", rest(), 2, "Progressing"),
        ("starting", rest().waiting("Starting").ready([false; 3]).silent(), 1, "Progressing"),
        ("growing", rest().waiting("Growing"), 1, "Progressing"),
        ("reloading", rest().reloads([CONFIG, CONFIG, "old"], &[]), 1, "Progressing"),
        ("a Secret is to come", rest().waiting("SecretMissing").missing("Secret s is missing"), 1, "Progressing"),
        ("full", rest().storage("mqtt-1", StorageState::Full, ""), 1, "Degraded"),
        ("no leader", rest().cluster(|cluster| cluster.shards.without_leader = 1).lasting(), 1, "Degraded"),
        ("paused", paused, 1, "Suspended"),
    ] {
        assert_eq!(health("MqttBroker", generation, &json!(situation.status())), expected, "{what}");
    }

    for (kind, status, reason, generation, expected) in [
        ("MqttUser", "True", "Known", 1, "Healthy"),
        ("MqttUser", "True", "Known", 2, "Progressing"),
        ("MqttUser", "False", "Spreading", 1, "Progressing"),
        ("MqttUser", "False", "BrokerMissing", 1, "Progressing"),
        ("MqttUser", "False", "UsernameTaken", 1, "Degraded"),
        ("MqttBridge", "True", "Running", 1, "Healthy"),
        ("MqttBridge", "True", "Running", 2, "Progressing"),
        ("MqttBridge", "False", "Starting", 1, "Progressing"),
        ("MqttBridge", "False", "SecretMissing", 1, "Progressing"),
        ("MqttBridge", "False", "Waiting", 1, "Degraded"),
    ] {
        let ready = json!({"type": "Ready", "status": status, "reason": reason, "message": "so it is"});
        let status = json!({"observedGeneration": 1, "conditions": [ready]});
        assert_eq!(health(kind, generation, &status), expected, "{kind} {reason}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn argo_cd_waits_for_an_autoscaler_and_a_first_backup_but_not_for_ever() {
    // (kind, condition, its status and reason, for how many minutes it has been so, health)
    for (kind, type_, status, reason, minutes, expected) in [
        ("MqttBroker", "Degraded", "True", "Unschedulable", 9, "Progressing"),
        ("MqttBroker", "Degraded", "True", "VolumeUnbound", 9, "Progressing"),
        ("MqttBroker", "Degraded", "True", "Unschedulable", 11, "Degraded"),
        ("MqttBroker", "Degraded", "True", "ImagePull", 0, "Degraded"),
        ("MqttBackupSchedule", "Ready", "True", "Scheduled", 0, "Healthy"),
        ("MqttBackupSchedule", "Ready", "True", "Suspended", 0, "Suspended"),
        ("MqttBackupSchedule", "Ready", "False", "FirstBackup", 60, "Progressing"),
        ("MqttBackupSchedule", "Ready", "False", "BackupWaits", 14, "Progressing"),
        ("MqttBackupSchedule", "Ready", "False", "BackupWaits", 16, "Degraded"),
        ("MqttBackupSchedule", "Ready", "False", "StorageLost", 16, "Degraded"),
        ("MqttBackupSchedule", "Ready", "False", "BackupFailed", 0, "Degraded"),
    ] {
        let since = crate::fixtures::now() - jiff::SignedDuration::from_mins(minutes);
        let condition =
            json!({"type": type_, "status": status, "reason": reason, "message": "so", "lastTransitionTime": since});
        let status = json!({"observedGeneration": 1, "conditions": [condition]});
        assert_eq!(health(kind, 1, &status), expected, "{reason} for {minutes} minutes");
    }
}

/// The version of Lua that Argo CD embeds.
const LUA: &str = "lua5.1";

/// Runs the example's check of a kind like Argo CD does: without the standard libraries, but for the clock of `os` on request.
fn health(kind: &str, generation: i64, status: &Value) -> String {
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../charts/mqtt-operator/examples/argocd-health.yaml");
    let example: Value = serde_yaml::from_str(&std::fs::read_to_string(example).unwrap()).unwrap();
    let check = example["data"][format!("resource.customizations.health.mqttbroker.dev_{kind}")].as_str().unwrap();
    let object = lua(&json!({"metadata": {"generation": generation}, "status": status}));
    let now = crate::fixtures::now().as_second();
    let script = format!(
        "local function require(name) return ({{os = {{date = os.date, time = function() return {now} end}}}})[name] end
         local health = setfenv(function() {check} end, {{obj = {object}, ipairs = ipairs, require = require}})()
         assert(#health.message > 0) io.write(health.status)"
    );
    let output = Command::new(LUA).args(["-e", &script]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn lua(value: &Value) -> String {
    let table = |entries: Vec<String>| format!("{{{}}}", entries.join(", "));
    match value {
        Value::Null => "nil".to_owned(),
        Value::Array(items) => table(items.iter().map(lua).collect()),
        Value::Object(fields) => table(fields.iter().map(|(key, value)| format!("{key} = {}", lua(value))).collect()),
        scalar => scalar.to_string(),
    }
}
