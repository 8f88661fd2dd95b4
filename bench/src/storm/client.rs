//! The life of a client: it connects, subscribes, stays, and after any failure begins again at another node.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rand::seq::SliceRandom as _;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::connection::Connection;
use super::crowd::Shared;
use super::tally::Count;
use crate::wire;

/// How long a client waits for its CONNACK, from before the TCP handshake, and then for its SUBACK.
const ANSWER_MAX: Duration = Duration::from_secs(30);
const KEEP_ALIVE_SECONDS: u16 = 60;
const PUBLISH_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// Only pings, but publishes one message to itself after its node was killed.
    Device,
    /// Publishes at a steady rate to the client with this number.
    Bystander { receiver: u32 },
    /// Subscribes to the wills of all.
    WillCounter,
}

pub(super) struct Client {
    pub(super) number: u32,
    pub(super) role: Role,
    pub(super) shared: Arc<Shared>,
}

/// The client id, which is also the user name.
pub(super) fn name(number: u32) -> String {
    format!("device-{number}")
}

impl Client {
    pub(super) async fn run(self) {
        let mut nodes = self.shared.share.nodes.clone();
        let first = self.number as usize % nodes.len();
        nodes.rotate_left(first);
        loop {
            let mut tried = nodes[0];
            tokio::select! {
                ended = self.attempt(&nodes, &mut tried) => self.shared.state().on_end(self.number, ended.err()),
                () = self.shared.cut.notified() => self.shared.state().on_end(self.number, None),
            }
            nodes.shuffle(&mut rand::rng());
            // That node may be full.
            nodes.sort_by_key(|node| *node == tried);
            sleep(Duration::from_millis(rand::random_range(0..=self.shared.share.retry_ms).into())).await;
        }
    }

    /// One connection until its end. The error says how the client was refused.
    async fn attempt(&self, nodes: &[SocketAddr], tried: &mut SocketAddr) -> Result<(), Count> {
        let mut connection = timeout(ANSWER_MAX, self.connect(nodes, tried)).await.map_err(|_| Count::NoConnack)??;
        timeout(ANSWER_MAX, self.subscribe(&mut connection)).await.map_err(|_| Count::NoSuback)??;
        let is_stranded = self.shared.state().on_suback(self.number, connection.node);
        match self.role {
            Role::Bystander { receiver } => self.publish_steadily(&mut connection, receiver).await,
            Role::Device | Role::WillCounter => {
                if is_stranded {
                    connection.send(&command(self.number, 1));
                }
                self.keep_alive(&mut connection).await;
            }
        }
        Ok(())
    }

    async fn connect(&self, nodes: &[SocketAddr], tried: &mut SocketAddr) -> Result<Connection, Count> {
        let input_bytes = if self.role == Role::WillCounter { 8192 } else { 64 };
        let mut connection = Connection::open(self.number, nodes, self.shared.tls.as_ref(), input_bytes).await?;
        *tried = connection.node;
        // The will of each connection has its own payload, so that one that is delivered twice counts once.
        connection.send(&wire::connect_with_will(
            &name(self.number),
            KEEP_ALIVE_SECONDS,
            (&format!("devices/{}/status", self.number), &format!("offline {:x}", rand::random::<u64>())),
            self.shared.share.password.as_deref(),
        ));
        match connection.receive().await.as_deref() {
            Some([0x20, 2, _, 0]) => Ok(connection),
            Some([0x20, 2, _, 3]) => Err(Count::Unavailable),
            Some(_) => Err(Count::OtherConnack),
            None => Err(Count::ClosedBeforeConnack),
        }
    }

    async fn subscribe(&self, connection: &mut Connection) -> Result<(), Count> {
        let filter = match self.role {
            Role::WillCounter => "devices/+/status".to_owned(),
            Role::Device | Role::Bystander { .. } => format!("devices/{}/commands/#", self.number),
        };
        connection.send(&wire::subscribe(1, &filter, 1));
        loop {
            match self.receive(connection).await.as_deref() {
                Some([0x90, 3, 0, 1, 1]) => return Ok(()),
                Some([0x90, ..]) => return Err(Count::SubscriptionRefused),
                Some(_) => {}
                None => return Err(Count::ClosedBeforeSuback),
            }
        }
    }

    /// Pings until the connection ends, or nothing has come between two pings.
    async fn keep_alive(&self, connection: &mut Connection) {
        let interval = Duration::from_secs(KEEP_ALIVE_SECONDS.into());
        let (mut due, mut answered) = (Instant::now() + interval, true);
        loop {
            match timeout_at(due, self.receive(connection)).await {
                Ok(Some(_)) => answered = true,
                Err(_) if answered => {
                    connection.send(&wire::PINGREQ);
                    (due, answered) = (due + interval, false);
                }
                Ok(None) | Err(_) => return,
            }
        }
    }

    /// Does not wait for PUBACKs, so that a long stall counts as often as it should.
    async fn publish_steadily(&self, connection: &mut Connection, receiver: u32) {
        let (mut due, mut packet_id) = (Instant::now() + PUBLISH_INTERVAL.mul_f64(rand::random()), 0);
        loop {
            match timeout_at(due, self.receive(connection)).await {
                Ok(Some(_)) => {}
                Ok(None) => return,
                Err(_) => {
                    (due, packet_id) = (due + PUBLISH_INTERVAL, packet_id % u16::MAX + 1);
                    connection.send(&command(receiver, packet_id));
                    self.shared.state().on_publish(self.number);
                }
            }
        }
    }

    async fn receive(&self, connection: &mut Connection) -> Option<Vec<u8>> {
        let packet = connection.receive().await?;
        match wire::kind(&packet) {
            wire::PUBACK => self.shared.state().on_puback(self.number),
            wire::PUBLISH if self.role == Role::WillCounter => self.shared.state().on_will(wire::payload(&packet)),
            _ => {}
        }
        Some(packet)
    }
}

/// A PUBLISH that the session of `receiver` has to store.
fn command(receiver: u32, packet_id: u16) -> Vec<u8> {
    let mut publish = wire::publish(&format!("devices/{receiver}/commands/set"), 1, b"on");
    let offset = wire::packet_id_offset(&publish);
    wire::set_packet_id(&mut publish, offset, packet_id);
    publish
}
