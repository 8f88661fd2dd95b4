//! One turn: new clients repeat one operation at one broker.

use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::task::{JoinSet, LocalSet};
use tokio::time::{Instant, timeout_at};

use super::client::{Client, Way};
use super::operations::{Operation, Step};
use super::options::Options;
use crate::access::Access;
use crate::figure::percentile;
use crate::running::Running;

/// How long the clients may take to connect, to end their last operations, and to leave.
const ANSWER_MAX: Duration = Duration::from_secs(10);

/// The result of a turn.
pub(super) struct Sample {
    /// CPU time of all nodes for one operation.
    pub(super) cpu_us: f64,
    pub(super) median_ms: f64,
    pub(super) count: usize,
}

pub(super) fn measure(
    operation: &Operation,
    broker: &mut Running,
    access: &Access,
    options: &Options,
) -> Result<Sample> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let sample = LocalSet::new().block_on(&runtime, take(operation, broker, access, options));
    // The end of a node explains more than the error of a client.
    broker.ensure_alive()?;
    sample
}

async fn take(operation: &Operation, broker: &Running, access: &Access, options: &Options) -> Result<Sample> {
    let ways = (0..options.clients).zip(broker.nodes.iter().copied().cycle());
    let ways = ways.map(|(number, node)| Way { number, node, manner: operation.manner, access: access.clone() });
    let clients = join(ways.map(Client::begin), ANSWER_MAX).await.context("before the first operation")?;
    let (clients, _) = repeat(operation.step, clients, options.seconds / 10).await.context("in the warm-up")?;

    let cpu_before = broker.cpu_time()?;
    let (clients, mut taken_ns) = repeat(operation.step, clients, options.seconds).await?;
    let cpu = broker.cpu_time()?.saturating_sub(cpu_before);

    join(clients.into_iter().map(Client::end), ANSWER_MAX).await.context("after the last operation")?;
    taken_ns.sort_unstable();
    let (count, median_ms) = (taken_ns.len(), percentile(&taken_ns, 0.5) as f64 / 1e6);
    Ok(Sample { cpu_us: cpu.as_secs_f64() * 1e6 / count as f64, median_ms, count })
}

/// Lets each client repeat the step for so long, and at least once. Returns the clients, and the nanoseconds of each step.
async fn repeat(step: Step, clients: Vec<Client>, duration: Duration) -> Result<(Vec<Client>, Vec<u64>)> {
    let end = Instant::now() + duration;
    let loops = clients.into_iter().map(|client| repeat_until(step, client, end));
    let (clients, taken_ns): (Vec<_>, Vec<_>) = join(loops, duration + ANSWER_MAX).await?.into_iter().unzip();
    Ok((clients, taken_ns.into_iter().flatten().collect()))
}

async fn repeat_until(step: Step, mut client: Client, end: Instant) -> Result<(Client, Vec<u64>)> {
    let mut taken_ns = Vec::new();
    while taken_ns.is_empty() || Instant::now() < end {
        let begun = Instant::now();
        step(&mut client).await?;
        taken_ns.push(begun.elapsed().as_nanos() as u64);
    }
    Ok((client, taken_ns))
}

/// Runs the tasks side by side, until all have ended or one has failed.
async fn join<T: 'static, F>(tasks: impl Iterator<Item = F>, patience: Duration) -> Result<Vec<T>>
where
    F: Future<Output = Result<T>> + 'static,
{
    let (deadline, mut running, mut results) = (Instant::now() + patience, JoinSet::<Result<T>>::new(), Vec::new());
    for task in tasks {
        running.spawn_local(task);
    }
    while let Some(ended) = timeout_at(deadline, running.join_next()).await.context("the broker does not answer")? {
        results.push(ended??);
    }
    Ok(results)
}
