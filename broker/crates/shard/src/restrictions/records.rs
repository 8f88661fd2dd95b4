//! The restrictions of a shard in its snapshots and in backups.

use std::io;

use mqtt_model::encoding::Chunks;
use mqtt_model::identity::ClientId;

use super::{Restricted, RestrictedSubscription, Restrictions};
use crate::backup::{Record, RestrictionRecord};
use crate::session::Sessions;
use crate::snapshot::Reader;
use crate::snapshot::cow_map::MapDraft;

/// The part of [`Restrictions`] that is written to a snapshot so far.
pub(crate) struct RestrictionsDraft {
    inherited_below: u64,
    by_client: MapDraft<ClientId, Restricted>,
}

impl RestrictionsDraft {
    /// Appends the restrictions to a snapshot, once all are written.
    pub(crate) fn append_to(self, snapshot: &mut Chunks) {
        snapshot.push(&self.inherited_below);
        self.by_client.append_to(snapshot);
    }
}

impl Restrictions {
    /// Begins a snapshot of the restrictions as they are now.
    pub(crate) fn draft(&self) -> RestrictionsDraft {
        RestrictionsDraft { inherited_below: self.inherited_below, by_client: self.by_client.draft() }
    }

    /// Writes some of them, and returns the work; `None` if none was left.
    pub(crate) fn write_some(&self, draft: &mut RestrictionsDraft) -> Option<usize> {
        self.by_client.write_some(&mut draft.by_client)
    }

    /// Restores those of a snapshot.
    pub(crate) async fn read(&mut self, reader: &mut Reader<'_>) -> io::Result<()> {
        self.inherited_below = reader.value().await?;
        reader.each(|(client_id, restricted)| self.put(client_id, restricted)).await
    }

    /// The client id of each record, which is freed as it is taken.
    pub(crate) fn into_client_ids(self) -> impl Iterator<Item = ClientId> {
        self.by_client.into_keys().chain(self.suspended)
    }

    /// The records of a session for a backup.
    pub(crate) fn export(&self, client_id: &ClientId) -> Vec<Record> {
        let Some(Restricted { subscriptions, grace_ms, .. }) = self.of(client_id) else { return Vec::new() };
        let record = |(filter, RestrictedSubscription { restriction, suspension })| {
            let (client_id, grace_ms) = (client_id.clone(), *grace_ms);
            Record::Restriction(Box::new(RestrictionRecord { client_id, filter, restriction, suspension, grace_ms }))
        };
        subscriptions.clone().into_iter().map(record).collect()
    }

    pub(crate) fn restore(&mut self, sessions: &Sessions, record: RestrictionRecord) {
        let RestrictionRecord { client_id, filter, restriction, suspension, grace_ms } = record;
        if sessions.get(&client_id).is_some_and(|session| session.durable.subscriptions.get(&filter).is_some()) {
            let mut restricted = Restricted { grace_ms, ..self.take(&client_id).unwrap_or_default() };
            restricted.subscriptions.insert(filter, RestrictedSubscription { restriction, suspension });
            self.put(client_id, restricted);
        }
    }
}
