//! The way of messages from a partition into the window of a group.

use std::sync::Arc;

use mqtt_model::message::MessageView;
use mqtt_model::spill_buffer::SpillBuffer;

use super::MessageQueues;
use super::address::{PartitionAddress, PartitionId};
use super::command::Start;
use super::context::Context;
use super::dispatch::delivered_topic;
use super::group::{Group, HotTopics, Job};
use super::parked::Deliveries;
use crate::backlog::run::Item;
use crate::legacy::Capabilities;
use crate::limits;
use crate::queue::{Cause, QueueTotals};

/// Runs that a group reads in one entry while it parks or passes over messages. A `Tick` has it go on.
const PASSED_RUNS_MAX: usize = 4;

/// What decides where a new message goes that a group reads.
struct Reading<'g> {
    group: &'g str,
    is_dead_letter: bool,
    hot_topics: HotTopics,
    now_ms: u64,
}

enum Sorted {
    /// It belongs into the window, under this topic.
    Window(Arc<str>),
    Expired,
    /// It is parked, or for another group.
    Passed,
}

impl MessageQueues {
    /// Reads the next messages into the window of a group, if it has room. `None` if the replica has to supply them first.
    pub(super) fn read_window(&mut self, id: PartitionId, name: &str, context: &mut Context<'_>) -> Option<()> {
        let Context { step, space, .. } = context;
        let plenty_bytes = space.windows_bytes_plenty(step.version);
        let MessageQueues { partitions, totals, .. } = self;
        let partition = partitions.get_mut(&id)?;
        let (group, is_dead_letter) = (partition.groups.get_mut(name)?, partition.queue.declaration.dead_letters);
        let may_read = group.hot_topics.is_some() || group.may_read(totals, plenty_bytes);
        let Some(from) = group.next_read(partition.log.end()).filter(|_| may_read) else { return Some(()) };
        let is_parked = from < group.state.next;
        // The window shares the messages of the tail, which are most while the members keep up.
        let (items, tail) = match !is_parked && partition.log.is_in_tail(from) {
            true => (Vec::new(), Vec::from_iter(partition.log.tail_from(Start::Offset(from)))),
            false => {
                (step.segment_io.read(partition.log.part_from(Start::Offset(from)), totals.segments())?, Vec::new())
            }
        };
        let last = items.last().map(|item| item.offset).or(tail.last().map(|(offset, ..)| *offset));
        let (end, count) = (last.map_or(partition.log.end(), |last| last + 1), items.len() + tail.len());
        let (hot_topics, enough) = (group.hot_topics.take().unwrap_or_default(), group.window().len() + count / 2);
        step.work += count;
        let (mut expired, removed) = (Vec::new(), &partition.sweep.removed);
        if is_parked {
            group.read_parked(items, is_dead_letter, &step.spill_buffer, totals);
        } else {
            group.state.next = end;
            let reading = Reading { group: name, is_dead_letter, hot_topics, now_ms: step.now_ms };
            for item in items.into_iter().filter(|item| item.offset >= from && !removed.contains(item.offset)) {
                match group.sort(&reading, item.offset, &item.message.view()) {
                    Sorted::Window(topic) => {
                        group.add(item.offset, Job::of(item, topic, Deliveries::default(), &step.spill_buffer), totals)
                    }
                    Sorted::Expired => expired.push(item),
                    Sorted::Passed => {}
                }
            }
            for (offset, queued, stored_at_ms) in tail.into_iter().filter(|(offset, ..)| !removed.contains(*offset)) {
                match queued.message.read(|message| group.sort(&reading, offset, message)) {
                    Sorted::Window(topic) => {
                        let job =
                            Job { queued: queued.clone(), topic, stored_at_ms, failures: 0, attempts: 0, lease: None };
                        group.add(offset, job, totals);
                    }
                    Sorted::Expired => expired.push(Item::of(offset, queued, stored_at_ms)),
                    Sorted::Passed => {}
                }
            }
            expired.retain(|_| step.version.has_backlog_gaps());
        }
        group.passed_runs += usize::from(group.window().len() <= enough || !group.parked.offsets().is_empty());
        // This group has lost each of them, whether or not another has.
        partition.remove_expired(&expired, step.now_ms, totals);
        partition.end(Cause::Expired, expired.len() as u64, totals);
        Some(())
    }

    /// Has a group read again in this entry if it should. `has_leased_all`: its members have all that they can get of its window.
    pub(super) fn plan_read(
        &mut self,
        id: PartitionId,
        name: &str,
        has_leased_all: bool,
        context: &mut Context<'_>,
    ) -> Option<()> {
        let Context { step, space, .. } = context;
        let plenty_bytes = space.windows_bytes_plenty(step.version);
        let MessageQueues { partitions, totals, .. } = self;
        let partition = partitions.get_mut(&id)?;
        let group = partition.groups.get_mut(name)?;
        let passed_runs = std::mem::take(&mut group.passed_runs);
        group.hot_topics = None;
        group.next_read(partition.log.end()).filter(|_| has_leased_all)?;
        if !step.version.has_parking() {
            return group.plan_read_without_parking(totals, plenty_bytes, passed_runs);
        }
        let hot_topics = match group.may_read(totals, plenty_bytes) {
            true => None,
            false => Some(group.look_ahead(totals, plenty_bytes, &mut step.work)?),
        };
        if passed_runs >= PASSED_RUNS_MAX {
            partition.sweep.has_paused_group = true;
        } else {
            (group.hot_topics, group.passed_runs) = (hot_topics, passed_runs);
            group.wake();
        }
        Some(())
    }
}

impl Group {
    /// Decides about a new message, and parks it if need be.
    fn sort(&mut self, reading: &Reading<'_>, offset: u64, message: &MessageView<'_>) -> Sorted {
        let failed_in = message.recipient.and_then(PartitionAddress::parse).and_then(|address| address.group);
        if !reading.is_dead_letter && failed_in.is_some_and(|(_, only)| only != reading.group) {
            return Sorted::Passed;
        }
        if message.expires_at_ms.is_some_and(|at_ms| at_ms <= reading.now_ms) {
            return Sorted::Expired;
        }
        let topic = delivered_topic(message, reading.is_dead_letter);
        let last_read = reading.hot_topics.get(&topic);
        if last_read.is_none() && !self.parked.has_topic(&topic) {
            return Sorted::Window(topic);
        }
        self.parked.add(&topic, offset, message.size() + limits::QUEUE_ENTRY_BYTES, Deliveries::default());
        last_read.inspect(|offset| self.parked.set_last_read(&topic, **offset));
        Sorted::Passed
    }

    /// Moves the parked messages of a run to the window, as far as their topics are wanted.
    fn read_parked(
        &mut self,
        items: Vec<Item>,
        is_dead_letter: bool,
        spill_buffer: &SpillBuffer,
        totals: &mut QueueTotals,
    ) {
        let wanted = self.wanted_topics(items.last().map_or(0, |last| last.offset + 1));
        for item in items {
            let topic = self
                .parked
                .offsets()
                .contains(item.offset)
                .then(|| delivered_topic(&item.message.view(), is_dead_letter));
            if let Some(topic) = topic.filter(|topic| wanted.contains(topic)) {
                let deliveries = self.parked.remove(&topic, item.offset);
                self.parked.set_last_read(&topic, item.offset);
                self.add(item.offset, Job::of(item, topic, deliveries, spill_buffer), totals);
            }
        }
    }
}

impl Job {
    fn of(
        item: Item,
        topic: Arc<str>,
        Deliveries { failures, attempts }: Deliveries,
        spill_buffer: &SpillBuffer,
    ) -> Job {
        Job { stored_at_ms: item.at_ms, queued: item.into_queued(spill_buffer), topic, failures, attempts, lease: None }
    }
}
