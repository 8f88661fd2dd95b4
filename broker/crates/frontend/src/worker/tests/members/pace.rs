//! The window and the credit of a member whose group has no `prefetch`.

use mqtt_shard::message_queue::LeaseKind;
use tokio::time::{Instant, sleep};

use super::*;

fn lease_all(node: &Node, membership: Membership, kind: LeaseKind, numbers: impl Iterator<Item = u64>) {
    let recipient = LeaseAddress { membership, ack_timeout_seconds: TIMEOUT_SECONDS }.text_of(kind);
    let paced = |number| lease_with(membership, 0, number, |fields| fields.recipient = Some(recipient.clone()));
    node.commands(0, numbers.map(paced).collect());
}

/// A member with so many leases, and the packet ids of the four that it gets at first.
async fn paced_member(node: &Node, kind: LeaseKind, leases: u64) -> (Client, Membership, Vec<u16>) {
    let (mut client, membership) = member(node, receive_maximum(1000)).await;
    lease_all(node, membership, kind, 1..=leases);
    let packet_ids = expect_leases(&mut client, 1..=4).await;
    (client, membership, packet_ids)
}

async fn expect_leases(client: &mut Client, numbers: impl Iterator<Item = u64>) -> Vec<u16> {
    let mut packet_ids = Vec::new();
    for number in numbers {
        packet_ids.push(expect_lease(client, number).await);
    }
    packet_ids
}

#[test]
fn a_slow_member_gets_fewer_messages_and_may_acknowledge_two_together() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, membership, packet_ids) = paced_member(&node, LeaseKind::Paced, 4).await;
        sleep(Duration::from_secs(3)).await;
        client.send(puback(packet_ids[0])).await;
        assert_eq!(commands(&node).await, [MemberCommand::Credit(2), settle(1, Verdict::Done)]);
        lease_all(&node, membership, LeaseKind::Paced, 5..=40);
        for together in [&packet_ids[1..2], &packet_ids[2..]] {
            sleep(Duration::from_secs(3 * together.len() as u64)).await;
            client.expect_nothing().await;
            for packet_id in together {
                client.send(puback(*packet_id)).await;
            }
        }
        expect_leases(&mut client, 5..=6).await;
        client.expect_nothing().await;
    });
}

#[test]
fn a_member_that_acknowledges_out_of_order_gets_a_wide_window() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, _, packet_ids) = paced_member(&node, LeaseKind::Paced, 40).await;
        client.send(puback(packet_ids[1])).await;
        assert_eq!(commands(&node).await, [MemberCommand::Credit(128), settle(2, Verdict::Done)]);
        expect_leases(&mut client, 5..=40).await;
    });
}

#[test]
fn a_silent_member_gets_a_batch_before_its_timeout_and_the_whole_timeout_for_it_in_a_retry() {
    run_test(async {
        let node = node_with_queue().await;
        for (kind, seconds) in [(LeaseKind::Paced, 5), (LeaseKind::PacedRetry, 9)] {
            let ((mut client, membership, _), begun) = (paced_member(&node, kind, 4).await, Instant::now());
            sleep(Duration::from_millis(3_500)).await;
            assert_eq!(commands(&node).await, []);
            sleep(Duration::from_millis(500)).await;
            assert_eq!(commands(&node).await, [MemberCommand::Credit(128)]);
            lease_all(&node, membership, kind, 5..=40);
            expect_leases(&mut client, 5..=40).await;
            sleep(Duration::from_millis(500)).await;
            client.expect_disconnect(0x83).await;
            assert_eq!(begun.elapsed().as_secs_f64().round(), f64::from(seconds));
        }
    });
}

#[test]
fn a_stalled_member_returns_its_unsent_leases_and_those_in_transit() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, old, packet_ids) = paced_member(&node, LeaseKind::Paced, 8).await;
        let new = Membership { number: old.number + 1, ..old };
        sleep(Duration::from_millis(700)).await;
        let suspend = MemberCommand::Suspend { successor: new.number, sent: vec![1, 2, 3, 4] };
        assert_eq!(take_reports(&node).await, [(0, old, suspend)]);
        client.send(puback(packet_ids[0])).await;
        assert_eq!(take_reports(&node).await, [(0, new, MemberCommand::Credit(4)), (0, new, settle(1, Verdict::Done))]);
        lease_all(&node, old, LeaseKind::Paced, 9..=9);
        lease_all(&node, new, LeaseKind::Paced, 10..=10);
        expect_lease(&mut client, 10).await;
    });
}
