//! Extents: the ranges of a segment that runs need.

use std::collections::BTreeMap;
use std::ops::Range;

/// A smaller gap is not worth the memory of another extent.
const GAP_BYTES_MIN: u32 = 1 << 10;

/// How many runs need each byte of a segment.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Coverage {
    /// The number of runs from each position to the next. Neighbours differ, and the last is 0.
    steps: BTreeMap<u32, u32>,
    bytes: usize,
}

/// At most `count_max` extents that contain these ranges, in order.
pub(super) fn covering(mut ranges: Vec<Range<u32>>, count_max: usize) -> Box<[Range<u32>]> {
    ranges.sort_unstable_by_key(|range| range.start);
    let mut gap_min = GAP_BYTES_MIN;
    loop {
        ranges.dedup_by(|next, extent| {
            let joins = next.start < extent.end.saturating_add(gap_min);
            if joins {
                extent.end = extent.end.max(next.end);
            }
            joins
        });
        if ranges.len() <= count_max {
            return ranges.into();
        }
        gap_min = gap_min.saturating_mul(2);
    }
}

impl Coverage {
    /// The bytes that any run needs.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Their ranges, in order.
    pub(super) fn extents(&self) -> Vec<Range<u32>> {
        let (mut extents, mut start) = (Vec::new(), None);
        for (&position, &runs) in &self.steps {
            match runs {
                0 => extents.extend(start.take().map(|start| start..position)),
                _ => start = start.or(Some(position)),
            }
        }
        extents
    }

    /// Counts so many more runs, or fewer, for a range.
    pub(super) fn change(&mut self, range: &Range<u32>, by: i32) {
        for position in [range.start, range.end] {
            let runs = self.runs_before(position);
            self.steps.entry(position).or_insert(runs);
        }
        let mut end = range.end;
        for (&start, runs) in self.steps.range_mut(range.clone()).rev() {
            let needed = |runs: u32| if runs > 0 { (end - start) as usize } else { 0 };
            self.bytes -= needed(*runs);
            *runs = runs.saturating_add_signed(by);
            self.bytes += needed(*runs);
            end = start;
        }
        for position in [range.start, range.end] {
            if self.steps.get(&position) == Some(&self.runs_before(position)) {
                self.steps.remove(&position);
            }
        }
    }

    fn runs_before(&self, position: u32) -> u32 {
        self.steps.range(..position).next_back().map_or(0, |(_, runs)| *runs)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_smallest_gaps_are_covered_first() {
        let ranges = vec![90_000..90_010, 0..10, 500..600, 5_000..5_010];
        assert_eq!(*covering(ranges.clone(), 8), [0..600, 5_000..5_010, 90_000..90_010]);
        assert_eq!(*covering(ranges, 2), [0..5_010, 90_000..90_010]);
    }

    proptest! {
        #[test]
        fn a_byte_is_live_while_any_run_needs_it(runs in vec((0..40_u32, 1..20_u32, any::<bool>()), 0..12)) {
            let (mut coverage, mut of_kept) = (Coverage::default(), Coverage::default());
            let runs: Vec<_> = runs.into_iter().map(|(start, length, stays)| (start..start + length, stays)).collect();
            runs.iter().for_each(|(range, _)| coverage.change(range, 1));
            for (range, stays) in &runs {
                if *stays { of_kept.change(range, 1) } else { coverage.change(range, -1) }
            }
            let live: Vec<_> = (0..60).filter(|at| runs.iter().any(|(range, stays)| *stays && range.contains(at))).collect();
            prop_assert_eq!(coverage.bytes(), live.len());
            prop_assert_eq!(coverage.extents().into_iter().flatten().collect::<Vec<_>>(), live);
            prop_assert_eq!(coverage, of_kept);
        }
    }
}
