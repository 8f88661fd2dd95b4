//! Servers that do not keep what they confirm, at the start or later, and servers that only seem so.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use mqtt_model::identity::GroupId;
use mqtt_storage::{Health, Log, Store};
use mqtt_test_support::broker::{Broker, PATIENCE, free_address};
use mqtt_test_support::process::KilledOnDrop;
use mqtt_test_support::servers::{Postgres, Redis, Server, programs, until_it_answers};

use crate::storage::engines::{NODE, append, database, open, place, run};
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

/// A server that follows `primary`, which does not wait for it.
fn standby_of(primary: &Postgres) -> Postgres {
    let standby = primary.start_standby();
    until_it_answers(primary.folder(), || primary.ask("SELECT count(replay_lsn) FROM pg_stat_replication") == "1");
    standby
}

/// The URL of a user who may only make a schema.
fn unprivileged_url(server: &Postgres) -> String {
    server.ask("CREATE USER plain; GRANT CREATE ON DATABASE postgres TO plain");
    server.own_url().replace("mqtt@", "plain@")
}

fn is_refused_unless_accepted(url: &str, words: &str) {
    run(async {
        let error = Store::open(&database(url), "new", NODE).await.err().expect("refused").to_string();
        assert!(error.contains(words) && error.contains("storage.accept_weaker"), "{error}");
        let accepted = place(&format!("storage: {{ url: \"{url}\", accept_weaker: true }}"));
        Store::open(&accepted, "new", NODE).await.expect("accepted");
    });
}

fn start_broker(url: &str) -> Broker {
    let config = format!("listeners: [{{ url: 'mqtt://{}' }}]\nstorage: {{ url: '{url}' }}", free_address());
    Broker::start(tempfile::tempdir().expect("a folder"), &format!("{config}\nreplication: {{ shards: 1 }}"))
}

fn until_standby_is_reported(broker: &Broker, is_reported: bool) {
    broker.until("health says whether there is such a standby", || {
        let health = broker.call("GET /api/v1/health", "").1;
        let is_critical = health["status"] == "critical";
        (is_critical, health["findings"][0]["kind"] == "standby_asynchronous") == (is_reported, is_reported)
    });
}

#[test]
#[ignore = "e2e/test databases"]
fn k1_an_asynchronous_standby_refuses_a_start_and_is_critical_for_a_broker_that_runs() {
    let server = Postgres::start();
    let url = unprivileged_url(&server);
    let broker = start_broker(&url);
    let _standby = standby_of(&server);
    until_standby_is_reported(&broker, true);
    is_refused_unless_accepted(&url, "synchronous_standby_names");
    server.ask("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'plain'");
    broker.until("it stores through new connections", || broker.offer("a", "b", true));

    server.set("synchronous_standby_names", "*");
    until_standby_is_reported(&broker, false);
    run(async { drop(Store::open(&database(&url), "other", NODE).await.expect("its commits wait for the standby")) });
}

#[test]
#[ignore = "e2e/test databases"]
fn backups_and_logical_subscribers_are_no_standbys() {
    let (mut server, folder) = (Postgres::start(), tempfile::tempdir().expect("a folder"));
    server.ask("ALTER SYSTEM SET wal_level = logical");
    server.kill();
    server.run();
    server.ask("SELECT pg_create_logical_replication_slot('changes', 'test_decoding')");
    let _readers = [
        ("pg_recvlogical", "--slot=changes --start --file=changes"),
        ("pg_basebackup", "--pgdata=backup --checkpoint=fast --max-rate=32k"),
        ("pg_receivewal", "--directory=."),
    ]
    .map(|(program, arguments)| {
        let mut command = Command::new(programs().join(program));
        command.args(arguments.split(' ')).args(["-d", &server.own_url()]).current_dir(&folder).stderr(Stdio::null());
        KilledOnDrop(command.spawn().expect(program))
    });
    // A backup has a second connection for the log.
    until_it_answers(server.folder(), || server.ask("SELECT count(*) FROM pg_stat_replication") == "4");
    for (node, url) in [("plain", unprivileged_url(&server)), ("privileged", server.own_url())] {
        run(async { drop(Store::open(&database(&url), node, NODE).await.expect(node)) });
    }
}

#[test]
#[ignore = "e2e/test databases"]
fn k1_a_replica_of_redis_refuses_a_start_and_is_critical_for_a_broker_that_runs() {
    let server = Redis::start();
    let url = Redis::url(server.address());
    let broker = start_broker(&url);
    let replica = Redis::start_with(&["--replicaof", "127.0.0.1", &server.address().port().to_string()]);
    until_standby_is_reported(&broker, true);
    is_refused_unless_accepted(&url, "1 replica(s)");
    drop(replica);
    until_standby_is_reported(&broker, false);
}
