//! Asks servers again about connected clients, since nothing tells the broker when a server changes its mind: about subscriptions when
//! their answers end, and about logins and wills too when an administrator has cleared the caches, or a login has passed an outage.
//!
//! A client goes on meanwhile, and an outage changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mqtt_auth::sources::{Answers, Decisions, Subject};
use mqtt_auth::{Access, Checked, Decision, Grant, LoginFailure, TopicRequest, Verdict};
use mqtt_model::message::QoS;
use mqtt_model::protocol::ReasonCode;
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::{LOST_SUBSCRIPTION, LOST_USER, LOST_WILL};
use crate::connection::{ConnectionKey, State};
use crate::limits::{
    RECHECK_PAUSE_MAX_MS, RECHECK_PAUSE_MIN_MS, RECHECKS_MAX, SPREAD_CLIENTS_PER_TICK, SPREAD_TICKS_MAX,
};
use crate::session::Session;
use crate::worker::{Core, Ending, ticks};

/// The rechecks of a worker.
#[derive(Default)]
pub(crate) struct Rechecks {
    /// The connections by [`Recheck::due`].
    schedule: BTreeSet<(u32, ConnectionKey)>,
    asked: BTreeMap<ConnectionKey, Questions>,
}

/// The next recheck of one connection.
#[derive(Debug, Default)]
pub(crate) struct Recheck {
    /// Its tick.
    due: Option<u32>,
    /// The tick since which a server denies something, or does not answer.
    failing_since: Option<u32>,
    /// It includes the login and the will.
    proves_login: bool,
}

/// The answers that are awaited for one connection.
struct Questions {
    login: Option<oneshot::Receiver<Verdict>>,
    topics: Option<oneshot::Receiver<Decisions>>,
}

impl Recheck {
    pub(crate) const NONE: Recheck = Recheck { due: None, failing_since: None, proves_login: false };
}

impl Core {
    /// Has a decision made again when it ends, if a server had a say in it.
    pub(crate) fn recheck_after(&mut self, key: ConnectionKey, decision: &Decision) {
        match decision.remote_time() {
            Some(valid_for) if decision.grant == Grant::All => {
                let valid_for_ms = valid_for.min(Duration::from_hours(24)).as_millis() as u64;
                self.recheck_at(key, self.now() + ticks(valid_for_ms.max(RECHECK_PAUSE_MIN_MS)));
            }
            Some(valid_for) => self.recheck_failure(key, valid_for),
            None => {}
        }
    }

    /// Has a connection rechecked before all others.
    pub(crate) fn recheck_first(&mut self, key: ConnectionKey) {
        self.recheck_at(key, 0);
    }

    /// Has the login of a client proven again when the source answers that was out at its CONNECT.
    pub(crate) fn recheck_if_provisional(&mut self, key: ConnectionKey) {
        if let Some(connection) = self.connections.get(key).filter(|one| one.access.login().is_provisional()) {
            connection.extras.recheck.proves_login = true;
            self.recheck_failure(key, Duration::ZERO);
        }
    }

    /// The rules or the login of a client have changed. Answers on their way are outdated, and a server may no longer deny what it did.
    pub(super) fn recheck_for_new_rules(&mut self, key: ConnectionKey) {
        let is_failing = self.connections.get(key).is_some_and(|one| one.extras.recheck.failing_since.is_some());
        if self.rechecks.asked.remove(&key).is_some() || is_failing {
            self.recheck_at(key, self.now());
        }
    }

    /// The sources of a new policy are not those that have answered about this client.
    pub(super) fn recheck_for_new_sources(&mut self, key: ConnectionKey) {
        if self.connections.get(key).and_then(|one| one.extras.if_any()).is_some_and(|all| all.recheck.due.is_some()) {
            self.recheck_at(key, self.now());
        }
    }

    /// The caches of the sources were cleared, for one user or for all.
    pub(crate) fn recheck_users(&mut self, user: Option<&str>) {
        let mut keys = Vec::new();
        for (slot, connection) in &mut self.connections.slab {
            let connection = &mut **connection;
            let access = &mut connection.access;
            // Its verdict may be on its way from the cache.
            let is_unknown = matches!(connection.state, State::Authenticating(_));
            if !is_unknown && user.is_some_and(|user| !access.is_known_as(user)) {
                continue;
            }
            access.rights_mut().into_iter().for_each(|rights| rights.forget_publishes());
            let key = ConnectionKey { slot: slot as u32, generation: connection.generation };
            let has_answers = access.login().credentials.is_some()
                || (access.will().is_some() && self.policy.sources.access.checks_all_clients())
                || connection.extras.recheck.due.is_some()
                || self.rechecks.asked.contains_key(&key);
            if is_unknown || has_answers {
                let recheck = &mut connection.extras.recheck;
                (recheck.proves_login, recheck.failing_since) = (true, None);
                keys.push(key);
            }
        }
        for key in keys {
            self.rechecks.asked.remove(&key);
            self.recheck_at(key, if user.is_some() { 0 } else { self.now() });
        }
    }

    /// The connection ends.
    pub(crate) fn cancel_recheck(&mut self, key: ConnectionKey) {
        if let Some(due) =
            self.connections.get(key).and_then(|connection| connection.extras.if_any()?.recheck.due.take())
        {
            self.rechecks.schedule.remove(&(due, key));
        }
        self.rechecks.asked.remove(&key);
    }

    /// Called at every tick: applies the answers that have come, and asks about the next clients.
    pub(crate) fn continue_rechecks(&mut self) {
        for key in Vec::from_iter(self.rechecks.asked.keys().copied()) {
            self.take_answers(key);
        }
        for _ in 0..SPREAD_CLIENTS_PER_TICK.max(self.rechecks.schedule.len() / SPREAD_TICKS_MAX) {
            let Some(&(due, key)) = self.rechecks.schedule.first() else { return };
            if due > self.now() || self.rechecks.asked.len() >= RECHECKS_MAX {
                return;
            }
            self.rechecks.schedule.pop_first();
            self.ask_again(key);
        }
    }

    fn recheck_at(&mut self, key: ConnectionKey, tick: u32) {
        let Some(recheck) = self.connections.get(key).map(|connection| &mut connection.extras.recheck) else { return };
        if recheck.due.is_none_or(|due| tick < due) {
            if let Some(due) = recheck.due.replace(tick) {
                self.rechecks.schedule.remove(&(due, key));
            }
            self.rechecks.schedule.insert((tick, key));
        }
    }

    /// A server that denies or fails for hours is asked less often than one that has just begun to.
    fn recheck_failure(&mut self, key: ConnectionKey, valid_for: Duration) {
        let now = self.now();
        let Some(connection) = self.connections.get(key) else { return };
        let since = *connection.extras.recheck.failing_since.get_or_insert(now);
        let pause = ticks(valid_for.as_millis().min(RECHECK_PAUSE_MAX_MS.into()) as u64).max((now - since) / 4);
        self.recheck_at(key, now + pause.clamp(ticks(RECHECK_PAUSE_MIN_MS), ticks(RECHECK_PAUSE_MAX_MS)));
    }

    fn ask_again(&mut self, key: ConnectionKey) {
        let Some(connection) = self.connections.get(key) else { return };
        connection.extras.recheck.due = None;
        let Some(session) = connection.session().filter(|session| !session.is_held()) else {
            return self.recheck_at(key, self.now() + ticks(RECHECK_PAUSE_MIN_MS));
        };
        let (access, params, recheck) = (&connection.access, &session.params, &connection.extras.recheck);
        let prove = || {
            let client = connection.subject(None, &params.client_id, params.version);
            let client = Subject { is_assigned: params.is_assigned, ..client };
            self.auth.prove_again(&self.policy, &access.login(), client, recheck.failing_since.is_some())
        };
        let (login, is_postponed) = match recheck.proves_login.then(prove).flatten() {
            Some(Checked::Wait(verdict)) => (Some(verdict), false),
            other => (None, other.is_some()),
        };
        let needs = session.extras.reader.as_ref().map(|reader| reader.needs(&params.client_id));
        let mut requests = match &needs {
            Some(needs) => Vec::from_iter(needs.requests()),
            None => subscriptions_of_servers(access, session),
        };
        requests.extend(access.will().filter(|_| recheck.proves_login && !self.policy.allow_revoked_publishers));
        let rights = access.rights().filter(|_| !requests.is_empty());
        let topics = rights.map(|rights| rights.ask_again(&self.policy, &requests));
        if login.is_some() || topics.is_some() {
            self.rechecks.asked.insert(key, Questions { login, topics });
        } else if !is_postponed {
            connection.extras.recheck = Recheck::NONE;
        }
        if is_postponed {
            self.recheck_failure(key, Duration::ZERO);
        }
    }

    fn take_answers(&mut self, key: ConnectionKey) {
        let Some(Questions { login, topics }) = self.rechecks.asked.get_mut(&key) else { return };
        let verdict = take_answer(login, Verdict::Busy);
        let decisions = take_answer(topics, Err("auth.sources".into()));
        if login.is_none() && topics.is_none() {
            self.rechecks.asked.remove(&key);
        }
        match decisions {
            Some(Ok(answers)) => self.topics_rechecked(key, answers),
            Some(Err(source)) if self.reader_awaits_rights(key) => self.end_for_outage(key, &source),
            Some(Err(_)) => self.recheck_failure(key, Duration::ZERO),
            None => {}
        }
        if let Some(verdict) = verdict {
            self.login_rechecked(key, verdict);
        }
    }

    fn topics_rechecked(&mut self, key: ConnectionKey, answers: Answers) {
        let Some(connection) = self.connections.get(key) else { return };
        let recheck = &mut connection.extras.recheck;
        recheck.proves_login &= connection.access.login().credentials.is_some();
        let allows_all = answers.allow_all();
        if allows_all && !recheck.proves_login {
            recheck.failing_since = None;
        }
        if connection.access.will().and_then(|will| answers.get(will)).is_some_and(|decision| !decision.allows()) {
            return self.dismiss(key, ReasonCode::NOT_AUTHORIZED.with_reason(LOST_WILL), Ending::WithoutWill);
        }
        let keeps = match self.readers.contains(&key) {
            true => self.review_reader(key, &answers),
            false => self.apply_decisions(key, answers.into_subscriptions().collect()) || allows_all,
        };
        if !keeps {
            self.dismiss(key, ReasonCode::NOT_AUTHORIZED.with_reason(LOST_SUBSCRIPTION), Ending::WithWill);
        }
    }

    fn login_rechecked(&mut self, key: ConnectionKey, verdict: Verdict) {
        let Some(connection) = self.connections.get(key).filter(|one| one.session().is_some()) else { return };
        let user = connection.access.user().cloned().unwrap_or_default();
        match self.policy.conclude(&user, verdict) {
            Ok(login) if login.user == user && login.is_provisional() => self.recheck_failure(key, Duration::ZERO),
            Ok(login) if login.user == user => {
                connection.extras.recheck.proves_login = false;
                self.change_login(key, login);
            }
            Ok(_) | Err(LoginFailure::Refused(_)) => self.end_access(key, LOST_USER),
            Err(LoginFailure::Outage(_) | LoginFailure::Busy) => self.recheck_failure(key, Duration::ZERO),
        }
    }
}

/// The subscriptions of a client about which a server has decided.
fn subscriptions_of_servers<'a>(access: &'a Access, session: &Session) -> Vec<TopicRequest<'a>> {
    // The decision about an ended one can allow what another filter is denied in part.
    let of_ended = (!access.reads_all()).then_some(QoS::AtLeastOnce);
    let request = |filter: &'a str| {
        let qos = session.subscriptions.get(filter).map(|options| options.qos).or(of_ended)?;
        Some(TopicRequest::subscribe(filter, qos))
    };
    access.rights().into_iter().flat_map(|rights| rights.decided_by_servers()).filter_map(request).collect()
}

/// The answer, once it has come. It is `lost` if its sender has gone.
fn take_answer<T>(awaited: &mut Option<oneshot::Receiver<T>>, lost: T) -> Option<T> {
    let answer = match awaited.as_mut()?.try_recv() {
        Err(TryRecvError::Empty) => return None,
        answer => answer.unwrap_or(lost),
    };
    *awaited = None;
    Some(answer)
}
