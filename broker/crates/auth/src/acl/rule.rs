//! One rule of an access control list, and how its filter relates to topics and to other filters.

use std::borrow::Cow;

use mqtt_model::protocol::parse_filter;

use super::Client;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rule {
    pub(super) access: Access,
    pub(super) filter: Box<str>,
    /// The rule contains `%u` or `%c`.
    substitutes: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    Write,
    ReadWrite,
    Deny,
}

/// Why a text is no rule. No message quotes it: this may be the wrong file, with secrets in it.
#[derive(Clone, Copy, Debug, thiserror::Error, PartialEq, Eq)]
pub(super) enum RuleError {
    #[error("no access stands there: write read, write, readwrite or deny; also before a topic with spaces")]
    Access,
    #[error("no topic filter stands there: write `topic read|write|readwrite|deny FILTER`")]
    Filter,
    #[error("no topic filter stands there: + stands alone in its level, and # alone in the last one")]
    Wildcard,
    #[error("a comment behind a rule counts as part of its topic filter: move the comment to a line of its own")]
    Comment,
    #[error(
        "a rule for $share has no effect: rules apply to the topics of messages, so write it without $share/GROUP/"
    )]
    Shared,
}

impl Access {
    /// Whether a rule with this access allows reading or writing.
    pub(super) fn allows(self, wanted: Access) -> bool {
        self == wanted || self == Access::ReadWrite
    }
}

impl Rule {
    pub(super) fn parse(text: &str, is_pattern: bool) -> Result<Rule, RuleError> {
        let has_comment = |text: &str| text.split_whitespace().skip(1).any(|word| word.starts_with('#'));
        let (access, filter) = match text.split_once(char::is_whitespace) {
            Some(("read", filter)) => (Access::Read, filter),
            Some(("write", filter)) => (Access::Write, filter),
            Some(("readwrite", filter)) => (Access::ReadWrite, filter),
            Some(("deny", filter)) => (Access::Deny, filter),
            Some((_, rest)) if rest.trim_start().starts_with("# ") => return Err(RuleError::Comment),
            // As in Mosquitto. A misspelt `deny` must not allow anything.
            Some(_) => return Err(RuleError::Access),
            None => (Access::ReadWrite, text),
        };
        let filter = filter.trim();
        match parse_filter(filter) {
            _ if filter.split('/').next() == Some("$share") => Err(RuleError::Shared),
            None if has_comment(filter) => Err(RuleError::Comment),
            None if filter.contains(['+', '#']) => Err(RuleError::Wildcard),
            None => Err(RuleError::Filter),
            Some(_) => {
                let substitutes = is_pattern && (filter.contains("%u") || filter.contains("%c"));
                Ok(Rule { access, filter: filter.into(), substitutes })
            }
        }
    }

    /// The rule that allows to read a filter, in which `%` is an ordinary character.
    pub(super) fn reading(filter: &str) -> Rule {
        Rule { access: Access::Read, filter: filter.into(), substitutes: false }
    }

    /// A filter for all that the rule matches for one client or another.
    pub(super) fn filter_for_anybody(&self) -> String {
        let varies = |level: &str| self.substitutes && (level.contains("%u") || level.contains("%c"));
        self.filter.split('/').map(|level| if varies(level) { "+" } else { level }).collect::<Vec<_>>().join("/")
    }

    /// The filter for the topics that both the rule and `asked` match; `None` if there is no such topic.
    pub(super) fn intersection(&self, client: Client<'_>, asked: &str) -> Option<String> {
        let filter = self.filter_for(client).filter(|_| self.overlaps(client, asked))?;
        let (mut own, mut asked) = (filter.split('/'), asked.split('/'));
        let mut common: Vec<&str> = Vec::new();
        loop {
            match (own.next(), asked.next()) {
                (Some("#"), level) => break common.extend(level.into_iter().chain(asked)),
                (level, Some("#")) => break common.extend(level.into_iter().chain(own)),
                (Some("+"), Some(level)) | (Some(level), Some(_)) => common.push(level),
                _ => break,
            }
        }
        Some(common.join("/"))
    }

    /// The rule's filter for this client. `None` if the rule does not apply: an anonymous client has no `%u`, and a name with `/` or a
    /// wildcard must not be allowed more than its level. It is denied more.
    pub(super) fn filter_for(&self, client: Client<'_>) -> Option<Cow<'_, str>> {
        if !self.substitutes {
            return Some(Cow::Borrowed(&self.filter));
        }
        let fits = |name: &str| self.access == Access::Deny || !(name.is_empty() || name.contains(['/', '+', '#']));
        if self.filter.contains("%u") && !client.user.is_some_and(fits)
            || self.filter.contains("%c") && !fits(client.client_id)
        {
            return None;
        }
        // Piece by piece, so that a client id with `%u` in it is not replaced again.
        let mut filter = String::with_capacity(2 * self.filter.len());
        let mut rest = &*self.filter;
        while let Some((before, after)) = rest.split_once('%') {
            let (text, after) = match after.split_at_checked(1) {
                Some(("u", after)) => (client.user.unwrap_or_default(), after),
                Some(("c", after)) => (client.client_id, after),
                _ => ("%", after),
            };
            filter.extend([before, text]);
            rest = after;
        }
        filter.push_str(rest);
        Some(Cow::Owned(filter))
    }

    /// Whether this rule covers everything that `asked` (a topic or a filter) matches.
    pub(super) fn covers(&self, client: Client<'_>, asked: &str) -> bool {
        self.filter_for(client).is_some_and(|filter| covers(&filter, asked))
    }

    /// Whether there is a topic that both the rule and `asked` match.
    pub(super) fn overlaps(&self, client: Client<'_>, asked: &str) -> bool {
        self.filter_for(client).is_some_and(|filter| overlaps(&filter, asked))
    }
}

/// Whether a filter covers everything that `asked` (a topic or a filter) matches.
pub(crate) fn covers(filter: &str, asked: &str) -> bool {
    let (mut rule, mut levels) = (filter.split('/'), asked.split('/'));
    let mut is_first = true;
    loop {
        let (own, asked) = (rule.next(), levels.next());
        // [MQTT-4.7.2-1]
        let reserved = is_first && asked.is_some_and(|level| level.starts_with('$'));
        is_first = false;
        match (own, asked) {
            (Some("#"), _) => return !reserved,
            (None, None) => return true,
            (None, _) | (_, None) | (_, Some("#")) => return false,
            (Some("+"), Some(_)) if !reserved => {}
            (Some(own), Some(asked)) if own == asked && own != "+" => {}
            _ => return false,
        }
    }
}

/// Whether there is a topic that both filters match.
pub(crate) fn overlaps(filter: &str, asked: &str) -> bool {
    let (mut rule, mut levels) = (filter.split('/'), asked.split('/'));
    let mut is_first = true;
    loop {
        let (own, asked) = (rule.next(), levels.next());
        let is_reserved = |level: Option<&str>| is_first && level.is_some_and(|level| level.starts_with('$'));
        match (own, asked) {
            (Some("#"), asked) => return !is_reserved(asked),
            (own, Some("#")) => return !is_reserved(own),
            (None, None) => return true,
            (None, _) | (_, None) => return false,
            (Some("+"), asked) if !is_reserved(asked) => {}
            (own, Some("+")) if !is_reserved(own) => {}
            (own, asked) if own == asked => {}
            _ => return false,
        }
        is_first = false;
    }
}
