//! The URLs that providers hand out, against servers with the certificates that people have.

use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use mqtt_model::identity::GroupId;
use mqtt_test_support::broker::{Broker, free_address};
use mqtt_test_support::servers::{Postgres, Redis, Server};

use self::Outcome::{Refused, Unverified, Verified};
use crate::storage::engines::{append, database, open, run};

const WARNING: &str = "but the server is not verified";

/// A broker process with a node of its own.
pub(crate) struct Start {
    broker: Broker,
    url: String,
}

#[derive(Clone, Copy)]
enum Outcome {
    /// It is ready without a warning.
    Verified,
    Unverified,
    Refused(&'static str),
}

impl Start {
    pub(crate) fn spawn(url: &str, ca_file: Option<&Path>) -> Start {
        let address = free_address();
        let ca_file = ca_file.map(|path| format!(", ca_file: {}", path.display())).unwrap_or_default();
        let config = format!(
            "node: {{ name: node-{}, workers: 1 }}\nreplication: {{ shards: 1 }}\nstorage: {{ url: \"{url}\"{ca_file} }}\n\
             listeners: [{{ url: \"mqtt://{address}\" }}]",
            address.port()
        );
        Start { broker: Broker::spawn(tempfile::tempdir().expect("a folder"), &config), url: format!("{url}{ca_file}") }
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.broker.path("log")).expect("a log")
    }

    pub(crate) fn until_ready(&self) {
        self.broker.until(&self.url, || self.broker.ask("GET /readyz").contains(" 200 "));
    }

    pub(crate) fn is_refused(&self, words: &str) {
        self.broker.until(&format!("{}: {words}", self.url), || self.log().contains(words));
    }

    fn expect(&self, outcome: Outcome) {
        if let Refused(words) = outcome {
            self.is_refused(words);
            assert!(!self.log().contains(WARNING), "{}", self.url);
            return;
        }
        self.until_ready();
        assert_eq!(self.log().matches(WARNING).count(), usize::from(matches!(outcome, Unverified)), "{}", self.url);
    }
}

/// Makes certificates as the manuals of servers and providers do. `openssl x509 -req` writes version 1 before OpenSSL 3.2.
fn make_certificates(folder: &Path) {
    let script = "set -e
        new() { name=$1 subject=$2; shift 2; openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$subject -keyout $name.key \"$@\"; }
        sign() { name=$1; new $1 $2 -out $1.csr; shift 2; openssl x509 -req -in $name.csr -CA ca.crt -CAkey ca.key -out $name.crt \"$@\"; }
        new ca ca -x509 -out ca.crt
        new other ca -x509 -out other.crt
        new self localhost -x509 -out self.crt
        echo subjectAltName=DNS:localhost > named.ext; sign named x -extfile named.ext
        echo basicConstraints=CA:FALSE > plain.ext; sign instance project:instance -extfile plain.ext; sign client certified -extfile plain.ext
        sign old localhost";
    let made = Command::new("sh").args(["-c", script]).current_dir(folder).output().expect("sh");
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
}

/// Starts a broker for each URL, in which `PORT` and `FOLDER` are the server's, with the file for `storage.ca_file`.
fn expect_all(server: &Postgres, cases: &[(&str, Option<&str>, Outcome)]) {
    let spawn = |(url, ca_file, outcome): &(&str, Option<&str>, Outcome)| {
        let url = url.replace("PORT", &format!("{}/postgres", server.address().port()));
        let url = format!("postgresql://{}", url.replace("FOLDER", &server.folder().display().to_string()));
        (Start::spawn(&url, ca_file.map(|file| server.folder().join(file)).as_deref()), *outcome)
    };
    for (start, outcome) in cases.iter().map(spawn).collect::<Vec<_>>() {
        start.expect(outcome);
    }
}

#[test]
#[ignore = "e2e/test databases"]
fn each_sslmode_verifies_what_libpq_verifies_and_warns_of_the_rest() {
    let mut server = Postgres::start();
    make_certificates(server.folder());
    let unknown = Refused("storage.ca_file names the authority");
    expect_all(&server, &[("mqtt@localhost:PORT?sslmode=require", None, Refused("does not support TLS"))]);
    server.restart_with_certificate("instance", &[]);
    expect_all(
        &server,
        &[
            ("mqtt@localhost:PORT", None, Unverified),
            ("mqtt@localhost:PORT", Some("named.crt"), unknown),
            ("mqtt@localhost:PORT?sslmode=require", None, Unverified),
            ("mqtt@localhost:PORT?sslmode=require&sslrootcert=FOLDER/other.crt", None, unknown),
            ("mqtt@localhost:PORT?sslmode=require&sslrootcert=FOLDER/missing.crt", None, Refused("missing.crt")),
            ("mqtt@localhost:PORT?sslmode=verify-ca", Some("ca.crt"), Unverified),
            ("mqtt@localhost:PORT?sslmode=verify-ca", None, unknown),
            ("mqtt@localhost:PORT?sslmode=verify-full", Some("ca.crt"), Refused("sslmode=verify-ca")),
            ("mqtt@localhost:PORT?sslrootcert=system", None, unknown),
        ],
    );
    server.restart_with_certificate("self", &[]);
    expect_all(
        &server,
        &[
            ("mqtt@localhost:PORT?sslmode=verify-full", Some("self.crt"), Verified),
            ("mqtt@127.0.0.1:PORT?sslmode=verify-full", Some("self.crt"), Refused("sslmode=verify-ca")),
            ("mqtt@localhost:PORT?sslmode=require", Some("ca.crt"), unknown),
        ],
    );
    server.restart_with_certificate("old", &[]);
    expect_all(
        &server,
        &[
            ("mqtt@localhost:PORT?sslmode=verify-full&sslrootcert=FOLDER/ca.crt", None, Verified),
            ("mqtt@localhost:PORT?sslmode=require&ssl_max_protocol_version=TLSv1.2", Some("ca.crt"), Verified),
            ("mqtt@localhost:PORT?sslmode=verify-ca", Some("other.crt"), unknown),
        ],
    );
}

#[test]
#[ignore = "e2e/test databases"]
fn the_broker_logs_in_as_the_server_demands_and_keeps_to_a_certificate_that_it_has_verified() {
    let mut server = Postgres::start();
    make_certificates(server.folder());
    for role in ["encrypted", "plain", "certified", "bound"] {
        server.ask(&format!("CREATE ROLE {role} LOGIN SUPERUSER PASSWORD 'a@b'"));
    }
    let rules = "host all mqtt all trust\nhostssl all encrypted all trust\nhostnossl all plain all trust\n\
                 hostssl all certified all cert\nhostssl all bound all scram-sha-256\nlocal all plain trust\n";
    std::fs::write(server.folder().join("data/pg_hba.conf"), rules).expect("a file");
    let sockets = format!("unix_socket_directories={}", server.folder().display());
    server.restart_with_certificate("named", &["ssl_ca_file=../ca.crt", &sockets]);
    let ca = Some("ca.crt");
    expect_all(
        &server,
        &[
            ("encrypted@localhost:PORT?sslmode=allow", ca, Verified),
            ("plain@localhost:PORT?sslmode=prefer", ca, Verified),
            ("plain@localhost:PORT?sslmode=require", ca, Refused("no pg_hba.conf entry")),
            ("plain@:PORT?host=FOLDER&sslmode=require", None, Verified),
            ("certified@localhost:PORT?sslcert=FOLDER/client.crt&sslkey=FOLDER/client.key", ca, Verified),
            (
                "bound:a%40b@localhost:PORT?channel_binding=require&options=-c%20search_path%3Dx&hostaddr=127.0.0.1",
                ca,
                Verified,
            ),
            ("encrypted@localhost:PORT?channel_binding=require", ca, Refused("channel binding")),
        ],
    );

    let url = format!("postgres://mqtt@localhost:{}/postgres?sslmode=require", server.address().port());
    let start = Start::spawn(&url, Some(&server.folder().join("ca.crt")));
    start.expect(Verified);
    server.restart_with_certificate("instance", &[]);
    start.expect(Refused("had a verified certificate"));
}

/// The address 0.0.0.0 leads to the server on this machine, and is not one of loopback.
#[test]
#[ignore = "e2e/test databases"]
fn outside_loopback_only_a_verified_server_gets_a_readable_password_unless_the_url_asks_for_that() {
    const WITHHELD: &str = "asks for the password in readable form or as MD5, so it was not sent";
    let mut server = Postgres::start();
    make_certificates(server.folder());
    for (role, stored_as) in [("clear", "scram-sha-256"), ("hashed", "md5"), ("scram", "scram-sha-256")] {
        server
            .ask(&format!("SET password_encryption = '{stored_as}'; CREATE ROLE {role} LOGIN SUPERUSER PASSWORD 'pw'"));
    }
    let rules = "host all mqtt all trust\nhost all clear all password\nhost all hashed all md5\nhost all scram all scram-sha-256\n";
    std::fs::write(server.folder().join("data/pg_hba.conf"), rules).expect("a file");
    server.ask("SELECT pg_reload_conf()");
    expect_all(
        &server,
        &[
            ("clear:pw@0.0.0.0:PORT", None, Refused(WITHHELD)),
            ("clear:pw@localhost:PORT?hostaddr=0.0.0.0&sslmode=prefer", Some("ca.crt"), Refused(WITHHELD)),
            ("hashed:pw@0.0.0.0:PORT", None, Refused(WITHHELD)),
            ("scram:pw@0.0.0.0:PORT", None, Verified),
            ("clear:pw@0.0.0.0:PORT?sslmode=disable", None, Verified),
            ("clear:pw@localhost:PORT", None, Verified),
        ],
    );
    server.restart_with_certificate("named", &[]);
    expect_all(
        &server,
        &[
            ("scram:pw@0.0.0.0:PORT?channel_binding=require", None, Unverified),
            ("clear:pw@0.0.0.0:PORT?sslmode=verify-ca", Some("ca.crt"), Unverified),
            ("clear:pw@localhost:PORT?hostaddr=0.0.0.0&sslmode=verify-full", Some("ca.crt"), Verified),
        ],
    );
    let url = format!("postgres://clear:pw@0.0.0.0:{}/postgres?sslmode=require", server.address().port());
    Start::spawn(&url, None).is_refused(WITHHELD);
}

#[test]
#[ignore = "e2e/test databases"]
fn a_redis_may_be_its_own_authority() {
    let mut server = Redis::start_with_tls();
    server.kill();
    make_certificates(server.folder());
    for ending in ["crt", "key"] {
        let [own, used] = ["self", "server"].map(|name| server.folder().join(format!("{name}.{ending}")));
        std::fs::rename(own, used).expect("a file");
    }
    server.run();
    let url = server.tls_url("localhost");
    let starts = [
        (Start::spawn(&url, Some(&server.folder().join("server.crt"))), Verified),
        (Start::spawn(&format!("{url}#insecure"), None), Unverified),
        (Start::spawn(&url, None), Refused("or that certificate itself")),
    ];
    for (start, outcome) in starts {
        start.expect(outcome);
    }
}

#[test]
#[ignore = "e2e/test databases"]
fn hosts_that_are_silent_or_closed_are_passed_over() {
    let server = Postgres::start();
    // The kernel accepts its connections.
    let silent = TcpListener::bind(free_address()).expect("a free address");
    let hosts = format!("{},{},{}", silent.local_addr().expect("an address"), free_address(), server.address());
    run(async {
        let url = format!("postgres://mqtt@{hosts}/postgres?connect_timeout=2&target_session_attrs=primary");
        let (_store, log, _) = open(&database(&url)).await;
        append(&log.group(GroupId(3)), "on the third").await.expect("durable");
    });
    silent.set_nonblocking(true).expect("a listener");
    assert_eq!(
        silent.incoming().map_while(Result::ok).count(),
        1,
        "later connections begin with the host that answered"
    );
}
