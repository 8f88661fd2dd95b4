//! The bridge's part of the recorded interface: flags, variables, keys, routes and metrics.

use std::net::TcpListener;

use mqtt_test_support::interface::{Interface, in_repository, is_of_bridge};

use crate::commands::run;
use crate::scene::{Bridge, program, until};

#[test]
fn the_recorded_interface_loses_only_what_is_listed_as_removed() {
    let mut interface = Interface::default();
    interface.add_help(&program(), "mqtt-bridge");
    for folder in ["broker/crates/bridge", "broker/crates/http"] {
        interface.add_variables("mqtt-bridge", &in_repository(folder));
    }
    add_keys(&mut interface, &[]);
    add_metrics(&mut interface);
    interface.check(is_of_bridge);
}

/// Adds the keys below a path, or the values of its enumeration.
fn add_keys(interface: &mut Interface, path: &[&str]) {
    for value in expected(path, "unknown") {
        interface.add(format!("key mqtt-bridge {}={value}", path.join(".")));
    }
    for key in expected(path, "{ unknown: 0 }") {
        let path = [path, &[key.as_str()]].concat();
        interface.add(format!("key mqtt-bridge {}", path.join(".")));
        add_keys(interface, &path);
    }
}

/// The names that the bridge offers instead of `unknown`, which is in the value at this path.
fn expected(path: &[&str], value: &str) -> Vec<String> {
    let config = path.iter().rfold(value.to_owned(), |value, key| format!("{{ {key}: {value} }}"));
    let (_, said) = run("--check", &config);
    let list = said.split_once("`unknown`, expected ").and_then(|(_, rest)| rest.split(';').next());
    list.unwrap_or_default().split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

fn add_metrics(interface: &mut Interface) {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap();
    let config = format!(
        "broker: {{ url: 'mqtt://{address}' }}\nfrom: {{ queue: readings, group: web }}\nto: {{ http: {{ url: 'http://{address}' }} }}\n"
    );
    let bridge = Bridge::start(&config, "");
    for (path, start) in [("/healthz", "ok"), ("/metrics", "# HELP ")] {
        until(|| bridge.get(path), |body| body.starts_with(start));
        interface.add(format!("route mqtt-bridge GET {path}"));
    }
    for family in bridge.get("/metrics").lines().filter_map(|line| line.strip_prefix("# TYPE ")) {
        interface.add(format!("metric {family}"));
    }
}
