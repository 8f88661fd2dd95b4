//! Commands, flags and variables of broker and operator, and the metrics of the operator. The broker's tests cannot link the operator,
//! so its source is read.

use mqtt_test_support::broker::program;

use super::{Interface, in_repository, read};

pub(super) fn add(interface: &mut Interface) {
    interface.add_help(&program(), "mqtt-broker");
    let crates = in_repository("broker/crates").read_dir().unwrap().map(|entry| entry.unwrap().path());
    for folder in crates.filter(|folder| !folder.ends_with("bridge")).chain([in_repository("broker/src")]) {
        interface.add_variables("mqtt-broker", &folder);
    }
    add_operator_command(interface);
    add_operator_telemetry(interface);
}

/// The first string literal after each occurrence of `mark`.
fn quoted_after<'s>(source: &'s str, mark: &'s str) -> impl Iterator<Item = &'s str> {
    source.split(mark).skip(1).filter_map(|rest| rest.split('"').nth(1))
}

/// The text between the first `begin` and the next `end`.
#[track_caller]
fn between<'s>(source: &'s str, begin: &str, end: &str) -> &'s str {
    let rest = source.split_once(begin).and_then(|(_, rest)| rest.split_once(end));
    rest.unwrap_or_else(|| panic!("the operator's source has no {begin:?} before {end:?}")).0
}

fn add_operator_command(interface: &mut Interface) {
    let source = read("operator/src/main.rs");
    interface.add("command mqtt-operator".to_owned());
    for argument in between(&source, "struct Arguments {", "\n}").split("#[arg(").skip(1) {
        let (attributes, field) = argument.split_once(")]\n").unwrap();
        let name = field.split_once(':').unwrap().0.trim().replace('_', "-");
        let long = quoted_after(attributes, "long =").next().unwrap_or(&name);
        for long in quoted_after(attributes, "alias =").chain([long]) {
            interface.add(format!("flag mqtt-operator --{long}"));
        }
        for variable in quoted_after(attributes, "env =") {
            interface.add(format!("variable mqtt-operator {variable}"));
        }
    }
    for line in between(&source, "enum Command {", "\n}").lines().map(str::trim) {
        if line.starts_with(|first: char| first.is_ascii_uppercase()) {
            let name = line.trim_end_matches([' ', '{', ',']).to_lowercase();
            interface.add(format!("command mqtt-operator {name}"));
        }
    }
}

fn add_operator_telemetry(interface: &mut Interface) {
    let source = read("operator/src/telemetry.rs");
    let prefix = between(&source, "with_prefix(\"", "\"");
    if source.contains("of_variable(EnvFilter::DEFAULT_ENV)") {
        interface.add("variable mqtt-operator RUST_LOG".to_owned());
    }
    for call in source.split(".register(").skip(1) {
        let (name, (before_field, _)) = (between(call, "\"", "\""), call.split_once(".clone()").unwrap());
        let field = before_field.rsplit('.').next().unwrap();
        // Such as `Gauge`, or `Family<WriteLabels, Counter>`.
        let kind = between(&source, &format!(" {field}: "), "\n").trim_end_matches(',');
        let family = kind.strip_prefix("Family<").and_then(|kind| kind.trim_end_matches('>').split_once(", "));
        let kind = family.map_or(kind, |(_, kind)| kind);
        interface.add(format!("metric {prefix}_{name} {}", kind.to_lowercase()));
        let labels = family.map_or("", |(labels, _)| between(&source, &format!("struct {labels} {{"), "\n}"));
        for (label, _) in labels.lines().filter(|line| !line.contains("//")).filter_map(|line| line.split_once(':')) {
            interface.add(format!("label {prefix}_{name} {}", label.trim()));
        }
    }
}
