//! Without a lease, acknowledgements are held back (K3).

use mqtt_model::message::QoS;
use mqtt_model::protocol::{Packet, Version};
use mqtt_shard::Evicted;
use mqtt_shard::bus::ToWorker;

use super::exactly_once::connect_persistent;
use super::fixture::*;

/// A client whose PUBLISH has reached a node that has lost its lease.
async fn withheld(node: &Node) -> Client {
    let mut client = node.connect(0, Version::V5, "publisher").await;
    node.clock.hold_lease_until(node.clock.steady_ms());
    client.publish(QoS::AtLeastOnce, 7, "nobody/wants/it", "x").await;
    tokio::time::sleep(std::time::Duration::from_millis(300)).await;
    client
}

#[test]
fn what_was_acknowledged_leaves_when_the_same_incarnation_has_its_lease_again() {
    run_test(async {
        let node = Node::start(1);
        let mut client = withheld(&node).await;
        assert!(client.is_silent().await);
        node.clock.hold_lease_until(u64::MAX);
        client.expect(puback_with(7, 0x10)).await;
        client.publish(QoS::AtLeastOnce, 8, "nobody/wants/it", "x").await;
        client.expect(puback_with(8, 0x10)).await;
    });
}

#[test]
fn what_was_acknowledged_goes_with_the_incarnation_that_is_over() {
    run_test(async {
        let node = Node::start(1);
        let mut client = withheld(&node).await;
        // The next incarnation has its lease before the worker learns of the end of this one.
        node.clock.fence();
        node.clock.hold_lease_until(u64::MAX);
        assert!(client.is_silent().await);
        node.command(0, ToWorker::Fenced);
        client.expect_disconnect(0x9c).await;
        let mut again = node.connect(0, Version::V5, "publisher").await;
        again.publish(QoS::AtLeastOnce, 8, "nobody/wants/it", "x").await;
        again.expect(puback_with(8, 0x10)).await;
    });
}

#[test]
fn a_client_is_not_kept_waiting_for_a_lease() {
    run_test(async {
        let node = Node::start(1);
        let start = tokio::time::Instant::now();
        let mut client = withheld(&node).await;
        client.expect_disconnect(0x9c).await;
        assert!(start.elapsed() < std::time::Duration::from_secs(3));
    });
}

#[test]
fn an_acknowledgement_does_not_leave_because_its_client_goes() {
    run_test(async {
        let node = Node::start(1);
        let mut client = node.connect(0, Version::V5, "publisher").await;
        node.clock.hold_lease_until(0);
        let mut bytes = Vec::new();
        publish(QoS::AtLeastOnce, 7, "nobody/wants/it", "x").encode(Version::V5, &mut bytes);
        bytes.extend([0xe0, 0]);
        client.send_bytes(&bytes).await;
        client.expect_disconnect(0x9c).await;
    });
}

#[test]
fn neither_connack_nor_suback_leaves_without_a_lease() {
    run_test(async {
        let node = Node::start(1);
        let mut subscriber = node.connect(0, Version::V5, "subscriber").await;
        node.clock.hold_lease_until(0);
        let mut client = node.open(0).await;
        client.connect_with(Version::V5, "client", true, &Default::default()).await;
        // SUBSCRIBE with packet id 9 to `a` at QoS 1.
        subscriber.send_bytes(&[0x82, 7, 0, 9, 0, 0, 1, b'a', 1]).await;
        assert!(client.is_silent().await && subscriber.is_silent().await);
        node.clock.hold_lease_until(u64::MAX);
        assert_eq!(client.receive().await[3], 0);
        assert_eq!(subscriber.receive().await[0], 0x90);
    });
}

#[test]
fn a_client_whose_connack_was_held_back_is_refused_by_connack() {
    run_test(async {
        let node = Node::start(1);
        node.clock.hold_lease_until(0);
        for version in [Version::V5, Version::V3_1_1] {
            let mut client = node.open(0).await;
            client.connect_with(version, "client", true, &Default::default()).await;
            let connack = client.receive().await;
            let refused = if version == Version::V5 { 0x88 } else { 3 };
            assert_eq!((connack[0], connack[3]), (0x20, refused), "{connack:02x?}");
            client.expect_end().await;
        }
    });
}

#[test]
fn refusals_need_no_lease() {
    run_test(async {
        let node = Node::start(1);
        node.clock.hold_lease_until(0);
        node.command(0, ToWorker::Serving(false));
        let mut client = node.open(0).await;
        client.connect_with(Version::V5, "client", true, &Default::default()).await;
        let connack = client.receive().await;
        assert_eq!((connack[0], connack[3]), (0x20, 0x88));
        client.expect_end().await;
    });
}

/// Keep alive is measured by what was read: a worker that was suspended reads before it checks.
#[test]
fn a_worker_that_stood_still_reads_before_it_judges_keep_alive() {
    run_test(async {
        let node = Node::start(1);
        let mut client = node.open(0).await;
        // CONNECT of 5.0 with a keep alive of 1 s.
        client.version = Version::V5;
        client.send_bytes(b"\x10\x10\x00\x04MQTT\x05\x02\x00\x01\x00\x00\x03abc").await;
        client.receive().await;
        client.send(Packet::PingReq).await;
        // The runtime and all its tasks continue an hour later.
        tokio::time::advance(std::time::Duration::from_secs(3600)).await;
        client.expect(Packet::PingResp).await;
    });
}

#[test]
fn k6_a_publish_waits_for_the_routes_as_well_as_for_the_lease() {
    run_test(async {
        let node = Node::start(1);
        let mut client = withheld(&node).await;
        node.command(0, ToWorker::Serving(false));
        assert!(client.is_silent().await);
        node.clock.hold_lease_until(u64::MAX);
        assert!(client.is_silent().await);
        node.command(0, ToWorker::Serving(true));
        client.expect(puback_with(7, 0x10)).await;
    });
}

#[test]
fn k4_a_revoked_connection_gets_nothing_more_and_the_others_go_on() {
    run_test(async {
        let node = Node::start(1);
        let (mut revoked, connection, _) = connect_persistent(&node).await;
        let mut other = withheld(&node).await;
        revoked.send(Packet::PingReq).await;
        // The lease is back before the worker hears what was revoked.
        node.clock.fence();
        node.clock.hold_lease_until(u64::MAX);
        assert!(revoked.is_silent().await);
        node.command(0, ToWorker::Revoked(vec![(connection, Evicted::TakenOver)]));
        revoked.expect_disconnect(0x8e).await;
        other.expect(puback_with(7, 0x10)).await;
    });
}
