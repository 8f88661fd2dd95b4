//! The `mqtt-operator` binary: parses the command line, and runs the controller whenever it is the leader.

use std::{
    io::{ErrorKind, Write as _, stdout},
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use anyhow::Context;
use clap::{Parser, Subcommand};
use jiff::Timestamp;
use kube::{Client, Config};
use mqtt_operator::{
    ADMIN_PORT,
    broker_client::BrokerClient,
    cluster_domain,
    controller::{self, Dependencies, Scope},
    leader,
    lease::Candidate,
    settings::{ListenOn, Settings},
    telemetry::{self, LogFormat, Metrics},
};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::watch,
};

/// Port of the operator's health and metrics.
const OPERATOR_PORT: u16 = 8080;
/// A connection to the API server that is silent for longer than a watch lasts is dead, and would hold up a reconcile for ever.
const READ_TIMEOUT: Duration = Duration::from_secs(310);

/// Creates and manages MQTT brokers from MqttBroker resources
#[derive(Parser)]
#[command(version = version())]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,

    /// Namespaces to watch, separated by commas [default: all]
    #[arg(long, env = "MQTT_OPERATOR_NAMESPACES", value_delimiter = ',')]
    namespaces: Vec<String>,

    /// Where /healthz and /metrics are served. Unset: port 8080 of all addresses.
    #[arg(long, env = "MQTT_OPERATOR_LISTEN")]
    listen: Option<SocketAddr>,

    /// Addresses of this operator's pod; brokers listen on addresses of the same kinds.
    #[arg(long, env = "POD_IPS", value_delimiter = ',')]
    pod_ips: Vec<IpAddr>,

    /// DNS domain of the Kubernetes cluster [default: from /etc/resolv.conf, else cluster.local]
    #[arg(long, env = "MQTT_OPERATOR_CLUSTER_DOMAIN")]
    cluster_domain: Option<String>,

    /// Image of brokers whose resource does not name one
    #[arg(long, env = "MQTT_OPERATOR_BROKER_IMAGE", default_value = "localhost/mqtt-broker:dev")]
    broker_image: String,

    /// Has `podTemplate` change everything about the pods. Whoever may write an MqttBroker then runs pods with any ServiceAccount.
    #[arg(long, env = "MQTT_OPERATOR_UNRESTRICTED_POD_TEMPLATE")]
    unrestricted_pod_template: bool,

    /// Repositories whose images a resource may name, separated by commas; none means any.
    #[arg(long, env = "MQTT_OPERATOR_ALLOWED_IMAGES", value_delimiter = ',')]
    allowed_images: Vec<String>,

    /// Serves resources in the operator's own namespace, too.
    #[arg(long, env = "MQTT_OPERATOR_SERVE_OWN_NAMESPACE")]
    serve_own_namespace: bool,

    /// Namespaces whose pods may read the brokers' metrics, separated by commas; * means all.
    #[arg(long, env = "MQTT_OPERATOR_METRICS_FROM", value_delimiter = ',')]
    metrics_from: Vec<String>,

    /// The operator's own namespace, where its Lease is.
    #[arg(long, env = "POD_NAMESPACE")]
    namespace: Option<String>,

    /// Name of the Lease by which one of several operators leads. Operators for different namespaces need different ones.
    #[arg(long, env = "MQTT_OPERATOR_LEASE", default_value = "mqtt-operator")]
    lease: String,

    /// Name of this instance in the leader election
    #[arg(long, env = "POD_NAME", default_value = "mqtt-operator")]
    identity: String,

    /// Format of log lines
    #[arg(long, env = "MQTT_OPERATOR_LOG_FORMAT", default_value = "json")]
    log_format: LogFormat,
}

#[derive(Subcommand)]
enum Command {
    /// Print the CustomResourceDefinitions as YAML
    Crd {
        /// Only the one with this plural name, such as mqttusers
        plural: Option<String>,
    },
    /// Remove the finalizers of MqttQueues; the chart runs this before it is uninstalled
    #[command(hide = true)]
    ReleaseQueues {
        /// The Helm release, as NAMESPACE/NAME
        helm_release: String,
    },
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let is_removed = |word: std::ffi::OsString| word.to_string_lossy().split('=').next() == Some("--lease-namespace");
    anyhow::ensure!(!std::env::args_os().any(is_removed), "--lease-namespace has been removed; write --namespace");
    let arguments = Arguments::parse();
    if let Some(Command::Crd { plural }) = arguments.command {
        let crds = mqtt_operator::crds()?.into_iter().filter(|(name, _)| plural.as_ref().is_none_or(|one| one == name));
        return match stdout().write_all(crds.map(|(_, text)| text).collect::<Vec<_>>().join("---\n").as_bytes()) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
            written => Ok(written?),
        };
    }
    telemetry::start_logging(arguments.log_format);

    let mut config = Config::infer()
        .await
        .context("cannot reach the API server: run inside a cluster with a ServiceAccount, or set KUBECONFIG")?;
    config.read_timeout = Some(READ_TIMEOUT);
    let client = connect(config.clone())?;
    let lease_namespace = arguments.namespace.as_deref().unwrap_or_else(|| client.default_namespace()).to_owned();
    let release = format!("{lease_namespace}/{}", arguments.lease);
    let candidate = Candidate::new(client.clone(), &lease_namespace, arguments.lease, arguments.identity.clone());
    let metrics = Metrics::default();
    let stop = stop_on_signal()?;
    let names = |list: Vec<String>| -> Vec<String> {
        list.iter().map(|name| name.trim().to_owned()).filter(|name| !name.is_empty()).collect()
    };
    let namespaces = names(arguments.namespaces);
    let listen_on = ListenOn::like(&arguments.pod_ips);
    let listen = arguments.listen.unwrap_or_else(|| SocketAddr::new(listen_on.address(), OPERATOR_PORT));
    let settings = Settings {
        release,
        cluster_domain: cluster_domain::choose(arguments.cluster_domain.as_deref()),
        broker_image: arguments.broker_image,
        unrestricted_pod_template: arguments.unrestricted_pod_template,
        allowed_images: names(arguments.allowed_images),
        // Whoever lists it asks for it.
        serve_own_namespace: arguments.serve_own_namespace
            || arguments.namespace.as_ref().is_some_and(|own| namespaces.contains(own)),
        namespace: arguments.namespace,
        metrics_from: names(arguments.metrics_from),
        listen_on,
    };
    let scope = if namespaces.is_empty() { Scope::All } else { Scope::Namespaces(namespaces) };
    if let Some(Command::ReleaseQueues { helm_release }) = arguments.command {
        mqtt_operator::release_queues(&client, &candidate, &scope, &helm_release).await;
        return Ok(());
    }
    for warning in settings.warnings() {
        tracing::warn!("{warning}");
    }

    let (identity, cluster_domain) = (arguments.identity, &settings.cluster_domain);
    tracing::info!(identity, ?scope, cluster_domain, "waiting for the lease");
    let work = {
        let (metrics, stop) = (metrics.clone(), stop.clone());
        move || async move {
            let dependencies = Dependencies {
                // A client of its own, whose requests all end with the leadership.
                client: connect(config)?,
                brokers: BrokerClient::new(ADMIN_PORT as u16),
                settings,
                instance: identity,
                metrics,
                now: Timestamp::now,
            };
            controller::run(dependencies, scope, stop).await;
            Ok(())
        }
    };
    tokio::select! {
        result = leader::run(&candidate, &metrics, stop, work) => result,
        result = telemetry::serve(listen, metrics.clone()) => result,
    }
}

/// The release and its commit. They are looked up here, so that a new commit compiles no library again.
fn version() -> &'static str {
    // Without `--exclude`, Git would answer with a tag.
    let checked_out = git_version::git_version!(args = ["--always", "--abbrev=7", "--exclude=*"], fallback = "unknown");
    let commit = option_env!("MQTT_COMMIT").filter(|commit| !commit.is_empty()).unwrap_or(checked_out);
    format!("{} ({commit:.7})", env!("CARGO_PKG_VERSION")).leak()
}

fn connect(config: Config) -> anyhow::Result<Client> {
    Client::try_from(config).context("cannot make a client of the API server: check its certificates and credentials")
}

/// Becomes true at SIGTERM or SIGINT.
fn stop_on_signal() -> anyhow::Result<watch::Receiver<bool>> {
    let (sender, receiver) = watch::channel(false);
    let mut terminate = signal(SignalKind::terminate()).context("cannot listen for SIGTERM")?;
    let mut interrupt = signal(SignalKind::interrupt()).context("cannot listen for SIGINT")?;
    tokio::spawn(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        tracing::info!("stopping");
        let _ = sender.send(true);
    });
    Ok(receiver)
}
