//! The items of the inner crates that releases have exported. Each is named, so that a new `pub` item there is not exported.

/// Authentication and authorization of clients.
pub mod auth {
    pub use mqtt_auth::{
        Acl, AclError, AclMode, Algorithm, Answer, AskLogin, AuthHandle, AuthResult, Checked, Claim, Client,
        ClientIdRule, Exchange, Grant, Granted, Issuer, IssuerSettings, KeySet, KeySource, Login, LoginServer,
        LoginServerSettings, PARTLY_READABLE, PasswordChecker, PasswordError, Passwords, Policy, Proofs, Question,
        SCRAM_METHOD, ScramError, ScramVerifier, TOKEN_METHOD, Verdict, Verifier, Warning, entries, exchange,
        hash_password, is_bridge_state, is_reserved, without_user,
    };
    #[doc(hidden)]
    pub use mqtt_auth::{
        Confinement, DeviceRules, WrittenPassword, check_user_name, generate_password, line_count, without_previous,
        without_users,
    };

    /// Limits of clients, which change with the policy, and of password checks, tokens and the login server.
    pub mod limits {
        pub use mqtt_auth::limits::{
            CHECK_COPIES_MAX, CHECK_DELAY_MAX, CHECK_DELAY_MIN, CHECK_FAILURES_FREE, CHECK_FAILURES_KNOWN_MAX,
            CHECK_FAILURES_REMEMBERED, CHECK_NAME_BYTES_MAX, CHECK_PENDING_PER_USER_MAX, CHECK_QUEUE_BYTES_MAX,
            CHECK_QUEUE_MAX, CHECKED_REMEMBERED, CHECKED_REMEMBERED_MAX, ClientLimits, LOGIN_ANSWER_BYTES_MAX,
            LOGIN_ANSWERS_BYTES_MAX, LOGIN_QUESTIONS_MAX, TOKEN_KEYS_MAX, TOKEN_KEYS_PAUSE, TOKEN_RULES_MAX,
            TOKEN_USER_BYTES_MAX, TOKEN_WAITING_BYTES_MAX, TOKEN_WAITING_BYTES_MIN, WAITING_ITEMS_DEFAULT,
        };
    }

    /// Asks an HTTP server about logins.
    pub mod login_server {
        pub use mqtt_auth::login_server::connect;
    }

    #[doc(hidden)]
    pub mod verified {
        pub use mqtt_auth::verified::{Page, Position, VerifiedPasswords};
    }
}

/// Accepts client connections and distributes them to the workers, which perform the handshakes.
pub mod listener {
    #[doc(hidden)]
    pub use mqtt_frontend::listener::TurnTaking;
    pub use mqtt_frontend::listener::{
        Accepted, Certificates, ClientCapacity, ConnectionInfo, ConnectionPermit, HandshakeError, ListenerState,
        PendingConnection, StepScheduler, bind, bind_all, run, run_counting,
    };

    /// The PROXY protocol, versions 1 and 2, by which a load balancer names the client's address.
    pub mod proxy {
        pub use mqtt_frontend::listener::proxy::read;
    }

    /// Connections within the process, by which the admin API publishes.
    pub mod requests {
        pub use mqtt_frontend::listener::requests::USER_PROPERTY;
    }

    /// The settings of a listener, checked by the configuration.
    pub mod settings {
        pub use mqtt_frontend::listener::settings::{
            CertificateFiles, ClientCertificates, Listen, ListenTls, Network, TlsVersion, UserFrom,
        };
    }

    /// TLS for clients.
    pub mod tls {
        pub use mqtt_frontend::listener::tls::{Loaded, load};
    }

    /// The HTTP request that starts MQTT over WebSocket (RFC 6455, section 4.2), and its answer.
    pub mod upgrade {
        pub use mqtt_frontend::listener::upgrade::answer;
    }
}

/// Finds the receivers of a topic on a worker, based on the topic trie.
pub mod router {
    pub use mqtt_frontend::router::{Found, InterestChange, Partition, Router, Subscriber, Subscribers};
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

/// One core's share of the clients.
pub mod worker {
    pub use mqtt_frontend::worker::{
        AdminRequest, ClientOrder, ClientSearch, ClientTraffic, ClientsWanted, ConnectedClient, Counters, FoundClients,
        MeteredClient, PublishedCounters, SeenLevel, SeenTopic, TopicOrder, TopicRate, TopicsRequest, UserConnections,
        WorkerChannels, WorkerConfig, WorkerHandle, channels, run, spawn,
    };
    #[doc(hidden)]
    pub use mqtt_frontend::worker::{Candidate, CandidatesWanted, RebalanceRequest};
}

/// The cluster version.
pub mod cluster_version {
    pub use mqtt_model::cluster_version::ClusterVersion;
}

/// Bugs that tests plant on purpose, to prove that they would find them.
pub mod faults {
    pub use mqtt_model::faults::{Bug, has, plant};
}

/// The ids that several modules use.
pub mod identity {
    pub use mqtt_model::identity::{
        ClientId, ConnectionId, GroupId, HashSeed, Incarnation, KeyedHash, Map, NodeId, NodeIncarnation, Principal,
        ShardId, keyed_hash, seed_hashes, stable_hash,
    };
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

/// Finds the topic filters that match a topic, at a cost that depends on the topic's depth.
pub mod trie {
    pub use mqtt_model::trie::{LevelList, LevelMap, LevelPage, Trie, ValueId};

    /// Splits topics and filters into their levels.
    pub mod levels {
        pub use mqtt_model::trie::levels::{literal_run, matches, split_level};
    }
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

/// Reads the files that users name, with a limit for their size.
pub mod bounded_file {
    pub use mqtt_runtime::bounded_file::{parts, read, read_to_string};
}

/// The clocks of a process.
pub mod clock {
    pub use mqtt_runtime::clock::{CLUSTER_TIME_AHEAD_MAX_MS, Clock, Source};
}

/// Latency histograms for the metrics.
pub mod latency {
    pub use mqtt_runtime::latency::{Latencies, PublishedLatencies};
}

/// The memory use of the process against its limit, so that it refuses work long before the kernel ends it.
pub mod memory {
    pub use mqtt_runtime::memory::{MemoryUse, Pressure};
}

/// Rate limits of clients, counted for all connections of a user or listener of this node together.
pub mod rate {
    pub use mqtt_runtime::rate::{LimitedConnection, LimitedUsers, SendRate, Sent, UserLimits};
}

/// SIGTERM and SIGINT, from the first moment of the process on.
pub mod stop_signals {
    pub use mqtt_runtime::stop_signals::StopSignals;
}

/// The replicated state machine of one shard.
pub mod shard {
    #[doc(hidden)]
    pub use mqtt_shard::{AbsentSessions, AbsentWanted, ProposedPages, WillPlace, WillTopic};
    pub use mqtt_shard::{
        Ack, Attached, ClientEpoch, Close, CloseCause, Command, Delivery, Destination, Effect, Entry, Evicted,
        Expected, Fanout, Holder, ListedSession, LongQueue, NewOwner, NewerTopics, Numbered, Open, Outcome, Overflow,
        Owner, PROBE_TOPIC, Page, PeekedMessage, PolicyError, PublishOnce, QueueClass, QueueLimits, QueuePlace,
        QueuePolicy, QueueRead, QueueUsage, QueuedId, Redistribute, Refusal, Relayed, Removal, RetainedLevel,
        RetainedPosition, Sender, SessionList, SessionOrder, SessionPlace, SessionRanking, SessionsWanted, Shard,
        ShardLimits, SharedGroup, SharedGroups, StoredSession, Subscribed, Subscribers, Subscriptions, SubscriptionsOf,
        Totals, Unassigned, Will,
    };

    /// A shard's part in backups and restores.
    pub mod backup {
        pub use mqtt_shard::backup::{
            BackupAnswer, BackupRequest, CaptureAnswer, CaptureRequest, Cut, Failure, InTransit, Obstacle,
            OutboxPositions, PartitionRecord, Piece, QueuedRecord, Record, RestoreAnswer, RestoreBatch, RestoreRequest,
            Restored, SessionRecord, ShardPosition, StoredRecord, in_transit, is_consistent,
        };
        #[doc(hidden)]
        pub use mqtt_shard::backup::{BroadcastRecord, Export, GROUPED_FIRST, ProgressRecord, Receiver};
    }

    /// Bans.
    pub mod ban {
        pub use mqtt_shard::ban::{Ban, BanChange, BanError, BanKind, Bans, Network};
    }

    /// Messages between the workers and the cluster thread.
    pub mod bus {
        pub use mqtt_shard::bus::{
            AwaitsTaking, Fallback, Flow, ForwardedAs, Interest, LeaseEnd, PeerMessage, Recipient, Recipients,
            RouteChange, RouteOwner, SelectionRequest, Targets, ToCluster, ToWorker,
        };
    }

    /// Limits of a shard.
    pub mod limits {
        pub use mqtt_shard::limits::{
            ABSENT_HEAD_ITEMS_MAX, ACK_TIMEOUT_SECONDS_MAX, ADMIN_GROUP_MEMBERS_MAX, ANSWER_WITHIN, APPLY_WORK_MAX,
            BAN_REASON_CHARS_MAX, BAN_VALUE_CHARS_MAX, BANS_BYTES_MAX, BANS_MAX, CLIENT_ID_BYTES_MAX,
            EXCHANGES_KEPT_BYTES, FILTER_BYTES_MAX, GROUP_CREDIT_FIRST, GROUP_DELIVERIES_MAX, GROUP_NAME_BYTES_MAX,
            GROUP_PREFETCH_MAX, GROUP_WAITING_MAX, GROUP_WINDOW_BYTES_MAX, HEAD_BYTES_MAX, HEADS_BYTES_PLENTY,
            MEMBER_LEASES_BYTES_MAX, MEMBER_LEASES_ITEMS_MAX, MEMBER_REDISTRIBUTED_BYTES_MAX,
            MEMBER_REDISTRIBUTED_ITEMS_MAX, MESSAGE_QUEUES_MAX, QUEUE_CLASS_NAME_LENGTH_MAX,
            QUEUE_CLASS_PATTERN_LENGTH_MAX, QUEUE_CLASSES_MAX, QUEUE_ENTRY_BYTES, QUEUE_FILTER_BYTES_MAX,
            QUEUE_FILTERS_MAX, QUEUE_GROUPS_MAX, QUEUE_NAME_BYTES_MAX, QUEUE_OWNER_BYTES_MAX, QUEUE_PARTITIONS_MAX,
            QUEUE_SHARE_BYTES_MIN, QUEUE_SWEEP_MS, QUEUES_BYTES_MAX, QUEUES_MESSAGES_MAX, RELIEF_BYTES_MAX,
            RELIEF_PAUSE_MS, RESTORED_BANS_MAX, RETAINED_PAGE_BYTES_MAX, RETAINED_PAGE_ITEMS_MAX,
            RETAINED_PAGE_STEPS_MAX, RETAINED_SEEN_MAX, ROUTE_CHANGES_MAX, RUN_BYTES_MAX, RUN_BYTES_MIN, SEGMENT_BYTES,
            SEGMENT_ITEMS_MAX, SESSION_ACKS_AHEAD_MAX, SESSION_BYTES, SESSION_EXCHANGES_MAX, SESSION_QUEUE_BYTES_MAX,
            SESSION_QUEUE_ITEMS_MAX, SESSION_SPAN_MAX, SESSION_SUBSCRIPTIONS_MAX, SESSIONS_SHARE_BYTES_MIN,
            SHARD_EVICTIONS_MAX, SHARD_LEASES_BYTES_MAX, SHARD_OUTBOX_BYTES_MAX, SHARD_PUBLISHERS_BYTES_MAX,
            SHARD_PUBLISHERS_MAX, SHARD_QUEUE_BYTES_MAX, SHARD_QUEUE_BYTES_RANGE, SHARD_RESIDENT_BYTES_MAX,
            SHARD_RETAINED_BYTES_MAX, SHARD_RETAINED_BYTES_RANGE, SHARD_RETAINED_ITEMS_MAX, SHARD_RETAINED_ITEMS_RANGE,
            SHARD_SESSIONS_BYTES_MAX, SHARD_SESSIONS_BYTES_RANGE, SHARD_SESSIONS_MAX, SHARD_SESSIONS_RANGE,
            SHARD_WILLS_BYTES_MAX, SHARING_SESSIONS_PER_LOOK_MAX, STREAM_REFUSALS_MAX, SUBSCRIPTION_BYTES,
            SWEPT_ITEMS_PER_MS, TICK_DUE_MAX, UNFINISHED_PAGE_ITEMS, UNLIMITED, WILL_MEMBERS_MIN, WILL_WAIT_MS,
        };
    }

    /// Message queues.
    pub mod message_queue {
        pub use mqtt_shard::message_queue::{
            Catalog, CatalogError, Change, Declaration, DeclaredQueue, GroupDeclaration, GroupStatus, LeaseAddress,
            MemberCommand, Membership, MessageId, MessagePage, Order, PageRead, PartitionAddress, PartitionId,
            PartitionStatus, Query, QueryAnswer, QueueCommand, QueueId, QueueRoute, QueuedMessage, Start, Verdict,
        };
        #[doc(hidden)]
        pub use mqtt_shard::message_queue::{LeaseKind, Origin};

        #[doc(hidden)]
        pub mod pages {
            pub use mqtt_shard::message_queue::pages::{
                NextPage, Opened, PageAnswer, PageQuery, Progress, Reader, ReaderAnswer, ReaderCommand, ReaderRequest,
                Span, Surplus, UnreadPage,
            };
        }
    }

    /// A `QueuePolicy` as logs, snapshots and frames hold it; for `#[serde(with)]`.
    pub mod policy_record {
        pub use mqtt_shard::policy_record::{deserialize, serialize};
    }

    #[doc(hidden)]
    pub mod presence {
        pub use mqtt_shard::presence::{Event, Listing, Payload, Peer, PresenceCommand, Reason, Routed, State, Wanted};
    }

    #[doc(hidden)]
    pub mod space {
        pub use mqtt_shard::space::{
            Histogram, LargeQueue, Limits, Outlook, PartitionUsage, QueueName, SessionSizes, SpaceCommand, Usage,
        };

        /// A shard's part in the quotas of `docs/internals/space.md`.
        pub mod quota {
            pub use mqtt_shard::space::quota::{
                Quota, QuotaCommand, QuotaLimits, QuotaOrder, QuotaOutlook, QuotaUsage, Quotas,
            };
        }
    }

    /// The unacknowledged QoS 1 and 2 messages to a client, by packet id.
    pub mod window {
        pub use mqtt_shard::window::Window;
    }
}

/// Everything that a node stores for its next start.
pub mod storage {
    #[doc(hidden)]
    pub use mqtt_storage::Pressure;
    pub use mqtt_storage::{
        Budget, Damage, Demand, Disk, ExclusiveGroup, FileDisk, Fill, GroupLog, Health, Limits, Log, MemoryDisk,
        Options, Place, PostgresPlace, PurgeHold, QueueRoom, Recovered, RedisPlace, Reservation, Sample, SegmentFiles,
        SizeLimit, SnapshotReader, SnapshotWriter, Space, Store, StoredSnapshot, Torn, Usage, newer_format,
    };
    #[cfg(feature = "test-util")]
    pub use mqtt_storage::{Crash, Faults, SimulatedDisk};

    /// The operations that the log needs from a disk.
    pub mod disk {
        #[cfg(feature = "test-util")]
        pub use mqtt_storage::disk::{Crash, Faults, SimulatedDisk};
        pub use mqtt_storage::disk::{
            Disk, Durability, Extent, FileDisk, FileName, MemoryDisk, Pending, PendingWrite, Space, WriteError,
        };
    }

    /// Limits of the log and of databases.
    pub mod limits {
        pub use mqtt_storage::limits::{
            DATABASE_BYTES_PER_SECOND_MIN, DATABASE_CONNECT_TIMEOUT, DATABASE_HEARTBEAT_INTERVAL,
            DATABASE_HEARTBEAT_TIMEOUT, DATABASE_READ_BYTES_MAX, DATABASE_READ_GAP_BYTES_MAX, DATABASE_REQUEST_TIMEOUT,
            DATABASE_RETRY, DATABASE_SEGMENT_BYTES_MAX, DATABASE_SLOW_AFTER, DATABASE_START_TIMEOUT,
            QUEUE_MEMORY_BYTES_MAX,
        };
    }

    /// The interface of the write-ahead log.
    pub mod log {
        pub use mqtt_storage::log::{
            Damage, ExclusiveGroup, GroupLog, Health, Limits, Log, Options, PurgeHold, Recovered, Torn, Usage,
        };
    }

    /// Snapshots.
    pub mod snapshot {
        pub use mqtt_storage::snapshot::{BLOCK_BYTES, SnapshotReader, SnapshotWriter, StoredSnapshot};
    }
}

/// The nodes that together are one broker.
pub mod cluster {
    /// The control plane, pure except for the requests between nodes.
    pub mod control {

        /// The restore of a backup in the control state.
        pub mod restore {
            pub use mqtt_cluster::control::restore::{Restore, RestoreStep};
        }

        /// The control group's state machine.
        pub mod state {
            pub use mqtt_cluster::control::state::{
                Answered, Control, ControlAnswer, ControlCommand, ENDED_RUNS_MAX, Joiner, MEMBERS_MAX, Member,
                MemberState, Proposal, RUN_BITS, process,
            };
        }

        /// What a node can report about the cluster.
        pub mod status {
            pub use mqtt_cluster::control::status::{
                DamagedReplica, FillCause, Lag, MemberReport, MemberStatus, Overflowed, Overflows, Overview, Report,
                ShardReport, Stage, Status,
            };
        }
    }

    /// The cluster thread of one node.
    pub mod node {
        pub use mqtt_cluster::node::check_identity;

        /// The public side of the cluster.
        pub mod api {
            pub use mqtt_cluster::node::api::{
                BootstrapError, ClusterChannels, ClusterConfig, ClusterHandle, ClusterRequest, ClusterWorld,
                FactorError, FinalizeError, Founding, HEARTBEAT, Inquiry, IsRemovedUser, LeaveError, LedSessions,
                MemberAnswer, Peek, QueueError, QueueRequest, SessionRequest, TakeOver, channels, run,
                run_with_pause_max,
            };
        }

        /// The requests of administrators about bans.
        pub mod bans {
            pub use mqtt_cluster::node::bans::{BanFailure, BanRequest};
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
            pub use mqtt_cluster::links::frames::{
                Frame, Hello, PROTOCOL, PROTOCOL_MIN, Peer, RouteFrame, RouteSource,
            };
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
}
