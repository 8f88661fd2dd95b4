//! How many clients each round of a rebalance disconnects, and whether the rounds lead anywhere. `counts` are the connections of each node.

use std::cmp::Reverse;

/// A node may differ from its share by this part of it, and always by one connection.
const TOLERANCE_PERCENT: u64 = 5;
/// The first round is small, since nobody knows yet whether clients come back.
const FIRST_ROUND_MIN: u64 = 10;
/// The disconnects of one round take no longer than this.
const ROUND_SECONDS_MAX: u64 = 30;
/// Progress is judged after so many disconnects for each node. A fair load balancer then misses a node in one of 160,000 cases at most.
const TRIAL_DISCONNECTS_PER_NODE: u64 = 12;
/// Progress may be this many times slower than behind a fair load balancer.
const SLOWNESS_MAX: u64 = 8;

/// The size of the next round, and the progress since it was last judged.
pub(super) struct Rounds {
    size: u64,
    size_max: u64,
    surplus_before_trial: u64,
    disconnects_of_trial: u64,
}

impl Rounds {
    pub(super) fn new(counts: &[u64], rate: u32) -> Rounds {
        let total: u64 = counts.iter().sum();
        let size_max = (total / 4).min(u64::from(rate) * ROUND_SECONDS_MAX).max(FIRST_ROUND_MIN);
        let size = noise(total).clamp(FIRST_ROUND_MIN, size_max);
        Rounds { size, size_max, surplus_before_trial: surplus(counts), disconnects_of_trial: 0 }
    }

    /// How many clients each node disconnects in the next round.
    pub(super) fn quotas(&self, counts: &[u64]) -> Vec<u64> {
        let all = surplus(counts).max(self.size);
        surpluses(counts).map(|own| (own * self.size).div_ceil(all)).collect()
    }

    /// Takes the result of a round. False if the clients come back to the nodes that they have left.
    pub(super) fn advance(&mut self, disconnected: u64, counts: &[u64]) -> bool {
        self.size = (2 * self.size).min(self.size_max);
        self.disconnects_of_trial += disconnected;
        let nodes = counts.len() as u64;
        if self.disconnects_of_trial < (TRIAL_DISCONNECTS_PER_NODE * nodes).max(2 * noise(counts.iter().sum())) {
            return true;
        }
        let needed = std::mem::take(&mut self.disconnects_of_trial) / (SLOWNESS_MAX * nodes);
        let before = std::mem::replace(&mut self.surplus_before_trial, surplus(counts));
        self.surplus_before_trial + needed <= before || is_balanced(counts)
    }
}

/// Equal shares of all connections. The fullest nodes keep the remainder.
pub(super) fn shares(counts: &[u64]) -> Vec<u64> {
    let (total, nodes) = (counts.iter().sum::<u64>(), counts.len().max(1) as u64);
    let mut fullest: Vec<usize> = (0..counts.len()).collect();
    fullest.sort_by_key(|node| Reverse(counts[*node]));
    let mut shares = vec![total / nodes; counts.len()];
    fullest.iter().take((total % nodes) as usize).for_each(|node| shares[*node] += 1);
    shares
}

/// The connections above the shares.
pub(super) fn surplus(counts: &[u64]) -> u64 {
    surpluses(counts).sum()
}

pub(super) fn is_balanced(counts: &[u64]) -> bool {
    let mut nodes = counts.iter().zip(shares(counts));
    nodes.all(|(count, share)| count.abs_diff(share) <= (share * TOLERANCE_PERCENT / 100).max(1))
}

/// How many of `total` clients may come or go by themselves during a round.
pub(super) fn noise(total: u64) -> u64 {
    total / 200
}

fn surpluses(counts: &[u64]) -> impl Iterator<Item = u64> {
    counts.iter().zip(shares(counts)).map(|(count, share)| count.saturating_sub(share))
}

#[cfg(test)]
mod tests {
    use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

    use super::*;

    const FLEETS: [&[u64]; 5] = [
        &[110, 84, 106, 0, 0],
        &[7, 0, 0],
        &[1000, 0],
        &[18_000, 18_000, 18_000, 0, 0],
        &[500, 500, 500, 500, 500, 500, 500, 500, 0],
    ];

    /// Whether the rounds end in balance, and their disconnects. The balancer gets a client's last node and the number of the disconnect.
    fn rebalance(fleet: &[u64], balancer: impl Fn(usize, u64) -> u64) -> (bool, u64) {
        let (mut counts, mut rounds, mut disconnects) = (fleet.to_vec(), Rounds::new(fleet, 100), 0);
        while !is_balanced(&counts) {
            let quotas = rounds.quotas(&counts);
            for (node, quota) in quotas.iter().enumerate() {
                for _ in 0..*quota {
                    disconnects += 1;
                    counts[node] -= 1;
                    counts[balancer(node, disconnects) as usize % fleet.len()] += 1;
                }
            }
            if !rounds.advance(quotas.iter().sum(), &counts) {
                return (false, disconnects);
            }
        }
        (true, disconnects)
    }

    #[test]
    fn shares_add_up_and_small_differences_are_left_alone() {
        assert_eq!(shares(&[0, 9, 2]), [3, 4, 4]);
        assert_eq!(surplus(&[110, 84, 106, 0, 0]), 120);
        assert!(is_balanced(&[]) && is_balanced(&[5]) && is_balanced(&[2, 0, 0]) && is_balanced(&[105, 95]));
        assert!(!is_balanced(&[3, 0, 0]) && !is_balanced(&[106, 94]) && !is_balanced(&[103, 103, 94]));
    }

    #[test]
    fn behind_a_fair_balancer_it_takes_about_one_disconnect_for_each_client() {
        for fleet in FLEETS {
            let total: u64 = fleet.iter().sum();
            let (is_even, disconnects) = rebalance(fleet, |_, number| number);
            assert!(is_even && disconnects <= total, "{fleet:?} in turn: {disconnects}");
            for seed in 0..20 {
                let random = BuildHasherDefault::<DefaultHasher>::default();
                let (is_even, disconnects) = rebalance(fleet, |_, number| random.hash_one((seed, number)));
                assert!(is_even && disconnects <= total * 3 / 2 + 30, "{fleet:?}, seed {seed}: {disconnects}");
            }
        }
    }

    #[test]
    fn behind_a_sticky_balancer_it_gives_up_early() {
        for fleet in FLEETS {
            let (is_even, disconnects) = rebalance(fleet, |node, _| node as u64);
            let most = (fleet.iter().sum::<u64>() / 50).max(20 * fleet.len() as u64);
            assert!(!is_even && disconnects <= most, "{fleet:?}: {disconnects}");
        }
    }

    #[test]
    fn it_gives_up_on_a_node_that_the_balancer_does_not_know() {
        let (is_even, disconnects) = rebalance(&[110, 84, 106, 0, 0], |_, number| number % 4);
        assert!(!is_even && disconnects < 450, "{disconnects}");
    }
}
