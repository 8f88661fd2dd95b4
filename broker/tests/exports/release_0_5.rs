//! The exports of release 0.5, from e2e/releases/exports. Never edit them.

use mqtt_broker as lib;

use crate::any;

use lib::auth as _;
const _: fn() = || {
    use lib::auth::Acl as It;
    let _: Result<lib::auth::Acl, lib::auth::AclError> = It::parse(any::<&str>());
    let _: lib::auth::Acl = It::with_mode(any::<It>(), any::<lib::auth::AclMode>());
    let _: lib::auth::Acl = It::with_devices(any::<It>(), any::<lib::auth::DeviceRules>());
    let _: &[lib::auth::Warning] = It::warnings(any::<&It>());
    let _: bool = It::may_publish(any::<&It>(), any::<lib::auth::Client>(), any::<&str>());
    let _: bool = It::may_receive(any::<&It>(), any::<lib::auth::Client>(), any::<&str>());
    let _: bool = It::may_subscribe(any::<&It>(), any::<lib::auth::Client>(), any::<&str>());
    let _: lib::auth::Grant = It::grant(any::<&It>(), any::<lib::auth::Client>(), any::<&str>());
    let _: bool = It::may_receive_part(any::<&It>(), any::<lib::auth::Client>(), any::<&str>());
    let _: Option<&str> = It::denied_by(any::<&It>(), any::<lib::auth::Client>(), any::<&str>(), any::<bool>());
    let _: Option<lib::rate::UserLimits> = It::limits_of(any::<&It>(), any::<&str>());
    let _: Option<&lib::auth::Confinement> = It::confinement_of(any::<&It>(), any::<Option<&str>>());
    let _: bool = It::knows(any::<&It>(), any::<&str>());
    let _: bool = It::denies(any::<&It>(), any::<lib::auth::Client>(), any::<&str>());
};
const _: fn() = || { use lib::auth::AclError as It; let _ = It { line: any::<usize>(), what: any::<String>() }; };
const _: fn() = || {
    use lib::auth::AclMode as It;
    if let It::Mosquitto = any() {}
    if let It::Strict = any() {}
    match any::<It>() { It::Mosquitto { .. } | It::Strict { .. } => {} }
};
const _: fn() = || {
    use lib::auth::Algorithm as It;
    if let It::Rs256 = any() {}
    if let It::Rs384 = any() {}
    if let It::Rs512 = any() {}
    if let It::Ps256 = any() {}
    if let It::Ps384 = any() {}
    if let It::Ps512 = any() {}
    if let It::Es256 = any() {}
    if let It::Es384 = any() {}
    if let It::EdDsa = any() {}
    match any::<It>() { It::Rs256 { .. } | It::Rs384 { .. } | It::Rs512 { .. } | It::Ps256 { .. } | It::Ps384 { .. } | It::Ps512 { .. } | It::Es256 { .. } | It::Es384 { .. } | It::EdDsa { .. } => {} }
    let _: [(&str, lib::auth::Algorithm); 9] = It::ALL;
    let _: Option<lib::auth::Algorithm> = It::named(any::<&str>());
};
const _: fn() = || { use lib::auth::Answer as It; fn alias() { let _: It = any::<Box<dyn FnOnce(lib::auth::Verdict) + Send>>(); } };
const _: fn() = || {
    use lib::auth::AskLogin as It;
    { fn has<This, Subject>() where This: It, Subject: ?Sized + Send + Sync {} fn check<This>() where This: It { has::<This, This>(); } }
    { fn call<This>(p0: &This, p1: lib::auth::Question, p2: lib::auth::Answer) where This: It { let _: () = <This as It>::ask(p0, p1, p2); } }
    { fn call<This>(p0: &This) where This: It { let _: anyhow::Result<()> = <This as It>::reload(p0); } }
    let _: &dyn It = any::<&dyn It>();
    struct Required<This>(This);
    impl<This> It for Required<This> where Self: Send + Sync {
        fn ask(self: &Self, p1: lib::auth::Question, p2: lib::auth::Answer) { any() }
        fn reload(self: &Self) -> anyhow::Result<()> { any() }
    }
};
const _: fn() = || {
    use lib::auth::AuthHandle as It;
    let _: lib::auth::AuthResult = It::begin(any::<&It>(), any::<&lib::auth::Policy>(), any::<lib::auth::Claim>(), any::<tokio::time::Instant>());
    let _: lib::auth::AuthResult = It::check_token(any::<&It>(), any::<&lib::auth::Policy>(), any::<&[u8]>(), any::<Option<std::net::IpAddr>>(), any::<usize>(), any::<tokio::time::Instant>());
    let _: Result<String, lib::auth::ScramError> = It::finish(any::<&It>(), any::<&lib::auth::Exchange>(), any::<&[u8]>());
    let _: Result<Option<tokio::sync::oneshot::Receiver<lib::auth::Verdict>>, lib::protocol::Explained> = It::turn_of_proof(any::<&It>(), any::<&lib::auth::Exchange>(), any::<Option<std::net::IpAddr>>(), any::<usize>(), any::<tokio::time::Instant>());
    let _: lib::auth::AuthHandle = It::new(any::<tokio::sync::watch::Receiver<std::sync::Arc<lib::auth::Policy>>>(), any::<std::sync::Arc<lib::auth::PasswordChecker>>());
    let _: lib::auth::AuthHandle = It::open(any::<lib::limits::ClientLimits>());
    let _: std::sync::Arc<lib::auth::Policy> = It::policy(any::<&mut It>());
    let _: lib::limits::ClientLimits = It::limits(any::<&It>());
    let _: bool = It::is_removed(any::<&It>(), any::<&str>());
    let _: bool = It::has_changed(any::<&It>());
    let _: &lib::rate::LimitedUsers = It::limited_users(any::<&It>());
    let _: &lib::auth::PasswordChecker = It::checker(any::<&It>());
};
const _: fn() = || {
    use lib::auth::AuthResult as It;
    let _ = It::Accepted(any::<Option<std::sync::Arc<str>>>());
    let _ = It::Refused(any::<lib::protocol::Explained>());
    let _ = It::Pending { user: any::<std::sync::Arc<str>>(), answer: any::<tokio::sync::oneshot::Receiver<lib::auth::Verdict>>() };
    if let It::Method = any() {}
    let _ = It::Challenge(any::<Box<lib::auth::Exchange>>());
    match any::<It>() { It::Accepted { .. } | It::Refused { .. } | It::Pending { .. } | It::Method { .. } | It::Challenge { .. } => {} }
};
const _: fn() = || {
    use lib::auth::Checked as It;
    if let It::Right = any() {}
    let _ = It::Wait(any::<tokio::sync::oneshot::Receiver<lib::auth::Verdict>>());
    if let It::Busy = any() {}
    match any::<It>() { It::Right { .. } | It::Wait { .. } | It::Busy { .. } => {} }
};
const _: fn() = || { use lib::auth::Claim as It; let _ = It { certified: any::<Option<&std::sync::Arc<str>>>(), anonymous: any::<bool>(), address: any::<Option<std::net::IpAddr>>(), method: any::<Option<(&str, Option<&[u8]>)>>(), client_id: any::<&str>(), user: any::<Option<&str>>(), password: any::<&[u8]>(), bytes: any::<usize>() }; };
const _: fn() = || { use lib::auth::Client as It; let _ = It { user: any::<Option<&str>>(), client_id: any::<&str>(), granted: any::<Option<&lib::auth::Granted>>() }; };
const _: fn() = || {
    use lib::auth::ClientIdRule as It;
    if let It::Any = any() {}
    if let It::User = any() {}
    let _ = It::Prefix(any::<Box<str>>());
    match any::<It>() { It::Any { .. } | It::User { .. } | It::Prefix { .. } => {} }
    let _: bool = It::is_exclusive(any::<&It>());
    let _: bool = It::permits(any::<&It>(), any::<Option<&str>>(), any::<&str>());
};
const _: fn() = || {
    use lib::auth::Confinement as It;
    let _: &str = It::name(any::<&It>());
    let _: bool = It::has_client_id(any::<&It>(), any::<&str>());
    let _: &str = It::assigned_prefix(any::<&It>());
    let _: bool = It::has_queue(any::<&It>(), any::<&str>());
    let _: bool = It::has_topics(any::<&It>(), any::<&str>());
    let _: bool = It::has_subscription(any::<&It>(), any::<&str>());
};
const _: fn() = || { use lib::auth::DeviceRules as It; let _: Result<lib::auth::DeviceRules, (String, String)> = It::parse(any::<Vec<String>>(), any::<&[String]>()); };
const _: fn() = || {
    use lib::auth::Exchange as It;
    if let It { user: field, .. } = &any() { let _: &Box<str> = field; }
    { fn call(p0: &[u8], p1: impl FnOnce(&str) -> Option<lib::auth::ScramVerifier>, p2: impl FnOnce(&str) -> lib::auth::ScramVerifier) { let _: Result<lib::auth::Exchange, lib::auth::ScramError> = <lib::auth::Exchange>::begin(p0, p1, p2); } }
    let _: &str = It::challenge(any::<&It>());
    let _: Result<String, lib::auth::ScramError> = It::finish(any::<&It>(), any::<&[u8]>());
};
const _: fn() = || {
    use lib::auth::Grant as It;
    if let It::Nothing = any() {}
    if let It::Part = any() {}
    if let It::All = any() {}
    match any::<It>() { It::Nothing { .. } | It::Part { .. } | It::All { .. } => {} }
};
const _: fn() = || { use lib::auth::Granted as It; let _: Option<lib::auth::Granted> = It::parse(any::<&[&str]>()); };
const _: fn() = || {
    use lib::auth::Issuer as It;
    if let It { settings: field, .. } = &any() { let _: &lib::auth::IssuerSettings = field; }
    let _: lib::auth::Issuer = It::new(any::<lib::auth::IssuerSettings>());
    let _: () = It::set_keys(any::<&It>(), any::<std::sync::Arc<lib::auth::KeySet>>());
    let _: std::sync::Arc<lib::auth::KeySet> = It::keys(any::<&It>());
    let _: std::sync::Arc<tokio::sync::Notify> = It::missed(any::<&It>());
    let _: () = It::begin_fetch(any::<&It>());
    let _: _ = It::end_fetch(any::<&It>(), any::<Option<lib::auth::KeySet>>());
};
const _: fn() = || { use lib::auth::IssuerSettings as It; let _ = It { issuer: any::<String>(), audience: any::<Vec<String>>(), audience_claim: any::<Option<String>>(), keys: any::<lib::auth::KeySource>(), algorithms: any::<Vec<lib::auth::Algorithm>>(), user_claim: any::<String>(), user_prefix: any::<String>(), rules_claim: any::<Option<String>>(), known_users: any::<bool>(), clock_skew: any::<std::time::Duration>() }; };
const _: fn() = || { use lib::auth::KeySet as It; let _: Result<lib::auth::KeySet, String> = It::parse(any::<&[u8]>()); };
const _: fn() = || {
    use lib::auth::KeySource as It;
    let _ = It::File(any::<std::path::PathBuf>());
    let _ = It::Url { url: any::<String>(), ca_file: any::<Option<std::path::PathBuf>>(), refresh: any::<std::time::Duration>() };
    match any::<It>() { It::File { .. } | It::Url { .. } => {} }
};
const _: fn() = || { use lib::auth::Login as It; let _ = It { user: any::<std::sync::Arc<str>>(), valid_for: any::<std::time::Duration>(), granted: any::<Option<std::sync::Arc<lib::auth::Granted>>>(), issuer: any::<Option<std::sync::Arc<lib::auth::Issuer>>>() }; };
const _: fn() = || { use lib::auth::LoginServer as It; let _ = It { settings: any::<lib::auth::LoginServerSettings>(), asker: any::<Box<dyn lib::auth::AskLogin>>() }; };
const _: fn() = || { use lib::auth::LoginServerSettings as It; let _ = It { url: any::<String>(), ca_file: any::<Option<std::path::PathBuf>>(), token_file: any::<Option<std::path::PathBuf>>(), patience: any::<std::time::Duration>(), remembered: any::<std::time::Duration>(), allows_known: any::<bool>(), known_age_max: any::<std::time::Duration>(), is_for_emqx: any::<bool>() }; };
const _: fn() = || { use lib::auth::PARTLY_READABLE as It; let _: &str = It; };
const _: fn() = || {
    use lib::auth::PasswordChecker as It;
    let _: std::io::Result<lib::auth::PasswordChecker> = It::start(any::<usize>());
    let _: lib::auth::PasswordChecker = It::idle();
    let _: lib::auth::Checked = It::check(any::<&It>(), any::<Option<std::net::IpAddr>>(), any::<&str>(), any::<lib::auth::Proofs>(), any::<&[u8]>(), any::<usize>(), any::<tokio::time::Instant>());
    let _: lib::auth::Checked = It::turn(any::<&It>(), any::<Option<std::net::IpAddr>>(), any::<&str>(), any::<usize>(), any::<tokio::time::Instant>());
    let _: () = It::note_failure(any::<&It>(), any::<Option<std::net::IpAddr>>(), any::<&str>(), any::<tokio::time::Instant>());
    let _: &lib::auth::verified::VerifiedPasswords = It::verified(any::<&It>());
    let _: () = It::learn(any::<&It>(), any::<lib::auth::verified::Page>(), any::<&lib::auth::Passwords>());
    let _: u64 = It::slow_hashes(any::<&It>());
    let _: u64 = It::previous_logins(any::<&It>());
    let _: u64 = It::waiting(any::<&It>());
};
const _: fn() = || { use lib::auth::PasswordError as It; let _ = It { line: any::<usize>(), what: any::<&str>() }; };
const _: fn() = || {
    use lib::auth::Passwords as It;
    let _: Result<lib::auth::Passwords, lib::auth::PasswordError> = It::parse(any::<&str>());
    let _: lib::auth::Passwords = It::with_devices(any::<&It>(), any::<Option<std::sync::Arc<lib::auth::Passwords>>>());
    let _: Option<&std::sync::Arc<lib::auth::Passwords>> = It::devices(any::<&It>());
    let _: Result<(), lib::auth::PasswordError> = It::check_complete(any::<&It>(), any::<&lib::auth::Passwords>());
    let _: &[lib::auth::Warning] = It::warnings(any::<&It>());
    let _: Option<&std::sync::Arc<lib::auth::Verifier>> = It::password_of(any::<&It>(), any::<&str>());
    let _: lib::auth::Proofs = It::proofs_of(any::<&It>(), any::<&str>());
    let _: lib::auth::ScramVerifier = It::scram_decoy(any::<&It>(), any::<&str>());
    let _: Option<&std::sync::Arc<lib::auth::ScramVerifier>> = It::scram_of(any::<&It>(), any::<&str>());
    let _: bool = It::is_empty(any::<&It>());
    let _: bool = It::contains(any::<&It>(), any::<&str>());
};
const _: fn() = || {
    use lib::auth::Policy as It;
    let _ = It { passwords: any::<Option<std::sync::Arc<lib::auth::Passwords>>>(), issuers: any::<std::sync::Arc<[std::sync::Arc<lib::auth::Issuer>]>>(), server: any::<Option<std::sync::Arc<lib::auth::LoginServer>>>(), acl: any::<Option<std::sync::Arc<lib::auth::Acl>>>(), limits: any::<lib::limits::ClientLimits>(), edge_packet_bytes_max: any::<u32>(), strategy: any(), client_id: any::<lib::auth::ClientIdRule>(), allow_control_characters: any::<bool>(), allow_revoked_publishers: any::<bool>(), copy_per_subscription_identifier: any::<bool>(), presence: any::<Option<_>>() };
    let _: bool = It::may_publish(any::<&It>(), any::<lib::auth::Client>(), any::<&str>());
    let _: u32 = It::packet_bytes_max(any::<&It>(), any::<bool>());
    let _: bool = It::may_subscribe(any::<&It>(), any::<lib::auth::Client>(), any::<&str>());
    let _: Option<&lib::auth::Confinement> = It::confinement_of(any::<&It>(), any::<Option<&str>>());
    let _: String = It::why_denied(any::<&It>(), any::<lib::auth::Client>(), any::<&str>(), any::<bool>());
    let _: bool = It::may_keep(any::<&It>(), any::<lib::auth::Client>(), any::<&str>());
    let _: bool = It::may_publish_will(any::<&It>(), any::<&lib::identity::Principal>(), any::<&str>(), any::<&str>());
    let _: bool = It::has_users(any::<&It>());
    let _: bool = It::accepts(any::<&It>(), any::<&lib::auth::Login>());
    let _: bool = It::knows(any::<&It>(), any::<&lib::identity::Principal>());
};
const _: fn() = || {
    use lib::auth::Proofs as It;
    if let It { issuers: field, .. } = &any() { let _: &std::sync::Arc<[std::sync::Arc<lib::auth::Issuer>]> = field; }
    if let It { server: field, .. } = &any() { let _: &Option<(std::sync::Arc<lib::auth::LoginServer>, lib::auth::Question)> = field; }
    if let It { own: field, .. } = &any() { let _: &Option<std::sync::Arc<lib::auth::Verifier>> = field; }
    let _: bool = It::verify(any::<&It>(), any::<&[u8]>());
};
const _: fn() = || { use lib::auth::Question as It; let _ = It { user: any::<Box<str>>(), client_id: any::<Box<str>>(), address: any::<Option<std::net::IpAddr>>(), password: any::<Vec<u8>>() }; };
const _: fn() = || { use lib::auth::SCRAM_METHOD as It; let _: &str = It; };
const _: fn() = || {
    use lib::auth::ScramError as It;
    if let It::Malformed = any() {}
    if let It::Refused = any() {}
    match any::<It>() { It::Malformed { .. } | It::Refused { .. } => {} }
    let _: lib::protocol::Explained = It::explained(any::<It>());
};
const _: fn() = || {
    use lib::auth::ScramVerifier as It;
    let _: lib::auth::ScramVerifier = It::of(any::<&[u8]>(), any::<&[u8]>());
    let _: bool = It::is_of(any::<&It>(), any::<&[u8]>());
};
const _: fn() = || { use lib::auth::TOKEN_METHOD as It; let _: &str = It; };
const _: fn() = || {
    use lib::auth::Verdict as It;
    let _ = It::Wrong(any::<&str>());
    if let It::Right = any() {}
    let _ = It::Login(any::<Box<lib::auth::Login>>());
    if let It::Unavailable = any() {}
    match any::<It>() { It::Wrong { .. } | It::Right { .. } | It::Login { .. } | It::Unavailable { .. } => {} }
};
const _: fn() = || {
    use lib::auth::Verifier as It;
    let _ = It::Argon2(any::<Box<str>>());
    let _ = It::Sha512 { salt: any::<Vec<u8>>(), hash: any::<Vec<u8>>() };
    let _ = It::Pbkdf2 { iterations: any::<std::num::NonZeroU32>(), salt: any::<Vec<u8>>(), hash: any::<Vec<u8>>() };
    let _ = It::Scram(any::<lib::auth::ScramVerifier>());
    let _ = It::Imported(any());
    match any::<It>() { It::Argon2 { .. } | It::Sha512 { .. } | It::Pbkdf2 { .. } | It::Scram { .. } | It::Imported { .. } => {} }
    let _: bool = It::verify(any::<&It>(), any::<&[u8]>());
};
const _: fn() = || { use lib::auth::Warning as It; let _ = It { line: any::<usize>(), what: any::<String>() }; };
const _: fn() = || {
    use lib::auth::WrittenPassword as It;
    let _: std::collections::BTreeMap<&str, lib::auth::WrittenPassword> = It::all_in(any::<&str>());
    let _: bool = It::has_previous(any::<&It>());
    let _: String = It::keep_in(any::<&It>(), any::<&str>(), any::<&str>(), any::<&[u8]>(), any::<u64>());
};
const _: fn() = || { use lib::auth::check_user_name as It; let _: anyhow::Result<()> = It(any::<&str>()); };
const _: fn() = || { use lib::auth::entries as It; let _: (usize, &str) = It(any::<&str>()).next().expect(any()); };
const _: fn() = || { use lib::auth::exchange as It; let _: Result<lib::auth::Exchange, lib::auth::ScramError> = It(any::<&lib::auth::Policy>(), any::<&[u8]>()); };
const _: fn() = || { use lib::auth::generate_password as It; let _: anyhow::Result<(String, String)> = It(any::<&str>(), any::<bool>()); };
const _: fn() = || { use lib::auth::hash_password as It; let _: anyhow::Result<String> = It(any::<&str>(), any::<&[u8]>(), any::<bool>()); };
const _: fn() = || { use lib::auth::is_bridge_state as It; let _: bool = It(any::<&str>(), any::<&str>()); };
const _: fn() = || { use lib::auth::is_reserved as It; let _: bool = It(any::<&str>()); };
use lib::auth::limits as _;
use lib::auth::limits::CHECKED_REMEMBERED as _;
use lib::auth::limits::CHECKED_REMEMBERED_MAX as _;
use lib::auth::limits::CHECK_COPIES_MAX as _;
use lib::auth::limits::CHECK_DELAY_MAX as _;
use lib::auth::limits::CHECK_DELAY_MIN as _;
use lib::auth::limits::CHECK_FAILURES_FREE as _;
use lib::auth::limits::CHECK_FAILURES_KNOWN_MAX as _;
use lib::auth::limits::CHECK_FAILURES_REMEMBERED as _;
use lib::auth::limits::CHECK_NAME_BYTES_MAX as _;
use lib::auth::limits::CHECK_PENDING_PER_USER_MAX as _;
use lib::auth::limits::CHECK_QUEUE_BYTES_MAX as _;
use lib::auth::limits::CHECK_QUEUE_MAX as _;
use lib::auth::limits::ClientLimits as _;
use lib::auth::limits::LOGIN_ANSWERS_BYTES_MAX as _;
use lib::auth::limits::LOGIN_ANSWER_BYTES_MAX as _;
use lib::auth::limits::LOGIN_QUESTIONS_MAX as _;
use lib::auth::limits::TOKEN_KEYS_MAX as _;
use lib::auth::limits::TOKEN_KEYS_PAUSE as _;
use lib::auth::limits::TOKEN_RULES_MAX as _;
use lib::auth::limits::TOKEN_USER_BYTES_MAX as _;
use lib::auth::limits::TOKEN_WAITING_BYTES_MAX as _;
use lib::auth::limits::TOKEN_WAITING_BYTES_MIN as _;
use lib::auth::limits::WAITING_ITEMS_DEFAULT as _;
const _: fn() = || { use lib::auth::line_count as It; let _: usize = It(any::<&str>()); };
use lib::auth::login_server as _;
const _: fn() = || { use lib::auth::login_server::connect as It; let _: anyhow::Result<std::sync::Arc<lib::auth::LoginServer>> = It(any::<lib::auth::LoginServerSettings>()); };
use lib::auth::verified as _;
const _: fn() = || {
    use lib::auth::verified::Page as It;
    if let It { next: field, .. } = &any() { let _: &lib::auth::verified::Position = field; }
    if let It { has_more: field, .. } = &any() { let _: &bool = field; }
};
use lib::auth::verified::Position as _;
const _: fn() = || {
    use lib::auth::verified::VerifiedPasswords as It;
    let _: usize = It::count(any::<&It>());
    let _: &tokio::sync::watch::Sender<bool> = It::catching_up(any::<&It>());
    let _: Vec<u64> = It::checksums(any::<&It>());
    let _ = async { let _: () = It::wait_for_more(any::<&It>(), any::<lib::auth::verified::Position>()).await; };
    let _: lib::auth::verified::Page = It::page(any::<&It>(), any::<lib::auth::verified::Position>(), any::<&[u64]>());
    let _: Option<lib::auth::verified::Position> = It::prune(any::<&It>(), any::<lib::auth::verified::Position>(), any::<&lib::auth::Passwords>());
};
const _: fn() = || { use lib::auth::without_previous as It; { fn call(p0: &str, p1: impl Fn(&str) -> bool) { let _: (String, usize) = It(p0, p1); } } };
const _: fn() = || { use lib::auth::without_user as It; let _: (String, bool) = It(any::<&str>(), any::<&str>()); };
const _: fn() = || { use lib::auth::without_users as It; let _: (String, usize) = It(any::<&str>(), any::<&std::collections::BTreeSet<&str>>()); };
use lib::bounded_file as _;
const _: fn() = || { use lib::bounded_file::parts as It; let _: std::io::Result<Vec<std::path::PathBuf>> = It(any::<&std::path::Path>(), any::<usize>()); };
const _: fn() = || { use lib::bounded_file::read as It; let _: std::io::Result<Vec<u8>> = It(any::<&std::path::Path>(), any::<u64>()); };
const _: fn() = || { use lib::bounded_file::read_to_string as It; let _: std::io::Result<String> = It(any::<&std::path::Path>(), any::<u64>()); };
use lib::certificates as _;
const _: fn() = || { use lib::certificates::make as It; let _: anyhow::Result<()> = It(any::<&lib::cli::CertificatesArguments>()); };
use lib::cli as _;
const _: fn() = || { use lib::cli::AdminAccess as It; let _ = It { config: any::<Option<std::path::PathBuf>>(), admin: any::<Vec<String>>(), token_file: any::<Option<std::path::PathBuf>>() }; };
const _: fn() = || {
    use lib::cli::BackupAction as It;
    let _ = It::Inspect { file: any::<std::path::PathBuf>() };
    let _ = It::Verify { file: any::<std::path::PathBuf>() };
    let _ = It::Pack { file: any::<std::path::PathBuf>() };
    let _ = It::Restore { file: any::<std::path::PathBuf>() };
    let _ = It::Delete { file: any::<std::path::PathBuf>() };
    let _ = It::List { place: any::<std::path::PathBuf>() };
};
const _: fn() = || {
    use lib::cli::BackupArguments as It;
    if let It { file: field, .. } = &any() { let _: &Option<std::path::PathBuf> = field; }
    if let It { verify: field, .. } = &any() { let _: &bool = field; }
    if let It { summary: field, .. } = &any() { let _: &Option<std::path::PathBuf> = field; }
    if let It { recipient: field, .. } = &any() { let _: &Vec<String> = field; }
    if let It { identity: field, .. } = &any() { let _: &Option<std::path::PathBuf> = field; }
    if let It { action: field, .. } = &any() { let _: &Option<lib::cli::BackupAction> = field; }
};
const _: fn() = || {
    use lib::cli::BanQuestion as It;
    let _ = It::Ban { whom: any::<lib::cli::Banned>(), reason: any::<Option<String>>(), seconds: any::<Option<u32>>(), yes: any::<bool>() };
    let _ = It::Bans { limit: any::<usize>() };
    let _ = It::Unban { whom: any::<lib::cli::Banned>() };
    match any::<It>() { It::Ban { .. } | It::Bans { .. } | It::Unban { .. } => {} }
};
const _: fn() = || { use lib::cli::Banned as It; let _ = It { client_id: any::<Option<String>>(), user: any::<Option<String>>(), address: any::<Option<String>>() }; };
const _: fn() = || { use lib::cli::CertificatesArguments as It; let _ = It { dir: any::<std::path::PathBuf>(), days: any::<u32>(), nodes: any::<Vec<String>>() }; };
const _: fn() = || { use lib::cli::Cli as It; let _ = It { command: any::<Option<lib::cli::Command>>(), run: any::<lib::cli::Run>() }; };
const _: fn() = || {
    use lib::cli::ClientQuestion as It;
    let _ = It::Top(any::<lib::cli::TopArguments>());
    let _ = It::Refusals(any::<lib::cli::RefusalsArguments>());
    match any::<It>() { It::Top { .. } | It::Refusals { .. } => {} }
};
const _: fn() = || {
    use lib::cli::Command as It;
    let _ = It::Local(any::<lib::cli::LocalArguments>());
    let _ = It::Certificates(any::<lib::cli::CertificatesArguments>());
    let _ = It::Passwd(any::<lib::cli::PasswdArguments>());
    let _ = It::Ctl(any::<lib::cli::CtlArguments>());
    let _ = It::Completion { shell: any() };
    let _ = It::Recover(any::<lib::cli::RecoverArguments>());
    match any::<It>() { It::Local { .. } | It::Certificates { .. } | It::Passwd { .. } | It::Ctl { .. } | It::Completion { .. } | It::Recover { .. } => {} }
};
const _: fn() = || { use lib::cli::CtlArguments as It; let _ = It { question: any::<lib::cli::Question>(), broker: any::<lib::cli::AdminAccess>(), output: any::<lib::cli::Output>() }; };
const _: fn() = || { use lib::cli::DeclarationFlags as It; let _ = It { filter: any::<Vec<String>>(), dead_letters: any::<bool>(), group: any::<Vec<String>>(), dead_letter_queue: any::<Option<String>>(), metadata: any::<bool>(), partitions: any::<Option<u16>>(), messages_max: any::<Option<u64>>(), bytes_max: any::<Option<u64>>(), overflow: any::<Option<String>>(), keep_seconds: any::<Option<u64>>() }; };
const _: fn() = || { use lib::cli::DeclareArguments as It; let _ = It { name: any::<String>(), file: any::<Option<std::path::PathBuf>>(), flags: any::<lib::cli::DeclarationFlags>(), discard: any::<bool>() }; };
const _: fn() = || {
    use lib::cli::EmqxUsers as It;
    if let It { file: field, .. } = &any() { let _: &std::path::PathBuf = field; }
    if let It { algorithm: field, .. } = &any() { let _: &Option<String> = field; }
    if let It { salt_position: field, .. } = &any() { let _: &Option<String> = field; }
    if let It { mac_fun: field, .. } = &any() { let _: &Option<String> = field; }
    if let It { iterations: field, .. } = &any() { let _: &Option<u32> = field; }
    if let It { acl_file: field, .. } = &any() { let _: &Option<std::path::PathBuf> = field; }
    if let It { as_password_file: field, .. } = &any() { let _: &bool = field; }
    if let It { target: field, .. } = &any() { let _: &lib::cli::ImportTarget = field; }
};
const _: fn() = || {
    use lib::cli::ImportArguments as It;
    if let It { files: field, .. } = &any() { let _: &Option<lib::cli::ImportFiles> = field; }
    if let It { source: field, .. } = &any() { let _: &lib::cli::ImportSource = field; }
};
const _: fn() = || {
    use lib::cli::ImportFiles as It;
    let _ = It::Emqx(any::<lib::cli::EmqxUsers>());
    let _ = It::Mosquitto(any::<lib::cli::MosquittoFiles>());
    let _ = It::MosquittoConf(any::<lib::cli::MosquittoConf>());
};
const _: fn() = || {
    use lib::cli::ImportSource as It;
    if let It { url: field, .. } = &any() { let _: &Option<String> = field; }
    if let It { retained: field, .. } = &any() { let _: &bool = field; }
    if let It { filter: field, .. } = &any() { let _: &Vec<String> = field; }
    if let It { user: field, .. } = &any() { let _: &Option<String> = field; }
    if let It { password: field, .. } = &any() { let _: &Option<String> = field; }
    if let It { password_file: field, .. } = &any() { let _: &Option<std::path::PathBuf> = field; }
    if let It { ca_file: field, .. } = &any() { let _: &Option<std::path::PathBuf> = field; }
    if let It { client_id: field, .. } = &any() { let _: &Option<String> = field; }
    if let It { wait: field, .. } = &any() { let _: &u32 = field; }
    if let It { expect: field, .. } = &any() { let _: &Option<usize> = field; }
};
const _: fn() = || {
    use lib::cli::ImportTarget as It;
    if let It { broker: field, .. } = &any() { let _: &String = field; }
    if let It { namespace: field, .. } = &any() { let _: &Option<String> = field; }
    if let It { allow_partial: field, .. } = &any() { let _: &bool = field; }
};
const _: fn() = || { use lib::cli::LocalArguments as It; let _ = It { nodes: any::<u16>(), data_dir: any::<std::path::PathBuf>(), port: any::<u16>(), websocket_port: any::<Option<u16>>(), password_file: any::<Option<std::path::PathBuf>>(), acl_file: any::<Option<std::path::PathBuf>>(), print: any::<bool>() }; };
const _: fn() = || {
    use lib::cli::MonitoringQuestion as It;
    let _ = It::Events { since: any::<Option<u32>>(), kind: any::<Option<String>>(), follow: any::<bool>(), seconds: any::<Option<u64>>(), limit: any::<usize>() };
    let _ = It::History { since: any::<u32>() };
    match any::<It>() { It::Events { .. } | It::History { .. } => {} }
};
const _: fn() = || {
    use lib::cli::MosquittoConf as It;
    if let It { file: field, .. } = &any() { let _: &std::path::PathBuf = field; }
    if let It { root: field, .. } = &any() { let _: &Option<std::path::PathBuf> = field; }
    if let It { target: field, .. } = &any() { let _: &lib::cli::ImportTarget = field; }
};
const _: fn() = || {
    use lib::cli::MosquittoFiles as It;
    if let It { password_file: field, .. } = &any() { let _: &std::path::PathBuf = field; }
    if let It { acl_file: field, .. } = &any() { let _: &Option<std::path::PathBuf> = field; }
    if let It { broker: field, .. } = &any() { let _: &String = field; }
    if let It { namespace: field, .. } = &any() { let _: &Option<String> = field; }
    if let It { allow_partial: field, .. } = &any() { let _: &bool = field; }
};
const _: fn() = || { use lib::cli::MqttAccess as It; let _ = It { url: any::<Vec<String>>(), user: any::<Option<String>>(), password: any::<Option<String>>(), password_file: any::<Option<std::path::PathBuf>>(), ca_file: any::<Option<std::path::PathBuf>>() }; };
const _: fn() = || {
    use lib::cli::Output as It;
    if let It::Table = any() {}
    if let It::Json = any() {}
    match any::<It>() { It::Table { .. } | It::Json { .. } => {} }
};
const _: fn() = || { use lib::cli::PasswdArguments as It; let _ = It { file: any::<std::path::PathBuf>(), user: any::<String>(), delete: any::<bool>(), scram: any::<bool>() }; };
const _: fn() = || {
    use lib::cli::PasswdOptions as It;
    let _ = It { generate: any::<bool>(), users_from: any::<Option<std::path::PathBuf>>(), keep_previous_seconds: any::<Option<u64>>(), end_previous: any::<bool>(), split: any::<Option<u16>>() };
    let _: lib::cli::PasswdOptions = It::asked_by(any::<&clap::ArgMatches>());
};
use lib::cli::PresenceArguments as _;
const _: fn() = || {
    use lib::cli::PublishArguments as It;
    if let It { topic: field, .. } = &any() { let _: &String = field; }
    if let It { payload: field, .. } = &any() { let _: &Option<String> = field; }
    if let It { qos: field, .. } = &any() { let _: &u8 = field; }
    if let It { retain: field, .. } = &any() { let _: &bool = field; }
    if let It { expiry_seconds: field, .. } = &any() { let _: &Option<u32> = field; }
    if let It { content_type: field, .. } = &any() { let _: &Option<String> = field; }
    if let It { response_topic: field, .. } = &any() { let _: &Option<String> = field; }
    if let It { correlation_data: field, .. } = &any() { let _: &Option<String> = field; }
    if let It { user_property: field, .. } = &any() { let _: &Vec<(String, String)> = field; }
};
const _: fn() = || {
    use lib::cli::PublishQuestion as It;
    let _ = It::Publish(any::<Box<lib::cli::PublishArguments>>());
    match any::<It>() { It::Publish { .. } => {} }
};
const _: fn() = || {
    use lib::cli::Question as It;
    if let It::Status = any() {}
    let _ = It::Clients { search: any::<Option<String>>(), limit: any::<usize>() };
    let _ = It::Sessions { limit: any::<usize>() };
    let _ = It::Subscriptions { of: any::<lib::cli::SubscriptionsOf>(), limit: any::<usize>() };
    let _ = It::Groups { limit: any::<usize>() };
    let _ = It::Retained { filter: any::<String>(), limit: any::<usize>() };
    let _ = It::Why { client_id: any::<String>() };
    let _ = It::Trace { client_id: any::<Option<String>>(), filter: any::<Option<String>>(), seconds: any::<u64>() };
    let _ = It::Pub { topic: any::<String>(), payload: any::<Option<String>>(), qos: any::<u8>(), retain: any::<bool>(), to: any::<lib::cli::MqttAccess>() };
    let _ = It::Sub { filters: any::<Vec<String>>(), count: any::<Option<usize>>(), seconds: any::<Option<u64>>(), to: any::<lib::cli::MqttAccess>() };
    let _ = It::Drill { seconds: any::<u64>(), topic: any::<String>(), to: any::<lib::cli::MqttAccess>() };
    let _ = It::SupportBundle { file: any::<std::path::PathBuf>() };
    let _ = It::Disconnect { client_id: any::<String>() };
    if let It::Drain = any() {}
    let _ = It::Confirmed(any::<Box<lib::cli::Question>>());
    if let It::Finalize = any() {}
    let _ = It::Backup(any::<lib::cli::BackupArguments>());
    let _ = It::Queue(any::<lib::cli::QueueQuestion>());
    let _ = It::Replay(any::<lib::cli::Replay>());
    let _ = It::Import(any::<Box<lib::cli::ImportArguments>>());
    let _ = It::AboutTopics(any::<lib::cli::TopicQuestion>());
    let _ = It::AboutSessions(any::<lib::cli::SessionQuestion>());
    let _ = It::AboutPublish(any::<lib::cli::PublishQuestion>());
    let _ = It::AboutMonitoring(any::<lib::cli::MonitoringQuestion>());
    let _ = It::AboutClients(any::<lib::cli::ClientQuestion>());
    let _ = It::AboutBans(any::<lib::cli::BanQuestion>());
    let _ = It::Rebalance(any::<lib::cli::RebalanceArguments>());
    let _ = It::Presence(any::<lib::cli::PresenceArguments>());
    match any::<It>() { It::Status { .. } | It::Clients { .. } | It::Sessions { .. } | It::Subscriptions { .. } | It::Groups { .. } | It::Retained { .. } | It::Why { .. } | It::Trace { .. } | It::Pub { .. } | It::Sub { .. } | It::Drill { .. } | It::SupportBundle { .. } | It::Disconnect { .. } | It::Drain { .. } | It::Confirmed { .. } | It::Finalize { .. } | It::Backup { .. } | It::Queue { .. } | It::Replay { .. } | It::Import { .. } | It::AboutTopics { .. } | It::AboutSessions { .. } | It::AboutPublish { .. } | It::AboutMonitoring { .. } | It::AboutClients { .. } | It::AboutBans { .. } | It::Rebalance { .. } | It::Presence { .. } => {} }
};
const _: fn() = || {
    use lib::cli::QueueQuestion as It;
    if let It::List = any() {}
    let _ = It::Show { name: any::<String>() };
    let _ = It::Declare(any::<Box<lib::cli::DeclareArguments>>());
    let _ = It::Delete { name: any::<String>(), discard: any::<bool>() };
    let _ = It::Peek { name: any::<String>(), group: any::<Option<String>>(), since: any::<Option<String>>(), limit: any::<usize>() };
    let _ = It::Purge { name: any::<String>(), group: any::<Option<String>>() };
    let _ = It::Redrive { name: any::<String>() };
    let _ = It::Seek { name: any::<String>(), group: any::<String>(), to: any::<String>(), discard: any::<Option<bool>>() };
    match any::<It>() { It::List { .. } | It::Show { .. } | It::Declare { .. } | It::Delete { .. } | It::Peek { .. } | It::Purge { .. } | It::Redrive { .. } | It::Seek { .. } => {} }
};
use lib::cli::RebalanceArguments as _;
const _: fn() = || { use lib::cli::RecoverArguments as It; let _ = It { broker: any::<lib::cli::AdminAccess>(), give_up: any::<Option<Vec<String>>>(), begin_anew: any::<bool>() }; };
const _: fn() = || {
    use lib::cli::RefusalsArguments as It;
    if let It { search: field, .. } = &any() { let _: &Option<String> = field; }
    if let It { client: field, .. } = &any() { let _: &Option<String> = field; }
    if let It { address: field, .. } = &any() { let _: &Option<std::net::IpAddr> = field; }
    if let It { limit: field, .. } = &any() { let _: &usize = field; }
};
const _: fn() = || {
    use lib::cli::Replay as It;
    if let It { queue: field, .. } = &any() { let _: &String = field; }
    if let It { since: field, .. } = &any() { let _: &Option<String> = field; }
    if let It { count: field, .. } = &any() { let _: &Option<usize> = field; }
    if let It { seconds: field, .. } = &any() { let _: &Option<u64> = field; }
};
const _: fn() = || {
    use lib::cli::RetainedDeletion as It;
    if let It { filter: field, .. } = &any() { let _: &String = field; }
    if let It { yes: field, .. } = &any() { let _: &bool = field; }
};
const _: fn() = || {
    use lib::cli::Run as It;
    let _ = It { config: any::<Option<std::path::PathBuf>>(), listen: any::<Vec<String>>(), tls_cert: any::<Option<std::path::PathBuf>>(), tls_key: any::<Option<std::path::PathBuf>>(), allow_anonymous: any::<bool>(), password_file: any::<Option<std::path::PathBuf>>(), acl_file: any::<Option<std::path::PathBuf>>(), data_dir: any::<Option<std::path::PathBuf>>(), storage_url: any::<Option<String>>(), storage_nodes: any::<Option<std::path::PathBuf>>(), node_name: any::<Option<String>>(), zone: any::<Option<String>>(), zone_file: any::<Option<std::path::PathBuf>>(), advertise: any::<Option<String>>(), admin: any::<Option<String>>(), admin_allow_anonymous: any::<bool>(), workers: any::<Option<u16>>(), check_config: any::<bool>() };
    let _: Result<lib::cli::Run, clap::Error> = It::beside_broker(any::<Option<std::path::PathBuf>>());
};
const _: fn() = || {
    use lib::cli::SessionAction as It;
    let _ = It::Peek { client_id: any::<String>(), id: any::<Option<String>>(), limit: any::<usize>() };
    let _ = It::Drop { client_id: any::<String>(), id: any::<Option<String>>(), yes: any::<bool>() };
    let _ = It::Purge { client_id: any::<String>(), yes: any::<bool>() };
    let _ = It::End { client_id: any::<String>(), yes: any::<bool>() };
    let _ = It::Prune { absent_for: any::<u32>(), client_id: any::<String>(), dry_run: any::<bool>(), yes: any::<bool>() };
    match any::<It>() { It::Peek { .. } | It::Drop { .. } | It::Purge { .. } | It::End { .. } | It::Prune { .. } => {} }
};
const _: fn() = || { use lib::cli::SessionListing as It; let _ = It { sort: any::<Option<String>>(), search: any::<Option<String>>(), limit: any::<usize>() }; };
const _: fn() = || {
    use lib::cli::SessionQuestion as It;
    let _ = It::Session(any::<lib::cli::SessionAction>());
    let _ = It::Listing(any::<lib::cli::SessionListing>());
    match any::<It>() { It::Session { .. } | It::Listing { .. } => {} }
};
const _: fn() = || { use lib::cli::SubscriptionsOf as It; let _ = It { client: any::<Option<String>>(), filter: any::<Option<String>>(), topic: any::<Option<String>>() }; };
const _: fn() = || {
    use lib::cli::TopArguments as It;
    if let It { topics: field, .. } = &any() { let _: &bool = field; }
    if let It { sort: field, .. } = &any() { let _: &lib::cli::TopOrder = field; }
    if let It { limit: field, .. } = &any() { let _: &u16 = field; }
    if let It { watch: field, .. } = &any() { let _: &Option<u64> = field; }
};
const _: fn() = || {
    use lib::cli::TopOrder as It;
    if let It::Messages = any() {}
    if let It::Bytes = any() {}
    if let It::Sent = any() {}
    if let It::BytesSent = any() {}
    if let It::Waiting = any() {}
    if let It::Subscriptions = any() {}
    match any::<It>() { It::Messages { .. } | It::Bytes { .. } | It::Sent { .. } | It::BytesSent { .. } | It::Waiting { .. } | It::Subscriptions { .. } => {} }
};
const _: fn() = || {
    use lib::cli::TopicArguments as It;
    if let It { topic: field, .. } = &any() { let _: &String = field; }
    if let It { raw: field, .. } = &any() { let _: &bool = field; }
    if let It { retained: field, .. } = &any() { let _: &bool = field; }
};
const _: fn() = || {
    use lib::cli::TopicQuestion as It;
    let _ = It::Topics(any::<lib::cli::TopicsArguments>());
    let _ = It::Topic(any::<lib::cli::TopicArguments>());
    let _ = It::DeleteRetained(any::<lib::cli::RetainedDeletion>());
    match any::<It>() { It::Topics { .. } | It::Topic { .. } | It::DeleteRetained { .. } => {} }
};
const _: fn() = || {
    use lib::cli::TopicsArguments as It;
    if let It { prefix: field, .. } = &any() { let _: &Option<String> = field; }
    if let It { depth: field, .. } = &any() { let _: &Option<usize> = field; }
    if let It { limit: field, .. } = &any() { let _: &usize = field; }
};
const _: fn() = || { use lib::cli::ctl as It; let _: anyhow::Result<()> = It(any::<&lib::cli::CtlArguments>()); };
const _: fn() = || { use lib::cli::passwd as It; let _: anyhow::Result<()> = It(any::<&lib::cli::PasswdArguments>()); };
const _: fn() = || { use lib::cli::passwd_with as It; let _: anyhow::Result<()> = It(any::<&lib::cli::PasswdArguments>(), any::<&lib::cli::PasswdOptions>()); };
const _: fn() = || { use lib::cli::recover as It; let _: anyhow::Result<()> = It(any::<&lib::cli::RecoverArguments>()); };
use lib::clock as _;
const _: fn() = || { use lib::clock::CLUSTER_TIME_AHEAD_MAX_MS as It; let _: u64 = It; };
const _: fn() = || {
    use lib::clock::Clock as It;
    let _: lib::clock::Clock = It::system();
    let _: lib::clock::Clock = It::of(any::<lib::clock::Source>(), any::<lib::clock::Source>());
    let _: u64 = It::steady_ms(any::<&It>());
    let _: u64 = It::wall_ms(any::<&It>());
    let _: u64 = It::cluster_ms(any::<&It>());
    let _: Option<u64> = It::known_cluster_ms(any::<&It>());
    let _: Option<u64> = It::estimated_cluster_ms(any::<&It>());
    let _: Option<u64> = It::estimated_cluster_at_ms(any::<&It>(), any::<u64>());
    let _: u64 = It::wall_at_ms(any::<&It>(), any::<u64>());
    let _: () = It::follow(any::<&It>(), any::<u64>(), any::<u64>(), any::<bool>());
    let _: () = It::hold_lease_until(any::<&It>(), any::<u64>());
    let _: () = It::fence(any::<&It>());
    let _: bool = It::may_promise(any::<&It>(), any::<u64>());
};
const _: fn() = || { use lib::clock::Source as It; fn alias() { let _: It = any::<Box<dyn Fn() -> u64 + Send + Sync>>(); } };
use lib::cluster as _;
use lib::cluster::control as _;
use lib::cluster::control::restore as _;
const _: fn() = || { use lib::cluster::control::restore::Restore as It; let _ = It { restorer: any::<String>(), backup: any::<Option<u64>>(), is_complete: any::<bool>() }; };
const _: fn() = || {
    use lib::cluster::control::restore::RestoreStep as It;
    let _ = It::Expect(any::<Option<String>>());
    let _ = It::Begin(any::<u64>());
    let _ = It::Complete(any::<u64>());
    match any::<It>() { It::Expect { .. } | It::Begin { .. } | It::Complete { .. } => {} }
};
use lib::cluster::control::state as _;
const _: fn() = || { use lib::cluster::control::state::Answered as It; let _ = It { origin: any::<lib::identity::NodeIncarnation>(), number: any::<u64>(), answer: any::<lib::cluster::control::state::ControlAnswer>() }; };
const _: fn() = || {
    use lib::cluster::control::state::Control as It;
    let _ = It { cluster: any::<u64>(), shards: any::<u16>(), factor: any::<Option<u8>>(), queues: any::<lib::shard::QueuePolicy>(), version: any::<u64>(), members: any::<std::collections::BTreeMap<lib::identity::NodeId, lib::cluster::control::state::Member>>(), placement: any::<Vec<Vec<lib::identity::NodeId>>>(), ended: any::<std::collections::VecDeque<lib::identity::NodeIncarnation>>(), left: any::<std::collections::BTreeMap<lib::identity::NodeId, lib::identity::Incarnation>>(), wall_offset_ms: any::<i64>(), recoveries: any::<Vec<_>>(), cluster_version: any::<lib::cluster_version::ClusterVersion>(), catalog: any::<lib::shard::message_queue::Catalog>(), restore: any::<Option<lib::cluster::control::restore::Restore>>(), bans: any::<lib::shard::ban::Bans>(), suspensions: any::<std::collections::BTreeMap<lib::identity::NodeIncarnation, _>>() };
    let _: u32 = It::recovery_number(any::<&It>());
    let _: Vec<lib::identity::NodeId> = It::given_up(any::<&It>());
    let _: bool = It::has_given_up(any::<&It>(), any::<lib::identity::NodeId>());
    let _: lib::cluster::control::state::ControlAnswer = It::apply(any::<&mut It>(), any::<&lib::cluster::control::state::ControlCommand>());
    let _: &[lib::identity::NodeId] = It::voters(any::<&It>(), any::<lib::identity::ShardId>());
    let _: lib::identity::ShardId = It::placed_on(any::<&It>(), any::<lib::identity::NodeId>()).next().expect(any());
    let _: &lib::cluster::control::state::Member = It::reachable(any::<&It>()).next().expect(any());
};
const _: fn() = || {
    use lib::cluster::control::state::ControlAnswer as It;
    let _ = It::Done(any::<u64>());
    if let It::Unknown = any() {}
    if let It::Over = any() {}
    if let It::Left = any() {}
    if let It::NameTaken = any() {}
    let _ = It::OlderCopy(any::<lib::identity::Incarnation>());
    let _ = It::GivenUp(any::<u32>());
    if let It::Refused = any() {}
    if let It::Outdated = any() {}
    match any::<It>() { It::Done { .. } | It::Unknown { .. } | It::Over { .. } | It::Left { .. } | It::NameTaken { .. } | It::OlderCopy { .. } | It::GivenUp { .. } | It::Refused { .. } | It::Outdated { .. } => {} }
};
const _: fn() = || {
    use lib::cluster::control::state::ControlCommand as It;
    let _ = It::Found { cluster: any::<u64>(), shards: any::<u16>(), factor: any::<Option<u8>>(), queues: any::<lib::shard::QueuePolicy>(), founder: any::<lib::cluster::control::state::Joiner>() };
    let _ = It::Join(any::<lib::cluster::control::state::Joiner>());
    let _ = It::Activate(any::<lib::identity::NodeIncarnation>());
    let _ = It::Unreachable(any::<lib::identity::NodeIncarnation>());
    let _ = It::Leave { name: any::<String>(), leaving: any::<bool>() };
    let _ = It::Remove(any::<lib::identity::NodeId>());
    let _ = It::Place { version: any::<u64>(), shards: any::<Vec<(lib::identity::ShardId, Vec<lib::identity::NodeId>)>>() };
    let _ = It::SetFactor(any::<Option<u8>>());
    let _ = It::SetQueues(any::<lib::shard::QueuePolicy>());
    let _ = It::SetWallOffset(any::<i64>());
    let _ = It::Recover { number: any::<u32>(), at_ms: any::<u64>(), given_up: any::<Vec<lib::identity::NodeId>>() };
    let _ = It::GoOnFrom { number: any::<u32>(), survivors: any::<Vec<_>>() };
    let _ = It::SetVersion { version: any::<lib::cluster_version::ClusterVersion>(), checked: any::<u64>() };
    let _ = It::DeclareQueue { declaration: any::<Box<lib::shard::message_queue::Declaration>>(), history: any::<u64>() };
    let _ = It::DeleteQueue(any::<lib::shard::message_queue::QueueId>());
    let _ = It::Restore(any::<lib::cluster::control::restore::RestoreStep>());
    let _ = It::ChangeBans { change: any::<lib::shard::ban::BanChange>(), now_ms: any::<u64>() };
    let _ = It::Suspension(any::<lib::identity::NodeIncarnation>(), any());
    match any::<It>() { It::Found { .. } | It::Join { .. } | It::Activate { .. } | It::Unreachable { .. } | It::Leave { .. } | It::Remove { .. } | It::Place { .. } | It::SetFactor { .. } | It::SetQueues { .. } | It::SetWallOffset { .. } | It::Recover { .. } | It::GoOnFrom { .. } | It::SetVersion { .. } | It::DeclareQueue { .. } | It::DeleteQueue { .. } | It::Restore { .. } | It::ChangeBans { .. } | It::Suspension { .. } => {} }
};
const _: fn() = || { use lib::cluster::control::state::ENDED_RUNS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::cluster::control::state::Joiner as It; let _ = It { origin: any::<lib::identity::NodeIncarnation>(), name: any::<String>(), address: any::<String>(), version: any::<String>(), zone: any::<String>(), process: any::<u64>(), earlier: any::<Vec<(u64, u64)>>(), rebuilds: any::<bool>(), recoveries: any::<Option<u32>>() }; };
const _: fn() = || { use lib::cluster::control::state::MEMBERS_MAX as It; let _: usize = It; };
const _: fn() = || {
    use lib::cluster::control::state::Member as It;
    let _ = It { origin: any::<lib::identity::NodeIncarnation>(), name: any::<String>(), address: any::<String>(), version: any::<String>(), zone: any::<String>(), process: any::<u64>(), active: any::<bool>(), unreachable: any::<bool>(), leaving: any::<bool>(), replaces: any::<bool>(), since: any::<u64>() };
    let _: bool = It::holds_data(any::<&It>());
    let _: lib::cluster::control::state::MemberState = It::state(any::<&It>());
};
const _: fn() = || {
    use lib::cluster::control::state::MemberState as It;
    if let It::Joining = any() {}
    if let It::Active = any() {}
    if let It::Leaving = any() {}
    if let It::Unreachable = any() {}
    match any::<It>() { It::Joining { .. } | It::Active { .. } | It::Leaving { .. } | It::Unreachable { .. } => {} }
    let _: &str = It::name(any::<It>());
};
const _: fn() = || { use lib::cluster::control::state::Proposal as It; let _ = It { origin: any::<lib::identity::NodeIncarnation>(), number: any::<u64>(), command: any::<lib::cluster::control::state::ControlCommand>() }; };
const _: fn() = || { use lib::cluster::control::state::RUN_BITS as It; let _: u32 = It; };
const _: fn() = || { use lib::cluster::control::state::process as It; let _: u64 = It(any::<lib::identity::Incarnation>()); };
use lib::cluster::control::status as _;
const _: fn() = || {
    use lib::cluster::control::status::DamagedReplica as It;
    let _ = It { reason: any::<String>(), stage: any::<lib::cluster::control::status::Stage>() };
    let _: String = It::describe(any::<&It>(), any::<lib::identity::GroupId>());
};
const _: fn() = || {
    use lib::cluster::control::status::FillCause as It;
    if let It::Queues = any() {}
    if let It::OverLimit = any() {}
    if let It::ForeignData = any() {}
    if let It::DeadRows = any() {}
    if let It::OwnData = any() {}
    match any::<It>() { It::Queues { .. } | It::OverLimit { .. } | It::ForeignData { .. } | It::DeadRows { .. } | It::OwnData { .. } => {} }
};
const _: fn() = || { use lib::cluster::control::status::Lag as It; let _ = It { entries: any::<u64>(), bytes: any::<u64>() }; };
const _: fn() = || { use lib::cluster::control::status::MemberReport as It; let _ = It { connections: any::<u32>(), sessions: any::<u64>(), draining: any::<bool>(), leads: any::<u16>(), receives: any::<String>() }; };
const _: fn() = || { use lib::cluster::control::status::MemberStatus as It; let _ = It { origin: any::<lib::identity::NodeIncarnation>(), name: any::<String>(), address: any::<String>(), state: any::<lib::cluster::control::state::MemberState>(), shards_led: any::<usize>(), replicas: any::<usize>(), connections: any::<u32>(), sessions: any::<u64>(), version: any::<String>(), zone: any::<String>(), why_keep: any::<String>(), catching_up: any::<String>() }; };
const _: fn() = || { use lib::cluster::control::status::Overflowed as It; let _ = It { client_id: any::<lib::identity::ClientId>(), dropped_messages: any::<u64>(), at_ms: any::<u64>() }; };
const _: fn() = || { use lib::cluster::control::status::Overflows as It; let _ = It { messages: any::<u64>(), last: any::<Option<lib::cluster::control::status::Overflowed>>() }; };
const _: fn() = || {
    use lib::cluster::control::status::Overview as It;
    let _ = It { members: any::<std::collections::BTreeMap<lib::identity::NodeId, lib::cluster::control::status::MemberReport>>(), shards: any::<std::collections::BTreeMap<lib::identity::ShardId, (lib::identity::NodeId, lib::cluster::control::status::ShardReport)>>() };
    { fn call<'r>(p0: impl Iterator<Item = (lib::identity::NodeIncarnation, &'r lib::cluster::control::status::Report)>) { let _: lib::cluster::control::status::Overview = <lib::cluster::control::status::Overview>::gather(p0); } }
};
const _: fn() = || { use lib::cluster::control::status::Report as It; let _ = It { connections: any::<u32>(), sessions: any::<u64>(), draining: any::<bool>(), synced: any::<bool>(), leads: any::<Vec<lib::cluster::control::status::ShardReport>>(), receives: any::<String>(), time: any() }; };
const _: fn() = || { use lib::cluster::control::status::ShardReport as It; let _ = It { shard: any::<lib::identity::ShardId>(), term: any::<u64>(), voters: any::<std::collections::BTreeSet<lib::identity::NodeId>>(), learners: any::<std::collections::BTreeSet<lib::identity::NodeId>>(), in_sync: any::<std::collections::BTreeSet<lib::identity::NodeId>>(), promised: any::<std::collections::BTreeMap<lib::identity::NodeId, u64>>(), lag: any::<std::collections::BTreeMap<lib::identity::NodeId, lib::cluster::control::status::Lag>>() }; };
const _: fn() = || {
    use lib::cluster::control::status::Stage as It;
    if let It::Stopped = any() {}
    if let It::Stuck = any() {}
    if let It::Rebuilding = any() {}
    match any::<It>() { It::Stopped { .. } | It::Stuck { .. } | It::Rebuilding { .. } => {} }
    let _: &str = It::name(any::<It>());
};
const _: fn() = || {
    use lib::cluster::control::status::Status as It;
    let _ = It { cluster: any::<u64>(), cluster_version: any::<lib::cluster_version::ClusterVersion>(), name: any::<String>(), empty: any::<bool>(), left: any::<bool>(), serving: any::<bool>(), draining: any::<bool>(), not_ready: any::<String>(), factor_wanted: any::<usize>(), factor: any::<usize>(), members: any::<Vec<lib::cluster::control::status::MemberStatus>>(), shards: any::<u16>(), under_replicated: any::<usize>(), without_leader: any::<usize>(), leaders: any::<std::collections::BTreeMap<lib::identity::ShardId, (lib::identity::NodeId, lib::cluster::control::status::ShardReport)>>(), not_failover_ready: any::<String>(), survives: any(), recoveries: any::<Vec<_>>(), linked: any::<usize>(), forwards_dropped: any::<u64>(), unsettled: any::<usize>(), damaged: any::<std::collections::BTreeMap<lib::identity::GroupId, lib::cluster::control::status::DamagedReplica>>(), rebuilt: any::<u64>(), totals: any::<lib::shard::Totals>(), syncs: any::<lib::latency::Latencies>(), commits: any::<lib::latency::Latencies>(), storage: any::<lib::storage::Health>(), fill: any::<lib::storage::Fill>(), outlook: any::<Option<lib::shard::space::Outlook>>(), quotas: any::<Vec<lib::shard::space::quota::QuotaOutlook>>(), fill_cause: any::<lib::cluster::control::status::FillCause>(), overflows: any::<lib::cluster::control::status::Overflows>(), must_restore: any::<bool>(), restoring: any::<bool>() };
    let _: lib::cluster::control::status::Status = It::describe(any::<&lib::cluster::control::state::Control>(), any::<&std::collections::BTreeSet<lib::identity::NodeId>>(), any::<&lib::cluster::control::status::Overview>());
    let _: () = It::without_contact(any::<&mut It>());
    let _: String = It::limits_of_service(any::<&It>());
    let _: String = It::replication_progress(any::<&It>());
    let _: String = It::describe_damaged(any::<&It>()).next().expect(any());
};
use lib::cluster::node as _;
use lib::cluster::node::api as _;
const _: fn() = || {
    use lib::cluster::node::api::BootstrapError as It;
    if let It::HasData = any() {}
    let _ = It::PeerBelongs(any::<u64>());
    match any::<It>() { It::HasData { .. } | It::PeerBelongs { .. } => {} }
};
const _: fn() = || {
    use lib::cluster::node::api::ClusterChannels as It;
    let _: tokio::sync::watch::Sender<lib::shard::space::quota::Quotas> = It::follow_quotas(any::<&mut It>(), any::<lib::shard::space::quota::Quotas>());
    let _: () = It::tell_start(any::<&It>(), any::<&str>());
    let _: lib::cluster::node::api::ClusterChannels = It::for_test(any::<It>(), any::<lib::cluster::control::status::Status>());
    let _ = async { let _: Option<lib::cluster::node::api::ClusterRequest> = It::next_request(any::<&mut It>()).await; };
};
const _: fn() = || { use lib::cluster::node::api::ClusterConfig as It; let _ = It { name: any::<String>(), zone: any::<String>(), address: any::<String>(), listen: any::<Option<String>>(), peers: any::<Vec<String>>(), version: any::<String>(), founding: any::<lib::cluster::node::api::Founding>(), founded: any::<Box<dyn Fn()>>(), outlived: any::<Box<dyn Fn(u64)>>(), is_memory_scarce: any::<Box<dyn Fn() -> bool>>(), is_removed_user: any::<lib::cluster::node::api::IsRemovedUser>(), congestion: any::<Box<dyn Fn() -> std::time::Duration>>(), runnable_time: any::<Box<dyn Fn() -> Option<std::time::Duration>>>(), initial_version: any::<lib::cluster_version::ClusterVersion>(), shards: any::<u16>(), factor: any::<Option<u8>>(), queues: any::<lib::shard::QueuePolicy>(), repair_after: any::<std::time::Duration>(), commit_delay: any::<std::time::Duration>(), take_over: any::<Option<lib::cluster::node::api::TakeOver>>(), settings: any::<lib::replication::Settings>(), spans: any::<Option<_>>(), seed: any::<u64>() }; };
const _: fn() = || { use lib::cluster::node::api::ClusterHandle as It; let _ = It { status: any::<tokio::sync::watch::Receiver<lib::cluster::control::status::Status>>(), requests: any::<tokio::sync::mpsc::Sender<lib::cluster::node::api::ClusterRequest>>(), heartbeat: any::<std::sync::Arc<std::sync::atomic::AtomicU64>>() }; };
const _: fn() = || {
    use lib::cluster::node::api::ClusterRequest as It;
    let _ = It::Leave { name: any::<String>(), leaving: any::<bool>(), answer: any::<tokio::sync::oneshot::Sender<Result<(), lib::cluster::node::api::LeaveError>>>() };
    let _ = It::SetQueues { policy: any::<lib::shard::QueuePolicy>(), answer: any::<tokio::sync::oneshot::Sender<Result<lib::shard::QueuePolicy, lib::cluster::node::api::QueueError>>>() };
    let _ = It::MessageQueues(any::<lib::cluster::node::api::QueueRequest>());
    let _ = It::Bans(any::<lib::cluster::node::bans::BanRequest>());
    let _ = It::Backup(any::<lib::shard::backup::BackupRequest>(), any::<tokio::sync::oneshot::Sender<Result<lib::shard::backup::BackupAnswer, lib::shard::backup::Failure>>>());
    let _ = It::Restore(any::<lib::shard::backup::RestoreRequest>(), any::<tokio::sync::oneshot::Sender<Result<lib::shard::backup::RestoreAnswer, lib::shard::backup::Failure>>>());
    let _ = It::SentRestore(any::<lib::shard::backup::RestoreRequest>(), any::<tokio::sync::oneshot::Sender<Result<lib::shard::backup::RestoreAnswer, lib::shard::backup::Failure>>>());
    let _ = It::Queues { set: any::<Option<lib::shard::QueuePolicy>>(), answer: any::<tokio::sync::oneshot::Sender<Result<lib::shard::QueuePolicy, lib::cluster::node::api::LeaveError>>>() };
    let _ = It::Bootstrap { answer: any::<tokio::sync::oneshot::Sender<Result<(), lib::cluster::node::api::BootstrapError>>>() };
    let _ = It::SetFactor { factor: any::<Option<u8>>(), answer: any::<tokio::sync::oneshot::Sender<Result<(), lib::cluster::node::api::FactorError>>>() };
    let _ = It::Finalize(any::<tokio::sync::oneshot::Sender<Result<lib::cluster_version::ClusterVersion, lib::cluster::node::api::FinalizeError>>>());
    let _ = It::PlanRecovery(any::<tokio::sync::oneshot::Sender<lib::cluster::node::recovery::RecoveryPlan>>());
    let _ = It::Recover { given_up: any::<Vec<String>>(), answer: any::<tokio::sync::oneshot::Sender<Result<(), String>>>() };
    let _ = It::BeginAnew(any::<tokio::sync::oneshot::Sender<Result<(), String>>>());
    let _ = It::AskMembers { question: any::<bytes::Bytes>(), answer: any::<tokio::sync::oneshot::Sender<Vec<lib::cluster::node::api::MemberAnswer>>>() };
    let _ = It::AskMember { name: any::<String>(), question: any::<bytes::Bytes>(), answer: any::<tokio::sync::oneshot::Sender<Option<bytes::Bytes>>>() };
    let _ = It::AnswerMembers(any::<tokio::sync::mpsc::Sender<lib::cluster::node::api::Inquiry>>());
    let _ = It::AbsentSubscribers { wanted: any::<lib::shard::Subscriptions>(), answer: any::<tokio::sync::oneshot::Sender<Vec<lib::shard::Subscribed>>>() };
    let _ = It::StoredSession { client_id: any::<String>(), answer: any::<tokio::sync::oneshot::Sender<Option<lib::shard::StoredSession>>>() };
    let _ = It::SharedGroups { after: any::<String>(), count: any::<usize>(), answer: any::<tokio::sync::oneshot::Sender<lib::shard::SharedGroups>>() };
    let _ = It::Sessions { after: any::<String>(), count: any::<usize>(), answer: any::<tokio::sync::oneshot::Sender<lib::shard::SessionList>>() };
    let _ = It::SessionQueues(any::<lib::cluster::node::api::SessionRequest>());
    let _ = It::EndSession { client_id: any::<String>(), answer: any::<tokio::sync::oneshot::Sender<bool>>() };
    let _ = It::Retained { filter: any::<String>(), after: any::<Option<String>>(), count: any::<usize>(), answer: any::<tokio::sync::oneshot::Sender<lib::shard::Page>>() };
    let _ = It::LedRetained(any::<lib::cluster::node::retained::RetainedRequest>());
    let _ = It::Retain { message: any::<lib::message::Message>(), answer: any::<tokio::sync::oneshot::Sender<bool>>() };
    let _ = It::DeleteRetained { topic: any::<String>(), answer: any::<tokio::sync::oneshot::Sender<bool>>() };
    let _ = It::Drain { rate: any::<u32>(), patience: any::<std::time::Duration>(), done: any::<tokio::sync::oneshot::Sender<()>>() };
    match any::<It>() { It::Leave { .. } | It::SetQueues { .. } | It::MessageQueues { .. } | It::Bans { .. } | It::Backup { .. } | It::Restore { .. } | It::SentRestore { .. } | It::Queues { .. } | It::Bootstrap { .. } | It::SetFactor { .. } | It::Finalize { .. } | It::PlanRecovery { .. } | It::Recover { .. } | It::BeginAnew { .. } | It::AskMembers { .. } | It::AskMember { .. } | It::AnswerMembers { .. } | It::AbsentSubscribers { .. } | It::StoredSession { .. } | It::SharedGroups { .. } | It::Sessions { .. } | It::SessionQueues { .. } | It::EndSession { .. } | It::Retained { .. } | It::LedRetained { .. } | It::Retain { .. } | It::DeleteRetained { .. } | It::Drain { .. } => {} }
};
const _: fn() = || { use lib::cluster::node::api::ClusterWorld as It; let _ = It { origin: any::<lib::identity::NodeIncarnation>(), net: any::<std::rc::Rc<dyn lib::cluster::transport::net::Net>>(), log: any::<lib::storage::Log>(), from_workers: any::<tokio::sync::mpsc::UnboundedReceiver<Vec<lib::shard::bus::ToCluster>>>(), to_workers: any::<Vec<tokio::sync::mpsc::UnboundedSender<Vec<lib::shard::bus::ToWorker>>>>(), clock: any::<lib::clock::Clock>() }; };
const _: fn() = || {
    use lib::cluster::node::api::FactorError as It;
    let _ = It::TooFewMembers { factor: any::<u8>(), members: any::<usize>() };
    if let It::Unavailable = any() {}
    match any::<It>() { It::TooFewMembers { .. } | It::Unavailable { .. } => {} }
};
const _: fn() = || {
    use lib::cluster::node::api::FinalizeError as It;
    let _ = It::Older { name: any::<String>(), version: any::<lib::cluster_version::ClusterVersion>() };
    let _ = It::Unreachable { name: any::<String>() };
    if let It::Outdated = any() {}
    if let It::Unavailable = any() {}
    match any::<It>() { It::Older { .. } | It::Unreachable { .. } | It::Outdated { .. } | It::Unavailable { .. } => {} }
};
const _: fn() = || {
    use lib::cluster::node::api::Founding as It;
    if let It::Never = any() {}
    if let It::Alone = any() {}
    if let It::Allowed = any() {}
    let _ = It::While(any::<Box<dyn Fn() -> bool>>());
    let _ = It::ToRestore(any::<Box<lib::cluster::node::api::Founding>>());
    let _ = It::ToReceive(any::<Box<lib::cluster::node::api::Founding>>());
    match any::<It>() { It::Never { .. } | It::Alone { .. } | It::Allowed { .. } | It::While { .. } | It::ToRestore { .. } | It::ToReceive { .. } => {} }
};
const _: fn() = || { use lib::cluster::node::api::HEARTBEAT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::cluster::node::api::Inquiry as It; let _ = It { question: any::<bytes::Bytes>(), answer: any::<tokio::sync::oneshot::Sender<bytes::Bytes>>() }; };
const _: fn() = || { use lib::cluster::node::api::IsRemovedUser as It; fn alias() { let _: It = any::<Box<dyn Fn(Option<&str>) -> bool>>(); } };
const _: fn() = || {
    use lib::cluster::node::api::LeaveError as It;
    if let It::Unknown = any() {}
    if let It::Unavailable = any() {}
    match any::<It>() { It::Unknown { .. } | It::Unavailable { .. } => {} }
};
const _: fn() = || { use lib::cluster::node::api::LedSessions as It; let _ = It { shards: any::<Vec<lib::identity::ShardId>>(), sessions: any::<Vec<(u64, lib::shard::ListedSession)>>() }; };
const _: fn() = || { use lib::cluster::node::api::MemberAnswer as It; let _ = It { name: any::<String>(), answer: any::<Option<bytes::Bytes>>() }; };
const _: fn() = || {
    use lib::cluster::node::api::Peek as It;
    if let It::Unknown = any() {}
    if let It::NoSession = any() {}
    let _ = It::Page { messages: any::<Vec<lib::shard::PeekedMessage>>(), has_more: any::<bool>(), queued_messages: any::<usize>() };
    match any::<It>() { It::Unknown { .. } | It::NoSession { .. } | It::Page { .. } => {} }
};
const _: fn() = || {
    use lib::cluster::node::api::QueueError as It;
    let _ = It::Refused(any::<lib::shard::message_queue::CatalogError>());
    let _ = It::Version(any::<lib::cluster_version::ClusterVersion>());
    if let It::Unavailable = any() {}
    match any::<It>() { It::Refused { .. } | It::Version { .. } | It::Unavailable { .. } => {} }
};
const _: fn() = || {
    use lib::cluster::node::api::QueueRequest as It;
    let _ = It::Catalog(any::<tokio::sync::oneshot::Sender<Result<lib::shard::message_queue::Catalog, lib::cluster::node::api::QueueError>>>());
    let _ = It::Declare(any::<Box<lib::shard::message_queue::Declaration>>(), any::<tokio::sync::oneshot::Sender<Result<std::sync::Arc<lib::shard::message_queue::DeclaredQueue>, lib::cluster::node::api::QueueError>>>());
    let _ = It::Delete(any::<lib::shard::message_queue::QueueId>(), any::<tokio::sync::oneshot::Sender<Result<(), lib::cluster::node::api::QueueError>>>());
    let _ = It::Query(any::<lib::shard::message_queue::PartitionId>(), any::<lib::shard::message_queue::Query>(), any::<tokio::sync::oneshot::Sender<lib::shard::message_queue::QueryAnswer>>());
    let _ = It::Change(any::<lib::shard::message_queue::PartitionId>(), any::<lib::shard::message_queue::Change>(), any::<tokio::sync::oneshot::Sender<lib::shard::Outcome>>());
    let _ = It::Led(any::<tokio::sync::oneshot::Sender<Vec<lib::shard::message_queue::PartitionStatus>>>());
    match any::<It>() { It::Catalog { .. } | It::Declare { .. } | It::Delete { .. } | It::Query { .. } | It::Change { .. } | It::Led { .. } => {} }
};
const _: fn() = || {
    use lib::cluster::node::api::SessionRequest as It;
    let _ = It::List(any::<lib::shard::SessionsWanted>(), any::<tokio::sync::oneshot::Sender<lib::cluster::node::api::LedSessions>>());
    let _ = It::Describe(any::<lib::identity::ClientId>(), any::<tokio::sync::oneshot::Sender<Option<lib::shard::ListedSession>>>());
    let _ = It::Peek(any::<lib::identity::ClientId>(), any::<lib::shard::QueuePlace>(), any::<usize>(), any::<tokio::sync::oneshot::Sender<lib::cluster::node::api::Peek>>());
    let _ = It::Remove(any::<lib::identity::ClientId>(), any::<lib::shard::Removal>(), any::<tokio::sync::oneshot::Sender<Result<lib::shard::Outcome, lib::cluster_version::ClusterVersion>>>());
    let _ = It::FindAbsent(any::<lib::shard::AbsentWanted>(), any::<tokio::sync::oneshot::Sender<(Vec<lib::identity::ShardId>, lib::shard::AbsentSessions)>>());
    let _ = It::DeleteAbsent(any::<Vec<lib::shard::ClientEpoch>>(), any::<tokio::sync::oneshot::Sender<usize>>());
    match any::<It>() { It::List { .. } | It::Describe { .. } | It::Peek { .. } | It::Remove { .. } | It::FindAbsent { .. } | It::DeleteAbsent { .. } => {} }
};
const _: fn() = || { use lib::cluster::node::api::TakeOver as It; let _ = It { after: any::<std::time::Duration>(), open: any::<Box<dyn Fn(String, lib::identity::NodeIncarnation) -> lib::replication::LocalFuture<std::io::Result<lib::storage::Log>>>>() }; };
const _: fn() = || { use lib::cluster::node::api::channels as It; let _: (lib::cluster::node::api::ClusterChannels, lib::cluster::node::api::ClusterHandle) = It(); };
const _: fn() = || { use lib::cluster::node::api::run as It; let _ = async { let _: anyhow::Result<()> = It(any::<lib::cluster::node::api::ClusterConfig>(), any::<lib::cluster::node::api::ClusterWorld>(), any::<lib::cluster::node::api::ClusterChannels>()).await; }; };
const _: fn() = || { use lib::cluster::node::api::run_with_pause_max as It; let _ = async { let _: anyhow::Result<()> = It(any::<lib::cluster::node::api::ClusterConfig>(), any::<std::time::Duration>(), any::<lib::cluster::node::api::ClusterWorld>(), any::<lib::cluster::node::api::ClusterChannels>()).await; }; };
use lib::cluster::node::bans as _;
const _: fn() = || {
    use lib::cluster::node::bans::BanFailure as It;
    let _ = It::Refused(any::<lib::shard::ban::BanError>());
    let _ = It::Version(any::<lib::cluster_version::ClusterVersion>());
    if let It::Unavailable = any() {}
    match any::<It>() { It::Refused { .. } | It::Version { .. } | It::Unavailable { .. } => {} }
};
const _: fn() = || {
    use lib::cluster::node::bans::BanRequest as It;
    let _ = It::List(any::<tokio::sync::oneshot::Sender<Result<Vec<lib::shard::ban::Ban>, lib::cluster::node::bans::BanFailure>>>());
    let _ = It::Add(any::<lib::shard::ban::Ban>(), any::<Option<u32>>(), any::<tokio::sync::oneshot::Sender<Result<lib::shard::ban::Ban, lib::cluster::node::bans::BanFailure>>>());
    let _ = It::Remove(any::<lib::shard::ban::BanKind>(), any::<std::sync::Arc<str>>(), any::<tokio::sync::oneshot::Sender<Result<(), lib::cluster::node::bans::BanFailure>>>());
    match any::<It>() { It::List { .. } | It::Add { .. } | It::Remove { .. } => {} }
};
const _: fn() = || { use lib::cluster::node::check_identity as It; let _: std::io::Result<()> = It(any::<&[u8]>()); };
use lib::cluster::node::recovery as _;
const _: fn() = || {
    use lib::cluster::node::recovery::RecoveryPlan as It;
    let _ = It { refusal: any::<String>(), survivors: any::<Vec<String>>(), given_up: any::<Vec<String>>(), shards: any::<usize>(), whole: any::<usize>(), incomplete: any::<usize>(), lost: any::<usize>() };
    let _: String = It::describe(any::<&It>());
};
use lib::cluster::node::retained as _;
const _: fn() = || {
    use lib::cluster::node::retained::RetainedRequest as It;
    let _ = It::Levels { prefix: any::<String>(), page: any::<lib::trie::LevelPage<lib::shard::RetainedLevel>>(), shards: any::<u16>(), answer: any::<tokio::sync::oneshot::Sender<(lib::trie::LevelPage<lib::shard::RetainedLevel>, Vec<lib::identity::ShardId>)>>() };
    let _ = It::Search(any::<lib::cluster::node::retained::RetainedSearch>(), any::<tokio::sync::oneshot::Sender<Vec<lib::cluster::node::retained::Searched>>>());
    let _ = It::Presence { wanted: any::<lib::shard::presence::Wanted>(), shards: any::<u16>(), answer: any::<tokio::sync::oneshot::Sender<Vec<(lib::identity::ShardId, lib::shard::presence::Listing)>>>() };
    match any::<It>() { It::Levels { .. } | It::Search { .. } | It::Presence { .. } => {} }
};
const _: fn() = || { use lib::cluster::node::retained::RetainedSearch as It; let _ = It { filter: any::<String>(), places: any::<Vec<lib::shard::RetainedPosition>>(), wants_topics: any::<bool>() }; };
const _: fn() = || { use lib::cluster::node::retained::Searched as It; let _ = It { shard: any::<lib::identity::ShardId>(), count: any::<u64>(), topics: any::<Vec<std::sync::Arc<str>>>(), after: any::<Option<std::sync::Arc<str>>>() }; };
use lib::cluster::transport as _;
use lib::cluster::transport::frames as _;
const _: fn() = || {
    use lib::cluster::transport::frames::Frame as It;
    if let It::Ping = any() {}
    let _ = It::Raft { call: any::<u64>(), group: any::<lib::identity::GroupId>(), request: any::<bytes::Bytes>() };
    let _ = It::Ask { call: any::<u64>(), request: any::<bytes::Bytes>() };
    let _ = It::Answer { call: any::<u64>(), answer: any::<Option<bytes::Bytes>>() };
    let _ = It::Shard(any::<bytes::Bytes>());
    let _ = It::Route(any::<lib::cluster::transport::frames::RouteFrame>());
    let _ = It::Forward { number: any::<u64>(), messages: any::<Vec<lib::message::Message>>() };
    let _ = It::Forwarded { number: any::<u64>(), held: any::<Vec<u32>>() };
    let _ = It::Taken { number: any::<u64>(), places: any::<Vec<u32>>() };
    let _ = It::Known { incarnation: any::<lib::identity::Incarnation>(), process: any::<u64>(), promised: any::<Vec<(lib::identity::GroupId, lib::replication::Position)>>() };
    let _ = It::GivenUp { recoveries: any::<u32>() };
    match any::<It>() { It::Ping { .. } | It::Raft { .. } | It::Ask { .. } | It::Answer { .. } | It::Shard { .. } | It::Route { .. } | It::Forward { .. } | It::Forwarded { .. } | It::Taken { .. } | It::Known { .. } | It::GivenUp { .. } => {} }
};
const _: fn() = || {
    use lib::cluster::transport::frames::Hello as It;
    let _ = It { protocol: any::<u16>(), protocol_min: any::<u16>(), cluster: any::<Option<u64>>(), origin: any::<lib::identity::NodeIncarnation>(), process: any::<u64>(), name: any::<String>(), address: any::<String>(), version: any::<String>() };
    let _: Option<u16> = It::agreed_protocol(any::<&It>(), any::<&lib::cluster::transport::frames::Hello>());
};
const _: fn() = || { use lib::cluster::transport::frames::PROTOCOL as It; let _: u16 = It; };
const _: fn() = || { use lib::cluster::transport::frames::PROTOCOL_MIN as It; let _: u16 = It; };
const _: fn() = || {
    use lib::cluster::transport::frames::Peer as It;
    let _ = It { origin: any::<lib::identity::NodeIncarnation>(), process: any::<u64>(), name: any::<String>(), address: any::<String>(), version: any::<String>(), protocol: any::<u16>() };
    let _: lib::identity::NodeId = It::node(any::<&It>());
};
const _: fn() = || {
    use lib::cluster::transport::frames::RouteFrame as It;
    let _ = It::Whole { number: any::<u64>(), source: any::<lib::cluster::transport::frames::RouteSource>(), filters: any::<Vec<std::sync::Arc<str>>>() };
    let _ = It::Changes { number: any::<u64>(), source: any::<lib::cluster::transport::frames::RouteSource>(), changes: any::<Vec<(std::sync::Arc<str>, bool)>>() };
    let _ = It::Applied { number: any::<u64>() };
    let _ = It::Sync { version: any::<u64>() };
    let _ = It::Synced { version: any::<u64>() };
    let _ = It::Part { source: any::<lib::cluster::transport::frames::RouteSource>(), filters: any::<Vec<std::sync::Arc<str>>>() };
    let _ = It::Recall { shards: any::<Vec<lib::identity::ShardId>>() };
    match any::<It>() { It::Whole { .. } | It::Changes { .. } | It::Applied { .. } | It::Sync { .. } | It::Synced { .. } | It::Part { .. } | It::Recall { .. } => {} }
};
const _: fn() = || {
    use lib::cluster::transport::frames::RouteSource as It;
    if let It::Node = any() {}
    let _ = It::Shard { shard: any::<lib::identity::ShardId>(), term: any::<u64>() };
    let _ = It::Heard { shard: any::<lib::identity::ShardId>(), term: any::<u64>(), leader: any::<lib::identity::NodeId>() };
    match any::<It>() { It::Node { .. } | It::Shard { .. } | It::Heard { .. } => {} }
};
use lib::cluster::transport::link as _;
const _: fn() = || { use lib::cluster::transport::link::HELLO_MS as It; let _: u64 = It; };
use lib::cluster::transport::link::LINK_TIMEOUT_MS as _;
const _: fn() = || {
    use lib::cluster::transport::link::Lane as It;
    if let It::Control = any() {}
    if let It::Usual = any() {}
    if let It::Bulk = any() {}
    match any::<It>() { It::Control { .. } | It::Usual { .. } | It::Bulk { .. } => {} }
};
const _: fn() = || {
    use lib::cluster::transport::link::LinkError as It;
    let _ = It::Broken(any::<std::io::Error>());
    if let It::Closed = any() {}
    if let It::Silent = any() {}
    let _ = It::Malformed(any());
    let _ = It::TooLarge(any::<usize>());
    let _ = It::FirstRelease { name: any::<String>(), address: any::<String>() };
    let _ = It::Dropped(any::<&str>());
    match any::<It>() { It::Broken { .. } | It::Closed { .. } | It::Silent { .. } | It::Malformed { .. } | It::TooLarge { .. } | It::FirstRelease { .. } | It::Dropped { .. } => {} }
};
const _: fn() = || {
    use lib::cluster::transport::link::LinkUser as It;
    { fn call<This>(p0: &This, p1: lib::cluster::transport::frames::Frame) where This: It { let _: () = <This as It>::frame(p0, p1); } }
    { fn call<This>(p0: &This) where This: It { let _: () = <This as It>::has_room(p0); } }
    let _: &dyn It = any::<&dyn It>();
    struct Required<This>(This);
    impl<This> It for Required<This> {
        fn frame(self: &Self, p1: lib::cluster::transport::frames::Frame) { any() }
        fn has_room(self: &Self) { any() }
    }
};
const _: fn() = || {
    use lib::cluster::transport::link::Outbound as It;
    let _: () = It::send(any::<&It>(), any::<&lib::cluster::transport::frames::Frame>(), any::<lib::cluster::transport::link::Lane>(), any::<Option<u64>>());
    let _: () = It::give_up(any::<&It>(), any::<u64>());
    let _: bool = It::is_crowded(any::<&It>());
    let _: () = It::close(any::<&It>(), any::<&str>());
    let _: bool = It::hears(any::<&It>());
};
use lib::cluster::transport::link::PEER_SUSPECT_MS as _;
const _: fn() = || { use lib::cluster::transport::link::PING_MS as It; let _: u64 = It; };
const _: fn() = || { use lib::cluster::transport::link::SILENCE_MS as It; let _: u64 = It; };
const _: fn() = || { use lib::cluster::transport::link::SILENT_MS as It; let _: u64 = It; };
const _: fn() = || { use lib::cluster::transport::link::carry as It; { fn call(p0: lib::cluster::transport::net::BoxStream, p1: std::rc::Rc<lib::cluster::transport::link::Outbound>, p2: impl lib::cluster::transport::link::LinkUser) { let _ = async { let _: lib::cluster::transport::link::LinkError = It(p0, p1, p2).await; }; } } };
const _: fn() = || { use lib::cluster::transport::link::greet as It; let _ = async { let _: Result<lib::cluster::transport::frames::Hello, lib::cluster::transport::link::LinkError> = It(any::<&mut lib::cluster::transport::net::BoxStream>(), any::<&lib::cluster::transport::frames::Hello>()).await; }; };
const _: fn() = || { use lib::cluster::transport::link::taken as It; let _ = async { let _: Result<(), lib::cluster::transport::link::LinkError> = It(any::<&mut lib::cluster::transport::net::BoxStream>()).await; }; };
use lib::cluster::transport::links as _;
const _: fn() = || {
    use lib::cluster::transport::links::CallError as It;
    if let It::NotLinked = any() {}
    if let It::Late = any() {}
    if let It::Refused = any() {}
    match any::<It>() { It::NotLinked { .. } | It::Late { .. } | It::Refused { .. } => {} }
};
const _: fn() = || {
    use lib::cluster::transport::links::LinkEvents as It;
    { fn call<This>(p0: &This, p1: &lib::cluster::transport::frames::Peer) where This: It { let _: () = <This as It>::up(p0, p1); } }
    { fn call<This>(p0: &This, p1: &lib::cluster::transport::frames::Peer) where This: It { let _: () = <This as It>::down(p0, p1); } }
    { fn call<This>(p0: &This, p1: &lib::cluster::transport::frames::Peer, p2: lib::cluster::transport::frames::Frame) where This: It { let _: () = <This as It>::frame(p0, p1, p2); } }
    { fn call<This>(p0: &This, p1: &lib::cluster::transport::frames::Peer) where This: It { let _: () = <This as It>::has_room(p0, p1); } }
    let _: &dyn It = any::<&dyn It>();
    struct Required<This>(This);
    impl<This> It for Required<This> {
        fn up(self: &Self, p1: &lib::cluster::transport::frames::Peer) { any() }
        fn down(self: &Self, p1: &lib::cluster::transport::frames::Peer) { any() }
        fn frame(self: &Self, p1: &lib::cluster::transport::frames::Peer, p2: lib::cluster::transport::frames::Frame) { any() }
        fn has_room(self: &Self, p1: &lib::cluster::transport::frames::Peer) { any() }
    }
};
const _: fn() = || {
    use lib::cluster::transport::links::Links as It;
    let _: lib::cluster::transport::links::Links = It::new(any::<std::rc::Rc<dyn lib::cluster::transport::net::Net>>(), any::<lib::cluster::transport::frames::Hello>(), any::<Vec<String>>(), any::<std::rc::Weak<dyn lib::cluster::transport::links::LinkEvents>>(), any::<lib::cluster::transport::tasks::Tasks>(), any());
    let _ = async { let _: anyhow::Result<()> = It::start(any::<&It>(), any::<&str>()).await; };
    let _: lib::identity::NodeIncarnation = It::me(any::<&It>());
    let _: () = It::joined(any::<&It>(), any::<u64>());
    let _: bool = It::require_protocol(any::<&It>(), any::<u16>());
    let _: Option<(String, u64)> = It::foreign(any::<&It>());
    let _: Option<String> = It::twin(any::<&It>());
    let _: Option<String> = It::incompatible(any::<&It>());
    let _: () = It::close(any::<&It>(), any::<lib::identity::NodeId>(), any::<&str>());
    let _: (Vec<String>, Vec<String>) = It::unheard(any::<&It>());
    let _: Option<String> = It::failure(any::<&It>(), any::<&str>());
    let _: () = It::begin_incarnation(any::<&It>(), any::<lib::identity::Incarnation>());
    let _: () = It::begin_run(any::<&It>(), any::<lib::identity::Incarnation>());
    let _: Option<u64> = It::heard_of(any::<&It>());
    { fn call(p0: &lib::cluster::transport::links::Links, p1: impl IntoIterator<Item = (lib::identity::NodeId, String)>) { let _: () = <lib::cluster::transport::links::Links>::remember(p0, p1); } }
    let _: Vec<lib::cluster::transport::frames::Peer> = It::peers(any::<&It>());
    let _: Option<lib::identity::Incarnation> = It::peer(any::<&It>(), any::<lib::identity::NodeId>());
    let _: bool = It::hears(any::<&It>(), any::<lib::identity::NodeId>());
    let _: bool = It::send(any::<&It>(), any::<lib::identity::NodeId>(), any::<&lib::cluster::transport::frames::Frame>());
    let _: bool = It::send_in(any::<&It>(), any::<lib::cluster::transport::link::Lane>(), any::<lib::identity::NodeId>(), any::<&lib::cluster::transport::frames::Frame>());
    let _: bool = It::is_crowded(any::<&It>(), any::<lib::identity::NodeId>());
    { fn call(p0: &lib::cluster::transport::links::Links, p1: lib::identity::NodeId, p2: lib::cluster::transport::link::Lane, p3: std::time::Duration, p4: impl FnOnce(u64) -> lib::cluster::transport::frames::Frame) { let _: lib::replication::LocalFuture<Result<bytes::Bytes, lib::cluster::transport::links::CallError>> = <lib::cluster::transport::links::Links>::call(p0, p1, p2, p3, p4); } }
};
use lib::cluster::transport::net as _;
const _: fn() = || { use lib::cluster::transport::net::Accept as It; fn alias<'a>() { let _: It = any::<std::pin::Pin<Box<dyn Future<Output = std::io::Result<lib::replication::LocalFuture<std::io::Result<lib::cluster::transport::net::BoxStream>>>>>>>(); } };
const _: fn() = || { use lib::cluster::transport::net::BoxStream as It; fn alias() { let _: It = any::<Box<dyn lib::cluster::transport::net::Stream>>(); } };
const _: fn() = || {
    use lib::cluster::transport::net::Listener as It;
    { fn call<This>(p0: &mut This) where This: It { let _: lib::cluster::transport::net::Accept = <This as It>::accept(p0); } }
    let _: &dyn It = any::<&dyn It>();
    struct Required<This>(This);
    impl<This> It for Required<This> {
        fn accept(self: &mut Self) -> lib::cluster::transport::net::Accept<'_> { any() }
    }
};
const _: fn() = || {
    use lib::cluster::transport::net::Net as It;
    { fn call<This>(p0: &This, p1: &str) where This: It { let _: lib::replication::LocalFuture<std::io::Result<Box<dyn lib::cluster::transport::net::Listener>>> = <This as It>::listen(p0, p1); } }
    { fn call<This>(p0: &This, p1: &str) where This: It { let _: lib::replication::LocalFuture<std::io::Result<lib::cluster::transport::net::BoxStream>> = <This as It>::connect(p0, p1); } }
    { fn call<This>(p0: &This, p1: &str) where This: It { let _: lib::replication::LocalFuture<std::io::Result<Vec<String>>> = <This as It>::resolve(p0, p1); } }
    let _: &dyn It = any::<&dyn It>();
    struct Required<This>(This);
    impl<This> It for Required<This> {
        fn listen(self: &Self, p1: &str) -> lib::replication::LocalFuture<std::io::Result<Box<dyn lib::cluster::transport::net::Listener>>> { any() }
        fn connect(self: &Self, p1: &str) -> lib::replication::LocalFuture<std::io::Result<lib::cluster::transport::net::BoxStream>> { any() }
        fn resolve(self: &Self, p1: &str) -> lib::replication::LocalFuture<std::io::Result<Vec<String>>> { any() }
    }
};
const _: fn() = || {
    use lib::cluster::transport::net::Stream as It;
    { fn has<This, Subject>() where This: It, Subject: ?Sized + tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin {} fn check<This>() where This: It { has::<This, This>(); } }
    { fn call<This>(p0: &This, p1: &str) where This: It { let _: Result<(), String> = <This as It>::prove(p0, p1); } }
    let _: &dyn It = any::<&dyn It>();
    struct Required<This>(This);
    impl<This> It for Required<This> where Self: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin {
        fn prove(self: &Self, p1: &str) -> Result<(), String> { any() }
    }
};
use lib::cluster::transport::net::alone as _;
const _: fn() = || { use lib::cluster::transport::net::alone::AloneNet as It; if let It = any() {} };
use lib::cluster::transport::net::memory as _;
const _: fn() = || {
    use lib::cluster::transport::net::memory::MemoryNet as It;
    let _: lib::cluster::transport::net::memory::MemoryNet = It::new(any::<u64>());
    let _: () = It::set_latency_us(any::<&It>(), any::<u64>(), any::<u64>());
    let _: () = It::set_loss_percent(any::<&It>(), any::<u8>());
    let _: u64 = It::writes(any::<&It>());
    let _: std::rc::Rc<dyn lib::cluster::transport::net::Net> = It::host(any::<&It>(), any::<&str>());
    let _: () = It::cut(any::<&It>(), any::<&str>(), any::<&str>());
    let _: () = It::heal(any::<&It>(), any::<&str>(), any::<&str>());
    let _: () = It::cut_one_way(any::<&It>(), any::<&str>(), any::<&str>());
    let _: () = It::kill(any::<&It>(), any::<&str>());
};
use lib::cluster::transport::net::tls as _;
use lib::cluster::transport::net::tls::Tls as _;
const _: fn() = || {
    use lib::cluster::transport::net::tls::TlsFiles as It;
    let _ = It { ca_file: any::<std::path::PathBuf>(), cert_file: any::<std::path::PathBuf>(), key_file: any::<std::path::PathBuf>() };
    let _: anyhow::Result<lib::cluster::transport::net::tls::Tls> = It::load(any::<&It>());
};
const _: fn() = || { use lib::cluster::transport::net::tls::TlsNet as It; let _: anyhow::Result<lib::cluster::transport::net::tls::TlsNet> = It::new(any::<lib::cluster::transport::net::tls::TlsFiles>(), any::<&[String]>()); };
use lib::cluster::transport::pace as _;
const _: fn() = || {
    use lib::cluster::transport::pace::Pace as It;
    let _: lib::cluster::transport::pace::Pace = It::of(any::<u64>());
    let _ = async { let _: () = It::wait_for(any::<&It>(), any::<usize>(), any::<u64>()).await; };
};
use lib::cluster::transport::tasks as _;
const _: fn() = || {
    use lib::cluster::transport::tasks::EndOfTurn as It;
    let _: () = It::ask(any::<&It>());
    let _ = async { let _: () = It::reached(any::<&It>()).await; };
};
const _: fn() = || {
    use lib::cluster::transport::tasks::Tasks as It;
    { fn call(p0: &lib::cluster::transport::tasks::Tasks, p1: impl Future<Output = ()> + 'static) { let _: () = <lib::cluster::transport::tasks::Tasks>::spawn(p0, p1); } }
    let _: () = It::end(any::<&It>());
    let _: bool = It::ended(any::<&It>());
    let _ = async { let _: () = It::until_end(any::<&It>()).await; };
};
use lib::cluster_version as _;
const _: fn() = || {
    use lib::cluster_version::ClusterVersion as It;
    if let It::V2 = any() {}
    if let It::V3 = any() {}
    if let It::V4 = any() {}
    if let It::V5 = any() {}
    match any::<It>() { It::V2 { .. } | It::V3 { .. } | It::V4 { .. } | It::V5 { .. } => {} }
    let _: bool = It::has_exchange_digests(any::<It>());
    let _: bool = It::has_owner_changes(any::<It>());
    let _: bool = It::has_password_fields(any::<It>());
    let _: bool = It::has_long_queues(any::<It>());
    let _: bool = It::has_message_queues(any::<It>());
    let _: bool = It::has_queue_removal(any::<It>());
    let _: bool = It::has_session_ranking(any::<It>());
    let _: bool = It::has_bans(any::<It>());
    let _: bool = It::has_restores(any::<It>());
    let _: bool = It::has_disk_budget(any::<It>());
    let _: bool = It::has_space_rule(any::<It>());
    let _: bool = It::has_quotas(any::<It>());
    let _: bool = It::has_backlog_gaps(any::<It>());
    let _: bool = It::has_shared_copies(any::<It>());
    let _: bool = It::has_grouped_backups(any::<It>());
    let _: bool = It::has_parking(any::<It>());
    let _: bool = It::has_message_metadata(any::<It>());
    let _: bool = It::has_adaptive_prefetch(any::<It>());
    let _: bool = It::has_session_queue_first(any::<It>());
    let _: bool = It::has_retained_backlog_end(any::<It>());
    let _: bool = It::has_absences(any::<It>());
    let _: bool = It::has_surveys(any::<It>());
    let _: bool = It::has_will_order(any::<It>());
    let _: bool = It::has_suspensions(any::<It>());
    let _: bool = It::has_pages(any::<It>());
    let _: bool = It::has_presence(any::<It>());
    let _: bool = It::has_imported_hashes(any::<It>());
    let _: bool = It::has_confinements(any::<It>());
    let _: lib::cluster_version::ClusterVersion = It::first_with(any());
    let _: String = It::upgrade_advice(any::<It>(), any());
    let _: [lib::cluster_version::ClusterVersion; 4] = It::ALL;
    let _: lib::cluster_version::ClusterVersion = It::OLDEST;
    let _: lib::cluster_version::ClusterVersion = It::NEWEST;
    let _: u8 = It::number(any::<It>());
    let _: Option<lib::cluster_version::ClusterVersion> = It::from_number(any::<u8>());
    let _: u16 = It::link_protocol(any::<It>());
};
use lib::config as _;
const _: fn() = || { use lib::config::Admin as It; let _ = It { listen: any::<std::net::SocketAddr>(), probe_listen: any::<Option<std::net::SocketAddr>>(), token_file: any::<Option<std::path::PathBuf>>(), read_token_file: any::<Option<std::path::PathBuf>>(), open_metrics: any::<bool>(), allow_anonymous: any::<bool>() }; };
const _: fn() = || { use lib::config::CertificateFiles as It; let _ = It { cert_file: any::<std::path::PathBuf>(), key_file: any::<std::path::PathBuf>(), key_password_file: any::<Option<std::path::PathBuf>>() }; };
const _: fn() = || {
    use lib::config::ClientCertificates as It;
    if let It::Required = any() {}
    if let It::Optional = any() {}
    match any::<It>() { It::Required { .. } | It::Optional { .. } => {} }
};
const _: fn() = || {
    use lib::config::Config as It;
    let _ = It { node_name: any::<String>(), zone: any::<String>(), workers: any::<u16>(), queue_memory_bytes: any::<usize>(), storage: any::<lib::storage::Place>(), storage_size: any::<lib::config::StorageSize>(), restore_from: any::<Option<std::path::PathBuf>>(), awaits_restore: any::<bool>(), listeners: any::<Vec<lib::config::Listen>>(), password_file: any::<Option<std::path::PathBuf>>(), acl_file: any::<Option<std::path::PathBuf>>(), acl_mode: any::<lib::auth::AclMode>(), devices: any::<Option<lib::config::Devices>>(), client_id: any::<lib::auth::ClientIdRule>(), jwt: any::<Vec<lib::auth::IssuerSettings>>(), login_server: any::<Option<lib::auth::LoginServerSettings>>(), log_filter: any::<Option<String>>(), log_format: any::<lib::log_format::LogFormat>(), sys_interval_seconds: any::<Option<u64>>(), sys_client_events: any::<bool>(), allow_control_characters: any::<bool>(), allow_revoked_publishers: any::<bool>(), copy_per_subscription_identifier: any::<bool>(), probe_interval_seconds: any::<Option<u64>>(), telemetry: any::<Option<_>>(), admin: any::<Option<lib::config::Admin>>(), cluster: any::<Option<lib::config::Peers>>(), replication_factor: any::<Option<u8>>(), shards: any::<u16>(), queues: any::<lib::shard::QueuePolicy>(), quotas: any::<lib::shard::space::quota::Quotas>(), repair_after_seconds: any::<u16>(), take_over_after_seconds: any::<u16>(), commit_delay_ms: any::<u16>(), pause_max_ms: any::<u64>(), limits: any::<lib::limits::ClientLimits>(), excessive_packet_bytes_max: any::<Option<u64>>(), edge_packet_bytes_max: any::<u32>(), shared_subscriptions: any(), absence_seconds_max: any::<u32>(), presence: any::<Option<_>>() };
    let _: Vec<String> = It::warnings(any::<&It>());
    let _: Result<lib::config::Config, lib::config::ConfigError> = It::load(any::<&lib::cli::Run>());
    let _: Result<lib::config::Config, lib::config::ConfigError> = It::check(any::<&lib::cli::Run>(), any::<&str>());
};
const _: fn() = || {
    use lib::config::ConfigError as It;
    let _ = It::Unreadable { path: any::<String>(), error: any::<std::io::Error>() };
    let _ = It::Malformed { place: any::<String>(), what: any::<String>() };
    let _ = It::Value { place: any::<String>(), key: any::<String>(), value: any::<String>(), remedy: any::<String>() };
    match any::<It>() { It::Unreadable { .. } | It::Malformed { .. } | It::Value { .. } => {} }
};
use lib::config::Devices as _;
const _: fn() = || {
    use lib::config::Listen as It;
    let _ = It { url: any::<String>(), addresses: any::<Vec<std::net::SocketAddr>>(), anonymous: any::<bool>(), proxy_protocol: any::<bool>(), proxy_protocol_from: any::<Option<Vec<lib::config::Network>>>(), origins: any::<Option<Vec<String>>>(), connections_max: any::<Option<u64>>(), connections_per_second: any::<Option<u32>>(), rate: any::<lib::rate::SendRate>(), tls: any::<Option<lib::config::ListenTls>>(), web_path: any::<Option<String>>() };
    let _: bool = It::has_certified_users(any::<&It>());
};
const _: fn() = || { use lib::config::ListenTls as It; let _ = It { certificates: any::<Vec<lib::config::CertificateFiles>>(), min_version: any::<lib::config::TlsVersion>(), client_ca_file: any::<Option<std::path::PathBuf>>(), crl_file: any::<Option<std::path::PathBuf>>(), client_certificates: any::<lib::config::ClientCertificates>(), user_from: any::<lib::config::UserFrom>() }; };
const _: fn() = || {
    use lib::config::Network as It;
    let _: Option<lib::config::Network> = It::parse(any::<&str>());
    let _: bool = It::is_unrestricted(any::<&It>());
    let _: bool = It::contains(any::<&It>(), any::<std::net::IpAddr>());
    let _: bool = It::has_in_family(any::<&It>(), any::<std::net::IpAddr>());
};
const _: fn() = || { use lib::config::Peers as It; let _ = It { listen: any::<String>(), advertise: any::<String>(), peers: any::<Vec<String>>(), bootstrap: any::<Option<String>>(), bootstrap_marker: any::<Option<std::path::PathBuf>>(), initial_version: any::<lib::cluster_version::ClusterVersion>(), ca_file: any::<std::path::PathBuf>(), cert_file: any::<std::path::PathBuf>(), key_file: any::<std::path::PathBuf>(), names: any::<Vec<String>>() }; };
const _: fn() = || {
    use lib::config::StorageSize as It;
    if let It::Unlimited = any() {}
    let _ = It::Bytes(any::<u64>());
    let _ = It::File(any::<std::path::PathBuf>());
    match any::<It>() { It::Unlimited { .. } | It::Bytes { .. } | It::File { .. } => {} }
};
const _: fn() = || {
    use lib::config::TlsVersion as It;
    if let It::V1_2 = any() {}
    if let It::V1_3 = any() {}
    match any::<It>() { It::V1_2 { .. } | It::V1_3 { .. } => {} }
};
const _: fn() = || {
    use lib::config::UserFrom as It;
    if let It::Nothing = any() {}
    if let It::CommonName = any() {}
    if let It::AlternativeName = any() {}
    match any::<It>() { It::Nothing { .. } | It::CommonName { .. } | It::AlternativeName { .. } => {} }
};
use lib::config::file as _;
const _: fn() = || { use lib::config::file::Admin as It; let _ = It { listen: any::<String>(), probe_listen: any::<Option<String>>(), token_file: any::<Option<std::path::PathBuf>>(), read_token_file: any::<Option<std::path::PathBuf>>(), open_metrics: any::<Option<bool>>(), allow_anonymous: any::<Option<bool>>() }; };
const _: fn() = || { use lib::config::file::Auth as It; let _ = It { password_file: any::<Option<std::path::PathBuf>>(), acl_file: any::<Option<std::path::PathBuf>>(), acl_mode: any::<Option<lib::auth::AclMode>>(), devices: any::<Option<lib::config::file::Devices>>(), jwt: any::<Option<Vec<lib::config::file::Jwt>>>(), http: any::<Option<lib::config::file::LoginServer>>(), client_id: any::<Option<String>>() }; };
const _: fn() = || { use lib::config::file::Cluster as It; let _ = It { listen: any::<String>(), advertise: any::<Option<String>>(), peers: any::<Vec<String>>(), bootstrap: any::<Option<String>>(), bootstrap_marker: any::<Option<std::path::PathBuf>>(), initial_version: any::<Option<u64>>(), tls: any::<lib::config::file::PeerTls>() }; };
const _: fn() = || { use lib::config::file::Devices as It; let _ = It { rules: any::<Option<Vec<String>>>(), user_prefixes: any::<Option<Vec<String>>>(), password_file: any::<Option<std::path::PathBuf>>() }; };
const _: fn() = || { use lib::config::file::File as It; let _ = It { node: any::<Option<lib::config::file::Node>>(), data_dir: any::<Option<std::path::PathBuf>>(), storage: any::<Option<lib::config::file::Storage>>(), restore_from: any::<Option<std::path::PathBuf>>(), awaits_restore: any::<Option<bool>>(), listeners: any::<Option<Vec<lib::config::file::Listener>>>(), auth: any::<Option<lib::config::file::Auth>>(), log: any::<Option<lib::config::file::Logging>>(), sys_interval_seconds: any::<Option<u64>>(), sys_client_events: any::<Option<bool>>(), allow_control_characters: any::<Option<bool>>(), allow_revoked_publishers: any::<Option<bool>>(), copy_per_subscription_identifier: any::<Option<bool>>(), probe_interval_seconds: any::<Option<u64>>(), telemetry: any::<Option<lib::config::file::Telemetry>>(), admin: any::<Option<lib::config::file::Admin>>(), cluster: any::<Option<lib::config::file::Cluster>>(), replication: any::<Option<lib::config::file::Replication>>(), sessions: any::<Option<lib::config::file::Sessions>>(), presence: any::<Option<lib::config::file::Presence>>(), queues: any::<Option<lib::config::file::Queues>>(), quotas: any::<Option<Vec<lib::shard::space::quota::Quota>>>(), limits: any::<Option<lib::config::file::Limits>>(), shared_subscriptions: any::<Option<lib::config::file::SharedSubscriptions>>() }; };
const _: fn() = || { use lib::config::file::Jwt as It; let _ = It { issuer: any::<String>(), audience: any::<Vec<String>>(), audience_claim: any::<Option<String>>(), jwks_file: any::<Option<std::path::PathBuf>>(), jwks_url: any::<Option<String>>(), jwks_ca_file: any::<Option<std::path::PathBuf>>(), jwks_refresh_seconds: any::<Option<u64>>(), algorithms: any::<Option<Vec<String>>>(), user_claim: any::<Option<String>>(), user_prefix: any::<Option<String>>(), rules_claim: any::<Option<String>>(), known_users: any::<Option<bool>>(), clock_skew_seconds: any::<Option<u64>>() }; };
const _: fn() = || { use lib::config::file::Limits as It; let _ = It { packet_bytes_max: any::<Option<u64>>(), connect_bytes_max: any::<Option<u64>>(), receive_maximum: any::<Option<u64>>(), in_flight_max: any::<Option<u64>>(), waiting_items_max: any::<Option<u64>>(), waiting_bytes_max: any::<Option<u64>>(), output_bytes_max: any::<Option<u64>>(), subscriptions_max: any::<Option<u64>>(), overlapping_max: any::<Option<u64>>(), subscription_bytes_max: any::<Option<u64>>(), awaited_max: any::<Option<u64>>(), topic_aliases_max: any::<Option<u64>>(), persistent_topic_aliases_max: any::<Option<u64>>(), keep_alive_seconds_max: any::<Option<u64>>(), connections_max: any::<Option<u64>>(), connect_ms: any::<Option<u64>>(), linger_ms: any::<Option<u64>>(), congestion_ms: any::<Option<u64>>(), stall_ms: any::<Option<u64>>(), peer_batches_max: any::<Option<u64>>(), memory_bytes: any::<Option<u64>>() }; };
const _: fn() = || { use lib::config::file::Listener as It; let _ = It { url: any::<String>(), allow_anonymous: any::<Option<bool>>(), proxy_protocol: any::<Option<bool>>(), proxy_protocol_from: any::<Option<Vec<String>>>(), origins: any::<Option<Vec<String>>>(), connections_max: any::<Option<u64>>(), connections_per_second: any::<Option<u64>>(), messages_per_second: any::<Option<u64>>(), bytes_per_second: any::<Option<u64>>(), tls: any::<Option<lib::config::file::ListenerTls>>() }; };
const _: fn() = || { use lib::config::file::ListenerTls as It; let _ = It { certificates: any::<Vec<lib::config::CertificateFiles>>(), min_version: any::<Option<String>>(), client_ca_file: any::<Option<std::path::PathBuf>>(), crl_file: any::<Option<std::path::PathBuf>>(), client_certificates: any::<Option<String>>(), user_from: any::<Option<String>>() }; };
const _: fn() = || { use lib::config::file::Logging as It; let _ = It { format: any::<lib::log_format::LogFormat>(), filter: any::<Option<String>>() }; };
const _: fn() = || { use lib::config::file::LoginServer as It; let _ = It { url: any::<String>(), ca_file: any::<Option<std::path::PathBuf>>(), token_file: any::<Option<std::path::PathBuf>>(), timeout_ms: any::<Option<u64>>(), cache_seconds: any::<Option<u64>>(), without_answer: any::<Option<String>>(), known_seconds: any::<Option<u64>>(), format: any::<Option<String>>() }; };
const _: fn() = || { use lib::config::file::Node as It; let _ = It { name: any::<Option<String>>(), zone: any::<Option<String>>(), workers: any::<Option<u64>>(), queue_memory_bytes: any::<Option<u64>>() }; };
const _: fn() = || { use lib::config::file::PeerTls as It; let _ = It { ca_file: any::<std::path::PathBuf>(), cert_file: any::<std::path::PathBuf>(), key_file: any::<std::path::PathBuf>(), names: any::<Vec<String>>() }; };
const _: fn() = || { use lib::config::file::Presence as It; let _ = It { enabled: any::<Option<bool>>(), users: any::<Option<Vec<String>>>(), client_ids: any::<Option<Vec<String>>>(), offline_delay_seconds: any::<Option<u64>>(), offline_expiry_seconds: any::<Option<u64>>() }; };
const _: fn() = || { use lib::config::file::Queues as It; let _ = It { overflow: any::<Option<lib::shard::Overflow>>(), messages_max: any::<Option<u64>>(), bytes_max: any::<Option<u64>>(), classes: any::<Option<Vec<lib::shard::QueueClass>>>(), per_shard: any::<Option<lib::shard::ShardLimits>>() }; };
const _: fn() = || { use lib::config::file::Replication as It; let _ = It { factor: any::<Option<u64>>(), shards: any::<Option<u64>>(), repair_after_seconds: any::<Option<u64>>(), take_over_after_seconds: any::<Option<u64>>(), commit_delay_ms: any::<Option<u64>>(), pause_max_ms: any::<Option<u64>>() }; };
const _: fn() = || { use lib::config::file::Sessions as It; let _ = It { absence_seconds_max: any::<Option<u64>>() }; };
const _: fn() = || { use lib::config::file::SharedSubscriptions as It; let _ = It { strategy: any::<Option<String>>() }; };
const _: fn() = || { use lib::config::file::Storage as It; let _ = It { url: any::<Option<String>>(), schema: any::<Option<String>>(), ca_file: any::<Option<std::path::PathBuf>>(), accept_weaker: any::<Option<bool>>(), size_bytes: any::<Option<u64>>() }; };
const _: fn() = || { use lib::config::file::Telemetry as It; let _ = It { otlp_endpoint: any::<Option<String>>(), service_name: any::<Option<String>>(), headers: any::<Option<std::collections::BTreeMap<String, String>>>(), ca_file: any::<Option<std::path::PathBuf>>() }; };
const _: fn() = || { use lib::config::file::parse as It; let _: Result<lib::config::file::File, _> = It(any::<&str>()); };
use lib::faults as _;
const _: fn() = || {
    use lib::faults::Bug as It;
    if let It::AcknowledgeBeforeCommit = any() {}
    if let It::SkipFsync = any() {}
    if let It::IgnoreChecksums = any() {}
    if let It::ForgetVote = any() {}
    if let It::VoteFromEmptyReplica = any() {}
    if let It::ForgetStreamsInSnapshots = any() {}
    if let It::ApplyAcrossGaps = any() {}
    if let It::ApplyTwice = any() {}
    if let It::SkipUnacknowledged = any() {}
    if let It::DeliverAgain = any() {}
    if let It::ForgetLeases = any() {}
    if let It::ForgetPacketIds = any() {}
    if let It::CountRelaysAsStored = any() {}
    if let It::IgnoreLease = any() {}
    if let It::KeepOlderConnection = any() {}
    if let It::AdmitBeforeRelease = any() {}
    if let It::IgnoreEpochs = any() {}
    if let It::IgnoreEviction = any() {}
    if let It::SubackBeforeRoutes = any() {}
    if let It::ForgetForwards = any() {}
    if let It::LoseWills = any() {}
    if let It::RepeatWills = any() {}
    if let It::RetainLateMessages = any() {}
    if let It::FoundWithoutHearing = any() {}
    if let It::TrustOlderCopy = any() {}
    if let It::TrustWallClock = any() {}
    if let It::LoseSegment = any() {}
    if let It::RepeatSegment = any() {}
    if let It::SkipSegmentSync = any() {}
    if let It::ForgetGroupLeases = any() {}
    if let It::CutAnywhere = any() {}
    if let It::DropForForeignFiles = any() {}
    if let It::CountEveryCopy = any() {}
    if let It::KeepHistory = any() {}
    if let It::ServeRevoked = any() {}
    if let It::LosePresence = any() {}
    match any::<It>() { It::AcknowledgeBeforeCommit { .. } | It::SkipFsync { .. } | It::IgnoreChecksums { .. } | It::ForgetVote { .. } | It::VoteFromEmptyReplica { .. } | It::ForgetStreamsInSnapshots { .. } | It::ApplyAcrossGaps { .. } | It::ApplyTwice { .. } | It::SkipUnacknowledged { .. } | It::DeliverAgain { .. } | It::ForgetLeases { .. } | It::ForgetPacketIds { .. } | It::CountRelaysAsStored { .. } | It::IgnoreLease { .. } | It::KeepOlderConnection { .. } | It::AdmitBeforeRelease { .. } | It::IgnoreEpochs { .. } | It::IgnoreEviction { .. } | It::SubackBeforeRoutes { .. } | It::ForgetForwards { .. } | It::LoseWills { .. } | It::RepeatWills { .. } | It::RetainLateMessages { .. } | It::FoundWithoutHearing { .. } | It::TrustOlderCopy { .. } | It::TrustWallClock { .. } | It::LoseSegment { .. } | It::RepeatSegment { .. } | It::SkipSegmentSync { .. } | It::ForgetGroupLeases { .. } | It::CutAnywhere { .. } | It::DropForForeignFiles { .. } | It::CountEveryCopy { .. } | It::KeepHistory { .. } | It::ServeRevoked { .. } | It::LosePresence { .. } => {} }
    let _: &[lib::faults::Bug] = It::ALL;
    let _: &str = It::name(any::<It>());
};
const _: fn() = || { use lib::faults::has as It; let _: bool = It(any::<lib::faults::Bug>()); };
const _: fn() = || { use lib::faults::plant as It; let _: () = It(any::<Option<lib::faults::Bug>>()); };
use lib::identity as _;
const _: fn() = || { use lib::identity::ClientId as It; fn alias() { let _: It = any::<std::sync::Arc<str>>(); } };
const _: fn() = || { use lib::identity::ConnectionId as It; let _ = It { worker: any::<u16>(), slot: any::<u32>(), generation: any::<u32>() }; };
const _: fn() = || {
    use lib::identity::GroupId as It;
    let _ = It(any::<u16>());
    let _: lib::identity::GroupId = It::CONTROL;
    let _: lib::identity::GroupId = It::of_shard(any::<lib::identity::ShardId>());
    let _: Option<lib::identity::ShardId> = It::shard(any::<It>());
};
const _: fn() = || {
    use lib::identity::HashSeed as It;
    let _: &lib::identity::HashSeed = It::get();
    let _: u64 = It::hash(any::<&It>(), any::<&[u8]>());
};
const _: fn() = || { use lib::identity::Incarnation as It; let _ = It(any::<u64>()); };
const _: fn() = || { use lib::identity::KeyedHash as It; if let It = any() {} };
const _: fn() = || { use lib::identity::Map as It; fn alias<K, V>() { let _: It<K, V> = any(); } };
const _: fn() = || { use lib::identity::NodeId as It; let _ = It(any::<u64>()); };
const _: fn() = || { use lib::identity::NodeIncarnation as It; let _ = It { node: any::<lib::identity::NodeId>(), incarnation: any::<lib::identity::Incarnation>() }; };
const _: fn() = || { use lib::identity::Principal as It; let _ = It { user: any::<Option<std::sync::Arc<str>>>(), certified: any::<bool>() }; };
const _: fn() = || {
    use lib::identity::ShardId as It;
    let _ = It(any::<u16>());
    let _: lib::identity::ShardId = It::of_client(any::<&str>(), any::<u16>());
    let _: lib::identity::ShardId = It::of_topic(any::<&str>(), any::<u16>());
};
const _: fn() = || { use lib::identity::keyed_hash as It; let _: u64 = It(any::<&[u8]>()); };
const _: fn() = || { use lib::identity::seed_hashes as It; let _: () = It(any::<u64>()); };
const _: fn() = || { use lib::identity::stable_hash as It; let _: u64 = It(any::<&[u8]>()); };
use lib::latency as _;
const _: fn() = || {
    use lib::latency::Latencies as It;
    let _: () = It::note(any::<&mut It>(), any::<std::time::Duration>());
    let _: () = It::note_shortest(any::<&mut It>());
    let _: () = It::add(any::<&mut It>(), any::<&lib::latency::Latencies>());
    let _: u64 = It::count(any::<&It>());
    let _: f64 = It::sum_seconds(any::<&It>());
    let _: Vec<(f64, u64)> = It::buckets(any::<&It>());
};
const _: fn() = || {
    use lib::latency::PublishedLatencies as It;
    let _: () = It::publish(any::<&It>(), any::<&lib::latency::Latencies>());
    let _: lib::latency::Latencies = It::read(any::<&It>());
};
use lib::limits as _;
const _: fn() = || { use lib::limits::ABSENT_HEAD_ITEMS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::ACCEPTED_MAX as It; let _: usize = It; };
use lib::limits::ACCEPTED_TURN_ITEMS as _;
const _: fn() = || { use lib::limits::ACCEPT_BATCH_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::ACCEPT_RETRY_MS as It; let _: u64 = It; };
use lib::limits::ACK_BATCH_DELAY as _;
const _: fn() = || { use lib::limits::ACK_TIMEOUT_SECONDS_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::ADMIN_BODY_BYTES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::ADMIN_CONNECTIONS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::ADMIN_CONNECTIONS_PER_ADDRESS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::ADMIN_EXCHANGE as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::ADMIN_GROUP_MEMBERS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::ADMIN_HEAD as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::ADMIN_IDLE as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::ADMIN_PAGE_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::ADMIN_REQUESTS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::ADMIN_REQUEST_WAIT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::ADMIN_RETAINED_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::ADMIN_SEARCH_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::ADMIN_SEARCH_TIME as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::ADMIN_SEARCH_TOPICS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::ANSWER_WITHIN as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::ANY_PEER_NAME as It; let _: &str = It; };
const _: fn() = || { use lib::limits::APPLY_INTERVAL as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::APPLY_WORK_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::AUTH_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::AWAITED_FILTERS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::BACKLOG_RESERVE_BYTES as It; let _: usize = It; };
const _: fn() = || { use lib::limits::BACKUPS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::BANS_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::BANS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::BAN_CHECKS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::BAN_DISCONNECTS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::BAN_REASON_CHARS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::BAN_VALUE_CHARS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::BATCH_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::BATCH_INTERVAL as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::BULK_READ_BYTES_MIN as It; let _: usize = It; };
const _: fn() = || { use lib::limits::CAPTURE_ANSWER_TIMEOUT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::CAPTURE_IDLE_MAX as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::CAPTURE_LAG_ENTRIES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::CAPTURE_PART_BYTES as It; let _: usize = It; };
const _: fn() = || { use lib::limits::CATCH_UP_BYTES_PER_SECOND as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::CERTIFICATE_FILE_BYTES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::CHECKED_REMEMBERED as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::CHECKED_REMEMBERED_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::CHECK_COPIES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::CHECK_DELAY_MAX as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::CHECK_DELAY_MIN as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::CHECK_FAILURES_FREE as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::CHECK_FAILURES_KNOWN_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::CHECK_FAILURES_REMEMBERED as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::CHECK_NAME_BYTES_MAX as It; let _: usize = It; };
use lib::limits::CHECK_PATIENCE_MS as _;
const _: fn() = || { use lib::limits::CHECK_PENDING_PER_USER_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::CHECK_QUEUE_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::CHECK_QUEUE_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::CHECK_THREADS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::CHECK_TIMEOUT_MS as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::CLIENT_DENIED_INTERVAL_MS as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::CLIENT_ID_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::CLIENT_LINES_BURST as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::CLIENT_LINES_INTERVAL as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::CLIENT_LINES_OF_ONE_BURST as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::CLIENT_LINES_OF_ONE_INTERVAL as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::CLIENT_LOG_TEXT_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::CLIENT_OMISSIONS_INTERVAL as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::COMMANDS_FRAME_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::COMMANDS_WORK_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::COMMAND_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::COMMIT_INDEX_DELAY as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::CONFIG_BYTES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::CONFIG_DEPTH_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::CONFIG_TAG_DIRECTIVES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::CONFIG_VALUES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::CROWDED_FILTER_BYTES as It; let _: [(u64, usize); 2] = It; };
const _: fn() = || { use lib::limits::CUT_OFF_MS as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::ClientLimits as It; let _ = It { packet_bytes_max: any::<u32>(), connect_bytes_max: any::<u32>(), receive_maximum: any::<u16>(), in_flight_max: any::<u16>(), waiting_items_max: any::<usize>(), waiting_bytes_max: any::<usize>(), output_bytes_max: any::<usize>(), subscriptions_max: any::<usize>(), overlapping_max: any::<usize>(), subscription_bytes_max: any::<usize>(), awaited_max: any::<usize>(), topic_aliases_max: any::<u16>(), persistent_topic_aliases_max: any::<u16>(), keep_alive_seconds_max: any::<u16>(), connections_max: any::<usize>(), connect_ms: any::<u64>(), linger_ms: any::<u64>(), congestion_ms: any::<u64>(), stall_ms: any::<u64>(), peer_batches_max: any::<usize>(), memory_bytes: any::<u64>() }; };
use lib::limits::DATABASE_ANSWER_PATIENCE as _;
const _: fn() = || { use lib::limits::DATABASE_BYTES_PER_SECOND_MIN as It; let _: u64 = It; };
use lib::limits::DATABASE_CONNECT_PATIENCE as _;
const _: fn() = || { use lib::limits::DATABASE_CONNECT_TIMEOUT as It; let _: std::time::Duration = It; };
use lib::limits::DATABASE_HEARTBEAT_INTERVAL as _;
const _: fn() = || { use lib::limits::DATABASE_HEARTBEAT_TIMEOUT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::DATABASE_LOOK as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::DATABASE_READ_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::DATABASE_READ_GAP_BYTES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::DATABASE_REQUEST_TIMEOUT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::DATABASE_RETRY as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::DATABASE_SEGMENT_BYTES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::DATABASE_SLOW_AFTER as It; let _: std::time::Duration = It; };
use lib::limits::DATABASE_START_PATIENCE as _;
const _: fn() = || { use lib::limits::DATABASE_START_TIMEOUT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::DISCONNECTS_BYTES_MAX as It; let _: usize = It; };
use lib::limits::DRAIN_PATIENCE as _;
const _: fn() = || { use lib::limits::DRAIN_RATE as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::DRAIN_TIMEOUT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::DUE_PAUSE as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::EARLY_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::ENTRIES_WORK_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::ENTRY_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::ENTRY_WORK as It; let _: usize = It; };
const _: fn() = || { use lib::limits::EXCHANGES_KEPT_BYTES as It; let _: usize = It; };
const _: fn() = || { use lib::limits::FILTER_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::FILTER_COPIES as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::FILTER_WORK as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::FLUSH_BYTES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::FLUSH_CONNECTIONS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::FORWARDS_QOS0_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::FORWARD_BATCH_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::FORWARD_WINDOW_BYTES as It; let _: usize = It; };
const _: fn() = || { use lib::limits::FRAMES_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::FRAME_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::GATHERING_COMMANDS_MIN as It; let _: usize = It; };
const _: fn() = || { use lib::limits::GATHERING_PAUSE_MAX as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::GROUP_CREDIT_FIRST as It; let _: u16 = It; };
const _: fn() = || { use lib::limits::GROUP_DELIVERIES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::GROUP_NAME_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::GROUP_PREFETCH_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::GROUP_WAITING_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::GROUP_WINDOW_BYTES_MAX as It; let _: usize = It; };
use lib::limits::HANDSHAKE_BUDGET as _;
const _: fn() = || { use lib::limits::HEADS_BYTES_PLENTY as It; let _: usize = It; };
const _: fn() = || { use lib::limits::HEAD_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::HEARTBEAT_SILENCE_MAX as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::HELD_BYTES_MIN as It; let _: usize = It; };
const _: fn() = || { use lib::limits::HELD_MEMORY_PERCENT as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::HTTP_DISCARDED_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::HTTP_DISCARD_TIMEOUT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::HTTP_HEADERS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::HTTP_HEAD_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::IMPORT_TOPICS_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::KEY_ITERATIONS_MAX as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::KEY_PASSWORD_FILE_BYTES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::LARGEST_PACKET_BYTES as It; let _: usize = It; };
const _: fn() = || { use lib::limits::LARGE_PACKET_BYTES_MIN as It; let _: usize = It; };
const _: fn() = || { use lib::limits::LARGE_PUBLISH_BYTES_MIN as It; let _: usize = It; };
const _: fn() = || { use lib::limits::LARGE_SESSION_BYTES_MIN as It; let _: usize = It; };
const _: fn() = || { use lib::limits::LARGE_WILLS_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::LARGE_WILL_BYTES_MIN as It; let _: usize = It; };
const _: fn() = || { use lib::limits::LEASED_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::LEASE_IDS as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::LEASE_IDS_DISTANCE as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::LEAVING_WORK_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::LEVEL_PAGE_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::LINK_QUEUE_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::LINK_WINDOW_BYTES as It; let _: usize = It; };
const _: fn() = || { use lib::limits::LISTEN_BACKLOG as It; let _: i32 = It; };
const _: fn() = || { use lib::limits::LIST_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::LOGIN_ANSWERS_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::LOGIN_ANSWER_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::LOGIN_QUESTIONS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::LOG_FILTER_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::MEMBER_ANSWER_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::MEMBER_ANSWER_WAIT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::MEMBER_COPIES_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::MEMBER_LEASES_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::MEMBER_LEASES_ITEMS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::MEMBER_QUESTIONS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::MEMBER_REDISTRIBUTED_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::MEMBER_REDISTRIBUTED_ITEMS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::MEMORY_HARD_PERCENT as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::MEMORY_LARGE_BYTES as It; let _: usize = It; };
const _: fn() = || { use lib::limits::MEMORY_LOOK as It; let _: std::time::Duration = It; };
use lib::limits::MEMORY_POLL_INTERVAL as _;
const _: fn() = || { use lib::limits::MEMORY_SHARES_PERCENT as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::MEMORY_SOFT_PERCENT as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::MEMORY_WATCH as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::MEMORY_WATCH_PERCENT as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::MESSAGE_QUEUES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::OFFER_RENEWED_AFTER as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::OVERFLOW_LOG_MS as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::OVERFLOW_LOG_SESSIONS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::PACKET_WORK as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::PATTERN_LEVELS as It; let _: usize = It; };
const _: fn() = || { use lib::limits::PAUSED_SHARE_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::PAUSE_MAX_DEFAULT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::PEEK_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::PEER_HANDSHAKES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::PEER_HANDSHAKES_PER_ADDRESS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::PEER_HANDSHAKES_PER_SECOND_MAX as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::PEER_HANDSHAKES_READY_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::PEER_HANDSHAKE_MS as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::PRESENCE_EVENTS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::PROBE_KEPT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::PUBLISHES_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::PUBLISH_WINDOW_BYTES as It; let _: usize = It; };
const _: fn() = || { use lib::limits::PUMPS_PER_TURN_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::QUEUES_BYTES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::QUEUES_MESSAGES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::QUEUE_ANSWER_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::QUEUE_CLASSES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::QUEUE_CLASS_NAME_LENGTH_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::QUEUE_CLASS_PATTERN_LENGTH_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::QUEUE_ENTRY_BYTES as It; let _: usize = It; };
const _: fn() = || { use lib::limits::QUEUE_FILTERS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::QUEUE_FILTER_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::QUEUE_GROUPS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::QUEUE_MEMORY_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::QUEUE_METRICS_WAIT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::QUEUE_NAME_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::QUEUE_OWNER_BYTES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::QUEUE_PARTITIONS_MAX as It; let _: u16 = It; };
const _: fn() = || { use lib::limits::QUEUE_PARTITION_WAIT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::QUEUE_POLL_INTERVAL as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::QUEUE_REQUEST_WAIT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::QUEUE_SHARE_BYTES_MIN as It; let _: usize = It; };
const _: fn() = || { use lib::limits::QUEUE_SWEEP_MS as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::QUEUE_WORK_TIME as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::RATE_PAUSE_MS_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::RATE_PERIOD_MS as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::RATE_READINGS_PER_TICK_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::RECEIPTS_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::REDISTRIBUTED_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::REFUSALS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::REFUSALS_PER_ADDRESS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::REFUSALS_PER_CLIENT_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::RELAY_PAUSE_MAX as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::RELIEF_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::RELIEF_PAUSE_MS as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::RESERVED_DESCRIPTORS_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::RESERVED_DESCRIPTORS_MIN as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::RESTORED_BANS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::RESTORE_BODY_BYTES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::RETAINED_BODY_BYTES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::RETAINED_DELETES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::RETAINED_DELETE_TIME as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::RETAINED_FIRST_MS as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::RETAINED_PAGE_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::RETAINED_PAGE_ITEMS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::RETAINED_PAGE_STEPS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::RETAINED_QUESTIONS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::RETAINED_REQUEST_WAIT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::RETAINED_RETRY_BYTES as It; let _: usize = It; };
const _: fn() = || { use lib::limits::RETAINED_RETRY_TICKS as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::RETAINED_RETRY_TICKS_MAX as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::RETAINED_SEARCHES_SHARE as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::RETAINED_SEARCH_FREE as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::RETAINED_SEARCH_PAUSE_MAX as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::RETAINED_SEARCH_WAIT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::RETAINED_SEEN_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::REVOCATION_FILES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::ROUTE_CHANGES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::RUN_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::RUN_BYTES_MIN as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SCRATCH_BYTES as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SCRUB_INTERVAL as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::SCRUB_PAUSE as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::SEARCH_SLOTS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SEEN_PAYLOAD_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SEEN_RATE_WINDOW as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::SEEN_RUNS_BURST as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::SEEN_RUNS_PER_TICK as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::SEEN_SAMPLE_WEIGHT as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::SEEN_TOPICS_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SEEN_TOPICS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SEEN_TOPICS_SCARCE_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SEGMENT_BYTES as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SEGMENT_ITEMS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SEGMENT_PIECES_IN_FLIGHT_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SEGMENT_PIECE_BYTES as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::SEGMENT_REPAIR_TIMEOUT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::SEND_BUFFERS_PER_TICK_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SESSIONS_SHARE_BYTES_MIN as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SESSION_ACKS_AHEAD_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::SESSION_BYTES as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SESSION_EXCHANGES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SESSION_QUEUE_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SESSION_QUEUE_ITEMS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SESSION_SPAN_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::SESSION_SUBSCRIPTIONS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SHARD_EVICTIONS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SHARD_LEASES_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SHARD_OUTBOX_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SHARD_PUBLISHERS_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SHARD_PUBLISHERS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SHARD_QUEUE_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SHARD_QUEUE_BYTES_RANGE as It; let _: std::ops::RangeInclusive<u64> = It; };
const _: fn() = || { use lib::limits::SHARD_RESIDENT_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SHARD_RETAINED_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SHARD_RETAINED_BYTES_RANGE as It; let _: std::ops::RangeInclusive<u64> = It; };
const _: fn() = || { use lib::limits::SHARD_RETAINED_ITEMS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SHARD_RETAINED_ITEMS_RANGE as It; let _: std::ops::RangeInclusive<u64> = It; };
const _: fn() = || { use lib::limits::SHARD_SESSIONS_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SHARD_SESSIONS_BYTES_RANGE as It; let _: std::ops::RangeInclusive<u64> = It; };
const _: fn() = || { use lib::limits::SHARD_SESSIONS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SHARD_SESSIONS_RANGE as It; let _: std::ops::RangeInclusive<u64> = It; };
const _: fn() = || { use lib::limits::SHARD_WILLS_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SHARED_PAYLOAD_BYTES_MIN as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SHARING_SESSIONS_PER_LOOK_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SHEDDING_INTERVAL_MS as It; let _: u64 = It; };
use lib::limits::SLICE_READS_MAX as _;
use lib::limits::SLICE_WORK_MAX as _;
const _: fn() = || { use lib::limits::SLOW_CLIENT_LINGER_MS as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::SLOW_READERS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SLOW_READER_QUESTIONS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SLOW_READER_RECEIPTS_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SLOW_READER_SHARES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SLOW_READER_WAIT_MAX as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::SMALL_OUTPUT_BYTES as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SMALL_PUBLISHERS_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SMALL_PUBLISHER_BYTES as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SMALL_SESSION_WORK_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::SPANS_ANSWER_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SPANS_BATCH_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SPANS_BEGUN_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SPANS_END_PATIENCE as It; let _: std::time::Duration = It; };
use lib::limits::SPANS_EXPORT_TIMEOUT as _;
const _: fn() = || { use lib::limits::SPANS_INTERVAL as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::SPANS_PATIENCE as It; let _: std::time::Duration = It; };
use lib::limits::SPANS_SHUTDOWN_TIMEOUT as _;
const _: fn() = || { use lib::limits::SPANS_TOLD_INTERVAL as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::SPANS_WAITING_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SPARE_BUFFERS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SPARE_BUFFER_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::STAGED_SEGMENTS_KEPT_FOR as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::STALE_SEGMENTS_KEPT_FOR as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::STALE_SEGMENT_BYTES_MAX as It; let _: u64 = It; };
use lib::limits::START_PATIENCE as _;
const _: fn() = || { use lib::limits::START_TIMEOUT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::STORING_EARNED_MAX as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::STORING_MATCHES_MAX as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::STORING_MIN as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::STRANGERS_TURN as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::STREAMS_MESSAGE_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::STREAM_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::STREAM_COMMANDS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::STREAM_MESSAGES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::STREAM_REFUSALS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SUBSCRIPTION_BYTES as It; let _: usize = It; };
const _: fn() = || { use lib::limits::SWEPT_ITEMS_PER_MS as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::TICK_DUE_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::TICK_MS as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::TLS_HELLO_BYTES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::TOKEN_KEYS_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::TOKEN_KEYS_MAX as It; let _: usize = It; };
use lib::limits::TOKEN_KEYS_PATIENCE as _;
const _: fn() = || { use lib::limits::TOKEN_KEYS_PAUSE as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::TOKEN_KEYS_TIMEOUT as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::TOKEN_RULES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::TOKEN_USER_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::TOKEN_WAITING_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::TOKEN_WAITING_BYTES_MIN as It; let _: usize = It; };
const _: fn() = || { use lib::limits::TOPIC_CACHE_FILTERS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::TOPIC_CACHE_TOPICS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::TOPIC_CACHE_TOPIC_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::TOPIC_LEVELS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::TRACES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::TRACE_EVENTS_MAX as It; let _: usize = It; };
use lib::limits::TRACE_IDLE_TIMEOUT as _;
const _: fn() = || { use lib::limits::TRACE_NAMES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::TRACE_PATIENCE as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::TRACE_WORDS_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::TREE_PAYLOAD_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::TURN_LARGE_INPUT_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::TURN_READS_MAX as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::TURN_WORK_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::UNFINISHED_GROWTH_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::UNFINISHED_PAGE_ITEMS as It; let _: usize = It; };
const _: fn() = || { use lib::limits::UNHURRIED as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::UNKNOWN_FILTERS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::UNKNOWN_SEGMENTS_KEPT_FOR as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::UNLIMITED as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::UNREAD_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::UNSENDABLE_LEASE_MS as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::UNSENT_BYTES_MAX as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::UNSERVED_AFTER as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::limits::UNWRITTEN_SEGMENT_BYTES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::USERS_BYTES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::USERS_FILES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::USERS_LINES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::VALUE_FILE_BYTES_MAX as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::WAITING_ITEMS_DEFAULT as It; let _: usize = It; };
const _: fn() = || { use lib::limits::WAITING_WILLS_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::WHEEL_TICKS as It; let _: u32 = It; };
const _: fn() = || { use lib::limits::WILL_MEMBERS_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::WILL_MEMBERS_MIN as It; let _: usize = It; };
const _: fn() = || { use lib::limits::WILL_TOPIC_SHOWN_BYTES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::WILL_WAIT_MS as It; let _: u64 = It; };
const _: fn() = || { use lib::limits::WORKER_SEARCH_STEPS_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::WRITE_SLICES_MAX as It; let _: usize = It; };
const _: fn() = || { use lib::limits::ZONE_FILE_TIMEOUT as It; let _: std::time::Duration = It; };
use lib::listener as _;
const _: fn() = || {
    use lib::listener::Accepted as It;
    { fn call(p0: impl lib::transport::Duplex + 'static, p1: Option<std::net::IpAddr>) { let _: Option<lib::listener::Accepted> = <lib::listener::Accepted>::request_of_user(p0, p1); } }
    { fn call(p0: impl lib::transport::Duplex + 'static) { let _: Option<lib::listener::Accepted> = <lib::listener::Accepted>::request_of_administrator(p0); } }
    let _: std::io::Result<Option<lib::listener::Accepted>> = It::tcp(any::<tokio::net::TcpStream>(), any::<std::net::SocketAddr>(), any::<&std::sync::Arc<lib::listener::ListenerState>>());
    { fn call(p0: impl lib::transport::Duplex + 'static, p1: bool) { let _: lib::listener::Accepted = <lib::listener::Accepted>::other(p0, p1); } }
    let _: std::io::Result<lib::listener::PendingConnection> = It::arrive(any::<It>());
};
const _: fn() = || {
    use lib::listener::Certificates as It;
    let _: anyhow::Result<()> = It::reload(any::<&It>(), any::<&lib::config::ListenTls>());
    let _: i64 = It::expires_at(any::<&It>());
    let _: Vec<_> = It::validities(any::<&It>());
};
const _: fn() = || {
    use lib::listener::ClientCapacity as It;
    if let It { refused: field, .. } = &any() { let _: &std::sync::atomic::AtomicU64 = field; }
    let _: std::sync::Arc<lib::listener::ClientCapacity> = It::of_process();
};
const _: fn() = || { use lib::listener::ConnectionInfo as It; let _ = It { listener_state: any::<lib::listener::ConnectionPermit>(), peer: any::<Option<lib::transport::ClientAddress>>(), user: any::<Option<std::sync::Arc<str>>>() }; };
const _: fn() = || { use lib::listener::ConnectionPermit as It; let _: std::sync::Arc<lib::listener::ListenerState> = It::share(any::<&It>()); };
const _: fn() = || {
    use lib::listener::HandshakeError as It;
    let _ = It::Stream(any::<std::io::Error>());
    if let It::TooLong = any() {}
    let _ = It::Proxy(any::<&str>());
    let _ = It::Tls(any::<std::io::Error>());
    let _ = It::Upgrade(any::<&str>());
    match any::<It>() { It::Stream { .. } | It::TooLong { .. } | It::Proxy { .. } | It::Tls { .. } | It::Upgrade { .. } => {} }
    let _: bool = It::is_silence(any::<&It>());
};
const _: fn() = || {
    use lib::listener::ListenerState as It;
    let _ = It { url: any::<String>(), anonymous: any::<bool>(), proxy_protocol: any::<bool>(), proxy_protocol_from: any::<Option<Vec<lib::config::Network>>>(), tls: any::<Option<lib::listener::Certificates>>(), user_from: any::<lib::config::UserFrom>(), web_path: any::<Option<String>>(), origins: any::<Option<Vec<String>>>(), capacity: any::<std::sync::Arc<lib::listener::ClientCapacity>>(), connections_max: any::<Option<u64>>(), connections_per_second: any::<Option<u32>>(), rate: any::<lib::rate::SendRate>(), sent: any::<lib::rate::Sent>(), connections: any::<std::sync::atomic::AtomicU64>(), accepted: any::<std::sync::atomic::AtomicU64>(), refused_full: any::<std::sync::atomic::AtomicU64>(), handshakes_failed: any::<std::sync::atomic::AtomicU64>() };
    let _: anyhow::Result<lib::listener::ListenerState> = It::new(any::<&lib::config::Listen>(), any::<&std::sync::Arc<lib::listener::ClientCapacity>>());
    let _: std::sync::Arc<lib::listener::ListenerState> = It::plain(any::<bool>());
    let _: bool = It::has_revoked(any::<&It>(), any::<&lib::transport::Stream>());
};
const _: fn() = || {
    use lib::listener::PendingConnection as It;
    let _ = It { stream: any::<lib::transport::Stream>(), since: any::<tokio::time::Instant>(), origin: any::<lib::listener::ConnectionInfo>() };
    let _ = async { let _: Result<lib::listener::PendingConnection, lib::listener::HandshakeError> = It::shake_hands(any::<It>(), any::<&lib::listener::TurnTaking>(), any::<std::time::Duration>()).await; };
    let _: bool = It::is_ready(any::<&It>());
};
use lib::listener::StepScheduler as _;
const _: fn() = || { use lib::listener::TurnTaking as It; { fn call<T>(p0: &lib::listener::TurnTaking, p1: Option<std::net::IpAddr>, p2: impl Future<Output = T>) { let _ = async { let _: T = <lib::listener::TurnTaking>::step_by_step::<T>(p0, p1, p2).await; }; } } };
const _: fn() = || { use lib::listener::bind as It; let _: std::io::Result<tokio::net::TcpListener> = It(any::<std::net::SocketAddr>()); };
const _: fn() = || { use lib::listener::bind_all as It; let _: std::io::Result<Vec<tokio::net::TcpListener>> = It(any::<&[std::net::SocketAddr]>()); };
use lib::listener::proxy as _;
const _: fn() = || { use lib::listener::proxy::read as It; { fn call(p0: &mut (impl tokio::io::AsyncRead + Unpin)) { let _ = async { let _: Result<Option<std::net::SocketAddr>, lib::listener::HandshakeError> = It(p0).await; }; } } };
use lib::listener::requests as _;
const _: fn() = || { use lib::listener::requests::USER_PROPERTY as It; let _: &str = It; };
const _: fn() = || { use lib::listener::run as It; let _ = async { let _: () = It(any::<tokio::net::TcpListener>(), any::<std::sync::Arc<lib::listener::ListenerState>>(), any::<Vec<tokio::sync::mpsc::Sender<lib::listener::Accepted>>>()).await; }; };
const _: fn() = || { use lib::listener::run_counting as It; let _ = async { let _: () = It(any::<tokio::net::TcpListener>(), any::<std::sync::Arc<lib::listener::ListenerState>>(), any::<Vec<tokio::sync::mpsc::Sender<lib::listener::Accepted>>>(), any::<std::sync::Arc<_>>()).await; }; };
use lib::listener::settings as _;
use lib::listener::settings::CertificateFiles as _;
use lib::listener::settings::ClientCertificates as _;
use lib::listener::settings::Listen as _;
use lib::listener::settings::ListenTls as _;
use lib::listener::settings::Network as _;
use lib::listener::settings::TlsVersion as _;
use lib::listener::settings::UserFrom as _;
use lib::listener::tls as _;
const _: fn() = || {
    use lib::listener::tls::Loaded as It;
    if let It { config: field, .. } = &any() { let _: &std::sync::Arc<_> = field; }
    if let It { expires_at: field, .. } = &any() { let _: &i64 = field; }
};
const _: fn() = || { use lib::listener::tls::load as It; let _: anyhow::Result<lib::listener::tls::Loaded> = It(any::<&lib::config::ListenTls>()); };
use lib::listener::upgrade as _;
const _: fn() = || { use lib::listener::upgrade::answer as It; let _ = async { let _: Result<Vec<u8>, lib::listener::HandshakeError> = It(any::<&mut lib::transport::Stream>(), any::<&str>(), any::<Option<&[String]>>()).await; }; };
use lib::local as _;
const _: fn() = || { use lib::local::Access as It; let _ = It { password_file: any::<Option<std::path::PathBuf>>(), acl_file: any::<Option<std::path::PathBuf>>(), websocket_port: any::<Option<u16>>() }; };
const _: fn() = || {
    use lib::local::Cluster as It;
    let _: anyhow::Result<()> = It::print(any::<&It>(), any::<&std::path::Path>());
    let _ = async { let _: anyhow::Result<()> = It::run(any::<&It>(), any::<&std::path::Path>(), any::<lib::stop_signals::StopSignals>()).await; };
};
const _: fn() = || {
    use lib::local::Local as It;
    let _ = It { nodes: any::<u16>(), data_dir: any::<std::path::PathBuf>(), port: any::<u16>() };
    let _: lib::local::Cluster = It::with(any::<&It>(), any::<lib::local::Access>());
    let _: anyhow::Result<()> = It::print(any::<&It>(), any::<&std::path::Path>());
    let _ = async { let _: anyhow::Result<()> = It::run(any::<&It>(), any::<&std::path::Path>(), any::<lib::stop_signals::StopSignals>()).await; };
};
use lib::log_format as _;
use lib::log_format::Lines as _;
const _: fn() = || {
    use lib::log_format::LogFormat as It;
    if let It::Text = any() {}
    if let It::Json = any() {}
    match any::<It>() { It::Text { .. } | It::Json { .. } => {} }
    let _: () = It::choose(any::<It>());
};
use lib::log_target as _;
const _: fn() = || { use lib::log_target::filter as It; let _: Result<_, _> = It(any::<&str>()); };
use lib::memory as _;
const _: fn() = || {
    use lib::memory::MemoryUse as It;
    let _: lib::memory::Pressure = It::pressure(any::<&It>());
    let _: bool = It::was_scarce_lately(any::<&It>());
    let _: bool = It::is_shared_out(any::<&It>());
    let _: u64 = It::used_bytes(any::<&It>());
    let _: u64 = It::limit_bytes(any::<&It>());
    let _: () = It::count_send_buffer(any::<&It>(), any::<usize>(), any::<usize>());
    let _: bool = It::send_buffers_exceed(any::<&It>(), any::<u64>());
    let _: lib::memory::Pressure = It::set(any::<&It>(), any::<u64>(), any::<u64>());
    { fn call(p0: &lib::memory::MemoryUse, p1: impl Fn() -> u64) { let _ = async { let _: () = <lib::memory::MemoryUse>::follow(p0, p1).await; }; } }
};
const _: fn() = || {
    use lib::memory::Pressure as It;
    if let It::None = any() {}
    if let It::Soft = any() {}
    if let It::Hard = any() {}
    match any::<It>() { It::None { .. } | It::Soft { .. } | It::Hard { .. } => {} }
};
use lib::message as _;
const _: fn() = || {
    use lib::message::EncodedMessage as It;
    let _: lib::message::EncodedMessage = It::from_bytes(any::<bytes::Bytes>());
    let _: bytes::Bytes = It::into_bytes(any::<It>());
    let _: &bytes::Bytes = It::bytes(any::<&It>());
    let _: lib::message::MessageView = It::view(any::<&It>());
    let _: lib::message::Message = It::decode(any::<&It>());
};
const _: fn() = || {
    use lib::message::Message as It;
    let _: lib::message::Message = It::new(any::<lib::message::MessageFields>());
    let _: lib::message::MessageFields = It::into_fields(any::<It>());
    let _: &mut lib::message::MessageFields = It::fields_mut(any::<&mut It>());
    let _: usize = It::size(any::<&It>());
    let _: lib::message::Message = It::with_recipient(any::<It>(), any::<std::sync::Arc<str>>());
    let _: lib::message::Message = It::placeholder(any::<&It>());
    let _: bool = It::is_placeholder(any::<&It>());
};
const _: fn() = || { use lib::message::MessageFields as It; let _ = It { topic: any::<std::sync::Arc<str>>(), payload: any::<bytes::Bytes>(), qos: any::<lib::message::QoS>(), retain: any::<bool>(), properties: any::<bytes::Bytes>(), expires_at_ms: any::<Option<u64>>(), publisher: any::<std::sync::Arc<str>>(), author: any::<Option<std::sync::Arc<str>>>(), recipient: any::<Option<std::sync::Arc<str>>>(), serial: any::<u64>() }; };
const _: fn() = || {
    use lib::message::MessageView as It;
    let _ = It { topic: any::<&str>(), payload: any::<&[u8]>(), qos: any::<lib::message::QoS>(), retain: any::<bool>(), properties: any::<&[u8]>(), expires_at_ms: any::<Option<u64>>(), publisher: any::<&str>(), author: any::<Option<&str>>(), recipient: any::<Option<&str>>(), serial: any::<u64>() };
    let _: usize = It::size(any::<&It>());
};
const _: fn() = || {
    use lib::message::QoS as It;
    if let It::AtMostOnce = any() {}
    if let It::AtLeastOnce = any() {}
    if let It::ExactlyOnce = any() {}
    match any::<It>() { It::AtMostOnce { .. } | It::AtLeastOnce { .. } | It::ExactlyOnce { .. } => {} }
    let _: Option<lib::message::QoS> = It::from_bits(any::<u8>());
};
const _: fn() = || { use lib::message::Subscription as It; let _ = It { filter: any::<std::sync::Arc<str>>(), options: any::<lib::message::SubscriptionOptions>() }; };
const _: fn() = || {
    use lib::message::SubscriptionOptions as It;
    let _ = It { qos: any::<lib::message::QoS>(), no_local: any::<bool>(), retain_as_published: any::<bool>(), retain_handling: any::<u8>(), identifier: any::<Option<u32>>() };
    let _: bool = It::wants_retained(any::<&It>(), any::<bool>());
};
use lib::node as _;
const _: fn() = || {
    use lib::node::Node as It;
    if let It { cluster: field, .. } = &any() { let _: &lib::cluster::node::api::ClusterHandle = field; }
    let _ = async { let _: anyhow::Result<()> = It::run(any::<It>(), any::<lib::stop_signals::StopSignals>()).await; };
};
const _: fn() = || { use lib::node::check_files as It; let _: anyhow::Result<()> = It(any::<&lib::config::Config>()); };
const _: fn() = || { use lib::node::check_peer_certificate as It; let _: anyhow::Result<Option<String>> = It(any::<&lib::config::Config>()); };
use lib::node::ctl as _;
use lib::node::passwd as _;
use lib::node::recover as _;
const _: fn() = || { use lib::node::start as It; let _ = async { let _: anyhow::Result<lib::node::Node> = It(any::<lib::config::Config>(), any::<lib::cli::Run>(), any::<Option<lib::reload::SetLogFilter>>()).await; }; };
const _: fn() = || { use lib::node::with_zone_from_file as It; let _ = async { let _: anyhow::Result<lib::cli::Run> = It(any::<lib::cli::Run>()).await; }; };
use lib::protocol as _;
const _: fn() = || {
    use lib::protocol::Acknowledgement as It;
    let _ = It { packet_id: any::<u16>(), reason: any::<lib::protocol::ReasonCode>(), properties: any::<lib::protocol::Properties>() };
    let _: () = It::encode(any::<&It>(), any::<lib::protocol::PacketType>(), any::<lib::protocol::Version>(), any::<&mut Vec<u8>>());
};
const _: fn() = || { use lib::protocol::Auth as It; let _ = It { reason: any::<lib::protocol::ReasonCode>(), properties: any::<lib::protocol::Properties>() }; };
const _: fn() = || {
    use lib::protocol::ConnAck as It;
    let _ = It { session_present: any::<bool>(), reason: any::<lib::protocol::ReasonCode>(), properties: any::<lib::protocol::Properties>() };
    let _: () = It::encode(any::<&It>(), any::<lib::protocol::Version>(), any::<&mut Vec<u8>>());
};
const _: fn() = || { use lib::protocol::Connect as It; let _ = It { version: any::<lib::protocol::Version>(), bridge: any::<bool>(), clean_start: any::<bool>(), keep_alive_seconds: any::<u16>(), properties: any::<lib::protocol::Properties>(), client_id: any::<&str>(), will: any::<Option<lib::protocol::WillView>>(), user_name: any::<Option<&str>>(), password: any::<Option<&[u8]>>() }; };
const _: fn() = || { use lib::protocol::Disconnect as It; let _ = It { reason: any::<lib::protocol::ReasonCode>(), properties: any::<lib::protocol::Properties>() }; };
const _: fn() = || { use lib::protocol::Explained as It; let _ = It { reason: any::<lib::protocol::ReasonCode>(), words: any::<lib::protocol::ReasonString>() }; };
const _: fn() = || { use lib::protocol::Filter as It; let _ = It { share: any::<Option<&str>>(), filter: any::<&str>() }; };
const _: fn() = || { use lib::protocol::Frame as It; let _ = It { packet_type: any::<lib::protocol::PacketType>(), header: any::<usize>(), total: any::<usize>() }; };
const _: fn() = || { use lib::protocol::Glimpse as It; let _ = It { level: any::<u8>(), packet_bytes_max: any::<Option<u32>>() }; };
const _: fn() = || {
    use lib::protocol::Packet as It;
    let _ = It::Connect(any::<lib::protocol::Connect>());
    let _ = It::ConnAck(any::<lib::protocol::ConnAck>());
    let _ = It::Publish(any::<lib::protocol::Publish>());
    let _ = It::PubAck(any::<lib::protocol::Acknowledgement>());
    let _ = It::PubRec(any::<lib::protocol::Acknowledgement>());
    let _ = It::PubRel(any::<lib::protocol::Acknowledgement>());
    let _ = It::PubComp(any::<lib::protocol::Acknowledgement>());
    let _ = It::Subscribe(any::<lib::protocol::Subscribe>());
    let _ = It::SubAck(any::<lib::protocol::SubAck>());
    let _ = It::Unsubscribe(any::<lib::protocol::Unsubscribe>());
    let _ = It::UnsubAck(any::<lib::protocol::SubAck>());
    if let It::PingReq = any() {}
    if let It::PingResp = any() {}
    let _ = It::Disconnect(any::<lib::protocol::Disconnect>());
    let _ = It::Auth(any::<lib::protocol::Auth>());
    match any::<It>() { It::Connect { .. } | It::ConnAck { .. } | It::Publish { .. } | It::PubAck { .. } | It::PubRec { .. } | It::PubRel { .. } | It::PubComp { .. } | It::Subscribe { .. } | It::SubAck { .. } | It::Unsubscribe { .. } | It::UnsubAck { .. } | It::PingReq { .. } | It::PingResp { .. } | It::Disconnect { .. } | It::Auth { .. } => {} }
    let _: () = It::encode(any::<&It>(), any::<lib::protocol::Version>(), any::<&mut Vec<u8>>());
};
const _: fn() = || {
    use lib::protocol::PacketType as It;
    if let It::Connect = any() {}
    if let It::ConnAck = any() {}
    if let It::Publish = any() {}
    if let It::PubAck = any() {}
    if let It::PubRec = any() {}
    if let It::PubRel = any() {}
    if let It::PubComp = any() {}
    if let It::Subscribe = any() {}
    if let It::SubAck = any() {}
    if let It::Unsubscribe = any() {}
    if let It::UnsubAck = any() {}
    if let It::PingReq = any() {}
    if let It::PingResp = any() {}
    if let It::Disconnect = any() {}
    if let It::Auth = any() {}
    match any::<It>() { It::Connect { .. } | It::ConnAck { .. } | It::Publish { .. } | It::PubAck { .. } | It::PubRec { .. } | It::PubRel { .. } | It::PubComp { .. } | It::Subscribe { .. } | It::SubAck { .. } | It::Unsubscribe { .. } | It::UnsubAck { .. } | It::PingReq { .. } | It::PingResp { .. } | It::Disconnect { .. } | It::Auth { .. } => {} }
};
const _: fn() = || {
    use lib::protocol::Properties as It;
    let _: lib::protocol::Properties = It::built(any::<&[u8]>());
    let _: bool = It::are_of_message(any::<&[u8]>());
    let _: &[u8] = It::raw(any::<&It>());
    let _: bool = It::is_empty(any::<&It>());
    let _: (lib::protocol::PropertyId, lib::protocol::PropertyValue) = It::iter(any::<&It>()).next().expect(any());
    let _: Option<u32> = It::int(any::<&It>(), any::<lib::protocol::PropertyId>());
    let _: Option<&str> = It::text(any::<&It>(), any::<lib::protocol::PropertyId>());
    let _: Option<&[u8]> = It::binary(any::<&It>(), any::<lib::protocol::PropertyId>());
    let _: bool = It::have_control_character(any::<&It>());
    let _: Vec<u8> = It::without_control_characters(any::<&It>());
    let _: () = It::forwarded_into(any::<&It>(), any::<&mut Vec<u8>>());
};
const _: fn() = || {
    use lib::protocol::PropertiesBuilder as It;
    let _: lib::protocol::PropertiesBuilder = It::new();
    let _: It = It::int(any::<It>(), any::<lib::protocol::PropertyId>(), any::<u32>());
    let _: It = It::text(any::<It>(), any::<lib::protocol::PropertyId>(), any::<&str>());
    let _: It = It::binary(any::<It>(), any::<lib::protocol::PropertyId>(), any::<&[u8]>());
    let _: It = It::user(any::<It>(), any::<&str>(), any::<&str>());
    let _: Vec<u8> = It::into_raw(any::<It>());
    let _: &[u8] = It::raw(any::<&It>());
    let _: lib::protocol::Properties = It::properties(any::<&It>());
};
const _: fn() = || {
    use lib::protocol::PropertyId as It;
    if let It::PayloadFormatIndicator = any() {}
    if let It::MessageExpiryInterval = any() {}
    if let It::ContentType = any() {}
    if let It::ResponseTopic = any() {}
    if let It::CorrelationData = any() {}
    if let It::SubscriptionIdentifier = any() {}
    if let It::SessionExpiryInterval = any() {}
    if let It::AssignedClientIdentifier = any() {}
    if let It::ServerKeepAlive = any() {}
    if let It::AuthenticationMethod = any() {}
    if let It::AuthenticationData = any() {}
    if let It::RequestProblemInformation = any() {}
    if let It::WillDelayInterval = any() {}
    if let It::RequestResponseInformation = any() {}
    if let It::ResponseInformation = any() {}
    if let It::ServerReference = any() {}
    if let It::ReasonString = any() {}
    if let It::ReceiveMaximum = any() {}
    if let It::TopicAliasMaximum = any() {}
    if let It::TopicAlias = any() {}
    if let It::MaximumQoS = any() {}
    if let It::RetainAvailable = any() {}
    if let It::UserProperty = any() {}
    if let It::MaximumPacketSize = any() {}
    if let It::WildcardSubscriptionAvailable = any() {}
    if let It::SubscriptionIdentifierAvailable = any() {}
    if let It::SharedSubscriptionAvailable = any() {}
    match any::<It>() { It::PayloadFormatIndicator { .. } | It::MessageExpiryInterval { .. } | It::ContentType { .. } | It::ResponseTopic { .. } | It::CorrelationData { .. } | It::SubscriptionIdentifier { .. } | It::SessionExpiryInterval { .. } | It::AssignedClientIdentifier { .. } | It::ServerKeepAlive { .. } | It::AuthenticationMethod { .. } | It::AuthenticationData { .. } | It::RequestProblemInformation { .. } | It::WillDelayInterval { .. } | It::RequestResponseInformation { .. } | It::ResponseInformation { .. } | It::ServerReference { .. } | It::ReasonString { .. } | It::ReceiveMaximum { .. } | It::TopicAliasMaximum { .. } | It::TopicAlias { .. } | It::MaximumQoS { .. } | It::RetainAvailable { .. } | It::UserProperty { .. } | It::MaximumPacketSize { .. } | It::WildcardSubscriptionAvailable { .. } | It::SubscriptionIdentifierAvailable { .. } | It::SharedSubscriptionAvailable { .. } => {} }
};
const _: fn() = || {
    use lib::protocol::PropertyValue as It;
    let _ = It::Int(any::<u32>());
    let _ = It::Text(any::<&str>());
    let _ = It::Binary(any::<&[u8]>());
    let _ = It::Pair(any::<&str>(), any::<&str>());
    match any::<It>() { It::Int { .. } | It::Text { .. } | It::Binary { .. } | It::Pair { .. } => {} }
};
const _: fn() = || { use lib::protocol::ProtocolError as It; let _ = It { reason: any::<lib::protocol::ReasonCode>(), rule: any::<&str>(), what: any::<&str>() }; };
const _: fn() = || { use lib::protocol::Publish as It; let _ = It { dup: any::<bool>(), qos: any::<lib::message::QoS>(), retain: any::<bool>(), topic: any::<&str>(), packet_id: any::<u16>(), properties: any::<lib::protocol::Properties>(), payload: any::<&[u8]>() }; };
const _: fn() = || {
    use lib::protocol::PublishLayout as It;
    let _: lib::protocol::PublishLayout = It::new(any::<&lib::protocol::PublishParts>());
    let _: () = It::set(any::<&mut It>(), any::<&lib::protocol::PublishParts>());
    let _: () = It::append_header(any::<&It>(), any::<&mut Vec<u8>>(), any::<u16>());
    let _: usize = It::header_len(any::<&It>());
};
const _: fn() = || {
    use lib::protocol::PublishParts as It;
    let _ = It { version: any::<lib::protocol::Version>(), dup: any::<bool>(), qos: any::<lib::message::QoS>(), retain: any::<bool>(), topic: any::<&str>(), properties: any::<&[u8]>(), payload: any::<&[u8]>() };
    let _: (Vec<u8>, Vec<u8>) = It::around_topic(any::<&It>(), any::<&[u8]>(), any::<u16>());
    let _: usize = It::packet_len(any::<&It>(), any::<usize>());
};
const _: fn() = || {
    use lib::protocol::ReasonCode as It;
    let _ = It(any::<u8>());
    { fn call(p0: lib::protocol::ReasonCode, p1: impl Into<lib::protocol::ReasonString>) { let _: lib::protocol::Explained = <lib::protocol::ReasonCode>::with_reason(p0, p1); } }
    let _: lib::protocol::ReasonCode = It::SUCCESS;
    let _: lib::protocol::ReasonCode = It::GRANTED_QOS_1;
    let _: lib::protocol::ReasonCode = It::GRANTED_QOS_2;
    let _: lib::protocol::ReasonCode = It::DISCONNECT_WITH_WILL;
    let _: lib::protocol::ReasonCode = It::NO_MATCHING_SUBSCRIBERS;
    let _: lib::protocol::ReasonCode = It::NO_SUBSCRIPTION_EXISTED;
    let _: lib::protocol::ReasonCode = It::CONTINUE_AUTHENTICATION;
    let _: lib::protocol::ReasonCode = It::RE_AUTHENTICATE;
    let _: lib::protocol::ReasonCode = It::UNSPECIFIED_ERROR;
    let _: lib::protocol::ReasonCode = It::MALFORMED_PACKET;
    let _: lib::protocol::ReasonCode = It::PROTOCOL_ERROR;
    let _: lib::protocol::ReasonCode = It::IMPLEMENTATION_SPECIFIC_ERROR;
    let _: lib::protocol::ReasonCode = It::UNSUPPORTED_PROTOCOL_VERSION;
    let _: lib::protocol::ReasonCode = It::CLIENT_IDENTIFIER_NOT_VALID;
    let _: lib::protocol::ReasonCode = It::BAD_USER_NAME_OR_PASSWORD;
    let _: lib::protocol::ReasonCode = It::NOT_AUTHORIZED;
    let _: lib::protocol::ReasonCode = It::SERVER_UNAVAILABLE;
    let _: lib::protocol::ReasonCode = It::SERVER_BUSY;
    let _: lib::protocol::ReasonCode = It::BANNED;
    let _: lib::protocol::ReasonCode = It::SERVER_SHUTTING_DOWN;
    let _: lib::protocol::ReasonCode = It::BAD_AUTHENTICATION_METHOD;
    let _: lib::protocol::ReasonCode = It::KEEP_ALIVE_TIMEOUT;
    let _: lib::protocol::ReasonCode = It::SESSION_TAKEN_OVER;
    let _: lib::protocol::ReasonCode = It::TOPIC_FILTER_INVALID;
    let _: lib::protocol::ReasonCode = It::TOPIC_NAME_INVALID;
    let _: lib::protocol::ReasonCode = It::PACKET_IDENTIFIER_IN_USE;
    let _: lib::protocol::ReasonCode = It::PACKET_IDENTIFIER_NOT_FOUND;
    let _: lib::protocol::ReasonCode = It::RECEIVE_MAXIMUM_EXCEEDED;
    let _: lib::protocol::ReasonCode = It::TOPIC_ALIAS_INVALID;
    let _: lib::protocol::ReasonCode = It::PACKET_TOO_LARGE;
    let _: lib::protocol::ReasonCode = It::MESSAGE_RATE_TOO_HIGH;
    let _: lib::protocol::ReasonCode = It::QUOTA_EXCEEDED;
    let _: lib::protocol::ReasonCode = It::ADMINISTRATIVE_ACTION;
    let _: lib::protocol::ReasonCode = It::PAYLOAD_FORMAT_INVALID;
    let _: lib::protocol::ReasonCode = It::RETAIN_NOT_SUPPORTED;
    let _: lib::protocol::ReasonCode = It::QOS_NOT_SUPPORTED;
    let _: lib::protocol::ReasonCode = It::USE_ANOTHER_SERVER;
    let _: lib::protocol::ReasonCode = It::SERVER_MOVED;
    let _: lib::protocol::ReasonCode = It::SHARED_SUBSCRIPTIONS_NOT_SUPPORTED;
    let _: lib::protocol::ReasonCode = It::CONNECTION_RATE_EXCEEDED;
    let _: lib::protocol::ReasonCode = It::MAXIMUM_CONNECT_TIME;
    let _: lib::protocol::ReasonCode = It::SUBSCRIPTION_IDENTIFIERS_NOT_SUPPORTED;
    let _: lib::protocol::ReasonCode = It::WILDCARD_SUBSCRIPTIONS_NOT_SUPPORTED;
    let _: &str = It::words(any::<It>());
    let _: bool = It::is_error(any::<It>());
};
const _: fn() = || {
    use lib::protocol::ReasonString as It;
    { fn call(p0: &'static str, p1: impl Into<u64>) { let _: lib::protocol::ReasonString = <lib::protocol::ReasonString>::with(p0, p1); } }
    let _: bool = It::is_empty(any::<It>());
};
const _: fn() = || {
    use lib::protocol::SubAck as It;
    let _ = It { packet_id: any::<u16>(), properties: any::<lib::protocol::Properties>(), codes: any::<&[u8]>() };
    let _: () = It::encode(any::<&It>(), any::<lib::protocol::PacketType>(), any::<lib::protocol::Version>(), any::<&mut Vec<u8>>());
};
const _: fn() = || { use lib::protocol::Subscribe as It; let _ = It { packet_id: any::<u16>(), properties: any::<lib::protocol::Properties>(), filters: any::<lib::protocol::SubscribeFilters>() }; };
const _: fn() = || {
    use lib::protocol::SubscribeFilters as It;
    let _: lib::protocol::SubscribeFilters = It::built(any::<&[u8]>());
    let _: () = It::append(any::<&mut Vec<u8>>(), any::<&str>(), any::<lib::message::SubscriptionOptions>());
    let _: (&str, lib::message::SubscriptionOptions) = It::iter(any::<&It>()).next().expect(any());
    let _: Option<(&str, lib::message::SubscriptionOptions)> = It::take_first(any::<&mut It>());
    let _: &[u8] = It::raw(any::<&It>());
};
const _: fn() = || { use lib::protocol::Unsubscribe as It; let _ = It { packet_id: any::<u16>(), properties: any::<lib::protocol::Properties>(), filters: any::<lib::protocol::UnsubscribeFilters>() }; };
const _: fn() = || {
    use lib::protocol::UnsubscribeFilters as It;
    let _: lib::protocol::UnsubscribeFilters = It::built(any::<&[u8]>());
    let _: () = It::append(any::<&mut Vec<u8>>(), any::<&str>());
    let _: &str = It::iter(any::<&It>()).next().expect(any());
    let _: Option<&str> = It::take_first(any::<&mut It>());
    let _: &[u8] = It::raw(any::<&It>());
};
const _: fn() = || {
    use lib::protocol::Version as It;
    if let It::V3_1 = any() {}
    if let It::V3_1_1 = any() {}
    if let It::V5 = any() {}
    match any::<It>() { It::V3_1 { .. } | It::V3_1_1 { .. } | It::V5 { .. } => {} }
};
const _: fn() = || {
    use lib::protocol::WillView as It;
    let _ = It { qos: any::<lib::message::QoS>(), retain: any::<bool>(), properties: any::<lib::protocol::Properties>(), topic: any::<&str>(), payload: any::<&[u8]>() };
    let _: usize = It::size(any::<&It>());
};
const _: fn() = || { use lib::protocol::connack_code_v3 as It; let _: u8 = It(any::<lib::protocol::ReasonCode>()); };
const _: fn() = || { use lib::protocol::decode as It; let _: Result<Option<(lib::protocol::Packet, usize)>, lib::protocol::ProtocolError> = It(any::<&[u8]>(), any::<lib::protocol::Version>(), any::<usize>()); };
const _: fn() = || { use lib::protocol::encode_explained as It; { fn call(p0: &mut Vec<u8>, p1: lib::protocol::ReasonString, p2: u32, p3: impl Fn(lib::protocol::Properties<'_>, &mut Vec<u8>)) { let _: () = It(p0, p1, p2, p3); } } };
const _: fn() = || { use lib::protocol::encode_publish as It; let _: () = It(any::<&mut Vec<u8>>(), any::<&lib::protocol::PublishParts>(), any::<u16>()); };
const _: fn() = || { use lib::protocol::frame as It; let _: Result<Option<lib::protocol::Frame>, lib::protocol::ProtocolError> = It(any::<&[u8]>(), any::<usize>()); };
const _: fn() = || { use lib::protocol::glimpse as It; let _: Option<lib::protocol::Glimpse> = It(any::<&[u8]>()); };
const _: fn() = || { use lib::protocol::has_control_character as It; let _: bool = It(any::<&[u8]>()); };
const _: fn() = || { use lib::protocol::is_control_character as It; let _: bool = It(any::<char>()); };
const _: fn() = || { use lib::protocol::parse_filter as It; let _: Option<lib::protocol::Filter> = It(any::<&str>()); };
const _: fn() = || { use lib::protocol::valid_topic_name as It; let _: bool = It(any::<&str>()); };
use lib::rate as _;
const _: fn() = || {
    use lib::rate::LimitedConnection as It;
    if let It { limits: field, .. } = &any() { let _: &lib::rate::UserLimits = field; }
    let _: u64 = It::count(any::<&It>(), any::<u64>(), any::<u64>(), any::<u64>());
};
const _: fn() = || { use lib::rate::LimitedUsers as It; let _: Option<lib::rate::LimitedConnection> = It::enter(any::<&It>(), any::<&str>(), any::<lib::identity::ClientId>(), any::<lib::rate::UserLimits>()); };
const _: fn() = || {
    use lib::rate::SendRate as It;
    let _ = It { messages_per_second: any::<Option<u64>>(), bytes_per_second: any::<Option<u64>>() };
    let _: bool = It::is_unlimited(any::<&It>());
    let _: u64 = It::count(any::<&It>(), any::<&lib::rate::Sent>(), any::<u64>(), any::<u64>(), any::<u64>());
};
use lib::rate::Sent as _;
const _: fn() = || { use lib::rate::UserLimits as It; let _ = It { rate: any::<lib::rate::SendRate>(), connections: any::<Option<u64>>() }; };
use lib::reload as _;
const _: fn() = || {
    use lib::reload::AdminTokens as It;
    let _ = It { write: any(), read: any() };
    let _: anyhow::Result<lib::reload::AdminTokens> = It::read(any::<&lib::config::Admin>());
};
const _: fn() = || { use lib::reload::LOG_FILTER_DEFAULT as It; let _: &str = It; };
const _: fn() = || {
    use lib::reload::ReloadRequest as It;
    let _ = It::Reload(any::<tokio::sync::oneshot::Sender<lib::reload::Report>>());
    let _ = It::Last(any::<tokio::sync::oneshot::Sender<lib::reload::Report>>());
    let _ = It::Check(any::<String>(), any::<tokio::sync::oneshot::Sender<anyhow::Result<(), String>>>());
    match any::<It>() { It::Reload { .. } | It::Last { .. } | It::Check { .. } => {} }
};
const _: fn() = || {
    use lib::reload::Reloader as It;
    let _ = It { run: any::<lib::cli::Run>(), config: any::<lib::config::Config>(), listener_states: any::<Vec<std::sync::Arc<lib::listener::ListenerState>>>(), policy: any::<tokio::sync::watch::Sender<std::sync::Arc<lib::auth::Policy>>>(), tokens: any::<std::sync::Arc<lib::reload::AdminTokens>>(), set_log_filter: any::<Option<lib::reload::SetLogFilter>>() };
    let _ = async { let _: anyhow::Result<()> = It::run(any::<It>(), any::<tokio::sync::mpsc::Receiver<lib::reload::ReloadRequest>>()).await; };
    let _: lib::reload::Report = It::reload(any::<&mut It>());
};
const _: fn() = || { use lib::reload::Report as It; let _ = It { config_sha256: any::<Option<String>>(), users_sha256: any::<Option<String>>(), reloaded: any::<Vec<String>>(), restart_needed: any::<Vec<String>>(), failed: any::<Vec<String>>() }; };
const _: fn() = || { use lib::reload::SetLogFilter as It; fn alias() { let _: It = any::<Box<dyn Fn(&str) -> anyhow::Result<()> + Send>>(); } };
const _: fn() = || { use lib::reload::read_acl as It; let _: anyhow::Result<std::sync::Arc<lib::auth::Acl>> = It(any::<&std::path::Path>()); };
const _: fn() = || { use lib::reload::read_passwords as It; let _: anyhow::Result<std::sync::Arc<lib::auth::Passwords>> = It(any::<&std::path::Path>()); };
use lib::replication as _;
const _: fn() = || { use lib::replication::Arriving as It; let _ = It { received: any::<u64>(), total: any::<u64>(), ever: any::<u64>() }; };
const _: fn() = || {
    use lib::replication::Capture as It;
    let _: u64 = It::snapshot_bytes(any::<&It>());
    let _ = async { let _: std::io::Result<bytes::Bytes> = It::snapshot_from(any::<&It>(), any::<u64>()).await; };
    let _: u64 = It::next_index(any::<&It>());
    let _ = async { let _: std::io::Result<(Vec<bytes::Bytes>, u64)> = It::entries(any::<&It>(), any::<std::ops::Range<u64>>(), any::<usize>()).await; };
    let _: () = It::release_log(any::<&It>());
    let _ = async { let _: std::io::Result<Vec<bytes::Bytes>> = It::segment(any::<&It>(), any(), any::<Vec<std::ops::Range<u32>>>()).await; };
};
const _: fn() = || { use lib::replication::ChangeError as It; let _ = It(any::<String>()); };
const _: fn() = || {
    use lib::replication::Compaction as It;
    if let It::Purge = any() {}
    if let It::Snapshot = any() {}
    match any::<It>() { It::Purge { .. } | It::Snapshot { .. } => {} }
};
const _: fn() = || {
    use lib::replication::Copy as It;
    if let It { from: field, .. } = &any() { let _: &lib::identity::NodeIncarnation = field; }
    if let It { name: field, .. } = &any() { let _: &String = field; }
    if let It { configuration: field, .. } = &any() { let _: &Option<lib::replication::Position> = field; }
};
const _: fn() = || { use lib::replication::EffectSink as It; fn alias<E>() { let _: It<E> = any::<std::rc::Rc<dyn Fn(lib::replication::Position, Option<Vec<E>>)>>(); } };
use lib::replication::Footprint as _;
const _: fn() = || {
    use lib::replication::Group as It;
    { fn call<S>(p0: lib::identity::NodeId, p1: lib::identity::GroupId, p2: S, p3: lib::storage::GroupLog, p4: std::rc::Rc<dyn lib::replication::Transport>, p5: lib::replication::Settings, p6: lib::replication::EffectSink<<S as lib::replication::StateMachine>::Effect>) where S: lib::replication::StateMachine { let _ = async { let _: std::io::Result<lib::replication::Group<S>> = <lib::replication::Group<S>>::start(p0, p1, p2, p3, p4, p5, p6).await; }; } }
    { fn call<S>(p0: &lib::replication::Group<S>, p1: &lib::replication::Group<S>) where S: lib::replication::StateMachine { let _: bool = <lib::replication::Group<S>>::is_same(p0, p1); } }
    { fn call<S>(p0: &lib::replication::Group<S>) where S: lib::replication::StateMachine { let _: lib::identity::GroupId = <lib::replication::Group<S>>::id(p0); } }
    { fn call<S>(p0: &lib::replication::Group<S>, p1: &std::collections::BTreeSet<lib::identity::NodeId>) where S: lib::replication::StateMachine { let _ = async { let _: Result<(), lib::replication::ChangeError> = <lib::replication::Group<S>>::initialize(p0, p1).await; }; } }
    { fn call<S>(p0: &lib::replication::Group<S>) where S: lib::replication::StateMachine { let _ = async { let _: bool = <lib::replication::Group<S>>::is_initialized(p0).await; }; } }
    { fn call<S>(p0: &lib::replication::Group<S>, p1: bytes::Bytes) where S: lib::replication::StateMachine { let _ = async { let _: Result<(), lib::replication::ProposeError> = <lib::replication::Group<S>>::propose(p0, p1).await; }; } }
    { fn call<S>(p0: &lib::replication::Group<S>) where S: lib::replication::StateMachine { let _: lib::replication::StateSize = <lib::replication::Group<S>>::state_size(p0); } }
    { fn call<S>(p0: &lib::replication::Group<S>) where S: lib::replication::StateMachine { let _: lib::replication::Footprint = <lib::replication::Group<S>>::footprint(p0); } }
    { fn call<S>(p0: &lib::replication::Group<S>, p1: lib::replication::Compaction) where S: lib::replication::StateMachine { let _: bool = <lib::replication::Group<S>>::compact(p0, p1); } }
    { fn call<S, T>(p0: &lib::replication::Group<S>, p1: impl FnOnce(&S) -> T) where S: lib::replication::StateMachine { let _: T = <lib::replication::Group<S>>::with::<T>(p0, p1); } }
    { fn call<S>(p0: &lib::replication::Group<S>) where S: lib::replication::StateMachine { let _: u64 = <lib::replication::Group<S>>::next_to_apply(p0); } }
    { fn call<S>(p0: &lib::replication::Group<S>) where S: lib::replication::StateMachine { let _: lib::replication::Capture = <lib::replication::Group<S>>::capture(p0); } }
    { fn call<S>(p0: &lib::replication::Group<S>) where S: lib::replication::StateMachine { let _ = async { let _: std::io::Result<Vec<bytes::Bytes>> = <lib::replication::Group<S>>::read_segment(p0, any::<&_>()).await; }; } }
    { fn call<S>(p0: &lib::replication::Group<S>) where S: lib::replication::StateMachine { let _: bool = <lib::replication::Group<S>>::is_settled(p0); } }
    { fn call<S>(p0: &lib::replication::Group<S>, p1: u64) where S: lib::replication::StateMachine { let _ = async { let _: Option<u64> = <lib::replication::Group<S>>::committed_term(p0, p1).await; }; } }
    { fn call<S>(p0: &lib::replication::Group<S>) where S: lib::replication::StateMachine { let _: bool = <lib::replication::Group<S>>::has_failed(p0); } }
    { fn call<S>(p0: &lib::replication::Group<S>) where S: lib::replication::StateMachine { let _: tokio::sync::watch::Receiver<lib::replication::Leadership> = <lib::replication::Group<S>>::leadership(p0); } }
    { fn call<S>(p0: &lib::replication::Group<S>) where S: lib::replication::StateMachine { let _ = async { let _: Result<(), lib::replication::ProposeError> = <lib::replication::Group<S>>::linearizable(p0).await; }; } }
    { fn call<S>(p0: &lib::replication::Group<S>, p1: lib::identity::NodeId) where S: lib::replication::StateMachine { let _ = async { let _: Result<Option<lib::replication::Removal>, lib::replication::ProposeError> = <lib::replication::Group<S>>::has_removed(p0, p1).await; }; } }
    { fn call<S>(p0: &lib::replication::Group<S>) where S: lib::replication::StateMachine { let _: lib::replication::ReplicationStatus = <lib::replication::Group<S>>::replication_status(p0); } }
    { fn call<S>(p0: &lib::replication::Group<S>, p1: lib::identity::NodeId) where S: lib::replication::StateMachine { let _ = async { let _: Result<(), lib::replication::ChangeError> = <lib::replication::Group<S>>::add_learner(p0, p1).await; }; } }
    { fn call<S>(p0: &lib::replication::Group<S>, p1: &std::collections::BTreeSet<lib::identity::NodeId>) where S: lib::replication::StateMachine { let _ = async { let _: Result<(), lib::replication::ChangeError> = <lib::replication::Group<S>>::change_voters(p0, p1).await; }; } }
    { fn call<S>(p0: &lib::replication::Group<S>, p1: lib::identity::NodeId) where S: lib::replication::StateMachine { let _ = async { let _: Result<(), lib::replication::ChangeError> = <lib::replication::Group<S>>::remove_learner(p0, p1).await; }; } }
    { fn call<S>(p0: &lib::replication::Group<S>, p1: lib::identity::NodeId) where S: lib::replication::StateMachine { let _ = async { let _: Result<(), lib::replication::ChangeError> = <lib::replication::Group<S>>::transfer_leader(p0, p1).await; }; } }
    { fn call<S>(p0: &lib::replication::Group<S>, p1: lib::identity::NodeId) where S: lib::replication::StateMachine { let _ = async { let _: () = <lib::replication::Group<S>>::peer_closed(p0, p1).await; }; } }
    { fn call<S>(p0: &lib::replication::Group<S>, p1: u64, p2: &dyn Fn(lib::identity::NodeId) -> bool) where S: lib::replication::StateMachine { let _: () = <lib::replication::Group<S>>::watch_leader(p0, p1, p2); } }
    { fn call<S>(p0: &lib::replication::Group<S>, p1: bytes::Bytes) where S: lib::replication::StateMachine { let _ = async { let _: bytes::Bytes = <lib::replication::Group<S>>::receive(p0, p1).await; }; } }
    { fn call<S>(p0: &lib::replication::Group<S>) where S: lib::replication::StateMachine { let _: lib::replication::Arriving = <lib::replication::Group<S>>::arriving(p0); } }
    { fn call<S>(p0: &lib::replication::Group<S>) where S: lib::replication::StateMachine { let _ = async { let _: () = <lib::replication::Group<S>>::shutdown(p0).await; }; } }
};
const _: fn() = || {
    use lib::replication::Image as It;
    let _ = It { head: any::<Vec<bytes::Bytes>>(), kept: any::<Vec<std::rc::Rc<_>>>() };
    let _: bytes::Bytes = It::to_bytes(any::<&It>());
    let _: usize = It::head_bytes(any::<&It>());
};
const _: fn() = || { use lib::replication::LOOK as It; let _: std::time::Duration = It; };
const _: fn() = || { use lib::replication::Leadership as It; let _ = It { term: any::<u64>(), leader: any::<Option<lib::identity::NodeId>>(), is_leader: any::<bool>(), ready: any::<bool>(), failed: any::<Option<String>>() }; };
const _: fn() = || { use lib::replication::LocalFuture as It; fn alias<T>() { let _: It<T> = any::<std::pin::Pin<Box<dyn Future<Output = T>>>>(); } };
const _: fn() = || {
    use lib::replication::Observation as It;
    let _ = It::Leads { term: any::<u64>() };
    let _ = It::Applied { index: any::<u64>(), checksum: any::<u32>() };
    match any::<It>() { It::Leads { .. } | It::Applied { .. } => {} }
};
const _: fn() = || { use lib::replication::Position as It; let _ = It { term: any::<u64>(), index: any::<u64>() }; };
const _: fn() = || {
    use lib::replication::ProposeError as It;
    let _ = It::NotLeader { leader: any::<Option<lib::identity::NodeId>>() };
    if let It::Lost = any() {}
    let _ = It::Unavailable(any::<String>());
    match any::<It>() { It::NotLeader { .. } | It::Lost { .. } | It::Unavailable { .. } => {} }
};
const _: fn() = || { use lib::replication::Removal as It; let _ = It { configuration: any::<lib::replication::Position>(), term: any::<u64>(), leader: any::<lib::identity::NodeId>() }; };
const _: fn() = || {
    use lib::replication::ReplicationStatus as It;
    let _ = It { voters: any::<std::collections::BTreeSet<lib::identity::NodeId>>(), learners: any::<std::collections::BTreeSet<lib::identity::NodeId>>(), joint: any::<bool>(), last_index: any::<Option<u64>>(), applied_index: any::<Option<u64>>(), matched: any::<Vec<(lib::identity::NodeId, Option<u64>)>>() };
    let _: bool = It::in_sync(any::<&It>(), any::<lib::identity::NodeId>(), any::<u64>());
    let _: bool = It::has_caught_up(any::<&It>(), any::<lib::identity::NodeId>(), any::<&lib::storage::GroupLog>());
    let _: Option<u64> = It::matched_by(any::<&It>(), any::<lib::identity::NodeId>());
    { fn call(p0: &lib::replication::ReplicationStatus, p1: impl Fn(lib::identity::NodeId) -> bool) { let _: bool = <lib::replication::ReplicationStatus>::has_majority_of(p0, p1); } }
    let _: std::collections::BTreeMap<lib::identity::NodeId, u64> = It::promised(any::<&It>());
};
const _: fn() = || {
    use lib::replication::Settings as It;
    let _ = It { heartbeat_ms: any::<u64>(), election_timeout_min_ms: any::<u64>(), election_timeout_max_ms: any::<u64>(), snapshot_entries: any::<u64>(), snapshot_log_bytes: any::<u64>(), snapshot_entries_max: any::<u64>(), kept_entries: any::<u64>(), is_watched: any::<bool>() };
    let _: lib::replication::Settings = It::watched(any::<It>());
    let _: lib::replication::Settings = It::quiet(any::<It>());
    let _: lib::replication::Settings = It::alone_in_memory();
};
const _: fn() = || {
    use lib::replication::StateMachine as It;
    { fn has<This, Subject>() where This: It, Subject: ?Sized + 'static {} fn check<This>() where This: It { has::<This, This>(); } }
    { fn has<This, Subject>() where This: It, Subject: ?Sized + 'static {} fn check<This>() where This: It { has::<This, <This as It>::Effect>(); } }
    { fn has<This, Subject>() where This: It, Subject: ?Sized + Default {} fn check<This>() where This: It { has::<This, <This as It>::Draft>(); } }
    { fn call<This>(p0: &mut This, p1: u64, p2: &[u8], p3: &mut Vec<<This as lib::replication::StateMachine>::Effect>) where This: It { let _: std::io::Result<()> = <This as It>::apply(p0, p1, p2, p3); } }
    { fn call<This>(p0: &This) where This: It { let _: bool = <This as It>::is_applying(p0); } }
    { fn call<This>(p0: &mut This, p1: &mut Vec<<This as lib::replication::StateMachine>::Effect>) where This: It { let _: () = <This as It>::go_on(p0, p1); } }
    { fn call<This>(p0: &This) where This: It { let _: usize = <This as It>::last_work(p0); } }
    { fn call<This>(p0: &This) where This: It { let _: u64 = <This as It>::payload_bytes(p0); } }
    { fn call<This>(p0: &This) where This: It { let _: Vec<std::rc::Rc<_>> = <This as It>::segments(p0); } }
    { fn call<This>(p0: &This) where This: It { let _: u64 = <This as It>::segment_bytes(p0); } }
    { fn call<This>(p0: &mut This) where This: It { let _: Vec<std::rc::Rc<_>> = <This as It>::take_sealed(p0); } }
    { fn call<This>(p0: &This) where This: It { let _: Option<_> = <This as It>::awaited_read(p0); } }
    { fn call<This>(p0: &mut This, p1: Vec<bytes::Bytes>) where This: It { let _: std::io::Result<()> = <This as It>::supply(p0, p1); } }
    { fn call<This>(p0: &This) where This: It { let _: lib::replication::Image = <This as It>::snapshot(p0); } }
    { fn call<This>(p0: &This, p1: &mut <This as lib::replication::StateMachine>::Draft) where This: It { let _: Option<lib::replication::Image> = <This as It>::write_some(p0, p1); } }
    { fn call<This>(p0: &mut This, p1: &bytes::Bytes) where This: It { let _: std::io::Result<()> = <This as It>::restore(p0, p1); } }
    struct Required<This, Effect, Draft>(This, Effect, Draft);
    impl<This, Effect, Draft> It for Required<This, Effect, Draft> where Self: 'static, Effect: 'static, Draft: Default {
        type Effect = Effect;
        type Draft = Draft;
        fn apply(self: &mut Self, p1: u64, p2: &[u8], p3: &mut Vec<<Self as lib::replication::StateMachine>::Effect>) -> std::io::Result<()> { any() }
        fn snapshot(self: &Self) -> lib::replication::Image { any() }
        fn restore(self: &mut Self, p1: &bytes::Bytes) -> std::io::Result<()> { any() }
    }
    struct Overriding<This, Effect, Draft>(This, Effect, Draft);
    impl<This, Effect, Draft> It for Overriding<This, Effect, Draft> where Self: 'static, Effect: 'static, Draft: Default {
        type Effect = Effect;
        type Draft = Draft;
        fn apply(self: &mut Self, p1: u64, p2: &[u8], p3: &mut Vec<<Self as lib::replication::StateMachine>::Effect>) -> std::io::Result<()> { any() }
        fn is_applying(self: &Self) -> bool { any() }
        fn go_on(self: &mut Self, p1: &mut Vec<<Self as lib::replication::StateMachine>::Effect>) { any() }
        fn last_work(self: &Self) -> usize { any() }
        fn payload_bytes(self: &Self) -> u64 { any() }
        /* A type has no known public path: fn segments(self: &Self) -> Vec<std::rc::Rc<_>> { any() } */
        fn segment_bytes(self: &Self) -> u64 { any() }
        /* A type has no known public path: fn take_sealed(self: &mut Self) -> Vec<std::rc::Rc<_>> { any() } */
        /* A type has no known public path: fn awaited_read(self: &Self) -> Option<_> { any() } */
        fn supply(self: &mut Self, p1: Vec<bytes::Bytes>) -> std::io::Result<()> { any() }
        fn snapshot(self: &Self) -> lib::replication::Image { any() }
        fn write_some(self: &Self, p1: &mut <Self as lib::replication::StateMachine>::Draft) -> Option<lib::replication::Image> { any() }
        fn restore(self: &mut Self, p1: &bytes::Bytes) -> std::io::Result<()> { any() }
    }
};
const _: fn() = || {
    use lib::replication::StateSize as It;
    let _ = It { live_bytes: any::<u64>(), snapshot_bytes: any::<u64>() };
    { fn call(p0: impl Iterator<Item = lib::replication::StateSize>) { let _: lib::storage::Demand = <lib::replication::StateSize>::demand(p0); } }
};
const _: fn() = || {
    use lib::replication::Transport as It;
    { fn call<This>(p0: &This, p1: lib::identity::NodeId, p2: lib::identity::GroupId, p3: lib::replication::Urgency, p4: bytes::Bytes, p5: std::time::Duration) where This: It { let _: lib::replication::LocalFuture<Result<bytes::Bytes, lib::replication::TransportError>> = <This as It>::call(p0, p1, p2, p3, p4, p5); } }
    { fn call<This>(p0: &This, p1: lib::identity::NodeId, p2: lib::identity::GroupId, p3: usize) where This: It { let _: lib::replication::LocalFuture<()> = <This as It>::pace(p0, p1, p2, p3); } }
    { fn call<This>(p0: &This, p1: lib::identity::NodeId, p2: lib::identity::GroupId, p3: u64) where This: It { let _: () = <This as It>::log_went_back(p0, p1, p2, p3); } }
    let _: &dyn It = any::<&dyn It>();
    struct Required<This>(This);
    impl<This> It for Required<This> {
        fn call(self: &Self, p1: lib::identity::NodeId, p2: lib::identity::GroupId, p3: lib::replication::Urgency, p4: bytes::Bytes, p5: std::time::Duration) -> lib::replication::LocalFuture<Result<bytes::Bytes, lib::replication::TransportError>> { any() }
        fn pace(self: &Self, p1: lib::identity::NodeId, p2: lib::identity::GroupId, p3: usize) -> lib::replication::LocalFuture<()> { any() }
        fn log_went_back(self: &Self, p1: lib::identity::NodeId, p2: lib::identity::GroupId, p3: u64) { any() }
    }
};
const _: fn() = || {
    use lib::replication::TransportError as It;
    let _ = It::Unreachable(any::<lib::identity::NodeId>());
    let _ = It::Closed(any::<lib::identity::NodeId>());
    let _ = It::Timeout(any::<lib::identity::NodeId>());
    let _ = It::NoReplica(any::<lib::identity::NodeId>());
    match any::<It>() { It::Unreachable { .. } | It::Closed { .. } | It::Timeout { .. } | It::NoReplica { .. } => {} }
};
const _: fn() = || {
    use lib::replication::Urgency as It;
    if let It::Heartbeat = any() {}
    if let It::Entries = any() {}
    if let It::Bulk = any() {}
    match any::<It>() { It::Heartbeat { .. } | It::Entries { .. } | It::Bulk { .. } => {} }
};
const _: fn() = || { use lib::replication::check_format as It; let _: std::io::Result<()> = It(any::<&[u8]>()); };
const _: fn() = || { use lib::replication::compactions as It; { fn call<R>(p0: impl Iterator<Item = (R, lib::replication::Footprint)>, p1: &lib::storage::Budget) { let _: Vec<(R, lib::replication::Compaction)> = It::<R>(p0, p1); } } };
const _: fn() = || { use lib::replication::drop_copy as It; let _ = async { let _: std::io::Result<()> = It(any::<&lib::storage::GroupLog>(), any::<lib::replication::Copy>()).await; }; };
const _: fn() = || { use lib::replication::erase as It; let _ = async { let _: std::io::Result<()> = It(any::<&lib::storage::GroupLog>(), any::<lib::replication::Removal>()).await; }; };
const _: fn() = || { use lib::replication::foresee as It; { fn call<S>(p0: &lib::storage::GroupLog, p1: &mut S) where S: lib::replication::StateMachine { let _ = async { let _: std::io::Result<()> = It::<S>(p0, p1).await; }; } } };
const _: fn() = || { use lib::replication::go_on_alone as It; let _ = async { let _: std::io::Result<bool> = It(any::<&lib::storage::GroupLog>(), any::<lib::identity::NodeId>(), any::<u32>()).await; }; };
const _: fn() = || { use lib::replication::hand_over as It; let _ = async { let _: std::io::Result<()> = It(any::<&lib::storage::GroupLog>(), any::<&lib::storage::GroupLog>(), any::<lib::identity::NodeId>(), any::<lib::identity::NodeIncarnation>(), any::<&str>()).await; }; };
const _: fn() = || { use lib::replication::has_handed_over as It; let _: std::io::Result<bool> = It(any::<&lib::storage::GroupLog>(), any::<lib::replication::Position>()); };
const _: fn() = || { use lib::replication::is_only_voter as It; let _ = async { let _: std::io::Result<bool> = It(any::<&lib::storage::GroupLog>(), any::<lib::identity::NodeId>()).await; }; };
const _: fn() = || { use lib::replication::keep_copy as It; let _ = async { let _: std::io::Result<()> = It(any::<&lib::storage::GroupLog>()).await; }; };
const _: fn() = || { use lib::replication::last_position as It; let _ = async { let _: std::io::Result<Option<lib::replication::Position>> = It(any::<&lib::storage::GroupLog>()).await; }; };
use lib::replication::limits as _;
use lib::replication::limits::APPLY_INTERVAL as _;
use lib::replication::limits::BATCH_BYTES_MAX as _;
use lib::replication::limits::BATCH_INTERVAL as _;
use lib::replication::limits::COMMIT_INDEX_DELAY as _;
use lib::replication::limits::ENTRIES_WORK_MAX as _;
use lib::replication::limits::ENTRY_WORK as _;
use lib::replication::limits::OFFER_RENEWED_AFTER as _;
use lib::replication::limits::SCRUB_INTERVAL as _;
use lib::replication::limits::SCRUB_PAUSE as _;
use lib::replication::limits::SEGMENT_PIECES_IN_FLIGHT_MAX as _;
use lib::replication::limits::SEGMENT_PIECE_BYTES as _;
use lib::replication::limits::SEGMENT_REPAIR_TIMEOUT as _;
use lib::replication::limits::STAGED_SEGMENTS_KEPT_FOR as _;
use lib::replication::limits::STALE_SEGMENTS_KEPT_FOR as _;
use lib::replication::limits::STALE_SEGMENT_BYTES_MAX as _;
use lib::replication::limits::UNKNOWN_SEGMENTS_KEPT_FOR as _;
use lib::replication::limits::UNWRITTEN_SEGMENT_BYTES_MAX as _;
const _: fn() = || { use lib::replication::marked_copy as It; let _: std::io::Result<Option<lib::replication::Copy>> = It(any::<&lib::storage::GroupLog>()); };
const _: fn() = || { use lib::replication::observe as It; { fn call(p0: impl Fn(lib::identity::NodeId, lib::identity::GroupId, lib::replication::Observation) + 'static) { let _: () = It(p0); } } };
const _: fn() = || { use lib::replication::seed as It; let _: () = It(any::<u64>()); };
const _: fn() = || { use lib::replication::term_of as It; let _ = async { let _: Option<u64> = It(any::<&lib::storage::GroupLog>(), any::<u64>()).await; }; };
const _: fn() = || { use lib::replication::void_up_to as It; let _: Option<u64> = It(any::<&lib::storage::GroupLog>()); };
const _: fn() = || { use lib::replication::was_erased as It; let _: bool = It(any::<&lib::storage::GroupLog>()); };
use lib::router as _;
const _: fn() = || {
    use lib::router::Found as It;
    let _: &std::sync::Arc<str> = It::topic(any::<&It>());
    let _: &[lib::shard::bus::RouteOwner] = It::targets(any::<&It>(), any::<lib::message::QoS>());
    let _: &lib::router::Partition = It::partitions(any::<&It>(), any::<lib::message::QoS>()).next().expect(any());
    let _: &_ = It::shared(any::<&It>()).next().expect(any());
    let _: &_ = It::all_shared(any::<&It>()).next().expect(any());
    let _: Option<&lib::router::Subscriber> = It::member(any::<&It>(), any::<&str>());
    let _: &[lib::router::Subscriber] = It::local(any::<&It>()).next().expect(any());
};
const _: fn() = || { use lib::router::InterestChange as It; let _ = It { gained: any::<Option<lib::shard::bus::Interest>>(), lost: any::<Option<lib::shard::bus::Interest>>() }; };
const _: fn() = || {
    use lib::router::Partition as It;
    if let It { id: field, .. } = &any() { let _: &lib::shard::message_queue::PartitionId = field; }
    if let It { shard: field, .. } = &any() { let _: &lib::identity::ShardId = field; }
    let _: lib::shard::bus::Recipient = It::recipient(any::<&It>());
};
const _: fn() = || {
    use lib::router::Router as It;
    let _: lib::router::InterestChange = It::subscribe(any::<&mut It>(), any::<&str>(), any::<lib::router::Subscriber>());
    let _: Option<lib::shard::bus::Interest> = It::unsubscribe(any::<&mut It>(), any::<&str>(), any::<u32>());
    let _: bool = It::join(any::<&mut It>(), any::<std::sync::Arc<str>>(), any::<lib::shard::bus::RouteOwner>(), any::<lib::router::Subscriber>());
    let _: bool = It::leave(any::<&mut It>(), any::<&std::sync::Arc<str>>(), any::<lib::shard::bus::RouteOwner>(), any::<u32>());
    let _: usize = It::filter_bytes(any::<&It>());
    let _: Option<&lib::router::Subscriber> = It::member(any::<&It>(), any::<&str>());
    let _: Option<&_> = It::group(any::<&It>(), any::<&str>());
    let _: &[lib::router::Subscriber] = It::subscribers(any::<&It>(), any::<&str>());
    let _: (&std::sync::Arc<str>, &lib::router::Subscriber) = It::members(any::<&It>()).next().expect(any());
    let _: lib::identity::ShardId = It::shards_of_group(any::<&It>(), any::<&str>()).next().expect(any());
    let _: Vec<(u32, std::sync::Arc<str>)> = It::take_members_of_new_groups(any::<&mut It>());
    let _: () = It::apply(any::<&mut It>(), any::<&lib::shard::bus::RouteChange>());
    let _: u64 = It::steps(any::<&It>());
    let _: lib::router::Found = It::find(any::<&mut It>(), any::<&str>());
};
const _: fn() = || {
    use lib::router::Subscriber as It;
    let _ = It { slot: any::<u32>(), identifier: any::<u32>(), qos: any::<lib::message::QoS>(), no_local: any::<bool>(), retain_as_published: any::<bool>(), persistent: any::<bool>() };
    let _: lib::router::Subscriber = It::new(any::<u32>(), any::<&lib::message::SubscriptionOptions>(), any::<bool>());
    let _: lib::shard::bus::Interest = It::interest(any::<&It>());
};
const _: fn() = || {
    use lib::router::Subscribers as It;
    let _: lib::router::InterestChange = It::put(any::<&mut It>(), any::<lib::router::Subscriber>());
    let _: Option<lib::shard::bus::Interest> = It::remove(any::<&mut It>(), any::<u32>());
    let _: bool = It::is_empty(any::<&It>());
    let _: &[lib::router::Subscriber] = It::as_slice(any::<&It>());
};
use lib::shard as _;
const _: fn() = || {
    use lib::shard::AbsentSessions as It;
    if let It { count: field, .. } = &any() { let _: &usize = field; }
    if let It { queued_messages: field, .. } = &any() { let _: &usize = field; }
    if let It { queued_bytes: field, .. } = &any() { let _: &usize = field; }
    if let It { batch: field, .. } = &any() { let _: &Vec<lib::shard::ClientEpoch> = field; }
    let _: bool = It::is_batch_full(any::<&It>());
};
const _: fn() = || { use lib::shard::AbsentWanted as It; let _ = It { left_before_ms: any::<u64>(), client_id: any::<String>(), counts_all: any::<bool>() }; };
const _: fn() = || {
    use lib::shard::Ack as It;
    let _ = It::Done(any::<u64>());
    let _ = It::Received(any::<u64>());
    let _ = It::Completed(any::<u64>());
    match any::<It>() { It::Done { .. } | It::Received { .. } | It::Completed { .. } => {} }
    let _: Option<u64> = It::received(any::<&It>());
};
const _: fn() = || { use lib::shard::Attached as It; let _ = It { client_id: any::<lib::identity::ClientId>(), holder: any::<lib::shard::Holder>(), epoch: any::<u64>(), receive_maximum: any::<u16>(), first: any::<u64>(), next: any::<u64>(), send_bound: any::<u64>() }; };
const _: fn() = || { use lib::shard::ClientEpoch as It; fn alias() { let _: It = any::<(lib::identity::ClientId, u64)>(); } };
const _: fn() = || { use lib::shard::Close as It; let _ = It { client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>(), cause: any::<lib::shard::CloseCause>(), session_expiry_seconds: any::<Option<u32>>(), sent_to: any::<u64>() }; };
const _: fn() = || {
    use lib::shard::CloseCause as It;
    if let It::Normal = any() {}
    if let It::WithWill = any() {}
    match any::<It>() { It::Normal { .. } | It::WithWill { .. } => {} }
};
const _: fn() = || {
    use lib::shard::Command as It;
    let _ = It::Open(any::<lib::shard::Open>());
    let _ = It::Close(any::<lib::shard::Close>());
    let _ = It::Subscribe { client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>(), subscriptions: any::<Vec<lib::message::Subscription>>() };
    let _ = It::Unsubscribe { client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>(), filters: any::<Vec<std::sync::Arc<str>>>() };
    let _ = It::Publish(any::<lib::message::EncodedMessage>());
    let _ = It::Acknowledge { client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>(), acks: any::<Vec<lib::shard::Ack>>() };
    let _ = It::NodeGone(any::<lib::identity::NodeIncarnation>());
    let _ = It::FireWill { client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>(), fanout: any::<lib::shard::Fanout>() };
    if let It::Tick = any() {}
    let _ = It::Released { client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>() };
    let _ = It::PublishOnce(any::<lib::shard::PublishOnce>());
    let _ = It::EndExchange { client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>(), packet_id: any::<u16>() };
    let _ = It::Relay { from: any::<lib::identity::ShardId>(), number: any::<u64>(), message: any::<lib::message::Message>() };
    let _ = It::Relayed(any::<Vec<lib::shard::Relayed>>());
    let _ = It::Retain { message: any::<lib::message::Message>(), publisher_epoch: any::<u64>() };
    let _ = It::Enqueue { client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>(), filter: any::<std::sync::Arc<str>>(), messages: any::<Vec<lib::message::Message>>(), next: any::<Option<lib::shard::RetainedPosition>>() };
    let _ = It::Redistribute(any::<Vec<lib::shard::Redistribute>>());
    let _ = It::DeleteSession { client_id: any::<lib::identity::ClientId>() };
    let _ = It::RetainRelayed { from: any::<lib::identity::ShardId>(), number: any::<u64>(), message: any::<lib::message::Message>(), sender: any::<lib::shard::Sender>() };
    let _ = It::LeaseOut { message: any::<lib::message::Message>(), to: any::<lib::identity::NodeIncarnation>(), fallback: any::<std::sync::Arc<str>>() };
    let _ = It::SetQueues(any::<lib::shard::QueuePolicy>());
    let _ = It::EndLoans { done: any::<Vec<u64>>(), returned: any::<Vec<u64>>() };
    let _ = It::SetMemoryScarce(any::<bool>());
    let _ = It::Recovered(any::<u32>());
    let _ = It::SetVersion(any::<lib::cluster_version::ClusterVersion>());
    let _ = It::DeleteSessionOf { client_id: any::<lib::identity::ClientId>(), owner: any::<lib::shard::Owner>() };
    let _ = It::SetQueueBudget(any::<u64>());
    let _ = It::MessageQueues(any::<lib::shard::message_queue::QueueCommand>());
    let _ = It::Restore(any::<lib::shard::backup::RestoreBatch>());
    let _ = It::DropQueued { client_id: any::<lib::identity::ClientId>(), removal: any::<lib::shard::Removal>() };
    let _ = It::DeleteAbsent { client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>() };
    let _ = It::Space(any::<lib::shard::space::SpaceCommand>());
    let _ = It::EnqueueAgain { client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>(), filter: any::<std::sync::Arc<str>>(), page: any::<(lib::identity::NodeIncarnation, u64)>(), next: any::<Option<lib::shard::RetainedPosition>>() };
    let _ = It::Presence(any::<Box<lib::shard::presence::PresenceCommand>>());
    match any::<It>() { It::Open { .. } | It::Close { .. } | It::Subscribe { .. } | It::Unsubscribe { .. } | It::Publish { .. } | It::Acknowledge { .. } | It::NodeGone { .. } | It::FireWill { .. } | It::Tick { .. } | It::Released { .. } | It::PublishOnce { .. } | It::EndExchange { .. } | It::Relay { .. } | It::Relayed { .. } | It::Retain { .. } | It::Enqueue { .. } | It::Redistribute { .. } | It::DeleteSession { .. } | It::RetainRelayed { .. } | It::LeaseOut { .. } | It::SetQueues { .. } | It::EndLoans { .. } | It::SetMemoryScarce { .. } | It::Recovered { .. } | It::SetVersion { .. } | It::DeleteSessionOf { .. } | It::SetQueueBudget { .. } | It::MessageQueues { .. } | It::Restore { .. } | It::DropQueued { .. } | It::DeleteAbsent { .. } | It::Space { .. } | It::EnqueueAgain { .. } | It::Presence { .. } => {} }
    let _: Option<&lib::shard::Open> = It::as_open(any::<&It>());
    let _: Option<&lib::shard::Close> = It::as_close(any::<&It>());
};
const _: fn() = || {
    use lib::shard::Delivery as It;
    let _ = It { seq: any::<u64>(), message: any::<lib::message::EncodedMessage>(), qos: any::<lib::message::QoS>(), retain: any::<bool>(), dup: any::<bool>(), received: any::<bool>(), identifiers: any::<Vec<u32>>() };
    let _: u16 = It::packet_id(any::<u64>());
};
const _: fn() = || {
    use lib::shard::Destination as It;
    let _ = It::Shard(any::<lib::identity::ShardId>());
    let _ = It::Node(any::<lib::identity::NodeIncarnation>());
    let _ = It::RetainedShard(any::<lib::identity::ShardId>());
    let _ = It::LeaseHolder(any::<lib::identity::NodeIncarnation>());
    match any::<It>() { It::Shard { .. } | It::Node { .. } | It::RetainedShard { .. } | It::LeaseHolder { .. } => {} }
    let _: Option<lib::identity::NodeIncarnation> = It::run(any::<&It>());
};
const _: fn() = || {
    use lib::shard::Effect as It;
    let _ = It::Reply { origin: any::<lib::identity::NodeIncarnation>(), seq: any::<u64>(), outcome: any::<lib::shard::Outcome>() };
    let _ = It::Opened(any::<lib::identity::ClientId>());
    let _ = It::Deliverable(any::<lib::identity::ClientId>());
    let _ = It::Overflowed(any::<lib::identity::ClientId>());
    let _ = It::Evict { client_id: any::<lib::identity::ClientId>(), holder: any::<lib::shard::Holder>(), epoch: any::<u64>(), why: any::<lib::shard::Evicted>() };
    let _ = It::RouteAdded(any::<std::sync::Arc<str>>());
    let _ = It::RouteRemoved(any::<std::sync::Arc<str>>());
    if let It::Unassigned = any() {}
    let _ = It::Relayable(any::<lib::shard::Destination>());
    let _ = It::Will { client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>(), message: any::<lib::message::Message>(), author: any::<lib::identity::Principal>() };
    match any::<It>() { It::Reply { .. } | It::Opened { .. } | It::Deliverable { .. } | It::Overflowed { .. } | It::Evict { .. } | It::RouteAdded { .. } | It::RouteRemoved { .. } | It::Unassigned { .. } | It::Relayable { .. } | It::Will { .. } => {} }
    let _: Option<lib::shard::ClientEpoch> = It::about(any::<&It>());
};
const _: fn() = || { use lib::shard::Entry as It; let _ = It { now_ms: any::<u64>(), commands: any::<Vec<lib::shard::Numbered>>() }; };
const _: fn() = || {
    use lib::shard::Evicted as It;
    if let It::TakenOver = any() {}
    if let It::Administrative = any() {}
    match any::<It>() { It::TakenOver { .. } | It::Administrative { .. } => {} }
};
const _: fn() = || {
    use lib::shard::Expected as It;
    let _ = It::Next(any::<u64>());
    if let It::Nothing = any() {}
    match any::<It>() { It::Next { .. } | It::Nothing { .. } => {} }
};
const _: fn() = || { use lib::shard::Fanout as It; let _ = It { here: any::<bool>(), destinations: any::<Vec<lib::shard::Destination>>(), recipients: any::<Vec<(Option<lib::shard::Destination>, std::sync::Arc<str>)>>() }; };
const _: fn() = || { use lib::shard::Holder as It; let _ = It { origin: any::<lib::identity::NodeIncarnation>(), connection: any::<lib::identity::ConnectionId>() }; };
const _: fn() = || { use lib::shard::ListedSession as It; let _ = It { stored: any::<lib::shard::StoredSession>(), expires_at_ms: any::<Option<u64>>() }; };
const _: fn() = || {
    use lib::shard::LongQueue as It;
    let _ = It { message_bytes: any::<Option<usize>>(), is_nearly_full: any::<bool>(), room: any::<u64>() };
    let _: u64 = It::messages_like(any::<&It>(), any::<usize>());
    let _: u64 = It::messages_to_take(any::<&It>(), any::<usize>());
};
const _: fn() = || {
    use lib::shard::NewOwner as It;
    let _ = It::To(any::<lib::shard::Destination>(), any::<std::sync::Arc<str>>());
    let _ = It::Here(any::<std::sync::Arc<str>>());
    if let It::Nowhere = any() {}
    match any::<It>() { It::To { .. } | It::Here { .. } | It::Nowhere { .. } => {} }
};
const _: fn() = || {
    use lib::shard::NewerTopics as It;
    let _: () = It::insert(any::<&mut It>(), any::<&str>());
    let _: bool = It::contains(any::<&It>(), any::<&str>());
};
const _: fn() = || { use lib::shard::Numbered as It; let _ = It { origin: any::<lib::identity::NodeIncarnation>(), seq: any::<u64>(), command: any::<lib::shard::Command>() }; };
const _: fn() = || { use lib::shard::Open as It; let _ = It { client_id: any::<lib::identity::ClientId>(), connection: any::<lib::identity::ConnectionId>(), clean_start: any::<bool>(), session_expiry_seconds: any::<u32>(), receive_maximum: any::<u16>(), will: any::<Option<Box<lib::shard::Will>>>(), owner: any::<Option<lib::shard::Owner>>(), user: any::<Option<std::sync::Arc<str>>>() }; };
const _: fn() = || {
    use lib::shard::Outcome as It;
    let _ = It::Opened { epoch: any::<u64>(), session_present: any::<bool>(), subscriptions: any::<Vec<lib::message::Subscription>>(), retained_backlog: any::<Vec<(std::sync::Arc<str>, lib::shard::RetainedPosition)>>() };
    if let It::Done = any() {}
    let _ = It::Codes(any::<Vec<u8>>());
    let _ = It::Stored(any::<u32>());
    if let It::Stale = any() {}
    let _ = It::Refused(any::<lib::shard::Refusal>());
    if let It::NotFound = any() {}
    let _ = It::Pending(any::<Option<lib::shard::RetainedPosition>>());
    let _ = It::OwnedBy(any::<lib::shard::Owner>());
    let _ = It::Restored(any::<lib::shard::backup::Restored>());
    let _ = It::Dropped(any::<u64>());
    let _ = It::Reading(any::<lib::shard::message_queue::pages::Opened>());
    match any::<It>() { It::Opened { .. } | It::Done { .. } | It::Codes { .. } | It::Stored { .. } | It::Stale { .. } | It::Refused { .. } | It::NotFound { .. } | It::Pending { .. } | It::OwnedBy { .. } | It::Restored { .. } | It::Dropped { .. } | It::Reading { .. } => {} }
};
const _: fn() = || {
    use lib::shard::Overflow as It;
    if let It::DropOldest = any() {}
    if let It::DropNewest = any() {}
    if let It::Refuse = any() {}
    match any::<It>() { It::DropOldest { .. } | It::DropNewest { .. } | It::Refuse { .. } => {} }
};
const _: fn() = || {
    use lib::shard::Owner as It;
    let _: lib::shard::Owner = It::of(any::<Option<&std::sync::Arc<str>>>());
    let _: Option<&std::sync::Arc<str>> = It::user(any::<&It>());
};
const _: fn() = || { use lib::shard::PROBE_TOPIC as It; let _: &str = It; };
const _: fn() = || { use lib::shard::Page as It; let _ = It { messages: any::<Vec<lib::message::Message>>(), next: any::<Option<std::sync::Arc<str>>>() }; };
const _: fn() = || { use lib::shard::PeekedMessage as It; let _ = It { id: any::<lib::shard::QueuedId>(), message: any::<lib::message::Message>(), stored_at_ms: any::<u64>(), in_flight: any::<bool>() }; };
const _: fn() = || { use lib::shard::PolicyError as It; let _ = It { key: any::<String>(), value: any::<String>(), remedy: any::<String>() }; };
const _: fn() = || { use lib::shard::ProposedPages as It; let _: lib::shard::Command = It::shorten(any::<&mut It>(), any::<&lib::shard::Shard>(), any::<(lib::identity::NodeIncarnation, u64)>(), any::<lib::shard::Command>()); };
const _: fn() = || { use lib::shard::PublishOnce as It; let _ = It { client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>(), packet_id: any::<u16>(), message: any::<lib::message::Message>(), fanout: any::<lib::shard::Fanout>() }; };
const _: fn() = || { use lib::shard::QueueClass as It; let _ = It { name: any::<String>(), user: any::<Option<String>>(), client_id: any::<Option<String>>(), overflow: any::<Option<lib::shard::Overflow>>(), messages_max: any::<Option<u64>>(), bytes_max: any::<Option<u64>>() }; };
const _: fn() = || { use lib::shard::QueueLimits as It; let _ = It { overflow: any::<lib::shard::Overflow>(), messages_max: any::<u64>(), bytes_max: any::<u64>() }; };
const _: fn() = || {
    use lib::shard::QueuePlace as It;
    let _ = It::Head(any::<u64>());
    let _ = It::Backlog(any::<u64>());
    match any::<It>() { It::Head { .. } | It::Backlog { .. } => {} }
    let _: lib::shard::QueuePlace = It::FRONT;
    let _: lib::shard::QueuePlace = It::next(any::<It>());
};
const _: fn() = || {
    use lib::shard::QueuePolicy as It;
    let _ = It { overflow: any::<lib::shard::Overflow>(), messages_max: any::<u64>(), bytes_max: any::<u64>(), classes: any::<std::sync::Arc<[lib::shard::QueueClass]>>(), per_shard: any::<lib::shard::ShardLimits>() };
    let _: Result<lib::shard::QueuePolicy, lib::shard::PolicyError> = It::for_version(any::<It>(), any::<lib::cluster_version::ClusterVersion>());
    let _: lib::shard::QueuePolicy = It::unlimited();
    let _: Result<(), lib::shard::PolicyError> = It::check(any::<&It>());
};
const _: fn() = || {
    use lib::shard::QueueRead as It;
    let _: Option<&_> = It::needs(any::<&It>());
    let _: Option<Vec<lib::shard::PeekedMessage>> = It::finish(any::<It>(), any::<&[bytes::Bytes]>());
};
const _: fn() = || { use lib::shard::QueueUsage as It; let _ = It { bytes: any::<u64>(), protected_bytes: any::<u64>(), resident_bytes: any::<u64>() }; };
const _: fn() = || {
    use lib::shard::QueuedId as It;
    if let It { place: field, .. } = &any() { let _: &lib::shard::QueuePlace = field; }
    let _: Option<lib::shard::QueuedId> = It::parse(any::<&str>());
};
const _: fn() = || { use lib::shard::Redistribute as It; let _ = It { from: any::<Option<lib::identity::ClientId>>(), number: any::<u64>(), to: any::<lib::shard::NewOwner>() }; };
const _: fn() = || {
    use lib::shard::Refusal as It;
    if let It::Quota = any() {}
    if let It::Share = any() {}
    if let It::Unavailable = any() {}
    if let It::NotOwner = any() {}
    if let It::Shortage = any() {}
    match any::<It>() { It::Quota { .. } | It::Share { .. } | It::Unavailable { .. } | It::NotOwner { .. } | It::Shortage { .. } => {} }
};
const _: fn() = || { use lib::shard::Relayed as It; let _ = It { to: any::<lib::shard::Destination>(), number: any::<u64>(), refused: any::<Option<lib::shard::Refusal>>() }; };
const _: fn() = || {
    use lib::shard::Removal as It;
    let _ = It::First(any::<Option<lib::shard::QueuedId>>());
    if let It::All = any() {}
    match any::<It>() { It::First { .. } | It::All { .. } => {} }
};
const _: fn() = || { use lib::shard::RetainedLevel as It; let _ = It { message: any::<Option<lib::message::Message>>(), has_children: any::<bool>() }; };
const _: fn() = || { use lib::shard::RetainedPosition as It; let _ = It { shard: any::<lib::identity::ShardId>(), after: any::<Option<std::sync::Arc<str>>>() }; };
const _: fn() = || {
    use lib::shard::Sender as It;
    if let It::Unknown = any() {}
    let _ = It::Waits(any::<u64>());
    let _ = It::Over(any::<u64>());
    let _ = It::Lost { epoch: any::<u64>(), at_ms: any::<u64>() };
    match any::<It>() { It::Unknown { .. } | It::Waits { .. } | It::Over { .. } | It::Lost { .. } => {} }
};
const _: fn() = || { use lib::shard::SessionList as It; let _ = It { sessions: any::<Vec<lib::shard::StoredSession>>(), missing: any::<Vec<lib::identity::ShardId>>() }; };
const _: fn() = || {
    use lib::shard::SessionOrder as It;
    if let It::ClientId = any() {}
    if let It::QueuedMessages = any() {}
    if let It::QueuedBytes = any() {}
    if let It::DroppedMessages = any() {}
    if let It::OldestMessageAtMs = any() {}
    match any::<It>() { It::ClientId { .. } | It::QueuedMessages { .. } | It::QueuedBytes { .. } | It::DroppedMessages { .. } | It::OldestMessageAtMs { .. } => {} }
};
use lib::shard::SessionPlace as _;
const _: fn() = || {
    use lib::shard::SessionRanking as It;
    let _: lib::shard::SessionRanking = It::new(any::<lib::shard::SessionsWanted>());
    let _: Vec<(u64, lib::shard::ListedSession)> = It::into_list(any::<It>());
};
const _: fn() = || { use lib::shard::SessionsWanted as It; let _ = It { order: any::<lib::shard::SessionOrder>(), search: any::<String>(), after: any::<(u64, String)>(), count: any::<usize>() }; };
const _: fn() = || {
    use lib::shard::Shard as It;
    let _: () = It::apply_entry(any::<&mut It>(), any::<lib::shard::Entry>(), any::<&mut Vec<lib::shard::Effect>>());
    let _: lib::shard::backup::ShardPosition = It::position(any::<&It>(), any::<lib::identity::NodeId>(), any::<u64>());
    let _: Vec<lib::shard::Command> = It::relays(any::<&It>(), any::<lib::shard::backup::InTransit>());
    let _: lib::shard::Entry = It::closing_entry(any::<&It>(), any::<Vec<lib::shard::Command>>(), any::<u64>());
    let _: lib::shard::backup::Piece = It::export(any::<&It>(), any::<&lib::shard::message_queue::Catalog>()).next().expect(any());
    let _: lib::shard::backup::Export = It::export_with(any::<&It>(), any::<&lib::shard::message_queue::Catalog>(), any::<bool>());
    let _: Option<lib::shard::SessionPlace> = It::find_sessions(any::<&It>(), any::<lib::shard::SessionPlace>(), any::<&str>(), any::<usize>(), any::<&mut std::collections::BTreeSet<lib::identity::ClientId>>());
    let _: Option<lib::shard::StoredSession> = It::stored_session(any::<&It>(), any::<&str>());
    let _: () = It::absent_subscribers(any::<&It>(), any::<&lib::shard::Subscriptions>(), any::<&mut lib::shard::Subscribers>());
    let _: () = It::shared_groups(any::<&It>(), any::<&mut lib::shard::SharedGroups>());
    let _: Option<u64> = It::last_queue_budget(any::<&It>());
    let _: bool = It::is_over_budget(any::<&It>());
    let _: lib::shard::QueueUsage = It::queue_usage(any::<&It>());
    let _: lib::shard::message_queue::pages::NextPage = It::next_page(any::<&It>(), any::<lib::identity::NodeIncarnation>(), any::<&lib::shard::message_queue::pages::PageQuery>());
    let _: Option<lib::shard::message_queue::pages::UnreadPage> = It::read_page(any::<&It>(), any::<lib::shard::message_queue::pages::PageQuery>(), any::<u64>());
    let _: u64 = It::catalog_revision(any::<&It>());
    let _: lib::shard::message_queue::PartitionId = It::partitions(any::<&It>()).next().expect(any());
    let _: Option<lib::shard::message_queue::PartitionStatus> = It::partition_status(any::<&It>(), any::<lib::shard::message_queue::PartitionId>());
    let _: Option<lib::shard::message_queue::PageRead> = It::read_partition(any::<&It>(), any::<lib::shard::message_queue::PartitionId>(), any::<lib::shard::message_queue::Start>(), any::<Option<&str>>(), any::<usize>());
    let _: bool = It::may_redistribute(any::<&It>(), any::<lib::identity::NodeIncarnation>(), any::<&str>());
    let _: Option<bool> = It::exchange(any::<&It>(), any::<&lib::identity::ClientId>(), any::<u16>());
    let _: Option<bool> = It::has_message(any::<&It>(), any::<&lib::shard::PublishOnce>());
    let _: Vec<lib::shard::Destination> = It::destinations(any::<&It>());
    let _: Vec<(lib::shard::Destination, u64)> = It::to_be_kept(any::<&It>(), any::<Option<lib::identity::ShardId>>());
    let _: u64 = It::first_leaving(any::<&It>(), any::<lib::shard::Destination>());
    let _: lib::shard::Sender = It::sender(any::<&It>(), any::<lib::shard::Destination>(), any::<u64>());
    let _: Vec<(u64, lib::message::Message)> = It::leaving(any::<&It>(), any::<lib::shard::Destination>(), any::<u64>(), any::<usize>());
    let _: Option<std::sync::Arc<str>> = It::list_presence(any::<&It>(), any::<&lib::shard::presence::Wanted>(), any::<Option<&str>>(), any::<&mut lib::shard::presence::Listing>());
    { fn call(p0: &lib::shard::Shard, p1: impl Fn() -> u64) { let _: Vec<(u64, lib::message::Message)> = <lib::shard::Shard>::due_presence(p0, p1); } }
    let _: Option<u64> = It::queue_budget(any::<&It>());
    let _: Option<lib::shard::LongQueue> = It::long_queue(any::<&It>(), any::<&str>());
    { fn call<T>(p0: &lib::shard::Shard, p1: &std::collections::BTreeMap<lib::identity::ClientId, T>, p2: &str, p3: &str) { let _: Vec<lib::identity::ClientId> = <lib::shard::Shard>::subscribers_among::<T>(p0, p1, p2, p3); } }
    let _: lib::shard::QueuePolicy = It::queue_policy(any::<&It>());
    let _: (Option<String>, lib::shard::QueueLimits) = It::queue_limits(any::<&It>(), any::<&str>());
    let _: (u64, u64) = It::dropped_messages(any::<&It>(), any::<&str>());
    let _: Option<lib::shard::QueueRead> = It::read_queue(any::<&It>(), any::<&str>(), any::<lib::shard::QueuePlace>(), any::<u64>());
    let _: Vec<u64> = It::needless_stubs(any::<&It>(), any::<&str>(), any::<u64>());
    let _: u32 = It::recoveries(any::<&It>());
    let _: lib::shard::Totals = It::totals_of_clients(any::<&It>());
    let _: () = It::retained_levels(any::<&It>(), any::<&str>(), any::<&mut lib::trie::LevelPage<lib::shard::RetainedLevel>>());
    { fn call(p0: &lib::shard::Shard, p1: &str, p2: Option<&str>, p3: impl FnMut(&std::sync::Arc<str>) -> std::ops::ControlFlow<()>) { let _: Option<std::sync::Arc<str>> = <lib::shard::Shard>::retained_topics(p0, p1, p2, p3); } }
    let _: bool = It::may_have_retained(any::<&It>(), any::<&str>());
    let _: Option<lib::shard::SessionPlace> = It::find_absent(any::<&It>(), any::<lib::shard::SessionPlace>(), any::<&lib::shard::AbsentWanted>(), any::<&lib::shard::AbsentSessions>(), any::<&mut lib::shard::AbsentSessions>());
    let _: Option<lib::shard::SessionPlace> = It::rank_sessions(any::<&It>(), any::<lib::shard::SessionPlace>(), any::<&mut lib::shard::SessionRanking>());
    let _: Option<lib::shard::ListedSession> = It::listed_session(any::<&It>(), any::<&str>());
    let _: (Vec<lib::shard::Unassigned>, Option<lib::identity::ClientId>) = It::unassigned_messages(any::<&It>(), any::<Option<&lib::identity::ClientId>>(), any::<usize>());
    let _: lib::shard::WillPlace = It::will_places(any::<&It>(), any::<lib::shard::WillTopic>(), any::<u64>()).next().expect(any());
    let _: u64 = It::next_epoch(any::<&It>());
    let _: Option<lib::identity::NodeIncarnation> = It::node_of_will(any::<&It>(), any::<u64>());
    let _: &lib::shard::space::quota::Quotas = It::quotas(any::<&It>());
    let _: Option<&lib::shard::space::quota::QuotaLimits> = It::quota_limits(any::<&It>(), any::<usize>());
    let _: Option<&str> = It::quota_of_session(any::<&It>(), any::<&str>());
    let _: u64 = It::quota_bytes(any::<&It>(), any::<usize>());
    let _: Option<lib::shard::space::quota::QuotaUsage> = It::quota_usage(any::<&It>(), any::<usize>(), any::<u64>());
    let _: lib::shard::space::Usage = It::usage(any::<&It>(), any::<u64>());
    let _: u64 = It::live_bytes(any::<&It>());
    let _: u64 = It::session_bytes(any::<&It>());
    let _: u64 = It::garbage_bytes(any::<&It>());
    let _: u64 = It::sealed_live_bytes(any::<&It>());
    let _: Option<lib::shard::SessionPlace> = It::measure_sessions(any::<&It>(), any::<lib::shard::SessionPlace>(), any::<&mut lib::shard::space::SessionSizes>());
    let _: Option<&lib::shard::space::Limits> = It::space_limits(any::<&It>());
    let _: lib::shard::Shard = It::on(any());
    let _: lib::shard::Expected = It::expected(any::<&It>(), any::<lib::identity::NodeIncarnation>());
    let _: bool = It::may_act(any::<&It>(), any::<lib::identity::NodeIncarnation>());
    let _: Option<lib::shard::Attached> = It::attached(any::<&It>(), any::<&str>());
    let _: (Vec<lib::shard::Attached>, Option<lib::shard::SessionPlace>) = It::awaited(any::<&It>(), any::<lib::shard::SessionPlace>());
    let _: Vec<lib::shard::Delivery> = It::deliveries(any::<&It>(), any::<&str>(), any::<u64>(), any::<usize>(), any::<usize>());
    let _: (Vec<bytes::Bytes>, u64) = It::ahead(any::<&It>(), any::<&str>(), any::<u64>(), any::<usize>());
    let _: (Vec<std::sync::Arc<str>>, bool) = It::routes(any::<&It>(), any::<Option<&str>>());
    let _: Vec<u64> = It::unacknowledged(any::<&It>(), any::<&str>(), any::<u64>());
    let _: bool = It::may_have_expired(any::<&It>(), any::<&str>(), any::<u64>());
    let _: bool = It::is_queued(any::<&It>(), any::<&str>(), any::<u64>());
    let _: Vec<lib::shard::Effect> = It::evictions(any::<&It>(), any::<Option<&lib::shard::ClientEpoch>>());
    let _: Vec<lib::shard::Effect> = It::due_wills(any::<&It>(), any::<Option<&lib::shard::ClientEpoch>>());
    let _: lib::shard::Page = It::retained(any::<&It>(), any::<&str>(), any::<Option<&str>>());
    let _: Option<u64> = It::next_due_ms(any::<&It>());
    let _: lib::cluster_version::ClusterVersion = It::version(any::<&It>());
    let _: bool = It::is_memory_scarce(any::<&It>());
    let _: u64 = It::now_ms(any::<&It>());
    let _: lib::shard::Totals = It::totals(any::<&It>());
    let _: bool = It::is_subscribed(any::<&It>(), any::<&str>(), any::<&str>());
};
const _: fn() = || {
    use lib::shard::ShardLimits as It;
    let _ = It { sessions_max: any::<u64>(), sessions_bytes_max: any::<u64>(), retained_messages_max: any::<u64>(), retained_bytes_max: any::<u64>(), queue_bytes_max: any::<u64>() };
    let _: lib::shard::ShardLimits = It::unlimited();
};
const _: fn() = || {
    use lib::shard::SharedGroup as It;
    let _ = It { group: any::<std::sync::Arc<str>>(), connected: any::<usize>(), away: any::<usize>(), queued_messages: any::<usize>(), members: any::<Vec<std::sync::Arc<str>>>() };
    let _: () = It::merge(any::<&mut It>(), any::<lib::shard::SharedGroup>());
};
const _: fn() = || {
    use lib::shard::SharedGroups as It;
    let _: lib::shard::SharedGroups = It::new(any::<&str>(), any::<usize>());
    let _: () = It::add(any::<&mut It>(), any::<&str>(), any::<&std::sync::Arc<str>>(), any::<bool>(), any::<usize>());
    let _: Vec<lib::shard::SharedGroup> = It::into_list(any::<It>());
};
const _: fn() = || { use lib::shard::StoredSession as It; let _ = It { client_id: any::<lib::identity::ClientId>(), connected: any::<bool>(), session_expiry_seconds: any::<u32>(), subscriptions: any::<usize>(), queued_messages: any::<usize>(), queued_bytes: any::<usize>(), oldest_message_at_ms: any::<Option<u64>>(), dropped_messages: any::<u64>(), waits_for: any::<Option<_>>(), queue_class: any::<Option<String>>() }; };
const _: fn() = || { use lib::shard::Subscribed as It; let _ = It { client_id: any::<std::sync::Arc<str>>(), filter: any::<Option<std::sync::Arc<str>>>(), qos: any::<u8>(), connected: any::<bool>() }; };
const _: fn() = || {
    use lib::shard::Subscribers as It;
    let _: lib::shard::Subscribers = It::new(any::<&lib::shard::Subscriptions>());
    let _: bool = It::takes(any::<&It>(), any::<&str>());
    let _: () = It::add(any::<&mut It>(), any::<lib::shard::Subscribed>());
    let _: Vec<lib::shard::Subscribed> = It::into_list(any::<It>());
};
const _: fn() = || { use lib::shard::Subscriptions as It; let _ = It { of: any::<lib::shard::SubscriptionsOf>(), after: any::<String>(), count: any::<usize>() }; };
const _: fn() = || {
    use lib::shard::SubscriptionsOf as It;
    let _ = It::Client(any::<std::sync::Arc<str>>());
    let _ = It::Filter(any::<std::sync::Arc<str>>());
    let _ = It::Topic(any::<std::sync::Arc<str>>());
    match any::<It>() { It::Client { .. } | It::Filter { .. } | It::Topic { .. } => {} }
};
const _: fn() = || { use lib::shard::Totals as It; let _ = It { persistent_sessions: any::<usize>(), queued_items: any::<usize>(), queued_bytes: any::<usize>(), dropped_queue_full: any::<u64>(), dropped_queue_expired: any::<u64>(), retained_items: any::<usize>(), retained_bytes: any::<usize>(), refused_retained_full: any::<u64>(), refused_retained_share: any::<u64>(), dropped_without_member: any::<u64>() }; };
const _: fn() = || { use lib::shard::Unassigned as It; let _ = It { from: any::<Option<lib::identity::ClientId>>(), number: any::<u64>(), message: any::<lib::message::Message>() }; };
const _: fn() = || { use lib::shard::Will as It; let _ = It { message: any::<lib::message::Message>(), delay_seconds: any::<u32>(), expiry_seconds: any::<Option<u32>>(), author: any::<lib::identity::Principal>() }; };
const _: fn() = || {
    use lib::shard::WillPlace as It;
    if let It::InFlight = any() {}
    let _ = It::Connected(any::<lib::identity::NodeIncarnation>());
    match any::<It>() { It::InFlight { .. } | It::Connected { .. } => {} }
};
const _: fn() = || { use lib::shard::WillTopic as It; let _: lib::shard::WillTopic = It::of(any::<&str>()); };
use lib::shard::backup as _;
const _: fn() = || {
    use lib::shard::backup::BackupAnswer as It;
    let _ = It::Positions(any::<lib::identity::NodeId>(), any::<Vec<lib::shard::backup::ShardPosition>>());
    let _ = It::Cut(any::<Box<lib::shard::backup::Cut>>());
    let _ = It::Capture(any::<lib::shard::backup::CaptureAnswer>());
    let _ = It::CutWithBans(any::<Box<lib::shard::backup::Cut>>(), any::<Vec<lib::shard::ban::Ban>>());
    match any::<It>() { It::Positions { .. } | It::Cut { .. } | It::Capture { .. } | It::CutWithBans { .. } => {} }
};
const _: fn() = || {
    use lib::shard::backup::BackupRequest as It;
    if let It::Positions = any() {}
    if let It::Cut = any() {}
    let _ = It::Capture { node: any::<lib::identity::NodeId>(), backup: any::<u64>(), request: any::<lib::shard::backup::CaptureRequest>() };
    match any::<It>() { It::Positions { .. } | It::Cut { .. } | It::Capture { .. } => {} }
};
const _: fn() = || { use lib::shard::backup::BroadcastRecord as It; let _ = It { message: any::<lib::message::Message>(), receivers: any::<Vec<lib::shard::backup::Receiver>>() }; };
const _: fn() = || {
    use lib::shard::backup::CaptureAnswer as It;
    let _ = It::Begun { snapshot_bytes: any::<u64>(), next_index: any::<u64>() };
    let _ = It::Parts(any::<Vec<bytes::Bytes>>());
    let _ = It::Entries(any::<Vec<bytes::Bytes>>(), any::<u64>());
    match any::<It>() { It::Begun { .. } | It::Parts { .. } | It::Entries { .. } => {} }
};
const _: fn() = || {
    use lib::shard::backup::CaptureRequest as It;
    let _ = It::Begin(any::<lib::identity::ShardId>(), any::<u64>());
    let _ = It::Snapshot(any::<lib::identity::ShardId>(), any::<u64>());
    let _ = It::Entries(any::<lib::identity::ShardId>(), any::<std::ops::Range<u64>>());
    let _ = It::Segment(any::<lib::identity::ShardId>(), any(), any::<Vec<std::ops::Range<u32>>>());
    let _ = It::Release { logs: any::<bool>(), shards_below: any::<u16>() };
    match any::<It>() { It::Begin { .. } | It::Snapshot { .. } | It::Entries { .. } | It::Segment { .. } | It::Release { .. } => {} }
};
const _: fn() = || { use lib::shard::backup::Cut as It; let _ = It { cluster: any::<u64>(), release: any::<String>(), time_ms: any::<u64>(), factor: any::<Option<u8>>(), queues: any::<lib::shard::QueuePolicy>(), catalog: any::<lib::shard::message_queue::Catalog>(), shards: any::<Vec<lib::shard::backup::ShardPosition>>() }; };
const _: fn() = || { use lib::shard::backup::Export as It; let _ = It { pieces: any::<Box<dyn Iterator<Item = lib::shard::backup::Piece>>>(), shared: any::<Box<dyn Iterator<Item = Vec<(u64, lib::shard::backup::Piece)>>>>() }; };
const _: fn() = || {
    use lib::shard::backup::Failure as It;
    let _ = It::Temporary(any::<String>());
    let _ = It::Final(any::<String>());
    match any::<It>() { It::Temporary { .. } | It::Final { .. } => {} }
};
const _: fn() = || { use lib::shard::backup::GROUPED_FIRST as It; let _: u64 = It; };
const _: fn() = || {
    use lib::shard::backup::InTransit as It;
    if let It { from: field, .. } = &any() { let _: &lib::identity::ShardId = field; }
    if let It { to: field, .. } = &any() { let _: &lib::identity::ShardId = field; }
};
const _: fn() = || {
    use lib::shard::backup::Obstacle as It;
    if let It::Settings = any() {}
    if let It::Sessions = any() {}
    if let It::Retained = any() {}
    if let It::Queues = any() {}
    match any::<It>() { It::Settings { .. } | It::Sessions { .. } | It::Retained { .. } | It::Queues { .. } => {} }
};
use lib::shard::backup::OutboxPositions as _;
const _: fn() = || { use lib::shard::backup::PartitionRecord as It; let _ = It { queue: any::<std::sync::Arc<str>>(), index: any::<u16>(), first: any::<u64>(), filters: any::<Vec<std::sync::Arc<str>>>(), histories: any::<Vec<(u64, u64)>>() }; };
const _: fn() = || {
    use lib::shard::backup::Piece as It;
    let _: Option<&_> = It::needs(any::<&It>());
    let _: Option<Vec<lib::shard::backup::Record>> = It::finish(any::<It>(), any::<&[bytes::Bytes]>());
};
const _: fn() = || { use lib::shard::backup::ProgressRecord as It; let _ = It { queue: any::<std::sync::Arc<str>>(), index: any::<u16>(), group: any::<std::sync::Arc<str>>(), progress: any::<lib::shard::message_queue::pages::Progress>() }; };
const _: fn() = || {
    use lib::shard::backup::QueuedRecord as It;
    let _ = It { client_id: any::<lib::identity::ClientId>(), message: any::<lib::message::Message>(), qos: any::<lib::message::QoS>(), retain: any::<bool>(), identifiers: any::<Vec<u32>>(), stored_at_ms: any::<u64>(), shared: any::<Option<std::sync::Arc<str>>>(), number: any::<Option<u64>>(), received: any::<bool>() };
    let _: (lib::message::Message, lib::shard::backup::Receiver) = It::split(any::<It>());
};
const _: fn() = || {
    use lib::shard::backup::Receiver as It;
    let _ = It { client_id: any::<lib::identity::ClientId>(), qos: any::<lib::message::QoS>(), retain: any::<bool>(), identifiers: any::<Vec<u32>>(), stored_at_ms: any::<u64>(), shared: any::<Option<std::sync::Arc<str>>>(), number: any::<Option<u64>>(), received: any::<bool>() };
    let _: lib::shard::backup::QueuedRecord = It::with(any::<It>(), any::<lib::message::Message>());
};
const _: fn() = || {
    use lib::shard::backup::Record as It;
    let _ = It::Session(any::<lib::shard::backup::SessionRecord>());
    let _ = It::Subscription { client_id: any::<lib::identity::ClientId>(), subscription: any::<lib::message::Subscription>(), awaits_retained: any::<bool>() };
    let _ = It::Queued(any::<lib::shard::backup::QueuedRecord>());
    let _ = It::Retained(any::<lib::message::Message>());
    let _ = It::Unassigned { shared: any::<std::sync::Arc<str>>(), message: any::<lib::message::Message>() };
    let _ = It::Partition(any::<lib::shard::backup::PartitionRecord>());
    let _ = It::Stored(any::<lib::shard::backup::StoredRecord>());
    if let It::Complete = any() {}
    let _ = It::Broadcast(any::<lib::shard::backup::BroadcastRecord>());
    let _ = It::Progress(any::<lib::shard::backup::ProgressRecord>());
    let _ = It::Presence(any::<lib::shard::presence::Event>());
    match any::<It>() { It::Session { .. } | It::Subscription { .. } | It::Queued { .. } | It::Retained { .. } | It::Unassigned { .. } | It::Partition { .. } | It::Stored { .. } | It::Complete { .. } | It::Broadcast { .. } | It::Progress { .. } | It::Presence { .. } => {} }
    let _: Option<lib::shard::backup::Record> = It::unassigned(any::<lib::message::Message>());
    let _: usize = It::size(any::<&It>());
};
const _: fn() = || {
    use lib::shard::backup::RestoreAnswer as It;
    let _ = It::Begun(any::<u16>(), any::<lib::shard::message_queue::Catalog>());
    let _ = It::Stored(any::<lib::shard::backup::Restored>());
    if let It::Completed = any() {}
    let _ = It::Restored(any::<Option<u64>>());
    if let It::Banned = any() {}
    match any::<It>() { It::Begun { .. } | It::Stored { .. } | It::Completed { .. } | It::Restored { .. } | It::Banned { .. } => {} }
};
const _: fn() = || { use lib::shard::backup::RestoreBatch as It; let _ = It { catalog_revision: any::<u64>(), first: any::<u64>(), records: any::<Vec<lib::shard::backup::Record>>() }; };
const _: fn() = || {
    use lib::shard::backup::RestoreRequest as It;
    let _ = It::Begin { backup: any::<u64>(), queues: any::<Option<lib::shard::QueuePolicy>>(), message_queues: any::<Vec<lib::shard::message_queue::Declaration>>() };
    let _ = It::Store(any::<lib::identity::ShardId>(), any::<lib::shard::backup::RestoreBatch>());
    let _ = It::Complete(any::<u64>());
    if let It::Restored = any() {}
    let _ = It::Bans(any::<Vec<lib::shard::ban::Ban>>());
    match any::<It>() { It::Begin { .. } | It::Store { .. } | It::Complete { .. } | It::Restored { .. } | It::Bans { .. } => {} }
};
const _: fn() = || { use lib::shard::backup::Restored as It; let _ = It { records: any::<u64>(), obstacle: any::<Option<lib::shard::backup::Obstacle>>() }; };
const _: fn() = || { use lib::shard::backup::SessionRecord as It; let _ = It { client_id: any::<lib::identity::ClientId>(), expiry_seconds: any::<u32>(), owner: any::<Option<lib::shard::Owner>>(), user: any::<Option<std::sync::Arc<str>>>(), first_number: any::<u64>() }; };
const _: fn() = || { use lib::shard::backup::ShardPosition as It; let _ = It { leader: any::<lib::identity::NodeId>(), next_index: any::<u64>(), records: any::<u64>(), outboxes: any::<lib::shard::backup::OutboxPositions>() }; };
const _: fn() = || {
    use lib::shard::backup::StoredRecord as It;
    let _ = It { queue: any::<std::sync::Arc<str>>(), index: any::<u16>(), message: any::<lib::message::Message>(), stored_at_ms: any::<u64>(), failed_in: any::<Option<(std::sync::Arc<str>, std::sync::Arc<str>)>>(), finished_by: any::<Vec<std::sync::Arc<str>>>(), begun_by: any::<Vec<(std::sync::Arc<str>, u16)>>() };
    let _: Option<u64> = It::offset(any::<&It>());
    let _: Option<lib::shard::message_queue::Origin> = It::origin(any::<&It>());
    let _: Option<&str> = It::reason(any::<&It>());
    let _: lib::shard::backup::StoredRecord = It::with_identity(any::<It>(), any::<Option<u64>>(), any::<Option<lib::shard::message_queue::Origin>>(), any::<Option<&str>>());
};
const _: fn() = || { use lib::shard::backup::in_transit as It; let _: Vec<lib::shard::backup::InTransit> = It(any::<&[lib::shard::backup::ShardPosition]>()); };
const _: fn() = || { use lib::shard::backup::is_consistent as It; let _: bool = It(any::<&[lib::shard::backup::ShardPosition]>()); };
use lib::shard::ban as _;
const _: fn() = || {
    use lib::shard::ban::Ban as It;
    let _ = It { kind: any::<lib::shard::ban::BanKind>(), value: any::<std::sync::Arc<str>>(), reason: any::<std::sync::Arc<str>>(), created_at_ms: any::<u64>(), expires_at_ms: any::<Option<u64>>() };
    let _: Result<lib::shard::ban::Ban, lib::shard::ban::BanError> = It::checked(any::<It>());
    let _: bool = It::holds(any::<&It>(), any::<u64>());
};
const _: fn() = || {
    use lib::shard::ban::BanChange as It;
    let _ = It::Add(any::<Vec<lib::shard::ban::Ban>>());
    let _ = It::Remove(any::<lib::shard::ban::BanKind>(), any::<std::sync::Arc<str>>());
    match any::<It>() { It::Add { .. } | It::Remove { .. } => {} }
};
const _: fn() = || {
    use lib::shard::ban::BanError as It;
    let _ = It::Invalid(any::<String>());
    if let It::Full = any() {}
    if let It::Unknown = any() {}
    match any::<It>() { It::Invalid { .. } | It::Full { .. } | It::Unknown { .. } => {} }
};
const _: fn() = || {
    use lib::shard::ban::BanKind as It;
    if let It::Address = any() {}
    if let It::ClientId = any() {}
    if let It::User = any() {}
    match any::<It>() { It::Address { .. } | It::ClientId { .. } | It::User { .. } => {} }
    let _: &str = It::name(any::<It>());
    let _: Option<lib::shard::ban::BanKind> = It::named(any::<&str>());
    let _: Result<std::sync::Arc<str>, lib::shard::ban::BanError> = It::canonical(any::<It>(), any::<&str>());
};
const _: fn() = || {
    use lib::shard::ban::Bans as It;
    let _: bool = It::is_empty(any::<&It>());
    let _: &lib::shard::ban::Ban = It::in_force(any::<&It>(), any::<u64>()).next().expect(any());
    let _: Option<&std::sync::Arc<lib::shard::ban::Ban>> = It::find(any::<&It>(), any::<&str>(), any::<Option<&str>>(), any::<Option<std::net::IpAddr>>(), any::<u64>());
    let _: Result<(), lib::shard::ban::BanError> = It::change(any::<&mut It>(), any::<&lib::shard::ban::BanChange>(), any::<u64>());
};
use lib::shard::ban::Network as _;
use lib::shard::bus as _;
const _: fn() = || {
    use lib::shard::bus::AwaitsTaking as It;
    let _ = It::Worker { connection: any::<lib::identity::ConnectionId>(), token: any::<u64>() };
    let _ = It::Cluster(any::<lib::shard::bus::ForwardedAs>());
    match any::<It>() { It::Worker { .. } | It::Cluster { .. } => {} }
};
const _: fn() = || { use lib::shard::bus::Fallback as It; let _ = It { shard: any::<lib::identity::ShardId>(), text: any::<std::sync::Arc<str>>() }; };
const _: fn() = || {
    use lib::shard::bus::Flow as It;
    if let It::Unacknowledged = any() {}
    if let It::Acknowledged = any() {}
    match any::<It>() { It::Unacknowledged { .. } | It::Acknowledged { .. } => {} }
    let _: [lib::shard::bus::Flow; 2] = It::BOTH;
    let _: lib::shard::bus::Flow = It::of(any::<&lib::message::Message>());
};
const _: fn() = || { use lib::shard::bus::ForwardedAs as It; let _ = It { batch: any::<u64>(), place: any::<u32>() }; };
const _: fn() = || {
    use lib::shard::bus::Interest as It;
    if let It::All = any() {}
    if let It::Qos0Only = any() {}
    match any::<It>() { It::All { .. } | It::Qos0Only { .. } => {} }
    let _: std::sync::Arc<str> = It::route(any::<It>(), any::<&std::sync::Arc<str>>());
    let _: (&str, lib::shard::bus::Interest) = It::parse(any::<&str>());
};
const _: fn() = || {
    use lib::shard::bus::LeaseEnd as It;
    if let It::Done = any() {}
    let _ = It::Begun(any::<lib::message::Message>());
    if let It::Returned = any() {}
    if let It::Unwanted = any() {}
    match any::<It>() { It::Done { .. } | It::Begun { .. } | It::Returned { .. } | It::Unwanted { .. } => {} }
};
const _: fn() = || { use lib::shard::bus::PeerMessage as It; let _ = It { message: any::<lib::message::Message>(), publisher: any::<Option<(lib::identity::ConnectionId, u64)>>() }; };
const _: fn() = || { use lib::shard::bus::Recipient as It; let _ = It { owner: any::<lib::shard::bus::RouteOwner>(), text: any::<std::sync::Arc<str>>(), fallback: any::<Option<lib::shard::bus::Fallback>>() }; };
const _: fn() = || { use lib::shard::bus::Recipients as It; fn alias() { let _: It = any::<Vec<lib::shard::bus::Recipient>>(); } };
const _: fn() = || { use lib::shard::bus::RouteChange as It; let _ = It { owner: any::<lib::shard::bus::RouteOwner>(), filter: any::<std::sync::Arc<str>>(), wanted: any::<bool>() }; };
const _: fn() = || {
    use lib::shard::bus::RouteOwner as It;
    let _ = It::Worker(any::<u16>());
    let _ = It::Node(any::<lib::identity::NodeId>());
    let _ = It::Shard(any::<lib::identity::ShardId>());
    match any::<It>() { It::Worker { .. } | It::Node { .. } | It::Shard { .. } => {} }
};
const _: fn() = || { use lib::shard::bus::SelectionRequest as It; let _ = It { subscription: any::<std::sync::Arc<str>>(), topic: any::<std::sync::Arc<str>>(), publisher: any::<std::sync::Arc<str>>(), qos: any::<lib::message::QoS>(), connected_only: any::<bool>() }; };
const _: fn() = || { use lib::shard::bus::Targets as It; fn alias() { let _: It = any(); } };
const _: fn() = || {
    use lib::shard::bus::ToCluster as It;
    let _ = It::Open(any::<lib::shard::Open>());
    let _ = It::Close(any::<lib::shard::Close>());
    let _ = It::Subscribe { connection: any::<lib::identity::ConnectionId>(), token: any::<u32>(), client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>(), subscriptions: any::<Vec<lib::message::Subscription>>() };
    let _ = It::Unsubscribe { connection: any::<lib::identity::ConnectionId>(), token: any::<u32>(), client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>(), filters: any::<Vec<std::sync::Arc<str>>>() };
    let _ = It::Publish { connection: any::<lib::identity::ConnectionId>(), token: any::<u64>(), epoch: any::<u64>(), message: any::<lib::message::Message>(), targets: any::<lib::shard::bus::Targets>(), recipients: any::<lib::shard::bus::Recipients>() };
    let _ = It::PublishOnce { connection: any::<lib::identity::ConnectionId>(), token: any::<u64>(), client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>(), packet_id: any::<u16>(), message: any::<lib::message::Message>(), targets: any::<lib::shard::bus::Targets>(), recipients: any::<lib::shard::bus::Recipients>() };
    let _ = It::HeardRefusal { connection: any::<lib::identity::ConnectionId>(), token: any::<u64>() };
    let _ = It::EndExchange { connection: any::<lib::identity::ConnectionId>(), client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>(), packet_id: any::<u16>() };
    let _ = It::Acknowledge { connection: any::<lib::identity::ConnectionId>(), client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>(), acks: any::<Vec<lib::shard::Ack>>() };
    let _ = It::Route { worker: any::<u16>(), filter: any::<std::sync::Arc<str>>(), wanted: any::<bool>() };
    let _ = It::Settle { connection: any::<lib::identity::ConnectionId>(), token: any::<u32>() };
    let _ = It::AwaitArrivals { connection: any::<lib::identity::ConnectionId>(), token: any::<u32>() };
    let _ = It::Echoed { token: any::<u64>() };
    let _ = It::RoutesApplied { worker: any::<u16>(), number: any::<u64>() };
    let _ = It::BansApplied { worker: any::<u16>(), number: any::<u64>() };
    let _ = It::Attached { client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>(), sent_to: any::<u64>() };
    let _ = It::Released { client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>() };
    let _ = It::Originated { token: any::<u64>(), permitted: any::<bool>(), receivers: any::<Option<(lib::shard::bus::Targets, lib::shard::bus::Recipients)>>() };
    let _ = It::Chosen { token: any::<u64>(), chosen: any::<Vec<Option<lib::shard::bus::Recipient>>>() };
    let _ = It::MessageLeases(any::<Vec<(_, lib::shard::bus::LeaseEnd)>>());
    let _ = It::GroupMember { shard: any::<lib::identity::ShardId>(), membership: any::<lib::shard::message_queue::Membership>(), command: any::<lib::shard::message_queue::MemberCommand>() };
    let _ = It::ReadRetained { connection: any::<lib::identity::ConnectionId>(), token: any::<u32>(), filter: any::<std::sync::Arc<str>>(), place: any::<lib::shard::RetainedPosition>() };
    let _ = It::ReadRetainedTopics { connection: any::<lib::identity::ConnectionId>(), topics: any::<Vec<(u32, std::sync::Arc<str>)>>() };
    let _ = It::Enqueue { connection: any::<lib::identity::ConnectionId>(), token: any::<u32>(), client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>(), filter: any::<std::sync::Arc<str>>(), messages: any::<Vec<lib::message::Message>>(), next: any::<Option<lib::shard::RetainedPosition>>() };
    let _ = It::Took { batch: any::<u64>(), held: any::<Vec<u32>>() };
    let _ = It::Taken(any::<Vec<lib::shard::bus::ForwardedAs>>());
    let _ = It::RequestCredit { worker: any::<u16>(), flow: any::<lib::shard::bus::Flow>(), bytes: any::<usize>() };
    let _ = It::Connections { worker: any::<u16>(), connections: any::<u32>() };
    let _ = It::CountOlder { connection: any::<lib::identity::ConnectionId>(), client_id: any::<lib::identity::ClientId>() };
    let _ = It::Reader { connection: any::<lib::identity::ConnectionId>(), number: any::<u64>(), request: any::<Box<lib::shard::message_queue::pages::ReaderRequest>>() };
    let _ = It::Presence(any::<Box<lib::shard::presence::PresenceCommand>>());
    let _ = It::FoundReceivers { token: any::<u64>(), receivers: any::<Vec<(lib::shard::bus::Targets, lib::shard::bus::Recipients)>>() };
    match any::<It>() { It::Open { .. } | It::Close { .. } | It::Subscribe { .. } | It::Unsubscribe { .. } | It::Publish { .. } | It::PublishOnce { .. } | It::HeardRefusal { .. } | It::EndExchange { .. } | It::Acknowledge { .. } | It::Route { .. } | It::Settle { .. } | It::AwaitArrivals { .. } | It::Echoed { .. } | It::RoutesApplied { .. } | It::BansApplied { .. } | It::Attached { .. } | It::Released { .. } | It::Originated { .. } | It::Chosen { .. } | It::MessageLeases { .. } | It::GroupMember { .. } | It::ReadRetained { .. } | It::ReadRetainedTopics { .. } | It::Enqueue { .. } | It::Took { .. } | It::Taken { .. } | It::RequestCredit { .. } | It::Connections { .. } | It::CountOlder { .. } | It::Reader { .. } | It::Presence { .. } | It::FoundReceivers { .. } => {} }
    let _: Option<&lib::shard::Open> = It::as_open(any::<&It>());
    let _: Option<&lib::shard::Close> = It::as_close(any::<&It>());
};
const _: fn() = || {
    use lib::shard::bus::ToWorker as It;
    let _ = It::Opened { connection: any::<lib::identity::ConnectionId>(), outcome: any::<lib::shard::Outcome>() };
    let _ = It::Subscribed { connection: any::<lib::identity::ConnectionId>(), token: any::<u32>(), outcome: any::<lib::shard::Outcome>() };
    let _ = It::Published { connection: any::<lib::identity::ConnectionId>(), token: any::<u64>(), outcome: any::<lib::shard::Outcome>() };
    let _ = It::AwaitReaders { connection: any::<lib::identity::ConnectionId>(), token: any::<u64>() };
    let _ = It::AwaitWills { connection: any::<lib::identity::ConnectionId>() };
    let _ = It::WillsArrived { connection: any::<lib::identity::ConnectionId>() };
    let _ = It::ExchangeEnded { connection: any::<lib::identity::ConnectionId>(), packet_id: any::<u16>(), outcome: any::<lib::shard::Outcome>() };
    let _ = It::Acknowledged { connection: any::<lib::identity::ConnectionId>(), epoch: any::<u64>(), received: any::<Vec<u64>>() };
    let _ = It::Settled { connection: any::<lib::identity::ConnectionId>(), token: any::<u32>() };
    let _ = It::Unsettled { connection: any::<lib::identity::ConnectionId>(), token: any::<u32>() };
    let _ = It::Arrived { connection: any::<lib::identity::ConnectionId>(), token: any::<u32>() };
    let _ = It::Echo { token: any::<u64>() };
    let _ = It::Deliver { connection: any::<lib::identity::ConnectionId>(), epoch: any::<u64>(), deliveries: any::<Vec<lib::shard::Delivery>>() };
    let _ = It::Attach { connection: any::<lib::identity::ConnectionId>(), client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>() };
    let _ = It::Retained { connection: any::<lib::identity::ConnectionId>(), token: any::<u32>(), messages: any::<Vec<lib::message::Message>>(), next: any::<Option<lib::shard::RetainedPosition>>() };
    let _ = It::Enqueued { connection: any::<lib::identity::ConnectionId>(), token: any::<u32>(), outcome: any::<lib::shard::Outcome>() };
    let _ = It::Forward(any::<Vec<lib::message::Message>>());
    let _ = It::ForwardBatch { batch: any::<u64>(), messages: any::<Vec<(u32, lib::message::Message)>>() };
    let _ = It::Credit { flow: any::<lib::shard::bus::Flow>(), bytes: any::<usize>() };
    let _ = It::FromPeer { peer: any::<u16>(), messages: any::<Vec<lib::shard::bus::PeerMessage>>() };
    let _ = It::PeerTook { peer: any::<u16>(), batches: any::<u32>(), taken: any::<Vec<(lib::identity::ConnectionId, u64)>>() };
    let _ = It::LeaseOut { lease: any(), message: any::<lib::message::Message>() };
    let _ = It::Originate { token: any::<u64>(), message: any::<lib::message::Message>(), author: any::<lib::identity::Principal>() };
    let _ = It::Choose { token: any::<u64>(), wanted: any::<Vec<lib::shard::bus::SelectionRequest>>() };
    let _ = It::Routes { number: any::<u64>(), changes: any::<Vec<lib::shard::bus::RouteChange>>() };
    let _ = It::Evict { connection: any::<lib::identity::ConnectionId>(), client_id: any::<lib::identity::ClientId>(), epoch: any::<u64>(), why: any::<lib::shard::Evicted>() };
    let _ = It::Bans { number: any::<u64>(), bans: any::<lib::shard::ban::Bans>() };
    let _ = It::Serving(any::<bool>());
    if let It::Fenced = any() {}
    let _ = It::Drain { rate: any::<u32>() };
    let _ = It::CountedOlder { connection: any::<lib::identity::ConnectionId>(), count: any::<Option<u32>>() };
    let _ = It::Revoked(any::<Vec<(lib::identity::ConnectionId, lib::shard::Evicted)>>());
    let _ = It::CutOffAfter { ms: any::<u64>() };
    let _ = It::Reader { connection: any::<lib::identity::ConnectionId>(), number: any::<u64>(), answer: any::<Box<lib::shard::message_queue::pages::ReaderAnswer>>() };
    let _ = It::ClusterVersion(any::<lib::cluster_version::ClusterVersion>());
    let _ = It::FindReceivers { token: any::<u64>(), messages: any::<Vec<lib::message::Message>>() };
    match any::<It>() { It::Opened { .. } | It::Subscribed { .. } | It::Published { .. } | It::AwaitReaders { .. } | It::AwaitWills { .. } | It::WillsArrived { .. } | It::ExchangeEnded { .. } | It::Acknowledged { .. } | It::Settled { .. } | It::Unsettled { .. } | It::Arrived { .. } | It::Echo { .. } | It::Deliver { .. } | It::Attach { .. } | It::Retained { .. } | It::Enqueued { .. } | It::Forward { .. } | It::ForwardBatch { .. } | It::Credit { .. } | It::FromPeer { .. } | It::PeerTook { .. } | It::LeaseOut { .. } | It::Originate { .. } | It::Choose { .. } | It::Routes { .. } | It::Evict { .. } | It::Bans { .. } | It::Serving { .. } | It::Fenced { .. } | It::Drain { .. } | It::CountedOlder { .. } | It::Revoked { .. } | It::CutOffAfter { .. } | It::Reader { .. } | It::ClusterVersion { .. } | It::FindReceivers { .. } => {} }
};
use lib::shard::limits as _;
use lib::shard::limits::ABSENT_HEAD_ITEMS_MAX as _;
use lib::shard::limits::ACK_TIMEOUT_SECONDS_MAX as _;
use lib::shard::limits::ADMIN_GROUP_MEMBERS_MAX as _;
use lib::shard::limits::ANSWER_WITHIN as _;
use lib::shard::limits::APPLY_WORK_MAX as _;
use lib::shard::limits::BANS_BYTES_MAX as _;
use lib::shard::limits::BANS_MAX as _;
use lib::shard::limits::BAN_REASON_CHARS_MAX as _;
use lib::shard::limits::BAN_VALUE_CHARS_MAX as _;
use lib::shard::limits::CLIENT_ID_BYTES_MAX as _;
use lib::shard::limits::EXCHANGES_KEPT_BYTES as _;
use lib::shard::limits::FILTER_BYTES_MAX as _;
use lib::shard::limits::GROUP_CREDIT_FIRST as _;
use lib::shard::limits::GROUP_DELIVERIES_MAX as _;
use lib::shard::limits::GROUP_NAME_BYTES_MAX as _;
use lib::shard::limits::GROUP_PREFETCH_MAX as _;
use lib::shard::limits::GROUP_WAITING_MAX as _;
use lib::shard::limits::GROUP_WINDOW_BYTES_MAX as _;
use lib::shard::limits::HEADS_BYTES_PLENTY as _;
use lib::shard::limits::HEAD_BYTES_MAX as _;
use lib::shard::limits::MEMBER_LEASES_BYTES_MAX as _;
use lib::shard::limits::MEMBER_LEASES_ITEMS_MAX as _;
use lib::shard::limits::MEMBER_REDISTRIBUTED_BYTES_MAX as _;
use lib::shard::limits::MEMBER_REDISTRIBUTED_ITEMS_MAX as _;
use lib::shard::limits::MESSAGE_QUEUES_MAX as _;
use lib::shard::limits::QUEUES_BYTES_MAX as _;
use lib::shard::limits::QUEUES_MESSAGES_MAX as _;
use lib::shard::limits::QUEUE_CLASSES_MAX as _;
use lib::shard::limits::QUEUE_CLASS_NAME_LENGTH_MAX as _;
use lib::shard::limits::QUEUE_CLASS_PATTERN_LENGTH_MAX as _;
use lib::shard::limits::QUEUE_ENTRY_BYTES as _;
use lib::shard::limits::QUEUE_FILTERS_MAX as _;
use lib::shard::limits::QUEUE_FILTER_BYTES_MAX as _;
use lib::shard::limits::QUEUE_GROUPS_MAX as _;
use lib::shard::limits::QUEUE_NAME_BYTES_MAX as _;
use lib::shard::limits::QUEUE_OWNER_BYTES_MAX as _;
use lib::shard::limits::QUEUE_PARTITIONS_MAX as _;
use lib::shard::limits::QUEUE_SHARE_BYTES_MIN as _;
use lib::shard::limits::QUEUE_SWEEP_MS as _;
use lib::shard::limits::RELIEF_BYTES_MAX as _;
use lib::shard::limits::RELIEF_PAUSE_MS as _;
use lib::shard::limits::RESTORED_BANS_MAX as _;
use lib::shard::limits::RETAINED_PAGE_BYTES_MAX as _;
use lib::shard::limits::RETAINED_PAGE_ITEMS_MAX as _;
use lib::shard::limits::RETAINED_PAGE_STEPS_MAX as _;
use lib::shard::limits::RETAINED_SEEN_MAX as _;
use lib::shard::limits::ROUTE_CHANGES_MAX as _;
use lib::shard::limits::RUN_BYTES_MAX as _;
use lib::shard::limits::RUN_BYTES_MIN as _;
use lib::shard::limits::SEGMENT_BYTES as _;
use lib::shard::limits::SEGMENT_ITEMS_MAX as _;
use lib::shard::limits::SESSIONS_SHARE_BYTES_MIN as _;
use lib::shard::limits::SESSION_ACKS_AHEAD_MAX as _;
use lib::shard::limits::SESSION_BYTES as _;
use lib::shard::limits::SESSION_EXCHANGES_MAX as _;
use lib::shard::limits::SESSION_QUEUE_BYTES_MAX as _;
use lib::shard::limits::SESSION_QUEUE_ITEMS_MAX as _;
use lib::shard::limits::SESSION_SPAN_MAX as _;
use lib::shard::limits::SESSION_SUBSCRIPTIONS_MAX as _;
use lib::shard::limits::SHARD_EVICTIONS_MAX as _;
use lib::shard::limits::SHARD_LEASES_BYTES_MAX as _;
use lib::shard::limits::SHARD_OUTBOX_BYTES_MAX as _;
use lib::shard::limits::SHARD_PUBLISHERS_BYTES_MAX as _;
use lib::shard::limits::SHARD_PUBLISHERS_MAX as _;
use lib::shard::limits::SHARD_QUEUE_BYTES_MAX as _;
use lib::shard::limits::SHARD_QUEUE_BYTES_RANGE as _;
use lib::shard::limits::SHARD_RESIDENT_BYTES_MAX as _;
use lib::shard::limits::SHARD_RETAINED_BYTES_MAX as _;
use lib::shard::limits::SHARD_RETAINED_BYTES_RANGE as _;
use lib::shard::limits::SHARD_RETAINED_ITEMS_MAX as _;
use lib::shard::limits::SHARD_RETAINED_ITEMS_RANGE as _;
use lib::shard::limits::SHARD_SESSIONS_BYTES_MAX as _;
use lib::shard::limits::SHARD_SESSIONS_BYTES_RANGE as _;
use lib::shard::limits::SHARD_SESSIONS_MAX as _;
use lib::shard::limits::SHARD_SESSIONS_RANGE as _;
use lib::shard::limits::SHARD_WILLS_BYTES_MAX as _;
use lib::shard::limits::SHARING_SESSIONS_PER_LOOK_MAX as _;
use lib::shard::limits::STREAM_REFUSALS_MAX as _;
use lib::shard::limits::SUBSCRIPTION_BYTES as _;
use lib::shard::limits::SWEPT_ITEMS_PER_MS as _;
use lib::shard::limits::TICK_DUE_MAX as _;
use lib::shard::limits::UNFINISHED_PAGE_ITEMS as _;
use lib::shard::limits::UNLIMITED as _;
use lib::shard::limits::WILL_MEMBERS_MIN as _;
use lib::shard::limits::WILL_WAIT_MS as _;
use lib::shard::message_queue as _;
const _: fn() = || {
    use lib::shard::message_queue::Catalog as It;
    let _ = It { revision: any::<u64>(), queues: any::<std::collections::BTreeMap<std::sync::Arc<str>, std::sync::Arc<lib::shard::message_queue::DeclaredQueue>>>() };
    let _: Option<&std::sync::Arc<lib::shard::message_queue::DeclaredQueue>> = It::by_id(any::<&It>(), any::<lib::shard::message_queue::QueueId>());
    let _: Vec<std::sync::Arc<str>> = It::delivered_filters(any::<&It>(), any::<&lib::shard::message_queue::Declaration>());
    let _: Result<bool, lib::shard::message_queue::CatalogError> = It::declare(any::<&mut It>(), any::<lib::shard::message_queue::Declaration>(), any::<u64>(), any::<u32>());
    let _: Result<bool, lib::shard::message_queue::CatalogError> = It::delete(any::<&mut It>(), any::<lib::shard::message_queue::QueueId>(), any::<u32>());
};
const _: fn() = || {
    use lib::shard::message_queue::CatalogError as It;
    let _ = It::Invalid(any::<lib::shard::PolicyError>());
    let _ = It::Conflict(any::<lib::shard::PolicyError>());
    match any::<It>() { It::Invalid { .. } | It::Conflict { .. } => {} }
};
const _: fn() = || {
    use lib::shard::message_queue::Change as It;
    let _ = It::Purge(any::<Option<std::sync::Arc<str>>>());
    let _ = It::Seek(any::<std::sync::Arc<str>>(), any::<lib::shard::message_queue::Start>());
    let _ = It::Redrive(any::<u64>());
    match any::<It>() { It::Purge { .. } | It::Seek { .. } | It::Redrive { .. } => {} }
};
const _: fn() = || {
    use lib::shard::message_queue::Declaration as It;
    let _ = It { name: any::<std::sync::Arc<str>>(), owner: any::<Option<std::sync::Arc<str>>>(), filters: any::<Vec<std::sync::Arc<str>>>(), dead_letters: any::<bool>(), partitions: any::<u16>(), store_qos0: any::<bool>(), messages_max: any::<Option<u64>>(), bytes_max: any::<Option<u64>>(), overflow: any::<lib::shard::Overflow>(), keep_seconds: any::<Option<u64>>(), keep_bytes: any::<Option<u64>>(), groups: any::<Vec<lib::shard::message_queue::GroupDeclaration>>() };
    let _: lib::shard::message_queue::Declaration = It::named(any::<&str>());
    let _: Option<&lib::shard::message_queue::GroupDeclaration> = It::group(any::<&It>(), any::<&str>());
    let _: Result<(), lib::shard::PolicyError> = It::check(any::<&It>());
    let _: Result<lib::shard::message_queue::Declaration, lib::shard::PolicyError> = It::for_version(any::<It>(), any::<lib::cluster_version::ClusterVersion>());
};
const _: fn() = || {
    use lib::shard::message_queue::DeclaredQueue as It;
    let _ = It { id: any::<lib::shard::message_queue::QueueId>(), history: any::<u64>(), revision: any::<u64>(), declaration: any::<lib::shard::message_queue::Declaration>() };
    let _: (lib::shard::message_queue::PartitionId, lib::identity::ShardId) = It::partitions(any::<&It>(), any::<u16>()).next().expect(any());
    let _: lib::identity::ShardId = It::shard(any::<&It>(), any::<u16>(), any::<u16>());
};
const _: fn() = || {
    use lib::shard::message_queue::GroupDeclaration as It;
    let _ = It { name: any::<std::sync::Arc<str>>(), order: any::<lib::shard::message_queue::Order>(), ack_timeout_seconds: any::<u32>(), prefetch: any::<u16>(), deliveries_max: any::<u16>(), dead_letter_queue: any::<Option<std::sync::Arc<str>>>(), metadata: any::<bool>(), adaptive_prefetch: any::<bool>() };
    let _: lib::shard::message_queue::GroupDeclaration = It::named(any::<&str>());
};
const _: fn() = || { use lib::shard::message_queue::GroupStatus as It; let _ = It { name: any::<std::sync::Arc<str>>(), waiting: any::<u64>(), in_flight: any::<u64>(), oldest_at_ms: any::<Option<u64>>(), members: any::<u64>(), acknowledged: any::<u64>(), failed: any::<u64>(), dead_lettered: any::<u64>(), discarded: any::<u64>() }; };
const _: fn() = || {
    use lib::shard::message_queue::LeaseAddress as It;
    let _ = It { membership: any::<lib::shard::message_queue::Membership>(), ack_timeout_seconds: any::<u32>() };
    let _: Option<lib::shard::message_queue::LeaseAddress> = It::parse(any::<&str>());
    let _: std::sync::Arc<str> = It::text(any::<&It>());
    let _: std::sync::Arc<str> = It::text_of(any::<&It>(), any::<lib::shard::message_queue::LeaseKind>());
};
const _: fn() = || {
    use lib::shard::message_queue::LeaseKind as It;
    if let It::Fixed = any() {}
    if let It::Paced = any() {}
    if let It::PacedRetry = any() {}
    match any::<It>() { It::Fixed { .. } | It::Paced { .. } | It::PacedRetry { .. } => {} }
    let _: lib::shard::message_queue::LeaseKind = It::parse(any::<&str>());
};
const _: fn() = || {
    use lib::shard::message_queue::MemberCommand as It;
    let _ = It::Join { subscription: any::<std::sync::Arc<str>>(), receive_maximum: any::<u16>() };
    let _ = It::Settle(any::<Vec<(u64, lib::shard::message_queue::Verdict)>>());
    if let It::Leave = any() {}
    let _ = It::Credit(any::<u16>());
    let _ = It::Suspend { successor: any::<u64>(), sent: any::<Vec<u64>>() };
    match any::<It>() { It::Join { .. } | It::Settle { .. } | It::Leave { .. } | It::Credit { .. } | It::Suspend { .. } => {} }
};
const _: fn() = || { use lib::shard::message_queue::Membership as It; let _ = It { worker: any::<u16>(), number: any::<u64>() }; };
const _: fn() = || {
    use lib::shard::message_queue::MessageId as It;
    let _ = It { history: any::<u64>(), partition: any::<u16>(), offset: any::<u64>() };
    let _: Option<lib::shard::message_queue::MessageId> = It::parse(any::<&str>());
};
const _: fn() = || { use lib::shard::message_queue::MessagePage as It; let _ = It { messages: any::<Vec<lib::shard::message_queue::QueuedMessage>>(), first: any::<u64>(), next: any::<u64>(), end: any::<u64>() }; };
const _: fn() = || {
    use lib::shard::message_queue::Order as It;
    if let It::Topic = any() {}
    if let It::None = any() {}
    match any::<It>() { It::Topic { .. } | It::None { .. } => {} }
};
const _: fn() = || {
    use lib::shard::message_queue::Origin as It;
    let _ = It { id: any::<lib::shard::message_queue::MessageId>(), stored_at_ms: any::<u64>() };
    let _: Option<lib::shard::message_queue::Origin> = It::parse(any::<&str>());
};
const _: fn() = || {
    use lib::shard::message_queue::PageRead as It;
    let _: Option<&_> = It::needs(any::<&It>());
    let _: Option<lib::shard::message_queue::MessagePage> = It::finish(any::<It>(), any::<&[bytes::Bytes]>());
};
const _: fn() = || {
    use lib::shard::message_queue::PartitionAddress as It;
    let _ = It { partition: any::<lib::shard::message_queue::PartitionId>(), group: any::<Option<(&str, &str)>>() };
    let _: Option<lib::shard::message_queue::PartitionAddress> = It::parse(any::<&str>());
    let _: std::sync::Arc<str> = It::text(any::<&It>());
};
const _: fn() = || {
    use lib::shard::message_queue::PartitionId as It;
    let _ = It { queue: any::<lib::shard::message_queue::QueueId>(), index: any::<u16>() };
    let _: u16 = It::index_of(any::<&str>(), any::<u16>());
};
const _: fn() = || {
    use lib::shard::message_queue::PartitionStatus as It;
    let _ = It { partition: any::<lib::shard::message_queue::PartitionId>(), queue: any::<std::sync::Arc<str>>(), revision: any::<u64>(), is_routed: any::<bool>(), first: any::<u64>(), end: any::<u64>(), bytes: any::<u64>(), backlog: any::<u64>(), oldest_at_ms: any::<Option<u64>>(), room_bytes: any::<u64>(), seconds_until_full: any::<Option<u64>>(), refused: any::<u64>(), dropped: any::<u64>(), groups: any::<Vec<lib::shard::message_queue::GroupStatus>>(), gaps: any::<u64>(), expired: any::<u64>() };
    let _: u64 = It::messages(any::<&It>());
};
const _: fn() = || {
    use lib::shard::message_queue::Query as It;
    if let It::Status = any() {}
    let _ = It::Read { from: any::<lib::shard::message_queue::Start>(), group: any::<Option<std::sync::Arc<str>>>(), count: any::<u32>() };
    match any::<It>() { It::Status { .. } | It::Read { .. } => {} }
};
const _: fn() = || {
    use lib::shard::message_queue::QueryAnswer as It;
    if let It::NotFound = any() {}
    let _ = It::Status(any::<lib::shard::message_queue::PartitionStatus>());
    let _ = It::Page(any::<lib::shard::message_queue::MessagePage>());
    match any::<It>() { It::NotFound { .. } | It::Status { .. } | It::Page { .. } => {} }
};
const _: fn() = || {
    use lib::shard::message_queue::QueueCommand as It;
    let _ = It::Declare { catalog: any::<lib::shard::message_queue::Catalog>(), shard: any::<lib::identity::ShardId>(), shards: any::<u16>() };
    let _ = It::Member(any::<lib::shard::message_queue::Membership>(), any::<lib::shard::message_queue::MemberCommand>());
    let _ = It::Change(any::<lib::shard::message_queue::PartitionId>(), any::<lib::shard::message_queue::Change>());
    let _ = It::CountOlder(any::<lib::identity::ClientId>());
    let _ = It::Reader(any::<Box<(lib::shard::message_queue::pages::Reader, lib::shard::message_queue::pages::ReaderCommand)>>());
    match any::<It>() { It::Declare { .. } | It::Member { .. } | It::Change { .. } | It::CountOlder { .. } | It::Reader { .. } => {} }
};
const _: fn() = || { use lib::shard::message_queue::QueueId as It; let _ = It(any::<u64>()); };
const _: fn() = || {
    use lib::shard::message_queue::QueueRoute as It;
    let _ = It { partition: any::<lib::shard::message_queue::PartitionId>(), partitions: any::<u16>(), store_qos0: any::<bool>(), groups: any::<Vec<&str>>(), filter: any::<Option<&str>>() };
    let _: Option<lib::shard::message_queue::QueueRoute> = It::parse(any::<&str>());
    let _: String = It::paged_mark(any::<&str>());
    let _: bool = It::concerns(any::<&It>(), any::<&str>());
    let _: std::sync::Arc<str> = It::text(any::<&It>());
};
const _: fn() = || {
    use lib::shard::message_queue::QueuedMessage as It;
    let _ = It { id: any::<lib::shard::message_queue::MessageId>(), stored_at_ms: any::<u64>(), message: any::<lib::message::Message>(), failed_in: any::<Option<(std::sync::Arc<str>, std::sync::Arc<str>)>>() };
    let _: lib::shard::message_queue::Origin = It::origin(any::<&It>());
    let _: Option<&str> = It::reason(any::<&It>());
};
const _: fn() = || {
    use lib::shard::message_queue::Start as It;
    let _ = It::Offset(any::<u64>());
    let _ = It::Time(any::<u64>());
    match any::<It>() { It::Offset { .. } | It::Time { .. } => {} }
};
const _: fn() = || {
    use lib::shard::message_queue::Verdict as It;
    if let It::Done = any() {}
    if let It::Failed = any() {}
    if let It::Rejected = any() {}
    if let It::Denied = any() {}
    match any::<It>() { It::Done { .. } | It::Failed { .. } | It::Rejected { .. } | It::Denied { .. } => {} }
};
use lib::shard::message_queue::pages as _;
const _: fn() = || {
    use lib::shard::message_queue::pages::NextPage as It;
    if let It::NotYet = any() {}
    if let It::Ready = any() {}
    let _ = It::Never(any::<lib::shard::message_queue::pages::PageAnswer>());
    match any::<It>() { It::NotYet { .. } | It::Ready { .. } | It::Never { .. } => {} }
};
const _: fn() = || {
    use lib::shard::message_queue::pages::Opened as It;
    let _ = It::At(any::<u64>());
    if let It::HasMembers = any() {}
    let _ = It::Gap { from: any::<u64>(), kept_from: any::<u64>() };
    let _ = It::LostSurplus { history: any::<u64>(), from: any::<u64>(), next: any::<u64>() };
    match any::<It>() { It::At { .. } | It::HasMembers { .. } | It::Gap { .. } | It::LostSurplus { .. } => {} }
};
const _: fn() = || {
    use lib::shard::message_queue::pages::PageAnswer as It;
    let _ = It::Page(any::<lib::shard::message_queue::pages::Span>(), any::<bytes::Bytes>());
    let _ = It::TooLarge(any::<u64>());
    if let It::Superseded = any() {}
    if let It::Reset = any() {}
    match any::<It>() { It::Page { .. } | It::TooLarge { .. } | It::Superseded { .. } | It::Reset { .. } => {} }
};
const _: fn() = || { use lib::shard::message_queue::pages::PageQuery as It; let _ = It { reader: any::<lib::shard::message_queue::pages::Reader>(), from: any::<u64>(), bytes_max: any::<u32>(), peeks: any::<bool>() }; };
const _: fn() = || { use lib::shard::message_queue::pages::Progress as It; let _ = It { is_paged: any::<bool>(), began: any::<u64>(), committed: any::<u64>(), kept_from: any::<u64>(), sought_at_ms: any::<u64>(), surplus: any::<Option<lib::shard::message_queue::pages::Surplus>>() }; };
const _: fn() = || { use lib::shard::message_queue::pages::Reader as It; let _ = It { partition: any::<lib::shard::message_queue::PartitionId>(), group: any::<std::sync::Arc<str>>(), membership: any::<lib::shard::message_queue::Membership>() }; };
const _: fn() = || {
    use lib::shard::message_queue::pages::ReaderAnswer as It;
    let _ = It::Catalog(any::<Option<(lib::shard::message_queue::Catalog, u16)>>());
    let _ = It::Outcome(any::<lib::shard::Outcome>());
    let _ = It::Page(any::<lib::shard::message_queue::pages::PageAnswer>());
    match any::<It>() { It::Catalog { .. } | It::Outcome { .. } | It::Page { .. } => {} }
};
const _: fn() = || {
    use lib::shard::message_queue::pages::ReaderCommand as It;
    let _ = It::Open(any::<Option<_>>());
    let _ = It::Commit(any::<lib::shard::message_queue::pages::Span>(), any::<Vec<_>>());
    match any::<It>() { It::Open { .. } | It::Commit { .. } => {} }
};
const _: fn() = || {
    use lib::shard::message_queue::pages::ReaderRequest as It;
    if let It::Catalog = any() {}
    let _ = It::Command(any::<lib::identity::ShardId>(), any::<lib::shard::message_queue::pages::Reader>(), any::<lib::shard::message_queue::pages::ReaderCommand>());
    let _ = It::Page(any::<lib::identity::ShardId>(), any::<lib::shard::message_queue::pages::PageQuery>());
    match any::<It>() { It::Catalog { .. } | It::Command { .. } | It::Page { .. } => {} }
};
const _: fn() = || {
    use lib::shard::message_queue::pages::Span as It;
    let _ = It { from: any::<u64>(), next: any::<u64>(), history: any::<u64>(), entries: any::<u64>(), expired: any::<u64>() };
    let _: lib::shard::message_queue::pages::Span = It::and(any::<It>(), any::<lib::shard::message_queue::pages::Span>());
};
const _: fn() = || { use lib::shard::message_queue::pages::Surplus as It; let _ = It { history: any::<u64>(), next: any::<u64>(), before: any::<u64>() }; };
const _: fn() = || {
    use lib::shard::message_queue::pages::UnreadPage as It;
    let _: Option<&_> = It::needs(any::<&It>());
    let _: Option<lib::shard::message_queue::pages::PageAnswer> = It::finish(any::<It>(), any::<&[bytes::Bytes]>());
};
use lib::shard::policy_record as _;
const _: fn() = || { use lib::shard::policy_record::deserialize as It; { fn call<'de, D>(p0: D) where D: serde::de::Deserializer<'de> { let _: Result<lib::shard::QueuePolicy, <D as serde::de::Deserializer>::Error> = It::<D>(p0); } } };
const _: fn() = || { use lib::shard::policy_record::serialize as It; { fn call<S>(p0: &lib::shard::QueuePolicy, p1: S) where S: serde::ser::Serializer { let _: Result<<S as serde::ser::Serializer>::Ok, <S as serde::ser::Serializer>::Error> = It::<S>(p0, p1); } } };
use lib::shard::presence as _;
const _: fn() = || { use lib::shard::presence::Event as It; let _ = It { client_id: any::<lib::identity::ClientId>(), at_ms: any::<u64>(), connected_at_ms: any::<u64>(), peer: any::<lib::shard::presence::Peer>(), reason: any::<lib::shard::presence::Reason>() }; };
const _: fn() = || {
    use lib::shard::presence::Listing as It;
    let _ = It { states: any::<std::collections::BTreeMap<std::sync::Arc<str>, lib::shard::presence::Payload>>(), online: any::<u64>(), offline: any::<u64>() };
    let _: () = It::merge(any::<&mut It>(), any::<lib::shard::presence::Listing>(), any::<usize>());
};
const _: fn() = || {
    use lib::shard::presence::Payload as It;
    let _ = It { state: any::<lib::shard::presence::State>(), client_id: any::<lib::identity::ClientId>(), time: any::<String>(), user: any::<Option<std::sync::Arc<str>>>(), address: any::<Option<std::sync::Arc<str>>>(), reason: any::<String>(), detail: any::<Option<std::sync::Arc<str>>>(), connected_at: any::<String>(), sequence: any::<u64>() };
    let _: Option<u64> = It::time_ms(any::<&It>());
};
const _: fn() = || { use lib::shard::presence::Peer as It; let _ = It { user: any::<Option<std::sync::Arc<str>>>(), address: any::<Option<std::sync::Arc<str>>>(), offline_delay_seconds: any::<u32>(), offline_expiry_seconds: any::<u32>() }; };
const _: fn() = || {
    use lib::shard::presence::PresenceCommand as It;
    let _ = It::Open(any::<lib::shard::Open>(), any::<lib::shard::presence::Peer>());
    let _ = It::Close(any::<lib::shard::Close>(), any::<lib::shard::presence::Reason>());
    let _ = It::Track(any::<lib::identity::ClientId>(), any::<lib::identity::ConnectionId>(), any::<lib::shard::presence::Peer>());
    let _ = It::Publish(any::<Vec<lib::shard::presence::Routed>>());
    if let It::Export = any() {}
    match any::<It>() { It::Open { .. } | It::Close { .. } | It::Track { .. } | It::Publish { .. } | It::Export { .. } => {} }
};
const _: fn() = || {
    use lib::shard::presence::Reason as It;
    if let It::Connected = any() {}
    if let It::ClientDisconnect = any() {}
    if let It::ConnectionLost = any() {}
    if let It::KeepAliveTimeout = any() {}
    if let It::TakenOver = any() {}
    let _ = It::ServerDisconnect(any::<std::sync::Arc<str>>());
    if let It::SessionDeleted = any() {}
    if let It::NodeLost = any() {}
    if let It::Restored = any() {}
    match any::<It>() { It::Connected { .. } | It::ClientDisconnect { .. } | It::ConnectionLost { .. } | It::KeepAliveTimeout { .. } | It::TakenOver { .. } | It::ServerDisconnect { .. } | It::SessionDeleted { .. } | It::NodeLost { .. } | It::Restored { .. } => {} }
};
const _: fn() = || { use lib::shard::presence::Routed as It; let _ = It { sequence: any::<u64>(), message: any::<lib::message::Message>(), fanout: any::<lib::shard::Fanout>() }; };
const _: fn() = || {
    use lib::shard::presence::State as It;
    if let It::Online = any() {}
    if let It::Offline = any() {}
    match any::<It>() { It::Online { .. } | It::Offline { .. } => {} }
};
const _: fn() = || { use lib::shard::presence::Wanted as It; let _ = It { state: any::<Option<lib::shard::presence::State>>(), search: any::<String>(), after: any::<Option<std::sync::Arc<str>>>(), limit: any::<usize>() }; };
use lib::shard::space as _;
const _: fn() = || {
    use lib::shard::space::Histogram as It;
    let _: () = It::add(any::<&mut It>(), any::<u64>());
    { fn call(p0: &lib::shard::space::Histogram, p1: impl Fn(u64) -> u64) { let _: u64 = <lib::shard::space::Histogram>::sum(p0, p1); } }
    let _: u64 = It::largest(any::<&It>());
};
const _: fn() = || {
    use lib::shard::space::LargeQueue as It;
    let _ = It { name: any::<lib::shard::space::QueueName>(), bytes: any::<u64>(), overflow: any::<lib::shard::Overflow>() };
    let _: () = It::rank_among(any::<It>(), any::<&mut Vec<lib::shard::space::LargeQueue>>());
};
const _: fn() = || { use lib::shard::space::Limits as It; let _ = It { store_bytes: any::<u64>(), is_filling: any::<bool>(), share_bytes: any::<Option<u64>>(), protected_bytes_max: any::<u64>(), droppable_bytes_max: any::<Option<u64>>(), full_queues: any::<std::collections::BTreeMap<lib::shard::message_queue::QueueId, lib::shard::Overflow>>() }; };
const _: fn() = || { use lib::shard::space::Outlook as It; let _ = It { percent: any::<u64>(), used_bytes: any::<u64>(), limit_bytes: any::<u64>(), left_bytes: any::<u64>(), largest: any::<Vec<lib::shard::space::LargeQueue>>() }; };
const _: fn() = || { use lib::shard::space::PartitionUsage as It; let _ = It { id: any::<lib::shard::message_queue::PartitionId>(), name: any::<std::sync::Arc<str>>(), overflow: any::<lib::shard::Overflow>(), unread_bytes: any::<u64>(), history_bytes: any::<u64>(), live_bytes: any::<u64>() }; };
const _: fn() = || {
    use lib::shard::space::QueueName as It;
    let _ = It::Session(any::<lib::identity::ClientId>());
    let _ = It::MessageQueue(any::<std::sync::Arc<str>>());
    match any::<It>() { It::Session { .. } | It::MessageQueue { .. } => {} }
};
const _: fn() = || { use lib::shard::space::SessionSizes as It; let _ = It { droppable: any::<lib::shard::space::Histogram>(), protected: any::<lib::shard::space::Histogram>(), largest: any::<Vec<lib::shard::space::LargeQueue>>() }; };
const _: fn() = || {
    use lib::shard::space::SpaceCommand as It;
    let _ = It::SetLimits(any::<Box<lib::shard::space::Limits>>());
    if let It::Compact = any() {}
    let _ = It::DropHistory { partition: any::<lib::shard::message_queue::PartitionId>(), bytes: any::<u64>() };
    let _ = It::ShrinkPartition { partition: any::<lib::shard::message_queue::PartitionId>(), bytes: any::<u64>() };
    let _ = It::ShrinkSessions { level_bytes: any::<u64>(), live_bytes: any::<u64>() };
    let _ = It::Quota(any::<lib::shard::space::quota::QuotaCommand>());
    match any::<It>() { It::SetLimits { .. } | It::Compact { .. } | It::DropHistory { .. } | It::ShrinkPartition { .. } | It::ShrinkSessions { .. } | It::Quota { .. } => {} }
};
const _: fn() = || { use lib::shard::space::Usage as It; let _ = It { live_bytes: any::<u64>(), session_live_bytes: any::<u64>(), session_bytes: any::<u64>(), garbage_bytes: any::<u64>(), publishes: any::<u64>(), partitions: any::<Vec<lib::shard::space::PartitionUsage>>(), has_expired: any::<bool>(), is_restoring: any::<bool>(), is_exempt: any::<bool>() }; };
use lib::shard::space::quota as _;
const _: fn() = || { use lib::shard::space::quota::Quota as It; let _ = It { name: any::<String>(), bytes_max: any::<u64>(), client_id_prefixes: any::<Vec<String>>(), queue_prefixes: any::<Vec<String>>(), topic_prefixes: any::<Vec<String>>() }; };
const _: fn() = || {
    use lib::shard::space::quota::QuotaCommand as It;
    let _ = It::Set(any::<lib::shard::space::quota::Quotas>());
    let _ = It::Order(any::<std::sync::Arc<str>>(), any::<lib::shard::space::quota::QuotaOrder>());
    match any::<It>() { It::Set { .. } | It::Order { .. } => {} }
};
const _: fn() = || { use lib::shard::space::quota::QuotaLimits as It; let _ = It { queues: any::<lib::shard::space::Limits>(), droppable_ceiling_bytes: any::<u64>(), protected_ceiling_bytes: any::<u64>(), retained_bytes_max: any::<u64>() }; };
const _: fn() = || {
    use lib::shard::space::quota::QuotaOrder as It;
    let _ = It::SetLimits(any::<Box<lib::shard::space::quota::QuotaLimits>>());
    let _ = It::ShrinkPartition { partition: any::<lib::shard::message_queue::PartitionId>(), bytes: any::<u64>() };
    let _ = It::ShrinkSessions { level_bytes: any::<u64>(), live_bytes: any::<u64>() };
    match any::<It>() { It::SetLimits { .. } | It::ShrinkPartition { .. } | It::ShrinkSessions { .. } => {} }
};
const _: fn() = || { use lib::shard::space::quota::QuotaOutlook as It; let _ = It { name: any::<std::sync::Arc<str>>(), bytes_max: any::<u64>(), used_bytes: any::<u64>(), percent: any::<u64>(), dropped_messages: any::<u64>(), refused_messages: any::<u64>(), is_losing: any::<bool>() }; };
const _: fn() = || { use lib::shard::space::quota::QuotaUsage as It; let _ = It { name: any::<std::sync::Arc<str>>(), bytes_max: any::<u64>(), usage: any::<lib::shard::space::Usage>(), sessions: any::<lib::shard::space::SessionSizes>(), retained_bytes: any::<u64>(), dropped_messages: any::<u64>(), refused_messages: any::<u64>() }; };
const _: fn() = || {
    use lib::shard::space::quota::Quotas as It;
    let _: Result<lib::shard::space::quota::Quotas, lib::shard::PolicyError> = It::new(any::<Vec<lib::shard::space::quota::Quota>>());
    let _: bool = It::is_same(any::<&It>(), any::<&lib::shard::space::quota::Quotas>());
    let _: Option<usize> = It::number_of(any::<&It>(), any::<&str>());
};
use lib::shard::window as _;
const _: fn() = || {
    use lib::shard::window::Window as It;
    let _: u32 = It::in_flight(any::<&It>());
    let _: u64 = It::sent_to(any::<&It>());
    let _: bool = It::has_room(any::<&It>(), any::<u16>());
    let _: u64 = It::span(any::<&It>());
    let _: u16 = It::send(any::<&mut It>(), any::<lib::message::QoS>());
    let _: Option<u16> = It::send_numbered(any::<&mut It>(), any::<u64>(), any::<lib::message::QoS>());
    let _: Option<u64> = It::acknowledge(any::<&mut It>(), any::<u16>());
    let _: Option<u64> = It::receive(any::<&mut It>(), any::<u16>());
    let _: bool = It::is_unreceived(any::<&It>(), any::<u16>());
    let _: bool = It::is_received(any::<&It>(), any::<u64>());
    let _: Option<u64> = It::complete(any::<&mut It>(), any::<u16>());
    let _: Option<u64> = It::give_up(any::<&mut It>(), any::<u16>());
    let _: Option<lib::message::QoS> = It::qos_of(any::<&It>(), any::<u16>());
};
use lib::stop_signals as _;
const _: fn() = || {
    use lib::stop_signals::StopSignals as It;
    let _: std::io::Result<lib::stop_signals::StopSignals> = It::listen();
    let _ = async { let _: () = It::received(any::<&mut It>()).await; };
    let _: () = It::give_back(any::<It>());
};
use lib::storage as _;
const _: fn() = || {
    use lib::storage::Budget as It;
    if let It { fill: field, .. } = &any() { let _: &lib::storage::Fill = field; }
    if let It { segment_bytes: field, .. } = &any() { let _: &u64 = field; }
    if let It { log_bytes: field, .. } = &any() { let _: &u64 = field; }
};
const _: fn() = || {
    use lib::storage::Crash as It;
    if let It::Kill = any() {}
    if let It::PowerCut = any() {}
    match any::<It>() { It::Kill { .. } | It::PowerCut { .. } => {} }
};
const _: fn() = || { use lib::storage::Damage as It; let _ = It { group: any::<lib::identity::GroupId>(), reason: any::<String>() }; };
const _: fn() = || { use lib::storage::Demand as It; let _ = It { live_bytes: any::<u64>(), largest_bytes: any::<u64>(), stale_bytes: any::<u64>(), sharing_nodes: any::<u64>() }; };
const _: fn() = || {
    use lib::storage::Disk as It;
    { fn call<This>(p0: &This) where This: It { let _: bool = <This as It>::keeps_segments(p0); } }
    { fn call<This>(p0: &This) where This: It { let _: Option<String> = <This as It>::trouble(p0); } }
    { fn call<This>(p0: &This) where This: It { let _: lib::storage::disk::Pending<lib::storage::Space> = <This as It>::space(p0); } }
    { fn call<This>(p0: &This, p1: u64) where This: It { let _: u64 = <This as It>::dead_bytes(p0, p1); } }
    { fn call<This>(p0: &This) where This: It { let _: lib::storage::disk::Pending<Vec<(lib::storage::disk::FileName, u64)>> = <This as It>::list(p0); } }
    { fn call<This>(p0: &This, p1: Vec<lib::storage::disk::Extent>) where This: It { let _: lib::storage::disk::Pending<Vec<bytes::Bytes>> = <This as It>::read(p0, p1); } }
    { fn call<This>(p0: &This, p1: lib::storage::disk::FileName, p2: u64) where This: It { let _: lib::storage::disk::Pending<bytes::Bytes> = <This as It>::read_from_disk(p0, p1, p2); } }
    { fn call<This>(p0: &This, p1: lib::storage::disk::FileName, p2: u64) where This: It { let _: lib::storage::disk::Pending<bytes::Bytes> = <This as It>::map(p0, p1, p2); } }
    { fn call<This>(p0: &This, p1: Vec<bytes::Bytes>) where This: It { let _: lib::storage::disk::Pending<Vec<bytes::Bytes>> = <This as It>::spill(p0, p1); } }
    { fn call<This>(p0: &This, p1: &[u8]) where This: It { let _: () = unsafe { <This as It>::release(p0, p1) }; } }
    { fn call<This>(p0: &This, p1: Vec<bytes::Bytes>) where This: It { let _: lib::storage::disk::Pending<()> = <This as It>::touch(p0, p1); } }
    { fn call<This>(p0: &This, p1: lib::storage::disk::FileName, p2: u64) where This: It { let _: () = <This as It>::reserve(p0, p1, p2); } }
    { fn call<This>(p0: &This, p1: lib::storage::disk::FileName, p2: u64, p3: Vec<bytes::Bytes>, p4: lib::storage::disk::Durability) where This: It { let _: lib::storage::disk::PendingWrite = <This as It>::write(p0, p1, p2, p3, p4); } }
    { fn call<This>(p0: &This, p1: lib::storage::disk::FileName, p2: u64) where This: It { let _: lib::storage::disk::Pending<()> = <This as It>::truncate(p0, p1, p2); } }
    { fn call<This>(p0: &This, p1: lib::storage::disk::FileName, p2: lib::storage::disk::FileName) where This: It { let _: lib::storage::disk::Pending<()> = <This as It>::rename(p0, p1, p2); } }
    { fn call<This>(p0: &This, p1: lib::storage::disk::FileName) where This: It { let _: lib::storage::disk::Pending<()> = <This as It>::remove(p0, p1); } }
    let _: &dyn It = any::<&dyn It>();
    struct Required<This>(This);
    impl<This> It for Required<This> {
        fn list(self: &Self) -> lib::storage::disk::Pending<Vec<(lib::storage::disk::FileName, u64)>> { any() }
        fn read(self: &Self, p1: Vec<lib::storage::disk::Extent>) -> lib::storage::disk::Pending<Vec<bytes::Bytes>> { any() }
        fn read_from_disk(self: &Self, p1: lib::storage::disk::FileName, p2: u64) -> lib::storage::disk::Pending<bytes::Bytes> { any() }
        fn map(self: &Self, p1: lib::storage::disk::FileName, p2: u64) -> lib::storage::disk::Pending<bytes::Bytes> { any() }
        fn write(self: &Self, p1: lib::storage::disk::FileName, p2: u64, p3: Vec<bytes::Bytes>, p4: lib::storage::disk::Durability) -> lib::storage::disk::PendingWrite { any() }
        fn truncate(self: &Self, p1: lib::storage::disk::FileName, p2: u64) -> lib::storage::disk::Pending<()> { any() }
        fn rename(self: &Self, p1: lib::storage::disk::FileName, p2: lib::storage::disk::FileName) -> lib::storage::disk::Pending<()> { any() }
        fn remove(self: &Self, p1: lib::storage::disk::FileName) -> lib::storage::disk::Pending<()> { any() }
    }
    struct Overriding<This>(This);
    impl<This> It for Overriding<This> {
        fn keeps_segments(self: &Self) -> bool { any() }
        fn trouble(self: &Self) -> Option<String> { any() }
        fn space(self: &Self) -> lib::storage::disk::Pending<lib::storage::Space> { any() }
        fn dead_bytes(self: &Self, p1: u64) -> u64 { any() }
        fn list(self: &Self) -> lib::storage::disk::Pending<Vec<(lib::storage::disk::FileName, u64)>> { any() }
        fn read(self: &Self, p1: Vec<lib::storage::disk::Extent>) -> lib::storage::disk::Pending<Vec<bytes::Bytes>> { any() }
        fn read_from_disk(self: &Self, p1: lib::storage::disk::FileName, p2: u64) -> lib::storage::disk::Pending<bytes::Bytes> { any() }
        fn map(self: &Self, p1: lib::storage::disk::FileName, p2: u64) -> lib::storage::disk::Pending<bytes::Bytes> { any() }
        fn spill(self: &Self, p1: Vec<bytes::Bytes>) -> lib::storage::disk::Pending<Vec<bytes::Bytes>> { any() }
        unsafe fn release(self: &Self, p1: &[u8]) { any() }
        fn touch(self: &Self, p1: Vec<bytes::Bytes>) -> lib::storage::disk::Pending<()> { any() }
        fn reserve(self: &Self, p1: lib::storage::disk::FileName, p2: u64) { any() }
        fn write(self: &Self, p1: lib::storage::disk::FileName, p2: u64, p3: Vec<bytes::Bytes>, p4: lib::storage::disk::Durability) -> lib::storage::disk::PendingWrite { any() }
        fn truncate(self: &Self, p1: lib::storage::disk::FileName, p2: u64) -> lib::storage::disk::Pending<()> { any() }
        fn rename(self: &Self, p1: lib::storage::disk::FileName, p2: lib::storage::disk::FileName) -> lib::storage::disk::Pending<()> { any() }
        fn remove(self: &Self, p1: lib::storage::disk::FileName) -> lib::storage::disk::Pending<()> { any() }
    }
};
use lib::storage::ExclusiveGroup as _;
const _: fn() = || { use lib::storage::Faults as It; let _ = It { delay_max: any::<std::time::Duration>(), capacity_bytes: any::<u64>() }; };
const _: fn() = || { use lib::storage::FileDisk as It; { fn call(p0: impl AsRef<std::path::Path>) { let _: std::io::Result<lib::storage::FileDisk> = <lib::storage::FileDisk>::open(p0); } } };
const _: fn() = || { use lib::storage::Fill as It; let _ = It { size_bytes: any::<u64>(), used_bytes: any::<u64>(), free_bytes: any::<u64>(), live_bytes: any::<u64>(), percent: any::<u64>(), is_full: any::<bool>() }; };
const _: fn() = || {
    use lib::storage::GroupLog as It;
    let _: lib::identity::GroupId = It::id(any::<&It>());
    let _: std::io::Result<lib::storage::ExclusiveGroup> = It::claim(any::<&It>());
    { fn call(p0: &lib::storage::GroupLog, p1: impl IntoIterator<Item = (u64, bytes::Bytes)>, p2: impl FnOnce(std::io::Result<()>) + 'static) { let _: () = <lib::storage::GroupLog>::append(p0, p1, p2); } }
    let _ = async { let _: () = It::ready(any::<&It>()).await; };
    let _ = async { let _: std::io::Result<Vec<(u64, bytes::Bytes)>> = It::read(any::<&It>(), any::<std::ops::Range<u64>>(), any::<usize>()).await; };
    { fn call(p0: &lib::storage::GroupLog, p1: u64, p2: impl FnOnce(std::io::Result<()>) + 'static) { let _: () = <lib::storage::GroupLog>::truncate_from(p0, p1, p2); } }
    let _: () = It::purge_to(any::<&It>(), any::<u64>());
    let _: lib::storage::PurgeHold = It::hold(any::<&It>());
    let _ = async { let _: std::io::Result<()> = It::erase(any::<&It>(), any::<Option<(u8, bytes::Bytes)>>()).await; };
    let _: u64 = It::first_index(any::<&It>());
    let _: u64 = It::next_index(any::<&It>());
    let _: bool = It::is_durable(any::<&It>(), any::<u64>());
    let _: u64 = It::bytes_in(any::<&It>(), any::<std::ops::Range<u64>>());
    let _: (u64, bool) = It::weigh(any::<&It>(), any::<std::ops::Range<u64>>());
    let _: bool = It::exceeds_budget(any::<&It>());
    let _: bool = It::is_congested(any::<&It>());
    let _ = async { let _: () = It::until_relieved(any::<&It>(), any::<tokio::time::Instant>()).await; };
    let _: Option<lib::storage::Reservation> = It::reserve_snapshot(any::<&It>(), any::<u64>());
    let _: Option<lib::storage::Damage> = It::damage(any::<&It>());
    let _: bool = It::is_sound(any::<&It>());
    let _: () = It::condemn(any::<&It>(), any::<String>());
    let _ = async { let _: std::io::Result<()> = It::save(any::<&It>(), any::<u8>(), any::<bytes::Bytes>()).await; };
    let _: Option<bytes::Bytes> = It::load(any::<&It>(), any::<u8>());
    let _: std::io::Result<lib::storage::SnapshotWriter> = It::begin_snapshot(any::<&It>(), any::<bytes::Bytes>());
    { fn call(p0: &lib::storage::GroupLog, p1: bytes::Bytes, p2: impl IntoIterator<Item = bytes::Bytes>) { let _ = async { let _: std::io::Result<lib::storage::StoredSnapshot> = <lib::storage::GroupLog>::write_snapshot(p0, p1, p2).await; }; } }
    let _ = async { let _: std::io::Result<Option<lib::storage::SnapshotReader>> = It::read_snapshot(any::<&It>()).await; };
    let _: lib::storage::SegmentFiles = It::queue_segments(any::<&It>());
    let _: Option<lib::storage::Fill> = It::fill(any::<&It>());
};
const _: fn() = || {
    use lib::storage::Health as It;
    if let It::Healthy = any() {}
    if let It::Full = any() {}
    let _ = It::Short(any::<String>());
    let _ = It::Failed(any::<String>());
    match any::<It>() { It::Healthy { .. } | It::Full { .. } | It::Short { .. } | It::Failed { .. } => {} }
};
const _: fn() = || { use lib::storage::Limits as It; let _ = It { segment_bytes_max: any::<u64>(), batch_bytes_max: any::<usize>(), queue_bytes_max: any::<usize>(), cache_bytes_max: any::<usize>(), cache_entries_max: any::<usize>(), entry_bytes_max: any::<usize>(), value_bytes_max: any::<usize>(), kept_bytes_max: any::<usize>() }; };
const _: fn() = || {
    use lib::storage::Log as It;
    let _ = async { let _: std::io::Result<(lib::storage::Log, lib::storage::Recovered)> = It::open(any::<std::rc::Rc<dyn lib::storage::Disk>>(), any::<lib::storage::Options>()).await; };
    let _ = async { let _: std::io::Result<(lib::storage::Log, lib::storage::Recovered)> = It::open_telling(any::<std::rc::Rc<dyn lib::storage::Disk>>(), any::<lib::storage::Options>(), any::<&mut dyn FnMut(u64, u64)>()).await; };
    let _: lib::storage::GroupLog = It::group(any::<&It>(), any::<lib::identity::GroupId>());
    let _: Option<bytes::Bytes> = It::identity(any::<&It>());
    let _ = async { let _: std::io::Result<()> = It::save_identity(any::<&It>(), any::<bytes::Bytes>()).await; };
    let _: _ = It::spill_buffer(any::<&It>());
    let _: () = It::read_ahead(any::<&It>(), any::<Vec<bytes::Bytes>>());
    let _: lib::storage::Health = It::health(any::<&It>());
    let _: u64 = It::writes_without_space(any::<&It>());
    let _: u64 = It::appended_bytes(any::<&It>());
    let _: lib::latency::Latencies = It::sync_latencies(any::<&It>());
    let _: std::collections::BTreeSet<lib::identity::GroupId> = It::groups(any::<&It>());
    let _: std::collections::BTreeSet<lib::identity::GroupId> = It::damaged(any::<&It>());
    let _: lib::storage::Usage = It::usage(any::<&It>());
    let _ = async { let _: () = It::keep_within(any::<&It>(), any::<lib::storage::SizeLimit>()).await; };
    { fn call(p0: &lib::storage::Log, p1: impl FnOnce() -> lib::storage::Demand) { let _ = async { let _: lib::storage::Budget = <lib::storage::Log>::plan(p0, p1).await; }; } }
    let _ = async { let _: () = It::space_changed(any::<&It>()).await; };
    let _: Option<lib::storage::Fill> = It::fill(any::<&It>());
    let _: u64 = It::dead_bytes(any::<&It>());
    let _: Option<lib::storage::QueueRoom> = It::queue_room(any::<&It>());
    let _: bool = It::is_full(any::<&It>());
    let _: bool = It::writes_snapshots(any::<&It>());
    let _ = async { let _: std::io::Result<()> = It::confirm(any::<&It>()).await; };
    let _ = async { let _: std::io::Result<()> = It::close(any::<&It>()).await; };
};
const _: fn() = || { use lib::storage::MemoryDisk as It; let _: lib::storage::MemoryDisk = It::without_segments(); };
const _: fn() = || { use lib::storage::Options as It; let _ = It { identity: any::<u64>(), limits: any::<lib::storage::Limits>() }; };
const _: fn() = || {
    use lib::storage::Place as It;
    if let It::Memory = any() {}
    let _ = It::Directory(any::<std::path::PathBuf>());
    let _ = It::Postgres(any::<Box<lib::storage::PostgresPlace>>());
    let _ = It::Redis(any::<Box<lib::storage::RedisPlace>>());
    match any::<It>() { It::Memory { .. } | It::Directory { .. } | It::Postgres { .. } | It::Redis { .. } => {} }
    let _: &str = It::engine(any::<&It>());
    let _: bool = It::is_shared(any::<&It>());
};
const _: fn() = || { use lib::storage::PostgresPlace as It; let _: Result<lib::storage::PostgresPlace, String> = It::new(any::<&str>(), any::<String>(), any::<Option<std::path::PathBuf>>(), any::<bool>()); };
const _: fn() = || {
    use lib::storage::Pressure as It;
    if let It::Low = any() {}
    if let It::Tight = any() {}
    if let It::High = any() {}
    if let It::Critical = any() {}
    match any::<It>() { It::Low { .. } | It::Tight { .. } | It::High { .. } | It::Critical { .. } => {} }
};
use lib::storage::PurgeHold as _;
const _: fn() = || { use lib::storage::QueueRoom as It; let _ = It { now_bytes: any::<u64>(), alone_bytes: any::<u64>() }; };
const _: fn() = || { use lib::storage::Recovered as It; let _ = It { groups: any::<Vec<lib::identity::GroupId>>(), torn: any::<Option<lib::storage::Torn>>(), damaged: any::<Vec<lib::storage::Damage>>(), unattributed: any::<Option<String>>(), unreadable: any::<u64>(), segments: any::<u64>(), bytes: any::<u64>() }; };
const _: fn() = || { use lib::storage::RedisPlace as It; let _: Result<lib::storage::RedisPlace, String> = It::new(any::<&str>(), any::<String>(), any::<Option<std::path::PathBuf>>(), any::<bool>()); };
use lib::storage::Reservation as _;
const _: fn() = || { use lib::storage::Sample as It; let _ = It { identity: any::<Option<bytes::Bytes>>(), records: any::<Vec<bytes::Bytes>>() }; };
const _: fn() = || {
    use lib::storage::SegmentFiles as It;
    let _: bool = It::has(any::<&It>(), any());
    let _: () = It::set_state_bytes(any::<&It>(), any::<u64>());
    let _: lib::storage::Pressure = It::pressure(any::<&It>());
    let _: Vec<_> = It::list(any::<&It>());
    let _: Option<_> = It::next_after(any::<&It>(), any::<Option<_>>());
    let _: Option<_> = It::last(any::<&It>());
    let _ = async { let _: std::io::Result<()> = It::write(any::<&It>(), any(), any::<&[u8]>()).await; };
    let _ = async { let _: std::io::Result<Vec<bytes::Bytes>> = It::read(any::<&It>(), any(), any::<&[std::ops::Range<u32>]>()).await; };
    let _: lib::storage::disk::Pending<()> = It::remove(any::<&It>(), any::<&[_]>());
};
const _: fn() = || {
    use lib::storage::SimulatedDisk as It;
    let _: lib::storage::SimulatedDisk = It::new(any::<u64>(), any::<lib::storage::Faults>());
    let _: lib::storage::SimulatedDisk = It::crash(any::<&It>(), any::<lib::storage::Crash>());
    let _: () = It::set_delay_max(any::<&It>(), any::<std::time::Duration>());
    let _: () = It::set_capacity_bytes(any::<&It>(), any::<u64>());
    let _: () = It::set_foreign_bytes(any::<&It>(), any::<u64>());
    let _: () = It::fail_next_sync(any::<&It>());
    let _: () = It::halt_after(any::<&It>(), any::<u64>());
    let _: u64 = It::operations(any::<&It>());
    let _: u64 = It::used_bytes(any::<&It>());
    let _: u64 = It::syncs(any::<&It>());
    let _: Vec<(lib::storage::disk::FileName, Vec<u8>)> = It::files(any::<&It>());
    let _: () = It::put(any::<&It>(), any::<lib::storage::disk::FileName>(), any::<Vec<u8>>());
    let _: () = It::flip(any::<&It>(), any::<lib::storage::disk::FileName>(), any::<usize>(), any::<u8>());
};
const _: fn() = || {
    use lib::storage::SizeLimit as It;
    let _: lib::storage::SizeLimit = It::of(any::<u64>());
    let _: lib::storage::SizeLimit = It::following(any::<std::path::PathBuf>());
};
const _: fn() = || {
    use lib::storage::SnapshotReader as It;
    let _: &bytes::Bytes = It::meta(any::<&It>());
    let _ = async { let _: std::io::Result<Option<bytes::Bytes>> = It::next(any::<&mut It>()).await; };
    let _ = async { let _: std::io::Result<lib::storage::StoredSnapshot> = It::map(any::<It>()).await; };
};
const _: fn() = || {
    use lib::storage::SnapshotWriter as It;
    let _: () = It::reserve(any::<&It>(), any::<u64>());
    let _: u64 = It::length(any::<&It>());
    let _ = async { let _: std::io::Result<()> = It::write(any::<&mut It>(), any::<Vec<bytes::Bytes>>()).await; };
    let _ = async { let _: std::io::Result<lib::storage::StoredSnapshot> = It::finish(any::<It>()).await; };
};
const _: fn() = || {
    use lib::storage::Space as It;
    let _ = It { size_bytes: any::<u64>(), free_bytes: any::<u64>(), own_bytes: any::<u64>(), reserve_bytes: any::<u64>() };
    let _: lib::storage::Space = It::unlimited(any::<u64>());
};
const _: fn() = || {
    use lib::storage::Store as It;
    if let It { origin: field, .. } = &any() { let _: &lib::identity::NodeIncarnation = field; }
    let _ = async { let _: std::io::Result<lib::storage::Store> = It::open(any::<&lib::storage::Place>(), any::<&str>(), any::<lib::identity::NodeId>()).await; };
    { fn call(p0: &lib::storage::Place, p1: &str, p2: lib::identity::NodeId, p3: impl Fn(&lib::storage::Sample) -> std::io::Result<()>) { let _ = async { let _: std::io::Result<lib::storage::Store> = <lib::storage::Store>::open_checked(p0, p1, p2, p3).await; }; } }
    { fn call(p0: &lib::storage::Store, p1: impl Fn(&lib::storage::Sample) -> std::io::Result<()>) { let _ = async { let _: std::io::Result<()> = <lib::storage::Store>::check(p0, p1).await; }; } }
    let _ = async { let _: std::io::Result<lib::storage::Store> = It::open_in_place_of(any::<&lib::storage::Place>(), any::<&str>(), any::<lib::identity::NodeIncarnation>()).await; };
    let _: std::io::Result<()> = It::raise_start(any::<&It>(), any::<u64>());
    let _: std::io::Result<std::rc::Rc<dyn lib::storage::Disk>> = It::disk(any::<&It>());
    let _: lib::storage::Limits = It::limits(any::<&It>());
};
const _: fn() = || {
    use lib::storage::StoredSnapshot as It;
    if let It { data: field, .. } = &any() { let _: &bytes::Bytes = field; }
    let _ = async { let _: std::io::Result<bytes::Bytes> = It::block_from(any::<&It>(), any::<usize>()).await; };
    let _ = async { let _: std::io::Result<bytes::Bytes> = It::copy_from(any::<&It>(), any::<usize>()).await; };
};
const _: fn() = || { use lib::storage::Torn as It; let _ = It { segment: any::<u64>(), offset: any::<u64>(), bytes: any::<u64>() }; };
const _: fn() = || { use lib::storage::Usage as It; let _ = It { queued_bytes: any::<usize>(), cached_bytes: any::<usize>(), segments: any::<usize>(), log_bytes: any::<u64>(), live_bytes: any::<u64>() }; };
use lib::storage::disk as _;
use lib::storage::disk::Crash as _;
use lib::storage::disk::Disk as _;
const _: fn() = || {
    use lib::storage::disk::Durability as It;
    if let It::None = any() {}
    if let It::Data = any() {}
    if let It::DataAndName = any() {}
    match any::<It>() { It::None { .. } | It::Data { .. } | It::DataAndName { .. } => {} }
};
const _: fn() = || { use lib::storage::disk::Extent as It; let _ = It { file: any::<lib::storage::disk::FileName>(), offset: any::<u64>(), length: any::<usize>() }; };
use lib::storage::disk::Faults as _;
use lib::storage::disk::FileDisk as _;
const _: fn() = || {
    use lib::storage::disk::FileName as It;
    let _ = It::Segment(any::<u64>());
    let _ = It::Snapshot(any::<lib::identity::GroupId>(), any::<u64>());
    let _ = It::Partial(any::<lib::identity::GroupId>(), any::<u64>());
    if let It::Identity = any() {}
    if let It::IdentityCopy = any() {}
    if let It::NewIdentity = any() {}
    let _ = It::QueueSegment(any::<lib::identity::GroupId>(), any());
    match any::<It>() { It::Segment { .. } | It::Snapshot { .. } | It::Partial { .. } | It::Identity { .. } | It::IdentityCopy { .. } | It::NewIdentity { .. } | It::QueueSegment { .. } => {} }
    let _: String = It::to_file_name(any::<It>());
    let _: Option<lib::storage::disk::FileName> = It::parse(any::<&str>());
};
use lib::storage::disk::MemoryDisk as _;
const _: fn() = || { use lib::storage::disk::Pending as It; fn alias<T>() { let _: It<T> = any::<std::pin::Pin<Box<dyn Future<Output = std::io::Result<T>>>>>(); } };
const _: fn() = || { use lib::storage::disk::PendingWrite as It; fn alias() { let _: It = any::<std::pin::Pin<Box<dyn Future<Output = Result<(), lib::storage::disk::WriteError>>>>>(); } };
use lib::storage::disk::SimulatedDisk as _;
use lib::storage::disk::Space as _;
const _: fn() = || {
    use lib::storage::disk::WriteError as It;
    let _ = It::Write(any::<std::io::Error>());
    let _ = It::Open(any::<std::io::Error>());
    let _ = It::Sync(any::<std::io::Error>());
    match any::<It>() { It::Write { .. } | It::Open { .. } | It::Sync { .. } => {} }
};
use lib::storage::limits as _;
use lib::storage::limits::DATABASE_BYTES_PER_SECOND_MIN as _;
use lib::storage::limits::DATABASE_CONNECT_TIMEOUT as _;
use lib::storage::limits::DATABASE_HEARTBEAT_INTERVAL as _;
use lib::storage::limits::DATABASE_HEARTBEAT_TIMEOUT as _;
use lib::storage::limits::DATABASE_READ_BYTES_MAX as _;
use lib::storage::limits::DATABASE_READ_GAP_BYTES_MAX as _;
use lib::storage::limits::DATABASE_REQUEST_TIMEOUT as _;
use lib::storage::limits::DATABASE_RETRY as _;
use lib::storage::limits::DATABASE_SEGMENT_BYTES_MAX as _;
use lib::storage::limits::DATABASE_SLOW_AFTER as _;
use lib::storage::limits::DATABASE_START_TIMEOUT as _;
use lib::storage::limits::QUEUE_MEMORY_BYTES_MAX as _;
use lib::storage::log as _;
use lib::storage::log::Damage as _;
use lib::storage::log::ExclusiveGroup as _;
use lib::storage::log::GroupLog as _;
use lib::storage::log::Health as _;
use lib::storage::log::Limits as _;
use lib::storage::log::Log as _;
use lib::storage::log::Options as _;
use lib::storage::log::PurgeHold as _;
use lib::storage::log::Recovered as _;
use lib::storage::log::Torn as _;
use lib::storage::log::Usage as _;
const _: fn() = || { use lib::storage::newer_format as It; let _: std::io::Error = It(any::<&str>(), any::<u64>(), any::<u64>()); };
use lib::storage::snapshot as _;
const _: fn() = || { use lib::storage::snapshot::BLOCK_BYTES as It; let _: usize = It; };
use lib::storage::snapshot::SnapshotReader as _;
use lib::storage::snapshot::SnapshotWriter as _;
use lib::storage::snapshot::StoredSnapshot as _;
use lib::terminal as _;
const _: fn() = || { use lib::terminal::note as It; let _: () = It(any::<std::fmt::Arguments>()); };
const _: fn() = || { use lib::terminal::print as It; let _: std::io::Result<()> = It(any::<&str>()); };
use lib::transport as _;
const _: fn() = || { use lib::transport::ClientAddress as It; let _: std::net::IpAddr = It::ip(any::<It>()); };
const _: fn() = || {
    use lib::transport::Duplex as It;
    { fn has<This, Subject>() where This: It, Subject: ?Sized + tokio::io::AsyncRead + tokio::io::AsyncWrite + Send {} fn check<This>() where This: It { has::<This, This>(); } }
    let _: &dyn It = any::<&dyn It>();
};
const _: fn() = || { use lib::transport::Quiet as It; let _ = It { receiving: any::<std::time::Duration>(), sending: any::<std::time::Duration>() }; };
const _: fn() = || {
    use lib::transport::SendBuffer as It;
    let _: usize = It::bytes(any::<&It>());
    let _: () = It::limit_unsent(any::<&It>(), any::<u32>());
    let _: () = It::discard_at_close(any::<&It>());
};
const _: fn() = || {
    use lib::transport::Stream as It;
    let _ = It::Tcp(any::<tokio::net::TcpStream>());
    let _ = It::Tls(any::<Box<_>>());
    let _ = It::Web(any::<Box<lib::transport::WebSocket>>());
    let _ = It::Other(any::<std::pin::Pin<Box<dyn lib::transport::Duplex>>>());
    if let It::Closed = any() {}
    match any::<It>() { It::Tcp { .. } | It::Tls { .. } | It::Web { .. } | It::Other { .. } | It::Closed { .. } => {} }
    { fn call(p0: impl lib::transport::Duplex + 'static) { let _: lib::transport::Stream = <lib::transport::Stream>::other(p0); } }
    let _: std::task::Poll<std::io::Result<usize>> = It::poll_read(any::<&mut It>(), any::<&mut std::task::Context>(), any::<&mut [u8]>());
    let _: std::task::Poll<std::io::Result<usize>> = It::poll_write(any::<&mut It>(), any::<&mut std::task::Context>(), any::<&[std::io::IoSlice]>());
    let _: std::task::Poll<std::io::Result<()>> = It::poll_flush(any::<&mut It>(), any::<&mut std::task::Context>());
    let _: bool = It::unflushed(any::<&It>());
    let _: Option<lib::transport::Quiet> = It::quiet(any::<&It>());
    let _: Option<lib::transport::SendBuffer> = It::send_buffer(any::<&It>());
    let _: Option<&[_]> = It::peer_certificates(any::<&It>());
    let _: std::task::Poll<std::io::Result<()>> = It::poll_shutdown(any::<&mut It>(), any::<&mut std::task::Context>());
};
const _: fn() = || {
    use lib::transport::WebSocket as It;
    let _: lib::transport::WebSocket = It::new(any::<lib::transport::Stream>(), any::<Vec<u8>>());
    let _: std::task::Poll<std::io::Result<usize>> = It::poll_read(any::<&mut It>(), any::<&mut std::task::Context>(), any::<&mut [u8]>());
    let _: std::task::Poll<std::io::Result<usize>> = It::poll_write(any::<&mut It>(), any::<&mut std::task::Context>(), any::<&[std::io::IoSlice]>());
    let _: std::task::Poll<std::io::Result<()>> = It::poll_flush(any::<&mut It>(), any::<&mut std::task::Context>());
    let _: bool = It::unflushed(any::<&It>());
    let _: std::task::Poll<std::io::Result<()>> = It::poll_shutdown(any::<&mut It>(), any::<&mut std::task::Context>());
};
use lib::transport::client_address as _;
use lib::transport::client_address::ClientAddress as _;
const _: fn() = || { use lib::transport::poll_after_others as It; let _: () = It(any::<&mut std::task::Context>()); };
use lib::transport::stream as _;
use lib::transport::stream::Duplex as _;
use lib::transport::stream::Stream as _;
use lib::transport::stream::poll_after_others as _;
use lib::transport::websocket as _;
use lib::transport::websocket::WebSocket as _;
use lib::trie as _;
const _: fn() = || {
    use lib::trie::LevelList as It;
    fn shape<T>() {
        let _ = It::<T> { levels: any::<Vec<(String, T)>>(), end: any::<Option<String>>() };
    }
};
const _: fn() = || {
    use lib::trie::LevelMap as It;
    { fn call<T>(p0: &lib::trie::LevelMap<T>) { let _: usize = <lib::trie::LevelMap<T>>::len(p0); } }
    { fn call<T>(p0: &lib::trie::LevelMap<T>) { let _: bool = <lib::trie::LevelMap<T>>::is_empty(p0); } }
    { fn call<T>(p0: &lib::trie::LevelMap<T>, p1: &str) { let _: Option<&T> = <lib::trie::LevelMap<T>>::get(p0, p1); } }
    { fn call<T>(p0: &mut lib::trie::LevelMap<T>, p1: std::sync::Arc<str>, p2: T) { let _: Option<T> = <lib::trie::LevelMap<T>>::insert(p0, p1, p2); } }
    { fn call<T>(p0: &mut lib::trie::LevelMap<T>, p1: &str) { let _: Option<T> = <lib::trie::LevelMap<T>>::remove(p0, p1); } }
    { fn call<T>(p0: &lib::trie::LevelMap<T>, p1: Option<&str>) { let _: &T = <lib::trie::LevelMap<T>>::after(p0, p1).next().expect(any()); } }
    { fn call<'t, T>(p0: &'t lib::trie::LevelMap<T>, p1: &str, p2: Option<&str>, p3: usize, p4: impl FnMut(&'t T) -> std::ops::ControlFlow<()>) { let _: Option<std::sync::Arc<str>> = <lib::trie::LevelMap<T>>::search(p0, p1, p2, p3, p4); } }
    { fn call<'t, T>(p0: &'t lib::trie::LevelMap<T>, p1: &'t str, p2: Option<&str>, p3: &'t str) { let _: (&str, Option<&T>, bool) = <lib::trie::LevelMap<T>>::levels(p0, p1, p2, p3).next().expect(any()); } }
};
const _: fn() = || {
    use lib::trie::LevelPage as It;
    { fn call<T>(p0: Option<&str>, p1: usize) where T: Default { let _: lib::trie::LevelPage<T> = <lib::trie::LevelPage<T>>::new(p0, p1); } }
    { fn call<T>(p0: &lib::trie::LevelPage<T>) where T: Default { let _: Option<&str> = <lib::trie::LevelPage<T>>::after(p0); } }
    { fn call<T>(p0: &mut lib::trie::LevelPage<T>, p1: &str) where T: Default { let _: Option<&mut T> = <lib::trie::LevelPage<T>>::entry(p0, p1); } }
    { fn call<T, U>(p0: &mut lib::trie::LevelPage<T>, p1: lib::trie::LevelList<U>, p2: impl FnMut(&mut T, U)) where T: Default { let _: () = <lib::trie::LevelPage<T>>::merge::<U>(p0, p1, p2); } }
    { fn call<T, U>(p0: lib::trie::LevelPage<T>, p1: impl FnMut(T) -> U) where T: Default { let _: lib::trie::LevelList<U> = <lib::trie::LevelPage<T>>::into_list::<U>(p0, p1); } }
};
const _: fn() = || {
    use lib::trie::Trie as It;
    { fn call<T>() { let _: lib::trie::Trie<T> = <lib::trie::Trie<T>>::new(); } }
    { fn call<T>(p0: &lib::trie::Trie<T>) { let _: usize = <lib::trie::Trie<T>>::len(p0); } }
    { fn call<T>(p0: &lib::trie::Trie<T>) { let _: bool = <lib::trie::Trie<T>>::is_empty(p0); } }
    { fn call<T>(p0: &lib::trie::Trie<T>, p1: &str) { let _: Option<&T> = <lib::trie::Trie<T>>::get(p0, p1); } }
    { fn call<T>(p0: &mut lib::trie::Trie<T>, p1: &str) { let _: Option<&mut T> = <lib::trie::Trie<T>>::get_mut(p0, p1); } }
    { fn call<T>(p0: &lib::trie::Trie<T>) { let _: u64 = <lib::trie::Trie<T>>::moves(p0); } }
    { fn call<T>(p0: &lib::trie::Trie<T>, p1: lib::trie::ValueId) { let _: Option<&T> = <lib::trie::Trie<T>>::value(p0, p1); } }
    { fn call<T>(p0: &mut lib::trie::Trie<T>, p1: &str, p2: impl FnOnce() -> T) { let _: (lib::trie::ValueId, &mut T, bool) = <lib::trie::Trie<T>>::entry(p0, p1, p2); } }
    { fn call<T>(p0: &mut lib::trie::Trie<T>, p1: &str, p2: T) { let _: Option<T> = <lib::trie::Trie<T>>::insert(p0, p1, p2); } }
    { fn call<T>(p0: &mut lib::trie::Trie<T>, p1: &str) { let _: Option<T> = <lib::trie::Trie<T>>::remove(p0, p1); } }
    { fn call<'t, T>(p0: &'t lib::trie::Trie<T>, p1: &str, p2: impl FnMut(lib::trie::ValueId, &'t T)) { let _: usize = <lib::trie::Trie<T>>::for_each_match(p0, p1, p2); } }
    { fn call<T>(p0: &lib::trie::Trie<T>, p1: impl FnMut(&str, &T)) { let _: () = <lib::trie::Trie<T>>::for_each(p0, p1); } }
};
const _: fn() = || { use lib::trie::ValueId as It; fn alias() { let _: It = any::<u32>(); } };
use lib::trie::levels as _;
const _: fn() = || { use lib::trie::levels::literal_run as It; let _: (Option<&str>, Option<&str>) = It(any::<&str>()); };
const _: fn() = || { use lib::trie::levels::matches as It; let _: bool = It(any::<&[u8]>(), any::<&[u8]>()); };
const _: fn() = || { use lib::trie::levels::split_level as It; let _: (&str, Option<&str>) = It(any::<&str>()); };
use lib::worker as _;
const _: fn() = || {
    use lib::worker::AdminRequest as It;
    let _ = It::Clients { wanted: any::<lib::worker::ClientsWanted>(), answer: any::<tokio::sync::oneshot::Sender<Vec<lib::worker::ConnectedClient>>>() };
    let _ = It::Traffic { search: any::<lib::worker::ClientSearch>(), answer: any::<tokio::sync::oneshot::Sender<lib::worker::FoundClients>>() };
    let _ = It::Users { after: any::<String>(), count: any::<usize>(), answer: any::<tokio::sync::oneshot::Sender<Vec<lib::worker::UserConnections>>>() };
    let _ = It::Subscriptions { wanted: any::<lib::shard::Subscriptions>(), answer: any::<tokio::sync::oneshot::Sender<Vec<lib::shard::Subscribed>>>() };
    let _ = It::SharedGroups { after: any::<String>(), count: any::<usize>(), answer: any::<tokio::sync::oneshot::Sender<lib::shard::SharedGroups>>() };
    let _ = It::Topics(any::<lib::worker::TopicsRequest>());
    let _ = It::Publish(any::<lib::message::Message>());
    let _ = It::Trace(any::<std::sync::Arc<_>>());
    let _ = It::Disconnect { client_id: any::<String>(), answer: any::<tokio::sync::oneshot::Sender<bool>>() };
    let _ = It::Report(any::<Vec<lib::message::Message>>());
    let _ = It::Rebalance(any::<lib::worker::RebalanceRequest>());
    match any::<It>() { It::Clients { .. } | It::Traffic { .. } | It::Users { .. } | It::Subscriptions { .. } | It::SharedGroups { .. } | It::Topics { .. } | It::Publish { .. } | It::Trace { .. } | It::Disconnect { .. } | It::Report { .. } | It::Rebalance { .. } => {} }
};
use lib::worker::Candidate as _;
const _: fn() = || { use lib::worker::CandidatesWanted as It; let _ = It { count: any::<usize>(), recent_ms: any::<u64>(), persistent_only: any::<bool>() }; };
const _: fn() = || {
    use lib::worker::ClientOrder as It;
    if let It::ClientId = any() {}
    if let It::ReceivedPerSecond = any() {}
    if let It::BytesReceivedPerSecond = any() {}
    if let It::SentPerSecond = any() {}
    if let It::BytesSentPerSecond = any() {}
    if let It::Waiting = any() {}
    if let It::Subscriptions = any() {}
    if let It::ConnectedAtMs = any() {}
};
const _: fn() = || { use lib::worker::ClientSearch as It; let _ = It { wanted: any::<lib::worker::ClientsWanted>(), order: any::<lib::worker::ClientOrder>(), after: any::<Option<(u64, String)>>(), slots: any::<std::ops::Range<usize>>() }; };
const _: fn() = || {
    use lib::worker::ClientTraffic as It;
    if let It { connected_at_ms: field, .. } = &any() { let _: &u64 = field; }
    if let It { keep_alive_seconds: field, .. } = &any() { let _: &u64 = field; }
    if let It { will_topic: field, .. } = &any() { let _: &Option<String> = field; }
    if let It { messages_received: field, .. } = &any() { let _: &u64 = field; }
    if let It { bytes_received: field, .. } = &any() { let _: &u64 = field; }
    if let It { messages_sent: field, .. } = &any() { let _: &u64 = field; }
    if let It { bytes_sent: field, .. } = &any() { let _: &u64 = field; }
    if let It { received_per_second: field, .. } = &any() { let _: &f64 = field; }
    if let It { bytes_received_per_second: field, .. } = &any() { let _: &f64 = field; }
    if let It { sent_per_second: field, .. } = &any() { let _: &f64 = field; }
    if let It { bytes_sent_per_second: field, .. } = &any() { let _: &f64 = field; }
};
const _: fn() = || { use lib::worker::ClientsWanted as It; let _ = It { after: any::<String>(), search: any::<String>(), client_id: any::<Option<String>>(), limit: any::<usize>() }; };
const _: fn() = || { use lib::worker::ConnectedClient as It; let _ = It { client_id: any::<String>(), user: any::<Option<String>>(), address: any::<Option<String>>(), listener: any::<String>(), protocol: any::<u8>(), persistent: any::<bool>(), session_expiry_seconds: any::<u32>(), subscriptions: any::<usize>(), waiting: any::<usize>() }; };
const _: fn() = || {
    use lib::worker::Counters as It;
    let _ = It { connections: any::<u64>(), sessions: any::<u64>(), connections_accepted: any::<u64>(), connections_refused: any::<u64>(), connects_refused: any::<u64>(), authentications_failed: any::<u64>(), protocol_errors: any::<u64>(), keep_alive_timeouts: any::<u64>(), bytes_received: any::<u64>(), bytes_sent: any::<u64>(), messages_received: any::<u64>(), messages_sent: any::<u64>(), dropped_slow_client: any::<u64>(), disconnected_slow_client: any::<u64>(), disconnected_memory: any::<u64>(), disconnected_ack_timeout: any::<u64>(), dropped_too_large: any::<u64>(), dropped_expired: any::<u64>(), dropped_not_serving: any::<u64>(), dropped_not_authorized: any::<u64>(), dropped_control_character: any::<u64>(), dropped_without_member: any::<u64>(), subscriptions_denied: any::<u64>(), deliveries_denied: any::<u64>(), refused_connect_ms: any::<u64>(), refused_packet_bytes_max: any::<u64>(), refused_publish_quota: any::<u64>(), refused_exchanges_max: any::<u64>(), refused_receive_maximum: any::<u64>(), refused_client_id: any::<u64>(), refused_session_quota: any::<u64>(), refused_session_share: any::<u64>(), refused_subscriptions_max: any::<u64>(), refused_overlapping_max: any::<u64>(), refused_control_character: any::<u64>(), refused_topic_aliases_max: any::<u64>(), dropped_memory: any::<u64>(), refused_memory: any::<u64>(), forwarded_to_workers: any::<u64>(), forwarded_to_cluster: any::<u64>(), refused_user_connections: any::<u64>(), clients_paced: any::<u64>(), publishers_slowed: any::<u64>() };
    let _: (&str, &str, u64) = It::named(any::<&It>()).next().expect(any());
};
const _: fn() = || { use lib::worker::FoundClients as It; let _ = It { clients: any::<Vec<(u64, lib::worker::MeteredClient)>>(), has_more_slots: any::<bool>() }; };
const _: fn() = || { use lib::worker::MeteredClient as It; let _ = It { client: any::<lib::worker::ConnectedClient>(), traffic: any::<lib::worker::ClientTraffic>() }; };
const _: fn() = || {
    use lib::worker::PublishedCounters as It;
    if let It { acknowledged: field, .. } = &any() { let _: &lib::latency::PublishedLatencies = field; }
    if let It { clients_waiting: field, .. } = &any() { let _: &std::sync::atomic::AtomicU64 = field; }
    let _: () = It::publish(any::<&It>(), any::<&lib::worker::Counters>());
    let _: lib::worker::Counters = It::read(any::<&It>());
    let _: Vec<(&str, &str, u64)> = It::named(any::<&It>());
};
const _: fn() = || {
    use lib::worker::RebalanceRequest as It;
    let _ = It::Count(any::<tokio::sync::oneshot::Sender<u64>>());
    let _ = It::Find { wanted: any::<lib::worker::CandidatesWanted>(), slots: any::<std::ops::Range<usize>>(), answer: any::<tokio::sync::oneshot::Sender<(Vec<lib::worker::Candidate>, bool)>>() };
    let _ = It::Disconnect { candidates: any::<Vec<lib::worker::Candidate>>(), answer: any::<tokio::sync::oneshot::Sender<u64>>() };
    match any::<It>() { It::Count { .. } | It::Find { .. } | It::Disconnect { .. } => {} }
};
const _: fn() = || { use lib::worker::SeenLevel as It; let _ = It { topic: any::<Option<lib::worker::SeenTopic>>(), has_children: any::<bool>() }; };
const _: fn() = || { use lib::worker::SeenTopic as It; let _ = It { message: any::<lib::message::Message>(), payload_bytes: any::<usize>(), expiry_seconds: any::<Option<u32>>(), at_ms: any::<u64>(), at: any::<tokio::time::Instant>(), rate: any::<lib::worker::TopicRate>() }; };
const _: fn() = || {
    use lib::worker::TopicOrder as It;
    if let It::MessagesPerSecond = any() {}
    if let It::BytesPerSecond = any() {}
    match any::<It>() { It::MessagesPerSecond { .. } | It::BytesPerSecond { .. } => {} }
    let _: std::cmp::Ordering = It::compare(any::<It>(), any::<&lib::worker::TopicRate>(), any::<&lib::worker::TopicRate>());
};
const _: fn() = || {
    use lib::worker::TopicRate as It;
    let _ = It { messages_per_second: any::<f64>(), bytes_per_second: any::<f64>() };
    let _: () = It::add(any::<&mut It>(), any::<lib::worker::TopicRate>());
};
const _: fn() = || {
    use lib::worker::TopicsRequest as It;
    let _ = It::Levels { prefix: any::<String>(), after: any::<Option<String>>(), count: any::<usize>(), answer: any::<tokio::sync::oneshot::Sender<(lib::trie::LevelList<lib::worker::SeenLevel>, bool)>>() };
    let _ = It::One(any::<String>(), any::<tokio::sync::oneshot::Sender<Option<lib::worker::SeenTopic>>>());
    let _ = It::Busiest { order: any::<lib::worker::TopicOrder>(), count: any::<usize>(), answer: any::<tokio::sync::oneshot::Sender<Vec<(std::sync::Arc<str>, lib::worker::TopicRate)>>>() };
    let _ = It::Names { prefix: any::<String>(), after: any::<String>(), answer: any::<tokio::sync::oneshot::Sender<(Vec<(std::sync::Arc<str>, bool, f64)>, bool)>>() };
    match any::<It>() { It::Levels { .. } | It::One { .. } | It::Busiest { .. } | It::Names { .. } => {} }
};
const _: fn() = || { use lib::worker::UserConnections as It; let _ = It { user: any::<std::sync::Arc<str>>(), connections: any::<u64>() }; };
use lib::worker::WorkerChannels as _;
const _: fn() = || { use lib::worker::WorkerConfig as It; let _ = It { index: any::<u16>(), node: any::<lib::identity::NodeId>(), auth: any::<lib::auth::AuthHandle>(), seed: any::<u64>(), id_seed: any::<[u8; 32]>(), clock: any::<lib::clock::Clock>(), memory: any::<std::sync::Arc<lib::memory::MemoryUse>>(), client_log: any::<std::sync::Arc<_>>(), spans: any::<Option<_>>() }; };
const _: fn() = || { use lib::worker::WorkerHandle as It; let _ = It { commands: any::<tokio::sync::mpsc::UnboundedSender<Vec<lib::shard::bus::ToWorker>>>(), accepted: any::<tokio::sync::mpsc::Sender<lib::listener::Accepted>>(), admin_requests: any::<tokio::sync::mpsc::Sender<lib::worker::AdminRequest>>(), counters: any::<std::sync::Arc<lib::worker::PublishedCounters>>() }; };
const _: fn() = || { use lib::worker::channels as It; let _: Vec<(lib::worker::WorkerChannels, lib::worker::WorkerHandle)> = It(any::<u16>(), any::<&tokio::sync::mpsc::UnboundedSender<Vec<lib::shard::bus::ToCluster>>>()); };
const _: fn() = || { use lib::worker::run as It; let _ = async { let _: () = It(any::<lib::worker::WorkerConfig>(), any::<lib::worker::WorkerChannels>()).await; }; };
const _: fn() = || { use lib::worker::spawn as It; let _: std::io::Result<()> = It(any::<lib::worker::WorkerConfig>(), any::<lib::worker::WorkerChannels>()); };
const _: fn() = || { fn has<S, Subject>() where S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Send, Subject: ?Sized + lib::transport::Duplex {} fn check<S>() where S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Send { has::<S, S>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::Acl>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::auth::AclError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::auth::AclMode>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::Algorithm>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::AuthHandle>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::AuthResult>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::Checked>(); };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::auth::Claim<'a>>(); } };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::auth::Client<'a>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::ClientIdRule>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + std::fmt::Debug {} has::<lib::auth::Confinement>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + std::fmt::Debug {} has::<lib::auth::DeviceRules>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::Exchange>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::Grant>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::Granted>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::Issuer>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::IssuerSettings>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::KeySet>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::KeySource>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::Login>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::LoginServer>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::LoginServerSettings>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin {} has::<lib::auth::PasswordChecker>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::auth::PasswordError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::Passwords>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::Policy>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::Proofs>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::Question>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::auth::ScramError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {} has::<lib::auth::ScramVerifier>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::Verdict>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::auth::Verifier>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {} has::<lib::auth::Warning>(); };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Default {} fn check<'a>() { has::<lib::auth::WrittenPassword<'a>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize {} has::<lib::auth::verified::Page>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::auth::verified::Position>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin {} has::<lib::auth::verified::VerifiedPasswords>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::AdminAccess>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::FromArgMatches + clap::Subcommand + std::fmt::Debug {} has::<lib::cli::BackupAction>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::BackupArguments>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::FromArgMatches + clap::Subcommand + std::fmt::Debug {} has::<lib::cli::BanQuestion>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::Banned>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::CertificatesArguments>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::CommandFactory + clap::FromArgMatches + clap::Parser + std::fmt::Debug {} has::<lib::cli::Cli>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::FromArgMatches + clap::Subcommand + std::fmt::Debug {} has::<lib::cli::ClientQuestion>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::FromArgMatches + clap::Subcommand + std::fmt::Debug {} has::<lib::cli::Command>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::CtlArguments>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::DeclarationFlags>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::DeclareArguments>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::EmqxUsers>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::ImportArguments>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::FromArgMatches + clap::Subcommand + std::fmt::Debug {} has::<lib::cli::ImportFiles>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::ImportSource>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::ImportTarget>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::LocalArguments>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::FromArgMatches + clap::Subcommand + std::fmt::Debug {} has::<lib::cli::MonitoringQuestion>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::MosquittoConf>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::MosquittoFiles>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::MqttAccess>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + clap::ValueEnum + std::fmt::Debug {} has::<lib::cli::Output>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::PasswdArguments>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + std::fmt::Debug {} has::<lib::cli::PasswdOptions>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::PresenceArguments>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::PublishArguments>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::FromArgMatches + clap::Subcommand + std::fmt::Debug {} has::<lib::cli::PublishQuestion>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::FromArgMatches + clap::Subcommand + std::fmt::Debug {} has::<lib::cli::Question>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::FromArgMatches + clap::Subcommand + std::fmt::Debug {} has::<lib::cli::QueueQuestion>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::RebalanceArguments>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::RecoverArguments>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::RefusalsArguments>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cli::Replay>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cli::RetainedDeletion>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::Run>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::FromArgMatches + clap::Subcommand + std::fmt::Debug {} has::<lib::cli::SessionAction>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cli::SessionListing>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::FromArgMatches + clap::Subcommand + std::fmt::Debug {} has::<lib::cli::SessionQuestion>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::SubscriptionsOf>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::TopArguments>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + clap::ValueEnum + std::fmt::Debug {} has::<lib::cli::TopOrder>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::TopicArguments>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::FromArgMatches + clap::Subcommand + std::fmt::Debug {} has::<lib::cli::TopicQuestion>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + clap::Args + clap::FromArgMatches + std::fmt::Debug {} has::<lib::cli::TopicsArguments>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::clock::Clock>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::control::restore::Restore>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::control::restore::RestoreStep>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::control::state::Answered>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + lib::replication::StateMachine<Effect = lib::cluster::control::state::Answered, Draft = ()> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::control::state::Control>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::control::state::ControlAnswer>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::control::state::ControlCommand>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::control::state::Joiner>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::control::state::Member>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::control::state::MemberState>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::control::state::Proposal>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::control::status::DamagedReplica>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::control::status::FillCause>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::control::status::Lag>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::control::status::MemberReport>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::control::status::MemberStatus>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::control::status::Overflowed>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::control::status::Overflows>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::control::status::Overview>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::control::status::Report>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::control::status::ShardReport>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::control::status::Stage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::control::status::Status>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::cluster::node::api::BootstrapError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin {} has::<lib::cluster::node::api::ClusterChannels>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Unpin {} has::<lib::cluster::node::api::ClusterConfig>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::node::api::ClusterHandle>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::node::api::ClusterRequest>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Unpin {} has::<lib::cluster::node::api::ClusterWorld>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::cluster::node::api::FactorError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::cluster::node::api::FinalizeError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Unpin {} has::<lib::cluster::node::api::Founding>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::node::api::Inquiry>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::cluster::node::api::LeaveError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::node::api::LedSessions>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::node::api::MemberAnswer>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::node::api::Peek>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + From<lib::shard::message_queue::CatalogError> + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::cluster::node::api::QueueError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::node::api::QueueRequest>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::node::api::SessionRequest>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Unpin {} has::<lib::cluster::node::api::TakeOver>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + From<lib::shard::ban::BanError> + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::cluster::node::bans::BanFailure>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::node::bans::BanRequest>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::node::recovery::RecoveryPlan>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::node::retained::RetainedRequest>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::node::retained::RetainedSearch>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::node::retained::Searched>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::transport::frames::Frame>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::transport::frames::Hello>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::transport::frames::Peer>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::cluster::transport::frames::RouteFrame>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::hash::Hash {} has::<lib::cluster::transport::frames::RouteSource>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::transport::link::Lane>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + From<std::io::Error> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::cluster::transport::link::LinkError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Send + Unpin {} has::<lib::cluster::transport::link::Outbound>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::cluster::transport::links::CallError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Unpin {} has::<lib::cluster::transport::links::Links>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Send + Sync + Unpin + lib::cluster::transport::net::Net + std::fmt::Debug {} has::<lib::cluster::transport::net::alone::AloneNet>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Unpin {} has::<lib::cluster::transport::net::memory::MemoryNet>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin {} has::<lib::cluster::transport::net::tls::Tls>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::transport::net::tls::TlsFiles>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + lib::cluster::transport::net::Net {} has::<lib::cluster::transport::net::tls::TlsNet>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Unpin {} has::<lib::cluster::transport::pace::Pace>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Send + Unpin + std::fmt::Debug {} has::<lib::cluster::transport::tasks::EndOfTurn>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::cluster::transport::tasks::Tasks>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::fmt::Display {} has::<lib::cluster_version::ClusterVersion>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::config::Admin>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::CertificateFiles>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::config::ClientCertificates>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::config::Config>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::config::ConfigError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::config::Devices>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::config::Listen>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::config::ListenTls>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {} has::<lib::config::Network>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::config::Peers>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::config::StorageSize>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::config::TlsVersion>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::config::UserFrom>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::Admin>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::Auth>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::Cluster>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::Devices>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::File>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::Jwt>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::Limits>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::Listener>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::ListenerTls>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::Logging>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::LoginServer>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::Node>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::PeerTls>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::Presence>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::Queues>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::Replication>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::Sessions>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::SharedSubscriptions>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::Storage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::config::file::Telemetry>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::faults::Bug>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::hash::Hash {} has::<lib::identity::ConnectionId>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::fmt::Display + std::hash::Hash {} has::<lib::identity::GroupId>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::identity::HashSeed>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::hash::Hash {} has::<lib::identity::Incarnation>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Send + Sync + Unpin + std::fmt::Debug + std::hash::BuildHasher {} has::<lib::identity::KeyedHash>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::fmt::Display + std::hash::Hash {} has::<lib::identity::NodeId>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::hash::Hash {} has::<lib::identity::NodeIncarnation>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::identity::Principal>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::hash::Hash {} has::<lib::identity::ShardId>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::latency::Latencies>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::latency::PublishedLatencies>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::ser::Serialize + std::fmt::Debug {} has::<lib::limits::ClientLimits>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Unpin {} has::<lib::listener::Accepted>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::listener::Certificates>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::listener::ClientCapacity>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::listener::ConnectionInfo>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug + std::ops::Deref<Target = lib::listener::ListenerState> {} has::<lib::listener::ConnectionPermit>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + From<std::io::Error> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::listener::HandshakeError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::listener::ListenerState>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Unpin {} has::<lib::listener::PendingConnection>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin {} has::<lib::listener::TurnTaking>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin {} has::<lib::listener::tls::Loaded>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::local::Access>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::local::Cluster>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::local::Local>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::log_format::Lines>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + std::fmt::Debug {} has::<lib::log_format::LogFormat>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::memory::MemoryUse>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::memory::Pressure>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + From<&'static lib::message::Message> + From<lib::message::Message> + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::message::EncodedMessage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::ops::Deref<Target = lib::message::MessageFields> {} has::<lib::message::Message>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::ser::Serialize + std::fmt::Debug {} has::<lib::message::MessageFields>(); };
const _: fn() = || { fn has<'de, 'm, Subject>() where 'de: 'm, Subject: ?Sized + serde::de::Deserialize<'de> {} fn check<'de, 'm>() where 'de: 'm { has::<lib::message::MessageView<'m>>(); } };
const _: fn() = || { fn has<'m, Subject>() where Subject: ?Sized + Clone + Copy + Default + Send + Sync + Unpin + std::fmt::Debug {} fn check<'m>() { has::<lib::message::MessageView<'m>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::hash::Hash {} has::<lib::message::QoS>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::message::Subscription>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::message::SubscriptionOptions>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin {} has::<lib::node::Node>(); };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::protocol::Acknowledgement<'a>>(); } };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::protocol::Auth<'a>>(); } };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::protocol::ConnAck<'a>>(); } };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::protocol::Connect<'a>>(); } };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::protocol::Disconnect<'a>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + From<lib::protocol::ProtocolError> + From<lib::protocol::ReasonCode> + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {} has::<lib::protocol::Explained>(); };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::protocol::Filter<'a>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::protocol::Frame>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::protocol::Glimpse>(); };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::protocol::Packet<'a>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::protocol::PacketType>(); };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::protocol::Properties<'a>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::protocol::PropertiesBuilder>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::protocol::PropertyId>(); };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::protocol::PropertyValue<'a>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::protocol::ProtocolError>(); };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::protocol::Publish<'a>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::protocol::PublishLayout>(); };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::protocol::PublishParts<'a>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {} has::<lib::protocol::ReasonCode>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + From<&'static str> + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {} has::<lib::protocol::ReasonString>(); };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::protocol::SubAck<'a>>(); } };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::protocol::Subscribe<'a>>(); } };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::protocol::SubscribeFilters<'a>>(); } };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::protocol::Unsubscribe<'a>>(); } };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::protocol::UnsubscribeFilters<'a>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {} has::<lib::protocol::Version>(); };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::protocol::WillView<'a>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::rate::LimitedConnection>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::rate::LimitedUsers>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::rate::SendRate>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::rate::Sent>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::rate::UserLimits>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::reload::AdminTokens>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::reload::ReloadRequest>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Unpin {} has::<lib::reload::Reloader>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + schemars::JsonSchema + serde::ser::Serialize + std::fmt::Debug {} has::<lib::reload::Report>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::replication::Arriving>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Unpin {} has::<lib::replication::Capture>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::replication::ChangeError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::replication::Compaction>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::replication::Copy>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::replication::Footprint>(); };
const _: fn() = || { fn has<S, Subject>() where S: lib::replication::StateMachine, Subject: ?Sized + Clone + Unpin {} fn check<S>() where S: lib::replication::StateMachine { has::<S, lib::replication::Group<S>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + From<Vec<u8>> + PartialEq + Unpin + std::fmt::Debug {} has::<lib::replication::Image>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::replication::Leadership>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::replication::Observation>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::replication::Position>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::replication::ProposeError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::replication::Removal>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::replication::ReplicationStatus>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::replication::Settings>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::replication::StateSize>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::replication::TransportError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::replication::Urgency>(); };
const _: fn() = || { fn has<'r, Subject>() where Subject: ?Sized + Clone + Copy + Unpin {} fn check<'r>() { has::<lib::router::Found<'r>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::router::InterestChange>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::router::Partition>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Send + Unpin {} has::<lib::router::Router>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::router::Subscriber>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::router::Subscribers>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::AbsentSessions>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::AbsentWanted>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Ack>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::Attached>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Close>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::CloseCause>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + From<lib::shard::presence::PresenceCommand> + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Command>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Delivery>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Destination>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::Effect>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Entry>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Evicted>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::Expected>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Fanout>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Holder>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::ListedSession>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::LongQueue>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::NewOwner>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::NewerTopics>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Numbered>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Open>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Outcome>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Overflow>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Owner>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::Page>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::PeekedMessage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::shard::PolicyError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::ProposedPages>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::PublishOnce>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::QueueClass>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::QueueLimits>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::QueuePlace>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::QueuePolicy>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Unpin {} has::<lib::shard::QueueRead>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::QueueUsage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::fmt::Display {} has::<lib::shard::QueuedId>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Redistribute>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Refusal>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Relayed>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Removal>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::RetainedLevel>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::RetainedPosition>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Sender>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::SessionList>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::SessionOrder>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::SessionPlace>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin {} has::<lib::shard::SessionRanking>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::SessionsWanted>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Unpin + lib::replication::StateMachine<Effect = lib::shard::Effect> {} has::<lib::shard::Shard>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::ShardLimits>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::SharedGroup>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::SharedGroups>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::StoredSession>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Subscribed>(); };
const _: fn() = || { fn has<'w, Subject>() where Subject: ?Sized + Send + Sync + Unpin {} fn check<'w>() { has::<lib::shard::Subscribers<'w>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Subscriptions>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::SubscriptionsOf>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::ops::AddAssign {} has::<lib::shard::Totals>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::Unassigned>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::Will>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::WillPlace>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::WillTopic>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::BackupAnswer>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::BackupRequest>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::BroadcastRecord>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::CaptureAnswer>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::CaptureRequest>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::Cut>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::shard::backup::Failure>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::backup::InTransit>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::Obstacle>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::OutboxPositions>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::PartitionRecord>(); };
const _: fn() = || { fn has<'s, Subject>() where Subject: ?Sized + Unpin {} fn check<'s>() { has::<lib::shard::backup::Piece<'s>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::ProgressRecord>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::QueuedRecord>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::Receiver>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::Record>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::RestoreAnswer>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::RestoreBatch>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::RestoreRequest>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::Restored>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::SessionRecord>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::ShardPosition>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::backup::StoredRecord>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::fmt::Display {} has::<lib::shard::ban::Ban>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::ban::BanChange>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::shard::ban::BanError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::fmt::Display {} has::<lib::shard::ban::BanKind>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::ban::Bans>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::bus::AwaitsTaking>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::bus::Fallback>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::bus::Flow>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::bus::ForwardedAs>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::bus::Interest>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::bus::LeaseEnd>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::bus::PeerMessage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::bus::Recipient>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::bus::RouteChange>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {} has::<lib::shard::bus::RouteOwner>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::bus::SelectionRequest>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::bus::ToCluster>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::bus::ToWorker>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::Catalog>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + From<lib::shard::PolicyError> + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::shard::message_queue::CatalogError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::Change>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::Declaration>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::DeclaredQueue>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::GroupDeclaration>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::GroupStatus>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::message_queue::LeaseAddress>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + std::fmt::Debug {} has::<lib::shard::message_queue::LeaseKind>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::MemberCommand>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::hash::Hash {} has::<lib::shard::message_queue::Membership>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::fmt::Display {} has::<lib::shard::message_queue::MessageId>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::MessagePage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::Order>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + std::fmt::Debug {} has::<lib::shard::message_queue::Origin>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Unpin {} has::<lib::shard::message_queue::PageRead>(); };
const _: fn() = || { fn has<'a, Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'a>() { has::<lib::shard::message_queue::PartitionAddress<'a>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::hash::Hash {} has::<lib::shard::message_queue::PartitionId>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::PartitionStatus>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::Query>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::QueryAnswer>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::QueueCommand>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::hash::Hash {} has::<lib::shard::message_queue::QueueId>(); };
const _: fn() = || { fn has<'r, Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} fn check<'r>() { has::<lib::shard::message_queue::QueueRoute<'r>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::QueuedMessage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::Start>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::Verdict>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin {} has::<lib::shard::message_queue::pages::NextPage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::pages::Opened>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::pages::PageAnswer>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::pages::PageQuery>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::pages::Progress>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::pages::Reader>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::message_queue::pages::ReaderAnswer>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::pages::ReaderCommand>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::message_queue::pages::ReaderRequest>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::pages::Span>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::message_queue::pages::Surplus>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Unpin {} has::<lib::shard::message_queue::pages::UnreadPage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::presence::Event>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::presence::Listing>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::presence::Payload>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::presence::Peer>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::presence::PresenceCommand>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::presence::Reason>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::presence::Routed>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::presence::State>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::presence::Wanted>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::space::Histogram>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::space::LargeQueue>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::space::Limits>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::space::Outlook>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::space::PartitionUsage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::space::QueueName>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::space::SessionSizes>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::space::SpaceCommand>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::space::Usage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::space::quota::Quota>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::space::quota::QuotaCommand>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::space::quota::QuotaLimits>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::space::quota::QuotaOrder>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::space::quota::QuotaOutlook>(); };
const _: fn() = || { fn has<'de, Subject>() where lib::shard::space::quota::QuotaOutlook: Default, Subject: ?Sized + serde::de::Deserialize<'de> {} fn check<'de>() where lib::shard::space::quota::QuotaOutlook: Default { has::<lib::shard::space::quota::QuotaOutlook>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::shard::space::quota::QuotaUsage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug + std::ops::Deref<Target = [lib::shard::space::quota::Quota]> {} has::<lib::shard::space::quota::Quotas>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::shard::window::Window>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::stop_signals::StopSignals>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::Budget>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::Crash>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::Damage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::Demand>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Unpin {} has::<lib::storage::ExclusiveGroup>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::Faults>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + lib::storage::Disk {} has::<lib::storage::FileDisk>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::Fill>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Unpin {} has::<lib::storage::GroupLog>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::Health>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::Limits>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Unpin {} has::<lib::storage::Log>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Send + Unpin + lib::storage::Disk {} has::<lib::storage::MemoryDisk>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::Options>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::Place>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::PostgresPlace>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + Ord + PartialEq + PartialOrd + std::fmt::Debug {} has::<lib::storage::Pressure>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Unpin {} has::<lib::storage::PurgeHold>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::QueueRoom>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::Recovered>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::RedisPlace>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Unpin {} has::<lib::storage::Reservation>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::Sample>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Unpin {} has::<lib::storage::SegmentFiles>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Unpin + lib::storage::Disk {} has::<lib::storage::SimulatedDisk>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::SizeLimit>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Unpin {} has::<lib::storage::SnapshotReader>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Unpin {} has::<lib::storage::SnapshotWriter>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::Space>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin {} has::<lib::storage::Store>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Unpin {} has::<lib::storage::StoredSnapshot>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::Torn>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::Usage>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::disk::Durability>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::storage::disk::Extent>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {} has::<lib::storage::disk::FileName>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {} has::<lib::storage::disk::WriteError>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + From<std::net::SocketAddr> + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {} has::<lib::transport::ClientAddress>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::transport::Quiet>(); };
const _: fn() = || { fn has<'s, Subject>() where Subject: ?Sized + Send + Sync + Unpin {} fn check<'s>() { has::<lib::transport::SendBuffer<'s>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Unpin {} has::<lib::transport::Stream>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Unpin {} has::<lib::transport::WebSocket>(); };
const _: fn() = || { fn has<'de, T, Subject>() where T: serde::de::Deserialize<'de>, Subject: ?Sized + serde::de::Deserialize<'de> {} fn check<'de, T>() where T: serde::de::Deserialize<'de> { has::<T, lib::trie::LevelList<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: Clone, Subject: ?Sized + Clone {} fn check<T>() where T: Clone { has::<T, lib::trie::LevelList<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: PartialEq, Subject: ?Sized + PartialEq {} fn check<T>() where T: PartialEq { has::<T, lib::trie::LevelList<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: Send, Subject: ?Sized + Send {} fn check<T>() where T: Send { has::<T, lib::trie::LevelList<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: Sync, Subject: ?Sized + Sync {} fn check<T>() where T: Sync { has::<T, lib::trie::LevelList<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: Unpin, Subject: ?Sized + Unpin {} fn check<T>() where T: Unpin { has::<T, lib::trie::LevelList<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: serde::ser::Serialize, Subject: ?Sized + serde::ser::Serialize {} fn check<T>() where T: serde::ser::Serialize { has::<T, lib::trie::LevelList<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: std::fmt::Debug, Subject: ?Sized + std::fmt::Debug {} fn check<T>() where T: std::fmt::Debug { has::<T, lib::trie::LevelList<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where Subject: ?Sized + Default + Unpin {} fn check<T>() { has::<T, lib::trie::LevelMap<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: Clone, Subject: ?Sized + Clone {} fn check<T>() where T: Clone { has::<T, lib::trie::LevelMap<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: Send, Subject: ?Sized + Send {} fn check<T>() where T: Send { has::<T, lib::trie::LevelMap<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: Sync, Subject: ?Sized + Sync {} fn check<T>() where T: Sync { has::<T, lib::trie::LevelMap<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: std::fmt::Debug, Subject: ?Sized + std::fmt::Debug {} fn check<T>() where T: std::fmt::Debug { has::<T, lib::trie::LevelMap<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where Subject: ?Sized + Unpin {} fn check<T>() { has::<T, lib::trie::LevelPage<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: Clone, Subject: ?Sized + Clone {} fn check<T>() where T: Clone { has::<T, lib::trie::LevelPage<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: Send, Subject: ?Sized + Send {} fn check<T>() where T: Send { has::<T, lib::trie::LevelPage<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: Sync, Subject: ?Sized + Sync {} fn check<T>() where T: Sync { has::<T, lib::trie::LevelPage<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: std::fmt::Debug, Subject: ?Sized + std::fmt::Debug {} fn check<T>() where T: std::fmt::Debug { has::<T, lib::trie::LevelPage<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where Subject: ?Sized + Default {} fn check<T>() { has::<T, lib::trie::Trie<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: Clone, Subject: ?Sized + Clone {} fn check<T>() where T: Clone { has::<T, lib::trie::Trie<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: Send, Subject: ?Sized + Send {} fn check<T>() where T: Send { has::<T, lib::trie::Trie<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: Sync, Subject: ?Sized + Sync {} fn check<T>() where T: Sync { has::<T, lib::trie::Trie<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: Unpin, Subject: ?Sized + Unpin {} fn check<T>() where T: Unpin { has::<T, lib::trie::Trie<T>>(); } };
const _: fn() = || { fn has<T, Subject>() where T: std::fmt::Debug, Subject: ?Sized + std::fmt::Debug {} fn check<T>() where T: std::fmt::Debug { has::<T, lib::trie::Trie<T>>(); } };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::worker::AdminRequest>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Eq + Ord + PartialEq + PartialOrd + std::fmt::Debug {} has::<lib::worker::Candidate>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::worker::CandidatesWanted>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::worker::ClientOrder>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::worker::ClientSearch>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + serde::ser::Serialize + std::fmt::Debug {} has::<lib::worker::ClientTraffic>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Eq + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::worker::ClientsWanted>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + serde::ser::Serialize + std::fmt::Debug {} has::<lib::worker::ConnectedClient>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::worker::Counters>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::worker::FoundClients>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + serde::ser::Serialize + std::fmt::Debug {} has::<lib::worker::MeteredClient>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Default + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::worker::PublishedCounters>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + std::fmt::Debug {} has::<lib::worker::RebalanceRequest>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::worker::SeenLevel>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::worker::SeenTopic>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::worker::TopicOrder>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Copy + Default + PartialEq + Send + Sync + Unpin + for<'de> serde::de::Deserialize<'de> + serde::ser::Serialize + std::fmt::Debug {} has::<lib::worker::TopicRate>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::worker::TopicsRequest>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Eq + PartialEq + Send + Sync + Unpin + serde::ser::Serialize + std::fmt::Debug {} has::<lib::worker::UserConnections>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Send + Sync + Unpin {} has::<lib::worker::WorkerChannels>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::worker::WorkerConfig>(); };
const _: fn() = || { fn has<Subject>() where Subject: ?Sized + Clone + Send + Sync + Unpin + std::fmt::Debug {} has::<lib::worker::WorkerHandle>(); };
