//! Asks an HTTP server about logins: one request for each, whose answer also has the client's rights, so that no message ever waits
//! for a request.
//!
//! Answers are remembered for a while, under a keyed hash of what was asked. Deliberately absent: which logins need an answer (`auth`).

mod emqx;
mod reply;

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result};
use arc_swap::ArcSwap;
use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::Full;
use hyper::Request;
use mqtt_http::HttpClient;
use mqtt_model::flow::{Amount, FairShare};
use mqtt_runtime::limits::VALUE_FILE_BYTES_MAX;
use mqtt_runtime::log_rate::LogRate;
use mqtt_runtime::mutex::lock;
use mqtt_runtime::pem;
use mqtt_runtime::settings_file;
use serde_json::json;
use tokio::runtime::Handle;
use tokio::time::Instant;

use self::reply::Reply;
use crate::checking::{Tag, client_network, keyed_tag, random_key};
use crate::limits::{LOGIN_ANSWER_BYTES_MAX, LOGIN_ANSWERS_BYTES_MAX, LOGIN_QUESTIONS_MAX};
use crate::{Answer, AskLogin, Login, LoginServer, LoginServerSettings, Question, Verdict};

/// Makes it possible to ask the server. Within a runtime, on which the requests run; without one, no login is accepted.
///
/// # Errors
/// If a certificate or the token cannot be read.
pub fn connect(settings: LoginServerSettings) -> Result<Arc<LoginServer>> {
    let key = random_key().context("the system has no random numbers")?;
    let shared = Shared {
        client: ArcSwap::from_pointee(HttpClient::new(settings.ca_file.as_deref().map(pem::authorities).transpose()?)?),
        key,
        known: Mutex::default(),
        requests: Mutex::default(),
        is_failing: AtomicBool::new(false),
        log_rate: Mutex::default(),
        settings: settings.clone(),
    };
    shared.token()?;
    let asker = Asker { runtime: Handle::try_current().ok(), shared: Arc::new(shared) };
    Ok(Arc::new(LoginServer { settings, asker: Box::new(asker) }))
}

struct Asker {
    runtime: Option<Handle>,
    shared: Arc<Shared>,
}

impl AskLogin for Asker {
    fn ask(&self, question: Question, answer: Answer) {
        let Some(runtime) = &self.runtime else { return answer(Verdict::Unavailable) };
        let shared = self.shared.clone();
        runtime.spawn(async move { answer(shared.decide(&question).await) });
    }

    fn reload(&self) -> Result<()> {
        if let Some(ca_file) = &self.shared.settings.ca_file {
            self.shared.client.store(Arc::new(HttpClient::new(Some(pem::authorities(ca_file)?))?));
        }
        Ok(())
    }
}

struct Shared {
    settings: LoginServerSettings,
    client: ArcSwap<HttpClient>,
    key: hmac::Key,
    known: Mutex<Known>,
    requests: Mutex<Requests>,
    /// The last request has met an outage.
    is_failing: AtomicBool,
    log_rate: Mutex<LogRate>,
}

/// The requests in flight, by the address of their client.
#[derive(Default)]
struct Requests(FairShare<Option<IpAddr>>);

impl Requests {
    /// Counts a request; false if its address has its share.
    fn begin(&mut self, address: Option<IpAddr>) -> bool {
        let has_room = self.0.has_room(&address, Amount::item(0), Amount { items: LOGIN_QUESTIONS_MAX, bytes: 0 });
        if has_room {
            self.0.add(address, Amount::item(0));
        }
        has_room
    }

    fn end(&mut self, address: Option<IpAddr>) {
        self.0.subtract(&address, Amount::item(0));
    }
}

impl Shared {
    async fn decide(&self, question: &Question) -> Verdict {
        // EMQX has no field for such a password, and a server might not check a request that has none.
        if self.settings.is_for_emqx && std::str::from_utf8(&question.password).is_err() {
            return Verdict::Wrong("the password is not UTF-8, which auth.http.format: emqx cannot send");
        }
        let tag = self.tag(question);
        if let Some(login) = lock(&self.known).get(&tag, self.settings.remembered) {
            return Verdict::Login(Box::new(login));
        }
        let network = question.address.map(client_network);
        let reply = if lock(&self.requests).begin(network) {
            let reply = self.ask(question).await;
            lock(&self.requests).end(network);
            self.is_failing.store(matches!(reply, Reply::Outage(_)), Ordering::Relaxed);
            reply
        } else {
            Reply::Outage(anyhow::anyhow!("too many requests wait for an answer, of all clients or of this address"))
        };
        match reply {
            Reply::Accepted { login, bytes } => {
                lock(&self.known).put(tag, login.clone(), bytes);
                Verdict::Login(Box::new(login))
            }
            Reply::Refused(why) => {
                lock(&self.known).forget(&tag);
                Verdict::Wrong(why)
            }
            // It may have been meant as a refusal, so a later outage must not admit the client either.
            Reply::Invalid(error) => {
                self.warn(&error);
                lock(&self.known).forget(&tag);
                Verdict::Unavailable
            }
            Reply::Outage(error) => {
                self.warn(&error);
                // A client can use up its share itself, so that alone is no failure of the server.
                let allows_known = self.settings.allows_known && self.is_failing.load(Ordering::Relaxed);
                let known = lock(&self.known).get(&tag, self.settings.known_age_max).filter(|_| allows_known);
                known.map_or(Verdict::Unavailable, |login| Verdict::Login(Box::new(login)))
            }
        }
    }

    fn warn(&self, error: &anyhow::Error) {
        if let Some(left_out) = lock(&self.log_rate).admit(Instant::now()) {
            let (url, error) = (&self.settings.url, format!("{error:#}"));
            tracing::warn!(url, error, left_out, "the login server has failed to accept or refuse a login");
        }
    }

    async fn ask(&self, question: &Question) -> Reply {
        let request = match self.request(question) {
            Ok(request) => request,
            Err(error) => return Reply::Invalid(error),
        };
        match self.client.load_full().exchange(request, LOGIN_ANSWER_BYTES_MAX, self.settings.patience).await {
            Ok((status, body)) if self.settings.is_for_emqx => {
                emqx::read(status, body, &question.user, &self.settings.ignored_rule_fields, wall_time())
            }
            Ok((status, body)) => Reply::read(status, body, &question.user),
            Err(error) => Reply::Outage(error),
        }
    }

    fn request(&self, question: &Question) -> Result<Request<Full<Bytes>>> {
        let address = question.address.map(|address| address.to_canonical().to_string());
        let mut body = match self.settings.is_for_emqx {
            true => json!({ "username": question.user, "clientid": question.client_id, "peerhost": address }),
            false => json!({ "user": question.user, "client_id": question.client_id, "address": address }),
        };
        // Passwords may be any bytes.
        match std::str::from_utf8(&question.password) {
            Ok(password) => body["password"] = json!(password),
            Err(_) => body["password_base64"] = json!(STANDARD.encode(&question.password)),
        }
        let mut request = Request::post(&self.settings.url).header("content-type", "application/json");
        if let Some(token) = self.token()? {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        Ok(request.body(Full::new(Bytes::from(body.to_string())))?)
    }

    /// The token for the server, which may have changed.
    fn token(&self) -> Result<Option<String>> {
        let read = |path| {
            settings_file::read_to_string(path, VALUE_FILE_BYTES_MAX)
                .with_context(|| format!("auth.http.token_file: {path:?}"))
        };
        Ok(self.settings.token_file.as_deref().map(read).transpose()?.map(|token| token.trim().to_owned()))
    }

    /// Covers everything that the server is told, since its answer may depend on any of it.
    fn tag(&self, question: &Question) -> Tag {
        let Question { user, client_id, address, password } = question;
        let address = address.map(|address| address.to_canonical().to_string()).unwrap_or_default();
        keyed_tag(&self.key, &[user.as_bytes(), client_id.as_bytes(), address.as_bytes(), password])
    }
}

#[expect(clippy::disallowed_methods, reason = "`expire_at` is wall time, and simulations have no login server")]
fn wall_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// The clients that the server has accepted. Beyond the limit, the oldest are forgotten.
#[derive(Default)]
struct Known {
    answers: BTreeMap<Tag, Remembered>,
    order: VecDeque<(Tag, u64)>,
    bytes: usize,
    numbered: u64,
}

struct Remembered {
    number: u64,
    login: Login,
    since: Instant,
    bytes: usize,
}

/// The memory of an answer beside its rules.
const ENTRY_BYTES: usize = 256;

impl Known {
    /// The login, if it is not older than this. What the server has limited is over when it is.
    fn get(&self, tag: &Tag, age_max: Duration) -> Option<Login> {
        let known = self.answers.get(tag)?;
        let age = known.since.elapsed();
        let valid_for = known.login.valid_for.checked_sub(age).filter(|left| !left.is_zero())?;
        (age < age_max).then(|| Login { valid_for, ..known.login.clone() })
    }

    fn put(&mut self, tag: Tag, login: Login, bytes: usize) {
        self.forget(&tag);
        self.numbered += 1;
        let bytes = bytes + ENTRY_BYTES;
        self.bytes += bytes;
        self.answers.insert(tag, Remembered { number: self.numbered, login, since: Instant::now(), bytes });
        self.order.push_back((tag, self.numbered));
        // An answer that was replaced or forgotten leaves its place in the order.
        let is_current = |answers: &BTreeMap<Tag, Remembered>, (tag, number): &(Tag, u64)| {
            answers.get(tag).is_some_and(|known| known.number == *number)
        };
        if self.order.len() > 2 * self.answers.len() + 16 {
            self.order.retain(|place| is_current(&self.answers, place));
        }
        while self.bytes > LOGIN_ANSWERS_BYTES_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            if is_current(&self.answers, &oldest) {
                self.forget(&oldest.0);
            }
        }
    }

    fn forget(&mut self, tag: &Tag) {
        if let Some(forgotten) = self.answers.remove(tag) {
            self.bytes -= forgotten.bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn answers_are_remembered_for_a_while_and_within_a_limit() {
        let login = |user: &str, seconds: u64| Login {
            user: user.into(),
            valid_for: Duration::from_secs(seconds),
            granted: None,
            issuer: None,
        };
        let mut known = Known::default();
        let minute = Duration::from_secs(60);
        known.put([1; 32], login("ann", 100), 10);
        assert_eq!(known.get(&[1; 32], minute).unwrap().valid_for, Duration::from_secs(100));
        tokio::time::advance(Duration::from_secs(70)).await;
        assert!(known.get(&[1; 32], minute).is_none());
        assert_eq!(known.get(&[1; 32], Duration::MAX).unwrap().valid_for, Duration::from_secs(30));
        tokio::time::advance(Duration::from_secs(40)).await;
        assert!(known.get(&[1; 32], Duration::MAX).is_none(), "the server has limited it");

        // The same client again and again takes one place.
        (0..1000).for_each(|_| known.put([2; 32], login("bob", 100), 10));
        assert!(
            known.order.len() < 30 && known.bytes <= 2 * (ENTRY_BYTES + 10),
            "{} {}",
            known.order.len(),
            known.bytes
        );
        for number in 0..10_u8 {
            known.put([number; 32], login("cat", 100), LOGIN_ANSWERS_BYTES_MAX / 4);
        }
        assert!(known.bytes <= LOGIN_ANSWERS_BYTES_MAX && known.get(&[9; 32], Duration::MAX).is_some());
        assert!(known.get(&[0; 32], Duration::MAX).is_none());
        (0..=255).for_each(|number| known.forget(&[number; 32]));
        assert_eq!(known.bytes, 0);
    }

    #[test]
    fn k13_an_address_leaves_requests_to_others() {
        let (mut requests, address) = (Requests::default(), |last: u8| Some(IpAddr::from([192, 0, 2, last])));
        let begun = [1, 2, 3].map(|last| (0..).take_while(|_| requests.begin(address(last))).count());
        assert_eq!(begun, [2, 4, 8].map(|part| LOGIN_QUESTIONS_MAX / part));
        requests.end(address(3));
        assert!(requests.begin(address(3)));
    }
}
