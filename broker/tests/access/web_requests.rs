//! The HTTP request of a WebSocket, as client libraries and browsers send it.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use crate::access::broker::{Broker, PATIENCE, free_address};

const BEGIN: &str = "GET /mqtt HTTP/1.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n\
                     Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Protocol: mqtt\r\n";

fn start() -> (Broker, SocketAddr) {
    let address = free_address();
    let config = format!("listeners: [{{url: 'ws://{address}', origins: ['https://app.example']}}]");
    (Broker::start(tempfile::tempdir().unwrap(), &config), address)
}

/// The status of the answer to a request with these further headers.
fn status(address: SocketAddr, headers: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream.write_all(format!("{BEGIN}{headers}\r\n\r\n").as_bytes()).unwrap();
    let mut line = [0; 12];
    stream.read_exact(&mut line).unwrap();
    if !line.ends_with(b"101") {
        stream.read_to_end(&mut Vec::new()).expect("the connection is not reset");
    }
    String::from_utf8_lossy(&line[9..]).into_owned()
}

#[test]
#[ignore = "e2e/test processes"]
fn a_listener_on_loopback_without_logins_admits_only_the_pages_of_this_machine() {
    let [address, open] = [free_address(), free_address()];
    let config = format!("listeners: [{{url: 'ws://{address}'}}, {{url: 'ws://{open}', origins: ['*']}}]");
    let _broker = Broker::start(tempfile::tempdir().unwrap(), &config);
    for (host, origin, expected) in [
        ("localhost", "https://other.example", "403"),
        ("localhost", "null", "403"),
        // A name that was rebound to this machine.
        ("other.example", "http://other.example", "403"),
        ("localhost", "http://localhost:3000", "101"),
        ("127.0.0.1", "http://127.0.0.1:2883", "101"),
    ] {
        let headers = format!("Host: {host}\r\nOrigin: {origin}\r\nUser-Agent: Mozilla/5.0");
        assert_eq!([status(address, &headers), status(open, &headers)], [expected, "101"], "{origin}");
    }
    assert_eq!(status(address, "Host: localhost"), "101");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_library_may_name_the_broker_as_its_origin_and_a_browser_may_not() {
    let (_broker, address) = start();
    for (host, origin, more, expected) in [
        ("mqtt.example:8080", "http://mqtt.example:8080", "", "101"),
        ("mqtt.example", "https://MQTT.example:443", "", "101"),
        ("[::1]:8080", "https://[::1]:8080", "\r\nUser-Agent: sensor/1.0", "101"),
        ("mqtt.example:8080", "http://mqtt.example:8081", "", "403"),
        ("mqtt.example:8080", "http://mqtt.example", "", "403"),
        ("mqtt.example", "http://mqtt.example", "\r\nOrigin: http://other.example", "403"),
        // A page whose name was rebound to the broker.
        ("page.example:8080", "http://page.example:8080", "\r\nUser-Agent: Mozilla/5.0 (X11)", "403"),
        ("page.example:8080", "http://page.example:8080", "\r\nPragma: no-cache", "403"),
        ("page.example:8080", "http://page.example:8080", "\r\nSec-Fetch-Mode: websocket", "403"),
        ("mqtt.example", "https://app.example", "\r\nUser-Agent: Mozilla/5.0 (X11)", "101"),
    ] {
        let headers = format!("Host: {host}\r\nOrigin: {origin}{more}");
        assert_eq!(status(address, &headers), expected, "{headers}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_head_may_have_32_kib_and_a_longer_one_is_answered() {
    let (_broker, address) = start();
    let of = |bytes: usize| format!("Cookie: {}", "c".repeat(bytes - BEGIN.len() - "Cookie: \r\n\r\n".len()));
    for (bytes, expected) in [(32 << 10, "101"), ((32 << 10) + 1, "431"), (200 << 10, "431")] {
        assert_eq!(status(address, &of(bytes)), expected, "{bytes} bytes");
    }
    assert_eq!(status(address, &["Cookie: c"; 64].join("\r\n")), "431");
}
