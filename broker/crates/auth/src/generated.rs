//! The generated passwords of stored users. Nobody can try 128 random bits, so their hashes need neither a salt nor rounds.

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// A new password.
///
/// # Errors
/// If the system provides no random bytes.
pub fn password() -> anyhow::Result<String> {
    let mut bytes = [0; 16];
    aws_lc_rs::rand::fill(&mut bytes).map_err(|_| anyhow::anyhow!("the system gives no random bytes"))?;
    Ok(format!("{:032x}", u128::from_be_bytes(bytes)))
}

/// Whether a text has the form of a [`password`].
pub fn is_password(text: &str) -> bool {
    text.len() == 32 && text.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// The hash of a [`password`], as a password file has it.
pub fn hash(password: &str) -> String {
    format!("$sha256$prefix$${}", STANDARD.encode(digest(&SHA256, password.as_bytes())))
}
