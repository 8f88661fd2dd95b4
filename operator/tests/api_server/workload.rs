//! What the operator builds, before a real API server. An admission policy stands in for OpenShift's `restricted-v2`.

use serde_json::{Value, json};

use super::{current_status, resource, server::Server};

/// Refuses the pods of a namespace with a range of ids unless their ids are from it.
const ID_RANGE_POLICY: &str = r#"
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: id-range}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  variables:
  - {name: range, expression: "namespaceObject.metadata.annotations['openshift.io/sa.scc.uid-range'].split('/')"}
  - {name: first, expression: "int(variables.range[0])"}
  - {name: ids, expression: "object.spec.securityContext"}
  validations:
  - expression: >-
      [variables.ids.?runAsUser, variables.ids.?fsGroup].all(id,
      !id.hasValue() || id.value() >= variables.first && id.value() < variables.first + int(variables.range[1]))
    message: an id is outside of the range
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: id-range}
spec:
  policyName: id-range
  validationActions: [Deny]
  matchResources: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ranged}}}
"#;

/// Every field that concerns the pods and their NetworkPolicy.
const SPEC: &str = "
replication: {factor: 3}
service: {type: LoadBalancer}
spread: {nodes: Required, zones: Required}
listeners:
- name: mqtt
  type: mqtt
  from:
  - {namespaceSelector: {matchExpressions: [{key: team, operator: In, values: [a]}]}, podSelector: {}}
  - ipBlock: {cidr: 203.0.113.0/24, except: [203.0.113.0/28]}
networkPolicy:
  extraIngress: [{from: [{podSelector: {matchLabels: {app: a}}}], ports: [{port: admin}]}]
  extraEgress: [{ports: [{port: 5432, endPort: 5433, protocol: TCP}]}]
";

#[test]
#[ignore = "e2e/soak api-server"]
fn pods_policy_and_claims_are_accepted_with_and_without_a_range_of_ids() {
    let mut server = Server::start("workload");
    server.try_run("kubectl apply -f -", ID_RANGE_POLICY).unwrap();
    server.run(
        "kubectl apply --server-side -f crds/
         kubectl wait --for=condition=Established crd --all
         for namespace in mqtt-operator plain ranged; do kubectl create namespace $namespace; done
         kubectl annotate namespace ranged openshift.io/sa.scc.uid-range=1000620000/10000
         kubectl label namespace plain ranged pod-security.kubernetes.io/enforce=restricted",
    );
    let spec: Value = serde_yaml::from_str(SPEC).unwrap();
    server.apply("", &resource("plain", &spec)).unwrap();
    server.apply("", &resource("ranged", &json!({}))).unwrap();
    server.start_operator();

    each_namespace_admits_its_own_pods(&server);
    the_policy_has_the_rules_and_can_be_turned_off(&server, &spec);
    a_larger_size_replaces_the_stateful_set(&server);
    server.run("kubectl scale mqb/mqtt -n plain --replicas=0");
    let status = current_status(&server, "plain");
    assert_eq!(status["conditions"][0]["reason"], "Stopped", "{status}");
    assert_eq!(server.get("statefulset/mqtt -n plain")["spec"]["replicas"], 0);
}

fn each_namespace_admits_its_own_pods(server: &Server) {
    let [plain, ranged] = ["plain", "ranged"].map(|namespace| {
        current_status(server, namespace);
        let mut pod = server.get(&format!("statefulset/mqtt -n {namespace}"))["spec"]["template"].take();
        (pod["apiVersion"], pod["kind"], pod["metadata"]["name"]) = (json!("v1"), json!("Pod"), json!("mqtt-0"));
        let volume = json!({"name": "data", "persistentVolumeClaim": {"claimName": "data-mqtt-0"}});
        pod["spec"]["volumes"].as_array_mut().unwrap().push(volume);
        pod
    });
    server.until("the image's ids are refused", || match server.apply("--dry-run=server -n ranged", &plain) {
        Err(said) if said.contains("an id is outside of the range") => Ok(()),
        other => Err(format!("{other:?}")),
    });
    server.apply("--dry-run=server -n ranged", &ranged).unwrap();
    server.apply("--dry-run=server -n plain", &plain).unwrap();
    assert_eq!([&plain, &ranged].map(|pod| &pod["spec"]["securityContext"]["fsGroup"]), [65532, 1000620000]);
    assert_eq!(plain["spec"]["containers"][0]["lifecycle"], json!({"preStop": {"sleep": {"seconds": 10}}}));
}

fn the_policy_has_the_rules_and_can_be_turned_off(server: &Server, spec: &Value) {
    let policy = server.get("networkpolicy/mqtt -n plain")["spec"].take();
    let last = |rules: &Value| rules.as_array().unwrap().last().unwrap().clone();
    assert_eq!(policy["ingress"][0]["from"], spec["listeners"][0]["from"]);
    assert_eq!(last(&policy["ingress"])["from"], spec["networkPolicy"]["extraIngress"][0]["from"]);
    assert_eq!(last(&policy["egress"]), spec["networkPolicy"]["extraEgress"][0]);
    patch(server, r#"{"networkPolicy":{"enabled":false}}"#);
    assert_eq!(server.run("kubectl get networkpolicy -n plain -o name"), "");
}

fn a_larger_size_replaces_the_stateful_set(server: &Server) {
    let before = server.get("statefulset/mqtt -n plain");
    patch(server, r#"{"persistence":{"size":"2048Mi"}}"#);
    assert_eq!(server.get("statefulset/mqtt -n plain")["metadata"]["finalizers"], json!(["orphan"]));
    // In place of the garbage collector.
    server.run(r#"kubectl patch statefulset/mqtt -n plain --type=merge -p '{"metadata":{"finalizers":null}}'"#);
    server
        .until("there is a new StatefulSet", || server.try_run("kubectl get statefulset/mqtt -n plain", "").map(drop));
    let after = server.get("statefulset/mqtt -n plain");
    assert_eq!(after["spec"]["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"], "2Gi");
    assert_eq!(after["spec"]["template"], before["spec"]["template"]);
}

fn patch(server: &Server, spec: &str) {
    server.run(&format!(r#"kubectl patch mqb/mqtt -n plain --type=merge -p '{{"spec":{spec}}}'"#));
    current_status(server, "plain");
}
