//! Listeners are renamed and inserted, and labels are added, under load.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use mqtt_drill::Ledger;
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::demo;
use mqtt_e2e::resource::Resource;
use mqtt_e2e::wait::{self, seen};
use serde_json::{Value, json};

use super::TRAFFIC_DEADLINE;
use super::changes::mosquitto;
use super::side::{self, SIDE, small};

const NAME: &str = "edited";
const DEADLINE: Duration = Duration::from_secs(180);
/// The pod port of the second listener of type `mqtt`.
const INNER_PORT: i64 = 1893;

pub(crate) async fn the_network_follows_the_pods(cluster: &Cluster) -> Result<()> {
    side::make(cluster).await?;
    let broker = Resource::named(cluster, SIDE, NAME);
    broker.apply(&small(json!({ "replicas": 3, "listeners": listeners("mqtt", "devices"), "minReadySeconds": 0, "preStopSeconds": 0 }))).await?;
    broker.available(3, DEADLINE).await?;
    let ledger =
        Ledger::start(cluster.endpoint(SIDE, NAME).await?, demo::light_load("listeners"), TRAFFIC_DEADLINE).await?;
    ledger.more(50, TRAFFIC_DEADLINE).await?;
    let address = address_of_devices(&broker).await?;

    // No node has this label, so the roll stops at its first pod.
    let mut edited = listeners("internal", "things");
    edited.insert(0, json!({ "name": "public", "type": "mqtt", "port": 1885 }));
    broker
        .patch(&json!({ "listeners": edited, "podTemplate": { "spec": { "nodeSelector": { "pool": "none" } } } }))
        .await?;
    wait::until("the roll has stopped at a pod that no node takes", DEADLINE, async || {
        let pods = broker.owned("pod").await?;
        Ok(seen(pods.iter().any(|pod| pod["spec"]["nodeSelector"]["pool"] == "none"), || "no pod is new".to_owned()))
    })
    .await?;
    check_network(&broker, &address).await.context("while the roll has stopped")?;
    mosquitto(cluster, "mosquitto_pub", NAME, &["-q", "1", "-m", "new"])
        .await
        .context("a new client during the roll")?;
    ledger.more(50, TRAFFIC_DEADLINE).await?;

    broker.patch(&json!({ "podTemplate": null })).await?;
    broker.available(3, DEADLINE).await?;
    check_network(&broker, &address).await.context("after the roll")?;
    let shared = service(&broker, NAME).await?;
    let ports = shared["spec"]["ports"].as_array().context("the Service has no ports")?;
    ensure!(
        ports.len() == 3 && ports.iter().all(|port| port["targetPort"] == port["name"]),
        "the Service has {ports:?}"
    );
    ledger.more(50, TRAFFIC_DEADLINE).await?;

    labels_come_and_go_without_a_restart(&broker).await?;
    let balance = ledger.settle(TRAFFIC_DEADLINE).await?;
    println!("{balance}");
    ensure!(balance.kept(), "the ledger does not balance: {balance}");
    side::delete(cluster).await
}

/// The listener `inner` admits anonymous clients, and so only those of its namespace.
fn listeners(first: &str, balanced: &str) -> Vec<Value> {
    vec![
        json!({ "name": first, "type": "mqtt" }),
        json!({ "name": "inner", "type": "mqtt", "port": 1884, "allowAnonymous": true, "from": [{ "podSelector": {} }] }),
        json!({ "name": balanced, "type": "mqtt", "service": { "type": "LoadBalancer" } }),
    ]
}

async fn check_network(broker: &Resource<'_>, address: &Value) -> Result<()> {
    let now = address_of_devices(broker).await?;
    ensure!(now == *address, "the load balancer was {address}, and is {now}");
    for pod in broker.owned("pod").await? {
        let mut ports = pod["spec"]["containers"][0]["ports"].as_array().into_iter().flatten();
        let inner = ports.find(|port| port["name"] == "inner").context("a pod has no port inner")?;
        ensure!(inner["containerPort"] == INNER_PORT, "{} has {inner}", pod["metadata"]["name"]);
    }
    let policy = broker.owned("networkpolicy").await?.pop().context("there is no NetworkPolicy")?;
    let rules = policy["spec"]["ingress"].as_array().into_iter().flatten();
    let sources: Vec<&Value> =
        rules.filter(|rule| rule["ports"][0]["port"] == INNER_PORT).map(|rule| &rule["from"]).collect();
    ensure!(sources == [&json!([{ "podSelector": {} }])], "the anonymous port admits {sources:?}");
    Ok(())
}

async fn address_of_devices(broker: &Resource<'_>) -> Result<Value> {
    let service = service(broker, &format!("{NAME}-devices")).await?;
    Ok(json!([service["metadata"]["uid"], service["spec"]["clusterIP"], service["spec"]["ports"][0]["nodePort"]]))
}

async fn service(broker: &Resource<'_>, name: &str) -> Result<Value> {
    let services = broker.owned("service").await?;
    services
        .into_iter()
        .find(|one| one["metadata"]["name"] == name)
        .with_context(|| format!("there is no Service {name}"))
}

async fn labels_come_and_go_without_a_restart(broker: &Resource<'_>) -> Result<()> {
    const KINDS: &str = "statefulset,pod,pvc,service,secret,configmap,serviceaccount,poddisruptionbudget,networkpolicy";
    let pods = broker.pod_identities().await?;
    for team in [json!("plant"), Value::Null] {
        broker.patch(&json!({ "inheritedMetadata": { "labels": { "team": team } } })).await?;
        wait::until(&format!("all objects have the team {team}"), DEADLINE, async || {
            let objects = broker.owned(KINDS).await?;
            let sets = objects.iter().filter(|object| object["kind"] == "StatefulSet");
            let templates: Vec<&Value> = sets.map(|set| &set["spec"]["volumeClaimTemplates"][0]).collect();
            let all = objects.iter().chain(templates.iter().copied()).map(|object| &object["metadata"]);
            let others: Vec<&Value> = all.filter(|one| one["labels"]["team"] != team).map(|one| &one["name"]).collect();
            Ok(seen(others.is_empty() && !templates.is_empty(), || format!("not yet: {others:?}")))
        })
        .await?;
        broker.available(3, DEADLINE).await?;
    }
    ensure!(broker.pod_identities().await? == pods, "a pod was replaced for a label");
    Ok(())
}
