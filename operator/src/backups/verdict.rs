//! What a condition of a backup, a schedule or a restore is to say.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use crate::broker::status::whole_seconds;

/// The most characters of a message.
const MESSAGE_CHARS_MAX: usize = 4096;

/// A condition without its type and times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Verdict {
    pub is_true: bool,
    /// A short reason in CamelCase.
    pub reason: &'static str,
    /// A sentence for people.
    pub message: String,
}

impl Verdict {
    pub(super) fn yes(reason: &'static str, message: impl Into<String>) -> Self {
        Self { is_true: true, reason, message: message.into() }
    }

    pub(super) fn no(reason: &'static str, message: impl Into<String>) -> Self {
        Self { is_true: false, reason, message: message.into() }
    }

    /// The condition of this type. It keeps the time that it has in `before` while its status stays.
    pub(crate) fn condition(
        &self,
        type_: &str,
        before: &[Condition],
        observed_generation: Option<i64>,
        now: Timestamp,
    ) -> Condition {
        let status = if self.is_true { "True" } else { "False" };
        let same = before.iter().find(|one| one.type_ == type_ && one.status == status);
        Condition {
            type_: type_.to_owned(),
            status: status.to_owned(),
            reason: self.reason.to_owned(),
            message: self.message.chars().take(MESSAGE_CHARS_MAX).collect(),
            observed_generation,
            last_transition_time: same.map_or(Time(whole_seconds(now)), |same| same.last_transition_time.clone()),
        }
    }
}
