//! Retained messages that a session has subscribed to and that are being sent.
//!
//! The session reads one filter after the other, and the next messages only when the last ones were sent, so a slow
//! client needs no memory. If a topic changes meanwhile, the client gets the new message when it is published, and not
//! the older retained one after it.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use mqtt_model::identity::ConnectionId;
use mqtt_model::message::{Message, QoS, Subscription, SubscriptionOptions};
use mqtt_model::trie::levels::matches;
use mqtt_shard::bus::ToCluster;
use mqtt_shard::{NewerTopics, RetainedPosition};

use super::postponed::Postponed;
use super::read_ahead::ReadAhead;
use crate::limits::RETAINED_FILTERS_COMPARED_MAX;

/// The pending reads of a session.
#[derive(Debug, Default)]
pub(crate) struct RetainedReads {
    /// The reads by number; the first is in progress.
    due: BTreeMap<u64, RetainedRead>,
    /// The number of the read of each filter: a session may have thousands.
    numbers: HashMap<Arc<str>, u64>,
    last: u64,
    /// Topics for which a newer message was sent.
    newer: NewerTopics,
    /// Messages that wait for room on the way to the session's shard.
    pub page: Option<Page>,
    /// Size of the messages that were last sent there.
    pub page_bytes: usize,
    /// The requests for the next filters, and their answers.
    pub ahead: ReadAhead,
    /// Live messages that wait for the retained ones.
    pub postponed: Postponed,
    /// The number of the read that the client's next packet waits for.
    awaited: Option<u64>,
    /// The tick from which no packet waits; `None` if none has waited since the last SUBSCRIBE.
    awaited_until: Option<u32>,
    /// The requests whose SUBACKs wait for these reads, instead of the other way round.
    pub repetition: Option<Repetition>,
}

/// SUBSCRIBE packets that change no subscription. The shard need not hear of them if they find no retained message.
#[derive(Debug)]
pub(crate) struct Repetition {
    /// The token of each, with its subscriptions.
    pub requests: Vec<(u32, Vec<Subscription>)>,
    /// Their reads, as they are repeated after SUBACK if there are messages.
    pub reads: Vec<RetainedRead>,
    /// The shard still waits for the end of earlier reads, which these may have replaced.
    pub is_awaited_by_shard: bool,
    /// The tick at which the requests are stored after all.
    pub until: u32,
}

/// The answer to a request for retained messages.
#[derive(Debug)]
pub(crate) struct Page {
    /// Token of the request that has brought them.
    pub token: u32,
    pub messages: Vec<Message>,
    /// Where to continue; `None` after the last message.
    pub next: Option<RetainedPosition>,
}

impl Page {
    /// Size of the messages.
    pub(crate) fn bytes(&self) -> usize {
        self.messages.iter().map(Message::size).sum()
    }
}

/// A read of the retained messages of one subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RetainedRead {
    /// The filter of the subscription.
    pub filter: Arc<str>,
    /// The options of the subscription.
    pub options: SubscriptionOptions,
    /// Where to continue.
    pub place: RetainedPosition,
    /// Token of the SUBACK that must be sent first.
    pub after: Option<u32>,
    /// Token of the pending request.
    pub asked: Option<u32>,
}

impl RetainedReads {
    /// Adds a read; it replaces one with the same filter.
    pub(crate) fn push(&mut self, reading: RetainedRead) {
        self.remove(&reading.filter);
        self.last += 1;
        self.awaited_until = None;
        self.numbers.insert(reading.filter.clone(), self.last);
        self.due.insert(self.last, reading);
    }

    /// Removes the read of a filter.
    pub(crate) fn remove(&mut self, filter: &str) {
        if let Some(number) = self.numbers.remove(filter) {
            self.due.remove(&number);
        }
    }

    /// The reads that wait for the SUBACK with this token.
    pub(crate) fn after(&self, token: u32) -> impl Iterator<Item = &RetainedRead> {
        self.due.values().filter(move |reading| reading.after == Some(token))
    }

    /// The SUBACK with this token was sent.
    pub(crate) fn subscribed(&mut self, token: u32) {
        for reading in self.due.values_mut().filter(|reading| reading.after == Some(token)) {
            reading.after = None;
        }
    }

    fn first(&mut self) -> Option<&mut RetainedRead> {
        self.due.first_entry().map(|first| first.into_mut())
    }

    /// The next request, unless one is pending or the SUBACK was not sent yet. `token` numbers requests.
    pub(crate) fn next_request(
        &mut self,
        connection: ConnectionId,
        mut token: impl FnMut() -> u32,
    ) -> Option<ToCluster> {
        let (number, first) = self.due.first_key_value()?;
        if first.after.is_some() || first.asked.is_some() || self.ahead.is_asked(*number) {
            return None;
        }
        let is_topic = |reading: &RetainedRead| {
            reading.after.is_none()
                && reading.place == RetainedPosition::default()
                && !reading.filter.contains(['+', '#'])
        };
        let next = self.due.iter().take(self.ahead.end_round()).take_while(|(_, reading)| is_topic(reading));
        if next.clone().nth(1).is_some() {
            let ask = |(number, reading): (&u64, &RetainedRead)| {
                let token = token();
                self.ahead.ask(token, *number);
                (token, reading.filter.clone())
            };
            return Some(ToCluster::ReadRetainedTopics { connection, topics: next.map(ask).collect() });
        }
        let (first, token) = (self.first()?, token());
        first.asked = Some(token);
        Some(ToCluster::ReadRetained { connection, token, filter: first.filter.clone(), place: first.place.clone() })
    }

    /// The answer for the first read, if it was read ahead.
    pub(crate) fn take_read_ahead(&mut self) -> Option<Page> {
        let mut first = self.due.first_entry()?;
        let page = self.ahead.take(*first.key())?;
        first.get_mut().asked = Some(page.token);
        Some(page)
    }

    /// The read whose request had this token.
    pub(crate) fn asked(&mut self, token: u32) -> Option<&mut RetainedRead> {
        self.first().filter(|reading| reading.asked == Some(token))
    }

    /// The request with this token was answered: everything before `place` was sent; `None` if that was all.
    pub(crate) fn advance(&mut self, token: u32, place: Option<RetainedPosition>) {
        let Some(reading) = self.asked(token) else { return };
        reading.asked = None;
        match place {
            Some(place) => reading.place = place,
            None => {
                let filter = reading.filter.clone();
                self.remove(&filter);
                self.postponed.has_read(filter);
            }
        }
    }

    /// Makes a PUBLISH wait if it would replace a retained message that is still to be read, for at most so many ticks. Returns the
    /// tick at which the wait ends.
    pub(crate) fn hold_publish(&mut self, topic: &str, now: u32, ticks: u32) -> Option<u32> {
        let (_, (number, _)) = self.due.iter().rev().enumerate().find(|(compared, (_, reading))| {
            *compared == RETAINED_FILTERS_COMPARED_MAX || matches(reading.filter.as_bytes(), topic.as_bytes())
        })?;
        self.hold(*number, now, ticks)
    }

    /// The same for the end of the connection, which waits for the messages that a session keeps.
    pub(crate) fn hold_end(&mut self, now: u32, ticks: u32) -> Option<u32> {
        let (number, _) = self.due.iter().rfind(|(_, reading)| reading.options.qos > QoS::AtMostOnce)?;
        self.hold(*number, now, ticks)
    }

    fn hold(&mut self, number: u64, now: u32, ticks: u32) -> Option<u32> {
        if self.awaited_until.is_some_and(|until| until <= now) {
            return None;
        }
        self.awaited = Some(number);
        self.awaited_until = Some(self.awaited_until.unwrap_or(u32::MAX).min(now + ticks));
        self.awaited_until
    }

    /// The tick until which a packet waits; `None` if none does any longer.
    pub(crate) fn holds_until(&self, now: u32) -> Option<u32> {
        self.awaited.filter(|number| self.due.contains_key(number)).and(self.awaited_until).filter(|until| *until > now)
    }

    /// No packet waits for the reads so far.
    pub(crate) fn release_packets(&mut self) {
        self.awaited_until = Some(0);
    }

    /// Whether a read has not ended.
    pub(crate) fn is_reading(&self) -> bool {
        !self.due.is_empty()
    }

    /// Whether there are no reads, and nothing waits for them.
    pub(crate) fn is_empty(&self) -> bool {
        self.due.is_empty() && self.postponed.is_empty()
    }

    /// Notes a live message for the client, published with or without RETAIN. True if it must wait for retained ones.
    pub(crate) fn note_live(&mut self, topic: &str, retain: bool) -> bool {
        if retain {
            self.newer.insert(topic);
        }
        self.postponed.applies_to(topic)
    }

    /// Whether a newer message of this topic was sent.
    pub(crate) fn is_superseded(&self, topic: &str) -> bool {
        self.newer.contains(topic)
    }
}

#[cfg(test)]
mod tests {
    use mqtt_model::identity::ShardId;

    use super::*;

    fn reading(filter: &str, after: Option<u32>) -> RetainedRead {
        let options = SubscriptionOptions::default();
        RetainedRead { filter: filter.into(), options, place: RetainedPosition::default(), after, asked: None }
    }

    /// The tokens and filters of the next request.
    fn next(retained_reads: &mut RetainedReads, first_token: u32) -> Vec<(u32, String)> {
        let mut tokens = first_token..;
        match retained_reads.next_request(ConnectionId::default(), || tokens.next().unwrap()) {
            None => Vec::new(),
            Some(ToCluster::ReadRetained { token, filter, .. }) => vec![(token, filter.to_string())],
            Some(ToCluster::ReadRetainedTopics { topics, .. }) => {
                topics.into_iter().map(|(token, topic)| (token, topic.to_string())).collect()
            }
            Some(other) => panic!("{other:?}"),
        }
    }

    #[test]
    fn one_filter_is_read_after_another_and_none_before_its_suback() {
        let mut retained_reads = RetainedReads::default();
        retained_reads.push(reading("a/#", Some(1)));
        retained_reads.push(reading("b", None));
        assert_eq!(next(&mut retained_reads, 5), []);
        retained_reads.subscribed(1);
        assert_eq!(next(&mut retained_reads, 5), [(5, "a/#".into())]);
        assert_eq!(next(&mut retained_reads, 6), [], "one question at a time");
        let place = RetainedPosition { shard: ShardId(3), after: None };
        retained_reads.advance(4, None);
        retained_reads.advance(5, Some(place.clone()));
        assert_eq!(next(&mut retained_reads, 6), [(6, "a/#".into())]);
        assert_eq!(retained_reads.asked(6).unwrap().place, place);
        retained_reads.advance(6, None);
        assert_eq!(next(&mut retained_reads, 7), [(7, "b".into())]);
        retained_reads.remove("b");
        assert!(retained_reads.is_empty());
    }

    #[test]
    fn the_end_of_a_connection_does_not_inherit_the_longer_wait_of_a_publish() {
        let mut retained_reads = RetainedReads::default();
        let options = SubscriptionOptions { qos: QoS::AtLeastOnce, ..Default::default() };
        retained_reads.push(RetainedRead { options, ..reading("a", None) });
        assert_eq!(retained_reads.hold_publish("a", 1, 25), Some(26));
        assert_eq!([2, 3, 5].map(|now| retained_reads.hold_end(now, 3)), [Some(5), Some(5), None]);
    }

    #[test]
    fn topics_are_read_at_once_up_to_a_wildcard_or_an_unsent_suback_and_taken_in_order() {
        for last in [reading("c/+", None), reading("c", Some(9))] {
            let mut retained_reads = RetainedReads::default();
            [reading("a", None), reading("b", None), last].into_iter().for_each(|read| retained_reads.push(read));
            assert_eq!(next(&mut retained_reads, 1), [(1, "a".into()), (2, "b".into())]);
            let page = |token| Page { token, messages: Vec::new(), next: None };
            assert!(retained_reads.ahead.answered(page(2)).is_none());
            assert!(retained_reads.take_read_ahead().is_none() && next(&mut retained_reads, 3).is_empty());
            assert!(retained_reads.ahead.answered(page(1)).is_none());
            for token in [1, 2] {
                assert_eq!(retained_reads.take_read_ahead().unwrap().token, token);
                retained_reads.advance(token, None);
            }
        }
    }
}
