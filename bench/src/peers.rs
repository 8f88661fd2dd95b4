//! Downloads and builds the brokers that Debian does not have, with the tools of their languages.
//!
//! They are in the user's cache, outside of the checkout, in the versions named here.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail};
use clap::ValueEnum;

const RMQTTD_VERSION: &str = "0.24.0";
const RABBITMQ_CONDA_PACKAGE: &str = "rabbitmq-server=4.2.5";
/// The directory `peers/`, with small programs for the brokers that need one.
const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/peers");

/// RabbitMQ and the parts of Erlang that it needs.
const RABBITMQ_PACKAGES: [&str; 15] = [
    "rabbitmq-server",
    "erlang-asn1",
    "erlang-base",
    "erlang-crypto",
    "erlang-eldap",
    "erlang-inets",
    "erlang-mnesia",
    "erlang-os-mon",
    "erlang-parsetools",
    "erlang-public-key",
    "erlang-runtime-tools",
    "erlang-ssl",
    "erlang-syntax-tools",
    "erlang-tools",
    "erlang-xmerl",
];
const UNPACK: &str = "for package in *.deb; do dpkg-deb -x \"$package\" . || exit; done; rm -- *.deb; touch unpacked";

/// Becomes a node of RabbitMQ; it says itself with which arguments.
pub const RABBITMQ_NODE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/peers/rabbitmq/node");

/// The JVM arguments of HiveMQ's start script.
pub const HIVEMQ_JVM_ARGUMENTS: [&str; 8] = [
    "--add-opens=java.base/java.lang=ALL-UNNAMED",
    "--add-opens=java.base/java.nio=ALL-UNNAMED",
    "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
    "--add-opens=jdk.management/com.sun.management.internal=ALL-UNNAMED",
    "--add-exports=java.base/jdk.internal.misc=ALL-UNNAMED",
    "-Djava.net.preferIPv4Stack=true",
    "-Djava.security.egd=file:/dev/./urandom",
    "-Xmx2g",
];

/// A broker that has to be built.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Peer {
    /// rmqtt, from crates.io; its build needs protoc and cmake
    Rmqttd,
    /// mochi-mqtt, a Go module
    Mochi,
    /// HiveMQ CE, from Maven Central
    Hivemq,
    /// RabbitMQ, from Debian; measured as a cluster of three
    Rabbitmq,
    /// RabbitMQ 4.2, from conda-forge with micromamba; for `fleet`
    #[value(name = "rabbitmq-4.2")]
    RabbitmqConda,
    /// NATS with JetStream, a Go module; for `fleet`
    Nats,
}

impl Peer {
    /// Name of the broker in reports.
    pub fn name(self) -> &'static str {
        match self {
            Peer::Rmqttd => "rmqttd",
            Peer::Mochi => "mochi-mqtt",
            Peer::Hivemq => "HiveMQ CE",
            Peer::Rabbitmq => "RabbitMQ",
            Peer::RabbitmqConda => "RabbitMQ 4.2",
            Peer::Nats => "NATS JetStream",
        }
    }

    /// Whether the broker is built.
    pub fn is_built(self) -> bool {
        self.folder().is_ok_and(|folder| folder.join(self.mark()).exists())
    }

    /// The path of the program; for HiveMQ a class path, for RabbitMQ the folder of its packages.
    pub fn program(self) -> Result<PathBuf> {
        let folder = self.folder()?;
        Ok(match self {
            Peer::Rmqttd | Peer::Mochi | Peer::Nats => folder.join(self.mark()),
            Peer::Hivemq => format!("{0}/classes:{0}/dependency/*", folder.display()).into(),
            Peer::Rabbitmq | Peer::RabbitmqConda => folder,
        })
    }

    /// Downloads and builds the broker, unless it is built already.
    pub fn build(self) -> Result<()> {
        if self.is_built() {
            return Ok(());
        }
        let folder = self.folder()?;
        fs::create_dir_all(&folder)?;
        match self {
            Peer::Rmqttd => run(Command::new("cargo")
                .args(["install", "rmqttd", "--locked", "--version", RMQTTD_VERSION, "--root"])
                .arg(&folder)
                .env("CARGO_TARGET_DIR", folder.join("build"))
                // The compiler flags of this workspace are not for other projects.
                .current_dir(&folder)),
            Peer::Mochi => run(Command::new("go")
                .args(["build", "-o"])
                .arg(folder.join(self.mark()))
                .arg(".")
                .current_dir(Path::new(SOURCES).join("mochi"))),
            Peer::Hivemq => run(Command::new("mvn")
                .args(["--batch-mode", "--quiet", "package", "dependency:copy-dependencies"])
                .arg(format!("-Dbench.build={}", folder.display()))
                .current_dir(Path::new(SOURCES).join("hivemq"))),
            Peer::Rabbitmq => {
                // Unpacked, not installed: a package would start a service.
                run(Command::new("apt-get").arg("download").args(RABBITMQ_PACKAGES).current_dir(&folder))?;
                run(Command::new("sh").args(["-c", UNPACK]).current_dir(&folder))
            }
            Peer::RabbitmqConda => {
                // It refuses a folder that exists and is no environment yet.
                fs::remove_dir_all(&folder)?;
                run(Command::new("micromamba")
                    .args(["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge", "--prefix"])
                    .arg(&folder)
                    .arg(RABBITMQ_CONDA_PACKAGE))?;
                Ok(fs::write(folder.join(self.mark()), "")?)
            }
            Peer::Nats => run(Command::new("go")
                .args(["build", "-o"])
                .arg(folder.join(self.mark()))
                .arg("github.com/nats-io/nats-server/v2")
                .env("CGO_ENABLED", "0")
                .current_dir(Path::new(SOURCES).join("nats"))),
        }
    }

    fn folder(self) -> Result<PathBuf> {
        let folder = match self {
            Peer::Rmqttd => "rmqttd",
            Peer::Mochi => "mochi",
            Peer::Hivemq => "hivemq",
            Peer::Rabbitmq => "rabbitmq",
            Peer::RabbitmqConda => "rabbitmq-4.2",
            Peer::Nats => "nats",
        };
        Ok(cache()?.join("mqtt-broker/peers").join(folder))
    }

    /// The last file that the build writes.
    fn mark(self) -> &'static str {
        match self {
            Peer::Rmqttd => "bin/rmqttd",
            Peer::Mochi => "mochi",
            Peer::Hivemq => "dependency/hivemq-community-edition-embedded-2025.5.jar",
            Peer::Rabbitmq | Peer::RabbitmqConda => "unpacked",
            Peer::Nats => "nats-server",
        }
    }
}

/// Builds these brokers. If one fails, reports the error and builds the others.
pub fn build(peers: &[Peer]) -> Result<()> {
    let mut failed = Vec::new();
    for peer in peers {
        eprintln!("{}", peer.name());
        if let Err(why) = peer.build() {
            eprintln!("{}: {why:#}", peer.name());
            failed.push(peer.name());
        }
    }
    if !failed.is_empty() {
        bail!("not built, so not to be measured: {}", failed.join(", "));
    }
    Ok(())
}

fn cache() -> Result<PathBuf> {
    let explicit = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    explicit
        .or_else(|| std::env::var_os("HOME").map(|home| Path::new(&home).join(".cache")))
        .context("neither XDG_CACHE_HOME nor HOME says where the peers are kept")
}

fn run(command: &mut Command) -> Result<()> {
    let program = command.get_program().to_string_lossy().into_owned();
    let status = command.stdin(Stdio::null()).status().with_context(|| format!("running {program}"))?;
    if !status.success() {
        bail!("{program}: {status}");
    }
    Ok(())
}
