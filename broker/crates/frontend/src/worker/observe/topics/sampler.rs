//! Decides which runs of messages are recorded: all within a budget, and beyond it a random sample.

use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};

use crate::limits::{SEEN_RUNS_BURST, SEEN_RUNS_PER_TICK, SEEN_SAMPLE_WEIGHT, TICK_MS};
use crate::router::PARTS;

pub(super) struct Sampler {
    /// Runs that may still be recorded without sampling.
    budget: u32,
    /// The hashes of the topics that have come beyond the budget in this second. The first run of each is recorded, so that a flood on
    /// other topics does not hide it.
    met: Box<[bool; PARTS]>,
    ticks: u64,
    /// Runs until the next sample. It is random, since publishers go through their topics in a fixed order.
    gap: u32,
    random: SmallRng,
    has_skipped: bool,
}

impl Sampler {
    pub(super) fn new() -> Sampler {
        let (met, random) = (Box::new([false; PARTS]), SmallRng::seed_from_u64(0));
        Sampler { budget: SEEN_RUNS_BURST, met, ticks: 0, gap: SEEN_SAMPLE_WEIGHT, random, has_skipped: false }
    }

    /// The number of runs that the next one stands for; `None` if it is not recorded. `part` is the hash of its topic.
    #[inline]
    pub(super) fn weight(&mut self, part: u16) -> Option<u32> {
        if self.budget > 0 {
            self.budget -= 1;
            return Some(1);
        }
        if !std::mem::replace(&mut self.met[usize::from(part) % PARTS], true) {
            return Some(1);
        }
        self.gap -= 1;
        if self.gap > 0 {
            self.has_skipped = true;
            return None;
        }
        self.gap = self.random.random_range(1..2 * SEEN_SAMPLE_WEIGHT);
        Some(SEEN_SAMPLE_WEIGHT)
    }

    pub(super) fn tick(&mut self) {
        self.budget = (self.budget + SEEN_RUNS_PER_TICK).min(SEEN_RUNS_BURST);
        self.ticks += 1;
        if self.ticks.is_multiple_of(1000 / TICK_MS) {
            self.met.fill(false);
        }
    }

    /// Whether a run was ever left out.
    pub(super) fn has_skipped(&self) -> bool {
        self.has_skipped
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn beyond_the_budget_a_flood_is_estimated_and_hides_no_quiet_topic() {
        let mut sampler = Sampler::new();
        assert!((0..SEEN_RUNS_BURST).all(|_| sampler.weight(0) == Some(1)));
        assert!(!sampler.has_skipped());
        let (mut estimates, mut recorded) = ([0; 8], 0);
        for run in 0..800_000_usize {
            if let Some(weight) = sampler.weight((run % 8) as u16) {
                estimates[run % 8] += weight;
                recorded += 1;
            }
        }
        assert!(estimates.iter().all(|runs| (90_000..110_000).contains(runs)), "{estimates:?}");
        assert!(recorded < 14_000 && sampler.has_skipped(), "{recorded}");
        assert_eq!(sampler.weight(100), Some(1));
        // A second later, the same holds for its next message.
        (0..10).for_each(|_| sampler.tick());
        assert!((0..10 * SEEN_RUNS_PER_TICK).all(|_| sampler.weight(0) == Some(1)));
        assert_eq!(sampler.weight(100), Some(1));
    }
}
