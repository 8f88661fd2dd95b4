//! What the resources share of Kubernetes. Deliberately absent: any decision about a broker, a user, a queue or a backup.

// Leader election among several operators.
pub mod leader;
pub mod lease;

// Watching kinds that may not be installed.
pub(crate) mod kind;
pub(crate) mod watched;

// When the resources that name a broker are looked after.
pub(crate) mod schedule;

// Reporting to people.
pub(crate) mod api_error;
pub(crate) mod event;
pub(crate) mod readiness;
pub(crate) mod status;
pub(crate) mod verdict;

// Values in objects and in the cluster's DNS.
pub mod cluster_domain;
pub(crate) mod content_hash;
pub(crate) mod quantity;

// The kinds of other operators.
pub(crate) mod certificate;
pub(crate) mod pod_monitor;
