//! The order in which a worker carries out the commands of other threads, in time slices between which clients are read.
//!
//! There may be very many messages for subscribers, and another client's acknowledgement must not wait for all of them.

use std::collections::{HashSet, VecDeque};

use mqtt_shard::bus::{Flow, ToWorker};
use smallvec::SmallVec;

use crate::connection::ConnectionKey;
use crate::limits::COMMANDS_WORK_MAX;
use crate::worker::Core;

/// Commands that one command may pass.
const PASSED_MAX: usize = 64;

/// Commands that are not carried out yet.
#[derive(Default)]
pub(crate) struct CommandQueue {
    /// Messages for subscribers, and the commands that must stay behind them, in order.
    messages: VecDeque<ToWorker>,
    /// All others, in order. They come first, unless they have used up the last time slice.
    others: VecDeque<ToWorker>,
    messages_first: bool,
    /// The last time slice was not enough for the others.
    others_left: bool,
    /// The last messages have passed a batch of QoS 0, which is next.
    has_passed: bool,
    /// The last time slice was used up.
    has_yielded: bool,
    /// The mark of the deferred outputs to write before further messages.
    outputs_before: Option<u64>,
}

impl CommandQueue {
    pub(crate) fn add(&mut self, batch: Vec<ToWorker>) {
        for command in batch {
            match command {
                ToWorker::Forward(_)
                | ToWorker::ForwardBatch { .. }
                | ToWorker::FromPeer { .. }
                | ToWorker::LeaseOut { .. }
                | ToWorker::Retained { .. }
                | ToWorker::Echo { .. } => self.messages.push_back(command),
                _ => self.others.push_back(command),
            }
        }
    }

    /// The next command; no messages while those before them are not written.
    fn next(&mut self, messages_too: bool) -> Option<ToWorker> {
        if !messages_too {
            return self.others.pop_front();
        }
        if self.messages_first {
            return self.next_messages().or_else(|| self.others.pop_front());
        }
        self.others.pop_front().or_else(|| self.next_messages())
    }

    /// The next messages. Batches from other nodes whose publishers wait alternate with those of QoS 0 before them, unless one
    /// publisher has messages in both (K5).
    fn next_messages(&mut self) -> Option<ToWorker> {
        let is_batch_of = |command: &ToWorker, flow| match command {
            ToWorker::ForwardBatch { messages, .. } => messages.iter().all(|(_, message)| Flow::of(message) == flow),
            _ => false,
        };
        let near = self.messages.iter().take(PASSED_MAX);
        let at = near.take_while(|command| is_batch_of(command, Flow::Unacknowledged)).count();
        let is_awaited = |command| is_batch_of(command, Flow::Acknowledged);
        self.has_passed = !self.has_passed && at > 0 && self.messages.get(at).is_some_and(is_awaited) && {
            let passing: HashSet<&str> = publishers(&self.messages[at]).collect();
            !self.messages.range(..at).flat_map(publishers).any(|publisher| passing.contains(publisher))
        };
        self.messages.remove(if self.has_passed { at } else { 0 })
    }

    /// The next acknowledgement or delivery that waits only for routes, and for answers to other connections. Thousands of topic
    /// filters take many time slices; `restoring` is the connection whose filters are being added.
    fn next_passing(&mut self, restoring: Option<ConnectionKey>) -> Option<ToWorker> {
        let mut passed = SmallVec::<[ConnectionKey; 8]>::from_iter(restoring);
        for (at, command) in self.others.iter().enumerate().take(PASSED_MAX) {
            match command {
                ToWorker::Published { connection, .. }
                | ToWorker::AwaitReaders { connection, .. }
                | ToWorker::Deliver { connection, .. } => {
                    if !passed.contains(&ConnectionKey::from(*connection)) {
                        return self.others.remove(at);
                    }
                }
                ToWorker::Opened { connection, .. }
                | ToWorker::Attach { connection, .. }
                | ToWorker::Subscribed { connection, .. }
                | ToWorker::Settled { connection, .. }
                | ToWorker::Enqueued { connection, .. } => passed.push(ConnectionKey::from(*connection)),
                ToWorker::Routes { .. }
                | ToWorker::Originate { .. }
                | ToWorker::FindReceivers { .. }
                | ToWorker::RoutesKnown { .. }
                | ToWorker::AwaitWills { .. }
                | ToWorker::WillsArrived { .. } => {}
                _ => break,
            }
        }
        None
    }

    /// Ends a time slice, in which these messages were begun and not finished.
    fn end_slice(&mut self, begun: Option<ToWorker>) {
        if let Some(begun) = begun {
            self.messages.push_front(begun);
        }
        self.others_left = !self.others.is_empty();
        self.messages_first = self.others_left && !self.messages_first;
    }

    fn is_empty(&self) -> bool {
        self.messages.is_empty() && self.others.is_empty()
    }
}

impl Core {
    /// Carries out commands for one time slice. True if some are left.
    pub(crate) fn run_commands(&mut self) -> bool {
        // The outputs of the last commands are written first, so that they do not pile up.
        if self.commands.has_yielded {
            self.commands.outputs_before = self.scheduler.pending_outputs(self.commands.outputs_before);
        }
        let written = self.commands.outputs_before.is_none();
        if !written && self.commands.others_left {
            return true;
        }
        if self.commands.has_yielded {
            let restoring = self.restoring.as_ref().map(|restoring| restoring.key);
            for _ in 0..PASSED_MAX {
                let Some(command) = self.commands.next_passing(restoring) else { break };
                self.run_command(command, u64::MAX);
            }
        }
        let ends = self.work() + COMMANDS_WORK_MAX;
        self.restore(ends);
        if self.restoring.is_some() {
            if written {
                self.run_messages();
            }
            self.commands.has_yielded = true;
            return true;
        }
        let mut begun = None;
        while let Some(command) = self.commands.next(written) {
            begun = self.run_command(command, ends);
            if self.work() > ends {
                break;
            }
        }
        self.commands.end_slice(begun);
        self.check_promises();
        self.commands.has_yielded = !written || self.work() > ends;
        self.commands.has_yielded || self.restoring.is_some() || !self.commands.is_empty()
    }

    /// Delivers some of the waiting messages while the other commands wait for a session that is being restored.
    fn run_messages(&mut self) {
        let ends = self.work() + COMMANDS_WORK_MAX;
        while self.work() <= ends
            && let Some(command) = self.commands.next_messages()
        {
            if let Some(begun) = self.run_command(command, ends) {
                self.commands.messages.push_front(begun);
            }
        }
        self.check_promises();
    }
}

/// The publisher of each message in a batch from another node.
fn publishers(command: &ToWorker) -> impl Iterator<Item = &str> {
    let messages = if let ToWorker::ForwardBatch { messages, .. } = command { &messages[..] } else { &[] };
    messages.iter().map(|(_, message)| &*message.publisher)
}
