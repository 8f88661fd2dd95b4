//! Subscriptions, and the acknowledgements that the caller gives.

use mqtt_test_support::wire::*;

use super::*;
use crate::limits::{CONTROL_BYTES_MAX, REQUESTS_MAX};
use crate::{ReasonCode, Subscription, Version};

#[tokio::test(start_paused = true)]
async fn acknowledgements_wait_for_the_caller_and_keep_the_order_of_arrival() {
    let (mut connection, mut peer) = connected(Options::default(), &[]).await;
    peer.send(&[publish(V5, 0x32, "t", 7, &[], "a"), publish(V5, 0x34, "t", 3, &[], "b")].concat()).await;
    let (first, second) = (receipt_of(connection.next().await, "a"), receipt_of(connection.next().await, "b"));
    connection.acknowledge(second, ReasonCode::SUCCESS);
    quiet(connection.next()).await;
    assert!(peer.written().await.is_empty());
    connection.acknowledge(first, ReasonCode::PAYLOAD_FORMAT_INVALID);
    quiet(connection.next()).await;
    assert_eq!(peer.written().await, [answer_with(PUBACK, 7, 0x99), answer(PUBREC, 3)].concat());
}

#[tokio::test(start_paused = true)]
async fn a_packet_id_of_qos_2_names_a_new_message_only_after_its_release_or_its_refusal() {
    let (mut connection, mut peer) = connected(Options::default(), &[]).await;
    peer.send(&publish(V5, 0x34, "t", 1, &[], "a")).await;
    let receipt = receipt_of(connection.next().await, "a");
    connection.acknowledge(receipt, ReasonCode::SUCCESS);
    peer.send(&[publish(V5, 0x3c, "t", 1, &[], "a"), answer(PUBREL, 1), answer(PUBREL, 1)].concat()).await;
    for payload in ["b", "c"] {
        peer.send(&publish(V5, 0x34, "t", 1, &[], payload)).await;
        let receipt = receipt_of(connection.next().await, payload);
        connection.acknowledge(receipt, ReasonCode::UNSPECIFIED_ERROR);
    }
    quiet(connection.next()).await;
    let ends = [answer(PUBCOMP, 1), answer_with(PUBCOMP, 1, 0x92)].concat();
    assert_eq!(
        peer.written().await,
        [answer(PUBREC, 1).repeat(2), ends, answer_with(PUBREC, 1, 0x80).repeat(2)].concat()
    );
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_exceeds_a_limit_of_the_client_is_told_so() {
    let options = Options { receive_maximum: 1, packet_bytes_max: 20, ..Options::default() };
    for (taken, payload, code) in [(u16::MAX, "b", 0x93), (1, "more than twenty bytes", 0x95)] {
        let (mut connection, mut peer) = connected(options.clone(), &[]).await;
        for packet_id in 1..=taken {
            peer.send(&publish(V5, 0x32, "t", packet_id, &[], "a")).await;
            let _unacknowledged = receipt_of(connection.next().await, "a");
        }
        peer.send(&publish(V5, 0x32, "t", 2, &[], payload)).await;
        assert!(matches!(connection.next().await, Err(Error::Protocol(_))));
        assert_eq!(peer.written().await, packet(0xe0, &[code]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_message_that_is_too_large_or_invalid_can_be_skipped() {
    let options = Options { packet_bytes_max: 100, reports_unreadable: true, ..Options::default() };
    let (mut connection, mut peer) = connected(options, &[]).await;
    let large = publish(V5, 0x33, "large", 5, &[], vec![0x30; 10 * PIPE_BYTES]);
    let all = [large.clone(), publish(V5, 0x30, "a/+", 0, &[], ""), publish(V5, 0x30, "t", 0, &[], "a")].concat();
    let client = async {
        let Ok(Event::Unreadable(message, receipt)) = connection.next().await else { panic!() };
        assert_eq!((&*message.topic, message.retain, message.packet_bytes), ("large", true, large.len()));
        assert!(connection.is_within_retained_message());
        connection.acknowledge(receipt, ReasonCode::SUCCESS);
        let Ok(Event::Unreadable(message, _)) = connection.next().await else { panic!() };
        assert_eq!((&*message.topic, message.error.reason), ("a/+", ReasonCode::TOPIC_NAME_INVALID));
        let _ = receipt_of(connection.next().await, "a");
    };
    tokio::join!(peer.send(&all), client);
    assert_eq!(peer.written().await, answer(PUBACK, 5));
}

#[tokio::test(start_paused = true)]
async fn a_subscription_has_the_options_of_its_version_and_a_refusal_names_its_filter() {
    let mut wanted = [Subscription::new("a", QoS::ExactlyOnce), Subscription::new("b", QoS::AtMostOnce)];
    wanted[0].options.no_local = true;
    let (mut connection, mut peer) = connected(Options::default(), &[]).await;
    let id = connection.subscribe(&wanted).unwrap();
    peer.send(&packet(0x90, &[&id.to_be_bytes()[..], &[0, 1, 0x87]].concat())).await;
    let Ok(Event::Subscribed { granted: Err(refused), .. }) = connection.next().await else { panic!() };
    assert_eq!(refused.to_string(), "subscribing to b: refused: 0x87 Not authorized");
    assert_eq!(peer.written().await, subscribe(V5, id, &[], &[("a", 6), ("b", 0)]));

    let (connection, mut peer) =
        open(Options { version: Version::V3_1_1, ..Options::default() }, &[0x20, 2, 0, 0]).await;
    let (mut connection, _connect) = (connection.unwrap(), peer.written().await);
    let id = connection.subscribe(&wanted).unwrap();
    peer.send(&packet(0x90, &[&id.to_be_bytes()[..], &[1, 0]].concat())).await;
    let granted = Ok(vec![QoS::AtLeastOnce, QoS::AtMostOnce]);
    assert_eq!(
        connection.next().await.unwrap(),
        Event::Subscribed { packet_id: id, granted, properties: Default::default() }
    );
    assert_eq!(peer.written().await, subscribe(V3, id, &[], &[("a", 2), ("b", 0)]));
}

#[tokio::test(start_paused = true)]
async fn requests_without_an_answer_are_bounded() {
    let (mut connection, mut peer) = connected(Options::default(), &[]).await;
    (0..REQUESTS_MAX).for_each(|_| connection.unsubscribe(&["a"]).unwrap());
    assert!(matches!(connection.unsubscribe(&["a"]), Err(Error::Full)));
    peer.send(&packet(0xb0, &[0xff, 0xff, 0, 0])).await;
    quiet(connection.next()).await;
    connection.unsubscribe(&["a"]).unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_never_reads_its_answers_is_no_longer_read() {
    let (mut connection, mut peer) = connected(Options::default(), &[]).await;
    let releases = answer(PUBREL, 1).repeat(CONTROL_BYTES_MAX / 2);
    tokio::select! {
        () = peer.send(&releases) => panic!("all of them were read"),
        result = connection.next() => assert!(matches!(result, Err(Error::Silent(_)))),
    }
}
