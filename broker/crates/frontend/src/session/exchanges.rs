//! The client's open QoS 2 exchanges, as its connection knows them.
//!
//! For an ephemeral session, these are all exchanges. For a persistent one, its shard stores the packet ids, and this
//! is what arrived over this connection: the shard may know an id that is unknown here. The caller of
//! [`Exchanges::begin`] limits their number.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::hash::{BuildHasher as _, Hasher as _};

use mqtt_model::sparse::EmptyValue;

/// The exchanges, by packet id.
#[derive(Debug, Default)]
pub(crate) struct Exchanges {
    open: BTreeMap<u16, Phase>,
    /// Number of exchanges in `open` that started on this connection and whose PUBREC was sent.
    received: usize,
    /// Number of exchanges in `open` that are being released.
    releasing: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// PUBREC was not sent yet; there is a receipt for it.
    Storing(Digest),
    /// PUBREC was sent.
    Received(Digest),
    /// PUBREL has arrived and is being stored by the shard. `counted`: the exchange started on this connection.
    Releasing { counted: bool },
}

/// A hash of a message's topic and payload, which tells a retransmission from another message with the same packet id. It never
/// leaves the process, so it can be much cheaper than the checksum that a shard stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Digest(u32);

impl Digest {
    #[inline]
    pub(crate) fn of(topic: &str, payload: &[u8]) -> Digest {
        let mut hasher = foldhash::fast::FixedState::default().build_hasher();
        hasher.write(topic.as_bytes());
        hasher.write(payload);
        let hash = hasher.finish();
        Digest((hash ^ (hash >> 32)) as u32)
    }
}

/// How to treat a PUBLISH of QoS 2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExchangeStatus {
    /// As far as this connection knows, the message is new.
    New,
    /// The client has sent the message again before its PUBREC: the pending PUBREC answers both.
    Storing,
    /// The client has sent the message again after its PUBREC: send PUBREC again ([MQTT-4.3.3-10]).
    Received,
    /// The packet id is being released and must not be used before PUBCOMP ([MQTT-2.2.1-3]).
    Releasing,
    /// Another message with this packet id waits for its PUBREC, which the client would take for both.
    Conflicting,
}

impl EmptyValue for Exchanges {
    const EMPTY: &'static Self = &Exchanges { open: BTreeMap::new(), received: 0, releasing: 0 };
}

impl Exchanges {
    /// Number of open exchanges.
    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }

    /// Number of exchanges that count against the Receive Maximum in addition to the pending receipts.
    pub(crate) fn counted(&self) -> usize {
        self.received
    }

    /// Number of exchanges that wait for the shard to release them.
    pub(crate) fn releasing(&self) -> usize {
        self.releasing
    }

    /// How to treat a PUBLISH. Does not open an exchange, but ends one whose packet id the client uses for another message
    /// without a PUBREL.
    pub(crate) fn find(&mut self, packet_id: u16, digest: impl FnOnce() -> Digest) -> ExchangeStatus {
        match self.open.get(&packet_id).copied() {
            None => ExchangeStatus::New,
            Some(Phase::Storing(open)) => match open == digest() {
                true => ExchangeStatus::Storing,
                false => ExchangeStatus::Conflicting,
            },
            Some(Phase::Received(open)) if open == digest() => ExchangeStatus::Received,
            Some(Phase::Received(_)) => {
                self.release(packet_id);
                ExchangeStatus::New
            }
            Some(Phase::Releasing { .. }) => ExchangeStatus::Releasing,
        }
    }

    /// Opens an exchange.
    pub(crate) fn begin(&mut self, packet_id: u16, digest: Digest) {
        self.open.insert(packet_id, Phase::Storing(digest));
    }

    /// PUBREC is sent; with an error, this ends the exchange.
    pub(crate) fn receive(&mut self, packet_id: u16, refused: bool) {
        if let Some(phase) = self.open.get_mut(&packet_id)
            && let Phase::Storing(digest) = *phase
        {
            *phase = Phase::Received(digest);
            self.received += 1;
            if refused {
                self.release(packet_id);
            }
        }
    }

    /// Handles PUBREL in an ephemeral session: false if the packet id is unknown.
    pub(crate) fn release(&mut self, packet_id: u16) -> bool {
        match self.open.entry(packet_id) {
            Entry::Occupied(open) if matches!(open.get(), Phase::Received(_)) => {
                open.remove();
                self.received -= 1;
                true
            }
            _ => false,
        }
    }

    /// Handles PUBREL in a persistent session: false if the shard need not be asked, because it was already, or because
    /// PUBREC was not sent yet.
    pub(crate) fn begin_release(&mut self, packet_id: u16) -> bool {
        let before = self.open.get(&packet_id).copied();
        let counted = match before {
            None => false,
            Some(Phase::Received(_)) => true,
            Some(Phase::Storing(_) | Phase::Releasing { .. }) => return false,
        };
        self.open.insert(packet_id, Phase::Releasing { counted });
        self.releasing += 1;
        true
    }

    /// Whether an exchange that is being released has had its PUBREC on this connection.
    pub(crate) fn was_received_here(&self, packet_id: u16) -> bool {
        self.open.get(&packet_id) == Some(&Phase::Releasing { counted: true })
    }

    /// The shard has released the packet id, and PUBCOMP can be sent. False if it was not being released.
    pub(crate) fn end_release(&mut self, packet_id: u16) -> bool {
        let Some(&Phase::Releasing { counted }) = self.open.get(&packet_id) else { return false };
        self.open.remove(&packet_id);
        self.releasing -= 1;
        self.received -= usize::from(counted);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest() -> Digest {
        Digest::of("t", b"x")
    }

    #[test]
    fn another_message_with_the_packet_id_is_never_a_retransmission() {
        let other = || Digest::of("t", b"y");
        let mut exchanges = Exchanges::default();
        exchanges.begin(5, digest());
        assert_eq!(exchanges.find(5, other), ExchangeStatus::Conflicting);
        exchanges.receive(5, false);
        assert_eq!((exchanges.find(5, other), exchanges.counted(), exchanges.len()), (ExchangeStatus::New, 0, 0));
    }

    #[test]
    fn an_exchange_counts_from_publish_to_pubcomp() {
        let mut exchanges = Exchanges::default();
        assert_eq!(exchanges.find(5, digest), ExchangeStatus::New);
        exchanges.begin(5, digest());
        assert_eq!((exchanges.find(5, digest), exchanges.counted()), (ExchangeStatus::Storing, 0));
        assert!(!exchanges.release(5), "PUBREC has not left");
        exchanges.receive(5, false);
        exchanges.receive(5, false);
        assert_eq!((exchanges.find(5, digest), exchanges.counted()), (ExchangeStatus::Received, 1));
        assert!(exchanges.begin_release(5));
        assert!(!exchanges.begin_release(5), "asked already");
        assert_eq!(
            (exchanges.find(5, digest), exchanges.counted(), exchanges.releasing()),
            (ExchangeStatus::Releasing, 1, 1)
        );
        assert!(exchanges.end_release(5));
        assert!(!exchanges.end_release(5));
        assert_eq!((exchanges.len(), exchanges.counted(), exchanges.releasing()), (0, 0, 0));
    }

    #[test]
    fn what_an_earlier_connection_published_does_not_count() {
        let mut exchanges = Exchanges::default();
        assert!(exchanges.begin_release(9));
        assert_eq!((exchanges.counted(), exchanges.releasing()), (0, 1));
        assert!(exchanges.end_release(9));
        assert_eq!(exchanges.len(), 0);
    }

    #[test]
    fn a_refused_exchange_is_over() {
        let mut exchanges = Exchanges::default();
        exchanges.begin(5, digest());
        exchanges.receive(5, true);
        assert_eq!((exchanges.find(5, digest), exchanges.counted()), (ExchangeStatus::New, 0));
        assert!(!exchanges.release(5));
    }
}
