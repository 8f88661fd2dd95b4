//! The tasks with which a node watches itself. They read what other threads publish anyway, so no message waits for them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use mqtt_admin_api::monitoring::EventKind;
use mqtt_admin_api::node::Figures;
use mqtt_cluster::node::api::{ClusterRequest, QueueRequest};
use mqtt_frontend::client_log::Happened;
use serde_json::json;
use tokio::time::sleep;

use super::changes::{Changes, Look, QUEUE_FULL};
use super::copies::copy_samples;
use super::history::Levels;
use super::limits::{FIGHT_REFUSALS_MAX, LOOK_INTERVAL, SAMPLE_MS};
use super::trends::Takeovers;
use super::{MemberQuestion, ask_all, consumers, events, suspensions};
use crate::Shared;
use crate::cluster::has_contact;
use crate::figures::OwnFigures;
use crate::members::{List, ask_cluster, gather};

/// Runs until the process ends. Each part may wait for a silent member without delaying the others.
pub(crate) async fn watch(shared: Arc<Shared>) {
    tokio::join!(
        look_for_events(&shared),
        exchange_events(&shared),
        take_samples(&shared),
        copy_samples(&shared),
        follow_trends(&shared),
        consumers::watch(&shared),
        suspensions::watch(&shared)
    );
}

async fn look_for_events(shared: &Arc<Shared>) {
    let (node, mut changes) = (&shared.node, Changes::default());
    loop {
        sleep(LOOK_INTERVAL).await;
        let mut look = Look {
            steady_ms: node.clock.steady_ms(),
            drops: drops(shared),
            status: node.cluster.status.borrow().clone(),
            is_memory_scarce: node.memory.was_scarce_lately(),
            probe_lost: node.probe.findings().lost,
            ..Look::default()
        };
        if let Some(outlook) = &look.status.outlook {
            node.monitor.memory().trends.fill_rate.note(look.steady_ms, outlook);
        }
        if changes.needs_answers(&look.status) {
            let by_node = List::by(|figures: &Figures| figures.node.clone());
            let answers = gather(shared, OwnFigures, usize::MAX, by_node).await.unwrap_or_default();
            let draining = answers.items.into_iter().filter(|figures| figures.draining);
            (look.draining, look.silent) = (draining.map(|figures| figures.node).collect(), answers.missing);
        }
        let (steady_ms, is_leaderless) = (look.steady_ms, has_contact(&look.status) && look.status.without_leader > 0);
        let mut happened = changes.look(look);
        let mut memory = node.monitor.memory();
        let trends = &mut memory.trends;
        let (used_bytes, limit_bytes) = (node.memory.used_bytes(), node.memory.limit_bytes());
        happened.extend(trends.session_memory.note(&node.monitor.name, steady_ms, used_bytes, limit_bytes));
        trends.leaderless_since_ms = is_leaderless.then(|| trends.leaderless_since_ms.unwrap_or(steady_ms));
        if happened.iter().any(|happening| happening.kind == EventKind::ProbeLost) {
            trends.probe_lost_at_ms = Some(steady_ms);
        }
        happened.into_iter().for_each(|happening| memory.journal.record(happening, node.clock.wall_ms()));
    }
}

/// Fetches the events of the other nodes once, and from then on sends them its own.
async fn exchange_events(shared: &Arc<Shared>) {
    let (node, mut has_fetched) = (&shared.node, false);
    loop {
        sleep(LOOK_INTERVAL).await;
        let has_peers = {
            let status = node.cluster.status.borrow();
            status.linked > 0 && (has_fetched || status.serving)
        };
        if !has_peers {
            continue;
        }
        let news: Vec<_> = node.monitor.memory().journal.take_news().iter().map(|event| json!(event)).collect();
        if !news.is_empty() {
            ask_all::<()>(shared, MemberQuestion::Keep(news)).await;
        }
        if !std::mem::replace(&mut has_fetched, true) {
            let (events, _) = events::of_all_nodes(shared, 0, None).await;
            node.monitor.memory().journal.keep(events.into_iter());
        }
    }
}

/// Waits for the next multiple of [`SAMPLE_MS`] of wall time, and returns it, or a later one that has passed too.
async fn next_sample_ms(shared: &Shared) -> u64 {
    let clock = &shared.node.clock;
    let step = clock.wall_ms() / SAMPLE_MS;
    loop {
        let now_ms = clock.wall_ms();
        if now_ms / SAMPLE_MS != step {
            return now_ms / SAMPLE_MS * SAMPLE_MS;
        }
        sleep(Duration::from_millis(SAMPLE_MS - now_ms % SAMPLE_MS)).await;
    }
}

async fn take_samples(shared: &Shared) {
    loop {
        let at_ms = next_sample_ms(shared).await;
        let counted = [
            shared.of_workers(|counters| counters.messages_received),
            shared.of_workers(|counters| counters.messages_sent),
            drops(shared).values().sum(),
            shared.of_workers(|counters| counters.connects_refused),
            shared.of_workers(|counters| counters.bytes_received),
            shared.of_workers(|counters| counters.bytes_sent),
        ];
        let levels = levels(shared);
        shared.node.monitor.memory().samples.add(at_ms, counted, levels);
    }
}

async fn follow_trends(shared: &Shared) {
    loop {
        next_sample_ms(shared).await;
        let asked = ask_cluster(shared, |answer| ClusterRequest::MessageQueues(QueueRequest::Led(answer)));
        let led = asked.await.unwrap_or_default();
        let takeovers = takeovers(shared);
        shared.node.monitor.memory().trends.sample(shared.node.clock.steady_ms(), &led, takeovers);
    }
}

pub(super) fn levels(shared: &Shared) -> Levels {
    let status = shared.node.cluster.status.borrow();
    let own = status.members.iter().find(|member| member.name == status.name && has_contact(&status));
    Levels {
        clients: shared.of_workers(|counters| counters.sessions),
        queued_messages: status.totals.queued_items as u64,
        shards_led: own.map_or(0, |member| member.shards_led as u16),
        shards: status.shards,
        members: status.members.len() as u16,
    }
}

pub(super) fn takeovers(shared: &Shared) -> Takeovers {
    let mut takeovers = Takeovers::new();
    for refusal in shared.node.client_log.refusals(None, None, FIGHT_REFUSALS_MAX) {
        if refusal.event == Happened::TakenOver {
            *takeovers.entry(refusal.client_id.clone()).or_default() += refusal.times;
        }
    }
    takeovers
}

/// Messages dropped since the start, by the reason in words. The counts of the shards are left out, since they move with leaderships.
fn drops(shared: &Shared) -> BTreeMap<&'static str, u64> {
    let status = shared.node.cluster.status.borrow();
    let not_reached = "QoS 0: another node was not reached";
    let mut drops = BTreeMap::from([(QUEUE_FULL, status.overflows.messages), (not_reached, status.forwards_dropped)]);
    for worker in &shared.node.workers {
        for (_, reason, count) in worker.counters.named().into_iter().filter(|(name, ..)| name.starts_with("dropped_"))
        {
            *drops.entry(reason.trim().trim_end_matches('.')).or_default() += count;
        }
    }
    drops
}
