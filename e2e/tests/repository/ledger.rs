//! Tests the ledger itself with a broker whose behaviour is known: Mosquitto without persistence keeps everything while
//! it runs, and loses everything when it is killed.

use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use mqtt_client::Options;
use mqtt_drill::{Ledger, Load};
use mqtt_e2e::demo;
use mqtt_e2e::service::Endpoint;
use mqtt_test_support::ports::free_address;

const DEADLINE: Duration = Duration::from_secs(30);

/// A Mosquitto on loopback, killed when it is dropped.
struct Mosquitto {
    process: Child,
    address: SocketAddr,
}

impl Mosquitto {
    fn start(address: SocketAddr) -> Self {
        let process = Command::new("mosquitto")
            .args(["-p", &address.port().to_string()])
            .env("PATH", format!("{}:/usr/sbin", std::env::var("PATH").unwrap()))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("mosquitto runs (Debian: apt-get install mosquitto)");
        Self { process, address }
    }

    fn endpoint(&self) -> Endpoint {
        Endpoint { address: self.address, namespace: None, user: None }
    }

    fn kill(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

impl Drop for Mosquitto {
    fn drop(&mut self) {
        self.kill();
    }
}

fn load(name: &str) -> Load {
    let load = demo::load(name);
    Load { publishers: 2, subscribers: 2, per_second: 200, options: Options { window: 8, ..load.options }, ..load }
}

#[tokio::test]
#[ignore = "e2e/test processes"]
async fn a_broker_that_keeps_everything_balances() {
    let broker = Mosquitto::start(free_address());
    let ledger = Ledger::start(broker.endpoint(), load("keeps"), DEADLINE).await.unwrap();
    ledger.more(200, DEADLINE).await.unwrap();
    let balance = ledger.settle(DEADLINE).await.unwrap();
    assert!(balance.kept(), "{balance}");
    assert!(balance.acknowledged >= 200, "{balance}");
    assert_eq!(balance.received, [balance.acknowledged; 2], "{balance}");
}

#[tokio::test]
#[ignore = "e2e/test processes"]
async fn a_broker_that_forgets_is_found_out() {
    let address = free_address();
    let mut broker = Mosquitto::start(address);
    let ledger = Ledger::start(broker.endpoint(), load("forgets"), DEADLINE).await.unwrap();
    ledger.more(200, DEADLINE).await.unwrap();
    broker.kill();
    let _broker = Mosquitto::start(address);
    ledger.more(200, DEADLINE).await.unwrap();
    // Lost messages never arrive, so there is no need to wait long for them.
    let balance = ledger.settle(DEADLINE / 6).await.unwrap();
    assert!(!balance.kept(), "{balance}");
    assert!(balance.sessions_lost > 0 && balance.reconnects > 0, "{balance}");
}
