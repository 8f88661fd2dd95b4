//! Reads the topic of the positions: once from its beginning, and then what has been added. All are in its first partition.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use anyhow::{Result, bail, ensure};
use mqtt_runtime::mutex::lock;
use rdkafka::consumer::Consumer as _;
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::{Message as _, Offset, TopicPartitionList};
use tokio::time::Instant;

use super::Access;
use super::client::{Consumer, code_of};
use super::limits::{ANSWER_TIMEOUT, OPEN_TRANSACTION_GRACE_PERIOD, POLL_INTERVAL};
use super::stored::Names;
use super::topics::Probe;

pub(super) const PARTITION: i32 = 0;

/// The offset and the value of a partition's last committed record.
pub(super) type Latest = (i64, Option<Vec<u8>>);

pub(super) struct Positions {
    names: &'static Names,
    consumer: Consumer,
    /// It is not held during a wait, which another partition may have to end.
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    /// Everything before this offset has been read.
    next: i64,
    /// For each of the bridge's partitions.
    latest: BTreeMap<u16, Latest>,
    /// The last values of bridges with other names, by partition and name.
    others: BTreeMap<(u16, String), Vec<u8>>,
}

impl Positions {
    pub(super) fn new(access: &Access, names: &'static Names) -> Result<Positions> {
        Ok(Positions { names, consumer: consumer(access, names, "read_committed")?, known: Mutex::default() })
    }

    /// Waits until every transaction before the high watermark `end` has ended. An open one hides all later positions, also committed
    /// ones. `fence` gets the bridge's partitions that have records behind one that lasts.
    pub(super) fn wait_until_stable(
        &self,
        access: &Access,
        end: i64,
        mut fence: impl FnMut(BTreeSet<u16>),
    ) -> Result<()> {
        let (began, mut has_fenced) = (Instant::now(), false);
        loop {
            let stable = self.stable_end()?;
            if stable >= end {
                return Ok(());
            }
            if !has_fenced && began.elapsed() >= OPEN_TRANSACTION_GRACE_PERIOD {
                let (all, mut partitions) = (consumer(access, self.names, "read_uncommitted")?, BTreeSet::new());
                read(&all, self.names, stable..end, |(name, partition), _, _| {
                    partitions.extend((name == self.names.name).then_some(partition))
                })?;
                fence(partitions);
                has_fenced = true;
                continue;
            }
            ensure!(
                began.elapsed() < ANSWER_TIMEOUT,
                "another producer has an open transaction in the topic {}; Kafka ends it at its timeout, and kafka-transactions.sh finds one that hangs",
                self.names.topic
            );
            std::thread::park_timeout(POLL_INTERVAL / 5);
        }
    }

    /// Reads what is committed and not hidden by an open transaction. Returns the high watermark, and the partition's last record.
    pub(super) fn catch_up(&self, probe: &Probe, partition: u16) -> Result<(i64, Option<Latest>)> {
        let mut known = lock(&self.known);
        let (first, end) = probe.offsets(&self.names.topic, PARTITION)?;
        ensure!(known.next <= end, "the topic {} has become shorter", self.names.topic);
        if known.next < end {
            let stable = self.stable_end()?;
            read(&self.consumer, self.names, known.next.max(first)..stable, |(name, partition), offset, value| {
                match value.map(<[u8]>::to_vec) {
                    value if name == self.names.name => _ = known.latest.insert(partition, (offset, value)),
                    Some(value) => _ = known.others.insert((partition, name.to_owned()), value),
                    None => _ = known.others.remove(&(partition, name.to_owned())),
                }
            })?;
            known.next = known.next.max(stable);
        }
        Ok((end, known.latest.get(&partition).cloned()))
    }

    /// The names and the values that other bridges have for a partition, as far as the topic is read.
    pub(super) fn others(&self, partition: u16) -> Vec<(String, Vec<u8>)> {
        let known = lock(&self.known);
        let of_partition = known.others.iter().filter(|((of, _), _)| *of == partition);
        of_partition.map(|((_, name), value)| (name.clone(), value.clone())).collect()
    }

    /// The offset of the first open transaction, or else the high watermark.
    fn stable_end(&self) -> Result<i64> {
        let offsets = self.consumer.fetch_watermarks(&self.names.topic, PARTITION, ANSWER_TIMEOUT);
        let explain =
            |error| self.consumer.context().explain(format!("the topic {}: {}", self.names.topic, code_of(&error)));
        Ok(offsets.map_err(explain)?.1)
    }
}

/// librdkafka demands the name of a group, which this consumer never joins.
fn consumer(access: &Access, names: &Names, isolation: &str) -> Result<Consumer> {
    let mut config = access.consumer_config(&names.bridge)?;
    config.set("isolation.level", isolation).set("enable.partition.eof", "true").set("fetch.wait.max.ms", "10");
    config.set("allow.auto.create.topics", "false").remove("message.max.bytes");
    Access::create(&config)
}

/// Hands the bridge's name and the partition, the offset and the value of each record for this queue and group at these offsets to `visit`.
fn read(
    consumer: &Consumer,
    names: &Names,
    offsets: std::ops::Range<i64>,
    mut visit: impl FnMut((&str, u16), i64, Option<&[u8]>),
) -> Result<()> {
    if offsets.is_empty() {
        return Ok(());
    }
    let mut assignment = TopicPartitionList::new();
    assignment.add_partition_offset(&names.topic, PARTITION, Offset::Offset(offsets.start))?;
    consumer.assign(&assignment)?;
    let mut progress_at = Instant::now();
    loop {
        match consumer.poll(POLL_INTERVAL) {
            Some(Ok(record)) if record.offset() < offsets.end => {
                if let Some(key) = record.key().and_then(|key| names.parse_key(key)) {
                    visit(key, record.offset(), record.payload());
                }
                progress_at = Instant::now();
            }
            Some(Ok(_) | Err(KafkaError::PartitionEOF(_))) => return Ok(consumer.unassign()?),
            Some(Err(error)) if !is_passing(code_of(&error)) => {
                bail!(consumer.context().explain(format!("reading the topic {}: {}", names.topic, code_of(&error))));
            }
            _ if progress_at.elapsed() >= ANSWER_TIMEOUT => {
                bail!(consumer.context().explain(format!("reading the topic {} takes too long", names.topic)));
            }
            _ => {}
        }
    }
}

/// The consumer needs no right to its group, and connects again by itself. Any other error may mean that it has skipped a record.
fn is_passing(code: Code) -> bool {
    matches!(code, Code::GroupAuthorizationFailed | Code::BrokerTransportFailure | Code::AllBrokersDown)
}
