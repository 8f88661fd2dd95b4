//! The memory that a shard allocates for the devices of `docs/src/sizing.md`.

use mqtt_test_support::memory::{Counting, retained_by};

use super::*;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

const DEVICES: usize = 8_000;

fn fleet() -> Given {
    let mut given = Given::fleet(0);
    // Devices arrive in no order, and a snapshot has them sorted. Each leaves before its retained messages are read.
    for id in (0..DEVICES).map(|number| format!("device-{:07}", number * 4_999 % DEVICES)) {
        let (epoch, _) = given.open(NODE_A, Open { session_expiry_seconds: u32::MAX, ..durable(&id, 1) });
        for filter in [format!("cmd/{id}/#"), format!("cfg/{id}"), "all/cmd".to_owned()] {
            given.subscribe(&id, epoch, &filter, QoS::AtLeastOnce);
        }
        let state = message(&format!("state/{id}"), &"x".repeat(100)).into_fields();
        let message = Message::new(MessageFields { retain: true, publisher: id.as_str().into(), ..state });
        given.say(NODE_A, Command::Retain { message, publisher_epoch: epoch });
        given.say(NODE_A, close(&id, epoch, CloseCause::Normal));
    }
    given
}

#[test]
fn a_device_takes_little_and_hardly_more_after_a_restart() {
    let (given, running) = retained_by(fleet);
    let snapshot = given.shard.snapshot().to_bytes();
    let mut restarted = Shard::default();
    let ((), loaded) = retained_by(|| restarted.restore(&snapshot).unwrap());
    let [running, loaded] = [running, loaded].map(|bytes| bytes / DEVICES as isize);
    assert!((500..1_150).contains(&running), "{running} bytes for a device");
    // Sessions may fill 70 % of the memory, and messages are refused from 75 % on.
    assert!(loaded * 100 < running * 104, "{running} bytes for a device, and {loaded} after a restart");
}

#[test]
fn five_commands_to_all_devices_take_a_fraction_of_that() {
    let mut given = fleet();
    let ((), bytes) = retained_by(|| {
        (0..5).for_each(|_| _ = given.publish("all/cmd", &"x".repeat(300)));
        given.tick_through_broadcasts();
    });
    assert_eq!(given.shard.totals().queued_items, 5 * DEVICES);
    assert!(bytes / (DEVICES as isize) <= 256, "{bytes} bytes for {DEVICES} devices");
}
