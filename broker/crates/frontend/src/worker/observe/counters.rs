//! The counters of a worker: plain numbers, published once per tick for `/metrics` and `$SYS`.

use std::sync::atomic::{AtomicU64, Ordering};

use mqtt_model::protocol::ReasonCode;
use mqtt_runtime::latency::PublishedLatencies;

macro_rules! counters {
    ($(#[doc = $doc:literal] $name:ident,)*) => {
        /// The counters of a worker while it counts.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Counters {
            $(#[doc = $doc] pub $name: u64,)*
        }

        /// The counters of a worker for other threads.
        #[derive(Debug, Default)]
        pub struct PublishedCounters {
            $($name: AtomicU64,)*
            /// How long PUBACK and PUBREC took.
            pub acknowledged: PublishedLatencies,
            /// Clients whose TLS handshake or CONNECT waits for admission.
            pub clients_waiting: AtomicU64,
            /// Not in [`Counters`], where another field would break the programs that construct one.
            pub(super) dropped_subscriber_refused: AtomicU64,
        }

        impl PublishedCounters {
            /// Publishes `counters` to other threads.
            pub fn publish(&self, counters: &Counters) {
                $(self.$name.store(counters.$name, Ordering::Relaxed);)*
            }

            /// The published counters.
            pub fn read(&self) -> Counters {
                Counters {
                    $($name: self.$name.load(Ordering::Relaxed),)*
                }
            }
        }

        impl Counters {
            /// Every counter with its name and description.
            pub fn named(&self) -> impl Iterator<Item = (&'static str, &'static str, u64)> {
                [$((stringify!($name), $doc, self.$name),)*].into_iter()
            }
        }
    };
}

counters! {
    /// Open connections, from accept on.
    connections,
    /// Sessions with a connected client.
    sessions,
    /// Connections accepted.
    connections_accepted,
    /// Connections closed because the worker had connections_max.
    connections_refused,
    /// CONNECT packets refused.
    connects_refused,
    /// CONNECT packets refused because the credentials were wrong or missing.
    authentications_failed,
    /// Connections closed because of a malformed packet or a protocol error.
    protocol_errors,
    /// Connections closed because the client sent nothing within one and a half times its keep-alive.
    keep_alive_timeouts,
    /// Bytes received from clients.
    bytes_received,
    /// Bytes sent to clients.
    bytes_sent,
    /// PUBLISH packets received from clients.
    messages_received,
    /// PUBLISH packets sent to clients.
    messages_sent,
    /// The client did not keep up.
    dropped_slow_client,
    /// Connections closed because messages above QoS 0 waited for a client that took none.
    disconnected_slow_client,
    /// Connections closed because memory was scarce and they held much of it in unfinished packets or unread messages.
    disconnected_memory,
    /// Connections closed because a message of a message queue was not acknowledged within the timeout of its group.
    disconnected_ack_timeout,
    /// The client accepts no packet so large (Maximum Packet Size).
    dropped_too_large,
    /// The message expired.
    dropped_expired,
    /// QoS 0: this node had no contact to a majority.
    dropped_not_serving,
    /// The publisher may not publish to the topic.
    dropped_not_authorized,
    /// The retained message or will has a control character in its topic.
    dropped_control_character,
    /// The last member of the shared subscription had left.
    dropped_without_member,
    /// Subscriptions that the access control list refused.
    subscriptions_denied,
    /// Messages that matched a subscription and were not sent, because its client may not read their topic.
    deliveries_denied,
    /// CONNECT was not accepted, or a TLS handshake that had begun was not completed, in the time that `connect_ms` gives.
    refused_connect_ms,
    /// A packet was larger than `packet_bytes_max`.
    refused_packet_bytes_max,
    /// A publish found a queue, the retained messages, an outbox or the disk full.
    refused_publish_quota,
    /// The client had too many open QoS 2 exchanges.
    refused_exchanges_max,
    /// The client had more than `receive_maximum` unacknowledged publishes.
    refused_receive_maximum,
    /// The client id did not belong to the user, or had a session of another user.
    refused_client_id,
    /// A shard had the maximum number of sessions, or no space on its disk.
    refused_session_quota,
    /// The user had more persistent sessions than remained for others, or most of them while memory was full.
    refused_session_share,
    /// The session had as many subscriptions, or as large ones, as it or its node may, or its user more than remained for others or than memory allowed.
    refused_subscriptions_max,
    /// Too many subscriptions of the session could match the same message.
    refused_overlapping_max,
    /// A client id, topic, filter or property had a control character.
    refused_control_character,
    /// A topic alias was above `topic_aliases_max` or `persistent_topic_aliases_max`.
    refused_topic_aliases_max,
    /// QoS 0: the broker's memory was scarce.
    dropped_memory,
    /// The broker's memory was scarce.
    refused_memory,
    /// Messages passed to other workers of the node.
    forwarded_to_workers,
    /// Messages passed to other nodes and to shards.
    forwarded_to_cluster,
    /// The user had as many clients on this node as it may have.
    refused_user_connections,
    /// Times the broker stopped reading from a client that had sent more than it may in a second.
    clients_paced,
    /// Times the broker stopped reading from a publisher because a receiver did not keep up.
    publishers_slowed,
}

impl PublishedCounters {
    /// Every counter with its name and description, also those that [`Counters`] lacks.
    pub fn named(&self) -> Vec<(&'static str, &'static str, u64)> {
        let refused = (
            "dropped_subscriber_refused",
            "The subscriber answered with an error code in PUBACK or PUBREC.",
            self.dropped_subscriber_refused.load(Ordering::Relaxed),
        );
        self.read().named().chain([refused]).collect()
    }
}

impl Counters {
    /// Counts a connection that ends because its client has violated the protocol or a limit.
    pub(crate) fn count_violation(&mut self, reason: ReasonCode) {
        self.protocol_errors += 1;
        match reason {
            ReasonCode::PACKET_TOO_LARGE => self.refused_packet_bytes_max += 1,
            ReasonCode::QUOTA_EXCEEDED => self.refused_exchanges_max += 1,
            ReasonCode::RECEIVE_MAXIMUM_EXCEEDED => self.refused_receive_maximum += 1,
            ReasonCode::TOPIC_ALIAS_INVALID => self.refused_topic_aliases_max += 1,
            _ => {}
        }
    }
}
