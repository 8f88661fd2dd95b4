//! A PostgreSQL database as a source, with the user's own queries.

mod hashes;
mod pool;
pub(super) mod query;
mod rows;
mod settings;

use std::sync::Arc;

use anyhow::{Context as _, Result};
use futures_util::future::LocalBoxFuture;

use self::hashes::StoredPassword;
use self::pool::Pool;
use self::query::Query;
use self::rows::Row;
pub use self::settings::{
    HashAlgorithm, HashFunction, HashSettings, Layout, PostgresSettings, SaltEncoding, SaltPosition,
};
use super::gate::{Answer, Answered, Failure};
use super::rules::{TopicRules, is_true};
use super::{Action, Attempt, Check, Gate, LoginReply, Options, Role, Ruling, Source, Unavailable, Values};
use crate::Login;

const MISFIT: &str = "a value of the client does not fit the type of its parameter in the query";

pub(super) struct Postgres {
    settings: PostgresSettings,
    login: Option<Query>,
    superuser: Option<Query>,
    topics: Option<Query>,
    pool: Pool,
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
            let Some(values) = attempt.values().or((!query.has_password()).then(|| Values::of(&attempt.subject)))
            else {
                return LoginReply::Unknown("the password is not UTF-8");
            };
            let parameters = query.parameters(values);
            let find = async || {
                let unknown = |why| Account { password: StoredPassword::Unchecked, reply: LoginReply::Unknown(why) };
                match self.pool.run(query, &parameters).await?.as_deref() {
                    None => Ok(unknown(MISFIT)),
                    Some([]) => Ok(unknown("login_query finds no row")),
                    Some([row, ..]) => self.account(row, attempt).context("login_query").map_err(Failure::Invalid),
                }
            };
            let Ok(Answered { answer, .. }) = attempt.ask(gate, &query.question(&parameters), find).await else {
                return LoginReply::Unavailable;
            };
            answer.password.verify(attempt).await.err().unwrap_or(answer.reply)
        })
    }

    fn authorize<'a>(&'a self, check: Check<'a>, gate: &'a Gate) -> LocalBoxFuture<'a, Result<Ruling, Unavailable>> {
        Box::pin(check.ask_in_order(
            self.settings.format == Layout::GoAuth,
            async move || self.ask_superuser(check, gate).await,
            async move |check| self.ask_topics(check, gate).await,
        ))
    }

    fn probe(&self) -> LocalBoxFuture<'_, Result<()>> {
        Box::pin(self.pool.probe())
    }

    fn reload(&self) -> Result<()> {
        self.pool.set_url(self.settings.read_url()?);
        Ok(())
    }
}

impl Postgres {
    pub(super) fn new(settings: PostgresSettings, options: Options) -> Result<Postgres> {
        let [login, superuser, topics] = settings.queries()?;
        Ok(Postgres { settings, login, superuser, topics, pool: Pool::new(&options) })
    }

    fn account(&self, row: &Row, attempt: &Attempt) -> Result<Account> {
        let password = StoredPassword::of_row(row, &self.settings)?;
        let login = Login::as_claimed(&attempt.subject, rows::login_rights(self.settings.format, row)?);
        Ok(Account { password, reply: LoginReply::Accepted(Box::new(login)) })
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

    /// The rows are cached, not the ruling, so one query serves all topics of a client unless it has `${topic}`.
    async fn ask_topics(&self, check: Check<'_>, gate: &Gate) -> Result<Ruling, Unavailable> {
        let Some(query) = &self.topics else { return Ok(Ruling::NO_MATCH) };
        let parameters = query.parameters(check.values());
        let find = async || {
            let Some(rows) = self.pool.run(query, &parameters).await? else { return Ok(None) };
            let publishes = query.has_acc().then_some(check.request.action == Action::Publish);
            let rules = rows::rules(self.settings.format, &rows, publishes);
            Ok(Some(Arc::new(rules.context("topics_query").map_err(Failure::Invalid)?)))
        };
        let answered = gate.ask(check.caller, &query.question(&parameters), find).await?;
        let ruling = match answered.answer {
            Some(rules) => rules.decide(check.caller.subject, check.request),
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

impl Answer for Option<Arc<TopicRules>> {
    fn bytes(&self) -> usize {
        self.as_ref().map_or(0, |rules| rules.bytes())
    }
}
