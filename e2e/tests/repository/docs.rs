//! Tests the documentation: generated pages are current, links and paths exist, every reason of a condition is
//! explained, and commands that need a cluster only use names that exist. Commands that need no cluster are run.
//!
//! After a change of the resource: `UPDATE_DOCS=1 cargo test --test repository docs`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use mqtt_e2e::documents::{Block, blocks};
use mqtt_e2e::installation::root;
use serde_json::Value;

/// All Markdown files for readers.
fn pages() -> Vec<PathBuf> {
    let mut pages: Vec<PathBuf> = ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "CHANGELOG.md", "e2e/README.md"]
        .into_iter()
        .chain(["charts/mqtt-operator/README.md", "bench/REPORT.md"])
        .map(|name| root().join(name))
        .collect();
    let mut folders = vec![root().join("docs")];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() && !path.ends_with("book") {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "md") {
                pages.push(path);
            }
        }
    }
    pages.sort();
    pages
}

/// The text without code blocks.
fn prose(text: &str) -> String {
    let mut fenced = false;
    let lines = text.lines().filter(|line| {
        let fence = line.trim_start().starts_with("```");
        fenced ^= fence;
        !fence && !fenced
    });
    lines.map(|line| format!("{line}\n")).collect()
}

/// The anchors that GitHub and mdBook generate for the headings of a page.
fn anchors(text: &str) -> BTreeSet<String> {
    let headings = prose(text);
    let headings = headings.lines().filter(|line| line.starts_with('#'));
    let letter = |letter: char| match letter {
        ' ' => Some('-'),
        '-' | '_' => Some(letter),
        letter if letter.is_alphanumeric() => Some(letter.to_ascii_lowercase()),
        _ => None,
    };
    headings.map(|line| line.trim_start_matches('#').trim().chars().filter_map(letter).collect()).collect()
}

/// The targets of the links in a text: the part in parentheses of `[text](target)`.
fn targets(text: &str) -> Vec<String> {
    let prose = prose(text);
    prose.split("](").skip(1).filter_map(|rest| rest.split_once(')')).map(|(target, _)| target.to_owned()).collect()
}

#[test]
fn every_link_leads_to_a_file_and_a_heading() {
    let (mut broken, mut checked) = (Vec::new(), 0);
    for page in pages() {
        let text = fs::read_to_string(&page).unwrap();
        for target in targets(&text) {
            if target.contains("://") || target.starts_with("mailto:") {
                continue;
            }
            checked += 1;
            let (path, anchor) = target.split_once('#').unwrap_or((&target, ""));
            let file = if path.is_empty() { page.clone() } else { page.parent().unwrap().join(path) };
            let found = if anchor.is_empty() {
                file.exists()
            } else {
                fs::read_to_string(&file).is_ok_and(|text| anchors(&text).contains(anchor))
            };
            if !found {
                broken.push(format!("{}: {target}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "these links lead nowhere:\n{}", broken.join("\n"));
    assert!(checked > 50, "only {checked} links were found");
}

#[test]
fn every_alert_leads_to_its_paragraph() {
    let rules = yaml(&root().join("charts/mqtt-operator/alerts/brokers.yaml"));
    let groups = rules["groups"].as_array().unwrap().iter();
    let alerts: Vec<&Value> = groups.flat_map(|group| group["rules"].as_array().unwrap()).collect();
    assert!(alerts.len() > 8, "only {} alerts were found", alerts.len());
    for alert in alerts {
        let name = alert["alert"].as_str().unwrap();
        let url = alert["annotations"]["runbook_url"].as_str().unwrap_or_else(|| panic!("{name} has no runbook_url"));
        let (page, anchor) = url.strip_prefix("$DOCS/").and_then(|url| url.split_once(".html#")).unwrap();
        assert_eq!(anchor, name.to_ascii_lowercase(), "{name}: {url}");
        let page = fs::read_to_string(root().join("docs/src").join(page).with_extension("md")).unwrap();
        assert!(anchors(&page).contains(anchor), "{name}: {url} leads nowhere");
    }
}

#[test]
fn every_page_of_the_book_is_in_its_summary() {
    let source = root().join("docs/src");
    let summary = targets(&fs::read_to_string(source.join("SUMMARY.md")).unwrap());
    let listed: BTreeSet<PathBuf> = summary.iter().map(|target| source.join(target)).collect();
    let unlisted: Vec<PathBuf> = pages()
        .into_iter()
        .filter(|page| page.starts_with(&source) && !page.ends_with("SUMMARY.md") && !listed.contains(page))
        .collect();
    assert!(unlisted.is_empty(), "docs/src/SUMMARY.md does not list {unlisted:?}");
}

#[test]
fn every_path_of_this_tree_that_is_named_exists() {
    let folders = ["broker/", "operator/", "e2e/", "charts/", "crds/", "bench/", "docs/"];
    let mut missing = Vec::new();
    for page in pages() {
        let text = fs::read_to_string(&page).unwrap();
        for code in prose(&text).split('`').skip(1).step_by(2) {
            let path = code.split([' ', ':']).next().unwrap();
            let plain = path.chars().all(|letter| letter.is_ascii_alphanumeric() || "/._-".contains(letter));
            if plain && folders.iter().any(|folder| path.starts_with(folder)) && !root().join(path).exists() {
                missing.push(format!("{}: {path}", page.display()));
            }
        }
    }
    assert!(missing.is_empty(), "these paths do not exist:\n{}", missing.join("\n"));
}

#[test]
fn every_source_file_that_is_named_in_short_exists() {
    let mut files = Vec::new();
    for folder in ["broker", "operator", "e2e", "bench"] {
        sources(root().join(folder), &[".rs"], &mut files);
    }
    let paths = files.iter().map(|file| file.display().to_string());
    let paths: Vec<String> = paths.flat_map(|path| [path.replace("/src/", "/"), path]).collect();
    let mut missing = Vec::new();
    for page in pages() {
        let text = prose(&fs::read_to_string(&page).unwrap());
        let named = text.split('`').skip(1).step_by(2).filter(|code| code.ends_with(".rs") && !code.contains(' '));
        let gone = named.filter(|name| !paths.iter().any(|path| path.ends_with(&format!("/{name}"))));
        missing.extend(gone.map(|name| format!("{}: {name}", page.display())));
    }
    assert!(missing.is_empty(), "no source file ends like these:\n{}", missing.join("\n"));
}

/// All files below a folder with these endings, except for build output.
fn sources(folder: PathBuf, endings: &[&str], out: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if path.is_dir() {
            if name != "target" && name != "corpus" && !name.starts_with('.') {
                sources(path, endings, out);
            }
        } else if endings.iter().any(|ending| name.ends_with(ending)) || !name.contains('.') {
            out.push(path);
        }
    }
}

const PAGE_OF_VARIABLES: &str = "docs/internals/tests.md";

#[test]
fn every_variable_of_the_tests_is_explained() {
    let prefixes = ["SIMULATION_", "LEDGER_", "FUZZ_", "MQTT_E2E", "UPDATE_", "MQTT_BROKER_BREAK_"];
    let mut files = Vec::new();
    for folder in ["broker", "operator", "e2e", "bench"] {
        sources(root().join(folder), &[".rs", ".sh"], &mut files);
    }
    let mut variables = BTreeSet::new();
    for file in files {
        // A file that is not text, such as a picture, names no variable.
        let Ok(text) = fs::read_to_string(&file) else { continue };
        let shell = file.extension().is_none_or(|extension| extension == "sh");
        let words: Vec<&str> = if shell {
            text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').collect()
        } else {
            text.split('"').skip(1).step_by(2).collect()
        };
        let is_name =
            |word: &&str| word.chars().all(|letter| letter.is_ascii_uppercase() || "_0123456789".contains(letter));
        let is_variable = |word: &&str| prefixes.iter().any(|prefix| word.starts_with(prefix)) && !word.ends_with('_');
        variables.extend(words.into_iter().filter(is_name).filter(is_variable).map(str::to_owned));
    }
    assert!(variables.len() > 12, "only {variables:?} were found");
    let page = fs::read_to_string(root().join(PAGE_OF_VARIABLES)).unwrap();
    let missing: Vec<&String> = variables.iter().filter(|variable| !page.contains(&format!("`{variable}`"))).collect();
    assert!(missing.is_empty(), "{PAGE_OF_VARIABLES} does not explain {missing:?}");
}

#[test]
fn the_settings_of_the_scripts_overwrite_no_variable_of_the_tests() {
    let [page, settings] =
        [PAGE_OF_VARIABLES, "e2e/kube/lib/settings.sh"].map(|file| fs::read_to_string(root().join(file)).unwrap());
    let assigned = settings.lines().filter_map(|line| Some(line.split_once('=')?.0));
    let overwritten: Vec<&str> = assigned.filter(|name| page.contains(&format!("`{name}`"))).collect();
    assert!(overwritten.is_empty(), "settings.sh assigns {overwritten:?}: give its own variables other names");
}

/// Capitalized words in the operator's sources that are not reasons.
const NO_REASONS: [&str; 41] = [
    "Always",
    "Bound",
    "ClusterIP",
    "ConfigMap",
    "ContainerCreating",
    "ContainersReady",
    "Deleting",
    "ErrImageNeverPull",
    "ErrImagePull",
    "Exists",
    "FallbackToLogsOnError",
    "False",
    "IfNotPresent",
    "ImageInspectError",
    "ImagePullBackOff",
    "InvalidImageName",
    "LoadBalancer",
    "MqttBroker",
    "MqttQueue",
    "Namespace",
    "Never",
    "NoExecute",
    "Node",
    "OOMKilled",
    "Pending",
    "PersistentVolumeClaim",
    "Pod",
    "PodDisruptionBudget",
    "PodInitializing",
    "PodScheduled",
    "Ready",
    "Recreate",
    "ReplicaFailure",
    "Running",
    "RuntimeDefault",
    "Secret",
    "Service",
    "StatefulSet",
    "True",
    "Unknown",
    "ValidatingAdmissionPolicy",
];

/// Every reason of a condition or an Event in the operator's sources.
fn reasons() -> BTreeSet<String> {
    let mut reasons = BTreeSet::new();
    let mut files: Vec<PathBuf> = [
        "queues.rs",
        "bridges.rs",
        "broker/status.rs",
        "kubernetes/readiness.rs",
        "broker/plan.rs",
        "broker/reconcile.rs",
        "broker/apply.rs",
        "broker/queue_limits.rs",
        "backups/restore.rs",
    ]
    .into_iter()
    .map(|name| root().join("operator/src").join(name))
    .collect();
    for folder in ["broker/status", "broker/plan", "broker/apply", "broker/reconcile", "queues", "bridges"] {
        let entries = fs::read_dir(root().join("operator/src").join(folder)).unwrap();
        let paths = entries.map(|entry| entry.unwrap().path());
        files.extend(paths.filter(|path| path.is_file() && path.file_stem().is_some_and(|stem| stem != "tests")));
    }
    for file in files {
        let text = fs::read_to_string(&file).unwrap();
        let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let code: String = text.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
        for word in code.split('"').skip(1).step_by(2) {
            let pascal = word.starts_with(|first: char| first.is_ascii_uppercase())
                && word.len() > 3
                && word.chars().all(|letter| letter.is_ascii_alphabetic())
                && word.chars().any(|letter| letter.is_ascii_lowercase());
            if pascal && !NO_REASONS.contains(&word) {
                reasons.insert(word.to_owned());
            }
        }
    }
    reasons
}

#[test]
fn every_reason_says_what_it_means_and_what_to_do() {
    let page = fs::read_to_string(root().join("docs/src/operating/conditions.md")).unwrap();
    // A row of a table: the reasons in its first cell, their explanation in the second.
    let rows = page.lines().filter_map(|line| line.strip_prefix("| ")?.split_once(" | "));
    let explained: BTreeSet<&str> =
        rows.filter(|(_, text)| text.len() > 20).flat_map(|(names, _)| names.split('`').skip(1).step_by(2)).collect();
    let reasons = reasons();
    assert!(reasons.len() > 30, "only {reasons:?} were found");
    let missing: Vec<&String> = reasons.iter().filter(|reason| !explained.contains(reason.as_str())).collect();
    assert!(missing.is_empty(), "docs/src/operating/conditions.md has no row that explains {missing:?}");
}

fn is_removed(field: &Value) -> bool {
    field["description"].as_str().is_some_and(|words| words.starts_with("Removed:"))
}

/// Adds a row for each field of a schema.
fn rows(schema: &Value, above: &str, out: &mut String) {
    let Some(properties) = schema["properties"].as_object() else { return };
    let required: Vec<&str> = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    for (name, field) in properties {
        let has_no_other = |fields: &serde_json::Map<String, Value>| fields.values().all(is_removed);
        if field["description"].is_null()
            && field["properties"].as_object().is_none_or(has_no_other)
            && above.contains("config.")
        {
            // This field exists only so that a rule can refuse it.
            continue;
        }
        if is_removed(field) {
            continue;
        }
        let list = field["items"].is_object();
        let path = format!("{above}{name}{}", if list { "[]" } else { "" });
        let words = field["description"].as_str().unwrap_or_default();
        let words = words.split_whitespace().collect::<Vec<_>>().join(" ").replace('|', "\\|");
        let values: Vec<String> = field["enum"]
            .as_array()
            .into_iter()
            .flatten()
            .filter(|one| !one.is_null())
            .map(|one| format!("`{}`", one.as_str().map_or_else(|| one.to_string(), str::to_owned)))
            .collect();
        let mut bounds = Vec::new();
        if !values.is_empty() {
            bounds.push(values.join(", "));
        }
        match (field["minimum"].as_f64(), field["maximum"].as_f64()) {
            (Some(min), Some(max)) => bounds.push(format!("{min} to {max}")),
            (Some(min), None) => bounds.push(format!("at least {min}")),
            (None, Some(max)) => bounds.push(format!("at most {max}")),
            (None, None) => {}
        }
        let rules = field["x-kubernetes-validations"].as_array().into_iter().flatten();
        bounds.extend(rules.filter_map(|rule| rule["message"].as_str()).map(|rule| rule.replace('|', "\\|")));
        let default = match &field["default"] {
            Value::Null if required.contains(&name.as_str()) => "required".to_owned(),
            Value::Null | Value::Object(_) => String::new(),
            default => format!("`{default}`").replace('"', ""),
        };
        let kind = if list { "array" } else { field["type"].as_str().unwrap_or("integer or string") };
        out.push_str(&format!("| `{path}` | {kind} | {words} | {default} | {} |\n", bounds.join("; ")));
        rows(if list { &field["items"] } else { field }, &format!("{path}."), out);
    }
}

#[test]
fn the_reference_of_each_resource_is_generated_from_its_definition() {
    let of_broker = "`charts/mqtt-operator/examples/broker.yaml` is an example. The API server enforces every rule below.\n\n\
        The annotation `mqttbroker.dev/paused: \"true\"` makes the operator change nothing but the status. Keys of `limits` and\n\
        `config` are those of [the broker's configuration](configuration.md).\n";
    let of_user =
        "[Logins](../logins.md#users-as-resources) has an example. The API server enforces every rule below.\n";
    let of_queue = "`charts/mqtt-operator/examples/queue.yaml` is an example. The API server enforces every rule below.\n\n\
        In the namespace of its broker, the annotation `mqttbroker.dev/owner` makes the resource manage an existing queue with that\n\
        owner. An empty value stands for a queue without an owner.\n";
    let of_backup =
        "[Back up and restore](../operating/backups.md) has an example. The API server enforces every rule below.\n";
    let of_bridge = "[Bridges on Kubernetes](../bridges-on-kubernetes.md) has an example. The API server enforces every rule below.\n";
    let pages = [
        ("mqttbrokers", "resource", of_broker),
        ("mqttusers", "user", of_user),
        ("mqttqueues", "queue", of_queue),
        ("mqttbridges", "bridge-resource", of_bridge),
        ("mqttbackups", "backup", of_backup),
        ("mqttbackupschedules", "backup-schedule", of_backup),
    ];
    for (plural, page, words) in pages {
        let written = reference(plural, words);
        let path = root().join(format!("docs/src/reference/{page}.md"));
        if std::env::var_os("UPDATE_DOCS").is_some() {
            fs::write(&path, &written).unwrap();
        }
        let stored = fs::read_to_string(path).unwrap_or_default();
        assert!(stored == written, "docs/src/reference/{page}.md is stale: run this test with UPDATE_DOCS=1");
    }
}

/// The page about a resource.
fn reference(plural: &str, words: &str) -> String {
    let crd = yaml(&root().join(format!("crds/{plural}.yaml")));
    let version = &crd["spec"]["versions"][0];
    let schema = &version["schema"]["openAPIV3Schema"];
    let kind = crd["spec"]["names"]["kind"].as_str().unwrap();
    let mut page = format!(
        "# The resource {kind}\n\n\
         <!-- Generated from crds/{plural}.yaml by `UPDATE_DOCS=1 cargo test --test repository docs`. -->\n\n\
         `apiVersion: {}/{}`, `kind: {kind}`; `kubectl explain {}.spec` shows the same text.\n{words}",
        crd["spec"]["group"].as_str().unwrap(),
        version["name"].as_str().unwrap(),
        kind.to_lowercase(),
    );
    for part in ["spec", "status"] {
        page.push_str(&format!(
            "\n## `{part}`\n\n| field | type | meaning | default | values |\n| --- | --- | --- | --- | --- |\n"
        ));
        rows(&schema["properties"][part], "", &mut page);
    }
    for (title, schema) in [("the whole resource", schema), ("`spec`", &schema["properties"]["spec"])] {
        let rules = schema["x-kubernetes-validations"].as_array().into_iter().flatten();
        let rules: String = rules.map(|rule| format!("- {}.\n", rule["message"].as_str().unwrap())).collect();
        if !rules.is_empty() {
            page.push_str(&format!("\n## Rules of {title}\n\n{rules}"));
        }
    }
    if plural == "mqttbrokers" {
        let text = fs::read_to_string(root().join("crds/listener-policy.yaml")).unwrap();
        let policy: Value = serde_yaml::from_str(text.split_once("---\n").unwrap().0).unwrap();
        let rules = policy["spec"]["validations"].as_array().unwrap().iter();
        let rules: BTreeSet<String> = rules.map(|rule| format!("- {}.\n", rule["message"].as_str().unwrap())).collect();
        page.push_str("\n## Rules of `listeners`\n\nThey are in the admission policy `crds/listener-policy.yaml`.\n\n");
        page.extend(rules);
    }
    page
}

/// The keys of a mapping with their parents: `image.tag`.
fn value_paths(value: &Value, above: &str, out: &mut BTreeSet<String>) {
    for (key, value) in value.as_object().into_iter().flatten() {
        out.insert(format!("{above}{key}"));
        value_paths(value, &format!("{above}{key}."), out);
    }
}

fn yaml(path: &Path) -> Value {
    serde_yaml::from_str(&fs::read_to_string(path).unwrap()).unwrap()
}

#[test]
fn commands_that_need_a_cluster_name_what_there_is() {
    let mut values = BTreeSet::new();
    value_paths(&yaml(&root().join("charts/mqtt-operator/values.yaml")), "", &mut values);
    let kinds = [
        "mqb",
        "mqttbroker",
        "mqttbrokers",
        "mqttuser",
        "mqttbridge",
        "mqttqueue",
        "mqq",
        "pod",
        "pvc",
        "secret",
        "service",
        "namespace",
        "deployment",
        "statefulset",
        "crd",
        "events",
    ];
    let mut parsed = 0;
    for page in pages() {
        let text = fs::read_to_string(&page).unwrap();
        for Block { tag, text, line } in blocks(&text) {
            if tag != "cluster" && tag != "parsed" {
                continue;
            }
            let place = format!("{}:{line}", page.display());
            let joined = text.replace("\\\n", " ");
            for command in
                joined.lines().map(str::trim).filter(|command| !command.is_empty() && !command.starts_with('#'))
            {
                println!("ONLY PARSED, not run without a cluster: {place}: {command}");
                parsed += 1;
                let words: Vec<&str> = command.split_whitespace().collect();
                for pair in words.windows(2) {
                    let [flag, value] = pair else { unreachable!() };
                    if *flag == "--set" || *flag == "--set-string" {
                        let key = value.split('=').next().unwrap();
                        assert!(values.contains(key), "{place}: the chart has no value {key}");
                    }
                    let file =
                        value.starts_with("charts/") || value.starts_with("crds/") || value.starts_with("Dockerfile");
                    assert!(!file || root().join(value).exists(), "{place}: there is no {value}");
                }
                if let ["kubectl", verb, object, ..] = words[..]
                    && ["get", "describe", "delete", "wait", "scale", "annotate", "edit", "explain"].contains(&verb)
                {
                    let kind = object.split(['/', '.', ',']).next().unwrap();
                    let known = kind.starts_with('-') || kinds.contains(&kind);
                    assert!(known, "{place}: {kind} is not a kind that is known here");
                }
                if let Some(condition) = command.split("--for=condition=").nth(1) {
                    let condition = condition.split_whitespace().next().unwrap();
                    let known = fs::read_to_string(root().join("operator/src/resources/status.rs")).unwrap();
                    assert!(known.contains(&format!("\"{condition}\"")), "{place}: there is no condition {condition}");
                }
            }
        }
    }
    assert!(parsed > 10, "only {parsed} commands were found");
}

mod local {
    //! Runs the commands of the documentation that need no cluster.

    use std::os::unix::process::CommandExt as _;
    use std::process::{Command, Stdio};
    use std::time::{Duration, Instant};

    use mqtt_test_support::broker::program;
    use mqtt_test_support::ports::free_local_port;
    use mqtt_test_support::process::kill_group;

    use super::*;

    /// How long the commands of one page may take.
    const TIMEOUT: Duration = Duration::from_secs(180);
    /// Printed after each block, to tell their outputs apart.
    const END_OF_BLOCK: &str = "=== end of block ===";
    /// The ports in the text, and their distance from its first port.
    const PORTS: [(&str, u16); 6] =
        [("1883", 0), ("1884", 1), ("1885", 2), ("2883", 1000), ("2884", 1001), ("2885", 1002)];

    /// Kills everything that a page has started when it is dropped.
    struct Group(u32);

    impl Drop for Group {
        fn drop(&mut self) {
            kill_group(self.0);
        }
    }

    /// The blocks of a page as one script, with `port` in place of the default port.
    fn script(blocks: &[&Block], port: u16) -> String {
        let mut script = String::from("set -euo pipefail\n");
        for block in blocks {
            // The nodes of `mqtt-broker local` would inherit the variable.
            script.push_str(if block.text.contains(" local ") {
                "unset MQTT_BROKER_LISTEN\n"
            } else {
                "export MQTT_BROKER_LISTEN=mqtt://127.0.0.1:1883\n"
            });
            script.push_str(&format!("{}echo '{END_OF_BLOCK}'\n", block.text));
        }
        script.push_str("[ -z \"$(jobs -rp)\" ] || { echo 'the page leaves a program running' >&2; exit 1; }\n");
        // In two passes, because a new port may contain the digits of another one.
        for (named, distance) in PORTS {
            script = script.replace(named, &format!("<port {distance}>"));
        }
        for (_, distance) in PORTS {
            script = script.replace(&format!("<port {distance}>"), &(port + distance).to_string());
        }
        script
    }

    /// Runs the blocks of a page in order in one shell, as a reader does, in a folder that looks like a checkout with
    /// compiled programs; returns the output.
    fn run(place: &str, blocks: &[&Block]) -> String {
        let folder = tempfile::tempdir().unwrap();
        let inside = |name: &str| folder.path().join(name);
        for (name, to) in [("target/demo/mqtt-broker", program()), ("charts", root().join("charts"))] {
            fs::create_dir_all(inside(name).parent().unwrap()).unwrap();
            std::os::unix::fs::symlink(to, inside(name)).unwrap();
        }
        let port = free_local_port();
        let script = script(blocks, port);
        // The programs are already compiled; the output says what the text asked for.
        fs::create_dir(inside("bin")).unwrap();
        fs::write(inside("bin/cargo"), "#!/bin/sh\necho \"ONLY PARSED, not run: cargo $*\" >&2\n").unwrap();
        let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        fs::set_permissions(inside("bin/cargo"), executable).unwrap();
        // Mosquitto's tools read the port from here if the text names none.
        fs::create_dir(inside("config")).unwrap();
        for tool in ["mosquitto_pub", "mosquitto_sub"] {
            fs::write(inside("config").join(tool), format!("-p {port}\n")).unwrap();
        }
        let mut command = Command::new("bash");
        command.arg("-c").arg(&script).current_dir(folder.path()).process_group(0);
        command.env("XDG_CONFIG_HOME", inside("config"));
        command.env("PATH", format!("{}:{}", inside("bin").display(), std::env::var("PATH").unwrap()));
        let (out, errors) = (inside("output"), inside("errors"));
        command.stdin(Stdio::null());
        command.stdout(fs::File::create(&out).unwrap()).stderr(fs::File::create(&errors).unwrap());
        let mut child = command.spawn().unwrap();
        let _group = Group(child.id());
        let deadline = Instant::now() + TIMEOUT;
        let status = loop {
            if let Some(status) = child.try_wait().unwrap() {
                break Some(status);
            }
            if Instant::now() > deadline {
                break None;
            }
            std::thread::sleep(Duration::from_millis(20));
        };
        let (out, errors) = (fs::read_to_string(out).unwrap(), fs::read_to_string(errors).unwrap());
        let well = status.is_some_and(|status| status.success());
        assert!(well, "{place}: {status:?}\n{script}\nprinted:\n{out}\n{errors}");
        println!("{}", errors.lines().filter(|line| line.starts_with("ONLY PARSED")).collect::<Vec<_>>().join("\n"));
        out
    }

    #[test]
    #[ignore = "e2e/test processes"]
    fn commands_that_need_no_cluster_do_what_the_text_says() {
        let mut count = 0;
        for page in pages() {
            let text = fs::read_to_string(&page).unwrap();
            let blocks = blocks(&text);
            let (indexes, local): (Vec<usize>, Vec<&Block>) =
                blocks.iter().enumerate().filter(|(_, block)| block.tag == "local").unzip();
            if local.is_empty() {
                continue;
            }
            let outputs = run(&page.display().to_string(), &local);
            for (index, out) in indexes.into_iter().zip(outputs.split(END_OF_BLOCK)) {
                let place = format!("{}:{}", page.display(), blocks[index].line);
                count += 1;
                if let Some(wanted) = blocks.get(index + 1).filter(|next| next.tag == "output") {
                    for line in wanted.text.lines() {
                        assert!(out.contains(line), "{place} does not print {line:?}, but\n{out}");
                    }
                }
            }
        }
        assert!(count >= 3, "only {count} blocks were run");
    }
}
