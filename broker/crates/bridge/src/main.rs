//! `mqtt-bridge` carries messages between the broker and another system. `docs/src/bridges.md` is its manual.
//!
//! [`outbound`]: one [`reader`] for each partition gets pages from the [`broker`], hands them to the [`target`] as a [`batch`], and acknowledges them
//! when the target has stored the rows together with its [`position`]. After any failure, it reads the position and subscribes anew.
//! The [`evidence`] decides whether a refused message is rejected or waits. Targets without positions share one [`delivery`].
//!
//! [`inbound`]: a source hands messages to an inlet, whose [`link`] publishes them, and confirms each after its PUBACK.
//!
//! Everything runs on one thread, except the clients of [`kafka`].
//!
//! Deliberately absent: a disk. The queue is the buffer, and the target knows how far the bridge is.

mod config;

mod bridge;
mod broker;
mod inbound;
mod link;
mod outbound;
mod reader;
mod send_queue;

mod batch;
mod delivery;
mod evidence;
mod mapping;
mod position;
mod target;

mod http;
mod kafka;
mod mqtt;
mod postgres;

mod health;
mod metrics;
mod status;
mod trial;

mod limits;

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, Result};
use clap::Parser;
use mqtt_log::Filter;
use mqtt_runtime::note;
use mqtt_runtime::stop_signals::StopSignals;
use tokio::runtime::{Builder, LocalOptions};

use crate::config::{Config, Destination};
use crate::http::Http;
use crate::inbound::Source;
use crate::mqtt::Mqtt;
use crate::postgres::Postgres;
use crate::target::Target;

const LOG_VARIABLE: &str = "MQTT_BRIDGE_LOG";

#[cfg(not(test))]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// What a large message has needed goes back to the system within a second, also when the bridge is idle.
// SAFETY: the name is the allocator's own, and it reads a string that ends with 0 from here.
#[unsafe(export_name = "_rjem_malloc_conf")]
static ALLOCATOR_OPTIONS: &std::ffi::CStr = if mqtt_platform::HAS_ALLOCATOR_THREADS {
    c"background_thread:true,dirty_decay_ms:1000"
} else {
    c"dirty_decay_ms:1000"
};

/// Carries messages from mqtt-broker into PostgreSQL, Kafka, another broker or an HTTP server, or from Kafka or another broker into it.
#[derive(Parser)]
#[command(name = "mqtt-bridge", version = version(), after_help = "MQTT_BRIDGE_LOG filters the log, as in `debug`.")]
struct Arguments {
    /// The configuration (YAML)
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Check the configuration against the broker and the target, and change nothing
    #[arg(long)]
    check: bool,
    /// Print what the first messages that wait would become, and write and acknowledge nothing
    #[arg(long, conflicts_with = "check")]
    dry_run: bool,
    /// The most messages of each partition that --dry-run prints
    #[arg(long, value_name = "COUNT", default_value_t = 100, requires = "dry_run")]
    limit: usize,
    /// With --dry-run: try the messages in the output of `mqtt-broker ctl queue peek QUEUE -o json` instead; - is standard input
    #[arg(long, value_name = "FILE", requires = "dry_run")]
    dead_letters: Option<PathBuf>,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    start_log();
    let runtime = Builder::new_current_thread().enable_all().build_local(LocalOptions::default());
    let ended = runtime.context("starting the event loop").and_then(|runtime| {
        let ended = runtime.block_on(start(&arguments));
        // A name server that does not answer must not hold up the exit.
        runtime.shutdown_background();
        ended
    });
    ended.inspect_err(|error| note!("error: {error:#}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

async fn start(arguments: &Arguments) -> Result<()> {
    let signals = StopSignals::listen().context("listening to SIGTERM and SIGINT")?;
    let (config, destination) = Config::load(&arguments.config)?;
    if config.keeps_nan {
        mapping::keep_nan();
    }
    match destination {
        Destination::Postgres(settings) => run(arguments, Postgres::new(settings, &config), config, signals).await,
        Destination::Http(settings) => run(arguments, Http::new(*settings), config, signals).await,
        Destination::Mqtt(settings) => run(arguments, Mqtt::new(settings, &config), config, signals).await,
        Destination::FromMqtt(settings) => run_inbound(arguments, Mqtt::new(settings, &config), config, signals).await,
        #[cfg(feature = "kafka")]
        Destination::Kafka(settings) => match settings.mapping.positions_topic {
            Some(_) => run(arguments, kafka::Kafka::<true>::new(*settings, &config), config, signals).await,
            None => run(arguments, kafka::Kafka::<false>::new(*settings, &config), config, signals).await,
        },
        #[cfg(feature = "kafka")]
        Destination::FromKafka(settings) => {
            run_inbound(arguments, kafka::FromKafka::new(settings), config, signals).await
        }
        #[cfg(not(feature = "kafka"))]
        Destination::Kafka(_) | Destination::FromKafka(_) => anyhow::bail!(kafka::ABSENT),
    }
}

async fn run(arguments: &Arguments, target: impl Target, config: Config, signals: StopSignals) -> Result<()> {
    if !arguments.check && !arguments.dry_run {
        return outbound::run(config, target, signals).await;
    }
    signals.give_back();
    match &arguments.dead_letters {
        _ if arguments.check => trial::check(&config, &target).await,
        Some(file) => trial::dead_letters::dry_run(&config, &target, file).await,
        None => trial::dry_run(&config, &target, arguments.limit).await,
    }
}

async fn run_inbound(arguments: &Arguments, source: impl Source, config: Config, signals: StopSignals) -> Result<()> {
    if !arguments.check && !arguments.dry_run {
        return inbound::run(config, source, signals).await;
    }
    anyhow::ensure!(arguments.dead_letters.is_none(), "--dead-letters: an inbound bridge has no dead-letter queue");
    signals.give_back();
    match arguments.check {
        true => inbound::check(&config, &source).await,
        false => inbound::dry_run(&source, arguments.limit).await,
    }
}

/// The release and its commit.
fn version() -> &'static str {
    let checked_out = git_version::git_version!(args = ["--always", "--abbrev=7", "--exclude=*"], fallback = "unknown");
    let commit = option_env!("MQTT_COMMIT").filter(|commit| !commit.is_empty()).unwrap_or(checked_out);
    format!("{} ({commit:.7})", env!("CARGO_PKG_VERSION")).leak()
}

fn start_log() {
    let asked = Filter::of_variable(LOG_VARIABLE).or_default("info");
    // The driver would log every notice of a trigger, and at `debug` every row.
    let filter = asked.build(&[]).add_directive("tokio_postgres=warn".parse().expect("it is a directive"));
    let lines = tracing_subscriber::fmt().with_env_filter(filter).with_target(false).with_writer(std::io::stderr);
    lines.with_ansi(std::io::stderr().is_terminal()).log_internal_errors(false).init();
    asked.log_warnings(LOG_VARIABLE);
}
