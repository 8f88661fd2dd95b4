//! `--check` and `--dry-run`.

use std::process::Command;

use crate::scene::{COLUMNS, Scene, TABLE, program};

/// Whether it succeeds, and all that it prints.
pub(crate) fn run(flag: &str, config: &str) -> (bool, String) {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("bridge.yaml"), config).unwrap();
    std::fs::write(folder.path().join("password"), "right-secret\r\n").unwrap();
    let ran =
        Command::new(program()).arg(flag).arg("--config").arg(folder.path().join("bridge.yaml")).output().unwrap();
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
    for config in [&config, &config.replace(COLUMNS, "").replace("table: readings", "table: fresh")] {
        let (is_valid, said) = run("--check", config);
        assert!(is_valid, "{said}");
    }

    scene.publish([r#"{"n":"0"}"#, r#"{"n":1}"#, r#"{"n":2.5}"#].map(|payload| ("plant/a", payload)));
    let (has_run, said) = run("--dry-run", &config);
    let outcomes: Vec<&str> = said.lines().filter_map(|line| Some(line.split_once(" plant/a -> ")?.1)).collect();
    assert!(has_run, "{said}");
    assert_eq!(outcomes, [r#"{"topic":"plant/a","n":0}"#, "filtered", "dead letter: column n: 2.5 is no whole number"]);
    assert_eq!(scene.backlog(), "3");
    assert_eq!(
        scene.database.ask("SELECT count(*), to_regclass('mqtt_bridge_positions'), to_regclass('fresh') FROM readings"),
        "0||"
    );
}
