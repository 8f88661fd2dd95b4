//! A bridge from another system into the broker. The other system is the buffer: a message is confirmed there only after the broker's
//! PUBACK, which makes delivery at least once.

mod inlet;

use anyhow::{Result, anyhow};
use mqtt_runtime::note;
use mqtt_runtime::stop_signals::StopSignals;
use mqtt_runtime::terminal::print;

pub(crate) use self::inlet::Inlet;
use crate::bridge::Bridge;
use crate::config::Config;
use crate::trial;

/// The level in a topic for `--check` where a message may have any.
pub(crate) const ANY_LEVEL: &str = "any";

/// A system from which a bridge reads.
///
/// An implementor must never:
/// - confirm a message before [`Inlet::next`] has returned its token, or hand the messages of one topic to the inlet out of order;
/// - skip a message without [`Inlet::reject`], or a range of them without [`State::Gap`](mqtt_admin_api::bridges::State::Gap);
/// - put a secret into an error or a description.
pub(crate) trait Source {
    /// Where it is, for people.
    fn description(&self) -> String;

    /// Hands messages to an [`Inlet`] until the bridge stops. It waits out failures, and reports them for
    /// [`Part::OtherSide`](crate::health::Part::OtherSide).
    async fn run(&self, bridge: &Bridge);

    /// Finds what would keep it from reading, and changes nothing. Returns what it has found, for people.
    async fn check(&self) -> Result<String, String>;

    /// For each of its filters or topics, a topic on which the bridge could publish a message. [`ANY_LEVEL`] stands for what is open.
    fn topics(&self) -> Vec<String>;

    /// A line for each of the first messages, with what it would become. It confirms nothing, and disturbs no bridge that runs.
    async fn preview(&self, limit: usize) -> Result<Vec<String>, String>;
}

/// Runs until SIGTERM or SIGINT.
pub(crate) async fn run(config: Config, source: impl Source, signals: StopSignals) -> Result<()> {
    let bridge = Bridge::new(config);
    bridge.run(signals, || format!("from {}", source.description()), source.run(&bridge)).await
}

/// Says what is wrong with the broker and with the source.
pub(crate) async fn check(config: &Config, source: &impl Source) -> Result<()> {
    let of_broker = async {
        trial::rights::check(config, &source.topics()).await?;
        Ok(format!("broker {}: it accepts the bridge", config.broker.url))
    };
    let (of_broker, of_source) = tokio::join!(of_broker, source.check());
    trial::report(config, [of_broker, of_source.map_err(|error| format!("{}: {error}", source.description()))])
}

/// Prints what the first `limit` messages would become.
pub(crate) async fn dry_run(source: &impl Source, limit: usize) -> Result<()> {
    let lines = source.preview(limit).await.map_err(|error| anyhow!("{}: {error}", source.description()))?;
    lines.iter().try_for_each(|line| print(&line.replace('\n', " ")))?;
    note!("{} messages were shown; nothing was published or confirmed", lines.len());
    Ok(())
}
