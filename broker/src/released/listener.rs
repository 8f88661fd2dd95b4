//! The settings of a listener, and its accept loop.

use std::net::SocketAddr;
use std::sync::Arc;

use mqtt_frontend::client_log::ClientLog;
use mqtt_frontend::listener::settings::{self as inner, ListenTls, Network, ToListen};
use mqtt_frontend::listener::{self, Accepted, Listener, ListenerState};
use mqtt_runtime::rate::SendRate;
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use super::convert::fields;

/// A listener for clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listen {
    /// As written.
    pub url: String,
    /// All addresses of the host, at least one.
    pub addresses: Vec<SocketAddr>,
    /// Clients may connect without credentials. As in Mosquitto, their user names and passwords are ignored while there
    /// is no password file.
    pub anonymous: bool,
    /// Each connection starts with a PROXY header.
    pub proxy_protocol: bool,
    /// The addresses whose PROXY headers are accepted; `None`: none.
    pub proxy_protocol_from: Option<Vec<Network>>,
    /// Web origins that may connect; `None`: all.
    pub origins: Option<Vec<String>>,
    /// Greatest number of connections.
    pub connections_max: Option<u64>,
    /// Connections that are accepted per second.
    pub connections_per_second: Option<u32>,
    /// What all clients may send in a second.
    pub rate: SendRate,
    /// TLS settings of `mqtts` and `wss`.
    pub tls: Option<ListenTls>,
    /// The path of `ws` and `wss`; empty for every path.
    pub web_path: Option<String>,
}

/// Accepts connections until all workers have ended. A failed accept does not stop it.
pub async fn run(listener: TcpListener, listener_state: Arc<ListenerState>, workers: Vec<mpsc::Sender<Accepted>>) {
    run_counting(listener, listener_state, workers, Arc::default()).await;
}

/// Like [`run`]; `client_log` counts the connections that are closed at a limit.
#[doc(hidden)]
pub async fn run_counting(
    listener: TcpListener,
    listener_state: Arc<ListenerState>,
    workers: Vec<mpsc::Sender<Accepted>>,
    client_log: Arc<ClientLog>,
) {
    listener::run(listener, Listener::of(listener_state), workers, client_log).await;
}

impl Listen {
    /// Whether a client's certificate names its user.
    pub fn has_certified_users(&self) -> bool {
        self.to_listen().has_certified_users()
    }

    /// The inner value, with what this type cannot express from `base`.
    pub(crate) fn over(self, base: inner::Listen) -> inner::Listen {
        fields!(self => inner::Listen {
            url, addresses, anonymous, proxy_protocol, proxy_protocol_from, origins, connections_max,
            connections_per_second, rate, tls, web_path;
            ..base
        })
    }
}

impl ToListen for Listen {
    fn to_listen(&self) -> inner::Listen {
        self.clone().over(inner::Listen::default())
    }
}

impl From<inner::Listen> for Listen {
    fn from(listen: inner::Listen) -> Self {
        fields!(listen => Self {
            url, addresses, anonymous, proxy_protocol, proxy_protocol_from, origins, connections_max,
            connections_per_second, rate, tls, web_path,
        })
    }
}
