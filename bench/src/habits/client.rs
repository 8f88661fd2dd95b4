//! A client of a turn, and its way to the broker.

use std::net::SocketAddr;

use anyhow::{Context as _, Result};
use rand::RngCore as _;
use tokio::net::TcpStream;

use super::connection::Connection;
use super::manner::{Manner, Transport};
use super::packets::{self, Device, ECHO_LEVEL, Will};
use crate::access::Access;
use crate::loopback::socket_of;
use crate::wire;

/// Repeats an operation. It keeps one connection, which is subscribed to its device's topic below [`ECHO_LEVEL`].
pub(super) struct Client {
    pub(super) way: Way,
    pub(super) device: Device,
    pub(super) connection: Connection,
    /// A second device, for operations that connect again and again as the same one.
    pub(super) sleeper: Device,
    /// Random bytes, so that no compression flatters the figures.
    pub(super) payload: Vec<u8>,
    /// Its connection to the admin API, between two requests.
    pub(super) admin: Option<TcpStream>,
}

/// What all connections of a client have in common.
pub(super) struct Way {
    /// The number of its loopback address.
    pub(super) number: u32,
    pub(super) node: SocketAddr,
    pub(super) manner: Manner,
    pub(super) access: Access,
}

impl Client {
    pub(super) async fn begin(way: Way) -> Result<Client> {
        let (device, sleeper) = (way.new_device(), way.new_device());
        let mut connection = way.connect(&device, way.manner.is_persistent, None).await?;
        connection.ask(&packets::subscribe(&way.manner, &device.topic(ECHO_LEVEL)), wire::SUBACK).await?;
        let mut payload = vec![0_u8; way.manner.payload_bytes];
        rand::rng().fill_bytes(&mut payload);
        Ok(Client { way, device, connection, sleeper, payload, admin: None })
    }

    /// Fails if the client has got a message that no operation has waited for, such as the will of a device that left cleanly.
    pub(super) async fn end(mut self) -> Result<()> {
        self.connection.ask(&wire::PINGREQ, wire::PINGRESP).await?;
        self.connection.leave().await
    }
}

impl Way {
    /// A device that the broker has never seen, of any user.
    pub(super) fn new_device(&self) -> Device {
        let (user, password) = self.access.credentials(rand::random());
        Device { id: format!("c{:016x}", rand::random::<u64>()), user, password }
    }

    /// Connects, and waits for the CONNACK.
    pub(super) async fn connect(
        &self,
        device: &Device,
        is_persistent: bool,
        will: Option<Will<'_>>,
    ) -> Result<Connection> {
        let address = self.manner.transport.at(self.node);
        let tcp = socket_of(self.number)?.connect(address).await.with_context(|| format!("connecting to {address}"))?;
        let mut connection = match self.manner.transport {
            Transport::Tcp => Connection::new(Box::new(tcp)),
            Transport::Tls => Connection::new(self.access.connector.handshake(tcp).await.context("TLS handshake")?),
            Transport::WebSocket => Connection::in_web_socket(Box::new(tcp)).await?,
        };
        connection.ask(&packets::connect(&self.manner, device, is_persistent, will), wire::CONNACK).await?;
        Ok(connection)
    }
}
