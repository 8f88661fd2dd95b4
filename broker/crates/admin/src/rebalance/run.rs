//! A rebalance that this node runs: each round disconnects some clients at the allowed rate, and waits until they are back.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use mqtt_admin_api::rebalance::{RebalanceRun, RebalanceSettings, RunState};
use mqtt_frontend::worker::CandidatesWanted;
use mqtt_runtime::mutex::lock;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};

use super::nodes::{MemberQuestion, Nodes};
use super::rounds::{Rounds, is_balanced, noise, surplus};
use crate::Shared;

/// The disconnects of a second come in so many batches.
const BATCHES_PER_SECOND: u32 = 5;
/// Pause between two counts while clients are away.
const COUNT_INTERVAL: Duration = Duration::from_millis(200);
/// After so long, a round does not wait for the last tenth of its clients.
const STRAGGLERS_WAIT: Duration = Duration::from_secs(5);
/// How long a round looks for a client that may go: an ephemeral one must be idle.
const CANDIDATES_WAIT: Duration = Duration::from_secs(3);

const REMEDY: &str = "try again when `mqtt-broker ctl status` shows all nodes ready";

/// The last rebalance that this node has begun, and its task.
#[derive(Default)]
pub(crate) struct OwnRun(Mutex<Option<(RebalanceRun, AbortHandle)>>);

/// The last state of a rebalance, and its message.
type End = (RunState, String);

struct Task {
    shared: Arc<Shared>,
    settings: RebalanceSettings,
    own_name: String,
    /// All nodes at the start.
    names: Vec<String>,
}

/// Begins a rebalance, or says why not.
pub(super) fn begin(shared: &Arc<Shared>, settings: RebalanceSettings, nodes: &Nodes) -> Result<RebalanceRun, String> {
    if let Some(obstacle) = &nodes.obstacle {
        return Err(format!("no client is moved while {obstacle}; {REMEDY}"));
    }
    let own_name = shared.node.cluster.status.borrow().name.clone();
    let mut own = lock(&shared.rebalance.0);
    let running = nodes.run.iter().chain(own.iter().map(|(run, _)| run)).find(|run| run.state == RunState::Running);
    if let Some(RebalanceRun { node, .. }) = running {
        return Err(format!("{node} already runs a rebalance; wait for it, or use `mqtt-broker ctl rebalance --stop`"));
    }
    // Runs are ordered by their times, and the clocks of the nodes differ.
    let earliest_ms = nodes.run.as_ref().and_then(|last| last.ended_at_ms).unwrap_or_default() + 1;
    let run = RebalanceRun {
        node: own_name.clone(),
        state: RunState::Running,
        message: String::new(),
        settings,
        started_at_ms: shared.node.clock.wall_ms().max(earliest_ms),
        ended_at_ms: None,
        before: nodes.names.iter().cloned().zip(nodes.counts.iter().copied()).collect(),
        disconnects: 0,
    };
    let task = Task { shared: shared.clone(), settings, own_name, names: nodes.names.clone() };
    let task = tokio::spawn(async move {
        let end = task.run().await.err().unwrap_or((RunState::Balanced, "the connections are balanced".to_owned()));
        task.shared.rebalance.end(end, task.shared.node.clock.wall_ms());
    });
    *own = Some((run.clone(), task.abort_handle()));
    Ok(run)
}

impl OwnRun {
    pub(super) fn last(&self) -> Option<RebalanceRun> {
        lock(&self.0).as_ref().map(|(run, _)| run.clone())
    }

    pub(super) fn stop(&self, now_ms: u64) {
        self.end((RunState::Stopped, "the rebalance was stopped by a request".to_owned()), now_ms);
    }

    fn end(&self, (state, message): End, now_ms: u64) {
        if let Some((run, task)) = lock(&self.0).as_mut().filter(|(run, _)| run.state == RunState::Running) {
            tracing::info!(disconnects = run.disconnects, result = message, "a rebalance has ended");
            (run.state, run.message, run.ended_at_ms) = (state, message, Some(now_ms.max(run.started_at_ms)));
            task.abort();
        }
    }

    fn count(&self, disconnects: u64) {
        if let Some((run, _)) = lock(&self.0).as_mut() {
            run.disconnects += disconnects;
        }
    }
}

impl Task {
    async fn run(&self) -> Result<(), End> {
        let mut counts = self.ask(MemberQuestion::Count).await?.counts;
        let (mut rounds, mut progress_at) = (Rounds::new(&counts, self.settings.rate), Instant::now());
        while !is_balanced(&counts) {
            let disconnected = self.disconnect_some(&rounds.quotas(&counts), progress_at).await?;
            let after = self.until_back(counts.iter().sum(), disconnected).await?;
            if !rounds.advance(disconnected, &after) {
                let why = "the clients come back to the nodes that have too many; check that they connect through a load \
                           balancer that knows all nodes and has no affinity";
                return Err((RunState::Failed, why.to_owned()));
            }
            if surplus(&after) < surplus(&counts) {
                // The clients that are back must not count as recent.
                sleep(COUNT_INTERVAL).await;
                progress_at = Instant::now();
            }
            counts = after;
        }
        Ok(())
    }

    /// Like [`Task::disconnect`], but fails if nobody can go.
    async fn disconnect_some(&self, quotas: &[u64], progress_at: Instant) -> Result<u64, End> {
        let begun = Instant::now();
        while begun.elapsed() < CANDIDATES_WAIT {
            match self.disconnect(quotas, progress_at).await? {
                0 => sleep(COUNT_INTERVAL).await,
                disconnected => return Ok(disconnected),
            }
        }
        let why = match self.settings.persistent_only {
            true => {
                "the nodes that have too many clients have none with a persistent session; allow the others to move"
            }
            false => "the clients that would have to move would lose messages in flight; give them persistent sessions",
        };
        Err((RunState::Failed, why.to_owned()))
    }

    /// Has each node disconnect its quota, and counts the clients. Those that have connected since `progress_at` go last.
    async fn disconnect(&self, quotas: &[u64], progress_at: Instant) -> Result<u64, End> {
        let RebalanceSettings { rate, persistent_only, .. } = self.settings;
        let mut disconnected = 0;
        for (node, mut quota) in self.names.iter().zip(quotas.iter().copied()) {
            while quota > 0 {
                let count = quota.min(rate.div_ceil(BATCHES_PER_SECOND).into());
                let recent_ms = progress_at.elapsed().as_millis() as u64;
                let wanted = CandidatesWanted { count: count as usize, recent_ms, persistent_only };
                disconnected += self.ask(MemberQuestion::Disconnect { node: node.clone(), wanted }).await?.disconnected;
                quota -= count;
                sleep(Duration::from_secs(count) / rate).await;
            }
        }
        Ok(disconnected)
    }

    /// Waits until the cluster has about `total` connections again. Clients are counted and not named, since many change their ids.
    async fn until_back(&self, total: u64, disconnected: u64) -> Result<Vec<u64>, End> {
        let (begun, seconds) = (Instant::now(), self.settings.return_seconds);
        loop {
            let counts = self.ask(MemberQuestion::Count).await?.counts;
            let away = total.saturating_sub(counts.iter().sum());
            let is_over = begun.elapsed() >= Duration::from_secs(seconds.into());
            let allowed = match is_over {
                true => (disconnected / 10).max(noise(total)),
                false if begun.elapsed() >= STRAGGLERS_WAIT => disconnected / 10,
                false => 0,
            };
            if away <= allowed {
                return Ok(counts);
            }
            if is_over {
                let why = format!(
                    "{} of the last {disconnected} disconnected clients have not come back within {seconds} s; check that \
                     they reconnect by themselves, or allow them more time",
                    away.min(disconnected)
                );
                return Err((RunState::Failed, why));
            }
            sleep(COUNT_INTERVAL).await;
        }
    }

    /// Asks all nodes, and ends the rebalance unless the cluster is as it was.
    async fn ask(&self, question: MemberQuestion) -> Result<Nodes, End> {
        let stopped = |why: &str| (RunState::Stopped, format!("the rebalance has stopped because {why}; {REMEDY}"));
        let nodes = Nodes::ask(&self.shared, question).await.map_err(|_| stopped("a worker does not answer"))?;
        self.shared.rebalance.count(nodes.disconnected);
        match (&nodes.obstacle, &nodes.run) {
            (Some(obstacle), _) => Err(stopped(obstacle)),
            _ if nodes.names != self.names => Err(stopped("a node has joined or left")),
            (_, Some(RebalanceRun { node, .. })) if *node != self.own_name => {
                Err((RunState::Stopped, format!("{node} has begun a rebalance at the same time")))
            }
            _ => Ok(nodes),
        }
    }
}
