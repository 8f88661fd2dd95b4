//! The password in a user's row, in the layouts of EMQX, VerneMQ and mosquitto-go-auth.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use aws_lc_rs::{constant_time, digest};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest as _, Md5};
use serde_json::Value;

use super::rows::Row;
use super::{HashAlgorithm, HashSettings, Layout, PostgresSettings, SaltEncoding, SaltPosition};
use crate::checking::Task;
use crate::sources::{Attempt, LoginReply};
use crate::{Proofs, Verifier};

const ITERATIONS_DEFAULT: u32 = 4096;

#[derive(Clone)]
pub(super) enum StoredPassword {
    /// The query has decided.
    Unchecked,
    /// No password matches it, as when an account is locked.
    Unreadable,
    /// A digest of the password between two texts, of which one is the salt.
    Digest { function: fn(&[u8]) -> Vec<u8>, around: [Vec<u8>; 2], expected: Vec<u8> },
    /// A hash that a password file can have.
    Hash(Arc<Verifier>),
}

impl StoredPassword {
    pub(super) fn of_row(row: &Row, settings: &PostgresSettings) -> Result<StoredPassword> {
        if settings.password_hash.algorithm == HashAlgorithm::Database {
            // `SELECT count(*)` and `SELECT hash = crypt(…)` have a row for a wrong password too.
            let says_no = row.columns.len() == 1 && !row.columns.contains_key("is_superuser") && is_no(&row.first);
            return Ok(if says_no { StoredPassword::Unreadable } else { StoredPassword::Unchecked });
        }
        let named = ["password_hash", "password"].into_iter().find_map(|name| row.columns.get(name));
        let hash = if settings.format == Layout::GoAuth { Some(&row.first) } else { named };
        let hash = bytes(hash.context("select the hash as the column password_hash")?);
        let salt = row.columns.get("salt").map(bytes).unwrap_or_default();
        let hash = std::str::from_utf8(&hash).ok().filter(|hash| !hash.is_empty());
        Ok(hash.and_then(|hash| parse(hash, salt, &settings.password_hash)).unwrap_or(StoredPassword::Unreadable))
    }

    /// The error is the reply to a password that is not accepted.
    pub(super) async fn verify(&self, attempt: &Attempt) -> Result<(), LoginReply> {
        let is_right = match self {
            StoredPassword::Unchecked => true,
            StoredPassword::Unreadable => {
                return Err(LoginReply::Denied(
                    "the user's row has no hash of password_hash.algorithm that could match",
                ));
            }
            StoredPassword::Digest { function, around: [before, after], expected } => {
                let computed = function(&[&before[..], &attempt.password, after].concat());
                constant_time::verify_slices_are_equal(&computed, expected).is_ok()
            }
            StoredPassword::Hash(hash) => {
                let proofs = Proofs { own: Some(hash.clone()), ..Proofs::default() };
                attempt.verify(proofs, Task::ForeignHash).await.ok_or(LoginReply::Busy)?
            }
        };
        if is_right { Ok(()) } else { Err(LoginReply::Denied("wrong password")) }
    }
}

fn is_no(value: &Value) -> bool {
    value.is_null() || *value == false || *value == 0
}

fn parse(hash: &str, salt: Vec<u8>, settings: &HashSettings) -> Option<StoredPassword> {
    let of_file = |line: &str| Verifier::parse(line).map(|hash| StoredPassword::Hash(Arc::new(hash)));
    let function: fn(&[u8]) -> Vec<u8> = match settings.algorithm {
        HashAlgorithm::Auto | HashAlgorithm::Database => {
            return match hash.trim().splitn(4, '$').collect::<Vec<_>>()[..] {
                ["PBKDF2", function, iterations, rest] if settings.salt_encoding == SaltEncoding::Utf8 => {
                    let (salt, hash) = rest.rsplit_once('$')?;
                    of_file(&format!("PBKDF2${function}${iterations}${}${hash}", STANDARD.encode(salt)))
                }
                _ => of_file(hash.trim()),
            };
        }
        HashAlgorithm::Pbkdf2 => {
            let function = format!("{:?}", settings.function).to_lowercase();
            let iterations = settings.iterations.map_or(ITERATIONS_DEFAULT, Into::into);
            let [salt, hash] = [salt, from_hex(hash.trim())?].map(|bytes| STANDARD.encode(bytes));
            return of_file(&format!("PBKDF2${function}${iterations}${salt}${hash}"));
        }
        HashAlgorithm::Md5 => |text| Md5::digest(text).to_vec(),
        HashAlgorithm::Sha1 => |text| digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, text).as_ref().to_vec(),
        HashAlgorithm::Plain | HashAlgorithm::Sha256 => |text| digest::digest(&digest::SHA256, text).as_ref().to_vec(),
        HashAlgorithm::Sha512 => |text| digest::digest(&digest::SHA512, text).as_ref().to_vec(),
    };
    let around = match settings.salt_position {
        SaltPosition::Prefix => [salt, Vec::new()],
        SaltPosition::Suffix => [Vec::new(), salt],
        SaltPosition::Disable => Default::default(),
    };
    let expected =
        if settings.algorithm == HashAlgorithm::Plain { function(hash.as_bytes()) } else { from_hex(hash.trim())? };
    Some(StoredPassword::Digest { function, around, expected })
}

/// The contents of a text or a `bytea`.
fn bytes(value: &Value) -> Vec<u8> {
    let text = value.as_str().unwrap_or_default();
    text.strip_prefix("\\x").and_then(from_hex).unwrap_or_else(|| text.into())
}

fn from_hex(text: &str) -> Option<Vec<u8>> {
    (0..text.len()).step_by(2).map(|at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok()).collect()
}
