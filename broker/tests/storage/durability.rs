//! Servers that do not keep what they confirm, at the start or later, and servers that only seem so.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use mqtt_model::identity::GroupId;
use mqtt_storage::{Health, Log, Store};
use mqtt_test_support::broker::{PATIENCE, free_address};
use mqtt_test_support::process::KilledOnDrop;
use mqtt_test_support::servers::{Postgres, Redis, Server, programs, until_it_answers};

use crate::storage::engines::{NODE, append, database, open, run};
use crate::storage::urls::Start;

/// A write waits, for a reason with these words, until `correct` has run.
async fn waits_for(log: &Log, words: &str, correct: impl FnOnce()) {
    let (group, deadline) = (log.group(GroupId(3)), Instant::now() + PATIENCE);
    let mut written = Box::pin(append(&group, "meanwhile"));
    while !matches!(log.health(), Health::Short(reason) if reason.contains(words)) {
        let outcome = tokio::time::timeout(Duration::from_millis(20), &mut written).await;
        assert!(outcome.is_err() && Instant::now() < deadline, "{words}: {outcome:?}, {:?}", log.health());
    }
    correct();
    written.await.expect("durable");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_redis_with_a_weaker_setting_is_refused_at_the_start_and_waited_for_later() {
    let server = Redis::start();
    let place = database(&Redis::url(server.address()));
    let ask = |command: String| assert_eq!(server.ask(&command).as_deref(), Some("+OK"), "{command}");
    run(async {
        let (_store, log, _) = open(&place).await;
        for (setting, weak, safe) in [
            ("appendfsync", "no", "always"),
            ("no-appendfsync-on-rewrite", "yes", "no"),
            ("maxmemory-policy", "allkeys-lru", "noeviction"),
        ] {
            ask(format!("CONFIG SET {setting} {weak}"));
            let error = Store::open(&place, "other", NODE).await.err().expect(setting);
            assert!(error.to_string().contains(setting), "{error}");
            assert!(server.ask("CLIENT KILL TYPE normal").is_some_and(|killed| killed.starts_with(':')));
            waits_for(&log, setting, || ask(format!("CONFIG SET {setting} {safe}"))).await;
        }
        ask(format!("REPLICAOF 127.0.0.1 {}", free_address().port()));
        waits_for(&log, "read only replica", || ask("REPLICAOF NO ONE".to_owned())).await;
    });
}

#[test]
#[ignore = "e2e/test databases"]
fn a_broker_waits_for_a_redis_that_loads_its_data() {
    let mut server = Redis::start();
    assert!(
        server
            .ask("EVAL \"for key = 1, 20000 do redis.call('SET', key, 1) end return 1\" 0")
            .is_some_and(|one| one == ":1")
    );
    server.kill();
    let start = Start::spawn(&Redis::url(server.address()), None);
    start.is_refused("refused");
    server.run_with(&["--key-load-delay", "50"]);
    start.until_ready();
}

#[test]
#[ignore = "e2e/test databases"]
fn a_postgres_that_returns_without_fsync_is_waited_for_unless_it_commits_as_neon_does() {
    let mut server = Postgres::start();
    run(async {
        let (_store, log, _) = open(&database(&server.own_url())).await;
        server.set("fsync", "off");
        server.kill();
        server.run();
        waits_for(&log, "fsync = off", || server.set("fsync", "on")).await;

        let folder = tempfile::tempdir().expect("a folder");
        let mut receiver = Command::new(programs().join("pg_receivewal"));
        receiver.args(["--synchronous", "-d", &format!("{}&application_name=walproposer", server.own_url()), "-D"]);
        let _standby = KilledOnDrop(receiver.arg(folder.path()).stderr(Stdio::null()).spawn().expect("pg_receivewal"));
        until_it_answers(server.folder(), || server.ask("SELECT count(flush_lsn) FROM pg_stat_replication") == "1");
        server.set("synchronous_standby_names", "walproposer");
        server.set("fsync", "off");
        Store::open(&database(&server.own_url()), "other", NODE).await.expect("its commits are durable");
    });
}
