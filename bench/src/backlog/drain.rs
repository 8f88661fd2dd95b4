//! Compares how fast a session and the member of a group drain a backlog, each on a new cluster of three with default settings.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::back_end::{BackEnd, declare_queue};
use super::fleet::Fleet;
use super::tally::FILTER;
use super::{POLL, STALL_MAX};
use crate::fleet::slow_disk::SlowDisk;
use crate::running::{self, Running};
use crate::{broker, cluster};

const DEVICES: u32 = 500;
/// Messages a second of all devices.
const FILL_RATE: u32 = 30_000;

/// Who drains the backlog.
#[derive(Clone, Copy, Debug)]
pub enum Reader {
    /// A persistent session with its own queue.
    Session,
    /// The only member of a group without `prefetch`.
    Member,
}

/// Queues at least so many messages while the reader is away, and returns how many it gets in a second after its return.
pub fn rate(program: &Path, reader: Reader, messages: u64, sync_delay: Duration) -> Result<f64> {
    let folder = tempfile::tempdir()?;
    broker::ensure_on_disk(folder.path())?;
    let (commands, nodes) = cluster::ours(program, folder.path(), || Command::new("env"))?;
    let (running, _disk) = SlowDisk::under(sync_delay, || Running::spawn("mqtt-broker", commands, nodes, folder))?;
    // Declared after the disk, the nodes stop before their syncs fail.
    let mut running = running;
    running.wait_until_all_accept("mqtt-broker", running::try_connect)?;
    cluster::wait_until_all_lead(&running.nodes)?;
    let filter = match reader {
        Reader::Session => FILTER.to_owned(),
        Reader::Member => declare_queue(running.nodes[0], FILTER, None, None)?,
    };
    let mut back_end = BackEnd::subscribe(running.nodes[0], DEVICES, filter)?;
    back_end.set_away(true);
    let fleet = Fleet::start(&running.nodes, DEVICES)?;
    fleet.set_rate(FILL_RATE);
    until_zero("published", || messages.saturating_sub(fleet.acknowledged()))?;
    fleet.set_rate(0);
    until_zero("acknowledged", || fleet.unacknowledged())?;

    let (arrived, begun) = (back_end.arrived(), Instant::now());
    back_end.set_away(false);
    let drained = until_zero("delivered", || fleet.acknowledged().saturating_sub(back_end.arrived()));
    back_end.check().and(drained)?;
    Ok((back_end.arrived() - arrived) as f64 / begun.elapsed().as_secs_f64())
}

fn until_zero(done: &str, rest: impl Fn() -> u64) -> Result<()> {
    let (mut lowest, mut fell) = (rest(), Instant::now());
    while lowest > 0 {
        ensure!(fell.elapsed() < STALL_MAX, "{lowest} messages were not {done} within {STALL_MAX:?}");
        std::thread::sleep(POLL);
        if rest() < lowest {
            (lowest, fell) = (rest(), Instant::now());
        }
    }
    Ok(())
}
