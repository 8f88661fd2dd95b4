//! Runs the controller whenever this operator holds the lease.
//!
//! The controller has a thread of its own, so that a long reconcile on a small share of a processor delays neither the renewal of the
//! lease nor the health check. An operator that loses the lease ends that thread with all its requests, and is a candidate again.
//! Deliberately absent: the election (`lease`).

use std::thread;

use anyhow::Context as _;
use tokio::sync::{oneshot, watch};

use crate::{kubernetes::lease::Candidate, telemetry::Metrics};

/// As much as a main thread has.
const STACK_BYTES: usize = 8 << 20;

/// Starts `work` each time that the candidate becomes the leader. Returns when the work has ended, which it must after `stop`, or at
/// `stop` while another operator leads.
pub async fn run<Work>(
    candidate: &Candidate,
    metrics: &Metrics,
    mut stop: watch::Receiver<bool>,
    work: impl FnOnce() -> Work + Clone + Send + 'static,
) -> anyhow::Result<()>
where
    Work: Future<Output = anyhow::Result<()>>,
{
    while candidate.lead(&mut stop).await {
        tracing::info!("became leader");
        metrics.leads();
        let (cancel, cancelled) = oneshot::channel();
        let mut ended = spawn(work.clone(), cancelled)?;
        tokio::select! {
            result = &mut ended => {
                candidate.release().await;
                return result.context("the controller's thread has panicked")?;
            }
            () = candidate.keep() => {}
        }
        drop(cancel);
        ended.await.context("the controller's thread has panicked")??;
        metrics.stands_by();
        tracing::warn!("stopped reconciling; waiting for the lease again");
    }
    Ok(())
}

/// Runs the work on a new thread until it ends or the sender of `cancelled` is dropped. The result comes when none of its tasks is left.
fn spawn<Work>(
    work: impl FnOnce() -> Work + Send + 'static,
    cancelled: oneshot::Receiver<()>,
) -> anyhow::Result<oneshot::Receiver<anyhow::Result<()>>>
where
    Work: Future<Output = anyhow::Result<()>>,
{
    let (report, ended) = oneshot::channel();
    let run = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.context("cannot start the controller's runtime")?;
        let result = runtime.block_on(async {
            tokio::select! {
                biased;
                _ = cancelled => Ok(()),
                result = work() => result,
            }
        });
        // A name lookup that hangs must not delay the next term.
        runtime.shutdown_background();
        result
    };
    let thread = thread::Builder::new().name("controller".to_owned()).stack_size(STACK_BYTES);
    thread.spawn(move || drop(report.send(run()))).context("cannot start the controller's thread")?;
    Ok(ended)
}

#[cfg(test)]
mod tests {
    use std::{future::pending, sync::Arc, time::Duration};

    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::fixtures::{ApiServer, Fault};

    /// Waits in real time for the controller's thread, while the test's clock stands still.
    fn until(what: &str, check: impl Fn() -> bool) {
        let deadline = std::time::Instant::now() + Duration::from_secs(60);
        while !check() {
            assert!(std::time::Instant::now() < deadline, "{what}");
            thread::sleep(Duration::from_millis(1));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn without_the_api_server_all_tasks_end_in_time_and_begin_again_with_it() {
        let (server, client) = ApiServer::start();
        let (stop, stopping) = watch::channel(false);
        let metrics = Metrics::default();
        // A task of each term holds a clone.
        let tasks = Arc::new(());
        let work = {
            let (tasks, mut stopping) = (Arc::downgrade(&tasks), stopping.clone());
            move || async move {
                let held = tasks.upgrade();
                tokio::spawn(async move {
                    let _held = held;
                    pending::<()>().await;
                });
                stopping.wait_for(|stop| *stop).await?;
                Ok(())
            }
        };
        let candidate = Candidate::new(client, "ns", "operator".to_owned(), "first".to_owned());
        let running = tokio::spawn({
            let metrics = metrics.clone();
            async move { run(&candidate, &metrics, stopping, work).await }
        });
        sleep(Duration::from_secs(30)).await;
        until("the work begins", || Arc::strong_count(&tasks) == 2);

        server.fail_when(|| Some(Fault::Refused));
        sleep(Duration::from_secs(11)).await;
        until("the work ends before the lease does", || Arc::strong_count(&tasks) == 1);
        let leads = async |wanted: u8| {
            let deadline = Instant::now() + Duration::from_secs(3_600);
            while !metrics.text().contains(&format!("\nmqtt_operator_leading {wanted}")) {
                assert!(Instant::now() < deadline, "{}", metrics.text());
                thread::sleep(Duration::from_millis(10));
                sleep(Duration::from_secs(1)).await;
            }
        };
        leads(0).await;
        sleep(Duration::from_secs(600)).await;
        assert!(!running.is_finished() && Arc::strong_count(&tasks) == 1);

        server.heal();
        leads(1).await;
        until("the work begins again", || Arc::strong_count(&tasks) == 2);
        stop.send_replace(true);
        running.await.unwrap().unwrap();
        assert_eq!(Arc::strong_count(&tasks), 1);
    }
}
