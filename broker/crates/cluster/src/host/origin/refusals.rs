//! Refused publishes of which their publishers cannot know yet. Later publishes of such a client to the same topic are refused as
//! well: the refused message is sent again, and the later one would overtake it (K5).

use std::collections::BTreeMap;

use mqtt_model::identity::ConnectionId;
use mqtt_shard::Refusal;

use super::publishes::{Publisher, Receipt};

/// The refusals that workers have not heard of, by the publisher's connection. Each connection has at most as many as it may have
/// publishes without acknowledgement.
#[derive(Default)]
pub(super) struct Refusals(BTreeMap<ConnectionId, Vec<(Receipt, Refusal)>>);

impl Refusals {
    /// Adds a publish that is refused for a reason of its own.
    pub(super) fn add(&mut self, receipt: &Receipt, refusal: Refusal) {
        let of_connection = self.0.entry(receipt.publisher.connection).or_default();
        if of_connection.iter().all(|(refused, _)| refused.publisher != receipt.publisher) {
            of_connection.push((receipt.clone(), refusal));
        }
    }

    /// Why a publish must be refused although it could be stored or held.
    pub(super) fn forbid(&self, receipt: &Receipt) -> Option<Refusal> {
        let mut refused = self.0.get(&receipt.publisher.connection)?.iter();
        let precedes =
            |refused: &Receipt| refused.topic == receipt.topic && refused.publisher.token <= receipt.publisher.token;
        refused.find(|(refused, _)| precedes(refused)).map(|(_, refusal)| *refusal)
    }

    /// The worker has heard of this refusal, and everything that it sent before has arrived.
    pub(super) fn heard(&mut self, publisher: Publisher) {
        if let Some(of_connection) = self.0.get_mut(&publisher.connection) {
            of_connection.retain(|(refused, _)| refused.publisher != publisher);
            if of_connection.is_empty() {
                self.0.remove(&publisher.connection);
            }
        }
    }
}
