//! The generated passwords of stored users. Nobody can try 128 random bits, so their hashes need neither a salt nor rounds.

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// A new password.
///
/// # Errors
/// If the system provides no random bytes.
pub fn password() -> anyhow::Result<String> {
    Ok(format!("{:032x}", u128::from_be_bytes(crate::passwords::random()?)))
}

/// The password of a user that follows from a secret, which is as random as a [`password`].
pub fn password_from(seed: &str, user: &str) -> String {
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, seed.as_bytes()), user.as_bytes());
    tag.as_ref()[..16].iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Whether a text has the form of a [`password`].
pub fn is_password(text: &str) -> bool {
    text.len() == 32 && text.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// The hash of a [`password`], as a password file has it.
pub fn hash(password: &str) -> String {
    format!("$sha256$prefix$${}", STANDARD.encode(digest(&SHA256, password.as_bytes())))
}
