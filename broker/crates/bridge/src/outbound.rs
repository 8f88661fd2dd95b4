//! A bridge from a message queue to a target: it keeps a reader for each partition.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use anyhow::Result;
use futures_util::future::{join, join_all};
use mqtt_runtime::stop_signals::StopSignals;
use tokio::sync::{Semaphore, watch};
use tokio::task::{JoinHandle, spawn_local};

use crate::bridge::Bridge;
use crate::config::Config;
use crate::evidence::Evidence;
use crate::reader::Reader;
use crate::target::Target;

/// What the readers share.
pub(crate) struct Outbound<T> {
    pub bridge: Bridge,
    pub target: T,
    pub partitions: Partitions,
    pub evidence: Evidence,
    /// The right to hold a page beyond a reader's share of the memory.
    pub large_page: Arc<Semaphore>,
}

/// The number of the queue's partitions. Only a SUBACK that succeeds has it, so past partitions with gaps the next one is tried.
pub(crate) struct Partitions {
    count: watch::Sender<u16>,
    is_known: Cell<bool>,
}

/// Runs until SIGTERM or SIGINT.
pub(crate) async fn run(config: Config, target: impl Target, signals: StopSignals) -> Result<()> {
    let partitions = Partitions { count: watch::Sender::new(1), is_known: Cell::new(false) };
    let large_page = Arc::new(Semaphore::new(1));
    let evidence = Evidence::new(config.on_unknown_error);
    let outbound = Rc::new(Outbound { bridge: Bridge::new(config), target, partitions, evidence, large_page });
    let Outbound { bridge, target, .. } = &*outbound;
    let work = async { _ = join(keep_readers(&outbound), target.serve(bridge)).await };
    bridge.run(signals, || target.description(), work).await
}

async fn keep_readers(outbound: &Rc<Outbound<impl Target>>) {
    let (mut readers, mut count) = (Vec::<JoinHandle<()>>::new(), outbound.partitions.count.subscribe());
    loop {
        let wanted = *count.borrow_and_update();
        outbound.bridge.health.set_partitions(wanted);
        readers.drain(readers.len().min(wanted.into())..).for_each(|reader| reader.abort());
        for index in readers.len() as u16..wanted {
            readers.push(spawn_local(Reader::new(outbound.clone(), index).run()));
        }
        if outbound.bridge.unless_stopping(count.changed()).await.is_none() {
            break;
        }
    }
    join_all(readers).await;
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
