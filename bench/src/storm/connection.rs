//! A connection from a client's own loopback address, which acknowledges the messages that it gets.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::tally::Count;
use crate::loopback::socket_of;
use crate::tls::{Connector, Stream};
use crate::wire;

pub(super) struct Connection {
    pub(super) node: SocketAddr,
    stream: Box<dyn Stream>,
    input: Vec<u8>,
    output: Vec<u8>,
}

impl Connection {
    /// Connects to the first of `nodes` that listens, as a load balancer does.
    pub(super) async fn open(
        client: u32,
        nodes: &[SocketAddr],
        tls: Option<&Connector>,
        input_bytes: usize,
    ) -> Result<Connection, Count> {
        for node in nodes.iter().copied() {
            let socket = socket_of(client).map_err(|_| Count::NoSocket)?;
            let Ok(plain) = socket.connect(node).await else { continue };
            let stream = match tls {
                Some(tls) => tls.handshake(plain).await.map_err(|_| Count::ClosedBeforeConnack)?,
                None => Box::new(plain),
            };
            return Ok(Connection { node, stream, input: Vec::with_capacity(input_bytes), output: Vec::new() });
        }
        Err(Count::Unreachable)
    }

    /// Queues a packet, which [`Connection::receive`] writes before it reads.
    pub(super) fn send(&mut self, packet: &[u8]) {
        self.output.extend_from_slice(packet);
    }

    /// The next packet; `None` if the connection has ended. Cancelling it loses nothing.
    pub(super) async fn receive(&mut self) -> Option<Vec<u8>> {
        loop {
            if let Some(length) = wire::packet_len(&self.input) {
                let packet: Vec<u8> = self.input.drain(..length).collect();
                if wire::kind(&packet) == wire::PUBLISH {
                    wire::acknowledge(&packet, &mut self.output);
                }
                return Some(packet);
            }
            while !self.output.is_empty() {
                let written = self.stream.write(&self.output).await.ok().filter(|bytes| *bytes > 0)?;
                self.output.drain(..written);
            }
            self.stream.flush().await.ok()?;
            self.stream.read_buf(&mut self.input).await.ok().filter(|bytes| *bytes > 0)?;
        }
    }
}
