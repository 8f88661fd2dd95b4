//! Measures what other clients notice while a role of many connected persistent sessions is narrowed, and then reverted.
//!
//! Each session has a stored user of its own. One message is published while the role is narrow: no session may get it then, and
//! every session must get it after the revert.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::{Args, value_parser};

use super::bystanders::{self, report};
use super::device::BROADCAST_TOPIC;
use super::enrolment::{LOCAL, import, set_role, start_with_users};
use super::fan_out::{connect_all, tally};
use super::folder::Folder;
use super::nodes::{Nodes, find_program};
use super::options::{DEVICES_MAX, NodeOptions};
use super::thread::Shared;
use crate::admin_api::ask;

const SESSIONS_PER_PROCESS: u32 = 12_000;
/// The time in which a message that is wrongly sent would arrive.
const REST: Duration = Duration::from_secs(2);
/// How often the nodes' metrics are read.
const SCRAPE_PAUSE: Duration = Duration::from_millis(500);

/// What to measure.
#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) nodes: NodeOptions,
    /// Number of sessions
    #[arg(long, value_parser = value_parser!(u32).range(1..=i64::from(DEVICES_MAX)), default_value_t = 100_000)]
    sessions: u32,
    /// Number of nodes; the sessions of each must be a thousand below `ulimit -Hn`
    #[arg(long, value_parser = value_parser!(u16).range(3..=9), default_value_t = 3)]
    members: u16,
    /// The longest that a bystander may wait
    #[arg(long, default_value_t = 1000)]
    wait_ms_max: u64,
}

/// Measures the broker `program`, and prints a line for each step. Fails if a bystander waits too long, or a session is disconnected.
pub(crate) fn run(program: &Path, options: &Options) -> Result<()> {
    let (program, folder) = (find_program(program)?, Folder::open(options.nodes.data.as_deref())?);
    folder.clear()?;
    let mut nodes = Nodes::prepare_cluster_of(options.members, &program, &folder, &options.nodes)?;
    let (sessions, addresses) = (options.sessions, nodes.addresses(0..options.members));
    start_with_users(&mut nodes, &folder, 0..options.members, BROADCAST_TOPIC)?;
    import(&mut nodes, &folder, "device", sessions)?;
    let passwords = folder.running().join("device-passwords.csv");
    let mut loads = connect_all(&mut nodes, sessions, SESSIONS_PER_PROCESS, Some(&passwords))?;
    let disconnects_before = tally(&mut loads)?.disconnects;

    let (others, spawned) = (Shared::default(), Instant::now());
    let _bystanders = bystanders::spawn(&others, &addresses, Some(LOCAL))?;
    nodes.until("the bystanders are served", |_| Ok(others.lock().are_served(spawned)))?;
    others.lock().disturbed.clear();
    let wait_max = Duration::from_millis(options.wait_ms_max);

    let begun = Instant::now();
    change_role(&mut nodes, "elsewhere/#")?;
    nodes.until("all subscriptions are suspended", |_| Ok(suspended(&addresses)? == sessions))?;
    let narrow_was_calm = report(&format!("narrow: {sessions} are suspended"), begun, &others, wait_max);

    let begun = Instant::now();
    let message = format!(r#"{{"topic":"{BROADCAST_TOPIC}","qos":1,"payload":"\u0000\u0000\u0000\u0001"}}"#);
    let said = ask(addresses[0], "POST /api/v1/publish", &message)?;
    ensure!(said.starts_with("HTTP/1.1 2"), "the message is not acknowledged: {said}");
    nodes.wait(REST)?;
    let leaked = tally(&mut loads)?.delivered;
    ensure!(leaked == 0, "{leaked} sessions have got a message that they may not read");
    let publish_was_calm = report("publish: the message is withheld", begun, &others, wait_max);

    let begun = Instant::now();
    change_role(&mut nodes, BROADCAST_TOPIC)?;
    nodes.until("all sessions have the message", |_| Ok(tally(&mut loads)?.delivered == sessions))?;
    nodes.until("no subscription is suspended", |_| Ok(suspended(&addresses)? == 0))?;
    let revert_was_calm = report(&format!("revert: {sessions} have the message"), begun, &others, wait_max);

    let disconnects = tally(&mut loads)?.disconnects - disconnects_before;
    ensure!(disconnects == 0, "{disconnects} sessions were disconnected");
    let was_calm = narrow_was_calm && publish_was_calm && revert_was_calm;
    ensure!(was_calm, "a bystander was refused or disconnected, or waited for longer than --wait-ms-max");
    Ok(())
}

/// Repeats the request, which fails while a busy node has not confirmed the change.
fn change_role(nodes: &mut Nodes<'_>, topics: &str) -> Result<()> {
    nodes.until("the role is changed", |nodes| {
        Ok(set_role(nodes, "device", topics).inspect_err(|error| eprintln!("{error}")).is_ok())
    })
}

/// The suspended subscriptions that the nodes have last counted.
fn suspended(nodes: &[SocketAddr]) -> Result<u32> {
    std::thread::sleep(SCRAPE_PAUSE);
    let metrics = nodes.iter().map(|node| ask(*node, "GET /metrics", "")).collect::<Result<String>>()?;
    let samples = metrics.lines().filter(|line| line.starts_with("mqtt_broker_suspended_subscriptions{"));
    Ok(samples.filter_map(|line| line.rsplit(' ').next()?.parse::<u32>().ok()).sum())
}
