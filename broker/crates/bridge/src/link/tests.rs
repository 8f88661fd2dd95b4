//! A link against a broker that acknowledges nothing, on an in-process stream and in paused time.

use mqtt_client::{Credentials, QoS};
use mqtt_test_support::wire::{PUBACK, V5, answer, packet, properties, user};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio::time::timeout;

use super::*;
use crate::broker::TlsFiles;
use crate::limits::{BROKER_SILENCE_MAX, BROKER_TIMEOUT_MAX};

const HOUR: Duration = Duration::from_secs(3_600);
const PINGREQ: u8 = 0xc0;
const PINGRESP: u8 = 0xd0;

/// The link never gets to dial it.
fn broker() -> Broker {
    Broker::new("broker", "mqtt://127.0.0.1:1", None, None, TlsFiles { ca_file: None, client: None }).unwrap().nearby()
}

/// A link whose CONNACK had these properties, and the broker's end of its stream.
async fn connected<'a>(broker: &'a Broker, health: &'a Health, stated: &[u8]) -> (Link<'a, ()>, DuplexStream) {
    subscribing(broker, health, stated, &[]).await
}

async fn subscribing<'a>(
    broker: &'a Broker,
    health: &'a Health,
    stated: &[u8],
    filters: &[&str],
) -> (Link<'a, ()>, DuplexStream) {
    let subscriptions = filters.iter().map(|filter| Subscription::new(*filter, QoS::AtLeastOnce)).collect();
    let options = Options { silence_max: BROKER_SILENCE_MAX, ..Options::default() };
    let settings = Settings { options, subscriptions, in_flight_max: 1_024, rate: None };
    let (mut link, (near, mut far)) = (Link::new(broker, settings, health, Part::Inlet), duplex(1 << 16));
    far.write_all(&packet(0x20, &[&[0, 0][..], &properties(V5, stated)].concat())).await.unwrap();
    let connection = Connection::open(near, &link.settings.options, &Credentials::default()).await.unwrap();
    link.begin(connection, None);
    read_packet(&mut far).await;
    (link, far)
}

/// Its first byte and its body.
async fn read_packet(stream: &mut DuplexStream) -> (u8, Vec<u8>) {
    let (first, mut length) = (stream.read_u8().await.unwrap(), 0);
    for shift in (0..).step_by(7) {
        let byte = stream.read_u8().await.unwrap();
        length |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            break;
        }
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await.unwrap();
    (first, body)
}

/// Answers only pings for an hour. Returns the bytes of the messages, unless the link has reported something before.
async fn withhold(link: &mut Link<'_, ()>, far: &mut DuplexStream) -> Result<usize, Report<()>> {
    let mut bytes = 0;
    let serve = async {
        loop {
            match read_packet(far).await {
                (PINGREQ, _) => far.write_all(&[PINGRESP, 0]).await.unwrap(),
                (_, body) => bytes += body.len(),
            }
        }
    };
    tokio::select! {
        biased;
        report = link.next() => Err(report),
        _ = timeout(HOUR + Duration::from_secs(1), serve) => Ok(bytes),
    }
}

fn promise() -> Vec<u8> {
    user(WAITS_WHEN_FULL.0, WAITS_WHEN_FULL.1)
}

fn message(bytes: usize) -> Outgoing {
    Message::new("t", vec![0; bytes], QoS::AtLeastOnce).into()
}

#[tokio::test(start_paused = true)]
async fn a_full_broker_is_waited_for_without_a_repetition_until_it_falls_silent() {
    let (broker, health) = (broker(), Health::new());
    let (mut link, mut far) = connected(&broker, &health, &promise()).await;
    link.window.push(message(1_000), ());
    assert!(matches!(withhold(&mut link, &mut far).await, Ok(1_000..2_000)));
    let status = health.status.borrow().clone();
    assert!(status.state == State::Waiting && status.error.unwrap().contains("waits for its acknowledgements"));

    far.write_all(&answer(PUBACK, 1)).await.unwrap();
    assert!(matches!(link.next().await, Report::Finished(_, (), Outcome::Acknowledged)));
    assert_eq!(health.status.borrow().state, State::Running);

    link.window.push(message(1_000), ());
    assert!(matches!(timeout(2 * BROKER_SILENCE_MAX, link.next()).await, Ok(Report::Disconnected)));
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_may_have_discarded_a_message_is_given_up_although_it_answers_pings() {
    let (broker, health, begun_at) = (broker(), Health::new(), Instant::now());
    let (mut link, mut far) = connected(&broker, &health, &[]).await;
    link.window.push(message(1_000), ());
    assert!(matches!(withhold(&mut link, &mut far).await, Err(Report::Disconnected)));
    assert!((ACKNOWLEDGEMENT_TIMEOUT..2 * ACKNOWLEDGEMENT_TIMEOUT).contains(&begun_at.elapsed()));
}

#[tokio::test(start_paused = true)]
async fn fewer_bytes_are_in_flight_than_a_full_broker_reads() {
    let (broker, health) = (broker(), Health::new());
    let (mut link, mut far) = connected(&broker, &health, &promise()).await;
    // Each acknowledgement allows one more message in flight.
    for packet_id in 1..=20 {
        link.window.push(message(0), ());
        let acknowledge = async {
            read_packet(&mut far).await;
            far.write_all(&answer(PUBACK, packet_id)).await.unwrap();
        };
        tokio::join!(link.next(), acknowledge);
    }
    (0..20).for_each(|_| link.window.push(message(1 << 20), ()));
    let bytes = withhold(&mut link, &mut far).await.ok().unwrap();
    assert!((LINK_BYTES_IN_FLIGHT_MAX..8 << 20).contains(&bytes), "{bytes}");
}

#[tokio::test(start_paused = true)]
async fn a_link_without_room_for_messages_obeys_its_keep_alive() {
    let (broker, health) = (broker(), Health::new());
    let (mut link, mut far) = connected(&broker, &health, &[]).await;
    let keep_alive = Duration::from_secs(Options::default().keep_alive_seconds.into());
    let expect_pings = async {
        for _ in 0..10 {
            assert_eq!(timeout(keep_alive, read_packet(&mut far)).await.unwrap().0, PINGREQ);
        }
    };
    tokio::select! {
        _ = link.next_if(false) => panic!("the link has given up"),
        () = expect_pings => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_filter_that_is_refused_or_not_answered_is_reported_and_repeated_alone() {
    for (first_answer, pause, words) in
        [(Some(0x87), BACKOFF.max, "Not authorized"), (None, BROKER_TIMEOUT_MAX, "no SUBACK")]
    {
        let (broker, health, begun_at) = (broker(), Health::new(), Instant::now());
        let (mut link, mut far) = subscribing(&broker, &health, &[], &["good", "late"]).await;
        let serve = async {
            let mut filters = Vec::new();
            for code in [Some(1), first_answer, Some(1)] {
                let body = loop {
                    match read_packet(&mut far).await {
                        (PINGREQ, _) => far.write_all(&[PINGRESP, 0]).await.unwrap(),
                        (_, body) => break body,
                    }
                };
                filters.push(String::from_utf8_lossy(&body[5..9]).into_owned());
                if filters.len() == 3 {
                    let error = health.status.borrow().error.clone().unwrap();
                    assert!(error.contains("subscribing to late") && error.contains(words), "{error}");
                }
                if let Some(code) = code {
                    far.write_all(&packet(0x90, &[body[0], body[1], 0, code])).await.unwrap();
                }
            }
            assert_eq!((filters.join(" ").as_str(), begun_at.elapsed().as_secs()), ("good late late", pause.as_secs()));
        };
        let run = async {
            while health.status.borrow().state != State::Running {
                assert!(matches!(link.next().await, Report::Subscribed));
            }
        };
        tokio::join!(serve, run);
    }
}
