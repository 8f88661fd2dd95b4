//! Turns a `mosquitto.conf`, with the files that it names, into an `MqttBroker`, `MqttBridge`s and Secrets. Each step takes the settings that
//! it translates out of their section, and `leftovers` names the rest, so no line is dropped silently. No note quotes a value, which may
//! be a password.

mod access;
mod bridges;
mod certificates;
mod dynamic_security;
mod go_auth;
mod guards;
mod leftovers;
mod limits;
mod listeners;
mod plugins;
mod routes;
mod settings;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use serde_json::json;

use self::settings::{Conf, Setting};
use super::effects::name_defaults;
use super::translation::{self, FILE_BYTES_MAX, Translation};
use crate::Imported;
use crate::flags::MosquittoConf;

pub(crate) fn import(wanted: &MosquittoConf) -> Result<Imported> {
    let mut translation =
        Translation::new(&wanted.file, wanted.root.as_deref(), wanted.out.as_deref(), &wanted.target)?;
    let summary = translate(&wanted.file, &mut translation);
    translation.finish(summary)
}

/// Fills the manifest, and says what is in it.
fn translate(file: &Path, translation: &mut Translation<'_>) -> Result<String> {
    let mut conf = Conf::read(file, translation)?;
    let mut plugins = plugins::resolve(&mut conf, translation)?;
    let served = listeners::translate(&mut conf, file, plugins.has_unknown, translation)?;
    let Conf { mut global, connections, .. } = conf;
    ensure!(
        !served.listeners.is_empty(),
        "{} has no listener that can be imported; add one, such as `listener 1883`",
        file.display()
    );
    let mut access = access::Access::read(&served, translation)?;
    if let Some((head, options)) = served.guards.go_auth.as_ref().and_then(|used| plugins.go_auth.remove(&used.value)) {
        access.use_back_ends(go_auth::translate(&head, options, translation)?);
    }
    if let Some(file) = &served.guards.dynamic_security {
        dynamic_security::name_command(file, translation);
    }
    let mut bridges = 0;
    for connection in connections {
        bridges += bridges::translate(connection, &mut access, translation)?;
    }
    name_defaults(leftovers::DEFAULTS, (file, 0), |key| global.has(key), translation);
    let mut spec = limits::translate(&mut global, translation)?;
    leftovers::name(global, translation);
    spec["auth"] = access.into_auth(translation)?;
    spec["listeners"] = json!(served.listeners);
    translation.manifest.spec = spec;
    Ok(format!("listeners: {}, bridges: {bridges}", served.listeners.len()))
}

impl Translation<'_> {
    /// Where a path of Mosquitto's machine is on this one: where it says if `is_there`, or else beside the configuration.
    fn path_where(&mut self, setting: &Setting, is_there: impl Fn(&Path) -> bool) -> PathBuf {
        let named = self.rooted(&setting.value);
        match self.beside(&setting.value, 1).into_iter().find(|path| is_there(path)) {
            Some(found) if !is_there(&named) => {
                self.note(setting, &format!("is read from {}", found.display()));
                found
            }
            _ => named,
        }
    }

    fn path(&mut self, setting: &Setting) -> PathBuf {
        self.path_where(setting, translation::may_exist)
    }

    /// Reads the file that a setting names. Going on without it could drop a protection.
    fn read(&mut self, setting: &Setting) -> Result<String> {
        let path = self.path(setting);
        mqtt_runtime::bounded_file::read_to_string(&path, FILE_BYTES_MAX).with_context(|| setting.unreadable(&path))
    }
}
