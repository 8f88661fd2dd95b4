//! Bug reports about clients and neighbours that made a broker unavailable to others: file descriptors, passwords, the
//! admin port, files.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

use mqtt_test_support::broker::program;
use mqtt_test_support::http::websocket_upgrade;
use mqtt_test_support::timing::bound;

use crate::reports::broker::{Broker, free_address};
use crate::reports::client::{Client, connected};
use crate::reports::connecting::{as_user, counted, start, start_in};
use crate::reports::wire::*;

/// eclipse-mosquitto/mosquitto#948 and #1505, emqx/emqx#253, CVE-2017-7652: at the limit on descriptors the broker stops for good.
#[test]
#[ignore = "e2e/test processes"]
fn clients_that_take_every_descriptor_stop_nothing() {
    let (broker, address) = start("data_dir: FOLDER/data");
    let process = broker.process_id().to_string();
    // The broker has already read its limit and computed its reserve from it, so it now meets an error, which must be
    // temporary.
    let used = std::fs::read_dir(format!("/proc/{process}/fd")).unwrap().count();
    let limit = used + 30;
    assert!(
        Command::new("prlimit")
            .args(["--pid", &process, &format!("--nofile={limit}:{limit}")])
            .status()
            .unwrap()
            .success()
    );
    let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
    let silent: Vec<TcpStream> = (0..60).filter_map(|_| TcpStream::connect(address).ok()).collect();
    // The log must continue in a new file meanwhile.
    let payload = "x".repeat(900_000);
    let acknowledged = |number: &u32| {
        let id = publisher.publish_with(3, &format!("large/{}", number % 4), &[], &payload);
        let got = publisher.next();
        assert!(got.first == 0xe0 || got.bytes() == answer(PUBACK, id), "{got:?}");
        got.first == PUBACK
    };
    let stored = (0..90).take_while(acknowledged).count();
    drop(silent);
    broker.until("it stores again by itself", || {
        let mut client = Client::dial(address, V5);
        client.send(&[Connect::clean(V5, "again").bytes(), publish(V5, 0x33, "large/0", 1, &[], "again")].concat());
        std::iter::from_fn(|| client.receive()).any(|got| got.bytes() == answer(PUBACK, 1))
    });
    assert!(broker.ask("GET /healthz").contains(" 200 "));
    connected(address, &Connect::kept(V5, "newcomer"));
    let log = std::fs::read_to_string(broker.path("log")).unwrap();
    let warnings = log.lines().filter(|line| line.contains("cannot accept")).count();
    assert!(warnings <= 60, "{warnings} warnings, {stored} publishes stored");
}

/// The same with a limit that the broker knows from its start: it keeps the reserve free.
#[test]
#[ignore = "e2e/test processes"]
fn clients_never_get_the_last_descriptors() {
    let address = free_address();
    let folder = tempfile::tempdir().unwrap();
    let config = format!("node: {{ workers: 1 }}\nlisteners: [{{ url: \"mqtt://{address}\" }}]\ndata_dir: FOLDER/data");
    let broker = Broker::start_limited(folder, &config, 200);
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", broker.process_id())).unwrap();
    let files = limits.lines().find_map(|line| line.strip_prefix("Max open files")).unwrap();
    assert_eq!(files.split_whitespace().next(), Some("200"), "the soft limit is raised to the hard one");
    let silent: Vec<TcpStream> = (0..180).filter_map(|_| TcpStream::connect(address).ok()).collect();
    broker.until("some are refused", || {
        let log = std::fs::read_to_string(broker.path("log")).unwrap();
        log.contains("refused a connection")
    });
    for _ in 0..5 {
        assert!(broker.ask("GET /healthz").contains(" 200 "), "probes are answered meanwhile");
    }
    let open = || std::fs::read_dir(format!("/proc/{}/fd", broker.process_id())).unwrap().count();
    let before = open();
    assert!(before < 180, "{before} of 200 descriptors");
    let strangers: Vec<TcpStream> = (0..60).map(|_| TcpStream::connect(broker.admin).unwrap()).collect();
    assert!(broker.ask("GET /healthz").contains(" 200 "));
    assert!(open() <= before + 20, "{} strangers at the admin port get an eighth of the reserve", strangers.len());
    drop(silent);
    broker.until("clients are served again", || {
        let mut client = Client::dial(address, V5);
        client.try_send(&Connect::clean(V5, "later").bytes()) && client.receive().is_some()
    });
}

/// WeBankFinTech/DeFiBus#33 behind one address: after a restart, hundreds of clients with passwords come at once.
#[test]
#[ignore = "e2e/test processes"]
fn many_clients_of_one_address_log_in_at_once_and_none_is_refused_for_it() {
    let folder = tempfile::tempdir().unwrap();
    // Quick hashes, as Mosquitto writes them, so that the test is quick: what is tried is the queue.
    crate::reports::quick_passwords(folder.path(), 300);
    let (broker, address) = start_in(folder, "auth: { password_file: FOLDER/users, no_match: allow }");
    let clients: Vec<(usize, Client)> = (0..300)
        .map(|number| {
            let mut client = Client::dial(address, V5);
            let user = format!("device-{number}");
            client.send(&as_user(Connect::clean(V5, &user), &user).bytes());
            (number, client)
        })
        .collect();
    for (number, mut client) in clients {
        let connack = client.next();
        assert_eq!((connack.first, connack.body[1]), (0x20, 0), "{number}: {connack:?}");
    }
    assert_eq!(counted(&broker, "mqtt_broker_connects_refused_total"), 0);
}

/// emqx/emqx#13184 and #18218: one bad device locks out all who share its address.
#[test]
#[ignore = "e2e/test processes"]
fn wrong_passwords_of_one_user_keep_no_right_password_out() {
    let folder = tempfile::tempdir().unwrap();
    crate::reports::quick_passwords(folder.path(), 30);
    let (_broker, address) = start_in(folder, "auth: { password_file: FOLDER/users, no_match: allow }");
    let wrong = |number: usize| {
        let mut client = Client::dial(address, V5);
        let connect = as_user(Connect::clean(V5, "wrong"), "device-0");
        client.send(&Connect { password: Some(format!("wrong {number}").into()), ..connect }.bytes());
        client
    };
    let flood: Vec<Client> = (0..40).map(wrong).collect();
    for number in 0..30 {
        let user = format!("device-{number}");
        // Even the correct password of the user that the others try.
        connected(address, &as_user(Connect::clean(V5, &user), &user));
    }
    for mut client in flood {
        client.refused(0x86, 4);
    }
}

/// A user's name cannot be told by SCRAM's salt, nor by what a refusal says.
#[test]
#[ignore = "e2e/test processes"]
fn scram_gives_users_and_others_a_salt_that_stays() {
    let folder = tempfile::tempdir().unwrap();
    crate::reports::passwords(folder.path(), &["ann"]);
    let (_broker, address) = start_in(folder, "auth: { password_file: FOLDER/users, no_match: allow }");
    let challenge = |user: &str| {
        let mut client = Client::dial(address, V5);
        let first = format!("n,,n={user},r=nonce");
        let connect =
            Connect::clean(V5, user).with(&string(AUTH_METHOD, "SCRAM-SHA-256")).with(&string(AUTH_DATA, first));
        client.send(&connect.bytes());
        let auth = client.next();
        let data = String::from_utf8(auth.property(1, AUTH_DATA).unwrap()[2..].to_vec()).unwrap();
        data.split_once(",s=").unwrap().1.to_owned()
    };
    for user in ["ann", "nobody"] {
        assert_eq!(challenge(user), challenge(user), "{user}");
    }
    assert_ne!(challenge("nobody"), challenge("nobody else"));
    assert_eq!(challenge("nobody").len(), challenge("ann").len());
}

/// A guesser can begin any number of exchanges before the first one fails.
#[test]
#[ignore = "e2e/test processes"]
fn scram_exchanges_that_begin_together_are_delayed_by_each_others_failures() {
    let folder = tempfile::tempdir().unwrap();
    crate::reports::passwords(folder.path(), &["ann"]);
    let (_broker, address) = start_in(folder, "auth: { password_file: FOLDER/users, no_match: allow }");
    let with = |data: &str| [string(AUTH_METHOD, "SCRAM-SHA-256"), string(AUTH_DATA, data)].concat();
    let begin = |_| {
        let mut client = Client::dial(address, V5);
        client.send(&Connect::clean(V5, "guesser").with(&with("n,,n=ann,r=nonce")).bytes());
        let challenge = String::from_utf8(client.next().property(1, AUTH_DATA).unwrap()[2..].to_vec()).unwrap();
        let last = format!("c=biws,{},p={}=", challenge.split(',').next().unwrap(), "A".repeat(43));
        (client, packet(0xf0, &[&[0x18], &properties(V5, &with(&last))[..]].concat()))
    };
    let begun: Vec<(Client, Vec<u8>)> = (0..10).map(begin).collect();
    let start = Instant::now();
    for (mut client, proof) in begun {
        client.send(&proof);
        client.refused(0x87, 5);
    }
    // Six are free, and then 0.1, 0.2, 0.4 and 0.8 s pass.
    assert!(start.elapsed() >= Duration::from_millis(1_500), "{:?}", start.elapsed());
}

/// The kubelet restarts a pod whose probe is not answered: silent neighbours must not be able to starve it.
#[test]
#[ignore = "e2e/test processes"]
fn silent_connections_to_the_admin_port_starve_no_probe() {
    let (broker, _) = start("");
    let _silent: Vec<TcpStream> = (0..300).filter_map(|_| TcpStream::connect(broker.admin).ok()).collect();
    for path in ["/healthz", "/readyz", "/metrics"] {
        let start = Instant::now();
        assert!(broker.ask(&format!("GET {path}")).contains(" 200 "), "{path}");
        assert!(start.elapsed() < bound(2_000, 4_000), "{path}: {:?}", start.elapsed());
    }
}

/// hassio-addons/addon-mqtt#17, eclipse-mosquitto/mosquitto#1584: a password file that is half written or empty puts everybody out;
/// #1566: one that was saved on Windows lets its first user in no more.
#[test]
#[ignore = "e2e/test processes"]
fn a_password_file_is_taken_when_it_is_whole() {
    let folder = tempfile::tempdir().unwrap();
    crate::reports::passwords(folder.path(), &["ann", "bob"]);
    let whole = std::fs::read_to_string(folder.path().join("users")).unwrap();
    std::fs::write(folder.path().join("users"), format!("\u{feff}{whole}")).unwrap();
    let (broker, address) = start_in(folder, "auth: { password_file: FOLDER/users, no_match: allow }");
    let mut ann = connected(address, &as_user(Connect::clean(V5, "ann"), "ann"));
    for bad in ["", "# nobody\n", &whole[..20], &whole[..whole.len() - 10]] {
        std::fs::write(broker.path("users"), bad).unwrap();
        let answer = broker.ask("POST /api/v1/reload");
        assert!(answer.contains(" 422 ") && answer.contains("auth.password_file"), "{bad:?}: {answer}");
        ann.nothing();
        connected(address, &as_user(Connect::clean(V5, "bob"), "bob"));
    }
    std::fs::write(broker.path("users"), &whole).unwrap();
    assert!(broker.ask("POST /api/v1/reload").contains(" 200 "));
    // The content of an invalid file is not revealed.
    std::fs::write(broker.path("users"), "s3cret-token\n").unwrap();
    let answer = broker.ask("POST /api/v1/reload");
    assert!(answer.contains(" 422 ") && !answer.contains("s3cret"), "{answer}");
    assert!(!std::fs::read_to_string(broker.path("log")).unwrap().contains("s3cret"));
}

/// shamblett/mqtt_client#383: MQTT on the WebSocket port, or TLS on a plain one, is met with silence. nori0428/mod_websocket#42:
/// a browser takes its sub-protocol only as it spelled it.
#[test]
#[ignore = "e2e/test processes"]
fn a_websocket_port_tells_at_once_what_is_no_websocket() {
    let address = free_address();
    let config = format!(
        "limits: {{ connect_ms: 60000 }}\n\
         listeners: [{{ url: \"ws://{address}\", allow_anonymous: true, origins: [\"https://app.example\"] }}]"
    );
    let broker = Broker::start(tempfile::tempdir().unwrap(), &config);
    for (bytes, words) in
        [(Connect::clean(V3, "a").bytes(), "MQTT where HTTP"), (vec![0x16, 3, 1, 0, 5], "TLS where HTTP")]
    {
        let mut stream = TcpStream::connect(address).unwrap();
        let start = Instant::now();
        stream.write_all(&bytes).unwrap();
        let _ = stream.read_to_end(&mut Vec::new());
        assert!(start.elapsed() < bound(5_000, 30_000), "{words}");
        broker.until(words, || std::fs::read_to_string(broker.path("log")).unwrap().contains(words));
    }
    let ask = |more: &str| {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.write_all(websocket_upgrade("MQTT", more).as_bytes()).unwrap();
        let mut answer = [0; 1024];
        let count = stream.read(&mut answer).unwrap();
        String::from_utf8_lossy(&answer[..count]).into_owned()
    };
    assert!(ask("").contains("Sec-WebSocket-Protocol: MQTT\r\n"));
    assert!(ask("origin: https://app.example\r\n").contains(" 101 "));
    assert!(ask("origin: https://evil.example\r\n").contains(" 403 "));
}

/// eclipse-mosquitto/mosquitto#2040: an environment variable that a composition file left empty.
#[test]
#[ignore = "e2e/test processes"]
fn an_empty_variable_means_unset() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("broker.yaml"), "listeners: [{ url: \"mqtt://127.0.0.1:0\" }]\n").unwrap();
    let mut command = Command::new(program());
    command.args(["--check-config", "--config"]).arg(folder.path().join("broker.yaml"));
    for name in ["PASSWORD_FILE", "WORKERS", "ADMIN", "LISTEN", "DATA_DIR", "LOG"] {
        command.env(format!("MQTT_BROKER_{name}"), "");
    }
    let said = command.output().unwrap();
    assert!(said.status.success(), "{}", String::from_utf8_lossy(&said.stderr));
}

/// eclipse-mosquitto/mosquitto#2460: `localhost` is two addresses, and a client takes the one that nobody listens on.
#[test]
#[ignore = "e2e/test processes"]
fn a_host_with_several_addresses_is_listened_on_at_all() {
    use std::net::ToSocketAddrs as _;
    let port = free_address().port();
    let config = format!("listeners: [{{ url: \"mqtt://localhost:{port}\" }}]");
    let broker = Broker::start(tempfile::tempdir().unwrap(), &config);
    for address in ("localhost", port).to_socket_addrs().unwrap() {
        broker.until("it listens", || TcpStream::connect(address).is_ok());
    }
}
