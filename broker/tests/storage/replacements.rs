//! A node's machine dies, and its database keeps the connections.

use std::net::SocketAddr;
use std::time::Instant;

use futures_util::future::join_all;
use mqtt_model::identity::{GroupId, Incarnation, NodeIncarnation};
use mqtt_storage::Store;
use mqtt_test_support::pooler::Pooler;
use mqtt_test_support::servers::{Postgres, Redis, Server};
use mqtt_test_support::timing::bound;

use crate::storage::engines::{append, entries, open, place, run};
use crate::storage::proxy::Proxy;

type Url = fn(SocketAddr) -> String;

#[test]
#[ignore = "e2e/test databases"]
fn a_living_process_keeps_its_node_and_a_silent_one_is_replaced_within_seconds_and_fenced() {
    let (postgres, redis) = (Postgres::start(), Redis::start());
    let (sessions, transactions) =
        (Pooler::start(&postgres, "session", 10), Pooler::start(&postgres, "transaction", 1));
    let user = "ACL SETUSER limited on >secret ~* +@all -@dangerous -client +info +config|get";
    assert_eq!(redis.ask(user).as_deref(), Some("+OK"));
    let ways: [(&str, SocketAddr, Url); 5] = [
        ("postgres", postgres.address(), Postgres::url),
        ("session_pooler", sessions.address, Postgres::url),
        ("transaction_pooler", transactions.address, Postgres::url),
        ("redis", redis.address(), Redis::url),
        ("without_client_list", redis.address(), |address| format!("valkey://limited:secret@{address}")),
    ];
    run(join_all(ways.map(|(schema, address, url)| is_replaced(schema, address, url))));
}

async fn is_replaced(schema: &str, server: SocketAddr, url: Url) {
    let proxy = Proxy::start(server);
    let at = |address| place(&format!("storage: {{ url: \"{}\", schema: {schema} }}", url(address)));
    let (first, log, _) = open(&at(proxy.address)).await;
    let group = log.group(GroupId(3));
    append(&group, "of the first").await.expect("durable");

    // Unlike a start, this gives up at the first heartbeat.
    let earlier = NodeIncarnation { incarnation: Incarnation(0), ..first.origin };
    let error = Store::open_in_place_of(&at(server), "node", earlier).await.err().expect(schema);
    assert!(error.to_string().contains("node node is in use by another process"), "{schema}: {error}");

    proxy.hold(true);
    let (late, died) = (append(&group, "too late"), Instant::now());
    let (_second, others, _) = open(&at(server)).await;
    assert!(died.elapsed() < bound(15_000, 30_000), "{schema}: after {:?}", died.elapsed());
    append(&others.group(GroupId(3)), "of the second").await.expect("durable");
    proxy.hold(false);
    let error = late.await.expect_err(schema);
    assert!(error.to_string().contains("another process has become node node"), "{schema}: {error}");
    assert_eq!(entries(&others.group(GroupId(3))).await, ["of the first", "of the second"], "{schema}");
}
