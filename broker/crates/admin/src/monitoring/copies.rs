//! Copies the samples of the other nodes, so that the history outlives each of them. A node asks for what it lacks, which also brings
//! back its own past after a restart, and what it has missed while it was cut off.

use mqtt_cluster::control::state::MemberState;
use serde::de::DeserializeOwned;
use tokio::time::sleep;

use super::MemberQuestion;
use super::history::{Copies, Share};
use super::limits::{COPIED_SAMPLES_MAX, LOOK_INTERVAL};
use crate::Shared;
use crate::members::{Answered, Question, ask_member};

/// Runs until the process ends.
pub(super) async fn copy_samples(shared: &Shared) {
    loop {
        sleep(LOOK_INTERVAL).await;
        // One after the other, so that no sample is sent twice.
        for (is_unreachable, name) in peers(shared) {
            let Some(period) = shared.node.monitor.memory().samples.due(&name, shared.node.clock.wall_ms()) else {
                continue;
            };
            if copy_from(shared, &name).await.is_some() || is_unreachable {
                continue;
            }
            // A member of an older release has no copies, but tells its own samples.
            if let Some(samples) = ask::<Vec<Share>>(shared, &name, MemberQuestion::History(period)).await {
                shared.node.monitor.memory().samples.keep(Copies::from([(name, samples)]));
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
        let copies = ask(shared, name, MemberQuestion::Samples(held)).await?;
        if monitor.memory().samples.keep(copies) < COPIED_SAMPLES_MAX {
            return Some(());
        }
    }
}

async fn ask<T: DeserializeOwned>(shared: &Shared, name: &str, question: MemberQuestion) -> Option<T> {
    ask_member(shared, name, &Question::Monitoring(question)).await.map(|item: Answered<T>| item.answer)
}
