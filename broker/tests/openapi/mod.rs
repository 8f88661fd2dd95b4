//! The admin API against the OpenAPI document that it serves: Schemathesis generates requests that the document allows and forbids.
//!
//! `schemathesis.toml` has the seed, the checks and the operations that are left out; `checks.py` has the rules that no schema can state.

use std::path::{Path, PathBuf};
use std::process::Command;

use mqtt_test_support::broker::{Broker, free_address};
use mqtt_test_support::client::Client;
use mqtt_test_support::http::Request;
use mqtt_test_support::wire::{Connect, V5};

#[track_caller]
fn run(command: &mut Command) {
    let output = command.output().unwrap();
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{command:?}: {}\n{said}", output.status);
    println!("{said}");
}

/// A broker in which no list is empty, and its connected client.
fn start() -> (Broker, Client) {
    let address = free_address();
    let listeners = format!("listeners: [{{ url: \"mqtt://{address}\" }}]");
    let config = format!("node: {{ workers: 1 }}\nreplication: {{ shards: 2 }}\n{listeners}");
    let broker = Broker::start(tempfile::tempdir().unwrap(), &config);
    let declaration = r#"{"filters": ["orders/#"], "groups": [{"name": "billing"}]}"#;
    broker.until("the queue is ready", || {
        broker.call("PUT /api/v1/message-queues/orders", declaration).1["ready"] == true
    });
    let connect = |connect: Connect| {
        let mut client = Client::dial(address, V5);
        client.send(&Connect { keep_alive: 0, ..connect }.bytes());
        client.accepted();
        client
    };
    let mut away = connect(Connect::kept(V5, "away"));
    away.subscribe("orders/#", 1);
    away.subscribe("$share/s/orders/+", 1);
    away.disconnect();
    let mut device = connect(Connect::clean(V5, "device"));
    device.publishes(3, "orders/1", &[], "retained");
    device.publishes(0, "$SYS/refused", &[], "");
    (broker, device)
}

#[test]
#[ignore = "e2e/soak openapi"]
fn schemathesis_finds_no_mismatch() {
    let here = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/openapi");
    let home = || PathBuf::from(std::env::var_os("HOME").unwrap()).join(".cache");
    let cache = std::env::var_os("XDG_CACHE_HOME").map_or_else(home, PathBuf::from).join("mqtt-broker/schemathesis");
    run(Command::new(here.join("install")).arg(&cache));
    let (broker, _device) = start();
    let api = format!("http://{}/api/v1", broker.admin);
    // Without the environment's proxies, and with the same order of sets in each run.
    run(Command::new(cache.join("python/bin/schemathesis"))
        .env_clear()
        .envs([("PYTHONHASHSEED", "0"), ("PYTHONUTF8", "1"), ("NO_COLOR", "1")])
        .env("SCHEMATHESIS_HOOKS", here.join("checks.py"))
        .env("PYTHONPYCACHEPREFIX", cache.join("bytecode"))
        .current_dir(broker.folder.path())
        .arg("--config-file")
        .arg(here.join("schemathesis.toml"))
        .args(["run", &format!("{api}/openapi.json"), "--url", &api]));
    broker.until("it still serves", || broker.ask("GET /readyz").contains(" 200 "));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_body_that_is_not_utf8_gets_an_error_in_json() {
    let (broker, _device) = start();
    let (_, document) = broker.call("GET /api/v1/openapi.json", "");
    let mut asked = 0;
    for (path, operations) in document["paths"].as_object().unwrap() {
        let takes_text = |operation: &serde_json::Value| {
            operation["requestBody"]["content"]
                .as_object()
                .is_some_and(|kinds| !kinds.contains_key("application/octet-stream"))
        };
        for (method, _) in operations.as_object().unwrap().iter().filter(|(_, operation)| takes_text(operation)) {
            let request = format!("{} /api/v1{}", method.to_uppercase(), path.replace(['{', '}'], ""));
            let answer = Request::new(&request).body(b"\xff\xff").send(broker.admin).unwrap().text;
            assert!(answer.starts_with("HTTP/1.1 4") && answer.contains("\r\n\r\n{\"error\":"), "{request}: {answer}");
            asked += 1;
        }
    }
    assert!(asked >= 8, "{asked}");
}
