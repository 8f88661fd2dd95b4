//! The stored subscriptions that their clients may not wholly read, from cluster version 8 on: `docs/internals/suspensions.md`.
//!
//! Deliberately absent: users, rules and their sources. The worker of a connection asks those, and reports the result.

mod comparison;
mod listing;
mod records;
mod reports;
pub mod withholding;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::ClientId;
use mqtt_model::protocol::ReasonCode;
use mqtt_model::read_rules::{Restriction, RuleList};
use serde::{Deserialize, Serialize};

pub use self::listing::{
    SuspendedSubscription, dropped_withheld_messages, sessions_with_suspensions, suspended_subscriptions,
    suspended_subscriptions_of,
};
pub(crate) use self::records::RestrictionsDraft;
use self::withholding::Stop;
use crate::command::{Command, Effect, Evicted, Outcome, Owner};
use crate::legacy::Capabilities;
use crate::legacy::read_rules::SessionReadRules;
use crate::presence::Reason;
use crate::session::Session;
use crate::snapshot::cow_map::CowMap;
use crate::state_machine::Shard;

/// A command about the rights of a session. New variants go to the end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum RightsCommand {
    /// What the client of a connection may read.
    Report(RightsReport),
    /// An administrator ends the suspended subscriptions of a session. Answered with [`Outcome::Done`], or with [`Outcome::NotFound`] if
    /// it has none.
    EndSuspensions {
        /// The session.
        client_id: ClientId,
    },
    /// Ends those whose grace period is over, if the session's client is connected and its class does not refuse.
    EndOverdue {
        /// The session.
        client_id: ClientId,
    },
    /// The leader has reached a message that the client may not read.
    Stop(Stop),
    /// Gives the session of an absent client the name by which its owner is known now.
    RenameOwner {
        /// The session.
        client_id: ClientId,
        /// The owner from [`Outcome::OwnedBy`].
        from: Owner,
        /// The new name.
        to: Owner,
    },
}

/// What the client of a connection may read of the stored subscriptions of its session.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RightsReport {
    /// The session.
    pub client_id: ClientId,
    /// The epoch from [`Outcome::Opened`].
    pub epoch: u64,
    /// The subscriptions that it does not name have no restriction. This holds for the first report of a connection.
    pub is_whole: bool,
    /// How long a subscription stays suspended. With 0, none is.
    pub grace_ms: u64,
    /// The subscriptions.
    pub changes: Vec<RightsChange>,
}

/// What a client may read of one subscription.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RightsChange {
    /// The filter of the subscription, with its `$share/GROUP/`.
    pub filter: Arc<str>,
    /// `None` if the subscription is wholly allowed, or has been removed.
    pub restriction: Option<Restriction>,
}

/// What a subscription has collected before its client's right was narrowed, and goes on collecting.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Suspension {
    /// When the right was narrowed, by the shard's clock.
    pub since_ms: u64,
    /// What the client could read until then.
    pub before: RuleList,
}

/// The restrictions of a shard's sessions.
#[derive(Default)]
pub(crate) struct Restrictions {
    by_client: CowMap<ClientId, Restricted>,
    /// The sessions whose epochs are below this are from before cluster version 8.
    inherited_below: u64,
    /// The sessions with a suspended subscription.
    suspended: BTreeSet<ClientId>,
    /// What cluster versions 6 and 7 have in their place.
    pub read_rules: SessionReadRules,
}

/// What the client of one session may not read. It stays until the connection ends, even if it has no subscriptions left.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Restricted {
    /// The epoch of the last whole report.
    epoch: u64,
    /// Counts the changes of what the current connection may be sent.
    revision: u64,
    /// The queue number of the last [`Stop`] in this revision.
    stopped_at: Option<u64>,
    /// The session is from before cluster version 8, and has had no whole report. It may have been readable only in part all along.
    is_inherited: bool,
    /// The grace period of the last report.
    grace_ms: u64,
    subscriptions: BTreeMap<Arc<str>, RestrictedSubscription>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct RestrictedSubscription {
    /// As it was last reported.
    restriction: Restriction,
    suspension: Option<Suspension>,
}

impl From<RightsCommand> for Command {
    fn from(command: RightsCommand) -> Command {
        Command::Rights(Box::new(command))
    }
}

impl RightsCommand {
    pub(crate) fn client_id(&self) -> &ClientId {
        match self {
            RightsCommand::Report(RightsReport { client_id, .. })
            | RightsCommand::EndSuspensions { client_id }
            | RightsCommand::EndOverdue { client_id }
            | RightsCommand::Stop(Stop { client_id, .. })
            | RightsCommand::RenameOwner { client_id, .. } => client_id,
        }
    }
}

impl Shard {
    pub(crate) fn rights_command(&mut self, command: RightsCommand, effects: &mut Vec<Effect>) -> Outcome {
        // Its sender knows that the upgrade is finalized, which the leader may learn a moment later. A report is not sent again.
        self.set_version(ClusterVersion::first_with(ClusterVersion::has_suspended_subscriptions));
        match command {
            RightsCommand::Report(report) => {
                let Some(client_id) = self.restrictions.report(report, &self.sessions, &mut self.step) else {
                    return Outcome::Stale;
                };
                self.revise_restrictions(&client_id, effects);
                Outcome::Done
            }
            RightsCommand::EndSuspensions { client_id } => self.end_suspensions(&client_id, u64::MAX, effects),
            RightsCommand::EndOverdue { client_id } => {
                let by_ms =
                    self.restrictions.overdue_by_ms(self.sessions.get(&client_id), &self.queues, self.step.now_ms);
                by_ms.map_or(Outcome::NotFound, |by_ms| self.end_suspensions(&client_id, by_ms, effects))
            }
            RightsCommand::Stop(stop) => {
                self.restrictions.stop_delivery(stop, &mut self.sessions, &mut self.queues, &mut self.step, effects)
            }
            RightsCommand::RenameOwner { client_id, from, to } => self.rename_owner(&client_id, &from, to),
        }
    }

    /// Ends the suspensions of a session that have begun by this time. A denied subscription is removed, and its client is disconnected
    /// so that it subscribes again.
    fn end_suspensions(&mut self, client_id: &ClientId, by_ms: u64, effects: &mut Vec<Effect>) -> Outcome {
        let Some(denied) = self.restrictions.end_suspensions(client_id, by_ms) else { return Outcome::NotFound };
        for filter in &denied {
            self.remove_subscription(client_id, filter, effects);
        }
        self.revise_restrictions(client_id, effects);
        if !denied.is_empty() {
            let words = format!("{}: a suspended subscription has ended", ReasonCode::NOT_AUTHORIZED.words());
            self.evict_for(client_id, Evicted::Administrative, Reason::ServerDisconnect(words.into()), effects);
        }
        Outcome::Done
    }

    /// The rights or the subscriptions of a session have changed. If it has restrictions, the leader judges its queue again.
    pub(crate) fn revise_restrictions(&mut self, client_id: &ClientId, effects: &mut Vec<Effect>) {
        self.restrictions.change(client_id, |restricted| {
            restricted.revision += 1;
            restricted.stopped_at = None;
        });
        let Some(restricted) = self.restrictions.of(client_id) else { return };
        let Some(session) = self.sessions.get(client_id).filter(|session| session.holder.is_some()) else { return };
        session.tell_members(Some(restricted), effects);
        self.step.work += session.memberships_work();
        if session.durable.queue.has_items() {
            effects.push(Effect::Deliverable(client_id.clone()));
        }
    }
}

impl Restricted {
    pub(crate) fn restricts(&self, filter: &str) -> bool {
        self.subscriptions.contains_key(filter)
    }

    /// Whether the client is connected, and this is what its connection has reported.
    fn is_current(&self, session: &Session) -> bool {
        session.holder.is_some() && self.epoch == session.epoch && !self.is_inherited
    }

    fn suspensions(&self) -> impl Iterator<Item = &Suspension> {
        self.subscriptions.values().filter_map(|subscription| subscription.suspension.as_ref())
    }
}

impl Restrictions {
    #[inline]
    pub(crate) fn of(&self, client_id: &str) -> Option<&Restricted> {
        self.by_client.get(client_id)
    }

    pub(crate) fn has_suspension(&self, client_id: &str) -> bool {
        self.suspended.contains(client_id)
    }

    /// The restriction of one subscription.
    pub(crate) fn of_subscription(&self, client_id: &str, filter: &str) -> Option<&Restriction> {
        Some(&self.of(client_id)?.subscriptions.get(filter)?.restriction)
    }

    /// The shard gets cluster version 8, while it has sessions with epochs up to this one.
    pub(crate) fn inherit(&mut self, last_epoch: u64) {
        self.inherited_below = last_epoch + 1;
    }

    /// A client is about to resume its session, which still has its last epoch.
    pub(crate) fn resume(&mut self, session: &Session, has_read_rules: bool) {
        let mut restricted = self.take(&session.client_id).unwrap_or_else(|| self.first_of(session));
        restricted.is_inherited |= has_read_rules;
        if !restricted.subscriptions.is_empty()
            || (restricted.is_inherited && !session.durable.subscriptions.is_empty())
        {
            self.put(session.client_id.clone(), restricted);
        }
    }

    /// The connection of a session has ended.
    pub(crate) fn leave(&mut self, session: &Session) {
        let Some(mut restricted) = self.take(&session.client_id) else { return };
        // A SUBSCRIBE may have been refused after its report.
        restricted.subscriptions.retain(|filter, _| session.durable.subscriptions.get(filter).is_some());
        (restricted.revision, restricted.stopped_at) = (0, None);
        // Only the record tells whether a session is inherited, if its epoch says otherwise.
        if !restricted.subscriptions.is_empty() || restricted.is_inherited != (session.epoch < self.inherited_below) {
            self.put(session.client_id.clone(), restricted);
        }
    }

    /// A subscription is removed. The caller [revises](Shard::revise_restrictions) the others after the last.
    pub(crate) fn unsubscribe(&mut self, client_id: &ClientId, filter: &str) {
        let Some(restricted) = self.by_client.get_mut(client_id) else { return };
        let was_suspended = restricted.subscriptions.remove(filter).is_some_and(|one| one.suspension.is_some());
        if was_suspended && restricted.suspensions().next().is_none() {
            self.suspended.remove(client_id);
        }
    }

    pub(crate) fn take(&mut self, client_id: &str) -> Option<Restricted> {
        self.by_client.remove(client_id).inspect(|_| _ = self.suspended.remove(client_id))
    }

    fn put(&mut self, client_id: ClientId, restricted: Restricted) {
        if restricted.suspensions().next().is_some() {
            self.suspended.insert(client_id.clone());
        }
        self.by_client.insert(client_id, restricted);
    }

    /// Changes a record, but none of its suspensions.
    fn change(&mut self, client_id: &ClientId, change: impl FnOnce(&mut Restricted)) {
        if let Some(restricted) = self.by_client.get_mut(client_id) {
            change(restricted);
        }
    }

    /// The record of a session that has none yet.
    fn first_of(&self, session: &Session) -> Restricted {
        Restricted { epoch: session.epoch, is_inherited: session.epoch < self.inherited_below, ..Restricted::default() }
    }

    /// Whether a session is connected, and what is known of its rights is older than its connection or than cluster version 8.
    fn awaits_report(&self, session: &Session) -> bool {
        let is_inherited = || session.epoch < self.inherited_below && !session.durable.subscriptions.is_empty();
        session.holder.is_some()
            && self.of(&session.client_id).map_or_else(is_inherited, |restricted| !restricted.is_current(session))
    }
}
