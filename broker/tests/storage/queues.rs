//! K14 in databases: a long queue lies in segments there too.

use mqtt_test_support::broker::free_address;
use mqtt_test_support::numbered::Numbered;
use mqtt_test_support::servers::{Postgres, Redis, Server};

use crate::storage::brokers::start;

const COUNT: usize = 250;

#[test]
#[ignore = "e2e/test databases"]
fn k14_a_queue_in_segments_in_postgres_survives_kills_and_is_deleted_when_it_is_consumed() {
    a_long_queue(Postgres::start(), |server| {
        server.ask("SELECT count(DISTINCT file) FROM mqtt_broker.pieces WHERE file LIKE 'queue-%'") != "0"
    });
}

#[test]
#[ignore = "e2e/test databases"]
fn k14_a_queue_in_segments_in_redis_survives_kills_and_is_deleted_when_it_is_consumed() {
    a_long_queue(Redis::start(), |server| server.ask("KEYS *queue-*").expect("an answer") != "*0");
}

fn a_long_queue<S: Server>(mut server: S, has_segments: impl Fn(&S) -> bool) {
    let (url, address) = (S::url(server.address()), free_address());
    let broker = start(&url, address);
    let mut queue = Numbered::subscribe(address, "back-end", 32 << 10);
    queue.publish(address, 0..COUNT);
    broker.until("it has queue segments", || has_segments(&server));
    drop(broker.kill());
    server.kill();
    server.run();

    let broker = start(&url, address);
    queue.receive(address, 0..COUNT);
    broker.until("consumed segments are deleted", || !has_segments(&server));
}
