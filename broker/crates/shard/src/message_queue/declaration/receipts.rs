//! The part of a declaration that has a queue collect the receipts of commands.

use std::sync::Arc;

use mqtt_model::filters::overlaps;
use mqtt_model::presence::topic_level;
use serde::{Deserialize, Serialize};

use super::{Declaration, check_filter, wrong};
use crate::limits;
use crate::message_queue::catalog::DeclaredQueue;
use crate::queue_policy::PolicyError;
use crate::receipts::{CommandRoute, TOPIC_PREFIX};

/// The commands whose receipts a queue stores.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReceiptsDeclaration {
    /// A message is a command if its topic matches one of these filters.
    pub of: Vec<Arc<str>>,
    /// A command on such a topic replaces the waiting ones of its topic.
    #[serde(default)]
    pub latest_only: Vec<Arc<str>>,
    /// If there are any, the queue gets only the receipts of client ids with one of these prefixes, below a level with its name.
    #[serde(default)]
    pub clients: Vec<String>,
}

impl ReceiptsDeclaration {
    /// Whether the queue gets the receipts of a session.
    pub(crate) fn covers(&self, client_id: &str) -> bool {
        self.clients.is_empty() || self.clients.iter().any(|prefix| client_id.starts_with(prefix))
    }

    pub(super) fn check(&self) -> Result<(), PolicyError> {
        let most = limits::QUEUE_FILTERS_MAX;
        if self.of.is_empty() {
            return wrong("receipts.of", "none", "list a topic filter for the commands");
        }
        for (list, filters) in [("receipts.of", &self.of), ("receipts.latest_only", &self.latest_only)] {
            if filters.len() > most {
                return wrong(list, filters.len(), format!("list at most {most} filters"));
            }
            for (index, filter) in filters.iter().enumerate() {
                let key = format!("{list}[{index}]");
                if filter.starts_with('$') {
                    return wrong(&key, filter, "no command has a topic that begins with $; choose another filter");
                }
                check_filter(&key, filter)?;
                if !self.of.iter().any(|of| overlaps(filter, of)) {
                    return wrong(&key, filter, "it matches no command; add it to receipts.of too");
                }
            }
        }
        let (most, bytes_max) = (limits::RECEIPT_CLIENT_PREFIXES_MAX, limits::QUEUE_FILTER_BYTES_MAX);
        if self.clients.len() > most || self.clients.iter().any(|prefix| !(1..=bytes_max).contains(&prefix.len())) {
            let remedy = format!("list at most {most} prefixes of client ids, with 1 to {bytes_max} bytes each");
            return wrong("receipts.clients", self.clients.join(", "), remedy);
        }
        Ok(())
    }
}

impl Declaration {
    /// The topic of a client's receipts in this queue. Those about no client have an empty client id.
    pub fn receipt_topic(&self, client_id: &str) -> String {
        match &self.receipts {
            Some(receipts) if !receipts.clients.is_empty() => {
                format!("{TOPIC_PREFIX}{}/{}", self.name, topic_level(client_id))
            }
            _ => TOPIC_PREFIX.to_owned() + &topic_level(client_id),
        }
    }

    /// Its filters, and one for its receipts.
    pub fn stored_filters(&self) -> Vec<Arc<str>> {
        let of_receipts = self.receipts.as_ref().map(|_| Arc::from(self.receipt_topic("") + "#"));
        self.filters.iter().cloned().chain(of_receipts).collect()
    }
}

impl DeclaredQueue {
    /// The routes of its commands, in a cluster with so many shards.
    pub(crate) fn command_routes(&self, shards: u16) -> Vec<Arc<str>> {
        let (queue, revision) = (&*self.declaration.name, self.revision);
        let lists = self.declaration.receipts.iter().flat_map(|all| [(false, &all.of), (true, &all.latest_only)]);
        let routes = lists.flat_map(|(is_latest_only, filters)| {
            filters.iter().map(move |filter| CommandRoute { queue, revision, shards, is_latest_only, filter }.text())
        });
        routes.collect()
    }
}
