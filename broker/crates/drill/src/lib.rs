//! The ledger of `ctl drill`, of the demo and of the tests on Kubernetes: publishers and persistent subscribers that record every
//! message sent, acknowledged and received, and reconnect for as long as it takes. At the end, the records are compared.
//!
//! As in the contract, a message counts as acknowledged when its PUBACK or PUBREC has arrived, and only then.
//!
//! Deliberately absent: what happens to the brokers meanwhile. That is for whoever keeps the ledger.

mod clients;
mod records;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use mqtt_client::{Connector, Options, QoS};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use self::clients::Shared;
pub use self::records::Balance;
use self::records::Records;

/// Pause between two looks at the records.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);
/// How long clients without an error may take to start.
const START_MAX: Duration = Duration::from_secs(60);
/// How long the subscribers go on after the last message, since a duplicate comes later still.
const DUPLICATES_WAIT: Duration = Duration::from_millis(200);

/// The clients of a ledger.
#[derive(Clone, Debug)]
pub struct Load {
    /// Prefix of all client ids.
    pub name: String,
    /// Each publisher has its own topic below this one.
    pub topic: String,
    /// QoS of all messages and subscriptions: 1 or 2.
    pub qos: QoS,
    /// Number of publishers.
    pub publishers: u32,
    /// Number of subscribers, each of which receives all messages.
    pub subscribers: u32,
    /// Messages per second of each publisher, while its window has room.
    pub per_second: u32,
    /// The options of every client, apart from its client id. They ask for a persistent session.
    pub options: Options,
    /// Otherwise each connection of a publisher has a new session, which does not do for QoS 2.
    pub publishers_keep_sessions: bool,
    /// A publisher that waits longer for an acknowledgement connects again.
    pub acknowledgement_timeout: Option<Duration>,
}

/// A running ledger. Dropping it stops its clients.
pub struct Ledger<C> {
    shared: Arc<Shared<C>>,
    publishers: JoinSet<()>,
    subscribers: JoinSet<()>,
}

impl<C: Connector> Ledger<C> {
    /// Subscribes all subscribers, and then publishes. Returns when each publisher has an acknowledgement.
    ///
    /// It fails if they have not got so far within `patience`. With none, it fails at the first error of a client.
    pub async fn start(connector: C, load: Load, patience: Duration) -> Result<Ledger<C>> {
        let (publishers, subscribers) = (load.publishers, load.subscribers);
        let shared = Arc::new(Shared::new(connector, load));
        let mut ledger = Ledger { shared, publishers: JoinSet::new(), subscribers: JoinSet::new() };
        for number in 0..subscribers {
            ledger.subscribers.spawn(ledger.shared.clone().subscribe(number));
        }
        ledger.wait_for_start(patience, Records::have_all_subscribed).await?;
        for number in 0..publishers {
            ledger.publishers.spawn(ledger.shared.clone().publish(number));
        }
        ledger.wait_for_start(patience, |records| records.publishers_acknowledged() == publishers as usize).await?;
        Ok(ledger)
    }

    /// From now on, `tell` gets the client id and the text of each error.
    pub fn tell_errors(&self, tell: fn(&str, &str)) {
        self.shared.records().tell = Some(tell);
    }

    /// Compares the records now. While messages are in transit, a lost one may still arrive.
    pub fn balance(&self) -> Balance {
        self.shared.records().balance()
    }

    /// Waits until this many more messages are acknowledged, which proves that the brokers work.
    pub async fn more(&self, messages: usize, deadline: Duration) -> Result<()> {
        let goal = self.shared.records().acknowledged() + messages;
        let is_reached = self.wait(deadline, |records| records.acknowledged() >= goal).await;
        ensure!(is_reached, "{messages} more messages are not acknowledged {}", self.state_after(deadline));
        Ok(())
    }

    /// Stops publishing, waits until every message is acknowledged and received, deletes the sessions, and compares the records.
    ///
    /// An error means that the clients could not finish; a result that is not [`Balance::kept`] means that the contract was violated.
    pub async fn settle(mut self, deadline: Duration) -> Result<Balance> {
        let end = Instant::now() + deadline;
        self.stop_publishing(deadline).await?;
        self.stop_receiving(end.saturating_duration_since(Instant::now())).await;
        self.delete_sessions().await?;
        Ok(self.balance())
    }

    /// Ends the publishers. Fails if one of them still waits for an acknowledgement at the deadline.
    pub async fn stop_publishing(&mut self, deadline: Duration) -> Result<()> {
        self.shared.stop_publishing();
        let finished = timeout(deadline, async { while self.publishers.join_next().await.is_some() {} }).await;
        self.publishers.shutdown().await;
        ensure!(finished.is_ok(), "the publishers wait for acknowledgements {}", self.state_after(deadline));
        Ok(())
    }

    /// Ends the subscribers when they have everything that was acknowledged, or else at the deadline.
    pub async fn stop_receiving(&mut self, deadline: Duration) {
        self.wait(deadline, |records| records.lost() == 0).await;
        sleep(DUPLICATES_WAIT).await;
        self.subscribers.shutdown().await;
    }

    /// Deletes the sessions of the clients that have ended. One that cannot be deleted does not stop the others.
    pub async fn delete_sessions(&self) -> Result<()> {
        let mut deletions = JoinSet::new();
        for client_id in self.shared.persistent_client_ids() {
            let shared = self.shared.clone();
            deletions.spawn(async move {
                shared.delete_session(&client_id).await.with_context(|| format!("deleting the session of {client_id}"))
            });
        }
        deletions.join_all().await.into_iter().collect()
    }

    async fn wait_for_start(&self, patience: Duration, is_so: impl Fn(&Records) -> bool) -> Result<()> {
        if !patience.is_zero() {
            ensure!(self.wait(patience, is_so).await, "the clients have not started {}", self.state_after(patience));
            return Ok(());
        }
        let has_ended = self.wait(START_MAX, |records| is_so(records) || records.last_error.is_some()).await;
        ensure!(has_ended, "the clients have not started {}", self.state_after(START_MAX));
        self.shared.records().last_error.clone().map_or(Ok(()), |error| bail!(error))
    }

    async fn wait(&self, deadline: Duration, is_so: impl Fn(&Records) -> bool) -> bool {
        let end = Instant::now() + deadline;
        while !is_so(&self.shared.records()) {
            if Instant::now() >= end {
                return false;
            }
            sleep(LOOK_INTERVAL).await;
        }
        true
    }

    fn state_after(&self, deadline: Duration) -> String {
        let records = self.shared.records();
        let error = records.last_error.as_deref().unwrap_or("none");
        format!("after {} s: {}; last error: {error}", deadline.as_secs(), records.balance())
    }
}
