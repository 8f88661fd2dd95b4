//! Kafka as the target. Messages are mapped on the event loop, and other threads write them.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use mqtt_runtime::note;
use tokio::sync::Semaphore;

use super::Outbound;
use super::client::blocking;
use super::limits::{LARGE_BATCHES_MAX, SMALL_BATCH_BYTES_MAX, WITNESSES_MAX};
use super::records::{Mapping, Records};
use super::stored::{Names, Stored};
use super::writer::{Fate, Load, Refusal, Setback};
use super::writers::Writers;
use crate::batch::{Batch, Ticket};
use crate::config::Config;
use crate::limits::EARLIER_POSITIONS_MAX;
use crate::mapping::Message;
use crate::position::Position;
use crate::target::{Earlier, Failure, Target};

pub(crate) struct Kafka<const IS_EXACT: bool> {
    description: String,
    mapping: Mapping,
    /// Never dropped, since a client that Kafka does not answer would hold up the exit.
    writers: &'static Writers,
    cluster_id: RefCell<String>,
    large_batches: Semaphore,
    /// The partitions and offsets of messages that Kafka has got without a transaction, in batches that then had to wait.
    early: RefCell<BTreeSet<(u16, u64)>>,
}

impl<const IS_EXACT: bool> Kafka<IS_EXACT> {
    pub(crate) fn new(Outbound { access, mapping }: Outbound, Config { name, queue, group, .. }: &Config) -> Self {
        let names = mapping.positions_topic.clone().map(|topic| Names::new(topic, name, queue, group));
        let topic = mapping.topic.name().map(str::to_owned);
        Kafka {
            description: access.url(topic.as_deref().unwrap_or("*")),
            mapping,
            writers: Box::leak(Box::new(Writers::new(access, topic, names))),
            cluster_id: RefCell::default(),
            large_batches: Semaphore::new(LARGE_BATCHES_MAX),
            early: RefCell::default(),
        }
    }

    /// Leaves out the records that Kafka has got early, and returns them. Otherwise each attempt of a long wait would repeat them.
    fn hold_back(&self, partition: u16, writing: &mut Writing<'_>) -> Vec<Range<usize>> {
        let (early, mut held) = (self.early.borrow(), Vec::new());
        for (ticket, range) in &writing.messages {
            if early.contains(&(partition, ticket.place.offset)) {
                writing.load.fates[range.clone()].fill(Fate::Settled);
                held.push(range.clone());
            }
        }
        held
    }

    fn remember_early(&self, partition: u16, writing: &Writing<'_>) {
        for (ticket, range) in &writing.messages {
            if writing.load.fates[range.clone()].iter().all(|fate| *fate == Fate::Settled) {
                self.early.borrow_mut().insert((partition, ticket.place.offset));
            }
        }
    }

    /// Offers the last message as evidence against the doubted ones, and rejects those or fails.
    async fn settle_doubts<'a>(&self, batch: &mut Batch<'a>, writing: &mut Writing<'a>) -> Result<(), Failure> {
        let (writers, partition) = (self.writers, batch.partition);
        for _ in 0..WITNESSES_MAX {
            let needs = |witness: &Ticket<'_>| {
                batch
                    .doubted()
                    .any(|doubted| batch.evidence.lacks_witness(doubted) && doubted.place.offset < witness.place.offset)
            };
            let Some((witness, range)) = writing.messages.last().cloned().filter(|(witness, _)| needs(witness)) else {
                break;
            };
            let fate = |index| if range.contains(&index) { Fate::Suspect } else { Fate::Settled };
            let load = Load { fates: (0..writing.load.fates.len()).map(fate).collect(), ..writing.load.clone() };
            match blocking(move || writers.offer(partition, &load)).await {
                Ok(()) => return batch.conclude([witness].iter()),
                Err(Setback::Refused(refusal)) => writing.follow(Refusal { written: Vec::new(), ..refusal }, batch),
                Err(Setback::Stale(error) | Setback::Failed(error)) => return Err(unavailable(error)),
            }
        }
        batch.conclude([].iter())
    }
}

/// A batch on its way.
struct Writing<'a> {
    /// Those that are not refused, with the indexes of their records.
    messages: Vec<(Ticket<'a>, Range<usize>)>,
    load: Load,
}

impl<'a> Writing<'a> {
    /// A message is refused with all its records if one of them is.
    fn follow(&mut self, Refusal { rejected, suspects, written, .. }: Refusal, batch: &mut Batch<'a>) {
        let fates = &mut self.load.fates;
        suspects.into_iter().for_each(|index| fates[index] = Fate::Suspect);
        written.into_iter().for_each(|index| fates[index] = Fate::Settled);
        let mut rejected = BTreeMap::from_iter(rejected);
        self.messages.retain(|(ticket, range)| {
            let Some((_, refusal)) = rejected.extract_if(range.clone(), |_, _| true).next() else { return true };
            fates[range.clone()].fill(Fate::Settled);
            batch.refuse(*ticket, refusal);
            false
        });
    }
}

impl<const IS_EXACT: bool> Target for Kafka<IS_EXACT> {
    const STORES_POSITIONS: bool = IS_EXACT;

    fn description(&self) -> String {
        self.description.clone()
    }

    async fn position(&self, partition: u16) -> Result<Option<Position>, Failure> {
        let writers = self.writers;
        let (cluster_id, stored) = blocking(move || writers.position(partition)).await.map_err(unavailable)?;
        self.cluster_id.replace(cluster_id);
        let damaged = || Failure::Unavailable(format!("the position of partition {partition} is damaged"));
        stored.map(|stored| stored.position().ok_or_else(damaged)).transpose()
    }

    async fn earlier_positions(&self, partition: u16) -> Result<Vec<Earlier>, Failure> {
        let writers = self.writers;
        let found = blocking(move || writers.earlier_positions(partition)).await.map_err(unavailable)?;
        let earlier = |(bridge, stored): (String, Stored)| {
            Some(Earlier { bridge, table: String::new(), position: stored.position()? })
        };
        let mut found = Vec::from_iter(found.into_iter().filter_map(earlier));
        found.sort_by_key(|Earlier { position, .. }| Reverse((position.sought_at_ms, position.next)));
        found.truncate(EARLIER_POSITIONS_MAX);
        Ok(found)
    }

    async fn adopt(&self, partition: u16, earlier: &Earlier) -> Result<(), Failure> {
        let (writers, name, position) = (self.writers, earlier.bridge.clone(), Stored::of(&earlier.position));
        match blocking(move || writers.adopt(partition, &name, position)).await {
            Ok(true) => Ok(()),
            Ok(false) | Err(Setback::Refused(_)) => Err(Failure::MOVED),
            Err(Setback::Stale(error) | Setback::Failed(error)) => Err(unavailable(error)),
        }
    }

    async fn write(&self, batch: &mut Batch<'_>) -> Result<(), Failure> {
        let turn = self.large_batches.acquire().await;
        let (mut records, mut ranges, cluster_id) = (Records::default(), Vec::new(), self.cluster_id.borrow().clone());
        let tickets = batch.map(|message| {
            let first = records.len();
            records.push(&self.mapping, &cluster_id, message).map(|_| ranges.push(first..records.len()))
        })?;
        let count = tickets.len();
        let messages = Vec::from_iter(tickets.into_iter().zip(ranges).filter(|(_, range)| !range.is_empty()));
        batch.leave_out(count - messages.len());
        let _turn = turn.ok().filter(|_| records.bytes() > SMALL_BATCH_BYTES_MAX);

        let (writers, partition, mut was_stale) = (self.writers, batch.partition, false);
        let mut writing =
            Writing { messages, load: Load { fates: vec![Fate::Due; records.len()], records: Arc::new(records) } };
        let mut held = self.hold_back(partition, &mut writing);
        // Each refusal rejects a record, isolates some, or halves the size of record batches, so this ends.
        loop {
            self.settle_doubts(batch, &mut writing).await.inspect_err(|_| self.remember_early(partition, &writing))?;
            let (attempt, before, after) =
                (writing.load.clone(), batch.before.map(Stored::of), Stored::of(&batch.after));
            match blocking(move || writers.write(partition, &attempt, before.as_ref(), after)).await {
                // They follow the messages that they have overtaken.
                Ok(true) if !held.is_empty() => {
                    writing.load.fates.fill(Fate::Settled);
                    for range in held.drain(..) {
                        writing.load.fates[range].fill(Fate::Due);
                    }
                }
                Ok(true) => {
                    self.early.borrow_mut().retain(|(of, offset)| *of != partition || *offset >= batch.after.next);
                    return batch.conclude(writing.messages.iter().map(|(ticket, _)| ticket));
                }
                Ok(false) => return Err(Failure::MOVED),
                Err(Setback::Refused(refusal)) => writing.follow(refusal, batch),
                // The next writer compares the position first.
                Err(Setback::Stale(_)) if IS_EXACT && !was_stale => was_stale = true,
                Err(Setback::Stale(error) | Setback::Failed(error)) => return Err(unavailable(error)),
            }
        }
    }

    async fn check(&self) -> Result<String, Failure> {
        let writers = self.writers;
        let found = blocking(|| writers.check()).await.map_err(unavailable)?;
        Ok(format!("{}: {found}", self.description))
    }

    async fn peek_positions(&self, partition: u16) -> Result<(Option<Position>, Vec<Position>), Failure> {
        let writers = self.writers;
        let (own, earlier) = blocking(move || writers.peek_positions(partition)).await.map_err(unavailable)?;
        Ok((own.and_then(|own| own.position()), earlier.iter().filter_map(Stored::position).collect()))
    }

    async fn preview(&self) -> impl Fn(&Message<'_>) -> Result<String, String> {
        let writers = self.writers;
        let unknown = |error: &anyhow::Error| note!("{}: {error:#}", self.description);
        let cluster_id = blocking(|| writers.cluster_id()).await.inspect_err(unknown).unwrap_or_default();
        move |message: &Message<'_>| {
            let mut records = Records::default();
            Ok(match records.push(&self.mapping, &cluster_id, message)? {
                true => Vec::from_iter((0..records.len()).map(|index| records.get(index).preview())).join(" "),
                false if message.has_elements() => "filtered".to_owned(),
                false => "filtered, since it has come from that topic".to_owned(),
            })
        }
    }
}

fn unavailable(error: anyhow::Error) -> Failure {
    Failure::Unavailable(format!("{error:#}"))
}
