//! What the clients of a ledger have recorded, and the comparison.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use tokio::time::Instant;

/// The comparison of the records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Balance {
    /// Messages that were published.
    pub sent: usize,
    /// Messages that were acknowledged.
    pub acknowledged: usize,
    /// Different messages that each subscriber has received.
    pub received: Vec<usize>,
    /// Acknowledged messages that a subscriber has not received, added up for all subscribers.
    pub lost: usize,
    /// Repetitions of messages, which QoS 1 allows.
    pub duplicates: u64,
    /// Messages that were repeated, however often.
    pub repeated: usize,
    /// Messages that arrived first after a later message of the same publisher.
    pub out_of_order: u64,
    /// Reconnects that found no session.
    pub sessions_lost: u64,
    /// Received messages that were never sent.
    pub foreign: u64,
    /// Number of reconnects and attempts.
    pub reconnects: u64,
    /// The longest time during which a publisher got no acknowledgement.
    pub longest_pause: Duration,
}

/// A message: its publisher, and its number there. Its text is the payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MessageId {
    pub publisher: u32,
    pub number: u64,
}

/// The records of all clients.
#[derive(Default)]
pub(crate) struct Records {
    sent: BTreeSet<MessageId>,
    acknowledged: BTreeSet<MessageId>,
    /// When each publisher had its last acknowledgement.
    acknowledged_at: BTreeMap<u32, Instant>,
    longest_pause: Duration,
    subscribers: Vec<Received>,
    out_of_order: u64,
    foreign: u64,
    reconnects: u64,
    pub sessions_lost: u64,
    pub last_error: Option<String>,
    /// Gets the client id and the text of each error.
    pub tell: Option<fn(&str, &str)>,
}

/// The record of a subscriber.
#[derive(Clone, Default)]
struct Received {
    is_subscribed: bool,
    /// How often each message has arrived.
    times: BTreeMap<MessageId, u64>,
    /// The highest number of each publisher.
    newest: BTreeMap<u32, u64>,
}

impl Balance {
    /// Whether the contract of QoS 1 was kept: every acknowledged message was received, in order, and no session was lost.
    pub fn kept(&self) -> bool {
        self.lost == 0 && self.out_of_order == 0 && self.sessions_lost == 0 && self.foreign == 0
    }
}

impl fmt::Display for Balance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let received = self.received.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ");
        write!(
            f,
            "acknowledged {}, received {received}, lost {}; {} duplicates, {} out of order, {} sessions lost, \
             {} reconnections, longest pause {:.1} s",
            self.acknowledged,
            self.lost,
            self.duplicates,
            self.out_of_order,
            self.sessions_lost,
            self.reconnects,
            self.longest_pause.as_secs_f64()
        )
    }
}

impl MessageId {
    pub(crate) fn parse(payload: &[u8]) -> Option<MessageId> {
        let (publisher, number) = str::from_utf8(payload).ok()?.split_once(':')?;
        Some(MessageId { publisher: publisher.parse().ok()?, number: number.parse().ok()? })
    }
}

impl fmt::Display for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.publisher, self.number)
    }
}

impl Records {
    pub(crate) fn new(subscribers: u32) -> Records {
        Records { subscribers: vec![Received::default(); subscribers as usize], ..Records::default() }
    }

    pub(crate) fn subscribed(&mut self, subscriber: u32) {
        self.subscribers[subscriber as usize].is_subscribed = true;
    }

    pub(crate) fn sent(&mut self, id: MessageId) {
        self.sent.insert(id);
    }

    pub(crate) fn acknowledge(&mut self, id: MessageId, now: Instant) {
        self.acknowledged.insert(id);
        if let Some(before) = self.acknowledged_at.insert(id.publisher, now) {
            self.longest_pause = self.longest_pause.max(now - before);
        }
    }

    /// `None` stands for a payload that is no message id.
    pub(crate) fn receive(&mut self, subscriber: u32, id: Option<MessageId>) {
        let Some(id) = id.filter(|id| self.sent.contains(id)) else {
            self.foreign += 1;
            return;
        };
        let received = &mut self.subscribers[subscriber as usize];
        let times = received.times.entry(id).or_default();
        *times += 1;
        let newest = received.newest.entry(id.publisher).or_default();
        self.out_of_order += u64::from(*times == 1 && id.number < *newest);
        *newest = id.number.max(*newest);
    }

    /// A client connects again because of this error.
    pub(crate) fn failed(&mut self, client_id: &str, error: String) {
        if let Some(tell) = self.tell {
            tell(client_id, &error);
        }
        self.reconnects += 1;
        self.last_error = Some(error);
    }

    pub(crate) fn have_all_subscribed(&self) -> bool {
        self.subscribers.iter().all(|received| received.is_subscribed)
    }

    /// Publishers that have had an acknowledgement.
    pub(crate) fn publishers_acknowledged(&self) -> usize {
        self.acknowledged_at.len()
    }

    pub(crate) fn acknowledged(&self) -> usize {
        self.acknowledged.len()
    }

    pub(crate) fn lost(&self) -> usize {
        let lost = |received: &Received| self.acknowledged.iter().filter(|id| !received.times.contains_key(id)).count();
        self.subscribers.iter().map(lost).sum()
    }

    pub(crate) fn balance(&self) -> Balance {
        let times = || self.subscribers.iter().flat_map(|received| received.times.values());
        Balance {
            sent: self.sent.len(),
            acknowledged: self.acknowledged.len(),
            received: self.subscribers.iter().map(|received| received.times.len()).collect(),
            lost: self.lost(),
            duplicates: times().map(|times| times - 1).sum(),
            repeated: times().filter(|times| **times > 1).count(),
            out_of_order: self.out_of_order,
            sessions_lost: self.sessions_lost,
            foreign: self.foreign,
            reconnects: self.reconnects,
            longest_pause: self.longest_pause,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The balance after these messages, which are given by their payloads.
    fn balance(sent: &str, acknowledged: &str, received: &[&str]) -> Balance {
        let ids = |text: &str| text.split_whitespace().map(|id| MessageId::parse(id.as_bytes())).collect::<Vec<_>>();
        let mut records = Records::new(received.len() as u32);
        ids(sent).into_iter().for_each(|id| records.sent(id.unwrap()));
        ids(acknowledged).into_iter().for_each(|id| records.acknowledge(id.unwrap(), Instant::now()));
        for (subscriber, text) in (0..).zip(received) {
            ids(text).into_iter().for_each(|id| records.receive(subscriber, id));
        }
        records.balance()
    }

    #[test]
    fn an_acknowledged_message_that_one_subscriber_lacks_is_lost() {
        let all = "0:0 0:1 0:2";
        let balance = balance(all, all, &[all, "0:0 0:2"]);
        assert_eq!((balance.acknowledged, balance.lost), (3, 1));
        assert_eq!(balance.received, [3, 2]);
        assert!(!balance.kept());
    }

    #[test]
    fn an_unacknowledged_message_may_arrive_or_not() {
        assert!(balance("0:0", "", &["", "0:0"]).kept());
    }

    #[test]
    fn receptions_are_told_apart() {
        let balance = balance("0:0 0:1 0:2 1:0", "", &["0:0 0:2 0:1 1:0 0:1 0:1 0:7 noise"]);
        assert_eq!(balance.received, [4]);
        assert_eq!((balance.duplicates, balance.repeated, balance.out_of_order, balance.foreign), (2, 1, 1, 2));
    }
}
