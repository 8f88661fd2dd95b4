//! The chart where people install it: under OpenShift's admission, for namespace admins, twice, and in an umbrella chart.

use std::{collections::BTreeSet, fs, path::Path};

use serde_json::{Value, json};

use crate::{
    resource,
    server::{Server, root},
};

#[test]
#[ignore = "e2e/soak api-server"]
fn the_chart_installs_where_people_are() {
    let mut server = Server::start("chart");
    server.aggregate_roles();
    server.run(
        "helm install mqtt-operator charts/mqtt-operator --namespace mqtt-operator --create-namespace --set enabled=true
         kubectl wait --for=condition=Established crd --all
         kubectl create namespace team",
    );
    server.start_operator();
    namespace_admins_manage_brokers_and_viewers_read_them(&server);
    owners_are_changed_with_the_rights_of_the_chart(&server);
    the_pod_is_admitted_under_a_range_of_ids(&server);
    a_release_of_the_same_name_is_upgraded_in_another_namespace(&server);
    an_umbrella_chart_holds_it_twice(&server);
    no_role_is_aggregated_beyond_what_the_values_allow(&server);
    alerts_bring_the_metrics_of_the_operator(&server);
    an_operator_outlives_its_node(&server);
}

fn namespace_admins_manage_brokers_and_viewers_read_them(server: &Server) {
    server.run("for role in view edit admin; do kubectl create rolebinding $role -n team --clusterrole=$role --user=$role; done");
    server.until("an admin creates a broker", || server.apply("--as admin", &resource("team", &json!({}))).map(drop));
    server.until("a viewer lists it", || server.try_run("kubectl --as view get mqtt -n team", "").map(drop));
    server.until("an editor scales it", || {
        server.try_run("kubectl --as edit scale mqb/mqtt -n team --replicas=5", "").map(drop)
    });
    let all = server.run("kubectl --as admin get all -n team -o name");
    assert!(!all.contains("mqttbroker"), "without the aggregated roles, this command would fail: {all}");
    for (question, answer) in [
        ("--as edit -n team create mqttusers", "yes"),
        ("--as view -n team create mqttusers", "no"),
        ("--as edit -n team create mqttqueues", "yes"),
        ("--as view -n team list mqttqueues", "yes"),
        ("--as view -n team create mqttqueues", "no"),
        ("--as edit -n team create mqttbridges", "yes"),
        ("--as view -n team create mqttbridges", "no"),
        ("--as edit -n team create mqttbackupschedules", "yes"),
        ("--as view -n team list mqttbackups", "yes"),
        ("--as view -n team delete mqttbackups", "no"),
        ("--as view -n team patch mqttbrokers --subresource=scale", "no"),
        ("--as admin -n team patch mqttbrokers --subresource=status", "no"),
        ("--as admin -n default create mqttbrokers", "no"),
    ] {
        assert_eq!(server.run(&format!("kubectl auth can-i {question} || true")).trim(), answer, "{question}");
    }
}

/// As after a restore, which drops all owners.
fn owners_are_changed_with_the_rights_of_the_chart(server: &Server) {
    let owned = || -> BTreeSet<String> {
        let all = server.get("serviceaccount,secret,configmap,service,pdb,networkpolicy,statefulset -n team");
        let owned = all["items"].as_array().unwrap().iter().filter(|one| one["metadata"]["ownerReferences"].is_array());
        owned.map(|one| format!("{}/{}", one["kind"], one["metadata"]["name"]).replace('"', "")).collect()
    };
    let has_owners = |wanted: &[&str]| {
        server.until("the objects have an owner", || {
            let owned = owned();
            let missing: Vec<_> = wanted.iter().filter(|name| !owned.contains(**name)).collect();
            if missing.is_empty() { Ok(()) } else { Err(format!("not {missing:?}")) }
        });
    };
    has_owners(&["StatefulSet/mqtt"]);
    server.run(
        r#"kubectl patch mqb/mqtt -n team --type=merge -p '{"spec":{"persistence":{"deletionPolicy":"Delete"}}}'"#,
    );
    has_owners(&["Secret/mqtt-cluster"]);

    let before = owned();
    let names: Vec<&str> = before.iter().map(String::as_str).collect();
    let patch = r#"{"metadata":{"ownerReferences":null}}"#;
    server.run(&format!("kubectl patch {} -n team --type=merge -p '{patch}'", names.join(" ")));
    has_owners(&names);
}

/// OpenShift's `restricted-v2`, imitated by Pod Security and a policy on ids.
fn the_pod_is_admitted_under_a_range_of_ids(server: &Server) {
    let in_range = "([object.spec] + object.spec.containers).all(one, !has(one.securityContext) || \
        ['runAsUser', 'runAsGroup', 'fsGroup'].all(id, !(id in one.securityContext) || one.securityContext[id] >= 1000680000))";
    let object = |kind: &str, spec: Value| json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": {"name": "ids"}, "spec": spec});
    let pods = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]});
    let validation = json!({"expression": in_range, "message": "outside of the range"});
    let policy = json!({"matchConstraints": {"resourceRules": [pods]}, "validations": [validation]});
    server.apply("", &object("ValidatingAdmissionPolicy", policy)).unwrap();
    let binding = json!({"policyName": "ids", "validationActions": ["Deny"]});
    server.apply("", &object("ValidatingAdmissionPolicyBinding", binding)).unwrap();
    server.run("kubectl label namespace mqtt-operator pod-security.kubernetes.io/enforce=restricted");
    let admit = |values: &str| {
        let mut pod = rendered(server, "deployment", values)["spec"]["template"].take();
        (pod["apiVersion"], pod["kind"], pod["metadata"]["name"]) = (json!("v1"), json!("Pod"), json!("operator"));
        let admitted = server.apply("--dry-run=server -n mqtt-operator -o json", &pod)?;
        Ok::<Value, String>(serde_json::from_str(&admitted).unwrap())
    };
    server.until("a fixed id is refused", || match admit("--set podSecurityContext.runAsUser=65532") {
        Err(said) if said.contains("outside of the range") => Ok(()),
        other => Err(format!("{other:?}")),
    });
    admit("").unwrap();

    let pod = admit(
        "--set podSecurityContext.runAsUser=1000680000,securityContext.readOnlyRootFilesystem=false \
         --set priorityClassName=system-cluster-critical,podAnnotations.port=8080 \
         --set 'podLabels.sidecar\\.istio\\.io/inject=false,podLabels.app\\.kubernetes\\.io/name=other'",
    )
    .unwrap();
    assert_eq!(pod["spec"]["securityContext"]["runAsUser"], 1_000_680_000);
    assert_eq!(pod["spec"]["containers"][0]["securityContext"]["readOnlyRootFilesystem"], false);
    assert_eq!(pod["spec"]["priorityClassName"], "system-cluster-critical");
    assert_eq!(pod["metadata"]["annotations"]["port"], "8080");
    assert_eq!(pod["metadata"]["labels"]["sidecar.istio.io/inject"], "false");
    assert_eq!(
        pod["metadata"]["labels"]["app.kubernetes.io/name"], "mqtt-operator",
        "NetworkPolicies admit it by this"
    );
}

fn a_release_of_the_same_name_is_upgraded_in_another_namespace(server: &Server) {
    let previous = server.unpack("0.2").join("charts/mqtt-operator");
    server.run(&format!(
        "helm install other '{}' --namespace first --create-namespace --skip-crds
         helm upgrade other charts/mqtt-operator --namespace first --reuse-values
         helm install other charts/mqtt-operator --namespace second --create-namespace --skip-crds",
        previous.display()
    ));
    for namespace in ["first", "second"] {
        may_work(server, namespace, "other");
    }
    let pod = server.get("deployment/other -n first")["spec"]["template"]["spec"].take();
    assert_eq!(pod["securityContext"], json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}}));
    assert_eq!(pod["containers"][0]["securityContext"]["capabilities"], json!({"drop": ["ALL"]}));
}

fn an_umbrella_chart_holds_it_twice(server: &Server) {
    let umbrella = Path::new(&server.run("printf %s \"$KUBECONFIG\"")).with_file_name("umbrella");
    fs::create_dir_all(umbrella.join("charts")).unwrap();
    std::os::unix::fs::symlink(root().join("charts/mqtt-operator"), umbrella.join("charts/mqtt-operator")).unwrap();
    let dependencies = ["east", "westSide", "unused"]
        .map(|alias| json!({"name": "mqtt-operator", "version": "*", "alias": alias, "condition": format!("{alias}.enabled")}));
    let chart = json!({"apiVersion": "v2", "name": "umbrella", "version": "1.0.0", "dependencies": dependencies});
    let values = json!({
        "global": {"imagePullSecrets": ["registry"], "unknown": 1},
        "east": {"enabled": true, "commonLabels": {"team": "a"}},
        "westSide": {"enabled": true, "serviceAccount": {"name": "chosen"}},
        "unused": {"enabled": false},
    });
    fs::write(umbrella.join("Chart.yaml"), chart.to_string()).unwrap();
    fs::write(umbrella.join("values.yaml"), values.to_string()).unwrap();
    server
        .run(&format!("helm install all '{}' --namespace umbrella --create-namespace --skip-crds", umbrella.display()));

    let deployments = server.get("deployment -n umbrella")["items"].take();
    let [east, west] = &deployments.as_array().unwrap()[..] else { panic!("{deployments}") };
    assert_eq!([&east["metadata"]["name"], &west["metadata"]["name"]], ["all-east", "all-westside"]);
    assert_ne!(east["spec"]["selector"], west["spec"]["selector"]);
    assert_eq!(east["metadata"]["labels"]["team"], "a");
    assert_eq!(east["spec"]["template"]["spec"]["imagePullSecrets"], json!([{"name": "registry"}]));
    may_work(server, "umbrella", "all-east");
    may_work(server, "umbrella", "all-westside");
}

fn no_role_is_aggregated_beyond_what_the_values_allow(server: &Server) {
    for (values, roles, writes_brokers) in [
        ("replicas=1", 2, true),
        ("unrestrictedPodTemplate=true", 2, false),
        ("watchNamespaces={a}", 0, false),
        ("watchNamespaces={a},rbac.aggregate=true", 2, true),
        ("rbac.aggregate=false", 0, false),
    ] {
        let text = server.run(&format!("helm template x charts/mqtt-operator --set '{values}'"));
        let found = (text.matches("aggregate-to-admin").count(), text.contains("resources: [\"mqttbrokers\"]"));
        assert_eq!(found, (roles, writes_brokers), "{values}");
    }
}

fn an_operator_outlives_its_node(server: &Server) {
    let pod = |values: &str| rendered(server, "deployment", values)["spec"]["template"]["spec"].take();
    let seconds = |pod: &Value| -> Vec<Value> {
        pod["tolerations"].as_array().unwrap().iter().map(|one| one["tolerationSeconds"].clone()).collect()
    };
    let single = pod("");
    assert_eq!((seconds(&single), &single["affinity"]), (vec![json!(5); 2], &Value::Null));
    let own = "tolerations[0].key=node.kubernetes.io/unreachable,tolerations[0].tolerationSeconds=60";
    let two = pod(&format!("--set 'replicas=2,{own}'"));
    assert_eq!(seconds(&two), [60, 5]);
    let apart = &two["affinity"]["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"][0];
    assert_eq!(apart["podAffinityTerm"]["topologyKey"], "kubernetes.io/hostname");
}

fn alerts_bring_the_metrics_of_the_operator(server: &Server) {
    let monitor = rendered(server, "pod-monitor", "--set alerts.enabled=true,alerts.labels.release=prometheus");
    assert_eq!(monitor["metadata"]["labels"]["release"], "prometheus");
    assert_eq!(monitor["spec"]["podMetricsEndpoints"][0]["honorLabels"], true);
    let text = server.run("helm template x charts/mqtt-operator --set alerts.enabled=true,podMonitor.enabled=false");
    assert!(text.contains("alert: MqttBrokersDown") && !text.contains("kind: PodMonitor"), "{text}");
}

/// The Deployment's ServiceAccount may renew its Lease, and has the rights in other namespaces.
fn may_work(server: &Server, namespace: &str, deployment: &str) {
    let pod = server.get(&format!("deployment/{deployment} -n {namespace}"))["spec"]["template"]["spec"].take();
    let variables = pod["containers"][0]["env"].as_array().unwrap();
    let lease = variables.iter().find(|one| one["name"] == "MQTT_OPERATOR_LEASE").unwrap()["value"].as_str().unwrap();
    let account = pod["serviceAccountName"].as_str().unwrap();
    let can_i = format!("kubectl auth can-i --as system:serviceaccount:{namespace}:{account}");
    server.run(&format!(
        "kubectl get serviceaccount/{account} -n {namespace}
         {can_i} update lease/{lease} -n {namespace}
         {can_i} patch statefulsets -n team"
    ));
}

fn rendered(server: &Server, template: &str, values: &str) -> Value {
    let helm = "helm template mqtt-operator charts/mqtt-operator -n mqtt-operator";
    serde_yaml::from_str(&server.run(&format!("{helm} --show-only templates/{template}.yaml {values}"))).unwrap()
}
