//! When the certificates and revocation lists in use are valid.

use rustls_pki_types::CertificateDer;
use x509_parser::prelude::{FromDer as _, X509Certificate};

/// The time in which a certificate or a revocation list is valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Validity {
    /// What it is used for.
    pub role: Role,
    /// The subject of a certificate, or the issuer of a list.
    pub name: String,
    /// In seconds since 1970.
    pub not_before: i64,
    /// In seconds since 1970.
    pub not_after: i64,
}

/// What a certificate or a list is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The first certificate of a chain that this node presents.
    Leaf,
    /// The certificate in that chain that has signed the first.
    Issuer,
    /// Another one of that chain. Who trusts a CA below it does not need it.
    Chain,
    /// A CA that this node trusts. rustls ignores its dates.
    Authority,
    /// A revocation list, which is obeyed beyond its date.
    RevocationList,
}

impl Validity {
    /// Of each certificate in a chain that this node presents.
    pub fn of_chain(chain: &[CertificateDer<'_>]) -> Vec<Validity> {
        let mut chain = parsed(chain);
        let Some(leaf) = chain.next() else { return Vec::new() };
        let others = chain.map(|other| {
            Validity::of(&other, if other.subject() == leaf.issuer() { Role::Issuer } else { Role::Chain })
        });
        std::iter::once(Validity::of(&leaf, Role::Leaf)).chain(others).collect()
    }

    /// Of each CA that this node trusts.
    pub fn of_authorities(authorities: &[CertificateDer<'_>]) -> Vec<Validity> {
        parsed(authorities).map(|authority| Validity::of(&authority, Role::Authority)).collect()
    }

    fn of(certificate: &X509Certificate<'_>, role: Role) -> Validity {
        let (name, dates) = (certificate.subject().to_string(), certificate.validity());
        Validity { role, name, not_before: dates.not_before.timestamp(), not_after: dates.not_after.timestamp() }
    }
}

fn parsed<'a>(certificates: &'a [CertificateDer<'a>]) -> impl Iterator<Item = X509Certificate<'a>> {
    certificates.iter().filter_map(|der| Some(X509Certificate::from_der(der).ok()?.1))
}
