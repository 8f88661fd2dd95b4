//! Reason Strings for answers whose reason code alone does not tell the client what to do.
//!
//! Apart from a number in some of them, all strings are constants, so they need no allocation. Deliberately absent:
//! which clients want them.

use std::fmt;
use std::io::Write as _;

use super::properties::{Properties, PropertyId};
use super::reason::{ProtocolError, ReasonCode};

/// Longer Reason Strings are omitted.
const WORDS_BYTES_MAX: usize = 122;

/// A Reason String.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReasonString {
    text: &'static str,
    /// Replaces `{}` in `text`.
    number: Option<u64>,
}

/// A reason code with an explanation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Explained {
    /// The reason code.
    pub reason: ReasonCode,
    /// The explanation; may be empty.
    pub words: ReasonString,
}

impl ReasonString {
    /// A Reason String with a number, usually a limit, in the place of `{}`.
    pub fn with(text: &'static str, number: impl Into<u64>) -> ReasonString {
        ReasonString { text, number: Some(number.into()) }
    }

    /// Whether there is no explanation.
    pub fn is_empty(self) -> bool {
        self.text.is_empty()
    }

    /// Writes the string to `out` and returns its length. `None` if it does not fit.
    fn write(self, out: &mut [u8]) -> Option<usize> {
        let room = out.len();
        let mut rest = out;
        match self.number {
            Some(_) => write!(rest, "{self}").ok()?,
            None => rest.write_all(self.text.as_bytes()).ok()?,
        }
        Some(room - rest.len())
    }
}

impl fmt::Display for ReasonString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.number, self.text.split_once("{}")) {
            (Some(number), Some((before, after))) => write!(f, "{before}{number}{after}"),
            _ => f.write_str(self.text),
        }
    }
}

impl fmt::Display for Explained {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.reason.words())?;
        if self.words.is_empty() { Ok(()) } else { write!(f, ": {}", self.words) }
    }
}

impl From<&'static str> for ReasonString {
    fn from(text: &'static str) -> ReasonString {
        ReasonString { text, number: None }
    }
}

impl ReasonCode {
    /// Adds an explanation.
    pub fn with_reason(self, words: impl Into<ReasonString>) -> Explained {
        Explained { reason: self, words: words.into() }
    }
}

impl From<ReasonCode> for Explained {
    fn from(reason: ReasonCode) -> Explained {
        reason.with_reason("")
    }
}

impl From<ProtocolError> for Explained {
    fn from(error: ProtocolError) -> Explained {
        error.reason.with_reason(error.what)
    }
}

/// Appends the packet that `encode` builds from its properties. The Reason String is omitted if it would make the
/// packet larger than `bytes_max`, and the packet is omitted if it is too large even without ([MQTT-3.1.2-24]).
/// `bytes_max` is 0 if the client's Maximum Packet Size is unknown.
pub fn encode_explained(
    out: &mut Vec<u8>,
    words: ReasonString,
    bytes_max: u32,
    encode: impl Fn(Properties<'_>, &mut Vec<u8>),
) {
    let mut raw = [0; 3 + WORDS_BYTES_MAX];
    let length = words.write(&mut raw[3..]).unwrap_or(0);
    encode_with_reason_string(out, &mut raw[..3 + length], bytes_max, encode);
}

/// The same with any text that is a valid string of MQTT.
pub fn encode_with_text(out: &mut Vec<u8>, text: &str, bytes_max: u32, encode: impl Fn(Properties<'_>, &mut Vec<u8>)) {
    let text = &text[..text.floor_char_boundary(u16::MAX.into())];
    encode_with_reason_string(out, &mut [&[0; 3], text.as_bytes()].concat(), bytes_max, encode);
}

/// `raw` has the text behind three bytes for the head of its property.
fn encode_with_reason_string(
    out: &mut Vec<u8>,
    raw: &mut [u8],
    bytes_max: u32,
    encode: impl Fn(Properties<'_>, &mut Vec<u8>),
) {
    if let length @ 1.. = raw.len() - 3 {
        raw[0] = PropertyId::ReasonString as u8;
        raw[1..3].copy_from_slice(&(length as u16).to_be_bytes());
        let start = out.len();
        encode(Properties::built(raw), out);
        if out.len() - start <= bytes_max as usize {
            return;
        }
        out.truncate(start);
    }
    let start = out.len();
    encode(Properties::default(), out);
    if bytes_max > 0 && out.len() - start > bytes_max as usize {
        out.truncate(start);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::{Disconnect, Packet, Version};

    fn disconnect(words: ReasonString, bytes_max: u32) -> Vec<u8> {
        let mut out = vec![7];
        encode_explained(&mut out, words, bytes_max, |properties, out| {
            Packet::Disconnect(Disconnect { reason: ReasonCode::QUOTA_EXCEEDED, properties }).encode(Version::V5, out);
        });
        out
    }

    #[test]
    fn words_are_there_if_there_is_room_for_them() {
        assert_eq!(disconnect("no".into(), 9), *b"\x07\xe0\x07\x97\x05\x1f\x00\x02no");
        assert_eq!(disconnect("no".into(), 8), *b"\x07\xe0\x01\x97");
        assert_eq!(disconnect("no".into(), 4), *b"\x07\xe0\x01\x97");
        assert_eq!(disconnect("no".into(), 2), *b"\x07", "the client does not take even that");
        assert_eq!(disconnect("no".into(), 0), *b"\x07\xe0\x01\x97");
        assert_eq!(disconnect("".into(), 9), *b"\x07\xe0\x01\x97");
        let longest: &'static str = "x".repeat(WORDS_BYTES_MAX).leak();
        assert_eq!(disconnect(longest.into(), u32::MAX).len(), 1 + 2 + 1 + 1 + 3 + WORDS_BYTES_MAX);
        let too_long: &'static str = "x".repeat(WORDS_BYTES_MAX + 1).leak();
        assert_eq!(disconnect(too_long.into(), u32::MAX).len(), 1 + 3);
    }

    #[test]
    fn a_number_stands_in_its_place() {
        let words = ReasonString::with("at most {}!", 1024_u32);
        assert_eq!(disconnect(words, 20), *b"\x07\xe0\x12\x97\x10\x1f\x00\x0dat most 1024!");
        assert_eq!(disconnect(words, 19), *b"\x07\xe0\x01\x97");
    }
}
