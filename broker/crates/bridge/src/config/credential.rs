//! A password or a URL, in the configuration or in a file that may change.

use std::path::PathBuf;

use anyhow::{Result, anyhow, bail};
use mqtt_runtime::bounded_file;
use mqtt_runtime::limits::VALUE_FILE_BYTES_MAX;

/// It has no `Debug`, so that it gets into no log.
pub(crate) enum Credential {
    Written(String),
    File { key: &'static str, path: PathBuf },
}

impl Credential {
    /// The value of `key`, or that of the same key with `File` at its end.
    pub(crate) fn either(key: &'static str, text: Option<String>, path: Option<PathBuf>) -> Result<Option<Credential>> {
        Ok(match (text, path) {
            (Some(_), Some(_)) => bail!("{key} and {key}File are both set: remove one"),
            (Some(text), None) => Some(Credential::Written(text)),
            (None, path) => path.map(|path| Credential::File { key, path }),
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
