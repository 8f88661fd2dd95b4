//! Requests between nodes: finding the leader that can answer one, and answering those of peers.

use std::time::Duration;

use bytes::Bytes;
use mqtt_model::identity::{GroupId, NodeId};

use crate::control::rpc::{ControlRequest, ControlResponse};
use crate::control::state::{ControlAnswer, ControlCommand};
use crate::links::frames::Frame;
use crate::links::link::Lane;
use crate::node::ClusterNode;

/// Timeout of a leader's answer.
const LEADER_TIMEOUT: Duration = Duration::from_millis(1_000);

impl ClusterNode {
    /// Sends a request to the control leader, wherever it is.
    pub(super) async fn ask(&self, request: ControlRequest) -> Option<ControlResponse> {
        let known = self.control.borrow().group().and_then(|group| group.leadership().borrow().leader);
        self.ask_around(known, request).await
    }

    /// The same for a request that is repeated anyway: gives up as soon as another leader is known.
    pub(super) async fn ask_current_leader(&self, request: ControlRequest) -> Option<ControlResponse> {
        let group = self.control.borrow().group();
        let Some(mut leadership) = group.map(|group| group.leadership()) else { return self.ask(request).await };
        let known = leadership.borrow().leader;
        tokio::select! {
            biased;
            reply = self.ask_around(known, request) => reply,
            Ok(_) = leadership.wait_for(|now| now.leader.is_some() && now.leader != known) => None,
        }
    }

    /// Has the control group apply a command; `None` if no leader answers.
    pub(super) async fn command(&self, request: ControlRequest) -> Option<ControlAnswer> {
        let ControlResponse::Control(answer) = self.ask(request).await? else { return None };
        Some(answer)
    }

    /// Sends a request to the leader of a group on another node.
    pub(super) async fn ask_leader_of(&self, group: GroupId, request: ControlRequest) -> Option<ControlResponse> {
        let known = group.shard().and_then(|shard| self.routes.borrow().leader(shard)).map(|(leader, _)| leader);
        self.ask_around(known.filter(|leader| *leader != self.myself().node), request).await
    }

    /// Asks the leader that is known, then all other nodes, except silent ones. Returns the last answer if none of them is the leader.
    async fn ask_around(&self, known: Option<NodeId>, request: ControlRequest) -> Option<ControlResponse> {
        let mut candidates: Vec<NodeId> = known.into_iter().chain(self.links.nodes()).collect();
        let (mut asked, mut reply) = (Vec::new(), None);
        while let Some(node) = candidates.iter().copied().find(|node| !asked.contains(node)) {
            asked.push(node);
            if node != self.myself().node && !self.links.hears(node) {
                continue;
            }
            reply = self.ask_node(node, &request, LEADER_TIMEOUT).await;
            match &reply {
                Some(ControlResponse::NotLeader(Some(leader))) => candidates.insert(0, *leader),
                Some(ControlResponse::NotLeader(None)) | None => {}
                Some(_) => break,
            }
        }
        reply
    }

    /// Asks one node, which may be this one.
    pub(super) async fn ask_node(&self, node: NodeId, ask: &ControlRequest, wait: Duration) -> Option<ControlResponse> {
        if node == self.myself().node {
            return Some(self.reply(ask.clone()).await);
        }
        let (lane, _) = lanes(ask);
        let request = Bytes::from(postcard::to_stdvec(ask).ok()?);
        let frame = |call| Frame::Ask { call, request };
        let answer = match ask {
            ControlRequest::Capture(..) => self.links.transfer(node, lane, wait, frame),
            _ => self.links.call(node, lane, wait, frame),
        };
        postcard::from_bytes(&answer.await.ok()?).ok()
    }

    pub(super) fn receive_request(&self, from: NodeId, call: u64, request: &[u8]) {
        let request = postcard::from_bytes::<ControlRequest>(request);
        let lane = request.as_ref().map_or(Lane::Control, |request| lanes(request).1);
        self.spawn(|this| async move {
            let answer = match request {
                Ok(request) => postcard::to_stdvec(&this.reply(request).await).ok().map(Bytes::from),
                Err(error) => {
                    tracing::warn!(%error, "ignored a request of an unknown version");
                    None
                }
            };
            this.links.send_in(lane, from, &Frame::Answer { call, answer });
        });
    }

    /// Answers a request, if this node leads the group that the request is for.
    async fn reply(&self, request: ControlRequest) -> ControlResponse {
        let command = match request {
            ControlRequest::RemoveReplica { group, origin } => return self.confirm_removal(group, origin, true).await,
            ControlRequest::ConfirmRemoval { group, origin } => {
                return self.confirm_removal(group, origin, false).await;
            }
            ControlRequest::Renew(..) => return ControlResponse::Control(ControlAnswer::Refused),
            ControlRequest::RenewWithLinks { origin, report, links, known_overview } => {
                let granted = self.grant_lease_with_standings(origin, report, links, known_overview).await;
                return granted.unwrap_or_else(ControlResponse::NotLeader);
            }
            ControlRequest::Probe { padding } => return ControlResponse::Probed(self.answer_probe(padding)),
            ControlRequest::GiveWay(origin) => return ControlResponse::GivesWay(self.give_way(origin.node)),
            ControlRequest::Inquire(question) => return ControlResponse::Inquired(self.admin.answer(question).await),
            ControlRequest::HasHandedOver { group, configuration } => {
                return ControlResponse::HandedOver(self.has_handed_over(group, configuration).await);
            }
            ControlRequest::ReadVersion => return self.read_version().await.unwrap_or_else(ControlResponse::NotLeader),
            ControlRequest::Position(shard, pauses) => {
                let position = self.host().position(shard, pauses).await;
                return position.map_or(ControlResponse::NotLeader(None), ControlResponse::Position);
            }
            ControlRequest::Capture(backup, request) => {
                return ControlResponse::Capture(self.host().capture(backup, request).await);
            }
            ControlRequest::AwaitBans(version) => return ControlResponse::Control(self.await_bans(version).await),
            ControlRequest::AwaitVersion(version) => {
                let control = self.control_from(version).await;
                return ControlResponse::Control(
                    control.map_or(ControlAnswer::Outdated, |_| ControlAnswer::Done(version)),
                );
            }
            ControlRequest::QueryUsers(shard, query) => {
                let answer = self.host().query_users(shard, query).await;
                return answer.map_or(ControlResponse::NotLeader(None), ControlResponse::Users);
            }
            ControlRequest::FollowUsers(shard, position) => {
                return ControlResponse::FollowedUsers(self.follow_users(shard, position).await);
            }
            ControlRequest::Survey => return ControlResponse::Surveyed(self.log_ends().await),
            ControlRequest::GoOnAlone { number, group, given_up } => {
                let resumed = self.resume_alone(number, group, &given_up).await;
                return ControlResponse::GoesOn(resumed.map_err(|error| error.to_string()));
            }
            ControlRequest::Recover { number, at_ms, given_up } => ControlCommand::Recover { number, at_ms, given_up },
            ControlRequest::GoOnFrom { number, survivors } => ControlCommand::GoOnFrom { number, survivors },
            ControlRequest::Join(joiner) => match self.check_joiner(&joiner).await {
                Some(refusal) => return refusal,
                None => ControlCommand::Join(joiner),
            },
            ControlRequest::IncarnationEnded(origin) => ControlCommand::Unreachable(origin),
            ControlRequest::SetQueues(queues) => ControlCommand::SetQueues(queues),
            ControlRequest::EditQueues(edit) => ControlCommand::EditQueues(edit),
            ControlRequest::Leave { name, leaving } => ControlCommand::Leave { name, leaving },
            ControlRequest::SetFactor(factor) => ControlCommand::SetFactor(factor),
            ControlRequest::SetVersion { version, checked } => ControlCommand::SetVersion { version, checked },
            ControlRequest::DeclareQueue { declaration, history } => {
                ControlCommand::DeclareQueue { declaration, history }
            }
            ControlRequest::DeleteQueue(id) => ControlCommand::DeleteQueue(id),
            ControlRequest::Suspension(origin, step) => ControlCommand::Suspension(origin, step),
            ControlRequest::RouteLocks(step) => ControlCommand::RouteLocks(step),
            ControlRequest::Restore(step) => ControlCommand::Restore(step),
            ControlRequest::ChangeBans { change, now_ms } => ControlCommand::ChangeBans { change, now_ms },
        };
        self.reply_to_command(command).await
    }

    /// Has the control group apply a command, if this node leads it.
    async fn reply_to_command(&self, command: ControlCommand) -> ControlResponse {
        if let Err(leader) = self.led_control() {
            return ControlResponse::NotLeader(leader);
        }
        let cluster = || self.control().map_or(0, |control| control.cluster);
        if cluster() == 0 {
            // The remains of a bootstrap that was interrupted. Others may have bootstrapped the cluster since.
            return ControlResponse::NotLeader(None);
        }
        let joins = matches!(command, ControlCommand::Join(_));
        match self.propose(command).await {
            Some(ControlAnswer::Done(version)) if joins => ControlResponse::Joined { version, cluster: cluster() },
            answer => answer.map_or(ControlResponse::NotLeader(None), ControlResponse::Control),
        }
    }

    /// Answers [`ControlRequest::ReadVersion`], or names the leader if that is known.
    async fn read_version(&self) -> Result<ControlResponse, Option<NodeId>> {
        self.led_control()?;
        let control = self.confirmation().await.then(|| self.control()).flatten().ok_or(None)?;
        Ok(ControlResponse::Control(ControlAnswer::Done(control.version)))
    }
}

/// The lanes of a request and of its answer. Leases wait for none that may be long.
fn lanes(request: &ControlRequest) -> (Lane, Lane) {
    match request {
        ControlRequest::Inquire(_) | ControlRequest::Capture(..) => (Lane::Usual, Lane::Bulk),
        ControlRequest::QueryUsers(..) => (Lane::Usual, Lane::Usual),
        _ => (Lane::Control, Lane::Control),
    }
}
