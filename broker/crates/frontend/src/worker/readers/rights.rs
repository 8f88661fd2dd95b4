//! What a reader of pages must be allowed, when it subscribes and for as long as it reads. The rules decide as for a PUBLISH and a
//! SUBSCRIBE. A server is asked by a recheck, which SUBACK waits for.

use std::sync::Arc;

use mqtt_auth::sources::Answers;
use mqtt_auth::{Decider, Decision, Grant, Policy, TopicRequest};
use mqtt_model::message::QoS;
use mqtt_model::protocol::ReasonCode;
use mqtt_pages::{BRIDGE_ID_PREFIX, Partition};

use crate::connection::{Connection, ConnectionKey};
use crate::session::Reader;
use crate::worker::Core;

/// The rights that a reader needs.
pub(crate) struct Needs {
    /// Its subscription.
    pages: Arc<str>,
    /// Unless it only peeks, the status topics of the bridges that it may be: that of its client id, and that of the default name.
    statuses: Option<Vec<String>>,
    /// The filters of its queue, once they are known.
    filters: Vec<Arc<str>>,
}

/// What the rules say of those.
pub(super) struct Judgement {
    /// Why the client may not read the pages.
    pub refusal: Option<String>,
    /// False if a server has yet to be asked.
    is_complete: bool,
    /// The decision by which it may commit.
    commits_by: Option<Decision>,
    filters: Vec<(Arc<str>, Decision)>,
}

impl Reader {
    /// What it needs with this client id.
    pub(crate) fn needs(&self, client_id: &str) -> Needs {
        let statuses = Partition::parse(&self.topic).filter(|_| !self.peeks || self.terms.is_check).map(|partition| {
            let named = client_id.strip_prefix(BRIDGE_ID_PREFIX).and_then(|rest| rest.rsplit_once('-'));
            let default = format!("{}.{}", partition.queue, partition.group);
            let names = named.map(|(name, _)| name).into_iter().chain([&*default]);
            names.filter(|name| !name.contains(['/', '+', '#'])).map(|name| format!("$bridges/{name}")).collect()
        });
        let filters = self.source.as_ref().map(|source| source.filters.clone()).unwrap_or_default();
        Needs { pages: self.topic.clone(), statuses, filters }
    }
}

impl Needs {
    /// All that servers may have to be asked.
    pub(crate) fn requests(&self) -> impl Iterator<Item = TopicRequest<'_>> {
        self.ways_to_commit().chain(self.filters.iter().map(|filter| reading(filter)))
    }

    /// Judges them by these answers, and by the rules that need no server.
    pub(super) fn judge(&self, policy: &Policy, connection: &Connection, answers: &Answers) -> Judgement {
        let (access, mut is_complete) = (&connection.access, true);
        let decide =
            |request| answers.get(request).cloned().or_else(|| access.decide(policy, connection.client_id(), request));
        let mut refusal = policy.confinement_of(access.user_name()).and_then(|confinement| {
            let is_inside = Partition::parse(&self.pages).is_some_and(|pages| confinement.has_queue(pages.queue));
            (!is_inside).then(|| "the name of the queue begins with no prefix of the user's confinement".to_owned())
        });
        // Committed messages are gone, so that takes a rule.
        let admits = |decision: &Decision| decision.grant == Grant::All && !matches!(decision.by, Decider::NoMatch(_));
        let commits_by = self.ways_to_commit().filter_map(decide).find(admits);
        if self.statuses.is_some() && commits_by.is_none() {
            is_complete = self.ways_to_commit().all(|request| decide(request).is_some());
            let words = "only a bridge may take the messages of a group; allow its user to publish on $bridges/NAME";
            refusal = refusal.or(is_complete.then(|| words.to_owned()));
        }
        let mut filters = Vec::new();
        for filter in &self.filters {
            match decide(reading(filter)) {
                Some(decision) if decision.grant == Grant::All => filters.push((filter.clone(), decision)),
                Some(_) => {
                    let words = format!("the queue stores {filter:?}, and the user may not read all of that; allow it");
                    refusal.get_or_insert(words);
                }
                None => is_complete = false,
            }
        }
        Judgement { refusal, is_complete, commits_by, filters }
    }

    /// To take the messages of a group, it must be allowed to publish the status of a bridge, or have a rule for the pages themselves.
    fn ways_to_commit(&self) -> impl Iterator<Item = TopicRequest<'_>> {
        self.statuses.iter().flat_map(|statuses| {
            let publishes = statuses.iter().map(|topic| TopicRequest::publish(topic, QoS::AtLeastOnce, true));
            publishes.chain([reading(&self.pages)])
        })
    }
}

impl Core {
    /// Applies the rules and these answers to a client, if it is a reader. False if its connection must be closed.
    pub(crate) fn review_reader(&mut self, key: ConnectionKey, answers: &Answers) -> bool {
        let Some(connection) = self.connections.get(key) else { return true };
        let reader = connection.session().and_then(|session| session.extras.reader.as_ref());
        let Some(reader) = reader else { return true };
        let (is_admitted, awaits_catalog) = (reader.is_admitted, reader.source.is_none());
        let Judgement { refusal, is_complete, commits_by, filters } =
            reader.needs(connection.client_id()).judge(&self.policy, connection, answers);
        if awaits_catalog {
            return refusal.is_none();
        }
        if let Some(words) = refusal {
            if !is_admitted {
                self.connections.counters.subscriptions_denied += 1;
                self.refuse_reader(key, (ReasonCode::NOT_AUTHORIZED, words));
            }
            return !is_admitted;
        }
        commits_by.iter().for_each(|decision| self.recheck_after(key, decision));
        filters.into_iter().for_each(|(filter, decision)| self.keep_decision(key, &filter, decision));
        if !is_complete {
            self.recheck_first(key);
        } else if !is_admitted {
            self.open_group(key);
        }
        true
    }

    /// Whether a client's SUBACK for pages waits for a server.
    pub(crate) fn reader_awaits_rights(&mut self, key: ConnectionKey) -> bool {
        self.reader(key).is_some_and(|reader| !reader.is_admitted)
    }
}

/// Whether a reader may have a message of its partition, which may be of other filters than those that its queue has now.
pub(super) fn may_have(policy: &Policy, connection: &Connection, topic: &str) -> bool {
    connection.may_receive(policy, topic, false)
        || connection.access.decide(policy, connection.client_id(), reading(topic)).is_some_and(|one| one.allows())
}

fn reading(filter: &str) -> TopicRequest<'_> {
    TopicRequest::subscribe(filter, QoS::AtLeastOnce)
}
