//! Clients that authenticate over TLS and WebSocket, while Secrets and settings change; and listeners that come and go.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use mqtt_client::{Connection, Transport};
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::command::Program;
use mqtt_e2e::mqtt::{self, User};
use mqtt_e2e::resource::Resource;
use mqtt_e2e::service::Endpoint;
use mqtt_e2e::wait::{self, seen};
use mqtt_e2e::web_socket;
use serde_json::{Value, json};
use tokio::process::{Child, ChildStdin, ChildStdout};

use super::TRAFFIC_DEADLINE;
use super::side::{self, SIDE, small};

const ANN: User<'static> = ("ann", "right");
/// How long a node may take to update a changed Secret or ConfigMap in its pods; brokers check every two seconds.
const RENEWAL_DEADLINE: Duration = Duration::from_secs(120);
const MESSAGE_DEADLINE: Duration = Duration::from_secs(20);
/// OpenSSL's client lives as long as its connection.
const CONNECTION_LIFE: Duration = Duration::from_secs(600);

/// A broker with every kind of listener, and the files that its clients need.
struct Doors<'a> {
    cluster: &'a Cluster,
    broker: Resource<'a>,
    folder: tempfile::TempDir,
    service: Endpoint,
}

/// A connection through OpenSSL's client, which stops with it.
struct Tls {
    mqtt: Connection,
    _client: Child,
}

pub(crate) async fn clients_come_in_by_every_door(cluster: &Cluster) -> Result<()> {
    let doors = Doors::open(cluster).await?;
    let mut subscriber = doors.tls("listener").await?;
    mqtt::subscribe(&mut subscriber.mqtt, "home/#").await?;

    doors.publish(ANN, &["-m", "by TCP"]).await?;
    ensure!(next_message(&mut subscriber.mqtt).await? == "by TCP");
    let (ca, tls) = (doors.certificate(), doors.port("mqtts"));
    doors.publish(ANN, &["-m", "by TLS", "-p", &tls, "--cafile", &ca]).await?;
    ensure!(next_message(&mut subscriber.mqtt).await? == "by TLS");
    let (reader, writer) = doors.at("ws")?.connect().await?.into_split();
    publish(web_socket::open(reader, writer).await?, "by WebSocket").await?;
    ensure!(next_message(&mut subscriber.mqtt).await? == "by WebSocket");
    let (reader, writer, _client) = doors.openssl("wss")?;
    publish(web_socket::open(reader, writer).await?, "by WebSocket and TLS").await?;
    ensure!(next_message(&mut subscriber.mqtt).await? == "by WebSocket and TLS");

    ensure!(doors.publish(("ann", "wrong"), &["-m", "no"]).await.is_err(), "a wrong password lets in");
    let nobody = doors.program("mosquitto_pub").args(["-m", "no"]).output().await;
    ensure!(nobody.is_err(), "somebody without a name is let in");
    doors.tell_of_listeners().await?;
    doors.change(subscriber).await
}

/// Two listeners of one type, one of them with a Service of its own: a Service comes and goes with its listener, and each is told with its
/// URL.
pub(crate) async fn listeners_come_and_go_with_their_services(cluster: &Cluster) -> Result<()> {
    side::make(cluster).await?;
    let broker = Resource::named(cluster, SIDE, "ports");
    let listener = |name: &str, further: Value| {
        let mut listener = json!({ "name": name, "type": "mqtt" });
        if let (Some(listener), Value::Object(further)) = (listener.as_object_mut(), further) {
            listener.extend(further);
        }
        listener
    };
    let service = if cluster.is_local() { "ClusterIP" } else { "NodePort" };
    let own = json!({ "service": { "type": service }, "allowAnonymous": true });
    let both = json!([listener("mqtt", json!({ "port": 2000 })), listener("open", own)]);
    broker.apply(&small(json!({ "listeners": both }))).await?;
    broker.available(1, RENEWAL_DEADLINE).await?;
    let open = cluster.endpoint(SIDE, "ports-open").await?;
    wait::until("somebody without a name gets in where that is allowed", TRAFFIC_DEADLINE, async || {
        let publish = cluster.program("mosquitto_pub").args(["-h", &open.address.ip().to_string()]);
        publish
            .args(["-p", &open.address.port().to_string(), "-t", "home/door", "-q", "1", "-m", "hi"])
            .output()
            .await?;
        Ok(seen(true, String::new))
    })
    .await?;
    let urls = broker.get().await?["status"]["listeners"].clone();
    let url = |name: &str, port: u16| json!({ "name": name, "url": format!("mqtt://{}", address(name, port)) });
    ensure!(urls == json!([url("mqtt", 2000), url("open", 1883)]), "the status says {urls}");

    broker.patch(&json!({ "listeners": [listener("mqtt", json!({ "port": 2000 }))] })).await?;
    wait::until("the Service goes with its listener", TRAFFIC_DEADLINE, async || {
        let services = broker.owned("service").await?;
        let names: Vec<_> = services.iter().filter_map(|one| one["metadata"]["name"].as_str()).collect();
        Ok(seen(names == ["ports", "ports-peers"], || format!("{names:?}")))
    })
    .await?;
    broker.delete(side::GONE_DEADLINE).await
}

/// Where the status says that a listener of the broker `ports` is.
fn address(listener: &str, port: u16) -> String {
    let service = if listener == "open" { "ports-open" } else { "ports" };
    format!("{service}.{SIDE}.svc.cluster.local:{port}")
}

impl<'a> Doors<'a> {
    /// Creates the resource before its Secrets, because the certificate contains the Service's address.
    async fn open(cluster: &'a Cluster) -> Result<Self> {
        side::make(cluster).await?;
        let broker = Resource::named(cluster, SIDE, "doors");
        let secret = json!({ "secretName": "doors-users" });
        let certificate = json!({ "secretName": "doors-tls" });
        broker
            .apply(&small(json!({
                "listeners": [
                    { "name": "mqtt", "type": "mqtt" }, { "name": "mqtts", "type": "mqtts", "tls": certificate },
                    { "name": "ws", "type": "ws" }, { "name": "wss", "type": "wss", "tls": certificate },
                ],
                "auth": { "passwords": secret, "acls": secret },
            })))
            .await?;
        let service = wait::until("the Service has an address", TRAFFIC_DEADLINE, async || {
            Ok(wait::Seen::Yes(cluster.endpoint(SIDE, "doors").await?))
        })
        .await?;
        let doors = Self { cluster, broker, folder: tempfile::tempdir()?, service };
        doors.new_certificate().await?;
        doors.new_user(ANN, &["-c"]).await?;
        doors.put_users().await?;
        doors.broker.available(1, RENEWAL_DEADLINE).await?;
        Ok(doors)
    }

    /// Each listener is told with its URL, and those with TLS with the end of their certificate.
    async fn tell_of_listeners(&self) -> Result<()> {
        let listeners = self.broker.get().await?["status"]["listeners"].clone();
        let told = listeners.as_array().into_iter().flatten();
        let told: Vec<_> = told.map(|one| (one["url"].as_str(), one["certificateExpires"].is_string())).collect();
        let host = format!("doors.{SIDE}.svc.cluster.local");
        let urls = [("mqtt", 1883, ""), ("mqtts", 8883, ""), ("ws", 8083, "/mqtt"), ("wss", 8084, "/mqtt")].map(
            |(scheme, port, path)| (format!("{scheme}://{host}:{port}{path}"), scheme == "mqtts" || scheme == "wss"),
        );
        let wanted: Vec<_> = urls.iter().map(|(url, expires)| (Some(url.as_str()), *expires)).collect();
        ensure!(told == wanted, "the status says {listeners}");
        Ok(())
    }

    /// While a connection is open, changes the certificate, a user and a limit; then tries invalid settings.
    async fn change(&self, mut open: Tls) -> Result<()> {
        let before = self.broker.pod_identities().await?;
        let large = "x".repeat(4096);
        ensure!(self.takes(&large).await, "{} bytes are no large packet yet", large.len());
        ensure!(next_message(&mut open.mqtt).await? == large);

        self.new_certificate().await?;
        self.new_user(("bob", "secret"), &[]).await?;
        self.put_users().await?;
        self.broker.patch(&json!({ "limits": { "packetBytesMax": 2048 } })).await?;
        let new = std::fs::read_to_string(self.certificate())?;
        wait::until("new connections see the new certificate", RENEWAL_DEADLINE, async || {
            let address = self.at("mqtts")?.address.to_string();
            let hello = ["s_client", "-connect", &address];
            let shown = self.cluster.program("openssl").args(hello).input(String::new()).output().await?;
            Ok(seen(shown.contains(new.trim()), || "the old one".to_owned()))
        })
        .await?;
        wait::until("the new user gets in", RENEWAL_DEADLINE, async || {
            self.publish(("bob", "secret"), &["-m", "by bob"]).await?;
            Ok(seen(true, String::new))
        })
        .await?;
        self.broker.says("ConfigApplied", "True", "AllCurrent", RENEWAL_DEADLINE).await?;
        wait::until("the new limit is in force", RENEWAL_DEADLINE, async || {
            Ok(seen(!self.takes(&large).await, || "a larger packet was taken".to_owned()))
        })
        .await?;
        self.publish(ANN, &["-m", "still here"]).await?;
        // The same connection is not affected. Earlier messages, from bob and large ones, may arrive first.
        while next_message(&mut open.mqtt).await? != "still here" {}

        self.broker.patch(&json!({ "config": { "no_such_key": 1 } })).await?;
        let words = self.broker.says("Degraded", "True", "Invalid", TRAFFIC_DEADLINE).await?;
        ensure!(words.contains("no_such_key"), "the broker's own words are missing: {words}");
        self.broker.patch(&json!({ "config": null })).await?;
        self.broker.says("ConfigApplied", "True", "AllCurrent", TRAFFIC_DEADLINE).await?;

        std::fs::write(self.file("passwords"), "no colon\n")?;
        self.put_users().await?;
        let words = self.broker.says("Degraded", "True", "ReloadFailed", RENEWAL_DEADLINE).await?;
        ensure!(words.contains("doors-0") && words.contains("line 1"), "{words}");
        self.publish(ANN, &["-m", "the old users stay"]).await?;

        ensure!(self.broker.pod_identities().await? == before, "a pod was made again for what can be reloaded");
        let restarts = self.broker.owned("pod").await?[0]["status"]["containerStatuses"][0]["restartCount"].clone();
        ensure!(restarts == 0, "the broker was restarted {restarts} times");
        Ok(())
    }

    async fn new_certificate(&self) -> Result<()> {
        let name = format!("subjectAltName=IP:{}", self.service.address.ip());
        let make = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30 -subj /CN=broker";
        Program::new("openssl")
            .args(make.split(' '))
            .args(["-addext", &name, "-keyout", &self.file("tls.key"), "-out", &self.certificate()])
            .output()
            .await?;
        let files = [format!("--cert={}", self.certificate()), format!("--key={}", self.file("tls.key"))];
        self.put_secret("tls", "doors-tls", &files).await
    }

    async fn new_user(&self, (name, password): User<'_>, further: &[&str]) -> Result<()> {
        let file = self.file("passwords");
        let tool = Program::new("mosquitto_passwd").args(["-b"]).args(further);
        tool.args([&file, name, password]).output().await.map(drop)
    }

    /// Puts passwords and ACLs into one Secret.
    async fn put_users(&self) -> Result<()> {
        std::fs::write(self.file("acls"), "user ann\ntopic home/#\nuser bob\ntopic home/#\n")?;
        let files = ["passwords", "acls"].map(|key| format!("--from-file={key}={}", self.file(key)));
        self.put_secret("generic", "doors-users", &files).await
    }

    async fn put_secret(&self, kind: &str, name: &str, content: &[String]) -> Result<()> {
        let create = self.cluster.kubectl(["create", "secret", kind, name, "-n", SIDE]).args(content);
        let secret = create.args(["--dry-run=client", "-o", "json"]).output().await?;
        self.cluster.kubectl(["apply", "-f", "-"]).input(secret).output().await.map(drop)
    }

    /// Whether a message is acknowledged. `mosquitto_pub` does not send a message that is too large for the broker, and
    /// succeeds anyway.
    async fn takes(&self, message: &str) -> bool {
        let said = self.publish(ANN, &["-V", "mqttv5", "-d", "-m", message]).await;
        said.is_ok_and(|said| said.contains("received PUBACK"))
    }

    /// Runs `mosquitto_pub` as a user with additional arguments; returns its output.
    async fn publish(&self, (name, password): User<'_>, arguments: &[&str]) -> Result<String> {
        self.program("mosquitto_pub").args(["-u", name, "-P", password]).args(arguments).output().await
    }

    fn program(&self, name: &str) -> Program {
        let (host, port) = (self.service.address.ip().to_string(), self.port("mqtt"));
        self.cluster.program(name).args(["-h", &host, "-p", &port, "-q", "1", "-t", "home/door"])
    }

    /// A TLS connection with a verified certificate.
    async fn tls(&self, id: &str) -> Result<Tls> {
        let (output, input, client) = self.openssl("mqtts")?;
        let opening = mqtt::open(Some(ANN), tokio::io::join(output, input), id);
        let mqtt = tokio::time::timeout(MESSAGE_DEADLINE, opening).await.context("the broker does not answer")??;
        Ok(Tls { mqtt, _client: client })
    }

    fn openssl(&self, door: &str) -> Result<(ChildStdout, ChildStdin, Child)> {
        let endpoint = self.at(door)?;
        let (address, ip) = (endpoint.address.to_string(), endpoint.address.ip().to_string());
        let prove = ["-CAfile", &self.certificate(), "-verify_return_error", "-verify_ip", &ip];
        let connect = ["s_client", "-quiet", "-connect", &address];
        let mut client = self.cluster.program("openssl").args(connect).args(prove).deadline(CONNECTION_LIFE).spawn()?;
        let output = client.stdout.take().context("openssl has no output")?;
        let input = client.stdin.take().context("openssl has no input")?;
        Ok((output, input, client))
    }

    fn at(&self, door: &str) -> Result<Endpoint> {
        let mut endpoint = self.service.clone();
        endpoint.address.set_port(self.port(door).parse()?);
        Ok(endpoint)
    }

    /// The default ports of the Service.
    fn port(&self, door: &str) -> String {
        match door {
            "mqtts" => "8883",
            "ws" => "8083",
            "wss" => "8084",
            _ => "1883",
        }
        .to_owned()
    }

    fn certificate(&self) -> String {
        self.file("tls.crt")
    }

    fn file(&self, name: &str) -> String {
        Path::new(self.folder.path()).join(name).display().to_string()
    }
}

async fn publish(stream: impl Transport, payload: &str) -> Result<()> {
    let exchange = async {
        let mut connection = mqtt::open(Some(ANN), stream, payload).await?;
        mqtt::publish(&mut connection, "home/door", payload).await?;
        Ok(connection.disconnect().await?)
    };
    tokio::time::timeout(MESSAGE_DEADLINE, exchange).await.with_context(|| format!("publishing {payload}"))?
}

async fn next_message(connection: &mut Connection) -> Result<Bytes> {
    let next = async { Ok(mqtt::receive(connection).await?.payload) };
    tokio::time::timeout(MESSAGE_DEADLINE, next).await.context("no message came")?
}
