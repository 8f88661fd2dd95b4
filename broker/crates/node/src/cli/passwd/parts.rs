//! Copies a password file to parts that fit into Secrets of Kubernetes.
//!
//! Secrets change one after the other, so the name of a user decides its part: a user that moved would be missing for a moment, and its
//! clients would be disconnected.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use mqtt_auth::{Passwords, entries};

use super::replace_file;

/// A Secret holds no more.
const PART_BYTES_MAX: usize = 1 << 20;

/// Writes the entries in the `text` of `file` to `FILE.parts/0` and so on.
pub(super) fn write(file: &Path, text: &str, count: usize) -> Result<()> {
    let parts = divide(text, count).with_context(|| file.display().to_string())?;
    let mut folder = file.as_os_str().to_owned();
    folder.push(".parts");
    let folder = PathBuf::from(folder);
    let part = |index: usize| folder.join(index.to_string());
    // A part that is left over would keep removed users and replaced passwords valid.
    ensure!(!part(count).exists(), "{} has more than {count} parts; remove it first", folder.display());
    fs::create_dir_all(&folder).with_context(|| folder.display().to_string())?;
    parts.iter().enumerate().try_for_each(|(index, text)| replace_file(&part(index), text, || Ok(())))
}

fn divide(text: &str, count: usize) -> Result<Vec<String>> {
    Passwords::parse(text)?;
    let mut parts = vec![String::new(); count];
    for (_, entry) in entries(text) {
        let user = entry.split(':').next().unwrap_or_default().trim();
        parts[crc32c::crc32c(user.as_bytes()) as usize % count].extend([entry, "\n"]);
    }
    let bytes = parts.iter().map(String::len).max().unwrap_or_default();
    ensure!(
        bytes <= PART_BYTES_MAX,
        "a part would have {bytes} bytes, and a Secret holds {PART_BYTES_MAX}; split it into more than {count}"
    );
    Ok(parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(users: std::ops::Range<usize>) -> String {
        users.map(|number| format!("pump-{number}:$6$c2FsdA==${}==\n", "A".repeat(86))).collect()
    }

    #[test]
    fn a_user_keeps_its_part_and_no_part_outgrows_a_secret() {
        let (few, all) = (divide(&file(500..900), 4).unwrap(), divide(&file(0..10_000), 4).unwrap());
        assert!(few.iter().zip(&all).all(|(few, all)| !few.is_empty() && all.contains(few)));
        assert_eq!(all.concat().lines().count(), 10_000);
        assert!(divide(&file(0..10_000), 1).unwrap_err().to_string().contains("more than 1"));
        assert!(divide("pump:plain", 1).is_err());
    }
}
