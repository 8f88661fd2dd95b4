//! The login server of `auth.http`.

use std::path::PathBuf;

use mqtt_settings_macro::forms;
use serde_json::Value;

use crate::schema::rules;
use crate::secrets::{CA_KEY, SecretKey, TOKEN_KEY};

#[forms(broker)]
mod declaration {
    /// An HTTP server that decides about logins that neither a password of the broker nor a token decides.
    #[derive(Clone, Debug)]
    #[schemars(extend("x-kubernetes-validations" = server_rules()))]
    pub struct LoginServer {
        /// Address (`https://…`) to which brokers send one POST request for each login.
        ///
        /// Address (`https://…`) to which the broker sends one POST request for each login.
        /// Default: required.
        /// Reload: yes.
        #[schemars(length(min = 1, max = 2048))]
        pub url: String,

        /// Allow `http://` in `url`, which sends passwords unencrypted. Defaults to false.
        ///
        /// Accept `http://` to other machines. Whoever is on the way can then read passwords and forge answers.
        /// Default: `false`.
        /// Reload: yes.
        pub allow_plain_http: Option<bool>,

        /// Secret with the certificate authority of the server (PEM). `key` defaults to `ca.crt`. Unset: those that the system trusts.
        ///
        /// Certificate authority of the server (PEM).
        /// Default: those that the system trusts.
        /// Reload: yes.
        #[file(ca_file: Option<PathBuf>)]
        #[rendered(self.ca_secret.as_ref().map(|secret| secret.or(CA_KEY)))]
        pub ca_secret: Option<SecretKey>,

        /// Secret with a token that the requests have in `Authorization: Bearer`. `key` defaults to `token`.
        ///
        /// File with a token that the requests have in `Authorization: Bearer`.
        /// Default: none.
        /// Reload: yes.
        #[file(token_file: Option<PathBuf>)]
        #[rendered(self.token_secret.as_ref().map(|secret| secret.or(TOKEN_KEY)))]
        pub token_secret: Option<SecretKey>,

        /// How long an answer may take, in milliseconds. Defaults to 2000.
        ///
        /// How long an answer may take.
        /// Default: `2000`.
        /// Range: 100 to 10000.
        /// Reload: yes.
        #[schemars(range(min = 100, max = 10000))]
        pub timeout_ms: Option<u64>,

        /// How many seconds an answer is valid for the same client with the same password and address. 0: the server is asked each time. Defaults to 60.
        ///
        /// How long an answer is valid for the same client with the same password and address. 0: ask each time.
        /// Default: `60`.
        /// Range: 0 to 3600.
        /// Reload: yes.
        #[schemars(range(min = 0, max = 3600))]
        pub cache_seconds: Option<u64>,

        /// What happens while the server does not answer: `Refuse` tells clients to try again later, `AllowKnown` accepts those that the same
        /// broker has accepted before with the same password and address. Defaults to `Refuse`.
        ///
        /// What happens during an outage of the server (no answer, status 408, 429 or 5xx, or 407 from a proxy): `refuse` tells clients
        /// to try again later; `allow_known` accepts those that it has accepted before with the same password and address, on the same node.
        /// Default: `refuse`.
        /// Reload: yes.
        pub without_answer: Option<WithoutAnswer>,

        /// For how many seconds after the server has last accepted a client `AllowKnown` admits it. Defaults to 86400.
        ///
        /// For how long after the server has last accepted a client `allow_known` admits it.
        /// Default: `86400`.
        /// Range: 1 to 31536000.
        /// Reload: yes.
        #[schemars(range(min = 1, max = 31_536_000))]
        pub known_seconds: Option<u64>,

        /// The form of requests and answers: `Native`, or `Emqx` for a server that was written for EMQX 5 or later. Defaults to `Native`.
        ///
        /// The form of requests and answers: `native`, or `emqx` for a server that was written for EMQX 5 or later.
        /// Default: `native`.
        /// Reload: yes.
        #[rendered(self.format.filter(|format| *format != LoginFormat::Native))]
        pub format: Option<LoginFormat>,
    }

    /// The form of requests and answers.
    pub enum LoginFormat {
        /// That of this broker.
        Native,
        /// That of EMQX.
        Emqx,
    }

    /// What happens while the server does not answer.
    pub enum WithoutAnswer {
        /// Clients are told to try again later.
        Refuse,
        /// Who was accepted before is accepted.
        AllowKnown,
    }
}

fn server_rules() -> Value {
    rules([(
        "self.url.startsWith('https://') || (self.url.startsWith('http://') && has(self.allowPlainHttp) && self.allowPlainHttp)",
        "auth.http: url must begin with https:// unless allowPlainHttp is set, passwords are sent there",
    )])
}
