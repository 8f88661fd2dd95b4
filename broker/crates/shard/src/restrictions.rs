//! The stored subscriptions that their clients may not wholly read, from cluster version 8 on: `docs/internals/suspensions.md`.
//!
//! Deliberately absent: users, rules and their sources. The worker of a connection asks those, and reports the result.

pub(crate) mod comparison;
pub(crate) mod ending;
mod listing;
mod records;
mod reports;
pub mod withholding;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::ClientId;
use mqtt_model::message::MessageView;
use mqtt_model::read_rules::{Restriction, RuleList};
use serde::{Deserialize, Serialize};

use self::ending::Ending;
pub use self::listing::{
    SuspendedSubscription, dropped_withheld_messages, missed_messages, sessions_with_suspensions,
    suspended_subscriptions, suspended_subscriptions_of,
};
use self::withholding::{Intake, Stop, outdated_members};
use crate::command::{Command, Effect, Outcome, Owner};
use crate::legacy::read_rules::SessionReadRules;
use crate::legacy::{self, Capabilities};
use crate::outbox::Requester;
use crate::queue::Queued;
use crate::queue::aside::sorting::HeadSorting;
use crate::queue::stored::Stored;
use crate::session::Session;
use crate::snapshot::cow_map::CowMap;
use crate::state_machine::Shard;
use crate::steps::{Rest, Step};

/// A command about the rights of a session. New variants go to the end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum RightsCommand {
    /// What the client of a connection may read.
    Report(RightsReport),
    /// An administrator ends the suspended subscriptions of a session, and removes its unreadable messages. Answered with their number in
    /// [`Outcome::Stored`], or with [`Outcome::NotFound`] if it has neither. Cluster version 8 and a repetition answer [`Outcome::Done`].
    EndSuspensions {
        /// The session.
        client_id: ClientId,
    },
    /// Withdraws the suspended members of shared subscriptions that collect no more, and announces those that do again. Cluster version 8
    /// ends the suspensions whose grace period is over instead.
    Review {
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
    /// Whether the store is at least half full, so that no suspended subscription collects. From cluster version 9 on.
    SetHalfFull(bool),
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

/// One narrowing of a right. For the grace period, the subscription goes on collecting what it has lost by that.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Suspension {
    /// When the right was narrowed, by the shard's clock.
    pub since_ms: u64,
    /// What the client could read until then. Empty for a member of a shared subscription while it is withdrawn.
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
    /// See [`RightsCommand::SetHalfFull`].
    is_half_full: bool,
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
    /// In cluster version 8: the queue number of the last [`Stop`] in this revision.
    pub stopped_at: Option<u64>,
    basis: Basis,
    /// The grace period of the last report.
    pub grace_ms: u64,
    subscriptions: BTreeMap<Arc<str>, RestrictedSubscription>,
}

/// Where the restrictions of a session come from. Cluster version 8 has the first two variants, in the bytes of a `bool`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
enum Basis {
    #[default]
    Reported,
    /// The session is from before cluster version 8, and has had no whole report. It may have been readable only in part all along.
    Inherited,
    /// They were reported by a connection that has ended at this time.
    LeftAt(u64),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RestrictedSubscription {
    /// As it was last reported.
    pub restriction: Restriction,
    /// The oldest first. Cluster version 8 has at most one, in the bytes of an `Option`.
    pub suspensions: Vec<Suspension>,
}

impl From<RightsCommand> for Command {
    fn from(command: RightsCommand) -> Command {
        Command::Rights(Box::new(command))
    }
}

impl RightsCommand {
    pub(crate) fn client_id(&self) -> Option<&ClientId> {
        match self {
            RightsCommand::Report(RightsReport { client_id, .. })
            | RightsCommand::EndSuspensions { client_id }
            | RightsCommand::Review { client_id }
            | RightsCommand::Stop(Stop { client_id, .. })
            | RightsCommand::RenameOwner { client_id, .. } => Some(client_id),
            RightsCommand::SetHalfFull(_) => None,
        }
    }
}

impl Shard {
    /// `None`: it is answered later.
    pub(crate) fn rights_command(&mut self, requester: Requester, command: RightsCommand) -> Option<Outcome> {
        // Its sender knows that the upgrade is finalized, which the leader may learn a moment later. A report is not sent again.
        self.set_version(ClusterVersion::first_with(ClusterVersion::has_suspended_subscriptions));
        let is_legacy = !self.step.version.has_set_aside_messages();
        Some(match command {
            RightsCommand::Report(report) => self.take_report(report),
            RightsCommand::EndSuspensions { client_id } if is_legacy => {
                legacy::withholding::end_suspensions(self, &client_id, u64::MAX)
            }
            RightsCommand::EndSuspensions { client_id } => return Ending::begin(self, requester, client_id),
            RightsCommand::Review { client_id } if is_legacy => legacy::withholding::end_overdue(self, &client_id),
            RightsCommand::Review { client_id } => self.review_members(&client_id),
            RightsCommand::Stop(stop) if is_legacy => legacy::withholding::stop_delivery(self, stop),
            RightsCommand::Stop(stop) => {
                let Some((session, _)) = self.restrictions.stopped(&stop, &self.sessions) else {
                    return Some(Outcome::Stale);
                };
                self.step.defer(Rest::SortHead(HeadSorting::from(stop.number, session)));
                self.restrictions.change(&stop.client_id, |restricted| restricted.stopped_at = None);
                Outcome::Done
            }
            RightsCommand::RenameOwner { client_id, from, to } => self.rename_owner(&client_id, &from, to),
            RightsCommand::SetHalfFull(is_half_full) => {
                self.restrictions.is_half_full = is_half_full && !is_legacy;
                Outcome::Done
            }
        })
    }

    /// What a session does with a message that matches one of its subscriptions.
    #[inline]
    pub(crate) fn intake(&self, client_id: &str, message: &Stored) -> Intake {
        let has_rules =
            self.restrictions.read_rules.contains_key(client_id) || self.restrictions.of(client_id).is_some();
        if has_rules { self.intake_of(client_id, &message.encoded().view()) } else { Intake::Queued }
    }

    /// The same for a message that is not stored.
    pub(crate) fn intake_of(&self, client_id: &str, message: &MessageView<'_>) -> Intake {
        withholding::intake(self, client_id, message)
    }

    /// Whether a message that the queue of a session takes in any case has to be set aside.
    #[inline]
    pub(crate) fn is_withheld(&self, client_id: &str, queued: &Queued) -> bool {
        self.restrictions.sorting(client_id, self.step.version).is_some_and(|restricted| {
            self.sessions
                .get(client_id)
                .is_some_and(|of| restricted.reader(&of.durable.subscriptions).withholds(queued))
        })
    }

    pub(crate) fn sort_head(&mut self, sorting: HeadSorting) {
        let found = self.sessions.get_mut(&sorting.client_id).zip(self.restrictions.of(&sorting.client_id));
        if let Some((session, restricted)) = found {
            self.queues.edit(session, &mut self.step).sort_head(sorting, restricted);
        }
    }

    fn take_report(&mut self, report: RightsReport) -> Outcome {
        let client_id = report.client_id.clone();
        let Some(is_widened) = self.restrictions.report(report, &self.sessions, &mut self.step) else {
            return Outcome::Stale;
        };
        if is_widened && let Some(mut queue) = self.edit_queue(&client_id) {
            queue.begin_return();
        }
        self.revise_restrictions(&client_id);
        Outcome::Done
    }

    fn review_members(&mut self, client_id: &ClientId) -> Outcome {
        let filters = Vec::from_iter(outdated_members(self, client_id, self.step.now_ms).into_iter().cloned());
        self.restrictions.change(client_id, |restricted| {
            for filter in &filters {
                for Suspension { before, .. } in
                    restricted.subscriptions.get_mut(filter).into_iter().flat_map(|one| &mut one.suspensions)
                {
                    *before = if before.is_empty() { reports::whole(filter) } else { RuleList::default() };
                }
            }
        });
        if let Some(session) = self.sessions.get(client_id) {
            session.tell_members(self.restrictions.of(client_id), &mut self.step.effects);
            self.step.work += session.memberships_work();
        }
        Outcome::Done
    }

    /// The rights or the subscriptions of a session have changed. If it has restrictions, the leader judges its queue again.
    pub(crate) fn revise_restrictions(&mut self, client_id: &ClientId) {
        self.restrictions.change(client_id, |restricted| {
            restricted.revision += 1;
            restricted.stopped_at = None;
        });
        let Some(restricted) = self.restrictions.of(client_id) else { return };
        let Some(session) = self.sessions.get(client_id).filter(|session| session.holder.is_some()) else { return };
        if self.step.version.has_set_aside_messages() {
            self.queues.plan_refill(session);
        }
        session.tell_members(Some(restricted), &mut self.step.effects);
        self.step.work += session.memberships_work();
        if session.durable.queue.has_items() {
            self.step.effects.push(Effect::Deliverable(client_id.clone()));
        }
    }
}

impl Restricted {
    pub(crate) fn restricts(&self, filter: &str) -> bool {
        self.subscriptions.contains_key(filter)
    }

    /// Whether a shared subscription is suspended, and collects no more.
    pub(crate) fn is_withdrawn(&self, filter: &str) -> bool {
        self.subscriptions.get(filter).and_then(|one| one.suspensions.first()).is_some_and(|one| one.before.is_empty())
    }

    /// Whether the client is connected, and this is what its connection has reported.
    pub(crate) fn is_current(&self, session: &Session) -> bool {
        session.holder.is_some() && self.epoch == session.epoch && self.basis != Basis::Inherited
    }

    /// The last time at which the client is known to have had these restrictions. The right of an absent client may be back.
    fn confirmed_ms(&self, session: &Session, now_ms: u64) -> u64 {
        match self.basis {
            Basis::LeftAt(at_ms) => at_ms,
            _ if self.is_current(session) => now_ms,
            Basis::Reported | Basis::Inherited => 0,
        }
    }

    fn suspensions(&self) -> impl Iterator<Item = &Suspension> {
        self.subscriptions.values().flat_map(|subscription| &subscription.suspensions)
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
        if has_read_rules {
            restricted.basis = Basis::Inherited;
        }
        if !restricted.subscriptions.is_empty()
            || (restricted.basis == Basis::Inherited && !session.durable.subscriptions.is_empty())
        {
            self.put(session.client_id.clone(), restricted);
        }
    }

    /// The connection of a session has ended.
    pub(crate) fn leave(&mut self, session: &Session, step: &Step) {
        let Some(mut restricted) = self.take(&session.client_id) else { return };
        // A SUBSCRIBE may have been refused after its report.
        restricted.subscriptions.retain(|filter, _| session.durable.subscriptions.get(filter).is_some());
        (restricted.revision, restricted.stopped_at) = (0, None);
        let is_inherited = restricted.basis == Basis::Inherited;
        if restricted.epoch == session.epoch && !is_inherited && step.version.has_set_aside_messages() {
            restricted.basis = Basis::LeftAt(step.now_ms);
        }
        // Only the record tells whether a session is inherited, if its epoch says otherwise.
        if !restricted.subscriptions.is_empty() || is_inherited != (session.epoch < self.inherited_below) {
            self.put(session.client_id.clone(), restricted);
        }
    }

    /// A subscription is removed. The caller [revises](Shard::revise_restrictions) the others after the last.
    pub(crate) fn unsubscribe(&mut self, client_id: &ClientId, filter: &str) {
        let Some(restricted) = self.by_client.get_mut(client_id) else { return };
        let was_suspended = restricted.subscriptions.remove(filter).is_some_and(|one| !one.suspensions.is_empty());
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

    /// Changes a record, but not which suspensions it has.
    pub(crate) fn change(&mut self, client_id: &ClientId, change: impl FnOnce(&mut Restricted)) {
        if let Some(restricted) = self.by_client.get_mut(client_id) {
            change(restricted);
        }
    }

    /// The record of a session that has none yet.
    fn first_of(&self, session: &Session) -> Restricted {
        let basis = if session.epoch < self.inherited_below { Basis::Inherited } else { Basis::Reported };
        Restricted { epoch: session.epoch, basis, ..Restricted::default() }
    }

    /// Whether a session is connected, and what is known of its rights is older than its connection or than cluster version 8.
    fn awaits_report(&self, session: &Session) -> bool {
        let is_inherited = || session.epoch < self.inherited_below && !session.durable.subscriptions.is_empty();
        session.holder.is_some()
            && self.of(&session.client_id).map_or_else(is_inherited, |restricted| !restricted.is_current(session))
    }
}
