//! Finds the blocks of a file as editors, shells and `cat` leave them: PEM with any line ends and indentation, with text around it, with
//! byte order marks or in UTF-16, and DER alone or between PEM blocks.

use std::borrow::Cow;

use anyhow::{Context as _, Result};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;

use crate::x509::der::{BIT_STRING, Element, INTEGER, OBJECT_ID, OCTET_STRING, SEQUENCE};

pub(super) const CERTIFICATE: &str = "CERTIFICATE";
pub(super) const TRUSTED_CERTIFICATE: &str = "TRUSTED CERTIFICATE";
pub(super) const REVOCATION_LIST: &str = "X509 CRL";
pub(super) const PKCS_8_KEY: &str = "PRIVATE KEY";
pub(super) const RSA_KEY: &str = "RSA PRIVATE KEY";
pub(super) const EC_KEY: &str = "EC PRIVATE KEY";
pub(super) const ENCRYPTED_KEY: &str = "ENCRYPTED PRIVATE KEY";
pub(super) const PKCS_7: &str = "PKCS7";
pub(super) const PKCS_12: &str = "PKCS12";

pub(super) const DAMAGED: &str =
    "its PEM format is damaged: each BEGIN and END marker needs a line of its own, with Base64 between them";

const BEGIN: &[u8] = b"-----BEGIN ";
const DASHES: &[u8] = b"-----";
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
/// Errors quote labels, so a longer one, which may be a part of a key, counts as damage.
const LABEL_BYTES_MAX: usize = 40;

/// A block of PEM, or an object in DER with the label that it would have in PEM.
pub(super) struct Block {
    pub(super) label: String,
    /// `None` if it is no Base64, which matters only if the block is needed.
    pub(super) content: Option<Vec<u8>>,
    pub(super) is_encrypted: bool,
}

pub(super) fn parse(file: &[u8]) -> Result<Vec<Block>> {
    let file = without_utf_16(file);
    let (mut rest, mut blocks) = (&file[..], Vec::new());
    loop {
        rest = rest.trim_ascii_start();
        if let Some(after) = rest.strip_prefix(BYTE_ORDER_MARK) {
            rest = after;
        } else if let Some(after) = rest.strip_prefix(BEGIN) {
            let (block, after) = of_pem(after).context(DAMAGED)?;
            blocks.push(block);
            rest = after;
        } else if let Some((block, after)) = of_der(rest) {
            blocks.push(block);
            rest = after;
        } else if let Some(end) = rest.iter().position(|byte| b"\r\n".contains(byte)) {
            // A marker in the middle of a line is commented out.
            rest = &rest[end..];
        } else {
            return Ok(blocks);
        }
    }
}

/// Windows PowerShell writes UTF-16, also where it appends to a file in ASCII. PEM is ASCII, so it is enough to drop the zeros and the
/// byte order marks.
fn without_utf_16(file: &[u8]) -> Cow<'_, [u8]> {
    match split_at(file, b"-\0B\0E\0G\0I\0N\0") {
        Some(_) => file.iter().copied().filter(|byte| !matches!(byte, 0 | 0xfe | 0xff)).collect(),
        None => file.into(),
    }
}

/// The block whose BEGIN is just before `text`, and the text after it.
fn of_pem(text: &[u8]) -> Option<(Block, &[u8])> {
    let (label, text) = split_at(text, DASHES)?;
    let label = str::from_utf8(label).ok().filter(|label| label.len() <= LABEL_BYTES_MAX)?;
    let (body, rest) = split_at(text, DASHES)?;
    let rest = rest.strip_prefix(format!("END {label}-----").as_bytes())?;
    let base64: Vec<u8> = body.iter().copied().filter(|byte| !byte.is_ascii_whitespace() && *byte != b'=').collect();
    let is_encrypted = label == ENCRYPTED_KEY || body.trim_ascii_start().starts_with(b"Proc-Type: 4,ENCRYPTED");
    Some((Block { label: label.to_owned(), content: STANDARD_NO_PAD.decode(base64).ok(), is_encrypted }, rest))
}

/// What is before and after the first `separator`.
fn split_at<'a>(text: &'a [u8], separator: &[u8]) -> Option<(&'a [u8], &'a [u8])> {
    let at = text.windows(separator.len()).position(|window| window == separator)?;
    Some((&text[..at], &text[at + separator.len()..]))
}

/// The object at the beginning of `bytes`, known by the tags of its first fields, and the bytes after it.
fn of_der(bytes: &[u8]) -> Option<(Block, &[u8])> {
    // Java and NSS write PKCS#12 with an indefinite length.
    if bytes.starts_with(&[SEQUENCE, 0x80, INTEGER, 1, 3]) {
        return Some((Block { label: PKCS_12.to_owned(), content: None, is_encrypted: false }, &[]));
    }
    let object = Element::first(bytes).filter(|object| object.tag == SEQUENCE)?;
    let [first] = object.fields()?;
    let tags: Vec<u8> = object.children().take(3).map(|field| field.tag).collect();
    let label = match tags[..] {
        [SEQUENCE, SEQUENCE, BIT_STRING] if first.children().take(4).any(|field| field.is_time()) => REVOCATION_LIST,
        [SEQUENCE, SEQUENCE, BIT_STRING] if first.fields::<6>().is_some() => CERTIFICATE,
        [SEQUENCE, SEQUENCE, BIT_STRING] => "CERTIFICATE REQUEST",
        [SEQUENCE, OCTET_STRING] => ENCRYPTED_KEY,
        [INTEGER, SEQUENCE, OCTET_STRING] => PKCS_8_KEY,
        [INTEGER, INTEGER, INTEGER] => RSA_KEY,
        [INTEGER, OCTET_STRING, ..] => EC_KEY,
        [INTEGER, SEQUENCE, ..] => PKCS_12,
        [OBJECT_ID, ..] => PKCS_7,
        _ => return None,
    };
    let (content, is_encrypted) = (Some(object.encoded.to_vec()), label == ENCRYPTED_KEY);
    Some((Block { label: label.to_owned(), content, is_encrypted }, &bytes[object.encoded.len()..]))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::x509::revocation::RevocationList;
    use crate::x509::{Certificate, version_1};

    fn contents(file: &[u8]) -> Vec<Vec<u8>> {
        parse(file).unwrap().into_iter().map(|block| block.content.unwrap()).collect()
    }

    #[test]
    fn blocks_are_found_however_the_file_was_saved() {
        let block = "-----BEGIN CERTIFICATE-----\nYWJj\nZA==\n-----END CERTIFICATE-----\n";
        for saved in [
            block.replace('\n', "\r\n"),
            block.replace('\n', "\r"),
            block.replace('\n', " "),
            block.replace('\n', " \n\n\t"),
            block.trim_end().to_owned(),
            format!("\u{feff}{block}"),
            format!("Bag Attributes\n 0 s:CN = a\n{block}---\n"),
            format!("{block}#{}\n", block.replace('\n', "\n#")),
        ] {
            assert_eq!(contents(saved.repeat(2).as_bytes()), [b"abcd"; 2], "{saved:?}");
        }
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            let saved: Vec<u8> = format!("\u{feff}{block}").encode_utf16().flat_map(unit).collect();
            assert_eq!(contents(&saved), [b"abcd"]);
            assert_eq!(contents(&[block.as_bytes(), &saved].concat()), [b"abcd"; 2]);
        }
    }

    proptest! {
        #[test]
        fn no_damage_causes_a_panic(changes in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 0..4), cut in 0..4_usize) {
            let mut der = contents(include_bytes!("../../../../tests/deployment/version-1.crt")).remove(0);
            for (at, byte) in changes {
                *at.get_mut(&mut der) = byte;
            }
            der.truncate(der.len() - cut / 3);
            let _ = parse(&der);
            let _ = version_1::as_version_3(&der);
            let _ = RevocationList::parse(&der, &[der.clone().into()], 0);
            let _ = Certificate::parse(&der).map(|one| (one.not_after(), one.has_issued(&one)));
            let _ = Certificate::parse(&der).map(|certificate| certificate.short_rsa_key_bits());
        }
    }
}
