//! Readers: clients that get a partition of a message queue in pages, as `docs/internals/pages.md` explains.
//!
//! [`subscribing`] leads to SUBACK, if [`rights`] agrees. This file sends the pages and commits them. A reader's subscription has no route and its session has
//! no other, so nothing that a client publishes can pass for a page.

mod rights;
mod subscribing;

use bytes::Bytes;
use mqtt_model::message::QoS;
use mqtt_model::protocol::{Acknowledgement, ReasonCode, ReasonString, Version};
use mqtt_pages::{Page, Rejection};
use mqtt_runtime::memory::Pressure;
use mqtt_shard::bus::ToCluster;
use mqtt_shard::message_queue::PartitionAddress;
use mqtt_shard::message_queue::pages::{PageAnswer, PageQuery, ReaderAnswer, ReaderCommand, ReaderRequest, Span};
use mqtt_shard::{Outcome, Refusal};

use super::availability::Outage;
use super::publish::fanout::Routed;
use super::{Connections, Core};
use crate::client_log::Happened;
use crate::connection::{ConnectionKey, Content, Form, Piece};
use crate::session::{Pages, Reader};

/// The most bytes of a page's PUBLISH besides its topic and payload.
const PUBLISH_HEADER_BYTES_MAX: u32 = 15;

impl Core {
    /// Handles the cluster thread's answer to a request of a reader.
    pub(crate) fn reader_answered(&mut self, key: ConnectionKey, number: u64, answer: ReaderAnswer) {
        let Some(reader) = self.reader(key).filter(|reader| reader.number == number) else { return };
        match answer {
            ReaderAnswer::Catalog(Some((catalog, shards))) => self.find_group(key, &catalog, shards),
            ReaderAnswer::Catalog(None) => self.disconnect_to_retry(key, Outage::Timeout),
            ReaderAnswer::Outcome(outcome) if reader.pages.is_none() => self.group_opened(key, &outcome),
            ReaderAnswer::Outcome(outcome) => self.commit_answered(key, &outcome),
            ReaderAnswer::Page(_) if reader.has_unsubscribed => {}
            ReaderAnswer::Page(PageAnswer::Page(span, payload)) => _ = self.deliver_page(key, span, &payload),
            ReaderAnswer::Page(PageAnswer::TooLarge(bytes)) => {
                let bytes = bytes + reader.topic.len() as u64 + u64::from(PUBLISH_HEADER_BYTES_MAX);
                let words = "the next message of the partition needs a Maximum Packet Size of {} bytes; raise it";
                self.disconnect(key.slot, ReasonCode::PACKET_TOO_LARGE.with_reason(ReasonString::with(words, bytes)));
            }
            ReaderAnswer::Page(PageAnswer::Superseded) => self.disconnect_superseded(key),
            ReaderAnswer::Page(PageAnswer::Reset) => self.disconnect_reset(key),
        }
        self.continue_reader(key);
    }

    /// Handles a reader's PUBACK.
    #[cold]
    pub(crate) fn page_acknowledged(&mut self, key: ConnectionKey, puback: Acknowledgement<'_>) {
        if puback.reason.is_error() {
            let words = "the PUBACK of a page has an error code, so the page is not committed";
            return self.disconnect(key.slot, ReasonCode::UNSPECIFIED_ERROR.with_reason(words));
        }
        let rejections = puback.properties.user_values(Rejection::PROPERTY).map(Rejection::parse).collect();
        let words = match (rejections, self.pages(key)) {
            (_, None) => return,
            (None, _) => {
                "the user property \"rejected\" must be OFFSET,OFFSET REASON; the page is not committed".into()
            }
            (Some(rejections), Some(pages)) => match pages.acknowledge(puback.packet_id, rejections) {
                Ok(()) => return self.continue_reader(key),
                Err(offset) => {
                    ReasonString::with("the rejected offset {} is not in its page, which is not committed", offset)
                }
            },
        };
        self.break_off(key.slot, ReasonCode::PROTOCOL_ERROR.with_reason(words));
    }

    /// Ends the subscription of a reader if it has this filter, and returns whether it did.
    pub(crate) fn unsubscribe_reader(&mut self, key: ConnectionKey, filter: &str) -> bool {
        let reader = self.reader(key).filter(|reader| *reader.topic == *filter);
        reader.is_some_and(|reader| !std::mem::replace(&mut reader.has_unsubscribed, true))
    }

    /// Called at every tick: repeats the requests that are due.
    pub(crate) fn check_readers(&mut self) {
        for key in std::mem::take(&mut self.readers) {
            if self.reader(key).is_some() {
                self.readers.insert(key);
                self.continue_reader(key);
            }
        }
    }

    /// Gives a message the user name of its publisher if a partition stores it, since pages have that name.
    #[inline]
    pub(crate) fn name_author(&mut self, key: ConnectionKey, Routed { message, recipients, .. }: &mut Routed) {
        if recipients.iter().any(|recipient| PartitionAddress::parse(&recipient.text).is_some())
            && let Some(user) = self.connections.get(key).and_then(|connection| connection.access.user().cloned())
        {
            message.fields_mut().author = Some(user);
        }
    }

    fn reader(&mut self, key: ConnectionKey) -> Option<&mut Reader> {
        self.connections.session(key)?.extras.if_any()?.reader.as_deref_mut()
    }

    fn pages(&mut self, key: ConnectionKey) -> Option<&mut Pages> {
        self.reader(key)?.pages.as_mut()
    }

    fn ask_for_reader(&mut self, key: ConnectionKey, number: u64, request: ReaderRequest) {
        self.tell(ToCluster::Reader { connection: self.id_of(key), number, request: Box::new(request) });
    }

    /// Begins the next commit, and asks for the next page, as far as each is due.
    fn continue_reader(&mut self, key: ConnectionKey) {
        let (now, is_memory_scarce) = (self.now(), self.memory.pressure() > Pressure::None);
        let Some(params) = self.connections.session(key).map(|session| &session.params) else { return };
        let (receive_maximum, packet_bytes_max) = (params.receive_maximum, params.packet_bytes_max);
        let Some(Reader { topic, number, source: Some(source), pages: Some(pages), peeks, has_unsubscribed, .. }) =
            self.reader(key)
        else {
            return;
        };
        while *peeks && pages.next_commit(now).is_some() {
            pages.committed();
        }
        let commit = pages.next_commit(now).map(|(span, rejections)| {
            ReaderRequest::Command(source.shard, source.reader.clone(), ReaderCommand::Commit(span, rejections))
        });
        // A reader makes room in the queue, so it goes on while memory is scarce.
        let pages_max = if is_memory_scarce { 1 } else { receive_maximum };
        let bytes_max = packet_bytes_max.saturating_sub(topic.len() as u32 + PUBLISH_HEADER_BYTES_MAX);
        let from = if *has_unsubscribed { None } else { pages.next_query(pages_max, now) };
        let query = from.map(|from| PageQuery { reader: source.reader.clone(), from, bytes_max, peeks: *peeks });
        let (query, number) = (query.map(|query| ReaderRequest::Page(source.shard, query)), *number);
        commit.into_iter().chain(query).for_each(|request| self.ask_for_reader(key, number, request));
    }

    fn commit_answered(&mut self, key: ConnectionKey, outcome: &Outcome) {
        let now = self.now();
        let Some(pages) = self.pages(key) else { return };
        match outcome {
            Outcome::Done => pages.committed(),
            Outcome::Refused(Refusal::Quota) => pages.postpone_commit(now),
            Outcome::Stale => self.disconnect_superseded(key),
            Outcome::NotFound => self.disconnect_reset(key),
            _ => self.disconnect_to_retry(key, Outage::of(outcome)),
        }
    }

    fn deliver_page(&mut self, key: ConnectionKey, span: Span, payload: &Bytes) -> Option<()> {
        self.pages(key).filter(|pages| pages.awaits(&span))?;
        let entries =
            Page::decode(payload).inspect_err(|error| tracing::error!(%error, "a leader sent no page")).ok()?.entries;
        self.connections.work += entries.len() as u64;
        // The partition may have messages of earlier or newer filters than those that SUBSCRIBE has checked.
        if let Some(connection) = self.connections.get(key).filter(|_| self.policy.has_rules())
            && let Some(denied) = entries.iter().find(|entry| !rights::may_have(&self.policy, connection, entry.topic))
        {
            let words =
                "the reader may not read the topic of the message at offset {}; allow it, or use `ctl queue seek`";
            let why = ReasonCode::NOT_AUTHORIZED.with_reason(ReasonString::with(words, denied.place.offset));
            self.connections.counters.deliveries_denied += 1;
            self.log_denied(key, Happened::SubscribeDenied, why, denied.topic);
            self.disconnect(key.slot, why);
            return None;
        }
        let offsets = entries.iter().map(|entry| entry.place.offset).collect();
        let packet_id = self.pages(key)?.send(span, payload.len(), offsets);
        let (topic, identifier) = self.reader(key).map(|reader| (reader.topic.clone(), reader.identifier))?;
        let content = Content {
            topic: &topic,
            properties: Piece::Copied(&[]),
            expiry_seconds: None,
            payload: Piece::of(payload),
        };
        let form = Form { packet_id, ..Form::new(Version::V5, QoS::AtLeastOnce, false, identifier.as_slice()) };
        let Connections { slab, counters, meter, layouts, buffer_pool, .. } = &mut self.connections;
        let connection = slab.get_mut(key.slot as usize)?;
        layouts.begin();
        layouts.append(&content, &form, &mut connection.output, buffer_pool);
        counters.messages_sent += 1;
        meter.sent(key.slot, &mut connection.traffic);
        self.connections.mark_dirty(key.slot);
        Some(())
    }

    fn disconnect_superseded(&mut self, key: ConnectionKey) {
        let words = "another reader has subscribed to this partition with this group";
        self.disconnect(key.slot, ReasonCode::SESSION_TAKEN_OVER.with_reason(words));
    }

    fn disconnect_reset(&mut self, key: ConnectionKey) {
        let words = "an administrator has changed the group, or it has members now; connect and subscribe again";
        self.disconnect(key.slot, ReasonCode::ADMINISTRATIVE_ACTION.with_reason(words));
    }
}
