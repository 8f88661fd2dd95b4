//! Who may be a member of a declared group. A member takes messages for good, so it must acknowledge them, and the right to read them
//! is not enough.

use mqtt_auth::{Decision, TopicRequest};
use mqtt_model::message::QoS;
use mqtt_model::protocol::ReasonCode;

use crate::client_log::Happened;
use crate::connection::ConnectionKey;
use crate::worker::Core;

/// The reason code of a refusal, and its words.
type Refusal = (ReasonCode, String);

impl Core {
    /// Refuses a filter of a SUBSCRIBE that would make an unfit member. `decision` has allowed it, if there are rules.
    pub(crate) fn check_member(
        &mut self,
        key: ConnectionKey,
        request: TopicRequest<'_>,
        decision: Option<&Decision>,
    ) -> Result<(), ReasonCode> {
        if !self.router.is_declared_group(request.topic) {
            return Ok(());
        }
        let Some((code, words)) = refusal(request, decision.is_none_or(Decision::admits_member)) else { return Ok(()) };
        self.connections.counters.subscriptions_denied += 1;
        self.log_denied_as(key, Happened::SubscribeDenied, (code, &words), request.topic);
        Err(code)
    }

    /// Whether a subscription that a client has may take the messages of its group. It may be older than the group, or than the rules.
    pub(super) fn admit_member(&mut self, slot: u32, request: TopicRequest<'_>) -> bool {
        let Some(connection) = self.connections.at(slot) else { return false };
        let decision = match connection.extras.rights() {
            Some(rights) => rights.decide_again(&self.policy, request),
            None => connection.client().map(|client| self.policy.decide_by_acl(client, request)),
        };
        let Some((code, words)) = refusal(request, decision.is_some_and(|decision| decision.admits_member())) else {
            return true;
        };
        if self.router.is_declared_group(request.topic) {
            let key = ConnectionKey { slot, generation: connection.generation };
            self.log_denied_as(key, Happened::SubscribeDenied, (code, &words), request.topic);
        }
        false
    }
}

fn refusal(TopicRequest { topic, qos, .. }: TopicRequest<'_>, is_named: bool) -> Option<Refusal> {
    const MEMBER: &str = "a member of the group of a message queue";
    if !is_named {
        let words = format!("{MEMBER} needs a rule that names the group, such as `topic read {topic}`");
        return Some((ReasonCode::NOT_AUTHORIZED, words));
    }
    let words = || format!("{MEMBER} must acknowledge its messages; subscribe at QoS 1");
    (qos == QoS::AtMostOnce).then(|| (ReasonCode::UNSPECIFIED_ERROR, words()))
}
