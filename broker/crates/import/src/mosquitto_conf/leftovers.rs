//! The settings of Mosquitto that no step translates, after mosquitto.conf(5) of its releases 1.6 to 2.1.

use super::Translation;
use super::settings::Section;
use crate::effects::Effect::{Differs, Ignored, Lost, SameIf, Tuning};
use crate::effects::{Defaults, QUEUES_ARE_UNLIMITED, Table, lookup};
use crate::translation::is_among;

/// The defaults that do not come along: of the broker, and of each `connection`.
pub(super) const DEFAULTS: &Defaults = &[("max_queued_messages", "1000", QUEUES_ARE_UNLIMITED)];
pub(super) const BRIDGE_DEFAULTS: &Defaults =
    &[("notifications", "true", OWN_STATE), ("keepalive_interval", "60", OWN_PINGS)];

const OWN_STATE: &str = "the bridge reports its state on $bridges/NAME of this broker only";
const OWN_PINGS: &str = "the bridge pings the other broker after a few seconds of silence; mind that on a metered link";

/// A key without a row is lost. Mosquitto ignores no unknown key, so one that it does not know may be of a later release.
const SETTINGS: &Table = &[
    (
        "allow_duplicate_messages bridge_insecure bridge_require_ocsp disable_client_cert_date_checks enable_control_api notifications \
         notifications_local_only queue_qos0_messages require_certificate upgrade_outgoing_qos use_identity_as_username \
         use_subject_as_username use_username_as_clientid",
        SameIf("false 0"),
    ),
    ("allow_zero_length_clientid retain_available", SameIf("true 1")),
    ("max_qos maximum_qos", SameIf("2")),
    ("start_type", SameIf("automatic")),
    ("tls_keyform", SameIf("pem")),
    ("accept_protocol_versions", SameIf("3,4,5")),
    ("websockets_origin", Ignored("its listener has no WebSockets")),
    ("remote_password password", Ignored("Mosquitto sends no password without a user name")),
    ("retry_interval store_clean_interval", Ignored("Mosquitto 2 does not read it any more")),
    (
        "cafile capath crlfile tls_version",
        Ignored("Mosquitto uses it only with a certfile, and a crlfile only with require_certificate"),
    ),
    (
        "persistence retained_persistence persistence_file persistence_location autosave_interval autosave_on_changes",
        Tuning("brokers always store their state on volumes; copy retained messages with `ctl import --retained`"),
    ),
    (
        "log_dest log_facility log_timestamp log_timestamp_format log_type connection_messages websockets_log_level",
        Tuning("brokers log to standard error; see log.filter"),
    ),
    ("pid_file user", Tuning("Kubernetes or a service manager runs the broker")),
    ("memory_limit", Tuning("brokers keep within resources.limits.memory")),
    ("socket_domain", Tuning("the Service has the addresses; see service.ipFamilies")),
    (
        "set_tcp_nodelay retain_expiry_interval websockets_headers_size packet_buffer_size max_inflight_bytes max_topic_alias \
         max_topic_alias_broker",
        Tuning("the broker has its own defaults; see limits"),
    ),
    (
        "global_max_clients global_max_connections",
        Tuning("the broker keeps within its memory; see listeners[].connectionsMax for a fixed number"),
    ),
    (
        "ciphers ciphers_tls1.3 dhparamfile bridge_ciphers bridge_ciphers_tls1.3 bridge_tls_version",
        Tuning("TLS is 1.2 or 1.3, with fixed ciphers"),
    ),
    (
        "local_clientid local_username local_password local_cleansession",
        Tuning("the bridge has a user and a queue of its own"),
    ),
    (
        "restart_timeout idle_timeout threshold round_robin try_private bridge_attempt_unsubscribe bridge_max_topic_alias \
         bridge_max_packet_size bridge_receive_maximum bridge_reload_type bridge_tcp_keepalive bridge_tcp_user_timeout",
        Tuning("the bridge stays connected, and reconnects by itself"),
    ),
    ("cleansession bridge_session_expiry_interval", Tuning("the bridge keeps its messages while it is disconnected")),
    ("max_qos maximum_qos", Differs("clients may use every QoS")),
    ("queue_qos0_messages", Differs("a session keeps only messages of QoS 1 and 2 while its client is away")),
    ("allow_duplicate_messages", Differs("a client gets one copy of a message that several of its filters match")),
    (
        "auto_id_prefix listener_auto_id_prefix",
        Differs("the broker has its own form for the client ids that it assigns"),
    ),
    ("start_type", Differs("the bridge stays connected, also while it has no messages")),
    ("keepalive_interval", Differs(OWN_PINGS)),
    ("bridge_bind_address", Differs("the system chooses the address from which the bridge connects")),
    ("notifications notifications_local_only", Differs(OWN_STATE)),
    ("notification_topic", Lost(OWN_STATE)),
    ("bind_interface", Lost("every pod can reach the port; restrict that with listeners[].from")),
    (
        "use_subject_as_username",
        Lost("a certificate names its user by the common name or an alternative name; see tls.userFrom"),
    ),
    ("use_identity_as_username", Lost("it needs a certfile and require_certificate")),
    ("use_username_as_clientid", Lost("clients keep their own ids, but cannot take those of other users")),
    ("clientid_prefixes", Lost("clients may have any id; a rule with clientidRe can deny them topics")),
    (
        "enable_proxy_protocol proxy_protocol_v2_require_tls",
        Lost("set listeners[].proxyProtocol.from to the addresses of the load balancers"),
    ),
    ("bridge_insecure", Lost("the bridge always verifies the name in the other broker's certificate")),
    ("http_dir", Lost("listeners serve no files")),
    ("psk_file bridge_identity", Lost("there is no TLS with pre-shared keys; use certificates")),
];

/// Names the settings that no step has taken.
pub(super) fn name(section: Section, translation: &mut Translation<'_>) {
    for setting in &section.0 {
        let unknown = match setting.key.starts_with("plugin_") || setting.key.starts_with("auth_") {
            true => Lost("no plugin that comes along has it"),
            false => Lost("the resources have no such setting"),
        };
        let effect = lookup(SETTINGS, &setting.key, |values| is_among(setting.first_word(), values));
        effect.unwrap_or(unknown).tell(setting, translation);
    }
}
