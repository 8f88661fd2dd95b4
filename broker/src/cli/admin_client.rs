//! Asks a running broker by its admin API, for the commands that people type.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs as _};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use mqtt_runtime::bounded_file;
use serde_json::Value;

use crate::cli::{AdminAccess, Run};
use crate::config::Config;
use crate::limits::{LARGEST_PACKET_BYTES, VALUE_FILE_BYTES_MAX};
use crate::terminal::printable;

/// Longer than the broker takes for an answer.
const PATIENCE: Duration = Duration::from_secs(15);
/// An answer has at most so many bytes.
const ANSWER_BYTES_MAX: u64 = 16 << 20;
/// A page of messages may end with the largest one, whose escapes can double it.
const MESSAGES_BYTES_MAX: u64 = ANSWER_BYTES_MAX + 2 * LARGEST_PACKET_BYTES as u64;

/// An error response of a broker.
#[derive(Debug, thiserror::Error)]
#[error("{what}")]
pub(super) struct Refusal {
    /// The same request may succeed later.
    pub is_temporary: bool,
    pub what: String,
}

/// Where to ask.
#[derive(Clone)]
pub(crate) struct AdminClient {
    pub address: SocketAddr,
    token_file: Option<PathBuf>,
}

impl AdminClient {
    /// The broker of the configuration, or all at the addresses that were given instead.
    pub(crate) fn all(access: &AdminAccess) -> Result<Vec<AdminClient>> {
        let run = Run::beside_broker(access.config.clone())?;
        // The variable of --admin is also that of a broker's own address, which is no URL.
        let listen = run.admin.as_deref().map(|name| host_and_port(name).to_owned());
        let admin = Config::load(&Run { admin: listen, ..run })?.admin;
        let mut addresses = Vec::new();
        for name in &access.admin {
            let wrong = || format!("--admin {name}: give HOST:PORT or http://HOST:PORT");
            ensure!(!host_and_port(name).contains('/'), wrong());
            addresses.extend(host_and_port(name).to_socket_addrs().with_context(wrong)?);
        }
        if addresses.is_empty() {
            let admin = admin.as_ref().context("the configuration has no admin.listen: give --config or --admin")?;
            addresses.push(admin.listen);
        }
        addresses.sort();
        addresses.dedup();
        let token_file = access.token_file.clone().or(admin.and_then(|admin| admin.token_file));
        Ok(addresses
            .into_iter()
            .map(|address| AdminClient { address: own(address), token_file: token_file.clone() })
            .collect())
    }

    /// Sends a request with this body, which may be null.
    pub(crate) fn ask(&self, method: &str, path: &str, body: &Value) -> Result<Value> {
        self.json(&self.text(method, path, body)?)
    }

    /// Asks for a page of the messages of a queue.
    pub(crate) fn read_messages(&self, path: &str) -> Result<Value> {
        self.json(&self.exchange("GET", path, &Value::Null, MESSAGES_BYTES_MAX)?)
    }

    fn json(&self, text: &str) -> Result<Value> {
        match text {
            "" => Ok(Value::Null),
            text => serde_json::from_str(text).with_context(|| {
                format!("the answer of {} is not that of an admin API; check the address", self.address)
            }),
        }
    }

    /// Sends a request whose answer is no JSON.
    pub(crate) fn text(&self, method: &str, path: &str, body: &Value) -> Result<String> {
        self.exchange(method, path, body, ANSWER_BYTES_MAX)
    }

    /// Posts bytes, and returns those of the answer.
    pub(crate) fn post_bytes(&self, path: &str, body: &[u8]) -> Result<Vec<u8>> {
        self.exchange_bytes("POST", path, body, MESSAGES_BYTES_MAX)
    }

    fn exchange(&self, method: &str, path: &str, body: &Value, bytes_max: u64) -> Result<String> {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let answer = self.exchange_bytes(method, path, body.as_bytes(), bytes_max)?;
        String::from_utf8(answer).with_context(|| format!("the answer of {} is no text", self.address))
    }

    fn exchange_bytes(&self, method: &str, path: &str, body: &[u8], bytes_max: u64) -> Result<Vec<u8>> {
        let address = self.address;
        let authorization = match &self.token_file {
            None => String::new(),
            Some(path) => {
                let token = bounded_file::read_to_string(path, VALUE_FILE_BYTES_MAX)
                    .with_context(|| path.display().to_string())?;
                format!("authorization: Bearer {}\r\n", token.trim())
            }
        };
        let mut stream = TcpStream::connect_timeout(&address, PATIENCE)
            .with_context(|| format!("no broker answers at {address}"))?;
        stream.set_read_timeout(Some(PATIENCE))?;
        stream.set_write_timeout(Some(PATIENCE))?;
        let length = body.len();
        let head = format!(
            "{method} {path} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\ncontent-length: {length}\r\n{authorization}\r\n"
        );
        let sent = stream.write_all(&[head.as_bytes(), body].concat());
        let mut answer = Vec::new();
        let read = stream.take(bytes_max + 1).read_to_end(&mut answer);
        // A broker that refuses a request does not read its body, and its answer says more than the reset connection.
        if !matches!(answer.get(..10), Some(b"HTTP/1.1 4" | b"HTTP/1.1 5")) {
            sent.and(read).with_context(|| format!("no answer from {address}"))?;
        }
        ensure!(
            answer.len() as u64 <= bytes_max,
            "the answer of {address} is larger than the limit of {bytes_max} bytes; check the address, or ask for less"
        );
        let head_bytes = answer.windows(4).position(|bytes| bytes == b"\r\n\r\n");
        let body = answer
            .split_off(head_bytes.with_context(|| format!("the answer of {address} is cut short, or no HTTP"))? + 4);
        let head = String::from_utf8_lossy(answer.trim_ascii_end());
        let code = head.split(' ').nth(1).unwrap_or_default();
        if !code.starts_with('2') {
            let error = serde_json::from_slice::<Value>(&body).unwrap_or_default();
            let what = match (code, &self.token_file) {
                ("401", None) => format!(
                    "the broker at {address} needs the token of its admin.token_file; give --token-file, or its configuration with --config"
                ),
                ("401", Some(file)) => format!(
                    "the token in {} is wrong for the broker at {address}; give --token-file with that of its admin.token_file",
                    file.display()
                ),
                _ => printable(error["error"].as_str().or(head.lines().next()).unwrap_or_default()),
            };
            return Err(Refusal { is_temporary: code.starts_with('5'), what }.into());
        }
        ensure!(!body.is_empty() || method != "GET", "the answer is empty");
        Ok(body)
    }
}

/// The address in a URL, or the address itself.
fn host_and_port(name: &str) -> &str {
    name.strip_prefix("http://").map_or(name, |rest| rest.trim_end_matches('/'))
}

/// An address of this machine for one that stands for all of its addresses.
fn own(mut address: SocketAddr) -> SocketAddr {
    if address.ip().is_unspecified() {
        address.set_ip(match address.is_ipv4() {
            true => [127, 0, 0, 1].into(),
            false => std::net::Ipv6Addr::LOCALHOST.into(),
        });
    }
    address
}
