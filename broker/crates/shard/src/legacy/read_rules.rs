//! The read rules of cluster versions 6 and 7. A message that the rules of a session do not allow stays out of its queue.
//!
//! In later versions, a session keeps them until its client connects or reports its [restrictions](crate::restrictions).

use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::ClientId;
use mqtt_model::read_rules::{ReadRules, RuleList};

use crate::command::Outcome;
use crate::legacy::Capabilities;
use crate::restrictions::Restrictions;
use crate::session::Session;

/// The rules of a shard's sessions.
pub(crate) type SessionReadRules = BTreeMap<ClientId, Arc<ReadRules>>;

impl Restrictions {
    /// Sets or removes the rules that the connection with this epoch has.
    pub(crate) fn set_read_rules(
        &mut self,
        session: Option<&Session>,
        epoch: u64,
        rules: Option<ReadRules>,
        version: ClusterVersion,
    ) -> Outcome {
        let Some(session) = session.filter(|session| session.epoch == epoch) else {
            return Outcome::Stale;
        };
        match rules.filter(|_| version.has_read_rules()) {
            Some(rules) => self.read_rules.insert(session.client_id.clone(), Arc::new(rules)),
            None => self.read_rules.remove(&session.client_id),
        };
        Outcome::Done
    }

    /// Replaces the part that comes from the access control list, if the session has rules. Leaders of release 0.6 order that.
    pub(crate) fn set_acl_rules(
        &mut self,
        session: Option<&Session>,
        epoch: u64,
        of_acl: Option<RuleList>,
        version: ClusterVersion,
    ) {
        if let Some(of_login) =
            session.and_then(|of| self.read_rules.get(&of.client_id)).map(|rules| rules.of_login.clone())
        {
            self.set_read_rules(session, epoch, of_acl.map(|of_acl| ReadRules { of_acl, of_login }), version);
        }
    }
}
