//! The `$SYS` topics: this node's counters under Mosquitto's names, published at intervals.
//!
//! Each node reports its own counters to its own subscribers, at QoS 0; a new subscriber gets the latest report at
//! once. `messages` counts only PUBLISH packets.

use std::time::Duration;

use bytes::Bytes;
use mqtt_frontend::client_log::Presence;
use mqtt_frontend::worker::{AdminRequest, Counters, PublishedCounters, WorkerHandle};
use mqtt_model::message::{Message, MessageFields};
use mqtt_model::presence::topic_level;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval};

/// Publishes reports until the workers have ended.
pub(super) async fn report(every: Duration, workers: Vec<WorkerHandle>) {
    let start = Instant::now();
    let mut interval = interval(every);
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        interval.tick().await;
        let counters: Vec<&PublishedCounters> = workers.iter().map(|worker| &*worker.counters).collect();
        let messages = messages(start.elapsed(), &counters);
        for worker in &workers {
            if worker.admin_requests.send(AdminRequest::Report(messages.clone())).await.is_err() {
                return;
            }
        }
    }
}

/// Publishes who comes and goes, until the workers have ended.
pub(super) async fn tell_presence(mut events: mpsc::Receiver<Presence>, workers: Vec<WorkerHandle>) {
    while let (Some(event), Some(worker)) = (events.recv().await, workers.first()) {
        if worker.admin_requests.send(AdminRequest::Publish(presence(&event))).await.is_err() {
            return;
        }
    }
}

fn presence(event: &Presence) -> Message {
    let level = topic_level(&event.client_id);
    let what = if event.connected { "connected" } else { "disconnected" };
    Message::new(MessageFields {
        topic: format!("$SYS/broker/clients/{level}/{what}").into(),
        // Plain data can always be JSON.
        payload: serde_json::to_vec(event).unwrap_or_default().into(),
        ..Default::default()
    })
}

fn messages(uptime: Duration, published: &[&PublishedCounters]) -> Vec<Message> {
    let counters: Vec<Counters> = published.iter().map(|worker| worker.read()).collect();
    let sum = |which: fn(&Counters) -> u64| counters.iter().map(which).sum::<u64>();
    let dropped =
        published.iter().flat_map(|worker| worker.named()).filter(|(name, _, _)| name.starts_with("dropped_"));
    let dropped: u64 = dropped.map(|(_, _, value)| value).sum();
    let (received, sent) = (sum(|counters| counters.messages_received), sum(|counters| counters.messages_sent));
    let figures = [
        ("version", concat!("mqtt-broker ", env!("CARGO_PKG_VERSION")).to_owned()),
        ("uptime", format!("{} seconds", uptime.as_secs())),
        ("clients/connected", sum(|counters| counters.sessions).to_string()),
        ("bytes/received", sum(|counters| counters.bytes_received).to_string()),
        ("bytes/sent", sum(|counters| counters.bytes_sent).to_string()),
        ("messages/received", received.to_string()),
        ("messages/sent", sent.to_string()),
        ("publish/messages/received", received.to_string()),
        ("publish/messages/sent", sent.to_string()),
        ("publish/messages/dropped", dropped.to_string()),
    ];
    let message = |(name, value): (&str, String)| {
        Message::new(MessageFields {
            topic: format!("$SYS/broker/{name}").into(),
            payload: Bytes::from(value),
            ..Default::default()
        })
    };
    figures.into_iter().map(message).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_workers_are_added_up() {
        let counters =
            Counters { sessions: 2, messages_sent: 3, dropped_expired: 1, dropped_too_large: 1, ..Counters::default() };
        let worker = PublishedCounters::default();
        worker.publish(&counters);
        let messages = messages(Duration::from_secs(7), &[&worker, &worker]);
        let told = |name: &str| {
            let topic = format!("$SYS/broker/{name}");
            let found = messages.iter().find(|message| *message.topic == *topic).unwrap();
            String::from_utf8(found.payload.to_vec()).unwrap()
        };
        assert_eq!(told("uptime"), "7 seconds");
        assert_eq!((told("clients/connected"), told("messages/sent")), ("4".to_owned(), "6".to_owned()));
        assert_eq!(told("publish/messages/dropped"), "4");
    }
}
