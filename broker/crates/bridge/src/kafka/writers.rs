//! The writers of all partitions, each with the position that it has read after fencing its predecessor. Every call blocks.
//!
//! A writer that is not fenced is the only one of its partition, so its position is Kafka's, unless Kafka was restored or a topic was
//! replaced. At any sign of that the writer is dropped, and the next one reads the position again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use anyhow::{Context as _, Result, anyhow, ensure};
use mqtt_runtime::mutex::lock;
use mqtt_runtime::note;

use super::Access;
use super::limits::RECORD_BATCH_BYTES_MAX;
use super::positions::{PARTITION, Positions};

use super::stored::{Names, Stored, TopicIds};
use super::topics::{self, Description, Probe};
use super::writer::{Fate, Load, Mark, Refusal, Setback, Writer};
use crate::evidence;
use crate::position::Position;
use crate::target::IGNORES_LOST_RACE;

pub(super) struct Writers {
    access: Access,
    /// `None` if an expression gives the topic.
    topic: Option<String>,
    /// `None` for at least once.
    names: Option<Names>,
    cluster: Mutex<Option<Arc<Cluster>>>,
    /// Each partition that has had a writer. Its session is taken out while it is used.
    sessions: Mutex<BTreeMap<u16, Option<Session>>>,
    batch_bytes_max: AtomicUsize,
}

/// The clients that all partitions share.
struct Cluster {
    id: String,
    probe: Probe,
    positions: Option<Positions>,
    /// Of the topic that `positions` reads.
    positions_id: String,
    is_broken: AtomicBool,
}

struct Session {
    cluster: Arc<Cluster>,
    writer: Writer,
    topic_ids: TopicIds,
    position: Option<Stored>,
    /// Of the last record with this partition's position, or -1.
    offset: i64,
}

impl Writers {
    pub(super) fn new(access: Access, topic: Option<String>, names: Option<Names>) -> Writers {
        let asked = access.options.get("batch.size").and_then(|bytes| bytes.parse().ok());
        let batch_bytes_max = AtomicUsize::new(asked.unwrap_or(RECORD_BATCH_BYTES_MAX));
        Writers { access, topic, names, cluster: Mutex::default(), sessions: Mutex::default(), batch_bytes_max }
    }

    /// Kafka's id for itself, and the position of a partition. It only fences if something has changed.
    pub(super) fn position(&'static self, partition: u16) -> Result<(String, Option<Stored>)> {
        let session = match self.take(partition) {
            Some(session) if self.is_current(&session, partition)? => session,
            _ => self.open(partition)?,
        };
        let found = (session.cluster.id.clone(), session.position.clone());
        lock(&self.sessions).insert(partition, Some(session));
        Ok(found)
    }

    /// Writes the records, and moves the position. False: Kafka's position is not `before`, and nothing is written.
    pub(super) fn write(
        &'static self,
        partition: u16,
        load: &Load,
        before: Option<&Stored>,
        after: Stored,
    ) -> Result<bool, Setback> {
        let mut session = self.take(partition).map_or_else(|| self.open(partition), Ok).map_err(Setback::Failed)?;
        let mut written = match self.names.is_none() || session.position.as_ref() == before || *IGNORES_LOST_RACE {
            true => self.transact(&mut session, partition, load, after, None).map(|()| true),
            false => Ok(false),
        };
        if let Err(Setback::Refused(refusal)) = &mut written {
            self.blame_missing_keys(load, refusal);
            self.batch_bytes_max.fetch_min(refusal.batch_bytes_max.unwrap_or(usize::MAX), Relaxed);
        }
        match written {
            Ok(_) => _ = lock(&self.sessions).insert(partition, Some(session)),
            Err(_) => session.writer.abort(),
        }
        written
    }

    /// Offers records to Kafka. With transactions, no consumer gets them.
    pub(super) fn offer(&'static self, partition: u16, load: &Load) -> Result<(), Setback> {
        let session = self.take(partition).map_or_else(|| self.open(partition), Ok).map_err(Setback::Failed)?;
        let sent = session.writer.send(load, None);
        session.writer.abort();
        sent.map(drop)
    }

    /// The positions of bridges with other names, by those names.
    pub(super) fn earlier_positions(&'static self, partition: u16) -> Result<Vec<(String, Stored)>> {
        let session = self.take(partition).map_or_else(|| self.open(partition), Ok)?;
        let found = session.cluster.earlier_positions(&session.topic_ids, partition);
        lock(&self.sessions).insert(partition, Some(session));
        Ok(found)
    }

    /// Moves the position of a bridge with another name to this one's. False: it has moved, or this one has a position.
    pub(super) fn adopt(&'static self, partition: u16, name: &str, position: Stored) -> Result<bool, Setback> {
        let Some(earlier) = self.names.as_ref().map(|names| names.of_bridge(name)) else { return Ok(false) };
        // That fences it, if the user has the right. The broker has ended its subscription anyway.
        drop((self.take(partition), Writer::open(&self.access, Some(earlier.transactional_id(partition)), 1)));
        let mut session = self.open(partition).map_err(Setback::Failed)?;
        let others = session.cluster.earlier_positions(&session.topic_ids, partition);
        if session.position.is_some() || !others.contains(&(name.to_owned(), position.clone())) {
            return Ok(false);
        }
        let nothing = Load { records: Arc::default(), fates: Vec::new() };
        match self.transact(&mut session, partition, &nothing, position, Some(earlier.key(partition))) {
            Ok(()) => _ = lock(&self.sessions).insert(partition, Some(session)),
            Err(setback) => {
                session.writer.abort();
                return Err(setback);
            }
        }
        Ok(true)
    }

    /// What `--check` finds.
    pub(super) fn check(&self) -> Result<String> {
        let (probe, mut found) = (Probe::new(&self.access)?, Vec::new());
        match &self.topic {
            Some(topic) => {
                probe.describe_existing(topic)?.check_write(topic)?;
                found.push("the topic takes records".to_owned());
            }
            None => {
                probe.greet()?;
                found.push("it answers".to_owned());
            }
        }
        if let Some(Names { topic, bridge, .. }) = &self.names {
            match probe.describe(topic)? {
                Some(description) => {
                    self.examine_positions(&probe, topic, &description)?.inspect(|words| note!("warning: {words}"));
                }
                None => {
                    let replicas = probe.replicas_for_positions(self.topic.as_deref())?;
                    topics::create_positions(&self.access, topic, replicas, true)?;
                    found.push(format!("the bridge will create the topic {topic}"));
                }
            }
            Writer::check_right(&self.access, format!("{bridge}-check"))?;
        }
        Ok(found.join(", and "))
    }

    /// The position of a partition and those of other names, without a writer.
    pub(super) fn peek_positions(&'static self, partition: u16) -> Result<(Option<Stored>, Vec<Stored>)> {
        let Some(Names { topic, .. }) = &self.names else { return Ok((None, Vec::new())) };
        if lock(&self.cluster).is_none() && Probe::new(&self.access)?.describe(topic)?.is_none() {
            return Ok((None, Vec::new()));
        }
        let cluster = self.cluster()?;
        let topic_ids = self.topic_ids(&cluster)?;
        let (position, _) = self.read_position(&cluster, &topic_ids, partition, drop)?;
        Ok((position, cluster.earlier_positions(&topic_ids, partition).into_iter().map(|(_, stored)| stored).collect()))
    }

    /// Kafka's id for itself, for `--dry-run`.
    pub(super) fn cluster_id(&self) -> Result<String> {
        Probe::new(&self.access)?.greet()
    }

    /// Fails if a topic cannot keep the positions. Returns a warning if it has fewer replicas than that of the records.
    fn examine_positions(&self, probe: &Probe, topic: &str, description: &Description) -> Result<Option<String>> {
        description.check_read(topic).and(description.check_write(topic))?;
        topics::check_compacted(&self.access, topic)?;
        let of_records = self.topic.as_deref().and_then(|records| probe.describe(records).ok().flatten());
        let (replicas, wanted) = (description.replicas, of_records.map_or(0, |records| records.replicas));
        Ok((replicas < wanted).then(|| {
            format!("the topic {topic} has {replicas} replicas, so the loss of a Kafka node can stop the bridge; reassign it to {wanted}")
        }))
    }

    fn transact(
        &self,
        session: &mut Session,
        partition: u16,
        load: &Load,
        after: Stored,
        replaced_key: Option<String>,
    ) -> Result<(), Setback> {
        let Some(names) = &self.names else { return session.writer.send(load, None).map(drop) };
        let (key, value) = (names.key(partition), after.encode(&session.topic_ids));
        let mark = Mark { topic: &names.topic, key, value, replaced_key };
        let offset = session.writer.send(load, Some(&mark))?;
        // Kafka takes any sequence number for a topic in which it does not know the producer.
        let topic_ids = self.topic_ids(&session.cluster).map_err(Setback::Failed)?;
        if offset <= session.offset {
            session.cluster.is_broken.store(true, Relaxed);
        }
        if topic_ids != session.topic_ids || !session.cluster.is_sound() || !session.writer.is_sound() {
            return Err(Setback::Stale(anyhow!("Kafka was away, or a topic was replaced")));
        }
        session.writer.commit()?;
        (session.position, session.offset) = (Some(after), offset);
        Ok(())
    }

    /// Spares an attempt for each record without a key, which is the usual reason why a record is invalid.
    fn blame_missing_keys(&self, Load { records, fates }: &Load, refusal: &mut Refusal) {
        let Some(record) = refusal.suspects.iter().map(|index| records.get(*index)).find(|record| record.key.is_none())
        else {
            return;
        };
        let topic = record.topic;
        if topics::cleanup_policy(&self.access, topic).is_ok_and(|policy| policy.contains("compact")) {
            let lacks_key = |index: &usize| records.get(*index).key.is_none() && records.get(*index).topic == topic;
            let keyless = (0..fates.len()).filter(|index| fates[*index] != Fate::Settled).filter(lacks_key);
            let reason = format!("Kafka: the compacted topic {topic} takes no record without a key");
            refusal.rejected.extend(keyless.map(|index| (index, evidence::Refusal::of_content(reason.as_str()))));
            refusal.suspects.clear();
        }
    }

    /// The session of a partition, if it may still write.
    fn take(&self, partition: u16) -> Option<Session> {
        let session = lock(&self.sessions).entry(partition).or_default().take();
        session.filter(|session| session.cluster.is_sound() && session.writer.is_sound())
    }

    fn open(&'static self, partition: u16) -> Result<Session> {
        let cluster = self.cluster()?;
        let topic_ids = self.topic_ids(&cluster)?;
        let writer = self.writer(partition)?;
        // Only now that no predecessor can commit does the high watermark bound what it has written.
        let (position, offset) =
            self.read_position(&cluster, &topic_ids, partition, |partitions| self.fence_predecessors(partitions))?;
        Ok(Session { cluster, writer, topic_ids, position, offset })
    }

    /// The position of a partition and the offset of its record, or -1. See [`Positions::wait_until_stable`] for `fence`.
    fn read_position(
        &self,
        cluster: &Cluster,
        topic_ids: &TopicIds,
        partition: u16,
        fence: impl FnMut(BTreeSet<u16>),
    ) -> Result<(Option<Stored>, i64)> {
        let (Some(names), Some(positions)) = (&self.names, &cluster.positions) else { return Ok((None, -1)) };
        let (_, end) = cluster.heed(cluster.probe.offsets(&names.topic, PARTITION))?;
        positions.wait_until_stable(&self.access, end, fence)?;
        let (_, latest) = cluster.heed(positions.catch_up(&cluster.probe, partition))?;
        let Some((offset, value)) = latest else { return Ok((None, -1)) };
        let stored = value.map(|value| Stored::decode(&value, topic_ids)).transpose();
        let damaged = || format!("the record {} in the topic {} is damaged", names.key(partition), names.topic);
        // A position for a topic that was replaced proves that the new one has nothing.
        let stored =
            stored.with_context(damaged)?.map(|stored| stored.unwrap_or_else(|| Stored::of(&Position::default())));
        Ok((stored, offset))
    }

    fn writer(&self, partition: u16) -> Result<Writer> {
        let id = self.names.as_ref().map(|names| names.transactional_id(partition));
        Writer::open(&self.access, id, self.batch_bytes_max.load(Relaxed))
    }

    /// The bridge learns of further partitions only after it has the position of the first, which their open transactions hide.
    fn fence_predecessors(&self, mut partitions: BTreeSet<u16>) {
        partitions.retain(|partition| !lock(&self.sessions).contains_key(partition));
        // If one fails, Kafka ends that transaction at its timeout.
        std::thread::scope(|scope| {
            for partition in partitions {
                scope.spawn(move || drop(self.writer(partition)));
            }
        });
    }

    /// Whether Kafka still has the topics that the session knows, and its position as the last.
    fn is_current(&self, session: &Session, partition: u16) -> Result<bool> {
        let cluster = &session.cluster;
        if self.topic_ids(cluster)? != session.topic_ids {
            return Ok(false);
        }
        let Some(positions) = &cluster.positions else { return Ok(true) };
        let (end, latest) = cluster.heed(positions.catch_up(&cluster.probe, partition))?;
        Ok(session.offset < end && latest.is_none_or(|(at, _)| at <= session.offset))
    }

    /// Fails if a topic is missing, or if the user may not write to it.
    fn topic_ids(&self, cluster: &Cluster) -> Result<TopicIds> {
        let mut ids = TopicIds::default();
        if let Some(topic) = &self.topic {
            let description = cluster.heed(cluster.probe.describe(topic))?;
            let description = description.with_context(|| topics::missing(topic))?;
            description.check_write(topic)?;
            ids.records = description.id;
        }
        match &self.names {
            Some(Names { topic, .. }) => {
                ids.positions = cluster.heed(cluster.probe.describe(topic).and_then(|description| {
                    let same = description.filter(|description| description.id == cluster.positions_id);
                    same.map(|same| same.id).with_context(|| format!("the topic {topic} was deleted"))
                }))?;
            }
            None if self.topic.is_none() => _ = cluster.heed(cluster.probe.greet())?,
            None => {}
        }
        Ok(ids)
    }

    fn cluster(&'static self) -> Result<Arc<Cluster>> {
        let mut known = lock(&self.cluster);
        let cluster = match known.take().filter(|cluster| cluster.is_sound()) {
            Some(cluster) => cluster,
            None => Arc::new(self.connect()?),
        };
        Ok(known.insert(cluster).clone())
    }

    fn connect(&'static self) -> Result<Cluster> {
        let (probe, mut positions, mut positions_id) = (Probe::new(&self.access)?, None, String::new());
        let id = probe.greet()?;
        if let Some(names @ Names { topic, .. }) = &self.names {
            let mut description = probe.describe(topic)?;
            if description.is_none() {
                let replicas = probe.replicas_for_positions(self.topic.as_deref())?;
                topics::create_positions(&self.access, topic, replicas, false)?;
                description = probe.describe_soon(topic)?;
            }
            let description = description.with_context(|| topics::missing(topic))?;
            self.examine_positions(&probe, topic, &description)?.inspect(|words| tracing::warn!("{words}"));
            (positions, positions_id) = (Some(Positions::new(&self.access, names)?), description.id);
        }
        ensure!(!probe.observer().is_refused(), probe.observer().explain("the login has failed"));
        probe.observer().forget_trouble();
        Ok(Cluster { id, probe, positions, positions_id, is_broken: AtomicBool::new(false) })
    }
}

impl Cluster {
    fn earlier_positions(&self, topic_ids: &TopicIds, partition: u16) -> Vec<(String, Stored)> {
        let others = self.positions.iter().flat_map(|positions| positions.others(partition));
        others.filter_map(|(name, value)| Some((name, Stored::decode(&value, topic_ids).ok()??))).collect()
    }

    fn is_sound(&self) -> bool {
        let observer = self.probe.observer();
        !self.is_broken.load(Relaxed) && !observer.was_down() && !observer.is_refused()
    }

    /// After an error, the clients are replaced.
    fn heed<T>(&self, result: Result<T>) -> Result<T> {
        result.inspect_err(|_| self.is_broken.store(true, Relaxed))
    }
}
