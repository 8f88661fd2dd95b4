//! The texts that people write: password files and access control lists. A large one may be divided into several files, because a Secret
//! of Kubernetes holds no more than 1 MiB.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

/// The files that make up the text at `path`: that one, or those in the folder of this name, in the order of their names. Hidden files
/// are not counted; Kubernetes has its own there.
pub(super) fn files(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if !entry.file_name().as_encoded_bytes().starts_with(b".") {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(files)
}

/// Reads a text, without the byte order marks that some editors add.
///
/// # Errors
/// The first file that cannot be read.
pub(super) fn read(path: &Path) -> Result<String> {
    let mut whole = String::new();
    for file in files(path).with_context(|| path.display().to_string())? {
        let text = read_file(&file).with_context(|| file.display().to_string())?;
        if !(whole.is_empty() || whole.ends_with('\n')) {
            whole.push('\n');
        }
        whole.push_str(text.strip_prefix('\u{feff}').unwrap_or(&text));
    }
    Ok(whole)
}

/// Reads UTF-8, or UTF-16 with a byte order mark, which PowerShell writes.
///
/// # Errors
/// If the file cannot be read or has another encoding.
pub(crate) fn read_file(path: &Path) -> io::Result<String> {
    let bytes = fs::read(path)?;
    let invalid = |what: String| io::Error::new(io::ErrorKind::InvalidData, format!("{what}; save the file as UTF-8"));
    let unit = match bytes[..] {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ => {
            return String::from_utf8(bytes).map_err(|error| {
                let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
                invalid(format!("line {} is not UTF-8", valid.split(|byte| *byte == b'\n').count()))
            });
        }
    };
    let (pairs, rest) = bytes.as_chunks();
    let text = char::decode_utf16(pairs.iter().map(|pair| unit(*pair))).collect::<Result<String, _>>();
    text.ok().filter(|_| rest.is_empty()).ok_or_else(|| invalid("the text is not valid UTF-16".to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_read_as_one_text_and_a_missing_file_is_named() {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in [("1", "second\n"), ("0", "\u{feff}first"), (".hidden", "nothing\n")] {
            fs::write(folder.path().join(name), text).unwrap();
        }
        assert_eq!(read(folder.path()).unwrap(), "first\nsecond\n");
        assert_eq!(read(&folder.path().join("0")).unwrap(), "first");
        let error = read(&folder.path().join("2")).unwrap_err();
        assert!(format!("{error:#}").contains("/2: No such file"), "{error:#}");
    }

    #[test]
    fn utf_16_is_read_and_another_encoding_is_named_with_its_line() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            fs::write(&file, "\u{feff}user zoë\r\n".encode_utf16().flat_map(unit).collect::<Vec<_>>()).unwrap();
            assert_eq!(read(file.path()).unwrap(), "user zoë\r\n");
        }
        fs::write(&file, b"# Latin-1\nuser zo\xeb\n").unwrap();
        let error = read(file.path()).unwrap_err();
        assert!(format!("{error:#}").contains("line 2 is not UTF-8"), "{error:#}");
    }
}
