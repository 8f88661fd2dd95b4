//! Three or five nodes with small stores: what happens to them, and what an administrator asks of them.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use mqtt_backup::{Limits, Summary};
use mqtt_cluster::node::api::{ClusterRequest, QueueRequest, SessionRequest};
use mqtt_model::presence;
use mqtt_shard::SessionsWanted;
use mqtt_shard::backup::Failure;
use mqtt_shard::message_queue::{Query, QueryAnswer};
use mqtt_storage::{Crash, Disk as _};
use tokio::time::{Instant, sleep, timeout};

use super::Shape;
use super::judge::{Look, Report};
use super::queues::{self, ABSENT_MEMBER, DEAD_LETTERS, Queue};
use super::visits::VISITOR;
use crate::brokers::{Brokers, HOSTS, SPARES};
use crate::client::Dial;
use crate::k10::until;
use crate::world::World;
use crate::{SETTLE_TIMEOUT, spoilt};

/// Every world begins at the same time. The clocks of a restored cluster are so much later than those of its source.
const RESTORE_AFTER_MS: u64 = 60 * 60 * 1000;
/// A foreign file grows in so many portions, a second apart.
const PORTIONS: u64 = 3;
/// Within this time, replicas and leaders have moved to the nodes that joined a new cluster last.
const BALANCING_TIME: Duration = Duration::from_secs(10);
/// The clients that a draining worker disconnects in a second, and the longest time of a drain.
const DRAIN_RATE: u32 = 1_000;
const DRAIN_TIME: Duration = Duration::from_secs(20);
/// No run has more persistent sessions.
const SESSIONS_MAX: usize = 1_000;

pub(super) struct Backup {
    file: Vec<u8>,
    summary: Summary,
}

pub(super) struct Nodes {
    pub brokers: Rc<Brokers>,
    world: Rc<World>,
    pub shape: Shape,
    pub hosts: Vec<&'static str>,
    /// The hosts that run, and have no foreign file. The others may refuse their clients.
    roomy: RefCell<Vec<&'static str>>,
}

impl Nodes {
    /// Starts a new cluster, which awaits a backup unless `restores` is 0.
    pub(super) fn boot(world: &Rc<World>, shape: Shape, restores: u64) -> Nodes {
        let brokers = Brokers::prepare(world, spoilt::honest, false);
        brokers.shards.set(shape.shards);
        brokers.store_bytes.set(Some(shape.store_bytes as u64));
        brokers.queues.replace(queues::policy());
        let client_ids = vec![format!("{VISITOR}*")];
        brokers.presence.replace(Some(presence::Settings {
            client_ids,
            offline_expiry_seconds: 86_400,
            ..Default::default()
        }));
        brokers.awaits_restore.set(restores > 0);
        let hosts = Vec::from_iter(HOSTS.into_iter().chain(SPARES).take(shape.nodes));
        for host in &hosts {
            brokers.boot(host);
            world.set_clocks(host, 0, (restores * RESTORE_AFTER_MS) as i64);
        }
        Nodes { brokers, world: world.clone(), shape, roomy: hosts.clone().into(), hosts }
    }

    pub(super) async fn until_balanced(&self) {
        self.brokers.until_whole().await;
        if !self.shape.has_equal_stores() {
            sleep(BALANCING_TIME).await;
            self.brokers.until_whole().await;
        }
    }

    pub(super) fn has_foreign_file(&self) -> bool {
        *self.roomy.borrow() != self.hosts
    }

    pub(super) fn any_host(&self) -> &'static str {
        let roomy = self.roomy.borrow();
        roomy[self.world.draw(0..roomy.len() as u64) as usize]
    }

    pub(super) fn dial(&self) -> Dial {
        self.brokers.dial(self.any_host())
    }

    /// Lets a file grow to so many percent of the free space of one host, which clients then avoid.
    pub(super) async fn grow_foreign_file(&self, percent: u64) {
        self.remove_foreign_files().await;
        let host = self.any_host();
        self.roomy.borrow_mut().retain(|other| *other != host);
        for portion in 1..=PORTIONS {
            self.set_foreign_files(&[host], percent * portion / PORTIONS).await;
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Gives each of these hosts a file of so many percent of the space that its node leaves.
    pub(super) async fn set_foreign_files(&self, hosts: &[&str], percent: u64) {
        for host in hosts {
            let disk = self.world.disk(host).expect("a host of the world");
            let space = disk.space().await.expect("a disk that works");
            let bytes = (space.size_bytes - space.own_bytes) * percent / 100;
            disk.set_foreign_bytes(bytes);
            self.world.note(format_args!("{host} has a foreign file of {bytes} bytes"));
        }
    }

    pub(super) async fn remove_foreign_files(&self) {
        self.hosts.iter().filter_map(|host| self.world.disk(host)).for_each(|disk| disk.set_foreign_bytes(0));
        self.roomy.replace(self.hosts.clone());
        self.until_well().await;
    }

    pub(super) async fn restart(&self, keeps_volume: bool) {
        self.remove_foreign_files().await;
        let host = self.any_host();
        self.brokers.kill(host, Crash::PowerCut);
        if !keeps_volume {
            self.world.replace_volume(host, None);
        }
        self.world.wait_ms(0..2_000).await;
        self.start(host).await;
    }

    /// Drains a node and stops it, as a planned restart does.
    pub(super) async fn stop(&self, host: &str) {
        self.roomy.borrow_mut().retain(|other| *other != host);
        let drain = |done| ClusterRequest::Drain { rate: DRAIN_RATE, patience: DRAIN_TIME, done };
        self.brokers.ask_host(host, drain).await.expect("the node drains");
        self.brokers.kill(host, Crash::Kill);
    }

    pub(super) async fn start(&self, host: &str) {
        self.brokers.boot(host);
        self.brokers.until_serving(host).await;
        self.roomy.replace(self.hosts.clone());
        self.until_well().await;
    }

    async fn until_well(&self) {
        self.brokers.until_whole().await;
        // A burst of retained messages can carry a store beyond its limit, and only their deletion ends that.
        let limit_bytes = self.shape.room_bytes() as u64 / 8 * 7;
        let has_room = |host: &&str| {
            self.brokers.status(host).is_some_and(|status| !status.fill.is_full || status.fill.live_bytes > limit_bytes)
        };
        until(SETTLE_TIMEOUT, "no store is full of other data", || self.hosts.iter().all(has_room)).await;
    }

    pub(super) async fn back_up(&self) -> Backup {
        self.remove_foreign_files().await;
        let ask = async |request| {
            let answer = self.brokers.ask_host(HOSTS[0], |answer| ClusterRequest::Backup(request, answer)).await;
            answer.unwrap_or_else(|| Err(Failure::Temporary("no answer".to_owned())))
        };
        let (mut file, number) = (Vec::new(), self.world.draw(0..u64::MAX));
        let summary = mqtt_backup::take(&ask, number, &std::env::temp_dir(), &mut file, |_, _| {}).await;
        assert!(file.len() < self.shape.store_bytes, "a backup of {} bytes is larger than its store", file.len());
        Backup { file, summary: summary.expect("a backup") }
    }

    pub(super) async fn restore(&self, backup: &Backup) {
        let awaits = || self.brokers.status(HOSTS[0]).is_some_and(|status| status.must_restore);
        until(SETTLE_TIMEOUT, "a cluster that awaits a backup", awaits).await;
        let ask = async |request| {
            let answer = self.brokers.ask_host(HOSTS[0], |answer| ClusterRequest::Restore(request, answer)).await;
            answer.unwrap_or_else(|| Err(Failure::Temporary("no answer".to_owned())))
        };
        let restore = mqtt_backup::restore(&ask, &backup.file[..], &backup.summary, Limits::OfBackup, drop);
        timeout(SETTLE_TIMEOUT, restore).await.expect("a backup fits the store that it came from").expect("a restore");
        self.until_well().await;
    }

    /// What an administrator sees. A node with a foreign file may lack shards, and is not asked about its store.
    pub(super) async fn look(&self) -> Look {
        let reports = self.reports().await;
        let roomy = Vec::from_iter(self.roomy.borrow().iter().filter_map(|host| self.brokers.status(host)));
        let outlooks = Vec::from_iter(roomy.iter().map(|status| status.outlook.clone().unwrap_or_default()));
        // Where the stores differ, the fullest one warns.
        let percents = outlooks.iter().map(|outlook| outlook.percent);
        let fill_percent = if self.shape.has_equal_stores() { percents.min() } else { percents.max() };
        let waiting = self.hosts.iter().filter_map(|host| Some(self.brokers.status(host)?.waiting));
        Look {
            reports,
            held_bytes: outlooks.iter().map(|outlook| outlook.used_bytes).min().unwrap_or(0) as usize,
            fill_percent: fill_percent.unwrap_or(0),
            waiting_publishers: waiting.map(|waiting| waiting.publishers_for_store as usize).sum(),
            has_full_disk: roomy.iter().any(|status| status.fill.is_full),
        }
    }

    /// What the leaders say of each queue, in the order of [`Queue::all`].
    async fn reports(&self) -> Vec<Report> {
        let deadline = Instant::now() + SETTLE_TIMEOUT;
        loop {
            if let (Some(mut reports), Some(more)) = tokio::join!(self.sessions(), self.message_queues()) {
                reports.extend(more);
                let with = |one: Report, other: &str| Report {
                    unread: one.unread + reports[other].unread,
                    dropped: one.dropped + reports[other].dropped,
                };
                let report = |queue: Queue| match queue {
                    Queue::Retained | Queue::Watcher { is_persistent: false } => Report::default(),
                    Queue::Rejected => with(reports[&queue.name()], DEAD_LETTERS),
                    Queue::Shared => with(reports[&queue.name()], ABSENT_MEMBER),
                    _ => reports[&queue.name()],
                };
                return Queue::all(self.shape).map(report).collect();
            }
            assert!(Instant::now() < deadline, "a shard has no leader");
            sleep(Duration::from_millis(100)).await;
        }
    }

    async fn sessions(&self) -> Option<BTreeMap<String, Report>> {
        let (mut reports, mut shards) = (BTreeMap::new(), BTreeSet::new());
        for host in self.hosts.iter().filter(|host| self.brokers.status(host).is_some()) {
            let (order, search, after) = Default::default();
            let wanted = SessionsWanted { order, search, after, count: SESSIONS_MAX };
            let list = |answer| ClusterRequest::SessionQueues(SessionRequest::List(wanted, answer));
            let led = self.brokers.ask_host(host, list).await?;
            shards.extend(led.shards);
            for session in led.sessions.into_iter().map(|(_, listed)| listed.stored) {
                let report = Report { unread: session.queued_messages, dropped: session.dropped_messages };
                reports.insert(session.client_id.to_string(), report);
            }
        }
        (shards.len() == usize::from(self.shape.shards)).then_some(reports)
    }

    async fn message_queues(&self) -> Option<BTreeMap<String, Report>> {
        let (host, mut reports) = (self.any_host(), BTreeMap::<String, Report>::new());
        let catalog =
            self.brokers.ask_host(host, |answer| ClusterRequest::MessageQueues(QueueRequest::Catalog(answer)));
        for (name, queue) in catalog.await?.ok()?.queues {
            if queue.declaration.source().is_some() {
                continue;
            }
            let report = reports.entry(name.to_string()).or_default();
            for (partition, _) in queue.partitions(self.shape.shards) {
                let query =
                    |answer| ClusterRequest::MessageQueues(QueueRequest::Query(partition, Query::Status, answer));
                let QueryAnswer::Status(status) = self.brokers.ask_host(host, query).await? else { return None };
                report.unread += status.backlog as usize;
                report.dropped += status.dropped;
            }
        }
        Some(reports)
    }
}
