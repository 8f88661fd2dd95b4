//! Brokers that have nothing but a database.

use std::net::SocketAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use mqtt_storage::limits::DATABASE_REQUEST_TIMEOUT;
use mqtt_test_support::broker::{Broker, PATIENCE, free_address};
use mqtt_test_support::client::Client;
use mqtt_test_support::ledger::client::{Dial, Wire};
use mqtt_test_support::ledger::load::{Load, Shape};
use mqtt_test_support::servers::{Postgres, Redis, Server};
use mqtt_test_support::wire::{Connect, PUBACK, V5};
use tokio::net::TcpStream;
use tokio::time::sleep;

use crate::storage::proxy::Proxy;

/// A broker in a folder of its own: each is on another machine.
pub(crate) fn start(url: &str, address: SocketAddr) -> Broker {
    let config = format!(
        "node: {{ name: node, workers: 1 }}\nreplication: {{ shards: 2 }}\nstorage: {{ url: \"{url}\" }}\n\
         listeners: [{{ url: \"mqtt://{address}\" }}]"
    );
    Broker::start(tempfile::tempdir().expect("a folder"), &config)
}

pub(crate) fn dial(address: SocketAddr) -> Dial {
    Rc::new(move || {
        Box::pin(async move {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            let wire: Wire = Box::new(stream);
            Ok(wire)
        })
    })
}

/// Does something that blocks while the clients go on.
pub(crate) async fn beside<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.expect("no panic")
}

#[test]
#[ignore = "e2e/test databases"]
fn k1_brokers_and_their_postgres_are_killed_and_nothing_acknowledged_is_lost() {
    brokers_and_their_database_are_killed::<Postgres>();
}

#[test]
#[ignore = "e2e/test databases"]
fn k1_brokers_and_their_redis_are_killed_and_nothing_acknowledged_is_lost() {
    brokers_and_their_database_are_killed::<Redis>();
}

fn brokers_and_their_database_are_killed<S: Server>() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let history = tokio::task::LocalSet::new().block_on(&runtime, async {
        let mut server = S::start();
        let (url, address) = (S::url(server.address()), free_address());
        let mut broker = start(&url, address);
        let shape = Shape { publishers: 3, persistent: 4, passing: 0, contended: 0, pace: Duration::from_millis(10) };
        let load = Load::start(vec![dial(address)], shape, 7);
        load.until_subscribed(shape.persistent, PATIENCE).await.expect("subscribed");
        for round in 0..4 {
            let before = load.acknowledged();
            let deadline = Instant::now() + PATIENCE;
            while load.acknowledged() < before + 50 {
                assert!(Instant::now() < deadline, "round {round}: nothing is acknowledged any more");
                sleep(Duration::from_millis(10)).await;
            }
            if round % 2 == 0 {
                drop(broker.kill());
                let url = url.clone();
                broker = beside(move || start(&url, address)).await;
            } else {
                server = beside(move || {
                    server.kill();
                    server.run();
                    server
                })
                .await;
            }
        }
        let history = load.finish(2 * PATIENCE).await.expect("all is acknowledged");
        drop((broker, server));
        history
    });
    let violations = history.violations();
    assert!(violations.is_empty(), "{} violations: {:?}", violations.len(), &violations[..violations.len().min(20)]);
}

#[test]
#[ignore = "e2e/test databases"]
fn k3_while_the_database_does_not_answer_clients_are_refused_in_time_and_later_served_again() {
    const SUCCESS: u8 = 0;
    let server = Postgres::start();
    let proxy = Proxy::start(server.address());
    let address = free_address();
    let broker = start(&Postgres::url(proxy.address), address);
    let connected = |connect: &Connect| {
        let mut client = Client::dial(address, V5);
        client.send(&connect.bytes());
        client.accepted();
        client
    };
    let mut subscriber = connected(&Connect::kept(V5, "subscriber"));
    subscriber.subscribe("a", 1);
    let mut publisher = connected(&Connect::clean(V5, "publisher"));
    let id = publisher.publish(1, "a", "before");
    assert_eq!(publisher.answered(PUBACK, id), SUCCESS);

    proxy.hold(true);
    let begun = Instant::now();
    publisher.publish(1, "a", "meanwhile");
    publisher.ended(0x9c);
    // Three seconds, and what a busy machine needs: less than the time after which the broker gives the connection up.
    assert!(begun.elapsed() < DATABASE_REQUEST_TIMEOUT, "K3: refused after {:?}", begun.elapsed());
    broker
        .until("it says that it waits for the database", || broker.ask("GET /api/v1/node").contains("does not answer"));
    proxy.hold(false);

    broker.until("it stores messages again", || {
        let mut client = Client::dial(address, V5);
        client.send(&Connect::clean(V5, "another").bytes());
        let is_accepted = client.receive().is_some_and(|answer| answer.first == 0x20 && answer.body[1] == SUCCESS);
        is_accepted && {
            client.publish(1, "a", "after");
            client
                .receive()
                .is_some_and(|answer| answer.first == PUBACK && answer.body.get(2).is_none_or(|reason| *reason < 0x80))
        }
    });
}
