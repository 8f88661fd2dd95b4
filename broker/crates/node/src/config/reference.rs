//! Tests the configuration reference in docs/, which is generated from the doc comments of the configuration's types:
//! their defaults, ranges and reload marks must match the parser. After a change, run `UPDATE_DOCS=1 cargo test -p
//! mqtt-node --lib config::reference`.

use std::path::Path;

use super::file::Limits;
use super::{Config, Run};
use crate::limits::ClientLimits;

const FILE_SOURCE: &str = include_str!("file.rs");
/// Sections whose types belong to another module.
const QUEUES_SOURCE: &str = include_str!("../../../shard/src/queue_policy.rs");
const QUOTAS_SOURCE: &str = include_str!("../../../shard/src/space/quota/settings.rs");
const LISTENER_SOURCE: &str = include_str!("../../../frontend/src/listener/settings.rs");
const AUTH_SOURCES: [&str; 7] = [
    include_str!("file/auth.rs"),
    include_str!("../../../settings/src/sources.rs"),
    include_str!("../../../settings/src/sources/http.rs"),
    include_str!("../../../settings/src/sources/jwt.rs"),
    include_str!("../../../settings/src/sources/login_server.rs"),
    include_str!("../../../settings/src/sources/postgres.rs"),
    include_str!("../../../settings/src/sources/rules.rs"),
];
const LIMITS_SOURCE: &str = include_str!("../../../auth/src/limits.rs");
const RELOAD_SOURCE: &str = include_str!("../reload/changes.rs");

/// One key of the configuration file.
#[derive(Debug, Default)]
struct Key {
    /// The full path, such as `listeners[].tls.min_version`.
    path: String,
    meaning: String,
    default: Option<String>,
    range: Option<(u64, u64)>,
    reload: bool,
    /// The key contains other keys.
    section: bool,
}

impl Key {
    /// The unit, from the end of the key's name.
    fn unit(&self) -> &'static str {
        let name = self.path.trim_end_matches("_max").trim_end_matches("_min");
        match () {
            () if name.ends_with("bytes") => "bytes",
            () if name.ends_with("_ms") => "milliseconds",
            () if name.ends_with("_seconds") => "seconds",
            () => "",
        }
    }
}

/// The fields of a struct in a source file: name, type and lines of the doc comment.
fn fields(source: &str, name: &str) -> Vec<(String, String, Vec<String>)> {
    let start = source.find(&format!(" struct {name} {{\n")).unwrap_or_else(|| panic!("no struct {name}"));
    let (mut fields, mut doc, mut in_file) = (Vec::new(), Vec::new(), None);
    for line in source[start..].lines().skip(1).map(str::trim).take_while(|line| *line != "}") {
        if line == "///" {
            // The paragraph so far describes the field of the resource.
            doc.clear();
        } else if let Some(line) = line.strip_prefix("///") {
            doc.push(line.trim().to_owned());
        } else if let Some(key) = line.strip_prefix("#[file(").and_then(|line| line.strip_suffix(")]")) {
            in_file = key.trim_start_matches("#[serde(default)] ").split_once(": ");
        } else if let Some(declared) = line.strip_prefix("pub ").and_then(|line| line.split_once(": ")) {
            let (name, kind) = in_file.take().unwrap_or(declared);
            fields.push((name.to_owned(), kind.trim_end_matches(',').to_owned(), std::mem::take(&mut doc)));
        }
    }
    fields
}

/// Splits a doc comment into meaning, default, range and reload mark.
fn described(path: String, doc: &[String]) -> Key {
    let mut key = Key { path, ..Key::default() };
    let mut meaning = Vec::new();
    for line in doc {
        let rest = |prefix: &str| line.strip_prefix(prefix).map(|rest| rest.trim_end_matches('.').to_owned());
        if let Some(default) = rest("Default: ") {
            key.default = Some(default);
        } else if let Some(range) = rest("Range: ") {
            let (min, max) = range.split_once(" to ").unwrap();
            key.range = Some((min.parse().unwrap(), max.parse().unwrap()));
        } else if let Some(reload) = rest("Reload: ") {
            key.reload = reload == "yes";
        } else {
            meaning.push(line.as_str());
        }
    }
    key.meaning = meaning.join(" ");
    key
}

fn keys() -> Vec<Key> {
    let mut keys = Vec::new();
    add("File", "", &mut keys);
    keys
}

/// The source that defines a type of the configuration file.
fn source_of(name: &str) -> Option<&'static str> {
    [FILE_SOURCE, QUEUES_SOURCE, QUOTAS_SOURCE, LISTENER_SOURCE]
        .into_iter()
        .chain(AUTH_SOURCES)
        .find(|source| source.contains(&format!("pub struct {name} {{\n")))
}

fn add(name: &str, above: &str, keys: &mut Vec<Key>) {
    for (field, kind, doc) in fields(source_of(name).unwrap_or(FILE_SOURCE), name) {
        let path = format!("{above}{field}");
        let inner = kind.trim_start_matches("Option<").trim_start_matches("Vec<").trim_end_matches('>');
        let path = if kind.contains("Vec<") && !["String", "u8"].contains(&inner) { format!("{path}[]") } else { path };
        let below = source_of(inner).is_some() && !doc.iter().any(|line| line.contains(", with the keys of `"));
        keys.push(Key { section: below || inner == "Limits", ..described(path.clone(), &doc) });
        if inner == "Limits" {
            add_limits(&path, keys);
        } else if below {
            add(inner, &format!("{path}."), keys);
        }
    }
}

/// Adds the limits, whose ranges and defaults come from the parser.
fn add_limits(above: &str, keys: &mut Vec<Key>) {
    let defaults = format!("{:?}", ClientLimits::default());
    for (name, _, doc) in fields(LIMITS_SOURCE, "ClientLimits") {
        let path = format!("{above}.{name}");
        let default = defaults.split(&format!("{name}: ")).nth(1).unwrap().split([',', ' ']).next().unwrap();
        let key = described(path, &doc);
        keys.push(Key {
            default: key.default.or(Some(format!("`{default}`"))),
            range: Limits::BOUNDS.iter().find(|(known, ..)| *known == name).map(|(_, min, max)| (*min, *max)),
            reload: !needs_restart(&key.path),
            ..key
        });
    }
}

/// Whether the reloader only reports a change of the key.
fn needs_restart(path: &str) -> bool {
    RELOAD_SOURCE.contains(&format!("changed(\"{path}\""))
}

/// A configuration file that sets the key and everything that it requires; without a value, only the latter.
fn file_with(path: &str, value: Option<&str>) -> String {
    let leaf = path.rsplit('.').next().unwrap();
    let pair = value.map(|value| format!("{leaf}: {value}")).unwrap_or_default();
    if path.starts_with("listeners[].tls.") {
        let beside = "certificates: [{cert_file: c, key_file: k}], client_ca_file: a";
        format!("listeners: [{{url: \"mqtts://127.0.0.1:1\", allow_anonymous: true, tls: {{{beside}, {pair}}}}}]")
    } else if path.starts_with("listeners[].") {
        format!("listeners: [{{url: \"mqtt://127.0.0.1:1\", {pair}}}]")
    } else if path.starts_with("auth.jwt[].") {
        format!("auth: {{jwt: [{{issuer: i, audience: [a], jwks_url: \"https://i/keys\", {pair}}}]}}")
    } else if let Some(below) = path.strip_prefix("auth.sources[].") {
        let postgres = "format: emqx, url: 'postgres://u@h/d', login_query: SELECT 1";
        let source = match below.strip_suffix(leaf).unwrap() {
            "http." => format!("http: {{format: emqx, login: {{url: 'https://i/'}}, {pair}}}"),
            "http.login." => format!("http: {{format: emqx, login: {{url: 'https://i/', {pair}}}}}"),
            "postgres.password_hash." => format!("postgres: {{{postgres}, password_hash: {{{pair}}}}}"),
            "rules[]." => format!("rules: [{{permission: allow, {pair}}}]"),
            _ => format!("postgres: {{{postgres}}}, {pair}"),
        };
        format!("auth: {{sources: [{{name: n, {source}}}]}}")
    } else if path.starts_with("auth.http.") {
        format!("auth: {{http: {{url: \"https://i/login\", {pair}}}}}")
    } else if path.starts_with("queues.classes[].") {
        format!("queues: {{classes: [{{name: n, user: u, {pair}}}]}}")
    } else if path.starts_with("queues.per_shard.") {
        format!("queues: {{per_shard: {{{pair}}}}}")
    } else if path.starts_with("quotas[].") {
        format!("quotas: [{{name: n, topic_prefixes: [t], {pair}}}]")
    } else if path == "storage.schema" {
        format!("storage: {{url: \"postgres://h/d\", {pair}}}")
    } else if path.starts_with("admin.") {
        format!("admin: {{listen: \"127.0.0.1:1\", {pair}}}")
    } else if let Some((section, _)) = path.split_once('.') {
        format!("{section}: {{{pair}}}")
    } else {
        pair
    }
}

fn load(text: &str) -> Result<Config, String> {
    Config::read(Path::new("broker.yaml"), text, &Run::default()).map_err(|error| error.to_string())
}

#[test]
fn every_range_is_the_parsers() {
    for key in keys() {
        let Some((min, max)) = key.range else { continue };
        for within in [min, max] {
            load(&file_with(&key.path, Some(&within.to_string()))).unwrap();
        }
        // Up to this value, a larger one is lowered.
        let max = if key.path == "limits.packet_bytes_max" { 268_435_455 } else { max };
        for outside in [min.checked_sub(1), max.checked_add(1)].into_iter().flatten() {
            let refused = load(&file_with(&key.path, Some(&outside.to_string())));
            let error = refused.expect_err(&format!("{}: {outside} is outside of its range", key.path));
            assert!(error.contains("choose"), "{error}");
        }
    }
}

#[test]
fn every_default_that_is_a_value_is_the_parsers() {
    let mut checked = 0;
    for key in keys() {
        let literal = key.default.as_deref().and_then(|default| default.strip_prefix('`')?.strip_suffix('`'));
        let is_value = |value: &&str| !value.contains('`') && !value.starts_with("cluster.");
        let Some(value) = literal.filter(is_value) else { continue };
        let (said, silent) = (load(&file_with(&key.path, Some(value))), load(&file_with(&key.path, None)));
        let (mut said, silent) = (said.unwrap(), silent.unwrap());
        said.queue_keys = silent.queue_keys.clone();
        // Each of these is also the default of another limit, but only if it is set.
        match key.path.as_str() {
            "limits.packet_bytes_max" => said.edge_packet_bytes_max = silent.edge_packet_bytes_max,
            "limits.congestion_ms" => said.limits.stall_ms = silent.limits.stall_ms,
            "limits.topic_aliases_max" => {
                said.limits.persistent_topic_aliases_max = silent.limits.persistent_topic_aliases_max;
            }
            _ => {}
        }
        assert_eq!(said, silent, "{}: {value} is not the default", key.path);
        checked += 1;
    }
    assert!(checked > 20, "only {checked} were checked");
}

#[test]
fn every_key_has_a_meaning_and_says_the_truth_about_reloading() {
    for key in keys() {
        assert!(key.meaning.len() > 10 && key.meaning.ends_with('.'), "{} has no meaning: {:?}", key.path, key.meaning);
        // Listeners depend on whether there is a password file at all; a change of its path is reloaded.
        if key.path != "auth.password_file" {
            assert!(!(key.reload && needs_restart(&key.path)), "{} is not reloaded", key.path);
        }
        let required = key.default.as_deref() == Some("required");
        assert!(
            key.section || required || key.default.is_some(),
            "{}: add a line `Default: …` to its doc comment",
            key.path
        );
    }
}

#[test]
fn the_reference_is_generated_from_the_types() {
    let mut out = String::from(
        "# Configuration of a broker\n\n\
         <!-- Generated from broker/crates/node/src/config/file.rs and broker/crates/auth/src/limits.rs by `UPDATE_DOCS=1 cargo test --lib config::reference`. -->\n\n\
         The configuration file is YAML; every key is optional unless its default is \"required\". A command-line flag takes\n\
         precedence over its environment variable, which takes precedence over the file; `mqtt-broker --help` lists both.\n\
         `mqtt-broker --config FILE --check-config` reports the first error with its line, value and remedy. For a file of the\n\
         previous release, it lists [all steps](../versions.md#before-you-upgrade) that the file needs.\n\n\
         On Kubernetes the operator writes this file; see [the resource](resource.md).\n\n\
         *Reload: yes* means that a change takes effect without a restart: within two seconds of the change of a file, on\n\
         SIGHUP, and by `POST /api/v1/reload` of [the admin API](admin-api.md). A change of any other key waits for a restart,\n\
         and the log and the answer of that request name it. If something cannot be read, the previous setting stays in force.\n",
    );
    for key in keys() {
        let top = !key.path.contains('.');
        if top {
            out.push_str(&format!("\n## `{}`\n\n{}\n", key.path.trim_end_matches("[]"), key.meaning));
        }
        if key.section && top {
            out.push_str(
                "\n| key | meaning | unit | default | range | reload |\n| --- | --- | --- | --- | --- | --- |\n",
            );
            continue;
        }
        let default = key.default.as_deref().unwrap_or("");
        let range = key.range.map(|(min, max)| format!("{min} to {max}")).unwrap_or_default();
        let reload = if key.reload { "yes" } else { "" };
        if top {
            let lines = [("Unit", key.unit()), ("Default", default), ("Range", &range), ("Reload", reload)];
            let lines = lines.into_iter().filter(|(_, what)| !what.is_empty());
            let lines: Vec<String> = lines.map(|(name, what)| format!("{name}: {what}.")).collect();
            out.push_str(&format!("\n{}\n", lines.join(" ")));
        } else {
            let (path, meaning) = (&key.path, &key.meaning);
            out.push_str(&format!("| `{path}` | {meaning} | {} | {default} | {range} | {reload} |\n", key.unit()));
        }
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/src/reference/configuration.md");
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(&path, &out).unwrap();
    }
    let stored = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(stored == out, "docs/src/reference/configuration.md is stale: run this test with UPDATE_DOCS=1");
}
