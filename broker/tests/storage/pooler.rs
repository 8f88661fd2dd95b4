//! PostgreSQL behind PgBouncer, whose sessions the broker shares with other applications.

use mqtt_model::identity::GroupId;
use mqtt_test_support::pooler::Pooler;
use mqtt_test_support::servers::{Postgres, Server as _, psql};

use crate::storage::engines::{a_life, append, database, open, place, run};

#[test]
#[ignore = "e2e/test databases"]
fn a_transaction_pooler_serves_the_broker_and_its_session_stays_as_it_was() {
    let server = Postgres::start();
    server.set("synchronous_commit", "off");
    let pooler = Pooler::start(&server, "transaction", 1);
    let session = || {
        let all = "SELECT pg_backend_pid(), (SELECT count(*) FROM pg_prepared_statements), string_agg(name || setting, ' ') FROM pg_settings";
        psql(&pooler.url(), all).expect("an answer")
    };
    let before = session();
    run(async {
        let (_store, log, _) = open(&database(&pooler.url())).await;
        let (_direct, directly, _) =
            open(&place(&format!("storage: {{ url: \"{}\", schema: direct }}", server.own_url()))).await;
        assert_eq!(session(), before);
        for (schema, log) in [("mqtt_broker", &log), ("direct", &directly)] {
            server.ask(&format!(
                "ALTER TABLE {schema}.pieces ADD committed text DEFAULT current_setting('synchronous_commit')"
            ));
            append(&log.group(GroupId(3)), "durable").await.expect("durable");
            assert_eq!(server.ask(&format!("SELECT bool_or(committed = 'on') FROM {schema}.pieces")), "t", "{schema}");
        }
        assert_eq!(session(), before);
    });
}

#[test]
#[ignore = "e2e/test databases"]
fn everything_durable_comes_back_through_a_transaction_pooler() {
    let server = Postgres::start();
    let pooler = Pooler::start(&server, "transaction", 2);
    for life in 0..2 {
        run(a_life(&database(&pooler.url()), life));
        // Without the pool's sessions, the next life need not wait for heartbeats.
        pooler.order("RECONNECT");
    }
}

#[test]
#[ignore = "e2e/test databases"]
fn a_server_that_takes_over_behind_a_pooler_without_the_last_write_is_not_written_to() {
    let mut server = Postgres::start();
    let pooler = Pooler::start(&server, "transaction", 2);
    run(async {
        let (_store, log, _) = open(&database(&pooler.url())).await;
        let group = log.group(GroupId(3));
        append(&group, "confirmed").await.expect("durable");
        // The broker's connections stay open.
        pooler.order("PAUSE");
        server.kill();
        server.run();
        server.ask("DELETE FROM mqtt_broker.pieces WHERE start = (SELECT max(start) FROM mqtt_broker.pieces)");
        pooler.order("RESUME");
        let error = append(&group, "on top").await.expect_err("a gap");
        assert!(error.to_string().contains("has lost what it had confirmed"), "{error}");
    });
}
