//! Reads of retained values: by many exact topics, as a home automation server does at its start, and by wildcards that match few.

use std::collections::HashSet;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};

use super::contender::Cluster;
use super::cost::Reading;
use super::options::Options;
use super::sample::{Column, Sample};
use crate::client::{self, Client};
use crate::publisher::Publisher;
use crate::wire;

/// Clients that subscribe one after the other, each at the next node and to topics of its own; the median counts.
const CLIENTS: usize = 3;
/// Clients that each have one wildcard filter.
pub(super) const SPARSE_CLIENTS: u32 = 60;
/// Retained topics of each device that no such filter matches.
const ATTRIBUTES: u32 = 5;
/// Values that are published together.
const BATCH: usize = 100;
/// The return code of a refused subscription.
const REFUSED: u8 = 0x80;

/// Measures with one SUBSCRIBE for all topics, and with one for each, sent without waiting.
pub(super) fn measure(cluster: &Cluster, topics: u32, record: &mut dyn FnMut(Sample)) -> Result<()> {
    let nodes = &cluster.running.nodes;
    // They stay, so that the end of one's subscriptions costs the next nothing.
    let mut streams = Vec::new();
    for (load, per_packet) in [("one SUBSCRIBE for all", topics as usize), ("one SUBSCRIBE for each", 1)] {
        let mut samples = Vec::new();
        for node in nodes.iter().cycle().take(CLIENTS) {
            let home = format!("home-{}", streams.len());
            let topics: Vec<String> = (0..topics).map(|number| format!("{home}/{number}/state")).collect();
            store(nodes[0], &topics).context("storing retained values")?;
            let mut stream =
                client::open(&[*node], &[Client::publisher(home)])?.pop().context("one client, one stream")?;
            let packets =
                topics.chunks(per_packet).zip(1..=u16::MAX).map(|(some, id)| wire::subscribe_all(id, some, 0));
            let packets: Vec<u8> = packets.flatten().collect();

            let (before, begun) = (Reading::of(cluster)?, Instant::now());
            let mut writer = stream.try_clone()?;
            // The broker may answer before it reads on.
            let writing = std::thread::spawn(move || writer.write_all(&packets));
            receive(&mut stream, &topics)?;
            let mut sample = Sample::new(load.into());
            sample.set(Column::Time, begun.elapsed().as_secs_f64() * 1e3);
            before.until_now(cluster)?.record(&mut sample, topics.len() as u64);
            ensure!(matches!(writing.join(), Ok(Ok(()))), "subscribing has failed");
            samples.push(sample);
            streams.push(stream);
        }
        record(Sample::median(&samples.iter().collect::<Vec<_>>()).context("no client")?);
    }
    Ok(())
}

/// Measures filters whose wildcard spans all devices, and whose last level only one device has.
pub(super) fn measure_sparse(cluster: &Cluster, options: &Options) -> Result<Sample> {
    let (nodes, count) = (&cluster.running.nodes, options.retained_topics);
    let others: Vec<_> =
        (0..count).map(|number| format!("dev/{}/a{}", number / ATTRIBUTES, number % ATTRIBUTES)).collect();
    let step = count / ATTRIBUTES / SPARSE_CLIENTS;
    let wanted: Vec<_> = (0..SPARSE_CLIENTS).map(|number| format!("dev/{}/only{number}", number * step)).collect();
    store(nodes[0], &others).and_then(|()| store(nodes[0], &wanted)).context("storing retained values")?;
    let clients: Vec<_> = (0..SPARSE_CLIENTS).map(|number| Client::publisher(format!("reader-{number}"))).collect();
    let mut streams = client::open(nodes, &clients)?;
    // Followers may still apply what was stored.
    std::thread::sleep(options.warm_up);

    let (before, begun) = (Reading::of(cluster)?, Instant::now());
    for (number, stream) in streams.iter_mut().enumerate() {
        stream.set_read_timeout(Some(options.deadline))?;
        stream.write_all(&wire::subscribe(1, &format!("dev/+/only{number}"), 1))?;
    }
    for (stream, topic) in streams.iter_mut().zip(wanted) {
        receive(stream, &[topic])?;
    }
    let mut sample = Sample::new(format!("{SPARSE_CLIENTS} filters"));
    sample.set(Column::Time, begun.elapsed().as_secs_f64() * 1e3);
    before.until_now(cluster)?.record(&mut sample, SPARSE_CLIENTS.into());
    Ok(sample)
}

/// The value of each topic is its name.
fn store(node: SocketAddr, topics: &[String]) -> Result<()> {
    let mut publisher = Publisher::connect(node)?;
    for some in topics.chunks(BATCH) {
        let mut publishes: Vec<_> = some.iter().map(|topic| wire::publish(topic, 1, topic.as_bytes())).collect();
        publishes.iter_mut().for_each(|publish| publish[0] |= wire::RETAIN);
        publisher.store(&publishes)?;
    }
    Ok(())
}

/// Reads until the values of all topics have come.
fn receive(stream: &mut TcpStream, topics: &[String]) -> Result<()> {
    let mut missing: HashSet<&[u8]> = topics.iter().map(String::as_bytes).collect();
    let (mut scratch, mut input) = (vec![0; 64 << 10], Vec::new());
    while !missing.is_empty() {
        let lost = || format!("LOST: {} of {} retained values did not come", missing.len(), topics.len());
        let length = stream.read(&mut scratch).with_context(lost)?;
        ensure!(length > 0, "{}: the broker has disconnected the client", lost());
        input.extend_from_slice(&scratch[..length]);
        let mut done = 0;
        while let Some(length) = wire::packet_len(&input[done..]) {
            let packet = &input[done..done + length];
            done += length;
            if wire::kind(packet) == wire::PUBLISH {
                missing.remove(wire::payload(packet));
            } else if wire::kind(packet) == wire::SUBACK {
                let mut codes = packet.iter().skip(wire::header_len(packet) + 2);
                ensure!(codes.all(|code| *code != REFUSED), "a subscription was refused");
            }
        }
        input.drain(..done);
    }
    Ok(())
}
