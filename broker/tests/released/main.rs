//! Runs the released functions that convert and delegate, through their public paths, as a program of a user does.

mod auth;
mod cluster;
mod shard;
mod config;
