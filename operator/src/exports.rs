//! The items of private modules that releases have exported. Each is named, so that a new `pub` item there is not exported.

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
    pub use crate::broker::stored::{Stored, Unreadable};
}

/// Validates a resource.
pub mod validate {
    pub use crate::broker::validate::{Invalid, ValidBroker, ValidationError, permit, validate};
}

/// The part of cert-manager's `Certificate` that the operator sets.
pub mod certificate {
    pub use crate::kubernetes::certificate::{Certificate, CertificateSpec, CertificateStatus};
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
