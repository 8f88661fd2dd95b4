//! Devices with persistent sessions that return all at once, on one thread. One that is refused or disconnected connects again.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Result, ensure};
use rand::rngs::SmallRng;
use rand::{RngCore as _, SeedableRng as _};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::client::{self, Client};
use crate::wire;

pub(super) const BROADCAST_TOPIC: &str = "devices/all";
/// Sessions that are made together. Few, so that the nodes keep no memory of many connections.
const BATCH: usize = 100;
/// What has not come after so long a silence is lost.
const SILENCE_MAX: Duration = Duration::from_secs(60);
const RETRY_PAUSE_MS: Range<u64> = 500..2_000;
const RETRIES_MAX: usize = 100;

/// Devices by their numbers, each with one topic.
pub(super) struct Devices<'n> {
    nodes: &'n [SocketAddr],
    payload_bytes: u32,
    topic_of: fn(usize) -> String,
}

#[derive(Default)]
pub(super) struct Tally {
    pub(super) lost: usize,
    pub(super) retries: usize,
}

struct Device {
    id: String,
    node: SocketAddr,
    topic: String,
    payload_bytes: u32,
    handling: Duration,
    missing: BTreeSet<u32>,
}

pub(super) fn own_topic(device: usize) -> String {
    format!("devices/{device}")
}

/// The number, and then noise that no compression shortens.
pub(super) fn payload(topic: &str, number: u32, bytes: u32) -> Vec<u8> {
    let mut payload = vec![0; bytes as usize];
    let seed = BuildHasherDefault::<DefaultHasher>::default().hash_one((topic, number));
    SmallRng::seed_from_u64(seed).fill_bytes(&mut payload);
    payload[..size_of::<u32>()].copy_from_slice(&number.to_be_bytes());
    payload
}

fn client_id(device: usize) -> String {
    format!("device-{device}")
}

impl<'n> Devices<'n> {
    /// Makes the sessions, and leaves them.
    pub(super) fn subscribe(
        nodes: &'n [SocketAddr],
        devices: &[usize],
        payload_bytes: u32,
        topic_of: fn(usize) -> String,
    ) -> Result<Self> {
        let client = |device| Client { persistent: true, ..Client::subscriber(client_id(device), topic_of(device), 1) };
        for batch in devices.chunks(BATCH) {
            for mut stream in client::open(nodes, &Vec::from_iter(batch.iter().copied().map(client)))? {
                stream.write_all(&wire::DISCONNECT)?;
            }
        }
        Ok(Devices { nodes, payload_bytes, topic_of })
    }

    /// Lets these devices return for the messages with these numbers. Each message takes `handling` before it is acknowledged.
    pub(super) fn read(&self, devices: &[usize], numbers: Range<u32>, handling: Duration) -> Result<Tally> {
        let device = |(device, node): (&usize, &SocketAddr)| Device {
            id: client_id(*device),
            node: *node,
            topic: (self.topic_of)(*device),
            payload_bytes: self.payload_bytes,
            handling,
            missing: numbers.clone().collect(),
        };
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            let devices = devices.iter().zip(self.nodes.iter().cycle()).map(device);
            let (mut running, mut all) = (devices.map(Device::run).collect::<JoinSet<_>>(), Tally::default());
            while let Some(ended) = running.join_next().await {
                let tally = ended??;
                all.lost += tally.lost;
                all.retries += tally.retries;
            }
            Ok(all)
        })
    }
}

impl Device {
    async fn run(mut self) -> Result<Tally> {
        let mut retries = 0;
        while let Err(error) = self.receive().await {
            ensure!(error.raw_os_error() != Some(libc::EMFILE), "{} has no descriptor; raise `ulimit -n`", self.id);
            ensure!(retries < RETRIES_MAX, "{} gives up after {retries} connections: {error}", self.id);
            retries += 1;
            sleep(Duration::from_millis(rand::random_range(RETRY_PAUSE_MS))).await;
        }
        Ok(Tally { lost: self.missing.len(), retries })
    }

    async fn connect(&self) -> io::Result<TcpStream> {
        let mut stream = TcpStream::connect(self.node).await?;
        stream.set_nodelay(true)?;
        stream.write_all(&wire::connect(&self.id, true)).await?;
        match stream.read_u32().await?.to_be_bytes() {
            [0x20, 2, _, 0] => Ok(stream),
            _ => Err(io::ErrorKind::ConnectionRefused.into()),
        }
    }

    /// One connection, until nothing is missing or nothing more comes.
    async fn receive(&mut self) -> io::Result<()> {
        let mut stream = timeout(SILENCE_MAX, self.connect()).await??;
        let mut input = Vec::with_capacity(self.payload_bytes as usize);
        while !self.missing.is_empty() {
            let Some(length) = wire::packet_len(&input) else {
                let Ok(read) = timeout(SILENCE_MAX, stream.read_buf(&mut input)).await else { break };
                if read? == 0 {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
                continue;
            };
            let (received, mut answer) = (wire::payload(&input[..length]), Vec::new());
            let number = received.first_chunk().map(|bytes| u32::from_be_bytes(*bytes));
            if let Some(number) = number.filter(|number| received == payload(&self.topic, *number, self.payload_bytes))
            {
                self.missing.remove(&number);
            }
            wire::acknowledge(&input[..length], &mut answer);
            input.drain(..length);
            sleep(self.handling).await;
            stream.write_all(&answer).await?;
        }
        stream.write_all(&wire::DISCONNECT).await
    }
}
