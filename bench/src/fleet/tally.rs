//! What a payload says about its message, and the exact count of those that arrive.

use anyhow::{Context as _, Result};

/// The beginning of every payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp {
    pub(super) device: u32,
    /// The number of the message among those of its device.
    pub(super) number: u32,
    /// When it was to be sent.
    pub(super) due_ns: u64,
}

/// Which messages have arrived. Each is expected once at each of several destinations; a shared group is one.
pub(super) struct Tally {
    devices: usize,
    /// One bit for each message, by destination and device.
    bits: Vec<Vec<u64>>,
    /// Different deliveries.
    pub(super) arrived: u64,
}

impl Stamp {
    pub(super) const BYTES: usize = 16;

    pub(super) fn to_bytes(self) -> [u8; Stamp::BYTES] {
        (u128::from(self.device) << 96 | u128::from(self.number) << 64 | u128::from(self.due_ns)).to_be_bytes()
    }

    pub(super) fn of(payload: &[u8]) -> Result<Stamp> {
        let all = u128::from_be_bytes(*payload.first_chunk().context("a message that nobody sent")?);
        Ok(Stamp { device: (all >> 96) as u32, number: (all >> 64) as u32, due_ns: all as u64 })
    }
}

impl Tally {
    pub(super) fn new(devices: usize, destinations: usize) -> Tally {
        Tally { devices, bits: vec![Vec::new(); devices * destinations], arrived: 0 }
    }

    /// Counts a message that was sent, and says whether it is new at this destination.
    pub(super) fn count(&mut self, destination: usize, stamp: Stamp) -> bool {
        let bits = &mut self.bits[destination * self.devices + stamp.device as usize];
        let (word, bit) = (stamp.number as usize / 64, 1 << (stamp.number % 64));
        bits.resize(bits.len().max(word + 1), 0);
        let new = bits[word] & bit == 0;
        bits[word] |= bit;
        self.arrived += u64::from(new);
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_message_does_not_make_up_for_a_lost_one() -> Result<()> {
        let stamp = Stamp { device: 1, number: 70, due_ns: u64::MAX - 1 };
        assert_eq!(Stamp::of(&stamp.to_bytes())?, stamp);
        assert!(Stamp::of(b"short").is_err());
        let mut tally = Tally::new(2, 2);
        assert_eq!([0, 0, 1].map(|destination| tally.count(destination, stamp)), [true, false, true]);
        assert!(tally.count(0, Stamp { number: 6, ..stamp }));
        assert_eq!(tally.arrived, 3);
        Ok(())
    }
}
