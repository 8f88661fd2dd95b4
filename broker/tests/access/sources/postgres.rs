//! Users and rules in a real PostgreSQL.

use mqtt_test_support::authority::Authority;
use mqtt_test_support::pooler::Pooler;
use mqtt_test_support::servers::{Postgres, Server as _};

use super::*;

/// PBKDF2 of `right` with the salt `sa$lt` and 1,000 iterations, by Python's hashlib.
const PBKDF2_SHA256: &str = "23308f32ba1044da5a203508c5259866051f1a73652ec5f9a13d3e085b54e23a";
const PBKDF2_SHA512: &str = "1taRk1TTzA9pSNq5s3QA1izACvwi6SkzfR3HfS/soKZFLVkHcY0KHjRaxuWphas/cyWM29ITWBxPzsWdMJEwgw==";

fn source(name: &str, url: &str, keys: &str) -> String {
    format!("{{ name: {name}, requests_max: 2, timeout_ms: 2000, postgres: {{ url: '{url}', {keys} }} }}")
}

#[test]
#[ignore = "e2e/test databases"]
fn tables_for_emqx_work_through_a_pooler_a_restart_and_a_query_that_hangs() {
    let mut database = Postgres::start();
    database.ask(
        "CREATE TYPE verdict AS ENUM ('allow', 'deny');
         CREATE TABLE people AS SELECT name, upper(encode(sha256('rightS'), 'hex')) AS password_hash, 'S' AS salt,
             name = 'boss' AS is_superuser, 0 AS delay FROM unnest(ARRAY['ann', 'boss']) name;
         CREATE TABLE rights (name text, permission verdict, action char(12), topic text, qos smallint);
         INSERT INTO rights VALUES ('ann', 'deny', 'all', 'ann/key', NULL), ('ann', 'allow', 'all', '${username}/#', NULL),
             ('ann', 'allow', 'subscribe', 'news', 1), ('pump', 'allow', 'publish', '${cert_common_name}', NULL)",
    );
    let pooler = Pooler::start(&database, "transaction", 2);
    let keys = "format: emqx, password_hash: { algorithm: sha256, salt_position: suffix }, \
                login_query: 'SELECT *, pg_sleep(delay) FROM people WHERE name = ${username} LIMIT 1;', \
                topics_query: 'SELECT * FROM rights WHERE name = ${username}'";
    let stages =
        [database.own_url(), pooler.url()].map(|url| Stage::start(&format!("sources: [{}]", source("db", &url, keys))));
    let has_its_rights = |stage: &Stage| {
        stage.broker.until("the database answers", || stage.login("ann", "right") == 0);
        assert_eq!([stage.login("ann", "wrong"), stage.login("' OR ''='", "right")], [0x86; 2]);
        let mut ann = stage.client("ann");
        assert_eq!(["ann/door", "ann/key", "news"].map(|topic| may_publish(&mut ann, topic)), [true, false, false]);
        assert_eq!([0, 1].map(|qos| ann.subscribe("news", qos)), [0x87, 1]);
        assert!(may_publish(&mut stage.client("boss"), "ann/key"));
        stage.ctl_says("why ann", "denied by the source db (rule 1: deny all ann/key)");
    };
    stages.iter().for_each(has_its_rights);
    database.kill();
    assert_eq!([stages[0].login("ann", "right"), stages[0].login("root", "right")], [0x88, 0]);
    stages[0].until_health_names("db", true);
    database.run();
    stages.iter().for_each(has_its_rights);

    database.ask("UPDATE people SET delay = 600 WHERE name = 'boss'");
    assert_eq!(["boss", "ann"].map(|user| stages[0].login(user, "right")), [0x88, 0]);
    let sleepers = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    stages[0].broker.until("the server gives the query up too", || database.ask(sleepers).trim() == "0");
    certificates_have_rights(&source("db", &pooler.url(), keys));
}

/// The address 0.0.0.0 leads to the server on this machine, and is not one of loopback.
#[test]
#[ignore = "e2e/test databases"]
fn outside_loopback_a_query_with_a_password_needs_a_verified_server_or_a_url_without_tls() {
    let database = Postgres::start();
    let login = |parameters: &str, hash: &str, query: &str| {
        let url = format!("postgres://mqtt@0.0.0.0:{}/postgres{parameters}", database.address().port());
        let keys = format!("format: emqx, password_hash: {{ algorithm: {hash} }}, login_query: {query:?}");
        Stage::start(&format!("sources: [{}]", source("db", &url, &keys))).login("ann", "right")
    };
    let comparison = "SELECT ${password} = 'right'";
    assert_eq!(["", "?sslmode=disable"].map(|parameters| login(parameters, "database", comparison)), [0x88, 0]);
    assert_eq!(login("", "md5", "SELECT md5('right') AS password"), 0);
}

fn certificates_have_rights(source: &str) {
    let (folder, address) = (tempfile::tempdir().unwrap(), free_address());
    let authority = Authority::new(folder.path(), "ca");
    ["localhost", "pump"].iter().for_each(|name| authority.sign(name, &[name]));
    let tls = "certificates: [{ cert_file: FOLDER/localhost.crt, key_file: FOLDER/localhost.key }], client_ca_file: FOLDER/ca.crt, user_from: cn";
    let stage = Stage::start_in(
        folder,
        &format!("sources: [{source}]"),
        &format!("{{ url: 'mqtts://{address}', tls: {{ {tls} }} }}"),
    );
    let mut watcher = stage.watcher();
    for topic in ["ann/door", "pump"] {
        let flags = format!(
            "-h {} -p {} --insecure --cafile ca.crt --cert pump.crt --key pump.key -u ann -q 1 -t {topic} -m {topic}",
            address.ip(),
            address.port()
        );
        let mut command = std::process::Command::new("mosquitto_pub");
        let status = command.current_dir(stage.broker.folder.path()).args(flags.split(' ')).status().unwrap();
        assert_eq!(status.success(), topic == "pump");
    }
    watcher.gets("pump");
}

#[test]
#[ignore = "e2e/test databases"]
fn each_layout_of_hashes_and_rules_is_read() {
    let database = Postgres::start();
    database.ask("CREATE EXTENSION pgcrypto");
    let lists = r#"'[{"pattern": "a/%u"}]'::json AS publish_acl, '[{"pattern": "b/%c"}]' AS subscribe_acl"#;
    let layouts = [
        ("emqx", "algorithm: md5", "md5('Sright') AS password, 'S' AS salt".to_owned()),
        (
            "emqx",
            "algorithm: sha1, salt_position: disable",
            "encode(digest('right', 'sha1'), 'hex') AS password, 'S' AS salt".to_owned(),
        ),
        ("emqx", "algorithm: sha512", "encode(sha512('Sright'), 'hex') AS password, 'S'::bytea AS salt".to_owned()),
        ("emqx", "algorithm: plain", "'right' AS password_hash".to_owned()),
        ("emqx", "algorithm: pbkdf2, iterations: 1000", format!("'{PBKDF2_SHA256}' AS password, 'sa$lt' AS salt")),
        ("emqx", "algorithm: database", "${password} = 'right'".to_owned()),
        ("go_auth", "", format!("'PBKDF2$sha512$1000$c2EkbHQ=${PBKDF2_SHA512}'")),
        ("go_auth", "salt_encoding: utf8", format!("'PBKDF2$sha512$1000$sa$lt${PBKDF2_SHA512}'")),
        ("vernemq", "", format!("crypt('right', gen_salt('bf', 4)) AS password, {lists}")),
    ];
    let logins = layouts.iter().enumerate().map(|(number, (format, hash, columns))| {
        let query = format!("SELECT {columns} WHERE ${{username}} = {number}");
        source(
            &format!("db{number}"),
            &database.own_url(),
            &format!("format: {format}, password_hash: {{ {hash} }}, login_query: {query:?}"),
        )
    });
    let rights = "format: go_auth, superuser_query: 'SELECT count(*) WHERE $1 = 7', \
                  topics_query: \"SELECT topic FROM (VALUES ('a/%u', 2), ('b/%c', 5), ('c/+', 4)) acl(topic, rw) WHERE $1 = 6 AND rw & $2 > 0\"";
    let sources = Vec::from_iter(logins.chain([source("rights", &database.own_url(), rights)]));
    let stage = Stage::start(&format!("sources: [{}]", sources.join(", ")));
    for (number, layout) in layouts.iter().enumerate() {
        assert_eq!(
            ["right", "wrong"].map(|password| stage.login(&number.to_string(), password)),
            [0, 0x86],
            "{layout:?}"
        );
    }
    assert_eq!(stage.login("no number", "right"), 0x86, "a stranger causes no outage");
    let limited = [(true, 0x87), (false, 0), (false, 0x87)];
    for (user, expected) in [("6", limited), ("7", [(true, 0); 3]), ("8", limited)] {
        let (mut client, topics) = (stage.client(user), ["a", "b", "c"].map(|first| format!("{first}/{user}")));
        assert_eq!(
            topics.map(|topic| (may_publish(&mut client, &topic), client.subscribe(&topic, 0))),
            expected,
            "{user}"
        );
    }
}
