//! A subscriber that reads loses nothing above QoS 0, on whatever way its messages come and however many come at once.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::reports::broker::PATIENCE;
use crate::reports::client::{Client, connected};
use crate::reports::connecting::{counted, start};
use crate::reports::delivery::{Brokers, undisturbed};
use crate::reports::wire::*;

/// Publishers wait from 10 waiting messages on, and 160 are beyond a client's own limit. Nobody is disconnected for a pause.
const SHORT_BACKLOG: &str = "limits: { waiting_items_max: 20, congestion_ms: 60000 }";

fn one_at_a_time(name: &str) -> Connect {
    Connect::clean(V5, name).with(&two(RECEIVE_MAXIMUM, 1))
}

fn burst(version: Version, flags: u8, topic: &str, ids: impl Iterator<Item = u16>) -> Vec<u8> {
    ids.flat_map(|id| publish(version, flags, topic, id, &[], id.to_string())).collect()
}

fn take(subscriber: &mut Client) -> String {
    let message = subscriber.message();
    subscriber.send(&answer(PUBACK, message.id));
    String::from_utf8(message.payload).unwrap()
}

/// Its messages come through the outboxes of its shard, where nobody waits for a subscriber.
fn a_persistent_publisher_of_qos_2_waits(brokers: &Brokers) {
    const WINDOW: u16 = 10;
    for (publisher_at, group) in [(0, ""), (1, ""), (0, "$share/group/"), (1, "$share/group/")] {
        let topic = format!("once {publisher_at} {}", group.len());
        let mut subscriber = connected(brokers.address(0), &one_at_a_time(&format!("slow {topic}")));
        assert_eq!(subscriber.subscribe(&format!("{group}{topic}"), 1), 1);
        let mut publisher = connected(brokers.address(publisher_at), &Connect::kept(V5, &topic));
        let acknowledged = AtomicUsize::new(0);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for first in (1..=150).step_by(WINDOW.into()) {
                    publisher.send(&burst(V5, 0x34, &topic, first..first + WINDOW));
                    (first..first + WINDOW).for_each(|id| assert_eq!(publisher.answered(PUBREC, id), 0));
                    acknowledged.fetch_add(WINDOW.into(), Ordering::Relaxed);
                }
            });
            let mut lead = 0;
            for number in 1..=150 {
                assert_eq!(take(&mut subscriber), number.to_string());
                lead = lead.max(acknowledged.load(Ordering::Relaxed).saturating_sub(number));
                std::thread::sleep(Duration::from_millis(10));
            }
            assert!(lead <= 40, "{topic}: the publisher was {lead} messages ahead");
        });
        subscriber.nothing();
    }
    assert_eq!(brokers.counted("mqtt_broker_messages_dropped_total"), 0);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_persistent_publisher_of_qos_2_waits_for_a_slow_reader_on_two_workers() {
    undisturbed(1, SHORT_BACKLOG, a_persistent_publisher_of_qos_2_waits);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_persistent_publisher_of_qos_2_waits_for_a_slow_reader_on_three_nodes() {
    undisturbed(3, SHORT_BACKLOG, a_persistent_publisher_of_qos_2_waits);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_slow_reader_loses_nothing_of_many_publishers_that_send_at_one_moment() {
    let (_broker, address) = start(SHORT_BACKLOG);
    let mut subscriber = connected(address, &one_at_a_time("slow"));
    assert_eq!(subscriber.subscribe("many", 1), 1);
    let mut publishers: Vec<Client> =
        (0..8).map(|at| connected(address, &Connect::clean(V5, &at.to_string()))).collect();
    for publisher in &mut publishers {
        publisher.send(&burst(V5, 0x32, "many", 1..=100));
    }
    (0..800).for_each(|_| drop(take(&mut subscriber)));
    for publisher in &mut publishers {
        (1..=100).for_each(|id| assert_eq!(publisher.answered(PUBACK, id), 0));
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_slow_member_gets_all_that_another_member_leaves() {
    let (_broker, address) = start(SHORT_BACKLOG);
    let mut leaving = connected(address, &Connect::clean(V5, "leaving"));
    assert_eq!(leaving.subscribe("$share/group/work", 1), 1);
    let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
    publisher.send(&burst(V5, 0x32, "work", 1..=500));
    (1..=500).for_each(|id| assert_eq!(publisher.answered(PUBACK, id), 0));
    let mut staying = connected(address, &one_at_a_time("staying"));
    assert_eq!(staying.subscribe("$share/group/work", 1), 1);
    drop(leaving);
    for number in 1..=500 {
        assert_eq!(take(&mut staying), number.to_string());
    }
}

/// A full socket takes more only after a third of its megabytes were read, which takes longer than `congestion_ms`.
#[test]
#[ignore = "e2e/test processes"]
fn a_slow_reader_of_large_messages_makes_progress_by_its_acknowledgements() {
    let (_broker, address) = start("limits: { congestion_ms: 1000 }");
    let mut subscriber = connected(address, &Connect::clean(V5, "slow"));
    assert_eq!(subscriber.subscribe("large", 1), 1);
    let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
    let large = "x".repeat(32_000);
    std::thread::scope(|scope| {
        scope.spawn(|| (0..600).for_each(|_| publisher.publishes(2, "large", &[], &large)));
        for number in 0..600 {
            take(&mut subscriber);
            if number < 40 {
                std::thread::sleep(Duration::from_millis(100));
            }
        }
    });
}

/// Before 5.0 the broker stops reading a client that has many unacknowledged messages, and so does not see its acknowledgements.
#[test]
#[ignore = "e2e/test processes"]
fn an_old_client_that_sends_itself_a_burst_gets_all_of_it() {
    let (_broker, address) = start("limits: { waiting_items_max: 20, receive_maximum: 50, in_flight_max: 10 }");
    let mut client = connected(address, &Connect::clean(V3, "loop"));
    assert_eq!(client.subscribe("loop", 1), 1);
    client.send(&burst(V3, 0x32, "loop", 1..=300));
    let mut received = 0;
    while received < 300 {
        let got = client.next();
        if got.first != PUBACK {
            client.send(&answer(PUBACK, got.message(V3).id));
            received += 1;
        }
    }
}

/// With the 1,025 messages that may have been sent, a queue has room for 1,225 messages, or 8 MB.
const SHORT_QUEUES: &str = "queues: { messages_max: 200, bytes_max: 8000000 }\nlimits: { congestion_ms: 60000 }";

/// Publishes numbered messages of a size, 50 at a time, and counts those that are acknowledged.
fn publish_numbered(publisher: &mut Client, qos: u8, topic: &str, (count, bytes): (u16, usize), done: &AtomicUsize) {
    for first in (1..=count).step_by(50) {
        let ids = first..first + 50;
        let one = |id: u16| publish(V5, 0x30 | qos << 1, topic, id, &[], format!("{id:0bytes$}"));
        publisher.send(&ids.clone().flat_map(one).collect::<Vec<u8>>());
        for id in ids.clone() {
            assert_eq!(publisher.answered(if qos == 1 { PUBACK } else { PUBREC }, id), 0);
        }
        if qos == 2 {
            publisher.send(&ids.clone().flat_map(|id| answer(PUBREL, id)).collect::<Vec<u8>>());
            ids.for_each(|id| assert_eq!(publisher.answered(PUBCOMP, id), 0));
        }
        done.fetch_add(50, Ordering::Relaxed);
    }
}

/// The reader begins when the publisher stands still.
fn publishers_wait_for_a_persistent_reader(brokers: &Brokers) {
    for number in 0..48 {
        let mut absent = connected(brokers.address(0), &Connect::kept(V5, &format!("absent {number}")));
        assert_eq!(absent.subscribe("elsewhere", 1), 1);
    }
    let mut bystander = connected(brokers.address(1), &Connect::clean(V5, "bystander"));
    let (many, large) = ((2_000, 8), (400, 50_000));
    for (at, qos, group, load) in [(0, 1, "", many), (1, 2, "", many), (2, 1, "$share/group/", many), (1, 1, "", large)]
    {
        let topic = format!("kept {at} {qos}");
        let mut reader = connected(brokers.address(0), &Connect::kept(V5, &topic).with(&two(RECEIVE_MAXIMUM, 1)));
        assert_eq!(reader.subscribe(&format!("{group}{topic}"), 1), 1);
        let mut publisher = connected(brokers.address(at), &Connect::kept(V5, &format!("publisher {topic}")));
        let done = AtomicUsize::new(0);
        std::thread::scope(|scope| {
            scope.spawn(|| publish_numbered(&mut publisher, qos, &topic, load, &done));
            let mut before = usize::MAX;
            while before != done.load(Ordering::Relaxed) {
                before = done.load(Ordering::Relaxed);
                std::thread::sleep(Duration::from_millis(700));
            }
            assert!(before < load.0.into(), "{topic}: the publisher has not waited");
            // Some of these sessions are in the reader's shard.
            bystander.publishes(2, "elsewhere", &[], "at once");
            for number in 1..=load.0 {
                assert_eq!(take(&mut reader).parse(), Ok(number), "{topic}");
            }
        });
    }
    assert_eq!(brokers.counted("mqtt_broker_messages_dropped_total"), 0);
}

#[test]
#[ignore = "e2e/test processes"]
fn publishers_wait_for_a_slow_reader_with_a_persistent_session_on_one_node() {
    undisturbed(1, SHORT_QUEUES, publishers_wait_for_a_persistent_reader);
}

#[test]
#[ignore = "e2e/test processes"]
fn publishers_wait_for_a_slow_reader_with_a_persistent_session_on_three_nodes() {
    undisturbed(3, SHORT_QUEUES, publishers_wait_for_a_persistent_reader);
}

#[test]
#[ignore = "e2e/test processes"]
fn publishers_do_not_wait_for_a_persistent_reader_that_has_stopped_or_gone() {
    for (congestion_ms, goes) in [(500, false), (60_000, true)] {
        let (_broker, address) = start(&SHORT_QUEUES.replace("60000", &congestion_ms.to_string()));
        let mut reader = connected(address, &Connect::kept(V5, "reader").with(&two(RECEIVE_MAXIMUM, 1)));
        assert_eq!(reader.subscribe("kept", 1), 1);
        let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
        let done = AtomicUsize::new(0);
        std::thread::scope(|scope| {
            let publishing = scope.spawn(|| publish_numbered(&mut publisher, 1, "kept", (2_000, 8), &done));
            while done.load(Ordering::Relaxed) < 600 && !publishing.is_finished() {
                std::thread::sleep(Duration::from_millis(10));
            }
            let _stays = (!goes).then_some(reader);
            publishing.join().unwrap();
        });
    }
}

/// Reads a message that was sent at `qos`, and acknowledges it.
fn take_at(subscriber: &mut Client, qos: u8) -> String {
    let message = subscriber.message();
    if qos == 1 {
        subscriber.send(&answer(PUBACK, message.id));
    } else {
        subscriber.send(&answer(PUBREC, message.id));
        assert_eq!(subscriber.answered(PUBREL, message.id), 0);
        subscriber.send(&answer(PUBCOMP, message.id));
    }
    String::from_utf8(message.payload).unwrap()
}

/// All kinds of subscribers pause at the same time, for four times `congestion_ms`, while a publisher sends more than fits. The stall
/// timeout is longer than a client of these tests waits for an answer, so a door that waited would fail.
fn a_pause_loses_nothing_and_a_bystander_does_not_wait(brokers: &Brokers) {
    const COUNT: u16 = 1_500;
    let run = |kept: bool, at: usize, qos: u8, group: &str| {
        let topic = format!("pause {kept} {at} {qos} {}", group.len());
        let connect = |name: &str, kept| if kept { Connect::kept(V5, name) } else { Connect::clean(V5, name) };
        let mut subscriber = connected(brokers.address(0), &connect(&topic, kept).with(&two(RECEIVE_MAXIMUM, 1)));
        let granted = if kept { 1 } else { qos };
        assert_eq!(subscriber.subscribe(&format!("{group}{topic}"), granted), granted);
        // At QoS 2, the messages of a persistent session take another way.
        let mut bulk = connected(brokers.address(at), &connect(&format!("bulk {topic}"), at > 0));
        let doors = [0, 1].map(|door| connected(brokers.address(door), &connect(&format!("{door} {topic}"), door > 0)));
        let done = AtomicUsize::new(0);
        std::thread::scope(|scope| {
            let publishing = scope.spawn(|| publish_numbered(&mut bulk, qos, &topic, (COUNT, 8), &done));
            let mut before = 0;
            while (before < 50 || before != done.load(Ordering::Relaxed)) && !publishing.is_finished() {
                before = done.load(Ordering::Relaxed);
                std::thread::sleep(Duration::from_secs(2));
            }
            assert!(!publishing.is_finished(), "{topic}: the publisher has not waited");
            for mut door in doors {
                door.publishes(qos << 1, &topic, &[], "door");
            }
            let got = (0..COUNT + 2).map(|_| take_at(&mut subscriber, granted));
            let numbers: Vec<u16> = got.filter_map(|payload| payload.parse().ok()).collect();
            assert_eq!(numbers, (1..=COUNT).collect::<Vec<_>>(), "{topic}");
        });
    };
    let (run, shared) = (&run, "$share/group/");
    std::thread::scope(|scope| {
        for (at, qos, group) in [(0, 1, ""), (1, 1, shared), (0, 2, shared), (1, 2, "")] {
            scope.spawn(move || run(false, at, qos, group));
        }
        scope.spawn(move || run(true, 0, 1, shared));
        scope.spawn(move || run(true, 1, 2, ""));
    });
    assert_eq!(brokers.counted("mqtt_broker_messages_dropped_total"), 0);
}

const LONG_STALL: &str = "queues: { messages_max: 200 }\nlimits: { stall_ms: 600000 }";

#[test]
#[ignore = "e2e/test processes"]
fn a_pause_loses_nothing_and_a_bystander_does_not_wait_on_two_workers() {
    undisturbed(1, LONG_STALL, a_pause_loses_nothing_and_a_bystander_does_not_wait);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_pause_loses_nothing_and_a_bystander_does_not_wait_on_three_nodes() {
    undisturbed(3, LONG_STALL, a_pause_loses_nothing_and_a_bystander_does_not_wait);
}

/// The stall timeout is longer than a client of these tests waits for an answer, so a publisher that waited would fail.
const NO_STALL: &str = "limits: { stall_ms: 600000 }";

fn a_stalled_subscriber_holds_up_none_that_keeps_up(brokers: &Brokers) {
    const COUNT: u16 = 3_000;
    // At QoS 2, the messages of a persistent session take another way.
    for (qos, kept, group) in [(1, false, ""), (2, false, ""), (1, true, ""), (1, false, "$share/group/")] {
        let topic = format!("behind {qos} {kept} {}", group.len());
        let mut phone = connected(brokers.address(0), &one_at_a_time(&format!("phone {topic}")));
        let connect = if kept { Connect::kept(V5, &topic) } else { Connect::clean(V5, &topic) };
        let mut healthy = connected(brokers.address(1), &connect);
        for subscriber in [&mut phone, &mut healthy] {
            assert_eq!(subscriber.subscribe(&format!("{group}{topic}"), 1), 1);
        }
        let mut gateway = connected(brokers.address(2), &Connect::kept(V5, &format!("gateway {topic}")));
        std::thread::scope(|scope| {
            scope.spawn(|| publish_numbered(&mut gateway, qos, &topic, (COUNT, 8), &AtomicUsize::new(0)));
            // A member gets more than half only if the other has lost its turns.
            let count = if group.is_empty() { COUNT } else { COUNT / 3 * 2 };
            (0..count).for_each(|_| drop(take(&mut healthy)));
        });
        // What the phone leaves would be dropped if the group had no member any more.
        if !group.is_empty() {
            drop(phone);
            (0..COUNT / 3).for_each(|_| drop(take(&mut healthy)));
        }
    }
    assert_eq!(brokers.counted("mqtt_broker_messages_dropped_total"), 0);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_stalled_subscriber_holds_up_none_that_keeps_up_on_three_nodes() {
    undisturbed(3, NO_STALL, a_stalled_subscriber_holds_up_none_that_keeps_up);
}

fn a_stalled_persistent_member_loses_its_turns(brokers: &Brokers) {
    const IN_A_ROW: usize = 20;
    let mut members = [0, 1].map(|at| connected(brokers.address(at), &Connect::kept(V5, &format!("member {at}"))));
    members.iter_mut().for_each(|member| assert_eq!(member.subscribe("$share/group/turns", 1), 1));
    let [_stalled, mut healthy] = members;
    let mut publisher = connected(brokers.address(2), &Connect::clean(V5, "publisher"));
    let (deadline, mut last, mut in_a_row) = (std::time::Instant::now() + PATIENCE, 0, 0);
    for first in (1_usize..).step_by(2) {
        assert!(std::time::Instant::now() < deadline, "the stalled member keeps its turns");
        (first..first + 2).for_each(|number| publisher.publishes(2, "turns", &[], &number.to_string()));
        let number: usize = take(&mut healthy).parse().unwrap();
        (last, in_a_row) = (number, if number == last + 1 { in_a_row + 1 } else { 0 });
        if in_a_row == IN_A_ROW {
            return;
        }
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_stalled_persistent_member_loses_its_turns_on_three_nodes() {
    undisturbed(3, "", a_stalled_persistent_member_loses_its_turns);
}

#[test]
#[ignore = "e2e/test processes"]
fn members_that_are_busy_with_a_job_keep_their_turns() {
    const JOB: Duration = Duration::from_secs(3);
    let (_broker, address) = start("");
    let mut members = [0, 1, 2, 3].map(|at| connected(address, &Connect::kept(V5, &format!("member {at}"))));
    members.iter_mut().for_each(|member| assert_eq!(member.subscribe("$share/group/jobs", 1), 1));
    let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
    (0..3).for_each(|_| publisher.publishes(2, "jobs", &[], "first"));
    std::thread::sleep(JOB);
    publisher.send(&burst(V5, 0x32, "jobs", 1..=40));
    for member in &mut members {
        let jobs = std::iter::repeat_with(|| member.message()).filter(|job| job.payload != b"first");
        assert_eq!(jobs.take(10).count(), 10);
    }
}

/// The edge has subscribed to its own messages, as a bridge in both directions does.
fn onlookers_do_not_end_the_protection(brokers: &Brokers) {
    const COUNT: u16 = 3_000;
    const NO_LOCAL: u8 = 4;
    let mut reader = connected(brokers.address(0), &one_at_a_time("reader"));
    assert_eq!(reader.subscribe("watched", 1), 1);
    let _dashboards = [(0, "#"), (1, "watched"), (2, "$share/group/#")].map(|(at, filter)| {
        let mut dashboard = connected(brokers.address(at), &Connect::clean(V5, filter));
        assert_eq!(dashboard.subscribe(filter, 0), 0);
        dashboard
    });
    let mut edge = connected(brokers.address(2), &Connect::kept(V5, "edge"));
    assert_eq!(edge.subscribe("+", 1 | NO_LOCAL), 1);
    let done = &AtomicUsize::new(0);
    std::thread::scope(|scope| {
        scope.spawn(|| publish_numbered(&mut edge, 1, "watched", (COUNT, 8), done));
        assert_eq!(brokers.client_in_finding("slow_subscriber"), "reader");
        assert!(done.load(Ordering::Relaxed) < COUNT.into(), "the publisher has not waited");
        (1..=COUNT).for_each(|number| assert_eq!(take(&mut reader).parse(), Ok(number)));
    });
}

#[test]
#[ignore = "e2e/test processes"]
fn onlookers_do_not_end_the_protection_of_a_slow_reader_on_three_nodes() {
    undisturbed(3, NO_STALL, onlookers_do_not_end_the_protection);
}

/// One subscriber pauses until health names it, and the other until then too, or not at all.
fn the_publisher_waits(brokers: &Brokers, both_pause: bool) {
    const COUNT: u16 = 3_000;
    let mut subscribers = [0, 1].map(|at| connected(brokers.address(at), &one_at_a_time(&format!("reader {at}"))));
    subscribers.iter_mut().for_each(|subscriber| assert_eq!(subscriber.subscribe("waits", 1), 1));
    let mut publisher = connected(brokers.address(2), &Connect::clean(V5, "publisher"));
    let done = &AtomicUsize::new(0);
    std::thread::scope(|scope| {
        scope.spawn(|| publish_numbered(&mut publisher, 1, "waits", (COUNT, 8), done));
        let mut reading = subscribers.iter_mut().map(|subscriber| {
            scope.spawn(move || (1..=COUNT).for_each(|number| assert_eq!(take(subscriber).parse(), Ok(number))));
        });
        if !both_pause {
            reading.next();
        }
        assert!(brokers.client_in_finding("slow_subscriber").starts_with("reader"));
        assert!(done.load(Ordering::Relaxed) < COUNT.into(), "the publisher has not waited");
        reading.for_each(drop);
    });
}

#[test]
#[ignore = "e2e/test processes"]
fn a_publisher_waits_for_subscribers_that_all_pause_on_three_nodes() {
    undisturbed(3, NO_STALL, |brokers| the_publisher_waits(brokers, true));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_setting_has_a_publisher_wait_for_one_of_two_subscribers() {
    let configuration = NO_STALL.replace(" }", ", wait_for_slow_subscribers: true }");
    undisturbed(1, &configuration, |brokers| the_publisher_waits(brokers, false));
}

/// Connects without a [`Client`], which reads whole packets, and subscribes at QoS 1.
fn raw_subscriber(address: SocketAddr, client_id: &str, topic: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    for packet in [Connect::clean(V3, client_id).bytes(), subscribe(V3, 1, &[], &[(topic, 1)])] {
        stream.write_all(&packet).unwrap();
        assert!(stream.read(&mut [0; 5]).unwrap() >= 4);
    }
    stream
}

/// One such message takes it longer than `congestion_ms`, and so does a third of its socket's buffer.
#[test]
#[ignore = "e2e/test processes"]
fn a_reader_on_a_slow_line_makes_progress_by_its_bytes() {
    let (broker, address) = start("limits: { congestion_ms: 1000 }");
    let mut reader = raw_subscriber(address, "raw", "large");
    let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
    let large: Vec<u8> = (1..=7).flat_map(|id| publish(V5, 0x32, "large", id, &[], vec![0; 1_000_000])).collect();
    publisher.send(&large);
    let mut piece = vec![0; 32 << 10];
    for _ in 0..60 {
        reader.read_exact(&mut piece).unwrap();
        std::thread::sleep(Duration::from_millis(50));
    }
    assert_eq!(counted(&broker, "mqtt_broker_disconnected_slow_client_total"), 0);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_stuck_subscriber_with_a_full_socket_is_told_its_loss_when_it_reads_again() {
    let (broker, address) = start("limits: { linger_ms: 100, stall_ms: 1000 }");
    let mut stuck = connected(address, &Connect::clean(V5, "stuck"));
    assert_eq!(stuck.subscribe("large", 1), 1);
    let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
    let large = "x".repeat(100_000);
    while counted(&broker, "mqtt_broker_disconnected_slow_client_total") == 0 {
        let id = publisher.publish(1, "large", &large);
        publisher.answered(PUBACK, id);
    }
    // Ten times `linger_ms`.
    std::thread::sleep(Duration::from_secs(1));
    let last = std::iter::from_fn(|| stuck.receive()).last().unwrap();
    assert_eq!((last.first, last.body[0]), (0xe0, 0x97));
}

/// Bytes that the kernel holds for the clients of a listener on IPv4.
fn send_buffer_bytes(address: SocketAddr) -> u64 {
    let (sockets, port) = (std::fs::read_to_string("/proc/net/tcp").unwrap(), format!(":{:04X}", address.port()));
    let sockets = sockets.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let own = sockets.filter(|fields| fields[1].ends_with(&port));
    own.map(|fields| u64::from_str_radix(&fields[4][..8], 16).unwrap()).sum()
}

#[test]
#[ignore = "e2e/test processes"]
fn the_send_buffers_of_subscribers_that_do_not_read_are_limited_and_counted() {
    const LIMIT: u64 = 200 << 20;
    let (broker, address) = start(&format!("limits: {{ memory_bytes: {LIMIT}, congestion_ms: 1 }}"));
    let stopped: Vec<TcpStream> = (0..40).map(|number| raw_subscriber(address, &number.to_string(), "much")).collect();
    let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
    let payload = "x".repeat(16_000);
    (0..300).for_each(|_| publisher.publishes(0, "much", &[], &payload));
    let buffered = send_buffer_bytes(address);
    assert!((LIMIT / 20..LIMIT / 5).contains(&buffered), "{} MiB in send buffers", buffered >> 20);
    let beside_heap = || {
        let status = std::fs::read_to_string(format!("/proc/{}/status", broker.process_id())).unwrap();
        let heap = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
        let heap: u64 = heap.trim().strip_suffix(" kB").unwrap().parse().unwrap();
        counted(&broker, "mqtt_broker_memory_bytes").saturating_sub(heap << 10)
    };
    broker.until("the buffers are counted", || beside_heap() > buffered / 4 * 3);
    drop(stopped);
    broker.until("they are no longer counted", || beside_heap() < buffered / 4);
}

/// The subscribers are sent a megabyte in one turn of their worker, as many small messages or as one.
#[test]
#[ignore = "e2e/test processes"]
fn a_burst_leaves_the_send_buffers_within_their_budget() {
    const LIMIT: u64 = 200 << 20;
    const SUBSCRIBERS: u64 = 40;
    for (count, bytes) in [(1_000, 1_000), (1, 1_000_000)] {
        let (broker, address) = start(&format!("limits: {{ memory_bytes: {LIMIT}, congestion_ms: 1 }}"));
        let _stopped: Vec<TcpStream> =
            (0..SUBSCRIBERS).map(|number| raw_subscriber(address, &number.to_string(), "much")).collect();
        let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
        for _ in 0..4 {
            publisher.send(&publish(V5, 0x30, "much", 0, &[], vec![0; bytes]).repeat(count));
            publisher.publishes(0, "nobody", &[], "");
        }
        let mut buffered = 0;
        broker.until("the buffers have stopped growing", || {
            let before = std::mem::replace(&mut buffered, send_buffer_bytes(address));
            before == buffered && buffered > LIMIT / 20
        });
        // A socket may take one sample interval unmeasured, and one segment beyond its limit.
        let budget = LIMIT / 10 + SUBSCRIBERS * (192 << 10);
        assert!(buffered < budget, "{} MiB in send buffers after messages of {bytes} bytes", buffered >> 20);
    }
}
