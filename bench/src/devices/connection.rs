//! An MQTT connection that acknowledges the messages that it gets, and leaves no socket in TIME_WAIT.

use std::net::SocketAddr;
use std::time::Duration;

use mqtt_bench::wire;
use rand::RngCore as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::options::DEVICES_MAX;
use crate::loopback::socket_of;

const INPUT_BYTES: usize = 2048;
/// The buffer grows by so much for a packet that does not fit.
const INPUT_GROWTH_BYTES: usize = 64 << 10;
const CLOSE_MAX: Duration = Duration::from_secs(10);
const CONNECT_FLAGS_OFFSET: usize = 7;
const CLEAN_SESSION: u8 = 0b10;
const CLOSED: Failure = "closed";

/// Why a client did not get what it wanted.
pub(super) type Failure = &'static str;

#[derive(Clone, Copy)]
pub(super) struct Login<'l> {
    pub(super) user: &'l str,
    pub(super) password: &'l str,
}

pub(super) struct Connection {
    pub(super) session_present: bool,
    stream: TcpStream,
    input: Vec<u8>,
    output: Vec<u8>,
    packet_id: u16,
}

impl Connection {
    /// Connects from the loopback address with the number `address`, and waits for the CONNACK.
    pub(super) async fn open(
        address: u32,
        node: SocketAddr,
        id: &str,
        persistent: bool,
    ) -> Result<Connection, Failure> {
        Connection::open_as(address, node, id, persistent, None).await
    }

    pub(super) async fn open_as(
        address: u32,
        node: SocketAddr,
        id: &str,
        persistent: bool,
        login: Option<Login<'_>>,
    ) -> Result<Connection, Failure> {
        let socket = socket_of(address).and_then(|socket| socket.set_zero_linger().map(|()| socket));
        let stream =
            socket.or(Err("no socket: raise `ulimit -n`"))?.connect(node).await.or(Err("no TCP connection"))?;
        let (input, output) = (Vec::with_capacity(INPUT_BYTES), connect(id, persistent, login));
        let mut connection = Connection { session_present: false, stream, input, output, packet_id: 0 };
        match connection.receive().await.or(Err("closed before CONNACK"))?[..] {
            [0x20, 2, flags, 0] => Ok(Connection { session_present: flags == 1, ..connection }),
            [0x20, 2, _, 3] => Err("server unavailable"),
            _ => Err("CONNECT refused"),
        }
    }

    /// Queues a SUBSCRIBE at QoS 1. [`Connection::receive`] writes what is queued before it reads.
    pub(super) fn subscribe(&mut self, filters: &[&str]) {
        let packet = wire::subscribe_all(self.next_packet_id(), filters, 1);
        self.output.extend(packet);
    }

    /// Queues an UNSUBSCRIBE of a filter so short that the packet's length takes one byte.
    pub(super) fn unsubscribe(&mut self, filter: &str) {
        let ([high, low], length) = (self.next_packet_id().to_be_bytes(), filter.len() as u8);
        self.output.extend([0xa2, length + 4, high, low, 0, length].into_iter().chain(filter.bytes()));
    }

    /// Queues a PUBLISH at QoS 1, with these further flags.
    pub(super) fn publish(&mut self, topic: &str, payload: &[u8], flags: u8) {
        let mut packet = wire::publish(topic, 1, payload);
        let offset = wire::packet_id_offset(&packet);
        wire::set_packet_id(&mut packet, offset, self.next_packet_id());
        packet[0] |= flags;
        self.output.extend(packet);
    }

    /// Queues a PINGREQ.
    pub(super) fn ping(&mut self) {
        self.output.extend(wire::PINGREQ);
    }

    /// The next packet. Cancelling it loses nothing.
    pub(super) async fn receive(&mut self) -> Result<Vec<u8>, Failure> {
        loop {
            if let Some(length) = wire::packet_len(&self.input) {
                let packet = self.input[..length].to_vec();
                self.input.drain(..length);
                self.input.shrink_to(INPUT_BYTES);
                match wire::kind(&packet) {
                    wire::PUBLISH => wire::acknowledge(&packet, &mut self.output),
                    wire::SUBACK if packet.iter().skip(4).any(|code| *code != 1) => return Err("SUBSCRIBE refused"),
                    _ => {}
                }
                return Ok(packet);
            }
            while !self.output.is_empty() {
                let written = self.stream.write(&self.output).await.ok().filter(|bytes| *bytes > 0).ok_or(CLOSED)?;
                self.output.drain(..written);
            }
            if self.input.len() == self.input.capacity() {
                self.input.reserve(INPUT_GROWTH_BYTES);
            }
            self.stream.read_buf(&mut self.input).await.ok().filter(|bytes| *bytes > 0).ok_or(CLOSED)?;
        }
    }

    /// Skips packets up to one of this kind.
    pub(super) async fn wait_for(&mut self, kind: u8) -> Result<(), Failure> {
        while wire::kind(&self.receive().await?) != kind {}
        Ok(())
    }

    /// Lets the broker close first, so that the reset discards nothing that it has yet to read.
    pub(super) async fn leave(mut self) {
        self.output.extend(wire::DISCONNECT);
        if self.stream.write_all(&self.output).await.is_ok() {
            let _ = timeout(CLOSE_MAX, self.stream.read_to_end(&mut self.input)).await;
        }
    }

    fn next_packet_id(&mut self) -> u16 {
        self.packet_id = self.packet_id % u16::MAX + 1;
        self.packet_id
    }
}

fn connect(id: &str, persistent: bool, login: Option<Login<'_>>) -> Vec<u8> {
    let Some(Login { user, password }) = login else { return wire::connect(id, persistent) };
    let mut packet = wire::login(id, user, password);
    let flags = wire::header_len(&packet) + CONNECT_FLAGS_OFFSET;
    packet[flags] |= if persistent { 0 } else { CLEAN_SESSION };
    packet
}

/// Publishes one message from a connection of its own, and blocks until its PUBACK.
pub(super) fn publish_once(node: SocketAddr, topic: &str, payload: &[u8], patience: Duration) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().or(Err("no runtime"))?;
    runtime.block_on(within(patience, async {
        let mut connection = Connection::open(DEVICES_MAX, node, "publisher", false).await?;
        connection.publish(topic, payload, 0);
        connection.wait_for(wire::PUBACK).await?;
        connection.leave().await;
        Ok(())
    }))
}

pub(super) async fn within<T>(
    patience: Duration,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    timeout(patience, work).await.unwrap_or(Err("no answer in time"))
}

/// The pause of a device before it tries again.
pub(super) async fn back_off() {
    sleep(Duration::from_millis(rand::random_range(500..1500))).await;
}

/// The number, and then noise that depends on it and on `seed`, and that no compression shortens.
pub(super) fn payload(number: u32, seed: u32, bytes: usize) -> Vec<u8> {
    let mut payload = vec![0; bytes];
    let mut noise: rand::rngs::SmallRng = rand::SeedableRng::seed_from_u64(u64::from(seed) << 32 | u64::from(number));
    noise.fill_bytes(&mut payload);
    payload[..size_of::<u32>()].copy_from_slice(&number.to_be_bytes());
    payload
}

/// The number at the start of a [`payload`].
pub(super) fn number_in(payload: &[u8]) -> Option<u32> {
    payload.first_chunk().copied().map(u32::from_be_bytes)
}
