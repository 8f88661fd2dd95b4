//! Users with the hash of a generated password and with the same rule, either in files or stored in the cluster.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::client;
use super::options::{Options, Users};
use crate::cluster;

/// Configures the nodes. Returns the commands that enrol the users once `node` runs.
pub(super) fn prepare(
    program: &Path,
    folder: &Path,
    node: SocketAddr,
    options: &Options,
    password: &str,
) -> Result<Vec<Command>> {
    let (passwords, rules, hash) =
        (folder.join("users"), folder.join("acl"), STANDARD.encode(digest(&SHA256, password.as_bytes())));
    let line = |number| format!("{}:$sha256$prefix$${hash}\n", client::name(number));
    fs::write(&passwords, String::from_iter((0..options.devices + options.early_clients()).map(line)))?;
    if options.users == Some(Users::File) {
        fs::write(&rules, "pattern readwrite devices/#\n")?;
        cluster::configure(
            folder,
            options.nodes,
            &format!("auth: {{ password_file: {passwords:?}, acl_file: {rules:?} }}"),
        )?;
        return Ok(Vec::new());
    }
    cluster::configure(folder, options.nodes, "auth: { stored_users: true }")?;
    let ctl = |arguments| {
        let mut command = Command::new(program);
        command.args(["ctl", &format!("--admin={}", cluster::admin(node))]).args(arguments).current_dir(folder);
        command
    };
    Ok([["role", "set", "device", "allow all devices/#"], ["user", "import", "--role=device", "users"]].map(ctl).into())
}

pub(super) fn enrol(mut command: Command) -> Result<()> {
    let done = command.output()?;
    ensure!(done.status.success(), "mqtt-broker ctl: {}", String::from_utf8_lossy(&done.stderr));
    Ok(())
}
