//! A server that demands TLS, a certificate and a token, and quotes requests in its answers.

use std::fs;

use mqtt_test_support::authority::Authority;

use super::server::{Server, plain};
use super::{config, until_numbers};
use crate::commands::run;
use crate::scene::{Bridge, Scene};

#[test]
#[ignore = "e2e/test databases"]
fn corrected_files_are_read_without_a_restart_and_no_secret_is_shown() {
    let folder = tempfile::tempdir().unwrap();
    let (authority, files) = (Authority::new(folder.path(), "ca"), folder.path().display());
    authority.sign("server", &["127.0.0.1"]);
    authority.sign("bridge", &["bridge"]);
    Authority::new(folder.path(), "other").sign("stranger", &["bridge"]);
    let scene = Scene::with(Server::start_with_tls(folder.path()), "--partitions 1");
    let server = &scene.database;
    let url = format!("https://ann:url-secret@{}/hooks/a-long-path-secret?token=query%2Dsecret", server.address);
    fs::write(folder.path().join("url"), format!("{url}\n")).unwrap();
    fs::write(folder.path().join("key"), "Token wrong-secret\n").unwrap();
    let keys = format!(
        "urlFile: {files}/url, headerFiles: {{ X-Key: {files}/key }}, caFile: {files}/ca.crt, certFile: {files}/bridge.crt, \
         keyFile: {files}/bridge.key"
    );
    let config = config(&scene, &keys);
    for (right, wrong, expected) in [
        ("/ca.crt", "/other.crt", "UnknownIssuer; name the server's certificate authority in to.http.caFile"),
        ("/bridge.", "/stranger.", "check to.http.certFile"),
        ("/key ", "/secret ", "to.http.headerFiles.x-key"),
    ] {
        let (is_valid, said) = run("--check", &config.replace(right, wrong));
        assert!(!is_valid && said.contains(expected) && !said.contains("secret"), "{wrong}: {said}");
    }
    assert!(run("--check", &config).0);

    server.answer(|request| {
        let (line, basic) = (request.head.lines().next().unwrap(), request.header("authorization"));
        let quoted = format!("{line} {basic} {} url-secret query-secret", request.header("x-key"));
        match (request.header("x-key"), request.body.as_str()) {
            ("Token right-secret", "{\"n\":5}") => (400, "", quoted),
            ("Token right-secret", _) => plain(204),
            _ => (401, "", quoted),
        }
    });
    scene.publish_numbers(0..10);
    let bridge = Bridge::start(&config, "");
    let status = scene.until_state("waiting");
    fs::write(folder.path().join("key"), "Token right-secret\n").unwrap();
    until_numbers(server, (0..10).filter(|n| *n != 5));
    assert_eq!(server.requests()[0].header("authorization"), "Basic YW5uOnVybC1zZWNyZXQ=");
    assert_eq!(status["target"], format!("https://{}", server.address));
    for shown in [status.to_string(), scene.dead_letters(1), bridge.log()] {
        assert!(shown.contains("POST /hooks/*?token=* HTTP/1.1 Basic * "), "{shown}");
        assert!(!shown.contains("secret"), "{shown}");
    }
}
