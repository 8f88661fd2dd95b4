//! Turns the user's query into a statement with bound parameters.
//!
//! The statement returns each row as JSON. Columns may then have any type, such as an enum, whose definition the client would otherwise
//! look up with named statements, which a pooler does not keep.

use anyhow::{Context as _, Result, ensure};

use super::Layout;
use crate::limits::SOURCE_RULES_MAX;
use crate::sources::{Placeholder, Scope, Values};

pub(crate) struct Query {
    /// Its key in the configuration.
    pub key: &'static str,
    /// Its columns are the row, and the row's first value.
    pub statement: String,
    placeholders: Vec<Placeholder>,
    /// What is bound for a value that the client lacks.
    missing: Option<String>,
}

impl Query {
    pub(crate) fn parse(key: &'static str, text: &str, layout: Layout, scope: Scope) -> Result<Query> {
        let (mut rest, mut sql, mut placeholders) = (text, String::new(), Vec::new());
        let mut has_ended = false;
        while !rest.is_empty() {
            let token;
            (token, rest) = rest.split_at(token_length(rest)?);
            if token.starts_with("--") || token.starts_with("/*") || token == ";" || token.trim().is_empty() {
                has_ended |= token == ";";
                sql.push(' ');
                continue;
            }
            ensure!(!has_ended, "it has several statements; write one");
            let Some(placeholder) = placeholder(token, layout)? else {
                sql.push_str(token);
                continue;
            };
            placeholder.check(scope)?;
            // The server infers one type for each parameter, and the author of `$1` has counted on that.
            let known = placeholders.iter().position(|known| *known == placeholder).filter(|_| !token.contains('{'));
            let index = known.unwrap_or_else(|| {
                placeholders.push(placeholder);
                placeholders.len() - 1
            });
            sql.push_str(&format!("${} ", index + 1));
        }
        ensure!(!sql.trim().is_empty(), "it is empty; write a SELECT");
        let rows_max = if scope == Scope::Topic { SOURCE_RULES_MAX + 1 } else { 1 };
        let statement = format!(
            "WITH mqtt_row AS ({sql}) SELECT row_to_json(mqtt_row)::text, \
             (SELECT value::text FROM json_each(row_to_json(mqtt_row)) LIMIT 1) FROM mqtt_row LIMIT {rows_max}"
        );
        let missing = (layout == Layout::Emqx && scope == Scope::Topic).then(String::new);
        Ok(Query { key, statement, placeholders, missing })
    }

    pub(super) fn has(&self, placeholder: &Placeholder) -> bool {
        self.placeholders.contains(placeholder)
    }

    /// A missing value is NULL, which equals nothing. The rules in tables for EMQX are read with an empty text instead, as EMQX binds it, so that a row
    /// which denies the empty user name applies to anonymous clients.
    pub(crate) fn parameters(&self, values: Values<'_>) -> Vec<Option<String>> {
        let value = |placeholder| values.get(placeholder).map(Into::into).or_else(|| self.missing.clone());
        self.placeholders.iter().map(value).collect()
    }

    /// All that the database is told.
    pub(super) fn question<'q>(&self, parameters: &'q [Option<String>]) -> Vec<&'q [u8]> {
        // That byte is in no text.
        let parameters = parameters.iter().map(|value| value.as_ref().map_or(&[0xff][..], String::as_bytes));
        [self.key.as_bytes()].into_iter().chain(parameters).collect()
    }
}

/// The bytes of the quoted text, comment, placeholder, word or other character at the beginning of `sql`.
fn token_length(sql: &str) -> Result<usize> {
    for (begin, end) in [("'", "'"), ("\"", "\""), ("/*", "*/"), ("${", "}"), ("$$", "$$")] {
        if let Some(rest) = sql.strip_prefix(begin) {
            return Ok(begin.len()
                + rest.find(end).with_context(|| format!("{begin} lacks its closing {end}"))?
                + end.len());
        }
    }
    let end = match sql.as_bytes() {
        [b'-', b'-', ..] => sql.find('\n'),
        [b'$', ..] => sql[1..].find(|c: char| !c.is_ascii_digit()).map(|digits| 1 + digits),
        _ => Some(sql.ceil_char_boundary(1)),
    };
    Ok(end.unwrap_or(sql.len()))
}

/// What a token stands for. Quotes around a whole placeholder are dropped, as EMQX does.
fn placeholder(token: &str, layout: Layout) -> Result<Option<Placeholder>> {
    let name = token.trim_matches(['\'', '"']).strip_prefix("${").and_then(|rest| rest.strip_suffix('}'));
    if let Some(name) = name.filter(|name| !name.contains('}')) {
        return Placeholder::named(name).map(Some);
    }
    ensure!(
        !token.contains("${"),
        "{token}: a placeholder is no part of a quoted text; join them, as in 'a/' || ${{username}}"
    );
    let Some(number) = token.strip_prefix('$').and_then(|digits| digits.parse::<usize>().ok()) else { return Ok(None) };
    let numbered: &[Placeholder] = match layout {
        Layout::Emqx => &[],
        Layout::GoAuth => &[Placeholder::Username, Placeholder::Acc],
        Layout::Vernemq => {
            &[Placeholder::Mountpoint, Placeholder::ClientId, Placeholder::Username, Placeholder::Password]
        }
    };
    let known = numbered.get(number.wrapping_sub(1)).cloned();
    known
        .map(Some)
        .with_context(|| format!("{token} has no value in this format; write a placeholder such as ${{username}}"))
}
