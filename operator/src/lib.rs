//! The operator: creates MQTT brokers from `MqttBroker` resources and keeps them in the described state.
//!
//! A reconcile has five steps, and the modules are in that order. `validate`, `plan` and `build` are pure. Requests to
//! the API server and the brokers happen in `observe`, `apply` and `status`, and in `reconcile` with its helpers `users`,
//! `message_queues`, `queue_limits`, `rebalance`, `mounted`, `pod_ids`, `legacy`, `rival` and `backups`.
//!
//! Deliberately absent: the broker crate. The operator uses only the brokers' admin API, so that both can be upgraded
//! independently.

#[expect(unreachable_pub, reason = "the derive of KubeSchema repeats each type where nobody can reach it")]
pub mod api;
mod api_error;
pub mod certificate;
pub mod cluster_domain;
mod cluster_record;
mod content_hash;
mod image;
mod kind;
mod mutex;
pub mod names;
mod password_hash;
pub mod pod_monitor;
mod quantity;
mod resize;
pub mod settings;
pub mod stored;

mod apply;
mod build;
mod observe;
mod peer_pki;
mod plan;
mod status;
mod users;
pub mod validate;
mod watched;

mod backups;
pub mod broker_client;
pub mod controller;
mod event;
pub mod leader;
pub mod lease;
mod legacy;
mod message_queues;
mod mounted;
mod pod_ids;
mod queue_limits;
mod rebalance;
mod reconcile;
mod restore;
mod rival;
pub mod telemetry;
mod zones;

#[doc(hidden)]
pub use message_queues::release_queues;

#[cfg(test)]
mod fixtures;
#[cfg(test)]
mod simulation;
