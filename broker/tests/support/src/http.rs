//! HTTP/1.1 without TLS, one request for each connection: a client, and the parts of a test's own server.

use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

pub struct Request {
    line: String,
    host: String,
    headers: String,
    body: Vec<u8>,
    timeout: Duration,
}

/// The default stands for no response.
#[derive(Debug, Default)]
pub struct Response {
    pub status: u16,
    pub body: String,
    /// The status line, the headers and the body.
    pub text: String,
}

impl Request {
    /// `line` is the method and the path, such as `GET /readyz`.
    pub fn new(line: &str) -> Request {
        let timeout = Duration::from_secs(60);
        Request { line: line.into(), host: "x".into(), headers: String::new(), body: Vec::new(), timeout }
    }

    pub fn host(self, host: &str) -> Request {
        Request { host: host.into(), ..self }
    }

    /// Adds a header, unless its value is empty.
    pub fn header(self, name: &str, value: &str) -> Request {
        Request { headers: self.headers + &header(name, value), ..self }
    }

    pub fn body(self, body: impl AsRef<[u8]>) -> Request {
        Request { body: body.as_ref().to_vec(), ..self }
    }

    /// Limits the connect, and each read and write.
    pub fn timeout(self, timeout: Duration) -> Request {
        Request { timeout, ..self }
    }

    pub fn send(self, address: SocketAddr) -> io::Result<Response> {
        let Request { line, host, headers, body, timeout } = self;
        let mut stream = TcpStream::connect_timeout(&address, timeout)?;
        stream.set_read_timeout(Some(timeout))?;
        stream.set_write_timeout(Some(timeout))?;
        let (length, mut bytes) = (body.len(), Vec::new());
        let head = format!("{line} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\ncontent-length: {length}\r\n");
        // A server that refuses a request may respond and reset the connection before it has read the body.
        let _ = stream.write_all(&[head.as_bytes(), headers.as_bytes(), b"\r\n", &body].concat());
        match stream.read_to_end(&mut bytes) {
            Err(error) if error.kind() != io::ErrorKind::ConnectionReset => Err(error),
            _ => Response::parse(&bytes).ok_or_else(|| io::Error::other("no HTTP response")),
        }
    }

    /// Sends the request without blocking the runtime.
    pub async fn send_async(self, address: SocketAddr) -> io::Result<Response> {
        tokio::task::spawn_blocking(move || self.send(address)).await?
    }
}

impl Response {
    /// The body as JSON, or null.
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.body).unwrap_or_default()
    }

    fn parse(bytes: &[u8]) -> Option<Response> {
        let text = String::from_utf8_lossy(bytes).into_owned();
        let (head, body) = text.split_once("\r\n\r\n")?;
        Some(Response { status: head.split(' ').nth(1)?.parse().ok()?, body: body.into(), text })
    }
}

/// Reads a request, and returns the lines of its head and its body; `None` if the connection ends first.
pub fn read_request(stream: impl Read) -> Option<(Vec<String>, Vec<u8>)> {
    let mut input = BufReader::new(stream);
    let head: Vec<String> = (&mut input).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.to_ascii_lowercase().strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    (!head.is_empty() && input.read_exact(&mut body).is_ok()).then_some((head, body))
}

/// Answers a request, unless its client has gone. Further header lines may follow the code and the reason in `status`.
pub fn respond(mut stream: impl Write, status: &str, body: impl AsRef<[u8]>) {
    let head = format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n", body.as_ref().len());
    let _ = stream.write_all(&[head.as_bytes(), body.as_ref()].concat()).and_then(|()| stream.flush());
}

/// The request that opens a WebSocket at `/mqtt`, with these subprotocols, if any, and further header lines.
pub fn websocket_upgrade(protocols: &str, headers: &str) -> String {
    format!(
        "GET /mqtt HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n\
         Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n{}{headers}\r\n",
        header("Sec-WebSocket-Protocol", protocols)
    )
}

fn header(name: &str, value: &str) -> String {
    if value.is_empty() { String::new() } else { format!("{name}: {value}\r\n") }
}
