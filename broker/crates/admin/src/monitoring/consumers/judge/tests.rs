use mqtt_admin_api::bridges::Status;
use mqtt_shard::message_queue::GroupStatus;

use super::*;

const INTERVAL_MS: u64 = 5_000;

/// A group with one partition at the look with this number, and perhaps its bridges.
type Story = fn(u64) -> (GroupStatus, Option<u64>, Vec<(&'static str, State)>);

fn figures(waiting: u64, members: u64, oldest_at_ms: u64, acknowledged: u64) -> GroupStatus {
    let oldest_at_ms = (waiting > 0).then_some(oldest_at_ms);
    GroupStatus { name: "g".into(), waiting, members, oldest_at_ms, acknowledged, ..GroupStatus::default() }
}

/// The number of the first look with a finding, and the kinds at the last of so many.
fn judged(looks: u64, story: Story) -> (Option<u64>, String) {
    let (mut judge, mut first, mut kinds) = (Judge::default(), None, String::new());
    for number in 0..looks {
        let (steady_ms, (figures, oldest_offset, bridges)) = (number * INTERVAL_MS, story(number));
        let age_ms = figures.oldest_at_ms.map_or(0, |at_ms| steady_ms.saturating_sub(at_ms));
        let (queue_id, queue, declaration) = (QueueId(1), "q".into(), GroupDeclaration::named("g"));
        let mut group = GroupLook { queue_id, queue, declaration, partitions: Vec::new(), is_complete: true };
        let mut part = PartitionLook { figures, age_ms, oldest_offset: None };
        part.oldest_offset = oldest_offset.filter(|_| judge.needs_offset(&group, &part));
        group.partitions.push(part);
        let bridge = |(name, state): (&str, State)| Bridge {
            name: name.to_owned(),
            status: Status { queue: "q".into(), group: "g".into(), state, ..Status::default() },
            ..Bridge::default()
        };
        let bridges = Some(BridgeList { bridges: bridges.into_iter().map(bridge).collect(), omitted: Vec::new() });
        let (stall_ms, groups) = (Some(60_000), vec![group]);
        let found = judge.judge(Look { steady_ms, stall_ms, interval_ms: INTERVAL_MS, groups, bridges, backlog: None });
        first = first.or((!found.findings.is_empty()).then_some(number));
        kinds = Vec::from_iter(found.findings.into_iter().map(|finding| finding.kind)).join(" ");
    }
    (first, kinds)
}

#[test]
fn consumers_that_are_idle_slow_or_restarting_have_no_finding() {
    let stories: [(&str, Story); 6] = [
        ("no workers, and nothing to do", |_| (figures(0, 0, 0, 7), None, vec![])),
        ("always behind", |n| (figures(900, 1, n * 100, n), None, vec![])),
        ("one burst, slowly", |n| (figures(900 - n, 1, 0, n), Some(n), vec![])),
        ("a few dead letters", |n| (GroupStatus { dead_lettered: n, ..figures(0, 1, 0, 20 * n) }, None, vec![])),
        ("a restart", |n| {
            (figures(0, 0, 0, 0), None, vec![("b", if n / 2 == 3 { State::Stopped } else { State::Running })])
        }),
        ("a new name", |_| (figures(0, 0, 0, 0), None, vec![("a", State::Stopped), ("b", State::Running)])),
    ];
    for (name, story) in stories {
        assert_eq!(judged(100, story), (None, String::new()), "{name}");
    }
}

#[test]
fn each_way_of_failing_is_found_in_time() {
    let stories: [(&str, Story, u64, &str); 8] = [
        ("no workers", |_| (figures(1, 0, 0, 0), None, vec![]), 12, "consumer_stalled"),
        ("a worker that hangs", |_| (figures(5, 1, 0, 0), None, vec![]), 12, "consumer_stalled"),
        ("one message is passed by", |n| (figures(1, 1, 0, 50 * n), Some(0), vec![]), 12, "consumer_stalled"),
        ("messages expire", |n| (figures(5, 0, n * INTERVAL_MS, 0), None, vec![]), 12, "consumer_stalled"),
        ("a frozen bridge", |_| (figures(5, 0, 0, 0), None, vec![("b", State::Running)]), 12, "consumer_stalled"),
        ("a stopped bridge", |_| (figures(5, 0, 0, 0), None, vec![("b", State::Stopped)]), 0, "bridge_down"),
        (
            "all fail",
            |n| (GroupStatus { dead_lettered: 9 * n, ..figures(0, 1, 0, 0) }, None, vec![]),
            1,
            "consumer_rejecting",
        ),
        (
            "all of few fail",
            |n| (GroupStatus { discarded: n / 24, ..figures(0, 1, 0, 0) }, None, vec![]),
            72,
            "consumer_rejecting",
        ),
    ];
    for (name, story, first, kinds) in stories {
        assert_eq!(judged(100, story), (Some(first), kinds.to_owned()), "{name}");
    }
}

#[test]
fn a_finding_ends_when_messages_flow_again() {
    let stall: Story = |n| (figures(50, 1, n.saturating_sub(20), n.saturating_sub(20)), None, vec![]);
    assert_eq!([21, 22].map(|looks| judged(looks, stall).1), ["consumer_stalled", ""]);
    let burst: Story = |n| (GroupStatus { dead_lettered: 300 * n.min(1), ..figures(0, 1, 0, 5 * n) }, None, vec![]);
    assert_eq!([13, 14].map(|looks| judged(looks, burst).1), ["consumer_rejecting", ""]);
}

/// The first look with a finding, for a group whose first partition has a message from time 0, and whose second follows `other`.
fn beside(other: fn(u64) -> GroupStatus) -> Option<u64> {
    let mut judge = Judge::default();
    (0..100).find(|number| {
        let steady_ms = number * INTERVAL_MS;
        let part = |figures: GroupStatus| {
            let age_ms = figures.oldest_at_ms.map_or(0, |at_ms| steady_ms.saturating_sub(at_ms));
            PartitionLook { oldest_offset: Some(figures.acknowledged), figures, age_ms }
        };
        let (queue_id, queue, declaration) = (QueueId(1), "q".into(), GroupDeclaration::named("g"));
        let partitions = vec![part(figures(5, 1, 0, 0)), part(other(*number))];
        let groups = vec![GroupLook { queue_id, queue, declaration, partitions, is_complete: true }];
        let look = Look { steady_ms, stall_ms: Some(60_000), interval_ms: INTERVAL_MS, groups, ..Look::default() };
        !judge.judge(look).findings.is_empty()
    })
}

#[test]
fn a_partition_that_awaits_its_turn_is_not_stalled_but_one_that_is_passed_by_is() {
    assert_eq!(beside(|n| figures(900, 1, 0, n / 3)), None, "a slow worker in one burst");
    assert_eq!(beside(|n| figures(1, 1, n * INTERVAL_MS, n)), Some(12), "the other keeps up");
    let behind = beside(|n| figures(900, 1, n.saturating_sub(6) * INTERVAL_MS, n));
    assert_eq!(behind, Some(31), "the other is always 30 seconds behind");
}
