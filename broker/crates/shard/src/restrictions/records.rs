//! The restrictions of a shard in its snapshots and in backups.

use std::io;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::ClientId;
use mqtt_model::shared_subscription::shared_filter;

use super::reports::whole;
use super::{Restricted, RestrictedSubscription, Restrictions};
use crate::backup::{Record, RestrictionRecord};
use crate::legacy::Capabilities;
use crate::session::Sessions;
use crate::snapshot::Reader;
use crate::snapshot::cow_map::PartDraft;
use crate::state_machine::Shard;

impl Restrictions {
    /// Begins a snapshot of the restrictions as they are now.
    pub(crate) fn draft(shard: &Shard) -> PartDraft {
        let Restrictions { inherited_below, is_half_full, .. } = shard.restrictions;
        let draft =
            PartDraft::default().with_value(inherited_below).with_map(shard, |shard| &shard.restrictions.by_client);
        if shard.step.version.has_set_aside_messages() { draft.with_value(is_half_full) } else { draft }
    }

    /// Restores those of a snapshot.
    pub(crate) async fn read(&mut self, reader: &mut Reader<'_>, version: ClusterVersion) -> io::Result<()> {
        self.inherited_below = reader.value().await?;
        reader.each(|(client_id, restricted)| self.put(client_id, restricted)).await?;
        self.is_half_full = version.has_set_aside_messages() && reader.value().await?;
        Ok(())
    }

    /// The client id of each record, which is freed as it is taken.
    pub(crate) fn into_client_ids(self) -> impl Iterator<Item = ClientId> {
        self.by_client.into_keys().chain(self.suspended)
    }

    /// The records of a session for a backup: one for each suspension, or else one for the restriction.
    pub(crate) fn export(&self, client_id: &ClientId) -> Vec<Record> {
        let Some(Restricted { subscriptions, grace_ms, .. }) = self.of(client_id) else { return Vec::new() };
        let mut records = Vec::new();
        for (filter, RestrictedSubscription { restriction, suspensions }) in subscriptions {
            for suspension in suspensions.iter().cloned().map(Some).chain(suspensions.is_empty().then_some(None)) {
                let (client_id, filter, restriction) = (client_id.clone(), filter.clone(), restriction.clone());
                let record = RestrictionRecord { client_id, filter, restriction, suspension, grace_ms: *grace_ms };
                records.push(Record::Restriction(Box::new(record)));
            }
        }
        records
    }

    pub(crate) fn restore(&mut self, sessions: &Sessions, record: RestrictionRecord, version: ClusterVersion) {
        let RestrictionRecord { client_id, filter, restriction, mut suspension, grace_ms } = record;
        if sessions.get(&client_id).is_none_or(|session| session.durable.subscriptions.get(&filter).is_none()) {
            return;
        }
        let mut restricted = Restricted { grace_ms, ..self.take(&client_id).unwrap_or_default() };
        let earlier = restricted.subscriptions.remove(&filter).filter(|_| version.has_set_aside_messages());
        // A restored member is announced.
        if let Some(suspension) =
            suspension.as_mut().filter(|one| one.before.is_empty() && shared_filter(&filter).is_some())
        {
            suspension.before = whole(&filter);
        }
        let suspensions = earlier.into_iter().flat_map(|one| one.suspensions).chain(suspension).collect();
        restricted.subscriptions.insert(filter, RestrictedSubscription { restriction, suspensions });
        self.put(client_id, restricted);
    }
}
