//! The program `mqtt-broker` without its `main`: the command line, the configuration, start-up and reloading.
//!
//! Deliberately absent: requests and messages, and the released Rust API, which `mqtt_broker` builds on top of this crate.

#![cfg_attr(
    not(test),
    warn(
        clippy::print_stdout,
        clippy::print_stderr,
        reason = "they panic on a closed pipe; see `mqtt_runtime::terminal`"
    )
)]

pub mod certificates;
pub mod cli;
pub mod config;
pub mod limits;
pub mod local;
pub mod log_format;
pub mod log_target;
pub mod node;
pub mod reload;
mod upgrade_steps;

mod allocator;
