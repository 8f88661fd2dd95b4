//! Reads the lines of a `mosquitto.conf` and of its `include_dir`s, and sorts them by what they are about, as Mosquitto 2 does.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use mqtt_auth::entries;
use mqtt_runtime::bounded_file;

use super::plugins::Plugin;
use super::{FILE_BYTES_MAX, Translation};
use crate::translation::{Placed, is_among};

/// Settings of all files together.
const SETTINGS_MAX: usize = 10_000;

/// Keys about the latest `listener`.
const OF_LISTENER: &str = "accept_protocol_versions bind_interface cafile capath certfile ciphers ciphers_tls1.3 crlfile dhparamfile \
    disable_client_cert_date_checks enable_proxy_protocol http_dir keyfile listener_allow_anonymous listener_auto_id_prefix max_connections \
    max_qos maximum_qos max_topic_alias max_topic_alias_broker mount_point plugin_use protocol proxy_protocol_v2_require_tls psk_hint require_certificate \
    socket_domain tls_engine tls_engine_kpass_sha1 tls_keyform tls_version use_identity_as_username use_subject_as_username \
    use_username_as_clientid websockets_origin";
/// Keys that are about it only with `per_listener_settings true`.
const OF_ACCESS: &str = "acl_file allow_anonymous password_file";
/// Keys about the latest `connection`, beside those that begin with `bridge_`.
const OF_CONNECTION: &str = "address addresses cleansession clientid idle_timeout keepalive_interval local_cleansession local_clientid \
    local_password local_username notification_topic notifications notifications_local_only password remote_clientid remote_password \
    remote_username restart_timeout round_robin start_type threshold topic try_private username";

/// A line of the configuration.
#[derive(Clone)]
pub(super) struct Setting {
    pub file: PathBuf,
    pub line: usize,
    pub key: String,
    /// The rest of the line.
    pub value: String,
}

/// The settings about one thing that no step has taken yet.
#[derive(Default)]
pub(super) struct Section(pub Vec<Setting>);

/// A whole configuration.
#[derive(Default)]
pub(super) struct Conf {
    pub global: Section,
    /// The first is Mosquitto's default listener, which has no line `listener`.
    pub listeners: Vec<Section>,
    /// Each with its line `connection`.
    pub connections: Vec<(Setting, Section)>,
    pub plugins: Vec<Plugin>,
}

/// The state of reading.
#[derive(Default)]
struct Reader {
    conf: Conf,
    is_per_listener: bool,
    settings: usize,
}

impl Conf {
    pub(super) fn read(file: &Path, translation: &mut Translation<'_>) -> Result<Conf> {
        let mut reader = Reader::default();
        reader.conf.listeners.push(Section::default());
        reader.read(file, true, translation)?;
        Ok(reader.conf)
    }
}

impl Reader {
    fn read(&mut self, file: &Path, is_main: bool, translation: &mut Translation<'_>) -> Result<()> {
        let text = bounded_file::read_to_string(file, FILE_BYTES_MAX).with_context(|| file.display().to_string())?;
        // Each file begins outside of any listener and connection.
        let (mut listener, mut connection) = (0, None);
        for (line, entry) in entries(&text) {
            self.settings += 1;
            ensure!(
                self.settings <= SETTINGS_MAX,
                "{}:{line}: there are more than {SETTINGS_MAX} settings",
                file.display()
            );
            let (key, value) = entry.split_once(char::is_whitespace).unwrap_or((entry, ""));
            ensure!(
                !value.is_empty() && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte)),
                "{}:{line}: the line is not `KEY VALUE`; check that the file is a mosquitto.conf",
                file.display()
            );
            let setting = Setting { file: file.to_owned(), line, key: key.to_owned(), value: value.trim().to_owned() };
            let Conf { global, listeners, connections, plugins } = &mut self.conf;
            match key {
                "include_dir" if is_main => {
                    for included in included(&setting, translation)? {
                        self.read(&included, false, translation)?;
                    }
                }
                "include_dir" => translation.note(&setting, "is ignored in an included file, as in Mosquitto"),
                "per_listener_settings" => self.is_per_listener = setting.is_true()?,
                "listener" => {
                    listener = listeners.len();
                    listeners.push(Section(vec![setting]));
                }
                "port" | "bind_address" => listeners[0].0.push(setting),
                "connection" => {
                    connection = Some(connections.len());
                    connections.push((setting, Section::default()));
                }
                "plugin" | "auth_plugin" | "global_plugin" | "plugin_load" => {
                    let listener = (self.is_per_listener && key != "global_plugin").then_some(listener);
                    plugins.push(Plugin { head: setting, listener, options: Section::default() });
                }
                _ if let Some(plugin) = plugins.last_mut().filter(|_| Plugin::has_option(key)) => {
                    plugin.options.0.push(setting)
                }
                _ if is_among(key, OF_LISTENER) || self.is_per_listener && is_among(key, OF_ACCESS) => {
                    listeners[listener].0.push(setting);
                }
                _ if is_among(key, OF_CONNECTION) || key.starts_with("bridge_") => match connection {
                    Some(connection) => connections[connection].1.0.push(setting),
                    None => translation.leave_out(&setting, "no `connection` stands before it in its file"),
                },
                _ => global.0.push(setting),
            }
        }
        Ok(())
    }
}

/// The files of an `include_dir`, in Mosquitto's order.
fn included(setting: &Setting, translation: &mut Translation<'_>) -> Result<Vec<PathBuf>> {
    let has_files = |folder: &Path| files_of(folder).is_ok_and(|files| !files.is_empty());
    // A Mosquitto on this machine may have an empty folder at the same path.
    let mut folder = translation.path_where(setting, has_files);
    if !has_files(&folder) {
        let home = translation.home.join(".");
        let sibling = Path::new(&setting.value).file_name().map(|name| home.join("..").join(name));
        folder = match sibling.filter(|one| has_files(one) && one.canonicalize().ok() != home.canonicalize().ok()) {
            Some(sibling) => {
                translation.note(setting, &format!("is read from {}", sibling.display()));
                sibling
            }
            None => translation.path(setting),
        };
    }
    let files = files_of(&folder).with_context(|| setting.unreadable(&folder))?;
    if files.is_empty() {
        translation.note(setting, &format!("adds nothing, since {} has no .conf file", folder.display()));
    }
    Ok(files)
}

fn files_of(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let paths = std::fs::read_dir(folder)?.map(|entry| Ok(entry?.path()));
    let mut paths = paths.collect::<std::io::Result<Vec<_>>>()?;
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "conf"));
    paths.sort_by_cached_key(|path| (path.as_os_str().to_ascii_lowercase(), path.clone()));
    Ok(paths)
}

impl Section {
    /// The first word of the last setting with this key.
    pub(super) fn value(&self, key: &str) -> Option<&str> {
        self.0.iter().rfind(|setting| setting.key == key).map(Setting::first_word)
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.value(key).is_some()
    }

    /// Removes the settings with one of these keys, which spaces separate.
    pub(super) fn take_all(&mut self, keys: &str) -> Vec<Setting> {
        self.0.extract_if(.., |setting| is_among(&setting.key, keys)).collect()
    }

    /// The same for a setting of which the last one counts.
    pub(super) fn take(&mut self, keys: &str) -> Option<Setting> {
        self.take_all(keys).pop()
    }

    /// The same for one that matters only if it has this truth value.
    pub(super) fn take_if(&mut self, key: &str, wanted: bool) -> Result<Option<Setting>> {
        let Some(setting) = self.take(key) else { return Ok(None) };
        Ok((setting.is_true()? == wanted).then_some(setting))
    }
}

impl Placed for Setting {
    fn place(&self) -> (&Path, usize, &str) {
        (&self.file, self.line, &self.key)
    }
}

impl Setting {
    /// Mosquitto ignores what follows a number or a truth value, such as a comment.
    pub(super) fn first_word(&self) -> &str {
        self.value.split_whitespace().next().unwrap_or_default()
    }

    pub(super) fn is_true(&self) -> Result<bool> {
        match self.first_word() {
            "true" | "1" => Ok(true),
            "false" | "0" => Ok(false),
            _ => bail!(self.invalid("write true or false")),
        }
    }

    pub(super) fn number(&self) -> Result<i64> {
        self.first_word().parse().ok().with_context(|| self.invalid("write a whole number"))
    }

    pub(super) fn invalid(&self, remedy: &str) -> String {
        format!("{}:{}: `{}`: {remedy}", self.file.display(), self.line, self.key)
    }

    pub(super) fn unreadable(&self, path: &Path) -> String {
        let path = path.display();
        self.invalid(&format!("cannot read {path} (if Mosquitto's files were copied into a folder, give --root)"))
    }
}
