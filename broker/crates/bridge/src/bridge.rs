//! A running bridge, whatever its direction: its metrics, its status and its end.

use std::rc::Rc;

use anyhow::Result;
use mqtt_runtime::stop_signals::StopSignals;
use tokio::sync::watch;
use tokio::task::spawn_local;
use tokio::time::sleep;

use crate::config::Config;
use crate::health::Health;
use crate::limits::STOP_TIMEOUT;
use crate::{metrics, status};

/// What all parts of a bridge share.
pub(crate) struct Bridge {
    pub config: Config,
    pub health: Rc<Health>,
    stop: watch::Sender<bool>,
}

impl Bridge {
    pub(crate) fn new(config: Config) -> Bridge {
        Bridge { config, health: Rc::new(Health::new()), stop: watch::Sender::new(false) }
    }

    /// Runs `work` until SIGTERM or SIGINT, and then gives it some time to end. `other_side` describes the target or the source.
    pub(crate) async fn run(
        &self,
        mut signals: StopSignals,
        other_side: impl Fn() -> String,
        work: impl Future<Output = ()>,
    ) -> Result<()> {
        let Config { name, broker, metrics, .. } = &self.config;
        tracing::info!(name, broker = broker.url, other_side = other_side(), "the bridge starts");
        if let Some(address) = *metrics {
            spawn_local(metrics::serve(metrics::listen(address).await?, self.health.clone()));
        }
        let deadline = async {
            signals.received().await;
            self.stop.send_replace(true);
            sleep(STOP_TIMEOUT).await;
        };
        tokio::select! {
            _ = futures_util::future::join(work, status::publish(self, &other_side)) => {}
            () = deadline => tracing::warn!("not everything in flight is confirmed; the next start goes on from what is"),
        }
        tracing::info!("the bridge has stopped");
        Ok(())
    }

    /// Waits until the bridge is to stop.
    pub(crate) async fn stopping(&self) {
        // The sender lives as long as `self`.
        let _ = self.stop.subscribe().wait_for(|stop| *stop).await;
    }

    /// The result of `work`, unless the bridge is to stop first.
    pub(crate) async fn unless_stopping<R>(&self, work: impl Future<Output = R>) -> Option<R> {
        tokio::select! {
            biased;
            () = self.stopping() => None,
            result = work => Some(result),
        }
    }
}
