//! The addresses of clients behind HTTP proxies, and the manual's examples for HAProxy and nginx.

use std::net::{SocketAddr, TcpStream};
use std::process::Command;

use mqtt_test_support::process::Process;
use serde_json::json;

use crate::access::broker::{Broker, free_address};
use crate::access::transports::{DEVICE_IP, Device, certified_folder};
use crate::access::wire::{Connect, V3};

const MANUAL: &str = include_str!("../../../docs/src/operating/proxies.md");

const FORWARDED: &str = "X-Forwarded-For: 198.51.100.1, 192.0.2.7, 10.0.0.2\r\n";

/// The IP address with which the admin API lists a client.
fn listed_ip(broker: &Broker, client_id: &str) -> String {
    let mut address = None;
    broker.until("the client is listed", || {
        let (_, page) = broker.call("GET /api/v1/clients", "");
        let client = page["clients"].as_array().into_iter().flatten().find(|one| one["client_id"] == client_id);
        address = client.map(|client| client["address"].as_str().unwrap().parse::<SocketAddr>().unwrap());
        address.is_some()
    });
    address.unwrap().ip().to_string()
}

#[test]
#[ignore = "e2e/test processes"]
fn a_forwarded_address_counts_only_from_a_trusted_proxy() {
    let (trusting, other) = (free_address(), free_address());
    let config = format!(
        "trusted_proxies: [{DEVICE_IP}, 10.0.0.0/8]\n\
         listeners: [{{url: 'ws://{trusting}'}}, {{url: 'ws://{other}', trusted_proxies: [10.0.0.0/8]}}]"
    );
    let broker = Broker::start(tempfile::tempdir().unwrap(), &config);
    let dial = |address| Device::dial(&broker, "ws", address);
    for (id, address, headers, expected) in [
        ("forwarded", trusting, FORWARDED, "192.0.2.7"),
        ("direct", trusting, "", DEVICE_IP),
        ("other-header", trusting, "Forwarded: for=192.0.2.7\r\n", DEVICE_IP),
        ("forged", other, FORWARDED, DEVICE_IP),
        ("garbled", other, "X-Forwarded-For: unknown\r\n", DEVICE_IP),
    ] {
        let mut device = dial(address);
        assert_eq!(device.connect(headers, &Connect::clean(V3, id)), 0, "{id}");
        assert_eq!(listed_ip(&broker, id), expected, "{id}");
    }
    assert!(dial(trusting).upgrade("X-Forwarded-For: unknown\r\n").starts_with("HTTP/1.1 400"));
    let log = || std::fs::read_to_string(broker.path("log")).unwrap();
    broker.until("the log has both", || log().contains("192.0.2.7") && log().contains("X-Forwarded-For has no IP"));

    let (status, ban) =
        broker.call("POST /api/v1/bans", &json!({ "kind": "address", "value": "192.0.2.7" }).to_string());
    assert!(status < 300, "{ban}");
    broker.until("the ban holds", || dial(trusting).connect(FORWARDED, &Connect::clean(V3, "banned")) == 5);
    assert_eq!(dial(trusting).connect("", &Connect::clean(V3, "neighbour")), 0);
}

/// The manual's first code block in a language.
fn example(language: &str) -> &'static str {
    MANUAL.split_once(&format!("```{language}\n")).unwrap().1.split_once("```").unwrap().0
}

/// Runs a proxy with the manual's configuration in front of one broker with the manual's listeners. `arguments` precede the file's path.
fn clients_keep_their_addresses(program: &str, arguments: &[&str], preamble: &str) {
    let [plain, web, secure_front, web_front] = [(); 4].map(|()| free_address());
    let listeners = example("yaml").replace("0.0.0.0:1883", &plain.to_string());
    let listeners = listeners.replace("0.0.0.0:8083", &web.to_string()).replace("10.0.0.5", "127.0.0.1");
    let broker = Broker::start(certified_folder(), &listeners);
    let pem = ["server.crt", "server.key"].map(|name| std::fs::read_to_string(broker.path(name)).unwrap());
    std::fs::write(broker.path("mqtt.pem"), pem.concat()).unwrap();

    let folder = broker.folder.path().to_str().unwrap();
    let mut config = format!("{preamble}{}", example(program)).replace("/etc/ssl/private", folder);
    for node in 11..=13 {
        config = config.replace(&format!("10.0.0.{node}:1883"), &plain.to_string());
        config = config.replace(&format!("10.0.0.{node}:8083"), &web.to_string());
    }
    let config = config.replace("*:8883", &secure_front.to_string()).replace("*:443", &web_front.to_string());
    let config = config.replace("port 8080", &format!("port {}", broker.admin.port())).replace("FOLDER", folder);
    assert!(!config.contains("10.0.0.") && !config.contains("*:"), "not all on loopback:\n{config}");
    std::fs::write(broker.path("proxy.conf"), config).unwrap();
    let mut command = Command::new(program);
    command.args(arguments).arg(broker.path("proxy.conf"));
    let mut proxy = Process::new(command, broker.path("proxy.log"));
    proxy.start().unwrap();
    broker.until("the proxy listens", || {
        proxy.check().unwrap();
        [secure_front, web_front].iter().all(|address| TcpStream::connect(address).is_ok())
    });

    for (scheme, address) in [("mqtts", secure_front), ("wss", web_front)] {
        let mut device = Device::dial(&broker, scheme, address);
        assert_eq!(device.connect(FORWARDED, &Connect::clean(V3, scheme)), 0, "{scheme}");
        assert_eq!(listed_ip(&broker, scheme), DEVICE_IP, "{scheme}");
        assert_eq!(device.ask(&[0xc0, 0], 2), [0xd0, 0], "{scheme}");
    }
}

#[test]
#[ignore = "e2e/soak proxies"]
fn the_manuals_example_for_haproxy_passes_the_addresses_of_clients() {
    clients_keep_their_addresses("haproxy", &["-db", "-f"], "");
}

#[test]
#[ignore = "e2e/soak proxies"]
fn the_manuals_example_for_nginx_passes_the_addresses_of_clients() {
    // One process, so that none outlives the test.
    let preamble = "daemon off; master_process off; pid FOLDER/nginx.pid; error_log stderr;\n";
    clients_keep_their_addresses("nginx", &["-c"], preamble);
}
