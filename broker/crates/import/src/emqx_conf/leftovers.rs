//! The settings of EMQX that no step translates, after the schemas of its releases 5.0 to 6.

use super::Emqx;
use super::tree::Node;
use crate::effects::Effect::{self, Differs, Ignored, Lost, SameIf, Tuning};
use crate::effects::{Defaults, QUEUES_ARE_UNLIMITED, Table, lookup};
use crate::translation::is_among;

/// Settings with which EMQX 4 restricts clients.
const OF_VERSION_4: &str = "allow_anonymous acl_nomatch acl_file acl auth loaded_plugins mqtt.allow_anonymous";
/// Settings that EMQX 4 does not have.
const SINCE_VERSION_5: &str = "authentication authorization listeners dashboard.listeners cluster.discovery_strategy";
/// The sections of which steps or rows of the table take parts. Every other section of EMQX is itself in the table.
const SECTIONS: &str = "authentication authorization listeners mqtt zones exhook plugins rewrite auto_subscribe sys_topics rule_engine \
    bridges connectors actions sources gateway retainer psk_authentication banned";

/// The defaults that do not come along.
pub(super) const DEFAULTS: &Defaults = &[
    ("mqtt.max_mqueue_len", "1000", QUEUES_ARE_UNLIMITED),
    ("mqtt.mqueue_store_qos0", "true", NO_QOS_0),
    ("mqtt.session_expiry_interval", "2h", NO_EXPIRY),
    ("delayed", "on", NO_DELAYS),
];
const NO_QOS_0: &str = "a session keeps no messages of QoS 0 while its client is away";
const NO_EXPIRY: &str = "sessions of MQTT 3.1.1 do not expire, unless you set sessions.absenceSecondsMax";
const NO_DELAYS: &str = "$delayed/ is an ordinary topic, like $queue/, and `ctl status` warns if a client uses one";

/// A key stands for all below it.
const SETTINGS: &Table = &[
    ("mqtt.retain_available mqtt.wildcard_subscription mqtt.shared_subscription retainer.enable", SameIf("true")),
    (
        "mqtt.exclusive_subscription mqtt.ignore_loop_deliver mqtt.upgrade_qos mqtt.use_username_as_clientid mqtt.peer_cert_as_clientid \
         mqtt.peer_cert_as_username mqtt.clientid_override mqtt.mqueue_priorities mqtt.mqueue_store_qos0 retainer.stop_publish_clear_msg \
         retainer.msg_expiry_interval_override sys_topics.sys_event_messages.*",
        SameIf("false disabled"),
    ),
    ("mqtt.max_qos_allowed", SameIf("2")),
    ("retainer.msg_expiry_interval", SameIf("0 0s 0ms")),
    ("mqtt.message_expiry_interval listeners.*.*.messages_rate listeners.*.*.bytes_rate", SameIf("infinity")),
    ("schema_registry ai", Ignored("only rules and validations use it")),
    (
        "node cluster rpc license durable_sessions durable_storage durable_timers durable_queues persistent_session_store",
        Tuning("brokers form their own cluster and store their own state"),
    ),
    ("dashboard api_key management", Tuning("the broker has its own console and admin API")),
    (
        "log alarm sysmon prometheus statsd opentelemetry telemetry slow_subs topic_metrics trace stats \
         sys_topics.sys_msg_interval sys_topics.sys_heartbeat_interval",
        Tuning("the broker has its own log and metrics"),
    ),
    (
        "broker conn_congestion force_gc force_shutdown overload_protection crl_cache authentication_settings config_backup_interval \
         mqtt.await_rel_timeout mqtt.max_awaiting_rel mqtt.retry_interval mqtt.keepalive_backoff mqtt.keepalive_multiplier \
         mqtt.keepalive_check_interval mqtt.strict_mode mqtt.mqueue_default_priority mqtt.shared_subscription_initial_sticky_pick \
         mqtt.max_clientid_len mqtt.max_topic_levels listeners.*.*.acceptors listeners.*.*.tcp_options \
         listeners.*.*.proxy_protocol_timeout listeners.*.*.websocket listeners.*.*.parse_unit listeners.*.*.tcp_backend",
        Tuning("the broker has its own defaults; see limits"),
    ),
    // Only those that apply to no listener are left.
    (
        "mqtt.max_packet_size mqtt.max_inflight mqtt.max_subscriptions mqtt.max_topic_alias mqtt.server_keepalive mqtt.idle_timeout \
         mqtt.max_mqueue_len mqtt.shared_subscription_strategy",
        Ignored("it applies to none of the imported listeners"),
    ),
    (
        "limiter mqtt.limiter listeners.*.*.limiter listeners.*.*.messages_rate listeners.*.*.messages_burst listeners.*.*.bytes_rate \
         listeners.*.*.bytes_burst listeners.*.*.max_conn_burst",
        Tuning("the broker slows publishers down by itself; see listeners[].messagesPerSecond for a fixed rate"),
    ),
    (
        "retainer.backend retainer.flow_control retainer.delivery_rate retainer.max_publish_rate retainer.max_payload_size \
         retainer.msg_clear_interval retainer.msg_clear_limit retainer.allow_never_expire",
        Tuning("brokers always store retained messages; copy them with `ctl import --retained`"),
    ),
    (
        "rule_engine.ignore_sys_message rule_engine.jq_function_default_timeout rule_engine.jq_implementation_module rule_engine.ssrf",
        Tuning("there are no rules"),
    ),
    ("mqtt.max_qos_allowed mqtt.subscription_max_qos_rules", Differs("clients may use every QoS")),
    ("mqtt.mqueue_store_qos0", Differs(NO_QOS_0)),
    ("mqtt.mqueue_priorities", Differs("a queue treats all topics alike")),
    ("mqtt.session_expiry_interval", Differs(NO_EXPIRY)),
    ("flapping_detect", Differs("the broker bans nobody by itself; see `ctl ban`")),
    ("delayed", Differs(NO_DELAYS)),
    ("banned.bootstrap_file", Lost("ban its clients with `ctl ban`")),
    ("cluster.links", Lost("a bridge with to.mqtt connects two clusters")),
    ("gateway.* listeners.quic.*", Lost("listeners have MQTT over TCP and WebSocket only")),
    ("psk_authentication", Lost("there is no TLS with pre-shared keys; use certificates")),
    (
        "mqtt.use_username_as_clientid mqtt.peer_cert_as_clientid mqtt.clientid_override",
        Lost("clients keep their own ids, but cannot take those of other users"),
    ),
    ("mqtt.client_attrs_init", Lost("only the answer to a login gives a client attributes")),
    (
        "mqtt.retain_available mqtt.wildcard_subscription mqtt.shared_subscription retainer.enable",
        Lost("the feature is always on; deny it with a rule"),
    ),
    ("sys_topics.sys_event_messages.*", Lost("there are events only when a client connects and disconnects")),
    (
        "retainer.msg_expiry_interval retainer.msg_expiry_interval_override mqtt.message_expiry_interval",
        Lost("a message expires only if its publisher says so"),
    ),
    ("rewrite schema_validation message_transformation", Lost("the broker passes messages on as they are")),
    ("auto_subscribe", Lost("a client subscribes itself")),
    ("mq streams", Lost("declare message queues with `ctl queue declare`")),
    (
        "file_transfer multi_tenancy a2a_registry mqtt.exclusive_subscription mqtt.ignore_loop_deliver mqtt.upgrade_qos \
         mqtt.response_information mqtt.peer_cert_as_username retainer.stop_publish_clear_msg",
        Lost("the broker has no such feature"),
    ),
];
const UNKNOWN: Effect = Ignored("EMQX 5 has no such setting, and only warns about it");

pub(super) fn is_section(key: &str) -> bool {
    is_among(key, SECTIONS) || is_among(key, OF_VERSION_4)
}

/// Whether a setting in this section may change what clients can do.
pub(super) fn matters(section: &str) -> bool {
    is_section(section) || matches!(lookup(SETTINGS, section, |_| false), Some(Lost(_)))
}

/// Leaves out the settings that may have kept any client away.
pub(super) fn take_guards(root: &mut Node, emqx: &mut Emqx<'_>) {
    for hook in ["exhook.servers", "plugins.states"].into_iter().flat_map(|key| root.section(key).into_items()) {
        if !hook.is_disabled() {
            emqx.close(&hook, "there are no hooks and no plugins");
        }
    }
    root.discard("plugins.install_dir plugins.check_interval");
    for misplaced in ["mqtt.authentication", "mqtt.authorization"].into_iter().filter_map(|key| root.take_filled(key)) {
        emqx.close(&misplaced, "EMQX 5 has no such section");
    }
    // EMQX 5 ignores these keys. But if the file is for another broker, the defaults of EMQX 5 would admit everybody.
    let is_version_5 = emqx.is_version_5 || SINCE_VERSION_5.split(' ').any(|key| root.get(key).is_some());
    let strays = root.fields().map(|(key, _)| key).filter(|key| key.starts_with("auth") && is_unknown_section(key));
    let strays: Vec<String> = strays.chain(OF_VERSION_4.split(' ')).map(str::to_owned).collect();
    for stray in strays.iter().filter_map(|key| root.take_filled(key)) {
        if is_version_5 || stray.is("true allow") {
            UNKNOWN.tell(&stray, &mut emqx.translation);
        } else {
            emqx.close(&stray, "it is misspelt or a setting of EMQX 4; remove it if you run EMQX 5");
        }
    }
}

/// Names all that is left of the whole configuration.
pub(super) fn name_all(root: &Node, emqx: &mut Emqx<'_>) {
    if let Some(links) = root.get("cluster.links") {
        name_one(links, emqx);
    }
    name(root, emqx);
}

/// Names the settings of a section that no step has taken, and returns how many of them are lost.
pub(super) fn name(section: &Node, emqx: &mut Emqx<'_>) -> usize {
    section.fields().map(|(_, setting)| name_one(setting, emqx)).sum()
}

fn name_one(setting: &Node, emqx: &mut Emqx<'_>) -> usize {
    // A zone has the sections of the whole.
    let in_zone = setting.key.strip_prefix("zones.").and_then(|rest| rest.split_once('.'));
    let key = in_zone.map_or(setting.key.as_str(), |(_, key)| key);
    if setting.is_empty() || setting.is_disabled() && key != "retainer" {
        return 0;
    }
    let effect = match lookup(SETTINGS, key, |values| setting.is(values)) {
        Some(SameIf(_)) => return 0,
        Some(effect) => effect,
        None if is_unknown_section(&setting.key) => UNKNOWN,
        None if setting.is_object() => return name(setting, emqx),
        // EMQX ignores an unknown variable. It does not start with an unknown key in a file, so that may be of a later release.
        None if emqx.variables.sets(&setting.key) && !is_section(key) => UNKNOWN,
        None => Lost("the broker has no such setting"),
    };
    effect.tell(setting, &mut emqx.translation);
    usize::from(matches!(effect, Lost(_)))
}

fn is_unknown_section(key: &str) -> bool {
    !key.contains('.') && !is_among(key, SECTIONS) && lookup(SETTINGS, key, |_| false).is_none()
}
