//! Clients that send as much as they can of what costs them little.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use mqtt_test_support::http::websocket_upgrade;

use crate::hostile::client::Client;
use crate::hostile::scene::*;
use crate::hostile::wire::*;

/// How long each flood lasts.
pub(crate) const FLOOD: Duration = Duration::from_secs(2);

/// Runs `client` in so many threads, with its number.
pub(crate) fn many(count: usize, client: impl Fn(usize) + Sync) {
    std::thread::scope(|scope| {
        let client = &client;
        (0..count).for_each(|number| _ = scope.spawn(move || client(number)));
    });
}

/// Sends the same again and again, and reads nothing.
fn flood(mut stream: &TcpStream, bytes: &[u8]) {
    stream.set_write_timeout(Some(Duration::from_millis(200))).unwrap();
    let begun = Instant::now();
    // The broker may stop reading, or end the connection.
    let mut at = 0;
    while begun.elapsed() < FLOOD {
        at = (at + stream.write(&bytes[at..]).unwrap_or(0)) % bytes.len();
    }
}

/// A WebSocket frame with a mask that changes nothing.
fn frame(first: u8, payload: &[u8]) -> Vec<u8> {
    let length = payload.len() as u16;
    let length =
        if length < 126 { vec![0x80 | length as u8] } else { [&[0x80 | 126][..], &length.to_be_bytes()].concat() };
    [&[first], &length[..], &[0; 4], payload].concat()
}

fn web_socket(address: SocketAddr, client_id: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).unwrap();
    let head = websocket_upgrade("mqtt", "");
    stream.write_all(head.as_bytes()).unwrap();
    let mut answer = [0; 12];
    stream.read_exact(&mut answer).unwrap();
    assert_eq!(&answer, b"HTTP/1.1 101");
    stream.write_all(&frame(0x82, &Connect::clean(V5, client_id).bytes())).unwrap();
    stream
}

#[test]
#[ignore = "e2e/soak floods"]
fn web_socket_frames_without_end_leave_time_for_others() {
    let brokers = Brokers::one("");
    let web = brokers.web.unwrap();
    let one_byte_each: Vec<u8> = publish(V5, 0x30, "nobody", 0, &[], "x".repeat(100))
        .iter()
        .flat_map(|byte| [frame(0x82, &[*byte]), frame(0x82, &[])].concat())
        .collect();
    let floods = [
        ("pings", frame(0x89, &[b'x'; 125]).repeat(400)),
        ("frames of a byte or none", one_byte_each.repeat(50)),
        // The first is no last frame, and no other ends the message.
        ("one message", frame(0x00, &PINGREQ.repeat(8_000))),
    ];
    for (what, bytes) in floods {
        println!("{what}");
        brokers.serve_others_during(|| {
            many(6, |number| {
                let mut stream = web_socket(web, &format!("hostile {number}"));
                if what == "one message" {
                    stream.write_all(&frame(0x02, &[])).unwrap();
                }
                flood(&stream, &bytes);
            });
        });
    }
}

#[test]
#[ignore = "e2e/soak floods"]
fn clients_that_go_on_sending_after_their_disconnection_leave_time_for_others() {
    let brokers = Brokers::one("");
    // The first packet is of a type that does not exist, and each byte has a frame of its own.
    let bytes = frame(0x82, &[0]).repeat(10_000);
    brokers.serve_others_during(|| {
        let begun = Instant::now();
        many(6, |number| {
            while begun.elapsed() < FLOOD {
                let mut stream = web_socket(brokers.web.unwrap(), &format!("hostile {number}"));
                while begun.elapsed() < FLOOD && stream.write_all(&bytes).is_ok() {}
            }
        });
    });
}

#[test]
#[ignore = "e2e/soak floods"]
fn packets_that_ask_for_little_leave_time_for_others() {
    let brokers = Brokers::one("");
    brokers.serve_others_during(|| {
        many(4, |number| {
            let mut stream = TcpStream::connect(brokers.addresses[0]).unwrap();
            stream.write_all(&Connect::clean(V5, &format!("hostile {number}")).bytes()).unwrap();
            flood(&stream, &PINGREQ.repeat(20_000));
        });
    });
}

#[test]
#[ignore = "e2e/soak floods"]
fn filters_that_come_and_go_leave_time_for_others_on_all_nodes() {
    let brokers = Brokers::three("");
    brokers.serve_others_during(|| {
        many(4, |number| {
            let mut client =
                connected(brokers.addresses[number % 3], &Connect::clean(V5, &format!("hostile {number}")));
            let filters: Vec<String> = (0..100).map(|filter| format!("churn/{number}/{filter}/+")).collect();
            let subscribed: Vec<(&str, u8)> = filters.iter().map(|filter| (filter.as_str(), 1)).collect();
            let filters: Vec<&str> = filters.iter().map(String::as_str).collect();
            let round = [subscribe(V5, 1, &[], &subscribed), unsubscribe(V5, 2, &filters)].concat().repeat(4);
            let begun = Instant::now();
            while begun.elapsed() < FLOOD {
                client.send(&round);
                (0..8).for_each(|_| assert!(matches!(client.next().first, 0x90 | 0xb0)));
            }
        });
    });
}

#[test]
#[ignore = "e2e/soak floods"]
fn queues_of_clients_that_acknowledge_nothing_leave_time_for_others() {
    let brokers = Brokers::one("replication: { shards: 4 }\nlimits: { stall_ms: 500 }");
    let address = brokers.addresses[0];
    let deaf: Vec<Client> = (0..150)
        .map(|number| {
            let connect = Connect::kept(V5, &format!("deaf {number}")).with(&two(RECEIVE_MAXIMUM, 1));
            let mut client = connected(address, &connect);
            assert_eq!(client.subscribe("much/#", 1), 1);
            client
        })
        .collect();
    brokers.serve_others_during(|| {
        many(4, |number| {
            let mut publisher = connected(address, &Connect::clean(V5, &format!("publisher {number}")));
            let packets: Vec<u8> =
                (1..=100).flat_map(|id| publish(V5, 0x32, "much/x", id, &[], "x".repeat(200))).collect();
            let begun = Instant::now();
            while begun.elapsed() < FLOOD {
                publisher.send(&packets);
                (1..=100).for_each(|id| assert_eq!(publisher.answered(PUBACK, id), 0));
            }
        });
    });
    drop(deaf);
}
