//! The public paths. Each item is named, so that a new `pub` item of an inner crate is not exported.

pub mod auth;
pub mod cli;
pub mod cluster;
pub mod config;
pub mod limits;
pub mod listener;
pub mod local;
pub mod node;
pub mod reload;
pub mod shard;
pub mod storage;
pub mod worker;

/// Reads the files that users name, with a limit for their size.
pub mod bounded_file {
    pub use mqtt_runtime::bounded_file::{parts, read, read_to_string};
}

/// `mqtt-broker certificates`.
pub mod certificates {
    pub use crate::released::cli::make;
}

/// The clocks of a process.
pub mod clock {
    pub use mqtt_runtime::clock::{CLUSTER_TIME_AHEAD_MAX_MS, Clock, Source};
}

/// The cluster version.
pub mod cluster_version {

    pub use crate::released::cluster_version::ClusterVersion;
}

/// Bugs that tests plant on purpose, to prove that they would find them.
pub mod faults {

    pub use crate::released::faults::{Bug, has, plant};
}

/// The ids that several modules use.
pub mod identity {
    pub use mqtt_model::identity::{
        ClientId, ConnectionId, GroupId, HashSeed, Incarnation, KeyedHash, Map, NodeId, NodeIncarnation, Principal,
        ShardId, keyed_hash, seed_hashes, stable_hash,
    };
}

/// Latency histograms for the metrics.
pub mod latency {
    pub use mqtt_runtime::latency::{Latencies, PublishedLatencies};
}

/// How a line of the log looks.
pub mod log_format {
    pub use mqtt_node::log_format::{Lines, LogFormat};
}

/// The targets of log lines.
pub mod log_target {
    pub use mqtt_node::log_target::filter;
}

/// The memory use of the process against its limit, so that it refuses work long before the kernel ends it.
pub mod memory {
    pub use mqtt_runtime::memory::{MemoryUse, Pressure};
}

/// An application message in the broker, and the options of a subscription.
pub mod message {
    pub use mqtt_model::message::{
        EncodedMessage, Message, MessageFields, MessageView, QoS, Subscription, SubscriptionOptions,
    };
}

/// The packets of MQTT 3.1, 3.1.1 and 5.0.
pub mod protocol {
    pub use mqtt_model::protocol::{
        Acknowledgement, Auth, ConnAck, Connect, Disconnect, Explained, Filter, Frame, Glimpse, Packet, PacketType,
        Properties, PropertiesBuilder, PropertyId, PropertyValue, ProtocolError, Publish, PublishLayout, PublishParts,
        ReasonCode, ReasonString, SubAck, Subscribe, SubscribeFilters, Unsubscribe, UnsubscribeFilters, Version,
        WillView, connack_code_v3, decode, encode_explained, encode_publish, frame, glimpse, has_control_character,
        is_control_character, parse_filter, valid_topic_name,
    };
}

/// Rate limits of clients, counted for all connections of a user or listener of this node together.
pub mod rate {
    pub use mqtt_runtime::rate::{LimitedConnection, LimitedUsers, SendRate, Sent, UserLimits};
}

/// Raft groups.
pub mod replication {
    pub use mqtt_replication::{
        Arriving, Capture, ChangeError, Compaction, Copy, EffectSink, Footprint, Group, Image, LOOK, Leadership,
        LocalFuture, Observation, Position, ProposeError, Removal, ReplicationStatus, Settings, StateMachine,
        StateSize, Transport, TransportError, Urgency, check_format, compactions, drop_copy, erase, foresee,
        go_on_alone, hand_over, has_handed_over, is_only_voter, keep_copy, last_position, marked_copy, observe, seed,
        term_of, void_up_to, was_erased,
    };

    /// Limits of Raft groups.
    pub mod limits {
        pub use mqtt_replication::limits::{
            APPLY_INTERVAL, BATCH_BYTES_MAX, BATCH_INTERVAL, COMMIT_INDEX_DELAY, ENTRIES_WORK_MAX, ENTRY_WORK,
            OFFER_RENEWED_AFTER, SCRUB_INTERVAL, SCRUB_PAUSE, SEGMENT_PIECE_BYTES, SEGMENT_PIECES_IN_FLIGHT_MAX,
            SEGMENT_REPAIR_TIMEOUT, STAGED_SEGMENTS_KEPT_FOR, STALE_SEGMENT_BYTES_MAX, STALE_SEGMENTS_KEPT_FOR,
            UNKNOWN_SEGMENTS_KEPT_FOR, UNWRITTEN_SEGMENT_BYTES_MAX,
        };
    }
}

/// Finds the receivers of a topic on a worker, based on the topic trie.
pub mod router {
    pub use mqtt_frontend::router::{Found, InterestChange, Partition, Router, Subscriber, Subscribers};
}

/// SIGTERM and SIGINT, from the first moment of the process on.
pub mod stop_signals {
    pub use mqtt_runtime::stop_signals::StopSignals;
}

/// The byte stream of a client.
pub mod transport {
    pub use mqtt_frontend::transport::{
        ClientAddress, Duplex, Quiet, SendBuffer, Stream, WebSocket, poll_after_others,
    };

    /// The address of a client.
    pub mod client_address {
        pub use mqtt_frontend::transport::client_address::ClientAddress;
    }

    /// The byte stream under a connection.
    pub mod stream {
        pub use mqtt_frontend::transport::stream::{Duplex, Stream, poll_after_others};
    }

    /// MQTT over WebSocket (RFC 6455, server side), as a byte stream.
    pub mod websocket {
        pub use mqtt_frontend::transport::websocket::WebSocket;
    }
}

/// Finds the topic filters that match a topic, at a cost that depends on the topic's depth.
pub mod trie {
    pub use mqtt_model::trie::{LevelList, LevelMap, LevelPage, Trie, ValueId};

    /// Splits topics and filters into their levels.
    pub mod levels {
        pub use mqtt_model::trie::levels::{literal_run, matches, split_level};
    }
}
