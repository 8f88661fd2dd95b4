//! Which answer a question of another member gets. It is to the links what `router` is to HTTP.

use std::sync::Arc;

use axum::response::Response;
use futures_util::future::BoxFuture;
use mqtt_admin_api::bans::Banned;
use mqtt_cluster::node::api::{ClusterRequest, Inquiry};
use mqtt_frontend::worker::ClientsWanted;
use mqtt_shard::{Subscriptions, presence};
use serde_json::Value;
use tokio::sync::mpsc;

use super::limits::MEMBER_QUESTIONS_MAX;
use super::members::{Part, Question};
use super::{
    Shared, auth_sources, clients, figures, monitoring, proofs, rebalance, refusals, sessions, stored_users,
    subscriptions, topics, traces, users,
};

type Answer = BoxFuture<'static, Result<Part, Response>>;
type Reader = fn(&Arc<Shared>, &Value) -> Option<Answer>;

/// Every question that this node answers.
const QUESTIONS: &[Reader] = &[
    read::<auth_sources::MemberQuestion>,
    read::<Banned>,
    read::<ClientsWanted>,
    read::<clients::Disconnect>,
    read::<clients::MemberQuestion>,
    read::<figures::OwnFigures>,
    read::<monitoring::MemberQuestion>,
    read::<presence::Wanted>,
    read::<proofs::MemberQuestion>,
    read::<rebalance::MemberQuestion>,
    read::<refusals::MemberQuestion>,
    read::<sessions::MemberQuestion>,
    read::<sessions::StoredSessionOf>,
    read::<stored_users::listing::ConnectionsOf>,
    read::<stored_users::preview::Drafted>,
    read::<Subscriptions>,
    read::<subscriptions::GroupsWanted>,
    read::<topics::MemberQuestion>,
    read::<traces::AbsentSubscribers>,
    read::<traces::NewEvents>,
    read::<users::ConnectedUsers>,
];

/// Answers the questions of other members until the node ends.
pub(super) async fn answer_members(shared: Arc<Shared>) {
    let (questions, mut asked) = mpsc::channel(MEMBER_QUESTIONS_MAX);
    if shared.node.cluster.requests.send(ClusterRequest::AnswerMembers(questions)).await.is_err() {
        return;
    }
    while let Some(Inquiry { question, answer: mut to }) = asked.recv().await {
        let Ok(question) = serde_json::from_slice(&question) else { continue };
        // A newer version may ask what this one does not know.
        let Some(answer) = QUESTIONS.iter().find_map(|read| read(&shared, &question)) else { continue };
        tokio::spawn(async move {
            // Whoever asked waits for a moment only.
            let part = tokio::select! {
                part = answer => part,
                () = to.closed() => return,
            };
            let encoded = part.ok().and_then(|part| serde_json::to_vec(&part).ok());
            let _ = encoded.map(|encoded| to.send(encoded.into()));
        });
    }
}

/// Begins the answer if the question is a `Q`.
fn read<Q: Question + 'static>(shared: &Arc<Shared>, question: &Value) -> Option<Answer> {
    let content = if question == Q::NAME { &Value::Null } else { question.get(Q::NAME)? };
    let (question, shared) = (Q::deserialize(content).ok()?, shared.clone());
    Some(Box::pin(async move { question.answer(&shared).await }))
}
