//! The keys of an issuer, and the algorithms that each verifies. Deliberately absent: fetching them; `reload` does that.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail};
use aws_lc_rs::hmac;
use aws_lc_rs::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use mqtt_runtime::settings_file;
use serde::Deserialize;
use serde_json::Value;
use x509_parser::oid_registry::OID_SIG_ED25519;
use x509_parser::pem::parse_x509_pem;
use x509_parser::prelude::{FromDer as _, SubjectPublicKeyInfo};
use x509_parser::public_key::{PublicKey, RSAPublicKey};

use crate::limits::{TOKEN_KEYS_BYTES_MAX, TOKEN_KEYS_MAX};
use crate::sources::read_secret;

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
            KeySource::Pem(path) => Material::of_pem(&text(path)?)
                .context("has no public key or certificate in PEM (RSA, P-256, P-384 or Ed25519)"),
            KeySource::Secret { path, is_base64 } => Material::of_secret(read_secret(path)?, *is_base64),
        };
        Ok(Some(KeySet(vec![Key { id: None, algorithm: None, material: material.with_context(name)? }])))
    }
}

/// How a token is signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Algorithm {
    /// RSASSA-PKCS1-v1_5 with SHA-256.
    Rs256,
    /// RSASSA-PKCS1-v1_5 with SHA-384.
    Rs384,
    /// RSASSA-PKCS1-v1_5 with SHA-512.
    Rs512,
    /// RSASSA-PSS with SHA-256.
    Ps256,
    /// RSASSA-PSS with SHA-384.
    Ps384,
    /// RSASSA-PSS with SHA-512.
    Ps512,
    /// ECDSA with P-256 and SHA-256.
    Es256,
    /// ECDSA with P-384 and SHA-384.
    Es384,
    /// Ed25519.
    EdDsa,
    /// HMAC with SHA-256.
    Hs256,
    /// HMAC with SHA-384.
    Hs384,
    /// HMAC with SHA-512.
    Hs512,
}

/// How the signatures of an algorithm are verified.
enum Verification {
    Rsa(&'static RsaParameters),
    Curve(&'static dyn VerificationAlgorithm),
    Hmac(hmac::Algorithm),
}

impl Algorithm {
    /// Every algorithm with its name in tokens.
    pub const ALL: [(&'static str, Algorithm); 12] = [
        ("RS256", Algorithm::Rs256),
        ("RS384", Algorithm::Rs384),
        ("RS512", Algorithm::Rs512),
        ("PS256", Algorithm::Ps256),
        ("PS384", Algorithm::Ps384),
        ("PS512", Algorithm::Ps512),
        ("ES256", Algorithm::Es256),
        ("ES384", Algorithm::Es384),
        ("EdDSA", Algorithm::EdDsa),
        ("HS256", Algorithm::Hs256),
        ("HS384", Algorithm::Hs384),
        ("HS512", Algorithm::Hs512),
    ];

    /// The algorithm with this name.
    pub fn named(name: &str) -> Option<Algorithm> {
        Algorithm::ALL.into_iter().find(|(known, _)| *known == name).map(|(_, algorithm)| algorithm)
    }

    /// Whether it needs a secret instead of a public key.
    pub fn is_hmac(self) -> bool {
        matches!(self.verification(), Verification::Hmac(_))
    }

    fn verification(self) -> Verification {
        match self {
            Algorithm::Rs256 => Verification::Rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            Algorithm::Rs384 => Verification::Rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            Algorithm::Rs512 => Verification::Rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            Algorithm::Ps256 => Verification::Rsa(&signature::RSA_PSS_2048_8192_SHA256),
            Algorithm::Ps384 => Verification::Rsa(&signature::RSA_PSS_2048_8192_SHA384),
            Algorithm::Ps512 => Verification::Rsa(&signature::RSA_PSS_2048_8192_SHA512),
            Algorithm::Es256 => Verification::Curve(&signature::ECDSA_P256_SHA256_FIXED),
            Algorithm::Es384 => Verification::Curve(&signature::ECDSA_P384_SHA384_FIXED),
            Algorithm::EdDsa => Verification::Curve(&signature::ED25519),
            Algorithm::Hs256 => Verification::Hmac(hmac::HMAC_SHA256),
            Algorithm::Hs384 => Verification::Hmac(hmac::HMAC_SHA384),
            Algorithm::Hs512 => Verification::Hmac(hmac::HMAC_SHA512),
        }
    }
}

/// The public keys of an issuer.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct KeySet(pub(super) Vec<Key>);

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Key {
    pub(super) id: Option<String>,
    /// If the key is for one algorithm only.
    algorithm: Option<Algorithm>,
    material: Material,
}

#[derive(PartialEq, Eq)]
enum Material {
    Rsa {
        modulus: Vec<u8>,
        exponent: Vec<u8>,
    },
    /// A point on the curve of the one algorithm that uses it.
    Point(Algorithm, Vec<u8>),
    Secret(Vec<u8>),
}

impl std::fmt::Debug for Material {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Material")
    }
}

impl Material {
    fn of_secret(text: String, is_base64: bool) -> anyhow::Result<Material> {
        if text.contains("PUBLIC KEY-----") || text.contains("CERTIFICATE-----") {
            bail!("is public, so anybody could sign with it; name it in public_key_file");
        }
        if !is_base64 {
            return Ok(Material::Secret(text.into()));
        }
        let text = text.replace(['\r', '\n', ' ', '='], "").replace('+', "-").replace('/', "_");
        let secret = URL_SAFE_NO_PAD.decode(text).ok().filter(|secret| !secret.is_empty());
        secret.map(Material::Secret).context("is not in Base64; remove secret_base64")
    }

    fn of_pem(text: &str) -> Option<Material> {
        let (_, pem) = parse_x509_pem(&text.as_bytes()[text.find("-----BEGIN")?..]).ok()?;
        let number = |bytes: &[u8]| bytes.iter().copied().skip_while(|byte| *byte == 0).collect();
        let rsa =
            |key: RSAPublicKey<'_>| Material::Rsa { modulus: number(key.modulus), exponent: number(key.exponent) };
        let info = match pem.label.as_str() {
            "CERTIFICATE" => pem.parse_x509().ok()?.tbs_certificate.subject_pki,
            "RSA PUBLIC KEY" => return Some(rsa(RSAPublicKey::from_der(&pem.contents).ok()?.1)),
            _ => SubjectPublicKeyInfo::from_der(&pem.contents).ok()?.1,
        };
        let point = info.subject_public_key.data.to_vec();
        let algorithm = match (info.parsed().ok()?, point.len()) {
            (PublicKey::RSA(key), _) => return Some(rsa(key)),
            (PublicKey::EC(_), 65) => Algorithm::Es256,
            (PublicKey::EC(_), 97) => Algorithm::Es384,
            _ if info.algorithm.algorithm == OID_SIG_ED25519 => Algorithm::EdDsa,
            _ => return None,
        };
        Some(Material::Point(algorithm, point))
    }
}

/// An element of a JSON Web Key Set, as far as it is needed.
#[derive(Deserialize)]
struct WrittenKey {
    kty: String,
    kid: Option<String>,
    alg: Option<String>,
    #[serde(rename = "use")]
    usage: Option<String>,
    crv: Option<String>,
    x: Option<String>,
    y: Option<String>,
    n: Option<String>,
    e: Option<String>,
}

impl KeySet {
    /// Parses a JSON Web Key Set. Keys of other kinds, or for other purposes, are left out.
    ///
    /// # Errors
    /// In words, if there is no usable key or there are too many.
    pub fn parse(text: &[u8]) -> Result<KeySet, String> {
        #[derive(Deserialize)]
        struct Written {
            keys: Vec<Value>,
        }
        let written: Written =
            serde_json::from_slice(text).map_err(|error| format!("is not a JSON Web Key Set: {error}"))?;
        if written.keys.len() > TOKEN_KEYS_MAX {
            return Err(format!("has {} keys, more than {TOKEN_KEYS_MAX}", written.keys.len()));
        }
        let keys = written.keys.into_iter().filter_map(|key| Key::of(serde_json::from_value(key).ok()?));
        let keys = KeySet(keys.collect());
        match keys.0.is_empty() {
            true => Err("has no public key for signatures (RSA, P-256, P-384 or Ed25519)".to_owned()),
            false => Ok(keys),
        }
    }
}

impl Key {
    fn of(written: WrittenKey) -> Option<Key> {
        if written.usage.is_some_and(|usage| usage != "sig") {
            return None;
        }
        let bytes = |text: &Option<String>| URL_SAFE_NO_PAD.decode(text.as_ref()?.trim_end_matches('=')).ok();
        let material = match (written.kty.as_str(), written.crv.as_deref()) {
            ("RSA", _) => {
                let number = |text| {
                    let bytes: Vec<u8> = bytes(text)?;
                    Some(bytes.into_iter().skip_while(|byte| *byte == 0).collect::<Vec<u8>>())
                };
                Material::Rsa { modulus: number(&written.n)?, exponent: number(&written.e)? }
            }
            ("EC", Some(curve @ ("P-256" | "P-384"))) => {
                let (algorithm, length) =
                    if curve == "P-256" { (Algorithm::Es256, 32) } else { (Algorithm::Es384, 48) };
                let (x, y) = (bytes(&written.x)?, bytes(&written.y)?);
                if (x.len(), y.len()) != (length, length) {
                    return None;
                }
                // The form without compression.
                Material::Point(algorithm, [&[4], &x[..], &y[..]].concat())
            }
            ("OKP", Some("Ed25519")) => Material::Point(Algorithm::EdDsa, bytes(&written.x)?),
            _ => return None,
        };
        let algorithm = match &written.alg {
            None => None,
            Some(name) => Some(Algorithm::named(name).filter(|algorithm| !algorithm.is_hmac())?),
        };
        Some(Key { id: written.kid, algorithm, material })
    }

    pub(super) fn has_signed(&self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> bool {
        if self.algorithm.is_some_and(|only| only != algorithm) {
            return false;
        }
        match (&self.material, algorithm.verification()) {
            (Material::Rsa { modulus, exponent }, Verification::Rsa(parameters)) => {
                RsaPublicKeyComponents { n: modulus, e: exponent }.verify(parameters, message, signature).is_ok()
            }
            (Material::Point(of, point), Verification::Curve(verification)) if *of == algorithm => {
                UnparsedPublicKey::new(verification, point).verify(message, signature).is_ok()
            }
            (Material::Secret(secret), Verification::Hmac(function)) => {
                hmac::verify(&hmac::Key::new(function, secret), message, signature).is_ok()
            }
            _ => false,
        }
    }
}
