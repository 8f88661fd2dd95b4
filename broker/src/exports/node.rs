//! Starts a node.

pub use crate::released::node::{Node, check_files, check_peer_certificate, start, with_zone_from_file};

#[doc(hidden)]
pub use super::cli::{ctl, passwd, recover};
