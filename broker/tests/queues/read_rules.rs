//! Messages that a session may not read stay out of its queue, also after a restore or an upgrade.

use std::fs;

use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::token::{TokenKey, at, key_set};
use serde_json::json;

use super::presence::{ctl, subscriber};
use super::*;

const ACL: &str = "topic write plant/#\ntopic read plant/open/#\n";

/// The configuration's line for a list with these rules.
fn acl_setting(folder: &tempfile::TempDir, name: &str, rules: &str) -> String {
    let path = folder.path().join(name);
    fs::write(&path, rules).unwrap();
    format!("auth: {{ acl_file: {} }}", path.display())
}

fn back_up(cluster: &Cluster) -> String {
    let file = cluster.pki.path().join("backup");
    ctl(&cluster.brokers[0], &format!("backup {}", file.display()));
    format!("restore_from: {}", file.display())
}

/// Publishes to an unreadable topic and then to a readable one, and returns by how much the queue of a session has grown.
fn growth(broker: &Broker, address: SocketAddr, client_id: &str) -> u64 {
    let queued = || {
        let (_, list) = broker.call("GET /api/v1/sessions", "");
        let sessions = list["sessions"].as_array().unwrap();
        sessions.iter().find(|session| session["client_id"] == client_id).unwrap()["queued_messages"].as_u64().unwrap()
    };
    let (before, (mut publisher, _)) = (queued(), connected(address, &Connect::clean(V5, "publisher")));
    publisher.publishes(2, "plant/oven", &[], "unreadable");
    publisher.publishes(2, "plant/open/door", &[], "readable");
    queued() - before
}

#[test]
#[ignore = "e2e/test processes"]
fn a_restored_session_keeps_the_rights_of_its_login() {
    let (folder, key) = (tempfile::tempdir().unwrap(), TokenKey::new("one"));
    let (keys, acl) = (folder.path().join("keys"), folder.path().join("acl"));
    fs::write(&keys, key_set(&[&key])).unwrap();
    fs::write(&acl, "topic write plant/#").unwrap();
    let issuer =
        format!("issuer: 'https://login', audience: [mqtt], jwks_file: {}, rules_claim: rules", keys.display());
    let auth = format!("auth: {{ acl_file: {}, jwt: [{{ {issuer} }}] }}", acl.display());
    let claims =
        json!({"iss": "https://login", "aud": "mqtt", "sub": "ann", "exp": at(600), "rules": ["read plant/open/#"]});
    let ann =
        Connect { user: Some("ann".into()), password: Some(key.sign(&claims).into()), ..Connect::kept(V5, "ann") };
    let old = Cluster::start(1, &auth);
    subscriber(old.addresses[0], &ann, "plant/#").disconnect();
    let new = Cluster::start_with_shards(1, 7, &format!("{auth}\n{}", back_up(&old)));
    assert_eq!(growth(&new.brokers[0], new.addresses[0], "ann"), 1);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_restored_session_gets_the_rights_of_the_new_cluster_when_its_client_returns() {
    let (folder, guest) = (tempfile::tempdir().unwrap(), Connect::kept(V5, "guest"));
    let (narrow, wide) = (acl_setting(&folder, "narrow", ACL), acl_setting(&folder, "wide", "topic readwrite plant/#"));
    let old = Cluster::start(1, &narrow);
    subscriber(old.addresses[0], &guest, "plant/#").disconnect();
    let new = Cluster::start(1, &format!("{wide}\n{}", back_up(&old)));
    let (broker, address) = (&new.brokers[0], new.addresses[0]);
    assert_eq!(growth(broker, address, "guest"), 1);
    let (mut returned, _) = connected(address, &guest);
    returned.gets("readable");
    // The shard has the new rights before it answers a later command of the connection.
    assert_eq!(returned.subscribe("plant/other", 1), 1);
    returned.disconnect();
    broker.until("both messages are queued", || growth(broker, address, "guest") == 2);
}
