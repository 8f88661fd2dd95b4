//! Health says so when a ready node lets nobody in.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

use mqtt_test_support::broker::{Broker, PATIENCE, free_address};
use mqtt_test_support::client::Client;
use mqtt_test_support::wire::{Connect, V5};
use rcgen::{CertificateParams, KeyPair, date_time_ymd};

use crate::administration::ctl;

fn start(scheme: &str, of_listener: &str, more: &str) -> (Broker, SocketAddr) {
    let (folder, address) = (tempfile::tempdir().unwrap(), free_address());
    ["own", "ca"].into_iter().for_each(|name| certify(folder.path(), name, (2000, 2999)));
    let listener = format!("{{ url: \"{scheme}://{address}\", allow_anonymous: true, {of_listener} }}");
    let broker = Broker::start(folder, &format!("listeners: [{listener}]\n{more}"));
    until_found(&broker, "");
    (broker, address)
}

fn certify(folder: &Path, name: &str, (from, to): (i32, i32)) {
    let (mut params, key) = (CertificateParams::new(["localhost".to_owned()]).unwrap(), KeyPair::generate().unwrap());
    (params.not_before, params.not_after) = (date_time_ymd(from, 1, 1), date_time_ymd(to, 1, 1));
    std::fs::write(folder.join(format!("{name}.crt")), params.self_signed(&key).unwrap().pem()).unwrap();
    std::fs::write(folder.join(format!("{name}.key")), key.serialize_pem()).unwrap();
}

/// Health, the operator's route, the exit status and the metric agree on this severity and kind, and the node stays ready.
#[track_caller]
fn until_found(broker: &Broker, expected: &str) {
    let found = |path: &str, key: &str| {
        let (_, answer) = broker.call(&format!("GET /api/v1/{path}"), "");
        let all = answer[key].as_array().into_iter().flatten();
        all.map(|one| format!("{} {}", one["severity"], one["kind"]).replace('"', "")).collect::<String>()
    };
    broker.until(expected, || found("health", "findings") == expected && found("node", "faults") == expected);
    assert_eq!(ctl(broker, &["status"]).is_err(), expected.starts_with("critical"));
    if let Some((severity, kind)) = expected.split_once(' ') {
        let line = format!("mqtt_broker_fault_severity{{kind=\"{kind}\"}} {}", 1 + u8::from(severity == "critical"));
        assert!(broker.ask_with("GET /metrics", "").contains(&line), "{line}");
    }
    broker.until_ready();
}

/// The clients of a user that have sent their CONNECT and got this reason code.
fn connect(address: SocketAddr, user: Option<&str>, count: usize, reason: u8) -> Vec<Client> {
    let one = |number| {
        let mut client = Client::dial(address, V5);
        let connect = Connect::clean(V5, &format!("{}{number}", user.unwrap_or("nobody")));
        client.send(&Connect { user: user.map(Into::into), password: user.map(Into::into), ..connect }.bytes());
        assert_eq!(client.next().body[1], reason);
        client
    };
    (0..count).map(one).collect()
}

/// Twenty connections that send these bytes and end.
fn knock(address: SocketAddr, bytes: &[u8]) {
    for _ in 0..20 {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        // The broker may reset the connection at any step.
        let _ = stream.write_all(bytes).and_then(|()| stream.shutdown(std::net::Shutdown::Write));
        let _ = stream.read_to_end(&mut Vec::new());
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn invalid_certificates_and_failed_handshakes_are_found() {
    let tls = "tls: { certificates: [{ cert_file: FOLDER/own.crt, key_file: FOLDER/own.key }], client_ca_file: FOLDER/ca.crt }";
    let (broker, address) = start("mqtts", tls, "");
    knock(address, b"");
    for (name, years, expected) in [
        ("own", (2000, 2001), "critical certificate_expired"),
        ("own", (2998, 2999), "critical certificate_not_yet_valid"),
        ("own", (2000, 2999), ""),
        ("ca", (2000, 2001), "warning certificate_expired"),
        ("ca", (2000, 2999), ""),
    ] {
        certify(broker.folder.path(), name, years);
        broker.call("POST /api/v1/reload", "");
        until_found(&broker, expected);
    }
    knock(address, &Connect::clean(V5, "without-tls").bytes());
    until_found(&broker, "critical connections_refused");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_banned_fleet_is_found_but_neither_probes_nor_one_device_in_a_healthy_fleet() {
    let (broker, address) = start("mqtt", "", "");
    knock(address, b"");
    knock(address, b"GET / HTTP/1.1\r\n\r\n");
    until_found(&broker, "");
    assert_eq!(broker.call("POST /api/v1/bans", r#"{"kind": "user", "value": "ann"}"#).0, 200);
    connect(address, Some("ann"), 20, 0x8a);
    until_found(&broker, "critical connections_refused");
    let _fleet = connect(address, None, 5, 0);
    until_found(&broker, "");
    connect(address, Some("ann"), 50, 0x8a);
    until_found(&broker, "");
    // Client ids that come again are not the random ones of one device.
    connect(address, Some("ann"), 50, 0x8a);
    until_found(&broker, "warning connections_refused");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_full_listener_and_a_dead_login_server_are_found_while_old_clients_stay() {
    let (broker, address) = start("mqtt", "connections_max: 5", "");
    let _fleet = connect(address, None, 5, 0);
    knock(address, &Connect::clean(V5, "late").bytes());
    until_found(&broker, "warning connections_refused");

    let (broker, address) =
        start("mqtt", "", &format!("auth: {{ http: {{ url: \"http://{}/login\" }} }}", free_address()));
    let _fleet = connect(address, None, 5, 0);
    connect(address, Some("ann"), 5, 0x88);
    until_found(&broker, "critical connections_refused");
}
