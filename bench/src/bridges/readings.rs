//! The messages, which are numbered from 0, and the exact count of those that a target has.

use anyhow::{Context as _, Result};
use rand::rngs::SmallRng;
use rand::{RngCore as _, SeedableRng as _};

use crate::wire;

/// The messages go to so many topics in turn.
pub(super) const DEVICES: u32 = 1000;
const PAYLOAD_BYTES: usize = 200;
/// The time of the first message. Each further one is a millisecond later.
pub(super) const FIRST_MS: u64 = 1_767_355_200_000;
const BEGINNING: &str = r#"{"seq":"#;

/// What a target has, compared with what the source has acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) lost: u64,
    pub(super) repeated: u64,
}

/// The messages that have arrived.
pub(super) struct Tally {
    seen: Vec<bool>,
    different: u64,
    pub(super) arrived: u64,
}

/// The PUBLISH of a message, on a topic below `root`.
pub(super) fn publish(root: &str, number: u32) -> Vec<u8> {
    wire::publish(&format!("{root}/{}", number % DEVICES), 1, payload(number).as_bytes())
}

/// Five numbers, a word, and random digits up to the full size, so that no compression flatters the figures.
pub(super) fn payload(number: u32) -> String {
    let mut random = SmallRng::seed_from_u64(number.into());
    let [temp, humidity, pressure] = [(100, 200), (200, 600), (9500, 1000)]
        .map(|(least, span)| least + random.next_u32() % span)
        .map(|tenths| format!("{}.{}", tenths / 10, tenths % 10));
    let ts = FIRST_MS + u64::from(number);
    let mut text = format!(
        r#"{BEGINNING}{number},"ts":{ts},"temp":{temp},"humidity":{humidity},"pressure":{pressure},"status":"running","trace":""#
    );
    while text.len() < PAYLOAD_BYTES {
        text.push_str(&format!("{:016x}", random.next_u64()));
    }
    text.truncate(PAYLOAD_BYTES - 2);
    text + "\"}"
}

impl Tally {
    pub(super) fn new(messages: u32) -> Tally {
        Tally { seen: vec![false; messages as usize], different: 0, arrived: 0 }
    }

    /// Counts a message. Fails if its number, its size or its topic is not that of a published one.
    pub(super) fn note(&mut self, topic: &[u8], payload: &[u8]) -> Result<()> {
        let device = topic.rsplit(|byte| *byte == b'/').next().and_then(number);
        let number = payload.strip_prefix(BEGINNING.as_bytes()).and_then(number);
        let number = number.filter(|number| payload.len() == PAYLOAD_BYTES && device == Some(number % DEVICES));
        let seen = number.and_then(|number| self.seen.get_mut(number as usize)).with_context(|| {
            format!("a message that nobody sent: {} on {}", payload.escape_ascii(), topic.escape_ascii())
        })?;
        self.different += u64::from(!std::mem::replace(seen, true));
        self.arrived += 1;
        Ok(())
    }

    pub(super) fn counts(&self) -> Counts {
        Counts { lost: self.seen.len() as u64 - self.different, repeated: self.arrived - self.different }
    }
}

/// The number with which `text` begins.
fn number(text: &[u8]) -> Option<u32> {
    let digits = text.iter().position(|byte| !byte.is_ascii_digit()).unwrap_or(text.len());
    std::str::from_utf8(&text[..digits]).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repetition_does_not_make_up_for_a_loss() {
        let mut tally = Tally::new(4);
        for number in [0, 2, 2, 2] {
            tally.note(format!("backlog/{number}").as_bytes(), payload(number).as_bytes()).unwrap();
        }
        assert_eq!(tally.counts(), Counts { lost: 2, repeated: 2 });
    }

    #[test]
    fn a_message_that_nobody_sent_is_an_error() {
        for (topic, payload) in
            [("backlog/2", &payload(1)[..]), ("backlog/1", &payload(1)[..99]), ("backlog/4", &payload(4))]
        {
            assert!(Tally::new(4).note(topic.as_bytes(), payload.as_bytes()).is_err(), "{payload} on {topic}");
        }
    }
}
