//! Logins by tokens whose key is in a Secret, and topics by rules.

use std::time::Duration;

use anyhow::{Result, ensure};
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::resource::Resource;
use mqtt_e2e::service::Endpoint;
use mqtt_e2e::wait::{self, Seen};
use serde_json::json;

use super::TRAFFIC_DEADLINE;
use super::devices::may_publish;
use super::side::{self, SIDE, small};
use super::users::connect;

const BROKER: &str = "sources";
/// How long a node may take to bring a new or changed Secret to its pods.
const RENEWAL_DEADLINE: Duration = Duration::from_secs(150);
/// Keys of HS256, each with a token for `ann` that expires in 2100.
const KEYS: [(&str, &str); 2] = [
    (
        "the-first-key-of-this-test-0123456789",
        "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbm4iLCJleHAiOjQxMDI0NDQ4MDB9.CbGnxLhDj1m6E2kmnRWt0HIVRn1lGDtHEpj7JI82To4",
    ),
    (
        "the-second-key-of-this-test-0123456789",
        "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbm4iLCJleHAiOjQxMDI0NDQ4MDB9.KT3ToX5ZjDZzrTYHWQFUzY95AC4GZhC7h8fDnWqjVtQ",
    ),
];

pub(crate) async fn tokens_and_rules_decide_and_a_new_key_restarts_nobody(cluster: &Cluster) -> Result<()> {
    side::make(cluster).await?;
    let sources = json!([
        { "name": "tokens", "jwt": { "anyIssuer": true, "anyAudience": true, "secret": { "secretName": "hmac", "key": "key" } } },
        { "name": "acl", "rules": [{ "permission": "Allow", "action": "All", "topics": ["of/${username}/#"] }] },
    ]);
    let broker = Resource::named(cluster, SIDE, BROKER);
    broker.apply(&small(json!({ "auth": { "sources": sources } }))).await?;
    let words = broker.says("Degraded", "True", "SecretMissing", TRAFFIC_DEADLINE).await?;
    ensure!(words.contains("Secret hmac is missing"), "{words}");
    let literal = format!("--from-literal=key={}", KEYS[0].0);
    cluster.kubectl(["create", "secret", "generic", "hmac", "-n", SIDE, &literal]).output().await?;
    broker.available(1, RENEWAL_DEADLINE).await?;

    let (pods, service) = (broker.pod_identities().await?, cluster.endpoint(SIDE, BROKER).await?);
    let [first, second] =
        KEYS.map(|(_, token)| Endpoint { user: Some(("ann".to_owned(), token.to_owned())), ..service.clone() });
    ensure!(may_publish(cluster, &first, "of/ann/a").await?, "what a rule allows is denied");
    ensure!(!may_publish(cluster, &first, "of/bob/a").await?, "what no rule allows is allowed");
    ensure!(may_publish(cluster, &service, "of/bob/a").await?, "the operator's user has lost its rights");
    ensure!(connect(&second, "probe").await.is_err(), "a token of another key is accepted");
    ensure!(!json!(broker.owned("configmap").await?).to_string().contains(KEYS[0].0), "the key is in the ConfigMap");

    let patch = json!({ "stringData": { "key": KEYS[1].0 } }).to_string();
    cluster.kubectl(["patch", "secret", "hmac", "-n", SIDE, "-p", &patch]).output().await?;
    wait::until("the new key works", RENEWAL_DEADLINE, async || Ok(Seen::Yes(connect(&second, "probe").await?)))
        .await?;
    ensure!(connect(&first, "probe").await.is_err(), "a token of the previous key is accepted");
    ensure!(broker.pod_identities().await? == pods, "a pod was made again");
    side::delete(cluster).await
}
