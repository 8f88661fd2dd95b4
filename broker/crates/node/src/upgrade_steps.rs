//! What releases have changed in the configuration of the broker. Each removed key is also under "Removed names" on its release's page
//! in `docs/src/upgrading`.

use mqtt_runtime::upgrade_steps::Changes;

use crate::config::flags::Run;

const NO_DROPS: &str = "delete it: a full store drops nothing, and makes publishers wait. To lose old messages instead, set \
    `sessions.absence_seconds_max`, or `queues.messages_max` or `queues.bytes_max` with `queues.overflow`";

pub(crate) const CHANGES: Changes<Run> = Changes {
    removed_keys: &[
        (
            "consumer_stall_seconds",
            "write `consumer_stall_seconds: VALUE` under `queues:` instead, unless it is there already",
        ),
        ("drop_floor_percent", NO_DROPS),
        ("queues.drop_floor_percent", NO_DROPS),
        ("sessions.forgotten_after_seconds", NO_DROPS),
        (
            "tcp_keepalive_seconds",
            "write `tcp_keepalive_seconds: VALUE` under `limits:` instead, unless it is there already",
        ),
        (
            "wait_for_slow_subscribers",
            "write `wait_for_slow_subscribers: VALUE` under `limits:` instead, unless it is there already",
        ),
        ("sessions.drop_for_other_receivers", "delete it, since it had no effect"),
        ("cluster.initial_version", "delete it: a cluster that exists keeps its version, and a new one has the newest"),
    ],
    rules: &[crate::config::password_is_protected],
};
