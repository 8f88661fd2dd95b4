//! Sessions whose clients stay away.

use mqtt_model::cluster_version::ClusterVersion;

use super::*;
use crate::session::connections::NEVER;

fn say(shard: &mut Shard, now_ms: u64, command: Command) -> Outcome {
    let Expected::Next(seq) = shard.expected(NODE_A) else { panic!("the node is expected no more") };
    let mut effects = Vec::new();
    shard.apply_entry(Entry { now_ms, commands: vec![Numbered { origin: NODE_A, seq, command }] }, &mut effects);
    let answer = |effect| if let Effect::Reply { outcome, .. } = effect { Some(outcome) } else { None };
    effects.into_iter().find_map(answer).unwrap()
}

fn shard_of(version: ClusterVersion) -> Shard {
    let mut shard = Shard::default();
    say(&mut shard, 1, Command::SetVersion(version));
    shard
}

fn connect(shard: &mut Shard, now_ms: u64, client_id: &str, session_expiry_seconds: u32) -> u64 {
    match say(shard, now_ms, Command::Open(Open { session_expiry_seconds, ..durable(client_id, 1) })) {
        Outcome::Opened { epoch, .. } => epoch,
        other => panic!("{other:?}"),
    }
}

fn visit(shard: &mut Shard, now_ms: u64, client_id: &str, session_expiry_seconds: u32) {
    let epoch = connect(shard, now_ms, client_id, session_expiry_seconds);
    say(shard, now_ms, close(client_id, epoch, CloseCause::Normal));
}

fn find(shard: &Shard, left_before_ms: u64, pattern: &str) -> AbsentSessions {
    let wanted = AbsentWanted { left_before_ms, client_id: pattern.into(), counts_all: true };
    let (mut found, mut place) = (AbsentSessions::default(), SessionPlace::default());
    while let Some(next) = shard.find_absent(place, &wanted, &AbsentSessions::default(), &mut found) {
        place = next;
    }
    found.batch.sort();
    found
}

#[test]
fn an_absence_counts_from_the_disconnect_or_else_from_the_upgrade_also_after_a_snapshot() {
    let mut shard = shard_of(ClusterVersion::V4);
    visit(&mut shard, 10, "old-expiring", 60);
    visit(&mut shard, 10, "old", NEVER);
    say(&mut shard, 20, Command::SetVersion(ClusterVersion::V5));
    visit(&mut shard, 25, "back", NEVER);
    visit(&mut shard, 30, "new", NEVER);
    connect(&mut shard, 35, "back", NEVER);
    say(&mut shard, 40, Command::SetVersion(ClusterVersion::V5));
    let mut restored = Shard::default();
    restored.restore(&shard.snapshot().to_bytes()).unwrap();
    for shard in [&shard, &restored] {
        assert_eq!([10, 11, 20, 21, 30, 31, 99].map(|ms| find(shard, ms, "*").count), [0, 1, 1, 2, 2, 3, 3]);
        assert_eq!(["old*", "old", "*e*", "ol"].map(|pattern| find(shard, 99, pattern).count), [2, 1, 2, 0]);
    }
}

#[test]
fn a_session_whose_client_has_returned_after_the_search_is_not_deleted() {
    let mut shard = shard_of(ClusterVersion::V5);
    let all = ["back", "gone", "visited"];
    all.iter().for_each(|client_id| visit(&mut shard, 10, client_id, NEVER));
    let found = find(&shard, 11, "*");
    connect(&mut shard, 10, "back", NEVER);
    visit(&mut shard, 10, "visited", NEVER);
    let delete = |(client_id, epoch)| say(&mut shard, 20, Command::DeleteAbsent { client_id, epoch });
    let outcomes: Vec<_> = found.batch.into_iter().map(delete).collect();
    assert_eq!(outcomes, [Outcome::NotFound, Outcome::Done, Outcome::NotFound]);
    assert_eq!(all.map(|client_id| shard.stored_session(client_id).is_some()), [true, false, true]);
}

#[test]
fn all_absent_sessions_are_counted_and_a_batch_is_bounded() {
    for (width, batch) in [(4, limits::ABSENT_BATCH_ITEMS_MAX), (1_024, limits::ABSENT_BATCH_BYTES_MAX / 1_024)] {
        let mut shard = shard_of(ClusterVersion::V5);
        (0..=batch).for_each(|number| visit(&mut shard, 10, &format!("{number:width$}"), NEVER));
        let found = find(&shard, 11, "*");
        assert_eq!((found.count, found.batch.len(), found.is_batch_full()), (batch + 1, batch, true));
    }
}
