//! A majority is gone for good, and a person has the cluster go on without it.

use mqtt_model::identity::ShardId;

use super::*;
use crate::control::survival::Survives;
use crate::node::recovery::RecoveryPlan;
use crate::tests::retaining::{answer, epoch, found, open, read, retain};

impl Node {
    /// Shards that a recovery had to begin empty, according to this node.
    fn begun_empty(&self) -> usize {
        let recoveries = self.status().recoveries;
        recoveries.iter().flat_map(|recovery| &recovery.shards).filter(|survivor| survivor.empty).count()
    }

    pub(super) async fn recovery_plan(&self) -> RecoveryPlan {
        let (answer, answered) = oneshot::channel();
        self.handle.requests.send(ClusterRequest::PlanRecovery(answer)).await.expect("a node that runs");
        answered.await.expect("a node that runs")
    }

    pub(super) async fn recover(&self, given_up: &[&str]) -> Result<(), String> {
        let (answer, answered) = oneshot::channel();
        let given_up = given_up.iter().map(ToString::to_string).collect();
        self.handle.requests.send(ClusterRequest::Recover { given_up, answer }).await.expect("a node that runs");
        answered.await.expect("a node that runs")
    }
}

/// Has a retained message stored on each of these topics.
pub(super) async fn store(cluster: &Cluster, name: &str, slot: u32, topics: &[&str]) {
    let (node, client) = (cluster.node(name), format!("p{slot}"));
    open(node, slot, &client, None);
    cluster.until("a client is connected", |_| epoch(node, slot).is_some()).await;
    let epoch = epoch(node, slot).expect("opened");
    for (token, topic) in (u64::from(slot) * 100..).zip(topics) {
        retain(node, token, (&client, epoch), topic, topic);
        cluster.until("it is stored", |_| matches!(answer(node, token), Some(Outcome::Stored(_)))).await;
    }
}

/// Those of these topics that have a retained message.
pub(super) async fn stored(cluster: &Cluster, name: &str, token: u32, topics: &[&str]) -> Vec<String> {
    let node = cluster.node(name);
    let mut stored = Vec::new();
    for (token, topic) in (token * 100..).zip(topics) {
        read(node, token, topic);
        cluster.until("it is read", |_| found(node, token).is_some()).await;
        stored.extend(found(node, token).into_iter().flatten());
    }
    stored
}

const TOPICS: [&str; 9] = ["t0", "t1", "t2", "t3", "t4", "t5", "t6", "t7", "t8"];

#[test]
fn k11_a_recovery_that_is_ordered_at_once_comes_to_its_end_whoever_has_led() {
    for [survivor, one, other] in [["a", "b", "c"], ["b", "a", "c"], ["c", "a", "b"]] {
        simulate(async |mut cluster| {
            cluster.start(&["a", "b", "c"]).await;
            cluster.until_whole().await;
            store(&cluster, survivor, 1, &TOPICS).await;
            let _dead = [cluster.kill(one).await, cluster.kill(other).await];
            assert_eq!(cluster.node(survivor).recover(&[one, other]).await, Ok(()));
            let has_recovered = |cluster: &Cluster| {
                let status = cluster.node(survivor).status();
                status.members.len() == 1 && status.serving && status.without_leader == 0
            };
            cluster.until("it has recovered", has_recovered).await;
        });
    }
}

#[test]
fn k11_one_survivor_of_three_goes_on_when_a_person_says_so_and_whoever_was_given_up_stays_outside() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        assert_eq!(cluster.node("a").status().survives, Survives { nodes: 1, zones: None });
        assert_eq!(
            cluster.node("a").recover(&["b"]).await.unwrap_err(),
            cluster.node("a").recovery_plan().await.refusal
        );
        store(&cluster, "a", 1, &TOPICS).await;
        cluster.pass_batch_interval().await;
        let dead = [cluster.kill("b").await, cluster.kill("c").await];
        let before = cluster.kill("a").await;
        cluster.restart(&before).await;
        sleep(Duration::from_secs(20)).await;
        assert!(!cluster.node("a").serves(), "nobody decides that by himself");
        assert!(cluster.node("a").status().not_ready.contains("mqtt-broker recover"));

        let plan = cluster.node("a").recovery_plan().await;
        let (all, shards) = (usize::from(SHARDS), (plan.shards, plan.whole, plan.incomplete, plan.lost));
        assert_eq!((plan.given_up.join(" "), shards), ("b c".to_string(), (all, 0, all, 0)), "{plan:?}");
        let refused = cluster.node("a").recover(&["b"]).await.unwrap_err();
        assert!(refused.contains("b, c"), "{refused}");
        assert_eq!(cluster.node("a").recover(&["c", "b"]).await, Ok(()));
        cluster.until("it serves", |cluster| cluster.node("a").serves()).await;
        cluster.until("every shard has a leader", |cluster| cluster.node("a").status().without_leader == 0).await;
        let status = cluster.node("a").status();
        assert!(status.recoveries[0].describe().contains("without b, c"), "{:?}", status.recoveries);
        assert_eq!(status.members.len(), 1);
        assert_eq!(stored(&cluster, "a", 1, &TOPICS).await, TOPICS);
        store(&cluster, "a", 2, &["later"]).await;

        // They had not gone after all: together they are a majority of what was.
        for node in &dead {
            cluster.restart(node).await;
        }
        cluster
            .until("they know", |cluster| {
                ["b", "c"].iter().all(|name| cluster.node(name).status().not_ready.contains("was given up"))
            })
            .await;
        sleep(Duration::from_secs(10)).await;
        assert!(cluster.node("a").serves() && !cluster.node("b").serves() && !cluster.node("c").serves());
        for name in ["b", "c"] {
            let node = cluster.kill(name).await;
            cluster.restart(&node).await;
        }
        sleep(Duration::from_secs(10)).await;
        assert!(!cluster.node("b").serves() && !cluster.node("c").serves(), "they remember");

        // With empty disks they are members like any others.
        for (name, id) in [("b", 12), ("c", 13)] {
            cluster.kill(name).await;
            cluster.boot(name, id, 1, Rc::new(MemoryDisk::default())).await;
        }
        cluster.until_whole().await;
        assert_eq!(stored(&cluster, "c", 3, &TOPICS).await, TOPICS);
        assert_eq!(stored(&cluster, "c", 4, &["later"]).await, ["later"]);
    });
}

#[test]
fn two_survivors_of_five_go_on_with_what_they_have_and_say_what_is_lost() {
    simulate(async |mut cluster| {
        let names = ["a", "b", "c", "d", "e"];
        cluster.start(&names).await;
        cluster.until_whole().await;
        store(&cluster, "a", 1, &TOPICS).await;
        // All that have the first shard.
        let status = cluster.node("a").status();
        let voters = &status.leaders[&ShardId(0)].1.voters;
        let has_it = |name: &&str| voters.contains(&cluster.node(name).id);
        let (dead, left): (Vec<&str>, Vec<&str>) = names.into_iter().partition(has_it);
        for name in &dead {
            cluster.kill(name).await;
        }
        sleep(Duration::from_secs(10)).await;
        let plan = cluster.node(left[0]).recovery_plan().await;
        assert_eq!(plan.whole + plan.incomplete + plan.lost, usize::from(SHARDS), "{plan:?}");
        assert_eq!(cluster.node(left[0]).recover(&dead).await, Ok(()));
        cluster
            .until("both serve, say what is lost, and every shard has a leader", |cluster| {
                let mut nodes = cluster.nodes.values();
                nodes.all(|node| node.serves() && node.status().without_leader == 0 && node.begun_empty() == plan.lost)
            })
            .await;
        store(&cluster, left[1], 2, &TOPICS).await;
        assert_eq!(stored(&cluster, left[0], 3, &TOPICS).await, TOPICS);
    });
}

#[test]
fn a_shard_that_lost_every_replica_begins_empty_and_answers_everybody() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        assert_eq!(cluster.node("a").set_factor(Some(1)).await, Ok(()));
        let spread = |c: &Cluster| c.node("a").status().members.iter().all(|member| member.replicas > 0);
        let single =
            |c: &Cluster| c.node("a").status().members.iter().map(|member| member.replicas).sum::<usize>() == 4;
        cluster.until("each shard has one replica", |c| spread(c) && single(c)).await;
        // The others erase theirs when the change is confirmed.
        sleep(Duration::from_secs(30)).await;
        store(&cluster, "a", 1, &TOPICS).await;
        cluster.kill("b").await;
        cluster.until("its shards have no leader", |c| c.node("a").status().without_leader > 0).await;
        cluster.until("b is unreachable", |c| c.node("a").member("b") == Some(MemberState::Unreachable)).await;
        let plan = cluster.node("a").recovery_plan().await;
        assert!(plan.lost > 0, "{plan:?}");
        assert_eq!(cluster.node("a").recover(&["b"]).await, Ok(()));
        cluster
            .until("both serve, and every shard has a leader", |cluster| {
                cluster.nodes.values().all(|node| node.serves() && node.status().without_leader == 0)
            })
            .await;
        cluster.until("they say what is lost", |c| c.nodes.values().all(|node| node.begun_empty() == plan.lost)).await;
        for (token, name) in ["a", "c"].into_iter().enumerate() {
            let left = stored(&cluster, name, 1 + token as u32, &TOPICS).await;
            assert!(left.len() < TOPICS.len() && left.iter().all(|topic| TOPICS.contains(&topic.as_str())), "{left:?}");
            read(cluster.node(name), 7, "#");
            cluster.until("all shards are read", |cluster| found(cluster.node(name), 7).is_some()).await;
        }
        store(&cluster, "c", 2, &TOPICS).await;
        assert_eq!(stored(&cluster, "a", 9, &TOPICS).await, TOPICS);
    });
}

#[test]
fn a_node_whose_volume_is_lost_founds_an_empty_cluster_when_a_person_says_so() {
    simulate(async |mut cluster| {
        cluster.bootstrap_starts = 0;
        cluster.boot("a", 1, 1, Rc::new(MemoryDisk::default())).await;
        sleep(Duration::from_secs(30)).await;
        let status = cluster.node("a").status();
        assert!(status.cluster == 0 && status.not_ready.contains("no answer yet from"), "{}", status.not_ready);
        assert!(!status.not_ready.contains("--begin-anew"), "the silent peer may have the data");
        let (answer, answered) = oneshot::channel();
        cluster.node("a").handle.requests.send(ClusterRequest::BeginAnew(answer)).await.expect("a node that runs");
        assert_eq!(answered.await, Ok(Ok(())));
        cluster.until("it serves", |cluster| cluster.node("a").serves()).await;
        let recoveries = cluster.node("a").status().recoveries;
        assert!(recoveries[0].describe().contains("began anew"), "{recoveries:?}");
    });
}

#[test]
fn replicas_are_in_different_zones_and_the_status_says_what_is_survived() {
    simulate(async |mut cluster| {
        cluster.zones = [("a", "x"), ("b", "x"), ("c", "y"), ("d", "z")].into();
        cluster.start(&["a", "b", "c", "d"]).await;
        let one = Survives { nodes: 1, zones: Some(1) };
        cluster.until("a zone may fail", |c| c.nodes.values().all(|node| node.status().survives == one)).await;
        let status = cluster.node("a").status();
        assert!(status.members.iter().all(|member| member.why_keep.is_empty()), "{status:#?}");
        cluster.kill("d").await;
        cluster
            .until("nothing more may fail", |c| c.node("a").status().survives == Survives { nodes: 0, zones: Some(0) })
            .await;
        let status = cluster.node("a").status();
        assert!(status.members.iter().any(|member| !member.why_keep.is_empty()), "{status:#?}");
    });
}

/// Copies a volume as a snapshot of it does.
fn copy(disk: &SimulatedDisk) -> Rc<dyn Disk> {
    let copy = SimulatedDisk::new(9, Faults::default());
    disk.files().into_iter().for_each(|(file, data)| copy.put(file, data));
    Rc::new(copy)
}

/// `b` and `c` serve with older copies of their volumes, made before the last start of the nodes or after it. Gives the end of `a`,
/// which alone has [`TOPICS`].
async fn serve_with_older_copies(cluster: &mut Cluster, before_last_start: bool) -> Node {
    let disks = [1, 2, 3].map(|seed| SimulatedDisk::new(seed, Faults::default()));
    for (name, (id, disk)) in ["a", "b", "c"].iter().zip((1..).zip(&disks)) {
        cluster.boot(name, id, 1, Rc::new(disk.clone())).await;
    }
    cluster.until_whole().await;
    store(cluster, "a", 1, &["early"]).await;
    let copies = disks.each_ref().map(copy);
    if before_last_start {
        for name in ["a", "b", "c"] {
            let node = cluster.kill(name).await;
            cluster.restart(&node).await;
        }
        cluster.until_whole().await;
    }
    store(cluster, "a", 2, &TOPICS).await;
    sleep(Duration::from_secs(5)).await;
    let [a, b, c] = [cluster.kill("a").await, cluster.kill("b").await, cluster.kill("c").await];
    let [_, of_b, of_c] = copies;
    for (node, copy) in [(b, of_b), (c, of_c)] {
        cluster.boot(&node.name, node.id.0, 2, copy).await;
    }
    cluster.until("nobody can tell them", |cluster| cluster.nodes.values().all(Node::serves)).await;
    a
}

/// Whether a node says that its volume is an older copy.
fn is_older(node: &Node) -> bool {
    node.status().describe_damaged().any(|words| words.contains("older copy"))
}

#[test]
fn k11_a_majority_of_older_copies_stops_when_the_node_comes_that_knows_more() {
    for before_last_start in [true, false] {
        simulate(async |mut cluster| {
            let a = serve_with_older_copies(&mut cluster, before_last_start).await;
            cluster.restart(&a).await;
            cluster.until("they say so", |c| is_older(c.node("b")) && is_older(c.node("c"))).await;
            sleep(Duration::from_secs(20)).await;
            assert!(is_older(cluster.node("b")) && is_older(cluster.node("c")), "a person decides");

            cluster.kill("b").await;
            cluster.kill("c").await;
            sleep(Duration::from_secs(10)).await;
            assert_eq!(cluster.node("a").recover(&["b", "c"]).await, Ok(()));
            cluster.until("it serves", |cluster| cluster.node("a").serves()).await;
            assert_eq!(stored(&cluster, "a", 3, &TOPICS).await, TOPICS);
        });
    }
}

#[test]
fn older_copies_that_were_used_since_go_on_without_the_node_that_knows_more() {
    simulate(async |mut cluster| {
        let a = serve_with_older_copies(&mut cluster, true).await;
        store(&cluster, "b", 3, &["later"]).await;
        for name in ["b", "c"] {
            let node = cluster.kill(name).await;
            cluster.restart(&node).await;
            cluster.until("both serve", |cluster| cluster.nodes.values().all(Node::serves)).await;
        }
        cluster.restart(&a).await;
        sleep(Duration::from_secs(20)).await;
        assert!(cluster.node("b").serves() && cluster.node("c").serves() && !cluster.node("a").serves());
        assert_eq!(stored(&cluster, "b", 4, &["early", "later"]).await, ["early", "later"]);

        // What `a` alone has is still there.
        cluster.kill("b").await;
        cluster.kill("c").await;
        sleep(Duration::from_secs(10)).await;
        assert_eq!(cluster.node("a").recover(&["b", "c"]).await, Ok(()));
        cluster.until("it serves", |cluster| cluster.node("a").serves()).await;
        assert_eq!(stored(&cluster, "a", 5, &TOPICS).await, TOPICS);
    });
}
