//! Gives a broker that was replaced the retained messages of the other one, for the topics that have none there.
//!
//! The bridge has no disk, so it keeps a *marker* at each broker: an empty session, which needs no right to any topic. A broker without
//! the marker lacks the messages. It gets the marker only after them, so a restart in between forgets nothing.

mod inbound;
mod outbound;
mod side;

use std::cell::Cell;

use anyhow::Result;
use mqtt_admin_api::bridges::State;
use tokio::sync::watch;
use tokio::time::sleep;

pub(super) use self::inbound::{Fetch, Outdated, compare};
use self::side::Side;
use super::Mqtt;
use crate::bridge::Bridge;
use crate::limits::BACKOFF;

/// What the bridge knows about the two brokers. `None`: it has yet to find out.
#[derive(Default)]
pub(super) struct Brokers {
    /// The bridge's own broker lacks the retained messages of the other.
    pub is_own_new: watch::Sender<Option<bool>>,
    /// The bridge has reached the other broker before, which can therefore have lost something.
    have_met: Cell<bool>,
    /// The other broker lacks the session in which the bridge carries messages.
    is_session_lost: watch::Sender<Option<bool>>,
    /// It lacks the marker too. One session alone may have been deleted, or taken over.
    is_other_new: watch::Sender<Option<bool>>,
}

impl Brokers {
    /// The bridge has a new connection to the other broker.
    pub(super) fn connected(&self, session_present: bool) {
        if !session_present || self.is_session_lost.borrow().is_none() {
            self.is_other_new.send_replace(None);
            self.is_session_lost.send_replace(Some(!session_present));
        }
    }

    /// The other broker is sending its retained messages.
    pub(super) fn fetched(&self) {
        self.is_own_new.send_if_modified(|is_new| is_new.as_mut().is_some_and(std::mem::take));
    }
}

/// Ends when the bridge stops.
pub(super) async fn run(mqtt: &Mqtt, bridge: &Bridge) {
    let own = async {
        for failures in 0..u32::MAX {
            let Err(error) = keep_own_marker(&mqtt.brokers, bridge).await else { return };
            // The other connections say if the broker is away or refuses the user.
            if mqtt.brokers.is_own_new.borrow().is_none() && bridge.health.status.borrow().state == State::Running {
                let error = bridge.config.broker.blame(error);
                bridge.health.note(&format!("no retained messages are sent again: {error}"));
            }
            if bridge.unless_stopping(sleep(BACKOFF.pause(failures))).await.is_none() {
                return;
            }
        }
    };
    tokio::join!(own, bridge.unless_stopping(outbound::resend_when_lacking(mqtt, bridge)));
}

/// Stays connected, so that the marker does not expire, and an error tells that the broker may have been replaced.
async fn keep_own_marker(brokers: &Brokers, bridge: &Bridge) -> Result<()> {
    let own = Side::own(&bridge.config);
    let mut marker = own.mark().await?;
    let (was_marked, was_new) = (marker.accepted().session_present, *brokers.is_own_new.borrow());
    if was_new.is_none() {
        brokers.have_met.set(was_marked);
    }
    let is_new = !was_marked || was_new == Some(true);
    brokers.is_own_new.send_replace(Some(is_new));
    if is_new {
        own.unmark(marker).await?;
        let mut changes = brokers.is_own_new.subscribe();
        if bridge.unless_stopping(changes.wait_for(|is_new| *is_new == Some(false))).await.is_none() {
            return Ok(());
        }
        marker = own.mark().await?;
    }
    while let Some(event) = bridge.unless_stopping(marker.next()).await {
        event?;
    }
    Ok(marker.disconnect().await?)
}

/// Waits until the bridge has found it out.
async fn known(fact: &watch::Sender<Option<bool>>) -> bool {
    fact.subscribe().wait_for(Option::is_some).await.is_ok_and(|fact| *fact == Some(true))
}
