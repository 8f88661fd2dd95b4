//! What one list of rules or one server says of a request, and the decision that several of those add up to.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use mqtt_model::filters::{covers, intersection, overlaps};
use mqtt_model::read_rules::{RULE_LIST_BYTES_MAX, Restriction, RuleList, WHY_BYTES_MAX};

use crate::rules::{Action, Requester, Rule, TopicRequest, evaluate, names_group};
use crate::{AclMode, Grant, PARTLY_READABLE};

const TOO_MANY_RULES: &str = "the session has over 256 KiB of rules about parts of its filters; subscribe to narrower filters, or write fewer rules";
const _: () = assert!(RULE_LIST_BYTES_MAX == 256 << 10, "those words name it");

/// The result of all rules and sources.
#[derive(Clone, Debug)]
pub struct Decision {
    /// How much of the request is granted.
    pub grant: Grant,
    /// Who has decided about the topics that no part has.
    pub by: Decider,
    /// Whether those topics are allowed.
    allows_rest: bool,
    /// The rules about parts of a filter, of which the first that matches a topic decides.
    pub(crate) parts: Vec<Part>,
    pub(crate) valid_for: Duration,
    /// A server had a say.
    pub(crate) is_remote: bool,
    naming: Naming,
}

/// Who has named the group of a shared subscription in allowing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Naming {
    Nobody,
    Rule,
    /// The answer of a server, which holds until that is asked again.
    Server,
}

/// Who has decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decider {
    /// This rule of the access control list, of devices, of `rules_claim` or of `auth.http`.
    Acl(Arc<str>),
    /// A source, with its rule if it has rules.
    Source(Arc<str>, Option<Arc<str>>),
    /// The setting `auth.no_match`, for this reason.
    NoMatch(Arc<str>),
    /// The broker itself, for this reason.
    Broker(Arc<str>),
}

/// A rule about a part of a filter.
#[derive(Clone, Debug)]
pub(crate) struct Part {
    pub allows: bool,
    pub filter: String,
    pub by: Decider,
}

/// What one list of rules or one server says.
#[derive(Clone, Debug)]
pub struct Ruling {
    /// `None`: the next one decides.
    pub(crate) allows: Option<bool>,
    /// The rule that applies. Without `allows`, it denies what no later source allows.
    pub(crate) rule: Option<Arc<str>>,
    /// Its earlier rules about parts of the filter: whether each allows, the filter of its part, and its name.
    pub(crate) parts: Vec<(bool, String, Arc<str>)>,
    pub(crate) valid_for: Duration,
    /// It allows the group of a shared subscription by its name.
    pub(crate) names_group: bool,
}

/// A decision while its rulings are collected.
pub(crate) struct Draft<'a> {
    request: TopicRequest<'a>,
    /// Rules that can only deny. What a later rule allows must pass them too.
    vetoes: Vec<Part>,
    parts: Vec<Part>,
    /// The last ruling about the whole request.
    verdict: Option<(bool, Decider)>,
    pub(crate) valid_for: Duration,
    pub(crate) is_remote: bool,
    pub(crate) naming: Naming,
}

impl Decision {
    /// The decision where there are no rules.
    pub(crate) fn unrestricted() -> Decision {
        Decision { naming: Naming::Rule, ..Decision::of_whole(true, Decider::Broker("there are no rules".into())) }
    }

    pub(crate) fn of_whole(allows: bool, by: Decider) -> Decision {
        let grant = if allows { Grant::All } else { Grant::Nothing };
        Decision {
            grant,
            by,
            allows_rest: allows,
            parts: Vec::new(),
            valid_for: Duration::MAX,
            is_remote: false,
            naming: Naming::Nobody,
        }
    }

    /// Whether the client may publish, or may have the subscription.
    pub fn allows(&self) -> bool {
        self.grant != Grant::Nothing
    }

    /// Whether the client may take the messages of a message queue with this shared subscription. The right to read them is not enough.
    pub fn admits_member(&self) -> bool {
        self.allows() && self.naming != Naming::Nobody
    }

    /// For how long it holds, if a server had a say. The server may then answer otherwise.
    pub fn remote_time(&self) -> Option<Duration> {
        self.is_remote.then_some(self.valid_for)
    }

    /// What the decision about a filter means for one of its topics.
    pub fn for_topic(&self, topic: &str) -> Decision {
        match self.parts.iter().find(|part| self.allows() && covers(&part.filter, topic)) {
            Some(part) => Decision::of_whole(part.allows, part.by.clone()),
            None => Decision::of_whole(self.allows() && self.allows_rest, self.by.clone()),
        }
    }

    /// What a shard must know of a subscription with this decision; `None` if all of it is allowed. Its list is cut at `bytes_max`.
    pub fn restriction(&self, subscription: &str, bytes_max: usize) -> Option<Restriction> {
        let filter = TopicRequest::subscribe(subscription, Default::default()).without_share();
        let reads = match self.grant {
            Grant::All => return None,
            Grant::Nothing => RuleList::default(),
            Grant::Part => {
                let parts = self.parts.iter().map(|part| (part.allows, &*part.filter));
                RuleList::cut_to(bytes_max, parts.chain(self.allows_rest.then_some((true, filter))))
            }
        };
        let why = if reads.is_cut() { TOO_MANY_RULES.to_owned() } else { self.denial().to_string() };
        Some(Restriction { reads, why: why[..why.floor_char_boundary(WHY_BYTES_MAX)].into() })
    }

    /// Of a filter that is granted in part, the decision about a part that is denied.
    pub(crate) fn denial(&self) -> Decision {
        let denied = self.parts.iter().find(|part| self.grant == Grant::Part && !part.allows);
        Decision::of_whole(false, denied.map_or(&self.by, |part| &part.by).clone())
    }

    /// Whether a topic within its filter may be read, or all topics of a narrower filter.
    #[inline]
    pub(crate) fn allows_reading(&self, asked: &str) -> bool {
        let applies =
            |part: &&Part| if part.allows { covers(&part.filter, asked) } else { overlaps(&part.filter, asked) };
        self.allows() && self.parts.iter().find(applies).map_or(self.allows_rest, |part| part.allows)
    }

    /// What a source has said for this decision.
    pub(crate) fn ruling_of(&self, source: &Arc<str>) -> Ruling {
        let rule_of = |by: &Decider| match by {
            Decider::Source(name, rule) if name == source => Some(rule.clone()),
            _ => None,
        };
        let own = |part: &Part| Some((part.allows, part.filter.clone(), rule_of(&part.by)??));
        let (parts, rule) = (self.parts.iter().filter_map(own).collect(), rule_of(&self.by));
        let allows = rule.is_some().then_some(self.allows() && self.allows_rest);
        Ruling {
            allows,
            rule: rule.flatten(),
            parts,
            valid_for: self.valid_for,
            names_group: self.naming == Naming::Server,
        }
    }

    /// Whether the rules allow some of its topics, also if that is not enough for a subscription.
    pub fn has_readable_part(&self) -> bool {
        self.allows_rest || self.readable_part().is_some()
    }

    fn readable_part(&self) -> Option<&Part> {
        let is_denied =
            |at: usize, filter| self.parts[..at].iter().any(|one| !one.allows && covers(&one.filter, filter));
        self.parts
            .iter()
            .enumerate()
            .find(|(at, part)| part.allows && !is_denied(*at, &part.filter))
            .map(|(_, part)| part)
    }
}

impl fmt::Display for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (verb, by) = match (self.grant, self.readable_part()) {
            (Grant::Nothing, _) => ("denied", &self.by),
            (Grant::Part, Some(part)) if !self.allows_rest => ("allowed in part", &part.by),
            (Grant::All | Grant::Part, _) => ("allowed", &self.by),
        };
        match by {
            Decider::Acl(rule) if self.allows() => write!(f, "{verb} by the access control list ({rule})"),
            Decider::Acl(rule) => write!(f, "{verb} by the rule `{rule}`"),
            Decider::Source(name, None) => write!(f, "{verb} by the source {name}"),
            Decider::Source(name, Some(rule)) => write!(f, "{verb} by the source {name} ({rule})"),
            Decider::NoMatch(why) => write!(f, "{verb} by auth.no_match, since {why}"),
            Decider::Broker(why) => write!(f, "{verb}: {why}"),
        }
    }
}

impl Ruling {
    /// The next source decides.
    pub const NO_MATCH: Ruling =
        Ruling { allows: None, rule: None, parts: Vec::new(), valid_for: Duration::MAX, names_group: false };

    /// The same ruling of a server, which holds for so long.
    #[must_use]
    pub fn expiring(self, valid_for: Duration) -> Ruling {
        Ruling { valid_for, ..self }
    }

    pub(crate) fn by_rule(allows: bool, rule: impl Into<Arc<str>>) -> Ruling {
        Ruling { allows: Some(allows), rule: Some(rule.into()), ..Ruling::NO_MATCH }
    }

    /// What a list of rules says. A rule that denies the group of a shared subscription comes before all others.
    pub(crate) fn of<'r>(
        rules: impl IntoIterator<Item = &'r Rule> + Clone,
        requester: Requester<'_>,
        request: TopicRequest<'_>,
    ) -> Ruling {
        if request.action == Action::Subscribe
            && request.is_shared()
            && let denial @ Ruling { allows: Some(false), .. } =
                Ruling::of(rules.clone(), requester, request.to(Action::Join))
        {
            return denial;
        }
        let (mut parts, names_group) = (Vec::new(), names_group(rules.clone(), requester, request));
        let rule = evaluate(rules, requester, request, |rule, part| parts.push((rule.allows, part, rule.label())));
        Ruling {
            parts,
            names_group,
            ..rule.map_or(Ruling::NO_MATCH, |rule| Ruling::by_rule(rule.allows, rule.label()))
        }
    }
}

impl<'a> Draft<'a> {
    pub(crate) fn new(request: TopicRequest<'a>) -> Draft<'a> {
        let (vetoes, parts) = Default::default();
        Draft {
            request,
            vetoes,
            parts,
            verdict: None,
            valid_for: Duration::MAX,
            is_remote: false,
            naming: Naming::Nobody,
        }
    }

    /// Takes the next ruling, and returns whether it allows. `by` names its rules.
    pub(crate) fn add(&mut self, ruling: Ruling, by: impl Fn(Option<Arc<str>>) -> Decider) -> Option<bool> {
        self.valid_for = self.valid_for.min(ruling.valid_for);
        if ruling.names_group {
            self.naming = self.naming.max(Naming::Rule);
        }
        for (allows, filter, rule) in ruling.parts {
            if allows {
                self.apply_vetoes(&filter);
            }
            self.parts.push(Part { allows, filter, by: by(Some(rule)) });
        }
        if ruling.allows == Some(true) {
            self.apply_vetoes(self.request.without_share());
        }
        if ruling.allows.is_some() || ruling.rule.is_some() {
            self.verdict = Some((ruling.allows == Some(true), by(ruling.rule)));
        }
        ruling.allows
    }

    /// Takes a ruling that can only deny. Its rules that allow just keep its later rules from denying.
    pub(crate) fn add_vetoes(&mut self, ruling: Ruling, by: impl Fn(Option<Arc<str>>) -> Decider) {
        let whole = ruling.allows.map(|allows| (allows, self.request.without_share().to_owned(), ruling.rule));
        let parts = ruling.parts.into_iter().map(|(allows, filter, rule)| (allows, filter, Some(rule)));
        self.vetoes.extend(parts.chain(whole).map(|(allows, filter, rule)| Part { allows, filter, by: by(rule) }));
        self.vetoes.truncate(self.vetoes.iter().rposition(|veto| !veto.allows).map_or(0, |last| last + 1));
    }

    /// Whether a ruling has spoken of the whole request.
    pub(crate) fn has_verdict(&self) -> bool {
        self.verdict.is_some()
    }

    /// The decision. Without a verdict, `undecided` says who denies.
    pub(crate) fn finish(mut self, mode: AclMode, undecided: impl FnOnce() -> Decider) -> Decision {
        let (allows, by) = self.verdict.unwrap_or_else(|| (false, undecided()));
        if !allows {
            // A source must allow a whole filter. Only the access control list grants a subscription for a part.
            self.parts.retain(|part| !part.allows || matches!(part.by, Decider::Acl(_)));
        } else if self.parts.iter().all(|part| part.allows) {
            self.parts.clear();
        }
        let (parts, valid_for, is_remote, naming) = (self.parts, self.valid_for, self.is_remote, self.naming);
        let mut decision = Decision { parts, valid_for, is_remote, naming, ..Decision::of_whole(allows, by) };
        if decision.parts.is_empty() || !decision.has_readable_part() {
            return decision;
        }
        decision.grant = Grant::Part;
        // The node that chooses a member does not know its user, so the group would lose the messages that this one may not read.
        if mode == AclMode::Strict || self.request.is_shared() || self.request.action == Action::Publish {
            let denied = decision.parts.iter().find(|part| !part.allows);
            decision.by = denied.map_or_else(|| Decider::Broker(PARTLY_READABLE.into()), |part| part.by.clone());
            decision.grant = Grant::Nothing;
        }
        decision
    }

    /// Puts the vetoes before a rule that allows this filter.
    fn apply_vetoes(&mut self, allowed: &str) {
        let within = |veto: &Part| Some(Part { filter: intersection(&veto.filter, allowed)?, ..veto.clone() });
        self.parts.extend(self.vetoes.iter().filter_map(within));
    }
}
