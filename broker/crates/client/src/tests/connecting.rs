//! The beginning and the end of a connection, and its keep-alive.

use std::io;

use mqtt_test_support::wire::*;
use tokio::time::{Instant, sleep};

use super::*;
use crate::{Address, InvalidAddress, ReasonCode, Version};

const SERVER_KEEP_ALIVE: u8 = 0x13;

#[tokio::test(start_paused = true)]
async fn connect_says_what_the_options_and_the_credentials_say() {
    let password = Some(b"secret".to_vec());
    let options = Options { client_id: "c".into(), receive_maximum: 7, packet_bytes_max: 99, ..Options::default() };
    let kept = Connect { keep_alive: 60, ..Connect::clean(V5, "c").with(&two(RECEIVE_MAXIMUM, 7)) };
    let kept = kept.with(&four(SESSION_EXPIRY, 5)).with(&four(PACKET_MAXIMUM, 99));
    let cases = [
        (
            Options { session_expiry_seconds: 5, ..options.clone() },
            Connect { clean: false, password: password.clone(), ..kept },
        ),
        // 3.1.1 has no password without a user name.
        (Options { version: Version::V3_1_1, ..options }, Connect { keep_alive: 60, ..Connect::clean(V3, "c") }),
    ];
    for (options, expected) in cases {
        let (near, far) = duplex(PIPE_BYTES);
        let credentials = Credentials { password: password.clone(), ..Credentials::default() };
        let error = Connection::<()>::open(near, &options, &credentials).await.err().unwrap();
        assert_eq!(error.to_string(), "the broker has sent no CONNACK within 10 s");
        assert_eq!(Peer(far).written().await, expected.bytes());
    }
}

#[tokio::test(start_paused = true)]
async fn permanent_refusals_are_told_apart_from_passing_ones() {
    let busy = packet(0x20, &[&[0, 0x89][..], &properties(V5, &string(REASON, "later"))].concat());
    let cases: [(_, &[u8], _, _); 6] = [
        (Version::V5, &busy, "refused: 0x89 Server busy later", false),
        (Version::V5, &[0x20, 3, 0, 0x86, 0], "refused: 0x86 Bad User Name or Password", true),
        (Version::V5, &[0x20, 2, 0, 1], "refused: 0x84 Unsupported Protocol Version", true),
        (Version::V3_1_1, &[0x20, 2, 0, 3], "refused: 0x88 Server unavailable", false),
        (Version::V3_1_1, &[0x20, 2, 0, 5], "refused: 0x87 Not authorized", true),
        (Version::V5, b"HTTP/1.1 400", &Error::NotMqtt.to_string(), true),
    ];
    for (version, answer, text, is_permanent) in cases {
        let error = open(Options { version, ..Options::default() }, answer).await.0.err().unwrap();
        assert_eq!((&*error.to_string(), error.is_permanent()), (text, is_permanent));
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_id_that_mqtt_cannot_carry_is_refused_and_not_cut() {
    let (result, mut peer) = open(Options { client_id: "c".repeat(65_536), ..Options::default() }, &[]).await;
    assert!(matches!(result, Err(Error::Refused(reason)) if reason.code == ReasonCode::PACKET_TOO_LARGE));
    assert!(peer.written().await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn pings_follow_the_keep_alive_of_the_broker() {
    let (mut connection, mut peer) = connected(Options::default(), &two(SERVER_KEEP_ALIVE, 4)).await;
    for _ in 0..3 {
        let begun = Instant::now();
        let (event, ()) = tokio::join!(connection.next(), async {
            peer.expect(PINGREQ).await;
            peer.send(PINGRESP).await;
        });
        assert_eq!(event.unwrap(), Event::Pong);
        assert!((2..4).contains(&begun.elapsed().as_secs()), "{:?}", begun.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_broker_is_given_up_and_the_absence_of_the_caller_does_not_count() {
    let (mut connection, mut peer) = connected(Options { keep_alive_seconds: 0, ..Options::default() }, &[]).await;
    sleep(Duration::from_secs(600)).await;
    let begun = Instant::now();
    assert_eq!(connection.next().await.unwrap_err().to_string(), "the broker has been silent for 60 s");
    assert_eq!((begun.elapsed().as_secs(), &*peer.written().await), (45, PINGREQ));
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_slowly_reads_a_large_message_is_not_silent() {
    let (mut connection, mut peer) = connected(Options::default(), &[]).await;
    let payload = vec![7; 100 * PIPE_BYTES];
    connection.publish(Message::new("t", payload.clone(), QoS::AtLeastOnce), 1).unwrap();
    let (event, ()) = tokio::join!(connection.next(), async {
        for part in publish(V5, 0x32, "t", 1, &[], payload).chunks(PIPE_BYTES) {
            sleep(Duration::from_secs(20)).await;
            peer.expect(part).await;
        }
        peer.send(&answer(PUBACK, 1)).await;
    });
    assert_eq!(event.unwrap(), Event::Published(1, Ok(ReasonCode::SUCCESS)));
}

#[tokio::test(start_paused = true)]
async fn the_last_words_of_a_broker_are_read_although_writing_fails() {
    let (mut connection, mut peer) = connected(Options::default(), &[]).await;
    peer.send(&packet(0xe0, &[0x8b])).await;
    drop(peer);
    connection.publish(message("a", QoS::AtLeastOnce), 1).unwrap();
    let error = connection.next().await.unwrap_err();
    assert_eq!(error.to_string(), "the broker has ended the connection: 0x8B Server shutting down");
}

#[tokio::test(start_paused = true)]
async fn disconnect_follows_the_acknowledgements() {
    let (mut connection, mut peer) = connected(Options::default(), &[]).await;
    peer.send(&publish(V5, 0x32, "t", 9, &[], "a")).await;
    let receipt = receipt_of(connection.next().await, "a");
    connection.acknowledge(receipt, ReasonCode::SUCCESS);
    connection.disconnect().await.unwrap();
    assert_eq!(peer.written().await, [&answer(PUBACK, 9), DISCONNECT].concat());
}

#[tokio::test]
async fn an_address_has_a_known_scheme_and_a_port() {
    let parse = |url: &str| Address::parse(url, || Err(InvalidAddress::Scheme("asked for TLS".into())));
    for url in ["host:1", "mqtt://host", "mqtt://host:65536", "mqtts://no name:1"] {
        assert_eq!(parse(url).unwrap_err(), InvalidAddress::Form, "{url}");
    }
    assert_eq!(parse("ws://host:1").unwrap_err().to_string(), "ws: choose mqtt or mqtts");
    assert_eq!(parse("mqtts://[::1]:1").unwrap_err(), InvalidAddress::Scheme("asked for TLS".into()));

    let unused = parse(&format!("mqtt://{}", mqtt_test_support::ports::free_address())).unwrap();
    let error = unused.dial(0, Duration::from_secs(30)).await.err().unwrap();
    assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
}
