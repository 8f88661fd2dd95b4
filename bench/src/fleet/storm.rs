//! Many devices connect: all at once with TLS and passwords, or at a rate without. One that is refused tries again after a random pause.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::contender::Cluster;
use super::cost::Reading;
use super::options::Options;
use super::sample::{Column, Sample};
use crate::access::Access;
use crate::running::CONNACK_MAX;
use crate::tls::Stream;
use crate::wire;

/// How long a device waits for its CONNACK before it tries again.
const ATTEMPT_MAX: Duration = Duration::from_secs(30);
const PAUSE_MS: Range<u64> = 100..1000;

/// A device that is in.
struct Connected {
    _stream: Box<dyn Stream>,
    waited: Duration,
    retries: u32,
}

/// The first storm makes the sessions, and the second finds them. It includes the end of the first one's connections.
pub(super) fn measure(cluster: &Cluster, options: &Options, record: &mut dyn FnMut(Sample)) -> Result<()> {
    let access = cluster.access.as_ref().context("a storm needs passwords")?;
    let (runtime, mut connected) = (runtime()?, Vec::new());
    for load in ["first connect", "reconnect"] {
        let before = Reading::of(cluster)?;
        connected.clear();
        connected = runtime.block_on(connect_all(cluster, options.storm_devices, Duration::ZERO, options.deadline))?;
        record(sample(load.into(), before, cluster, &connected)?);
    }
    let wrong = wire::login("stranger", &access.credentials(0).0, "wrong");
    let login = attempt(cluster.running.nodes[0], Some(access), &wrong);
    let answer = runtime.block_on(async { timeout(ATTEMPT_MAX, login).await });
    ensure!(!matches!(answer, Ok(Ok(_))), "the broker accepts a wrong password, so it has checked none");
    Ok(())
}

/// Connects `devices` at the rate of `options`.
pub(super) fn ramp(cluster: &Cluster, devices: u32, options: &Options) -> Result<Sample> {
    // The connections of the previous sample may still be ending.
    std::thread::sleep(options.warm_up);
    runtime()?.block_on(async {
        let (before, interval) = (Reading::of(cluster)?, Duration::from_secs(1) / options.connect_rate);
        let connected = connect_all(cluster, devices, interval, options.deadline).await?;
        sample(format!("{} a second", options.connect_rate), before, cluster, &connected)
    })
}

/// Whether a node lets a device in.
pub(super) fn try_login(node: SocketAddr, access: &Access) -> Result<()> {
    let (user, password) = access.credentials(0);
    let connect = wire::login(&format!("bench-start-{}", node.port()), &user, &password);
    runtime()?.block_on(async { timeout(CONNACK_MAX, attempt(node, Some(access), &connect)).await?.map(drop) })
}

fn runtime() -> Result<Runtime> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?)
}

fn sample(load: String, before: Reading, cluster: &Cluster, connected: &[Connected]) -> Result<Sample> {
    let (cost, mut sample) = (before.until_now(cluster)?, Sample::new(load));
    cost.record(&mut sample, connected.len() as u64);
    sample.set(Column::Time, cost.elapsed.as_secs_f64() * 1e3);
    sample.set(Column::Retries, connected.iter().map(|device| f64::from(device.retries)).sum());
    let waits_ns = connected.iter().map(|device| device.waited.as_nanos() as u64).collect();
    sample.set_waits([Column::ConnackMedian, Column::ConnackP99], waits_ns);
    Ok(sample)
}

/// Connects one device every `interval`, to the nodes in turn. All must be in within `timeout` after the last was due.
async fn connect_all(cluster: &Cluster, devices: u32, interval: Duration, timeout: Duration) -> Result<Vec<Connected>> {
    let (begin, mut tasks) = (Instant::now(), JoinSet::new());
    let deadline = begin + interval * devices + timeout;
    for (number, node) in (0..devices).zip(cluster.running.nodes.iter().copied().cycle()) {
        let access = cluster.access.clone();
        tasks.spawn(async move {
            let mut due = begin;
            if !interval.is_zero() {
                sleep_until(begin + interval * number).await;
                // The timer's lateness of up to a millisecond is not the broker's.
                due = Instant::now();
            }
            connect(node, number, access, due, deadline).await
        });
    }
    let results = tasks.join_all().await;
    let failed = results.iter().filter(|result| result.is_err()).count();
    results
        .into_iter()
        .collect::<Result<_>>()
        .with_context(|| format!("{failed} of {devices} were not in by --deadline"))
}

async fn connect(
    node: SocketAddr,
    number: u32,
    access: Option<Access>,
    due: Instant,
    deadline: Instant,
) -> Result<Connected> {
    let id = format!("device-{number}");
    let packet = match access.as_ref().map(|access| access.credentials(number)) {
        Some((user, password)) => wire::login(&id, &user, &password),
        None => wire::connect(&id, false),
    };
    let mut retries = 0;
    loop {
        let answer =
            timeout_at(deadline.min(Instant::now() + ATTEMPT_MAX), attempt(node, access.as_ref(), &packet)).await;
        let pause = Duration::from_millis(rand::random_range(PAUSE_MS));
        match answer.context("no CONNACK").and_then(|result| result) {
            Ok(stream) => return Ok(Connected { _stream: stream, waited: due.elapsed(), retries }),
            Err(error) if Instant::now() + pause >= deadline => return Err(error),
            Err(_) => sleep(pause).await,
        }
        retries += 1;
    }
}

async fn attempt(node: SocketAddr, access: Option<&Access>, connect: &[u8]) -> Result<Box<dyn Stream>> {
    let plain = TcpStream::connect(node).await?;
    plain.set_nodelay(true)?;
    let mut stream: Box<dyn Stream> = match access {
        Some(access) => access.connector.handshake(plain).await?,
        None => Box::new(plain),
    };
    stream.write_all(connect).await?;
    stream.flush().await?;
    match stream.read_u32().await?.to_be_bytes() {
        [0x20, 2, _, 0] => Ok(stream),
        other => bail!("answered {other:02x?}"),
    }
}
