//! Measures latency at a fixed rate: one publisher and one subscriber, on a core that constantly checks the clock and
//! both sockets. A runtime that sleeps between events would measure its own wake-up time.
//!
//! The time of a message starts when it was due, not when it was sent: if a broker makes the load generator wait, that
//! counts.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};

use crate::client::{self, Client};
use crate::figure::{Figure, percentile};
use crate::wire;

/// Size of the read buffer.
const SCRATCH_BYTES: usize = 64 * 1024;
/// How long the last messages may take to arrive.
const TAIL_MAX: Duration = Duration::from_secs(5);
/// Bytes of a payload that contain the message's number.
const NUMBER_BYTES: usize = 8;
/// Syncs that are timed to know the disk.
const SYNCS: usize = 200;

/// A constant stream of messages.
#[derive(Clone, Copy, Debug)]
pub struct Rate {
    /// Messages per second.
    pub per_second: u32,
    /// Bytes per payload; at least eight, for the number.
    pub payload: usize,
    /// QoS of the messages and the subscription.
    pub qos: u8,
    /// The subscriber has a persistent session.
    pub persistent: bool,
}

/// Sends for `warm_up` and then for `measure`; only the messages of the latter count, and all of them must arrive. In a
/// cluster, publisher and subscriber are at different nodes. `cpu` returns the brokers' CPU time so far, and `folder` is on
/// their disk.
pub fn run(
    nodes: &[SocketAddr],
    folder: &Path,
    rate: Rate,
    warm_up: Duration,
    measure: Duration,
    cpu: impl Fn() -> Result<Duration>,
) -> Result<Figure> {
    ensure!(rate.payload >= NUMBER_BYTES, "a payload of {} bytes does not tell its number", rate.payload);
    let [mut subscriber, mut publisher] = connect(nodes, rate)?;
    let mut publish = wire::publish("bench/latency", rate.qos, &vec![b'x'; rate.payload]);
    let packet_id_at = wire::packet_id_offset(&publish);
    let number_at = publish.len() - rate.payload;

    let interval = Duration::from_secs(1) / rate.per_second;
    let uncounted = u64::from(rate.per_second) * warm_up.as_millis() as u64 / 1000;
    let total = uncounted + u64::from(rate.per_second) * measure.as_millis() as u64 / 1000;
    ensure!(total > uncounted, "{measure:?} is too short for {} a second", rate.per_second);
    let mut taken_ns = Vec::with_capacity((total - uncounted) as usize);
    let (mut scratch, mut partial, mut output) = (vec![0; SCRATCH_BYTES], Vec::new(), Vec::new());

    let sync_ns = rate.persistent.then(|| sync_ns(folder, &publish)).transpose().context("timing the disk")?;

    let start = Instant::now();
    let due = |number: u64| start + interval * number as u32;
    let (mut sent, mut received) = (0_u64, 0_u64);
    let mut cpu_before = cpu()?;
    while received < total {
        let now = Instant::now();
        if sent < total && now >= due(sent) {
            publish[number_at..number_at + NUMBER_BYTES].copy_from_slice(&sent.to_be_bytes());
            if rate.qos > 0 {
                wire::set_packet_id(&mut publish, packet_id_at, (sent % 65_535) as u16 + 1);
            }
            send(&mut publisher, &publish).context("publishing")?;
            sent += 1;
        } else if now > due(total) + TAIL_MAX {
            bail!("{} of {total} messages did not arrive", total - received);
        }
        // Read the acknowledgements, without waiting for them.
        receive(&mut publisher, &mut scratch)?;
        let length = receive(&mut subscriber, &mut scratch)?;
        if length == 0 {
            continue;
        }
        let now = Instant::now();
        partial.extend_from_slice(&scratch[..length]);
        let mut done = 0;
        while let Some(length) = wire::packet_len(&partial[done..]) {
            let packet = &partial[done..done + length];
            done += length;
            if wire::kind(packet) != wire::PUBLISH {
                continue;
            }
            let number = wire::payload(packet).first_chunk().map(|bytes| u64::from_be_bytes(*bytes));
            let number = number.context("a message that nobody sent")?;
            ensure!(number == received, "message {number} came when {received} was expected");
            if number == uncounted {
                cpu_before = cpu()?;
            }
            received += 1;
            if number >= uncounted {
                taken_ns.push(now.saturating_duration_since(due(number)).as_nanos() as u64);
            }
            wire::acknowledge(packet, &mut output);
        }
        partial.drain(..done);
        send(&mut subscriber, &output).context("acknowledging")?;
        output.clear();
    }
    let cpu_ns = cpu()?.saturating_sub(cpu_before).as_nanos() as f64 / taken_ns.len() as f64;
    taken_ns.sort_unstable();
    let (median_ns, p99_ns) = (percentile(&taken_ns, 0.5) as f64, percentile(&taken_ns, 0.99) as f64);
    Ok(Figure::Latency { median_ns, p99_ns, cpu_ns, sync_ns })
}

/// The median time to append `bytes` to a file in `folder` and `fdatasync` it.
fn sync_ns(folder: &Path, bytes: &[u8]) -> io::Result<f64> {
    let mut file = tempfile::NamedTempFile::new_in(folder)?;
    let mut taken_ns = Vec::with_capacity(SYNCS);
    for _ in 0..SYNCS {
        let begun = Instant::now();
        file.write_all(bytes)?;
        file.as_file().sync_data()?;
        taken_ns.push(begun.elapsed().as_nanos() as u64);
    }
    taken_ns.sort_unstable();
    Ok(percentile(&taken_ns, 0.5) as f64)
}

fn connect(nodes: &[SocketAddr], rate: Rate) -> Result<[TcpStream; 2]> {
    let clients = [
        Client {
            persistent: rate.persistent,
            ..Client::subscriber("bench-latency-sub".into(), "bench/latency".into(), rate.qos)
        },
        Client::publisher("bench-latency-pub".into()),
    ];
    let streams: [TcpStream; 2] =
        client::open(nodes, &clients)?.try_into().map_err(|_| anyhow::anyhow!("two clients are two streams"))?;
    for stream in &streams {
        stream.set_nonblocking(true)?;
    }
    Ok(streams)
}

/// The number of bytes read; 0 if there are none now.
fn receive(stream: &mut TcpStream, scratch: &mut [u8]) -> Result<usize> {
    match stream.read(scratch) {
        Ok(0) => bail!("closed by the broker"),
        Ok(length) => Ok(length),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(0),
        Err(error) => Err(error.into()),
    }
}

fn send(stream: &mut TcpStream, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match stream.write(bytes) {
            Ok(written) => bytes = &bytes[written..],
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => std::hint::spin_loop(),
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
