use mqtt_model::identity::{Incarnation, NodeId, NodeIncarnation, ShardId};
use mqtt_model::message::{Message, MessageFields};
use mqtt_shard::message_queue::Membership;
use mqtt_shard::{Ack, Relayed};

use super::*;

const MS: Duration = Duration::from_millis(1);

fn publish(publisher: usize) -> Command {
    Command::Publish(
        Message::new(MessageFields { publisher: publisher.to_string().into(), ..Default::default() }).into(),
    )
}

/// The waits in milliseconds of 400 messages, one every `pause_ms`.
fn waits(commit_delay: Option<Duration>, pause_ms: u64, publisher: impl Fn(usize) -> usize) -> Vec<u128> {
    let (mut schedule, start) = (Schedule::new(commit_delay), Instant::now());
    let wait = |number: usize| {
        let cluster_ms = number as u64 * pause_ms;
        let now = start + Duration::from_millis(cluster_ms);
        (schedule.deadline(&publish(publisher(number)), now, || cluster_ms) - now).as_millis()
    };
    (0..400).map(wait).collect()
}

#[test]
fn the_messages_of_many_publishers_share_the_commits_of_the_clusters_clock() {
    let waits = waits(None, 1, |number| number);
    assert_eq!(waits[..12], [0, 0, 0, 1, 3, 2, 1, 4, 3, 2, 1, 3]);
    assert!(waits[3..].iter().all(|wait| (1..=4).contains(wait)), "{waits:?}");
}

#[test]
fn a_rare_message_waits_for_nothing() {
    for pause_ms in [10, 1_000] {
        assert_eq!(waits(None, pause_ms, |number| number), [0; 400]);
    }
}

#[test]
fn a_publisher_that_sends_again_soon_waits_for_nothing_also_beside_a_fleet() {
    assert_eq!(waits(None, 1, |number| number % 20)[20..], [0; 380]);
    let beside_a_fleet = waits(None, 1, |number| if number % 10 == 0 { 0 } else { number });
    assert!(beside_a_fleet.chunks(10).skip(1).all(|waits| waits[0] == 0 && waits[1] > 0), "{beside_a_fleet:?}");
}

#[test]
fn a_configured_delay_holds_for_every_load() {
    for publisher in [|_| 0, |number| number] {
        assert_eq!(waits(Some(Duration::ZERO), 1, publisher), [0; 400]);
        assert_eq!(waits(Some(3 * MS), 1, publisher)[..6], [3, 2, 1, 3, 2, 1]);
    }
}

#[test]
fn a_publisher_counts_once_and_only_until_the_end_of_the_next_window() {
    let (mut schedule, now) = (Schedule::new(None), Instant::now());
    (0..100).for_each(|number| _ = schedule.deadline(&publish(number % 10), now, || 0));
    assert_eq!([0, 1, 2].map(|windows| schedule.recent_publishers(now + PUBLISHER_WINDOW * windows)), [10, 10, 0]);
}

#[test]
fn the_publishers_that_a_node_remembers_are_bounded() {
    let (mut publishers, now) = (RecentPublishers::default(), Instant::now());
    let delayed = (0..3 * RECENT_PUBLISHERS_MAX as u64).filter(|publisher| publishers.is_one_of_many(*publisher, now));
    assert_eq!(delayed.count(), RECENT_PUBLISHERS_MAX - FLEET_PUBLISHERS_MIN + 1);
    assert_eq!(publishers.current.len(), RECENT_PUBLISHERS_MAX);
}

#[test]
fn only_what_nobody_waits_for_waits_for_another_command() {
    let acknowledge = |ack| Command::Acknowledge { client_id: "c".into(), epoch: 1, acks: vec![ack] };
    let member = |command| Command::MessageQueues(QueueCommand::Member(Membership { worker: 0, number: 1 }, command));
    let settle = |verdict| member(MemberCommand::Settle(vec![(1, Verdict::Done), (2, verdict)]));
    let relayed = |to| Command::Relayed(vec![Relayed { to, number: 1, refused: None }]);
    let node = NodeIncarnation { node: NodeId(1), incarnation: Incarnation(1) };
    for (command, delay) in [
        (acknowledge(Ack::Done(7)), ACK_BATCH_DELAY),
        (acknowledge(Ack::Completed(7)), ACK_BATCH_DELAY),
        (acknowledge(Ack::Received(7)), Duration::ZERO),
        (settle(Verdict::Done), SETTLEMENT_DELAY),
        (settle(Verdict::Failed), Duration::ZERO),
        (member(MemberCommand::Credit(8)), SETTLEMENT_DELAY),
        (member(MemberCommand::Leave), Duration::ZERO),
        (relayed(Destination::LeaseHolder(node)), SETTLEMENT_DELAY),
        (relayed(Destination::Shard(ShardId(1))), Duration::ZERO),
        (Command::Tick, Duration::ZERO),
    ] {
        let now = Instant::now();
        assert_eq!(Schedule::default().deadline(&command, now, || 0) - now, delay, "{command:?}");
    }
    let now = Instant::now();
    assert_eq!(Schedule::new(Some(Duration::ZERO)).deadline(&settle(Verdict::Done), now, || 0), now);
}
