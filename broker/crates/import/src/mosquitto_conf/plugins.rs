//! Mosquitto's plugins. One that comes along becomes a setting of the listeners that use it, so that `listeners` compares it like their files.

use std::collections::BTreeMap;

use anyhow::{Result, bail};

use super::settings::{Conf, Section, Setting};
use super::{Translation, leftovers};
use crate::effects::Effect;

/// The key of the setting that stands for go-auth. Its value is the same for plugins with the same options.
pub(super) const GO_AUTH: &str = "auth_plugin";
/// The key of the setting that stands for dynamic security. Its value is the plugin's file.
pub(super) const DYNAMIC_SECURITY: &str = "plugin_opt_config_file";

/// A line that loads a plugin.
pub(super) struct Plugin {
    pub head: Setting,
    /// The only listener that it is for, with `per_listener_settings`.
    pub listener: Option<usize>,
    pub options: Section,
}

/// What is left to do about the plugins.
#[derive(Default)]
pub(super) struct Plugins {
    /// One is left out, and may have decided who does what.
    pub has_unknown: bool,
    /// Line and options, by the value of [`GO_AUTH`].
    pub go_auth: BTreeMap<String, (Setting, Section)>,
}

/// In the order in which they are resolved: each looks at the settings that the earlier ones have made.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    /// It replaces the setting with this key.
    File(&'static str),
    Persistence,
    DynamicSecurity,
    GoAuth,
    Unknown,
}

impl Plugin {
    pub(super) fn has_option(key: &str) -> bool {
        key.starts_with("plugin_opt_") || key.starts_with("auth_opt_") || key == "auth_plugin_deny_special_chars"
    }

    fn kind(&self) -> Kind {
        let path = self.head.value.split(" #").next().unwrap_or_default().trim();
        let name = path.rsplit(['/', '\\', ' ']).next().unwrap_or_default().to_ascii_lowercase().replace('-', "_");
        let has = |option: &str| {
            self.options.0.iter().any(|one| one.key.split_once("_opt_").is_some_and(|(_, key)| key == option))
        };
        match name.split('.').next().unwrap_or_default().trim_start_matches("mosquitto_") {
            "password_file" if has("password_file") => Kind::File("password_file"),
            "acl_file" if has("acl_file") => Kind::File("acl_file"),
            "dynamic_security" if has("config_file") => Kind::DynamicSecurity,
            "persist_sqlite" => Kind::Persistence,
            name if name.contains("go_auth") || name.contains("goauth") => Kind::GoAuth,
            _ => Kind::Unknown,
        }
    }

    /// The listeners that use it; `None` stands for all.
    fn users(&self, conf: &mut Conf) -> Vec<Option<usize>> {
        if self.head.key != "plugin_load" {
            return vec![self.listener];
        }
        let is_use = |one: &mut Setting| one.key == "plugin_use" && one.first_word() == self.head.first_word();
        let listeners = conf.listeners.iter_mut().enumerate();
        listeners
            .filter_map(|(at, section)| (section.0.extract_if(.., is_use).count() > 0).then_some(Some(at)))
            .collect()
    }
}

pub(super) fn resolve(conf: &mut Conf, translation: &mut Translation<'_>) -> Result<Plugins> {
    let mut loaded = std::mem::take(&mut conf.plugins);
    // Options without their plugin mean that a file is missing.
    let has_strays = conf.global.0.iter().any(|one| one.key.contains("_opt_"));
    let has_unknown = has_strays || loaded.iter().any(|plugin| plugin.kind() == Kind::Unknown);
    // `listeners` leaves out a plugin that stands before the first `listener` of its file.
    let has_default_listener = conf.listeners.len() == 1
        || conf.listeners[0].0.iter().any(|one| one.key == "port" || one.key == "bind_address");
    let is_misplaced = !has_default_listener
        && loaded
            .iter()
            .any(|one| one.listener == Some(0) && one.head.key != "plugin_load" && one.kind() != Kind::Persistence);
    let mut plugins = Plugins { has_unknown, ..Plugins::default() };
    loaded.sort_by_key(Plugin::kind);
    for plugin in loaded {
        let (kind, users) = (plugin.kind(), plugin.users(conf));
        let Plugin { head, mut options, .. } = plugin;
        let has = |key: &str| !settings_of(conf, &users, key).is_empty();
        let (has_acl, has_users) = (has("acl_file"), has("password_file") || has(DYNAMIC_SECURITY));
        match kind {
            Kind::Persistence => translation.note(&head, "is not needed: brokers store their state themselves"),
            Kind::File(key) => {
                if let Some(file) = options.take(&format!("plugin_opt_{key} auth_opt_{key}")) {
                    add(Setting { key: key.to_owned(), ..file }, &users, conf)?;
                }
                leftovers::name(options, translation);
            }
            // Here an access control list decides before the roles of a user, and in Mosquitto after them.
            Kind::DynamicSecurity if !has_unknown && !has_acl => {
                if let Some(file) = options.take("plugin_opt_config_file auth_opt_config_file") {
                    add(Setting { key: DYNAMIC_SECURITY.to_owned(), ..file }, &users, conf)?;
                }
                let unused = Effect::Ignored("stored users come from the plugin's config_file alone");
                options.0.iter().for_each(|option| unused.tell(option, translation));
            }
            Kind::GoAuth if !has_unknown && !has_acl && !has_users => {
                let value: String = options.0.iter().map(|one| format!("{} {}\n", one.key, one.value)).collect();
                add(Setting { key: GO_AUTH.to_owned(), value: value.clone(), ..head.clone() }, &users, conf)?;
                plugins.go_auth.insert(value, (head, options));
            }
            Kind::DynamicSecurity | Kind::GoAuth | Kind::Unknown => {
                let why = match kind {
                    Kind::GoAuth => "go-auth comes along only without password_file, acl_file and other plugins",
                    Kind::DynamicSecurity => "dynamic security comes along only without acl_file and unknown plugins",
                    _ => "only go-auth, dynamic security and the plugins for files come along",
                };
                let effect =
                    "Since it may have restricted clients, nobody is anonymous, and only an acl_file gives rights";
                translation.leave_out(&head, &format!("{why}. {effect}; see auth.sources"));
                options.0.iter().for_each(|option| translation.leave_out(option, "its plugin is"));
                plugins.has_unknown = true;
            }
        }
    }
    plugins.has_unknown |= is_misplaced || !settings_of(conf, &[None], "plugin_use").is_empty();
    Ok(plugins)
}

/// The settings with this key that apply to one of these listeners.
fn settings_of<'c>(conf: &'c Conf, users: &[Option<usize>], key: &str) -> Vec<&'c Setting> {
    let own = conf.listeners.iter().enumerate().filter(|(at, _)| users.contains(&None) || users.contains(&Some(*at)));
    own.flat_map(|(_, section)| &section.0).chain(&conf.global.0).filter(|one| one.key == key).collect()
}

fn add(setting: Setting, users: &[Option<usize>], conf: &mut Conf) -> Result<()> {
    if let Some(other) = settings_of(conf, users, &setting.key).into_iter().find(|other| other.value != setting.value) {
        let remedy = format!("{}:{} gives the same listener another; merge them", other.file.display(), other.line);
        bail!(setting.invalid(&remedy));
    }
    for user in users {
        user.map_or(&mut conf.global, |at| &mut conf.listeners[at]).0.push(setting.clone());
    }
    Ok(())
}
