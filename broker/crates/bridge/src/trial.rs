//! `--check` and `--dry-run`. Neither writes to the target, and both only peek at the queue.

pub(crate) mod dead_letters;

use anyhow::{Result, anyhow, ensure};
use futures_util::future::try_join_all;
use mqtt_pages::{Entry, Page};
use mqtt_runtime::note;
use mqtt_runtime::terminal::print;

use crate::batch::map_entry;
use crate::config::Config;
use crate::limits::DRY_RUN_TIMEOUT;
use crate::mapping::Message;
use crate::position::Position;
use crate::reader::subscription::Subscription;
use crate::target::Target;

/// Says what is wrong with the broker and with the target.
pub(crate) async fn check(config: &Config, target: &impl Target) -> Result<()> {
    let (of_broker, of_target) = tokio::join!(check_broker(config), target.check());
    let of_target = of_target.map_err(|failure| format!("{}: {failure}", target.description()));
    report([of_broker, of_target])
}

/// Prints what a check has found on each side.
pub(crate) fn report(findings: [Result<String, String>; 2]) -> Result<()> {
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

/// The broker grants a subscription if it has the queue and the group, and the user may read all that the queue stores.
async fn check_broker(config: &Config) -> Result<String, String> {
    let Config { broker, queue, group, .. } = config;
    let subscription = Subscription::peek(config, 0).await.map_err(|error| broker.blame(error))?;
    if subscription.has_dead_letters == Some(false) {
        note!(
            "warning: the group {group} has no dead-letter queue, so a rejected message is discarded, and one with an unknown error waits"
        );
    }
    subscription.disconnect().await;
    Ok(format!("broker {}: the queue {queue} has the group {group}", broker.url))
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
