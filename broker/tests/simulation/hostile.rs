//! Clients that ask for as much as they can, and go without a word: large wills, overlapping and long filters, long properties,
//! messages that nobody wants, and bytes that are no MQTT. The ledger of the others must not show it (K9, K13).

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use anyhow::Result;
use mqtt_cluster::limits::LIST_BYTES_MAX;
use mqtt_model::message::{QoS, SubscriptionOptions};
use mqtt_model::protocol::{
    Connect, Packet, Properties, PropertiesBuilder, PropertyId, Publish, Subscribe, SubscribeFilters, Version, WillView,
};
use mqtt_shard::limits::FILTER_BYTES_MAX;
use rand::Rng;
use rand::rngs::StdRng;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::client::{Dial, Wire};

const PACE: Duration = Duration::from_millis(100);
/// How long one stays connected, at most.
const STAY_MS_MAX: u64 = 2_000;
/// With its properties, the largest will is a log entry of its own.
const WILL_BYTES: usize = 64 << 10;
const FILTERS: usize = 64;
/// Now and then it adds so many filters of the greatest length, which do not fit into one frame.
const LONG_FILTERS: usize = LIST_BYTES_MAX / FILTER_BYTES_MAX + 8;
const USER_PROPERTIES: usize = 32;

/// A hostile client that comes again and again.
pub(crate) struct Hostile {
    go_on: Rc<Cell<bool>>,
    task: JoinHandle<()>,
}

impl Hostile {
    /// Starts it on the current `LocalSet`.
    pub(crate) fn start(nodes: &[Dial], mut rng: StdRng) -> Hostile {
        let go_on = Rc::new(Cell::new(true));
        let (nodes, goes_on) = (nodes.to_vec(), go_on.clone());
        let task = tokio::task::spawn_local(async move {
            while goes_on.get() {
                let node = &nodes[rng.random_range(0..nodes.len())];
                // It is refused, or its node dies: it comes again.
                let _ = harass(node, &mut rng).await;
                sleep(PACE).await;
            }
        });
        Hostile { go_on, task }
    }

    /// Ends it.
    pub(crate) async fn end(self) {
        self.go_on.set(false);
        self.task.await.expect("a hostile client has no reason to panic");
    }
}

async fn harass(node: &Dial, rng: &mut StdRng) -> Result<()> {
    let mut wire = node().await?;
    if rng.random_bool(0.1) {
        let noise: Vec<u8> = (0..rng.random_range(1..500)).map(|_| rng.random()).collect();
        return Ok(wire.write_all(&noise).await?);
    }
    let client_id = format!("hostile-{}", rng.random_range(0..2));
    let will = "w".repeat(rng.random_range(0..WILL_BYTES));
    let properties = (0..USER_PROPERTIES).fold(PropertiesBuilder::new(), |properties, number| {
        properties.user(&format!("name-{number}"), &"value".repeat(20))
    });
    let expiry = PropertiesBuilder::new().int(PropertyId::SessionExpiryInterval, rng.random_range(0..3));
    let connect = Packet::Connect(Connect {
        bridge: false,
        version: Version::V5,
        clean_start: rng.random(),
        keep_alive_seconds: 1,
        properties: expiry.properties(),
        client_id: &client_id,
        will: Some(WillView {
            topic: "hostile/will",
            payload: will.as_bytes(),
            qos: QoS::ExactlyOnce,
            retain: rng.random(),
            properties: properties.properties(),
        }),
        user_name: None,
        password: None,
    });
    send(&mut wire, &connect).await?;
    let mut filters = Vec::new();
    let options = SubscriptionOptions { qos: QoS::AtLeastOnce, ..SubscriptionOptions::default() };
    if rng.random_bool(0.1) {
        for number in 0..LONG_FILTERS {
            SubscribeFilters::append(&mut filters, &format!("{number:x<FILTER_BYTES_MAX$}"), options);
        }
    }
    SubscribeFilters::append(&mut filters, "$share/hostile/hostile/#", options);
    for _ in 0..FILTERS {
        let levels = ["load", "hostile", "+", "1", "a", "kept"];
        let depth = rng.random_range(1..5);
        let mut filter: Vec<&str> = (0..depth).map(|_| levels[rng.random_range(0..levels.len())]).collect();
        if rng.random() {
            filter.push("#");
        }
        SubscribeFilters::append(&mut filters, &filter.join("/"), options);
    }
    let filters = SubscribeFilters::built(&filters);
    send(&mut wire, &Packet::Subscribe(Subscribe { packet_id: 1, properties: Properties::default(), filters })).await?;
    for packet_id in 2..rng.random_range(2..20) {
        let publish = Publish {
            dup: rng.random(),
            qos: QoS::ExactlyOnce,
            retain: false,
            topic: "hostile/publish",
            packet_id,
            properties: properties.properties(),
            payload: will.as_bytes(),
        };
        send(&mut wire, &Packet::Publish(publish)).await?;
    }
    // It reads a little, or nothing, and acknowledges nothing.
    let stay = Duration::from_millis(rng.random_range(0..STAY_MS_MAX));
    let mut buffer = [0; 1024];
    let reads = rng.random_range(0..10);
    let _ = timeout(stay, async {
        for _ in 0..reads {
            wire.read_exact(&mut buffer).await?;
        }
        sleep(stay).await;
        anyhow::Ok(())
    })
    .await;
    Ok(())
}

async fn send(wire: &mut Wire, packet: &Packet<'_>) -> Result<()> {
    let mut out = Vec::new();
    packet.encode(Version::V5, &mut out);
    // A broker that does not read is left.
    Ok(timeout(Duration::from_secs(1), wire.write_all(&out)).await??)
}
