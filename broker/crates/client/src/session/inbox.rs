//! The messages that have arrived above QoS 0, until their exchanges end.

use std::collections::{HashSet, VecDeque};

use mqtt_model::message::QoS;
use mqtt_model::protocol::{Acknowledgement, Packet, Properties, ReasonCode, Version};

use super::{Control, acknowledgement};
use crate::error::Error;
use crate::event::Receipt;

#[derive(Default)]
pub(super) struct Inbox {
    /// The messages of this connection whose PUBACK or PUBREC is not sent, in the order of their arrival.
    unanswered: VecDeque<Arrival>,
    /// The number of the receipt for the first of `unanswered`. Lower numbers are answered, or belong to earlier connections.
    first_number: u64,
    /// The packet ids of messages at QoS 2 that the caller has accepted and the broker has not released.
    unreleased: HashSet<u16>,
}

struct Arrival {
    packet_id: u16,
    qos: QoS,
    /// `None` until the caller acknowledges the message.
    reason: Option<ReasonCode>,
    /// Those of its acknowledgement, encoded.
    properties: Vec<u8>,
}

impl Inbox {
    /// Takes a PUBLISH. `None`: it repeats a message at QoS 2 that the caller has already accepted.
    pub(super) fn arrived(
        &mut self,
        qos: QoS,
        packet_id: u16,
        control: &mut Control,
    ) -> Result<Option<Receipt>, Error> {
        if qos == QoS::AtMostOnce {
            return Ok(Some(Receipt { number: None }));
        }
        // Mosquitto 2.0.11 exceeds a lower Receive Maximum with every long backlog, and would never get rid of it.
        if self.unanswered.len() >= u16::MAX.into() {
            let what = "more messages are in flight than there are packet ids";
            return Err(Error::violation(ReasonCode::RECEIVE_MAXIMUM_EXCEEDED, "MQTT-3.3.4-9", what));
        }
        // [MQTT-4.3.3-10]
        let is_repeated = qos == QoS::ExactlyOnce && self.unreleased.contains(&packet_id);
        let number = self.first_number + self.unanswered.len() as u64;
        let reason = is_repeated.then_some(ReasonCode::SUCCESS);
        self.unanswered.push_back(Arrival { packet_id, qos, reason, properties: Vec::new() });
        if is_repeated {
            self.answer(control);
            return Ok(None);
        }
        Ok(Some(Receipt { number: Some(number) }))
    }

    /// False for the receipt of an earlier connection: by now, its packet id may be that of another message.
    pub(super) fn acknowledge(
        &mut self,
        receipt: Receipt,
        reason: ReasonCode,
        properties: Vec<u8>,
        control: &mut Control,
    ) -> bool {
        let Some(number) = receipt.number else { return true };
        let index = number.checked_sub(self.first_number);
        let Some(arrival) = index.and_then(|index| self.unanswered.get_mut(index as usize)) else { return false };
        (arrival.reason, arrival.properties) = (Some(reason), properties);
        // Before 5.0 a PUBREC cannot refuse, so a PUBREL follows each.
        if arrival.qos == QoS::ExactlyOnce && (!reason.is_error() || control.version < Version::V5) {
            // From now on a repetition is discarded, even if this connection ends before the PUBREC is sent.
            self.unreleased.insert(arrival.packet_id);
        }
        self.answer(control);
        true
    }

    /// Takes a PUBREL.
    pub(super) fn released(&mut self, packet_id: u16, control: &mut Control) {
        let is_known = self.unreleased.remove(&packet_id);
        let reason = if is_known { ReasonCode::SUCCESS } else { ReasonCode::PACKET_IDENTIFIER_NOT_FOUND };
        control.push(Packet::PubComp(acknowledgement(packet_id, reason)));
    }

    pub(super) fn disconnected(&mut self) {
        self.first_number += self.unanswered.len() as u64;
        self.unanswered.clear();
    }

    pub(super) fn forget_session(&mut self) {
        self.unreleased.clear();
    }

    /// Sends the acknowledgements for which no earlier one is missing ([MQTT-4.6.0-2], [MQTT-4.6.0-3]).
    fn answer(&mut self, control: &mut Control) {
        while let Some(&Arrival { packet_id, qos, reason: Some(reason), ref properties }) = self.unanswered.front() {
            let answer = Acknowledgement { packet_id, reason, properties: Properties::built(properties) };
            control.push(if qos == QoS::ExactlyOnce { Packet::PubRec(answer) } else { Packet::PubAck(answer) });
            self.unanswered.pop_front();
            self.first_number += 1;
        }
    }
}
