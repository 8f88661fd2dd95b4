//! The back ends of mosquitto-go-auth as `auth.sources`. Any of them may allow and none can overrule another, so one that is left out gives
//! nobody a right.

mod files;
mod servers;
mod shared;

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, anyhow};
use serde_json::{Value, json};

use super::Translation;
use super::settings::{Section, Setting};
use crate::back_ends::CACHE_SECONDS_MAX;
use crate::effects::Effect::{Ignored, Lost, Tuning};
use crate::effects::{Table, lookup};
use crate::translation::is_among;

const DEFAULT_CACHE_SECONDS: u64 = 30;
/// The first words of the options of each back end.
const PREFIXES: &str = "files http pg jwt redis mysql sqlite mongo plugin grpc js ldap";
/// The options that go-auth reads and no step translates, apart from those of back ends that are left out.
const OPTIONS: &Table = &[
    (
        "log_level log_dest log_file cache_type cache_mode cache_host cache_port cache_db cache_password cache_reset cache_refresh \
         redis_cluster_addresses auth_jitter_seconds acl_jitter_seconds retry_count exhaust_backend_first pg_connect_tries \
         pg_max_life_time",
        Tuning("the broker has its own log, cache and connections"),
    ),
    ("prefixes", Ignored("go-auth reads it only with check_prefix, and one prefix for each back end")),
    ("pg_sslkey", Ignored("go-auth reads it only with pg_sslcert")),
    ("jwt_host_whitelist", Ignored("go-auth reads it only without jwt_host")),
    (
        "jwt_secret jwt_userfield jwt_skip_user_expiration jwt_skip_acl_expiration jwt_db jwt_userquery jwt_acl_path",
        Ignored("go-auth does not read it in remote mode without jwt_parse_token"),
    ),
];

/// What replaces the plugin.
#[derive(Default)]
pub(super) struct BackEnds {
    pub sources: Vec<Value>,
    /// The password file, by user.
    pub hashes: BTreeMap<String, String>,
}

/// The options that no step has taken yet.
struct Options(Section);

/// What a back end is registered for.
#[derive(Clone, Copy)]
struct Checks {
    logins: bool,
    superusers: bool,
    topics: bool,
}

/// How the passwords of a back end are hashed.
struct Hasher {
    /// What each hash begins with.
    mark: &'static str,
    has_text_salt: bool,
}

pub(super) fn translate(head: &Setting, mut options: Section, translation: &mut Translation<'_>) -> Result<BackEnds> {
    let takes_wildcards = options.take_if("auth_plugin_deny_special_chars", false)?.is_some();
    let (mut options, mut result) = (Options(options), BackEnds::default());
    let list = options.take("backends").with_context(|| head.invalid("add auth_opt_backends after it"))?;
    let names: Vec<&str> = list.value.split(',').map(str::trim).collect();
    let (by_prefix, strips) = (options.take_true("check_prefix"), options.take_true("strip_prefix").is_some());
    let has_prefixes = options.get("prefixes").is_some_and(|prefixes| prefixes.split(',').count() == names.len());
    let by_prefix = by_prefix.filter(|_| has_prefixes && (strips || names.len() > 1 || names == ["jwt"]));
    if let Some(setting) = options.take_true("use_clientid_as_username").or(by_prefix) {
        translation
            .leave_out(&setting, "every source is asked with the user name of CONNECT, so no back end comes along");
        return Ok(result);
    }
    let has_superusers = options.take_true("disable_superuser").is_none();
    let has_cache = options.take_true("cache").is_some();
    let [login_seconds, topic_seconds] = ["auth_cache_seconds", "acl_cache_seconds"].map(|key| {
        let seconds = options.value(key).and_then(|text| text.parse().ok()).unwrap_or(DEFAULT_CACHE_SECONDS);
        if has_cache { seconds.min(CACHE_SECONDS_MAX) } else { 0 }
    });
    let prefixes: Vec<&str> = names.iter().map(|name| if *name == "postgres" { "pg" } else { name }).collect();
    for (name, prefix) in names.iter().zip(&prefixes) {
        let checks = options.checks(prefix, has_superusers);
        let source = match *name {
            "files" => {
                files::translate(&mut options, checks, names.len() == 1, &mut result, translation)?;
                continue;
            }
            "http" | "jwt" => servers::http(name, &mut options, checks, translation),
            "postgres" => servers::postgres(&list, &mut options, checks, translation),
            _ => Err(anyhow!("there is no such source; put an HTTP server in front of it")),
        };
        match source {
            Ok(mut source) => {
                let allows_all = *name == "postgres" && checks.topics && source["postgres"]["topicsQuery"].is_null();
                (source["name"], source["onDeny"]) = (json!(name), json!("Continue"));
                (source["loginCacheSeconds"], source["topicCacheSeconds"]) =
                    (json!(login_seconds), json!(topic_seconds));
                result.sources.push(source);
                if allows_all {
                    translation
                        .note(&list, "has postgres without pg_aclquery, so every user may use every topic, as before");
                    result.sources.push(every_topic());
                }
            }
            Err(why) => {
                translation.leave_out(&list, &format!("its back end {name}, since {why:#}"));
                let own = options.0.0.extract_if(.., |one| name_of(one).split('_').next() == Some(prefix));
                own.for_each(|option| translation.leave_out(&option, "its back end is"));
            }
        }
    }
    if !takes_wildcards {
        // Mosquitto asks no plugin about such clients, and back ends that paste names into filters rely on that.
        let rules =
            ["usernameRe", "clientidRe"].map(|name| json!({ "permission": "Deny", "action": "All", name: "[+#]" }));
        result.sources.insert(0, json!({ "name": "wildcards-in-names", "rules": rules }));
    }
    options.name_leftovers(&prefixes, translation);
    Ok(result)
}

fn every_topic() -> Value {
    json!({ "name": "every-topic", "rules": [{ "permission": "Allow", "action": "All" }] })
}

fn name_of(option: &Setting) -> &str {
    option.key.split_once("_opt_").unwrap_or_default().1
}

impl Options {
    fn get(&self, name: &str) -> Option<&str> {
        self.0.0.iter().rfind(|one| name_of(one) == name).map(|one| one.value.as_str())
    }

    fn take(&mut self, name: &str) -> Option<Setting> {
        self.0.take(&format!("auth_opt_{name} plugin_opt_{name}"))
    }

    fn take_true(&mut self, name: &str) -> Option<Setting> {
        self.take(name).filter(|option| option.value == "true")
    }

    fn value(&mut self, name: &str) -> Option<String> {
        self.take(name).map(|option| option.value)
    }

    fn required(&mut self, name: &str) -> Result<Setting> {
        self.take(name).with_context(|| format!("it has no auth_opt_{name}"))
    }

    fn checks(&mut self, prefix: &str, has_superusers: bool) -> Checks {
        let listed = self.value(&format!("{prefix}_register"));
        let has = |check: &str| listed.as_ref().is_none_or(|listed| listed.split(',').any(|one| one.trim() == check));
        Checks { logins: has("user"), superusers: has_superusers && has("superuser"), topics: has("acl") }
    }

    fn hasher(&self, prefix: &str) -> Hasher {
        let own = format!("{prefix}_hasher");
        let key = if self.get(&own).is_some() { &own } else { "hasher" };
        let mark = match self.get(key) {
            Some("bcrypt") => "$2",
            Some("argon2id") => "$argon2id$",
            _ => "PBKDF2$",
        };
        Hasher { mark, has_text_salt: self.get(&format!("{key}_salt_encoding")) == Some("utf-8") }
    }

    fn name_leftovers(self, prefixes: &[&str], translation: &mut Translation<'_>) {
        // The hashes themselves say how they were made.
        for option in self.0.0.iter().filter(|option| !option.key.contains("_hasher")) {
            let name = name_of(option);
            let first = name.split('_').next().unwrap_or_default();
            let unread = match is_among(first, PREFIXES) && !prefixes.contains(&first) {
                true => Ignored("its back end is not in auth_opt_backends"),
                false => Ignored("go-auth reads no such option"),
            };
            match lookup(OPTIONS, name, |_| false).unwrap_or(unread) {
                Ignored(_) if prefixes.contains(&"plugin") => Lost("the back end plugin is, to which go-auth hands it"),
                effect => effect,
            }
            .tell(option, translation);
        }
    }
}
