//! A client that reads a partition in pages.

use mqtt_pages::{PEEK_PROPERTY, Page, Rejection, Resume};
use mqtt_test_support::client::{Message, Received};

use super::*;

/// The first partition of the queue `jobs`, for the group `sql`.
pub(crate) const TOPIC: &str = "$pages/jobs/sql/0";

/// Subscribes; returns the reason code and the SUBACK, or `None` if the connection ends.
pub(crate) fn try_subscribe(client: &mut Client, topic: &str, resume: Option<&Resume>) -> Option<(u8, Received)> {
    let resume = resume.map(|resume| user(Resume::PROPERTY, &resume.value())).unwrap_or_default();
    client.try_send(&subscribe(V5, 1, &resume, &[(topic, 1)]));
    let suback = client.receive().filter(|packet| packet.first == 0x90)?;
    Some((*suback.body.last().unwrap(), suback))
}

/// Connects and subscribes until there is a final answer.
pub(crate) fn subscribed(
    address: SocketAddr,
    connect: &Connect,
    topic: &str,
    resume: Option<Resume>,
) -> (Client, u8, Received) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let (mut client, _) = connected(address, connect);
        if let Some((code, suback)) = try_subscribe(&mut client, topic, resume.as_ref()) {
            return (client, code, suback);
        }
        assert!(Instant::now() < deadline, "{topic} has no final answer");
    }
}

#[track_caller]
pub(crate) fn reader(address: SocketAddr, client_id: &str, resume: Option<Resume>) -> Client {
    let (client, code, suback) = subscribed(address, &Connect::clean(V5, client_id), TOPIC, resume);
    assert_eq!(code, 1, "{suback:?}");
    client
}

/// A reader that only peeks, and takes one page at a time.
#[track_caller]
pub(crate) fn peeking(address: SocketAddr) -> Client {
    let (mut client, _) = connected(address, &Connect::clean(V5, "peeking").with(&two(RECEIVE_MAXIMUM, 1)));
    client.send(&subscribe(V5, 1, &user(PEEK_PROPERTY, "true"), &[(TOPIC, 1)]));
    assert_eq!(client.receive().unwrap().body.last(), Some(&1));
    client
}

/// The reason code and the Reason String with which a reader is refused.
#[track_caller]
pub(crate) fn refusal(address: SocketAddr, connect: &Connect, topic: &str, resume: Option<Resume>) -> (u8, String) {
    let (_, code, suback) = subscribed(address, connect, topic, resume);
    (code, suback.words(2))
}

pub(crate) fn payloads(page: &Message) -> Vec<String> {
    let entries = Page::decode(&page.payload).unwrap().entries;
    entries.iter().map(|entry| String::from_utf8(entry.payload.to_vec()).unwrap()).collect()
}

/// How far a target is that has this page.
pub(crate) fn after(page: &Message) -> Option<Resume> {
    let Page { sought_at_ms, history, next, .. } = Page::decode(&page.payload).ok()?;
    Some(Resume::After { sought_at_ms, histories: vec![(history, next)] })
}

/// Receives and commits a page with exactly these payloads.
#[track_caller]
pub(crate) fn commits(client: &mut Client, wanted: &[&str]) -> Message {
    let page = client.message();
    assert_eq!(payloads(&page), wanted);
    client.send(&answer(PUBACK, page.id));
    page
}

/// The PUBACK of a page, with this value of the property for rejections.
pub(crate) fn rejecting(page: &Message, value: &str) -> Vec<u8> {
    packet(PUBACK, &[&page.id.to_be_bytes()[..], &[0], &properties(V5, &user(Rejection::PROPERTY, value))].concat())
}
