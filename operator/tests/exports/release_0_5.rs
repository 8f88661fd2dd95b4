//! The exports of release 0.5, from e2e/releases/exports. Never edit them.

use mqtt_operator as lib;

use crate::any;

use lib::api as _;
const _: fn() = || {
    use lib::api::Access as It;
    if let It::All = any() {}
    if let It::Publish = any() {}
    if let It::Subscribe = any() {}
    match any::<It>() { It::All { .. } | It::Publish { .. } | It::Subscribe { .. } => {} }
};
const _: fn() = || {
    use lib::api::AclMode as It;
    if let It::Mosquitto = any() {}
    if let It::Strict = any() {}
    match any::<It>() { It::Mosquitto { .. } | It::Strict { .. } => {} }
};
const _: fn() = || { use lib::api::AclsSecret as It; let _ = It { secret_name: any::<String>(), key: any::<String>() }; };
const _: fn() = || {
    use lib::api::Algorithm as It;
    if let It::RS256 = any() {}
    if let It::RS384 = any() {}
    if let It::RS512 = any() {}
    if let It::PS256 = any() {}
    if let It::PS384 = any() {}
    if let It::PS512 = any() {}
    if let It::ES256 = any() {}
    if let It::ES384 = any() {}
    if let It::EdDSA = any() {}
    match any::<It>() { It::RS256 { .. } | It::RS384 { .. } | It::RS512 { .. } | It::PS256 { .. } | It::PS384 { .. } | It::PS512 { .. } | It::ES256 { .. } | It::ES384 { .. } | It::EdDSA { .. } => {} }
};
const _: fn() = || {
    use lib::api::Amount as It;
    let _ = It::Number(any::<i64>());
    let _ = It::Text(any::<String>());
    match any::<It>() { It::Number { .. } | It::Text { .. } => {} }
};
const _: fn() = || {
    use lib::api::Auth as It;
    let _ = It { allow_anonymous: any::<Option<bool>>(), passwords: any::<Option<lib::api::PasswordsSecret>>(), acls: any::<Option<lib::api::AclsSecret>>(), devices: any::<Option<lib::api::Devices>>(), acl_mode: any::<Option<lib::api::AclMode>>(), allowed_namespaces: any::<Vec<String>>(), confined_namespaces: any::<Vec<lib::api::ConfinedNamespace>>(), service_accounts: any::<Option<lib::api::ServiceAccounts>>(), jwt: any::<Vec<lib::api::Jwt>>(), http: any::<Option<lib::api::LoginServer>>() };
    let _: bool = It::is_empty(any::<&It>());
    let _: bool = It::anonymous(any::<&It>());
    let _: bool = It::has_other_logins(any::<&It>());
    let _: bool = It::makes_users(any::<&It>());
};
const _: fn() = || { use lib::api::BEGIN_ANEW_ANNOTATION as It; let _: &str = It; };
const _: fn() = || {
    use lib::api::BackupPhase as It;
    if let It::Pending = any() {}
    if let It::Running = any() {}
    if let It::Completed = any() {}
    if let It::Failed = any() {}
    if let It::Copied = any() {}
    match any::<It>() { It::Pending { .. } | It::Running { .. } | It::Completed { .. } | It::Failed { .. } | It::Copied { .. } => {} }
    let _: bool = It::is_final(any::<It>());
};
const _: fn() = || { use lib::api::BackupStorage as It; let _ = It { s3: any::<Option<lib::api::S3Storage>>(), volume: any::<Option<lib::api::VolumeStorage>>() }; };
const _: fn() = || { use lib::api::Binding as It; let _ = It { name: any::<String>() }; };
const _: fn() = || { use lib::api::BridgeColumns as It; let _ = It { target: any::<String>(), backlog: any::<String>() }; };
const _: fn() = || { use lib::api::BridgeConnection as It; let _ = It { url: any::<Option<String>>(), user: any::<Option<String>>(), password_secret: any::<Option<lib::api::SecretKey>>(), ca_secret: any::<Option<lib::api::SecretKey>>(), certificate_secret: any::<Option<_>>() }; };
const _: fn() = || { use lib::api::BridgeSource as It; let _ = It { filters: any::<Vec<String>>(), queue: any::<Option<String>>(), group: any::<Option<String>>(), mqtt: any::<Option<_>>(), kafka: any::<Option<_>>() }; };
const _: fn() = || { use lib::api::BridgeTarget as It; let _ = It { postgres: any::<Option<_>>(), mqtt: any::<Option<_>>(), http: any::<Option<_>>(), kafka: any::<Option<_>>() }; };
const _: fn() = || { use lib::api::BrokerRef as It; let _ = It { name: any::<String>(), namespace: any::<Option<String>>() }; };
const _: fn() = || { use lib::api::CA_KEY as It; let _: &str = It; };
const _: fn() = || { use lib::api::CONSENT_LABEL as It; let _: &str = It; };
const _: fn() = || { use lib::api::ClientCa as It; let _ = It { secret_name: any::<String>(), key: any::<String>() }; };
const _: fn() = || { use lib::api::ClientCertificate as It; let _ = It { issuer_ref: any::<Option<lib::api::IssuerRef>>() }; };
const _: fn() = || {
    use lib::api::ClientCertificates as It;
    if let It::Required = any() {}
    if let It::Optional = any() {}
    match any::<It>() { It::Required { .. } | It::Optional { .. } => {} }
};
const _: fn() = || { use lib::api::ClientService as It; let _ = It { type_: any::<lib::api::ServiceType>(), annotations: any::<std::collections::BTreeMap<String, String>>(), labels: any::<std::collections::BTreeMap<String, String>>(), external_traffic_policy: any::<Option<lib::api::ExternalTrafficPolicy>>(), load_balancer_class: any::<Option<String>>(), load_balancer_source_ranges: any::<Option<Vec<String>>>(), ip_family_policy: any::<Option<lib::api::IpFamilyPolicy>>(), ip_families: any::<Option<Vec<lib::api::IpFamily>>>(), traffic_distribution: any::<Option<lib::api::TrafficDistribution>>() }; };
const _: fn() = || { use lib::api::ConfinedNamespace as It; let _ = It { name: any::<String>(), topic_prefixes: any::<Vec<String>>(), name_prefixes: any::<Vec<String>>(), stored_bytes_max: any::<Option<i64>>() }; };
const _: fn() = || { use lib::api::Database as It; let _ = It { url_secret: any::<lib::api::SecretKey>(), ca_secret: any::<Option<lib::api::SecretKey>>(), schema: any::<Option<String>>(), accept_weaker: any::<Option<bool>>() }; };
const _: fn() = || {
    use lib::api::DeletionPolicy as It;
    if let It::Retain = any() {}
    if let It::Delete = any() {}
    match any::<It>() { It::Retain { .. } | It::Delete { .. } => {} }
};
const _: fn() = || { use lib::api::Devices as It; let _ = It { allow: any::<Vec<lib::api::Permission>>(), deny: any::<Vec<String>>(), user_prefixes: any::<Vec<String>>(), passwords: any::<Option<lib::api::SecretParts>>() }; };
const _: fn() = || { use lib::api::DisruptionBudget as It; let _ = It { enabled: any::<bool>(), max_unavailable: any::<Option<i32>>() }; };
const _: fn() = || { use lib::api::Encryption as It; let _ = It { recipients: any::<Vec<String>>(), identity: any::<Option<lib::api::SecretKey>>() }; };
const _: fn() = || {
    use lib::api::ExternalTrafficPolicy as It;
    if let It::Cluster = any() {}
    if let It::Local = any() {}
    match any::<It>() { It::Cluster { .. } | It::Local { .. } => {} }
};
const _: fn() = || { use lib::api::FILE_ANNOTATION as It; let _: &str = It; };
const _: fn() = || {
    use lib::api::Finalize as It;
    if let It::Automatic = any() {}
    if let It::Manual = any() {}
    match any::<It>() { It::Automatic { .. } | It::Manual { .. } => {} }
};
const _: fn() = || { use lib::api::Group as It; let _ = It { name: any::<String>(), order: any::<lib::api::Order>(), ack_timeout_seconds: any::<i32>(), prefetch: any::<i32>(), deliveries_max: any::<i32>(), dead_letter_queue: any::<Option<String>>(), metadata: any::<bool>() }; };
const _: fn() = || { use lib::api::GroupStatus as It; let _ = It { name: any::<String>(), backlog: any::<Option<i64>>(), members: any::<Option<i64>>() }; };
const _: fn() = || {
    use lib::api::ImagePullPolicy as It;
    if let It::Always = any() {}
    if let It::IfNotPresent = any() {}
    if let It::Never = any() {}
    match any::<It>() { It::Always { .. } | It::IfNotPresent { .. } | It::Never { .. } => {} }
    let _: &str = It::as_str(any::<It>());
};
const _: fn() = || {
    use lib::api::IpFamily as It;
    if let It::IPv4 = any() {}
    if let It::IPv6 = any() {}
    match any::<It>() { It::IPv4 { .. } | It::IPv6 { .. } => {} }
};
const _: fn() = || {
    use lib::api::IpFamilyPolicy as It;
    if let It::SingleStack = any() {}
    if let It::PreferDualStack = any() {}
    if let It::RequireDualStack = any() {}
    match any::<It>() { It::SingleStack { .. } | It::PreferDualStack { .. } | It::RequireDualStack { .. } => {} }
};
const _: fn() = || { use lib::api::IssuerRef as It; let _ = It { name: any::<String>(), kind: any::<String>(), group: any::<String>() }; };
const _: fn() = || { use lib::api::JWKS_KEY as It; let _: &str = It; };
const _: fn() = || { use lib::api::JobSettings as It; let _ = It { env: any::<Vec<lib::api::Variable>>(), env_from: any::<Vec<lib::api::VariablesSource>>(), resources: any::<lib::api::Resources>() }; };
const _: fn() = || { use lib::api::Jwt as It; let _ = It { issuer: any::<String>(), audience: any::<Vec<String>>(), audience_claim: any::<Option<String>>(), jwks_url: any::<Option<String>>(), jwks_secret: any::<Option<lib::api::SecretKey>>(), ca_secret: any::<Option<lib::api::SecretKey>>(), refresh_seconds: any::<Option<i32>>(), algorithms: any::<Option<Vec<lib::api::Algorithm>>>(), user_claim: any::<Option<String>>(), user_prefix: any::<Option<String>>(), rules_claim: any::<Option<String>>(), known_users: any::<Option<bool>>(), clock_skew_seconds: any::<Option<i32>>() }; };
const _: fn() = || { use lib::api::Keep as It; let _ = It { seconds: any::<Option<i64>>(), bytes: any::<Option<i64>>() }; };
const _: fn() = || { use lib::api::KeptBackup as It; let _ = It { name: any::<String>(), reason: any::<String>(), message: any::<String>() }; };
const _: fn() = || { use lib::api::KeyRef as It; let _ = It { name: any::<String>(), key: any::<String>() }; };
const _: fn() = || { use lib::api::LISTENERS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::api::LISTENER_NAME_MAX as It; let _: usize = It; };
const _: fn() = || {
    use lib::api::Limits as It;
    let _ = It { packet_bytes_max: any::<Option<i64>>(), connect_bytes_max: any::<Option<i64>>(), receive_maximum: any::<Option<i64>>(), in_flight_max: any::<Option<i64>>(), waiting_items_max: any::<Option<i64>>(), waiting_bytes_max: any::<Option<i64>>(), output_bytes_max: any::<Option<i64>>(), subscriptions_max: any::<Option<i64>>(), overlapping_max: any::<Option<i64>>(), subscription_bytes_max: any::<Option<i64>>(), awaited_max: any::<Option<i64>>(), topic_aliases_max: any::<Option<i64>>(), persistent_topic_aliases_max: any::<Option<i64>>(), keep_alive_seconds_max: any::<Option<i64>>(), connections_max: any::<Option<i64>>(), connect_ms: any::<Option<i64>>(), linger_ms: any::<Option<i64>>(), congestion_ms: any::<Option<i64>>(), stall_ms: any::<Option<i64>>(), peer_batches_max: any::<Option<i64>>(), memory_bytes: any::<Option<i64>>() };
    let _: (&str, i64) = It::set(any::<&It>()).next().expect(any());
};
const _: fn() = || { use lib::api::Listener as It; let _ = It { name: any::<String>(), type_: any::<lib::api::ListenerType>(), port: any::<Option<i32>>(), node_port: any::<Option<i32>>(), tls: any::<Option<lib::api::ListenerTls>>(), allow_anonymous: any::<Option<bool>>(), from: any::<Option<Vec<_>>>(), proxy_protocol: any::<Option<lib::api::ProxyProtocol>>(), origins: any::<Option<Vec<String>>>(), connections_max: any::<Option<i64>>(), connections_per_second: any::<Option<i64>>(), messages_per_second: any::<Option<i64>>(), bytes_per_second: any::<Option<i64>>(), service: any::<Option<lib::api::ClientService>>() }; };
const _: fn() = || { use lib::api::ListenerStatus as It; let _ = It { name: any::<String>(), url: any::<String>(), certificate_expires: any::<Option<_>>() }; };
const _: fn() = || {
    use lib::api::ListenerTls as It;
    let _ = It { secret_name: any::<String>(), issuer_ref: any::<Option<lib::api::IssuerRef>>(), dns_names: any::<Vec<String>>(), further_secret_names: any::<Vec<String>>(), client_ca: any::<Option<lib::api::ClientCa>>(), revocation_lists: any::<Option<lib::api::SecretParts>>(), client_certificates: any::<Option<lib::api::ClientCertificates>>(), user_from: any::<Option<lib::api::UserFrom>>(), min_version: any::<Option<lib::api::TlsVersion>>() };
    let _: &String = It::secret_names(any::<&It>()).next().expect(any());
};
const _: fn() = || {
    use lib::api::ListenerType as It;
    if let It::Mqtt = any() {}
    if let It::Mqtts = any() {}
    if let It::Ws = any() {}
    if let It::Wss = any() {}
    match any::<It>() { It::Mqtt { .. } | It::Mqtts { .. } | It::Ws { .. } | It::Wss { .. } => {} }
    let _: &str = It::scheme(any::<It>());
    let _: &str = It::path(any::<It>());
    let _: i32 = It::default_port(any::<It>());
    let _: bool = It::is_tls(any::<It>());
    let _: bool = It::is_web_socket(any::<It>());
};
const _: fn() = || { use lib::api::LocalBrokerRef as It; let _ = It { name: any::<String>() }; };
const _: fn() = || { use lib::api::Log as It; let _ = It { format: any::<Option<lib::api::LogFormat>>(), filter: any::<Option<String>>() }; };
const _: fn() = || {
    use lib::api::LogFormat as It;
    if let It::Text = any() {}
    if let It::Json = any() {}
    match any::<It>() { It::Text { .. } | It::Json { .. } => {} }
};
const _: fn() = || {
    use lib::api::LoginFormat as It;
    if let It::Native = any() {}
    if let It::Emqx = any() {}
    match any::<It>() { It::Native { .. } | It::Emqx { .. } => {} }
};
const _: fn() = || { use lib::api::LoginServer as It; let _ = It { url: any::<String>(), ca_secret: any::<Option<lib::api::SecretKey>>(), token_secret: any::<Option<lib::api::SecretKey>>(), timeout_ms: any::<Option<i32>>(), cache_seconds: any::<Option<i32>>(), without_answer: any::<Option<lib::api::WithoutAnswer>>(), known_seconds: any::<Option<i32>>(), format: any::<Option<lib::api::LoginFormat>>() }; };
const _: fn() = || {
    use lib::api::Monitoring as It;
    let _ = It { enabled: any::<bool>(), interval: any::<Option<String>>(), labels: any::<std::collections::BTreeMap<String, String>>(), api_readers: any::<Vec<String>>() };
    let _: bool = It::has_api_readers(any::<&It>());
};
const _: fn() = || {
    use lib::api::MqttBackup as It;
    let _ = It { metadata: any(), spec: any::<lib::api::MqttBackupSpec>(), status: any::<Option<lib::api::MqttBackupStatus>>() };
    let _: It = It::new(any::<&str>(), any::<lib::api::MqttBackupSpec>());
};
const _: fn() = || {
    use lib::api::MqttBackupSchedule as It;
    let _ = It { metadata: any(), spec: any::<lib::api::MqttBackupScheduleSpec>(), status: any::<Option<lib::api::MqttBackupScheduleStatus>>() };
    let _: It = It::new(any::<&str>(), any::<lib::api::MqttBackupScheduleSpec>());
};
const _: fn() = || { use lib::api::MqttBackupScheduleSpec as It; let _ = It { broker_ref: any::<lib::api::LocalBrokerRef>(), destination: any::<lib::api::BackupStorage>(), schedule: any::<String>(), time_zone: any::<Option<String>>(), keep: any::<i32>(), suspend: any::<bool>(), timeout_seconds: any::<i32>(), encryption: any::<Option<lib::api::Encryption>>(), job: any::<Option<lib::api::JobSettings>>() }; };
const _: fn() = || { use lib::api::MqttBackupScheduleStatus as It; let _ = It { conditions: any::<Vec<_>>(), observed_generation: any::<Option<i64>>(), last_schedule_time: any::<Option<_>>(), last_backup_time: any::<Option<_>>(), due_time: any::<Option<_>>(), kept: any::<Vec<lib::api::KeptBackup>>() }; };
const _: fn() = || { use lib::api::MqttBackupSpec as It; let _ = It { broker_ref: any::<lib::api::LocalBrokerRef>(), destination: any::<lib::api::BackupStorage>(), timeout_seconds: any::<i32>(), encryption: any::<Option<lib::api::Encryption>>(), job: any::<Option<lib::api::JobSettings>>() }; };
const _: fn() = || { use lib::api::MqttBackupStatus as It; let _ = It { conditions: any::<Vec<_>>(), observed_generation: any::<Option<i64>>(), phase: any::<lib::api::BackupPhase>(), file: any::<Option<String>>(), location: any::<Option<String>>(), time: any::<Option<_>>(), bytes: any::<Option<i64>>(), size: any::<Option<String>>(), verified: any::<bool>(), cluster: any::<Option<String>>(), jobs: any::<Option<i32>>() }; };
const _: fn() = || {
    use lib::api::MqttBridge as It;
    let _ = It { metadata: any(), spec: any::<lib::api::MqttBridgeSpec>(), status: any::<Option<lib::api::MqttBridgeStatus>>() };
    let _: It = It::new(any::<&str>(), any::<lib::api::MqttBridgeSpec>());
};
const _: fn() = || { use lib::api::MqttBridgeSpec as It; let _ = It { broker_ref: any::<lib::api::BrokerRef>(), broker: any::<lib::api::BridgeConnection>(), from: any::<lib::api::BridgeSource>(), condition: any::<Option<String>>(), to: any::<Option<lib::api::BridgeTarget>>(), id_suffix: any::<Option<String>>(), resources: any::<lib::api::Resources>() }; };
const _: fn() = || { use lib::api::MqttBridgeStatus as It; let _ = It { conditions: any::<Vec<_>>(), observed_generation: any::<Option<i64>>(), status_topic: any::<Option<String>>(), remote_id: any::<Option<String>>(), target: any::<Option<String>>(), backlog: any::<Option<i64>>(), oldest_message_time: any::<Option<_>>(), last_error: any::<Option<String>>(), last_error_time: any::<Option<_>>(), columns: any::<Option<lib::api::BridgeColumns>>() }; };
const _: fn() = || {
    use lib::api::MqttBroker as It;
    let _ = It { metadata: any(), spec: any::<lib::api::MqttBrokerSpec>(), status: any::<Option<lib::api::MqttBrokerStatus>>() };
    let _: It = It::new(any::<&str>(), any::<lib::api::MqttBrokerSpec>());
};
const _: fn() = || {
    use lib::api::MqttBrokerSpec as It;
    let _ = It { replicas: any::<i32>(), image: any::<Option<String>>(), version: any::<Option<String>>(), image_pull_policy: any::<lib::api::ImagePullPolicy>(), upgrade: any::<lib::api::Upgrade>(), listeners: any::<Vec<lib::api::Listener>>(), service: any::<lib::api::ClientService>(), min_ready_seconds: any::<Option<i32>>(), pre_stop_seconds: any::<Option<i32>>(), network_policy: any::<lib::api::NetworkPolicySettings>(), auth: any::<lib::api::Auth>(), replication: any::<lib::api::Replication>(), persistence: any::<lib::api::Persistence>(), storage: any::<Option<lib::api::Storage>>(), restore_from: any::<Option<lib::api::RestoreFrom>>(), resources: any::<lib::api::Resources>(), limits: any::<lib::api::Limits>(), queues: any::<lib::api::Queues>(), sessions: any::<lib::api::Sessions>(), presence: any::<lib::api::Presence>(), rebalance: any::<lib::api::Rebalance>(), shared_subscriptions: any::<lib::api::SharedSubscriptions>(), log: any::<lib::api::Log>(), config: any::<serde_json::Map<String, serde_json::Value>>(), pod_template: any::<serde_json::Map<String, serde_json::Value>>(), spread: any::<lib::api::Spread>(), pod_disruption_budget: any::<lib::api::DisruptionBudget>(), monitoring: any::<lib::api::Monitoring>() };
    let _: lib::api::Served = It::served(any::<&It>()).next().expect(any());
    let _: Option<lib::api::Served> = It::served_to_programs(any::<&It>());
    let _: bool = It::is_anonymous(any::<&It>(), any::<&lib::api::Listener>());
    let _: i32 = It::seconds_until_available(any::<&It>());
    let _: i32 = It::seconds_before_drain(any::<&It>());
    let _: (&str, &str) = It::mounted_secrets(any::<&It>()).next().expect(any());
    let _: Option<(&lib::api::Database, &str)> = It::database(any::<&It>());
};
const _: fn() = || {
    use lib::api::MqttBrokerStatus as It;
    let _ = It { conditions: any::<Vec<_>>(), observed_generation: any::<Option<i64>>(), initialised: any::<bool>(), leaving: any::<Option<String>>(), replicas: any::<i32>(), ready_replicas: any::<i32>(), members: any::<Option<i32>>(), shards_under_replicated: any::<Option<i32>>(), survives: any::<Option<String>>(), connections: any::<Option<i64>>(), sessions: any::<Option<i64>>(), version: any::<Option<String>>(), cluster_version: any::<Option<i64>>(), volume_size: any::<Option<String>>(), storage: any::<Option<String>>(), stores: any::<Vec<lib::api::StoreStatus>>(), binding: any::<Option<lib::api::Binding>>(), endpoint: any::<Option<String>>(), listeners: any::<Vec<lib::api::ListenerStatus>>(), selector: any::<Option<String>>() };
    let _: Option<&_> = It::condition(any::<&It>(), any::<&str>());
    let _: bool = It::is_true(any::<&It>(), any::<&str>());
};
const _: fn() = || {
    use lib::api::MqttQueue as It;
    let _ = It { metadata: any(), spec: any::<lib::api::MqttQueueSpec>(), status: any::<Option<lib::api::MqttQueueStatus>>() };
    let _: It = It::new(any::<&str>(), any::<lib::api::MqttQueueSpec>());
};
const _: fn() = || { use lib::api::MqttQueueSpec as It; let _ = It { broker_ref: any::<lib::api::BrokerRef>(), filters: any::<Vec<String>>(), dead_letters: any::<bool>(), partitions: any::<i32>(), store_qos0: any::<bool>(), messages_max: any::<Option<i64>>(), bytes_max: any::<Option<i64>>(), overflow: any::<lib::api::Overflow>(), keep: any::<lib::api::Keep>(), groups: any::<Vec<lib::api::Group>>(), deletion_policy: any::<lib::api::QueueDeletionPolicy>() }; };
const _: fn() = || { use lib::api::MqttQueueStatus as It; let _ = It { conditions: any::<Vec<_>>(), observed_generation: any::<Option<i64>>(), queue_name: any::<Option<String>>(), backlog: any::<Option<i64>>(), oldest_message_time: any::<Option<_>>(), members: any::<Option<i64>>(), groups: any::<Vec<lib::api::GroupStatus>>(), backlog_url: any::<Option<String>>(), columns: any::<Option<lib::api::QueueColumns>>() }; };
const _: fn() = || {
    use lib::api::MqttUser as It;
    let _ = It { metadata: any(), spec: any::<lib::api::MqttUserSpec>(), status: any::<Option<lib::api::MqttUserStatus>>() };
    let _: It = It::new(any::<&str>(), any::<lib::api::MqttUserSpec>());
};
const _: fn() = || { use lib::api::MqttUserSpec as It; let _ = It { broker_ref: any::<lib::api::BrokerRef>(), username: any::<Option<String>>(), password: any::<Option<lib::api::PasswordSecret>>(), previous_password_seconds: any::<Option<i64>>(), service_account_ref: any::<Option<lib::api::ServiceAccountRef>>(), certificate: any::<Option<lib::api::ClientCertificate>>(), allow: any::<Vec<lib::api::Permission>>(), deny: any::<Vec<String>>(), limits: any::<lib::api::UserLimits>() }; };
const _: fn() = || { use lib::api::MqttUserStatus as It; let _ = It { conditions: any::<Vec<_>>(), observed_generation: any::<Option<i64>>(), connections: any::<Option<i64>>(), binding: any::<Option<lib::api::Binding>>() }; };
const _: fn() = || { use lib::api::NAME_LENGTH_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::api::NameRef as It; let _ = It { name: any::<String>() }; };
const _: fn() = || { use lib::api::NetworkPolicySettings as It; let _ = It { enabled: any::<bool>(), extra_ingress: any::<Vec<_>>(), extra_egress: any::<Option<Vec<_>>>() }; };
const _: fn() = || { use lib::api::OWNER_ANNOTATION as It; let _: &str = It; };
const _: fn() = || {
    use lib::api::Order as It;
    if let It::Topic = any() {}
    if let It::None = any() {}
    match any::<It>() { It::Topic { .. } | It::None { .. } => {} }
};
const _: fn() = || {
    use lib::api::Overflow as It;
    if let It::DropOldest = any() {}
    if let It::DropNewest = any() {}
    if let It::Refuse = any() {}
    match any::<It>() { It::DropOldest { .. } | It::DropNewest { .. } | It::Refuse { .. } => {} }
    let _: &str = It::of_broker(any::<It>());
};
const _: fn() = || { use lib::api::PAUSED_ANNOTATION as It; let _: &str = It; };
const _: fn() = || {
    use lib::api::PasswordSecret as It;
    let _ = It { secret_name: any::<String>(), key: any::<String>(), hashed: any::<Option<bool>>() };
    let _: bool = It::is_hashed(any::<&It>());
};
const _: fn() = || { use lib::api::PasswordsSecret as It; let _ = It { secret_name: any::<String>(), key: any::<String>() }; };
const _: fn() = || { use lib::api::Permission as It; let _ = It { topic: any::<String>(), access: any::<lib::api::Access>() }; };
const _: fn() = || { use lib::api::Persistence as It; let _ = It { size: any::<String>(), storage_class_name: any::<Option<String>>(), deletion_policy: any::<lib::api::DeletionPolicy>() }; };
const _: fn() = || { use lib::api::Presence as It; let _ = It { enabled: any::<Option<bool>>(), users: any::<Option<Vec<String>>>(), client_ids: any::<Option<Vec<String>>>(), offline_delay_seconds: any::<Option<i64>>(), offline_expiry_seconds: any::<Option<i64>>() }; };
const _: fn() = || { use lib::api::ProxyProtocol as It; let _ = It { from: any::<Vec<String>>() }; };
const _: fn() = || { use lib::api::QueueClass as It; let _ = It { name: any::<String>(), user: any::<Option<String>>(), client_id: any::<Option<String>>(), overflow: any::<Option<lib::api::Overflow>>(), messages_max: any::<Option<i64>>(), bytes_max: any::<Option<i64>>() }; };
const _: fn() = || { use lib::api::QueueColumns as It; let _ = It { backlog: any::<String>(), members: any::<String>() }; };
const _: fn() = || {
    use lib::api::QueueDeletionPolicy as It;
    if let It::WhenEmpty = any() {}
    if let It::Discard = any() {}
    if let It::Retain = any() {}
    match any::<It>() { It::WhenEmpty { .. } | It::Discard { .. } | It::Retain { .. } => {} }
};
const _: fn() = || { use lib::api::Queues as It; let _ = It { overflow: any::<lib::api::Overflow>(), messages_max: any::<Option<i64>>(), bytes_max: any::<Option<i64>>(), memory_bytes: any::<Option<i64>>(), classes: any::<Vec<lib::api::QueueClass>>(), per_shard: any::<lib::api::ShardLimits>() }; };
const _: fn() = || { use lib::api::REPLICAS_ACCEPTED_MAX as It; let _: i32 = It; };
const _: fn() = || { use lib::api::REPLICAS_MAX as It; let _: i32 = It; };
const _: fn() = || { use lib::api::RESERVED_CONFIG_KEYS as It; let _: [&str; 10] = It; };
const _: fn() = || { use lib::api::RESERVED_LISTENER_NAMES as It; let _: [&str; 3] = It; };
const _: fn() = || { use lib::api::Rebalance as It; let _ = It { enabled: any::<Option<bool>>(), threshold_percent: any::<Option<i64>>(), rate: any::<Option<i64>>(), return_seconds: any::<Option<i64>>(), persistent_only: any::<Option<bool>>() }; };
const _: fn() = || { use lib::api::Replication as It; let _ = It { factor: any::<Option<i32>>(), shards: any::<i32>(), repair_after_seconds: any::<Option<i32>>(), commit_delay_ms: any::<Option<i32>>(), pause_max_ms: any::<Option<i32>>() }; };
const _: fn() = || {
    use lib::api::Resources as It;
    let _ = It { requests: any::<std::collections::BTreeMap<String, lib::api::Amount>>(), limits: any::<std::collections::BTreeMap<String, lib::api::Amount>>() };
    let _: bool = It::is_empty(any::<&It>());
};
const _: fn() = || { use lib::api::RestoreFrom as It; let _ = It { source: any::<lib::api::BackupStorage>(), file: any::<String>(), identity: any::<Option<lib::api::SecretKey>>(), job: any::<Option<lib::api::JobSettings>>() }; };
const _: fn() = || { use lib::api::S3Storage as It; let _ = It { bucket: any::<String>(), prefix: any::<Option<String>>(), endpoint: any::<Option<String>>(), region: any::<Option<String>>(), secret_name: any::<Option<String>>(), service_account_name: any::<Option<String>>(), ca_secret: any::<Option<lib::api::SecretKey>>() }; };
const _: fn() = || { use lib::api::SCHEDULE_LABEL as It; let _: &str = It; };
const _: fn() = || {
    use lib::api::SecretKey as It;
    let _ = It { name: any::<String>(), key: any::<Option<String>>() };
    let _: (&str, &str) = It::or(any::<&It>(), any::<&str>());
};
const _: fn() = || { use lib::api::SecretParts as It; let _ = It { secret_names: any::<Vec<String>>(), key: any::<Option<String>>() }; };
const _: fn() = || { use lib::api::Served as It; let _ = It { listener: any::<&lib::api::Listener>(), pod_port: any::<i32>(), service_port: any::<i32>() }; };
const _: fn() = || { use lib::api::ServiceAccountRef as It; let _ = It { name: any::<String>() }; };
const _: fn() = || { use lib::api::ServiceAccounts as It; let _ = It { audience: any::<Option<String>>() }; };
const _: fn() = || {
    use lib::api::ServiceType as It;
    if let It::ClusterIP = any() {}
    if let It::NodePort = any() {}
    if let It::LoadBalancer = any() {}
    match any::<It>() { It::ClusterIP { .. } | It::NodePort { .. } | It::LoadBalancer { .. } => {} }
};
const _: fn() = || { use lib::api::Sessions as It; let _ = It { absence_seconds_max: any::<Option<i64>>() }; };
const _: fn() = || { use lib::api::ShardLimits as It; let _ = It { sessions_max: any::<i64>(), sessions_bytes_max: any::<i64>(), retained_messages_max: any::<i64>(), retained_bytes_max: any::<i64>(), queue_bytes_max: any::<Option<i64>>() }; };
const _: fn() = || { use lib::api::SharedSubscriptions as It; let _ = It { strategy: any::<Option<lib::api::Strategy>>() }; };
const _: fn() = || { use lib::api::Spread as It; let _ = It { nodes: any::<lib::api::Spreading>(), zones: any::<lib::api::Spreading>() }; };
const _: fn() = || {
    use lib::api::Spreading as It;
    if let It::Preferred = any() {}
    if let It::Required = any() {}
    match any::<It>() { It::Preferred { .. } | It::Required { .. } => {} }
};
const _: fn() = || {
    use lib::api::Storage as It;
    let _ = It { postgres: any::<Option<lib::api::Database>>(), redis: any::<Option<lib::api::Database>>(), size: any::<Option<String>>() };
    let _: Option<(&lib::api::Database, &str)> = It::database(any::<&It>());
};
const _: fn() = || { use lib::api::StoreStatus as It; let _ = It { broker: any::<String>(), used_bytes: any::<i64>(), free_bytes: any::<Option<i64>>(), fill_percent: any::<Option<i64>>() }; };
const _: fn() = || {
    use lib::api::Strategy as It;
    if let It::RoundRobin = any() {}
    if let It::Random = any() {}
    if let It::Sticky = any() {}
    if let It::HashClient = any() {}
    if let It::HashTopic = any() {}
    match any::<It>() { It::RoundRobin { .. } | It::Random { .. } | It::Sticky { .. } | It::HashClient { .. } | It::HashTopic { .. } => {} }
    let _: &str = It::of_broker(any::<It>());
};
const _: fn() = || { use lib::api::TOKEN_KEY as It; let _: &str = It; };
const _: fn() = || {
    use lib::api::TlsVersion as It;
    if let It::V1_2 = any() {}
    if let It::V1_3 = any() {}
    match any::<It>() { It::V1_2 { .. } | It::V1_3 { .. } => {} }
};
const _: fn() = || {
    use lib::api::TrafficDistribution as It;
    if let It::PreferClose = any() {}
    if let It::PreferSameZone = any() {}
    if let It::PreferSameNode = any() {}
    match any::<It>() { It::PreferClose { .. } | It::PreferSameZone { .. } | It::PreferSameNode { .. } => {} }
};
const _: fn() = || { use lib::api::UNLIMITED as It; let _: i64 = It; };
const _: fn() = || { use lib::api::URL_KEY as It; let _: &str = It; };
const _: fn() = || { use lib::api::Upgrade as It; let _ = It { finalize: any::<Option<lib::api::Finalize>>(), settle_seconds: any::<Option<i64>>() }; };
const _: fn() = || {
    use lib::api::UserFrom as It;
    if let It::CommonName = any() {}
    if let It::SubjectAltName = any() {}
    if let It::None = any() {}
    match any::<It>() { It::CommonName { .. } | It::SubjectAltName { .. } | It::None { .. } => {} }
};
const _: fn() = || {
    use lib::api::UserLimits as It;
    let _ = It { messages_per_second: any::<Option<i64>>(), bytes_per_second: any::<Option<i64>>(), connections: any::<Option<i64>>() };
    let _: bool = It::is_empty(any::<&It>());
};
const _: fn() = || { use lib::api::ValueSource as It; let _ = It { config_map_key_ref: any::<Option<lib::api::KeyRef>>(), secret_key_ref: any::<Option<lib::api::KeyRef>>() }; };
const _: fn() = || { use lib::api::Variable as It; let _ = It { name: any::<String>(), value: any::<Option<String>>(), value_from: any::<Option<lib::api::ValueSource>>() }; };
const _: fn() = || { use lib::api::VariablesSource as It; let _ = It { config_map_ref: any::<Option<lib::api::NameRef>>(), secret_ref: any::<Option<lib::api::NameRef>>() }; };
const _: fn() = || { use lib::api::VolumeStorage as It; let _ = It { claim_name: any::<String>(), folder: any::<Option<String>>() }; };
const _: fn() = || {
    use lib::api::WithoutAnswer as It;
    if let It::Refuse = any() {}
    if let It::AllowKnown = any() {}
    match any::<It>() { It::Refuse { .. } | It::AllowKnown { .. } => {} }
};
use lib::api::condition as _;
const _: fn() = || { use lib::api::condition::ALL as It; let _: [&str; 7] = It; };
const _: fn() = || { use lib::api::condition::AVAILABLE as It; let _: &str = It; };
const _: fn() = || { use lib::api::condition::CONFIG_APPLIED as It; let _: &str = It; };
const _: fn() = || { use lib::api::condition::DEGRADED as It; let _: &str = It; };
const _: fn() = || { use lib::api::condition::EXPOSED as It; let _: &str = It; };
const _: fn() = || { use lib::api::condition::FAILOVER_READY as It; let _: &str = It; };
const _: fn() = || { use lib::api::condition::PAUSED as It; let _: &str = It; };
const _: fn() = || { use lib::api::condition::PROGRESSING as It; let _: &str = It; };
const _: fn() = || { use lib::api::condition::READY as It; let _: &str = It; };
const _: fn() = || { use lib::api::condition::RECONCILING as It; let _: &str = It; };
const _: fn() = || { use lib::api::condition::RESTORED as It; let _: &str = It; };
const _: fn() = || { use lib::api::condition::STALLED as It; let _: &str = It; };
const _: fn() = || { use lib::api::crds as It; let _: Result<Vec<(String, String)>, _> = It(); };
const _: fn() = || { use lib::api::listener_policy as It; let _: Result<String, _> = It(); };
use lib::broker_client as _;
const _: fn() = || {
    use lib::broker_client::BrokerClient as It;
    let _ = async { let _: Result<lib::broker_client::Cluster, lib::broker_client::BrokerError> = It::cluster(any::<&It>(), any::<&[std::net::IpAddr]>(), any::<&str>()).await; };
    let _ = async { let _: Result<lib::broker_client::Reload, lib::broker_client::BrokerError> = It::last_reload(any::<&It>(), any::<std::net::IpAddr>(), any::<&str>()).await; };
    let _ = async { let _: Result<lib::broker_client::Node, lib::broker_client::BrokerError> = It::node(any::<&It>(), any::<std::net::IpAddr>(), any::<&str>()).await; };
    let _ = async { let _: Result<Vec<lib::broker_client::HeldQueue>, lib::broker_client::BrokerError> = It::message_queues(any::<&It>(), any::<std::net::IpAddr>(), any::<&str>()).await; };
    let _ = async { let _: Result<lib::broker_client::HeldQueue, lib::broker_client::BrokerError> = It::declare_queue(any::<&It>(), any::<std::net::IpAddr>(), any::<&str>(), any::<&str>(), any::<&lib::broker_client::Declaration>(), any::<bool>()).await; };
    let _: It = It::new(any::<u16>());
    let _: It = It::dialling(any::<u16>(), any::<lib::broker_client::Dial>());
    let _ = async { let _: Result<(), lib::broker_client::BrokerError> = It::leave(any::<&It>(), any::<&[std::net::IpAddr]>(), any::<&str>(), any::<&str>()).await; };
    let _ = async { let _: Result<(), lib::broker_client::BrokerError> = It::cancel_leave(any::<&It>(), any::<&[std::net::IpAddr]>(), any::<&str>(), any::<&str>()).await; };
    let _ = async { let _: Result<(), lib::broker_client::BrokerError> = It::found(any::<&It>(), any::<std::net::IpAddr>(), any::<&str>()).await; };
    let _ = async { let _: Result<u32, lib::broker_client::BrokerError> = It::finalize(any::<&It>(), any::<&[std::net::IpAddr]>(), any::<&str>()).await; };
    let _ = async { let _: Result<(), lib::broker_client::BrokerError> = It::set_factor(any::<&It>(), any::<&[std::net::IpAddr]>(), any::<&str>(), any::<Option<i32>>()).await; };
    let _ = async { let _: Result<bool, lib::broker_client::BrokerError> = It::keep_queues(any::<&It>(), any::<&[std::net::IpAddr]>(), any::<&str>(), any::<&lib::broker_client::QueueLimits>()).await; };
    let _ = async { let _: Result<lib::broker_client::UserConnections, lib::broker_client::BrokerError> = It::connections_by_user(any::<&It>(), any::<&[std::net::IpAddr]>(), any::<&str>()).await; };
    let _ = async { let _: Option<String> = It::refusal_of(any::<&It>(), any::<&[std::net::IpAddr]>(), any::<&str>(), any::<&str>()).await; };
    let _ = async { let _: Result<(), lib::broker_client::BrokerError> = It::delete_queue(any::<&It>(), any::<std::net::IpAddr>(), any::<&str>(), any::<&str>(), any::<bool>()).await; };
};
const _: fn() = || {
    use lib::broker_client::BrokerError as It;
    if let It::NobodyToAsk = any() {}
    let _ = It::Timeout(any::<std::net::SocketAddr>(), any::<std::time::Duration>());
    let _ = It::Connect(any::<std::net::SocketAddr>(), any::<std::io::Error>());
    let _ = It::Http(any::<std::net::SocketAddr>(), any::<Box<dyn std::error::Error + Send + Sync>>());
    let _ = It::Refused(any::<std::net::SocketAddr>(), any(), any::<String>());
    let _ = It::TooManyUsers(any::<std::net::SocketAddr>());
    let _ = It::Unreadable(any::<std::net::SocketAddr>(), any::<serde_json::Error>());
    match any::<It>() { It::NobodyToAsk { .. } | It::Timeout { .. } | It::Connect { .. } | It::Http { .. } | It::Refused { .. } | It::TooManyUsers { .. } | It::Unreadable { .. } => {} }
    let _: String = It::words(any::<&It>());
};
use lib::broker_client::ClassLimits as _;
const _: fn() = || { use lib::broker_client::Cluster as It; let _ = It { cluster_id: any::<String>(), initialised: any::<bool>(), by_majority: any::<bool>(), version: any::<String>(), cluster_version: any::<u32>(), cluster_version_max: any::<u32>(), failover_ready: any::<bool>(), failover_reason: any::<String>(), survives: any::<Option<lib::broker_client::Survives>>(), replication_factor: any::<Option<u32>>(), replication_factor_wanted: any::<Option<u32>>(), replication_progress: any::<String>(), members: any::<Vec<lib::broker_client::Member>>(), shards: any::<lib::broker_client::Shards>(), connections: any::<i64>(), sessions: any::<i64>() }; };
use lib::broker_client::Declaration as _;
const _: fn() = || { use lib::broker_client::Dial as It; fn alias() { let _: It = any(); } };
const _: fn() = || {
    use lib::broker_client::Engine as It;
    if let It::Files = any() {}
    if let It::Postgres = any() {}
    if let It::Redis = any() {}
    if let It::Unknown = any() {}
    match any::<It>() { It::Files { .. } | It::Postgres { .. } | It::Redis { .. } | It::Unknown { .. } => {} }
};
use lib::broker_client::GroupDeclaration as _;
use lib::broker_client::GroupFigures as _;
const _: fn() = || { use lib::broker_client::HeldQueue as It; let _: String = It::backlog_path(any::<&It>()); };
use lib::broker_client::KeepDeclaration as _;
const _: fn() = || { use lib::broker_client::LONG_QUEUES_VERSION as It; let _: u32 = It; };
const _: fn() = || { use lib::broker_client::Member as It; let _ = It { name: any::<String>(), state: any::<lib::broker_client::MemberState>(), replicas: any::<u32>(), shards_led: any::<u32>(), version: any::<String>(), zone: any::<String>(), why_not_stop: any::<String>() }; };
const _: fn() = || {
    use lib::broker_client::MemberState as It;
    if let It::Joining = any() {}
    if let It::Active = any() {}
    if let It::Leaving = any() {}
    if let It::Unreachable = any() {}
    if let It::Unknown = any() {}
    match any::<It>() { It::Joining { .. } | It::Active { .. } | It::Leaving { .. } | It::Unreachable { .. } | It::Unknown { .. } => {} }
};
const _: fn() = || { use lib::broker_client::Node as It; let _ = It { empty: any::<Option<bool>>(), left: any::<bool>(), not_ready: any::<String>(), restoring: any::<bool>(), engine: any::<lib::broker_client::Engine>(), storage: any::<lib::broker_client::Storage>(), space: any::<Option<lib::broker_client::Space>>(), outlook: any::<Option<_>>(), memory_scarce: any::<bool>(), last_overflow: any::<Option<lib::broker_client::Overflow>>(), faults: any::<Vec<_>>() }; };
const _: fn() = || { use lib::broker_client::Overflow as It; let _ = It { client_id: any::<String>(), dropped_messages: any::<u64>(), at_ms: any::<u64>() }; };
const _: fn() = || {
    use lib::broker_client::QueueLimits as It;
    let _ = It { overflow: any::<String>(), messages_max: any::<Option<i64>>(), bytes_max: any::<Option<i64>>(), classes: any::<Vec<lib::broker_client::ClassLimits>>(), per_shard: any::<lib::broker_client::ShardLimits>() };
    let _: It = It::of(any::<&lib::api::Queues>(), any::<bool>());
    let _: It = It::for_version(any::<It>(), any::<u32>());
    let _: It = It::for_file(any::<It>());
    let _: Vec<String> = It::former_defaults(any::<It>());
};
const _: fn() = || { use lib::broker_client::Reload as It; let _ = It { config_sha256: any::<Option<String>>(), users_sha256: any::<Option<String>>(), failed: any::<Vec<String>>() }; };
use lib::broker_client::ShardLimits as _;
const _: fn() = || { use lib::broker_client::Shards as It; let _ = It { total: any::<u32>(), under_replicated: any::<u32>(), without_leader: any::<u32>() }; };
const _: fn() = || { use lib::broker_client::Space as It; let _ = It { size_bytes: any::<i64>(), used_bytes: any::<i64>(), free_bytes: any::<i64>(), fill_percent: any::<i64>() }; };
const _: fn() = || { use lib::broker_client::Storage as It; let _ = It { state: any::<lib::broker_client::StorageState>(), reason: any::<String>() }; };
const _: fn() = || {
    use lib::broker_client::StorageState as It;
    if let It::Healthy = any() {}
    if let It::Full = any() {}
    if let It::Short = any() {}
    if let It::Failed = any() {}
    if let It::Unknown = any() {}
    match any::<It>() { It::Healthy { .. } | It::Full { .. } | It::Short { .. } | It::Failed { .. } | It::Unknown { .. } => {} }
};
const _: fn() = || { use lib::broker_client::Survives as It; let _ = It { nodes: any::<u32>(), zones: any::<Option<u32>>() }; };
const _: fn() = || { use lib::broker_client::UserConnections as It; let _ = It { by_user: any::<std::collections::BTreeMap<String, i64>>(), missing: any::<std::collections::BTreeSet<String>>() }; };
const _: fn() = || {
    use lib::broker_client::Wire as It;
    { fn has<This, Subject>() where This: It, Subject: ?Sized + tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin {} fn check<This>() where This: It { has::<This, This>(); } }
    let _: &dyn It = any::<&dyn It>();
};
use lib::certificate as _;
const _: fn() = || {
    use lib::certificate::Certificate as It;
    let _ = It { metadata: any(), spec: any::<lib::certificate::CertificateSpec>(), status: any::<Option<lib::certificate::CertificateStatus>>() };
    let _: It = It::new(any::<&str>(), any::<lib::certificate::CertificateSpec>());
};
const _: fn() = || { use lib::certificate::CertificateSpec as It; let _ = It { secret_name: any::<String>(), common_name: any::<Option<String>>(), usages: any::<Vec<String>>(), dns_names: any::<Vec<String>>(), issuer_ref: any::<lib::api::IssuerRef>(), further: any::<std::collections::BTreeMap<String, serde_json::Value>>() }; };
use lib::certificate::CertificateStatus as _;
use lib::cluster_domain as _;
const _: fn() = || { use lib::cluster_domain::choose as It; let _: String = It(any::<Option<&str>>()); };
use lib::controller as _;
const _: fn() = || { use lib::controller::Dependencies as It; let _ = It { client: any(), brokers: any::<lib::broker_client::BrokerClient>(), settings: any::<lib::settings::Settings>(), instance: any::<String>(), metrics: any::<lib::telemetry::Metrics>(), now: any() }; };
const _: fn() = || {
    use lib::controller::Scope as It;
    if let It::All = any() {}
    let _ = It::Namespaces(any::<Vec<String>>());
    match any::<It>() { It::All { .. } | It::Namespaces { .. } => {} }
};
const _: fn() = || { use lib::controller::run as It; let _ = async { let _: () = It(any::<lib::controller::Dependencies>(), any::<lib::controller::Scope>(), any::<tokio::sync::watch::Receiver<bool>>()).await; }; };
use lib::leader as _;
const _: fn() = || { use lib::leader::run as It; { fn call<Work>(p0: &lib::lease::Candidate, p1: &lib::telemetry::Metrics, p2: tokio::sync::watch::Receiver<bool>, p3: impl FnOnce() -> Work + Clone + Send + 'static) where Work: Future<Output = anyhow::Result<()>> { let _ = async { let _: anyhow::Result<()> = It::<Work>(p0, p1, p2, p3).await; }; } } };
use lib::lease as _;
const _: fn() = || {
    use lib::lease::Candidate as It;
    let _: It = It::new(any(), any::<&str>(), any::<String>(), any::<String>());
    let _ = async { let _: bool = It::lead(any::<&It>(), any::<&mut tokio::sync::watch::Receiver<bool>>()).await; };
    let _ = async { let _: () = It::keep(any::<&It>()).await; };
    let _ = async { let _: () = It::release(any::<&It>()).await; };
};
use lib::names as _;
const _: fn() = || { use lib::names::ADMIN_PORT as It; let _: i32 = It; };
const _: fn() = || { use lib::names::APPLIED_HASH_ANNOTATION as It; let _: &str = It; };
const _: fn() = || { use lib::names::BROKER_LABEL as It; let _: &str = It; };
const _: fn() = || { use lib::names::CLAIM_SIZE_ANNOTATION as It; let _: &str = It; };
const _: fn() = || { use lib::names::CLUSTER_ID_ANNOTATION as It; let _: &str = It; };
const _: fn() = || { use lib::names::DATA_VOLUME as It; let _: &str = It; };
const _: fn() = || { use lib::names::FILES_ANNOTATION as It; let _: &str = It; };
const _: fn() = || { use lib::names::IMAGE_ANNOTATION as It; let _: &str = It; };
const _: fn() = || { use lib::names::LINEAGE_ANNOTATION as It; let _: &str = It; };
const _: fn() = || { use lib::names::NOT_AFTER_ANNOTATION as It; let _: &str = It; };
const _: fn() = || {
    use lib::names::Names as It;
    let _ = It { broker: any::<String>(), namespace: any::<String>() };
    let _: String = It::stateful_set(any::<&It>());
    let _: String = It::pod(any::<&It>(), any::<i32>());
    let _: Option<i32> = It::ordinal(any::<&It>(), any::<&str>());
    let _: String = It::claim(any::<&It>(), any::<i32>());
    let _: Option<i32> = It::claim_ordinal(any::<&It>(), any::<&str>());
    let _: String = It::client_service(any::<&It>());
    let _: String = It::service_of(any::<&It>(), any::<&lib::api::Listener>());
    let _: String = It::certificate(any::<&It>(), any::<&lib::api::Listener>());
    let _: String = It::peers_service(any::<&It>());
    let _: String = It::admin_service(any::<&It>());
    let _: String = It::config_map(any::<&It>());
    let _: String = It::peer_ca_secret(any::<&It>());
    let _: String = It::peer_keys_secret(any::<&It>());
    let _: String = It::peer_tls_secret(any::<&It>());
    let _: String = It::admin_token_secret(any::<&It>());
    let _: String = It::user_secret(any::<&It>());
    let _: String = It::users_secret(any::<&It>(), any::<usize>());
    let _: String = It::schema(any::<&It>());
    let _: String = It::cluster_secret(any::<&It>());
    let _: String = It::disruption_budget(any::<&It>());
    let _: String = It::network_policy(any::<&It>());
    let _: String = It::pod_monitor(any::<&It>());
    let _: String = It::service_account(any::<&It>());
    let _: std::collections::BTreeMap<String, String> = It::selector_labels(any::<&It>());
    let _: std::collections::BTreeMap<String, String> = It::labels(any::<&It>());
    let _: String = It::selector(any::<&It>());
};
const _: fn() = || { use lib::names::OPERATOR as It; let _: &str = It; };
const _: fn() = || { use lib::names::OPERATOR_ANNOTATION as It; let _: &str = It; };
const _: fn() = || { use lib::names::PEER_PORT as It; let _: i32 = It; };
const _: fn() = || { use lib::names::PROBE_PORT as It; let _: i32 = It; };
const _: fn() = || { use lib::names::READ_TOKEN_KEY as It; let _: &str = It; };
const _: fn() = || { use lib::names::RESTART_HASH_ANNOTATION as It; let _: &str = It; };
const _: fn() = || { use lib::names::USER_FILES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::names::WATCH_SELECTOR as It; let _: &str = It; };
const _: fn() = || { use lib::names::ZONE_ANNOTATION as It; let _: &str = It; };
use lib::pod_monitor as _;
const _: fn() = || { use lib::pod_monitor::PodMetricsEndpoint as It; let _ = It { port: any::<Option<String>>(), path: any::<Option<String>>(), interval: any::<Option<String>>(), further: any::<std::collections::BTreeMap<String, serde_json::Value>>() }; };
const _: fn() = || {
    use lib::pod_monitor::PodMonitor as It;
    let _ = It { metadata: any(), spec: any::<lib::pod_monitor::PodMonitorSpec>() };
    let _: It = It::new(any::<&str>(), any::<lib::pod_monitor::PodMonitorSpec>());
};
const _: fn() = || { use lib::pod_monitor::PodMonitorSpec as It; let _ = It { selector: any(), pod_target_labels: any::<Vec<String>>(), pod_metrics_endpoints: any::<Vec<lib::pod_monitor::PodMetricsEndpoint>>() }; };
const _: fn() = || { use lib::release_queues as It; let _ = async { let _: () = It(any::<&_>(), any::<&lib::lease::Candidate>(), any::<&lib::controller::Scope>(), any::<&str>()).await; }; };
use lib::settings as _;
const _: fn() = || { use lib::settings::ALL_NAMESPACES as It; let _: &str = It; };
const _: fn() = || {
    use lib::settings::ListenOn as It;
    if let It::Ipv4 = any() {}
    if let It::Both = any() {}
    match any::<It>() { It::Ipv4 { .. } | It::Both { .. } => {} }
    let _: It = It::like(any::<&[std::net::IpAddr]>());
    let _: std::net::IpAddr = It::address(any::<It>());
    let _: String = It::at(any::<It>(), any::<i32>());
};
const _: fn() = || {
    use lib::settings::Settings as It;
    let _ = It { release: any::<String>(), cluster_domain: any::<String>(), broker_image: any::<String>(), unrestricted_pod_template: any::<bool>(), allowed_images: any::<Vec<String>>(), namespace: any::<Option<String>>(), serve_own_namespace: any::<bool>(), metrics_from: any::<Vec<String>>(), listen_on: any::<lib::settings::ListenOn>() };
    let _: Vec<&str> = It::warnings(any::<&It>());
};
use lib::stored as _;
const _: fn() = || {
    use lib::stored::Stored as It;
    let _ = It::Readable(any::<std::sync::Arc<lib::api::MqttBroker>>());
    let _ = It::Unreadable(any::<std::sync::Arc<lib::stored::Unreadable>>());
    match any::<It>() { It::Readable { .. } | It::Unreadable { .. } => {} }
};
const _: fn() = || { use lib::stored::Unreadable as It; let _ = It { metadata: any(), conditions: any::<Vec<_>>(), why: any::<String>() }; };
use lib::telemetry as _;
const _: fn() = || {
    use lib::telemetry::LogFormat as It;
    if let It::Json = any() {}
    if let It::Text = any() {}
    match any::<It>() { It::Json { .. } | It::Text { .. } => {} }
};
const _: fn() = || {
    use lib::telemetry::Metrics as It;
    let _: () = It::wrote(any::<&It>(), any::<&str>());
    let _: () = It::failed(any::<&It>(), any::<&str>());
    let _: () = It::leads(any::<&It>());
    let _: () = It::stands_by(any::<&It>());
    let _: () = It::reconciled(any::<&It>(), any::<std::time::Duration>());
    let _: String = It::text(any::<&It>());
};
const _: fn() = || { use lib::telemetry::serve as It; let _ = async { let _: anyhow::Result<()> = It(any::<std::net::SocketAddr>(), any::<lib::telemetry::Metrics>()).await; }; };
const _: fn() = || { use lib::telemetry::start_logging as It; let _: () = It(any::<lib::telemetry::LogFormat>()); };
use lib::validate as _;
const _: fn() = || { use lib::validate::Invalid as It; let _ = It(any::<Vec<lib::validate::ValidationError>>()); };
const _: fn() = || {
    use lib::validate::ValidBroker as It;
    let _ = It { names: any::<lib::names::Names>(), uid: any::<String>(), spec: any::<lib::api::MqttBrokerSpec>(), leaves_database: any::<bool>(), paused: any::<bool>(), begin_anew: any::<Option<String>>() };
    let _: bool = It::wants_database(any::<&It>());
    let _: std::collections::BTreeMap<String, std::collections::BTreeSet<String>> = It::named_secrets(any::<&It>());
};
const _: fn() = || { use lib::validate::ValidationError as It; let _ = It { field: any::<String>(), message: any::<String>() }; };
const _: fn() = || { use lib::validate::permit as It; let _: Result<(), lib::validate::Invalid> = It(any::<&lib::validate::ValidBroker>(), any::<&lib::settings::Settings>()); };
const _: fn() = || { use lib::validate::validate as It; let _: Result<lib::validate::ValidBroker, lib::validate::Invalid> = It(any::<&std::sync::Arc<lib::api::MqttBroker>>()); };
const _: fn() = || { fn has<T, Subject>() where T: tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin, Subject: ?Sized + lib::broker_client::Wire {} fn check<T>() where T: tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin { has::<T, T>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Access>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::AclMode>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::AclsSecret>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Algorithm>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::fmt::Display {} has::<lib::api::Amount>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Auth>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::BackupPhase>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::BackupStorage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Binding>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::BridgeColumns>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::BridgeConnection>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::BridgeSource>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::BridgeTarget>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::BrokerRef>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::ClientCa>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::ClientCertificate>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::ClientCertificates>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::ClientService>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::ConfinedNamespace>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Database>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::DeletionPolicy>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Devices>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::DisruptionBudget>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Encryption>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::ExternalTrafficPolicy>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Finalize>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Group>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::GroupStatus>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::ImagePullPolicy>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::IpFamily>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::IpFamilyPolicy>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::IssuerRef>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::JobSettings>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Jwt>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Keep>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::KeptBackup>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::KeyRef>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Limits>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Listener>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::ListenerStatus>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::ListenerTls>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::ListenerType>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::LocalBrokerRef>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Log>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::LogFormat>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::LoginFormat>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::LoginServer>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Monitoring>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + kube::core::CustomResourceExt + kube::core::Resource<DynamicType = ()> + kube::core::object::HasSpec<Spec = lib::api::MqttBackupSpec> + kube::core::object::HasStatus<Status = lib::api::MqttBackupStatus> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::MqttBackup>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + kube::core::CustomResourceExt + kube::core::Resource<DynamicType = ()> + kube::core::object::HasSpec<Spec = lib::api::MqttBackupScheduleSpec> + kube::core::object::HasStatus<Status = lib::api::MqttBackupScheduleStatus> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::MqttBackupSchedule>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::MqttBackupScheduleSpec>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::MqttBackupScheduleStatus>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::MqttBackupSpec>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::MqttBackupStatus>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + kube::core::CustomResourceExt + kube::core::Resource<DynamicType = ()> + kube::core::object::HasSpec<Spec = lib::api::MqttBridgeSpec> + kube::core::object::HasStatus<Status = lib::api::MqttBridgeStatus> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::MqttBridge>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::MqttBridgeSpec>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::MqttBridgeStatus>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + kube::core::CustomResourceExt + kube::core::Resource<DynamicType = ()> + kube::core::object::HasSpec<Spec = lib::api::MqttBrokerSpec> + kube::core::object::HasStatus<Status = lib::api::MqttBrokerStatus> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::MqttBroker>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::MqttBrokerSpec>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::MqttBrokerStatus>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + kube::core::CustomResourceExt + kube::core::Resource<DynamicType = ()> + kube::core::object::HasSpec<Spec = lib::api::MqttQueueSpec> + kube::core::object::HasStatus<Status = lib::api::MqttQueueStatus> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::MqttQueue>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::MqttQueueSpec>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::MqttQueueStatus>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + kube::core::CustomResourceExt + kube::core::Resource<DynamicType = ()> + kube::core::object::HasSpec<Spec = lib::api::MqttUserSpec> + kube::core::object::HasStatus<Status = lib::api::MqttUserStatus> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::MqttUser>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::MqttUserSpec>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::MqttUserStatus>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::NameRef>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::NetworkPolicySettings>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Order>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Overflow>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::PasswordSecret>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::PasswordsSecret>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Permission>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Persistence>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Presence>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::ProxyProtocol>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::QueueClass>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::QueueColumns>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::QueueDeletionPolicy>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Queues>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Rebalance>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Replication>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Resources>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::RestoreFrom>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::S3Storage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::SecretKey>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::SecretParts>(); };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::api::Served<'a>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::ServiceAccountRef>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::ServiceAccounts>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::ServiceType>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Sessions>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::ShardLimits>(); };
const _: fn() = || { fn has<'de, Subject>() where lib::api::ShardLimits: Default, Subject: ?Sized + serde::de::Deserialize<'de> {} fn check<'de>() where lib::api::ShardLimits: Default { has::<lib::api::ShardLimits>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::SharedSubscriptions>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Spread>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Spreading>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Storage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::StoreStatus>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Strategy>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::TlsVersion>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::TrafficDistribution>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Upgrade>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::UserFrom>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::UserLimits>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::ValueSource>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::Variable>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::VariablesSource>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::VolumeStorage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::api::WithoutAnswer>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::broker_client::BrokerClient>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::broker_client::BrokerError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::broker_client::ClassLimits>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::broker_client::Cluster>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::broker_client::Declaration>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + From<String> + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::broker_client::Engine>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::broker_client::GroupDeclaration>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::broker_client::GroupFigures>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::broker_client::HeldQueue>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::broker_client::KeepDeclaration>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::broker_client::Member>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::broker_client::MemberState>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::broker_client::Node>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::broker_client::Overflow>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + From<&'static lib::api::Queues> + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::broker_client::QueueLimits>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::broker_client::Reload>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::broker_client::ShardLimits>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::broker_client::Shards>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::broker_client::Space>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::broker_client::Storage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::broker_client::StorageState>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug + std::fmt::Display {} has::<lib::broker_client::Survives>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::broker_client::UserConnections>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + kube::core::CustomResourceExt + kube::core::Resource<DynamicType = ()> + kube::core::object::HasSpec<Spec = lib::certificate::CertificateSpec> + kube::core::object::HasStatus<Status = lib::certificate::CertificateStatus> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::certificate::Certificate>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::certificate::CertificateSpec>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + serde::ser::Serialize + std::fmt::Debug {} has::<lib::certificate::CertificateStatus>(); };
const _: fn() = || { fn has<'de, Subject>() where lib::certificate::CertificateStatus: Default, Subject: ?Sized + serde::de::Deserialize<'de> {} fn check<'de>() where lib::certificate::CertificateStatus: Default { has::<lib::certificate::CertificateStatus>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin {} has::<lib::controller::Dependencies>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::controller::Scope>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin {} has::<lib::lease::Candidate>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::names::Names>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::pod_monitor::PodMetricsEndpoint>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + kube::core::CustomResourceExt + kube::core::Resource<DynamicType = ()> + kube::core::object::HasSpec<Spec = lib::pod_monitor::PodMonitorSpec> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::pod_monitor::PodMonitor>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::pod_monitor::PodMonitorSpec>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::settings::ListenOn>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::settings::Settings>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + kube::core::Resource<DynamicType = ()> + std::fmt::Debug {} has::<lib::stored::Stored>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::stored::Unreadable>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + clap::ValueEnum + std::fmt::Debug {} has::<lib::telemetry::LogFormat>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::telemetry::Metrics>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::validate::Invalid>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::validate::ValidBroker>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::validate::ValidationError>(); };
