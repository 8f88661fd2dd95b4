//! The operator: creates MQTT brokers from `MqttBroker` resources and keeps them in the described state.
//!
//! `resources` defines the resources, and `controller` watches them. `broker`, `users`, `queues`, `bridges` and `backups` each look after
//! one kind of resource, and `confinement` and `kubernetes` have what they share.
//!
//! This library is internal: it exports what the program needs, and changes freely.
//!
//! Deliberately absent: the broker crate. The operator uses only the brokers' admin API (`mqtt_admin_api`), so that both can be upgraded
//! independently.

pub mod controller;
pub mod settings;
pub mod telemetry;

mod resources;

mod broker;

mod confinement;

mod users;

mod queues;

mod bridges;

mod backups;

pub mod broker_client;
mod kubernetes;
mod mutex;
mod recent;
mod references;

pub use broker::names::ADMIN_PORT;
pub use kubernetes::{cluster_domain, leader, lease};
pub use queues::release_queues;
pub use resources::{crds, listener_policy};

#[cfg(test)]
mod fixtures;
#[cfg(test)]
mod simulation;
