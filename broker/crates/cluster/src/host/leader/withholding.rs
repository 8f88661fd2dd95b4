//! The leader's part in suspended subscriptions: it asks connections for their rights, and tells the shard where a delivery has stopped
//! and whether the store is half full. See `docs/internals/suspensions.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;

use mqtt_model::identity::ClientId;
use mqtt_shard::withholding::{find_unreported, review_suspensions, stop_at, tell_fill, unreported};
use mqtt_shard::{Attached, Holder, Outcome, RightsCommand, SessionPlace};
use tokio::time::sleep;

use super::Leader;
use crate::host::TICK;
use crate::host::frames::ShardFrame;
use crate::host::origin::{LeaderRequest, ReplyTo};
use crate::limits::{ASK_RIGHTS_TICKS_MAX, REVIEWED_SUSPENSIONS_MAX, STOPS_IN_FLIGHT_MAX};

#[derive(Default)]
pub(super) struct Withholding {
    /// The sessions whose connections were asked for their rights, with the ticks since then.
    asked: BTreeMap<ClientId, u32>,
    /// Those that have connected before this term have been asked.
    has_asked_all: bool,
    /// The session after which the review of suspensions goes on.
    reviewed: Option<ClientId>,
    /// The sessions whose stop is not answered yet.
    stopping: BTreeSet<ClientId>,
    /// The sessions whose stop waits for one of those.
    waiting_stops: BTreeSet<ClientId>,
    /// The fill of the store that was proposed in this tick.
    proposed_half_full: Option<bool>,
}

impl Leader {
    pub(super) fn ask_rights(&mut self, attached: &Attached) {
        self.withholding.asked.insert(attached.client_id.clone(), 0);
        self.io.send_to(attached.holder.origin, question(attached));
    }

    /// The delivery to a session cannot go on from this number before the shard has sorted its queue.
    pub(super) fn stopped(&mut self, client_id: &ClientId, number: u64) {
        let Withholding { stopping, waiting_stops, .. } = &mut self.withholding;
        if stopping.contains(client_id) {
            return;
        }
        let Some(stop) = self.group.with(|state| stop_at(state, client_id, number)) else { return };
        if stopping.len() >= STOPS_IN_FLIGHT_MAX {
            waiting_stops.insert(client_id.clone());
            return;
        }
        stopping.insert(client_id.clone());
        let reply_to = ReplyTo::Leader(self.shard, LeaderRequest::Stop(client_id.clone()));
        self.origin.submit(self.shard, RightsCommand::Stop(stop).into(), reply_to);
    }

    pub(super) fn stop_answered(&mut self, client_id: ClientId, outcome: &Outcome) {
        self.withholding.stopping.remove(&client_id);
        self.resume_waiting_stops();
        if let Outcome::Refused(_) = outcome {
            return self.spawn(async move |leader| {
                sleep(TICK).await;
                leader.with(|leader| leader.deliver(&client_id));
            });
        }
        self.deliver(&client_id);
    }

    /// Each filter has a frame of its own, since all together may be too large for one.
    pub(super) fn tell_unsubscribed(&self, Holder { origin, connection }: Holder, epoch: u64, filters: Vec<Arc<str>>) {
        filters
            .into_iter()
            .for_each(|filter| self.io.send_to(origin, ShardFrame::Unsubscribed { connection, epoch, filter }));
    }

    /// Tells the shard when one of its stores has become half full, and when none is any more.
    pub(super) fn propose_fill(&mut self) {
        let is_half_full = self.shared.borrow().stores.is_half_full(self.shard);
        if let Some(is_half_full) = is_half_full.filter(|_| self.withholding.proposed_half_full != is_half_full)
            && let Some(command) = self.read(|state| tell_fill(state, is_half_full))
        {
            self.withholding.proposed_half_full = Some(is_half_full);
            self.submit(command.into());
        }
    }

    /// Those whose right has returned need no command, so their number is bounded too.
    fn resume_waiting_stops(&mut self) {
        for _ in 0..REVIEWED_SUSPENSIONS_MAX {
            if self.withholding.stopping.len() >= STOPS_IN_FLIGHT_MAX {
                return;
            }
            let Some(client_id) = self.withholding.waiting_stops.pop_first() else { return };
            self.deliver(&client_id);
        }
    }

    pub(super) fn tick_withholding(&mut self) {
        if !mem::replace(&mut self.withholding.has_asked_all, true) {
            self.ask_all_rights();
        }
        self.withholding.proposed_half_full = None;
        self.propose_fill();
        self.repeat_questions();
        self.resume_waiting_stops();
        self.review_suspensions();
    }

    fn ask_all_rights(&self) {
        let ask = |leader: &mut Leader, place| {
            let (found, next) = leader.read(|state| find_unreported(state, place));
            found.iter().for_each(|attached| leader.ask_rights(attached));
            next
        };
        self.spawn(async move |leader| leader.in_steps(SessionPlace::default(), ask).await);
    }

    /// A question is lost with its link, and a connection that is still opening ignores it.
    fn repeat_questions(&mut self) {
        self.withholding.asked.retain(|client_id, ticks| {
            *ticks += 1;
            if *ticks == 1 || !(ticks.is_power_of_two() || ticks.is_multiple_of(ASK_RIGHTS_TICKS_MAX)) {
                return true;
            }
            let attached = self.group.with(|state| unreported(state, client_id));
            attached.inspect(|attached| self.io.send_to(attached.holder.origin, question(attached))).is_some()
        });
    }

    fn review_suspensions(&mut self) {
        let (after, now_ms) = (self.withholding.reviewed.take(), self.io.deps.clock.cluster_ms());
        let batch = self.read(|state| review_suspensions(state, after.as_deref(), REVIEWED_SUSPENSIONS_MAX, now_ms));
        self.withholding.reviewed = batch.get(REVIEWED_SUSPENSIONS_MAX - 1).map(|(client_id, _)| client_id.clone());
        for review in batch.into_iter().flat_map(|(_, review)| review) {
            self.submit(review.into());
        }
    }
}

fn question(attached: &Attached) -> ShardFrame {
    ShardFrame::AskRights { connection: attached.holder.connection, epoch: attached.epoch }
}
