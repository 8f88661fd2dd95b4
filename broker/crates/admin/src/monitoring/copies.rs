//! Copies the samples of the other nodes, so that the history outlives each of them. A node asks for what it lacks, which also brings
//! back its own past after a restart, and what it has missed while it was cut off.

use mqtt_cluster::control::state::MemberState;
use tokio::time::sleep;

use super::MemberQuestion;
use super::history::Copies;
use super::limits::{COPIED_SAMPLES_MAX, LOOK_INTERVAL};
use crate::Shared;
use crate::members::{Answered, ask_member};

/// Runs until the process ends.
pub(super) async fn copy_samples(shared: &Shared) {
    loop {
        sleep(LOOK_INTERVAL).await;
        // One after the other, so that no sample is sent twice.
        for (_, name) in peers(shared) {
            if shared.node.monitor.memory().samples.is_due(&name, shared.node.clock.wall_ms()) {
                copy_from(shared, &name).await;
            }
        }
    }
}

/// The other members, each with whether it is unreachable. Those come last, since they keep this node waiting.
fn peers(shared: &Shared) -> Vec<(bool, String)> {
    let status = shared.node.cluster.status.borrow();
    let others = status.members.iter().filter(|member| status.linked > 0 && member.name != status.name);
    let mut peers: Vec<_> =
        others.map(|member| (member.state == MemberState::Unreachable, member.name.clone())).collect();
    peers.sort();
    peers
}

/// `None` if the member does not answer.
async fn copy_from(shared: &Shared, name: &str) -> Option<()> {
    let monitor = &shared.node.monitor;
    loop {
        let held = monitor.memory().samples.held(shared.node.clock.wall_ms());
        let copies: Answered<Copies> = ask_member(shared, name, &MemberQuestion::Samples(held)).await?;
        if monitor.memory().samples.keep(copies.answer) < COPIED_SAMPLES_MAX {
            return Some(());
        }
    }
}
