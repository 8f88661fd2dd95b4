//! Code asks a cluster version for a capability. Only the table of capabilities knows which number has it.

use std::fs;
use std::path::PathBuf;

use mqtt_e2e::installation::root;

/// The Rust files of broker and operator, without those of tests and the definition of the versions.
fn sources() -> Vec<PathBuf> {
    let (mut paths, mut files) =
        (["broker/src", "broker/crates", "operator/src"].map(|folder| root().join(folder)).to_vec(), Vec::new());
    while let Some(path) = paths.pop() {
        if path.ends_with("tests") || path.ends_with("tests.rs") || path.ends_with("model/src/cluster_version.rs") {
            continue;
        }
        if path.is_dir() {
            paths.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
    files.retain(|file| !file.ends_with("capabilities.rs"));
    files
}

/// Whether a line of code names or imports a version, or says which one is needed. A match may give each version its format.
fn names_a_version(line: &str) -> bool {
    let is_before_digit = |words| line.split(words).skip(1).any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    let is_match_arm = line.starts_with("ClusterVersion::V") && line.split(' ').nth(1) == Some("=>");
    let names_one =
        ["ClusterVersion::V", "ClusterVersion::{", "ClusterVersion::*"].iter().any(|name| line.contains(name))
            || ["need cluster version ", "needs cluster version "].into_iter().any(is_before_digit);
    names_one && !is_match_arm && !line.starts_with("//")
}

#[test]
fn a_comparison_is_told_from_a_format() {
    assert!(names_a_version("version if version < ClusterVersion::V4 => refuse(),"));
    assert!(names_a_version("ClusterVersion::V4 <= version"));
    assert!(names_a_version("\"bans need cluster version 4\""));
    assert!(!names_a_version("ClusterVersion::V4 => 9,"));
}

#[test]
fn no_code_compares_a_cluster_version_with_a_number() {
    let (sources, mut found) = (sources(), Vec::new());
    assert!(sources.iter().any(|file| file.ends_with("shard/src/apply.rs")));
    for file in sources {
        let text = fs::read_to_string(&file).unwrap();
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let lines = (1..).zip(code.lines().map(str::trim)).filter(|(_, line)| names_a_version(line));
        found.extend(lines.map(|(number, line)| format!("{}:{number}: {line}", file.display())));
    }
    assert!(found.is_empty(), "ask for a capability of cluster_version/capabilities.rs:\n{}", found.join("\n"));
}
