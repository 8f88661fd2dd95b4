//! Nobody has a right that no line gives: not to a topic, not to the topics of a client id, and not to the admin API.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use mqtt_test_support::broker::{Broker, free_address, program};
use mqtt_test_support::client::Client;
use mqtt_test_support::http::Request;
use mqtt_test_support::token::{TokenKey, at, key_set};
use mqtt_test_support::wire::{Connect, V5};
use serde_json::json;

/// Of the password `secret`.
const HASH: &str = "$sha256$prefix$$K7gNU3sdo+OL0wNhqoVWhr3g6s1xYv72ol/pe/Unols=";
const NOT_AUTHORIZED: u8 = 0x87;
const BAD_PASSWORD: u8 = 0x86;
const USERS: &str = "password_file: FOLDER/users";

struct Stage {
    broker: Broker,
    address: SocketAddr,
}

impl Stage {
    fn spawn(auth: &str, acl: &str, more: &str) -> Stage {
        let (folder, address) = (tempfile::tempdir().unwrap(), free_address());
        fs::write(folder.path().join("users"), format!("pump-1:{HASH}\npump-2:{HASH}\n")).unwrap();
        fs::write(folder.path().join("acl"), acl).unwrap();
        let config = format!("auth: {{ {auth} }}\nlisteners: [{{ url: 'mqtt://{address}' }}]\n{more}");
        Stage { broker: Broker::spawn(folder, &config), address }
    }

    fn start(auth: &str, acl: &str) -> Stage {
        let stage = Stage::spawn(auth, acl, "");
        stage.broker.until_ready();
        stage
    }

    /// The log of a broker that does not start.
    fn refusal(auth: &str, acl: &str) -> String {
        let (status, folder) = Stage::spawn(auth, acl, "").broker.wait();
        assert!(!status.success());
        fs::read_to_string(folder.path().join("log")).unwrap()
    }

    /// Replaces the section `auth`, and returns the answer of the reload.
    fn reload(&self, auth: &str) -> String {
        let config = fs::read_to_string(self.broker.path("broker.yaml")).unwrap();
        let auth = auth.replace("FOLDER", self.broker.folder.path().to_str().unwrap());
        fs::write(self.broker.path("next"), format!("auth: {{ {auth} }}\n{}", config.split_once('\n').unwrap().1))
            .unwrap();
        fs::rename(self.broker.path("next"), self.broker.path("broker.yaml")).unwrap();
        self.broker.ask("POST /api/v1/reload")
    }

    /// The code of the CONNACK if that refuses, or else of the SUBACK.
    fn subscribe(&self, (user, password): (&str, &str), client_id: &str, filter: &str) -> u8 {
        let mut client = Client::dial(self.address, V5);
        let connect =
            Connect { user: Some(user.into()), password: Some(password.into()), ..Connect::clean(V5, client_id) };
        client.send(&connect.bytes());
        match client.next().body[1] {
            0 => client.subscribe(filter, 1),
            refusal => refusal,
        }
    }

    fn reads(&self, user: &str, client_id: &str, filter: &str) -> bool {
        self.subscribe((user, "secret"), client_id, filter) == 1
    }

    /// Whether `ctl` succeeds with nothing but the address, in another folder, and what it prints.
    fn ctl(&self, words: &[&str]) -> (bool, String) {
        let mut command = Command::new(program());
        let output = command
            .args(["ctl", "--admin", &self.broker.admin.to_string()])
            .args(words)
            .current_dir("/")
            .output()
            .unwrap();
        (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    }

    fn token_file(&self, folder: &str) -> std::path::PathBuf {
        self.broker.path(folder).join(format!("admin-token-{}", self.broker.admin.port()))
    }

    fn status(&self, token: &str) -> u16 {
        let bearer = if token.is_empty() { String::new() } else { format!("Bearer {}", token.trim()) };
        Request::new("GET /api/v1/sessions").header("authorization", &bearer).send(self.broker.admin).unwrap().status
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn logins_without_rules_are_refused_and_the_named_line_allows_everything() {
    let said = Stage::refusal(USERS, "");
    assert!(said.contains("`auth.no_match: allow`") && said.contains("--no-match allow"), "{said}");

    let stage = Stage::start(&format!("{USERS}, no_match: allow"), "");
    assert!(stage.ctl(&["queue", "declare", "jobs", "--filter", "jobs/#", "--group", "workers"]).0);
    for filter in ["#", "$SYS/#", "$dead/#", "$share/workers/jobs/#"] {
        assert!(stage.reads("pump-1", "a", filter), "{filter}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn no_reload_opens_a_topic_by_leaving_something_out() {
    let stage = Stage::start(&format!("{USERS}, acl_file: FOLDER/acl"), "user pump-1\ntopic home\n");
    let unreadable = "sources: [{ name: a, postgres: { url_file: FOLDER/missing, topics_query: 'SELECT 1' } }]";
    for (auth, words) in [
        (USERS, "auth.no_match: allow"),
        // The password file stays until a restart.
        ("", r#""restart_needed":["#),
        (&format!("{USERS}, {unreadable}"), "missing"),
        (&format!("{USERS}, no_match: allow, acl_file: FOLDER/missing"), "missing"),
    ] {
        let answer = stage.reload(auth);
        assert!(answer.contains(words), "{auth}: {answer}");
        assert_eq!(["pump-1", "pump-2"].map(|user| stage.reads(user, user, "home")), [true, false], "{auth}");
    }
    assert!(stage.reload(&format!("{USERS}, no_match: allow")).contains(" 200 "));
    assert!(stage.reads("pump-2", "pump-2", "home"));
}

#[test]
#[ignore = "e2e/test processes"]
fn sessions_have_owners_while_removed_logins_stay_in_force() {
    let stage = Stage::start(&format!("{USERS}, acl_file: FOLDER/acl"), "pattern readwrite home\n");
    assert!(stage.reload("acl_file: FOLDER/acl").contains("auth.password_file"));
    let login = Connect { user: Some("pump-1".into()), password: Some("secret".into()), ..Connect::kept(V5, "pump") };
    let _owner = mqtt_test_support::client::connected(stage.address, &login);
    assert_eq!(stage.subscribe(("pump-2", "secret"), "pump", "home"), NOT_AUTHORIZED);
}

#[test]
#[ignore = "e2e/test processes"]
fn the_last_user_can_be_deleted_but_an_empty_file_removes_nobody() {
    let auth = format!("{USERS}, no_match: allow");
    let stage = Stage::start(&auth, "");
    let (path, users) = (stage.broker.path("users"), fs::read(stage.broker.path("users")).unwrap());
    fs::write(&path, "").unwrap();
    assert!(stage.reload(&auth).contains("no users any more") && stage.reads("pump-2", "a", "home"));

    fs::write(&path, users).unwrap();
    for user in ["pump-1", "pump-2"] {
        assert!(Command::new(program()).arg("passwd").arg(&path).args(["--delete", user]).status().unwrap().success());
    }
    assert!(stage.reload(&auth).contains(" 200 "));
    assert_eq!(stage.subscribe(("pump-2", "secret"), "a", "home"), BAD_PASSWORD);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_list_allows_by_the_client_id_only_while_its_setting_is_written() {
    let (auth, acl) = (format!("{USERS}, acl_file: FOLDER/acl"), "pattern readwrite devices/%c/#\n");
    for (list, rule) in [(acl, "devices/%c/#"), ("client pump-1\ntopic devices/pump-1/#\n", "client pump-1")] {
        let said = Stage::refusal(&auth, list);
        assert!(said.contains(rule) && said.contains("`auth.client_id: prefix`"), "{said}");
    }
    let stage = Stage::start(&format!("{auth}, client_id: prefix"), acl);
    let readers = || ["pump-1", "pump-2"].map(|user| stage.reads(user, "pump-1", "devices/pump-1/key"));
    assert_eq!(readers(), [true, false]);
    assert!(stage.reload(&auth).contains("allows by the client id"));
    assert_eq!(readers(), [true, false]);

    let stage = Stage::start(&auth, "pattern readwrite all/#\npattern deny all/%c\n");
    fs::write(stage.broker.path("acl"), acl).unwrap();
    assert!(stage.reload(&auth).contains("allows by the client id"));
    assert!(!stage.reads("pump-2", "pump-1", "devices/pump-1/key") && stage.reads("pump-2", "a", "all/b"));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_role_allows_by_the_client_id_only_for_a_tied_user_or_with_the_setting() {
    let stage = Stage::start("stored_users: true", "");
    assert!(stage.ctl(&["role", "set", "pump", "allow all devices/%c/#", "allow subscribe news"]).0);
    for (user, client_id) in [("tied", json!("pump-1")), ("free", json!(null))] {
        let body = json!({ "roles": ["pump"], "password_hash": HASH, "client_id": client_id });
        assert!(stage.broker.call(&format!("PUT /api/v1/stored-users/{user}"), &body.to_string()).0 < 300);
    }
    let logins = [("tied", "pump-1"), ("free", "pump-2")];
    let readers = || logins.map(|(user, client_id)| stage.reads(user, client_id, &format!("devices/{client_id}/key")));
    assert_eq!(readers(), [true, false]);
    assert!(stage.reads("free", "pump-3", "news"));
    stage.broker.until("it says why", || stage.ctl(&["why", "pump-2"]).1.contains("needs auth.client_id"));
    assert!(stage.reload("stored_users: true, client_id: user").contains(" 200 "));
    assert_eq!(readers(), [true, true]);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_token_allows_by_the_client_id_only_if_a_claim_proves_it_or_with_the_setting() {
    let key = TokenKey::new("one");
    let token = key.sign(
        &json!({ "iss": "i", "aud": "a", "sub": "ann", "exp": at(600), "id": "pump-1", "rules": ["read of/%c"] }),
    );
    let issuer = "issuer: i, audience: [a], jwks_file: FOLDER/acl, rules_claim: rules";
    for (auth, codes) in [
        (format!("jwt: [{{ {issuer} }}]"), [BAD_PASSWORD; 2]),
        (format!("jwt: [{{ {issuer}, claims: {{ id: '${{clientid}}' }} }}]"), [1, BAD_PASSWORD]),
        (format!("jwt: [{{ {issuer} }}], client_id: user"), [1, NOT_AUTHORIZED]),
    ] {
        let stage = Stage::start(&auth, &key_set(&[&key]));
        assert_eq!(["pump-1", "pump-2"].map(|id| stage.subscribe(("ann", &token), id, "of/pump-1")), codes, "{auth}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn with_logins_the_admin_api_needs_a_generated_token_which_ctl_finds() {
    for (storage, folder) in [("data_dir: FOLDER/data", "data"), ("", "")] {
        let stage = Stage::spawn(&format!("{USERS}, no_match: allow"), "", storage);
        stage.broker.until_ready();
        let file = stage.token_file(folder);
        let token = fs::read_to_string(&file).unwrap();
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!([stage.status(""), stage.status(&token)], [401, 200]);
        let log = fs::read_to_string(stage.broker.path("log")).unwrap();
        assert!(log.contains(file.to_str().unwrap()) && !log.contains(token.trim()), "{log}");
        assert!(stage.ctl(&["sessions"]).0 && stage.broker.ctl(["sessions"]).output().unwrap().status.success());

        stage.broker.hang_up();
        assert!(stage.broker.ask("POST /api/v1/reload").contains(" 200 "));
        assert_eq!(stage.status(&token), 200);
        fs::remove_file(&file).unwrap();
        stage.broker.until("the token is replaced", || stage.status(&token) == 401);
        assert!(stage.ctl(&["sessions"]).0);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_broker_that_cannot_write_its_token_serves_clients_and_keeps_its_api_closed() {
    let (folder, address) = (tempfile::tempdir().unwrap(), free_address());
    let variables = [
        ("MQTT_BROKER_USER", "ann"),
        ("MQTT_BROKER_PASSWORD", "secret"),
        ("MQTT_BROKER_STORAGE_URL", "memory:"),
        ("MQTT_BROKER_DEFAULT_DATA_DIR", "/dev/null/data"),
    ];
    let broker =
        Broker::start_with_variables(folder, &format!("listeners: [{{ url: 'mqtt://{address}' }}]"), &variables);
    let stage = Stage { broker, address };
    assert!(stage.reads("ann", "a", "#"));
    assert_eq!(stage.status(""), 401);
    assert!(fs::read_to_string(stage.broker.path("log")).unwrap().contains("set admin.token_file"));
}

#[test]
#[ignore = "e2e/test processes"]
fn ctl_sends_no_other_file_that_a_server_names() {
    let folder = tempfile::tempdir().unwrap();
    let secret = folder.path().join("secret");
    fs::write(&secret, "private").unwrap();
    let listener = std::net::TcpListener::bind(free_address()).unwrap();
    let address = listener.local_addr().unwrap();
    let link = folder.path().join(format!("admin-token-{}", address.port()));
    std::os::unix::fs::symlink(&secret, &link).unwrap();
    for named in [secret, link].map(|path| path.display().to_string()) {
        let answer = |(status, body): (&str, &str)| {
            let stream = listener.accept().unwrap().0;
            let (head, _) = mqtt_test_support::http::read_request(&stream).unwrap();
            mqtt_test_support::http::respond(stream, status, body);
            head.join("\n")
        };
        std::thread::scope(|scope| {
            let server = scope.spawn(|| [("200 OK", &*named), ("401 Unauthorized", "{}")].map(answer).concat());
            let output =
                Command::new(program()).args(["ctl", "--admin", &address.to_string(), "sessions"]).output().unwrap();
            let requests = server.join().unwrap();
            assert!(
                !output.status.success() && requests.contains("/api/v1/") && !requests.contains("private"),
                "{requests}"
            );
        });
    }
}
