//! Takes the released keys from the sections of a parsed file.

use mqtt_node::config::file as inner;

use super::{
    Admin, Auth, Cluster, Devices, File, Jwt, Limits, Listener, ListenerTls, Logging, LoginServer, Node, PeerTls,
    Presence, Queues, Replication, Sessions, SharedSubscriptions, Storage, Telemetry,
};
use crate::released::convert::fields;

impl From<inner::File> for File {
    fn from(section: inner::File) -> Self {
        fields!(section => Self {
            data_dir, restore_from, awaits_restore, sys_interval_seconds, sys_client_events, allow_control_characters,
            allow_revoked_publishers, copy_per_subscription_identifier, probe_interval_seconds, quotas;
            node: section.node.map(Into::into),
            storage: section.storage.map(Into::into),
            listeners: section.listeners.map(list),
            auth: section.auth.map(Into::into),
            log: section.log.map(Into::into),
            telemetry: section.telemetry.map(Into::into),
            admin: section.admin.map(Into::into),
            cluster: section.cluster.map(Into::into),
            replication: section.replication.map(Into::into),
            sessions: section.sessions.map(Into::into),
            presence: section.presence.map(Into::into),
            queues: section.queues.map(Into::into),
            limits: section.limits.map(Into::into),
            shared_subscriptions: section.shared_subscriptions.map(Into::into),
        })
    }
}

impl From<inner::Node> for Node {
    fn from(section: inner::Node) -> Self {
        fields!(section => Self { name, zone, workers, queue_memory_bytes })
    }
}

impl From<inner::Storage> for Storage {
    fn from(section: inner::Storage) -> Self {
        fields!(section => Self { url, schema, ca_file, accept_weaker, size_bytes })
    }
}

impl From<inner::Sessions> for Sessions {
    fn from(section: inner::Sessions) -> Self {
        fields!(section => Self { absence_seconds_max })
    }
}

impl From<inner::Presence> for Presence {
    fn from(section: inner::Presence) -> Self {
        fields!(section => Self { enabled, users, client_ids, offline_delay_seconds, offline_expiry_seconds })
    }
}

impl From<inner::Listener> for Listener {
    fn from(section: inner::Listener) -> Self {
        fields!(section => Self {
            url, allow_anonymous, proxy_protocol, proxy_protocol_from, origins, connections_max, connections_per_second,
            messages_per_second, bytes_per_second;
            tls: section.tls.map(Into::into),
        })
    }
}

impl From<inner::ListenerTls> for ListenerTls {
    fn from(section: inner::ListenerTls) -> Self {
        fields!(section => Self { certificates, min_version, client_ca_file, crl_file, client_certificates, user_from })
    }
}

impl From<inner::Auth> for Auth {
    fn from(section: inner::Auth) -> Self {
        fields!(section => Self {
            password_file, acl_file, acl_mode, client_id;
            devices: section.devices.map(Into::into),
            jwt: section.jwt.map(list),
            http: section.http.map(Into::into),
        })
    }
}

impl From<inner::Devices> for Devices {
    fn from(section: inner::Devices) -> Self {
        fields!(section => Self { rules, user_prefixes, password_file })
    }
}

impl From<inner::Jwt> for Jwt {
    fn from(section: inner::Jwt) -> Self {
        fields!(section => Self {
            audience, audience_claim, jwks_file, jwks_url, jwks_ca_file, jwks_refresh_seconds, algorithms,
            user_claim, user_prefix, rules_claim, known_users, clock_skew_seconds;
            issuer: section.issuer.unwrap_or_default(),
        })
    }
}

impl From<inner::LoginServer> for LoginServer {
    fn from(section: inner::LoginServer) -> Self {
        fields!(section => Self {
            url, ca_file, token_file, timeout_ms, cache_seconds, without_answer, known_seconds, format,
        })
    }
}

impl From<inner::Logging> for Logging {
    fn from(section: inner::Logging) -> Self {
        fields!(section => Self { format, filter })
    }
}

impl From<inner::Telemetry> for Telemetry {
    fn from(section: inner::Telemetry) -> Self {
        fields!(section => Self { otlp_endpoint, service_name, headers, ca_file })
    }
}

impl From<inner::Admin> for Admin {
    fn from(section: inner::Admin) -> Self {
        fields!(section => Self { listen, probe_listen, token_file, read_token_file, open_metrics, allow_anonymous })
    }
}

impl From<inner::Queues> for Queues {
    fn from(section: inner::Queues) -> Self {
        fields!(section => Self { overflow, messages_max, bytes_max, classes, per_shard })
    }
}

impl From<inner::Cluster> for Cluster {
    fn from(section: inner::Cluster) -> Self {
        fields!(section => Self { listen, advertise, peers, bootstrap, bootstrap_marker, initial_version, tls })
    }
}

impl From<inner::PeerTls> for PeerTls {
    fn from(section: inner::PeerTls) -> Self {
        fields!(section => Self { ca_file, cert_file, key_file, names })
    }
}

impl From<inner::Replication> for Replication {
    fn from(section: inner::Replication) -> Self {
        fields!(section => Self {
            factor, shards, repair_after_seconds, take_over_after_seconds, commit_delay_ms, pause_max_ms,
        })
    }
}

impl From<inner::SharedSubscriptions> for SharedSubscriptions {
    fn from(section: inner::SharedSubscriptions) -> Self {
        fields!(section => Self { strategy })
    }
}

impl From<inner::Limits> for Limits {
    fn from(section: inner::Limits) -> Self {
        fields!(section => Self {
            packet_bytes_max, connect_bytes_max, receive_maximum, in_flight_max, waiting_items_max, waiting_bytes_max,
            output_bytes_max, subscriptions_max, overlapping_max, subscription_bytes_max, awaited_max,
            topic_aliases_max, persistent_topic_aliases_max, keep_alive_seconds_max, connections_max, connect_ms,
            linger_ms, congestion_ms, stall_ms, peer_batches_max, memory_bytes,
        })
    }
}

fn list<A: Into<B>, B>(all: Vec<A>) -> Vec<B> {
    all.into_iter().map(A::into).collect()
}
