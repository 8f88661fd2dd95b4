//! Kafka as the target. Messages are mapped on the event loop, and other threads write them.

use std::cell::RefCell;
use std::sync::Arc;

use mqtt_runtime::note;
use tokio::sync::Semaphore;

use super::Outbound;
use super::client::blocking;
use super::limits::{LARGE_BATCHES_MAX, SMALL_BATCH_BYTES_MAX};
use super::records::{Mapping, Records};
use super::stored::{Names, Stored};
use super::writer::{Fate, Load, Setback};
use super::writers::Writers;
use crate::batch::Batch;
use crate::config::Config;
use crate::mapping::Message;
use crate::position::Position;
use crate::target::{Failure, Target};

pub(crate) struct Kafka<const IS_EXACT: bool> {
    description: String,
    mapping: Mapping,
    /// Never dropped, since a client that Kafka does not answer would hold up the exit.
    writers: &'static Writers,
    cluster_id: RefCell<String>,
    large_batches: Semaphore,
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
        }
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

    async fn write(&self, batch: &mut Batch<'_>) -> Result<(), Failure> {
        let turn = self.large_batches.acquire().await;
        let (mut records, mut is_written, cluster_id) =
            (Records::default(), Vec::new(), self.cluster_id.borrow().clone());
        let mut tickets =
            batch.map(|message| records.push(&self.mapping, &cluster_id, message).map(|is| is_written.push(is)))?;
        batch.leave_out(tickets.len() - records.len());
        let mut is_written = is_written.into_iter();
        tickets.retain(|_| is_written.next() == Some(true));
        let _turn = turn.ok().filter(|_| records.bytes() > SMALL_BATCH_BYTES_MAX);

        let (writers, partition, mut was_stale) = (self.writers, batch.partition, false);
        let mut load = Load { fates: vec![Fate::Due; records.len()], records: Arc::new(records) };
        // Each refusal rejects a record, isolates some, or halves the size of record batches, so this ends.
        loop {
            let (attempt, before, after) = (load.clone(), batch.before.map(Stored::of), Stored::of(&batch.after));
            match blocking(move || writers.write(partition, &attempt, before.as_ref(), after)).await {
                Ok(true) => return Ok(()),
                Ok(false) => return Err(Failure::MOVED),
                Err(Setback::Refused(refusal)) => {
                    refusal.suspects.into_iter().for_each(|index| load.fates[index] = Fate::Suspect);
                    refusal.written.into_iter().for_each(|index| load.fates[index] = Fate::Settled);
                    for (index, reason) in refusal.rejected {
                        if std::mem::replace(&mut load.fates[index], Fate::Settled) != Fate::Settled {
                            batch.reject(tickets[index], &reason);
                        }
                    }
                }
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

    async fn preview(&self) -> impl Fn(&Message<'_>) -> Result<String, String> {
        let writers = self.writers;
        let unknown = |error: &anyhow::Error| note!("{}: {error:#}", self.description);
        let cluster_id = blocking(|| writers.cluster_id()).await.inspect_err(unknown).unwrap_or_default();
        move |message: &Message<'_>| {
            let mut records = Records::default();
            Ok(match records.push(&self.mapping, &cluster_id, message)? {
                true => records.get(0).preview(),
                false => "filtered, since it has come from that topic".to_owned(),
            })
        }
    }
}

fn unavailable(error: anyhow::Error) -> Failure {
    Failure::Unavailable(format!("{error:#}"))
}
