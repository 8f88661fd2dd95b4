//! Measures the time from a publisher's PUBACK until another connection to PostgreSQL sees the message's row.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};

use super::options::Options;
use super::postgres::Table;
use super::readings;
use crate::publisher::Publisher;
use crate::running::Running;

/// Messages a second.
const RATE: u32 = 100;
/// Messages that are not measured: the first waits for the contender's start, and the others warm it up.
const WARM_UP: u32 = RATE;
/// The pause between two looks at the table. Half of it, and a query, are part of every delay.
const POLL: Duration = Duration::from_millis(1);

/// The delays in nanoseconds, sorted. A row that is seen before its PUBACK has none.
pub(super) fn measure(
    program: &mut Running,
    source: SocketAddr,
    root: &str,
    table: &Table<'_>,
    options: &Options,
) -> Result<Vec<u64>> {
    let (messages, deadline) = (WARM_UP + RATE * options.seconds, Instant::now() + options.deadline());
    let mut publisher = Publisher::connect(source)?;
    publisher.store(&[readings::publish(root, 0)])?;
    watch(program, table, 1, deadline)?;
    let (visible, acknowledged) = std::thread::scope(|scope| {
        let publishing = scope.spawn(move || publish(publisher, root, messages));
        (watch(program, table, messages, deadline), publishing.join())
    });
    let acknowledged = acknowledged.map_err(|_| anyhow!("the publisher has panicked"))??;
    let pairs = visible?.into_iter().skip(WARM_UP as usize).zip(acknowledged);
    let mut delays_ns: Vec<u64> = pairs
        .map(|(visible, acknowledged)| visible.saturating_duration_since(acknowledged).as_nanos() as u64)
        .collect();
    delays_ns.sort_unstable();
    Ok(delays_ns)
}

/// Publishes all messages but the first, and returns when those after the warm-up were acknowledged.
fn publish(mut publisher: Publisher, root: &str, messages: u32) -> Result<Vec<Instant>> {
    let (begun, period, mut acknowledged) = (Instant::now(), Duration::from_secs(1) / RATE, Vec::new());
    for number in 1..messages {
        // A random moment of its period, or the messages would keep step with a contender's timer.
        let due = begun + period * number + period.mul_f64(rand::random());
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
        publisher.store(&[readings::publish(root, number)])?;
        if number >= WARM_UP {
            acknowledged.push(Instant::now());
        }
    }
    Ok(acknowledged)
}

/// Waits for the rows of so many messages, and returns when each was first seen.
fn watch(program: &mut Running, table: &Table<'_>, messages: u32, deadline: Instant) -> Result<Vec<Instant>> {
    let mut visible = vec![None; messages as usize];
    while let Some(missing) = visible.iter().position(Option::is_none) {
        program.ensure_alive()?;
        ensure!(Instant::now() < deadline, "message {missing} has no row at the --deadline: {}", program.last_words());
        std::thread::sleep(POLL);
        let (numbers, now) = (table.numbers_from(missing)?, Instant::now());
        for number in numbers {
            if let Some(first) = visible.get_mut(number as usize) {
                first.get_or_insert(now);
            }
        }
    }
    Ok(visible.into_iter().flatten().collect())
}
