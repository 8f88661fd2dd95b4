//! Shared subscriptions (section 4.8.2): the names of their members, and the choice of a member for a message.
//!
//! A member is described by one string. It is announced as a route, so that every publisher's node knows all members,
//! and it marks a message that is for this member only. Deliberately absent: the table of members (`router`), and the
//! handling of messages whose member has gone (`worker`, `shard`).

use std::sync::Arc;

use crate::identity::{Incarnation, ShardId};

/// The prefix of every shared subscription's filter.
const PREFIX: &str = "$share/";
/// Separates the filter from the rest of a member's name: no MQTT string contains it ([MQTT-1.5.4-2]).
const SEPARATOR: char = '\0';

/// How to choose among the connected members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, derive_more::Display)]
#[display(rename_all = "snake_case")]
pub enum Strategy {
    /// The members in rotation.
    #[default]
    RoundRobin,
    /// A random member.
    Random,
    /// The same member as long as it is connected.
    Sticky,
    /// The same member for all messages of a publisher.
    HashClient,
    /// The same member for all messages of a topic.
    HashTopic,
}

impl Strategy {
    /// All strategies.
    pub const ALL: [Strategy; 5] =
        [Strategy::RoundRobin, Strategy::Random, Strategy::Sticky, Strategy::HashClient, Strategy::HashTopic];
}

/// Where a member's session is, and which QoS levels it gets there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A connected client; its worker serves it at every QoS.
    Ephemeral,
    /// A connected client with a persistent session; its worker serves it at QoS 0, its shard at the others.
    Qos0Only,
    /// A persistent session with a connected client; its shard serves it above QoS 0.
    Connected,
    /// A persistent session without a connected client. It gets only messages that no connected member can get.
    Offline,
}

impl Kind {
    fn letter(self) -> char {
        match self {
            Kind::Ephemeral => 'e',
            Kind::Qos0Only => 'f',
            Kind::Connected => 'c',
            Kind::Offline => 'a',
        }
    }

    fn of_letter(letter: char) -> Option<Kind> {
        [Kind::Ephemeral, Kind::Qos0Only, Kind::Connected, Kind::Offline]
            .into_iter()
            .find(|kind| kind.letter() == letter)
    }
}

/// A member, decoded from its string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Member<'a> {
    /// `$share/NAME/FILTER`.
    pub subscription: &'a str,
    /// Where the member's session is.
    pub kind: Kind,
    /// Client id of the member.
    pub client_id: &'a str,
}

impl<'a> Member<'a> {
    /// Decodes a member; `None` if the string names none.
    pub fn parse(text: &'a str) -> Option<Member<'a>> {
        let (subscription, rest) = text.split_once(SEPARATOR)?;
        let mut letters = rest.chars();
        let kind = Kind::of_letter(letters.next()?)?;
        Some(Member { subscription, kind, client_id: letters.as_str() })
    }

    /// The string that describes the member.
    pub fn text(&self) -> Arc<str> {
        format!("{}{SEPARATOR}{}{}", self.subscription, self.kind.letter(), self.client_id).into()
    }
}

/// The lease of a message to a member whose session ends with its connection. The shard keeps the message until it is
/// told the result, or the node's incarnation ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageLease {
    /// The shard that has granted the lease.
    pub shard: ShardId,
    /// The incarnation of the member's node.
    pub run: Incarnation,
    /// Number of the lease among those of this shard and incarnation.
    pub number: u64,
}

/// The topic filter of a shared subscription; `None` for an ordinary one.
pub fn shared_filter(subscription: &str) -> Option<&str> {
    subscription.strip_prefix(PREFIX)?.split_once('/').map(|(_, filter)| filter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_one_text_whatever_its_client_id_is() {
        for client_id in ["c", "a/+/#", "", "e"] {
            for kind in [Kind::Ephemeral, Kind::Qos0Only, Kind::Connected, Kind::Offline] {
                let member = Member { subscription: "$share/g/a/#", kind, client_id };
                assert_eq!(Member::parse(&member.text()), Some(member));
            }
        }
        assert_eq!(Member::parse("$share/g/a/#"), None);
        assert_eq!(Member::parse("$share/g/a\0x"), None);
    }

    #[test]
    fn a_shared_filter_is_what_follows_the_name() {
        assert_eq!(shared_filter("$share/g/a/#"), Some("a/#"));
        assert_eq!(shared_filter("$share/g//"), Some("/"));
        assert_eq!(shared_filter("a/#"), None);
    }
}
