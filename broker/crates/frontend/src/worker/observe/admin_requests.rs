//! Requests of administrators to a worker: list the connected clients and their subscriptions, disconnect one.

use std::net::IpAddr;
use std::ops::{Bound, Range};
use std::sync::Arc;

use mqtt_auth::RoleDraft;
use mqtt_auth::sources::Decisions;
use mqtt_model::identity::ClientId;
use mqtt_model::message::{Message, QoS};
use mqtt_model::protocol::ReasonCode;
use mqtt_model::shared_subscription::{Member, shared_filter};
use mqtt_shard::{SharedGroups, Subscribed, Subscribers, Subscriptions, SubscriptionsOf, has_topic};
use tokio::sync::oneshot;

use super::clients::{ClientSearch, FoundClients};
use crate::client_log::Trace;
use crate::connection::Connection;
use crate::router::Subscriber;
use crate::session::Session;
use crate::worker::{Core, DecisionsRequest, Ending, ReadingRequest, RebalanceRequest, TopicsRequest};

/// A request of an administrator to a worker.
#[derive(Debug)]
pub enum AdminRequest {
    /// Lists some of the connected sessions with their traffic, in a chosen order.
    Traffic {
        /// Which ones.
        search: ClientSearch,
        /// Receives the sessions.
        answer: oneshot::Sender<FoundClients>,
    },
    /// Lists users with the number of their connections, ordered by name.
    Users {
        /// List only users after this one.
        after: String,
        /// Greatest number of users.
        count: usize,
        /// Receives the users.
        answer: oneshot::Sender<Vec<UserConnections>>,
    },
    /// Lists subscriptions of connected clients.
    Subscriptions {
        /// Which ones.
        wanted: Subscriptions,
        /// Receives the subscriptions.
        answer: oneshot::Sender<Vec<Subscribed>>,
    },
    /// Lists the shared subscriptions of connected clients, except for those that the client's shard serves.
    SharedGroups {
        /// List only groups after this one.
        after: String,
        /// Greatest number of groups.
        count: usize,
        /// Receives the groups.
        answer: oneshot::Sender<SharedGroups>,
    },
    /// Asks about the topics that this worker's clients have published to.
    Topics(TopicsRequest),
    /// Publishes a message of the broker itself at QoS 0, to the subscribers of all nodes.
    Publish(Message),
    /// Tells this trace what happens, until it is over.
    Trace(Arc<Trace>),
    /// Disconnects a client (0x98). Its session continues as the client has asked.
    Disconnect {
        /// The client id.
        client_id: String,
        /// The client may no longer publish its will.
        is_will_denied: bool,
        /// Receives whether the client was connected here.
        answer: oneshot::Sender<bool>,
    },
    /// Asks the sources of rights about the will of a client again.
    AskAboutWill {
        /// The client id.
        client_id: String,
        /// Receives the channel of their decision; `None` if the client has no will here that depends on them.
        answer: oneshot::Sender<Option<oneshot::Receiver<Decisions>>>,
    },
    /// Applies the newest policy to all connections, and then answers.
    FollowPolicy(oneshot::Sender<()>),
    /// Has servers asked again about connected clients, because their caches were cleared.
    Recheck {
        /// The user of these clients; `None`: all.
        user: Option<String>,
        /// Is told when no earlier answer allows a PUBLISH any more.
        answer: oneshot::Sender<()>,
    },
    /// Publishes `$SYS` messages to this worker's subscribers, and keeps them for clients that subscribe before the
    /// next report.
    Report(Vec<Message>),
    /// Counts, finds or disconnects clients for a rebalance.
    Rebalance(RebalanceRequest),
    /// Asks which sources and rules have decided.
    Decisions(DecisionsRequest),
    /// Asks what subscribers may read.
    Reading(ReadingRequest),
    /// Asks which clients in these slots a role would cut off. The answer also says whether there are further slots.
    CutOff(Arc<RoleDraft>, Range<u32>, oneshot::Sender<(Vec<ClientId>, bool)>),
}

/// The connected clients that an administrator asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ClientsWanted {
    /// Only client ids after this one; empty for the first page.
    pub after: String,
    /// Only those whose client id or user name contains this text, or whose address it is.
    pub search: String,
    /// Only this client id.
    pub client_id: Option<String>,
    /// Greatest number of clients.
    pub limit: usize,
}

impl ClientsWanted {
    pub(super) fn takes(&self, connection: &Connection, session: &Session) -> bool {
        let client_id = &*session.params.client_id;
        if self.client_id.as_ref().is_some_and(|wanted| **wanted != *client_id) {
            return false;
        }
        let named = || {
            client_id.contains(&self.search)
                || connection.access.user_name().is_some_and(|user| user.contains(&self.search))
        };
        let from = || {
            self.search.parse::<IpAddr>().is_ok_and(|address| connection.peer.is_some_and(|peer| peer.ip() == address))
        };
        *client_id > *self.after && (self.search.is_empty() || named() || from())
    }
}

/// A connected session, for administrators.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct ConnectedClient {
    /// Its client id.
    pub client_id: String,
    /// User name; `None` for an anonymous client.
    pub user: Option<String>,
    /// Address of the client.
    pub address: Option<String>,
    /// URL of the listener.
    pub listener: String,
    /// MQTT protocol level: 3, 4 or 5.
    pub protocol: u8,
    /// The session outlives the connection.
    pub persistent: bool,
    /// Seconds that the session outlives the connection.
    pub session_expiry_seconds: u32,
    /// Number of subscriptions.
    pub subscriptions: usize,
    /// Number of messages that wait for the client on this worker.
    pub waiting: usize,
}

/// The connections of one user.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct UserConnections {
    /// The user name.
    pub user: Arc<str>,
    /// The number of its connections.
    pub connections: u64,
}

impl Core {
    /// Answers a request.
    pub(crate) fn answer_admin(&mut self, ask: AdminRequest) {
        match ask {
            AdminRequest::Traffic { search, answer } => {
                let _ = answer.send(self.find_clients(&search));
            }
            AdminRequest::Users { after, count, answer } => {
                let users = self.observers.users.by_key().range::<str, _>((Bound::Excluded(&*after), Bound::Unbounded));
                let users =
                    users.map(|(user, used)| UserConnections { user: user.clone(), connections: used.items as u64 });
                let _ = answer.send(users.take(count).collect());
            }
            AdminRequest::Subscriptions { wanted, answer } => {
                let mut found = Subscribers::new(&wanted);
                self.find_subscriptions(&wanted.of, &mut found);
                let _ = answer.send(found.into_list());
            }
            AdminRequest::SharedGroups { after, count, answer } => {
                let mut groups = SharedGroups::new(&after, count);
                for (text, subscriber) in self.router.members() {
                    // The shard of a persistent session reports what it serves.
                    if subscriber.is_served_by_worker(QoS::ExactlyOnce)
                        && let Some(member) = Member::parse(text)
                        && let Some(session) = self.connections.session_at(subscriber.slot)
                    {
                        groups.add(member.subscription, &session.params.client_id, true, session.backlog().len());
                    }
                }
                let _ = answer.send(groups);
            }
            AdminRequest::Topics(request) => self.observers.topics.answer(request),
            AdminRequest::Rebalance(request) => self.answer_rebalance(request),
            AdminRequest::Decisions(request) => self.answer_decisions(request),
            AdminRequest::Reading(request) => self.answer_reading(request),
            AdminRequest::CutOff(draft, slots, answer) => drop(answer.send(self.find_cut_off(&draft, slots))),
            AdminRequest::Publish(message) => self.publish_own(message),
            AdminRequest::Trace(trace) => self.observers.follow_trace(trace),
            AdminRequest::Disconnect { client_id, is_will_denied, answer } => {
                let ending = if is_will_denied { Ending::WithoutWill } else { Ending::WithWill };
                let _ = answer.send(self.disconnect_client(&client_id, ending));
            }
            AdminRequest::AskAboutWill { client_id, answer } => {
                let _ = answer.send(self.slot_of_client(&client_id).and_then(|slot| self.ask_about_will(slot)));
            }
            AdminRequest::FollowPolicy(answer) => {
                self.follow_policy();
                let _ = answer.send(());
            }
            AdminRequest::Recheck { user, answer } => {
                self.recheck_users(user.as_deref());
                let _ = answer.send(());
            }
            AdminRequest::Report(messages) => {
                self.observers.last_report.clone_from(&messages);
                // All at once.
                self.forward(messages, u64::MAX);
            }
        }
    }

    pub(super) fn slot_of_client(&self, client_id: &str) -> Option<u32> {
        let found = self.connections.sessions().find(|(_, _, session)| *session.params.client_id == *client_id);
        found.map(|(slot, ..)| slot)
    }

    /// False if the client is not connected here.
    fn disconnect_client(&mut self, client_id: &str, ending: Ending) -> bool {
        let Some(slot) = self.slot_of_client(client_id) else { return false };
        let why = ReasonCode::ADMINISTRATIVE_ACTION.with_reason("the client was disconnected; its session stays");
        self.close(slot, Some(why), ending);
        true
    }

    fn find_subscriptions(&mut self, of: &SubscriptionsOf, found: &mut Subscribers<'_>) {
        let mut add = |core: &Core, subscriber: &Subscriber, filter: Option<&Arc<str>>| {
            if let Some(session) = core.connections.session_at(subscriber.slot)
                && found.takes(&session.params.client_id)
            {
                found.add(subscribed(session, filter, subscriber.qos));
            }
        };
        match of {
            SubscriptionsOf::Client(client_id) => {
                if let Some(session) = self.slot_of_client(client_id).and_then(|slot| self.connections.session_at(slot))
                {
                    for one in session.subscriptions.iter() {
                        found.add(subscribed(session, Some(&one.filter), one.options.qos));
                    }
                }
                return;
            }
            SubscriptionsOf::Filter(filter) if shared_filter(filter).is_none() => {
                self.router.subscribers(filter).iter().for_each(|subscriber| add(self, subscriber, Some(filter)));
            }
            SubscriptionsOf::Filter(filter) => {
                for (text, subscriber) in self.router.members() {
                    if Member::parse(text).is_some_and(|member| *member.subscription == **filter) {
                        add(self, subscriber, Some(filter));
                    }
                }
            }
            SubscriptionsOf::Topic(topic) => {
                for (subscriber, group) in self.subscribers_of(topic) {
                    add(self, &subscriber, group.as_ref());
                }
            }
        }
        self.restricted_subscriptions(of).for_each(|(_, restricted)| found.add(restricted));
    }

    /// The subscriptions to a filter or a topic of the clients that have lost a right, with their slots. Suspended ones have no route.
    pub(super) fn restricted_subscriptions(&self, of: &SubscriptionsOf) -> impl Iterator<Item = (u32, Subscribed)> {
        let restricted =
            self.connections.sessions().filter(|(_, connection, _)| connection.extras.restrictions.is_some());
        restricted.flat_map(move |(slot, _, session)| {
            session.subscriptions.iter().filter_map(move |one| {
                let is_wanted = match of {
                    SubscriptionsOf::Filter(filter) => one.filter == *filter,
                    SubscriptionsOf::Topic(topic) => has_topic(&one.filter, topic),
                    SubscriptionsOf::Client(_) => false,
                };
                is_wanted.then(|| (slot, subscribed(session, Some(&one.filter), one.options.qos)))
            })
        })
    }

    /// This worker's subscribers of a topic, each with its shared subscription if it is a member.
    pub(super) fn subscribers_of(&mut self, topic: &str) -> Vec<(Subscriber, Option<Arc<str>>)> {
        let matching = self.router.find(topic);
        let mut found = Vec::from_iter(matching.local().flatten().map(|subscriber| (*subscriber, None)));
        let groups: Vec<Arc<str>> = matching.all_shared().map(|group| group.subscription().clone()).collect();
        if !groups.is_empty() {
            found.extend(self.router.members().filter_map(|(text, subscriber)| {
                let member = Member::parse(text)?;
                let group = groups.iter().find(|known| ***known == *member.subscription)?;
                Some((*subscriber, Some(group.clone())))
            }));
        }
        found
    }
}

fn subscribed(session: &Session, filter: Option<&Arc<str>>, qos: QoS) -> Subscribed {
    Subscribed { client_id: session.params.client_id.clone(), filter: filter.cloned(), qos: qos as u8, connected: true }
}
