//! A connection from a client's own loopback address, which acknowledges the messages that it gets.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsRawFd as _;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpSocket;

use super::tally::Count;
use crate::tls::{Connector, Stream};
use crate::wire;

const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 1, 0, 1);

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

fn socket_of(client: u32) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    // `connect` avoids every port that a `bind` has chosen, at any address. A fleet would leave none for the links between nodes.
    let (option, on): (_, libc::c_int) = (libc::IP_BIND_ADDRESS_NO_PORT, 1);
    let size = size_of_val(&on) as libc::socklen_t;
    // SAFETY: `on` has this size, and outlives the call.
    if unsafe { libc::setsockopt(socket.as_raw_fd(), libc::IPPROTO_IP, option, (&raw const on).cast(), size) } != 0 {
        return Err(io::Error::last_os_error());
    }
    socket.set_nodelay(true)?;
    socket.bind((Ipv4Addr::from_bits(FIRST_ADDRESS.to_bits() + client), 0).into())?;
    Ok(socket)
}
