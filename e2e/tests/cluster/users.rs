//! Users as resources: they come and go while the brokers run.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use mqtt_client::Connection;
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::mqtt;
use mqtt_e2e::resource::Resource;
use mqtt_e2e::service::Endpoint;
use mqtt_e2e::wait::{self, Seen};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::side::{self, SIDE, small};
use super::{TRAFFIC_DEADLINE, bulk, timed};

/// A user can connect so soon after `kubectl apply`, on a machine that has much else to do. Without a word from the operator, nodes bring
/// changed files after a minute.
const USABLE_DEADLINE: Duration = Duration::from_secs(30);
/// How many users there are in a test of many.
const USERS: usize = 300;
/// Connections are counted twice a minute.
const COUNTED_DEADLINE: Duration = Duration::from_secs(75);
/// Nothing holds up the deletion of a user.
const DELETED_DEADLINE: Duration = Duration::from_secs(10);
const BROKER: &str = "people";

pub(crate) async fn a_user_comes_and_goes_while_the_brokers_run(cluster: &Cluster) -> Result<()> {
    side::make(cluster).await?;
    let broker = Resource::named(cluster, SIDE, BROKER);
    broker.apply(&small(json!({}))).await?;
    broker.available(1, TRAFFIC_DEADLINE).await?;
    let before = broker.pod_identities().await?;

    let rules = json!({ "allow": [{ "topic": "home/#" }], "deny": ["home/safe"] });
    apply(cluster, "ann", BROKER, rules).await?;
    let began = Instant::now();
    let endpoint = wait::until("the new user can connect", timed(USABLE_DEADLINE), async || {
        let get = ["get", "secret", "ann", "-n", SIDE, "-o", "go-template={{.data.password | base64decode}}"];
        let password = cluster.kubectl(get).output().await?;
        let service = cluster.endpoint(SIDE, BROKER).await?;
        let endpoint = Endpoint { user: Some(("ann".to_owned(), password)), ..service };
        connect(&endpoint, "first").await?;
        Ok(Seen::Yes(endpoint))
    })
    .await?;
    println!("a new user can connect {:.1} s after kubectl apply", began.elapsed().as_secs_f64());
    let open = [connect(&endpoint, "one").await?, connect(&endpoint, "two").await?];
    wait::until("kubectl shows the user with two connections", timed(COUNTED_DEADLINE), async || {
        let table = cluster.kubectl(["get", "mqttuser", "-n", SIDE]).output().await?;
        let mut rows = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
        let (head, row) = rows.next().zip(rows.next()).context("kubectl shows no user")?;
        let is_so =
            head == ["NAME", "BROKER", "READY", "CONNECTIONS", "AGE"] && row[..4] == ["ann", BROKER, "True", "2"];
        Ok(wait::seen(is_so, || table.clone()))
    })
    .await?;
    drop(open);

    for (topic, allowed) in [("home/door", true), ("home/safe", false), ("elsewhere", false)] {
        let publish = ["-V", "mqttv5", "-q", "1", "-d", "-m", "x", "-t", topic];
        let said = cluster.program("mosquitto_pub").args(endpoint.arguments()).args(publish).output().await;
        let taken = said.as_ref().is_ok_and(|said| said.contains("received PUBACK") && !said.contains("RC:135"));
        ensure!(taken == allowed, "publishing to {topic}: {said:?}");
    }

    apply(cluster, "lost", "no-such-broker", json!({})).await?;
    let path = "jsonpath={.status.conditions[0].reason}";
    wait::until("a user without a broker is told so", TRAFFIC_DEADLINE, async || {
        let reason = cluster.kubectl(["get", "mqttuser", "lost", "-n", SIDE, "-o", path]).output().await?;
        Ok(wait::seen(reason == "BrokerMissing", || reason.clone()))
    })
    .await?;

    let mut open = connect(&endpoint, "second").await?;
    cluster
        .kubectl(["delete", "mqttuser", "ann", "lost", "-n", SIDE])
        .deadline(timed(DELETED_DEADLINE))
        .output()
        .await?;
    let ended = async { while open.next().await.is_ok() {} };
    tokio::time::timeout(timed(USABLE_DEADLINE), ended).await.context("a deleted user stays connected")?;
    if connect(&endpoint, "third").await.is_ok() {
        bail!("a deleted user can connect");
    }
    ensure!(broker.pod_identities().await? == before, "a pod was made again for a user");
    side::delete(cluster).await
}

/// A token of a ServiceAccount is enough, if an `MqttUser` names the account and the token is for this broker.
pub(crate) async fn a_service_account_logs_in_with_its_token(cluster: &Cluster) -> Result<()> {
    side::make(cluster).await?;
    let broker = Resource::named(cluster, SIDE, BROKER);
    broker.apply(&small(json!({ "auth": { "serviceAccounts": {} } }))).await?;
    broker.available(1, TRAFFIC_DEADLINE).await?;
    cluster.kubectl(["create", "serviceaccount", "worker", "-n", SIDE]).output().await?;
    let rules = json!({ "serviceAccountRef": { "name": "worker" }, "allow": [{ "topic": "bills/#" }] });
    apply(cluster, "billing", BROKER, rules).await?;

    let service = cluster.endpoint(SIDE, BROKER).await?;
    let token_for = async |audience: &str| -> Result<Endpoint> {
        let audience = format!("--audience={audience}");
        let token = cluster.kubectl(["create", "token", "worker", "-n", SIDE, &audience]).output().await?;
        Ok(Endpoint { user: Some(("anybody".to_owned(), token.trim().to_owned())), ..service.clone() })
    };
    let own = token_for(&format!("{BROKER}.{SIDE}.svc")).await?;
    let mut open = wait::until("the ServiceAccount can connect", USABLE_DEADLINE, async || {
        Ok(Seen::Yes(connect(&own, "first").await?))
    })
    .await?;
    if connect(&token_for("elsewhere").await?, "second").await.is_ok() {
        bail!("a token for another audience is accepted");
    }
    cluster.kubectl(["delete", "mqttuser", "billing", "-n", SIDE, "--timeout=10s"]).output().await?;
    let ended = async { while open.next().await.is_ok() {} };
    tokio::time::timeout(USABLE_DEADLINE, ended).await.context("a deleted user stays connected")?;
    side::delete(cluster).await
}

/// As many users as a broker may have with `MQTT_E2E_USERS=9999`, and then one more.
pub(crate) async fn one_more_of_many_users_can_connect_soon(cluster: &Cluster) -> Result<()> {
    let count: usize = match std::env::var("MQTT_E2E_USERS") {
        Ok(count) => count.parse().with_context(|| format!("MQTT_E2E_USERS is '{count}': write a number"))?,
        Err(_) => USERS,
    };
    side::make(cluster).await?;
    let broker = Resource::named(cluster, SIDE, BROKER);
    broker.apply(&small(json!({}))).await?;
    broker.available(1, TRAFFIC_DEADLINE).await?;
    let memory = || anyhow::Ok((bulk::memory_of("mqtt-operator")?, bulk::memory_of("kube-apiserver")?));
    let before = memory()?;

    let began = Instant::now();
    let users =
        (0..count).map(|number| user(&format!("device-{number}"), BROKER, json!({ "allow": [{ "topic": "home/#" }] })));
    let path = format!("apis/mqttbroker.dev/v1alpha1/namespaces/{SIDE}/mqttusers");
    bulk::create(cluster, &path, users).await?;
    println!("{count} users were made in {:.0} s", began.elapsed().as_secs_f64());
    // Each of them may wait for those before it.
    let patience = TRAFFIC_DEADLINE + Duration::from_millis(100) * count as u32;
    let last = format!("mqttuser/device-{}", count - 1);
    let wait_for = ["wait", &last, "-n", SIDE, "--for=condition=Ready", &format!("--timeout={}s", patience.as_secs())];
    cluster.kubectl(wait_for).deadline(patience).output().await?;
    println!("the last one can connect {:.0} s after the first was made", began.elapsed().as_secs_f64());

    apply(cluster, "one-more", BROKER, json!({})).await?;
    let began = Instant::now();
    let service = cluster.endpoint(SIDE, BROKER).await?;
    wait::until("one more user can connect", patience, async || {
        let get = ["get", "secret", "one-more", "-n", SIDE, "-o", "go-template={{.data.password | base64decode}}"];
        let password = cluster.kubectl(get).output().await?;
        let endpoint = Endpoint { user: Some(("one-more".to_owned(), password)), ..service.clone() };
        connect(&endpoint, "one more").await?;
        Ok(Seen::Yes(()))
    })
    .await?;
    let after = memory()?;
    println!(
        "with {count} users, one more can connect {:.1} s after kubectl apply; memory of the operator: {} MiB (before: {}), of the API \
         server: {} MiB (before: {})",
        began.elapsed().as_secs_f64(),
        after.0 >> 10,
        before.0 >> 10,
        after.1 >> 10,
        before.1 >> 10,
    );
    let delete = ["delete", "namespace", SIDE];
    cluster.kubectl(delete).deadline(patience + side::GONE_DEADLINE).output().await.map(drop)
}

pub(crate) async fn connect(endpoint: &Endpoint, client_id: &str) -> Result<Connection> {
    let opening = mqtt::open(endpoint.user(), endpoint.connect().await?, client_id);
    tokio::time::timeout(TRAFFIC_DEADLINE, opening).await?
}

pub(crate) async fn apply(cluster: &Cluster, name: &str, broker: &str, spec: Value) -> Result<()> {
    cluster.kubectl(["apply", "-f", "-"]).input(user(name, broker, spec).to_string()).output().await.map(drop)
}

fn user(name: &str, broker: &str, mut spec: Value) -> Value {
    spec["brokerRef"] = json!({ "name": broker });
    json!({
        "apiVersion": "mqttbroker.dev/v1alpha1", "kind": "MqttUser",
        "metadata": { "name": name, "namespace": SIDE }, "spec": spec,
    })
}
