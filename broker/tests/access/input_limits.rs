//! Files and bodies that are too large, too deeply nested or endless are refused by name, and large real ones are not.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};

use crate::access::broker::{Broker, PATIENCE, free_address, program};

/// What the program says when it refuses these arguments, with endless zeros as its standard input.
fn refusal(folder: &Path, arguments: &str) -> String {
    let mut command = Command::new("timeout");
    command.args(["--signal=KILL", &PATIENCE.as_secs().to_string()]).arg(program()).args(arguments.split(' '));
    let output = command.current_dir(folder).stdin(File::open("/dev/zero").unwrap()).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{arguments}: {said}");
    said
}

#[test]
#[ignore = "e2e/test processes"]
fn every_file_has_a_limit_that_its_error_names() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
    File::create(folder.path().join("huge")).unwrap().set_len(200_000_000).unwrap();
    write("deep", &format!("log: {}", "[".repeat(200_000)));
    write("filter", &format!("log: {{filter: {}}}", "a".repeat(20_000)));
    write("lines", &"\n".repeat(4_000_001));
    write("keys", "auth: {no_match: allow, jwt: [{issuer: i, audience: [a], jwks_file: huge}]}");
    write("login", "auth: {http: {url: 'http://127.0.0.1:1/', token_file: huge}}");
    write("admin", "admin: {listen: '127.0.0.1:1', read_token_file: huge}");
    let huge = |limit: u64| format!("huge: has 200000000 bytes, more than the limit of {limit} bytes");
    let endless = |limit: u64| format!("goes on beyond the limit of {limit} bytes");
    for (arguments, words) in [
        ("--config huge", huge(1 << 20)),
        ("--config deep", "deep:1: the nesting is deeper than the limit of 32 levels".to_owned()),
        ("--check-config --config deep", "deep:1: the nesting".to_owned()),
        ("--check-config --config filter", "log.filter: 20000 bytes: shorten it".to_owned()),
        ("--check-config --config /dev/zero", endless(1 << 20)),
        ("--check-config --password-file huge", huge(128 << 20)),
        ("--check-config --acl-file huge", huge(128 << 20)),
        ("--check-config --acl-file lines", "lines: has 4000001 lines, more than the limit of 4000000".to_owned()),
        ("--check-config --zone-file huge", huge(64 << 10)),
        ("--check-config --config keys", huge(256 << 10)),
        ("--check-config --config login", huge(64 << 10)),
        ("--check-config --config admin", huge(64 << 10)),
        ("passwd huge ann", huge(128 << 20)),
        ("passwd new ann", endless(64 << 10)),
        ("ctl status --config deep", "deep:1: the nesting".to_owned()),
        ("ctl status --admin 127.0.0.1:1 --token-file huge", huge(64 << 10)),
        ("ctl pub a b --url mqtt://127.0.0.1:1 --password-file huge", huge(64 << 10)),
        ("ctl pub a --url mqtt://127.0.0.1:1", endless(16 << 20)),
    ] {
        let said = refusal(folder.path(), arguments).replace('"', "");
        assert!(said.contains(&words), "{arguments}: {said}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn ctl_refuses_an_answer_that_is_too_large_or_too_deep() {
    for (body, words) in [(" ".repeat(17 << 20), "limit of 16777216 bytes"), ("[".repeat(200_000), "recursion limit")] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            // The first request asks for a generated token.
            let (first, _) = listener.accept().unwrap();
            mqtt_test_support::http::read_request(&first);
            mqtt_test_support::http::respond(first, "404 Not Found", "");
            let (mut stream, _) = listener.accept().unwrap();
            // An answer that comes before the request is an error of its own.
            stream.read_exact(&mut [0]).unwrap();
            let _ = write!(stream, "HTTP/1.1 200 OK\r\n\r\n{body}");
            let _ = stream.shutdown(std::net::Shutdown::Write);
            let _ = stream.read_to_end(&mut Vec::new());
        });
        let said = refusal(Path::new("/"), &format!("ctl status --admin {address}"));
        assert!(said.contains(words), "{said}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_running_broker_refuses_them_at_a_reload_and_in_a_body() {
    let config = format!("node: {{ workers: 1 }}\nlisteners: [{{ url: \"mqtt://{}\" }}]", free_address());
    let broker = Broker::start(tempfile::tempdir().unwrap(), &config);
    let (path, deep) = (broker.path("broker.yaml"), format!("log: {}", "[".repeat(60_000)));
    let is_refused = |answer: String, status: &str, words: &str| {
        assert!(answer.starts_with(&format!("HTTP/1.1 {status} ")) && answer.contains(words), "{words}: {answer}");
    };
    is_refused(broker.ask_with("POST /api/v1/config/check", &deep), "422", "32 levels");
    is_refused(broker.ask_with("PUT /api/v1/queues", &"[".repeat(60_000)), "422", "the body is not");
    let mut stream = TcpStream::connect(broker.admin).unwrap();
    let head = "POST /api/v1/config/check HTTP/1.1\r\nhost: x\r\nconnection: close\r\ntransfer-encoding: chunked";
    stream.write_all(format!("{head}\r\n\r\n10001\r\n{}", "#".repeat(0x10001)).as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    is_refused(answer, "413", "limit of 65536 bytes");

    fs::write(&path, deep).unwrap();
    is_refused(broker.ask("POST /api/v1/reload"), "422", "broker.yaml:1: the nesting");
    fs::write(&path, "#".repeat(2 << 20)).unwrap();
    is_refused(broker.ask("POST /api/v1/reload"), "422", "broker.yaml: has 2097152 bytes");
    assert!(Command::new("mkfifo").arg(broker.path("fifo")).status().unwrap().success());
    fs::rename(broker.path("fifo"), &path).unwrap();
    is_refused(broker.ask("POST /api/v1/reload"), "422", "broker.yaml: is a pipe");
    assert!(broker.ask("GET /readyz").contains(" 200 "));
}

#[test]
#[ignore = "e2e/test processes"]
fn files_of_many_users_and_a_configuration_from_a_windows_pipe_are_read() {
    let folder = tempfile::tempdir().unwrap();
    let hash = "$argon2id$v=19$m=19456,t=2,p=1$bm9zdWNodXNlcm5vc3U$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
    // More than the operator writes at most.
    let (mut users, mut rules, name) = (String::new(), String::new(), "device-".repeat(70));
    for number in 0..10_000 {
        users.push_str(&format!("{name}{number}:{hash}\n"));
        rules.push_str(&format!("user {name}{number}\ntopic readwrite devices/{number}/telemetry/#\n"));
    }
    fs::write(folder.path().join("users"), users).unwrap();
    fs::write(folder.path().join("rules"), rules).unwrap();
    let mut command = Command::new(program());
    command.args(["--check-config", "--config", "/dev/stdin"]).current_dir(folder.path());
    let mut process = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
    let config = "\u{feff}auth: {password_file: users, acl_file: rules}\r\nnode: {workers: 1}\r\n";
    let config: Vec<u8> = config.encode_utf16().flat_map(u16::to_le_bytes).collect();
    process.stdin.take().unwrap().write_all(&config).unwrap();
    assert!(process.wait().unwrap().success());
}

#[test]
#[ignore = "e2e/test processes"]
fn a_secret_in_an_encoding_that_is_not_read_is_refused_with_its_file_and_the_remedy() {
    let folder = tempfile::tempdir().unwrap();
    let config = "auth: {no_match: allow, jwt: [{issuer: i, audience: [a], secret_file: saved}]}";
    fs::write(folder.path().join("broker.yaml"), config).unwrap();
    for (bytes, cause) in [
        (&b"s\0e\0"[..], "line 1 has a NUL, like UTF-16 without a byte order mark"),
        (b"\xff\xfe\0\0s\0\0\0", "UTF-32"),
        (b"s\xe9cret", "line 1 is not UTF-8"),
        (b"\xff\xfes\0e", "cut off"),
    ] {
        fs::write(folder.path().join("saved"), bytes).unwrap();
        let mut command = Command::new(program());
        let done = command.args(["--check-config", "--config", "broker.yaml"]).current_dir(&folder).output().unwrap();
        let said = String::from_utf8(done.stderr).unwrap();
        let is_explained = ["saved: ", cause, "save the file as UTF-8"].iter().all(|words| said.contains(words));
        assert!(!done.status.success() && is_explained, "{bytes:?}: {said}");
    }
}
