//! Users and listeners that may send only so much in a second: they are slowed down, and lose nothing.

use std::time::{Duration, Instant};

use mqtt_test_support::broker::passwd;

use crate::access::broker::{Broker, free_address};
use crate::access::client::Client;
use crate::access::wire::*;

/// A counter or gauge of the broker.
fn metric(broker: &Broker, name: &str) -> u64 {
    let metrics = broker.ask("GET /metrics");
    let line = metrics.lines().find(|line| line.starts_with(name));
    line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap_or_default()
}

#[test]
#[ignore = "e2e/test processes"]
fn who_sends_too_much_is_slowed_down_and_loses_nothing() {
    let (listener, users, folder) = (free_address(), free_address(), tempfile::tempdir().unwrap());
    passwd(&folder.path().join("users"), "ann", "secret", &[]);
    let rules = "topic readwrite #\nuser ann\ntopic readwrite #\nlimit messages_per_second 50\nlimit connections 1\n";
    std::fs::write(folder.path().join("acl"), rules).unwrap();
    let config = format!(
        "auth: {{ password_file: FOLDER/users, acl_file: FOLDER/acl }}\nlisteners:\n\
         \x20 - {{ url: \"mqtt://{users}\" }}\n\
         \x20 - {{ url: \"mqtt://{listener}\", allow_anonymous: true, bytes_per_second: 2000 }}"
    );
    let broker = Broker::start(folder, &config);
    let login = |client_id: &str| {
        let (user, password) = (Some(b"ann".to_vec()), Some(b"secret".to_vec()));
        let mut client = Client::dial(users, V5);
        client.send(&Connect { user, password, ..Connect::clean(V5, client_id) }.bytes());
        client
    };
    let mut ann = login("one");
    ann.accepted();
    let users = || broker.ask("GET /api/v1/users");
    assert!(users().contains(r#""users":[{"connections":1,"user":"ann"}]"#), "{}", users());
    login("two").refused(0x97, 3);

    let mut anonymous = Client::dial(listener, V5);
    anonymous.send(&Connect::clean(V5, "anonymous").bytes());
    anonymous.accepted();
    // 150 messages at 50 a second, and 6 kB at 2 kB a second: the first second's worth goes at once.
    for (client, payload) in [(&mut ann, "x".to_owned()), (&mut anonymous, "x".repeat(30))] {
        let began = Instant::now();
        let all: Vec<u8> = (1..=150).flat_map(|id| publish(V5, 0x32, "a", id, &[], &payload)).collect();
        client.send(&all);
        for id in 1..=150 {
            assert!(client.answered(PUBACK, id) < 0x80);
        }
        assert!(began.elapsed() >= Duration::from_millis(1500), "{:?}", began.elapsed());
    }
    assert!(metric(&broker, "mqtt_broker_clients_paced_total") >= 2);
    drop(ann);
    broker.until("she has no connection any more", || users().contains(r#""users":[]"#));
    broker.until("the place is free", || login("two").next().body[1] == 0);
}
