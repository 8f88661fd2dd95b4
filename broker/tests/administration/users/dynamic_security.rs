//! The protocol and the file of dynamic security, beside Debian's Mosquitto with the real plugin.

mod random_roles;

use std::fs;
use std::net::TcpStream;
use std::process::{Command, Stdio};

use mqtt_test_support::mosquitto::{end, mosquitto};
use mqtt_test_support::process::KilledOnDrop;

use super::*;

const TOPIC: &str = "$CONTROL/dynamic-security/v1";
const RESPONSES: &str = "$CONTROL/dynamic-security/v1/response";
/// Whoever may subscribe to `b/+` receives the last one.
const TOPICS: [&str; 5] = ["a/1", "a/hidden", "a/secret", "c/1", "b/1"];
/// For `mosquitto_ctrl dynsec`.
const SET_UP: &str = "createRole wide; createRole wide; createRole narrow; createRole feed; addRoleACL feed publishClientSend # allow
    addRoleACL wide publishClientSend a/# allow; addRoleACL wide publishClientSend a/# deny; addRoleACL wide publishClientSend a/secret deny 5
    addRoleACL wide subscribePattern a/# allow 3; addRoleACL wide subscribeLiteral a/+ deny 1; addRoleACL wide subscribeLiteral b/+ allow
    addRoleACL wide publishClientReceive a/hidden deny; addRoleACL none subscribePattern a allow; addRoleACL narrow publishClientSend a/1 deny
    createClient pump -p first; createClient pump -p first; setClientPassword pump secret; setClientPassword none secret
    addClientRole admin feed; addClientRole pump wide 2; addClientRole pump narrow 1; addClientRole pump none
    getClient pump; getClient none; getRole wide; listClients; listRoles 2 1; getDefaultACLAccess";

/// Starts Mosquitto in the broker's folder, with the file that `mosquitto_ctrl` makes for a new installation.
fn start_mosquitto(broker: &Broker) -> (KilledOnDrop, SocketAddr) {
    let (address, file) = (free_address(), broker.path("security.json"));
    assert!(end(mosquitto("ctrl", broker, address, "dynsec init FOLDER/security.json admin secret")).0);
    let plugin = format!("/usr/lib/{}-linux-gnu/mosquitto_dynamic_security.so", std::env::consts::ARCH);
    let (port, file) = (address.port(), file.display());
    let config = format!(
        "user root\nset_tcp_nodelay true\nlistener {port} 127.0.0.1\nplugin {plugin}\nplugin_opt_config_file {file}\n"
    );
    fs::write(broker.path("mosquitto.conf"), config).unwrap();
    let process =
        Command::new("/usr/sbin/mosquitto").arg("-c").arg(broker.path("mosquitto.conf")).stderr(Stdio::null()).spawn();
    let process = KilledOnDrop(process.expect("mosquitto is installed"));
    broker.until("Mosquitto listens", || TcpStream::connect(address).is_ok());
    (process, address)
}

/// Each of these commands with what it prints.
fn ctrl(broker: &Broker, address: SocketAddr, commands: &str) -> Vec<String> {
    let one = |words: &str| {
        // Older versions ask for the password at a terminal, and send the default access under a key that the plugin ignores.
        let direct = match words.split_whitespace().collect::<Vec<_>>()[..] {
            [command @ "createClient", name, "-p", password] => {
                Some(json!({ "command": command, "username": name, "password": password }))
            }
            [command @ "setDefaultACLAccess", kind, access] => {
                Some(json!({ "command": command, "acls": [{ "acltype": kind, "allow": access == "allow" }] }))
            }
            _ => None,
        };
        if let Some(command) = direct {
            return ask(&mut administrator(address), &json!({ "commands": [command] }).to_string()).to_string();
        }
        format!("{words}: {}", end(mosquitto("ctrl", broker, address, &format!("-u admin -P secret dynsec {words}"))).1)
    };
    commands.split([';', '\n']).map(one).collect()
}

fn administrator(address: SocketAddr) -> Client {
    let mut client = connected(address, &login("", "admin", "secret"));
    assert_eq!(client.subscribe(RESPONSES, 0), 0);
    client
}

fn ask(client: &mut Client, payload: &str) -> Value {
    client.publish(0, TOPIC, payload);
    serde_json::from_slice::<Value>(&client.message().payload).unwrap()["responses"].take()
}

/// What the user `pump` may publish, subscribe to and receive; nothing if it cannot log in.
fn rights(address: SocketAddr) -> Vec<String> {
    if !admits(address, "pump", "secret") {
        return Vec::new();
    }
    let (mut pump, mut feed) = (connected(address, &login("", "pump", "secret")), administrator(address));
    let mut rights = vec!["login".to_owned()];
    rights.extend(TOPICS.iter().filter(|topic| may_publish(&mut pump, topic)).map(|topic| format!("publish {topic}")));
    let filters = ["a/#", "a/+", "b/+", "b/1", "c/1", "#"];
    rights.extend(
        filters.iter().filter(|filter| pump.subscribe(filter, 1) == 1).map(|filter| format!("subscribe {filter}")),
    );
    assert!(TOPICS.iter().all(|topic| may_publish(&mut feed, topic)));
    while rights.contains(&"subscribe b/+".to_owned()) && !rights.contains(&"receive b/1".to_owned()) {
        rights.push(format!("receive {}", pump.message().topic));
    }
    pump.nothing();
    rights
}

#[test]
#[ignore = "e2e/test processes"]
fn commands_have_the_same_responses_and_give_the_same_rights_as_in_mosquitto() {
    let cluster = start_three();
    let broker = &cluster.brokers[0];
    let (_mosquitto, theirs) = start_mosquitto(broker);
    run(broker, "role delete device").unwrap();
    run(broker, "user import FOLDER/security.json").unwrap();
    for (commands, count) in [
        (SET_UP, 8),
        ("removeClientRole pump narrow; removeClientRole pump none; addClientRole pump narrow 9; getClient pump", 7),
        ("removeRoleACL wide publishClientReceive a/hidden; removeRoleACL wide publishClientReceive a/hidden", 8),
        ("setDefaultACLAccess publishClientSend allow; getDefaultACLAccess; listRoles; listRoles 2 1", 10),
        (
            "addRoleACL wide publishClientReceive b/1 allow; setDefaultACLAccess publishClientReceive deny; getDefaultACLAccess",
            7,
        ),
        (
            "setDefaultACLAccess publishClientSend deny; setDefaultACLAccess publishClientReceive allow; getDefaultACLAccess",
            8,
        ),
        (
            "addRoleACL feed subscribePattern $share/+/jobs/# allow; addRoleACL feed subscribePattern $share/# deny 1; getRole feed",
            8,
        ),
        ("disableClient pump; getClient pump", 0),
        ("enableClient pump; setClientId pump only; getClient pump", 0),
        (
            "setClientId pump; deleteRole wide; deleteRole wide; createRole wide; addRoleACL wide publishClientSend # allow; getClient pump",
            1,
        ),
        ("deleteClient pump; deleteClient pump; listClients", 0),
    ] {
        for (ours, theirs) in
            ctrl(broker, cluster.addresses[1], commands).into_iter().zip(ctrl(broker, theirs, commands))
        {
            assert_eq!(ours, theirs);
        }
        let ours = rights(cluster.addresses[2]);
        assert_eq!((&ours, ours.len()), (&rights(theirs), count), "{commands}");
    }
    let acls = json!([{ "acltype": "subscribePattern", "topic": "x" }, { "acltype": "subscribePattern", "topic": "y", "priority": 2 }]);
    let commands = json!({ "commands": [
        { "command": "createRole", "rolename": "own", "textname": "Own", "correlationData": "1" },
        { "command": "modifyRole", "rolename": "own", "acls": acls },
        { "command": "CREATECLIENT", "username": "valve", "clientId": "v", "roles": [{ "rolename": "wide" }, { "rolename": "own" }] },
        { "command": "modifyClient", "username": "valve", "textdescription": "ü" },
        { "command": "createClient", "username": "x", "roles": [{ "rolename": "none" }], "correlationData": "2" },
        { "command": "listClients", "verbose": true, "offset": 1 }, { "command": "getRole", "rolename": "own" },
        { "command": "listGroups" }, { "command": "getAnonymousGroup" },
        { "command": "createClient", "username": "early", "roles": [{ "rolename": "late" }] }, { "command": "createRole", "rolename": "late" },
        { "command": "createClient", "username": "early" }, { "command": "createClient", "username": "early" },
        { "command": "addClientRole", "username": "early", "rolename": "late" }, { "command": "getClient", "username": "early" },
        { "command": "deleteClient", "username": "early" }, { "command": "deleteClient", "username": "early" },
        { "command": "getClient" }, { "command": "other" }, {}, 7,
    ] });
    for payload in [&commands.to_string(), "{", "{}"] {
        assert_eq!(ask(&mut administrator(cluster.addresses[0]), payload), ask(&mut administrator(theirs), payload));
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn an_imported_file_gives_the_same_rights_with_groups_and_other_default_access() {
    let (broker, ours) = start(tempfile::tempdir().unwrap(), ON);
    let (_mosquitto, theirs) = start_mosquitto(&broker);
    for (commands, count) in [
        (SET_UP, 8),
        ("removeClientRole pump wide; createGroup g; addGroupRole g wide 9; addGroupClient g pump", 7),
        (
            "setDefaultACLAccess publishClientSend allow; setDefaultACLAccess publishClientReceive deny; addRoleACL wide publishClientReceive b/1 allow",
            7,
        ),
        ("disableClient pump", 0),
    ] {
        ctrl(&broker, theirs, commands);
        run(&broker, "user import FOLDER/security.json --replace").unwrap();
        assert_eq!((rights(ours), rights(ours).len()), (rights(theirs), count), "{commands}");
    }
    let later = "deleteClient pump; createClient pump -p secret; addClientRole pump wide";
    assert_eq!(ctrl(&broker, ours, later), ctrl(&broker, theirs, later));
    assert_eq!((rights(ours), rights(ours).len()), (rights(theirs), 8), "a later client has the default access too");
    let usual = r#"{"clients": [{"username": "a"}], "defaultACLAccess": {"publishClientReceive": true}}"#;
    fs::write(broker.path("in"), usual).unwrap();
    let said = run(&broker, "user import FOLDER/in").unwrap_err();
    assert!(said.contains("0 users created") && said.contains("another default access"), "{said}");
    run(&broker, "role delete @default").unwrap();
    let file = r#"{"clients": [
        {"username": "a", "roles": [{"rolename": "device"}]},
        {"username": "b", "roles": [{"rolename": "wide"}]}], "roles": [
        {"rolename": "device"},
        {"rolename": "wide", "allowwildcardsubs": false}], "defaultACLAccess": {"publishClientReceive": true}}"#;
    fs::write(broker.path("in"), file).unwrap();
    let said = run(&broker, "user import FOLDER/in").unwrap_err();
    for words in [
        "0 users created",
        "in:2: the user has",
        "in:3: the user has",
        "in:4: role \"device\": it exists",
        "in:5: role \"wide\": allowwild",
    ] {
        assert!(said.contains(words), "{said}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn commands_need_a_rule_for_their_topic_and_reach_no_subscriber_or_log() {
    let cluster = start_three();
    let (broker, address) = (&cluster.brokers[0], cluster.addresses[0]);
    for (name, rule) in [("admin", "allow all $CONTROL/#"), ("wide", "allow all #")] {
        ctl(broker, &["role", "set", name, rule]).unwrap();
        run(broker, &format!("user create {name} --role {name} --password-hash {HASH}")).unwrap();
    }
    let create = |name: &str| {
        json!({ "commands": [{ "command": "createClient", "username": name, "password": "hunter2" }] }).to_string()
    };
    let mut watcher = connected(cluster.addresses[1], &login("watcher", "admin", "secret"));
    watcher.subscribe("$CONTROL/#", 1);
    for connect in [login("", "wide", "secret"), Connect::clean(V5, "anonymous")] {
        let mut client = connected(address, &connect);
        let id = client.publish(1, TOPIC, &create("denied"));
        assert_eq!([client.answered(0x40, id), client.subscribe(RESPONSES, 0)], [NOT_AUTHORIZED; 2]);
    }
    let kept = Connect { user: Some("admin".into()), password: Some("secret".into()), ..Connect::kept(V5, "back-end") };
    let mut back_end = connected(address, &kept);
    assert!(!may_publish(&mut back_end, RESPONSES));
    for (flags, name) in [(0x03, "retained"), (0x04, "once")] {
        back_end.publishes(flags, TOPIC, &[], &create(name));
        assert!(admits(cluster.addresses[2], name, "hunter2"), "the acknowledgement follows the change");
        watcher.gets(r#"{"responses":[{"command":"createClient"}]}"#);
    }
    watcher.subscribe(TOPIC, 1);
    watcher.nothing();
    for (command, words) in [
        (json!({ "command": "createGroup", "groupname": "g" }), "Groups are not supported"),
        (
            json!({ "command": "createClient", "username": "g", "groups": [{ "groupname": "g" }] }),
            "Groups are not supported",
        ),
        (
            json!({ "command": "setDefaultACLAccess", "acls": [{ "acltype": "unsubscribe", "allow": false }] }),
            "always unsubscribe",
        ),
        (json!({ "command": "deleteRole", "rolename": "@default" }), "setDefaultACLAccess"),
        (json!({ "command": "createRole", "rolename": "r", "allowwildcardsubs": false }), "allowwildcardsubs"),
        (
            json!({ "command": "addRoleACL", "rolename": "wide", "acltype": "unsubscribePattern", "topic": "#" }),
            "nsubscrib",
        ),
    ] {
        let responses = ask(&mut watcher, &json!({ "commands": [command] }).to_string());
        assert!(responses[0]["error"].as_str().is_some_and(|error| error.contains(words)), "{responses}");
    }
    assert!(
        ask(&mut watcher, &json!({ "commands": vec![0; 10_001] }).to_string()).to_string().contains("at most 10000")
    );
    assert_eq!(names(&broker.call("GET /api/v1/stored-users", "").1), ["admin", "once", "retained", "wide"]);
    until_logged(broker, &[r#"["once"]"#, "user admin", "back-end"]);
    assert!(cluster.brokers.iter().all(|broker| !log(broker).contains("hunter2")));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_rule_of_the_file_allows_commands_and_a_placeholder_or_the_default_does_not() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("users"), format!("admin:{HASH}\nann:{HASH}\n")).unwrap();
    fs::write(folder.path().join("acl"), format!("pattern readwrite %c/#\nuser admin\ntopic write {TOPIC}\n")).unwrap();
    let (_broker, address) = start(
        folder,
        "auth: { stored_users: true, password_file: FOLDER/users, acl_file: FOLDER/acl, no_match: allow, client_id: user }",
    );
    for (client_id, user, is_allowed) in [("a", "admin", true), ("b", "ann", false), ("$CONTROL", "ann", false)] {
        assert_eq!(
            may_publish(&mut connected(address, &login(client_id, user, "secret")), TOPIC),
            is_allowed,
            "{client_id}"
        );
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn the_default_role_is_asked_last_for_connected_clients_and_the_role_of_an_earlier_import_is_not() {
    let cluster = start_three();
    let broker = &cluster.brokers[0];
    ctl(broker, &["role", "set", "default-access", "allow all #"]).unwrap();
    let password = run(broker, "user create pump --role device").unwrap();
    let mut pump = connected(cluster.addresses[1], &login("pump", "pump", &password));
    let mut allowed = || ["news", "of/pump/orders"].map(|topic| may_publish(&mut pump, topic));
    assert_eq!(allowed(), [false, false]);
    ctl(broker, &["role", "set", "@default", "allow publish #"]).unwrap();
    assert_eq!(allowed(), [true, false]);
    run(broker, "role delete @default").unwrap();
    assert_eq!(allowed(), [false, false]);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_batch_holds_up_the_later_commands_of_its_client_and_of_no_other() {
    let (broker, address) = start(tempfile::tempdir().unwrap(), ON);
    ctl(&broker, &["role", "set", "admin", "allow all $CONTROL/#"]).unwrap();
    run(&broker, &format!("user create admin --role admin --password-hash {HASH}")).unwrap();
    let (mut enrols, mut revokes) = (connected(address, &login("enrols", "admin", "secret")), administrator(address));
    let create =
        |number| json!({ "command": "createClient", "username": format!("pump-{number}"), "password": "secret" });
    let disable = |name: &str| json!({ "commands": [{ "command": "disableClient", "username": name }] }).to_string();
    enrols.publish(0, TOPIC, &json!({ "commands": Vec::from_iter((0..2_000).map(create)) }).to_string());
    enrols.publish(0, TOPIC, &disable("pump-1999"));
    until_logged(&broker, &[r#""pump-0""#]);
    assert_eq!(ask(&mut revokes, &disable("pump-0")), json!([{ "command": "disableClient" }]));
    for count in [2_000, 1] {
        let responses = String::from_utf8(revokes.message().payload.to_vec()).unwrap();
        assert!(responses.matches(r#""command""#).count() == count && !responses.contains("error"), "{responses}");
    }
    assert_eq!(["pump-0", "pump-1", "pump-1999"].map(|name| admits(address, name, "secret")), [false, true, false]);
}
