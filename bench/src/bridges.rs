//! Compares `mqtt-bridge` with Telegraf and with Mosquitto's bridge.
//!
//! One broker is filled once, with a backlog for each contender of each case. The contenders then run one after the other, each into a
//! table, a topic, a broker or an HTTP server of its own. What has arrived is always asked of the target, never of the contender.

mod contender;
mod delay;
mod drain;
mod http;
mod kafka;
mod options;
mod postgres;
mod readings;
mod receiver;
mod source;
mod table;

use std::path::Path;

use anyhow::{Result, bail, ensure};

use crate::broker::Broker;

use contender::{Programs, Turn};
use drain::Target;
use kafka::Kafka;
use options::Case;
pub use options::Options;
use postgres::Postgres;
use receiver::Receiver;
use source::Source;
use table::Tables;

/// Measures the chosen cases. Each result goes to the standard error at once, and the tables go to the standard output at the end.
pub fn run(broker: &Path, options: &Options) -> Result<()> {
    if let Some(why) = Broker::Ours(broker.into()).missing() {
        bail!("{why}");
    }
    let (broker, programs) = (broker.canonicalize()?, Programs::find(options)?);
    let source = Source::start(&broker, options.window)?;
    source.fill(options)?;
    let mut bench = Bench { options, broker: &broker, programs, source, tables: Tables::default() };
    for case in options.cases() {
        if let Err(error) = bench.measure(case) {
            bench.tables.add_failure(case.title(), &error);
        }
    }
    print!("{}", bench.tables.markdown());
    ensure!(bench.tables.is_complete(), "a contender has failed, or has not delivered every message");
    Ok(())
}

/// A run under way.
struct Bench<'a> {
    options: &'a Options,
    broker: &'a Path,
    programs: Programs,
    source: Source,
    tables: Tables,
}

impl Bench<'_> {
    /// Starts the server of a case, and gives each contender its turn.
    fn measure(&mut self, case: Case) -> Result<()> {
        match case {
            Case::Postgres => {
                let server = Postgres::start()?;
                self.take_turns(case, |bench, turn| bench.drain(turn, &server.create_table(&turn.name())?));
            }
            Case::Updates => {
                let server = Postgres::start()?;
                self.take_turns(case, |bench, turn| bench.drain(turn, &server.create_latest_values(&turn.name())?));
            }
            Case::Kafka => {
                let server = Kafka::start()?;
                self.take_turns(case, |bench, turn| bench.drain(turn, &server.create_topic(&turn.name())?));
            }
            Case::Mqtt => self.take_turns(case, |bench, turn| {
                bench.drain(turn, &Receiver::start(bench.broker, bench.options.messages)?)
            }),
            Case::Http | Case::HttpLines => {
                self.take_turns(case, |bench, turn| bench.drain(turn, &http::Server::start(bench.options.messages)?));
            }
            Case::Delay => {
                let server = Postgres::start()?;
                self.take_turns(case, |bench, turn| bench.time(turn, &server));
            }
        }
        Ok(())
    }

    fn take_turns(&mut self, case: Case, measure: impl Fn(&mut Self, Turn) -> Result<()>) {
        for turn in self.options.turns(case) {
            if let Err(error) = measure(self, turn) {
                self.tables.add_failure(&format!("{}, {}", case.title(), turn.contender.name()), &error);
            }
        }
    }

    fn drain(&mut self, turn: Turn, target: &dyn Target) -> Result<()> {
        let start = || self.programs.start(turn, self.source.address(), &target.destination(), self.options);
        let drained = drain::measure(start, self.source.process_id(), target, self.options)?;
        self.tables.add_drain(turn, drained);
        Ok(())
    }

    fn time(&mut self, turn: Turn, server: &Postgres) -> Result<()> {
        let table = server.create_table(&turn.name())?;
        self.source.prepare(&[turn], self.options)?;
        let mut program = self.programs.start(turn, self.source.address(), &table.destination(), self.options)?;
        let delays = delay::measure(&mut program, self.source.address(), &turn.root(), &table, self.options)?;
        self.tables.add_delays(turn.contender, &delays);
        Ok(())
    }
}
