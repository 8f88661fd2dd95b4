//! Whom a session belongs to, and whose sessions a CONNECT may take: `docs/internals/access.md`.
//!
//! Deliberately absent: how a source is configured, and which users have moved.

use std::sync::Arc;

use mqtt_model::identity::source;
use serde::{Deserialize, Serialize};

use crate::command::Open;

/// Every session has its source in memory, so the common ones are stored as a letter. No source has such a name.
const LETTERS: [(&str, &str); 4] =
    [(source::PASSWORD_FILE, "P"), (source::DEVICES, "D"), (source::STORED_USERS, "S"), (source::CERTIFICATES, "C")];

/// No MQTT string has a NUL. A NUL alone would not do, because the name in a certificate may end with one.
const SEPARATOR: &str = "\0\u{1}";

/// The owner of a session: a user of a source. The text is the source, the separator and the user name.
///
/// The name stands alone if the session was opened before cluster version 9, and anonymous clients share the empty text. In an [`Open`],
/// it may be a *claim*: several pairs of source and name, of which the first is the client, and the others are owners that it succeeds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Owner(Arc<str>);

impl Owner {
    /// The owner without a source for a user name, or for anonymous clients.
    pub fn of(user: Option<&Arc<str>>) -> Owner {
        Owner(user.cloned().unwrap_or_default())
    }

    /// The user of a source. The empty source is none.
    pub fn new(source: &str, user: &str) -> Owner {
        if source.is_empty() { Owner(user.into()) } else { Owner::claim([(source, user)]) }
    }

    /// The claim to the sessions of these owners, each a source and a name.
    pub fn claim<'a>(owners: impl IntoIterator<Item = (&'a str, &'a str)>) -> Owner {
        let short =
            |source: &'a str| LETTERS.iter().find(|(long, _)| *long == source).map_or(source, |(_, letter)| *letter);
        let fields = owners.into_iter().flat_map(|(source, user)| [short(source), user]);
        Owner(Vec::from_iter(fields.map(|field| field.replace(SEPARATOR, "\u{fffd}"))).join(SEPARATOR).into())
    }

    /// The user name; `None` for anonymous clients, who may be anybody.
    pub fn user(&self) -> Option<&str> {
        self.owners().next().map(|(_, user)| user).filter(|user| !user.is_empty())
    }

    /// The name of the source, if it has one.
    pub fn source(&self) -> Option<&str> {
        self.owners().next().map(|(source, _)| source).filter(|source| !source.is_empty())
    }

    /// Names its share of a bounded resource; `None` for anonymous clients.
    #[inline]
    pub(crate) fn share(&self) -> Option<&str> {
        Some(&*self.0).filter(|text| !text.is_empty())
    }

    /// Whether only cluster version 9 and later understand it.
    pub fn has_sources(&self) -> bool {
        self.0.contains(SEPARATOR)
    }

    /// Whether this claim is for the sessions of that owner.
    pub(crate) fn covers(&self, owner: &Owner) -> bool {
        owner.owners().next().is_some_and(|owner| self.owners().any(|claimed| claimed == owner))
    }

    fn owners<'a>(&'a self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let long =
            |source: &'a str| LETTERS.iter().find(|(_, letter)| *letter == source).map_or(source, |(long, _)| *long);
        let mut fields = (!self.has_sources()).then_some("").into_iter().chain(self.0.split(SEPARATOR));
        std::iter::from_fn(move || Some((long(fields.next()?), fields.next()?)))
    }
}

impl Open {
    /// The owner that it gives a session whose owner is `before`. Where new sessions get none, that of a user stays a user's.
    pub(crate) fn next_owner(&self, before: Option<&Owner>) -> Option<Owner> {
        match &self.owner {
            Some(claim) if claim.has_sources() => {
                let is_owned = self.user.is_none() || before.and_then(Owner::user).is_some();
                claim.owners().next().filter(|_| is_owned).map(|(source, user)| Owner::new(source, user))
            }
            owner => owner.clone(),
        }
    }
}
