//! The subscriptions of a link. Each has a SUBSCRIBE of its own, so one that is refused or not answered is repeated alone, and holds up
//! no message.

use mqtt_admin_api::bridges::State;
use mqtt_client::{Connection, Error, QoS, RefusedFilter, Subscription, Version};
use tokio::time::Instant;

use crate::broker::Broker;
use crate::health::{Health, Part};
use crate::limits::{BACKOFF, BROKER_TIMEOUT_MAX};

pub(super) struct Filters<'a> {
    broker: &'a Broker,
    health: &'a Health,
    all: Vec<Filter>,
    /// The earliest among those of the filters.
    pub due_at: Option<Instant>,
}

struct Filter {
    subscription: Subscription,
    /// The session has it.
    is_granted: bool,
    /// When its next SUBSCRIBE is sent.
    due_at: Option<Instant>,
    /// Those of its SUBSCRIBE packets since the last answer. An answer that is only late still counts.
    packet_ids: Vec<u16>,
}

impl<'a> Filters<'a> {
    pub(super) fn new(subscriptions: Vec<Subscription>, broker: &'a Broker, health: &'a Health) -> Filters<'a> {
        let filter = |subscription| Filter { subscription, is_granted: false, due_at: None, packet_ids: Vec::new() };
        if !subscriptions.is_empty() {
            health.starting(Part::Filters);
        }
        Filters { broker, health, all: subscriptions.into_iter().map(filter).collect(), due_at: None }
    }

    /// Subscribes once more, also for the retained messages of the subscriptions that the session has. If they are not wanted, the
    /// subscriptions that are still to be made bring none, which needs 5.0.
    pub(super) fn ask_for_retained(&mut self, are_wanted: bool) {
        for filter in &mut self.all {
            filter.subscription.options.retain_handling = if are_wanted { 0 } else { 2 };
            filter.is_granted &= !are_wanted;
        }
        if are_wanted {
            self.renew(|_| true);
        }
    }

    pub(super) fn connected(&mut self, session_present: bool, version: Version) {
        if !session_present && self.all.iter().any(|filter| filter.is_granted) {
            let words = "it has lost the bridge's session, and with it the messages that have waited there; turn on its persistence";
            self.health.note(&self.broker.blame(anyhow::anyhow!(words)));
            self.health.starting(Part::Filters);
            self.all.iter_mut().for_each(|filter| filter.is_granted = false);
        }
        // Before 5.0, each SUBSCRIBE brings all retained messages again.
        self.renew(|filter| !filter.is_granted || version == Version::V5);
    }

    /// Sends the packets that are due.
    pub(super) fn send(&mut self, connection: &mut Connection<u64>) -> Result<(), Error> {
        let Some(now) = self.due_at.map(|_| Instant::now()).filter(|now| self.due_at <= Some(*now)) else {
            return Ok(());
        };
        for filter in self.all.iter_mut().filter(|filter| filter.due_at.is_some_and(|at| at <= now)) {
            if !filter.packet_ids.is_empty() {
                let error = anyhow::Error::from(Error::Late("SUBACK", BROKER_TIMEOUT_MAX));
                let error = self.broker.blame(error.context(format!("subscribing to {}", filter.subscription.filter)));
                self.health.failing(Part::Filters, State::Waiting, &error);
            }
            filter.packet_ids.push(connection.subscribe(std::slice::from_ref(&filter.subscription))?);
            filter.due_at = Some(now + BROKER_TIMEOUT_MAX);
        }
        self.schedule();
        Ok(())
    }

    /// Takes a SUBACK, and returns whether every filter has an answer now.
    pub(super) fn answered(&mut self, packet_id: u16, granted: Result<Vec<QoS>, RefusedFilter>) -> bool {
        let Some(filter) = self.all.iter_mut().find(|filter| filter.packet_ids.contains(&packet_id)) else {
            return false;
        };
        filter.packet_ids.clear();
        (filter.is_granted, filter.due_at) = (granted.is_ok(), granted.is_err().then(|| Instant::now() + BACKOFF.max));
        match granted {
            Ok(granted) => {
                filter.subscription.options.retain_handling = 1;
                if granted.contains(&QoS::AtMostOnce) {
                    let words = "it grants only QoS 0, at which messages may be lost";
                    self.health.note(&self.broker.blame(anyhow::anyhow!(words)));
                }
            }
            Err(refused) => {
                let error = format!("{}; the bridge's other messages go on", self.broker.blame(refused));
                self.health.failing(Part::Filters, State::Waiting, &error);
            }
        }
        if self.all.iter().all(|filter| filter.is_granted) {
            self.health.running(Part::Filters);
        }
        self.schedule();
        self.all.iter().all(|filter| filter.packet_ids.is_empty())
    }

    fn renew(&mut self, is_due: impl Fn(&Filter) -> bool) {
        for filter in &mut self.all {
            filter.packet_ids.clear();
            filter.due_at = is_due(filter).then(Instant::now);
        }
        self.schedule();
    }

    fn schedule(&mut self) {
        self.due_at = self.all.iter().filter_map(|filter| filter.due_at).min();
    }
}
