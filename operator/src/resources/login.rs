//! Who may log in besides the users with a password: whoever has a signed token, or whom an HTTP server accepts.

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{CA_KEY, JWKS_KEY, SecretKey, SourceSecret};

/// An issuer of signed tokens (JSON Web Tokens, OpenID Connect).
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
#[x_kube(
    validation = Rule::new("(has(self.jwksUrl) ? 1 : 0) + (has(self.jwksSecret) ? 1 : 0) + (has(self.secret) ? 1 : 0) + (has(self.publicKey) ? 1 : 0) == 1")
        .message("auth.jwt: the public keys of the issuer must be in one place, set exactly one of jwksUrl, jwksSecret, publicKey and secret"),
    validation = Rule::new("!has(self.jwksUrl) || self.jwksUrl.startsWith('https://') || (self.jwksUrl.startsWith('http://') && has(self.allowPlainHttp) && self.allowPlainHttp)")
        .message("auth.jwt: jwksUrl must begin with https:// unless allowPlainHttp is set, whoever could change the keys on the way could be anybody"),
    validation = Rule::new("(has(self.issuer) && size(self.issuer) > 0) != (has(self.anyIssuer) && self.anyIssuer)")
        .message("auth.jwt: set either issuer or anyIssuer"),
    validation = Rule::new("has(self.audience) != (has(self.anyAudience) && self.anyAudience)")
        .message("auth.jwt: set either audience or anyAudience")
)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Jwt {
    /// The claim `iss` of the tokens, such as `https://login.example.com/`.
    // It is the key of `auth.jwt`, and Kubernetes demands a default of a key that is not required.
    #[serde(default)]
    #[schemars(length(max = 1024))]
    pub issuer: String,

    /// Names of this broker, one of which must be in the claim of `audienceClaim`.
    #[schemars(length(min = 1, max = 16), inner(length(min = 1, max = 1024)))]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub audience: Vec<String>,

    /// The claim with the audience, such as `azp`. Like `userClaim` and `rulesClaim`, it is a name, which may be a URL, or a path to a
    /// nested claim: `resource_access.mqtt.roles`. Defaults to `aud`, and to `client_id` in the access tokens of Amazon Cognito.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub audience_claim: Option<String>,

    /// Address (`https://…`) of the public keys. If it does not answer, the last keys stay in force.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 2048))]
    pub jwks_url: Option<String>,

    /// Secret with the public keys, a JSON Web Key Set. `key` defaults to `jwks.json`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwks_secret: Option<SecretKey>,

    /// Secret with the certificate authority of `jwksUrl` (PEM). `key` defaults to `ca.crt`. Unset: those that the system trusts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<SecretKey>,

    /// How often the keys are fetched from `jwksUrl`, in seconds. Defaults to 300.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 10, max = 86400))]
    pub refresh_seconds: Option<i32>,

    /// Algorithms that tokens may be signed with. Defaults to RS256 and ES256, and with `secret` to HS256.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 9))]
    pub algorithms: Option<Vec<Algorithm>>,

    /// The claim that names the user. Defaults to `sub`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub user_claim: Option<String>,

    /// Text before the user names of this issuer, so that it can't name users of others. Defaults to none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub user_prefix: Option<String>,

    /// The claim with rules for the user, such as `["readwrite home/#", "deny home/safe"]`. Defaults to none: then the token gives no right
    /// of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub rules_claim: Option<String>,

    /// Accept only users that the access control list names. Defaults to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known_users: Option<bool>,

    /// By how many seconds the clocks of issuer and broker may differ. Defaults to 30.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 600))]
    pub clock_skew_seconds: Option<i32>,

    /// Accept tokens with any `iss` or none, instead of naming `issuer`. Defaults to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub any_issuer: Option<bool>,

    /// Accept tokens for any audience or none, instead of naming `audience`. Defaults to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub any_audience: Option<bool>,

    /// Secret with the shared key of HS256, HS384 and HS512. One final line break is dropped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<SourceSecret>,

    /// The value of `secret` is itself in Base64. Defaults to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_base64: Option<bool>,

    /// Secret with a public key or a certificate (PEM).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_key: Option<SourceSecret>,

    /// Allow `http://` in `jwksUrl`. Defaults to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_plain_http: Option<bool>,

    /// The field of CONNECT that has the token. Defaults to `Password`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_from: Option<TokenFrom>,

    /// Whether `userClaim` names the user, or CONNECT does, as in EMQX. Defaults to `Claim`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user_from: Option<TokenUserFrom>,

    /// Claims and the values that they must have, which may have placeholders, such as `${clientid}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claims: Option<BTreeMap<String, String>>,

    /// Refuse tokens without `exp`. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub require_expiry: Option<bool>,

    /// Disconnect a client when its token expires. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disconnect_at_expiry: Option<bool>,

    /// The claim with the filters that the client may publish to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub publish_claim: Option<String>,

    /// The claim with the filters that the client may subscribe to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub subscribe_claim: Option<String>,

    /// The claim with rules in one of the shapes of EMQX.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub acl_claim: Option<String>,
}

impl Jwt {
    /// The Secrets that it reads, each with its key.
    pub(crate) fn secrets(&self) -> impl Iterator<Item = (&str, &str)> {
        let jwks = [(&self.jwks_secret, JWKS_KEY), (&self.ca_secret, CA_KEY)];
        let keys = self.secret.iter().chain(&self.public_key).map(SourceSecret::name_and_key);
        jwks.into_iter().filter_map(|(secret, key)| Some(secret.as_ref()?.or(key))).chain(keys)
    }
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TokenFrom {
    Password,
    Username,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TokenUserFrom {
    Claim,
    Connect,
}

/// An algorithm of signatures.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Algorithm {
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

/// An HTTP server that decides about logins that neither a password of the broker nor a token decides.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
#[x_kube(
    validation = Rule::new("self.url.startsWith('https://') || (self.url.startsWith('http://') && has(self.allowPlainHttp) && self.allowPlainHttp)")
        .message("auth.http: url must begin with https:// unless allowPlainHttp is set, passwords are sent there")
)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LoginServer {
    /// Address (`https://…`) to which brokers send one POST request for each login.
    #[schemars(length(min = 1, max = 2048))]
    pub url: String,

    /// Allow `http://` in `url`, which sends passwords unencrypted. Defaults to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_plain_http: Option<bool>,

    /// Secret with the certificate authority of the server (PEM). `key` defaults to `ca.crt`. Unset: those that the system trusts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<SecretKey>,

    /// Secret with a token that the requests have in `Authorization: Bearer`. `key` defaults to `token`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_secret: Option<SecretKey>,

    /// How long an answer may take, in milliseconds. Defaults to 2000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 100, max = 10000))]
    pub timeout_ms: Option<i32>,

    /// How many seconds an answer is valid for the same client with the same password and address. 0: the server is asked each time. Defaults to 60.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 3600))]
    pub cache_seconds: Option<i32>,

    /// What happens while the server does not answer: `Refuse` tells clients to try again later, `AllowKnown` accepts those that the same
    /// broker has accepted before with the same password and address. Defaults to `Refuse`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub without_answer: Option<WithoutAnswer>,

    /// For how many seconds after the server has last accepted a client `AllowKnown` admits it. Defaults to 86400.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 31_536_000))]
    pub known_seconds: Option<i32>,

    /// The form of requests and answers: `Native`, or `Emqx` for a server that was written for EMQX 5 or later. Defaults to `Native`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<LoginFormat>,
}

/// The form of requests and answers.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoginFormat {
    /// That of this broker.
    Native,
    /// That of EMQX.
    Emqx,
}

/// What happens while the server does not answer.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WithoutAnswer {
    /// Clients are told to try again later.
    Refuse,
    /// Who was accepted before is accepted.
    AllowKnown,
}
