//! The devices, on one thread. Each numbers its messages, sends at its own moment of every second, and repeats after a reconnect what was
//! not acknowledged.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, timeout};

use super::tally;
use crate::wire;

const PERIOD: Duration = Duration::from_secs(1);
const CONNECT_MAX: Duration = Duration::from_secs(10);
/// A device with so many unacknowledged messages makes no new ones.
const WAITING_MAX: usize = 64;
const PUBACK_BYTES: usize = 4;

/// The running devices; they stop when this is dropped.
pub(crate) struct Fleet {
    shared: Arc<Shared>,
    _running: oneshot::Sender<()>,
}

#[derive(Default)]
struct Shared {
    /// Messages a second of all devices.
    rate: AtomicU32,
    connected: AtomicU64,
    disconnects: AtomicU64,
    made: AtomicU64,
    acknowledged: AtomicU64,
    acknowledged_by_device: Vec<AtomicU32>,
    /// The waits for PUBACKs, while they are timed.
    waits_ns: Mutex<Option<Vec<u64>>>,
}

struct Device {
    number: u32,
    shared: Arc<Shared>,
    /// Messages are acknowledged in order, so this is also the number of the oldest in `waiting`.
    acknowledged: u32,
    /// When each unacknowledged message was first sent.
    waiting: VecDeque<Instant>,
    /// What is left of the rate after whole messages.
    credit: u64,
}

impl Fleet {
    /// Connects so many devices to the nodes in turn, each with one message a second.
    pub(crate) fn start(nodes: &[SocketAddr], devices: u32) -> io::Result<Fleet> {
        let acknowledged_by_device = (0..devices).map(|_| AtomicU32::new(0)).collect();
        let shared = Arc::new(Shared { rate: devices.into(), acknowledged_by_device, ..Shared::default() });
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let begin = Instant::now();
        for (number, node) in (0..devices).zip(nodes.iter().cycle()) {
            let (shared, credit) = (shared.clone(), number.into());
            let device = Device { number, shared, acknowledged: 0, waiting: VecDeque::new(), credit };
            runtime.spawn(device.run(*node, begin + PERIOD * number / devices));
        }
        let (running, dropped) = oneshot::channel();
        std::thread::Builder::new().name("devices".into()).spawn(move || runtime.block_on(dropped))?;
        Ok(Fleet { shared, _running: running })
    }

    /// Sets the messages a second of all devices. Only a device that waits for no PUBACK sends more than one.
    pub(crate) fn set_rate(&self, rate: u32) {
        self.shared.rate.store(rate, Relaxed);
    }

    pub(crate) fn connected(&self) -> u64 {
        self.shared.connected.load(Relaxed)
    }

    pub(crate) fn disconnects(&self) -> u64 {
        self.shared.disconnects.load(Relaxed)
    }

    pub(crate) fn acknowledged(&self) -> u64 {
        self.shared.acknowledged.load(Relaxed)
    }

    pub(crate) fn unacknowledged(&self) -> u64 {
        self.shared.made.load(Relaxed).saturating_sub(self.acknowledged())
    }

    pub(super) fn acknowledged_by_device(&self) -> Vec<u32> {
        self.shared.acknowledged_by_device.iter().map(|count| count.load(Relaxed)).collect()
    }

    pub(crate) fn begin_timing(&self) {
        *self.shared.waits_ns() = Some(Vec::new());
    }

    /// The waits for the PUBACKs since [`Fleet::begin_timing`], sorted.
    pub(crate) fn end_timing(&self) -> Vec<u64> {
        let mut waits_ns = self.shared.waits_ns().take().unwrap_or_default();
        waits_ns.sort_unstable();
        waits_ns
    }
}

impl Shared {
    fn waits_ns(&self) -> MutexGuard<'_, Option<Vec<u64>>> {
        self.waits_ns.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Device {
    async fn run(mut self, node: SocketAddr, first: Instant) {
        let mut ticks = interval_at(first, PERIOD);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            ticks.tick().await;
            let Ok(Ok(stream)) = timeout(CONNECT_MAX, self.connect(node)).await else { continue };
            self.shared.connected.fetch_add(1, Relaxed);
            // MQTT 3.1.1 gives no reason for the end of a connection.
            let _ = self.report(stream, &mut ticks).await;
            self.shared.connected.fetch_sub(1, Relaxed);
            self.shared.disconnects.fetch_add(1, Relaxed);
        }
    }

    async fn connect(&self, node: SocketAddr) -> io::Result<TcpStream> {
        let mut stream = TcpStream::connect(node).await?;
        stream.set_nodelay(true)?;
        stream.write_all(&wire::connect(&format!("device-{}", self.number), false)).await?;
        match stream.read_u32().await?.to_be_bytes() {
            [0x20, 2, _, 0] => Ok(stream),
            _ => Err(io::ErrorKind::ConnectionRefused.into()),
        }
    }

    /// Publishes until the connection ends.
    async fn report(&mut self, mut stream: TcpStream, ticks: &mut Interval) -> io::Result<()> {
        let topic = tally::topic(self.number);
        let mut publish = wire::publish(&topic, 1, &tally::payload(self.number, 0));
        let (mut input, mut filled) = ([0; PUBACK_BYTES * WAITING_MAX], 0);
        let (mut output, mut sent) = (Vec::new(), self.acknowledged);
        loop {
            output.clear();
            while sent < self.acknowledged + self.waiting.len() as u32 {
                let (packet_id_at, payload_at) =
                    (wire::packet_id_offset(&publish), publish.len() - tally::PAYLOAD_BYTES);
                wire::set_packet_id(&mut publish, packet_id_at, packet_id(sent));
                publish[payload_at..].copy_from_slice(&tally::payload(self.number, sent));
                output.extend_from_slice(&publish);
                sent += 1;
            }
            stream.write_all(&output).await?;
            tokio::select! {
                biased;
                read = stream.read(&mut input[filled..]) => {
                    filled += Some(read?).filter(|length| *length > 0).ok_or(io::ErrorKind::UnexpectedEof)?;
                    let whole = filled - filled % PUBACK_BYTES;
                    input[..whole].chunks(PUBACK_BYTES).try_for_each(|puback| self.acknowledge(puback))?;
                    input.copy_within(whole..filled, 0);
                    filled -= whole;
                }
                _ = ticks.tick() => self.make_messages(),
            }
        }
    }

    fn make_messages(&mut self) {
        let devices = self.shared.acknowledged_by_device.len() as u64;
        self.credit += u64::from(self.shared.rate.load(Relaxed));
        let due = (self.credit / devices) as usize;
        self.credit %= devices;
        let count = due.min(if self.waiting.is_empty() { due } else { 1 }).min(WAITING_MAX - self.waiting.len());
        self.waiting.extend(std::iter::repeat_n(Instant::now(), count));
        self.shared.made.fetch_add(count as u64, Relaxed);
    }

    fn acknowledge(&mut self, puback: &[u8]) -> io::Result<()> {
        if puback != wire::puback(packet_id(self.acknowledged).to_be_bytes()) {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let sent = self.waiting.pop_front().ok_or(io::ErrorKind::InvalidData)?;
        self.acknowledged += 1;
        self.shared.acknowledged_by_device[self.number as usize].store(self.acknowledged, Relaxed);
        self.shared.acknowledged.fetch_add(1, Relaxed);
        if let Some(waits_ns) = &mut *self.shared.waits_ns() {
            waits_ns.push(sent.elapsed().as_nanos() as u64);
        }
        Ok(())
    }
}

fn packet_id(message: u32) -> u16 {
    (message % u32::from(u16::MAX)) as u16 + 1
}
