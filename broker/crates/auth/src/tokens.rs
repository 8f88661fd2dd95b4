//! Signed tokens (JSON Web Tokens) as passwords: whether a token is valid, which user it names, and what that user may do.
//!
//! Only public keys verify tokens, and each key only with the algorithms of its kind. So a token can choose neither "no signature" nor a
//! secret that everybody knows. Deliberately absent: where keys come from; `reload` reads them.

mod claims;
mod issuer;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde_json::Value;

use self::claims::Claims;
pub use self::issuer::Issuer;
pub(super) use self::issuer::MissingKey;
use super::acl::Granted;
use crate::limits::TOKEN_KEYS_MAX;

/// The Authentication Method in CONNECT and AUTH with a token as its data.
pub const METHOD: &str = "OAUTH2-JWT";

/// An issuer whose tokens are accepted, and the meaning of their claims.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IssuerSettings {
    /// The claim `iss`.
    pub issuer: String,
    /// The token's audience must contain one of these.
    pub audience: Vec<String>,
    /// The claim with the audience; `None`: `aud`, or `client_id` in an access token of Amazon Cognito.
    pub audience_claim: Option<String>,
    /// Where the public keys are.
    pub keys: KeySource,
    /// The algorithms that tokens may be signed with.
    pub algorithms: Vec<Algorithm>,
    /// The claim that names the user.
    pub user_claim: String,
    /// Stands before the user names of this issuer.
    pub user_prefix: String,
    /// The claim with rules for the user.
    pub rules_claim: Option<String>,
    /// Accept only users for whom the access control list has a heading.
    pub known_users: bool,
    /// By how much the clocks of issuer and broker may differ.
    pub clock_skew: Duration,
}

/// Where an issuer's public keys are, as a JSON Web Key Set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeySource {
    /// In a file.
    File(PathBuf),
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
}

/// How the signatures of an algorithm are verified.
enum Verification {
    Rsa(&'static RsaParameters),
    Curve(&'static dyn VerificationAlgorithm),
}

impl Algorithm {
    /// Every algorithm with its name in tokens.
    pub const ALL: [(&'static str, Algorithm); 9] = [
        ("RS256", Algorithm::Rs256),
        ("RS384", Algorithm::Rs384),
        ("RS512", Algorithm::Rs512),
        ("PS256", Algorithm::Ps256),
        ("PS384", Algorithm::Ps384),
        ("PS512", Algorithm::Ps512),
        ("ES256", Algorithm::Es256),
        ("ES384", Algorithm::Es384),
        ("EdDSA", Algorithm::EdDsa),
    ];

    /// The algorithm with this name.
    pub fn named(name: &str) -> Option<Algorithm> {
        Algorithm::ALL.into_iter().find(|(known, _)| *known == name).map(|(_, algorithm)| algorithm)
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
        }
    }
}

/// The public keys of an issuer.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct KeySet(Vec<Key>);

#[derive(Debug, PartialEq, Eq)]
struct Key {
    id: Option<String>,
    /// If the key is for one algorithm only.
    algorithm: Option<Algorithm>,
    public: PublicKey,
}

#[derive(Debug, PartialEq, Eq)]
enum PublicKey {
    Rsa {
        modulus: Vec<u8>,
        exponent: Vec<u8>,
    },
    /// A point on the curve of the one algorithm that uses it.
    Point(Algorithm, Vec<u8>),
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
        let public = match (written.kty.as_str(), written.crv.as_deref()) {
            ("RSA", _) => {
                let number = |text| {
                    let bytes: Vec<u8> = bytes(text)?;
                    Some(bytes.into_iter().skip_while(|byte| *byte == 0).collect::<Vec<u8>>())
                };
                PublicKey::Rsa { modulus: number(&written.n)?, exponent: number(&written.e)? }
            }
            ("EC", Some(curve @ ("P-256" | "P-384"))) => {
                let (algorithm, length) =
                    if curve == "P-256" { (Algorithm::Es256, 32) } else { (Algorithm::Es384, 48) };
                let (x, y) = (bytes(&written.x)?, bytes(&written.y)?);
                if (x.len(), y.len()) != (length, length) {
                    return None;
                }
                // The form without compression.
                PublicKey::Point(algorithm, [&[4], &x[..], &y[..]].concat())
            }
            ("OKP", Some("Ed25519")) => PublicKey::Point(Algorithm::EdDsa, bytes(&written.x)?),
            _ => return None,
        };
        let algorithm = match &written.alg {
            None => None,
            Some(name) => Some(Algorithm::named(name)?),
        };
        Some(Key { id: written.kid, algorithm, public })
    }

    fn has_signed(&self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> bool {
        if self.algorithm.is_some_and(|only| only != algorithm) {
            return false;
        }
        match (&self.public, algorithm.verification()) {
            (PublicKey::Rsa { modulus, exponent }, Verification::Rsa(parameters)) => {
                RsaPublicKeyComponents { n: modulus, e: exponent }.verify(parameters, message, signature).is_ok()
            }
            (PublicKey::Point(of, point), Verification::Curve(verification)) if *of == algorithm => {
                UnparsedPublicKey::new(verification, point).verify(message, signature).is_ok()
            }
            _ => false,
        }
    }
}

/// A client's identity and rights, from a valid token or the login server.
#[derive(Clone, Debug, Default)]
pub struct Login {
    /// The user.
    pub user: Arc<str>,
    /// For how long that is still valid.
    pub valid_for: Duration,
    /// The user's rights in addition to those of the access control list.
    pub granted: Option<Arc<Granted>>,
    /// The issuer of the token; `None`: the login server has decided.
    pub issuer: Option<Arc<Issuer>>,
}

/// Why a token is not accepted.
#[derive(Debug)]
pub(super) struct Refusal {
    /// For the log alone.
    pub why: &'static str,
    /// Set if newer keys from the issuer's server may make the token valid.
    pub missing_key: Option<MissingKey>,
}

impl From<&'static str> for Refusal {
    fn from(why: &'static str) -> Refusal {
        Refusal { why, missing_key: None }
    }
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    crit: Option<Value>,
}

/// The login that this password proves if it is a token, at this time in seconds since 1970; `None` if it does not look like one.
pub(super) fn login(issuers: &[Arc<Issuer>], password: &[u8], now: u64) -> Option<Result<Login, Refusal>> {
    if issuers.is_empty() {
        return None;
    }
    let (signed, signature) = std::str::from_utf8(password).ok()?.rsplit_once('.')?;
    let (header, claims) = signed.split_once('.')?;
    let decode = |part| URL_SAFE_NO_PAD.decode(part).ok();
    let header: Header = serde_json::from_slice(&decode(header)?).ok()?;
    let claims: Claims = serde_json::from_slice(&decode(claims)?).ok()?;
    let signature = decode(signature)?;
    Some(verify(issuers, &header, &claims, signed.as_bytes(), &signature, now))
}

fn verify(
    issuers: &[Arc<Issuer>],
    header: &Header,
    claims: &Claims,
    signed: &[u8],
    signature: &[u8],
    now: u64,
) -> Result<Login, Refusal> {
    let named = claims.get("iss").and_then(Value::as_str);
    let issuer = issuers.iter().find(|issuer| named == Some(issuer.settings.issuer.as_str()));
    let issuer = issuer.ok_or("auth.jwt has no such issuer as the token names")?;
    let settings = &issuer.settings;
    let algorithm = Algorithm::named(&header.alg).filter(|algorithm| settings.algorithms.contains(algorithm));
    let algorithm = algorithm.ok_or("the token is signed by an algorithm that auth.jwt[].algorithms does not allow")?;
    if header.crit.is_some() {
        return Err("the token has critical extensions, which are not supported".into());
    }
    let keys = issuer.keys();
    // A key without an id may be meant by any token, and any key by a token without one.
    let is_meant = |key: &&Key| key.id.is_none() || header.kid.is_none() || key.id == header.kid;
    if keys.0.iter().filter(is_meant).any(|key| key.has_signed(algorithm, signed, signature)) {
        return Ok(claims::login(issuer, claims, now)?);
    }
    let why = match keys.0.iter().any(|key| is_meant(&key)) {
        true => "the token's signature is wrong",
        false => "the issuer has no such key as the token names, as far as known",
    };
    let names_known_key = header.kid.is_some() && keys.0.iter().any(|key| key.id == header.kid);
    // No key helps a token that has expired, for instance.
    let may_be_new = !names_known_key
        && matches!(settings.keys, KeySource::Url { .. })
        && claims::login(issuer, claims, now).is_ok();
    Err(Refusal { why, missing_key: may_be_new.then(|| MissingKey { issuer: issuer.clone(), tried: keys }) })
}

#[cfg(test)]
mod tests;
