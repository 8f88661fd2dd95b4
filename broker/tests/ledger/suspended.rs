//! A node whose process is suspended for longer than its lease, and then continues (K1, K3, K6).

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use mqtt_model::message::QoS;
use mqtt_model::protocol::Version;
use mqtt_test_support::ledger::pauses::{Fleet, PAUSE};
use mqtt_test_support::timing::bound;
use tokio::time::timeout;

use crate::client::{self, Event, Identity, connect};
use crate::cluster::{self, Node, READY_TIMEOUT};

/// The limit of K3.
fn answered_max() -> Duration {
    bound(3_000, 15_000)
}

/// Clients that publish through the suspended node.
const PUBLISHERS: u32 = 8;
/// Longer than a lease, and than the time after which a node counts as unreachable.
const STANDS_STILL: Duration = Duration::from_secs(4);

fn identity(client_id: String, persistent: bool) -> Identity {
    Identity { client_id, version: Version::V5, persistent }
}

/// Suspends each node in turn. Meanwhile a client subscribes on another node and receives its SUBACK; then clients of
/// the suspended node publish. What the node acknowledges afterwards must reach the subscriber. A subscriber of the suspended node
/// that has missed an acknowledged message must lose its connection.
pub(crate) async fn a_node_that_stood_still_acknowledges_nothing_by_old_routes() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let mut nodes = cluster::start(directory.path(), 3, &[])?;
    for node in &mut nodes {
        node.until_ready().await?;
    }
    nodes[0].until_failover_ready().await?;
    for round in 0..nodes.len() {
        let (still, elsewhere) = (&nodes[round], &nodes[(round + 1) % 3]);
        stand_still(round, still, elsewhere).await.with_context(|| format!("{} stood still", still.address))?;
        for node in &mut nodes {
            node.until_ready().await?;
        }
    }
    Ok(())
}

/// Stops the founder, which leads the control group; then the same node, which no longer does; then all nodes.
pub(crate) async fn a_short_pause_costs_no_connection(count: u16) -> Result<()> {
    let directory = tempfile::tempdir()?;
    // The default leaves less than a second to catch up, which takes a quiet machine.
    let settings = format!("replication: {{ pause_max_ms: {} }}\n", bound(2_000, 10_000).as_millis());
    let mut nodes = cluster::start_with(directory.path(), count, &settings)?;
    for node in &mut nodes {
        node.until_ready().await?;
    }
    let dials: Vec<_> = nodes.iter().map(Node::dial).collect();
    for (round, stopped) in [&nodes[..1], &nodes[..1], &nodes[..]].into_iter().take(nodes.len()).enumerate() {
        if count > 1 {
            nodes[0].until_failover_ready().await?;
        }
        let mut fleet = Fleet::connect(&dials, &format!("fleet-{round}")).await?;
        stopped.iter().try_for_each(|node| node.signal(libc::SIGSTOP))?;
        let (asked, ()) = tokio::join!(fleet.ask(), tokio::time::sleep(PAUSE));
        stopped.iter().try_for_each(|node| node.signal(libc::SIGCONT))?;
        asked?;
        fleet.check().await?;
    }
    Ok(())
}

async fn stand_still(round: usize, still: &Node, elsewhere: &Node) -> Result<()> {
    let topic = format!("late/{round}");
    let mut publishers = Vec::new();
    for number in 0..PUBLISHERS {
        publishers.push(let_in(&still.dial(), &identity(format!("publisher-{round}-{number}"), false)).await?);
    }
    let missed_topic = format!("missed/{round}");
    let (mut frozen, mut frozen_events, _) = let_in(&still.dial(), &identity(format!("frozen-{round}"), false)).await?;
    frozen.subscribe(1, QoS::AtLeastOnce, &[&missed_topic]).await?;
    ensure!(frozen_events.next().await?.grants(), "no SUBACK");
    still.signal(libc::SIGSTOP)?;
    tokio::time::sleep(STANDS_STILL).await;
    let persistent = round.is_multiple_of(2);
    let (mut subscriber, mut delivered, _) =
        let_in(&elsewhere.dial(), &identity(format!("subscriber-{round}"), persistent)).await?;
    subscriber.subscribe(1, QoS::AtLeastOnce, &[&topic]).await?;
    ensure!(matches!(delivered.next().await?, Event::SubAck { codes } if codes == [1]), "no SUBACK");
    for (number, (sender, _, _)) in publishers.iter_mut().enumerate() {
        sender.publish(QoS::AtLeastOnce, false, 1, &topic, number.to_string().as_bytes()).await?;
    }
    subscriber.publish(QoS::AtLeastOnce, false, 2, &missed_topic, b"missed").await?;
    let answer = timeout(READY_TIMEOUT, delivered.next()).await.context("the others wait for the suspended node")??;
    ensure!(matches!(answer, Event::PubAck { reason, .. } if !reason.is_error()), "{answer:?} for a publish");
    still.signal(libc::SIGCONT)?;
    let told =
        timeout(answered_max(), frozen_events.next()).await.context("a subscriber has missed a message unawares")?;
    ensure!(
        matches!(told, Ok(Event::Disconnect { .. }) | Err(_)),
        "{told:?} for a subscriber that has missed a message"
    );
    let mut acknowledged = 0;
    for (_, answers, _) in &mut publishers {
        let answer = timeout(answered_max(), answers.next()).await.context("neither answered nor disconnected")?;
        acknowledged += u32::from(matches!(answer, Ok(Event::PubAck { reason, .. }) if !reason.is_error()));
    }
    let reached = received(&mut subscriber, &mut delivered, acknowledged).await?;
    ensure!(reached >= acknowledged, "of {acknowledged} that were acknowledged {reached} came");
    Ok(())
}

/// Connects, repeatedly while the cluster still finds out which nodes are alive.
async fn let_in(dial: &client::Dial, who: &Identity) -> Result<(client::Sender, client::Receiver, bool)> {
    let deadline = Instant::now() + READY_TIMEOUT;
    loop {
        match connect(dial, who).await {
            Ok(connected) => return Ok(connected),
            Err(error) if Instant::now() > deadline => return Err(error),
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

/// Counts messages until none arrives for two seconds; the expected ones may take longer.
async fn received(subscriber: &mut client::Sender, delivered: &mut client::Receiver, expected: u32) -> Result<u32> {
    let mut count = 0;
    while let Ok(event) =
        timeout(if count < expected { bound(2_000, 15_000) } else { Duration::from_secs(2) }, delivered.next()).await
    {
        if let Event::Publish { packet_id, .. } = event? {
            count += 1;
            subscriber.acknowledge(packet_id).await?;
        }
    }
    Ok(count)
}
