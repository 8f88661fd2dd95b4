//! Bytes between nodes: networks, links, and the frames that links carry.
//!
//! Deliberately absent: what a frame's content means.

pub mod dialer;
pub mod frames;
pub(crate) mod incompatible;
pub mod link;
pub mod net;
pub mod pace;
pub mod tasks;
