//! The log on each place: what is durable comes back, once, to one process, and damage is found.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::identity::{GroupId, NodeId, NodeIncarnation};
use mqtt_node::config::Config;
use mqtt_storage::{GroupLog, Health, Log, Options, Place, Recovered, Store};
use mqtt_test_support::servers::{Postgres, Redis, Server};
use tokio::sync::oneshot;

use crate::storage::proxy::Proxy;

pub(crate) const NODE: NodeId = NodeId(7);

pub(crate) fn run<T>(test: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    tokio::task::LocalSet::new().block_on(&runtime, test)
}

/// The place that this configuration file names.
pub(crate) fn place(text: &str) -> Place {
    Config::check(&mqtt_node::cli::Run::default(), text).expect("a configuration").storage
}

pub(crate) fn database(url: &str) -> Place {
    place(&format!("storage: {{ url: \"{url}\" }}"))
}

pub(crate) fn directory(path: &Path) -> Place {
    place(&format!("data_dir: {}", path.display()))
}

pub(crate) async fn open(place: &Place) -> (Store, Log, Recovered) {
    let store = Store::open(place, "node", NODE).await.expect("a place");
    let options = Options { identity: store.origin.node.0, limits: store.limits() };
    let (log, recovered) = Log::open(store.disk().expect("a disk"), options).await.expect("a log");
    (store, log, recovered)
}

/// Appends at once; the future is ready when the entry is durable.
pub(crate) fn append<P: Into<Bytes>>(
    group: &GroupLog,
    payload: P,
) -> impl Future<Output = std::io::Result<()>> + use<P> {
    let (tell, told) = oneshot::channel();
    group.append([(group.next_index(), payload.into())], move |verdict| {
        let _ = tell.send(verdict);
    });
    async move { told.await.expect("a verdict") }
}

pub(crate) async fn entries(group: &GroupLog) -> Vec<Bytes> {
    let (mut entries, mut next) = (Vec::new(), group.first_index());
    while next < group.next_index() {
        let read = group.read(next..group.next_index(), 1 << 20).await.expect("entries");
        next += read.len() as u64;
        entries.extend(read.into_iter().map(|(_, payload)| payload));
    }
    entries
}

/// An entry of a size and with bytes that follow from its number.
fn payload(number: u64) -> Bytes {
    let bytes = if number.is_multiple_of(50) { 5 << 20 } else { number as usize % 10 * 1_000 };
    vec![number as u8; bytes + 1].into()
}

/// Three lives of a node, each of which ends without a farewell.
fn a_node_finds_everything_that_was_durable(place: &Place) {
    for life in 0..3 {
        run(a_life(place, life));
    }
}

pub(crate) async fn a_life(place: &Place, life: u64) {
    const PER_LIFE: u64 = 70;
    let (store, log, recovered) = open(place).await;
    assert_eq!((store.origin.node, store.origin.incarnation.0), (NODE, life + 1));
    assert_eq!((&recovered.damaged[..], recovered.torn), (&[][..], None));
    assert_eq!(log.identity().as_deref(), (life > 0).then_some(&b"of a cluster"[..]));
    log.save_identity(Bytes::from_static(b"of a cluster")).await.expect("a record");

    let group = log.group(GroupId(3));
    let kept = group.first_index();
    assert_eq!(group.next_index(), life * PER_LIFE);
    assert_eq!(entries(&group).await, (kept..life * PER_LIFE).map(payload).collect::<Vec<_>>());
    // What follows is never stored: it is cut off and written anew.
    let cut = append(&group, "another history");
    cut.await.expect("durable");
    group.truncate_from(life * PER_LIFE, |_| {});
    let appended: Vec<_> = (0..PER_LIFE).map(|number| append(&group, payload(life * PER_LIFE + number))).collect();
    for durable in appended {
        durable.await.expect("durable");
    }

    assert_eq!(group.load(1).map(|value| value[0]), life.checked_sub(1).map(|before| before as u8));
    group.save(1, vec![life as u8].into()).await.expect("a value");
    let snapshot = group.read_snapshot().await.expect("no error");
    assert_eq!(snapshot.is_some(), life > 0);
    if let Some(snapshot) = snapshot {
        assert_eq!(snapshot.meta()[..], [life as u8 - 1]);
        let stored = snapshot.map().await.expect("a sound snapshot");
        assert_eq!(stored.data, vec![life as u8 - 1; 5 * 200_000]);
    }
    let piece = Bytes::from(vec![life as u8; 200_000]);
    group.write_snapshot(vec![life as u8].into(), std::iter::repeat_n(piece, 5)).await.expect("a snapshot");
    group.purge_to(life * PER_LIFE + 10);
    append(&log.group(GroupId(4)), "after the purge").await.expect("durable");
}

#[test]
#[ignore = "e2e/test databases"]
fn everything_durable_comes_back_from_a_directory() {
    let folder = tempfile::tempdir().expect("a folder");
    a_node_finds_everything_that_was_durable(&directory(&folder.path().join("data")));
}

#[test]
#[ignore = "e2e/test databases"]
#[cfg(target_os = "linux")]
fn a_directory_is_made_and_opened_in_a_parent_that_cannot_be_read() {
    use std::os::unix::fs::PermissionsExt;

    use rustix::thread::{CapabilitySet, CapabilitySets, capabilities, set_capabilities};

    let parent = tempfile::tempdir().expect("a folder");
    let set_mode = |mode| std::fs::set_permissions(parent.path(), PermissionsExt::from_mode(mode)).expect("a mode");
    set_mode(0o311);
    let without_privileges = || {
        // Capabilities belong to a thread, and to those that it starts.
        let own = capabilities(None).expect("capabilities");
        set_capabilities(None, CapabilitySets { effective: CapabilitySet::empty(), ..own })
            .expect("fewer capabilities");
        std::fs::read_dir(parent.path()).expect_err("not readable");
        for start in 1..3 {
            run(async {
                let (store, log, _) = open(&directory(&parent.path().join("data"))).await;
                assert_eq!(store.origin.incarnation.0, start);
                log.close().await.expect("closed");
            });
        }
    };
    std::thread::scope(|scope| scope.spawn(without_privileges).join()).expect("no panic");
    set_mode(0o700);
}

#[test]
#[ignore = "e2e/test databases"]
fn everything_durable_comes_back_from_postgres() {
    let server = Postgres::start();
    a_node_finds_everything_that_was_durable(&database(&server.own_url()));
    let files = server.ask("SELECT string_agg(DISTINCT split_part(file, '-', 1), ' ') FROM mqtt_broker.pieces");
    assert_eq!(files, "identity log snapshot", "nothing unfinished is left");
}

#[test]
#[ignore = "e2e/test databases"]
fn everything_durable_comes_back_from_redis() {
    let server = Redis::start();
    a_node_finds_everything_that_was_durable(&database(&Redis::url(server.address())));
}

#[test]
#[ignore = "e2e/test databases"]
fn damage_in_postgres_is_found_and_never_read() {
    let server = Postgres::start();
    let third =
        "WHERE start = (SELECT start FROM pieces WHERE file LIKE 'log-%' ORDER BY file, start OFFSET 3 LIMIT 1)";
    for (schema, damage) in
        [("changed", "UPDATE pieces SET bytes = set_byte(bytes, 100, 77)"), ("gone", "DELETE FROM pieces")]
    {
        let place = place(&format!("storage: {{ url: \"{}\", schema: {schema} }}", server.own_url()));
        run(async {
            let (_store, log, _) = open(&place).await;
            for number in 1..9 {
                append(&log.group(GroupId(3)), payload(number)).await.expect("durable");
            }
            log.close().await.expect("closed");
        });
        server.ask(&format!("SET search_path TO {schema}; {damage} {third}"));
        run(async {
            let (_store, log, recovered) = open(&place).await;
            assert!(!recovered.damaged.is_empty(), "{damage}: {recovered:?}");
            assert!(log.group(GroupId(3)).read(0..9, 1 << 20).await.is_err());
        });
    }
}

#[test]
#[ignore = "e2e/test databases"]
fn a_node_in_postgres_has_one_process_and_an_older_one_can_write_nothing_more() {
    a_node_has_one_process(&Postgres::start());
}

#[test]
#[ignore = "e2e/test databases"]
fn a_node_in_redis_has_one_process_and_an_older_one_can_write_nothing_more() {
    a_node_has_one_process(&Redis::start());
}

fn a_node_has_one_process<S: Server>(server: &S) {
    let (direct, proxy) = (database(&S::url(server.address())), Proxy::start(server.address()));
    run(async {
        let (_first, log, _) = open(&database(&S::url(proxy.address))).await;
        let group = log.group(GroupId(3));
        append(&group, "of the first").await.expect("durable");

        let error = Store::open(&direct, "node", NODE).await.err().expect("the node is in use");
        assert!(error.to_string().contains("node node is in use by another process"), "{error}");

        proxy.close(true);
        let late = append(&group, "too late");
        let (second, others, _) = open(&direct).await;
        assert_eq!(second.origin.incarnation.0, 2);
        append(&others.group(GroupId(3)), "of the second").await.expect("durable");
        proxy.close(false);
        let error = late.await.expect_err("another process is the node");
        assert!(error.to_string().contains("another process has become node node"), "{error}");
        assert!(matches!(log.health(), Health::Failed(_)), "{:?}", log.health());
        append(&group, "never").await.expect_err("nothing more");
        assert_eq!(entries(&others.group(GroupId(3))).await, ["of the first", "of the second"]);
    });
}

#[test]
#[ignore = "e2e/test databases"]
fn another_node_takes_the_place_of_one_in_postgres_that_can_write_nothing_more() {
    another_node_takes_its_place(&Postgres::start());
}

#[test]
#[ignore = "e2e/test databases"]
fn another_node_takes_the_place_of_one_in_redis_that_can_write_nothing_more() {
    another_node_takes_its_place(&Redis::start());
}

fn another_node_takes_its_place<S: Server>(server: &S) {
    let place = database(&S::url(server.address()));
    let refused = async |gone: NodeIncarnation| {
        let opened = Store::open_in_place_of(&place, "node", gone).await;
        opened.err().expect("refused").to_string()
    };
    run(async {
        let (first, log, _) = open(&place).await;
        let (gone, group) = (first.origin, log.group(GroupId(3)));
        append(&group, "of the node").await.expect("durable");
        let unknown = refused(NodeIncarnation { node: NodeId(8), ..gone }).await;
        assert!(unknown.contains("no state of node node"), "{unknown}");
        append(&group, "and more").await.expect("durable");

        // It is connected, but whoever asks has been told that it is gone.
        let heir = Store::open_in_place_of(&place, "node", gone).await.expect("its place");
        let options = Options { identity: heir.origin.node.0, limits: heir.limits() };
        let (taken, _) = Log::open(heir.disk().expect("a disk"), options).await.expect("a log");
        let error = append(&group, "too late").await.expect_err("it has lost its place");
        assert!(error.to_string().contains("another process has become node node"), "{error}");
        assert_eq!(entries(&taken.group(GroupId(3))).await, ["of the node", "and more"]);
        assert!(refused(gone).await.contains("is in use by another process"), "one heir at a time");

        taken.close().await.expect("closed");
        drop((taken, heir));
        let (back, log, _) = open(&place).await;
        assert_eq!(back.origin.node, gone.node);
        assert!(refused(gone).await.contains("is in use by another process"), "it has come back");
        append(&log.group(GroupId(3)), "again").await.expect("durable");
    });
}

#[test]
#[ignore = "e2e/test databases"]
fn writes_to_postgres_wait_while_it_is_away_and_are_made_once() {
    writes_wait(Postgres::start());
}

#[test]
#[ignore = "e2e/test databases"]
fn writes_to_redis_wait_while_it_is_away_and_are_made_once() {
    writes_wait(Redis::start());
}

fn writes_wait<S: Server>(mut server: S) {
    let proxy = Proxy::start(server.address());
    let place = database(&S::url(proxy.address));
    run(async {
        let (store, log, _) = open(&place).await;
        let group = log.group(GroupId(3));
        let mut written = Vec::new();
        for round in 0..6 {
            let appended: Vec<_> = (0..20).map(|number| append(&group, payload(round * 20 + number + 1))).collect();
            match round % 3 {
                0 => proxy.cut(),
                1 => {
                    server.kill();
                    let unhealthy = async {
                        while !matches!(log.health(), Health::Short(_)) {
                            tokio::time::sleep(Duration::from_millis(20)).await;
                        }
                    };
                    tokio::time::timeout(mqtt_test_support::broker::PATIENCE, unhealthy)
                        .await
                        .expect("it says that it waits");
                    server.run();
                }
                _ => proxy.delay(Duration::from_millis(5)),
            }
            for durable in appended {
                durable.await.expect("durable");
            }
            written.extend((0..20).map(|number| payload(round * 20 + number + 1)));
        }
        assert_eq!(log.health(), Health::Healthy);
        assert_eq!(entries(&group).await, written);
        drop((log, group, store));
        let (_store, log, recovered) = open(&place).await;
        assert_eq!((&recovered.damaged[..], recovered.torn), (&[][..], None));
        assert_eq!(entries(&log.group(GroupId(3))).await, written);
    });
}

#[test]
#[ignore = "e2e/test databases"]
fn a_postgres_that_has_lost_what_it_confirmed_is_not_written_to() {
    let server = Postgres::start();
    let proxy = Proxy::start(server.address());
    run(async {
        let (_store, log, _) = open(&database(&Postgres::url(proxy.address))).await;
        let group = log.group(GroupId(3));
        append(&group, "confirmed").await.expect("durable");
        proxy.close(true);
        // As if a standby had taken over that lagged behind.
        server.ask("DELETE FROM mqtt_broker.pieces WHERE start = (SELECT max(start) FROM mqtt_broker.pieces)");
        proxy.close(false);
        let error = append(&group, "on top").await.expect_err("a gap");
        assert!(error.to_string().contains("has lost what it had confirmed"), "{error}");
    });
}

#[test]
#[ignore = "e2e/test databases"]
fn a_postgres_without_fsync_is_refused_unless_that_is_accepted() {
    let server = Postgres::start();
    server.set("fsync", "off");
    run(async {
        let error = Store::open(&database(&server.own_url()), "node", NODE).await.err().expect("refused");
        assert!(error.to_string().contains("fsync = off"), "{error}");
        let accepted = place(&format!("storage: {{ url: \"{}\", accept_weaker: true }}", server.own_url()));
        Store::open(&accepted, "node", NODE).await.expect("accepted");
    });
}

#[test]
#[ignore = "e2e/test databases"]
fn a_redis_that_confirms_before_it_writes_is_refused_unless_that_is_accepted() {
    let server = Redis::start_with(&["--appendfsync", "everysec"]);
    let url = Redis::url(server.address());
    run(async {
        let error = Store::open(&database(&url), "node", NODE).await.err().expect("refused");
        assert!(error.to_string().contains("appendfsync always"), "{error}");
        let accepted = place(&format!("storage: {{ url: \"{url}\", accept_weaker: true }}"));
        Store::open(&accepted, "node", NODE).await.expect("accepted");
    });
}

#[test]
#[ignore = "e2e/test databases"]
fn postgres_is_reached_with_tls_under_the_name_in_its_certificate_only() {
    a_server_is_known_by_its_certificate(&Postgres::start_with_tls());
}

#[test]
#[ignore = "e2e/test databases"]
fn redis_is_reached_with_tls_under_the_name_in_its_certificate_only() {
    a_server_is_known_by_its_certificate(&Redis::start_with_tls());
}

fn a_server_is_known_by_its_certificate<S: Server>(server: &S) {
    let at = |host: &str, ca: &str| place(&format!("storage: {{ url: \"{}\"{ca} }}", server.tls_url(host)));
    let ca = format!(", ca_file: {}", server.ca_file().display());
    run(async {
        let (_store, log, _) = open(&at("localhost", &ca)).await;
        append(&log.group(GroupId(3)), "encrypted").await.expect("durable");
        // A start waits for a while before it gives up.
        let (another, unknown) = (at("127.0.0.1", &ca), at("localhost", ""));
        let (another, unknown) =
            tokio::join!(Store::open(&another, "other", NODE), Store::open(&unknown, "another", NODE));
        for (opened, what) in [(another, "another name"), (unknown, "an unknown authority")] {
            let error = opened.err().expect(what);
            assert!(error.to_string().contains("ertificate"), "{what}: {error}");
        }
    });
}

#[test]
#[ignore = "e2e/test databases"]
fn a_full_postgres_refuses_writes_and_later_takes_them_again() {
    a_full_server_refuses(&Postgres::start());
}

#[test]
#[ignore = "e2e/test databases"]
fn a_full_redis_refuses_writes_and_later_takes_them_again() {
    a_full_server_refuses(&Redis::start());
}

fn a_full_server_refuses<S: Server>(server: &S) {
    let place = database(&S::url(server.address()));
    run(async {
        let (store, log, _) = open(&place).await;
        let group = log.group(GroupId(3));
        append(&group, "before").await.expect("durable");
        server.set_full(true);
        for _ in 0..3 {
            let error = append(&group, "too much").await.expect_err("no space");
            assert_eq!((error.kind(), log.health()), (std::io::ErrorKind::StorageFull, Health::Full), "{error}");
        }
        server.set_full(false);
        append(&group, "after").await.expect("durable");
        assert_eq!((log.health(), log.writes_without_space()), (Health::Healthy, 3));
        drop((log, group, store));
        let (_store, log, recovered) = open(&place).await;
        assert_eq!((&recovered.damaged[..], recovered.torn), (&[][..], None));
        assert_eq!(entries(&log.group(GroupId(3))).await, ["before", "after"]);
    });
}
