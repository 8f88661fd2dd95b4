//! Bug reports about connections that are idle, end abruptly or send without a pause.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use mqtt_test_support::http::websocket_upgrade;
use mqtt_test_support::timing::bound;

use crate::reports::broker::{Broker, PATIENCE, free_address};
use crate::reports::client::connected;
use crate::reports::connecting::start;
use crate::reports::wire::*;

fn dial(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream
}

fn read_through(stream: &mut TcpStream, end: &[u8]) {
    let (mut read, mut byte) = (Vec::new(), [0]);
    while !read.ends_with(end) {
        stream.read_exact(&mut byte).unwrap();
        read.push(byte[0]);
    }
}

/// Closes with RST instead of FIN.
fn reset(stream: TcpStream) {
    socket2::SockRef::from(&stream).set_linger(Some(Duration::ZERO)).unwrap();
}

fn start_with_websocket() -> (Broker, SocketAddr) {
    let address = free_address();
    (Broker::start(tempfile::tempdir().unwrap(), &format!("listeners: [{{ url: \"ws://{address}\" }}]")), address)
}

/// A WebSocket on which nothing was sent.
fn websocket(address: SocketAddr) -> TcpStream {
    let head = websocket_upgrade("mqtt", "");
    let mut stream = dial(address);
    stream.write_all(head.as_bytes()).unwrap();
    read_through(&mut stream, b"\r\n\r\n");
    stream
}

/// A short binary frame, masked with zeros.
pub(crate) fn frame(payload: &[u8]) -> Vec<u8> {
    [&[0x82, 0x80 | payload.len() as u8, 0, 0, 0, 0][..], payload].concat()
}

/// A WebSocket whose CONNECT of MQTT 3.1.1 was accepted.
pub(crate) fn connected_websocket(address: SocketAddr, connect: &Connect) -> TcpStream {
    let mut stream = websocket(address);
    stream.write_all(&frame(&connect.bytes())).unwrap();
    read_through(&mut stream, &[0x20, 2, 0, 0]);
    stream
}

/// eclipse-mosquitto/mosquitto#74: idle WebSocket clients are never disconnected.
#[test]
#[ignore = "e2e/test processes"]
fn keep_alive_ends_an_idle_websocket() {
    let (_broker, address) = start_with_websocket();
    let begun = Instant::now();
    let mut stream = connected_websocket(address, &Connect { keep_alive: 1, ..Connect::clean(V3, "idle") });
    let accepted = Instant::now();
    stream.read_to_end(&mut Vec::new()).expect("the connection is closed");
    // The keep-alive allows 1.5 seconds; the connect timeout would take 10.
    assert!(accepted.elapsed() < bound(3_000, 8_000), "closed after {:?}", accepted.elapsed());
    assert!(begun.elapsed() >= Duration::from_secs(1), "closed after {:?}", begun.elapsed());
}

/// nanomq/nanomq#2099: the WebSocket listener stops answering after clients have vanished.
#[test]
#[ignore = "e2e/test processes"]
fn silent_websockets_keep_no_new_client_out() {
    let (_broker, address) = start_with_websocket();
    let _silent: Vec<TcpStream> = (0..150).flat_map(|_| [dial(address), websocket(address)]).collect();
    let mut stream = connected_websocket(address, &Connect::clean(V3, "new"));
    stream.write_all(&frame(PINGREQ)).unwrap();
    read_through(&mut stream, PINGRESP);
}

/// eclipse-mosquitto/mosquitto#2807: one core stays busy after a client has gone.
#[test]
#[ignore = "e2e/test processes"]
fn connections_that_have_ended_use_no_processor_time() {
    let (broker, address) = start("");
    let mut watcher = connected(address, &Connect::clean(V5, "watcher"));
    assert_eq!(watcher.subscribe("will", 0), 0);
    let mut half_closed = Vec::new();
    for ending in ["fin", "rst", "half fin", "half rst"] {
        let mut stream = dial(address);
        stream.write_all(&Connect::clean(V3, ending).will("will", ending).bytes()).unwrap();
        read_through(&mut stream, &[0x20, 2, 0, 0]);
        if ending.starts_with("half") {
            stream.shutdown(Shutdown::Write).unwrap();
        }
        match ending {
            "fin" => drop(stream),
            "half fin" => half_closed.push(stream),
            _ => reset(stream),
        }
        watcher.gets(ending);
    }
    // A thread that spins is always runnable, however busy the machine is.
    let all_threads_sleep = || {
        std::fs::read_dir(format!("/proc/{}/task", broker.process_id())).unwrap().all(|thread| {
            let status = std::fs::read_to_string(thread.unwrap().path().join("status")).unwrap_or_default();
            status.contains("State:\tS")
        })
    };
    broker.until("all threads sleep", all_threads_sleep);
}

/// rabbitmq/rabbitmq-mqtt#36, apache/bifromq#167: the health checks of a load balancer fill the log.
#[test]
#[ignore = "e2e/test processes"]
fn connections_that_send_nothing_are_not_logged() {
    let (broker, address) = start("");
    for _ in 0..25 {
        reset(dial(address));
        let mut check = dial(address);
        check.shutdown(Shutdown::Write).unwrap();
        check.read_to_end(&mut Vec::new()).unwrap();
    }
    let _last = connected(address, &Connect::clean(V5, "last"));
    let log = || std::fs::read_to_string(broker.path("log")).unwrap();
    broker.until("the last client is logged", || log().contains("client connected"));
    assert_eq!(
        log().lines().filter(|line| line.contains("address=127.0.0.1") && !line.contains("listening")).count(),
        1
    );
}

/// eclipse-mosquitto/mosquitto#282: two clients that write fast disconnect each other.
#[test]
#[ignore = "e2e/test processes"]
fn two_clients_that_publish_to_each_other_in_bursts_stay_connected() {
    let (_broker, address) = start("");
    let [a, b] = ["a", "b"].map(|name| {
        let mut client = connected(address, &Connect::clean(V5, name));
        assert_eq!(client.subscribe(name, 0), 0);
        client
    });
    std::thread::scope(|scope| {
        for (mut client, other) in [(a, "b"), (b, "a")] {
            scope.spawn(move || {
                for burst in 0..40 {
                    let payloads = || (0..50).map(|number| format!("{burst}.{number}"));
                    client
                        .send(&payloads().flat_map(|text| publish(V5, 0x30, other, 0, &[], text)).collect::<Vec<_>>());
                    for payload in payloads() {
                        client.gets(&payload);
                    }
                }
                client.nothing();
            });
        }
    });
}
