//! `RUST_LOG`, up to the error of an operator without a server.

use std::process::Command;

#[test]
fn an_unknown_word_is_named_and_a_fatal_error_is_printed_whatever_the_filter_is() {
    for (filter, is_unknown) in [("Warning", false), ("none,kube=err", false), ("off,loud", true)] {
        let mut operator = Command::new(env!("CARGO_BIN_EXE_mqtt-operator"));
        let output = operator.env_clear().env("KUBECONFIG", "missing").env("RUST_LOG", filter).output().unwrap();
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success() && said.contains("cannot reach the API server"), "{said}");
        assert_eq!(said.contains("RUST_LOG: "), is_unknown, "{said}");
    }
}
