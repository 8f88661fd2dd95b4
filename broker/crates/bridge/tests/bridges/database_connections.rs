//! A database that demands TLS, and one that is frozen.

use mqtt_test_support::authority::Authority;
use mqtt_test_support::servers::{Postgres, Server as _};

use crate::commands::run;
use crate::scene::{COLUMNS, Scene, TABLE};

/// Stopped processes, which go on when it is dropped.
struct Frozen(Vec<libc::pid_t>);

impl Frozen {
    /// The server and its sessions, each of which has a process group of its own.
    fn of(database: &Postgres) -> Frozen {
        let sessions = database.ask("SELECT pid FROM pg_stat_activity WHERE pid <> pg_backend_pid()");
        let lock_file = std::fs::read_to_string(database.folder().join("data/postmaster.pid")).unwrap();
        let frozen = Frozen(lock_file.lines().take(1).chain(sessions.lines()).map(|id| id.parse().unwrap()).collect());
        frozen.signal(libc::SIGSTOP);
        frozen
    }

    fn signal(&self, signal: libc::c_int) {
        // SAFETY: kill takes no pointer.
        self.0.iter().for_each(|id| _ = unsafe { libc::kill(*id, signal) });
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        self.signal(libc::SIGCONT);
    }
}

#[test]
#[ignore = "e2e/test databases"]
fn the_certificate_of_the_database_is_verified() {
    let mut scene = Scene::with(Postgres::start_with_tls(), "");
    scene.url = scene.database.tls_url("localhost");
    scene.database.ask(TABLE);
    Authority::new(scene.database.folder(), "other");
    let keys = format!("caFile: {}, {COLUMNS}", scene.database.ca_file().display());
    for (right, wrong, expected) in
        [("authority.crt", "other.crt", "UnknownIssuer"), ("@localhost", "@127.0.0.1", "not valid for name")]
    {
        let (is_valid, said) = run("--check", &scene.config(&keys, "").replace(right, wrong));
        assert!(!is_valid && said.contains(expected), "{wrong}: {said}");
    }
    let _bridge = scene.bridge(&keys);
    scene.publish_numbers(0..100);
    scene.until_numbers(100);
    assert_eq!(scene.database.ask("SELECT bool_and(ssl) FROM pg_stat_ssl WHERE pid <> pg_backend_pid()"), "t");
}

#[test]
#[ignore = "e2e/soak bridges"]
fn a_frozen_database_is_waited_for_and_gets_each_row_once() {
    let scene = Scene::new("");
    scene.database.ask(TABLE);
    let bridge = scene.bridge(COLUMNS);
    scene.publish_numbers(0..100);
    scene.until_numbers(100);
    let frozen = Frozen::of(&scene.database);
    scene.publish_numbers(100..200);
    bridge.until_logged("no answer within");
    scene.until_state("waiting");
    assert_eq!(bridge.get("/healthz"), "ok\n");
    drop(frozen);
    scene.until_drained();
    scene.until_numbers(200);
    scene.until_state("running");
    bridge.until_metric("rejected_total 0");
}
