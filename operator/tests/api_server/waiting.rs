//! The status that the API server gives a resource which no operator has seen, and Helm's wait for it.

use serde_json::json;

use crate::{has_status, resource, server::Server};

#[test]
#[ignore = "e2e/soak api-server"]
fn helm_waits_for_resources_that_no_operator_has_seen() {
    let mut server = Server::start("waiting");
    server.run(
        "kubectl apply --server-side -f crds/mqttbrokers.yaml -f crds/mqttusers.yaml
         kubectl wait --for=condition=Established crd --all
         for namespace in ns mqtt-operator; do kubectl create namespace $namespace; done",
    );
    let user = json!({
        "apiVersion": "mqttbroker.dev/v1alpha1", "kind": "MqttUser", "metadata": {"name": "ann"},
        "spec": {"brokerRef": {"name": "mqtt"}},
    });
    // Helm 3 waits for no custom resource.
    let helm_waits = !server.run("helm version --short").starts_with("v3.");
    if !helm_waits {
        eprintln!("SKIPPED: the wait of Helm, which needs Helm 4; only the default status is checked");
    }
    let install = r#"chart=$(dirname "$KUBECONFIG")/$name; mkdir -p "$chart/templates"
        printf 'apiVersion: v2\nname: %s\nversion: 1.0.0\n' $name >"$chart/Chart.yaml"
        cat >"$chart/templates/object.yaml"
        helm install $name "$chart" -n ns --wait --timeout 2s"#;
    for (name, object) in [("mqb", resource("ns", &json!({}))), ("mqu", user)] {
        let installed = server.try_run(&format!("name={name}; {install}"), &object.to_string());
        assert!(!helm_waits || installed.as_ref().is_err_and(|said| said.contains("InProgress")), "{installed:?}");
        assert_eq!(server.get(&format!("{name} -n ns"))["items"][0]["status"]["observedGeneration"], -1, "{name}");
    }

    server.start_operator();
    let further = |status: serde_json::Value| status["conditions"].as_array().unwrap()[7..].to_vec();
    let starting = further(has_status(&server, "ns"));
    assert!(starting.len() == 1 && starting[0]["type"] == "Reconciling", "{starting:?}");
    server.run("kubectl wait mqu/ann -n ns --for=condition=Ready=False --timeout=60s");
    server.run("kubectl annotate mqb/mqtt -n ns mqttbroker.dev/paused=true");
    server.run("kubectl wait mqb/mqtt -n ns --for=condition=Paused --timeout=60s");
    let paused = further(server.get("mqb/mqtt -n ns")["status"].take());
    assert!(paused.is_empty(), "a condition that is no longer true stays: {paused:?}");
}
