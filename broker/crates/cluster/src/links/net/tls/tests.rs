//! Mutual TLS on loopback, with generated certificates.

use std::fs;
use std::path::Path;
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::{LocalSet, spawn_local};

use super::handshakes::Identity;
use super::*;
use crate::limits::{PEER_HANDSHAKE_MS, PEER_HANDSHAKES_PER_ADDRESS_MAX, PEER_HANDSHAKES_PER_SECOND_MAX};

struct Ca {
    pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Ca {
    fn new() -> Ca {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("a key");
        let pem = params.self_signed(&key).expect("a certificate").pem();
        Ca { pem, issuer: Issuer::new(params, key) }
    }

    /// The files of a node that trusts this CA and has a certificate of `of`.
    fn files(&self, directory: &Path, of: &Ca) -> TlsFiles {
        let key = KeyPair::generate().expect("a key");
        // The name matches no address, because addresses are not compared.
        let params = CertificateParams::new(vec!["*.peers.example".to_string()]).expect("a name");
        let certificate = params.signed_by(&key, &of.issuer).expect("a certificate");
        let file = |name: &str, pem: String| {
            let path = directory.join(name);
            fs::write(&path, pem).expect("a file");
            path
        };
        TlsFiles {
            ca_file: file("ca.crt", self.pem.clone()),
            cert_file: file("tls.crt", certificate.pem()),
            key_file: file("tls.key", key.serialize_pem()),
        }
    }
}

fn on_one_thread(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    LocalSet::new().block_on(&runtime, test);
}

/// A network with the certificates of these files.
fn net(files: TlsFiles) -> TlsNet {
    TlsNet::new(files, &["%n.peers.example".to_owned()]).expect("good files")
}

fn free_address() -> String {
    mqtt_test_support::broker::free_address().to_string()
}

/// Sends a word from a node with `client` to one with `server`, and returns the answer.
async fn echo(server: TlsFiles, client: TlsFiles) -> io::Result<Vec<u8>> {
    echo_between(&net(server), &net(client)).await
}

async fn echo_between(server: &TlsNet, client: &TlsNet) -> io::Result<Vec<u8>> {
    let address = free_address();
    let mut listener = server.listen(&address).await?;
    spawn_local(async move {
        let Ok(incoming) = listener.accept().await else { return };
        if let Ok(mut stream) = incoming.await {
            let mut word = [0; 5];
            if stream.read_exact(&mut word).await.is_ok() {
                // The test checks whether the word arrives.
                let _ = stream.write_all(&word).await;
                let _ = stream.shutdown().await;
            }
        }
    });
    let mut stream = client.connect(&address).await?;
    stream.write_all(b"hello").await?;
    stream.flush().await?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await?;
    Ok(answer)
}

fn directories<const N: usize>() -> [tempfile::TempDir; N] {
    std::array::from_fn(|_| tempfile::tempdir().expect("a directory"))
}

#[test]
fn two_nodes_of_one_ca_talk_whatever_their_addresses() {
    on_one_thread(async {
        let ([a, b], ca) = (directories(), Ca::new());
        let answer = echo(ca.files(a.path(), &ca), ca.files(b.path(), &ca)).await;
        assert_eq!(answer.expect("an answer"), b"hello");
    });
}

#[test]
fn a_client_of_another_ca_is_refused() {
    on_one_thread(async {
        let ([a, b], ours, theirs) = (directories(), Ca::new(), Ca::new());
        // It would accept the server; only the server refuses.
        let answer = echo(ours.files(a.path(), &ours), ours.files(b.path(), &theirs)).await;
        assert!(answer.is_err(), "{answer:?}");
    });
}

#[test]
fn a_server_of_another_ca_is_refused() {
    on_one_thread(async {
        let ([a, b], ours, theirs) = (directories(), Ca::new(), Ca::new());
        let answer = echo(ours.files(a.path(), &theirs), ours.files(b.path(), &ours)).await;
        assert!(answer.is_err(), "{answer:?}");
    });
}

#[test]
fn files_that_do_not_fit_are_named() {
    let ([a, b], ca) = (directories(), Ca::new());
    let mut files = ca.files(a.path(), &ca);
    files.key_file = ca.files(b.path(), &ca).key_file;
    let error = format!("{:#}", files.load().err().expect("they do not fit"));
    assert!(error.contains("tls.key"), "{error}");
    files.cert_file = a.path().join("absent.crt");
    let error = format!("{:#}", files.load().err().expect("one is missing"));
    assert!(error.contains("absent.crt"), "{error}");
}

#[test]
fn a_renewed_certificate_is_used_without_a_restart() {
    on_one_thread(async {
        tokio::time::pause();
        let ([a], ca, renewed) = (directories(), Ca::new(), Ca::new());
        let files = ca.files(a.path(), &ca);
        let identity = Identity::read(files.clone()).expect("good files");
        let before = identity.current();
        fs::write(&files.ca_file, "not a certificate").expect("a file");
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(identity.current().authorities.roots, before.authorities.roots, "a broken file changes nothing");
        renewed.files(a.path(), &renewed);
        fs::remove_file(&files.ca_file).expect("a file");
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_ne!(identity.current().own.cert, before.own.cert, "it does not depend on the authorities");
    });
}

/// As on Kubernetes when the keys are replaced: a running pod gets the new `ca.crt` and the certificate of its next key.
#[test]
fn a_node_whose_certificate_is_for_its_next_key_trusts_a_new_authority() {
    on_one_thread(async {
        let ([a, next, b], old, new) = (directories(), Ca::new(), Ca::new());
        let (files, restarted) = (old.files(a.path(), &old), new.files(b.path(), &new));
        let running = net(files.clone());
        for ca_file in [&files.ca_file, &restarted.ca_file] {
            fs::write(ca_file, format!("{}{}", new.pem, old.pem)).expect("a file");
        }
        fs::copy(new.files(next.path(), &new).cert_file, &files.cert_file).expect("a file");
        let restarted = net(restarted);
        let mut tries = 0..100;
        while echo_between(&running, &restarted).await.is_err() {
            tries.next().expect("the files are read again");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        assert_eq!(echo_between(&restarted, &running).await.expect("an answer"), b"hello");
    });
}

#[test]
fn a_certificate_is_good_for_the_names_in_it_alone() {
    on_one_thread(async {
        let ([a, b], ca) = (directories(), Ca::new());
        let (server, client) = (net(ca.files(a.path(), &ca)), net(ca.files(b.path(), &ca)));
        let address = free_address();
        let mut listener = server.listen(&address).await.expect("a free address");
        let (outgoing, incoming) = tokio::join!(client.connect(&address), listener.accept());
        let (outgoing, incoming) = (outgoing.expect("a peer"), incoming.expect("a peer").await.expect("a peer"));
        for stream in [outgoing, incoming] {
            assert_eq!(stream.prove("node-1"), Ok(()));
            assert_eq!(stream.prove("node.1"), Err("node.1.peers.example".to_owned()));
        }
    });
    let shop = CertificateParams::new(vec!["shop.example".to_owned()]).expect("a name");
    let shop = shop.self_signed(&KeyPair::generate().expect("a key")).expect("a certificate");
    let shop = ParsedCertificate::try_from(shop.der()).expect("a certificate");
    let names = ["127.0.0.1".to_owned(), "%n.peers.example".to_owned()];
    assert_eq!(prove(Some(&shop), &names, "shop"), Err("127.0.0.1 or shop.peers.example".to_owned()));
    assert_eq!(prove(Some(&shop), &["%n.example".to_owned()], "shop"), Ok(()));
    assert!(prove(None, &names, "shop").is_err());
}

#[test]
fn k13_who_connects_without_a_certificate_keeps_no_peer_out() {
    on_one_thread(async {
        let ([a, b], ca) = (directories(), Ca::new());
        let (server, client) = (net(ca.files(a.path(), &ca)), net(ca.files(b.path(), &ca)));
        let address = free_address();
        let mut listener = server.listen(&address).await.expect("a free address");
        let mut silent = Vec::new();
        for _ in 0..=PEER_HANDSHAKES_PER_ADDRESS_MAX {
            silent.push(TcpStream::connect(&address).await.expect("the port is open"));
        }
        // Nobody asks for streams here, as if the cluster thread were busy: the oldest connection is ended all the same.
        let ended = tokio::time::timeout(Duration::from_millis(PEER_HANDSHAKE_MS / 2), silent[0].read_u8()).await;
        assert!(ended.expect("it makes room").is_err());
        let (outgoing, incoming) = tokio::join!(client.connect(&address), listener.accept());
        assert!(outgoing.is_ok() && incoming.is_ok());
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn k13_an_address_that_connects_too_often_is_refused_until_the_next_second() {
    on_one_thread(async {
        let ([a, b], ca) = (directories(), Ca::new());
        let (server, client) = (net(ca.files(a.path(), &ca)), net(ca.files(b.path(), &ca)));
        let address = free_address();
        let mut listener = server.listen(&address).await.expect("a free address");
        spawn_local(async move { while listener.accept().await.is_ok() {} });
        let flood_from = async |source: &str| {
            for _ in 0..PEER_HANDSHAKES_PER_SECOND_MAX {
                let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
                socket.bind(source.parse().expect("an address")).expect("loopback");
                socket.connect(address.parse().expect("an address")).await.expect("the port is open");
            }
        };
        flood_from("127.0.0.2:0").await;
        assert!(client.connect(&address).await.is_ok(), "each address has a rate of its own");
        let mut floods = 0..20;
        while client.connect(&address).await.is_ok() {
            // A new second may begin in the middle of a flood.
            floods.next().expect("the address is refused");
            flood_from("127.0.0.1:0").await;
        }
        let mut tries = 0..100;
        while client.connect(&address).await.is_err() {
            tries.next().expect("the address is let in again");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    });
}

#[test]
fn names_stand_for_all_their_addresses() {
    on_one_thread(async {
        let ([a], ca) = (directories(), Ca::new());
        let net = net(ca.files(a.path(), &ca));
        assert_eq!(net.resolve("host:7883").await.expect("itself"), ["host:7883"]);
        let found = net.resolve("dns://localhost:7883").await.expect("loopback");
        assert!(found.contains(&"127.0.0.1:7883".to_string()), "{found:?}");
    });
}
