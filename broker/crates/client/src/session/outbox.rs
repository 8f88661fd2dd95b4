//! The window: the messages that the caller has published, until their exchanges end.

use std::collections::{HashMap, VecDeque};

use mqtt_model::message::QoS;
use mqtt_model::protocol::{Acknowledgement, Packet, ReasonCode, Version, encode_publish};

use super::{Control, acknowledgement, unexpected};
use crate::connection::Accepted;
use crate::error::{Error, PublishError, Reason};
use crate::event::{Event, Message};
use crate::limits::{BATCH_BYTES, PUBLISH_ID_MAX};
use crate::options::Options;

pub(super) struct Outbox<T> {
    window: usize,
    window_bytes: usize,
    /// Bytes of the messages in `waiting` and `in_flight`.
    bytes: usize,
    /// Not yet sent on this connection, in order. Those that an earlier connection has sent come first.
    waiting: VecDeque<Publication<T>>,
    /// Sent on this connection and not acknowledged, by packet id.
    in_flight: HashMap<u16, Publication<T>>,
    /// Packet ids at QoS 2 between PUBREC and PUBCOMP, in the order of the PUBRECs.
    releasing: VecDeque<u16>,
    /// The PUBRELs of `releasing` were sent on an earlier connection.
    repeats_releases: bool,
    published_count: u64,
    last_packet_id: u16,
}

struct Publication<T> {
    /// Its place among all messages of the session.
    number: u64,
    message: Message,
    token: T,
    /// `None` until it is sent in this session.
    packet_id: Option<u16>,
}

impl<T> Outbox<T> {
    pub(super) fn new(options: &Options) -> Outbox<T> {
        Outbox {
            window: options.window.min(PUBLISH_ID_MAX.into()),
            window_bytes: options.window_bytes,
            bytes: 0,
            waiting: VecDeque::new(),
            in_flight: HashMap::new(),
            releasing: VecDeque::new(),
            repeats_releases: false,
            published_count: 0,
            last_packet_id: 0,
        }
    }

    pub(super) fn has_room(&self) -> bool {
        self.len() < self.window && self.bytes < self.window_bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(super) fn push(&mut self, message: Message, token: T) -> Result<(), Error> {
        if !self.has_room() {
            return Err(Error::Full);
        }
        self.bytes += message.size();
        self.published_count += 1;
        self.waiting.push_back(Publication { number: self.published_count, message, token, packet_id: None });
        Ok(())
    }

    /// Appends a batch of messages, as far as the broker's Receive Maximum allows ([MQTT-3.3.4-7]).
    pub(super) fn send(
        &mut self,
        broker: &Accepted,
        version: Version,
        out: &mut Vec<u8>,
        events: &mut VecDeque<Event<T>>,
    ) {
        if std::mem::take(&mut self.repeats_releases) {
            for packet_id in &self.releasing {
                Packet::PubRel(acknowledgement(*packet_id, ReasonCode::SUCCESS)).encode(version, out);
            }
        }
        while out.len() < BATCH_BYTES {
            let has_quota = self.in_flight.len() + self.releasing.len() < broker.receive_maximum.into();
            let may_go = |next: &mut Publication<T>| has_quota || next.message.qos == QoS::AtMostOnce;
            let Some(mut next) = self.waiting.pop_front_if(may_go) else { break };
            // [MQTT-3.3.1-1]
            let parts = next.message.parts(version, next.packet_id.is_some());
            if let Err(reason) = broker.check_message(&parts) {
                events.push_back(self.finish(next, Err(PublishError::Refused(reason))));
            } else if parts.qos == QoS::AtMostOnce {
                encode_publish(out, &parts, 0);
                events.push_back(self.finish(next, Ok(ReasonCode::SUCCESS)));
            } else {
                let packet_id = next.packet_id.unwrap_or_else(|| self.free_packet_id());
                encode_publish(out, &parts, packet_id);
                next.packet_id = Some(packet_id);
                self.in_flight.insert(packet_id, next);
            }
        }
    }

    /// Takes a PUBACK.
    pub(super) fn acknowledged(&mut self, answer: Acknowledgement<'_>) -> Result<Event<T>, Error> {
        let publication = self.take(answer.packet_id, QoS::AtLeastOnce)?;
        let publication = publication.ok_or_else(|| unexpected("a PUBACK is for no message in flight"))?;
        Ok(self.finish(publication, result_of(answer)))
    }

    /// Takes a PUBREC. Some brokers repeat one by themselves on a new connection, so a PUBREC for no message in flight is ignored.
    pub(super) fn received(
        &mut self,
        answer: Acknowledgement<'_>,
        control: &mut Control,
    ) -> Result<Option<Event<T>>, Error> {
        let Some(publication) = self.take(answer.packet_id, QoS::ExactlyOnce)? else { return Ok(None) };
        // [MQTT-4.3.3-4]
        if !answer.reason.is_error() {
            self.releasing.push_back(answer.packet_id);
            control.push(Packet::PubRel(acknowledgement(answer.packet_id, ReasonCode::SUCCESS)));
        }
        Ok(Some(self.finish(publication, result_of(answer))))
    }

    /// Takes a PUBCOMP. Its only error, Packet Identifier not found, says that the exchange had ended already.
    pub(super) fn completed(&mut self, packet_id: u16) -> Option<Event<T>> {
        let index = self.releasing.iter().position(|releasing| *releasing == packet_id)?;
        self.releasing.remove(index);
        Some(Event::Completed)
    }

    /// The next connection repeats what is not answered, with the same packet ids and in order ([MQTT-4.4.0-1], [MQTT-4.6.0-1]).
    pub(super) fn disconnected(&mut self) {
        self.waiting.extend(self.in_flight.drain().map(|(_, publication)| publication));
        self.waiting.make_contiguous().sort_by_key(|publication| publication.number);
        self.repeats_releases = true;
    }

    /// Messages at QoS 1 are published anew, since they may arrive twice. Those at QoS 2 that were sent must not, and fail.
    pub(super) fn forget_session(&mut self, events: &mut VecDeque<Event<T>>) {
        self.releasing.clear();
        for mut publication in std::mem::take(&mut self.waiting) {
            if publication.packet_id.take().is_some() && publication.message.qos == QoS::ExactlyOnce {
                events.push_back(self.finish(publication, Err(PublishError::SessionLost)));
            } else {
                self.waiting.push_back(publication);
            }
        }
    }

    fn len(&self) -> usize {
        self.waiting.len() + self.in_flight.len() + self.releasing.len()
    }

    /// There is one, as the window is no larger than their number. No waiting message has one: those are sent before a new message.
    fn free_packet_id(&mut self) -> u16 {
        loop {
            self.last_packet_id = self.last_packet_id % PUBLISH_ID_MAX + 1;
            if !self.in_flight.contains_key(&self.last_packet_id) && !self.releasing.contains(&self.last_packet_id) {
                return self.last_packet_id;
            }
        }
    }

    fn take(&mut self, packet_id: u16, qos: QoS) -> Result<Option<Publication<T>>, Error> {
        if self.in_flight.get(&packet_id).is_some_and(|publication| publication.message.qos != qos) {
            return Err(unexpected("an acknowledgement is for a message of another QoS"));
        }
        Ok(self.in_flight.remove(&packet_id))
    }

    fn finish(&mut self, publication: Publication<T>, result: Result<ReasonCode, PublishError>) -> Event<T> {
        self.bytes -= publication.message.size();
        Event::Published(publication.token, result)
    }
}

fn result_of(answer: Acknowledgement<'_>) -> Result<ReasonCode, PublishError> {
    if answer.reason.is_error() {
        return Err(PublishError::Refused(Reason::of(answer.reason, answer.properties)));
    }
    Ok(answer.reason)
}
