//! Turns the configuration of EMQX 5 into an `MqttBroker` and Secrets. `layers` merges its files and variables into one tree. Each step
//! takes the settings that it translates out of that, and `leftovers` names the rest. No note quotes a value, which may be a password.

mod acl;
mod built_in;
mod container;
mod deployment;
mod erlang;
mod hocon;
mod layers;
mod leftovers;
mod limits;
mod listeners;
mod logins;
mod placeholders;
mod proxies;
mod rights;
mod rule_engine;
mod scanner;
mod servers;
#[cfg(test)]
mod tests;
mod tree;
mod variables;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use self::placeholders::Placeholders;
use self::tree::Node;
use self::variables::Variables;
use super::back_ends::SOURCES_MAX;
use super::effects::name_defaults;
use super::manifest::NEW_FILE;
use super::translation::{self, Translation, may_exist};
use crate::Imported;
use crate::flags::EmqxConf;

/// What the steps share beside the tree.
struct Emqx<'a> {
    wanted: &'a EmqxConf,
    translation: Translation<'a>,
    variables: Variables,
    /// Paths in EMQX's container, and where they are on this machine.
    mounts: Vec<(String, PathBuf)>,
    placeholders: Placeholders,
    /// Something is left out that may have kept any client away.
    admits_nobody: bool,
    /// The image or the resource shows that it is EMQX 5 or later.
    is_version_5: bool,
    /// The networks from which WebSocket listeners must believe `X-Forwarded-For`.
    proxies: BTreeSet<String>,
    /// The `EMQX` resource that has the configuration.
    resource: Option<deployment::Resource>,
}

pub(crate) fn import(wanted: &EmqxConf) -> Result<Imported> {
    let mut emqx = Emqx {
        wanted,
        translation: Translation::new(&wanted.file, wanted.root.as_deref(), wanted.out.as_deref(), &wanted.target)?,
        variables: Variables::default(),
        mounts: Vec::new(),
        placeholders: Placeholders::default(),
        admits_nobody: false,
        is_version_5: false,
        proxies: BTreeSet::new(),
        resource: None,
    };
    let summary = emqx.translate();
    emqx.translation.finish(summary)
}

/// The shortest path under which a copy of a file is found beside the configuration. The dashboard saves its rules as authz/acl.conf,
/// and the acl.conf beside emqx.conf is then out of date.
fn name_beside(path: &str) -> &str {
    if path.ends_with("authz/acl.conf") { "authz/acl.conf" } else { path.rsplit(['/', '\\']).next().unwrap_or(path) }
}

impl Emqx<'_> {
    /// Fills the manifest, and says what is in it.
    fn translate(&mut self) -> Result<String> {
        let mut root = layers::read(self)?;
        leftovers::take_guards(&mut root, self);
        let is_written = |key: &str| root.get(key).is_some_and(|setting| !setting.is_empty());
        name_defaults(leftovers::DEFAULTS, (&self.wanted.file, 0), is_written, &mut self.translation);
        self.placeholders = Placeholders::of(&root);
        let (mut auth, of_rights) = rights::translate(root.section("authorization"), self)?;
        self.proxies = proxies::needed(&of_rights, &root);
        let served = listeners::translate(&mut root, self)?;
        ensure!(!served.listeners.is_empty(), "{} has no listener that can be imported", self.wanted.file.display());
        let has_certified_users = served.listeners.iter().any(|one| one["tls"]["userFrom"].is_string());
        let is_open = served.listeners.iter().all(|one| one["allowAnonymous"] == true);
        let logins = logins::translate(served.authenticators, has_certified_users, self);
        // The rules in a token may have the name too.
        let uses_names = json!(of_rights).to_string().contains("username")
            || logins.sources.iter().any(|one| one["jwt"].is_object());
        if logins::leave_names_unchecked(&logins.sources) && uses_names {
            auth["unverifiedUserNames"] = json!(true);
            let what = "does not check the user name, but rights can depend on it: as in EMQX, a client that logs in can claim any name";
            self.translation.note(&Node::empty(&self.wanted.file, 0, "authentication"), what);
        }
        let sources = [logins.sources, of_rights].concat();
        ensure!(
            sources.len() <= SOURCES_MAX,
            "there are more than {SOURCES_MAX} authenticators and sources; remove some"
        );
        if is_open {
            (auth["allowAnonymous"], auth["unverifiedUserNames"]) = (json!(true), json!(true));
        } else {
            if served.listeners.iter().any(|one| one["allowAnonymous"] == true) {
                let what = "share their sources: a client that sends a user name must log in, also where EMQX has not checked it";
                self.translation.note(&Node::empty(&self.wanted.file, 0, "listeners"), what);
            }
            // Without a password file, the operator would add a user who may use every topic.
            auth["passwords"] =
                self.translation.manifest.add_auth_file("passwords", &(NEW_FILE.to_owned() + &logins.passwords));
        }
        auth["clientId"] = json!(self.placeholders.has_own_client_ids().then_some("Any"));
        let summary = format!("listeners: {}, sources: {}", served.listeners.len(), sources.len());
        auth["sources"] = json!(Some(sources).filter(|sources| !sources.is_empty()));
        let mut spec = limits::translate(&mut root, &served.zones, self);
        (spec["auth"], spec["listeners"]) = (auth, Value::Array(served.listeners));
        if let Some(resource) = self.resource.take() {
            deployment::translate(resource, &mut spec, self);
        }
        rule_engine::name_all(&mut root, self);
        leftovers::name_all(&root, self);
        self.translation.manifest.spec = spec;
        Ok(summary)
    }

    /// Where a path of EMQX's machine is on this one.
    fn find(&self, path: &str) -> Option<PathBuf> {
        let path = self.variables.in_path(path);
        let in_image = Path::new("/opt/emqx").join(&path);
        let mounted = self
            .mounts
            .iter()
            .filter_map(|(inner, outer)| Some((inner.len(), outer, in_image.strip_prefix(inner).ok()?)));
        if let Some((_, outer, rest)) = mounted.max_by_key(|(bytes, ..)| *bytes) {
            return Some(outer.join(rest).components().collect::<PathBuf>()).filter(|path| may_exist(path));
        }
        let is_named = path.starts_with('/') || self.wanted.root.is_some();
        let named = [&path, &*in_image.to_string_lossy()].map(|path| self.translation.rooted(path));
        let beside = self.translation.beside(&path, name_beside(&path).split('/').count());
        // The given file may be the one in data/configs.
        let installation = self.translation.home.join("../..");
        let is_saved = self.translation.home.join(".").canonicalize().is_ok_and(|home| home.ends_with("data/configs"));
        let installed =
            in_image.strip_prefix("/opt/emqx").ok().filter(|_| is_saved).map(|rest| installation.join(rest));
        named.into_iter().filter(|_| is_named).chain(installed).chain(beside).find(|path| may_exist(path))
    }

    /// The same for the path in a setting, which must exist.
    fn locate(&mut self, setting: &Node, path: &str) -> Result<PathBuf> {
        let wanted = self.translation.home.join(name_beside(path));
        let found = self
            .find(path)
            .with_context(|| format!("{path} is not found; copy it to {}, or give --root", wanted.display()))?;
        if found != Path::new(path) {
            self.translation.note(setting, &format!("is read from {}", found.display()));
        }
        Ok(found)
    }

    /// A certificate or a key, which a setting has itself or names.
    fn pem(&mut self, setting: &Node) -> Result<String> {
        match setting.text()? {
            text if text.contains("-----BEGIN") => Ok(text.lines().flat_map(|line| [line.trim(), "\n"]).collect()),
            path => translation::read(&self.locate(setting, path)?),
        }
    }

    /// EMQX 6 can be told to admit no anonymous clients, and to deny by default.
    fn is_hardened(&self) -> bool {
        self.variables.get("EMQX_SECURITY_PROFILE").is_some_and(|profile| profile != "legacy")
    }

    /// Leaves out something that may have kept any client away.
    fn close(&mut self, setting: &Node, why: &str) {
        self.translation
            .leave_out(setting, &format!("{why}. Since it may have restricted clients, the broker admits nobody"));
        self.admits_nobody = true;
    }
}
