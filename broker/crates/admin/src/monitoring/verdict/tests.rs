//! The verdict on a healthy cluster in which one thing is changed.

use mqtt_admin_api::node::Waiting;
use mqtt_cluster::control::fitness::Defect;
use mqtt_cluster::node::network::UnfitMember;
use mqtt_shard::space::quota::QuotaOutlook;
use serde_json::json;

use super::*;
use crate::monitoring::facts::Store;

/// The members `a`, `b`, … each lead a shard and have one of everything; `a` is asked.
fn healthy(names: &str, change: impl Fn(&mut ClusterFacts)) -> Facts {
    let member =
        |name: char| MemberFacts { name: name.into(), state: "active".into(), shards_led: 1, ..Default::default() };
    let members: Vec<MemberFacts> = names.chars().map(member).collect();
    let mut cluster =
        ClusterFacts { shards: members.len(), survives: members.len() / 2, members, ..Default::default() };
    change(&mut cluster);
    let node = |name: char| {
        let cluster = Some(cluster.clone());
        let (clients, sessions, queued_messages, retained_messages) = (1, 1, 1, 1);
        (
            name.into(),
            NodeFacts { cluster, clients, sessions, queued_messages, retained_messages, ..Default::default() },
        )
    };
    Facts { node: "a".into(), nodes: names.chars().map(node).collect(), ..Facts::default() }
}

fn silence(mut facts: Facts, names: &str) -> Facts {
    facts.nodes.retain(|name, _| !names.contains(name));
    Facts { missing: names.chars().map(String::from).collect(), ..facts }
}

fn evict(cluster: &mut ClusterFacts, member: usize) {
    (cluster.members[member].state, cluster.members[member].shards_led) = ("unreachable".into(), 0);
    (cluster.under_replicated, cluster.survives) = (3, 0);
}

fn kinds(verdict: &Health) -> (HealthStatus, Vec<&str>) {
    assert!(verdict.findings.iter().all(|finding| !finding.next_step.is_empty()));
    (verdict.status, verdict.findings.iter().map(|finding| finding.kind.as_str()).collect())
}

fn states(verdict: &Health) -> Vec<NodeState> {
    verdict.nodes.iter().map(|node| node.state).collect()
}

#[test]
fn a_cluster_and_a_single_node_are_well_and_say_what_they_survive() {
    for (names, words) in [("abc", "Survives the loss of one node"), ("a", "Single node: no failover")] {
        let verdict = judge(&healthy(names, |_| ()));
        assert_eq!((verdict.status, verdict.summary), (HealthStatus::Ok, format!("All is well. {words}")));
        assert_eq!(verdict.totals.retained_messages, Some(names.len() as u64));
    }
}

#[test]
fn without_a_majority_nothing_is_known_and_the_silent_are_named() {
    let mut facts = silence(healthy("abc", |_| ()), "bc");
    facts.nodes.insert("a".into(), NodeFacts { fill_percent: 90, ..NodeFacts::default() });
    let verdict = judge(&facts);
    assert_eq!(kinds(&verdict), (HealthStatus::Unknown, vec!["no_majority", "storage_filling"]));
    assert_eq!((verdict.by_majority, &verdict.totals), (false, &Totals::default()));
    assert_eq!(states(&verdict), [NodeState::NotReady, NodeState::Unknown, NodeState::Unknown]);
    assert!(verdict.summary.contains("no answer from b, c"), "{}", verdict.summary);
}

#[test]
fn a_node_with_older_data_says_what_it_waits_for_and_advises_no_recovery() {
    let mut facts = Facts { awaits_migration: true, ..silence(healthy("abc", |_| ()), "bc") };
    facts.nodes.insert("a".into(), NodeFacts { not_ready: "missing: b, c".into(), ..NodeFacts::default() });
    let verdict = judge(&facts);
    assert_eq!((kinds(&verdict).1, &*verdict.summary), (vec!["not_ready"], "a is not ready: missing: b, c."));
    assert!(verdict.findings[0].next_step.starts_with("Start all members with this release"));
}

#[test]
fn one_lost_node_is_a_warning_and_its_shards_count_only_once_others_lead_them() {
    let just_now = judge(&silence(healthy("abc", |_| ()), "c"));
    assert_eq!(
        (kinds(&just_now), just_now.totals.queued_messages),
        ((HealthStatus::Warning, vec!["node_silent"]), None)
    );
    let later = judge(&silence(healthy("abc", |cluster| evict(cluster, 2)), "c"));
    assert_eq!(
        (kinds(&later), later.totals.queued_messages),
        ((HealthStatus::Warning, vec!["node_unreachable"]), Some(2))
    );
    assert_eq!(later.summary, "c does not answer. The others serve the clients; none of them may fail now.");
}

#[test]
fn a_drained_node_is_not_unreachable_and_answers_with_the_view_of_another() {
    let mut facts = healthy("abc", |cluster| evict(cluster, 0));
    facts.nodes.insert("a".into(), NodeFacts { draining: true, ..NodeFacts::default() });
    let verdict = judge(&facts);
    assert_eq!((kinds(&verdict), verdict.by_majority), ((HealthStatus::Warning, vec!["node_draining"]), true));
    assert_eq!(states(&verdict), [NodeState::Draining, NodeState::Active, NodeState::Active]);
}

#[test]
fn each_fault_of_the_cluster_is_found() {
    type Fault = fn(&mut ClusterFacts);
    let faults: [(Fault, HealthStatus, &str); 4] = [
        (|cluster| cluster.without_leader = 1, HealthStatus::Warning, "shards_without_leader"),
        (
            |cluster| (cluster.without_leader, cluster.leaderless_ms) = (1, LEADERLESS_CRITICAL_MS),
            HealthStatus::Critical,
            "shards_without_leader",
        ),
        (|cluster| cluster.under_replicated = 1, HealthStatus::Warning, "under_replicated"),
        (|cluster| cluster.members[1].catching_up = "lacks entries".into(), HealthStatus::Warning, "node_catching_up"),
    ];
    for (fault, status, kind) in faults {
        assert_eq!(kinds(&judge(&healthy("abc", fault))), (status, vec![kind]));
    }
}

#[test]
fn each_fault_of_another_node_is_found() {
    type Fault = fn(&mut NodeFacts);
    let faults: [(Fault, HealthStatus, &str); 18] = [
        (|node| node.size_is_unknown = true, HealthStatus::Warning, "storage_size_unknown"),
        (|node| node.cluster = None, HealthStatus::Warning, "node_not_ready"),
        (|node| node.reload_errors = vec!["acl".into()], HealthStatus::Warning, "reload_failed"),
        (|node| node.fill_percent = 80, HealthStatus::Warning, "storage_filling"),
        (|node| node.store = Store::Full, HealthStatus::Critical, "storage_full"),
        (|node| node.store = Store::Short("away".into()), HealthStatus::Warning, "storage_unavailable"),
        (|node| node.store = Store::Failed("sync".into()), HealthStatus::Critical, "storage_failed"),
        (|node| node.damaged = vec!["shard 1".into()], HealthStatus::Warning, "replica_damaged"),
        (
            |node| (node.damaged, node.damage_is_stuck) = (vec!["shard 1".into()], true),
            HealthStatus::Critical,
            "replica_damaged",
        ),
        (|node| node.memory_scarce = true, HealthStatus::Warning, "memory_scarce"),
        (|node| node.clients_waiting = 50, HealthStatus::Warning, "clients_waiting"),
        (|node| node.probe_lost = true, HealthStatus::Critical, "probe_lost"),
        (|node| node.full_session = Some("x".into()), HealthStatus::Warning, "queue_full"),
        (|node| node.full_queues = vec!["q".into()], HealthStatus::Warning, "queue_full"),
        (|node| node.growing_queues = vec!["q".into()], HealthStatus::Warning, "backlog_growing"),
        (|node| node.queued_messages = 5_000, HealthStatus::Warning, "backlog_growing"),
        (|node| node.fights = vec!["x".into()], HealthStatus::Warning, "client_id_fight"),
        (|node| node.slow_subscriber = Some(Default::default()), HealthStatus::Warning, "slow_subscriber"),
    ];
    for (fault, status, kind) in faults {
        let mut facts = Facts { backlogs: vec![3], ..healthy("abc", |_| ()) };
        fault(facts.nodes.get_mut("b").unwrap());
        assert_eq!(kinds(&judge(&facts)), (status, vec![kind]));
    }
}

/// Gives a node a store whose space one session holds.
fn fill(facts: &mut Facts, name: &str, fill_percent: u64, seconds_until_full: Option<u64>, when_full: &str) {
    let contents = json!({ "session_bytes": 9_000_000, "room_bytes": 20_000_000,
        "largest_holders": [{ "kind": "session", "name": "old logger", "bytes": 9_000_000 }] });
    let outlook = json!({ "cause": "queues", "when_full": when_full, "seconds_until_full": seconds_until_full, "contents": contents });
    let node = facts.nodes.get_mut(name).unwrap();
    (node.fill_percent, node.outlook) = (fill_percent, serde_json::from_value(outlook).unwrap());
}

#[test]
fn a_store_that_will_be_full_soon_is_named_early_with_the_command_that_frees_it() {
    let judged = |percent, seconds, when_full| {
        let mut facts = healthy("abc", |_| ());
        fill(&mut facts, "b", percent, seconds, when_full);
        judge(&facts)
    };
    for (percent, seconds) in [(39, Some(1)), (79, Some(6 * 3_600)), (79, None)] {
        assert_eq!(judged(percent, seconds, "delayed").status, HealthStatus::Ok, "{percent} {seconds:?}");
    }
    let verdict = judged(40, Some(5 * 3_600), "delayed");
    assert_eq!(kinds(&verdict), (HealthStatus::Warning, vec!["storage_filling"]));
    assert_eq!(
        verdict.summary,
        "The store of b is 40 % full: publishers wait at 100 %, in about 5 hours. Of its room of 20 MB: session queues 9 MB. \
         Largest queues: session old logger (9 MB)."
    );
    assert!(verdict.findings[0].next_step.ends_with(": `mqtt-broker ctl session end 'old logger'`."));
    let of_older_release = judged(80, None, "dropped").summary;
    assert!(of_older_release.contains("messages are dropped at 100 %."), "{of_older_release}");
}

#[test]
fn publishers_that_wait_are_counted_over_all_nodes_and_critical_if_they_wait_for_a_store() {
    let mut facts = healthy("abc", |_| ());
    let at_limit = Waiting { publishers: 1, publishers_for_store: 0, bytes: 1_000, since_ms: 120_000, seconds: 120 };
    facts.nodes.get_mut("a").unwrap().waiting = Some(at_limit);
    assert_eq!(kinds(&judge(&facts)), (HealthStatus::Warning, vec!["publishers_waiting"]));

    let for_store = Waiting { publishers: 2, publishers_for_store: 2, bytes: 4_000, since_ms: 60_000, seconds: 180 };
    facts.nodes.get_mut("c").unwrap().waiting = Some(for_store);
    assert!(judge(&facts).findings[0].next_step.starts_with("Raise `queues.per_shard"), "no store is full");
    fill(&mut facts, "b", 100, Some(0), "delayed");
    let verdict = judge(&facts);
    assert_eq!(kinds(&verdict), (HealthStatus::Critical, vec!["publishers_waiting", "storage_filling"]));
    assert_eq!(
        verdict.findings[0].what,
        "2 publishers wait for room in a store, and 1 publisher waits at a quota or the limit of a queue, since 1970-01-01 00:01:00 \
         UTC (3 minutes). Their unacknowledged messages take 5 kB of memory. Largest queues: session old logger (9 MB)."
    );
    assert!(verdict.findings[0].next_step.contains("session end 'old logger'"));
}

#[test]
fn a_quota_is_named_once_when_it_is_nearly_used_up_or_has_lost_messages() {
    for (percent, is_losing, wanted) in [
        (79, false, &[][..]),
        (80, false, &["quota_filling"]),
        (100, false, &["quota_full"]),
        (5, true, &["quota_full"]),
    ] {
        let quota = QuotaOutlook { name: "team-a".into(), percent, is_losing, ..QuotaOutlook::default() };
        let verdict = judge(&healthy("abc", |cluster| cluster.quotas = vec![quota.clone()]));
        assert_eq!(kinds(&verdict).1, wanted);
        assert_eq!(verdict.summary.starts_with("Quota team-a "), !wanted.is_empty());
    }
}

#[test]
fn the_worst_finding_comes_first_and_what_several_nodes_say_comes_once() {
    let mut facts = healthy("abc", |_| ());
    facts.nodes.values_mut().for_each(|node| node.fights = vec!["twin".into()]);
    facts.nodes.get_mut("c").unwrap().store = Store::Full;
    let verdict = judge(&facts);
    assert_eq!(kinds(&verdict), (HealthStatus::Critical, vec!["storage_full", "client_id_fight"]));
    assert!(verdict.summary.starts_with("The store of c is full") && verdict.summary.ends_with("(and 1 more)"));
}

#[test]
fn k12_a_store_that_hangs_is_named_in_place_of_the_advice_to_wait() {
    let mut facts = healthy("abc", |cluster| {
        (cluster.under_replicated, cluster.members[1].catching_up) = (3, "cannot store anything".into());
    });
    facts.nodes.get_mut("b").unwrap().store = Store::Short("it hangs".into());
    assert_eq!(judge(&facts).summary, "The store of b accepts no writes for now: it hangs.");
}

#[test]
fn it_is_critical_if_most_stores_accept_no_writes() {
    let mut facts = healthy("abc", |_| ());
    facts.nodes.values_mut().skip(1).for_each(|node| node.store = Store::Short("away".into()));
    assert_eq!(kinds(&judge(&facts)), (HealthStatus::Critical, vec!["storage_unavailable"; 2]));
}

#[test]
fn k12_a_bad_link_is_named_in_place_of_the_advice_to_start_a_node_that_runs() {
    for (defect, expected) in [
        (Defect::Cut, &["link_down"][..]),
        (Defect::Slow, &["link_slow"]),
        (Defect::Unstable, &["node_unstable", "node_unreachable"]),
    ] {
        let member = UnfitMember { name: "c".into(), defect, peers: vec!["a".into()], is_withdrawn: true };
        let withdraw = |cluster: &mut ClusterFacts| {
            evict(cluster, 2);
            cluster.members[2].unfit = Some(crate::monitoring::unfit::fault(&member));
        };
        let verdict = judge(&silence(healthy("abc", withdraw), "c"));
        assert_eq!(kinds(&verdict), (HealthStatus::Warning, expected.to_vec()));
        assert_eq!(verdict.findings[0].node.as_deref(), Some("c"));
        assert!(verdict.summary.starts_with("c has withdrawn"), "{}", verdict.summary);
    }
}

#[test]
fn k12_slow_round_trips_are_reported_while_a_node_is_short_of_cpu() {
    for (lag_ms, [ab, ac, bc], expected) in [
        (40, [2, 300, 300], &["link_slow"][..]),
        (5, [2, 2, 100], &["link_slow"]),
        (40, [120, 300, 300], &["cpu_scarce"]),
        // The links are known to be good.
        (40, [2, 30, 49], &[]),
        // All nodes are far from each other.
        (5, [80, 90, 100], &[]),
        // The control leader is about to judge it.
        (1, [2, 300, 300], &[]),
    ] {
        let mut facts = healthy("abc", |_| ());
        for (one, other, ms) in [("a", "b", ab), ("a", "c", ac), ("b", "c", bc)] {
            facts.nodes.get_mut(one).unwrap().round_trips_ms.insert(other.into(), ms);
            facts.nodes.get_mut(other).unwrap().round_trips_ms.insert(one.into(), ms + 20);
        }
        facts.nodes.get_mut("b").unwrap().lag_ms = lag_ms;
        let verdict = judge(&facts);
        assert_eq!(kinds(&verdict).1, expected, "{}", verdict.summary);
        assert_eq!(verdict.summary.contains("b is short of CPU"), !expected.is_empty(), "{}", verdict.summary);
    }
}
