//! Numbered messages for a persistent session that is away: published at QoS 1, and later expected whole, once and in order.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use crate::broker::PATIENCE;
use crate::client::{Client, Message, Received};
use crate::wire::*;

/// The publisher sends so many bytes, in at most so many messages, before it waits for their acknowledgements.
const WINDOW_BYTES: usize = 256 << 10;
const WINDOW_MESSAGES: usize = 500;
const DIGITS: usize = 8;

/// The messages of one topic, which is also the client id of their session.
pub struct Numbered {
    name: String,
    payload_bytes: usize,
    /// Those that were published more than once.
    again: BTreeSet<usize>,
}

/// Connects, and tells whether a session is present. A node refuses clients while it has no majority (K3), so this tries again.
pub fn connected(address: SocketAddr, connect: &Connect) -> (Client, bool) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let mut client = Client::dial(address, connect.version);
        client.send(&connect.bytes());
        match client.receive() {
            Some(answer) if answer.first == 0x20 && answer.body[1] == 0 => return (client, answer.body[0] == 1),
            refused => assert!(Instant::now() < deadline, "{refused:?}"),
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

impl Numbered {
    /// Makes the session, and leaves.
    pub fn subscribe(address: SocketAddr, name: &str, payload_bytes: usize) -> Numbered {
        let (mut client, _) = connected(address, &Connect::kept(V5, name));
        assert_eq!(client.subscribe(name, 1), 1);
        client.disconnect();
        Numbered { name: name.to_owned(), payload_bytes, again: BTreeSet::new() }
    }

    /// Publishes these messages, of which none may be refused. What is unanswered when a connection ends is sent again.
    #[track_caller]
    pub fn publish(&mut self, address: SocketAddr, mut numbers: Range<usize>) {
        let window = (WINDOW_BYTES / self.payload_bytes).clamp(1, WINDOW_MESSAGES);
        let connect = Connect::clean(V5, &format!("publisher of {}", self.name));
        let (mut client, mut progress) = (connected(address, &connect).0, Instant::now());
        while !numbers.is_empty() {
            let sent: Vec<(usize, u16)> = numbers.clone().take(window).map(|number| (number, client.fresh())).collect();
            let packets =
                sent.iter().map(|(number, id)| publish(V5, 0x32, &self.name, *id, &[], self.payload(*number)));
            client.try_send(&packets.collect::<Vec<_>>().concat());
            for (at, (number, id)) in sent.iter().enumerate() {
                let answer = client.receive();
                let Some(Received { first: PUBACK, body }) = &answer else {
                    assert!(progress.elapsed() < PATIENCE, "{}: {answer:?} instead of PUBACK {number}", self.name);
                    self.again.extend(sent[at..].iter().map(|(number, _)| number));
                    client = connected(address, &connect).0;
                    break;
                };
                assert_eq!((&body[..2], body.get(2).unwrap_or(&0)), (&id.to_be_bytes()[..], &0), "message {number}");
                (numbers.start, progress) = (number + 1, Instant::now());
            }
        }
    }

    /// How many messages were published more than once.
    pub fn repeated(&self) -> usize {
        self.again.len()
    }

    /// The session must get exactly these messages. One comes twice only if it was published twice or is marked as a duplicate.
    #[track_caller]
    pub fn receive(&self, address: SocketAddr, numbers: Range<usize>) {
        let end = numbers.end;
        let (mut client, present) = connected(address, &Connect::kept(V5, &self.name));
        assert!(present, "the session {}", self.name);
        let (mut got, mut progress): (Option<Range<usize>>, _) = (None, Instant::now());
        while got.as_ref().is_none_or(|got| got.end < end) {
            let Some(packet) = client.receive().filter(|packet| packet.first >> 4 == 3) else {
                assert!(progress.elapsed() < PATIENCE, "{} is disconnected again and again after {got:?}", self.name);
                client = connected(address, &Connect::kept(V5, &self.name)).0;
                continue;
            };
            let message = packet.message(V5);
            client.try_send(&answer(PUBACK, message.id));
            let number = self.number(&message);
            let got = got.get_or_insert(number..number);
            if number == got.end {
                (got.end, progress) = (number + 1, Instant::now());
            } else {
                let is_excused = message.dup() || self.again.contains(&number);
                assert!(got.contains(&number) && is_excused, "{} got {number} after {got:?}", self.name);
            }
        }
        for message in client.all().iter().map(|packet| packet.message(V5)) {
            assert!(self.again.contains(&self.number(&message)), "{} got {} too", self.name, self.number(&message));
            client.send(&answer(PUBACK, message.id));
        }
        client.disconnect();
        assert_eq!(got, Some(numbers), "the messages of {}", self.name);
    }

    fn payload(&self, number: usize) -> String {
        format!("{number:0DIGITS$}").repeat(self.payload_bytes / DIGITS)
    }

    fn number(&self, message: &Message) -> usize {
        let number = String::from_utf8_lossy(&message.payload[..DIGITS]).parse().unwrap();
        assert!(message.payload == self.payload(number).as_bytes(), "{}: message {number} has changed", self.name);
        number
    }
}
