//! What the statuses of `MqttQueue`s and `MqttBridge`s share: the condition `Ready`, and the time of the oldest message.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use mqtt_admin_api::monitoring::{BRIDGE_DOWN, CONSUMER_REJECTING, CONSUMER_STALLED, Finding};

use super::verdict::Verdict;
use crate::{
    broker::status::{one_line, whole_seconds},
    resources::condition::READY,
};

/// The time of the oldest message is computed from its age, some time after a broker has told that. Nearer times are the same.
const TIME_TOLERANCE: SignedDuration = SignedDuration::from_secs(5);

/// The reason for each kind of the brokers' findings about a consumer.
pub(crate) const CONSUMER_REASONS: [(&str, &str); 3] =
    [(CONSUMER_STALLED, "Stalled"), (CONSUMER_REJECTING, "Rejecting"), (BRIDGE_DOWN, "BridgeDown")];

impl Verdict {
    /// Repeats what the brokers have found about a group or a bridge.
    pub(crate) fn of_consumer(finding: &Finding) -> Option<Self> {
        let (_, reason) = CONSUMER_REASONS.into_iter().find(|(kind, _)| *kind == finding.kind)?;
        Some(Self::no(reason, one_line(&format!("{} {}", finding.what, finding.next_step))))
    }

    /// A reconcile follows when the cluster can be asked again, so this does not hurry the next round.
    pub(crate) fn unasked(why: &str) -> Self {
        Self::unknown("BrokerUnavailable", format!("the brokers can't be asked: {why}"))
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
