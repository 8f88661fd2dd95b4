//! The commands that the imports print, typed into a shell.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use mqtt_test_support::broker::free_address;
use serde_json::{Value, json};

use crate::deployment::old_broker::Mosquitto;
use crate::deployment::shell::Shell;

/// What the notes and errors have between backticks, as the source writes it, and a script that uses it. Those without one have their
/// arguments in the note, and are run as they are printed.
const MENTIONS: [(&str, &str); 14] = [
    ("mqtt-broker --config {file}", ""),
    ("mqtt-broker ctl {words} --config {file}", ""),
    ("mqtt-bridge --config {}", ""),
    ("mqtt-broker ctl {words}", "mqtt-broker ctl user import 'old broker/users.json'"),
    // It needs Kubernetes, and stands for `--admin`.
    ("kubectl port-forward", ""),
    ("ctl status", "mqtt-broker ctl status"),
    ("ctl ban", "mqtt-broker ctl ban --client-id thief --yes"),
    ("ctl queue declare", "mqtt-broker ctl queue declare jobs --filter jobs/+"),
    ("ctl user import", "mqtt-broker ctl user import emqx.csv"),
    ("ctl import emqx", "mqtt-broker ctl import emqx emqx.csv --as-password-file"),
    (
        "ctl import --retained",
        "unset MQTT_PASSWORD; mqtt-broker ctl import --retained mqtt://$HUB --filter none --wait 1",
    ),
    (
        "mqtt-broker passwd FILE --end-previous",
        "mqtt-broker passwd FILE --generate ann; mqtt-broker passwd FILE --generate ann --keep-previous 1h
         mqtt-broker passwd FILE --end-previous; mqtt-broker ctl user import FILE",
    ),
    (
        "openssl pkey",
        "openssl genpkey -algorithm ed25519 -aes128 -pass pass:secret | openssl pkey -passin pass:secret | grep 'BEGIN PRIVATE KEY'",
    ),
    ("openssl rehash", "mkdir empty; openssl rehash empty"),
];

fn commands_in(text: &str) -> impl Iterator<Item = &str> {
    let is_command = |quoted: &&str| {
        ["ctl ", "mqtt-broker ", "mqtt-bridge ", "kubectl ", "openssl "]
            .iter()
            .any(|program| quoted.starts_with(program))
    };
    text.split('`').filter(is_command)
}

fn mentions_below(path: &Path) -> BTreeSet<String> {
    if path.is_dir() {
        return fs::read_dir(path).unwrap().flat_map(|entry| mentions_below(&entry.unwrap().path())).collect();
    }
    let source = fs::read_to_string(path).unwrap();
    let code = source.lines().filter(|line| !line.trim_start().starts_with("//"));
    code.flat_map(commands_in).map(str::to_owned).collect()
}

#[test]
fn every_command_that_an_import_can_print_is_tested_here() {
    let printed = mentions_below(&Path::new(env!("CARGO_MANIFEST_DIR")).join("crates/import/src"));
    assert_eq!(printed, BTreeSet::from(MENTIONS.map(|(mention, _)| mention.to_owned())));
}

#[test]
#[ignore = "e2e/test processes"]
fn the_printed_commands_bring_users_and_bridges_up() {
    let (mut shell, site) = (Shell::new(), free_address().port());
    shell.run("mkdir -p 'old broker/etc' hub; echo site-7 > 'old broker/etc/hostname'; printf 'user_id,password\\nbob,secret' > emqx.csv");
    // The hub knows the site only by the client id that Mosquitto has used.
    fs::write(shell.path("hub/acl"), "topic read #\ntopic write orders/#\npattern write sites/%c/#").unwrap();
    let hub = Mosquitto::start(&shell.path("hub"), &format!("acl_file {}", shell.path("hub/acl").display()));
    let rule = |kind: &str| json!({ "acltype": kind, "topic": "#", "allow": true });
    let role = json!({ "rolename": "all", "acls": (["publishClientSend", "publishClientReceive", "subscribePattern"].map(rule)) });
    let salted = shell.run("mosquitto_passwd -b -c passwd pump secret; cat passwd");
    let [.., salt, hash] = Vec::from_iter(salted.trim().split('$'))[..] else { panic!("{salted}") };
    let pump = json!({ "username": "pump", "password": hash, "salt": salt, "iterations": 101, "roles": [{ "rolename": "all" }] });
    fs::write(shell.path("old broker/users.json"), json!({ "clients": [pump], "roles": [role] }).to_string()).unwrap();
    let conf = format!(
        "listener {site} 127.0.0.1\nplugin mosquitto_dynamic_security.so\nplugin_opt_config_file /users.json\n\
         connection up\naddress {0}\ntopic it's/# out 1 \"\" sites/site-7.up/\nconnection down\naddress {0}\ntopic orders/# in 1",
        hub.address
    );
    fs::write(shell.path("old broker/m.conf"), conf).unwrap();
    let notes =
        shell.run("mqtt-broker ctl import mosquitto-conf 'old broker/m.conf' --root 'old broker' --out 'new broker'");

    // Other tests may run meanwhile.
    let (file, admin) = ("new broker/broker.yaml", free_address().to_string());
    let mut config: Value = serde_yaml::from_str(&shell.read(file)).unwrap();
    assert_eq!(std::mem::replace(&mut config["admin"]["listen"], json!(admin)), "127.0.0.1:2883");
    fs::write(shell.path(file), config.to_string()).unwrap();

    // With MQTT 3.1.1, only a message that is there before the bridge subscribes is retained at the site.
    shell.until(&format!("mosquitto_pub -p {} -q 1 -t orders/1 -m down -r", hub.address.port()));
    let mut done = BTreeSet::new();
    for command in commands_in(&notes).filter(|command| done.insert(*command)) {
        if command.starts_with("mqtt-broker ctl ") {
            shell.until(&format!("unset MQTT_ADMIN_TOKEN; {command}"));
        } else {
            shell.start(&format!("-u MQTT_ADMIN_TOKEN -u MQTT_PASSWORD {command}"));
        }
    }
    assert_eq!(done.len(), 5, "{notes}");
    let (at_site, at_hub) = (format!("-p {site} -u pump -P secret -q 1"), format!("-p {} -q 1", hub.address.port()));
    shell.until(&format!("mosquitto_pub {at_site} -t \"it's/on\" -m up -r"));
    assert_eq!(
        shell.until(&format!("mosquitto_sub {at_hub} -t 'sites/#' -v -C 1 -W 2")),
        "sites/site-7.up/it's/on up\n"
    );
    assert_eq!(shell.until(&format!("mosquitto_sub {at_site} -t 'orders/#' -C 1 -W 2")), "down\n");

    shell.fails(&format!("unset MQTT_ADMIN_TOKEN; mqtt-broker ctl user list --admin {admin}"), "needs the token");
    for (_, script) in MENTIONS {
        shell.until(&format!(
            "unset MQTT_ADMIN_TOKEN; export MQTT_BROKER_CONFIG='{file}' HUB={}; {script}",
            hub.address
        ));
    }
}
