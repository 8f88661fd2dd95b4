//! Finds out which topics have a retained message at the source.
//!
//! The subscription has QoS 0, which passes by the queue that brokers keep for each client. Mosquitto still drops all the rest, without
//! a word, once more than `max_queued_messages` packets wait for the socket. So the same SUBSCRIBE asks for a known topic behind the
//! filter: if that marker comes a second time ([MQTT-3.8.4-5]), nothing before it was dropped.

use std::ops::ControlFlow;

use anyhow::{Result, bail, ensure};
use mqtt_model::message::QoS;

use super::source::{Arrival, Source};
use crate::limits::IMPORT_TOPICS_BYTES_MAX;

/// How often a filter is listed before the import gives up.
const ATTEMPTS: usize = 3;
/// The most messages that are named as unfit.
const UNFIT_NAMED_MAX: usize = 20;

/// The topics of retained messages.
pub(super) struct Listing {
    /// Each ends with U+0000, which no topic has.
    topics: String,
    /// What is left of the limit, after the topics and the references to them.
    room_bytes: usize,
    /// The first messages that this cluster could not hold, each with its reason.
    pub unfit: Vec<String>,
    /// How many there are; one that several filters match counts for each.
    pub unfit_count: usize,
}

impl Listing {
    pub(super) fn of(source: &mut Source<'_>, filters: &[String]) -> Result<Listing> {
        let mut listing = Listing::within(IMPORT_TOPICS_BYTES_MAX);
        filters.iter().try_for_each(|filter| listing.add_filter(source, filter))?;
        Ok(listing)
    }

    /// Each topic once, in order.
    pub(super) fn topics(&self) -> Vec<&str> {
        let mut topics: Vec<&str> = self.topics.split_terminator('\0').collect();
        topics.sort_unstable();
        topics.dedup();
        topics
    }

    fn within(room_bytes: usize) -> Listing {
        Listing { topics: String::new(), room_bytes, unfit: Vec::new(), unfit_count: 0 }
    }

    fn add_filter(&mut self, source: &mut Source<'_>, filter: &str) -> Result<()> {
        for _ in 0..ATTEMPTS {
            let mut part = Listing::within(self.room_bytes);
            if part.list(source, filter)? {
                self.topics.push_str(&part.topics);
                self.room_bytes = part.room_bytes;
                self.unfit.extend(part.unfit.into_iter().take(UNFIT_NAMED_MAX - self.unfit.len()));
                self.unfit_count += part.unfit_count;
                return Ok(());
            }
        }
        bail!(
            "the broker has dropped retained messages of {filter:?} in {ATTEMPTS} attempts, so nothing is copied; for Mosquitto, set \
             `max_queued_messages 0` and send it SIGHUP, or give narrower filters with --filter"
        )
    }

    /// Lists the topics of a filter; returns whether they are complete.
    fn list(&mut self, source: &mut Source<'_>, filter: &str) -> Result<bool> {
        let mut marker = None;
        source.connect()?.retained(&[filter], QoS::AtMostOnce, |arrival| {
            match arrival {
                Arrival::Message(message) if is_wanted(message.topic) => marker = Some(message.topic.to_owned()),
                other => self.add(other)?,
            }
            Ok(if marker.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        let Some(marker) = marker else { return Ok(true) };
        *self = Listing::within(self.room_bytes);
        // Some brokers send a message once for all filters of a packet.
        let mut copies = 0;
        source.connect()?.retained(&[&marker, &marker], QoS::AtMostOnce, |_| {
            copies += 1;
            Ok(if copies == 2 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        let mut markers = 0;
        source.connect()?.retained(&[filter, &marker], QoS::AtMostOnce, |arrival| {
            markers += usize::from(matches!(&arrival, Arrival::Message(message) if message.topic == marker));
            self.add(arrival).map(ControlFlow::Continue)
        })?;
        // Without any copy, the marker was deleted meanwhile.
        Ok(copies > 0 && markers >= copies)
    }

    fn add(&mut self, arrival: Arrival<'_>) -> Result<()> {
        match arrival {
            Arrival::Message(message) if is_wanted(message.topic) => self.add_topic(message.topic)?,
            Arrival::Message(_) => {}
            Arrival::Unfit { topic, why } => {
                self.unfit_count += 1;
                if self.unfit.len() < UNFIT_NAMED_MAX {
                    self.unfit.push(format!("{topic:?} is not copied: {why}"));
                }
            }
        }
        Ok(())
    }

    fn add_topic(&mut self, topic: &str) -> Result<()> {
        let bytes = topic.len() + 1 + size_of::<&str>();
        ensure!(
            bytes <= self.room_bytes,
            "the topics take more than the limit of {IMPORT_TOPICS_BYTES_MAX} bytes, so nothing is copied; import in several runs, each \
             with its --filter"
        );
        self.room_bytes -= bytes;
        self.topics.extend([topic, "\0"]);
        Ok(())
    }
}

/// Whether a topic or a filter is outside of `$SYS`, where each broker describes itself.
pub(super) fn is_wanted(topic: &str) -> bool {
    !topic.is_empty() && topic.split('/').next() != Some("$SYS")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_are_listed_once_and_up_to_the_limit() {
        let mut listing = Listing::within(3 * (2 + size_of::<&str>()));
        ["b", "a", "b"].into_iter().try_for_each(|topic| listing.add_topic(topic)).unwrap();
        assert!(listing.add_topic("c").unwrap_err().to_string().contains("--filter"));
        assert_eq!(listing.topics(), ["a", "b"]);
    }
}
