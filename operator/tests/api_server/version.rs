//! `--version`, which needs no server.

use mqtt_test_support::releases::check_version;

#[test]
fn the_version_names_the_release_and_the_commit() {
    check_version(env!("CARGO_BIN_EXE_mqtt-operator"), "mqtt-operator", option_env!("MQTT_COMMIT"));
}

#[test]
fn a_reader_of_the_definitions_may_leave_early() {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let output =
        std::process::Command::new(env!("CARGO_BIN_EXE_mqtt-operator")).arg("crd").stdout(writer).output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
}
