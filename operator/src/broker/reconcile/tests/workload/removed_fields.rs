//! Resources that were stored with a removed field.

use super::{stopped_roll::with_whole_pods, *};
use crate::broker::stored::Stored;

const BROKER: &str = "/apis/mqttbroker.dev/v1alpha1/namespaces/ns/mqttbrokers/mqtt";
const TODAY: &str = "{listeners: [{name: mqtt, type: mqtt}, {name: mqtts, type: mqtts, tls: {secretName: a}}], limits: {lingerMs: 100}}";

#[tokio::test]
async fn the_pods_stay_as_they_are_and_the_status_names_what_to_write() {
    let mut stage = with_whole_pods("{}").await;
    stage.make(
        "ns/secrets/a",
        "Secret",
        json!({"type": "kubernetes.io/tls", "data": {"tls.crt": "YQ==", "tls.key": "YQ=="}}),
    );
    change(&mut stage, TODAY).await;
    (0..3).for_each(|ordinal| stopped_roll::make_pod(&stage, ordinal, true));
    settle(&mut stage).await;
    stage.server.take_requests();

    for (patch, words) in [
        ("{listeners: {mqtts: {}}, tls: {secretName: a}}", "spec.listeners must be a list: in place of"),
        ("{listeners: [{name: mqtt, type: mqtt}], tls: {secretName: a}}", r#"write `tls: {"secretName":"a"}` in each"#),
        ("{limits: {lingerMs: null, linger_ms: 100}}", "spec.limits.linger_ms has been removed: write `lingerMs: 100`"),
        (
            "{sessions: {dropForOtherReceivers: true}}",
            "spec.sessions.dropForOtherReceivers has been removed: delete it",
        ),
        ("{config: {sessions: {drop_for_other_receivers: true}}}", "drop_for_other_receivers has been removed"),
    ] {
        let mut resource = json!(*stage.broker);
        crate::fixtures::merge(&mut resource["spec"], &serde_yaml::from_str(patch).unwrap());
        let Ok(Stored::Unreadable(stored)) = serde_json::from_str(&resource.to_string()) else {
            panic!("{patch} was read")
        };
        stage.writers.sync(&stage.server);
        tell_unreadable(&stored, &stage.context).await.unwrap();
        assert_eq!(written(&stage), [""; 0], "{patch}");
        let status = stage.server.get(BROKER).unwrap()["status"].take();
        let degraded = status["conditions"].as_array().unwrap().iter().find(|one| one["type"] == "Degraded").unwrap();
        assert!(degraded["status"] == "True" && degraded["message"].as_str().unwrap().contains(words), "{degraded}");
    }

    settle(&mut stage).await;
    assert_eq!(written(&stage), [""; 0], "the corrected resource replaces no pod");
}
