//! The client of our own programs, against real brokers.

use std::io::{self, Write as _};
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use mqtt_client::{
    Address, Backoff, Client, Connection, Connector, Credentials, Event, Message, Options, QoS, ReasonCode,
    Subscription, Transport, Version,
};
use mqtt_model::protocol::PropertyValue;
use mqtt_test_support::authority::Authority;
use mqtt_test_support::broker::{Broker, PATIENCE, free_address, program};
use tokio::time::timeout;

use crate::deployment::old_broker::{Mosquitto, mosquitto_passwd};

/// Tries the addresses in turn, as the user `ann` with a password if there is one.
struct InTurn(Vec<Address>, Option<&'static str>);

impl Connector for InTurn {
    async fn dial(&self, attempt: usize) -> io::Result<Box<dyn Transport>> {
        self.0[attempt % self.0.len()].dial(0, PATIENCE).await
    }

    fn credentials(&self) -> io::Result<Credentials> {
        let (user_name, password) = self.1.map(|password| ("ann".into(), password.into())).unzip();
        Ok(Credentials { user_name, password, authentication: None })
    }
}

/// A client with a persistent session that receives its own messages.
fn client(connector: InTurn, version: Version) -> Client<InTurn, usize> {
    let options =
        Options { version, client_id: "own".into(), session_expiry_seconds: 60, window: 16, ..Options::default() };
    let backoff = Backoff { first: Duration::from_millis(20), max: Duration::from_millis(200) };
    Client::new(Arc::new(connector), options, vec![Subscription::new("t", QoS::ExactlyOnce)], backoff)
}

/// Every 50th has more than 256 KiB.
fn payload(number: usize) -> Vec<u8> {
    number.to_be_bytes().repeat(if number.is_multiple_of(50) { 40_000 } else { 1 })
}

/// Publishes messages at QoS 2, and expects each of them once and in order. Returns Session Present of each connection.
async fn echo(mut client: Client<InTurn, usize>, count: usize, mut on_receipt: impl FnMut(usize)) -> Vec<bool> {
    let (mut connections, mut is_subscribed, mut published, mut received) = (Vec::new(), false, 0, 0);
    let exchange = async {
        while received < count || !client.is_idle() {
            while is_subscribed && published < count && client.has_room() {
                client.publish(Message::new("t", payload(published), QoS::ExactlyOnce), published).unwrap();
                published += 1;
            }
            match client.next().await {
                Ok(Event::Connected { session_present }) => connections.push(session_present),
                Ok(Event::Subscribed { .. }) => is_subscribed = true,
                Ok(Event::Published(number, result)) => assert!(result.is_ok(), "{number}: {result:?}"),
                Ok(Event::Message(message, receipt)) => {
                    assert!(message.payload == payload(received), "{:?} for {received}", &message.payload[..8]);
                    assert!(client.acknowledge(receipt, ReasonCode::SUCCESS));
                    received += 1;
                    on_receipt(received);
                }
                Ok(_) => {}
                Err(error) => assert!(!error.is_permanent(), "{error}"),
            }
        }
    };
    timeout(4 * PATIENCE, exchange).await.expect("all messages arrive");
    client.disconnect().await.unwrap();
    connections
}

#[tokio::test]
#[ignore = "e2e/test processes"]
async fn each_message_arrives_once_although_the_broker_is_killed() {
    let (unused, listener) = (free_address(), free_address());
    let config = format!("listeners: [{{ url: \"mqtt://{listener}\" }}]\ndata_dir: FOLDER/data");
    let mut broker = Some(Broker::start(tempfile::tempdir().unwrap(), &config));
    let plain = |address| Address::parse(&format!("mqtt://{address}"), || anyhow::bail!("no TLS")).unwrap();
    let client = client(InTurn(vec![plain(unused), plain(listener)], None), Version::V5);
    let connections = echo(client, 300, |received| {
        if received == 100 {
            broker = broker.take().map(|killed| Broker::spawn(killed.kill(), &config));
        }
    });
    let connections = connections.await;
    assert!(connections.len() > 1 && connections[1..].iter().all(|present| *present), "{connections:?}");
}

#[tokio::test]
#[ignore = "e2e/test processes"]
async fn mosquitto_is_reached_with_tls_in_both_versions_and_its_refusals_are_permanent() {
    let (folder, port) = (tempfile::tempdir().unwrap(), free_address().port());
    let (folder, at) = (folder.path(), folder.path().display());
    Authority::new(folder, "ca").sign("server", &["localhost"]);
    Authority::new(folder, "other");
    mosquitto_passwd(&folder.join("users"), "ann", "secret", &[]);
    let files = format!("certfile {at}/server.crt\nkeyfile {at}/server.key\npassword_file {at}/users");
    let _mosquitto = Mosquitto::start(folder, &format!("listener {port} 127.0.0.1\n{files}"));
    let connector = |ca_file: &str, password| {
        let tls = || {
            let roots = mqtt_runtime::pem::authorities(&folder.join(ca_file))?;
            let config =
                rustls::ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
                    .with_safe_default_protocol_versions()?;
            anyhow::Ok(Arc::new(config.with_root_certificates(roots).with_no_client_auth()))
        };
        InTurn(vec![Address::parse(&format!("mqtts://localhost:{port}"), tls).unwrap()], Some(password))
    };
    // The second continues the session of the first.
    for (version, session_present) in [(Version::V3_1_1, false), (Version::V5, true)] {
        assert_eq!(echo(client(connector("ca.crt", "secret"), version), 200, |_| {}).await, [session_present]);
        for (ca_file, password, words) in [("ca.crt", "wrong", "0x87"), ("other.crt", "secret", "certificate")] {
            let error = client(connector(ca_file, password), version).next().await.unwrap_err();
            assert!(error.is_permanent() && error.to_string().contains(words), "{error}");
        }
    }
}

#[tokio::test]
async fn a_client_that_asks_about_problems_learns_that_a_full_broker_makes_it_wait() {
    let address = free_address();
    let _broker = Broker::start(tempfile::tempdir().unwrap(), &format!("listeners: [{{ url: 'mqtt://{address}' }}]"));
    for (asks_about_problems, packet_bytes_max, is_told) in [(true, 100, true), (false, 100, false), (true, 30, false)]
    {
        let options = Options { client_id: "own".into(), asks_about_problems, packet_bytes_max, ..Options::default() };
        let stream = tokio::net::TcpStream::connect(address).await.unwrap();
        let connection = Connection::<()>::open(stream, &options, &Credentials::default()).await.unwrap();
        let mut stated = connection.accepted().properties().iter();
        assert_eq!(stated.any(|(_, value)| value == PropertyValue::Pair("when-full", "wait")), is_told);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn ctl_names_a_full_store_when_no_acknowledgement_comes() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("mqtt://{}", listener.local_addr().unwrap());
    let mut command = Command::new(program());
    let ctl = command.args(["ctl", "pub", "--url", &url, "t", "payload"]).stderr(Stdio::piped()).spawn().unwrap();
    // It answers CONNECT and pings, and withholds the PUBACK.
    std::thread::spawn(move || {
        let mut stream = listener.accept()?.0;
        stream.write_all(&[0x20, 3, 0, 0, 0])?;
        let mut bytes = [0; 256];
        while let count @ 1.. = io::Read::read(&mut stream, &mut bytes)? {
            if bytes[..count] == [0xc0, 0] {
                stream.write_all(&[0xd0, 0])?;
            }
        }
        io::Result::Ok(())
    });
    let said = String::from_utf8(ctl.wait_with_output().unwrap().stderr).unwrap();
    assert!(said.contains("no acknowledgement within 10 s, as when its store is full"), "{said}");
}
