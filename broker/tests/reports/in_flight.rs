//! Reports of messages that were sent and not acknowledged yet.

use std::time::Duration;

use crate::reports::client::connected;
use crate::reports::connecting::start;
use crate::reports::delivery::{Brokers, undisturbed};
use crate::reports::wire::*;

/// eclipse-mosquitto/mosquitto#3188, emqx/emqx#16296: a client leaves one message unacknowledged, and is sent no more after a
/// while.
#[test]
#[ignore = "e2e/test processes"]
fn a_message_that_is_acknowledged_late_holds_up_none_behind_it() {
    const COUNT: u16 = 1_300;
    let (_broker, address) = start("");
    let mut subscriber = connected(address, &Connect::kept(V5, "late").with(&two(RECEIVE_MAXIMUM, 10)));
    assert_eq!(subscriber.subscribe("late", 1), 1);
    let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
    for first in (1..=COUNT).step_by(100) {
        let ids = first..first + 100;
        publisher
            .send(&ids.clone().flat_map(|id| publish(V5, 0x32, "late", id, &[], id.to_string())).collect::<Vec<_>>());
        for id in ids {
            assert_eq!(publisher.answered(PUBACK, id), 0);
        }
    }
    let late = subscriber.message();
    for id in 2..=COUNT {
        subscriber.gets(&id.to_string());
    }
    subscriber.send(&answer(PUBACK, late.id));
    subscriber.nothing();
}

/// emqx/emqx#17698 and #17702: a message that was sent expires while its client is away. Its delivery
/// has begun, and is brought to its end ([MQTT-4.4.0-1]); what was not sent expires ([MQTT-3.3.2-5]).
#[test]
#[ignore = "e2e/test processes"]
fn what_was_sent_is_sent_again_though_it_has_expired_meanwhile() {
    let (_broker, address) = start("");
    let mut subscriber = connected(address, &Connect::kept(V5, "away"));
    assert_eq!(subscriber.subscribe("expires", 2), 2);
    let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
    for (flags, payload) in [(2, "once"), (4, "twice")] {
        publisher.publishes(flags, "expires", &four(MESSAGE_EXPIRY, 1), payload);
    }
    let sent = [subscriber.message(), subscriber.message()];
    subscriber.disconnect();
    publisher.publishes(2, "expires", &four(MESSAGE_EXPIRY, 1), "never sent");
    std::thread::sleep(Duration::from_millis(2_100));
    let mut subscriber = connected(address, &Connect::kept(V5, "away"));
    for before in sent {
        let again = subscriber.gets(std::str::from_utf8(&before.payload).unwrap());
        assert_eq!((again.id, again.dup()), (before.id, true));
        assert_eq!(again.property(MESSAGE_EXPIRY), Some(vec![0; 4]), "nothing is left");
    }
    subscriber.nothing();
}

/// Only what the old connection has sent comes again after its expiry.
#[test]
#[ignore = "e2e/test processes"]
fn what_was_never_sent_expires_also_across_a_takeover() {
    let (broker, address) = start("");
    let charger = || connected(address, &Connect::kept(V5, "charger").with(&two(RECEIVE_MAXIMUM, 1)));
    let (mut silent, mut publisher) = (charger(), connected(address, &Connect::clean(V5, "publisher")));
    assert_eq!(silent.subscribe("commands", 2), 2);
    for (flags, payload) in [(2, "sent"), (2, "never sent"), (4, "never sent")] {
        publisher.publishes(flags, "commands", &four(MESSAGE_EXPIRY, 2), payload);
    }
    assert_eq!(silent.message().payload, b"sent");
    let shown = || broker.ask("GET /api/v1/session/messages?client_id=charger").matches("\"in_flight\"").count();
    broker.until("only the one in flight is shown", || shown() == 1);
    let mut returned = charger();
    assert!(returned.gets("sent").dup());
    returned.nothing();
    broker.until("both are counted", || broker.ask("GET /metrics").contains("reason=\"queue_expired\"} 2"));
}

/// nanomq/NanoNNG#276, vernemq/vernemq#764: a subscriber that was slow acknowledges no more, and its publishers hang, though
/// little is left that waits for it.
fn a_subscriber_that_stops_half_way_holds_up_no_publisher(brokers: &Brokers) {
    const COUNT: u16 = 700;
    for publisher_at in 0..2 {
        let slow = Connect::clean(V5, &format!("slow {publisher_at}")).with(&two(RECEIVE_MAXIMUM, 20));
        let mut slow = connected(brokers.address(0), &slow);
        assert_eq!(slow.subscribe("s", 1), 1);
        let mut publisher = connected(brokers.address(publisher_at), &Connect::clean(V5, "publisher"));
        publisher.send(&(1..=COUNT).flat_map(|id| publish(V5, 0x32, "s", id, &[], "x")).collect::<Vec<_>>());
        for _ in 0..400 {
            let message = slow.message();
            slow.send(&answer(PUBACK, message.id));
        }
        for id in 1..=COUNT {
            assert_eq!(publisher.answered(PUBACK, id), 0);
        }
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_subscriber_that_stops_half_way_holds_up_no_publisher_on_two_workers() {
    undisturbed(1, "limits: { congestion_ms: 5000 }", a_subscriber_that_stops_half_way_holds_up_no_publisher);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_subscriber_that_stops_half_way_holds_up_no_publisher_on_three_nodes() {
    undisturbed(3, "limits: { congestion_ms: 5000 }", a_subscriber_that_stops_half_way_holds_up_no_publisher);
}
