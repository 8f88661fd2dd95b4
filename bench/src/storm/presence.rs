//! The presence of the devices, as the admin API counts it.

use std::net::SocketAddr;

use anyhow::{Context as _, Result};

use crate::cluster;

/// The line of the configuration that turns it on.
pub(super) const SETTING: &str = "presence: { enabled: true }";

/// The numbers of online and offline clients.
pub(super) fn count(node: SocketAddr) -> Result<[u64; 2]> {
    let said = cluster::ask(node, "GET /api/v1/presence-count", "")?;
    let number = |state: &str| {
        let (_, rest) = said.split_once(&format!("\"{state}\":"))?;
        rest.split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()
    };
    Ok(number("online").zip(number("offline")).with_context(|| format!("counting presence: {said}"))?.into())
}
