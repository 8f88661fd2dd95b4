//! Declarations of receipts, their room, and backups.

use mqtt_model::encoding::encoded;

use super::*;
use crate::backup::{Record, RestoreBatch};

#[test]
fn a_declaration_is_checked_and_needs_version_9() {
    let with = |of: &str, latest_only: &str| {
        let (of, latest_only) = (vec![of.into()], vec![latest_only.into()]);
        Declaration { receipts: Some(ReceiptsDeclaration { of, latest_only, clients: Vec::new() }), ..log() }
    };
    assert_eq!(with("cmd/#", "cmd/+/limit").check(), Ok(()));
    for (key, wrong) in [
        ("receipts.of[0]", with("$SYS/#", "a")),
        ("receipts.of[0]", with("a/#/b", "a")),
        ("receipts.latest_only[0]", with("a", "b")),
        ("overflow", Declaration { messages_max: Some(9), ..log() }),
        ("dead_letters", Declaration { dead_letters: true, ..log() }),
    ] {
        assert_eq!(wrong.check().unwrap_err().key, key);
    }
    assert!(log().at_version(ClusterVersion::V8).is_err());
    assert_eq!(postcard::from_bytes::<Declaration>(&encoded(&log())).unwrap(), log());
    assert_eq!(serde_json::from_str::<Declaration>(&serde_json::to_string(&log()).unwrap()).unwrap(), log());
}

#[test]
fn a_waiting_command_has_its_outcome_although_its_topic_has_left_the_declaration() {
    let mut site = Site::connected();
    site.send("a");
    site.declare(Declaration {
        receipts: Some(ReceiptsDeclaration { of: vec!["b".into()], ..Default::default() }),
        ..log()
    });
    site.acknowledge(&[Ack::Done(1)]);
    assert_eq!(site.receipts(), ["a queued", "a delivered true"]);
}

#[test]
fn receipts_wait_for_a_declaration_that_the_shard_has_yet_to_learn_and_no_longer() {
    let mut site = Site::connected();
    let address = CommandAddress {
        queues: "gone/log".into(),
        revision: site.catalog.revision + 1,
        ..site.address(CommandKind::Plain)
    };
    site.send_to(&address, command("cmd/c", "a"));
    assert_eq!(site.receipts(), NONE);
    site.declare(Declaration { keep_seconds: Some(9), ..log() });
    assert_eq!(site.receipts(), ["a queued"]);
    assert_eq!(site.replicas.leader.queues.receipts.bytes(), 0);
}

#[test]
fn the_room_for_an_outcome_is_taken_with_its_command() {
    let (mut plain, mut site) = (Site::away(), Site::away());
    plain.say(Command::Publish(Message::new(command("cmd/c", "a")).into()));
    site.send("a");
    site.stored();
    let live_bytes = |site: &Site| site.replicas.leader.queues.live_bytes(ClusterVersion::NEWEST);
    let room = live_bytes(&site) - live_bytes(&plain);
    site.cancel("a");
    assert!(room >= site.stored()[0].size() as u64, "{room}");
    assert_eq!(live_bytes(&site), 0);
}

#[test]
fn a_cancel_is_answered_without_room_for_receipts_and_then_yields_no_not_found() {
    let mut site = Site::away();
    site.send("a");
    let (mut space, _) = crate::tests::holders::roomy();
    space.full_queues.insert(site.catalog.queues["log"].id, Overflow::Refuse);
    site.say(Command::Space(crate::space::SpaceCommand::SetLimits(Box::new(space))));
    assert_eq!((site.cancel("b"), site.cancel("a")), (Outcome::Stored(0), Outcome::Stored(1)));
    assert!(matches!(site.send_as(CommandKind::Plain, command("cmd/c", "c")), Outcome::Refused(_)));
    assert_eq!(site.receipts(), ["a queued", "a cancelled false"]);
}

#[test]
fn a_backup_has_the_waiting_commands_in_their_places_and_the_receipts_on_their_way() {
    let mut site = Site::away();
    // The receipt of the first is in the outbox, which a cut includes, and those of the others wait for it.
    site.send("a b");
    site.fill(0..300);
    site.send("c");
    site.fill(300..700);
    site.send_as(CommandKind::Plain, MessageFields { expires_at_ms: Some(1_000), ..command("cmd/c", "d") });
    let source = &mut site.replicas.leader;
    source.apply_entry(source.closing_entry(Vec::new(), 2_000), &mut Vec::new());
    let mut records = Vec::new();
    for piece in source.export(&site.catalog) {
        let parts = piece.needs().map(|read| read.in_memory().unwrap()).unwrap_or_default();
        records.extend(piece.finish(&parts).unwrap());
    }
    records.push(Record::Complete);

    let mut other = Site::empty(log());
    for (first, records) in (0..).step_by(200).zip(records.chunks(200)) {
        other.say(Command::Restore(RestoreBatch { first, records: records.to_vec(), ..RestoreBatch::default() }));
    }
    other.pass(3_000);
    assert_eq!(other.receipts(), ["b queued", "c queued", "d queued", "d expired true"]);
    other.cancel("b");
    other.connect("c");
    let taken = other.take_all();
    assert_eq!((taken.len(), &*taken[0], &*taken[301]), (702, "a", "c"));
    assert_eq!(other.receipts(), ["b cancelled true", "a delivered true", "c delivered true"]);
}
