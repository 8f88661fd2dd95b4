//! A broker that `ctl import … --out` has configured asks the unchanged back end, and allows no more than the original.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::fs::PermissionsExt as _;
use std::sync::{Arc, Mutex};

use aws_lc_rs::{hmac, pbkdf2};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use mqtt_test_support::broker::{Broker, free_address, passwd};
use mqtt_test_support::client::{Client, dial};
use mqtt_test_support::http::{read_request, respond};
use mqtt_test_support::token::encode;
use mqtt_test_support::wire::{Connect, PUBACK, V3, V5};
use serde_json::{Value, json};

use crate::access::transports::{DEVICE_IP, Device};
use crate::deployment::imported::{folder_with, resources, run};

const ONE_LISTENER: &str = "listeners { tcp.default.bind = \"127.0.0.1:PORT\", ws.default.enable = false }\n";
const GO_AUTH_FILES: &str =
    "auth_plugin go-auth.so\nauth_opt_backends files\nauth_opt_files_password_path users\nauth_opt_files_acl_path acl";

struct Moved {
    broker: Broker,
    address: SocketAddr,
    notes: String,
}

impl Moved {
    /// Imports the files, in which `PORT` stands for the listener's, removes them, and starts a broker in another directory.
    fn start(command: &str, files: &[(&str, &str)]) -> Moved {
        let (address, new) = (free_address(), tempfile::tempdir().unwrap());
        let old =
            folder_with(files.iter().map(|(name, text)| (*name, text.replace("PORT", &address.port().to_string()))));
        let out = new.path().join("out");
        let (is_done, printed, notes) = run(old.path(), &format!("{command} --out {}", out.display()));
        assert!(is_done && printed.is_empty(), "{notes}");
        let yaml = run(old.path(), command).1;
        assert_eq!(resources(&yaml).last().unwrap()["kind"], "MqttBroker");
        drop(old);
        for file in fs::read_dir(&out).unwrap().flatten() {
            assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        }
        let config = fs::read_to_string(out.join("broker.yaml")).unwrap();
        assert!(![&config, &yaml, &notes].iter().any(|text| text.contains("hunter2")), "{config}");
        // The test chooses the address of the admin API.
        let mut config: serde_yaml::Mapping = serde_yaml::from_str(&config).unwrap();
        config.remove("admin");
        Moved { broker: Broker::start(new, &serde_yaml::to_string(&config).unwrap()), address, notes }
    }

    fn login(&self, user: &str, password: &str) -> Option<Client> {
        let [name, password] = [user, password].map(|text| (!text.is_empty()).then(|| text.as_bytes().to_vec()));
        let mut client =
            dial(self.address, &Connect { user: name, password, ..Connect::clean(V5, &format!("id-{user}")) });
        (client.next().body[1] == 0).then_some(client)
    }
}

fn may_publish<const N: usize>(client: &mut Client, topics: [&str; N]) -> [bool; N] {
    topics.map(|topic| {
        let id = client.publish(1, topic, topic);
        client.answered(PUBACK, id) < 0x80
    })
}

fn may_subscribe<const N: usize>(client: &mut Client, filters: [&str; N]) -> [bool; N] {
    filters.map(|filter| client.subscribe(filter, 0) < 0x80)
}

/// PBKDF2 of the password `secret` with 101 iterations, in Base64.
fn key_of_secret(salt: &str) -> String {
    let mut key = [0; 64];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, 101.try_into().unwrap(), salt.as_bytes(), b"secret", &mut key);
    STANDARD.encode(key)
}

/// A line of go-auth's password file.
fn go_auth_user(name: &str) -> String {
    format!("{name}:PBKDF2$sha512$101${}${}\n", STANDARD.encode("salt"), key_of_secret("salt"))
}

/// A server that answers by the head and the body of a request, and the requests so far.
fn back_end(answer: fn(&str) -> (&'static str, Value)) -> (SocketAddr, Arc<Mutex<Vec<String>>>) {
    let (address, requests) = (free_address(), Arc::new(Mutex::new(Vec::new())));
    let (listener, seen) = (TcpListener::bind(address).unwrap(), requests.clone());
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let Some((head, body)) = read_request(&stream) else { continue };
            let request = format!("{}\n{}", head.join("\n"), String::from_utf8(body).unwrap());
            let (status, body) = answer(&request);
            seen.lock().unwrap().push(request);
            respond(stream, &format!("{status} X\r\ncontent-type: application/json"), body.to_string());
        }
    });
    (address, requests)
}

#[test]
#[ignore = "e2e/test processes"]
fn the_server_of_an_emqx_gets_its_own_requests() {
    let (web, requests) = back_end(|request| {
        let result = match request {
            _ if request.contains("\"pw\":\"right\"") || request.contains("t=open") => "allow",
            _ if request.contains("t=own") => "ignore",
            _ => "deny",
        };
        ("200", json!({ "result": result }))
    });
    let conf = ONE_LISTENER.to_owned()
        + r#"authentication = [{
          mechanism = password_based, backend = http, url = "", headers { X-Key = hunter2 }
          body { clientId = "${clientid}", pw = "${password}", apiKey = hunter2, on { level = 1 } }
        }]
        authorization.no_match = deny"#;
    let saved = r#"authorization { no_match = allow, sources = [
        { type = http, method = get, url = "http://WEB/acl/${action}", body { t = "${topic}", was = "${password}" } }
        { type = file, path = "${EMQX_ETC_DIR}/acl.conf" }
    ] }"#;
    let acl = r#"{deny, all, {publish, [{qos, 1}]}, ["own/ann/key"]}.
        {allow, {'or', [{user, "bob"}, {'and', [{client, {re, "^id-\\w+$"}}, {ipaddr, "127.0.0.1/8"}]}]}, all, ["own/${username}/#", "shut"]}."#;
    let files = [
        ("etc/emqx.conf", conf.as_str()),
        ("etc/acl.conf", acl),
        ("data/configs/cluster.hocon", &saved.replace("WEB", &web.to_string())),
        ("env", &format!("EMQX_AUTHENTICATION__1__URL=http://{web}/login")),
    ];
    let moved = Moved::start("emqx-conf etc/emqx.conf --env-file env", &files);
    assert!(moved.login("ann", "wrong").is_none() && moved.login("", "").is_none());
    let mut ann = moved.login("ann", "right").unwrap();
    assert_eq!(
        may_publish(&mut ann, ["open", "shut", "own/ann/a", "own/ann/key", "own/bob/a"]),
        [true, false, true, false, false]
    );
    assert_eq!(may_subscribe(&mut ann, ["own/ann/+", "own/#"]), [true, false]);
    let requests = requests.lock().unwrap();
    assert!(requests[0].starts_with("POST /login ") && requests[0].contains("\nx-key: hunter2\n"), "{requests:?}");
    let body: Value = requests[0].lines().last().unwrap().parse().unwrap();
    assert_eq!(body, json!({ "clientId": "id-ann", "pw": "wrong", "apiKey": "hunter2", "on": { "level": 1 } }));
    assert!(
        requests.iter().any(|request| request.starts_with("GET /acl/publish?t=open&was=%24%7Bpassword%7D ")),
        "{requests:?}"
    );
}

#[test]
#[ignore = "e2e/test processes"]
fn built_in_users_and_tokens_keep_their_rights() {
    let conf = ONE_LISTENER.to_owned()
        + r#"authentication = [
          { mechanism = password_based, backend = built_in_database, bootstrap_file = "/opt/emqx/etc/users.csv" }
          { mechanism = jwt, algorithm = hmac-based, secret = hunter2, verify_claims { site = "a" } }
        ]"#;
    let users = "user_id,password,is_superuser\nroot,hunter2,true\n";
    let moved = Moved::start(
        "emqx-conf emqx.conf",
        &[("emqx.conf", &conf), ("users.csv", users), ("acl.conf", "{deny, all}.")],
    );
    let token = |site: &str| {
        let claims = json!({ "site": site, "acl": { "pub": ["a/${username}"] } });
        let signed = format!("{}.{}", encode(r#"{"alg":"HS256"}"#), encode(claims.to_string()));
        format!("{signed}.{}", encode(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, b"hunter2"), signed.as_bytes())))
    };
    assert!(moved.login("ann", &token("b")).is_none() && moved.login("root", &token("a")).is_none());
    assert_eq!(may_publish(&mut moved.login("ann", &token("a")).unwrap(), ["a/ann", "b"]), [true, false]);
    assert_eq!(may_subscribe(&mut moved.login("root", "hunter2").unwrap(), ["#", "$SYS/none"]), [true, true]);
}

#[test]
#[ignore = "e2e/test processes"]
fn an_emqx_without_authenticators_believes_user_names() {
    let acl = r##"{allow, {user, "ann"}, all, ["a/#"]}. {deny, all, all, ["a/#", {eq, "#"}]}."##;
    let moved = Moved::start("emqx-conf emqx.conf", &[("emqx.conf", ONE_LISTENER), ("acl.conf", acl)]);
    assert_eq!(may_publish(&mut moved.login("ann", "any").unwrap(), ["a/1", "b"]), [true, true]);
    assert_eq!(may_subscribe(&mut moved.login("", "").unwrap(), ["a/1", "#", "b/#"]), [false, false, true]);
}

#[test]
#[ignore = "e2e/test processes"]
fn topics_that_reach_a_source_that_is_left_out_are_denied() {
    let conf = ONE_LISTENER.to_owned() + "authorization { no_match = allow, sources = [{ type = mysql }] }";
    let moved = Moved::start("emqx-conf emqx.conf --allow-partial", &[("emqx.conf", &conf)]);
    assert_eq!(may_publish(&mut moved.login("", "").unwrap(), ["a"]), [false]);
}

#[test]
#[ignore = "e2e/test processes"]
fn any_back_end_of_go_auth_may_allow() {
    let (web, requests) = back_end(|request| {
        let is_root = request.starts_with("POST /super ") && request.ends_with("username=root");
        let is_allowed =
            is_root || request.contains("password=web") || request.contains("topic=web") && request.contains("acc=2");
        (if is_allowed { "200" } else { "403" }, json!({}))
    });
    let mut key = [0; 64];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, 10.try_into().unwrap(), b"salt", b"file", &mut key);
    let options = format!(
        "backends files, http;files_password_path /auth/users;files_acl_path /auth/acl;hasher_salt_encoding utf-8;log_level debug;\
         http_host 127.0.0.1;http_port {};http_params_mode form;http_getuser_uri /user;http_superuser_uri /super;http_aclcheck_uri /acl",
        web.port()
    );
    let files = [
        ("m.conf", "listener PORT 127.0.0.1\nallow_anonymous true\ninclude_dir /in/the/container/conf.d"),
        ("conf.d/auth.conf", &format!("auth_plugin /go-auth.so;{options}").replace(';', "\nauth_opt_")),
        ("users", &format!("ann:PBKDF2$sha512$10$salt${}", STANDARD.encode(key))),
        ("acl", "topic write all/%u\nuser ann\ntopic read home/#\nuser bob\ntopic #\npattern deny home/safe"),
    ];
    let moved = Moved::start("mosquitto-conf m.conf", &files);
    assert!(
        moved.login("", "").is_none() && moved.login("ann", "wrong").is_none() && moved.login("ann", "web").is_some()
    );
    let mut bob = moved.login("bob", "web").unwrap();
    assert_eq!(may_publish(&mut bob, ["all/bob", "web", "home/door"]), [true, true, false]);
    assert_eq!(may_publish(&mut moved.login("+", "web").unwrap(), ["web"]), [false]);
    let mut ann = moved.login("ann", "file").unwrap();
    assert_eq!(may_subscribe(&mut ann, ["web", "home/safe", "home/#"]), [false, false, true]);
    assert_eq!(may_publish(&mut moved.login("root", "web").unwrap(), ["home/safe", "home/door"]), [true, true]);
    ann.gets("home/door");
    assert!(
        requests
            .lock()
            .unwrap()
            .iter()
            .any(|request| request.ends_with("acc=2&clientid=id-bob&topic=web&username=bob"))
    );
}

#[test]
#[ignore = "e2e/test processes"]
fn the_file_plugins_of_mosquitto_are_its_files() {
    let folder = tempfile::tempdir().unwrap();
    passwd(&folder.path().join("users"), "ann", "secret", &[]);
    let conf = "global_plugin /lib/mosquitto_password_file.so\nplugin_opt_password_file users\nplugin /lib/mosquitto_persist_sqlite.so\n\
        plugin_load rules /lib/mosquitto_acl_file.so\nplugin_opt_acl_file acl\nlistener PORT 127.0.0.1\nplugin_use rules\nmax_queued_messages 9";
    let users = fs::read_to_string(folder.path().join("users")).unwrap();
    let moved =
        Moved::start("mosquitto-conf m.conf", &[("m.conf", conf), ("users", &users), ("acl", "pattern home/%u")]);
    assert!(moved.login("ann", "wrong").is_none() && moved.login("", "").is_none());
    assert_eq!(may_publish(&mut moved.login("ann", "secret").unwrap(), ["home/ann", "home/bob"]), [true, false]);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_browser_does_not_get_the_rights_of_its_web_server() {
    let conf = "listeners { ws.default.bind = \"127.0.0.1:PORT\", tcp.default.enable = false }";
    let acl = format!("{{allow, {{ipaddr, \"{DEVICE_IP}\"}}, all, [\"#\"]}}. {{deny, all}}.");
    let moved = Moved::start("emqx-conf emqx.conf", &[("emqx.conf", conf), ("acl.conf", &acl)]);
    let code_for_every_topic = |headers: &str| {
        let mut device = Device::dial(&moved.broker, "ws", moved.address);
        assert_eq!(device.connect(headers, &Connect::clean(V3, "browser")), 0);
        device.ask(&[0x82, 6, 0, 1, 0, 1, b'#', 0], 5)[4]
    };
    assert_eq!(["X-Forwarded-For: 203.0.113.9\r\n", ""].map(code_for_every_topic), [0x80, 0]);
}

#[test]
#[ignore = "e2e/test processes"]
fn an_anonymous_local_listener_keeps_every_topic_beside_one_with_rules() {
    let (folder, local) = (tempfile::tempdir().unwrap(), free_address());
    passwd(&folder.path().join("users"), "ann", "secret", &[]);
    let users = fs::read_to_string(folder.path().join("users")).unwrap();
    for (guards, users) in [("password_file users\nacl_file acl", users), (GO_AUTH_FILES, go_auth_user("ann"))] {
        let conf = format!(
            "per_listener_settings true\nlistener {} 127.0.0.1\nallow_anonymous true\nlistener PORT 127.0.0.1\n{guards}",
            local.port()
        );
        let files = [("m.conf", conf.as_str()), ("users", &users), ("acl", "user ann\ntopic readwrite home/#")];
        let mut moved = Moved::start("mosquitto-conf m.conf", &files);
        assert!(moved.login("", "").is_none());
        assert_eq!(may_publish(&mut moved.login("ann", "secret").unwrap(), ["home/a", "plant/a"]), [true, false]);
        moved.address = local;
        let mut service = moved.login("", "").unwrap();
        assert_eq!(may_publish(&mut service, ["home/a", "plant/a"]), [true, true]);
        assert_eq!(may_subscribe(&mut service, ["#", "$share/g/a"]), [true, true]);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn the_users_of_dynamic_security_come_along_with_the_command_of_the_note() {
    let folder = tempfile::tempdir().unwrap();
    passwd(&folder.path().join("users"), "bob", "secret", &[]);
    let users = fs::read_to_string(folder.path().join("users")).unwrap();
    let ann = json!({
        "username": "ann", "password": key_of_secret("twelve bytes"), "salt": STANDARD.encode("twelve bytes"), "iterations": 101,
        "roles": [{ "rolename": "home" }],
    });
    let role =
        json!({ "rolename": "home", "acls": [{ "acltype": "publishClientSend", "topic": "home/#", "allow": true }] });
    let file = folder.path().join("dynamic-security.json");
    fs::write(&file, json!({ "clients": [ann], "roles": [role], "groups": [] }).to_string()).unwrap();
    let conf = format!(
        "listener PORT 127.0.0.1\nallow_anonymous true\npassword_file users\nplugin /lib/mosquitto_dynamic_security.so\n\
         plugin_opt_config_file {}",
        file.display()
    );
    let moved = Moved::start("mosquitto-conf m.conf", &[("m.conf", &conf), ("users", &users)]);
    let command = moved.notes.split_once("`mqtt-broker ctl ").unwrap().1.split_once(" --config").unwrap().0;
    assert!(moved.login("ann", "secret").is_none() && moved.login("", "").is_none());
    assert!(moved.broker.ctl(command.split(' ')).output().unwrap().status.success(), "{command}");
    assert_eq!(may_publish(&mut moved.login("ann", "secret").unwrap(), ["home/a", "plant/a"]), [true, false]);
    assert_eq!(may_publish(&mut moved.login("bob", "secret").unwrap(), ["home/a"]), [false]);
}

#[test]
#[ignore = "e2e/test processes"]
fn only_those_join_a_group_whom_the_files_of_go_auth_allow_it() {
    let conf = format!("listener PORT 127.0.0.1\n{GO_AUTH_FILES}");
    let users = ["worker", "dashboard", "deaf", "admin"];
    let acl = "user worker\ntopic subscribe $share/workers/jobs/+\ntopic read jobs/+\nuser dashboard\ntopic read jobs/+\n\
               user deaf\ntopic read $share/workers/jobs/+\nuser admin\ntopic readwrite #";
    let files = [("m.conf", conf.as_str()), ("users", &users.map(go_auth_user).concat()), ("acl", acl)];
    let moved = Moved::start("mosquitto-conf m.conf", &files);
    let filters = ["$share/workers/jobs/+", "$share/others/jobs/+", "jobs/+"];
    assert_eq!(
        users.map(|user| may_subscribe(&mut moved.login(user, "secret").unwrap(), filters)),
        [[true, false, true], [false, false, true], [false, false, false], [true, true, true]]
    );
}
