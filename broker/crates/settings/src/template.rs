//! Texts with placeholders such as `${username}`. A template is parsed once, so a value is never searched for placeholders.

use std::borrow::Cow;
use std::fmt;

use anyhow::{Context as _, Result, bail};
use serde::Deserialize;

/// A parsed text.
#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Template(Box<[Part]>);

#[derive(Clone, PartialEq, Eq)]
enum Part {
    Text(Box<str>),
    Placeholder(Placeholder),
}

/// Stands for a value of the client or of its request.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "`NAMES` has the name of each")]
pub enum Placeholder {
    /// `%u`: the user as the broker knows it, whatever name its CONNECT had.
    User,
    Username,
    ClientId,
    PeerHost,
    PeerPort,
    PeerName,
    CommonName,
    CertificateSubject,
    ProtocolName,
    ProtocolLevel,
    Mountpoint,
    Zone,
    Attribute(Box<str>),
    Password,
    Topic,
    Action,
    Access,
    Acc,
    Qos,
    Retain,
}

/// Where a template is used, which determines the values that exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Those of the client.
    Client,
    /// Also its password.
    Login,
    /// Also a topic, and what the client wants with it.
    Topic,
}

/// Most texts fit into one allocation of this size.
const RENDERED_BYTES_USUAL: usize = 64;

const NAMES: [(&str, Placeholder, Scope); 18] = [
    ("username", Placeholder::Username, Scope::Client),
    ("clientid", Placeholder::ClientId, Scope::Client),
    ("peerhost", Placeholder::PeerHost, Scope::Client),
    ("peerport", Placeholder::PeerPort, Scope::Client),
    ("peername", Placeholder::PeerName, Scope::Client),
    ("cert_common_name", Placeholder::CommonName, Scope::Client),
    ("cert_subject", Placeholder::CertificateSubject, Scope::Client),
    ("proto_name", Placeholder::ProtocolName, Scope::Client),
    ("proto_ver", Placeholder::ProtocolLevel, Scope::Client),
    ("mountpoint", Placeholder::Mountpoint, Scope::Client),
    ("zone", Placeholder::Zone, Scope::Client),
    ("password", Placeholder::Password, Scope::Login),
    ("topic", Placeholder::Topic, Scope::Topic),
    ("action", Placeholder::Action, Scope::Topic),
    ("access", Placeholder::Access, Scope::Topic),
    ("acc", Placeholder::Acc, Scope::Topic),
    ("qos", Placeholder::Qos, Scope::Topic),
    ("retain", Placeholder::Retain, Scope::Topic),
];

impl Template {
    /// Parses a text.
    ///
    /// # Errors
    /// If a placeholder is unknown or does not end.
    pub fn parse(mut text: &str) -> Result<Template> {
        let mut parts = Vec::new();
        while let Some((before, rest)) = text.split_once("${") {
            let (name, rest) =
                rest.split_once('}').context("a placeholder lacks its }; write ${$} for a dollar sign")?;
            parts.push(Part::Text(before.into()));
            parts.push(if name == "$" { Part::Text("$".into()) } else { Part::Placeholder(Placeholder::named(name)?) });
            text = rest;
        }
        parts.push(Part::Text(text.into()));
        parts.retain(|part| !matches!(part, Part::Text(text) if text.is_empty()));
        Ok(Template(parts.into()))
    }

    /// Checks that all placeholders have values in a scope.
    ///
    /// # Errors
    /// Names the first that has none.
    pub fn check(&self, scope: Scope) -> Result<()> {
        self.placeholders().try_for_each(|placeholder| placeholder.check(scope))
    }

    /// Parses a text in which `%u` stands for the user, and `%c` for the client id.
    pub fn of_pattern(mut text: &str) -> Template {
        let mut parts = Vec::new();
        while let Some(at) = text.find("%u").into_iter().chain(text.find("%c")).min() {
            let placeholder = if text[at..].starts_with("%u") { Placeholder::User } else { Placeholder::ClientId };
            parts.extend([Part::Text(text[..at].into()), Part::Placeholder(placeholder)]);
            text = &text[at + 2..];
        }
        parts.push(Part::Text(text.into()));
        Template(parts.into())
    }

    /// A text in which nothing is a placeholder.
    pub fn literal(text: &str) -> Template {
        Template([Part::Text(text.into())].into())
    }

    /// Its placeholders, in order.
    pub fn placeholders(&self) -> impl Iterator<Item = &Placeholder> {
        self.0
            .iter()
            .filter_map(|part| if let Part::Placeholder(placeholder) = part { Some(placeholder) } else { None })
    }

    /// Whether it has `${username}`.
    pub fn has_username(&self) -> bool {
        self.placeholders().any(|placeholder| *placeholder == Placeholder::Username)
    }

    /// Whether the text is this placeholder and nothing else.
    pub fn is_only(&self, placeholder: &Placeholder) -> bool {
        matches!(&*self.0, [Part::Placeholder(only)] if only == placeholder)
    }

    /// The text with the values of a function; `None` if one is missing.
    pub fn render_with<'v>(&self, value: impl Fn(&Placeholder) -> Option<Cow<'v, str>>) -> Option<Cow<'_, str>> {
        self.render_in_order(|placeholder, _| value(placeholder))
    }

    /// Like [`Template::render_with`], with a function that also gets the text before each placeholder.
    #[inline]
    pub fn render_in_order<'v>(
        &self,
        value: impl Fn(&Placeholder, &str) -> Option<Cow<'v, str>>,
    ) -> Option<Cow<'_, str>> {
        if let [Part::Text(text)] = &*self.0 {
            return Some(Cow::Borrowed(text));
        }
        let mut rendered = String::with_capacity(RENDERED_BYTES_USUAL);
        for part in &self.0 {
            match part {
                Part::Text(text) => rendered.push_str(text),
                Part::Placeholder(placeholder) => rendered.push_str(&value(placeholder, &rendered)?),
            }
        }
        Some(Cow::Owned(rendered))
    }

    /// The text with the same value for each placeholder.
    pub fn example(&self, value: &str) -> Cow<'_, str> {
        self.render_with(|_| Some(value.into())).unwrap_or_default()
    }
}

impl TryFrom<String> for Template {
    type Error = anyhow::Error;

    fn try_from(text: String) -> Result<Template> {
        Template::parse(&text)
    }
}

/// The text may be a secret.
impl fmt::Debug for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Template")
    }
}

impl Placeholder {
    /// The placeholder of this name.
    ///
    /// # Errors
    /// Lists the names, if there is none.
    pub fn named(name: &str) -> Result<Placeholder> {
        if let Some(attribute) = name.strip_prefix("client_attrs.") {
            return Ok(Placeholder::Attribute(attribute.into()));
        }
        let known = NAMES.into_iter().find(|(known, ..)| *known == name);
        known.map(|(_, placeholder, _)| placeholder).with_context(|| {
            let names = NAMES.map(|(name, ..)| name).join(", ");
            format!("${{{}}} is no placeholder; choose from {names} and client_attrs.NAME", name.escape_debug())
        })
    }

    /// Checks that it has a value in a scope.
    ///
    /// # Errors
    /// Says where it has one.
    pub fn check(&self, scope: Scope) -> Result<()> {
        match NAMES.iter().find(|(_, known, needed)| known == self && *needed != scope) {
            Some((name, _, Scope::Login)) => bail!("${{{name}}} has a value only in a login; remove it here"),
            Some((name, _, Scope::Topic)) => {
                bail!("${{{name}}} has a value only in the check of a topic; remove it here")
            }
            _ => Ok(()),
        }
    }
}
