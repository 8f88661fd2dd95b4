//! The receipts that say that no session has got a command, and commands for very many sessions.

use super::*;

#[test]
fn nobody_is_there_only_if_every_shard_says_so() {
    let mut site = Site::empty(log());
    let address = CommandAddress { shards: 2, ..site.address(CommandKind::Plain) };
    assert_eq!(site.send_to(&address, command("cmd/c", "a")), Outcome::Stored(0));
    assert_eq!(site.receipts(), NONE);
    site.send_to(&address, command("cmd/c", "a"));
    assert_eq!(site.receipts(), ["a no_session false"]);

    let address = CommandAddress { shards: 2, ..site.address(CommandKind::Plain) };
    site.send_to(&address, command("cmd/c", "b"));
    site.subscribe("c");
    site.send_to(&address, command("cmd/c", "b"));
    assert_eq!(site.receipts(), ["b queued"]);
}

#[test]
fn a_command_for_other_receivers_or_at_qos_0_may_have_arrived() {
    let mut site = Site::empty(log());
    let address = CommandAddress { reaches_others: true, ..site.address(CommandKind::Plain) };
    site.send_to(&address, command("cmd/c", "a"));
    site.subscribe("c");
    site.send_to(&address, MessageFields { qos: QoS::AtMostOnce, ..command("cmd/c", "b") });
    assert_eq!(site.receipts(), ["a no_session true", "b no_session qos_0 true"]);
}

#[test]
fn a_queue_for_some_clients_learns_nothing_of_others() {
    let receipts = log().receipts.map(|of| ReceiptsDeclaration { clients: vec!["shop.".to_owned()], ..of });
    let mut site = Site::empty(Declaration { receipts, ..log() });
    site.subscribe("other");
    let epoch = site.epoch;
    site.send("a");
    site.subscribe("shop.1");
    site.send("b");
    let topics = Vec::from_iter(site.stored().into_iter().map(|receipt| receipt.topic.to_string()));
    assert_eq!(topics, ["$SYS/receipts/log/", "$SYS/receipts/log/shop.1"]);
    site.declare(Declaration { receipts: None, filters: vec!["plain".into()], ..log() });
    site.say(ack("other", epoch, vec![Ack::Done(1)]));
    assert_eq!(site.receipts(), NONE, "nor once it collects no receipts");
}

#[test]
fn k13_a_command_for_a_fleet_is_queued_over_several_entries_and_a_cancel_reaches_all() {
    command_and_cancel(limits::COMMAND_BATCH + 100);
    command_and_cancel(limits::BROADCAST_BATCH + 100);
}

fn command_and_cancel(count: usize) {
    let mut site = Site::empty(log());
    let opened =
        site.replicas.say_all(NODE_A, (0..count).map(|at| Command::Open(durable(&device(at), at as u32))).collect());
    let subscribe_and_leave = |(number, outcome): (usize, Outcome)| {
        let Outcome::Opened { epoch, .. } = outcome else { panic!("{outcome:?}") };
        [subscription(&device(number), epoch), close(&device(number), epoch, CloseCause::Normal)]
    };
    site.replicas.say_all(NODE_A, opened.into_iter().enumerate().flat_map(subscribe_and_leave).collect());
    assert!(is_broadcast(&site.replicas.leader, "cmd/c"));
    site.send("a");
    assert_eq!((pending_broadcasts(&site.replicas.leader), site.receipts().len()), (1, 1));
    site.say(Command::Tick);
    assert_eq!(site.receipts().len(), limits::COMMAND_BATCH);
    assert_eq!(site.cancel("a"), Outcome::Stored(count as u32));
    assert_eq!(site.replicas.leader.leaving(HERE, 0, usize::MAX).len(), 1, "one batch is on its way at a time");
    let receipts = site.receipts();
    let number_of = |text: &str| receipts.iter().filter(|receipt| *receipt == text).count();
    let rest = count - 1 - limits::COMMAND_BATCH;
    assert_eq!((number_of("a queued"), number_of("a cancelled false"), receipts.len()), (rest, count, rest + count));
}
