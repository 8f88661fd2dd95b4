//! What clients have met so far, as numbers that a load process sends in one line.

use std::ops::{Index, IndexMut};
use std::time::SystemTime;

use anyhow::{Context as _, Result};

/// A number of a [`Tally`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Count {
    /// Clients that have a connection and its SUBACK now.
    In,
    /// Clients of a killed node that have had no PUBACK since.
    Stranded,
    /// Clients whose node was killed.
    Displaced,
    /// Connections that ended after their SUBACK, unless they were cut or their node was killed.
    Disconnects,
    Wills,
    Unreachable,
    ClosedBeforeConnack,
    NoConnack,
    Unavailable,
    OtherConnack,
    ClosedBeforeSuback,
    NoSuback,
    SubscriptionRefused,
    /// Sockets that the load itself could not make.
    NoSocket,
}

/// The last time that something happened to any client.
#[derive(Clone, Copy, Debug)]
pub(super) enum Last {
    Suback,
    /// A client of a killed node got a SUBACK.
    Return,
    /// A client of a killed node got its first PUBACK.
    Puback,
}

/// The ways in which an attempt to get in fails.
pub(super) const REFUSALS: [(Count, &str); 8] = [
    (Count::Unreachable, "no TCP connection"),
    (Count::ClosedBeforeConnack, "closed before CONNACK"),
    (Count::NoConnack, "no CONNACK in time"),
    (Count::Unavailable, "CONNACK server unavailable"),
    (Count::OtherConnack, "CONNACK with another code"),
    (Count::ClosedBeforeSuback, "closed before SUBACK"),
    (Count::NoSuback, "no SUBACK in time"),
    (Count::SubscriptionRefused, "SUBACK with a failure"),
];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Tally {
    counts: [u64; Count::NoSocket as usize + 1],
    last_us: [u64; Last::Puback as usize + 1],
}

/// Microseconds on a clock that all processes share.
pub(super) fn now_us() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64
}

impl Tally {
    pub(super) fn note(&mut self, last: Last) {
        self.last_us[last as usize] = now_us();
    }

    pub(super) fn time_us(&self, last: Last) -> u64 {
        self.last_us[last as usize]
    }

    /// The tally of the clients of both.
    pub(super) fn merge(mut self, other: Tally) -> Tally {
        self.counts.iter_mut().zip(other.counts).for_each(|(own, other)| *own += other);
        self.last_us.iter_mut().zip(other.last_us).for_each(|(own, other)| *own = other.max(*own));
        self
    }

    /// Without the events that `before` has counted.
    pub(super) fn since(mut self, mut before: Tally) -> Tally {
        (before[Count::In], before[Count::Stranded]) = (0, 0);
        self.counts.iter_mut().zip(before.counts).for_each(|(own, before)| *own -= before);
        self
    }

    pub(super) fn to_line(self) -> String {
        self.counts.iter().chain(&self.last_us).map(u64::to_string).collect::<Vec<_>>().join(" ")
    }

    pub(super) fn from_line(line: &str) -> Result<Tally> {
        let (mut tally, mut words) = (Tally::default(), line.split_whitespace());
        for number in tally.counts.iter_mut().chain(&mut tally.last_us) {
            *number =
                words.next().and_then(|word| word.parse().ok()).with_context(|| format!("{line:?} is not a tally"))?;
        }
        Ok(tally)
    }
}

impl Index<Count> for Tally {
    type Output = u64;

    fn index(&self, count: Count) -> &u64 {
        &self.counts[count as usize]
    }
}

impl IndexMut<Count> for Tally {
    fn index_mut(&mut self, count: Count) -> &mut u64 {
        &mut self.counts[count as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processes_add_up_and_a_phase_has_only_its_own_events() {
        let mut one = Tally { last_us: [7, 0, 9], ..Tally::default() };
        (one[Count::In], one[Count::Wills]) = (5, 2);
        assert_eq!(Tally::from_line(&one.to_line()).unwrap(), one);
        assert!(Tally::from_line("1 2").is_err());
        let phase = one.merge(Tally { last_us: [8, 1, 3], ..one }).since(one);
        assert_eq!((phase[Count::In], phase[Count::Wills], phase.last_us), (10, 2, [8, 1, 9]));
    }
}
