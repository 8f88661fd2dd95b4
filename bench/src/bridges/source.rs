//! The broker that all contenders read from: one node with one worker, and its data on disk.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::{Result, anyhow, ensure};

use super::contender::Turn;
use super::options::{Case, Options, Reader};
use super::readings;
use crate::client::{self, Client};
use crate::publisher::Publisher;
use crate::running::Running;
use crate::{broker, cluster};

/// The greatest `prefetch` that the broker allows. It applies to each of the queue's four partitions.
const PREFETCH: u16 = 1024;
const PUBLISHERS: u32 = 4;
/// Messages that a publisher sends before it waits for their PUBACKs.
const BATCH: usize = 1000;

pub(super) struct Source {
    running: Running,
}

impl Source {
    /// Starts a broker that sends a client up to `window` unacknowledged messages.
    pub(super) fn start(program: &Path, window: u16) -> Result<Source> {
        let folder = tempfile::tempdir()?;
        broker::ensure_on_disk(folder.path())?;
        let (commands, nodes) = cluster::ours_of_size(1, program, folder.path(), || Command::new("env"))?;
        cluster::configure(folder.path(), 1, &format!("limits: {{ in_flight_max: {window} }}"))?;
        let source = Source { running: Running::start("mqtt-broker", commands, nodes, folder)? };
        cluster::wait_until_ready(source.address(), cluster::WHOLE_MAX)?;
        Ok(source)
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.running.nodes[0]
    }

    pub(super) fn process_id(&self) -> u32 {
        self.running.process_id(0)
    }

    /// Publishes the backlog once, for all turns that drain it.
    pub(super) fn fill(&self, options: &Options) -> Result<()> {
        let drains = options.cases().filter(|case| *case != Case::Delay);
        let turns: Vec<Turn> = drains.flat_map(|case| options.turns(case)).collect();
        let Some(root) = turns.first().map(|turn| turn.root()) else { return Ok(()) };
        self.prepare(&turns, options)?;
        let (address, root, begun) = (self.address(), &root, Instant::now());
        let publish = move |first: u32| -> Result<()> {
            let mut publisher = Publisher::connect(address)?;
            let mut numbers = (first..options.messages).step_by(PUBLISHERS as usize).peekable();
            while numbers.peek().is_some() {
                ensure!(begun.elapsed() < options.deadline(), "the backlog was not filled within the --deadline");
                let batch = numbers.by_ref().take(BATCH).map(|number| readings::publish(root, number));
                publisher.store(&batch.collect::<Vec<_>>())?;
            }
            Ok(())
        };
        std::thread::scope(|scope| {
            let threads: Vec<_> = (0..PUBLISHERS).map(|first| scope.spawn(move || publish(first))).collect();
            threads.into_iter().try_for_each(|thread| thread.join().map_err(|_| anyhow!("a publisher has panicked"))?)
        })?;
        eprintln!("{} messages are stored after {:.1?}", options.messages, begun.elapsed());
        Ok(())
    }

    /// Makes the broker keep the messages for these turns, which have the same root: in a group or a session for each.
    pub(super) fn prepare(&self, turns: &[Turn], options: &Options) -> Result<()> {
        let (grouped, sessions): (Vec<Turn>, Vec<Turn>) =
            turns.iter().partition(|turn| turn.reader(options) == Reader::Member);
        for turn in sessions {
            let client = Client { persistent: true, ..Client::subscriber(turn.name(), turn.filter(options), 1) };
            client::open(&[self.address()], &[client])?;
        }
        let Some(queue) = grouped.first().map(|turn| turn.root()) else { return Ok(()) };
        let groups = grouped.iter().map(|turn| format!(r#"{{"name":"{}","prefetch":{PREFETCH}}}"#, turn.name()));
        let body = format!(r#"{{"filters":["{queue}/#"],"groups":[{}]}}"#, groups.collect::<Vec<_>>().join(","));
        let answer = cluster::ask(self.address(), &format!("PUT /api/v1/message-queues/{queue}"), &body)?;
        ensure!(answer.contains(r#""ready":true"#), "declaring the message queue {queue}: {answer}");
        Ok(())
    }
}
