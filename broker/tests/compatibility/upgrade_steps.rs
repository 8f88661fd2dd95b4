//! A removed key or word is refused, and the message has what to write instead.

use std::process::Command;

use mqtt_test_support::broker::{Broker, free_address, program};

use crate::compatibility::{check_config, start};

/// A file with every removed key.
const OUTDATED: &str = "consumer_stall_seconds: 7
drop_floor_percent: 1.5
tcp_keepalive_seconds: 0
wait_for_slow_subscribers: true
sessions: { drop_for_other_receivers: false, forgotten_after_seconds: 0 }
cluster:
  listen: 127.0.0.1:1
  initial_version: 5
  tls: { ca_file: ca, cert_file: certificate, key_file: key }
queues: { drop_floor_percent: 2 }
";

const STEPS: [&str; 9] = [
    ":1: consumer_stall_seconds: this key has been removed; write `consumer_stall_seconds: 7` under `queues:` instead",
    ":2: drop_floor_percent: this key has been removed; delete it: a full store drops nothing",
    ":3: tcp_keepalive_seconds: this key has been removed; write `tcp_keepalive_seconds: 0` under `limits:` instead",
    ":4: wait_for_slow_subscribers: this key has been removed; write `wait_for_slow_subscribers: true` under `limits:`",
    ":5: sessions.drop_for_other_receivers: this key has been removed; delete it",
    ":5: sessions.forgotten_after_seconds: this key has been removed; delete it: a full store drops nothing",
    ":10: queues.drop_floor_percent: this key has been removed; delete it: a full store drops nothing",
    "set `sessions.absence_seconds_max`, or `queues.messages_max` or `queues.bytes_max` with `queues.overflow`",
    ":8: cluster.initial_version: this key has been removed; delete it",
];

#[track_caller]
fn assert_lists_all_steps(said: &str) {
    for step in STEPS {
        assert!(said.contains(step), "no {step:?} in {said}");
    }
}

#[test]
fn one_check_lists_all_steps_and_a_file_that_has_taken_them_is_valid() {
    let (is_valid, said) = check_config(OUTDATED);
    assert!(!is_valid, "{said}");
    assert_lists_all_steps(&said);

    let edited = "queues:\n  consumer_stall_seconds: 7\n\
                  limits:\n  tcp_keepalive_seconds: 0\n  wait_for_slow_subscribers: true\nsessions:\n";
    assert_eq!(check_config(edited), (true, "the configuration is valid\n".to_owned()));
}

#[test]
fn a_removed_key_hides_neither_the_proxy_nor_any_unreadable_file() {
    let folder = tempfile::tempdir().unwrap();
    let config = "tcp_keepalive_seconds: 0
admin: { listen: '127.0.0.1:1', token_file: token }
auth:
  acl_file: rules
  jwt:
    - { issuer: a, audience: [b], secret_file: first }
    - { issuer: c, audience: [b], secret_file: second }
";
    std::fs::write(folder.path().join("broker.yaml"), config).unwrap();
    for name in ["token", "rules", "first", "second"] {
        std::fs::write(folder.path().join(name), "a\0b").unwrap();
    }
    let mut check = Command::new(program());
    check.args(["--check-config", "--config", "broker.yaml"]).env("HTTPS_PROXY", "socks5://127.0.0.1:1");
    let output = check.current_dir(folder.path()).output().unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(!output.status.success() && said.matches("has a NUL").count() == 4, "{said}");
    for step in [":1: tcp_keepalive_seconds: ", "HTTPS_PROXY is not", "in Base64, with `secret_base64: true`"] {
        assert!(said.contains(step), "no {step:?} in {said}");
    }
}

#[test]
fn a_step_that_is_pasted_beside_its_section_is_found_at_its_line() {
    for (config, words) in [
        ("node: {}\nqueues: { messages_max: 9 }\nqueues: { bytes_max: 9 }", ":3: duplicate key `queues`, which line 2"),
        ("listeners:\n  - url: a\n  - url: b\n    url: c", ":4: duplicate key `listeners[1].url`, which line 3"),
    ] {
        let (is_valid, said) = check_config(config);
        assert!(!is_valid && said.contains(words), "{said}");
    }
}

#[test]
fn a_public_key_needs_no_step_for_the_text_around_its_block() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let block = "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE=\n-----END PUBLIC KEY-----\n";
    std::fs::write(&file, [b"# Zo\xeb\n", block.as_bytes()].concat()).unwrap();
    let issuer = format!("{{ issuer: a, audience: [b], public_key_file: {} }}", file.path().display());
    let (is_valid, said) = check_config(&format!("auth: {{ no_match: allow, jwt: [{issuer}] }}"));
    assert!(is_valid, "{said}");
}

#[test]
fn a_start_is_refused_with_all_steps_before_anything_is_stored() {
    let config = format!("{OUTDATED}data_dir: FOLDER/data\nlisteners: [{{ url: 'mqtt://{}' }}]", free_address());
    let (status, folder) = Broker::spawn(tempfile::tempdir().unwrap(), &config).wait();
    assert!(!status.success());
    assert_lists_all_steps(&std::fs::read_to_string(folder.path().join("log")).unwrap());
    assert!(!folder.path().join("data").exists());
}

#[test]
#[ignore = "e2e/test processes"]
fn a_reload_fails_with_all_steps_and_the_broker_goes_on() {
    let (broker, _) = start(&[], "");
    std::fs::write(broker.path("next"), OUTDATED).unwrap();
    std::fs::rename(broker.path("next"), broker.path("broker.yaml")).unwrap();
    for (request, body) in [("POST /api/v1/reload", ""), ("POST /api/v1/config/check", OUTDATED)] {
        let (status, answer) = broker.call(request, body);
        assert_eq!(status, 422, "{request}: {answer}");
        assert_lists_all_steps(&answer.to_string());
    }
    broker.until_ready();
    let mut ctl = Command::new(program());
    ctl.args(["ctl", "--admin", &broker.admin.to_string(), "status"]);
    let mut status = || String::from_utf8(ctl.output().unwrap().stdout).unwrap();
    let mut steps = || status().lines().filter(|line| line.matches("this key has been removed").count() == 1).count();
    broker.until("the status has a line for each of the first steps", || steps() == 5);
}
