//! An issuer of signed tokens.

use std::collections::BTreeMap;
use std::path::PathBuf;

use mqtt_settings_macro::forms;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::render::unless_empty;
use crate::schema::rules;
use crate::secrets::{CA_KEY, JWKS_KEY, SecretKey, SourceSecret};
use crate::template::Template;

#[forms(broker)]
mod declaration {
    // Only brokers parse placeholders.
    #[only(resource)]
    type Template = String;

    /// An issuer of signed tokens (JSON Web Tokens, OpenID Connect).
    #[derive(Clone, Debug)]
    #[schemars(extend("x-kubernetes-validations" = issuer_rules()))]
    pub struct Jwt {
        /// The claim `iss` of the tokens, such as `https://login.example.com/`.
        ///
        /// The claim `iss` of the tokens, such as `https://login.example.com/`.
        /// Default: none; `any_issuer` is required instead.
        /// Reload: yes.
        // It is the key of `auth.jwt`, and Kubernetes demands a default of a key that is not required.
        #[serde(default)]
        #[schemars(length(max = 1024))]
        #[file(issuer: Option<String>)]
        #[rendered(unless_empty(&self.issuer))]
        pub issuer: String,

        /// Accept tokens with any `iss` or none, instead of naming `issuer`. Defaults to false.
        ///
        /// Accept tokens with any issuer, or none.
        /// Default: `false`.
        /// Reload: yes.
        pub any_issuer: Option<bool>,

        /// Names of this broker, one of which must be in the claim of `audienceClaim`.
        ///
        /// Names of this broker, one of which must be in the claim of `audience_claim`.
        /// Default: none; `any_audience` is required instead.
        /// Reload: yes.
        #[schemars(length(min = 1, max = 16), inner(length(min = 1, max = 1024)))]
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        #[rendered(unless_empty(&self.audience))]
        pub audience: Vec<String>,

        /// Accept tokens for any audience or none, instead of naming `audience`. Defaults to false.
        ///
        /// Accept tokens with any audience, or none: also those that the key has signed for other services.
        /// Default: `false`.
        /// Reload: yes.
        pub any_audience: Option<bool>,

        /// The claim with the audience, such as `azp`. Like `userClaim` and `rulesClaim`, it is a name, which may be a URL, or a path to a
        /// nested claim: `resource_access.mqtt.roles`. Defaults to `aud`, and to `client_id` in the access tokens of Amazon Cognito.
        ///
        /// The claim with the audience, such as `azp` or `client_id`. Like `user_claim` and `rules_claim`, it is a name, which may be a
        /// URL, or a path to a nested claim: `resource_access.mqtt.roles`.
        /// Default: `aud`; in a token without it that has `token_use: access` (Amazon Cognito), `client_id`.
        /// Reload: yes.
        #[schemars(length(min = 1, max = 253))]
        pub audience_claim: Option<String>,

        /// Secret with the public keys, a JSON Web Key Set. `key` defaults to `jwks.json`.
        ///
        /// File with the public keys of the issuer, a JSON Web Key Set. It is read again when it changes.
        /// Default: none; one of `jwks_file`, `jwks_url`, `public_key_file` and `secret_file` is required.
        /// Reload: yes.
        #[file(jwks_file: Option<PathBuf>)]
        #[rendered(self.jwks_secret.as_ref().map(|secret| secret.or(JWKS_KEY)))]
        pub jwks_secret: Option<SecretKey>,

        /// Address (`https://…`) of the public keys. If it does not answer, the last keys stay in force.
        ///
        /// Address (`https://…`) of the public keys. If it does not answer, the last keys stay in force.
        /// Default: none.
        /// Reload: yes.
        #[schemars(length(min = 1, max = 2048))]
        pub jwks_url: Option<String>,

        /// Secret with the certificate authority of `jwksUrl` (PEM). `key` defaults to `ca.crt`. Unset: those that the system trusts.
        ///
        /// Certificate authority of `jwks_url` (PEM).
        /// Default: those that the system trusts.
        /// Reload: yes.
        #[file(jwks_ca_file: Option<PathBuf>)]
        #[rendered(self.ca_secret.as_ref().map(|secret| secret.or(CA_KEY)))]
        pub ca_secret: Option<SecretKey>,

        /// How often the keys are fetched from `jwksUrl`, in seconds. Defaults to 300.
        ///
        /// How often the keys are fetched from `jwks_url`. A token that names an unknown key waits while they are fetched again.
        /// Default: `300`.
        /// Range: 10 to 86400.
        /// Reload: yes.
        #[schemars(range(min = 10, max = 86400))]
        #[file(jwks_refresh_seconds: Option<u64>)]
        pub refresh_seconds: Option<u64>,

        /// Allow `http://` in `jwksUrl`. Defaults to false.
        ///
        /// Accept `http://` to other machines in `jwks_url`. Whoever is on the way can then forge tokens.
        /// Default: `false`.
        /// Reload: yes.
        pub allow_plain_http: Option<bool>,

        /// Secret with a public key or a certificate (PEM).
        ///
        /// File with one public key or certificate (PEM).
        /// Default: none.
        /// Reload: yes.
        #[file(public_key_file: Option<PathBuf>)]
        pub public_key: Option<SourceSecret>,

        /// Secret with the shared key of HS256, HS384 and HS512. One final line break is dropped.
        ///
        /// File with the shared secret of `HS256`, `HS384` or `HS512`. Final line breaks do not count.
        /// Default: none.
        /// Reload: yes.
        #[file(secret_file: Option<PathBuf>)]
        pub secret: Option<SourceSecret>,

        /// The value of `secret` is itself in Base64. Defaults to false.
        ///
        /// That file has the secret in Base64.
        /// Default: `false`.
        /// Reload: yes.
        pub secret_base64: Option<bool>,

        /// Algorithms that tokens may be signed with. Defaults to RS256 and ES256, and with `secret` to HS256.
        ///
        /// Algorithms that tokens may be signed with: `RS256`, `RS384`, `RS512`, `PS256`, `PS384`, `PS512`, `ES256`, `ES384`, `EdDSA`;
        /// with `secret_file`, only `HS256`, `HS384` and `HS512`.
        /// Default: RS256 and ES256; with `secret_file`, HS256.
        /// Reload: yes.
        #[schemars(length(min = 1, max = 9))]
        #[file(algorithms: Option<Vec<String>>)]
        pub algorithms: Option<Vec<Algorithm>>,

        /// The field of CONNECT that has the token. Defaults to `Password`.
        ///
        /// The field of CONNECT that has the token: `password` or `username`.
        /// Default: `password`.
        /// Reload: yes.
        pub token_from: Option<TokenFrom>,

        /// Whether `userClaim` names the user, or CONNECT does, as in EMQX. Defaults to `Claim`.
        ///
        /// Who the client is: the user of `user_claim` (`claim`), or that of its CONNECT (`connect`). With `connect`, a valid token admits any
        /// name that `claims` does not rule out.
        /// Default: `claim`.
        /// Reload: yes.
        pub user_from: Option<TokenUserFrom>,

        /// Claims and the values that they must have, which may have placeholders, such as `${clientid}`.
        ///
        /// Claims by name, each with the value that it must have, such as `${username}`. `aud` may list further ones.
        /// Default: none.
        /// Reload: yes.
        pub claims: Option<BTreeMap<String, Template>>,

        /// Refuse tokens without `exp`. Defaults to true.
        ///
        /// Refuse tokens without the claim `exp`.
        /// Default: `true`.
        /// Reload: yes.
        pub require_expiry: Option<bool>,

        /// Disconnect a client when its token expires. Defaults to true.
        ///
        /// Disconnect a client when its token expires. Otherwise it stays, but is denied new topics if the token had lists of them.
        /// Default: `true`.
        /// Reload: yes.
        pub disconnect_at_expiry: Option<bool>,

        /// The claim that names the user. Defaults to `sub`.
        ///
        /// The claim that names the user. The user name in CONNECT does not matter then.
        /// Default: `sub`.
        /// Reload: yes.
        #[schemars(length(min = 1, max = 253))]
        pub user_claim: Option<String>,

        /// Text before the user names of this issuer, by which rules tell them from other users. Defaults to none.
        ///
        /// Text before the user names of this issuer, by which rules tell them from other users.
        /// Default: none.
        /// Reload: yes.
        #[schemars(length(min = 1, max = 253))]
        pub user_prefix: Option<String>,

        /// The claim with rules for the user, such as `["readwrite home/#", "deny home/safe"]`. Defaults to none: then the token gives no right
        /// of its own.
        ///
        /// The claim with rules for the user: a list such as `["readwrite home/#", "deny home/safe"]`, in which `%u` and `%c` stand for
        /// user and client id, or a string with one rule or with such a list. They are valid beside those of `acl_file`.
        /// Default: none.
        /// Reload: yes.
        #[schemars(length(min = 1, max = 253))]
        pub rules_claim: Option<String>,

        /// The claim with the filters that the client may publish to.
        ///
        /// The claim with a list of the filters to which the user may publish.
        /// Default: none.
        /// Reload: yes.
        #[schemars(length(min = 1, max = 253))]
        pub publish_claim: Option<String>,

        /// The claim with the filters that the client may subscribe to.
        ///
        /// The claim with a list of the filters to which the user may subscribe.
        /// Default: none.
        /// Reload: yes.
        #[schemars(length(min = 1, max = 253))]
        pub subscribe_claim: Option<String>,

        /// The claim with rules in one of the shapes of EMQX.
        ///
        /// The claim with rules in one of EMQX's forms. The claims `is_superuser` and `client_attrs` then count too.
        /// Default: none.
        /// Reload: yes.
        #[schemars(length(min = 1, max = 253))]
        pub acl_claim: Option<String>,

        /// Accept only users that the access control list names. Defaults to false.
        ///
        /// Accept only users for whom `acl_file` has a heading `user NAME`.
        /// Default: `false`.
        /// Reload: yes.
        pub known_users: Option<bool>,

        /// By how many seconds the clocks of issuer and broker may differ. Defaults to 30.
        ///
        /// By how much the clocks of issuer and broker may differ.
        /// Default: `30`.
        /// Range: 0 to 600.
        /// Reload: yes.
        #[schemars(range(min = 0, max = 600))]
        pub clock_skew_seconds: Option<u64>,
    }

    /// The field of CONNECT that has the token.
    pub enum TokenFrom {
        Password,
        Username,
    }

    /// What names the user.
    pub enum TokenUserFrom {
        Claim,
        Connect,
    }
}

/// An algorithm of signatures.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "these are the names of RFC 7518")]
pub enum Algorithm {
    RS256,
    RS384,
    RS512,
    PS256,
    PS384,
    PS512,
    ES256,
    ES384,
    EdDSA,
    HS256,
    HS384,
    HS512,
}

fn issuer_rules() -> Value {
    rules([
        (
            "(has(self.jwksUrl) ? 1 : 0) + (has(self.jwksSecret) ? 1 : 0) + (has(self.secret) ? 1 : 0) + (has(self.publicKey) ? 1 : 0) == 1",
            "auth.jwt: the public keys of the issuer must be in one place, set exactly one of jwksUrl, jwksSecret, publicKey and secret",
        ),
        (
            "!has(self.jwksUrl) || self.jwksUrl.startsWith('https://') || (self.jwksUrl.startsWith('http://') && has(self.allowPlainHttp) && self.allowPlainHttp)",
            "auth.jwt: jwksUrl must begin with https:// unless allowPlainHttp is set, whoever could change the keys on the way could be anybody",
        ),
        (
            "(has(self.issuer) && size(self.issuer) > 0) != (has(self.anyIssuer) && self.anyIssuer)",
            "auth.jwt: set either issuer or anyIssuer",
        ),
        (
            "has(self.audience) != (has(self.anyAudience) && self.anyAudience)",
            "auth.jwt: set either audience or anyAudience",
        ),
    ])
}
