//! Key servers as providers run them: keys rotate, the server is away or has moved, and a proxy is in the way.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use mqtt_test_support::http::{read_request, respond};
use mqtt_test_support::timing::bound;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::json;

use crate::access::authority::Authority;
use crate::access::broker::{Broker, free_address};
use crate::access::client::Client;
use crate::access::token::{TokenKey, at, key_set};
use crate::access::wire::*;

/// Counts as an address of the internet, but a connection to it stays on this machine.
const PUBLIC_HOST: &str = "0.0.0.0";

/// The heads of the requests that a server has got.
type Heads = Arc<Mutex<Vec<String>>>;

fn head(stream: &mut impl Read) -> String {
    read_request(stream).unwrap_or_default().0.join("\n")
}

/// Serves `keys` at `/keys`, or 503 while there are none, and redirects `/to/LOCATION`, and `/loop` to itself.
struct KeyServer {
    address: SocketAddr,
    keys: Arc<Mutex<String>>,
    heads: Heads,
}

impl KeyServer {
    fn start(keys: &[&TokenKey], tls: Option<ServerConfig>) -> KeyServer {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = KeyServer { address: listener.local_addr().unwrap(), keys: Arc::default(), heads: Arc::default() };
        server.serve(keys);
        let (keys, heads, tls) = (server.keys.clone(), server.heads.clone(), tls.map(Arc::new));
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                match tls.clone().map(|tls| ServerConnection::new(tls).unwrap()) {
                    Some(tls) => answer(&mut StreamOwned::new(tls, stream), &keys, &heads),
                    None => answer(&mut stream, &keys, &heads),
                }
            }
        });
        server
    }

    /// With a certificate of `FOLDER/ca.crt`.
    fn start_with_tls(keys: &[&TokenKey], folder: &Path) -> KeyServer {
        Authority::new(folder, "ca").sign("server", &["localhost", PUBLIC_HOST]);
        let chain = vec![CertificateDer::from_pem_file(folder.join("server.crt")).unwrap()];
        let key = PrivateKeyDer::from_pem_file(folder.join("server.key")).unwrap();
        let builder = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
        let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        KeyServer::start(keys, Some(builder.with_single_cert(chain, key).unwrap()))
    }

    fn serve(&self, keys: &[&TokenKey]) {
        *self.keys.lock().unwrap() = if keys.is_empty() { String::new() } else { key_set(keys) };
    }
}

fn answer(stream: &mut (impl Read + Write), keys: &Mutex<String>, heads: &Heads) {
    let head = head(stream);
    let (path, keys) = (head.split(' ').nth(1).unwrap_or_default(), keys.lock().unwrap().clone());
    let status = match path.strip_prefix("/to/").or((path == "/loop").then_some(path)) {
        Some(location) => format!("301 Moved\r\nlocation: {location}"),
        None if keys.is_empty() => "503 Away".to_owned(),
        None => "200 OK".to_owned(),
    };
    heads.lock().unwrap().push(head);
    respond(stream, &status, keys);
}

/// A proxy for `ann` with the password `p@ss`, whose tunnels all lead to `server`.
fn proxy(server: SocketAddr) -> (SocketAddr, Heads) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, heads) = (listener.local_addr().unwrap(), Heads::default());
    let seen = heads.clone();
    std::thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let head = head(&mut client);
            seen.lock().unwrap().push(head.clone());
            if !head.contains("Basic YW5uOnBAc3M=") {
                let _ = client.write_all(b"HTTP/1.1 407 Who\r\n\r\n");
                continue;
            }
            let _ = client.write_all(b"HTTP/1.1 200 OK\r\n\r\n");
            let server = TcpStream::connect(server).unwrap();
            let back = (server.try_clone().unwrap(), client.try_clone().unwrap());
            for (mut from, mut to) in [(client, server), back] {
                std::thread::spawn(move || std::io::copy(&mut from, &mut to));
            }
        }
    });
    (address, heads)
}

/// A broker with one issuer for each address, which is also its name.
fn start(folder: tempfile::TempDir, urls: &[&str], variables: &[(&str, &str)]) -> (Broker, SocketAddr) {
    let address = free_address();
    let ca_file = Some(folder.path().join("ca.crt")).filter(|path| path.exists());
    let issuer = |url| json!({"issuer": url, "audience": ["mqtt"], "jwks_url": url, "jwks_ca_file": ca_file});
    let auth = json!({"no_match": "allow", "jwt": urls.iter().map(issuer).collect::<Vec<_>>()});
    let config = format!("node: {{ workers: 1 }}\nauth: {auth}\nlisteners: [{{ url: \"mqtt://{address}\" }}]");
    (Broker::start_with_variables(folder, &config, variables), address)
}

fn login(address: SocketAddr, issuer: &str, key: &TokenKey, seconds: i64) -> Client {
    let token = key.sign(&json!({"iss": issuer, "aud": "mqtt", "sub": "ann", "exp": at(seconds)}));
    let (user, password) = (Some(key.id.clone().into_bytes()), Some(token.into_bytes()));
    let mut client = Client::dial(address, V5);
    client.send(&Connect { user, password, ..Connect::clean(V5, "") }.bytes());
    client
}

fn log(broker: &Broker) -> String {
    std::fs::read_to_string(broker.path("log")).unwrap()
}

#[test]
#[ignore = "e2e/test processes"]
fn the_first_token_of_a_new_key_is_admitted_and_made_up_keys_share_one_request() {
    let [old, new, newer] = ["old", "new", "newer"].map(TokenKey::new);
    let server = KeyServer::start(&[&old], None);
    let url = format!("http://{}/keys", server.address);
    let (_broker, address) = start(tempfile::tempdir().unwrap(), &[&url], &[]);
    login(address, &url, &old, 600).accepted();
    server.serve(&[&old, &new]);
    login(address, &url, &new, 600).accepted();

    // All of these wait for the end of the pause after that request.
    let (began, before) = (Instant::now(), server.heads.lock().unwrap().len());
    server.serve(&[&new, &newer]);
    let made_up = |number| login(address, &url, &TokenKey::new(&format!("made-up-{number}")), 600);
    let mut strangers: Vec<Client> = (0..100).map(made_up).collect();
    let mut first = login(address, &url, &newer, 600);
    login(address, &url, &new, 600).accepted();
    first.accepted();
    strangers.iter_mut().for_each(|stranger| stranger.refused(0x86, 4));
    let (requests, pauses) = (server.heads.lock().unwrap().len() - before, began.elapsed().as_secs() / 5);
    assert!(requests as u64 <= 1 + pauses, "{requests} requests in {:?}", began.elapsed());
    assert!(server.heads.lock().unwrap().iter().all(|head| head.contains("user-agent: mqtt-broker/")));
}

#[test]
#[ignore = "e2e/test processes"]
fn without_keys_a_token_is_told_to_come_again_and_a_silent_server_holds_nobody_else_up() {
    let key = TokenKey::new("one");
    let (server, silent) = (KeyServer::start(&[], None), TcpListener::bind("127.0.0.1:0").unwrap());
    let [away, hanging] = [server.address, silent.local_addr().unwrap()].map(|at| format!("http://{at}/keys"));
    let (broker, address) = start(tempfile::tempdir().unwrap(), &[&away, &hanging], &[]);
    let mut waiting = login(address, &hanging, &key, 600);
    let began = Instant::now();
    login(address, &away, &key, 600).refused(0x88, 3);
    login(address, &hanging, &key, -600).refused(0x86, 4);
    assert!(began.elapsed() < bound(5_000, 9_000), "{:?}", began.elapsed());
    drop(silent);
    waiting.refused(0x88, 3);

    server.serve(&[&key]);
    broker.until("the keys have come", || {
        let code = login(address, &away, &key, 600).next().body[1];
        assert!(code == 0 || code == 0x88, "{code:#x}");
        code == 0
    });
}

#[test]
#[ignore = "e2e/test processes"]
fn redirects_are_followed_but_not_out_of_tls_and_not_forever() {
    let (key, folder) = (TokenKey::new("one"), tempfile::tempdir().unwrap());
    let (secure, plain) = (KeyServer::start_with_tls(&[&key], folder.path()), KeyServer::start(&[&key], None));
    let https = format!("https://localhost:{}", secure.address.port());
    let (moved, endless) = (format!("{https}/to//keys"), format!("{https}/loop"));
    let downgraded = format!("{https}/to/http://{}/keys", plain.address);
    let (broker, address) = start(folder, &[&moved, &downgraded, &endless], &[]);
    login(address, &moved, &key, 600).accepted();
    for (url, words) in [(downgraded, "does not begin with https://"), (endless, "redirects more than 5 times")] {
        login(address, &url, &key, 600).refused(0x88, 3);
        assert!(log(&broker).contains(words), "{words}");
    }
    assert!(plain.heads.lock().unwrap().is_empty());
}

#[test]
#[ignore = "e2e/test processes"]
fn keys_come_through_the_proxy_of_the_environment_unless_their_server_is_local_or_excepted() {
    let key = TokenKey::new("one");
    for (name, password, exceptions, is_proxy_asked, is_tunnelled) in [
        ("HTTPS_PROXY", "p%40ss", "other.example", true, true),
        ("https_proxy", "p%40ss", "", true, true),
        ("HTTPS_PROXY", "p%40ss", PUBLIC_HOST, false, false),
        ("HTTPS_PROXY", "wrong-secret", "", true, false),
        ("HTTP_PROXY", "p%40ss", "", false, false),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let server = KeyServer::start_with_tls(&[&key], folder.path());
        let (proxy, asked) = proxy(server.address);
        // Nothing listens at the first port, so only the tunnel leads to the keys.
        let (closed, open) = (free_address().port(), server.address.port());
        let [hidden, reachable] = [closed, open].map(|port| format!("https://{PUBLIC_HOST}:{port}/keys"));
        let local = format!("https://localhost:{open}/keys");
        let value = format!("http://ann:{password}@{proxy}");
        let (broker, address) =
            start(folder, &[&hidden, &reachable, &local], &[(name, value.as_str()), ("no_proxy", exceptions)]);
        let codes = [&hidden, &reachable, &local].map(|url| login(address, url, &key, 600).next().body[1]);
        let (case, asked) = (format!("{name} {password} {exceptions}"), asked.lock().unwrap().join("\n"));
        let is_refused_by_proxy = is_proxy_asked && !is_tunnelled;
        assert_eq!(
            codes,
            [!is_tunnelled, is_refused_by_proxy, false].map(|fails| if fails { 0x88 } else { 0 }),
            "{case}"
        );
        assert_eq!(asked.contains(&format!("CONNECT {PUBLIC_HOST}:{closed} ")), is_proxy_asked, "{case}");
        assert!(!asked.contains("localhost") && !server.heads.lock().unwrap().concat().contains("Basic"), "{case}");
        let log = log(&broker);
        assert_eq!(log.contains("of HTTPS_PROXY"), is_refused_by_proxy, "{case}");
        assert!(!log.contains(password), "{case}");
    }
}
