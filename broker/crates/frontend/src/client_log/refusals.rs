//! The last refusals: one for each client, address and reason, with the number of times.

use std::cmp::Reverse;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use mqtt_model::flow::{Amount, FairShare};
use serde::Serialize;

use super::{ClientEvent, Happened, cut, name_of};
use crate::limits::{REFUSALS_MAX, REFUSALS_PER_ADDRESS_MAX, REFUSALS_PER_CLIENT_MAX};

/// The last refusal of a client at an address for one reason.
#[derive(Clone, Debug, Serialize)]
pub struct Refusal {
    /// When, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// What has happened.
    pub event: Happened,
    /// The client id; empty if it is unknown.
    pub client_id: Arc<str>,
    /// The user name, even if it is not proven; empty if there is none.
    pub user: String,
    /// Address of the client; `null` if it had none.
    pub address: Option<IpAddr>,
    /// URL of the listener.
    pub listener: String,
    /// Protocol version: `3.1`, `3.1.1` or `5.0`; `null` if it is unknown.
    pub version: Option<&'static str>,
    /// Reason code of MQTT 5.0.
    pub reason_code: u8,
    /// The reason in words.
    pub why: String,
    /// The topic or filter that was denied; empty if there is none.
    pub topic: String,
    /// How often this client was refused this at this address while it was remembered.
    pub times: u64,
    /// Later refusals of this node have higher numbers.
    #[serde(skip)]
    pub number: u64,
}

type Client = (Option<IpAddr>, Arc<str>);

/// Refusals in the order in which they happened. If there are too many, those of an address with many are forgotten first.
#[derive(Debug, Default)]
pub(super) struct Refusals {
    next: u64,
    by_number: BTreeMap<u64, Arc<Refusal>>,
    /// The numbers of each client, oldest first.
    by_client: HashMap<Client, Vec<u64>>,
    by_address: BTreeSet<(Option<IpAddr>, u64)>,
    of_address: FairShare<Option<IpAddr>>,
}

impl Refusals {
    #[expect(clippy::disallowed_methods, reason = "the time is only shown")]
    pub(super) fn put(&mut self, event: &ClientEvent<'_>) {
        let client = (event.ip(), Arc::from(cut(event.client_id)));
        let (why, user, topic) = (event.why.to_string(), cut(event.user), cut(event.topic));
        let reason = (event.happened, &*why, user, topic);
        let same =
            self.of_client(&client).find(|known| (known.event, &*known.why, &*known.user, &*known.topic) == reason);
        let known = same.map(|known| known.number).and_then(|number| self.remove(number));
        if self.of_client(&client).count() >= REFUSALS_PER_CLIENT_MAX {
            // A client that is denied many topics keeps its other reasons.
            let alike = |one: &Refusal| self.of_client(&client).filter(|other| other.event == one.event).count();
            let oldest = self.of_client(&client).min_by_key(|one| Reverse(alike(one))).map(|one| one.number);
            oldest.and_then(|number| self.remove(number));
        } else if self.of_address.of(&client.0).items >= REFUSALS_PER_ADDRESS_MAX {
            let oldest = self.by_address.range((client.0, 0)..).next().map(|(_, number)| *number);
            oldest.and_then(|number| self.remove(number));
        } else if self.by_number.len() >= REFUSALS_MAX {
            let oldest = self.by_number.first_key_value().map(|(number, _)| *number);
            oldest.and_then(|number| self.remove(number));
        }
        self.next += 1;
        let refusal = Refusal {
            at_ms: SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64,
            event: event.happened,
            client_id: client.1.clone(),
            user: user.to_owned(),
            address: client.0,
            listener: event.listener.to_owned(),
            version: event.version.map(name_of),
            reason_code: event.reason.0,
            why,
            topic: topic.to_owned(),
            times: known.map_or(0, |known| known.times) + 1,
            number: self.next,
        };
        self.of_address.add(client.0, Amount::item(0));
        self.by_address.insert((client.0, self.next));
        self.by_client.entry(client).or_default().push(self.next);
        self.by_number.insert(self.next, Arc::new(refusal));
    }

    fn of_client(&self, client: &Client) -> impl Iterator<Item = &Refusal> {
        self.by_client
            .get(client)
            .into_iter()
            .flatten()
            .filter_map(|number| self.by_number.get(number))
            .map(|found| &**found)
    }

    fn remove(&mut self, number: u64) -> Option<Arc<Refusal>> {
        let refusal = self.by_number.remove(&number)?;
        if let Entry::Occupied(mut numbers) = self.by_client.entry((refusal.address, refusal.client_id.clone())) {
            numbers.get_mut().retain(|other| *other != number);
            if numbers.get().is_empty() {
                numbers.remove();
            }
        }
        self.by_address.remove(&(refusal.address, number));
        self.of_address.subtract(&refusal.address, Amount::item(0));
        Some(refusal)
    }

    pub(super) fn newest(&self, client_id: Option<&str>, address: Option<IpAddr>, count: usize) -> Vec<Arc<Refusal>> {
        let asked = |refusal: &&Arc<Refusal>| {
            client_id.is_none_or(|client_id| *refusal.client_id == *cut(client_id))
                && address.is_none_or(|address| refusal.address == Some(address.to_canonical()))
        };
        self.by_number.values().rev().filter(asked).take(count).cloned().collect()
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.by_number.len()
    }
}
