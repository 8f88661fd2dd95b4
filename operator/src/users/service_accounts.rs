//! Who signs the tokens of ServiceAccounts, and with which keys. The operator copies both from the API server to the brokers, which
//! therefore have to ask nobody and need no token of their own.

use http::Request;
use k8s_openapi::api::core::v1::Secret;
use kube::Client;
use serde_json::Value;

use crate::{
    broker::{observe::Observed, validate::ValidBroker},
    kubernetes::api_error,
};

/// Key of the name of the issuer, in the Secret with the files of all users.
pub(crate) const ISSUER_KEY: &str = "token-issuer";
/// Key of its public keys.
pub(crate) const KEYS_KEY: &str = "token-keys.json";

const CONFIGURATION_PATH: &str = "/.well-known/openid-configuration";
const KEYS_PATH: &str = "/openid/v1/jwks";

/// The issuer of the cluster's tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TokenIssuer {
    /// The claim `iss` of its tokens.
    pub issuer: String,
    /// Its public keys: a JSON Web Key Set.
    pub keys: String,
}

/// Finds out who signs tokens, if the broker accepts them. If the API server does not say, what the brokers have stays.
pub(crate) async fn look_for_issuer(observed: &mut Observed, broker: &ValidBroker, client: &Client) {
    if broker.spec.auth.service_accounts.is_none() {
        return;
    }
    observed.token_issuer = match ask(client).await {
        Ok(issuer) => Ok(issuer),
        Err(error) => {
            let (name, error) = (&broker.names.broker, api_error::in_words(&error));
            tracing::warn!(name, error, "the keys of ServiceAccounts can't be read; brokers keep those that they have");
            observed.users.first().and_then(|secret| known(secret.as_deref()?)).ok_or(error)
        }
    };
}

async fn ask(client: &Client) -> Result<TokenIssuer, kube::Error> {
    let get = |path: &str| Request::get(path).body(Vec::new()).map_err(kube::Error::HttpError);
    let configuration: Value = client.request(get(CONFIGURATION_PATH)?).await?;
    let issuer = configuration["issuer"].as_str().unwrap_or_default().to_owned();
    Ok(TokenIssuer { issuer, keys: client.request_text(get(KEYS_PATH)?).await? })
}

/// What the brokers were given before.
fn known(users: &Secret) -> Option<TokenIssuer> {
    let text = |key| String::from_utf8(users.data.as_ref()?.get(key)?.0.clone()).ok();
    Some(TokenIssuer { issuer: text(ISSUER_KEY)?, keys: text(KEYS_KEY)? })
}
