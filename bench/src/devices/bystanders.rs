//! The clients that should notice nothing. Bystanders stay at one node and publish to their own persistent sessions. At each node a
//! probe connects with a clean session, subscribes and leaves, again and again.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::Result;
use mqtt_bench::wire;
use tokio::time::{sleep, timeout_at};

use super::connection::{Connection, Failure, Login};
use super::options::DEVICES_MAX;
use super::reasons::Reasons;
use super::thread::{Shared, Thread};

const BYSTANDERS: usize = 48;
const PUBLISH_INTERVAL: Duration = Duration::from_millis(500);
const CONNECT_PAUSE: Duration = Duration::from_millis(200);

#[derive(Default)]
pub(super) struct Bystanders {
    /// The nodes to which something is being done. The waits of their clients do not count.
    pub(super) disturbed: Vec<SocketAddr>,
    /// The bystanders of other nodes that were disconnected, and whose nodes have not been asked why.
    pub(super) unexplained: Vec<(SocketAddr, String)>,
    pub(super) tally: Tally,
    waits: Vec<Option<Wait>>,
}

#[derive(Default)]
pub(super) struct Tally {
    pub(super) disconnects: Reasons,
    pub(super) disturbed_disconnects: u32,
    pub(super) failed_probes: Reasons,
    /// For each [`Answer`]. The wait for a PUBACK goes on while its bystander is disconnected.
    pub(super) longest: [Duration; 3],
    /// The most that a timer of this thread was late: so much of a wait may be the machine's.
    pub(super) lag: Duration,
}

#[derive(Clone, Copy)]
enum Answer {
    Puback,
    Connack,
    Suback,
}

#[derive(Clone, Copy)]
struct Wait {
    node: SocketAddr,
    answer: Answer,
    since: Instant,
}

struct Client {
    number: usize,
    node: SocketAddr,
    login: Option<Login<'static>>,
    all: Shared<Bystanders>,
    /// Its session is new, and has had no SUBACK.
    must_subscribe: bool,
}

pub(super) fn spawn(all: &Shared<Bystanders>, nodes: &[SocketAddr], login: Option<Login<'static>>) -> Result<Thread> {
    let homes = nodes.iter().copied().cycle().take(BYSTANDERS + nodes.len());
    let wait = |node| Some(Wait { node, answer: Answer::Puback, since: Instant::now() });
    *all.lock() =
        Bystanders { disturbed: nodes.to_vec(), waits: homes.clone().map(wait).collect(), ..Bystanders::default() };
    let run = |(number, node)| Client { number, node, login, all: all.clone(), must_subscribe: false }.run();
    Thread::spawn("bystanders", homes.enumerate().map(run))
}

/// Prints the line of a step, and returns whether the bystanders have noticed nothing.
pub(super) fn report(what: &str, begun: Instant, others: &Shared<Bystanders>, wait_max: Duration) -> bool {
    let tally = others.lock().take_tally();
    let disconnects = std::mem::take(&mut others.lock().unexplained).len();
    let longest = tally.longest.into_iter().max().unwrap_or_default();
    let [puback, connack, suback] = tally.longest.map(|wait| wait.as_millis());
    println!(
        "{what} after {:.1?} | bystanders: longest PUBACK {puback} ms, CONNACK {connack} ms, SUBACK {suback} ms, \
         {disconnects} disconnects, {} failed probes, their own lag {:.0?}",
        begun.elapsed(),
        tally.failed_probes,
        tally.lag
    );
    longest < wait_max && disconnects == 0 && tally.failed_probes.total() == 0
}

impl Bystanders {
    /// Whether every wait that began before `moment` is over.
    pub(super) fn are_served(&self, moment: Instant) -> bool {
        self.waits.iter().flatten().all(|wait| wait.since > moment)
    }

    /// A wait that is not over counts with its age.
    pub(super) fn take_tally(&mut self) -> Tally {
        (0..self.waits.len()).for_each(|client| self.count_wait(client));
        std::mem::take(&mut self.tally)
    }

    fn count_wait(&mut self, client: usize) {
        if let Some(wait) = self.waits[client].filter(|wait| !self.disturbed.contains(&wait.node)) {
            let longest = &mut self.tally.longest[wait.answer as usize];
            *longest = wait.since.elapsed().max(*longest);
        }
    }
}

impl Client {
    async fn run(mut self) {
        sleep(PUBLISH_INTERVAL.mul_f64(rand::random())).await;
        loop {
            if self.number < BYSTANDERS {
                self.stand_by().await;
            } else if let Err(failure) = self.probe().await {
                self.end_wait(None);
                let mut all = self.all.lock();
                if !all.disturbed.contains(&self.node) {
                    all.tally.failed_probes.count(failure);
                }
            }
            sleep(CONNECT_PAUSE).await;
        }
    }

    async fn stand_by(&mut self) {
        let id = format!("bystander-{}", self.number);
        let Ok(connection) = self.connect(&id, true).await else { return };
        let _ = self.publish_steadily(connection, &format!("own/{id}")).await;
        self.begin_wait();
        let mut all = self.all.lock();
        if all.disturbed.contains(&self.node) {
            all.tally.disturbed_disconnects += 1;
        } else {
            all.unexplained.push((self.node, id));
        }
    }

    async fn publish_steadily(&mut self, mut connection: Connection, topic: &str) -> Result<Infallible, Failure> {
        self.must_subscribe |= !connection.session_present;
        if self.must_subscribe {
            connection.subscribe(&[topic]);
            connection.wait_for(wire::SUBACK).await?;
            self.must_subscribe = false;
        }
        let (mut due, mut in_flight) = (Instant::now(), VecDeque::new());
        // Bystanders that return together must not publish together, or a short stall could pass between their messages.
        let mut interval = PUBLISH_INTERVAL.mul_f64(rand::random());
        loop {
            if let Ok(answered) = timeout_at(due.into(), connection.wait_for(wire::PUBACK)).await {
                answered?;
                in_flight.pop_front();
                self.end_wait(in_flight.front().map(|sent| (Answer::Puback, *sent)));
            } else {
                connection.publish(topic, b"still here", 0);
                in_flight.push_back(Instant::now());
                self.begin_wait();
                let lag = &mut self.all.lock().tally.lag;
                *lag = due.elapsed().max(*lag);
                due += std::mem::replace(&mut interval, PUBLISH_INTERVAL);
            }
        }
    }

    /// Its client id and its filter are new each time, so that it meets every shard and needs a new route.
    async fn probe(&self) -> Result<(), Failure> {
        let id = format!("probe-{:x}", rand::random::<u32>());
        self.end_wait(Some((Answer::Connack, Instant::now())));
        let mut connection = self.connect(&id, false).await?;
        self.end_wait(Some((Answer::Suback, Instant::now())));
        connection.subscribe(&[&format!("own/{id}")]);
        connection.wait_for(wire::SUBACK).await?;
        self.end_wait(None);
        connection.leave().await;
        Ok(())
    }

    async fn connect(&self, id: &str, persistent: bool) -> Result<Connection, Failure> {
        Connection::open_as(DEVICES_MAX + 1 + self.number as u32, self.node, id, persistent, self.login).await
    }

    /// Begins to wait for a PUBACK, unless it does already.
    fn begin_wait(&self) {
        let wait = Wait { node: self.node, answer: Answer::Puback, since: Instant::now() };
        self.all.lock().waits[self.number].get_or_insert(wait);
    }

    fn end_wait(&self, next: Option<(Answer, Instant)>) {
        let mut all = self.all.lock();
        all.count_wait(self.number);
        all.waits[self.number] = next.map(|(answer, since)| Wait { node: self.node, answer, since });
    }
}
