//! Those who reach a port and never log in.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::{ClientConfig, ClientConnection, RootCertStore};
use socket2::{Domain, Socket, Type};

use crate::hostile::floods::{FLOOD, many};
use crate::hostile::scene::*;

/// A connection from another address than that of the bystanders. When it is dropped, it is gone at once and leaves no port in use.
fn from_elsewhere(address: SocketAddr, number: usize) -> TcpStream {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.set_linger(Some(Duration::ZERO)).unwrap();
    socket.set_recv_buffer_size(1024).unwrap();
    socket.bind(&SocketAddr::from((Ipv4Addr::new(127, 0, 0, 2 + number as u8), 0)).into()).unwrap();
    socket.connect(&address.into()).unwrap();
    socket.into()
}

/// The first message of a TLS client.
fn hello() -> Vec<u8> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let config = builder.with_root_certificates(RootCertStore::empty()).with_no_client_auth();
    let mut client = ClientConnection::new(Arc::new(config), "localhost".try_into().unwrap()).unwrap();
    let mut bytes = Vec::new();
    client.write_tls(&mut bytes).unwrap();
    bytes
}

#[test]
#[ignore = "e2e/soak floods"]
fn handshakes_without_end_leave_time_for_others() {
    let brokers = Brokers::one("");
    let (secure, balanced) = (brokers.secure.unwrap(), brokers.balanced.unwrap());
    let hello = hello();
    let almost_a_header = [b"PROXY TCP4 ".as_slice(), &[b' '; 95]].concat();
    for (what, address, bytes) in [("TLS", secure, &hello), ("PROXY", balanced, &almost_a_header)] {
        println!("{what}");
        brokers.serve_others_during(|| {
            many(4, |_| {
                let begun = Instant::now();
                while begun.elapsed() < FLOOD {
                    // The broker may end it first.
                    let _ = from_elsewhere(address, 0).write_all(bytes);
                }
            });
            // Somebody else begins a handshake when the flood may still be in the broker's queues. On a slow machine it may hold every
            // descriptor for a moment, and a client connects again then.
            let begun = Instant::now();
            let greet = || {
                let mut other = TcpStream::connect(secure)?;
                other.write_all(&hello)?;
                other.read_exact(&mut [0; 5])
            };
            while let Err(error) = greet() {
                assert!(begun.elapsed() < Duration::from_secs(3), "{error}");
                std::thread::sleep(Duration::from_millis(50));
            }
            assert!(begun.elapsed() < Duration::from_secs(3), "{:?}", begun.elapsed());
        });
    }
}

#[test]
#[ignore = "e2e/soak floods"]
fn who_stops_in_the_middle_of_a_handshake_takes_little_memory_and_is_let_go() {
    const COUNT: usize = 1_000;
    let brokers = Brokers::one("limits: { connect_ms: 4000 }");
    let (secure, balanced) = (brokers.secure.unwrap(), brokers.balanced.unwrap());
    let before = memory_bytes(&brokers.nodes[0]);
    // Both say that much more follows.
    let record = [&[0x16, 3, 1, 0x40, 0][..], &[1, 0, 0xf0, 0, 3, 3], &[b'x'; 0x4000 - 6]].concat();
    let hello = [record.as_slice(), &record, &record].concat();
    let header = [b"\r\n\r\n\0\r\nQUIT\n\x21\x11\x08\0".as_slice(), &[b'x'; 2000]].concat();
    let (strangers, after) = brokers.serve_others_during(|| {
        let mut strangers = Vec::new();
        for number in 0..COUNT {
            for (address, bytes) in [(secure, &hello), (balanced, &header)] {
                let mut stranger = from_elsewhere(address, number % 8);
                // What the broker does not read may not fit.
                stranger.set_write_timeout(Some(Duration::from_millis(1))).unwrap();
                let _ = stranger.write_all(bytes);
                strangers.push(stranger);
            }
        }
        // It has read what it wants to read.
        std::thread::sleep(Duration::from_millis(500));
        (strangers, memory_bytes(&brokers.nodes[0]))
    });
    let each = after.saturating_sub(before) / (2 * COUNT as u64);
    println!("{each} bytes for each");
    assert!(each < 20 << 10, "{each} bytes for each");
    for mut stranger in strangers {
        stranger.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        // It may be told why.
        let end = stranger.read_to_end(&mut Vec::new()).map_err(|error| error.kind());
        assert!(!matches!(end, Err(ErrorKind::WouldBlock | ErrorKind::TimedOut)), "it is let go");
    }
    brokers.memory_comes_back(&[before], 16 << 20);
}

#[test]
#[ignore = "e2e/soak floods"]
fn slow_requests_at_the_admin_port_keep_nobody_out() {
    let brokers = Brokers::one("");
    let (node, admin) = (&brokers.nodes[0], brokers.nodes[0].admin);
    let before = memory_bytes(node);
    let requests = [
        // One reads nothing, one says that a body follows, one goes on with it for ever.
        "GET /metrics HTTP/1.1\r\nhost: x\r\n\r\n",
        "POST /api/v1/config/check HTTP/1.1\r\nhost: x\r\ncontent-length: 60000\r\n\r\n",
        "POST /api/v1/config/check HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n1\r\nx\r\n",
    ];
    brokers.serve_others_during(|| {
        std::thread::scope(|scope| {
            scope.spawn(|| {
                many(8, |number| {
                    let (begun, mut open) = (Instant::now(), Vec::new());
                    while begun.elapsed() < FLOOD {
                        let mut slow = from_elsewhere(admin, number);
                        let _ = slow.write_all(requests[open.len() % requests.len()].as_bytes());
                        open.push(slow);
                        for slow in &mut open {
                            let _ = slow.write_all(b"1\r\nx\r\n");
                        }
                        std::thread::sleep(Duration::from_millis(10));
                    }
                });
            });
            let begun = Instant::now();
            while begun.elapsed() < FLOOD {
                for path in ["/healthz", "/readyz", "/metrics", "/api/v1/node"] {
                    let asked = Instant::now();
                    let answer = node.ask(&format!("GET {path}"));
                    assert!(answer.contains(" 200 "), "{path}: {answer}");
                    assert!(asked.elapsed() < Duration::from_secs(1), "{path}: {:?}", asked.elapsed());
                }
            }
        });
    });
    brokers.memory_comes_back(&[before], 16 << 20);
}
