//! Clients on every broker, and a record of how each broker serves them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Result, ensure};
use mqtt_model::message::QoS;
use mqtt_test_support::ledger::pauses::Device;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::brokers::Brokers;
use crate::client::{Dial, connect};
use crate::identity;

const PAUSE: Duration = Duration::from_millis(400);
/// The filters of newcomers do not fit into one packet of the network.
const FILTER_BYTES: usize = 1_500;

/// What the clients of one broker have seen.
#[derive(Debug, Default)]
pub(super) struct Service {
    /// Disconnects and refusals.
    pub failures: Vec<String>,
    pub pubacks: usize,
    pub puback_max: Duration,
    /// How often it was asked whether it is ready, by the answer.
    pub ready: usize,
    pub not_ready: usize,
}

type Record = Rc<RefCell<BTreeMap<&'static str, Service>>>;

/// On each broker, a client that stays and publishes to sessions in all shards, and newcomers that subscribe.
pub(super) struct Clients {
    record: Record,
    _tasks: JoinSet<()>,
}

impl Clients {
    pub(super) async fn start(brokers: &Rc<Brokers>, hosts: &[&'static str]) -> Result<Clients> {
        const SESSIONS: usize = 12;
        for number in 0..SESSIONS {
            let name = format!("away-{number}");
            Device::connect(&brokers.dial(hosts[0]), &name, true).await?.subscribe(&[&name]).await?;
        }
        let (record, mut tasks) = (Record::default(), JoinSet::new());
        for &host in hosts {
            let (dial, of_resident) = (brokers.dial(host), record.clone());
            tasks.spawn_local(async move {
                loop {
                    let Err(error) = reside(&dial, host, SESSIONS, &of_resident).await;
                    of_resident.borrow_mut().entry(host).or_default().failures.push(format!("{error:#}"));
                    sleep(PAUSE).await;
                }
            });
            let (brokers, record) = (brokers.clone(), record.clone());
            tasks.spawn_local(async move {
                for number in 0..u32::MAX {
                    let is_ready = brokers.status(host).is_some_and(|status| status.not_ready.is_empty());
                    let visited = visit(&brokers.dial(host), &format!("new-{host}-{number}"), number % 2 == 0).await;
                    {
                        let mut record = record.borrow_mut();
                        let service = record.entry(host).or_default();
                        *if is_ready { &mut service.ready } else { &mut service.not_ready } += 1;
                        service.failures.extend(visited.err().map(|error| format!("{error:#}")));
                    }
                    sleep(PAUSE).await;
                }
            });
        }
        Ok(Clients { record, _tasks: tasks })
    }

    /// What they have seen since the last call, by broker.
    pub(super) fn take(&self) -> BTreeMap<&'static str, Service> {
        self.record.take()
    }
}

async fn reside(dial: &Dial, host: &'static str, sessions: usize, record: &Record) -> Result<std::convert::Infallible> {
    let mut device = Device::connect(dial, &format!("resident-{host}"), true).await?;
    let mut number = 0;
    loop {
        number = (number + 1) % sessions;
        let begun = Instant::now();
        device.publish(QoS::AtLeastOnce, &format!("away-{number}")).await?;
        device.expect_receipt().await?;
        {
            let mut record = record.borrow_mut();
            let service = record.entry(host).or_default();
            (service.pubacks, service.puback_max) = (service.pubacks + 1, service.puback_max.max(begun.elapsed()));
        }
        sleep(PAUSE).await;
    }
}

/// Connects once, and subscribes.
async fn visit(dial: &Dial, client_id: &str, is_persistent: bool) -> Result<()> {
    let (mut sender, mut receiver, _) = connect(dial, &identity(client_id, is_persistent)).await?;
    sender.subscribe(1, QoS::AtLeastOnce, &[&format!("{client_id}/{}", "x".repeat(FILTER_BYTES))]).await?;
    let answer = receiver.next().await?;
    ensure!(answer.grants(), "{client_id} got {answer:?}");
    Ok(())
}
