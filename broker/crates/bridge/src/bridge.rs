//! A running bridge: it keeps a reader for each partition, and stops them when it is told to.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use anyhow::Result;
use mqtt_runtime::stop_signals::StopSignals;
use tokio::sync::{Semaphore, watch};
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::timeout;

use crate::config::Config;
use crate::health::Health;
use crate::limits::STOP_TIMEOUT;
use crate::reader::Reader;
use crate::target::Target;
use crate::{metrics, status};

/// What the readers share.
pub(crate) struct Bridge<T> {
    pub config: Config,
    pub target: T,
    pub health: Rc<Health>,
    pub partitions: Partitions,
    /// The right to hold a page beyond a reader's share of the memory.
    pub large_page: Arc<Semaphore>,
    pub stop: watch::Sender<bool>,
}

/// The number of the queue's partitions. Only a SUBACK that succeeds has it, so past partitions with gaps the next one is tried.
pub(crate) struct Partitions {
    count: watch::Sender<u16>,
    is_known: Cell<bool>,
}

/// Runs until SIGTERM or SIGINT.
pub(crate) async fn run(config: Config, target: impl Target, mut signals: StopSignals) -> Result<()> {
    let Config { name, queue, group, .. } = &config;
    tracing::info!(name, queue, group, broker = config.broker.url, to = target.description(), "the bridge starts");
    let health = Rc::new(Health::new());
    if let Some(address) = config.metrics {
        spawn_local(metrics::serve(metrics::listen(address).await?, health.clone()));
    }
    let partitions = Partitions { count: watch::Sender::new(1), is_known: Cell::new(false) };
    let (large_page, stop) = (Arc::new(Semaphore::new(1)), watch::Sender::new(false));
    let bridge = Rc::new(Bridge { config, target, health, partitions, large_page, stop });
    let status = spawn_local(status::publish(bridge.clone()));
    let (mut readers, mut count) = (Vec::<JoinHandle<()>>::new(), bridge.partitions.count.subscribe());
    loop {
        let wanted = *count.borrow_and_update();
        bridge.health.set_partitions(wanted);
        readers.drain(readers.len().min(wanted.into())..).for_each(|reader| reader.abort());
        for index in readers.len() as u16..wanted {
            readers.push(spawn_local(Reader::new(bridge.clone(), index).run()));
        }
        tokio::select! {
            () = signals.received() => break,
            _ = count.changed() => {}
        }
    }
    bridge.stop.send_replace(true);
    if timeout(STOP_TIMEOUT, futures_util::future::join_all(readers.into_iter().chain([status]))).await.is_err() {
        tracing::warn!("the target or the broker does not answer; the next start finds out what was written");
    }
    tracing::info!("the bridge has stopped");
    Ok(())
}

impl<T> Bridge<T> {
    /// Waits until the bridge is to stop.
    pub(crate) async fn stopping(&self) {
        // The sender lives as long as `self`.
        let _ = self.stop.subscribe().wait_for(|stop| *stop).await;
    }

    /// The result of `work`, unless the bridge is to stop first.
    pub(crate) async fn unless_stopping<R>(&self, work: impl Future<Output = R>) -> Option<R> {
        tokio::select! {
            biased;
            () = self.stopping() => None,
            result = work => Some(result),
        }
    }
}

impl Partitions {
    pub(crate) fn are(&self, count: u16) {
        self.is_known.set(true);
        self.count.send_replace(count);
    }

    /// A partition exists, and has not told the number.
    pub(crate) fn include(&self, index: u16) {
        if !self.is_known.get() {
            self.count.send_modify(|count| *count = (*count).max(index + 2));
        }
    }

    /// The broker knows no such partition. Returns whether it was only tried.
    pub(crate) fn lack(&self, index: u16) -> bool {
        let was_tried = index > 0 && !self.is_known.get();
        if was_tried {
            self.are(index);
        }
        was_tried
    }
}
