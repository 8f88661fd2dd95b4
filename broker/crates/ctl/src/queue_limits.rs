//! What `ctl status` and `ctl finalize` say about the limits of session queues.

use mqtt_admin_api::settings::get_queue_limits;
use mqtt_shard::limits::UNLIMITED;

use crate::admin_client::AdminClient;

/// A line; none if the cluster does not answer.
pub(super) fn describe(broker: &AdminClient) -> String {
    let Ok(queues) = broker.ask(get_queue_limits()) else { return String::new() };
    line([queues.messages_max, queues.bytes_max, queues.per_shard.queue_bytes_max])
}

fn line(limits: [u64; 3]) -> String {
    let limits = ["messages_max", "bytes_max", "per_shard.queue_bytes_max"].into_iter().zip(limits);
    let set =
        Vec::from_iter(limits.filter(|(_, value)| *value != UNLIMITED).map(|(key, value)| format!("{key} {value}")));
    format!("session queues are limited by: {}\n", if set.is_empty() { "the disk".to_owned() } else { set.join(", ") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_limits_that_are_set_are_named() {
        assert_eq!(line([UNLIMITED; 3]), "session queues are limited by: the disk\n");
        assert_eq!(line([7, UNLIMITED, UNLIMITED]), "session queues are limited by: messages_max 7\n");
    }
}
