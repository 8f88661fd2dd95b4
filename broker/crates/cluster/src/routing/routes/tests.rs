//! The routes of several nodes; the test decides when frames are delivered.

use mqtt_model::encoding::encoded_bytes;
use mqtt_shard::limits::{FILTER_BYTES_MAX, ROUTE_CHANGES_MAX};

use super::*;
use crate::limits::LIST_BYTES_MAX;

mod transfers;

/// The routes that a worker knows.
type Table = BTreeSet<(RouteOwner, Arc<str>)>;

struct Cluster {
    nodes: BTreeMap<NodeId, Routes<&'static str>>,
    /// The routes of each worker of each node.
    tables: BTreeMap<(NodeId, u16), Table>,
    settled: Vec<&'static str>,
    synced: Vec<(NodeId, NodeId, u64)>,
    /// Workers that do not answer at the moment.
    stuck: BTreeSet<(NodeId, u16)>,
    cut: bool,
    /// Filters that were sent in lists.
    listed: usize,
    /// Nodes whose exemptions have ended.
    fetched: Vec<NodeId>,
}

impl Cluster {
    fn new(nodes: u64) -> Cluster {
        let ids: BTreeSet<NodeId> = (1..=nodes).map(NodeId).collect();
        let mut cluster = Cluster {
            nodes: ids.iter().map(|node| (*node, Routes::new(2))).collect(),
            tables: BTreeMap::new(),
            settled: Vec::new(),
            synced: Vec::new(),
            stuck: BTreeSet::new(),
            cut: false,
            listed: 0,
            fetched: Vec::new(),
        };
        for node in &ids {
            let others: BTreeSet<NodeId> = ids.iter().filter(|id| *id != node).copied().collect();
            let routes = cluster.on(node.0);
            for other in &others {
                routes.link_up(*other);
            }
            routes.set_members(others);
        }
        cluster.run();
        cluster
    }

    fn on(&mut self, node: u64) -> &mut Routes<&'static str> {
        self.nodes.get_mut(&NodeId(node)).expect("a node of the test")
    }

    /// A node leads a shard that wants these filters, in order.
    fn lead(&mut self, node: u64, shard: ShardId, term: u64, filters: &[&str]) {
        let filters: Vec<Arc<str>> = filters.iter().map(|filter| Arc::from(*filter)).collect();
        if self.on(node).lead(shard, term, NodeId(node), digest(&filters)) {
            self.on(node).led_list(shard, term, &filters, true);
        }
    }

    /// Delivers frames until there are none left.
    fn run(&mut self) {
        loop {
            let mut moved = false;
            for node in self.nodes.keys().copied().collect::<Vec<_>>() {
                let out = self.on(node.0).flush(|_| false);
                moved |= self.on(node.0).has_more();
                for out in out {
                    moved = true;
                    self.carry(node, out);
                }
            }
            if !moved {
                return;
            }
        }
    }

    fn carry(&mut self, node: NodeId, out: RouteOut<&'static str>) {
        if let RouteOut::Peer(_, RouteFrame::Whole { filters, .. } | RouteFrame::Part { filters, .. }) = &out {
            self.listed += filters.len();
        }
        match out {
            RouteOut::Peer(to, frame) if !self.cut => self.on(to.0).frame(node, frame),
            RouteOut::Transfer(to, frame) if !self.cut => {
                self.on(to.0).transfer_frame(node, TransferFrame::decode(&frame.encode()).unwrap())
            }
            RouteOut::Fetched => self.fetched.push(node),
            RouteOut::Peer(..) | RouteOut::Transfer(..) | RouteOut::Leader(..) => {}
            RouteOut::Worker(worker, number, changes) => {
                let table = self.tables.entry((node, worker)).or_default();
                for change in changes {
                    let entry = (change.owner, change.filter);
                    let changed = if change.wanted { table.insert(entry) } else { table.remove(&entry) };
                    assert!(changed, "a worker is told what it knows");
                }
                if !self.stuck.contains(&(node, worker)) {
                    self.on(node.0).worker_applied(worker, number);
                }
            }
            RouteOut::Settled(waiter) => self.settled.push(waiter),
            RouteOut::Synced(from, version) => self.synced.push((node, from, version)),
        }
    }

    fn table(&self, node: u64, worker: u16) -> Vec<(RouteOwner, &str)> {
        let table = self.tables.get(&(NodeId(node), worker));
        let entries = table.into_iter().flatten();
        entries.map(|(owner, filter)| (*owner, filter.as_ref())).collect()
    }
}

fn digest(filters: &[Arc<str>]) -> Digest {
    let mut digest = Digest::default();
    filters.iter().for_each(|filter| digest.change(filter, true));
    digest
}

#[test]
fn a_filter_of_a_worker_reaches_the_other_workers_and_nodes_but_not_itself() {
    let mut cluster = Cluster::new(2);
    cluster.on(1).worker_wants(0, "a/+".into(), true);
    cluster.run();
    assert_eq!(cluster.table(1, 0), []);
    assert_eq!(cluster.table(1, 1), [(RouteOwner::Worker(0), "a/+")]);
    assert_eq!(cluster.table(2, 0), [(RouteOwner::Node(NodeId(1)), "a/+")]);
    cluster.on(1).worker_wants(1, "a/+".into(), true);
    cluster.on(1).worker_wants(0, "a/+".into(), false);
    cluster.run();
    assert_eq!(cluster.table(1, 0), [(RouteOwner::Worker(1), "a/+")]);
    assert_eq!(cluster.table(2, 0), [(RouteOwner::Node(NodeId(1)), "a/+")]);
    cluster.on(1).worker_wants(1, "a/+".into(), false);
    cluster.run();
    assert_eq!(cluster.table(2, 0), []);
}

#[test]
fn k6_a_waiter_is_settled_only_when_every_worker_of_every_member_has_applied() {
    let mut cluster = Cluster::new(3);
    cluster.stuck.insert((NodeId(3), 1));
    cluster.on(1).worker_wants(0, "a".into(), true);
    cluster.on(1).settle(RouteSource::Node, "suback");
    cluster.run();
    assert!(cluster.settled.is_empty() && !cluster.on(1).is_known(RouteSource::Node));
    cluster.on(3).worker_applied(1, 1);
    cluster.run();
    assert_eq!(cluster.settled, ["suback"]);
    assert!(cluster.on(1).is_known(RouteSource::Node));
}

#[test]
fn a_waiter_with_nothing_new_before_it_is_settled_at_once() {
    let mut cluster = Cluster::new(2);
    cluster.on(1).settle(RouteSource::Node, "again");
    assert_eq!(cluster.on(1).flush(|_| false), [RouteOut::Settled("again")]);
}

#[test]
fn k6_a_waiter_outlives_a_broken_link_and_a_dead_member() {
    let mut cluster = Cluster::new(3);
    cluster.cut = true;
    cluster.on(1).worker_wants(0, "a".into(), true);
    cluster.on(1).settle(RouteSource::Node, "suback");
    cluster.run();
    cluster.cut = false;
    for other in [2, 3] {
        cluster.on(1).link_down(NodeId(other));
    }
    cluster.run();
    assert!(cluster.settled.is_empty());
    cluster.on(1).link_up(NodeId(2));
    cluster.on(2).link_down(NodeId(1));
    cluster.on(2).link_up(NodeId(1));
    cluster.run();
    assert_eq!(cluster.table(2, 0), [(RouteOwner::Node(NodeId(1)), "a")]);
    assert!(cluster.settled.is_empty(), "node 3 may still accept publishes");
    cluster.on(1).set_members([NodeId(2)].into());
    cluster.run();
    assert_eq!(cluster.settled, ["suback"]);
}

#[test]
fn the_filters_of_a_dead_member_are_dropped() {
    let mut cluster = Cluster::new(3);
    cluster.on(3).worker_wants(0, "a".into(), true);
    cluster.run();
    cluster.on(1).link_down(NodeId(3));
    cluster.run();
    assert_eq!(cluster.table(1, 0).len(), 1, "a broken link is no death");
    cluster.on(1).set_members([NodeId(2)].into());
    cluster.run();
    assert_eq!(cluster.table(1, 0), []);
}

#[test]
fn a_new_leader_of_a_shard_replaces_its_list_and_an_old_one_is_not_heard() {
    let shard = ShardId(4);
    let owner = RouteOwner::Shard(shard);
    let mut cluster = Cluster::new(3);
    cluster.lead(1, shard, 2, &["a", "b"]);
    cluster.run();
    assert_eq!(cluster.table(3, 1), [(owner, "a"), (owner, "b")]);
    cluster.lead(2, shard, 3, &["b"]);
    cluster.on(2).shard_wants(shard, 3, &"c".into(), true);
    cluster.run();
    cluster.on(1).shard_wants(shard, 2, &"stale".into(), true);
    cluster.lead(1, shard, 2, &["older"]);
    cluster.run();
    for node in 1..=3 {
        assert_eq!(cluster.table(node, 0), [(owner, "b"), (owner, "c")], "node {node}");
        assert_eq!(cluster.on(node).leader(shard), Some((NodeId(2), 3)));
    }
    cluster.on(2).resign(shard, 3);
    cluster.on(2).shard_wants(shard, 3, &"late".into(), true);
    cluster.run();
    assert_eq!(cluster.table(1, 0).len(), 2);
    assert!(cluster.on(1).knows_all_shards(0) && !cluster.on(1).knows_all_shards(1));
}

#[test]
fn a_long_list_is_announced_in_parts_and_synced_after_all_of_them() {
    let mut cluster = Cluster::new(1);
    let filters = LIST_BYTES_MAX * 2 / FILTER_BYTES_MAX + 10;
    for number in 0..filters {
        cluster.on(1).worker_wants(0, format!("{number:0>FILTER_BYTES_MAX$}").into(), true);
    }
    cluster.nodes.insert(NodeId(2), Routes::new(1));
    cluster.on(1).link_up(NodeId(2));
    cluster.on(2).link_up(NodeId(1));
    cluster.on(1).frame(NodeId(2), RouteFrame::Sync { version: 7 });
    cluster.on(1).answer_syncs(7);
    cluster.stuck.insert((NodeId(2), 0));
    cluster.run();
    assert!(cluster.synced.is_empty(), "its worker has not applied them");
    assert_eq!(cluster.table(2, 0).len(), filters);
    cluster.on(2).worker_applied(0, u64::MAX);
    cluster.run();
    assert_eq!(cluster.synced, [(NodeId(2), NodeId(1), 7)]);
}

#[test]
fn a_long_list_that_is_announced_again_withdraws_nothing_meanwhile() {
    let mut cluster = Cluster::new(2);
    let filters = LIST_BYTES_MAX * 2 / FILTER_BYTES_MAX + 10;
    for number in 0..filters {
        cluster.on(1).worker_wants(0, format!("{number:0>FILTER_BYTES_MAX$}").into(), true);
    }
    cluster.run();
    for (node, other) in [(1, 2), (2, 1)] {
        cluster.on(node).link_down(NodeId(other));
        cluster.on(node).link_up(NodeId(other));
    }
    // The offer of a digest is answered as if the copy differed.
    cluster.on(1).flush(|_| false);
    cluster.on(1).transfer_frame(NodeId(2), TransferFrame::Compared { source: RouteSource::Node, differs: true });
    let mut frames = 0;
    while frames == 0 || cluster.on(1).has_more() {
        for out in cluster.on(1).flush(|_| false) {
            let RouteOut::Peer(_, frame) = out else { panic!("nothing has changed here") };
            assert!(encoded_bytes(&frame) <= LIST_BYTES_MAX);
            frames += 1;
            cluster.on(2).frame(NodeId(1), frame);
        }
        let out = cluster.on(2).flush(|_| false);
        assert!(!out.iter().any(|out| matches!(out, RouteOut::Worker(..))), "its workers know all of it");
    }
    assert!(frames > 2);
}

/// What a step may have to do, with what was received and what is sent.
const STEP_MAX: usize = 8 * ROUTE_CHANGES_MAX;

/// Runs the cluster; the most changes that any node was given or gave out in one turn.
fn greatest_turn(cluster: &mut Cluster) -> usize {
    let mut greatest = 0;
    loop {
        let (mut moved, nodes) = (false, cluster.nodes.keys().copied().collect::<Vec<_>>());
        for node in nodes {
            let out = cluster.on(node.0).flush(|_| false);
            moved |= cluster.on(node.0).has_more() || !out.is_empty();
            let filters = out.iter().map(|out| match out {
                RouteOut::Worker(_, _, changes) => changes.len(),
                RouteOut::Peer(_, RouteFrame::Whole { filters, .. } | RouteFrame::Part { filters, .. }) => {
                    filters.len()
                }
                _ => 0,
            });
            greatest = greatest.max(filters.sum());
            out.into_iter().for_each(|out| cluster.carry(node, out));
        }
        if !moved {
            return greatest;
        }
    }
}

#[test]
fn k13_lists_of_a_hundred_thousand_filters_are_told_and_forgotten_in_steps() {
    const COUNT: usize = 100_000;
    let shard = ShardId(4);
    let mut cluster = Cluster::new(3);
    let filters: Vec<Arc<str>> = (0..COUNT).map(|number| format!("{number:06}").into()).collect();
    cluster.on(1).lead(shard, 2, NodeId(1), digest(&filters));
    cluster.on(1).settle(RouteSource::Shard { shard, term: 2 }, "suback");
    for (at, some) in filters.chunks(ROUTE_CHANGES_MAX).enumerate() {
        cluster.on(1).led_list(shard, 2, some, (at + 1) * ROUTE_CHANGES_MAX >= COUNT);
        // What changes meanwhile is known in the end, whether its part has been sent or not.
        cluster.on(1).shard_wants(shard, 2, &filters[at], false);
        cluster.on(1).shard_wants(shard, 2, &format!("{at:06}/new").into(), true);
        let last = (at + 1) * ROUTE_CHANGES_MAX >= COUNT;
        assert!(greatest_turn(&mut cluster) <= STEP_MAX);
        assert_eq!(cluster.settled.is_empty(), !last, "not before all is known");
        assert_eq!(cluster.on(2).leader(shard), Some((NodeId(1), 2)), "that is known at once");
    }
    let known = cluster.table(1, 0).len();
    assert_eq!((known, cluster.table(3, 1).len()), (COUNT, COUNT));
    // A link returns.
    for (node, other) in [(1, 2), (2, 1)] {
        cluster.on(node).link_down(NodeId(other));
        cluster.on(node).link_up(NodeId(other));
    }
    assert!(greatest_turn(&mut cluster) <= STEP_MAX);
    assert_eq!(cluster.table(2, 0).len(), COUNT);
    // The next leader knows of hardly any.
    cluster.lead(3, shard, 3, &["000007", "other"]);
    greatest_turn(&mut cluster);
    assert_eq!(cluster.table(2, 0), [(RouteOwner::Shard(shard), "000007"), (RouteOwner::Shard(shard), "other")]);
}

#[test]
fn the_filters_of_a_leader_that_resigns_while_it_reads_them_stay_until_the_next_announces_its_own() {
    let shard = ShardId(4);
    let mut cluster = Cluster::new(3);
    cluster.lead(1, shard, 2, &["a", "b", "c"]);
    cluster.run();
    cluster.on(2).lead(shard, 3, NodeId(2), digest(&["a".into(), "d".into()]));
    cluster.on(2).led_list(shard, 3, &["a".into()], false);
    cluster.run();
    cluster.on(2).resign(shard, 3);
    cluster.run();
    assert_eq!(cluster.table(3, 0).len(), 3);
    assert!(cluster.on(3).missing(5).contains(&shard), "somebody else may announce them");
    // It leads again, in the same term.
    cluster.lead(2, shard, 3, &["a", "d"]);
    cluster.run();
    let owner = RouteOwner::Shard(shard);
    for node in 1..=3 {
        assert_eq!(cluster.table(node, 0), [(owner, "a"), (owner, "d")], "node {node}");
    }
}

#[test]
fn a_list_waits_while_the_way_to_its_node_is_crowded() {
    let mut cluster = Cluster::new(2);
    cluster.on(1).worker_wants(0, "a".into(), true);
    cluster.run();
    cluster.on(1).link_down(NodeId(2));
    cluster.on(1).link_up(NodeId(2));
    assert_eq!(cluster.on(1).flush(|_| true).len(), 1, "the offer of its digest");
    cluster.on(1).transfer_frame(NodeId(2), TransferFrame::Compared { source: RouteSource::Node, differs: true });
    assert!(cluster.on(1).flush(|_| true).is_empty() && !cluster.on(1).has_more());
    assert_eq!(cluster.on(1).flush(|_| false).len(), 1);
}

#[test]
fn k6_a_node_that_comes_back_hears_of_a_shard_without_a_leader_from_others() {
    let (shard, owner) = (ShardId(4), RouteOwner::Shard(ShardId(4)));
    let filters: Vec<String> = (0..6 * ROUTE_CHANGES_MAX).map(|number| format!("{number:06}")).collect();
    let filters: Vec<&str> = filters.iter().map(String::as_str).collect();
    let mut cluster = Cluster::new(4);
    cluster.lead(1, shard, 2, &filters);
    cluster.run();
    // The leader is gone, and the next one dies before it has announced anything.
    cluster.on(2).follow(shard, 3, NodeId(1));
    for node in [2, 3] {
        cluster.on(node).link_down(NodeId(1));
    }
    let come_back = |cluster: &mut Cluster| {
        cluster.nodes.insert(NodeId(4), Routes::new(2));
        cluster.tables.retain(|(node, _), _| *node != NodeId(4));
        for node in [2, 3] {
            cluster.on(node).link_down(NodeId(4));
            cluster.on(node).link_up(NodeId(4));
            cluster.on(4).link_up(NodeId(node));
        }
        cluster.run();
        assert_eq!(cluster.on(4).missing(5).last(), Some(&shard));
    };
    come_back(&mut cluster);
    cluster.on(2).answer_recall(NodeId(4), &[shard]);
    cluster.run();
    assert!(!cluster.on(4).missing(5).contains(&shard));
    assert_eq!(cluster.table(4, 1).len(), filters.len());
    assert_eq!(cluster.on(4).leader(shard), Some((NodeId(1), 3)));

    // The leader returns while another node tells its old list.
    come_back(&mut cluster);
    cluster.on(2).answer_recall(NodeId(4), &[shard]);
    for node in [2, 4, 2, 4, 2] {
        for out in cluster.on(node).flush(|_| false) {
            cluster.carry(NodeId(node), out);
        }
    }
    assert!(cluster.on(4).shards[&shard].list.is_begun(), "a part has come");
    assert!(!cluster.on(4).missing(5).contains(&shard), "nobody else is asked meanwhile");
    for node in 2..=4 {
        cluster.on(node).link_up(NodeId(1));
        cluster.on(1).link_up(NodeId(node));
    }
    cluster.lead(1, shard, 3, &["000007", "new"]);
    cluster.run();
    for node in 2..=4 {
        assert_eq!(cluster.table(node, 0), [(owner, "000007"), (owner, "new")], "node {node}");
    }
}

#[test]
fn k13_many_changes_go_to_a_node_only_as_fast_as_it_applies_them() {
    const FILTERS: usize = 1_000;
    let mut cluster = Cluster::new(2);
    for number in 0..FILTERS {
        cluster.on(1).worker_wants(0, format!("{number:0>FILTER_BYTES_MAX$}").into(), true);
    }
    cluster.on(1).settle(RouteSource::Node, "all");
    let unanswered: Vec<_> = (0..3).flat_map(|_| cluster.on(1).flush(|_| false)).collect();
    assert_eq!(unanswered.iter().filter(|out| matches!(out, RouteOut::Peer(..))).count(), 1);
    for out in unanswered {
        cluster.carry(NodeId(1), out);
    }
    cluster.run();
    assert_eq!((cluster.table(2, 0).len(), &cluster.settled[..]), (FILTERS, &["all"][..]));
}

#[test]
fn k6_a_node_knows_its_own_shard_only_when_its_workers_were_sent_the_routes() {
    let mut cluster = Cluster::new(1);
    cluster.lead(1, ShardId(0), 1, &["orders/#"]);
    assert!(!cluster.on(1).knows_all_shards(1));
    cluster.run();
    assert!(cluster.on(1).knows_all_shards(1) && cluster.table(1, 0).len() == 1);
}
