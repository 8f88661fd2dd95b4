//! The demo: installs the operator and three brokers, kills a broker, scales from three brokers to five and back, lets a back end be
//! away, has a bridge read a message queue, and checks that no acknowledged message is lost.
//!
//! The same demo also runs as a test. Each step has a time limit, and a failure names the step.

mod bridge;
pub mod processes;
pub mod programs;
pub mod requirements;

use std::time::Duration;

use anyhow::{Context, Result, bail};
use mqtt_client::{Options, QoS};
use mqtt_drill::{Balance, Ledger, Load};

use crate::backlog::{self, AbsentReader};
use crate::cluster::Cluster;
use crate::command::is_installed;
use crate::installation::{BROKER, Installation, NAMESPACE, OPERATOR_NAMESPACE, Pod, example};
use crate::mosquitto::Client;
use crate::mqtt;
use crate::progress::Progress;
use crate::service::{Endpoint, pods_reached};

const FOUND_DEADLINE: Duration = Duration::from_secs(120);
const SCALE_DEADLINE: Duration = Duration::from_secs(180);
const RECOVERY_DEADLINE: Duration = Duration::from_secs(120);
const TRAFFIC_DEADLINE: Duration = Duration::from_secs(60);
/// How often a publisher reconnects until the Service connects it to another pod than the subscriber's.
const TRIES_FOR_ANOTHER_POD: usize = 20;
/// Messages that wait for the back end: enough for several queue segments, and few enough for brokers that are not optimised.
const BACKLOG: usize = 20_000;
const TOPIC: &str = "demo/greetings";

/// The counts of one step of the demo.
pub struct Outcome {
    /// What happened to the brokers.
    pub event: &'static str,
    /// Messages acknowledged to `mosquitto_pub` and received by `mosquitto_sub`, if they ran.
    pub mosquitto: Option<(usize, usize)>,
    /// The balance of the ledger.
    pub ledger: Balance,
}

/// The load of one ledger in the tests.
pub fn load(name: &str) -> Load {
    let (timeout, silence_max) = (Duration::from_secs(5), Duration::from_secs(4));
    Load {
        name: name.into(),
        topic: name.into(),
        qos: QoS::AtLeastOnce,
        publishers: 6,
        subscribers: 3,
        per_second: 50,
        options: Options { window: 16, timeout, silence_max, ..mqtt::options("", false) },
        publishers_keep_sessions: false,
        // Connecting again would hide a message that a living broker never acknowledges.
        acknowledgement_timeout: None,
    }
}

/// The same for the brokers of `cargo demo`, which are not optimised.
pub fn light_load(name: &str) -> Load {
    Load { per_second: 12, ..load(name) }
}

/// Runs the demo on a cluster that is up.
pub async fn tell(cluster: &Cluster, load: fn(&str) -> Load, progress: &mut Progress) -> Result<Vec<Outcome>> {
    let broker = Installation::on(cluster);

    progress.quote(&cluster.kubectl(["get", "node"]).output().await?);

    progress.step("The operator, from its Helm chart");
    progress.say(format!("helm upgrade --install mqtt-operator charts/mqtt-operator -n {OPERATOR_NAMESPACE}"));
    broker.install_operator().await?;

    progress.step("kubectl apply: three brokers that are one");
    progress.say(format!("kubectl apply -n {NAMESPACE} -f {}", example().file_name().unwrap_or_default().display()));
    broker.apply_example().await?;
    {
        let _watch = broker.watch()?;
        broker.available(3, FOUND_DEADLINE).await?;
    }
    progress.say("Available; kubectl get mqb:");
    progress.quote(&broker.get().await?);
    let endpoint = broker.endpoint().await?;
    progress.say(format!("clients connect with the user and password in the Secret {BROKER}-user"));

    progress.step("A publisher and a subscriber on different pods, and one of the pods killed");
    let ledger = Ledger::start(endpoint.clone(), load("kill"), TRAFFIC_DEADLINE).await?;
    let (mut pair, victim) = Pair::start(cluster, &broker, &endpoint, progress, "kill").await?;
    pair.more(200).await?;
    ledger.more(200, TRAFFIC_DEADLINE).await?;
    let means = if cluster.is_local() { "SIGKILL, " } else { "" };
    progress.say(format!(
        "killing {} on {} without grace ({means}kubectl delete --grace-period=0 --force)",
        victim.name, victim.node
    ));
    broker.kill(&victim).await?;
    ledger.more(500, TRAFFIC_DEADLINE).await.context("after the kill")?;
    pair.more(200).await.context("after the kill")?;
    progress.say("the subscriber goes on");
    broker.available(3, RECOVERY_DEADLINE).await?;
    progress.say("the pod is back, and every shard has all its replicas");
    let killed = judge(progress, "a pod killed", pair.settle().await?, ledger).await?;

    progress.step("Five brokers, and three again");
    let ledger = Ledger::start(endpoint.clone(), load("scale"), TRAFFIC_DEADLINE).await?;
    let (pair, _) = Pair::start(cluster, &broker, &endpoint, progress, "scale").await?;
    {
        let _watch = broker.watch()?;
        for replicas in [5, 3] {
            progress.say(format!("kubectl scale mqb {BROKER} --replicas={replicas}; kubectl get mqb -w:"));
            broker.scale(replicas).await?;
            broker.available(replicas, SCALE_DEADLINE).await?;
        }
    }
    ledger.more(500, TRAFFIC_DEADLINE).await.context("after scaling")?;
    let scaled = judge(progress, "3 to 5 to 3", pair.settle().await?, ledger).await?;

    back_end_is_away(&endpoint, progress).await?;
    bridge::as_resource(cluster, &endpoint, progress).await?;
    Ok(vec![killed, scaled])
}

/// A persistent session gets everything that was acknowledged while its client was away.
async fn back_end_is_away(endpoint: &Endpoint, progress: &mut Progress) -> Result<()> {
    progress.step("A back end that is away, and gets everything");
    let back_end = AbsentReader::leave(endpoint, "reports").await?;
    progress.say("the back end has subscribed to reports/# with a persistent session, and has gone");
    backlog::publish(endpoint, "reports", BACKLOG).await?;
    progress.say(format!("{BACKLOG} messages are acknowledged meanwhile; its queue has no limit but the disk"));
    back_end.catch_up(BACKLOG).await?;
    progress.say(format!("the back end is back, and has received all {BACKLOG}"));
    Ok(())
}

/// A `mosquitto_pub` and a `mosquitto_sub`, in this order, if they are installed.
struct Pair(Option<(Client, Client)>);

impl Pair {
    /// Connects both through the Service until they have different pods; also returns the subscriber's pod.
    async fn start(
        cluster: &Cluster,
        broker: &Installation<'_>,
        endpoint: &Endpoint,
        progress: &Progress,
        name: &str,
    ) -> Result<(Self, Pod)> {
        let any_pod = async || broker.pods().await?.into_iter().next().context("the broker has no pod");
        if !is_installed("mosquitto_pub") || !is_installed("mosquitto_sub") {
            progress.say("left out: mosquitto_pub and mosquitto_sub are not installed, so the ledger counts alone");
            return Ok((Self(None), any_pod().await?));
        }
        let topic = format!("{TOPIC}/{name}");
        let user = endpoint.user().map_or(String::new(), |(name, _)| format!(" -u {name} -P $PASSWORD"));
        let ids = (format!("greeter-{name}"), format!("guest-{name}"));
        let subscriber = Client::subscriber(cluster, endpoint, &ids.1, &topic).await?;
        progress.say(format!("mosquitto_sub -h {}{user} -q 1 -c -i {} -t {topic}", endpoint.address.ip(), ids.1));
        progress.say(format!("mosquitto_pub -h {}{user} -q 1 -l -i {} -t {topic}", endpoint.address.ip(), ids.0));
        if !cluster.is_local() {
            progress.say("which pods they are on can't be seen from outside of this cluster's network");
            let mut publisher = Client::publisher(cluster, endpoint, &ids.0, &topic).await?;
            publisher.publish()?;
            return Ok((Self(Some((publisher, subscriber))), any_pod().await?));
        }
        let home = pod_of(cluster, broker, endpoint, &subscriber).await?;
        for _ in 0..TRIES_FOR_ANOTHER_POD {
            let mut publisher = Client::publisher(cluster, endpoint, &ids.0, &topic).await?;
            let other = pod_of(cluster, broker, endpoint, &publisher).await?;
            if other.name != home.name {
                progress.say(format!("the subscriber is on {}, the publisher on {}", home.name, other.name));
                publisher.publish()?;
                return Ok((Self(Some((publisher, subscriber))), home));
            }
        }
        bail!("the Service gave {TRIES_FOR_ANOTHER_POD} connections to {}: are the other pods ready?", home.name)
    }

    /// Waits until the subscriber has received this many more messages.
    async fn more(&mut self, messages: usize) -> Result<()> {
        let Some((publisher, subscriber)) = &mut self.0 else { return Ok(()) };
        let count = subscriber.received() + messages;
        tokio::select! {
            received = subscriber.has_received(count, TRAFFIC_DEADLINE) => received,
            failed = publisher.keep_running() => failed,
        }
    }

    /// Ends the publisher and waits for all messages; returns the numbers of acknowledged and received messages.
    async fn settle(self) -> Result<Option<(usize, usize)>> {
        let Some((publisher, mut subscriber)) = self.0 else { return Ok(None) };
        let acknowledged = publisher.finish(TRAFFIC_DEADLINE).await?;
        subscriber.has_received(acknowledged, TRAFFIC_DEADLINE).await?;
        Ok(Some((acknowledged, subscriber.received())))
    }
}

async fn pod_of(cluster: &Cluster, broker: &Installation<'_>, endpoint: &Endpoint, client: &Client) -> Result<Pod> {
    let port = client.local_port(cluster).await?;
    let reached = pods_reached(cluster, endpoint.address).await?;
    let address = reached.get(&port).with_context(|| format!("port {port} is not among the tracked connections"))?;
    let pods = broker.pods().await?;
    pods.into_iter()
        .find(|pod| pod.address == Some(*address))
        .with_context(|| format!("no pod has the address {address}"))
}

/// Settles the ledger and prints the counts; fails if an acknowledged message is missing.
async fn judge(
    progress: &Progress,
    event: &'static str,
    mosquitto: Option<(usize, usize)>,
    ledger: Ledger<Endpoint>,
) -> Result<Outcome> {
    let ledger = ledger.settle(TRAFFIC_DEADLINE).await?;
    if let Some((acknowledged, received)) = mosquitto {
        progress.say(format!("mosquitto: acknowledged {acknowledged}, received {received}"));
        if acknowledged != received {
            bail!("mosquitto_pub had {acknowledged} messages acknowledged, mosquitto_sub received {received}");
        }
    }
    progress.say(format!("ledger:    {ledger}"));
    if !ledger.kept() {
        bail!("the ledger does not balance: {ledger}");
    }
    Ok(Outcome { event, mosquitto, ledger })
}
