//! A large shard is written while it changes, and is loaded and freed in steps.

use mqtt_model::steps::Steps;

use super::*;
use crate::STEPWISE;
use crate::presence::{Peer, PresenceCommand, Routed};

const DEVICES: usize = 3_000;

fn retain(given: &mut Given, topic: &str, payload: &str) {
    let message = Message::new(MessageFields { retain: true, ..message(topic, payload).into_fields() });
    given.say(NODE_A, Command::Retain { message, publisher_epoch: 0 });
}

fn fleet_with_messages() -> Given {
    let mut given = Given::fleet(DEVICES);
    (0..DEVICES).for_each(|number| retain(&mut given, &format!("state/{number}"), &"x".repeat(300)));
    given.publish("all", "shared");
    // One queue takes several steps.
    (0..DEVICES).for_each(|_| _ = given.publish(&device(7), ""));
    given
}

fn count_steps<T: 'static>(mut steps: Steps<T>) -> (usize, T) {
    (1..).find_map(|count| Some((count, steps.step()?))).unwrap()
}

#[test]
fn a_snapshot_has_the_state_of_its_beginning_whatever_is_applied_meanwhile() {
    let mut given = fleet_with_messages();
    let (expected, mut draft, mut changes) = (given.shard.snapshot().to_bytes(), Default::default(), 0..);
    let image = loop {
        if let Some(image) = given.shard.write_some(&mut draft) {
            break image;
        }
        assert!((STEPWISE.is_frozen)(&draft), "no session or retained message keeps entries waiting");
        // These fall before and behind the part that is written.
        for change in changes.by_ref().take(30) {
            let number = change * 997 % DEVICES;
            given.say(NODE_A, Command::DeleteSession { client_id: device(number).into() });
            given.open(NODE_A, durable(&device((number + 1) % DEVICES), 2));
            given.publish(&device((number + 2) % DEVICES), "later");
            given.publish(&device(7), "later");
            ["a", "b", "c"].into_iter().for_each(|new| given.add_device(&(device(number) + new)));
            retain(&mut given, &format!("state/{number}"), "");
            retain(&mut given, &format!("state/{}", number + 1), "later");
            retain(&mut given, &format!("state/{number}/new"), "later");
        }
    };
    assert!(changes.start > 600, "{changes:?}");
    assert!(image.to_bytes() == expected);
}

/// Connects a client with presence and a will, in place of its last connection, and returns the epoch.
fn arrive(given: &mut Given, number: usize) -> u64 {
    let (message, author) = (message("will", "gone"), Principal::default());
    let will = Some(Box::new(Will { message, delay_seconds: number as u32 % 2 * 30, expiry_seconds: None, author }));
    let open = PresenceCommand::Open(Open { will, ..durable(&device(number), 1) }, Peer::default());
    let Expected::Next(seq) = given.shard.expected(NODE_A) else { panic!("expected no more") };
    given.say_numbered(NODE_A, seq, open.into());
    given.shard.sessions.get(&device(number)).unwrap().epoch
}

#[test]
fn presence_and_wills_keep_no_entry_waiting_and_are_those_of_the_beginning() {
    let mut given = Given::fleet(0);
    let epochs: Vec<u64> = (0..DEVICES).map(|number| arrive(&mut given, number)).collect();
    let lose = |given: &mut Given, number: usize| {
        given.say(NODE_A, close(&device(number), epochs[number], CloseCause::WithWill));
    };
    (0..DEVICES / 2).for_each(|number| lose(&mut given, number));
    let (expected, mut draft, mut changes) = (given.shard.snapshot().to_bytes(), Default::default(), 0..);
    let image = loop {
        if let Some(image) = given.shard.write_some(&mut draft) {
            break image;
        }
        assert!((STEPWISE.is_frozen)(&draft));
        for number in changes.by_ref().take(30).map(|change| change * 997 % (DEVICES / 2)) {
            lose(&mut given, DEVICES / 2 + number);
            let (client_id, epoch) = (device(number).into(), epochs[number]);
            given.say(NODE_A, Command::FireWill { client_id, epoch, fanout: Fanout::default() });
            if number % 3 == 0 {
                given.say(NODE_A, Command::DeleteSession { client_id: device(number).into() });
            } else {
                arrive(&mut given, number);
            }
            let first = given.shard.due_presence(|| 0).into_iter().take(3);
            let first = first.map(|(sequence, message)| Routed { sequence, message, fanout: Fanout::default() });
            given.say(NODE_A, PresenceCommand::Publish(first.collect()).into());
        }
    };
    assert!(changes.start > 300, "{changes:?}");
    assert!(image.to_bytes() == expected);
}

#[test]
fn k13_a_shard_is_loaded_and_freed_in_steps() {
    let mut given = fleet_with_messages();
    let bytes = given.shard.snapshot().to_bytes();
    let (steps, loaded) = count_steps((STEPWISE.load)(&given.shard, bytes.clone()));
    let loaded = loaded.unwrap();
    assert!(steps > DEVICES / 200, "{steps}");
    assert!(loaded.snapshot().to_bytes() == bytes && loaded.wanted == given.shard.wanted);
    assert_eq!(loaded.totals(), given.shard.totals());
    let (steps, ()) = count_steps((STEPWISE.dismantle)(&mut given.shard));
    assert!(steps > DEVICES / 400, "{steps}");
    assert_eq!((given.shard.sessions.len(), given.shard.retained.items()), (0, 0));
}
