//! The absent sessions and their messages. Message `n` goes to session `n % queues`, and its payload follows from `n`.

use std::collections::HashSet;
use std::fs::File;
use std::io::{BufWriter, Read as _, Seek as _, Write as _};
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Context as _, Result, ensure};
use rand::rngs::SmallRng;
use rand::{RngCore as _, SeedableRng as _};

use super::Plan;
use crate::client::{self, Client};
use crate::publisher::Publisher;
use crate::scale::{own_id, own_topic};
use crate::{cluster, wire};

/// A payload has room for its number, and its packet is within the broker's default limit.
pub(super) const PAYLOAD_BYTES: RangeInclusive<usize> = size_of::<u64>()..=1_000_000;
pub(super) const PUBLISHERS: usize = 12;
/// What a publisher sends before it reads the PUBACKs.
const WINDOW_MESSAGES_MAX: usize = 1000;
const WINDOW_BYTES_MAX: usize = 1 << 20;
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The sample has so many sessions; fewer if they would have more messages, but at least one.
const SAMPLE_SESSIONS_MAX: u64 = 100;
const SAMPLE_MESSAGES_MAX: u64 = 200_000;
const INPUT_BYTES: usize = 64 << 10;

/// A file in `folder` with the input of `ctl backup pack` for so many sessions, as [`crate::scale::make`] would leave them.
pub(super) fn records(folder: &Path, sessions: u64) -> Result<File> {
    let mut output = BufWriter::new(tempfile::tempfile_in(folder)?);
    let (release, time_ms, never) = (env!("CARGO_PKG_VERSION"), UNIX_EPOCH.elapsed()?.as_millis(), u32::MAX);
    writeln!(output, r#"{{"header":{{"release":"{release}","time_ms":{time_ms}}}}}"#)?;
    for number in 0..sessions as usize {
        writeln!(output, r#"{{"session":{{"client_id":"{}","expiry_seconds":{never},"owner":""}}}}"#, own_id(number))?;
        writeln!(output, r#"{{"subscription":{{"filter":"{}","qos":1}}}}"#, own_topic(number))?;
    }
    writeln!(output, r#"{{"end":{{"records":{}}}}}"#, 2 * sessions)?;
    let mut file = output.into_inner()?;
    file.rewind()?;
    Ok(file)
}

/// The number, and then noise that no compression shortens.
fn payload(number: u64, bytes: usize) -> Vec<u8> {
    let mut payload = vec![0; bytes];
    let (head, noise) = payload.split_at_mut(size_of::<u64>());
    head.copy_from_slice(&number.to_be_bytes());
    SmallRng::seed_from_u64(number).fill_bytes(noise);
    payload
}

/// What the publishers share.
#[derive(Default)]
pub(super) struct Publishing {
    next: AtomicU64,
    pub(super) acknowledged: AtomicU64,
    /// Messages that were sent again after a disconnect, and may be queued twice.
    pub(super) repeated: AtomicU64,
    pub(super) is_over: AtomicBool,
}

impl Publishing {
    /// One publisher, until no message is left or it is over.
    pub(super) fn run(&self, node: SocketAddr, plan: Plan) {
        let window = (WINDOW_BYTES_MAX / plan.payload_bytes).min(WINDOW_MESSAGES_MAX) as u64;
        let publish = |number: u64| {
            wire::publish(&own_topic((number % plan.queues) as usize), 1, &payload(number, plan.payload_bytes))
        };
        let (mut connected, mut publishes) = (None, Vec::new());
        while !self.is_over.load(Relaxed) {
            if publishes.is_empty() {
                let first = self.next.fetch_add(window, Relaxed);
                if first >= plan.messages {
                    return;
                }
                publishes.extend((first..plan.messages.min(first + window)).map(publish));
            }
            let publisher = connected.take().map_or_else(|| Publisher::connect(node), Ok);
            match publisher.and_then(|mut publisher| publisher.store(&publishes).map(|()| publisher)) {
                Ok(publisher) => {
                    self.acknowledged.fetch_add(publishes.len() as u64, Relaxed);
                    publishes.clear();
                    connected = Some(publisher);
                }
                Err(error) => {
                    eprintln!("  a publisher at {node} tries again: {error:#}");
                    self.repeated.fetch_add(publishes.len() as u64, Relaxed);
                    std::thread::sleep(RETRY_PAUSE);
                }
            }
        }
    }
}

/// The persistent sessions and the queued messages of a cluster, by its metrics.
pub(super) fn counts(nodes: &[SocketAddr]) -> Result<(u64, u64)> {
    let gauge = |node: &SocketAddr, name: &str| {
        let metrics = cluster::ask(*node, "GET /metrics", "")?;
        let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<u64>().ok());
        value.with_context(|| format!("{node} has no metric {name}"))
    };
    let messages = nodes.iter().map(|node| gauge(node, "mqtt_broker_queued_messages")).sum::<Result<_>>()?;
    Ok((gauge(&nodes[0], "mqtt_broker_cluster_sessions")?, messages))
}

/// Fails unless some sessions, evenly spread, get all their messages and no others. Returns the number of those messages.
pub(super) fn compare_sample(nodes: &[SocketAddr], plan: Plan) -> Result<u64> {
    let (filled, deadline) = (plan.queues.min(plan.messages), Instant::now() + plan.phase_max);
    let sample = (SAMPLE_MESSAGES_MAX / plan.messages.div_ceil(filled)).clamp(1, SAMPLE_SESSIONS_MAX).min(filled);
    let sessions = (0..sample).map(|place| place * filled / sample).zip(nodes.iter().cycle());
    let compare = |(session, node): (u64, &SocketAddr)| {
        receive_all(*node, session, plan, deadline).with_context(|| format!("session {}", own_id(session as usize)))
    };
    sessions.map(compare).sum()
}

fn receive_all(node: SocketAddr, session: u64, plan: Plan, deadline: Instant) -> Result<u64> {
    let returning = Client { persistent: true, ..Client::publisher(own_id(session as usize)) };
    let mut stream = client::open(&[node], &[returning])?.pop().context("one client, one stream")?;
    let (wanted, mut arrived) = ((plan.messages - session).div_ceil(plan.queues), HashSet::new());
    let (mut scratch, mut input) = (vec![0; INPUT_BYTES], Vec::new());
    while (arrived.len() as u64) < wanted {
        let how_far = || format!("{} of {wanted} messages have arrived", arrived.len());
        let length = stream.read(&mut scratch).with_context(how_far)?;
        ensure!(length > 0 && Instant::now() < deadline, how_far());
        input.extend_from_slice(&scratch[..length]);
        let (mut done, mut output) = (0, Vec::new());
        while let Some(length) = wire::packet_len(&input[done..]) {
            let packet = &input[done..done + length];
            ensure!(wire::kind(packet) == wire::PUBLISH, "it got {packet:02x?} instead of a PUBLISH");
            arrived.insert(number_of(wire::payload(packet), session, plan)?);
            wire::acknowledge(packet, &mut output);
            done += length;
        }
        input.drain(..done);
        stream.write_all(&output)?;
    }
    Ok(wanted)
}

/// The number of a message that `session` has got; fails if no such one was published to it.
fn number_of(got: &[u8], session: u64, plan: Plan) -> Result<u64> {
    let number = got.first_chunk().map(|bytes| u64::from_be_bytes(*bytes));
    let is_its_own = |number: &u64| *number < plan.messages && number % plan.queues == session;
    let number = number.filter(is_its_own).filter(|number| got == payload(*number, plan.payload_bytes));
    number.with_context(|| format!("a message that nobody sent to it: {got:02x?}"))
}
