//! The place of durable state: a data directory or a URL, from flags, the environment or the file.

use std::path::{Path, PathBuf};

use mqtt_runtime::credential_variables::{read_file, without_line_end};
use mqtt_runtime::settings_file;
use mqtt_runtime::upgrade_steps::Step;
use mqtt_storage::{Place, PostgresPlace, RedisPlace};

use super::error::ConfigError;
use super::file;
use crate::config::flags::Run;
use crate::limits;

/// What a URL may be, in words.
const URLS: &str = "write postgres://USER:PASSWORD@HOST/DATABASE, rediss://:PASSWORD@HOST, file:DIR or memory:";
/// The data directory if no place is configured, in the working directory.
const DIRECTORY_DEFAULT: &str = "mqtt-data";
/// The schema, if none is configured.
const SCHEMA_DEFAULT: &str = "mqtt_broker";
/// Greatest length of a name in PostgreSQL.
const SCHEMA_BYTES_MAX: usize = 63;

/// The least size of a store.
const SIZE_BYTES_MIN: u64 = 16 << 20;
/// The file beside the configuration file that may hold the size. Unlike a key, it does not disturb a broker that does not know it.
const SIZE_FILE: &str = "storage-size";

/// What limits a store beside its own size.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StorageSize {
    /// Nothing.
    Unlimited,
    /// So many bytes.
    Bytes(u64),
    /// The number of bytes in this file, while it exists.
    File(PathBuf),
}

pub(super) fn size(run: &Run, storage: Option<&file::Storage>) -> Result<StorageSize, ConfigError> {
    match (storage.and_then(|storage| storage.size_bytes), &run.config) {
        (Some(bytes @ ..SIZE_BYTES_MIN), _) => {
            Err(ConfigError::value("storage.size_bytes", bytes, &format!("choose at least {SIZE_BYTES_MIN}")))
        }
        (Some(bytes), _) => Ok(StorageSize::Bytes(bytes)),
        (None, Some(config)) => Ok(StorageSize::File(config.with_file_name(SIZE_FILE))),
        (None, None) => Ok(StorageSize::Unlimited),
    }
}

/// Flags win over the file, whichever of the two keys they are for.
pub(super) fn place(
    run: &Run,
    node: &str,
    data_dir: Option<PathBuf>,
    storage: file::Storage,
) -> Result<Place, ConfigError> {
    if let Some(names) = &run.storage_nodes {
        return while_nodes_move(names, run, node, data_dir, storage);
    }
    let (directory_key, url_key, data_dir, url) = match (&run.data_dir, url_of_flags(run)?) {
        (None, None) => ("data_dir", "storage.url", data_dir, storage.url.clone()),
        (data_dir, url) => ("--data-dir", url_flag(run), data_dir.clone(), url),
    };
    match (data_dir, url) {
        // A URL from an empty variable or Secret is missing like this. A directory in its place would end with the container.
        (None, None) if let Some(schema) = &storage.schema => Err(ConfigError::value(
            "storage.schema",
            schema,
            "no database is named: set storage.url or MQTT_BROKER_STORAGE_URL",
        )),
        (None, None) => directory("--default-data-dir", default_directory(run)),
        (Some(path), None) => directory(directory_key, path),
        (None, Some(url)) => from_url(url_key, &url, storage),
        (Some(path), Some(_)) => {
            let remedy = format!("{url_key} names another place: set one of them");
            Err(ConfigError::value(directory_key, path.display(), &remedy))
        }
    }
}

/// The upgrade step of a URL of Redis whose password would be readable.
pub(crate) fn password_is_protected(text: &str, run: &Run) -> Vec<Step> {
    let file: serde_yaml::Value = serde_yaml::from_str(text).unwrap_or_default();
    let written = file["storage"]["url"].as_str().filter(|_| run.data_dir.is_none());
    let remedy = url_of_flags(run).ok().and_then(|of_flags| RedisPlace::exposure(of_flags.as_deref().or(written)?));
    Vec::from_iter(remedy.map(|remedy| Step { key: "storage.url".to_owned(), remedy: remedy.to_owned() }))
}

pub(super) fn default_directory(run: &Run) -> PathBuf {
    run.default_data_dir.clone().unwrap_or(DIRECTORY_DEFAULT.into())
}

/// The URL of `--storage-url`, or else the one in `--storage-url-file`.
fn url_of_flags(run: &Run) -> Result<Option<String>, ConfigError> {
    match (&run.storage_url, &run.storage_url_file) {
        (None, Some(file)) => {
            Ok(Some(read_file(file).map_err(|error| ConfigError::of_secret(url_flag(run), &error))?.0))
        }
        (url, _) => Ok(url.as_deref().map(|url| without_line_end(url).to_owned())),
    }
}

fn url_flag(run: &Run) -> &'static str {
    match (&run.storage_url, &run.storage_url_file) {
        (None, Some(_)) => "--storage-url-file (or MQTT_BROKER_STORAGE_URL_FILE)",
        _ => "--storage-url (or MQTT_BROKER_STORAGE_URL)",
    }
}

/// A node that has not moved yet keeps its directory, although the URL is there: it must not begin with nothing because it was restarted.
fn while_nodes_move(
    names: &Path,
    run: &Run,
    node: &str,
    data_dir: Option<PathBuf>,
    storage: file::Storage,
) -> Result<Place, ConfigError> {
    let key = "--storage-nodes (or MQTT_BROKER_STORAGE_NODES)";
    let refused = |remedy: &str| ConfigError::value(key, names.display(), remedy);
    let text = settings_file::read_to_string(names, limits::VALUE_FILE_BYTES_MAX)
        .map_err(|error| refused(&format!("it can't be read: {error}")))?;
    let url = url_of_flags(run)?.or_else(|| storage.url.clone());
    match (text.lines().any(|name| name.trim() == node), url, run.data_dir.clone().or(data_dir)) {
        (true, Some(url), _) => from_url(url_flag(run), &url, storage),
        (true, None, _) => Err(refused("it names this node, which has no URL: set --storage-url")),
        (false, _, Some(path)) => directory("data_dir", path),
        (false, _, None) => Err(refused("it does not name this node, which has no directory: set --data-dir")),
    }
}

fn directory(key: &str, path: PathBuf) -> Result<Place, ConfigError> {
    if path.as_os_str().is_empty() {
        return Err(ConfigError::value(key, "\"\"", "name a directory, or leave it out"));
    }
    Ok(Place::Directory(path))
}

fn from_url(key: &str, url: &str, storage: file::Storage) -> Result<Place, ConfigError> {
    let Some((scheme, rest)) = url.split_once(':') else { return Err(ConfigError::value(key, "no URL", URLS)) };
    // Only the beginning is shown: the rest may have a password.
    let refused = |remedy: &str| ConfigError::value(key, format!("{scheme}:…"), remedy);
    let accepts_weaker = storage.accept_weaker.unwrap_or_default();
    let database = match scheme {
        "memory" if rest.is_empty() => return Ok(Place::Memory),
        // As some write it: file:///DIR.
        "file" => match rest.strip_prefix("//").unwrap_or(rest) {
            "" => return Err(ConfigError::value(key, url, "name a directory: file:DIR")),
            path => return Ok(Place::Directory(path.into())),
        },
        "postgres" | "postgresql" => PostgresPlace::new(url, schema(storage.schema)?, storage.ca_file, accepts_weaker)
            .map(|place| Place::Postgres(Box::new(place))),
        "redis" | "rediss" | "valkey" | "valkeys" => {
            RedisPlace::new(url, schema(storage.schema)?, storage.ca_file, accepts_weaker)
                .map(|place| Place::Redis(Box::new(place)))
        }
        _ => return Err(refused(URLS)),
    };
    database.map_err(|error| refused(&format!("{error}; {URLS}")))
}

/// A name that needs no quotes.
fn schema(file: Option<String>) -> Result<String, ConfigError> {
    let Some(name) = file else { return Ok(SCHEMA_DEFAULT.to_owned()) };
    let is_plain = name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_');
    if name.is_empty() || name.len() > SCHEMA_BYTES_MAX || !is_plain {
        let remedy = format!("choose from 1 to {SCHEMA_BYTES_MAX} small letters, digits and underscores");
        return Err(ConfigError::value("storage.schema", format!("{name:?}"), &remedy));
    }
    Ok(name)
}
