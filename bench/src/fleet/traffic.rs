//! Devices that publish at QoS 1 with one message in flight each, and their receivers, all on one thread.
//!
//! At a rate, the devices take turns at even intervals. The time of a message starts when it was due: if its device still waits for a
//! PUBACK, that counts. Every message that was sent must be acknowledged and must arrive.

use std::collections::VecDeque;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use rand::rngs::SmallRng;
use rand::{RngCore as _, SeedableRng as _};

use super::contender::Cluster;
use super::cost::Reading;
use super::io_counters::bytes_between_nodes;
use super::options::Offer;
use super::poller::Poller;
use super::sample::{Column, Sample};
use super::tally::{Stamp, Tally};
use crate::client::{self, Client};
use crate::wire;

const SCRATCH_BYTES: usize = 256 << 10;
/// A message is lost if nothing at all has arrived for so long.
const STALL_MAX: Duration = Duration::from_secs(20);
/// Without a rate, a device is at most so many messages ahead of its receiver, so that the result is one that can last.
const AHEAD_MAX: u32 = 4;
/// Clients for each node that connect between two looks at the deadline.
const CONNECTING: usize = 16;

/// Who sends and who receives.
pub(super) struct Layout {
    /// The topic of each device.
    pub(super) topics: Vec<String>,
    pub(super) receivers: Vec<Client>,
    /// Every receiver gets every message; otherwise one does.
    pub(super) to_all: bool,
    pub(super) payload_bytes: usize,
}

/// The connected clients.
pub(super) struct Traffic {
    /// Those of the devices, then those of the receivers.
    connections: Vec<Connection>,
    devices: Vec<Device>,
    poller: Poller,
    tally: Tally,
    destinations: usize,
    payload_bytes: usize,
    random: SmallRng,
    epoch: Instant,
    offer: Offer,
    /// When the offer began, and how many messages have become due since.
    schedule: (u64, u64),
    sent: u64,
    acknowledged: u64,
    puback_ns: Vec<u64>,
    delivery_ns: Vec<u64>,
}

struct Connection {
    stream: TcpStream,
    /// The beginning of a packet.
    partial: Vec<u8>,
}

#[derive(Default)]
struct Device {
    publish: Vec<u8>,
    sent: u32,
    arrived: u32,
    /// When the message in flight was due.
    in_flight: Option<u64>,
    /// When those were due that wait for it.
    waiting: VecDeque<u64>,
}

impl Traffic {
    /// Connects the clients to the nodes in turn; each receiver is one node further than the device with its number.
    pub(super) fn connect(nodes: &[SocketAddr], layout: &Layout, timeout: Duration) -> Result<Traffic> {
        let deadline = Instant::now() + timeout;
        let mut further = nodes.to_vec();
        further.rotate_left(1);
        let receivers = open(&further, &layout.receivers, deadline).context("connecting the receivers")?;
        let clients: Vec<_> = (0..layout.topics.len()).map(|n| Client::publisher(format!("device-{n}"))).collect();
        let streams = open(nodes, &clients, deadline).context("connecting the devices")?;
        let (poller, mut connections) = (Poller::new()?, Vec::new());
        for stream in streams.into_iter().chain(receivers) {
            stream.set_write_timeout(Some(STALL_MAX))?;
            poller.add(&stream, connections.len())?;
            connections.push(Connection { stream, partial: Vec::new() });
        }
        let payload = vec![0; layout.payload_bytes];
        let device = |topic: &String| Device { publish: wire::publish(topic, 1, &payload), ..Device::default() };
        let destinations = if layout.to_all { layout.receivers.len() } else { 1 };
        Ok(Traffic {
            connections,
            devices: layout.topics.iter().map(device).collect(),
            poller,
            tally: Tally::new(layout.topics.len(), destinations),
            destinations,
            payload_bytes: layout.payload_bytes,
            random: SmallRng::seed_from_u64(0),
            epoch: Instant::now(),
            offer: Offer::Nothing,
            schedule: (0, 0),
            sent: 0,
            acknowledged: 0,
            puback_ns: Vec::new(),
            delivery_ns: Vec::new(),
        })
    }

    /// Offers a load for `warm_up` and `window`, and waits for what is under way. What arrives within the window counts.
    pub(super) fn measure(
        &mut self,
        cluster: &Cluster,
        offer: Offer,
        warm_up: Duration,
        window: Duration,
    ) -> Result<Sample> {
        (self.offer, self.schedule) = (offer, (self.now_ns(), 0));
        (0..self.devices.len()).try_for_each(|device| self.send(device))?;
        let mut scratch = vec![0; SCRATCH_BYTES];
        self.run_for(warm_up, &mut scratch)?;
        self.puback_ns.clear();
        self.delivery_ns.clear();
        let (traffic_before, before) = (self.bytes_between_nodes()?, Reading::of(cluster)?);
        self.run_for(window, &mut scratch)?;
        let (cost, traffic) = (before.until_now(cluster)?, self.bytes_between_nodes()?.saturating_sub(traffic_before));
        let (pubacks, deliveries) = (std::mem::take(&mut self.puback_ns), std::mem::take(&mut self.delivery_ns));
        self.drain(&mut scratch)?;
        ensure!(
            offer == Offer::Nothing || !deliveries.is_empty(),
            "nothing was delivered within {window:?}: raise --seconds"
        );

        let mut sample = match offer {
            Offer::Rate(rate) => Sample { offered: Some(rate.get()), ..Sample::new(format!("{rate} a second")) },
            Offer::Nothing => Sample::new("idle".into()),
            Offer::Most => Sample::new("as many as it takes".into()),
        };
        cost.record(&mut sample, deliveries.len() as u64);
        sample.set(Column::Acknowledged, cost.per_second(pubacks.len() as u64));
        sample.set(Column::Delivered, cost.per_second(deliveries.len() as u64));
        sample.set(Column::Traffic, cost.per_second(traffic) / 1e3);
        sample.set_waits([Column::PubackMedian, Column::PubackP99], pubacks);
        sample.set_waits([Column::DeliveryMedian, Column::DeliveryP99], deliveries);
        Ok(sample)
    }

    fn bytes_between_nodes(&self) -> Result<u64> {
        bytes_between_nodes(self.connections.iter().map(|connection| &connection.stream))
    }

    fn run_for(&mut self, time: Duration, scratch: &mut [u8]) -> Result<()> {
        let end_ns = self.now_ns() + time.as_nanos() as u64;
        loop {
            let now_ns = self.now_ns();
            while let Some(due_ns) = self.next_due_ns().filter(|due_ns| *due_ns <= now_ns.min(end_ns)) {
                let device = (self.schedule.1 % self.devices.len() as u64) as usize;
                self.schedule.1 += 1;
                self.devices[device].waiting.push_back(due_ns);
                self.send(device)?;
            }
            if now_ns >= end_ns {
                return Ok(());
            }
            let until_ns = self.next_due_ns().unwrap_or(end_ns).min(end_ns);
            self.receive(Duration::from_nanos(until_ns.saturating_sub(self.now_ns())), scratch)?;
        }
    }

    /// Sends nothing more, and waits for the PUBACKs and deliveries of all that was sent.
    fn drain(&mut self, scratch: &mut [u8]) -> Result<()> {
        self.offer = Offer::Nothing;
        self.devices.iter_mut().for_each(|device| device.waiting.clear());
        let (mut before, mut progress) = (None, Instant::now());
        loop {
            let expected = self.sent * self.destinations as u64;
            let open @ (pubacks, deliveries) = (self.sent - self.acknowledged, expected - self.tally.arrived);
            if open == (0, 0) {
                return Ok(());
            }
            if before.replace(open) != Some(open) {
                progress = Instant::now();
            }
            let Some(timeout) = STALL_MAX.checked_sub(progress.elapsed()) else {
                bail!(
                    "LOST: {deliveries} of {expected} deliveries and {pubacks} PUBACKs did not come within {STALL_MAX:?}"
                );
            };
            self.receive(timeout, scratch)?;
        }
    }

    fn now_ns(&self) -> u64 {
        self.epoch.elapsed().as_nanos() as u64
    }

    /// In the middle of its interval, so that no message is due just when a window begins or ends.
    fn next_due_ns(&self) -> Option<u64> {
        let (Offer::Rate(rate), (begin_ns, count)) = (self.offer, self.schedule) else { return None };
        Some(begin_ns + (u128::from(2 * count + 1) * 500_000_000 / u128::from(rate.get())) as u64)
    }

    /// Sends the next message of a device, if it has one and may.
    fn send(&mut self, number: usize) -> Result<()> {
        let now_ns = self.now_ns();
        let device = &mut self.devices[number];
        let due_ns = match self.offer {
            _ if device.in_flight.is_some() => None,
            Offer::Most => (device.sent.saturating_sub(device.arrived) < AHEAD_MAX).then_some(now_ns),
            _ => device.waiting.pop_front(),
        };
        let Some(due_ns) = due_ns else { return Ok(()) };
        let (packet_id_at, payload_at) =
            (wire::packet_id_offset(&device.publish), device.publish.len() - self.payload_bytes);
        wire::set_packet_id(&mut device.publish, packet_id_at, (device.sent % 65_535) as u16 + 1);
        let (stamp, rest) = device.publish[payload_at..].split_at_mut(Stamp::BYTES);
        stamp.copy_from_slice(&Stamp { device: number as u32, number: device.sent, due_ns }.to_bytes());
        self.random.fill_bytes(rest);
        device.in_flight = Some(due_ns);
        device.sent += 1;
        self.sent += 1;
        self.connections[number].stream.write_all(&device.publish).context("publishing")
    }

    fn receive(&mut self, timeout: Duration, scratch: &mut [u8]) -> Result<()> {
        for number in self.poller.wait(timeout)? {
            let role = if number < self.devices.len() { "device" } else { "receiver" };
            let connection = &mut self.connections[number];
            let length = connection.stream.read(scratch).with_context(|| format!("reading as a {role}"))?;
            ensure!(length > 0, "the broker has disconnected a {role}");
            let mut input = std::mem::take(&mut connection.partial);
            input.extend_from_slice(&scratch[..length]);
            let (now_ns, mut done, mut output) = (self.now_ns(), 0, Vec::new());
            while let Some(length) = wire::packet_len(&input[done..]) {
                let packet = &input[done..done + length];
                done += length;
                match (wire::kind(packet), number.checked_sub(self.devices.len())) {
                    (wire::PUBACK, None) => self.on_puback(number, now_ns)?,
                    (wire::PUBLISH, Some(receiver)) => {
                        wire::acknowledge(packet, &mut output);
                        self.on_delivery(receiver, Stamp::of(wire::payload(packet))?, now_ns)?;
                    }
                    (kind, _) => bail!("a {role} got a packet of type {kind}"),
                }
            }
            input.drain(..done);
            self.connections[number].partial = input;
            self.connections[number].stream.write_all(&output).context("acknowledging")?;
        }
        Ok(())
    }

    fn on_puback(&mut self, device: usize, now_ns: u64) -> Result<()> {
        let due_ns = self.devices[device].in_flight.take().context("a PUBACK for no message")?;
        self.acknowledged += 1;
        self.puback_ns.push(now_ns.saturating_sub(due_ns));
        self.send(device)
    }

    fn on_delivery(&mut self, receiver: usize, stamp: Stamp, now_ns: u64) -> Result<()> {
        let device = self.devices.get_mut(stamp.device as usize).filter(|device| stamp.number < device.sent);
        let device = device.context("a message that nobody sent")?;
        if self.tally.count(receiver % self.destinations, stamp) {
            device.arrived += 1;
            self.delivery_ns.push(now_ns.saturating_sub(stamp.due_ns));
        }
        self.send(stamp.device as usize)
    }
}

fn open(nodes: &[SocketAddr], clients: &[Client], deadline: Instant) -> Result<Vec<TcpStream>> {
    let mut streams = Vec::new();
    for some in clients.chunks(CONNECTING * nodes.len()) {
        ensure!(Instant::now() < deadline, "only {} of {} were in by --deadline", streams.len(), clients.len());
        streams.extend(client::open(nodes, some)?);
    }
    Ok(streams)
}
