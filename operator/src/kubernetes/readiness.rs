//! What the statuses of `MqttQueue`s and `MqttBridge`s share: the condition `Ready`, and the time of the oldest message.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use mqtt_admin_api::monitoring::{BRIDGE_DOWN, CONSUMER_REJECTING, CONSUMER_STALLED, Finding};

use crate::broker::status::one_line;
use crate::{broker::status::whole_seconds, resources::condition::READY};

/// The time of the oldest message is computed from its age, some time after a broker has told that. Nearer times are the same.
const TIME_TOLERANCE: SignedDuration = SignedDuration::from_secs(5);

/// The condition `Ready` without its times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Verdict {
    /// `None`: nobody knows.
    pub ready: Option<bool>,
    /// A short reason in CamelCase.
    pub reason: &'static str,
    /// A sentence with the remedy.
    pub message: String,
    /// It usually passes within seconds, without anybody's help.
    pub passes: bool,
}

/// The reason for each kind of the brokers' findings about a consumer.
pub(crate) const CONSUMER_REASONS: [(&str, &str); 3] =
    [(CONSUMER_STALLED, "Stalled"), (CONSUMER_REJECTING, "Rejecting"), (BRIDGE_DOWN, "BridgeDown")];

impl Verdict {
    /// Repeats what the brokers have found about a group or a bridge.
    pub(crate) fn of_consumer(finding: &Finding) -> Option<Self> {
        let (_, reason) = CONSUMER_REASONS.into_iter().find(|(kind, _)| *kind == finding.kind)?;
        Some(Self::no(reason, one_line(&format!("{} {}", finding.what, finding.next_step))))
    }

    pub(crate) fn yes(reason: &'static str, message: impl Into<String>) -> Self {
        Self { ready: Some(true), ..Self::no(reason, message) }
    }

    pub(crate) fn no(reason: &'static str, message: impl Into<String>) -> Self {
        Self { ready: Some(false), reason, message: message.into(), passes: false }
    }

    pub(crate) fn not_yet(reason: &'static str, message: impl Into<String>) -> Self {
        Self { passes: true, ..Self::no(reason, message) }
    }

    /// A reconcile follows when the cluster can be asked again, so this does not hurry the next round.
    pub(crate) fn unknown(why: &str) -> Self {
        Self { ready: None, ..Self::no("BrokerUnavailable", format!("the brokers can't be asked: {why}")) }
    }

    /// The condition. It keeps the time of the one `before` while its status stays.
    pub(crate) fn condition(&self, before: Option<&Condition>, generation: Option<i64>, now: Timestamp) -> Condition {
        let status = match self.ready {
            Some(true) => "True",
            Some(false) => "False",
            None => "Unknown",
        };
        let since = before.filter(|before| before.status == status).map(|before| before.last_transition_time.clone());
        Condition {
            type_: READY.to_owned(),
            status: status.to_owned(),
            reason: self.reason.to_owned(),
            message: self.message.clone(),
            observed_generation: generation,
            last_transition_time: since.unwrap_or_else(|| Time(whole_seconds(now))),
        }
    }
}

/// The condition `Ready` among these.
pub(crate) fn ready(conditions: &[Condition]) -> Option<&Condition> {
    conditions.iter().find(|one| one.type_ == READY)
}

/// When the oldest message of a backlog was stored. An age would have to be written again and again.
pub(crate) fn oldest_message_time(
    age_seconds: Option<u64>,
    backlog: Option<u64>,
    before: Option<&Time>,
    now: Timestamp,
) -> Option<Time> {
    let age = age_seconds.filter(|age| *age > 0 || backlog > Some(0))?;
    let time = whole_seconds(now.checked_sub(SignedDuration::from_secs(age.cast_signed())).ok()?);
    Some(before.filter(|before| before.0.duration_since(time).abs() <= TIME_TOLERANCE).cloned().unwrap_or(Time(time)))
}
