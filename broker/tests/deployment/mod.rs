//! Clusters without Kubernetes, set up as a user does: `mqtt-broker local`, three VMs and compose; and moving in from Mosquitto.

mod certificates;
mod default_store;
mod import_back_ends;
mod import_commands;
mod import_conf;
mod import_emqx;
mod import_exposure;
mod import_retained;
mod import_sources;
mod import_tls;
mod import_users;
mod imported;
mod limited_broker;
mod local;
mod log_levels;
mod manual;
mod new_cluster;
pub(crate) mod old_broker;
mod pipes;
mod sandbox;
mod shell;
mod unoptimised;
mod variables;
