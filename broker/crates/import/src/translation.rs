//! What the imports of a whole configuration share: finding the files that it names, the notes, and handing out the result.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use mqtt_runtime::{bounded_file, note};

use super::folder;
use super::manifest::{Manifest, pruned};
use super::notes::{Notes, Report};
use crate::Imported;
use crate::flags::ImportTarget;

/// The most that Kubernetes stores in a Secret, and so in any file that is read.
pub(crate) const FILE_BYTES_MAX: u64 = 1 << 20;
/// What the definition of `MqttBroker` accepts.
const BROKER_NAME_BYTES_MAX: usize = 52;
/// What the operator accepts, as JSON.
const SOURCES_BYTES_MAX: usize = 128 << 10;
/// The most levels of a path that are looked for beside the configuration.
const LEVELS_MAX: usize = 16;

/// A setting of the other broker.
pub(crate) trait Placed {
    /// Its file, its line or 0, and its key.
    fn place(&self) -> (&Path, usize, &str);
}

/// What the steps of a translation share.
pub(crate) struct Translation<'a> {
    pub manifest: Manifest<'a>,
    /// The folder of the configuration.
    pub home: &'a Path,
    /// The folder that stands for `/` of the other broker's machine.
    root: Option<&'a Path>,
    out: Option<&'a Path>,
    allows_partial: bool,
    notes: BTreeMap<PathBuf, Notes>,
}

/// Whether a key is one of those that spaces separate.
pub(crate) fn is_among(key: &str, keys: &str) -> bool {
    keys.split(' ').any(|one| one == key)
}

/// A text as one word of a command that a note suggests.
pub(crate) fn for_shell(text: &str) -> String {
    match text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-".contains(&byte)) {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', "'\\''")),
    }
}

/// A file that this user may not see must fail the import, instead of being replaced by another or by a default.
pub(crate) fn may_exist(path: &Path) -> bool {
    path.try_exists().unwrap_or_else(|error| error.kind() == std::io::ErrorKind::PermissionDenied)
}

pub(crate) fn read(file: &Path) -> Result<String> {
    let text = bounded_file::read_to_string(file, FILE_BYTES_MAX).with_context(|| file.display().to_string())?;
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

impl<'a> Translation<'a> {
    pub(crate) fn new(
        file: &'a Path,
        root: Option<&'a Path>,
        out: Option<&'a Path>,
        target: &'a ImportTarget,
    ) -> Result<Translation<'a>> {
        ensure!(
            target.broker.len() <= BROKER_NAME_BYTES_MAX
                && target.broker.starts_with(|first: char| first.is_ascii_lowercase()),
            "--broker {}: begin the name with a letter, and give at most {BROKER_NAME_BYTES_MAX} characters",
            target.broker
        );
        let (manifest, home) = (Manifest::new(target), file.parent().unwrap_or(file));
        Ok(Translation { manifest, home, root, out, allows_partial: target.allow_partial, notes: BTreeMap::new() })
    }

    /// Tells the notes, and returns or writes the manifest unless the translation has failed.
    pub(crate) fn finish(self, summary: Result<String>) -> Result<Imported> {
        let mut report = Report::default();
        self.notes.into_iter().for_each(|(file, notes)| report.add_file(&file, notes));
        report.tell();
        report.sum_up(&summary?);
        let Some(out) = self.out else {
            ensure!(
                pruned(&self.manifest.spec["auth"]["sources"]).to_string().len() <= SOURCES_BYTES_MAX,
                "the sources exceed the {SOURCES_BYTES_MAX} bytes that an MqttBroker takes; use fewer rules, with placeholders"
            );
            return Ok(report.into_imported(&self.manifest.into_yaml(), self.allows_partial));
        };
        folder::write(&self.manifest, &report.comments(), out).with_context(|| format!("--out {}", out.display()))?;
        note!("wrote {}", out.join(folder::CONFIGURATION).display());
        Ok(Imported { text: None, verdict: report.judge("the written files", self.allows_partial) })
    }

    pub(crate) fn writes_folder(&self) -> bool {
        self.out.is_some()
    }

    /// A written file, as a word of a command.
    pub(crate) fn written(&self, name: &str) -> String {
        for_shell(&self.out.unwrap_or(Path::new("")).join(name).to_string_lossy())
    }

    /// How to run a command of `ctl` against the broker of the folder.
    pub(crate) fn with_ctl(&self, words: &str) -> String {
        let file = self.written(folder::CONFIGURATION);
        format!("while `mqtt-broker --config {file}` runs, run `mqtt-broker ctl {words} --config {file}`")
    }

    /// The name of the other broker's machine: that below `--root`, or else this machine's.
    pub(crate) fn host_name(&self) -> String {
        let copied = self.root.and_then(|root| read(&root.join("etc/hostname")).ok());
        copied.map_or_else(mqtt_platform::host_name, |name| name.trim().to_owned())
    }

    /// A path of the other broker's machine, below `--root` if that is given.
    pub(crate) fn rooted(&self, path: &str) -> PathBuf {
        self.root.map_or_else(|| path.into(), |root| root.join(path.trim_start_matches('/')))
    }

    /// Where a path of a container may be near the configuration: ever shorter ends of it, of at least `levels_min` levels.
    pub(crate) fn beside(&self, path: &str, levels_min: usize) -> Vec<PathBuf> {
        let levels: Vec<&str> = path.split(['/', '\\']).filter(|level| !level.is_empty()).collect();
        let above = self.home.file_name().and(self.home.parent()).map_or_else(|| self.home.join(".."), Path::to_owned);
        let ends = |min: usize| {
            (min..=levels.len().min(LEVELS_MAX)).rev().map(|count| levels[levels.len() - count..].join("/"))
        };
        ends(levels_min).map(|end| self.home.join(end)).chain(ends(2).map(|end| above.join(end))).collect()
    }

    /// Notes something about a setting that comes along, or that is not needed.
    pub(crate) fn note(&mut self, setting: &impl Placed, what: &str) {
        let (file, line, key) = setting.place();
        self.notes_of(file).add_setting(line, format!("`{key}` {what}"), false);
    }

    pub(crate) fn leave_out(&mut self, setting: &impl Placed, why: &str) {
        let (file, line, key) = setting.place();
        self.notes_of(file).add_setting(line, format!("`{key}` is left out: {why}"), true);
    }

    pub(crate) fn notes_of(&mut self, file: &Path) -> &mut Notes {
        self.notes.entry(file.to_owned()).or_default()
    }
}
