//! The window, and the result of each message.

use mqtt_test_support::wire::*;

use super::*;
use crate::limits::PUBLISH_ID_MAX;
use crate::{PublishError, Reason, ReasonCode};

const MAXIMUM_QOS: u8 = 0x24;
const RETAIN_AVAILABLE: u8 = 0x25;

#[tokio::test(start_paused = true)]
async fn no_more_than_the_receive_maximum_is_in_flight_and_each_message_has_its_own_result() {
    let (mut connection, mut peer) = connected(Options::default(), &two(RECEIVE_MAXIMUM, 2)).await;
    for (token, payload) in (10..).zip(["a", "b", "c"]) {
        connection.publish(message(payload, QoS::AtLeastOnce), token).unwrap();
    }
    quiet(connection.next()).await;
    assert_eq!(
        peer.written().await,
        [publish(V5, 0x32, "t", 1, &[], "a"), publish(V5, 0x32, "t", 2, &[], "b")].concat()
    );

    peer.send(&answer_with(PUBACK, 2, 0x97)).await;
    let refused = PublishError::Refused(Reason::new(ReasonCode::QUOTA_EXCEEDED, ""));
    assert_eq!(connection.next().await.unwrap(), Event::Published(11, Err(refused)));
    quiet(connection.next()).await;
    assert_eq!(peer.written().await, publish(V5, 0x32, "t", 3, &[], "c"));

    peer.send(&[answer_with(PUBACK, 3, 0x10), answer(PUBACK, 1), answer(PUBACK, 1)].concat()).await;
    assert_eq!(connection.next().await.unwrap(), Event::Published(12, Ok(ReasonCode::NO_MATCHING_SUBSCRIBERS)));
    assert_eq!(connection.next().await.unwrap(), Event::Published(10, Ok(ReasonCode::SUCCESS)));
    assert!(matches!(connection.next().await, Err(Error::Protocol(_))));
}

#[tokio::test(start_paused = true)]
async fn a_message_of_qos_2_is_in_flight_until_its_pubcomp_or_its_refusal() {
    let (mut connection, mut peer) = connected(Options::default(), &two(RECEIVE_MAXIMUM, 1)).await;
    (1..=3).for_each(|token| connection.publish(message("a", QoS::ExactlyOnce), token).unwrap());
    peer.send(&answer(PUBREC, 1)).await;
    assert_eq!(connection.next().await.unwrap(), Event::Published(1, Ok(ReasonCode::SUCCESS)));
    quiet(connection.next()).await;
    assert_eq!(peer.written().await, [publish(V5, 0x34, "t", 1, &[], "a"), answer(PUBREL, 1)].concat());

    peer.send(&answer(PUBCOMP, 1)).await;
    assert_eq!(connection.next().await.unwrap(), Event::Completed);
    quiet(connection.next()).await;
    peer.send(&answer_with(PUBREC, 2, 0x87)).await;
    assert!(matches!(connection.next().await, Ok(Event::Published(2, Err(_)))));
    quiet(connection.next()).await;
    assert_eq!(peer.written().await, [2, 3].map(|id| publish(V5, 0x34, "t", id, &[], "a")).concat());
}

#[tokio::test(start_paused = true)]
async fn the_window_is_bounded_in_messages_and_in_bytes() {
    for options in [Options { window: 2, ..Options::default() }, Options { window_bytes: 4, ..Options::default() }] {
        let (mut connection, mut peer) = connected(options, &[]).await;
        (1..=2).for_each(|token| connection.publish(message("a", QoS::AtLeastOnce), token).unwrap());
        assert!(matches!(connection.publish(message("a", QoS::AtMostOnce), 3), Err(Error::Full)));
        peer.send(&answer(PUBACK, 1)).await;
        connection.next().await.unwrap();
        assert!(connection.has_room());
    }
}

#[tokio::test(start_paused = true)]
async fn what_would_end_the_connection_is_refused_without_being_sent() {
    let limits = [four(PACKET_MAXIMUM, 10), byte(MAXIMUM_QOS, 1), byte(RETAIN_AVAILABLE, 0)].concat();
    let (mut connection, mut peer) = connected(Options::default(), &limits).await;
    let cases = [
        (message("12345", QoS::AtMostOnce), ReasonCode::PACKET_TOO_LARGE),
        (message("", QoS::ExactlyOnce), ReasonCode::QOS_NOT_SUPPORTED),
        (Message { retain: true, ..message("", QoS::AtLeastOnce) }, ReasonCode::RETAIN_NOT_SUPPORTED),
        (Message::new("#", "", QoS::AtLeastOnce), ReasonCode::TOPIC_NAME_INVALID),
    ];
    for (message, code) in cases {
        connection.publish(message, 1).unwrap();
        let event = connection.next().await.unwrap();
        assert!(
            matches!(event, Event::Published(1, Err(PublishError::Refused(reason))) if reason.code == code),
            "{code}"
        );
    }
    connection.publish(message("1234", QoS::AtMostOnce), 2).unwrap();
    assert_eq!(connection.next().await.unwrap(), Event::Published(2, Ok(ReasonCode::SUCCESS)));
    assert_eq!(peer.written().await, publish(V5, 0x30, "t", 0, &[], "1234"));
}

#[tokio::test(start_paused = true)]
async fn a_packet_id_is_not_used_again_while_its_message_is_in_flight() {
    let (mut connection, mut peer) = connected(Options::default(), &[]).await;
    let broker = async {
        peer.expect(&publish(V5, 0x32, "t", 1, &[], "")).await;
        for id in (2..=PUBLISH_ID_MAX).chain([2]) {
            peer.expect(&publish(V5, 0x32, "t", id, &[], "")).await;
            peer.send(&answer(PUBACK, id)).await;
        }
    };
    let client = async {
        connection.publish(message("", QoS::AtLeastOnce), 0).unwrap();
        for token in 1..=u32::from(PUBLISH_ID_MAX) {
            connection.publish(message("", QoS::AtLeastOnce), token).unwrap();
            assert_eq!(connection.next().await.unwrap(), Event::Published(token, Ok(ReasonCode::SUCCESS)));
        }
    };
    tokio::join!(broker, client);
}

#[tokio::test(start_paused = true)]
async fn large_messages_cross_although_the_broker_writes_before_it_reads_and_every_call_is_cancelled() {
    let (mut connection, mut peer) = connected(Options::default(), &[]).await;
    let payload: Vec<u8> = (0..=250).cycle().take(300 << 10).collect();
    let sent = Message { properties: user("k", "v").into(), ..Message::new("t", payload.clone(), QoS::AtLeastOnce) };
    connection.publish(sent.clone(), 1).unwrap();
    let bytes = publish(V5, 0x32, "t", 1, &user("k", "v"), payload);
    let broker = tokio::spawn(async move {
        peer.send(&bytes).await;
        peer.expect(&bytes).await;
        peer.send(&answer(PUBACK, 1)).await;
        peer
    });
    let mut events = Vec::new();
    for _ in 0..1000 {
        tokio::select! {
            biased;
            event = connection.next() => events.push(event.unwrap()),
            () = std::future::ready(()) => tokio::task::yield_now().await,
        }
    }
    assert!(matches!(&events[..], [Event::Message(message, _), Event::Published(1, Ok(_))] if *message == sent));
    broker.await.unwrap();
}
