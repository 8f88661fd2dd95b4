//! The stored subscriptions of a connected client that it may not read, or only in part (K21).
//!
//! The worker reports them to the shard of the session. The shard decides what is suspended, and its leader withholds those messages.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use mqtt_auth::{Decision, Grant};
use mqtt_model::message::MessageView;
use mqtt_model::protocol::ReasonCode;
use mqtt_model::read_rules::{RULE_LIST_BYTES_MAX, Restriction, may_read};
use mqtt_model::shared_subscription::Member;
use mqtt_shard::bus::ToCluster;
use mqtt_shard::{Delivery, RightsChange, RightsReport};

use crate::client_log::Happened;
use crate::connection::{Connection, ConnectionKey, State};
use crate::session::Session;
use crate::worker::Core;

/// The restrictions of one connection. Most connections have none.
#[derive(Debug, Default)]
pub(crate) struct Restrictions {
    by_filter: BTreeMap<Arc<str>, Restriction>,
    /// The size of their lists.
    bytes: usize,
    /// The filters whose changes are not reported yet.
    changed: BTreeSet<Arc<str>>,
    /// The next report has all restrictions.
    is_whole_due: bool,
    /// A report is due, also if nothing has changed.
    is_due: bool,
    /// It waits for room among the worker's requests.
    is_queued: bool,
    /// The grace period of the last report; `None` before the first.
    grace: Option<Duration>,
    /// A message was withheld here, so the later ones are discarded too until the leader sends them again.
    is_discarding: bool,
}

impl Restrictions {
    /// Whether the shard keeps this message, although the client may not have it now.
    pub(crate) fn withholds(&self, session: &Session, message: &MessageView<'_>) -> bool {
        let subscriptions = session.subscriptions.iter().map(|subscription| &*subscription.filter);
        let member_of = message.recipient.and_then(Member::parse).map(|member| member.subscription);
        let reads_of = |filter: &str| self.by_filter.get(filter).map(|restriction| &restriction.reads);
        (self.grace.is_some() || self.is_queued) && !may_read(subscriptions, reads_of, message.topic, member_of)
    }

    pub(super) fn has(&self, filter: &str) -> bool {
        self.by_filter.contains_key(filter)
    }

    /// The bytes that the other subscriptions leave to the list of this one.
    fn room_for(&self, filter: &str) -> usize {
        RULE_LIST_BYTES_MAX.saturating_sub(self.bytes - self.by_filter.get(filter).map_or(0, bytes_of))
    }

    /// Returns whether that is a change.
    fn set(&mut self, filter: &Arc<str>, restriction: Option<Restriction>) -> bool {
        let before = self.by_filter.remove(filter);
        self.bytes = self.bytes - before.as_ref().map_or(0, bytes_of) + restriction.as_ref().map_or(0, bytes_of);
        let has_changed = before != restriction;
        if has_changed {
            self.changed.insert(filter.clone());
        }
        self.by_filter.extend(restriction.map(|restriction| (filter.clone(), restriction)));
        has_changed
    }

    /// The report that is due, if any.
    fn take_report(&mut self, session: &Session, grace: Duration) -> Option<RightsReport> {
        let is_whole = std::mem::take(&mut self.is_whole_due) || self.grace != Some(grace);
        if !(std::mem::take(&mut self.is_due) || is_whole || !self.changed.is_empty()) {
            return None;
        }
        let mut changed = std::mem::take(&mut self.changed);
        if is_whole {
            changed.extend(self.by_filter.keys().cloned());
        }
        let change = |filter| RightsChange { restriction: self.by_filter.get(&filter).cloned(), filter };
        let (changes, client_id) = (changed.into_iter().map(change).collect(), session.params.client_id.clone());
        self.grace = Some(grace);
        Some(RightsReport {
            client_id,
            epoch: session.params.epoch,
            is_whole,
            grace_ms: grace.as_millis() as u64,
            changes,
        })
    }
}

fn bytes_of(restriction: &Restriction) -> usize {
    restriction.reads.as_text().len()
}

impl Connection {
    /// Whether its session has a subscription of which the client may read nothing. Such a one has no route at this worker.
    pub(crate) fn is_suspended(&self, filter: &str) -> bool {
        let restriction = self.extras.restrictions.as_ref().and_then(|all| all.by_filter.get(filter));
        restriction.is_some_and(|restriction| restriction.reads.is_empty())
    }

    fn restrictions(&mut self) -> Option<&mut Restrictions> {
        self.extras.if_any()?.restrictions.as_deref_mut()
    }
}

impl Core {
    /// Whether a subscription that the client of a session loses is suspended. Otherwise it ends.
    pub(crate) fn suspends(&self, key: ConnectionKey) -> bool {
        self.connections.session_at(key.slot).is_some_and(|session| session.params.persistent)
    }

    /// Refuses a new subscription whose rules the shard could not keep, since it would withhold readable messages from the start.
    pub(crate) fn check_room_for_rules(
        &mut self,
        key: ConnectionKey,
        filter: &str,
        decision: &Decision,
    ) -> Result<(), ReasonCode> {
        let is_new = |session: &Session| session.params.persistent && !session.subscriptions.contains(filter);
        let Some(connection) = self.connections.at(key.slot).filter(|one| one.session().is_some_and(is_new)) else {
            return Ok(());
        };
        let room = connection.extras.restrictions.as_ref().map_or(RULE_LIST_BYTES_MAX, |all| all.room_for(filter));
        let Some(cut) = decision.restriction(filter, room).filter(|one| one.reads.is_cut()) else { return Ok(()) };
        self.log_denied_as(key, Happened::LimitReached, (ReasonCode::QUOTA_EXCEEDED, &cut.why), filter);
        Err(ReasonCode::QUOTA_EXCEEDED)
    }

    /// Notes the decision about a subscription for the next report. True if it differs from the last one.
    pub(super) fn restrict(&mut self, key: ConnectionKey, filter: &Arc<str>, decision: &Decision) -> bool {
        let Some(connection) = self.connections.get(key) else { return false };
        let is_persistent = connection.session().is_some_and(|session| session.params.persistent);
        if !is_persistent || (decision.grant == Grant::All && connection.extras.restrictions.is_none()) {
            return false;
        }
        let restrictions = connection.extras.restrictions.get_or_insert_default();
        restrictions.set(filter, decision.restriction(filter, restrictions.room_for(filter)))
    }

    /// An administrator has removed a subscription from the session.
    pub(crate) fn end_suspended(&mut self, key: ConnectionKey, filter: &str) {
        // Otherwise the right is back, and the client may have subscribed again.
        if self.connections.get(key).is_some_and(|connection| connection.is_suspended(filter)) {
            self.remove_subscription(key, filter);
        }
    }

    /// The client no longer has a subscription.
    pub(crate) fn end_restriction(&mut self, key: ConnectionKey, filter: &str) {
        if let Some(restrictions) = self.connections.get(key).and_then(Connection::restrictions) {
            restrictions.set(&filter.into(), None);
        }
    }

    /// Like [`Core::report_rights`], as soon as the cluster has room for it. Until then, this worker withholds what the client may not read.
    pub(super) fn report_rights_in_turn(&mut self, key: ConnectionKey) {
        let restrictions = self.connections.get(key).and_then(Connection::restrictions);
        if restrictions.is_some_and(|restrictions| !std::mem::replace(&mut restrictions.is_queued, true)) {
            self.queue_report(key);
        }
    }

    /// The turn of a report has come. False if there is nothing to report any more.
    pub(crate) fn report_queued_rights(&mut self, key: ConnectionKey) -> bool {
        let Some(restrictions) = self.connections.get(key).and_then(Connection::restrictions) else { return false };
        restrictions.is_queued = false;
        self.report_rights(key)
    }

    /// Tells the shard of a persistent session what has changed. Returns whether the cluster thread will answer.
    pub(crate) fn report_rights(&mut self, key: ConnectionKey) -> bool {
        let connection = self.id_of(key);
        let Some(Connection { state: State::Open(session), extras, .. }) = self.connections.get(key) else {
            return false;
        };
        let Some(restrictions) = extras.if_any().and_then(|extras| extras.restrictions.as_mut()) else { return false };
        let Some(report) = restrictions.take_report(session, self.policy.sources.access.suspension) else {
            return false;
        };
        self.tell(ToCluster::ReportRights { connection, report: Box::new(report) });
        true
    }

    /// Tells the shard all restrictions of a session, or that it has none. One that is being restored reports when that is done.
    pub(crate) fn report_all_rights(&mut self, key: ConnectionKey) {
        let is_restoring = self.is_restoring(key);
        let Some(connection) = self.connections.get(key) else { return };
        connection.extras.restrictions.get_or_insert_default().is_whole_due = true;
        if !is_restoring {
            self.report_rights(key);
        }
    }

    /// Removes the first message that the client may not have now and all after it. They were sent before the leader knew, and stay in
    /// the queue. Each report makes the leader ask where to go on.
    #[cold]
    pub(crate) fn discard_withheld(&mut self, key: ConnectionKey, deliveries: &mut Vec<Delivery>) {
        let Some(Connection { state: State::Open(session), extras, .. }) = self.connections.get(key) else { return };
        let Some(restrictions) = extras.if_any().and_then(|extras| extras.restrictions.as_mut()) else { return };
        if restrictions.is_discarding {
            return deliveries.clear();
        }
        let is_withheld =
            |delivery: &Delivery| !delivery.received && restrictions.withholds(session, &delivery.message.view());
        if let Some(first) = deliveries.iter().position(is_withheld) {
            deliveries.truncate(first);
            (restrictions.is_discarding, restrictions.is_due) = (true, true);
            self.report_rights_in_turn(key);
        }
    }

    /// The leader has asked where to go on, so the messages that follow have no gap.
    pub(crate) fn end_discarding(&mut self, key: ConnectionKey) {
        if let Some(restrictions) = self.connections.get(key).and_then(Connection::restrictions) {
            restrictions.is_discarding = false;
        }
    }
}
