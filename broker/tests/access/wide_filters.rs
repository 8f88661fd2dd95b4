//! Subscriptions of which a client may read only a part, on every path by which a message reaches it. The rules name client ids, so
//! that no password has to be checked.

use std::net::SocketAddr;

use serde_json::json;

use crate::access::broker::{Broker, free_address};
use crate::access::client::{Client, connected};
use crate::access::token::{TokenKey, key_set};
use crate::access::wire::*;

const RULES: &str =
    "client root\ntopic #\nclient reader\ntopic read a/#\ntopic deny a/secret\ntopic read $SYS/broker/version\n";

fn start(rules: &str, more: &str) -> (Broker, SocketAddr) {
    let (address, folder) = (free_address(), tempfile::tempdir().unwrap());
    std::fs::write(folder.path().join("acl"), rules).unwrap();
    let config = format!(
        "node: {{ workers: 2 }}\nauth: {{ acl_file: FOLDER/acl, client_id: any, {more} }}\nlisteners: [{{ url: \"mqtt://{address}\" }}]"
    );
    (Broker::start(folder, &config), address)
}

/// Returns when every worker has the new rules: each looks for them at a CONNECT, and connections go to the workers in turn.
fn reload(broker: &Broker, address: SocketAddr, rules: &str) {
    std::fs::write(broker.path("acl"), rules).unwrap();
    assert!(broker.ask("POST /api/v1/reload").contains(" 200 "));
    let _open: Vec<Client> = (0..8).map(|_| connected(address, &Connect::clean(V5, ""))).collect();
}

#[test]
#[ignore = "e2e/test processes"]
fn live_retained_and_queued_messages_and_wills_are_each_checked() {
    let (broker, address) = start(&format!("{RULES}client dying\ntopic #"), "");
    let mut root = connected(address, &Connect::clean(V5, "root"));
    let mut publish = |flags: u8| ["b", "a/secret", "a/open"].map(|topic| root.publishes(flags, topic, &[], topic));
    publish(3);
    for (connect, qos) in [Connect::clean(V3, "reader"), Connect::kept(V5, "reader")]
        .iter()
        .flat_map(|connect| (0..3).map(move |qos| (connect, qos)))
    {
        let mut reader = connected(address, connect);
        assert_eq!(reader.subscribe("#", qos), qos);
        assert!(reader.gets("a/open").retain());
        publish(qos << 1);
        reader.gets("a/open");
        for topic in ["a/secret", "a/open"] {
            let mut dying = connected(address, &Connect::clean(V5, "dying").will(topic, topic));
            dying.send(&packet(0xe0, &[0x04]));
            dying.end();
        }
        reader.gets("a/open");
        reader.nothing();
        reader.disconnect();
    }
    // The restored subscription is checked too, for queued messages and for live ones.
    publish(2);
    let mut reader = connected(address, &Connect::kept(V5, "reader"));
    reader.gets("a/open");
    publish(0);
    reader.gets("a/open");
    reader.nothing();
    broker.until("they are counted", || {
        let metrics = broker.ask("GET /metrics");
        metrics.lines().any(|line| line.starts_with("mqtt_broker_deliveries_denied_total") && !line.ends_with(" 0"))
    });
}

#[test]
#[ignore = "e2e/test processes"]
fn k21_rules_of_any_size_lose_no_queued_message() {
    let with_denials = |count: usize| {
        let denials = (0..count).map(|number| format!("topic deny a/{number:0100}\n"));
        format!("{RULES}topic deny a/lost\n{}", denials.collect::<String>())
    };
    // The shard can keep the first list, but not the second.
    for (denials, is_kept) in [(300, true), (3_000, false)] {
        let (broker, address) = start(RULES, "");
        let mut reader = connected(address, &Connect::kept(V5, "reader"));
        assert_eq!(reader.subscribe("a/#", 1), 1);
        reader.disconnect();
        let mut root = connected(address, &Connect::clean(V5, "root"));
        ["a/lost", "a/open"].into_iter().for_each(|topic| root.publishes(2, topic, &[], topic));
        reload(&broker, address, &with_denials(denials));
        let mut reader = connected(address, &Connect::kept(V5, "reader"));
        if !is_kept {
            broker.until("it is suspended", || broker.ask("GET /api/v1/suspensions").contains("over 256 KiB of rules"));
            assert_eq!([reader.subscribe("a/+", 1), reader.subscribe("a/open", 1)], [0x97, 1]);
        }
        reader.gets("a/open");
        reader.nothing();
        reload(&broker, address, RULES);
        reader.gets("a/lost");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn reports_under_sys_are_each_checked() {
    let (_broker, address) = start(RULES, "");
    let mut reader = connected(address, &Connect::clean(V5, "reader"));
    assert_eq!(reader.subscribe("$SYS/#", 0), 0);
    // The last report and the next one.
    for _ in 0..2 {
        assert_eq!(reader.message().topic, "$SYS/broker/version");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_subscription_follows_rules_that_become_narrower_and_wider() {
    let everything = "client root\ntopic #\nclient reader\ntopic #";
    let (broker, address) = start(everything, "");
    let mut root = connected(address, &Connect::clean(V5, "root"));
    let mut reader = connected(address, &Connect::clean(V5, "reader"));
    assert_eq!(reader.subscribe("a/+", 1), 1);
    let only_secret = "client root\ntopic #\nclient reader\ntopic a/secret";
    for (rules, readable) in
        [(RULES, vec!["a/open"]), (only_secret, vec!["a/secret"]), (everything, vec!["a/secret", "a/open"])]
    {
        reload(&broker, address, rules);
        for topic in ["a/secret", "a/open"] {
            root.publishes(2, topic, &[], topic);
        }
        for topic in readable {
            reader.gets(topic);
        }
        reader.nothing();
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn unreadable_messages_displace_none_in_a_queue_and_a_narrower_right_deletes_none() {
    let (broker, address) = start(RULES, "");
    assert_eq!(
        broker
            .call("PUT /api/v1/queues", r#"{"classes": [{"name": "short", "client_id": "reader", "messages_max": 4}]}"#)
            .0,
        200
    );
    let mut root = connected(address, &Connect::clean(V5, "root"));
    let mut publish = |topics: &[&str]| topics.iter().for_each(|topic| root.publishes(2, topic, &[], topic));
    let takes = |topics: &[&str]| {
        let mut reader = connected(address, &Connect::kept(V5, "reader"));
        topics.iter().for_each(|topic| _ = reader.gets(topic));
        reader.nothing();
        reader.disconnect();
    };
    let mut reader = connected(address, &Connect::kept(V5, "reader"));
    assert_eq!(reader.subscribe("#", 1), 1);
    reader.disconnect();
    // First with the rules of the SUBSCRIBE, then with those of a CONNECT.
    for _ in 0..2 {
        publish(&["a/1", "a/2", "a/3", "a/4"]);
        publish(&["b", "a/secret"].repeat(10));
        takes(&["a/1", "a/2", "a/3", "a/4"]);
    }
    reload(&broker, address, "client root\ntopic #\nclient reader\ntopic read b");
    publish(&["a/1", "a/2"]);
    takes(&[]);
    reload(&broker, address, RULES);
    takes(&["a/1", "a/2"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_new_token_with_fewer_rights_narrows_a_subscription() {
    let (address, folder, key) = (free_address(), tempfile::tempdir().unwrap(), TokenKey::new("one"));
    std::fs::write(folder.path().join("keys"), key_set(&[&key])).unwrap();
    let config = format!(
        "auth: {{ jwt: [{{ issuer: i, audience: [mqtt], jwks_file: FOLDER/keys, rules_claim: rules }}] }}\n\
         listeners: [{{ url: \"mqtt://{address}\" }}]"
    );
    let _broker = Broker::start(folder, &config);
    let with = |rules: &[&str]| {
        let token = key.sign(&json!({"iss": "i", "aud": "mqtt", "sub": "ann", "exp": u32::MAX, "rules": rules}));
        [string(AUTH_METHOD, "OAUTH2-JWT"), string(AUTH_DATA, token)].concat()
    };
    let [mut root, mut reader] =
        ["root", "reader"].map(|client_id| connected(address, &Connect::clean(V5, client_id).with(&with(&["#"]))));
    assert_eq!(reader.subscribe("#", 1), 1);
    reader.send(&packet(0xf0, &[&[0x19][..], &properties(V5, &with(&["read a"]))].concat()));
    assert_eq!(reader.next().first, 0xf0);
    for topic in ["b", "a"] {
        root.publishes(2, topic, &[], topic);
    }
    reader.gets("a");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_shared_group_loses_nothing_to_a_member_that_may_not_read_it() {
    let (broker, address) = start(&format!("{RULES}client member\ntopic #\nclient other\ntopic #"), "");
    let mut root = connected(address, &Connect::clean(V5, "root"));
    let mut reader = connected(address, &Connect::clean(V5, "reader"));
    assert_eq!(reader.subscribe("$share/g/a/#", 1), 0x87);
    broker.until("the reason is known", || broker.ask("GET /api/v1/refusals").contains("only a part of the filter"));
    assert_eq!(reader.subscribe("$share/g/a/open", 1), 1);

    // A member loses its right while a message of the group waits in its queue, and returns before the other member.
    let join = |client_id| {
        let mut member = connected(address, &Connect::kept(V5, client_id));
        assert_eq!(member.subscribe("$share/g/b", 1), 1);
        member.disconnect();
    };
    ["member", "other"].into_iter().for_each(join);
    broker.until("both are away", || {
        let clients = broker.ask("GET /api/v1/clients");
        !clients.contains("member") && !clients.contains("other")
    });
    for _ in 0..4 {
        root.publishes(2, "b", &[], "for the group");
    }
    reload(&broker, address, &format!("{RULES}client other\ntopic #"));
    connected(address, &Connect::kept(V5, "member")).nothing();
    let mut other = connected(address, &Connect::kept(V5, "other"));
    for _ in 0..4 {
        other.gets("for the group");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn the_strict_mode_refuses_what_is_not_readable_as_a_whole() {
    let (_broker, address) = start(RULES, "acl_mode: strict");
    let mut reader = connected(address, &Connect::clean(V5, "reader"));
    assert_eq!(["#", "a/#", "a/open/#"].map(|filter| reader.subscribe(filter, 1)), [0x87, 0x87, 1]);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_list_with_an_incomplete_share_rule_and_cr_line_ends_is_in_force_with_a_warning() {
    let (broker, address) = start("# rules\rtopic read $share/a\rtopic read a\r", "");
    assert_eq!(connected(address, &Connect::clean(V5, "c")).subscribe("$share/g/a", 1), 1);
    let log = std::fs::read_to_string(broker.path("log")).unwrap();
    assert!(log.contains("line 2: the rule names no shared subscription"), "{log}");
}
