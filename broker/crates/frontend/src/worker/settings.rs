//! The settings of workers for which the exported `Policy` has no room. They may change while a worker runs.

use super::Core;

/// What the configuration says beside the policy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WorkerSettings {
    /// Silence after which a client without a Keep Alive gets TCP keepalive probes; 0: never. `None`: the default, which follows
    /// `keep_alive_seconds_max`.
    pub tcp_keepalive_seconds: Option<u16>,
    /// Publishers wait for every slow subscriber, also while other receivers keep up.
    pub wait_for_slow_subscribers: bool,
}

impl Core {
    /// Called each tick: takes over the settings of the last reload.
    pub(crate) fn follow_settings(&mut self) {
        self.connections.settings = *self.settings.borrow();
    }
}
