//! A node whose disk is full: which requests it refuses or holds, which continue, and that it recovers without help (K1).
//!
//! The data directory is on a small file system in memory, mounted in a namespace of the broker.

use std::collections::{BTreeSet, VecDeque};
use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use mqtt_admin_api::node::StorageState;
use mqtt_model::message::QoS;
use mqtt_model::protocol::{ReasonCode, Version};
use tokio::time::{Instant, sleep, timeout};

use crate::client::{Dial, Event, Identity, Receiver, Sender, connect};
use crate::cluster::{self, Node, READY_TIMEOUT};

const STORED: &str = "disk/stored";
const PASSING: &str = "disk/passing";
const PATIENCE: Duration = Duration::from_secs(30);
/// A publisher that has no answer for so long is taken to wait for room.
const WAIT: Duration = Duration::from_secs(3);

fn identity(client_id: &str, version: Version, persistent: bool) -> Identity {
    Identity { client_id: client_id.into(), version, persistent }
}

/// Fills the node's file system.
fn fill(node: &Node) -> Result<PathBuf> {
    let path = node.inside(node.data_dir())?.join("filler");
    let mut file = File::create(&path)?;
    for size in [1 << 20, 4 << 10, 1] {
        let block = vec![0; size];
        loop {
            match file.write(&block) {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::StorageFull => break,
                Err(error) => return Err(error).context("filling the disk"),
            }
        }
    }
    Ok(path)
}

/// A client that publishes one message at a time.
struct Publisher {
    sender: Sender,
    receiver: Receiver,
    sent: u16,
}

impl Publisher {
    async fn connect(dial: &Dial, client_id: &str) -> Result<Publisher> {
        let (sender, receiver, _) = connect(dial, &identity(client_id, Version::V5, false)).await?;
        Ok(Publisher { sender, receiver, sent: 0 })
    }

    /// Connects, repeatedly until the node accepts.
    async fn reconnect(dial: &Dial, client_id: &str) -> Result<Publisher> {
        let deadline = Instant::now() + READY_TIMEOUT;
        loop {
            match Publisher::connect(dial, client_id).await {
                Err(error) if Instant::now() >= deadline => return Err(error),
                Err(_) => sleep(Duration::from_millis(50)).await,
                Ok(publisher) => return Ok(publisher),
            }
        }
    }

    /// Publishes; returns the reason code of the PUBACK, which must be a success, or of the DISCONNECT that came instead.
    async fn publish(&mut self, topic: &str, payload: &[u8]) -> Result<ReasonCode> {
        self.sent += 1;
        self.sender.publish(QoS::AtLeastOnce, false, self.sent, topic, payload).await?;
        self.answer().await
    }

    async fn answer(&mut self) -> Result<ReasonCode> {
        match timeout(PATIENCE, self.receiver.next()).await.context("no PUBACK")?? {
            Event::PubAck { packet_id, reason } if packet_id == self.sent && !reason.is_error() => Ok(reason),
            Event::Disconnect { reason } => Ok(reason),
            other => bail!("instead of a PUBACK: {other:?}"),
        }
    }
}

/// Subscribes a persistent session to [`STORED`] and disconnects it, and an ephemeral client to [`PASSING`], which
/// stays.
async fn subscribe(dial: &Dial) -> Result<Receiver> {
    let (mut sender, mut receiver, _) = connect(dial, &identity("stored", Version::V5, true)).await?;
    sender.subscribe(1, QoS::AtLeastOnce, &[STORED]).await?;
    ensure!(matches!(receiver.next().await?, Event::SubAck { .. }), "no SUBACK");
    sender.disconnect().await?;
    let (mut sender, mut receiver, _) = connect(dial, &identity("passing", Version::V5, false)).await?;
    sender.subscribe(1, QoS::AtLeastOnce, &[PASSING]).await?;
    ensure!(matches!(receiver.next().await?, Event::SubAck { .. }), "no SUBACK");
    // The connection lives as long as both halves.
    tokio::task::spawn_local(async move {
        while sender.ping().await.is_ok() {
            sleep(Duration::from_secs(5)).await;
        }
    });
    Ok(receiver)
}

/// Every acknowledged message is delivered when the session resumes.
async fn assert_stored(dial: &Dial, acknowledged: &[Vec<u8>]) -> Result<()> {
    let (mut sender, mut receiver, present) = connect(dial, &identity("stored", Version::V5, true)).await?;
    ensure!(present, "the session is gone");
    let mut missing: BTreeSet<&[u8]> = acknowledged.iter().map(Vec::as_slice).collect();
    let deadline = Instant::now() + PATIENCE;
    while !missing.is_empty() {
        let left = deadline.saturating_duration_since(Instant::now());
        let event = timeout(left, receiver.next()).await;
        let event = event.with_context(|| format!("{} acknowledged messages are missing", missing.len()))??;
        if let Event::Publish { packet_id, payload, .. } = event {
            missing.remove(payload.as_slice());
            sender.acknowledge(packet_id).await?;
        }
    }
    Ok(())
}

fn payload(number: usize) -> Vec<u8> {
    let mut payload = format!("{number:08}").into_bytes();
    payload.resize(4_096, b'.');
    payload
}

pub(crate) async fn a_full_disk_refuses_and_recovers() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let mut nodes = cluster::start_on_small_disks(directory.path(), 1, &[0])?;
    nodes[0].until_ready().await?;
    let dial = nodes[0].dial();
    let mut passing = subscribe(&dial).await?;
    let mut publisher = Publisher::connect(&dial, "publisher").await?;
    let mut acknowledged = Vec::new();
    for number in 0..20 {
        ensure!(publisher.publish(STORED, &payload(number)).await? == ReasonCode::SUCCESS, "it is not full yet");
        acknowledged.push(payload(number));
    }
    let mut refused = Vec::new();
    for number in 0..3 {
        refused.push(Publisher::connect(&dial, &format!("refused {number}")).await?);
    }
    let filler = fill(&nodes[0])?;
    // A write that fails ends the connection. A message that comes when the store is known to be full waits.
    let (mut numbers, mut waiting) = (20..60, Vec::new());
    for mut publisher in refused {
        loop {
            let number = numbers.next().context("too few publishes were refused")?;
            match timeout(WAIT, publisher.publish(STORED, &payload(number))).await.ok().transpose()? {
                Some(ReasonCode::SUCCESS) => acknowledged.push(payload(number)),
                Some(ReasonCode::SERVER_BUSY) => break,
                Some(other) => bail!("refused with {other:?}"),
                None => break waiting.push((publisher, number)),
            }
        }
    }
    nodes[0].until_storage(StorageState::Full).await?;
    for _ in 0..10 {
        ensure!(publisher.publish(PASSING, b"x").await? == ReasonCode::SUCCESS, "what is not stored needs no disk");
        let Event::Publish { topic, .. } = timeout(PATIENCE, passing.next()).await?? else { bail!("no message") };
        ensure!(topic == PASSING, "{topic}");
    }
    fs::remove_file(filler)?;
    for (mut publisher, number) in waiting {
        ensure!(publisher.answer().await? == ReasonCode::SUCCESS, "a publisher that has waited is disconnected");
        acknowledged.push(payload(number));
    }
    let number = until_stored(&dial, 100).await?;
    acknowledged.push(payload(number));
    nodes[0].until_storage(StorageState::Healthy).await?;
    nodes[0].check()?;
    assert_stored(&dial, &acknowledged).await
}

/// A client with a persistent session that publishes at QoS 2, and repeats what was not answered when it reconnects.
struct Exact {
    sender: Sender,
    receiver: Receiver,
    /// Number of messages so far. Each has its number, from 1, as packet id.
    count: u16,
    /// Published, and not yet received.
    waiting: VecDeque<u16>,
    /// Released, and not yet completed.
    releasing: BTreeSet<u16>,
}

impl Exact {
    async fn connect(dial: &Dial) -> Result<Exact> {
        let (sender, receiver, _) = connect(dial, &identity("exact", Version::V5, true)).await?;
        Ok(Exact { sender, receiver, count: 0, waiting: VecDeque::new(), releasing: BTreeSet::new() })
    }

    /// Publishes so many messages at once, and waits for their PUBRECs. False if the broker ends the connection instead.
    async fn publish(&mut self, count: u16) -> Result<bool> {
        for _ in 0..count {
            self.count += 1;
            self.sender.publish(QoS::ExactlyOnce, false, self.count, STORED, &payload(self.count.into())).await?;
            self.waiting.push_back(self.count);
        }
        while let Some(id) = self.waiting.front().copied() {
            match timeout(PATIENCE, self.receiver.next()).await.with_context(|| format!("{id} is not answered"))?? {
                Event::PubRec { packet_id, reason: ReasonCode::SUCCESS } if packet_id == id => {
                    self.waiting.pop_front();
                    self.releasing.insert(id);
                    self.sender.release(id).await?;
                }
                Event::PubComp { packet_id } => {
                    ensure!(self.releasing.remove(&packet_id), "{packet_id} is not being released");
                }
                event if asks_to_retry(&event) => return Ok(false),
                other => bail!("instead of the PUBREC of {id}: {other:?}"),
            }
        }
        Ok(true)
    }

    /// Connects again and repeats what was not answered. False if that is refused, too.
    async fn resume(&mut self, dial: &Dial) -> Result<bool> {
        let Ok(connected) = connect(dial, &identity("exact", Version::V5, true)).await else { return Ok(false) };
        (self.sender, self.receiver, _) = connected;
        for id in &self.releasing {
            self.sender.release(*id).await?;
        }
        for id in &self.waiting {
            self.sender.publish(QoS::ExactlyOnce, true, *id, STORED, &payload((*id).into())).await?;
        }
        self.publish(0).await
    }
}

fn asks_to_retry(event: &Event) -> bool {
    matches!(event, Event::Disconnect { reason: ReasonCode::SERVER_BUSY | ReasonCode::USE_ANOTHER_SERVER })
}

/// The same at QoS 2: a publisher that repeats what was not answered loses nothing, and nothing arrives twice.
pub(crate) async fn a_full_disk_refuses_exactly_once() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let mut nodes = cluster::start_on_small_disks(directory.path(), 1, &[0])?;
    nodes[0].until_ready().await?;
    let dial = nodes[0].dial();
    let (mut sender, mut receiver, _) = connect(&dial, &identity("stored", Version::V5, true)).await?;
    sender.subscribe(1, QoS::ExactlyOnce, &[STORED]).await?;
    ensure!(matches!(receiver.next().await?, Event::SubAck { .. }), "no SUBACK");
    sender.disconnect().await?;
    let mut exact = Exact::connect(&dial).await?;
    ensure!(exact.publish(8).await?, "it is not full yet");
    let (mut subscriber, mut answers, _) = connect(&dial, &identity("subscriber", Version::V5, true)).await?;
    let filler = fill(&nodes[0])?;
    // Some are still stored by the publisher's shard, but the shard of the receiving session has no space.
    let length = fs::metadata(&filler)?.len();
    File::options().write(true).open(&filler)?.set_len(length - (24 << 10))?;
    while timeout(WAIT, exact.publish(8)).await.unwrap_or(Ok(false))? {
        ensure!(exact.count < 120, "no publish was refused");
    }
    nodes[0].until_storage(StorageState::Full).await?;
    // They are stored if a compaction or the reserve has room for them, and must not wait otherwise.
    let filters: Vec<String> = ('a'..='j').map(|name| format!("disk/{name}{}", "x".repeat(4_000))).collect();
    subscriber.subscribe(9, QoS::ExactlyOnce, &filters.iter().map(String::as_str).collect::<Vec<_>>()).await?;
    let answer = timeout(PATIENCE, answers.next()).await??;
    ensure!(answer.grants() || asks_to_retry(&answer), "SUBSCRIBE is answered with {answer:?}");
    fs::remove_file(filler)?;
    let deadline = Instant::now() + READY_TIMEOUT;
    while !(exact.resume(&dial).await? && exact.publish(8).await?) {
        ensure!(Instant::now() < deadline, "nothing is stored although there is space");
        sleep(Duration::from_millis(100)).await;
    }
    nodes[0].check()?;

    let (mut sender, mut receiver, present) = connect(&dial, &identity("stored", Version::V5, true)).await?;
    ensure!(present, "the session is gone");
    let mut got: Vec<u16> = Vec::new();
    while got.last() != Some(&exact.count) {
        match timeout(PATIENCE, receiver.next()).await.with_context(|| format!("{} messages came", got.len()))?? {
            Event::Publish { packet_id, payload, .. } => {
                got.push(std::str::from_utf8(&payload[..8])?.parse()?);
                sender.receive(packet_id).await?;
            }
            Event::PubRel { packet_id } => sender.complete(packet_id).await?,
            other => bail!("instead of a message: {other:?}"),
        }
    }
    ensure!(got.iter().copied().eq(1..=exact.count), "{} were published, received: {got:?}", exact.count);
    Ok(())
}

/// Publishes until a message is stored; returns its number.
async fn until_stored(dial: &Dial, from: usize) -> Result<usize> {
    let deadline = Instant::now() + READY_TIMEOUT;
    for number in from.. {
        let mut publisher = Publisher::reconnect(dial, "after").await?;
        if publisher.publish(STORED, &payload(number)).await? == ReasonCode::SUCCESS {
            return Ok(number);
        }
        ensure!(Instant::now() < deadline, "nothing is stored although there is space");
        sleep(Duration::from_millis(100)).await;
    }
    bail!("out of numbers")
}

pub(crate) async fn one_full_disk_of_three_loses_nothing() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let mut nodes = cluster::start_on_small_disks(directory.path(), 3, &[0])?;
    for node in &mut nodes {
        node.until_ready().await?;
    }
    nodes[0].until_failover_ready().await?;
    let other = nodes[1].dial();
    let _passing = subscribe(&other).await?;
    let mut publisher = Publisher::connect(&other, "publisher").await?;
    let mut stranded = Publisher::connect(&nodes[0].dial(), "stranded").await?;
    let filler = fill(&nodes[0])?;
    let mut acknowledged = Vec::new();
    for number in 0..200 {
        match publisher.publish(STORED, &payload(number)).await? {
            ReasonCode::SUCCESS => acknowledged.push(payload(number)),
            // The leader's disk is full, or on a busy machine the node has lost its lease for a moment.
            _ => publisher = Publisher::reconnect(&other, "publisher").await?,
        }
    }
    ensure!(acknowledged.len() > 100, "a majority has space, but only {} were stored", acknowledged.len());
    nodes[0].until_storage(StorageState::Full).await?;
    nodes[1].until_storage(StorageState::Healthy).await.context("it is full where it is full")?;
    let answer = stranded.publish(STORED, &payload(200)).await.context("it waits although other nodes have room")?;
    acknowledged.extend((answer == ReasonCode::SUCCESS).then(|| payload(200)));
    fs::remove_file(filler)?;
    nodes[0].until_failover_ready().await.context("the node with the full disk has not caught up")?;
    // Now the node that was full is needed for a majority.
    nodes[2].kill()?;
    let number = until_stored(&other, 1_000).await?;
    acknowledged.push(payload(number));
    nodes[0].check()?;
    assert_stored(&other, &acknowledged).await
}
