//! Clusters without Kubernetes, set up as a user does: `mqtt-broker local`, three VMs and compose.

#![allow(clippy::unwrap_used, missing_docs)]
#![allow(clippy::disallowed_methods, reason = "these processes live in real time")]

mod certificates;
mod local;
mod manual;
mod shell;
