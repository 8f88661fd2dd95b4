//! The finding that names a subscriber for which publishers wait.

use mqtt_admin_api::monitoring::{Finding, Severity};
use mqtt_frontend::client_log::SlowSubscriber;

pub(super) fn finding(SlowSubscriber { client_id, publisher }: &SlowSubscriber) -> Finding {
    let what = format!("Subscriber {client_id} does not keep up, and slows down its publishers, such as {publisher}.");
    let next_step = "Let it read faster, share its subscription among more clients, or subscribe at QoS 0 if it may lose messages. \
                     With a persistent session, its messages wait on disk instead.";
    Finding {
        client_id: Some(client_id.clone()),
        ..Finding::new("slow_subscriber", Severity::Warning, what, next_step)
    }
}
