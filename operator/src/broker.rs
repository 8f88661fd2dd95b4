//! The `MqttBroker`: one reconcile takes its cluster one step towards the described state.
//!
//! `reconcile` runs the steps, which follow it here in their order. `validate`, `plan` and `build` are pure; requests to the API server
//! and the brokers stand before and after them. Deliberately absent: the resources that belong to a broker (`users`, `queues`, `backups`).

pub(crate) mod reconcile;

// Steps one and two: what exists, and what is asked for.
pub(crate) mod observe;
pub(crate) mod stored;
pub(crate) mod validate;

// Step three: what to do now, and every object as it should be.
pub(crate) mod plan;

pub(crate) mod build;

// Steps four and five: the writes.
pub(crate) mod apply;
pub(crate) mod status;

// Facts about a cluster that several steps use.
pub(crate) mod access;
pub(crate) mod auth_needs;
pub(crate) mod cluster_record;
pub(crate) mod config_files;
mod history;
pub(crate) mod image;
pub(crate) mod listeners;
pub(crate) mod names;
pub(crate) mod peer_pki;
mod pod_ids;
pub(crate) mod pod_life;
mod resize;

// Resources that need care: those that are too old, those of another operator, and those that are being restored.
mod rival;
pub(crate) mod too_old;
pub(crate) mod velero;

// Changes to running brokers that need no restart.
mod mounted;
mod queue_limits;
mod rebalance;
pub(crate) mod zones;
