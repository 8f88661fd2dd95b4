//! Measures the memory of idle connections, which have subscribed and then do nothing, and the CPU time of a broker without any.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use crate::client::{self, Client};
use crate::figure::Figure;

/// The number of connections.
#[derive(Clone, Copy, Debug)]
pub struct Idle {
    /// Connections opened before memory is first read, so that one-time costs are not measured.
    pub before: usize,
    /// Connections whose memory is measured.
    pub connections: usize,
    /// QoS of their subscriptions.
    pub qos: u8,
    /// They have persistent sessions.
    pub persistent: bool,
}

/// Opens the connections and reads `memory` (in bytes) before and after, each time after a pause of `settle`.
pub fn run(nodes: &[SocketAddr], idle: Idle, settle: Duration, memory: impl Fn() -> Result<u64>) -> Result<Figure> {
    ensure!(idle.connections > 0, "no connections, no memory of one");
    let clients: Vec<Client> = (0..idle.before + idle.connections)
        .map(|number| Client {
            persistent: idle.persistent,
            ..Client::subscriber(format!("bench-idle-{number}"), format!("bench/idle/{number}"), idle.qos)
        })
        .collect();
    let (before, measured) = clients.split_at(idle.before);
    let _before = client::open(nodes, before)?;
    std::thread::sleep(settle);
    let empty = memory()?;
    let _measured = client::open(nodes, measured)?;
    std::thread::sleep(settle);
    Ok(Figure::Memory(memory()?.saturating_sub(empty) as f64 / idle.connections as f64))
}

/// Reads `cpu` before and after `measure`, in which nobody does anything.
pub fn rest(settle: Duration, measure: Duration, cpu: impl Fn() -> Result<Duration>) -> Result<Figure> {
    std::thread::sleep(settle);
    let (before, start) = (cpu()?, Instant::now());
    std::thread::sleep(measure);
    Ok(Figure::Rest(cpu()?.saturating_sub(before).as_secs_f64() / start.elapsed().as_secs_f64()))
}
