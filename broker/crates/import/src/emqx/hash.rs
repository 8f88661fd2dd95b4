//! Writes a password of EMQX as a hash of the password file. EMQX's files do not say how their hashes were made, so the flags do.

use anyhow::{Context as _, Result};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use mqtt_auth::{Passwords, hash_password};

use crate::user_table::Password;

/// Bytes of the salt that EMQX 4 puts before a hash.
const JOINED_SALT_BYTES: usize = 4;

/// The hash, or why this user has none.
type Converted = Result<String, String>;

/// The `password_hash_algorithm` of an authenticator, as far as it is known.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct Hashing {
    /// The `name` in the authenticator's `password_hash_algorithm`; users with md5 are left out
    #[arg(long, value_parser = ["sha256", "sha512", "sha", "bcrypt", "pbkdf2", "plain", "md5"])]
    pub algorithm: Option<String>,
    /// Its `salt_position`. With the wrong one, no password is accepted
    #[arg(long, value_parser = ["prefix", "suffix", "disable"])]
    pub salt_position: Option<String>,
    /// Its `mac_fun`, for pbkdf2
    #[arg(long, value_parser = ["sha", "sha256", "sha384", "sha512"])]
    pub mac_fun: Option<String>,
    /// Its `iterations`, for pbkdf2
    #[arg(long, value_name = "N")]
    pub iterations: Option<u32>,
}

/// Fails if a flag is missing.
pub(crate) fn convert(user: &str, password: &Password, flags: &Hashing) -> Result<Converted> {
    let remedy = "the file has hashes: give --algorithm, the `password_hash_algorithm.name` of EMQX's authenticator";
    let algorithm = || flags.algorithm.as_deref().context(remedy);
    let hash = match password {
        Password::Missing => return Ok(Err("there is no password_hash and no password".to_owned())),
        Password::Clear(password) => return anew(user, password).map(Ok),
        Password::Joined(bytes) => {
            // The hexadecimal digits of every algorithm are a multiple of eight.
            let salt_bytes = if bytes.len() % 8 == 0 { 0 } else { JOINED_SALT_BYTES };
            let (salt, hash) = bytes.split_at_checked(salt_bytes).unwrap_or_default();
            digest(algorithm()?, "prefix", salt, &String::from_utf8_lossy(hash))
        }
        Password::Hashed { hash, salt } => match algorithm()? {
            "bcrypt" => Some(hash.clone()).filter(|hash| hash.starts_with("$2") && !hash.contains([':', '\r', '\n'])),
            "pbkdf2" => {
                let given = flags.mac_fun.as_deref().zip(flags.iterations);
                let (function, iterations) = given.context("pbkdf2 needs --mac-fun and --iterations")?;
                let (function, salt) = (function_name(function), STANDARD.encode(salt));
                base64_of(hash).map(|hash| format!("$pbkdf2-{function}${iterations}${salt}${hash}"))
            }
            algorithm => {
                let position = flags.salt_position.as_deref().or(salt.is_empty().then_some("disable"));
                let position =
                    position.context("the file has salts: give --salt-position, as EMQX's authenticator has it")?;
                let (position, salt) = if position == "disable" { ("prefix", "") } else { (position, salt.as_str()) };
                if algorithm == "plain" {
                    let clear = if position == "prefix" { hash.strip_prefix(salt) } else { hash.strip_suffix(salt) };
                    clear.map(|clear| anew(user, clear)).transpose()?
                } else {
                    digest(algorithm, position, salt.as_bytes(), hash)
                }
            }
        },
    };
    let algorithm = algorithm()?;
    Ok(match hash.map(|hash| Passwords::parse(&format!("{user}:{hash}\n")).map(|_| hash)) {
        Some(Ok(hash)) => Ok(hash),
        Some(Err(error)) => Err(format!("{}; check --algorithm {algorithm}", error.what)),
        None if algorithm == "md5" => Err("MD5 is not supported; set the password again".to_owned()),
        None => Err(format!("the hash is not one of {algorithm}; check --algorithm")),
    })
}

/// Hashes a password that EMQX has in clear text.
fn anew(user: &str, password: &str) -> Result<String> {
    let line = hash_password(user, password.as_bytes(), false)?;
    Ok(line.split_once(':').unwrap_or_default().1.trim_end().to_owned())
}

fn digest(algorithm: &str, position: &str, salt: &[u8], hash: &str) -> Option<String> {
    let is_whole = matches!((algorithm, hash.len()), ("sha", 40) | ("sha256", 64) | ("sha512", 128));
    let hash = base64_of(hash).filter(|_| is_whole)?;
    Some(format!("${}${position}${}${hash}", function_name(algorithm), STANDARD.encode(salt)))
}

pub(crate) fn function_name(of_emqx: &str) -> &str {
    if of_emqx == "sha" { "sha1" } else { of_emqx }
}

/// The same bytes as these hexadecimal digits.
fn base64_of(digits: &str) -> Option<String> {
    let digits: Vec<u32> = digits.chars().map(|digit| digit.to_digit(16)).collect::<Option<_>>()?;
    let (pairs, []) = digits.as_chunks::<2>() else { return None };
    Some(STANDARD.encode(pairs.iter().map(|[high, low]| (high * 16 + low) as u8).collect::<Vec<_>>()))
}
