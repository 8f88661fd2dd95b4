//! The items of private modules that releases have exported. Each is named, so that a new `pub` item there is not exported.

/// The resources, with every default and every rule in their schemas.
pub mod api {
    #[cfg(not(test))]
    pub use crate::released::resources::{
        Access, AclMode, AclsSecret, Algorithm, Amount, Auth, BackupPhase, BackupStorage, Binding, BrokerRef, ClientCa,
        ClientCertificate, ClientCertificates, ClientService, Database, DeletionPolicy, DisruptionBudget,
        ExternalTrafficPolicy, Finalize, Group, GroupStatus, ImagePullPolicy, IpFamily, IpFamilyPolicy, IssuerRef, Jwt,
        Keep, Limits, Listener, ListenerStatus, ListenerTls, ListenerType, LocalBrokerRef, Log, LogFormat, LoginServer,
        Monitoring, MqttBackup, MqttBackupSchedule, MqttBackupScheduleSpec, MqttBackupScheduleStatus, MqttBackupSpec,
        MqttBackupStatus, MqttBroker, MqttBrokerSpec, MqttBrokerStatus, MqttQueue, MqttQueueSpec, MqttQueueStatus,
        MqttUser, MqttUserSpec, MqttUserStatus, NetworkPolicySettings, Order, Overflow, PasswordSecret,
        PasswordsSecret, Permission, Persistence, ProxyProtocol, QueueClass, QueueColumns, QueueDeletionPolicy, Queues,
        Replication, Resources, RestoreFrom, S3Storage, SecretKey, Served, ServiceAccountRef, ServiceAccounts,
        ServiceType, ShardLimits, SharedSubscriptions, Spread, Spreading, Storage, StoreStatus, Strategy, TlsVersion,
        TrafficDistribution, Upgrade, UserFrom, UserLimits, VolumeStorage, WithoutAnswer,
    };
    #[cfg(not(test))]
    #[doc(hidden)]
    pub use crate::released::resources::{
        BridgeColumns, BridgeConnection, BridgeSource, BridgeTarget, ConfinedNamespace, Devices, Encryption,
        JobSettings, KeptBackup, KeyRef, LoginFormat, MqttBridge, MqttBridgeSpec, MqttBridgeStatus, NameRef, Presence,
        Rebalance, SecretParts, Sessions, ValueSource, Variable, VariablesSource,
    };
    pub use crate::resources::{
        BEGIN_ANEW_ANNOTATION, CA_KEY, CONSENT_LABEL, FILE_ANNOTATION, JWKS_KEY, LISTENER_NAME_MAX, LISTENERS_MAX,
        NAME_LENGTH_MAX, OWNER_ANNOTATION, PAUSED_ANNOTATION, REPLICAS_ACCEPTED_MAX, REPLICAS_MAX,
        RESERVED_CONFIG_KEYS, RESERVED_LISTENER_NAMES, SCHEDULE_LABEL, TOKEN_KEY, UNLIMITED, URL_KEY, condition, crds,
        listener_policy,
    };
}

/// The names and labels of all objects of a resource.
pub mod names {
    pub use crate::broker::names::{
        ADMIN_PORT, APPLIED_HASH_ANNOTATION, BROKER_LABEL, CLAIM_SIZE_ANNOTATION, CLUSTER_ID_ANNOTATION, DATA_VOLUME,
        FILES_ANNOTATION, IMAGE_ANNOTATION, LINEAGE_ANNOTATION, NOT_AFTER_ANNOTATION, Names, OPERATOR,
        OPERATOR_ANNOTATION, PEER_PORT, PROBE_PORT, READ_TOKEN_KEY, RESTART_HASH_ANNOTATION, USER_FILES_MAX,
        WATCH_SELECTOR, ZONE_ANNOTATION,
    };
}

/// An `MqttBroker` as the API server holds it.
pub mod stored {
    pub use crate::broker::stored::Unreadable;
    #[cfg(not(test))]
    pub use crate::released::stored::Stored;
}

/// Validates a resource.
pub mod validate {
    pub use crate::broker::validate::{Invalid, ValidationError};
    #[cfg(not(test))]
    pub use crate::released::validate::{ValidBroker, permit, validate};
}

/// The part of cert-manager's `Certificate` that the operator sets.
pub mod certificate {
    pub use crate::kubernetes::certificate::CertificateStatus;
    #[cfg(not(test))]
    pub use crate::released::certificate::{Certificate, CertificateSpec};
}

/// The DNS domain of the Kubernetes cluster, where the user has not set it.
pub mod cluster_domain {
    pub use crate::kubernetes::cluster_domain::choose;
}

/// Runs the controller whenever this operator holds the lease.
pub mod leader {
    pub use crate::kubernetes::leader::run;
}

/// Leader election with a Lease.
pub mod lease {
    pub use crate::kubernetes::lease::Candidate;
}

/// The part of the Prometheus operator's `PodMonitor` that the operator sets.
pub mod pod_monitor {
    pub use crate::kubernetes::pod_monitor::{PodMetricsEndpoint, PodMonitor, PodMonitorSpec};
}
