//! This node's workers as the cluster thread sees them: their filters, their requests for credit, and the batch that each gets per turn.

use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_model::fence::is_fence;
use mqtt_model::message::Message;
use mqtt_model::shared_subscription::Member;
use mqtt_shard::ban::Bans;
use mqtt_shard::bus::{Flow, ToWorker};
use tokio::sync::mpsc;

use crate::routing::interested_workers::{SearchBudget, WorkerRoutes};

#[derive(Default)]
pub(super) struct LocalWorkers {
    senders: Vec<mpsc::UnboundedSender<Vec<ToWorker>>>,
    batches: Vec<Vec<ToWorker>>,
    /// The filters of each worker, for messages from other nodes. Empty if there is only one worker.
    interest: WorkerRoutes,
    search_budget: SearchBudget,
    /// Members of shared subscriptions, and the worker each is connected to.
    members: BTreeMap<Arc<str>, u16>,
    /// The connections of each worker, and whether it passes messages on to other members.
    connections: BTreeMap<u16, (u32, bool)>,
    /// Workers that wait for room for more publishes, and for how many bytes.
    credit_requests: Vec<(u16, Flow, usize)>,
    /// The bans that were sent last, and their number.
    bans: (Bans, u64),
    /// The number of the bans that each worker has applied.
    applied_bans: BTreeMap<u16, u64>,
}

impl LocalWorkers {
    pub(super) fn new(senders: Vec<mpsc::UnboundedSender<Vec<ToWorker>>>) -> LocalWorkers {
        LocalWorkers { batches: senders.iter().map(|_| Vec::new()).collect(), senders, ..LocalWorkers::default() }
    }

    pub(super) fn count(&self) -> u16 {
        self.senders.len() as u16
    }

    pub(super) fn connections(&self) -> u32 {
        self.connections.values().map(|(connections, _)| connections).sum()
    }

    pub(super) fn are_passing_on(&self) -> bool {
        self.connections.values().any(|(_, is_passing_on)| *is_passing_on)
    }

    /// Workers report at intervals, so each may have messages to pass on until it says otherwise.
    pub(super) fn await_reports(&mut self) {
        (0..self.count()).for_each(|worker| self.connections.entry(worker).or_default().1 = true);
    }

    pub(super) fn set_connections(&mut self, worker: u16, connections: u32, is_passing_on: bool) {
        self.connections.insert(worker, (connections, is_passing_on));
    }

    /// Sends the bans to all workers, if they have changed.
    pub(super) fn set_bans(&mut self, bans: &Bans) {
        if std::mem::replace(&mut self.bans.0, bans.clone()) != *bans {
            self.bans.1 += 1;
            (0..self.count())
                .for_each(|worker| self.push(worker, ToWorker::Bans { number: self.bans.1, bans: bans.clone() }));
        }
    }

    /// The number of the bans that were sent last.
    pub(super) fn bans_number(&self) -> u64 {
        self.bans.1
    }

    pub(super) fn bans_applied(&mut self, worker: u16, number: u64) {
        self.applied_bans.insert(worker, number);
    }

    /// Whether every worker has applied the bans with this number, or later ones.
    pub(super) fn have_applied_bans(&self, number: u64) -> bool {
        (0..self.count()).all(|worker| self.applied_bans.get(&worker).copied().unwrap_or(0) >= number)
    }

    pub(super) fn change_route(&mut self, worker: u16, filter: &Arc<str>, wanted: bool) {
        if Member::parse(filter).is_none() {
            if self.count() > 1 {
                self.interest.change(worker, filter, wanted);
            }
        } else if wanted {
            self.members.insert(filter.clone(), worker);
        } else if self.members.get(filter) == Some(&worker) {
            self.members.remove(filter);
        }
    }

    /// The worker of a member of a shared subscription. If the member has gone, any worker can report that or choose another.
    pub(super) fn of_member(&self, member: &str) -> u16 {
        self.members.get(member).copied().unwrap_or(0)
    }

    /// Groups messages by the workers whose subscribers want them, each with its place in the batch.
    pub(super) fn split(&mut self, messages: Vec<Message>) -> Vec<(u16, Vec<(u32, Message)>)> {
        let expected = messages.len() / self.senders.len().max(1);
        let mut parts: Vec<Vec<(u32, Message)>> = self.senders.iter().map(|_| Vec::with_capacity(expected)).collect();
        for (place, message) in (0..).zip(messages) {
            if let Some(recipient) = &message.recipient {
                if let Some(part) = parts.get_mut(usize::from(self.of_member(recipient))) {
                    part.push((place, message));
                }
            } else if let [part] = &mut parts[..] {
                part.push((place, message));
            } else {
                // Heartbeats wait during a search. Workers search anyway, and do it in time slices.
                let wanting = match self.search_budget.is_exhausted() || is_fence(&message) {
                    false => self.interest.wanting(&message, &mut self.search_budget),
                    true => (0..self.count()).collect(),
                };
                let copies = std::iter::repeat_n(message, wanting.len());
                for (worker, message) in wanting.into_iter().zip(copies) {
                    if let Some(part) = parts.get_mut(usize::from(worker)) {
                        part.push((place, message));
                    }
                }
            }
        }
        (0..).zip(parts).filter(|(_, part)| !part.is_empty()).collect()
    }

    pub(super) fn renew_search_budget(&mut self) {
        self.search_budget.renew();
    }

    pub(super) fn request_credit(&mut self, worker: u16, flow: Flow, bytes: usize) {
        self.credit_requests.push((worker, flow, bytes));
    }

    pub(super) fn has_credit_requests(&self) -> bool {
        !self.credit_requests.is_empty()
    }

    pub(super) fn grant_credit(&mut self, qos0_waits: bool) {
        let granted = self.credit_requests.extract_if(.., |(_, flow, _)| *flow == Flow::Acknowledged || !qos0_waits);
        for (worker, flow, bytes) in granted {
            if let Some(batch) = self.batches.get_mut(usize::from(worker)) {
                batch.push(ToWorker::Credit { flow, bytes });
            }
        }
    }

    pub(super) fn push(&mut self, worker: u16, message: ToWorker) {
        if let Some(batch) = self.batches.get_mut(usize::from(worker)) {
            batch.push(message);
        }
    }

    pub(super) fn flush(&mut self) {
        for (sender, batch) in self.senders.iter().zip(&mut self.batches).filter(|(_, batch)| !batch.is_empty()) {
            // The next turn is likely to have as many.
            let next = Vec::with_capacity(batch.len());
            // If the worker has ended, so have its connections.
            let _ = sender.send(std::mem::replace(batch, next));
        }
    }
}
