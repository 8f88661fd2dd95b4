//! The producer of one partition of the queue, and its transaction: the records of a batch together with the position.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow};
use mqtt_runtime::mutex::lock;
use rdkafka::ClientConfig;
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseRecord, Producer as _};
use tokio::time::Instant;

use super::Access;
use super::client::{Delivery, Producer, code_of, serve, set_default};
use super::limits::{
    ABORT_TIMEOUT, ANSWER_TIMEOUT, DELIVERY_TIMEOUT, POLL_INTERVAL, RECORD_BYTES_MAX, TRANSACTION_TIMEOUT,
};
use super::positions::PARTITION;
use super::records::Records;
use crate::evidence::{self, Cause};

/// Stands for the index of a record in the delivery of the position.
const POSITION: usize = usize::MAX;

/// After an error it is dropped, which spares the bridge librdkafka's many ways to recover.
pub(super) struct Writer {
    producer: Producer,
    transactional_id: Option<String>,
    batch_bytes_max: usize,
}

/// What is still to be written of a batch.
#[derive(Clone)]
pub(super) struct Load {
    pub records: Arc<Records>,
    /// For each record.
    pub fates: Vec<Fate>,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Fate {
    Due,
    /// It was in a record batch that Kafka has called invalid, and is sent alone.
    Suspect,
    /// Rejected, or written outside of a transaction.
    Settled,
}

/// The record with a position.
pub(super) struct Mark<'a> {
    pub topic: &'a str,
    pub key: String,
    pub value: Vec<u8>,
    /// The key that the position had so far, which is deleted.
    pub replaced_key: Option<String>,
}

/// Why records were not written.
pub(super) enum Setback {
    /// Another producer has the transactional id, or Kafka was away. Nothing is committed, and the position must be read again.
    Stale(anyhow::Error),
    Refused(Refusal),
    Failed(anyhow::Error),
}

/// Kafka does not take some records, or takes no record batches of this size.
#[derive(Default)]
pub(super) struct Refusal {
    /// The index and the reason of each.
    pub rejected: Vec<(usize, evidence::Refusal)>,
    /// Records among which is an invalid one.
    pub suspects: Vec<usize>,
    /// Records that Kafka has taken, outside of a transaction.
    pub written: Vec<usize>,
    /// Half the size of a refused record batch.
    pub batch_bytes_max: Option<usize>,
}

impl Writer {
    /// With a transactional id, it fences every earlier producer of that id, and ends its transaction.
    pub(super) fn open(access: &Access, transactional_id: Option<String>, batch_bytes_max: usize) -> Result<Writer> {
        let producer = Access::create(&config(access, transactional_id.as_deref(), batch_bytes_max)?)?;
        let writer = Writer { producer, transactional_id, batch_bytes_max };
        if writer.transactional_id.is_some() {
            writer.producer.init_transactions(ANSWER_TIMEOUT).map_err(|error| writer.explain(&error))?;
        }
        serve(&writer.producer);
        writer.producer.context().forget_trouble();
        Ok(writer)
    }

    /// Fails unless the user may use this transactional id. Kafka looks at the right first, then refuses the timeout, and stores nothing.
    pub(super) fn check_right(access: &Access, transactional_id: String) -> Result<()> {
        let mut config = config(access, Some(&transactional_id), 1)?;
        let producer = Access::create(config.set("transaction.timeout.ms", i32::MAX.to_string()))?;
        let writer = Writer { producer, transactional_id: Some(transactional_id), batch_bytes_max: 1 };
        match writer.producer.init_transactions(ANSWER_TIMEOUT) {
            Err(error) if code_of(&error) != Code::InvalidTransactionTimeout => Err(writer.explain(&error)),
            _ => Ok(()),
        }
    }

    /// Whether it may still write. If Kafka was away, it may have been restored.
    pub(super) fn is_sound(&self) -> bool {
        serve(&self.producer);
        let observer = self.producer.context();
        !observer.was_down() && !observer.is_refused() && self.producer.client().fatal_error().is_none()
    }

    /// Delivers the records, and the position in an open transaction. Returns the offset of the position.
    pub(super) fn send(&self, Load { records, fates }: &Load, mark: Option<&Mark<'_>>) -> Result<i64, Setback> {
        if self.transactional_id.is_some() {
            self.producer.begin_transaction().map_err(|error| self.setback(&error))?;
        }
        let mut refusal = Refusal::default();
        for (index, fate) in fates.iter().enumerate().filter(|(_, fate)| **fate != Fate::Settled) {
            if *fate == Fate::Suspect {
                self.settle(records, &mut refusal)?;
            }
            let record = records.get(index);
            let headers =
                record.headers().fold(OwnedHeaders::new_with_capacity(record.headers().len()), |all, (key, value)| {
                    all.insert(Header { key, value: Some(value) })
                });
            let addressed = BaseRecord::<[u8], [u8], _>::with_opaque_to(record.topic, index).headers(headers);
            match self.producer.send(BaseRecord { key: record.key, payload: record.value, ..addressed }) {
                Ok(()) if *fate == Fate::Suspect => _ = self.settle(records, &mut refusal)?,
                Ok(()) => {}
                Err((error, _)) if code_of(&error) == Code::MessageSizeTooLarge => {
                    let reason =
                        format!("Kafka: a record of {} bytes exceeds the option message.max.bytes", record.bytes());
                    refusal.rejected.push((index, evidence::Refusal::of_content(reason)));
                }
                // An earlier record has failed, and its delivery says why.
                Err((error, _)) => {
                    return Err(self.settle(records, &mut refusal).err().unwrap_or_else(|| self.setback(&error)));
                }
            }
        }
        let sent =
            mark.filter(|_| refusal.rejected.is_empty()).map_or(Ok(()), |Mark { topic, key, value, replaced_key }| {
                if let Some(key) = replaced_key {
                    let tombstone =
                        BaseRecord::<_, [u8], _>::with_opaque_to(topic, POSITION).partition(PARTITION).key(key);
                    self.producer.send(tombstone).map_err(|(error, _)| error)?;
                }
                let record = BaseRecord::with_opaque_to(topic, POSITION).partition(PARTITION).key(key).payload(value);
                self.producer.send(record).map_err(|(error, _)| error)
            });
        let offset = self.settle(records, &mut refusal)?;
        sent.map(|()| offset).map_err(|error| self.setback(&error))
    }

    /// After an error, the transaction may be committed or not.
    pub(super) fn commit(&self) -> Result<(), Setback> {
        self.producer.commit_transaction(ANSWER_TIMEOUT).map_err(|error| self.setback(&error))
    }

    /// Consumers wait for an open transaction, and the next producer may be long in coming.
    pub(super) fn abort(self) {
        if self.transactional_id.is_some() && self.is_sound() {
            _ = self.producer.abort_transaction(ABORT_TIMEOUT);
        }
    }

    /// Waits for all deliveries, which `message.timeout.ms` bounds. The crate's own `flush` would wait in steps of 100 ms.
    fn settle(&self, records: &Records, refusal: &mut Refusal) -> Result<i64, Setback> {
        let (observer, began) = (self.producer.context(), Instant::now());
        while self.producer.in_flight_count() > 0 {
            std::thread::park_timeout((began.elapsed() / 8).clamp(Duration::from_millis(1), POLL_INTERVAL));
            serve(&self.producer);
            if observer.was_down() || observer.is_refused() {
                return Err(Setback::Stale(observer.explain("the connection is lost")));
            }
        }
        let (mut offset, mut failure) = (-1, None);
        let mut too_large = BTreeMap::<(&str, i32), Vec<usize>>::new();
        let mut invalid = BTreeMap::<(&str, i32), (Code, Vec<usize>)>::new();
        for Delivery { index, partition, outcome } in std::mem::take(&mut *lock(&observer.deliveries)) {
            match outcome {
                Ok(of_position) if index == POSITION => offset = offset.max(of_position),
                Ok(_) if self.transactional_id.is_some() => {}
                Ok(_) => refusal.written.push(index),
                Err(Code::MessageSizeTooLarge | Code::MessageBatchTooLarge) if index != POSITION => {
                    too_large.entry((records.get(index).topic, partition)).or_default().push(index);
                }
                Err(code) if index != POSITION && !is_outage(code) => {
                    invalid.entry((records.get(index).topic, partition)).or_insert((code, Vec::new())).1.push(index);
                }
                // These only follow from the failure of another record.
                Err(code @ (Code::PurgeQueue | Code::PurgeInflight)) => failure = failure.or(Some((index, code))),
                Err(code) => failure = Some((index, code)),
            }
        }
        too_large.values().for_each(|indexes| self.blame_size(records, indexes, refusal));
        // Kafka refuses a whole record batch for one record, and librdkafka does not always tell for which.
        for ((topic, _), (code, indexes)) in invalid {
            let (cause, how) = match code {
                Code::InvalidRecord | Code::InvalidDifferentRecord => (Cause::Content, " as invalid".to_owned()),
                _ => (Cause::Unknown(format!("{code:?}")), format!(": {code}")),
            };
            let words = format!("Kafka: the topic {topic} refuses the record{how}");
            match indexes[..] {
                [only] => refusal.rejected.push((only, evidence::Refusal { cause, words })),
                _ => refusal.suspects.extend(indexes),
            }
        }
        match failure {
            _ if !refusal.rejected.is_empty() || !refusal.suspects.is_empty() || refusal.batch_bytes_max.is_some() => {
                Err(Setback::Refused(std::mem::take(refusal)))
            }
            None => Ok(offset),
            Some((index, code)) => {
                let topic = if index == POSITION { "of the positions" } else { records.get(index).topic };
                Err(self.classify(code, observer.explain(format!("writing to the topic {topic}: {code}"))))
            }
        }
    }

    /// A topic's limit is for a record batch, so a record is only to blame if it was alone in its own.
    fn blame_size(&self, records: &Records, indexes: &[usize], refusal: &mut Refusal) {
        let mut shared_bytes = None;
        for &index in indexes {
            let record = records.get(index);
            if indexes.len() == 1 || record.bytes() >= self.batch_bytes_max {
                let (bytes, topic) = (record.bytes(), record.topic);
                let reason = format!("Kafka: a record of {bytes} bytes exceeds max.message.bytes of the topic {topic}");
                refusal.rejected.push((index, evidence::Refusal::of_content(reason)));
            } else {
                *shared_bytes.get_or_insert(0) += record.bytes();
            }
        }
        let half = shared_bytes.map(|bytes: usize| (bytes.min(self.batch_bytes_max) / 2).max(1));
        refusal.batch_bytes_max = refusal.batch_bytes_max.into_iter().chain(half).min();
    }

    fn setback(&self, error: &KafkaError) -> Setback {
        self.classify(code_of(error), self.explain(error))
    }

    fn classify(&self, code: Code, error: anyhow::Error) -> Setback {
        let is_fence = |code| matches!(code, Code::Fenced | Code::ProducerFenced | Code::InvalidProducerEpoch);
        let is_fenced = is_fence(code) || self.producer.client().fatal_error().is_some_and(|(code, _)| is_fence(code));
        if is_fenced { Setback::Stale(error) } else { Setback::Failed(error) }
    }

    fn explain(&self, error: &KafkaError) -> anyhow::Error {
        serve(&self.producer);
        match (code_of(error), &self.transactional_id) {
            (Code::TransactionalIdAuthorizationFailed, Some(id)) => {
                let prefix = id.rsplit_once('-').map_or("", |(prefix, _)| prefix);
                anyhow!("the user lacks the right Write on the transactional ids that begin with {prefix}-; grant it")
            }
            (Code::UnsupportedFeature, Some(_)) => {
                anyhow!("this Kafka has no transactions; set `delivery: atLeastOnce`")
            }
            _ => self.producer.context().explain(error),
        }
    }
}

/// Whether an error is about Kafka, a part of it, a right or the producer, whatever the record.
fn is_outage(code: Code) -> bool {
    let is_local = (code as i32) < Code::Unknown as i32 && code != Code::InvalidDifferentRecord;
    is_local
        || matches!(
            code,
            Code::UnknownTopicOrPartition
                | Code::LeaderNotAvailable
                | Code::NotLeaderForPartition
                | Code::RequestTimedOut
                | Code::BrokerNotAvailable
                | Code::ReplicaNotAvailable
                | Code::NetworkException
                | Code::NotEnoughReplicas
                | Code::NotEnoughReplicasAfterAppend
                | Code::KafkaStorageError
                | Code::ThrottlingQuotaExceeded
                | Code::TopicAuthorizationFailed
                | Code::ClusterAuthorizationFailed
                | Code::TransactionalIdAuthorizationFailed
                | Code::InvalidProducerEpoch
                | Code::ProducerFenced
                | Code::UnknownProducerId
                | Code::InvalidProducerIdMapping
                | Code::InvalidTransactionalState
                | Code::ConcurrentTransactions
                | Code::OutOfOrderSequenceNumber
        )
}

fn config(access: &Access, transactional_id: Option<&str>, batch_bytes_max: usize) -> Result<ClientConfig> {
    let mut config = access.config()?;
    config.set("enable.idempotence", "true").set("batch.size", batch_bytes_max.to_string());
    // The batches of the readers are the bound. A full queue would fail every attempt at the same batch.
    config.set("queue.buffering.max.messages", "0");
    config.set("topic.metadata.propagation.max.ms", "3000");
    // Keys then go where Java's producers put them.
    set_default(&mut config, "partitioner", "murmur2_random");
    set_default(&mut config, "linger.ms", 2);
    set_default(&mut config, "message.max.bytes", RECORD_BYTES_MAX);
    set_default(&mut config, "message.timeout.ms", DELIVERY_TIMEOUT.as_millis());
    set_default(&mut config, "transaction.timeout.ms", TRANSACTION_TIMEOUT.as_millis());
    match transactional_id {
        Some(id) => config.set("transactional.id", id),
        // Later records would otherwise overtake one that has failed.
        None => config.set("enable.gapless.guarantee", "true"),
    };
    Ok(config)
}
