//! Turns a `mosquitto.conf`, with the files that it names, into an `MqttBroker`, `MqttBridge`s and Secrets. Each step takes the settings that
//! it translates out of their section, and `leftovers` names the rest, so no line is dropped silently. No note quotes a value, which may
//! be a password.

mod access;
mod bridges;
mod leftovers;
mod limits;
mod listeners;
mod manifest;
mod routes;
mod settings;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use mqtt_runtime::bounded_file;
use serde_json::json;

use self::manifest::Manifest;
use self::settings::{Conf, Setting};
use super::notes::{Notes, Report};
use super::resources::{self, Owner};
use crate::flags::{MosquittoConf, Output};

/// The most that Kubernetes stores in a Secret, and so in any file that is read.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// What the definition of `MqttBroker` accepts.
const BROKER_NAME_BYTES_MAX: usize = 52;

/// What the steps of a translation share.
struct Translation<'a> {
    /// The folder that stands for `/` of Mosquitto's machine.
    root: Option<&'a Path>,
    notes: BTreeMap<PathBuf, Notes>,
    manifest: Manifest<'a>,
}

pub(super) fn print(wanted: &MosquittoConf, output: Output) -> Result<()> {
    let owner = Owner { broker: &wanted.target.broker, namespace: wanted.target.namespace.as_deref() };
    ensure!(
        owner.broker.len() <= BROKER_NAME_BYTES_MAX
            && owner.broker.starts_with(|first: char| first.is_ascii_lowercase()),
        "--broker {}: begin the name with a letter, and give at most {BROKER_NAME_BYTES_MAX} characters",
        owner.broker
    );
    let mut translation =
        Translation { root: wanted.root.as_deref(), notes: BTreeMap::new(), manifest: Manifest::new(owner) };
    let translated = translation.translate(&wanted.file);
    let mut report = Report::default();
    translation.notes.into_iter().for_each(|(file, notes)| report.add_file(&file, notes));
    report.tell();
    report.sum_up(&translated?);
    let said = resources::print(&(report.comments() + &translation.manifest.into_yaml()), output);
    report.judge(wanted.target.allow_partial).and(said)
}

impl Translation<'_> {
    /// Fills the manifest, and says what is in it.
    fn translate(&mut self, file: &Path) -> Result<String> {
        let Conf { mut global, listeners, connections } = Conf::read(file, self)?;
        let served = listeners::translate(listeners, &mut global, self)?;
        ensure!(
            !served.listeners.is_empty(),
            "{} has no listener that can be imported; add one, such as `listener 1883`",
            file.display()
        );
        let mut access = access::Access::read(&served, self)?;
        let mut bridges = 0;
        for connection in connections {
            bridges += bridges::translate(connection, &mut access, self)?;
        }
        let mut spec = limits::translate(&mut global, self)?;
        leftovers::name(global, self);
        spec["auth"] = access.into_auth(self)?;
        spec["listeners"] = json!(served.listeners);
        let name = self.manifest.broker();
        self.manifest.add("MqttBroker", name, &spec);
        Ok(format!("listeners: {}, bridges: {bridges}", served.listeners.len()))
    }

    /// Where a path of Mosquitto's machine is on this one.
    fn path(&self, setting: &Setting) -> PathBuf {
        let path = &setting.value;
        self.root.map_or_else(|| path.into(), |root| root.join(path.trim_start_matches('/')))
    }

    /// Reads the file that a setting names. Going on without it could drop a protection.
    fn read(&self, setting: &Setting) -> Result<String> {
        let path = self.path(setting);
        bounded_file::read_to_string(&path, FILE_BYTES_MAX).with_context(|| setting.unreadable(&path))
    }

    /// Notes something about a setting that comes along, or that is not needed.
    fn note(&mut self, setting: &Setting, what: &str) {
        self.notes_of(&setting.file).add(setting.line, format!("`{}` {what}", setting.key));
    }

    fn leave_out(&mut self, setting: &Setting, why: &str) {
        self.notes_of(&setting.file).leave_out(setting.line, format!("`{}` is left out: {why}", setting.key));
    }

    fn notes_of(&mut self, file: &Path) -> &mut Notes {
        self.notes.entry(file.to_owned()).or_default()
    }
}
