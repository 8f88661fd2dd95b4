//! K16: a backup is one consistent cut, and a restored cluster serves nobody before it has all of it.
//!
//! Backups are taken under load and faults. The ledger judges the records of each, and what its `readers` get from a cluster of
//! another shape into which it is `restored`.

mod backup;
mod readers;
mod restored;
mod source;

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use self::backup::Backup;
use self::readers::{Kind, Reader};
use self::source::Source;
use crate::fault::{Fault, inflict};
use crate::history::MessageId;
use crate::load::payload;
use crate::seeds::try_all;
use crate::world::{World, simulate};

/// Faults of one run with small messages.
const FAULTS: u32 = 2;
/// Backups of a run that only looks at cuts.
const CUTS: u32 = 12;

/// Takes a backup during a fault, which may make it fail.
async fn during_a_fault(world: &World, source: &Source) -> Option<Backup> {
    let take = async {
        world.wait_ms(0..1_000).await;
        source.take().await
    };
    let ((), taken) = tokio::join!(inflict(world, &source.brokers, Fault::draw(world)), take);
    taken.inspect_err(|error| println!("a backup has failed during a fault: {error:#}")).ok()
}

/// Takes backups while lost packets delay some leaders, so that they tell their positions at different times. None may fail.
async fn with_late_leaders(world: &World, source: &Source, count: u32) -> Vec<Backup> {
    source.brokers.until_whole().await;
    let mut backups = Vec::new();
    for _ in 0..count {
        world.set_loss_percent(world.draw(2..8) as u8);
        backups.push(source.take().await.expect("a backup of a cluster that is whole"));
        world.set_loss_percent(0);
        world.wait_ms(50..200).await;
    }
    backups
}

fn restore_each(seed: u64, backups: &[Backup]) {
    for (number, backup) in (0..).zip(backups) {
        backup.assert_is_a_cut("its records", &backup.records());
        backup.assert_is_a_cut("the restored cluster", &restored::content(seed.wrapping_mul(8) | number, backup));
    }
}

#[test]
#[ignore = "e2e/test simulation"]
fn backups_under_faults_of_every_kind_are_restored() {
    try_all("k16::backups_under_faults_of_every_kind_are_restored", 2, |seed| {
        let (backups, _) = simulate(seed, async |world| {
            let source = Source::busy(&world, Duration::from_millis(60), seed).await;
            let mut backups = Vec::new();
            for _ in 0..FAULTS {
                backups.extend(during_a_fault(&world, &source).await);
            }
            backups.extend(with_late_leaders(&world, &source, 1).await);
            source.finish().await;
            backups
        });
        restore_each(seed, &backups);
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn backups_of_queues_in_segments_are_restored() {
    try_all("k16::backups_of_queues_in_segments_are_restored", 1, |seed| {
        let (backups, _) = simulate(seed, async |world| {
            let source = Source::with_segments(&world, seed).await;
            let backups = match during_a_fault(&world, &source).await {
                Some(backup) => vec![backup],
                None => with_late_leaders(&world, &source, 1).await,
            };
            source.finish().await;
            backups
        });
        restore_each(seed, &backups);
    });
}

/// Many messages are between shards at each cut.
pub(crate) fn cuts_between_busy_shards(seed: u64) {
    simulate(seed, async |world| {
        let source = Source::busy(&world, Duration::from_millis(30), seed).await;
        for backup in with_late_leaders(&world, &source, CUTS).await {
            backup.assert_is_a_cut("its records", &backup.records());
        }
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_message_between_shards_is_in_a_backup_once() {
    try_all("k16::a_message_between_shards_is_in_a_backup_once", 1, cuts_between_busy_shards);
}

/// A shard may get a message of a shared subscription before another one gets the member for it.
#[test]
#[ignore = "e2e/test simulation"]
fn unassigned_messages_wait_until_their_members_are_restored() {
    let message = MessageId { publisher: 1, sequence: 1 };
    let readers: Vec<_> =
        (0..8).map(|number| Reader::new(Kind::Member, &format!("member-{number}"), "load/#")).collect();
    let mut lines = vec![json!({"header": {"release": "simulated", "time_ms": 1, "shards": 1}})];
    for reader in &readers {
        lines.push(json!({"session": {"client_id": reader.name, "expiry_seconds": 3600}}));
        lines.push(json!({"subscription": {"filter": reader.subscription(), "qos": 1}}));
    }
    for reader in &readers {
        let message = json!({"topic": "load/1/a", "payload": STANDARD.encode(payload(message, 64)), "qos": 1});
        lines.push(json!({"unassigned": {"shared": reader.subscription(), "message": message}}));
    }
    lines.push(json!({"end": {"records": lines.len() - 1}}));
    let (lines, mut file) = (lines.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"), Vec::new());
    let summary = mqtt_backup::pack(lines.as_bytes(), &mut file).expect("a backup");
    let (acknowledged, ledger, retained) = Default::default();
    let backup = AssertUnwindSafe(Backup { file, summary, root: "load", readers, acknowledged, ledger, retained });
    try_all("k16::unassigned_messages_wait_until_their_members_are_restored", 2, |seed| {
        for (member, messages) in restored::content(seed, &backup).messages {
            assert_eq!(messages, [message], "{member}");
        }
    });
}
