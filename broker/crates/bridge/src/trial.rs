//! `--check` and `--dry-run`. Neither writes to the target or acknowledges a page.

use std::sync::Arc;

use anyhow::{Result, anyhow, ensure};
use futures_util::future::try_join_all;
use mqtt_client::ReasonCode;
use mqtt_pages::Page;
use mqtt_runtime::note;
use mqtt_runtime::terminal::print;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use crate::batch::map_entry;
use crate::config::Config;
use crate::limits::{BACKOFF, DRY_RUN_PATIENCE};
use crate::mapping::Message;
use crate::reader::subscription::{Subscription, reason_code};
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

/// Asks for a partition that no queue has. The broker looks for the queue and the group first, and no reader is disturbed.
async fn check_broker(config: &Config) -> Result<String, String> {
    let Config { broker, queue, group, .. } = config;
    match subscribe(config, u16::MAX).await {
        Err(error)
            if reason_code(&error) != Some(ReasonCode::TOPIC_FILTER_INVALID)
                || !error.to_string().contains("no partition") =>
        {
            Err(broker.blame(error))
        }
        _ => Ok(format!("broker {}: the queue {queue} has the group {group}", broker.url)),
    }
}

/// Prints what the first `limit` messages of each partition would become.
pub(crate) async fn dry_run(config: &Config, target: &impl Target, limit: usize) -> Result<()> {
    let preview = target.preview().await;
    let printed = async {
        let first = subscribe(config, 0).await?;
        let others = try_join_all((1..first.partitions).map(|index| subscribe(config, index))).await?;
        let all =
            [first].into_iter().chain(others).map(|subscription| print_pages(config, subscription, &preview, limit));
        try_join_all(all).await
    };
    let count: usize = printed.await.map_err(|error| anyhow!(config.broker.blame(error)))?.into_iter().sum();
    note!("{count} of the waiting messages were shown; nothing was written or acknowledged");
    Ok(())
}

async fn subscribe(config: &Config, index: u16) -> Result<Subscription> {
    let client_id = format!("bridge-{}-check-{:08x}", config.name, fastrand::u32(..));
    Subscription::open(config, client_id, index, None, Arc::new(Semaphore::new(1))).await
}

/// Returns the number of messages. Without acknowledgements, the broker sends only as many pages as may be in flight.
async fn print_pages(
    config: &Config,
    mut subscription: Subscription,
    preview: impl Fn(&Message<'_>) -> Result<String, String>,
    limit: usize,
) -> Result<usize> {
    let (deadline, mut pages_seen, mut count, mut is_at_end) = (Instant::now() + DRY_RUN_PATIENCE, 0, 0, false);
    while count < limit && !is_at_end && Instant::now() < deadline {
        for payload in subscription.pages_within(DRY_RUN_PATIENCE).await?.iter().skip(pages_seen) {
            let page = Page::decode(payload)?;
            for entry in page.entries.iter().take(limit - count) {
                let outcome = match map_entry(entry, config.condition.as_ref(), &preview) {
                    Ok(Some(shown)) => shown,
                    Ok(None) => "filtered".to_owned(),
                    Err(reason) => format!("dead letter: {reason}"),
                };
                print(&format!("{} {} -> {}", entry.id(), entry.topic, outcome.replace('\n', " ")))?;
                count += 1;
            }
            (pages_seen, is_at_end) = (pages_seen + 1, page.next >= page.end);
        }
        sleep(BACKOFF.first).await;
    }
    subscription.disconnect().await;
    Ok(count)
}
