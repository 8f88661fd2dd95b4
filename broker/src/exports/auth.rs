//! Authentication and authorization of clients.

pub use mqtt_auth::{
    Acl, AclError, AclMode, Algorithm, Answer, AskLogin, AuthHandle, AuthResult, Checked, Claim, Client, ClientIdRule,
    Exchange, Grant, Granted, Issuer, IssuerSettings, KeySet, KeySource, Login, LoginServer, LoginServerSettings,
    PARTLY_READABLE, PasswordChecker, PasswordError, Passwords, Policy, Proofs, Question, SCRAM_METHOD, ScramError,
    ScramVerifier, TOKEN_METHOD, Verdict, Verifier, Warning, entries, exchange, hash_password, is_bridge_state,
    is_reserved, without_user,
};
#[doc(hidden)]
pub use mqtt_auth::{
    Confinement, DeviceRules, WrittenPassword, check_user_name, generate_password, line_count, without_previous,
    without_users,
};

/// Limits of clients, which change with the policy, and of password checks, tokens and the login server.
pub mod limits {
    pub use mqtt_auth::limits::{
        CHECK_COPIES_MAX, CHECK_DELAY_MAX, CHECK_DELAY_MIN, CHECK_FAILURES_FREE, CHECK_FAILURES_KNOWN_MAX,
        CHECK_FAILURES_REMEMBERED, CHECK_NAME_BYTES_MAX, CHECK_PENDING_PER_USER_MAX, CHECK_QUEUE_BYTES_MAX,
        CHECK_QUEUE_MAX, CHECKED_REMEMBERED, CHECKED_REMEMBERED_MAX, ClientLimits, LOGIN_ANSWER_BYTES_MAX,
        LOGIN_ANSWERS_BYTES_MAX, LOGIN_QUESTIONS_MAX, TOKEN_KEYS_MAX, TOKEN_KEYS_PAUSE, TOKEN_RULES_MAX,
        TOKEN_USER_BYTES_MAX, TOKEN_WAITING_BYTES_MAX, TOKEN_WAITING_BYTES_MIN, WAITING_ITEMS_DEFAULT,
    };
}

/// Asks an HTTP server about logins.
pub mod login_server {
    pub use mqtt_auth::login_server::connect;
}

#[doc(hidden)]
pub mod verified {
    pub use mqtt_auth::verified::{Page, Position, VerifiedPasswords};
}
