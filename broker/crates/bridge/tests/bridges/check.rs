//! `--check` fails for what would keep a bridge from running, and leaves no trace.

use std::net::TcpListener;

use mqtt_test_support::broker::passwd;
use mqtt_test_support::numbered::connected;
use mqtt_test_support::wire::{Connect, V5};

use crate::commands::run;
use crate::scene::{Bridge, COLUMNS, Scene, TABLE, until};

/// With empty `words`, the check must pass.
#[track_caller]
fn expect(config: &str, words: &str) -> String {
    let (is_valid, said) = run("--check", config);
    assert!(is_valid == words.is_empty() && said.contains(words), "{config}: {said}");
    said
}

#[test]
fn a_check_and_a_start_list_all_steps_of_an_upgrade_before_they_connect() {
    let config = format!(
        "broker: {{ url: 'mqtt://{0}' }}\nfrom: {{ queue: q, group: g }}\n\
         to:\n  postgres:\n    url: postgres://{0}/db\n    columns:\n      a: item.a\n      b: json.b\n      c: index\n",
        mqtt_test_support::broker::free_address()
    );
    for flag in ["--check", "--dry-run", ""] {
        let (is_valid, said) = run(flag, &config);
        let steps = Vec::from_iter(said.lines().filter(|line| line.contains("add it, as in `each: json.readings`")));
        assert!(!is_valid && steps.len() == 2, "{flag}: {said}");
        assert!(
            steps[0].contains(":7: to.postgres.columns.a: ") && steps[1].contains(":9: to.postgres.columns.c: "),
            "{said}"
        );
    }
}

#[test]
fn a_password_that_would_be_readable_is_a_step() {
    let broker = format!("broker: {{ url: 'mqtt://{}' }}\n", mqtt_test_support::broker::free_address());
    let kafka = "brokers: ['kafka.invalid:9092'], sasl: { mechanism: PLAIN, user: a, password: b }";
    let said =
        expect(&format!("{broker}name: a\nfrom: {{ kafka: {{ topics: [a], {kafka} }} }}"), "from.kafka.tls: PLAIN");
    assert!(said.contains("from.kafka.group: it is required"), "{said}");
    let http = "to: { http: { url: 'http://a:b@server.invalid' } }";
    let said = expect(&format!("{broker}from: {{ queue: q, group: g }}\n{http}"), ":3: to.http.url: a password");
    assert!(said.contains("needs these steps"), "{said}");
}

#[test]
fn a_step_hides_no_other_and_advises_only_what_the_format_takes() {
    let config = format!(
        "broker: {{ url: 'mqtt://{0}' }}\nfrom: {{ queue: q, group: g }}\nwhere: item.ok\n\
         to: {{ http: {{ url: 'http://{0}', path: item.id }} }}\n",
        mqtt_test_support::broker::free_address()
    );
    let said = expect(&config, ":3: where: it is about the whole message");
    assert!(said.contains(":4: to.http.path: the format single") && !said.contains("each"), "{said}");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_table_that_would_refuse_every_row_fails() {
    let mut scene = Scene::new("--partitions 1");
    scene.database.ask(
        "CREATE ROLE app LOGIN; GRANT CREATE ON SCHEMA public TO app;
         CREATE TABLE deferred (topic text PRIMARY KEY DEFERRABLE, n integer);
         CREATE TABLE beside (topic text PRIMARY KEY, n integer UNIQUE DEFERRABLE);
         CREATE TABLE computed (topic text, n integer GENERATED ALWAYS AS (1) STORED);
         CREATE TABLE keyless (topic text, n integer); CREATE TABLE bare (topic text, n integer) PARTITION BY RANGE (n);
         CREATE TABLE nested (topic text, n integer) PARTITION BY RANGE (n);
         CREATE TABLE middle PARTITION OF nested DEFAULT PARTITION BY RANGE (n); CREATE UNLOGGED TABLE fleeting PARTITION OF middle DEFAULT;
         CREATE TABLE secured (topic text PRIMARY KEY, n integer); ALTER TABLE secured ENABLE ROW LEVEL SECURITY;
         CREATE POLICY writers ON secured FOR INSERT WITH CHECK (true); GRANT ALL ON ALL TABLES IN SCHEMA public TO app;
         CREATE TABLE appended (topic text PRIMARY KEY, n integer); GRANT INSERT ON appended TO app",
    );
    let of_owner = scene.config("table: others", "name: other");
    scene.url = scene.url.replace("mqtt@", "app:secret@");
    for (keys, words) in [
        ("deferred", ""),
        ("deferred, onConflict: update", "deferred_pkey is deferrable"),
        ("deferred, onConflict: update, conflictKey: [topic]", "deferred_pkey is deferrable"),
        ("beside, onConflict: update", ""),
        ("beside, onConflict: ignore", "beside_n_key is deferrable"),
        ("computed", "generated column"),
        ("keyless, onConflict: update, conflictKey: [topic]", "no unique or exclusion constraint"),
        ("bare", "has no partition"),
        ("nested", "the partition fleeting is unlogged"),
        ("secured", ""),
        ("secured, onConflict: update", "create one FOR SELECT"),
        ("appended, onConflict: update", "permission denied for table appended"),
    ] {
        expect(&scene.config(&format!("table: {keys}, {COLUMNS}"), ""), words);
    }

    for (value, lines, words) in [
        ("item.n", "", "to.postgres.columns.n: `item` and `index` need the key `each`"),
        ("index + 1", "", "need the key `each`"),
        ("item.n", "each: json", ""),
        ("time", "", "`n` has the type integer, and its expression never gives a number"),
        ("levels", "", "never gives a number"),
        ("json", "", ""),
        ("'levels[0]'", "", ""),
        ("'has(json.n) ? json.n : time'", "", ""),
    ] {
        expect(&scene.config(&format!("table: keyless, columns: {{ n: {value} }}"), lines), words);
    }

    // The positions belong to another user, and the table is yet to be created.
    let other = Bridge::start(&of_owner, "");
    other.until_metric("running 1");
    other.stop();
    let fresh = scene.config("table: fresh", "");
    scene.database.ask("GRANT SELECT ON mqtt_bridge_positions TO app");
    expect(&fresh, "permission denied for table mqtt_bridge_positions");
    scene.database.ask("GRANT ALL ON mqtt_bridge_positions TO app");
    expect(&fresh, "");
    scene.database.ask("ALTER TABLE mqtt_bridge_positions ENABLE ROW LEVEL SECURITY");
    expect(&fresh, "row-level security");
    scene.database.ask("ALTER ROLE app SET default_transaction_read_only TO on");
    expect(&fresh, "does not allow writes");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_user_who_may_not_publish_the_status_or_the_inbound_messages_fails() {
    let (mut scene, hub, folder) = (Scene::with((), ""), Scene::with((), ""), tempfile::tempdir().unwrap());
    let (files, address, remote) = (folder.path().display(), scene.address, hub.address);
    let users = [
        ("pages", "topic read $pages/#"),
        ("default", "topic write $bridges/readings.sql"),
        ("status", "topic write $bridges/named"),
        ("most", "topic write $bridges/named\ntopic write hub/+/set"),
        ("all", "topic write $bridges/named/#\ntopic write hub/+/set"),
    ];
    users.iter().for_each(|(user, _)| passwd(&folder.path().join("users"), user, "right-secret", &[]));
    let rules = users.map(|(user, rules)| format!("user {user}\ntopic read plant/#\n{rules}\n"));
    std::fs::write(folder.path().join("acl"), rules.concat()).unwrap();
    scene.listener = format!(
        "listeners: [{{ url: \"mqtt://{address}\" }}]\nauth: {{ password_file: {files}/users, acl_file: {files}/acl }}"
    );
    scene.kill_and_start_broker();
    let (queue, back) = ("from: { queue: readings, group: sql }", "filters: ['+/set'], addPrefix: hub/");
    let outbound = format!("{queue}\nto: {{ mqtt: {{ url: 'mqtt://{remote}', clientId: site }} }}");
    let two_way =
        format!("{queue}\nto: {{ mqtt: {{ url: 'mqtt://{remote}', clientId: site, inbound: {{ {back} }} }} }}");
    let inbound = format!("from: {{ mqtt: {{ url: 'mqtt://{remote}', clientId: site, {back} }} }}");
    let config = |user: &str, sides: &str| {
        format!("name: named\nbroker: {{ url: 'mqtt://{address}', user: {user}, passwordFile: password }}\n{sides}")
    };
    until(|| run("--check", &config("status", &outbound)), |(is_valid, _)| *is_valid);
    for sides in [&outbound, &two_way, &inbound] {
        expect(&config("pages", sides), "may not publish on $bridges/named,");
        expect(&config("default", sides), "may not publish on $bridges/named,");
    }
    for sides in [&two_way, &inbound] {
        expect(&config("status", sides), "may not publish on hub/any/set,");
        assert!(expect(&config("most", sides), "").contains("may not publish on $bridges/named/rejected"));
        assert!(!expect(&config("all", sides), "").contains("warning"));
    }
    expect(&config("nobody", &inbound), "check broker.user and its password");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_check_publishes_nothing_and_passes_a_port_that_is_in_use() {
    let (scene, hub) = (Scene::new("--partitions 1"), Scene::with((), ""));
    scene.database.ask(TABLE);
    let mut watcher = connected(scene.address, &Connect::clean(V5, "watcher")).0;
    ["$bridges/#", "plant/#"].iter().for_each(|filter| assert_eq!(watcher.subscribe(filter, 0), 0));
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    expect(&scene.config(COLUMNS, &format!("metrics: {{ listen: '{}' }}", taken.local_addr().unwrap())), "");
    // No machine has an address that is reserved for documentation.
    expect(&scene.config(COLUMNS, "metrics: { listen: '192.0.2.1:9090' }"), "metrics.listen: cannot listen");
    let from = format!("from: {{ mqtt: {{ url: 'mqtt://{}', clientId: site, filters: [plant/oven] }} }}", hub.address);
    expect(&format!("name: down\nbroker: {{ url: 'mqtt://{}' }}\n{from}", scene.address), "");
    scene.publish([("plant/last", "end")]);
    assert_eq!(watcher.message().payload, b"end");
    assert_eq!(scene.backlog(), "1");
}
