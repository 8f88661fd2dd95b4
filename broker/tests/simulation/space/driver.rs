//! Takes the steps of a run in one cluster, and tells the judge what happens.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::Step;
use super::clients::{self, EXPIRY, Publisher};
use super::judge::{Judge, Message};
use super::nodes::{Backup, Nodes};
use super::queues::Queue;
use crate::brokers::HOSTS;
use crate::world::World;

/// The judge looks at the queues whenever so many percent of a store have been published.
const BURST_PERCENT: usize = 2;
/// The time that a step gets to have all its effects.
const REST: Duration = Duration::from_secs(2);
/// Devices that return only at the end.
const FORGOTTEN: usize = 2;
/// Among messages that expire, one in so many does not.
const LASTING_EVERY: usize = 10;

pub(super) struct Driver<'d> {
    world: &'d World,
    nodes: Nodes,
    judge: &'d mut Judge,
    backup: Option<Backup>,
}

impl<'d> Driver<'d> {
    /// Restores the queues from a backup, or makes them.
    pub(super) async fn start(world: &'d World, nodes: Nodes, judge: &'d mut Judge, from: Option<Backup>) -> Self {
        let mut driver = Driver { world, nodes, judge, backup: None };
        match from {
            Some(backup) => driver.nodes.restore(&backup).await,
            None => driver.make_queues().await,
        }
        driver.rest(false).await;
        driver
    }

    pub(super) async fn take(&mut self, step: Step) {
        self.world.note(format_args!("{step:?}"));
        let (shape, begun) = (self.judge.shape, Instant::now());
        match step {
            Step::Fill(queue, percent) => return self.publish(shape.messages(percent), |_| (Some(queue), false)).await,
            Step::FillBoth(queues, percent) => {
                return self.publish(shape.messages(percent), |index| (Some(queues[index % 2]), false)).await;
            }
            Step::Broadcast(percent) => return self.publish(shape.messages(percent), |_| (None, false)).await,
            Step::Commands => return self.publish(shape.devices, |index| (Some(Queue::Device(index)), false)).await,
            Step::Expire(queue, percent) => {
                self.publish(shape.messages(percent), |index| (Some(queue), index % LASTING_EVERY > 0)).await;
                assert!(begun.elapsed() < EXPIRY, "the publisher was held up for {:?}", begun.elapsed());
                sleep(EXPIRY).await;
                self.judge.expired();
            }
            Step::Read(queue) => self.read(vec![queue], Duration::ZERO).await,
            Step::FleetReturns => self.read(Queue::devices(shape).skip(FORGOTTEN).collect(), REST).await,
            Step::Reconnect => {
                let (nodes, sessions) = (&self.nodes, Queue::all(shape).filter(|queue| queue.is_session()));
                join_all(sessions.map(|queue| async move { clients::visit(&nodes.dial(), queue).await })).await;
            }
            Step::ForeignFile(percent) => {
                self.nodes.remove_foreign_files().await;
                let host = self.nodes.any_host();
                self.nodes.grow_foreign_files(&[host], percent).await;
            }
            Step::ForeignFiles(percent) => {
                self.nodes.remove_foreign_files().await;
                self.nodes.grow_foreign_files(&HOSTS, percent).await;
                sleep(REST).await;
                self.nodes.remove_foreign_files().await;
            }
            Step::Restart => self.nodes.restart(true).await,
            Step::ReplaceVolume => self.nodes.restart(false).await,
            Step::Restore => self.backup = Some(self.nodes.back_up().await),
        }
        self.rest(false).await;
    }

    /// Returns the backup with which the run goes on. If there is none, all readers return together.
    pub(super) async fn finish(mut self) -> Option<Backup> {
        if self.backup.is_none() {
            self.world.note("all readers return");
            self.read(Queue::all(self.judge.shape).collect(), REST).await;
        }
        self.backup
    }

    async fn make_queues(&self) {
        self.nodes.brokers.until_whole().await;
        for queue in Queue::all(self.judge.shape) {
            match queue.declaration(self.judge.shape) {
                Some(declaration) => self.nodes.brokers.declare(declaration).await,
                None => clients::make_session(&self.nodes.dial(), queue).await,
            }
        }
        Publisher::connect(&self.nodes.dial()).await.publish_stray_order().await;
    }

    /// Publishes as fast as the cluster takes it. `address` tells for whom each message is, and whether it expires.
    async fn publish(&mut self, count: usize, address: impl Fn(usize) -> (Option<Queue>, bool)) {
        let messages = (0..count).map(address).map(|(to, expires)| self.judge.new_message(to, expires));
        let (messages, shape): (Vec<Message>, _) = (messages.collect(), self.judge.shape);
        let losses_before = self.judge.losses();
        let mut publisher = Publisher::connect(&self.nodes.dial()).await;
        for burst in messages.chunks(shape.messages(BURST_PERCENT)) {
            let accepted = publisher.publish(burst, shape.payload_bytes).await;
            for (index, message) in burst.iter().enumerate() {
                self.judge.published(*message, accepted.get(index).copied());
            }
            if accepted.len() < burst.len() {
                self.nodes.until_snapshots_are_released().await;
                publisher = Publisher::connect(&self.nodes.dial()).await;
            }
            self.judge.check(&self.nodes.reports().await, true);
        }
        self.rest(true).await;
        self.judge.check_warnings(losses_before, &self.nodes.fill_percents());
    }

    async fn read(&mut self, queues: Vec<Queue>, delay: Duration) {
        let (nodes, payload_bytes) = (&self.nodes, self.judge.shape.payload_bytes);
        let read = |queue| async move { (queue, clients::read(&nodes.dial(), queue, delay, payload_bytes).await) };
        for (queue, received) in join_all(queues.into_iter().map(read)).await {
            self.judge.read(queue, &received);
        }
    }

    async fn rest(&mut self, has_new_data: bool) {
        sleep(REST).await;
        let reports = self.nodes.reports().await;
        self.judge.check(&reports, has_new_data);
        self.judge.settle_shares();
        self.world.note(self.judge.describe(&reports));
    }
}
