//! A suspension begins with each report of less rights. It ends with a report of the earlier ones, or by an administrator.

use std::mem;
use std::sync::Arc;

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::ClientId;
use mqtt_model::read_rules::RuleList;
use mqtt_model::shared_subscription::shared_filter;

use super::comparison::{Budget, is_narrowed};
use super::{Basis, RestrictedSubscription, Restrictions, RightsChange, RightsReport, Suspension};
use crate::legacy;
use crate::legacy::Capabilities;
use crate::limits;
use crate::session::Sessions;
use crate::session::subscriptions::filter_work;
use crate::steps::Step;

/// The bytes that are compared for each unit of [`limits::APPLY_WORK_MAX`].
const COMPARED_BYTES_PER_WORK: usize = 256;

impl Restrictions {
    /// Takes a report. Returns whether the client may read a message that is set aside now; `None` if the report is stale.
    pub(super) fn report(&mut self, report: RightsReport, sessions: &Sessions, step: &mut Step) -> Option<bool> {
        let RightsReport { client_id, epoch, is_whole, grace_ms, changes } = report;
        let session = sessions.get(&client_id).filter(|of| of.epoch == epoch && of.holder.is_some())?;
        let mut restricted = self.take(&client_id).unwrap_or_else(|| self.first_of(session));
        let mut unnamed = if is_whole { mem::take(&mut restricted.subscriptions) } else { Default::default() };
        let (mut budget, mut is_widened) = (Budget(limits::COMPARISON_BYTES_MAX), false);
        let has_aside = !session.durable.queue.aside().is_empty();
        for RightsChange { filter, restriction } in changes {
            step.work += filter_work(&filter);
            let earlier = restricted.subscriptions.remove(&filter).or_else(|| unnamed.remove(&filter));
            let is_stored = session.durable.subscriptions.get(&filter).is_some();
            let has_room = is_stored || restricted.subscriptions.len() < limits::RESTRICTIONS_MAX;
            if let Some(earlier) = earlier.as_ref().filter(|_| has_aside && is_stored && !is_widened) {
                is_widened = restriction
                    .as_ref()
                    .is_none_or(|now| is_narrowed(&now.reads, &earlier.restriction.reads, &mut budget));
            }
            let Some(restriction) = restriction.filter(|_| has_room) else { continue };
            // Many clients repeat their subscriptions whenever they connect, which must not end a suspension.
            let is_adopted = !is_stored || (restricted.basis == Basis::Inherited && !restriction.reads.is_empty());
            let is_adopted = is_adopted && !(restriction.reads.is_cut() && step.version.has_set_aside_messages());
            let suspensions = match step.version.has_set_aside_messages() {
                _ if is_adopted || faults::has(Bug::ForgetWithheld) => Vec::new(),
                true => suspensions(&filter, earlier, &restriction.reads, step.now_ms, &mut budget),
                false if grace_ms == 0 => Vec::new(),
                false => Vec::from_iter(legacy::withholding::suspension(
                    &filter,
                    earlier,
                    &restriction,
                    step.now_ms,
                    &mut budget,
                )),
            };
            restricted.subscriptions.insert(filter, RestrictedSubscription { restriction, suspensions });
        }
        step.work += (limits::COMPARISON_BYTES_MAX - budget.0) / COMPARED_BYTES_PER_WORK;
        restricted.grace_ms = grace_ms;
        if is_whole {
            (restricted.epoch, restricted.basis) = (epoch, Basis::Reported);
            self.read_rules.remove(&client_id);
        }
        self.put(session.client_id.clone(), restricted);
        Some(is_widened || !unnamed.is_empty())
    }

    /// Ends the suspensions of a session that have begun by this time. Returns the filters of those that are wholly denied;
    /// `None` if none has ended. One that is denied in part no longer collects that part.
    pub(crate) fn end_suspensions(&mut self, client_id: &ClientId, by_ms: u64) -> Option<Vec<Arc<str>>> {
        let mut restricted = self.take(client_id)?;
        let (mut has_ended, mut denied) = (false, Vec::new());
        for (filter, subscription) in &mut restricted.subscriptions {
            if subscription.suspensions.extract_if(.., |suspension| suspension.since_ms <= by_ms).count() > 0 {
                has_ended = true;
                denied.extend(subscription.restriction.reads.is_empty().then(|| filter.clone()));
            }
        }
        self.put(client_id.clone(), restricted);
        has_ended.then_some(denied)
    }
}

/// All topics of a subscription.
pub(super) fn whole(filter: &str) -> RuleList {
    RuleList::allowing(shared_filter(filter).unwrap_or(filter))
}

/// The suspensions of a stored subscription of which the client `reads` this from now on: one for each narrowing that is not undone.
fn suspensions(
    filter: &str,
    earlier: Option<RestrictedSubscription>,
    reads: &RuleList,
    now_ms: u64,
    budget: &mut Budget,
) -> Vec<Suspension> {
    let (before, mut all) =
        earlier.map_or_else(|| (whole(filter), Vec::new()), |one| (one.restriction.reads, one.suspensions));
    if before == *reads {
        return all;
    }
    // A list that is cut may deny any topic that the client can read.
    let before = if reads.is_cut() { whole(filter) } else { before };
    all.retain(|suspension| is_narrowed(&suspension.before, reads, budget));
    if is_narrowed(&before, reads, budget) {
        all.push(Suspension { since_ms: now_ms, before });
    }
    if all.len() > limits::SUSPENSIONS_MAX {
        // The two oldest become one, which collects too much rather than too little.
        all.remove(0);
        all[0].before = whole(filter);
    }
    all
}
