//! Mistaken edits and outages while devices are connected: `Ready` tells the truth, the devices keep a broker, a rollback makes nothing
//! worse, and nothing acknowledged is lost.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use mqtt_e2e::installation::BROKER;
use mqtt_e2e::wait::{self, Seen, seen};
use mqtt_test_support::authority::Authority;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::TRAFFIC_DEADLINE;
use super::back_end::{BackEnd, KEY};
use super::fleet::{DEVICE, Door, Fleet, HOST};
use super::postgres::Postgres;
use super::site::{Look, Rule, Site};

/// The gate learns of some faults only from a device that a roll sends to a new pod. Each gets there with a chance of one in four before
/// the last old pod is due, so twelve would all miss it in one run of thirty.
const DEVICES: usize = 30;
const ROLLBACK_SECONDS: u64 = 30;
/// Within this time after a failure, the operator has gone back if it ever does.
const PAST_THE_ROLLBACK: Duration = Duration::from_secs(ROLLBACK_SECONDS + 20);
const VISIT_INTERVAL: Duration = Duration::from_secs(2);

const NEVER_READY: Rule<'_> = ("Ready stays false", &|look| !look.is("Ready", "True"));
const NO_ROLLBACK: Rule<'_> = ("nothing is rolled back", &|look| !look.has_reason("RolledBack"));
const ONE_STAYS: Rule<'_> = ("an old pod stays", &|look| look.kept >= 1);
const TWO_STAY: Rule<'_> = ("two old pods stay", &|look| look.kept >= 2);
const ALL_STAY: Rule<'_> = ("all pods stay", &|look| look.kept == 3);

/// One source checks logins and another topics, whose server then answers 401.
pub(crate) async fn a_wrong_key_for_topics_is_rolled_back(site: &mut Site<'_>) -> Result<()> {
    let server = start_back_end(site).await?;
    let sources =
        |secret| json!({ "auth": { "sources": [server.source("login", "right"), server.source("topics", secret)] } });
    start(site, sources("right")).await?;
    site.edit(sources("wrong")).await?;
    is_rolled_back(site, &[ONE_STAYS, NEVER_READY]).await?;
    site.close().await
}

/// Somebody reverts by hand, and a GitOps tool applies the edit again while the failed pod is still there.
pub(crate) async fn an_edit_that_is_applied_again_is_rolled_back(site: &mut Site<'_>) -> Result<()> {
    start_brokers(site, json!({})).await?;
    let door = site.door().await?;
    site.fleet = Some(Fleet::start(door.clone(), vec![door; DEVICES]).await?);
    site.edit(json!({ "version": "never-pushed" })).await?;
    let is_new = |pod: &&Value| pod["spec"]["containers"][0]["image"].to_string().contains("never-pushed");
    let look = site.until("there is a new pod", &[TWO_STAY], |look| look.pods.iter().any(|pod| is_new(&pod))).await?;
    let failed = look.pods.iter().find(is_new).and_then(|pod| pod["metadata"]["name"].as_str()).context("no pod")?;

    // The finalizer stands for the time that a pod takes to end behind a load balancer.
    let set_finalizers = async |finalizers: Value| {
        let patch = json!({ "metadata": { "finalizers": finalizers } }).to_string();
        site.kubectl(["patch", "pod", failed, "--type=merge", "-p", &patch]).output().await
    };
    set_finalizers(json!(["example.com/slow"])).await?;
    for version in [Value::Null, json!("never-pushed")] {
        site.edit(json!({ "version": version })).await?;
        site.until("the operator has seen the edit", &[TWO_STAY], |look| look.is("Ready", "False")).await?;
    }
    set_finalizers(Value::Null).await?;
    is_rolled_back(site, &[TWO_STAY, NEVER_READY]).await?;
    site.close().await
}

/// One edit raises the memory and names a login server that fails. That URL reaches the old pods too, whose devices stay connected.
pub(crate) async fn no_roll_takes_devices_that_cannot_log_in_again(site: &mut Site<'_>) -> Result<()> {
    let server = start_back_end(site).await?;
    let other = BackEnd::start(site.cluster).await?;
    other.fail()?;
    start(site, logins(&server, "right")).await?;
    site.edit(json!({ "resources": memory("2Gi"), "auth": logins(&other, "right")["auth"] })).await?;
    let rules = [TWO_STAY, NEVER_READY, ("devices stay connected", &|look| look.connected > 0)];
    site.until("the status names the outage", &rules, |look| look.is("Degraded", "True")).await?;
    site.during(PAST_THE_ROLLBACK, &rules).await?;

    site.edit(logins(&server, "right")).await?;
    let look = site.until("the mending edit has passed", &[], Look::is_well).await?;
    have_memory(&look, "2Gi")?;
    site.close().await
}

/// The login server fails right after a good edit has reached the last pod, which has no devices yet. Then a pipeline changes a label.
pub(crate) async fn an_outage_after_a_roll_rolls_nothing_back(site: &mut Site<'_>) -> Result<()> {
    let server = start_back_end(site).await?;
    start(site, logins(&server, "right")).await?;
    site.edit(json!({ "resources": memory("2Gi") })).await?;
    let has_rolled = |look: &Look| look.is("Ready", "True") && look.kept == 0 && look.connected == DEVICES;
    site.until("the edit has passed", &[NO_ROLLBACK], has_rolled).await?;
    site.mark_pods().await?;

    server.fail()?;
    let _visitors = send_visitors(site.door().await?);
    let rules = [ALL_STAY, NO_ROLLBACK, ("all devices stay connected", &|look| look.connected == DEVICES)];
    site.until("Ready is false", &rules, |look| look.is("Ready", "False")).await?;
    site.during(PAST_THE_ROLLBACK, &rules).await?;

    site.edit(json!({ "podTemplate": { "metadata": { "labels": { "commit": "next" } } } })).await?;
    let has_stopped = |look: &Look| look.has_reason("RollStopped") && look.ready == 3;
    site.until("the roll has stopped", &rules[1..], has_stopped).await?;
    site.during(PAST_THE_ROLLBACK, &rules[1..]).await?;
    server.recover()?;
    site.until("the outage is over", &[NO_ROLLBACK], Look::is_well).await?;
    site.close().await
}

/// The login server answers 503 while all devices stay connected, so no login has met the outage when the edit comes.
pub(crate) async fn no_roll_begins_during_an_outage_that_no_login_has_met(site: &mut Site<'_>) -> Result<()> {
    let server = start_back_end(site).await?;
    start(site, logins(&server, "right")).await?;
    let rules = [ALL_STAY, NO_ROLLBACK, ("all devices stay connected", &|look| look.connected == DEVICES)];
    site.until("the devices are connected", &[], |look| look.is_well() && look.connected == DEVICES).await?;

    server.fail()?;
    // A broker repeats no login within a second of an answer.
    site.during(VISIT_INTERVAL, &rules).await?;
    site.edit(json!({ "resources": memory("2Gi") })).await?;
    site.until("the roll has stopped", &rules, |look| look.has_reason("RollStopped")).await?;
    site.during(PAST_THE_ROLLBACK, &rules).await?;
    server.recover()?;
    have_memory(&site.until("the edit has passed", &[NO_ROLLBACK], Look::is_well).await?, "2Gi")?;
    site.close().await
}

/// The certificate is valid, but for another host. Devices that fail at a new pod settle on an old one, so few handshakes fail.
pub(crate) async fn a_certificate_of_another_host_is_rolled_back(site: &mut Site<'_>) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let authority = Authority::new(folder.path(), "authority");
    for (name, host) in [("right", HOST), ("wrong", "shop.example.com")] {
        authority.sign(name, &[host]);
        site.put_certificate(name, folder.path()).await?;
    }
    let listeners =
        |secret| json!({ "listeners": [{ "name": "tls", "type": "mqtts", "tls": { "secretName": secret } }] });
    start_brokers(site, listeners("right")).await?;
    let door = Door::tls(site.cluster.endpoint(site.namespace, BROKER).await?, &folder.path().join("authority.crt"))?;
    site.fleet = Some(Fleet::start(door.clone(), vec![door; DEVICES]).await?);

    site.edit(listeners("wrong")).await?;
    is_rolled_back(site, &[ONE_STAYS, NEVER_READY]).await?;
    site.close().await
}

/// One sync names a new Secret with a wrong value, and prunes the previous one.
pub(crate) async fn no_rollback_goes_to_a_pruned_secret(site: &mut Site<'_>) -> Result<()> {
    let server = start_back_end(site).await?;
    start(site, logins(&server, "right")).await?;
    let _visitors = send_visitors(site.door().await?);
    site.edit(logins(&server, "wrong")).await?;
    site.kubectl(["delete", "secret", "right"]).output().await?;
    let has_stopped = |look: &Look| look.has_reason("RollStopped") && look.ready == 3;
    site.until("the roll has stopped", &[ONE_STAYS, NEVER_READY], has_stopped).await?;
    site.mark_pods().await?;
    let look = site.during(PAST_THE_ROLLBACK, &[ALL_STAY, NEVER_READY]).await?;
    ensure!(has_stopped(&look) && look.is("FailoverReady", "True"), "the roll does not stay as it is: {look:#}");
    site.fleet()?.is_served().await?;

    site.put_secret("right", json!({ "api-key": KEY })).await?;
    is_rolled_back(site, &[NEVER_READY]).await?;
    site.close().await
}

/// The previous template reads the same Secret, so going back would mend nothing.
pub(crate) async fn no_rollback_is_claimed_for_a_wrong_database_url(site: &mut Site<'_>) -> Result<()> {
    let database = Postgres::start(site.cluster).await?;
    site.put_secret("database", json!({ "uri": database.url })).await?;
    let storage = json!({ "postgres": { "urlSecret": { "name": "database" } } });
    start_brokers(site, json!({ "storage": storage, "persistence": null })).await?;
    let door = site.door().await?;
    site.fleet = Some(Fleet::start(door.clone(), vec![door; DEVICES]).await?);

    site.put_secret("database", json!({ "uri": database.url.replace("mqtt@", "typo@") })).await?;
    site.until("the new pod fails", &[TWO_STAY], |look| look.is("Degraded", "True")).await?;
    site.during(PAST_THE_ROLLBACK, &[TWO_STAY, NO_ROLLBACK, NEVER_READY]).await?;
    site.put_secret("database", json!({ "uri": database.url })).await?;
    site.until("the corrected URL has mended it", &[TWO_STAY], Look::is_well).await?;
    site.close().await
}

/// The Secret that the source already names gets a wrong key, and later the server revokes the right one. Far more devices are connected
/// than try to log in.
pub(crate) async fn ready_is_false_while_every_login_is_refused(site: &mut Site<'_>) -> Result<()> {
    let server = start_back_end(site).await?;
    start(site, logins(&server, "right")).await?;
    let door = site.door().await?;
    site.put_secret("right", json!({ "api-key": "typo" })).await?;
    let _visitors = send_visitors(door.clone());
    let guest = door.with_user("guest", "secret");
    wait::until("a broker has read the Secret", TRAFFIC_DEADLINE, async || {
        tokio::time::sleep(VISIT_INTERVAL).await;
        Ok(seen(guest.visit("guest").await.is_err(), || "a login succeeds".to_owned()))
    })
    .await?;

    let all_connected: Rule<'_> = ("all devices stay connected", &|look| look.connected == DEVICES);
    let is_noticed = |look: &Look| look.is("Ready", "False") && look.is("Degraded", "True");
    let rules = [ALL_STAY, all_connected];
    let noticing = tokio::time::timeout(TRAFFIC_DEADLINE, site.until("Ready is false", &rules, is_noticed));
    noticing.await.context("Ready is still true after a minute of refused logins")??;
    site.during(PAST_THE_ROLLBACK, &[ALL_STAY, all_connected, ("the status stays so", &is_noticed)]).await?;

    site.put_secret("right", json!({ "api-key": KEY })).await?;
    site.until("the corrected key has mended it", &rules, Look::is_well).await?;
    wait::until("a login succeeds", TRAFFIC_DEADLINE, async || guest.visit("guest").await.map(Seen::Yes)).await?;

    server.set_revoked(true)?;
    // A broker knows only the users that it has accepted, and a visit reaches that one by chance.
    let mut returning = JoinSet::new();
    for number in 0..DEVICES {
        let door = door.with_user(&format!("{DEVICE}{number}"), "secret");
        returning.spawn(async move {
            for _ in 0..u32::MAX {
                drop(door.visit(&format!("twin-{number}")).await);
                tokio::time::sleep(3 * VISIT_INTERVAL).await;
            }
        });
    }
    let is_named = |look: &Look| is_noticed(look) && look.has_reason("AuthSourceUnavailable");
    site.until("the revoked key is noticed", &rules, is_named).await?;
    site.edit(json!({ "resources": memory("2Gi") })).await?;
    site.until("the roll has stopped", &rules, |look| look.has_reason("RollStopped")).await?;
    returning.shutdown().await;
    server.set_revoked(false)?;
    have_memory(&site.until("the edit has passed", &[NO_ROLLBACK], Look::is_well).await?, "2Gi")?;
    site.close().await
}

/// The quota has room for one pod with the new memory, but not for two.
pub(crate) async fn a_roll_whose_second_pod_is_refused_is_rolled_back(site: &mut Site<'_>) -> Result<()> {
    site.kubectl(["create", "quota", "memory", "--hard=limits.memory=4Gi"]).output().await?;
    start_brokers(site, json!({ "resources": memory("1Gi") })).await?;
    let door = site.door().await?;
    site.fleet = Some(Fleet::start(door.clone(), vec![door; DEVICES]).await?);

    site.edit(json!({ "resources": memory("2Gi") })).await?;
    site.until("the second pod is refused", &[ONE_STAYS], |look| look.has_reason("QuotaExceeded")).await?;
    let look = is_rolled_back(site, &[ONE_STAYS, NEVER_READY]).await?;
    ensure!(look.kept == 1, "the roll has not come to its second pod: {look:#}");
    have_memory(&look, "1Gi")?;
    site.close().await
}

/// The Secret `right` has the key of the back end, and `wrong` another.
async fn start_back_end(site: &Site<'_>) -> Result<BackEnd> {
    site.put_secret("right", json!({ "api-key": KEY })).await?;
    site.put_secret("wrong", json!({ "api-key": "typo" })).await?;
    BackEnd::start(site.cluster).await
}

/// Three brokers, and devices that log in at the back end under their own names.
async fn start(site: &mut Site<'_>, further: Value) -> Result<()> {
    start_brokers(site, further).await?;
    let door = site.door().await?;
    let devices = (0..DEVICES).map(|number| door.with_user(&format!("{DEVICE}{number}"), "secret")).collect();
    site.fleet = Some(Fleet::start(door, devices).await?);
    Ok(())
}

async fn start_brokers(site: &mut Site<'_>, mut further: Value) -> Result<()> {
    further["upgrade"] = json!({ "rollbackSeconds": ROLLBACK_SECONDS });
    site.start_brokers(further).await
}

/// Waits until the operator has gone back, and the cluster survives the loss of a broker again.
async fn is_rolled_back(site: &Site<'_>, rules: &[Rule<'_>]) -> Result<Look> {
    site.until("the edit is rolled back", rules, |look| {
        let is_over = look.has_reason("Settled") && look.ready == 3 && look.is("FailoverReady", "True");
        is_over && look.has_reason("RolledBack") && look.is("Ready", "False") && look.is("Degraded", "True")
    })
    .await
}

/// Further devices try to log in, each under a name of its own, until the result is dropped.
fn send_visitors(door: Door) -> JoinSet<()> {
    let mut task = JoinSet::new();
    task.spawn(async move {
        for name in (0..u32::MAX).map(|number| format!("visitor-{number}")) {
            drop(door.with_user(&name, "secret").visit(&name).await);
            tokio::time::sleep(VISIT_INTERVAL).await;
        }
    });
    task
}

fn logins(server: &BackEnd, secret: &str) -> Value {
    json!({ "auth": { "sources": [server.source("login", secret)], "noMatch": "Allow" } })
}

fn memory(limit: &str) -> Value {
    json!({ "requests": { "cpu": "20m", "memory": "32Mi" }, "limits": { "memory": limit } })
}

fn have_memory(look: &Look, limit: &str) -> Result<()> {
    let limits: Vec<_> =
        look.pods.iter().map(|pod| &pod["spec"]["containers"][0]["resources"]["limits"]["memory"]).collect();
    ensure!(limits == [limit; 3], "the pods have the memory {limits:?}, and not {limit}");
    Ok(())
}
