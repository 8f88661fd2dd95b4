//! The resources that the manual of the last release prints, through the upgrade of the operator and the brokers, while devices publish.
//! Each keeps working as it is.
//!
//! Only the version and the addresses of other servers are replaced. No Kafka runs, so its bridges get no messages and wait for their Secrets.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::command::Program;
use mqtt_e2e::documents::blocks;
use mqtt_e2e::installation::{BROKER, root};
use mqtt_e2e::wait::{self, Seen, seen};
use mqtt_test_support::authority::Authority;
use mqtt_test_support::releases::{CLUSTER_VERSION, Release};
use serde_json::{Value, json};

use super::TRAFFIC_DEADLINE;
use super::back_end::{BackEnd, KEY};
use super::fleet::{DEVICE, Door, Fleet, HOST};
use super::postgres::Postgres;
use super::site::{Look, ROLL_DEADLINE, Site};
use super::upgrade::{install_previous_operator, upgrade_operator};

const DEVICES: usize = 6;
const PROVISIONER_TOKEN: &str = "token-of-the-factory";
const PROVISIONING_HOST: &str = "admin.example.com";
/// Of the Mosquitto that is the other side of the bridges `old` and `central`.
const MOSQUITTO_PORT: &str = "23883";
const MOSQUITTO_TLS_PORT: &str = "23884";

/// The servers at the other side of the bridges.
struct Targets {
    database: Postgres,
    influx: BackEnd,
    _mosquitto: [tokio::process::Child; 2],
    folder: tempfile::TempDir,
}

pub(crate) async fn production_and_its_bridges_are_upgraded(cluster: &Cluster) -> Result<()> {
    install_previous_operator(cluster, Release::last()).await?;
    let mut site = Site::make(cluster, "production").await?;
    let folder = tempfile::tempdir()?;
    start_production(&site, folder.path()).await?;
    let targets = start_bridges(&site).await?;
    let sensors = cluster.endpoint(site.namespace, "mqtt-devices").await?;
    let sensors = Door::tls(sensors, &folder.path().join("authority.crt"))?;
    let sensors = sensors.with_user("sensors", &site.secret("sensors", "password").await?);
    let backend = site.door().await?.with_user("backend", &site.secret("backend", "password").await?);
    site.fleet = Some(Fleet::start(backend, vec![sensors; DEVICES]).await?);
    targets.have_everything(&site, "first").await?;
    site.mark_pods().await?;
    let (reasons, influx_pod) = (bridge_reasons(&site).await?, bridge_pod(&site, "influx").await?);

    upgrade_operator(cluster, cluster.image("mqtt-broker").1).await?;
    keeps_its_pods(&site).await?;
    back_up(&site, "of-old-brokers").await?;
    targets.have_everything(&site, "second").await.context("under the new operator")?;
    ensure!(bridge_pod(&site, "influx").await? == influx_pod, "the operator's upgrade has restarted the bridge influx");
    rolls(&site).await?;
    targets.have_everything(&site, "third").await.context("after the roll")?;
    wait::until("all bridges run this release, and are as well as before", ROLL_DEADLINE, async || {
        let (now, images) = (bridge_reasons(&site).await?, bridge_images(&site).await?);
        let are_new = images.split(' ').all(|image| image.ends_with(cluster.image("mqtt-broker").1));
        Ok(seen(now == reasons && are_new, || format!("{now:?} with {images}, and before {reasons:?}")))
    })
    .await?;
    site.fleet()?.is_served().await?;
    targets.have_everything(&site, "fourth").await.context("with the new bridges")?;
    back_up(&site, "of-new-brokers").await?;
    are_ready(&site, &["mqttuser/sensors", "mqttuser/backend", "mqttbackupschedule/nightly"]).await?;
    site.close().await
}

pub(crate) async fn stored_users_and_a_back_end_are_upgraded(cluster: &Cluster) -> Result<()> {
    install_previous_operator(cluster, Release::last()).await?;
    let (folder, server) = (tempfile::tempdir()?, BackEnd::start(cluster).await?);
    let (mut devices, mut back_ends) = (Site::make(cluster, "devices").await?, Site::make(cluster, "back-ends").await?);
    tokio::try_join!(start_stored_users(&mut devices, folder.path()), start_back_end(&mut back_ends, &server))?;

    upgrade_operator(cluster, cluster.image("mqtt-broker").1).await?;
    tokio::try_join!(keeps_its_pods(&devices), keeps_its_pods(&back_ends))?;
    enrol(&devices, folder.path(), DEVICES).await?.visit("under-the-new-operator").await?;
    tokio::try_join!(rolls(&devices), rolls(&back_ends))?;
    enrol(&devices, folder.path(), DEVICES + 1).await?.visit("after-the-roll").await?;
    tokio::try_join!(devices.close(), back_ends.close()).map(drop)
}

/// Only the new operator can have seen this edit, so the status is its verdict.
async fn keeps_its_pods(site: &Site<'_>) -> Result<()> {
    site.edit(json!({ "upgrade": { "settleSeconds": 5 } })).await?;
    site.until("the resource works as it is", &[("all pods stay", &|look| look.kept == 3)], Look::is_well).await?;
    site.fleet()?.is_served().await
}

async fn rolls(site: &Site<'_>) -> Result<()> {
    site.until("no pod has been replaced", &[("all pods stay", &|look| look.kept == 3)], Look::is_well).await?;
    site.edit(json!({ "version": site.cluster.image("mqtt-broker").1 })).await?;
    let is_over = |look: &Look| look.is_well() && look.kept == 0 && look.cluster_version == CLUSTER_VERSION;
    site.until("the upgrade is finalized", &[("it goes on", &|look| !look.has_reason("RollStopped"))], is_over).await?;
    site.fleet()?.is_served().await
}

async fn start_production(site: &Site<'_>, folder: &Path) -> Result<()> {
    Authority::new(folder, "authority").sign("devices-tls", &[HOST]);
    site.put_certificate("devices-tls", folder).await?;
    site.put_secret("backup-key", json!({ "identity": Program::new("age-keygen").output().await? })).await?;
    let tag = Release::last().name;
    for manifest in printed("production.md", "apiVersion:").await? {
        site.apply(&manifest.replace(&format!("version: {tag}.0"), &format!("version: \"{tag}\""))).await?;
    }
    let address = json!({ "status": { "loadBalancer": { "ingress": [{ "hostname": HOST }] } } }).to_string();
    wait::until("the load balancer gets its address", TRAFFIC_DEADLINE, async || {
        let patch = site.kubectl(["patch", "service/mqtt-devices", "--subresource=status", "-p", &address]);
        patch.output().await.map(Seen::Yes)
    })
    .await?;
    site.until("the brokers have started", &[], Look::is_well).await?;
    are_ready(site, &["mqttuser/sensors", "mqttuser/backend", "mqttbackupschedule/nightly"]).await
}

async fn start_bridges(site: &Site<'_>) -> Result<Targets> {
    let targets = Targets::start(site.cluster).await?;
    let authority = std::fs::read_to_string(targets.folder.path().join("authority.crt"))?;
    site.put_secret("plant-db", json!({ "uri": targets.database.url })).await?;
    site.put_secret("central", json!({ "password": "secret", "ca.crt": authority })).await?;
    site.put_secret("influx", json!({ "token": KEY })).await?;
    let address = &targets.database.address;
    let central = format!("{address}:{MOSQUITTO_TLS_PORT}\n      caSecret: {{ name: central }}");
    for manifest in printed("bridges-on-kubernetes.md", "apiVersion:").await? {
        let manifest = manifest
            .replace("central.example.com:8883", &central)
            .replace("mosquitto:1883", &format!("{address}:{MOSQUITTO_PORT}"))
            .replace("influxdb:8086", &targets.influx.authority);
        // A backlog that nobody reads would degrade the brokers.
        site.apply(&if manifest.contains("kafka:") { manifest.replace("plant/#", "idle/#") } else { manifest }).await?;
    }
    are_ready(site, &["mqttbridge/readings", "mqttbridge/central", "mqttbridge/old", "mqttbridge/influx"]).await?;
    Ok(targets)
}

async fn start_stored_users(site: &mut Site<'_>, folder: &Path) -> Result<()> {
    Authority::new(folder, "authority").sign("mqtt-admin-tls", &[PROVISIONING_HOST]);
    site.put_certificate("mqtt-admin-tls", folder).await?;
    site.put_secret("factory", json!({ "token": PROVISIONER_TOKEN })).await?;
    start_with(site, &printed("devices.md", "spec:").await?.concat()).await?;
    let role = json!({ "rules": [{ "permission": "allow", "action": "all", "topic": "plant/%u/#" }] });
    let token = site.secret("mqtt-admin-token", "token").await?;
    wait::until("the Service leads to the brokers", TRAFFIC_DEADLINE, async || {
        put(site, folder, token.trim(), "roles/pump", &role).await.map(Seen::Yes)
    })
    .await?;
    let mut devices = Vec::new();
    for number in 0..DEVICES {
        devices.push(enrol(site, folder, number).await?);
    }
    site.fleet = Some(Fleet::start(site.door().await?, devices).await?);
    Ok(())
}

async fn start_back_end(site: &mut Site<'_>, server: &BackEnd) -> Result<()> {
    site.put_secret("backend", json!({ "api-key": KEY })).await?;
    let fragment = printed("back-ends.md", "spec:").await?.concat();
    start_with(site, &fragment.replace("backend.shop:8080", &server.authority)).await?;
    let door = site.door().await?;
    let devices = (0..DEVICES).map(|number| door.with_user(&format!("{DEVICE}{number}"), "secret")).collect();
    site.fleet = Some(Fleet::start(door.with_user("reader", "secret"), devices).await?);
    Ok(())
}

/// Three small brokers with a part of a resource.
async fn start_with(site: &mut Site<'_>, fragment: &str) -> Result<()> {
    let spec = serde_yaml::from_str::<Value>(fragment)?["spec"].take();
    site.start_brokers(spec).await
}

/// The provisioning service creates a device.
async fn enrol(site: &Site<'_>, folder: &Path, number: usize) -> Result<Door> {
    let name = format!("{DEVICE}{number}");
    let path = format!("stored-users/{name}");
    let created = put(site, folder, PROVISIONER_TOKEN, &path, &json!({ "roles": ["pump"] })).await?;
    Ok(site.door().await?.with_user(&name, created["password"].as_str().context("no password")?))
}

async fn put(site: &Site<'_>, folder: &Path, token: &str, path: &str, body: &Value) -> Result<Value> {
    let service = site.cluster.endpoint(site.namespace, "mqtt-admin").await?.address.ip();
    let curl = site.cluster.program("curl").args(["-sSf", "--noproxy", "*", "--max-time", "20", "-X", "PUT"]);
    let curl = curl.args(["--connect-to", &format!("::{service}:"), "--cacert"]).args([folder.join("authority.crt")]);
    let curl = curl.args(["-H", &format!("Authorization: Bearer {token}"), "-d", &body.to_string()]);
    let answer = curl.args([format!("https://{PROVISIONING_HOST}:8082/api/v1/{path}")]).output().await?;
    Ok(serde_json::from_str(&answer)?)
}

/// Takes a backup as the schedule would.
async fn back_up(site: &Site<'_>, name: &str) -> Result<()> {
    let spec = json!({
        "brokerRef": { "name": BROKER }, "destination": { "volume": { "claimName": "backups" } },
        "encryption": { "identity": { "name": "backup-key" } },
    });
    let backup = json!({ "apiVersion": "mqttbroker.dev/v1alpha1", "kind": "MqttBackup", "metadata": { "name": name }, "spec": spec });
    site.apply(&backup.to_string()).await?;
    are_ready(site, &[&format!("mqttbackup/{name}")]).await
}

async fn are_ready(site: &Site<'_>, resources: &[&str]) -> Result<()> {
    let wait = site.kubectl(["wait", "--for=condition=Ready", "--timeout=3m"]).args(resources);
    let Err(error) = wait.deadline(ROLL_DEADLINE).output().await else { return Ok(()) };
    let statuses = site.kubectl(["get", "-o", "jsonpath={..conditions}"]).args(resources).output().await?;
    Err(error.context(statuses))
}

/// For each bridge whose status is current, why it is not ready, or null.
async fn bridge_reasons(site: &Site<'_>) -> Result<BTreeMap<String, Value>> {
    let list: Value = serde_json::from_str(&site.kubectl(["get", "mqttbridge", "-o", "json"]).output().await?)?;
    let bridges = list["items"].as_array().into_iter().flatten();
    let reasons = bridges.filter_map(|bridge| {
        let ready = bridge["status"]["conditions"].as_array()?.iter().find(|condition| condition["type"] == "Ready")?;
        let is_current = ready["observedGeneration"] == bridge["metadata"]["generation"];
        let reason = if ready["status"] == "True" { Value::Null } else { ready["reason"].clone() };
        is_current.then(|| (bridge["metadata"]["name"].to_string(), reason))
    });
    Ok(reasons.collect())
}

async fn bridge_images(site: &Site<'_>) -> Result<String> {
    let images = "jsonpath={.items[*].spec.containers[0].image}";
    site.kubectl(["get", "pod", "-l", "app.kubernetes.io/name=mqtt-bridge", "-o", images]).output().await
}

async fn bridge_pod(site: &Site<'_>, bridge: &str) -> Result<String> {
    let selector = format!("mqttbroker.dev/bridge={bridge}");
    site.kubectl(["get", "pod", "-l", &selector, "-o", "jsonpath={.items[0].metadata.uid}"]).output().await
}

/// The blocks of a page of the last release that begin so.
async fn printed(page: &str, beginning: &str) -> Result<Vec<String>> {
    let history = std::env::var_os("MQTT_HISTORY").map_or_else(root, Into::into);
    let file = format!("{}:docs/src/{page}", Release::last().commit);
    let text = Program::new("git").args(["-C"]).args([history]).args(["show", &file]).output().await?;
    let texts = blocks(&text).into_iter().map(|block| block.text);
    let found: Vec<String> = texts.filter(|text| text.starts_with(beginning)).collect();
    ensure!(!found.is_empty(), "{file} has no block that begins with {beginning}");
    Ok(found)
}

impl Targets {
    async fn start(cluster: &Cluster) -> Result<Self> {
        let (database, influx) = (Postgres::start(cluster).await?, BackEnd::start(cluster).await?);
        let table = "CREATE TABLE readings (device text, at timestamptz, temp double precision)";
        cluster.program("psql").args([&database.url, "-Xqc", table]).output().await?;

        let folder = tempfile::tempdir()?;
        let (address, path) = (&database.address, folder.path().display());
        Authority::new(folder.path(), "authority").sign("central", &[address]);
        let config = format!(
            "user root\nlog_dest none\nallow_anonymous true\nlistener {MOSQUITTO_PORT} {address}\n\
             listener {MOSQUITTO_TLS_PORT} {address}\ncertfile {path}/central.crt\nkeyfile {path}/central.key\n"
        );
        std::fs::write(folder.path().join("mosquitto.conf"), config)?;
        let server = cluster.program("mosquitto").args(["-c", &format!("{path}/mosquitto.conf")]).spawn()?;
        wait::until("Mosquitto answers", TRAFFIC_DEADLINE, async || {
            let publish = ["-h", address, "-p", MOSQUITTO_PORT, "-t", "probe", "-n"];
            cluster.program("mosquitto_pub").args(publish).output().await.map(Seen::Yes)
        })
        .await?;
        let collect =
            format!("exec mosquitto_sub -h {address} -p {MOSQUITTO_PORT} -q 1 -v -t 'sites/7/plant/#' >{path}/central");
        let reader = cluster.program("bash").args(["-c", &collect]).spawn()?;
        Ok(Self { database, influx, _mosquitto: [server, reader], folder })
    }

    /// Each outbound bridge has delivered all that is acknowledged, and the inbound one brings this `word`.
    async fn have_everything(&self, site: &Site<'_>, word: &str) -> Result<()> {
        let (cluster, fleet) = (site.cluster, site.fleet()?);
        let select = [&self.database.url, "-XAtc", "SELECT device, temp FROM readings"];
        fleet.has_reached("the table", async || cluster.program("psql").args(select).output().await).await?;
        fleet.has_reached("InfluxDB", async || self.influx.written()).await?;
        let central = self.folder.path().join("central");
        fleet.has_reached("the central broker", async || Ok(std::fs::read_to_string(&central)?)).await?;

        let (topic, endpoint) = (format!("sensors/{word}/temp"), cluster.endpoint(site.namespace, BROKER).await?);
        let session = ["-c", "-i", word, "-q", "1", "-t", &format!("old/{topic}")];
        let reader = || cluster.program("mosquitto_sub").args(endpoint.arguments()).args(session);
        reader().args(["-E"]).output().await?;
        let publish = ["-h", &self.database.address, "-p", MOSQUITTO_PORT, "-q", "1", "-t", &topic, "-m", word];
        cluster.program("mosquitto_pub").args(publish).output().await?;
        let received = reader().args(["-C", "1"]).deadline(TRAFFIC_DEADLINE).output().await?;
        ensure!(received.trim() == word, "the bridge old has brought {received}");
        site.say(&format!("the bridges have delivered: {}", fleet.balance()));
        Ok(())
    }
}
