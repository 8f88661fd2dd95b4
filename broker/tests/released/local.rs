//! `mqtt_broker::local`.

use std::fs;
use std::path::Path;

use mqtt_broker::local::{Access, Local};
use mqtt_broker::stop_signals::StopSignals;
use mqtt_test_support::ports::free_local_port;

#[test]
fn size_and_access_reach_the_files_of_the_nodes() {
    let folder = tempfile::tempdir().unwrap();
    let [users, rules] = ["users", "rules"].map(|name| folder.path().join(name));
    fs::write(&users, "").and_then(|()| fs::write(&rules, "")).unwrap();
    let settings = [format!("password_file: {users:?}"), format!("acl_file: {rules:?}"), "ws://127.0.0.1:8001".into()];
    let read = || fs::read_to_string(folder.path().join("node-1.yaml")).unwrap();

    let local = Local { nodes: 2, data_dir: folder.path().into(), port: 4000 };
    local.print(Path::new("mqtt-broker")).unwrap();
    assert!(read().contains("mqtt://127.0.0.1:4001") && !read().contains("auth:"), "{}", read());
    assert!(!folder.path().join("node-2.yaml").exists());

    let access = Access { password_file: Some(users), acl_file: Some(rules), websocket_port: Some(8000) };
    local.with(access).print(Path::new("mqtt-broker")).unwrap();
    assert!(settings.iter().all(|setting| read().contains(setting)), "{}", read());
}

#[tokio::test]
async fn run_starts_the_given_program_and_ends_with_its_last_process() {
    let folder = tempfile::tempdir().unwrap();
    let local = Local { nodes: 1, data_dir: folder.path().into(), port: free_local_port() };
    for (program, error) in
        [(Path::new("true"), "no node is left"), (folder.path().join("missing").as_path(), "starting node-0")]
    {
        assert_eq!(local.run(program, StopSignals::listen().unwrap()).await.unwrap_err().to_string(), error);
    }
}
