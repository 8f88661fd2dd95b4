//! The chains that OpenSSL builds from its trusted certificates, written out for rustls, which takes its files as they are.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::blocks::{self, Block, CERTIFICATE, REVOCATION_LIST};
use crate::x509::{Certificate, Signed};

/// So many bytes make a line of 64 characters.
const LINE_BYTES: usize = 48;

/// A certificate or a revocation list. Names are texts, since a CA and its certificates may encode one differently. What has no names
/// counts as a root, which is always kept and never sent.
#[derive(Default)]
struct Link {
    pem: String,
    der: Vec<u8>,
    subject: String,
    issuer: String,
    not_after: i64,
}

/// A single certificate, followed by its issuers among `authorities`. The root is left out, since the other side must have it.
pub fn with_issuers(own: &str, authorities: &str) -> String {
    let (mut text, mut unused) = (own.to_owned(), links(authorities));
    let mut last = <[Link; 1]>::try_from(links(own)).ok().map(|[leaf]| leaf);
    while let Some(child) = last {
        // A CA that was renewed has several certificates of one name.
        let named = unused.extract_if(.., |one| one.subject == child.issuer && one.subject != one.issuer);
        last = named.max_by_key(|one| (one.has_signed(&child), one.not_after));
        text = last.iter().fold(text, |text, issuer| format!("{}\n{}", text.trim_end(), issuer.pem));
    }
    text
}

/// The authorities without the certificates whose chains do not end among them. OpenSSL trusts no such certificate, and rustls would
/// take it for a root.
pub fn with_whole_chains(authorities: &str) -> String {
    let mut all = links(authorities);
    while let Some(at) = all.iter().position(|one| all.iter().all(|other| other.subject != one.issuer)) {
        all.remove(at);
    }
    all.into_iter().map(|one| one.pem).collect()
}

fn links(text: &str) -> Vec<Link> {
    blocks::parse(text.as_bytes()).unwrap_or_default().into_iter().filter_map(Link::of).collect()
}

impl Link {
    fn of(Block { label, content, .. }: Block) -> Option<Link> {
        let content = content.filter(|_| label.ends_with(CERTIFICATE) || label == REVOCATION_LIST)?;
        let lines: String = content.chunks(LINE_BYTES).map(|line| STANDARD.encode(line) + "\n").collect();
        let pem = format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n");
        let Ok((_, parsed)) = X509Certificate::from_der(&content) else { return Some(Link { pem, ..Link::default() }) };
        let [subject, issuer] = [parsed.subject(), parsed.issuer()].map(ToString::to_string);
        let (der, not_after) = (parsed.as_raw().to_vec(), parsed.validity().not_after.timestamp());
        Some(Link { pem, der, subject, issuer, not_after })
    }

    fn has_signed(&self, child: &Link) -> bool {
        let both = Signed::parse(&child.der).zip(Certificate::parse(&self.der));
        both.is_some_and(|(child, own)| own.has_signed(&child))
    }
}
