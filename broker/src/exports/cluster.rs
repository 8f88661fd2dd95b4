//! The nodes that together are one broker.

/// The control plane, pure except for the requests between nodes.
pub mod control {

    /// The restore of a backup in the control state.
    pub mod restore {
        pub use mqtt_cluster::control::restore::{Restore, RestoreStep};
    }

    /// The control group's state machine.
    pub mod state {
        pub use mqtt_cluster::control::state::{
            Answered, ControlAnswer, ENDED_RUNS_MAX, Joiner, MEMBERS_MAX, Member, MemberState, RUN_BITS, process,
        };

        pub use crate::released::cluster::control::{Control, ControlCommand, Proposal};
    }

    /// What a node can report about the cluster.
    pub mod status {
        pub use mqtt_cluster::control::status::{
            DamagedReplica, FillCause, Lag, MemberReport, MemberStatus, Overflowed, Overflows, Overview, Report,
            ShardReport, Stage,
        };

        pub use crate::released::cluster::status::Status;
    }
}

/// The cluster thread of one node.
pub mod node {
    pub use mqtt_cluster::node::check_identity;

    /// The public side of the cluster.
    pub mod api {
        pub use mqtt_cluster::node::api::{
            BootstrapError, FactorError, Founding, HEARTBEAT, Inquiry, IsRemovedUser, LeaveError, LedSessions,
            MemberAnswer, Peek, TakeOver,
        };

        pub use crate::released::cluster::node::{
            ClusterChannels, ClusterConfig, ClusterHandle, ClusterWorld, channels, run, run_with_pause_max,
        };
        pub use crate::released::cluster::requests::{
            ClusterRequest, FinalizeError, QueueError, QueueRequest, SessionRequest,
        };
    }

    /// The requests of administrators about bans.
    pub mod bans {

        pub use crate::released::cluster::bans::{BanFailure, BanRequest};
    }

    /// Recovery after a majority is gone for good.
    pub mod recovery {
        pub use mqtt_cluster::node::recovery::RecoveryPlan;
    }

    /// Administrators' questions about the retained messages of the shards that this node leads.
    pub mod retained {
        pub use mqtt_cluster::node::retained::{RetainedRequest, RetainedSearch, Searched};
    }
}

/// Bytes between nodes.
pub mod transport {
    /// All links of a node.
    pub mod links {
        pub use mqtt_cluster::links::dialer::{CallError, LinkEvents, Links};
    }

    /// The frames on a link.
    pub mod frames {
        pub use mqtt_cluster::links::frames::{Frame, Hello, PROTOCOL, PROTOCOL_MIN, Peer, RouteFrame, RouteSource};
    }

    /// One stream to one peer.
    pub mod link {
        pub use mqtt_cluster::links::link::{
            HELLO_MS, LINK_TIMEOUT_MS, Lane, LinkError, LinkUser, Outbound, PEER_SUSPECT_MS, PING_MS, carry, greet,
            taken,
        };
        #[doc(hidden)]
        pub use mqtt_cluster::links::link::{SILENCE_MS, SILENT_MS};
    }

    /// The cluster's only access to the network.
    pub mod net {
        pub use mqtt_cluster::links::net::{Accept, BoxStream, Listener, Net, Stream};

        /// No network.
        pub mod alone {
            pub use mqtt_cluster::links::net::alone::AloneNet;
        }

        /// A network in memory.
        #[cfg(feature = "test-util")]
        pub mod memory {
            pub use mqtt_cluster::links::net::memory::MemoryNet;
        }

        /// TCP with mutual TLS between peers.
        pub mod tls {
            pub use mqtt_cluster::links::net::tls::{Tls, TlsFiles, TlsNet};
        }
    }

    /// A bound on the rate at which members catch up.
    pub mod pace {
        pub use mqtt_cluster::links::pace::Pace;
    }

    /// The tasks of one node on the cluster thread, which end together.
    pub mod tasks {
        pub use mqtt_cluster::links::tasks::{EndOfTurn, Tasks};
    }
}
