//! The keys of an issuer, and the algorithms that each verifies. Deliberately absent: fetching them; `reload` does that.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, PublicKeyUse};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, DecodingKeyKind, crypto};
use mqtt_runtime::{pem, settings_file};
use serde::Deserialize;
use serde_json::Value;
use x509_parser::oid_registry::OID_SIG_ED25519;
use x509_parser::prelude::{FromDer as _, SubjectPublicKeyInfo, X509Certificate};
use x509_parser::public_key::{PublicKey, RSAPublicKey};

use crate::limits::{TOKEN_KEYS_BYTES_MAX, TOKEN_SECRET_BYTES_MIN};
use crate::sources::read_secret;

pub(crate) const NO_PUBLIC_KEY: &str = "has no public key or certificate in PEM (RSA, P-256, P-384 or Ed25519)";

/// Where an issuer's keys are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeySource {
    /// In a file with a JSON Web Key Set.
    File(PathBuf),
    /// In a file with one public key or certificate in PEM.
    Pem(PathBuf),
    /// In a file with the secret of an HMAC.
    Secret {
        /// The file.
        path: PathBuf,
        /// It has the secret in Base64.
        is_base64: bool,
    },
    /// On a server that is asked regularly.
    Url {
        /// The address.
        url: String,
        /// Certificate authority of the server; `None`: those that the system trusts.
        ca_file: Option<PathBuf>,
        /// Interval of the requests.
        refresh: Duration,
    },
}

impl Default for KeySource {
    /// A file that does not exist, so no token is valid.
    fn default() -> Self {
        KeySource::File(PathBuf::new())
    }
}

impl KeySource {
    /// The file, unless the keys are on a server.
    pub fn file(&self) -> Option<&PathBuf> {
        match self {
            KeySource::File(path) | KeySource::Pem(path) | KeySource::Secret { path, .. } => Some(path),
            KeySource::Url { .. } => None,
        }
    }

    /// Reads that file; the error names it.
    pub(crate) fn read(&self) -> anyhow::Result<Option<KeySet>> {
        let name = || self.file().map(|path| path.display().to_string()).unwrap_or_default();
        let text = |path: &Path| settings_file::read_to_string(path, TOKEN_KEYS_BYTES_MAX as u64).with_context(name);
        let material = match self {
            KeySource::Url { .. } => return Ok(None),
            KeySource::File(path) => {
                return KeySet::parse(text(path)?.as_bytes()).map(Some).map_err(anyhow::Error::msg).with_context(name);
            }
            KeySource::Pem(path) => {
                let file = pem::File::read(path)?;
                let first =
                    file.blocks().next().filter(|(label, _)| label.ends_with("PUBLIC KEY") || *label == "CERTIFICATE");
                first.map(|(label, content)| of_pem(label, content)).context(NO_PUBLIC_KEY)
            }
            KeySource::Secret { path, is_base64 } => {
                of_secret(&read_secret(path).map_err(advise_base64)?, *is_base64).map(Some)
            }
        };
        let key = material.with_context(name)?.map(|material| Key::new(None, None, material));
        Ok(Some(KeySet { keys: key.into_iter().collect(), is_known: true }))
    }
}

/// The keys of an issuer.
#[derive(Debug, Default, PartialEq)]
pub struct KeySet {
    pub(super) keys: Vec<Key>,
    /// False until the issuer's file or server has told them.
    pub(super) is_known: bool,
}

/// Identifies a signing key by its numbers, whatever its `kid` is and wherever it was read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyFingerprint([u8; 16]);

#[derive(Debug)]
pub(super) struct Key {
    pub(super) id: Option<String>,
    /// If the key is for one algorithm only.
    algorithm: Option<Algorithm>,
    material: DecodingKey,
    pub(super) fingerprint: KeyFingerprint,
}

impl KeySet {
    /// Parses a JSON Web Key Set. Keys of other kinds, or for other purposes, are left out, even if none remains: the issuer has
    /// withdrawn all that it does not list.
    ///
    /// # Errors
    /// In words, if the text is no such set.
    pub fn parse(text: &[u8]) -> Result<KeySet, String> {
        #[derive(Deserialize)]
        struct Written {
            keys: Vec<Value>,
        }
        let written: Written =
            serde_json::from_slice(text).map_err(|error| format!("is not a JSON Web Key Set: {error}"))?;
        // One by one, so that a key that cannot be read does not spoil the others.
        Ok(KeySet { keys: written.keys.into_iter().filter_map(Key::of).collect(), is_known: true })
    }

    /// Whether it verifies no token.
    pub(crate) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// What an administrator should know about these keys.
    pub(super) fn warning(&self) -> Option<String> {
        let Some(key) = self.keys.first() else {
            let words =
                "has no public key for signatures (RSA, P-256, P-384 or Ed25519), so all its tokens are refused";
            return self.is_known.then(|| words.to_owned());
        };
        let bytes = numbers(&key.material)[0].len();
        (key.material.family() == AlgorithmFamily::Hmac && bytes < TOKEN_SECRET_BYTES_MIN).then(|| {
            format!(
                "has a secret of {bytes} bytes, which anybody with one token can try to guess; give it at least \
                 {TOKEN_SECRET_BYTES_MIN} random bytes, as from `openssl rand -base64 {TOKEN_SECRET_BYTES_MIN}`"
            )
        })
    }
}

impl Key {
    fn new(id: Option<String>, algorithm: Option<Algorithm>, material: DecodingKey) -> Key {
        let hash = digest(&SHA256, &numbers(&material).concat());
        let fingerprint = KeyFingerprint(std::array::from_fn(|index| hash.as_ref()[index]));
        Key { id, algorithm, material, fingerprint }
    }

    fn of(mut written: Value) -> Option<Key> {
        // The library would refuse the key for a wrong type in a field that is not needed.
        written.as_object_mut()?.retain(|field, _| !field.starts_with("x5") && field != "key_ops");
        let Jwk { common, algorithm: parameters } = serde_json::from_value(written).ok()?;
        if common.public_key_use.is_some_and(|usage| usage != PublicKeyUse::Signature) {
            return None;
        }
        let algorithm = common.key_algorithm.map(Algorithm::try_from).transpose().ok()?;
        if algorithm.is_some_and(|algorithm| algorithm.family() == AlgorithmFamily::Hmac) {
            return None;
        }
        // `DecodingKey::from_jwk` would take secrets and any curve, and refuse the padding that some issuers write.
        let bytes = |text: &str| URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok();
        let material = match parameters {
            AlgorithmParameters::RSA(key) => of_rsa(&bytes(&key.n)?, &bytes(&key.e)?),
            AlgorithmParameters::EllipticCurve(key) => {
                let (x, y) = (bytes(&key.x)?, bytes(&key.y)?);
                let fits = matches!(
                    (key.curve, x.len(), y.len()),
                    (EllipticCurve::P256, 32, 32) | (EllipticCurve::P384, 48, 48)
                );
                // The form without compression.
                fits.then(|| DecodingKey::from_ec_der(&[&[4], &x[..], &y[..]].concat()))?
            }
            AlgorithmParameters::OctetKeyPair(key) if key.curve == EllipticCurve::Ed25519 => {
                DecodingKey::from_ed_der(&bytes(&key.x)?)
            }
            _ => return None,
        };
        Some(Key::new(common.key_id, algorithm, material))
    }

    /// `signature` is in Base64, as in the token. The library refuses an algorithm for another kind of key, and RSA below 2048 bits.
    pub(super) fn has_signed(&self, algorithm: Algorithm, message: &str, signature: &str) -> bool {
        self.algorithm.is_none_or(|only| only == algorithm)
            && crypto::verify(signature, message.as_bytes(), &self.material, algorithm).unwrap_or(false)
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Key) -> bool {
        (&self.id, self.algorithm, self.fingerprint) == (&other.id, other.algorithm, other.fingerprint)
    }
}

fn numbers(material: &DecodingKey) -> [&[u8]; 2] {
    match material.kind() {
        DecodingKeyKind::SecretOrDer(bytes) => [bytes, &[]],
        DecodingKeyKind::RsaModulusExponent { n, e } => [n, e],
    }
}

fn advise_base64(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref().map(io::Error::kind) {
        Some(io::ErrorKind::InvalidData) => {
            anyhow!("{error:#}, or write a binary secret in Base64, with `secret_base64: true`")
        }
        _ => error,
    }
}

fn of_secret(text: &str, is_base64: bool) -> anyhow::Result<DecodingKey> {
    if text.contains("PUBLIC KEY-----") || text.contains("CERTIFICATE-----") {
        bail!("is public, so anybody could sign with it; name it in public_key_file");
    }
    if !is_base64 {
        return Ok(DecodingKey::from_secret(text.as_bytes())?);
    }
    let text = text.replace(['\r', '\n', ' ', '='], "").replace('+', "-").replace('/', "_");
    let secret = URL_SAFE_NO_PAD.decode(text).ok().and_then(|secret| DecodingKey::from_secret(&secret).ok());
    secret.context("is not in Base64; remove secret_base64")
}

/// The library's reader of PEM takes private keys, and may take the kind of a certificate's signature for that of its key.
fn of_pem(label: &str, content: &[u8]) -> Option<DecodingKey> {
    let info = match label {
        "CERTIFICATE" => X509Certificate::from_der(content).ok()?.1.tbs_certificate.subject_pki,
        "RSA PUBLIC KEY" => {
            return RSAPublicKey::from_der(content).ok().map(|(_, key)| of_rsa(key.modulus, key.exponent));
        }
        _ => SubjectPublicKeyInfo::from_der(content).ok()?.1,
    };
    let point = &info.subject_public_key.data;
    match (info.parsed().ok()?, point.len()) {
        (PublicKey::RSA(key), _) => Some(of_rsa(key.modulus, key.exponent)),
        (PublicKey::EC(_), 65 | 97) => Some(DecodingKey::from_ec_der(point)),
        _ => (info.algorithm.algorithm == OID_SIG_ED25519).then(|| DecodingKey::from_ed_der(point)),
    }
}

/// DER, and issuers in Java, write a zero before a number. No signature would be valid with it.
fn of_rsa(modulus: &[u8], exponent: &[u8]) -> DecodingKey {
    let number = |bytes: &[u8]| Vec::from_iter(bytes.iter().copied().skip_while(|byte| *byte == 0));
    DecodingKey::from_rsa_raw_components(&number(modulus), &number(exponent))
}

#[cfg(test)]
mod tests;
