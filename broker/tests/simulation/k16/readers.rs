//! Those for whom a backup has messages: how they subscribe in the first cluster, and read in the restored one.

use std::time::Duration;

use mqtt_model::message::QoS;
use tokio::time::timeout;

use crate::client::{Dial, Event, Receiver, Sender, connect};
use crate::history::{At, MessageId};
use crate::load::message_id;
use crate::{SETTLE_TIMEOUT, identity};

/// After so long without a packet, a client has everything.
const SILENCE: Duration = Duration::from_secs(1);
/// Messages that a reader leaves in flight.
const IN_FLIGHT: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A persistent session.
    Session,
    /// A persistent session that is the only member of a shared subscription.
    Member,
    /// A group of the message queue.
    Group,
}

#[derive(Clone, Debug)]
pub(super) struct Reader {
    pub kind: Kind,
    /// The client id, or the name of the group.
    pub name: String,
    pub filter: String,
    /// When it had subscribed.
    pub since: At,
    /// What it was sent and has not acknowledged, with the packet ids.
    pub in_flight: Vec<(u16, MessageId)>,
}

impl Reader {
    /// One that is there before the load starts.
    pub(super) fn new(kind: Kind, name: &str, filter: &str) -> Reader {
        Reader { kind, name: name.to_owned(), filter: filter.to_owned(), since: At::ZERO, in_flight: Vec::new() }
    }

    /// Makes the session, and leaves.
    pub(super) async fn subscribe(&self, dial: &Dial, qos: QoS) {
        let (mut sender, mut receiver, _) = connect(dial, &identity(&self.name, true)).await.expect("a reader");
        sender.subscribe(1, qos, &[&self.subscription()]).await.expect("subscribed");
        assert!(receiver.next().await.is_ok_and(|answer| answer.grants()));
        sender.disconnect().await.expect("disconnected");
    }

    /// Takes the first messages, and leaves without acknowledging them.
    pub(super) async fn leave_in_flight(&mut self, dial: &Dial) {
        let (_sender, mut receiver, _) = connect(dial, &identity(&self.name, true)).await.expect("a reader");
        while self.in_flight.len() < IN_FLIGHT {
            let event = timeout(SETTLE_TIMEOUT, receiver.next()).await.expect("in time").expect("an event");
            let Event::Publish { packet_id, payload, .. } = event else { panic!("{event:?}") };
            self.in_flight.push((packet_id, message_id(&payload).expect("a message of the load")));
        }
    }

    /// Reads all that a restored cluster has for it. A session does not subscribe again.
    pub(super) async fn read(&self, dial: &Dial) -> Vec<MessageId> {
        let is_session = self.kind != Kind::Group;
        let (mut sender, receiver, present) = connect(dial, &identity(&self.name, is_session)).await.expect("a reader");
        assert_eq!(present, is_session, "whether {} has a session", self.name);
        if !is_session {
            sender.subscribe(1, QoS::AtLeastOnce, &[&self.subscription()]).await.expect("subscribed");
        }
        let received = receive_all(sender, receiver).await.into_iter();
        let received: Vec<_> =
            received.map(|(id, _, payload)| (id, message_id(&payload).expect("a message"))).collect();
        let first = &received[..self.in_flight.len().min(received.len())];
        assert_eq!(first, self.in_flight, "what was in flight to {} comes under the same packet ids", self.name);
        received.into_iter().map(|(_, message)| message).collect()
    }

    pub(super) fn subscription(&self) -> String {
        match self.kind {
            Kind::Session => self.filter.clone(),
            Kind::Member | Kind::Group => format!("$share/{}/{}", self.name, self.filter),
        }
    }
}

/// Acknowledges what comes until nothing does. Gives packet id, topic and payload of each message.
pub(super) async fn receive_all(mut sender: Sender, mut receiver: Receiver) -> Vec<(u16, String, Vec<u8>)> {
    let mut received = Vec::new();
    while let Ok(event) = timeout(SILENCE, receiver.next()).await {
        let answered = match event.expect("the connection lasts") {
            Event::Publish { qos, packet_id, topic, payload, .. } => {
                received.push((packet_id, topic, payload));
                match qos {
                    QoS::ExactlyOnce => sender.receive(packet_id).await,
                    _ => sender.acknowledge(packet_id).await,
                }
            }
            Event::PubRel { packet_id } => sender.complete(packet_id).await,
            granted if granted.grants() => Ok(()),
            other => panic!("{other:?}"),
        };
        answered.expect("the connection lasts");
    }
    received
}
