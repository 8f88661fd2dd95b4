//! Where a default has changed, the error names the setting that gives the earlier behaviour, and the broker warns of it.

use std::net::SocketAddr;

use argon2::{Argon2, Params, PasswordHasher as _};
use mqtt_test_support::authority::Authority;
use mqtt_test_support::broker::{Broker, free_address};
use mqtt_test_support::client::Client;
use mqtt_test_support::wire::{self, Connect, PACKET_MAXIMUM, PUBACK, V5};

use crate::compatibility::{check_config, connack, connected, has_logged, start, until_logged};

/// A line of a password file, without its end: the password `secret` as a fast argon2id hash of so many bytes.
fn password_line(user: &str, bytes: usize) -> String {
    let function = Argon2::from(Params::new(8, 1, 1, Some(bytes)).unwrap());
    let salt = *b"saltsaltsalt";
    format!("{user}:{}", function.hash_password_with_salt(b"secret", &salt).unwrap())
}

fn users(names: &[&str]) -> String {
    names.iter().map(|name| password_line(name, 32) + "\n").collect()
}

fn as_user(user: &str, connect: Connect) -> Connect {
    Connect { user: Some(user.into()), password: Some("secret".into()), ..connect }
}

/// Replaces a text in a file of the broker, and returns the answer to a reload.
fn reload(broker: &Broker, file: &str, from: &str, to: &str) -> String {
    let text = std::fs::read_to_string(broker.path(file)).unwrap();
    assert!(text.contains(from), "{text}");
    std::fs::write(broker.path("next"), text.replace(from, to)).unwrap();
    std::fs::rename(broker.path("next"), broker.path(file)).unwrap();
    broker.ask("POST /api/v1/reload")
}

#[test]
#[ignore = "e2e/test processes"]
fn the_defaults_cause_no_warning() {
    assert_eq!(check_config(""), (true, "the configuration is valid\n".to_owned()));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_full_queue_refuses_the_publish_if_overflow_says_so() {
    for (overflow, last_reason, first_delivered) in [("", 0, "1"), ("overflow: refuse", 0x97, "0")] {
        let (broker, address) = start(
            &[],
            &format!("queues: {{ messages_max: 2, classes: [{{ name: all, client_id: '*' }}], {overflow} }}"),
        );
        let mut subscriber = connected(address, &Connect::kept(V5, "away"));
        assert_eq!(subscriber.subscribe("a", 1), 1);
        subscriber.disconnect();
        // The class shows that the settings have reached the shard.
        broker.until("it is away", || {
            let sessions = broker.ask("GET /api/v1/sessions");
            sessions.contains(r#""connected":false"#) && sessions.contains(r#""queue_class":"all""#)
        });
        let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
        let reasons = ["0", "1", "2"].map(|payload| {
            let id = publisher.publish(1, "a", payload);
            publisher.answered(PUBACK, id)
        });
        assert_eq!(reasons, [0, 0, last_reason], "{overflow}");
        connected(address, &Connect::kept(V5, "away")).gets(first_delivered);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn the_largest_packet_size_of_mqtt_is_lowered_with_a_warning() {
    let (broker, address) = start(&[], "limits: { packet_bytes_max: 268435455 }");
    until_logged(&broker, &["WARN", "limits.packet_bytes_max: 268435455: lowered to 16777216"]);
    let (mut client, answer) = connack(address, &Connect::clean(V5, "a"));
    assert_eq!(answer.property(2, PACKET_MAXIMUM), Some(16_777_216_u32.to_be_bytes().to_vec()));
    // Twice the default.
    client.publishes(2, "a", &[], &"x".repeat(8 << 20));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_large_connect_needs_a_raised_limit() {
    let large = Connect::clean(V5, "a").with(&wire::user("k", &"v".repeat(60_000)).repeat(5));
    let (broker, address) = start(&[], "");
    assert_eq!(connack(address, &large).1.body[1], 0x95);
    until_logged(&broker, &["client refused", "limits.connect_bytes_max"]);

    let (broker, address) = start(&[], "limits: { connect_bytes_max: 1048576 }");
    connected(address, &large);
    until_logged(&broker, &["WARN", "limits.connect_bytes_max: 1048576"]);
}

/// How many of these filters a client is granted.
fn granted(address: SocketAddr, connect: &Connect, filters: &[String]) -> usize {
    let mut client = connected(address, connect);
    let mut subscribe = |filters: &[String]| {
        let (id, asked) = (client.fresh(), filters.iter().map(|filter| (filter.as_str(), 1)).collect::<Vec<_>>());
        client.send(&wire::subscribe(V5, id, &[], &asked));
        client.suback(id).into_iter().filter(|reason| *reason == 1).count()
    };
    filters.chunks(100).map(&mut subscribe).sum()
}

#[test]
#[ignore = "e2e/test processes"]
fn many_shared_groups_on_one_filter_need_a_raised_limit() {
    let groups: Vec<String> = (0..100).map(|number| format!("$share/{number}/a")).collect();
    let (broker, address) = start(&[], "");
    assert_eq!(granted(address, &Connect::clean(V5, "a"), &groups), 64);
    until_logged(&broker, &["limit reached", "limits.overlapping_max"]);

    let (broker, address) = start(&[], "limits: { overlapping_max: 10000 }");
    for connect in [Connect::clean(V5, "a"), Connect::kept(V5, "b")] {
        assert_eq!(granted(address, &connect, &groups), 100);
    }
    until_logged(&broker, &["WARN", "limits.overlapping_max: 10000"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn many_long_filters_need_a_raised_limit() {
    let filters: Vec<String> = (0..1100).map(|number| format!("{number:04000}")).collect();
    let (broker, address) = start(&[], "");
    assert_eq!(granted(address, &Connect::clean(V5, "a"), &filters), (4 << 20) / 4000);
    until_logged(&broker, &["limit reached", "limits.subscription_bytes_max"]);

    let (broker, address) = start(&[], "limits: { subscription_bytes_max: 41943040 }");
    assert_eq!(granted(address, &Connect::clean(V5, "a"), &filters), 1100);
    until_logged(&broker, &["WARN", "limits.subscription_bytes_max: 41943040"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn peers_with_certificates_of_any_name_link_if_a_wildcard_allows_it() {
    let pki = tempfile::tempdir().unwrap();
    Authority::new(pki.path(), "ca").sign("node", &["unrelated.example"]);
    let pair = |names: &str| {
        let (peers, pki) = ([free_address(), free_address()], pki.path().display());
        [0, 1].map(|number| {
            let config = format!(
                "node: {{ name: node-{number}, workers: 1 }}\ndata_dir: FOLDER/data\nreplication: {{ shards: 1 }}\n\
                 listeners: [{{ url: 'mqtt://{}' }}]\n\
                 cluster:\n  listen: '{}'\n  peers: ['{}', '{}']\n  bootstrap: node-0\n  \
                 tls: {{ ca_file: {pki}/ca.crt, cert_file: {pki}/node.crt, key_file: {pki}/node.key, {names} }}",
                free_address(),
                peers[number],
                peers[0],
                peers[1]
            );
            Broker::spawn(tempfile::tempdir().unwrap(), &config)
        })
    };
    let refusing = pair("");
    refusing[0].until("a node names the setting", || {
        refusing.iter().any(|broker| has_logged(broker, &["refused a peer", "cluster.tls.names", "accepts any name"]))
    });
    drop(refusing);

    for broker in &pair("names: ['*']") {
        broker.until("it is a member", || broker.ask("GET /readyz").contains(" 200 "));
        until_logged(broker, &["WARN", "cluster.tls.names", "as any node"]);
        assert!(!has_logged(broker, &["other nodes will refuse"]));
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_proxy_header_counts_from_anywhere_if_all_addresses_are_listed() {
    for (from, is_believed, warning) in [
        ("", false, "ignored the address in a PROXY header"),
        ("proxy_protocol_from: ['::/0']", true, "includes all addresses"),
        ("proxy_protocol_from: [0.0.0.0/0]", true, "includes all addresses"),
    ] {
        let address = free_address();
        let config =
            format!("node: {{ workers: 1 }}\nlisteners: [{{ url: 'mqtt://{address}', proxy_protocol: true, {from} }}]");
        let broker = Broker::start(tempfile::tempdir().unwrap(), &config);
        let mut client = Client::dial(address, V5);
        client.send(b"PROXY TCP4 192.0.2.7 127.0.0.1 4242 1883\r\n");
        client.send(&Connect::clean(V5, "a").bytes());
        client.accepted();
        assert_eq!(broker.ask("GET /api/v1/clients").contains("192.0.2.7:4242"), is_believed, "{from}");
        until_logged(&broker, &["WARN", warning, "proxy_protocol_from"]);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn another_user_takes_over_a_session_only_if_any_client_id_is_allowed() {
    let take_over = |rule: &str| {
        let auth = format!("auth: {{ password_file: FOLDER/users, no_match: allow, {rule} }}");
        let (broker, address) = start(&[("users", &users(&["ann", "bob"]))], &auth);
        connected(address, &as_user("ann", Connect::kept(V5, "device"))).disconnect();
        (broker, connack(address, &as_user("bob", Connect::kept(V5, "device"))).1)
    };
    let (broker, answer) = take_over("");
    assert!(answer.body[1] == 0x87 && answer.words(2).contains("session of another user"), "{answer:?}");
    assert!(!has_logged(&broker, &["WARN", "auth.client_id"]));

    let (broker, answer) = take_over("client_id: any");
    assert_eq!(answer.body[..2], [1, 0], "the session is present");
    until_logged(&broker, &["WARN", "auth.client_id: any"]);
}

/// A broker at which three publishers have lost their rights, with a client of `ann` that subscribed to their wills before. `bob` was
/// removed, and has left a retained message at `a/retained`. `cat` has lost its subscription too, and `dan` has lost its connection.
fn revoke(setting: &str) -> (Broker, SocketAddr, Client) {
    let others = "user bob\ntopic write a/#\nuser cat\ntopic readwrite a/#\nuser dan\ntopic write a/#\n";
    let rules = format!("user ann\ntopic readwrite a/#\n{others}");
    let config = format!("auth: {{ password_file: FOLDER/users, acl_file: FOLDER/acl }}\n{setting}");
    let (broker, address) = start(&[("users", &users(&["ann", "bob", "cat", "dan"])), ("acl", &rules)], &config);
    let mut ann = connected(address, &as_user("ann", Connect::clean(V5, "ann")));
    assert_eq!(ann.subscribe("a/will", 0), 0);
    let [mut bob, mut cat, dan] = ["bob", "cat", "dan"]
        .map(|user| connected(address, &as_user(user, Connect::clean(V5, user).will("a/will", user))));
    bob.publishes(3, "a/retained", &[], "kept");
    assert_eq!(cat.subscribe("a/other", 0), 0);
    assert!(reload(&broker, "users", "bob:", "eve:").contains(" 200 "));
    bob.ended(0x87);
    assert!(reload(&broker, "acl", others, "").contains(" 200 "));
    cat.ended(0x87);
    drop(dan);
    (broker, address, ann)
}

#[test]
#[ignore = "e2e/test processes"]
fn messages_of_a_revoked_publisher_are_withheld_until_a_reload_allows_them() {
    let (broker, address, mut ann) = revoke("allow_revoked_publishers: false");
    for client_id in ["bob", "cat", "dan"] {
        until_logged(&broker, &[&format!("client_id={client_id:?}"), "will is withheld", "allow_revoked_publishers"]);
    }
    assert_eq!(ann.subscribe("a/retained", 0), 0);
    until_logged(&broker, &["its retained message is withheld", "allow_revoked_publishers", "a/retained"]);
    ann.nothing();

    assert!(reload(&broker, "broker.yaml", "publishers: false", "publishers: true").contains(" 200 "));
    until_logged(&broker, &["WARN", "allow_revoked_publishers: true"]);
    let mut later = connected(address, &as_user("ann", Connect::clean(V5, "later")));
    assert_eq!(later.subscribe("a/retained", 0), 0);
    later.gets("kept");
}

#[test]
#[ignore = "e2e/test processes"]
fn messages_of_a_revoked_publisher_are_delivered_if_that_is_allowed_from_the_start() {
    let (broker, _, mut ann) = revoke("allow_revoked_publishers: true");
    let mut wills = [(); 3].map(|()| ann.message().payload);
    wills.sort();
    assert_eq!(wills, [b"bob", b"cat", b"dan"]);
    assert_eq!(ann.subscribe("a/retained", 0), 0);
    ann.gets("kept");
    until_logged(&broker, &["WARN", "allow_revoked_publishers: true"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_password_file_may_end_in_a_short_hash_without_a_line_break() {
    let file = format!("{}\n{}", password_line("ann", 32), password_line("bob", 16));
    let (broker, address) = start(&[("users", &file)], "auth: { password_file: FOLDER/users, no_match: allow }");
    connected(address, &as_user("bob", Connect::clean(V5, "bob")));
    until_logged(&broker, &["WARN", "line 2", "add a line break"]);

    let more = format!("{}\n{}", password_line("bob", 16), password_line("cat", 16));
    assert!(reload(&broker, "users", &password_line("bob", 16), &more).contains(" 200 "));
    connected(address, &as_user("cat", Connect::clean(V5, "cat")));

    // The file while it is written again: 24 characters of the first hash are 18 bytes.
    let whole = std::fs::read_to_string(broker.path("users")).unwrap();
    let cut = &whole[..password_line("ann", 32).rfind('$').unwrap() + 1 + 24];
    let answer = reload(&broker, "users", &whole, cut);
    assert!(answer.contains(" 422 ") && answer.contains("half written"), "{answer}");
    connected(address, &as_user("cat", Connect::clean(V5, "cat")));
}
