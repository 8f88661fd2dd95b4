//! A model of a broker that silently sends only some of its retained messages.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use mqtt_test_support::wire::*;

#[derive(Clone, Copy)]
pub(crate) enum Limit {
    /// A filter gets its first so many messages.
    PerFilter(usize),
    /// A filter with many messages gets none within half a second after another.
    Rate,
    /// Only wildcards get the message of this topic.
    NotByName(&'static str),
}

struct Model {
    topics: Vec<String>,
    limit: Limit,
    spent_until: Mutex<Instant>,
}

/// Serves these topics on loopback. Each payload is their number, so that one of them can be the count in `$SYS`.
pub(crate) fn serve(topics: impl Iterator<Item = String>, limit: Limit) -> SocketAddr {
    let model = Arc::new(Model { topics: topics.collect(), limit, spent_until: Mutex::new(Instant::now()) });
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for client in listener.incoming().take(50) {
            let model = model.clone();
            std::thread::spawn(move || model.answer(client?));
        }
    });
    address
}

impl Model {
    fn answer(&self, mut client: TcpStream) -> std::io::Result<()> {
        loop {
            match read_packet(&mut client)? {
                (0x10, _) => client.write_all(&packet(0x20, &[0; 3]))?,
                (0xc0, _) => client.write_all(PINGRESP)?,
                (0x82, body) => {
                    let (mut suback, mut rest, mut messages) = (body[..3].to_vec(), &body[3..], Vec::new());
                    while let [0, length, tail @ ..] = rest {
                        let (filter, tail) = tail.split_at(usize::from(*length));
                        for topic in self.sent(str::from_utf8(filter).unwrap()) {
                            messages.extend(publish(V5, 0x31, topic, 0, &[], self.topics.len().to_string()));
                        }
                        suback.push(0);
                        rest = &tail[1..];
                    }
                    client.write_all(&[packet(0x90, &suback), messages].concat())?;
                }
                _ => {}
            }
        }
    }

    fn sent(&self, filter: &str) -> Vec<&String> {
        let matches = |topic: &&String| match filter.strip_suffix('#') {
            Some(levels) => levels
                .split_terminator('/')
                .zip(topic.split('/'))
                .all(|(wanted, level)| wanted == "+" || wanted == level),
            None => *topic == filter,
        };
        let (mut topics, mut spent_until) =
            (self.topics.iter().filter(matches).collect::<Vec<_>>(), self.spent_until.lock().unwrap());
        match self.limit {
            Limit::PerFilter(count) => topics.truncate(count),
            Limit::Rate if topics.len() > 1 && Instant::now() < *spent_until => topics.clear(),
            Limit::Rate if topics.len() > 1 => *spent_until = Instant::now() + Duration::from_millis(500),
            Limit::NotByName(topic) if topic == filter => topics.clear(),
            Limit::Rate | Limit::NotByName(_) => {}
        }
        topics
    }
}

fn read_packet(stream: &mut TcpStream) -> std::io::Result<(u8, Vec<u8>)> {
    let (mut head, mut more) = ([0; 2], [0]);
    stream.read_exact(&mut head)?;
    // The packets of these tests have less than 16 KiB.
    if head[1] >= 0x80 {
        stream.read_exact(&mut more)?;
    }
    let mut body = vec![0; usize::from(head[1] & 0x7f) | usize::from(more[0]) << 7];
    stream.read_exact(&mut body).map(|()| (head[0], body))
}
