//! The read rules of sessions whose subscriptions match more than their clients may read, from cluster version 6 on. A message that the
//! rules do not allow stays out of the queue, so it displaces no other.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use mqtt_model::identity::ClientId;
use mqtt_model::read_rules::{ReadRuleSource, ReadRules, RuleList};

use crate::command::{Command, Outcome};
use crate::queue::stored::Stored;
use crate::session::{Session, SessionPlace};
use crate::state_machine::Shard;

/// The rules by client id, as a snapshot has them.
pub(crate) type ReadRulesRecord = BTreeMap<ClientId, Arc<ReadRules>>;

/// The rules of a shard's sessions.
#[derive(Default)]
pub(crate) struct SessionReadRules {
    pub by_client: ReadRulesRecord,
    /// How often a worker has set rules since this replica started.
    changes: u64,
}

impl SessionReadRules {
    /// Whether a session may read a topic that matches one of its subscriptions.
    pub(crate) fn allow_topic(&self, client_id: &str, topic: &str) -> bool {
        self.by_client.get(client_id).is_none_or(|rules| rules.allow(topic))
    }

    /// Whether it may read a message, whose bytes are read only if the session has rules.
    pub(crate) fn allow(&self, client_id: &str, message: &Stored) -> bool {
        self.by_client.get(client_id).is_none_or(|rules| rules.allow(message.encoded().view().topic))
    }
}

impl Shard {
    /// Sets or removes the rules that the connection with this epoch has.
    pub(crate) fn set_read_rules(&mut self, client_id: &ClientId, epoch: u64, rules: Option<ReadRules>) -> Outcome {
        let Some(session) = self.sessions.get(client_id).filter(|session| session.epoch == epoch) else {
            return Outcome::Stale;
        };
        match rules.filter(|_| self.version.has_read_rules()) {
            Some(rules) => self.read_rules.by_client.insert(session.client_id.clone(), Arc::new(rules)),
            None => self.read_rules.by_client.remove(client_id),
        };
        self.read_rules.changes += 1;
        Outcome::Done
    }

    /// Replaces the part that comes from the access control list, if the session has rules.
    pub(crate) fn set_acl_rules(&mut self, client_id: &ClientId, epoch: u64, of_acl: Option<RuleList>) {
        if let Some(of_login) = self.read_rules.by_client.get(client_id).map(|rules| rules.of_login.clone()) {
            self.set_read_rules(client_id, epoch, of_acl.map(|of_acl| ReadRules { of_acl, of_login }));
        }
    }
}

/// A number that changes whenever the rules of a session are set; `None` while no session has any.
pub fn read_rules_revision(shard: &Shard) -> Option<u64> {
    (!shard.read_rules.by_client.is_empty()).then_some(shard.read_rules.changes)
}

/// Compares the rules of up to `count` sessions after a client id with an access control list. Returns the commands that correct them,
/// and the last client id if more may follow.
pub fn outdated_read_rules(
    shard: &Shard,
    acl: Option<&dyn ReadRuleSource>,
    after: Option<&str>,
    count: usize,
) -> (Vec<Command>, Option<ClientId>) {
    let from = after.map_or(Bound::Unbounded, Bound::Excluded);
    let batch = shard.read_rules.by_client.range::<str, _>((from, Bound::Unbounded)).take(count);
    let correction = |(client_id, stored): (&ClientId, &Arc<ReadRules>)| {
        let session = shard.sessions.get(client_id)?;
        let rules = acl.and_then(|acl| acl.read_rules(session.user().map(|user| &**user), client_id));
        let is_outdated = rules.as_ref() != Some(&stored.of_acl);
        is_outdated.then(|| Command::SetAclRules { client_id: client_id.clone(), epoch: session.epoch, rules })
    };
    let last = batch.clone().nth(count - 1).map(|(client_id, _)| client_id.clone());
    (batch.filter_map(correction).collect(), last)
}

/// The number of records that a restore has given the shard; `None` while more follow.
pub fn restored_records(shard: &Shard) -> Option<u64> {
    (!shard.restore.is_open).then(|| shard.restore.answer(None).records)
}

/// Infers the rules that some sessions of absent clients lack, from a place on. Returns the commands that set them, and the next place.
pub fn missing_read_rules(
    shard: &Shard,
    source: &dyn ReadRuleSource,
    place: SessionPlace,
) -> (Vec<Command>, Option<SessionPlace>) {
    let (sessions, next) = shard.sessions.some(place);
    let may_lack =
        |session: &&Session| session.holder.is_none() && !shard.read_rules.by_client.contains_key(&session.client_id);
    let infer = |session: &Session| {
        let subscriptions: Vec<&str> = session.durable.subscriptions.iter().map(|(filter, _)| &**filter).collect();
        let rules = source.infer_read_rules(session.user().map(|user| &**user), &session.client_id, &subscriptions)?;
        Some(Command::SetReadRules { client_id: session.client_id.clone(), epoch: session.epoch, rules: Some(rules) })
    };
    (sessions.filter(may_lack).filter_map(infer).collect(), next)
}
