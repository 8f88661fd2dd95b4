//! A suspension begins with a report of less rights. It ends with a report of the earlier ones, or by the grace period or an administrator.

use std::mem;
use std::sync::Arc;

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::ClientId;
use mqtt_model::read_rules::{Restriction, RuleList};
use mqtt_model::shared_subscription::shared_filter;

use super::comparison::{Budget, is_narrowed};
use super::withholding::may_lose_withheld;
use super::{RestrictedSubscription, Restrictions, RightsChange, RightsReport, Suspension};
use crate::limits;
use crate::queue::SessionQueues;
use crate::session::subscriptions::filter_work;
use crate::session::{Session, Sessions};
use crate::steps::Step;

/// The bytes that are compared for each unit of [`limits::APPLY_WORK_MAX`].
const COMPARED_BYTES_PER_WORK: usize = 256;

impl Restrictions {
    /// Takes a report, and returns its session. `None` if it is stale.
    pub(super) fn report(&mut self, report: RightsReport, sessions: &Sessions, step: &mut Step) -> Option<ClientId> {
        let RightsReport { client_id, epoch, is_whole, grace_ms, changes } = report;
        let session = sessions.get(&client_id).filter(|of| of.epoch == epoch && of.holder.is_some())?;
        let mut restricted = self.take(&client_id).unwrap_or_else(|| self.first_of(session));
        let mut unnamed = if is_whole { mem::take(&mut restricted.subscriptions) } else { Default::default() };
        let mut budget = Budget(limits::COMPARISON_BYTES_MAX);
        for RightsChange { filter, restriction } in changes {
            step.work += filter_work(&filter);
            let earlier = restricted.subscriptions.remove(&filter).or_else(|| unnamed.remove(&filter));
            let is_stored = session.durable.subscriptions.get(&filter).is_some();
            let has_room = is_stored || restricted.subscriptions.len() < limits::RESTRICTIONS_MAX;
            let Some(restriction) = restriction.filter(|_| has_room) else { continue };
            // Many clients repeat their subscriptions whenever they connect, which must not end a suspension.
            let is_adopted = !is_stored || grace_ms == 0 || (restricted.is_inherited && !restriction.reads.is_empty());
            let suspension = match is_adopted || faults::has(Bug::ForgetWithheld) {
                true => None,
                false => suspension(&filter, earlier, &restriction, step.now_ms, &mut budget),
            };
            restricted.subscriptions.insert(filter, RestrictedSubscription { restriction, suspension });
        }
        step.work += (limits::COMPARISON_BYTES_MAX - budget.0) / COMPARED_BYTES_PER_WORK;
        restricted.grace_ms = grace_ms;
        if is_whole {
            (restricted.epoch, restricted.is_inherited) = (epoch, false);
            self.read_rules.remove(&client_id);
        }
        self.put(session.client_id.clone(), restricted);
        Some(client_id)
    }

    /// Ends the suspensions of a session that have begun by this time. Returns the filters of those that are wholly denied;
    /// `None` if none has ended. One that is denied in part no longer collects that part.
    pub(super) fn end_suspensions(&mut self, client_id: &ClientId, by_ms: u64) -> Option<Vec<Arc<str>>> {
        let mut restricted = self.take(client_id)?;
        let (mut has_ended, mut denied) = (false, Vec::new());
        for (filter, subscription) in &mut restricted.subscriptions {
            if subscription.suspension.take_if(|suspension| suspension.since_ms <= by_ms).is_some() {
                has_ended = true;
                denied.extend(subscription.restriction.reads.is_empty().then(|| filter.clone()));
            }
        }
        self.put(client_id.clone(), restricted);
        has_ended.then_some(denied)
    }

    /// The time by which a suspension must have begun to be overdue now. `None` if the session has none that the grace period may end:
    /// only the report of a connected client shows that its right has not come back.
    pub(super) fn overdue_by_ms(&self, session: Option<&Session>, queues: &SessionQueues, now_ms: u64) -> Option<u64> {
        let (session, restricted) = session.zip(self.of(&session?.client_id))?;
        let by_ms = now_ms.checked_sub(restricted.grace_ms)?;
        let is_overdue = restricted.suspensions().any(|suspension| suspension.since_ms <= by_ms);
        (is_overdue && restricted.is_current(session) && may_lose_withheld(session, queues)).then_some(by_ms)
    }
}

/// The suspension of a stored subscription that gets this restriction; `None` if the client may read all that it could before.
fn suspension(
    filter: &Arc<str>,
    earlier: Option<RestrictedSubscription>,
    restriction: &Restriction,
    now_ms: u64,
    budget: &mut Budget,
) -> Option<Suspension> {
    let suspension = match earlier {
        Some(RestrictedSubscription { suspension: Some(suspension), .. }) => suspension,
        Some(earlier) => Suspension { since_ms: now_ms, before: earlier.restriction.reads },
        None => Suspension { since_ms: now_ms, before: RuleList::allowing(shared_filter(filter).unwrap_or(filter)) },
    };
    is_narrowed(&suspension.before, &restriction.reads, budget).then_some(suspension)
}
