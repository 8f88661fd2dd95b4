//! `MQTT_BRIDGE_LOG`, up to the error of a bridge without a configuration.

use std::process::Command;

use crate::scene::program;

#[test]
fn an_unknown_word_is_named_and_a_fatal_error_is_printed_whatever_the_filter_is() {
    for (filter, is_unknown) in [("Warning", false), ("none,mqtt_bridge=err", false), ("off,loud", true)] {
        let mut bridge = Command::new(program());
        let output = bridge.args(["--config", "missing.yaml"]).env("MQTT_BRIDGE_LOG", filter).output().unwrap();
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success() && said.contains("missing.yaml"), "{said}");
        assert_eq!(said.lines().count(), 1 + usize::from(is_unknown), "{said}");
        assert_eq!(said.contains("MQTT_BRIDGE_LOG: \"loud\" is neither"), is_unknown, "{said}");
    }
}
