//! The hashes that EMQX and other programs make, which the broker checks but never writes: bcrypt, a digest of salt and password, and
//! PBKDF2. bcrypt has its usual form. EMQX stores algorithm, salt and hash apart, so the others have forms like Mosquitto's, in Base64:
//!
//! ```text
//! $sha256$prefix$SALT$HASH        # or sha1, sha512; suffix; an empty SALT
//! $pbkdf2-sha256$4096$SALT$HASH   # or sha1, sha384, sha512
//! ```

use std::num::NonZeroU32;

use aws_lc_rs::{constant_time, digest, pbkdf2};
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD, STANDARD};
use base64::{Engine as _, alphabet};

use crate::limits::{BCRYPT_COST_MAX, FAST_ITERATIONS_MAX, IMPORTED_ITERATIONS_MAX, IMPORTED_SALT_BYTES_MAX};

/// Some libraries leave the unused bits of the salt's last character set.
const BCRYPT_BASE64: GeneralPurpose =
    GeneralPurpose::new(&alphabet::BCRYPT, NO_PAD.with_decode_allow_trailing_bits(true));
const BCRYPT_COST_MIN: u32 = 4;
const BCRYPT_SALT_BYTES: usize = 16;
const BCRYPT_SALT_CHARACTERS: usize = 22;
const BCRYPT_HASH_BYTES: usize = 23;
/// bcrypt ignores the rest of a password.
const BCRYPT_KEY_BYTES_MAX: usize = 72;
/// A shorter hash would accept too many passwords.
const PBKDF2_HASH_BYTES_MIN: usize = 16;
/// Each further block repeats all iterations.
const PBKDF2_HASH_BYTES_MAX: usize = 64;

/// The hash of a password, as another program has made it.
#[derive(PartialEq, Eq)]
pub struct ImportedHash {
    pub(super) scheme: Scheme,
    salt: Vec<u8>,
    hash: Vec<u8>,
}

/// How a hash is computed, with all that determines how long that takes. The slow ones come first, because refusals imitate the first few.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scheme {
    Bcrypt { cost: u32 },
    Pbkdf2 { function: Sha, iterations: NonZeroU32, bytes: usize },
    Digest { function: Sha, is_salt_first: bool },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sha {
    Sha1,
    Sha256,
    Sha384,
    Sha512,
}

impl ImportedHash {
    /// `None` if the text has none of the forms, or the hash is too costly.
    pub(super) fn parse(text: &str) -> Option<ImportedHash> {
        let decode = |text: &str| STANDARD.decode(text).ok();
        let (scheme, salt, hash) = match text.split('$').collect::<Vec<_>>()[..] {
            ["", "2a" | "2b" | "2y", cost, rest] => {
                let cost = cost.parse().ok().filter(|cost| (BCRYPT_COST_MIN..=BCRYPT_COST_MAX).contains(cost))?;
                let (salt, hash) = rest.split_at_checked(BCRYPT_SALT_CHARACTERS)?;
                (Scheme::Bcrypt { cost }, BCRYPT_BASE64.decode(salt).ok()?, BCRYPT_BASE64.decode(hash).ok()?)
            }
            ["", function, position @ ("prefix" | "suffix"), salt, hash] => {
                let scheme = Scheme::Digest { function: Sha::named(function)?, is_salt_first: position == "prefix" };
                (scheme, decode(salt)?, decode(hash)?)
            }
            ["", function, iterations, salt, hash] => {
                let function = Sha::named(function.strip_prefix("pbkdf2-")?)?;
                let iterations = iterations.parse().ok().filter(|count| *count <= IMPORTED_ITERATIONS_MAX)?;
                let hash = decode(hash)?;
                let bytes = hash.len().clamp(PBKDF2_HASH_BYTES_MIN, PBKDF2_HASH_BYTES_MAX);
                (Scheme::Pbkdf2 { function, iterations, bytes }, decode(salt)?, hash)
            }
            _ => return None,
        };
        let is_whole = hash.len() == scheme.hash_bytes() && salt.len() <= IMPORTED_SALT_BYTES_MAX;
        is_whole.then_some(ImportedHash { scheme, salt, hash })
    }

    /// A hash that belongs to no known password.
    pub(super) fn of_nobody(scheme: Scheme) -> ImportedHash {
        ImportedHash { scheme, salt: vec![0; BCRYPT_SALT_BYTES], hash: vec![0; scheme.hash_bytes()] }
    }

    pub(super) fn is_fast(&self) -> bool {
        match self.scheme {
            Scheme::Bcrypt { .. } => false,
            Scheme::Pbkdf2 { iterations, .. } => iterations <= FAST_ITERATIONS_MAX,
            Scheme::Digest { .. } => true,
        }
    }

    /// Proofs that nodes exchange depend on it, so it is the same in every release.
    pub(super) fn fingerprint(&self) -> Vec<u8> {
        let (kind, function, number) = match self.scheme {
            Scheme::Bcrypt { cost } => (0, 0, cost),
            Scheme::Pbkdf2 { function, iterations, .. } => (1, function as u8, iterations.get()),
            Scheme::Digest { function, is_salt_first } => (2, function as u8, u32::from(is_salt_first)),
        };
        [&[kind, function, self.hash.len() as u8][..], &number.to_be_bytes(), &self.hash, &self.salt].concat()
    }

    pub(super) fn is_of(&self, password: &[u8]) -> bool {
        let is_hash = |computed: &[u8]| constant_time::verify_slices_are_equal(computed, &self.hash).is_ok();
        match self.scheme {
            Scheme::Bcrypt { cost } => {
                // The key is the password as a string of C.
                let key: Vec<u8> = password.iter().copied().chain([0]).take(BCRYPT_KEY_BYTES_MAX).collect();
                let salt = self.salt.as_slice().try_into();
                salt.is_ok_and(|salt| is_hash(&bcrypt::bcrypt(cost, salt, &key)[..BCRYPT_HASH_BYTES]))
            }
            Scheme::Pbkdf2 { function, iterations, .. } => {
                pbkdf2::verify(function.pbkdf2(), iterations, &self.salt, password, &self.hash).is_ok()
            }
            Scheme::Digest { function, is_salt_first } => {
                let parts = if is_salt_first { [&self.salt[..], password] } else { [password, &self.salt[..]] };
                is_hash(digest::digest(function.digest(), &parts.concat()).as_ref())
            }
        }
    }
}

impl Scheme {
    fn hash_bytes(self) -> usize {
        match self {
            Scheme::Bcrypt { .. } => BCRYPT_HASH_BYTES,
            Scheme::Pbkdf2 { bytes, .. } => bytes,
            Scheme::Digest { function, .. } => function.digest().output_len(),
        }
    }
}

impl Sha {
    fn named(name: &str) -> Option<Sha> {
        match name {
            "sha1" => Some(Sha::Sha1),
            "sha256" => Some(Sha::Sha256),
            "sha384" => Some(Sha::Sha384),
            "sha512" => Some(Sha::Sha512),
            _ => None,
        }
    }

    fn digest(self) -> &'static digest::Algorithm {
        match self {
            Sha::Sha1 => &digest::SHA1_FOR_LEGACY_USE_ONLY,
            Sha::Sha256 => &digest::SHA256,
            Sha::Sha384 => &digest::SHA384,
            Sha::Sha512 => &digest::SHA512,
        }
    }

    fn pbkdf2(self) -> pbkdf2::Algorithm {
        match self {
            Sha::Sha1 => pbkdf2::PBKDF2_HMAC_SHA1,
            Sha::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Sha::Sha384 => pbkdf2::PBKDF2_HMAC_SHA384,
            Sha::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::Passwords;

    /// Hashes of `sécret`, made by libxcrypt and by Python's hashlib, and whether each is fast.
    const HASHES: [(&str, bool); 11] = [
        ("$2a$04$abcdefghijklmnopqrstuuxgaAVrATsv2cxAkEB3ENsaS.NPyRuGO", false),
        ("$2b$05$abcdefghijklmnopqrstuue73ccPeu6jOIGNYCxh9sGEWx4Cb.zJm", false),
        ("$2y$04$ABCDEFGHIJKLMNOPQRSTUupSibeak38H5FdWRdS.SaLIlBHwtOGGe", false),
        ("$sha256$prefix$c2FsdA==$cwJjNKMeG/WB06yUE00PVEvVFMO/toOsTzvRi14Bgs0=", true),
        ("$sha256$suffix$c2FsdA==$bQPOZ5pczYloojmaR0R7Wgp3iAV5wJNK6CFbQ2Uzns0=", true),
        ("$sha256$prefix$$llkpd1qkbxBf3iG/ue1tc/8BPDCeAZJOPeNJSsv2NNQ=", true),
        ("$sha1$suffix$c2FsdA==$w/w6jRP13KuaiiFWmP7Qg2HGAAw=", true),
        (
            "$sha512$prefix$c2FsdA==$zuW1+ld4We6S+/FAUKkVm/w5zZoa/TOTeIWn4KDXzzdqG44mHs0DToTpQdeJuXMpooKb0eCBw4FjrKjYLuMh2g==",
            true,
        ),
        ("$pbkdf2-sha1$101$c2FsdA==$sxrLNDLPFWNo9Q1o/N18vwDQKUpFLR4iPee9H8haAb0=", true),
        ("$pbkdf2-sha256$4096$c2FsdA==$cauyumo4ilkdaIyvk1XNBSBGGrTj44AHIp4soiaGdes=", false),
        ("$pbkdf2-sha384$102$c2FsdA==$tDv/L51RUKimEA0G15EnpM6Coy4=", false),
    ];

    #[test]
    fn the_hashes_of_other_programs_accept_their_password_and_no_other() {
        let mut fingerprints = BTreeSet::new();
        for (hash, is_fast) in HASHES {
            let passwords = Passwords::parse(&format!("ann:{hash}\n")).unwrap();
            let (ann, nobody) = (passwords.proofs_of("ann"), passwords.proofs_of("nobody"));
            assert!(ann.verify("sécret".as_bytes()) && !ann.verify(b"secret") && !ann.verify(b""), "{hash}");
            assert_eq!(ann.verify_fast("sécret".as_bytes()), is_fast, "{hash}");
            let ([decoy], Some(own)) = (&nobody.others[..], &ann.own) else { panic!("{hash}") };
            assert!(decoy.cost() == own.cost() && !decoy.verify("sécret".as_bytes()), "{hash}");
            assert!(fingerprints.insert(own.fingerprint()), "{hash}");
        }
    }

    #[test]
    fn bcrypt_takes_a_password_of_any_length() {
        let empty = ImportedHash::parse("$2b$04$abcdefghijklmnopqrstuubyCG3zY1GIXMyxfivm.ClDiInHzxjiq").unwrap();
        assert!(empty.is_of(b"") && !empty.is_of(b"x"));
        let long = ImportedHash::parse("$2b$04$abcdefghijklmnopqrstuubzadhGtS2zEF.gu0yd0opP6cVzb.e0i").unwrap();
        assert_eq!([71, 72, 65_535].map(|length| long.is_of(&vec![b'x'; length])), [false, true, true]);
    }

    #[test]
    fn a_hash_that_is_too_costly_or_has_the_wrong_length_is_refused() {
        let bcrypt = |head: &str| format!("${head}${}", &HASHES[0].0[7..]);
        let zeros = |bytes: usize| STANDARD.encode(vec![0; bytes]);
        let pbkdf2 = |iterations: u32, bytes| format!("$pbkdf2-sha256${iterations}$c2FsdA==${}", zeros(bytes));
        let digest = |salt, bytes| format!("$sha256$prefix${}${}", zeros(salt), zeros(bytes));
        for hash in [bcrypt("2b$14"), pbkdf2(1_000_000, 16), pbkdf2(1, 64), digest(256, 32)] {
            assert!(ImportedHash::parse(&hash).is_some(), "{hash}");
        }
        for (hash, why) in [
            (bcrypt("2b$15"), "cost"),
            (bcrypt("2b$03"), "cost"),
            (bcrypt("2x$05"), "not supported"),
            (HASHES[0].0[..59].to_owned(), "cut short"),
            (pbkdf2(1_000_001, 32), "iterations"),
            (pbkdf2(0, 32), "iterations"),
            (pbkdf2(1, 15), "16 to 64 bytes"),
            (pbkdf2(1, 65), "16 to 64 bytes"),
            (digest(257, 32), "salt"),
            (digest(4, 31), "cut short"),
            (digest(4, 0), "cut short"),
        ] {
            let error = Passwords::parse(&format!("ann:{hash}\n")).unwrap_err();
            assert!(error.what.contains(why), "{hash}: {error}");
        }
    }
}
