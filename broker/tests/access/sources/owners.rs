//! A session belongs to a user of one source.

use serde_json::json;

use super::*;
use crate::access::openssl::{Listener, certificates, files, of};
use crate::access::token::{TokenKey, at, key_set};

/// A user name and a password; the empty name is an anonymous client.
type Credentials<'a> = (&'a str, &'a str);

const ANN: Credentials<'_> = ("ann", "right");
const ANONYMOUS: Credentials<'_> = ("", "");
const FILE: &str = "password_file: FOLDER/users";
const ISSUERS: &str = "jwt: [{ issuer: staff, audience: [mqtt], jwks_file: FOLDER/keys }, \
                       { issuer: partners, audience: [mqtt], jwks_file: FOLDER/keys }]";

/// A broker with a store, at which everybody may use every topic.
struct Site {
    broker: Broker,
    address: SocketAddr,
    key: TokenKey,
}

impl Site {
    fn start(auth: &str) -> Site {
        let (folder, address, key) = (tempfile::tempdir().unwrap(), free_address(), TokenKey::new("one"));
        ["ann", "bob"].iter().for_each(|user| passwd(&folder.path().join("users"), user, "right", &[]));
        std::fs::write(folder.path().join("acl"), "topic readwrite #\npattern readwrite #\n").unwrap();
        std::fs::write(folder.path().join("keys"), key_set(&[&key])).unwrap();
        Site { broker: Broker::start(folder, &config(address, auth)), address, key }
    }

    fn restart(self, auth: &str) -> Site {
        let address = free_address();
        Site { broker: Broker::start(self.broker.terminate().1, &config(address, auth)), address, key: self.key }
    }

    /// A new cluster with a backup of this one.
    fn restore(self, auth: &str) -> Site {
        self.ctl(&format!("backup {}", self.broker.path("backup").display()));
        let (folder, address) = (self.broker.kill(), free_address());
        std::fs::remove_dir_all(folder.path().join("data")).unwrap();
        let broker = Broker::start(folder, &format!("{}\nrestore_from: FOLDER/backup", config(address, auth)));
        Site { broker, address, key: self.key }
    }

    #[track_caller]
    fn ctl(&self, words: &str) -> String {
        let output = self.broker.ctl(words.split(' ')).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
    }

    fn token(&self, issuer: &str, user: &str) -> String {
        self.key.sign(&json!({ "iss": issuer, "aud": "mqtt", "sub": user, "exp": at(600) }))
    }

    fn dial(&self, connect: Connect, (user, password): Credentials<'_>) -> Client {
        let given = |text: &str| (!user.is_empty()).then(|| text.into());
        dial(self.address, &Connect { user: given(user), password: given(password), ..connect })
    }

    /// Leaves a session with a queued message.
    #[track_caller]
    fn fill(&self, client_id: &str, owner: Credentials<'_>) {
        let mut client = self.dial(Connect::kept(V5, client_id), owner);
        assert!(!client.accepted());
        assert_eq!(client.subscribe(client_id, 1), 1);
        client.disconnect();
        let mut publisher = self.dial(Connect::clean(V5, ""), ANONYMOUS);
        publisher.accepted();
        publisher.publishes(2, client_id, &[], "private");
    }

    #[track_caller]
    fn refuses(&self, client_id: &str, other: Credentials<'_>) {
        for connect in [Connect::kept(V5, client_id), Connect::clean(V5, client_id), Connect::clean(V3, client_id)] {
            self.dial(connect, other).refused(0x87, 5);
        }
    }

    #[track_caller]
    fn resumes(&self, client_id: &str, owner: Credentials<'_>) -> Client {
        let mut client = self.dial(Connect::kept(V5, client_id), owner);
        assert!(client.accepted(), "the session of {client_id} is gone");
        client.gets("private");
        client
    }

    #[track_caller]
    fn until_logged(&self, words: &str) {
        self.broker.until(words, || std::fs::read_to_string(self.broker.path("log")).unwrap().contains(words));
    }
}

fn config(address: SocketAddr, auth: &str) -> String {
    format!(
        "data_dir: FOLDER/data\nlisteners: [{{ url: 'mqtt://{address}', allow_anonymous: true }}]\n\
         auth: {{ acl_file: FOLDER/acl, {auth} }}"
    )
}

/// A source `keys` that accepts every password, and is not told the user name.
fn keys(server: &Server) -> String {
    let login = format!("{{ url: 'http://{}/', fields: {{ key: '${{password}}' }} }}", server.address);
    format!("sources: [{{ name: keys, http: {{ format: emqx, login: {login} }} }}]")
}

#[test]
#[ignore = "e2e/test processes"]
fn no_other_identity_takes_a_session_or_its_connection_also_after_a_restore() {
    let server = Server::start();
    let auth = format!("{FILE}, {ISSUERS}, {}", keys(&server));
    let mut site = Site::start(&auth);
    let [false_ann, dora, false_dora] =
        [("partners", "ann"), ("staff", "dora"), ("partners", "dora")].map(|(issuer, user)| site.token(issuer, user));
    let cases = [
        ("token-for-file-user", ANN, ("x", &*false_ann)),
        ("other-issuer", ("x", &*dora), ("x", &*false_dora)),
        ("unchecked-name", ("x", &*dora), ("dora", "a key")),
        ("of-unchecked-name", ("dora", "a key"), ("x", &*dora)),
        ("anonymous", ANN, ANONYMOUS),
        ("of-anonymous", ANONYMOUS, ANN),
    ];
    for (client_id, owner, other) in cases {
        site.fill(client_id, owner);
        site.refuses(client_id, other);
    }
    site.until_logged("of the source auth.password_file");
    site = site.restore(&auth);
    for (client_id, owner, other) in cases {
        site.refuses(client_id, other);
        let mut connected = site.resumes(client_id, owner);
        site.refuses(client_id, other);
        connected.nothing();
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_session_keeps_its_owner_when_logins_end_or_every_client_id_is_allowed() {
    let mut site = Site::start(FILE);
    site.fill("lamp", ANN);
    site = site.restart("");
    [ANONYMOUS, ANN].into_iter().for_each(|other| site.refuses("lamp", other));
    site.fill("from-before-logins", ANONYMOUS);
    site = site.restart(&format!("{FILE}, client_id: any"));
    [ANONYMOUS, ("bob", "right")].into_iter().for_each(|other| site.refuses("lamp", other));
    site.resumes("lamp", ANN).disconnect();
    site.refuses("lamp", ANONYMOUS);
    site.resumes("from-before-logins", ANN);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_client_cannot_renew_its_token_with_that_of_another_issuer() {
    let site = Site::start(ISSUERS);
    let proof = |issuer| [string(0x15, "OAUTH2-JWT"), string(0x16, site.token(issuer, "ann"))].concat();
    let renewal = |issuer| packet(0xf0, &[&[0x19][..], &properties(V5, &proof(issuer))].concat());
    let mut ann = dial(site.address, &Connect::kept(V5, "lamp").with(&proof("staff")));
    ann.accepted();
    ann.send(&renewal("staff"));
    assert_eq!(ann.next().first, 0xf0);
    ann.send(&renewal("partners"));
    ann.ended(0x87);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_reload_that_ties_client_ids_to_users_ends_the_connections_with_other_ids() {
    let site = Site::start(FILE);
    let mut clients = ["bob-1", "ann-1", ""].map(|client_id| site.dial(Connect::clean(V5, client_id), ANN));
    clients.iter_mut().for_each(|client| _ = client.accepted());
    let path = site.broker.path("broker.yaml");
    let config = std::fs::read_to_string(&path).unwrap().replace("auth: { ", "auth: { client_id: prefix, ");
    std::fs::write(path, config).unwrap();
    site.broker.ask("POST /api/v1/reload");
    clients[0].ended(0x87);
    clients[1..].iter_mut().for_each(Client::nothing);
}

#[test]
#[ignore = "e2e/test processes"]
fn moved_users_keep_their_sessions() {
    let mut site = Site::start(&format!("{FILE}, stored_users: true"));
    let password = site.ctl("user create pump");
    for (client_id, owner) in
        [("lamp", ANN), ("pump", ("pump", &*password)), ("shared", ("bob", "right")), ("open", ANONYMOUS)]
    {
        site.fill(client_id, owner);
    }
    let auth = format!("stored_users: true, {ISSUERS}");
    site = site.restart(&auth);
    let [ann, pump, eve] = ["ann", "pump", "eve"].map(|user| site.token("staff", user));
    site.refuses("lamp", ("x", &ann));

    let moved = ["auth.password_file", "auth.stored_users", "auth.password_file, user: bob", "auth.anonymous"]
        .map(|from| format!("{{ from: {from}, to: 'auth.jwt[staff]' }}"));
    let file = std::fs::read_to_string(site.broker.path("broker.yaml")).unwrap();
    let file = file.replace("stored_users: true", &format!("stored_users: true, moved_users: [{}]", moved.join(", ")));
    std::fs::write(site.broker.path("broker.yaml"), file).unwrap();
    site.broker.until("the entries are in force", || site.broker.call("POST /api/v1/reload", "").0 == 200);
    site.ctl("user delete pump --yes");
    site.refuses("lamp", ("x", &eve));
    site.refuses("lamp", ("x", &site.token("partners", "ann")));
    let sessions = [("lamp", &ann), ("pump", &pump), ("shared", &eve), ("open", &eve)];
    sessions.iter().for_each(|(client_id, token)| site.resumes(client_id, ("x", token)).disconnect());

    site = site.restart(&format!("{FILE}, {auth}"));
    site.refuses("lamp", ANN);
    for (client_id, token) in sessions {
        assert!(site.dial(Connect::kept(V5, client_id), ("x", token)).accepted(), "the entries can go");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_token_with_the_name_of_a_stored_user_is_another_user() {
    let site = Site::start(&format!("stored_users: true, {ISSUERS}"));
    let (password, token) = (site.ctl("user create pump"), site.token("staff", "pump"));
    site.fill("stored", ("pump", &password));
    site.fill("token", ("x", &token));
    site.refuses("stored", ("x", &token));
    site.refuses("token", ("pump", &password));
    let mut connected = site.dial(Connect::clean(V5, "connected"), ("x", &token));
    connected.accepted();
    site.ctl("user delete pump --yes");
    connected.nothing();
    site.resumes("token", ("x", &token));
    assert!(!site.dial(Connect::kept(V5, "stored"), ("x", &token)).accepted());
}

#[test]
#[ignore = "e2e/test processes"]
fn a_device_and_a_user_of_the_first_password_file_are_two_users() {
    let site = Site::start(FILE);
    passwd(&site.broker.path("devices"), "pump", "right", &[]);
    let auth = format!("{FILE}, devices: {{ password_file: FOLDER/devices }}");
    let site = site.restart(&auth);
    site.fill("pump", ("pump", "right"));
    passwd(&site.broker.path("users"), "pump", "another", &[]);
    site.restart(&auth).refuses("pump", ("pump", "another"));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_certificate_keeps_its_session_when_it_is_enrolled_and_shares_none_with_a_password() {
    let (folder, plain, address) = (files("v3 ann ca; v3 pump ca"), free_address(), free_address());
    passwd(&folder.path().join("users"), "ann", "right", &[]);
    std::fs::write(folder.path().join("acl"), "pattern readwrite %u/#\n").unwrap();
    let tls = format!("{}, client_ca_file: FOLDER/ca.crt, user_from: cn", certificates(&["server"]));
    let config = format!(
        "listeners: [{{ url: 'mqtt://{plain}' }}, {{ url: 'mqtts://{address}', tls: {{ {tls} }} }}]\n\
         auth: {{ {FILE}, acl_file: FOLDER/acl, stored_users: true }}"
    );
    let listener = Listener { broker: Broker::start(folder, &config), address };
    let by_certificate = |name| listener.open(&of(name)).ask(&Connect::kept(V5, name).bytes()).unwrap()[2..4].to_vec();
    let by_password = |name: &str| {
        let connect = Connect { user: Some(name.into()), password: Some("right".into()), ..Connect::kept(V5, name) };
        dial(plain, &connect).next().body[..2].to_vec()
    };
    assert_eq!([by_password("ann"), by_certificate("ann"), by_certificate("pump")], [[0, 0], [0, 0x87], [0, 0]]);
    assert_eq!(listener.broker.call("PUT /api/v1/stored-users/pump", r#"{"password": "right"}"#).0, 200);
    assert_eq!([by_password("pump"), by_certificate("pump"), by_password("pump")], [[0, 0x87], [1, 0], [0, 0x87]]);
}
