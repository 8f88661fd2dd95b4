//! The timing of a group, and when it makes snapshots.

use mqtt_model::identity::GroupId;
use openraft::{Config, SnapshotPolicy};

/// Number of entries after which a group checks whether a snapshot is due.
const SNAPSHOT_CHECK_ENTRIES: u64 = 64;

/// The timing of a group, and when it makes snapshots.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Interval of a leader's heartbeats.
    pub heartbeat_ms: u64,
    /// Shortest election timeout. A follower asks for votes after a random time without heartbeats, at least this long
    /// (Raft paper, section 5.2).
    pub election_timeout_min_ms: u64,
    /// Longest election timeout.
    pub election_timeout_max_ms: u64,
    /// A snapshot is made after this many entries.
    pub snapshot_entries: u64,
    /// A snapshot is made after this many bytes of entries, unless the last snapshot was larger than the log.
    pub snapshot_log_bytes: u64,
    /// A snapshot is always made after this many entries, since each takes memory.
    pub snapshot_entries_max: u64,
    /// Entries that stay in the log after a snapshot, for followers that are slightly behind.
    pub kept_entries: u64,
    /// Whether the node checks the group at intervals: see [`Settings::watched`].
    pub is_watched: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Settings {
            heartbeat_ms: 100,
            election_timeout_min_ms: 500,
            election_timeout_max_ms: 800,
            snapshot_entries: 20_000,
            snapshot_log_bytes: 64 << 20,
            snapshot_entries_max: 320_000,
            kept_entries: 2_000,
            is_watched: false,
        }
    }
}

impl Settings {
    /// The same for a group whose node calls [`Group::watch_leader`](super::Group::watch_leader) at intervals. The group then has
    /// no timers of its own, so that a node wakes up once for all its groups.
    pub fn watched(self) -> Settings {
        Settings { is_watched: true, ..self }
    }

    /// The same with rare heartbeats, for groups of which a node has many. It campaigns as soon as a leader's node is silent,
    /// whatever the group. The group's own heartbeats and election timeouts are only needed when that fails.
    pub fn quiet(self) -> Settings {
        Settings {
            heartbeat_ms: 1_000,
            election_timeout_min_ms: 3_000,
            election_timeout_max_ms: 5_000,
            ..self.watched()
        }
    }

    /// The settings of a single node without a disk. Its applied entries serve no purpose and take memory, so its log
    /// is at most about as large as its snapshot, or has very few entries.
    pub fn alone_in_memory() -> Settings {
        Settings { snapshot_entries: 64, snapshot_log_bytes: 16 << 10, kept_entries: 0, ..Settings::default() }
    }

    pub(super) fn config(&self, group: GroupId) -> Result<Config, openraft::ConfigError> {
        let config = Config {
            cluster_name: group.to_string(),
            heartbeat_interval: self.heartbeat_ms,
            election_timeout_min: self.election_timeout_min_ms,
            election_timeout_max: self.election_timeout_max_ms,
            // This only sets how often the state machine is asked; [`Settings::is_snapshot_due`] decides.
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_entries.min(SNAPSHOT_CHECK_ENTRIES)),
            max_in_snapshot_log_to_keep: self.kept_entries,
            install_snapshot_timeout: 5_000,
            // Try a member again soon after it returns.
            backoff: Some("20ms 50ms 100ms ...500ms".to_string()),
            enable_pre_vote: Some(true),
            enable_tick: !self.is_watched,
            enable_elect: !self.is_watched,
            // `committed` is not persisted, so a leader must not continue after a restart as if it had never stopped.
            enable_leader_restore: Some(false),
            ..Config::default()
        };
        config.validate()
    }

    /// Whether a snapshot is due after this many entries and bytes since the last one, which had `snapshot_bytes`: not more often than
    /// its size justifies.
    pub(super) fn is_snapshot_due(&self, entries: u64, log_bytes: u64, snapshot_bytes: u64) -> bool {
        let enough = entries >= self.snapshot_entries || log_bytes >= self.snapshot_log_bytes;
        enough && (log_bytes >= snapshot_bytes || entries >= self.snapshot_entries_max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_state_is_written_again_when_the_log_has_as_much() {
        let settings = Settings {
            snapshot_entries: 100,
            snapshot_log_bytes: 1_000,
            snapshot_entries_max: 1_600,
            ..Settings::default()
        };
        assert!(!settings.is_snapshot_due(99, 999, 0));
        assert!(settings.is_snapshot_due(100, 0, 0) && settings.is_snapshot_due(1, 1_000, 0));
        assert!(!settings.is_snapshot_due(100, 4_999, 5_000) && settings.is_snapshot_due(100, 5_000, 5_000));
        assert!(
            !settings.is_snapshot_due(1_599, 0, 5_000) && settings.is_snapshot_due(1_600, 0, 5_000),
            "entries take places in memory"
        );
    }
}
