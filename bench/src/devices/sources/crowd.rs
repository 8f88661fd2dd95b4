//! Devices that log in at the source, subscribe and publish steadily, and the reader of their messages.

use std::collections::HashSet;
use std::fmt;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use mqtt_bench::wire;
use tokio::time::timeout;

use super::{LOCAL, PASSWORD};
use crate::devices::connection::{Connection, Failure, Login, back_off, within};
use crate::devices::options::DEVICES_MAX;
use crate::devices::reasons::Reasons;
use crate::devices::thread::{Shared, Thread};

/// One device in so many reconnects by itself during an outage.
const RECONNECTING: u32 = 10;

#[derive(Default)]
pub(super) struct Crowd {
    pub(super) tally: Tally,
    /// The numbers of the messages that the reader has got.
    pub(super) received: HashSet<u64>,
    /// `None` until it has subscribed or failed.
    reader: Option<Result<(), Failure>>,
    devices: Vec<Status>,
    down_since: Option<Instant>,
    last_number: u64,
}

#[derive(Default)]
pub(super) struct Tally {
    pub(super) failed_connects: Reasons,
    pub(super) disconnects: Reasons,
    pub(super) acknowledged: Vec<u64>,
    /// CONNECTs that were sent and accepted within an outage.
    pub(super) unchecked_logins: u32,
    /// When the last device that was held up had a PUBACK again.
    pub(super) last_return: Option<Instant>,
}

#[derive(Clone, Default)]
struct Status {
    last_puback: Option<Instant>,
    /// Since then, it has lost a connection or has published during an outage.
    is_held_up: bool,
}

struct Device {
    number: u32,
    name: String,
    node: SocketAddr,
    interval: Duration,
    /// It gives up its connection after so long without an answer.
    patience: Duration,
    crowd: Shared<Crowd>,
}

pub(super) fn spawn(
    crowd: &Shared<Crowd>,
    nodes: &[SocketAddr],
    count: u32,
    interval: Duration,
    patience: Duration,
) -> Result<Thread> {
    crowd.lock().devices = vec![Status::default(); count as usize];
    let run = |(number, node)| {
        Device { number, name: format!("device-{number}"), node, interval, patience, crowd: crowd.clone() }.run()
    };
    Thread::spawn("devices", (0..count).zip(nodes.iter().copied().cycle()).map(run))
}

pub(super) fn spawn_reader(crowd: &Shared<Crowd>, node: SocketAddr) -> Result<Thread> {
    let crowd = crowd.clone();
    let run = async move {
        let ended = read(&crowd, node).await;
        crowd.lock().reader = Some(ended);
    };
    Thread::spawn("reader", std::iter::once(run))
}

async fn read(crowd: &Shared<Crowd>, node: SocketAddr) -> Result<(), Failure> {
    let mut connection = Connection::open_as(DEVICES_MAX, node, "reader", false, Some(LOCAL)).await?;
    connection.subscribe(&["up/#"]);
    connection.wait_for(wire::SUBACK).await?;
    crowd.lock().reader = Some(Ok(()));
    loop {
        let packet = connection.receive().await?;
        crowd.lock().received.extend(packet.last_chunk().copied().map(u64::from_be_bytes));
    }
}

impl Crowd {
    /// Whether the reader has subscribed. It must never fail.
    pub(super) fn has_reader(&self) -> Result<bool> {
        Ok(self.reader.transpose().map_err(|failure| anyhow!("the reader of all messages: {failure}"))?.is_some())
    }

    /// The devices that are held up, or have had no PUBACK since this moment.
    pub(super) fn unserved(&self, since: Option<Instant>) -> usize {
        self.devices.iter().filter(|device| device.is_held_up || device.last_puback <= since).count()
    }

    pub(super) fn begin_outage(&mut self) {
        self.down_since = Some(Instant::now());
    }

    pub(super) fn end_outage(&mut self) {
        self.down_since = None;
    }

    fn next_message(&mut self, device: u32) -> u64 {
        self.devices[device as usize].is_held_up |= self.down_since.is_some();
        self.last_number += 1;
        self.last_number
    }

    fn acknowledge(&mut self, device: u32, message: u64) {
        let (status, now) = (&mut self.devices[device as usize], Some(Instant::now()));
        if status.is_held_up {
            self.tally.last_return = now;
        }
        *status = Status { last_puback: now, is_held_up: false };
        self.tally.acknowledged.push(message);
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} failed CONNECTs, {} disconnects", self.failed_connects, self.disconnects)
    }
}

impl Device {
    async fn run(self) {
        let login = Some(Login { user: &self.name, password: PASSWORD });
        loop {
            let outage = self.crowd.lock().down_since;
            match within(self.patience, Connection::open_as(self.number, self.node, &self.name, true, login)).await {
                Ok(connection) => {
                    let is_unchecked = outage.is_some() && outage == self.crowd.lock().down_since;
                    self.crowd.lock().tally.unchecked_logins += u32::from(is_unchecked);
                    if let Err(failure) = self.publish_steadily(connection).await {
                        self.crowd.lock().tally.disconnects.count(failure);
                    }
                }
                Err(failure) => self.crowd.lock().tally.failed_connects.count(failure),
            }
            self.crowd.lock().devices[self.number as usize].is_held_up = true;
            back_off().await;
        }
    }

    /// `Ok` if the device has left by itself.
    async fn publish_steadily(&self, mut connection: Connection) -> Result<(), Failure> {
        connection.subscribe(&[&format!("down/{}", self.name)]);
        within(self.patience, connection.wait_for(wire::SUBACK)).await?;
        let (topic, mut pause) = (format!("up/{}", self.name), self.interval.mul_f64(rand::random()));
        while !self.number.is_multiple_of(RECONNECTING) || self.crowd.lock().down_since.is_none() {
            let message = self.crowd.lock().next_message(self.number);
            connection.publish(&topic, &message.to_be_bytes(), 0);
            within(self.patience, connection.wait_for(wire::PUBACK)).await?;
            self.crowd.lock().acknowledge(self.number, message);
            timeout(std::mem::replace(&mut pause, self.interval), connection.receive()).await.ok().transpose()?;
        }
        connection.leave().await;
        Ok(())
    }
}
