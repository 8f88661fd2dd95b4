//! Runs the released functions that convert and delegate, through their public paths, as a program of a user does.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod auth;
mod cli;
mod cluster;
mod config;
mod local;
mod shard;
