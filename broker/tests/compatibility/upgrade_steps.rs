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
}

#[test]
fn a_removed_word_of_ctl_is_refused_with_its_replacement() {
    let refusal = |words: &str| {
        let admin = free_address().to_string();
        let output = Command::new(program()).args(["ctl", "--admin", &admin]).args(words.split(' ')).output().unwrap();
        assert_eq!(output.status.code(), Some(2), "{words}: {output:?}");
        String::from_utf8(output.stderr).unwrap()
    };
    for (typed, replacement) in [
        ("user add ann", "user create"),
        ("top --sort received_per_second", "top --sort messages"),
        ("top --topics --sort=messages_per_second", "top --sort messages"),
        ("top --sort bytes_received_per_second", "top --sort bytes"),
        ("top --sort bytes_per_second", "top --sort bytes"),
        ("top --sort sent_per_second", "top --sort sent"),
        ("top --sort bytes_sent_per_second", "top --sort bytes-sent"),
    ] {
        let said = refusal(typed);
        assert!(said.contains(&format!("has been removed; write `ctl {replacement}`")), "{said}");
    }
    for mistake in ["role add pumps", "top --sort loudest"] {
        assert!(!refusal(mistake).contains("removed"), "{mistake}");
    }
}
