//! Reloads the settings for which the exported [`Reloader`](super::Reloader) has no room.

use mqtt_cluster::node::api::DropFloor;
use mqtt_frontend::worker::WorkerSettings;
use tokio::sync::watch;

use super::Report;
use crate::config::{AddedConfig, TrustedProxies};

/// The added settings in force.
pub(crate) struct AddedInForce {
    /// Sends their settings to the workers.
    pub workers: watch::Sender<WorkerSettings>,
    /// Sends it to the cluster thread.
    pub drop_floor: watch::Sender<DropFloor>,
    /// As at the start.
    pub trusted_proxies: TrustedProxies,
}

impl AddedInForce {
    pub(crate) fn new(config: AddedConfig) -> AddedInForce {
        AddedInForce {
            workers: watch::Sender::new(config.workers),
            drop_floor: watch::Sender::new(config.drop_floor),
            trusted_proxies: config.trusted_proxies,
        }
    }

    /// Applies the parts of a new configuration that can change, and reports the others.
    pub(super) fn take(&self, new: AddedConfig, report: &mut Report) {
        // Destructured, so that a new key does not compile until it is handled here.
        let AddedConfig { workers, trusted_proxies, drop_floor } = new;
        if self.drop_floor.send_replace(drop_floor) != drop_floor {
            report.reloaded.push("drop_floor_percent".to_owned());
        }
        if trusted_proxies != self.trusted_proxies {
            report.restart_needed.push("trusted_proxies".to_owned());
        }
        let WorkerSettings { tcp_keepalive_seconds, wait_for_slow_subscribers, consumer_stall_seconds } =
            self.workers.send_replace(workers);
        if consumer_stall_seconds != workers.consumer_stall_seconds {
            report.reloaded.push("consumer_stall_seconds".to_owned());
        }
        if tcp_keepalive_seconds != workers.tcp_keepalive_seconds {
            report.reloaded.push("tcp_keepalive_seconds".to_owned());
        }
        if wait_for_slow_subscribers != workers.wait_for_slow_subscribers {
            report.reloaded.push("wait_for_slow_subscribers".to_owned());
        }
    }
}
