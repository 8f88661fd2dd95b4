//! An operator that may delete nothing meets a restore into another namespace, and then loses its API server for a while.
//!
//! The restore is imitated: objects are copied without what Velero removes. Deliberately absent: brokers and their volumes.

use std::{
    fs, io,
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    thread,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use x509_parser::pem::parse_x509_pem;

use super::{
    process::{Operator, get},
    resource,
    server::Server,
};

#[test]
#[ignore = "e2e/soak api-server"]
fn passwords_survive_a_restore_and_the_operator_an_outage() {
    let server = Server::start("survival");
    server.run(
        "kubectl apply --server-side -f crds/
         kubectl wait --for=condition=Established crd --all
         for namespace in old new; do kubectl create namespace $namespace; done
         kubectl create secret generic chosen -n old --from-literal=password=chosen",
    );
    let (proxy, kubeconfig) = connect_without_the_right_to_delete(&server);
    let mut operator = Operator::start(&kubeconfig, "", &["--cluster-domain", "k8s.example"]);
    let user = |name: &str, password: Value| {
        json!({
            "apiVersion": "mqttbroker.dev/v1alpha1", "kind": "MqttUser", "metadata": {"name": name, "namespace": "old"},
            "spec": {"brokerRef": {"name": "mqtt"}, "password": password},
        })
    };
    let items = [resource("old", &json!({})), user("ann", Value::Null), user("bob", json!({"secretName": "chosen"}))];
    server.apply("--server-side", &json!({"apiVersion": "v1", "kind": "List", "items": items})).unwrap();
    server.until("both users have a hash", || has(hashes(&server, "old").len(), 2));

    restore(&server);
    server.until("the copy has the same hashes", || {
        has(text(&server, "new", "ann", "host").as_str(), "mqtt.new.svc.k8s.example")?;
        has(hashes(&server, "new"), hashes(&server, "old"))
    });
    for secret in ["mqtt-user", "ann"] {
        assert_eq!(text(&server, "new", secret, "password"), text(&server, "old", secret, "password"), "{secret}");
    }
    scales(&server, 5);
    peers_have_certificates_for_the_new_namespace(&server);
    server.until("the refusal is told", || {
        let notes = server
            .run("kubectl get events -n new --field-selector reason=OwnerRefused -o jsonpath='{.items[*].message}'");
        if notes.contains("ConfigMap") && notes.contains("Secret") { Ok(()) } else { Err(notes) }
    });

    proxy.set_open(false);
    server.until("a renewal fails", || has(operator.log().contains("cannot renew the lease"), true));
    proxy.set_open(true);
    let renewed = || server.get("lease/mqtt-operator -n default")["spec"]["renewTime"].clone();
    let before = renewed();
    server.until("the lease is renewed", || has(renewed() != before, true));
    assert_eq!(operator.terms(), 1, "{}", operator.log());

    proxy.set_open(false);
    let is_standby = || get(operator.address, "/metrics").unwrap().contains("mqtt_operator_leading 0");
    server.until("the operator stands by", || has(is_standby(), true));
    server.run("kubectl create clusterrolebinding all --clusterrole cluster-admin --user operator");
    proxy.set_open(true);
    scales(&server, 7);
    assert_eq!(operator.terms(), 2, "{}", operator.log());
    for (object, owner) in [("secret/ann", "MqttUser"), ("configmap/mqtt-config", "MqttBroker")] {
        server.until("what was restored is adopted", || {
            has(&server.get(&format!("{object} -n new"))["metadata"]["ownerReferences"][0]["kind"], &json!(owner))
        });
    }
    assert_eq!(hashes(&server, "new"), hashes(&server, "old"));
}

/// Copies the objects of the namespace `old` to `new`, in Velero's order.
fn restore(server: &Server) {
    let mut backup = server.get("serviceaccounts,secrets,configmaps,mqttbrokers,mqttusers -n old");
    for object in backup["items"].as_array_mut().unwrap() {
        object.as_object_mut().unwrap().remove("status");
        let metadata = object["metadata"].as_object_mut().unwrap();
        metadata.retain(|key, _| ["name", "labels", "annotations"].contains(&key.as_str()));
    }
    server.try_run("kubectl create -n new -f -", &backup.to_string()).unwrap();
}

fn scales(server: &Server, replicas: i32) {
    server.run(&format!("kubectl scale mqb/mqtt -n new --replicas={replicas}"));
    server.until("the StatefulSet is scaled", || {
        let found = server.try_run("kubectl get statefulset/mqtt -n new -o jsonpath={.spec.replicas}", "")?;
        has(found, replicas.to_string())
    });
}

fn peers_have_certificates_for_the_new_namespace(server: &Server) {
    let pem = |namespace, key| parse_x509_pem(text(server, namespace, "mqtt-peer-tls", key).as_bytes()).unwrap().1;
    let (authority, peer) = (pem("old", "ca.crt"), pem("new", "mqtt-0.crt"));
    let (authority, peer) = (authority.parse_x509().unwrap(), peer.parse_x509().unwrap());
    assert_eq!(peer.issuer().as_raw(), authority.subject().as_raw());
    let names = &peer.subject_alternative_name().unwrap().unwrap().value.general_names;
    let names: Vec<String> = names.iter().map(ToString::to_string).collect();
    assert_eq!(names, ["DNSName(mqtt-0.mqtt-peers.new.svc.k8s.example)"]);
}

/// The lines of the `MqttUser`s in the brokers' password file, sorted.
fn hashes(server: &Server, namespace: &str) -> Vec<String> {
    let file = text(server, namespace, "mqtt-users", "passwords");
    let mut lines: Vec<String> = file.lines().skip(2).map(str::to_owned).collect();
    lines.sort();
    lines
}

/// A value in a Secret; empty if there is none.
fn text(server: &Server, namespace: &str, secret: &str, key: &str) -> String {
    let template = format!("go-template={{{{index .data \"{key}\"}}}}");
    let value = server.run(&format!("kubectl get secret/{secret} -n {namespace} --ignore-not-found -o '{template}'"));
    String::from_utf8(STANDARD.decode(value).unwrap()).unwrap()
}

fn has<T: PartialEq + std::fmt::Debug>(found: T, wanted: T) -> Result<(), String> {
    if found == wanted { Ok(()) } else { Err(format!("{found:?} instead of {wanted:?}")) }
}

/// A kubeconfig for the user `operator`, whose requests pass a proxy.
fn connect_without_the_right_to_delete(server: &Server) -> (Proxy, PathBuf) {
    let verbs = ["get", "list", "watch", "create", "update", "patch"];
    let role = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": "no-delete"},
        "rules": [{"apiGroups": ["*"], "resources": ["*"], "verbs": verbs}],
    });
    server.apply("", &role).unwrap();
    server.run("kubectl create clusterrolebinding no-delete --clusterrole no-delete --user operator");
    let own = server.run("printf %s \"$KUBECONFIG\"");
    let mut config: Value = serde_json::from_str(&fs::read_to_string(&own).unwrap()).unwrap();
    let url = &mut config["clusters"][0]["cluster"]["server"];
    let proxy = Proxy::start(url.as_str().unwrap().trim_start_matches("https://").parse().unwrap());
    *url = json!(format!("https://{}", proxy.address));
    config["users"][0]["user"]["as"] = json!("operator");
    let path = Path::new(&own).with_file_name("kubeconfig-with-proxy");
    fs::write(&path, config.to_string()).unwrap();
    (proxy, path)
}

/// Passes connections on to the API server while it is open.
struct Proxy {
    address: SocketAddr,
    /// `None` while it is closed.
    connections: Arc<Mutex<Option<Vec<TcpStream>>>>,
}

impl Proxy {
    fn start(target: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy =
            Self { address: listener.local_addr().unwrap(), connections: Arc::new(Mutex::new(Some(Vec::new()))) };
        let connections = proxy.connections.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let mut connections = connections.lock().unwrap();
                let (Some(open), Ok(server)) = (connections.as_mut(), TcpStream::connect(target)) else { continue };
                for (from, to) in [(&client, &server), (&server, &client)] {
                    let (mut from, mut to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
                    to.set_nodelay(true).unwrap();
                    thread::spawn(move || {
                        let _ = io::copy(&mut from, &mut to);
                        let _ = to.shutdown(Shutdown::Both);
                    });
                }
                open.push(client);
            }
        });
        proxy
    }

    /// Also ends the connections that it has.
    fn set_open(&self, is_open: bool) {
        let before = std::mem::replace(&mut *self.connections.lock().unwrap(), is_open.then(Vec::new));
        for connection in before.into_iter().flatten() {
            let _ = connection.shutdown(Shutdown::Both);
        }
    }
}
