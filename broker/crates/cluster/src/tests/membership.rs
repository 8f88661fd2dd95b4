//! Founding, joining, failing, returning and leaving.

use mqtt_model::identity::{GroupId, ShardId};

use super::*;

#[test]
fn three_nodes_become_one_cluster_with_three_replicas_of_everything() {
    simulate(async |mut cluster| {
        cluster.start(&["a"]).await;
        cluster
            .until("it says so", |cluster| {
                let alone = cluster.node("a").status();
                (alone.factor, alone.members.len(), alone.shards, alone.without_leader) == (1, 1, SHARDS, 0)
            })
            .await;
        cluster.boot("b", 2, 1, Rc::new(MemoryDisk::default())).await;
        cluster.until("two serve", |cluster| cluster.nodes.values().all(Node::serves)).await;
        sleep(Duration::from_secs(2)).await;
        assert_eq!(cluster.node("b").status().factor, 2, "two members keep two copies");
        assert!(!cluster.node("b").status().not_failover_ready.is_empty());
        cluster.boot("c", 3, 1, Rc::new(MemoryDisk::default())).await;
        cluster.until_whole().await;
        cluster.until("leaders are fanout", |cluster| fanout(cluster, &["a", "b", "c"])).await;
        let clusters: BTreeSet<u64> = cluster.nodes.values().map(|node| node.status().cluster).collect();
        assert_eq!(clusters.len(), 1);
    });
}

/// Every write wakes a node up. All renewals of leases share one round of the control group, which is also its heartbeat.
#[test]
fn an_idle_cluster_says_little() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        sleep(Duration::from_secs(10)).await;
        let before = cluster.net.writes();
        sleep(Duration::from_secs(10)).await;
        let each_second = (cluster.net.writes() - before) / 10;
        // Beside leases and heartbeats, both ends probe each of the three links every two seconds, and get an answer.
        let of_probes = 6;
        assert!(each_second <= 60 + of_probes, "{each_second} writes a second");
    });
}

#[test]
fn the_only_member_goes_on_after_it_stood_still() {
    simulate(async |mut cluster| {
        cluster.start(&["a"]).await;
        let stopped = cluster.node("a").told.borrow().stopped;
        for _ in 0..20 {
            // Longer than a lease, during which this thread was blocked.
            tokio::time::advance(Duration::from_secs(5)).await;
            sleep(Duration::from_millis(500)).await;
        }
        assert_eq!(cluster.node("a").told.borrow().stopped, stopped, "told not to serve");
        assert!(cluster.node("a").serves());
    });
}

/// Whether each of the members leads a group.
fn fanout(cluster: &Cluster, names: &[&str]) -> bool {
    let status = cluster.node("a").status();
    let leads = |name: &&str| status.members.iter().any(|member| member.name == **name && member.shards_led > 0);
    names.iter().all(leads)
}

#[test]
fn a_killed_node_is_declared_unreachable_and_its_shards_are_led_at_once() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        cluster.until("leaders are fanout", |cluster| fanout(cluster, &["a", "b", "c"])).await;
        let dead = cluster.kill("c").await;
        let died = Instant::now();
        cluster
            .until("others lead", |cluster| {
                let status = cluster.node("a").status();
                let led =
                    |name| status.members.iter().find(|member| member.name == name).map(|member| member.shards_led);
                status.without_leader == 0 && led("c") == Some(0)
            })
            .await;
        cluster.until("unreachable", |cluster| cluster.node("b").member("c") == Some(MemberState::Unreachable)).await;
        let seen = died.elapsed();
        assert!((1_000..2_000).contains(&seen.as_millis()), "seen after {seen:?}");
        assert!(cluster.node("a").serves() && cluster.node("b").serves(), "a majority goes on");
        cluster.restart(&dead).await;
        cluster.until("it is back", |cluster| cluster.node("c").serves()).await;
        cluster.until_whole().await;
    });
}

#[test]
fn an_empty_node_replaces_its_dead_namesake() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        cluster.kill("c").await;
        cluster.boot("c", 9, 1, Rc::new(MemoryDisk::default())).await;
        cluster.until("the new one serves", |cluster| cluster.node("c").serves()).await;
        cluster.until_whole().await;
        let members = cluster.node("a").status().members;
        let origins: Vec<u64> = members.iter().map(|member| member.origin.node.0).collect();
        assert_eq!(origins, [1, 2, 9]);
    });
}

#[test]
fn k10_after_a_power_cut_of_all_the_cluster_comes_back() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        let mut dead = Vec::new();
        for name in ["a", "b", "c"] {
            dead.push(cluster.kill(name).await);
        }
        for node in &dead {
            cluster.restart(node).await;
        }
        cluster.until("all serve", |cluster| cluster.nodes.values().all(Node::serves)).await;
        cluster.until_whole().await;
    });
}

#[test]
fn from_three_to_five_and_back() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        for (name, id) in [("d", 4), ("e", 5)] {
            cluster.boot(name, id, 1, Rc::new(MemoryDisk::default())).await;
        }
        let holds = |cluster: &Cluster, name: &str| {
            let status = cluster.node("a").status();
            status.members.iter().find(|member| member.name == name).map_or(0, |member| member.replicas)
        };
        cluster.until("the new ones hold replicas", |c| holds(c, "d") >= 2 && holds(c, "e") >= 2).await;
        cluster.until_whole().await;
        let node = cluster.node("b");
        assert_eq!(node.leave("nobody", true).await, Err(LeaveError::Unknown));
        assert_eq!(node.leave("e", true).await, Ok(()));
        assert_eq!(node.leave("e", true).await, Ok(()), "asked twice");
        cluster.until("leaving or gone", |c| c.node("a").member("e") != Some(MemberState::Active)).await;
        cluster.until("e has left", |c| c.node("a").member("e").is_none()).await;
        assert_eq!(cluster.node("c").leave("d", true).await, Ok(()));
        cluster.until("d has left", |c| c.node("a").member("d").is_none()).await;
        cluster.until("what left serves nobody", |c| !c.node("d").serves() && !c.node("e").serves()).await;
        for name in ["d", "e"] {
            cluster.kill(name).await;
        }
        cluster.until_whole().await;
        cluster
            .until("three again", |cluster| {
                let status = cluster.node("b").status();
                (status.members.len(), status.factor, status.without_leader) == (3, 3, 0)
            })
            .await;
    });
}

#[test]
fn a_leave_can_be_cancelled() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        assert_eq!(cluster.node("a").leave("c", true).await, Ok(()));
        assert_eq!(cluster.node("a").leave("c", false).await, Ok(()));
        cluster.until("it stays", |c| c.node("a").member("c") == Some(MemberState::Active)).await;
        cluster.until_whole().await;
        assert!(cluster.node("c").serves());
    });
}

#[test]
fn k3_a_minority_stops_serving_within_three_seconds_and_heals() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        for name in ["a", "c"] {
            cluster.cut_off(name, true);
            let stopped = cluster.until("it stops", |cluster| !cluster.node(name).serves()).await;
            assert!(stopped < Duration::from_secs(3), "{name} stopped after {stopped:?}");
            cluster.until("told off", |cluster| cluster.node("b").member(name) == Some(MemberState::Unreachable)).await;
            assert!(cluster.node("b").serves());
            cluster.cut_off(name, false);
            cluster.until("it serves again", |cluster| cluster.node(name).serves()).await;
            assert!(cluster.node(name).told.borrow().expelled > 0, "its connections were others' by then");
            cluster.until_whole().await;
        }
    });
}

#[test]
fn a_split_in_three_parts_heals() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        for name in ["a", "b"] {
            cluster.cut_off(name, true);
        }
        cluster.until("nobody serves", |cluster| cluster.nodes.values().all(|node| !node.serves())).await;
        sleep(Duration::from_secs(10)).await;
        for name in ["a", "b"] {
            cluster.cut_off(name, false);
        }
        cluster.until("all serve", |cluster| cluster.nodes.values().all(Node::serves)).await;
        cluster.until_whole().await;
    });
}

#[test]
fn a_drained_node_leads_nothing_and_is_gone_without_a_wait() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        cluster.until("leaders are fanout", |cluster| fanout(cluster, &["a", "b", "c"])).await;
        let (done, drained) = oneshot::channel();
        let request = ClusterRequest::Drain { rate: 10, patience: Duration::from_secs(10), done };
        cluster.node("c").handle.requests.send(request).await.expect("a node that runs");
        let began = Instant::now();
        drained.await.expect("a drain that ends");
        assert!(began.elapsed() < Duration::from_secs(5), "drained in {:?}", began.elapsed());
        assert_eq!(cluster.node("c").told.borrow().drained, usize::from(WORKERS));
        cluster.kill("c").await;
        let seen = cluster.until("gone", |c| c.node("a").member("c") == Some(MemberState::Unreachable)).await;
        assert!(seen < Duration::from_secs(1), "its lease was given back, not run out: {seen:?}");
        assert_eq!(cluster.node("a").status().without_leader, 0);
    });
}

/// Starts a cluster, and drains nodes whose clients do not leave. Returns how many terms each shard has begun meanwhile.
async fn terms_during_drain(cluster: &mut Cluster, draining: &[&str], staying: &str, delay: Duration) -> Vec<u64> {
    cluster.start(&["a", "b", "c"]).await;
    cluster.until_whole().await;
    cluster.until("leaders are fanout", |cluster| fanout(cluster, &["a", "b", "c"])).await;
    sleep(Duration::from_secs(2) + delay).await;
    let before = cluster.node(staying).status().leaders;
    for node in draining.iter().map(|name| cluster.node(name)) {
        node.told.borrow_mut().keeps_clients = true;
        let request = ClusterRequest::Drain { rate: 10, patience: TIMEOUT, done: oneshot::channel().0 };
        node.handle.requests.send(request).await.expect("a node that runs");
    }
    sleep(Duration::from_secs(5)).await;
    let after = cluster.node(staying).status().leaders;
    assert_eq!(after.len(), usize::from(SHARDS), "{after:?}");
    for name in draining {
        assert!(after.values().all(|(leader, _)| *leader != cluster.node(name).id), "{name} leads: {after:?}");
    }
    after.iter().map(|(shard, (_, report))| report.term - before[shard].1.term).collect()
}

#[test]
fn a_drain_waits_for_the_messages_that_a_worker_passes_on_until_its_time_is_up() {
    for is_confirmed in [true, false] {
        simulate(async |mut cluster| {
            cluster.start(&["a"]).await;
            let (node, (done, mut drained)) = (cluster.node("a"), oneshot::channel());
            let report = |is_passing_on| {
                (0..WORKERS)
                    .for_each(|worker| node.say(ToCluster::Connections { worker, connections: 0, is_passing_on }));
            };
            // The last report is older than the clients.
            report(false);
            node.told.borrow_mut().keeps_clients = true;
            sleep(Duration::from_secs(1)).await;
            let request = ClusterRequest::Drain { rate: 10, patience: Duration::from_secs(20), done };
            node.handle.requests.send(request).await.expect("a node that runs");
            sleep(Duration::from_secs(10)).await;
            assert!(drained.try_recv().is_err());
            report(!is_confirmed);
            sleep(Duration::from_secs(if is_confirmed { 3 } else { 13 })).await;
            assert!(drained.try_recv().is_ok());
        });
    }
}

#[test]
fn a_draining_node_hands_over_each_shard_once_and_gets_none_back() {
    // `a` leads the control group. The delays cover the interval of the renewals.
    for (draining, staying) in [(&["a"][..], "b"), (&["c"], "a"), (&["a", "b"], "c"), (&["b", "c"], "a")] {
        for delay in [0, 50, 100, 150].map(Duration::from_millis) {
            simulate(async |mut cluster| {
                let terms = terms_during_drain(&mut cluster, draining, staying, delay).await;
                assert_eq!(terms.iter().max(), Some(&1), "{draining:?} after {delay:?}: {terms:?}");
            });
        }
    }
}

#[test]
fn a_full_disk_is_said_without_a_break_until_there_is_space() {
    simulate(async |mut cluster| {
        let disk = SimulatedDisk::new(7, Faults::default());
        cluster.boot("a", 1, 1, Rc::new(disk.clone())).await;
        cluster.until("it serves", |cluster| cluster.nodes.values().all(Node::serves)).await;
        assert_eq!(cluster.node("a").status().storage, Health::Healthy);
        // Now and then, something small fits: the retries are small.
        disk.set_capacity_bytes(disk.used_bytes() + 400);
        let full = |cluster: &Cluster| cluster.node("a").status().storage == Health::Full;
        // The control group records new members.
        cluster.boot("b", 2, 1, Rc::new(MemoryDisk::default())).await;
        cluster.boot("c", 3, 1, Rc::new(MemoryDisk::default())).await;
        cluster.until("the disk is said to be full", full).await;
        let end = Instant::now() + Duration::from_secs(25);
        while Instant::now() < end {
            assert!(full(&cluster), "not said {:?} before the end", end - Instant::now());
            sleep(Duration::from_millis(50)).await;
        }
        assert_eq!(cluster.node("b").status().storage, Health::Healthy, "it is full where it is full");
        disk.set_capacity_bytes(u64::MAX);
        let healthy = |cluster: &Cluster| cluster.node("a").status().storage == Health::Healthy;
        let cleared = cluster.until("the disk is said to be well", healthy).await;
        // A successful write does not prove that the next one will succeed: a disk counts as full for ten seconds after
        // the last failure.
        assert!((Duration::from_secs(10)..Duration::from_secs(30)).contains(&cleared), "after {cleared:?}");
    });
}

#[test]
fn k11_an_erased_replica_elects_nobody_who_was_away_while_the_cluster_grew() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        let away = cluster.kill("b").await;
        cluster.until("it is missed", |c| c.node("a").member("b") == Some(MemberState::Unreachable)).await;
        for (name, id) in [("d", 4), ("e", 5)] {
            cluster.boot(name, id, 1, Rc::new(MemoryDisk::default())).await;
        }
        let shards = || (0..SHARDS).map(|shard| GroupId::of_shard(ShardId(shard)));
        let erased = |cluster: &Cluster, name: &str| -> Vec<GroupId> {
            let log = &cluster.node(name).log;
            shards().filter(|group| log.group(*group).next_index() == 0).collect()
        };
        cluster
            .until("replicas have moved away and are erased", |cluster| {
                cluster.node("a").status().without_leader == 0
                    && !(erased(cluster, "c").is_empty() && erased(cluster, "a").is_empty())
            })
            .await;
        sleep(Duration::from_secs(15)).await;
        // It returns, and reaches only the nodes that were there before.
        let gone: Vec<GroupId> = erased(&cluster, "a").into_iter().chain(erased(&cluster, "c")).collect();
        assert!(!gone.is_empty());
        for old in ["a", "c"] {
            let reaches: Vec<&str> = ["a", "c", "d", "e"].into_iter().filter(|name| *name != old).collect();
            for other in reaches {
                cluster.net.cut("b", other);
            }
            let log = Log::open(away.disk.clone(), Options { identity: 2, limits: Default::default() })
                .await
                .expect("a log")
                .0;
            let votes: Vec<_> = shards().map(|group| log.group(group).load(1)).collect();
            drop(log);
            cluster.restart(&Node { run: away.run + u64::from(old == "c"), ..cluster.ghost(&away) }).await;
            sleep(Duration::from_secs(8)).await;
            let now: Vec<_> = shards().map(|group| cluster.node("b").log.group(group).load(1)).collect();
            // The bytes of a vote: format, term, whether it names a node, the node, whether it won.
            let own = |vote: &Option<bytes::Bytes>| vote.as_ref().is_some_and(|vote| vote.get(3) == Some(&2));
            for (before, after) in votes.iter().zip(&now) {
                assert!(before == after || !own(after), "it stood for election with the vote of an erased replica");
            }
            for group in erased(&cluster, old) {
                assert!(gone.contains(&group));
            }
            cluster.kill("b").await;
            for other in ["a", "c", "d", "e"] {
                cluster.net.heal("b", other);
            }
        }
        cluster.restart(&Node { run: away.run + 5, ..cluster.ghost(&away) }).await;
        cluster.until_whole().await;
    });
}

#[test]
fn k11_a_node_of_another_cluster_is_not_linked_and_takes_no_place() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        let own = cluster.node("a").status().cluster;
        // A volume of another cluster, with the name of a removed member.
        cluster.kill("c").await;
        let disk: Rc<dyn Disk> = Rc::new(MemoryDisk::default());
        for name in ["a", "b"] {
            cluster.net.cut("x", name);
        }
        cluster.bootstrap_apart("x", 77, disk.clone()).await;
        let other = cluster.node("x").status().cluster;
        assert_ne!(own, other);
        cluster.kill("x").await;
        cluster.boot("c", 77, 2, disk).await;
        sleep(Duration::from_secs(20)).await;
        let status = cluster.node("a").status();
        assert_eq!((status.factor, status.without_leader), (3, 0), "{status:#?}");
        assert!(!status.members.iter().any(|member| member.origin.node == NodeId(77)));
        assert_eq!(cluster.node("c").status().cluster, other, "it stays what it is");
    });
}

#[test]
fn k11_a_node_that_was_a_member_founds_nothing_although_it_may() {
    simulate(async |mut cluster| {
        cluster.bootstrap_starts = 9;
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        let own = cluster.node("a").status().cluster;
        let mut dead = Vec::new();
        for name in ["a", "b", "c"] {
            dead.push(cluster.kill(name).await);
        }
        cluster.restart(&dead[0]).await;
        sleep(Duration::from_secs(30)).await;
        let status = cluster.node("a").status();
        assert_eq!(status.cluster, own, "it says what it belongs to before anybody leads");
        assert!(status.not_ready.contains("members last known: a, b, c"), "{}", status.not_ready);
        cluster.restart(&dead[1]).await;
        cluster.until("two of three serve", |cluster| cluster.nodes.values().all(Node::serves)).await;
    });
}

#[test]
fn k11_a_node_bootstraps_when_it_is_told_to_and_only_without_data() {
    simulate(async |mut cluster| {
        cluster.bootstrap_starts = 0;
        cluster.boot("a", 1, 1, Rc::new(MemoryDisk::default())).await;
        sleep(Duration::from_secs(60)).await;
        let status = cluster.node("a").status();
        assert!(status.empty && status.cluster == 0, "nobody has told it to: {status:#?}");
        assert_eq!(cluster.node("a").bootstrap().await, Ok(()));
        cluster.until("it serves", |cluster| cluster.node("a").serves() && !cluster.node("a").status().empty).await;
        let own = cluster.node("a").status().cluster;
        assert_eq!(cluster.node("a").bootstrap().await, Err(BootstrapError::HasData));

        cluster.boot("b", 2, 1, Rc::new(MemoryDisk::default())).await;
        cluster.until("b serves", |cluster| cluster.node("b").serves()).await;
        cluster.boot("c", 3, 1, Rc::new(MemoryDisk::default())).await;
        cluster.until_whole().await;
        // A member's disk is gone, and its name comes back without data while the others live.
        cluster.kill("a").await;
        cluster.boot("a", 4, 1, Rc::new(MemoryDisk::default())).await;
        cluster.until("it hears of the cluster", |cluster| cluster.node("a").status().linked > 0).await;
        assert!(cluster.node("a").bootstrap().await.is_err());
        cluster.until_whole().await;
        assert_eq!(cluster.node("a").status().cluster, own);
    });
}

#[test]
fn k11_of_two_nodes_that_are_told_to_bootstrap_at_the_same_time_one_does() {
    for (first, second) in [("a", "b"), ("b", "a")] {
        simulate(async |mut cluster| {
            cluster.bootstrap_starts = 0;
            for (name, id) in [("a", 1), ("b", 2)] {
                cluster.boot(name, id, 1, Rc::new(MemoryDisk::default())).await;
            }
            cluster.until("they are linked", |c| c.nodes.values().all(|node| node.status().linked == 1)).await;
            sleep(Duration::from_secs(2)).await;
            assert_eq!(cluster.node(first).bootstrap().await, Ok(()));
            assert_eq!(cluster.node(second).bootstrap().await, Ok(()));
            cluster.until("both serve", |c| c.nodes.values().all(Node::serves)).await;
            assert_eq!(cluster.node("a").status().cluster, cluster.node("b").status().cluster);
            assert_eq!(cluster.node("a").status().members.len(), 2);
        });
    }
}

#[test]
fn k11_a_node_that_ended_while_it_founded_a_cluster_joins_another_one_without_its_remains() {
    simulate(async |mut cluster| {
        let disk: Rc<dyn Disk> = Rc::new(MemoryDisk::default());
        cluster.boot("a", 1, 1, disk.clone()).await;
        let begun = |cluster: &Cluster| cluster.node("a").log.group(GroupId::CONTROL).next_index() > 0;
        while !begun(&cluster) {
            sleep(Duration::from_millis(1)).await;
        }
        assert_eq!(cluster.node("a").status().cluster, 0, "nobody can have joined it");
        cluster.kill("a").await;
        cluster.bootstrap_starts = 0;
        for (name, id) in [("b", 2), ("c", 3)] {
            cluster.boot(name, id, 1, Rc::new(MemoryDisk::default())).await;
        }
        assert_eq!(cluster.node("b").bootstrap().await, Ok(()));
        cluster.until("both serve", |c| c.nodes.values().all(Node::serves)).await;
        let founded = cluster.node("b").status().cluster;
        cluster.boot("a", 1, 2, disk).await;
        cluster.until("it serves", |cluster| cluster.node("a").serves()).await;
        cluster.until_whole().await;
        assert_eq!(cluster.node("a").status().cluster, founded);
    });
}

#[test]
fn a_wiped_node_that_comes_back_takes_no_copy_from_anybody() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        cluster.kill("c").await;
        cluster.boot("c", 9, 1, Rc::new(MemoryDisk::default())).await;
        let began = Instant::now();
        let replaced = |cluster: &Cluster| {
            let members = cluster.node("a").status().members;
            members.iter().any(|member| member.origin.node == NodeId(9) && member.replicas == usize::from(SHARDS))
        };
        while !replaced(&cluster) {
            for name in ["a", "b"] {
                let status = cluster.node(name).status();
                assert_eq!(status.factor, 3, "{status:#?}");
                for member in status.members.iter().filter(|member| ["a", "b"].contains(&member.name.as_str())) {
                    let led = status.without_leader == 0;
                    assert!(
                        !led || member.replicas == usize::from(SHARDS),
                        "{} gave up a copy: {status:#?}",
                        member.name
                    );
                }
            }
            assert!(began.elapsed() < TIMEOUT);
            sleep(Duration::from_millis(5)).await;
        }
        cluster.until_whole().await;
    });
}

#[test]
fn an_older_copy_of_a_disk_is_found_out_and_built_anew() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b"]).await;
        let disk = SimulatedDisk::new(7, Faults::default());
        cluster.boot("c", 3, 1, Rc::new(disk.clone())).await;
        cluster.until_whole().await;
        cluster.kill("c").await;
        let older = disk.crash(mqtt_storage::Crash::Kill);
        let copy = SimulatedDisk::new(8, Faults::default());
        older.files().into_iter().for_each(|(file, data)| copy.put(file, data));
        cluster.boot("c", 3, 2, Rc::new(older)).await;
        cluster.until_whole().await;
        cluster.kill("c").await;
        cluster.until("it is missed", |c| c.node("a").member("c") == Some(MemberState::Unreachable)).await;
        // The copy does not know the newer incarnation, so it uses the same number again.
        cluster.boot("c", 3, 2, Rc::new(copy)).await;
        cluster
            .until("it says so", |cluster| {
                cluster.node("c").status().describe_damaged().any(|words| words.contains("older copy"))
            })
            .await;
        cluster.until("it is built anew", |cluster| cluster.node("c").status().rebuilt > 0).await;
        cluster.until_whole().await;
        cluster.until("it serves", |cluster| cluster.node("c").serves()).await;
    });
}

#[test]
fn what_an_older_copy_knows_of_a_rebuilt_node_condemns_it_no_more() {
    simulate(async |mut cluster| {
        let copy_of = |disk: &SimulatedDisk, seed| {
            let copy = SimulatedDisk::new(seed, Faults::default());
            disk.files().into_iter().for_each(|(file, data)| copy.put(file, data));
            Rc::new(copy)
        };
        cluster.start(&["a"]).await;
        let disks = [2, 3].map(|seed| Rc::new(SimulatedDisk::new(seed, Faults::default())));
        cluster.boot("b", 2, 1, disks[0].clone()).await;
        cluster.boot("c", 3, 1, disks[1].clone()).await;
        cluster.until_whole().await;
        // `c` forgets its second run, which the copy of `b` knows, and is built anew.
        cluster.kill("c").await;
        let older = copy_of(&disks[1], 4);
        let last = Rc::new(disks[1].crash(mqtt_storage::Crash::Kill));
        cluster.boot("c", 3, 2, last).await;
        cluster.until_whole().await;
        sleep(Duration::from_secs(10)).await;
        let knows = copy_of(&disks[0], 5);
        cluster.kill("c").await;
        cluster.until("it is missed", |c| c.node("a").member("c") == Some(MemberState::Unreachable)).await;
        cluster.boot("c", 3, 2, older).await;
        cluster.until("it is built anew", |cluster| cluster.node("c").status().rebuilt > 0).await;
        cluster.until_whole().await;
        sleep(Duration::from_secs(10)).await;
        cluster.kill("b").await;
        cluster.until("it is missed", |c| c.node("a").member("b") == Some(MemberState::Unreachable)).await;
        cluster.boot("b", 2, 2, knows).await;
        cluster.until("it is found out", |cluster| cluster.node("b").status().rebuilt > 0).await;
        cluster.until_whole().await;
        assert_eq!(cluster.node("c").status().describe_damaged().collect::<Vec<_>>(), Vec::<String>::new());
        cluster.until("all serve", |cluster| cluster.nodes.values().all(|node| node.serves())).await;
    });
}

#[test]
fn a_shard_whose_member_never_returns_is_repaired_on_another_so_that_two_deaths_in_turn_are_survived() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        for (name, id) in [("d", 4), ("e", 5)] {
            cluster.boot(name, id, 1, Rc::new(MemoryDisk::default())).await;
        }
        cluster
            .until("five serve", |c| c.nodes.values().all(|node| node.serves() && node.status().members.len() == 5))
            .await;
        cluster.until_whole().await;
        for dead in ["e", "d"] {
            cluster.kill(dead).await;
            cluster
                .until("all shards have three living replicas", |cluster| {
                    let status = cluster.node("a").status();
                    let held = |member: &crate::control::status::MemberStatus| member.replicas;
                    let living = status.members.iter().filter(|member| cluster.nodes.contains_key(&member.name));
                    let held: usize = living.map(held).sum();
                    status.without_leader == 0 && status.under_replicated == 0 && held >= 3 * usize::from(SHARDS)
                })
                .await;
        }
        assert!(cluster.nodes.values().all(Node::serves));
    });
}

#[test]
fn the_factor_is_changed_while_the_cluster_runs() {
    simulate(async |mut cluster| {
        cluster.start(&["a", "b", "c"]).await;
        cluster.until_whole().await;
        assert_eq!(
            cluster.node("b").set_factor(Some(5)).await,
            Err(FactorError::TooFewMembers { factor: 5, members: 3 })
        );
        assert_eq!(cluster.node("b").set_factor(Some(1)).await, Ok(()));
        let held = |cluster: &Cluster| cluster.node("a").status().members.iter().map(|m| m.replicas).sum::<usize>();
        cluster.until("one replica each", |c| c.node("a").status().factor == 1 && held(c) == usize::from(SHARDS)).await;
        assert_eq!(cluster.node("c").set_factor(Some(3)).await, Ok(()));
        cluster.until_whole().await;
        assert_eq!(cluster.node("c").set_factor(None).await, Ok(()));
        cluster.until_whole().await;
    });
}
