//! Who may be a member of a declared group. A member takes messages for good, so it must acknowledge them, and the right to read them
//! is not enough.

use mqtt_auth::TopicRequest;
use mqtt_model::message::QoS;
use mqtt_model::protocol::ReasonCode;

use crate::client_log::Happened;
use crate::connection::ConnectionKey;
use crate::worker::Core;

impl Core {
    /// Refuses a subscription that would make an unfit member. `is_named` says whether the rules admit it.
    pub(crate) fn check_member(
        &mut self,
        key: ConnectionKey,
        TopicRequest { topic, qos, .. }: TopicRequest<'_>,
        is_named: bool,
    ) -> Result<(), ReasonCode> {
        let (code, lack) = match (is_named, qos) {
            (false, _) => {
                (ReasonCode::NOT_AUTHORIZED, format!("needs a rule that names the group, such as `topic read {topic}`"))
            }
            (true, QoS::AtMostOnce) => {
                (ReasonCode::UNSPECIFIED_ERROR, "must acknowledge its messages; subscribe at QoS 1".to_owned())
            }
            (true, _) => return Ok(()),
        };
        if self.router.is_declared_group(topic) {
            let words = format!("a member of the group of a message queue {lack}");
            self.log_denied_as(key, Happened::SubscribeDenied, (code, &words), topic);
        }
        Err(code)
    }
}
