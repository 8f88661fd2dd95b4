//! Passwords and access rules, and their reload while the broker runs.

use mqtt_test_support::broker::passwd;

use crate::access::authority::Authority;
use crate::access::broker::{Broker, free_address};
use crate::access::client::Client;
use crate::access::mosquitto::{end, mosquitto, receives};
use crate::access::wire::*;

#[test]
#[ignore = "e2e/test processes"]
fn users_get_in_by_their_passwords_and_may_what_the_rules_say() {
    let address = free_address();
    let folder = tempfile::tempdir().unwrap();
    let users = folder.path().join("users");
    passwd(&users, "ann", "right", &["--scram"]);
    std::fs::write(folder.path().join("acl"), "user ann\ntopic readwrite home/#\ntopic deny home/safe\n").unwrap();
    let broker = Broker::start(
        folder,
        &format!(
            "auth: {{ password_file: FOLDER/users, acl_file: FOLDER/acl }}\nlisteners: [{{ url: \"mqtt://{address}\" }}]"
        ),
    );
    let publish = |words: &str| end(mosquitto("pub", &broker, address, &format!("-q 1 -m x {words}")));
    assert!(publish("-u ann -P right -t home/door").0);
    for version in ["mqttv311", "mqttv5"] {
        for who in ["", "-u ann -P wrong", "-u nobody -P right"] {
            let (ok, said) = publish(&format!("-V {version} {who} -t home/door"));
            assert!(!ok, "{version} {who:?}: {said}");
        }
    }
    // Denied: 5.0 gets a reason code, older versions are ignored.
    let (_, said) = publish("-V mqttv5 -u ann -P right -t home/safe");
    assert!(said.contains("ot authorized"), "{said}");
    let subscriber = mosquitto("sub", &broker, address, "-u ann -P right -t home/door -C 1 -W 20");
    let said = receives(&broker, subscriber, || {
        publish("-V mqttv311 -u ann -P right -t home/safe");
        publish("-u ann -P right -t home/door");
    });
    assert_eq!(said.trim(), "x");
    let (_, said) = end(mosquitto("sub", &broker, address, "-u ann -P right -t home/safe -W 5"));
    assert!(said.contains("denied") || said.contains("ot authorized"), "{said}");
    assert!(broker.ask("GET /metrics").contains("mqtt_broker_messages_dropped_total{reason=\"not_authorized\"}"));

    // A new user, and a removed one.
    passwd(&users, "bob", "secret", &[]);
    broker.hang_up();
    let bob = "-V mqttv5 -u bob -P secret -t home/door";
    broker.until("bob gets in", || publish(bob).1.contains("ot authorized"));
    std::fs::write(broker.path("acl"), "user bob\ntopic home/#\n").unwrap();
    broker.until("the new rules are in force", || publish(bob) == (true, String::new()));
    passwd(&users, "ann", "", &["--delete"]);
    let answer = broker.ask("POST /api/v1/reload");
    assert!(answer.contains(" 200 ") && answer.contains("auth.acl_file"), "{answer}");
    // From this moment on, at whichever worker.
    assert!((0..4).all(|_| !publish("-u ann -P right -t home/door").0));
    // An invalid file leaves the previous rules in force.
    std::fs::write(broker.path("acl"), "topic").unwrap();
    let answer = broker.ask("POST /api/v1/reload");
    assert!(answer.contains(" 422 ") && answer.contains("line 1"), "{answer}");
    let last = broker.ask("GET /api/v1/reload");
    assert!(last.contains(" 200 ") && last.contains("line 1") && last.contains("config_sha256\":\""), "{last}");
    assert!(publish(bob).0);
}

/// The exchange of a QoS 2 message that the rules deny ends as its protocol version requires, and nobody receives the
/// message.
#[test]
#[ignore = "e2e/test processes"]
fn a_denied_publish_of_qos_2_is_over_and_nobody_has_it() {
    let address = free_address();
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("acl"), "topic readwrite home/#\ntopic deny home/safe\ntopic read home/safe\n")
        .unwrap();
    let config = format!(
        "auth: {{ acl_file: FOLDER/acl, disconnect_on_denial: false }}\nlisteners: [{{ url: \"mqtt://{address}\" }}]"
    );
    let _broker = Broker::start(folder, &config);
    for version in [V3, V5] {
        for connect in [Connect::clean(version, "c"), Connect::kept(version, "k")] {
            let mut watcher = Client::dial(address, version);
            watcher.send(&Connect::clean(version, "watcher").bytes());
            watcher.accepted();
            assert_eq!(watcher.subscribe("home/door", 2), 2);
            let mut client = Client::dial(address, version);
            client.send(&connect.bytes());
            client.accepted();
            client.send(&publish(version, 0x34, "home/safe", 7, &[], "denied"));
            if version == V5 {
                assert_eq!(client.answered(PUBREC, 7), 0x87);
                // The exchange has ended: the packet id now belongs to a new message.
                client.send(&publish(version, 0x34, "home/door", 7, &[], "allowed"));
                assert_eq!(client.answered(PUBREC, 7), 0);
            } else {
                assert_eq!(client.answered(PUBREC, 7), 0);
                client.send(&publish(version, 0x3c, "home/safe", 7, &[], "denied"));
                assert_eq!(client.answered(PUBREC, 7), 0);
                client.send(&answer(PUBREL, 7));
                assert_eq!(client.answered(PUBCOMP, 7), 0);
                client.send(&publish(version, 0x34, "home/door", 7, &[], "allowed"));
                assert_eq!(client.answered(PUBREC, 7), 0);
            }
            client.send(&answer(PUBREL, 7));
            assert_eq!(client.answered(PUBCOMP, 7), 0);
            watcher.gets("allowed");
            watcher.nothing();
        }
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn the_broker_reports_under_sys() {
    let address = free_address();
    let config = format!("listeners: [{{ url: \"mqtt://{address}\" }}]");
    let broker = Broker::start(tempfile::tempdir().unwrap(), &config);
    let (ok, said) = end(mosquitto("sub", &broker, address, "-t $SYS/broker/clients/connected -C 2 -W 20"));
    assert!(ok && said.contains('1'), "{said}");
    // The last report arrives at once, as a retained message.
    let (ok, said) = end(mosquitto("sub", &broker, address, "-t $SYS/broker/version --retained-only -C 1 -W 20"));
    assert!(ok && said.contains("mqtt-broker"), "{said}");
    let (_, said) = end(mosquitto("pub", &broker, address, "-V mqttv5 -q 1 -t $SYS/broker/uptime -m never"));
    assert!(said.contains("ot authorized"), "{said}");
}

#[test]
#[ignore = "e2e/test processes"]
fn with_optional_certificates_a_removed_user_loses_the_connections_that_came_by_password() {
    let (address, folder) = (free_address(), tempfile::tempdir().unwrap());
    let authority = Authority::new(folder.path(), "ca");
    authority.sign("server", &["localhost", "127.0.0.1"]);
    authority.sign("ann", &["ann"]);
    let users = folder.path().join("users");
    passwd(&users, "ann", "right", &[]);
    passwd(&users, "bob", "right", &[]);
    let config = format!(
        "
auth: {{ password_file: FOLDER/users, no_match: allow }}
listeners:
  - url: mqtts://{address}
    tls:
      certificates: [{{ cert_file: FOLDER/server.crt, key_file: FOLDER/server.key }}]
      client_ca_file: FOLDER/ca.crt
      client_certificates: optional
      user_from: cn
"
    );
    let broker = Broker::start(folder, &config);
    let client = |which, words: &str| {
        mosquitto(which, &broker, address, &format!("-V mqttv5 --cafile FOLDER/ca.crt -t news {words}"))
    };
    let by_password = client("sub", "-i by-password -u ann -P right -W 60");
    let by_certificate = client("sub", "-i by-certificate --cert FOLDER/ann.crt --key FOLDER/ann.key -C 1 -W 60");
    let connected = || {
        let clients = broker.ask("GET /api/v1/clients");
        ["by-password", "by-certificate"].map(|client_id| clients.contains(client_id))
    };
    broker.until("both are connected", || connected() == [true, true]);

    passwd(&users, "ann", "", &["--delete"]);
    assert!(broker.ask("POST /api/v1/reload").contains(" 200 "));
    broker.until("only the client with a certificate is connected", || connected() == [false, true]);
    let received = receives(&broker, by_certificate, || drop(end(client("pub", "-u bob -P right -m hello"))));
    assert_eq!(received.trim(), "hello");
    assert!(!end(by_password).1.contains("hello"));
}

#[test]
#[ignore = "e2e/test processes"]
fn an_empty_user_name_is_anonymous() {
    let (open, closed, folder) = (free_address(), free_address(), tempfile::tempdir().unwrap());
    passwd(&folder.path().join("users"), "ann", "right", &[]);
    std::fs::write(folder.path().join("acl"), "topic public\nuser ann\ntopic private\n").unwrap();
    let config = format!(
        "auth: {{ password_file: FOLDER/users, acl_file: FOLDER/acl }}\n\
         listeners: [{{ url: \"mqtt://{open}\", allow_anonymous: true }}, {{ url: \"mqtt://{closed}\" }}]"
    );
    let _broker = Broker::start(folder, &config);
    for version in [V3, V5] {
        for password in [None, Some(Vec::new()), Some(b"right".to_vec())] {
            let connect = Connect { user: Some(Vec::new()), password, ..Connect::clean(version, "c") };
            let [mut accepted, mut refused] = [open, closed].map(|address| Client::dial(address, version));
            refused.send(&connect.bytes());
            refused.refused(0x87, 5);
            accepted.send(&connect.bytes());
            accepted.accepted();
            assert!(accepted.subscribe("public", 0) == 0 && accepted.subscribe("private", 0) >= 0x80);
        }
    }
}
