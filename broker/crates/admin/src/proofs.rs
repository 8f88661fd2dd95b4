//! Copies the proofs of verified passwords between nodes, so that a device can move without a second hash.
//!
//! A node reads the proofs of every other member in pages. At their end, the member holds the question until it has a new one.
//!
//! Deliberately absent: a route. Proofs travel only on the links between nodes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use mqtt_auth::Passwords;
use mqtt_auth::verified::{Page, Position, VerifiedPasswords};
use mqtt_cluster::limits::MEMBER_ANSWER_WAIT;
use serde::{Deserialize, Serialize};
use tokio::task::{JoinHandle, yield_now};
use tokio::time::{sleep, timeout};

use super::Shared;
use super::members::{Part, Question, ask_member};
use crate::limits::PROOFS_CATCH_UP_TIMEOUT;

/// How long a question waits for a new proof.
const HOLD: Duration = Duration::from_secs(1);
/// The pause between questions, in which new proofs gather.
const BATCH_DELAY: Duration = Duration::from_millis(10);
/// How often a silent member is asked again, and the list of members and the password file are looked at.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often a starting node asks around if nobody answers.
const CATCH_UP_ROUNDS: usize = 3;

const _: () = assert!(HOLD.as_millis() < MEMBER_ANSWER_WAIT.as_millis(), "the answer must arrive in time");

/// Asks for one page of proofs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct MemberQuestion {
    after: Position,
    /// Of the proofs that the asking node has; empty if it expects only a few.
    checksums: Vec<u64>,
    /// The asking node has caught up, and waits for new proofs.
    follows: bool,
}

/// Reads the proofs of one member.
#[derive(Default)]
struct Reader {
    position: Position,
    is_at_end: bool,
}

/// Keeps this node's proofs up to date until it ends.
pub(super) async fn exchange(shared: Arc<Shared>) {
    // Only a restart gives a node a password file.
    let Some(mut pruned_for) = passwords(&shared) else { return };
    let _ = shared.node.cluster.status.clone().wait_for(|status| status.serving).await;
    if timeout(PROOFS_CATCH_UP_TIMEOUT, catch_up(&shared)).await.is_err() {
        tracing::warn!("has not learnt all verified passwords from the other nodes yet; some logins may be slow");
    }
    verified(&shared).catching_up().send_replace(false);
    let mut followers = BTreeMap::<String, JoinHandle<()>>::new();
    loop {
        if let Some(reloaded) = passwords(&shared).filter(|current| !Arc::ptr_eq(current, &pruned_for)) {
            pruned_for = reloaded;
            prune(&shared).await;
            // Other nodes may have had this file earlier. Their proofs for it were passed over, so all are read again.
            std::mem::take(&mut followers).values().for_each(JoinHandle::abort);
        }
        let members = other_members(&shared);
        followers.extract_if(.., |name, _| !members.contains(name)).for_each(|(_, follower)| follower.abort());
        for name in members {
            followers.entry(name).or_insert_with_key(|name| tokio::spawn(follow(shared.clone(), name.clone())));
        }
        sleep(POLL_INTERVAL).await;
    }
}

impl Question for MemberQuestion {
    const NAME: &str = "proofs";

    async fn answer(self, shared: &Arc<Shared>) -> Result<Part, Response> {
        let verified = verified(shared);
        if self.follows {
            // The other nodes would get back all that they are sending.
            if *verified.catching_up().borrow() {
                return Ok(Part::default());
            }
            let _ = timeout(HOLD, verified.wait_for_more(self.after)).await;
        }
        let page = postcard::to_stdvec(&verified.page(self.after, &self.checksums));
        Ok(Part::of(page.iter().map(|bytes| STANDARD.encode(bytes)).collect(), 1))
    }
}

/// Reads one member after the other, so that each sends only what is still missing.
async fn catch_up(shared: &Shared) {
    for _ in 0..CATCH_UP_ROUNDS {
        let members = other_members(shared);
        let mut is_complete = members.is_empty();
        for name in members {
            let mut reader = Reader::default();
            while !reader.is_at_end && reader.read(shared, &name, false).await.is_some() {}
            is_complete |= reader.is_at_end;
        }
        if is_complete {
            return;
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn follow(shared: Arc<Shared>, name: String) {
    let mut reader = Reader::default();
    loop {
        let has_answered = reader.read(&shared, &name, true).await.is_some();
        sleep(if has_answered { BATCH_DELAY } else { POLL_INTERVAL }).await;
    }
}

async fn prune(shared: &Shared) {
    let mut position = Position::default();
    while let Some(next) = passwords(shared).and_then(|passwords| verified(shared).prune(position, &passwords)) {
        position = next;
        yield_now().await;
    }
}

impl Reader {
    /// Learns the next page; `None` if the member sends none.
    async fn read(&mut self, shared: &Shared, name: &str, follows: bool) -> Option<()> {
        let checksums = if self.is_at_end { Vec::new() } else { verified(shared).checksums() };
        let question = MemberQuestion { after: self.position, checksums, follows };
        let encoded: String = ask_member(shared, name, &question).await?;
        let page: Page = postcard::from_bytes(&STANDARD.decode(encoded).ok()?).ok()?;
        *self = Reader { position: page.next, is_at_end: !page.has_more };
        passwords(shared).map(|passwords| shared.node.auth.checker().learn(page, &passwords))
    }
}

fn verified(shared: &Shared) -> &VerifiedPasswords {
    shared.node.auth.checker().verified()
}

fn passwords(shared: &Shared) -> Option<Arc<Passwords>> {
    shared.node.auth.clone().policy().passwords.clone()
}

fn other_members(shared: &Shared) -> Vec<String> {
    let status = shared.node.cluster.status.borrow();
    status.members.iter().map(|member| member.name.clone()).filter(|name| *name != status.name).collect()
}
