//! A PostgreSQL database as a source, with the user's own queries.

mod hashes;
mod pool;
pub(super) mod query;
mod rows;
mod settings;

use std::sync::Arc;

use anyhow::{Context as _, Result};
use futures_util::future::LocalBoxFuture;
pub use mqtt_settings::sources::file::{
    HashAlgorithm, HashFunction, HashSettings, Layout, PostgresSettings, SaltEncoding, SaltPosition,
};

use self::hashes::StoredPassword;
use self::pool::Pool;
use self::query::Query;
use self::rows::Row;
pub use self::settings::validate;
use super::gate::{Answer, Answered, Failure};
use super::rules::is_true;
use super::{Attempt, Check, Gate, LoginReply, Options, Placeholder, Role, Source, Unavailable, Values};
use crate::{Action, Login, Rules, Ruling};

const MISFIT: &str = "a value of the client does not fit the type of its parameter in the query";

pub(super) struct Postgres {
    settings: PostgresSettings,
    login: Option<Query>,
    superuser: Option<Query>,
    topics: Option<Query>,
    pool: Pool,
    /// Keys of the rules in a row that are no conditions.
    ignored_fields: Vec<String>,
}

/// The row of a user: its password, and the reply if that is right.
#[derive(Clone)]
struct Account {
    password: StoredPassword,
    reply: LoginReply,
}

impl Source for Postgres {
    fn role(&self) -> Role {
        Role {
            logins: self.login.is_some(),
            topics: self.topics.is_some() || self.superuser.is_some(),
            is_remote: true,
        }
    }

    fn log_in<'a>(&'a self, attempt: &'a Attempt, gate: &'a Gate) -> LocalBoxFuture<'a, LoginReply> {
        Box::pin(async move {
            let Some(query) = &self.login else { return LoginReply::Unknown("") };
            let Some(values) =
                attempt.values().or((!query.has(&Placeholder::Password)).then(|| Values::of(&attempt.subject)))
            else {
                return LoginReply::Unknown("the password is not UTF-8");
            };
            let parameters = query.parameters(values);
            let find = async || {
                let unknown = |why| Account { password: StoredPassword::Unchecked, reply: LoginReply::Unknown(why) };
                match self.pool.run(query, &parameters).await?.as_deref() {
                    None => Ok(unknown(MISFIT)),
                    Some([]) => Ok(unknown("login_query finds no row")),
                    Some([row, ..]) => {
                        self.account(query, row, attempt).context("login_query").map_err(Failure::Invalid)
                    }
                }
            };
            let Ok(Answered { answer, .. }) = attempt.ask(gate, &query.question(&parameters), find).await else {
                return LoginReply::Unavailable;
            };
            answer.password.verify(attempt).await.err().unwrap_or(answer.reply)
        })
    }

    fn authorize<'a>(&'a self, check: Check<'a>, gate: &'a Gate) -> LocalBoxFuture<'a, Result<Ruling, Unavailable>> {
        let of_topic = async move {
            match (self.settings.format, check.request.action) {
                (Layout::GoAuth, Action::Subscribe) => self.ask_as_go_auth(check, gate).await,
                _ => self.ask_topics(check, check.values(), gate).await,
            }
        };
        Box::pin(Ruling::of_server(self.ask_superuser(check, gate), of_topic))
    }

    fn probe(&self) -> LocalBoxFuture<'_, Result<()>> {
        Box::pin(self.pool.probe())
    }

    fn reload(&self) -> Result<()> {
        let mut url = settings::read_url(&self.settings)?;
        url.has_passwords_in_queries = self.login.as_ref().is_some_and(|query| query.has(&Placeholder::Password));
        self.pool.set_url(url);
        Ok(())
    }
}

impl Postgres {
    pub(super) fn new(settings: PostgresSettings, options: Options) -> Result<Postgres> {
        let [login, superuser, topics] = settings::queries(&settings)?;
        Ok(Postgres {
            settings,
            login,
            superuser,
            topics,
            pool: Pool::new(&options),
            ignored_fields: options.ignored_rule_fields,
        })
    }

    fn account(&self, query: &Query, row: &Row, attempt: &Attempt) -> Result<Account> {
        let password = StoredPassword::of_row(row, &self.settings)?;
        let login =
            Login::as_claimed(&attempt.subject, rows::login_rights(self.settings.format, row, &self.ignored_fields)?);
        let is_name_proven = attempt.subject.username().is_empty() || query.has(&Placeholder::Username);
        Ok(Account { password, reply: LoginReply::Accepted(Box::new(Login { is_name_proven, ..login })) })
    }

    async fn ask_superuser(&self, check: Check<'_>, gate: &Gate) -> Result<Ruling, Unavailable> {
        let Some(query) = &self.superuser else { return Ok(Ruling::NO_MATCH) };
        let parameters = query.parameters(check.values());
        let find = async || {
            let rows = self.pool.run(query, &parameters).await?.unwrap_or_default();
            Ok(Ruling { allows: rows.first().map(|row| is_true(&row.first)), ..Ruling::NO_MATCH })
        };
        let answered = gate.ask(check.caller, &query.question(&parameters), find).await?;
        Ok(Ruling { valid_for: answered.fresh_for, ..answered.answer })
    }

    /// mosquitto-go-auth compares the rows for subscribing with all of a shared subscription, and those for reading with each message.
    async fn ask_as_go_auth(&self, check: Check<'_>, gate: &Gate) -> Result<Ruling, Unavailable> {
        let action = if check.request.is_shared() { Action::Join } else { Action::Subscribe };
        let subscribing = Check { request: check.request.to(action), ..check };
        let ruling = self.ask_topics(subscribing, check.values_with_group(), gate).await?;
        if ruling.allows != Some(true) {
            return Ok(Ruling { parts: Vec::new(), ..ruling });
        }
        let filter = check.request.without_share();
        let mut reading = self.ask_topics(check.to_read(filter), check.to_read(filter).values(), gate).await?;
        if reading.allows.is_none() && !reading.parts.is_empty() && !check.request.is_shared() {
            reading.parts.push((false, filter.to_owned(), "no row allows reading it".into()));
            (reading.allows, reading.rule) = (ruling.allows, ruling.rule);
        }
        Ok(Ruling { names_group: ruling.names_group, ..reading })
    }

    /// The rows are cached, not the ruling, so one query serves all topics of a client unless it has `${topic}`.
    async fn ask_topics(&self, check: Check<'_>, values: Values<'_>, gate: &Gate) -> Result<Ruling, Unavailable> {
        let Some(query) = &self.topics else { return Ok(Ruling::NO_MATCH) };
        let parameters = query.parameters(values);
        let find = async || {
            let Some(rows) = self.pool.run(query, &parameters).await? else { return Ok(None) };
            let publishes = query.has(&Placeholder::Acc).then_some(check.request.action == Action::Publish);
            let rules = rows::rules(self.settings.format, &rows, publishes, &self.ignored_fields);
            Ok(Some(Arc::new(rules.context("topics_query").map_err(Failure::Invalid)?)))
        };
        let answered = gate.ask(check.caller, &query.question(&parameters), find).await?;
        let ruling = match answered.answer {
            Some(rules) => check.by_rules(&rules),
            None => Ruling::by_rule(false, MISFIT),
        };
        Ok(Ruling { valid_for: answered.fresh_for, ..ruling })
    }
}

impl Answer for Account {
    fn valid_for(&self) -> std::time::Duration {
        self.reply.valid_for()
    }

    fn bytes(&self) -> usize {
        2 * size_of::<Account>() + self.reply.bytes()
    }
}

impl Answer for Option<Arc<Rules>> {
    fn bytes(&self) -> usize {
        self.as_ref().map_or(0, |rules| rules.bytes())
    }
}
