//! What the cluster versions up to 9 have added to the control state. Only a replica that applies an old log asks.

use mqtt_model::cluster_version::ClusterVersion::{V4, V5, V7, V9};

mqtt_model::capabilities! {
    pub(super) trait Capabilities;

    /// Message queues can be declared.
    has_message_queues: V4..;
    /// The control group keeps bans.
    has_bans: V4..;
    /// A new cluster can be restored from a backup.
    has_restores: V4..;

    /// A silent member is suspended before it is evicted: `docs/internals/pauses.md`.
    has_suspensions: V5..;

    /// Nodes store the routes of a shard that has lost its majority: `docs/internals/fleets.md`.
    has_route_locks: V7..;

    /// The control state remembers the keys of `queues` in each node's file, so a start applies an edit.
    has_queue_files: V9..;
    /// A new cluster can wait for its replicas before it serves.
    has_forming: V9..;
    /// A member whose process has ended is denied further leases at once, so publishers need not wait for its eviction.
    has_lease_denials: V9..;
}
