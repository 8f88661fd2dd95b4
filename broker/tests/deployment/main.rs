//! Clusters without Kubernetes, set up as a user does: `mqtt-broker local`, three VMs and compose; and moving in from Mosquitto.

#![allow(clippy::unwrap_used, missing_docs)]
#![allow(clippy::disallowed_methods, reason = "these processes live in real time")]

mod certificates;
mod import_retained;
mod import_users;
mod local;
mod manual;
mod old_broker;
mod shell;
