//! Members without volumes: when one is gone, another opens its log and takes over the shards that only it had.

use mqtt_storage::{Crash, SimulatedDisk};
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};

use super::*;
use crate::control::state::process;
use crate::node::api::TakeOver;
use crate::tests::recovering::{store, stored};
use crate::tests::retaining::{answer, epoch, open, retain};

/// A database with the state of all nodes.
#[derive(Default)]
pub(super) struct Database {
    nodes: RefCell<BTreeMap<String, Stored>>,
    /// Who took over from whom.
    taken: RefCell<Vec<(String, String)>>,
}

struct Stored {
    id: u64,
    disk: SimulatedDisk,
    /// The last start that was counted.
    start: u64,
    /// The process that made it runs.
    is_in_use: bool,
}

impl Database {
    /// As [`mqtt_storage::Store::open_in_place_of`] does it.
    pub(super) fn take_over(self: &Rc<Self>, heir: &str) -> TakeOver {
        let (database, heir) = (self.clone(), heir.to_string());
        let open = move |name: String, last: NodeIncarnation| {
            let (database, heir) = (database.clone(), heir.clone());
            let opened: mqtt_replication::LocalFuture<std::io::Result<Log>> = Box::pin(async move {
                let (disk, id) = {
                    let mut nodes = database.nodes.borrow_mut();
                    let node = nodes.get_mut(&name).expect("a node of the test");
                    if node.start != process(last.incarnation) && node.is_in_use {
                        return Err(std::io::Error::other("it has started again"));
                    }
                    node.disk = node.disk.crash(Crash::Kill);
                    node.start += 1;
                    node.is_in_use = false;
                    (node.disk.clone(), node.id)
                };
                database.taken.borrow_mut().push((heir, name));
                let options = Options { identity: id, limits: Default::default() };
                Ok(Log::open(Rc::new(disk), options).await?.0)
            });
            opened
        };
        TakeOver { after: Duration::from_secs(10), open: Box::new(open) }
    }

    fn disk(&self, name: &str) -> SimulatedDisk {
        self.nodes.borrow()[name].disk.clone()
    }
}

/// Starts these nodes with one replica of each shard, and waits until each has some.
async fn start(cluster: &mut Cluster, names: &[&str]) -> Rc<Database> {
    let database = Rc::new(Database::default());
    (cluster.database, cluster.factor) = (Some(database.clone()), Some(1));
    for (name, id) in names.iter().zip(1..) {
        let disk = SimulatedDisk::new(id, Faults::default());
        let stored = Stored { id, disk: disk.clone(), start: 1, is_in_use: true };
        database.nodes.borrow_mut().insert(name.to_string(), stored);
        cluster.boot(name, id, 1, Rc::new(disk)).await;
    }
    until_spread(cluster, names.len()).await;
    database
}

pub(super) async fn until_spread(cluster: &Cluster, members: usize) {
    let spread = |status: &Status| {
        let led: Vec<usize> = status.members.iter().map(|member| member.shards_led).collect();
        let (least, most) = (led.iter().min().copied(), led.iter().max().copied());
        led.len() == members
            && status.without_leader == 0
            && led.iter().sum::<usize>() == usize::from(SHARDS)
            && most <= least.map(|least| least + 1)
    };
    let all = |cluster: &Cluster| cluster.nodes.values().all(|node| node.serves() && spread(&node.status()));
    cluster.until("the shards are spread", all).await;
}

/// Starts a node again that was killed or stood still.
async fn start_again(cluster: &mut Cluster, database: &Database, name: &str) {
    let (disk, id, start) = {
        let mut nodes = database.nodes.borrow_mut();
        let node = nodes.get_mut(name).expect("a node of the test");
        (node.disk, node.start, node.is_in_use) = (node.disk.crash(Crash::Kill), node.start + 1, true);
        (node.disk.clone(), node.id, node.start)
    };
    cluster.boot(name, id, start, Rc::new(disk)).await;
}

async fn kill(cluster: &mut Cluster, database: &Database, name: &str) {
    cluster.kill(name).await;
    if let Some(node) = database.nodes.borrow_mut().get_mut(name) {
        node.disk = node.disk.crash(Crash::Kill);
        node.is_in_use = false;
    }
}

async fn until_led(cluster: &Cluster, of: &str) {
    let led = |cluster: &Cluster| cluster.node(of).serves() && cluster.node(of).status().without_leader == 0;
    cluster.until("every shard has a leader", led).await;
}

const TOPICS: [&str; 9] = ["t0", "t1", "t2", "t3", "t4", "t5", "t6", "t7", "t8"];

#[test]
fn k1_the_shards_of_a_dead_member_are_taken_over_with_everything_and_it_comes_back_without_them() {
    simulate(async |mut cluster| {
        let database = start(&mut cluster, &["a", "b", "c"]).await;
        store(&cluster, "a", 1, &TOPICS).await;
        for (round, dead) in (2..).zip(["b", "c", "a"]) {
            kill(&mut cluster, &database, dead).await;
            let other = if dead == "a" { "b" } else { "a" };
            cluster.until("its shards are missed", |cluster| cluster.node(other).status().without_leader > 0).await;
            let began = Instant::now();
            until_led(&cluster, other).await;
            assert!(began.elapsed() < Duration::from_secs(13), "{:?}", began.elapsed());
            assert_eq!(stored(&cluster, other, round, &TOPICS).await, TOPICS);
            let later = format!("later{round}");
            store(&cluster, other, round, &[&later]).await;
            start_again(&mut cluster, &database, dead).await;
            until_spread(&cluster, 3).await;
            assert_eq!(stored(&cluster, dead, 10 + round, &TOPICS).await, TOPICS);
            assert_eq!(stored(&cluster, dead, 20 + round, &[&later]).await, [later]);
        }
        assert_eq!(database.taken.borrow().len(), 3, "{:?}", database.taken);
    });
}

#[test]
fn k1_a_member_that_is_only_cut_off_stores_nothing_after_it_was_taken_over() {
    simulate(async |mut cluster| {
        let database = start(&mut cluster, &["a", "b", "c"]).await;
        store(&cluster, "a", 1, &TOPICS).await;
        cluster.cut_off("b", true);
        cluster.until("its shards are missed", |cluster| cluster.node("a").status().without_leader > 0).await;
        until_led(&cluster, "a").await;
        store(&cluster, "a", 2, &["later"]).await;
        cluster.cut_off("b", false);
        sleep(Duration::from_secs(20)).await;
        assert!(!cluster.node("b").serves(), "it can't store anything");
        assert_eq!(stored(&cluster, "c", 1, &TOPICS).await, TOPICS);
        assert_eq!(stored(&cluster, "c", 2, &["later"]).await, ["later"]);
        kill(&mut cluster, &database, "b").await;
        start_again(&mut cluster, &database, "b").await;
        until_spread(&cluster, 3).await;
        assert_eq!(stored(&cluster, "b", 3, &TOPICS).await, TOPICS);
        assert_eq!(stored(&cluster, "b", 4, &["later"]).await, ["later"]);
    });
}

#[test]
fn k1_whoever_takes_over_may_die_at_any_moment() {
    // After some 20 operations it moves a shard to another member, and that shard waits until it is back (see "Limitations").
    for (operations, comes_back) in [(4, true), (9, false), (13, false), (15, true), (22, true), (30, true)] {
        simulate(async |mut cluster| {
            let database = start(&mut cluster, &NAMES).await;
            store(&cluster, "a", 1, &TOPICS).await;
            kill(&mut cluster, &database, "b").await;
            cluster.until("somebody begins to take over", |_| !database.taken.borrow().is_empty()).await;
            let heir = database.taken.borrow()[0].0.clone();
            database.disk(&heir).halt_after(operations);
            sleep(Duration::from_millis(500)).await;
            kill(&mut cluster, &database, &heir).await;
            if comes_back {
                start_again(&mut cluster, &database, &heir).await;
            }
            let other = NAMES.into_iter().find(|name| cluster.nodes.contains_key(*name)).expect("three are left");
            until_led(&cluster, other).await;
            let found = stored(&cluster, other, 2, &TOPICS).await;
            assert_eq!(found, TOPICS, "killed after {operations} operations; it comes back: {comes_back}");
            for name in NAMES {
                if !cluster.nodes.contains_key(name) {
                    start_again(&mut cluster, &database, name).await;
                }
            }
            until_spread(&cluster, 5).await;
            assert_eq!(stored(&cluster, "b", 3, &TOPICS).await, TOPICS, "after {operations} operations");
        });
    }
}

/// Tries to have a retained message stored; whether it was acknowledged.
async fn is_stored(cluster: &Cluster, name: &str, attempt: u32, topic: &str) -> bool {
    let (node, client, token) = (cluster.node(name), format!("p{attempt}"), u64::from(attempt));
    let within = |duration| Instant::now() + duration;
    open(node, attempt, &client, None);
    let deadline = within(Duration::from_secs(3));
    while epoch(node, attempt).is_none() && Instant::now() < deadline {
        sleep(Duration::from_millis(10)).await;
    }
    let Some(epoch) = epoch(node, attempt) else { return false };
    retain(node, token, (&client, epoch), topic, topic);
    let deadline = within(Duration::from_secs(3));
    while answer(node, token).is_none() && Instant::now() < deadline {
        sleep(Duration::from_millis(10)).await;
    }
    matches!(answer(node, token), Some(Outcome::Stored(_)))
}

const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];

/// Cuts a member off from all others, also from those that do not run, or ends that.
fn set_apart(cluster: &Cluster, name: &str, is_apart: bool) {
    for other in NAMES.into_iter().filter(|other| *other != name) {
        match is_apart {
            true => cluster.net.cut(name, other),
            false => cluster.net.heal(name, other),
        }
    }
}

#[test]
fn k1_members_die_and_are_cut_off_in_any_order_and_nothing_acknowledged_is_lost() {
    // One of several that were tried: each takes long.
    let seed = 1;
    simulate(async |mut cluster| {
        let database = start(&mut cluster, &NAMES).await;
        let mut rng = StdRng::seed_from_u64(seed);
        let (mut stored_topics, mut attempt, mut cut) = (Vec::new(), 1_000, None);
        for _ in 0..16 {
            let name = NAMES[rng.random_range(0..NAMES.len())];
            let down = NAMES.len() - cluster.nodes.len() + usize::from(cut.is_some());
            if !cluster.nodes.contains_key(name) {
                start_again(&mut cluster, &database, name).await;
            } else if cut == Some(name) {
                set_apart(&cluster, name, false);
                cut = None;
            } else if !database.nodes.borrow()[name].is_in_use {
                // Its health says that it must be started again.
                kill(&mut cluster, &database, name).await;
                start_again(&mut cluster, &database, name).await;
            } else if down < 2 && rng.random() {
                kill(&mut cluster, &database, name).await;
            } else if down < 2 && cut.is_none() {
                set_apart(&cluster, name, true);
                cut = Some(name);
            }
            sleep(Duration::from_millis(rng.random_range(0..15_000))).await;
            for by in NAMES {
                attempt += 1;
                let topic = format!("t{attempt}");
                if cluster.nodes.contains_key(by) && is_stored(&cluster, by, attempt, &topic).await {
                    stored_topics.push(topic);
                }
            }
        }
        for name in NAMES {
            if let Some(name) = cut.take() {
                set_apart(&cluster, name, false);
            }
            if cluster.nodes.contains_key(name) && !database.nodes.borrow()[name].is_in_use {
                kill(&mut cluster, &database, name).await;
            }
            if !cluster.nodes.contains_key(name) {
                start_again(&mut cluster, &database, name).await;
            }
        }
        until_spread(&cluster, NAMES.len()).await;
        assert!(stored_topics.len() > 10, "seed {seed}: only {} were acknowledged", stored_topics.len());
        let topics: Vec<&str> = stored_topics.iter().map(String::as_str).collect();
        for (token, topics) in (1..).zip(topics.chunks(90)) {
            assert_eq!(stored(&cluster, "a", token, topics).await, topics, "seed {seed}");
        }
        assert!(database.taken.borrow().len() > 3, "seed {seed}: {:?}", database.taken);
    });
}
