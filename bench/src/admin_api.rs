//! Requests to the admin server of a node.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::Result;

/// How far the port of the admin server lies above that for MQTT.
pub const HTTP: u16 = 1000;
/// The same for the port of the other nodes.
pub const PEERS: u16 = 2000;
const HTTP_MAX: Duration = Duration::from_secs(10);

/// The address of the admin server of a node.
pub fn admin(node: SocketAddr) -> SocketAddr {
    SocketAddr::new(node.ip(), node.port() + HTTP)
}

/// The whole answer of a node's admin server to a method and a path.
pub fn ask(node: SocketAddr, request: &str, body: &str) -> Result<String> {
    /// The admin tokens that nodes with logins have generated.
    static TOKENS: Mutex<BTreeMap<SocketAddr, String>> = Mutex::new(BTreeMap::new());
    let tokens = || TOKENS.lock().unwrap_or_else(PoisonError::into_inner);
    let known = tokens().get(&node).cloned();
    let said = ask_with(node, request, body, known.as_deref())?;
    if !said.starts_with("HTTP/1.1 401") {
        return Ok(said);
    }
    let named = ask_with(node, "GET /token-file", "", None)?;
    let Some(Ok(token)) = named.split_once("\r\n\r\n").map(|(_, file)| std::fs::read_to_string(file)) else {
        return Ok(said);
    };
    tokens().insert(node, token.trim().to_owned());
    ask_with(node, request, body, Some(token.trim()))
}

fn ask_with(node: SocketAddr, request: &str, body: &str, token: Option<&str>) -> Result<String> {
    let admin = admin(node);
    let authorization = token.map(|token| format!("Authorization: Bearer {token}\r\n")).unwrap_or_default();
    let mut stream = TcpStream::connect(admin)?;
    stream.set_read_timeout(Some(HTTP_MAX))?;
    let headers = format!("{authorization}Host: {admin}\r\nConnection: close\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{request} HTTP/1.1\r\n{headers}\r\n\r\n{body}").as_bytes())?;
    let mut said = String::new();
    stream.read_to_string(&mut said)?;
    Ok(said)
}

/// Whether a node says that the cluster would survive the end of any one.
pub fn is_whole(said: &str) -> bool {
    said.contains("\"failover_ready\":true")
}

/// The values of all fields with this name.
pub fn numbers(said: &str, field: &str) -> Vec<u16> {
    said.split(&format!("\"{field}\":"))
        .skip(1)
        .filter_map(|rest| rest.split([',', '}']).next()?.parse().ok())
        .collect()
}
