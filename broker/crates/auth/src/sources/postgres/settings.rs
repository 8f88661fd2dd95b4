//! Checks the section `auth.sources[].postgres`, and parses its address and its queries.

use anyhow::{Context as _, Result, anyhow, ensure};
use mqtt_postgres::{Keys, Url};

use super::query::Query;
use super::{HashAlgorithm, HashSettings, PostgresSettings};
use crate::limits::IMPORTED_ITERATIONS_MAX;
use crate::sources::{Placeholder, Scope, read_secret};

const KEYS: Keys = Keys {
    url: "auth.sources[].postgres.url",
    ca_file: "auth.sources[].postgres.ca_file",
    schema: "the schema's name in the queries",
};

/// Checks what the types do not.
///
/// # Errors
/// Names the key and the remedy.
pub fn validate(database: &PostgresSettings) -> Result<()> {
    ensure!(database.url.is_some() != database.url_file.is_some(), "give either url or url_file");
    database.url.as_deref().map(|url| parse_url(database, url)).transpose()?;
    let queries = queries(database)?;
    ensure!(queries.iter().any(Option::is_some), "there is no query; set login_query, topics_query or both");
    let HashSettings { algorithm, iterations, .. } = database.password_hash;
    ensure!(
        algorithm != HashAlgorithm::Database
            || queries[0].as_ref().is_none_or(|query| query.has(&Placeholder::Password)),
        "password_hash.algorithm: database would accept any password; compare ${{password}} in login_query"
    );
    ensure!(
        iterations.is_none_or(|count| count <= IMPORTED_ITERATIONS_MAX),
        "password_hash.iterations: choose at most {IMPORTED_ITERATIONS_MAX}"
    );
    Ok(())
}

/// The queries for a login, a superuser and topics.
pub(super) fn queries(database: &PostgresSettings) -> Result<[Option<Query>; 3]> {
    let parse = |key, text: &Option<String>, scope| {
        text.as_deref().map(|text| Query::parse(key, text, database.format, scope)).transpose().context(key)
    };
    Ok([
        parse("login_query", &database.login_query, Scope::Login)?,
        parse("superuser_query", &database.superuser_query, Scope::Client)?,
        parse("topics_query", &database.topics_query, Scope::Topic)?,
    ])
}

pub(super) fn read_url(database: &PostgresSettings) -> Result<Url> {
    let of_file = database.url_file.as_deref().map(read_secret).transpose().context("url_file")?;
    let mut url = parse_url(database, of_file.as_deref().or(database.url.as_deref()).unwrap_or_default())?;
    if let Some(path) = &database.password_file {
        url.startup.password(read_secret(path).context("password_file")?);
    }
    Ok(url)
}

fn parse_url(database: &PostgresSettings, url: &str) -> Result<Url> {
    let url = url.trim();
    ensure!(url.starts_with("postgres://") || url.starts_with("postgresql://"), "url: begin it with postgres://");
    Url::parse(url, database.ca_file.clone(), KEYS).map_err(|error| anyhow!("url: {error}"))
}
