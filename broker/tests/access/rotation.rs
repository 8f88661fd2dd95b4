//! A login lasts as long as its password, its key or its certificate, and each of those can be replaced without a disconnect.

use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use mqtt_test_support::authority::Authority;
use mqtt_test_support::broker::passwd;
use mqtt_test_support::http::{read_request, respond};
use serde_json::json;

use crate::access::broker::{Broker, free_address};
use crate::access::client::{Client, connected, dial};
use crate::access::openssl::{Device, Listener, certificates, files, of};
use crate::access::token::{TokenKey, at, key_set};
use crate::access::wire::*;

/// A broker whose users `root` and `ann` have the password `old` and every topic.
struct Site {
    broker: Broker,
    address: SocketAddr,
}

impl Site {
    /// `auth` has further keys of that section.
    fn start(auth: &str) -> Site {
        let (address, folder) = (free_address(), tempfile::tempdir().unwrap());
        ["root", "ann"].iter().for_each(|user| passwd(&folder.path().join("users"), user, "old", &[]));
        std::fs::write(folder.path().join("acl"), "pattern #\n").unwrap();
        let config = format!(
            "node: {{ workers: 2 }}\nauth: {{ password_file: FOLDER/users, acl_file: FOLDER/acl, {auth} }}\n\
             listeners: [{{ url: 'mqtt://{address}' }}]"
        );
        Site { broker: Broker::start(folder, &config), address }
    }

    #[track_caller]
    fn connect(&self, connect: Connect, user: &str, password: &str) -> Client {
        connected(self.address, &Connect { user: Some(user.into()), password: Some(password.into()), ..connect })
    }

    #[track_caller]
    fn client(&self, user: &str, password: &str) -> Client {
        self.connect(Connect::clean(V5, ""), user, password)
    }

    fn passwd(&self, user: &str, password: &str, flags: &[&str]) {
        passwd(&self.broker.path("users"), user, password, flags);
        reload(&self.broker);
    }
}

#[track_caller]
fn reload(broker: &Broker) {
    let (status, report) = broker.call("POST /api/v1/reload", "");
    assert_eq!(status, 200, "{report}");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_changed_password_ends_its_connections_and_their_sessions_keep_their_messages() {
    let site = Site::start("");
    let mut root = site.client("root", "old");
    let mut ann = site.connect(Connect::kept(V5, "ann").will("will", "gone"), "ann", "old");
    assert_eq!((root.subscribe("will", 0), ann.subscribe("news", 1)), (0, 1));
    site.passwd("ann", "new", &[]);
    root.publishes(0x02, "news", &[], "kept");
    ann.ended(0x87);
    root.nothing();
    site.connect(Connect::kept(V5, "ann"), "ann", "new").gets("kept");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_rotated_password_disconnects_only_who_still_has_the_previous_one_at_its_end() {
    let site = Site::start("");
    let mut before = site.client("ann", "old");
    site.passwd("ann", "new", &["--keep-previous", "1h"]);
    let [mut meanwhile, mut moved] = ["old", "new"].map(|password| site.client("ann", password));
    reload(&site.broker);
    [&mut before, &mut meanwhile, &mut moved].into_iter().for_each(Client::nothing);

    let ended = std::process::Command::new(crate::access::broker::program())
        .args(["passwd", "--end-previous"])
        .arg(site.broker.path("users"))
        .output()
        .unwrap();
    assert!(ended.status.success(), "{ended:?}");
    reload(&site.broker);
    [before, meanwhile].iter_mut().for_each(|client| client.ended(0x87));
    moved.nothing();

    site.passwd("ann", "newest", &["--keep-previous", "3s"]);
    let mut newest = site.client("ann", "newest");
    moved.ended(0xa0);
    newest.nothing();
}

#[test]
#[ignore = "e2e/test processes"]
fn a_fleet_loses_its_access_at_once_and_is_told_one_after_another() {
    let site = Site::start("");
    let mut root = site.client("root", "old");
    let mut fleet = Vec::from_iter((0..400).map(|_| site.client("ann", "old")));
    fleet.iter_mut().for_each(|client| assert_eq!(client.subscribe("news", 0), 0));
    assert_eq!(root.subscribe("forged", 0), 0);
    passwd(&site.broker.path("users"), "ann", "new", &[]);
    let began = Instant::now();
    reload(&site.broker);
    root.publishes(0x02, "news", &[], "secret");
    fleet[399].publish(0, "forged", "-");
    fleet.iter_mut().for_each(|client| client.ended(0x87));
    assert!(began.elapsed() > Duration::from_secs(1), "{:?}", began.elapsed());
    root.nothing();
}

#[test]
#[ignore = "e2e/test processes"]
fn a_removed_right_holds_when_the_reload_has_answered() {
    let site = Site::start("");
    let mut root = site.client("root", "old");
    for _ in 0..10 {
        let mut readers = [(); 2].map(|()| site.client("ann", "old"));
        readers.iter_mut().for_each(|reader| assert_eq!(reader.subscribe("news", 0), 0));
        std::fs::write(site.broker.path("acl"), "user root\ntopic #\n").unwrap();
        reload(&site.broker);
        root.publishes(0x02, "news", &[], "secret");
        readers.iter_mut().for_each(|reader| reader.ended(0x87));
        std::fs::write(site.broker.path("acl"), "pattern #\n").unwrap();
        reload(&site.broker);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_token_lasts_as_long_as_its_key_and_an_issuer_that_fails_ends_nothing() {
    let [old, new] = ["old", "new"].map(TokenKey::new);
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/keys", server.local_addr().unwrap());
    // The keys, or none for a failure, and the number of requests.
    let served = Arc::new(Mutex::new((Some(key_set(&[&old])), 0)));
    let shared = served.clone();
    std::thread::spawn(move || {
        for stream in server.incoming().flatten().filter(|stream| read_request(stream).is_some()) {
            let (keys, requests) = &mut *shared.lock().unwrap();
            *requests += 1;
            respond(stream, if keys.is_some() { "200 OK" } else { "503 Away" }, keys.as_deref().unwrap_or(""));
        }
    });
    let site = Site::start(&format!("jwt: [{{ issuer: me, audience: [mqtt], jwks_url: '{url}' }}]"));
    let token = |key: &TokenKey| key.sign(&json!({"iss": "me", "aud": "mqtt", "sub": "app", "exp": at(600)}));
    // A token of an unknown key makes the broker fetch them.
    let serve = |keys: Option<String>| {
        *served.lock().unwrap() = (keys, 0);
        let unknown = Connect { password: Some(token(&TokenKey::new("unknown")).into()), ..Connect::clean(V5, "") };
        site.broker.until("the keys are fetched", || {
            dial(site.address, &unknown).next();
            served.lock().unwrap().1 > 0
        });
    };
    let by_method = Connect::clean(V5, "").with(&string(AUTH_METHOD, "OAUTH2-JWT"));
    let mut renewed = connected(site.address, &by_method.with(&string(AUTH_DATA, token(&old))));
    let mut late = site.client("app", &token(&old));

    serve(Some(key_set(&[&old, &new])));
    let raw = [string(AUTH_METHOD, "OAUTH2-JWT"), string(AUTH_DATA, token(&new))].concat();
    renewed.send(&packet(0xf0, &[&[0x19][..], &properties(V5, &raw)].concat()));
    assert_eq!(renewed.next().first, 0xf0);
    serve(None);
    reload(&site.broker);
    late.nothing();

    serve(Some(key_set(&[&new])));
    late.ended(0x87);
    renewed.nothing();
}

#[track_caller]
fn is_connected(device: &mut Device) {
    assert_eq!(device.ask(PINGREQ).as_deref(), Some(PINGRESP));
}

#[track_caller]
fn is_disconnected(device: &mut Device, reason: u8) {
    let packet = device.packet().unwrap();
    assert_eq!((packet[0], packet[2]), (0xe0, reason), "{packet:?}");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_new_ca_disconnects_nobody_and_a_removed_one_its_own_clients() {
    for user_from in ["user_from: cn", ""] {
        let folder = files("v3 ann ca; ca next; CN=ann v3 renewed next; cp ca.crt clients.pem");
        let tls = format!("{}, client_ca_file: FOLDER/clients.pem, {user_from}", certificates(&["server"]));
        let listener = Listener::start(folder, &tls);
        let mut old = listener.connect(&of("ann")).unwrap();
        listener.run("cat next.crt >> clients.pem");
        reload(&listener.broker);
        let mut new = listener.connect(&of("renewed")).unwrap();
        is_connected(&mut old);

        listener.run("cp next.crt new.pem; mv new.pem clients.pem");
        reload(&listener.broker);
        is_disconnected(&mut old, 0x87);
        is_connected(&mut new);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_connection_ends_when_its_certificate_expires() {
    let listener = Listener::with_client_ca(files("cp ca.crt clients.pem"), "clients.pem", "");
    let authority = Authority::new(listener.broker.folder.path(), "devices");
    listener.run("cat devices.crt >> clients.pem");
    reload(&listener.broker);
    let end = at(4);
    authority.sign_until("brief", &["ann"], end);
    authority.sign("lasting", &["ann"]);
    let [mut brief, mut lasting] = ["brief", "lasting"].map(|name| listener.connect(&of(name)).unwrap());
    is_disconnected(&mut brief, 0xa0);
    assert!(at(0) >= end);
    is_connected(&mut lasting);
}
