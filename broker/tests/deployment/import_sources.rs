//! What `ctl import emqx-conf` and go-auth's options become, and what closes when something is left out. No broker is started.

use std::fs;
use std::path::Path;
use std::process::Command;

use mqtt_test_support::authority::Authority;
use mqtt_test_support::broker::program;
use serde_json::{Value, json};

use crate::deployment::imported::{folder_with, resources, run};

const LOGIN: &str = r#"{ mechanism = password_based, backend = http, url = "http://127.0.0.1:1/" }"#;
const CERTIFIED: &str = "listeners.ssl.default.ssl_options { certfile = s.crt, keyfile = s.key, cacertfile = ca.crt, verify = verify_peer }";

/// Whether the import is whole, its notes, and the configuration. Panics unless the broker and the schema accept the results.
fn import(folder: &Path, command: &str) -> (bool, String, Value) {
    let (is_whole, _, notes) = run(folder, &format!("{command} --out out"));
    assert!(notes.contains("wrote out/broker.yaml") && !notes.contains("hunter2"), "{notes}");
    let file = folder.join("out/broker.yaml");
    let checked = Command::new(program()).args(["--check-config", "--config"]).arg(&file).output().unwrap();
    assert!(checked.status.success(), "{notes}{}", String::from_utf8_lossy(&checked.stderr));
    resources(&run(folder, command).1);
    (is_whole, notes, serde_yaml::from_str(&fs::read_to_string(file).unwrap()).unwrap())
}

/// The ports, with `a` where anonymous, the names of the sources, and `no_match`.
fn outline(config: &Value) -> String {
    let port = |one: &Value| {
        let port = one["url"].as_str().unwrap().rsplit(':').next().unwrap().trim_end_matches("/mqtt");
        format!("{port}{}", if one["allow_anonymous"] == true { "a" } else { "" })
    };
    let sources = config["auth"]["sources"].as_array().into_iter().flatten().map(|source| &source["name"]);
    let words = sources.chain([&config["auth"]["no_match"]]).filter_map(|word| word.as_str().map(str::to_owned));
    config["listeners"].as_array().unwrap().iter().map(port).chain(words).collect::<Vec<_>>().join(" ")
}

#[test]
#[ignore = "e2e/test processes"]
fn whatever_is_left_out_of_an_emqx_is_named_and_closes() {
    let folder = folder_with([
        ("acl.conf", "{allow, all, all, [\"${clientid}\"]}."),
        ("u.csv", "user_id,password\na:b,hunter2"),
    ]);
    Authority::new(folder.path(), "ca").sign("s", &["localhost"]);
    // The settings, what is left out, and the outline.
    for (conf, left_out, expected) in [
        ("node.cookie = hunter2, log.console.level = info, mqtt.retain_available = true", "", "1883a 8083a acl allow"),
        ("authentication = [{ backend = ldap, enable = false }, LOGIN]", "", "1883 8083 logins-1 acl allow"),
        (
            "authentication = [{ backend = mysql, password = hunter2 }, LOGIN]",
            "authentication.2",
            "1883 8083 acl allow",
        ),
        ("authentication = [LOGIN], authentication.1.precondition = a", "authentication.1", "1883 8083 acl allow"),
        ("authentication = [{ backend = built_in_database }]", "--built-in-users", "1883 8083 acl allow"),
        (
            "authentication = [{ backend = built_in_database, bootstrap_file = u.csv }, LOGIN]",
            "u.csv:2",
            "1883 8083 logins-1 acl allow",
        ),
        ("authentication = { mechanism = jwt, secret = \"${KEY:-hunter2}\" }", "secret", "1883 8083 acl allow"),
        ("authentication = LOGIN, authentication.1.method = get", "write it with brackets", "1883 8083 acl allow"),
        ("authorization { sources.type = file, sources.1.path = a }", "write it with brackets", "1883a 8083a deny"),
        ("authentification = [LOGIN]", "authentification", "1883 8083 deny"),
        (
            "authorization.sources = [{ type = file }, { type = redis }, { type = file }]",
            "sources.3",
            "1883a 8083a topics-1 deny",
        ),
        ("authorization.sources = [{ type = built_in_database }]", "--built-in-rules", "1883a 8083a deny"),
        (
            "authorization.sources = [{ type = file, path = \"data/authz/acl.conf\" }]",
            "not found; copy it to authz/acl.conf,",
            "1883a 8083a deny",
        ),
        ("authorization.nomatch = deny", "nomatch", "1883a 8083a deny"),
        ("mqtt.peer_cert_as_clientid = cn", "acl.conf:1", "1883a 8083a allow"),
        ("listeners.tcp.default.mountpoint = \"a/\"", "mountpoint", "8083a acl allow"),
        ("listeners.tcp.default.access_rules = [\"deny all\"]", "access_rules", "8083a acl allow"),
        ("listeners.tcp.default.zone = z, zones.z.mqtt.use_username_as_clientid = true", "zone", "8083a acl allow"),
        ("authentication = [LOGIN], listeners.ws.default.enable_authn = false", "", "8083a 1883 logins-1 acl allow"),
        (
            "authentication = [LOGIN], listeners.ws.default.authentication = [LOGIN { method = get }]",
            "differ",
            "8083 logins-1 acl allow",
        ),
        (
            "CERTIFIED, authentication = [LOGIN], mqtt.peer_cert_as_username = cn",
            "ssl.default",
            "1883 8083 logins-1 acl allow",
        ),
        ("CERTIFIED { enable_crl_check = true }", "revocation", "1883a 8083a acl allow"),
        ("exhook.servers = [{ name = a }]", "exhook", "1883 8083 deny"),
        ("allow_anonymous = false", "EMQX 4", "1883 8083 deny"),
        ("include \"gone.conf\"", "gone.conf", "1883 8083 deny"),
        ("rule_engine.rules.a.sql = hunter2", "rules.a", "1883a 8083a acl allow"),
        ("banned.bootstrap_file = a.csv", "banned", "1883a 8083a acl allow"),
        ("mqtt.of_a_later_release = 1", "of_a_later_release", "1883a 8083a acl allow"),
        ("authentication = [LOGIN], authentication.1.body.a = \"${KEY}\"", "template", "1883 8083 acl allow"),
        ("queueing.length = 500, mqtt.max_qos_allowed = 1, delayed.enable = true", "", "1883a 8083a acl allow"),
        ("listeners.tcp.default.messages_rate = \"9/s\", allow_anonymous = false", "", "1883a 8083a acl allow"),
        (
            "connectors.http.a.url = hunter2, rule_engine.rules.a.sql = \"select * from 'a'\"",
            "",
            "1883a 8083a acl allow",
        ),
    ] {
        fs::write(folder.path().join("emqx.conf"), conf.replace("LOGIN", LOGIN).replace("CERTIFIED", CERTIFIED))
            .unwrap();
        let (is_whole, notes, config) = import(folder.path(), "emqx-conf emqx.conf");
        assert_eq!((is_whole, outline(&config).as_str()), (left_out.is_empty(), expected), "{conf}: {notes}");
        assert!(
            is_whole || notes.lines().any(|note| note.contains("left out") && note.contains(left_out)),
            "{conf}: {notes}"
        );
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_denial_that_cannot_be_expressed_denies_more() {
    let acl = r#"{allow, {listener, "a"}, all, ["a"]}. {deny, {user, {re, "^(?!b)"}}, publish, ["b"]}. {deny, {user, "c"}, all, ["${x}"]}."#;
    let folder = folder_with([("data/configs/cluster.hocon", ""), ("etc/acl.conf", acl)]);
    let (is_whole, _, config) = import(folder.path(), "emqx-conf data/configs/cluster.hocon");
    let rules = json!([{ "permission": "deny", "action": "publish", "topics": ["b"] }, { "permission": "deny", "action": "all", "username": "c" }]);
    assert_eq!((is_whole, &config["auth"]["sources"][0]["rules"]), (false, &rules));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_resource_and_a_compose_file_give_what_their_settings_give() {
    let conf = CERTIFIED.to_owned()
        + r#" { versions = [tlsv1.3], fail_if_no_peer_cert = true }
        listeners.ssl.default { max_conn_rate = "50/10s", proxy_protocol = true }
        mqtt { max_packet_size = 2MB, shared_subscription_strategy = hash_clientid }
        authentication = [{
          backend = postgresql, username = "a@b", password = hunter2, database = d
          password_hash_algorithm { name = sha, salt_position = suffix }
          query = """SELECT password_hash, salt FROM u WHERE n = "${username}" """
        }, { mechanism = jwt, algorithm = public-key, public_key = s.crt }, { mechanism = jwt, use_jwks = true, endpoint = "http://127.0.0.1:1/" }]"#;
    let name = "EMQX_AUTHENTICATION__1__SERVER";
    let pod = json!({ "spec": { "env": [{ "name": name, "value": "127.0.0.1:1" }] } });
    let service = json!({ "image": "emqx/emqx:5.8", "volumes": ["./my.conf:/opt/emqx/etc/emqx.conf:ro"], "environment": { name: "127.0.0.1:${P:-1}" } });
    let folder = folder_with([
        ("my.conf", format!("\u{feff}{}", conf.replace('\n', "\r\n"))),
        ("env", format!("{name}=127.0.0.1:1")),
        (
            "resource.yaml",
            json!({ "kind": "EMQX", "spec": { "config": { "data": conf }, "coreTemplate": pod } }).to_string(),
        ),
        ("compose.yaml", json!({ "services": { "broker": service } }).to_string()),
    ]);
    Authority::new(folder.path(), "ca").sign("s", &["localhost"]);
    let (is_whole, notes, config) = import(folder.path(), "emqx-conf my.conf --env-file env");
    assert!(is_whole, "{notes}");
    let out = folder.path().canonicalize().unwrap().join("out");
    let postgres = json!({
        "url": "postgres://a%40b@127.0.0.1:1/d?sslmode=disable", "password_file": out.join("logins-1-password"), "format": "emqx",
        "login_query": "SELECT password_hash, salt FROM u WHERE n = ${username}", "password_hash": { "algorithm": "sha1", "salt_position": "suffix" },
    });
    assert_eq!(config["auth"]["sources"][0]["postgres"], postgres);
    let (listener, tls) = (&config["listeners"][0], &config["listeners"][0]["tls"]);
    assert_eq!(
        json!([
            listener["connections_per_second"],
            tls["min_version"],
            tls["client_certificates"],
            config["limits"]["packet_bytes_max"]
        ]),
        json!([5, "1.3", "required", 2 << 20])
    );
    assert_eq!(
        fs::read(tls["client_ca_file"].as_str().unwrap()).unwrap(),
        fs::read(folder.path().join("ca.crt")).unwrap()
    );
    for file in ["resource.yaml", "compose.yaml"] {
        assert_eq!(import(folder.path(), &format!("emqx-conf {file}")).2, config, "{file}");
    }
    fs::write(out.join("broker.yaml"), "my own").unwrap();
    assert!(run(folder.path(), "emqx-conf compose.yaml --out out").2.contains("no import has written"));
}

#[test]
#[ignore = "e2e/test processes"]
fn the_defaults_of_emqx_count_as_if_they_were_written() {
    let defaults = r#"mqtt { max_packet_size = 1MB, max_inflight = 32, max_topic_alias = 65535, idle_timeout = 15s }
        sys_topics.sys_event_messages { client_connected = true, client_disconnected = true }
        listeners.ws.default.websocket.proxy_address_header = x-forwarded-for"#;
    let silent = "sys_topics.sys_event_messages { client_connected = false, client_disconnected = false }";
    let folder = folder_with([("empty.conf", ""), ("defaults.conf", defaults), ("silent.conf", silent)]);
    let [mut empty, defaults, silent] =
        ["empty", "defaults", "silent"].map(|name| import(folder.path(), &format!("emqx-conf {name}.conf")).2);
    // Configured listeners come first.
    empty["listeners"].as_array_mut().unwrap().reverse();
    assert_eq!(empty, defaults);
    assert_eq!(json!([empty["presence"]["emqx_events"], silent["presence"]]), json!([true, null]));
}

#[test]
#[ignore = "e2e/test processes"]
fn the_defaults_of_emqx_that_do_not_come_along_are_named() {
    let written =
        "mqtt { mqueue_store_qos0 = false, session_expiry_interval = 1d, max_mqueue_len = 9 }, delayed.enable = false";
    let folder = folder_with([("empty.conf", ""), ("written.conf", written)]);
    let [empty, written] = ["empty", "written"].map(|name| import(folder.path(), &format!("emqx-conf {name}.conf")).1);
    for key in ["mqtt.mqueue_store_qos0", "mqtt.session_expiry_interval", "mqtt.max_mqueue_len", "delayed"] {
        assert!(empty.lines().any(|note| note.contains(key) && note.contains("by default")), "{key}: {empty}");
    }
    assert!(!written.contains("by default"), "{written}");
}

#[test]
#[ignore = "e2e/test processes"]
fn the_options_of_a_plugin_of_go_auth_are_left_out_with_it() {
    let conf = "listener 1\nauth_plugin go-auth.so;backends plugin;plugin_path a.so;own_url hunter2;jwt_secret hunter2;log_level info";
    let notes = import(folder_with([("m.conf", conf.replace(';', "\nauth_opt_"))]).path(), "mosquitto-conf m.conf").1;
    for note in ["own_url` is left out", "jwt_secret` is left out", "log_level` is not needed"] {
        assert!(notes.contains(note), "{notes}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn an_unknown_variable_is_ignored_as_in_emqx() {
    let variables = "EMQX_AUTHORIZATION__LEGACY__ON=1\nEMQX_MQTT__MAX_SIZE=1\nEMQX_LISTENER__TCP__EXTERNAL=1";
    let folder = folder_with([("emqx.conf", ""), ("env", variables)]);
    let (is_whole, notes, config) = import(folder.path(), "emqx-conf emqx.conf --env-file env");
    assert_eq!((is_whole, notes.matches("is ignored").count()), (true, 3), "{notes}");
    assert_eq!(outline(&config), "1883a 8083a acl allow");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_listener_believes_the_proxies_on_which_rights_depend() {
    let private = json!(["10.0.0.0/8", "127.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "::1", "fc00::/7"]);
    let allowing = r#"{allow, {ipaddrs, ["10.1.0.0/16", "0.0.0.0/0"]}, all, ["a"]}."#;
    for (conf, acl, expected) in [
        ("", "{allow, all}.", Some(Value::Null)),
        ("", allowing, Some(json!(["10.1.0.0/16"]))),
        ("", r#"{deny, {ipaddr, "192.0.2.7"}, all, ["a"]}."#, Some(private.clone())),
        ("authentication = [LOGIN { body.ip = \"${peerhost}\" }]", "{allow, all}.", Some(private)),
        ("listeners.ws.default.proxy_protocol = true", allowing, Some(Value::Null)),
        ("listeners.ws.default.websocket.proxy_address_header = x-real-ip", "{allow, all}.", Some(Value::Null)),
        ("listeners.ws.default.websocket.proxy_address_header = x-real-ip", allowing, None),
    ] {
        let folder = folder_with([("emqx.conf", conf.replace("LOGIN", LOGIN).as_str()), ("acl.conf", acl)]);
        let (is_whole, notes, config) = import(folder.path(), "emqx-conf emqx.conf");
        let web = config["listeners"].as_array().unwrap().iter().find(|one| one["url"].to_string().contains("ws:"));
        assert_eq!(
            (is_whole, web.map(|web| web["trusted_proxies"].clone())),
            (expected.is_some(), expected),
            "{conf} {acl}: {notes}"
        );
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_rule_that_only_forwards_names_its_bridge() {
    let rule = |from: &str, actions: &str| {
        format!("rule_engine.rules.r {{ sql = \"\"\"SELECT a FROM {from} \"\"\", actions = [{actions}] }}")
    };
    for (conf, named) in [
        (
            rule(r#""a/#", "b" WHERE c = 'hunter2'"#, r#""pgsql:x""#),
            r#"to.postgres replaces it. Write an MqttBridge with from.filters ["a/#", "b"]"#,
        ),
        (
            rule(r#""a""#, r#""mqtt:x", "webhook:y", { function = console }"#),
            "to.mqtt and one with to.http replaces it",
        ),
        (rule(r#""$events/client_connected""#, r#""http:x""#), r#"["$SYS/brokers/+/clients/+/connected"]"#),
        (rule(r#""$bridges/mqtt:x""#, "{ function = republish }"), "from.mqtt replaces it"),
        (rule(r#""a""#, "{ function = republish }"), "there is no rule engine"),
        ("bridges.mqtt.x { password = hunter2, egress.local.topic = a }".to_owned(), "to.mqtt replaces it"),
    ] {
        let folder = folder_with([("emqx.conf", &conf)]);
        let (is_whole, notes, _) = import(folder.path(), "emqx-conf emqx.conf");
        assert!(!is_whole && notes.contains(named), "{conf}: {notes}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn whatever_is_left_out_of_go_auth_closes() {
    let folder = folder_with([("users", "")]);
    let postgres = "+pg_port 1;+pg_user u;+pg_password hunter2;+pg_dbname d;+pg_userquery select h from u where n = $1";
    let tokens =
        "+backends jwt;+jwt_mode remote;+jwt_host 127.0.0.1;+jwt_port 1;+jwt_getuser_uri /u;+jwt_aclcheck_uri /a";
    // The lines after the plugin's, in which `+` stands for `auth_opt_`, whether all come along, and the outline.
    for (lines, is_expected_whole, expected) in [
        ("+backends postgres;PG", true, "1 wildcards-in-names postgres every-topic"),
        ("+backends postgres;PG;+pg_register user;auth_plugin_deny_special_chars false", true, "1 postgres"),
        (
            "+backends postgres;PG;+pg_aclquery select t from a where n = $1 and rw >= $2",
            true,
            "1 wildcards-in-names postgres",
        ),
        ("+backends files;+files_password_path users", true, "1 wildcards-in-names passwords every-topic"),
        (
            "+backends files, redis;+files_password_path users;+redis_password hunter2",
            false,
            "1 wildcards-in-names passwords",
        ),
        (tokens, true, "1 wildcards-in-names jwt"),
        (
            &format!("{tokens};+jwt_host_whitelist a;+jwt_body_style json;+superusers a"),
            true,
            "1 wildcards-in-names jwt",
        ),
        (&format!("{tokens};+jwt_parse_token true"), false, "1 wildcards-in-names"),
        ("+backends files, postgres;PG;+check_prefix true;+prefixes a, b", false, "1"),
        ("+backends postgres;PG;plugin other.so", false, "1 deny"),
        ("+backends postgres;PG;listener 2;password_file users", false, "1 wildcards-in-names postgres every-topic"),
    ] {
        let conf = format!("per_listener_settings true;listener 1;allow_anonymous true;auth_plugin go-auth.so;{lines}");
        fs::write(
            folder.path().join("m.conf"),
            conf.replace("PG", postgres).replace(';', "\n").replace('+', "auth_opt_"),
        )
        .unwrap();
        let (is_whole, notes, config) = import(folder.path(), "mosquitto-conf m.conf");
        assert_eq!((is_whole, outline(&config).as_str()), (is_expected_whole, expected), "{lines}: {notes}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn an_empty_folder_of_this_machine_does_not_hide_the_included_files() {
    let main = "listener 1\nallow_anonymous true\ninclude_dir etc/conf.d";
    let folder = folder_with([
        ("etc/conf.d/README", ""),
        ("copy/config/m.conf", main),
        ("copy/conf.d/a.conf", "allow_anonymous false"),
    ]);
    assert_eq!(outline(&import(folder.path(), "mosquitto-conf copy/config/m.conf").2), "1 allow");
}

#[test]
#[ignore = "e2e/test processes"]
fn more_rules_than_a_broker_takes_give_nothing() {
    for (rules, flags, why) in
        [(10_001, "", "more than 10000 rules"), (9_000, "", "bytes that"), (9_000, " --out out", "larger than")]
    {
        let folder = folder_with([("emqx.conf", String::new()), ("acl.conf", "{allow, all}.".repeat(rules))]);
        let (is_done, yaml, said) = run(folder.path(), &format!("emqx-conf emqx.conf{flags}"));
        assert!(!is_done && yaml.is_empty() && said.contains(why), "{said}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_query_of_go_auth_is_said_to_decide_about_whole_filters() {
    let options = "backends postgres;pg_port 1;pg_user u;pg_dbname d;pg_userquery select 1;pg_aclquery select t from a";
    let conf = format!("listener 1\nauth_plugin go-auth.so;{options}").replace(';', "\nauth_opt_");
    let notes = import(folder_with([("m.conf", conf)]).path(), "mosquitto-conf m.conf").1;
    assert!(
        notes.contains("`auth_opt_pg_aclquery` is asked whether a client may read a filter when it subscribes"),
        "{notes}"
    );
}
