//! The variations of an operation: how its clients connect, and what they send.

use std::net::SocketAddr;

/// MQTT 3.1.1 over TCP without a login, with a clean session and small messages at QoS 1.
pub(super) const PLAIN: Manner = Manner {
    transport: Transport::Tcp,
    is_mqtt_5: false,
    is_persistent: false,
    qos: 1,
    payload_bytes: 100,
    has_users: false,
    is_ours_only: false,
};

#[derive(Clone, Copy)]
pub(super) struct Manner {
    pub(super) transport: Transport,
    /// The clients speak MQTT 5.0, and their messages have properties.
    pub(super) is_mqtt_5: bool,
    /// The connection that a client keeps has a persistent session.
    pub(super) is_persistent: bool,
    pub(super) qos: u8,
    pub(super) payload_bytes: usize,
    /// The broker has passwords and an access control list, and the clients log in.
    pub(super) has_users: bool,
    pub(super) is_ours_only: bool,
}

#[derive(Clone, Copy)]
pub(super) enum Transport {
    Tcp,
    Tls,
    WebSocket,
}

impl Transport {
    /// The address of a node's listener. Each has a loopback address of its own, so that a node needs no further free ports.
    pub(super) fn at(self, node: SocketAddr) -> SocketAddr {
        match self {
            Transport::Tcp => node,
            Transport::Tls => SocketAddr::from(([127, 0, 0, 2], node.port())),
            Transport::WebSocket => SocketAddr::from(([127, 0, 0, 3], node.port())),
        }
    }
}
