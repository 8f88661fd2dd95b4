//! `mqtt-broker`: see `mqtt-broker --help`.

mod environment;

use std::io::{ErrorKind, IsTerminal as _, Write as _};
use std::process::ExitCode;

use anyhow::{Context as _, Result, ensure};
use clap::{Args as _, CommandFactory as _, FromArgMatches as _};
use mqtt_ctl::flags::Question;
use mqtt_log::Filter;
use mqtt_node::cli::{self, Cli, Command, Run};
use mqtt_node::config::{Config, ConfigError};
use mqtt_node::log_format::Lines;
use mqtt_node::reload::{LOG_FILTER_DEFAULT, SetLogFilter};
use mqtt_node::{certificates, local, log_target, node};
use mqtt_runtime::limits::MEMORY_POLL_INTERVAL;
use mqtt_runtime::stop_signals::StopSignals;
use mqtt_runtime::{steps, terminal};
use tokio::runtime::Runtime;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{fmt, reload};

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// What was freed goes back to the system also when the thread that used it is idle.
#[cfg(feature = "jemalloc")]
// SAFETY: the name is the allocator's own, and it reads a string that ends with 0 from here.
#[unsafe(export_name = "_rjem_malloc_conf")]
pub static ALLOCATOR_OPTIONS: &std::ffi::CStr =
    if mqtt_platform::HAS_ALLOCATOR_THREADS { c"background_thread:true" } else { c"" };

fn main() -> ExitCode {
    // First of all, since SIGTERM may arrive at any time, and the first process of a container ignores it without a
    // handler.
    let stop = listen_to_signals();
    environment::forget_empty_variables();
    let flags = Run::augment_args(clap::Command::new("mqtt-broker"));
    environment::normalize_switches(&flags);
    let compression = environment::forget_span_compression();
    let cli = parse_arguments();
    let (set_log_filter, from_environment) = start_log();
    if let (Some(variable), None) = (compression, &cli.command) {
        tracing::warn!("{variable} is ignored: spans are sent without compression");
    }
    if cli.command.is_none() {
        environment::unknown_variables(&flags).iter().for_each(|warning| tracing::warn!("{warning}"));
    }
    // A person runs these commands, so their errors go to the terminal instead of the log.
    let answers_a_person = cli.command.is_some() || cli.run.check_config;
    match stop.and_then(|(runtime, stop)| run(&runtime, stop, cli, set_log_filter, from_environment)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if answers_a_person => {
            terminal::note(format_args!("error: {error:#}"));
            ExitCode::FAILURE
        }
        Err(error) => {
            mqtt_log::fatal(error);
            ExitCode::FAILURE
        }
    }
}

fn parse_arguments() -> Cli {
    let mut command = Cli::command().version(version()).after_help(environment::HELP);
    let matches = command.get_matches_mut();
    Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.format(&mut command).exit())
}

/// The release and its commit. They are looked up here, so that a new commit compiles no library again.
fn version() -> &'static str {
    // Without `--exclude`, Git would answer with a tag.
    let checked_out = git_version::git_version!(args = ["--always", "--abbrev=7", "--exclude=*"], fallback = "unknown");
    let commit = option_env!("MQTT_COMMIT").filter(|commit| !commit.is_empty()).unwrap_or(checked_out);
    format!("{} ({commit:.7})", env!("CARGO_PKG_VERSION")).leak()
}

fn listen_to_signals() -> Result<(Runtime, StopSignals)> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let entered = runtime.enter();
    let stop = StopSignals::listen().context("listening to SIGTERM and SIGINT")?;
    drop(entered);
    Ok((runtime, stop))
}

/// Starts the log; returns a function that changes its filter, and whether the environment sets the filter.
fn start_log() -> (SetLogFilter, bool) {
    let asked = Filter::of_variable(environment::LOG);
    let from_environment = asked.has_effect();
    let asked = asked.or_default(LOG_FILTER_DEFAULT);
    let (filter, handle) = reload::Layer::new(log_target::build(&asked));
    let stderr = std::io::stderr;
    // Colours only on a terminal: files and container logs need plain `key=value`.
    let lines = fmt::layer().event_format(Lines::default()).with_writer(stderr).with_ansi(stderr().is_terminal());
    // It would report a closed standard error there, and panic.
    tracing_subscriber::registry().with(filter).with(lines.log_internal_errors(false)).init();
    asked.log_warnings(environment::LOG);
    let set = move |text: &str| {
        let filter = log_target::filter(text).with_context(|| format!("log.filter: {text}"))?;
        handle.reload(filter)?;
        Filter::parse(text).log_warnings("log.filter");
        Ok(())
    };
    (Box::new(set), from_environment)
}

fn run(
    runtime: &Runtime,
    stop: StopSignals,
    cli: Cli,
    set_log_filter: SetLogFilter,
    from_environment: bool,
) -> Result<()> {
    match cli.command {
        None if cli.run.check_config => {
            stop.give_back();
            runtime.block_on(check_config(cli.run))
        }
        None => {
            let set_log_filter = (!from_environment).then_some(set_log_filter);
            runtime.block_on(serve(cli.run, stop, set_log_filter))
        }
        Some(Command::Passwd(asked)) => {
            // `passwd` waits for input, so Ctrl-C must end it at once.
            stop.give_back();
            cli::passwd(&asked)
        }
        Some(Command::Ctl(asked)) => {
            // A drill in a pod of its own ends by itself, and the drain of its node is to wait for the result.
            if std::process::id() != 1 || !matches!(asked.question, Question::Drill { .. }) {
                stop.give_back();
            }
            cli::ctl(&asked)
        }
        Some(Command::Completion { shell }) => {
            // It panics if it cannot write.
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "mqtt-broker", &mut script);
            match std::io::stdout().write_all(&script) {
                Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
                written => Ok(written?),
            }
        }
        Some(Command::Recover(asked)) => {
            stop.give_back();
            cli::recover(&asked)
        }
        Some(Command::Certificates(asked)) => certificates::make(&asked),
        Some(Command::Local(asked)) => {
            let program = std::env::current_exe()?;
            if asked.print {
                local::print(&asked, &program)
            } else {
                runtime.block_on(local::run(&asked, &program, stop))
            }
        }
    }
}

/// A removed key hides neither a warning nor a file that cannot be read, since each may be a further step of an upgrade.
async fn check_config(run: Run) -> Result<()> {
    let run = node::with_zone_from_file(run).await?;
    let (config, mut errors) = match Config::load(&run) {
        Err(ConfigError::Outdated(outdated)) if let Ok(rest) = Config::check(&run, &outdated.rest) => {
            (rest, vec![outdated.to_string()])
        }
        loaded => (loaded?, Vec::new()),
    };
    let of_log = Filter::parse(config.log_filter.as_deref().unwrap_or_default()).warnings("log.filter");
    let mut warnings = Vec::from_iter(config.warnings().into_iter().chain(of_log));
    match node::check_files(&config).and_then(|()| node::check_peer_certificate(&config)) {
        Ok(warning) => warnings.extend(warning),
        Err(error) => errors.push(format!("{error:#}")),
    }
    warnings.iter().try_for_each(|warning| terminal::print(warning))?;
    ensure!(errors.is_empty(), errors.join("\n"));
    Ok(terminal::print("the configuration is valid")?)
}

async fn serve(run: Run, mut stop: StopSignals, set_log_filter: Option<SetLogFilter>) -> Result<()> {
    let run = tokio::select! {
        biased;
        () = stop.received() => return stopped_before_start(),
        run = node::with_zone_from_file(run) => run?,
    };
    let config = Config::load(&run)?;
    config.log_format.choose();
    if let (Some(set), Some(filter)) = (&set_log_filter, &config.log_filter) {
        set(filter)?;
    }
    tracing::info!("stores its state in {}", config.storage);
    warn_if_unoptimised();
    tokio::spawn(steps::watch("main".into(), MEMORY_POLL_INTERVAL));
    // The runtime has not handled signals yet: let it do so for those that arrived while the configuration was read.
    tokio::task::yield_now().await;
    let node = tokio::select! {
        biased;
        () = stop.received() => return stopped_before_start(),
        started = node::start(config, run, set_log_filter) => started?,
    };
    node.run(stop).await
}

fn warn_if_unoptimised() {
    if env!("MQTT_OPT_LEVEL") == "0" && std::env::var_os(local::NO_BUILD_WARNING).is_none() {
        tracing::warn!(
            "this build is unoptimised and slow: for production or measurements, use `cargo build --release`"
        );
    }
}

fn stopped_before_start() -> Result<()> {
    tracing::info!("received a signal to stop before the start was complete; stopped");
    Ok(())
}
