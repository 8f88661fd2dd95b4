//! `mqtt-broker ctl drill`: whether a cluster keeps its promise while something happens to it.
//!
//! It keeps a ledger at QoS 1 and one at QoS 2, whose clients come back after each lost connection, on any broker. Deliberately
//! absent: what happens to the cluster. That is for whoever runs the drill.

use std::process;
use std::time::Duration;

use anyhow::{Result, ensure};
use mqtt_client::{Options, QoS};
use mqtt_drill::{Balance, Ledger, Load};
use mqtt_runtime::note;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::brokers::{Brokers, escaped, runtime};
use crate::flags::MqttAccess;
use crate::locator::Locator;
use crate::table::now_ms;

/// Publishers of each QoS, each with its own topic.
const PUBLISHERS: u32 = 2;
/// Messages of a publisher in a second, if each is acknowledged in time.
const PER_SECOND: u32 = 50;
/// A client that waits longer for an answer connects to another broker.
const TIMEOUT: Duration = Duration::from_secs(4);
/// How long after the last PUBLISH the cluster may take to acknowledge everything, and then to deliver it.
const SETTLE: Duration = Duration::from_secs(60);
/// The sessions end by themselves after so long, if the drill is killed or no broker answers at its end.
const EXPIRY_SECONDS: u32 = 600;

/// The balances at QoS 1 and 2.
pub(super) struct Balances([Balance; 2]);

impl Balances {
    pub(super) fn to_json(&self) -> Value {
        let results = self.0.iter().zip(1..).map(|(balance, qos)| {
            json!({
                "qos": qos,
                "acknowledged": balance.acknowledged,
                "received": balance.received.iter().sum::<usize>(),
                "lost": balance.lost,
                "twice": balance.repeated,
                "sessions_lost": balance.sessions_lost,
                "longest_pause_seconds": balance.longest_pause.as_millis() as f64 / 1000.0,
            })
        });
        json!({ "results": results.collect::<Vec<_>>() })
    }

    pub(super) fn table(&self) -> String {
        table!(self.0.iter().zip(1_u8..), |(balance, qos)| [
            ("QOS", qos),
            ("ACKNOWLEDGED", balance.acknowledged),
            ("RECEIVED", balance.received.iter().sum::<usize>()),
            ("LOST", balance.lost),
            ("TWICE", balance.repeated),
            ("LONGEST PAUSE (S)", balance.longest_pause.as_millis() as f64 / 1000.0),
        ])
    }

    /// An error if the cluster has broken its promise.
    pub(super) fn judge(&self) -> Result<()> {
        for (&Balance { lost, repeated, sessions_lost, .. }, qos) in self.0.iter().zip(1..) {
            ensure!(lost == 0, "{lost} acknowledged messages of QoS {qos} have not arrived");
            ensure!(qos < 2 || repeated == 0, "{repeated} messages of QoS 2 have arrived twice");
            ensure!(sessions_lost == 0, "{sessions_lost} sessions of QoS {qos} were gone");
        }
        Ok(())
    }
}

/// Publishes for so long, waits until everything has arrived, and removes its sessions.
pub(super) fn drill(to: &MqttAccess, locator: &Locator, topic: &str, lasts: Duration) -> Result<Balances> {
    let (brokers, name) = (Brokers::of(to, locator, TIMEOUT)?, name());
    let start = |qos: QoS| {
        let load = Load {
            name: format!("drill-{name}"),
            topic: format!("{topic}/{name}/{}", qos as u8),
            qos,
            publishers: PUBLISHERS,
            subscribers: 1,
            per_second: PER_SECOND,
            options: Options { session_expiry_seconds: EXPIRY_SECONDS, window: 1, ..brokers.options() },
            publishers_keep_sessions: true,
            acknowledgement_timeout: Some(TIMEOUT),
        };
        // Whoever may not subscribe or publish is told at once.
        Ledger::start(brokers.clone(), load, Duration::ZERO)
    };
    runtime()?.block_on(async {
        let (one, two) = tokio::try_join!(start(QoS::AtLeastOnce), start(QoS::ExactlyOnce)).map_err(escaped)?;
        note!("publishing to {topic}/{name} for {} s", lasts.as_secs());
        Ok(Balances(tokio::join!(keep(one, lasts), keep(two, lasts)).into()))
    })
}

async fn keep(mut ledger: Ledger<Brokers>, lasts: Duration) -> Balance {
    ledger.tell_errors(|client_id, error| note!("{client_id}: {}", escaped(error)));
    sleep(lasts).await;
    // Nothing was promised for a message that is not acknowledged.
    let _ = ledger.stop_publishing(SETTLE).await;
    ledger.stop_receiving(SETTLE).await;
    let _ = ledger.delete_sessions().await;
    ledger.balance()
}

/// A name that no other drill has.
fn name() -> String {
    format!("{:x}-{:x}", now_ms(), process::id())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_may_be_lost_and_only_qos_1_may_arrive_twice() {
        let balance = Balance { acknowledged: 2, received: vec![3], duplicates: 2, repeated: 1, ..Balance::default() };
        Balances([balance.clone(), Balance::default()]).judge().unwrap();
        let error = Balances([Balance::default(), balance.clone()]).judge().unwrap_err().to_string();
        assert_eq!(error, "1 messages of QoS 2 have arrived twice");
        let lossy = Balances([Balance { lost: 1, ..balance }, Balance::default()]);
        assert_eq!(lossy.judge().unwrap_err().to_string(), "1 acknowledged messages of QoS 1 have not arrived");
        let result = &lossy.to_json()["results"][0];
        assert_eq!((&result["acknowledged"], &result["lost"], &result["twice"]), (&2.into(), &1.into(), &1.into()));
    }
}
