//! The requests of administrators, and their questions that a node asks all other members, each about itself.
//!
//! Deliberately absent: the content of those questions and their answers. The admin API knows both.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use bytes::Bytes;
use futures_util::future::join_all;
use mqtt_model::message::{Message, MessageFields};
use mqtt_shard::{QueuePolicy, SharedGroups};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;

use crate::control::placement;
use crate::control::rpc::{ControlRequest, ControlResponse};
use crate::control::state::{ControlAnswer, Member};
use crate::control::status::Status;
use crate::limits::MEMBER_ANSWER_WAIT;
use crate::node::ClusterNode;
use crate::node::api::{ClusterRequest, Contents, FactorError, Inquiry, LeaveError, MemberAnswer};
use crate::node::network::NetworkStatus;

/// The node's end of its administration.
pub(super) struct Admin {
    status: watch::Sender<Status>,
    network: watch::Sender<NetworkStatus>,
    contents: watch::Sender<Option<Contents>>,
    /// Takes the questions of other members.
    inquiries: RefCell<Option<mpsc::Sender<Inquiry>>>,
    recovering: Cell<bool>,
}

impl Admin {
    pub(super) fn new(
        status: watch::Sender<Status>,
        network: watch::Sender<NetworkStatus>,
        contents: watch::Sender<Option<Contents>>,
    ) -> Admin {
        Admin { status, network, contents, inquiries: RefCell::default(), recovering: Cell::default() }
    }

    pub(super) fn publish(&self, status: Status, network: NetworkStatus, contents: Option<Contents>) {
        self.network.send_replace(network);
        self.contents.send_replace(contents);
        self.status.send_if_modified(|known| std::mem::replace(known, status) != *known);
    }

    /// Notes whether this node carries out a recovery, and returns whether it did.
    pub(super) fn set_recovering(&self, recovering: bool) -> bool {
        self.recovering.replace(recovering)
    }

    /// Answers the question of another member. `None` if too many questions wait, or none can be answered.
    pub(super) async fn answer(&self, question: Bytes) -> Option<Bytes> {
        let (answer, answered) = oneshot::channel();
        self.inquiries.borrow().as_ref()?.try_send(Inquiry { question, answer }).ok()?;
        timeout(MEMBER_ANSWER_WAIT, answered).await.ok()?.ok()
    }
}

impl ClusterNode {
    pub(super) async fn request(self: Rc<Self>, request: ClusterRequest) {
        let host = self.host();
        match request {
            ClusterRequest::Leave { name, leaving, answer } => send(answer, self.set_leaving(name, leaving).await),
            ClusterRequest::Queues(answer) => send(answer, self.queue_policy()),
            ClusterRequest::SetQueues { policy, answer } => send(answer, self.set_queue_policy(policy).await),
            ClusterRequest::ApplyQueueFile(file, answer) => send(answer, self.apply_queue_file(&file).await),
            ClusterRequest::MessageQueues(request) => self.queue_request(request).await,
            ClusterRequest::Bans(request) => self.ban_request(request).await,
            ClusterRequest::Users(request) => self.user_request(request).await,
            ClusterRequest::Backup(request, answer) => send(answer, self.backup_request(request).await),
            ClusterRequest::Restore(request, answer) => send(answer, self.restore_request(request).await),
            ClusterRequest::SentRestore(request, answer) => send(answer, self.sent_restore_request(request).await),
            ClusterRequest::Bootstrap { answer } => send(answer, self.permit_bootstrap()),
            ClusterRequest::SetFactor { factor, answer } => send(answer, self.set_factor(factor).await),
            ClusterRequest::Finalize(answer) => send(answer, self.finalize().await),
            ClusterRequest::PlanRecovery(answer) => send(answer, self.recovery_plan().await),
            ClusterRequest::Recover { given_up, answer } => send(answer, self.recover(given_up).await),
            ClusterRequest::BeginAnew(answer) => send(answer, self.begin_anew()),
            ClusterRequest::AskMembers { question, answer } => send(answer, self.ask_members(question).await),
            ClusterRequest::AskMember { name, question, answer } => send(answer, self.inquire(&name, question).await),
            ClusterRequest::AnswerMembers(inquiries) => drop(self.admin.inquiries.replace(Some(inquiries))),
            ClusterRequest::AbsentSubscribers { wanted, answer } => host.list_absent_subscribers(wanted, answer),
            ClusterRequest::StoredSession { client_id, answer } => send(answer, host.stored_session(&client_id)),
            ClusterRequest::SharedGroups { after, count, answer } => {
                host.list_shared_groups(SharedGroups::new(&after, count), answer);
            }
            ClusterRequest::SessionQueues(request) => host.serve_session_request(request),
            ClusterRequest::EndSession { client_id, answer } => host.end_session(client_id.into(), answer),
            ClusterRequest::Retained { filter, after, count, answer } => {
                host.list_retained(filter.into(), after.map(Into::into), count, answer);
            }
            ClusterRequest::LedRetained(request) => self.retained_request(request).await,
            ClusterRequest::Retain { message, replaces, answer } => host.set_retained(message, replaces, answer),
            // Like a publish with an empty payload ([MQTT-3.3.1-6]).
            ClusterRequest::DeleteRetained { topic, answer } => {
                let empty = MessageFields { topic: topic.into(), retain: true, ..Default::default() };
                host.set_retained(Message::new(empty), true, answer);
            }
            ClusterRequest::Drain { rate, patience, done } => {
                self.drain(rate, patience).await;
                send(done, ());
            }
            ClusterRequest::Stop(done) => {
                self.tasks.end();
                let log = self.log.clone();
                // This task has just ended with the others.
                tokio::task::spawn_local(async move {
                    if let Err(error) = log.close().await {
                        tracing::warn!(%error, "cannot close the log; the next start reads it as after a crash");
                    }
                    send(done, ());
                });
            }
        }
    }

    async fn set_leaving(&self, name: String, leaving: bool) -> Result<(), LeaveError> {
        match self.command(ControlRequest::Leave { name, leaving }).await {
            Some(ControlAnswer::Done(_)) => Ok(()),
            Some(_) => Err(LeaveError::Unknown),
            None => Err(LeaveError::Unavailable),
        }
    }

    fn queue_policy(&self) -> Result<QueuePolicy, LeaveError> {
        Ok(self.control().ok_or(LeaveError::Unavailable)?.queues.clone())
    }

    async fn set_factor(&self, factor: Option<u8>) -> Result<(), FactorError> {
        let members = self.control().map(|control| placement::staying(&control).count());
        let members = members.ok_or(FactorError::Unavailable)?;
        if let Some(factor) = factor.filter(|factor| usize::from(*factor) > members) {
            return Err(FactorError::TooFewMembers { factor, members });
        }
        match self.command(ControlRequest::SetFactor(factor)).await {
            Some(ControlAnswer::Done(_)) => Ok(()),
            _ => Err(FactorError::Unavailable),
        }
    }

    async fn inquire(&self, name: &str, question: Bytes) -> Option<Bytes> {
        let node = self.control()?.members.values().find(|member| member.name == name)?.origin.node;
        match self.ask_node(node, &ControlRequest::Inquire(question), MEMBER_ANSWER_WAIT).await? {
            ControlResponse::Inquired(answer) => answer,
            _ => None,
        }
    }

    /// Asks all other members at the same time, and waits no longer than [`MEMBER_ANSWER_WAIT`].
    async fn ask_members(&self, question: Bytes) -> Vec<MemberAnswer> {
        let (control, request) = (self.control().unwrap_or_default(), ControlRequest::Inquire(question));
        let ask = async |member: &Member| {
            let answer = match self.ask_node(member.origin.node, &request, MEMBER_ANSWER_WAIT).await {
                Some(ControlResponse::Inquired(answer)) => answer,
                _ => None,
            };
            MemberAnswer { name: member.name.clone(), answer }
        };
        let others = control.members.values().filter(|member| member.origin.node != self.myself().node);
        join_all(others.map(ask)).await
    }
}

pub(super) fn send<T>(answer: oneshot::Sender<T>, value: T) {
    // The requester may have gone.
    let _ = answer.send(value);
}
