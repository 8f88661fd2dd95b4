//! What a condition is to say, for the statuses of all resources.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use crate::broker::status::whole_seconds;

/// The most characters of a message; the schema allows eight times as many.
const MESSAGE_CHARS_MAX: usize = 4096;

/// A condition without its type and times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Verdict {
    /// `None`: nobody knows.
    pub holds: Option<bool>,
    /// A short reason in CamelCase.
    pub reason: &'static str,
    /// A sentence for people, with the remedy.
    pub message: String,
    /// It usually passes within seconds, without anybody's help.
    pub passes: bool,
}

impl Verdict {
    pub(crate) fn yes(reason: &'static str, message: impl Into<String>) -> Self {
        Self { holds: Some(true), ..Self::no(reason, message) }
    }

    pub(crate) fn no(reason: &'static str, message: impl Into<String>) -> Self {
        Self { holds: Some(false), reason, message: message.into(), passes: false }
    }

    pub(crate) fn not_yet(reason: &'static str, message: impl Into<String>) -> Self {
        Self { passes: true, ..Self::no(reason, message) }
    }

    pub(crate) fn unknown(reason: &'static str, message: impl Into<String>) -> Self {
        Self { holds: None, ..Self::no(reason, message) }
    }

    /// The condition of this type. It keeps the time that it has in `before` while its status stays.
    pub(crate) fn condition(
        &self,
        type_: &str,
        before: &[Condition],
        generation: Option<i64>,
        now: Timestamp,
    ) -> Condition {
        let status = match self.holds {
            Some(true) => "True",
            Some(false) => "False",
            None => "Unknown",
        };
        let same = before.iter().find(|one| one.type_ == type_ && one.status == status);
        Condition {
            type_: type_.to_owned(),
            status: status.to_owned(),
            reason: self.reason.to_owned(),
            message: self.message.chars().take(MESSAGE_CHARS_MAX).collect(),
            observed_generation: generation,
            // In whole seconds, like the API server stores times: the stored status must equal this one.
            last_transition_time: same.map_or(Time(whole_seconds(now)), |same| same.last_transition_time.clone()),
        }
    }
}
