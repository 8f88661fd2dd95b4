//! The state of a settled shard as the records of a backup (`docs/internals/backups.md`).

use std::iter::once;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::Shard;
use super::queue::Queued;
use super::session::Session;
use crate::message::Message;
use crate::share::Member;

/// Sessions with their subscriptions, exchanges and queues, retained messages, messages of shared subscriptions that are in no queue,
/// and wills.
pub fn of_shard(shard: &Shard) -> impl Iterator<Item = Value> + '_ {
    let mut sessions: Vec<&Session> = shard.sessions.values().collect();
    sessions.sort_by_key(|session| &session.client_id);
    let retained = shard.retained.all().into_iter();
    let retained = retained.map(|retained| json!({"retained": {"message": without_publisher(&retained)}}));
    let strays = shard.strays.messages.values();
    let strays =
        strays.map(|stray| json!({"unassigned": {"shared": shared_subscription(stray), "message": message(stray)}}));
    sessions.into_iter().flat_map(of_session).chain(retained).chain(strays).chain(wills(shard))
}

/// Each will has the rest of its delay, and one that is due the rest of its expiry.
fn wills(shard: &Shard) -> impl Iterator<Item = Value> + '_ {
    let seconds_until = |at_ms: u64| at_ms.saturating_sub(shard.now_ms()).div_ceil(1000) as u32;
    let due = shard.wills.due.iter().map(move |(key, will)| (key, will, 0, will.expires_at_ms.map(seconds_until)));
    let waiting = shard.wills.waiting.iter();
    let waiting = waiting.map(move |(key, will)| (key, &will.message, seconds_until(will.due_ms), will.expiry_seconds));
    due.chain(waiting).map(|((client_id, _), message, delay_seconds, expiry_seconds)| {
        let will = json!({
            "client_id": client_id,
            "message": without_publisher(message),
            "delay_seconds": delay_seconds,
            "expiry_seconds": expiry_seconds,
        });
        json!({"will": without_nulls(will)})
    })
}

/// It has no owner, since any user could take it.
fn of_session(session: &Session) -> impl Iterator<Item = Value> + '_ {
    let (lasting, first) = (&*session.lasting, session.lasting.queue.first());
    let head = json!({"session": {"client_id": session.client_id, "expiry_seconds": session.expiry_seconds, "first_number": first}});
    let subscriptions = lasting.subscriptions.iter().map(|(filter, options)| {
        let subscription = json!({
            "filter": filter,
            "qos": options.qos as u8,
            "no_local": options.no_local,
            "retain_as_published": options.retain_as_published,
            "retain_handling": options.retain_handling,
            "identifier": options.identifier,
            "awaits_retained": lasting.owed.place(filter).is_some(),
        });
        json!({"subscription": without_nulls(subscription)})
    });
    // The outboxes are delivered, so every receiver has the messages of these exchanges.
    let exchanges = lasting.exchanges.keys().map(|packet_id| json!({"exchange": {"packet_id": packet_id}}));
    let items = (first..).zip(lasting.queue.items()).filter_map(|(number, item)| Some((number, item.as_ref()?)));
    let last_received = items.clone().filter(|(_, item)| item.received).map(|(number, _)| number).last();
    let sent_to = lasting.sent_to.max(last_received.unwrap_or(0));
    let queue = items.map(move |(number, item)| queued(item, (number <= sent_to).then_some(number)));
    once(head).chain(subscriptions).chain(exchanges).chain(queue)
}

/// `number` is that under which it may have been sent.
fn queued(item: &Queued, number: Option<u64>) -> Value {
    let stored = item.message.message();
    let queued = json!({
        "message": message(&stored),
        "qos": item.qos as u8,
        "retain": item.retain,
        "identifiers": item.identifiers.to_vec(),
        "shared": shared_subscription(&stored),
        "number": number,
        "received": item.received,
    });
    json!({"queued": without_nulls(queued)})
}

fn message(message: &Message) -> Value {
    without_nulls(json!({
        "topic": message.topic,
        "payload": STANDARD.encode(&message.payload),
        "qos": message.qos as u8,
        "retain": message.retain,
        "properties": STANDARD.encode(&message.properties),
        "expires_at_ms": message.expires_at_ms,
        "publisher": (!message.publisher.is_empty()).then_some(&message.publisher),
    }))
}

/// This release stored no authors. With a publisher, a retained message or a will would count as an anonymous client's, and an access
/// list would withhold it.
fn without_publisher(stored: &Message) -> Value {
    message(&Message { publisher: "".into(), ..stored.clone() })
}

fn shared_subscription(message: &Message) -> Option<&str> {
    Some(Member::parse(message.recipient.as_deref()?)?.subscription)
}

fn without_nulls(mut value: Value) -> Value {
    if let Some(object) = value.as_object_mut() {
        object.retain(|_, value| !value.is_null());
    }
    value
}
