//! What people, nodes and disks do to a cluster, at random from a seed, while the whole ledger runs through a Service: QoS 1 and 2,
//! 3.1.1 and 5.0, persistent and ephemeral sessions, retained messages, shared subscriptions and wills. Each second, the status of the
//! resource is compared with what its pods and clients see.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use mqtt_e2e::cluster::Cluster;
use mqtt_e2e::installation::{Installation, OPERATOR_NAMESPACE, Pod};
use mqtt_e2e::resource::Resource;
use mqtt_e2e::service::Endpoint;
use mqtt_e2e::wait::{self, Seen, seen};
use mqtt_test_support::ledger::client::{Dial, Wire};
use mqtt_test_support::ledger::history::Violation;
use mqtt_test_support::ledger::load::{Load, Shape};
use mqtt_test_support::ledger::retained::Keepers;
use mqtt_test_support::ledger::sharing::{Members, Sharing};
use mqtt_test_support::ledger::wills::Wills;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{Rng as _, SeedableRng as _};
use serde_json::{Value, json};
use tokio::task::LocalSet;
use tokio::time::{Instant, sleep};

use super::side::{self, GONE_DEADLINE, SIDE, small};
use super::{TRAFFIC_DEADLINE, install};

const NAME: &str = "random";
/// Without `MQTT_E2E_MINUTES`, each operation of [`SHORT_RUN`] happens once, in the order that this seed gives.
const SEED: u64 = 1;
/// How long everything may take to be whole again after an operation.
const MENDED: Duration = Duration::from_secs(400);
/// How long the status may lag behind the world.
const LAG: Duration = Duration::from_secs(20);

/// What happens to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Operation {
    DeletePod,
    KillBroker,
    CutNode,
    PowerOffNode,
    DrainNode,
    Scale,
    RestartAll,
    RestartOperator,
    RestartKubelet,
    RestartApiServer,
    LoseVolume,
    DeleteStatefulSet,
    MakeAgain,
}

const OPERATIONS: [Operation; 13] = [
    Operation::DeletePod,
    Operation::KillBroker,
    Operation::CutNode,
    Operation::PowerOffNode,
    Operation::DrainNode,
    Operation::Scale,
    Operation::RestartAll,
    Operation::RestartOperator,
    Operation::RestartKubelet,
    Operation::RestartApiServer,
    Operation::LoseVolume,
    Operation::DeleteStatefulSet,
    Operation::MakeAgain,
];

/// The operations that no other test is about. `e2e/soak` mixes all.
const SHORT_RUN: [Operation; 5] = [
    Operation::RestartAll,
    Operation::RestartOperator,
    Operation::RestartKubelet,
    Operation::RestartApiServer,
    Operation::LoseVolume,
];

impl Operation {
    /// Whether the broker that the operation is aimed at has to start again.
    fn ends_the_broker(self) -> bool {
        use Operation::{DeletePod, DeleteStatefulSet, KillBroker, LoseVolume, MakeAgain, PowerOffNode, RestartAll};
        matches!(self, DeletePod | KillBroker | PowerOffNode | RestartAll | LoseVolume | DeleteStatefulSet | MakeAgain)
    }
}

pub(crate) async fn operations_lose_nothing(cluster: &Cluster) -> Result<()> {
    let from_environment = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let minutes = from_environment("MQTT_E2E_MINUTES");
    let seed = from_environment("MQTT_E2E_SEED").unwrap_or_else(|| minutes.map_or(SEED, |_| rand::random()));
    println!("MQTT_E2E_SEED={seed} repeats these operations");
    side::make(cluster).await?;
    let broker = Resource::named(cluster, SIDE, NAME);
    broker.apply(&spec()).await?;
    broker.available(3, MENDED).await?;
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "name": "by-hand", "namespace": SIDE },
        "spec": { "selector": { "mqttbroker.dev/broker": NAME }, "ports": [{ "port": 1883 }] },
    });
    cluster.kubectl(["apply", "-f", "-"]).input(service.to_string()).output().await?;
    // It outlives the resource, which is made again.
    let endpoint = cluster.endpoint(SIDE, "by-hand").await?;
    let time = Duration::from_secs(60 * minutes.unwrap_or(0));
    LocalSet::new().run_until(under_load(cluster, &broker, endpoint, seed, time)).await?;
    side::delete(cluster).await
}

fn spec() -> Value {
    small(json!({
        "replicas": 3,
        "auth": { "allowAnonymous": true },
        "persistence": { "size": "256Mi", "deletionPolicy": "Retain" },
    }))
}

async fn under_load(
    cluster: &Cluster,
    broker: &Resource<'_>,
    endpoint: Endpoint,
    seed: u64,
    time: Duration,
) -> Result<()> {
    let dials = vec![dial(endpoint)];
    let mut rng = StdRng::seed_from_u64(seed);
    let shape = Shape { publishers: 4, persistent: 6, passing: 2, contended: 2, pace: Duration::from_millis(50) };
    let load = Load::start(dials.clone(), shape, seed);
    load.until_subscribed(shape.persistent + shape.passing, TRAFFIC_DEADLINE).await?;
    let keepers = Keepers::start(dials.clone(), 4, || StdRng::from_rng(&mut rng));
    let sharing = Sharing::start(&dials, Members::Persistent, 2, 3, || StdRng::from_rng(&mut rng));
    sharing.until_subscribed().await?;
    let wills = Wills::start(&dials, 4, || StdRng::from_rng(&mut rng));
    wills.until_watched().await?;

    let truth = RefCell::new(Truth::default());
    let began = Instant::now();
    let mut counts = BTreeMap::new();
    let operations = async {
        let mut replicas = 3;
        let mut pods = until_whole(cluster, broker, replicas, None).await?;
        let mut order = if time.is_zero() { SHORT_RUN.to_vec() } else { OPERATIONS.to_vec() };
        let steps_min = order.len();
        for step in (0..).take_while(|step| *step < steps_min || began.elapsed() < time) {
            if step % order.len() == 0 {
                order.shuffle(&mut rng);
            }
            let operation = order[step % order.len()];
            let pod = pods.swap_remove(rng.random_range(0..pods.len()));
            let before = Instant::now();
            carry_out(operation, cluster, broker, &pod, &mut replicas, &mut rng)
                .await
                .with_context(|| format!("{operation:?} after {:?}", began.elapsed()))?;
            let ended = operation.ends_the_broker().then_some(&pod);
            pods =
                until_whole(cluster, broker, replicas, ended).await.with_context(|| format!("after {operation:?}"))?;
            println!("{operation:?}: whole again after {:.0} s", before.elapsed().as_secs_f64());
            *counts.entry(operation).or_insert(0) += 1;
            sleep(Duration::from_millis(rng.random_range(0..3_000))).await;
        }
        anyhow::Ok(())
    };
    let watching = async {
        let installation = Installation::on(cluster);
        loop {
            let second = sleep(Duration::from_secs(1));
            // While the API server is busy there is nothing to compare.
            if let Ok((resource, pods)) = tokio::try_join!(broker.get(), installation.pods_of(SIDE, NAME)) {
                truth.borrow_mut().compare(&resource, &pods, load.acknowledged());
            }
            second.await;
        }
    };
    tokio::select! {
        done = operations => done?,
        () = watching => {}
    }
    println!("{counts:?}; {}", truth.borrow());
    ensure!(truth.borrow().untrue.is_empty(), "the status was untrue: {:?}", truth.borrow().untrue);
    keepers.check().await?;
    sharing.check(100).await?;
    wills.check(10).await?;
    let history = load.finish(MENDED).await?;
    // A client does not notice at once that the node at the other end has no power or no network: its connection counts for nothing then.
    let noticed =
        |violation: &Violation| !matches!(violation, Violation::NotRouted { .. } | Violation::NotEvicted { .. });
    let violations: Vec<_> = history.violations().into_iter().filter(noticed).collect();
    println!(
        "{} published, {} delivered, {} connections",
        history.published.len(),
        history.delivered.len(),
        history.connected.len()
    );
    ensure!(
        violations.is_empty(),
        "{} violations, the first: {:?}",
        violations.len(),
        &violations[..violations.len().min(5)]
    );
    Ok(())
}

/// Waits until a broker that has `ended` runs again and everything is whole; returns the pods.
///
/// What the API server says right after an operation is from before it: the kubelet or the operator that would correct it may have been hit
/// too. So everything must be whole both before and after a sign of life of the operator.
async fn until_whole(cluster: &Cluster, broker: &Resource<'_>, replicas: i64, ended: Option<&Pod>) -> Result<Vec<Pod>> {
    let installation = Installation::on(cluster);
    let whole = async || {
        let pods = installation.pods_of(SIDE, NAME).await?;
        let runs = |pod: &Pod| pod.ready && !pod.terminating && ended.is_none_or(|ended| !pod.is_same_process(ended));
        ensure!(pods.len() as i64 == replicas && pods.iter().all(runs), "the pods: {pods:?}");
        broker.available(replicas, Duration::ZERO).await?;
        Ok(pods)
    };
    wait::until("everything is whole", MENDED, async || {
        whole().await?;
        install::lease_is_renewed(cluster).await?;
        whole().await.map(Seen::Yes)
    })
    .await
}

fn dial(endpoint: Endpoint) -> Dial {
    Rc::new(move || {
        let endpoint = endpoint.clone();
        Box::pin(async move {
            let stream = endpoint.connect().await.map_err(io::Error::other)?;
            Ok(Box::new(stream) as Wire)
        })
    })
}

async fn carry_out(
    operation: Operation,
    cluster: &Cluster,
    broker: &Resource<'_>,
    pod: &Pod,
    replicas: &mut i64,
    rng: &mut StdRng,
) -> Result<()> {
    let installation = Installation::on(cluster);
    let delete = async |kind: &str, name: &str| {
        let delete = ["delete", kind, name, "-n", SIDE, "--wait=false"];
        cluster.kubectl(delete).output().await.map(drop)
    };
    match operation {
        Operation::DeletePod => delete("pod", &pod.name).await,
        Operation::KillBroker => installation.kill_program(pod).await,
        Operation::CutNode => {
            cluster.node("cut", &[&pod.node]).await?;
            sleep(Duration::from_secs(rng.random_range(1..20))).await;
            cluster.node("heal", &[&pod.node]).await.map(drop)
        }
        Operation::PowerOffNode => {
            cluster.node("kill", &[&pod.node]).await?;
            cluster.node("start", &[&pod.node]).await.map(drop)
        }
        Operation::DrainNode => {
            let pods = installation.pods_of(SIDE, NAME).await?;
            let drained = cluster.node("drain", &[&pod.node, "--timeout=60s"]).await;
            cluster.node("uncordon", &[&pod.node]).await?;
            // If the node has two brokers, the second one stays: the first can't come back to its volume meanwhile.
            if pods.iter().filter(|other| other.node == pod.node).count() > 1 { Ok(()) } else { drained.map(drop) }
        }
        Operation::Scale => {
            *replicas = if *replicas == 3 { rng.random_range(4..=5) } else { 3 };
            broker.patch(&json!({ "replicas": *replicas })).await
        }
        Operation::RestartAll => {
            let note = json!({ "metadata": { "annotations": { "restarted": rng.random::<u32>().to_string() } } });
            broker.patch(&json!({ "podTemplate": note })).await
        }
        Operation::RestartOperator => {
            let delete = ["delete", "pod", "-n", OPERATOR_NAMESPACE, "--all", "--wait=false"];
            cluster.kubectl(delete).output().await.map(drop)
        }
        Operation::RestartKubelet => cluster.node("restart-kubelet", &[&pod.node]).await.map(drop),
        Operation::RestartApiServer => cluster.restart_api_server().await,
        Operation::LoseVolume => {
            delete("pvc", &format!("data-{}", pod.name)).await?;
            delete("pod", &pod.name).await
        }
        Operation::DeleteStatefulSet => delete("statefulset", NAME).await,
        Operation::MakeAgain => {
            broker.delete(GONE_DEADLINE).await?;
            // Kubernetes makes a pod at ever longer intervals if one with its name is still there.
            wait::until("the pods are gone", GONE_DEADLINE, async || {
                let pods = installation.pods_of(SIDE, NAME).await?.len();
                Ok(seen(pods == 0, || format!("{pods} pods")))
            })
            .await?;
            *replicas = 3.max(*replicas);
            let mut spec = spec();
            spec["replicas"] = json!(*replicas);
            broker.apply(&spec).await
        }
    }
}

/// What the status has said, compared with the pods and the clients.
#[derive(Default)]
struct Truth {
    samples: u64,
    /// The names of the ready pods.
    ready: BTreeSet<String>,
    /// Since when the pod of a member has been missing or not ready, and no pod has come back.
    hurt: Option<Instant>,
    /// The number of acknowledged messages, and since when it has not changed.
    acknowledged: Option<(usize, Instant)>,
    untrue: Vec<String>,
}

impl Truth {
    fn compare(&mut self, resource: &Value, pods: &[Pod], acknowledged: usize) {
        self.samples += 1;
        let now = Instant::now();
        let ready: BTreeSet<String> = pods.iter().filter(|pod| pod.ready).map(|pod| pod.name.clone()).collect();
        let members = resource["status"]["members"].as_u64().unwrap_or(0).max(3);
        // In a roll, all pods may be ready only between two samples.
        let hurt = self.hurt.filter(|_| ready.is_subset(&self.ready));
        self.hurt = ((ready.len() as u64) < members).then(|| hurt.unwrap_or(now));
        self.ready = ready;
        let (_, since) = self.acknowledged.filter(|(before, _)| *before == acknowledged).unwrap_or((acknowledged, now));
        self.acknowledged = Some((acknowledged, since));

        let conditions = resource["status"]["conditions"].as_array();
        let says = |kind: &str| {
            let found = conditions.into_iter().flatten().find(|condition| condition["type"] == kind);
            found.is_some_and(|condition| condition["status"] == "True")
        };
        let for_long = |since: Instant| now.duration_since(since) > LAG;
        if self.hurt.is_some_and(for_long) && says("FailoverReady") {
            self.untrue.push(format!("FailoverReady is True, and these are the pods: {pods:?}"));
        }
        if for_long(since) && says("Available") {
            self.untrue.push(format!(
                "Available is True, and nobody got an acknowledgement for {:?}",
                now.duration_since(since)
            ));
        }
    }
}

impl std::fmt::Display for Truth {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the status was compared {} times and was untrue {} times", self.samples, self.untrue.len())
    }
}
