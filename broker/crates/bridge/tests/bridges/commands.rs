//! `--check` and `--dry-run`.

use std::process::Command;

use mqtt_test_support::broker::passwd;

use crate::scene::{COLUMNS, Scene, TABLE, program, until};

/// Whether it succeeds, and all that it prints.
pub(crate) fn run(flag: &str, config: &str) -> (bool, String) {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("bridge.yaml"), config).unwrap();
    std::fs::write(folder.path().join("password"), "right-secret\r\n").unwrap();
    let ran = Command::new(program())
        .args(flag.split_whitespace())
        .arg("--config")
        .arg(folder.path().join("bridge.yaml"))
        .output()
        .unwrap();
    (ran.status.success(), String::from_utf8([ran.stdout, ran.stderr].concat()).unwrap())
}

#[test]
#[ignore = "e2e/test databases"]
fn a_check_names_what_is_wrong_and_a_dry_run_changes_nothing() {
    let mut scene = Scene::new("");
    let rules = scene.database.folder().join("data/pg_hba.conf");
    std::fs::write(rules, "host all app all scram-sha-256\nhost all all all trust\n").unwrap();
    scene.database.ask(&format!(
        "{TABLE}; CREATE TABLE closed (LIKE readings INCLUDING ALL); CREATE TABLE strict (LIKE readings);
         CREATE ROLE app LOGIN PASSWORD 'right-secret'; GRANT CREATE ON SCHEMA public TO app; GRANT ALL ON readings TO app;
         SELECT pg_reload_conf()"
    ));
    scene.url = scene.url.replace("mqtt@", "app:wrong-secret@");
    let config = scene.config(&format!("passwordFile: password, table: readings, {COLUMNS}"), "where: json.n != 1");
    for (right, wrong, expected) in [
        ("passwordFile: password, ", "", "password authentication failed"),
        ("passwordFile: password", "passwordFile: absent", "to.postgres.passwordFile"),
        ("queue: readings", "queue: reading", "there is no message queue \"reading\""),
        ("group: sql", "group: sq", "has no group \"sq\""),
        ("topic: topic", "topics: topic", "no column `topics`, but row, topic, n; did you mean `topic`?"),
        ("table: readings", "table: absent", "the table absent does not exist"),
        ("table: readings", "table: closed", "permission denied for table closed"),
        ("table: readings", "table: strict", "the column `row` is NOT NULL"),
        (COLUMNS, "", "say in to.postgres.columns"),
    ] {
        let (is_valid, said) = run("--check", &config.replace(right, wrong));
        assert!(!is_valid && said.contains(expected) && !said.contains("secret"), "{wrong}: {said}");
    }
    assert!(run("--check", &config).1.contains("permission denied for sequence readings_row_seq"));
    scene.database.ask("GRANT USAGE ON SEQUENCE readings_row_seq TO app");
    for config in [&config, &config.replace(COLUMNS, "").replace("table: readings", "table: fresh")] {
        let (is_valid, said) = run("--check", config);
        assert!(is_valid, "{said}");
    }

    scene.publish([r#"{"n":"0"}"#, r#"{"n":1}"#, r#"{"n":2.5}"#].map(|payload| ("plant/a", payload)));
    let (has_run, said) = run("--dry-run", &config);
    let outcomes: Vec<&str> = said.lines().filter_map(|line| Some(line.split_once(" plant/a -> ")?.1)).collect();
    assert!(has_run, "{said}");
    assert_eq!(
        outcomes,
        [r#"{"topic":"plant/a","n":0}"#, "filtered", "dead letter: column n: 2.5 is not a whole number"]
    );
    assert_eq!(scene.backlog(), "3");
    assert_eq!(
        scene.database.ask("SELECT count(*), to_regclass('mqtt_bridge_positions'), to_regclass('fresh') FROM readings"),
        "0||"
    );
}

#[test]
#[ignore = "e2e/test databases"]
fn a_dry_run_reads_beyond_the_pages_in_flight_and_leaves_a_running_bridge_alone() {
    let scene = Scene::new("--partitions 1");
    scene.database.ask(TABLE);
    let (bridge, config) = (scene.bridge(COLUMNS), scene.config(COLUMNS, ""));
    scene.publish_numbers(0..1);
    scene.until_numbers(1);
    scene.until_drained();
    bridge.process.signal(libc::SIGSTOP).unwrap();
    scene.publish((1..40).map(|n| ("plant/a", format!("{{\"n\":{n}}}{}", " ".repeat(60_000)))));
    let (has_run, said) = run("--dry-run", &config);
    assert!(has_run && said.contains("39 of the waiting messages were shown"), "{said}");
    assert!(run("--check", &config).0);
    assert_eq!(scene.backlog(), "39");
    bridge.process.signal(libc::SIGCONT).unwrap();
    scene.until_numbers(40);
    scene.until_drained();
    bridge.until_metric("failures_total 0");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_check_tests_the_rights_to_read_and_to_take() {
    let (mut scene, folder) = (Scene::new(""), tempfile::tempdir().unwrap());
    let (files, address) = (folder.path().display(), scene.address);
    ["all", "some", "reader"].iter().for_each(|user| passwd(&folder.path().join("users"), user, "right-secret", &[]));
    let rules = "user all\ntopic read plant/#\ntopic write $bridges/named\nuser reader\ntopic read plant/#\n\
                 user some\ntopic read plant/a\ntopic write $bridges/named\n";
    std::fs::write(folder.path().join("acl"), rules).unwrap();
    scene.listener = format!(
        "listeners: [{{ url: \"mqtt://{address}\" }}]\nauth: {{ password_file: {files}/users, acl_file: {files}/acl }}"
    );
    scene.kill_and_start_broker();
    let check = |user: &str| {
        let login = format!("broker: {{ user: {user}, passwordFile: password,");
        run("--check", &scene.config("", "name: named").replace("broker: {", &login))
    };
    until(|| check("all"), |(is_valid, _)| *is_valid);
    let (is_valid, said) = check("some");
    assert!(!is_valid && said.contains("the queue stores \"plant/#\", and the user may not read"), "{said}");
    let (is_valid, said) = check("reader");
    assert!(!is_valid && said.contains("only a bridge may take"), "{said}");
}
