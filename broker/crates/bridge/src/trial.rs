//! `--check` and `--dry-run`. Neither writes to the target, and both only peek at the queue.

pub(crate) mod dead_letters;
pub(crate) mod rights;

use anyhow::{Result, anyhow, ensure};
use futures_util::future::try_join_all;
use mqtt_client::ReasonCode;
use mqtt_pages::{Entry, Page};
use mqtt_runtime::note;
use mqtt_runtime::terminal::print;

use crate::batch::map_entry;
use crate::config::{Config, OnMissingPosition};
use crate::evidence::Rejections;
use crate::limits::DRY_RUN_TIMEOUT;
use crate::mapping::Message;
use crate::metrics;
use crate::position::Position;
use crate::reader::subscription::{Start, Subscription, reason_code};
use crate::target::Target;

/// Says what is wrong with the broker and with the target.
pub(crate) async fn check(config: &Config, target: &impl Target) -> Result<()> {
    let (partitions, of_target) = tokio::join!(check_broker(config, target), target.check());
    let of_target = of_target.map_err(|failure| format!("{}: {failure}", target.description()));
    let Config { broker, queue, group, .. } = config;
    let of_broker = match partitions {
        Ok(count) if of_target.is_ok() => {
            try_join_all((0..count).map(|index| check_position(config, target, index))).await.map(drop)
        }
        other => other.map(drop),
    };
    report(
        config,
        [of_broker.map(|()| format!("broker {}: the queue {queue} has the group {group}", broker.url)), of_target],
    )
}

/// Prints what a check has found on each side, and what is wrong with the bridge's own port.
pub(crate) fn report(config: &Config, findings: [Result<String, String>; 2]) -> Result<()> {
    let of_metrics = config.metrics.and_then(|address| metrics::check(address).err());
    let findings = Vec::from_iter(findings.into_iter().chain(of_metrics.map(|error| Err(error.to_string()))));
    let is_valid = findings.iter().all(Result::is_ok);
    for finding in findings {
        match finding {
            Ok(found) => print(&found)?,
            Err(error) => note!("{error}"),
        }
    }
    ensure!(is_valid, "the bridge would not run");
    Ok(print("the configuration is valid")?)
}

/// Fails unless the queue has the group, that has no members, and the user has its rights. Returns the number of partitions.
async fn check_broker(config: &Config, target: &impl Target) -> Result<u16, String> {
    let Config { broker, group, .. } = config;
    let subscription = Subscription::check(config, 0, Start::OfGroup).await.map_err(|error| broker.blame(error))?;
    if subscription.rejections == Rejections::Lost {
        note!(
            "warning: the group {group} has no dead letters, so a message that cannot be written holds up its partition; finalize \
             the cluster's upgrade, or declare the queue with --dead-letter-queue"
        );
    }
    let partitions = subscription.partitions;
    subscription.disconnect().await;
    rights::check(config, &target.inbound_topics()).await?;
    Ok(partitions)
}

/// Fails if the partition would stop at a gap. It offers the broker the same positions as a bridge that starts.
async fn check_position<T: Target>(config: &Config, target: &T, index: u16) -> Result<(), String> {
    if !T::STORES_POSITIONS {
        return Ok(());
    }
    let read =
        async || target.peek_positions(index).await.map_err(|error| format!("{}: {error}", target.description()));
    let offer = async |start| Subscription::check(config, index, start).await.map(Subscription::disconnect);
    let positions = read().await?;
    let (own, earlier) = &positions;
    let needs_proof = own.is_none() && config.on_missing_position == OnMissingPosition::Stop;
    for position in earlier.iter().filter(|position| needs_proof && !position.histories.is_empty()) {
        if let Ok(disconnect) = offer(Start::IfProven(Some(position))).await {
            disconnect.await;
            return Ok(());
        }
    }
    match offer(if needs_proof { Start::IfProven(None) } else { Start::After(own.as_ref()) }).await {
        Ok(disconnect) => disconnect.await,
        // A running bridge has moved its position and the group in between.
        Err(error)
            if reason_code(&error) == Some(ReasonCode::IMPLEMENTATION_SPECIFIC_ERROR) && read().await? != positions => {
        }
        Err(error) => return Err(config.broker.blame(error)),
    }
    Ok(())
}

/// Prints what the first `limit` messages of each partition would become.
pub(crate) async fn dry_run(config: &Config, target: &impl Target, limit: usize) -> Result<()> {
    let preview = target.preview().await;
    let printed = async {
        let first = Subscription::peek(config, 0).await?;
        let others = try_join_all((1..first.partitions).map(|index| Subscription::peek(config, index))).await?;
        let all =
            [first].into_iter().chain(others).map(|subscription| print_pages(config, subscription, &preview, limit));
        try_join_all(all).await
    };
    let count: usize = printed.await.map_err(|error| anyhow!(config.broker.blame(error)))?.into_iter().sum();
    note!("{count} of the waiting messages were shown; nothing was written or acknowledged");
    Ok(())
}

/// Returns the number of messages.
async fn print_pages(
    config: &Config,
    mut subscription: Subscription,
    preview: impl Fn(&Message<'_>) -> Result<String, String>,
    limit: usize,
) -> Result<usize> {
    let (mut count, mut is_at_end) = (0, false);
    while count < limit && !is_at_end {
        let pages = subscription.pages_within(DRY_RUN_TIMEOUT).await?;
        is_at_end = pages.is_empty();
        for payload in &pages {
            let page = Page::decode(payload)?;
            for entry in page.entries.iter().take(limit - count) {
                print_entry(config, entry, &preview)?;
                count += 1;
            }
            is_at_end |= page.next >= page.end;
        }
        subscription.acknowledge(pages.len(), &Position::default())?;
    }
    subscription.disconnect().await;
    Ok(count)
}

fn print_entry(
    config: &Config,
    entry: &Entry<'_>,
    preview: impl Fn(&Message<'_>) -> Result<String, String>,
) -> Result<()> {
    let outcome = match map_entry(entry, &config.selection, preview) {
        Ok(Some(shown)) => shown,
        Ok(None) => "filtered".to_owned(),
        Err(reason) => format!("dead letter: {reason}"),
    };
    Ok(print(&format!("{} {} -> {}", entry.id(), entry.topic, outcome.replace('\n', " ")))?)
}
