//! A node that meets data or a peer that it cannot read says so, with the remedy, and writes nothing.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;

use mqtt_model::identity::NodeId;
use mqtt_storage::{Log, Options, Place, Store};
use mqtt_test_support::broker::{PATIENCE, program};
use mqtt_test_support::servers::{Postgres, Redis, Server};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tempfile::{TempDir, tempdir};

use crate::upgrades::nodes::{Alone, FILES, Nodes, files, log};
use crate::upgrades::releases::{FIRST, SECOND, unpack};

const START_THE_NEWER: &str = "start the newer release on it again";

/// The broker ends with status 1 and a line that has all of these words.
#[track_caller]
fn is_refused(alone: &Alone, folder: TempDir, words: &[&str]) -> TempDir {
    let (status, folder) = alone.spawn(&program(), folder).wait();
    let log = log(folder.path());
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(
        log.lines().any(|line| words.iter().all(|word| line.contains(word))),
        "{words:?} are not in a line of:\n{log}"
    );
    folder
}

#[track_caller]
fn is_refused_and_untouched(folder: TempDir, words: &[&str]) {
    let before = files(folder.path());
    let folder = is_refused(&Alone::new(FILES), folder, words);
    assert_eq!(files(folder.path()), before, "{words:?}");
}

#[test]
#[ignore = "e2e/test upgrade"]
fn the_data_of_the_first_release_is_named_and_left_untouched() {
    let words = ["written by release 0.1", "start 0.1 on it again", "e2e/releases/export-0.1 BACKUP_FILE"];
    is_refused_and_untouched(unpack(FIRST), &words);
}

/// The data directory of release 0.2, with these files changed.
fn with_changed(names: &[&str], change: impl Fn(&mut Vec<u8>, u64)) -> TempDir {
    let folder = unpack(SECOND);
    let path = |name: &str| folder.path().join("data").join(name);
    let node = u64::from_str_radix(&std::fs::read_to_string(path("node")).unwrap()[..16], 16).unwrap();
    for name in names {
        let mut bytes = std::fs::read(path(name)).unwrap();
        change(&mut bytes, node);
        std::fs::write(path(name), bytes).unwrap();
    }
    folder
}

/// The checksum of storage, which begins with the node's id.
fn checksum(node: u64, parts: &[&[u8]]) -> [u8; 4] {
    crc32c::crc32c_append(crc32c::crc32c(&node.to_le_bytes()), &parts.concat()).to_le_bytes()
}

#[test]
#[ignore = "e2e/test upgrade"]
fn a_node_file_of_a_newer_format_is_not_mended_from_its_copy() {
    for name in ["node", "node-copy"] {
        let line = "format 2 and whatever follows";
        let folder = with_changed(&[name], |bytes, _| {
            *bytes = format!("{line} {:08x}\n", crc32c::crc32c(line.as_bytes())).into()
        });
        is_refused_and_untouched(folder, &["the file node has format 2", START_THE_NEWER]);
    }
}

#[test]
#[ignore = "e2e/test upgrade"]
fn an_identity_of_a_newer_format_is_left_untouched() {
    const COPIES: [&str; 2] = ["identity", "identity-copy"];
    let folder = with_changed(&COPIES, |bytes, _| bytes[6] = 9);
    is_refused_and_untouched(folder, &["the file identity has format 9", START_THE_NEWER]);
    let folder = with_changed(&COPIES, |bytes, node| {
        bytes[20] = 99;
        let checksum = checksum(node, &[&bytes[20..]]);
        bytes[16..20].copy_from_slice(&checksum);
    });
    is_refused_and_untouched(folder, &["the data has cluster version 99", "run the release that wrote it"]);
}

#[test]
#[ignore = "e2e/test upgrade"]
fn a_segment_of_a_newer_format_is_not_taken_for_a_torn_write() {
    let folder = with_changed(&["log-0000000000000001"], |bytes, node| {
        bytes[7] = b'2';
        let table = u32::from_le_bytes(bytes[28..32].try_into().unwrap()) as usize;
        let checksum = checksum(node, &[&bytes[..32], &bytes[36..][..table]]);
        bytes[32..36].copy_from_slice(&checksum);
    });
    is_refused_and_untouched(folder, &["a log segment has format 2", START_THE_NEWER]);
}

/// Stores a vote in a format of the future.
fn store_a_newer_vote(place: &Place) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    tokio::task::LocalSet::new().block_on(&runtime, async {
        let store = Store::open(place, "node", NodeId(7)).await.unwrap();
        let options = Options { identity: store.origin.node.0, limits: store.limits() };
        let (log, _) = Log::open(store.disk().unwrap(), options).await.unwrap();
        log.group(mqtt_model::identity::GroupId::CONTROL).save(1, vec![99, 1, 2].into()).await.unwrap();
        log.close().await.unwrap();
    });
}

#[test]
#[ignore = "e2e/test upgrade"]
fn a_log_of_a_newer_format_is_left_untouched() {
    let folder = unpack(SECOND);
    store_a_newer_vote(&Place::Directory(folder.path().join("data")));
    is_refused_and_untouched(folder, &["the log has format 99", START_THE_NEWER]);
}

#[test]
#[ignore = "e2e/test databases"]
fn a_newer_schema_or_log_in_postgres_is_left_untouched() {
    let server = Postgres::start();
    let alone = Alone::new(&format!("storage: {{ url: \"{}\" }}", server.own_url()));
    let place = mqtt_storage::PostgresPlace::new(&server.own_url(), "mqtt_broker".into(), None, false).unwrap();
    store_a_newer_vote(&Place::Postgres(Box::new(place)));
    let rows = |table: &str| {
        server.ask(&format!("SELECT md5(string_agg(t::text, '' ORDER BY t::text)) FROM mqtt_broker.{table} t"))
    };
    let pieces = rows("pieces");
    is_refused(&alone, tempdir().unwrap(), &["the log has format 99", START_THE_NEWER]);

    server.ask("INSERT INTO mqtt_broker.migrations SELECT count(*) FROM mqtt_broker.migrations");
    let nodes = rows("nodes");
    is_refused(&alone, tempdir().unwrap(), &["written by a newer version", "start that version"]);
    assert_eq!((rows("pieces"), rows("nodes")), (pieces, nodes));
}

#[test]
#[ignore = "e2e/test databases"]
fn keys_of_a_newer_format_in_redis_are_left_untouched() {
    const KEY: &str = "{mqtt_broker:node}:node";
    let server = Redis::start();
    server.ask(&format!("HSET {KEY} format 2"));
    let alone = Alone::new(&format!("storage: {{ url: \"{}\" }}", Redis::url(server.address())));
    is_refused(&alone, tempdir().unwrap(), &[KEY, "has format 2", START_THE_NEWER]);
    assert_eq!([server.ask("DBSIZE"), server.ask(&format!("HLEN {KEY}"))], [Some(":1".into()), Some(":1".into())]);
}

#[test]
#[ignore = "e2e/test upgrade"]
fn a_peer_of_a_newer_protocol_is_named() {
    // Protocols 99 and from 98, no cluster, node 2 in its run 3, process 4; its name, address and version; a field of the future.
    is_named(
        b"\x63\x62\x00\x02\x03\x04\x05other\x03a:7\x059.0.0\x01",
        "no link to other at a:7: it speaks link protocols 98 to 99",
    );
}

/// A node without data gets this hello again and again.
fn is_named(hello: &[u8], sentence: &str) {
    let nodes = Nodes::new(2);
    let broker = nodes.spawn(1, &program(), tempdir().unwrap(), 2, "");
    broker.until("it waits for its peers", || broker.ask("GET /readyz").contains("it has no data"));
    let mut greeted = 0;
    broker.until("it names the peer", || {
        greeted += usize::from(greet(&nodes, hello).is_ok());
        greeted >= 5 && broker.ask("GET /readyz").contains(sentence)
    });
    let answer = broker.ask("GET /readyz");
    assert!(answer.contains(" 503 ") && !answer.contains("--begin-anew"), "{answer}");
    let refused = broker.ask_with("POST /api/v1/recovery", r#"{"begin_anew": true}"#);
    assert!(refused.contains(" 409 ") && refused.contains(sentence), "{refused}");
    let log = log(broker.folder.path());
    let warnings = log.lines().filter(|line| line.contains("WARN") && line.contains(sentence)).count();
    assert!((1..=3).contains(&warnings), "not each of {greeted} hellos is logged: {log}");
}

/// Sends a hello to the second node, and reads its own.
fn greet(nodes: &Nodes, hello: &[u8]) -> std::io::Result<()> {
    let socket = TcpStream::connect(nodes.peers[1])?;
    socket.set_read_timeout(Some(PATIENCE))?;
    let connection = rustls::ClientConnection::new(peer_tls(nodes.pki.path()), nodes.peers[1].ip().into()).unwrap();
    let mut stream = rustls::StreamOwned::new(connection, socket);
    stream.write_all(&[&(hello.len() as u32).to_be_bytes(), hello].concat())?;
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    stream.read_exact(&mut vec![0; u32::from_be_bytes(length) as usize])
}

fn peer_tls(pki: &Path) -> Arc<rustls::ClientConfig> {
    let certificate = |name: &str| CertificateDer::from_pem_file(pki.join(name)).unwrap();
    let mut roots = rustls::RootCertStore::empty();
    roots.add(certificate("authority.crt")).unwrap();
    let builder = rustls::ClientConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into());
    let builder = builder.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots);
    let key = PrivateKeyDer::from_pem_file(pki.join("node.key")).unwrap();
    builder.with_client_auth_cert(vec![certificate("node.crt")], key).unwrap().into()
}
