//! How long a connection may take, and how soon a dead machine is noticed.

use std::time::Duration;

/// How long a connection may take to be made, unless the URL has `connect_timeout`.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The silence after which TCP begins to probe.
pub const KEEPALIVE_IDLE: Duration = Duration::from_secs(5);
/// The pause between two probes.
pub const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
/// How long the server's machine may leave bytes or probes unacknowledged.
pub(crate) const UNACKNOWLEDGED_TIMEOUT: Duration = Duration::from_secs(10);
