//! Ends the persistent sessions of deleted users, so that the next owner of a name inherits no subscription and no message.

use std::collections::BTreeSet;
use std::sync::Arc;

use mqtt_model::identity::{ClientId, source};

use super::Deletion;
use super::Users;
use crate::command::Owner;
use crate::session::{Session, SessionPlace};
use crate::state_machine::Shard;
use crate::steps::{Rest, Step};

/// The deletions that are remembered. Two nodes may finish the same one, and the later must spare the sessions of a new owner.
const PURGED_MAX: usize = 2_048;

/// The rest of that work. All sessions are found before the first ends, since the order of their table differs between replicas.
pub(crate) struct Purge {
    users: BTreeSet<Arc<str>>,
    search: Option<SessionPlace>,
    found: BTreeSet<ClientId>,
}

impl Purge {
    /// A certificate has the roles of the stored user of its name, so its session ends too.
    fn ends(&self, session: &Session) -> bool {
        let source = session.owner.as_ref().and_then(Owner::source);
        session.expiry_seconds > 0
            && matches!(source, None | Some(source::STORED_USERS | source::CERTIFICATES))
            && session.user().is_some_and(|user| self.users.contains(user))
    }
}

impl Users {
    pub(super) fn begin_purge(&mut self, mut deletions: Vec<Deletion>, step: &mut Step) {
        let purged = &mut self.header.purged;
        step.work += deletions.len();
        deletions.retain(|deletion| !purged.contains(deletion));
        let users = BTreeSet::from_iter(deletions.iter().map(|(_, name)| name.clone()));
        purged.extend(deletions);
        purged.drain(..purged.len().saturating_sub(PURGED_MAX));
        if !users.is_empty() {
            step.defer(Rest::Purge(Purge { users, search: Some(SessionPlace::default()), found: BTreeSet::new() }));
        }
    }
}

impl Shard {
    pub(crate) fn purge_some(&mut self, mut purge: Purge) {
        if let Some(place) = purge.search {
            let (some, next) = self.sessions.some(place);
            let owned = some.filter(|session| purge.ends(session));
            let found = Vec::from_iter(owned.map(|session| session.client_id.clone()));
            purge.found.extend(found);
            self.step.work += SessionPlace::WORK;
            self.step.defer(Rest::Purge(Purge { search: next, ..purge }));
        } else if let Some(client_id) = purge.found.pop_first() {
            self.step.defer(Rest::Purge(purge));
            self.discard_wills(&client_id);
            self.delete_session(&client_id);
        }
    }

    /// The end of a session would publish them. The node of its connection may not have reported the close yet.
    fn discard_wills(&mut self, client_id: &ClientId) {
        self.wills.cancel(client_id);
        if let Some(session) = self.sessions.get_mut(client_id)
            && let Some(will) = session.set_will(None)
        {
            self.wills.discard(&will, session.epoch, session.holder);
        }
    }
}
