//! `--version`, which needs no server.

use mqtt_test_support::releases::check_version;

#[test]
fn the_version_names_the_release_and_the_commit() {
    check_version(env!("CARGO_BIN_EXE_mqtt-operator"), "mqtt-operator", option_env!("MQTT_COMMIT"));
}
