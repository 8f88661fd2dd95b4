//! Merges what EMQX reads at its start. Each overrides those before it: `base.hocon`, `cluster.hocon`, `emqx.conf`, the variables, and the
//! override files of EMQX 5.0.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};

use super::tree::Node;
use super::variables::Variables;
use super::{Emqx, container, hocon};
use crate::translation::{self, may_exist};

const FILES_MAX: usize = 64;
const OVERRIDES: [&str; 2] = ["cluster-override.conf", "local-override.conf"];

struct Reader<'e, 'a> {
    emqx: &'e mut Emqx<'a>,
    files: usize,
}

pub(super) fn read(emqx: &mut Emqx<'_>) -> Result<Node> {
    let file = emqx.wanted.file.as_path();
    let text = translation::read(file)?;
    let mut given = Variables::default();
    emqx.wanted.env_file.iter().try_for_each(|file| given.read_file(file))?;
    given.read_environment();
    let is_yaml = file.extension().is_some_and(|end| end == "yaml" || end == "yml") || text.starts_with("apiVersion:");
    let is_other_layer = ["base.hocon", "cluster.hocon"].iter().chain(&OVERRIDES).any(|name| file.ends_with(name));
    let main = match is_yaml {
        true => container::read(&text, &given, emqx).with_context(|| file.display().to_string())?,
        false => (!is_other_layer).then_some((text, 1)),
    };
    emqx.variables.extend(given);

    let mut reader = Reader { emqx, files: 0 };
    let main = match main {
        Some((text, line)) => Some(reader.parse(&text, (file, line), 0)?),
        None => reader.layer("${EMQX_ETC_DIR}", "emqx.conf")?,
    };
    if main.is_none() {
        let what = "is not found; if you have changed it, copy it beside this file";
        reader.emqx.translation.note(&Node::empty(file, 0, "emqx.conf"), what);
    }
    let data = main.as_ref().and_then(|main| main.get("node.data_dir")?.text().ok());
    let saved = format!("{}/configs", reader.emqx.variables.get("EMQX_NODE__DATA_DIR").or(data).unwrap_or("data"));
    let (base, cluster) = (reader.layer("${EMQX_ETC_DIR}", "base.hocon")?, reader.layer(&saved, "cluster.hocon")?);
    if cluster.is_none() {
        let what =
            "is not found; if you have set anything in the dashboard, copy it from data/configs beside this file";
        reader.emqx.translation.note(&Node::empty(file, 0, "cluster.hocon"), what);
    }
    let mut root = Node::empty(file, 0, "");
    [base, cluster, main].into_iter().flatten().for_each(|layer| root.merge(layer));
    for variable in reader.emqx.variables.apply(&mut root)? {
        reader.emqx.close(&variable, "its value is not in the file; give it with --env-file");
    }
    for name in OVERRIDES {
        reader.layer(&saved, name)?.into_iter().for_each(|layer| root.merge(layer));
    }
    let mut root = hocon::resolve(&root, &emqx.variables)?;
    root.name(String::new());
    Ok(root)
}

impl Reader<'_, '_> {
    /// The file of this name, which may be the one that the user has given.
    fn layer(&mut self, folder: &str, name: &str) -> Result<Option<Node>> {
        let given = &self.emqx.wanted.file;
        if given.ends_with(name) {
            return self.file(given, 0).map(Some);
        }
        let Some(found) = self.emqx.find(&format!("{folder}/{name}")) else { return Ok(None) };
        self.emqx.translation.note(&Node::empty(given, 0, name), &format!("is read from {}", found.display()));
        self.file(&found, 0).map(Some)
    }

    fn file(&mut self, file: &Path, depth: usize) -> Result<Node> {
        self.files += 1;
        ensure!(self.files <= FILES_MAX, "more than {FILES_MAX} files are included");
        self.parse(&translation::read(file)?, (file, 1), depth)
    }

    fn parse(&mut self, text: &str, place: (&Path, usize), depth: usize) -> Result<Node> {
        let is_of_version_4 =
            |line: &str| line.starts_with("listener.tcp.external") || line.starts_with("zone.external.");
        ensure!(
            !text.lines().any(is_of_version_4),
            "{} is for EMQX 4 or older, and only the settings of EMQX 5 are read; `ctl import emqx` takes its users",
            place.0.display()
        );
        hocon::parse(text, place, depth, &mut |include, depth| {
            let name = include.text()?;
            let near: Option<PathBuf> = include.file.parent().map(|folder| folder.join(name));
            match near.filter(|path| !name.starts_with('/') && may_exist(path)).or_else(|| self.emqx.find(name)) {
                Some(file) => self.file(&file, depth).map(Some),
                None => {
                    self.emqx
                        .close(include, &format!("{name} is not found; copy it beside this file, or remove the line"));
                    Ok(None)
                }
            }
        })
    }
}
