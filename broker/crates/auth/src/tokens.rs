//! Signed tokens (JSON Web Tokens) as passwords: whether a token is valid, which user it names, and what that user may do.
//!
//! Each key verifies only the algorithms of its kind, and an issuer has either public keys or a secret. So a token can choose neither
//! "no signature" nor a secret that everybody knows.

mod claims;
mod issuer;
mod keys;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
pub use jsonwebtoken::{Algorithm, AlgorithmFamily};
use serde::Deserialize;
use serde_json::Value;

use self::claims::Claims;
pub use self::issuer::Issuer;
pub(super) use self::issuer::MissingKey;
use self::keys::Key;
pub(crate) use self::keys::NO_PUBLIC_KEY;
pub use self::keys::{KeyFingerprint, KeySet, KeySource};
use crate::Login;
use crate::sources::{Template, Values};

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
    /// The checks that are left out.
    pub waivers: Waivers,
    /// Clients send the token as their user name.
    pub is_token_in_username: bool,
    /// The user is that of CONNECT, not that of `user_claim`.
    pub is_user_of_connect: bool,
    /// Claims that must have these values.
    pub claims: BTreeMap<String, Template>,
    /// The claim with the filters to which the user may publish.
    pub publish_claim: Option<String>,
    /// The claim with the filters that the user may read.
    pub subscribe_claim: Option<String>,
    /// The claim with rules for EMQX.
    pub acl_claim: Option<String>,
}

/// The checks of a token that the configuration leaves out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Waivers {
    /// It may have any issuer, or none.
    pub issuer: bool,
    /// It may have any audience, or none.
    pub audience: bool,
    /// It may lack an expiry.
    pub expiry: bool,
    /// Its client stays connected when it expires.
    pub disconnect: bool,
}

impl IssuerSettings {
    /// Whether the bearer of a token chooses its user name freely.
    pub fn admits_any_name(&self) -> bool {
        self.is_user_of_connect && !self.is_token_in_username && !self.claims.values().any(Template::has_username)
    }

    /// Whether tokens bring rules that decide in the order of the sources.
    pub fn has_ordered_rules(&self) -> bool {
        self.publish_claim.is_some() || self.subscribe_claim.is_some() || self.acl_claim.is_some()
    }
}

/// Why a token is not accepted.
#[derive(Debug)]
pub(super) struct Refusal {
    /// For the log alone.
    pub why: &'static str,
    /// The issuer has signed the token, so it is for no other source.
    pub is_signed: bool,
    /// Set if newer keys from the issuer's server may make the token valid.
    pub missing_key: Option<MissingKey>,
}

impl From<&'static str> for Refusal {
    fn from(why: &'static str) -> Refusal {
        Refusal { why, is_signed: false, missing_key: None }
    }
}

/// The library cannot read a header with an algorithm that it lacks, such as `none`, and that token would pass for a password.
#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    crit: Option<Value>,
}

/// The login that this password proves if it is a token, at this time in seconds since 1970; `None` if it does not look like one.
pub(super) fn login(
    issuer: &Arc<Issuer>,
    password: &[u8],
    client: Values<'_>,
    now: u64,
) -> Option<Result<Login, Refusal>> {
    let (signed, signature) = std::str::from_utf8(password).ok()?.rsplit_once('.')?;
    let (header, claims) = signed.split_once('.')?;
    let decode = |part| URL_SAFE_NO_PAD.decode(part).ok();
    let header: Header = serde_json::from_slice(&decode(header)?).ok()?;
    let claims: Claims = serde_json::from_slice(&decode(claims)?).ok()?;
    decode(signature).map(|_| verify(issuer, &header, &claims, signed, signature, client, now))
}

fn verify(
    issuer: &Arc<Issuer>,
    header: &Header,
    claims: &Claims,
    signed: &str,
    signature: &str,
    client: Values<'_>,
    now: u64,
) -> Result<Login, Refusal> {
    let settings = &issuer.settings;
    if !settings.waivers.issuer && claims.get("iss").and_then(Value::as_str) != Some(&settings.issuer) {
        return Err("auth.jwt has no such issuer as the token names".into());
    }
    let algorithm = header.alg.parse::<Algorithm>().ok().filter(|algorithm| settings.algorithms.contains(algorithm));
    let algorithm = algorithm.ok_or("the token is signed by an algorithm that auth.jwt[].algorithms does not allow")?;
    if header.crit.is_some() {
        return Err("the token has critical extensions, which are not supported".into());
    }
    let keys = issuer.keys();
    // A key without an id may be meant by any token, and any key by a token without one.
    let is_meant = |key: &&Key| key.id.is_none() || header.kid.is_none() || key.id == header.kid;
    if let Some(key) = keys.keys.iter().filter(is_meant).find(|key| key.has_signed(algorithm, signed, signature)) {
        return claims::login(issuer, key.fingerprint, claims, client, now)
            .map_err(|why| Refusal { is_signed: true, ..why.into() });
    }
    let why = match keys.keys.iter().any(|key| is_meant(&key)) {
        true => "the token's signature is wrong",
        false => "the issuer has no such key as the token names, as far as known",
    };
    let names_known_key = header.kid.is_some() && keys.keys.iter().any(|key| key.id == header.kid);
    // No key helps a token that has expired, for instance.
    let may_be_new = !names_known_key
        && matches!(settings.keys, KeySource::Url { .. })
        && claims::login(issuer, KeyFingerprint::default(), claims, client, now).is_ok();
    Err(Refusal {
        why,
        is_signed: false,
        missing_key: may_be_new.then(|| MissingKey { issuer: issuer.clone(), tried: keys }),
    })
}

#[cfg(test)]
mod tests;
