//! Finds the user of a CONNECT, and authenticates a connected client again. `mqtt_auth` makes the decisions.

use std::fmt::Display;
use std::net::IpAddr;
use std::sync::Arc;

use mqtt_auth::sources::Subject;
use mqtt_auth::{
    AuthResult, Claim, Exchange, Login, SCRAM_METHOD, ScramError, TOKEN_METHOD, UNKNOWN_USER, Verdict, WRONG_PASSWORD,
    busy, exchange,
};
use mqtt_model::protocol::{
    Auth, Connect, Explained, Packet, PropertiesBuilder, PropertyId, ReasonCode, Version, decode,
};
use tokio::time::Instant;

use super::stored_users::reviewed;
use crate::client_log::Happened;
use crate::connection::{Authentication, Connection, ConnectionKey, Pause, Proof, ProofStep, Renewal, State, Token};
use crate::limits::HELD_BYTES_MIN;
use crate::session::request;
use crate::worker::access::{LOST_SUBSCRIPTION, identify, keeps_subscriptions};
use crate::worker::observe::events::Who;
use crate::worker::topic_checks::TopicChecks;
use crate::worker::{Core, ticks};

/// A token is checked at least this often, because the timer stands still while the machine is suspended.
const TOKEN_CHECK_INTERVAL_MS: u64 = 60_000;
const OTHER_USER: &str = "a client cannot change its user name when it authenticates again";
const NOT_OF_THE_EXCHANGE: &str = "AUTH that does not belong to the current exchange";

/// How a client has proven who it is.
enum Proven {
    /// As this user, by a password.
    Password(Arc<str>),
    /// By a signed token.
    Token(Box<Login>),
}

impl Core {
    /// Finds out which user a CONNECT belongs to, at once or after a proof.
    pub(super) fn authenticate(&mut self, key: ConnectionKey, connect: Connect<'_>) {
        // A client that another worker has disconnected for a new policy may be here before this worker's next tick.
        self.follow_policy();
        let subject = self.describe_to_sources(key, &connect);
        let Some(connection) = self.connections.get(key) else { return };
        let method = connect.properties.text(PropertyId::AuthenticationMethod);
        let will = connect.will.map_or(0, |will| will.size());
        let claim = Claim {
            certified: connection.user.as_ref(),
            anonymous: connection.listener_state.anonymous,
            address: connection.peer.map(|peer| peer.ip()),
            method: method.map(|method| (method, connect.properties.binary(PropertyId::AuthenticationData))),
            client_id: connect.client_id,
            user: connect.user_name,
            password: connect.password.unwrap_or_default(),
            bytes: connect.client_id.len() + connect.properties.raw().len() + will,
            subject: subject.as_ref(),
        };
        let step = match self.auth.begin(&self.policy, claim, Instant::now()) {
            AuthResult::Refused(why) => {
                let is_wrong = why.reason == ReasonCode::BAD_USER_NAME_OR_PASSWORD;
                self.connections.counters.authentications_failed += u64::from(is_wrong);
                return self.refuse_connect(key, &connect, why);
            }
            AuthResult::Accepted(user) => return self.admit(key, connect, user),
            AuthResult::Pending { user, answer } => ProofStep::Password { user, answer },
            AuthResult::Method => ProofStep::Scram(None),
            AuthResult::Challenge(exchange) => ProofStep::Scram(Some(exchange)),
        };
        self.wait_for_proof(key, connect, step);
    }

    /// What sources are told about a client; `None` if there are none.
    fn describe_to_sources(&mut self, key: ConnectionKey, connect: &Connect<'_>) -> Option<Arc<Subject>> {
        let (connection, sources) = (self.connections.get(key)?, &self.policy.sources);
        let checks_topics = sources.access.checks_topics && !connection.listener_state.is_of_administrators();
        if !checks_topics && !sources.has_other_users() {
            return None;
        }
        // Servers for other brokers have never seen an empty client id.
        let assigned = connect.client_id.is_empty().then(|| self.ids.client_id());
        let subject =
            connection.subject(connect.user_name, assigned.as_deref().unwrap_or(connect.client_id), connect.version);
        let subject = Arc::new(Subject { is_assigned: assigned.is_some(), ..subject });
        if checks_topics {
            connection.extras.topic_checks = Some(TopicChecks::new(subject.clone()));
        }
        Some(subject)
    }

    /// Stores a CONNECT until its user is authenticated.
    pub(crate) fn wait_for_proof(&mut self, key: ConnectionKey, connect: Connect<'_>, step: ProofStep) {
        let mut packet = Vec::new();
        Packet::Connect(connect).encode(connect.version, &mut packet);
        let bytes = packet.len();
        let Some(connection) = self.connections.get(key) else { return };
        let challenge = match &step {
            ProofStep::Password { .. } | ProofStep::ScramDelay { .. } => {
                // The result of the check wakes the connection's task; until then no other packet of the client is
                // processed.
                connection.pauses.set(Pause::Authentication);
                connection.wake();
                None
            }
            ProofStep::Will => None,
            ProofStep::Scram(None) => Some(None),
            ProofStep::Scram(Some(exchange)) => Some(Some(exchange.challenge().to_owned())),
        };
        connection.state = State::Authenticating(Box::new(Proof { connect: packet, step }));
        if let Some(data) = challenge {
            self.send_auth(key.slot, SCRAM_METHOD, ReasonCode::CONTINUE_AUTHENTICATION, data.as_deref());
            // The CONNECT is kept until the client answers, and does not count for the queue of passwords.
            if bytes >= HELD_BYTES_MIN {
                self.large_packet_grew(key, bytes);
            }
        }
    }

    /// Ends the wait for a proof, and returns the encoded CONNECT.
    fn take_connect(&mut self, key: ConnectionKey) -> Option<Vec<u8>> {
        let state = std::mem::replace(&mut self.connections.get(key)?.state, State::Connecting);
        if let State::Authenticating(proof) = state { Some(proof.connect) } else { None }
    }

    /// Refuses a CONNECT whose client has not been authenticated.
    pub(super) fn refuse_unproven(&mut self, key: ConnectionKey, why: Explained) {
        self.refuse_unproven_as(key, why, &why);
    }

    /// The same with other words for the log.
    pub(crate) fn refuse_unproven_as(&mut self, key: ConnectionKey, why: Explained, logged: &dyn Display) {
        let Some(packet) = self.take_connect(key) else { return };
        // The worker itself has encoded this packet.
        match decode(&packet, Version::V5, usize::MAX) {
            Ok(Some((Packet::Connect(connect), _))) => {
                self.log_as(key.slot, Happened::Refused, (&connect).into(), (why.reason, logged), "");
                self.send_refusal(key.slot, connect.version, why, request::packet_bytes_max(&connect));
            }
            _ => self.refuse_unread(key.slot, &packet, why),
        }
    }

    /// The time until CONNACK is over before the user is authenticated: either the client was slow, or too many
    /// passwords were checked before its own.
    pub(crate) fn authentication_timed_out(&mut self, key: ConnectionKey) {
        let Some(Connection { state: State::Authenticating(proof), .. }) = self.connections.get(key) else { return };
        let why = match &proof.step {
            ProofStep::Password { .. } | ProofStep::ScramDelay { .. } => {
                ReasonCode::SERVER_BUSY.with_reason("many passwords are waiting to be checked; try again in a moment")
            }
            ProofStep::Will => {
                ReasonCode::SERVER_BUSY.with_reason("many topics are waiting to be checked; try again in a moment")
            }
            ProofStep::Scram(_) => {
                ReasonCode::SERVER_UNAVAILABLE.with_reason("the exchange of AUTH packets took too long")
            }
        };
        self.refuse_unproven(key, why);
    }

    /// A password was checked, or the delay of a SCRAM proof is over.
    pub(crate) fn proof_checked(&mut self, key: ConnectionKey, verdict: Verdict) {
        let Some(connection) = self.connections.get(key) else { return };
        let State::Authenticating(proof) = &mut connection.state else { return };
        connection.pauses.lift(Pause::Authentication);
        let told =
            if connection.certified { ReasonCode::NOT_AUTHORIZED } else { ReasonCode::BAD_USER_NAME_OR_PASSWORD };
        let proven = match (std::mem::replace(&mut proof.step, ProofStep::Scram(None)), reviewed(verdict)) {
            (ProofStep::Scram(_) | ProofStep::Will, _) => return,
            (ProofStep::ScramDelay { exchange, last, .. }, _) => return self.judge(key, *exchange, &last),
            (_, Verdict::Outage(source)) => return self.end_for_outage(key, &source),
            (_, Verdict::Busy) => return self.refuse_unproven(key, busy()),
            (_, Verdict::Refused(mut reasons)) => {
                if self.policy.passwords.as_ref().is_some_and(|file| file.is_empty() && file.devices().is_none()) {
                    reasons.retain(|(_, why)| *why != UNKNOWN_USER);
                }
                self.connections.counters.authentications_failed += 1;
                let reasons =
                    Vec::from_iter(reasons.iter().map(|(source, why)| format!("{why} (source {source})"))).join("; ");
                let reasons = if reasons.is_empty() { "no source knows the client" } else { &reasons };
                return self.refuse_unproven_as(key, told.into(), &format_args!("{}: {reasons}", told.words()));
            }
            (ProofStep::Password { user, .. }, Verdict::Right) => Some(Proven::Password(user)),
            (_, Verdict::Login(login)) => Some(Proven::Token(login)),
            (_, Verdict::Wrong) => None,
        };
        self.resume_connect(key, proven);
    }

    /// Continues with a CONNECT that has waited for authentication.
    fn resume_connect(&mut self, key: ConnectionKey, proven: Option<Proven>) {
        let Some(packet) = self.take_connect(key) else { return };
        // The worker itself has encoded this packet.
        let Ok(Some((Packet::Connect(connect), _))) = decode(&packet, Version::V5, usize::MAX) else { return };
        self.follow_policy();
        let why = match proven {
            Some(Proven::Password(user))
                if self.policy.passwords.as_ref().is_some_and(|passwords| passwords.contains(&user)) =>
            {
                return self.admit(key, connect, Some(user));
            }
            Some(Proven::Token(login)) if self.policy.accepts(&login) => {
                let (user, is_stored) = (login.user.clone(), login.stored.is_some());
                self.keep_token(key, *login);
                if !is_stored
                    && connect.properties.text(PropertyId::AuthenticationMethod) == Some(TOKEN_METHOD)
                    && let Some(connection) = self.connections.get(key)
                {
                    let authentication = Authentication { method: TOKEN_METHOD, last: String::new(), renewal: None };
                    connection.extras.authentication = Some(Box::new(authentication));
                }
                return self.admit(key, connect, Some(user));
            }
            Some(Proven::Token(login)) if login.stored.is_some() => {
                "the stored user is ignored, since a file has its name"
            }
            Some(Proven::Token(login))
                if login.issuer.as_ref().is_some_and(|issuer| issuer.settings.admits_any_name()) =>
            {
                "the token does not prove this user of the access control list; bind the user name in `claims`"
            }
            Some(Proven::Token(_)) => "the access control list does not name the user of the token",
            // The user was removed from the file meanwhile or never existed.
            Some(Proven::Password(user)) => self.wrong_credential(&user),
            None => connect.user_name.map_or("", |user| self.wrong_credential(user)),
        };
        self.connections.counters.authentications_failed += 1;
        // The client is not told whether the user name or the password is wrong.
        let reason = ReasonCode::BAD_USER_NAME_OR_PASSWORD;
        let logged = if why.is_empty() { reason.into() } else { reason.with_reason(why) };
        self.log(key.slot, Happened::Refused, (&connect).into(), logged, "");
        self.send_refusal(key.slot, connect.version, reason.into(), request::packet_bytes_max(&connect));
    }

    /// Continues with a CONNECT whose will a source has decided about.
    pub(crate) fn will_checked(&mut self, key: ConnectionKey) {
        let Some(packet) = self.take_connect(key) else { return };
        // The worker itself has encoded this packet.
        let Ok(Some((Packet::Connect(connect), _))) = decode(&packet, Version::V5, usize::MAX) else { return };
        let user = self.connections.get(key).and_then(|connection| connection.user.clone());
        self.admit(key, connect, user);
    }

    /// Which part of a failed login was wrong, for administrators only. Both cases take the same steps.
    fn wrong_credential(&self, user: &str) -> &'static str {
        match self.policy.passwords.as_ref().map(|passwords| passwords.contains(user)) {
            Some(true) => WRONG_PASSWORD,
            Some(false) => UNKNOWN_USER,
            None => "",
        }
    }

    /// Refuses a CONNECT whose SCRAM proof is wrong.
    fn refuse_proof(&mut self, key: ConnectionKey, user: &str) {
        let Some(packet) = self.take_connect(key) else { return };
        // The worker itself has encoded this packet.
        let Ok(Some((Packet::Connect(connect), _))) = decode(&packet, Version::V5, usize::MAX) else { return };
        let told = ScramError::Refused.explained();
        let logged = told.reason.with_reason(self.wrong_credential(user));
        self.log(key.slot, Happened::Refused, Who { user, ..(&connect).into() }, logged, "");
        self.send_refusal(key.slot, connect.version, told, request::packet_bytes_max(&connect));
    }

    /// Remembers the token with which a client has proven who it is.
    pub(super) fn keep_token(&mut self, key: ConnectionKey, login: Login) {
        let valid_for_ms = u64::try_from(login.valid_for.as_millis()).unwrap_or(u64::MAX);
        let ends_at_ms = self.connections.promises.clock().steady_ms().saturating_add(valid_for_ms);
        let Some(connection) = self.connections.get(key) else { return };
        connection.certified = true;
        connection.extras.verdict = None;
        connection.extras.token = Some(Box::new(Token { login, ends_at_ms }));
    }

    /// The tick at which a client's token has to be checked again; `u32::MAX` if there is none. Disconnects the client and returns
    /// `None` if the token has expired.
    pub(crate) fn check_token(&mut self, key: ConnectionKey) -> Option<u32> {
        let connection = self.connections.get(key)?;
        let Some(token) = connection.extras.token.as_ref().filter(|_| matches!(connection.state, State::Open(_)))
        else {
            return Some(u32::MAX);
        };
        let ends_at_ms = token.ends_at_ms;
        match ends_at_ms.saturating_sub(self.connections.promises.clock().steady_ms()) {
            0 => {
                let words = "the token of the client has expired: connect again with a new one";
                self.disconnect(key.slot, ReasonCode::MAXIMUM_CONNECT_TIME.with_reason(words));
                None
            }
            left_ms => Some(self.now() + ticks(left_ms.min(TOKEN_CHECK_INTERVAL_MS))),
        }
    }

    /// Handles an AUTH packet.
    pub(crate) fn handle_auth(&mut self, key: ConnectionKey, auth: Auth<'_>) {
        let method = auth.properties.text(PropertyId::AuthenticationMethod);
        let data = auth.properties.binary(PropertyId::AuthenticationData).unwrap_or_default();
        let Some(connection) = self.connections.get(key) else { return };
        match &mut connection.state {
            State::Authenticating(proof) => {
                let ProofStep::Scram(exchange) = &mut proof.step else { return self.lost(key.slot) };
                let exchange = exchange.take();
                // [MQTT-4.12.0-3], [MQTT-4.12.0-5]
                if auth.reason != ReasonCode::CONTINUE_AUTHENTICATION || method != Some(SCRAM_METHOD) {
                    let why = ReasonCode::PROTOCOL_ERROR.with_reason(NOT_OF_THE_EXCHANGE);
                    return self.refuse_unproven(key, why);
                }
                self.prove(key, exchange, data);
            }
            State::Open(_) => match connection.extras.if_any().and_then(|extras| extras.authentication.as_mut()) {
                // [MQTT-4.12.1-1]
                Some(authentication) if method == Some(authentication.method) => match authentication.renewal.take() {
                    _ if authentication.method == TOKEN_METHOD => self.renew_token(key, auth.reason, data),
                    Some(Renewal::Scram(exchange)) => self.prove_again(key, auth.reason, Some(exchange), data),
                    _ => self.prove_again(key, auth.reason, None, data),
                },
                _ => {
                    let words = "AUTH without the authentication method of CONNECT";
                    self.break_off(key.slot, ReasonCode::PROTOCOL_ERROR.with_reason(words));
                }
            },
            // [MQTT-3.1.0-1]
            _ => self.lost(key.slot),
        }
    }

    /// Takes the next step of the exchange that CONNECT has started.
    fn prove(&mut self, key: ConnectionKey, begun: Option<Box<Exchange>>, data: &[u8]) {
        let address = self.address_of(key);
        let Some(connection) = self.connections.get(key) else { return };
        let State::Authenticating(proof) = &mut connection.state else { return };
        let Some(begun) = begun else {
            let begun = match exchange(&self.policy, data) {
                Ok(begun) => begun,
                Err(error) => return self.refuse_unproven(key, error.explained()),
            };
            let challenge = begun.challenge().to_owned();
            proof.step = ProofStep::Scram(Some(Box::new(begun)));
            return self.send_auth(key.slot, SCRAM_METHOD, ReasonCode::CONTINUE_AUTHENTICATION, Some(&challenge));
        };
        // The delay comes before the verdict, since any number of exchanges can begin before the first one fails.
        match self.auth.turn_of_proof(&begun, address, proof.connect.len() + data.len(), Instant::now()) {
            Err(why) => self.refuse_unproven(key, why),
            Ok(None) => self.judge(key, *begun, data),
            Ok(Some(answer)) => {
                proof.step = ProofStep::ScramDelay { exchange: begun, last: data.to_vec(), answer };
                connection.pauses.set(Pause::Authentication);
                connection.wake();
            }
        }
    }

    /// Ends the exchange that CONNECT has started, with the client's last message.
    fn judge(&mut self, key: ConnectionKey, exchange: Exchange, data: &[u8]) {
        let last = match self.auth.finish(&exchange, data) {
            Ok(last) => last,
            Err(error) => {
                self.note_failure(key, &exchange.user);
                return match error {
                    ScramError::Refused => self.refuse_proof(key, &exchange.user),
                    ScramError::Malformed => self.refuse_unproven(key, error.explained()),
                };
            }
        };
        let Some(connection) = self.connections.get(key) else { return };
        connection.extras.authentication = Some(Box::new(Authentication { method: SCRAM_METHOD, last, renewal: None }));
        self.resume_connect(key, Some(Proven::Password(exchange.user.into())));
    }

    fn address_of(&mut self, key: ConnectionKey) -> Option<IpAddr> {
        self.connections.get(key).and_then(|connection| connection.peer).map(|peer| peer.ip())
    }

    /// Re-authentication (section 4.12.1); the session continues meanwhile.
    fn prove_again(&mut self, key: ConnectionKey, reason: ReasonCode, again: Option<Box<Exchange>>, data: &[u8]) {
        let user = self.connections.get(key).and_then(|connection| connection.user.clone());
        match (reason, again) {
            // The client is known already, so one wrong answer ends the exchange.
            (ReasonCode::RE_AUTHENTICATE, None) => match exchange(&self.policy, data) {
                Err(error) => self.disconnect(key.slot, error.explained()),
                // Before any proof, or the answer would tell whether a guess of another user's password is right.
                Ok(exchange) if user.as_deref() != Some(&*exchange.user) => {
                    self.disconnect(key.slot, ReasonCode::NOT_AUTHORIZED.with_reason(OTHER_USER));
                }
                Ok(exchange) => {
                    let challenge = exchange.challenge().to_owned();
                    if let Some(connection) = self.connections.get(key)
                        && let Some(authentication) = &mut connection.extras.authentication
                    {
                        authentication.renewal = Some(Renewal::Scram(Box::new(exchange)));
                    }
                    self.send_auth(key.slot, SCRAM_METHOD, ReasonCode::CONTINUE_AUTHENTICATION, Some(&challenge));
                }
            },
            (ReasonCode::CONTINUE_AUTHENTICATION, Some(exchange)) => match self.auth.finish(&exchange, data) {
                Ok(last) => self.send_auth(key.slot, SCRAM_METHOD, ReasonCode::SUCCESS, Some(&last)),
                Err(error) => {
                    self.note_failure(key, &exchange.user);
                    self.disconnect(key.slot, error.explained());
                }
            },
            _ => self.break_off(key.slot, ReasonCode::PROTOCOL_ERROR.with_reason(NOT_OF_THE_EXCHANGE)),
        }
    }

    /// Re-authentication with a new token. Nothing is read from the client until it was checked.
    fn renew_token(&mut self, key: ConnectionKey, reason: ReasonCode, token: &[u8]) {
        if reason != ReasonCode::RE_AUTHENTICATE {
            return self.break_off(key.slot, ReasonCode::PROTOCOL_ERROR.with_reason(NOT_OF_THE_EXCHANGE));
        }
        let Some(connection) = self.connections.get(key) else { return };
        let Some(params) = connection.session().map(|session| &session.params) else { return };
        let known = connection.extras.topic_checks.as_ref().map(|checks| checks.rights.subject().clone());
        let subject = known.unwrap_or_else(|| {
            connection.subject(connection.user.as_deref(), &params.client_id, params.version).into()
        });
        match self.auth.check_token(&self.policy, token, subject, 0) {
            AuthResult::Pending { answer, .. } => {
                let Some(connection) = self.connections.get(key) else { return };
                if let Some(authentication) = &mut connection.extras.authentication {
                    authentication.renewal = Some(Renewal::Token(answer));
                }
                connection.pauses.set(Pause::Authentication);
                connection.wake();
            }
            AuthResult::Refused(why) => self.disconnect(key.slot, why),
            _ => self.disconnect(key.slot, ReasonCode::UNSPECIFIED_ERROR.into()),
        }
    }

    /// The token of a re-authentication was checked.
    pub(crate) fn token_checked(&mut self, key: ConnectionKey, verdict: Verdict) {
        let Some(connection) = self.connections.get(key) else { return };
        if let Some(authentication) = &mut connection.extras.authentication {
            authentication.renewal = None;
        }
        connection.pauses.lift(Pause::Authentication);
        let user = connection.user.clone();
        let words = match verdict {
            Verdict::Login(login) if user.as_deref() != Some(&*login.user) => OTHER_USER,
            Verdict::Login(login) if self.policy.accepts(&login) => {
                self.keep_token(key, *login);
                self.connections.get(key).into_iter().for_each(|connection| identify(&self.policy, connection));
                self.connections.check_at(key, self.now() + 1);
                if self.connections.get(key).is_none_or(|connection| keeps_subscriptions(&self.policy, connection)) {
                    self.store_read_rules(key);
                    return self.send_auth(key.slot, TOKEN_METHOD, ReasonCode::SUCCESS, None);
                }
                LOST_SUBSCRIPTION
            }
            Verdict::Outage(_) | Verdict::Busy => {
                let why = ReasonCode::SERVER_BUSY.with_reason("the token could not be checked; connect again");
                return self.disconnect(key.slot, why);
            }
            _ => {
                self.connections.counters.authentications_failed += 1;
                "the token is not valid"
            }
        };
        self.disconnect(key.slot, ReasonCode::NOT_AUTHORIZED.with_reason(words));
    }

    fn note_failure(&mut self, key: ConnectionKey, user: &str) {
        self.connections.counters.authentications_failed += 1;
        let peer = self.address_of(key);
        self.auth.checker().note_failure(peer, user, Instant::now());
    }

    fn send_auth(&mut self, slot: u32, method: &str, reason: ReasonCode, data: Option<&str>) {
        let mut properties = PropertiesBuilder::new().text(PropertyId::AuthenticationMethod, method);
        if let Some(data) = data {
            properties = properties.binary(PropertyId::AuthenticationData, data.as_bytes());
        }
        if let Some(output) = self.connections.output(slot) {
            Packet::Auth(Auth { reason, properties: properties.properties() }).encode(Version::V5, output);
        }
        self.connections.mark_dirty(slot);
    }
}
