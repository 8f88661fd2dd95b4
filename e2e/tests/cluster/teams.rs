//! Follows the page "Several teams" word for word. Then the lab tries what its resources ask for, on the jobs of the sales team.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use mqtt_client::{Connection, Event, Message, Options, PublishError, QoS, ReasonCode, Subscription};
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::installation::{BROKER, Installation, NAMESPACE, root};
use mqtt_e2e::mqtt;
use mqtt_e2e::service::Endpoint;
use mqtt_e2e::walk::Walk;

use super::TRAFFIC_DEADLINE;
use super::backups::PREPARATION;
use super::side::GONE_DEADLINE;

const PAGE: &str = "docs/src/teams.md";
const BLOCK_DEADLINE: Duration = Duration::from_secs(250);
/// More than the lab's queue holds.
const JOBS: usize = 53;
const WORKERS: &str = "$share/sales.workers/sales/#";

pub(crate) async fn a_team_neither_takes_jobs_nor_makes_publishes_fail(cluster: &Cluster) -> Result<()> {
    let broker = Installation::on(cluster).resource();
    let before = broker.pod_identities().await?;
    let walk = Walk::of(PAGE, &std::fs::read_to_string(root().join(PAGE))?);
    let preparation = format!("{PREPARATION}kubectl config set-context --current --namespace {NAMESPACE} >/dev/null");
    walk.follow(cluster.program("bash").env("CHECKOUT", root()), &preparation, BLOCK_DEADLINE).await?;

    let (sales, lab) = (endpoint(cluster, "sales", "worker").await?, endpoint(cluster, "lab", "greedy").await?);
    tokio::time::timeout(TRAFFIC_DEADLINE, compete(&sales, &lab)).await.context("the jobs must arrive")??;
    ensure!(broker.pod_identities().await? == before, "a pod was made again for a confinement");
    cluster.kubectl(["delete", "namespace", "sales", "lab"]).deadline(GONE_DEADLINE).output().await.map(drop)
}

async fn compete(sales: &Endpoint, lab: &Endpoint) -> Result<()> {
    ensure!(connect(lab, "sales.1").await.is_err(), "the lab has a client id of the sales team");
    let mut greedy = connect(lab, "probe-1").await?;
    for filter in
        [WORKERS, "$share/sales.workers/#", "$share/lab.workers/sales/#", "#", "$pages/sales.jobs/sales.workers/0"]
    {
        greedy.subscribe(&[Subscription::new(filter, QoS::AtLeastOnce)])?;
        let answer = mqtt::next(&mut greedy).await?;
        let is_refused = matches!(&answer, Event::Subscribed { granted: Err(refusal), .. } if refusal.reason.code == ReasonCode::NOT_AUTHORIZED);
        ensure!(is_refused, "the lab's subscription to {filter} got {answer:?}");
    }
    mqtt::publish(&mut greedy, "lab/t", "fills the queue").await?;
    greedy.publish(Message::new("lab/t", "too many", QoS::AtLeastOnce), ())?;
    let answer = mqtt::next(&mut greedy).await?;
    let is_full = matches!(&answer, Event::Published((), Err(PublishError::Refused(why))) if why.code == ReasonCode::QUOTA_EXCEEDED);
    ensure!(is_full, "a publish to the lab's full queue got {answer:?}");

    let mut worker = connect(sales, "sales.1").await?;
    for job in 0..JOBS {
        mqtt::publish(&mut worker, "sales/t", &job.to_string()).await.context("the lab's queue must refuse no job")?;
    }
    mqtt::subscribe(&mut worker, WORKERS).await?;
    for job in 0..JOBS {
        let message = mqtt::receive(&mut worker).await?;
        ensure!(message.payload == job.to_string().as_bytes(), "instead of job {job} came {message:?}");
    }
    Ok(worker.disconnect().await?)
}

/// The example's brokers, with the user of an `MqttUser`.
async fn endpoint(cluster: &Cluster, namespace: &str, name: &str) -> Result<Endpoint> {
    let get = ["get", "secret", name, "-n", namespace, "-o", "go-template={{.data.password | base64decode}}"];
    let user = Some((format!("{namespace}.{name}"), cluster.kubectl(get).output().await?));
    Ok(Endpoint { user, ..cluster.endpoint(NAMESPACE, BROKER).await? })
}

/// With MQTT 5.0, whose answers say why.
async fn connect(endpoint: &Endpoint, client_id: &str) -> Result<Connection> {
    let options = Options { client_id: client_id.to_owned(), ..Options::default() };
    Ok(Connection::open(endpoint.connect().await?, &options, &mqtt::credentials(endpoint.user())).await?)
}
