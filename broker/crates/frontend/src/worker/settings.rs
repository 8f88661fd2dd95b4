//! The settings of workers for which the exported `Policy` has no room. They may change while a worker runs.

use std::time::Duration;

use super::Core;
use crate::limits::CONSUMER_STALL_SECONDS_DEFAULT;

/// What the configuration says beside the policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WorkerSettings {
    /// Silence after which a client without a Keep Alive gets TCP keepalive probes; 0: never. `None`: the default, which follows
    /// `keep_alive_seconds_max`.
    pub tcp_keepalive_seconds: Option<u16>,
    /// Publishers wait for every slow subscriber, also while other receivers keep up.
    pub wait_for_slow_subscribers: bool,
    /// See [`WorkerSettings::stall_timeout`].
    pub consumer_stall_seconds: u32,
}

impl Default for WorkerSettings {
    fn default() -> Self {
        let consumer_stall_seconds = CONSUMER_STALL_SECONDS_DEFAULT;
        WorkerSettings { tcp_keepalive_seconds: None, wait_for_slow_subscribers: false, consumer_stall_seconds }
    }
}

impl WorkerSettings {
    /// How long the oldest message of a consumer may stay unfinished before health calls that a stall; `None`: for ever.
    pub fn stall_timeout(&self) -> Option<Duration> {
        (self.consumer_stall_seconds > 0).then(|| Duration::from_secs(self.consumer_stall_seconds.into()))
    }
}

impl Core {
    /// Called each tick: takes over the settings of the last reload.
    pub(crate) fn follow_settings(&mut self) {
        self.connections.settings = *self.settings.borrow();
    }
}
