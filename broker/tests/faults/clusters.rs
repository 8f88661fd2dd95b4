//! Prepares the nodes of a cluster, without starting them: of this project's broker, or of another one.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use mqtt_test_support::cluster::local_commands;

use crate::faults::admin::{ADMIN_PORT, Broker, TOKEN};
use crate::faults::node::{MQTT_PORT, Node, compile_shim, data_dir};
use crate::faults::world::{FOUNDERS, NODES, ip};

const PEER_PORT: u16 = 7000;
/// An arbitrary port: it is replaced in the files of `mqtt-broker local`.
const LOCAL_PORT: u16 = 20_000;
/// Becomes a node of RabbitMQ.
const RABBITMQ_NODE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../bench/peers/rabbitmq/node");

/// All nodes of this project's broker.
pub(crate) fn ours(directory: &Path) -> Result<Vec<Node>> {
    let commands = local_commands(directory, NODES, LOCAL_PORT)?;
    let (shim, token) = (compile_shim(directory)?, directory.join("token"));
    fs::write(&token, TOKEN)?;
    let nodes = commands.into_iter().enumerate().map(|(number, command)| {
        move_to_its_address(number, Path::new(command.last().context("an empty line")?), &token)?;
        Node::prepare(directory, number, Broker::Ours, command, &shim)
    });
    nodes.collect()
}

/// Changes a configuration for one machine to one for the node's namespace.
fn move_to_its_address(number: usize, config: &Path, token: &Path) -> Result<()> {
    let mut text = fs::read_to_string(config)?;
    for node in 0..NODES {
        let (local, own) = (LOCAL_PORT + 2000 + node as u16, ip(node));
        text = text.replace(&format!("127.0.0.1:{local}"), &format!("{own}:{PEER_PORT}"));
    }
    let (own, mqtt) = (ip(number), LOCAL_PORT + number as u16);
    text = text
        .replace(&format!("mqtt://127.0.0.1:{mqtt}"), &format!("mqtt://{own}:{MQTT_PORT}\n    allow_anonymous: true"));
    text = text.replace(
        &format!("admin: {{ listen: \"127.0.0.1:{}\" }}", mqtt + 1000),
        &format!("admin: {{ listen: \"{own}:{ADMIN_PORT}\", token_file: \"{}\" }}", token.display()),
    );
    // The certificate that all nodes share is not for their addresses here.
    text = text.replace("  tls:\n", "  tls:\n    names: [localhost]\n");
    Ok(fs::write(config, text)?)
}

/// The nodes of a RabbitMQ cluster with quorum queues; `packages` are those of `mqtt-bench peers rabbitmq`.
pub(crate) fn rabbitmq(directory: &Path, packages: &Path) -> Result<Vec<Node>> {
    let packages =
        packages.canonicalize().with_context(|| format!("{}: run `mqtt-bench peers`", packages.display()))?;
    let shim = compile_shim(directory)?;
    let members: Vec<String> = (0..FOUNDERS).map(|node| format!("{}:{MQTT_PORT}", ip(node))).collect();
    let nodes = (0..FOUNDERS).map(|number| {
        let place: PathBuf = data_dir(directory, number);
        let own = [RABBITMQ_NODE, &packages.to_string_lossy(), &place.to_string_lossy(), &number.to_string()];
        let command = own.into_iter().map(str::to_owned).chain(members.iter().cloned()).collect();
        Node::prepare(directory, number, Broker::RabbitMq, command, &shim)
    });
    nodes.collect()
}

/// The versions of both brokers, for the report.
pub(crate) fn versions(packages: &Path) -> Result<String> {
    let folder = packages.join("usr/lib/rabbitmq/lib");
    let found =
        fs::read_dir(&folder).with_context(|| format!("{}: run `mqtt-bench peers rabbitmq`", folder.display()))?;
    let server = found.filter_map(|entry| entry.ok()?.file_name().into_string().ok()).next();
    let version = server.as_deref().and_then(|name| name.strip_prefix("rabbitmq_server-"));
    let version = version.with_context(|| format!("no RabbitMQ in {}", folder.display()))?;
    Ok(format!("mqtt-broker {}, RabbitMQ {version} with quorum queues", env!("CARGO_PKG_VERSION")))
}
