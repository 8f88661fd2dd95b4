//! The window and the credit of a member whose group has no `prefetch`.

use mqtt_shard::message_queue::LeaseKind;
use tokio::time::{Instant, sleep};

use super::*;

/// A member with 40 leases, and the packet ids of the four that it gets at first.
async fn paced_member(node: &Node, kind: LeaseKind) -> (Client, Vec<u16>) {
    let (mut client, membership) = member(node, receive_maximum(1000)).await;
    let recipient = LeaseAddress { membership, ack_timeout_seconds: TIMEOUT_SECONDS }.text_of(kind);
    let paced = |number| lease_with(membership, 0, number, |fields| fields.recipient = Some(recipient.clone()));
    node.commands(0, (1..=40).map(paced).collect());
    let packet_ids = expect_leases(&mut client, 1..=4).await;
    (client, packet_ids)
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
        let (mut client, packet_ids) = paced_member(&node, LeaseKind::Paced).await;
        for together in [&packet_ids[..1], &packet_ids[1..2], &packet_ids[2..]] {
            sleep(Duration::from_secs(3 * together.len() as u64)).await;
            client.expect_nothing().await;
            for packet_id in together {
                client.send(puback(*packet_id)).await;
            }
        }
        expect_leases(&mut client, 5..=6).await;
        client.expect_nothing().await;
        assert_eq!(commands(&node).await[..2], [MemberCommand::Credit(2), settle(1, Verdict::Done)]);
    });
}

#[test]
fn a_member_that_acknowledges_out_of_order_gets_a_wide_window() {
    run_test(async {
        let node = node_with_queue().await;
        let (mut client, packet_ids) = paced_member(&node, LeaseKind::Paced).await;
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
            let ((mut client, _), begun) = (paced_member(&node, kind).await, Instant::now());
            expect_leases(&mut client, 5..=40).await;
            assert_eq!(begun.elapsed().as_secs_f64().round(), 4.0);
            assert_eq!(commands(&node).await, [MemberCommand::Credit(128)]);
            sleep(Duration::from_millis(500)).await;
            client.expect_disconnect(0x83).await;
            assert_eq!(begun.elapsed().as_secs_f64().round(), f64::from(seconds));
        }
    });
}
