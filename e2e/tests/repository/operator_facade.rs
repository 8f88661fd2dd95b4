//! The operator never uses its module `released`.
//!
//! The compiler holds that for the library, whose unit tests are built without the module. These tests keep that so, and hold it for
//! the program, which sees the public paths.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use mqtt_e2e::installation::root;

const GATE: &str = "#[cfg(not(test))]";

/// The Rust files at or below a path, each without its comments.
fn sources(path: &Path) -> Vec<(PathBuf, String)> {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().flat_map(|entry| sources(&entry.unwrap().path())).collect();
    }
    if path.extension().is_none_or(|extension| extension != "rs") {
        return Vec::new();
    }
    let text = fs::read_to_string(path).unwrap();
    let code = text.lines().map(str::trim).filter(|line| !line.starts_with("//") && *line != "#[doc(hidden)]");
    vec![(path.to_owned(), Vec::from_iter(code).join("\n"))]
}

fn code(path: &str) -> String {
    sources(&root().join("operator/src").join(path)).into_iter().map(|(_, code)| code).collect()
}

fn words(code: &str) -> impl Iterator<Item = &str> {
    code.split(|letter: char| !letter.is_alphanumeric() && letter != '_').filter(|word| !word.is_empty())
}

#[test]
fn the_unit_tests_are_built_with_everything_but_the_released_shapes() {
    assert!(code("lib.rs").contains(&format!("{GATE}\nmod released;")), "put {GATE} before `mod released`");
    for (file, code) in sources(&root().join("operator/src")) {
        for gated in code.split("not(test)").skip(1) {
            let item = gated.lines().nth(1).unwrap_or_default();
            let is_facade = item == "mod released;" || item.starts_with("pub use crate::released::");
            assert!(is_facade, "{}: `{item}` could use `released`: compile it for the tests too", file.display());
        }
    }
}

#[test]
fn the_program_names_no_released_item() {
    let (library, program) = (code(""), code("main.rs"));
    let released: BTreeSet<&str> = (library.split("pub use crate::released::").skip(1))
        .flat_map(|export| words(export.split(';').next().unwrap()).skip(1))
        .collect();
    assert!(["MqttBroker", "validate", "Stored", "Cluster"].iter().all(|name| released.contains(name)));
    // A name counts only with its module, since `api` and `telemetry` each have a `LogFormat`.
    for module in ["api", "broker_client", "certificate", "stored", "validate"] {
        for path in program.split(&format!("{module}::")).skip(1) {
            let ends: &[char] = if path.starts_with('{') { &['}'] } else { &[',', ';', '(', ' '] };
            let named = path.split(ends).next().unwrap();
            let is_released = named.contains('*') || words(named).any(|name| released.contains(name));
            assert!(!is_released, "operator/src/main.rs uses the released {module}::{named}");
        }
    }
    // Released methods of the client, whose type the program shares.
    for method in code("released/broker_client.rs").split("pub async fn ").skip(1).filter_map(|rest| words(rest).next())
    {
        assert!(!program.contains(&format!(".{method}(")), "operator/src/main.rs calls the released {method}");
    }
}
