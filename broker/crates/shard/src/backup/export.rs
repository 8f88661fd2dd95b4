//! The records of a shard that belongs to no cluster: a copy at a cut, which may be changed at will.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use mqtt_model::identity::{ClientId, Incarnation, NodeId, NodeIncarnation};
use mqtt_model::message::{Message, Subscription};
use mqtt_model::presence;
use mqtt_model::queue_segment::SegmentRead;
use mqtt_model::shared_subscription::Member;

use super::record::{Receiver, Record, SessionRecord};
use super::sharing::sharing;
use crate::backlog::run::Item;
use crate::backlog::segments::SegmentTable;
use crate::backlog::{Backlog, Part};
use crate::command::{Command, Entry, Numbered};
use crate::legacy::Capabilities;
use crate::message_queue::Catalog;
use crate::presence::PresenceCommand;
use crate::queue::Queued;
use crate::receipts::Ticket;
use crate::retained::entry::RetainedEntry;
use crate::session::Session;
use crate::state_machine::Shard;

/// The origin of the commands of [`Shard::closing_entry`]. No node has this id.
const EXPORTER: NodeIncarnation = NodeIncarnation { node: NodeId(0), incarnation: Incarnation(0) };

/// Topics of the broker's own retained messages, which are about one cluster. Presence is about its clients.
const OWN_TOPICS: &str = "$SYS/";

type Finish<'s> = Box<dyn FnOnce(&[Bytes]) -> Option<Vec<Record>> + 's>;

/// Some records, which may still need the bytes of a queue segment.
pub struct Piece<'s> {
    read: Option<SegmentRead>,
    finish: Finish<'s>,
}

/// The pieces of a shard, of which some can be grouped by message.
pub struct Export<'s> {
    /// All records but those in `shared`.
    pub pieces: Box<dyn Iterator<Item = Piece<'s>> + 's>,
    /// The queues that have a message in common with another one. Their pieces outlive the shard; one that needs a read comes with the
    /// time of its first message.
    pub shared: Box<dyn Iterator<Item = Vec<(u64, Piece<'static>)>> + 's>,
}

impl<'s> Piece<'s> {
    pub(crate) fn of(records: Vec<Record>) -> Piece<'s> {
        Piece { read: None, finish: Box::new(|_| Some(records)) }
    }

    /// The pieces of a backlog, with the record that `record` makes of each message.
    pub(crate) fn of_backlog(
        backlog: &'s Backlog,
        segments: &'s SegmentTable,
        record: impl Fn(Item) -> Option<Record> + Copy + 's,
    ) -> impl Iterator<Item = Piece<'s>> {
        backlog.parts().map(move |part| match part {
            Part::Tail(items) => Piece::of(items.into_iter().filter_map(record).collect()),
            Part::Run(run) => Piece {
                read: segments.read_of(run),
                finish: Box::new(move |parts| Some(run.items(parts)?.into_iter().filter_map(record).collect())),
            },
        })
    }

    /// The read whose result [`Piece::finish`] needs, if any.
    pub fn needs(&self) -> Option<&SegmentRead> {
        self.read.as_ref()
    }

    /// The records; `None` if `parts` are not what it needs.
    pub fn finish(self, parts: &[Bytes]) -> Option<Vec<Record>> {
        (self.finish)(parts)
    }
}

impl Record {
    /// The record of a message that no queue has, if it is for a member of a shared subscription.
    pub fn unassigned(mut message: Message) -> Option<Record> {
        Some(Record::Unassigned { shared: take_shared(&mut message)?, message })
    }
}

impl Shard {
    /// The entry that prepares an export at this time. It has these `commands`, numbered from 1, and then ends every node: so connections
    /// close and leased messages return by the usual rules.
    pub fn closing_entry(&self, commands: Vec<Command>, now_ms: u64) -> Entry {
        let destinations = self.traffic.outboxes.keys().filter_map(|to| Some(to.run()?.node));
        let nodes: BTreeSet<NodeId> = self.streams.nodes().chain(destinations).collect();
        let end = |node| Command::NodeGone(NodeIncarnation { node, incarnation: Incarnation(u64::MAX) });
        let offline = (!self.presence.is_empty()).then(|| PresenceCommand::Export.into());
        // Setting the policy ends the pending broadcasts.
        let broadcasts = self.step.version.has_pending_broadcasts().then(|| Command::SetQueues(self.queue_policy()));
        // No backup has an expired session, so its commands get their outcomes here.
        let is_owed = |session: &&Session| {
            session.has_expired(now_ms.max(self.step.now_ms))
                && (session.durable.queue.commands().next().is_some()
                    || self.broadcasts.tickets.iter().any(Option::is_some))
        };
        let delete = |of: &Session| Command::DeleteAbsent { client_id: of.client_id.clone(), epoch: of.epoch };
        let ends = nodes.into_iter().map(end).chain(self.sessions.values().filter(is_owed).map(delete));
        let numbered = (1..).zip(commands.into_iter().chain(offline).chain(ends).chain(broadcasts));
        Entry { now_ms, commands: numbered.map(|(seq, command)| Numbered { origin: EXPORTER, seq, command }).collect() }
    }

    /// Whether it has begun to apply its [closing entry](Shard::closing_entry).
    pub(crate) fn is_closed_for_export(&self) -> bool {
        self.streams.nodes().any(|node| node == EXPORTER.node)
    }

    /// All records after the [closing entry](Shard::closing_entry), with the partitions of the queues in `catalog`.
    pub fn export<'s>(&'s self, catalog: &'s Catalog) -> impl Iterator<Item = Piece<'s>> {
        self.export_with(catalog, false).pieces
    }

    /// The same; if `groups`, with the queues that share messages apart.
    pub fn export_with<'s>(&'s self, catalog: &'s Catalog, groups: bool) -> Export<'s> {
        let mut sessions: Vec<&Session> = self
            .sessions
            .values()
            .filter(|session| session.expiry_seconds > 0 && !session.has_expired(self.step.now_ms))
            .collect();
        sessions.sort_unstable_by_key(|session| &session.client_id);
        let retained = self.retained.after(None).map(RetainedEntry::message);
        // The state of a client with a due event is out of date.
        let changed: BTreeSet<&str> = self.presence.due().map(|event| &*event.client_id).collect();
        let is_wanted = move |message: &Message| match presence::client_id(&message.topic) {
            Some(client_id) => !changed.contains(&*client_id),
            None => !message.topic.starts_with(OWN_TOPICS),
        };
        let retained = retained.filter(is_wanted).filter(|message| !self.has_expired(message)).map(Record::Retained);
        let events = self.presence.due().cloned().map(Record::Presence);
        let events = events.chain(self.presence.client_events.due().cloned().map(Box::new).map(Record::ClientEvent));
        let wills =
            self.step.version.has_whole_backups().then(|| self.wills.export(self.step.now_ms)).into_iter().flatten();
        let unassigned = self.unassigned.messages().filter_map(|message| Record::unassigned(message.clone()));
        let orphans = self.queues.orphans().iter().flat_map(|backlog| {
            Piece::of_backlog(backlog, self.queues.totals().segments(), |item| {
                Record::unassigned(item.message.decode())
            })
        });
        let is_apart =
            if groups { sharing(&sessions, self.queues.totals().segments()) } else { vec![false; sessions.len()] };
        let sessions = sessions.into_iter().zip(is_apart);
        let shared = sessions.clone().filter(|(_, is_apart)| *is_apart);
        let shared = shared.map(|(session, _)| self.export_queue(session).collect());
        let pieces = sessions
            .flat_map(|(session, is_apart)| {
                let queue = (!is_apart).then(|| self.export_queue(session)).into_iter().flatten();
                std::iter::once(self.export_session(session)).chain(queue.map(|(_, piece)| -> Piece<'s> { piece }))
            })
            .chain(retained.chain(events).chain(wills).chain(unassigned).map(|record| Piece::of(vec![record])))
            .chain(orphans)
            .chain(self.users.table.rows().map(|row| Piece::of(vec![Record::User(Box::new(row))])))
            .chain(self.message_queues.export(catalog, self.step.version));
        let receipts = self.queues.receipts.export(catalog).map(|record| Piece::of(vec![record]));
        Export { pieces: Box::new(receipts.chain(pieces)), shared: Box::new(shared) }
    }

    fn export_session(&self, session: &Session) -> Piece<'_> {
        let (client_id, durable) = (&session.client_id, &*session.durable);
        let mut records = vec![Record::Session(SessionRecord {
            client_id: client_id.clone(),
            expiry_seconds: session.expiry_seconds,
            owner: session.owner.clone(),
            user: durable.user.clone(),
            first_number: durable.queue.first(),
        })];
        let retained_backlog = durable.unpacked_retained_backlog();
        records.extend(durable.subscriptions.iter().map(|(filter, &options)| Record::Subscription {
            client_id: client_id.clone(),
            subscription: Subscription { filter: filter.clone(), options },
            awaits_retained: retained_backlog.place(filter).is_some(),
        }));
        let rules = self.restrictions.read_rules.get(client_id).filter(|_| self.step.version.has_restored_read_rules());
        records.extend(rules.map(|rules| Record::ReadRules { client_id: client_id.clone(), rules: rules.clone() }));
        records.extend(self.restrictions.export(client_id));
        if self.step.version.has_whole_backups() {
            // A message that some receiver may lack has had no PUBREC. It must be taken as a new one when it comes again.
            let delivered = durable.exchanges.iter().filter(|(_, open)| open.pending.is_none() && !open.is_refused());
            records.extend(delivered.map(|(&packet_id, exchange)| Record::Exchange {
                client_id: client_id.clone(),
                packet_id,
                digest: exchange.digest.map(|digest| digest.0),
            }));
        }
        Piece::of(records)
    }

    fn export_queue(&self, session: &Session) -> impl Iterator<Item = (u64, Piece<'static>)> {
        let (client_id, durable, now_ms) = (&session.client_id, &*session.durable, self.step.now_ms);
        let head = durable.queue.numbered(0).filter(|(_, queued)| queued.received || !queued.is_stub());
        let record = move |queued: &Queued, number: Option<u64>| {
            let item = (Item::of(0, queued, queued.message.stored_at_ms()), queued.ticket());
            queued_record(client_id, item, number, queued.received && number.is_some(), now_ms)
        };
        let head = head.filter_map(|(number, queued)| {
            record(queued, (number <= durable.sent_to || queued.received).then_some(number))
        });
        // A restored queue has them in line again, until its client's next connection sorts it.
        let front = durable.queue.aside().front(0).filter_map(|(_, held)| record(&held.queued, None));
        let mut commands = durable.queue.backlog().waiting_commands(0).map(|(_, command)| command).peekable();
        let parts = durable.queue.backlogs().flat_map(|backlog| backlog.parts().map(move |part| (backlog, part)));
        let backlog = parts.map(move |(backlog, part)| {
            let (client_id, mut records) = (client_id.clone(), Vec::new());
            let end = if let Part::Run(run) = &part { run.span().end } else { u64::MAX };
            while let Some(command) = commands.next_if(|command| backlog.command_count() > 0 && command.before < end) {
                records.push((command.before, record(&command.queued, None)));
            }
            let records = move |items: Vec<Item>| {
                let of_item = |item: Item| (item.offset, queued_record(&client_id, (item, None), None, false, now_ms));
                records.extend(items.into_iter().map(of_item));
                records.sort_by_key(|(offset, _)| *offset);
                records.into_iter().filter_map(|(_, record)| record).collect()
            };
            match part {
                Part::Tail(items) => (0, Piece::of(records(items))),
                Part::Run(run) => {
                    let at_ms = backlog.stored_at_ms(run.span().start).unwrap_or(0);
                    let (read, run) = (self.queues.totals().segments().read_of(run), run.clone());
                    (at_ms, Piece { read, finish: Box::new(move |parts| run.items(parts).map(records)) })
                }
            }
        });
        std::iter::once((0, Piece::of(head.chain(front).collect()))).chain(backlog)
    }

    fn has_expired(&self, message: &Message) -> bool {
        message.expires_at_ms.is_some_and(|at_ms| at_ms <= self.step.now_ms)
    }
}

/// The record of a queued message, unless it has expired. One with a `number` may have been sent, and is sent again all the same.
/// A command, which has a ticket, still needs its outcome.
fn queued_record(
    client_id: &ClientId,
    (item, ticket): (Item, Option<&Arc<Ticket>>),
    number: Option<u64>,
    received: bool,
    now_ms: u64,
) -> Option<Record> {
    let Item { message, qos, retain, identifiers, at_ms: stored_at_ms, .. } = item;
    let mut message = message.decode();
    (number.is_some() || ticket.is_some() || message.expires_at_ms.is_none_or(|at_ms| at_ms > now_ms)).then(|| {
        let (client_id, shared) = (client_id.clone(), take_shared(&mut message));
        message.fields_mut().recipient = ticket.map(|ticket| ticket.address.text());
        let receiver = Receiver { client_id, qos, retain, identifiers, stored_at_ms, shared, number, received };
        Record::Queued(receiver.with(message))
    })
}

/// Removes the recipient of a message, and returns its shared subscription.
fn take_shared(message: &mut Message) -> Option<Arc<str>> {
    let recipient = message.fields_mut().recipient.take()?;
    Member::parse(&recipient).map(|member| member.subscription).filter(|shared| !shared.is_empty()).map(Arc::from)
}
