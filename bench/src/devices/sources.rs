//! Measures a cluster whose logins and rights come from a back end: a fleet connects at once, and then the back end fails.
//!
//! The bystanders, and the reader of the fleet's messages, are users of the password file with rules in the access control list.

mod back_end;
pub(crate) mod cost;
mod crowd;
mod database;

use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use clap::{Args, value_parser};

use super::bystanders::{self, Bystanders};
use super::connection::Login;
use super::folder::Folder;
use super::nodes::{Nodes, USUAL, find_program};
use super::options::{DEVICES_MAX, NodeOptions};
use super::thread::Shared;
use back_end::{BackEnd, Outage};
use crowd::Crowd;

/// What each request takes.
const ANSWER_TIME: Duration = Duration::from_millis(20);
/// All devices must be back so soon after an outage.
const RETURN_MAX: Duration = Duration::from_secs(15);
/// With `--login-ms`, all devices must be served so soon, although each waits only so long for an answer.
const SLOW_STORM_MAX: Duration = Duration::from_secs(45);
const SLOW_STORM_PATIENCE: Duration = Duration::from_secs(10);
/// Otherwise, a device gives up its connection after so long without an answer.
const PATIENCE: Duration = Duration::from_secs(30);
/// The back end's port is so far above `--port`.
const BACK_END: u16 = 3000;
const PASSWORD: &str = "a password of the benchmark";
const LOCAL: Login<'static> = Login { user: "local", password: PASSWORD };

/// What to measure.
#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) nodes: NodeOptions,
    /// Number of devices; `ulimit -Hn` must be a thousand higher
    #[arg(long, value_parser = value_parser!(u32).range(1..i64::from(DEVICES_MAX)), default_value_t = 18_000)]
    devices: u32,
    /// Seconds between the messages of a device
    #[arg(long, value_parser = value_parser!(u64).range(1..=3600), default_value_t = 10)]
    interval: u64,
    /// `requests_max` of the source [default: 128, or 8 with --postgres]
    #[arg(long)]
    requests_max: Option<u32>,
    /// The outages of the HTTP back end after the storm, in this order; none without a value
    #[arg(long, value_enum, value_delimiter = ',', num_args = 0.., default_value = "refuse,hang")]
    outages: Vec<Outage>,
    /// Seconds of each outage; answers are cached for half as long
    #[arg(long, value_parser = value_parser!(u64).range(2..=3600), default_value_t = 60)]
    outage_seconds: u64,
    /// The longest that a bystander may wait during an outage
    #[arg(long, default_value_t = 1000)]
    wait_ms_max: u64,
    /// Measure only the storm, with this database as the source; nothing is written to it
    #[arg(long, value_name = "URL", conflicts_with = "outages")]
    postgres: Option<String>,
    /// Measure only the storm, with a back end that checks one password at a time in so many milliseconds
    #[arg(long, value_name = "MS", value_parser = value_parser!(u64).range(1..=5000), conflicts_with_all = ["outages", "postgres"])]
    password_ms: Option<u64>,
    /// Measure only the storm, with a back end that was quick, and now takes so many milliseconds for each login, however many it gets
    #[arg(long, value_name = "MS", value_parser = value_parser!(u64).range(1..5000), conflicts_with_all = ["outages", "postgres", "password_ms"])]
    login_ms: Option<u64>,
}

/// The most requests that the source has had at once: from any one node for HTTP, and from all together for a database.
type Peak = Shared<u32>;

struct Rounds<'r> {
    nodes: Nodes<'r>,
    options: &'r Options,
    crowd: Shared<Crowd>,
    bystanders: Shared<Bystanders>,
    missed: Vec<String>,
}

/// Measures the broker `program`, and prints some lines for each round. Fails at the end if a round has missed a bound.
pub(crate) fn run(program: &Path, options: &Options) -> Result<()> {
    let (program, folder) = (find_program(program)?, Folder::open(options.nodes.data.as_deref())?);
    folder.clear()?;
    let mut nodes = Nodes::prepare(&program, &folder, &options.nodes)?;
    let (peak, url) = (Peak::default(), options.postgres.as_deref());
    let mut back_end = BackEnd::start(options.nodes.port + BACK_END, &peak)?;
    let password_time = options.password_ms.map(Duration::from_millis);
    back_end.set_password_time(password_time);
    let _database = url.map(|url| database::watch(url, &peak)).transpose()?;
    let requests_max = options.requests_max.unwrap_or(if url.is_some() { 8 } else { 128 });
    let bounds = format!("requests_max: {requests_max}, topic_cache_seconds: {}", options.outage_seconds / 2);
    configure(&program, &folder, |node| {
        format!("{bounds}, {}", url.map_or_else(|| back_end.source(node), database::source))
    })?;
    nodes.start(USUAL)?;
    nodes.until_failover_ready()?;

    let addresses = nodes.addresses(USUAL);
    let (crowd, bystanders) = (Shared::default(), Shared::default());
    let _local = (crowd::spawn_reader(&crowd, addresses[0])?, bystanders::spawn(&bystanders, &addresses, Some(LOCAL))?);
    let spawned = Instant::now();
    nodes.until("the bystanders are served", |_| {
        Ok(crowd.lock().has_reader()? && bystanders.lock().are_served(spawned))
    })?;
    bystanders.lock().disturbed.clear();

    let login_time = options.login_ms.map(Duration::from_millis);
    if login_time.is_some() {
        // Each node gets to know the back end while it is quick.
        let (early, count) = (Shared::<Crowd>::default(), USUAL.len().try_into()?);
        let _early = crowd::spawn(&early, &addresses, count, Duration::from_secs(3600), PATIENCE)?;
        nodes.until("the first devices are served", |_| Ok(early.lock().unserved(None) == 0))?;
        back_end.set_login_time(login_time);
    }
    let patience = if login_time.is_some() { SLOW_STORM_PATIENCE } else { PATIENCE };
    let _devices = crowd::spawn(&crowd, &addresses, options.devices, Duration::from_secs(options.interval), patience)?;
    let mut rounds = Rounds { nodes, options, crowd, bystanders, missed: Vec::new() };
    let took = rounds.storm(&peak, requests_max * if url.is_some() { USUAL.end.into() } else { 1 })?;
    if let Some(password_time) = password_time {
        rounds.judge_slow_server(took, password_time, back_end.passwords_checked());
    }
    let is_in_time = login_time.is_none() || took <= SLOW_STORM_MAX;
    rounds.require(is_in_time, "storm", &format!("not all devices were in within {SLOW_STORM_MAX:?}"));
    for outage in options.outages.iter().filter(|_| url.is_none() && password_time.or(login_time).is_none()) {
        rounds.outage(&mut back_end, *outage)?;
    }
    ensure!(rounds.missed.is_empty(), "{}", rounds.missed.join("\n"));
    Ok(())
}

/// Gives each node the local user, and a source with these keys.
fn configure(program: &Path, folder: &Folder, source: impl Fn(u16) -> String) -> Result<()> {
    let [passwords, rules] = ["passwords", "acl"].map(|name| folder.running().join(name));
    let mut command = Command::new(program);
    let mut passwd =
        command.arg("passwd").arg(&passwords).arg(LOCAL.user).stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
    writeln!(passwd.stdin.take().context("mqtt-broker passwd has no pipe")?, "{PASSWORD}")?;
    ensure!(passwd.wait()?.success(), "mqtt-broker passwd has failed");
    fs::write(&rules, format!("user {}\ntopic readwrite own/#\ntopic read up/#\n", LOCAL.user))?;
    for node in USUAL {
        let mut config = fs::File::options().append(true).open(folder.config(node))?;
        writeln!(config, "auth:\n  password_file: {passwords:?}\n  acl_file: {rules:?}\n  client_id: any")?;
        writeln!(config, "  sources: [{{ name: back-end, {} }}]", source(node))?;
    }
    Ok(())
}

impl Rounds<'_> {
    /// Returns the time until all devices are served.
    fn storm(&mut self, peak: &Peak, requests_max: u32) -> Result<Duration> {
        let (begun, devices) = (Instant::now(), self.options.devices);
        self.until_served(None)?;
        let (time, peak) = (begun.elapsed(), *peak.lock());
        println!("storm: {devices} devices have CONNACK, SUBACK and PUBACK after {time:.1?}");
        println!("  at most {peak} requests at once, of {requests_max} allowed");
        self.require(peak <= requests_max, "storm", "the source had too many requests at once");
        let disconnects = self.finish("storm")?.disconnects.total();
        self.require(disconnects == 0, "storm", "connected devices were disconnected");
        self.report_bystanders("storm", "meanwhile");
        Ok(time)
    }

    /// The storm may take half as long again as the passwords do, and cause a third more checks than there are devices.
    fn judge_slow_server(&mut self, took: Duration, password_time: Duration, checked: u32) {
        let devices = self.options.devices;
        let (time_max, checked_max) = (password_time * devices * 3 / 2, devices * 4 / 3);
        println!(
            "  the back end has checked {checked} passwords, of {checked_max} allowed; the storm may take {time_max:.1?}"
        );
        self.require(took <= time_max, "storm", "the devices took too long to get in");
        self.require(checked <= checked_max, "storm", "the back end has checked too many passwords");
    }

    fn outage(&mut self, back_end: &mut BackEnd, outage: Outage) -> Result<()> {
        let (round, seconds) = (&format!("{outage:?}").to_lowercase(), self.options.outage_seconds);
        println!("{round}: the source is down for {seconds} s");
        self.nodes.mark_logs(&format!("the back end begins to {round}"))?;
        back_end.set_outage(Some(outage))?;
        self.crowd.lock().begin_outage();
        self.nodes.wait(Duration::from_secs(seconds))?;
        let (longest, failed_probes) = self.report_bystanders(round, "meanwhile");
        let is_calm = longest <= Duration::from_millis(self.options.wait_ms_max) && failed_probes == 0;
        self.require(is_calm, round, "a bystander was refused, or waited for longer than --wait-ms-max");

        self.crowd.lock().end_outage();
        back_end.set_outage(None)?;
        let ended = Instant::now();
        self.nodes.mark_logs("the back end is back")?;
        self.until_served(Some(ended))?;
        let tally = self.finish(round)?;
        let back = tally.last_return.map_or(Duration::ZERO, |last| last.saturating_duration_since(ended));
        println!("  all devices are back {back:.1?} after the source; {} got in without it", tally.unchecked_logins);
        self.require(back <= RETURN_MAX, round, &format!("not all devices were back within {RETURN_MAX:?}"));
        self.require(tally.unchecked_logins == 0, round, "devices got in while the source was down");
        self.report_bystanders(round, "afterwards");
        Ok(())
    }

    /// Waits until every device has had a PUBACK since this moment, or ever.
    fn until_served(&mut self, since: Option<Instant>) -> Result<()> {
        let crowd = &self.crowd;
        self.nodes.until("all devices are served", |_| Ok(crowd.lock().unserved(since) == 0)).with_context(|| {
            let crowd = crowd.lock();
            format!("{} devices are not served; {}", crowd.unserved(since), crowd.tally)
        })
    }

    /// Fails unless the reader gets all that is acknowledged by now.
    fn finish(&mut self, round: &str) -> Result<crowd::Tally> {
        let crowd = &self.crowd;
        let tally = std::mem::take(&mut crowd.lock().tally);
        println!("  devices: {tally}");
        let mut missing = tally.acknowledged.clone();
        let waited = self.nodes.until("the reader has all messages", |_| {
            let mut crowd = crowd.lock();
            missing.retain(|message| !crowd.received.remove(message));
            Ok(crowd.has_reader()? && missing.is_empty())
        });
        waited.with_context(|| format!("{round}: {} acknowledged messages are missing", missing.len()))?;
        println!("  all {} acknowledged messages have arrived", tally.acknowledged.len());
        Ok(tally)
    }

    /// Their longest wait and their failed probes since the last call.
    fn report_bystanders(&mut self, round: &str, when: &str) -> (Duration, u32) {
        let tally = self.bystanders.lock().take_tally();
        let disconnects = std::mem::take(&mut self.bystanders.lock().unexplained).len();
        let [puback, connack, suback] = tally.longest;
        println!(
            "  bystanders {when}: {disconnects} disconnects, {} failed probes; longest PUBACK {puback:.0?}, CONNACK {connack:.0?}, \
             SUBACK {suback:.0?}; their own lag {:.0?}",
            tally.failed_probes, tally.lag
        );
        self.require(disconnects == 0, round, "bystanders were disconnected");
        (puback.max(connack).max(suback), tally.failed_probes.total())
    }

    fn require(&mut self, holds: bool, round: &str, otherwise: &str) {
        self.missed.extend((!holds).then(|| format!("{round}: {otherwise}")));
    }
}
