//! What a rebalance asks of the members, and how each answers.

use std::sync::Arc;

use axum::response::Response;
use mqtt_admin_api::rebalance::{RebalanceRun, RunState};
use mqtt_cluster::control::state::MemberState;
use mqtt_frontend::worker::{AdminRequest, CandidatesWanted, RebalanceRequest};
use serde::{Deserialize, Serialize};

use crate::limits::SEARCH_SLOTS_MAX;
use crate::members::{Gathered, List, Part, Question, ask_workers, gather};
use crate::{Shared, health};

/// A question that every node answers with one [`Report`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum MemberQuestion {
    Count,
    /// The node of this name first disconnects some clients.
    Disconnect {
        node: String,
        wanted: CandidatesWanted,
    },
    /// Each node first stops the rebalance that it runs.
    Stop,
}

#[derive(Serialize, Deserialize)]
struct Report {
    node: String,
    connections: u64,
    /// Because of this question.
    disconnected: u64,
    not_ready: Option<String>,
    run: Option<RebalanceRun>,
}

/// The reports of all nodes.
pub(super) struct Nodes {
    /// Ordered.
    pub names: Vec<String>,
    /// Their connections.
    pub counts: Vec<u64>,
    pub disconnected: u64,
    pub missing: Vec<String>,
    /// Why no client may be moved now.
    pub obstacle: Option<String>,
    /// The oldest rebalance that runs, or else the one that has ended last.
    pub run: Option<RebalanceRun>,
}

impl Nodes {
    pub(super) async fn ask(shared: &Arc<Shared>, question: MemberQuestion) -> Result<Nodes, Response> {
        let by_name = List::by(|report: &Report| report.node.clone());
        let Gathered { items: mut reports, mut missing, .. } = gather(shared, question, usize::MAX, by_name).await?;
        // A rebalance in a state of a newer release may still be moving clients.
        let is_unclear = |report: &mut Report| report.run.as_ref().is_some_and(|run| run.state == RunState::Unknown);
        missing.extend(reports.extract_if(.., is_unclear).map(|report| report.node));
        let runs = || reports.iter().filter_map(|report| report.run.as_ref());
        let running = runs().filter(|run| run.state == RunState::Running).min_by_key(|run| run.started_at_ms);
        Ok(Nodes {
            names: reports.iter().map(|report| report.node.clone()).collect(),
            counts: reports.iter().map(|report| report.connections).collect(),
            disconnected: reports.iter().map(|report| report.disconnected).sum(),
            obstacle: obstacle(shared, &reports, &missing),
            run: running.or_else(|| runs().max_by_key(|run| run.ended_at_ms)).cloned(),
            missing,
        })
    }
}

fn obstacle(shared: &Shared, reports: &[Report], missing: &[String]) -> Option<String> {
    let status = shared.node.cluster.status.borrow();
    if let Some(member) = status.members.iter().find(|member| member.state != MemberState::Active) {
        return Some(format!("{} is {}", member.name, member.state.name()));
    }
    if let Some(name) = missing.first() {
        return Some(format!("{name} does not answer"));
    }
    reports.iter().find_map(|report| Some(format!("{} is not ready ({})", report.node, report.not_ready.as_ref()?)))
}

impl Question for MemberQuestion {
    const NAME: &str = "rebalance";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        let own = shared.node.cluster.status.borrow().name.clone();
        let mut disconnected = 0;
        match self {
            MemberQuestion::Disconnect { node, wanted } if node == own => {
                disconnected = disconnect(shared, wanted).await?
            }
            MemberQuestion::Stop => shared.rebalance.stop(shared.node.clock.wall_ms()),
            MemberQuestion::Disconnect { .. } | MemberQuestion::Count => {}
        }
        let counts = ask_workers(shared, |answer| AdminRequest::Rebalance(RebalanceRequest::Count(answer))).await?;
        let (not_ready, run) = (health::why_not_ready(shared), shared.rebalance.last());
        Ok(Part::of(vec![Report { node: own, connections: counts.iter().sum(), disconnected, not_ready, run }], 1))
    }
}

/// Disconnects the best candidates of all workers, and counts them.
async fn disconnect(shared: &Shared, wanted: CandidatesWanted) -> Result<u64, Response> {
    let mut best = Vec::new();
    for first in (0..).step_by(SEARCH_SLOTS_MAX) {
        let find = |answer| RebalanceRequest::Find { wanted, slots: first..first + SEARCH_SLOTS_MAX, answer };
        let parts = ask_workers(shared, |answer| AdminRequest::Rebalance(find(answer))).await?;
        let has_more_slots = parts.iter().any(|(_, has_more_slots)| *has_more_slots);
        best.extend(parts.into_iter().flat_map(|(candidates, _)| candidates));
        best.sort_unstable();
        best.truncate(wanted.count);
        if !has_more_slots {
            break;
        }
    }
    let request = |answer| AdminRequest::Rebalance(RebalanceRequest::Disconnect { candidates: best.clone(), answer });
    Ok(ask_workers(shared, request).await?.iter().sum())
}
