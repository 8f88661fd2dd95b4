//! The leader's part in suspended subscriptions: it asks connections for their rights, tells the shard where a delivery has stopped, and
//! ends the suspensions whose grace period is over. See `docs/internals/suspensions.md`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;

use mqtt_model::identity::ClientId;
use mqtt_shard::withholding::{Stop, find_unreported, obstacle, review_suspensions, unreported};
use mqtt_shard::{Attached, Outcome, RightsCommand, SessionPlace};
use tokio::time::sleep;

use super::Leader;
use super::readable_search::Search;
use crate::host::TICK;
use crate::host::frames::ShardFrame;
use crate::host::origin::{LeaderRequest, ReplyTo};
use crate::limits::{ASK_RIGHTS_TICKS_MAX, REVIEWED_SUSPENSIONS_MAX, STOPS_IN_FLIGHT_MAX};

#[derive(Default)]
pub(super) struct Withholding {
    /// The sessions whose connections were asked for their rights, with the ticks since then.
    asked: BTreeMap<ClientId, u32>,
    /// Those that have connected before this term, or before the upgrade, have been asked.
    has_asked_all: bool,
    /// The session after which the review of suspensions goes on.
    reviewed: Option<ClientId>,
    /// The sessions whose queues are searched, in turns. The first is being read.
    pub searches: VecDeque<ClientId>,
    stops_in_flight: usize,
    /// The sessions whose stop waits for one of those to be answered.
    waiting_stops: BTreeSet<ClientId>,
}

/// A session whose delivery has reached a message that its client may not read.
#[derive(Debug, Default)]
pub(super) struct Stopped {
    /// The queue number of the last such message.
    pub number: u64,
    /// A command or a search for the session is under way.
    pub is_busy: bool,
    pub search: Search,
}

impl Leader {
    pub(super) fn ask_rights(&mut self, attached: &Attached) {
        self.withholding.asked.insert(attached.client_id.clone(), 0);
        self.io.send_to(attached.holder.origin, question(attached));
    }

    /// The next message of a session is one that its client may not read.
    pub(super) fn stopped(&mut self, client_id: &ClientId, number: u64) {
        let Some(stopped) = self.deliveries.stopped(client_id).map(Option::get_or_insert_default) else { return };
        let Some(obstacle) = self.group.with(|state| obstacle(state, client_id, number)) else { return };
        stopped.number = number;
        if stopped.is_busy {
            return;
        }
        if !obstacle.is_known && self.withholding.stops_in_flight >= STOPS_IN_FLIGHT_MAX {
            self.withholding.waiting_stops.insert(client_id.clone());
        } else if !obstacle.is_known {
            stopped.is_busy = true;
            self.submit_stop(obstacle.stop);
        } else if obstacle.may_be_dropped && stopped.search.has_more(obstacle.queue_end) {
            stopped.is_busy = true;
            self.search_behind(client_id.clone());
        }
    }

    pub(super) fn submit_stop(&mut self, stop: Stop) {
        self.withholding.stops_in_flight += 1;
        let reply_to = ReplyTo::Leader(self.shard, LeaderRequest::Stop(stop.client_id.clone()));
        self.origin.submit(self.shard, RightsCommand::Stop(stop).into(), reply_to);
    }

    pub(super) fn stop_answered(&mut self, client_id: ClientId, outcome: &Outcome) {
        // The command may be one of an earlier term.
        self.withholding.stops_in_flight = self.withholding.stops_in_flight.saturating_sub(1);
        self.resume_waiting_stops();
        match outcome {
            Outcome::Refused(_) => self.continue_later(client_id),
            _ => self.continue_delivery(&client_id),
        }
    }

    /// Those whose right has returned need no command, so their number is bounded too.
    fn resume_waiting_stops(&mut self) {
        for _ in 0..REVIEWED_SUSPENSIONS_MAX {
            if self.withholding.stops_in_flight >= STOPS_IN_FLIGHT_MAX {
                return;
            }
            let Some(client_id) = self.withholding.waiting_stops.pop_first() else { return };
            self.deliver(&client_id);
        }
    }

    /// The command or the search for a session is over.
    pub(super) fn continue_delivery(&mut self, client_id: &ClientId) {
        if let Some(Some(stopped)) = self.deliveries.stopped(client_id) {
            stopped.is_busy = false;
            self.deliver(client_id);
        }
    }

    /// It has failed.
    pub(super) fn continue_later(&self, client_id: ClientId) {
        self.spawn(async move |leader| {
            sleep(TICK).await;
            leader.with(|leader| leader.continue_delivery(&client_id));
        });
    }

    pub(super) fn tick_withholding(&mut self) {
        if !mem::replace(&mut self.withholding.has_asked_all, true) {
            self.ask_all_rights();
        }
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
        for (client_id, end) in batch {
            if let Some(end) = end {
                self.submit(end.into());
            } else if let Some(Some(_)) = self.deliveries.stopped(&client_id) {
                // The withheld message may have expired, or the session may have got another class.
                self.deliver(&client_id);
            }
        }
    }
}

fn question(attached: &Attached) -> ShardFrame {
    ShardFrame::AskRights { connection: attached.holder.connection, epoch: attached.epoch }
}
