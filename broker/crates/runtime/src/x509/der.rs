//! Elements of DER, read one level at a time: nothing here is recursive, so the depth of nesting costs nothing.
//!
//! `asn1-rs` reads and writes tags and lengths. Its reader for BER is used because OpenSSL, unlike the crate `der`, accepts a length with
//! leading zeros.

use x509_parser::asn1_rs::{FromBer as _, Header, Sequence, ToDer as _};

/// A tag, and a length of up to four bytes behind their count.
const HEADER_BYTES_MAX: usize = 6;

pub(crate) const INTEGER: u8 = 0x02;
pub(crate) const BIT_STRING: u8 = 0x03;
pub(crate) const OCTET_STRING: u8 = 0x04;
pub(crate) const OBJECT_ID: u8 = 0x06;
pub(crate) const SEQUENCE: u8 = 0x30;

/// A tag with its value.
#[derive(Clone, Copy, Default)]
pub(crate) struct Element<'a> {
    pub(crate) tag: u8,
    pub(crate) value: &'a [u8],
    /// With tag and length.
    pub(crate) encoded: &'a [u8],
}

impl<'a> Element<'a> {
    /// The element at the beginning of `bytes`.
    pub(crate) fn first(bytes: &'a [u8]) -> Option<Element<'a>> {
        let (rest, header) = Header::from_ber(bytes.get(..HEADER_BYTES_MAX).unwrap_or(bytes)).ok()?;
        let start = bytes.len().min(HEADER_BYTES_MAX) - rest.len();
        let value = bytes[start..].get(..header.length().definite().ok()?)?;
        Some(Element { tag: bytes[0], value, encoded: &bytes[..start + value.len()] })
    }

    /// The sequence that `bytes` consists of.
    pub(crate) fn whole(bytes: &'a [u8]) -> Option<Element<'a>> {
        Element::first(bytes).filter(|element| element.tag == SEQUENCE && element.encoded.len() == bytes.len())
    }

    /// The elements in its value, up to the first damaged one.
    pub(crate) fn children(self) -> impl Iterator<Item = Element<'a>> {
        let mut rest = self.value;
        std::iter::from_fn(move || Element::first(rest).inspect(|child| rest = &rest[child.encoded.len()..]))
    }

    /// Whether [`Element::children`] reaches the end of the value.
    pub(crate) fn is_intact(self) -> bool {
        self.children().map(|child| child.encoded.len()).sum::<usize>() == self.value.len()
    }

    /// Its first children, if it has so many.
    pub(crate) fn fields<const N: usize>(self) -> Option<[Element<'a>; N]> {
        leading(self.children())
    }

    /// The digits of an integer, without leading zeros.
    pub(crate) fn unsigned(self) -> &'a [u8] {
        &self.value[self.value.iter().take_while(|digit| **digit == 0).count()..]
    }

    /// The bytes of a bit string without unused bits.
    pub(crate) fn bits(self) -> Option<&'a [u8]> {
        self.value.strip_prefix(&[0])
    }

    /// Whether it is a UTCTime or a GeneralizedTime.
    pub(crate) fn is_time(&self) -> bool {
        matches!(self.tag, 0x17 | 0x18)
    }
}

/// The first elements, if there are so many.
pub(crate) fn leading<'a, const N: usize>(mut elements: impl Iterator<Item = Element<'a>>) -> Option<[Element<'a>; N]> {
    let mut leading = [Element::default(); N];
    for element in &mut leading {
        *element = elements.next()?;
    }
    Some(leading)
}

/// Encodes a sequence of encoded elements.
pub(crate) fn sequence(parts: &[&[u8]]) -> Vec<u8> {
    Sequence::new(parts.concat().into()).to_der_vec().expect("a vector takes every write")
}
