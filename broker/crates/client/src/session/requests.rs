//! The SUBSCRIBE and UNSUBSCRIBE packets of one connection that have no answer yet.

use std::collections::HashMap;

use bytes::Bytes;
use mqtt_model::message::{QoS, SubscriptionOptions};
use mqtt_model::protocol::{
    Packet, Properties, ReasonCode, SubAck, Subscribe, SubscribeFilters, Unsubscribe, UnsubscribeFilters, Version,
};

use super::{Control, unexpected};
use crate::connection::Accepted;
use crate::error::{Error, Reason, RefusedFilter};
use crate::event::Event;
use crate::limits::{FIELD_BYTES_MAX, PUBLISH_ID_MAX, REQUESTS_MAX};
use crate::options::Subscription;

#[derive(Default)]
pub(super) struct Requests {
    /// The filters of each request, by packet id.
    unanswered: HashMap<u16, Vec<String>>,
    /// Chooses the next packet id, so that one is not used again at once.
    turn: u16,
}

impl Requests {
    pub(super) fn subscribe(
        &mut self,
        subscriptions: &[Subscription],
        properties: Properties<'_>,
        broker: &Accepted,
        control: &mut Control,
    ) -> Result<u16, Error> {
        let (packet_id, mut raw) = (self.free_packet_id()?, Vec::new());
        for Subscription { filter, options } in subscriptions {
            // Before 5.0, the bits of the other options are reserved.
            let only_qos = SubscriptionOptions { qos: options.qos, ..SubscriptionOptions::default() };
            let options = if control.version == Version::V5 { *options } else { only_qos };
            SubscribeFilters::append(&mut raw, filter, options);
        }
        let packet = Subscribe { packet_id, properties, filters: SubscribeFilters::built(&raw) };
        let filters = subscriptions.iter().map(|subscription| subscription.filter.clone()).collect();
        self.send(packet_id, Packet::Subscribe(packet), filters, broker, control)?;
        Ok(packet_id)
    }

    pub(super) fn unsubscribe(
        &mut self,
        filters: &[&str],
        broker: &Accepted,
        control: &mut Control,
    ) -> Result<(), Error> {
        let (packet_id, mut raw) = (self.free_packet_id()?, Vec::new());
        filters.iter().for_each(|filter| UnsubscribeFilters::append(&mut raw, filter));
        let packet =
            Unsubscribe { packet_id, properties: Properties::default(), filters: UnsubscribeFilters::built(&raw) };
        let filters = filters.iter().map(ToString::to_string).collect();
        self.send(packet_id, Packet::Unsubscribe(packet), filters, broker, control)
    }

    /// Takes a SUBACK.
    pub(super) fn subscribed<T>(&mut self, answer: SubAck<'_>) -> Result<Event<T>, Error> {
        let filters = self.unanswered.remove(&answer.packet_id).filter(|filters| filters.len() == answer.codes.len());
        let filters = filters.ok_or_else(|| unexpected("a SUBACK matches no SUBSCRIBE"))?;
        let granted = filters.into_iter().zip(answer.codes).map(|(filter, code)| {
            let refused = || RefusedFilter { filter, reason: Reason::of(ReasonCode(*code), answer.properties) };
            QoS::from_bits(*code).ok_or_else(refused)
        });
        let properties = Bytes::copy_from_slice(answer.properties.raw());
        Ok(Event::Subscribed { packet_id: answer.packet_id, granted: granted.collect(), properties })
    }

    /// Takes an UNSUBACK.
    pub(super) fn unsubscribed(&mut self, packet_id: u16) {
        self.unanswered.remove(&packet_id);
    }

    fn free_packet_id(&mut self) -> Result<u16, Error> {
        for _ in 0..REQUESTS_MAX {
            self.turn = self.turn % REQUESTS_MAX + 1;
            if !self.unanswered.contains_key(&(PUBLISH_ID_MAX + self.turn)) {
                return Ok(PUBLISH_ID_MAX + self.turn);
            }
        }
        Err(Error::Full)
    }

    fn send(
        &mut self,
        packet_id: u16,
        packet: Packet<'_>,
        filters: Vec<String>,
        broker: &Accepted,
        control: &mut Control,
    ) -> Result<(), Error> {
        if filters.is_empty() || filters.iter().any(|filter| filter.len() > FIELD_BYTES_MAX) {
            let text = format!("give at least one filter, and none of more than {FIELD_BYTES_MAX} bytes");
            return Err(Error::Refused(Reason::new(ReasonCode::TOPIC_FILTER_INVALID, text)));
        }
        let mut bytes = Vec::new();
        packet.encode(control.version, &mut bytes);
        broker.check_size(bytes.len()).map_err(Error::Refused)?;
        control.bytes.append(&mut bytes);
        self.unanswered.insert(packet_id, filters);
        Ok(())
    }
}
