//! `mqtt-bench run` compares brokers; the other commands are its parts.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use clap::{Args, Parser, Subcommand, ValueEnum};
use mqtt_bench::backlog::drain::{self, Reader};
use mqtt_bench::broker::{self, Broker};
use mqtt_bench::peers::{self, Peer};
use mqtt_bench::report::Report;
use mqtt_bench::running::Running;
use mqtt_bench::scale::Growth;
use mqtt_bench::scenario::{self, Kind, Scenario};
use mqtt_bench::side_by_side::{self, LOAD_CORE, Plan};
use mqtt_bench::{
    backlog, backup, bars, bridges, broadcast, failover, fleet, floor, habits, listings, load, plot, running, scale,
    storm, trie,
};

use crate::{devices, instructions};

/// The allocator of the broker, since the trie is measured in this process.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

#[derive(Parser)]
#[command(about = "Measures MQTT brokers side by side")]
struct Arguments {
    #[command(subcommand)]
    command: What,
}

#[derive(Subcommand)]
enum What {
    /// Compare brokers, each pinned to one core with the load on the other
    Run(Run),
    /// Measure many devices that each send little, with several builds and other brokers in turn
    Fleet(fleet::Options),
    /// Measure the CPU time of everyday operations, beside Mosquitto and another build
    Habits(habits::Options),
    /// Measure a whole fleet that connects at once, and faults after it is in
    Storm(storm::Options),
    /// Run a load process of `storm`
    #[command(hide = true)]
    StormLoad(storm::Share),
    /// Measure what bystanders notice of restarts, scaling and backups while a large fleet sleeps and wakes
    Devices(devices::Options),
    /// Measure the CPU time of a large message to many connected persistent sessions
    FanOut(devices::fan_out::Options),
    /// Run a load process of `fan-out`
    #[command(hide = true)]
    FanOutLoad(devices::fan_out::Share),
    /// Measure a fleet whose logins and rights come from a back end, as it connects at once and through outages
    Sources(devices::sources::Options),
    /// Count the instructions for a message without sources and with a cached answer, beside those of another build
    SourcesCost(devices::sources::cost::Options),
    /// Measure the import of stored users, their memory, one more user and a batch of commands, beside Mosquitto's dynamic security
    Enrolment(devices::enrolment::Options),
    /// Measure what bystanders notice while a role of many connected sessions is narrowed and reverted
    Narrowing(devices::narrowing::Options),
    /// Measure what bystanders notice while many devices wait for room in a full store, and continue
    Waiting(devices::waiting::Options),
    /// Measure the CPU time of all pages of each list of the admin API, and of an import, at two sizes
    Listings(listings::Options),
    /// Measure what bystanders notice of one command with receipts to many sessions
    Receipts(devices::receipts::Options),
    /// Compare the rates of commands with and without receipts
    ReceiptsRate(devices::receipts::rate::Options),
    /// Download and build the brokers that Debian does not have, into the user's cache
    Peers {
        /// Build only these
        #[arg(value_enum, default_values_t = Peer::value_variants().to_vec())]
        which: Vec<Peer>,
    },
    /// Put load on a running broker
    Load {
        /// Address of the broker
        #[arg(long)]
        address: SocketAddr,
        /// Name of a closed-loop scenario
        #[arg(long, default_value = "pairs-qos0")]
        scenario: String,
        /// Duration of the load in seconds
        #[arg(long, default_value_t = 5.0)]
        seconds: f64,
    },
    /// Measure the broker's topic trie: prints ns per search with 1,000 filters and with many, their number, bytes per
    /// filter, and ms of the slowest insert
    Trie {
        /// Number of many filters
        #[arg(long, default_value_t = FILTERS)]
        filters: u64,
        /// Give one filter in ten a wildcard
        #[arg(long)]
        wildcards: bool,
    },
    /// Show how a cluster of three grows with its sessions and connections
    Scale(Scale),
    /// Measure how soon a cluster of three stores messages again after a node is killed or frozen
    Failover {
        /// Path of this project's broker [default: beside this program]
        #[arg(long)]
        broker: Option<PathBuf>,
        /// Run only these cases
        #[arg(long, value_enum, value_delimiter = ',', default_values_t = failover::Case::value_variants().to_vec())]
        only: Vec<failover::Case>,
        /// Number of faults in each case
        #[arg(long, default_value_t = 50)]
        rounds: usize,
    },
    /// Measure a cluster of three whose back end is away while devices go on publishing
    Backlog(Backlog),
    /// Compare how fast a session and the member of a group drain a backlog
    Drain(Drain),
    /// Measure a backup of a cluster of three under load, and its restore
    Backup(Backup),
    /// Measure the memory of a broadcast to absent devices, and the disk space of forgotten sessions
    Broadcast {
        /// Path of this project's broker [default: beside this program]
        #[arg(long)]
        broker: Option<PathBuf>,
        #[command(flatten)]
        plan: broadcast::Plan,
    },
    /// Compare mqtt-bridge with Telegraf and with Mosquitto's bridge
    Bridges(bridges::Options),
    /// Count the instructions that the broker executes for a message, and compare them with the record
    Instructions(Instructions),
    /// Run the minimal broker
    Floor {
        /// Loopback port
        #[arg(long)]
        port: u16,
    },
}

#[derive(Args)]
struct Scale {
    /// Path of this project's broker [default: beside this program]
    #[arg(long)]
    broker: Option<PathBuf>,
    /// Persistent sessions on three nodes, whose clients are away; 0 leaves this out, as with the others
    #[arg(long, default_value_t = 100_000)]
    sessions: usize,
    /// Messages that wait for such sessions
    #[arg(long, default_value_t = 1_000_000)]
    queued: usize,
    /// Megabytes that are stored while one of three nodes is away
    #[arg(long, default_value_t = 100)]
    missed: usize,
    /// Connections to one node; more than the limit of descriptors needs `ulimit -n`
    #[arg(long, default_value_t = 15_000)]
    connections: usize,
    /// Directory for the chart, scale.svg
    #[arg(long)]
    out: Option<PathBuf>,
}

#[derive(Args)]
struct Drain {
    /// Path of this project's broker [default: beside this program]
    #[arg(long)]
    broker: Option<PathBuf>,
    /// Messages of 200 bytes in the backlog
    #[arg(long, default_value_t = 150_000)]
    messages: u64,
    /// Milliseconds that are added to each sync
    #[arg(long, default_value_t = 5)]
    sync_delay_ms: u64,
}

#[derive(Args)]
struct Backlog {
    /// Path of this project's broker [default: beside this program]
    #[arg(long)]
    broker: Option<PathBuf>,
    /// Devices, each with one QoS 1 message of 200 bytes a second; more than the limit of descriptors needs `ulimit -n`
    #[arg(long, default_value_t = 10_000)]
    devices: u32,
    /// Messages that are queued before the cluster is measured as full
    #[arg(long, default_value_t = 18_000_000)]
    messages: u64,
    /// Messages a second of all devices between the measured windows, to fill the queue sooner
    #[arg(long)]
    fill_rate: Option<u32>,
    /// Read through a group of a message queue instead of the session's own queue
    #[arg(long)]
    queue: bool,
    /// Prefetch of that group
    #[arg(long, default_value_t = 256, requires = "queue")]
    prefetch: u16,
    /// Seconds of load before each measured window, and of rest at the end
    #[arg(long, default_value_t = 30)]
    warm_up: u32,
    /// Seconds of each measured window
    #[arg(long, default_value_t = 30)]
    seconds: u32,
    /// Restarts of a node after each window; the median counts
    #[arg(long, default_value_t = 3)]
    restarts: usize,
}

#[derive(Args)]
struct Backup {
    /// Path of this project's broker [default: beside this program]
    #[arg(long)]
    broker: Option<PathBuf>,
    /// Persistent sessions with a subscription each, whose clients are away
    #[arg(long, default_value_t = 1_000_000)]
    sessions: u64,
    /// Let clients make the sessions, instead of starting from a backup of them; this takes much longer
    #[arg(long)]
    connect: bool,
    /// QoS 1 messages that are published to the sessions
    #[arg(long, default_value_t = 10_000_000)]
    messages: u64,
    /// Put the messages into only so many sessions; long queues go to disk, short ones stay in memory [default: all]
    #[arg(long)]
    queues: Option<u64>,
    /// Incompressible bytes of each message
    #[arg(long, default_value_t = 200)]
    payload_bytes: usize,
    /// Devices of the steady load, each with one message a second for a connected back end
    #[arg(long, default_value_t = 1000)]
    devices: u32,
    /// Seconds of that load before the first calm window
    #[arg(long, default_value_t = 10)]
    warm_up: u32,
    /// Seconds of the calm windows before and after the backup
    #[arg(long, default_value_t = 10)]
    seconds: u32,
    /// Seconds that each phase may take
    #[arg(long, default_value_t = 900)]
    deadline: u32,
    /// Do not measure a tenth of the size first
    #[arg(long)]
    no_tenth: bool,
}

#[derive(Args)]
struct Instructions {
    /// Path of this project's broker, a release build [default: beside this program]
    #[arg(long)]
    broker: Option<PathBuf>,
    /// File with the recorded numbers
    #[arg(long, default_value = "bench/instructions.txt")]
    record: PathBuf,
    /// Write the numbers into the file instead of comparing them
    #[arg(long)]
    update: bool,
}

#[derive(Args)]
struct Run {
    /// Path of this project's broker [default: beside this program]
    #[arg(long)]
    broker: Option<PathBuf>,
    /// Brokers to compare with
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = Other::value_variants().to_vec())]
    against: Vec<Other>,
    /// Measure only this project's broker
    #[arg(long, conflicts_with = "against")]
    alone: bool,
    /// Run only these scenarios
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Measured seconds per scenario, broker and round
    #[arg(long, default_value_t = 4.0)]
    seconds: f64,
    /// Seconds of load before each measurement
    #[arg(long, default_value_t = 1.0)]
    warm_up: f64,
    /// Number of rounds; the median counts
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Number of idle connections
    #[arg(long, default_value_t = 5000)]
    idle: usize,
    /// Number of filters in the trie
    #[arg(long, default_value_t = FILTERS)]
    filters: u64,
    /// Show which performance targets are met
    #[arg(long)]
    bars: bool,
    /// Directory for the report and its charts
    #[arg(long)]
    out: Option<PathBuf>,
}

/// Brokers to compare with.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Other {
    Floor,
    Mosquitto,
    Rmqttd,
    Mochi,
    Hivemq,
    Rabbitmq,
}

impl From<Other> for Broker {
    fn from(other: Other) -> Broker {
        match other {
            Other::Floor => Broker::Floor,
            Other::Mosquitto => Broker::Mosquitto,
            Other::Rmqttd => Broker::Peer(Peer::Rmqttd),
            Other::Mochi => Broker::Peer(Peer::Mochi),
            Other::Hivemq => Broker::Peer(Peer::Hivemq),
            Other::Rabbitmq => Broker::Peer(Peer::Rabbitmq),
        }
    }
}

const FILTERS: u64 = 10_000_000;
const WARM_UP: Duration = Duration::from_secs(1);

pub(crate) fn main() -> Result<()> {
    broker::allow_open_files()?;
    match Arguments::parse().command {
        What::Run(asked) => run(asked),
        What::Fleet(asked) => fleet::run(&our_broker(asked.broker.clone())?, &asked),
        What::Habits(asked) => habits::run(&our_broker(asked.broker.clone())?, &asked),
        What::Storm(asked) => storm::run(&our_broker(asked.broker.clone())?, &asked),
        What::StormLoad(share) => storm::serve(share),
        What::Devices(asked) => devices::run(&our_broker(asked.nodes.broker.clone())?, &asked),
        What::FanOut(asked) => devices::fan_out::run(&our_broker(asked.nodes.broker.clone())?, &asked),
        What::FanOutLoad(share) => devices::fan_out::serve(share),
        What::Sources(asked) => devices::sources::run(&our_broker(asked.nodes.broker.clone())?, &asked),
        What::SourcesCost(asked) => devices::sources::cost::run(&our_broker(asked.broker.clone())?, &asked),
        What::Enrolment(asked) => devices::enrolment::run(&our_broker(asked.nodes.broker.clone())?, &asked),
        What::Narrowing(asked) => devices::narrowing::run(&our_broker(asked.nodes.broker.clone())?, &asked),
        What::Waiting(asked) => devices::waiting::run(&our_broker(asked.nodes.broker.clone())?, &asked),
        What::Listings(asked) => listings::run(&our_broker(asked.broker.clone())?, &asked),
        What::Receipts(asked) => devices::receipts::run(&our_broker(asked.nodes.broker.clone())?, &asked),
        What::ReceiptsRate(asked) => devices::receipts::rate::run(&our_broker(asked.nodes.broker.clone())?, &asked),
        What::Peers { which } => peers::build(&which),
        What::Load { address, scenario, seconds } => {
            let [Scenario { kind: Kind::Closed(load), .. }] =
                choose(scenario::all(1), std::slice::from_ref(&scenario))?[..]
            else {
                bail!("{scenario} is not a closed-loop load");
            };
            let measured =
                load::run(&[address], load, WARM_UP, Duration::from_secs_f64(seconds), || Ok(Duration::ZERO))?;
            println!("{:.0} delivered a second", measured.rate());
            Ok(())
        }
        What::Trie { filters, wildcards } => {
            println!("{}", trie::to_line(&trie::run(filters, wildcards, running::own_memory)?));
            Ok(())
        }
        What::Scale(asked) => measure_growth(asked),
        What::Failover { broker, only, rounds } => {
            let mut cluster = Broker::Ours(our_broker(broker)?).start_cluster()?;
            print!("{}", bars::markdown(&failover::run(&mut cluster, &only, rounds)?));
            Ok(())
        }
        What::Backlog(asked) => measure_backlog(asked),
        What::Drain(asked) => measure_drain(asked),
        What::Backup(asked) => measure_backup(asked),
        What::Broadcast { broker, plan } => broadcast::run(&our_broker(broker)?, plan),
        What::Bridges(asked) => bridges::run(&our_broker(asked.broker.clone())?, &asked),
        What::Instructions(asked) => count_instructions(asked),
        What::Floor { port } => {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(async {
                let listener = tokio::net::TcpListener::bind(("127.0.0.1", port)).await?;
                floor::serve(listener).await
            })?;
            Ok(())
        }
    }
}

/// The program that was asked for, or the one beside this program.
fn our_broker(asked: Option<PathBuf>) -> Result<PathBuf> {
    Ok(match asked {
        Some(path) => path,
        None => std::env::current_exe()?.with_file_name("mqtt-broker"),
    })
}

fn measure_growth(asked: Scale) -> Result<()> {
    type Start = fn(&Broker) -> Result<Running>;
    type Measure = fn(&mut Running, usize) -> Result<Growth>;
    let broker = Broker::Ours(our_broker(asked.broker)?);
    let all: [(usize, Start, Measure); 4] = [
        (asked.sessions, Broker::start_cluster, scale::sessions),
        (asked.queued, Broker::start_cluster, scale::queued),
        (asked.missed, Broker::start_cluster, scale::missed),
        (asked.connections, Broker::start_one, scale::connections),
    ];
    println!("{}", scale::LEGEND);
    let mut growths = Vec::new();
    for (size, start, measure) in all.into_iter().filter(|(size, ..)| *size > 0) {
        growths.push(measure(&mut start(&broker)?, size)?);
        // After each, since the next may fail.
        if let Some(folder) = &asked.out {
            fs::create_dir_all(folder)
                .and_then(|()| fs::write(folder.join("scale.svg"), scale::picture(&growths)))
                .with_context(|| format!("writing to {}", folder.display()))?;
        }
    }
    Ok(())
}

fn measure_drain(Drain { broker, messages, sync_delay_ms }: Drain) -> Result<()> {
    let program = our_broker(broker)?;
    let rate = |reader| drain::rate(&program, reader, messages, Duration::from_millis(sync_delay_ms));
    let (session, member) = (rate(Reader::Session)?, rate(Reader::Member)?);
    println!(
        "a session drains {session:.0} messages a second, a member {member:.0}: {:.2} times as many",
        member / session
    );
    ensure!(member >= session / 2.0, "a member must drain at least half as fast as a session");
    Ok(())
}

fn measure_backlog(asked: Backlog) -> Result<()> {
    let Backlog { broker, devices, messages, fill_rate, queue, prefetch, warm_up, seconds, restarts } = asked;
    let [warm_up, window] = [warm_up, seconds].map(|seconds| Duration::from_secs(seconds.into()));
    let plan =
        backlog::Plan { devices, messages, fill_rate, prefetch: queue.then_some(prefetch), warm_up, window, restarts };
    let outcome = backlog::run(&mut Broker::Ours(our_broker(broker)?).start_cluster()?, plan)?;
    print!("{}", outcome.markdown());
    ensure!(outcome.lost() == 0, "{} acknowledged messages were lost", outcome.lost());
    Ok(())
}

fn measure_backup(asked: Backup) -> Result<()> {
    let Backup { sessions, connect, messages, payload_bytes, devices, .. } = asked;
    let program = our_broker(asked.broker)?;
    if let Some(why) = Broker::Ours(program.clone()).missing() {
        bail!("{why}");
    }
    let (program, queues) = (program.canonicalize()?, asked.queues.unwrap_or(sessions));
    let [warm_up, window, phase_max] =
        [asked.warm_up, asked.seconds, asked.deadline].map(|seconds| Duration::from_secs(seconds.into()));
    let plan = backup::Plan { sessions, connect, queues, messages, payload_bytes, devices, warm_up, window, phase_max };
    plan.check()?;
    let tenth = (!asked.no_tenth).then(|| backup::run(&program, plan.tenth())).transpose()?;
    print!("{}", backup::markdown(tenth.as_ref(), &backup::run(&program, plan)?));
    Ok(())
}

fn count_instructions(asked: Instructions) -> Result<()> {
    let counted = instructions::count(&our_broker(asked.broker)?.canonicalize()?)?;
    print!("{}", instructions::to_text(&counted));
    let path = asked.record.display();
    if asked.update {
        return fs::write(&asked.record, format!("{RECORD_HEADER}{}", instructions::to_text(&counted)))
            .with_context(|| format!("writing {path}"));
    }
    let recorded = fs::read_to_string(&asked.record).with_context(|| format!("reading {path}"))?;
    let wrong = instructions::judge(&counted, &instructions::from_text(&recorded).with_context(|| path.to_string())?);
    ensure!(wrong.is_empty(), "{}\nif this is meant, renew {path} with --update", wrong.join("\n"));
    Ok(())
}

const RECORD_HEADER: &str = "\
# Instructions that a release build of the broker executes for each published message (64 bytes, 50 at a time).
# Compare: mqtt-bench instructions   Renew: mqtt-bench instructions --update
";

fn run(asked: Run) -> Result<()> {
    let ours = Broker::Ours(our_broker(asked.broker)?);
    if let Some(why) = ours.missing() {
        bail!("{why}");
    }
    ensure!(asked.rounds > 0, "no rounds, no result");
    let others = asked.against.into_iter().filter(|_| !asked.alone).map(Broker::from);
    let plan = Plan {
        brokers: std::iter::once(ours).chain(others).collect(),
        scenarios: choose(scenario::all(asked.idle), &asked.only)?,
        warm_up: Duration::from_secs_f64(asked.warm_up),
        measure: Duration::from_secs_f64(asked.seconds),
        rounds: asked.rounds,
        filters: asked.filters,
    };
    broker::pin_self(LOAD_CORE).context("this benchmark needs two cores")?;
    let report = side_by_side::run(&plan);
    let mut text = report.markdown();
    if asked.bars {
        text = format!("{text}\n{}", bars::markdown(&bars::all(&report)));
    }
    println!("{text}");
    if let Some(folder) = asked.out {
        write(&folder, &text, &report).with_context(|| format!("writing to {}", folder.display()))?;
    }
    Ok(())
}

fn write(folder: &Path, text: &str, report: &Report) -> Result<()> {
    fs::create_dir_all(folder)?;
    let mut text = text.to_owned();
    for (name, picture) in plot::files(report) {
        fs::write(folder.join(name), picture)?;
        text.push_str(&format!("\n![{name}]({name})\n"));
    }
    Ok(fs::write(folder.join("report.md"), text)?)
}

/// The scenarios with these names; all if there are none.
fn choose(all: Vec<Scenario>, names: &[String]) -> Result<Vec<Scenario>> {
    if let Some(name) = names.iter().find(|name| all.iter().all(|scenario| scenario.name != **name)) {
        let known: Vec<_> = all.iter().map(|scenario| scenario.name).collect();
        bail!("no scenario {name:?}; there are {}", known.join(", "));
    }
    Ok(all.into_iter().filter(|scenario| names.is_empty() || names.iter().any(|name| name == scenario.name)).collect())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_command_line_contradicts_itself_nowhere() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn scenarios_are_chosen_by_name() {
        let names = |asked: &[String]| choose(scenario::all(1), asked).map(|chosen| chosen.len());
        assert_eq!(names(&["idle".into(), "trie".into()]).expect("known"), 2);
        assert_eq!(names(&[]).expect("all"), scenario::all(1).len());
        assert!(names(&["pears".into()]).is_err());
    }
}
