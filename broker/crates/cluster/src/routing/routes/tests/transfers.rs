//! Long lists are sent once, at the receiver's pace, and hold up only the requests that need them.

use super::*;
use crate::limits::{ROUTE_PAGES_IN_FLIGHT_MAX, ROUTE_PAGES_PER_TURN, STARTING_ROUTE_PAGES_PER_TURN};

const SHARD: ShardId = ShardId(0);
const SOURCE: RouteSource = RouteSource::Shard { shard: SHARD, term: 1 };
const COUNT: usize = (ROUTE_PAGES_IN_FLIGHT_MAX + 4) * ROUTE_CHANGES_MAX;

impl Cluster {
    /// Three nodes that know a long list of node 1.
    fn with_long_list() -> Cluster {
        let mut cluster = Cluster::new(3);
        cluster.lead_with(1, 1, COUNT);
        assert_eq!(mem::take(&mut cluster.listed), 2 * COUNT);
        cluster
    }

    fn lead_with(&mut self, node: u64, term: u64, count: usize) {
        let filters: Vec<String> = (0..count).map(|number| format!("{number:06}")).collect();
        self.lead(node, SHARD, term, &filters.iter().map(String::as_str).collect::<Vec<_>>());
        self.run();
    }

    fn link_node_3(&mut self) {
        for other in [1, 2] {
            self.on(other).link_up(NodeId(3));
            self.on(3).link_up(NodeId(other));
        }
    }

    fn restart_node_3(&mut self) {
        self.nodes.insert(NodeId(3), Routes::new(1));
        self.tables.retain(|(node, _), _| *node != NodeId(3));
        self.link_node_3();
    }

    fn sync_node_3(&mut self) {
        self.on(1).frame(NodeId(3), RouteFrame::Sync { version: 7 });
        self.on(1).answer_syncs(7);
        self.run();
    }

    fn resume_node_3(&mut self) {
        self.stuck.clear();
        let sent = self.on(3).workers[0].sent;
        self.on(3).worker_applied(0, sent);
        self.run();
    }
}

#[test]
fn no_list_is_sent_after_a_pause_a_new_link_or_a_change_of_the_leader() {
    let mut cluster = Cluster::with_long_list();
    cluster.on(3).doubt_shards();
    assert!(!cluster.on(3).knows_all_shards(1));
    cluster.sync_node_3();
    assert!(cluster.on(3).knows_all_shards(1) && cluster.synced.len() == 1);
    cluster.link_node_3();
    cluster.run();
    cluster.lead_with(2, 2, COUNT);
    // The last leader has committed a subscription, and never announced it.
    cluster.lead_with(1, 3, COUNT + 1);
    assert!(cluster.on(3).knows_all_shards(1));
    assert_eq!((cluster.listed, cluster.table(3, 0).len()), (0, COUNT + 1));
}

#[test]
fn a_list_is_sent_once_and_as_fast_as_the_workers_of_the_receiver_apply_it() {
    let mut cluster = Cluster::with_long_list();
    cluster.restart_node_3();
    cluster.stuck.insert((NodeId(3), 0));
    (0..3).for_each(|_| cluster.sync_node_3());
    assert_eq!((cluster.listed, cluster.synced.len()), (ROUTE_PAGES_IN_FLIGHT_MAX * ROUTE_CHANGES_MAX, 0));
    cluster.resume_node_3();
    assert_eq!((cluster.listed, cluster.table(3, 0).len(), cluster.synced.len()), (COUNT, COUNT, 1));
}

#[test]
fn a_starting_node_takes_more_pages_in_a_turn_than_one_that_serves() {
    for (is_starting, pages) in [(false, ROUTE_PAGES_PER_TURN), (true, STARTING_ROUTE_PAGES_PER_TURN)] {
        let mut cluster = Cluster::with_long_list();
        cluster.restart_node_3();
        if is_starting {
            cluster.on(3).begin_exemption(NodeId(1));
        }
        // Node 3 answers the offer, and then has one turn after many of the sender.
        for node in [1, 3].into_iter().chain([1; ROUTE_PAGES_IN_FLIGHT_MAX]).chain([3]) {
            cluster.on(node).flush(|_| false).into_iter().for_each(|out| cluster.carry(NodeId(node), out));
        }
        assert_eq!(cluster.table(3, 0).len(), pages * ROUTE_CHANGES_MAX);
    }
}

#[test]
fn k6_requests_wait_for_a_starting_node_only_once_it_has_all_lists() {
    let mut cluster = Cluster::with_long_list();
    cluster.restart_node_3();
    [1, 2].into_iter().for_each(|other| cluster.on(3).begin_exemption(NodeId(other)));
    for (filter, settled) in [("early", &["early"][..]), ("late", &["early"])] {
        cluster.stuck.insert((NodeId(3), 0));
        cluster.on(1).shard_wants(SHARD, 1, &filter.into(), true);
        cluster.on(1).settle(SOURCE, filter);
        cluster.run();
        assert_eq!(cluster.settled, settled);
        assert_eq!(cluster.on(3).knows_all_shards(1), filter == "late");
        cluster.resume_node_3();
        assert_eq!(cluster.fetched, [NodeId(3)]);
    }
    assert_eq!((cluster.settled.len(), cluster.table(3, 0).len()), (2, COUNT + 2));
}

#[test]
fn k6_a_request_waits_for_its_own_list_and_for_no_other() {
    let mut cluster = Cluster::with_long_list();
    cluster.cut = true;
    cluster.on(1).shard_wants(SHARD, 1, &"missed".into(), true);
    cluster.on(1).settle(SOURCE, "of the shard");
    cluster.run();
    cluster.cut = false;
    cluster.on(1).set_members([NodeId(3)].into());
    cluster.link_node_3();
    cluster.on(1).worker_wants(0, "own".into(), true);
    cluster.on(1).settle(RouteSource::Node, "of the node");
    for node in [1, 3].repeat(5) {
        cluster.on(node).flush(|_| false).into_iter().for_each(|out| cluster.carry(NodeId(node), out));
    }
    assert_eq!(cluster.settled, ["of the node"]);
    assert!(cluster.on(1).take_progress() && !cluster.on(1).take_progress());
    cluster.run();
    assert_eq!((cluster.settled.len(), cluster.table(3, 0).len()), (2, COUNT + 2));
}

/// If this fails, the nodes of two releases no longer understand each other.
#[test]
fn the_bytes_of_transfer_frames_never_change() {
    let frames = [
        TransferFrame::Offer { number: 2, source: SOURCE, digest: digest(&["a/+".into(), "b".into()]) },
        TransferFrame::Compared { source: RouteSource::Node, differs: true },
        TransferFrame::BeginExemption,
        TransferFrame::EndExemption,
        TransferFrame::ExemptionEnded,
    ];
    assert_eq!(
        frames.map(|frame| format!("{:x}", frame.encode())),
        ["7f0002010001f3c6c5ffee8fe5c5a1c4b5dcc9f59cd7aa75", "7f010001", "7f02", "7f03", "7f04"]
    );
}
