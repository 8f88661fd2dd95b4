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

/// Sessions with their subscriptions and queues, retained messages, and messages of shared subscriptions that are in no queue.
pub fn of_shard(shard: &Shard) -> impl Iterator<Item = Value> + '_ {
    let mut sessions: Vec<&Session> = shard.sessions.values().collect();
    sessions.sort_by_key(|session| &session.client_id);
    // This release stored no authors. With a publisher, a retained message would count as an anonymous client's, and an access
    // list would withhold it.
    let retained = shard.retained.all().into_iter().map(|retained| Message { publisher: "".into(), ..retained });
    let retained = retained.map(|retained| json!({"retained": {"message": message(&retained)}}));
    let strays = shard.strays.messages.values();
    let strays =
        strays.map(|stray| json!({"unassigned": {"shared": shared_subscription(stray), "message": message(stray)}}));
    sessions.into_iter().flat_map(of_session).chain(retained).chain(strays)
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
    let items = (first..).zip(lasting.queue.items()).filter_map(|(number, item)| Some((number, item.as_ref()?)));
    let last_received = items.clone().filter(|(_, item)| item.received).map(|(number, _)| number).last();
    let sent_to = lasting.sent_to.max(last_received.unwrap_or(0));
    let queue = items.map(move |(number, item)| queued(item, (number <= sent_to).then_some(number)));
    once(head).chain(subscriptions).chain(queue)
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

fn shared_subscription(message: &Message) -> Option<&str> {
    Some(Member::parse(message.recipient.as_deref()?)?.subscription)
}

fn without_nulls(mut value: Value) -> Value {
    if let Some(object) = value.as_object_mut() {
        object.retain(|_, value| !value.is_null());
    }
    value
}
