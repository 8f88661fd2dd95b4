//! A consumer of all partitions of an inbound bridge's topics, from the group's offsets on. Every call blocks.
//!
//! It commits for the group without joining it: a bridge runs once, and its successor need not wait for a session to end.

use std::ffi::CStr;
use std::ptr;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use mqtt_client::Message;
use rdkafka::bindings as c;
use rdkafka::consumer::{CommitMode, Consumer as _};
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::message::BorrowedMessage;
use rdkafka::{Message as _, Offset, TopicPartitionList};
use tokio::time::Instant;

use super::client::{Consumer, code_of, set_default};
use super::limits::{ANSWER_TIMEOUT, HANDFUL_BYTES_MAX, POLL_INTERVAL, RECOMMIT_INTERVAL, RECORD_OVERHEAD_BYTES};
use super::messages::Fetched;
use super::topics::Probe;
use super::{Access, Inbound};

pub(super) struct Consumption<'a> {
    settings: &'a Inbound,
    probe: Probe,
    consumer: Consumer,
    cluster: String,
    topics: Vec<Topic<'a>>,
    committed_at: Option<Instant>,
}

struct Topic<'a> {
    name: &'a str,
    id: String,
    partitions: Vec<Partition>,
}

/// Each is the offset after the last record of its kind.
struct Partition {
    fetched: i64,
    confirmed: Arc<AtomicI64>,
    committed: i64,
}

/// A record on its way to the broker.
pub(super) struct Arrival {
    pub message: Result<Message, Box<Unfit>>,
    pub receipt: Receipt,
}

/// A record that cannot become a message.
pub(super) struct Unfit {
    pub place: String,
    pub value: Vec<u8>,
    pub reason: String,
}

/// The right to commit a record. It has no effect after its consumption has ended.
pub(super) struct Receipt {
    confirmed: Arc<AtomicI64>,
    pub offset: i64,
}

/// The group's offset is not in its partition.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Gap(String);

impl<'a> Consumption<'a> {
    /// Finds the group's offsets, and commits nothing. A topic without any begins at its end if `skips_old`.
    pub(super) fn open(settings: &'a Inbound, skips_old: bool) -> Result<Consumption<'a>> {
        let probe = Probe::new(&settings.access)?;
        let cluster = probe.greet()?;
        let mut config = settings.access.consumer_config(&settings.group)?;
        // A commit waits so long for the group's coordinator.
        config
            .set("isolation.level", "read_committed")
            .set("session.timeout.ms", ANSWER_TIMEOUT.as_millis().to_string());
        set_default(&mut config, "fetch.wait.max.ms", 100);
        let consumer = Access::create(&config)?;
        let mut opened = Consumption { settings, probe, consumer, cluster, topics: Vec::new(), committed_at: None };
        opened.topics = settings.topics.iter().map(|name| opened.find(name, skips_old)).collect::<Result<_>>()?;
        // The first attempt to connect may have failed.
        while opened.consumer.poll(POLL_INTERVAL).is_some() {}
        opened.consumer.context().forget_trouble();
        opened.probe.observer().forget_trouble();
        Ok(opened)
    }

    pub(super) fn begin(&self) -> Result<()> {
        Ok(self.consumer.assign(&self.offsets(|partition| partition.fetched)?)?)
    }

    /// The records that have arrived, up to a bound. Without any, it waits a moment for one.
    pub(super) fn fetch(&mut self) -> Result<Vec<Arrival>> {
        let (mut arrivals, mut bytes) = (Vec::new(), 0);
        while bytes < HANDFUL_BYTES_MAX {
            let record = match self.consumer.poll(if arrivals.is_empty() { POLL_INTERVAL } else { Duration::ZERO }) {
                Some(Ok(record)) => record,
                // The consumer goes on with the other brokers.
                Some(Err(error)) if matches!(code_of(&error), Code::BrokerTransportFailure | Code::Resolve) => break,
                Some(Err(error)) => return Err(self.explain("reading", &error)),
                None => break,
            };
            let topic = self.topics.iter_mut().find(|topic| topic.name == record.topic());
            let Some(partition) = topic.and_then(|topic| topic.partitions.get_mut(record.partition() as usize)) else {
                bail!("Kafka has sent a record of the partition {} of {}", record.partition(), record.topic());
            };
            partition.fetched = record.offset() + 1;
            let fetched = Fetched {
                cluster: &self.cluster,
                topic: record.topic(),
                partition: record.partition(),
                offset: record.offset(),
                key: record.key(),
                value: record.payload().unwrap_or_default(),
                headers: headers(&record),
            };
            let unfit = |reason| Box::new(Unfit { place: fetched.place(), value: fetched.value.to_vec(), reason });
            let message = self.settings.route.message(&fetched).map_err(unfit);
            bytes += RECORD_OVERHEAD_BYTES + message.as_ref().map_or(fetched.value.len(), Message::size);
            let receipt = Receipt { confirmed: partition.confirmed.clone(), offset: record.offset() };
            arrivals.push(Arrival { message, receipt });
        }
        Ok(arrivals)
    }

    /// Fails if Kafka was away, since it may have been restored, and if a topic has been replaced or has grown.
    pub(super) fn verify(&self) -> Result<()> {
        for Topic { name, id, partitions } in &self.topics {
            let now = self.probe.describe_existing(name)?;
            ensure!(now.id == *id && now.partitions == partitions.len(), "the topic {name} has changed");
        }
        self.check_connection()
    }

    /// Commits what is confirmed. Kafka forgets the offsets of a group without members after some days, so they are also repeated.
    pub(super) fn commit(&mut self) -> Result<()> {
        self.check_connection()?;
        for at in self.consumer.position()?.elements() {
            let topic = self.topics.iter_mut().find(|topic| topic.name == at.topic());
            // Retention may later delete up to the end of the markers and aborted records that follow the last record.
            if let Some(partition) = topic.and_then(|topic| topic.partitions.get_mut(at.partition() as usize))
                && let Offset::Offset(next) = at.offset()
                && partition.confirmed.load(Relaxed) == partition.fetched
            {
                partition.fetched = partition.fetched.max(next);
                partition.confirmed.store(partition.fetched, Relaxed);
            }
        }
        let mut is_due = self.committed_at.is_none_or(|at| at.elapsed() >= RECOMMIT_INTERVAL);
        for partition in self.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            let before = std::mem::replace(&mut partition.committed, partition.confirmed.load(Relaxed));
            is_due |= partition.committed != before;
        }
        if is_due {
            let offsets = self.offsets(|partition| partition.committed)?;
            self.consumer.commit(&offsets, CommitMode::Sync).map_err(|error| self.explain("committing", &error))?;
            self.committed_at = Some(Instant::now());
        }
        Ok(())
    }

    fn check_connection(&self) -> Result<()> {
        let observer = self.probe.observer();
        ensure!(!observer.was_down(), observer.explain("the connection is lost"));
        Ok(())
    }

    fn find(&self, name: &'a str, skips_old: bool) -> Result<Topic<'a>> {
        let description = self.probe.describe_existing(name)?;
        description.check_read(name)?;
        let mut asked = TopicPartitionList::new();
        asked.add_partition_range(name, 0, description.partitions as i32 - 1);
        let found = self.consumer.committed_offsets(asked, ANSWER_TIMEOUT);
        let found =
            found.and_then(|found| found.elements().iter().map(|at| at.error().map(|()| at.offset())).collect());
        let committed: Vec<Offset> = found.map_err(|error| {
            // Without the right to the group, the request only times out, and the cause comes on the side.
            let mut reported = std::iter::from_fn(|| self.consumer.poll(POLL_INTERVAL)?.err());
            let cause = reported.find(|error| code_of(error) == Code::GroupAuthorizationFailed);
            self.explain("asking for the group's offsets", &cause.unwrap_or(error))
        })?;
        // A partition that was added later has only new records.
        let skips_old = skips_old && committed.iter().all(|offset| !matches!(offset, Offset::Offset(_)));
        let partition = |(index, committed)| {
            let (first, end) = self.probe.offsets(name, index)?;
            let next = match committed {
                Offset::Offset(next) if (first..=end).contains(&next) => next,
                Offset::Offset(next) => bail!(self.gap(name, index, next, first..end)),
                _ if skips_old => end,
                _ => first,
            };
            Ok(Partition { fetched: next, confirmed: Arc::new(AtomicI64::new(next)), committed: next })
        };
        Ok(Topic { name, id: description.id, partitions: (0..).zip(committed).map(partition).collect::<Result<_>>()? })
    }

    fn gap(&self, topic: &str, index: i32, next: i64, kept: std::ops::Range<i64>) -> Gap {
        let what = match next < kept.start {
            true => format!("has deleted the offsets {next} to {}, which were not read", kept.start - 1),
            false => format!("ends at {}, before the group's offset {next}, so it has lost records", kept.end),
        };
        let group = &self.settings.group;
        Gap(format!(
            "the partition {index} of {topic} {what}; to go on, run kafka-consumer-groups.sh --group {group} \
             --topic {topic}:{index} --reset-offsets --to-earliest --execute"
        ))
    }

    fn offsets(&self, of: impl Fn(&Partition) -> i64) -> Result<TopicPartitionList> {
        let mut offsets = TopicPartitionList::new();
        for Topic { name, partitions, .. } in &self.topics {
            for (index, partition) in (0..).zip(partitions) {
                offsets.add_partition_offset(name, index, Offset::Offset(of(partition)))?;
            }
        }
        Ok(offsets)
    }

    fn explain(&self, what: &str, error: &KafkaError) -> anyhow::Error {
        let group = &self.settings.group;
        match code_of(error) {
            Code::GroupAuthorizationFailed => anyhow!("the user lacks the right Read on the group {group}; grant it"),
            Code::UnknownMemberId => anyhow!("the group {group} has members; give the bridge a group of its own"),
            code => self.consumer.context().explain(format!("{what}: {code}")),
        }
    }
}

impl Receipt {
    /// The broker has the record's message.
    pub(super) fn confirm(self) {
        self.confirmed.store(self.offset + 1, Relaxed);
    }
}

/// The names and values of a record's headers. The crate `rdkafka` panics at a name that is not UTF-8.
fn headers<'a>(record: &'a BorrowedMessage<'_>) -> Vec<(&'a [u8], &'a [u8])> {
    let (mut all, mut headers) = (Vec::new(), ptr::null_mut());
    let (mut name, mut value, mut bytes) = (ptr::null(), ptr::null(), 0);
    // SAFETY: the record owns its headers. A name ends with 0, and a value that is not null has so many bytes.
    unsafe {
        let has_headers = Code::from(c::rd_kafka_message_headers(record.ptr(), &raw mut headers)) == Code::NoError;
        while has_headers
            && Code::from(c::rd_kafka_header_get_all(headers, all.len(), &raw mut name, &raw mut value, &raw mut bytes))
                == Code::NoError
        {
            let value = if value.is_null() { &[] } else { std::slice::from_raw_parts(value.cast::<u8>(), bytes) };
            all.push((CStr::from_ptr(name).to_bytes(), value));
        }
    }
    all
}
