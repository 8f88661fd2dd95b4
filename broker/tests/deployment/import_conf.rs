//! `mqtt-broker ctl import mosquitto-conf`.

use std::fs;
use std::path::Path;

use mqtt_auth::{Acl, Client, Passwords};
use mqtt_test_support::authority::Authority;
use serde_json::{Value, json};

use crate::deployment::imported::{noted, resources, run, secret};
use crate::deployment::old_broker::mosquitto_passwd;

const CONF: &str = "# The plant's broker
persistence true
password_file /passwd
acl_file /acl
max_inflight_messages 20
max_queued_messages 5000 # a day
max_packet_size 268435455
persistent_client_expiration 2w
sys_interval 60

listener 1883
max_connections 500
listener 8883 0.0.0.0
certfile /server.crt
keyfile /server.key
cafile /ca.crt
crlfile /crl
tls_version tlsv1.3
require_certificate true
use_identity_as_username true
listener 9001
protocol websockets
include_dir /conf.d
";

const BRIDGES: &str = "connection The Cloud
address cloud.example.com:8883
remote_username plant
remote_password hunter2 #1
remote_clientid plant-7
bridge_cafile /ca.crt
bridge_certfile /server.crt
bridge_keyfile /server.key
bridge_outgoing_retain false
topic sensors/# out 1 \"\" plant/
topic state/# both 2 \"\" plant/

connection weather
address 2001:db8::1:1883
clientid w
topic # in 0 weather/ public/
topic alarm out
";

const ACL: &str = "user ann\ntopic home/#\npattern write $SYS/broker/connection/%c/state\n";

/// A folder with a copy of Mosquitto's files.
fn machine() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    Authority::new(folder.path(), "ca").sign("server", &["localhost"]);
    mosquitto_passwd(&folder.path().join("passwd"), "ann", "secret", &[]);
    fs::create_dir(folder.path().join("conf.d")).unwrap();
    for (name, text) in [("acl", ACL), ("crl", "a list\n"), ("conf.d/bridges.conf", BRIDGES), ("conf.d/README", "?")] {
        fs::write(folder.path().join(name), text).unwrap();
    }
    folder
}

fn import(folder: &Path, conf: &str) -> (bool, String, String) {
    fs::write(folder.join("m.conf"), conf).unwrap();
    run(folder, "mosquitto-conf m.conf --root . --namespace iot")
}

/// The specs of the resources of a kind, by name.
fn specs(resources: &[Value], kind: &str) -> Value {
    let of_kind = resources.iter().filter(|one| one["kind"] == kind);
    of_kind.map(|one| (one["metadata"]["name"].as_str().unwrap(), one["spec"].clone())).collect()
}

#[test]
#[ignore = "e2e/test processes"]
fn listeners_limits_files_and_bridges_come_along() {
    let folder = machine();
    let (is_done, yaml, notes) = import(folder.path(), CONF);
    assert!(is_done && !yaml.contains("hunter2"), "{notes}");
    let places = [1, 1, 11, 11, 13, 13, 13].map(|line| format!("./conf.d/bridges.conf:{line} ")).concat()
        + "m.conf:2 m.conf:4 m.conf:7";
    assert_eq!(noted(&notes, &yaml).join(" "), places, "{notes}");
    let all = resources(&yaml);
    let tls = json!({
        "secretName": "mqtt-mqtts-8883-tls", "minVersion": "TLSv1.3", "userFrom": "CommonName",
        "clientCA": { "secretName": "mqtt-mqtts-8883-clients" },
    });
    let broker = json!({
        "auth": {
            "passwords": { "secretName": "mqtt-imported-passwords" }, "acls": { "secretName": "mqtt-imported-acls" },
            "clientId": "Any", "deniedWill": "Drop", "disconnectOnDenial": false,
        },
        "config": { "sys_interval_seconds": 60 },
        "limits": { "inFlightMax": 20, "packetBytesMax": 16 << 20 },
        "queues": { "messagesMax": 5000, "overflow": "DropNewest" },
        "sessions": { "absenceSecondsMax": 14 * 86_400 },
        "listeners": [
            { "name": "mqtt-1883", "type": "mqtt", "port": 1883, "allowAnonymous": false, "connectionsMax": 500 },
            { "name": "mqtts-8883", "type": "mqtts", "port": 8883, "allowAnonymous": false, "tls": tls },
            { "name": "ws-9001", "type": "ws", "port": 9001, "allowAnonymous": false },
        ],
    });
    assert_eq!(specs(&all, "MqttBroker"), json!({ "mqtt": broker }));

    let bridges = specs(&all, "MqttBridge");
    let cloud = json!({
        "url": "mqtts://cloud.example.com:8883", "version": "5.0", "clientId": "plant-7", "user": "plant",
        "passwordSecret": { "name": "the-cloud-bridge-remote" }, "caSecret": { "name": "the-cloud-bridge-remote" },
        "certificateSecret": { "name": "the-cloud-bridge-remote-tls" }, "addPrefix": "plant/", "retain": false,
        "inbound": { "filters": ["plant/state/#"], "stripPrefix": "plant/" },
    });
    let url = "mqtt://[2001:db8::1]:1883";
    let weather = json!({
        "url": url, "version": "3.1.1", "clientId": "w", "filters": ["public/#"], "stripPrefix": "public/", "addPrefix": "weather/",
    });
    let ends = bridges.as_object().unwrap().iter().map(|(name, spec)| json!([name, spec["from"], spec["to"]["mqtt"]]));
    let expected = json!([
        ["the-cloud", { "filters": ["sensors/#", "state/#"] }, cloud],
        ["weather", { "mqtt": weather }, null],
        ["weather-2", { "filters": ["alarm"] }, { "url": url, "version": "3.1.1", "clientId": "w-2" }],
    ]);
    assert_eq!(ends.collect::<Value>(), expected);

    let (text, file) = (
        |name: &str, key| secret(&all, &json!(name), key),
        |name| fs::read_to_string(folder.path().join(name)).unwrap(),
    );
    assert_eq!(text("the-cloud-bridge-remote", "password"), "hunter2 #1");
    assert_eq!(text("the-cloud-bridge-remote", "ca.crt"), file("ca.crt"));
    assert_eq!(text("the-cloud-bridge-remote-tls", "tls.crt"), file("server.crt"));
    assert_eq!(text("mqtt-mqtts-8883-tls", "tls.key"), file("server.key"));
    assert_eq!(text("mqtt-mqtts-8883-clients", "ca.crt"), file("ca.crt") + "a list\n");

    let passwords = Passwords::parse(&text("mqtt-imported-passwords", "passwords")).unwrap();
    let acl = Acl::parse(&text("mqtt-imported-acls", "acls")).unwrap();
    let client = |user| Client { user: Some(user), client_id: "edge", granted: None };
    assert!(
        passwords.proofs_of("ann").verify(b"secret")
            && acl.may_publish(client("ann"), "$SYS/broker/connection/edge/state")
    );
    let login = &bridges["the-cloud"]["broker"];
    let (user, password) =
        (login["user"].as_str().unwrap(), secret(&all, &login["passwordSecret"]["name"], "password"));
    assert!(passwords.proofs_of(user).verify(password.as_bytes()));
    let rights = ["sensors/1", "state/1", "$bridges/the-cloud", "home/door"]
        .map(|topic| (acl.may_receive(client(user), topic), acl.may_publish(client(user), topic)));
    assert_eq!(rights, [(true, false), (true, true), (true, true), (false, false)]);
    assert!(acl.may_receive(client("weather-bridge"), "weather/rain"), "it looks for newer retained messages");
    let may_reject = |user, bridge: &str| acl.may_publish(client(user), &format!("$bridges/{bridge}/rejected"));
    assert!(may_reject(user, "the-cloud") && may_reject("weather-bridge", "weather"), "both have an inbound direction");
    assert!(!may_reject("weather-2-bridge", "weather-2") && !may_reject(user, "weather"));

    let (_, saved, saved_notes) =
        import(folder.path(), &format!("\u{feff}{}", CONF.replace(' ', "\t").replace('\n', " \r\n  ")));
    assert_eq!(
        (specs(&resources(&saved), "MqttBroker"), saved_notes),
        (json!({ "mqtt": broker }), notes),
        "as Windows saves it"
    );
}

#[test]
#[ignore = "e2e/test processes"]
fn each_line_that_is_left_out_is_named_and_nobody_gains_a_right() {
    let folder = machine();
    let ann = fs::read_to_string(folder.path().join("passwd")).unwrap();
    fs::write(folder.path().join("mixed"), format!("{ann}bob:hunter2\n{ann}")).unwrap();
    let per_listener =
        "per_listener_settings true;listener 1;allow_anonymous true;listener 2;password_file passwd;acl_file acl";
    let dynamic_security = "plugin mosquitto_dynamic_security.so;plugin_opt_config_file elsewhere.json";
    // The lines, the places of those that are left out, and the broker's `auth` keys and its ports, with `a` where anonymous.
    for (lines, left_out, admitted) in [
        ("log_dest stderr;retain_available true", "", "allowAnonymous 1883a"),
        ("allow_anonymous false;max_qos 1;cafile ca.crt", "", "1883"),
        ("max_connections -1;protocol mqtt;listener 1", "", "1"),
        ("allow_anonymous true;port 1", "", "allowAnonymous 1a"),
        ("acl_file acl", "", "acls passwords 1883"),
        ("password_file mixed", "./mixed:2 ./mixed:3", "noMatch passwords 1883"),
        ("allow_anonymous true;listener 1 127.0.0.1;listener 2;listener 2 ::", "m.conf:4", "allowAnonymous 1a 2a"),
        (
            "allow_anonymous true;password_file passwd;plugin acl.so;plugin_opt_key hunter2;listener 1883",
            "m.conf:3 m.conf:4",
            "acls passwords 1883",
        ),
        (
            "listener 1;mount_point a/;listener 0 /socket;listener 2;psk_hint h;listener 3",
            "m.conf:1 m.conf:2 m.conf:3 m.conf:4 m.conf:5",
            "3",
        ),
        ("listener 1;require_certificate true;capath /certs;listener 2", "m.conf:1 m.conf:2 m.conf:3", "2"),
        (per_listener, "", "acls allowAnonymous passwords 1a 2"),
        (&format!("{per_listener};allow_anonymous true"), "m.conf:2", "acls allowAnonymous passwords 2a"),
        (&format!("listener 1;{dynamic_security}"), "", "acls passwords storedUsers 1"),
        (&format!("listener 1;allow_anonymous true;{dynamic_security}"), "m.conf:2", "acls passwords storedUsers 1"),
        (&format!("listener 1;acl_file acl;{dynamic_security}"), "m.conf:3 m.conf:4", "acls passwords 1"),
        (
            "max_qos 1;topic a;retain_available false;new_key hunter2;listener 1",
            "m.conf:1 m.conf:2 m.conf:3 m.conf:4",
            "1",
        ),
        (
            "connection a;address b;bridge_psk hunter2;topic #",
            "m.conf:1 m.conf:2 m.conf:3 m.conf:4",
            "allowAnonymous 1883a",
        ),
        (
            "connection a;address b c;bridge_insecure true;topic $SYS/#;topic d",
            "m.conf:2 m.conf:3 m.conf:4",
            "allowAnonymous 1883a",
        ),
    ] {
        let (is_done, yaml, notes) = import(folder.path(), &lines.replace(';', "\n"));
        let places: Vec<&str> = notes
            .lines()
            .filter(|note| note.contains("left out: "))
            .filter_map(|note| note.split(": ").next())
            .collect();
        assert_eq!((is_done, places.join(" ").as_str()), (left_out.is_empty(), left_out), "{lines}: {notes}");
        assert!(!notes.contains("hunter2") && !yaml.contains("hunter2"), "{notes}");
        let spec = &specs(&resources(&yaml), "MqttBroker")["mqtt"];
        let keys = spec["auth"].as_object().into_iter().flatten().map(|(key, _)| key.clone());
        let keys = keys.filter(|key| !["clientId", "deniedWill", "disconnectOnDenial"].contains(&key.as_str()));
        let port = |one: &Value| format!("{}{}", one["port"], if one["allowAnonymous"] == true { "a" } else { "" });
        let found: Vec<String> = keys.chain(spec["listeners"].as_array().unwrap().iter().map(port)).collect();
        assert_eq!(found.join(" "), admitted, "{lines}");
    }
    assert!(run(folder.path(), "mosquitto-conf m.conf --allow-partial").0);
}

#[test]
#[ignore = "e2e/test processes"]
fn settings_that_spare_a_metered_link_are_said_to_have_no_effect() {
    let folder = machine();
    for (line, note) in [
        ("start_type automatic", "`start_type` is not needed"),
        ("start_type lazy", "`start_type` has no effect: the bridge stays connected"),
        ("keepalive_interval 600", "`keepalive_interval` has no effect: the bridge pings"),
    ] {
        let (is_done, _, notes) = import(folder.path(), &format!("connection a\naddress b\ntopic c\n{line}"));
        assert!(is_done && notes.contains(note), "{notes}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn the_defaults_that_do_not_come_along_are_named_unless_their_keys_are_written() {
    let (folder, bridge) = (machine(), "connection a\naddress b\ntopic c");
    let notes = import(folder.path(), bridge).2;
    for note in
        ["m.conf: `max_queued_messages` is 1000", ":1: `notifications` is true", ":1: `keepalive_interval` is 60"]
    {
        assert!(notes.contains(&format!("{note} by default, which has no effect")), "{notes}");
    }
    let notes =
        import(folder.path(), &format!("max_queued_messages 9\n{bridge}\nnotifications false\nkeepalive_interval 9")).2;
    assert!(!notes.contains("by default"), "{notes}");
}

#[test]
#[ignore = "e2e/test processes"]
fn the_file_of_a_bridge_has_the_client_id_that_mosquitto_makes_up() {
    let folder = machine();
    fs::write(folder.path().join("m.conf"), "connection Cloud_1\naddress b\ntopic c in").unwrap();
    let (is_done, _, notes) = run(folder.path(), "mosquitto-conf m.conf --out out");
    let bridge: Value =
        serde_yaml::from_slice(&fs::read(folder.path().join("out/bridge-cloud-1.yaml")).unwrap()).unwrap();
    let host = std::process::Command::new("uname").arg("-n").output().unwrap().stdout;
    let id = format!("{}.Cloud_1", String::from_utf8(host).unwrap().trim());
    assert!(is_done && notes.contains(&id), "{notes}");
    assert_eq!(bridge["from"]["mqtt"]["clientId"], id);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_file_that_is_missing_or_wrong_gives_nothing() {
    let folder = machine();
    for (conf, why) in [
        ("acl_file /gone", "m.conf:1: `acl_file`: cannot read ./gone"),
        ("include_dir /gone", "--root"),
        ("acl_file passwd", "line 1: begin a line with"),
        ("certfile ca.crt\nkeyfile server.key", "do not belong together"),
        ("\nallow_anonymous yes", "m.conf:2: `allow_anonymous`: write true or false"),
        ("listener 65536", "write a port"),
        ("listener 0 /socket", "no listener that can be imported"),
        ("connection a\naddress mqtt://b\ntopic c", "HOST:PORT"),
        ("ann:hunter2", "check that the file is a mosquitto.conf"),
        (&"log_type all\n".repeat(10_001), "more than 10000 settings"),
    ] {
        let (is_done, yaml, said) = import(folder.path(), conf);
        assert!(!is_done && yaml.is_empty() && said.contains(why) && !said.contains("hunter2"), "{why}: {said}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_folder_gets_the_bridges_that_the_resources_have() {
    let folder = machine();
    fs::write(folder.path().join("m.conf"), CONF).unwrap();
    let (is_done, _, notes) = run(folder.path(), "mosquitto-conf m.conf --root . --out out");
    let declare = "`mqtt-broker ctl queue declare the-cloud --filter 'sensors/#' --filter 'state/#' --group bridge --config out/broker.yaml`";
    assert!(is_done && notes.contains(declare), "{notes}");
    for command in [
        "`mqtt-broker --config out/broker.yaml`",
        "`mqtt-bridge --config out/bridge-the-cloud.yaml`",
        "`mqtt-bridge --config out/bridge-weather.yaml`",
    ] {
        assert!(notes.contains(command), "no {command} in {notes}");
    }
    let text = |path: &Value| fs::read_to_string(folder.path().join("out").join(path.as_str().unwrap())).unwrap();
    let [broker, cloud, weather] = ["broker.yaml", "bridge-the-cloud.yaml", "bridge-weather.yaml"]
        .map(|name| serde_yaml::from_str::<Value>(&text(&json!(name))).unwrap());
    assert_eq!(
        json!([cloud["name"], cloud["broker"]["url"], cloud["from"], weather["from"]["mqtt"]["filters"]]),
        json!(["the-cloud", "mqtt://127.0.0.1:1883", { "queue": "the-cloud", "group": "bridge" }, ["public/#"]])
    );
    assert_eq!(text(&cloud["to"]["mqtt"]["passwordFile"]), "hunter2 #1");
    assert_eq!(text(&cloud["to"]["mqtt"]["keyFile"]), text(&json!("../server.key")));
    let passwords = Passwords::parse(&text(&broker["auth"]["password_file"])).unwrap();
    assert!(passwords.proofs_of("the-cloud-bridge").verify(text(&cloud["broker"]["passwordFile"]).as_bytes()));
}
