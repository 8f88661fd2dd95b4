//! The messages of the devices, and the exact count of those that arrive: one bit for each.

use anyhow::{Context as _, Result};
use rand::rngs::SmallRng;
use rand::{RngCore as _, SeedableRng as _};

/// Size of every payload.
pub(super) const PAYLOAD_BYTES: usize = 200;
/// Matches the topics of all devices.
pub(super) const FILTER: &str = "fleet/#";

/// What has arrived.
pub(super) struct Tally {
    devices: Vec<Arrivals>,
    /// Different messages.
    pub(super) arrived: u64,
    /// Messages up to the newest that has arrived from each device, with those that are missing.
    pub(super) passed: u64,
    repeated: u64,
    overtaken: u64,
}

#[derive(Clone, Default)]
struct Arrivals {
    bits: Vec<u64>,
    /// One more than the highest number.
    end: u32,
}

/// The comparison of what was acknowledged with what has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) acknowledged: u64,
    pub(super) lost: u64,
    pub(super) repeated: u64,
    /// Messages that first came after a later one of their device.
    pub(super) overtaken: u64,
}

pub(super) fn topic(device: u32) -> String {
    format!("fleet/{device}")
}

/// The numbers of the device and of its message, and then noise that follows from them, so that no compression flatters the figures.
pub(super) fn payload(device: u32, message: u32) -> [u8; PAYLOAD_BYTES] {
    let numbers = u64::from(device) << 32 | u64::from(message);
    let mut payload = [0; PAYLOAD_BYTES];
    let (head, noise) = payload.split_at_mut(size_of::<u64>());
    head.copy_from_slice(&numbers.to_be_bytes());
    SmallRng::seed_from_u64(numbers).fill_bytes(noise);
    payload
}

impl Tally {
    pub(super) fn new(devices: u32) -> Tally {
        Tally { devices: vec![Arrivals::default(); devices as usize], arrived: 0, passed: 0, repeated: 0, overtaken: 0 }
    }

    /// Counts the message with this payload; fails if no device sends such a one.
    pub(super) fn note(&mut self, got: &[u8]) -> Result<()> {
        let numbers = got.first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes));
        let (device, message) = ((numbers >> 32) as u32, numbers as u32);
        let arrivals = self.devices.get_mut(device as usize).filter(|_| got == payload(device, message));
        let arrivals = arrivals.with_context(|| format!("a message that nobody sent: {got:02x?}"))?;
        if arrivals.has(message) {
            self.repeated += 1;
            return Ok(());
        }
        let word = message as usize / 64;
        arrivals.bits.resize(arrivals.bits.len().max(word + 1), 0);
        arrivals.bits[word] |= 1 << (message % 64);
        self.arrived += 1;
        self.overtaken += u64::from(message < arrivals.end);
        self.passed += u64::from((message + 1).saturating_sub(arrivals.end));
        arrivals.end = arrivals.end.max(message + 1);
        Ok(())
    }

    /// `acknowledged` says for each device how many of its first messages were acknowledged.
    pub(super) fn counts(&self, acknowledged: &[u32]) -> Counts {
        let lost = |(arrivals, count): (&Arrivals, &u32)| (0..*count).filter(|message| !arrivals.has(*message)).count();
        Counts {
            acknowledged: acknowledged.iter().copied().map(u64::from).sum(),
            lost: self.devices.iter().zip(acknowledged).map(lost).sum::<usize>() as u64,
            repeated: self.repeated,
            overtaken: self.overtaken,
        }
    }
}

impl Arrivals {
    fn has(&self, message: u32) -> bool {
        self.bits.get(message as usize / 64).is_some_and(|word| word >> (message % 64) & 1 == 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repetition_does_not_make_up_for_a_loss() {
        let mut tally = Tally::new(2);
        for (device, message) in [(0, 0), (0, 2), (0, 2), (1, 1), (1, 0), (1, 70)] {
            tally.note(&payload(device, message)).unwrap();
        }
        assert_eq!(tally.counts(&[4, 2]), Counts { acknowledged: 6, lost: 2, repeated: 1, overtaken: 1 });
        assert_eq!((tally.arrived, tally.passed), (5, 74));
    }

    #[test]
    fn a_changed_payload_is_an_error() {
        let mut changed = payload(0, 7);
        changed[PAYLOAD_BYTES - 1] ^= 1;
        for wrong in [&changed[..], &payload(0, 7)[..100], &payload(1, 7), &[]] {
            assert!(Tally::new(1).note(wrong).is_err());
        }
    }
}
