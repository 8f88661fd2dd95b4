//! The texts that people write: password files and access control lists. A large one may be divided into several files, because a Secret
//! of Kubernetes holds no more than 1 MiB.

use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use mqtt_runtime::{bounded_file, settings_file};

use crate::limits::{USERS_BYTES_MAX, USERS_FILES_MAX, USERS_LINES_MAX};

/// The files that make up the text at `path`.
pub(super) fn files(path: &Path) -> io::Result<Vec<PathBuf>> {
    bounded_file::parts(path, USERS_FILES_MAX)
}

/// Reads a text, without the byte order marks that some editors add.
///
/// # Errors
/// The first file that cannot be read, or if the text is too long.
pub(super) fn read(path: &Path) -> Result<String> {
    read_parts(path).map(|text| text.whole)
}

/// A text that knows the file of each line.
pub(super) struct Text {
    pub(super) whole: String,
    /// Each file, with the number of lines before it.
    parts: Vec<(usize, PathBuf)>,
}

impl Text {
    /// A line of the whole text, as its file and its number there.
    pub(super) fn place(&self, line: usize) -> String {
        let part = self.parts.iter().rfind(|(before, _)| *before < line);
        part.map(|(before, file)| format!("{}: line {}", file.display(), line - before)).unwrap_or_default()
    }
}

/// Like [`read`].
pub(super) fn read_parts(path: &Path) -> Result<Text> {
    let name = path.display();
    let (mut whole, mut parts, mut before) = (String::new(), Vec::new(), 0);
    for file in files(path).with_context(|| name.to_string())? {
        let text = settings_file::read_to_string(&file, USERS_BYTES_MAX).with_context(|| file.display().to_string())?;
        let bytes = (whole.len() + text.len()) as u64;
        ensure!(
            bytes <= USERS_BYTES_MAX,
            "{name}: has {bytes} bytes or more in all, beyond the limit of {USERS_BYTES_MAX} bytes; remove some"
        );
        parts.push((before, file));
        before += mqtt_auth::line_count(&text);
        if whole.is_empty() {
            whole = text;
            continue;
        }
        if !whole.ends_with('\n') {
            whole.push('\n');
        }
        whole.push_str(&text);
    }
    let lines = whole.matches('\n').count().max(whole.matches('\r').count());
    ensure!(
        lines <= USERS_LINES_MAX,
        "{name}: has {lines} lines, more than the limit of {USERS_LINES_MAX}; remove some"
    );
    Ok(Text { whole, parts })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_folder_is_read_as_one_text_and_a_missing_file_is_named() {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in [("1", "second\n"), ("0", "\u{feff}first"), (".hidden", "nothing\n")] {
            fs::write(folder.path().join(name), text).unwrap();
        }
        assert_eq!(read(folder.path()).unwrap(), "first\nsecond\n");
        assert_eq!(read(&folder.path().join("0")).unwrap(), "first");
        assert!(read_parts(folder.path()).unwrap().place(2).ends_with("/1: line 1"));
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
