//! What a session keeps from one connection to the next.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex};

use mqtt_test_support::wire::*;
use tokio::time::Instant;

use super::*;
use crate::limits::PUBLISH_ID_MAX;
use crate::{Backoff, Client, Connector, PublishError, ReasonCode, Subscription, Transport};

const BACKOFF: Backoff = Backoff { first: Duration::from_secs(1), max: Duration::from_secs(8) };
const FIRST_REQUEST: u16 = PUBLISH_ID_MAX + 1;

/// Gives the streams that a test has put here, and refuses without one.
#[derive(Default)]
struct Script {
    streams: Mutex<VecDeque<DuplexStream>>,
    attempts: Mutex<Vec<usize>>,
    user_name: Mutex<Option<String>>,
}

impl Connector for Script {
    async fn dial(&self, attempt: usize) -> io::Result<Box<dyn Transport>> {
        self.attempts.lock().unwrap().push(attempt);
        Ok(Box::new(self.streams.lock().unwrap().pop_front().ok_or(io::ErrorKind::ConnectionRefused)?))
    }

    fn credentials(&self) -> io::Result<Credentials> {
        Ok(Credentials { user_name: self.user_name.lock().unwrap().clone(), ..Credentials::default() })
    }
}

impl Script {
    fn client(subscriptions: Vec<Subscription>) -> (Arc<Script>, Client<Script, u32>) {
        let options = Options { client_id: "c".into(), session_expiry_seconds: 60, ..Options::default() };
        let script = Arc::new(Script::default());
        (script.clone(), Client::new(script, options, subscriptions, BACKOFF))
    }

    /// The broker of the next attempt, which answers with these bytes.
    async fn answer(&self, bytes: &[u8]) -> Peer {
        let (near, far) = duplex(PIPE_BYTES);
        self.streams.lock().unwrap().push_back(near);
        let mut peer = Peer(far);
        peer.send(bytes).await;
        peer
    }

    async fn accept(&self, client: &mut Client<Script, u32>, session_present: bool, raw_properties: &[u8]) -> Peer {
        let mut peer = self.answer(&connack(session_present, raw_properties)).await;
        assert_eq!(client.next().await.unwrap(), Event::Connected { session_present });
        peer.written().await;
        peer
    }
}

async fn cut(client: &mut Client<Script, u32>, peer: Peer) {
    drop(peer);
    assert!(matches!(client.next().await, Err(Error::Closed)));
}

fn suback(code: u8) -> Vec<u8> {
    packet(0x90, &[&FIRST_REQUEST.to_be_bytes()[..], &[0, code]].concat())
}

#[tokio::test(start_paused = true)]
async fn what_has_no_answer_is_repeated_in_order_and_within_the_new_receive_maximum() {
    let (script, mut client) = Script::client(Vec::new());
    let mut peer = script.accept(&mut client, false, &[]).await;
    (1..=20).for_each(|token| client.publish(message("a", QoS::ExactlyOnce), token).unwrap());
    peer.send(&[answer(PUBREC, 5), answer(PUBREC, 2)].concat()).await;
    for token in [5, 2] {
        assert_eq!(client.next().await.unwrap(), Event::Published(token, Ok(ReasonCode::SUCCESS)));
    }
    cut(&mut client, peer).await;
    client.publish(message("new", QoS::AtLeastOnce), 21).unwrap();

    let mut peer = script.accept(&mut client, true, &two(RECEIVE_MAXIMUM, 19)).await;
    quiet(client.next()).await;
    let repeated = |id| publish(V5, 0x3c, "t", id, &[], "a");
    let publishes = [1, 3, 4].into_iter().chain(6..20).flat_map(repeated).collect();
    assert_eq!(peer.written().await, [answer(PUBREL, 5), answer(PUBREL, 2), publishes].concat());
    peer.send(&[answer_with(PUBCOMP, 5, 0x92), answer(PUBCOMP, 2)].concat()).await;
    assert_eq!([client.next().await.unwrap(), client.next().await.unwrap()], [Event::Completed, Event::Completed]);
    quiet(client.next()).await;
    assert_eq!(peer.written().await, [repeated(20), publish(V5, 0x32, "t", 21, &[], "new")].concat());
}

#[tokio::test(start_paused = true)]
async fn without_the_session_qos_1_is_published_anew_and_qos_2_is_in_doubt() {
    let (script, mut client) = Script::client(Vec::new());
    let peer = script.accept(&mut client, false, &[]).await;
    client.publish(message("a", QoS::ExactlyOnce), 1).unwrap();
    client.publish(message("b", QoS::AtLeastOnce), 2).unwrap();
    quiet(client.next()).await;
    cut(&mut client, peer).await;
    client.publish(message("c", QoS::ExactlyOnce), 3).unwrap();

    let mut peer = script.accept(&mut client, false, &[]).await;
    assert_eq!(client.next().await.unwrap(), Event::Published(1, Err(PublishError::SessionLost)));
    quiet(client.next()).await;
    assert_eq!(
        peer.written().await,
        [publish(V5, 0x32, "t", 3, &[], "b"), publish(V5, 0x34, "t", 4, &[], "c")].concat()
    );
}

#[tokio::test(start_paused = true)]
async fn an_acknowledgement_is_never_sent_on_a_later_connection() {
    let (script, mut client) = Script::client(Vec::new());
    let mut peer = script.accept(&mut client, false, &[]).await;
    peer.send(&[publish(V5, 0x32, "t", 1, &[], "a"), publish(V5, 0x32, "t", 2, &[], "b")].concat()).await;
    let (unsent, late) = (receipt_of(client.next().await, "a"), receipt_of(client.next().await, "b"));
    assert!(client.acknowledge(unsent, ReasonCode::SUCCESS));
    client.reconnect();

    let mut peer = script.accept(&mut client, true, &[]).await;
    peer.send(&publish(V5, 0x32, "t", 2, &[], "other")).await;
    let _unacknowledged = receipt_of(client.next().await, "other");
    assert!(!client.acknowledge(late, ReasonCode::SUCCESS));
    quiet(client.next()).await;
    assert!(peer.written().await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_message_of_qos_2_whose_pubrec_cannot_be_sent_arrives_once_in_each_session() {
    let (script, mut client) = Script::client(Vec::new());
    let mut peer = script.accept(&mut client, false, &[]).await;
    peer.send(&publish(V5, 0x34, "t", 1, &[], "a")).await;
    drop(peer);
    let receipt = receipt_of(client.next().await, "a");
    assert!(client.acknowledge(receipt, ReasonCode::SUCCESS));
    client.next().await.unwrap_err();

    let mut peer = script.accept(&mut client, true, &[]).await;
    peer.send(&publish(V5, 0x3c, "t", 1, &[], "a")).await;
    quiet(client.next()).await;
    assert_eq!(peer.written().await, answer(PUBREC, 1));
    cut(&mut client, peer).await;

    let mut peer = script.accept(&mut client, false, &[]).await;
    peer.send(&publish(V5, 0x34, "t", 1, &[], "b")).await;
    let _ = receipt_of(client.next().await, "b");
}

#[tokio::test(start_paused = true)]
async fn the_client_subscribes_until_the_session_has_the_subscription() {
    let (script, mut client) = Script::client(vec![Subscription::new("a", QoS::AtLeastOnce)]);
    let request = subscribe(V5, FIRST_REQUEST, &[], &[("a", 1)]);
    let mut peer = script.accept(&mut client, false, &[]).await;
    assert_eq!(client.next().await.unwrap_err().to_string(), "the broker has sent no SUBACK within 10 s");
    assert_eq!(peer.written().await, request);

    let mut peer = script.accept(&mut client, true, &[]).await;
    peer.send(&suback(0x87)).await;
    assert!(client.next().await.unwrap_err().is_permanent());

    for session_present in [true, false] {
        let mut peer = script.accept(&mut client, session_present, &[]).await;
        peer.send(&suback(1)).await;
        assert!(matches!(client.next().await, Ok(Event::Subscribed { granted: Ok(_), .. })));
        assert_eq!(peer.written().await, request);
        cut(&mut client, peer).await;

        let mut peer = script.accept(&mut client, true, &[]).await;
        quiet(client.next()).await;
        assert!(peer.written().await.is_empty());
        cut(&mut client, peer).await;
    }
}

#[tokio::test(start_paused = true)]
async fn pauses_double_until_a_connection_lasts_and_are_longest_after_a_permanent_refusal() {
    let (script, mut client) = Script::client(Vec::new());
    let fails_after = async |client: &mut Client<Script, u32>, seconds: u64| {
        let (begun, whole) = (Instant::now(), Duration::from_secs(seconds));
        client.next().await.unwrap_err();
        assert!((whole / 2..=whole).contains(&begun.elapsed()), "{:?} instead of {whole:?}", begun.elapsed());
        begun.elapsed()
    };
    for seconds in [0, 1, 2, 4] {
        fails_after(&mut client, seconds).await;
    }
    let mut longest = Vec::new();
    for _ in 0..5 {
        longest.push(fails_after(&mut client, 8).await);
    }
    assert!(longest.iter().any(|pause| *pause != longest[0]), "no jitter: {longest:?}");
    assert_eq!(*script.attempts.lock().unwrap(), Vec::from_iter(0..9));

    for (lasts, pause_seconds) in [(MOMENT, 8), (BACKOFF.max, 1)] {
        let peer = script.accept(&mut client, false, &[]).await;
        tokio::time::sleep(lasts).await;
        cut(&mut client, peer).await;
        fails_after(&mut client, pause_seconds).await;
    }
    let _peer = script.answer(&[0x20, 3, 0, 0x86, 0]).await;
    fails_after(&mut client, 2).await;
    fails_after(&mut client, 8).await;
}

#[tokio::test(start_paused = true)]
async fn each_attempt_has_fresh_credentials_and_survives_a_cancelled_call() {
    let (script, mut client) = Script::client(Vec::new());
    client.next().await.unwrap_err();
    *script.user_name.lock().unwrap() = Some("renewed".into());
    let mut peer = script.answer(&[]).await;
    for _ in 0..200 {
        quiet(client.next()).await;
    }
    assert!(peer.written().await.ends_with(&text("renewed")));
    peer.send(&connack(false, &[])).await;
    assert_eq!(client.next().await.unwrap(), Event::Connected { session_present: false });
    assert_eq!(*script.attempts.lock().unwrap(), [0, 1]);
}
