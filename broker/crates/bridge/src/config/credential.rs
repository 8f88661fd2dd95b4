//! A password or a URL, in the configuration or in a file that may change.

use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow, bail};
use mqtt_runtime::bounded_file;
use mqtt_runtime::limits::VALUE_FILE_BYTES_MAX;

/// It has no `Debug`, so that it gets into no log.
pub(crate) enum Credential {
    Written(String),
    File { key: String, path: PathBuf },
}

impl Credential {
    /// The value of `key`, or that of the same key with `File` at its end. A relative path begins at `folder`.
    pub(crate) fn either(
        key: &str,
        text: Option<String>,
        path: Option<PathBuf>,
        folder: &Path,
    ) -> Result<Option<Self>> {
        Ok(match (text, path) {
            (Some(_), Some(_)) => bail!("{key} and {key}File are both set: remove one"),
            (Some(text), None) => Some(Credential::Written(text)),
            (None, path) => path.map(|path| Credential::File { key: key.to_owned(), path: folder.join(path) }),
        })
    }

    /// Its present value.
    pub(crate) fn read(&self) -> Result<String> {
        match self {
            Credential::Written(text) => Ok(text.clone()),
            // The path is not quoted: it may be the secret itself, under the wrong key.
            Credential::File { key, path } => bounded_file::read_to_string(path, VALUE_FILE_BYTES_MAX)
                .map(|text| text.trim_end_matches(['\r', '\n']).to_owned())
                .map_err(|error| anyhow!("cannot read the file that {key}File names: {error}")),
        }
    }
}
