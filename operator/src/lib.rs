//! The operator: creates MQTT brokers from `MqttBroker` resources and keeps them in the described state.
//!
//! `api` defines the resources, and `controller` watches them. `broker`, `users`, `queues`, `bridges` and `backups` each look after
//! one kind of resource, and `confinement` and `kubernetes` have what they share.
//!
//! Deliberately absent: the broker crate. The operator uses only the brokers' admin API (`mqtt_admin_api`), so that both can be upgraded
//! independently.

#[expect(unreachable_pub, reason = "the derive of KubeSchema repeats each type where nobody can reach it")]
pub mod api;
pub mod controller;
pub mod settings;
pub mod telemetry;

mod broker;

mod confinement;

mod users;

mod queues;

mod bridges;

mod backups;

pub mod broker_client;
mod exports;
mod kubernetes;
mod mutex;

// Released paths. Code within the crate names a module where it is defined.
pub use exports::{certificate, cluster_domain, leader, lease, names, pod_monitor, stored, validate};
#[doc(hidden)]
pub use queues::release_queues;

#[cfg(test)]
mod fixtures;
#[cfg(test)]
mod simulation;
