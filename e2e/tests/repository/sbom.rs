//! The bills of materials name the C libraries in each program.

use std::fs;
use std::process::Command;

use mqtt_e2e::installation::root;
use serde_json::Value;

/// The components of a program's bill.
fn components(program: &str) -> Vec<Value> {
    let output = Command::new(root().join("e2e/sbom")).arg(program).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice::<Value>(&output.stdout).unwrap()["components"].as_array().unwrap().clone()
}

fn text<'v>(component: &'v Value, key: &str) -> &'v str {
    component[key].as_str().unwrap_or_default()
}

#[test]
#[ignore = "e2e/test processes"]
fn each_bill_names_its_c_libraries_with_their_own_versions() {
    for (program, expected) in [
        ("mqtt-operator", "aws-lc jitterentropy"),
        ("mqtt-broker", "aws-lc jemalloc jitterentropy xxhash zstd"),
        (
            "mqtt-bridge",
            "aws-lc cjson jemalloc jitterentropy librdkafka lz4 nanopb openssl tinycthread xxhash xxhash zlib zstd",
        ),
    ] {
        let all = components(program);
        let in_c = Vec::from_iter(all.iter().filter(|one| text(one, "purl").starts_with("pkg:generic/")));
        assert_eq!(Vec::from_iter(in_c.iter().map(|one| text(one, "name"))).join(" "), expected, "{program}");
        // These crates repeat the version of their library after a plus sign.
        let lock = fs::read_to_string(root().join("Cargo.lock")).unwrap();
        for (name, product, of_crate) in [
            ("openssl", "openssl:openssl", "openssl-src"),
            ("librdkafka", "confluent:librdkafka", "rdkafka-sys"),
            ("zstd", "facebook:zstandard", "zstd-sys"),
        ] {
            let Some(library) = in_c.iter().find(|one| one["name"] == name) else { continue };
            let locked = lock.split_once(&format!("name = \"{of_crate}\"\nversion = \"")).unwrap().1;
            let version = locked.split(['+', '"']).nth(1).unwrap().trim_start_matches("zstd.");
            assert_eq!(library["version"], version);
            assert_eq!(library["purl"], format!("pkg:generic/{name}@{version}"));
            assert_eq!(library["cpe"], format!("cpe:2.3:a:{product}:{version}:*:*:*:*:*:*:*"));
        }
    }
}

#[test]
fn a_new_c_library_and_a_version_that_has_moved_are_errors() {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("openssl")).unwrap();
    for file in ["Cargo.toml", "build.rs", "openssl/VERSION.dat"] {
        fs::write(folder.path().join(file), "").unwrap();
    }
    let error = |name: &str| {
        let mut shell = Command::new("bash");
        shell.args(["-c", r#"echo "$0 $1" | e2e/c-libraries"#, name]).arg(folder.path()).current_dir(root());
        let output = shell.output().unwrap();
        (!output.status.success()).then(|| String::from_utf8(output.stderr).unwrap())
    };
    assert_eq!(error("new"), None);
    fs::write(folder.path().join("library.c"), "").unwrap();
    assert!(error("new").unwrap().contains("new compiles C that the bill of materials does not name"));
    assert!(error("openssl-src").unwrap().contains("the version of openssl"));
}
