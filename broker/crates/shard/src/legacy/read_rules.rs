//! The read rules of cluster versions 6 and 7. A message that the rules of a session do not allow stays out of its queue.
//!
//! In later versions, a session keeps them until its client connects or reports its [restrictions](crate::restrictions).

use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_model::identity::ClientId;
use mqtt_model::read_rules::{ReadRules, RuleList};

use crate::command::Outcome;
use crate::legacy::Capabilities;
use crate::state_machine::Shard;

/// The rules of a shard's sessions.
pub(crate) type SessionReadRules = BTreeMap<ClientId, Arc<ReadRules>>;

impl Shard {
    /// Sets or removes the rules that the connection with this epoch has.
    pub(crate) fn set_read_rules(&mut self, client_id: &str, epoch: u64, rules: Option<ReadRules>) -> Outcome {
        let Some(session) = self.sessions.get(client_id).filter(|session| session.epoch == epoch) else {
            return Outcome::Stale;
        };
        match rules.filter(|_| self.step.version.has_read_rules()) {
            Some(rules) => self.restrictions.read_rules.insert(session.client_id.clone(), Arc::new(rules)),
            None => self.restrictions.read_rules.remove(client_id),
        };
        Outcome::Done
    }

    /// Replaces the part that comes from the access control list, if the session has rules. Leaders of release 0.6 order that.
    pub(crate) fn set_acl_rules(&mut self, client_id: &str, epoch: u64, of_acl: Option<RuleList>) {
        if let Some(of_login) = self.restrictions.read_rules.get(client_id).map(|rules| rules.of_login.clone()) {
            self.set_read_rules(client_id, epoch, of_acl.map(|of_acl| ReadRules { of_acl, of_login }));
        }
    }
}
