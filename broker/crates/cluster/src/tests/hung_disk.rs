//! A disk that hangs returns no error, and no client notices it. The status has to (K12).

use std::cell::Cell;
use std::future::Future;
use std::pin::Pin;

use bytes::Bytes;
use mqtt_storage::disk::{Durability, Extent, FileName, Pending, PendingWrite};

use super::*;
use crate::tests::recovering::store;

const NAMES: [&str; 3] = ["a", "b", "c"];
const HANGS: Duration = Duration::MAX;

/// A disk whose syncs take as long as the test says, also those that have begun.
#[derive(Default)]
struct SlowDisk {
    files: MemoryDisk,
    sync_time: Rc<Cell<Duration>>,
}

impl SlowDisk {
    fn synced<T: 'static>(&self, done: impl Future<Output = T> + 'static) -> Pin<Box<dyn Future<Output = T>>> {
        let (began, sync_time) = (Instant::now(), self.sync_time.clone());
        Box::pin(async move {
            while began.elapsed() < sync_time.get() {
                sleep(Duration::from_millis(20)).await;
            }
            done.await
        })
    }
}

impl Disk for SlowDisk {
    fn keeps_segments(&self) -> bool {
        self.files.keeps_segments()
    }

    fn list(&self) -> Pending<Vec<(FileName, u64)>> {
        self.files.list()
    }

    fn read(&self, extents: Vec<Extent>) -> Pending<Vec<Bytes>> {
        self.files.read(extents)
    }

    fn read_from_disk(&self, file: FileName, length: u64) -> Pending<Bytes> {
        self.files.read_from_disk(file, length)
    }

    fn map(&self, file: FileName, length: u64) -> Pending<Bytes> {
        self.files.map(file, length)
    }

    fn write(&self, file: FileName, offset: u64, buffers: Vec<Bytes>, durability: Durability) -> PendingWrite {
        let written = self.files.write(file, offset, buffers, durability);
        if durability == Durability::None { written } else { self.synced(written) }
    }

    fn truncate(&self, file: FileName, length: u64) -> Pending<()> {
        self.synced(self.files.truncate(file, length))
    }

    fn rename(&self, from: FileName, to: FileName) -> Pending<()> {
        self.synced(self.files.rename(from, to))
    }

    fn remove(&self, file: FileName) -> Pending<()> {
        self.synced(self.files.remove(file))
    }
}

/// Three nodes that each lead a shard, and the time of their syncs.
async fn start(cluster: &mut Cluster) -> BTreeMap<&'static str, Rc<Cell<Duration>>> {
    let mut sync_times = BTreeMap::new();
    for (id, name) in (1..).zip(NAMES) {
        let disk = SlowDisk::default();
        sync_times.insert(name, disk.sync_time.clone());
        cluster.boot(name, id, 1, Rc::new(disk)).await;
    }
    cluster.until_whole().await;
    let all_lead = |cluster: &Cluster| cluster.node("a").status().members.iter().all(|member| member.shards_led > 0);
    cluster.until("each node leads", all_lead).await;
    cluster.until_whole().await;
    sync_times
}

fn is_told_of(node: &Node, hung: &str) -> bool {
    let status = node.status();
    status.not_failover_ready.contains(&format!("{hung} is not ready to lead: it cannot store anything: its disk"))
        && status.survives.nodes == 0
        && status.members.iter().all(|member| member.why_keep.is_empty() == (member.name == hung))
}

/// One of the three leads the control group.
#[test]
fn k12_every_node_names_the_one_whose_disk_hangs_even_if_nothing_is_published() {
    simulate(async |mut cluster| {
        for (hung, sync_time) in start(&mut cluster).await {
            sync_time.set(HANGS);
            let all_know = |cluster: &Cluster| cluster.nodes.values().all(|node| is_told_of(node, hung));
            assert!(cluster.until("all name it", all_know).await < Duration::from_secs(17));
            assert!(matches!(cluster.node(hung).status().storage, Health::Short(_)));

            let began = Instant::now();
            sync_time.set(Duration::ZERO);
            cluster.until_whole().await;
            assert!(began.elapsed() < Duration::from_secs(2), "{:?}", began.elapsed());
            assert_eq!(cluster.node(hung).status().storage, Health::Healthy);
        }
    });
}

#[test]
fn k12_a_leader_or_follower_that_lacks_one_old_entry_is_not_in_sync() {
    simulate(async |mut cluster| {
        let sync_times = start(&mut cluster).await;
        let topics: Vec<String> = (0..32).map(|number| format!("t/{number}")).collect();
        let topics: Vec<&str> = topics.iter().map(String::as_str).collect();
        for (slot, (hung, sync_time)) in (1..).zip(sync_times) {
            sync_time.set(HANGS);
            store(&cluster, "a", slot, &topics).await;
            let all_know = |cluster: &Cluster| {
                let knows =
                    |node: &Node| node.status().under_replicated == usize::from(SHARDS) && is_told_of(node, hung);
                cluster.nodes.values().all(knows)
            };
            assert!(cluster.until("no shard counts it", all_know).await < Duration::from_secs(7));

            let began = Instant::now();
            sync_time.set(Duration::ZERO);
            cluster.until_whole().await;
            assert!(began.elapsed() < Duration::from_secs(3), "{:?}", began.elapsed());
        }
    });
}

#[test]
fn a_slow_disk_and_a_short_stall_leave_the_cluster_ready_for_a_failover() {
    simulate(async |mut cluster| {
        let sync_times = start(&mut cluster).await;
        let publish = async {
            for slot in 1..=100 {
                sync_times["b"].set(if (50..60).contains(&slot) { HANGS } else { Duration::from_millis(400) });
                let next = Instant::now() + Duration::from_millis(300);
                store(&cluster, "a", slot, &["t/1", "t/2", "t/3", "t/4"]).await;
                tokio::time::sleep_until(next).await;
            }
        };
        let watch = async {
            loop {
                for status in cluster.nodes.values().map(Node::status) {
                    assert_eq!((status.not_failover_ready.as_str(), &status.storage), ("", &Health::Healthy));
                }
                sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::select! {
            () = publish => {}
            () = watch => {}
        }
    });
}
