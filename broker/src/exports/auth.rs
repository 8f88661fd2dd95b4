//! Authentication and authorization of clients.

pub use mqtt_auth::{
    Acl, AclError, AclMode, Client, ClientIdRule, Exchange, Grant, Granted, KeySet, PARTLY_READABLE, PasswordError,
    SCRAM_METHOD, ScramError, ScramVerifier, TOKEN_METHOD, Verifier, Warning, entries, hash_password, is_bridge_state,
    is_reserved, without_user,
};
#[doc(hidden)]
pub use mqtt_auth::{
    Confinement, DeviceRules, WrittenPassword, check_user_name, generate_password, line_count, without_previous,
    without_users,
};

pub use crate::released::auth::checking::{Checked, PasswordChecker, Verdict};
pub use crate::released::auth::handle::{AuthHandle, AuthResult, Claim};
pub use crate::released::auth::passwords::{Passwords, Proofs};
pub use crate::released::auth::policy::{Policy, exchange};
pub use crate::released::auth::server::{Answer, AskLogin, LoginServer, LoginServerSettings, Question};
pub use crate::released::auth::tokens::{Algorithm, Issuer, IssuerSettings, KeySource, Login};

/// Limits of clients, which change with the policy, and of password checks, tokens and the login server.
pub mod limits {
    pub use mqtt_auth::limits::{
        CHECK_COPIES_MAX, CHECK_DELAY_MAX, CHECK_DELAY_MIN, CHECK_FAILURES_FREE, CHECK_FAILURES_KNOWN_MAX,
        CHECK_FAILURES_REMEMBERED, CHECK_NAME_BYTES_MAX, CHECK_PENDING_PER_USER_MAX, CHECK_QUEUE_BYTES_MAX,
        CHECK_QUEUE_MAX, CHECKED_REMEMBERED, CHECKED_REMEMBERED_MAX, LOGIN_ANSWER_BYTES_MAX, LOGIN_ANSWERS_BYTES_MAX,
        LOGIN_QUESTIONS_MAX, TOKEN_KEYS_MAX, TOKEN_KEYS_PAUSE, TOKEN_RULES_MAX, TOKEN_USER_BYTES_MAX,
        TOKEN_WAITING_BYTES_MAX, TOKEN_WAITING_BYTES_MIN, WAITING_ITEMS_DEFAULT,
    };

    pub use crate::released::auth::limits::ClientLimits;
}

/// Asks an HTTP server about logins.
pub mod login_server {
    pub use crate::released::auth::server::connect;
}

#[doc(hidden)]
pub mod verified {
    pub use mqtt_auth::verified::{Page, Position};

    pub use crate::released::auth::checking::VerifiedPasswords;
}
