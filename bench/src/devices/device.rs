//! One connection of a device: the usual one, and the one that checks what the cluster holds for it.

use std::net::SocketAddr;
use std::time::Duration;

use mqtt_bench::wire;
use tokio::time::timeout;

use super::connection::{Connection, Failure, number_in, payload};

pub(super) const BROADCAST_TOPIC: &str = "all/cmd";
const COMMAND_BYTES: usize = 300;
const STATE_BYTES: usize = 100;
/// How long a device that has all its answers waits for a message.
const SILENCE_MAX: Duration = Duration::from_secs(20);
const UNSUBACK: u8 = 11;

/// A set of commands, with one bit for each.
pub(super) type Commands = u64;

/// What a device remembers while it sleeps.
#[derive(Clone, Copy, Default)]
pub(super) struct Device {
    pub(super) number: u32,
    /// It has had its SUBACK, and a PUBACK for its state.
    pub(super) is_known: bool,
    /// The first thing that it has missed.
    pub(super) loss: Option<&'static str>,
    /// The number in its last acknowledged state, which is 0 after the fill.
    state: u32,
    commands: Commands,
}

pub(super) fn command(number: u32) -> Vec<u8> {
    payload(number, 0, COMMAND_BYTES)
}

impl Device {
    pub(super) fn new(number: u32, is_known: bool) -> Device {
        Device { number, is_known, ..Device::default() }
    }

    /// Subscribes if it is new, retains its state, takes the commands that are `due`, and leaves.
    pub(super) async fn wake(&mut self, node: SocketAddr, due: Commands) -> Result<(), Failure> {
        let (id, mut connection) = self.connect(node).await?;
        if !self.is_known || !connection.session_present {
            connection.subscribe(&[&format!("cmd/{id}/#"), &format!("cfg/{id}"), BROADCAST_TOPIC]);
            while wire::kind(&self.receive(&mut connection).await?) != wire::SUBACK {}
        }
        let state = self.state + u32::from(self.is_known);
        connection.publish(&format!("state/{id}"), &payload(state, self.number, STATE_BYTES), wire::RETAIN);
        while wire::kind(&self.receive(&mut connection).await?) != wire::PUBACK {}
        (self.state, self.is_known) = (state, true);
        while self.lacks(due) {
            timeout(SILENCE_MAX, self.receive(&mut connection)).await.or(Err("no command in time"))??;
        }
        connection.leave().await;
        Ok(())
    }

    /// Reads its retained state, sends a message through each of its own subscriptions, and takes the commands that are `due`.
    pub(super) async fn verify(&mut self, node: SocketAddr, due: Commands) -> Result<(), Failure> {
        let (id, mut connection) = self.connect(node).await?;
        let (state, cmd, cfg) = (format!("state/{id}"), format!("cmd/{id}/check"), format!("cfg/{id}"));
        connection.subscribe(&[&state]);
        connection.publish(&cmd, b"check", 0);
        connection.publish(&cfg, b"check", 0);
        let mut missing = vec![(&state, "retained state"), (&cmd, "subscription"), (&cfg, "subscription")];
        let mut unanswered = missing.len();
        while unanswered > 0 || !missing.is_empty() || self.lacks(due) {
            let packet = match timeout(SILENCE_MAX, self.receive(&mut connection)).await {
                Ok(packet) => packet?,
                Err(_) if unanswered > 0 => continue,
                Err(_) => break,
            };
            match topic(&packet) {
                None => unanswered = unanswered.saturating_sub(1),
                Some(topic) if topic == state.as_bytes() && !self.is_current(wire::payload(&packet)) => {}
                Some(topic) => missing.retain(|(wanted, _)| wanted.as_bytes() != topic),
            }
        }
        self.loss = self.loss.or(missing.first().map(|(_, what)| *what)).or(self.lacks(due).then_some("command"));
        connection.unsubscribe(&state);
        connection.wait_for(UNSUBACK).await?;
        connection.leave().await;
        Ok(())
    }

    async fn connect(&mut self, node: SocketAddr) -> Result<(String, Connection), Failure> {
        let id = format!("device-{:07}", self.number);
        let connection = Connection::open(self.number, node, &id, true).await?;
        if self.is_known && !connection.session_present {
            self.loss = self.loss.or(Some("session"));
        }
        Ok((id, connection))
    }

    async fn receive(&mut self, connection: &mut Connection) -> Result<Vec<u8>, Failure> {
        let packet = connection.receive().await?;
        if topic(&packet) == Some(BROADCAST_TOPIC.as_bytes()) {
            let received = wire::payload(&packet);
            let number = number_in(received).filter(|number| *number < Commands::BITS && received == command(*number));
            self.commands |= number.map_or(0, |number| 1 << number);
        }
        Ok(packet)
    }

    fn lacks(&self, due: Commands) -> bool {
        self.loss.is_none() && due & !self.commands != 0
    }

    /// A newer state may have been stored without a PUBACK.
    fn is_current(&self, state: &[u8]) -> bool {
        number_in(state)
            .is_some_and(|number| number >= self.state && state == payload(number, self.number, STATE_BYTES))
    }
}

/// The topic, if the packet is a PUBLISH.
fn topic(packet: &[u8]) -> Option<&[u8]> {
    (wire::kind(packet) == wire::PUBLISH).then(|| &packet[wire::header_len(packet) + 2..wire::packet_id_offset(packet)])
}
