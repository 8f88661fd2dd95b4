//! Finds the user of a CONNECT, and authenticates a connected client again. `mqtt_auth` makes the decisions.

use std::net::IpAddr;
use std::sync::Arc;

use mqtt_auth::sources::Subject;
use mqtt_auth::{
    AuthResult, Claim, Exchange, Login, LoginFailure, Policy, SCRAM_METHOD, ScramError, TOKEN_METHOD, Verdict, busy,
    exchange,
};
use mqtt_model::protocol::{Auth, Connect, Packet, PropertiesBuilder, PropertyId, ReasonCode, Version};
use tokio::time::Instant;

use crate::client_log::Happened;
use crate::connection::{Authentication, ConnectionKey, Pause, ProofStep, Renewal, State};
use crate::session::request;
use crate::worker::access::LOST_SUBSCRIPTION;
use crate::worker::observe::events::Who;
use crate::worker::{Core, Ending, ticks};

/// A login is checked at least this often, because the timer stands still while the machine is suspended.
const LOGIN_CHECK_INTERVAL_MS: u64 = 60_000;
const CERTIFICATE_EXPIRED: &str = "the client's certificate has expired: connect again with a new one";
const OTHER_USER: &str = "a client cannot change its user name or its issuer when it authenticates again";
const NOT_OF_THE_EXCHANGE: &str = "AUTH that does not belong to the current exchange";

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
            certified: connection.access.user(),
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
            AuthResult::Accepted(login) => return self.log_in(key, connect, |policy| policy.confirm(login)),
            AuthResult::Pending { user, answer } => ProofStep::Password { user, answer },
            AuthResult::Method => ProofStep::Scram(None),
            AuthResult::Challenge(exchange) => ProofStep::Scram(Some(exchange)),
        };
        self.keep_connect(key, connect, step);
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
            connection.access.describe(subject.clone());
        }
        Some(subject)
    }

    /// Continues with a CONNECT whose credentials were checked. Every way in ends here, with what `conclude` makes of the newest policy.
    pub(super) fn log_in(
        &mut self,
        key: ConnectionKey,
        connect: Connect<'_>,
        conclude: impl FnOnce(&Policy) -> Result<Login, LoginFailure>,
    ) {
        self.follow_policy();
        let now_ms = self.connections.promises.clock().steady_ms();
        let Some(connection) = self.connections.get(key) else { return };
        // The client is not told whether the user name or the password is wrong.
        let has_certificate = connection.access.user().is_some();
        let told = if has_certificate { ReasonCode::NOT_AUTHORIZED } else { ReasonCode::BAD_USER_NAME_OR_PASSWORD };
        match conclude(&self.policy) {
            Ok(login) => {
                let method = connect.properties.text(PropertyId::AuthenticationMethod);
                if login.issuer().is_some() && method == Some(TOKEN_METHOD) {
                    let authentication = Authentication { method: TOKEN_METHOD, last: String::new(), renewal: None };
                    connection.extras.authentication = Some(Box::new(authentication));
                }
                connection.access.log_in(login, now_ms);
                self.admit(key, connect);
            }
            Err(LoginFailure::Refused(why)) => {
                self.connections.counters.authentications_failed += 1;
                let separator = if why.is_empty() { "" } else { ": " };
                self.refuse_connect_as(key, &connect, told.into(), &format_args!("{}{separator}{why}", told.words()));
            }
            Err(LoginFailure::Outage(source)) => self.refuse_for_outage(key, &connect, &source),
            Err(LoginFailure::Busy) => self.refuse_connect(key, &connect, busy()),
        }
    }

    /// Gives a client another login of its user.
    pub(crate) fn renew_login(&mut self, key: ConnectionKey, login: Login) {
        let now_ms = self.connections.promises.clock().steady_ms();
        if let Some(connection) = self.connections.get(key) {
            connection.access.log_in(login, now_ms);
            connection.access.identify(&self.policy);
            // It may end earlier.
            self.connections.check_at(key, self.now() + 1);
        }
    }

    /// The tick at which a client's login has to be checked again; `u32::MAX` if it has no end. Dismisses the client and returns
    /// `None` if the login has expired.
    pub(crate) fn check_login(&mut self, key: ConnectionKey) -> Option<u32> {
        let Some((left_ms, words)) = self.time_of_login(key) else { return Some(u32::MAX) };
        if left_ms == 0 {
            self.dismiss(key, ReasonCode::MAXIMUM_CONNECT_TIME.with_reason(words), Ending::WithWill);
            return None;
        }
        Some(self.now() + ticks(left_ms.min(LOGIN_CHECK_INTERVAL_MS)))
    }

    /// The milliseconds until the login or the certificate of a connected client expires, and what it is told then.
    pub(super) fn time_of_login(&self, key: ConnectionKey) -> Option<(u64, &'static str)> {
        let connection = self.connections.at(key.slot).filter(|connection| connection.session().is_some())?;
        let (access, clock) = (&connection.access, self.connections.promises.clock());
        let of_login =
            access.ends_at_ms().map(|end_ms| (end_ms.saturating_sub(clock.steady_ms()), access.login().why_expired()));
        let of_certificate = connection
            .stream
            .certificate_proof()
            .map(|proof| (proof.expires_at.saturating_mul(1000).saturating_sub(clock.wall_ms()), CERTIFICATE_EXPIRED));
        of_login.into_iter().chain(of_certificate).min()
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
            Ok(None) => self.resume_connect(key, |core, connect| core.judge(key, connect, *begun, data)),
            Ok(Some(answer)) => {
                proof.step = ProofStep::ScramDelay { exchange: begun, last: data.to_vec(), answer };
                connection.pauses.set(Pause::Authentication);
                connection.wake();
            }
        }
    }

    /// Ends the exchange that CONNECT has started, with the client's last message.
    pub(super) fn judge(&mut self, key: ConnectionKey, connect: Connect<'_>, exchange: Exchange, data: &[u8]) {
        match self.auth.finish(&exchange, data) {
            Ok((last, login)) => {
                let Some(connection) = self.connections.get(key) else { return };
                let authentication = Authentication { method: SCRAM_METHOD, last, renewal: None };
                connection.extras.authentication = Some(Box::new(authentication));
                self.log_in(key, connect, |policy| policy.confirm(login));
            }
            Err(error) => {
                self.note_failure(key, &exchange.user);
                let (told, user) = (error.explained(), &*exchange.user);
                let logged = match error {
                    ScramError::Refused => told.reason.with_reason(self.policy.wrong_credential(user)),
                    ScramError::Malformed => told,
                };
                self.log(key.slot, Happened::Refused, Who { user, ..(&connect).into() }, logged, "");
                self.send_refusal(key.slot, connect.version, told, request::packet_bytes_max(&connect));
            }
        }
    }

    fn address_of(&mut self, key: ConnectionKey) -> Option<IpAddr> {
        self.connections.get(key).and_then(|connection| connection.peer).map(|peer| peer.ip())
    }

    /// Re-authentication (section 4.12.1); the session continues meanwhile.
    fn prove_again(&mut self, key: ConnectionKey, reason: ReasonCode, again: Option<Box<Exchange>>, data: &[u8]) {
        let user = self.connections.get(key).and_then(|connection| connection.access.user().cloned());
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
                Ok((last, login)) => match self.policy.confirm(login) {
                    // From now on the client depends on this password, and no longer on that of its CONNECT.
                    Ok(login) => {
                        self.renew_login(key, login);
                        self.send_auth(key.slot, SCRAM_METHOD, ReasonCode::SUCCESS, Some(&last));
                    }
                    Err(_) => self.disconnect(key.slot, ScramError::Refused.explained()),
                },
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
        let known = connection.access.rights().map(|rights| rights.subject().clone());
        let subject = known.unwrap_or_else(|| {
            connection.subject(connection.access.user_name(), &params.client_id, params.version).into()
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
        let old = connection.access.login().into_owned();
        let words = match self.policy.conclude(&old.user, verdict) {
            Ok(login) if !self.policy.may_renew(&old, &login) => OTHER_USER,
            Ok(login) => {
                self.renew_login(key, login);
                if self.review_rights(key) {
                    return self.send_auth(key.slot, TOKEN_METHOD, ReasonCode::SUCCESS, None);
                }
                LOST_SUBSCRIPTION
            }
            Err(LoginFailure::Outage(_) | LoginFailure::Busy) => {
                let why = ReasonCode::SERVER_BUSY.with_reason("the token could not be checked; connect again");
                return self.disconnect(key.slot, why);
            }
            Err(LoginFailure::Refused(_)) => {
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

    pub(super) fn send_auth(&mut self, slot: u32, method: &str, reason: ReasonCode, data: Option<&str>) {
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
