//! The server side of SCRAM-SHA-256 (RFC 5802, RFC 7677): the client never sends its password, and the server proves
//! that it knows the user too.
//!
//! Written here because it is small and must hide unknown users, which crates do not. Deliberately absent: channel
//! binding and authorization identities.

use std::fmt;
use std::num::NonZeroU32;
use std::sync::Arc;

use aws_lc_rs::{constant_time, digest, hmac, pbkdf2, rand};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::passwords::Previous;

/// The Authentication Method in CONNECT and AUTH.
pub const METHOD: &str = "SCRAM-SHA-256";
const KEY_BYTES: usize = digest::SHA256_OUTPUT_LEN;
/// The minimum of RFC 7677.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(4096).unwrap();
/// Bytes of the server's part of the nonce.
const NONCE_BYTES: usize = 18;
/// Bytes of a client's message.
const MESSAGE_BYTES_MAX: usize = 4096;

/// A user's SCRAM verifier, in the format of PostgreSQL: `SCRAM-SHA-256$ITERATIONS:SALT$STORED_KEY:SERVER_KEY`.
#[derive(Clone, derive_more::Debug, PartialEq, Eq)]
#[debug("ScramVerifier")]
pub struct ScramVerifier {
    pub(super) iterations: NonZeroU32,
    salt: Vec<u8>,
    stored_key: [u8; KEY_BYTES],
    server_key: [u8; KEY_BYTES],
}

/// Why an exchange has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScramError {
    /// A message is invalid.
    #[error("a message is not valid in SCRAM-SHA-256")]
    Malformed,
    /// The user name or the proof is wrong.
    #[error("the user name or the proof is wrong")]
    Refused,
}

/// An exchange that waits for the client's final message.
#[derive(Debug)]
pub struct Exchange {
    /// The claimed user name.
    pub user: Box<str>,
    pub(super) verifier: ScramVerifier,
    /// The user's previous password, which is accepted too if its verifier has the same salt.
    pub(super) previous: Option<Arc<Previous>>,
    /// The user exists.
    known: bool,
    nonce: String,
    client_header: Box<str>,
    /// The server's first message.
    challenge: String,
    /// The messages so far, which both sides sign.
    said: String,
}

impl ScramVerifier {
    /// The verifier of a password.
    pub fn of(password: &[u8], salt: &[u8]) -> ScramVerifier {
        ScramVerifier::with(password, salt, ITERATIONS)
    }

    /// The verifier of another password, with the same salt and iterations.
    pub(super) fn for_password(&self, password: &[u8]) -> ScramVerifier {
        ScramVerifier::with(password, &self.salt, self.iterations)
    }

    fn with(password: &[u8], salt: &[u8], iterations: NonZeroU32) -> ScramVerifier {
        let mut salted = [0; KEY_BYTES];
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, iterations, salt, password, &mut salted);
        let client_key = sign(&salted, b"Client Key");
        ScramVerifier {
            iterations,
            salt: salt.to_vec(),
            stored_key: sha256(&client_key),
            server_key: sign(&salted, b"Server Key"),
        }
    }

    /// Parses a verifier from a password file.
    pub(super) fn parse(text: &str) -> Option<ScramVerifier> {
        let (settings, keys) = text.strip_prefix("SCRAM-SHA-256$")?.split_once('$')?;
        let (iterations, salt) = settings.split_once(':')?;
        let (stored_key, server_key) = keys.split_once(':')?;
        let key = |text| STANDARD.decode(text).ok()?.try_into().ok();
        Some(ScramVerifier {
            iterations: iterations.parse().ok()?,
            salt: STANDARD.decode(salt).ok()?,
            stored_key: key(stored_key)?,
            server_key: key(server_key)?,
        })
    }

    /// A verifier without a password.
    pub(super) fn of_nobody(iterations: NonZeroU32, salt: Vec<u8>) -> ScramVerifier {
        ScramVerifier { iterations, salt, stored_key: [0; KEY_BYTES], server_key: [0; KEY_BYTES] }
    }

    /// Whether it is the verifier of this password. Takes milliseconds.
    pub fn is_of(&self, password: &[u8]) -> bool {
        constant_time::verify_slices_are_equal(&self.for_password(password).stored_key, &self.stored_key).is_ok()
    }

    /// Whether a client's proof of the messages that were `said` is made with this password.
    fn accepts(&self, proof: [u8; KEY_BYTES], said: &str) -> bool {
        let mut client_key = proof;
        for (byte, signed) in client_key.iter_mut().zip(sign(&self.stored_key, said.as_bytes())) {
            *byte ^= signed;
        }
        constant_time::verify_slices_are_equal(&sha256(&client_key), &self.stored_key).is_ok()
    }
}

impl fmt::Display for ScramVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let encode = |bytes: &[u8]| STANDARD.encode(bytes);
        let (salt, stored, server) = (encode(&self.salt), encode(&self.stored_key), encode(&self.server_key));
        write!(f, "SCRAM-SHA-256${}:{salt}${stored}:{server}", self.iterations)
    }
}

impl Exchange {
    /// Handles the client's first message; [`Exchange::challenge`] is the answer. If `find` does not know the user, the
    /// exchange fails only at its end, so that the client cannot tell.
    ///
    /// # Errors
    /// If the message is invalid.
    pub fn begin(
        first: &[u8],
        find: impl FnOnce(&str) -> Option<ScramVerifier>,
        decoy: impl FnOnce(&str) -> ScramVerifier,
    ) -> Result<Exchange, ScramError> {
        let mut nonce = [0; NONCE_BYTES];
        rand::fill(&mut nonce).map_err(|_| ScramError::Refused)?;
        Exchange::begin_with(first, find, decoy, &STANDARD.encode(nonce))
    }

    fn begin_with(
        first: &[u8],
        find: impl FnOnce(&str) -> Option<ScramVerifier>,
        decoy: impl FnOnce(&str) -> ScramVerifier,
        own_nonce: &str,
    ) -> Result<Exchange, ScramError> {
        let text = std::str::from_utf8(first).ok().filter(|text| text.len() <= MESSAGE_BYTES_MAX);
        let text = text.ok_or(ScramError::Malformed)?;
        // `y`: the client supports channel binding and knows that the server does not.
        let bare = text.strip_prefix("n,,").or(text.strip_prefix("y,,")).ok_or(ScramError::Malformed)?;
        let mut parts = bare.split(',');
        let user = parts.next().and_then(|part| part.strip_prefix("n=")).and_then(unescape);
        let client_nonce = parts.next().and_then(|part| part.strip_prefix("r=")).filter(|nonce| !nonce.is_empty());
        let (Some(user), Some(client_nonce)) = (user, client_nonce) else { return Err(ScramError::Malformed) };
        let found = find(&user);
        let known = found.is_some();
        // Computed for known users too: otherwise the challenge of an unknown one would come later.
        let decoy = std::hint::black_box(decoy(&user));
        let verifier = found.unwrap_or(decoy);
        let nonce = format!("{client_nonce}{own_nonce}");
        let challenge = format!("r={nonce},s={},i={}", STANDARD.encode(&verifier.salt), verifier.iterations);
        let said = format!("{bare},{challenge}");
        let client_header = text[..3].into();
        Ok(Exchange { user: user.into(), verifier, previous: None, known, nonce, client_header, challenge, said })
    }

    /// The server's first message.
    pub fn challenge(&self) -> &str {
        &self.challenge
    }

    /// Handles the client's final message; returns the server's, which proves that the server knows the user.
    ///
    /// # Errors
    /// If the message is invalid or the proof is wrong.
    pub fn finish(&self, last: &[u8]) -> Result<String, ScramError> {
        self.judge(last).map(|(last, _)| last)
    }

    /// Like [`Exchange::finish`]; also returns the previous password if the client has proven that one.
    pub(super) fn judge(&self, last: &[u8]) -> Result<(String, Option<&Previous>), ScramError> {
        let text = std::str::from_utf8(last).ok().filter(|text| text.len() <= MESSAGE_BYTES_MAX);
        let (unproven, proof) = text.and_then(|text| text.rsplit_once(",p=")).ok_or(ScramError::Malformed)?;
        let proof: [u8; KEY_BYTES] =
            STANDARD.decode(proof).ok().and_then(|proof| proof.try_into().ok()).ok_or(ScramError::Malformed)?;
        let mut parts = unproven.split(',');
        let header = parts.next().and_then(|part| part.strip_prefix("c="));
        let nonce = parts.next().and_then(|part| part.strip_prefix("r="));
        if header != Some(&STANDARD.encode(&*self.client_header)) || nonce != Some(&self.nonce) {
            return Err(ScramError::Malformed);
        }
        let said = format!("{},{unproven}", self.said);
        let previous = self.previous.as_deref();
        // Every user costs two checks, so that a refusal does not tell who has a previous password.
        let second = previous.and_then(|previous| previous.scram.as_ref()).unwrap_or(&self.verifier);
        let (verifier, previous) = match [&self.verifier, second].map(|verifier| verifier.accepts(proof, &said)) {
            [true, _] if self.known => (&self.verifier, None),
            [_, true] if self.known => (second, previous),
            _ => return Err(ScramError::Refused),
        };
        Ok((format!("v={}", STANDARD.encode(sign(&verifier.server_key, said.as_bytes()))), previous))
    }
}

/// Imitates the exchanges of users who do not exist. Each gets a salt that is always the same on every node, like a
/// real user's, and that nobody can compute without the password file.
#[derive(Clone, Debug)]
pub(super) struct ScramDecoys {
    secret: hmac::Key,
    iterations: NonZeroU32,
    salt_bytes: usize,
}

impl Default for ScramDecoys {
    /// For a file without SCRAM verifiers: all exchanges fail, so there is nothing to hide.
    fn default() -> Self {
        ScramDecoys { secret: hmac::Key::new(hmac::HMAC_SHA256, b"nobody"), iterations: ITERATIONS, salt_bytes: 16 }
    }
}

impl ScramDecoys {
    /// Imitates this user of the file. The secret is derived from the user's keys, which no client ever sees.
    pub(super) fn like(user: &ScramVerifier) -> ScramDecoys {
        let secret = sha256(&[&b"salts of nobody"[..], &user.stored_key, &user.server_key].concat());
        let secret = hmac::Key::new(hmac::HMAC_SHA256, &secret);
        ScramDecoys { secret, iterations: user.iterations, salt_bytes: user.salt.len().clamp(1, KEY_BYTES) }
    }

    pub(super) fn of(&self, user: &str) -> ScramVerifier {
        let salt = hmac::sign(&self.secret, user.as_bytes()).as_ref()[..self.salt_bytes].to_vec();
        ScramVerifier::of_nobody(self.iterations, salt)
    }
}

impl Default for ScramVerifier {
    fn default() -> Self {
        ScramVerifier::of_nobody(ITERATIONS, Vec::new())
    }
}

fn unescape(name: &str) -> Option<String> {
    let mut pieces = name.split('=');
    let mut out = pieces.next()?.to_owned();
    for piece in pieces {
        let (escaped, rest) = piece.split_at_checked(2)?;
        out.push(match escaped {
            "2C" => ',',
            "3D" => '=',
            _ => return None,
        });
        out.push_str(rest);
    }
    (!out.is_empty()).then_some(out)
}

fn sign(key: &[u8], data: &[u8]) -> [u8; KEY_BYTES] {
    array(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), data).as_ref())
}

fn sha256(data: &[u8]) -> [u8; KEY_BYTES] {
    array(digest::digest(&digest::SHA256, data).as_ref())
}

pub(super) fn array(bytes: &[u8]) -> [u8; KEY_BYTES] {
    let mut array = [0; KEY_BYTES];
    array.copy_from_slice(bytes);
    array
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn verifier() -> ScramVerifier {
        ScramVerifier::of(b"pencil", &STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap())
    }

    const FIRST: &[u8] = b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
    const OWN_NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    const LAST: &[u8] =
        b"c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";

    #[test]
    fn the_exchange_of_the_standard_goes_as_there() {
        // RFC 7677, section 3.
        let exchange = Exchange::begin_with(FIRST, |_| Some(verifier()), nobody, OWN_NONCE).unwrap();
        assert_eq!(&*exchange.user, "user");
        assert_eq!(
            exchange.challenge(),
            "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
        );
        assert_eq!(exchange.finish(LAST), Ok("v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=".to_owned()));
    }

    #[test]
    fn known_and_unknown_users_cost_the_same_steps() {
        for found in [Some(verifier()), None] {
            let mut decoys = 0;
            let decoy = |user: &str| {
                decoys += 1;
                nobody(user)
            };
            Exchange::begin_with(FIRST, |_| found, decoy, OWN_NONCE).unwrap();
            assert_eq!(decoys, 1);
        }
    }

    #[test]
    fn a_wrong_proof_and_an_unknown_user_are_told_alike() {
        let exchange =
            Exchange::begin_with(FIRST, |_| Some(ScramVerifier::of(b"pen", b"salt")), nobody, OWN_NONCE).unwrap();
        assert_eq!(exchange.finish(LAST), Err(ScramError::Refused));
        let exchange = Exchange::begin_with(FIRST, |_| None, nobody, OWN_NONCE).unwrap();
        assert_eq!(exchange.finish(LAST), Err(ScramError::Refused));
        let exchange = Exchange::begin_with(FIRST, |_| Some(verifier()), nobody, "another").unwrap();
        assert_eq!(exchange.finish(LAST), Err(ScramError::Malformed), "a nonce of another exchange");
    }

    fn nobody(user: &str) -> ScramVerifier {
        ScramDecoys::default().of(user)
    }

    #[test]
    fn the_salt_of_nobody_stays_and_takes_the_file_to_compute() {
        let salt = |file: &ScramVerifier, user: &str| ScramDecoys::like(file).of(user).salt;
        let file = verifier();
        assert_eq!(salt(&file, "nobody"), salt(&file, "nobody"));
        assert_ne!(salt(&file, "nobody"), salt(&file, "nobody else"));
        assert_ne!(salt(&file, "nobody"), salt(&ScramVerifier::of(b"other", b"saltsaltsaltsalt"), "nobody"));
        assert_eq!(salt(&file, "nobody").len(), file.salt.len());
        assert_eq!(ScramDecoys::like(&file).of("x").iterations, file.iterations);
    }

    #[test]
    fn names_are_unescaped() {
        assert_eq!(unescape("a=2Cb=3Dc").as_deref(), Some("a,b=c"));
        assert_eq!(unescape("a=2"), None);
        assert_eq!(unescape(""), None);
    }

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(first in prop::collection::vec(any::<u8>(), 0..60), text in "(n,,)?n=[a-z=2C3D]{0,6},r=[a-z]{0,4}", last in "(c=biws)?,?r=[a-z%]{0,6}(,p=[A-Za-z0-9+/=]{0,48})?") {
            let _ = Exchange::begin(&first, |_| None, nobody);
            if let Ok(exchange) = Exchange::begin(text.as_bytes(), |_| Some(verifier_cheap()), nobody) {
                let _ = exchange.finish(last.as_bytes());
                let _ = exchange.finish(&first);
            }
        }
    }

    fn verifier_cheap() -> ScramVerifier {
        ScramVerifier::with(b"x", b"salt", NonZeroU32::MIN)
    }
}
