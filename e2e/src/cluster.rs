//! The Kubernetes cluster for the tests: the local one of three nodes that `e2e/kube` creates, one created by `kind`,
//! or the one in `KUBECONFIG`.
//!
//! Only the nodes of the local one may be broken. The others must be named explicitly: nothing is installed into a
//! cluster just because the environment points to it.
//!
//! Deliberately absent: what is installed in the cluster (`installation`).

use std::fs::{File, TryLockError};
use std::io::{Read, Write};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};

use crate::command::Program;
use crate::kind;
use crate::service::Endpoint;

/// How long building all components may take, with an empty cache on a busy machine.
const BUILD_DEADLINE: Duration = Duration::from_secs(45 * 60);
/// How long building the images may take, including the release build.
const IMAGES_DEADLINE: Duration = Duration::from_secs(45 * 60);
/// How long starting or stopping a cluster may take.
const UP_DEADLINE: Duration = Duration::from_secs(5 * 60);
/// Locked by the run that uses the local cluster; the scripts use the same lock.
const RUNTIME: &str = "/run/mqtt-e2e";
/// The tag of the images that `e2e/images` builds.
const LOCAL_TAG: &str = "dev";
const NAMESPACE: &str = "/run/netns/mqtt-e2e";

/// Which cluster to use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Place {
    /// Three nodes on this machine, made of network namespaces; needs root, but no registry and no container runtime
    Local,
    /// A cluster that `kind` creates for this run
    Kind,
    /// The cluster in `KUBECONFIG`; only the project's own namespaces are changed
    Kubeconfig,
}

impl Place {
    /// Describes the cluster for people.
    pub fn describe(self) -> &'static str {
        match self {
            Place::Local => "a local Kubernetes of three nodes, made of namespaces of this machine",
            Place::Kind => "a cluster made by kind",
            Place::Kubeconfig => "the cluster that KUBECONFIG names",
        }
    }
}

/// A Kubernetes cluster, reserved for this run.
pub struct Cluster {
    place: Place,
    registry: Option<String>,
    lock: Option<File>,
}

impl Cluster {
    /// Chooses the cluster and, for the local one, locks it against other runs.
    pub fn hold(place: Place, registry: Option<String>) -> Result<Self> {
        let lock = match place {
            Place::Local => Some(lock_machine()?),
            Place::Kind => None,
            Place::Kubeconfig if std::env::var_os("KUBECONFIG").is_none() => {
                bail!("KUBECONFIG is not set: set it to the cluster to use, or leave out '--on kubeconfig'")
            }
            Place::Kubeconfig if registry.is_none() => bail!(
                "a cluster of your own needs the images from a registry: build Dockerfile.broker and Dockerfile.operator, push them \
                 as REGISTRY/mqtt-broker:{version} and REGISTRY/mqtt-operator:{version}, and say '--registry REGISTRY'",
                version = env!("CARGO_PKG_VERSION")
            ),
            Place::Kubeconfig => None,
        };
        Ok(Self { place, registry, lock })
    }

    /// Which cluster this is.
    pub fn place(&self) -> Place {
        self.place
    }

    /// Whether its nodes may be stopped and disconnected, and connections be traced to their pods.
    pub fn is_local(&self) -> bool {
        self.place == Place::Local
    }

    /// Installs or builds the programs that the cluster consists of, if they are missing.
    pub async fn prepare(&self) -> Result<()> {
        match self.place {
            Place::Local => self.script("build").deadline(BUILD_DEADLINE).shown().await,
            Place::Kind => kind::install().await,
            Place::Kubeconfig => Ok(()),
        }
    }

    /// Builds the images and starts a new cluster after [`Cluster::prepare`], with progress on the terminal. `programs` is
    /// a folder with the broker and the operator for the local cluster; without it, the release build is compiled.
    pub async fn up(&self, programs: Option<&Path>) -> Result<()> {
        match self.place {
            Place::Local => {
                // Whoever changes only the tests need not build the images again.
                if std::env::var_os("MQTT_E2E_KEEP_IMAGES").is_none() {
                    let images = self.script("../images").env("MQTT_E2E_PROGRAMS", programs.unwrap_or(Path::new("")));
                    images.deadline(IMAGES_DEADLINE).shown().await?;
                }
                // A run that was killed has left its state, even if its processes and namespaces are gone.
                self.script("down").args(["--wipe"]).deadline(UP_DEADLINE).shown().await?;
                self.script("up").deadline(UP_DEADLINE).shown().await
            }
            Place::Kind => kind::up(LOCAL_TAG).await,
            Place::Kubeconfig => self.kubectl(["version"]).output().await.map(drop),
        }
    }

    /// Stops the cluster that [`Cluster::up`] has started.
    pub async fn down(&self) -> Result<()> {
        match self.place {
            Place::Local => self.script("down").args(["--wipe"]).deadline(UP_DEADLINE).shown().await,
            Place::Kind => kind::down().await,
            Place::Kubeconfig => Ok(()),
        }
    }

    /// Leaves the cluster running after this run, so that the next run does not remove it.
    pub fn keep(&self) -> Result<()> {
        match self.place {
            Place::Local => {
                File::create(Path::new(RUNTIME).join("kept")).map(drop).context("marking the cluster as kept")
            }
            Place::Kind | Place::Kubeconfig => Ok(()),
        }
    }

    /// The command prefix with which people reach the cluster: the words before `kubectl`.
    pub fn prefix(&self) -> String {
        match self.place {
            Place::Local => format!("{} ", shown(&folder().join("run"))),
            Place::Kind | Place::Kubeconfig => String::new(),
        }
    }

    /// The command that stops the cluster.
    pub fn down_words(&self) -> String {
        match self.place {
            Place::Local => down_command(),
            Place::Kind => format!("kind delete cluster --name {}", kind::NAME),
            Place::Kubeconfig => {
                "helm uninstall -n mqtt-operator mqtt-operator; kubectl delete namespace mqtt-demo mqtt-operator".into()
            }
        }
    }

    /// The repository and tag of an image, as the cluster's nodes know them.
    pub fn image(&self, name: &str) -> (String, &'static str) {
        match &self.registry {
            Some(registry) => (format!("{registry}/{name}"), env!("CARGO_PKG_VERSION")),
            None => (format!("localhost/{name}"), LOCAL_TAG),
        }
    }

    /// `kubectl` with these arguments.
    pub fn kubectl<S: AsRef<std::ffi::OsStr>>(&self, args: impl IntoIterator<Item = S>) -> Program {
        match self.place {
            Place::Kind => self.program("kubectl").args(["--context", kind::CONTEXT]).args(args),
            Place::Local | Place::Kubeconfig => self.program("kubectl").args(args),
        }
    }

    /// `helm` with these arguments.
    pub fn helm<S: AsRef<std::ffi::OsStr>>(&self, args: impl IntoIterator<Item = S>) -> Program {
        match self.place {
            Place::Kind => self.program("helm").args(["--kube-context", kind::CONTEXT]).args(args),
            Place::Local | Place::Kubeconfig => self.program("helm").args(args),
        }
    }

    /// A program that runs where the cluster can be reached.
    pub fn program(&self, name: &str) -> Program {
        match self.place {
            Place::Local => self.script("run").args([name]),
            Place::Kind => kind::program(name),
            Place::Kubeconfig => Program::new(name),
        }
    }

    /// Breaks or repairs a node, with a command of `kube/node`.
    pub async fn node(&self, verb: &str, args: &[&str]) -> Result<String> {
        if !self.is_local() {
            bail!("the nodes of {} are not ours to {verb}", self.place.describe());
        }
        self.script("node").args([verb]).args(args).deadline(UP_DEADLINE).output().await
    }

    /// Kills the API server of the local cluster, and waits until a new one is ready.
    pub async fn restart_api_server(&self) -> Result<()> {
        self.script("restart-api-server").deadline(UP_DEADLINE).output().await.map(drop)
    }

    /// The address of a Service's port: its cluster IP, or that of a node from outside of the cluster's network.
    pub async fn endpoint(&self, namespace: &str, service: &str) -> Result<Endpoint> {
        let path =
            if self.is_local() { "{.spec.clusterIP} {.spec.ports[0].port}" } else { "{.spec.ports[0].nodePort}" };
        let get = ["get", "service", service, "-n", namespace, "-o", &format!("jsonpath={path}")];
        let text = self.kubectl(get).output().await?;
        let (address, port) = match text.split_once(' ') {
            Some((address, port)) => (address.to_owned(), port),
            None => {
                let nodes = r#"jsonpath={.items[0].status.addresses[?(@.type=="InternalIP")].address}"#;
                (self.kubectl(["get", "node", "-o", nodes]).output().await?, text.as_str())
            }
        };
        let what = || format!("the address '{address}' and port '{port}' of Service {service}");
        let address = SocketAddr::new(address.parse::<IpAddr>().with_context(what)?, port.parse().with_context(what)?);
        let user = self.user(namespace, service).await?;
        Ok(Endpoint { address, namespace: self.is_local().then(|| PathBuf::from(NAMESPACE)), user })
    }

    /// Name and password of the user that the operator has made for a broker, if it has.
    pub async fn user(&self, namespace: &str, broker: &str) -> Result<Option<(String, String)>> {
        let template = "go-template={{.data.username | base64decode}} {{.data.password | base64decode}}";
        let get = ["get", "secret", &format!("{broker}-user"), "-n", namespace, "--ignore-not-found", "-o", template];
        let text = self.kubectl(get).output().await?;
        Ok(text.trim().split_once(' ').map(|(name, password)| (name.to_owned(), password.to_owned())))
    }

    /// The directory with the state of the local cluster.
    pub async fn state(&self) -> Result<PathBuf> {
        if !self.is_local() {
            bail!("only the local cluster keeps its state on this machine");
        }
        Ok(self.program("printenv").args(["MQTT_E2E_STATE"]).output().await?.trim_end().into())
    }

    fn script(&self, name: &str) -> Program {
        let program = Program::new(folder().join(name));
        if self.lock.is_some() { program.env("MQTT_E2E_LOCK_HELD", "1") } else { program }
    }
}

fn down_command() -> String {
    format!("{} --wipe", shown(&folder().join("down")))
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("kube")
}

/// A path relative to the checkout.
fn shown(path: &Path) -> String {
    let here = std::env::current_dir().unwrap_or_default();
    path.strip_prefix(here).unwrap_or(path).display().to_string()
}

fn lock_machine() -> Result<File> {
    std::fs::create_dir_all(RUNTIME)
        .with_context(|| format!("making {RUNTIME}: the local cluster needs root, try again with sudo"))?;
    let path = Path::new(RUNTIME).join("lock");
    let mut file = File::options()
        .read(true)
        .append(true)
        .create(true)
        .open(&path)
        .with_context(|| format!("opening {}", path.display()))?;
    match file.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            let mut holder = String::new();
            file.read_to_string(&mut holder)?;
            bail!("another run uses the local cluster: {holder}; wait until it ends, or end it");
        }
        Err(TryLockError::Error(error)) => {
            return Err(anyhow!(error).context(format!("locking {}", path.display())));
        }
    }
    if Path::new(RUNTIME).join("kept").exists() {
        bail!("a cluster that was kept is up; take it down first: {}", down_command());
    }
    file.set_len(0)?;
    let program = std::env::args().next().unwrap_or_default();
    write!(file, "process {}, {program}", std::process::id())?;
    Ok(file)
}
