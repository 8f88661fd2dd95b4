//! The library `mqtt_broker` is for the programs of users. Ours use the inner crates, so that no released type holds them back.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use mqtt_e2e::installation::root;
use serde_json::Value;

/// A Rust file with those of its modules, which lie in `folder`.
fn with_modules(file: PathBuf, folder: PathBuf) -> Vec<PathBuf> {
    let text = fs::read_to_string(&file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    let code = text.lines().filter(|line| !line.contains("//"));
    let modules = code.filter_map(|line| line.split_once("mod ")?.1.strip_suffix(';'));
    modules.flat_map(|name| with_modules(folder.join(format!("{name}.rs")), folder.join(name))).chain([file]).collect()
}

/// Whether a line names the library or declares one of its modules. Log targets and metrics have that name too, but in strings.
fn uses_the_library(line: &str) -> bool {
    let outside_strings: String = line.split('"').step_by(2).collect();
    let code = outside_strings.split("//").next().unwrap();
    code.split(|letter: char| !letter.is_alphanumeric() && letter != '_').any(|word| word == "mqtt_broker")
        || ["mod released", "mod exports", "#[path", "include!"].iter().any(|words| code.contains(words))
}

#[test]
fn a_use_is_told_from_a_mention() {
    for line in ["use mqtt_broker as lib;", r#"run("mqtt://a", mqtt_broker::cli::ctl);"#, "mod released;"] {
        assert!(uses_the_library(line), "{line}");
    }
    for line in ["/// As `mqtt_broker::cli` has it.", r#"warn!(target: "mqtt_broker::node", "late");"#] {
        assert!(!uses_the_library(line), "{line}");
    }
}

#[test]
fn no_package_depends_on_the_library_except_for_its_tests() {
    let arguments = ["metadata", "--format-version=1", "--no-deps", "--offline"];
    let output = Command::new(env!("CARGO")).args(arguments).current_dir(root()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    let dependents = |name: &str| -> Vec<&Value> {
        let is_it = |dependency: &Value| dependency["name"] == name && dependency["kind"] != "dev";
        let packages = metadata["packages"].as_array().unwrap().iter();
        let found = packages.filter(|package| package["dependencies"].as_array().unwrap().iter().any(is_it));
        found.map(|package| &package["name"]).collect()
    };
    assert!(dependents("mqtt-model").iter().any(|name| *name == "mqtt-bench"));
    let found = dependents("mqtt-broker");
    assert!(found.is_empty(), "{found:?} depend on mqtt-broker: use the crates of broker/crates");
}

/// Cargo offers a package's library to its program without a dependency.
#[test]
fn the_program_beside_the_library_does_not_use_it() {
    let files = with_modules(root().join("broker/src/main.rs"), root().join("broker/src"));
    assert!(files.len() > 1, "no module of main.rs was found");
    for file in files {
        for (number, line) in (1..).zip(fs::read_to_string(&file).unwrap().lines()) {
            assert!(!uses_the_library(line), "{}:{number}: use the crates of broker/crates: {line}", file.display());
        }
    }
}
