//! A new cluster, in a world of its own, into which a backup is restored.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use mqtt_backup::Limits;
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_model::message::QoS;
use mqtt_shard::backup::{Failure, RestoreRequest};
use mqtt_storage::Crash;
use tokio::time::{sleep, timeout};

use super::backup::{Backup, Content};
use super::readers::receive_all;
use super::source::STATES;
use crate::brokers::{Brokers, HOSTS, SPARES};
use crate::client::{Dial, Event, connect};
use crate::history::MessageId;
use crate::k10::until;
use crate::load::payload;
use crate::world::{World, simulate};
use crate::{SETTLE_TIMEOUT, identity, spoilt};

const SHARDS_MAX: u64 = 5;
/// The founder, which has the backup.
const RESTORER: &str = HOSTS[0];
/// A message that is published after the restore.
const NEWS: MessageId = MessageId { publisher: 0, sequence: 1 };
/// How long ago a backup was taken: longer than sessions last.
const AGE_MS: i64 = 2 * 60 * 60 * 1000;

struct Restore<'r> {
    world: &'r World,
    brokers: &'r Rc<Brokers>,
    backup: &'r Backup,
    requests: Cell<u64>,
    /// The shards have everything, and the cluster is being told so.
    is_completing: Cell<bool>,
}

/// Restores a backup into another number of shards, on one, three or four nodes. Gives what the readers get there.
pub(super) fn content(seed: u64, backup: &Backup) -> Content {
    let (content, _) = simulate(seed, async |world| {
        let brokers = Brokers::prepare(&world, spoilt::honest, false);
        let shards = world.draw(1..SHARDS_MAX) as u16;
        brokers.shards.set(shards + u16::from(Some(shards) >= backup.summary.header.shards));
        brokers.awaits_restore.set(true);
        let nodes = [1, 3, 3, 4][world.draw(0..4) as usize];
        let hosts: Vec<_> = HOSTS.into_iter().chain(SPARES).take(nodes).collect();
        world.note(format_args!("{nodes} nodes restore into {} shards", brokers.shards.get()));
        for host in &hosts {
            brokers.boot(host);
            world.set_clocks(host, 0, AGE_MS);
        }
        let dials: Vec<_> = hosts.iter().map(|host| brokers.dial(host)).collect();

        let (requests, is_completing) = Default::default();
        let restore = Restore { world: &world, brokers: &brokers, backup, requests, is_completing };
        let knocks = join_all(dials.iter().zip(&hosts).map(|(dial, host)| restore.knock(dial, host)));
        let done = timeout(2 * SETTLE_TIMEOUT, async { tokio::join!(restore.run_with_a_crash(&hosts), knocks) });
        done.await.expect("every node serves in the end");
        match nodes {
            1 => brokers.until_factor(1).await,
            _ => brokers.until_whole().await,
        }
        read(backup, &dials).await
    });
    content
}

impl Restore<'_> {
    /// In two of three restores a host fails after some request, and starts again.
    async fn run_with_a_crash(&self, hosts: &[&str]) {
        let host = match self.world.draw(0..3) {
            0 => return self.run().await,
            1 => RESTORER,
            _ => hosts[self.world.draw(0..hosts.len() as u64) as usize],
        };
        // Each shard is asked how far it is, gets at least one batch, and is told that it has everything.
        let requests = self.world.draw(1..3 + 2 * u64::from(self.brokers.shards.get()));
        let is_due = async {
            while self.requests.get() < requests {
                sleep(Duration::from_millis(2)).await;
            }
            self.world.wait_ms(0..10).await;
        };
        let crash = async {
            self.brokers.kill(host, if self.world.draw(0..2) == 0 { Crash::Kill } else { Crash::PowerCut });
            self.world.wait_ms(0..2_000).await;
            self.brokers.boot(host);
        };
        if host == RESTORER {
            tokio::select! {
                () = self.run() => {}
                () = is_due => {}
            }
            crash.await;
            self.run().await;
        } else {
            tokio::join!(self.run(), async {
                is_due.await;
                crash.await;
            });
        }
    }

    /// What a node with `restore_from` does after each start.
    async fn run(&self) {
        let status = || self.brokers.status(RESTORER).filter(|status| status.must_restore || status.serving);
        until(SETTLE_TIMEOUT, "a cluster", || status().is_some()).await;
        if !status().is_some_and(|status| status.must_restore) {
            return assert!(self.is_completing.get(), "the cluster awaits no restore");
        }
        let ask = async |request| {
            // Time for clients to get in, if they can, and for replicas to be added.
            self.world.wait_ms(0..150).await;
            self.requests.set(self.requests.get() + 1);
            self.is_completing.set(self.is_completing.get() || matches!(request, RestoreRequest::Complete(_)));
            let answer = self.brokers.ask_host(RESTORER, |answer| ClusterRequest::Restore(request, answer)).await;
            answer.unwrap_or_else(|| Err(Failure::Temporary("no answer".to_owned())))
        };
        let Backup { file, summary, .. } = self.backup;
        mqtt_backup::restore(&ask, &file[..], summary, Limits::OfBackup, drop).await.expect("the restore");
        self.world.note("the backup is restored");
    }

    /// Tries a host until it lets a client in, which must not be early.
    async fn knock(&self, dial: &Dial, host: &str) {
        for persistent in [false, true].into_iter().cycle() {
            if connect(dial, &identity(&format!("early-{host}"), persistent)).await.is_ok() {
                return assert!(self.is_completing.get(), "{host} serves before the restore is complete");
            }
            sleep(Duration::from_millis(50)).await;
        }
    }
}

/// Publishes news, which must reach every reader by its restored subscription, and lets all read.
async fn read(backup: &Backup, dials: &[Dial]) -> Content {
    let (mut sender, mut receiver, _) = connect(&dials[0], &identity("news", false)).await.expect("a publisher");
    for topic in ["a", "b"].map(|last| format!("{}/1/{last}", backup.root)) {
        sender.publish(QoS::AtLeastOnce, false, 1, &topic, &payload(NEWS, 64)).await.expect("published");
        assert!(matches!(receiver.next().await, Ok(Event::PubAck { reason, .. }) if !reason.is_error()));
    }
    sender.subscribe(2, QoS::AtLeastOnce, &[STATES]).await.expect("subscribed");
    let reads = join_all(backup.readers.iter().zip(dials.iter().cycle()).map(|(reader, dial)| reader.read(dial)));
    let (states, reads) = tokio::join!(receive_all(sender, receiver), reads);
    let mut content = Content::default();
    states.iter().for_each(|(_, topic, payload)| content.retain(topic, payload));
    for (reader, mut messages) in backup.readers.iter().zip(reads) {
        assert!(messages.contains(&NEWS), "{} gets nothing new after {} messages", reader.name, messages.len());
        messages.retain(|message| *message != NEWS);
        content.messages.insert(reader.name.clone(), messages);
    }
    content
}
