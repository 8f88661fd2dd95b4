//! Long commands are applied in steps, between which the other tasks of the node run.
//!
//! Replicas end their steps at different points, because the cost of a search depends on their hash tables. They come to the same state
//! all the same, because the order of the work never depends on the steps:
//!
//! - The remaining work is a stack. The next command begins when it is empty.
//! - A command begins long work at once only as its last act. Otherwise it [defers](Step::defer) all of that work.
//! - Work that causes other long work first defers its own rest, so that the other work is done before it.

use std::sync::Arc;
use std::vec;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::message::{EncodedMessage, Message, Subscription};
use mqtt_model::spill_buffer::SpillBuffer;

use crate::backlog::segments::SegmentIo;
use crate::command::{Effect, Numbered, Outcome};
use crate::legacy::relief::{Relief, Shrink, Survey};
use crate::legacy::sweep::FullSweep;
use crate::limits;
use crate::message_queue::pages::{Committing, Reader, ReaderCommand};
use crate::message_queue::{Change, PartitionId, QueueCommand};
use crate::outbox::Requester;
use crate::presence::Routed;
use crate::publish::{Broadcast, Publisher};
use crate::queue::aside::sorting::HeadSorting;
use crate::queue::removal::Removing;
use crate::queue::stored::Stored;
use crate::receipts::arrival::Cancelling;
use crate::restrictions::ending::Ending;
use crate::session::SessionPlace;
use crate::session::ended_incarnations::EndedIncarnation;
use crate::session::subscriptions::{LeftBehind, Request, filter_work};
use crate::space::orders::Reclaim;
use crate::state_machine::Shard;
use crate::users::Purge;

/// What every rule needs beside the state of its own part.
#[derive(Default)]
pub(crate) struct Step {
    /// Selects the rules, and the format of snapshots.
    pub version: ClusterVersion,
    /// The shard's clock, which never goes back.
    pub now_ms: u64,
    /// The work of the current step: see [`limits::APPLY_WORK_MAX`].
    pub work: usize,
    /// A stack of deferred work, which is done before the next command.
    pub rest: Vec<Rest>,
    /// The effects so far. The list is the caller's, and is here only during a step.
    pub effects: Vec<Effect>,
    pub segment_io: SegmentIo,
    /// Holds the queued messages.
    pub spill_buffer: SpillBuffer,
}

/// The remaining work of a long command.
pub(crate) enum Rest {
    Subscribe(Request, vec::IntoIter<Subscription>),
    Unsubscribe(Request, vec::IntoIter<Arc<str>>),
    Publish(EncodedMessage, Publisher),
    Broadcast(Broadcast),
    /// The oldest pending broadcast goes to up to so many further sessions.
    ContinueBroadcast(usize),
    Forget(LeftBehind),
    /// The sessions from this place on need their classes under a new policy.
    Classify(SessionPlace),
    EndIncarnation(EndedIncarnation),
    /// Due sweeps, up to so many queues and messages.
    Sweep(usize),
    /// The queues from this place on need a sweep at this time.
    PlanSweeps(SessionPlace, u64),
    FullSweep(FullSweep),
    Reclaim(Reclaim),
    Survey(Survey),
    Relieve(Relief),
    Shrink(Shrink),
    Remove(Removing),
    Cancel(Box<Cancelling>),
    SortHead(HeadSorting),
    EndSuspensions(Ending),
    /// Due wills and expiries, up to this much work.
    PassTime(usize),
    /// A command that had to wait for room, or for the end of the incarnation before its own.
    Command(Numbered),
    /// A change of a partition that waits for a run.
    Change(Requester, PartitionId, Change),
    /// The opening of a group that waits for a run.
    Open(Requester, Reader, ReaderCommand),
    /// A commit of pages that waits for a run.
    Commit(Requester, Committing),
    /// Due events of presence, with their receivers.
    PublishPresence(Requester, vec::IntoIter<Routed>),
    /// The restored sessions from this place on begin to expire.
    BeginExpiry(SessionPlace),
    Purge(Purge),
}

impl Step {
    /// Leaves work for later. It is done before all that was deferred earlier.
    pub(crate) fn defer(&mut self, rest: Rest) {
        self.rest.push(rest);
    }

    /// Answers a command. The subscriptions in the answer to a CONNECT count as work.
    #[inline]
    pub(crate) fn reply(&mut self, (origin, seq): Requester, outcome: Outcome) {
        if let Outcome::Opened { subscriptions, .. } = &outcome {
            self.work += subscriptions.iter().map(|subscription| filter_work(&subscription.filter)).sum::<usize>();
        }
        self.effects.push(Effect::Reply { origin, seq, outcome });
    }

    /// Keeps a message that is stored at this moment.
    pub(crate) fn store(&self, message: &Message) -> Stored {
        Stored::new(&self.spill_buffer, message, self.now_ms)
    }

    /// Whether other tasks are to run before more work begins.
    pub(crate) fn is_over(&self) -> bool {
        self.work >= limits::APPLY_WORK_MAX || self.segment_io.awaited().is_some()
    }
}

impl Shard {
    /// Resumes work that was deferred.
    pub(crate) fn resume_deferred(&mut self, rest: Rest) {
        let (requester, outcome) = match rest {
            Rest::Subscribe(request, subscriptions) => (request.requester, self.subscribe(request, subscriptions)),
            Rest::Unsubscribe(request, filters) => (request.requester, self.unsubscribe(request, filters)),
            Rest::Change(requester, partition, change) => {
                (requester, self.queue_command(requester, QueueCommand::Change(partition, change)))
            }
            Rest::Open(requester, reader, command) => {
                let (queues, mut context) = self.message_queues_with();
                (requester, queues.reader_command(requester, reader, command, &mut context))
            }
            Rest::Commit(requester, commit) => {
                let (queues, mut context) = self.message_queues_with();
                (requester, queues.commit(requester, commit, &mut context))
            }
            Rest::PublishPresence(requester, events) => (requester, self.publish_presence(requester, events)),
            Rest::Publish(message, publisher) if self.needs_relief(message.bytes().len()) => {
                return self.begin_relief(Some(Rest::Publish(message, publisher)));
            }
            Rest::Publish(message, publisher) => {
                let other =
                    if let Publisher::Copy(behalf, _) = &publisher { self.other_receiver_of(behalf) } else { None };
                return self.publish(message, publisher, other.as_deref());
            }
            Rest::Broadcast(broadcast) => return self.broadcast(broadcast),
            Rest::ContinueBroadcast(count) => return self.continue_broadcast(count),
            Rest::Purge(purge) => return self.purge_some(purge),
            Rest::Forget(left) => return self.forget(left),
            Rest::Classify(place) => return self.queues.classify_some(&mut self.sessions, place, &mut self.step),
            Rest::BeginExpiry(place) => return self.begin_expiry(place),
            Rest::EndIncarnation(ended) => return self.resume_ending(ended),
            Rest::Sweep(items_left) => return self.queues.sweep_next(&mut self.sessions, items_left, &mut self.step),
            Rest::PlanSweeps(place, at_ms) => {
                return self.queues.plan_all_sweeps(&mut self.sessions, place, at_ms, &mut self.step);
            }
            Rest::FullSweep(sweep) => return self.queues.resume_full_sweep(&mut self.sessions, sweep, &mut self.step),
            Rest::Reclaim(reclaim) => return self.reclaim(reclaim),
            Rest::Survey(survey) => return self.survey(survey),
            Rest::Relieve(relief) => return self.relieve(relief),
            Rest::Shrink(shrink) => return self.shrink(shrink),
            Rest::Remove(removing) => return removing.resume(self),
            Rest::Cancel(cancelling) => return self.cancel_some(cancelling),
            Rest::SortHead(sorting) => return self.sort_head(sorting),
            Rest::EndSuspensions(ending) => return ending.resume(self),
            Rest::PassTime(left) => return self.pass_time(left),
            Rest::Command(numbered) => return self.next_command(numbered),
        };
        if let Some(outcome) = outcome {
            self.step.reply(requester, outcome);
        }
    }
}
