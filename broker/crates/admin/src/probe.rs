//! A probe that never stops checking the promise: this node publishes a retained message through every shard, waits for the
//! acknowledgement, and later looks whether the shard still has it.
//!
//! The messages are on `$SYS/broker/probe/NODE/N`, where no client may publish.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use mqtt_cluster::node::api::{ClusterHandle, ClusterRequest};
use mqtt_model::identity::ShardId;
use mqtt_model::message::{Message, MessageFields, QoS};
use mqtt_runtime::clock::Clock;
use mqtt_runtime::latency::Latencies;
use mqtt_runtime::mutex::lock;
use mqtt_shard::PROBE_TOPIC;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use crate::limits::{ADMIN_REQUEST_WAIT, PROBE_KEPT};

/// What the probe has found out since the start.
#[derive(Debug, Default)]
pub struct Probe(Mutex<Findings>);

/// Figures for the metrics.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Findings {
    /// How long publishes took until they were acknowledged.
    pub acknowledged: Latencies,
    /// Publishes without an acknowledgement.
    pub unanswered: u64,
    /// Messages that were acknowledged and not there later.
    pub lost: u64,
    /// Shards that have acknowledged neither of their last two publishes. One may fall into an election.
    pub failing_shards: usize,
}

impl Probe {
    /// The figures so far.
    pub(crate) fn findings(&self) -> Findings {
        *self.state()
    }

    fn state(&self) -> MutexGuard<'_, Findings> {
        lock(&self.0)
    }
}

/// The topic of this node in a shard, and the number that was last acknowledged there.
struct Place {
    topic: String,
    acknowledged: Option<u64>,
    /// Publishes since then.
    unanswered: u64,
}

/// Goes through all shards in each interval, until the cluster thread has ended.
pub async fn probe_shards(probe: Arc<Probe>, every: Duration, cluster: ClusterHandle, clock: Clock) {
    let (mut places, mut number) = (Vec::new(), clock.wall_ms());
    // A node that starts has other things to do.
    sleep(every).await;
    loop {
        let (shards, name) = {
            let status = cluster.status.borrow();
            (if status.serving { status.shards } else { 0 }, status.name.clone())
        };
        if places.len() != usize::from(shards) && shards > 0 {
            places = (0..shards)
                .map(|shard| Place { topic: topic_in(&name, shard, shards), acknowledged: None, unanswered: 0 })
                .collect();
        }
        for place in places.iter_mut().take(usize::from(shards)) {
            sleep(every / u32::from(shards)).await;
            number += 1;
            if look(&probe, &cluster, &clock, place, number).await.is_none() {
                return;
            }
        }
        if shards == 0 {
            sleep(every).await;
        }
    }
}

/// A topic whose retained message is in this shard.
fn topic_in(name: &str, shard: u16, shards: u16) -> String {
    let mut topics = (0_u64..).map(|number| format!("{PROBE_TOPIC}/{name}/{number}"));
    topics.find(|topic| ShardId::of_topic(topic, shards) == ShardId(shard)).unwrap_or_default()
}

/// Checks the last message of a shard and publishes the next. `None` if the cluster thread has ended.
async fn look(probe: &Probe, cluster: &ClusterHandle, clock: &Clock, place: &mut Place, number: u64) -> Option<()> {
    if let Some(acknowledged) = place.acknowledged {
        let (answer, wait) = oneshot::channel();
        let (filter, count) = (place.topic.clone(), 1);
        cluster.requests.send(ClusterRequest::Retained { filter, after: None, count, answer }).await.ok()?;
        // Without an answer nothing is known.
        if let Ok(Ok(page)) = timeout(ADMIN_REQUEST_WAIT, wait).await {
            let found: Option<u64> =
                page.messages.first().and_then(|message| std::str::from_utf8(&message.payload).ok()?.parse().ok());
            // A publish without an acknowledgement may have been stored after all.
            if found.is_none_or(|found| found < acknowledged) {
                tracing::error!(topic = place.topic, acknowledged, found, "a message is lost that was acknowledged");
                probe.state().lost += 1;
                place.acknowledged = None;
            }
        }
    }
    let message = Message::new(MessageFields {
        topic: place.topic.as_str().into(),
        payload: number.to_string().into(),
        qos: QoS::AtLeastOnce,
        retain: true,
        expires_at_ms: Some(clock.cluster_ms() + PROBE_KEPT.as_millis() as u64),
        ..Default::default()
    });
    let (answer, wait) = oneshot::channel();
    let begun = Instant::now();
    cluster.requests.send(ClusterRequest::Retain { message, replaces: true, answer }).await.ok()?;
    let stored = timeout(ADMIN_REQUEST_WAIT, wait).await;
    let mut findings = probe.state();
    if let Ok(Ok(true)) = stored {
        findings.acknowledged.note(begun.elapsed());
        findings.failing_shards -= usize::from(place.unanswered >= 2);
        (place.acknowledged, place.unanswered) = (Some(number), 0);
    } else {
        findings.unanswered += 1;
        place.unanswered += 1;
        findings.failing_shards += usize::from(place.unanswered == 2);
    }
    Some(())
}
