//! An HTTP server as a source, with requests and answers in the shapes that it was written for.

pub(super) mod answer;
mod request;
mod settings;

use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use arc_swap::ArcSwapOption;
use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use http_body_util::Full;
use hyper::{Request, StatusCode};
use mqtt_http::HttpClient;
use mqtt_runtime::pem;
use mqtt_settings::sources::Field;
pub use mqtt_settings::sources::file::{Encoding, Format, HttpSettings, Method, RequestSettings};
use rustls::RootCertStore;
use rustls::sign::SingleCertAndKey;

use self::request::{Rendered, Secrets};
pub use self::settings::validate;
use super::credential::Logins;
use super::gate::{Answer, Answered, Failure};
use super::{
    Attempt, Check, Gate, LoginReply, Options, Placeholder, Role, Source, Subject, Unavailable, Values, read_secret,
};
use crate::limits::SOURCE_ANSWER_BYTES_MAX;
use crate::{Action, Ruling};

const UNSENDABLE: &str = "a value of the client cannot be sent in the address or in a header of the request";

/// Stands for any level in the example of a filter. No client can guess it, and so take it as its id.
static ANY_LEVEL: LazyLock<String> = LazyLock::new(|| format!("any-{:x}", RandomState::new().hash_one(())));
/// The levels that stand for `#` there: more than a rule with `+` plausibly has.
const EXAMPLE_LEVELS: usize = 8;

pub(super) struct Http {
    settings: HttpSettings,
    options: Options,
    loaded: ArcSwapOption<Loaded>,
    logins: Logins<(Arc<Subject>, String), Arc<Secrets>>,
    /// The last request about a topic that the server has answered with a success, and the secrets in it.
    answered: ArcSwapOption<(Request<Full<Bytes>>, Arc<Secrets>)>,
}

/// What depends on files.
struct Loaded {
    client: HttpClient,
    secrets: Arc<Secrets>,
}

impl Source for Http {
    fn role(&self) -> Role {
        let HttpSettings { login, superuser, topics, .. } = &self.settings;
        Role { logins: login.is_some(), topics: topics.is_some() || superuser.is_some(), is_remote: true }
    }

    fn log_in<'a>(&'a self, attempt: &'a Attempt, gate: &'a Gate) -> LocalBoxFuture<'a, LoginReply> {
        Box::pin(async move {
            let (Some(request), Some(loaded)) = (&self.settings.login, self.loaded.load_full()) else {
                return LoginReply::Unavailable;
            };
            let Some(values) = attempt.values() else { return LoginReply::Unknown("the password is not UTF-8") };
            // mosquitto-go-auth refuses such a client itself, so its servers need not.
            let lacks = |wanted| {
                self.settings.sends(request, &wanted) && values.get(&wanted).is_none_or(|text| text.is_empty())
            };
            if !matches!(self.settings.format, Format::Emqx | Format::Native)
                && (lacks(Placeholder::Username) || lacks(Placeholder::Password))
            {
                return LoginReply::Unknown("the client has no user name, or no password");
            }
            let Some(rendered) = Rendered::new(&self.settings, request, &loaded.secrets, values) else {
                return LoginReply::Denied(UNSENDABLE);
            };
            let send = async || {
                let (status, body) = self.send(&loaded, &rendered).await?;
                let user = attempt.subject.username();
                if status == StatusCode::UNAUTHORIZED {
                    let again = async |login: &_, secrets: &_| self.log_in_again(&loaded, login, secrets).await;
                    let checked = self.logins.check_refusal(user, &attempt.password, &loaded.secrets, again);
                    checked.await.map_err(Failure::Invalid)?;
                }
                let mut reply = answer::of_login(
                    self.settings.format,
                    status,
                    body,
                    &attempt.subject,
                    &self.options.ignored_rule_fields,
                )?;
                if matches!(reply, LoginReply::Accepted(_)) && !loaded.secrets.is_empty() {
                    let login = (attempt.subject.clone(), values.password.unwrap_or_default().to_owned());
                    self.logins.note_acceptance(user, &attempt.password, login, loaded.secrets.clone());
                }
                if let LoginReply::Accepted(login) = &mut reply
                    && login.keeps_username
                {
                    login.is_name_proven =
                        attempt.subject.username().is_empty() || self.settings.sends(request, &Placeholder::Username);
                    if self.settings.has_token_in_username() && *login.user == *attempt.subject.username() {
                        login.user = attempt.subject.nameless_user();
                    }
                }
                Ok(reply)
            };
            let answered = attempt.ask(gate, &rendered.question("login"), send).await;
            answered.map_or(LoginReply::Unavailable, Answered::into_reply)
        })
    }

    fn authorize<'a>(&'a self, check: Check<'a>, gate: &'a Gate) -> LocalBoxFuture<'a, Result<Ruling, Unavailable>> {
        let (request, of_client) = (self.settings.superuser.as_ref(), Values::of(check.caller.subject));
        Box::pin(Ruling::of_server(self.ask("superuser", request, of_client, check, gate), self.ask_topic(check, gate)))
    }

    fn probe(&self) -> LocalBoxFuture<'_, Result<()>> {
        Box::pin(async {
            let loaded = self.loaded.load_full().context("its files cannot be read")?;
            let mut origins: Vec<String> = self.settings.requests().map(|(_, request, _)| request.origin()).collect();
            origins.dedup();
            for origin in origins {
                loaded.client.probe(&origin.parse()?, self.options.timeout).await.context(origin)?;
            }
            let again = async |login: &_, secrets: &_| self.log_in_again(&loaded, login, secrets).await;
            self.logins.check(&loaded.secrets, again).await
        })
    }

    fn refuses_all(&self) -> bool {
        self.settings.secret_files().next().is_some() && self.logins.are_all_refused()
    }

    fn reload(&self) -> Result<()> {
        let HttpSettings { ca_file, cert_file, key_file, .. } = &self.settings;
        let has_tls = self.settings.requests().any(|(_, request, _)| request.origin().starts_with("https:"));
        let authorities = ca_file.as_deref().map(pem::authorities).transpose().context("ca_file")?;
        let mut tls = mqtt_http::tls::trusting(if has_tls { authorities } else { Some(RootCertStore::empty()) })?;
        if let (Some(cert_file), Some(key_file)) = (cert_file, key_file) {
            tls.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(pem::certified_key(cert_file, key_file)?));
        }
        let secrets = self.settings.secret_files().map(|path| Ok((path.clone(), read_secret(path)?)));
        let secrets = secrets.collect::<Result<Secrets>>()?;
        for path in self.settings.header_files.values() {
            let is_valid = secrets.get(path).is_some_and(|value| !value.contains(char::is_control));
            anyhow::ensure!(is_valid, "{}: has a line break or a control character; write one line", path.display());
        }
        let client = mqtt_http::pooled_client(&tls, self.options.requests_max)?;
        self.loaded.store(Some(Arc::new(Loaded { client, secrets: Arc::new(secrets) })));
        Ok(())
    }
}

impl Http {
    pub(super) fn new(settings: HttpSettings, options: Options) -> Http {
        Http {
            settings,
            options,
            loaded: ArcSwapOption::empty(),
            logins: Logins::new(),
            answered: ArcSwapOption::empty(),
        }
    }

    async fn log_in_again(
        &self,
        loaded: &Loaded,
        (subject, password): &(Arc<Subject>, String),
        secrets: &Arc<Secrets>,
    ) -> Result<StatusCode> {
        let values = Values { password: Some(password), ..Values::of(subject) };
        let rendered =
            self.settings.login.as_ref().and_then(|login| Rendered::new(&self.settings, login, secrets, values));
        self.status_of(loaded, rendered.context(UNSENDABLE)?.request()).await
    }

    /// A client that is asked about has logged in, so 401 denies its topic only if the server still answers an earlier request.
    async fn check_denial(&self, loaded: &Loaded) -> Result<(), Failure> {
        if let Some(answered) = self.answered.load_full().filter(|answered| answered.1 == loaded.secrets)
            && self.status_of(loaded, answered.0.clone()).await.map_err(Failure::Invalid)? != StatusCode::UNAUTHORIZED
        {
            return Ok(());
        }
        Err(Failure::Invalid(anyhow!(
            "it answers only 401 about topics; correct the broker's credential, or set http.error_pages_deny if the server denies \
             like that"
        )))
    }

    async fn status_of(&self, loaded: &Loaded, request: Request<Full<Bytes>>) -> Result<StatusCode> {
        Ok(loaded.client.exchange(request, SOURCE_ANSWER_BYTES_MAX, self.options.timeout).await?.0)
    }

    /// mosquitto-go-auth asks about each delivery, so its servers may allow a filter and deny its topics. They also take `#` for one level,
    /// which `+` matches. So the second question is about an example of the filter's topics.
    async fn ask_topic(&self, check: Check<'_>, gate: &Gate) -> Result<Ruling, Unavailable> {
        let HttpSettings { topics, check_read, format, .. } = &self.settings;
        let is_go_auth = *check_read || matches!(format, Format::GoAuthJson | Format::GoAuthText);
        let values = if is_go_auth { check.values_with_group() } else { check.values() };
        let ruling = self.ask("topics", topics.as_ref(), values, check, gate).await?;
        let names_group = ruling.names_group || (is_go_auth && ruling.allows == Some(true));
        if !(*check_read && check.request.action == Action::Subscribe && ruling.allows == Some(true)) {
            return Ok(Ruling { names_group, ..ruling });
        }
        let example = example_of(check.request.without_share());
        let reading = self.ask("topics", topics.as_ref(), check.to_read(&example).values(), check, gate).await?;
        Ok(Ruling { names_group, ..reading })
    }

    async fn ask(
        &self,
        key: &str,
        request: Option<&RequestSettings>,
        values: Values<'_>,
        check: Check<'_>,
        gate: &Gate,
    ) -> Result<Ruling, Unavailable> {
        let Some(request) = request else { return Ok(Ruling::NO_MATCH) };
        let loaded = self.loaded.load_full().ok_or(Unavailable)?;
        let Some(rendered) = Rendered::new(&self.settings, request, &loaded.secrets, values) else {
            return Ok(Ruling::by_rule(false, UNSENDABLE));
        };
        let send = async || {
            let (status, body) = self.send(&loaded, &rendered).await?;
            let is_about_topic = values.request.is_some();
            let ruling = answer::of_topic(&self.settings, status, body, !is_about_topic)?;
            if is_about_topic && status.is_success() {
                self.answered.store(Some(Arc::new((rendered.request(), loaded.secrets.clone()))));
            } else if is_about_topic && answer::may_be_about_broker(&self.settings, status, &ruling) {
                self.check_denial(&loaded).await?;
            }
            Ok(ruling)
        };
        let answered = gate.ask(check.caller, &rendered.question(key), send).await?;
        let valid_for = answered.fresh_for.min(answered.answer.valid_for.saturating_sub(answered.age));
        Ok(Ruling { valid_for, ..answered.answer })
    }

    async fn send(&self, loaded: &Loaded, rendered: &Rendered<'_>) -> Result<(StatusCode, Result<Bytes>), Failure> {
        let answer = loaded.client.exchange(rendered.request(), SOURCE_ANSWER_BYTES_MAX, self.options.timeout).await;
        answer.with_context(|| rendered.settings.origin()).map_err(Failure::Outage)
    }
}

/// A topic that a filter matches, and that no narrower rule is about.
fn example_of(filter: &str) -> String {
    let levels = filter.split('/').flat_map(|level| match level {
        "+" => vec![ANY_LEVEL.as_str()],
        "#" => vec![ANY_LEVEL.as_str(); EXAMPLE_LEVELS],
        _ => vec![level],
    });
    levels.collect::<Vec<_>>().join("/")
}

impl Answer for Ruling {
    fn valid_for(&self) -> Duration {
        self.valid_for
    }

    fn bytes(&self) -> usize {
        size_of::<Ruling>()
    }
}
