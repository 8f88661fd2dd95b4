//! A broker that demands TLS, a certificate, a password and rights.

use std::fs;

use mqtt_test_support::authority::Authority;
use mqtt_test_support::broker::passwd;

use crate::scene::{Bridge, COLUMNS, Scene, TABLE};

#[test]
#[ignore = "e2e/test databases"]
fn a_corrected_password_is_read_without_a_restart_and_the_status_needs_no_right() {
    let (mut scene, folder) = (Scene::new(""), tempfile::tempdir().unwrap());
    scene.database.ask(TABLE);
    scene.publish_numbers(0..100);
    let (files, port) = (folder.path().display(), scene.address.port());
    Authority::new(folder.path(), "ca").sign("both", &["localhost"]);
    passwd(&folder.path().join("users"), "app", "right-secret", &[]);
    fs::write(folder.path().join("acl"), "user app\ntopic read plant/#\ntopic read $pages/#\n").unwrap();
    fs::write(folder.path().join("password"), "wrong-secret\n").unwrap();
    scene.listener = format!(
        "listeners: [{{ url: \"mqtts://127.0.0.1:{port}\", tls: {{ certificates: [{{ cert_file: {files}/both.crt, key_file: {files}/both.key }}], \
         client_ca_file: {files}/ca.crt }} }}]\nauth: {{ password_file: {files}/users, acl_file: {files}/acl }}"
    );
    scene.kill_and_start_broker();
    let keys = format!(
        "\"mqtts://localhost:{port}\", user: app, passwordFile: {files}/password, caFile: {files}/ca.crt, \
         certFile: {files}/both.crt, keyFile: {files}/both.key"
    );
    let bridge = Bridge::start(&scene.config(COLUMNS, "").replace(&format!("\"mqtt://{}\"", scene.address), &keys), "");
    bridge.until_logged("check broker.user and its password");
    fs::write(folder.path().join("password"), "right-secret\n").unwrap();
    scene.until_numbers(100);
    bridge.until_logged("the bridge works without a status");
    assert!(!bridge.log().contains("secret"));
}
