//! Writes a snapshot in steps. The shard applies no entry until the small parts are [`Frozen`]. All others are written while they
//! change, from their [`Originals`].

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::mem;
use std::rc::Rc;

use mqtt_model::identity::ClientId;
use mqtt_model::spill_buffer::BlobIndex;
use mqtt_model::state_machine::Image;
use mqtt_model::trie::Topic;

use super::cow_map::PartDraft;
use super::frozen::{Freezing, Frozen};
use super::originals::Originals;
use super::records::SessionRecord;
use super::sequence::Sequence;
use super::{STEP_WORK_MAX, WORK_BYTES};
use crate::legacy::Capabilities;
use crate::presence::{ClientEvents, Presence};
use crate::queue::stored::Stored;
use crate::restrictions::Restrictions;
use crate::retained::Retained;
use crate::retained::entry::RetainedEntry;
use crate::session::shared_subscriptions::Strays;
use crate::session::subscriptions::SESSION_WORK;
use crate::session::wills::Wills;
use crate::session::{Session, SessionPlace, Sessions};
use crate::state_machine::Shard;
use crate::users::Users;

/// A snapshot that is being written.
#[derive(Default)]
pub struct Draft {
    freezing: Freezing,
    writer: Option<Box<Writer>>,
}

struct Writer {
    frozen: Frozen,
    sessions: Rc<RefCell<Originals<ClientId, Session>>>,
    retained: Rc<RefCell<Originals<Topic, RetainedEntry>>>,
    /// The wills, the unassigned messages, presence, client events, users and restrictions.
    parts: [PartDraft; 6],
    /// Where the search for client ids resumes; `None` once it has found all.
    search: Option<SessionPlace>,
    /// The sessions that are not written to their end.
    client_ids: BTreeSet<ClientId>,
    /// The next item of the first one's queue; `None` before its record.
    next_item: Option<usize>,
    out: Sections,
}

#[derive(Default)]
struct Sections {
    messages: Messages,
    sessions: Sequence,
    digests: Sequence,
    refused_copies: Sequence,
    other_receivers: Sequence,
    backlogs: Sequence,
    queue_extras: Sequence,
    commands: Sequence,
    departures_ms: Sequence,
    sweeps_seconds: Sequence,
    partitions: Sequence,
    retained: Sequence,
    retained_ms: Sequence,
}

/// Each queued message once, even if several queues have it.
#[derive(Default)]
struct Messages {
    places: BlobIndex,
    records: Sequence,
}

impl Draft {
    pub(super) fn is_frozen(&self) -> bool {
        self.writer.is_some()
    }

    /// Writes the next part; returns the image after the last.
    pub(crate) fn write_some(&mut self, shard: &Shard) -> Option<Image> {
        let mut work = 0;
        while work < STEP_WORK_MAX {
            let done = match &mut self.writer {
                None => self.freezing.copy_next(shard),
                Some(writer) => writer.write_next(shard),
            };
            if let Some(done) = done {
                work += done;
            } else if let Some(writer) = self.writer.take() {
                return Some(writer.into_image());
            } else {
                self.writer = Some(Box::new(Writer::new(shard, mem::take(&mut self.freezing).finish(shard))));
            }
        }
        None
    }
}

impl Writer {
    fn new(shard: &Shard, frozen: Frozen) -> Writer {
        let drafts: [fn(&Shard) -> PartDraft; 6] =
            [Wills::draft, Strays::draft, Presence::draft, ClientEvents::draft, Users::draft, Restrictions::draft];
        Writer {
            frozen,
            sessions: shard.sessions.snapshots.begin(),
            retained: shard.retained.snapshots.begin(),
            parts: drafts.map(|draft| draft(shard)),
            search: Some(SessionPlace::default()),
            client_ids: BTreeSet::new(),
            next_item: None,
            out: Sections::default(),
        }
    }

    /// Here and below, the result is the work, or `None` if nothing was left.
    fn write_next(&mut self, shard: &Shard) -> Option<usize> {
        (self.find_client_ids(&shard.sessions))
            .or_else(|| self.write_session(&shard.sessions))
            .or_else(|| self.write_partition())
            .or_else(|| self.write_retained(&shard.retained))
            .or_else(|| self.parts.iter_mut().find_map(|part| part.write_some(shard)))
    }

    fn find_client_ids(&mut self, sessions: &Sessions) -> Option<usize> {
        let ((some, next), before) = (sessions.some(self.search?), self.client_ids.len());
        self.client_ids.extend(some.map(|session| session.client_id.clone()));
        self.search = next;
        Some(SessionPlace::WORK + self.client_ids.len() - before)
    }

    fn write_session(&mut self, sessions: &Sessions) -> Option<usize> {
        let mut originals = self.sessions.borrow_mut();
        // A session that was deleted before the search reached it is only among the originals.
        let found = self.client_ids.first();
        let (client_id, session) = match originals.first() {
            Some((changed, original)) if found.is_none_or(|found| changed <= found) => (changed, original),
            _ => (found?, sessions.get(found?)),
        };
        let work = session.map_or(1, |session| self.out.write_session(session, &mut self.next_item));
        if session.is_none() || self.next_item.is_none() {
            let client_id = client_id.clone();
            if found == Some(&client_id) {
                self.client_ids.pop_first();
            }
            originals.set_written(client_id);
        }
        Some(work)
    }

    fn write_partition(&mut self) -> Option<usize> {
        let mut record = self.frozen.partitions.pop_front()?;
        record.message_indexes().for_each(|index| *index = self.out.messages.place(&self.frozen.messages[*index]));
        Some(self.out.partitions.push(&record))
    }

    fn write_retained(&mut self, retained: &Retained) -> Option<usize> {
        let mut originals = self.retained.borrow_mut();
        let last = originals.last_written().cloned();
        let present = retained.after(last.as_ref().map(|last| &*last.0));
        let present = present.map(|entry| (Topic(entry.view().message.topic.into()), entry));
        originals.write_some(present, |_, entry| self.out.write_retained(entry))
    }

    /// Joins all parts in the order of the format.
    fn into_image(self) -> Image {
        let Writer { mut frozen, parts, mut out, .. } = self;
        let [wills, unassigned, presence, client_events, users, restrictions] = parts;
        frozen.renumber(|message| out.messages.place(message));
        let (version, mut head) = (frozen.version, frozen.header);
        wills.append_to(&mut head);
        head.extend(frozen.evictions);
        out.messages.records.append_to(&mut head);
        out.sessions.append_to(&mut head);
        head.push(&frozen.outboxes);
        out.retained.append_to(&mut head);
        unassigned.append_to(&mut head);
        head.extend(frozen.publisher_epochs);
        head.push(&frozen.leases);
        if version.has_exchange_digests() {
            out.digests.append_to(&mut head);
        }
        if version.has_long_queues() {
            head.push(&frozen.backlogs);
            out.backlogs.append_to(&mut head);
            out.partitions.append_to(&mut head);
        }
        if let Some(space) = &frozen.space {
            head.push(space);
            out.departures_ms.append_to(&mut head);
            out.retained_ms.append_to(&mut head);
        }
        if version.has_presence() {
            presence.append_to(&mut head);
        }
        // Cluster version 6 has added all of these.
        if version.has_pending_broadcasts() {
            head.push(&frozen.broadcasts);
            out.sweeps_seconds.append_to(&mut head);
            head.push(&frozen.scarce_bytes_max);
            head.push(&frozen.holder_limits);
            out.refused_copies.append_to(&mut head);
            head.push(&frozen.read_rules);
            head.push(&frozen.rejections);
            head.push(&frozen.postponements);
        }
        // Cluster version 7 has added all of these.
        if version.has_fixed_reserves() {
            head.extend(frozen.shortage);
            out.other_receivers.append_to(&mut head);
            client_events.append_to(&mut head);
            users.append_to(&mut head);
        }
        if version.has_suspended_subscriptions() {
            restrictions.append_to(&mut head);
        }
        if version.has_set_aside_messages() {
            out.queue_extras.append_to(&mut head);
        }
        if version.has_receipts() {
            head.extend(frozen.receipts);
            out.commands.append_to(&mut head);
        }
        Image { head: head.finish(), kept: out.messages.places.all }
    }
}

impl Sections {
    /// Writes a session, or as much of its queue from `next_item` on as a step may take.
    fn write_session(&mut self, session: &Session, next_item: &mut Option<usize>) -> usize {
        let mut work = if next_item.is_none() { self.write_record(session) } else { 0 };
        for (index, item) in session.durable.queue.items().iter_from(next_item.take().unwrap_or(0)) {
            if work >= STEP_WORK_MAX {
                *next_item = Some(index);
                break;
            }
            let record = item.as_ref().map(|item| item.record(&mut |message| self.messages.place(message)));
            work += 1 + self.sessions.items.push(&record) / WORK_BYTES;
        }
        work
    }

    /// Writes all of a session but the items of its queue.
    fn write_record(&mut self, session: &Session) -> usize {
        let Session { client_id, durable, .. } = session;
        let mut work = SESSION_WORK + durable.subscriptions.len();
        for (packet_id, exchange) in durable.exchanges.iter() {
            work += exchange.digest.map_or(0, |digest| self.digests.push(&(client_id, packet_id, digest)));
            work += exchange.refused.as_ref().map_or(0, |to| self.refused_copies.push(&(client_id, packet_id, to)));
            let other = exchange.other_receiver.as_ref();
            work += other.map_or(0, |other| self.other_receivers.push(&(client_id, packet_id, other)));
        }
        if session.is_absent_without_expiry() {
            self.departures_ms.push(&durable.left_at_ms);
        }
        self.sweeps_seconds.push(&durable.queue.sweep_at_seconds());
        let backlog = durable.queue.backlog();
        if !backlog.is_empty() || backlog.first() > 0 {
            work += self.backlogs.push(&(client_id, backlog.record(&mut |message| self.messages.place(message))));
        }
        let aside = durable.queue.aside().record(&mut |message| self.messages.place(message));
        if aside.is_some() || durable.queue.confirmed_to() > 0 {
            work += self.queue_extras.push(&(client_id, durable.queue.confirmed_to(), aside));
        }
        let commands = durable.queue.command_records(&mut |message| self.messages.place(message));
        if !commands.is_empty() {
            work += self.commands.push(&(client_id, commands));
        }
        work + self.sessions.push(&(SessionRecord::of(session), durable.queue.items().len()))
    }

    fn write_retained(&mut self, entry: &RetainedEntry) -> usize {
        let (record, stored_ms) = entry.record();
        self.retained_ms.push(&stored_ms);
        self.retained.push_encoded(record)
    }
}

impl Messages {
    fn place(&mut self, message: &Stored) -> usize {
        let (place, is_new) = self.places.place(message.kept());
        if is_new {
            self.records.push(&message.record());
        }
        place
    }
}
