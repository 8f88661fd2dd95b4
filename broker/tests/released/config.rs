//! A program that loads a configuration, changes it, and starts a node or parts of one.

use std::fs;
use std::io::Write as _;
use std::net::SocketAddr;
use std::os::fd::AsRawFd as _;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use mqtt_broker::cli::Run;
use mqtt_broker::cluster_version::ClusterVersion;
use mqtt_broker::config::{Config, file};
use mqtt_broker::listener::{self, ListenerState};
use mqtt_broker::node;
use mqtt_broker::reload::{AdminTokens, ReloadRequest, Reloader, read_passwords};
use mqtt_test_support::broker::{free_address, program};
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;

const DEADLINE: Duration = Duration::from_secs(60);

async fn get(admin: SocketAddr, path: &str) -> Value {
    mqtt_admin_api::Client::new(admin, None).ask(&mqtt_admin_api::Request::get(path)).await.unwrap()
}

#[tokio::test]
async fn a_node_has_the_changed_fields_and_the_later_settings_of_its_file_or_pipe() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path().display();
    assert!(
        Command::new(program()).args(["certificates", &format!("--dir={dir}"), "a"]).output().unwrap().status.success()
    );
    let newest = mqtt_model::cluster_version::ClusterVersion::NEWEST.number();
    for (is_piped, written, changed, version) in [
        (false, "null", None, newest),
        (true, "6", None, 6),
        (false, "5", None, 5),
        (true, "6", Some(ClusterVersion::V4), 4),
    ] {
        let (admin, peers) = (free_address(), free_address());
        let text = format!(
            "tcp_keepalive_seconds: 7\nlimits: {{receive_maximum: 8, awaited_max: 9}}\nadmin: {{listen: {admin}}}\n\
             node: {{name: a, workers: 1}}\nreplication: {{shards: 1}}\nlisteners: [{{url: 'mqtt://127.0.0.1:0'}}]\n\
             cluster: {{listen: {peers}, bootstrap: a, initial_version: {written}, \
             tls: {{ca_file: {dir}/ca.crt, cert_file: {dir}/a.crt, key_file: {dir}/a.key}}}}"
        );
        let (file, (pipe, mut writer)) = (format!("{dir}/{version}.yaml"), std::io::pipe().unwrap());
        fs::write(&file, &text).unwrap();
        writer.write_all(text.as_bytes()).unwrap();
        drop(writer);
        let path = if is_piped { format!("/dev/fd/{}", pipe.as_raw_fd()) } else { file };
        let run = node::with_zone_from_file(Run { config: Some(path.into()), ..Run::default() }).await.unwrap();
        let mut config = Config::load(&run).unwrap();
        config.limits.receive_maximum = 80;
        let peers = config.cluster.as_mut().unwrap();
        peers.initial_version = changed.unwrap_or(peers.initial_version);
        node::check_files(&config).unwrap();
        assert_eq!(node::check_peer_certificate(&config).unwrap(), None);

        let mut node = node::start(config, run, None).await.unwrap();
        timeout(DEADLINE, node.cluster.status.wait_for(|status| status.serving)).await.unwrap().unwrap();
        let limits = get(admin, "/api/v1/limits").await;
        assert_eq!(
            ["tcp_keepalive_seconds", "receive_maximum", "awaited_max"].map(|key| limits[key].clone()),
            [7, 80, 9]
        );
        assert_eq!(get(admin, "/api/v1/cluster").await["cluster_version"], version);
    }
}

#[test]
fn a_file_may_have_later_keys_but_no_unknown_ones() {
    let text = "drop_floor_percent: 1\nlimits: {tcp_keepalive_seconds: 1, awaited_max: 2}\nlisteners: [{url: u, trusted_proxies: []}]";
    for parsed in [file::parse(text).unwrap(), serde_yaml::from_str(text).unwrap()] {
        assert_eq!((parsed.limits.unwrap().awaited_max, &*parsed.listeners.unwrap()[0].url), (Some(2), "u"));
    }
    assert!(file::parse("limits: {awaited: 2}").unwrap_err().to_string().contains("unknown field"));
}

#[tokio::test]
async fn a_reloader_updates_its_configuration_its_policy_and_its_tokens() {
    let folder = tempfile::tempdir().unwrap();
    let (path, token) = (folder.path().join("broker.yaml"), folder.path().join("token"));
    let write = |number: u16| {
        fs::write(&token, number.to_string()).unwrap();
        let admin = format!("admin: {{listen: '127.0.0.1:1', token_file: {token:?}}}");
        fs::write(&path, format!("{admin}\nlimits: {{receive_maximum: {number}}}\ntrusted_proxies: [127.0.0.2]"))
            .unwrap();
    };
    write(1);
    let run = Run { config: Some(path.clone()), ..Run::default() };
    let config = Config::load(&run).unwrap();
    let tokens = Arc::new(AdminTokens::read(config.admin.as_ref().unwrap()).unwrap());
    let (policy, followed) = watch::channel(Arc::default());
    let mut reloader =
        Reloader { run, config, listener_states: Vec::new(), policy, tokens: tokens.clone(), set_log_filter: None };
    let in_force = || format!("{} {}", followed.borrow().limits.receive_maximum, tokens.write.load_full().unwrap());

    write(2);
    let report = reloader.reload();
    assert!(report.reloaded == ["limits", "admin.token_file"] && report.restart_needed.is_empty(), "{report:?}");
    assert_eq!((&*in_force(), reloader.config.limits.receive_maximum), ("2 2", 2));

    write(3);
    let ((ask, requests), (answer, answered)) = (mpsc::channel(1), oneshot::channel());
    tokio::spawn(reloader.run(requests));
    ask.send(ReloadRequest::Reload(answer)).await.unwrap();
    timeout(DEADLINE, answered).await.unwrap().unwrap();
    assert_eq!(in_force(), "3 3");
}

#[tokio::test]
async fn a_listener_counts_in_the_state_of_the_program() {
    let listen = Box::new(
        Config::check(&Run::default(), "listeners: [{url: 'mqtt://127.0.0.1:0'}]").unwrap().listeners.remove(0),
    );
    let state = Arc::new(ListenerState::new(&listen, &Arc::default()).unwrap());
    let (socket, (worker, mut accepted)) = (listener::bind(listen.addresses[0]).unwrap(), mpsc::channel(1));
    let _client = TcpStream::connect(socket.local_addr().unwrap()).await.unwrap();
    tokio::spawn(listener::run(socket, state.clone(), vec![worker]));
    let pending = timeout(DEADLINE, accepted.recv()).await.unwrap().unwrap().arrive().unwrap();
    assert_eq!((&pending.origin.listener_state.url, state.connections.load(Ordering::Relaxed)), (&listen.url, 1));
}

#[test]
fn the_credentials_of_variables_are_paths() {
    if std::env::var_os("MQTT_BROKER_USER").is_none() {
        // The other tests must not have these variables.
        let mut child = Command::new(std::env::current_exe().unwrap());
        child.envs([("MQTT_BROKER_USER", "ann"), ("MQTT_BROKER_PASSWORD", "secret"), ("MQTT_BROKER_ADMIN_TOKEN", "t")]);
        let said =
            String::from_utf8(child.arg("the_credentials_of_variables_are_paths").output().unwrap().stdout).unwrap();
        return assert!(said.contains(" 1 passed"), "{said}");
    }
    let mut config = Config::check(&Run::default(), "admin: {listen: '127.0.0.1:1'}").unwrap();
    node::check_files(&config).unwrap();
    assert!(read_passwords(config.password_file.as_ref().unwrap()).unwrap().proofs_of("ann").verify(b"secret"));
    assert_eq!(*AdminTokens::read(&config.admin.take().unwrap()).unwrap().write.load_full().unwrap(), "t");
    assert!(config.warnings().concat().contains("there is no admin server"));
    config.password_file = Some("missing".into());
    assert!(format!("{:#}", node::check_files(&config).unwrap_err()).contains("auth.password_file: missing"));
}
