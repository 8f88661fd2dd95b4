//! `mqtt-broker ctl drill`: whether a cluster keeps its promise while something happens to it.
//!
//! Publishers and persistent subscribers at QoS 1 and 2 come back after each lost connection, on any broker, and keep a ledger of what
//! was acknowledged and what arrived. Deliberately absent: what happens to the cluster. That is for whoever runs the drill.

use mqtt_runtime::note;
use std::collections::{BTreeMap, BTreeSet};
use std::process;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{scope, sleep};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, ensure};
use mqtt_model::message::QoS;
use mqtt_runtime::mutex::lock;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::mqtt_client::{Brokers, MqttClient, Session};

/// Publishers of each QoS, each with its own topic.
const PUBLISHERS: u32 = 2;
/// Pause of a publisher after each message.
const PACE: Duration = Duration::from_millis(20);
/// A client that waits longer for an answer connects to another broker.
const TIMEOUT: Duration = Duration::from_secs(4);
/// Pause before a client connects again.
const RECONNECT_PAUSE: Duration = Duration::from_millis(200);
/// How long after the last PUBLISH the cluster may take to acknowledge and to deliver everything.
const SETTLE: Duration = Duration::from_secs(60);
/// The sessions end by themselves after so long, if the drill is killed.
const EXPIRY_SECONDS: u32 = 600;

/// A message: its publisher, and its number there.
type Message = (u32, u64);

/// What happened at one QoS.
#[derive(Clone, Debug, Default)]
struct Ledger {
    acknowledged: BTreeSet<Message>,
    /// How often each message has arrived.
    received: BTreeMap<Message, u64>,
    /// Reconnections that found no session.
    sessions_lost: u64,
    /// The longest time that a publisher waited for an acknowledgement.
    longest_pause: Duration,
}

impl Ledger {
    fn lost(&self) -> usize {
        self.acknowledged.iter().filter(|message| !self.received.contains_key(message)).count()
    }

    fn twice(&self) -> usize {
        self.received.values().filter(|times| **times > 1).count()
    }
}

/// The ledgers at the end.
pub(super) struct Balance([(QoS, Ledger); 2]);

impl Balance {
    pub(super) fn to_json(&self) -> Value {
        let results = self.0.iter().map(|(qos, ledger)| {
            json!({
                "qos": *qos as u8,
                "acknowledged": ledger.acknowledged.len(),
                "received": ledger.received.len(),
                "lost": ledger.lost(),
                "twice": ledger.twice(),
                "sessions_lost": ledger.sessions_lost,
                "longest_pause_seconds": ledger.longest_pause.as_millis() as f64 / 1000.0,
            })
        });
        json!({ "results": results.collect::<Vec<_>>() })
    }

    /// An error if the cluster has broken its promise.
    pub(super) fn judge(&self) -> Result<()> {
        for (qos, ledger) in &self.0 {
            let (qos, lost, twice) = (*qos as u8, ledger.lost(), ledger.twice());
            ensure!(lost == 0, "{lost} acknowledged messages of QoS {qos} have not arrived");
            ensure!(qos < 2 || twice == 0, "{twice} messages of QoS 2 have arrived twice");
            ensure!(ledger.sessions_lost == 0, "{} sessions of QoS {qos} were gone", ledger.sessions_lost);
        }
        Ok(())
    }
}

/// What the clients of a drill share.
struct Drill<'b> {
    brokers: &'b Brokers<'b>,
    /// First part of all topics and client ids.
    name: String,
    topic: &'b str,
    publishes_until: Instant,
    /// The subscribers go on.
    receives: AtomicBool,
    ledgers: [(QoS, Mutex<Ledger>); 2],
}

/// Publishes for so long, waits until everything has arrived, and removes its sessions.
pub(super) fn drill(brokers: &Brokers<'_>, topic: &str, lasts: Duration) -> Result<Balance> {
    let ledgers = [QoS::AtLeastOnce, QoS::ExactlyOnce].map(|qos| (qos, Mutex::default()));
    let drill = Drill {
        brokers,
        name: name(),
        topic,
        publishes_until: Instant::now() + lasts,
        receives: AtomicBool::new(true),
        ledgers,
    };
    // Whoever may not subscribe or publish is told at once, and nothing is published before everybody has subscribed.
    let (mut subscribers, mut publishers) = (Vec::new(), Vec::new());
    for (qos, _) in &drill.ledgers {
        let mut subscriber = Client { subscribes: true, ..Client::new(&drill, *qos, "subscriber".to_owned()) };
        subscriber.connected()?;
        subscribers.push(subscriber);
        for number in 0..PUBLISHERS {
            let mut publisher = Client::new(&drill, *qos, format!("publisher-{number}"));
            publisher.exchange((number, 0), &mut false, &mut false)?;
            publishers.push((publisher, number));
        }
    }
    note!("publishing to {}/{} for {} s", drill.topic, drill.name, lasts.as_secs());
    scope(|threads| {
        let subscribers = subscribers.into_iter().map(|subscriber| threads.spawn(move || subscriber.receive()));
        let subscribers: Vec<_> = subscribers.collect();
        let publishers = publishers.into_iter();
        let publishers = publishers.map(|(publisher, number)| threads.spawn(move || publisher.publish(number)));
        let publishers: Vec<_> = publishers.collect();
        publishers.into_iter().for_each(|publisher| drop(publisher.join()));
        drill.settle();
        drill.receives.store(false, Ordering::Relaxed);
        subscribers.into_iter().for_each(|subscriber| drop(subscriber.join()));
    });
    let ledgers = drill.ledgers;
    Ok(Balance(ledgers.map(|(qos, ledger)| (qos, ledger.into_inner().unwrap_or_else(PoisonError::into_inner)))))
}

/// A name that no other drill has.
#[expect(clippy::disallowed_methods, reason = "only its difference from others counts")]
fn name() -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    format!("{:x}-{:x}", now.as_millis(), process::id())
}

#[expect(clippy::disallowed_methods, reason = "each client of a drill has its thread")]
fn pause(lasts: Duration) {
    sleep(lasts);
}

impl Drill<'_> {
    fn ledger(&self, qos: QoS) -> MutexGuard<'_, Ledger> {
        let [at_least_once, exactly_once] = &self.ledgers;
        let (_, ledger) = if qos == QoS::ExactlyOnce { exactly_once } else { at_least_once };
        lock(ledger)
    }

    fn filter(&self, qos: QoS) -> String {
        format!("{}/{}/{}/+", self.topic, self.name, qos as u8)
    }

    /// Waits until everything has arrived that was acknowledged.
    fn settle(&self) {
        let until = Instant::now() + SETTLE;
        while Instant::now() < until && self.ledgers.iter().any(|(qos, _)| self.ledger(*qos).lost() > 0) {
            pause(RECONNECT_PAUSE);
        }
        // What arrives twice comes later still.
        pause(RECONNECT_PAUSE);
    }
}

/// A client whose session outlives its connections.
struct Client<'d> {
    drill: &'d Drill<'d>,
    qos: QoS,
    client_id: String,
    subscribes: bool,
    connection: Option<MqttClient>,
    attempts: usize,
    /// The broker has its session.
    known: bool,
    /// Packet ids of messages at QoS 2 that were received and not released.
    exchanges: BTreeSet<u16>,
}

impl<'d> Client<'d> {
    fn new(drill: &'d Drill<'d>, qos: QoS, role: String) -> Client<'d> {
        let client_id = format!("drill-{}-{role}-qos{}", drill.name, qos as u8);
        Client {
            drill,
            qos,
            client_id,
            subscribes: false,
            connection: None,
            attempts: 0,
            known: false,
            exchanges: BTreeSet::new(),
        }
    }

    /// The connection; a new one, if the last has ended.
    fn connected(&mut self) -> Result<&mut MqttClient> {
        if self.connection.is_none() {
            self.attempts += 1;
            let session = self.session(!self.known, EXPIRY_SECONDS);
            let (mut connection, present) = self.drill.brokers.open(session, self.attempts - 1)?;
            if self.known && !present {
                self.drill.ledger(self.qos).sessions_lost += 1;
                self.exchanges.clear();
            }
            if self.subscribes && !present {
                connection.subscribe(&[self.drill.filter(self.qos)], self.qos)?;
            }
            self.known = true;
            self.connection = Some(connection);
        }
        self.connection.as_mut().context("not connected")
    }

    fn session(&self, clean_start: bool, expiry_seconds: u32) -> Session<'_> {
        Session { client_id: &self.client_id, clean_start, expiry_seconds, timeout: TIMEOUT }
    }

    /// The connection is of no use any more.
    fn lost(&mut self, why: &anyhow::Error) {
        note!("{}: {why:#}", self.client_id);
        self.connection = None;
        pause(RECONNECT_PAUSE);
    }

    /// Publishes one message after the other. One that was not acknowledged is sent again, until it is.
    fn publish(mut self, publisher: u32) {
        let drill = self.drill;
        let mut acknowledged_at = Instant::now();
        for number in 1.. {
            let (mut sent, mut acknowledged) = (false, false);
            while let Err(error) = self.exchange((publisher, number), &mut sent, &mut acknowledged) {
                self.lost(&error);
                if Instant::now() > drill.publishes_until + SETTLE {
                    return self.forget();
                }
            }
            let mut ledger = drill.ledger(self.qos);
            ledger.longest_pause = ledger.longest_pause.max(acknowledged_at.elapsed());
            drop(ledger);
            acknowledged_at = Instant::now();
            if acknowledged_at >= drill.publishes_until {
                break;
            }
            pause(PACE);
        }
        self.forget();
    }

    /// Publishes a message, or goes on where an earlier connection has ended.
    fn exchange(&mut self, message: Message, sent: &mut bool, acknowledged: &mut bool) -> Result<()> {
        let (drill, qos) = (self.drill, self.qos);
        let topic = format!("{}/{}/{}/{}", drill.topic, drill.name, qos as u8, message.0);
        let connection = self.connected()?;
        if !*acknowledged {
            let payload = format!("{}:{}", message.0, message.1);
            let dup = std::mem::replace(sent, true);
            connection.publish(&topic, payload.as_bytes(), qos, false, dup)?;
            *acknowledged = true;
            drill.ledger(qos).acknowledged.insert(message);
        }
        if qos == QoS::ExactlyOnce { connection.release() } else { Ok(()) }
    }

    /// Writes down what arrives.
    fn receive(mut self) {
        while self.drill.receives.load(Ordering::Relaxed) {
            if let Err(error) = self.receive_some() {
                self.lost(&error);
            }
        }
        self.forget();
    }

    fn receive_some(&mut self) -> Result<()> {
        self.connected()?;
        let connection = self.connection.as_mut().context("not connected")?;
        let Some(arrived) = connection.next(&mut self.exchanges)? else { return Ok(()) };
        let payload = String::from_utf8_lossy(&arrived.payload);
        let message = payload
            .split_once(':')
            .and_then(|(publisher, number)| Some((publisher.parse::<u32>().ok()?, number.parse::<u64>().ok()?)));
        let message = message.with_context(|| format!("somebody else publishes to {}", arrived.topic))?;
        *self.drill.ledger(self.qos).received.entry(message).or_default() += 1;
        Ok(())
    }

    /// Ends the session. If no broker answers, it expires.
    fn forget(mut self) {
        if let Some(connection) = self.connection.take() {
            let _ = connection.disconnect();
        }
        for attempt in self.attempts..self.attempts + 3 {
            if let Ok((connection, _)) = self.drill.brokers.open(self.session(true, 0), attempt) {
                let _ = connection.disconnect();
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_acknowledged_can_be_lost_and_only_qos_1_may_arrive_twice() {
        let mut ledger = Ledger::default();
        ledger.acknowledged.extend([(0, 0), (0, 1)]);
        ledger.received.extend([((0, 0), 2), ((0, 1), 1), ((1, 0), 1)]);
        let balance =
            |one: &Ledger, two: &Ledger| Balance([(QoS::AtLeastOnce, one.clone()), (QoS::ExactlyOnce, two.clone())]);
        let none = Ledger::default();
        balance(&ledger, &none).judge().unwrap();
        let error = balance(&none, &ledger).judge().unwrap_err().to_string();
        assert_eq!(error, "1 messages of QoS 2 have arrived twice");
        ledger.received.remove(&(0, 1));
        let lossy = balance(&ledger, &none);
        assert_eq!(lossy.judge().unwrap_err().to_string(), "1 acknowledged messages of QoS 1 have not arrived");
        let result = &lossy.to_json()["results"][0];
        assert_eq!((&result["acknowledged"], &result["lost"], &result["twice"]), (&2.into(), &1.into(), &1.into()));
    }
}
