//! Hashes of passwords, as Mosquitto writes them.
//!
//! The salt of a user's hash is a keyed digest of the name and the password. With the key, the operator sees at once whether a stored
//! hash is that of the present password, and need not compute it again. Without the key, which no broker has, the salt tells nothing.

use std::num::NonZeroU32;

use aws_lc_rs::{
    digest::{SHA512, SHA512_OUTPUT_LEN, digest},
    hmac, pbkdf2,
};
use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, STANDARD_NO_PAD},
};
use mqtt_model::text;

/// A password that the operator generated cannot be guessed, however fast one tries, so a check may be fast.
const ROUNDS_OF_GENERATED: NonZeroU32 = NonZeroU32::MIN.saturating_add(100);
const ROUNDS_OF_CHOSEN: NonZeroU32 = NonZeroU32::MIN.saturating_add(99_999);
const SALT_BYTES: usize = 16;
/// HMAC-SHA-512 replaces a longer password with its digest (RFC 2104), so no more of it has to be kept.
const BLOCK_BYTES: usize = 128;

/// The most bytes of a hash that was made elsewhere.
pub(crate) const GIVEN_HASH_BYTES_MAX: usize = 256;
/// Its highest costs. Brokers spend them on every wrong password of any user, so that a refusal does not tell who exists.
const GIVEN_ROUNDS_MAX: u32 = 250_000;
const GIVEN_MEMORY_KIB_MAX: u32 = 65_536;
const GIVEN_PASSES_MAX: u32 = 10;
const GIVEN_LANES_MAX: u32 = 16;
const GIVEN_BCRYPT_COSTS: [&str; 9] = ["04", "05", "06", "07", "08", "09", "10", "11", "12"];

/// A password, with the rounds that its hash needs.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Password {
    bytes: Box<[u8]>,
    rounds: NonZeroU32,
}

/// The salt of a hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Salt([u8; SALT_BYTES]);

/// The secret from which the salts of one broker's users follow.
pub(crate) struct SaltKey(hmac::Key);

impl Password {
    /// A password that the operator has generated.
    pub(crate) fn generated(bytes: &[u8]) -> Self {
        Self { rounds: ROUNDS_OF_GENERATED, ..Self::chosen(bytes) }
    }

    /// A password that the user has chosen.
    pub(crate) fn chosen(bytes: &[u8]) -> Self {
        let bytes = if bytes.len() > BLOCK_BYTES { digest(&SHA512, bytes).as_ref().into() } else { bytes.into() };
        Self { bytes, rounds: ROUNDS_OF_CHOSEN }
    }

    /// What the password file has behind the user's name. For a chosen password, this takes long on purpose.
    pub(crate) fn hash(&self, salt: Salt) -> String {
        let mut hash = [0; SHA512_OUTPUT_LEN];
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, self.rounds, &salt.0, &self.bytes, &mut hash);
        format!("$7${}${}${}", self.rounds, STANDARD.encode(salt.0), STANDARD.encode(hash))
    }
}

impl Salt {
    /// The beginning of a digest.
    pub(crate) fn from_digest(digest: &[u8]) -> Self {
        Self(digest.first_chunk().copied().unwrap_or_default())
    }

    /// The salt in a stored hash.
    pub(crate) fn of_hash(hash: &str) -> Option<Self> {
        STANDARD.decode(hash.split('$').nth(3)?).ok()?.try_into().ok().map(Self)
    }
}

impl SaltKey {
    pub(crate) fn new(secret: &str) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()))
    }

    /// The salt for a user with this password. It depends on no uid and no namespace, which a restore changes.
    pub(crate) fn salt(&self, user: &str, password: &Password) -> Salt {
        let message = [&password.rounds.get().to_be_bytes(), user.as_bytes(), b":", &password.bytes].concat();
        Salt::from_digest(hmac::sign(&self.0, &message).as_ref())
    }
}

/// A hash that was made elsewhere, if brokers take it: one line that they cannot read would make them refuse the file of all users.
pub(crate) fn given_hash(bytes: &[u8]) -> Option<String> {
    let text = text::decode(bytes)?;
    let hash = text.trim();
    if hash.len() > GIVEN_HASH_BYTES_MAX {
        return None;
    }
    let number = |text: &str, max: u32| {
        text.parse().ok().filter(|number: &u32| (1..=max).contains(number) && number.to_string() == text)
    };
    let is_sha512 = |salt: &str, hash: &str| {
        STANDARD.decode(salt).is_ok() && STANDARD.decode(hash).is_ok_and(|hash| hash.len() == SHA512_OUTPUT_LEN)
    };
    let bytes_of = |salt: &str, hash: &str| Some(STANDARD.decode(salt).and(STANDARD.decode(hash)).ok()?.len());
    let is_valid = match hash.split('$').collect::<Vec<_>>()[..] {
        ["", "6", salt, hash] => is_sha512(salt, hash),
        ["", "7", rounds, salt, hash] => number(rounds, GIVEN_ROUNDS_MAX).is_some() && is_sha512(salt, hash),
        ["", "argon2id", "v=19", costs, salt, hash] => {
            let (memory, rest) = costs.strip_prefix("m=")?.split_once(",t=")?;
            let (passes, lanes) = rest.split_once(",p=")?;
            number(passes, GIVEN_PASSES_MAX)?;
            // The least that RFC 9106 and the PHC string format allow.
            number(memory, GIVEN_MEMORY_KIB_MAX)? >= 8 * number(lanes, GIVEN_LANES_MAX)?
                && STANDARD_NO_PAD.decode(salt).ok()?.len() >= 8
                && STANDARD_NO_PAD.decode(hash).ok()?.len() >= 10
        }
        ["", "2a" | "2b" | "2y", cost, rest] => {
            let is_digit = |byte: u8| byte.is_ascii_alphanumeric() || b"./".contains(&byte);
            GIVEN_BCRYPT_COSTS.contains(&cost) && rest.len() == 53 && rest.bytes().all(is_digit)
        }
        ["", function, "prefix" | "suffix", salt, hash] => {
            matches!((function, bytes_of(salt, hash)?), ("sha1", 20) | ("sha256", 32) | ("sha384", 48) | ("sha512", 64))
        }
        ["", "pbkdf2-sha1" | "pbkdf2-sha256" | "pbkdf2-sha384" | "pbkdf2-sha512", rounds, salt, hash] => {
            number(rounds, GIVEN_ROUNDS_MAX).is_some() && (16..=64).contains(&bytes_of(salt, hash)?)
        }
        _ => false,
    };
    is_valid.then(|| hash.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_of_any_length_is_verified_by_its_hash() {
        for length in [1, BLOCK_BYTES, BLOCK_BYTES + 1, 100_000] {
            let bytes = vec![b'x'; length];
            let (password, salt) = (Password::generated(&bytes), Salt([7; SALT_BYTES]));
            assert!(password.bytes.len() <= BLOCK_BYTES);
            let line = password.hash(salt);
            assert_eq!(Salt::of_hash(&line), Some(salt));
            let hash = STANDARD.decode(line.rsplit('$').next().unwrap()).unwrap();
            pbkdf2::verify(pbkdf2::PBKDF2_HMAC_SHA512, ROUNDS_OF_GENERATED, &salt.0, &bytes, &hash).unwrap();
        }
    }

    #[test]
    fn a_given_hash_is_one_line_that_brokers_can_read_and_afford() {
        let (salt, sha512) = (STANDARD.encode([1; 64]), STANDARD.encode([2; 64]));
        let argon2 = |costs: &str| {
            format!("$argon2id$v=19${costs}${}${}", STANDARD_NO_PAD.encode([1; 64]), STANDARD_NO_PAD.encode([2; 64]))
        };
        let pbkdf2 = |rounds: &str| format!("$7${rounds}${salt}${sha512}");
        for hash in [format!("$6${salt}${sha512}"), pbkdf2("101"), pbkdf2("250000"), argon2("m=65536,t=10,p=16")] {
            assert_eq!(given_hash(format!("\u{feff}{hash}\r\n").as_bytes()), Some(hash));
        }
        let costs = ["m=65537,t=1,p=1", "m=64,t=11,p=1", "m=999,t=1,p=17", "m=8,t=1,p=2", "m=064,t=1,p=1", "m=64,t=1"];
        let others = [
            "secret".to_owned(),
            format!("ann:{}", pbkdf2("101")),
            format!("$6$\nmqtt:${sha512}"),
            format!("$6${salt}${}", &sha512[4..]),
            format!("$6${}${sha512}", "AAAA".repeat(50)),
        ];
        for hash in costs.map(argon2).into_iter().chain(["0", "250001", "x"].map(pbkdf2)).chain(others) {
            assert_eq!(given_hash(hash.as_bytes()), None, "{hash}");
        }
    }

    #[test]
    fn bcrypt_and_the_hashes_of_emqx_are_taken_within_their_limits() {
        let bcrypt = |head: &str| format!("${head}$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW");
        let salted = |head: &str, bytes: usize| format!("${head}$c2FsdA==${}", STANDARD.encode(vec![1; bytes]));
        for hash in [bcrypt("2a$04"), bcrypt("2y$12"), salted("sha256$suffix", 32), salted("pbkdf2-sha1$250000", 16)] {
            assert_eq!(given_hash(hash.as_bytes()), Some(hash));
        }
        let others = [("sha256$prefix", 20), ("md5$prefix", 16), ("pbkdf2-sha1$250001", 20), ("pbkdf2-sha1$1", 15)];
        let others = others.map(|(head, bytes)| salted(head, bytes));
        for hash in ["2b$13", "2b$03", "2x$10"].map(bcrypt).into_iter().chain(others) {
            assert_eq!(given_hash(hash.as_bytes()), None, "{hash}");
        }
    }

    #[test]
    fn a_salt_depends_on_key_user_password_and_rounds() {
        let salt = |key, user, password: Password| SaltKey::new(key).salt(user, &password);
        let first = salt("k", "ann", Password::chosen(b"p"));
        assert_eq!(first, salt("k", "ann", Password::chosen(b"p")));
        for other in [
            salt("l", "ann", Password::chosen(b"p")),
            salt("k", "an", Password::chosen(b"np")),
            salt("k", "ann", Password::chosen(b"q")),
            salt("k", "ann", Password::generated(b"p")),
        ] {
            assert_ne!(first, other);
        }
    }
}
