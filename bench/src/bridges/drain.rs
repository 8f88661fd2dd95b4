//! Measures one contender from its start until the target has the whole backlog.
//!
//! To count millions of messages again and again would take the cores from what is measured. So the target is only asked whether anything
//! has changed, and it is counted once it has been still for a while. The measurement ends at the last change.

use std::time::{Duration, Instant};

use anyhow::Result;

use super::contender::Destination;
use super::options::Options;
use super::readings::Counts;
use crate::backlog::usage;
use crate::running::Running;

const POLL: Duration = Duration::from_millis(20);
/// A target that has not changed for so long is counted.
const STILL: Duration = Duration::from_millis(1500);
/// What has not arrived after so long without a change is lost.
const STALL_MAX: Duration = Duration::from_secs(30);

/// A table, a topic of Kafka, a broker or an HTTP server, which is empty at first.
pub(super) trait Target {
    fn destination(&self) -> Destination;

    /// The CPU time of its server so far.
    fn cpu_time(&self) -> Result<Duration>;

    /// A number that is cheap to get, and that changes whenever readers can see more.
    fn progress(&self) -> Result<u64>;

    /// Compares all that readers can see with the backlog of so many messages.
    fn count(&self, messages: u32) -> Result<Counts>;
}

/// The result of one contender.
#[derive(Clone, Copy, Debug)]
pub(super) struct Drained {
    /// Different messages at the target.
    pub(super) delivered: u64,
    pub(super) counts: Counts,
    /// The contender was stopped at the deadline, so what it has not delivered need not be lost.
    pub(super) is_late: bool,
    pub(super) elapsed: Duration,
    /// CPU time of the contender, the source and the target.
    pub(super) cpu: [Duration; 3],
    pub(super) peak_bytes: u64,
}

/// `start` starts the contender, and `source` is the process of the broker that it reads from.
pub(super) fn measure(
    start: impl FnOnce() -> Result<Running>,
    source: u32,
    target: &dyn Target,
    options: &Options,
) -> Result<Drained> {
    let (source_before, target_before) = (usage::cpu_time(source)?, target.cpu_time()?);
    let (mut progress, begun) = (target.progress()?, Instant::now());
    let mut program = start()?;
    let (mut elapsed, mut cpu, mut is_counted) = (Duration::ZERO, [Duration::ZERO; 3], true);
    let (mut complete, mut is_late) = (None, false);
    while complete.is_none() && !is_late && begun.elapsed() - elapsed < STALL_MAX {
        std::thread::sleep(POLL);
        program.ensure_alive()?;
        if std::mem::replace(&mut progress, target.progress()?) != progress {
            (elapsed, is_counted) = (begun.elapsed(), false);
            cpu = [
                usage::cpu_time(program.process_id(0))?,
                usage::cpu_time(source)?.saturating_sub(source_before),
                target.cpu_time()?.saturating_sub(target_before),
            ];
            is_late = elapsed > options.deadline();
        } else if !is_counted && begun.elapsed() - elapsed > STILL {
            is_counted = true;
            complete = Some(target.count(options.messages)?).filter(|counts| counts.lost == 0);
        }
    }
    let peak_bytes = usage::peak_bytes(program.process_id(0))?;
    program.stop(0)?;
    let counts = complete.map_or_else(|| target.count(options.messages), Ok)?;
    if counts.lost > 0 {
        eprintln!("the last line of the contender: {}", program.last_words());
    }
    Ok(Drained { delivered: u64::from(options.messages) - counts.lost, counts, is_late, elapsed, cpu, peak_bytes })
}
